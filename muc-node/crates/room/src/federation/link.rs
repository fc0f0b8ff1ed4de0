//! Passes the state of the link to a peer's site on to the peerings that use it.

use std::time::Duration;

use jid::BareJid;
use warren_federation::peering::Event;
use warren_federation::reason::Loss;
use warren_xmpp::broadcast::LinkActivity;

use super::Federation;
use super::feature::PeerEvent;

impl Federation<'_> {
    /// Records the delays on the links to peers, which postpone the timeouts of their peerings.
    pub(crate) fn on_link_activity(&mut self, links: Vec<(BareJid, LinkActivity)>) {
        for (peer, activity) in links {
            if let Some(peering) = self.room.federation.peering_mut(&peer) {
                peering.record_link_activity(activity);
            }
        }
    }

    /// Handles the loss of all stanzas for the domain `remote` since `last_write`. A Warren peer reports what it lacks.
    /// Any other peer does not, so this room treats the messages of that period as bounced, and resends them later.
    pub(crate) fn on_link_unsent(&mut self, remote: &str, last_write: Duration) {
        let peerings = self.room.federation.peerings().filter(|(peer, _)| peer.domain().as_str() == remote);
        let affected: Vec<_> =
            peerings.filter_map(|(peer, peering)| Some((peer.clone(), peering.unsent_since(last_write)?))).collect();
        for (peer, since) in affected {
            let period = self.now.mono.saturating_sub(since);
            let history = self.room.log.history();
            let first = history.iter().find(|logged| self.now.wall.since(logged.row.at) < period);
            let Some(first) = first.map(|logged| logged.row.seq) else { continue };
            self.drive_peering(&peer, Event::Lost(Loss::DomainUnreachable));
            if let Some(peering) = self.room.federation.peering_mut(&peer) {
                peering.record_bounce(first);
                self.room.federation.save(&peer, &mut self.room.outbox);
            }
        }
    }

    /// Handles the end of a connection to the domain `remote`, which may have lost the stanzas in transit.
    pub(crate) fn on_link_interrupted(&mut self, remote: &str) {
        self.notify_features(PeerEvent::Interrupted(remote));
        let peers: Vec<BareJid> =
            self.room.federation.peers().filter(|peer| peer.domain().as_str() == remote).cloned().collect();
        for peer in peers {
            self.drive_peering(&peer, Event::Interrupted);
        }
    }
}
