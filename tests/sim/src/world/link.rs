//! The simulated link, which is a node's connection to the XMPP network. In component mode (XEP-0114), a new connection
//! replaces the existing one, as with Prosody's setting `component_conflict_resolve = "kick_old"`.

use jid::BareJid;
use warren_node::Input;
use warren_xmpp::{Condition, Decoder, Event as XmlEvent, IqType, Kind, Limits, MessageType, StanzaError, ns};

use super::queue::{Channel, ChannelId, Event, Pid};
use super::site::{Process, ShutdownPhase};
use super::{Envelope, World};
use crate::fault::Step;
use crate::history::Arrival;
use crate::names::{Domain, Location, MS, Micros, SEC, bare};
use crate::stanza::{is_archive_only, is_path_ping, is_peering_join, parse_token};

/// The stream header that is fed to the decoder first, because the node's output consists only of stanzas.
const HEADER: &[u8] = b"<stream:stream xmlns='jabber:component:accept' \
    xmlns:stream='http://etherx.jabber.org/streams' from='site' id='1'>";
/// The capacity of the socket buffers. When they are full, the node writes nothing until the server has read.
const SOCKET_BUFFER_BYTES: usize = 24 << 10;

/// The limit on how often a room may ask to join the other site's room. Lost stanzas cannot explain this many requests,
/// so reaching the limit means that the room retries without a back-off.
const MAX_JOINS_PER_SECOND: usize = 20;
/// Enough for the extensions of a join, but not for file data.
const MAX_TRACED_CHARS: usize = 1200;

/// The state of one node's connection to the XMPP network.
pub(crate) struct Link {
    /// The number of the connection, which increases with each reconnect.
    pub connection: u64,
    /// The server regards the component as connected.
    pub up: bool,
    /// The link silently drops all traffic.
    pub black_hole: bool,
    /// The times until which each direction is stalled: first node to server, then server to node.
    pub stalled: (Micros, Micros),
    pub outbound: Channel,
    pub inbound: Channel,
    /// Bytes that the node has written and the server has not read.
    pub bytes_in_flight: usize,
    decoder: Decoder,
}

impl Default for Link {
    fn default() -> Self {
        Self {
            connection: 0,
            up: false,
            black_hole: false,
            stalled: (0, 0),
            outbound: Channel::default(),
            inbound: Channel::default(),
            bytes_in_flight: 0,
            decoder: decoder(),
        }
    }
}

fn decoder() -> Decoder {
    let mut decoder = Decoder::new(ns::COMPONENT, Limits::default());
    decoder.feed(HEADER);
    while let Ok(Some(_)) = decoder.next() {}
    decoder
}

impl World {
    /// Connects the process to the XMPP network. Does nothing if the node no longer needs a connection, and retries
    /// later if it has no valid lease.
    pub(super) fn connect(&mut self, pid: Pid) {
        let at = pid.at;
        let wanted = |process: &mut Process| process.node.has_link() && process.shutdown == ShutdownPhase::Running;
        if !self.running(pid).is_some_and(wanted) || self.slot(at).link.up {
            return;
        }
        if let Some(until) = self.paused_until(at) {
            return self.queue.push(until, Event::Connect(pid));
        }
        if !self.may_connect(pid) {
            return self.schedule_in(SEC / 4, Event::Connect(pid));
        }
        if !self.uses_s2s(at.site) {
            self.replace_component(pid);
        }
        let state = &mut self.sites[at.site];
        state.connections += 1;
        let connection = state.connections;
        state.nodes[at.node].link = Link { connection, up: true, ..Link::default() };
        self.trace.line(self.now, || format!("{at}: link {connection} is up"));
        self.mark_service_available(at.site);
        let s2s_mode = self.uses_s2s(at.site);
        let was_listening = self.process(at).is_some_and(|process| std::mem::replace(&mut process.listening, s2s_mode));
        if !was_listening {
            self.feed_node(at, Input::LinkUp);
        }
    }

    /// Closes the site's existing component connection in favour of the new one from `pid`.
    fn replace_component(&mut self, pid: Pid) {
        let at = pid.at;
        if !self.owns_link(pid) {
            self.history.errors.push(format!("{at} connected although another node owns the link"));
        }
        if let Some(node) = self.sites[at.site].connected_node() {
            self.cut_link(Location { node, ..at });
        }
        // Another node may have closed its connection while the server is still reading that node's output. The server
        // drops such a connection too.
        for node in 0..self.sites[at.site].nodes.len() {
            if !self.sites[at.site].nodes[node].link.outbound.is_empty() {
                self.discard_connection(Location { node, ..at });
                self.record_disruption(at.site);
            }
        }
    }

    /// Takes the link down at the server's end.
    pub(super) fn drop_link(&mut self, at: Location) {
        if !self.slot(at).link.up {
            return;
        }
        self.slot(at).link.up = false;
        self.discard_connection(at);
    }

    /// Discards the stanzas in flight from the server to the node. Those in flight from the node to the server are
    /// either still routed, or lost as after a TCP reset.
    fn discard_connection(&mut self, at: Location) {
        let lost = self.slot(at).link.black_hole || self.rng.percent(50);
        let link = &mut self.slot(at).link;
        link.inbound.take_all();
        let in_flight = link.outbound.take_all();
        self.trace.line(self.now, || format!("{at}: link is DOWN, {} stanzas in flight", in_flight.len()));
        if !lost {
            for envelope in in_flight {
                self.route(at.site, envelope);
            }
        }
    }

    /// Whether the store has assigned the site's component connection to this process. Also true if the other nodes
    /// presumed the process dead, because it may not know yet that it was replaced.
    fn owns_link(&mut self, pid: Pid) -> bool {
        let Some(me) = self.running(pid).filter(|process| process.member.is_some()).map(|p| p.incarnation) else {
            return true;
        };
        let site = pid.at.site;
        self.owner_of(site, &bare(Domain::rooms(site).name())) == Some(me) || self.sites[site].suspected.contains(&me)
    }

    /// Closes the node's component connection, because another node is now responsible for it.
    pub(super) fn close_link(&mut self, at: Location) {
        if self.close_stream(at) {
            self.feed_node(at, Input::LinkDown);
        }
    }

    /// Closes the node's stream gracefully, so that stanzas in flight still arrive in both directions. Returns false if
    /// the link was already down.
    pub(super) fn close_stream(&mut self, at: Location) -> bool {
        if !std::mem::replace(&mut self.slot(at).link.up, false) {
            return false;
        }
        self.trace.line(self.now, || format!("{at}: closes its stream"));
        self.record_disruption(at.site);
        self.mark_disturbed(at.site, None);
        true
    }

    /// Disconnects the link. The node notices shortly afterwards, and reconnects after a delay.
    pub(super) fn cut_link(&mut self, at: Location) {
        let was_up = self.slot(at).link.up;
        self.drop_link(at);
        self.mark_disturbed(at.site, None);
        self.record_disruption(at.site);
        let (detection_delay, connection) = (self.rng.range(0, 50) * MS, self.slot(at).link.connection);
        if let Some(pid) = self.process(at).filter(|_| was_up).map(|process| process.pid) {
            self.schedule_in(detection_delay, Event::LinkDown(pid, connection));
        }
    }

    pub(super) fn cut_connection(&mut self, at: Location, connection: u64) {
        let link = &self.slot(at).link;
        if link.connection == connection && link.up {
            self.cut_link(at);
        }
    }

    pub(super) fn link_down(&mut self, pid: Pid, connection: u64) {
        let at = pid.at;
        if self.running(pid).is_none() || self.slot(at).link.connection != connection {
            return;
        }
        if let Some(until) = self.paused_until(at) {
            return self.queue.push(until, Event::LinkDown(pid, connection));
        }
        if self.uses_s2s(at.site) {
            self.notify_all_streams_lost(at, false);
        } else {
            self.feed_node(at, Input::LinkDown);
        }
        let wait = self.rng.range(100, [1000, 15_000][self.rng.clone().index(2)]) * MS;
        self.schedule_in(wait, Event::Connect(pid));
    }

    /// Lets the node write its pending output to the link.
    pub(super) fn write_output(&mut self, pid: Pid) {
        let (at, now) = (pid.at, self.clock(pid.at));
        let max = usize::try_from(self.rng.range(500, 8000)).unwrap_or(4096);
        let paused = self.paused_until(at);
        let link = &self.slot(at).link;
        let full = link.up && link.bytes_in_flight >= SOCKET_BUFFER_BYTES;
        let up = link.up;
        let s2s_mode = self.uses_s2s(at.site);
        let held = s2s_mode && (!up || !self.may_write(pid));
        let compact_peer = self.compact_peer(at);
        let Some(process) = self.running(pid) else { return };
        if let Some(until) = paused {
            return self.queue.push(until, Event::WriteOutput(pid));
        }
        if held && process.node.ready() {
            return self.schedule_in(50 * MS, Event::WriteOutput(pid));
        }
        process.write_scheduled = false;
        if full || !process.node.ready() {
            // If the buffer is full, the server's next read schedules another write.
            return;
        }
        let (mut bytes, mut request) = (Vec::new(), None);
        if s2s_mode {
            let egress = process.node.egress();
            let mut waiting = egress.domains_with_output().chain(egress.domains_with_replies());
            let remote = waiting.find(|remote| Some(&***remote) != compact_peer).cloned();
            drop(waiting);
            if let Some(remote) = remote {
                process.node.write_to(&remote, &mut bytes, max, now);
                request = process.node.egress().wants_acknowledgement(&remote).map(|write| (remote, write));
            } else if compact_peer.is_some() {
                // The compact link takes the remaining output at its own pace.
                return;
            }
        } else {
            process.node.write(&mut bytes, max, now);
        }
        self.trace.mix_bytes(&bytes);
        let alive = self.transmit_output(at, &bytes);
        if alive {
            if let Some((remote, write)) = request.filter(|_| !bytes.is_empty())
                && let Some(ledger) = self.ledger(at, &remote)
            {
                ledger.request_ack(write);
            }
            self.drive_process(at);
        }
    }

    fn transmit_output(&mut self, at: Location, bytes: &[u8]) -> bool {
        let link = &mut self.slot(at).link;
        if !link.up {
            // The output is lost, because the other end of the socket is closed.
            return self.reach_step(at, Step::Send);
        }
        link.decoder.feed(bytes);
        loop {
            match self.slot(at).link.decoder.next() {
                Ok(Some(XmlEvent::Stanza(stanza))) => {
                    let (position, node) = (self.record_output(at, &stanza), self.ledger_location(at).node);
                    let stalled = self.slot(at).link.stalled.0;
                    let due = (self.now + self.rng.range(100, 1000)).max(stalled);
                    self.trace.line(self.now, || format!("{at} writes {}", format_stanza(&stanza)));
                    let written_at = self.now;
                    let link = &mut self.slot(at).link;
                    link.bytes_in_flight += 100 + stanza.content.bytes().len();
                    let due = link.outbound.push(due, Envelope { stanza, position, node, written_at });
                    self.queue.push(due, Event::Deliver(ChannelId::Out(at)));
                }
                Ok(Some(other)) => {
                    self.history.errors.push(format!("{at} wrote something other than a stanza: {other:?}"));
                }
                Ok(None) => break,
                Err(fault) => {
                    self.history.errors.push(format!("{at} wrote malformed XML: {fault:?}"));
                    break;
                }
            }
        }
        self.reach_step(at, Step::Send)
    }

    pub(super) fn arrive_at_server(&mut self, at: Location) {
        let now = self.now;
        let link = &mut self.slot(at).link;
        if link.stalled.0 > now {
            let until = link.stalled.0;
            return self.queue.push(until, Event::Deliver(ChannelId::Out(at)));
        }
        let Some(envelope) = link.outbound.pop(now) else { return };
        let was_full = link.bytes_in_flight >= SOCKET_BUFFER_BYTES;
        link.bytes_in_flight = link.bytes_in_flight.saturating_sub(100 + envelope.stanza.content.bytes().len());
        if !link.black_hole {
            self.route(at.site, envelope);
        }
        if was_full {
            self.drive_process(at);
        }
    }

    /// Passes a stanza for the room service to one of the site's nodes, or bounces it if none is connected.
    pub(super) fn route_to_service(&mut self, site: usize, envelope: Envelope) {
        let Some(node) = self.receiving_node(site, &envelope) else {
            return self.bounce_service_unavailable(site, &envelope);
        };
        let at = Location { site, node };
        let due = self.now + self.rng.range(100, 1000);
        let link = &mut self.slot(at).link;
        let due = link.inbound.push(due.max(link.stalled.1), envelope);
        self.queue.push(due, Event::Deliver(ChannelId::In(at)));
    }

    pub(super) fn arrive_at_node(&mut self, at: Location) {
        let now = self.now;
        let slot = self.slot(at);
        let finishing =
            slot.process.as_ref().is_some_and(|process| matches!(process.shutdown, ShutdownPhase::Finishing(_)));
        let finishing = if finishing { now + 20 * MS } else { 0 };
        let blocked = slot.link.stalled.1.max(slot.paused_until).max(finishing);
        if blocked > now && slot.link.up {
            return self.queue.push(blocked, Event::Deliver(ChannelId::In(at)));
        }
        let Some(Envelope { stanza, .. }) = slot.link.inbound.pop(now) else { return };
        if slot.link.black_hole || slot.process.is_none() {
            return;
        }
        self.trace.line(now, || format!("{at} reads  {}", format_stanza(&stanza)));
        let head = &stanza.head;
        if head.kind() == Kind::Iq
            && (stanza.head.type_ == IqType::Result || stanza.head.type_.is_error())
            && head.id.as_deref().is_some_and(|id| id.starts_with("ping"))
        {
            if !self.reach_step(at, Step::Confirm) {
                return;
            }
            if let (Some(until), Some(pid)) = (self.paused_until(at), self.process(at).map(|process| process.pid)) {
                // The fault paused the process after it had read the stanza, so it handles the stanza when it resumes.
                return self.queue.push(until, Event::Input(pid, Box::new(Input::Stanza(stanza))));
            }
            self.record_ping_response(at, &stanza);
        } else if stanza.head.type_ == MessageType::Groupchat {
            self.record_arrival(at, &stanza);
            if is_archive_only(&stanza) {
                let id = stanza.content.find("stanza-id", ns::SID).and_then(|it| it.attr("id").map(Box::from));
                self.history.archive_only.extend(id.map(|id| (at.site, id)));
            }
        } else if stanza.content.has("x", ns::MUC)
            && let Some(client) = head.from.as_ref().and_then(|from| self.find_client(from))
        {
            self.clients[client].is_join_lost = false;
        }
        if !self.loses_transfer_stanza(&stanza) && !self.withholds_control_stanza(at.site, &stanza) {
            self.feed_node(at, Input::Stanza(stanza));
        }
    }

    /// Records that a user's message reached a node.
    fn record_arrival(&mut self, at: Location, stanza: &warren_xmpp::Stanza) {
        let from_room = stanza.head.from.as_ref().and_then(Domain::of).is_some_and(Domain::is_component);
        let Some(token) = stanza.head.id.as_deref().and_then(parse_token).filter(|_| !from_room) else { return };
        self.arrivals += 1;
        let arrival = Arrival { order: self.arrivals, at: self.now, node: at.node, settled: false };
        if let Some(message) = self.sent_message(token).filter(|message| message.site == at.site) {
            message.arrivals.push(arrival);
        }
    }

    /// Inspects a stanza that a node sends, and records it if it is a ping, an error reply to a user or a request to
    /// join the other site's room. Returns the stanza's serial number among all stanzas sent to its destination domain.
    pub(super) fn record_output(&mut self, at: Location, stanza: &warren_xmpp::Stanza) -> u64 {
        let head = &stanza.head;
        let (is_replica, now) = (self.plan.replica.is_some(), self.now);
        let to_user = head.to.as_ref().and_then(Domain::of).is_some_and(|to| !to.is_component());
        if head.kind() == Kind::Message
            && stanza.head.type_.is_error()
            && to_user
            && let Some(token) = head.id.as_deref().and_then(parse_token)
            && let Some(error) = StanzaError::read(&stanza.content)
            && let Some(message) = self.sent_message(token)
        {
            let unconfirmed = is_replica && at.site == 1 && error.condition == Condition::RemoteServerTimeout;
            message.unconfirmed |= unconfirmed;
            if !unconfirmed {
                message.refusals += 1;
                message.refused_at = Some(now);
            }
        }
        let Some(to) = head.to.as_ref().and_then(Domain::of) else {
            self.history.errors.push(format!("{at} wrote a stanza to an unknown domain: {}", format_stanza(stanza)));
            return 0;
        };
        if is_peering_join(stanza) {
            self.record_peering_join(at, [&head.from, &head.to].map(|room| Some(room.as_ref()?.to_bare())));
        }
        let (connection, ping) = (self.slot(at).link.connection, is_path_ping(stanza));
        let ledger = self.ledgers.entry((self.ledger_location(at), to)).or_default();
        ledger.record_stanza(ping.then(|| head.id.clone()).flatten(), connection)
    }

    /// Records a request to join the other site's room, and fails the run if such requests repeat without a back-off.
    fn record_peering_join(&mut self, at: Location, rooms: [Option<BareJid>; 2]) {
        let now = self.now;
        let joins = self.sites[at.site].recent_joins.entry(rooms).or_default();
        joins.retain(|before| before + SEC > now);
        joins.push_back(now);
        if joins.len() == MAX_JOINS_PER_SECOND {
            self.history.errors.push(format!("{at} joined the other site {MAX_JOINS_PER_SECOND} times in a second"));
        }
    }

    /// Stalls the link in one direction.
    pub(super) fn stall_link(&mut self, at: Location, outbound: bool) {
        let until = self.now + self.rng.range(1, 15) * SEC;
        let stalled = &mut self.slot(at).link.stalled;
        if outbound {
            stalled.0 = until;
        } else {
            stalled.1 = until;
        }
        self.mark_disturbed(at.site, None);
    }
}

/// Formats a stanza as one line of the trace.
pub(super) fn format_stanza(stanza: &warren_xmpp::Stanza) -> String {
    let head = &stanza.head;
    let part = |text: Option<&str>| text.unwrap_or("-").to_owned();
    let children = String::from_utf8_lossy(stanza.content.bytes()).into_owned();
    let children: String = children.replace("http://jabber.org/protocol/", "").chars().take(MAX_TRACED_CHARS).collect();
    format!(
        "{} {} {} -> {} id={} {children}",
        head.kind().as_str(),
        part(head.type_.attribute()),
        part(head.from.as_ref().map(jid::Jid::as_str)),
        part(head.to.as_ref().map(jid::Jid::as_str)),
        part(head.id.as_deref()),
    )
}
