//! A connected pair of codecs, and stanzas of the forms that rooms exchange.

use std::collections::VecDeque;

use data_encoding::BASE32_NOPAD;
use warren_compact::{Codec, Event};
use warren_model::UnixMs;
use warren_xmpp::{Limits, Stanza};

use crate::check::{A, B, connect, decode};

pub const DOMAINS: [&str; 2] = [A, B];
pub const FMUC: &str = "xmlns='http://isode.com/protocol/fmuc'";

/// Two codecs and the bytes in transit between them. Side 0 is [`A`], and side 1 is [`B`].
pub struct Pair {
    codecs: [Codec; 2],
    /// For each sending side, the bytes and the stanzas that have not arrived.
    in_transit: [(Vec<u8>, VecDeque<Stanza>); 2],
}

impl Pair {
    pub fn new() -> Self {
        Self { codecs: connect(Limits::outgoing()), in_transit: Default::default() }
    }

    /// Encodes a stanza without delivering it, and returns the size of its frames.
    pub fn queue(&mut self, side: usize, xml: &str) -> usize {
        let (bytes, stanzas) = &mut self.in_transit[side];
        let before = bytes.len();
        self.codecs[side].encode_xml(xml.as_bytes(), bytes).unwrap_or_else(|error| panic!("{error}: {xml}"));
        stanzas.push_back(Stanza::parse(xml.as_bytes()).unwrap());
        bytes.len() - before
    }

    /// Delivers at most `limit` bytes from `side`, and asserts that the stanzas arrive unchanged and in order.
    pub fn deliver(&mut self, side: usize, limit: usize) {
        let (bytes, stanzas) = &mut self.in_transit[side];
        let piece: Vec<u8> = bytes.drain(..limit.min(bytes.len())).collect();
        for event in decode(&mut self.codecs[1 - side], &piece, piece.len()) {
            assert_eq!(event, Ok(Event::Stanza(stanzas.pop_front().unwrap())));
        }
        assert_eq!(bytes.is_empty(), stanzas.is_empty());
    }

    /// Encodes and delivers a stanza, and returns the size of its frames.
    pub fn send(&mut self, side: usize, xml: &str) -> usize {
        let size = self.queue(side, xml);
        self.deliver(side, usize::MAX);
        size
    }
}

/// Bytes that depend only on `seed` and do not compress (SplitMix64).
pub fn noise(seed: u64, length: usize) -> Vec<u8> {
    let mix = |x: u64| {
        let x = (x ^ x >> 30).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let x = (x ^ x >> 27).wrapping_mul(0x94d0_49bb_1331_11eb);
        x ^ x >> 31
    };
    let words = (1_u64..).map(|n| mix(mix(seed).wrapping_add(n.wrapping_mul(0x9e37_79b9_7f4a_7c15))));
    words.flat_map(u64::to_le_bytes).take(length).collect()
}

/// The id of message `n` of a room on `side`.
pub fn message_id(side: usize, n: u64) -> String {
    let block = BASE32_NOPAD.encode(&noise(2 * n + side as u64, 16)).to_lowercase();
    block + ["ab5go3daxxqznd2w", "nenpqzlg4ubhsl7s"][side]
}

/// A live chat message.
#[derive(Clone, Copy)]
pub struct Chat<'a> {
    pub side: usize,
    pub room: u64,
    pub user: u64,
    /// The position in the sending room's log, from 1.
    pub n: u64,
    /// The position in the receiving room's log that the message acknowledges.
    pub acknowledged: u64,
    pub body: &'a str,
}

impl Chat<'_> {
    pub const FIRST: Self = Self { side: 0, room: 0, user: 0, n: 1, acknowledged: 0, body: "hi" };

    pub fn xml(self) -> String {
        let Self { side, room, user, n, acknowledged, body } = self;
        let (from, to) = (DOMAINS[side], DOMAINS[1 - side]);
        let (id, p, h) = (message_id(side, n), message_id(side, n - 1), message_id(1 - side, acknowledged));
        let uuid = format!("{n:08x}-9d41-4c7e-8a55-{:012x}", n * 0x9e37_79b9);
        let time = UnixMs(1_795_176_000_123 + n * 1001);
        format!(
            "<message from='room{room}@{from}/User{user}' to='room{room}@{to}' type='groupchat' id='{uuid}'>\
             <body>{body}</body><active xmlns='http://jabber.org/protocol/chatstates'/>\
             <origin-id xmlns='urn:xmpp:sid:0' id='{uuid}'/><fmuc {FMUC} from='user{user}@example.org/gajim.{user}'>\
             <presence-session xmlns='urn:xmpp:presence-session:0' session='{room:032x}' id='{id}'/>\
             <s xmlns='urn:warren:fmuc:0' p='{p}' h='{h}' t='{time}'/></fmuc>\
             <stanza-id xmlns='urn:xmpp:sid:0' by='room{room}@{from}' id='{id}'/></message>"
        )
    }
}

/// The standalone acknowledgement from `side` of the other side's message `n`.
pub fn acknowledgement(side: usize, n: u64) -> String {
    let (from, to, h) = (DOMAINS[side], DOMAINS[1 - side], message_id(1 - side, n));
    format!(
        "<presence from='room0@{from}' to='room0@{to}'><fmuc {FMUC}><s xmlns='urn:warren:fmuc:0' h='{h}'/></fmuc>\
         </presence>"
    )
}

/// A message from [`A`] to [`B`] with these children.
pub fn message(children: &str) -> String {
    format!("<message from='room0@{A}/Ann' to='room0@{B}' id='1'>{children}</message>")
}
