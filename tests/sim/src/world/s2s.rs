//! Server-to-server streams, one per pair of domains and direction. They can lose, duplicate, refuse and reorder
//! stanzas.

use std::collections::VecDeque;

use warren_node::Input;
use warren_xmpp::{Condition, ErrorType, IqType, StanzaType};

use super::queue::{Channel, ChannelId, Event};
use super::{Envelope, World};
use crate::names::{Domain, Location, MS, Micros, OUTSIDE_SERVER, SEC, SERVERS, is_compact_route};
use crate::plan::Flavour;
use crate::stanza::{bounce, is_groupchat, message_token, parse_token};

/// The maximum time that ejabberd waits before it retries a failed connection. The real value is 300 s, which is
/// shortened here to fit into a run.
const MAX_EJABBERD_BACKOFF: Micros = 120 * SEC;

/// The network state from one server to another.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Route {
    /// All traffic is silently discarded until this time.
    pub blackout_until: Micros,
    /// Connections are refused until this time.
    pub refused_until: Micros,
    /// Connections are accepted but get no response until this time.
    pub unresponsive_until: Micros,
    /// An extra latency, and the time until which it applies.
    pub slow: (Micros, Micros),
}

/// The routes between all servers.
#[derive(Clone, Debug, Default)]
pub(crate) struct Routes([[Route; SERVERS]; SERVERS]);

impl Routes {
    pub(crate) fn between(&mut self, from: usize, to: usize) -> &mut Route {
        &mut self.0[from][to]
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum State {
    #[default]
    Closed,
    /// The handshake started at this time.
    Connecting(Micros),
    Open,
}

/// Identifies a stream by its two domains. A site in S2S mode has separate streams for each node, and `node` is then
/// the index of the sending node. For all other streams, it is 0.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct StreamId {
    pub from: Domain,
    pub to: Domain,
    pub node: usize,
}

/// The state of one stream.
#[derive(Debug, Default)]
pub(crate) struct Stream {
    /// Increases with each connection attempt and reset, which invalidates pending handshake events.
    generation: u64,
    state: State,
    channel: Channel,
    waiting: Vec<(Micros, Envelope)>,
    /// The stanzas whose acknowledgement (XEP-0198) may not have reached the sending server yet. A reset of the stream
    /// can resend or bounce them. Each is paired with the time at which it reaches the receiving server, or with
    /// `Micros::MAX` if a blackout discarded it.
    recent: VecDeque<(Micros, Envelope)>,
    backoff_until: Micros,
    /// The receiving server has reported that it does not host the destination domain.
    pub host_unknown: bool,
}

impl World {
    /// Sends a stanza to another server, and opens a stream first if necessary.
    pub(super) fn send_over_s2s(&mut self, envelope: Envelope) {
        let head = &envelope.stanza.head;
        let (Some(from), Some(to)) = (head.from.as_ref().and_then(Domain::of), head.to.as_ref().and_then(Domain::of))
        else {
            return;
        };
        let id = StreamId { from, to, node: envelope.node };
        let now = self.now;
        let refused = self.routes.between(from.server(), to.server()).refused_until > now;
        let handshake = self.handshake_time();
        let stream = self.streams.entry(id).or_default();
        if stream.host_unknown || stream.backoff_until > now {
            return self.bounce_at_sender(id, &envelope);
        }
        match stream.state {
            State::Closed if refused => {
                self.start_backoff(id);
                self.bounce_at_sender(id, &envelope);
            }
            State::Closed => {
                stream.generation += 1;
                stream.state = State::Connecting(now);
                stream.waiting.push((now, envelope));
                let generation = stream.generation;
                self.schedule_in(handshake, Event::Handshake(id, generation));
            }
            State::Connecting(_) => stream.waiting.push((now, envelope)),
            State::Open => self.transmit(id, envelope),
        }
    }

    /// Returns the duration of a handshake. TLS, SASL EXTERNAL and dialback take about 12 round trips.
    fn handshake_time(&mut self) -> Micros {
        self.rng.range(50, 150) * MS + 12 * 2 * self.plan.latency
    }

    fn transmit(&mut self, id: StreamId, envelope: Envelope) {
        let StreamId { from, to, .. } = id;
        let now = self.now;
        let route = *self.routes.between(from.server(), to.server());
        let slow = if route.slow.1 > now { route.slow.0 } else { 0 };
        let at = now + self.plan.latency + self.rng.range(0, 2 * MS) + slow;
        let ack_delay = self.plan.latency + 300 * MS;
        let Some(stream) = self.streams.get_mut(&id) else { return };
        while stream.recent.pop_front_if(|(arrives, _)| arrives.saturating_add(ack_delay) < now).is_some() {}
        if route.blackout_until > now {
            stream.recent.push_back((Micros::MAX, envelope.clone()));
            return self.record_loss(envelope);
        }
        let at = stream.channel.push(at, envelope.clone());
        stream.recent.push_back((at, envelope));
        self.queue.push(at, Event::Deliver(ChannelId::S2s(id)));
    }

    pub(super) fn arrive_over_s2s(&mut self, id: StreamId) {
        let now = self.now;
        if let Some(envelope) = self.streams.get_mut(&id).and_then(|stream| stream.channel.pop(now)) {
            self.route(id.to.server(), envelope);
        }
    }

    pub(super) fn handshake(&mut self, id: StreamId, generation: u64) {
        let StreamId { from, to, .. } = id;
        let now = self.now;
        let [forward, reverse] =
            [(from, to), (to, from)].map(|(from, to)| *self.routes.between(from.server(), to.server()));
        let round_trip = 2 * self.plan.latency;
        let flavour = self.plan.flavours[from.server()];
        let Some(stream) = self.streams.get_mut(&id).filter(|stream| stream.generation == generation) else { return };
        let State::Connecting(since) = stream.state else { return };
        let silent = forward.blackout_until > now || reverse.blackout_until > now || forward.unresponsive_until > now;
        let timeout = if flavour == Flavour::Prosody { 90 * SEC } else { 30 * SEC };
        if forward.refused_until > now || (silent && now >= since + timeout) {
            let waiting = std::mem::take(&mut stream.waiting);
            stream.state = State::Closed;
            self.start_backoff(id);
            for (_, envelope) in waiting {
                self.bounce_at_sender(id, &envelope);
            }
            return;
        }
        if silent {
            return self.schedule_in(SEC, Event::Handshake(id, generation));
        }
        stream.state = State::Open;
        let mut waiting = std::mem::take(&mut stream.waiting);
        if flavour == Flavour::Prosody {
            // Model a reordering in Prosody: stanzas that arrive during the last round trip of the handshake are sent
            // before those that were queued earlier.
            let late = now.saturating_sub(round_trip);
            let (queue, mut first): (Vec<_>, Vec<_>) = waiting.into_iter().partition(|(at, _)| *at < late);
            if !first.is_empty() && !queue.is_empty() && from.is_component() {
                self.reordered.insert((from.server(), to));
            }
            first.extend(queue);
            waiting = first;
        }
        for (_, envelope) in waiting {
            self.transmit(id, envelope);
        }
    }

    fn start_backoff(&mut self, id: StreamId) {
        let backoff_until = self.now + self.rng.below(MAX_EJABBERD_BACKOFF);
        if self.plan.flavours[id.from.server()] == Flavour::Ejabberd
            && self.faults_enabled
            && let Some(stream) = self.streams.get_mut(&id)
        {
            stream.backoff_until = backoff_until;
        }
    }

    /// Reports an undeliverable stanza to its sender. An XMPP server bounces the stanza. A node in S2S mode has no
    /// server in between, and is instead told that the domain is unreachable.
    fn bounce_at_sender(&mut self, id: StreamId, envelope: &Envelope) {
        let from = id.from;
        if self.is_s2s_mode_domain(from) {
            let at = Location { site: from.server(), node: id.node };
            return self.schedule_input(at, Input::Unreachable(id.to.name().into()));
        }
        let prosody = self.plan.flavours[from.server()] == Flavour::Prosody;
        let wait = !prosody || self.rng.percent(20);
        let (kind, condition) = if wait {
            (ErrorType::Wait, Condition::RemoteServerTimeout)
        } else {
            (ErrorType::Cancel, Condition::RemoteServerNotFound)
        };
        let by = prosody.then_some(from.name());
        if let Some(error) = bounce(&envelope.stanza, by, kind, condition) {
            self.route(from.server(), Envelope::new(error));
        }
    }

    /// Resets the streams from one server to another.
    pub(super) fn reset_streams(&mut self, from: usize, to: usize, resend: bool) {
        if is_compact_route(from, to) {
            self.cut_compact_link();
        }
        let on_route = |id: &&StreamId| id.from.server() == from && id.to.server() == to;
        for id in self.streams.keys().filter(on_route).copied().collect::<Vec<_>>() {
            self.reset_stream(id, resend);
        }
    }

    /// Resets a stream, which loses the stanzas in flight unless they are resent. Between two Prosody servers, the
    /// sender tracks acknowledgements (XEP-0198), and either resends or bounces the unacknowledged stanzas.
    pub(super) fn reset_stream(&mut self, id: StreamId, resend: bool) {
        let StreamId { from, to, .. } = id;
        let ends_at_node = [from, to].iter().any(|domain| self.is_s2s_mode_domain(*domain));
        let acks =
            !ends_at_node && [from, to].iter().all(|domain| self.plan.flavours[domain.server()] == Flavour::Prosody);
        let resend = resend || (acks && self.plan.resend);
        let handshake = self.handshake_time();
        let now = self.now;
        let Some(stream) = self.streams.get_mut(&id).filter(|stream| stream.state == State::Open) else {
            return;
        };
        stream.generation += 1;
        stream.state = State::Closed;
        let in_flight = stream.channel.take_all();
        let recent = std::mem::take(&mut stream.recent);
        if ends_at_node {
            self.notify_stream_lost(id);
        }
        let Some(stream) = self.streams.get_mut(&id) else { return };
        if resend && !ends_at_node && !recent.is_empty() {
            self.history
                .resent
                .extend(recent.iter().filter_map(|(_, envelope)| message_token(&envelope.stanza.content)));
            let generation = stream.generation;
            stream.state = State::Connecting(now);
            stream.waiting = recent.into_iter().map(|(_, envelope)| (0, envelope)).collect();
            self.schedule_in(handshake, Event::Handshake(id, generation));
            return;
        }
        for envelope in in_flight {
            self.record_loss(envelope);
        }
        if acks {
            // Prosody bounces every unacknowledged stanza, including those that did arrive.
            for (_, envelope) in recent {
                let error = bounce(&envelope.stanza, None, ErrorType::Cancel, Condition::RecipientUnavailable);
                let presence = envelope.stanza.head.kind() == warren_xmpp::Kind::Presence;
                if let Some(error) = error.filter(|_| !presence) {
                    self.route(from.server(), Envelope::new(error));
                }
            }
        }
    }

    /// Records that a stanza was lost between two servers.
    fn record_loss(&mut self, envelope: Envelope) {
        let Envelope { stanza, position, node, .. } = envelope;
        self.trace.line(self.now, || format!("LOST {}", super::link::format_stanza(&stanza)));
        let (Some(from), Some(to)) = (&stanza.head.from, &stanza.head.to) else { return };
        let (Some(domain), Some(client)) = (Domain::of(to), self.find_client(to)) else { return };
        let site = Domain::of(from).filter(|from| from.is_component() && position > 0).map(Domain::server);
        if let Some(ledger) = site.and_then(|site| self.ledgers.get_mut(&(Location { site, node }, domain))) {
            ledger.record_loss(
                position,
                client,
                is_groupchat(&stanza).then(|| message_token(&stanza.content)).flatten(),
            );
        }
    }

    /// Records that a site received a ping response from a remote domain. The site treats such a response as
    /// confirmation that its earlier stanzas were delivered.
    pub(super) fn record_ping_response(&mut self, at: Location, stanza: &warren_xmpp::Stanza) {
        let head = &stanza.head;
        let (StanzaType::Iq(IqType::Result), Some(id), Some(domain)) =
            (&head.type_, head.id.as_deref(), head.from.as_ref().and_then(Domain::of))
        else {
            return;
        };
        // In S2S mode, the response can arrive at a node other than the one that sent the ping.
        let senders: Vec<Location> =
            if self.uses_s2s(at.site) { Location::all_of(at.site).collect() } else { vec![at] };
        for at in senders {
            let (connection, location) = (self.slot(at).link.connection, self.ledger_location(at));
            if let Some(ledger) = self.ledgers.get_mut(&(location, domain)) {
                ledger.record_response(id, connection);
            }
        }
    }

    /// Handles a stanza for a site that has no connected node, in the way that the site's server would.
    pub(super) fn bounce_service_unavailable(&mut self, site: usize, envelope: &Envelope) {
        let stanza = &envelope.stanza;
        let Some(from) = stanza.head.from.as_ref().and_then(Domain::of) else { return };
        if let Some(message) =
            stanza.head.id.as_deref().and_then(parse_token).and_then(|token| self.sent_message(token))
        {
            message.bounced = true;
        }
        let rooms = Domain::rooms(site);
        let (by, kind, condition) = match self.plan.flavours[site] {
            Flavour::Prosody => (Some(rooms.name()), ErrorType::Wait, Condition::RemoteServerTimeout),
            Flavour::Ejabberd if from.server() == site => (None, ErrorType::Cancel, Condition::RemoteServerNotFound),
            Flavour::Ejabberd => {
                // ejabberd closes the incoming stream. This stanza is lost, and the sending server bounces later ones.
                let id = StreamId { from, to: rooms, node: 0 };
                self.reset_stream(id, false);
                if let Some(stream) = self.streams.get_mut(&id) {
                    stream.host_unknown = true;
                }
                return;
            }
        };
        if let Some(error) = bounce(stanza, by, kind, condition) {
            self.route(site, Envelope::new(error));
        }
    }

    /// Lets remote servers reach the site's domain again after a node has connected.
    pub(super) fn mark_service_available(&mut self, site: usize) {
        let rooms = Domain::rooms(site);
        self.streams.iter_mut().filter(|(id, _)| id.to == rooms).for_each(|(_, stream)| stream.host_unknown = false);
    }

    /// Ends all faults between servers, and resets the streams that were in a blackout.
    pub(super) fn heal_routes(&mut self) {
        let now = self.now;
        let old = std::mem::take(&mut self.routes);
        for (from, routes) in old.0.iter().enumerate() {
            for to in (0..SERVERS).filter(|to| routes[*to].blackout_until > now) {
                self.reset_streams(from, to, false);
            }
        }
    }

    /// Records that a fault between the servers `a` and `b` affected delivery in both directions: from the site on `a`
    /// to the users of `b`, and from the site on `b` to the users of `a`.
    pub(super) fn mark_route_disturbed(&mut self, a: usize, b: usize) {
        for (site, users) in [(a, b), (b, a)] {
            if site != OUTSIDE_SERVER {
                self.mark_disturbed(site, Some(Domain::users(users)));
            }
        }
    }
}
