//! The leader's exchanges with all peers during one term.

use std::collections::BTreeMap;

use bytes::Bytes;
use warren_model::people::{Coverage, List, Names, PeerLists, checksum};
use warren_model::{Now, PeerConfig};
use warren_room::Site;
use warren_xmpp::{Condition, ErrorType, Stanza, error_reply, ns, result_reply};

use super::policy::{self, Offer};
use super::receiver::Receiver;
use super::sender::Sender;
use super::wire;
use crate::fleet::{Term, View};

/// How many seconds a reported version may be ahead of the clock. A false report could otherwise exhaust the versions.
const MAX_VERSION_LEAD: u64 = 365 * 24 * 3600;

#[derive(Debug)]
struct Link {
    sender: Sender,
    receiver: Receiver,
    shares_people: bool,
    /// A peer outside the fleet may run other software, so it gets no request before it has sent one.
    is_active: bool,
}

#[derive(Debug, Default)]
pub(super) struct Exchange {
    pub term: Term,
    pub view: View,
    links: BTreeMap<Box<str>, Link>,
}

impl Exchange {
    pub(super) fn new(term: Term) -> Self {
        Self { term, ..Self::default() }
    }

    /// Applies the configuration and the view. Deletes the lists that this site may no longer keep.
    pub(super) fn update_links(&mut self, received: &mut PeerLists, site: &Site, now: Now) {
        let is_trusted = |domain: &str| site.peers.get(domain).is_some_and(|peer| policy::is_trusted(peer, &self.view));
        received.retain(|domain, _| is_trusted(domain));
        self.links.retain(|domain, _| is_trusted(domain));
        // The ids must differ from those of earlier terms.
        let serial = checksum(&[&format!("{} {:?}", now.wall.0, self.term)]);
        for peer in site.peers.values().filter(|peer| is_trusted(&peer.domain)) {
            let link = self.links.entry(peer.domain.clone()).or_insert_with(|| Link {
                sender: Sender::new(serial),
                receiver: Receiver::new(serial),
                shares_people: peer.shares_people,
                is_active: received.contains_key(&peer.domain),
            });
            link.is_active |= policy::is_in_fleet(peer, &self.view);
            if link.shares_people != peer.shares_people {
                link.shares_people = peer.shares_people;
                link.receiver.fence();
                link.sender.reset();
            }
            if !peer.shares_people
                && let Some(lists) = received.get_mut(&peer.domain)
            {
                lists.values_mut().for_each(List::remove_people);
            }
        }
        for peer in site.peers.values() {
            for (rooms, list) in received.get_mut(&peer.domain).into_iter().flatten() {
                self.discard_if_outdated(peer, rooms, list, site, now);
            }
        }
    }

    /// If a peer has a later version of a list that this site relays, this site has been restored, and its copy may name
    /// erased people. The emptied copy takes that version, so a `source` that has been restored too does the same.
    fn discard_if_outdated(&mut self, source: &PeerConfig, rooms: &str, list: &mut List, site: &Site, now: Now) {
        let others = self.links.iter().filter(|(domain, link)| link.shares_people && **domain != source.domain);
        let versions = others.filter_map(|(_, link)| link.sender.reported_version(rooms));
        let limit = now.wall.0 / 1000 + MAX_VERSION_LEAD;
        let latest = versions.filter(|version| u64::from(*version) <= limit).max().unwrap_or(0);
        if latest <= list.header.version || !policy::is_route(source, &list.header.users, site) {
            return;
        }
        list.header.version = latest;
        let Some(link) = self.links.get_mut(&source.domain) else { return };
        let is_current = *rooms == *source.domain && link.receiver.is_confirmed();
        if source.shares_people && !is_current {
            tracing::info!(site = rooms, "discarding a list of people, because a peer has a later version");
            list.header.coverage = Coverage::Partial;
            list.names = Names::default();
            link.receiver.fence();
            link.sender.reset();
        }
    }

    /// Decides which lists each peer should have. `own` is the shared part of this site's list.
    pub(super) fn update_exports(&mut self, own: &List, received: &PeerLists, site: &Site) {
        let accepted = policy::accepted(received, site);
        let offer = Offer::new(own, &accepted, received, site, &self.view);
        for peer in site.peers.values() {
            if let Some(link) = self.links.get_mut(&peer.domain) {
                link.sender.set_export(offer.export(peer, &self.view));
            }
        }
    }

    /// Ends the backoff, because the link to `peer` has returned.
    pub(super) fn hurry(&mut self, peer: &str, now: Now) {
        if let Some(link) = self.links.get_mut(peer) {
            link.sender.hurry(now);
        }
    }

    /// Returns the request for `peer` that is due.
    pub(super) fn poll(&mut self, from: &str, peer: &PeerConfig, now: Now) -> Option<Bytes> {
        let link = self.links.get_mut(&peer.domain)?;
        if !link.is_active || peer.suspended || !self.view.reachable.contains(&peer.domain) {
            return None;
        }
        link.sender.poll(from, peer, now)
    }

    /// Returns true if the next request may follow at once.
    pub(super) fn handle_response(&mut self, peer: &PeerConfig, stanza: &Stanza) -> bool {
        self.links.get_mut(&peer.domain).is_some_and(|link| link.sender.handle_response(stanza))
    }

    /// Returns the reply.
    pub(super) fn handle_request(
        &mut self,
        peer: &PeerConfig,
        iq: &Stanza,
        received: &mut PeerLists,
        now: Now,
    ) -> Option<Bytes> {
        let refuse = |condition| error_reply(&iq.head, None, ErrorType::Cancel, condition, None);
        let id = iq.head.id.as_deref()?;
        let Some(link) = self.links.get_mut(&peer.domain) else { return refuse(Condition::ServiceUnavailable) };
        link.is_active = true;
        let mut lists = received.remove(&peer.domain).unwrap_or_default();
        let result = if let Some(request) = iq.content.find("lists", ns::WARREN_FMUC) {
            if link.receiver.begin_comparison(id) && wire::flag(&request, "reset") {
                link.sender.handle_reset(now);
            }
            Ok(Some(link.receiver.compare(&request, &lists, peer)))
        } else if let Some(request) = iq.content.find("people", ns::WARREN_FMUC) {
            link.receiver.handle(id, &request, &mut lists, peer, now)
        } else {
            Err(Condition::BadRequest)
        };
        if !lists.is_empty() {
            received.insert(peer.domain.clone(), lists);
        }
        result.map_or_else(refuse, |payload| result_reply(&iq.head, payload))
    }
}
