//! Affiliations that a room grants to groups of direct users, and to the guests of its invitation links.
//!
//! Each member of such a group gets an entry in the affiliation list ([`AffiliationRow::is_from_group`]), so member
//! lists, reserved nicks, mentions and federation work as for any other member. Membership comes only from
//! [`crate::Site::groups`], which the node reads from the store: no stanza can claim it.

use std::collections::BTreeSet;
use std::sync::Arc;

use jid::BareJid;
use warren_model::{Affiliation, AffiliationRow, Group, Groups};

use super::affiliation::{self, MAX_AFFILIATION_BYTES, is_domain_entry};
use crate::io::Effect;
use crate::room::Room;
use crate::state::{Affiliations, RoomInfo, entry_bytes};

/// The reason in a group member's entry. It omits the group's name, because occupants and peers see it.
pub(super) const REASON: &str = "Granted by the service";

/// Tracks which entries may no longer match the groups.
#[derive(Debug, Default)]
pub(super) struct Grants {
    /// The groups with which the list was last reconciled.
    applied: Option<Arc<Groups>>,
    /// The addresses whose entries the current input has changed.
    noted: Vec<BareJid>,
}

impl Grants {
    /// Records that an entry was changed. Lifting a ban can restore a grant, and banning a domain can end one.
    pub(super) fn note_change(&mut self, entry: &BareJid) {
        if self.applied.is_some() {
            self.noted.push(entry.clone());
        }
    }
}

/// Whether the room grants affiliations to groups, or has entries that it granted earlier.
pub(crate) fn are_used(info: &RoomInfo, affiliations: &Affiliations) -> bool {
    let has_guests = |groups: &Arc<Groups>| guest_groups(info).any(|group| !groups.members(&group).is_empty());
    !info.config().clients.groups.is_empty()
        || info.site().groups.as_ref().is_some_and(has_guests)
        || affiliations.iter().any(AffiliationRow::is_from_group)
}

/// Reconciles the entries of all present and former members of the room's groups.
pub(crate) fn reconcile_all(room: &mut Room) {
    let Some(groups) = room.info.site().groups.clone() else { return };
    let members = grants(&room.info).flat_map(|(group, _)| groups.members(&group));
    let holders = room.affiliations.iter().filter(|row| row.is_from_group()).map(|row| &row.jid);
    let users = members.chain(holders).cloned().collect();
    reconcile(room, groups, users);
}

/// Reconciles the entries of the users who have joined or left one of the room's groups.
pub(crate) fn reconcile_changes(room: &mut Room) {
    room.features.dismissals.review(&room.info, &mut room.outbox);
    let (Some(groups), Some(applied)) = (room.info.site().groups.clone(), &room.features.grants.applied) else {
        return reconcile_all(room);
    };
    let users = grants(&room.info).flat_map(|(group, _)| groups.changed_members(applied, &group)).cloned().collect();
    reconcile(room, groups, users);
}

/// Reconciles the entries that the current input has changed.
pub(crate) fn reconcile_noted(room: &mut Room) {
    if room.features.grants.noted.is_empty() {
        return;
    }
    let noted = std::mem::take(&mut room.features.grants.noted);
    if noted.iter().any(is_domain_entry) {
        reconcile_all(room);
    } else if let Some(groups) = room.features.grants.applied.clone() {
        reconcile(room, groups, noted.into_iter().collect());
    }
}

/// The groups to which the room grants an affiliation.
fn grants(info: &RoomInfo) -> impl Iterator<Item = (Group, Affiliation)> {
    let named = info.config().clients.groups.iter().map(|(name, value)| (Group::Named(name.clone()), *value));
    named.chain(guest_groups(info).map(|group| (group, Affiliation::Member)))
}

/// Whether one of the room's groups or guest links grants `user` an affiliation.
pub(super) fn include(info: &RoomInfo, user: &BareJid) -> bool {
    info.site()
        .groups
        .as_ref()
        .is_some_and(|groups| grants(info).any(|(group, _)| groups.members(&group).contains(user)))
}

/// The groups that hold the guests of this room, and never those of an earlier room at its address. A copy has
/// none, because only its source appoints members.
fn guest_groups(info: &RoomInfo) -> impl Iterator<Item = Group> {
    let declared = info.is_declared().then(|| Group::GuestsOfDeclared(info.jid().clone()));
    let stored = (info.is_declared() || !info.shares().is_copy()).then(|| Group::GuestsOf(info.id()));
    declared.into_iter().chain(stored)
}

/// Whether setting the affiliation `value` for `user` only repeats what the user's groups grant. The entry must then
/// end with the group: clients submit unchanged entries when an admin saves a list.
pub(super) fn is_granted(info: &RoomInfo, affiliations: &Affiliations, user: &BareJid, value: Affiliation) -> bool {
    if let Some(row) = affiliations.get(user).filter(|row| row.value == value) {
        return row.is_from_group();
    }
    let Some(groups) = &info.site().groups else { return false };
    let granted = grants(info).filter(|(group, _)| groups.members(group).contains(user)).map(|(_, value)| value).max();
    // In these cases the group's grant does not apply, so the user needs an entry of their own.
    let listed = info.config().affiliations.get(user).filter(|_| info.is_declared());
    let is_overridden = listed.is_some_and(|listed| *listed == Affiliation::Outcast || *listed >= value)
        || affiliations.inherited_entry(user).is_some_and(|row| row.value == Affiliation::Outcast);
    granted == Some(value) && !is_overridden
}

fn reconcile(room: &mut Room, groups: Arc<Groups>, users: BTreeSet<BareJid>) {
    let grants: Vec<_> = grants(&room.info).map(|(group, value)| (groups.members(&group), value)).collect();
    let mut list_bytes = None;
    // Without `applied`, the changes below are not noted again.
    room.features.grants.applied = None;
    for user in users {
        let granted = grants.iter().filter(|(members, _)| members.contains(&user)).map(|(_, value)| *value).max();
        let granted = if room.features.dismissals.contains(&user) { None } else { granted };
        match plan(&room.info, &room.affiliations, &user, granted) {
            Plan::Keep => {}
            Plan::Revoke(value) => affiliation::set(room, &user, value, None, None, value != Affiliation::None),
            Plan::Grant(value) => {
                if room.affiliations.get(&user).is_none_or(|row| row.value == Affiliation::None) {
                    let bytes = list_bytes.get_or_insert_with(|| room.affiliations.bytes(true));
                    *bytes += entry_bytes(&user, Some(REASON), None);
                    if *bytes > MAX_AFFILIATION_BYTES {
                        room.outbox.push(Effect::LimitExceeded("groupMembers"));
                        continue;
                    }
                }
                affiliation::set(room, &user, value, Some(REASON), None, true);
            }
        }
    }
    room.features.grants.applied = Some(groups);
}

/// What to do with one user's entry.
enum Plan {
    Keep,
    Grant(Affiliation),
    /// Replaces the granted affiliation with the one that the room's FederatedRoom lists, if any.
    Revoke(Affiliation),
}

/// `granted` is the highest affiliation that the user's groups grant.
fn plan(info: &RoomInfo, affiliations: &Affiliations, user: &BareJid, granted: Option<Affiliation>) -> Plan {
    let own = affiliations.get(user).filter(|row| row.value != Affiliation::None);
    let held = own.filter(|row| row.is_from_group()).map(|row| row.value);
    // The user's own affiliation, without the groups.
    let base = match own {
        Some(row) if held.is_none() => Some(row.value),
        _ => info.config().affiliations.get(user).copied().filter(|_| held.is_some() && info.is_declared()),
    };
    let is_banned = base.or_else(|| Some(affiliations.inherited_entry(user)?.value)) == Some(Affiliation::Outcast);
    let base = base.unwrap_or_default();
    match granted.filter(|value| *value > base && !is_banned) {
        wanted if wanted == held => Plan::Keep,
        Some(value) => Plan::Grant(value),
        None => Plan::Revoke(base),
    }
}
