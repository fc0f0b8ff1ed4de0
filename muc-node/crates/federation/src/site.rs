//! The configuration of the site, as far as rooms need it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use jid::{BareJid, Jid};
use warren_model::backlog::BacklogLimits;
use warren_model::config::ServiceTimers;
use warren_model::people::People;
use warren_model::recovery::Recovery;
use warren_model::{
    Ban, Blocklists, DomainSet, FilesConfig, GUEST_PREFIX, Group, Groups, PeerConfig, Retention, RoomCreation, Secret,
    ServiceBans, ServiceLimits, Staff, UnixMs, Vouch,
};

/// The site-wide configuration that rooms need. All rooms share one instance, which is replaced on every change.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Site {
    /// The domain of the rooms.
    pub domain: Box<str>,
    /// The domains of the site's own users. Other sites may not relay stanzas on behalf of these users.
    pub home_domains: BTreeSet<Box<str>>,
    /// The other sites that may share rooms with this one, keyed by the domain of their room service.
    pub peers: BTreeMap<Box<str>, PeerConfig>,
    /// The names of the equal sites, including this one, by the domain of their rooms.
    pub equal_site_names: BTreeMap<Box<str>, Box<str>>,
    /// For each peer with the profile `Auto` and a measured bearer, the largest file that arrives quickly.
    pub quick_file_bytes: BTreeMap<Box<str>, u64>,
    /// The [protocol number](crate::protocol) of each peer that has shown itself to be Warren.
    pub protocols: BTreeMap<Box<str>, u32>,
    /// Timeouts and grace periods.
    pub timers: ServiceTimers,
    /// Rate and size limits.
    pub limits: ServiceLimits,
    /// Which users may create a room by joining an unused address.
    pub room_creation: RoomCreation,
    /// How long user-created rooms keep their messages, and how many. `None` while the site has no MucService.
    pub retention: Option<Retention>,
    /// Whether user-created rooms have their archive disabled.
    pub archive_disabled: bool,
    /// The service's administrators and contact addresses.
    pub staff: Staff,
    /// The end of the announced maintenance window, if there is one.
    pub maintenance_until: Option<UnixMs>,
    /// The users and domains that are banned from all rooms.
    pub bans: ServiceBans,
    /// The domain of the site's direct users, if it has any.
    pub direct_domain: Option<Box<str>>,
    /// See [`warren_model::ClientsConfig::open_to`].
    pub open_to: Option<DomainSet>,
    /// The domains that the manifests of declared rooms name, apart from those of tenants.
    pub domains_of_rooms: DomainSet,
    /// Whether the site sends push notifications to its direct users.
    pub has_push: bool,
    /// The groups of the direct users. While this is `None`, rooms keep the affiliations that groups have granted.
    pub groups: Option<Arc<Groups>>,
    /// The addresses that the direct users block. `None` until the node has read them.
    pub blocklists: Option<Arc<Blocklists>>,
    /// The names and the people of this site and of the others in its fleet.
    pub people: Arc<People>,
    /// The limits for files and their base URL, if the site stores any.
    pub files: Option<FilesConfig>,
    /// The key with which a room recognises the uploader of a file.
    pub file_key: Secret,
    /// The last trusted time, while deletion by age is paused after a jump of the clock.
    pub expiry_paused_at: Option<UnixMs>,
    /// The open recovery from the peers.
    pub recovery: Option<Recovery>,
}

impl Site {
    /// The time at which to measure an age that deletes something, if the wall clock shows `now`.
    pub fn expiry_time(&self, now: UnixMs) -> UnixMs {
        self.expiry_paused_at.map_or(now, |paused_at| paused_at.min(now))
    }

    /// The protocol number of the peer `domain`, if it differs from this site's.
    pub fn other_protocol(&self, domain: &str) -> Option<u32> {
        self.protocols.get(domain).copied().filter(|number| *number != crate::protocol::NUMBER)
    }

    /// How much each room retains for the peer `domain`. Nothing expires while the two sites wait for an upgrade.
    pub fn backlog_limits(&self, domain: &str) -> Option<BacklogLimits> {
        let peer = self.peers.get(domain).filter(|peer| !peer.suspended)?;
        let unlimited = BacklogLimits { max_age: Duration::MAX, max_messages: u64::MAX, max_bytes: u64::MAX };
        Some(if self.other_protocol(domain).is_some() { unlimited } else { peer.backlog })
    }

    /// Whether the link to the room `peer` has the profile `Auto`, and has changed between slow and fast since `old`.
    pub fn has_changed_bearer(&self, old: &Self, peer: &BareJid) -> bool {
        let configs = old.peers.get(peer.domain().as_str()).zip(self.peers.get(peer.domain().as_str()));
        configs.is_some_and(|(old, new)| old.auto.is_some() && new.auto.is_some() && old.slow != new.slow)
    }

    /// Whether `user` is a guest of this site. Guests have addresses in a home domain, but not the rights of its users.
    pub fn is_guest(&self, user: &Jid) -> bool {
        user.as_str().starts_with(GUEST_PREFIX) && self.direct_domain.as_deref() == Some(user.domain().as_str())
    }

    /// The service administrators, by address and by group.
    pub fn admins(&self) -> impl Iterator<Item = &BareJid> {
        self.staff.admins.iter().chain(self.groups.iter().flat_map(|groups| groups.members(&Group::Admins)))
    }

    /// Whether `user` is a service administrator.
    pub fn is_admin(&self, user: &BareJid) -> bool {
        self.staff.admins.contains(user)
            || self.groups.as_ref().is_some_and(|groups| groups.members(&Group::Admins).contains(user))
    }

    /// Whether `user` is a direct user other than a guest.
    pub fn is_account(&self, user: &Jid) -> bool {
        self.direct_domain.as_deref() == Some(user.domain().as_str()) && !self.is_guest(user)
    }

    /// Whether `user` is one of the site's own users.
    pub fn is_home_user(&self, user: &Jid) -> bool {
        self.home_domains.contains(user.domain().as_str()) && !self.is_guest(user)
    }

    /// Whether `user` may use the rooms without an affiliation. A site with its own accounts is closed to other domains.
    pub fn is_open_to(&self, user: &BareJid) -> bool {
        let domain = user.domain().as_str();
        self.direct_domain.as_deref().is_none_or(|direct| direct == domain)
            || self.home_domains.contains(domain)
            || *self.domain == *domain
            || self.open_to.as_ref().is_some_and(|domains| domains.covers(domain))
            || self.is_admin(user)
    }

    /// The other addresses with the localpart of `user`, in the user domains of this site and of its equal sites.
    pub fn namesakes_on_equal_sites(&self, user: &BareJid) -> Vec<BareJid> {
        let Some(name) = user.node() else { return Vec::new() };
        let equal_sites = self.peers.values().filter(|peer| peer.is_equal);
        let parents = equal_sites.filter_map(|peer| Some(peer.domain.split_once('.')?.1));
        let domains = self.home_domains.iter().map(|domain| &**domain).chain(parents);
        let others = domains.filter(|domain| *domain != user.domain().as_str());
        others.filter_map(|domain| BareJid::new(&format!("{name}@{domain}")).ok()).collect()
    }

    /// Whether an administrator has written `domain`, or a suffix that covers it, in a manifest.
    pub fn names(&self, domain: &str) -> bool {
        self.home_domains.contains(domain)
            || self.peers.contains_key(domain)
            || self.peers.values().any(|peer| peer.vouch != Vouch::Any && peer.vouch.covers(domain))
            || self.staff.admins.iter().any(|admin| admin.domain().as_str() == domain)
            || self.open_to.as_ref().is_some_and(|domains| domains.names(domain))
            || self.domains_of_rooms.names(domain)
    }

    /// The service-wide ban of a user whose address this site has authenticated. The service's administrators are
    /// exempt.
    pub fn ban_of_local_user(&self, user: &Jid) -> Option<&Ban> {
        self.bans.covering(user).filter(|_| !self.is_admin(&user.to_bare()))
    }
}

pub fn is_hub(site: &Site) -> bool {
    site.peers.values().any(PeerConfig::gets_public_rooms)
}

pub fn hosting_hub(site: &Site) -> Option<&PeerConfig> {
    if is_hub(site) { None } else { site.peers.values().find(|peer| peer.hosts_public_rooms()) }
}

/// Whether the site `domain` is no longer a peer.
pub fn is_gone(domain: &str, site: &Site) -> bool {
    let peer = site.peers.get(domain);
    peer.is_none_or(|peer| peer.streams.pairing.as_ref().is_some_and(|pairing| pairing.policy.is_revoked))
}
