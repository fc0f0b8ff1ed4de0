//! The room's current place in the federation: its upstream and downstream rooms, and the peer through which each
//! remote occupant is reached.

use std::time::Duration;

use jid::{BareJid, Jid, ResourceRef};
use warren_federation::Policy;
use warren_model::{Flavour, FlavourHint, Now, OutagePolicy, PeeringStatus, Seq};
use warren_xmpp::{IqType, Kind, Stanza, ns};

use super::join::OCCUPANT_QUERY_ID;
use super::{FederationState, Peering, sequence};
use crate::state::{Delivery, Home, Nick, Occupant, Occupants, RoomInfo, RoomLog};

/// A read-only view that combines the configuration with the current peerings and occupants.
#[derive(Clone, Copy)]
pub(crate) struct Topology<'a> {
    pub(super) info: &'a RoomInfo,
    pub(super) state: &'a FederationState,
    pub(super) occupants: &'a Occupants,
}

impl<'a> Topology<'a> {
    pub(crate) fn new(info: &'a RoomInfo, state: &'a FederationState, occupants: &'a Occupants) -> Self {
        Self { info, state, occupants }
    }

    pub(super) fn policy(self) -> Policy<'a> {
        self.info.policy()
    }

    /// Whether a stanza is federation traffic: it comes from a known peer room, or it carries `<fmuc/>` and is not from
    /// a local user. A client that sends `<fmuc/>` is treated like any other client.
    pub(crate) fn is_federation_stanza(self, stanza: &Stanza, from: &Jid) -> bool {
        if self.state.has_peers() && self.state.is_peer(&from.to_bare()) {
            let head = &stanza.head;
            return head.kind() != Kind::Iq
                || from.is_bare() && head.type_ == IqType::Result && head.id.as_deref() == Some(OCCUPANT_QUERY_ID);
        }
        stanza.content.has("fmuc", ns::FMUC)
            && stanza.head.kind() != Kind::Iq
            && self.occupants.nick_of(from).is_none()
            && !self.info.site().home_domains.contains(from.domain().as_str())
            && (stanza.head.kind() == Kind::Presence || self.info.site().peers.contains_key(from.domain().as_str()))
    }

    /// Whether the peer is configured or has been detected as Openfire.
    pub(super) fn is_openfire(self, peer: &BareJid) -> bool {
        self.policy().flavour_hint(peer) == FlavourHint::Openfire
            || self.state.peering(peer).is_some_and(Peering::is_openfire)
    }

    /// The software to assume for a peer whose join lacks Warren's `<peering/>` element: Openfire, or generic XEP-0289.
    pub(super) fn plain_flavour(self, peer: &BareJid) -> Flavour {
        if self.is_openfire(peer) { Flavour::Openfire } else { Flavour::Xep }
    }

    pub(super) fn is_uplink_or_candidate(self, peer: &BareJid) -> bool {
        self.state.has_uplink_to(peer) || self.policy().is_uplink_candidate(peer)
    }

    /// Whether this room may join `peer`: it is a configured and allowed upstream room, and this room is not joined to
    /// a more preferred one.
    pub(super) fn is_eligible_upstream(self, peer: &BareJid) -> bool {
        let joined = |room: &BareJid| self.state.has_uplink_to(room) && self.state.is_up(room);
        self.policy().is_uplink_candidate(peer)
            && self.policy().is_allowed_peer(peer)
            && !self.policy().candidates_preferred_over(peer).any(joined)
    }

    /// Whether the room has an occupant who is local or came through a downstream peer.
    fn has_occupants_in_subtree(self) -> bool {
        self.occupants.any_local() || self.occupants.any_peer(|peer| !self.state.has_uplink_to(peer))
    }

    /// Whether there is a reason to be joined to `peer`.
    pub(super) fn needs_uplink_to(self, peer: &BareJid) -> bool {
        (!self.info.shares().is_cut_off() || self.info.standby() == Some(peer))
            && (self.has_occupants_in_subtree() || self.policy().always_joins(peer))
    }

    /// Whether to request the whole archive when joining `peer`. A room requests it only if it has never completed a
    /// join of any upstream room. After a failover to another upstream room, it therefore fetches only new entries. A
    /// room never requests the archive with the profile `Slow` or `HF`, where the transfer would block all other
    /// traffic to the peer for hours.
    pub(super) fn requests_full_archive(self, peer: &BareJid) -> bool {
        let mut uplinks = self.state.uplinks();
        self.policy().asks_to_stay(peer)
            && self.policy().shares_archive(peer)
            && !self.info.has_slow_profile(peer)
            && self.state.is_peer(peer)
            && uplinks.all(Peering::is_unsynced_uplink)
    }

    /// Whether this room is a replica and `peer` is its upstream room.
    pub(super) fn is_primary(self, peer: &BareJid) -> bool {
        self.info.is_replica() && self.state.has_uplink_to(peer)
    }

    /// Whether `peer` is this replica's primary room and its subject replaces the local one regardless of timestamps.
    ///
    /// The primary's subject normally does. But with the setting `whenCut: Continue`, the replica's users can set a
    /// subject during an outage. The newer subject therefore wins while the rooms recover from an outage (`syncing`).
    pub(super) fn primary_overrides_subject(self, peer: &BareJid, syncing: bool) -> bool {
        self.is_primary(peer) && (!syncing || self.info.outage_policy() == Some(OutagePolicy::Refuse))
    }

    /// Whether this replica can forward a new message to its primary room now or soon. An Openfire primary does not
    /// count, because it never sends messages back to the replica.
    pub(super) fn is_primary_reachable(self) -> bool {
        let is_usable = |peering: &Peering| {
            matches!(peering.status(), PeeringStatus::Joined | PeeringStatus::Degraded | PeeringStatus::Connecting)
        };
        self.state
            .peerings()
            .any(|(peer, peering)| self.is_primary(peer) && !self.is_openfire(peer) && is_usable(peering))
    }

    /// The chain of upstream rooms from this room to the root of the federation tree, nearest first. It is empty if
    /// this room is not joined to any.
    pub(super) fn path_to_root(self) -> Vec<BareJid> {
        let uplink = self.state.peerings().find(|(room, _)| self.state.has_uplink_to(room) && self.state.is_up(room));
        let further = |peering: &Peering| {
            peering.path_to_root().iter().take_while(|room| **room != *self.info.jid()).cloned().collect()
        };
        let rooms = |(room, peering): (&BareJid, &Peering)| [vec![room.clone()], further(peering)].concat();
        uplink.map_or_default(rooms)
    }

    /// Checks whether a join from `peer` would form a cycle, because `peer` is further up in this room's chain of
    /// upstream rooms. If so, returns this room's direct upstream room, which leads to `peer`.
    pub(super) fn cycle_via(self, peer: &BareJid) -> Option<BareJid> {
        let path = self.path_to_root();
        path.iter().skip(1).any(|room| room == peer).then(|| path[0].clone())
    }

    /// The occupant with this JID, if that user joined through a peer other than `peer`.
    pub(super) fn occupant_via_other_peer(self, peer: &BareJid, user: &Jid) -> Option<&'a Occupant> {
        let account = user.to_bare();
        let routes = self.occupants.of_account(&account).filter_map(Occupant::peer).filter(|other| *other != peer);
        routes.filter_map(|other| self.occupants.by_peer_jid(other, user)).min_by_key(|occupant| occupant.peer())
    }

    /// If `user` joined through a peer other than `peer`, returns that other peer and the user's nickname there.
    pub(super) fn route_via_other_peer(self, peer: &BareJid, user: &Jid) -> Option<(BareJid, Nick)> {
        match &self.occupant_via_other_peer(peer, user)?.home {
            Home::Peer { room, nick, .. } => Some((room.clone(), nick.clone())),
            Home::Local => None,
        }
    }

    /// Whether the client `user` has joined both this room and `peer`, and so counts as two occupants here. If
    /// `must_exist` is true, this room must also already list the client as an occupant from `peer` with the nickname
    /// `remote_nick`.
    ///
    /// Always false for a peer without Warren's extensions. When such a peer sends a presence about a local user, it
    /// may just be echoing the presence that this room sent.
    pub(super) fn has_joined_both_sites(
        self,
        peer: &BareJid,
        user: &Jid,
        remote_nick: &ResourceRef,
        must_exist: bool,
    ) -> bool {
        let shown =
            || self.occupants.by_peer_jid(peer, user).is_some_and(|shown| **shown.home_nick() == *remote_nick.as_str());
        let warren = self.state.is_warren(peer);
        warren && self.occupants.by_jid(user).is_some() && (!must_exist || shown())
    }

    /// The nickname of the user on whose behalf this room is joining `peer`. Returns `None` if there is no such user,
    /// or if the user has since left or changed nickname.
    pub(super) fn join_user_nick(self, peer: &BareJid) -> Option<Nick> {
        let (user, nick) = self.state.peering(peer)?.roster.join_user()?;
        let occupant = self.occupants.get(nick).filter(|occupant| occupant.peer() != Some(peer))?;
        (occupant.sessions[0].jid == *user).then(|| nick.clone())
    }

    /// The position in this room's log up to which all upstream peers are known to have the entries. If the room has no
    /// upstream peer yet, returns the end of the log, because older entries are not federated. A join at the end
    /// does not count, because it has triggered the federation.
    pub(super) fn upstream_confirmed_position(self, log: &RoomLog) -> Seq {
        if self.state.conversation.is_some() {
            return Seq(0);
        }
        let confirmed = self
            .state
            .uplinks()
            .map(|peering| peering.send.resync_after())
            .min()
            .or(self.info.shares().confirmed_through());
        confirmed.unwrap_or_else(|| {
            let ends_with_join = self.occupants.iter().any(|occupant| occupant.first_join_seq == log.head());
            Seq(log.head().0.saturating_sub(u64::from(ends_with_join)))
        })
    }

    /// The next time at which this room gives up on an unreachable upstream room and tries a standby.
    fn failover_deadline(self, now: Now) -> Option<Duration> {
        let after = self.info.config().uplink().filter(|uplink| !uplink.standby.is_empty())?.failover_after;
        self.state.uplinks().filter_map(|peering| peering.failover_deadline(after)).filter(|at| *at > now.mono).min()
    }

    /// When the next federation timer expires. The timers are those of each peering, the failover to a standby upstream
    /// room, the timeouts for a replica's pending messages and for an on-demand room's first join, and outage notices.
    pub(crate) fn deadline(self, delivery: &Delivery, now: Now) -> Option<Duration> {
        let due = |(peer, peering): (&BareJid, &Peering)| {
            peering.deadline(self.policy().peer_timers(peer), self.occupants.any_of_peer(peer))
        };
        let others = [
            self.failover_deadline(now),
            sequence::replica_deadline(self, delivery),
            self.state.upstream_deadline(),
            self.state.conversation.as_ref().and_then(|conversation| conversation.deadline()),
            self.state.sharing.deadline(),
            self.state.standby.deadline(),
            self.state.totals.deadline(),
            self.state.receipts.deadline(self),
            self.state.outages.deadline(),
            self.state.disclosure.deadline(),
        ];
        self.state.peerings().filter_map(due).chain(others.into_iter().flatten()).min()
    }
}
