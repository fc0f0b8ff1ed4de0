//! The configuration of one room.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::time::Duration;

use jid::BareJid;
use serde::{Deserialize, Serialize};

use super::{FederationConfig, Redacted, RoomClients, Uplink, UrgentPolicy};
use crate::tenancy::{AddressClaim, Usage};
use crate::{Role, UnixMs, Unset};

/// A user's lasting status in a room (XEP-0045 section 5.2).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Affiliation {
    /// Banned.
    Outcast,
    /// Unaffiliated.
    #[default]
    None,
    /// May enter a members-only room.
    Member,
    /// May ban and grant membership.
    Admin,
    /// May also configure and destroy the room, and appoint admins and owners.
    Owner,
}

impl Affiliation {
    /// The value of the `affiliation` attribute.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Outcast => "outcast",
            Self::None => "none",
            Self::Member => "member",
            Self::Admin => "admin",
            Self::Owner => "owner",
        }
    }

    /// Parses the value of an `affiliation` attribute.
    pub fn parse(s: &str) -> Option<Self> {
        Some(match s {
            "outcast" => Self::Outcast,
            "none" => Self::None,
            "member" => Self::Member,
            "admin" => Self::Admin,
            "owner" => Self::Owner,
            _ => return None,
        })
    }
}

/// Controls which occupants see real JIDs (XEP-0045 section 4.2).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Anonymity {
    /// Moderators only.
    #[default]
    SemiAnonymous,
    /// All occupants.
    NonAnonymous,
}

/// Limits of the history that an occupant receives on joining.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct History {
    /// Maximum number of messages. 0 disables the history.
    pub max_messages: u32,
    /// Older messages are omitted.
    pub max_age: Option<Duration>,
}

impl Default for History {
    fn default() -> Self {
        Self { max_messages: 50, max_age: None }
    }
}

/// Retention limits of a room log. `None`, the default, means unlimited.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Retention {
    /// Older entries are deleted.
    pub max_age: Option<Duration>,
    /// Maximum number of messages. Other log entries, such as joins, do not count, and are deleted together with the
    /// messages around them.
    pub max_messages: Option<u32>,
    /// Approximate maximum size on disk.
    pub max_bytes: Option<u64>,
}

impl Retention {
    /// The more generous value of each limit.
    #[must_use]
    pub fn or_longer(self, other: Self) -> Self {
        fn longer<T: Ord>(one: Option<T>, other: Option<T>) -> Option<T> {
            Some(one?.max(other?))
        }
        Self {
            max_age: longer(self.max_age, other.max_age),
            max_messages: longer(self.max_messages, other.max_messages),
            max_bytes: longer(self.max_bytes, other.max_bytes),
        }
    }
}

/// The configuration of one room.
#[expect(clippy::struct_excessive_bools, reason = "each is an independent field of the XEP-0045 configuration form")]
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RoomConfig {
    /// The display name (`muc#roomconfig_roomname`).
    #[serde(default)]
    pub title: String,
    /// The description (`muc#roomconfig_roomdesc`).
    #[serde(default)]
    pub description: String,
    /// Only members, admins and owners may enter.
    #[serde(default)]
    pub members_only: bool,
    /// Unaffiliated users join as visitors, without voice.
    #[serde(default)]
    pub moderated: bool,
    /// Participants, not only moderators, may set the subject.
    #[serde(default)]
    pub participants_may_set_subject: bool,
    /// Controls which occupants see real JIDs.
    #[serde(default)]
    pub anonymity: Anonymity,
    /// The occupant limit, which admins and owners may exceed. If unset, [`crate::ServiceLimits::max_occupants`] applies.
    #[serde(default)]
    pub max_occupants: Option<u32>,
    /// The password required to join, if any.
    #[serde(default)]
    pub password: Option<String>,
    /// Limits of the join history.
    #[serde(default)]
    pub history: History,
    /// Retention limits of the room log.
    #[serde(default)]
    pub retention: Retention,
    /// Archive queries (XEP-0313) are refused.
    #[serde(default)]
    pub archive_disabled: bool,
    /// The fields that the room's manifest omitted.
    #[serde(default)]
    pub unset: Unset,
    /// The roles whose presence is broadcast, if the room's `FederatedRoom` sets them. This overrides
    /// [`OwnersConfig::shown_roles`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub presence_broadcast: Option<BTreeSet<Role>>,
    /// Whether members may invite others, if the room's `FederatedRoom` sets that. This overrides
    /// [`OwnersConfig::members_may_invite`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub allow_invites: Option<bool>,
    /// Whether the room announces outages and late messages, if the room's `FederatedRoom` sets that. This overrides
    /// [`OwnersConfig::outage_notices_disabled`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub outage_notices: Option<bool>,
    /// The policy for urgent messages, if the room's `FederatedRoom` sets one. This overrides [`OwnersConfig::urgent`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub urgent: Option<UrgentPolicy>,
    /// The affiliations that the room's `FederatedRoom` lists.
    #[serde(default)]
    pub affiliations: BTreeMap<BareJid, Affiliation>,
    /// If set, affiliations that are not listed in `affiliations` are removed from the room (`policy: Authoritative`).
    #[serde(default)]
    pub affiliations_authoritative: bool,
    /// `FederatedRoom.spec.federation`, if set. Even if it is unset, a peer site may join this room if that peer's
    /// `FederationPeer` allows it.
    #[serde(default)]
    pub federation: Option<FederationConfig>,
    /// The settings that a `FederatedRoom` cannot express. The room's owners change most of them from their XMPP
    /// clients.
    #[serde(default)]
    pub owners: OwnersConfig,
    /// The `namespace/name` of the `FederatedRoom` that declares the room. The node sets this field, so that messages
    /// to users can name the resource.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub resource: Option<Box<str>>,
    /// The groups, bookmark and webhooks that the room's `FederatedRoom` declares.
    #[serde(default, skip_serializing_if = "RoomClients::is_empty")]
    pub clients: RoomClients,
    /// Which room the `FederatedRoom` may take at its address.
    #[serde(default, skip_serializing_if = "AddressClaim::is_any")]
    pub claim: AddressClaim,
    /// The permissions that the `FederatedRoom` needs, if it comes from a listed tenant.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub usage: Option<Box<Usage>>,
}

impl RoomConfig {
    /// The roles whose presence is broadcast to the other occupants. `None` means all roles.
    pub fn broadcast_roles(&self) -> Option<&BTreeSet<Role>> {
        self.presence_broadcast.as_ref().or(self.owners.shown_roles.as_ref())
    }

    /// Whether members may invite others, who become members.
    pub fn members_may_invite(&self) -> bool {
        self.allow_invites.unwrap_or(self.owners.members_may_invite)
    }

    /// Whether the room announces outages and late messages.
    pub fn announces_outages(&self) -> bool {
        self.outage_notices.unwrap_or(!self.owners.outage_notices_disabled)
    }

    /// Who may send urgent messages, and how.
    pub fn urgent_policy(&self) -> UrgentPolicy {
        self.urgent.unwrap_or(self.owners.urgent)
    }

    /// Whether the room's `FederatedRoom`, or otherwise an owner, shares it with all sites.
    pub fn is_for_all_sites(&self) -> bool {
        match self.owners.user_created {
            Some(_) => self.owners.all_sites,
            None => self.federation.as_ref().is_some_and(|federation| federation.all_sites),
        }
    }

    /// The users in whose bookmarks the room appears.
    pub fn bookmark(&self) -> Option<BookmarkFor> {
        let wanted = match self.owners.user_created {
            Some(_) => self.owners.bookmark?,
            None if !self.clients.bookmark => return None,
            None if self.is_for_all_sites() || self.clients.bookmark_for_everybody => BookmarkFor::Everybody,
            None => BookmarkFor::Members,
        };
        Some(if self.members_only || self.password.is_some() { BookmarkFor::Members } else { wanted })
    }

    /// The namespace of the room's `FederatedRoom`.
    pub fn namespace(&self) -> Option<&str> {
        Some(self.resource.as_deref()?.split_once('/')?.0)
    }

    /// Whether the room has outlived its `FederatedRoom`.
    pub fn is_retained(&self) -> bool {
        self.owners.user_created.as_ref().is_some_and(|creation| creation.retained)
    }

    /// The configuration after the deletion of the room's `FederatedRoom`. The room keeps its restrictions, and loses
    /// its groups, webhooks and federation.
    #[must_use]
    pub fn retained(&self) -> Self {
        let mut config = Self { resource: None, clients: RoomClients::default(), ..self.clone() };
        // If the resource had no federation, an administrator has set this one since the deletion.
        if !config.unset.federation {
            config.federation = None;
        }
        config.owners.user_created.get_or_insert_default().retained = true;
        config
    }

    /// The upstream rooms that this room joins, if any.
    pub fn uplink(&self) -> Option<&Uplink> {
        self.federation.as_ref()?.uplink.as_ref()
    }

    /// Whether the room declares a webhook that can cause a page. Such a room stays loaded, so that its status is true.
    pub fn can_page(&self) -> bool {
        self.expects_heartbeat() || self.clients.webhooks.values().any(|webhook| webhook.urgent.is_some())
    }

    /// Whether one of the room's webhooks expects a heartbeat.
    pub fn expects_heartbeat(&self) -> bool {
        self.clients.webhooks.values().any(|webhook| webhook.heartbeat.is_some())
    }

    /// Whether the room connects to other sites even while it has no local occupants.
    pub fn joins_always(&self) -> bool {
        self.uplink().is_some_and(|uplink| uplink.always) || self.has_equal_sites()
    }

    /// Whether the room's `FederatedRoom` puts it on the service's equal sites.
    pub fn has_equal_sites(&self) -> bool {
        self.federation.as_ref().is_some_and(|federation| federation.equal_sites)
    }
}

/// Redacts the password.
impl fmt::Debug for RoomConfig {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("RoomConfig")
            .field("title", &self.title)
            .field("description", &self.description)
            .field("members_only", &self.members_only)
            .field("moderated", &self.moderated)
            .field("participants_may_set_subject", &self.participants_may_set_subject)
            .field("anonymity", &self.anonymity)
            .field("max_occupants", &self.max_occupants)
            .field("password", &self.password.as_ref().map(|_| Redacted))
            .field("history", &self.history)
            .field("retention", &self.retention)
            .field("archive_disabled", &self.archive_disabled)
            .field("unset", &self.unset)
            .field("presence_broadcast", &self.presence_broadcast)
            .field("allow_invites", &self.allow_invites)
            .field("outage_notices", &self.outage_notices)
            .field("urgent", &self.urgent)
            .field("affiliations", &self.affiliations)
            .field("affiliations_authoritative", &self.affiliations_authoritative)
            .field("federation", &self.federation)
            .field("owners", &self.owners)
            .field("resource", &self.resource)
            .field("clients", &self.clients)
            .field("claim", &self.claim)
            .field("usage", &self.usage)
            .finish()
    }
}

/// The room settings that a `FederatedRoom` cannot express. The room's owners change most of them from their XMPP
/// clients.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[expect(clippy::struct_excessive_bools, reason = "each is an independent field of the configuration form")]
pub struct OwnersConfig {
    /// Set if no `FederatedRoom` declares the room.
    #[serde(rename = "made")]
    pub user_created: Option<UserCreated>,
    /// The room is omitted from room listings.
    pub hidden: bool,
    /// Members of a members-only room may invite others, who become members.
    pub members_may_invite: bool,
    /// The occupants that may send private messages.
    pub private_messages: PrivateMessages,
    /// The roles that may read the member list of a non-anonymous room. If `None`, all occupants may read it, and so
    /// may members who are not in the room.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub member_list: Option<BTreeSet<Role>>,
    /// The roles whose presence is broadcast, as the room's owners configured them. A `FederatedRoom` can override
    /// this, so use [`RoomConfig::broadcast_roles`] to get the effective value.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub shown_roles: Option<BTreeSet<Role>>,
    /// The room's owners have switched off the notices about outages. A `FederatedRoom` can override this, so use
    /// [`RoomConfig::announces_outages`] to get the effective value.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub outage_notices_disabled: bool,
    /// The owners' policy for urgent messages. Use [`RoomConfig::urgent_policy`] to get the effective value.
    #[serde(skip_serializing_if = "UrgentPolicy::is_default")]
    pub urgent: UrgentPolicy,
    /// An owner has shared the room with all sites. Use [`RoomConfig::is_for_all_sites`] to get the effective value.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub all_sites: bool,
    /// Set by an owner, or by the source of a copy. Use [`RoomConfig::bookmark`] to get the effective value.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub bookmark: Option<BookmarkFor>,
    /// The room's language, as an `xml:lang` tag.
    pub language: String,
    /// The room's hats (XEP-0317), keyed by URI.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub hats: BTreeMap<Box<str>, Hat>,
    /// Set in rooms imported from Prosody, so that their occupant ids (XEP-0421) stay the same.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub occupant_id_salt: Option<OccupantIdSalt>,
}

/// The direct users in whose bookmarks a room appears.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum BookmarkFor {
    /// Its members, admins and owners.
    Members,
    /// Every account that is not banned.
    Everybody,
}

impl BookmarkFor {
    /// The name in offers and records.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Members => "members",
            Self::Everybody => "all",
        }
    }

    /// The inverse of [`Self::as_str`].
    pub fn parse(name: &str) -> Option<Self> {
        [Self::Members, Self::Everybody].into_iter().find(|value| value.as_str() == name)
    }
}

/// The secret from which Prosody derives a room's occupant ids (XEP-0421). Anyone who knows it can link an occupant id
/// to a JID.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct OccupantIdSalt(pub Box<str>);

impl fmt::Debug for OccupantIdSalt {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        Redacted.fmt(f)
    }
}

/// A title that admins assign to users, and that clients show next to the nickname (XEP-0317).
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Hat {
    /// The text to display.
    pub title: String,
    /// The colour, as a hue angle (XEP-0392).
    #[serde(skip_serializing_if = "Option::is_none")]
    pub hue: Option<String>,
    /// The users who have this hat, whether or not they are in the room.
    pub given_to: BTreeSet<BareJid>,
}

/// The state of a room that no `FederatedRoom` declares. Such a room was created by a user, was created on demand to
/// join a peer's room, or has outlived its `FederatedRoom`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[expect(clippy::struct_excessive_bools, reason = "the flags are independent")]
pub struct UserCreated {
    /// The user who created the room by joining it. `None` if the room came from a `FederatedRoom` that has since been
    /// deleted.
    pub by: Option<BareJid>,
    /// Nobody has configured the room, so it ends with its last occupant unless it has a message.
    #[serde(rename = "temporary")]
    pub provisional: bool,
    /// An owner has chosen that the room is destroyed, with its messages, when the last occupant leaves.
    #[serde(rename = "temporary_by_choice", skip_serializing_if = "std::ops::Not::not")]
    pub temporary: bool,
    /// The time since which the room has been locked, waiting for its initial configuration. Other users cannot join a
    /// locked room.
    pub locked: Option<UnixMs>,
    /// The room is an on-demand room: it was created automatically when a user joined it, and exists only to federate
    /// with the corresponding room of a peer.
    pub on_demand: bool,
    /// The time at which the on-demand room became empty.
    pub empty_since: Option<UnixMs>,
    /// The room's retention follows the `MucService`.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub inherits_retention: bool,
    /// The `MucService`, and not an owner, has disabled the archive. It is enabled again when the service allows it.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub archive_disabled_by_service: bool,
    /// The room is a detached copy. This mirrors the room's own record, for the list of rooms.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub detached: bool,
    /// The room has outlived its `FederatedRoom`.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub retained: bool,
}

impl UserCreated {
    /// Lets the room outlive its last occupant. Returns whether that is a change.
    pub fn make_persistent(&mut self) -> bool {
        std::mem::take(&mut self.provisional) | std::mem::take(&mut self.temporary)
    }
}

/// The occupants that may send private messages (`muc#roomconfig_allowpm`).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum PrivateMessages {
    /// All occupants.
    #[default]
    Anyone,
    /// Occupants with voice.
    Participants,
    /// Moderators.
    Moderators,
    /// Private messages are disabled.
    Nobody,
}
