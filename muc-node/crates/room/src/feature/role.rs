//! Roles: kicking (XEP-0045 8.2), voice (8.3, 8.4), moderators (9.6, 9.7).

use warren_model::{Affiliation, LogKind, Role};
use warren_xmpp::{Condition, ErrorType};

use super::admin::{Actor, FORBIDDEN, NOT_ALLOWED};
use super::leave;
use crate::payload::{Cause, Leave, Payload, RoleChange};
use crate::room::Room;
use crate::state::{Affiliations, Entry, Nick, Occupants, Refusal, RoomInfo};

/// Checks that `actor` may give this role to the occupant `nick`.
pub(super) fn may_set_role(
    info: &RoomInfo,
    occupants: &Occupants,
    affiliations: &Affiliations,
    actor: &Actor,
    nick: &str,
    role: Role,
) -> Result<(), Refusal> {
    let Some(target) = occupants.get(nick) else {
        return Err((ErrorType::Cancel, Condition::ItemNotFound, "no occupant has this nick"));
    };
    // An occupant who joined on another site counts as unaffiliated here. The affiliation that the other site reports
    // does not protect against a kick or a role change.
    let rank = if target.is_local() { affiliations.effective(&target.bare(), info) } else { Affiliation::None };
    if role == Role::Moderator || target.role == Role::Moderator {
        // Only admins and owners grant or revoke the moderator role. A moderator may still kick another one,
        // subject to the affiliation check below.
        let kick_of_equal = role == Role::None && actor.role == Role::Moderator;
        if actor.affiliation < Affiliation::Admin && !kick_of_equal {
            return Err(if role == Role::Moderator { FORBIDDEN } else { NOT_ALLOWED });
        }
    }
    let is_managed_by = |peer| role == Role::Moderator || info.accepts_privileges_from(peer);
    if role != Role::None && target.peer().is_some_and(is_managed_by) {
        return Err((
            ErrorType::Cancel,
            Condition::NotAllowed,
            "this occupant's role is managed by another site: you can only kick the occupant",
        ));
    }
    let lowers = role < target.role;
    if lowers && rank > actor.affiliation.max(Affiliation::None) {
        return Err(NOT_ALLOWED);
    }
    if role != Role::None && lowers && rank >= Affiliation::Admin {
        // An admin or owner is always a moderator, and cannot be given a lower role (XEP-0045 8.4, 9.7).
        return Err(NOT_ALLOWED);
    }
    Ok(())
}

/// Sets an occupant's role. `Role::None` kicks the occupant.
pub(super) fn set(room: &mut Room, nick: &Nick, role: Role, reason: Option<String>, actor: Option<&Nick>) {
    let actor: Option<Box<str>> = actor.map(|nick| Box::from(&**nick));
    if role == Role::None {
        let leave = Leave { cause: Cause::Kicked, reason, actor, ..Leave::default() };
        if room.occupants.get(nick).is_some_and(|occupant| !occupant.is_local()) {
            room.federation().sender().sequence().send_kick_to_peer(nick, &leave);
        }
        return leave::remove_occupant(room, nick, &leave);
    }
    publish_role_change(room, nick, role, reason, actor);
}

/// Sets an occupant's role. Logs the change, and broadcasts the new role together with the occupant's current
/// affiliation.
pub(crate) fn publish_role_change(
    room: &mut Room,
    nick: &Nick,
    role: Role,
    reason: Option<String>,
    actor: Option<Box<str>>,
) {
    let Some(occupant) = room.occupants.get(nick) else { return };
    let jid = occupant.sessions[0].jid.clone();
    let (ingress, old) = (occupant.peer().cloned(), occupant.role);
    let hidden = room.info.hides_role(role);
    let disappears = hidden && !occupant.hidden;
    let affiliation = room.affiliations.shown(occupant, &room.info);
    let actor_id = actor.as_deref().and_then(|nick| room.occupants.get(nick)).map(|actor| actor.occupant_id.clone());
    let change = RoleChange { affiliation, role, reason, actor, actor_id, hidden, disappears };
    let logged = room.append(Entry {
        jid: Some(&jid),
        nick,
        ingress: ingress.as_ref(),
        ..Entry::new(LogKind::Role, Payload::Role(change))
    });
    let seq = logged.row.seq;
    let gains_real_jids = room.info.sees_real_jids(role) && !room.info.sees_real_jids(old);
    if let Some(occupant) = room.occupants.get_mut(nick) {
        occupant.role = role;
        occupant.seq = seq;
    }
    room.occupants.set_hidden(nick, hidden);
    room.occupants.persist(nick, &mut room.outbox);
    for variants in room.view().row_variants(&logged) {
        room.broadcast(Some(seq), variants);
    }
    room.occupants.put_in_group(nick, seq, &room.info, &mut room.outbox);
    room.federation().sequence().federate_row(&logged);
    if gains_real_jids {
        room.features.pending_notices.queue_real_jids(nick);
    }
}
