//! Tests of the state machines through the crate's public interface, in virtual time.

#[path = "../../../../../tests/fuzz/client_check.rs"]
mod client_check;
mod limits;
mod management;
mod negotiation;
mod notifications;
mod routing;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use warren_model::{ClientsConfig, Incarnation, ServiceLimits};
use warren_xmpp::direct::{ConnectionId, Delivery, Event, GatewayId};
use warren_xmpp::{El, MessageType, StanzaWriter};

use crate::{EndReason, Framing, Gateway, Login, Negotiation, Offer, Output, SaslStep, Settings, StreamId};

const HEADER: &str = "<?xml version='1.0'?><stream:stream xmlns='jabber:client' \
                      xmlns:stream='http://etherx.jabber.org/streams' to='users.lit' version='1.0'>";
const WEBSOCKET_HEADER: &str = "<open xmlns='urn:ietf:params:xml:ns:xmpp-framing' to='users.lit' version='1.0'/>";
const AUTH: &str = "<auth xmlns='urn:ietf:params:xml:ns:xmpp-sasl' mechanism='PLAIN'>=</auth>";
const BIND: &str =
    "<iq type='set' id='b'><bind xmlns='urn:ietf:params:xml:ns:xmpp-bind'><resource>phone</resource></bind></iq>";

fn settings() -> Settings {
    Settings::new("rooms.lit", &ServiceLimits::default(), &ClientsConfig::new("users.lit"))
}

fn login(name: &str) -> Login {
    Login { account: format!("{name}@users.lit").parse().unwrap(), credential: 1, guest: false, room: None }
}

/// The text between the first `start` and the next `end`.
fn between<'a>(text: &'a str, start: &str, end: &str) -> &'a str {
    text.split_once(start).and_then(|(_, rest)| rest.split_once(end)).unwrap_or_else(|| panic!("{start} in {text}")).0
}

#[track_caller]
fn assert_contains(text: &str, part: &str) {
    assert!(text.contains(part), "{part} is not in {text:.2000}");
}

#[derive(Clone)]
struct Client {
    stream: StreamId,
    session: ConnectionId,
    jid: String,
}

/// A gateway whose clients read only when a test says so.
struct Fixture {
    settings: Arc<Settings>,
    gateway: Gateway,
    now: Duration,
    seed: u128,
    writable: BTreeSet<StreamId>,
    /// The last bytes of the closed streams.
    closed: BTreeMap<StreamId, Vec<u8>>,
    /// All other outputs.
    outputs: Vec<Output>,
}

impl Fixture {
    fn new(settings: Settings) -> Self {
        Self::with_memory(settings, usize::MAX)
    }

    fn with_memory(settings: Settings, max_queue_memory: usize) -> Self {
        let settings = Arc::new(settings);
        let gateway = Gateway::new(settings.clone(), GatewayId::of(Incarnation(7)), 0, max_queue_memory);
        let (writable, closed, outputs) = Default::default();
        Self { settings, gateway, now: Duration::from_hours(1), seed: 0, writable, closed, outputs }
    }

    fn negotiate(&mut self, login: Login, framing: Framing) -> crate::Authenticated {
        self.seed += 100;
        let offer = Offer { starttls: false, mechanisms: vec!["PLAIN"] };
        let mut negotiation = Negotiation::new(self.settings.clone(), framing, offer, self.seed, self.now);
        negotiation.feed(if framing == Framing::Tcp { HEADER } else { WEBSOCKET_HEADER }.as_bytes());
        negotiation.feed(AUTH.as_bytes());
        negotiation.poll();
        negotiation.respond(SaslStep::Success { login, data: Vec::new() });
        negotiation.take_output();
        negotiation.finish().unwrap()
    }

    fn attach(&mut self, authenticated: crate::Authenticated) -> StreamId {
        self.collect();
        let stream = self.gateway.attach(authenticated, self.now);
        self.closed.remove(&stream);
        stream
    }

    /// Returns a TCP stream that has received its features.
    fn authenticate(&mut self, login: Login) -> StreamId {
        let authenticated = self.negotiate(login, Framing::Tcp);
        let stream = self.attach(authenticated);
        assert_contains(&self.send(stream, HEADER), "<stream:features>");
        stream
    }

    fn connect_as(&mut self, login: Login) -> Client {
        let stream = self.authenticate(login);
        let jid = between(&self.send(stream, BIND), "<jid>", "</jid>").to_owned();
        Client { stream, session: self.last_session(), jid }
    }

    fn connect(&mut self, name: &str) -> Client {
        self.connect_as(login(name))
    }

    fn last_session(&self) -> ConnectionId {
        let mut sessions = self.outputs.iter().filter_map(|output| match output {
            Output::Node(Event::Opened { connection, .. }) => Some(*connection),
            _ => None,
        });
        sessions.next_back().unwrap()
    }

    /// Returns the id for resumption.
    fn enable(&mut self, client: &Client) -> String {
        between(&self.send(client.stream, "<enable xmlns='urn:xmpp:sm:3' resume='true'/>"), "id='", "'").to_owned()
    }

    /// Sends XML, and returns what the client can then read.
    fn send(&mut self, stream: StreamId, xml: &str) -> String {
        self.gateway.record_read(stream, xml.len(), self.now);
        self.gateway.receive(stream, xml.as_bytes(), self.now);
        self.read(stream)
    }

    /// Removes the outputs, and acknowledges their stanzas as the node would.
    fn handle_outputs(&mut self) {
        for output in self.outputs.drain(..) {
            if let Output::Node(Event::Stanza { stanza, .. }) | Output::AccountRequest(stanza) = output {
                stanza.ack.acknowledge();
            }
        }
    }

    fn collect(&mut self) {
        let mut writable = Vec::new();
        self.gateway.take_writable(&mut writable);
        self.writable.extend(writable);
        while let Some(output) = self.gateway.poll_output() {
            match output {
                Output::Close(stream, bytes) => drop(self.closed.insert(stream, bytes)),
                output => self.outputs.push(output),
            }
        }
    }

    /// Reads up to about `max` bytes, but only if the gateway has reported the stream as writable.
    fn read_bytes(&mut self, stream: StreamId, max: usize) -> Vec<u8> {
        self.collect();
        let mut out = self.closed.get_mut(&stream).map_or_default(std::mem::take);
        if self.writable.contains(&stream) && !self.gateway.write(stream, &mut out, max, self.now) {
            self.writable.remove(&stream);
        }
        out
    }

    fn read(&mut self, stream: StreamId) -> String {
        String::from_utf8(self.read_bytes(stream, usize::MAX)).unwrap()
    }

    fn broadcast(&mut self, clients: &[&Client], body: &str) {
        let message = StanzaWriter::new(MessageType::Groupchat).from("r@rooms.lit/n").el(El::new("body").text(body));
        let recipients = clients.iter().map(|client| client.session).collect();
        self.gateway.deliver(&[Delivery::Multicast { template: message.finish(), recipients }]);
    }

    fn unicast(&mut self, client: &Client, stanzas: &str) {
        self.gateway.deliver(&[Delivery::Unicast { connection: client.session, stanzas: stanzas.to_owned().into() }]);
    }

    fn advance(&mut self, seconds: u64) {
        for _ in 0..seconds {
            self.now += Duration::from_secs(1);
            self.gateway.tick(self.now);
        }
        self.collect();
    }

    /// Why the client's session has ended, and whether its rooms expect it back.
    fn ended(&mut self, client: &Client) -> Option<(EndReason, bool)> {
        self.collect();
        self.outputs.windows(2).find_map(|outputs| match outputs {
            [Output::Node(Event::Closed { connection, reconnecting }), Output::Ended(_, reason)] => {
                (*connection == client.session).then_some((*reason, *reconnecting))
            }
            _ => None,
        })
    }

    /// Removes all outputs, and returns the stanzas among them that are for rooms, for accounts and undelivered.
    fn take_stanzas(&mut self) -> [String; 3] {
        self.collect();
        let mut texts = <[String; 3]>::default();
        for output in self.outputs.drain(..) {
            let (index, stanza) = match output {
                Output::Node(Event::Stanza { stanza, .. }) => (0, stanza),
                Output::AccountRequest(stanza) => (1, stanza),
                Output::Undelivered(stanza) => (2, stanza),
                _ => continue,
            };
            texts[index].push_str(std::str::from_utf8(&stanza.to_bytes()).unwrap());
        }
        texts
    }
}

#[test]
fn invariants_hold_for_all_short_sequences_from_each_stage() {
    const LOGIN: [u8; 7] = [0x80, 0x81, 0x80, 0x82, 0x80, 0x83, 0x84];
    let resuming = [&LOGIN[..], &[0x86, 0x85], &LOGIN[..5]].concat();
    let steps = || (0x80..).take(client_check::FRAGMENTS.len());
    for prefix in (0..=LOGIN.len()).map(|length| &LOGIN[..length]).chain([&resuming[..]]) {
        for suffix in steps().flat_map(|first| steps().map(move |second| [first, second, 0x86, 0x8e])) {
            let input = [prefix, &suffix].concat();
            assert!(std::panic::catch_unwind(|| client_check::check(&input)).is_ok(), "{input:x?}");
        }
    }
}

proptest::proptest! {
    #[test]
    fn invariants_hold_for_long_sequences_after_login(steps in proptest::collection::vec(0x83_u8..0x91, 0..40)) {
        client_check::check(&[&[0x80, 0x81, 0x80, 0x82, 0x80, 0x83, 0x84], &steps[..]].concat());
    }
}
