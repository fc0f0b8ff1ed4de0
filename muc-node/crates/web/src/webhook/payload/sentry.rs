//! The webhooks of Sentry's integrations, of its service hooks and of its plugin. Their text is literal, without markup.

use serde_json::Value;

use super::Error;
use super::json::{Raw, display};
use super::text::{join, lines};

/// The fields of an event or an issue. Its stack trace and breadcrumbs can be large, and are not shown.
const FIELDS: [&str; 7] = ["title", "message", "culprit", "level", "environment", "web_url", "permalink"];

/// Returns `None` for any other format.
pub(super) fn to_text(body: Raw<'_>) -> Result<Option<String>, Error> {
    let [event, project, installation, data] = body.fields(["event", "project_name", "installation", "data"])?;
    let text = if event.is_object() && project.to_value()?.is_string() {
        from_plugin(body, event)?
    } else if installation.is_object() && data.is_object() {
        from_integration(body, data)?
    } else {
        String::new()
    };
    Ok((!text.is_empty()).then_some(text))
}

/// The event's title has the exception, and `message` is then often empty.
fn from_plugin(body: Raw<'_>, event: Raw<'_>) -> Result<String, Error> {
    let body = body.select(["project_name", "level", "message", "culprit", "url"])?;
    let event = event.select(FIELDS)?;
    if event["title"].is_null() {
        return Ok(String::new());
    }
    let title = join([display(&body["project_name"]), display(&event["title"])], ": ");
    let environment = environment(&event);
    Ok(lines([describe(&body, title), environment, display(&body["url"])]))
}

fn from_integration(body: Raw<'_>, data: Raw<'_>) -> Result<String, Error> {
    let Some(subject) = data.fields(["event", "error", "issue"])?.into_iter().find(|raw| raw.is_object()) else {
        let names = ["description_title", "description_text", "web_url"];
        let metric_alert = data.select(names)?;
        return Ok(lines(names.map(|name| display(&metric_alert[name]))));
    };
    let subject = subject.select(FIELDS)?;
    if subject["title"].is_null() || subject["culprit"].is_null() && subject["level"].is_null() {
        return Ok(String::new());
    }
    let action = match display(&body.select(["action"])?["action"]).as_str() {
        "triggered" | "created" => String::new(),
        other => other.to_owned(),
    };
    let title = join([action, display(&subject["title"])], ": ");
    let url = subject["web_url"].as_str().or(subject["permalink"].as_str()).unwrap_or_default();
    Ok(lines([describe(&subject, title), environment(&subject), url.to_owned()]))
}

fn describe(fields: &Value, title: String) -> String {
    let level = fields["level"].as_str().map(|level| format!("[{}]", level.to_uppercase()));
    let mut message = display(&fields["message"]);
    if title.contains(&message) {
        message.clear();
    }
    lines([join([level.unwrap_or_default(), title], " "), message, display(&fields["culprit"])])
}

fn environment(event: &Value) -> String {
    event["environment"].as_str().map_or_default(|name| format!("environment: {name}"))
}
