//! The access that a resource and its Secrets grant at present.
//!
//! While a resource cannot be applied, the nodes keep its last valid version. They restrict that version to these
//! grants, so that it keeps no credential and no member that is gone or changed.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use jid::BareJid;
use serde::{Deserialize, Serialize};

use crate::{Affiliation, ApiToken, Body, DeclaredAccount, DomainSet, RoomConfig, ServiceConfig};

/// Marks the password of a room whose own password is gone.
const LOCK_PREFIX: &str = "locked-";

/// The present value of something that grants access.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Source<T> {
    /// The value is unknown, so the stored one stays.
    Unread,
    /// The value has been removed, or is invalid.
    Gone,
    /// The value, which replaces the stored one.
    Present(T),
}

impl<T> From<Option<T>> for Source<T> {
    fn from(value: Option<T>) -> Self {
        value.map_or(Self::Gone, Self::Present)
    }
}

/// Omits the value, which can be a credential.
impl<T> fmt::Debug for Source<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Unread => "Unread",
            Self::Gone => "Gone",
            Self::Present(_) => "Present",
        })
    }
}

/// The access that one resource grants.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Grants {
    /// That of a `MucService`.
    Service(ServiceGrants),
    /// That of a `FederatedRoom`.
    Room(RoomGrants),
}

/// The access that a `MucService` grants.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ServiceGrants {
    /// The declared accounts, by localpart.
    pub accounts: Source<BTreeMap<Box<str>, DeclaredAccount>>,
    /// The service administrators.
    pub admins: BTreeSet<BareJid>,
    /// The group of the service administrators.
    pub admin_group: Option<String>,
    /// The further domains whose users may use the rooms.
    pub open_to: DomainSet,
}

/// The access that a `FederatedRoom` grants.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RoomGrants {
    /// The room's password.
    pub password: Source<String>,
    /// The listed affiliations, or `None` if the stored ones stay.
    pub affiliations: Option<BTreeMap<BareJid, Affiliation>>,
    /// The affiliation that the members of each group have.
    pub groups: BTreeMap<Box<str>, Affiliation>,
    /// The further domains whose users may use the room.
    pub open_to: DomainSet,
    /// The SHA-256 hash of each webhook's token, by the webhook's name.
    pub webhooks: BTreeMap<Box<str>, Source<[u8; 32]>>,
    /// The SHA-256 hash of the token of the room's HTTP API.
    pub api_token: Source<[u8; 32]>,
}

impl Grants {
    /// What a room keeps after the deletion of its `FederatedRoom`. See [`RoomConfig::retained`].
    pub fn of_undeclared_room() -> Self {
        let password = Source::Unread;
        Self::Room(RoomGrants {
            password,
            affiliations: None,
            groups: BTreeMap::new(),
            open_to: DomainSet::default(),
            webhooks: BTreeMap::new(),
            api_token: Source::Gone,
        })
    }

    /// Removes from `body` the access that is no longer granted, and replaces changed credentials. It adds no account,
    /// member, webhook or token, and lifts no ban. A room whose password is gone gets one that is made of `random`.
    pub fn restrict(&self, body: &mut Body, random: u128) {
        match (self, body) {
            (Self::Service(grants), Body::Service(service)) => grants.restrict(service),
            (Self::Room(grants), Body::Room { config, .. }) => grants.restrict(config, random),
            _ => {}
        }
    }
}

impl ServiceGrants {
    /// The access that a valid `service` grants.
    pub fn of(service: &ServiceConfig) -> Self {
        let clients = service.clients.as_ref();
        Self {
            accounts: clients.map(|clients| clients.accounts.clone()).into(),
            admins: service.staff.admins.clone(),
            admin_group: clients.and_then(|clients| clients.admin_group.clone()),
            open_to: clients.map_or_else(DomainSet::all, |clients| clients.open_to.clone().unwrap_or_default()),
        }
    }

    fn restrict(&self, service: &mut ServiceConfig) {
        service.staff.admins.retain(|admin| self.admins.contains(admin));
        let Some(clients) = &mut service.clients else { return };
        if let Some(open_to) = &mut clients.open_to {
            *open_to = open_to.intersection(&self.open_to);
        }
        if clients.admin_group != self.admin_group {
            clients.admin_group = None;
            clients.first_admin_link = None;
        }
        match &self.accounts {
            Source::Unread => {}
            Source::Gone => clients.accounts.clear(),
            Source::Present(accounts) => clients.accounts.retain(|name, stored| {
                let Some(present) = accounts.get(name) else { return false };
                stored.groups.retain(|group| present.groups.contains(group));
                stored.scram.clone_from(&present.scram);
                true
            }),
        }
    }
}

impl RoomGrants {
    fn restrict(&self, config: &mut RoomConfig, random: u128) {
        match (&mut config.password, &self.password) {
            (Some(stored), Source::Present(password)) => stored.clone_from(password),
            (Some(stored), Source::Gone) if !is_lock(stored) => *stored = format!("{LOCK_PREFIX}{random:032x}"),
            _ => {}
        }
        if let Some(listed) = &self.affiliations {
            lower(&mut config.affiliations, listed);
            let bans = listed.iter().filter(|(_, value)| **value == Affiliation::Outcast);
            config.affiliations.extend(bans.map(|(user, value)| (user.clone(), *value)));
        }
        lower(&mut config.clients.groups, &self.groups);
        config.clients.open_to = config.clients.open_to.intersection(&self.open_to);
        config.clients.webhooks.retain(|name, stored| match self.webhooks.get(name) {
            Some(Source::Unread) => true,
            Some(Source::Present(hash)) => {
                stored.token_sha256 = *hash;
                true
            }
            Some(Source::Gone) | None => false,
        });
        config.clients.api_token = config.clients.api_token.and_then(|stored| match self.api_token {
            Source::Unread => Some(stored),
            Source::Present(sha256) => Some(ApiToken { sha256 }),
            Source::Gone => None,
        });
    }
}

fn is_lock(password: &str) -> bool {
    password.strip_prefix(LOCK_PREFIX).is_some_and(|rest| rest.len() == 32 && u128::from_str_radix(rest, 16).is_ok())
}

/// Lowers each `stored` affiliation to the `listed` one.
fn lower<K: Ord>(stored: &mut BTreeMap<K, Affiliation>, listed: &BTreeMap<K, Affiliation>) {
    stored.retain(|key, value| {
        *value = (*value).min(listed.get(key).copied().unwrap_or_default());
        *value != Affiliation::None
    });
}

#[cfg(test)]
mod tests {
    use super::*;
    use Affiliation::{Admin, Member, Outcast, Owner};

    fn users(entries: &[(&str, Affiliation)]) -> BTreeMap<BareJid, Affiliation> {
        entries.iter().map(|(name, value)| (format!("{name}@a.lit").parse().unwrap(), *value)).collect()
    }

    #[test]
    fn restriction_only_lowers_affiliations_and_locks_a_room_once() {
        let mut config = RoomConfig {
            password: Some("old".to_owned()),
            affiliations: users(&[("gone", Member), ("lowered", Owner), ("raised", Member), ("pardoned", Outcast)]),
            ..RoomConfig::default()
        };
        let listed = users(&[("lowered", Admin), ("raised", Owner), ("new", Member), ("banned", Outcast)]);
        let grants = RoomGrants {
            password: Source::Gone,
            affiliations: Some(listed),
            groups: BTreeMap::new(),
            open_to: DomainSet(["a.lit".into(), "b.fleet.lit".into(), "new.lit".into()].into()),
            webhooks: BTreeMap::new(),
            api_token: Source::Gone,
        };
        config.clients.open_to = DomainSet(["a.lit".into(), "*.fleet.lit".into(), "gone.lit".into()].into());
        grants.restrict(&mut config, 1);
        assert_eq!(config.clients.open_to, DomainSet(["a.lit".into(), "b.fleet.lit".into()].into()));
        let expected = users(&[("lowered", Admin), ("raised", Member), ("pardoned", Outcast), ("banned", Outcast)]);
        assert_eq!(config.affiliations, expected);
        assert!(config.password.as_deref().is_some_and(is_lock));
        let restricted = config.clone();
        grants.restrict(&mut config, 2);
        assert_eq!(config, restricted);
    }
}
