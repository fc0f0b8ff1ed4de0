//! The thread that keeps the search index up to date.
#![expect(clippy::disallowed_methods, reason = "the clock only paces background work")]

use std::collections::BTreeSet;
use std::io;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use warren_model::{RoomId, Row};

use super::SearchIndex;
use super::layout::BLOCK;
use crate::background::{Background, Pacer};
use crate::{StoreError, Work};

const POLL_INTERVAL: Duration = Duration::from_secs(2);
/// How often all rooms are checked for entries that [`Indexer::observe`] has not reported.
const SWEEP_INTERVAL: Duration = Duration::from_mins(10);

type Rooms = Arc<Mutex<BTreeSet<RoomId>>>;

/// A handle to the indexing thread.
pub struct Indexer {
    grown: Rooms,
    thread: Background,
}

impl Indexer {
    /// Starts to index the rooms of `domain`, including the messages that they already have.
    ///
    /// # Errors
    ///
    /// If the thread cannot be spawned.
    pub fn start(index: SearchIndex, domain: String) -> io::Result<Self> {
        let grown = Rooms::default();
        let is_remote = index.is_remote;
        let worker = Worker { index, domain, grown: grown.clone(), is_failing: false };
        Ok(Self { grown, thread: Background::spawn("store-indexer", is_remote, |pacer| worker.run(&pacer))? })
    }

    /// Schedules the room of a work item that completes a block. If the thread looks before the item is committed, the
    /// block waits for the room's next one, or for a sweep.
    pub fn observe(&self, work: &Work) {
        if let Work::Room(write) = work
            && write.rows.iter().any(|row| matches!(row, Row::Log(row) if row.seq.0.is_multiple_of(BLOCK.positions)))
        {
            self.grown.lock().unwrap_or_else(PoisonError::into_inner).insert(write.room);
        }
    }

    /// Stops the thread after its current transaction.
    pub fn stop(self) {
        self.thread.stop();
    }
}

struct Worker {
    index: SearchIndex,
    domain: String,
    grown: Rooms,
    is_failing: bool,
}

impl Worker {
    fn run(mut self, pacer: &Pacer) {
        let mut pending = BTreeSet::new();
        let mut sweep_at = Instant::now();
        while pacer.sleep(if pending.is_empty() { POLL_INTERVAL } else { Duration::ZERO }) {
            if let Err(error) = self.find_work(&mut pending, &mut sweep_at) {
                self.report(&error);
            }
            // The rooms take turns, so that a large archive does not delay the others.
            for room in std::mem::take(&mut pending) {
                let started = Instant::now();
                let goes_on = match self.index.advance(room) {
                    Ok(has_more) => {
                        self.is_failing = false;
                        pending.extend(has_more.then_some(room));
                        pacer.rest(started.elapsed())
                    }
                    // A sweep finds the room again.
                    Err(error) => {
                        self.report(&error);
                        pacer.sleep(POLL_INTERVAL)
                    }
                };
                if !goes_on {
                    return;
                }
            }
        }
    }

    fn find_work(&mut self, pending: &mut BTreeSet<RoomId>, sweep_at: &mut Instant) -> Result<(), StoreError> {
        pending.extend(self.index.stale_rooms()?);
        pending.append(&mut self.grown.lock().unwrap_or_else(PoisonError::into_inner));
        if Instant::now() >= *sweep_at {
            pending.extend(self.index.rooms_behind(&self.domain)?);
            *sweep_at = Instant::now() + SWEEP_INTERVAL;
        }
        Ok(())
    }

    /// Logs the first of consecutive failures.
    fn report(&mut self, error: &StoreError) {
        if !std::mem::replace(&mut self.is_failing, true) {
            tracing::warn!(%error, "cannot update the search index: searches are slower until a retry succeeds");
        }
    }
}
