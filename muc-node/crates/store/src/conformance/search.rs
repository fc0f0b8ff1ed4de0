//! Lets tests inspect the stored search index.

use warren_model::search::Term;

use crate::search::postings::{self, Key};

/// Whether a value of the column `postings`, of a block or a page, has a term.
pub fn has_term(stored: &[u8], term: Term) -> bool {
    let mut is_found = false;
    postings::decode(stored, u64::MAX, Some(&[Key::of(term)]), |_, _| is_found = true).expect("the postings are valid");
    is_found
}
