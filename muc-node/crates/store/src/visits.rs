//! Selects the joins and leaves that expire. They do so in every room, whatever its retention limits.
//!
//! They lie between messages, and an absent log position counts as lost. So each run of them leaves one small entry
//! behind, which covers its positions.

use std::time::Duration;

use warren_model::log_summary::Totals;
use warren_model::{LogKind, RoomId, Seq, UnixMs};

use crate::holds::{BacklogLookup, Holds};
use crate::trimmer::{MAX_UNDELIVERED_ROWS, ROWS_PER_STEP};
use crate::{Reader, RowSize, StoreError, VisitRun};

/// The age at which a join or a leave among the newest [`MAX_UNDELIVERED_ROWS`] positions expires. Until then, clients
/// can resume across it (XEP-0311). At an older position, it expires at once, because no replay reaches back that far.
const MAX_AGE: Duration = Duration::from_hours(7 * 24);
/// The time after which the trimmer checks again whether a peer or a replay still needs an entry.
const RETRY_INTERVAL: Duration = Duration::from_mins(10);

/// The progress of the expiry in one room's log.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Visits {
    /// No join or leave remains up to this position.
    done: Seq,
    /// If the entry at `done` stands in for a run: the first position of that run.
    run_start: Option<Seq>,
    /// The position and the time of the oldest join or leave that may remain.
    oldest: Option<(Seq, UnixMs)>,
    retry_at: UnixMs,
}

impl Visits {
    /// The progress in the part of a log that `totals` covers.
    pub(crate) fn resume(reader: &mut dyn Reader, room: RoomId, totals: &Totals) -> Result<Self, StoreError> {
        let done = totals.first_visit.map_or(totals.through, |(seq, _)| Seq(seq.0.saturating_sub(1)));
        let mut visits = Self { done, oldest: totals.first_visit, ..Self::default() };
        // The entry at `done` may stand in for a run that the next visit continues.
        if let Some(before) = done.0.checked_sub(1)
            && let Some(row) = reader.row_sizes(room, Seq(before), 1)?.first().filter(|row| row.seq == done)
        {
            visits.pass(row);
        }
        Ok(visits)
    }

    /// Notes the next entry of the log.
    pub(crate) fn add_row(&mut self, row: &RowSize) {
        match row.kind {
            _ if self.oldest.is_some() => {}
            LogKind::Join | LogKind::Leave => self.oldest = Some((row.seq, row.at)),
            _ => self.pass(row),
        }
    }

    /// Notes the new entries at the positions `first..=last`.
    pub(crate) fn add_growth(&mut self, (first, last): (Seq, Seq), first_visit: Option<(Seq, UnixMs)>) {
        if self.oldest.is_some() {
            return;
        }
        self.oldest = first_visit;
        let done = first_visit.map_or(last, |(seq, _)| Seq(seq.0.saturating_sub(1)));
        if done >= first {
            self.done = done;
            self.run_start = None;
        }
    }

    pub(crate) fn is_due(&self, head: Seq, now: UnixMs) -> bool {
        // A clock that was ahead must not postpone the retry.
        let is_paused = now < self.retry_at && self.retry_at <= now.plus(RETRY_INTERVAL);
        !is_paused && self.oldest.is_some_and(|(seq, at)| is_beyond_replay(seq, head) || is_old(at, now))
    }

    /// Reads one page of the log up to the position `head`, and returns the runs to delete from it.
    pub(crate) fn next_runs(
        &mut self,
        reader: &mut dyn Reader,
        room: RoomId,
        head: Seq,
        backlogs: &BacklogLookup,
        now: UnixMs,
    ) -> Result<Vec<VisitRun>, StoreError> {
        let holds = Holds::for_visits(reader, room, backlogs, now)?;
        let mut rows = reader.row_sizes(room, self.done, ROWS_PER_STEP)?;
        rows.retain(|row| row.seq <= head);
        let mut runs: Vec<VisitRun> = Vec::new();
        for row in &rows {
            if !matches!(row.kind, LogKind::Join | LogKind::Leave) {
                self.pass(row);
                continue;
            }
            let is_replayable = !is_beyond_replay(row.seq, head);
            let is_recent = is_replayable && !is_old(row.at, now);
            if is_recent || is_replayable && row.undelivered || holds.contains(row) {
                self.oldest = Some((row.seq, row.at));
                self.retry_at = if is_recent { now } else { now.plus(RETRY_INTERVAL) };
                return Ok(runs);
            }
            // A run never covers an absent position, which may be that of a lost message.
            let run = match self.run_start {
                Some(first) if self.done.next() == row.seq => VisitRun { first, stored_from: self.done, last: row.seq },
                _ => VisitRun { first: row.seq, stored_from: row.seq, last: row.seq },
            };
            match runs.last_mut() {
                Some(previous) if previous.first == run.first => previous.last = run.last,
                _ => runs.push(run),
            }
            self.done = run.last;
            self.run_start = Some(run.first);
        }
        if rows.len() < ROWS_PER_STEP {
            self.oldest = None;
        }
        Ok(runs)
    }

    /// Skips the positions up to `trimmed`, which retention is deleting.
    pub(crate) fn skip_through(&mut self, trimmed: Seq) {
        if self.done < trimmed {
            self.done = trimmed;
            self.run_start = None;
        }
    }

    fn pass(&mut self, row: &RowSize) {
        self.done = row.seq;
        self.run_start = (row.kind == LogKind::ExpiredVisits).then_some(row.first);
    }
}

fn is_beyond_replay(seq: Seq, head: Seq) -> bool {
    seq.0 + MAX_UNDELIVERED_ROWS <= head.0
}

fn is_old(at: UnixMs, now: UnixMs) -> bool {
    at.plus(MAX_AGE) < now
}
