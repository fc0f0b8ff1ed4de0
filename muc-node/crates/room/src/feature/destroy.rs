//! Destroying a room (XEP-0045 10.9).

use jid::BareJid;
use warren_model::{Affiliation, Row};
use warren_xmpp::broadcast::Output;
use warren_xmpp::{Condition, Content, El, ErrorType, ns};

use super::{Feature, Incoming};
use crate::io::{Deletion, Effect};
use crate::payload::{Cause, Leave};
use crate::render::leave_presence;
use crate::room::Room;

pub(super) const FEATURE: Feature = Feature { vars: &[], handle };

fn handle(room: &mut Room, incoming: &Incoming<'_>) -> bool {
    if incoming.nick.is_some() || !incoming.is_request() {
        return false;
    }
    let query = incoming.stanza.content.find("query", ns::MUC_OWNER).map(|query| query.children());
    let Some(destroy) = query.as_ref().and_then(|query| query.find("destroy", ns::MUC_OWNER)) else { return false };
    let head = &incoming.stanza.head;
    if room.affiliation(&incoming.from.to_bare()) < Affiliation::Owner {
        room.outbox.refuse(head, ErrorType::Auth, Condition::Forbidden, "only owners may do this");
        return true;
    }
    if room.info.has_declaration() {
        // The FederatedRoom resource would create the room again, but without its affiliations and its log.
        let text = "this room is declared by a FederatedRoom resource: ask its administrator to delete it with \
                    deletionPolicy: Destroy";
        room.outbox.refuse(head, ErrorType::Cancel, Condition::NotAllowed, text);
        return true;
    }
    let alternate = destroy.attr("jid").and_then(|jid| BareJid::new(&jid).ok());
    let children = destroy.children();
    let text = |name: &str| children.iter().find(|child| child.name == name).map(|child| child.text());
    let (reason, password) = (text("reason"), text("password"));
    reserve_address(room, Some(&incoming.from.to_bare()), alternate.as_ref());
    destroy_room(
        room,
        Deletion::ByOwner,
        reason.as_deref(),
        alternate.as_ref().map(|jid| (jid, password.as_deref())),
        Some(incoming),
    );
    true
}

/// Stores a tombstone, which prevents other users from creating a room at this address for a while. Call this before
/// destroying a private room, or any room at the request of an owner or an administrator. `owner` is `None` for an administrator.
pub(super) fn reserve_address(room: &mut Room, owner: Option<&BareJid>, alternate: Option<&BareJid>) {
    // Two kinds of room need no reservation. A locked room is new, and only its creator knows it. An on-demand room
    // only mirrors a room of another site.
    if !room.info.is_locked() && !room.info.is_on_demand() {
        room.outbox.persist(Row::Tombstone(crate::tombstone::new(room, owner, alternate)));
    }
}

/// Destroys the room, and answers `request` if given. `alternate` is the address and the password of a replacement
/// room, which the occupants receive.
pub(crate) fn destroy_room(
    room: &mut Room,
    cause: Deletion,
    reason: Option<&str>,
    alternate: Option<(&BareJid, Option<&str>)>,
    request: Option<&Incoming<'_>>,
) {
    if room.info.has_declaration() {
        // A room that has a FederatedRoom resource gets here only when that resource is deleted. Reserve the address,
        // as if an administrator had destroyed the room.
        reserve_address(room, None, None);
    }
    let mut destroy = El::ns("destroy", ns::MUC_USER).attr_opt("jid", alternate.map(|(jid, _)| jid.as_str()));
    if let Some(password) = alternate.and_then(|(_, password)| password) {
        destroy = destroy.child(El::new("password").text(password));
    }
    if let Some(reason) = reason {
        destroy = destroy.child(El::new("reason").text(reason));
    }
    let destroy = Content::empty().with(destroy).bytes().to_vec();
    close_and_delete(
        room,
        cause,
        &Leave { cause: Cause::Destroyed, destroy: Some(destroy.into()), ..Leave::default() },
        request,
    );
}

/// Disconnects from all federated rooms, removes all local occupants, answers `request` and deletes the room. `details`
/// gives the cause that the occupants see.
pub(crate) fn close_and_delete(room: &mut Room, cause: Deletion, details: &Leave, request: Option<&Incoming<'_>>) {
    room.federation().joins().close_all();
    let local = room.occupants.local();
    let sessions: Vec<_> = local.flat_map(|o| o.sessions.iter().map(|s| (o.nick.clone(), s.clone()))).collect();
    // Each session receives only its own unavailable presence, and not those of the other occupants.
    for (nick, session) in sessions {
        let leave = Leave { affiliation: Affiliation::None, ..details.clone() };
        let shown = leave_presence(&nick, &session.jid, "", &leave, &[]);
        let bytes = room.view().render_presence(&shown, true, &[110], None).to(&session.jid);
        room.outbox.send(&session.jid, bytes);
        session.remove_from_group(room.log.head(), &mut room.outbox);
    }
    if let Some(incoming) = request {
        room.outbox.send_result(&incoming.stanza.head, None);
    }
    room.outbox.persist(Row::RoomGone);
    room.outbox.push(Effect::Deleted(cause));
    room.outbox.push(Effect::Out(Output::Close));
    room.lifecycle.close();
}
