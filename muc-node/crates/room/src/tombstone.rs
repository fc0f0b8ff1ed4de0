//! Reserves the address of a destroyed room, and answers joins to it with `gone` (XEP-0045 section 10.9).

use std::fmt::Write as _;

use bytes::Bytes;
use jid::BareJid;
use sha2::{Digest, Sha256};
use warren_model::UnixMs;
use warren_model::conversation::is_conversation;
use warren_model::rows::Tombstone;
use warren_xmpp::{Condition, ErrorType, PresenceType, Stanza, error_reply, ns};

use crate::io::Site;
use crate::room::Room;

/// The owners beyond this number get `gone` like anybody else, which keeps a tombstone small.
const MAX_OTHER_OWNERS: usize = 64;

/// Creates the record that reserves the address of the destroyed `room`. `owner` is the user who destroyed it, or
/// `None` for an administrator, in which case no owner may create it again.
pub(crate) fn new(room: &Room, owner: Option<&BareJid>, alternate: Option<&BareJid>) -> Tombstone {
    let jid = room.info.jid();
    let destroyed_at = room.outbox.now().wall;
    let hash = |owner| owner_hash(jid, destroyed_at, owner);
    let others = room.undeclared_owners().filter(|other| owner.is_some_and(|owner| owner != *other));
    Tombstone {
        jid: jid.clone(),
        destroyed_at,
        alternate: alternate.cloned(),
        owner_hash: owner.map(hash),
        other_owners: others.take(MAX_OTHER_OWNERS).map(hash).collect(),
        is_private: is_private(room),
        withdrawal: room.info.shares().source.as_ref().filter(|it| it.is_withdrawn).map(|it| it.version().0),
        remains: Some(crate::federation::predecessor::remains_of(room)),
    }
}

/// A conversation does not count, because no user can create a room at its address.
pub(crate) fn is_private(room: &Room) -> bool {
    let config = room.info.config();
    (config.members_only || config.password.is_some()) && !is_conversation(room.info.jid())
}

/// Returns the `gone` error if `stanza` is a join to the reserved address of a destroyed room.
///
/// Returns `None` for service administrators and for the room's former owners, so that they can create it
/// again. Also returns `None` if the join comes from a federated room on another site. That room gets the usual error
/// for a missing room, and so retries later.
pub fn refuse_join(tombstone: &Tombstone, stanza: &Stanza, site: &Site, now: UnixMs) -> Option<Bytes> {
    let Tombstone { jid, destroyed_at, alternate, .. } = tombstone;
    let user = stanza.head.from.as_ref()?.to_bare();
    if crate::federation::sharing::is_move_request(stanza) && tombstone.is_active(site.expiry_time(now)) {
        let text = Some("a room with this address was recently destroyed there; create a room with another name");
        return error_reply(&stanza.head, Some(jid.as_str()), ErrorType::Cancel, Condition::NotAcceptable, text);
    }
    let joins = stanza.head.type_ == PresenceType::Available && stanza.content.has("x", ns::MUC);
    let hash = owner_hash(jid, *destroyed_at, &user);
    let exempt = stanza.content.has_ns(ns::FMUC)
        || site.is_admin(&user)
        || tombstone.owner_hash == Some(hash)
        || tombstone.other_owners.contains(&hash);
    if !joins || exempt || !tombstone.is_active(site.expiry_time(now)) {
        return None;
    }
    let text = format!("this room was destroyed; its address is reserved until {}", tombstone.reserved_until());
    let gone = Condition::Gone { new_address: alternate.as_ref().map(join_uri) };
    error_reply(&stanza.head, Some(jid.as_str()), ErrorType::Cancel, gone, Some(&text))
}

fn owner_hash(room: &BareJid, destroyed_at: UnixMs, owner: &BareJid) -> u64 {
    let digest = Sha256::digest(format!("{room} {} {owner}", destroyed_at.0));
    digest.iter().take(8).fold(0, |hash, byte| (hash << 8) | u64::from(*byte))
}

/// An XMPP IRI (RFC 5122) with the `join` action.
pub fn join_uri(room: &BareJid) -> String {
    let mut uri = "xmpp:".to_owned();
    for c in room.node().iter().flat_map(|node| node.as_str().chars().chain(['@'])) {
        if "#%?[\\]^`{|}".contains(c) {
            let _ = write!(uri, "%{:02X}", u32::from(c));
        } else {
            uri.push(c);
        }
    }
    uri + room.domain().as_str() + "?join"
}
