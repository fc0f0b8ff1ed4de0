//! The part of a hub's offer that lets its standby admit the same sites and users as the hub does.

use std::collections::{BTreeMap, BTreeSet};

use jid::BareJid;
use serde::{Deserialize, Serialize};
use warren_model::{RemoteKick, RemoteModeration, RemotePolicy, ServiceBans, UnixMs};
use warren_xmpp::{ChildRef, El};

use super::terms::read_address;
use crate::Version;

/// The maximum number of sites in one delegation.
const MAX_SITES: usize = 4096;

const MODERATION: [(RemoteModeration, &str); 3] =
    [(RemoteModeration::Honour, "honour"), (RemoteModeration::Hide, "hide"), (RemoteModeration::Ignore, "ignore")];

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Delegation {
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
pub struct SiteTerms {
    /// The latest version of the site's own offer that has taken access from somebody.
    pub requires: Version,
    /// The site may read the messages after this time.
    pub since: UnixMs,
    /// That time follows a withdrawal or a destruction, and not only a loss of the hub's data.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_deliberate: bool,
    /// The effect of the site's moderators.
    pub remote: RemotePolicy,
}

impl Delegation {
    pub fn bans(&self, user: &BareJid) -> bool {
        !self.bans.is_empty()
            && (self.bans.contains(user) || self.bans.contains(&BareJid::from_parts(None, user.domain())))
    }

    pub fn items(&self) -> impl Iterator<Item = El> {
        let flags = El::new("delegation")
            .attr_opt("trust", self.trusts_sites.then_some("true"))
            .attr_opt("users", self.admits_users.then_some("true"));
        let sites = self.sites.iter().map(|(domain, terms)| {
            let moderation = MODERATION.iter().find(|(value, _)| *value == terms.remote.moderation);
            El::new("site")
                .attr("jid", &**domain)
                .attr("requires", terms.requires.to_string())
                .attr("since", terms.since.0.to_string())
                .attr_opt("deliberate", terms.is_deliberate.then_some("true"))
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
                let terms = SiteTerms { requires, since, is_deliberate: item.attr("deliberate").is_some(), remote };
                self.sites.insert(read_address(item, "jid")?.domain().as_str().into(), terms);
            }
            "service-ban" => self.bans.extend([read_address(item, "jid")?]),
            _ => {
                self.trusts_sites = item.attr("trust").is_some();
                self.admits_users = item.attr("users").is_some();
            }
        }
        (self.sites.len() <= MAX_SITES && self.bans.len() <= ServiceBans::MAX_ENTRIES).then_some(())
    }
}
