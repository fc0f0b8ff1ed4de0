//! Which of the rooms of our configuration we join: the first that answers. While it is lost for long the next one is joined, and
//! the better one is tried all the time; as soon as it answers the other one is left. We are in one place of the tree at a time.

use std::time::Duration;

use jid::BareJid;
use warren_model::{Direction, PeeringState, Seq, Uplink};

use super::peering::{Event, Peering};
use crate::room::Room;

impl Room {
    /// The rooms that this one may join, the best first.
    pub(super) fn candidates(&self) -> impl Iterator<Item = &BareJid> {
        self.config.uplink().into_iter().flat_map(Uplink::candidates)
    }

    pub(super) fn is_candidate(&self, peer: &BareJid) -> bool {
        self.candidates().any(|candidate| candidate == peer)
    }

    /// Those that are better than this one.
    fn better_than(&self, peer: &BareJid) -> impl Iterator<Item = &BareJid> {
        self.candidates().take_while(move |candidate| *candidate != peer)
    }

    pub(super) fn is_uplink(&self, peer: &BareJid) -> bool {
        self.joins(peer) || self.is_candidate(peer)
    }

    /// Whether it is we who join that room.
    pub(super) fn joins(&self, peer: &BareJid) -> bool {
        self.peerings.get(peer).is_some_and(|peering| peering.direction() == Direction::Uplink)
    }

    /// Whether we do so now.
    pub(super) fn is_joining(&self, peer: &BareJid) -> bool {
        self.joins(peer) && !matches!(self.state_of(peer), None | Some(PeeringState::Idle | PeeringState::Rejected))
    }

    /// Whether that room is worth joining: no better one is joined.
    pub(super) fn is_wanted(&self, peer: &BareJid) -> bool {
        let joined = |room: &BareJid| self.joins(room) && self.is_linked(room);
        self.is_candidate(peer) && self.peer_is_trusted(peer) && !self.better_than(peer).any(joined)
    }

    /// Whether anybody is here who has not come by a room that we join.
    pub(super) fn is_occupied(&self) -> bool {
        self.occupants.any_local() || self.occupants.any_peer(|peer| !self.joins(peer))
    }

    /// Whether that room is joined also while nobody is here. Only Warren nodes know of that.
    pub(super) fn joins_always(&self, peer: &BareJid) -> bool {
        self.config.joins_always() && self.is_candidate(peer) && self.expects_warren(peer)
    }

    /// Whether there is a reason to be joined to that room.
    pub(super) fn needs(&self, peer: &BareJid) -> bool {
        self.is_occupied() || self.joins_always(peer)
    }

    /// Nobody is here any more for whom rooms would have to be joined, or they need not be joined without anybody any more.
    pub(super) fn leave_unneeded(&mut self) {
        let joined: Vec<_> =
            self.peerings.keys().filter(|peer| self.joins(peer) && !self.needs(peer)).cloned().collect();
        for peer in joined {
            match self.state_of(&peer) {
                Some(PeeringState::Up) => self.withdraw(&peer, false),
                // Its answer would be for nobody.
                Some(PeeringState::Syncing) => self.say_gone(&peer),
                _ => {}
            }
            self.tell(&peer, Event::Deserted);
        }
    }

    /// Joins the best room that can be joined, if there is a reason.
    pub(super) fn follow_uplink(&mut self) {
        let after = self.config.uplink().map(|uplink| uplink.failover_after).unwrap_or_default();
        let wanted = |room: &&BareJid| self.needs(room) && self.peer_is_trusted(room);
        let rooms: Vec<_> = self.candidates().filter(wanted).cloned().collect();
        for room in rooms {
            let (resync_after, now, flavour) = (self.confirmed_above(), self.now, self.plain_flavour(&room));
            let fresh = || Peering::new(&room, Direction::Uplink, flavour, resync_after, now);
            self.peerings.entry(room.clone()).or_insert_with(fresh);
            self.tell(&room, Event::Wanted);
            // If it has joined us, that is one peering between two rooms, and enough.
            let is_over =
                |peering: &Peering| peering.direction() == Direction::Downlink || peering.is_given_up(after, now.mono);
            if !self.peerings.get(&room).is_some_and(is_over) {
                return;
            }
        }
    }

    /// How much of our log the rooms have that we have joined before. Without any: all but the row that has brought the first user,
    /// for what was said here before is ours alone.
    pub(super) fn confirmed_above(&self) -> Seq {
        let joined = self.peerings.values().filter(|peering| peering.direction() == Direction::Uplink);
        let confirmed = joined.map(Peering::resync_after).min();
        confirmed.unwrap_or(Seq(self.head.0.saturating_sub(u64::from(self.is_occupied()))))
    }

    pub(super) fn has_standby(&self) -> bool {
        self.config.uplink().is_some_and(|uplink| !uplink.standby.is_empty())
    }

    /// When a room that was joined will have been lost for too long.
    pub(super) fn gives_up_at(&self) -> Option<Duration> {
        let after = self.config.uplink().filter(|uplink| !uplink.standby.is_empty())?.failover_after;
        let joined = self.peerings.values().filter(|peering| peering.direction() == Direction::Uplink);
        joined.filter_map(|peering| peering.gives_up_at(after)).filter(|at| *at > self.now.mono).min()
    }

    /// A room that we join answers. From now on it speaks for all whom another one has brought; whom it does not name is gone. Those
    /// that are no better are left.
    pub(super) fn replace_uplink(&mut self, peer: &BareJid) {
        let others: Vec<_> =
            self.peerings.keys().filter(|other| *other != peer && self.joins(other)).cloned().collect();
        for other in others {
            let theirs = self.occupants.of_peer(&other);
            let all: Vec<_> = theirs.map(|occupant| (occupant.nick.clone(), occupant.nick_there().clone())).collect();
            for (nick, there) in all {
                self.occupants.moves(&nick, peer, &there);
                self.persist_occupant(&nick);
            }
            if !self.better_than(peer).any(|room| *room == other) {
                self.close_peering(&other);
            }
        }
    }
}
