//! Decides which files of a directory are read, and finds the skipped ones that look like manifests.

use std::collections::{BTreeSet, VecDeque};
use std::path::{Path, PathBuf};
use std::{fs, io};

use warren_model::ObjectName;

use super::node::Node;
use super::{Diagnostic, Severity, document, empty_path, split, text, unreadable_file};
use crate::GROUP;
use crate::problem::Reason;

const EXTENSIONS: [&str; 3] = ["yaml", "yml", "json"];
/// Maximum number of entries to inspect in skipped subdirectories. They are inspected only to warn about manifests that
/// will not be applied.
const MAX_INSPECTED_ENTRIES: usize = 10_000;
/// A skipped file above this size is not opened. Only its name decides whether it looks like a manifest.
const MAX_INSPECTED_BYTES: u64 = 16 << 20;

/// Which directories are read.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Depth {
    /// Only the given directory, like `kubectl apply -f`.
    #[default]
    TopLevel,
    /// Also its subdirectories, like `kubectl apply -R -f`.
    Recursive,
}

/// A file that looks like a manifest but is not read.
#[derive(Clone, Debug)]
pub struct SkippedFile {
    /// The file's path.
    pub path: PathBuf,
    objects: BTreeSet<ObjectName>,
    /// The text of the documents that do not parse.
    unparsed: String,
}

impl SkippedFile {
    /// Whether the file may declare the object `name`. This is also true if the name occurs anywhere in a document with
    /// a syntax error, because the objects in such a document are unknown.
    pub fn may_declare(&self, name: &ObjectName) -> bool {
        self.objects.contains(name) || self.unparsed.contains(&name.name)
    }

    /// Records which objects the skipped file at `path` declares. Returns `None` if neither the file's name nor its
    /// content suggests a manifest.
    fn inspect(path: &Path, skip: Skip) -> Option<Self> {
        let mut file = Self { path: path.to_owned(), objects: BTreeSet::new(), unparsed: String::new() };
        let size = fs::metadata(path).ok().filter(fs::Metadata::is_file)?.len();
        let readable = size <= MAX_INSPECTED_BYTES && !belongs_to_a_store(path);
        let text = readable.then(|| text::decode(&fs::read(path).ok()?).ok()).flatten();
        for raw in text.iter().filter(|text| text.contains(GROUP)).flat_map(|text| split::documents(text)) {
            match Node::parse(&raw.text) {
                Ok(tree) => {
                    let nodes = tree.into_iter().flat_map(document::objects);
                    file.objects.extend(nodes.filter_map(|node| document::identify(&node)?.object_name()));
                }
                Err(_) => file.unparsed.push_str(&raw.text),
            }
        }
        let named_like_one = skip != Skip::Hidden && has_extension(path, str::eq_ignore_ascii_case);
        (named_like_one || !file.objects.is_empty()).then_some(file)
    }
}

/// Why a file is not read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Skip {
    Hidden,
    Extension,
    Subdirectory,
}

impl Skip {
    fn warning(self, path: &Path) -> Diagnostic {
        let (cause, remedy) = match self {
            Self::Hidden => ("its name or that of its directory starts with a dot", "rename it"),
            Self::Extension => ("its name does not end in .yaml, .yml or .json (lower case)", "rename it"),
            Self::Subdirectory => ("it is in a subdirectory", "pass --recursive"),
        };
        let message = format!("the file looks like a manifest but is skipped, because {cause}");
        warning(path, message, &format!("{remedy} to apply it, or move it out of the manifest directory"))
    }
}

/// The files of a manifest directory, divided into those to read and those that are skipped.
#[derive(Debug, Default)]
pub(super) struct Listing {
    /// The files to read, sorted by path.
    pub(super) files: Vec<PathBuf>,
    pub(super) skipped: Vec<SkippedFile>,
    pub(super) diagnostics: Vec<Diagnostic>,
}

impl Listing {
    /// Lists a directory, or accepts a single file whatever its name.
    pub(super) fn of(root: &Path, depth: Depth) -> io::Result<Self> {
        let mut listing = Self::default();
        if !fs::metadata(root)?.is_dir() {
            listing.files.push(root.to_owned());
            return Ok(listing);
        }
        // Queue the directories to read at the front, and the skipped ones at the back. The order matters because each
        // directory is visited only once. If a skipped symbolic link led to a directory first, that directory would
        // never be read.
        let mut queue = VecDeque::from([(root.to_owned(), None)]);
        let (mut visited, mut inspected) = (BTreeSet::new(), 0);
        while let Some((directory, skip)) = queue.pop_front() {
            let entries = match entries(&directory, &mut visited) {
                Ok(Some(entries)) => entries,
                Ok(None) => continue,
                Err(error) if directory == root => return Err(error),
                Err(error) => {
                    let message = format!("cannot be read: {error}");
                    let error = unreadable_file(&directory, message, "check the directory's permissions");
                    listing.diagnostics.extend(skip.is_none().then_some(error));
                    continue;
                }
            };
            if entries.is_empty() && skip.is_none() && directory != root {
                listing.diagnostics.push(empty_path(&directory));
            }
            inspected += if skip.is_some() { entries.len() } else { 0 };
            if inspected > MAX_INSPECTED_ENTRIES {
                let message = "has too many files in subdirectories to check them all for skipped manifests";
                listing.diagnostics.push(warning(root, message.to_owned(), "give the manifests their own directory"));
                break;
            }
            for path in entries {
                let name = path.file_name().unwrap_or_default().to_string_lossy();
                let hidden = (name.starts_with('.') || skip == Some(Skip::Hidden)).then_some(Skip::Hidden);
                if !path.is_dir() {
                    let extension = (!has_extension(&path, str::eq)).then_some(Skip::Extension);
                    listing.add(path, hidden.or(extension).or(skip));
                } else if name != ".git" && !name.starts_with("..") {
                    // A mounted ConfigMap keeps a second copy of each file in `..data`.
                    match hidden.or((depth == Depth::TopLevel).then_some(Skip::Subdirectory)) {
                        None => queue.push_front((path, None)),
                        skip => queue.push_back((path, skip)),
                    }
                }
            }
        }
        listing.files.sort();
        Ok(listing)
    }

    fn add(&mut self, path: PathBuf, skip: Option<Skip>) {
        // If the file is to be read, do not check that it exists. A dangling symbolic link causes an error later, when
        // it is read.
        let Some(skip) = skip else { return self.files.push(path) };
        if let Some(file) = SkippedFile::inspect(&path, skip) {
            self.diagnostics.push(skip.warning(&path));
            self.skipped.push(file);
        }
    }
}

/// Returns the sorted entries of a directory. Returns `None` if the directory was already visited under another
/// path, which a symbolic link can cause.
fn entries(directory: &Path, visited: &mut BTreeSet<PathBuf>) -> io::Result<Option<BTreeSet<PathBuf>>> {
    if !visited.insert(fs::canonicalize(directory)?) {
        return Ok(None);
    }
    fs::read_dir(directory)?.map(|entry| Ok(entry?.path())).collect::<io::Result<_>>().map(Some)
}

fn has_extension(path: &Path, equal: fn(&str, &str) -> bool) -> bool {
    let extension = path.extension().and_then(|extension| extension.to_str());
    extension.is_some_and(|extension| EXTENSIONS.iter().any(|known| equal(known, extension)))
}

/// Whether `path` looks like an SQLite database or one of its companion files. A node must not open the files of its
/// own database to inspect them: closing any descriptor of a file releases all POSIX locks that the process holds on
/// it.
fn belongs_to_a_store(path: &Path) -> bool {
    let path = fs::canonicalize(path).unwrap_or_else(|_| path.to_owned());
    let name = path.to_string_lossy();
    ["-wal", "-shm", ".lock"]
        .iter()
        .any(|suffix| name.ends_with(suffix) || Path::new(&format!("{name}{suffix}")).exists())
}

fn warning(path: &Path, message: String, remedy: &str) -> Diagnostic {
    Diagnostic { severity: Severity::Warning, reason: Reason::NotRead, ..unreadable_file(path, message, remedy) }
}

#[cfg(test)]
mod tests {
    use warren_model::ObjectKind;

    use super::*;

    const ROOM: &str = "apiVersion: warren.chat/v1\nkind: FederatedRoom\nmetadata: {name: tea}\n";

    fn directory() -> tempfile::TempDir {
        let dir = tempfile::tempdir().unwrap();
        let rooms = ["a.yaml", "B.YAML", "c.yaml.txt", ".d.yaml", "rooms/e.yml", "rooms/deep/f.json", ".old/g.yaml"];
        let ignored = ["..data/a.yaml", "store.db", "store.db.lock"];
        let others =
            [("README.md", "Uses warren.chat."), ("._a.yaml", "\0\u{5}"), ("rooms/secret.yaml", "kind: Secret")];
        for (name, text) in rooms.into_iter().chain(ignored).map(|name| (name, ROOM)).chain(others) {
            let path = dir.path().join(name);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, text).unwrap();
        }
        std::os::unix::fs::symlink("..", dir.path().join("rooms/loop")).unwrap();
        std::os::unix::fs::symlink("user@host.1", dir.path().join(".#a.yaml")).unwrap();
        dir
    }

    /// Lists the sample directory. Returns the names of the files that are read, and the names of those that get a
    /// warning.
    fn list(depth: Depth) -> [String; 2] {
        let dir = directory();
        let listing = Listing::of(dir.path(), depth).unwrap();
        let warned: BTreeSet<_> = listing.diagnostics.into_iter().map(|warning| warning.file).collect();
        [listing.files, warned.into_iter().collect()].map(|paths| {
            let names = paths.iter().map(|path| path.strip_prefix(dir.path()).unwrap().to_str().unwrap());
            names.collect::<Vec<_>>().join(" ")
        })
    }

    #[test]
    fn skipped_manifests_get_a_warning() {
        let warned = ".d.yaml .old/g.yaml B.YAML c.yaml.txt rooms/deep/f.json rooms/e.yml rooms/secret.yaml";
        assert_eq!(list(Depth::TopLevel), ["a.yaml", warned]);
    }

    #[test]
    fn recursive_listing_reads_subdirectories_once() {
        let read = "a.yaml rooms/deep/f.json rooms/e.yml rooms/secret.yaml";
        assert_eq!(list(Depth::Recursive), [read, ".d.yaml .old/g.yaml B.YAML c.yaml.txt"]);
    }

    #[test]
    fn skipped_file_matches_its_objects_despite_a_syntax_error() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("rooms.YAML");
        fs::write(&path, format!("{ROOM}---\n{}spec: [", ROOM.replace("tea", "garden"))).unwrap();
        let file = SkippedFile::inspect(&path, Skip::Extension).unwrap();
        let declares = |name: &str| {
            file.may_declare(&ObjectName {
                kind: ObjectKind::FederatedRoom,
                namespace: "default".into(),
                name: name.into(),
            })
        };
        assert_eq!(["tea", "garden", "lobby"].map(declares), [true, true, false]);
    }
}
