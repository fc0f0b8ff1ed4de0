//! Reads an urgent message from a room log.

use ciborium::Value;

use crate::migration::values::{decode, get, is_true, number};
use crate::sql::{Columns, Corrupt};

const MAX_NAME_CHARS: usize = 100;
const MAX_SUMMARY_CHARS: usize = 300;
/// All references that the room writes into text. The ampersand comes last, so that nothing is replaced twice.
const REFERENCES: [(&str, &str); 4] = [("&lt;", "<"), ("&gt;", ">"), ("&#13;", "\r"), ("&amp;", "&")];

/// A user whom a message addresses as `@name`.
#[derive(Debug)]
pub struct Named {
    pub address: String,
    pub name: String,
}

#[derive(Debug, Default)]
pub struct Logged {
    pub position: u64,
    pub sent_at: u64,
    /// The address without its resource.
    pub author: String,
    pub nick: String,
    /// The `id` attribute.
    pub client_id: Option<String>,
    pub named: Vec<Named>,
    /// The message has `@all`.
    pub is_for_all: bool,
    body: String,
}

impl Logged {
    /// Returns `None` unless the row is a message that users can still read.
    pub fn read(mut row: Columns) -> Result<Option<Self>, Corrupt> {
        let position = row.get()?;
        let sent_at = row.get()?;
        let address: Option<String> = row.get()?;
        let nick = row.get()?;
        let payload = decode(&row.get::<Vec<u8>>()?);
        let message = get(&payload, "Message").filter(|message| get(message, "retracted").is_none());
        let (Some(address), Some(message)) = (address, message) else { return Ok(None) };
        let body = get(message, "content").and_then(Value::as_bytes).and_then(|xml| body_of(xml)).unwrap_or_default();
        let mentions = get(message, "mentions").and_then(Value::as_array).map_or(&[][..], Vec::as_slice);
        Ok(Some(Self {
            position,
            sent_at,
            author: address.split('/').next().unwrap_or_default().to_owned(),
            nick,
            client_id: get(message, "id").and_then(Value::as_text).map(str::to_owned),
            named: mentions.iter().filter_map(|mention| named(&body, mention)).collect(),
            is_for_all: mentions.iter().any(|mention| is_true(mention, "all")),
            body,
        }))
    }

    /// One name and one summary for all alerts of a post, because the record does not tell which line is whose. The
    /// sender's next repeat corrects them.
    pub fn describe_alerts(&self) -> (String, String) {
        let (heading, rest) = self.body.split_once('\n').unwrap_or((&self.body, ""));
        let heading = heading.strip_prefix("[FIRING:").and_then(|it| it.split_once(']')).map_or(heading, |it| it.1);
        let name = heading.split(" (").next().unwrap_or_default();
        let lines: Vec<_> = rest.lines().filter_map(|line| line.strip_prefix("- ")).collect();
        let summary = if lines.is_empty() { rest.to_owned() } else { lines.join("; ") };
        (one_line(name, MAX_NAME_CHARS), one_line(&summary, MAX_SUMMARY_CHARS))
    }
}

/// The text of the first `<body/>` in the room's canonical form, which has neither comments nor CDATA sections.
fn body_of(content: &[u8]) -> Option<String> {
    let content = str::from_utf8(content).ok()?;
    let mut bodies = content.split("<body").skip(1).filter_map(|rest| rest.split_once('>'));
    let (_, rest) = bodies.find(|(attributes, _)| attributes.is_empty() || attributes.starts_with(" xml:lang="))?;
    let text = rest.split('<').next()?.to_owned();
    Some(REFERENCES.iter().fold(text, |text, (reference, character)| text.replace(reference, character)))
}

fn named(body: &str, mention: &Value) -> Option<Named> {
    let offset = |path| usize::try_from(number(mention, path)?).ok();
    let text: String = body.chars().take(offset("range.end")?).skip(offset("range.start")?).collect();
    let name = text.strip_prefix(['@', '＠'])?.to_owned();
    Some(Named { address: get(mention, "user")?.as_text()?.to_owned(), name })
}

fn one_line(text: &str, max_chars: usize) -> String {
    text.split_whitespace().collect::<Vec<_>>().join(" ").chars().take(max_chars).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn body_is_unescaped_once() {
        let html = "<html xmlns='h'><body xmlns='x'>no</body></html>";
        let content = format!("{html}<body xml:lang='en'>a &lt; b &amp;lt;</body><firing xmlns='f'/>");
        assert_eq!(body_of(content.as_bytes()).unwrap(), "a < b &lt;");
    }

    #[test]
    fn alerts_get_the_heading_and_the_lines_of_their_post() {
        for (body, name, summary) in [
            ("[FIRING:2] DiskFull (severity=critical)\n- db1\n- db2\nhttp://source", "DiskFull", "db1; db2"),
            ("[FIRING:1] (severity=critical)\n- Down: db1", "", "Down: db1"),
            ("Own title\nOwn\n  text", "Own title", "Own text"),
        ] {
            let post = Logged { body: body.to_owned(), ..Logged::default() };
            assert_eq!(post.describe_alerts(), (name.to_owned(), summary.to_owned()));
        }
    }
}
