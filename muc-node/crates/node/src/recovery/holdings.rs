//! Tells a recovering peer which rooms this site holds for it. The list comes from the store, so any node can respond,
//! and no room has to be loaded.

use std::collections::{BTreeMap, VecDeque};

use bytes::Bytes;
use jid::BareJid;
use warren_model::{LoadLimits, Now, Query, QueryResult};
use warren_room::{ReadId, Site};
use warren_xmpp::{Condition, El, ErrorType, Head, Stanza, error_reply, ns, result_reply};

use super::wire::{self, MAX_PAGE_ROOMS};
use crate::delivery::send_reply;
use crate::io::HOLDINGS_READ_IDS;
use crate::{Node, Request};

/// A page ends with the entry that reaches this size, so that it delays chat on a slow link only briefly.
const PAGE_BYTES: usize = 2048;
const CANDIDATES_PER_READ: usize = 256;

/// The pages that are being read, by the id of their pending read. Each peer has at most one.
#[derive(Debug, Default)]
pub(super) struct Listings {
    pending: BTreeMap<u64, Listing>,
    reads: u64,
}

#[derive(Debug)]
struct Listing {
    request: Head,
    peer: Box<str>,
    former_hub: Option<Box<str>>,
    /// The name of the last room that was read.
    cursor: String,
    candidates: VecDeque<BareJid>,
    has_more_candidates: bool,
    page: El,
    rooms: usize,
}

impl Listing {
    fn is_full(&self) -> bool {
        self.rooms == MAX_PAGE_ROOMS || self.rooms > 0 && self.page.to_bytes().len() >= PAGE_BYTES
    }

    /// `None` if the page is complete.
    fn next_query(&mut self, site: &Site) -> Option<Query> {
        if self.is_full() {
            return None;
        }
        if let Some(jid) = self.candidates.pop_front() {
            self.cursor = jid.node().map_or_default(ToString::to_string);
            return Some(Query::Room { jid, limits: LoadLimits { messages: 0, bytes: 0, keys: 0 } });
        }
        self.has_more_candidates.then(|| Query::SharedRooms {
            domain: site.domain.to_string(),
            sites: [self.peer.clone(), self.former_hub.as_ref().unwrap_or(&self.peer).clone()],
            after: self.cursor.clone(),
            max: CANDIDATES_PER_READ,
        })
    }

    fn response(self) -> Option<Bytes> {
        let has_more = self.has_more_candidates || !self.candidates.is_empty();
        result_reply(&self.request, Some(self.page.attr_opt("more", has_more.then_some("true"))))
    }
}

pub(super) fn handle_request(node: &mut Node, stanza: &Stanza, now: Now) {
    let head = &stanza.head;
    let Some(list) = stanza.content.find(wire::LIST, ns::WARREN_FMUC) else { return };
    let peer = head.from.as_ref().and_then(|from| node.config.site().peers.get(from.as_str()));
    let Some(peer) = peer.filter(|peer| !peer.suspended) else {
        let text = Some("this site does not federate with yours");
        return send_reply(&mut node.egress, error_reply(head, None, ErrorType::Cancel, Condition::NotAllowed, text));
    };
    // The peer repeats a request that gets no response.
    if node.recovery.listings.pending.values().any(|listing| listing.peer == peer.domain) {
        return;
    }
    let after = list.attr("after").unwrap_or_default();
    let listing = Listing {
        request: head.clone(),
        peer: peer.domain.clone(),
        former_hub: list.attr("former").and_then(|hub| Some(jid::DomainPart::new(&hub).ok()?.as_str().into())),
        page: wire::list(&after),
        cursor: after.into_owned(),
        candidates: VecDeque::new(),
        has_more_candidates: true,
        rooms: 0,
    };
    advance(node, listing, now);
}

/// Handles the result of a read whose id is in [`HOLDINGS_READ_IDS`].
pub(crate) fn handle_read_result(node: &mut Node, read: ReadId, result: Result<QueryResult, String>, now: Now) {
    let Some(mut listing) = node.recovery.listings.pending.remove(&read.0) else { return };
    match result {
        Ok(QueryResult::SharedRooms(rooms)) => {
            listing.has_more_candidates = rooms.len() == CANDIDATES_PER_READ;
            listing.candidates = rooms.into();
        }
        Ok(QueryResult::Room { rows, .. }) => {
            if let Some(rows) = rows
                && let Some(holding) =
                    warren_room::holding(&rows, node.config.site(), &listing.peer, listing.former_hub.as_deref())
            {
                listing.page = listing.page.child(wire::entry(&listing.cursor, holding));
                listing.rooms += 1;
            }
        }
        other => {
            tracing::warn!(peer = %listing.peer, error = other.err(), "cannot list the rooms for a recovering peer");
            return;
        }
    }
    advance(node, listing, now);
}

fn advance(node: &mut Node, mut listing: Listing, now: Now) {
    let Some(query) = listing.next_query(node.config.site()) else {
        let peer = listing.peer.clone();
        if let Some(response) = listing.response() {
            node.egress.queue_for_peer(&peer, response, now);
        }
        return;
    };
    let listings = &mut node.recovery.listings;
    listings.reads += 1;
    let read = HOLDINGS_READ_IDS.start + listings.reads;
    listings.pending.insert(read, listing);
    node.requests.push(Request::Read(ReadId(read), query));
}
