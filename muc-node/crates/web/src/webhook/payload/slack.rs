//! The JSON of Slack's incoming webhooks and Mattermost's additions to it, as plain text. The fields that choose a
//! sender, an icon or a channel are ignored.

use serde_json::Value;

use super::json::{display, items};
use super::text::{join, lines, link};
use super::{blocks, colour, markup};

/// The text, the blocks and the attachments.
pub(super) fn to_text(message: &Value) -> String {
    let blocks = blocks::to_text(&message["blocks"]);
    // If a message has blocks, `text` only stands in for them.
    let needs_text = blocks.is_empty() || !blocks::are_known(&message["blocks"]);
    let text = if needs_text { plain(&message["text"]) } else { String::new() };
    let props = &message["props"];
    let attachments = items(&message["attachments"]).chain(items(&props["attachments"])).map(attachment);
    lines([text, blocks].into_iter().chain(attachments).chain([plain(&props["card"])]))
}

/// The mark for Mattermost's priority of a message.
pub(super) fn priority(message: &Value) -> &'static str {
    match message["priority"]["priority"].as_str() {
        Some("urgent") => "[URGENT]",
        Some("important") => "[IMPORTANT]",
        _ => "",
    }
}

fn attachment(attachment: &Value) -> String {
    let part = |name: &str| plain(&attachment[name]);
    let url = |name: &str| display(&attachment[name]);
    let fields = items(&attachment["fields"]).map(|field| join([plain(&field["title"]), plain(&field["value"])], ": "));
    let mut content = lines([
        link(&join([part("author_name"), part("author_subname")], " "), &url("author_link")),
        part("title"),
        part("text"),
        lines(fields),
        blocks::to_text(&attachment["blocks"]),
    ]);
    let pretext = part("pretext");
    if content.is_empty() && pretext.is_empty() || !blocks::are_known(&attachment["blocks"]) {
        content = lines([part("fallback"), content]);
    }
    if !content.is_empty() {
        content = join([colour::mark(&attachment["color"]).to_owned(), content], " ");
    }
    let actions = items(&attachment["actions"])
        .map(|action| link(&plain(action.get("text").unwrap_or(&action["name"])), &display(&action["url"])));
    lines([pretext, content, url("title_link"), url("image_url"), url("thumb_url"), lines(actions), part("footer")])
}

fn plain(value: &Value) -> String {
    markup::to_plain(&display(value))
}
