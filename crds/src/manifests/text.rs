//! Decodes manifest files, and explains common typing mistakes. The YAML parser accepts some of these mistakes, and
//! reports others without their cause.

use super::node::{Location, Node, SyntaxError};
use super::schema::Fault;
use crate::problem::Reason;

/// Decodes a file, and turns each of YAML's line breaks into LF. Like kubectl, it accepts UTF-8, and UTF-16 with a byte
/// order mark, which Windows PowerShell writes. The error is the number of the first line that is not text.
pub(super) fn decode(bytes: &[u8]) -> Result<String, usize> {
    let (text, _, is_malformed) = encoding_rs::UTF_8.decode(bytes);
    let text = text.replace("\r\n", "\n").replace('\r', "\n");
    // YAML forbids NUL, but the parser takes it for the end of the document.
    match text.find(|c| c == '\0' || is_malformed && c == char::REPLACEMENT_CHARACTER) {
        Some(at) => Err(text[..at].split('\n').count()),
        None => Ok(text),
    }
}

/// Returns advice on how to fix a syntax error in `document`, and may correct the error's location or message. Neither
/// the advice nor the message quotes a value from the document, because the value may be a secret.
pub(super) fn explain(error: &mut SyntaxError, document: &str) -> &'static str {
    let number = error.location.map_or(1, |place| place.line);
    let mut lines = (1..).zip(document.lines()).skip(number.saturating_sub(1)).peekable();
    let line = lines.peek().map_or("", |(_, line)| line);
    // If a line is indented with a tab, the parser reports the error at the end of the previous value. So look for the
    // tab in both the reported line and the next one.
    if let Some((line, _)) = lines.take(2).find(|(_, line)| line.trim_start_matches(' ').starts_with('\t')) {
        error.location = Some(Location { line, column: 1 });
        return "indent with spaces: YAML does not allow tabs";
    }
    let is_duplicate = error.message.contains("duplicate");
    let header = ["apiVersion:", "kind:", "metadata:"].into_iter().find(|key| line.starts_with(key));
    if let Some(key) = header.filter(|_| is_duplicate) {
        error.message = format!("a second {key} begins another object, but the separator --- is missing");
        return "put a line with --- between the two objects";
    }
    let value = line.split_once(": ").map_or(line.trim_start().trim_start_matches("- "), |(_, value)| value);
    if is_duplicate {
        "merge the two fields, or delete one of them"
    } else if value.starts_with(['*', '@', '%', '`']) || line.contains(": *") {
        "put the value in quotes: YAML reserves *, @, % and ` at the start of a value"
    } else if value.contains(": ") && !value.starts_with(['{', '[']) {
        "put the value in quotes: it contains a colon and a space"
    } else if document.contains('\u{a0}') {
        "correct the YAML there or just above, and replace no-break spaces (U+00A0) with spaces"
    } else {
        "correct the YAML there or just above"
    }
}

/// Warns if an unquoted `#` cuts off a room's localpart, title or description. In `title: #general`, for example, YAML
/// reads `#general` as a comment. `lines` holds all lines of the file that contains `object`.
pub(super) fn truncated_values(object: &Node, lines: &[&str]) -> Vec<Fault> {
    let Some(spec) = object.entry("spec").filter(|_| object.text("kind") == Some("FederatedRoom")) else {
        return Vec::new();
    };
    let truncated = |key: &str| {
        let location = spec.node.entry(key)?.location;
        let value = lines.get(location.line.checked_sub(1)?)?.trim_start().strip_prefix(key)?.strip_prefix(':')?;
        let (_, comment) = value.split_once(" #")?;
        // A `#` that is followed by a space is taken to be a deliberate comment, and gets no warning.
        let is_text =
            !value.trim_start().starts_with(['"', '\'', '|', '>']) && comment.starts_with(char::is_alphanumeric);
        is_text.then(|| Fault {
            location,
            field: format!("spec.{key}"),
            reason: Reason::NotRead,
            message: "# begins a comment, so the rest of the line is not part of the value".to_owned(),
            remedy: "put the value in quotes, or put a space after the # of a comment".to_owned(),
        })
    };
    ["localpart", "title", "description"].into_iter().filter_map(truncated).collect()
}
