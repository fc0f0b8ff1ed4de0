//! The node's output for the network, and the backlogs from which the caller derives back-pressure.

use std::time::Duration;

use warren_model::Now;
use warren_xmpp::direct::Delivery;

use crate::{Node, Request, direct};

impl Node {
    /// Appends about `max` bytes of output for the XMPP connection to `out`. Returns the number of bytes appended.
    pub fn write(&mut self, out: &mut Vec<u8>, max: usize, now: Now) -> usize {
        let written = self.egress.write(out, max, now);
        self.report_backlog(written);
        written
    }

    /// Appends about `max` bytes of whole stanzas for one domain to `out`. Returns the number of bytes appended.
    pub fn write_to(&mut self, remote: &str, out: &mut Vec<u8>, max: usize, now: Now) -> usize {
        let written = self.egress.write_to(remote, out, max, now);
        self.report_backlog(written);
        written
    }

    /// Whether [`Node::write_direct`] has work.
    pub fn direct_ready(&self) -> bool {
        self.direct.is_ready(&self.egress, &self.cluster)
    }

    /// Returns the next deliveries for this node's gateway, and appends the requests that pass output to the others.
    pub fn write_direct(&mut self, now: Now, requests: &mut Vec<Request>) -> Vec<Delivery> {
        std::mem::swap(&mut self.requests, requests);
        let (deliveries, written) = direct::write(self, now);
        self.report_backlog(written);
        self.router.flush_acks(&self.cluster, &mut self.requests);
        std::mem::swap(&mut self.requests, requests);
        deliveries
    }

    /// Queues a serialised stanza that does not originate from a room.
    pub fn send(&mut self, stanza: bytes::Bytes) {
        self.egress.queue_reply(stanza);
    }

    /// Whether [`Node::write`] has output.
    pub fn ready(&self) -> bool {
        self.egress.ready()
    }

    /// Whether [`Node::write`] has output, or will have once the XMPP server has caught up.
    pub fn has_output(&self) -> bool {
        self.egress.has_output()
    }

    /// Whether the output written so far ends at a stanza boundary. Only then may the caller insert its own data into
    /// the XML stream.
    pub fn at_boundary(&self) -> bool {
        self.egress.at_boundary()
    }

    /// Bytes of input that is not durable yet.
    pub fn uncommitted_bytes(&self) -> usize {
        self.host.queued_bytes() + self.router.bytes()
    }

    /// Bytes of input that is not durable yet, counted only for the node with the largest backlog. Input counts towards
    /// the node that owns its room, which may be this node. The caller stops reading from the network when the value is
    /// too high.
    pub fn busiest_node_bytes(&self) -> usize {
        self.host.queued_bytes().max(self.router.max_bytes_per_owner())
    }

    /// Asks the remote domains to confirm that they have received all output so far. Returns true while a reachable
    /// domain has yet to confirm.
    pub fn request_confirmation(&mut self, now: Now) -> bool {
        self.egress.request_confirmation(|_| true, now)
    }

    /// Pings the domain `remote` unless it was pinged within `interval`. See [`Egress::probe`].
    pub fn probe(&mut self, remote: &str, interval: Duration, now: Now) {
        self.egress.probe(remote, interval, now);
    }

    /// Bytes of stanzas that wait for a rate limit.
    pub fn delayed_bytes(&self) -> usize {
        self.admission.delayed_bytes()
    }

    /// Bytes of inbound stanzas that rooms have not processed yet. Each waits until earlier output has been sent, or
    /// until its client has received the response to an earlier join.
    pub fn deferred_bytes(&self) -> usize {
        self.host.deferred_bytes()
    }

    /// Bytes of output that are held back until the store commits the rooms' writes. A stanza counts once for each
    /// recipient.
    pub fn unreleased_bytes(&self) -> usize {
        self.host.unreleased_bytes()
    }

    /// Tells the room host how much output is still queued, so that it can throttle the rooms. `written` is the number
    /// of bytes that were just written to the network.
    pub(crate) fn report_backlog(&mut self, written: usize) {
        let (egress, shared_link) = (&self.egress, !self.config.shares_rooms());
        // Component mode: all domains share one connection, so the host throttles the rooms by the total backlog
        // (`queued`). A domain with a long queue is reported as congested only if nothing can be written to it.
        //
        // S2S mode: every domain with a long queue is reported as congested.
        let queued = if shared_link && egress.has_output() { egress.queued_bytes() } else { 0 };
        let congested = egress.congested_domains().filter(|(_, writable)| !(shared_link && *writable));
        self.host.output_drained(written, queued, congested.map(|(domain, _)| domain));
    }
}
