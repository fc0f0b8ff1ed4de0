//! User-created rooms (XEP-0045 10.1). A new room is locked until its owner configures it, sends a message or invites a
//! user. It outlives its last occupant once it has a setting or a message, unless the owner has made it temporary.

use std::borrow::Cow;
use std::time::Duration;

use jid::{BareJid, Jid};
use warren_federation::sharing::copy;
use warren_model::conversation::is_conversation;
use warren_model::{Affiliation, History, Now, OwnersConfig, RoomConfig, RoomCreation, UserCreated};
use warren_xmpp::{Kind, PresenceType, Stanza, ns};

use super::{Incoming, config, conversation, destroy, service_ban};
use crate::federation::{repair, sharing};
use crate::io::{Deletion, Site};
use crate::room::Room;
use crate::state::{Affiliations, RoomInfo};

/// A new room that is not configured within this time is unlocked with its default settings.
const LOCK_TIMEOUT: Duration = Duration::from_mins(10);

/// Checks that a stanza to a missing room may create it. Returns the creator, or the error text for the sender.
pub fn authorize_creation(stanza: &Stanza, site: &Site) -> Result<BareJid, Cow<'static, str>> {
    let head = &stanza.head;
    if head.to.as_ref().is_some_and(is_conversation) {
        return conversation::creator(stanza, site).ok_or(conversation::NOT_A_MEMBER.into());
    }
    if let Some(service) = repair::recreator(stanza, site) {
        return Ok(service);
    }
    if sharing::is_move_request(stanza) {
        return sharing::authorize_move(stanza, site).map_err(Cow::from);
    }
    if let (Some(from), Some(to)) = (&head.from, &head.to) {
        match (copy::is_offer(stanza), copy::authorize(&to.to_bare(), &from.to_bare(), site)) {
            // Otherwise a relay would restore a detached copy that an administrator has destroyed.
            (true, Ok(_)) if copy::is_detached_offer(stanza) => return Err("the original room is gone".into()),
            (true, decision) => return decision.map(|_| from.to_bare()).map_err(Cow::from),
            (false, Ok(_)) if copy::withdrawal_version(stanza).is_some() => return Ok(from.to_bare()),
            (false, Ok(_)) => return Err("there is no such room".into()),
            (false, Err(_)) => {}
        }
    }
    let joins = head.type_ == PresenceType::Available && stanza.content.has("x", ns::MUC);
    let from = head.from.as_ref().filter(|_| joins && !stanza.content.has_ns(ns::FMUC));
    let (Some(from), Some(to)) = (from, head.to.as_ref().filter(|to| to.is_full())) else {
        return Err("there is no such room".into());
    };
    let room = to.to_bare();
    if copy::split_on_demand_name(&room, site).is_some() {
        let upstream = copy::on_demand_upstream(&room, site)
            .ok_or("this name refers to a room on another site, but no such room exists")?;
        sharing::check_upstream_access(from, &upstream, site)?;
    }
    may_create_rooms(from, site)?;
    Ok(from.to_bare())
}

/// Checks the user against the service-wide bans and the `roomCreation` policy.
pub fn may_create_rooms(user: &Jid, site: &Site) -> Result<(), &'static str> {
    if site.ban_of_local_user(user).is_some() {
        return Err(service_ban::BANNED);
    }
    match site.room_creation {
        RoomCreation::Nobody => Err("there is no such room, and this service does not let users create rooms"),
        RoomCreation::HomeUsers if !site.is_home_user(user) => {
            Err("there is no such room, and only users of this site may create one")
        }
        RoomCreation::HomeUsers | RoomCreation::Anybody => Ok(()),
    }
}

/// The initial configuration of a room that `user` creates.
pub fn user_created_config(room: &BareJid, user: BareJid, site: &Site, now: Now) -> RoomConfig {
    let creation = UserCreated {
        by: Some(user),
        provisional: true,
        locked: Some(now.wall),
        inherits_retention: true,
        archive_disabled_by_service: site.archive_disabled,
        ..UserCreated::default()
    };
    let (history, retention) = (History::default(), site.retention.unwrap_or_default());
    let config = RoomConfig {
        owners: OwnersConfig { user_created: Some(creation), ..OwnersConfig::default() },
        // Limit the history for joining clients to what the room retains, both in number and in age.
        history: History {
            max_messages: history.max_messages.min(retention.max_messages.unwrap_or(u32::MAX)),
            max_age: retention.max_age,
        },
        retention,
        archive_disabled: site.archive_disabled,
        ..RoomConfig::default()
    };
    match copy::on_demand_upstream(room, site) {
        Some(upstream) => sharing::on_demand_config(upstream, config),
        None => config,
    }
}

/// Whether the room must appear not to exist to the sender of this stanza. A new room is hidden in this way while it is
/// locked, except from its owners and occupants.
pub(crate) fn is_locked_to(info: &RoomInfo, affiliations: &Affiliations, incoming: &Incoming<'_>) -> bool {
    info.is_locked()
        && incoming.sender.is_none()
        && (if incoming.kind() == Kind::Presence {
            incoming.is(PresenceType::Available)
        } else {
            incoming.nick.is_none()
        })
        && affiliations.effective(&incoming.from.to_bare(), info) < Affiliation::Owner
}

/// When a locked room is unlocked automatically.
pub(crate) fn lock_deadline(info: &RoomInfo, now: Now) -> Option<Duration> {
    let end = info.creation()?.locked?.plus(LOCK_TIMEOUT);
    Some(now.mono + end.since(now.wall))
}

pub(crate) fn unlock_if_due(room: &mut Room) {
    if lock_deadline(&room.info, room.outbox.now()).is_some_and(|at| at <= room.outbox.now().mono) {
        unlock(room);
    }
}

/// Unlocks the room with its current settings, as for an instant room (XEP-0045 10.1.1). Some clients use a new
/// room without submitting a configuration.
pub(super) fn unlock(room: &mut Room) {
    if !room.info.is_locked() {
        return;
    }
    let mut config = room.info.config().clone();
    if let Some(creation) = &mut config.owners.user_created {
        creation.locked = None;
    }
    config::change(room, config);
}

/// Destroys the room if it has no local occupants left and is temporary, unused or still locked. An on-demand room,
/// which mirrors a room of another site, is destroyed only after it has been empty for too long.
pub(crate) fn destroy_if_abandoned(room: &mut Room) {
    if room.federation().sharing().destroy_ended_copy() {
        return;
    }
    if room.features.pending_joins.clients().next().is_some() {
        // A pending join is about to occupy the room.
        return;
    }
    if room.info.is_on_demand() {
        return room.federation().sharing().destroy_if_expired();
    }
    let is_disposable =
        |creation: &UserCreated| creation.temporary || creation.provisional && !room.log.may_have_messages();
    let abandoned = room.lifecycle.take_abandoned() && room.info.creation().is_some_and(is_disposable);
    if !room.lifecycle.is_closed() && (abandoned || room.info.is_locked()) && !room.occupants.any_local() {
        if crate::tombstone::is_private(room) {
            let owner = room.undeclared_owners().next().cloned();
            destroy::reserve_address(room, owner.as_ref(), None);
        }
        destroy::destroy_room(room, Deletion::Abandoned, None, None, None);
    }
}
