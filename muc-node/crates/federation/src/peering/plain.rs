//! State for peers that implement XEP-0289 without Warren's extensions ("plain" peers). They neither acknowledge
//! stanzas nor report what they missed.

use jid::Jid;
use warren_model::{Flavour, PeeringState, Seq};

use super::Peering;
use crate::Nick;

/// The maximum number of unavailable presences queued for a peer. Further ones are dropped. A peer without Warren's
/// extensions then keeps listing those users until its administrator closes the room's federation.
pub(super) const MAX_PENDING_LEAVES: usize = 1000;
/// The number of log entries after which a room stores its position for a peer that sends no acknowledgements.
const RELEASE_INTERVAL_ROWS: u64 = 256;

impl<S: Default> Peering<S> {
    /// Records that the peer was detected as Openfire. Returns true if that was not known before.
    pub fn mark_as_openfire(&mut self) -> bool {
        std::mem::replace(&mut self.row.flavour, Flavour::Openfire) != Flavour::Openfire
    }

    /// Called when a user leaves. If the peering is not up, the peer misses the leave and may keep listing the user, so
    /// this queues an unavailable presence for later.
    ///
    /// For a Warren peer, the presence is queued only while the peer is responding to this room's join. The peer may
    /// know the same user through another room, and may have listed the user in its response. This room ignored that
    /// entry because the user was still present here, so the peer must be told that the user has left.
    pub fn queue_leave_if_missed(&mut self, user: &Jid, nick: &Nick) {
        let matters = match self.row.state {
            PeeringState::Up | PeeringState::Idle => false,
            PeeringState::Syncing => true,
            _ => !self.is_warren(),
        };
        if matters {
            self.roster.queue_leave(user.clone(), nick.clone());
        }
    }

    /// Assumes that a peer without Warren's extensions has all log entries up to `seq`, because it sends no
    /// acknowledgements. Does nothing for a Warren peer.
    pub(super) fn assume_delivered(&mut self, seq: Seq) {
        if !self.is_warren() {
            self.send.resync_after = seq;
            self.row.tx_acked = seq;
        }
    }

    /// Called before the log entry at `seq` is sent. Lets retention delete the entries that a peer without Warren's
    /// extensions was sent long before. Returns true if the peering must be saved.
    pub fn release_sent_rows(&mut self, seq: Seq) -> bool {
        let is_due = !self.is_warren() && seq.0 >= self.row.tx_acked.0 + 2 * RELEASE_INTERVAL_ROWS;
        if is_due {
            self.row.tx_acked = Seq(seq.0 - RELEASE_INTERVAL_ROWS);
        }
        is_due
    }

    /// Records that the stanza for the log entry at `seq` bounced, so that the entry is resent when the peering
    /// recovers. Has no effect for a Warren peer, which reports what it has received.
    pub fn record_bounce(&mut self, seq: Seq) {
        self.assume_delivered(self.send.resync_after.min(Seq(seq.0.saturating_sub(1))));
    }
}

#[cfg(test)]
mod tests {
    use jid::BareJid;
    use warren_model::{Direction, Now};

    use super::*;

    #[test]
    fn leaves_queued_during_an_outage_are_bounded() {
        let peer = BareJid::new("orchard@conference.verona.lit").unwrap();
        let mut peering: Peering = Peering::new(&peer, Direction::Uplink, Flavour::Openfire, Seq(0), Now::default());
        peering.row.state = PeeringState::Down;
        for n in 0..5 * MAX_PENDING_LEAVES {
            peering.queue_leave_if_missed(&Jid::new(&format!("u{n}@wonderland.lit/r")).unwrap(), &"Alice".into());
        }
        assert_eq!(peering.roster.take_pending_leaves().len(), MAX_PENDING_LEAVES);
        assert!(peering.roster.take_pending_leaves().is_empty());
    }
}
