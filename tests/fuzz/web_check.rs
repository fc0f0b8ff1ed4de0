//! The checks of the `web` fuzz target: the parsers of webhook bodies and of HTTP header values.

use std::net::IpAddr;

use warren_node::admin::Post;

use super::{headers, to_text};

/// Panics if a parser panics, or returns something that its callers must not get.
pub fn check(data: &[u8]) {
    for content_type in
        ["", "text/plain", "application/json", "text/plain; charset=utf-16", "multipart/form-data; boundary=b"]
    {
        if let Ok(text) = to_text(content_type, data) {
            assert!((1..=Post::MAX_TEXT_CHARS).contains(&text.chars().count()));
            assert!(!text.contains(|c: char| c.is_control() && c != '\n' && c != '\t'), "{text:?}");
        }
    }
    let Ok(header) = std::str::from_utf8(data) else { return };
    assert!(headers::bearer_token(header).is_none_or(|token| header.contains(token)));
    assert!(!headers::lists(header, ","));
    assert!(headers::byte_range(header, 100).is_none_or(|range| range.end <= 100));
    assert!(headers::media_type(header).is_none_or(|essence| essence.bytes().all(|byte| byte.is_ascii_graphic())));
    let peer = IpAddr::from([192, 0, 2, 1]);
    assert_eq!(headers::forwarded_for(header, peer, |_| false), peer);
    headers::forwarded_for(header, peer, |_| true);
}
