//! What one request makes a room say to a crowd counts for whoever has sent it.

#![allow(clippy::unwrap_used)] // helpers of tests

#[path = "crowds/flow.rs"]
mod flow;

use std::time::Duration;

use jid::BareJid;
use warren_model::{Affiliation, Now, RoomConfig, ServiceConfig, ServiceLimits, UnixMs};
use warren_node::Input;
use warren_testkit::memory::{MemorySite, service};
use warren_xmpp::{IqType, Kind, Stanza, StanzaWriter};

const ROOM: &str = "tea@rooms.s.lit";
const PEOPLE: usize = 40;

struct World {
    site: MemorySite,
    now: Now,
}

impl World {
    fn new(nodes: usize) -> Self {
        let (mut site, now) =
            (MemorySite::new("rooms.s.lit", nodes), Now { mono: Duration::ZERO, wall: UnixMs(1 << 40) });
        site.start(now).unwrap();
        let limits = ServiceLimits { sent_bytes_per_second: 64 << 10, ..ServiceLimits::default().without_rates() };
        let service = ServiceConfig { limits, ..service("rooms.s.lit", "s.lit") };
        let affiliations = [(BareJid::new("boss@s.lit").unwrap(), Affiliation::Owner)].into();
        let config = RoomConfig { affiliations, ..RoomConfig::default() };
        site.apply(service, Vec::new(), vec![(ROOM.parse().unwrap(), config)], now).unwrap();
        Self { site, now }
    }

    /// Presences and messages that people are sent because of this.
    fn give(&mut self, xml: &str) -> usize {
        self.site.handle(Input::Stanza(Stanza::parse(xml.as_bytes()).expect(xml)), self.now).unwrap();
        self.heard()
    }

    fn heard(&mut self) -> usize {
        let mut heard = 0;
        loop {
            let said = self.site.output(self.now).unwrap();
            if said.is_empty() {
                return heard;
            }
            for Stanza { head, .. } in said {
                let to = head.to.clone().unwrap();
                if to.node().is_some() {
                    heard += usize::from(head.kind() != Kind::Iq);
                } else {
                    let answer = StanzaWriter::new(IqType::Result).from(to.as_str());
                    let answer = answer.id(head.id.as_deref()).finish().to(&head.from.unwrap());
                    self.site.handle(Input::Stanza(Stanza::parse(&answer).unwrap()), self.now).unwrap();
                }
            }
        }
    }

    /// The boss gives everybody this role.
    fn make_all(&mut self, role: &str) -> usize {
        let items: Vec<_> = (0..PEOPLE).map(|n| format!("<item nick='u{n}' role='{role}'/>")).collect();
        let query = format!("<query xmlns='http://jabber.org/protocol/muc#admin'>{}</query>", items.concat());
        self.give(&format!("<iq type='set' from='boss@s.lit/b' to='{ROOM}' id='r'>{query}</iq>"))
    }
}

#[test]
fn who_has_changed_a_crowd_waits_before_he_changes_it_again_and_nobody_else_does() {
    let mut world = World::new(1);
    let x = "<x xmlns='http://jabber.org/protocol/muc'/>";
    for n in 0..PEOPLE {
        world.give(&format!("<presence from='u{n}@s.lit/r' to='{ROOM}/u{n}'>{x}</presence>"));
    }
    assert_eq!(world.make_all("visitor"), PEOPLE * PEOPLE);
    assert_eq!(world.make_all("participant"), 0, "it waits");
    let joined = world.give(&format!("<presence from='late@s.lit/r' to='{ROOM}/late'>{x}</presence>"));
    assert!(joined > 2 * PEOPLE, "{joined}");
    world.now.mono += Duration::from_mins(1);
    world.site.tick(world.now).unwrap();
    assert!(world.heard() >= PEOPLE * PEOPLE);
}

/// Of three nodes one takes the streams of servers and another one has the room.
#[test]
fn who_says_much_to_a_crowd_waits_whichever_node_has_the_room() {
    for nodes in [1, 3] {
        let mut world = World::new(nodes);
        for n in 0..PEOPLE {
            let x = "<x xmlns='http://jabber.org/protocol/muc'/>";
            world.give(&format!("<presence from='u{n}@s.lit/r' to='{ROOM}/u{n}'>{x}</presence>"));
        }
        world.now.mono += Duration::from_secs(1);
        world.site.tick(world.now).unwrap();
        world.heard();
        let body = "x".repeat(10_000);
        let says =
            |user| format!("<message type='groupchat' from='{user}@s.lit/r' to='{ROOM}'><body>{body}</body></message>");
        let heard = ["u0", "u0", "u1"].map(|user| world.give(&says(user)));
        assert_eq!(heard, [PEOPLE, 0, PEOPLE], "{nodes} nodes");
    }
}
