//! Finds an old message that a retraction names by an id that its author chose: the `id` attribute or the `origin-id`.
//! The store has no index of those, so the room reads its log backwards.
//!
//! A room has one such read at a time, and each page serves all retractions of the current scan. A record marks the
//! oldest retraction that may be unfinished, so that a scan is repeated after a restart, and only then.

use std::sync::Arc;

use warren_model::query::MAX_SCAN_POSITIONS;
use warren_model::{Query, RecordRow, Row, Seq};

use super::{LookupPurpose, MAX_CONCURRENT_SEARCHES, Search, matches_client_id, read_message};
use crate::room::Room;
use crate::state::{DecodedRow, Outbox};

/// The key of the record. It must never change.
const RECORD_KEY: &str = "retraction-scan";
const PAGE_ROWS: usize = 256;

/// A logged retraction, and the id that it names.
type Wanted = (Arc<DecodedRow>, Box<str>);

#[derive(Debug, Default)]
pub(super) struct Scans {
    /// The position of the oldest retraction that may still need a scan, as stored in the record.
    unfinished_from: Option<Seq>,
    /// The retractions whose targets the running scan has not found yet. Empty if no scan is running.
    current: Vec<Wanted>,
    next: Vec<Wanted>,
}

impl Scans {
    pub(super) fn restore(records: &[RecordRow]) -> Self {
        let record = records.iter().find(|record| &*record.key == RECORD_KEY);
        let position = record.and_then(|record| record.body.first_chunk()).map(|bytes| u64::from_be_bytes(*bytes));
        Self { unfinished_from: position.map(Seq), ..Self::default() }
    }

    pub(super) fn unfinished_from(&self) -> Option<Seq> {
        self.unfinished_from
    }

    /// Records that the retractions from the position `seq` on may need a scan.
    pub(super) fn expect(&mut self, seq: Seq, outbox: &mut Outbox) {
        if self.unfinished_from.is_none_or(|from| seq < from) {
            self.unfinished_from = Some(seq);
            outbox.persist(Row::Record(RecordRow { key: RECORD_KEY.into(), body: seq.0.to_be_bytes().into() }));
        }
    }

    /// Records that all logged retractions are applied.
    pub(super) fn finish(&mut self, outbox: &mut Outbox) {
        if self.unfinished_from.take().is_some() {
            outbox.persist(Row::RecordGone(RECORD_KEY.into()));
        }
    }
}

/// Searches for the target of `retraction`, unless an earlier scan has done so.
pub(super) fn start(room: &mut Room, retraction: Arc<DecodedRow>, id: Box<str>) {
    let retractions = &mut room.features.retractions;
    let seq = retraction.row.seq;
    if retractions.scans.unfinished_from.is_none_or(|from| seq < from) {
        return;
    }
    if retractions.scans.next.len() >= MAX_CONCURRENT_SEARCHES {
        return retractions.mark_unapplied_from(seq);
    }
    retractions.scans.next.push((retraction, id));
    if retractions.scans.current.is_empty() {
        start_next(room);
    }
}

/// Handles the messages that precede the position `before`. `oldest` is the position of the oldest row that was read,
/// even if it could not be decoded.
pub(super) fn on_page(room: &mut Room, before: Seq, oldest: Option<Seq>, rows: &[Arc<DecodedRow>]) {
    for (retraction, id) in std::mem::take(&mut room.features.retractions.scans.current) {
        let is_target = |row: &&Arc<DecodedRow>| matches_client_id(&room.info, &room.occupants, &retraction, &id, row);
        match rows.iter().rfind(is_target) {
            Some(target) => read_message(room, target.row.seq, LookupPurpose::Retraction(retraction)),
            None => room.features.retractions.scans.current.push((retraction, id)),
        }
    }
    let before = oldest.unwrap_or(Seq(before.0.saturating_sub(MAX_SCAN_POSITIONS)));
    if before.0 > 1 && !room.features.retractions.scans.current.is_empty() {
        read_page(room, before);
    } else {
        // The remaining targets never existed, or retention has deleted them.
        start_next(room);
    }
}

fn start_next(room: &mut Room) {
    let scans = &mut room.features.retractions.scans;
    scans.current = std::mem::take(&mut scans.next);
    if let Some(newest) = scans.current.iter().map(|(retraction, _)| retraction.row.seq).max() {
        read_page(room, newest);
    }
}

fn read_page(room: &mut Room, before: Seq) {
    let query = Query::Messages { room: room.info.id(), after: Seq(0), before, backwards: true, max: PAGE_ROWS };
    room.features.retractions.search(query, Search::ClientId(before), &mut room.outbox);
}
