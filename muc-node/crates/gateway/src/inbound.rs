//! Tracks a session's stanzas until they are handled, for acknowledgements (XEP-0198) and for flow control.

use std::collections::VecDeque;
use std::sync::Arc;

use warren_xmpp::AckGuard;

/// The gateway stops reading from a client while this many of its stanzas are unhandled.
const MAX_UNHANDLED_STANZAS: usize = 256;

#[derive(Default)]
pub(crate) struct InboundWindow {
    /// One token for each unhandled stanza, in order of arrival. The stanza's [`AckGuard`] holds a clone.
    unhandled: VecDeque<Arc<()>>,
    /// The number of handled stanzas, modulo 2^32.
    handled: u32,
    /// The number of unhandled stanzas that arrived before stream management was enabled. They are not counted.
    uncounted: usize,
    /// The count in the last acknowledgement.
    reported: u32,
    /// The client has requested an acknowledgement, and none has covered all of its stanzas since.
    requested: bool,
}

impl InboundWindow {
    /// Registers a received stanza. It counts as handled once the guard is dropped.
    pub fn track(&mut self) -> AckGuard {
        let token = Arc::default();
        self.unhandled.push_back(Arc::clone(&token));
        AckGuard(Some(token))
    }

    fn advance(&mut self) {
        while self.unhandled.pop_front_if(|token| Arc::strong_count(token) == 1).is_some() {
            self.count_one();
        }
    }

    fn count_one(&mut self) {
        match self.uncounted.checked_sub(1) {
            Some(rest) => self.uncounted = rest,
            None => self.handled = self.handled.wrapping_add(1),
        }
    }

    pub fn is_full(&mut self) -> bool {
        self.advance();
        self.unhandled.len() >= MAX_UNHANDLED_STANZAS
    }

    /// Starts the count at zero.
    pub fn enable_acks(&mut self) {
        (self.handled, self.uncounted) = (0, self.unhandled.len());
    }

    pub fn request_ack(&mut self) {
        self.requested = true;
    }

    pub fn is_ack_requested(&self) -> bool {
        self.requested
    }

    /// Whether a requested acknowledgement can be sent, because it has something to report or nothing to wait for.
    pub fn is_ack_due(&mut self) -> bool {
        self.advance();
        self.requested && (self.unhandled.is_empty() || self.handled != self.reported)
    }

    /// The count for an acknowledgement.
    pub fn report(&mut self) -> u32 {
        self.advance();
        self.requested &= !self.unhandled.is_empty();
        self.reported = self.handled;
        self.handled
    }

    /// The count for a resumption. It includes the unhandled stanzas, which the client would otherwise send twice.
    pub fn report_all(&mut self) -> u32 {
        while self.unhandled.pop_front().is_some() {
            self.count_one();
        }
        self.report()
    }

    /// Releases handled stanzas and spare capacity.
    pub fn shrink(&mut self) {
        self.advance();
        self.unhandled.shrink_to(2 * self.unhandled.len());
    }
}
