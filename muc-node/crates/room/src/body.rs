//! The parts of a message's body: what its author wrote, and what readers see of that.
//!
//! The web client has the same rules (`text/styling.ts`). Both test them with `web-client/test/text-vectors.json`.

mod plain;
mod verbatim;

use std::iter::repeat_n;
use std::ops::Range;

use warren_xmpp::{Content, ns};

pub(crate) use self::plain::without_markers;
use crate::feature::retract;

/// Only this many characters of a message are searched for names and included in a notification. A [`GAP`] does not
/// count.
const MAX_TEXT_CHARS: usize = 4096;
/// Stands for a character that is not prose. It is neither white space nor part of a word.
pub(crate) const GAP: char = '\u{fffc}';
/// Starts an action (XEP-0245), and is not styled.
const ACTION: &str = "/me ";

/// The body of a message or a correction.
pub(crate) fn whole(content: &Content) -> Option<String> {
    if content.has("reactions", ns::REACTIONS) || retract::target(content).is_some() {
        return None;
    }
    content.find("body", ns::CLIENT).map(|body| body.text()).filter(|body| !body.is_empty())
}

fn shorten(mut text: String) -> String {
    if text.len() > MAX_TEXT_CHARS
        && let Some((end, _)) = text.char_indices().filter(|(_, c)| *c != GAP).nth(MAX_TEXT_CHARS)
    {
        text.truncate(end);
    }
    text
}

/// The position of the code point with this index, or the end of the text.
pub(crate) fn byte_offset(text: &str, chars: usize) -> usize {
    text.char_indices().nth(chars).map_or(text.len(), |(at, _)| at)
}

/// The start of the body of a message or a correction. Each character of code, of a quotation and of a reply's fallback
/// is replaced with a [`GAP`], so the positions of code points are those of the body.
pub(crate) fn prose(content: &Content) -> Option<String> {
    let mut text = whole(content)?;
    let fallback = fallback(&text, content).unwrap_or_default();
    let start = text[..fallback.start].chars().count();
    let removed = text.drain(fallback).count();
    if text.contains(['`', '>']) && !content.has("unstyled", ns::STYLING) {
        let action = if text.starts_with(ACTION) { ACTION } else { "" };
        text = format!("{action}{}", verbatim::mask(&text[action.len()..]));
    }
    if removed > 0 {
        text.insert_str(byte_offset(&text, start), &repeat_n(GAP, removed).collect::<String>());
    }
    Some(shorten(text))
}

/// The start of the text that a notification may show. For a spoiler (XEP-0382), that is only its hint.
pub(crate) fn visible(content: &Content) -> Option<String> {
    let text = without_fallback(whole(content)?, content);
    let Some(spoiler) = content.find("spoiler", ns::SPOILER) else { return Some(shorten(text)) };
    Some(match spoiler.text().trim() {
        "" => "Spoiler".to_owned(),
        hint => shorten(format!("Spoiler: {hint}")),
    })
}

/// Removes the text that a reply (XEP-0461) includes for clients that cannot show replies.
pub(crate) fn without_fallback(mut body: String, content: &Content) -> String {
    if let Some(range) = fallback(&body, content) {
        body.drain(range);
    }
    body
}

/// The bytes of a reply's fallback (XEP-0428).
fn fallback(body: &str, content: &Content) -> Option<Range<usize>> {
    content.find("reply", ns::REPLY)?.attr("id")?;
    let fallback = content
        .iter()
        .find(|child| child.is("fallback", ns::FALLBACK) && child.attr("for").as_deref() == Some(ns::REPLY))?;
    let children = fallback.children();
    let range = children.find("body", ns::FALLBACK)?;
    let offset = |name| Some(byte_offset(body, range.attr(name)?.parse().ok()?));
    Some(offset("start")?..offset("end")?).filter(|range| !range.is_empty())
}

/// JavaScript's `\s`, which the web client's patterns use.
fn is_space(c: char) -> bool {
    c == '\u{feff}' || c.is_whitespace() && c != '\u{85}'
}

#[cfg(test)]
mod tests {
    use warren_xmpp::El;

    use super::*;
    use crate::mention::without_links;

    #[test]
    fn quotations_and_code_do_not_use_up_the_limit() {
        let long = "x".repeat(4800);
        let body = |text: String| Content::empty().with(El::new("body").text(&text));
        let range = El::new("body").attr("start", "0").attr("end", "4800");
        let reply = body(format!("{long}@cara"))
            .with(El::ns("reply", ns::REPLY).attr("id", "1"))
            .with(El::ns("fallback", ns::FALLBACK).attr("for", ns::REPLY).child(range));
        for content in [reply, body(format!("> {long}\n@cara")), body(format!("```\n{long}\n```\n@cara"))] {
            assert!(prose(&content).unwrap().ends_with("@cara"));
        }
        assert_eq!(prose(&body(format!("{long} @cara"))).unwrap().len(), MAX_TEXT_CHARS);
    }

    #[test]
    fn vectors_of_the_web_client_hold() {
        let vectors: Vec<[String; 3]> =
            serde_json::from_str(include_str!("../../../web-client/test/text-vectors.json")).unwrap();
        for [text, expected_prose, shown] in vectors {
            let content = Content::empty().with(El::new("body").text(&text));
            let mut found: Vec<char> = without_links(&prose(&content).unwrap()).chars().collect();
            found.dedup_by(|a, b| *a == GAP && *b == GAP);
            assert_eq!(String::from_iter(found).replace(GAP, "□"), expected_prose, "{text}");
            assert_eq!(without_markers(&text), shown, "{text}");
        }
    }
}
