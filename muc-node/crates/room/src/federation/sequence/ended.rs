//! Tells a peer not to page for an entry whose alerts have ended, because their end may be far behind it in a backlog.
//!
//! The sender adds `<ended/>`, and each room passes that on. Pages for any other entry of a Warren peer start at once.

use std::collections::BTreeMap;
use std::time::Duration;

use jid::BareJid;
use warren_model::{PeeringState, Seq};

use crate::federation::{Peering, Topology};
use crate::state::DecodedRow;

/// How long a room waits for an end beyond the peer's backlog. The end may have to cross other links first.
const RELAYED_END_TIMEOUT: Duration = Duration::from_mins(2);
const MAX_ENDED_ENTRIES: usize = 4096;

/// The newest entries that have arrived with `<ended/>`, each with its peer and the end of the wait.
#[derive(Debug, Default)]
pub(in crate::federation) struct EndedEntries(BTreeMap<Seq, (BareJid, Duration)>);

impl EndedEntries {
    pub(super) fn insert(&mut self, seq: Seq, peer: &BareJid, now: Duration) {
        self.0.insert(seq, (peer.clone(), now + RELAYED_END_TIMEOUT));
        if self.0.len() > MAX_ENDED_ENTRIES {
            self.0.pop_first();
        }
    }

    fn awaits_end_from(&self, peer: &BareJid, now: Duration) -> bool {
        self.0.values().rev().take_while(|(_, until)| now < *until).any(|(from, _)| from == peer)
    }
}

impl Topology<'_> {
    /// Whether the end of a new entry's alerts may be on its way. Other software does not say so.
    pub(crate) fn may_have_ended(self, logged: &DecodedRow) -> bool {
        let peering = logged.row.ingress.as_ref().and_then(|peer| self.state.peering(peer));
        self.state.ended.0.contains_key(&logged.row.seq)
            || peering.is_some_and(|peering| !peering.is_warren() && peering.is_receiving_response())
    }

    /// Whether the peer is sending the entries that this room has missed, or is about to.
    pub(crate) fn awaits_backlog(self, peer: &BareJid, now: Duration) -> bool {
        let is_syncing = |peering: &Peering| match peering.state() {
            PeeringState::Down | PeeringState::Joining => !peering.has_failed_to_connect(),
            PeeringState::Syncing | PeeringState::Up => {
                // `<synced/>` can be lost, so silence also ends the catch-up.
                let silent_at = peering.last_catch_up_at() + self.policy().peer_timers(peer).ack_timeout * 2;
                peering.is_receiving_response() || self.state.outages.awaits_synced(peer) && now < silent_at
            }
            PeeringState::Idle | PeeringState::Leaving | PeeringState::Rejected => false,
        };
        self.state.peering(peer).is_some_and(is_syncing) || self.state.ended.awaits_end_from(peer, now)
    }
}
