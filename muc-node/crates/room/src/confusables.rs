//! Detects nicks that are visually confusable (UTS 39 section 4).

use std::sync::LazyLock;

use unicode_normalization::UnicodeNormalization;
use unicode_security::confusable_detection::skeleton;

/// The skeleton of each ASCII character. The Unicode tables would take a third of the time of a join.
static ASCII_SKELETONS: LazyLock<Vec<String>> =
    LazyLock::new(|| ('\0'..='\x7f').map(|c| unicode_skeleton(&c.to_string())).collect());

/// Returns two case-insensitive skeletons of a nick. A skeleton (UTS 39) maps characters that look alike to the same
/// character, so nicks that share a skeleton are confusable. White space and invisible characters are ignored.
///
/// The first skeleton is lowercased after the mapping, and the second before it. Both are needed because a capital `I`
/// resembles `l` but lowercases to `i`.
pub fn skeletons(nick: &str) -> [Box<str>; 2] {
    // Normalise first, because JID preparation (resourceprep) does not map compatibility characters that are newer than
    // Unicode 3.2, such as 🄱.
    let nick = if nick.is_ascii() { nick.to_owned() } else { nick.nfkc().collect() };
    [skeleton_of(&nick).to_lowercase().into(), skeleton_of(&nick.to_lowercase()).into()]
}

fn skeleton_of(text: &str) -> String {
    if !text.is_ascii() {
        return unicode_skeleton(text);
    }
    let mut mapped = String::with_capacity(text.len());
    mapped.extend(text.bytes().map(|byte| ASCII_SKELETONS[usize::from(byte)].as_str()));
    mapped
}

fn unicode_skeleton(text: &str) -> String {
    skeleton(text).filter(|c| !c.is_whitespace()).collect()
}

/// Whether the nick has at least one visible character.
pub fn is_visible(nick: &str) -> bool {
    !skeletons(nick)[0].is_empty()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ascii_table_agrees_with_the_unicode_algorithm() {
        let ascii = || '\0'..='\x7f';
        let pairs: String = ascii().flat_map(|first| ascii().flat_map(move |second| [first, second])).collect();
        assert_eq!(skeleton_of(&pairs), unicode_skeleton(&pairs));
    }

    #[test]
    fn confusable_nicks_share_a_skeleton() {
        let confusable = |a: &str, b: &str| skeletons(a).iter().any(|key| skeletons(b).contains(key));
        for other in ["alice", "ALICE", "A lice ", "Ali\u{ad}ce", "\u{410}lice", "AIice", "A\u{200b}lice", "Al\u{ed}ce"]
        {
            assert_eq!(confusable("Alice", other), other != "Al\u{ed}ce", "{other:?}");
        }
        assert!(!confusable("Alice", "Alicia") && !confusable("user 1", "user 2"));
        assert!(is_visible("\u{2665}") && !is_visible("\u{3164} \u{200b}"));
    }
}
