//! Finds the places in a text at which a name can start and end.

use std::ops::Range;

use unicode_normalization::UnicodeNormalization;

use super::MAX_MENTIONS;
use crate::body::{GAP, byte_offset};
use crate::payload::Mention;
use crate::search::continues_word;

/// Chinese and Japanese keyboards produce the second one.
const MARKERS: [char; 2] = ['@', '＠'];
/// How far the dot of a host name or of a file's extension may be from the start of a path.
const MAX_CHARS_BEFORE_DOT: usize = 255;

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

/// The name in the text, without its `@`. `None` if the mention has no `@`.
pub(super) fn marked_name<'a>(text: &'a str, mention: &Mention) -> Option<&'a str> {
    let Range { start, end } = mention.range;
    text.get(byte_offset(text, start)..byte_offset(text, end))?.strip_prefix(MARKERS)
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
            if token.starts_with(char::is_whitespace) {
                at += token.len();
            } else if let Some(len) = link_length(&text[..at], token, rest) {
                at += len;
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

/// Replaces each link and path with a [`GAP`].
pub(crate) fn without_links(text: &str) -> String {
    let mut kept = String::with_capacity(text.len());
    let mut at = 0;
    while let Some(token) = tokens(&text[at..]).next() {
        if let Some(len) = link_length(&text[..at], token, &text[at..]) {
            kept.push(GAP);
            at += len;
        } else {
            kept.push_str(token);
            at += token.len();
        }
    }
    kept
}

fn ends_link(c: char) -> bool {
    c.is_whitespace() || c == GAP || "，。、".contains(c)
}

/// Recognises `https://…`, `www.…`, `example.org/…`, `/home/…`, `src/main.rs`, `C:\…` and `@scope/package`, but not
/// `jo/alice`. `rest` starts with `token`.
fn link_length(before: &str, token: &str, rest: &str) -> Option<usize> {
    let after = &rest[token.len()..];
    let starts_segment = |text: &str| text.strip_prefix('/').is_some_and(|name| name.starts_with(continues_word));
    let has_dot = || {
        let mut near = rest.char_indices().take_while(|(_, c)| !ends_link(*c)).take(MAX_CHARS_BEFORE_DOT + 1);
        near.any(|(at, c)| c == '.' && rest[at + 1..].starts_with(continues_word))
    };
    let is_link = match token {
        "/" => starts_segment(rest) && !before.ends_with(char::is_alphanumeric),
        "@" | "＠" => {
            let path = after_word(after);
            after.starts_with(continues_word) && (starts_segment(path) || path.starts_with('/') && has_dot())
        }
        _ if !token.starts_with(continues_word) => false,
        _ if after.starts_with(':') => {
            after.starts_with("://")
                || after.starts_with(":\\")
                || ["mailto", "xmpp"].iter().any(|scheme| token.eq_ignore_ascii_case(scheme))
        }
        _ => after.starts_with('/') && has_dot(),
    };
    let is_host = token.get(.."www.".len()).is_some_and(|start| start.eq_ignore_ascii_case("www."));
    (is_link || is_host).then(|| rest.find(ends_link).unwrap_or(rest.len()))
}
