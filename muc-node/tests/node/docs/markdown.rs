//! Finds the repository's Markdown files, and parses the subset of Markdown that they use.

use std::fs;
use std::path::{Path, PathBuf};

/// The root of the repository.
pub fn repository() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR")).parent().unwrap()
}

/// A Markdown file, split into prose and fenced code blocks.
pub struct Page {
    /// The path relative to the repository.
    pub path: PathBuf,
    /// The text outside code blocks.
    prose: String,
    pub blocks: Vec<CodeBlock>,
}

/// A fenced code block.
pub struct CodeBlock {
    /// The text after the opening fence, such as `sh`. It may be empty.
    pub language: String,
    /// The content, without the indentation of the fence.
    pub text: String,
}

impl Page {
    /// Reads every Markdown file, except those of build output and downloaded packages.
    pub fn all() -> Vec<Self> {
        let mut pages = Vec::new();
        let mut directories = vec![PathBuf::new()];
        while let Some(directory) = directories.pop() {
            for entry in fs::read_dir(repository().join(&directory)).unwrap() {
                let entry = entry.unwrap();
                let name = entry.file_name().to_string_lossy().into_owned();
                let path = directory.join(&name);
                let hidden = name.starts_with('.') && name != ".github";
                if hidden || name == "target" || name == "node_modules" {
                    continue;
                }
                if entry.file_type().unwrap().is_dir() {
                    directories.push(path);
                } else if path.extension().is_some_and(|extension| extension == "md") {
                    pages.push(Self::read(path));
                }
            }
        }
        pages
    }

    /// Reads the file at `path`, relative to the repository.
    pub fn read(path: impl Into<PathBuf>) -> Self {
        let path = path.into();
        let text = fs::read_to_string(repository().join(&path)).unwrap();
        Self::parse(path, &text)
    }

    pub fn parse(path: impl Into<PathBuf>, text: &str) -> Self {
        let mut page = Self { path: path.into(), prose: String::new(), blocks: Vec::new() };
        let mut lines = text.lines();
        while let Some(line) = lines.next() {
            let Some(language) = line.trim_start().strip_prefix("```") else {
                page.prose.extend([line, "\n"]);
                continue;
            };
            let indent = &line[..line.len() - line.trim_start().len()];
            let content = lines.by_ref().take_while(|line| line.trim() != "```");
            let text = content.flat_map(|line| [line.strip_prefix(indent).unwrap_or(line), "\n"]).collect();
            page.blocks.push(CodeBlock { language: language.to_owned(), text });
        }
        page
    }

    /// Whether the file is in the repository's root or below `docs`.
    pub fn is_in_manual(&self) -> bool {
        self.path.starts_with("docs") || self.path.parent() == Some(Path::new(""))
    }

    /// The contents of the inline code spans.
    pub fn code_spans(&self) -> impl Iterator<Item = &str> {
        self.prose.split('`').skip(1).step_by(2)
    }

    /// The targets of the inline links and images.
    pub fn links(&self) -> impl Iterator<Item = &str> {
        let outside_code = self.prose.split('`').step_by(2);
        outside_code.flat_map(|text| text.split("](").skip(1)).filter_map(|rest| Some(rest.split_once(')')?.0))
    }

    /// The anchors that GitHub generates for the headings.
    pub fn anchors(&self) -> Vec<String> {
        let mut anchors = Vec::new();
        for line in self.prose.lines().filter(|line| line.starts_with('#')) {
            let title = line.trim_start_matches('#').trim().to_lowercase().replace(' ', "-");
            let slug: String = title.chars().filter(|&c| c.is_alphanumeric() || c == '-' || c == '_').collect();
            // Repeated headings are numbered from 1.
            let (mut anchor, mut repeats) = (slug.clone(), 0);
            while anchors.contains(&anchor) {
                repeats += 1;
                anchor = format!("{slug}-{repeats}");
            }
            anchors.push(anchor);
        }
        anchors
    }
}

/// Fails with the problems that `check` finds in all pages.
pub fn assert_no_problems(check: impl Fn(&Page) -> Vec<String>) {
    let pages = Page::all();
    assert!(pages.iter().any(|page| page.path == Path::new("docs/two-sites.md")), "the manual was not found");
    let problems: Vec<_> = pages
        .iter()
        .flat_map(|page| check(page).into_iter().map(|problem| format!("{}: {problem}", page.path.display())))
        .collect();
    assert!(problems.is_empty(), "\n{}", problems.join("\n"));
}
