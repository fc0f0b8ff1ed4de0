//! Learns the [protocol number](warren_room::protocol) of each peer, and cuts off a peer with another one. To the
//! rooms, that is an outage.
//!
//! The service asks for a peer's features in two cases. A peer that is cut off may have been upgraded. And an empty
//! room may join only a peer that is known to be Warren, because other software expects a user in a join.

use std::collections::{BTreeMap, BTreeSet};

use jid::Jid;
use warren_control::Registry;
use warren_model::{FlavourHint, Now, PeerConfig};
use warren_room::{Retry, Site, protocol};
use warren_xmpp::broadcast::PathState;
use warren_xmpp::{Content, El, Head, IqType, Stanza, StanzaWriter, ns};

use crate::{Frame, Node, config, delivery};

const QUERY_ID: &str = "protocol";

#[derive(Debug, Default)]
pub(super) struct Queries {
    /// By the peer's domain. A stopped timer means that the peer has responded since the node started.
    timers: BTreeMap<Box<str>, Retry>,
    /// The sites that a declared room stays joined to, and the fingerprint of the registry that they stem from.
    upstream: Option<(u64, BTreeSet<Box<str>>)>,
}

fn may_be_warren(peer: &PeerConfig) -> bool {
    matches!(peer.flavour, FlavourHint::Auto | FlavourHint::Warren)
}

fn sender<'a>(stanza: &Stanza, site: &'a Site) -> Option<&'a PeerConfig> {
    site.peers.get(stanza.head.from.as_ref()?.domain().as_str()).filter(|peer| may_be_warren(peer))
}

pub(crate) fn is_response(stanza: &Stanza) -> bool {
    let head = &stanza.head;
    head.type_ == IqType::Result
        && head.id.as_deref() == Some(QUERY_ID)
        && head.from.as_ref().is_some_and(|from| from.node().is_none())
}

/// Sees each stanza from the link. Returns false if the node must not handle it further.
pub(crate) fn admit(node: &mut Node, stanza: &Stanza, now: Now) -> bool {
    let Some(domain) = sender(stanza, node.site()).map(|peer| peer.domain.clone()) else { return true };
    let is_response = is_response(stanza);
    if observe(node, stanza, now) || is_response {
        share(node, stanza, &domain);
    }
    // After its upgrade, the peer opens its path with a ping. A newer one asks for this site's number.
    let is_probe = || {
        stanza.head.type_ == IqType::Get
            && stanza.head.to.as_ref().is_some_and(|to| to.node().is_none())
            && (stanza.content.has("ping", ns::PING) || stanza.content.has("query", ns::DISCO_INFO))
    };
    !is_response && (node.site().other_protocol(&domain).is_none() || is_probe())
}

/// Tells the other nodes what `stanza` has shown, in the form of a response to their own queries.
fn share(node: &mut Node, stanza: &Stanza, domain: &str) {
    let number = node.site().protocols.get(domain);
    let feature = number.map(|number| El::new("feature").attr("var", protocol::feature(*number)));
    let content = Content::empty().with(El::ns("query", ns::DISCO_INFO).children(feature));
    let from = stanza.head.from.as_ref().map(|from| Jid::from_parts(None, from.domain(), None));
    let head = Head { from, id: Some(QUERY_ID.into()), ..Head::new(IqType::Result) };
    node.cluster.broadcast(&Frame::Service(Box::new(Stanza::new(head, content))), &mut node.requests);
}

/// Records what a stanza shows about its sender. Returns whether that is news.
pub(crate) fn observe(node: &mut Node, stanza: &Stanza, now: Now) -> bool {
    let number = if is_response(stanza) {
        stanza.content.find("query", ns::DISCO_INFO).and_then(|query| protocol::advertised_in(&query))
    } else if let Some(number) = protocol::stated_in(stanza) {
        Some(number)
    } else {
        return false;
    };
    let Some(domain) = sender(stanza, node.site()).map(|peer| peer.domain.clone()) else { return false };
    if number.is_none_or(|number| number == protocol::NUMBER) {
        node.service.protocols.timers.entry(domain.clone()).or_default().stop();
    }
    record(node, &domain, number, now)
}

fn record(node: &mut Node, domain: &str, number: Option<u32>, now: Now) -> bool {
    if node.site().protocols.get(domain).copied() == number {
        return false;
    }
    let was_cut_off = node.site().other_protocol(domain).is_some();
    config::set_protocol(node, domain, number, now);
    if let Some(protocol) = node.site().other_protocol(domain) {
        tracing::warn!(
            peer = domain,
            protocol,
            own = protocol::NUMBER,
            "federation waits for an upgrade of the older site"
        );
        node.host.set_path_state(domain, PathState::Down, now);
    } else if was_cut_off {
        tracing::info!(peer = domain, "federation resumes, because the protocols no longer differ");
        if node.egress.state(domain) == PathState::Up {
            delivery::recover_peer(node, domain, now);
        }
    }
    true
}

/// Tells the rooms about the peers that were cut off when the node last ran. Called before any room is loaded.
pub(crate) fn restore(node: &mut Node, stored: BTreeMap<Box<str>, u32>, now: Now) {
    for (domain, number) in stored {
        record(node, &domain, Some(number), now);
    }
}

/// Forgets the numbers of former peers, and sends the queries that are due.
pub(crate) fn poll(node: &mut Node, now: Now) {
    let site = node.site().clone();
    let is_current = |domain: &str| site.peers.get(domain).is_some_and(may_be_warren);
    for domain in site.protocols.keys().filter(|domain| !is_current(domain)) {
        record(node, domain, None, now);
    }
    let Queries { timers, upstream } = &mut node.service.protocols;
    timers.retain(|domain, _| is_current(domain));
    if !node.link.is_up() {
        return;
    }
    for peer in site.peers.values().filter(|peer| may_be_warren(peer) && !peer.suspended) {
        let timer = timers.get(&peer.domain);
        let is_wanted = site.other_protocol(&peer.domain).is_some()
            || peer.flavour == FlavourHint::Auto
                && timer.is_none_or(|timer| timer.deadline().is_some())
                && upstream_sites(upstream, node.config.registry()).contains(&peer.domain);
        if !is_wanted {
            continue;
        }
        let timer = timers.entry(peer.domain.clone()).or_default();
        if timer.deadline().is_none() {
            timer.start(now.mono);
        }
        if timer.poll(peer.timers, now.mono)
            && let Ok(to) = Jid::new(&peer.domain)
        {
            let query = StanzaWriter::new(IqType::Get).from(&site.domain).id(Some(QUERY_ID));
            node.egress.queue_reply(query.el(El::ns("query", ns::DISCO_INFO)).finish().to(&to));
        }
    }
}

fn upstream_sites<'a>(cache: &'a mut Option<(u64, BTreeSet<Box<str>>)>, registry: &Registry) -> &'a BTreeSet<Box<str>> {
    cache.take_if(|(fingerprint, _)| *fingerprint != registry.fingerprint());
    let list = || {
        let rooms: BTreeSet<_> = registry.always_joining().collect();
        let uplinks = registry.uplinks().filter(|(_, room)| rooms.contains(room));
        (registry.fingerprint(), uplinks.map(|(upstream, _)| upstream.domain().as_str().into()).collect())
    };
    &cache.get_or_insert_with(list).1
}
