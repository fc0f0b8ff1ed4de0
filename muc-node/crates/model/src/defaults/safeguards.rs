//! Prevents a manifest from widening access to an existing site or room merely by omitting a field. A room's manifest,
//! its `FederatedRoom`, is its *declaration*.
//!
//! [`RoomConfig::unstated_changes`] finds such changes, so that the node can refuse the declaration before storing it.
//! That check can miss a change, because an owner may have reconfigured
//! the room during the check. [`RoomConfig::with_declaration`] therefore also keeps the room's restrictions when it
//! applies a declaration.
//!
//! Settings whose default is the restrictive value (`anonymity`, `changeSubject`, `remoteMembers`) need no safeguard.
//! Neither do the settings in [`OwnersConfig`], because a declaration leaves them unchanged.

use std::fmt;

use crate::{
    Affiliation, OwnersConfig, PeerConfig, RemoteModeration, Retention, Role, RoomConfig, RoomCreation, ServiceConfig,
    Unset,
};

/// A harmful change that a manifest would cause only because it omits a field.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UnstatedChange {
    /// The omitted field.
    pub field: &'static str,
    /// What would happen.
    pub effect: &'static str,
    /// Advice on what to write in the manifest instead of omitting the field.
    pub remedy: String,
}

impl fmt::Display for UnstatedChange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} is not set, so {}; {}", self.field, self.effect, self.remedy)
    }
}

struct Safeguard {
    field: &'static str,
    is_unset: fn(&Unset) -> bool,
    effect: &'static str,
    /// Whether replacing the room's current configuration (first argument) with the declared one (second) causes
    /// `effect`.
    applies: fn(&RoomConfig, &RoomConfig) -> bool,
    /// Builds the advice for the administrator from the room's current configuration.
    remedy: fn(&RoomConfig) -> String,
    /// Preserves the setting by copying it from the current configuration into the new one.
    keep: fn(&RoomConfig, &mut RoomConfig),
}

const SAFEGUARDS: &[Safeguard] = &[
    Safeguard {
        field: "spec.config.membersOnly",
        is_unset: |unset| unset.members_only,
        effect: "the room would admit non-members",
        applies: |old, new| old.members_only && !old.is_placeholder() && !new.members_only,
        remedy: |_| keep_or_confirm("true", "false"),
        keep: |old, new| new.members_only = old.members_only,
    },
    Safeguard {
        field: "spec.config.passwordSecretRef",
        is_unset: |unset| unset.password,
        effect: "the room would lose its password",
        applies: |old, new| old.password.is_some() && new.password.is_none(),
        remedy: |_| "refer to a Secret with the password, or set spec.config.passwordProtected to false".to_owned(),
        keep: |old, new| new.password.clone_from(&old.password),
    },
    Safeguard {
        field: "spec.config.moderated",
        is_unset: |unset| unset.moderated,
        effect: "every newcomer would get voice",
        applies: |old, new| old.moderated && !new.moderated,
        remedy: |_| keep_or_confirm("true", "false"),
        keep: |old, new| new.moderated = old.moderated,
    },
    Safeguard {
        field: "spec.config.maxOccupants",
        is_unset: |unset| unset.max_occupants,
        effect: "the room would lose its occupant limit",
        applies: |old, new| old.max_occupants.is_some() && new.max_occupants.is_none(),
        remedy: |old| keep_or_confirm(old.max_occupants.unwrap_or_default(), "another limit"),
        keep: |old, new| new.max_occupants = old.max_occupants,
    },
    Safeguard {
        field: "spec.archive.enabled",
        is_unset: |unset| unset.archive_enabled,
        effect: "the archive would become readable",
        applies: |old, new| old.archive_disabled && !new.archive_disabled,
        remedy: |_| keep_or_confirm("false", "true"),
        keep: |old, new| new.archive_disabled = old.archive_disabled,
    },
    Safeguard {
        field: "spec.config.history.maxMessages",
        is_unset: |unset| unset.history_max_messages,
        effect: "newcomers would receive more history",
        // A history limit that equals the retention limit was only derived from the retention limit. It is not a
        // deliberate restriction, so this safeguard does not apply.
        applies: |old, new| {
            let limit = old.history.max_messages;
            history_hides_messages(old) && limit < new.history.max_messages && Some(limit) != old.retention.max_messages
        },
        remedy: |old| keep_or_confirm(old.history.max_messages, "a higher number"),
        keep: |old, new| new.history.max_messages = old.history.max_messages,
    },
    Safeguard {
        field: "spec.config.history.maxAge",
        is_unset: |unset| unset.history_max_age,
        effect: "newcomers would receive older history",
        applies: |old, new| {
            let limit = old.history.max_age;
            old.archive_disabled && is_lower(limit, new.history.max_age) && limit != old.retention.max_age
        },
        remedy: |old| {
            keep_or_confirm(format!("{}s", old.history.max_age.unwrap_or_default().as_secs()), "a longer time")
        },
        keep: |old, new| new.history.max_age = old.history.max_age,
    },
    Safeguard {
        field: "spec.config.presenceBroadcast",
        // This field needs no flag in `Unset`: `applies` checks that `presence_broadcast` is `None`.
        is_unset: |_| true,
        effect: "hidden occupants would become visible",
        applies: |old, new| new.presence_broadcast.is_none() && declaration_hides_occupants(old),
        remedy: |_| "list the current roles to keep the setting, or all three to confirm the change".to_owned(),
        keep: |old, new| new.presence_broadcast.clone_from(&old.presence_broadcast),
    },
    Safeguard {
        field: "spec.affiliations",
        is_unset: |unset| unset.affiliations,
        effect: "the bans of the previous declaration would be lifted",
        applies: |old, new| bans(old).any(|(jid, _)| !new.affiliations.contains_key(jid)),
        remedy: |_| "list the bans under entries, or set entries to [] to lift them".to_owned(),
        keep: |old, new| new.affiliations.extend(bans(old).map(|(jid, value)| (jid.clone(), *value))),
    },
];

fn keep_or_confirm(current: impl fmt::Display, other: &str) -> String {
    format!("set it to {current} to keep the current setting, or to {other} to confirm the change")
}

/// Compares two limits, where `None` is unlimited.
fn is_lower<T: Ord>(limit: Option<T>, other: Option<T>) -> bool {
    limit.is_some_and(|limit| other.is_none_or(|other| limit < other))
}

/// Whether the limit on the join history hides any messages from newcomers. If the archive is readable, newcomers can
/// fetch older messages there, so only a limit of 0 counts as a restriction.
fn history_hides_messages(config: &RoomConfig) -> bool {
    config.archive_disabled || config.history.max_messages == 0
}

/// Whether the room's `FederatedRoom` hides the presence of a role that would otherwise be visible. Without the
/// `FederatedRoom`'s setting, the roles that the room's owners chose (`shown_roles`) are visible.
fn declaration_hides_occupants(config: &RoomConfig) -> bool {
    let shown_by_owners = |role: &Role| config.owners.shown_roles.as_ref().is_none_or(|roles| roles.contains(role));
    config.presence_broadcast.as_ref().is_some_and(|declared| {
        [Role::Moderator, Role::Participant, Role::Visitor]
            .iter()
            .any(|role| shown_by_owners(role) && !declared.contains(role))
    })
}

fn bans(config: &RoomConfig) -> impl Iterator<Item = (&jid::BareJid, &Affiliation)> {
    config.affiliations.iter().filter(|(_, value)| **value == Affiliation::Outcast)
}

impl ServiceConfig {
    /// The restrictions of this service that `declared` would lift by omitting fields.
    pub fn unstated_changes(&self, declared: &Self) -> Vec<UnstatedChange> {
        let mut changes = Vec::new();
        if declared.unset.archive_enabled && self.archive_disabled {
            changes.push(UnstatedChange {
                field: "spec.archive.enabled",
                effect: "the rooms' archives would become readable",
                remedy: keep_or_confirm("false", "true"),
            });
        }
        if declared.unset.room_creation && self.room_creation == RoomCreation::Nobody {
            changes.push(UnstatedChange {
                field: "spec.roomCreation",
                effect: "users could create rooms",
                remedy: keep_or_confirm("Nobody", "HomeUsers"),
            });
        }
        changes
    }
}

impl PeerConfig {
    /// The restrictions of this peer that `declared` would lift by omitting fields.
    pub fn unstated_changes(&self, declared: &Self) -> Vec<UnstatedChange> {
        let mut changes = Vec::new();
        if declared.remote.moderation_unset && self.remote.moderation == RemoteModeration::Ignore {
            changes.push(UnstatedChange {
                field: "spec.remoteModeration",
                effect: "the peer's moderators could remove messages from this site",
                remedy: keep_or_confirm("Ignore", "Hide or Honour"),
            });
        }
        changes
    }
}

impl RoomConfig {
    /// The temporary configuration of a room that was restored from a backup. It applies until a `FederatedRoom`
    /// declares the room.
    ///
    /// The room is members-only so that its archive is not exposed in the meantime. No administrator chose that
    /// setting, so the `FederatedRoom` may make the room public by simply omitting `membersOnly`.
    pub fn placeholder(retention: Retention) -> Self {
        let unset = Unset { members_only: true, ..Unset::default() };
        Self { members_only: true, retention, unset, ..Self::default() }
    }

    /// Whether this configuration came from [`Self::placeholder`]. Only a placeholder sets `unset.members_only` without
    /// also setting `unset.recorded`.
    pub fn is_placeholder(&self) -> bool {
        self.unset.members_only && !self.unset.recorded
    }

    /// The harmful changes that `declared` would cause in this room by omitting fields.
    pub fn unstated_changes(&self, declared: &Self) -> Vec<UnstatedChange> {
        let describe = |guard: &Safeguard| UnstatedChange {
            field: guard.field,
            effect: guard.effect,
            remedy: (guard.remedy)(self),
        };
        self.triggered(declared).map(describe).collect()
    }

    /// Returns the configuration that results from applying `declared` to this room. Restrictions that `declared` would
    /// lift only by omitting a field are kept.
    #[must_use]
    pub fn with_declaration(&self, declared: &Self) -> Self {
        let owners = OwnersConfig { user_created: None, all_sites: false, bookmark: None, ..self.owners.clone() };
        let mut next = Self { owners, ..declared.clone() };
        // Neither a manifest nor an owner has chosen the current settings.
        if !self.unset.recorded && self.owners.user_created.is_none() {
            return next;
        }
        for guard in self.triggered(declared) {
            (guard.keep)(self, &mut next);
        }
        next
    }

    /// Whether `declared` lifts a restriction of this room, explicitly or not.
    pub fn is_relaxed_by(&self, declared: &Self) -> bool {
        SAFEGUARDS.iter().any(|guard| (guard.applies)(self, declared))
    }

    fn triggered<'a>(&'a self, declared: &'a Self) -> impl Iterator<Item = &'static Safeguard> + 'a {
        SAFEGUARDS.iter().filter(move |guard| (guard.is_unset)(&declared.unset) && (guard.applies)(self, declared))
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::{History, UserCreated};

    /// A user-created room that triggers every safeguard.
    fn private_room() -> RoomConfig {
        RoomConfig {
            members_only: true,
            moderated: true,
            password: Some("sesame".into()),
            max_occupants: Some(5),
            presence_broadcast: Some([Role::Moderator].into()),
            archive_disabled: true,
            history: History { max_messages: 3, max_age: Some(Duration::from_mins(1)) },
            affiliations: [("mallory@example.net".parse().unwrap(), Affiliation::Outcast)].into(),
            owners: OwnersConfig {
                user_created: Some(UserCreated::default()),
                hidden: true,
                ..OwnersConfig::default()
            },
            ..RoomConfig::default()
        }
    }

    /// A declaration that leaves every field unset.
    fn minimal() -> RoomConfig {
        let unset = Unset {
            recorded: true,
            archive_enabled: true,
            members_only: true,
            password: true,
            moderated: true,
            max_occupants: true,
            history_max_messages: true,
            history_max_age: true,
            affiliations: true,
            ..Unset::default()
        };
        RoomConfig { unset, ..RoomConfig::default() }
    }

    /// A declaration that explicitly sets every field to its default.
    fn explicit() -> RoomConfig {
        RoomConfig {
            presence_broadcast: Some([Role::Moderator, Role::Participant, Role::Visitor].into()),
            unset: Unset { recorded: true, ..Unset::default() },
            ..RoomConfig::default()
        }
    }

    fn reported(room: &RoomConfig, declared: &RoomConfig) -> Vec<&'static str> {
        room.unstated_changes(declared).iter().map(|change| change.field).collect()
    }

    #[test]
    fn each_omitted_field_is_reported_until_it_is_stated() {
        let all: Vec<_> = SAFEGUARDS.iter().map(|guard| guard.field).collect();
        assert_eq!(reported(&private_room(), &minimal()), all);
        assert_eq!(reported(&private_room(), &explicit()), [""; 0]);
        let mut declared = explicit();
        declared.unset.password = true;
        assert_eq!(reported(&private_room(), &declared), ["spec.config.passwordSecretRef"]);
    }

    #[test]
    fn omitted_fields_do_not_open_an_adopted_room() {
        let room = private_room();
        let adopted = room.with_declaration(&minimal());
        let expected = RoomConfig {
            unset: minimal().unset,
            owners: OwnersConfig { user_created: None, ..room.owners.clone() },
            ..room
        };
        assert_eq!(adopted, expected);
        assert_eq!(adopted.with_declaration(&minimal()), expected, "the next load changes nothing");
        assert!(!adopted.with_declaration(&explicit()).members_only);
    }

    #[test]
    fn history_limits_that_hide_nothing_may_return_to_their_defaults() {
        let short = RoomConfig { history: History { max_messages: 20, max_age: None }, ..minimal() };
        assert_eq!(reported(&short, &minimal()), [""; 0]);
        let retention = Retention { max_messages: Some(20), ..Retention::default() };
        let derived = RoomConfig { archive_disabled: true, retention, ..short };
        assert_eq!(reported(&derived, &minimal()), ["spec.archive.enabled"]);
    }
}
