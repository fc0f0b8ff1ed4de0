//! Forms, both URL-encoded and multipart. Slack's clients send their JSON in the field `payload`.

use axum::body::Body;
use axum::extract::{DefaultBodyLimit, FromRequest, Multipart, Request};
use axum::http::header::CONTENT_TYPE;
use futures::FutureExt;
use percent_encoding::percent_decode;
use serde_json::{Map, Value};

use super::charset::Charset;
use super::{Error, json, text};

const MAX_FIELDS: usize = 256;
/// The fields in which Slack's Web API takes JSON.
const JSON_FIELDS: [&str; 2] = ["blocks", "attachments"];

/// The names and values of the fields.
pub(super) struct Form(Vec<(String, String)>);

impl Form {
    /// Returns `None` unless the body is a form with a message, because plain text often contains `=` too.
    pub fn urlencoded(body: &[u8], charset: Charset) -> Option<Self> {
        // A sender that leaves spaces unencoded has not encoded its plus signs either.
        let plus = if body.contains(&b' ') { b'+' } else { b' ' };
        let decode = |value: &[u8]| {
            let value: Vec<u8> = value.iter().map(|&byte| if byte == b'+' { plus } else { byte }).collect();
            charset.decode(&percent_decode(&value).collect::<Vec<u8>>())
        };
        let mut fields = Vec::new();
        let mut rest = body;
        while !rest.is_empty() {
            if fields.len() == MAX_FIELDS {
                return None;
            }
            let (name, tail) = split_name(rest)?;
            let mut end = (0..tail.len()).find(|&at| starts_field(&tail[at..])).unwrap_or(tail.len());
            // Unencoded JSON can contain a URL with a query.
            if name == "payload" && end < tail.len() && json::parse(&decode(&tail[..end])).is_err() {
                end = tail.len();
            }
            fields.push((name.to_owned(), decode(&tail[..end])));
            rest = tail.get(end + 1..).unwrap_or_default();
        }
        let form = Self(fields);
        (form.get("payload").is_some() || form.to_slack_message().is_some()).then_some(form)
    }

    pub fn multipart(content_type: &str, body: &[u8]) -> Result<Self, Error> {
        let read = async {
            let mut request = Request::builder().header(CONTENT_TYPE, content_type).body(Body::from(body.to_vec()))?;
            DefaultBodyLimit::disable().apply(&mut request);
            let mut parts = Multipart::from_request(request, &()).await?;
            let mut fields = Vec::new();
            while let Some(part) = parts.next_field().await? {
                anyhow::ensure!(fields.len() < MAX_FIELDS, "it has more than {MAX_FIELDS} fields");
                let name = part.name().unwrap_or_default().to_owned();
                let charset = Charset::of(part.content_type().unwrap_or(content_type));
                fields.push((name, charset.decode(&part.bytes().await?)));
            }
            Ok(Self(fields))
        };
        // The body is in memory, so the parser has nothing to wait for.
        let form = read.now_or_never().unwrap_or_else(|| Err(anyhow::anyhow!("it is incomplete")));
        form.map_err(|error| Error::InvalidMultipart(error.root_cause().to_string()))
    }

    pub fn get(&self, name: &str) -> Option<&str> {
        self.0.iter().find(|(key, _)| key == name).map(|(_, value)| value.as_str())
    }

    /// The message of a form that has the fields of Slack's Web API.
    pub fn to_slack_message(&self) -> Option<Value> {
        let text = self.get("text").map(|text| ("text".to_owned(), Value::from(text)));
        let lists = JSON_FIELDS.iter().filter_map(|&name| {
            let list = json::parse(self.get(name)?).ok().filter(Value::is_array)?;
            Some((name.to_owned(), list))
        });
        let message: Map<_, _> = text.into_iter().chain(lists).collect();
        (!message.is_empty()).then_some(Value::Object(message))
    }

    /// The value of a single field, such as an uploaded log, or else all names and values.
    pub fn to_text(&self) -> String {
        match self.0.as_slice() {
            [(_, value)] => value.clone(),
            fields => text::lines(fields.iter().map(|(name, value)| format!("{name}: {value}"))),
        }
    }
}

/// Splits `NAME=` off the start of a field.
fn split_name(field: &[u8]) -> Option<(&str, &[u8])> {
    let length = field.iter().take_while(|&&byte| byte.is_ascii_alphanumeric() || b"_-".contains(&byte)).count();
    let (name, rest) = field.split_at(length);
    Some((std::str::from_utf8(name).ok()?, rest.strip_prefix(b"=")?))
}

/// Any other ampersand is one that the sender has not encoded.
fn starts_field(input: &[u8]) -> bool {
    input.strip_prefix(b"&").is_some_and(|rest| rest.is_empty() || split_name(rest).is_some())
}
