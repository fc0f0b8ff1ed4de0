//! The work queue: delays and deduplicates objects, retries them with back-off, and shares the workers fairly.
//!
//! Each [`Priority`] has its own workers, so an edit never waits for a backlog, and edits cannot stop a backlog from
//! draining. Within a priority, the namespaces take turns, and one namespace can occupy only some of the workers.
//!
//! kube's scheduler is not used, because it has no priorities and scans all due keys whenever the workers are busy.

mod pool;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::sync::Notify;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until};
use warren_model::ObjectName;
use warren_model::backoff::Backoff;

pub use self::pool::Workers;
use self::pool::{Pool, Ticket};

/// The delay after the first failure. It doubles with each further failure, up to [`MAX_BACKOFF`].
const INITIAL_BACKOFF: Duration = Duration::from_millis(500);
const MAX_BACKOFF: Duration = Duration::from_mins(5);

/// The class of workers that processes an object.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Priority {
    /// Work that can affect all rooms at once: creations, deletions and the effects of an outage.
    Bulk,
    /// A MucService, a FederationPeer, or an edit of an existing room, such as a ban.
    Edit,
}

impl Priority {
    /// All priorities.
    pub const ALL: [Self; 2] = [Self::Edit, Self::Bulk];

    /// The name in metrics.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Bulk => "bulk",
            Self::Edit => "edit",
        }
    }
}

/// An object that a worker has taken.
#[derive(Clone, Debug)]
pub struct Job {
    /// The object.
    pub name: ObjectName,
    /// The highest priority that was requested.
    pub priority: Priority,
    /// How long the object waited for a worker after it was due.
    pub waited: Duration,
}

/// A queue of objects.
#[derive(Debug)]
pub struct Queue {
    state: Mutex<State>,
    wake: Notify,
}

#[derive(Debug)]
struct State {
    /// Every object that waits. It is also in `delayed` or in a pool, unless it is in `running`.
    waiting: HashMap<ObjectName, (Ticket, Priority)>,
    delayed: BTreeMap<Ticket, ObjectName>,
    /// The objects that are due, indexed by [`Priority`].
    pools: [Pool; 2],
    running: HashSet<ObjectName>,
    failures: HashMap<ObjectName, Backoff>,
    next_serial: u64,
}

impl Queue {
    /// Creates a queue with `workers` for each priority.
    pub fn new(workers: Workers) -> Self {
        let state = State {
            waiting: HashMap::new(),
            delayed: BTreeMap::new(),
            pools: [Pool::new(workers), Pool::new(workers)],
            running: HashSet::new(),
            failures: HashMap::new(),
            next_serial: 0,
        };
        Self { state: Mutex::new(state), wake: Notify::new() }
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Schedules an object after `delay`. An object that is already waiting gets the earlier time and the higher
    /// priority.
    pub fn add(&self, name: &ObjectName, priority: Priority, delay: Duration) {
        if self.lock().add(name, priority, Instant::now() + delay) {
            self.wake.notify_one();
        }
    }

    /// The number of objects that wait for a worker or for their delay.
    pub fn waiting(&self) -> usize {
        self.lock().waiting.len()
    }

    /// Resets the back-off of an object.
    pub fn succeeded(&self, name: &ObjectName) {
        self.lock().failures.remove(name);
    }

    /// Reschedules a job with exponential back-off and returns the delay. `random` (0 to 1) adds jitter, so that
    /// objects that fail together are not retried together.
    pub fn failed(&self, job: &Job, random: f64) -> Duration {
        let full = self.lock().failures.entry(job.name.clone()).or_default().advance(INITIAL_BACKOFF, MAX_BACKOFF);
        let delay = full.mul_f64(0.5 + 0.5 * random.clamp(0.0, 1.0));
        self.add(&job.name, job.priority, delay);
        delay
    }

    /// Processes objects as they become due, and never the same object twice concurrently. Returns if a worker panics,
    /// so that the operator exits instead of appearing healthy.
    pub async fn run<W: Future<Output = ()> + Send + 'static>(&self, work: impl Fn(Job) -> W) {
        let mut running = JoinSet::new();
        loop {
            let (jobs, next_due) = self.lock().start_due(Instant::now());
            for job in jobs {
                let work = work(job.clone());
                running.spawn(async move {
                    work.await;
                    job
                });
            }
            tokio::select! {
                Some(finished) = running.join_next() => match finished {
                    Ok(job) => self.lock().finish(job),
                    Err(_) => return,
                },
                () = self.wake.notified() => {}
                () = sleep_until(next_due.unwrap_or_else(Instant::now)), if next_due.is_some() => {}
            }
        }
    }
}

impl State {
    /// Returns whether the schedule has changed.
    fn add(&mut self, name: &ObjectName, mut priority: Priority, due: Instant) -> bool {
        self.next_serial += 1;
        let mut ticket = Ticket { due, serial: self.next_serial };
        if let Some(&(earlier, earlier_priority)) = self.waiting.get(name) {
            (ticket, priority) = (ticket.min(earlier), priority.max(earlier_priority));
            if (ticket, priority) == (earlier, earlier_priority) {
                return false;
            }
            self.delayed.remove(&earlier);
            self.pools[earlier_priority as usize].cancel(earlier, name);
        }
        self.waiting.insert(name.clone(), (ticket, priority));
        if !self.running.contains(name) {
            self.delayed.insert(ticket, name.clone());
        }
        true
    }

    /// Assigns due objects to the free workers. Also returns the time at which the next delayed object is due.
    fn start_due(&mut self, now: Instant) -> (Vec<Job>, Option<Instant>) {
        while let Some(first) = self.delayed.first_entry().filter(|first| first.key().due <= now) {
            let (ticket, name) = first.remove_entry();
            if let Some(&(_, priority)) = self.waiting.get(&name) {
                self.pools[priority as usize].push(ticket, name);
            }
        }
        let mut jobs = Vec::new();
        for priority in Priority::ALL {
            while let Some((ticket, name)) = self.pools[priority as usize].start() {
                self.waiting.remove(&name);
                self.running.insert(name.clone());
                jobs.push(Job { name, priority, waited: now.saturating_duration_since(ticket.due) });
            }
        }
        (jobs, self.delayed.first_key_value().map(|(ticket, _)| ticket.due))
    }

    fn finish(&mut self, job: Job) {
        self.running.remove(&job.name);
        self.pools[job.priority as usize].finish(&job.name.namespace);
        if let Some(&(ticket, _)) = self.waiting.get(&job.name) {
            self.delayed.insert(ticket, job.name);
        }
    }
}
