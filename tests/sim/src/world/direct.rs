//! Users who connect directly to a site's nodes: what they do, and their TCP connections.
//!
//! Their random choices come from a generator of their own, so that a run without them is not affected.

mod client;
mod gateway;
mod screen;
mod web;

use std::collections::BTreeMap;

use super::World;
use super::queue::{Event, Pid};
use super::site::ShutdownPhase;
use crate::history::direct::DirectUser;
use crate::names::{Location, MS, Micros, NODES, SEC, direct_domain};
use crate::plan::{Plan, RECONNECT_GRACE};
use crate::rng::Rng;
use client::DirectClient;
use gateway::GatewayThread;

/// The users write nothing in this last part of a run, so that all their messages can arrive.
const QUIET_TIME: Micros = 100 * SEC;

/// A TCP connection between a client and a node process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Connection {
    user: usize,
    /// A serial number among all connections of the run.
    number: u64,
    pid: Pid,
    /// The one-way latency. It is constant, so that bytes keep their order.
    latency: Micros,
}

#[derive(Debug)]
pub(crate) enum DirectEvent {
    Connect(usize),
    Act(usize),
    /// Bytes reach the node. `None` is a reset.
    ToNode(Connection, Option<Vec<u8>>),
    /// Bytes reach the client. `None` is the end of the connection.
    ToClient(Connection, Option<Vec<u8>>),
    /// The event loop passes on its output for direct users.
    Write(Pid),
    /// The gateway's thread takes a turn.
    Wake(Pid),
}

/// The direct users' clients, and the gateways of the running nodes.
pub(super) struct DirectWorld {
    rng: Rng,
    clients: Vec<DirectClient>,
    /// Each client's latest connection, and whether the client still uses it.
    connections: BTreeMap<usize, (Connection, bool)>,
    last_connection: u64,
    gateways: BTreeMap<Location, GatewayThread>,
}

impl DirectWorld {
    pub(super) fn new(plan: &Plan) -> Self {
        Self {
            rng: Rng::new(plan.seed ^ 0xd1_2ec7_c11e),
            clients: plan.direct_users.iter().enumerate().map(|(user, plan)| DirectClient::new(user, *plan)).collect(),
            connections: BTreeMap::new(),
            last_connection: 0,
            gateways: BTreeMap::new(),
        }
    }

    fn connection(&self, user: usize) -> Option<Connection> {
        self.connections.get(&user).filter(|(_, is_open)| *is_open).map(|(connection, _)| *connection)
    }
}

impl World {
    pub(super) fn set_up_direct_users(&mut self) {
        self.history.direct.reconnect_grace = RECONNECT_GRACE;
        for (user, plan) in self.plan.direct_users.clone().into_iter().enumerate() {
            let account = format!("{}@{}", plan.name, direct_domain(plan.site));
            self.history.direct.users.push(DirectUser { account, site: plan.site, ..DirectUser::default() });
            let wait = self.direct.rng.range(2 * SEC, 6 * SEC);
            self.schedule_in(wait, Event::Direct(DirectEvent::Connect(user)));
            self.schedule_in(wait + SEC, Event::Direct(DirectEvent::Act(user)));
        }
    }

    pub(super) fn record_direct_users(&mut self) {
        for client in &self.direct.clients {
            client.record_final_state(self.now, &mut self.history.direct);
        }
    }

    pub(super) fn dispatch_direct(&mut self, event: DirectEvent) {
        match event {
            DirectEvent::Connect(user) => self.connect_direct(user),
            DirectEvent::Act(user) => self.act_direct(user),
            DirectEvent::ToNode(connection, bytes) => self.arrive_at_gateway(connection, bytes),
            DirectEvent::ToClient(connection, bytes) => self.arrive_at_direct_client(connection, bytes),
            DirectEvent::Write(pid) => self.write_direct(pid),
            DirectEvent::Wake(pid) => self.wake_gateway(pid),
        }
    }

    /// Connects a client to any node of its site. It prefers the previous one, where it can resume its session.
    fn connect_direct(&mut self, user: usize) {
        let site = self.plan.direct_users[user].site;
        let rng = &mut self.direct.rng;
        let any = Location { site, node: rng.index(NODES[site]) };
        let previous = self.direct.connections.get(&user).map(|(connection, _)| connection.pid.at);
        let at = previous.filter(|_| rng.percent(50)).unwrap_or(any);
        let latency = [MS, 10 * MS, 100 * MS][rng.index(3)];
        // A login reads the account from the store.
        let is_available = self.paused_until(at).is_none() && self.store_unreachable_until(at).is_none();
        let process = self.process(at).filter(|process| is_available && process.shutdown == ShutdownPhase::Running);
        let Some(pid) = process.map(|process| process.pid) else {
            let wait = self.direct.rng.range(100, 1000) * MS;
            return self.schedule_in(wait, Event::Direct(DirectEvent::Connect(user)));
        };
        self.direct.last_connection += 1;
        let connection = Connection { user, number: self.direct.last_connection, pid, latency };
        self.trace.line(self.now, || format!("direct {} connects to {at}", self.plan.direct_users[user].name));
        self.direct.connections.insert(user, (connection, true));
        self.accept(connection);
        self.direct.clients[user].handle_connected(self.now);
        self.flush_direct_client(user);
    }

    /// Performs a user's next action, and schedules the one after it.
    fn act_direct(&mut self, user: usize) {
        self.unlist_if_due(user);
        let is_quiet = self.now + QUIET_TIME > self.plan.end_time();
        let rng = &mut self.direct.rng;
        let wait = if self.faults_enabled { rng.range(200, 3000) * MS } else { rng.range(3, 9) * SEC };
        let messages = match rng.below(100) {
            _ if is_quiet => 0,
            chance if !self.faults_enabled => u64::from(chance < 10),
            0..55 => 1,
            55..62 => rng.range(3, 12),
            _ => 0,
        };
        let client = &mut self.direct.clients[user];
        for _ in 0..messages {
            client.compose(rng.percent(5), &mut self.history.direct);
        }
        client.poll(self.now, &mut self.history.direct);
        let gives_up = client.is_unresponsive(self.now);
        let loses_network = self.faults_enabled && rng.percent(6);
        // The last bytes before the loss of the network may or may not get through.
        if !loses_network || rng.percent(70) {
            self.flush_direct_client(user);
        }
        if gives_up || loses_network {
            self.drop_connection(user, loses_network);
        }
        self.schedule_in(wait, Event::Direct(DirectEvent::Act(user)));
    }

    /// Ends a client's connection without closing its stream. The node does not always notice.
    fn drop_connection(&mut self, user: usize, may_stay_away: bool) {
        let Some(connection) = self.direct.connection(user) else { return };
        self.trace.line(self.now, || format!("direct {} loses its connection", self.plan.direct_users[user].name));
        if self.direct.rng.percent(60) {
            self.schedule_in(connection.latency, Event::Direct(DirectEvent::ToNode(connection, None)));
        }
        self.direct.connections.insert(user, (connection, false));
        self.direct.clients[user].handle_disconnected();
        let longest = match self.direct.rng.below(100) {
            0..10 if may_stay_away => 50 * SEC,
            10..13 if may_stay_away => 120 * SEC,
            0..50 => 50 * MS,
            _ => 2 * SEC,
        };
        let wait = self.direct.rng.range(longest / 10, longest);
        self.schedule_in(wait, Event::Direct(DirectEvent::Connect(user)));
    }

    fn flush_direct_client(&mut self, user: usize) {
        let output = self.direct.clients[user].take_output();
        if let Some(connection) = self.direct.connection(user).filter(|_| !output.is_empty()) {
            self.trace.line(self.now, || format!("direct {} sends {output}", self.plan.direct_users[user].name));
            self.schedule_in(connection.latency, Event::Direct(DirectEvent::ToNode(connection, Some(output.into()))));
        }
    }

    fn send_to_client(&mut self, connection: Connection, bytes: Option<Vec<u8>>) {
        self.schedule_in(connection.latency, Event::Direct(DirectEvent::ToClient(connection, bytes)));
    }

    fn arrive_at_direct_client(&mut self, connection: Connection, bytes: Option<Vec<u8>>) {
        let user = connection.user;
        if self.direct.connection(user) != Some(connection) {
            return;
        }
        let Some(bytes) = bytes else { return self.drop_connection(user, false) };
        let name = self.plan.direct_users[user].name;
        self.trace.mix_bytes(&bytes);
        self.trace.line(self.now, || format!("direct {name} receives {}", String::from_utf8_lossy(&bytes)));
        if let Err(error) = self.direct.clients[user].receive(&bytes, self.now, &mut self.history.direct) {
            self.history.errors.push(format!("the client of {name} received {error}"));
        }
        self.flush_direct_client(user);
    }
}
