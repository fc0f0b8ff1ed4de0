//! Forms, both URL-encoded and multipart. Slack's clients send their JSON in the field `payload`.

use std::borrow::Cow;

use axum::body::Body;
use axum::extract::{DefaultBodyLimit, FromRequest, Multipart, Request};
use axum::http::header::CONTENT_TYPE;
use encoding_rs::Encoding;
use futures::FutureExt;
use mime::Mime;
use percent_encoding::percent_decode;

use super::charset::{self, decode};
use super::{Error, text};

const MAX_PARTS: usize = 256;
/// The fields that can hold a message.
const MESSAGE_FIELDS: [&str; 6] = ["payload", "payload_json", "data", "text", "blocks", "attachments"];

/// The names and values of the fields. A field that is no text, such as a picture, is an error only if it is read.
#[derive(Default)]
pub(super) struct Form(Vec<(String, Result<String, Error>)>);

impl Form {
    /// Reads the fields that can hold a message. A body that does not start with `NAME=` has none.
    ///
    /// `form_urlencoded` knows only UTF-8, and would silently replace the characters of a declared charset.
    pub fn urlencoded(body: &str, charset: &'static Encoding) -> Self {
        if !body.trim_start_matches(|c: char| c.is_ascii_alphanumeric() || "_-".contains(c)).starts_with('=') {
            return Self::default();
        }
        // Decoding would drop the `+` or the `&` of a text that the sender has not encoded.
        let is_unencoded = (body.contains('+') && body.contains([' ', '"']))
            || body.split('&').any(|field| !field.is_empty() && !field.contains('='));
        let field = |name: &str| {
            let value = body.split('&').find_map(|field| field.strip_prefix(name)?.strip_prefix('='))?;
            let value = value.replace('+', " ");
            let (bytes, charset, _) = charset.encode(&value);
            let value = decode(&percent_decode(&bytes).collect::<Vec<u8>>(), charset).map(Cow::into_owned);
            Some((name.to_owned(), if is_unencoded { Err(Error::UnencodedForm) } else { value }))
        };
        Self(MESSAGE_FIELDS.into_iter().filter_map(field).collect())
    }

    pub fn multipart(media_type: &Mime, body: &[u8]) -> Result<Self, Error> {
        let read = async {
            let request = Request::builder().header(CONTENT_TYPE, media_type.as_ref());
            let mut request = request.body(Body::from(body.to_vec()))?;
            DefaultBodyLimit::disable().apply(&mut request);
            let mut parts = Multipart::from_request(request, &()).await?;
            let mut fields = Vec::new();
            while let Some(part) = parts.next_field().await? {
                anyhow::ensure!(fields.len() < MAX_PARTS, "it has more than {MAX_PARTS} fields");
                let name = part.name().unwrap_or_default().to_owned();
                let charset = charset::of(&part.content_type().unwrap_or(media_type.as_ref()).parse()?);
                let bytes = part.bytes().await?;
                fields.push((name, charset.and_then(|charset| decode(&bytes, charset).map(Cow::into_owned))));
            }
            Ok(Self(fields))
        };
        // The body is in memory, so the parser has nothing to wait for.
        let form = read.now_or_never().unwrap_or_else(|| Err(anyhow::anyhow!("it is incomplete")));
        form.map_err(|error| Error::InvalidMultipart(error.root_cause().to_string()))
    }

    pub fn get(&self, name: &str) -> Result<Option<&str>, Error> {
        let field = self.0.iter().find(|(key, _)| key == name);
        field.map(|(_, value)| value.as_deref().map_err(Error::clone)).transpose()
    }

    /// The value of a single field, such as an uploaded log, or else all names and values.
    pub fn into_text(self) -> Result<String, Error> {
        let is_single = self.0.len() == 1;
        let line = |(name, value): (String, Result<String, Error>)| {
            if is_single { value } else { Ok(text::join([format!("{name}:"), value?], " ")) }
        };
        Ok(text::lines(self.0.into_iter().map(line).collect::<Result<Vec<_>, _>>()?))
    }
}
