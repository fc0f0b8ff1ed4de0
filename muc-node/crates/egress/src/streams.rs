//! Output in S2S mode, where each remote domain has a separate stream.

use warren_model::Now;

use crate::link::Egress;
use crate::path::Phase;

impl Egress {
    /// The domains that have room output or a ping to write. The domain that has waited longest comes first.
    pub fn domains_with_output(&self) -> impl Iterator<Item = &Box<str>> {
        let paths = self.table.ring.iter().filter_map(|slot| self.table.routes.get(*slot)?.as_ref());
        paths.map(|route| &route.path.remote)
    }

    /// The domains with stanzas queued by [`Egress::queue_reply`], longest waiting first.
    pub fn domains_with_replies(&self) -> impl Iterator<Item = &Box<str>> {
        self.replies.domains()
    }

    /// Appends the next output for one domain, and returns the number of bytes appended. Stanzas are never split, so
    /// the output may exceed `max` bytes by one stanza. The appended bytes count as written. If the stream ends before
    /// they are sent, call [`Egress::stream_lost`]. One call never mixes files with other output.
    pub fn write_to(&mut self, remote: &str, out: &mut Vec<u8>, max: usize, now: Now) -> usize {
        self.start_link_timeout(now);
        let (start, end) = (out.len(), out.len().saturating_add(max));
        let replies_end = end.min(start.saturating_add(self.table.cx.settings.quantum));
        while out.len() < replies_end
            && let Some(reply) = self.replies.pop_for(remote)
        {
            out.extend_from_slice(&reply);
        }
        if let Some(slot) = self.table.find_linked(remote) {
            self.table.ring.retain(|other| *other != slot);
            self.table.update(slot, now.mono, |route, cx| {
                route.in_ring = false;
                route.chain.begin_write(cx.next_write());
                route.one_way.begin_write(start);
                while let Some(rest) = route.write(cx, out, end, now.mono) {
                    out.extend_from_slice(&rest);
                }
                if out.len() == start {
                    route.write_files(cx, out, end, now.mono);
                }
                route.one_way.end_write(out.len(), route.queue.is_empty(), now.mono);
            });
        }
        self.finish_update();
        out.len() - start
    }

    /// The sequence number of the last [`Egress::write_to`] for the domain, if any room log entries await an XEP-0198
    /// acknowledgement. Pass it to [`Egress::acknowledged`] when the acknowledgement arrives.
    pub fn wants_acknowledgement(&self, remote: &str) -> Option<u64> {
        self.table.routes.get(self.table.find(remote)?)?.as_ref()?.chain.wants_acknowledgement()
    }

    /// Records that the domain's server has acknowledged this write and all earlier ones on the same stream.
    pub fn acknowledged(&mut self, remote: &str, write: u64) {
        if let Some(route) = self.table.find(remote).and_then(|slot| self.table.route(slot)) {
            route.chain.acknowledged(write);
        }
    }

    /// Reports that a stream to or from the domain has ended. Room log entries will be resent, unless a ping response
    /// or an XEP-0198 acknowledgement covers them. Unlogged stanzas are lost.
    ///
    /// `clean` means that the remote server closed the stream properly. Otherwise leave presences may be lost, so
    /// egress tests whether the occupants' clients are still connected.
    pub fn stream_lost(&mut self, remote: &str, clean: bool, now: Now) {
        self.start_link_timeout(now);
        if let Some(slot) = self.table.find_linked(remote) {
            self.table.update(slot, now.mono, |route, cx| {
                route.one_way.stream_ended();
                route.report_peer_interruption(cx);
                route.responses_lost(cx);
                // Reconnect even without output, because no ping would reveal an outage of an idle compact link.
                if route.peer.disconnect() && route.phase == Phase::Cold && !route.peer.is_on_demand() {
                    route.open(cx, now.mono);
                }
                if !clean {
                    route.check_for_ghosts();
                }
            });
        }
        self.finish_update();
    }

    /// Reports that the domain cannot be reached, and drops its queued output. Dropped room log entries are resent
    /// later.
    pub fn unreachable(&mut self, remote: &str, now: Now) {
        self.start_link_timeout(now);
        self.replies.drop_domain(remote);
        if let Some(slot) = self.table.find_linked(remote) {
            self.table.update(slot, now.mono, |route, cx| {
                route.peer.disconnect();
                route.report_dropped_peer_output(cx);
                route.clear(cx);
                route.chain.stream_ended();
                route.one_way.connect_failed();
                route.unreachable(cx, now.mono);
            });
        }
        self.finish_update();
    }
}
