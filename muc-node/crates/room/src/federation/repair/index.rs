//! Opens the [`Index`] of the stored log, reads its blocks, and frees it when it is no longer in use.
//!
//! A block without a stored digest is read once when the index opens, and gets one then. Appending a message therefore
//! costs nothing, and an upgraded store needs no conversion.

use std::time::Duration;

use warren_federation::ReadId;
use warren_federation::access::Arrival;
use warren_federation::archive::{
    BLOCK_POSITIONS, Index, Item, Point, Slot, State, Unread, authored, key_of, site_hash,
};
use warren_model::digest::DigestRow;
use warren_model::fault::injected;
use warren_model::query::Trimmed;
use warren_model::{LogKind, LogRow, Query, QueryResult, Row, Seq};
use warren_xmpp::{Content, ns};

use super::{Purpose, Repair};
use crate::feature::retract;
use crate::federation::access::time_on_hub;
use crate::payload::{Message, Payload};
use crate::room::Room;
use crate::state::{DecodedRow, RoomInfo};

pub(super) const PAGE_ROWS: usize = 512;
/// How long the index outlasts its last use.
const IDLE_TIME: Duration = Duration::from_mins(2);
/// See [`crate::FaultInjection::small_archive_blocks`].
const SMALL_BLOCK_POSITIONS: u64 = 4;

/// Whether the index relies on the stored digests.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Digests {
    Used,
    Ignored,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Phase {
    #[default]
    Closed,
    /// The room reads where the log starts, and then its digests. The position is the end of the log at the start.
    Opening(Digests, Seq),
    /// The room reads this block, which has no digest.
    Summarising(Unread),
    /// The room reads what retention has deleted meanwhile.
    Summarised,
    Ready,
}

#[derive(Debug, Default)]
pub(super) struct IndexState {
    index: Index,
    phase: Phase,
    expires_at: Duration,
}

impl IndexState {
    pub(super) fn is_closed(&self) -> bool {
        self.phase == Phase::Closed
    }
}

pub(super) fn state_of(logged: &DecodedRow, message: &Message) -> State {
    let is_anonymous = logged.row.jid.is_none() && logged.row.nick.is_empty();
    let is_blank = |content: Content| content.find("subject", ns::CLIENT).is_none_or(|it| it.text().is_empty());
    let is_blank_subject = logged.row.kind == LogKind::Subject && Content::parse(&message.content).is_ok_and(is_blank);
    if is_anonymous && (message.retracted.is_some() || is_blank_subject) {
        State::Erased
    } else if message.retracted.is_some() {
        State::Removed
    } else {
        State::Intact
    }
}

/// Returns `None` for a notice, and for any row that is neither a message nor a subject.
pub(super) fn summarise(logged: &DecodedRow, info: &RoomInfo) -> Option<(Point, Item)> {
    let row = &logged.row;
    let Payload::Message(message) = &logged.payload else { return None };
    let state = state_of(logged, message);
    if row.kind == LogKind::Message
        && row.nick.is_empty()
        && state == State::Intact
        && retract::target_of_row(logged).is_none()
    {
        return None;
    }
    let by = message.origin.as_ref().unwrap_or(info.jid());
    let is_from_upstream = logged.author_peer(info.jid()).is_some_and(|it| info.policy().is_uplink_candidate(it));
    let arrival = if message.recovered {
        Arrival::Recovered(row.sent_at)
    } else if is_from_upstream && row.kind == LogKind::Message && info.primary().is_some() {
        Arrival::FromHub(time_on_hub(logged, info))
    } else {
        Arrival::InSequence
    };
    let item = Item {
        seq: row.seq,
        state,
        kind: row.kind,
        site: site_hash(by),
        alias: authored(message.id.as_deref().unwrap_or_default(), row.jid.as_ref()),
        arrival,
        is_from_upstream,
    };
    Some(((row.sent_at, key_of(&info.id_of(row), by)), item))
}

/// A hash of the settings on which [`Item::arrival`] depends.
fn basis_of(info: &RoomInfo) -> u64 {
    let Some(primary) = info.primary() else { return 0 };
    let candidates = info.policy().uplink_candidates();
    candidates.fold(authored("hub", Some(primary)), |basis, room| basis.wrapping_add(authored("", Some(room))))
}

pub(super) fn slot_of(logged: &DecodedRow, info: &RoomInfo) -> Slot {
    let row = &logged.row;
    if !matches!(row.kind, LogKind::Message | LogKind::Subject) {
        return Slot::Other;
    }
    match summarise(logged, info) {
        Some((point, item)) => Slot::Entry(point, item, row.sent_at.min(row.at)),
        None if matches!(logged.payload, Payload::Message(_)) => Slot::Notice(row.at),
        None => Slot::Expired(row.sent_at),
    }
}

impl Repair<'_> {
    pub(super) fn archive_index(&self) -> &Index {
        &self.room.peer_features.repairs.index.index
    }

    fn index_state(&mut self) -> &mut IndexState {
        &mut self.room.peer_features.repairs.index
    }

    /// Returns true if the index is complete and current. Otherwise starts to open it.
    pub(super) fn prepare_index(&mut self) -> bool {
        self.index_state().expires_at = self.now.mono + IDLE_TIME;
        let phase = self.index_state().phase;
        if phase == Phase::Closed || phase == Phase::Ready && self.archive_index().basis() != basis_of(&self.room.info)
        {
            self.open_index(Digests::Used);
        }
        self.maintain_index();
        self.index_state().phase == Phase::Ready
    }

    /// Replaces any open index, because that does not show what another program has deleted.
    pub(super) fn open_index(&mut self, digests: Digests) {
        if self.index_state().is_closed() {
            self.room.log.start_journal();
        }
        self.repairs().reads.retain(|_, read| read.purpose != Purpose::Index);
        self.index_state().phase = Phase::Opening(digests, self.room.log.head());
        self.index_state().index = Index::default();
        self.read_for_repair(Purpose::Index, Query::Trimmed { room: self.room.info.id() });
    }

    /// Applies the changes of the log, or frees an index that is no longer used.
    pub(super) fn maintain_index(&mut self) {
        let now = self.now.mono;
        let repairs = &mut self.room.peer_features.repairs;
        if matches!(repairs.index.phase, Phase::Closed | Phase::Opening(..)) {
            return;
        }
        if !repairs.is_reading() {
            repairs.lookups.retain(|_, lookup| now < lookup.used_at + IDLE_TIME);
            if repairs.index.expires_at <= now {
                repairs.index = IndexState::default();
                return self.room.log.stop_journal();
            }
            repairs.wake_at(repairs.index.expires_at);
        }
        for logged in self.room.log.take_journal() {
            let slot = slot_of(&logged, &self.room.info);
            repairs.index.index.apply(logged.row.seq, slot);
            repairs.lookups.values_mut().for_each(|lookup| lookup.follow(&logged, slot));
        }
    }

    /// Returns the answer to a question, or reads the block that it lacks. The caller then asks again after each input.
    pub(super) fn or_read<T>(&mut self, answer: Result<T, Unread>) -> Option<T> {
        answer.map_err(|block| self.read_block(block)).ok()
    }

    fn read_block(&mut self, block: Unread) {
        let head = self.room.log.head();
        self.index_state().index.start_reading(block, head);
        self.read_rows_of_block();
    }

    fn read_rows_of_block(&mut self) {
        if let Some((after, rows)) = self.archive_index().wanted_rows() {
            let max = usize::try_from(rows).map_or(PAGE_ROWS, |rows| rows.min(PAGE_ROWS));
            self.read_for_repair(Purpose::Index, Query::Page { room: self.room.info.id(), after, max });
        }
    }

    /// `is_outdated` is whether the room has rewritten a row since the read began.
    pub(super) fn on_index_read(&mut self, answer: QueryResult, is_outdated: bool) {
        match (self.index_state().phase, answer) {
            (Phase::Opening(digests, head), QueryResult::Trimmed(Trimmed { low, .. })) => {
                let is_small = injected(self.room.hooks.faults().small_archive_blocks);
                let positions = if is_small { SMALL_BLOCK_POSITIONS } else { BLOCK_POSITIONS };
                self.index_state().index = Index::new(positions, basis_of(&self.room.info), low, head);
                let from = self.archive_index().start();
                if digests == Digests::Used && from.0 + positions <= head.next().0 {
                    self.read_digests(from);
                } else {
                    self.summarise_next_block(None);
                }
            }
            (Phase::Opening(_, head), QueryResult::Digests(rows)) => self.on_digests_read(&rows, head),
            (_, QueryResult::Log(_)) if is_outdated => self.read_rows_of_block(),
            (phase, QueryResult::Log(rows)) => self.on_rows_read(phase, rows),
            (Phase::Summarised, QueryResult::Trimmed(trimmed)) => {
                self.repairs().trimmed = trimmed;
                self.index_state().phase = Phase::Ready;
                if let Some((point, item)) = self.room.log.subject().and_then(|it| summarise(it, &self.room.info)) {
                    self.index_state().index.spare(point, item);
                }
                self.finish_scan_for_holes();
            }
            _ => {}
        }
    }

    fn read_digests(&mut self, from: Seq) {
        self.read_for_repair(Purpose::Index, Query::Digests { room: self.room.info.id(), from, max: PAGE_ROWS });
    }

    fn on_digests_read(&mut self, rows: &[DigestRow], head: Seq) {
        for row in rows {
            self.index_state().index.restore(row, head);
        }
        match rows.last() {
            Some(last) if rows.len() == PAGE_ROWS => self.read_digests(last.first.next()),
            _ => self.summarise_next_block(None),
        }
    }

    fn summarise_next_block(&mut self, previous: Option<Unread>) {
        if let Some(block) = self.archive_index().next_unknown(previous) {
            self.index_state().phase = Phase::Summarising(block);
            self.read_block(block);
        } else {
            self.index_state().phase = Phase::Summarised;
            self.read_for_repair(Purpose::Index, Query::Trimmed { room: self.room.info.id() });
        }
    }

    fn on_rows_read(&mut self, phase: Phase, rows: Vec<LogRow>) {
        let room = &mut *self.room;
        let index = &mut room.peer_features.repairs.index.index;
        let slots = rows.into_iter().map(|row| {
            let first = row.first_position();
            let last = row.seq;
            if row.kind == LogKind::ExpiredVisits {
                return (first, last, Some(Slot::Other));
            }
            (first, last, DecodedRow::decode(row).map(|logged| slot_of(&logged, &room.info)))
        });
        if !index.add_rows(slots) {
            return self.read_rows_of_block();
        }
        if let Some(digest) = index.finish_reading(phase == Phase::Ready) {
            // The stored end of the log keeps the room from using these positions again if their rows vanish.
            room.info.persist(&room.log, &mut room.outbox);
            room.outbox.persist(Row::Digest(digest));
        }
        if let Phase::Summarising(block) = phase {
            self.summarise_next_block(Some(block));
        }
    }
}

impl Room {
    /// Whether a comparison of archives is reading a block of the log.
    pub fn is_reading_archive(&self) -> bool {
        self.peer_features.repairs.index.index.wanted_rows().is_some()
    }

    /// Whether `read` is for that block.
    pub fn is_archive_read(&self, read: ReadId) -> bool {
        let read = self.peer_features.repairs.reads.get(&read);
        self.is_reading_archive() && read.is_some_and(|read| read.purpose == Purpose::Index)
    }

    /// The entries that the room keeps in memory for comparisons.
    pub fn loaded_archive_entries(&self) -> usize {
        self.peer_features.repairs.index.index.loaded_entries()
    }

    /// Frees those entries. A comparison reads again what it needs.
    pub fn unload_archive_entries(&mut self) {
        self.peer_features.repairs.index.index.unload();
    }
}
