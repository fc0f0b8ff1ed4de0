//! Invariants of the compact link that hold for any input. The fuzzer checks them, and `warren-compact`'s tests check
//! them on corrupted frames.

use warren_compact::{Codec, DecodeError, Event, HelloOptions};
use warren_xmpp::{Limits, Stanza};

/// The domain that dials.
pub const A: &str = "a.example";
/// The domain that accepts.
pub const B: &str = "b.example";

/// A chat message that fills every table and register of its direction, except the capabilities.
const FIRST_STANZA: &str = "<message from='ops@FROM/ann' to='ops@TO' type='groupchat' id='1' xml:lang='en'>\
    <body>hello</body><fmuc xmlns='http://isode.com/protocol/fmuc' from='ann@example.org/desk'>\
    <presence-session xmlns='urn:xmpp:presence-session:0' session='cb9660cefbffe68b9e7750289eb83aff' \
    id='dtwzjlbvsae6msyycjo2w3rhz4ab5go3daxxqznd2w'/></fmuc></message>";

/// The codecs of [`A`] and [`B`] after their hellos and authentication.
pub fn connect(limits: Limits) -> [Codec; 2] {
    let mut codecs = [A, B].map(|domain| Codec::new(domain, limits));
    for (sender, remote) in [(0, B), (1, A)] {
        let mut hello = Vec::new();
        codecs[sender].encode_hello(remote, HelloOptions::default(), &mut hello);
        let receiver = &mut codecs[1 - sender];
        receiver.feed(&hello);
        assert!(matches!(receiver.next(), Ok(Some(Event::Hello(_)))));
        receiver.set_authenticated();
    }
    codecs
}

/// Like [`connect`], but after one stanza in each direction, so that short references are valid.
pub fn connect_with_entries() -> [Codec; 2] {
    let mut codecs = connect(Limits::default());
    for (sender, from, to) in [(0, A, B), (1, B, A)] {
        let xml = FIRST_STANZA.replace("FROM", from).replace("TO", to);
        let mut frame = Vec::new();
        codecs[sender].encode_xml(xml.as_bytes(), &mut frame).expect("the stanza is valid");
        assert!(matches!(decode(&mut codecs[1 - sender], &frame, frame.len())[..], [Ok(Event::Stanza(_))]));
    }
    codecs
}

/// Feeds `bytes` in pieces of `piece_bytes`, and returns the events up to and including the first error.
pub fn decode(codec: &mut Codec, bytes: &[u8], piece_bytes: usize) -> Vec<Result<Event, DecodeError>> {
    let mut events = Vec::new();
    for piece in bytes.chunks(piece_bytes.max(1)) {
        codec.feed(piece);
        while let Some(event) = codec.next().transpose() {
            events.push(event.clone());
            if let Err(error) = event {
                assert_eq!(codec.next(), Err(error), "an error is final");
                return events;
            }
        }
    }
    events
}

/// Checks `data` as the bytes from a peer, before and after authentication.
pub fn frames(data: &[u8]) {
    for event in decode(&mut Codec::new(B, Limits::default()), data, data.len()) {
        assert!(!matches!(event, Ok(Event::Stanza(_) | Event::Refused { .. })), "unauthenticated: {event:?}");
    }
    let [whole, bytewise] = [data.len(), 1].map(|piece| decode(&mut connect_with_entries()[1], data, piece));
    assert_eq!(whole, bytewise, "the result depends on how the input is split");
    for event in whole {
        if let Ok(Event::Stanza(stanza)) = event {
            assert_eq!(stanza.head.from.as_ref().map(|from| from.domain().as_str()), Some(A));
            assert_eq!(stanza.head.to.as_ref().map(|to| to.domain().as_str()), Some(B));
            let reparsed = Stanza::parse(&stanza.to_bytes()).expect("a decoded stanza is well-formed");
            assert_eq!(reparsed.content, stanza.content);
        }
    }
}

/// Checks `data` as the children of a stanza. If they are well-formed, the stanza must arrive unchanged, both when it
/// defines its table entries and when it references them.
pub fn round_trip(data: &[u8]) {
    let xml = [format!("<message from='ops@{A}/ann' to='ops@{B}' id='1'>").as_bytes(), data, b"</message>"].concat();
    let Ok(stanza) = Stanza::parse(&xml).and_then(|stanza| Stanza::parse(&stanza.to_bytes())) else { return };
    let [mut sender, mut receiver] = connect(Limits::outgoing());
    for _ in 0..2 {
        let mut frame = Vec::new();
        sender.encode_stanza(&stanza, &mut frame).expect("a valid stanza can be encoded");
        assert_eq!(decode(&mut receiver, &frame, frame.len()), [Ok(Event::Stanza(stanza.clone()))]);
    }
}
