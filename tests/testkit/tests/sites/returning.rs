//! Tests of fast reconnection (XEP-0311). After any sequence of changes, a client that resumes must have the room's
//! current occupant list, and resuming must cost few bytes.
//!
//! The environment variable `SEED=7` runs only that random seed and prints a trace. `SEEDS=2000` runs 2,000 seeds.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use jid::BareJid;
use warren_model::{Affiliation, History, RoomConfig, ServiceLimits};
use warren_testkit::figure;
use warren_testkit::memory::{Network, to_xml};
use warren_testkit::rng::Rng;
use warren_xmpp::{Kind, PresenceType, Stanza, ns};

const ROOM: &str = "tea@rooms.s.lit";
const MUC: &str = "<x xmlns='http://jabber.org/protocol/muc'/>";

/// A client that implements XEP-0311.
#[derive(Debug, Default)]
struct Client {
    /// The visible state of each occupant, by nickname.
    occupants: BTreeMap<String, String>,
    messages: BTreeSet<String>,
    /// The point from which the client resumes after a reconnect. It is the `session` and `id` attributes of the last
    /// received `<presence-session/>` that had both.
    position: Option<(String, String)>,
    /// Whether the room has signalled that older messages are missing.
    truncated: bool,
    /// Whether the client has received the subject, which ends the join response.
    joined: bool,
    /// The number of further stanzas that the client will receive before its connection breaks.
    remaining_reads: usize,
    bytes: usize,
}

impl Client {
    fn read(&mut self, stanza: &Stanza) {
        if self.remaining_reads == 0 {
            return;
        }
        self.remaining_reads -= 1;
        self.bytes += stanza.to_bytes().len();
        let element = stanza.content.find("presence-session", ns::PRESENCE_SESSION);
        if let Some(element) = &element {
            self.truncated |= element.attr("type").as_deref() == Some("truncated");
            let position = element.attr("session").zip(element.attr("id"));
            self.position = position.map(|(session, id)| (session.into(), id.into())).or(self.position.take());
        }
        let from = stanza.head.from.as_ref().unwrap();
        let unavailable = stanza.head.type_ == PresenceType::Unavailable;
        match (stanza.head.kind(), from.resource()) {
            (Kind::Presence, None) if unavailable => {
                self.occupants.clear();
                self.truncated = true;
            }
            (Kind::Presence, Some(nick)) if unavailable => {
                self.occupants.remove(nick.as_str());
            }
            (Kind::Presence, Some(nick)) => {
                self.occupants.insert(nick.to_string(), visible_state(stanza));
            }
            (Kind::Message, _) if stanza.content.has("subject", ns::CLIENT) => self.joined = true,
            (Kind::Message, _) => self.messages.extend(stanza.head.id.as_deref().map(str::to_owned)),
            _ => {}
        }
    }
}

/// Summarises the affiliation, role, status and hats in an occupant's presence.
fn visible_state(presence: &Stanza) -> String {
    let x = presence.content.find("x", ns::MUC_USER).unwrap().children();
    let item = x.find("item", ns::MUC_USER).unwrap();
    let payload = presence.content.iter().filter(|child| child.ns == ns::CLIENT || child.ns == ns::HATS);
    let payload: Vec<_> = payload.map(|child| String::from_utf8_lossy(child.bytes).into_owned()).collect();
    format!("{:?} {:?} {}", item.attr("affiliation"), item.attr("role"), payload.concat())
}

struct World {
    network: Network,
    clients: BTreeMap<String, Client>,
    messages_sent: usize,
}

impl World {
    fn new(history_length: u32) -> Self {
        let config = RoomConfig {
            affiliations: [(BareJid::new("boss@s.lit").unwrap(), Affiliation::Owner)].into(),
            history: History { max_messages: history_length, max_age: None },
            ..RoomConfig::default()
        };
        let network = Network::single_site(1, &ServiceLimits::default().without_rate_limits(), &[ROOM], &config);
        Self { network, clients: BTreeMap::new(), messages_sent: 0 }
    }

    fn inject(&mut self, xml: &str) {
        self.network.inject(0, xml);
        self.read_output();
    }

    fn read_output(&mut self) {
        self.network.route_output();
        for stanza in &self.network.to_users {
            let Some(client) = self.clients.get_mut(stanza.head.to.as_ref().unwrap().as_str()) else { continue };
            if self.network.verbose && client.remaining_reads > 0 {
                println!("    {}", to_xml(stanza));
            }
            client.read(stanza);
        }
        self.network.to_users.clear();
    }

    fn advance(&mut self, by: Duration) {
        self.network.advance(by);
        self.read_output();
    }

    fn restart(&mut self) {
        self.advance(Duration::from_secs(5));
        self.network.restart(0);
        self.read_output();
    }

    fn join(&mut self, user: &str, nick: &str) {
        self.inject(&format!("<presence from='{user}' to='{ROOM}/{nick}'>{MUC}</presence>"));
    }

    fn leave(&mut self, user: &str) {
        self.inject(&format!("<presence type='unavailable' from='{user}' to='{ROOM}/x'/>"));
    }

    fn send_message(&mut self, user: &str) {
        self.messages_sent += 1;
        let id = self.messages_sent;
        self.inject(&format!(
            "<message type='groupchat' id='m{id}' from='{user}' to='{ROOM}'><body>b</body></message>"
        ));
    }

    /// Joins with XEP-0311. A client that has joined before asks to resume from its stored `position`. The connection
    /// breaks after `reads` stanzas.
    fn resume(&mut self, user: &str, nick: &str, reads: usize) {
        let client = self.clients.entry(user.to_owned()).or_default();
        (client.remaining_reads, client.bytes, client.joined) = (reads, 0, false);
        let position = client.position.as_ref();
        let position = position.map(|(session, id)| format!(" type='resume' session='{session}' id='{id}'"));
        let session = format!("<presence-session xmlns='{}'{}/>", ns::PRESENCE_SESSION, position.unwrap_or_default());
        self.inject(&format!("<presence from='{user}' to='{ROOM}/{nick}'>{MUC}{session}</presence>"));
    }

    /// The occupant list that a new client receives on a full join.
    fn actual_occupants(&mut self) -> BTreeMap<String, String> {
        let witness = "witness@s.lit/w";
        self.clients.insert(witness.to_owned(), Client { remaining_reads: usize::MAX, ..Client::default() });
        self.join(witness, "Witness");
        self.clients.remove(witness).unwrap().occupants
    }
}

/// Runs one random sequence of room changes and reconnects. Returns the number of incremental reconnects: those in
/// which the room did not tell the client that older messages are missing.
fn run_seed(seed: u64) -> usize {
    let (mut world, mut rng) = (World::new(5), Rng::new(seed));
    let (owner, alice) = ("boss@s.lit/b", "alice@s.lit/a");
    world.join("witness@s.lit/w", "Witness");
    world.join(owner, "Boss");
    (0..6).for_each(|n| world.join(&format!("u{n}@s.lit/r"), &format!("u{n}")));
    world.resume(alice, "Alice", usize::MAX);
    let (mut incremental, mut since) = (0, 0);
    for _ in 0..12 {
        // Alice's connection may break now or during the following changes, and her server may or may not send a leave.
        if rng.index(3) > 0 {
            world.clients.get_mut(alice).unwrap().remaining_reads = rng.index(6);
        }
        for _ in 0..rng.index(7) {
            let user = format!("u{}@s.lit/{}", rng.index(6), ["r", "s"][rng.index(2)]);
            let nick = format!("u{}", rng.index(8));
            match rng.index(12) {
                0 | 1 => world.join(&user, &nick),
                2 | 3 => world.leave(&user),
                4 => world.inject(&format!("<presence from='{user}' to='{ROOM}/{nick}'/>")),
                5 | 6 => {
                    let status = format!("<status>{}</status>", rng.index(3));
                    world.inject(&format!("<presence from='{user}' to='{ROOM}/x'>{status}</presence>"));
                }
                7 => world.restart(),
                8 => {
                    let role = ["none", "visitor", "participant", "moderator"][rng.index(4)];
                    let nick = if rng.index(4) == 0 { "Alice" } else { &*nick };
                    let item = format!("<item nick='{nick}' role='{role}'/>");
                    let query = format!("<query xmlns='{}'>{item}</query>", ns::MUC_ADMIN);
                    world.inject(&format!("<iq type='set' id='1' from='{owner}' to='{ROOM}'>{query}</iq>"));
                }
                9 => world.leave(alice),
                10 => world.advance(Duration::from_secs(30)),
                _ => world.send_message(owner),
            }
        }
        if rng.index(4) == 0 {
            let reads = rng.index(8);
            world.resume(alice, "Alice", reads);
        }
        world.clients.get_mut(alice).unwrap().truncated = false;
        let nick = ["Alice", "Alicia"][rng.index(2)];
        world.resume(alice, nick, usize::MAX);
        world.advance(Duration::from_secs(1));
        let actual = world.actual_occupants();
        let client = &world.clients[alice];
        assert!(client.joined, "seed {seed}: the join got no response");
        assert_eq!(client.occupants, actual, "seed {seed}: Alice's occupant list differs from the room's");
        if client.truncated {
            since = world.messages_sent;
        } else {
            incremental += 1;
        }
        let missing: Vec<_> =
            (since + 1..=world.messages_sent).filter(|n| !client.messages.contains(&format!("m{n}"))).collect();
        assert!(missing.is_empty(), "seed {seed}: messages {missing:?} are missing");
    }
    incremental
}

#[test]
fn resuming_client_has_the_current_occupant_list() {
    let number = |name: &str| std::env::var(name).ok()?.parse::<u64>().ok();
    let seeds = number("SEED").map_or(0..number("SEEDS").unwrap_or(150), |seed| seed..seed + 1);
    let seed_count = seeds.end - seeds.start;
    let incremental: usize = seeds.map(run_seed).sum();
    assert!(
        incremental as u64 > seed_count,
        "too few resumptions were incremental: {incremental} in {seed_count} histories"
    );
}

#[test]
fn resuming_in_a_room_of_a_thousand_costs_few_bytes() {
    let mut world = World::new(20);
    for n in 0..999 {
        world.join(&format!("user{n}@s.lit/phone"), &format!("user{n}"));
    }
    let (alice, all) = ("alice@s.lit/laptop", usize::MAX);
    world.resume(alice, "Alice", all);
    let full = world.clients[alice].bytes;
    assert_eq!(world.clients[alice].occupants.len(), 1000);

    let mut resume_after = |changes: &mut dyn FnMut(&mut World)| {
        world.clients.get_mut(alice).unwrap().remaining_reads = 0;
        world.leave(alice);
        changes(&mut world);
        world.advance(Duration::from_secs(10));
        world.resume(alice, "Alice", all);
        let (bytes, list) = (world.clients[alice].bytes, world.clients[alice].occupants.clone());
        let mut actual = world.actual_occupants();
        actual.remove("Witness");
        assert_eq!(list, actual);
        world.leave("witness@s.lit/w");
        bytes
    };
    // 20 changes: eight occupants leave, and six others leave and rejoin.
    let typical = resume_after(&mut |world| {
        (0..8).for_each(|n| world.leave(&format!("user{n}@s.lit/phone")));
        (8..14).for_each(|n| {
            world.leave(&format!("user{n}@s.lit/phone"));
            world.join(&format!("user{n}@s.lit/phone"), &format!("user{n}"));
        });
    });
    let worst = resume_after(&mut |world| {
        (0..20).for_each(|n| world.join(&format!("new{n}@s.lit/phone"), &format!("new{n}")));
    });
    figure!(
        "1,000 occupants: a full join is {full} bytes; resuming (XEP-0311) is {typical} after 20 changes, \
         {worst} after 20 new joins"
    );
    assert!(typical <= 5_000, "{typical}");
    assert!(worst * 20 < full, "{worst}");
}
