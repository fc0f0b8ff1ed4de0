//! Enforces the bans that apply to all rooms ([`crate::Site::bans`]). They are not part of a room's affiliation list,
//! so neither the room's owners nor its manifest can lift them.

use warren_model::Ban;
use warren_xmpp::{Condition, ErrorType, Kind, PresenceType};

use super::{Feature, Incoming, leave};
use crate::io::Site;
use crate::payload::{Cause, Leave};
use crate::room::Room;
use crate::state::{Nick, Occupant, Occupants};

pub(super) const FEATURE: Feature = Feature { vars: &[], handle };

/// The error text for a banned user.
pub(super) const BANNED: &str = "you are banned from this service";

/// Refuses the joins, messages and requests of a banned user.
fn handle(room: &mut Room, incoming: &Incoming<'_>) -> bool {
    // Occupants need no check, because a ban removes them.
    if incoming.sender.is_some() || room.info.site().ban_of_local_user(&incoming.from).is_none() {
        return false;
    }
    let expects_reply = match incoming.kind() {
        Kind::Presence => incoming.is(PresenceType::Available),
        Kind::Iq => incoming.is_request(),
        Kind::Message => true,
    };
    if expects_reply {
        room.outbox.refuse(&incoming.stanza.head, ErrorType::Auth, Condition::Forbidden, BANNED);
    }
    expects_reply
}

/// The occupants that `site` bans, each with its ban.
pub(crate) fn banned_occupants<'a>(
    occupants: &'a Occupants,
    site: &'a Site,
) -> impl Iterator<Item = (&'a Occupant, &'a Ban)> {
    occupants.iter().filter_map(|occupant| {
        let user = &occupant.sessions[0].jid;
        let ban = if occupant.is_local() { site.ban_of_local_user(user) } else { site.bans.covering(user) };
        Some((occupant, ban?))
    })
}

/// Removes the banned occupants with status 301.
pub(crate) fn enforce(room: &mut Room) {
    if room.info.site().bans.is_empty() {
        return;
    }
    let banned: Vec<(Nick, bool, Option<String>)> = banned_occupants(&room.occupants, room.info.site())
        .map(|(occupant, ban)| (occupant.nick.clone(), occupant.is_local(), ban.reason.clone()))
        .collect();
    for (nick, is_local, reason) in banned {
        let leave = Leave { cause: Cause::Banned, reason, ..Leave::default() };
        if is_local {
            leave::remove_occupant(room, &nick, &leave);
        } else {
            room.federation().presence().recheck_remote_occupant(&nick, &leave);
        }
    }
}
