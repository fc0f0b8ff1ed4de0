//! Finds the places in a text at which a name can start and end.

use std::ops::Range;

use unicode_normalization::UnicodeNormalization;

use super::MAX_MENTIONS;
use crate::payload::Mention;
use crate::search::continues_word;

/// Chinese and Japanese keyboards produce the second one.
const MARKERS: [char; 2] = ['@', '＠'];

/// How a name is written.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Form {
    Plain,
    /// After an `@`.
    Marked,
}

/// Splits a text into words, runs of white space and other single characters. `john.doe` and `john@example.org` are one
/// word each. In a script without spaces, each character is a token.
pub(super) fn tokens(mut text: &str) -> impl Iterator<Item = &str> {
    std::iter::from_fn(move || {
        let first = text.chars().next()?;
        let rest = if continues_word(first) {
            after_word(text)
        } else if first.is_whitespace() {
            text.trim_start()
        } else {
            &text[first.len_utf8()..]
        };
        let token = &text[..text.len() - rest.len()];
        text = rest;
        Some(token)
    })
}

fn after_word(mut text: &str) -> &str {
    // A variation selector is a combining mark, but belongs to the preceding emoji.
    if let Some(rest) = text.strip_prefix('\u{fe0f}') {
        return rest;
    }
    loop {
        text = text.trim_start_matches(continues_word);
        match text.strip_prefix(['.', '-', '_', '@']) {
            Some(rest) if rest.starts_with(continues_word) => text = rest,
            _ => return text,
        }
    }
}

/// A token without case and width. The language is unknown, so the dotted and the dotless i of Turkish are one letter.
pub(super) fn fold(token: &str) -> impl Iterator<Item = char> {
    let token = if token.starts_with(char::is_whitespace) { " " } else { token };
    token.nfkd().flat_map(char::to_lowercase).flat_map(char::to_uppercase).filter(|c| *c != '\u{307}')
}

/// Whether [`fold`] would only convert ASCII letters to upper case, which is much faster by itself.
pub(super) fn is_plain_ascii(token: &str) -> bool {
    token == " " || token.bytes().all(|byte| byte.is_ascii_graphic())
}

/// The length in bytes of `name` at the start of `text`.
pub(super) fn match_name(text: &str, name: &str) -> Option<usize> {
    let mut written = tokens(text);
    let lengths = tokens(name.trim()).map(|expected| {
        let token = written.next()?;
        let is_equal = if is_plain_ascii(token) && is_plain_ascii(expected) {
            token.eq_ignore_ascii_case(expected)
        } else {
            fold(token).eq(fold(expected))
        };
        is_equal.then_some(token.len())
    });
    lengths.sum::<Option<usize>>().filter(|len| *len > 0)
}

/// The position of the code point with this index, or the end of the text.
pub(super) fn byte_offset(text: &str, chars: usize) -> usize {
    text.char_indices().nth(chars).map_or(text.len(), |(at, _)| at)
}

/// Whether the code point with this index is in a quotation or in code (XEP-0393).
pub(super) fn is_quoted(text: &str, chars: usize) -> bool {
    let (before, after) = text.split_at(byte_offset(text, chars));
    before.rsplit('\n').next().is_some_and(|line| line.starts_with('>'))
        || before.matches('`').count() % 2 == 1 && after.contains('`')
}

/// Extends the range of a reference to the preceding `@`, which most clients exclude.
pub(super) fn with_marker(text: &str, range: Range<usize>) -> Range<usize> {
    let has_marker = range.start > 0 && text.chars().nth(range.start - 1).is_some_and(|c| MARKERS.contains(&c));
    range.start - usize::from(has_marker)..range.end
}

/// Finds the mentions outside links and the ranges of `known`. `name_at` gets the text from a possible start of a name,
/// and returns the name's length in bytes.
pub(super) fn scan(
    text: &str,
    known: &[Mention],
    mut name_at: impl FnMut(&str, Form) -> Option<(usize, Mention)>,
) -> Vec<Mention> {
    let in_bytes = |mention: &Mention| (byte_offset(text, mention.range.start), byte_offset(text, mention.range.end));
    let mut taken: Vec<_> = known.iter().map(in_bytes).collect();
    taken.sort_unstable();
    let mut found = Vec::new();
    let mut at = 0;
    for (stop, resume) in taken.into_iter().chain([(text.len(), text.len())]) {
        while found.len() < MAX_MENTIONS
            && let Some(rest) = text.get(at..stop)
            && let Some(token) = tokens(rest).next()
        {
            let after = &rest[token.len()..];
            if token.starts_with(char::is_whitespace) {
                at += token.len();
            } else if starts_link(&text[..at], token, after) {
                at += rest.find(|c: char| c.is_whitespace() || "，。、".contains(c)).unwrap_or(rest.len());
            } else {
                let marked = rest.strip_prefix(MARKERS).and_then(|name| name_at(name, Form::Marked));
                let marked = marked.map(|(len, mention)| (token.len() + len, mention));
                if let Some((len, mention)) = marked.or_else(|| name_at(rest, Form::Plain)) {
                    let start = text[..at].chars().count();
                    found.push(Mention { range: start..start + rest[..len].chars().count(), ..mention });
                    at += len;
                } else {
                    at += token.len();
                }
            }
        }
        at = at.max(resume);
    }
    found
}

/// Recognises `https://…`, `example.org/…` and `/home/…`, but not `jo/alice`.
fn starts_link(before: &str, token: &str, after: &str) -> bool {
    if token == "/" {
        return after.starts_with(continues_word) && !before.ends_with(char::is_alphanumeric);
    }
    token.starts_with(continues_word) && (after.starts_with("://") || after.starts_with('/') && token.contains('.'))
}
