//! The orderly end of all sessions. Each client learns exactly which of its stanzas were handled, so that it resends
//! the others and doubles none.

use std::time::Duration;

use warren_xmpp::direct::Event;
use warren_xmpp::{StreamCondition, StreamFault};

use super::Gateway;
use crate::io::Output;
use crate::session::EndReason;

/// The longest time from [`Gateway::begin_shutdown`] until all sessions have ended.
pub const MAX_SHUTDOWN_TIME: Duration = Duration::from_secs(5);
/// How long the gateway still delivers after the last stanza is handled. A client without stream management then
/// receives the reflections of its last messages.
const DRAIN_TIME: Duration = Duration::from_millis(250);

impl Gateway {
    /// Stops reading from the clients. [`Gateway::tick`] ends their sessions once their stanzas are handled.
    pub fn begin_shutdown(&mut self, now: Duration) {
        self.stop_at = Some(now + MAX_SHUTDOWN_TIME);
        self.outputs.push_back(Output::Node(Event::Stopping));
    }

    /// Whether a shutdown has ended all streams and sessions.
    pub fn is_shut_down(&self) -> bool {
        self.stop_at.is_some() && self.streams.len() + self.sessions.len() == 0
    }

    pub(super) fn advance_shutdown(&mut self, now: Duration) {
        let Some(mut stop_at) = self.stop_at else { return };
        if self.sessions.iter_mut().all(|(_, session)| session.is_settled()) {
            stop_at = stop_at.min(now + DRAIN_TIME);
        }
        self.stop_at = Some(stop_at);
        if now >= stop_at || self.sessions.is_empty() {
            let fault = StreamFault::new(StreamCondition::SystemShutdown, "the node is shutting down: reconnect");
            self.end_all(EndReason::Shutdown, &fault);
        }
    }
}
