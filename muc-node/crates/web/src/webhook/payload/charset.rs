//! Turns the bytes of a body into text.

use std::borrow::Cow;

use encoding_rs::{Encoding, UTF_8};
use mime::Mime;

use super::Error;

/// The declared charset, or else UTF-8.
pub(super) fn of(media_type: &Mime) -> Result<&'static Encoding, Error> {
    let Some(label) = media_type.get_param(mime::CHARSET) else { return Ok(UTF_8) };
    Encoding::for_label(label.as_str().as_bytes()).ok_or_else(|| Error::UnknownCharset(label.to_string()))
}

/// A byte order mark takes precedence, and is removed. No text has a NUL, but UTF-16 that is read as UTF-8 does.
pub(super) fn decode<'a>(bytes: &'a [u8], charset: &'static Encoding) -> Result<Cow<'a, str>, Error> {
    let (text, charset, is_malformed) = charset.decode(bytes);
    if is_malformed || text.contains('\0') { Err(Error::NotText(charset.name())) } else { Ok(text) }
}
