//! Asks idle clients to reconnect, so that the load balancer can send them to another node.

use std::time::Duration;

use warren_xmpp::{StreamCondition, StreamFault};

use super::Gateway;
use crate::session::EndReason;

/// How long a user must not have written or typed.
const MIN_IDLE_TIME: Duration = Duration::from_secs(30);

impl Gateway {
    /// Ends the sessions of up to `max` idle clients that log in again by themselves, and returns their number. They stay
    /// in their rooms meanwhile.
    pub fn rebalance(&mut self, max: usize, now: Duration) -> usize {
        if max == 0 || self.stop_at.is_some() {
            return 0;
        }
        let mut candidates = Vec::new();
        for (_, stream) in &self.streams {
            let Some(slot) = stream.session else { continue };
            let Some(session) = self.sessions.get_mut(slot) else { continue };
            let is_idle = now >= stream.used_at + MIN_IDLE_TIME && session.is_settled() && session.unsent_bytes() == 0;
            if is_idle && stream.can_return() && session.reconnects() {
                candidates.push((stream.used_at, slot));
            }
        }
        // A client that has been sent back to this node comes last.
        candidates.sort_unstable();
        candidates.truncate(max);
        let fault = StreamFault::new(StreamCondition::Reset, "this node has too many of the site's clients: reconnect");
        for (_, slot) in &candidates {
            self.end_session(*slot, EndReason::Rebalanced, Some(&fault));
        }
        candidates.len()
    }
}
