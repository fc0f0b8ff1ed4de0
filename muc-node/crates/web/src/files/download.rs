//! Streams a stored file, with headers that keep a browser from running it.

use std::ops::Range;

use axum::body::Body;
use axum::http::header::{CONTENT_DISPOSITION, CONTENT_LENGTH, CONTENT_RANGE, CONTENT_TYPE, ETAG, IF_RANGE, RANGE};
use axum::http::{HeaderMap, StatusCode};
use axum::response::{IntoResponse, Response};
use futures::{Stream, stream};
use warren_accounts::{Accounts, Error, encode_file_name, safe_file_name};
use warren_model::files::{Blob, FileId, Manifest, Variant};
use warren_picture as picture;

use crate::headers;
use crate::listener::Transfer;
use crate::response::Refusal;

/// A client that does not read holds at most two reads in memory.
pub(super) const READ_BYTES: usize = 64 << 10;
pub(super) const UNKNOWN_TYPE: &str = "application/octet-stream";
/// The beginnings of the types that an attachment keeps, so that clients can offer a player or a viewer. With its own
/// type, an uploaded script or style sheet would satisfy the policy `'self'` of the site's pages.
const PASSIVE_TYPES: &[&str] = &[
    "application/epub+zip",
    "application/gzip",
    "application/msword",
    "application/ogg",
    "application/pdf",
    "application/rtf",
    "application/vnd.",
    "application/x-7z-compressed",
    "application/x-tar",
    "application/x-zip-compressed",
    "application/zip",
    "audio/",
    "image/",
    "text/calendar",
    "text/csv",
    "text/markdown",
    "text/plain",
    "text/vcard",
    "text/x-vcard",
    "video/",
];
const FIXED_HEADERS: [(&str, &str); 3] = [
    ("accept-ranges", "bytes"),
    // A browser's image viewer uses inline styles.
    ("content-security-policy", "sandbox; default-src 'none'; style-src 'unsafe-inline'; frame-ancestors 'none'"),
    // Browsers refuse to open a sandboxed document with any other value.
    ("cross-origin-opener-policy", "unsafe-none"),
];

/// A complete variant of a file. Its manifest may come from a peer, and is untrusted.
pub(super) struct Content<'a> {
    pub id: FileId,
    pub manifest: &'a Manifest,
    pub variant: Variant,
    pub blob: Blob,
}

impl Content<'_> {
    pub fn serve(&self, accounts: &Accounts, transfer: Transfer, request: &HeaderMap) -> Response {
        let size = self.blob.size;
        let is_unchanged = request.get(IF_RANGE).is_none_or(|known| *known == self.etag());
        let part = if is_unchanged { headers::byte_range(headers::text(request, RANGE), size) } else { None };
        let (status, content_range) = match &part {
            None => (StatusCode::OK, None),
            Some(part) if part.is_empty() => {
                let refusal = Refusal::new(StatusCode::RANGE_NOT_SATISFIABLE, format!("the file has {size} bytes"));
                return ([(CONTENT_RANGE, format!("bytes */{size}"))], refusal.into_text()).into_response();
            }
            Some(Range { start, end }) => {
                (StatusCode::PARTIAL_CONTENT, Some([(CONTENT_RANGE, format!("bytes {start}-{}/{size}", end - 1))]))
            }
        };
        let range = part.unwrap_or(0..size);
        let length = range.end - range.start;
        let body = Body::from_stream(read(accounts.clone(), self.id, self.variant, range, transfer));
        (status, content_range, self.respond(length, body)).into_response()
    }

    /// The response with `length` bytes of the content.
    pub fn respond(&self, length: u64, body: Body) -> Response {
        let headers = [
            (CONTENT_TYPE, self.media_type().to_owned()),
            (CONTENT_DISPOSITION, self.disposition()),
            (CONTENT_LENGTH, length.to_string()),
            (ETAG, self.etag()),
        ];
        (FIXED_HEADERS, headers, body).into_response()
    }

    fn etag(&self) -> String {
        format!("\"{}\"", self.blob.hash)
    }

    fn media_type(&self) -> &str {
        match self.variant {
            Variant::Preview | Variant::Reduced => "image/jpeg",
            Variant::Original if is_passive(&self.manifest.media_type) => &self.manifest.media_type,
            Variant::Original => UNKNOWN_TYPE,
        }
    }

    /// RFC 6266, with a name in ASCII for the programs that ignore `filename*`.
    fn disposition(&self) -> String {
        let name = safe_file_name(&self.manifest.name);
        let (kind, name) = match self.variant {
            Variant::Preview | Variant::Reduced => ("inline", format!("{name}.{}.jpg", self.variant.as_str())),
            Variant::Original if picture::is_inline(self.manifest) => ("inline", name),
            Variant::Original => ("attachment", name),
        };
        let ascii = name.replace(|c: char| !c.is_ascii_alphanumeric() && !" -.".contains(c), "_");
        format!("{kind}; filename=\"{ascii}\"; filename*=UTF-8''{}", encode_file_name(&name))
    }
}

/// Whether a browser runs no code from a file of this type. It treats any type with the suffix `+xml`, such as SVG, as
/// a document, and any with `+json` as a module.
fn is_passive(media_type: &str) -> bool {
    headers::media_type(media_type).is_some_and(|parsed| parsed == media_type)
        && PASSIVE_TYPES.iter().any(|start| media_type.starts_with(start))
        && !media_type.ends_with("+xml")
        && !media_type.ends_with("+json")
}

/// Reads from the store only as fast as the stream is polled. Fails if the file ends meanwhile.
pub(super) fn read(
    accounts: Accounts,
    id: FileId,
    variant: Variant,
    range: Range<u64>,
    transfer: Transfer,
) -> impl Stream<Item = Result<Vec<u8>, Error>> {
    stream::try_unfold(range, move |Range { start, end }| {
        let accounts = accounts.clone();
        transfer.record_progress();
        async move {
            if start >= end {
                return Ok(None);
            }
            let max = usize::try_from(end - start).unwrap_or(usize::MAX).min(READ_BYTES);
            let data = accounts.query_files(move |store| store.read(id, variant, start, max)).await?;
            if data.is_empty() {
                return Err(Error::NotFound("the file was deleted".to_owned()));
            }
            let rest = start + data.len() as u64..end;
            Ok(Some((data, rest)))
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn peer_cannot_declare_active_content_an_image() {
        for media_type in ["text/html", "image/svg+xml", "image/png, text/html", "text/javascript"] {
            let manifest = Manifest {
                name: "a\"\r\n/b".to_owned(),
                media_type: media_type.to_owned(),
                dimensions: Some((1, 1)),
                ..Manifest::default()
            };
            let content =
                Content { id: FileId([0; 20]), manifest: &manifest, variant: Variant::Original, blob: Blob::default() };
            assert_eq!(content.media_type(), UNKNOWN_TYPE);
            assert_eq!(content.disposition(), "attachment; filename=\"a____b\"; filename*=UTF-8''a%22___b");
        }
    }
}
