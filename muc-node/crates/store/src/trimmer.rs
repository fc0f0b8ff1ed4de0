//! Enforces retention in the background.
//!
//! A dedicated thread, the trimmer, visits each room in turn and deletes its oldest log entries, as [`selection`]
//! decides. Deletions are submitted in small steps that share a commit with other writes, so they add little latency.
//!
//! The trimmer remembers the rooms that its node owns, so a pass reads nothing about a room that is within its limits.
//! It reads a room's limits again before it deletes anything.

mod selection;

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::ops::AddAssign;
use std::sync::Arc;
use std::sync::atomic::{AtomicU8, Ordering};
use std::sync::mpsc::{self, RecvTimeoutError, Sender};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use jid::BareJid;
use warren_model::{Epoch, Retention, RoomId, Shard, UnixMs};

use self::selection::LogStats;
pub use self::selection::plan_trim;
pub(crate) use self::selection::{MAX_UNDELIVERED_ROWS, ROWS_PER_STEP};
use crate::holds::BacklogLookup;
use crate::{Reader, RoomSummary, SubmitError, Submitter};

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
