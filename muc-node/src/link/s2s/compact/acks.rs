//! Decides when to acknowledge the peer's requests. On a slow link, an acknowledgement in a packet of its own costs more
//! than half a message, so it waits briefly for other output.

use std::os::fd::OwnedFd;
use std::time::Duration;

use socket2::SockRef;
use tokio::time::Instant;

/// How long an acknowledgement or a partly filled chunk waits for more data to share its record. It is below the
/// kernel's minimum delay for its own acknowledgement, so that one can share the packet too.
pub(super) const LINGER: Duration = Duration::from_millis(20);
/// The same for the acknowledgement of a message that ends a silence on a slow link. The room first stores the message,
/// and then sends its own acknowledgement.
const SILENCE_LINGER: Duration = Duration::from_millis(150);
const MIN_SILENCE: Duration = Duration::from_secs(20);
/// This much data is acknowledged at once. The sender would answer a batch of acknowledgements with a burst.
const PROMPT_ACK_BYTES: usize = 3 << 10;
/// The kernel has sent its own delayed acknowledgement by then.
const KERNEL_ACK_TIME: Duration = Duration::from_secs(1);

pub(super) struct Acks {
    owed: usize,
    due_at: Instant,
    /// The data that has arrived since the last request.
    unrequested_bytes: usize,
    /// The data that the last request has covered.
    last_request_bytes: usize,
    last_data: Instant,
    /// The time without data that the latest input has ended.
    silence: Duration,
    /// When to call [`Self::delay_kernel_ack`].
    rearm_at: Option<Instant>,
}

impl Acks {
    pub fn new(now: Instant) -> Self {
        Self {
            owed: 0,
            due_at: now,
            unrequested_bytes: 0,
            last_request_bytes: 0,
            last_data: now,
            silence: Duration::ZERO,
            rearm_at: None,
        }
    }

    /// Records input with this much chunk data.
    pub fn on_input(&mut self, data_bytes: usize, now: Instant) {
        self.unrequested_bytes += data_bytes;
        self.silence = if data_bytes > 0 { now - std::mem::replace(&mut self.last_data, now) } else { Duration::ZERO };
        self.rearm_at = Some(now + KERNEL_ACK_TIME);
    }

    pub fn on_requests(&mut self, count: usize, is_slow_link: bool, now: Instant) {
        if count == 0 {
            return;
        }
        self.last_request_bytes = std::mem::take(&mut self.unrequested_bytes);
        if self.is_receiving_bulk() {
            self.due_at = now;
        } else if self.owed == 0 {
            self.due_at = now + if is_slow_link && self.silence >= MIN_SILENCE { SILENCE_LINGER } else { LINGER };
        }
        self.owed += count;
    }

    pub fn is_receiving_bulk(&self) -> bool {
        self.last_request_bytes >= PROMPT_ACK_BYTES
    }

    pub fn due_at(&self) -> Option<Instant> {
        (self.owed > 0).then_some(self.due_at)
    }

    /// Returns how many acknowledgements to send now.
    pub fn take(&mut self, max: usize) -> usize {
        let count = self.owed.min(max);
        self.owed -= count;
        count
    }

    pub fn rearm_at(&self) -> Option<Instant> {
        self.rearm_at
    }

    /// Linux acknowledges the first segment after a pause at once, in a packet of its own. The option against that lasts
    /// only until its next delayed acknowledgement.
    pub fn delay_kernel_ack(&mut self, socket: Option<&OwnedFd>, now: Instant) {
        if self.rearm_at.take_if(|at| *at <= now).is_some()
            && let Some(Err(error)) = socket.map(|socket| SockRef::from(socket).set_tcp_quickack(false))
        {
            tracing::debug!(%error, "cannot delay the TCP acknowledgements of a compact link");
        }
    }
}
