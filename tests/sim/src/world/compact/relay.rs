//! Runs the product's relay beside each node at either end of the compact link, and executes its effects.

use std::sync::Arc;
use std::time::Duration;

use warren_model::LinkProfile;
use warren_node::relay::{Effect, End, Rank, Relay};
use warren_room::Site;
use warren_xmpp::{Stanza, elements};

use super::peer_of;
use crate::fault::Step;
use crate::names::{Location, Micros};
use crate::world::World;
use crate::world::link::format_stanza;
use crate::world::member::mono;
use crate::world::queue::Pid;

/// The relay of one process, and the state that the program's transport keeps for it.
pub(crate) struct NodeRelay {
    pub relay: Relay,
    peer: &'static str,
    /// The configuration that the relay has.
    site: Arc<Site>,
    /// The highest generation of a connection that the site has used.
    generation: u32,
    held: Option<Rank>,
    dial_ends_at: Option<Micros>,
    next_dial_at: Micros,
}

impl NodeRelay {
    pub(crate) fn new(at: Location, seed: u64) -> Self {
        let idle_dial_delay = |profile| Duration::from_secs(if profile == LinkProfile::Hf { 180 } else { 4 });
        let retry_delays = (Duration::from_millis(500), Duration::from_secs(30));
        Self {
            relay: Relay::new(idle_dial_delay, retry_delays, seed),
            peer: peer_of(at),
            site: Arc::default(),
            generation: 0,
            held: None,
            dial_ends_at: None,
            next_dial_at: 0,
        }
    }

    pub(super) fn next_generation(&self) -> u32 {
        self.generation + 1
    }

    pub(super) fn on_dial_failed(&mut self, retry_at: Micros) {
        self.next_dial_at = retry_at;
        self.relay.on_dial_failed(self.peer);
    }

    pub(super) fn on_closed(&mut self, rank: Rank, end: &End, now: Duration) {
        self.relay.on_closed(self.peer, rank, end, now);
    }
}

impl World {
    pub(super) fn node_relay(&mut self, pid: Pid) -> Option<&mut NodeRelay> {
        self.running(pid)?.relay.as_mut()
    }

    /// Reports an event to the relay of a process, if it has one. The node then passes on its output.
    pub(in crate::world) fn update_relay(&mut self, pid: Pid, event: impl FnOnce(&mut NodeRelay)) {
        let Some(relay) = self.node_relay(pid) else { return };
        event(relay);
        self.execute_relay_effects(pid);
        let now = self.clock(pid.at);
        if self.is_online(pid)
            && self.may_write(pid)
            && self.paused_until(pid.at).is_none()
            && let Some(process) = self.running(pid)
            && let Some(node) = &mut process.relay
        {
            node.relay.flush(&mut process.node, now);
            if self.execute_relay_effects(pid) {
                self.drive_process(pid.at);
            }
        }
    }

    /// Takes one time step: applies the configuration, and dials or serves the connection.
    pub(super) fn poll_relay(&mut self, pid: Pid) {
        let now = self.now;
        let is_online = self.is_online(pid);
        let handshake_time = self.compact.as_ref().map_or(0, super::CompactLink::handshake_time);
        let Some(process) = self.running(pid) else { return };
        let site = process.node.site().clone();
        let egress = process.node.egress();
        let has_output =
            egress.domains_with_output().chain(egress.domains_with_replies()).any(|it| **it == *peer_of(pid.at));
        let mut has_dialled = false;
        self.update_relay(pid, |node| {
            if !Arc::ptr_eq(&node.site, &site) {
                node.relay.set_peers(&site, mono(now));
                node.site = site;
                return;
            }
            has_dialled = node.dial_ends_at.take_if(|at| *at <= now).is_some();
            let is_wanted = has_output || node.relay.idle_dials(mono(now)).any(|it| **it == *node.peer);
            let is_idle = !has_dialled && node.dial_ends_at.is_none() && node.next_dial_at <= now;
            if is_online && is_wanted && is_idle && node.relay.may_dial(node.peer, mono(now)) {
                node.dial_ends_at = Some(now + handshake_time);
                node.relay.on_dial(node.peer);
            }
        });
        if has_dialled {
            self.finish_dial(pid);
        }
        if let Some(rank) = self.node_relay(pid).and_then(|node| node.held) {
            self.serve_connection(pid, rank);
        }
    }

    /// Offers a new connection to one of its ends. Returns false if that node knows a better one.
    pub(super) fn adopt_connection(&mut self, pid: Pid, rank: Rank, dialled: bool) -> bool {
        let now = mono(self.now);
        let Some(node) = self.node_relay(pid) else { return false };
        let is_adopted = node.relay.adopt(node.peer, rank, dialled, now);
        // The pending effects close the previous connection.
        self.execute_relay_effects(pid);
        if is_adopted && let Some(node) = self.node_relay(pid) {
            node.held = Some(rank);
        }
        is_adopted
    }

    /// Returns whether there were any.
    fn execute_relay_effects(&mut self, pid: Pid) -> bool {
        let effects = self.node_relay(pid).map_or_default(|node| node.relay.take_effects());
        let has_effects = !effects.is_empty();
        for (_, effect) in effects {
            let Some(node) = self.node_relay(pid) else { break };
            match effect {
                Effect::Input(input) => self.deliver_input(pid, input),
                Effect::Send(to, message) => self.send_relay_message(pid, to, &message),
                Effect::Abandon => node.dial_ends_at = None,
                Effect::Chosen(rank) => node.generation = node.generation.max(rank.generation()),
                Effect::Write(buffer) => {
                    if let Some(rank) = node.held {
                        self.write_to_connection(pid.at, rank, &buffer.xml);
                    }
                }
                Effect::Close => {
                    if let Some(rank) = node.held.take() {
                        self.cut_compact_connection(rank);
                    }
                }
            }
        }
        has_effects
    }

    fn write_to_connection(&mut self, at: Location, rank: Rank, xml: &[u8]) {
        self.trace.mix_bytes(xml);
        for xml in elements(xml) {
            if let Err(error) = self.encode_stanza(at, rank, xml) {
                self.history.errors.push(format!("{at} wrote a stanza that cannot be encoded: {error}"));
            }
        }
        self.reach_step(at, Step::Send);
    }

    fn encode_stanza(&mut self, at: Location, rank: Rank, xml: &[u8]) -> anyhow::Result<()> {
        let stanza = Stanza::parse(xml)?;
        self.record_output(at, &stanza);
        self.trace.line(self.now, || format!("{at} writes {}", format_stanza(&stanza)));
        self.connection(rank).map_or(Ok(()), |connection| connection.send(at.site, stanza))
    }
}
