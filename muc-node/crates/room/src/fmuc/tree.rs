//! Rooms that join one another make a tree. Here is what keeps it one, and who has come by which peer while a site moves to another
//! place in it.

use jid::{BareJid, Jid, ResourceRef};
use warren_model::{Direction, PeeringState};
use warren_xmpp::{El, PresenceType, Stanza, ns};

use super::is_join;
use super::peering::{Event, Peering};
use super::wire::{self, Fmuc};
use crate::payload::Cause;
use crate::room::Room;
use crate::state::Occupant;

impl Room {
    /// The rooms between this one and the root of the tree, the nearest first.
    pub(super) fn above(&self) -> Vec<BareJid> {
        let joined = self.peerings.iter().find(|(room, _)| self.joins(room) && self.is_linked(room));
        let further =
            |peering: &Peering| peering.above().iter().take_while(|room| **room != self.jid).cloned().collect();
        let rooms = |(room, peering): (&BareJid, &Peering)| [vec![room.clone()], further(peering)].concat();
        joined.map(rooms).unwrap_or_default()
    }

    /// The room by which we have joined that one already, if it is not joined itself.
    pub(super) fn ring_by(&self, peer: &BareJid) -> Option<BareJid> {
        let above = self.above();
        above.iter().skip(1).any(|room| room == peer).then(|| above[0].clone())
    }

    /// Those who have joined us hear where we are, if that is new to them.
    pub(super) fn tell_path(&mut self) {
        let above = self.above();
        let joined = self.peerings.iter_mut().filter(|(_, peering)| {
            peering.direction() == Direction::Downlink && peering.is_warren() && peering.state() == PeeringState::Up
        });
        let told: Vec<_> =
            joined.filter_map(|(peer, peering)| peering.set_path(&above).then(|| peer.clone())).collect();
        for peer in told {
            self.send_control(&peer, wire::control().child(wire::path(&above)));
        }
    }

    /// A room that we join says where it is.
    pub(super) fn path_from(&mut self, peer: &BareJid, above: &[BareJid]) {
        if !self.joins(peer) || !self.peerings.get_mut(peer).is_some_and(|peering| peering.set_path(above)) {
            return;
        }
        // Several have joined one another in the same moment, and nobody could know. The smallest address becomes the root.
        let ring = above.contains(&self.jid);
        if ring && above.iter().chain([peer]).all(|room| self.jid.as_str() <= room.as_str()) {
            return self.leave_ring(peer);
        }
        self.tell_path();
    }

    /// Something that was said here comes back as if it were new.
    pub(super) fn came_back(&mut self, peer: &BareJid) {
        let now = self.now.mono;
        if self.peerings.get_mut(peer).is_some_and(|peering| peering.echoes(now)) {
            self.leave_ring(peer);
        }
    }

    /// Opens a ring here. It is tried again much later.
    fn leave_ring(&mut self, peer: &BareJid) {
        if !self.joins(peer) {
            return self.close_peering(peer);
        }
        self.say_gone(peer);
        self.tell(peer, Event::Rejected);
        self.remove_all_of(peer, Cause::Left);
    }

    /// The occupant of that address whom another peer has brought.
    pub(super) fn brought_by_other(&self, peer: &BareJid, user: &Jid) -> Option<&Occupant> {
        self.peerings.keys().filter(|other| *other != peer).find_map(|other| self.occupants.vouched(other, user))
    }

    /// Whether a presence about a user is that peer's to send. A site that changes its place in the tree is known by two ways for a
    /// moment: the one who joins us knows better than the one who has brought its people before, and whoever hears that somebody
    /// leaves by one way says that he is here by another.
    pub(super) fn comes_by(
        &mut self,
        peer: &BareJid,
        user: &Jid,
        there: &ResourceRef,
        stanza: &Stanza,
        fmuc: &Fmuc,
    ) -> bool {
        let gone = stanza.head.type_ == PresenceType::Unavailable;
        if self.is_there_too(peer, user, there, gone || fmuc.relayed) {
            return true;
        }
        let known = self.occupants.by_jid(user).or_else(|| self.brought_by_other(peer, user));
        let Some(known) = known else { return true };
        let (nick, before, came) = (known.nick.clone(), known.peer().cloned(), known.first_join_seq);
        if !self.is_warren(peer) {
            return false;
        }
        if gone {
            if !wire::Shown::read(&stanza.content).codes.contains(&303) {
                self.announce(peer, &nick, self.joins(peer));
            }
            return false;
        }
        // One that has not read yet that he came by another way may have let him go since.
        let informed = fmuc.id.is_none() || self.peerings.get(peer).is_some_and(|known| known.row().tx_acked >= came);
        let moves = informed && is_join(stanza) && !self.joins(peer) && self.may_vouch(peer, user);
        let Some(before) = before.filter(|_| moves) else { return false };
        self.occupants.moves(&nick, peer, there.as_str());
        self.persist_occupant(&nick);
        if self.is_linked(&before) && self.is_warren(&before) {
            self.announce(&before, &nick, self.joins(&before));
        }
        true
    }

    /// Whether somebody who has joined here has joined that peer as well, with the same client: then he is two occupants. A plain node
    /// does not tell who has joined it, and may only repeat what we have said. `known`: he must have been shown before.
    fn is_there_too(&self, peer: &BareJid, user: &Jid, there: &ResourceRef, known: bool) -> bool {
        let shown = || self.occupants.vouched(peer, user).is_some_and(|shown| **shown.nick_there() == *there.as_str());
        let warren = self.is_warren(peer);
        warren && self.occupants.by_jid(user).is_some() && (!known || shown())
    }

    /// An `fmuc` element about a user. Warren nodes are told if he has joined another node than this one: `relayed`.
    pub(super) fn about(&self, peer: &BareJid, user: &Jid, relayed: bool) -> El {
        let about = wire::about(user);
        if relayed && self.is_warren(peer) { about.child(El::ns("relayed", ns::WARREN_FMUC)) } else { about }
    }

    /// Our people do not come by us to that peer any more. A plain node hears it of each.
    pub(super) fn say_gone(&mut self, peer: &BareJid) {
        if self.is_warren(peer) {
            return self.send_control(peer, wire::control().child(El::ns("gone", ns::WARREN_FMUC)));
        }
        self.say_each_gone(peer);
    }

    pub(super) fn say_each_gone(&mut self, peer: &BareJid) {
        let others = self.occupants.iter().filter(|occupant| occupant.peer() != Some(peer));
        let nicks: Vec<_> = others.map(|occupant| occupant.nick.clone()).collect();
        for nick in nicks {
            self.announce_leave(peer, &nick);
        }
    }
}
