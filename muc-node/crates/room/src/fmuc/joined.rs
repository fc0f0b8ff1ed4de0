//! The joined node (XEP-0289 5.1, 5.4): somebody's room joins ours.

use std::borrow::Cow;

use jid::{BareJid, Jid, ResourceRef};
use warren_model::{Direction, Flavour, PeeringState, Seq};
use warren_xmpp::{El, PresenceType, Stanza, StanzaWriter, ns};

use super::pace::Later;
use super::peering::{Event, Joined, Peering};
use super::people::Changed;
use super::wire::{self, Fmuc, Standing};
use crate::catchup::Target;
use crate::feature::join::HistoryLimits;
use crate::payload::Payload;
use crate::room::Room;

/// Entries of our log, the newest, that are told to a site that wants all of it.
const WHOLE_LOG: u64 = 50_000;

impl Room {
    /// A join of a node, for its first user or after a loss. `who`: one of its users, if anybody is there.
    pub(super) fn join_from(
        &mut self,
        peer: &BareJid,
        who: Option<(&Jid, &ResourceRef)>,
        stanza: &Stanza,
        fmuc: &Fmuc,
    ) {
        if let Some(why) = self.cannot_join(peer, fmuc) {
            return self.reject(peer, &why);
        }
        if fmuc.peering && self.put_off_if_busy(peer, || Later::Join(Box::new(stanza.clone()))) {
            return;
        }
        if !fmuc.peering && self.may_ask_at(peer) > self.now.mono {
            return self.put_off(peer);
        }
        // A Warren node joins for everybody who is there: that its first user may not be introduced here is no
        // reason to keep the others out. `occupant_from` below leaves that user out.
        if let Some((user, nick)) = who
            && !fmuc.peering
            && self.may_come(peer, user, nick, Standing::default()).is_none()
        {
            // An Openfire would wait for ever, and keep back all who come after him.
            return self.reject(peer, "this user may not enter");
        }
        if !self.may_enter_from(peer) {
            return self.reject(peer, "this room is for members only, and none of your users is a member");
        }
        if !self.make_place_for(peer) {
            return self.reject(peer, "ten rooms of your site have joined this room already");
        }
        let (join, has) = self.join_of(peer, who.map(|(user, _)| user), fmuc);
        let (head, now) = (self.head, self.now);
        let (flavour, wants_all, h) = (join.flavour, join.wants_all, join.h.clone());
        let fresh = || Peering::new(peer, Direction::Downlink, flavour, head, now);
        let peering = self.peerings.entry(peer.clone()).or_insert_with(fresh);
        let rx_last = peering.joined(join, now);
        let warren = peering.is_warren();
        self.catchups.stop(&Target::Peer(peer.clone()));
        self.save_peering(peer);
        // Times rise in a log: who is here now comes behind all that was said before.
        let (here, changed) = if wants_all { Default::default() } else { self.news_for(peer, fmuc.people.as_ref()) };
        if warren {
            let resumed = El::ns("resumed", ns::WARREN_FMUC)
                .attr("session", self.instance.to_string())
                .attr_opt("h", rx_last.as_deref())
                .attr_opt("p", h);
            self.send_resumed(peer, resumed, fmuc, changed.as_ref());
        }
        // Listing 4: first those who are here, last the joining user itself, as a local join would see it.
        for nick in here {
            self.announce(peer, &nick, false);
        }
        if let Some((user, nick)) = who {
            self.occupant_from(peer, user, nick, stanza, &Fmuc { id: None, p: None, ..fmuc.clone() });
        }
        if let Some(local) =
            who.and_then(|(user, _)| self.occupants.vouched(peer, user)).map(|known| known.nick.clone())
        {
            self.announce_as(peer, &local, false, warren);
            // A Warren node confirms its user when it is done, unless it has left since the join was sent.
            if let Some(peering) = self.peerings.get_mut(peer).filter(|_| warren) {
                peering.doubt(local);
            }
        }
        if let Some(seq) = has {
            return self.catch_up(Target::Peer(peer.clone()), seq);
        }
        // An Openfire throws it away, or shows it as new.
        if !self.is_openfire(peer) {
            self.send_history(peer, stanza);
        }
        self.send_subject(peer);
    }

    /// Why that room may not join, whoever its users are.
    fn cannot_join(&self, peer: &BareJid, fmuc: &Fmuc) -> Option<Cow<'static, str>> {
        if self.is_joining(peer) && !self.yields_to(peer) && !self.is_openfire(peer) {
            return Some("this room is joining yours already (circular federation)".into());
        }
        if let Some(ring) = self.ring_by(peer) {
            return Some(format!("this room has joined yours already by way of {ring} (circular federation)").into());
        }
        if !self.admits(peer) && !self.is_candidate(peer) {
            return Some("this room does not admit yours".into());
        }
        let is_for_replicas = self.is_replica() && !fmuc.replica;
        is_for_replicas.then(|| "this room is a replica, and only replicas may join it: join its primary".into())
    }

    /// A join as the peering takes it, and up to where the node has our log, from us or by another way; `None`: it has nothing.
    fn join_of(&self, peer: &BareJid, user: Option<&Jid>, fmuc: &Fmuc) -> (Joined, Option<Seq>) {
        let h = fmuc.h.as_deref().and_then(|h| Some((self.has_of_ours(peer, h)?, Box::<str>::from(h))));
        let wants_all =
            fmuc.wants_all && self.shares_archive(peer) && !self.config.archive_disabled && !self.is_slow(peer);
        let seen = if wants_all {
            Some(Seq(self.head.0.saturating_sub(WHOLE_LOG)))
        } else {
            self.took_part_since(peer, user).filter(|_| !fmuc.seen.is_empty())
        };
        let seen = seen.map(|since| since.max(self.has_up_to(peer, &fmuc.seen, since, fmuc.replica)));
        let has = h.as_ref().map(|(seq, _)| *seq).max(seen);
        let join = Joined {
            flavour: if fmuc.peering { Flavour::Warren } else { self.plain_flavour(peer) },
            replica: fmuc.replica,
            always: fmuc.always,
            wants_all,
            session: fmuc.session,
            h: h.map(|(_, h)| h),
            has: has.unwrap_or_else(|| self.before_history()),
            stale: self.nicks_of(peer),
        };
        (join, has)
    }

    /// The answer to a join begins: how far each has the other's log, and what else the node has asked about.
    fn send_resumed(&mut self, peer: &BareJid, resumed: El, fmuc: &Fmuc, changed: Option<&Changed>) {
        let above = self.above();
        let mut about = wire::control().child(resumed).child(wire::path(&above));
        if !fmuc.seen.is_empty() {
            about = self.with_seen(about);
        }
        self.send_control(peer, about.children(changed.map(wire::changed)));
        if let Some(peering) = self.peerings.get_mut(peer) {
            peering.set_path(&above);
        }
    }

    /// A plain node can be reached again: who is here, what was said, and the subject.
    pub(super) fn resume(&mut self, peer: &BareJid) {
        self.withdraw(peer, false);
        self.show_all(peer);
        if let Some(after) = self.peerings.get(peer).map(Peering::resync_after) {
            self.catch_up(Target::Peer(peer.clone()), after);
        }
    }

    /// Of two rooms that join each other, the one with the smaller address is joined.
    fn yields_to(&self, peer: &BareJid) -> bool {
        self.jid.as_str() < peer.as_str()
    }

    /// How much of our log a peer has, by its own word: believed if what follows is nothing new to it, or would be shown
    /// to any newcomer. `None`: it is a newcomer itself.
    pub(super) fn has_of_ours(&self, peer: &BareJid, h: &str) -> Option<Seq> {
        let seq = self.position_of(h)?;
        let had = self.peerings.get(peer).is_some_and(|peering| seq >= peering.row().tx_acked);
        (had || seq >= self.before_history()).then_some(seq)
    }

    /// The position before the oldest message that newcomers are shown.
    pub(super) fn before_history(&self) -> Seq {
        let oldest = self.history.since(self.history_begins()).next();
        oldest.map_or(self.head, |logged| Seq(logged.row.seq.0.saturating_sub(1)))
    }

    /// The history as a newcomer would get it, within its limits.
    fn send_history(&mut self, peer: &BareJid, stanza: &Stanza) {
        let limits = stanza.content.find("x", ns::MUC).map(|x| HistoryLimits::read(&x.children())).unwrap_or_default();
        let since = limits.since(self.now.wall).max(self.history_begins());
        let rows: Vec<_> = self
            .history
            .since(since)
            .rev()
            .filter(|logged| !self.has_brought(peer, logged))
            .take(limits.max_stanzas())
            .cloned()
            .collect();
        for logged in rows.iter().rev() {
            if let Payload::Message(message) = &logged.payload {
                self.send_message(peer, logged, message, true);
            }
        }
    }

    /// The joining side has announced everybody: who was not named is gone.
    pub(super) fn synced_by(&mut self, peer: &BareJid, fmuc: &Fmuc) {
        let Some(peering) = self.peerings.get_mut(peer).filter(|peering| peering.state() == PeeringState::Up) else {
            return;
        };
        if fmuc.p.is_some() && fmuc.p != peering.row().rx_last {
            return self.tell(peer, Event::Lost);
        }
        let Some(mut stale) = peering.roster_ends(fmuc.changed.as_ref()) else {
            return self.tell(peer, Event::Lost);
        };
        if let Some(with) = &fmuc.with
            && let Some(confirmed) = self.occupants.vouched(peer, with)
        {
            stale.remove(&confirmed.nick);
        }
        self.sweep(peer, stale);
        let refused = |user| self.standing_here(peer, user, Standing::default()).is_err();
        let stays = self.peerings.get(peer).is_some_and(Peering::is_always_joined);
        if fmuc.with.as_ref().is_some_and(refused) && !self.occupants.any_of_peer(peer) && !stays {
            // Somebody is there, but nobody who may be here: it need not try again soon.
            self.reject(peer, "none of your users may enter this room");
            return self.tell(peer, Event::Empty);
        }
        self.tell_maintenance(peer);
        self.fmuc_left(Some(peer));
    }

    /// We are asked to join again.
    pub(super) fn resync_wanted(&mut self, peer: &BareJid) {
        if !self.is_uplink(peer) {
            return;
        }
        if !self.needs(peer) || !self.is_wanted(peer) {
            // Nobody here, or we have joined another room: the peer may forget our users. What they said comes with the next join.
            return self.say_gone(peer);
        }
        self.tell(peer, Event::Asked);
    }

    /// Asks the joining side to join again: only it can.
    pub(super) fn send_resync(&mut self, peer: &BareJid) {
        let fmuc = wire::control().child(
            El::ns("resync", ns::WARREN_FMUC)
                .attr("session", self.instance.to_string())
                .attr_opt("id", self.peerings.get(peer).and_then(|peering| peering.row().rx_last.clone())),
        );
        self.send_control(peer, fmuc);
    }

    /// Some of what a peer is about to be told is deleted here. As a room says it to clients that come back (XEP-0311 6.2).
    pub(crate) fn say_truncated(&mut self, peer: &BareJid) {
        if self.peerings.get(peer).is_some_and(|peering| peering.is_warren() && !peering.wants_all()) {
            let truncated = El::ns("presence-session", ns::PRESENCE_SESSION).attr("type", "truncated");
            self.send_control(peer, wire::control().child(truncated));
        }
    }

    /// Listing 10.
    pub(super) fn send_left(&mut self, peer: &BareJid) {
        self.send_control(peer, wire::control().child(El::ns("left", ns::FMUC)));
    }

    /// A control stanza: an available presence from bare to bare, which is no occupant's.
    pub(super) fn send_control(&mut self, peer: &BareJid, fmuc: El) {
        let bytes = StanzaWriter::new(PresenceType::Available)
            .from(self.jid.as_str())
            .el(fmuc)
            .finish()
            .to(&Jid::from(peer.clone()));
        self.send_to_peer(peer, bytes);
    }
}
