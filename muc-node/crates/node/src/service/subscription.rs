//! Tells a site's hub that the site has started or has subscribed. The hub's rooms then offer themselves at once instead
//! of after their backoff. The request also opens the connection of a site that can only dial out.

use std::collections::BTreeMap;

use jid::{BareJid, Jid};
use warren_control::Registry;
use warren_egress::Egress;
use warren_model::Now;
use warren_room::{Retry, Site, protocol};
use warren_xmpp::{
    Condition, Content, El, ErrorType, Head, IqType, PresenceType, Stanza, StanzaError, StanzaWriter, error_reply, ns,
    result_reply,
};

use super::room_list::ListRequest;
use crate::delivery::send_reply;
use crate::{Node, inbound};

const REQUEST_ID: &str = "subscribe";

/// The request to each hub, by its domain.
#[derive(Debug, Default)]
pub(super) struct HubRequests(BTreeMap<Box<str>, Retry>);

impl HubRequests {
    /// Sends the requests that are due.
    pub(super) fn poll(&mut self, site: &Site, egress: &mut Egress, now: Now) {
        let hubs = || site.peers.values().filter(|peer| peer.subscribe && !peer.suspended);
        self.0.retain(|domain, _| hubs().any(|hub| hub.domain == *domain));
        for hub in hubs() {
            let retry = self.0.entry(hub.domain.clone()).or_insert_with(|| {
                let mut retry = Retry::default();
                retry.start(now.mono);
                retry
            });
            if retry.poll(hub.timers, now.mono)
                && let Ok(to) = Jid::new(&hub.domain)
            {
                let request = StanzaWriter::new(IqType::Set).from(&site.domain).id(Some(REQUEST_ID));
                egress.queue_reply(request.el(protocol::opening("subscribe")).finish().to(&to));
            }
        }
    }

    /// Returns whether the stanza is a hub's response, which every node must see.
    pub(super) fn handle_response(&mut self, stanza: &Stanza, site: &Site) -> bool {
        let head = &stanza.head;
        if !head.type_.is_iq_response() || head.id.as_deref() != Some(REQUEST_ID) {
            return false;
        }
        let Some(hub) = head.from.as_ref().and_then(|from| site.peers.get(from.as_str())) else { return false };
        let Some(retry) = self.0.get_mut(&hub.domain) else { return true };
        match StanzaError::read(&stanza.content).map(|error| error.condition) {
            None => retry.stop(),
            Some(Condition::NotAllowed | Condition::ServiceUnavailable) => {
                retry.stop();
                tracing::warn!(
                    peer = %hub.domain,
                    "the hub offers this site no rooms; its FederationPeer for this site needs spec.offersRooms"
                );
            }
            Some(_) => {}
        }
        true
    }
}

/// Passes a site's request to the rooms that it may join. Returns false for any other stanza.
pub(super) fn handle_request(node: &mut Node, stanza: &Stanza, now: Now) -> bool {
    let head = &stanza.head;
    if head.type_ != IqType::Set || !stanza.content.has("subscribe", ns::WARREN_FMUC) {
        return false;
    }
    let peer = head.from.as_ref().and_then(|from| node.config.site().peers.get(from.as_str()));
    let Some(peer) = peer.filter(|peer| peer.offers_rooms && !peer.suspended) else {
        let text = Some("this site offers no rooms to yours");
        send_reply(&mut node.egress, error_reply(head, None, ErrorType::Cancel, Condition::NotAllowed, text));
        return true;
    };
    let registry = node.config.registry();
    let is_affected = |room: &&BareJid| {
        if peer.is_standby() { is_offered(room, registry, node.config.site()) } else { registry.admits(peer, room) }
    };
    let rooms: Vec<_> = registry.rooms().map(|(room, _)| room).filter(is_affected).cloned().collect();
    let offers_public_rooms = node.config.site().peers.values().any(warren_model::PeerConfig::gets_public_rooms);
    notify_rooms(node, head, rooms, now);
    if offers_public_rooms {
        super::serve_or_queue(node, ListRequest::Subscribe(stanza.clone()), now);
    } else {
        send_reply(&mut node.egress, result_reply(head, None));
    }
    true
}

/// Passes the request with this head to `rooms`.
pub(super) fn notify_rooms(node: &mut Node, head: &Head, rooms: Vec<BareJid>, now: Now) {
    let content = Content::empty().with(El::ns("fmuc", ns::FMUC).child(El::ns("subscribe", ns::WARREN_FMUC)));
    for room in rooms {
        let head = Head { from: head.from.clone(), to: Some(room.into()), ..Head::new(PresenceType::Available) };
        inbound::route(node, Stanza::new(head, content.clone()), now);
    }
}

/// Whether `room` must be loaded, so that it can offer itself.
pub(crate) fn is_offered(room: &BareJid, registry: &Registry, site: &Site) -> bool {
    site.peers.values().any(|peer| peer.offers_rooms && registry.admits(peer, room))
}
