//! Limits the copies of large broadcasts that a server's multicast module has yet to make.
//!
//! TCP flow control cannot do that. A few multicast stanzas fit into the server's receive buffer, but keep the server
//! busy for seconds, and the output of all other rooms would wait behind them. Egress therefore pings the server after
//! each *round* of copies, and pauses the bulk queue while too many rounds are unfinished. These pings confirm no
//! delivery, so they may interrupt a broadcast.

use std::collections::VecDeque;
use std::time::Duration;

use crate::splice::MAX_MULTICAST_COPY_BYTES;

/// With two rounds, the server has work while its response travels.
const MAX_UNFINISHED_ROUNDS: usize = 2;
/// A round counts as finished after this time, in case its response was lost.
const ROUND_TIMEOUT: Duration = Duration::from_secs(1);

/// The unfinished rounds of one server.
#[derive(Debug, Default)]
pub(crate) struct Pacer {
    /// The size of the copies since the last ping.
    round_bytes: usize,
    /// The number and the deadline of each outstanding ping, oldest first.
    pings: VecDeque<(u64, Duration)>,
}

impl Pacer {
    /// Counts requested copies. Returns true if they complete a round, which a ping must then follow.
    pub(crate) fn record_copies(&mut self, bytes: usize) -> bool {
        self.round_bytes += bytes;
        self.round_bytes >= MAX_MULTICAST_COPY_BYTES
    }

    pub(crate) fn record_ping(&mut self, number: u64, now: Duration) {
        self.round_bytes = 0;
        self.pings.push_back((number, now + ROUND_TIMEOUT));
    }

    /// Handles the response to any ping. The server handles stanzas in order, so all earlier rounds have finished.
    pub(crate) fn record_response(&mut self, number: u64) {
        self.pings.retain(|(ping, _)| *ping > number);
    }

    pub(crate) fn expire(&mut self, now: Duration) {
        self.pings.retain(|(_, deadline)| now < *deadline);
    }

    /// When the bulk queue continues at the latest, or `None` if it is not paused.
    pub(crate) fn paused_until(&self) -> Option<Duration> {
        let (_, deadline) = self.pings.front()?;
        (self.pings.len() >= MAX_UNFINISHED_ROUNDS).then_some(*deadline)
    }
}
