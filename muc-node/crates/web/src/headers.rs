//! Parsers for the values of request headers. They are public for the fuzz target.

use std::net::{IpAddr, SocketAddr};
use std::ops::Range;

use axum::http::header::COOKIE;
use axum::http::{HeaderMap, HeaderName};
use cookie::Cookie;
use http_range_header::{RangeInvalid, RangeUnsatisfiableError, parse_range_header};
use mime::Mime;

const MAX_MEDIA_TYPE_BYTES: usize = 127;

/// The value of a header. It is empty if the header is missing or not ASCII.
pub(crate) fn text(headers: &HeaderMap, name: HeaderName) -> &str {
    headers.get(name).and_then(|value| value.to_str().ok()).unwrap_or_default()
}

/// The value of a cookie.
pub(crate) fn cookie(headers: &HeaderMap, name: &str) -> Option<String> {
    // Other applications on the host may have set cookies that are not ASCII.
    let headers = headers.get_all(COOKIE).iter().map(|header| String::from_utf8_lossy(header.as_bytes()));
    let cookie = headers.flat_map(Cookie::split_parse).flatten().find(|cookie| cookie.name() == name)?;
    Some(cookie.value().to_owned())
}

/// The type and subtype of a `Content-Type` header, in lower case.
pub fn media_type(header: &str) -> Option<String> {
    let media_type: Mime = header.split(';').next()?.trim().parse().ok()?;
    let essence = media_type.essence_str();
    (essence.len() <= MAX_MEDIA_TYPE_BYTES && !essence.ends_with('/')).then(|| essence.to_owned())
}

/// The part of `size` bytes that a `Range` header selects, which is empty if the range is unsatisfiable. Returns `None`
/// for anything but one range within the file, because a server may ignore the header (RFC 9110 section 14.2).
pub fn byte_range(header: &str, size: u64) -> Option<Range<u64>> {
    match parse_range_header(header).and_then(|parsed| parsed.validate(size)).as_deref() {
        Ok([range]) => Some(*range.start()..size.min(range.end() + 1)),
        Err(RangeUnsatisfiableError::Unsatisfiable | RangeUnsatisfiableError::Invalid(RangeInvalid::Reversed)) => {
            Some(0..0)
        }
        _ => None,
    }
}

/// The token of an `Authorization` header with the scheme `Bearer` (RFC 6750 section 2.1).
pub fn bearer_token(header: &str) -> Option<&str> {
    let (scheme, token) = header.split_once(' ')?;
    scheme.eq_ignore_ascii_case("bearer").then(|| token.trim())
}

/// Whether a comma-separated list has `item`. Case and parameters, as in `gzip;q=1`, are ignored.
pub fn lists(header: &str, item: &str) -> bool {
    header.split(',').any(|entry| entry.split(';').next().unwrap_or_default().trim().eq_ignore_ascii_case(item))
}

/// Describes a `User-Agent` header, as in "Firefox on Linux". The result is empty for an unknown browser.
pub fn browser_name(header: &str) -> String {
    // The order matters, because a browser also names those that it imitates.
    const BROWSERS: &[(&str, &str)] = &[
        ("Edg", "Edge"),
        ("Firefox", "Firefox"),
        ("FxiOS", "Firefox"),
        ("Chrome", "Chrome"),
        ("CriOS", "Chrome"),
        ("Safari", "Safari"),
    ];
    const SYSTEMS: &[(&str, &str)] = &[
        ("Android", "Android"),
        ("iPhone", "iPhone"),
        ("iPad", "iPad"),
        ("Windows", "Windows"),
        ("Macintosh", "macOS"),
        ("Linux", "Linux"),
    ];
    let find =
        |names: &[(&str, &'static str)]| names.iter().find(|(token, _)| header.contains(token)).map(|(_, name)| *name);
    match (find(BROWSERS), find(SYSTEMS)) {
        (Some(browser), Some(system)) => format!("{browser} on {system}"),
        (browser, _) => browser.unwrap_or_default().to_owned(),
    }
}

/// The client's address according to an `X-Forwarded-For` header that arrived from `peer`.
///
/// Each proxy appends the address of its own peer, and the client can write anything before that. The result is
/// therefore the last address that is not a trusted proxy's.
pub fn forwarded_for(header: &str, peer: IpAddr, is_trusted: impl Fn(IpAddr) -> bool) -> IpAddr {
    let parse = |hop: &str| hop.parse().ok().or_else(|| hop.parse::<SocketAddr>().ok().map(|addr| addr.ip()));
    let mut hops = header.rsplit(',').map_while(|hop| parse(hop.trim()));
    let mut client = peer;
    while is_trusted(client)
        && let Some(hop) = hops.next()
    {
        client = hop.to_canonical();
    }
    client
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn media_type_ignores_malformed_parameters() {
        assert_eq!(media_type("Video/WebM ;codecs=vp8,opus").as_deref(), Some("video/webm"));
    }

    #[test]
    fn only_trusted_proxies_can_name_the_client() {
        let client = |header, peer: &str| {
            forwarded_for(header, peer.parse().unwrap(), |addr| addr.to_string().starts_with("10.")).to_string()
        };
        assert_eq!(client("192.0.2.1", "198.51.100.1"), "198.51.100.1");
        assert_eq!(client("203.0.113.9, 192.0.2.1:4711, 10.0.0.2", "10.0.0.1"), "192.0.2.1");
        assert_eq!(client("203.0.113.9, unknown", "10.0.0.1"), "10.0.0.1");
        assert_eq!(client("", "10.0.0.1"), "10.0.0.1");
    }
}
