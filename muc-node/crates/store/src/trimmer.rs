//! Enforces retention in the background.
//!
//! A dedicated thread, the trimmer, visits each room in turn and deletes its oldest log entries. For that it needs the
//! size of each log. The writer thread counts the entries that it appends and passes on the totals, so the trimmer
//! normally reads only the entries that it deletes. If the writer's totals are incomplete, the trimmer reads the
//! missing entries to count them. Deletions are submitted in small steps that share a commit with other writes, so they
//! add little latency. Entries that a federated room still needs have limits of their own (see [`crate::holds`]).
//! Those of open alerts are spared in a similar way.
//! Joins and leaves count against no limit, and expire by themselves (see [`crate::visits`]).
//!
//! The trimmer remembers the rooms that its node owns, so a pass reads nothing about a room that is within its limits.
//! It reads a room's limits again before it deletes anything.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::ops::AddAssign;
use std::sync::Arc;
use std::sync::atomic::{AtomicU8, Ordering};
use std::sync::mpsc::{self, RecvTimeoutError, Sender};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use jid::BareJid;
use warren_model::backlog::Owed;
use warren_model::clock_guard::TOLERANCE;
use warren_model::query::{DeletedTimes, MAX_FOREIGN_IDS};
use warren_model::{Epoch, Retention, RoomId, Seq, Shard, UnixMs};

use crate::growth::Growth;
use crate::holds::{BacklogLookup, Holds, LogExtent};
use crate::visits::Visits;
use crate::{Reader, RoomSummary, RowSize, StoreError, SubmitError, Submitter, VisitRun, Work};

/// Log entries that occupants may still need are exempt from the retention limits on count and size. The exemption
/// covers only this many of the newest log positions, because older entries are never resent.
pub(crate) const MAX_UNDELIVERED_ROWS: u64 = 10_000;
/// The entries from the oldest open alert on are exempt from the limits on count and size, as long as the log is not
/// larger than this. One forgotten alert would otherwise turn those limits off.
const MAX_BYTES_FOR_ALERTS: u64 = 64 << 20;
/// The maximum number of log entries that one step deletes. With [`STEP_INTERVAL`], that is at most 10,000 per second.
/// Smaller steps would need more commits, and larger ones would make each commit slower.
pub(crate) const ROWS_PER_STEP: usize = 250;
/// The rows read per query when counting a log.
const COUNT_PAGE_ROWS: usize = 1000;
/// The pause between two deletion steps.
const STEP_INTERVAL: Duration = Duration::from_millis(25);
/// Trimming pauses while the writer's backlog exceeds this size.
const MAX_WRITER_BACKLOG_BYTES: usize = 4 << 20;
/// The rooms listed per query, and the rooms visited between two pauses.
const ROOMS_PER_PAGE: usize = 100;
/// How often all rooms are listed, in case a change was not reported.
const PASSES_PER_LISTING: u32 = 240;
/// The number of listings after [`Trimmer::list_rooms_again`]. The first may precede the commit of the change.
const LISTINGS_PER_CHANGE: u8 = 2;

/// Returns a room's shard, the shard's ownership epoch and the room's retention limits. Returns `None` if this node
/// does not enforce retention for the room.
pub type RetentionLookup = Box<dyn FnMut(&RoomSummary) -> Option<(Shard, Epoch, Retention)> + Send>;

/// How much was deleted from a room's log.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Deleted {
    /// Entries of all kinds.
    pub entries: u64,
    /// The entries that are messages.
    pub messages: u64,
    /// Their size, as in [`RowSize`].
    pub bytes: u64,
}

impl AddAssign for Deleted {
    fn add_assign(&mut self, other: Self) {
        self.entries += other.entries;
        self.messages += other.messages;
        self.bytes += other.bytes;
    }
}

/// Receives the trimmer's deletions, on the trimmer's thread.
pub trait TrimObserver: Send {
    /// A deletion has been submitted to the writer.
    fn deleted(&mut self, room: &BareJid, retention: &Retention, deleted: Deleted);

    /// The trimmer has finished a pass over the rooms.
    fn pass_finished(&mut self, now: UnixMs);
}

/// A handle to the thread that enforces retention.
pub struct Trimmer {
    stop: Sender<()>,
    thread: JoinHandle<()>,
    due_listings: Arc<AtomicU8>,
}

impl Trimmer {
    /// Starts a thread that repeatedly trims the rooms of a domain, and sleeps for `interval` between passes. It
    /// measures ages at the time that `clock` returns.
    ///
    /// # Errors
    ///
    /// If the thread cannot be spawned.
    pub fn start(
        reader: Box<dyn Reader>,
        submitter: Submitter,
        domain: String,
        (interval, clock): (Duration, impl Fn() -> UnixMs + Send + 'static),
        (lookup, backlogs): (RetentionLookup, BacklogLookup),
        observer: Box<dyn TrimObserver>,
    ) -> io::Result<Self> {
        let (stop, stopped) = mpsc::channel();
        let wait = move |time| match stopped.recv_timeout(time) {
            Err(RecvTimeoutError::Timeout) => Ok(()),
            _ => Err(Stopped),
        };
        let clock = Box::new(clock);
        let due_listings = Arc::new(AtomicU8::new(0));
        let mut worker = Worker {
            reader,
            submitter,
            domain,
            clock,
            lookup,
            backlogs,
            observer,
            wait,
            rooms: BTreeMap::new(),
            due_listings: due_listings.clone(),
            passes_until_listing: 0,
        };
        let run = move || {
            // Delay the first pass, because a newly opened store has more urgent work.
            let mut wait = interval / 5;
            while (worker.wait)(wait).and_then(|()| worker.run_pass()).is_ok() {
                worker.observer.pass_finished((worker.clock)());
                wait = interval;
            }
        };
        let thread = thread::Builder::new().name("store-trimmer".to_owned()).spawn(run)?;
        Ok(Self { stop, thread, due_listings })
    }

    /// Reports a change that did not pass through this node's writer: of its shards, or of the `FederatedRoom` objects.
    pub fn list_rooms_again(&self) {
        self.due_listings.store(LISTINGS_PER_CHANGE, Ordering::Relaxed);
    }

    /// Stops the thread after its current step.
    pub fn stop(self) {
        drop(self.stop);
        // The panic hook has already reported a panic.
        let _ = self.thread.join();
    }
}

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

/// Signals that the thread must exit.
struct Stopped;

struct Worker<W> {
    reader: Box<dyn Reader>,
    submitter: Submitter,
    domain: String,
    clock: Box<dyn Fn() -> UnixMs + Send>,
    lookup: RetentionLookup,
    backlogs: BacklogLookup,
    observer: Box<dyn TrimObserver>,
    wait: W,
    rooms: BTreeMap<RoomId, OwnedRoom>,
    due_listings: Arc<AtomicU8>,
    passes_until_listing: u32,
}

struct OwnedRoom {
    summary: RoomSummary,
    /// The shard's ownership epoch in which `stats` were collected. If it changes, another node may have trimmed the log
    /// in the meantime, so they are discarded.
    epoch: Epoch,
    stats: LogStats,
}

impl<W: Fn(Duration) -> Result<(), Stopped>> Worker<W> {
    /// Trims each room once.
    fn run_pass(&mut self) -> Result<(), Stopped> {
        let has_changes = self.due_listings.try_update(Ordering::Relaxed, Ordering::Relaxed, |n| n.checked_sub(1));
        self.passes_until_listing = self.passes_until_listing.saturating_sub(1);
        if has_changes.is_ok() || self.passes_until_listing == 0 {
            self.list_rooms()?;
        }
        for (id, growth) in self.submitter.take_growth() {
            if growth.is_reconfigured || !self.rooms.contains_key(&id) {
                self.read_room(id);
            }
            if let Some(room) = self.rooms.get_mut(&id) {
                room.stats.add_growth(growth, room.epoch);
            }
        }
        let now = (self.clock)();
        let mut due = Vec::new();
        for (id, room) in &self.rooms {
            let is_due = (self.lookup)(&room.summary)
                .is_none_or(|(_, epoch, retention)| epoch != room.epoch || room.stats.needs_step(&retention, now));
            due.extend(is_due.then_some(*id));
        }
        for page in due.chunks(ROOMS_PER_PAGE) {
            for id in page {
                let Some((shard, retention)) = self.read_room(*id) else { continue };
                let Some(mut room) = self.rooms.remove(id) else { continue };
                self.trim((&room.summary, shard, room.epoch), &retention, &mut room.stats)?;
                self.rooms.insert(*id, room);
            }
            (self.wait)(STEP_INTERVAL)?;
        }
        Ok(())
    }

    /// Finds the rooms that this node owns. After a failure, the next pass repeats that.
    fn list_rooms(&mut self) -> Result<(), Stopped> {
        self.passes_until_listing = 0;
        let mut listed = BTreeSet::new();
        let mut after = None;
        while let Ok(rooms) = self.reader.rooms(&self.domain, after.as_ref(), ROOMS_PER_PAGE) {
            let is_last_page = rooms.len() < ROOMS_PER_PAGE;
            after = rooms.last().map(|room| room.jid.clone());
            for room in rooms {
                listed.insert(room.id);
                self.remember(room);
            }
            if is_last_page {
                self.rooms.retain(|id, _| listed.contains(id));
                self.passes_until_listing = PASSES_PER_LISTING;
                break;
            }
            (self.wait)(STEP_INTERVAL)?;
        }
        Ok(())
    }

    /// Reads a room's current limits. Returns `None` if this node must not trim it.
    fn read_room(&mut self, id: RoomId) -> Option<(Shard, Retention)> {
        match self.reader.room_summary(&self.domain, id) {
            Ok(Some(summary)) => return self.remember(summary),
            Ok(None) => drop(self.rooms.remove(&id)),
            Err(_) => self.passes_until_listing = 0,
        }
        None
    }

    fn remember(&mut self, summary: RoomSummary) -> Option<(Shard, Retention)> {
        let known = self.rooms.remove(&summary.id);
        let (shard, epoch, retention) = (self.lookup)(&summary)?;
        let stats = known.filter(|known| known.epoch == epoch).map_or_default(|known| known.stats);
        self.rooms.insert(summary.id, OwnedRoom { summary, epoch, stats });
        Some((shard, retention))
    }

    fn trim(
        &mut self,
        (room, shard, epoch): (&RoomSummary, Shard, Epoch),
        retention: &Retention,
        stats: &mut LogStats,
    ) -> Result<(), Stopped> {
        let mut holds = None;
        while let Ok(step) =
            stats.next_step(&mut *self.reader, room, retention, (&mut holds, &self.backlogs), (self.clock)())
        {
            for work in stats.work(room.id, (shard, epoch), &step) {
                while self.submitter.backlog() > MAX_WRITER_BACKLOG_BYTES {
                    (self.wait)(STEP_INTERVAL)?;
                }
                // A failure of this deletion needs no handling. Every trim starts at the beginning of the log, so the
                // next one also deletes these entries. Joins and leaves are found again when the shard next gets an owner.
                if self.submitter.submit(work) == Err(SubmitError::Stopped) {
                    return Err(Stopped);
                }
            }
            if step.deleted.entries > 0 {
                self.observer.deleted(&room.jid, retention, step.deleted);
            }
            if !step.more {
                break;
            }
            (self.wait)(STEP_INTERVAL)?;
        }
        Ok(())
    }
}

/// The next deletion in one room. It deletes log entries up to position `log`, and deduplication records (the ids of
/// messages from other sites) up to position `keys`. A position of 0 deletes nothing.
struct TrimStep {
    log: Seq,
    keys: Seq,
    deleted: Deleted,
    visits: Vec<VisitRun>,
    /// Whether there may be more rows to delete or to count.
    more: bool,
}

/// Statistics about the retained part of one room's log.
#[derive(Clone, Copy, Debug)]
struct LogStats {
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
            misdated: Misdated::default(),
            visits: Visits::default(),
            newest_deleted: None,
        }
    }
}

impl LogStats {
    fn work(&self, room: RoomId, (shard, epoch): (Shard, Epoch), step: &TrimStep) -> Vec<Work> {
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
    fn add_growth(&mut self, growth: Growth, owned_since: Epoch) {
        let Growth { rows, epoch, messages, bytes, keys, first_visit, .. } = growth;
        self.keys |= keys;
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
    fn needs_step(&self, retention: &Retention, now: UnixMs) -> bool {
        let is_aged = retention.max_age.is_some()
            && self.trimmed < self.counted
            && (self.oldest < cutoff(retention, now) || self.oldest > now.plus(TOLERANCE));
        self.unread || self.keys || self.exceeds(retention) || is_aged || self.visits.is_due(self.counted, now)
    }

    /// Selects the next log entries and deduplication records to delete. If some log entries have not been counted yet,
    /// this first reads one page of them and updates `messages` and `bytes`. `holds` is filled when it is first
    /// needed.
    fn next_step(
        &mut self,
        reader: &mut dyn Reader,
        summary: &RoomSummary,
        retention: &Retention,
        (holds, backlogs): (&mut Option<Holds>, &BacklogLookup),
        now: UnixMs,
    ) -> Result<TrimStep, StoreError> {
        let room = summary.id;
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
            self.messages -= u64::from(row.message);
            self.bytes -= row.bytes;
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
