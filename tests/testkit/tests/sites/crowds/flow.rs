//! Rate limits and back-pressure delay stanzas without losing or reordering them.

use std::collections::BTreeSet;
use std::time::Duration;

use warren_model::{RoomConfig, ServiceLimits};
use warren_node::Input;
use warren_testkit::memory::{Network, to_xml};
use warren_xmpp::{IqType, Kind, PresenceType, Stanza, ns};

const HALL: &str = "hall@rooms.s.lit";
const OFFICE: &str = "office@rooms.s.lit";
const READER: &str = "reader@s.lit/r";
const WRITER: &str = "writer@s.lit/w";
const MALLORY: &str = "mallory@s.lit/m";
/// The number of simultaneous joins to [`HALL`]. When that room's history holds a 200 KB message, the responses to
/// these joins add up to twice the node's limit on pending output (4 MiB).
const CROWD: usize = 45;

/// An in-memory site with default limits, together with a mock of its users' XMPP server. If the site has three nodes,
/// the node that receives the stanzas does not own the rooms.
struct Harness {
    network: Network,
}

impl Harness {
    fn new(nodes: usize) -> Self {
        let network = Network::single_site(nodes, &ServiceLimits::default(), &[HALL, OFFICE], &RoomConfig::default());
        let mut harness = Self { network };
        harness.join(READER, HALL);
        harness.join(READER, OFFICE);
        harness.network.advance(Duration::ZERO);
        harness.network.to_users.clear();
        harness
    }

    /// Like [`Self::new`], but with a 200 KB message in the history of [`HALL`], which every join to that room
    /// receives.
    fn with_long_history(nodes: usize) -> Self {
        let mut harness = Self::new(nodes);
        harness.message(READER, HALL, &"x".repeat(200_000));
        harness.network.advance(Duration::ZERO);
        harness.network.to_users.clear();
        harness
    }

    /// Like [`Self::new`], with a second occupant in [`HALL`] for [`Self::assert_bystanders_are_served`].
    fn with_bystanders() -> Self {
        let mut harness = Self::new(1);
        harness.join(WRITER, HALL);
        harness.network.advance(Duration::from_secs(1));
        harness.network.to_users.clear();
        harness
    }

    /// Asserts that a groupchat message and a private message arrive once before any time passes, and that the
    /// bystanders have seen no error and no leave. Then advances the clock by `pause`.
    fn assert_bystanders_are_served(&mut self, pause: Duration) {
        let body = format!("calm at {:?}", self.network.now);
        self.message(WRITER, HALL, &body);
        self.send(&format!(
            "<message type='chat' from='{WRITER}' to='{HALL}/reader-s.lit-r'><body>{body}</body></message>"
        ));
        self.network.route_output();
        let calm: Vec<_> = self.bodies(READER).into_iter().filter(|it| it.starts_with("calm")).collect();
        assert_eq!(calm, [&*body; 2]);
        for stanza in self.to(READER).chain(self.to(WRITER)) {
            let type_ = &stanza.head.type_;
            assert!(!type_.is_error() && *type_ != PresenceType::Unavailable, "{}", to_xml(stanza));
        }
        self.network.to_users.retain(|stanza| ![READER, WRITER].contains(&stanza.head.to.as_ref().unwrap().as_str()));
        self.network.advance(pause);
    }

    /// The pings that the node has sent to domains.
    fn pings(&self) -> impl Iterator<Item = &Stanza> {
        let is_ping = |it: &&Stanza| it.head.type_ == IqType::Get && it.head.to.as_ref().unwrap().node().is_none();
        self.network.to_users.iter().filter(is_ping)
    }

    fn send(&mut self, xml: &str) {
        self.network.inject(0, xml);
    }

    fn join(&mut self, client: &str, room: &str) {
        let nick = client.replace(['@', '/'], "-");
        self.send(&format!("<presence from='{client}' to='{room}/{nick}'><x xmlns='{}'/></presence>", ns::MUC));
    }

    fn message(&mut self, client: &str, room: &str, body: &str) {
        self.send(&format!("<message type='groupchat' from='{client}' to='{room}'><body>{body}</body></message>"));
    }

    fn leave(&mut self, client: &str, room: &str) {
        self.send(&format!("<presence type='unavailable' from='{client}' to='{room}/any'/>"));
    }

    fn crowd_joins(&mut self, domain: &str) -> Vec<String> {
        let clients: Vec<_> = (0..CROWD).map(|n| format!("u{n}@{domain}/r")).collect();
        for client in &clients {
            self.join(client, HALL);
        }
        clients
    }

    fn to<'a>(&'a self, client: &'a str) -> impl Iterator<Item = &'a Stanza> {
        self.network.to_users.iter().filter(move |stanza| stanza.head.to.as_ref().unwrap().as_str() == client)
    }

    fn bodies(&self, client: &str) -> Vec<String> {
        self.to(client).filter_map(|stanza| Some(stanza.content.find("body", ns::CLIENT)?.text())).collect()
    }

    /// The clients whose joins were answered, in order. The subject ends each answer.
    fn joined(&self) -> Vec<String> {
        let subjects = self.network.to_users.iter().filter(|stanza| stanza.content.has("subject", ns::CLIENT));
        subjects.map(|stanza| stanza.head.to.as_ref().unwrap().to_string()).collect()
    }

    fn errors(&self) -> usize {
        self.network.to_users.iter().filter(|stanza| stanza.head.type_.is_error()).count()
    }
}

#[test]
fn simultaneous_alerts_of_one_account_all_arrive() {
    // The account has more clients than `maxSessionsPerUser` allows in a room at once. The rate limit delays every join
    // except the first.
    let alerts: Vec<_> = (0..25).map(|n| format!("alert-{n:02}")).collect();
    let clients: Vec<_> = alerts.iter().map(|alert| format!("bot@s.lit/{alert}")).collect();
    for nodes in [1, 3] {
        let mut harness = Harness::with_long_history(nodes);
        for client in &clients {
            harness.join(client, HALL);
        }
        clients.iter().zip(&alerts).for_each(|(client, alert)| harness.message(client, HALL, alert));
        for client in &clients {
            harness.leave(client, HALL);
        }
        harness.network.advance(Duration::from_secs(15));
        assert_eq!((harness.bodies(READER), harness.errors()), (alerts.clone(), 0), "{nodes} nodes");
        let leaves = harness.to(READER).filter(|stanza| stanza.head.type_ == PresenceType::Unavailable);
        assert_eq!(leaves.count(), clients.len(), "{nodes} nodes");
    }
}

#[test]
fn a_request_does_not_overtake_a_throttled_join() {
    let mut harness = Harness::with_long_history(1);
    harness.join("bot@s.lit/1", HALL);
    harness.join("bot@s.lit/2", HALL);
    let ping = "<ping xmlns='urn:xmpp:ping'/>";
    harness.send(&format!("<iq type='get' id='p' from='bot@s.lit/2' to='{HALL}/bot-s.lit-2'>{ping}</iq>"));
    harness.network.advance(Duration::from_secs(1));
    assert_eq!(harness.to("bot@s.lit/2").last().unwrap().head.type_, IqType::Result);
}

#[test]
fn a_thousand_piped_lines_arrive_in_order_after_their_sender_has_disconnected() {
    let (mut harness, bot) = (Harness::new(1), "bot@s.lit/pipe");
    let lines: Vec<_> = (0..1000).map(|n| n.to_string()).collect();
    harness.join(bot, HALL);
    for line in &lines {
        harness.message(bot, HALL, line);
    }
    harness.leave(bot, HALL);
    // The sender has disconnected, so its server bounces the messages that the room echoes. Such a bounce removes the
    // sender from the room. The node must therefore handle it only after the lines that the rate limit still delays.
    let error = "<error type='cancel'><service-unavailable xmlns='urn:ietf:params:xml:ns:xmpp-stanzas'/></error>";
    harness.send(&format!("<message type='error' from='{bot}' to='{HALL}/bot-s.lit-pipe'>{error}</message>"));
    harness.network.advance(Duration::from_secs(1));
    assert!(harness.bodies(READER).len() < 330, "the rate limit still applies");
    harness.network.advance(Duration::from_secs(36));
    assert_eq!((harness.bodies(READER), harness.errors()), (lines, 0));
    assert_eq!(harness.to(READER).last().unwrap().head.type_, PresenceType::Unavailable);
}

#[test]
fn a_crowd_is_admitted_as_its_output_drains_and_messages_pass_it() {
    for nodes in [1, 3] {
        let mut harness = Harness::with_long_history(nodes);
        let clients = harness.crowd_joins("s.lit");
        harness.message(READER, OFFICE, "other room");
        harness.message(READER, HALL, "same room");
        harness.message(&clients[CROWD - 1], HALL, "behind the last join");
        harness.network.route_queued();
        assert_eq!(harness.bodies(READER), ["other room", "same room"], "{nodes} nodes");
        harness.network.advance(Duration::ZERO);
        let peak = harness.network.peak_output_bytes;
        assert!(peak < 5 << 20, "{nodes} nodes queued {peak} bytes");
        assert_eq!((harness.joined(), harness.errors()), (clients, 0), "{nodes} nodes");
        assert_eq!(harness.bodies(READER).last().unwrap(), "behind the last join");
    }
}

#[test]
fn a_crowd_from_an_unresponsive_domain_does_not_block_other_joins() {
    for nodes in [1, 3] {
        let mut harness = Harness::with_long_history(nodes);
        // A node sends nothing else to a new domain until its first ping is answered.
        harness.network.silent_domain = Some("slow.lit");
        let clients = harness.crowd_joins("slow.lit");
        harness.join("late@s.lit/r", HALL);
        harness.network.advance(Duration::ZERO);
        assert_eq!(harness.joined(), ["late@s.lit/r"], "{nodes} nodes");
        harness.network.silent_domain = None;
        harness.network.advance(Duration::from_secs(2));
        let peak = harness.network.peak_output_bytes;
        assert!(peak < 5 << 20, "{nodes} nodes queued {peak} bytes");
        assert_eq!(harness.joined()[1..], clients, "{nodes} nodes");
    }
}

#[test]
fn joins_that_still_wait_at_shutdown_get_an_error() {
    let mut harness = Harness::with_long_history(1);
    harness.crowd_joins("s.lit");
    harness.network.handle(0, Input::Flush);
    harness.network.route_queued();
    let refused = |stanza: &&Stanza| stanza.head.kind() == Kind::Presence && stanza.head.type_.is_error();
    let refused = harness.network.to_users.iter().filter(refused).count();
    assert!(refused > 0 && refused + harness.joined().len() == CROWD, "{refused} were refused");
}

fn error(condition: &str) -> String {
    format!("<error type='wait'><{condition} xmlns='urn:ietf:params:xml:ns:xmpp-stanzas'/></error>")
}

#[test]
fn error_stanzas_from_one_user_do_not_affect_their_domain() {
    let mut harness = Harness::with_bystanders();
    // The pings stay unanswered, so that the errors can carry their ids.
    harness.network.silent_domain = Some("s.lit");
    harness.assert_bystanders_are_served(Duration::from_secs(2));
    for condition in ["remote-server-timeout", "recipient-unavailable"].repeat(8) {
        let error = error(condition);
        let ping = harness.pings().last().unwrap().head.id.as_ref().unwrap().to_string();
        harness.send(&format!("<message type='error' from='{MALLORY}' to='{HALL}'>{error}</message>"));
        harness.send(&format!("<iq type='error' id='{ping}' from='{MALLORY}' to='rooms.s.lit'>{error}</iq>"));
        harness.assert_bystanders_are_served(Duration::from_millis(250));
    }
}

#[test]
fn a_flood_is_delayed_and_then_refused_without_affecting_others() {
    let mut harness = Harness::with_bystanders();
    harness.join(MALLORY, HALL);
    for _ in 0..2800 {
        harness.message(MALLORY, HALL, "!");
    }
    // The burst is 301 messages, and 2,400 can wait for up to two minutes.
    harness.assert_bystanders_are_served(Duration::ZERO);
    assert_eq!(harness.errors(), 99);
    for _ in 0..20 {
        harness.network.advance(Duration::from_millis(200));
        for _ in 0..20 {
            harness.message(MALLORY, HALL, "!");
        }
        harness.assert_bystanders_are_served(Duration::ZERO);
    }
    // In 4 s, the queue has made room for 80 of the further 400 messages.
    assert_eq!(harness.errors(), 99 + 320);
    let refusal = harness.to(MALLORY).find(|stanza| stanza.head.type_.is_error()).map(to_xml).unwrap();
    assert!(refusal.contains("too many messages from mallory@s.lit: try again in "), "{refusal}");
}

#[test]
fn invitations_to_nonexistent_domains_cause_no_pings() {
    let mut harness = Harness::with_bystanders();
    harness.join(MALLORY, OFFICE);
    for n in 0..60 {
        let invitee = format!("alice@invented{n}.lit");
        let x = format!("<x xmlns='{}'><invite to='{invitee}'/></x>", ns::MUC_USER);
        harness.send(&format!("<message from='{MALLORY}' to='{OFFICE}'>{x}</message>"));
        harness.network.route_output();
        assert_eq!(harness.to(&invitee).count(), 1);
        let error = error("remote-server-not-found");
        harness.send(&format!("<message type='error' from='{invitee}' to='{OFFICE}'>{error}</message>"));
        harness.assert_bystanders_are_served(Duration::from_millis(60));
    }
    harness.network.advance(Duration::from_secs(5));
    let domains: BTreeSet<_> = harness.pings().map(|ping| ping.head.to.as_ref().unwrap().as_str()).collect();
    assert_eq!(domains, ["s.lit"].into());
}

#[test]
fn joins_with_a_large_history_do_not_delay_other_rooms() {
    const JOINS: usize = 20;
    let mut harness = Harness::with_bystanders();
    harness.join(MALLORY, OFFICE);
    for _ in 0..5 {
        harness.message(MALLORY, OFFICE, &"x".repeat(240_000));
        harness.network.advance(Duration::from_secs(2));
    }
    harness.leave(READER, OFFICE);
    harness.network.advance(Duration::from_secs(1));
    harness.network.to_users.clear();
    for n in 0..JOINS {
        if n >= JOINS / 2 {
            harness.leave(MALLORY, OFFICE);
        }
        harness.join(MALLORY, OFFICE);
        harness.assert_bystanders_are_served(Duration::from_millis(200));
    }
    // The room answers one user at 512 KiB per second, and `maxHistoryBytes` admits one of the messages.
    let answered = harness.joined().len();
    assert!((1..=12).contains(&answered), "{answered} joins were answered in 4 s");
    harness.network.advance(Duration::from_secs(10));
    assert_eq!(harness.bodies(MALLORY).len(), harness.joined().len());
    assert_eq!(harness.to(MALLORY).last().map(|last| last.content.has("subject", ns::CLIENT)), Some(true));
}

#[test]
fn messages_from_a_non_occupant_do_not_affect_the_room() {
    let mut harness = Harness::with_bystanders();
    for _ in 0..150 {
        harness.message(MALLORY, HALL, "calm, too");
        harness.send(&format!(
            "<message type='chat' from='{MALLORY}' to='{HALL}/reader-s.lit-r'><body>calm, too</body></message>"
        ));
        harness.assert_bystanders_are_served(Duration::from_millis(100));
    }
    assert_eq!(harness.errors(), 300);
}
