//! Converts the body of a webhook request into the text of a message. The module is public for the fuzz target.
//!
//! Few senders repeat a refused post, so a body that is too long or slightly malformed is repaired instead.

mod alertmanager;
mod blocks;
mod charset;
mod form;
mod generic;
mod json;
mod markup;
mod slack;
mod text;

use serde_json::Value;
use warren_model::UrgentPosts;

use self::charset::Charset;
use self::form::Form;
use crate::headers;

/// Why a body cannot be posted.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// The body is binary data.
    #[error("the body is not text: send it uncompressed, and post a link instead of a file")]
    NotText,
    /// The body should be JSON, and is not.
    #[error("the JSON is invalid ({0}): to post it as it is, send Content-Type: text/plain")]
    InvalidJson(String),
    /// The body is declared to be a multipart form, and is not.
    #[error("the multipart form is invalid ({0}): send JSON or plain text instead")]
    InvalidMultipart(String),
    /// The body has no text.
    #[error("the message is empty: send plain text, JSON with the field text, or an Alertmanager notification")]
    Empty,
}

/// Returns a text that is not empty, fits into a message and has only characters that XML allows.
///
/// # Errors
/// If the body is malformed beyond repair, or has no text.
pub fn to_text(content_type: &str, body: &[u8]) -> Result<String, Error> {
    text::finish(&extract(content_type, body)?)
}

/// Whether a body is among a webhook's urgent posts.
pub(super) fn is_urgent(posts: &UrgentPosts, content_type: &str, body: &[u8]) -> bool {
    match posts {
        UrgentPosts::All => true,
        UrgentPosts::Severities(urgent) => json::parse(&Charset::of(content_type).decode(body))
            .is_ok_and(|value| alertmanager::firing_severities(&value).any(|severity| urgent.contains(severity))),
    }
}

/// `curl -d` labels every body as a form, so the body decides unless it is declared to be plain text or multipart.
fn extract(content_type: &str, body: &[u8]) -> Result<String, Error> {
    let charset = Charset::of(content_type);
    if headers::lists(content_type, "multipart/form-data") {
        return from_form(&Form::multipart(content_type, body)?);
    }
    let text = charset.decode(body);
    if headers::lists(content_type, "text/plain") {
        return Ok(text);
    }
    if text.trim_start().starts_with('{') {
        return from_json(&text);
    }
    match Form::urlencoded(body, charset) {
        Some(form) => from_form(&form),
        None if headers::lists(content_type, "application/json") => from_json(&text),
        None => Ok(text),
    }
}

fn from_form(form: &Form) -> Result<String, Error> {
    if let Some(payload) = form.get("payload") {
        return from_json(payload);
    }
    Ok(form.to_slack_message().map_or_else(|| form.to_text(), |message| slack::to_text(&message)))
}

/// Uses the first format that finds any text.
fn from_json(json: &str) -> Result<String, Error> {
    let value = json::parse(json).map_err(|error| Error::InvalidJson(error.to_string()))?;
    let formats: [fn(&Value) -> String; 3] = [alertmanager::to_text, slack::to_text, generic::to_text];
    Ok(formats.iter().map(|format| format(&value)).find(|text| !text.is_empty()).unwrap_or_default())
}

#[cfg(test)]
#[path = "../../../../../tests/fuzz/web_check.rs"]
mod web_check;

#[cfg(test)]
mod tests;
