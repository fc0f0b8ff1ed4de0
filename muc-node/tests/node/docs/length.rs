//! Keeps the guides short enough to be read.

use std::fs;
use std::path::Path;

use super::markdown::{Page, repository};

const MAX_WORDS: usize = 45_300;

#[test]
fn guides_stay_within_their_word_limit() {
    let guides = Page::all().into_iter().filter(|page| page.path.parent() == Some(Path::new("docs")));
    let texts = guides.map(|page| fs::read_to_string(repository().join(page.path)).unwrap());
    let words: usize = texts.map(|text| text.split_whitespace().count()).sum();
    assert!((1..=MAX_WORDS).contains(&words), "the guides have {words} words: move details to docs/reference");
}
