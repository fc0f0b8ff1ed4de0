//! Federation policy: which rooms may join this one, which users a peer may speak for ("vouch for"), and which upstream
//! rooms are configured. Everything is denied by default.

use jid::{BareJid, Jid};
use warren_model::conversation::is_conversation;
use warren_model::sharing::{NotShared, Shareability};
use warren_model::{FlavourHint, PeerConfig, PeerTimers, RoomConfig, Uplink};

use crate::restriction::Mismatch;
use crate::sharing::{Shares, SiteTerms};
use crate::{JoinRefusal, Restriction, Site, hosting_hub};

/// The federation rules that follow from the configuration of a room and its site.
#[derive(Clone, Copy)]
pub struct Policy<'a> {
    /// The room's address.
    pub room: &'a BareJid,
    pub config: &'a RoomConfig,
    pub site: &'a Site,
    pub shares: &'a Shares,
    /// The result of [`Shares::standby`].
    pub standby: Option<&'a BareJid>,
}

/// The peers through which a user of another site may take part in the room.
pub fn peers_for_user<'a>(policy: Policy<'a>, user: &'a BareJid) -> impl Iterator<Item = &'a PeerConfig> {
    let domain = user.domain().as_str();
    let peers = policy.permitted_sites().filter_map(|site| policy.site.peers.get(site));
    peers.filter(move |peer| peer.vouch.covers(domain) && !policy.is_own_domain(domain))
}

impl<'a> Policy<'a> {
    /// The hub's room, if this is the copy on that hub's standby.
    pub fn primary(self) -> Option<&'a BareJid> {
        self.shares.primary(self.site)
    }

    /// Whether `peer` is this copy's source, or stands by for it.
    pub fn follows(self, peer: &BareJid) -> bool {
        self.shares.source() == Some(peer) || self.standby == Some(peer)
    }

    /// The terms on which the site `domain` may join this standby's copy.
    pub fn site_terms(self, domain: &str) -> Option<&'a SiteTerms> {
        self.primary().and(self.shares.delegation())?.sites.get(domain)
    }

    /// The hub to which a room for all sites is waiting to move.
    pub fn destination(self) -> Option<&'a str> {
        if self.config.owners.all_sites && self.config.uplink().is_none() {
            hosting_hub(self.site).map(|hub| &*hub.domain)
        } else {
            None
        }
    }

    /// Whether the peer room's domain is on the allow-list and not suspended.
    pub fn is_allowed_peer(self, peer: &BareJid) -> bool {
        let is_allowed = |config: &PeerConfig| self.is_usable(config) && !self.shares.has_lapsed_with(config);
        peer.node().is_some() && self.site.peers.get(peer.domain().as_str()).is_some_and(is_allowed)
    }

    fn is_usable(self, peer: &PeerConfig) -> bool {
        !peer.suspended
            && (peer.shares_user_rooms || !is_conversation(self.room))
            && (!peer.is_equal || self.config.has_equal_sites())
    }

    /// Whether this room is on the equal sites, and `peer` is on another of them. That site is trusted fully.
    pub fn is_equal(self, peer: &BareJid) -> bool {
        self.config.has_equal_sites() && self.config_of(peer).is_some_and(|config| config.is_equal)
    }

    /// Whether this room is on the equal sites, and `user` has an account on this one or another. The users of another
    /// site are known only if the domain of its rooms is directly below theirs, as the charts set it up.
    pub fn is_user_of_equal_site(self, user: &BareJid) -> bool {
        let domain = user.domain().as_str();
        let has_user = |peer: &PeerConfig| peer.domain.split_once('.').is_some_and(|(_, parent)| parent == domain);
        self.config.has_equal_sites()
            && (self.site.home_domains.contains(domain)
                || self.site.peers.values().any(|peer| peer.is_equal && has_user(peer)))
    }

    /// The further accounts that the same person has on this site and on the room's equal sites.
    pub fn other_accounts_of(self, user: &BareJid) -> Vec<BareJid> {
        if self.is_user_of_equal_site(user) { self.site.namesakes_on_equal_sites(user) } else { Vec::new() }
    }

    /// The addresses that this room has on the other equal sites.
    pub fn equal_rooms(self) -> impl Iterator<Item = BareJid> {
        let sites = self.site.peers.values().filter(move |peer| peer.is_equal && self.config.has_equal_sites());
        sites.filter_map(move |peer| BareJid::new(&format!("{}@{}", self.room.node()?, peer.domain)).ok())
    }

    /// The software that the peer runs according to its FederationPeer resource, such as Warren or Openfire.
    pub fn flavour_hint(self, peer: &BareJid) -> FlavourHint {
        if is_conversation(self.room) {
            return FlavourHint::Warren;
        }
        self.site.peers.get(peer.domain().as_str()).map_or_default(|config| config.flavour)
    }

    /// Whether the peer is configured as Warren.
    pub fn expects_warren(self, peer: &BareJid) -> bool {
        self.flavour_hint(peer) == FlavourHint::Warren || self.follows(peer)
    }

    /// Whether the peer may use Warren's extensions: it is configured as Warren, or its software is left to automatic
    /// detection.
    pub fn may_be_warren(self, peer: &BareJid) -> bool {
        matches!(self.flavour_hint(peer), FlavourHint::Auto | FlavourHint::Warren)
    }

    /// What this room states to `peer`. A copy gets its restriction from its source, and a conversation has its
    /// members.
    pub fn restriction_for(self, peer: &BareJid) -> Option<Restriction> {
        let is_copy = self.follows(peer) || self.awaits_first_offer();
        (!is_copy && !is_conversation(self.room)).then(|| Restriction::of(self.config))
    }

    /// A new copy joins with its [first configuration](crate::sharing::copy::initial_config), which admits no user.
    fn awaits_first_offer(self) -> bool {
        self.shares.source.is_none()
            && self.config.members_only
            && self.config.joins_always()
            && self.config.owners.user_created.as_ref().is_some_and(|it| it.by.is_none() && !it.on_demand)
    }

    /// Compares this room's restriction with the one that `peer` has stated.
    pub fn mismatch_with(self, peer: &BareJid, stated: Option<Restriction>) -> Option<Mismatch> {
        let stated = stated?;
        let own = self.restriction_for(peer)?;
        (own != stated).then_some(Mismatch { own, peer: stated })
    }

    /// Whether the peer room may join this one.
    pub fn allows_downlink_from(self, peer: &BareJid) -> bool {
        // Refuse the peer if this room is configured to join a different room on the peer's site. This room would then
        // relay messages between two rooms of that site. The site would drop them, because it never accepts its own
        // users' stanzas from another site.
        if self.uplink_candidates().any(|room| room.domain() == peer.domain() && room != peer) {
            return false;
        }
        self.admits_site(peer.domain().as_str())
    }

    /// The domains of the sites that may join this room, or that this room may join, with duplicates.
    pub fn permitted_sites(self) -> impl Iterator<Item = &'a str> {
        let upstream = self.uplink_candidates().filter(move |room| self.is_allowed_peer(room));
        // The hub's admission counts even before the standby has a FederationPeer for the site.
        let delegated = self.primary().and(self.shares.delegation()).into_iter().flat_map(|it| it.sites.keys());
        let downstream = self.site.peers.keys().map(AsRef::as_ref).filter(move |domain| self.admits_site(domain));
        let upstream = upstream.map(|room| room.domain().as_str()).chain(self.destination());
        upstream.chain(downstream).chain(delegated.map(AsRef::as_ref))
    }

    /// Whether rooms of the site `domain` may join this room.
    fn admits_site(self, domain: &str) -> bool {
        let Some(config) = self.site.peers.get(domain).filter(|config| self.is_usable(config)) else {
            return false;
        };
        let is_offered_to = |ship: &PeerConfig| ship.offers_rooms && self.is_shared_by_configuration(ship);
        let is_offered = || self.config.password.is_none() && self.site.peers.values().any(is_offered_to);
        self.is_shared_by_configuration(config)
            || self.shares.admits(config)
            || self.site_terms(domain).is_some()
            || config.is_standby() && is_offered()
    }

    /// Whether the configuration shares this room with a peer. It cannot share a room of another site's users,
    /// and only the hub decides with whom its standby shares a room.
    pub fn is_shared_by_configuration(self, config: &PeerConfig) -> bool {
        if self.shares.is_invited_copy() || self.shares.delegation().is_some() || config.is_reserve() {
            return false;
        }
        let domain = &*config.domain;
        let listed = self.config.federation.as_ref().is_some_and(|federation| federation.downlinks.contains(domain));
        listed || self.check_selection(config).is_ok() && !is_conversation(self.room)
    }

    fn check_selection(self, peer: &PeerConfig) -> Result<(), NotShared> {
        Shareability::from(self.config).check(self.room, peer)
    }

    /// Explains to this site's administrator why [`Self::allows_downlink_from`] is false.
    pub fn refusal_for(self, peer: &BareJid) -> JoinRefusal {
        match self.site.peers.get(peer.domain().as_str()).map(|config| self.check_selection(config)) {
            Some(Err(NotShared::JidExposureUndecided)) => JoinRefusal::JidExposureUndecided,
            Some(Err(NotShared::HasPassword)) => JoinRefusal::HasPassword,
            _ => JoinRefusal::RoomNotShared,
        }
    }

    /// Whether the peer may speak for `user`. The user's domain must be allowed by the peer's `vouch` setting, and must
    /// not be one of this site's own domains.
    pub fn may_vouch(self, peer: &BareJid, user: &Jid) -> bool {
        let domain = user.domain().as_str();
        // A user may have a bare JID, for example if the user is a component. But if the domain belongs to a peer's MUC
        // service, a bare JID is a room.
        let is_room = user.is_bare() && self.site.peers.contains_key(domain);
        !is_room && self.may_vouch_in(peer, domain)
    }

    /// Whether the peer's `vouch` setting is the only reason why it may not speak for `user`.
    pub fn lacks_vouch(self, peer: &BareJid, user: &Jid) -> bool {
        let domain = user.domain().as_str();
        !self.is_own_domain(domain) && !self.may_vouch_in(peer, domain)
    }

    fn is_own_domain(self, domain: &str) -> bool {
        self.site.home_domains.contains(domain) || domain == &*self.site.domain
    }

    pub fn may_vouch_in(self, peer: &BareJid, domain: &str) -> bool {
        if self.is_own_domain(domain) {
            return false;
        }
        self.site.peers.get(peer.domain().as_str()).is_some_and(|config| config.vouch.covers(domain))
    }

    /// Whether the peer may relay a message with a stanza-id that `room` issued. The peer must be that room, or be
    /// allowed to speak for the room's domain or one of its parent domains.
    pub fn may_relay_ids_of(self, peer: &BareJid, room: &BareJid) -> bool {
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

    pub fn peer_timers(self, peer: &BareJid) -> PeerTimers {
        self.site.peers.get(peer.domain().as_str()).map_or_default(|config| config.timers)
    }

    /// Whether the peer is configured with `sharesArchive`, which permits transferring a room's whole archive between
    /// the two sites.
    pub fn shares_archive(self, peer: &BareJid) -> bool {
        self.site.peers.get(peer.domain().as_str()).is_some_and(|config| config.shares_archive)
            && !is_conversation(self.room)
    }

    /// The configured upstream rooms, in order of preference.
    pub fn uplink_candidates(self) -> impl Iterator<Item = &'a BareJid> {
        self.config.uplink().into_iter().flat_map(Uplink::candidates).chain(self.standby)
    }

    pub fn is_uplink_candidate(self, peer: &BareJid) -> bool {
        self.uplink_candidates().any(|candidate| candidate == peer)
    }

    /// The configured upstream rooms that are preferred over `peer`.
    pub fn candidates_preferred_over(self, peer: &BareJid) -> impl Iterator<Item = &'a BareJid> {
        self.uplink_candidates().take_while(move |candidate| *candidate != peer)
    }

    /// Whether this room asks `peer` to keep their peering while it is empty. Other software ignores the request.
    pub fn asks_to_stay(self, peer: &BareJid) -> bool {
        (self.config.joins_always() || self.has_uplink_from_form())
            && self.is_uplink_candidate(peer)
            && self.may_be_warren(peer)
    }

    /// Whether an administrator has given a user's room an uplink in its configuration form.
    pub fn has_uplink_from_form(self) -> bool {
        self.config.uplink().is_some_and(|uplink| !uplink.always)
            && self.config.owners.user_created.as_ref().is_some_and(|it| it.by.is_some() && !it.on_demand)
    }

    /// Whether to stay joined to `peer` while this room is empty. Only Warren peers support that.
    pub fn always_joins(self, peer: &BareJid) -> bool {
        self.asks_to_stay(peer)
            && (self.expects_warren(peer) || self.site.protocols.contains_key(peer.domain().as_str()))
    }

    /// Whether this room is a copy that has stopped joining its source `peer`.
    pub(super) fn is_detached_from(self, peer: &BareJid) -> bool {
        self.shares.is_cut_off() && self.is_uplink_candidate(peer)
    }

    pub fn has_standby_uplink(self) -> bool {
        self.config.uplink().is_some_and(|uplink| !uplink.standby.is_empty())
    }

    /// Breaks the tie between two rooms that join each other: the one with the smaller address becomes the upstream
    /// room.
    pub fn wins_upstream_tiebreak(self, peer: &BareJid) -> bool {
        self.room.as_str() < peer.as_str()
    }

    pub fn on_demand_target(self) -> Option<&'a BareJid> {
        self.uplink_candidates()
            .next()
            .filter(|_| self.config.owners.user_created.as_ref().is_some_and(|it| it.on_demand))
    }

    /// Whether `peer` is on this hub's standby.
    pub fn is_own_standby(self, peer: &BareJid) -> bool {
        self.config_of(peer).is_some_and(PeerConfig::is_standby)
    }

    /// Whether this site and that of `peer` are a hub and its standby, in either order.
    pub fn is_standby_pair(self, peer: &BareJid) -> bool {
        self.config_of(peer).is_some_and(|config| config.is_standby() || config.is_primary())
    }

    /// Whether this site and that of `peer` are a ship and the standby, in either order.
    pub fn is_reserve(self, peer: &BareJid) -> bool {
        self.standby == Some(peer) || self.primary().is_some_and(|hub| hub != peer)
    }

    /// Whether this site is a standby, has one, or follows a hub that has one.
    pub fn is_in_standby_fleet(self) -> bool {
        self.site.peers.values().any(|peer| peer.standby.is_some())
    }

    /// Whether the site of `peer` vouches for `user` more specifically than any other, apart from a hub's standby.
    /// Among equals, that is the site whose rooms are at a subdomain of the user's domain.
    pub fn is_site_of(self, peer: &BareJid, user: &BareJid) -> bool {
        let domain = user.domain().as_str();
        let rank = |config: &PeerConfig| {
            let is_subdomain = config.domain.split_once('.').is_some_and(|(_, parent)| parent == domain);
            Some((config.vouch.specificity(domain)?, is_subdomain))
        };
        let Some(own) = self.config_of(peer) else { return false };
        let mut others = self.site.peers.values().filter(|it| it.domain != own.domain && !it.is_standby());
        rank(own).is_some() && others.all(|other| rank(other) < rank(own))
    }

    fn config_of(self, peer: &BareJid) -> Option<&'a PeerConfig> {
        self.site.peers.get(peer.domain().as_str())
    }
}
