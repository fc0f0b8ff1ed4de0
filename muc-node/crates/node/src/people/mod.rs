//! Sites exchange their names and their lists of people (`docs/internals/protocol-people.md`).
//!
//! The leader runs the protocol, and has the current copy of the peers' lists. The caller stores that copy, and passes it
//! to the other nodes. Each term starts with a comparison of checksums, so a write that is lost needs no other repair.

mod exchange;
mod policy;
mod receiver;
mod sender;
#[cfg(test)]
mod tests;
mod wire;

use std::sync::Arc;

use warren_model::fault::injected;
use warren_model::people::{Coverage, Header, List, Names, PeerLists, People};
use warren_model::{Now, PeerConfig};
use warren_room::Site;
use warren_xmpp::{Kind, Stanza, ns};

use self::exchange::Exchange;
use crate::delivery::send_reply;
use crate::fleet::View;
use crate::{Frame, Node, config};

/// Starts the id of each request.
const ID_PREFIX: char = '@';

#[derive(Debug, Default)]
pub(crate) struct PeopleState {
    /// This site's people. `None` until the accounts have been read.
    accounts: Option<Names>,
    /// `None` until the store has been read.
    received: Option<PeerLists>,
    /// Only the leader has one.
    exchange: Option<Exchange>,
    /// The configuration at the last [`refresh`], or `None` if another of its inputs has changed since.
    refreshed: Option<Arc<Site>>,
}

impl PeopleState {
    pub(crate) fn received(&self) -> Option<&PeerLists> {
        self.received.as_ref()
    }

    /// Ends the backoff, because the link to `peer` has returned.
    pub(crate) fn hurry(&mut self, peer: &str, now: Now) {
        if let Some(exchange) = &mut self.exchange {
            exchange.hurry(peer, now);
        }
    }
}

pub(crate) fn set_accounts(node: &mut Node, accounts: Option<Names>, now: Now) {
    node.people.accounts = accounts;
    node.people.refreshed = None;
    refresh(node, now);
}

pub(crate) fn set_stored(node: &mut Node, lists: PeerLists, now: Now) {
    if node.lists_to_store().is_none() && node.people.received.as_ref() != Some(&lists) {
        node.people.received = Some(lists);
        node.people.exchange = None;
        node.people.refreshed = None;
        refresh(node, now);
    }
}

/// Brings [`Site::people`] and the lists for the peers up to date.
pub(crate) fn refresh(node: &mut Node, now: Now) {
    let site = node.config.site();
    let state = &mut node.people;
    if state.refreshed.as_ref().is_some_and(|refreshed| Arc::ptr_eq(refreshed, site))
        || state.accounts.is_none() && state.received.is_none()
    {
        return;
    }
    let Some(service) = node.config.registry().service(&site.domain) else { return };
    let Some(users) = site.direct_domain.as_ref().or(site.home_domains.first()) else { return };
    let coverage = match (&state.accounts, &service.clients) {
        (Some(_), _) => Coverage::All,
        (None, Some(_)) => Coverage::Partial,
        (None, None) => Coverage::None,
    };
    let header = Header { users: users.clone(), name: service.display_name.clone(), coverage, ..Header::default() };
    let mut own = List { header, names: state.accounts.clone().unwrap_or_default() };
    match (&mut state.exchange, &mut state.received) {
        (Some(exchange), Some(received)) => exchange.update_links(received, site, now),
        // A site without peers gets no view.
        (None, Some(received)) => received.retain(|peer, _| site.peers.contains_key(peer)),
        (_, None) => {}
    }
    let mut sites = state.received.as_ref().map_or_default(|received| policy::accepted(received, site));
    sites.insert(site.domain.clone(), own.clone());
    policy::disambiguate(&mut sites, &site.domain);
    if service.clients.as_ref().is_some_and(|clients| !clients.list_accounts) {
        own.remove_people();
    } else if wire::is_oversized(&own) && site.peers.values().any(|peer| peer.shares_people) {
        tracing::warn!("this site has too many accounts to share their list; disable or delete the unused ones");
        own.remove_people();
    }
    config::set_people(node, People { sites }, now);
    if let (Some(exchange), Some(received)) = (&mut node.people.exchange, &node.people.received) {
        exchange.update_exports(&own, received, node.config.site());
    }
    node.people.refreshed = Some(node.config.site().clone());
}

pub(crate) fn handle_view(node: &mut Node, view: &View, now: Now) {
    let state = &mut node.people;
    let (Some(term), Some(_)) = (node.cluster.term(), &state.received) else {
        state.exchange = None;
        return;
    };
    state.exchange.take_if(|exchange| exchange.term != term);
    if state.exchange.as_ref().is_none_or(|exchange| exchange.view != *view) {
        state.refreshed = None;
        let exchange = state.exchange.get_or_insert_with(|| Exchange::new(term));
        let previous = std::mem::replace(&mut exchange.view, view.clone());
        for peer in view.reachable.difference(&previous.reachable) {
            exchange.hurry(peer, now);
        }
    }
    refresh(node, now);
    for peer in node.config.site().clone().peers.values() {
        send_due_request(node, peer, now);
    }
}

fn send_due_request(node: &mut Node, peer: &PeerConfig, now: Now) {
    // A repetition would only queue up behind the request that is still waiting.
    if !node.egress.is_waiting_behind_chat(&peer.domain)
        && let Some(exchange) = &mut node.people.exchange
        && let Some(request) = exchange.poll(&node.config.site().domain, peer, now)
    {
        node.egress.queue_behind_chat(&peer.domain, request, now);
    }
}

/// Whether a stanza for the service belongs to this protocol.
pub(crate) fn accepts(stanza: &Stanza, site: &Site) -> bool {
    let head = &stanza.head;
    head.kind() == Kind::Iq
        && head.id.as_deref().is_some_and(|id| id.starts_with(ID_PREFIX))
        && head.from.as_ref().is_some_and(|from| site.peers.contains_key(from.as_str()))
        && (head.type_.is_iq_response() || stanza.content.has_ns(ns::WARREN_FMUC))
}

/// Takes a stanza to the leader. If that fails, the request is repeated.
pub(crate) fn route(node: &mut Node, stanza: Stanza, now: Now) {
    if node.cluster.is_leader() {
        handle_stanza(node, &stanza, now);
    } else if let Some(leader) = node.cluster.leader() {
        node.cluster.send(leader, Frame::Service(Box::new(stanza)), &mut node.requests);
    }
}

pub(crate) fn handle_stanza(node: &mut Node, stanza: &Stanza, now: Now) {
    let site = node.config.site().clone();
    let Some(peer) = stanza.head.from.as_ref().and_then(|from| site.peers.get(from.as_str())) else { return };
    let PeopleState { exchange: Some(exchange), received: Some(received), refreshed, .. } = &mut node.people else {
        return;
    };
    if !node.cluster.is_leader() || peer.suspended {
        return;
    }
    if stanza.head.type_.is_iq_request() {
        let is_reset = || stanza.content.iter().any(|request| wire::flag(&request, "reset"));
        if injected(node.host.faults().list_resets_ignored) && received.contains_key(&peer.domain) && is_reset() {
            return;
        }
        // The next view applies the change, so that a transfer does not visit all rooms for each page.
        *refreshed = None;
        send_reply(&mut node.egress, exchange.handle_request(peer, stanza, received, now));
    } else if exchange.handle_response(peer, stanza) {
        // The peer's inventory may show that a list is outdated, and must not be sent.
        if stanza.content.find("lists", ns::WARREN_FMUC).is_some_and(|lists| !lists.text().is_empty()) {
            *refreshed = None;
        }
        refresh(node, now);
        send_due_request(node, peer, now);
    }
}
