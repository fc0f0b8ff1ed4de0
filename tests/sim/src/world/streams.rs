//! Nodes with streams of their own to other servers, and of other servers to them.

use warren_node::Input;

use super::ledger::Ledger;
use super::queue::Event;
use super::s2s::StreamId;
use super::{Parcel, World};
use crate::names::{Domain, MS, Place};
use crate::plan::Flavour;

impl World {
    /// Whether each node of a site has streams of its own; otherwise one has the link to the one server.
    pub(super) fn has_streams(&self, site: usize) -> bool {
        self.plan.streams && self.sites[site].is_shared()
    }

    /// Whether nodes speak for a domain, and not a server.
    pub(super) fn is_of_a_node(&self, domain: Domain) -> bool {
        domain.is_component() && domain != Domain::Mirror && self.has_streams(domain.server())
    }

    /// Who speaks on the streams that a node writes to: itself, or the component of the site.
    pub(super) fn speaker(&self, at: Place) -> Place {
        if self.has_streams(at.site) { at } else { Place { node: 0, ..at } }
    }

    /// Which node takes what a domain says.
    pub(super) fn taker(&mut self, site: usize, parcel: &Parcel) -> Option<usize> {
        if !self.has_streams(site) {
            return self.sites[site].component();
        }
        let from = parcel.stanza.head.from.as_ref().and_then(Domain::of)?;
        let here = &mut self.sites[site];
        let is_up = |node: &usize| here.nodes[*node].link.up;
        if let Some(node) = here.taken_by.get(&from).copied().filter(is_up) {
            return Some(node);
        }
        let up: Vec<usize> = (0..here.nodes.len()).filter(is_up).collect();
        let node = *up.get(self.rng.index(up.len().max(1)))?;
        here.taken_by.insert(from, node);
        Some(node)
    }

    /// Streams of a node have ended, in both directions; whether in order.
    pub(super) fn streams_end(&mut self, at: Place, clean: bool) {
        if !self.has_streams(at.site) {
            return;
        }
        let rooms = Domain::rooms(at.site);
        for domain in Domain::ALL.into_iter().filter(|domain| *domain != rooms) {
            if self.sites[at.site].taken_by.get(&domain) == Some(&at.node) {
                self.sites[at.site].taken_by.remove(&domain);
                self.input(at, Input::IncomingLost(domain.name().into(), clean));
            }
            if !clean {
                self.input(at, Input::StreamLost(domain.name().into(), clean));
            }
        }
    }

    /// One stream has ended with what was on its way.
    pub(super) fn tell_of_end(&mut self, id: StreamId) {
        let StreamId { from, to, node } = id;
        if self.is_of_a_node(from) {
            self.tell_later(Place { site: from.server(), node }, Input::StreamLost(to.name().into(), false));
        }
        if self.is_of_a_node(to)
            && let Some(node) = self.sites[to.server()].taken_by.remove(&from)
        {
            self.tell_later(Place { site: to.server(), node }, Input::IncomingLost(from.name().into(), false));
        }
    }

    /// What a node has written to that domain.
    pub(super) fn ledger(&mut self, at: Place, remote: &str) -> Option<&mut Ledger> {
        let domain = Domain::ALL.into_iter().find(|domain| domain.name() == remote)?;
        self.ledgers.get_mut(&(at, domain))
    }

    /// A stanza has reached the server of users. Prosody tells a node so (XEP-0198).
    pub(super) fn acknowledge(&mut self, to: Domain, parcel: &Parcel) {
        let Some(from) = parcel.stanza.head.from.as_ref().and_then(Domain::of) else { return };
        let at = Place { site: from.server(), node: parcel.node };
        if self.is_of_a_node(from)
            && self.plan.flavours[to.server()] == Flavour::Prosody
            && let Some(write) = self.ledgers.get_mut(&(at, to)).and_then(|ledger| ledger.arrived(parcel.place))
            && let Some(pid) = self.process(at).map(|process| process.pid)
        {
            self.after(self.plan.latency, Event::Input(pid, Box::new(Input::Acknowledged(to.name().into(), write))));
        }
    }

    /// A node hears of it a little later.
    pub(super) fn tell_later(&mut self, at: Place, input: Input) {
        let wait = self.rng.below(50 * MS);
        if let Some(pid) = self.process(at).map(|process| process.pid) {
            self.after(wait, Event::Input(pid, Box::new(input)));
        }
    }
}
