//! The end of a link that keeps a copy of the peer's lists.

use warren_model::PeerConfig;
use warren_model::people::{Bucket, Coverage, List, Lists};
use warren_xmpp::{ChildRef, Condition, El};

use super::ID_PREFIX;
use super::wire::{self, MAX_SITES, Sums, Update, domain_attr, element, hex, hex_attr};

/// The most that one peer's lists may hold, which is about 130,000 people.
const MAX_PEER_BYTES: usize = 8 << 20;

#[derive(Debug)]
pub(super) struct Receiver {
    /// The fencing token that the next request must have in its id. A delayed or repeated one therefore has no effect.
    token: u32,
    last_comparison: String,
}

impl Receiver {
    pub(super) fn new(token: u32) -> Self {
        Self { token, last_comparison: String::new() }
    }

    /// Invalidates the requests that are in flight.
    pub(super) fn fence(&mut self) {
        self.token = self.token.wrapping_add(1);
    }

    /// Returns false for a repetition of the last comparison, whose token must stay valid on a slow link.
    pub(super) fn begin_comparison(&mut self, id: &str) -> bool {
        let is_new = self.last_comparison != id;
        if is_new {
            id.clone_into(&mut self.last_comparison);
            self.fence();
        }
        is_new
    }

    pub(super) fn compare(&self, request: &ChildRef<'_>, lists: &Lists, peer: &PeerConfig) -> El {
        let total = wire::total(lists);
        let response = element("lists").attr("sum", hex(total)).attr("next", hex(self.token));
        let response = response.attr_opt("people", peer.shares_people.then_some("true"));
        if hex_attr(request, "sum") == Some(total) {
            return response;
        }
        let entries = lists.iter().map(|(site, list)| El::new("list").attr("site", site).attr("sum", hex(list.sum())));
        response.children(entries)
    }

    /// Handles a request about one list, and returns the payload of the result.
    pub(super) fn handle(
        &mut self,
        id: &str,
        request: &ChildRef<'_>,
        lists: &mut Lists,
        peer: &PeerConfig,
    ) -> Result<Option<El>, Condition> {
        if id.strip_prefix(ID_PREFIX) != Some(hex(self.token).as_str()) {
            return Err(Condition::Conflict);
        }
        self.fence();
        let site = domain_attr(request, "site").ok_or(Condition::NotAcceptable)?;
        if wire::flag(request, "buckets") {
            return Ok(Some(lists.get(&site).map_or_else(Sums::empty, Sums::of).to_element()));
        }
        // A list whose update is refused is deleted too, because it would no longer follow erasures.
        let old = lists.remove(&site);
        if !wire::flag(request, "delete") {
            let list = Update::parse(request).and_then(|update| update.apply(old));
            let list = list.filter(|list| may_add(list, lists, peer)).ok_or(Condition::NotAcceptable)?;
            lists.insert(site, list);
        }
        Ok(None)
    }
}

fn may_add(list: &List, others: &Lists, peer: &PeerConfig) -> bool {
    let buckets = others.values().chain([list]).flat_map(|list| list.names.buckets());
    (peer.shares_people || list.header.coverage == Coverage::None)
        && others.len() < MAX_SITES
        && buckets.map(Bucket::size).sum::<usize>() <= MAX_PEER_BYTES
}
