//! Federation policy: which rooms may join this one, which users a peer may speak for ("vouch for"), and which upstream
//! rooms are configured. Everything is denied by default.

use jid::{BareJid, Jid};
use warren_model::conversation::is_conversation;
use warren_model::sharing::{NotShared, Shareability};
use warren_model::{FlavourHint, PeerConfig, PeerTimers, Uplink};

use super::JoinRefusal;
use super::sharing::all_sites;
use crate::state::RoomInfo;

/// The federation rules that follow from the configuration of a room and its site.
#[derive(Clone, Copy)]
pub(super) struct Policy<'a> {
    pub(super) info: &'a RoomInfo,
}

/// The peers through which a user of another site may take part in the room.
pub(crate) fn peers_for_user<'a>(info: &'a RoomInfo, user: &'a BareJid) -> impl Iterator<Item = &'a PeerConfig> {
    let policy = Policy::of(info);
    let domain = user.domain().as_str();
    let peers = policy.permitted_sites().filter_map(|site| info.site().peers.get(site));
    peers.filter(move |peer| peer.vouch.covers(domain) && !policy.is_own_domain(domain))
}

impl<'a> Policy<'a> {
    pub(super) fn of(info: &'a RoomInfo) -> Self {
        Self { info }
    }

    /// Whether the peer room's domain is on the allow-list and not suspended.
    pub(super) fn is_allowed_peer(self, peer: &BareJid) -> bool {
        let is_allowed = |config: &PeerConfig| self.is_usable(config) && !self.info.shares().has_lapsed_with(config);
        peer.node().is_some() && self.info.site().peers.get(peer.domain().as_str()).is_some_and(is_allowed)
    }

    fn is_usable(self, peer: &PeerConfig) -> bool {
        !peer.suspended && (peer.shares_user_rooms || !is_conversation(self.info.jid()))
    }

    /// The software that the peer runs according to its FederationPeer resource, such as Warren or Openfire.
    pub(super) fn flavour_hint(self, peer: &BareJid) -> FlavourHint {
        if is_conversation(self.info.jid()) {
            return FlavourHint::Warren;
        }
        self.info.site().peers.get(peer.domain().as_str()).map(|config| config.flavour).unwrap_or_default()
    }

    /// Whether the peer is configured as Warren.
    pub(super) fn expects_warren(self, peer: &BareJid) -> bool {
        self.flavour_hint(peer) == FlavourHint::Warren || self.info.follows(peer)
    }

    /// Whether the peer may use Warren's extensions: it is configured as Warren, or its software is left to automatic
    /// detection.
    pub(super) fn may_be_warren(self, peer: &BareJid) -> bool {
        matches!(self.flavour_hint(peer), FlavourHint::Auto | FlavourHint::Warren)
    }

    /// Whether the peer room may join this one.
    pub(super) fn allows_downlink_from(self, peer: &BareJid) -> bool {
        // Refuse the peer if this room is configured to join a different room on the peer's site. This room would then
        // relay messages between two rooms of that site. The site would drop them, because it never accepts its own
        // users' stanzas from another site.
        if self.uplink_candidates().any(|room| room.domain() == peer.domain() && room != peer) {
            return false;
        }
        self.admits_site(peer.domain().as_str())
    }

    /// The domains of the sites that may join this room, or that this room may join, with duplicates.
    pub(super) fn permitted_sites(self) -> impl Iterator<Item = &'a str> {
        let upstream = self.uplink_candidates().filter(move |room| self.is_allowed_peer(room));
        // The hub's admission counts even before the standby has a FederationPeer for the site.
        let delegated =
            self.info.primary().and(self.info.shares().delegation()).into_iter().flat_map(|it| it.sites.keys());
        let downstream =
            self.info.site().peers.keys().map(AsRef::as_ref).filter(move |domain| self.admits_site(domain));
        let upstream = upstream.map(|room| room.domain().as_str()).chain(all_sites::destination(self.info));
        upstream.chain(downstream).chain(delegated.map(AsRef::as_ref))
    }

    /// Whether rooms of the site `domain` may join this room.
    fn admits_site(self, domain: &str) -> bool {
        let Some(config) = self.info.site().peers.get(domain).filter(|config| self.is_usable(config)) else {
            return false;
        };
        let is_offered_to = |ship: &PeerConfig| ship.offers_rooms && self.is_shared_by_configuration(ship);
        let is_offered = || self.info.config().password.is_none() && self.info.site().peers.values().any(is_offered_to);
        self.is_shared_by_configuration(config)
            || self.info.shares().admits(config)
            || self.info.site_terms(domain).is_some()
            || config.is_standby() && is_offered()
    }

    /// Whether the configuration shares this room with a peer. It cannot share a room of another site's users,
    /// and only the hub decides with whom its standby shares a room.
    pub(super) fn is_shared_by_configuration(self, config: &PeerConfig) -> bool {
        if self.info.shares().is_invited_copy() || self.info.shares().delegation().is_some() || config.is_reserve() {
            return false;
        }
        let domain = &*config.domain;
        let listed =
            self.info.config().federation.as_ref().is_some_and(|federation| federation.downlinks.contains(domain));
        listed || self.check_selection(config).is_ok() && !is_conversation(self.info.jid())
    }

    fn check_selection(self, peer: &PeerConfig) -> Result<(), NotShared> {
        Shareability::from(self.info.config()).check(self.info.jid(), peer)
    }

    /// Explains to this site's administrator why [`Self::allows_downlink_from`] is false.
    pub(super) fn refusal_for(self, peer: &BareJid) -> JoinRefusal {
        match self.info.site().peers.get(peer.domain().as_str()).map(|config| self.check_selection(config)) {
            Some(Err(NotShared::JidExposureUndecided)) => JoinRefusal::JidExposureUndecided,
            Some(Err(NotShared::HasPassword)) => JoinRefusal::HasPassword,
            _ => JoinRefusal::RoomNotShared,
        }
    }

    /// Whether the peer may speak for `user`. The user's domain must be allowed by the peer's `vouch` setting, and must
    /// not be one of this site's own domains.
    pub(super) fn may_vouch(self, peer: &BareJid, user: &Jid) -> bool {
        let domain = user.domain().as_str();
        // A user may have a bare JID, for example if the user is a component. But if the domain belongs to a peer's MUC
        // service, a bare JID is a room.
        let is_room = user.is_bare() && self.info.site().peers.contains_key(domain);
        !is_room && self.may_vouch_in(peer, domain)
    }

    /// Whether the peer's `vouch` setting is the only reason why it may not speak for `user`.
    pub(super) fn lacks_vouch(self, peer: &BareJid, user: &Jid) -> bool {
        let domain = user.domain().as_str();
        !self.is_own_domain(domain) && !self.may_vouch_in(peer, domain)
    }

    fn is_own_domain(self, domain: &str) -> bool {
        self.info.site().home_domains.contains(domain) || domain == &*self.info.site().domain
    }

    pub(super) fn may_vouch_in(self, peer: &BareJid, domain: &str) -> bool {
        if self.is_own_domain(domain) {
            return false;
        }
        self.info.site().peers.get(peer.domain().as_str()).is_some_and(|config| config.vouch.covers(domain))
    }

    /// Whether the peer may relay a message with a stanza-id that `room` issued. The peer must be that room, or be
    /// allowed to speak for the room's domain or one of its parent domains.
    pub(super) fn may_relay_ids_of(self, peer: &BareJid, room: &BareJid) -> bool {
        let domain = room.domain().as_str();
        if room == peer {
            return true;
        }
        if self.is_own_domain(domain) {
            return false;
        }
        let parents = domain.match_indices('.').map(|(at, _)| &domain[at + 1..]);
        std::iter::once(domain).chain(parents).any(|domain| self.may_vouch_in(peer, domain))
    }

    pub(super) fn peer_timers(self, peer: &BareJid) -> PeerTimers {
        self.info.site().peers.get(peer.domain().as_str()).map(|config| config.timers).unwrap_or_default()
    }

    /// Whether the peer is configured with `sharesArchive`, which permits transferring a room's whole archive between
    /// the two sites.
    pub(super) fn shares_archive(self, peer: &BareJid) -> bool {
        self.info.site().peers.get(peer.domain().as_str()).is_some_and(|config| config.shares_archive)
            && !is_conversation(self.info.jid())
    }

    /// The configured upstream rooms, in order of preference.
    pub(super) fn uplink_candidates(self) -> impl Iterator<Item = &'a BareJid> {
        self.info.config().uplink().into_iter().flat_map(Uplink::candidates).chain(self.info.standby())
    }

    pub(super) fn is_uplink_candidate(self, peer: &BareJid) -> bool {
        self.uplink_candidates().any(|candidate| candidate == peer)
    }

    /// The configured upstream rooms that are preferred over `peer`.
    pub(super) fn candidates_preferred_over(self, peer: &BareJid) -> impl Iterator<Item = &'a BareJid> {
        self.uplink_candidates().take_while(move |candidate| *candidate != peer)
    }

    /// Whether to stay joined to `peer` while this room is empty. Only Warren peers support that.
    pub(super) fn always_joins(self, peer: &BareJid) -> bool {
        self.info.config().joins_always() && self.is_uplink_candidate(peer) && self.expects_warren(peer)
    }

    /// Whether this room is a copy that has stopped joining its source `peer`.
    pub(super) fn is_detached_from(self, peer: &BareJid) -> bool {
        self.info.shares().is_cut_off() && self.is_uplink_candidate(peer)
    }

    pub(super) fn has_standby_uplink(self) -> bool {
        self.info.config().uplink().is_some_and(|uplink| !uplink.standby.is_empty())
    }

    /// Breaks the tie between two rooms that join each other: the one with the smaller address becomes the upstream
    /// room.
    pub(super) fn wins_upstream_tiebreak(self, peer: &BareJid) -> bool {
        self.info.jid().as_str() < peer.as_str()
    }

    pub(super) fn on_demand_target(self) -> Option<&'a BareJid> {
        self.uplink_candidates().next().filter(|_| self.info.is_on_demand())
    }
}
