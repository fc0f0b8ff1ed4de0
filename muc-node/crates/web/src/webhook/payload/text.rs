//! Assembles the text of a message, and makes it fit for a room.

use warren_node::admin::Post;

use super::Error;

/// Joins the parts that are not blank.
pub(super) fn join(parts: impl IntoIterator<Item = String>, separator: &str) -> String {
    parts.into_iter().filter(|part| !part.trim().is_empty()).collect::<Vec<_>>().join(separator)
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
        format!("{label} ({url})")
    }
}

/// Removes terminal colours, and replaces other control characters.
pub(super) fn finish(text: &str) -> Result<String, Error> {
    let text: String = strip_ansi(text).replace("\r\n", "\n").trim().chars().map(printable).collect();
    match text.chars().count() {
        0 => Err(Error::Empty),
        1..=Post::MAX_TEXT_CHARS => Ok(text),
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
