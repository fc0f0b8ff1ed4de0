//! Reports the loss of a hub that has a standby, and keeps the link to that standby open only while it is in use.

use std::time::Duration;

use warren_model::{PeerConfig, PeeringStatus};

use crate::Node;

const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// An unused link closes after this many times the peer's `ackTimeout`.
const LINGER_ACK_TIMEOUTS: u32 = 6;
/// A lost link to the hub may take this fraction of `ackTimeout` to return. Dialling a silent hub fails much later.
const REDIAL_ACK_TIMEOUT_DIVISOR: u32 = 6;

/// This node's use of one standby. If the holder closes a link that another node's rooms need, that node dials.
#[derive(Debug, Default)]
pub(super) struct Usage {
    pub has_rooms: bool,
    last_used: Duration,
    next_check: Duration,
    /// When the link to the hub was last up. `None` once its loss is reported.
    hub_seen: Option<Duration>,
}

impl Usage {
    pub fn record(&mut self, now: Duration) {
        self.last_used = now;
    }

    /// Returns true once for each outage of the hub. On HF, a handshake takes too long to tell.
    pub fn has_lost_hub(&mut self, is_up: bool, standby: &PeerConfig, now: Duration) -> bool {
        if is_up && !standby.hf {
            self.hub_seen = Some(now);
        }
        self.hub_seen
            .take_if(|seen| now > *seen + CHECK_INTERVAL + standby.timers.ack_timeout / REDIAL_ACK_TIMEOUT_DIVISOR)
            .is_some()
    }

    /// Returns whether the link should close.
    pub fn poll(&mut self, node: &Node, standby: &PeerConfig, now: Duration) -> bool {
        if now < self.next_check {
            return false;
        }
        self.next_check = now + CHECK_INTERVAL;
        self.has_rooms = node
            .peerings()
            .any(|peering| peering.peer.domain().as_str() == &*standby.domain && peering.state != PeeringStatus::Idle);
        if self.has_rooms {
            self.record(now);
        }
        now >= self.last_used + standby.timers.ack_timeout * LINGER_ACK_TIMEOUTS
    }
}
