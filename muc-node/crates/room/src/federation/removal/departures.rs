//! Ends the membership of a deleted account, in this room and in the rooms of other sites that keep their own lists
//! (`docs/internals/protocol-fleets.md`).
//!
//! A room confirms a request only after the rooms behind it have. Repeating one is harmless, because the account's site
//! keeps the name reserved until then. A finished departure therefore leaves no record.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use jid::{BareJid, Jid};
use serde::{Deserialize, Serialize};
use warren_federation::wire::{self, DepartureSignal};
use warren_federation::{Record, Retry};
use warren_model::conversation::is_conversation;
use warren_model::{Affiliation, AffiliationRow, Direction, Flavour, RecordRow, RoomRows};
use warren_xmpp::{Condition, PresenceType, Stanza, StanzaError};

use super::Removal;
use crate::erasure::Erasure;
use crate::feature::affiliation;
use crate::federation::PeerEvent;

/// The number of open departures beyond which a room ignores a peer's requests. The peer repeats them later.
const MAX_OPEN_DEPARTURES: usize = 1024;
const MAX_RETRY_DELAY: Duration = Duration::from_hours(1);

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
struct Departure {
    /// The peers that wait for this room's confirmation.
    requesters: BTreeSet<BareJid>,
    /// The peers whose confirmation is missing.
    awaited: BTreeSet<BareJid>,
}

impl Record for Departure {
    const KIND: &str = "departure";
}

#[derive(Debug, Default)]
pub(crate) struct Departures {
    by_user: BTreeMap<BareJid, Departure>,
    retries: BTreeMap<BareJid, Retry>,
}

impl Departures {
    pub(in crate::federation) fn restore(rows: &[RecordRow]) -> Self {
        Self { by_user: Departure::restore(rows).collect(), retries: BTreeMap::new() }
    }

    pub(in crate::federation) fn is_busy(&self) -> bool {
        !self.by_user.is_empty()
    }

    pub(in crate::federation) fn deadline(&self) -> Option<Duration> {
        self.retries.values().filter_map(Retry::deadline).min()
    }

    pub(in crate::federation) fn on_peer_event(&mut self, event: PeerEvent<'_>) {
        // A peer without a timer is asked at once.
        match event {
            PeerEvent::Reachable(site) => self.retries.retain(|peer, _| peer.domain().as_str() != site),
            PeerEvent::SyncStarted(peer, _) => drop(self.retries.remove(peer)),
            PeerEvent::Disconnected(_) | PeerEvent::Resumed | PeerEvent::Removed(_) | PeerEvent::Interrupted(_) => {}
        }
    }
}

/// Whether the deletion of `user` may change a stored room, or the rooms that it is federated with.
pub fn departure_concerns(rows: &RoomRows, user: &BareJid) -> bool {
    let mut config = crate::stored_config(&rows.room.config).unwrap_or_default();
    // A conversation ends with the account's own data.
    !is_conversation(&rows.room.jid)
        && (rows.affiliations.iter().any(|row| row.jid == *user)
            || !rows.peerings.is_empty()
            || config.uplink().is_some()
            || config.has_equal_sites()
            || Erasure::new(user.clone()).redact_config(&mut config))
}

/// The peers of a stored room that have not confirmed the departure of `user`.
pub fn unconfirmed_departure(rows: &RoomRows, user: &BareJid) -> BTreeSet<BareJid> {
    let departure = Departure::restore(&rows.records).find(|(departed, _)| departed == user);
    departure.map_or_default(|(_, departure)| departure.awaited)
}

impl Removal<'_> {
    /// Ends the membership of one of this site's deleted accounts. Returns whether the room had one.
    pub(crate) fn begin_departure(&mut self, user: &BareJid) -> bool {
        let was_member = self.room.affiliations.get(user).is_some_and(|row| row.value >= Affiliation::Member);
        let awaited = self.peers_with_own_lists(user, None);
        self.end_membership(user);
        self.change_departure(user, |departure| departure.awaited.extend(awaited));
        was_member
    }

    /// Stops asking the other sites, because a new account may get the address.
    pub(crate) fn abandon_departure(&mut self, user: &BareJid) {
        self.remove_entry(user, true);
        self.change_departure(user, |departure| departure.awaited.clear());
    }

    /// A copy leaves its source's entry to the source, which keeps it if a manifest declares it.
    fn end_membership(&mut self, user: &BareJid) {
        let shares = self.room.info.shares();
        let has_lost_source = shares.source().is_none() || shares.is_detached();
        self.remove_entry(user, has_lost_source);
        self.room.sharing().forget_invitations(user);
        let mut config = self.room.info.config().clone();
        if Erasure::new(user.clone()).redact_config(&mut config) {
            self.room.info.replace_config(config.into(), &self.room.log, &mut self.room.outbox);
        }
    }

    /// A ban stays, and so do the entries of this room's manifest and groups.
    fn remove_entry(&mut self, user: &BareJid, even_if_offered: bool) {
        let removes_managed = even_if_offered && !self.room.info.is_declared();
        let ends = |row: &AffiliationRow| row.value != Affiliation::Outcast && (!row.managed || removes_managed);
        if self.room.affiliations.get(user).is_some_and(ends) {
            affiliation::set(self.room, user, Affiliation::None, None, None, false);
        }
    }

    /// The rooms to ask. Copies follow this room's list, and the user's site asks all equal sites itself.
    fn peers_with_own_lists(&self, user: &BareJid, requester: Option<&BareJid>) -> BTreeSet<BareJid> {
        let policy = self.policy();
        let mut peers = BTreeSet::new();
        if let Some(source) = self.room.info.shares().source.as_ref().filter(|_| !self.room.info.is_declared()) {
            let is_listed = self.room.affiliations.get(user).is_some_and(|row| row.value >= Affiliation::Member);
            peers.extend(is_listed.then(|| source.room.clone()));
        } else {
            let downstream = self.room.federation.peerings_with_suspended().map(|(_, peering)| peering.row());
            let downstream =
                downstream.filter(|row| row.direction == Direction::Downlink && row.flavour == Flavour::Warren);
            peers.extend(downstream.map(|row| row.peer.clone()));
            peers.extend(policy.uplink_candidates().cloned().chain(policy.equal_rooms()));
        }
        peers.retain(|peer| {
            let is_asked_by_others = requester
                .is_some_and(|requester| peer == requester || policy.is_equal(requester) && policy.is_equal(peer));
            policy.may_be_warren(peer)
                && !self.topology().is_openfire(peer)
                && !self.room.peer_features.offers.is_followed_by(peer)
                && !is_asked_by_others
        });
        peers
    }

    fn change_departure(&mut self, user: &BareJid, change: impl FnOnce(&mut Departure)) {
        let departures = &mut self.room.peer_features.departures;
        let stored = departures.by_user.remove(user);
        let mut departure = stored.clone().unwrap_or_default();
        change(&mut departure);
        for peer in &departure.awaited {
            if stored.as_ref().is_none_or(|stored| !stored.awaited.contains(peer)) {
                departures.retries.remove(peer);
            }
        }
        if !departure.awaited.is_empty() || !departure.requesters.is_empty() {
            departure.save(user, &mut self.room.outbox);
            departures.by_user.insert(user.clone(), departure);
        } else if stored.is_some() {
            Departure::delete(user, &mut self.room.outbox);
        }
    }

    pub(in crate::federation) fn handle_departure_signal(&mut self, peer: &BareJid, signal: &DepartureSignal) {
        match signal {
            DepartureSignal::Request(user) => self.handle_departure_request(peer, user),
            DepartureSignal::Confirmation(user) => {
                if self.room.peer_features.departures.by_user.get(user).is_some_and(|it| it.awaited.contains(peer)) {
                    self.change_departure(user, |departure| departure.awaited.retain(|other| other != peer));
                }
            }
        }
    }

    fn handle_departure_request(&mut self, peer: &BareJid, user: &BareJid) {
        if affiliation::is_domain_entry(user) || is_conversation(self.room.info.jid()) {
            return;
        }
        let departures = &self.room.peer_features.departures.by_user;
        let open = departures.get(user);
        if open.is_some_and(|departure| departure.requesters.contains(peer)) {
            return;
        }
        // A user cannot come here through a peer that may not vouch for them. A request that has come round a cycle is
        // confirmed at once too, because its rooms would otherwise wait for each other.
        if !self.policy().may_vouch(peer, user) || open.is_some_and(|departure| !departure.awaited.is_empty()) {
            return self.send_departure_signal(peer, &DepartureSignal::Confirmation(user.clone()));
        }
        if departures.len() >= MAX_OPEN_DEPARTURES {
            return;
        }
        let awaited = self.peers_with_own_lists(user, Some(peer));
        self.end_membership(user);
        self.change_departure(user, |departure| {
            departure.requesters.insert(peer.clone());
            departure.awaited = awaited;
        });
    }

    /// Stops waiting for a room that does not exist.
    pub(in crate::federation) fn note_missing_room(&mut self, stanza: &Stanza, from: &Jid) {
        if self.room.peer_features.departures.is_busy()
            && stanza.head.type_ == PresenceType::Error
            && from.is_bare()
            && StanzaError::read(&stanza.content).is_some_and(|error| error.condition == Condition::ItemNotFound)
        {
            self.give_up_departures_at(&from.to_bare());
        }
    }

    fn users_awaiting(&self, peer: &BareJid) -> Vec<BareJid> {
        let departures = self.room.peer_features.departures.by_user.iter();
        departures.filter(|(_, departure)| departure.awaited.contains(peer)).map(|(user, _)| user.clone()).collect()
    }

    fn give_up_departures_at(&mut self, peer: &BareJid) {
        for user in self.users_awaiting(peer) {
            // A recovery of the source would otherwise take the entry back from this copy.
            self.remove_entry(&user, true);
            self.change_departure(&user, |departure| departure.awaited.retain(|other| other != peer));
        }
    }

    /// Sends the requests and confirmations that are due. It must follow the update of the offers.
    pub(in crate::federation) fn continue_departures(&mut self) {
        let Departures { by_user, retries } = &mut self.room.peer_features.departures;
        let awaited: BTreeSet<BareJid> = by_user.values().flat_map(|departure| &departure.awaited).cloned().collect();
        retries.retain(|peer, _| awaited.contains(peer));
        for peer in &awaited {
            self.repeat_departure_requests(peer);
        }
        let departures = self.room.peer_features.departures.by_user.iter();
        let finished = departures.filter(|(_, departure)| departure.awaited.is_empty());
        let due = finished.flat_map(|(user, it)| it.requesters.iter().map(move |peer| (user.clone(), peer.clone())));
        // A copy lists the user until it has accepted the next offer.
        let due: Vec<_> = due.filter(|(_, peer)| self.room.peer_features.offers.is_settled_with(peer)).collect();
        for (user, peer) in due {
            self.change_departure(&user, |departure| departure.requesters.retain(|other| *other != peer));
            self.send_departure_signal(&peer, &DepartureSignal::Confirmation(user));
        }
    }

    fn repeat_departure_requests(&mut self, peer: &BareJid) {
        if !self.room.info.site().peers.contains_key(peer.domain().as_str()) {
            return self.give_up_departures_at(peer);
        }
        let timers = self.policy().peer_timers(peer);
        let is_allowed = self.policy().is_allowed_peer(peer);
        let retry = self.room.peer_features.departures.retries.entry(peer.clone()).or_default();
        if !is_allowed {
            return retry.stop();
        }
        if retry.deadline().is_none() {
            retry.start(self.now.mono);
        }
        if retry.poll_with_max_delay(timers, MAX_RETRY_DELAY, self.now.mono) {
            for user in self.users_awaiting(peer) {
                self.send_departure_signal(peer, &DepartureSignal::Request(user));
            }
        }
    }

    fn send_departure_signal(&mut self, peer: &BareJid, signal: &DepartureSignal) {
        if self.policy().is_allowed_peer(peer) {
            self.room.sender().send_control(peer, wire::control_element().child(signal.to_element()));
        }
    }
}
