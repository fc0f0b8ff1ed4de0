//! Keeps the transactions that move file data from crowding out the group commit.
//!
//! They compete with it for the disk, the database's log and SQLite's write lock. So a process runs one at a time, and
//! pauses after each. A group commit then waits for at most one chunk, however many uploads there are.
#![expect(clippy::disallowed_methods, reason = "the clock only paces bulk writes")]

use std::sync::{Condvar, Mutex, PoisonError};
use std::time::{Duration, Instant};

/// Longer than the first sleep of SQLite's busy handler, so that a waiting group commit gets the lock.
const MIN_PAUSE: Duration = Duration::from_millis(2);
/// A slower transaction has mostly waited, and has not kept the database busy.
const MAX_PAUSE: Duration = Duration::from_millis(100);

/// A ticket lock. With a plain mutex, a thread that deletes a large file could starve the uploads.
struct Tickets {
    issued: u64,
    served: u64,
}

static TICKETS: Mutex<Tickets> = Mutex::new(Tickets { issued: 0, served: 0 });
static TURN_ENDED: Condvar = Condvar::new();

/// The right to run one transaction. Dropping it blocks for the pause.
pub struct Turn {
    started: Instant,
}

impl Turn {
    pub fn wait() -> Self {
        let mut tickets = TICKETS.lock().unwrap_or_else(PoisonError::into_inner);
        let ticket = tickets.issued;
        tickets.issued += 1;
        drop(TURN_ENDED.wait_while(tickets, |tickets| tickets.served != ticket));
        Self { started: Instant::now() }
    }
}

impl Drop for Turn {
    fn drop(&mut self) {
        std::thread::sleep(self.started.elapsed().clamp(MIN_PAUSE, MAX_PAUSE));
        TICKETS.lock().unwrap_or_else(PoisonError::into_inner).served += 1;
        TURN_ENDED.notify_all();
    }
}
