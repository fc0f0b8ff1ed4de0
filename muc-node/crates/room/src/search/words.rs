//! Splits text into words. Stored indexes depend on these rules: a change needs a migration that empties the index.

use icu_properties::CodePointSetData;
use icu_properties::props::ExtendedPictographic;
use unicode_normalization::UnicodeNormalization;
use unicode_normalization::char::is_combining_mark;

/// A name without case, accents and punctuation, for sorting and for substring searches.
pub fn fold_name(name: &str) -> String {
    Words::of(name).0.trim().to_owned()
}

/// The words of a text, without case and accents. Each word has one space before and after it, so that a substring test
/// finds whole words in sequence.
#[derive(Debug)]
pub(super) struct Words(String);

impl Words {
    pub(super) fn of(text: &str) -> Self {
        let words = Self::as_spelled(text);
        words.unified().unwrap_or(words)
    }

    /// The words before [`Self::unified`].
    fn as_spelled(text: &str) -> Self {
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
            // Decomposition would turn these two emoji into punctuation.
            let text = text.chars().map(|c| match c {
                '‼' => '❗',
                '⁉' => '❓',
                c => c,
            });
            for c in text.nfkd().flat_map(char::to_lowercase).filter(|c| !is_ignored(*c)).nfc() {
                words.push(c);
            }
        }
        words.end_word();
        words
    }

    /// Gives one spelling to the characters that look alike, and that differ between keyboards. `None` if that changes
    /// nothing.
    fn unified(&self) -> Option<Self> {
        if self.0.is_ascii() {
            return None;
        }
        let mut words = Self(String::with_capacity(self.0.len()));
        for c in self.0.chars() {
            match c {
                // Unicode counts these apostrophes as letters.
                ' ' | 'ʼ' | 'ʻ' => words.end_word(),
                // The tatweel only stretches an Arabic word.
                '\u{640}' => {}
                c => words.0.push(common_form(c)),
            }
        }
        (words.0 != self.0).then_some(words)
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &str> {
        self.0.split_ascii_whitespace()
    }

    pub(super) fn contains(&self, phrase: &Self) -> bool {
        self.0.contains(&phrase.0)
    }

    /// Like [`Self::contains`], but the last word of `phrase` may be the beginning of a word.
    pub(super) fn contains_start(&self, phrase: &Self) -> bool {
        self.0.contains(phrase.0.trim_end())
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

fn common_form(c: char) -> char {
    let digit = |zero: char| char::from_digit(u32::from(c) - u32::from(zero), 10).unwrap_or(c);
    match c {
        'ð' => 'd',
        'ħ' => 'h',
        // The Arabic, Persian and Urdu forms of alef, kaf, heh and yeh.
        '\u{671}' => '\u{627}',
        '\u{6a9}' => '\u{643}',
        '\u{629}' | '\u{6be}' | '\u{6c1}' | '\u{6d5}' => '\u{647}',
        '\u{649}' | '\u{6cc}' => '\u{64a}',
        '\u{660}'..='\u{669}' => digit('\u{660}'),
        '\u{6f0}'..='\u{6f9}' => digit('\u{6f0}'),
        _ => c,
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

/// Whether the character forms one word with a neighbour of the same kind. A variation selector is a combining mark, but
/// belongs to the preceding emoji.
pub(crate) fn continues_word(c: char) -> bool {
    if c.is_ascii() {
        return c.is_ascii_alphanumeric();
    }
    (c.is_alphanumeric() || is_combining_mark(c)) && !is_word_by_itself(c) && !matches!(c, '\u{fe00}'..='\u{fe0f}')
}

/// Whether the character belongs to a script in which spaces do not delimit words, or is an emoji.
pub(crate) fn is_word_by_itself(c: char) -> bool {
    matches!(c,
        '\u{e00}'..='\u{eff}' // Thai, Lao
        | '\u{1000}'..='\u{109f}' // Myanmar
        | '\u{1780}'..='\u{17ff}' // Khmer
        | '\u{3005}'..='\u{3007}' | '\u{3040}'..='\u{9fff}' | '\u{20000}'..='\u{3ffff}' // kana, Han
        | '\u{ac00}'..='\u{d7af}' // Hangul
        | '\u{2600}'..='\u{27bf}' | '\u{1f000}'..='\u{1faff}' // symbols, flags and skin tones
    ) || CodePointSetData::new::<ExtendedPictographic>().contains(c)
}
