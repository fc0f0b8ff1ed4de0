//! The signals of a recovery. Each is compressed CBOR, and travels in pieces, so that a long message neither exceeds a
//! stanza limit nor holds up chat on a slow link.

use std::collections::BTreeMap;
use std::io::{Read, Write};

use bytes::Bytes;
use data_encoding::BASE64;
use flate2::Compression;
use flate2::bufread::DeflateDecoder;
use flate2::write::DeflateEncoder;
use jid::{BareJid, Jid, ResourcePart};
use serde::{Deserialize, Serialize};
use serde_bytes::ByteBuf;
use warren_model::files::FileId;
use warren_model::{LogKind, UnixMs};
use warren_xmpp::{Content, El, Kind, PresenceType, Stanza, StanzaWriter, ns};

use super::audit::{Check, CheckId};
use super::entry::{Key, Point, Range, State, hash};
use crate::ids::may_be_issued_by;
use crate::{Restriction, Version, wire};

pub const MAX_ID_BYTES: usize = 256;

/// The name of the element. It is also the `id` of its presence, by which the room recognises an error.
const NAME: &str = "archive";
/// In Base64, such a piece fits in the smallest stanza limit that RFC 6120 allows.
const PIECE_BYTES: usize = 6 << 10;
/// Occupies a link of 9,600 bit/s for about half a second.
const SLOW_PIECE_BYTES: usize = 512;
/// The limit on a signal, both compressed and not.
const MAX_SIGNAL_BYTES: usize = 4 << 20;
/// The limit on the entries in one list or request.
pub const MAX_KEYS: usize = 128;
/// The limit on the parts into which a source divides a range.
pub(super) const MAX_PARTS: usize = 8;

#[derive(Debug, Serialize, Deserialize)]
pub enum Signal {
    Request(u64, Request),
    /// Has the number of the request.
    Response(u64, Response),
    /// The sender has recovered entries in this range.
    Changed(Version, Range),
    Noted(Version),
    Check(Check),
    /// The receiver of the check has compared the archives, if they differed. The range covers its messages from the
    /// sender in that case. The flag is set if the receiver lacks nothing.
    Checked(CheckId, Option<Range>, bool),
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Request {
    Compare {
        range: Range,
        /// Like `count`, it covers only the sender's entries that the source may have.
        digest: u64,
        count: usize,
        /// The source should no longer wait for the peering.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        no_wait: bool,
        /// Covers only the messages that the source has logged since the start of its audit.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        audit: bool,
        /// The sender's retention would delete the older messages, so the source leaves them out.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        keep: Option<Keep>,
        /// The periods in which the room was withdrawn from the sender. A loss can make the source forget them.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        withdrawn: Vec<Range>,
    },
    Fetch(Points<Detail>),
    /// Asks a hub or its standby since when each site may read the room.
    Admissions,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Keep {
    Newest(u32),
    /// Where those begin, according to the source's earlier response.
    From(Point),
}

/// How much of an entry the sender asks for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Detail {
    Whole,
    /// The sender would refuse the entry, and only checks whether it has it under another time.
    Id,
}

/// Ascending points, each with a value. To save bytes, a time is the difference to the previous one.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Points<T>(Vec<(u64, Key, T)>);

impl<T: Copy> Points<T> {
    pub fn iter(&self) -> impl Iterator<Item = (Point, T)> {
        self.0.iter().scan(0_u64, |time, (step, key, value)| {
            *time = time.wrapping_add(*step);
            Some(((UnixMs(*time), *key), *value))
        })
    }

    pub fn count(&self) -> usize {
        self.0.len()
    }
}

impl<T> FromIterator<(Point, T)> for Points<T> {
    fn from_iter<I: IntoIterator<Item = (Point, T)>>(points: I) -> Self {
        let steps = points.into_iter().scan(0, |previous, ((time, key), value)| {
            Some((time.0.wrapping_sub(std::mem::replace(previous, time.0)), key, value))
        });
        Self(steps.collect())
    }
}

#[derive(Debug, Serialize, Deserialize)]
pub enum Response {
    Equal,
    /// Ascending ranges that cover the source's entries, with their digests. The point is that for [`Keep::From`].
    Parts(Vec<(Range, u64)>, Option<Point>),
    /// The entries of the range. The flag marks those that the source has received from upstream.
    Keys(Points<(State, bool)>),
    /// The number of requested keys that were handled, and those of their entries that exist.
    Entries(usize, Vec<Archived>),
    Admissions(BTreeMap<Box<str>, UnixMs>),
    Wait,
    Refused(String),
    /// Stands for a stanza error: the source has been destroyed, and so holds nothing.
    #[serde(skip)]
    NoRoom,
}

/// A message or subject of the source's log.
#[derive(Debug, Serialize, Deserialize)]
pub struct Archived {
    pub id: Box<str>,
    /// The room that has issued `id`.
    pub by: BareJid,
    pub time: UnixMs,
    pub written: Option<UnixMs>,
    pub subject: bool,
    /// Only moderators may learn the author.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub anonymous: bool,
    pub author: Option<Jid>,
    pub nick: Box<str>,
    pub client_id: Option<Box<str>>,
    pub lang: Option<Box<str>>,
    pub state: State,
    /// The child elements, or the `<retracted/>` that has replaced them.
    pub xml: ByteBuf,
    pub files: Vec<FileId>,
}

impl Signal {
    /// A request needs no join, so it states the sender's `restriction` itself.
    pub fn to_stanzas(
        &self,
        room: &BareJid,
        peer: &BareJid,
        has_slow_link: bool,
        restriction: Option<Restriction>,
    ) -> Vec<Bytes> {
        let mut encoder = DeflateEncoder::new(Vec::new(), Compression::default());
        let mut plain = Vec::new();
        // Writing plain data into a `Vec` cannot fail.
        let _ = ciborium::into_writer(self, &mut plain);
        let data = encoder.write_all(&plain).and_then(|()| encoder.finish()).unwrap_or_default();
        // A room assembles only the responses that it expects.
        let is_paced = matches!(self, Self::Response(..)) && has_slow_link;
        let pieces = data.chunks(if is_paced { SLOW_PIECE_BYTES } else { PIECE_BYTES });
        let count = pieces.len();
        let set = format!("{:08x}", hash(&[&data]) >> 32);
        let stanza = |(index, piece): (usize, &[u8])| {
            let mut element = El::ns(NAME, ns::WARREN_FMUC);
            if matches!(self, Self::Request(..)) {
                element = Restriction::state(restriction, element);
            }
            if count > 1 {
                element = element.attr("id", &set).attr("n", index.to_string()).attr("of", count.to_string());
            }
            let fmuc = wire::control_element().child(element.text(&BASE64.encode(piece)));
            StanzaWriter::new(PresenceType::Available).from(room.as_str()).id(Some(NAME)).el(fmuc).finish().to(peer)
        };
        pieces.enumerate().map(stanza).collect()
    }

    fn decode(data: &[u8]) -> Option<Self> {
        let mut plain = Vec::new();
        DeflateDecoder::new(data).take(MAX_SIGNAL_BYTES as u64).read_to_end(&mut plain).ok()?;
        ciborium::from_reader(&plain[..]).ok()
    }
}

pub fn has_signal_id(stanza: &Stanza) -> bool {
    stanza.head.kind() == Kind::Presence && stanza.head.id.as_deref() == Some(NAME)
}

/// The content of one `<archive/>` element.
pub struct Piece {
    pub restriction: Option<Restriction>,
    set: String,
    index: usize,
    count: usize,
    data: Vec<u8>,
}

impl Piece {
    pub fn read(stanza: &Stanza) -> Option<Self> {
        let children = stanza.content.find("fmuc", ns::FMUC)?.children();
        let element = children.find(NAME, ns::WARREN_FMUC)?;
        let number = |name, default| element.attr(name).map_or(Some(default), |text| text.parse::<usize>().ok());
        let piece = Self {
            restriction: Restriction::read(&element),
            set: element.attr("id").unwrap_or_default().into_owned(),
            index: number("n", 0)?,
            count: number("of", 1)?,
            data: BASE64.decode(element.text().as_bytes()).ok()?,
        };
        let total_bytes = piece.count.saturating_mul(piece.data.len().max(SLOW_PIECE_BYTES));
        (piece.index < piece.count && total_bytes <= MAX_SIGNAL_BYTES).then_some(piece)
    }

    pub fn is_whole(&self) -> bool {
        self.count == 1
    }

    pub fn into_signal(self) -> Option<Signal> {
        if self.is_whole() { Signal::decode(&self.data) } else { None }
    }
}

/// The pieces of a response that have arrived. A repeated response fills their gaps.
#[derive(Debug, Default)]
pub struct Assembly {
    set: String,
    count: usize,
    pieces: BTreeMap<usize, Vec<u8>>,
}

impl Assembly {
    pub fn add(&mut self, piece: Piece) -> Option<Signal> {
        if piece.set != self.set || piece.count != self.count {
            *self = Self { set: piece.set, count: piece.count, pieces: BTreeMap::new() };
        }
        self.pieces.insert(piece.index, piece.data);
        if self.pieces.len() < self.count {
            return None;
        }
        Signal::decode(&std::mem::take(&mut self.pieces).into_values().flatten().collect::<Vec<_>>())
    }
}

impl Archived {
    /// The entry for [`Detail::Id`].
    #[must_use]
    pub fn without_content(self) -> Self {
        let xml = ByteBuf::new();
        Self {
            written: None,
            author: None,
            nick: Box::default(),
            client_id: None,
            lang: None,
            xml,
            files: Vec::new(),
            ..self
        }
    }

    /// A tombstone that names neither a person nor a reason, for a site that may only apply it to its own copy of the entry.
    pub fn into_removal(self) -> Option<Self> {
        let content = Content::parse(&self.xml).unwrap_or_default();
        let is_moderated =
            content.find("retracted", ns::RETRACT).is_some_and(|it| it.children().has("moderated", ns::MODERATE));
        let marker = is_moderated.then(|| El::ns("moderated", ns::MODERATE));
        let xml = El::ns("retracted", ns::RETRACT).children(marker).to_bytes().to_vec().into();
        (self.state != State::Intact).then(|| Self { xml, ..self.without_content() })
    }

    /// Whether this is a result of [`Self::into_removal`] that lacks something of the tombstone.
    pub fn is_only_removal(&self) -> bool {
        self.state == State::Removed && self.nick.is_empty()
    }

    pub fn kind(&self) -> LogKind {
        if self.subject { LogKind::Subject } else { LogKind::Message }
    }

    /// The strings have not passed an XML parser, and end up in stanzas.
    pub fn is_well_formed(&self, max_bytes: usize) -> bool {
        let texts = [Some(&self.id), self.client_id.as_ref(), self.lang.as_ref()].into_iter().flatten();
        let is_xml_char = |c: char| matches!(c, '\t' | '\n' | '\r' | ' '..='\u{fffd}' | '\u{10000}'..);
        (1..=MAX_ID_BYTES).contains(&self.id.len())
            && may_be_issued_by(&self.id, &self.by)
            && texts.clone().all(|text| text.chars().all(is_xml_char))
            && texts.map(|text| text.len()).sum::<usize>() + self.xml.len() <= max_bytes
            && (self.nick.is_empty() || ResourcePart::new(&self.nick).is_ok())
    }
}
