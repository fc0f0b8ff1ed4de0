//! Tracks the sessions in this node's rooms whose own node has stopped. No other node knows of these *orphans*, so the
//! room's owner removes them after the reconnect grace.

use std::collections::BTreeMap;
use std::time::Duration;

use jid::{BareJid, Jid};

/// How long the clients of a node may stay connected to it after its takeover, until it or they notice. Their grace
/// period starts only then.
pub(super) const DISCONNECT_TIME: Duration = Duration::from_secs(20);

/// After a restart, all sessions expire together. Removing them in one step would delay the messages of all rooms.
const MAX_REMOVALS_PER_TICK: usize = 500;

/// The time since which each session in each room has been an orphan.
#[derive(Debug, Default)]
pub(super) struct Orphans(BTreeMap<(BareJid, Jid), Duration>);

impl Orphans {
    /// Starts the grace period of a session, unless it is already running.
    pub(super) fn insert(&mut self, room: BareJid, session: Jid, now: Duration) {
        self.0.entry((room, session)).or_insert(now);
    }

    /// Removes and returns the orphans whose grace period has ended.
    pub(super) fn take_expired(&mut self, grace: Duration, now: Duration) -> Vec<(BareJid, Jid)> {
        let expired = self.0.extract_if(.., |_, since| now >= *since + grace);
        expired.take(MAX_REMOVALS_PER_TICK).map(|(orphan, _)| orphan).collect()
    }
}
