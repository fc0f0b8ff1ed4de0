//! The joining node (XEP-0289 5.1, 5.4): we join a node of our configuration as long as somebody is
//! here, and rejoin after a loss with what we had, so that only the difference comes.

use std::collections::BTreeSet;

use jid::{BareJid, Jid};
use warren_model::{Direction, PeeringState, Row};
use warren_xmpp::{Condition, El, Kind, PresenceType, Stanza, StanzaError, StanzaWriter, ns};

use super::peering::{Event, Peering};
use super::wire::{self, Fmuc, Resumed};
use crate::catchup::Target;
use crate::payload::{Cause, Leave, Payload, RoleChange};
use crate::render::Item;
use crate::room::Room;
use crate::state::Nick;

impl Room {
    /// Listing 2, with what lets a Warren node continue instead of starting over.
    pub(super) fn send_join(&mut self, peer: &BareJid) {
        let again = self.peerings.get(peer).is_some_and(Peering::has_joined);
        self.withdraw(peer, again);
        let below = self.occupants.iter().find(|occupant| occupant.peer().is_some_and(|from| !self.joins(from)));
        let first = self.occupants.local().next().or(below);
        let content = first.map(|first| self.presence_for(peer, &first.presence)).unwrap_or_default();
        let relayed = first.is_some_and(|first| !first.is_local());
        let first = first.map(|first| (first.sessions[0].jid.clone(), first.nick.clone()));
        let (always, all) = (self.joins_always(peer), self.gets_all(peer));
        if first.is_none() && !always {
            return;
        }
        let Some(peering) = self.peerings.get_mut(peer) else { return };
        peering.joins_for(first.clone());
        let new = peering.row().rx_last.is_none();
        let long_position = peering.row().rx_last.as_deref().and_then(|h| wire::long_position(h, peer));
        // Of two joins the first one may be answered as well, and then the people are others than those of the second one.
        let once = !peering.has_joined_twice();
        let state = El::ns("s", ns::WARREN_FMUC)
            .attr("session", self.instance.to_string())
            .attr_opt("h", peering.row().rx_last.as_deref())
            .attr("head", self.keys.encode(self.epoch, self.head));
        let mut fmuc = first.as_ref().map_or_else(wire::control, |(user, _)| wire::about(user));
        if self.may_be_warren(peer) {
            let mode = if self.is_replica() { "replica" } else { "primary" };
            let peering = El::ns("peering", ns::WARREN_FMUC)
                .attr("mode", mode)
                .attr("node", self.instance.to_string())
                .attr_opt("always", always.then_some("true"))
                .attr_opt("all", all.then_some("true"));
            fmuc = fmuc.child(wire::session(self.instance, None)).child(peering).child(state);
            if relayed {
                fmuc = fmuc.child(El::ns("relayed", ns::WARREN_FMUC));
            }
            // Else it has got all from there, and `h` says so.
            if new || self.has_standby() {
                fmuc = self.with_seen(fmuc);
            }
            fmuc = fmuc.children(long_position);
            if once {
                fmuc = self.with_people(peer, fmuc);
            }
        }
        let bytes = if let Some((_, nick)) = first {
            self.occupant_text(&nick, content.bytes(), fmuc, true, None, &at_peer(peer, &nick))
        } else {
            let presence = StanzaWriter::new(PresenceType::Available).from(self.jid.as_str()).el(fmuc);
            presence.el(El::ns("x", ns::MUC)).finish().to(&Jid::from(peer.clone()))
        };
        self.send_to_peer(peer, bytes);
    }

    /// The node answers: what follows up to the subject is its state.
    pub(super) fn resumed_by(&mut self, peer: &BareJid, resumed: &Resumed, fmuc: &Fmuc) {
        let seen = &fmuc.seen;
        let awaited = |peering: &Peering| {
            peering.direction() == Direction::Uplink
                && matches!(peering.state(), PeeringState::Joining | PeeringState::Syncing)
        };
        if !self.peerings.get(peer).is_some_and(awaited) {
            return;
        }
        let stay = match fmuc.changed.as_ref().map(|changed| self.unchanged(peer, changed)) {
            Some(None) => return self.tell(peer, Event::Lost),
            Some(Some(stay)) => stay,
            None => BTreeSet::new(),
        };
        self.replace_uplink(peer);
        let mut stale = self.nicks_of(peer);
        stale.retain(|nick| !stay.contains(nick));
        let known = resumed.h.as_deref().and_then(|h| self.has_of_ours(peer, h));
        let acked = self.peerings.get(peer).map(|peering| peering.row().tx_acked).filter(|_| !seen.is_empty());
        let known = known.max(acked.map(|acked| self.has_up_to(peer, seen, acked, false)));
        let now = self.now;
        let Some(peering) = self.peerings.get_mut(peer) else { return };
        let theirs = (resumed.session, resumed.p.as_deref());
        if peering.resumed(theirs, (resumed.h.clone(), known), stale, now) {
            self.save_peering(peer);
        } else {
            self.tell(peer, Event::Lost);
        }
    }

    /// The nicks of all whom the peer has brought.
    pub(super) fn nicks_of(&self, peer: &BareJid) -> BTreeSet<Nick> {
        self.occupants.of_peer(peer).map(|occupant| occupant.nick.clone()).collect()
    }

    /// The nick of the user whom our only join has named, if it is still here.
    pub(super) fn confirmed(&self, peer: &BareJid) -> Option<Nick> {
        let (user, nick) = self.peerings.get(peer)?.named()?;
        let occupant = self.occupants.get(nick).filter(|occupant| occupant.peer() != Some(peer))?;
        (occupant.sessions[0].jid == *user).then(|| nick.clone())
    }

    /// A plain node begins its answer without `resumed`: its first occupant presence.
    pub(super) fn sync_begins(&mut self, peer: &BareJid) {
        self.replace_uplink(peer);
        let (stale, now) = (self.nicks_of(peer), self.now);
        if let Some(peering) = self.peerings.get_mut(peer) {
            peering.begins(false, stale, now);
            self.save_peering(peer);
        }
    }

    /// The subject has come: the node's state is ours. Now ours becomes the node's.
    pub(super) fn sync_ends(&mut self, peer: &BareJid, fmuc: &Fmuc) {
        if self.joined_for_nobody(peer) {
            return self.tell(peer, Event::Asked);
        }
        let now = self.now;
        let Some(peering) = self.peerings.get_mut(peer) else { return };
        let (stale, resync_after) = peering.ends(fmuc.id.clone(), now);
        self.sweep(peer, stale);
        self.save_peering(peer);
        self.taken(peer);
        if self.is_warren(peer) {
            self.withdraw(peer, false);
        }
        self.tell_people(peer);
        self.catch_up(Target::Peer(peer.clone()), resync_after);
        self.tell_path();
        self.tell_maintenance(peer);
    }

    /// Whether that node is to tell us all that was ever said there. Until it has, nothing else passes: a slow link would be busy for hours.
    /// The rooms that are joined when it fails tell what is new.
    pub(super) fn gets_all(&self, peer: &BareJid) -> bool {
        let mut joined = self.peerings.values().filter(|peering| peering.direction() == Direction::Uplink);
        self.joins_always(peer)
            && self.shares_archive(peer)
            && !self.is_slow(peer)
            && self.peerings.contains_key(peer)
            && joined.all(Peering::is_new)
    }

    /// Whether both sites keep one archive.
    pub(super) fn shares_archive(&self, peer: &BareJid) -> bool {
        self.site.peers.get(peer.domain().as_str()).is_some_and(|config| config.shares_archive)
    }

    /// A sync has not named these. Who has come by another peer meanwhile stays.
    pub(super) fn sweep(&mut self, peer: &BareJid, stale: BTreeSet<Nick>) {
        for nick in stale {
            if self.occupants.get(&nick).is_some_and(|occupant| occupant.peer() == Some(peer)) {
                self.remove_occupant(&nick, &Leave::default());
            }
        }
    }

    /// Listing 3: we are refused. People here talk on among themselves.
    pub(super) fn rejected(&mut self, peer: &BareJid) {
        if self.is_uplink(peer) {
            self.tell(peer, Event::Rejected);
        }
    }

    /// An error from a peer room.
    pub(super) fn peer_error(&mut self, peer: &BareJid, stanza: &Stanza) {
        let Some(error) = StanzaError::read(&stanza.content) else { return };
        let by_itself = error.by.as_ref().is_some_and(|by| by.to_bare() == *peer);
        let transport = error.by.as_ref().is_some_and(|by| by.domain().as_str() == &*self.site.domain)
            || [Condition::RemoteServerTimeout, Condition::RemoteServerNotFound, Condition::RecipientUnavailable]
                .contains(&error.condition);
        if transport && !by_itself {
            let lost = self.history.iter().rev().find(|logged| {
                matches!(&logged.payload, Payload::Message(message) if message.id.is_some() && message.id == stanza.head.id)
            });
            let lost = lost.map(|logged| logged.row.seq).filter(|_| stanza.head.kind() == Kind::Message);
            self.tell(peer, Event::Lost);
            if let (Some(seq), Some(peering)) = (lost, self.peerings.get_mut(peer)) {
                peering.lacks(seq);
            }
        } else if self.refused_by_primary(peer, stanza, &error)
            || self.private_refused(peer, stanza, &error)
            || self.kept_out_by(peer, stanza, &error)
            || self.removal_refused_by(peer, stanza)
        {
            // It was about somebody or something, not about the peering.
        } else if self.state_of(peer) == Some(PeeringState::Joining) {
            self.rejected(peer);
        }
    }

    /// The node answers as a room that knows nothing of federation and took us for a user: out again.
    pub(super) fn not_fmuc(&mut self, peer: &BareJid, stanza: &Stanza) {
        let joining = self.state_of(peer) == Some(PeeringState::Joining);
        let nick = stanza.head.to.as_ref().and_then(|to| to.resource()).map(|nick| nick.as_str().to_owned());
        let from = stanza.head.from.as_ref().and_then(|from| from.resource()).map(|nick| nick.as_str().to_owned());
        if stanza.head.type_ != PresenceType::Available || !joining {
            return;
        }
        if let Some(nick) = nick.or(from).filter(|nick| self.occupants.get(nick).is_some()) {
            self.announce_leave(peer, &nick);
        }
        self.rejected(peer);
    }

    /// Ends a peering: our users leave upwards, `left` downwards.
    pub(super) fn close_peering(&mut self, peer: &BareJid) {
        let Some(direction) = self.peerings.get(peer).map(Peering::direction) else { return };
        match direction {
            Direction::Downlink => self.send_left(peer),
            Direction::Uplink => self.say_gone(peer),
        }
        self.catchups.stop(&Target::Peer(peer.clone()));
        // Before its occupants go, so that nothing is said to it about them.
        self.peerings.remove(peer);
        self.remove_all_of(peer, Cause::Left);
        self.persist(Row::PeeringGone(peer.clone()));
    }

    /// Whether everybody may see real JIDs: then peers' `<item/>` has them too. `fmuc/@from` always has.
    pub(super) fn is_open(&self) -> bool {
        self.config.anonymity == warren_model::Anonymity::NonAnonymous
    }

    /// The `<x/>` with role and affiliation of an occupant as peers are shown it, with the words of who changed them.
    pub(super) fn standing_of(&self, nick: &str, change: Option<&RoleChange>) -> El {
        let Some(occupant) = self.occupants.get(nick) else { return El::ns("x", ns::MUC_USER) };
        let item = Item {
            affiliation: self.shown_affiliation(occupant),
            role: occupant.role,
            jid: Some(&occupant.sessions[0].jid),
            nick: None,
            actor: change.and_then(|change| change.actor.as_deref()),
            reason: change.and_then(|change| change.reason.as_deref()),
        };
        El::ns("x", ns::MUC_USER).child(item.el(self.is_open()))
    }
}

/// The address of a nick at the peer.
pub(crate) fn at_peer(peer: &BareJid, nick: &str) -> Jid {
    peer.with_resource_str(nick).map_or_else(|_| Jid::from(peer.clone()), Jid::from)
}
