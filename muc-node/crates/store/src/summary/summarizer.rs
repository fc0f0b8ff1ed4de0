//! The thread that keeps the summaries up to date.
#![expect(clippy::disallowed_methods, reason = "the clock only paces background work")]

use std::collections::VecDeque;
use std::io;
use std::time::{Duration, Instant};

use super::LogSummary;
use crate::background::{Background, Pacer};

/// The delay of the first sweep, and of the first one after this node has become responsible.
const POLL_INTERVAL: Duration = Duration::from_secs(5);
/// Readers scan the entries of about this period. A shorter one would read each active room's last block more often.
const SWEEP_INTERVAL: Duration = Duration::from_mins(10);

/// A handle to the summarising thread.
pub struct Summarizer(Background);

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
        let is_remote = summary.is_remote();
        let run = move |pacer: Pacer| {
            let mut pause = POLL_INTERVAL;
            while pacer.sleep(pause) {
                pause = POLL_INTERVAL;
                if is_responsible() {
                    sweep(&mut summary, &domain, &pacer);
                    pause = SWEEP_INTERVAL;
                }
            }
        };
        Background::spawn("store-summary", is_remote, run).map(Self)
    }

    /// Stops the thread after its current transaction.
    pub fn stop(self) {
        self.0.stop();
    }
}

/// Brings each room up to date. A room that fails waits for the next sweep.
fn sweep(summary: &mut LogSummary, domain: &str, pacer: &Pacer) {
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
        if !pacer.rest(started.elapsed()) {
            return;
        }
    }
    if let Some(error) = failure {
        tracing::warn!(%error, "cannot summarise the room logs: exports and erasures are slower until a retry succeeds");
    }
}
