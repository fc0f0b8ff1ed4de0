//! Splits text into words. Stored indexes depend on these rules: a change needs a migration that empties the index.

use unicode_normalization::UnicodeNormalization;
use unicode_normalization::char::is_combining_mark;

/// The words of a text, without case and accents. Each word has one space before and after it, so that a substring test
/// finds whole words in sequence.
#[derive(Debug)]
pub(super) struct Words(String);

impl Words {
    pub(super) fn of(text: &str) -> Self {
        let mut words = Self(String::with_capacity(text.len() + 2));
        words.end_word();
        if text.is_ascii() {
            for byte in text.bytes() {
                if byte.is_ascii_alphanumeric() {
                    words.0.push(byte.to_ascii_lowercase().into());
                } else {
                    words.end_word();
                }
            }
        } else {
            for c in text.nfkd().flat_map(char::to_lowercase).filter(|c| !is_ignored(*c)).nfc() {
                words.push(c);
            }
        }
        words.end_word();
        words
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &str> {
        self.0.split_ascii_whitespace()
    }

    pub(super) fn contains(&self, phrase: &Self) -> bool {
        self.0.contains(&phrase.0)
    }

    fn push(&mut self, c: char) {
        match c {
            // Unicode does not decompose these letters.
            'ß' => self.0.push_str("ss"),
            'æ' => self.0.push_str("ae"),
            'œ' => self.0.push_str("oe"),
            'ø' => self.0.push('o'),
            'ł' => self.0.push('l'),
            'đ' => self.0.push('d'),
            'ı' => self.0.push('i'),
            'ς' => self.0.push('σ'),
            _ if is_word_by_itself(c) => {
                self.end_word();
                self.0.push(c);
                self.end_word();
            }
            _ if c.is_alphanumeric() || is_combining_mark(c) => self.0.push(c),
            _ => self.end_word(),
        }
    }

    fn end_word(&mut self) {
        if self.0.as_bytes().last() != Some(&b' ') {
            self.0.push(' ');
        }
    }
}

/// Whether writers commonly omit the character, or it is invisible.
fn is_ignored(c: char) -> bool {
    match c {
        // Accents, and the vowel marks of Hebrew and Arabic.
        '\u{300}'..='\u{36f}' | '\u{591}'..='\u{6ff}' => is_combining_mark(c),
        // The soft hyphen, joiners and variation selectors.
        '\u{ad}' | '\u{200c}' | '\u{200d}' | '\u{fe00}'..='\u{fe0f}' => true,
        _ => false,
    }
}

/// Whether the character belongs to a script in which spaces do not delimit words, or is an emoji.
fn is_word_by_itself(c: char) -> bool {
    matches!(c,
        '\u{e00}'..='\u{eff}' // Thai, Lao
        | '\u{1000}'..='\u{109f}' // Myanmar
        | '\u{1780}'..='\u{17ff}' // Khmer
        | '\u{3005}'..='\u{3007}' | '\u{3040}'..='\u{9fff}' | '\u{20000}'..='\u{3ffff}' // kana, Han
        | '\u{ac00}'..='\u{d7af}' // Hangul
        | '\u{2600}'..='\u{27bf}' | '\u{1f000}'..='\u{1faff}' // emoji
    )
}
