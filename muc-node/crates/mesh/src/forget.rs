//! Decides when to delete the store's record of a *closed* node, which is one that has shut down or been fenced.
//!
//! A node numbers each stanza that it forwards to the node that hosts the stanza's room. The store keeps those numbers
//! with the sender's record, so that rooms can detect duplicates. The record must therefore stay while a duplicate can
//! still arrive. A closed node resends nothing, and other nodes ignore it (`docs/internals/design/0004-mesh.md`). The
//! only possible duplicate is a stanza that the hosting node has received but not yet handled. Such a stanza waits for
//! seconds at most, even while its room moves to another node.
//!
//! The record is deleted after `FORGET_DELAY`. Each node measures that delay on its own clock, because the record has
//! no timestamp and nodes never compare clocks.

use std::collections::BTreeMap;
use std::time::Duration;

use warren_model::Incarnation;

/// After this node notices that another node has shut down or been fenced, it waits this long before it deletes that
/// node's row from the store. This is also the retry interval if the store refuses the deletion.
const FORGET_DELAY: Duration = Duration::from_mins(10);

/// The nodes that have shut down or been fenced, each with the time at which this node first noticed that.
#[derive(Clone, Debug, Default)]
pub(crate) struct ClosedNodes {
    since: BTreeMap<Incarnation, Duration>,
}

impl ClosedNodes {
    /// Replaces the set of closed nodes, keeping the times of those already known.
    pub fn update(&mut self, closed: impl Iterator<Item = Incarnation>, now: Duration) {
        let before = std::mem::take(&mut self.since);
        self.since = closed.map(|node| (node, before.get(&node).copied().unwrap_or(now))).collect();
    }

    /// The nodes that have been closed for at least `FORGET_DELAY`, so that none of their stanzas is still in flight.
    pub fn expired(&self, now: Duration) -> Vec<Incarnation> {
        let expired = self.since.iter().filter(|(_, since)| now.saturating_sub(**since) >= FORGET_DELAY);
        expired.map(|(node, _)| *node).collect()
    }

    /// Records an attempt to delete the node's row from the store. If the attempt fails, the next one waits for another
    /// `FORGET_DELAY`.
    pub fn record_attempt(&mut self, node: Incarnation, now: Duration) {
        self.since.entry(node).and_modify(|since| *since = now);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const A: Incarnation = Incarnation(1);
    const B: Incarnation = Incarnation(2);

    #[test]
    fn nodes_expire_ten_minutes_after_closing_or_the_last_attempt() {
        let mut closed = ClosedNodes::default();
        let s = Duration::from_secs;
        closed.update([A].into_iter(), s(5));
        closed.update([A, B].into_iter(), s(100));
        assert!(closed.expired(s(604)).is_empty());
        assert_eq!(closed.expired(s(605)), [A]);
        closed.record_attempt(A, s(606));
        assert_eq!(closed.expired(s(700)), [B], "the attempt restarted the delay of A");
        closed.update([B].into_iter(), s(701));
        assert_eq!(closed.expired(s(9999)), [B], "another node has deleted the row of A");
        closed.record_attempt(A, s(701));
        closed.update([A, B].into_iter(), s(702));
        assert_eq!(closed.expired(s(1300)), [B], "the delay restarts for a row that reappears");
    }
}
