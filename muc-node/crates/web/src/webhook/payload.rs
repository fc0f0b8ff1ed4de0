//! Converts the body of a webhook request into a message. The module is public for the fuzz target.

mod alertmanager;
mod alerts;
mod blocks;
mod charset;
mod colour;
mod form;
mod generic;
mod grafana;
mod json;
mod markup;
mod sentry;
mod slack;
mod text;

use mime::Mime;
use serde_json::{Map, Value};
use warren_model::UrgentPosts;
use warren_node::admin::{Notification, Post};

use self::alerts::Group;
use self::form::Form;
use self::json::Raw;

/// Why a body cannot be posted.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// The `Content-Type` header is malformed.
    #[error("the header Content-Type is invalid ({0}): send application/json or text/plain, or omit it")]
    InvalidContentType(String),
    /// The declared charset has this name.
    #[error("the charset {0} is unknown: send UTF-8")]
    UnknownCharset(String),
    /// The body is binary data, or text in another charset than this one.
    #[error(
        "the body is not text in {0}: send uncompressed UTF-8, or name its charset, as in Content-Type: text/plain; \
         charset=windows-1252. In PowerShell, add `; charset=utf-8` to -ContentType"
    )]
    NotText(&'static str),
    /// The text has this many characters.
    #[error(
        "the text has {0} characters and the limit is {max}, so nothing was stored: post less, or a link",
        max = Post::MAX_TEXT_CHARS
    )]
    TooLong(usize),
    /// One alert, or the fields of a message, would take too much memory.
    #[error(
        "a part of the JSON has more than {} values, or the message more than {} bytes, so nothing was stored: post \
         less, or a link",
        json::MAX_VALUES,
        json::MAX_SELECTED_BYTES
    )]
    TooComplex,
    /// The body should be JSON, and is not.
    #[error(
        "the JSON is invalid ({0}): write it with a tool that escapes the text, such as jq. To post it as it is, send \
         Content-Type: text/plain"
    )]
    InvalidJson(String),
    /// A form has a `+` or an `&` that seems to belong to its text.
    #[error(
        "the form has a + or an & that is not encoded: send each field with curl --data-urlencode. To post it as it \
         is, send Content-Type: text/plain"
    )]
    UnencodedForm,
    /// The body is declared to be a multipart form, and is not.
    #[error("the multipart form is invalid ({0}): send JSON or plain text instead")]
    InvalidMultipart(String),
    /// The body has no text in a known format.
    #[error(
        "the message is empty, or its format is unknown: send plain text, Slack's JSON or an Alertmanager \
         notification. In GitLab and Gitea, choose the Slack integration. In GitHub, post from a workflow"
    )]
    Empty,
}

/// The parts of a post that its body determines.
#[derive(Default)]
pub(super) struct Message {
    pub text: String,
    /// The alerts, if the body is a notification of Alertmanager or Grafana.
    pub notification: Option<Notification>,
    /// Whether the notification concerns an alert that pages.
    pub is_pressing: bool,
    /// Whether the body has more alerts than a room can take, so that the notification lacks some.
    pub has_surplus: bool,
}

impl Message {
    fn with_alerts(text: String, group: Group<'_>) -> Self {
        Self {
            text,
            is_pressing: group.is_pressing,
            has_surplus: group.has_surplus(),
            notification: Some(group.into_notification()),
        }
    }
}

impl From<String> for Message {
    fn from(text: String) -> Self {
        Self { text, ..Self::default() }
    }
}

/// Returns a text that is not empty, fits into a post and has only characters that XML allows.
///
/// # Errors
/// If the body is malformed, or has no text or too much.
pub fn to_text(content_type: &str, body: &[u8]) -> Result<String, Error> {
    Ok(to_message(content_type, body, None)?.text)
}

/// Like [`to_text`], for a webhook with these urgent posts.
pub(super) fn to_message(content_type: &str, body: &[u8], urgent: Option<&UrgentPosts>) -> Result<Message, Error> {
    let message = extract(content_type, body, urgent)?;
    Ok(Message { text: text::finish(&message.text)?, ..message })
}

/// `curl -d` labels every body as a form, so the body decides unless it is declared to be plain text or multipart.
fn extract(content_type: &str, body: &[u8], urgent: Option<&UrgentPosts>) -> Result<Message, Error> {
    // RFC 9110 section 5.6.6 allows white space around a semicolon, which `mime` refuses.
    let content_type = content_type.split(';').map(str::trim).collect::<Vec<_>>().join(";");
    let media_type: Mime = match content_type.as_str() {
        "" => mime::APPLICATION_WWW_FORM_URLENCODED,
        _ => content_type.parse().map_err(|error| Error::InvalidContentType(format!("{error}")))?,
    };
    if media_type.essence_str() == "multipart/form-data" {
        let form = Form::multipart(&media_type, body)?;
        return from_form(&form, urgent)?.map_or_else(|| form.into_text().map(Message::from), Ok);
    }
    let charset = charset::of(&media_type)?;
    let text = charset::decode(body, charset)?;
    if media_type.essence_str() == "text/plain" {
        // A notification with the wrong type still pages.
        return match Raw::parse(&text).and_then(|body| Group::read(body, urgent)) {
            Ok(Some(group)) if text.chars().count() > Post::MAX_MESSAGE_CHARS => {
                Ok(Message::with_alerts(alertmanager::to_text(&group)?, group))
            }
            Ok(Some(group)) => Ok(Message::with_alerts(text.to_string(), group)),
            Ok(None) | Err(_) => Ok(text.to_string().into()),
        };
    }
    if text.trim_start().starts_with('{') {
        return from_json(&text, urgent);
    }
    match from_form(&Form::urlencoded(text.trim(), charset), urgent)? {
        Some(message) => Ok(message),
        None if media_type.essence_str() == "application/json" => from_json(&text, urgent),
        None => Ok(text.into_owned().into()),
    }
}

/// Returns `None` if no field has a message. Plain text such as `blocks=12` looks like a form too.
fn from_form(form: &Form, urgent: Option<&UrgentPosts>) -> Result<Option<Message>, Error> {
    // Discord calls the field `payload_json`, and Uptime Kuma `data`.
    if let Some(payload) = form.get("payload")?.or(form.get("payload_json")?) {
        return from_json(payload, urgent).map(Some);
    }
    let data = form.get("data").ok().flatten().and_then(|json| from_json(json, urgent).ok());
    if let Some(message) = data.filter(|message| !message.text.is_empty()) {
        return Ok(Some(message));
    }
    let sizes = ["text", "blocks", "attachments"].map(|name| form.get(name).ok().flatten().map_or(0, str::len));
    if sizes.into_iter().sum::<usize>() > json::MAX_SELECTED_BYTES {
        return Err(Error::TooComplex);
    }
    let mut message = Map::new();
    if let Some(text) = form.get("text")? {
        message.insert("text".to_owned(), text.into());
    }
    for name in ["blocks", "attachments"] {
        if let Some(list) = form.get(name)?.filter(|list| list.trim_start().starts_with('[')) {
            message.insert(name.to_owned(), Raw::parse(list)?.to_value()?);
        }
    }
    Ok((!message.is_empty()).then(|| slack::to_text(&Value::Object(message)).into()))
}

fn from_json(json: &str, urgent: Option<&UrgentPosts>) -> Result<Message, Error> {
    let body = Raw::parse(json)?;
    if let Some(group) = Group::read(body, urgent)? {
        return Ok(Message::with_alerts(alertmanager::to_text(&group)?, group));
    }
    match sentry::to_text(body)? {
        Some(text) => Ok(text.into()),
        None => Ok(generic::to_text(&body.select(generic::FIELDS)?).into()),
    }
}

#[cfg(test)]
mod tests;
