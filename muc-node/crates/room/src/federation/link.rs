//! Passes the state of the link to a peer's site on to the peerings that use it.

use jid::BareJid;
use warren_xmpp::broadcast::LinkActivity;

use super::Federation;
use super::peering::Event;

impl Federation<'_> {
    /// Records the delays on the link to the domain `remote`, which postpone the timeouts of its peerings.
    pub(crate) fn on_link_activity(&mut self, remote: &str, activity: LinkActivity) {
        for (_, peering) in self.room.federation.peerings_mut().filter(|(peer, _)| peer.domain().as_str() == remote) {
            peering.record_link_activity(activity);
        }
    }

    /// Handles the end of a connection to the domain `remote`, which may have lost the stanzas in transit.
    pub(crate) fn on_link_interrupted(&mut self, remote: &str) {
        let peers: Vec<BareJid> =
            self.room.federation.peers().filter(|peer| peer.domain().as_str() == remote).cloned().collect();
        for peer in peers {
            self.drive_peering(&peer, Event::Interrupted);
        }
    }
}
