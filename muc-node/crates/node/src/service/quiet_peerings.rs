//! Compares the fingerprints of the peerings that have resumed after an outage without a sync
//! (`docs/internals/protocol-reconnect.md`).
//!
//! The two sites spread their rooms over their nodes in different ways. Each node therefore lists its own peerings, and
//! every node of the other site responds with those that it has found. A room has its own timeout, so a lost list or
//! response costs a sync and nothing else.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use data_encoding::BASE64;
use jid::{BareJid, Jid};
use warren_model::{Direction, Now, PeerConfig};
use warren_room::reconnect::{Fingerprint, matching_peerings, unconfirmed_peerings};
use warren_xmpp::{ChildRef, El, PresenceType, Stanza, StanzaWriter, ns};

use crate::Node;
use crate::cluster::ping_tag;

/// A list of this length occupies a link of 2,400 bit/s for little more than a second.
const MAX_LIST_FINGERPRINTS: usize = 64;
/// The head start of the rooms that sync. It also lets all nodes of the peer learn that the link has returned.
const LIST_DELAY: Duration = Duration::from_secs(1);

/// The comparisons in progress, by the domain of the peer.
#[derive(Debug, Default)]
pub(super) struct Comparisons {
    peers: BTreeMap<Box<str>, Comparison>,
    lists_sent: u64,
}

#[derive(Debug)]
struct Comparison {
    /// When to list the unconfirmed peerings of each direction.
    due: Vec<(Duration, Direction)>,
    /// The lists that await responses, by their id.
    lists: BTreeMap<String, List>,
}

#[derive(Debug)]
struct List {
    /// The local and the remote room of each fingerprint, until a response has confirmed it.
    peerings: Vec<Option<(BareJid, BareJid)>>,
    responses: usize,
}

/// Starts a new comparison with `remote`, because its link has returned or may have lost the previous one.
pub(crate) fn restart(node: &mut Node, remote: &str, now: Now) {
    let Some(peer) = node.config.site().peers.get(remote).filter(|peer| peer.slow) else { return };
    // A list confirms the peerings on both sites, so the upstream side lists only those that are left over.
    let due = vec![(now.mono + LIST_DELAY, Direction::Uplink), (now.mono + upstream_delay(peer), Direction::Downlink)];
    node.service.comparisons.peers.insert(remote.into(), Comparison { due, lists: BTreeMap::new() });
}

fn upstream_delay(peer: &PeerConfig) -> Duration {
    LIST_DELAY + peer.timers.ack_timeout / 2
}

/// Sends the lists that are due.
pub(crate) fn poll(node: &mut Node, now: Now) {
    let site = node.config.site();
    let Comparisons { peers, lists_sent } = &mut node.service.comparisons;
    peers.retain(|remote, it| site.peers.contains_key(remote) && !(it.due.is_empty() && it.lists.is_empty()));
    for (remote, comparison) in peers {
        for (_, direction) in comparison.due.extract_if(.., |(at, _)| *at <= now.mono) {
            let mut unconfirmed = Vec::new();
            for room in node.host.rooms() {
                let peerings = unconfirmed_peerings(room, remote, direction).into_iter();
                unconfirmed.extend(peerings.map(|(peer, fingerprint)| (Some((room.jid().clone(), peer)), fingerprint)));
            }
            for chunk in unconfirmed.chunks(MAX_LIST_FINGERPRINTS) {
                let (peerings, fingerprints): (Vec<_>, Vec<_>) = chunk.iter().cloned().unzip();
                *lists_sent += 1;
                // Every node of this site sees each response, so the id must be unique among them.
                let id = format!("{:016x}{lists_sent:04x}", ping_tag(node.cluster.me()));
                let list = El::ns("quiet", ns::WARREN_FMUC).text(&BASE64.encode(fingerprints.as_flattened()));
                if let Some(bytes) = presence(&site.domain, remote, &id, list) {
                    node.egress.queue_for_peer(remote, bytes, now);
                    comparison.lists.insert(id, List { peerings, responses: 0 });
                }
            }
        }
    }
}

/// Handles a peer's list or response, which every node must see. Returns false for any other stanza.
pub(crate) fn handle_stanza(node: &mut Node, stanza: &Stanza, now: Now) -> bool {
    let head = &stanza.head;
    let peer = head.from.as_ref().and_then(|from| node.config.site().peers.get(from.as_str()));
    let Some((peer, id)) = peer.filter(|peer| !peer.suspended).zip(head.id.as_deref()) else { return false };
    if head.type_ != PresenceType::Available {
        return false;
    }
    let remote = peer.domain.clone();
    if let Some(list) = stanza.content.find("quiet", ns::WARREN_FMUC) {
        respond(node, &remote, id, &list, now);
    } else if let Some(response) = stanza.content.find("matched", ns::WARREN_FMUC) {
        handle_response(node, &remote, id, &response, now);
    } else {
        return false;
    }
    true
}

fn respond(node: &mut Node, remote: &str, id: &str, list: &ChildRef<'_>, now: Now) {
    let bytes = BASE64.decode(list.text().as_bytes()).unwrap_or_default();
    let (fingerprints, _): (&[Fingerprint], _) = bytes.as_chunks();
    let fingerprints = &fingerprints[..fingerprints.len().min(MAX_LIST_FINGERPRINTS)];
    let mut matches = Vec::new();
    for room in node.host.rooms() {
        let peerings = matching_peerings(room, remote, fingerprints).into_iter();
        matches.extend(peerings.map(|(peer, index)| (room.jid().clone(), peer, index)));
    }
    let mut bits = 0_u64;
    for (room, peer, index) in matches {
        bits |= 1 << index;
        node.host.report_peering_check(&room, peer, true, now);
    }
    let nodes = 1 + node.cluster.connected().count();
    let response = El::ns("matched", ns::WARREN_FMUC).attr("nodes", nodes.to_string()).text(&format!("{bits:016x}"));
    if let Some(bytes) = presence(node.domain(), remote, id, response) {
        node.egress.queue_for_peer(remote, bytes, now);
    }
}

fn handle_response(node: &mut Node, remote: &str, id: &str, response: &ChildRef<'_>, now: Now) {
    let Some(comparison) = node.service.comparisons.peers.get_mut(remote) else { return };
    let Some(list) = comparison.lists.get_mut(id) else { return };
    let bits = u64::from_str_radix(&response.text(), 16).unwrap_or_default();
    let nodes = response.attr("nodes").and_then(|nodes| nodes.parse().ok()).unwrap_or(1);
    list.responses += 1;
    let is_last = list.responses >= nodes;
    for (index, peering) in list.peerings.iter_mut().enumerate() {
        let is_match = (bits >> index) & 1 == 1;
        if let Some((room, peer)) = peering.take_if(|_| is_match || is_last) {
            node.host.report_peering_check(&room, peer, is_match, now);
        }
    }
    if is_last {
        comparison.lists.remove(id);
    }
}

fn presence(from: &str, to: &str, id: &str, child: El) -> Option<Bytes> {
    let to = Jid::new(to).ok()?;
    Some(StanzaWriter::new(PresenceType::Available).from(from).id(Some(id)).el(child).finish().to(&to))
}
