//! Validates the XML of one frame with the parser, the limits and the address checks of an ordinary S2S stream.

use warren_xmpp::{Decoder, Event as Parsed, Head, Limits, error_reply, ns};

use crate::codec::Event;
use crate::error::DecodeError;

const STREAM_START: &[u8] = b"<stream:stream xmlns='jabber:server' xmlns:stream='http://etherx.jabber.org/streams'>";
const STREAM_END: &[u8] = b"</stream:stream>";

/// Parses `xml`, which must be exactly one stanza from the domain `from` to the domain `to`.
pub fn stanza(xml: &[u8], limits: Limits, from: &str, to: &str) -> Result<Event, DecodeError> {
    const NOT_ONE_STANZA: DecodeError = DecodeError::Malformed("a frame does not expand to exactly one stanza");
    // Each frame gets a stream of its own, so that an unclosed element cannot extend into the next frame.
    let mut decoder = Decoder::new(ns::SERVER, limits);
    decoder.feed(STREAM_START);
    decoder.next()?;
    decoder.feed(xml);
    let parsed = decoder.next()?.ok_or(NOT_ONE_STANZA)?;
    if decoder.next()?.is_some() || decoder.unread() > 0 {
        return Err(NOT_ONE_STANZA);
    }
    decoder.feed(STREAM_END);
    if decoder.next()? != Some(Parsed::Close) {
        return Err(NOT_ONE_STANZA);
    }
    match parsed {
        Parsed::Stanza(stanza) => check_addresses(&stanza.head, from, to).map(|()| Event::Stanza(stanza)),
        Parsed::Refused { head, reason } => {
            let (type_, condition) = reason.condition();
            let reply = check_addresses(&head, from, to)
                .ok()
                .and_then(|()| error_reply(&head, Some(to), type_, condition, Some(&reason.to_string())));
            Ok(Event::Refused { reason, reply })
        }
        Parsed::Open(_) | Parsed::Nonza(_) | Parsed::Close => Err(NOT_ONE_STANZA),
    }
}

/// Checks a stanza's addresses as RFC 6120 sections 4.9.3.7 and 4.9.3.9 require.
fn check_addresses(head: &Head, from_domain: &str, to_domain: &str) -> Result<(), DecodeError> {
    match (&head.from, &head.to) {
        (Some(from), _) if from.domain().as_str() != from_domain => Err(DecodeError::InvalidFrom),
        (Some(_), Some(to)) if to.domain().as_str() == to_domain => Ok(()),
        _ => Err(DecodeError::ImproperAddressing),
    }
}
