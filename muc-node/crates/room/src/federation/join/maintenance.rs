//! Planned maintenance. Before a site goes down, it tells its peers when it will be back. Until that time, the peers
//! keep that site's users as occupants and show them as away.

use jid::BareJid;
use warren_federation::wire::Announcement;
use warren_model::UnixMs;
use warren_xmpp::{Content, El};

use super::{JoinSender, Joins};
use crate::feature::presence;
use crate::render::Reflection;

impl Joins<'_> {
    /// Shows the peer's occupants as away during the maintenance of its site. Their real presence is restored when the
    /// two rooms exchange their occupant lists again afterwards.
    pub(super) fn show_peer_occupants_away(&mut self, peer: &BareJid) {
        let Some(until) = self.room.federation.peering(peer).map(|peering| peering.row().away_until.to_string()) else {
            return;
        };
        let status = format!("Maintenance until {} UTC", until.get(..16).unwrap_or(&until).replace('T', " "));
        let away = Content::empty().with(El::new("show").text("xa")).with(El::new("status").text(&status));
        for nick in self.room.occupants.nicks_of_peer(peer) {
            presence::update(self.room, &nick, away.clone(), Reflection::default());
        }
    }
}

impl JoinSender<'_> {
    /// Notifies all peers that this site's maintenance was scheduled, moved or cancelled.
    pub(in crate::federation) fn announce_maintenance(&mut self) {
        let until = self.room.info.site().maintenance_until.unwrap_or(self.now.wall);
        for peer in
            self.room.federation.peers().filter(|peer| self.room.federation.is_up(peer)).cloned().collect::<Vec<_>>()
        {
            self.send_away(&peer, until);
        }
    }

    /// Announces this site's scheduled maintenance, if there is any, to a peer that has just connected.
    pub(super) fn announce_maintenance_to(&mut self, peer: &BareJid) {
        if let Some(until) = self.room.info.site().maintenance_until.filter(|until| *until > self.now.wall) {
            self.send_away(peer, until);
        }
    }

    fn send_away(&mut self, peer: &BareJid, until: UnixMs) {
        if self.room.federation.is_warren(peer) {
            self.room.announcements().announce(peer, Announcement::Away(until));
        }
    }

    /// Handles a peer's announcement that its site will be down for maintenance until `until`.
    pub(in crate::federation) fn handle_peer_maintenance(&mut self, peer: &BareJid, until: UnixMs) {
        let now = self.now;
        if let Some(peering) = self.room.federation.peering_mut(peer) {
            peering.set_away_until(until, now);
            self.room.federation.save(peer, self.room.outbox);
        }
    }
}
