//! Which nicks people take for one another (UTS 39, 4).

use unicode_normalization::UnicodeNormalization;
use unicode_security::confusable_detection::skeleton;

/// What a nick looks like, whatever the case of its letters: a capital I is both an i and an l. Nicks that share one of
/// the two are confusable. White space and invisible characters do not count.
pub(crate) fn looks(nick: &str) -> [Box<str>; 2] {
    // Resourceprep leaves compatibility characters newer than Unicode 3.2, such as 🄱, as they are.
    let nick: String = nick.nfkc().collect();
    let look = |text: &str| skeleton(text).filter(|c| !c.is_whitespace()).collect::<String>();
    [look(&nick).to_lowercase().into(), look(&nick.to_lowercase()).into()]
}

/// Whether there is something to see.
pub(crate) fn is_visible(nick: &str) -> bool {
    !looks(nick)[0].is_empty()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_looks_alike_is_alike() {
        let alike = |a: &str, b: &str| looks(a).iter().any(|look| looks(b).contains(look));
        for other in ["alice", "ALICE", "A lice ", "Ali\u{ad}ce", "\u{410}lice", "AIice", "A\u{200b}lice", "Al\u{ed}ce"]
        {
            assert_eq!(alike("Alice", other), other != "Al\u{ed}ce", "{other:?}");
        }
        assert!(!alike("Alice", "Alicia") && !alike("user 1", "user 2"));
        assert!(is_visible("\u{2665}") && !is_visible("\u{3164} \u{200b}"));
    }
}
