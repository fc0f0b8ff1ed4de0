//! S2S mode, in which each node has its own streams to and from the remote servers.

use warren_node::Input;

use super::ledger::Ledger;
use super::queue::Event;
use super::s2s::StreamId;
use super::{Envelope, World};
use crate::names::{Domain, Location, MS};
use crate::plan::Flavour;

impl World {
    /// Whether the site runs in S2S mode rather than component mode.
    pub(super) fn uses_s2s(&self, site: usize) -> bool {
        self.plan.compact.is_some()
            || self.plan.fleet().is_some()
            || (self.plan.s2s_mode && self.sites[site].is_shared())
    }

    /// Whether `domain` belongs to a site in S2S mode, so that its streams end at nodes instead of an XMPP server.
    pub(super) fn is_s2s_mode_domain(&self, domain: Domain) -> bool {
        domain.is_component() && domain != Domain::MIRROR && self.uses_s2s(domain.server())
    }

    /// Returns the key under which a node's output is recorded in `ledgers`. In S2S mode, each node has its own record.
    /// In component mode, the nodes take turns on one connection, so they all use the record of node 0.
    pub(super) fn ledger_location(&self, at: Location) -> Location {
        if self.uses_s2s(at.site) { at } else { Location { node: 0, ..at } }
    }

    /// Returns the node that receives a stanza for the site. In S2S mode, a domain without an incoming stream connects
    /// to a random available node.
    pub(super) fn receiving_node(&mut self, site: usize, envelope: &Envelope) -> Option<usize> {
        if !self.uses_s2s(site) {
            return self.sites[site].connected_node();
        }
        let from = envelope.stanza.head.from.as_ref().and_then(Domain::of)?;
        let state = &mut self.sites[site];
        let is_up = |node: &usize| state.nodes[*node].link.up;
        if let Some(node) = state.incoming_streams.get(&from).copied().filter(is_up) {
            return Some(node);
        }
        let up: Vec<usize> = (0..state.nodes.len()).filter(is_up).collect();
        let node = *up.get(self.rng.index(up.len().max(1)))?;
        state.incoming_streams.insert(from, node);
        Some(node)
    }

    /// Notifies a node that its streams have ended. `clean` indicates an orderly close, which loses no output.
    pub(super) fn notify_all_streams_lost(&mut self, at: Location, clean: bool) {
        if !self.uses_s2s(at.site) {
            return;
        }
        let rooms = Domain::rooms(at.site);
        for domain in self.plan.tree.servers().flat_map(Domain::hosted_by).filter(|domain| *domain != rooms) {
            if self.sites[at.site].incoming_streams.get(&domain) == Some(&at.node) {
                self.sites[at.site].incoming_streams.remove(&domain);
                self.feed_node(at, Input::IncomingLost(domain.name().into(), clean));
            }
            // The relay reports the end of the compact link.
            if !clean && self.compact_peer(at) != Some(domain.name()) {
                self.feed_node(at, Input::StreamLost(domain.name().into(), clean));
            }
        }
    }

    /// Notifies the nodes at either end of a stream that it failed and may have lost stanzas.
    pub(super) fn notify_stream_lost(&mut self, id: StreamId) {
        let StreamId { from, to, node } = id;
        if self.is_s2s_mode_domain(from) {
            self.schedule_input(Location { site: from.server(), node }, Input::StreamLost(to.name().into(), false));
        }
        if self.is_s2s_mode_domain(to)
            && let Some(node) = self.sites[to.server()].incoming_streams.remove(&from)
        {
            self.schedule_input(Location { site: to.server(), node }, Input::IncomingLost(from.name().into(), false));
        }
    }

    /// Returns the record of the stanzas that a node has written to `remote`.
    pub(super) fn ledger(&mut self, at: Location, remote: &str) -> Option<&mut Ledger> {
        let domain = Domain::named(remote)?;
        self.ledgers.get_mut(&(at, domain))
    }

    /// Sends the node an acknowledgement (XEP-0198) for a stanza that has reached a user's server. In the simulation,
    /// only Prosody acknowledges stanzas, and only to a node in S2S mode.
    pub(super) fn acknowledge(&mut self, to: Domain, envelope: &Envelope) {
        let Some(from) = envelope.stanza.head.from.as_ref().and_then(Domain::of) else { return };
        let at = Location { site: from.server(), node: envelope.node };
        if self.is_s2s_mode_domain(from)
            && self.plan.flavours[to.server()] == Flavour::Prosody
            && let Some(write) =
                self.ledgers.get_mut(&(at, to)).and_then(|ledger| ledger.record_arrival(envelope.position))
            && let Some(pid) = self.process(at).map(|process| process.pid)
        {
            self.schedule_in(
                self.plan.latency,
                Event::Input(pid, Box::new(Input::Acknowledged(to.name().into(), write))),
            );
        }
    }

    /// Delivers an input to a node after a short random delay.
    pub(super) fn schedule_input(&mut self, at: Location, input: Input) {
        let wait = self.rng.below(50 * MS);
        if let Some(pid) = self.process(at).map(|process| process.pid) {
            self.schedule_in(wait, Event::Input(pid, Box::new(input)));
        }
    }
}
