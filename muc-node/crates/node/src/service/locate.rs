//! Leads a direct user from another site's address of a room to this site's copy.
//!
//! The client is redirected, because a second address would split the room's bookmarks, read positions and message ids.

use bytes::Bytes;
use jid::BareJid;
use warren_model::conversation::is_conversation;
use warren_room::tombstone::join_uri;
use warren_room::{CopyKind, copy, on_demand_address, on_demand_upstream};
use warren_xmpp::{Condition, El, ErrorType, Kind, MessageType, Stanza, StanzaWriter, error_reply, ns};

use crate::Node;

/// The responses to a join or a query for a room of another site.
pub(super) fn respond(node: &Node, request: &Stanza) -> Vec<Bytes> {
    let head = &request.head;
    let (Some(user), Some(address)) = (&head.from, &head.to) else { return Vec::new() };
    let Some(room) = local_room(node, &address.to_bare()) else {
        let text = format!("accounts on this server can reach only the rooms at {}", node.domain());
        return Vec::from_iter(error_reply(head, None, ErrorType::Cancel, Condition::NotAllowed, Some(&text)));
    };
    let text = format!("on this site, the room has the address {room}");
    let gone = Condition::Gone { new_address: Some(join_uri(&room)) };
    let mut responses = Vec::from_iter(error_reply(head, None, ErrorType::Cancel, gone, Some(&text)));
    if head.kind() == Kind::Presence {
        // A client that does not follow the redirection can still open an invitation.
        let invite = El::new("invite").attr("from", node.domain()).child(El::new("reason").text(&text));
        let message = StanzaWriter::new(MessageType::Unspecified).from(room.as_str());
        responses.push(message.el(El::ns("x", ns::MUC_USER).child(invite)).finish().to(user));
    }
    responses
}

fn local_room(node: &Node, address: &BareJid) -> Option<BareJid> {
    let site = node.config.site();
    let registry = node.config.registry();
    let origin = on_demand_upstream(address, site).unwrap_or_else(|| address.clone());
    // A redirection would reveal that the conversation exists.
    if is_conversation(&origin) {
        return None;
    }
    let domain = origin.domain().as_str();
    if *domain == *site.domain {
        let exists = registry.room(&origin).is_some() || node.service.rooms.is_user_created(&origin);
        return exists.then_some(origin);
    }
    let uplinks = || registry.uplinks().chain(node.service.rooms.uplinks());
    let invited = copy::address(&origin, CopyKind::Invited, &site.domain, site);
    if let Some((_, room)) = uplinks().find(|(upstream, room)| **upstream == origin || Some(*room) == invited.as_ref())
    {
        return Some(room.clone());
    }
    if let Some(room) = node.host.rooms().find(|room| room.peerings().any(|(peer, ..)| *peer == origin)) {
        return Some(room.jid().clone());
    }
    // All sites of a fleet use the hub's name for a room.
    let namesake = copy::address(&origin, CopyKind::Followed, &site.domain, site)?;
    let is_same_room = if let Some(peer) = site.peers.get(domain) {
        peer.offers_rooms && registry.admits(peer, &namesake)
    } else {
        uplinks()
            .filter(|(_, room)| **room == namesake)
            .filter_map(|(upstream, _)| site.peers.get(upstream.domain().as_str()))
            .any(|hub| hub.subscribe && copy::with_parents(domain).any(|domain| hub.vouch.covers(domain)))
    };
    if is_same_room { Some(namesake) } else { on_demand_address(&origin, site) }
}
