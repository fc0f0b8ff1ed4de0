//! Tests with a server whose multicast module copies one stanza to all listed recipients.

use warren_xmpp::broadcast::{Broadcast, Output};
use warren_xmpp::{El, MessageType, StanzaWriter};

use crate::world::{SERVICE_DOMAIN, World, broadcast, member, settings};

#[test]
fn multicast_server_gets_one_stanza_for_all_its_members() {
    let mut world = World::open(settings(), &["x.lit"]);
    world.put(1, member(2, "x.lit", 2));
    world.broadcast(1, Some(10));
    assert_eq!(world.write(), ["u1@x.lit/r 1/10", "u2@x.lit/r 1/10"]);
    world.wait(3000);
    assert_eq!(world.write(), ["ping x.lit"]);
    let id = world.take_last_ping("x.lit");
    let offer = "<multicast xmlns='urn:warren:multicast:0'/>";
    let _ = world.stanza(&format!("<iq type='result' from='x.lit' to='{SERVICE_DOMAIN}' id='{id}'>{offer}</iq>"));

    world.broadcast(1, Some(11));
    let mut out = Vec::new();
    world.egress.write(&mut out, 9999, world.now);
    let text = String::from_utf8(out).unwrap();
    assert!(text.starts_with("<message from='room1@rooms.lit' to='x.lit' id='1/11'><addresses "), "{text}");
    assert_eq!(text.matches("<address ").count(), 2);

    // Any user can make the server return this error, by inviting the server's domain to a room. It must therefore not
    // cause anything to be resent.
    world.bounce("x.lit", "service-unavailable", None);
    assert!(world.events().is_empty());

    // The next ping response no longer offers multicast. Entry 11 may have been lost, so it is resent to each occupant
    // separately.
    world.wait(3000);
    assert_eq!(world.write(), ["ping x.lit"]);
    world.answer_ping("x.lit");
    assert_eq!(world.events(), ["x.lit replay 1>10"]);
    world.replay(1, "x.lit", [11]);
    assert_eq!(world.write()[..3], ["ping x.lit", "u1@x.lit/r 1/11", "u2@x.lit/r 1/11"]);
}

#[test]
fn multicast_module_restart_causes_one_replay() {
    let mut world = World::open(settings(), &["x.lit"]);
    let answer = |world: &mut World, started: u32| {
        let id = world.take_last_ping("x.lit");
        let offer = format!("<multicast xmlns='urn:warren:multicast:0' started='{started}'/>");
        let _ = world.stanza(&format!("<iq type='result' from='x.lit' to='{SERVICE_DOMAIN}' id='{id}'>{offer}</iq>"));
        world.events()
    };
    for (seq, started, events) in [(10, 1, &[][..]), (11, 1, &[]), (12, 2, &["x.lit replay 1>11"])] {
        world.broadcast(1, Some(seq));
        world.write();
        world.wait(3000);
        assert_eq!(world.write(), ["ping x.lit"]);
        assert_eq!(answer(&mut world, started), events);
    }
    world.replay(1, "x.lit", [12]);
    assert_eq!(world.write(), ["ping x.lit", "u1@x.lit/r 1/12"]);
    assert!(answer(&mut world, 2).is_empty());
    world.wait(3000);
    assert_eq!(world.write(), ["ping x.lit"]);
    assert!(!answer(&mut world, 2).iter().any(|event| event.contains("replay")));
}

fn offer_multicast(world: &mut World, id: &str) {
    let offer = "<multicast xmlns='urn:warren:multicast:0'/>";
    let _ = world.stanza(&format!("<iq type='result' from='x.lit' to='{SERVICE_DOMAIN}' id='{id}'>{offer}</iq>"));
}

/// Room 1 has queued a message of 100 kB for 30 sessions, which makes five rounds. Room 2 has one session.
fn world_with_large_broadcast() -> World {
    let mut world = World::open(settings(), &["x.lit"]);
    world.broadcast(1, Some(10));
    world.write();
    world.wait(3000);
    world.write();
    let id = world.take_last_ping("x.lit");
    offer_multicast(&mut world, &id);
    (2..=30).for_each(|session| world.put(1, member(session, "x.lit", 2)));
    world.put(2, member(31, "x.lit", 1));
    let large = StanzaWriter::new(MessageType::Groupchat).el(El::new("body").text(&"x".repeat(100_000))).finish();
    let large = Broadcast { variants: large.into(), ..broadcast(1, Some(11)) };
    world.release(1, Some(11), Output::Broadcast(large.into()));
    world
}

/// Writes all output that is ready. Returns the number of requested copies, and the ids of the pings.
fn write_copies(world: &mut World) -> (usize, Vec<String>) {
    let mut out = Vec::new();
    while world.egress.ready() {
        assert_ne!(world.egress.write(&mut out, 1 << 20, world.now), 0);
    }
    let text = String::from_utf8(out).unwrap();
    let id = |iq: &str| iq.split_once(" id='").unwrap().1.split('\'').next().unwrap().to_owned();
    (text.matches("<address ").count(), text.split("<iq").skip(1).map(id).collect())
}

#[test]
fn other_rooms_pass_a_large_broadcast_while_the_server_copies_it() {
    let mut world = world_with_large_broadcast();
    let (copies, pings) = write_copies(&mut world);
    assert_eq!((copies, pings.len()), (12, 2));
    assert!(world.egress.has_output());
    world.broadcast(2, Some(12));
    assert_eq!(world.write(), ["u31@x.lit/r 2/12"]);

    offer_multicast(&mut world, &pings[0]);
    let (copies, pings) = write_copies(&mut world);
    assert_eq!(copies, 6);
    offer_multicast(&mut world, &pings[0]);
    assert_eq!(write_copies(&mut world).0, 12);
    assert!(!world.egress.has_output());
    assert!(world.events().is_empty());
}

#[test]
fn large_broadcast_finishes_without_responses_to_its_pings() {
    let mut world = world_with_large_broadcast();
    for expected in [12, 12, 6] {
        assert_eq!(write_copies(&mut world).0, expected);
        world.wait(1000);
    }
}
