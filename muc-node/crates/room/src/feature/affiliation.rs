//! Affiliations: bans (XEP-0045 9.1), members (9.3, 9.4), admins and owners (10.3–10.8).

use jid::BareJid;
use warren_model::fault::injected;
use warren_model::{Affiliation, AffiliationRow, Row};
use warren_xmpp::{Condition, ErrorType};

use super::admin::{Actor, FORBIDDEN, NOT_ALLOWED};
use super::{affiliation_versions, dismissal, groups, invite, leave, oversight, register, role};
use crate::federation::sharing::IS_MOVING;
use crate::io::Effect;
use crate::payload::{Cause, Leave};
use crate::room::Room;
use crate::state::{Affiliations, Nick, Occupant, Occupants, Refusal, RoomInfo};

pub(crate) use warren_federation::sharing::terms::MAX_AFFILIATION_BYTES;

pub(super) const AFFILIATIONS_FULL: Refusal = (
    ErrorType::Wait,
    Condition::ResourceConstraint,
    "the affiliation list of this room is full: remove some entries first",
);

/// Checks that `actor` may set the affiliation of `user` to `value`.
pub(super) fn may_set_affiliation(
    info: &RoomInfo,
    affiliations: &Affiliations,
    actor: &Actor,
    user: &BareJid,
    value: Affiliation,
) -> Result<(), Refusal> {
    if actor.affiliation < Affiliation::Admin {
        return Err(FORBIDDEN);
    }
    if info.policy().destination().is_some()
        && (value != Affiliation::Outcast || affiliations.listed(user) >= Affiliation::Admin)
    {
        return Err((ErrorType::Wait, Condition::RecipientUnavailable, IS_MOVING));
    }
    let is_queued_ban = actor.is_remote && value == Affiliation::Outcast;
    if info.shares().source().is_some()
        && !is_queued_ban
        && (value >= Affiliation::Member || affiliations.get(user).is_some_and(|row| row.managed))
    {
        return Err((
            ErrorType::Cancel,
            Condition::NotAllowed,
            "this room follows another site: make the change there",
        ));
    }
    if user.node().is_none() && value >= Affiliation::Admin {
        return Err((
            ErrorType::Cancel,
            Condition::NotAllowed,
            "a domain can be a member or banned, but not an admin or owner",
        ));
    }
    // A user who is banned from the service keeps the listed affiliation, which protects the entry as usual.
    let current = affiliations.effective(user, info).max(affiliations.listed(user));
    // A ban also covers the person's accounts on equal sites.
    let others = if value == Affiliation::Outcast { info.policy().other_accounts_of(user) } else { Vec::new() };
    let current = others.iter().map(|account| affiliations.effective(account, info)).fold(current, Affiliation::max);
    // Only owners in the affiliation list count here. Service administrators have an owner's rights, but are not in the
    // list.
    let removes_last_owner = affiliations.listed(user) == Affiliation::Owner
        && value < Affiliation::Owner
        && affiliations.count_owners() < 2;
    if actor.user == *user || others.contains(&actor.user) {
        if value == Affiliation::Outcast {
            return Err((ErrorType::Cancel, Condition::Conflict, "you cannot ban yourself"));
        }
        if removes_last_owner {
            return Err((ErrorType::Cancel, Condition::Conflict, "the last owner cannot resign"));
        }
    }
    // Admins may manage members and outcasts. Only owners may manage admins and owners.
    let needs_owner = current >= Affiliation::Admin || value >= Affiliation::Admin;
    if needs_owner && actor.affiliation < Affiliation::Owner {
        return Err(if current > actor.affiliation { NOT_ALLOWED } else { FORBIDDEN });
    }
    if removes_last_owner {
        return Err((ErrorType::Cancel, Condition::Conflict, "a room needs an owner"));
    }
    Ok(())
}

/// Sets the affiliation of a user or a domain. Each affected occupant gets the matching role or is removed. `managed`
/// marks an entry that comes from the room's FederatedRoom resource or from a group.
pub(crate) fn set(
    room: &mut Room,
    user: &BareJid,
    value: Affiliation,
    reason: Option<&str>,
    actor: Option<&Nick>,
    managed: bool,
) {
    let before: Vec<(Nick, Affiliation)> = affected_occupants(&room.info, &room.occupants, user)
        .filter(|occupant| occupant.is_local())
        .map(|occupant| (occupant.nick.clone(), room.affiliation(&occupant.bare())))
        .collect();
    affiliation_versions::track_affiliation_change(
        &room.info,
        &room.occupants,
        &mut room.affiliations,
        &mut room.features.pending_notices,
        user,
        value,
    );
    let was_banned = room.affiliations.get(user).is_some_and(|row| row.value == Affiliation::Outcast);
    let is_added = value >= Affiliation::Member && room.affiliations.listed(user) < Affiliation::Member;
    if is_added && room.info.config().members_only && room.info.shares().source().is_some() {
        invite::inform_account(&room.info, &mut room.outbox, user);
    }
    // The new entry inherits the old entry's other fields if the user is now at least a member, or if the affiliation
    // is unchanged. A member therefore keeps the reserved nick (XEP-0045 9.1). A repeated ban keeps its `legacy_jid`
    // flag, which makes the ban match Unicode variants of the address.
    let previous = room.affiliations.remove(user).filter(|row| value >= Affiliation::Member || row.value == value);
    if value == Affiliation::None {
        room.outbox.persist(Row::AffiliationGone(user.clone()));
    } else {
        let previous = previous.unwrap_or_else(|| AffiliationRow::new(user.clone(), value));
        let row = AffiliationRow { value, reason: reason.map(Into::into), managed, ..previous };
        room.affiliations.insert(row.clone());
        if value != Affiliation::Outcast || !injected(room.hooks.faults().ban_not_stored) {
            room.outbox.persist(Row::Affiliation(row));
        }
    }
    room.outbox.push(Effect::AffiliationChanged);
    room.federation.sharing.invalidate();
    if !managed {
        room.federation().sharing().note_affiliation_change(user);
    }
    room.features.grants.note_change(user);
    if value >= Affiliation::Member {
        room.features.dismissals.remove(user, &mut room.outbox);
    }
    if was_banned && value != Affiliation::Outcast {
        room.federation().sender().removal().on_ban_lifted(user, true);
    }
    if value == Affiliation::Outcast && is_domain_entry(user) {
        register::release_nicks_of_domain(&mut room.affiliations, &mut room.outbox, user);
    }
    let actor: Option<Box<str>> = actor.map(|nick| Box::from(&**nick));
    let remote_nicks: Vec<Nick> = affected_occupants(&room.info, &room.occupants, user)
        .filter(|occupant| !occupant.is_local())
        .map(|occupant| occupant.nick.clone())
        .collect();
    for nick in remote_nicks {
        let (cause, reason) = (Cause::Affiliation, reason.map(Into::into));
        room.federation()
            .presence()
            .recheck_remote_occupant(&nick, &Leave { cause, reason, actor: actor.clone(), ..Leave::default() });
    }
    update_occupants(room, before, reason, actor.as_deref());
    oversight::note_presence(room, user);
    if value == Affiliation::Outcast && !managed {
        room.federation().sender().removal().announce_ban(user, reason);
    }
}

/// The local occupants whom `site` appoints or dismisses as service administrators, with their present affiliations.
pub(crate) fn of_changing_admins(room: &Room, site: &crate::io::Site) -> Vec<(Nick, Affiliation)> {
    let old = room.info.site();
    if old.admins().eq(site.admins()) {
        return Vec::new();
    }
    room.occupants
        .local()
        .filter(|occupant| old.is_admin(&occupant.bare()) != site.is_admin(&occupant.bare()))
        .map(|occupant| (occupant.nick.clone(), room.affiliation(&occupant.bare())))
        .collect()
}

/// Gives each occupant whose affiliation differs from `before` the matching role, or removes the occupant.
pub(crate) fn update_occupants(
    room: &mut Room,
    before: Vec<(Nick, Affiliation)>,
    reason: Option<&str>,
    actor: Option<&str>,
) {
    for (nick, old) in before {
        let Some(occupant) = room.occupants.get(&nick) else { continue };
        let new = room.affiliation(&occupant.bare());
        if new == old {
            continue;
        }
        let cause = match new {
            Affiliation::Outcast => Some(Cause::Banned),
            Affiliation::None if room.info.config().members_only => Some(Cause::Affiliation),
            Affiliation::None if super::strangers::is_stranger(room.view(), &occupant.bare()) => {
                Some(Cause::Affiliation)
            }
            _ => None,
        };
        if let Some(cause) = cause {
            let leave =
                Leave { cause, reason: reason.map(Into::into), actor: actor.map(Into::into), ..Leave::default() };
            leave::remove_occupant(room, &nick, &leave);
            continue;
        }
        let role = room.info.role_after_affiliation_change(occupant.role, old, new);
        role::publish_role_change(room, &nick, role, reason.map(Into::into), actor.map(Into::into));
    }
}

/// Sets an affiliation at an admin's request. Unlike a change by a group, a manifest or an invitation, that also
/// overrides a ban by another site.
pub(super) fn set_by_admin(
    room: &mut Room,
    user: &BareJid,
    value: Affiliation,
    reason: Option<&str>,
    actor: Option<&Nick>,
) {
    dismissal::record(room, user, value);
    if value >= Affiliation::Member && room.affiliations.listed(user) < Affiliation::Member {
        invite::inform_account(&room.info, &mut room.outbox, user);
    }
    if groups::is_granted(&room.info, &room.affiliations, user, value) {
        set(room, user, value, Some(groups::REASON), actor, true);
    } else {
        set(room, user, value, reason, actor, false);
    }
    if value != Affiliation::Outcast {
        room.federation().sender().removal().on_ban_lifted(user, false);
    }
}

/// The occupants to whom an entry may apply, in join order.
fn affected_occupants<'a>(
    info: &RoomInfo,
    occupants: &'a Occupants,
    entry: &BareJid,
) -> std::vec::IntoIter<&'a Occupant> {
    let mut affected: Vec<_> = if is_domain_entry(entry) {
        occupants.iter().filter(|occupant| entry_applies_to(entry, &occupant.bare())).collect()
    } else {
        let others = info.policy().other_accounts_of(entry);
        [entry].into_iter().chain(&others).flat_map(|account| occupants.of_account(account)).collect()
    };
    affected.sort_by_key(|occupant| occupant.first_join_seq);
    affected.into_iter()
}

pub(crate) fn is_domain_entry(entry: &BareJid) -> bool {
    entry.node().is_none_or(|node| node.as_str() == "*")
}

/// Whether an affiliation list entry may apply to `user`. `entry` is the entry's address: a user's JID, a domain or
/// `*@domain`.
pub(crate) fn entry_applies_to(entry: &BareJid, user: &BareJid) -> bool {
    entry == user || (is_domain_entry(entry) && entry.domain() == user.domain())
}
