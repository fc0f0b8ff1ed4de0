//! Splits a serialised stanza into its markup and its values, which are the attribute values and the character data.
//!
//! The input is Warren's canonical serialisation, in which `<` and `>` are always markup and attribute values are in
//! single quotes. Values stay escaped.

use std::ops::Range;

use warren_xmpp::{Kind, Stanza, ns};

/// A stanza with more values is sent as compressed XML.
pub const MAX_VALUES: usize = 96;
/// A stanza with more markup is sent as compressed XML. The placeholders of one value take at most 20 bytes, so the
/// template stays within [`crate::tables::MAX_TEMPLATE_BYTES`].
const MAX_MARKUP_BYTES: usize = 2048;

/// The markup of an urgent message, by its placeholder. Such messages are rare, so most of them define a template.
pub const PHRASES: [(&str, &str); 2] = [
    ("&H", "<headers xmlns='http://jabber.org/protocol/shim'><header name='Urgency'>high</header></headers>"),
    ("&A", "<urgent xmlns='urn:warren:alerts:0' id='"),
];

/// The part of a stanza that contains a value. It determines who chose the value.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Part {
    /// The attributes of the stanza element.
    Head,
    /// The children that a user may have written.
    Payload,
    /// The `<fmuc/>` element and the children after it, which the room appends to the user's payload.
    Room,
}

/// An attribute value or a run of character data.
pub struct Value<'a> {
    /// The markup between the previous value and this one.
    pub markup: &'a str,
    pub part: Part,
    /// The name in the last start tag.
    pub element: &'a str,
    /// The attribute's name, or `None` for character data.
    pub attribute: Option<&'a str>,
    pub text: &'a str,
}

/// A stanza as a sequence of values.
pub struct Split<'a> {
    pub values: Vec<Value<'a>>,
    /// The markup after the last value.
    pub tail: &'a str,
}

/// The offset just past the start tag of a serialised stanza.
pub fn head_end(xml: &[u8]) -> usize {
    xml.iter().position(|byte| *byte == b'>').map_or(xml.len(), |at| at + 1)
}

/// The position of the room's `<fmuc/>` element in `xml`, which is the serialisation of `stanza`. Rooms remove that
/// element from users' messages and presences. The payload of an IQ is relayed as it is, so it is never trusted.
pub fn fmuc_range(stanza: &Stanza, xml: &[u8]) -> Option<Range<usize>> {
    let mut at = head_end(xml);
    let mut found = None;
    for child in stanza.content.iter() {
        let start = at;
        at += child.bytes.len();
        if child.is("fmuc", ns::FMUC) && stanza.head.kind() != Kind::Iq {
            found = Some(start..at);
        }
    }
    found
}

/// Splits `xml`, whose [`Part::Room`] starts at the offset `room_start`. Returns `None` if it is too complex for a
/// template.
pub fn split(xml: &str, room_start: usize) -> Option<Split<'_>> {
    let payload_start = head_end(xml.as_bytes());
    let mut values = Vec::new();
    let mut markup_start = 0;
    let mut push = |element, attribute, range: Range<usize>| {
        let part = match range.start {
            at if at < payload_start => Part::Head,
            at if at < room_start => Part::Payload,
            _ => Part::Room,
        };
        let markup = &xml[std::mem::replace(&mut markup_start, range.end)..range.start];
        values.push(Value { markup, part, element, attribute, text: &xml[range] });
        (values.len() <= MAX_VALUES).then_some(())
    };
    let mut element = "";
    let mut at = 0;
    while at < xml.len() {
        let tag_start = at + xml[at..].find('<')?;
        if tag_start > at {
            push(element, None, at..tag_start)?;
        }
        let tag_end = tag_start + xml[tag_start..].find('>')?;
        at = tag_start + 1;
        if !xml[at..].starts_with('/') {
            element = xml[at..tag_end].split([' ', '/']).next()?;
            at += element.len();
            while let Some((name, rest)) = xml[at..tag_end].split_once("='") {
                let start = at + name.len() + 2;
                let end = start + rest.find('\'')?;
                let name = name.trim_start();
                if name != "xmlns" && !name.starts_with("xmlns:") {
                    push(element, Some(name), start..end)?;
                }
                at = end + 1;
            }
        }
        at = tag_end + 1;
    }
    let value_bytes: usize = values.iter().map(|value| value.text.len()).sum();
    (xml.len() - value_bytes <= MAX_MARKUP_BYTES).then(|| Split { values, tail: &xml[markup_start..] })
}
