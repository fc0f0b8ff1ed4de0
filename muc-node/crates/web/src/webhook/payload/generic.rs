//! JSON with a title and a message, as Grafana, Flux's generic provider and the clients of Discord send it.

use serde_json::Value;

use super::json::{display, items};
use super::text::{join, lines, link};
use super::{colour, markup};

const TEXT_FIELDS: &[&str] = &["title", "subject", "message", "msg", "body", "content", "description"];
const URL_FIELDS: &[&str] = &["url", "ruleUrl"];

pub(super) fn to_text(message: &Value) -> String {
    let embeds = items(&message["embeds"]).map(|embed| {
        let author = link(&display(&embed["author"]["name"]), &display(&embed["author"]["url"]));
        let fields = items(&embed["fields"]).map(|field| join([plain(&field["name"]), plain(&field["value"])], ": "));
        let image = display(&embed["image"]["url"]);
        let content = lines([author, words(embed), lines(fields), image, plain(&embed["footer"]["text"])]);
        if content.is_empty() { content } else { format!("{}{content}", colour::mark(&embed["color"])) }
    });
    let metadata = message["metadata"].as_object().into_iter().flatten();
    let metadata = metadata.map(|(name, value)| format!("{name}: {}", display(value)));
    let content = lines([words(message), lines(embeds)]);
    if content.is_empty() {
        return content;
    }
    lines([flux_heading(message), content, lines(metadata)])
}

fn words(message: &Value) -> String {
    let urls = URL_FIELDS.iter().map(|field| display(&message[field]));
    lines(TEXT_FIELDS.iter().map(|field| plain(&message[field])).chain(urls))
}

fn flux_heading(event: &Value) -> String {
    let object = join(["kind", "namespace", "name"].map(|field| display(&event["involvedObject"][field])), "/");
    let severity = event["severity"].as_str().map(|severity| format!("[{}]", severity.to_uppercase()));
    join([severity.unwrap_or_default(), object, display(&event["reason"])], " ")
}

fn plain(value: &Value) -> String {
    markup::to_plain(value.as_str().unwrap_or_default())
}
