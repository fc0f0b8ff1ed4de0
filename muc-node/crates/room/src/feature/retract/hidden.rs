//! Deletes the text of messages that a peer's moderator has hidden (`remoteModeration: Hide`). Until then, an
//! administrator can export what a malicious peer has removed.
//!
//! Each hidden message has its own time. One record holds the earliest time and the range of their log positions, so the
//! room's state does not grow with their number. The room stays loaded while that record exists.

use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use warren_model::query::MAX_SCAN_POSITIONS;
use warren_model::{Now, Query, RecordRow, Row, Seq, UnixMs};

use super::Search;
use crate::payload::{Message, Payload};
use crate::room::Room;
use crate::state::{DecodedRow, Outbox};

/// The key of the record. It must never change. A migration writes it without a body for hidden texts that have no
/// record.
const RECORD_KEY: &str = "hidden-texts";
const MAX_HIDDEN_TIME: Duration = Duration::from_hours(7 * 24);
/// The times are rounded down to this, so that a room reads the range at most once a day.
const ROUNDING_MS: u64 = 24 * 3_600_000;
const PAGE_ROWS: usize = 256;

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
struct Range {
    first: Seq,
    last: Seq,
    due: UnixMs,
}

impl Range {
    fn extend(range: &mut Option<Self>, seq: Seq, due: UnixMs) {
        let Self { first, last, due: earliest } = range.unwrap_or(Self { first: seq, last: seq, due });
        *range = Some(Self { first: first.min(seq), last: last.max(seq), due: earliest.min(due) });
    }
}

#[derive(Debug, Default)]
pub(super) struct HiddenTexts {
    /// As stored in the record.
    range: Option<Range>,
    scan: Option<Scan>,
}

#[derive(Debug)]
struct Scan {
    last: Seq,
    /// The texts that are not due yet.
    remaining: Option<Range>,
}

impl HiddenTexts {
    pub(super) fn is_empty(&self) -> bool {
        self.range.is_none()
    }

    pub(super) fn deadline(&self, now: Now) -> Option<Duration> {
        if self.scan.is_some() {
            return None;
        }
        Some(now.mono + time_until(self.range?.due, now.wall))
    }

    fn save(&self, outbox: &mut Outbox) {
        let Some(range) = &self.range else { return outbox.persist(Row::RecordGone(RECORD_KEY.into())) };
        let mut body = Vec::new();
        // Serialising plain data into a `Vec` cannot fail.
        let _ = ciborium::into_writer(range, &mut body);
        outbox.persist(Row::Record(RecordRow { key: RECORD_KEY.into(), body }));
    }
}

fn due_time(now: UnixMs) -> UnixMs {
    UnixMs(now.plus(MAX_HIDDEN_TIME).0 / ROUNDING_MS * ROUNDING_MS)
}

/// A time far beyond the limit comes from a clock that was ahead, and counts as due.
fn time_until(due: UnixMs, now: UnixMs) -> Duration {
    let time = due.since(now);
    if time > 2 * MAX_HIDDEN_TIME { Duration::ZERO } else { time }
}

pub(super) fn restore(room: &mut Room, records: &[RecordRow]) {
    let Some(record) = records.iter().find(|record| &*record.key == RECORD_KEY) else { return };
    let hidden = &mut room.features.retractions.hidden;
    hidden.range = ciborium::from_reader(&record.body[..]).ok();
    if hidden.range.is_none() {
        hidden.range = Some(Range { first: Seq(1), last: room.log.head(), due: due_time(room.outbox.now().wall) });
        hidden.save(&mut room.outbox);
    }
}

/// Schedules the deletion of the text of `message`, which the caller stores at the position `seq`.
pub(crate) fn keep_text_for_now(room: &mut Room, seq: Seq, message: &mut Message) {
    let due = due_time(room.outbox.now().wall);
    message.hidden_until = Some(due);
    let hidden = &mut room.features.retractions.hidden;
    Range::extend(&mut hidden.range, seq, due);
    if let Some(scan) = &mut hidden.scan {
        Range::extend(&mut scan.remaining, seq, due);
    }
    hidden.save(&mut room.outbox);
}

pub(crate) fn delete_due_texts(room: &mut Room) {
    let now = room.outbox.now();
    let hidden = &mut room.features.retractions.hidden;
    if let Some(Range { first, last, .. }) = hidden.range
        && hidden.deadline(now).is_some_and(|deadline| deadline <= now.mono)
    {
        hidden.scan = Some(Scan { last, remaining: None });
        read_page(room, Seq(first.0.saturating_sub(1)));
    }
}

pub(super) fn read_page(room: &mut Room, after: Seq) {
    let retractions = &mut room.features.retractions;
    let Some(scan) = &retractions.hidden.scan else { return };
    if after < scan.last {
        let before = scan.last.next();
        let query = Query::Messages { room: room.info.id(), after, before, backwards: false, max: PAGE_ROWS };
        retractions.search(query, Search::Hidden(after), &mut room.outbox);
    } else {
        retractions.hidden = HiddenTexts { range: scan.remaining, scan: None };
        retractions.hidden.save(&mut room.outbox);
    }
}

/// Handles the messages that follow the position `after`. `newest` is the position of the last row that was read, even if
/// it could not be decoded.
pub(super) fn on_page(room: &mut Room, after: Seq, newest: Option<Seq>, rows: &[Arc<DecodedRow>]) {
    let now = room.outbox.now().wall;
    for logged in rows {
        let Payload::Message(message) = &logged.payload else { continue };
        if message.retracted.is_none() || message.content.is_empty() {
            continue;
        }
        if let Some(due) = message.hidden_until.filter(|due| !time_until(*due, now).is_zero()) {
            if let Some(scan) = &mut room.features.retractions.hidden.scan {
                Range::extend(&mut scan.remaining, logged.row.seq, due);
            }
        } else {
            let mut cleared = Message { hidden_until: None, mentions: None, ..message.clone() };
            cleared.content.clear();
            room.log.retract(logged.row.clone(), cleared, &mut room.outbox);
        }
    }
    read_page(room, newest.unwrap_or(Seq(after.0.saturating_add(MAX_SCAN_POSITIONS))));
}
