//! The part of a hub's offer that lets its standby admit the same sites and users as the hub does.

use std::collections::{BTreeMap, BTreeSet};

use jid::BareJid;
use serde::{Deserialize, Serialize};
use warren_model::{Affiliation, PeerConfig, RemoteKick, RemoteModeration, RemotePolicy, ServiceBans, UnixMs};
use warren_xmpp::{ChildRef, El};

use super::ending::Detachment;
use super::offers::Offer;
use super::terms::address;
use super::{CopyKind, Offers, Shares, copy};
use crate::feature::leave;
use crate::federation::Federation;
use crate::federation::feature::PeerFeature;
use crate::federation::versioned::Version;
use crate::io::Site;
use crate::payload::{Cause, Leave};

/// The maximum number of sites in one delegation.
const MAX_SITES: usize = 4096;

const MODERATION: [(RemoteModeration, &str); 3] =
    [(RemoteModeration::Honour, "honour"), (RemoteModeration::Hide, "hide"), (RemoteModeration::Ignore, "ignore")];

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Delegation {
    /// The sites that may join, by the domain of their rooms.
    pub sites: BTreeMap<Box<str>, SiteTerms>,
    /// The users and domains that are banned from the hub's whole service.
    pub bans: BTreeSet<BareJid>,
    /// Each site decides on the membership and the voice of its users.
    pub trusts_sites: bool,
    /// The hub also shares the room with the standby's own users.
    pub admits_users: bool,
}

/// The terms on which one site takes part.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct SiteTerms {
    /// The latest version of the site's own offer that has taken access from somebody.
    pub requires: Version,
    /// The site may read the messages after this time.
    pub since: UnixMs,
    /// The effect of the site's moderators.
    pub remote: RemotePolicy,
}

impl Delegation {
    pub(crate) fn bans(&self, user: &BareJid) -> bool {
        !self.bans.is_empty()
            && (self.bans.contains(user) || self.bans.contains(&BareJid::from_parts(None, user.domain())))
    }

    pub(super) fn items(&self) -> impl Iterator<Item = El> {
        let flags = El::new("delegation")
            .attr_opt("trust", self.trusts_sites.then_some("true"))
            .attr_opt("users", self.admits_users.then_some("true"));
        let sites = self.sites.iter().map(|(domain, terms)| {
            let moderation = MODERATION.iter().find(|(value, _)| *value == terms.remote.moderation);
            El::new("site")
                .attr("jid", &**domain)
                .attr("requires", terms.requires.to_string())
                .attr("since", terms.since.0.to_string())
                .attr_opt("kick", (terms.remote.kick == RemoteKick::Ignore).then_some("ignore"))
                .attr_opt("moderation", moderation.map(|(_, name)| name))
        });
        let bans = self.bans.iter().map(|user| El::new("service-ban").attr("jid", user.as_str()));
        std::iter::once(flags).chain(sites).chain(bans)
    }

    /// Adds one of [`Self::items`]. Returns `None` if it is malformed, or one too many.
    pub(super) fn read_item(&mut self, item: &ChildRef<'_>) -> Option<()> {
        match item.name {
            "site" => {
                let moderation = item.attr("moderation")?;
                let remote = RemotePolicy {
                    kick: if item.attr("kick").is_some() { RemoteKick::Ignore } else { RemoteKick::Honour },
                    moderation: MODERATION.iter().find(|(_, name)| moderation == *name)?.0,
                    moderation_unset: false,
                };
                let requires = item.attr("requires")?.parse().ok()?;
                let since = UnixMs(item.attr("since")?.parse().ok()?);
                self.sites
                    .insert(address(item, "jid")?.domain().as_str().into(), SiteTerms { requires, since, remote });
            }
            "service-ban" => self.bans.extend([address(item, "jid")?]),
            _ => {
                self.trusts_sites = item.attr("trust").is_some();
                self.admits_users = item.attr("users").is_some();
            }
        }
        (self.sites.len() <= MAX_SITES && self.bans.len() <= ServiceBans::MAX_ENTRIES).then_some(())
    }
}

impl Shares {
    /// Whether the room is here only as a standby's copy, and so admits no local user.
    pub(crate) fn is_closed_to_users(&self) -> bool {
        self.delegation.as_ref().is_some_and(|delegation| !delegation.admits_users)
    }

    /// The last delegation that a standby's copy has received. It outlasts a withdrawal, which must not open the room.
    pub(crate) fn delegation(&self) -> Option<&Delegation> {
        self.delegation.as_ref()
    }

    pub(in crate::federation) fn original_session(&self) -> Option<&str> {
        self.source.as_ref()?.original().map(String::as_str)
    }

    /// Whether the source is a rebuilt room that continues the original one.
    pub(in crate::federation) fn follows_recovered_hub(&self) -> bool {
        self.source.as_ref().is_some_and(|source| source.kind == CopyKind::Followed && source.origin.is_some())
    }

    /// The source of a copy of a hub's room, unless the hub has ended the sharing.
    fn followed_room(&self) -> Option<&BareJid> {
        let source = self.active_source()?;
        (source.kind == CopyKind::Followed && source.detachment != Some(Detachment::Released)).then_some(&source.room)
    }

    /// The hub's room, if this is its standby's copy.
    pub(crate) fn primary(&self, site: &Site) -> Option<&BareJid> {
        self.followed_room().filter(|hub| site.peers.get(hub.domain().as_str()).is_some_and(PeerConfig::is_primary))
    }

    /// The standby's copy, if this is a ship's.
    pub(crate) fn standby(&self, site: &Site) -> Option<BareJid> {
        let source = self.followed_room()?;
        let hub = site.peers.get(source.domain().as_str()).filter(|hub| hub.subscribe && !hub.suspended)?;
        let standby = site.peers.values().find(|peer| peer.standby_of() == Some(&*hub.domain) && !peer.suspended)?;
        copy::address(source, CopyKind::Followed, &standby.domain, site)
    }
}

impl PeerFeature<'_, Offers> {
    /// Whether `copy` is the standby's copy of one of this hub's rooms.
    pub(super) fn needs_delegation(&self, copy: &BareJid) -> bool {
        self.policy().is_own_standby(copy) && copy::kind_at(copy, self.room.info.site()) == CopyKind::Followed
    }

    pub(super) fn offers_to_ships(&self) -> impl Iterator<Item = (&BareJid, &Offer)> {
        self.state.by_copy.iter().filter(|(copy, offer)| {
            offer.is_current()
                && !self.policy().is_own_standby(copy)
                && copy::kind_at(copy, self.room.info.site()) == CopyKind::Followed
        })
    }

    pub(super) fn delegation_for(&self, standby: &BareJid) -> Delegation {
        let info = self.room.info;
        let sites = self.offers_to_ships().filter_map(|(copy, offer)| {
            // A suspended site has no admission.
            let since = self.room.federation.lineage.admission(copy)?.since();
            let terms = SiteTerms { requires: offer.narrowed_at, since, remote: info.remote_policy(copy) };
            Some((copy.domain().as_str().into(), terms))
        });
        Delegation {
            sites: sites.collect(),
            bans: info.site().bans.as_slice().iter().map(|ban| ban.jid.clone()).collect(),
            trusts_sites: info.trusts_peers() && info.shares().source().is_none(),
            admits_users: self.topology().is_offered_as(standby),
        }
    }
}

impl Federation<'_> {
    /// Stores the delegation of an offer, before its other terms are applied.
    pub(super) fn store_delegation(&mut self, delegation: Option<&Delegation>, is_new_session: bool) {
        let known = self.room.info.shares().delegation();
        // A rebuilt hub has forgotten when it first admitted each site.
        let is_news = |site: &str, terms: &SiteTerms| {
            known.and_then(|known| known.sites.get(site)).is_none_or(|old| !is_new_session && terms.since > old.since)
        };
        let admitted: Vec<_> =
            delegation.into_iter().flat_map(|it| &it.sites).filter(|(site, terms)| is_news(site, terms)).collect();
        if self.store_shares(|shares| shares.delegation = delegation.cloned()) {
            self.sender().update_disclosure(true);
            let room = &mut *self.room;
            for (site, terms) in admitted {
                room.federation.lineage.adopt_admission(site, terms.since, &room.log);
            }
            room.federation.lineage.on_append(&room.info, &room.log, &mut room.outbox);
        }
    }

    /// Removes the occupants whom the delegation excludes, after the other terms of its offer were applied.
    pub(super) fn enforce_delegation(&mut self) {
        if self.room.info.shares().delegation().is_none() {
            return;
        }
        self.recheck_remote_occupants();
        let room = &*self.room;
        let excluded =
            room.occupants.local().filter(|it| room.affiliation(&it.sessions[0].jid.to_bare()) == Affiliation::Outcast);
        for nick in excluded.map(|occupant| occupant.nick.clone()).collect::<Vec<_>>() {
            leave::remove_occupant(self.room, &nick, &Leave { cause: Cause::Affiliation, ..Leave::default() });
        }
    }
}
