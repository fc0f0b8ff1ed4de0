//! Tells a peer not to page for an entry whose alerts have ended, because their end may be far behind it in a backlog.
//!
//! The sender adds `<ended/>`, and each room passes that on. Pages for any other entry of a Warren peer start at once.

use std::time::Duration;

use jid::BareJid;
use warren_model::PeeringState;
use warren_xmpp::{Content, El, ns};

use super::SequenceSender;
use crate::feature::alert;
use crate::federation::Topology;
use crate::payload::Payload;
use crate::render::contains;
use crate::state::DecodedRow;

impl SequenceSender<'_> {
    /// The child of `<fmuc/>` for an entry for which `peer` is not to page.
    pub(super) fn ended_element(&self, peer: &BareJid, logged: &DecodedRow) -> Option<El> {
        let Payload::Message(message) = &logged.payload else { return None };
        if !self.room.federation.is_warren(peer) || !contains(&message.content, ns::WARREN_ALERTS.as_bytes()) {
            return None;
        }
        let alerts = alert::paging_ids(&Content::parse(&message.content).ok()?);
        self.room.alerts.have_ended(&alerts).then(|| El::ns("ended", ns::WARREN_FMUC))
    }
}

impl Topology<'_> {
    /// Whether a new entry belongs to the join history of other software.
    pub(crate) fn is_foreign_history(self, logged: &DecodedRow) -> bool {
        let peering = logged.row.ingress.as_ref().and_then(|peer| self.state.peering(peer));
        peering.is_some_and(|peering| !peering.is_warren() && peering.is_receiving_response())
    }

    /// Whether the peer is sending the entries that this room has missed, or is about to.
    pub(crate) fn awaits_backlog(self, peer: &BareJid, now: Duration) -> bool {
        let timers = self.policy().peer_timers(peer);
        self.state.peering(peer).is_some_and(|peering| match peering.state() {
            PeeringState::Down | PeeringState::Joining => peering.may_sync_soon(timers, now),
            PeeringState::Syncing | PeeringState::Up => {
                // `<synced/>` can be lost, so silence also ends the catch-up.
                let silent_at = peering.last_catch_up_at() + timers.ack_timeout * 2;
                peering.is_receiving_response() || self.state.outages.awaits_synced(peer) && now < silent_at
            }
            PeeringState::Idle | PeeringState::Leaving | PeeringState::Rejected => false,
        })
    }
}
