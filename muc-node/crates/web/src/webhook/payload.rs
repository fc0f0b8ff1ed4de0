//! Converts the body of a webhook request into a message. The module is public for the fuzz target.
//!
//! Few senders repeat a refused post, so a body that is slightly malformed is repaired instead.

mod alertmanager;
mod alerts;
mod blocks;
mod charset;
mod colour;
mod form;
mod generic;
mod json;
mod markup;
mod slack;
mod text;

use serde_json::Value;
use warren_model::UrgentPosts;
use warren_node::admin::{Alert, AlertState, Post};

use self::alerts::Member;
use self::charset::Charset;
use self::form::Form;
use crate::headers;

/// Why a body cannot be posted.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// The body is binary data.
    #[error("the body is not text: send it uncompressed, and post a link instead of a file")]
    NotText,
    /// The text has this many characters.
    #[error(
        "the text has {0} characters and the limit is {max}, so nothing was stored: post less, or a link",
        max = Post::MAX_TEXT_CHARS
    )]
    TooLong(usize),
    /// The body should be JSON, and is not.
    #[error("the JSON is invalid ({0}): to post it as it is, send Content-Type: text/plain")]
    InvalidJson(String),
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
    pub alerts: Vec<Alert>,
    /// The body is an Alertmanager notification.
    pub is_notification: bool,
}

impl Message {
    pub(super) fn is_urgent(&self, urgent_posts: Option<&UrgentPosts>) -> bool {
        if self.is_notification {
            self.alerts.iter().any(|alert| alert.state == AlertState::Urgent)
        } else {
            urgent_posts == Some(&UrgentPosts::All)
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
/// If the body is malformed beyond repair, or has no text or too much.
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
    let charset = Charset::of(content_type);
    if headers::lists(content_type, "multipart/form-data") {
        return from_form(&Form::multipart(content_type, body)?, urgent);
    }
    let text = charset.decode(body);
    if headers::lists(content_type, "text/plain") {
        // A notification with the wrong type still pages.
        let value = json::parse(&text).unwrap_or_default();
        let group = alerts::group(&value, urgent);
        if !group.is_empty() && text.chars().count() > Post::MAX_MESSAGE_CHARS {
            return from_json(&text, urgent);
        }
        return Ok(with_alerts(text, &value, &group, urgent));
    }
    if text.trim_start().starts_with('{') {
        return from_json(&text, urgent);
    }
    match Form::urlencoded(body, charset) {
        Some(form) => from_form(&form, urgent),
        None if headers::lists(content_type, "application/json") => from_json(&text, urgent),
        None => Ok(text.into()),
    }
}

fn from_form(form: &Form, urgent: Option<&UrgentPosts>) -> Result<Message, Error> {
    // Discord calls the field `payload_json`, and Uptime Kuma `data`.
    let is_message = |json: &&str| from_json(json, urgent).is_ok_and(|message| !message.text.is_empty());
    if let Some(payload) =
        form.get("payload").or_else(|| form.get("payload_json").or(form.get("data")).filter(is_message))
    {
        return from_json(payload, urgent);
    }
    Ok(form.to_slack_message().map_or_else(|| form.to_text(), |message| slack::to_text(&message)).into())
}

/// Uses the first format that finds any text.
fn from_json(json: &str, urgent: Option<&UrgentPosts>) -> Result<Message, Error> {
    let value = json::parse(json).map_err(|error| Error::InvalidJson(error.to_string()))?;
    let mut group = alerts::group(&value, urgent);
    let mut text = alertmanager::to_text(&value, &mut group);
    for format in [slack::to_text, generic::to_text] {
        if text.is_empty() {
            text = format(&value);
        }
    }
    Ok(with_alerts(text, &value, &group, urgent))
}

fn with_alerts(text: String, value: &Value, group: &[Member<'_>], urgent: Option<&UrgentPosts>) -> Message {
    Message { text, alerts: alerts::for_room(value, group, urgent), is_notification: !group.is_empty() }
}

#[cfg(test)]
#[path = "../../../../../tests/fuzz/web_check.rs"]
mod web_check;

#[cfg(test)]
mod tests;
