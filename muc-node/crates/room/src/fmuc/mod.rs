//! Federation of this room with rooms elsewhere (XEP-0289), and what makes it
//! exactly once per site's log: everything that a peer is owed is in our log, everything we took is in
//! the same transaction as the id of the last thing taken, and a gap starts a resync.
//!
//! - `wire`: the `fmuc` element and what we add inside it
//! - `peering`: one peering: its state, and what is due when
//! - `policy`: who may join, who may vouch for whom
//! - `joining`: our side when we join a node (uplink); `uplinks`: which one of several
//! - `tree`: rings, and users who come by another way than before
//! - `joined`: our side when a node joins us (downlink)
//! - `outbound`: our log towards a peer; `inbound`: a peer's messages into our log; `arrivals`: its users
//! - `people`: who is here, told to a peer; `sketch`: how two lists of people differ
//! - `seen`: which messages are in our log, by whatever way they came
//! - `replica`: rooms that show what is said when their uplink has sent it back
//! - `nicks`: clashes; `unlogged`: private messages and kicks, which are in no log
//! - `moderation`: what moderators of peers may do here
//! - `maintenance`: sites that are away for a time that they have announced
//! - `on_demand`: rooms that stand for one of another site while somebody is in them
//! - `shared`: what people are told of the rooms that this one is shared with
//! - `openfire`: what an Openfire needs; `pace`: how often a peer is told everything

mod arrivals;
mod inbound;
mod joined;
mod joining;
mod maintenance;
mod moderation;
mod nicks;
pub(crate) mod on_demand;
mod openfire;
mod outbound;
mod pace;
mod peering;
mod people;
mod policy;
mod replica;
mod seen;
pub(crate) mod shared;
mod sketch;
mod tree;
mod unlogged;
mod uplinks;
mod wire;

use std::time::Duration;

use jid::{BareJid, Jid};
use warren_model::{Direction, PeerTimers, PeeringState, Row};
use warren_xmpp::broadcast::PathState;
use warren_xmpp::{IqType, Kind, PresenceType, Stanza, ns};

pub use inbound::digest;
pub(crate) use joining::at_peer;
pub(crate) use peering::Peering;
pub use policy::rejection;
pub(crate) use replica::Waiting;
pub(crate) use seen::Seen;

use crate::catchup::Target;
use crate::payload::{Cause, Leave};
use crate::room::Room;

use peering::{Around, Event, Todo};
use wire::Fmuc;

impl Room {
    /// Whether a stanza is between nodes: it carries `fmuc` and does not come from one of our users, or
    /// it is an error from a peer. A client that sends `fmuc` is treated as any other client.
    pub(crate) fn is_federation(&self, stanza: &Stanza, from: &Jid) -> bool {
        if !self.peerings.is_empty() && self.peerings.contains_key(&from.to_bare()) {
            let head = &stanza.head;
            return head.kind() != Kind::Iq
                || from.is_bare() && head.type_ == IqType::Result && head.id.as_deref() == Some(openfire::WHO);
        }
        stanza.content.has("fmuc", ns::FMUC)
            && stanza.head.kind() != Kind::Iq
            && self.occupants.nick_of(from).is_none()
            && !self.site.home_domains.contains(from.domain().as_str())
            && (stanza.head.kind() == Kind::Presence || self.site.peers.contains_key(from.domain().as_str()))
    }

    /// A stanza from another node.
    pub(crate) fn federation(&mut self, stanza: &Stanza, from: &Jid) {
        let peer = from.to_bare();
        if stanza.head.type_.is_error() {
            return self.peer_error(&peer, stanza);
        }
        if stanza.head.kind() == Kind::Iq {
            return self.told_who(&peer, stanza);
        }
        let Some(mut fmuc) = Fmuc::read(&stanza.content) else { return self.not_fmuc(&peer, stanza) };
        if !self.may_be_warren(&peer) {
            fmuc = fmuc.plain();
        }
        if !self.peer_is_trusted(&peer) {
            if is_join(stanza) {
                self.reject(&peer, "this site does not federate with yours");
            }
            return;
        }
        let now = self.now.mono;
        if let Some(peering) = self.peerings.get_mut(&peer) {
            peering.heard(now);
        }
        self.recognise(&peer, stanza, &fmuc);
        if self
            .peerings
            .get(&peer)
            .is_some_and(|peering| peering.stays_joined() && peering.state() == PeeringState::Down)
        {
            self.tell(&peer, Event::Reachable);
        }
        match stanza.head.kind() {
            Kind::Presence => self.peer_presence(&peer, from, stanza, &fmuc),
            Kind::Message => self.peer_message(&peer, from, stanza, &fmuc),
            Kind::Iq => {}
        }
    }

    fn peer_presence(&mut self, peer: &BareJid, from: &Jid, stanza: &Stanza, fmuc: &Fmuc) {
        if self.peer_control(peer, fmuc) {
            return;
        }
        let about = if self.is_openfire(peer) {
            self.subject_of(peer, from, stanza, fmuc)
        } else {
            fmuc.from.clone().zip(from.resource().map(ToOwned::to_owned))
        };
        if is_join(stanza) && fmuc.peering && fmuc.from.is_none() {
            return self.at_length(peer, |room| room.join_from(peer, None, stanza, fmuc));
        }
        let Some((user, nick)) = about else { return };
        if self.kicked_from_afar(peer, &user, stanza, fmuc) {
            return;
        }
        if is_join(stanza) && fmuc.peering {
            return self.at_length(peer, |room| room.join_from(peer, Some((&user, &nick)), stanza, fmuc));
        }
        // A Warren node says `peering` when it joins. What else of it looks like a join is the roster of its sync,
        // and counts only in that sync: taken for the join of a plain node, it would make us forget what we have.
        let in_use =
            self.peerings.get(peer).is_some_and(|peering| peering.is_warren() && peering.state() != PeeringState::Idle);
        let expected = !self.is_uplink(peer) || self.joins_all_the_same(peer, stanza);
        if is_join(stanza) && !fmuc.is_ours() && !self.is_linked(peer) && expected && !in_use {
            return self.at_length(peer, |room| room.join_from(peer, Some((&user, &nick)), stanza, fmuc));
        }
        if let (Some(people), Some(peering)) = (&fmuc.people, self.peerings.get_mut(peer)) {
            peering.keep_sketch(people.clone());
        }
        self.occupant_from(peer, &user, &nick, stanza, fmuc);
        if is_join(stanza) {
            self.answer_again(peer);
        }
    }

    /// `reject`, `left` and our own control elements. True: the stanza is dealt with.
    fn peer_control(&mut self, peer: &BareJid, fmuc: &Fmuc) -> bool {
        if let Some(above) = &fmuc.path {
            self.path_from(peer, above);
        }
        if let Some(h) = &fmuc.h {
            self.acknowledged(peer, h);
        }
        if fmuc.reject {
            self.rejected(peer);
        } else if fmuc.left {
            self.tell(peer, Event::Left);
        } else if fmuc.resync {
            self.resync_wanted(peer);
        } else if let Some(resumed) = &fmuc.resumed {
            self.resumed_by(peer, resumed, fmuc);
        } else if fmuc.synced {
            self.synced_by(peer, fmuc);
        } else if fmuc.gone {
            self.tell(peer, Event::Empty);
        } else if fmuc.truncated {
            self.truncated_by(peer);
        } else if let Some(until) = fmuc.away {
            self.set_away_until(peer, until);
        } else {
            return fmuc.from.is_none() && !fmuc.peering;
        }
        true
    }

    /// Tells a peering what has happened, and does what follows from it.
    fn tell(&mut self, peer: &BareJid, event: Event) {
        let Some((direction, before)) = self.peerings.get(peer).map(|known| (known.direction(), known.state())) else {
            return;
        };
        let wanted = match direction {
            Direction::Uplink => self.is_wanted(peer),
            Direction::Downlink => self.is_candidate(peer) || self.admits(peer),
        };
        let (now, timers, head, may_ask_at) = (self.now, self.timers(peer), self.head, self.may_ask_at(peer));
        let around = Around { now, timers, wanted, needed: self.needs(peer), head, may_ask_at };
        let Some(peering) = self.peerings.get_mut(peer) else { return };
        for todo in peering.handle(event, &around) {
            match todo {
                Todo::Save => self.save_peering(peer),
                Todo::Join => self.at_length(peer, |room| room.send_join(peer)),
                Todo::AskToJoin => self.send_resync(peer),
                Todo::Resume => self.at_length(peer, |room| room.resume(peer)),
                Todo::AnswerLate => self.answer_late(peer),
                Todo::Acknowledge => self.send_ack(peer),
                // If somebody comes again before it has our `left`, an Openfire forgets that it has joined, and does not join anew.
                Todo::SayLeft if self.is_openfire(peer) => self.withdraw(peer, true),
                Todo::SayLeft => self.send_left(peer),
                Todo::StopCatchUp => self.catchups.stop(&Target::Peer(peer.clone())),
                Todo::ShowAway => self.show_away(peer),
                Todo::Remove(cause) => self.remove_all_of(peer, cause),
                Todo::Close => self.close_peering(peer),
            }
        }
        if direction == Direction::Uplink && self.state_of(peer) != Some(before) {
            self.follow_uplink();
            self.tell_path();
        }
    }

    fn tell_peers(&mut self, event: Event) {
        let peers: Vec<_> = self.peerings.keys().cloned().collect();
        for peer in peers {
            self.tell(&peer, event);
        }
    }

    /// Whether the link to that peer has room for who comes and goes and what is said, and for nothing else.
    pub(crate) fn is_slow(&self, peer: &BareJid) -> bool {
        self.site.peers.get(peer.domain().as_str()).is_some_and(|config| config.slow)
    }

    fn timers(&self, peer: &BareJid) -> PeerTimers {
        self.site.peers.get(peer.domain().as_str()).map(|config| config.timers).unwrap_or_default()
    }

    fn save_peering(&mut self, peer: &BareJid) {
        if let Some(row) = self.peerings.get(peer).map(|peering| peering.row().clone()) {
            self.persist(Row::Peering(row));
        }
    }

    fn remove_all_of(&mut self, peer: &BareJid, cause: Cause) {
        let nicks: Vec<_> = self.occupants.of_peer(peer).map(|occupant| occupant.nick.clone()).collect();
        for nick in nicks {
            self.remove_occupant(&nick, &Leave { cause, ..Leave::default() });
        }
    }

    fn state_of(&self, peer: &BareJid) -> Option<PeeringState> {
        self.peerings.get(peer).map(Peering::state)
    }

    /// Whether that room speaks our extensions.
    fn is_warren(&self, peer: &BareJid) -> bool {
        self.peerings.get(peer).is_some_and(Peering::is_warren)
    }

    /// Whether what happens here goes to that peer.
    pub(crate) fn is_linked(&self, peer: &BareJid) -> bool {
        self.state_of(peer) == Some(PeeringState::Up)
    }

    /// When something of a peering is due.
    pub(crate) fn fmuc_deadline(&self) -> Option<Duration> {
        let due = |(peer, peering): (&BareJid, &Peering)| {
            peering.deadline(self.timers(peer), self.occupants.any_of_peer(peer))
        };
        self.peerings.iter().filter_map(due).chain(self.gives_up_at()).chain(self.replica_deadline()).min()
    }

    /// Does what is due.
    pub(crate) fn fmuc_tick(&mut self) {
        self.tell_peers(Event::Tick);
        self.replica_tick();
        self.follow_uplink();
    }

    /// After the room was loaded: every peering that was in use is resumed.
    pub(crate) fn fmuc_wake(&mut self) {
        self.tell_peers(Event::Loaded);
        self.follow_uplink();
    }

    /// The configuration or the allow-list changed.
    pub(crate) fn fmuc_policy_changed(&mut self) {
        let lapsed: Vec<_> = self
            .peerings
            .iter()
            .filter(|(peer, peering)| match peering.direction() {
                Direction::Uplink => !self.is_candidate(peer) || !self.peer_is_trusted(peer),
                Direction::Downlink => !self.admits(peer),
            })
            .filter(|(_, peering)| peering.state() != PeeringState::Idle)
            .map(|(peer, _)| peer.clone())
            .collect();
        for peer in lapsed {
            self.close_peering(&peer);
        }
        // Nobody there has heard somebody leave, where none was.
        let unneeded = |peer: &&BareJid| self.joins(peer) && !self.needs(peer) && self.is_linked(peer);
        for peer in self.peerings.keys().filter(unneeded).cloned().collect::<Vec<_>>() {
            self.say_gone(&peer);
        }
        self.leave_unneeded();
        self.follow_uplink();
    }

    /// This room has become a replica, or is none any more: it joins as that, and only replicas may stay joined to one.
    pub(crate) fn fmuc_mode_changed(&mut self) {
        if !self.is_replica() {
            self.go_on_alone();
        }
        let peers: Vec<_> = self.peerings.keys().cloned().collect();
        for peer in peers {
            if self.joins(&peer) {
                self.tell(&peer, Event::Asked);
            } else if self.is_replica() && !self.peerings.get(&peer).is_some_and(Peering::is_replica) {
                self.close_peering(&peer);
            }
        }
    }

    /// The room ends: peers are told in the XEP's words.
    pub(crate) fn fmuc_close_all(&mut self) {
        let peers: Vec<_> = self.peerings.keys().cloned().collect();
        for peer in peers {
            self.close_peering(&peer);
        }
    }

    /// A path changed its state.
    pub(crate) fn fmuc_path(&mut self, remote: &str, state: PathState) {
        let event = match state {
            PathState::Up => Event::Reachable,
            PathState::Suspect => return,
            PathState::Down => Event::Lost,
        };
        // With another room joined there is time: a path that comes and goes is not followed each time.
        let waits = |peer: &BareJid| state == PathState::Up && self.joins(peer) && !self.above().is_empty();
        let of_path = self.peerings.keys().filter(|peer| peer.domain().as_str() == remote && !waits(peer));
        let peers: Vec<_> = of_path.cloned().collect();
        for peer in peers {
            self.tell(&peer, event);
        }
    }

    /// Somebody has gone: with the last one of the joining side the peering rests (listing 10). `ingress`: the peer that had
    /// brought him; without it he had joined here.
    pub(crate) fn fmuc_left(&mut self, ingress: Option<&BareJid>) {
        if let Some(peer) = ingress {
            if self.joins(peer) {
                return;
            }
            if !self.occupants.any_of_peer(peer) {
                self.tell(peer, Event::Deserted);
            }
        }
        self.leave_unneeded();
    }
}

/// A presence that asks to join: available, with the element of XEP-0045 7.2.
fn is_join(stanza: &Stanza) -> bool {
    stanza.head.type_ == PresenceType::Available && stanza.content.has("x", ns::MUC)
}
