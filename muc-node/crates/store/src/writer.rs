//! The writer thread, which owns a backend and drives a [`LaneQueue`].
//!
//! A commit never waits for further writes. It takes those that have arrived during the previous one, so groups grow
//! with the load. A delay saves a tenth of the CPU time at full load, but costs a third of the throughput of users who
//! wait for their messages.

use std::collections::{HashMap, VecDeque};
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc::{self, Receiver, Sender};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use warren_model::{Completion, RoomId};

use crate::growth::{Growth, GrowthTracker};
use crate::{Backend, LaneQueue, Limits, Ownership, Step, Work};

/// A callback that receives the outcomes of writes. It runs on the writer thread, so it should only forward them. The
/// list is never empty, and a room's items complete in order. All outcomes of one commit arrive in one call, so that
/// the receiving thread is woken only once.
pub type OnCompletion = Box<dyn FnMut(Vec<Completion>) + Send>;

/// A housekeeping task, such as trimming, that runs on the writer thread between commits. It should be short.
pub type Task = Box<dyn FnOnce(&mut dyn Backend) + Send>;

/// Further work is refused while more than this many bytes are queued. That is over 60 s of messages at 1 MB/s.
const MAX_BACKLOG_BYTES: usize = 64 << 20;
/// The initial and maximum delay before the writer asks the store whether a commit succeeded. The writer has to ask
/// when the commit's response was lost.
const RESOLVE_BACKOFF: (Duration, Duration) = (Duration::from_millis(20), Duration::from_secs(1));
/// During shutdown, the writer gives up determining the outcome of an interrupted commit after this many attempts.
const MAX_RESOLVE_ATTEMPTS_AT_STOP: u32 = 5;

enum Command {
    /// Items that were submitted together, so that they can share one commit.
    Works(Vec<Work>),
    Task(Task),
    Stop,
}

/// Why a submission was refused.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SubmitError {
    /// Too much work is already queued, because the store is too slow. The item was not queued.
    Full,
    /// The writer has stopped or was fenced.
    Stopped,
}

/// Submits work items to a [`Writer`]. It can be cloned for other threads, and preserves the order of each clone's
/// items.
#[derive(Clone)]
pub struct Submitter {
    commands: Sender<Command>,
    backlog: Arc<AtomicUsize>,
    growth: GrowthTracker,
}

impl Submitter {
    /// Queues a work item without blocking.
    pub fn submit(&self, work: Work) -> Result<(), SubmitError> {
        self.submit_all(&mut VecDeque::from([work]))
    }

    /// Queues items from the front of `items` until the backlog is full, without blocking. Items that do not fit stay
    /// in `items`.
    pub fn submit_all(&self, items: &mut VecDeque<Work>) -> Result<(), SubmitError> {
        let (mut queued_bytes, mut weight, mut taken) = (self.backlog.load(Ordering::Relaxed), 0, 0);
        while queued_bytes <= MAX_BACKLOG_BYTES && taken < items.len() {
            let next = items[taken].estimated_bytes();
            queued_bytes += next;
            weight += next;
            taken += 1;
        }
        if taken > 0 {
            self.backlog.fetch_add(weight, Ordering::Relaxed);
            let command = Command::Works(items.drain(..taken).collect());
            self.commands.send(command).map_err(|_| SubmitError::Stopped)?;
        }
        if items.is_empty() { Ok(()) } else { Err(SubmitError::Full) }
    }

    /// Queues a housekeeping task. The task is dropped if the writer stops or is fenced first.
    pub fn run(&self, task: Task) -> Result<(), SubmitError> {
        self.commands.send(Command::Task(task)).map_err(|_| SubmitError::Stopped)
    }

    /// Returns a summary of the changes to each room since the last call.
    pub(crate) fn take_growth(&self) -> HashMap<RoomId, Growth> {
        self.growth.take()
    }

    /// Returns the estimated size in bytes of the items that have not completed.
    pub fn backlog(&self) -> usize {
        self.backlog.load(Ordering::Relaxed)
    }
}

/// A handle to the writer thread.
pub struct Writer {
    submitter: Submitter,
    thread: JoinHandle<Box<dyn Backend>>,
}

impl Writer {
    /// Starts the writer thread. `ownership` comes from taking over the store or joining the cluster, and authorises
    /// the commits.
    ///
    /// # Errors
    ///
    /// If the thread cannot be spawned.
    pub fn start(
        backend: Box<dyn Backend>,
        ownership: Ownership,
        limits: Limits,
        on_completion: OnCompletion,
    ) -> io::Result<Self> {
        let (commands, inbox) = mpsc::channel();
        let backlog = Arc::new(AtomicUsize::new(0));
        let growth = GrowthTracker::default();
        let state = Worker {
            backend,
            queue: LaneQueue::new(ownership.lane, ownership.batch, limits),
            inbox,
            backlog: Arc::clone(&backlog),
            growth: growth.clone(),
            on_completion,
            stopping: false,
        };
        let thread = thread::Builder::new().name("store-writer".to_owned()).spawn(move || state.run())?;
        Ok(Self { submitter: Submitter { commands, backlog, growth }, thread })
    }

    /// Returns a handle for submitting work.
    pub fn submitter(&self) -> Submitter {
        self.submitter.clone()
    }

    /// Commits and completes the submitted items, stops the thread and returns the backend. Returns `None` if the
    /// thread panicked.
    pub fn stop(self) -> Option<Box<dyn Backend>> {
        // Sending fails if the thread has already exited.
        let _ = self.submitter.commands.send(Command::Stop);
        self.thread.join().ok()
    }
}

struct Worker {
    backend: Box<dyn Backend>,
    queue: LaneQueue,
    inbox: Receiver<Command>,
    backlog: Arc<AtomicUsize>,
    growth: GrowthTracker,
    on_completion: OnCompletion,
    stopping: bool,
}

impl Worker {
    fn run(mut self) -> Box<dyn Backend> {
        let mut out = Vec::new();
        let (mut pause, mut attempts) = (RESOLVE_BACKOFF.0, 0);
        loop {
            self.receive_commands();
            let before = self.queue.bytes();
            let mut idle = false;
            let known = self.queue.last_batch();
            match self.queue.next(&mut out) {
                Step::Idle => idle = true,
                Step::Commit { lane, work } => {
                    let result = self.backend.commit_after(lane, Some(known), work);
                    if result.is_ok() {
                        self.growth.record(work);
                    }
                    self.queue.handle_commit_result(result, &mut out);
                    (pause, attempts) = (RESOLVE_BACKOFF.0, 0);
                }
                Step::Resolve { lane, known } => {
                    #[expect(clippy::disallowed_methods, reason = "no commit can start until the outcome is known")]
                    thread::sleep(pause);
                    (pause, attempts) = ((pause * 2).min(RESOLVE_BACKOFF.1), attempts + 1);
                    if let Ok(result) = self.backend.resolve(lane, known) {
                        self.queue.handle_resolution(result, &mut out);
                    } else if self.stopping && attempts >= MAX_RESOLVE_ATTEMPTS_AT_STOP {
                        return self.backend;
                    }
                }
            }
            self.backlog.fetch_sub(before - self.queue.bytes(), Ordering::Relaxed);
            if !out.is_empty() {
                (self.on_completion)(std::mem::take(&mut out));
            }
            if self.queue.is_fenced() || (self.stopping && idle) {
                return self.backend;
            }
        }
    }

    /// Moves all submitted work from the channel into the queue. Blocks while the queue is empty.
    /// Housekeeping tasks run immediately, because no commit is in flight during this call.
    fn receive_commands(&mut self) {
        loop {
            let command = if self.queue.is_empty() && !self.stopping {
                // Dropping the last submitter stops the writer.
                self.inbox.recv().unwrap_or(Command::Stop)
            } else {
                match self.inbox.try_recv() {
                    Ok(command) => command,
                    Err(_) => return,
                }
            };
            match command {
                Command::Works(works) => {
                    for work in works {
                        let expected = self.queue.bytes() + work.estimated_bytes();
                        self.queue.push(work);
                        // `submit_all` added the item's size to `backlog`. Subtract it again if the queue failed or
                        // discarded the item instead of accepting it.
                        self.backlog.fetch_sub(expected - self.queue.bytes(), Ordering::Relaxed);
                    }
                }
                Command::Task(task) => task(&mut *self.backend),
                // All earlier items are already in the queue.
                Command::Stop => {
                    self.stopping = true;
                    return;
                }
            }
        }
    }
}
