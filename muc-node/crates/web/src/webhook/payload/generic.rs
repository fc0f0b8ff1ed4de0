//! JSON with a title and a message, as Flux's generic provider and the clients of Discord and Teams send it. Senders mix
//! these fields with Slack's, so a message shows both.

use serde_json::Value;

use super::json::{display, items};
use super::text::{join, lines, link};
use super::{colour, markup, slack};

/// The fields that [`to_text`] reads.
pub(super) const FIELDS: [&str; 20] = [
    "title",
    "subject",
    "message",
    "msg",
    "body",
    "content",
    "description",
    "url",
    "ruleUrl",
    "embeds",
    "sections",
    "metadata",
    "involvedObject",
    "severity",
    "reason",
    "text",
    "blocks",
    "attachments",
    "props",
    "priority",
];
const TEXT_FIELDS: &[&str] = &["title", "subject", "message", "msg", "body", "content", "description"];
const URL_FIELDS: &[&str] = &["url", "ruleUrl"];

pub(super) fn to_text(message: &Value) -> String {
    let of_slack = slack::to_text(message);
    let embeds = items(&message["embeds"]).map(embed);
    let sections = items(&message["sections"]).map(section);
    // Slack has a `metadata` too, which is not for people.
    let is_event = of_slack.is_empty();
    let content = lines([words(message, of_slack), lines(embeds), lines(sections)]);
    if content.is_empty() {
        return content;
    }
    let text = if is_event {
        let metadata = message["metadata"].as_object().into_iter().flatten();
        let metadata = metadata.map(|(name, value)| join([format!("{name}:"), display(value)], " "));
        lines([flux_heading(message), content, lines(metadata)])
    } else {
        content
    };
    join([slack::priority(message).to_owned(), text], " ")
}

/// The text fields, then `body`, and then the URLs. Senders repeat a text under several names to suit any receiver.
fn words(message: &Value, body: String) -> String {
    let urls = URL_FIELDS.iter().map(|field| display(&message[field]));
    let mut parts = Vec::new();
    for part in TEXT_FIELDS.iter().map(|field| plain(&message[field])).chain([body]).chain(urls) {
        if !parts.contains(&part) {
            parts.push(part);
        }
    }
    lines(parts)
}

fn embed(embed: &Value) -> String {
    let author = link(&display(&embed["author"]["name"]), &display(&embed["author"]["url"]));
    let image = display(&embed["image"]["url"]);
    let words = words(embed, String::new());
    let content = lines([author, words, facts(&embed["fields"]), image, plain(&embed["footer"]["text"])]);
    if content.is_empty() { content } else { join([colour::mark(&embed["color"]).to_owned(), content], " ") }
}

/// A section of a message card of Teams.
fn section(section: &Value) -> String {
    let words =
        ["title", "activityTitle", "activitySubtitle", "activityText", "text"].map(|name| plain(&section[name]));
    lines([lines(words), facts(&section["facts"])])
}

fn facts(list: &Value) -> String {
    lines(items(list).map(|fact| join([plain(&fact["name"]), markup::to_plain(&display(&fact["value"]))], ": ")))
}

fn flux_heading(event: &Value) -> String {
    let object = join(["kind", "namespace", "name"].map(|field| display(&event["involvedObject"][field])), "/");
    let severity = event["severity"].as_str().map(|severity| format!("[{}]", severity.to_uppercase()));
    join([severity.unwrap_or_default(), object, display(&event["reason"])], " ")
}

fn plain(value: &Value) -> String {
    markup::to_plain(value.as_str().unwrap_or_default())
}
