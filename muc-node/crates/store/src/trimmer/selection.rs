//! Selects the log entries that retention deletes.
//!
//! That needs the size of each log. The store's [summary](crate::summary) has the size of its older part, and the writer
//! thread counts the entries that it appends. The trimmer reads only the entries that neither covers, and those that it
//! deletes. Entries that a federated room still needs have limits of their own (see [`crate::holds`]). Those of open
//! alerts are spared in a similar way. Joins and leaves count against no limit, and expire by themselves (see
//! [`crate::visits`]).

use warren_model::backlog::Owed;
use warren_model::clock_guard::TOLERANCE;
use warren_model::query::{DeletedTimes, MAX_FOREIGN_IDS};
use warren_model::{Epoch, Retention, RoomId, Seq, Shard, UnixMs};

use super::Deleted;
use crate::growth::Growth;
use crate::holds::{BacklogLookup, Holds, LogExtent};
use crate::visits::Visits;
use crate::{Reader, RoomSummary, RowSize, StoreError, VisitRun, Work};

/// Log entries that occupants may still need are exempt from the retention limits on count and size. The exemption
/// covers only this many of the newest log positions, because older entries are never resent.
pub(crate) const MAX_UNDELIVERED_ROWS: u64 = 10_000;
/// The entries from the oldest open alert on are exempt from the limits on count and size, as long as the log is not
/// larger than this. One forgotten alert would otherwise turn those limits off.
const MAX_BYTES_FOR_ALERTS: u64 = 64 << 20;
/// The maximum number of log entries that one step deletes. With [`super::STEP_INTERVAL`], that is at most 10,000 per second.
/// Smaller steps would need more commits, and larger ones would make each commit slower.
pub(crate) const ROWS_PER_STEP: usize = 250;
/// The rows read per query when counting a log.
const COUNT_PAGE_ROWS: usize = 1000;

/// The deletions that one pass of the trimmer makes in a room, for a simulation that has no threads.
///
/// # Errors
///
/// If a read fails.
pub fn plan_trim(
    reader: &mut dyn Reader,
    room: &RoomSummary,
    owner: (Shard, Epoch),
    (retention, backlogs): (&Retention, &BacklogLookup),
    now: UnixMs,
) -> Result<Vec<Work>, StoreError> {
    let mut stats = LogStats::default();
    let mut holds = None;
    let mut work = Vec::new();
    loop {
        let step = stats.next_step(reader, room, retention, (&mut holds, backlogs), now)?;
        work.extend(stats.work(room.id, owner, &step));
        // Nothing is deleted before this returns, so a search for surplus ids would find the same ones again.
        if step.log == Seq(0) && !stats.unread && !stats.visits.is_due(stats.counted, now) {
            return Ok(work);
        }
    }
}

/// The next deletion in one room. It deletes log entries up to position `log`, and deduplication records (the ids of
/// messages from other sites) up to position `keys`. A position of 0 deletes nothing.
pub(super) struct TrimStep {
    log: Seq,
    keys: Seq,
    pub deleted: Deleted,
    visits: Vec<VisitRun>,
    /// Whether there may be more rows to delete or to count.
    pub more: bool,
}

/// Statistics about the retained part of one room's log.
#[derive(Clone, Copy, Debug)]
pub(super) struct LogStats {
    /// The last position that was deleted or submitted for deletion.
    trimmed: Seq,
    /// The last log position that `messages` and `bytes` include.
    counted: Seq,
    /// The timestamp of the oldest remaining log entry, or 0 if unknown.
    oldest: UnixMs,
    messages: u64,
    bytes: u64,
    /// Whether the room may have too many deduplication records (the ids of messages from other sites).
    keys: bool,
    /// Whether the log may have entries after position `counted`, which must be read from the store and counted.
    unread: bool,
    /// Whether entries have been replaced since they were counted.
    has_rewrites: bool,
    misdated: Misdated,
    visits: Visits,
    /// See [`warren_model::query::Trimmed::newest`]. It is read before the first deletion.
    newest_deleted: Option<DeletedTimes>,
}

/// The entries at the start of a log whose timestamps are in the future, because a clock was ahead. They are at least
/// as old as the entry that follows them. By their own timestamps, they would keep all later entries from expiring.
#[derive(Clone, Copy, Debug, Default)]
struct Misdated {
    /// The last of these entries that is known.
    through: Seq,
    /// The timestamp of the entry that follows them, once that has been found.
    before: Option<UnixMs>,
}

impl Misdated {
    fn written_by(&self, row: &RowSize) -> UnixMs {
        self.before.filter(|_| row.seq <= self.through).map_or(row.at, |before| before.min(row.at))
    }
}

impl Default for LogStats {
    fn default() -> Self {
        let (trimmed, counted) = (Seq(0), Seq(0));
        Self {
            trimmed,
            counted,
            oldest: UnixMs(0),
            messages: 0,
            bytes: 0,
            keys: true,
            unread: true,
            has_rewrites: false,
            misdated: Misdated::default(),
            visits: Visits::default(),
            newest_deleted: None,
        }
    }
}

impl LogStats {
    pub fn work(&self, room: RoomId, (shard, epoch): (Shard, Epoch), step: &TrimStep) -> Vec<Work> {
        let TrimStep { log, keys, .. } = *step;
        let mut work = Vec::new();
        if log > Seq(0) || keys > Seq(0) {
            work.push(Work::Trim { room, shard, epoch, log, keys, newest: self.newest_deleted.unwrap_or_default() });
        }
        if !step.visits.is_empty() {
            work.push(Work::ExpireVisits { room, shard, epoch, runs: step.visits.clone() });
        }
        work
    }

    /// Updates the totals with `growth`, the writer thread's summary of newly appended log entries.
    ///
    /// The summary is used only if its entries start right after position `self.counted` and were written in the
    /// current ownership epoch (`owned_since`). Entries from an earlier epoch may have been trimmed by another node. If
    /// the summary is unusable, this sets `unread`, so that `next_step` reads the entries from the store.
    pub fn add_growth(&mut self, growth: Growth, owned_since: Epoch) {
        let Growth { rows, epoch, messages, bytes, keys, first_visit, .. } = growth;
        self.keys |= keys;
        self.has_rewrites |= growth.has_rewrites;
        match rows {
            Some((first, last)) if first == self.counted.next() && epoch == owned_since => {
                self.counted = last;
                self.messages += messages;
                self.bytes += bytes;
                self.visits.add_growth((first, last), first_visit);
            }
            _ => (self.unread, self.keys) = (true, true),
        }
    }

    /// Whether [`Self::next_step`] may find anything to count or to delete.
    pub fn needs_step(&self, retention: &Retention, now: UnixMs) -> bool {
        let is_aged = retention.max_age.is_some()
            && self.trimmed < self.counted
            && (self.oldest < cutoff(retention, now) || self.oldest > now.plus(TOLERANCE));
        self.unread || self.keys || self.exceeds(retention) || is_aged || self.visits.is_due(self.counted, now)
    }

    /// Selects the next log entries and deduplication records to delete. If some log entries have not been counted yet,
    /// this first reads one page of them and updates `messages` and `bytes`. `holds` is filled when it is first
    /// needed.
    pub fn next_step(
        &mut self,
        reader: &mut dyn Reader,
        summary: &RoomSummary,
        retention: &Retention,
        (holds, backlogs): (&mut Option<Holds>, &BacklogLookup),
        now: UnixMs,
    ) -> Result<TrimStep, StoreError> {
        let room = summary.id;
        if self.unread && self.counted == Seq(0) {
            self.start_from_summary(reader, room)?;
        }
        let rows = if self.unread { reader.row_sizes(room, self.counted, COUNT_PAGE_ROWS)? } else { Vec::new() };
        self.unread = rows.len() == COUNT_PAGE_ROWS;
        for row in &rows {
            self.counted = row.seq;
            self.messages += u64::from(row.message);
            self.bytes += row.bytes;
            self.visits.add_row(row);
        }
        let cutoff = cutoff(retention, now);
        let mut step =
            TrimStep { log: Seq(0), keys: Seq(0), deleted: Deleted::default(), visits: Vec::new(), more: self.unread };
        // A new count would include the entries whose deletion is still under way.
        if self.has_rewrites && self.exceeds(retention) && reader.trimmed(room)?.low.max(Seq(1)) > self.trimmed {
            *self = Self::default();
            return Ok(TrimStep { more: true, ..step });
        }
        if self.keys {
            step.keys = reader.old_keys(room, MAX_FOREIGN_IDS, ROWS_PER_STEP)?;
            self.keys = step.keys > Seq(0);
        }
        if self.exceeds(retention) && holds.is_none() {
            let total = Owed { messages: self.messages, bytes: self.bytes };
            let log = LogExtent { trimmed: self.trimmed, head: (!self.unread).then_some(self.counted), total };
            *holds = Some(Holds::read(reader, summary, log, backlogs, now)?);
        }
        if retention.max_age.is_some() {
            if self.oldest == UnixMs(0) {
                self.oldest = reader.row_sizes(room, self.trimmed, 1)?.first().map_or_default(|row| row.at);
            }
            step.more |= self.search_misdated(reader, room, now.plus(TOLERANCE))?;
        }
        if self.exceeds(retention) || self.oldest < cutoff {
            let rows = reader.row_sizes(room, self.trimmed, ROWS_PER_STEP)?;
            let stored = reader.trimmed(room)?;
            let mut selected = *self;
            (step.log, step.deleted) = selected.select_expired(&rows, retention, holds.as_ref(), stored.held, cutoff);
            if step.log > Seq(0) {
                let known = self.newest_deleted.unwrap_or(stored.newest);
                let deleted = rows.iter().filter(|row| row.message && row.seq <= step.log);
                let written = deleted.clone().map(|row| row.sent_at).fold(known.written, UnixMs::max);
                let logged = deleted.filter(|row| row.is_by_user).map(|row| row.at).fold(known.logged, UnixMs::max);
                // A time from a clock that had jumped ahead would make all later messages count as deleted.
                let latest = now.plus(TOLERANCE);
                selected.newest_deleted =
                    Some(DeletedTimes { written: written.min(latest), logged: logged.min(latest) });
            }
            *self = selected;
        }
        self.visits.skip_through(self.trimmed);
        // This waits for a step without a trim, because a failed read would discard the selected entries.
        if step.log == Seq(0) && self.visits.is_due(self.counted, now) {
            step.visits = self.visits.next_runs(reader, room, self.counted, backlogs, now)?;
        }
        step.more |= self.keys || step.log > Seq(0) || self.visits.is_due(self.counted, now);
        Ok(step)
    }

    fn start_from_summary(&mut self, reader: &mut dyn Reader, room: RoomId) -> Result<(), StoreError> {
        let totals = reader.totals(room)?;
        self.visits = Visits::resume(reader, room, &totals)?;
        self.counted = totals.through;
        self.messages = totals.messages;
        self.bytes = totals.bytes;
        Ok(())
    }

    /// If the oldest entry has a timestamp after `latest`, reads one page in search of the first entry that has not.
    /// Returns whether to continue.
    fn search_misdated(&mut self, reader: &mut dyn Reader, room: RoomId, latest: UnixMs) -> Result<bool, StoreError> {
        let after = self.misdated.through.max(self.trimmed);
        if self.oldest <= latest || after >= self.counted {
            return Ok(false);
        }
        let rows = reader.row_sizes(room, after, COUNT_PAGE_ROWS)?;
        let count = rows.iter().take_while(|row| row.at > latest).count();
        let through = rows[..count].last().map_or(after, |row| row.seq);
        self.misdated = Misdated { through, before: rows.get(count).map(|row| row.at) };
        self.oldest = self.misdated.before.unwrap_or(self.oldest);
        Ok(count == COUNT_PAGE_ROWS)
    }

    fn exceeds(&self, retention: &Retention) -> bool {
        retention.max_messages.is_some_and(|max| self.messages > u64::from(max))
            || retention.max_bytes.is_some_and(|max| self.bytes > max)
    }

    /// Selects the oldest entries in `rows` that must be deleted to meet the retention limits, and subtracts them from
    /// the totals. Returns the position of the last selected entry (0 if there is none), and their count and size.
    fn select_expired(
        &mut self,
        rows: &[RowSize],
        retention: &Retention,
        holds: Option<&Holds>,
        oldest_alert: Option<Seq>,
        cutoff: UnixMs,
    ) -> (Seq, Deleted) {
        let (mut last, mut deleted) = (Seq(0), Deleted::default());
        for row in rows.iter().take_while(|row| row.seq <= self.counted) {
            self.oldest = self.misdated.written_by(row);
            let awaiting_delivery = row.undelivered
                && row.seq.0 + MAX_UNDELIVERED_ROWS > self.counted.0
                && retention.max_bytes.is_none_or(|max| self.bytes <= max.saturating_mul(2));
            let follows_alert =
                oldest_alert.is_some_and(|oldest| row.seq >= oldest) && self.bytes <= MAX_BYTES_FOR_ALERTS;
            let is_needed = awaiting_delivery || follows_alert || holds.is_some_and(|holds| holds.contains(row));
            let older = holds.map_or_default(|holds| holds.older_after(row));
            let newer = Self {
                messages: self.messages.saturating_sub(older.messages),
                bytes: self.bytes.saturating_sub(older.bytes),
                ..*self
            };
            let surplus = self.oldest < cutoff || newer.exceeds(retention) && !is_needed;
            if !surplus {
                break;
            }
            self.trimmed = row.seq;
            self.messages = self.messages.saturating_sub(row.message.into());
            self.bytes = self.bytes.saturating_sub(row.bytes);
            last = row.seq;
            deleted += Deleted { entries: 1, messages: row.message.into(), bytes: row.bytes };
        }
        (last, deleted)
    }
}

/// The time before which entries have expired, or 0 if they never do.
fn cutoff(retention: &Retention, now: UnixMs) -> UnixMs {
    let max_age = retention.max_age.map_or(u64::MAX, |age| u64::try_from(age.as_millis()).unwrap_or(u64::MAX));
    UnixMs(now.0.saturating_sub(max_age))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn growth_is_counted_only_under_the_current_epoch() {
        let growth = Growth { rows: Some((Seq(1), Seq(9))), epoch: Epoch(5), messages: 8, ..Growth::default() };
        for (epoch, counted) in [(5, (Seq(9), 8)), (7, (Seq(0), 0))] {
            let mut stats = LogStats::default();
            stats.add_growth(growth, Epoch(epoch));
            assert_eq!((stats.counted, stats.messages), counted);
        }
    }
}
