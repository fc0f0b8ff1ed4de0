//! Decides which sites have a copy of a conversation, and which stanzas from other sites may reach or create one.

use bytes::Bytes;
use jid::BareJid;
use warren_model::conversation::{is_conversation, next_site};
use warren_model::{FederationConfig, RemoteMembers, Uplink};
use warren_xmpp::{PresenceType, Stanza, StanzaWriter};

use super::signal::Delivery;
use crate::feature::conversation::addresses;
use crate::federation::control::Control;
use crate::federation::wire::{self, Fmuc};
use crate::io::Site;

/// The next copy of `room` towards each member, or `None` for a member of this site. Returns `None` if this site is
/// not on a route between the two.
pub(super) fn neighbours(room: &BareJid, members: &[BareJid; 2], site: &Site) -> Option<[Option<BareJid>; 2]> {
    let mut rooms = [None, None];
    for (next, member) in rooms.iter_mut().zip(members) {
        if site.direct_domain.as_deref() != Some(member.domain().as_str()) {
            let peer = next_site(member, &site.domain, &site.home_domains, &site.peers)?;
            *next = Some(BareJid::new(&format!("{}@{peer}", room.node()?)).ok()?);
        }
    }
    (rooms[0] != rooms[1]).then_some(rooms)
}

pub(super) fn federation_config([downstream, upstream]: &[Option<BareJid>; 2]) -> FederationConfig {
    FederationConfig {
        uplink: upstream.clone().map(|room| Uplink { always: true, ..Uplink::to(room) }),
        downlinks: downstream.iter().map(|room| room.domain().as_str().into()).collect(),
        remote_members: Some(RemoteMembers::Listed),
        ..FederationConfig::default()
    }
}

/// The members that a peer's stanza names, if the address is theirs and the peer is on the route between them.
pub(crate) fn offered_members(stanza: &Stanza, site: &Site) -> Option<[BareJid; 2]> {
    if stanza.head.type_ != PresenceType::Available {
        return None;
    }
    let members = *Fmuc::read(&stanza.content)?.conversation?;
    let room = stanza.head.to.as_ref()?.to_bare();
    let sender = stanza.head.from.as_ref()?.to_bare();
    let is_valid = members[0].as_str() < members[1].as_str()
        && neighbours(&room, &members, site)?.contains(&Some(sender))
        && addresses(members.each_ref(), &site.domain).any(|own| own == room);
    is_valid.then_some(members)
}

/// Whether the stanza passes between two sites' copies of a conversation.
pub fn is_between_copies(stanza: &Stanza, site: &Site) -> bool {
    let (Some(from), Some(to)) = (&stanza.head.from, &stanza.head.to) else { return false };
    is_conversation(to) && from.node() == to.node() && site.peers.contains_key(from.domain().as_str())
}

/// The response of a site that has no copy. A valid offer gets none, because only a limit can have stopped it, and the
/// peer repeats it.
pub fn refusal_without_copy(stanza: &Stanza, site: &Site) -> Option<Bytes> {
    if offered_members(stanza, site).is_some() { None } else { refusal(stanza, site) }
}

/// Tells a peer to stop its attempts to connect. The response reveals the conversation only to a neighbour that has
/// tried to start it.
pub(super) fn refusal(stanza: &Stanza, site: &Site) -> Option<Bytes> {
    let fmuc = Fmuc::read(&stanza.content)?;
    if stanza.head.type_ != PresenceType::Available || !(fmuc.peering || fmuc.control == Some(Control::Resync)) {
        return None;
    }
    let closed =
        Delivery { is_closed: true, is_address_used: offered_members(stanza, site).is_some(), ..Delivery::default() };
    let reply = StanzaWriter::new(PresenceType::Available).from(stanza.head.to.as_ref()?.to_bare().to_string());
    let reply = reply.el(wire::control_element().child(closed.to_element()));
    Some(reply.finish().to(&stanza.head.from.as_ref()?.to_bare().into()))
}
