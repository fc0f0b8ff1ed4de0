//! Assembles the text of a message, and makes it fit for a room.

use warren_node::admin::Post;

use super::Error;

const FENCE: &str = "```";

/// Joins the parts that are not blank, so that each keeps its markup (XEP-0393). A code block or a quotation keeps its
/// own lines, and a code block ends with its part.
pub(super) fn join(parts: impl IntoIterator<Item = String>, separator: &str) -> String {
    let mut text = String::new();
    let mut before_next = "";
    for part in parts.into_iter().filter(|part| !part.trim().is_empty()) {
        let is_in_line = !before_next.is_empty() && !before_next.ends_with('\n');
        if is_in_line && part.lines().next().is_some_and(starts_block) {
            text.extend([before_next.trim_end(), "\n"]);
        } else {
            text.push_str(before_next);
        }
        text.push_str(&part);
        before_next = match part.lines().next_back() {
            _ if has_open_code_block(&part) => "\n```\n",
            Some(last) if last.trim_end().ends_with(FENCE) && part.contains('\n') || is_quotation(last) => "\n",
            _ => separator,
        };
    }
    text
}

fn starts_block(line: &str) -> bool {
    opens_code_block(line) || is_quotation(line)
}

fn opens_code_block(line: &str) -> bool {
    line.strip_prefix(FENCE).is_some_and(|rest| !rest.contains('`'))
}

/// Clients take `> 5` for a comparison.
fn is_quotation(line: &str) -> bool {
    line.strip_prefix("> ").is_some_and(|rest| !rest.starts_with(|c: char| c.is_numeric() || "-=.".contains(c)))
}

fn has_open_code_block(text: &str) -> bool {
    text.lines()
        .fold(false, |is_open, line| if is_open { !line.trim_end().ends_with(FENCE) } else { opens_code_block(line) })
}

pub(super) fn lines(parts: impl IntoIterator<Item = String>) -> String {
    join(parts, "\n")
}

/// Either part may be empty.
pub(super) fn link(label: &str, url: &str) -> String {
    if url.is_empty() || label == url {
        label.to_owned()
    } else if label.trim().is_empty() {
        url.to_owned()
    } else {
        join([label.to_owned(), format!("({url})")], " ")
    }
}

/// A printable line of at most `max_chars`, with single spaces.
pub(super) fn one_line(text: &str, max_chars: usize) -> String {
    let text = strip_ansi(text);
    let words = text.split_whitespace().flat_map(|word| [" ", word]).skip(1);
    cut(words.flat_map(str::chars).map(printable).take(max_chars + 1).collect(), max_chars)
}

/// Shortens a text to `max_chars`, including the ellipsis.
pub(super) fn cut(mut text: String, max_chars: usize) -> String {
    let mut rest = text.char_indices().skip(max_chars.saturating_sub(1));
    if let (Some((end, _)), Some(_)) = (rest.next(), rest.next()) {
        text.replace_range(end.., "…");
    }
    text
}

/// Removes terminal colours, and replaces other control characters.
pub(super) fn finish(text: &str) -> Result<String, Error> {
    let text = strip_ansi(text).replace("\r\n", "\n");
    match text.trim().chars().count() {
        0 => Err(Error::Empty),
        1..=Post::MAX_TEXT_CHARS => Ok(text.trim().chars().map(printable).collect()),
        length => Err(Error::TooLong(length)),
    }
}

/// Removes the control sequences of ECMA-48 section 5.4, which build logs contain.
fn strip_ansi(text: &str) -> String {
    let mut parts = text.split("\x1b[");
    let mut stripped = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let rest = part.trim_start_matches(|c| ('0'..='?').contains(&c));
        stripped.push_str(rest.strip_prefix(|c| ('@'..='~').contains(&c)).unwrap_or(part));
    }
    stripped
}

fn printable(c: char) -> char {
    match c {
        '\n' | '\t' => c,
        '\r' => '\n',
        '\u{fffe}' | '\u{ffff}' => char::REPLACEMENT_CHARACTER,
        _ if c.is_control() => char::REPLACEMENT_CHARACTER,
        _ => c,
    }
}
