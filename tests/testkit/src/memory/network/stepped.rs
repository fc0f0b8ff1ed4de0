//! Links that take only as much output as they can transmit, so that a backlog stays in the node's queues.

use std::time::Duration;

use warren_node::{Input, LinkReport};
use warren_xmpp::Stanza;

use super::{Links, Network};

const STEPS_PER_SECOND: usize = 4;
/// The compact encoding is about this many times smaller than XML.
const COMPRESSION_RATIO: usize = 8;

/// The sending end of one direction of a link.
#[derive(Default)]
pub(super) struct Transmitter {
    /// The stanza that is being transmitted, and its remaining bits.
    sending: Option<(Stanza, usize)>,
    has_moved: bool,
}

impl Network {
    /// The resolution of the clock with [`Links::Stepped`] and [`Links::Compact`].
    pub const STEP: Duration = Duration::from_millis(1000 / STEPS_PER_SECOND as u64);

    /// Reports the state of a link to all nodes of `site`.
    pub fn report(&mut self, site: usize, input: impl Fn() -> Input) {
        self.on(site, |site, now| site.handle_on_all(input, now));
    }

    /// Closes the connection between two sites, which loses the stanzas in flight.
    pub fn close_connection(&mut self, a: usize, b: usize) {
        self.lose_in_flight(a, b);
        for (site, other) in [(a, b), (b, a)] {
            let domain = self.sites[other].domain().to_owned();
            self.report(site, || Input::StreamLost(domain.as_str().into(), false));
        }
    }

    /// Routes a site's output for its own users, and leaves the output for other domains queued.
    pub fn route_to_users(&mut self, site: usize) {
        if !self.sites[site].has_output() {
            return;
        }
        self.collect_deliveries(site);
        let home = self.home(site).to_owned();
        while let Some(stanza) = self.on(site, |site, now| site.next_output_to(&home, now)) {
            self.pass_to_server(site, stanza);
        }
    }

    pub(super) fn step_until(&mut self, end: Duration) {
        while self.now < end {
            self.now += Self::STEP;
            for site in 0..self.sites.len() {
                let others = (0..self.sites.len()).filter(|other| *other != site);
                others.clone().for_each(|other| self.report_link(site, other));
                self.run_timers(site);
                others.for_each(|other| self.transmit(site, other));
                self.deliver_arrivals(Some(site));
                self.route_to_users(site);
            }
        }
    }

    fn report_link(&mut self, site: usize, other: usize) {
        let (Links::Compact { round_trip, .. }, None) = (self.links, self.outage(site, other)) else { return };
        let idle = Transmitter::default();
        let outbound = self.transmitters.get(&(site, other)).unwrap_or(&idle);
        let inbound = self.transmitters.get(&(other, site)).unwrap_or(&idle);
        let report = LinkReport {
            compact: true,
            round_trip,
            pending_bytes: outbound.sending.as_ref().map_or(0, |(_, bits)| bits.div_ceil(8)),
            receiving: inbound.sending.is_some(),
            moved: outbound.has_moved || inbound.has_moved,
            ..LinkReport::default()
        };
        let domain = self.sites[other].domain().to_owned();
        self.report(site, || Input::LinkReport(domain.as_str().into(), report));
    }

    fn transmit(&mut self, from: usize, to: usize) {
        let mut budget = match self.links {
            Links::Compact { bits_per_second, .. } => bits_per_second.div_ceil(STEPS_PER_SECOND),
            _ => usize::MAX,
        };
        let mut sending = self.transmitters.get_mut(&(from, to)).and_then(|it| it.sending.take());
        let mut has_moved = false;
        while budget > 0
            && let Some((stanza, bits)) = sending.take().or_else(|| self.take_output(from, to))
        {
            has_moved = true;
            if bits > budget {
                sending = Some((stanza, bits - budget));
            } else {
                self.carry(from, to, stanza);
            }
            budget = budget.saturating_sub(bits);
        }
        self.transmitters.insert((from, to), Transmitter { sending, has_moved });
    }

    /// Takes the next stanza for a link, and estimates its size in bits.
    fn take_output(&mut self, from: usize, to: usize) -> Option<(Stanza, usize)> {
        let domain = self.sites[to].domain().to_owned();
        let stanza = self.on(from, |site, now| site.next_output_to(&domain, now))?;
        let bits = 8 * stanza.content.bytes().len() / COMPRESSION_RATIO;
        self.sent[from].push(stanza.clone());
        Some((stanza, bits))
    }
}
