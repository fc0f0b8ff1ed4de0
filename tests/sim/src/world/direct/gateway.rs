//! The thread of a node that serves direct clients. It runs the real [`Gateway`], and takes its turns independently of
//! the node's event loop.

use std::collections::BTreeMap;
use std::sync::Arc;

use warren_gateway::{Flow, Framing, Gateway, Login, Negotiation, Offer, Output, SaslStep, Settings, StreamId};
use warren_model::ServiceLimits;
use warren_node::Input;
use warren_xmpp::direct::{Delivery, Event as NodeEvent};

use super::{Connection, DirectEvent};
use crate::fault::Step;
use crate::fault_injection::FaultInjection;
use crate::names::{Domain, Location, MS, Micros, bare};
use crate::world::World;
use crate::world::member::{micros, mono};
use crate::world::queue::{Event, Pid};

/// The delay between the gateway and the event loop. It is constant, so that events keep their order.
const CHANNEL_LATENCY: Micros = 100;
const WRITE_BYTES: usize = 4 << 10;
const AUTH: &[u8] = b"<auth xmlns='urn:ietf:params:xml:ns:xmpp-sasl' mechanism='PLAIN'>=</auth>";

/// The node's end of a client's connection.
struct Socket {
    connection: Connection,
    unread: Vec<u8>,
    is_reset: bool,
}

pub(super) struct GatewayThread {
    pid: Pid,
    settings: Arc<Settings>,
    gateway: Gateway,
    sockets: BTreeMap<StreamId, Socket>,
    /// The node's output that the thread has not handled yet.
    deliveries: Vec<Delivery>,
    wake_at: Option<Micros>,
    is_write_scheduled: bool,
}

impl World {
    /// Starts the gateway of a new process, if the run has direct users.
    pub(in crate::world) fn start_gateway(&mut self, pid: Pid) {
        let Some(clients) = self.plan.clients_config(pid.at.site) else { return };
        let Some(id) = self.running(pid).map(|process| process.node.gateway()) else { return };
        let settings = Arc::new(Settings::new(Domain::rooms(pid.at.site).name(), &ServiceLimits::default(), &clients));
        let thread = GatewayThread {
            pid,
            gateway: Gateway::new(settings.clone(), id, 0, usize::MAX),
            settings,
            sockets: BTreeMap::new(),
            deliveries: Vec::new(),
            wake_at: None,
            is_write_scheduled: false,
        };
        self.direct.gateways.insert(pid.at, thread);
    }

    /// Ends the gateway of a process that exits by itself. The thread gets one more turn after the node has been
    /// dropped, because it runs until the process is gone.
    pub(in crate::world) fn finish_gateway(&mut self, at: Location) {
        self.take_gateway_turn(at);
        self.stop_gateway(at);
    }

    /// Ends the gateway at once. Its clients notice that, unless the machine is down.
    pub(in crate::world) fn stop_gateway(&mut self, at: Location) {
        let Some(thread) = self.direct.gateways.remove(&at) else { return };
        if !self.slot(at).machine_down {
            for socket in thread.sockets.into_values() {
                self.send_to_client(socket.connection, None);
            }
        }
    }

    fn gateway(&mut self, pid: Pid) -> Option<&mut GatewayThread> {
        self.direct.gateways.get_mut(&pid.at).filter(|thread| thread.pid == pid)
    }

    /// Authenticates a new connection, and passes it to the gateway.
    pub(super) fn accept(&mut self, connection: Connection) {
        let (now, pid) = (mono(self.now), connection.pid);
        let seed = u128::from(self.direct.rng.bits());
        let account = bare(&self.history.direct.users[connection.user].account);
        let header = self.direct.clients[connection.user].stream_header();
        let Some(thread) = self.gateway(pid) else { return };
        let offer = Offer { starttls: false, mechanisms: vec!["PLAIN"] };
        let mut negotiation = Negotiation::new(thread.settings.clone(), Framing::Tcp, offer, seed, now);
        negotiation.feed(header.as_bytes());
        negotiation.feed(AUTH);
        negotiation.poll();
        let login = Login { account, credential: 1, guest: false, room: None };
        negotiation.respond(SaslStep::Success { login, data: Vec::new() });
        negotiation.take_output();
        let Some(authenticated) = negotiation.finish() else {
            return self.history.errors.push("a direct client cannot log in".to_owned());
        };
        let stream = thread.gateway.attach(authenticated, now);
        thread.sockets.insert(stream, Socket { connection, unread: Vec::new(), is_reset: false });
        self.handle_gateway_outputs(pid.at);
    }

    /// Puts a client's bytes into its socket. `None` resets the connection.
    pub(super) fn arrive_at_gateway(&mut self, connection: Connection, bytes: Option<Vec<u8>>) {
        let Some(thread) = self.gateway(connection.pid) else { return };
        let Some(socket) = thread.sockets.values_mut().find(|socket| socket.connection == connection) else { return };
        socket.is_reset |= bytes.is_none();
        socket.unread.extend(bytes.unwrap_or_default());
        self.wake_gateway_soon(connection.pid);
    }

    /// Schedules [`World::write_direct`] if the node has output for direct users.
    pub(in crate::world) fn drive_gateway(&mut self, pid: Pid) {
        let is_ready = self.running(pid).is_some_and(|process| process.node.direct_ready());
        if is_ready && self.gateway(pid).is_some_and(|it| !std::mem::replace(&mut it.is_write_scheduled, true)) {
            let wait = self.direct.rng.range(20, 800);
            self.schedule_in(wait, Event::Direct(DirectEvent::Write(pid)));
        }
    }

    pub(super) fn write_direct(&mut self, pid: Pid) {
        let (at, now) = (pid.at, self.clock(pid.at));
        if let Some(until) = self.paused_until(at) {
            return self.queue.push(until, Event::Direct(DirectEvent::Write(pid)));
        }
        let Some(process) = self.running(pid) else { return };
        let mut requests = Vec::new();
        let deliveries = process.node.write_direct(now, &mut requests);
        if let Some(thread) = self.gateway(pid) {
            thread.is_write_scheduled = false;
        }
        self.answer_for_accounts(pid, &deliveries);
        self.deliver_to_gateway(pid, deliveries);
        self.execute(at, requests);
        self.drive_process(at);
    }

    /// Disconnects the clients of a node that is cut off from its site.
    pub(in crate::world) fn check_isolation(&mut self, pid: Pid) {
        let now = mono(self.now);
        let is_cut_off = self.member(pid).is_some_and(|member| member.state.is_cut_off(now));
        if is_cut_off && let Some(streams) = self.gateway(pid).map(|thread| thread.sockets.len()) {
            self.history.direct.counts.cut_off += streams as u64;
            self.deliver_to_gateway(pid, vec![Delivery::CutOff]);
        }
    }

    pub(in crate::world) fn begin_gateway_shutdown(&mut self, pid: Pid) {
        let now = mono(self.now);
        if let Some(thread) = self.gateway(pid) {
            thread.gateway.begin_shutdown(now);
            self.wake_gateway_soon(pid);
        }
    }

    /// Whether a process has direct clients left.
    pub(in crate::world) fn has_direct_clients(&mut self, pid: Pid) -> bool {
        self.gateway(pid).is_some_and(|thread| !thread.gateway.is_shut_down())
    }

    fn deliver_to_gateway(&mut self, pid: Pid, deliveries: Vec<Delivery>) {
        if let Some(thread) = self.gateway(pid).filter(|_| !deliveries.is_empty()) {
            thread.deliveries.extend(deliveries);
            self.wake_gateway_soon(pid);
        }
    }

    fn wake_gateway_soon(&mut self, pid: Pid) {
        let at = self.now + self.direct.rng.range(20, 2 * MS);
        self.wake_gateway_at(pid, at);
    }

    fn wake_gateway_at(&mut self, pid: Pid, at: Micros) {
        if let Some(thread) = self.gateway(pid).filter(|thread| thread.wake_at.is_none_or(|earlier| at < earlier)) {
            thread.wake_at = Some(at);
            self.queue.push(at, Event::Direct(DirectEvent::Wake(pid)));
        }
    }

    pub(super) fn wake_gateway(&mut self, pid: Pid) {
        let now = self.now;
        if self.gateway(pid).and_then(|thread| thread.wake_at.take_if(|at| *at <= now)).is_none() {
            return;
        }
        if let Some(until) = self.paused_until(pid.at) {
            return self.wake_gateway_at(pid, until);
        }
        if self.take_gateway_turn(pid.at) && !self.reach_step(pid.at, Step::Send) {
            return;
        }
        if let Some(deadline) = self.gateway(pid).and_then(|thread| thread.gateway.next_deadline()) {
            self.wake_gateway_at(pid, micros(deadline).max(now + 1));
        }
    }

    /// Handles the node's output and the clients' input, and then writes. Returns whether it wrote anything.
    fn take_gateway_turn(&mut self, at: Location) -> bool {
        let now = mono(self.now);
        let Some(GatewayThread { gateway, sockets, deliveries, .. }) = self.direct.gateways.get_mut(&at) else {
            return false;
        };
        gateway.deliver(&std::mem::take(deliveries));
        for (stream, socket) in sockets {
            if (socket.is_reset || !socket.unread.is_empty()) && gateway.flow(*stream, now) == Flow::Open {
                gateway.record_read(*stream, socket.unread.len(), now);
                gateway.receive(*stream, &std::mem::take(&mut socket.unread), now);
                if socket.is_reset {
                    gateway.connection_lost(*stream, now);
                }
            }
        }
        self.handle_gateway_outputs(at);
        let Some(GatewayThread { gateway, sockets, .. }) = self.direct.gateways.get_mut(&at) else { return false };
        gateway.tick(now);
        let mut streams = Vec::new();
        gateway.take_writable(&mut streams);
        let mut writes = Vec::new();
        for (stream, socket) in streams.into_iter().filter_map(|stream| Some((stream, sockets.get(&stream)?))) {
            let mut has_more = true;
            while has_more {
                let mut bytes = Vec::new();
                has_more = gateway.write(stream, &mut bytes, WRITE_BYTES, now);
                writes.extend((!bytes.is_empty()).then_some((socket.connection, bytes)));
            }
        }
        let has_written = !writes.is_empty();
        for (connection, bytes) in writes {
            self.send_to_client(connection, Some(bytes));
        }
        self.handle_gateway_outputs(at);
        has_written
    }

    fn handle_gateway_outputs(&mut self, at: Location) {
        while let Some(thread) = self.direct.gateways.get_mut(&at)
            && let Some(output) = thread.gateway.poll_output()
        {
            let pid = thread.pid;
            match output {
                Output::Node(event) if self.sites[at.site].nodes[at.node].process.is_some() => {
                    if let NodeEvent::Stanza { stanza, .. } = &event
                        && self.injection == Some(FaultInjection::AckOnReceipt)
                    {
                        stanza.ack.acknowledge();
                    }
                    self.schedule_in(CHANNEL_LATENCY, Event::Input(pid, Box::new(Input::Gateway(event))));
                }
                Output::Close(stream, bytes) => {
                    if let Some(socket) = thread.sockets.remove(&stream) {
                        self.send_to_client(socket.connection, Some(bytes));
                        self.send_to_client(socket.connection, None);
                    }
                }
                Output::Ended(jid, reason) => self.trace.line(self.now, || format!("{at}: {jid} ends: {reason:?}")),
                // The simulator has no account service, and an event loop that has exited takes no events.
                _ => {}
            }
        }
    }
}
