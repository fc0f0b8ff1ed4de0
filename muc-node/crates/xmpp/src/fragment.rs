//! Parses XML that is not part of a stream, such as stored content, configuration and test input.

use crate::codec::{Decoder, Event, StreamFault};
use crate::limits::Limits;
use crate::stanza::{Content, ParseError, Stanza};

/// The tags that are put around a sequence of child elements, so that the decoder can parse it as a stanza.
const WRAPPER_START: &[u8] = b"<message>";
const WRAPPER_END: &[u8] = b"</message>";

pub(crate) fn parse_content(xml: &[u8]) -> Result<Content, ParseError> {
    if xml.is_empty() {
        return Ok(Content::empty());
    }
    let mut decoder = Decoder::fragment(limits());
    decoder.feed(WRAPPER_START);
    decoder.feed(xml);
    // An event at this point means that the input itself closed the wrapper element.
    if decoder.next()?.is_some() {
        return Err(ParseError::Xml("unexpected end tag".into()));
    }
    decoder.feed(WRAPPER_END);
    decode_single_stanza(decoder).map(|stanza| stanza.content)
}

pub(crate) fn parse_stanza(xml: &[u8]) -> Result<Stanza, ParseError> {
    parse_stanza_within(xml, limits())
}

pub(crate) fn parse_stanza_within(xml: &[u8], limits: Limits) -> Result<Stanza, ParseError> {
    let xml = xml.trim_ascii();
    let mut decoder = Decoder::fragment(limits);
    decoder.feed(xml);
    decode_single_stanza(decoder)
}

/// The size limits for outgoing and stored content, with extra space for the wrapper tags.
fn limits() -> Limits {
    let limits = Limits::outgoing();
    Limits { stanza_bytes: limits.stanza_bytes + WRAPPER_START.len() + WRAPPER_END.len(), ..limits }
}

fn decode_single_stanza(mut decoder: Decoder) -> Result<Stanza, ParseError> {
    let event = decoder.next()?;
    if decoder.next()?.is_some() || decoder.unread() > 0 {
        return Err(ParseError::Xml("trailing data after the stanza".into()));
    }
    match event {
        Some(Event::Stanza(stanza)) => Ok(stanza),
        Some(Event::Refused { reason, .. }) => Err(ParseError::Refused(reason)),
        Some(_) => Err(ParseError::NotAStanza),
        None => Err(ParseError::Xml("unclosed element".into())),
    }
}

impl From<StreamFault> for ParseError {
    fn from(fault: StreamFault) -> Self {
        Self::Xml(fault.text.into_owned())
    }
}
