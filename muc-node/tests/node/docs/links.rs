//! Checks that relative links lead to existing files and headings.

use super::markdown::{Page, assert_no_problems, repository};

fn broken_links(page: &Page) -> Vec<String> {
    // Only absolute URLs contain a colon.
    let relative = page.links().filter(|link| !link.contains(':'));
    relative.filter(|link| !resolves(page, link)).map(str::to_owned).collect()
}

fn resolves(page: &Page, link: &str) -> bool {
    let target = |file| repository().join(page.path.with_file_name(file));
    match link.split_once('#') {
        None => target(link).exists(),
        Some(("", anchor)) => page.anchors().iter().any(|found| found == anchor),
        Some((file, anchor)) => {
            target(file).is_file() && Page::read(target(file)).anchors().iter().any(|found| found == anchor)
        }
    }
}

#[test]
fn relative_links_and_anchors_resolve() {
    assert_no_problems(broken_links);
}

#[test]
fn missing_files_and_anchors_are_reported() {
    let text = "# The `log` command\n# The log command\n\
                [a](#the-log-command-1) [b](cli.md#log) [c](../../examples) [d](https://example.org) `[e](code)`\n\
                [f](#absent) [`g`](absent.md) [h](cli.md#absent)\n";
    assert_eq!(broken_links(&Page::parse("docs/reference/page.md", text)), ["#absent", "absent.md", "cli.md#absent"]);
}

#[test]
fn links_that_releases_print_resolve() {
    let root = Page::parse("README.md", "");
    let links = include_str!("released_links.txt").lines().filter(|line| !line.starts_with('#'));
    assert_eq!(links.filter(|link| !resolves(&root, link)).collect::<Vec<_>>(), [""; 0]);
}
