//! Runs the store's threads. The event loop submits writes and queries, and receives all results on one channel.

pub(crate) mod erase;
mod logged;
pub(crate) mod offline;
mod open;
pub(crate) mod queries;
mod shares;
mod space;
pub(crate) mod staging;
mod url;

use std::collections::VecDeque;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use anyhow::Context;
use tokio::sync::mpsc::{self, UnboundedReceiver, UnboundedSender};
use warren_model::capacity::StoreSpace;
use warren_model::{Batch, Completion, Epoch, Lane, Path, Query, Shard};
use warren_node::host::Epochs;
use warren_node::{Input, Node};
use warren_room::{ReadId, Site, stored_config, undeclared_retention};
use warren_store::files::Sweeper;
use warren_store::{
    Backend, Indexer, Limits, Ownership, Purger, Reader, Readers, RoomSummary, SubmitError, Submitter, Summarizer,
    Trimmer, Work, Writer,
};

use self::logged::Logged;
pub use self::open::{Opened, open_shared, open_sqlite};
use self::shares::StoredShares;
pub use self::url::StoreUrl;
pub(crate) use self::url::canonical_path;
use crate::admin::health::Health;
use crate::admin::status::Space;
use crate::retention::{DeletionLog, DeletionTotals};
use crate::site_clock::Syncer;

/// The number of read connections. With two, one slow query does not block all others.
/// [`warren_store::MAX_NODE_CONNECTIONS`] includes them.
const READER_COUNT: usize = 2;
/// Time between two passes that enforce retention.
const TRIM_INTERVAL: Duration = Duration::from_secs(15);
/// Time between two checks for destroyed rooms that still have rows.
const PURGE_INTERVAL: Duration = Duration::from_secs(5);

/// Time between two checks that the store is writable and has space, which matter while no room writes.
const PROBE_INTERVAL: Duration = Duration::from_secs(5);

/// The threads that access the store: they read, write, index, enforce retention and purge rooms and files.
pub struct Store {
    lane: Lane,
    trimmer: Trimmer,
    purger: Purger,
    indexer: Option<Indexer>,
    summarizer: Option<Summarizer>,
    sweeper: Option<Sweeper>,
    clock_syncer: Option<Syncer>,
    deletions: Arc<DeletionTotals>,
    /// The shards (groups of rooms) that this node owns. `trimmer` enforces retention only in those rooms.
    owned: Arc<Mutex<Epochs>>,
    /// The site's configuration, which has the backlog limits of its peers.
    site: Arc<Mutex<Arc<Site>>>,
    /// The fingerprint of the configuration objects that `trimmer` has been told about.
    objects: u64,
    writer: Writer,
    submitter: Submitter,
    readers: Readers,
    /// Carries the threads' results to the event loop.
    results: UnboundedSender<Input>,
    /// Writes that are queued until the end of the event loop's iteration, so that one group commit includes all of
    /// them.
    queued: VecDeque<Work>,
    /// The writer's queue was full at the last submission. The node reads no XMPP input while this is set.
    full: bool,
    /// The store has fenced this node (it rejects all further commits), and the event loop has been notified. The
    /// writer thread's exit is then expected.
    fenced: Arc<AtomicBool>,
    probe_at: Duration,
    /// [`Node::written_bytes`] and the stated capacity at the last probe.
    probed_written: u64,
    probed_stated: u64,
    /// The store's capacity at the last measurement, or `u64::MAX` if it is unknown.
    capacity: Arc<AtomicU64>,
    shares: Option<Arc<Mutex<StoredShares>>>,
    health: Arc<Health>,
}

/// The writer thread has exited unexpectedly.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the store's writer thread has died; all acknowledged writes are durable, so restart the node")]
pub struct WriterDied;

fn start_summarizer(
    url: &StoreUrl,
    domain: &str,
    health: &Health,
    is_responsible: impl Fn() -> bool + Send + 'static,
) -> anyhow::Result<Summarizer> {
    let summary = url.log_summary()?.within(health.store().bulk_space());
    Summarizer::start(summary, domain.to_owned(), is_responsible)
        .context("cannot start the thread that summarises the room logs")
}

impl Store {
    /// Starts the threads for the rooms of `domain`. Also returns the channel that receives their results. The
    /// threads for the indexes, for files and for the site's time connect to `url`, and do not run without it.
    /// Blocks.
    ///
    /// # Errors
    /// If a thread cannot start or a connection cannot be opened.
    pub fn start(
        store: Box<dyn Backend>,
        url: Option<&StoreUrl>,
        lane: Lane,
        domain: &str,
        health: Arc<Health>,
    ) -> anyhow::Result<(Self, UnboundedReceiver<Input>)> {
        let (results, inbox) = mpsc::unbounded_channel();
        let clock = health.clock().clone();
        let clock_syncer = url.map(|url| clock.start(url)).transpose()?;
        let expiry_time = move || clock.read().expiry_time;
        let store = Box::new(Logged::new(store, health.clone()));
        let readers = (0..READER_COUNT).map(|_| store.reader()).collect::<Result<Vec<Box<dyn Reader>>, _>>()?;
        let reader = store.background_reader()?;
        let purge_reader = store.background_reader()?;
        let readers = Readers::start(readers).context("cannot start the store's reader threads")?;
        let write_results = results.clone();
        let fenced = Arc::new(AtomicBool::new(false));
        let fenced_flag = fenced.clone();
        let on_completions = Box::new(move |completions: Vec<Completion>| {
            let is_fenced = completions.contains(&Completion::Fenced);
            // Sending fails only after the event loop has exited.
            drop(write_results.send(Input::Store(completions)));
            fenced_flag.fetch_or(is_fenced, Ordering::Release);
        });
        // Set only `lane`, which identifies this node's sequence of commits. The writer ignores `epoch`. `batch` is the
        // number of the last commit in that sequence, and is 0 because every start begins a new sequence.
        let ownership = Ownership { epoch: Epoch(0), lane, batch: Batch(0) };
        let writer = Writer::start(store, ownership, Limits::default(), on_completions)
            .context("cannot start the store's writer thread")?;
        let submitter = writer.submitter();
        let owned = Arc::new(Mutex::new(Epochs::none()));
        let owned_epochs = owned.clone();
        let site = Arc::new(Mutex::new(Arc::<Site>::default()));
        let service = site.clone();
        let rule = move |room: &RoomSummary| {
            let shard = Shard::of(&room.jid);
            let epoch = owned_epochs.lock().unwrap_or_else(PoisonError::into_inner).of(shard)?;
            // Prefer the retention in the room's FederatedRoom. The room's stored configuration is stale if the
            // FederatedRoom has changed since the room was last loaded.
            let retention = room.declared.or_else(|| {
                let site = service.lock().unwrap_or_else(PoisonError::into_inner).clone();
                Some(undeclared_retention(&stored_config(&room.config)?, &site))
            })?;
            Some((shard, epoch, retention))
        };
        let current_site = site.clone();
        let backlogs = move |domain: &str| {
            let site = current_site.lock().unwrap_or_else(PoisonError::into_inner);
            site.backlog_limits(domain)
        };
        let deletions = Arc::new(DeletionTotals::default());
        let observer = Box::new(DeletionLog::new(deletions.clone()));
        let trimmer = Trimmer::start(
            reader,
            submitter.clone(),
            domain.to_owned(),
            (TRIM_INTERVAL, expiry_time.clone()),
            (Box::new(rule), Box::new(backlogs)),
            observer,
        )
        .context("cannot start the thread that enforces retention")?;
        let epochs = owned.clone();
        // Only one node should purge destroyed rooms. The owner of shard 0 does it, but any fixed shard would do.
        let owns_first_shard = move || epochs.lock().unwrap_or_else(PoisonError::into_inner).of(Shard(0)).is_some();
        let purger = Purger::start(purge_reader, submitter.clone(), PURGE_INTERVAL, owns_first_shard.clone())
            .context("cannot start the thread that purges destroyed rooms")?;
        let summarizer = url.map(|url| start_summarizer(url, domain, &health, owns_first_shard.clone())).transpose()?;
        let files = url.map(StoreUrl::files).transpose()?;
        let sweeper = files.map(|files| Sweeper::start(files, expiry_time, owns_first_shard)).transpose();
        let sweeper = sweeper.context("cannot start the thread that deletes ended files")?;
        let index = url.map(StoreUrl::search_index).transpose()?;
        let index = index.map(|index| index.within(health.store().bulk_space()));
        let indexer = index.map(|index| Indexer::start(index, domain.to_owned())).transpose();
        let indexer = indexer.context("cannot start the thread that updates the search index")?;
        let queued = VecDeque::new();
        Ok((
            Self {
                lane,
                trimmer,
                purger,
                indexer,
                summarizer,
                sweeper,
                clock_syncer,
                deletions,
                owned,
                site,
                objects: 0,
                writer,
                submitter,
                readers,
                results,
                queued,
                full: false,
                fenced,
                probe_at: Duration::ZERO,
                probed_written: 0,
                probed_stated: 0,
                capacity: Arc::new(AtomicU64::new(u64::MAX)),
                shares: url.map(|url| Arc::new(Mutex::new(StoredShares::new(url.clone())))),
                health,
            },
            inbox,
        ))
    }

    /// Sets the shards for which this node enforces retention, and the peers for which it retains backlogs. `objects` is
    /// the fingerprint of the configuration objects.
    pub fn set_retention_scope(&mut self, epochs: &Epochs, site: &Arc<Site>, objects: u64) {
        // The peers come first, because the trimmer deletes the backlog of an unknown peer.
        self.site.lock().unwrap_or_else(PoisonError::into_inner).clone_from(site);
        let mut owned = self.owned.lock().unwrap_or_else(PoisonError::into_inner);
        if *owned != *epochs || self.objects != objects {
            owned.clone_from(epochs);
            self.objects = objects;
            self.trimmer.list_rooms_again();
        }
    }

    /// Queues a write for the next [`Self::submit_queued`]. Writes keep their order.
    pub fn write(&mut self, work: Work) {
        if let Some(indexer) = &self.indexer {
            indexer.observe(&work);
        }
        self.queued.push_back(work);
    }

    /// Submits the queued writes to the writer thread. Call it at the end of an event loop iteration: the writer
    /// starts committing as soon as it has one write, and a small group commit costs as much as a large one.
    ///
    /// # Errors
    /// If the writer has died. It is not an error here if the writer exited because another process took over the
    /// store. The event loop learns that from [`Completion::Fenced`] on the results channel, and reports a more
    /// informative error.
    pub fn submit_queued(&mut self) -> Result<(), WriterDied> {
        let submitted = self.submitter.submit_all(&mut self.queued);
        self.full = submitted == Err(SubmitError::Full);
        let died = submitted == Err(SubmitError::Stopped) && !self.fenced.load(Ordering::Acquire);
        if died { Err(WriterDied) } else { Ok(()) }
    }

    /// Starts a query. Its result arrives on the results channel.
    pub fn read(&self, read: ReadId, query: Query) {
        let results = self.results.clone();
        let task = move |reader: &mut dyn Reader| {
            let result = reader.read(&query).map_err(|error| error.to_string());
            // Sending fails only after the event loop has exited.
            drop(results.send(Input::Read(read, result)));
        };
        // This cannot fail, because the readers run until `self` is stopped.
        drop(self.readers.read(Box::new(task)));
    }

    /// Deletes the store's records of this node's old commits. The store keeps a record so that the stanzas that the
    /// commit produced can be resent. A record can be deleted once all remote domains in `awaited` have confirmed that
    /// they received those stanzas.
    ///
    /// # Errors
    /// If the writer has died.
    pub fn trim(&mut self, released: Batch, awaited: Vec<Path>) -> Result<(), WriterDied> {
        // Submit the queued writes first. They include the watermarks (how far each domain has confirmed delivery), on
        // which the deletion depends.
        self.submit_queued()?;
        let lane = self.lane;
        // Ignore a failure. The backend logs it, and the node requests this deletion again later.
        let task = move |backend: &mut dyn Backend| drop(backend.trim_batches(lane, released, &awaited));
        drop(self.submitter.run(Box::new(task)));
        Ok(())
    }

    /// Has the writer thread check and measure the store: periodically, and whenever the node has written another
    /// hundredth of its capacity. The result goes to the node and to its status. Call it after [`Self::submit_queued`].
    pub fn probe_if_due(&mut self, now: Duration, node: &Node) {
        let written = node.written_bytes();
        let has_grown = written - self.probed_written > self.capacity.load(Ordering::Relaxed) / 100;
        let stated = node.site().limits.store_bytes;
        if now < self.probe_at && !has_grown && stated == self.probed_stated || self.full {
            return;
        }
        self.probe_at = now + PROBE_INTERVAL;
        self.probed_written = written;
        self.probed_stated = stated;
        let health = self.health.clone();
        let capacity = self.capacity.clone();
        let results = self.results.clone();
        let submitter = self.submitter.clone();
        let shares = self.shares.clone().map(|stored| (stored, node.store_shares().clone()));
        let task = move |backend: &mut dyn Backend| {
            // The backend records its own failure, and the last measurement stays in effect.
            let Ok(space) = space::measure(backend, stated) else { return };
            health.store().record_space(space);
            // A task overtakes the writes that wait for their commit.
            let pending = submitter.backlog() as u64;
            let space =
                space.map(Space::against_capacity).map(|space| StoreSpace { used: space.used + pending, ..space });
            capacity.store(space.map_or(u64::MAX, |space| space.capacity), Ordering::Relaxed);
            if let (Some((stored, counted)), Some(space)) = (shares, space) {
                match stored.lock().unwrap_or_else(PoisonError::into_inner).update(space, &counted) {
                    Ok(merged) => drop(results.send(Input::StoreShares(merged))),
                    Err(error) => tracing::info!(%error, "cannot store the used shares of the store; retrying"),
                }
            }
            drop(results.send(Input::StoreSpace { space, written }));
        };
        // A stopped writer is reported by the next submission.
        drop(self.submitter.run(Box::new(task)));
    }

    /// The number of messages and bytes that retention has deleted since startup.
    pub(crate) fn deletions(&self) -> &DeletionTotals {
        &self.deletions
    }

    /// Bytes of writes that are not committed yet.
    pub fn backlog(&self) -> usize {
        self.submitter.backlog() + self.queued.iter().map(Work::estimated_bytes).sum::<usize>()
    }

    /// Whether the writer's queue is full, in which case the node must not accept more input.
    pub fn is_full(&self) -> bool {
        self.full
    }

    /// Commits the submitted writes, reports their results and stops the threads. Blocks.
    pub fn stop(self) {
        self.trimmer.stop();
        self.purger.stop();
        if let Some(indexer) = self.indexer {
            indexer.stop();
        }
        if let Some(summarizer) = self.summarizer {
            summarizer.stop();
        }
        if let Some(sweeper) = self.sweeper {
            sweeper.stop();
        }
        if let Some(syncer) = self.clock_syncer {
            syncer.stop();
        }
        let backend = self.writer.stop();
        self.readers.stop();
        // SQLite merges its write-ahead log when the last connection closes. The readers close concurrently, so each may
        // see the other as still open.
        drop(backend);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use warren_model::UnixMs;
    use warren_store::{Incarnation, Memory, Options, Sqlite};

    /// The connections close on several threads, so the test repeats the race.
    #[test]
    fn stopped_store_leaves_no_write_ahead_log() {
        let dir = tempfile::tempdir().unwrap();
        for round in 0..300 {
            let mut sqlite = Sqlite::open(dir.path().join("rooms.db"), Options::default()).unwrap();
            let lane = sqlite.take_over(Incarnation(round), UnixMs(0)).unwrap().lane;
            let (store, _results) =
                Store::start(Box::new(sqlite), None, lane, "rooms.example", Arc::default()).unwrap();
            // A connection locks the database only after its first read.
            for read in 0..20 {
                store.read(ReadId(read), Query::Occupied);
            }
            store.stop();
            assert!(!dir.path().join("rooms.db-wal").exists(), "round {round}");
        }
    }

    #[test]
    fn fenced_writer_is_not_reported_as_dead() {
        let mut memory = Memory::new();
        let lane = memory.take_over(Incarnation(1), UnixMs(0)).unwrap().lane;
        let (mut store, mut results) =
            Store::start(Box::new(memory.clone()), None, lane, "rooms.example", Arc::default()).unwrap();
        memory.take_over(Incarnation(2), UnixMs(0)).unwrap();
        let path = Path { local: "rooms.example".into(), remote: "example".into() };
        let mark = Work::Watermark { lane, path, batch: Batch(0) };
        store.write(mark.clone());
        store.submit_queued().unwrap();
        let result = results.blocking_recv();
        assert!(matches!(&result, Some(Input::Store(all)) if all.contains(&Completion::Fenced)), "{result:?}");
        // Wait until the writer has exited. Then submit another write, as the event loop would if it had not yet seen
        // `Fenced`.
        while store.submitter.run(Box::new(|_| ())).is_ok() {
            std::thread::yield_now();
        }
        store.write(mark);
        assert_eq!(store.submit_queued(), Ok(()));
    }
}
