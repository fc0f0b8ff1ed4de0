//! Finds the messages whose status is wanted in this room's log, and remembers those that the room has refused.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use jid::BareJid;
use serde::{Deserialize, Serialize};
use warren_federation::{ReadId, Record};
use warren_model::files::FileId;
use warren_model::{ArchiveRef, LogKind, Query, QueryResult, RoomId, Seq};
use warren_xmpp::Content;

use crate::feature::retract;
use crate::feature::urgent::is_urgent_bytes;
use crate::federation::FederationState;
use crate::federation::sequence::digest;
use crate::payload::Payload;
use crate::reader::Reader;
use crate::state::{DecodedRow, Outbox, RoomLog};

/// At this number, the quarter that was requested least recently is dropped.
const MAX_WANTED_MESSAGES: usize = 2048;
const MAX_CONCURRENT_READS: usize = 4;
/// An older refused message is reported as missing instead of withheld.
const MAX_REFUSED_IDS: usize = 128;
/// A message is forgotten this long after the last request. Peers repeat their questions sooner.
const WANTED_TTL: Duration = Duration::from_hours(3);
/// How long a command keeps the room asking other sites.
const POLL_TTL: Duration = Duration::from_mins(2);
/// What [`warren_xmpp::error::drop_oversized`] and the stream reader put in place of an oversized message.
const PLACEHOLDER: &[u8] = b"<body>[Not delivered: this message exceeds the size limit of a federated site.]</body>";

/// A user's message that this room shows, or a moderation.
#[derive(Debug)]
pub(super) struct Logged {
    pub seq: Seq,
    pub ingress: Option<BareJid>,
    pub is_urgent: bool,
    /// No sequence carries the message, so no acknowledgement covers it.
    pub is_recovered: bool,
    pub files: Vec<FileId>,
    /// The stanza id, if the message arrived as an early copy.
    early_id: Option<Box<str>>,
}

impl Logged {
    /// The position at which peers get the message in sequence, if it is known.
    pub(super) fn turn(&self, state: &FederationState) -> Option<Seq> {
        self.early_id.as_ref().map_or(Some(self.seq), |id| state.seen.logged_at(id))
    }

    /// Whether a sequence that has reached `position` will not bring the message any more.
    pub(super) fn is_passed_by(&self, position: Seq, state: &FederationState) -> bool {
        !self.early_id.as_ref().is_some_and(|id| state.early.awaits_turn(id))
            && self.turn(state).unwrap_or(self.seq) <= position
    }
}

#[derive(Debug)]
pub(super) enum Lookup {
    Queued(ArchiveRef),
    Reading,
    Found(Logged),
    /// The log has the entry, but not its content.
    Removed,
    Absent,
}

impl Lookup {
    fn of(logged: &DecodedRow) -> Self {
        let row = &logged.row;
        let is_by_person = !row.nick.is_empty() || retract::target_of_row(logged).is_some();
        match &logged.payload {
            Payload::Message(message) if message.retracted.is_some() || is_placeholder(logged) => Self::Removed,
            Payload::Message(message) if row.kind == LogKind::Message && is_by_person => {
                let is_urgent = is_urgent_bytes(&message.content);
                let early_id = if message.early { row.id.clone() } else { None };
                let files = message.files.clone();
                Self::Found(Logged {
                    seq: row.seq,
                    ingress: row.ingress.clone(),
                    is_urgent,
                    is_recovered: message.recovered,
                    files,
                    early_id,
                })
            }
            _ => Self::Absent,
        }
    }
}

pub(super) fn is_placeholder(logged: &DecodedRow) -> bool {
    matches!(&logged.payload, Payload::Message(message) if message.content.starts_with(PLACEHOLDER))
}

#[derive(Debug)]
pub(super) struct Wanted {
    pub lookup: Lookup,
    pub requested_at: Duration,
    polled_until: Duration,
}

#[derive(Debug)]
struct Read {
    token: ReadId,
    id: Box<str>,
    /// The result of the first of the two queries.
    seq: Option<Seq>,
}

#[derive(Debug, Default)]
pub(super) struct Messages {
    wanted: BTreeMap<Box<str>, Wanted>,
    reads: Vec<Read>,
}

impl Messages {
    pub(super) fn get(&self, id: &str) -> Option<&Wanted> {
        self.wanted.get(id)
    }

    pub(super) fn logged(&self, id: &str) -> Option<&Logged> {
        if let Lookup::Found(logged) = &self.get(id)?.lookup { Some(logged) } else { None }
    }

    /// The files of all wanted messages.
    pub(super) fn files(&self) -> BTreeSet<FileId> {
        let files = self.wanted.values().flat_map(|wanted| match &wanted.lookup {
            Lookup::Found(logged) => logged.files.as_slice(),
            _ => &[],
        });
        files.copied().collect()
    }

    pub(super) fn is_reading(&self) -> bool {
        !self.reads.is_empty()
    }

    pub(super) fn want(&mut self, id: &str, key: ArchiveRef, log: &RoomLog, now: Duration) {
        if let Some(wanted) = self.wanted.get_mut(id) {
            wanted.requested_at = now;
            return;
        }
        if self.wanted.len() >= MAX_WANTED_MESSAGES {
            let mut times: Vec<_> = self.wanted.values().map(|wanted| wanted.requested_at).collect();
            let cutoff = *times.select_nth_unstable(MAX_WANTED_MESSAGES / 4).1;
            self.wanted.retain(|_, wanted| wanted.requested_at > cutoff);
        }
        let recent = log.history().iter().rfind(|logged| match &logged.row.id {
            Some(known) => **known == *id,
            None => key == ArchiveRef::Row(logged.row.epoch, logged.row.seq),
        });
        let lookup = recent.map_or(Lookup::Queued(key), |logged| Lookup::of(logged));
        self.wanted.insert(id.into(), Wanted { lookup, requested_at: now, polled_until: Duration::ZERO });
    }

    pub(super) fn record_poll(&mut self, id: &str, now: Duration) {
        if let Some(wanted) = self.wanted.get_mut(id) {
            wanted.polled_until = now + POLL_TTL;
        }
    }

    /// The ids that a command has recently requested.
    pub(super) fn polled(&self, now: Duration) -> impl Iterator<Item = &str> {
        self.wanted.iter().filter(move |(_, wanted)| wanted.polled_until > now).map(|(id, _)| &**id)
    }

    /// Forgets the messages whose status has not been requested recently.
    pub(super) fn expire(&mut self, is_watched: impl Fn(&str) -> bool, now: Duration) {
        self.wanted.retain(|id, wanted| now < wanted.requested_at + if is_watched(id) { WANTED_TTL } else { POLL_TTL });
    }

    pub(super) fn on_logged(&mut self, logged: &DecodedRow) {
        if logged.row.kind == LogKind::Message
            && let Some(wanted) = logged.row.id.as_ref().and_then(|id| self.wanted.get_mut(id))
        {
            wanted.lookup = Lookup::of(logged);
        }
    }

    pub(super) fn start_reads(&mut self, room: RoomId, outbox: &mut Outbox) {
        for (id, wanted) in &mut self.wanted {
            if self.reads.len() >= MAX_CONCURRENT_READS {
                break;
            }
            if let Lookup::Queued(key) = &wanted.lookup {
                let token = outbox.query_store(Reader::DeliveryStatus, Query::Find { room, refs: vec![key.clone()] });
                self.reads.push(Read { token, id: id.clone(), seq: None });
                wanted.lookup = Lookup::Reading;
            }
        }
    }

    pub(super) fn on_read(&mut self, token: ReadId, answer: &mut QueryResult, room: RoomId, outbox: &mut Outbox) {
        let Some(at) = self.reads.iter().position(|read| read.token == token) else { return };
        let Read { id, seq, .. } = self.reads.swap_remove(at);
        if let QueryResult::Positions(positions) = answer
            && let [Some(seq)] = positions[..]
        {
            let token = outbox
                .query_store(Reader::DeliveryStatus, Query::Page { room, after: Seq(seq.0.saturating_sub(1)), max: 1 });
            self.reads.push(Read { token, id, seq: Some(seq) });
            return;
        }
        // The message may have arrived during the read.
        if let Some(wanted) = self.wanted.get_mut(&id).filter(|wanted| matches!(wanted.lookup, Lookup::Reading)) {
            let row = if let QueryResult::Log(rows) = answer { rows.pop() } else { None };
            let logged = row.filter(|row| Some(row.seq) == seq).and_then(DecodedRow::decode);
            wanted.lookup = logged.map_or(Lookup::Absent, |logged| Lookup::of(&logged));
        }
        self.start_reads(room, outbox);
    }
}

/// The messages from peers that this room has acknowledged without showing them.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Refusals {
    /// Never decreases in the lifetime of the room.
    count: u64,
    /// The digests of the newest ids.
    recent: VecDeque<u64>,
}

impl Record for Refusals {
    const KIND: &str = "refusals";
}

impl Refusals {
    pub(super) fn count(&self) -> u64 {
        self.count
    }

    pub(super) fn add(&mut self, id: Option<&str>) {
        self.count += 1;
        if self.recent.len() >= MAX_REFUSED_IDS {
            self.recent.pop_front();
        }
        self.recent.push_back(digest(id, &Content::empty()));
    }

    pub(super) fn contains(&self, id: &str) -> bool {
        self.recent.contains(&digest(Some(id), &Content::empty()))
    }
}
