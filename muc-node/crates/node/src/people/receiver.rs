//! The end of a link that keeps a copy of the peer's lists.

use warren_model::people::{Bucket, Coverage, List, Lists};
use warren_model::{Now, PeerConfig};
use warren_xmpp::{ChildRef, Condition, El};

use super::wire::{self, MAX_SITES, Sums, Update, element, hex, hex_attr};

/// The most that one peer's lists may hold, which is about 130,000 people.
const MAX_PEER_BYTES: usize = 8 << 20;

#[derive(Debug)]
pub(super) struct Receiver {
    /// The fencing token that the next request must have in its id. A delayed or repeated one therefore has no effect.
    token: u32,
    last_comparison: String,
    is_confirmed: bool,
}

impl Receiver {
    pub(super) fn new(token: u32) -> Self {
        Self { token, last_comparison: String::new(), is_confirmed: false }
    }

    /// Whether the peer has updated its own list in this term, or has shown that the copy is current.
    pub(super) fn is_confirmed(&self) -> bool {
        self.is_confirmed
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

    pub(super) fn compare(&mut self, request: &ChildRef<'_>, lists: &Lists, peer: &PeerConfig) -> El {
        let total = wire::total(lists);
        let response = element("lists").attr("sum", hex(total)).attr("next", hex(self.token));
        let response = response.attr_opt("people", peer.shares_people.then_some("true"));
        if hex_attr(request, "sum") == Some(total) {
            self.is_confirmed = true;
            return response;
        }
        let lines: Vec<_> = wire::inventory(lists).map(|entry| entry.to_line()).collect();
        response.text(&lines.join("\n"))
    }

    /// Handles any request but a comparison, and returns the payload of the result.
    pub(super) fn handle(
        &mut self,
        id: &str,
        request: &ChildRef<'_>,
        lists: &mut Lists,
        peer: &PeerConfig,
        now: Now,
    ) -> Result<Option<El>, Condition> {
        if id != wire::request_id(self.token) {
            return Err(Condition::Conflict);
        }
        self.fence();
        if let Some(site) = request.attr("buckets") {
            return Ok(Some(lists.get(&*site).map_or_else(Sums::empty, Sums::of).to_element()));
        }
        if let Some(site) = request.attr("delete") {
            lists.remove(&*site);
            return Ok(None);
        }
        let mut refused = Vec::new();
        for mut update in Update::parse_page(&request.text(), lists).ok_or(Condition::BadRequest)? {
            let site = update.site.clone();
            // A list whose update is refused is deleted, because it would no longer follow erasures.
            let old = lists.remove(&site);
            if site == peer.domain {
                self.is_confirmed = true;
                update.version = next_version(old.as_ref(), now);
            }
            match update.apply(old).filter(|list| may_add(list, lists, peer)) {
                Some(list) => drop(lists.insert(site, list)),
                None => refused.push(site),
            }
        }
        Ok((!refused.is_empty()).then(|| element("refused").text(&refused.join(" "))))
    }
}

/// A hybrid logical clock, so that a restored site does not reuse a version.
fn next_version(old: Option<&List>, now: Now) -> u32 {
    let seconds = u32::try_from(now.wall.0 / 1000).unwrap_or(0);
    old.map_or(0, |list| list.header.version).saturating_add(1).max(seconds)
}

fn may_add(list: &List, others: &Lists, peer: &PeerConfig) -> bool {
    let buckets = others.values().chain([list]).flat_map(|list| list.names.buckets());
    (peer.shares_people || list.header.coverage == Coverage::None)
        && others.len() < MAX_SITES
        && buckets.map(Bucket::size).sum::<usize>() <= MAX_PEER_BYTES
}
