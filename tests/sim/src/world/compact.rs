//! The compact link between the two sites: connections with a limited rate, which carry the bytes of the real encoder
//! to the real decoder and can be cut at any byte.
//!
//! The simulation stands in for the program's transport. The product's relay decides which node dials, which
//! connection survives, and how the other nodes of its site send through it.

mod connection;
mod relay;

use std::collections::BTreeMap;
use std::time::Duration;

use warren_model::Bearer;
use warren_node::relay::{End, Rank};
use warren_node::{Input, LinkReport};
use warren_xmpp::Stanza;

use super::queue::{ChannelId, Event, Pid};
use super::{Envelope, World};
use crate::fault::CutCounts;
use crate::names::{Domain, Location, MS, Micros, SEC};
use crate::plan::CompactPlan;
use crate::rng::Rng;
use connection::Connection;
pub(super) use relay::NodeRelay;

/// The link connects the first two sites.
const ENDS: usize = 2;
/// The time step in which the link moves bytes.
const POLL_INTERVAL: Micros = 100 * MS;
/// How often a node learns of the link's progress.
const REPORT_INTERVAL: Micros = SEC;
/// The size of a resumed TLS handshake.
const HANDSHAKE_BYTES: u64 = 600;
/// A connection is cut after at most this many bytes, while [`CompactPlan::cuts_end`] has not passed.
const MAX_BYTES_BEFORE_CUT: u64 = 6000;

const FAST_BITS_PER_SECOND: u64 = 10_000_000;
const FAST_ROUND_TRIP: Micros = 50 * MS;
const MEAN_BEARER_TIME: Micros = 15 * SEC;

/// The state of the link.
pub(crate) struct CompactLink {
    plan: CompactPlan,
    rng: Rng,
    /// There are several until the nodes have agreed on one.
    connections: BTreeMap<Rank, Connection>,
    cuts: CutCounts,
    is_fast: bool,
    /// When each site has measured the current bearer. Its files wait until then.
    measured_at: [Micros; ENDS],
}

impl CompactLink {
    pub(crate) fn new(plan: CompactPlan, seed: u64) -> Self {
        Self {
            plan,
            rng: Rng::new(seed ^ 0x0c07_b17e),
            connections: BTreeMap::new(),
            cuts: CutCounts::default(),
            is_fast: false,
            measured_at: [0; ENDS],
        }
    }

    pub(crate) fn cuts(&self) -> CutCounts {
        self.cuts
    }

    fn handshake_time(&self) -> Micros {
        2 * self.round_trip() + HANDSHAKE_BYTES * 8 * SEC / self.bits_per_second()
    }

    fn bits_per_step(&self) -> u64 {
        self.bits_per_second() * POLL_INTERVAL / SEC
    }

    fn bits_per_second(&self) -> u64 {
        if self.is_fast { FAST_BITS_PER_SECOND } else { self.plan.bits_per_second }
    }

    fn round_trip(&self) -> Micros {
        if self.is_fast { FAST_ROUND_TRIP } else { self.plan.round_trip }
    }

    /// Sometimes changes the bearer. Returns whether it has.
    fn change_bearer(&mut self, now: Micros) -> bool {
        let is_due = self.plan.is_auto && now < self.plan.cuts_end && self.rng.below(MEAN_BEARER_TIME) < POLL_INTERVAL;
        if is_due {
            self.is_fast = !self.is_fast;
            self.measured_at = [(); ENDS].map(|()| now + self.rng.below(5 * SEC));
        }
        is_due
    }

    /// Adds what the transport of `site` has measured.
    fn with_bearer(&self, report: LinkReport, site: usize, now: Micros) -> LinkReport {
        if !self.plan.is_auto {
            return report;
        }
        let bits_per_second = self.bits_per_second();
        let quick_file_bytes = bits_per_second / 8 * 120;
        let bearer = Bearer { is_slow: !self.is_fast, bits_per_second, is_lower_bound: false, quick_file_bytes };
        let is_measured = now >= self.measured_at[site];
        LinkReport { bearer: is_measured.then_some(bearer), pauses_files: !is_measured, ..report }
    }
}

/// The room domain of the other site.
fn peer_of(at: Location) -> &'static str {
    Domain::rooms(1 - at.site).name()
}

impl World {
    /// The domain that the node at `at` reaches over the compact link, if the run has one.
    pub(super) fn compact_peer(&self, at: Location) -> Option<&'static str> {
        (self.compact.is_some() && at.site < ENDS).then(|| peer_of(at))
    }

    /// Advances the link by one time step, and schedules the next step.
    pub(super) fn poll_compact_link(&mut self) {
        self.schedule_in(POLL_INTERVAL, Event::PollCompactLink);
        let now = self.now;
        if self.compact.as_mut().is_some_and(|link| link.change_bearer(now)) {
            self.trace.line(now, || "the BEARER changes".to_owned());
        }
        for rank in self.ranks() {
            match self.connection(rank).map(|connection| connection.holders()) {
                Some(holders) if holders.into_iter().all(|pid| self.is_online(pid)) => self.move_bytes(rank),
                _ => self.cut_compact_connection(rank),
            }
        }
        for at in (0..ENDS).flat_map(Location::all_of) {
            if let Some(pid) = self.process(at).map(|process| process.pid)
                && self.paused_until(at).is_none()
            {
                self.poll_relay(pid);
            }
        }
        if self.now.is_multiple_of(REPORT_INTERVAL)
            && let Some(link) = &mut self.compact
        {
            link.connections.values_mut().for_each(Connection::reset_progress);
        }
    }

    /// Ends each connection at whichever byte has arrived last. The nodes notice at the next time step.
    pub(super) fn cut_compact_link(&mut self) {
        for rank in self.ranks() {
            self.cut_compact_connection(rank);
        }
    }

    fn cut_compact_connection(&mut self, rank: Rank) {
        let Some(link) = &mut self.compact else { return };
        if let Some(connection) = link.connections.remove(&rank) {
            link.cuts.add(CutCounts { connections: 1, inside_frame: connection.has_partial_frame().into() });
            self.trace.line(self.now, || format!("the compact connection {} is CUT", rank.generation()));
        }
    }

    fn ranks(&self) -> Vec<Rank> {
        self.compact.iter().flat_map(|link| link.connections.keys().copied()).collect()
    }

    fn connection(&mut self, rank: Rank) -> Option<&mut Connection> {
        self.compact.as_mut()?.connections.get_mut(&rank)
    }

    fn is_online(&mut self, pid: Pid) -> bool {
        self.running(pid).is_some() && self.slot(pid.at).link.up
    }

    /// Ends the handshake that `dialler` has started.
    fn finish_dial(&mut self, dialler: Pid) {
        let now = self.now;
        let site = dialler.at.site;
        let online = self.sites[1 - site].nodes.iter().filter(|slot| slot.link.up && slot.paused_until <= now);
        let acceptors: Vec<Pid> = online.filter_map(|slot| Some(slot.process.as_ref()?.pid)).collect();
        let forward = *self.routes.between(site, 1 - site);
        let reverse = *self.routes.between(1 - site, site);
        let blocked_until =
            [forward.refused_until, forward.unresponsive_until, forward.blackout_until, reverse.blackout_until];
        let is_blocked = blocked_until.iter().any(|until| *until > now) || !self.is_online(dialler);
        let Some(link) = &mut self.compact else { return };
        if is_blocked || acceptors.is_empty() {
            let retry_at = now + link.rng.below(3 * SEC);
            self.update_relay(dialler, |node| node.on_dial_failed(retry_at));
            return self.deliver_input(dialler, Input::Unreachable(peer_of(dialler.at).into()));
        }
        let acceptor = acceptors[link.rng.index(acceptors.len())];
        let is_cut = (link.plan.cuts_start..link.plan.cuts_end).contains(&now);
        let lifetime_bytes = is_cut.then(|| link.rng.range(1, MAX_BYTES_BEFORE_CUT));
        let tie_breaker = u32::try_from(link.rng.bits() >> u32::BITS).unwrap_or_default();
        let generation = self.node_relay(acceptor).map_or(0, |node| node.next_generation());
        let rank = Rank::new(generation, tie_breaker);
        let holders = if site == 0 { [dialler, acceptor] } else { [acceptor, dialler] };
        if let Some(link) = &mut self.compact {
            link.connections.insert(rank, Connection::new(holders, lifetime_bytes));
        }
        self.trace.line(now, || format!("the compact connection {generation} joins {} to {}", dialler.at, acceptor.at));
        // If one end knows a better connection, the other finds this one closed.
        if !self.adopt_connection(acceptor, rank, false) | !self.adopt_connection(dialler, rank, true) {
            self.cut_compact_connection(rank);
        }
    }

    fn move_bytes(&mut self, rank: Rank) {
        let now = self.now;
        for site in 0..ENDS {
            let route = *self.routes.between(site, 1 - site);
            let Some(link) = &mut self.compact else { return };
            let bits = link.bits_per_step();
            let round_trip = link.round_trip();
            let Some(connection) = link.connections.get_mut(&rank) else { return };
            if now >= link.plan.cuts_end {
                connection.cancel_cut();
            }
            // During a blackout, TCP holds the bytes. The fault's end resets the connection.
            if route.blackout_until <= now {
                let delay = round_trip / 2 + if route.slow.1 > now { route.slow.0 } else { 0 };
                connection.transmit(site, bits, now + delay);
            }
            let holder = connection.holders()[1 - site].at;
            let received = connection.receive(site, now);
            let has_expired = connection.has_expired();
            match received {
                Ok(stanzas) => stanzas.into_iter().for_each(|stanza| self.pass_to_holder(holder, stanza)),
                Err(error) => self.history.errors.push(format!("the compact link failed: {error}")),
            }
            if has_expired {
                self.cut_compact_connection(rank);
            }
        }
    }

    fn pass_to_holder(&mut self, holder: Location, stanza: Stanza) {
        let now = self.now;
        let link = &mut self.slot(holder).link;
        let due = link.inbound.push(now.max(link.stalled.1), Envelope::new(stanza));
        self.queue.push(due, Event::Deliver(ChannelId::In(holder)));
    }

    /// Tells the holder of a connection of its end or its progress, and lets the holder fill it for the next time step.
    fn serve_connection(&mut self, holder: Pid, rank: Rank) {
        let peer = peer_of(holder.at);
        let site = holder.at.site;
        let Some(link) = &self.compact else { return };
        let Some(connection) = link.connections.get(&rank) else {
            let now = Duration::from_micros(self.now);
            return self.update_relay(holder, |node| node.on_closed(rank, &End::Lost("it was cut".into()), now));
        };
        let bits = link.bits_per_step();
        if self.now.is_multiple_of(REPORT_INTERVAL) {
            let report = connection.report(site, Duration::from_micros(link.round_trip()));
            let report = link.with_bearer(report, site, self.now);
            self.update_relay(holder, |node| node.relay.report(peer, report));
        }
        // XML shrinks to about a quarter on the link.
        let xml_bytes = usize::try_from(bits / 2).unwrap_or(usize::MAX);
        while let Some(unsent) = self.connection(rank).map(|it| it.unsent_bits(site)).filter(|unsent| *unsent <= bits) {
            self.update_relay(holder, |node| node.relay.on_writable(peer, rank, xml_bytes));
            if self.connection(rank).is_none_or(|connection| connection.unsent_bits(site) == unsent) {
                break;
            }
        }
    }
}
