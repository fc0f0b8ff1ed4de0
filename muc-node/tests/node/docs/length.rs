//! Keeps the manual short enough to be read.

use std::fs;
use std::path::Path;

use super::markdown::{Page, repository};

const MAX_GUIDE_WORDS: usize = 44_300;
const MAX_MANUAL_WORDS: usize = 150_500;

fn count_words(includes: impl Fn(&Page) -> bool) -> usize {
    let pages = Page::all().into_iter().filter(includes);
    let texts = pages.map(|page| fs::read_to_string(repository().join(page.path)).unwrap());
    texts.map(|text| text.split_whitespace().count()).sum()
}

#[test]
fn guides_stay_within_their_word_limit() {
    let words = count_words(|page| page.path.parent() == Some(Path::new("docs")));
    assert!((1..=MAX_GUIDE_WORDS).contains(&words), "the guides have {words} words: move details to docs/reference");
}

#[test]
fn manual_stays_within_its_word_limit() {
    let words = count_words(Page::is_in_manual);
    assert!((1..=MAX_MANUAL_WORDS).contains(&words), "the manual has {words} words: remove repetition and history");
}
