//! Clients that lose their connection and come back (XEP-0311): whatever has happened meanwhile, the list that they hold is the room's,
//! and it costs little. `SEED=7` plays one seed and tells what happens, `SEEDS=2000` more than usual.

#![allow(clippy::unwrap_used)] // helpers of tests

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use jid::BareJid;
use warren_model::{Affiliation, History, Now, RoomConfig, UnixMs};
use warren_node::Input;
use warren_testkit::figure;
use warren_testkit::memory::{MemorySite, service};
use warren_testkit::rng::Rng;
use warren_xmpp::{IqType, Kind, PresenceType, Stanza, StanzaWriter, ns};

const BEGIN: u64 = 1_795_176_000_000;
const ROOM: &str = "tea@rooms.s.lit";
const MUC: &str = "<x xmlns='http://jabber.org/protocol/muc'/>";

/// A client that does what XEP-0311 says.
#[derive(Debug, Default)]
struct Client {
    /// Who is there, and how he looks.
    list: BTreeMap<String, String>,
    messages: BTreeSet<String>,
    /// `session` and `id` of the last stanza that had them.
    position: Option<(String, String)>,
    /// It has been told that it lacks older messages.
    truncated: bool,
    /// It has read the end of the answer to its join.
    joined: bool,
    /// Stanzas that it still reads before its connection breaks.
    reads: usize,
    bytes: usize,
}

impl Client {
    fn read(&mut self, stanza: &Stanza) {
        if self.reads == 0 {
            return;
        }
        self.reads -= 1;
        self.bytes += stanza.to_bytes().len();
        let element = stanza.content.find("presence-session", ns::PRESENCE_SESSION);
        if let Some(element) = &element {
            self.truncated |= element.attr("type").as_deref() == Some("truncated");
            let position = element.attr("session").zip(element.attr("id"));
            self.position = position.map(|(session, id)| (session.into(), id.into())).or(self.position.take());
        }
        let from = stanza.head.from.as_ref().unwrap();
        let gone = stanza.head.type_ == PresenceType::Unavailable;
        match (stanza.head.kind(), from.resource()) {
            (Kind::Presence, None) if gone => {
                self.list.clear();
                self.truncated = true;
            }
            (Kind::Presence, Some(nick)) if gone => {
                self.list.remove(nick.as_str());
            }
            (Kind::Presence, Some(nick)) => {
                self.list.insert(nick.to_string(), look(stanza));
            }
            (Kind::Message, _) if stanza.content.has("subject", ns::CLIENT) => self.joined = true,
            (Kind::Message, _) => self.messages.extend(stanza.head.id.as_deref().map(str::to_owned)),
            _ => {}
        }
    }
}

/// What others see of somebody.
fn look(presence: &Stanza) -> String {
    let x = presence.content.find("x", ns::MUC_USER).unwrap().children();
    let item = x.find("item", ns::MUC_USER).unwrap();
    let own = presence.content.iter().filter(|child| child.ns == ns::CLIENT || child.ns == ns::HATS);
    let own: Vec<_> = own.map(|child| String::from_utf8_lossy(child.bytes).into_owned()).collect();
    format!("{:?} {:?} {}", item.attr("affiliation"), item.attr("role"), own.concat())
}

struct World {
    now: Duration,
    site: MemorySite,
    clients: BTreeMap<String, Client>,
    said: usize,
    tell: bool,
}

impl World {
    fn new(messages: u32) -> Self {
        let mut site = MemorySite::new("rooms.s.lit", 1);
        let now = Now { mono: Duration::ZERO, wall: UnixMs(BEGIN) };
        site.start(now).unwrap();
        let config = RoomConfig {
            affiliations: [(BareJid::new("boss@s.lit").unwrap(), Affiliation::Owner)].into(),
            history: History { max_messages: messages, max_age: None },
            ..RoomConfig::default()
        };
        site.apply(service("rooms.s.lit", "s.lit"), Vec::new(), vec![(ROOM.parse().unwrap(), config)], now).unwrap();
        let tell = std::env::var_os("SEED").is_some();
        Self { now: Duration::ZERO, site, clients: BTreeMap::new(), said: 0, tell }
    }

    fn now(&self) -> Now {
        Now { mono: self.now, wall: UnixMs(BEGIN).plus(self.now) }
    }

    fn give(&mut self, xml: &str) {
        if self.tell {
            println!("{:?} {xml}", self.now);
        }
        let stanza = Stanza::parse(xml.as_bytes()).expect(xml);
        self.site.handle(Input::Stanza(stanza), self.now()).unwrap();
        self.settle();
    }

    /// Clients read what they are sent, and a server answers pings of its own domain.
    fn settle(&mut self) {
        loop {
            let said = self.site.output(self.now()).unwrap();
            if said.is_empty() {
                return;
            }
            for stanza in said {
                let to = stanza.head.to.clone().unwrap();
                if let Some(client) = self.clients.get_mut(to.as_str()) {
                    if self.tell && client.reads > 0 {
                        println!("    {}", String::from_utf8_lossy(&stanza.to_bytes()));
                    }
                    client.read(&stanza);
                } else if to.node().is_none() && stanza.head.type_ == IqType::Get {
                    let answer = StanzaWriter::new(IqType::Result).from(to.as_str());
                    let answer = answer.id(stanza.head.id.as_deref()).finish().to(&stanza.head.from.unwrap());
                    self.site.handle(Input::Stanza(Stanza::parse(&answer).unwrap()), self.now()).unwrap();
                }
            }
        }
    }

    fn pass(&mut self, by: Duration) {
        let end = self.now + by;
        while let Some(at) = self.site.next_deadline().filter(|at| *at <= end) {
            self.now = self.now.max(at);
            self.site.tick(self.now()).unwrap();
            self.settle();
        }
        self.now = end;
    }

    fn restart(&mut self) {
        self.pass(Duration::from_secs(5));
        self.site.crash();
        self.site.start(self.now()).unwrap();
        self.settle();
    }

    fn join(&mut self, user: &str, nick: &str) {
        self.give(&format!("<presence from='{user}' to='{ROOM}/{nick}'>{MUC}</presence>"));
    }

    fn leave(&mut self, user: &str) {
        self.give(&format!("<presence type='unavailable' from='{user}' to='{ROOM}/x'/>"));
    }

    fn speak(&mut self, user: &str) {
        self.said += 1;
        let id = self.said;
        self.give(&format!("<message type='groupchat' id='m{id}' from='{user}' to='{ROOM}'><body>b</body></message>"));
    }

    /// A client joins, from where it was if it knows that, and reads so many stanzas.
    fn come(&mut self, user: &str, nick: &str, reads: usize) {
        let client = self.clients.entry(user.to_owned()).or_default();
        (client.reads, client.bytes, client.joined) = (reads, 0, false);
        let position = client.position.as_ref();
        let position = position.map(|(session, id)| format!(" type='resume' session='{session}' id='{id}'"));
        let session = format!("<presence-session xmlns='{}'{}/>", ns::PRESENCE_SESSION, position.unwrap_or_default());
        self.give(&format!("<presence from='{user}' to='{ROOM}/{nick}'>{MUC}{session}</presence>"));
    }

    /// The list as somebody gets it who knows nothing.
    fn truth(&mut self) -> BTreeMap<String, String> {
        let witness = "witness@s.lit/w";
        self.clients.insert(witness.to_owned(), Client { reads: usize::MAX, ..Client::default() });
        self.join(witness, "Witness");
        self.clients.remove(witness).unwrap().list
    }
}

fn play(seed: u64) -> usize {
    let (mut world, mut rng) = (World::new(5), Rng::new(seed));
    let (boss, alice) = ("boss@s.lit/b", "alice@s.lit/a");
    world.join("witness@s.lit/w", "Witness");
    world.join(boss, "Boss");
    (0..6).for_each(|n| world.join(&format!("u{n}@s.lit/r"), &format!("u{n}")));
    world.come(alice, "Alice", usize::MAX);
    let (mut kept, mut since) = (0, 0);
    for _ in 0..12 {
        // Her connection breaks now or in the middle of what follows, and her server may notice.
        if rng.index(3) > 0 {
            world.clients.get_mut(alice).unwrap().reads = rng.index(6);
        }
        for _ in 0..rng.index(7) {
            let user = format!("u{}@s.lit/{}", rng.index(6), ["r", "s"][rng.index(2)]);
            let nick = format!("u{}", rng.index(8));
            match rng.index(12) {
                0 | 1 => world.join(&user, &nick),
                2 | 3 => world.leave(&user),
                4 => world.give(&format!("<presence from='{user}' to='{ROOM}/{nick}'/>")),
                5 | 6 => {
                    let status = format!("<status>{}</status>", rng.index(3));
                    world.give(&format!("<presence from='{user}' to='{ROOM}/x'>{status}</presence>"));
                }
                7 => world.restart(),
                8 => {
                    let role = ["none", "visitor", "participant", "moderator"][rng.index(4)];
                    let nick = if rng.index(4) == 0 { "Alice" } else { &*nick };
                    let item = format!("<item nick='{nick}' role='{role}'/>");
                    let query = format!("<query xmlns='{}'>{item}</query>", ns::MUC_ADMIN);
                    world.give(&format!("<iq type='set' id='1' from='{boss}' to='{ROOM}'>{query}</iq>"));
                }
                9 => world.leave(alice),
                10 => world.pass(Duration::from_secs(30)),
                _ => world.speak(boss),
            }
        }
        if rng.index(4) == 0 {
            let reads = rng.index(8);
            world.come(alice, "Alice", reads);
        }
        world.clients.get_mut(alice).unwrap().truncated = false;
        let nick = ["Alice", "Alicia"][rng.index(2)];
        world.come(alice, nick, usize::MAX);
        world.pass(Duration::from_secs(1));
        let truth = world.truth();
        let client = &world.clients[alice];
        assert!(client.joined, "seed {seed}: no answer");
        assert_eq!(client.list, truth, "seed {seed}: the list of Alice, and the room's");
        if client.truncated {
            since = world.said;
        } else {
            kept += 1;
        }
        let lacks: Vec<_> = (since + 1..=world.said).filter(|n| !client.messages.contains(&format!("m{n}"))).collect();
        assert!(lacks.is_empty(), "seed {seed}: messages {lacks:?} are missing");
    }
    kept
}

#[test]
fn who_comes_back_holds_the_list_of_the_room() {
    let number = |name: &str| std::env::var(name).ok()?.parse::<u64>().ok();
    let seeds = number("SEED").map_or(0..number("SEEDS").unwrap_or(150), |seed| seed..seed + 1);
    let all = seeds.end - seeds.start;
    let kept: usize = seeds.map(play).sum();
    assert!(kept as u64 > all, "hardly anybody was told only what had changed: {kept} times in {all} histories");
}

#[test]
fn coming_back_to_a_thousand_people_costs_little() {
    let mut world = World::new(20);
    for n in 0..999 {
        world.join(&format!("user{n}@s.lit/phone"), &format!("user{n}"));
    }
    let (alice, all) = ("alice@s.lit/laptop", usize::MAX);
    world.come(alice, "Alice", all);
    let full = world.clients[alice].bytes;
    assert_eq!(world.clients[alice].list.len(), 1000);

    let mut comes_back = |changes: &mut dyn FnMut(&mut World)| {
        world.clients.get_mut(alice).unwrap().reads = 0;
        world.leave(alice);
        changes(&mut world);
        world.pass(Duration::from_secs(10));
        world.come(alice, "Alice", all);
        let (bytes, list) = (world.clients[alice].bytes, world.clients[alice].list.clone());
        let mut truth = world.truth();
        truth.remove("Witness");
        assert_eq!(list, truth);
        world.leave("witness@s.lit/w");
        bytes
    };
    // Eight leave, and the connections of six others break for a moment.
    let short = comes_back(&mut |world| {
        (0..8).for_each(|n| world.leave(&format!("user{n}@s.lit/phone")));
        (8..14).for_each(|n| {
            world.leave(&format!("user{n}@s.lit/phone"));
            world.join(&format!("user{n}@s.lit/phone"), &format!("user{n}"));
        });
    });
    let worst = comes_back(&mut |world| {
        (0..20).for_each(|n| world.join(&format!("new{n}@s.lit/phone"), &format!("new{n}")));
    });
    figure!(
        "A room of 1,000: a join is {full} bytes; after 10 s with 20 changes {short} by XEP-0311, {worst} if 20 new people came"
    );
    assert!(short <= 5_000, "{short}");
    assert!(worst * 20 < full, "{worst}");
}
