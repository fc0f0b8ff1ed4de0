//! The compact link between the two sites: one connection with a limited rate, which carries the bytes of the real
//! encoder to the real decoder and can be cut at any byte.
//!
//! One node of each site holds the connection and receives its stanzas. All nodes send through it. The simulation
//! stands in for the program's transport, and gives the nodes the same inputs.

mod connection;

use std::collections::BTreeMap;
use std::time::Duration;

use warren_node::{Input, LinkReport};
use warren_xmpp::{Stanza, elements};

use super::link::format_stanza;
use super::queue::{ChannelId, Event, Pid};
use super::{Envelope, World};
use crate::fault::{CutCounts, Step};
use crate::names::{Domain, Location, MS, Micros, SEC};
use crate::plan::CompactPlan;
use crate::rng::Rng;
use connection::Connection;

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

/// The state of the link.
pub(crate) struct CompactLink {
    plan: CompactPlan,
    rng: Rng,
    connection: Option<Connection>,
    /// The number of the current or last connection.
    generation: u64,
    /// While there is no connection, the time at which the current attempt succeeds or fails.
    attempt_ends: Micros,
    /// The nodes that have been told of a connection, and not of its end.
    informed: BTreeMap<Location, Informed>,
    cuts: CutCounts,
}

/// A node's knowledge of the link.
#[derive(Clone, Copy)]
struct Informed {
    pid: Pid,
    generation: u64,
    report: LinkReport,
}

impl CompactLink {
    pub(crate) fn new(plan: CompactPlan, seed: u64) -> Self {
        Self {
            plan,
            rng: Rng::new(seed ^ 0x0c07_b17e),
            connection: None,
            generation: 0,
            attempt_ends: 2 * SEC + handshake_time(&plan),
            informed: BTreeMap::new(),
            cuts: CutCounts::default(),
        }
    }

    pub(crate) fn cuts(&self) -> CutCounts {
        self.cuts
    }

    /// Notes an input that another part of the simulation gives to a node. After the loss of its streams, the node
    /// must be told of the connection again.
    pub(crate) fn observe(&mut self, at: Location, input: &Input) {
        if matches!(input, Input::StreamLost(domain, _) if **domain == *peer_of(at)) {
            self.informed.remove(&at);
        }
    }

    fn schedule_attempt(&mut self, now: Micros) {
        self.attempt_ends = now + self.rng.below(3 * SEC) + handshake_time(&self.plan);
    }

    fn cut(&mut self, now: Micros) -> bool {
        let Some(connection) = self.connection.take() else { return false };
        self.cuts.add(CutCounts { connections: 1, inside_frame: connection.has_partial_frame().into() });
        self.schedule_attempt(now);
        true
    }
}

fn handshake_time(plan: &CompactPlan) -> Micros {
    2 * plan.round_trip + HANDSHAKE_BYTES * 8 * SEC / plan.bits_per_second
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
        match self.connection().map(|connection| connection.holders()) {
            Some(holders) if holders.into_iter().all(|pid| self.is_online(pid)) => self.move_bytes(),
            Some(_) => self.cut_compact_link(),
            None => self.attempt_connection(),
        }
        for at in (0..ENDS).flat_map(Location::all_of) {
            if let Some(pid) = self.process(at).map(|process| process.pid).filter(|_| self.paused_until(at).is_none()) {
                self.inform(pid);
                self.take_peer_output(pid);
            }
        }
        if self.now.is_multiple_of(REPORT_INTERVAL)
            && let Some(connection) = self.connection()
        {
            connection.reset_progress();
        }
    }

    /// Ends the connection at whichever byte has arrived last. The nodes notice at the next time step.
    pub(super) fn cut_compact_link(&mut self) {
        let now = self.now;
        if self.compact.as_mut().is_some_and(|link| link.cut(now)) {
            self.trace.line(now, || "the compact link is CUT".to_owned());
        }
    }

    fn connection(&mut self) -> Option<&mut Connection> {
        self.compact.as_mut()?.connection.as_mut()
    }

    fn is_online(&mut self, pid: Pid) -> bool {
        self.running(pid).is_some() && self.slot(pid.at).link.up
    }

    fn online_processes(&self, site: usize) -> Vec<Pid> {
        let online = self.sites[site].nodes.iter().filter(|slot| slot.link.up);
        online.filter_map(|slot| Some(slot.process.as_ref()?.pid)).collect()
    }

    fn attempt_connection(&mut self) {
        let now = self.now;
        let candidates = [0, 1].map(|site| self.online_processes(site));
        let routes = [0, 1].map(|site| *self.routes.between(site, 1 - site));
        let Some(link) = self.compact.as_mut().filter(|link| now >= link.attempt_ends) else { return };
        let is_silent = routes.iter().any(|route| route.blackout_until > now);
        // One direction suffices, because either site may dial.
        let is_refused = routes.iter().all(|route| route.refused_until.max(route.unresponsive_until) > now);
        if is_silent || is_refused || candidates.iter().any(Vec::is_empty) {
            link.schedule_attempt(now);
            for pid in candidates.concat() {
                self.inform(pid);
                self.deliver_input(pid, Input::Unreachable(peer_of(pid.at).into()));
            }
            return;
        }
        let holders = candidates.map(|pids| pids[link.rng.index(pids.len())]);
        let lifetime_bytes = (now < link.plan.cuts_end).then(|| link.rng.range(1, MAX_BYTES_BEFORE_CUT));
        link.generation += 1;
        link.connection = Some(Connection::new(holders, lifetime_bytes));
        self.trace.line(now, || format!("the compact link connects {} and {}", holders[0].at, holders[1].at));
    }

    fn move_bytes(&mut self) {
        let now = self.now;
        for site in 0..ENDS {
            let route = *self.routes.between(site, 1 - site);
            let Some(CompactLink { plan, connection: Some(connection), .. }) = &mut self.compact else { return };
            if now >= plan.cuts_end {
                connection.cancel_cut();
            }
            // During a blackout, TCP holds the bytes. The fault's end resets the connection.
            if route.blackout_until <= now {
                let delay = plan.round_trip / 2 + if route.slow.1 > now { route.slow.0 } else { 0 };
                connection.transmit(site, plan.bits_per_second * POLL_INTERVAL / SEC, now + delay);
            }
            let (holder, received) = (connection.holders()[1 - site].at, connection.receive(site, now));
            let has_expired = connection.has_expired();
            match received {
                Ok(stanzas) => stanzas.into_iter().for_each(|stanza| self.pass_to_holder(holder, stanza)),
                Err(error) => self.history.errors.push(format!("the compact link failed: {error}")),
            }
            if has_expired {
                self.cut_compact_link();
            }
        }
    }

    fn pass_to_holder(&mut self, holder: Location, stanza: Stanza) {
        let now = self.now;
        let link = &mut self.slot(holder).link;
        let due = link.inbound.push(now.max(link.stalled.1), Envelope::new(stanza));
        self.queue.push(due, Event::Deliver(ChannelId::In(holder)));
    }

    /// Tells a node of the end of a connection, of a new connection, or of the current connection's progress.
    fn inform(&mut self, pid: Pid) {
        let (at, now, is_online) = (pid.at, self.now, self.is_online(pid));
        let Some(link) = &mut self.compact else { return };
        let known = link.informed.get(&at).copied().filter(|known| known.pid == pid);
        if known.is_some_and(|known| known.generation != link.generation || link.connection.is_none()) {
            link.informed.remove(&at);
            self.deliver_input(pid, Input::StreamLost(peer_of(at).into(), false));
            return;
        }
        let Some(connection) = link.connection.as_ref().filter(|_| is_online) else { return };
        let report = connection.report(at.site, Duration::from_micros(link.plan.round_trip));
        let is_news = |known: Informed| now.is_multiple_of(REPORT_INTERVAL) && (report.moved || report != known.report);
        if known.is_none_or(is_news) {
            let informed = Informed { pid, generation: link.generation, report: LinkReport { moved: false, ..report } };
            link.informed.insert(at, informed);
            self.feed_node(at, Input::LinkReport(peer_of(at).into(), report));
        }
    }

    /// Encodes a node's output for the other site, until the connection has enough for the next time step.
    fn take_peer_output(&mut self, pid: Pid) {
        let (at, clock) = (pid.at, self.clock(pid.at));
        while self.accepts_output(pid) && self.is_online(pid) && self.may_write(pid) {
            let mut xml = Vec::new();
            let Some(node) = self.running(pid).map(|process| &mut process.node) else { return };
            let egress = node.egress();
            let has_output =
                egress.domains_with_output().chain(egress.domains_with_replies()).any(|name| **name == *peer_of(at));
            if !has_output || node.write_to(peer_of(at), &mut xml, 1, clock) == 0 {
                return;
            }
            self.trace.mix_bytes(&xml);
            for xml in elements(&xml) {
                if let Err(error) = self.send_to_peer(at, xml) {
                    self.history.errors.push(format!("{at} wrote a stanza that cannot be encoded: {error}"));
                }
            }
            if !self.reach_step(at, Step::Send) {
                return;
            }
            self.drive_process(at);
        }
    }

    fn accepts_output(&self, pid: Pid) -> bool {
        let Some(CompactLink { plan, connection: Some(connection), generation, informed, .. }) = &self.compact else {
            return false;
        };
        informed.get(&pid.at).is_some_and(|known| known.pid == pid && known.generation == *generation)
            && connection.unsent_bits(pid.at.site) <= plan.bits_per_second * POLL_INTERVAL / SEC
            && self.paused_until(pid.at).is_none()
    }

    fn send_to_peer(&mut self, at: Location, xml: &[u8]) -> anyhow::Result<()> {
        let stanza = Stanza::parse(xml)?;
        self.record_output(at, &stanza);
        self.trace.line(self.now, || format!("{at} writes {}", format_stanza(&stanza)));
        self.connection().map_or(Ok(()), |connection| connection.send(at.site, stanza))
    }
}
