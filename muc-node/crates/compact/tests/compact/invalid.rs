//! Malformed, oversized and over-expanding input.

use warren_compact::{Codec, DecodeError, Event, MAX_XML_BYTES};
use warren_xmpp::{Limits, Refusal};

use crate::check::{B, connect, decode};
use crate::frames::{STANZA, XML, deflated, frame, stanza, string, varint};

fn first_event(bytes: &[u8]) -> Result<Event, DecodeError> {
    decode(&mut connect(Limits::default())[1], bytes, bytes.len()).remove(0)
}

fn xml(text: &str) -> Vec<u8> {
    frame(XML, &[&string(text.as_bytes())])
}

fn with_body(placeholders: &str, operands: &[u8]) -> Vec<u8> {
    stanza(&format!("<message from='&Gr' to='&Gp'><a b='{placeholders}'/></message>"), b"r", operands)
}

#[test]
fn malformed_frame_names_its_cause() {
    assert!(matches!(first_event(&with_body("&T", &string(b"valid"))), Ok(Event::Stanza(_))));
    let valid = "<message from='a.example' to='b.example'/>";
    let mut trailing = deflated(b"text");
    trailing[0] += 2;
    trailing.push(0);
    let cases = [
        (vec![0x0d, 0, 0, 0, 0], "wire type"),
        (vec![0xff; 10], "invalid varint"),
        (vec![0x78, 0], "unknown frame type"),
        (vec![0x10, 0], "invalid protobuf"),
        (vec![0x28, 1], "count of received ids"),
        (frame(STANZA, &[]), "truncated"),
        (frame(STANZA, &[&[1, 1]]), "no table entry"),
        (frame(STANZA, &[&[0, 0, 1]]), "no table entry"),
        (frame(STANZA, &[&[0, 0, 0, 1, 0]]), "no table entry"),
        (with_body("&Wa", &[1]), "no table entry"),
        (with_body("&R", &[0]), "no table entry"),
        (with_body("&B", &[0]), "no table entry"),
        (with_body("&N", &[0; 16]), "abbreviated id"),
        (with_body("&U", &[0; 15]), "truncated"),
        (with_body("&U", &[0; 17]), "more operands"),
        (with_body("&Z", &[]), "unknown placeholder"),
        (with_body("&Gz", &[]), "unknown placeholder"),
        (with_body("x&Sr", &[]), "read-only"),
        (with_body("&T&Su", &string(&[b'x'; 257])), "too long"),
        (with_body("&D", &[1]), "out of range"),
        (with_body("&M", &[1]), "out of range"),
        (with_body("&T", &[3, 0xff]), "deflate"),
        (with_body("&T", &[1]), "deflate"),
        (with_body("&T", &trailing), "deflate"),
        (frame(XML, &[&[0; 5]]), "too many segments"),
        (xml(""), "exactly one stanza"),
        (xml("<features/>"), "exactly one stanza"),
        (xml(&valid.repeat(2)), "exactly one stanza"),
        (xml(&format!("{valid}</stream:stream>")), "exactly one stanza"),
        (xml(&format!("{valid}<message>")), "invalid XML"),
        (with_body("&T", &string(b"<")), "invalid XML"),
        (with_body("&T", &string(b"\xff")), "invalid XML"),
        (with_body("&T", &string(b"\0")), "invalid XML"),
    ];
    for (bytes, cause) in cases {
        let error = first_event(&bytes).expect_err(cause).to_string();
        assert!(error.contains(cause), "{bytes:x?} gave {error:?} instead of {cause:?}");
    }
}

#[test]
fn addresses_are_checked_as_on_an_ordinary_stream() {
    assert_eq!(first_event(&xml("<message from='c.example' to='b.example'/>")), Err(DecodeError::InvalidFrom));
    // The localpart turns the route's domain into a resource.
    let forged = stanza("<message from='&Gr' to='b.example'/>", b"x@c.example/", &[]);
    assert_eq!(first_event(&forged), Err(DecodeError::InvalidFrom));
    for addresses in ["from='a.example'", "to='b.example'", "from='a.example' to='c.example'"] {
        assert_eq!(first_event(&xml(&format!("<message {addresses}/>"))), Err(DecodeError::ImproperAddressing));
    }
    let refused = first_event(&xml("<message from='@@a.example' to='b.example'/>"));
    assert_eq!(refused, Ok(Event::Refused { reason: Refusal::BadAddress, reply: None }));
}

#[test]
fn oversized_frame_is_rejected_before_its_body_arrives() {
    let header = |bytes| [vec![0x12], varint(bytes)].concat();
    let limit = 520 * 1024;
    assert_eq!(first_event(&header(limit + 1)), Err(DecodeError::FrameTooLarge { bytes: limit as u64 + 1, limit }));
    let unauthenticated = decode(&mut Codec::new(B, Limits::default()), &header(4097), 1);
    assert_eq!(unauthenticated, [Err(DecodeError::FrameTooLarge { bytes: 4097, limit: 4096 })]);
}

#[test]
fn expansion_is_limited() {
    let text = |bytes| deflated(&vec![b'x'; bytes]);
    let cases = [
        (with_body("&T", &text(MAX_XML_BYTES + 1)), MAX_XML_BYTES),
        (with_body("&T&T", &text(MAX_XML_BYTES / 2).repeat(2)), MAX_XML_BYTES),
        (with_body("&Xh", &text(MAX_XML_BYTES / 2)), MAX_XML_BYTES),
        (frame(XML, &[&text(MAX_XML_BYTES), &text(1)]), MAX_XML_BYTES),
        (frame(STANZA, &[&[0], &text(4097)]), 4096),
        (with_body("&Wa", &[vec![0], text(257)].concat()), 256),
        (stanza("", &[b'x'; 257], &[]), 256),
    ];
    for (bytes, limit) in cases {
        assert_eq!(first_event(&bytes), Err(DecodeError::Expansion { limit }));
    }
}

#[test]
fn unknown_optional_frames_are_skipped() {
    let optional = [0xf0, 0x01, 5, 0xfa, 0x01, 2, 0xff, 0xff];
    let bytes = [&optional[..], &xml("<message from='a.example' to='b.example'/>")].concat();
    assert!(matches!(first_event(&bytes), Ok(Event::Stanza(_))));
}
