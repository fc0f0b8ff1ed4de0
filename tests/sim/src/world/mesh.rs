//! Simulated mesh sessions, which are the direct connections between the nodes of a site.
//!
//! A session is ordered and bidirectional, and loses the frames in flight when it fails. A node closes a silent session
//! after a keepalive timeout, and then tries to reconnect. If the other node refuses that connection, it is suspected
//! to be dead.

use std::collections::VecDeque;

use warren_mesh::Input as MemberInput;
use warren_model::Incarnation;
use warren_node::relay::Message;
use warren_node::{Frame, Input};

use super::World;
use super::member::mono;
use super::queue::{Event, Pid};
use crate::names::{Location, MS, Micros, SEC};

/// A node closes a session on which it has received nothing for this long.
const KEEPALIVE_TIMEOUT: Micros = 3 * SEC;

/// An event in flight to one endpoint of a session.
#[derive(Debug)]
enum Item {
    Opened,
    Frame(Box<Frame>),
    Relay(Message),
    Closed,
}

/// One endpoint of a session.
#[derive(Debug)]
struct Endpoint {
    pid: Pid,
    incarnation: Incarnation,
    /// The process has seen the session open, and has not yet seen it close.
    open: bool,
    items: VecDeque<(Micros, Item)>,
    last_arrival: Micros,
}

/// A mesh session between two processes.
#[derive(Debug)]
pub(crate) struct Session {
    number: u64,
    /// The session has not been disconnected. The endpoints learn of a disconnection later.
    alive: bool,
    ends: [Endpoint; 2],
}

impl Session {
    fn connects(&self, a: usize, b: usize) -> bool {
        let nodes = [self.ends[0].pid.at.node, self.ends[1].pid.at.node];
        nodes == [a, b] || nodes == [b, a]
    }
}

/// The network state between two nodes.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct MeshRoute {
    /// For each direction, the start and end of a period in which no frames arrive. Index 0 is the direction towards
    /// the node with the lower index, and index 1 is the opposite one.
    pub black_hole: [(Micros, Micros); 2],
    /// An extra latency, and the time until which it applies.
    pub slow: (Micros, Micros),
    /// Connections are refused until this time.
    pub refused_until: Micros,
}

impl World {
    /// Opens the site's missing sessions, and closes those whose keepalive has expired.
    pub(super) fn poll_mesh(&mut self, site: usize) {
        let wait = self.rng.range(100, 400) * MS;
        self.schedule_in(wait, Event::PollMesh(site));
        for a in 0..self.sites[site].nodes.len() {
            for b in a + 1..self.sites[site].nodes.len() {
                self.poll_mesh_pair(site, a, b);
            }
        }
    }

    fn poll_mesh_pair(&mut self, site: usize, a: usize, b: usize) {
        let now = self.now;
        let state = &mut self.sites[site];
        state.sessions.retain(|session| session.alive || session.ends.iter().any(|end| !end.items.is_empty()));
        let route = state.mesh_routes.get(&(a, b)).copied().unwrap_or_default();
        if let Some(session) = state.sessions.iter().find(|session| session.connects(a, b)) {
            let number = session.number;
            let silent = |at: usize, from: usize| {
                let period = route.black_hole[usize::from(at == b)];
                let black_holed = period.1 > now && period.0 + KEEPALIVE_TIMEOUT <= now;
                let paused =
                    state.nodes[from].paused_until > now && state.nodes[from].paused_since + KEEPALIVE_TIMEOUT <= now;
                black_holed || paused
            };
            if session.alive && (silent(a, b) || silent(b, a)) {
                self.cut_session(site, number, false);
            }
            return;
        }
        let black_holed = route.black_hole.iter().any(|(_, until)| *until > now);
        let paused = [a, b].iter().any(|node| state.nodes[*node].paused_until > now);
        if black_holed || paused || route.refused_until > now {
            return;
        }
        let endpoint_if_known = |at: usize, of: usize| {
            let (Some(at), Some(of)) = (&state.nodes[at].process, &state.nodes[of].process) else { return None };
            let is_known = at.member.as_ref().is_some_and(|member| member.peers.contains(&of.incarnation));
            is_known.then_some((at.pid, at.incarnation))
        };
        let (Some(first), Some(second)) = (endpoint_if_known(a, b), endpoint_if_known(b, a)) else { return };
        state.last_session += 1;
        let number = state.last_session;
        let end =
            |(pid, incarnation)| Endpoint { pid, incarnation, open: false, items: VecDeque::new(), last_arrival: 0 };
        state.sessions.push(Session { number, alive: true, ends: [end(first), end(second)] });
        self.trace.line(self.now, || format!("site {site}: session {number} between {a} and {b}"));
        for end in 0..2 {
            let wait = self.rng.range(1000, 20_000);
            self.queue_session_item(site, number, end, wait, Item::Opened);
        }
    }

    /// Queues `item` for one endpoint of a session, behind the items already in flight.
    fn queue_session_item(&mut self, site: usize, number: u64, end: usize, wait: Micros, item: Item) {
        let due = self.now + wait;
        let Some(session) = self.sites[site].sessions.iter_mut().find(|session| session.number == number) else {
            return;
        };
        let endpoint = &mut session.ends[end];
        endpoint.last_arrival = endpoint.last_arrival.max(due);
        endpoint.items.push_back((endpoint.last_arrival, item));
        let due = endpoint.last_arrival;
        self.queue.push(due, Event::Session(site, number, end));
    }

    /// Sends a frame from one node to another.
    pub(super) fn send_frame(&mut self, pid: Pid, to: Incarnation, frame: Frame) {
        self.send_item(pid, to, Item::Frame(Box::new(frame)));
    }

    /// Sends a message about the compact link to one other node, or to all.
    pub(super) fn send_relay_message(&mut self, pid: Pid, to: Option<Incarnation>, message: &Message) {
        let sessions = self.member(pid).map_or_default(|member| member.sessions.clone());
        for node in sessions.into_iter().filter(|node| to.is_none_or(|to| to == *node)) {
            self.send_item(pid, node, Item::Relay(message.clone()));
        }
    }

    fn send_item(&mut self, pid: Pid, to: Incarnation, item: Item) {
        let (site, now) = (pid.at.site, self.now);
        let wait = self.rng.range(100, 2000);
        let state = &mut self.sites[site];
        let found = state.sessions.iter().find_map(|session| {
            let from = session.ends.iter().position(|end| end.pid == pid && end.open)?;
            (session.alive && session.ends[1 - from].incarnation == to).then_some((session, from))
        });
        // The frame is lost if the session has failed but the sender has not noticed yet.
        let Some((session, from)) = found else { return };
        let (number, other) = (session.number, session.ends[1 - from].pid.at.node);
        let pair = (pid.at.node.min(other), pid.at.node.max(other));
        let route = state.mesh_routes.get(&pair).copied().unwrap_or_default();
        let black_hole_left = route.black_hole[usize::from(other == pair.1)].1.saturating_sub(now);
        let slow = if route.slow.1 > now { route.slow.0 } else { 0 };
        self.queue_session_item(site, number, 1 - from, wait.max(black_hole_left) + slow, item);
    }

    /// Delivers the next item to one endpoint of a session.
    pub(super) fn deliver_session_item(&mut self, site: usize, number: u64, end: usize) {
        let now = self.now;
        let found = self.sites[site].sessions.iter().find(|session| session.number == number);
        let Some(pid) = found.map(|session| session.ends[end].pid) else { return };
        if let Some(until) = self.paused_until(pid.at).filter(|_| self.running(pid).is_some()) {
            return self.queue.push(until, Event::Session(site, number, end));
        }
        let Some(session) = self.sites[site].sessions.iter_mut().find(|session| session.number == number) else {
            return;
        };
        let other = (session.ends[1 - end].incarnation, session.ends[1 - end].pid);
        let endpoint = &mut session.ends[end];
        let me = endpoint.incarnation;
        let Some((_, item)) = endpoint.items.pop_front_if(|(at, _)| *at <= now) else { return };
        match item {
            Item::Opened => endpoint.open = true,
            Item::Closed => endpoint.open = false,
            Item::Frame(_) | Item::Relay(_) => {}
        }
        let Some(member) = self.running(pid).and_then(|process| process.member.as_mut()) else { return };
        match item {
            Item::Opened => {
                member.sessions.insert(other.0);
                let sessions = member.sessions.clone();
                self.feed_member(pid, MemberInput::Ready(sessions));
                self.feed_node(pid.at, Input::Connected(other.0));
                self.update_relay(pid, |node| node.relay.on_node_connected(other.0));
            }
            Item::Closed => {
                if !member.sessions.remove(&other.0) {
                    return;
                }
                let sessions = member.sessions.clone();
                self.trace.line(self.now, || format!("{}: session {number} closed", pid.at));
                self.feed_member(pid, MemberInput::Ready(sessions));
                self.feed_node(pid.at, Input::Disconnected(other.0));
                self.update_relay(pid, |node| node.relay.on_node_disconnected(other.0, mono(now)));
                let wait = self.rng.range(5, 300) * MS;
                self.schedule_in(wait, Event::Redial(pid, other.1, other.0));
            }
            Item::Frame(frame) => {
                self.trace.line(self.now, || format!("{} receives {}", pid.at, format_frame(&frame, other.1.at)));
                self.feed_node(pid.at, Input::Frame(other.0, *frame));
            }
            Item::Relay(message) => {
                let peer = self.compact_peer(pid.at).unwrap_or_default();
                self.update_relay(pid, |node| node.relay.on_message(peer, other.0, me, message, mono(now)));
            }
        }
        self.drive_member(pid);
    }

    /// Disconnects a session. Frames that have arrived are still delivered. Frames in flight are all delivered if
    /// `flushed` is set, and may otherwise be lost.
    pub(super) fn cut_session(&mut self, site: usize, number: u64, flushed: bool) {
        let now = self.now;
        let Some(session) = self.sites[site].sessions.iter_mut().find(|session| session.number == number) else {
            return;
        };
        session.alive = false;
        for end in &mut session.ends {
            if !flushed {
                let arrived =
                    end.items.iter().take_while(|(at, item)| *at <= now || matches!(item, Item::Opened)).count();
                let more = self.rng.index(end.items.len() - arrived + 1);
                end.items.drain(arrived + if self.rng.percent(50) { 0 } else { more }..);
                // An outage may have delayed the remaining frames, and the `Closed` item will be queued behind them.
                // Deliver them within 50 ms, so that the endpoint learns promptly that the session has closed.
                for (at, _) in &mut end.items {
                    *at = (*at).min(now + 50 * MS);
                }
                end.last_arrival = end.last_arrival.min(now + 50 * MS);
            }
        }
        for end in 0..2 {
            let wait = self.rng.range(0, 50) * MS;
            self.queue_session_item(site, number, end, wait, Item::Closed);
        }
    }

    /// Disconnects all sessions of a process. If its machine is down, the other nodes notice only after the keepalive
    /// timeout.
    pub(super) fn end_sessions(&mut self, pid: Pid, flushed: bool, machine_down: bool) {
        let site = pid.at.site;
        let involves_process = |session: &&Session| session.alive && session.ends.iter().any(|end| end.pid == pid);
        let numbers: Vec<u64> =
            self.sites[site].sessions.iter().filter(involves_process).map(|session| session.number).collect();
        for number in numbers {
            if machine_down {
                self.schedule_in(KEEPALIVE_TIMEOUT, Event::EndSession(site, number));
            } else {
                self.cut_session(site, number, flushed);
            }
        }
    }

    /// Disconnects the sessions of a process with the nodes that its view no longer lists.
    pub(super) fn end_sessions_with_former_members(&mut self, pid: Pid) {
        let Some(peers) = self.member(pid).map(|member| member.peers.clone()) else { return };
        let is_with_former_member = |session: &&Session| {
            let own = session.ends.iter().position(|end| end.pid == pid);
            session.alive && own.is_some_and(|own| !peers.contains(&session.ends[1 - own].incarnation))
        };
        let sessions = self.sites[pid.at.site].sessions.iter();
        let numbers: Vec<u64> = sessions.filter(is_with_former_member).map(|session| session.number).collect();
        for number in numbers {
            self.cut_session(pid.at.site, number, false);
        }
    }

    /// Lets `pid` try to reconnect to `other` after their session has closed, and notifies `pid` if the connection is
    /// refused.
    pub(super) fn redial(&mut self, pid: Pid, other: Pid, incarnation: Incarnation) {
        let site = pid.at.site;
        if let Some(until) = self.paused_until(pid.at) {
            return self.queue.push(until, Event::Redial(pid, other, incarnation));
        }
        let pair = (pid.at.node.min(other.at.node), pid.at.node.max(other.at.node));
        let rejected = self.sites[site].mesh_routes.get(&pair).is_some_and(|route| route.refused_until > self.now);
        let gone = self.process(other.at).is_none() && !self.slot(other.at).machine_down;
        if !(rejected || gone) || self.running(pid).is_none() {
            return;
        }
        self.trace.line(self.now, || format!("{}: connection refused by {}", pid.at, other.at));
        self.sites[site].suspected.insert(incarnation);
        self.feed_node(pid.at, Input::ConnectionRefused(incarnation));
        self.drive_member(pid);
    }

    /// Injects a mesh fault between a node and either one or all of the other nodes.
    pub(super) fn inject_mesh_fault(&mut self, at: Location, fault: crate::fault::Fault) {
        use crate::fault::Fault;
        let (site, now) = (at.site, self.now);
        let nodes = self.sites[site].nodes.len();
        let all = self.rng.percent(35);
        let one = (at.node + 1 + self.rng.index(nodes - 1)) % nodes;
        let duration = self.rng.range(500, 20_000) * MS;
        let (slow, directions) = (self.rng.range(50, 3000) * MS, self.rng.below(3));
        self.mark_disturbed(site, None);
        for other in (0..nodes).filter(|other| *other != at.node && (all || *other == one)) {
            let pair = (at.node.min(other), at.node.max(other));
            let route = self.sites[site].mesh_routes.entry(pair).or_default();
            match fault {
                Fault::MeshBlackHole => {
                    for (n, period) in route.black_hole.iter_mut().enumerate() {
                        if directions == 2 || u64::try_from(n) == Ok(directions) {
                            *period = (now, now + duration);
                        }
                    }
                }
                Fault::MeshSlow => route.slow = (slow, now + duration),
                Fault::MeshRefuse => route.refused_until = now + duration,
                _ => {}
            }
            let found =
                self.sites[site].sessions.iter().find(|session| session.alive && session.connects(pair.0, pair.1));
            if let Some(number) = found.map(|session| session.number)
                && matches!(fault, Fault::MeshCut | Fault::MeshRefuse)
            {
                self.cut_session(site, number, false);
            }
        }
    }

    /// Disconnects two nodes, and prevents a new session between them for `duration`.
    pub(super) fn partition_pair(&mut self, site: usize, pair: (usize, usize), duration: Micros) {
        self.mark_disturbed(site, None);
        self.sites[site].mesh_routes.entry(pair).or_default().black_hole = [(self.now, self.now + duration); 2];
        let sessions = &self.sites[site].sessions;
        if let Some(session) = sessions.iter().find(|session| session.alive && session.connects(pair.0, pair.1)) {
            self.cut_session(site, session.number, false);
        }
    }
}

/// Formats a frame as one line of the trace.
fn format_frame(frame: &Frame, from: Location) -> String {
    let text = match frame {
        Frame::Stanza { n, epoch, stanza, .. } => {
            format!("stanza {n} in epoch {epoch}: {}", super::link::format_stanza(stanza))
        }
        other => format!("{other:?}").chars().take(200).collect(),
    };
    format!("from {from}: {text}")
}
