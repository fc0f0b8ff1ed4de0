//! Output by a stream of its own for each domain, where the service is a server and not a component of one.

use warren_model::Now;

use crate::link::Egress;

impl Egress {
    /// The domains with occupants or peers that something waits for, whoever has waited longest first.
    pub fn waiting(&self) -> impl Iterator<Item = &Box<str>> {
        let paths = self.table.ring.iter().filter_map(|place| self.table.routes.get(*place)?.as_ref());
        paths.map(|route| &route.path.remote)
    }

    /// The domains that an answer of the service waits for, whoever has waited longest first.
    pub fn waiting_for_answers(&self) -> impl Iterator<Item = &Box<str>> {
        self.replies.domains()
    }

    /// Appends what is to be written next to one domain, `max` bytes or one stanza more, always whole stanzas; returns how
    /// many bytes. It counts as written: if the stream ends before it is, [`Egress::stream_lost`].
    pub fn write_to(&mut self, remote: &str, out: &mut Vec<u8>, max: usize, now: Now) -> usize {
        self.begin(now);
        let (start, end) = (out.len(), out.len().saturating_add(max));
        let turn = end.min(start.saturating_add(self.table.cx.settings.quantum));
        while out.len() < turn
            && let Some(reply) = self.replies.pop_for(remote)
        {
            out.extend_from_slice(&reply);
        }
        if let Some(place) = self.table.find(remote) {
            self.table.ring.retain(|other| *other != place);
            self.table.on(place, now.mono, |route, cx| {
                route.in_ring = false;
                route.chain.begin_write(cx.next_write());
                while let Some(rest) = route.write(cx, out, end, now.mono) {
                    out.extend_from_slice(&rest);
                }
            });
        }
        self.after();
        out.len() - start
    }

    /// The number of the last [`Egress::write_to`] that domain, if an acknowledgement of it (XEP-0198) would be of use.
    pub fn wants_acknowledgement(&self, remote: &str) -> Option<u64> {
        self.table.routes.get(self.table.find(remote)?)?.as_ref()?.chain.wants_acknowledgement()
    }

    /// That domain's server has handled this write, and all before it on the same stream.
    pub fn acknowledged(&mut self, remote: &str, write: u64) {
        if let Some(route) = self.table.find(remote).and_then(|place| self.table.route(place)) {
            route.chain.acknowledged(write);
        }
    }

    /// A stream to or from that domain has ended. What was written and neither proven nor acknowledged is missing; what was
    /// transient is lost. `clean`: the other side has ended it in order, so nobody has left without a word.
    pub fn stream_lost(&mut self, remote: &str, clean: bool, now: Now) {
        self.begin(now);
        if let Some(place) = self.table.find(remote) {
            self.table.on(place, now.mono, |route, cx| {
                route.answers_lost(cx);
                if !clean {
                    route.check_for_ghosts();
                }
            });
        }
        self.after();
    }

    /// There is no way to that domain at the moment.
    pub fn unreachable(&mut self, remote: &str, now: Now) {
        self.begin(now);
        self.replies.forget(remote);
        if let Some(place) = self.table.find(remote) {
            self.table.on(place, now.mono, |route, cx| {
                route.clear(cx);
                route.chain.stream_ended();
                route.unreachable(cx, now.mono);
            });
        }
        self.after();
    }
}
