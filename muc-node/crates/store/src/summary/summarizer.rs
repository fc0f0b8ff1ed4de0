//! The thread that keeps the summaries up to date.
#![expect(clippy::disallowed_methods, reason = "the clock only paces background work")]

use std::collections::VecDeque;
use std::io;
use std::sync::mpsc::{self, Receiver, RecvTimeoutError, Sender};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use super::LogSummary;

/// The delay of the first sweep, and of the first one after this node has become responsible.
const POLL_INTERVAL: Duration = Duration::from_secs(5);
/// Readers scan the entries of about this period. A shorter one would read each active room's last block more often.
const SWEEP_INTERVAL: Duration = Duration::from_mins(10);
const MIN_PAUSE: Duration = Duration::from_millis(2);

/// A handle to the summarising thread.
pub struct Summarizer {
    stop: Sender<()>,
    thread: JoinHandle<()>,
    is_remote: bool,
}

impl Summarizer {
    /// Starts to summarise the rooms of `domain`. A sweep begins only while `is_responsible` returns true.
    ///
    /// # Errors
    ///
    /// If the thread cannot be spawned.
    pub fn start(
        mut summary: LogSummary,
        domain: String,
        is_responsible: impl Fn() -> bool + Send + 'static,
    ) -> io::Result<Self> {
        let (stop, stopped) = mpsc::channel();
        let is_remote = summary.is_remote();
        let run = move || {
            let mut pause = POLL_INTERVAL;
            while sleep(&stopped, pause) {
                pause = POLL_INTERVAL;
                if is_responsible() {
                    sweep(&mut summary, &domain, &stopped);
                    pause = SWEEP_INTERVAL;
                }
            }
        };
        let thread = thread::Builder::new().name("store-summary".to_owned()).spawn(run)?;
        Ok(Self { stop, thread, is_remote })
    }

    /// Stops the thread, and waits for it under the same condition as [`crate::Indexer::stop`].
    pub fn stop(self) {
        drop(self.stop);
        if !self.is_remote {
            // The panic hook has already reported a panic.
            let _ = self.thread.join();
        }
    }
}

/// Brings each room up to date. A room that fails waits for the next sweep.
fn sweep(summary: &mut LogSummary, domain: &str, stopped: &Receiver<()>) {
    let (mut rooms, mut failure) = match summary.rooms_behind(domain) {
        Ok(rooms) => (VecDeque::from(rooms), None),
        Err(error) => (VecDeque::new(), Some(error)),
    };
    // The rooms take turns, so that a large archive does not delay the others.
    while let Some(room) = rooms.pop_front() {
        let started = Instant::now();
        match summary.advance(room) {
            Ok(has_more) => rooms.extend(has_more.then_some(room)),
            Err(error) => failure = Some(error),
        }
        // Leave the database to the group commit for at least half of the time.
        if !sleep(stopped, started.elapsed().max(MIN_PAUSE)) {
            return;
        }
    }
    if let Some(error) = failure {
        tracing::warn!(%error, "cannot summarise the room logs: exports and erasures are slower until a retry succeeds");
    }
}

/// Returns `false` if the thread has to stop.
fn sleep(stopped: &Receiver<()>, time: Duration) -> bool {
    stopped.recv_timeout(time) == Err(RecvTimeoutError::Timeout)
}
