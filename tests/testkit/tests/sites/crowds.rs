//! Tests that a user's rate limit also counts the output that the user causes, such as the copies of a message for all
//! occupants.

mod flow;

use std::time::Duration;

use jid::BareJid;
use warren_model::{Affiliation, RoomConfig, ServiceLimits};
use warren_testkit::memory::Network;
use warren_xmpp::Kind;

const ROOM: &str = "tea@rooms.s.lit";
const OCCUPANTS: usize = 40;

struct World(Network);

impl World {
    fn new(nodes: usize) -> Self {
        let limits =
            ServiceLimits { sent_bytes_per_second: 64 << 10, ..ServiceLimits::default().without_rate_limits() };
        let affiliations = [(BareJid::new("boss@s.lit").unwrap(), Affiliation::Owner)].into();
        let config = RoomConfig { affiliations, ..RoomConfig::default() };
        Self(Network::single_site(nodes, &limits, &[ROOM], &config))
    }

    /// Sends a stanza to the site, and returns the number of presences and messages that users receive as a result.
    fn inject(&mut self, xml: &str) -> usize {
        self.0.inject(0, xml);
        self.0.route_output();
        self.take_delivery_count()
    }

    fn take_delivery_count(&mut self) -> usize {
        self.0.to_users.drain(..).filter(|stanza| stanza.head.kind() != Kind::Iq).count()
    }

    /// Makes the room's owner assign `role` to all occupants in one request. Returns the number of resulting
    /// deliveries.
    fn set_all_roles(&mut self, role: &str) -> usize {
        let items: Vec<_> = (0..OCCUPANTS).map(|n| format!("<item nick='u{n}' role='{role}'/>")).collect();
        let query = format!("<query xmlns='http://jabber.org/protocol/muc#admin'>{}</query>", items.concat());
        self.inject(&format!("<iq type='set' from='boss@s.lit/b' to='{ROOM}' id='r'>{query}</iq>"))
    }
}

#[test]
fn bulk_role_change_throttles_only_its_sender() {
    let mut world = World::new(1);
    let x = "<x xmlns='http://jabber.org/protocol/muc'/>";
    for n in 0..OCCUPANTS {
        world.inject(&format!("<presence from='u{n}@s.lit/r' to='{ROOM}/u{n}'>{x}</presence>"));
    }
    assert_eq!(world.set_all_roles("visitor"), OCCUPANTS * OCCUPANTS);
    assert_eq!(world.set_all_roles("participant"), 0, "the second change should be throttled");
    let joined = world.inject(&format!("<presence from='late@s.lit/r' to='{ROOM}/late'>{x}</presence>"));
    assert!(joined > 2 * OCCUPANTS, "{joined}");
    world.0.advance(Duration::from_mins(1));
    assert!(world.take_delivery_count() >= OCCUPANTS * OCCUPANTS);
}

/// With three nodes, the node that receives the stanzas does not own the room.
#[test]
fn large_fanout_throttles_its_sender_whichever_node_owns_the_room() {
    for nodes in [1, 3] {
        let mut world = World::new(nodes);
        for n in 0..OCCUPANTS {
            let x = "<x xmlns='http://jabber.org/protocol/muc'/>";
            world.inject(&format!("<presence from='u{n}@s.lit/r' to='{ROOM}/u{n}'>{x}</presence>"));
        }
        world.0.advance(Duration::from_secs(1));
        world.take_delivery_count();
        let body = "x".repeat(10_000);
        let message_from =
            |user| format!("<message type='groupchat' from='{user}@s.lit/r' to='{ROOM}'><body>{body}</body></message>");
        let delivered = ["u0", "u0", "u1"].map(|user| world.inject(&message_from(user)));
        assert_eq!(delivered, [OCCUPANTS, 0, OCCUPANTS], "{nodes} nodes");
    }
}
