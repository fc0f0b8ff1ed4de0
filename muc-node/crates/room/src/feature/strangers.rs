//! Keeps a site with its own accounts closed. A *stranger* is a user of another domain who has no affiliation, and to
//! whom neither the service nor the room is open. The users of a peer are not affected, because they arrive through
//! that peer's room.

use jid::BareJid;
use warren_model::Affiliation;
use warren_xmpp::{Condition, ErrorType, Kind, PresenceType, ns};

use super::{Feature, Incoming, leave};
use crate::payload::{Cause, Leave};
use crate::room::Room;
use crate::state::{Nick, RoomView};

pub(super) const FEATURE: Feature = Feature { vars: &[], handle };

/// The error text for a stranger.
pub(super) const CLOSED: &str = "this room is not open to your domain: ask one of its admins to make you a member";

pub(crate) fn is_stranger(view: RoomView<'_>, user: &BareJid) -> bool {
    !view.info.site().is_open_to(user)
        && !view.info.config().clients.open_to.covers(user.domain().as_str())
        && view.affiliation(user) < Affiliation::Member
}

/// Refuses a stranger's joins, messages and requests.
fn handle(room: &mut Room, incoming: &Incoming<'_>) -> bool {
    // Occupants need no check, because `enforce` removes them.
    if incoming.sender.is_some() {
        return false;
    }
    let user = incoming.from.to_bare();
    if !is_stranger(room.view(), &user) || room.federation.is_peer(&user) {
        return false;
    }
    let content = &incoming.stanza.content;
    let condition = match incoming.kind() {
        Kind::Presence if incoming.is(PresenceType::Available) && content.has("x", ns::MUC) => {
            // A banned user is told of the ban.
            if room.affiliation(&user) == Affiliation::Outcast {
                return false;
            }
            Condition::RegistrationRequired
        }
        // The responses to other presences and to a self-ping (XEP-0410) tell a client that it is not joined.
        Kind::Presence => return false,
        Kind::Iq if incoming.nick.is_some() || !incoming.is_request() => return false,
        // The room authorises a copy's request itself, also while the two are not connected.
        Kind::Iq
            if content.has("on-behalf", ns::WARREN_FMUC)
                && room.info.site().peers.contains_key(user.domain().as_str()) =>
        {
            return false;
        }
        Kind::Iq | Kind::Message => Condition::Forbidden,
    };
    room.outbox.refuse(&incoming.stanza.head, ErrorType::Auth, condition, CLOSED);
    true
}

/// The local occupants who have become strangers.
pub(crate) fn occupants(view: RoomView<'_>) -> Vec<Nick> {
    // After an upgrade, a node loads the occupied rooms before it gets the manifest that may admit their occupants.
    if view.info.site().open_to.is_none() {
        return Vec::new();
    }
    let strangers = view.occupants.local().filter(|occupant| is_stranger(view, &occupant.bare()));
    strangers.map(|occupant| occupant.nick.clone()).collect()
}

/// Removes the [`occupants`] who have become strangers, with status 322.
pub(crate) fn enforce(room: &mut Room) {
    for nick in occupants(room.view()) {
        let leave = Leave { cause: Cause::MembersOnly, reason: Some(CLOSED.to_owned()), ..Leave::default() };
        leave::remove_occupant(room, &nick, &leave);
    }
}
