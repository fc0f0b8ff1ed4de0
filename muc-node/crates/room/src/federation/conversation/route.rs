//! Decides which sites have a copy of a conversation, and which stanzas from other sites may reach or create one.

use bytes::Bytes;
use jid::BareJid;
use warren_federation::wire::conversation::{Delivery, Offer};
use warren_federation::{Control, Fmuc, Site, wire};
use warren_model::conversation::{is_conversation, next_site};
use warren_model::{FederationConfig, RemoteMembers, Uplink};
use warren_xmpp::{PresenceType, Stanza, StanzaWriter};

use crate::feature::conversation::addresses;
use crate::recovery_call::Call;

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

/// Whether `room` is an address of the offer's members, and `sender` is on the route between them.
fn is_valid(Offer { members, .. }: &Offer, room: &BareJid, sender: &BareJid, site: &Site) -> bool {
    members[0].as_str() < members[1].as_str()
        && neighbours(room, members, site).is_some_and(|rooms| rooms.iter().flatten().any(|next| next == sender))
        && addresses(members.each_ref(), &site.domain).any(|own| own == *room)
}

/// The valid offer in a peer's stanza.
pub(super) fn offer(stanza: &Stanza, site: &Site) -> Option<Offer> {
    if stanza.head.type_ != PresenceType::Available {
        return None;
    }
    let offer = *Fmuc::read(&stanza.content)?.conversation?;
    let room = stanza.head.to.as_ref()?.to_bare();
    is_valid(&offer, &room, &stanza.head.from.as_ref()?.to_bare(), site).then_some(offer)
}

/// The valid offer with which a peer has listed `room` for a recovery.
pub(super) fn called_offer(call: &Call, room: &BareJid, site: &Site) -> Option<Offer> {
    let offer = call.details.iter().find_map(|element| Offer::parse(&element))?;
    is_valid(&offer, room, &call.source, site).then_some(offer)
}

/// The neighbour for which this stanza may create a copy.
pub(crate) fn creating_neighbour(stanza: &Stanza, site: &Site) -> Option<BareJid> {
    if let Some(call) = Call::read(stanza, site) {
        return called_offer(&call, &stanza.head.to.as_ref()?.to_bare(), site).map(|_| call.source);
    }
    offer(stanza, site)?;
    Some(stanza.head.from.as_ref()?.to_bare())
}

/// Whether the sender continues a conversation. It is not refused for the lack of a route, because a new hub learns
/// of its ships one by one.
pub(super) fn is_continued(stanza: &Stanza) -> bool {
    Fmuc::read(&stanza.content).and_then(|fmuc| fmuc.conversation).is_some_and(|offer| offer.is_continued)
}

/// Whether the stanza passes between two sites' copies of a conversation.
pub fn is_between_copies(stanza: &Stanza, site: &Site) -> bool {
    let (Some(from), Some(to)) = (&stanza.head.from, &stanza.head.to) else { return false };
    is_conversation(to) && from.node() == to.node() && site.peers.contains_key(from.domain().as_str())
}

/// The response of a site that has no copy. A valid offer gets none, because only a limit can have stopped it, and the
/// peer repeats it.
pub fn refusal_without_copy(stanza: &Stanza, site: &Site) -> Option<Bytes> {
    if is_continued(stanza) || offer(stanza, site).is_some() { None } else { refusal(stanza, site) }
}

/// Tells a peer to stop its attempts to connect. The response reveals the conversation only to a neighbour that has
/// tried to start it.
pub(in crate::federation) fn refusal(stanza: &Stanza, site: &Site) -> Option<Bytes> {
    let fmuc = Fmuc::read(&stanza.content)?;
    if stanza.head.type_ != PresenceType::Available
        || !(fmuc.peering || fmuc.control == Some(Control::Resync) || fmuc.conversation.is_some())
    {
        return None;
    }
    let closed = Delivery { is_closed: true, is_address_used: offer(stanza, site).is_some(), ..Delivery::default() };
    let reply = StanzaWriter::new(PresenceType::Available).from(stanza.head.to.as_ref()?.to_bare().to_string());
    let reply = reply.el(wire::control_element().child(closed.to_element()));
    Some(reply.finish().to(&stanza.head.from.as_ref()?.to_bare().into()))
}
