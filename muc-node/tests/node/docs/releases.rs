//! Checks that the manual describes the present release, and leaves the earlier ones to two pages.

use std::fs;
use std::path::Path;

use super::markdown::{Page, assert_no_problems, repository};

const PAGES_WITH_HISTORY: [&str; 2] = ["CHANGELOG.md", "docs/upgrading.md"];
/// Phrases that refer to an earlier release without naming it.
const PHRASES: [&str; 4] = ["earlier release", "older release", "previous release", "older node"];

/// The versions and commits in the changelog's headings, except those of the first section.
fn earlier_releases() -> Vec<String> {
    let changelog = fs::read_to_string(repository().join("CHANGELOG.md")).unwrap();
    let headings = changelog.lines().filter_map(|line| line.strip_prefix("## ")).skip(1);
    headings.flat_map(words).map(str::to_owned).collect()
}

/// Splits text into words, of which a version or an IP address is one.
fn words(text: &str) -> impl Iterator<Item = &str> {
    let parts = text.split(|c: char| !c.is_alphanumeric() && c != '.');
    parts.map(|part| part.trim_matches('.')).filter(|word| !word.is_empty())
}

fn mentions(text: &str, releases: &[String]) -> Vec<String> {
    let words: Vec<_> = words(text).collect();
    let prose = words.join(" ").to_lowercase();
    let names = releases.iter().map(String::as_str).filter(|name| words.contains(name));
    let phrases = PHRASES.into_iter().filter(|phrase| prose.contains(phrase));
    names.chain(phrases).map(str::to_owned).collect()
}

#[test]
fn only_the_changelog_and_the_upgrade_guide_mention_earlier_releases() {
    let releases = earlier_releases();
    assert_no_problems(|page: &Page| {
        if !page.is_in_manual() || PAGES_WITH_HISTORY.iter().any(|path| page.path == Path::new(path)) {
            return Vec::new();
        }
        mentions(&fs::read_to_string(repository().join(&page.path)).unwrap(), &releases)
    });
}

#[test]
fn versions_commits_and_phrases_are_reported() {
    let releases = earlier_releases();
    let text = "Nodes of 0.4.0. Since `83d0614`, an Earlier\nrelease differs.";
    assert_eq!(mentions(text, &releases), ["0.4.0", "83d0614", "earlier release"]);
    assert_eq!(mentions("10.0.2.0/24, Dino 0.4.2 and the last release", &releases), [""; 0]);
}
