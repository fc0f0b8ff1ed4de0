//! Applies the blocklists of direct users (XEP-0191) to what one user sends to another through a room.
//!
//! The gateway sees only occupant JIDs, so it cannot enforce a block of the person behind one.

use jid::{BareJid, Jid};
use warren_model::conversation::is_conversation;
use warren_xmpp::{Condition, ErrorType};

use super::role;
use crate::room::Room;
use crate::state::{Occupant, Occupants, Refusal, RoomInfo};

pub(super) const RECIPIENT_BLOCKS: Refusal =
    (ErrorType::Cancel, Condition::ServiceUnavailable, "this user cannot receive your messages");
pub(super) const SENDER_BLOCKS: Refusal =
    (ErrorType::Cancel, Condition::NotAcceptable, "you have blocked this user: unblock them first");

/// Why a stanza for an occupant is not delivered.
pub(super) enum Blocked {
    Openly(Refusal),
    /// The sender cannot see the recipient's address, which an error would help to guess.
    Silently,
}

/// Whether the direct user `account` blocks `other`.
pub(crate) fn blocks(info: &RoomInfo, account: &BareJid, other: &Jid) -> bool {
    info.site().blocklists.as_ref().is_some_and(|lists| lists.blocks(account, other))
}

/// Checks a private message or a query from the session `sender`, which is in the room as `nick`.
pub(super) fn check(
    info: &RoomInfo,
    occupants: &Occupants,
    (sender, nick): (&Jid, &str),
    recipient: &Occupant,
) -> Result<(), Blocked> {
    let sees_addresses = occupants.get(nick).is_some_and(|occupant| info.sees_real_jids(occupant.role));
    if blocks(info, &recipient.bare(), sender) {
        Err(if sees_addresses { Blocked::Openly(RECIPIENT_BLOCKS) } else { Blocked::Silently })
    } else if sees_addresses && recipient.sessions.iter().any(|to| blocks(info, &sender.to_bare(), &to.jid)) {
        Err(Blocked::Openly(SENDER_BLOCKS))
    } else {
        Ok(())
    }
}

/// Hides the members of a conversation from each other while one blocks the other. Both can then still join and read.
pub(crate) fn conceal_members(room: &mut Room) {
    let Some(lists) = &room.info.site().blocklists else { return };
    if !is_conversation(room.info.jid()) {
        return;
    }
    let members = || room.affiliations.iter().map(|row| &row.jid);
    let is_blocked = members().any(|member| {
        lists.of(member).is_some_and(|list| members().any(|other| other != member && list.covers_any_resource(other)))
    });
    room.info.set_conceals_members(is_blocked);
    let outdated = room.occupants.iter().filter(|occupant| occupant.hidden != is_blocked);
    for (nick, role) in outdated.map(|occupant| (occupant.nick.clone(), occupant.role)).collect::<Vec<_>>() {
        role::publish_role_change(room, &nick, role, None, None);
    }
}
