//! Tests of the recipients, order and chunking of output, and of discarding the state of unused remote domains.

use std::time::Duration;

use bytes::Bytes;
use jid::Jid;
use smallvec::SmallVec;
use warren_egress::Settings;
use warren_model::Seq;
use warren_xmpp::broadcast::{Broadcast, GroupChange, Output, PeerClass};

use crate::world::{SERVICE_DOMAIN, World, broadcast, member, room, settings};

#[test]
fn broadcast_reaches_the_members_present_at_release() {
    let mut world = World::open(settings(), &["x.lit"]);
    world.broadcast(1, Some(10));
    world.put(1, member(2, "x.lit", 11));
    world.broadcast(1, Some(11));
    world.broadcast(1, Some(12));
    world.remove(1, 1, "x.lit");
    world.broadcast(1, Some(13));
    world.remove(1, 2, "x.lit");
    world.broadcast(1, Some(14));
    assert_eq!(
        world.write(),
        ["u1@x.lit/r 1/10", "u1@x.lit/r 1/11", "u1@x.lit/r 1/12", "u2@x.lit/r 1/12", "u2@x.lit/r 1/13"]
    );
}

#[test]
fn transient_broadcast_reaches_all_members() {
    let mut world = World::open(settings(), &["x.lit"]);
    world.put(1, member(2, "x.lit", 99));
    world.broadcast(1, None);
    assert_eq!(world.write(), ["u1@x.lit/r 1/-", "u2@x.lit/r 1/-"]);
}

#[test]
fn only_and_except_select_paths() {
    let mut world = World::open(settings(), &["x.lit", "y.lit"]);
    world.release(
        1,
        Some(10),
        Output::Broadcast(Broadcast { only: Some("y.lit".into()), ..broadcast(1, Some(10)) }.into()),
    );
    world.release(
        1,
        None,
        Output::Broadcast(Broadcast { except: SmallVec::from(["y.lit".into()]), ..broadcast(1, None) }.into()),
    );
    let mut written = world.write();
    written.sort();
    assert_eq!(written, ["u1@x.lit/r 1/-", "u2@y.lit/r 1/10"]);
}

#[test]
fn sends_and_broadcasts_stay_in_order() {
    let mut world = World::open(settings(), &["x.lit"]);
    world.broadcast(1, Some(10));
    world.send(1, "u9@x.lit/r", "history", Some(11));
    world.broadcast(1, Some(12));
    assert_eq!(world.write(), ["u1@x.lit/r 1/10", "u9@x.lit/r history", "u1@x.lit/r 1/12"]);
}

#[test]
fn a_reset_replaces_the_group() {
    let mut world = World::open(Settings { ghost_check_window: Duration::ZERO, ..settings() }, &["x.lit"]);
    world.wait(1);
    let members = vec![member(70, "x.lit", 1), member(71, "x.lit", 2)];
    let remote: Box<str> = "x.lit".into();
    world.release(1, None, Output::Group { remote, version: Seq(9), change: GroupChange::Reset(members) });
    world.broadcast(1, Some(10));
    assert_eq!(world.write(), ["u70@x.lit/r 1/10", "u71@x.lit/r 1/10"]);
}

#[test]
fn large_broadcast_is_written_in_chunks() {
    let mut world = World::open(settings(), &["x.lit"]);
    for n in 2..=1000 {
        world.put(1, member(n, "x.lit", 2));
    }
    world.broadcast(1, Some(10));
    let (mut out, mut pieces) = (Vec::new(), 0);
    while world.egress.ready() {
        let before = out.len();
        world.egress.write(&mut out, 4096, world.now);
        assert!(out.len() - before < 4096 + 200);
        pieces += 1;
    }
    assert_eq!(world.read(&out).len(), 1000);
    assert!(pieces > 10);
}

#[test]
fn large_send_is_split_but_never_interleaved() {
    let mut world = World::open(settings(), &["x.lit", "y.lit"]);
    let bytes = Bytes::from(vec![b'a'; 100_000]);
    world.release(1, None, Output::Send { to: Jid::new("u1@x.lit/r").unwrap(), bytes: bytes.clone(), seq: None });
    world.broadcast(1, Some(10));
    let mut out = Vec::new();
    while world.egress.ready() {
        let before = out.len();
        world.egress.write(&mut out, 1000, world.now);
        assert!(out.len() - before < 1100);
    }
    let at = out.windows(bytes.len()).position(|w| w == bytes);
    assert!(at.is_some(), "the send must be contiguous");
    let rest: Vec<u8> = out.into_iter().filter(|b| *b != b'a').collect();
    assert_eq!(rest.windows(4).filter(|w| w == b"1/10").count(), 2);
}

#[test]
fn paths_are_served_round_robin() {
    let mut world = World::open(Settings { quantum: 100, ..settings() }, &["x.lit", "y.lit"]);
    for seq in 10..14 {
        world.broadcast(1, Some(seq));
    }
    let order: String = world.write().iter().map(|line| if line.contains("x.lit") { 'x' } else { 'y' }).collect();
    assert_eq!(order, "xxyyxxyy", "two stanzas fill the quantum of 100 bytes");
}

#[test]
fn path_is_pinged_when_idle_and_periodically_under_load() {
    let mut world = World::open(settings(), &["x.lit"]);
    world.broadcast(1, Some(10));
    assert_eq!(world.write().len(), 1);
    world.wait(1999);
    assert!(world.write().is_empty());
    world.wait(1);
    assert_eq!(world.write(), ["ping x.lit"]);
    world.answer_ping("x.lit");
    world.wait(60_000);
    assert!(world.write().is_empty(), "an idle path is pinged once");

    let mut pings = 0;
    for seq in 0..100 {
        world.broadcast(1, Some(11 + seq));
        pings += world.write().iter().filter(|line| line.starts_with("ping")).count();
        world.wait(100);
    }
    assert_eq!(pings, 9, "one ping per second");
}

#[test]
fn transient_output_triggers_no_ping() {
    let mut world = World::open(settings(), &["x.lit"]);
    world.broadcast(1, None);
    world.send(1, "u1@x.lit/r", "pm", None);
    let bytes = Bytes::from_static(b"<message to='p' id='p'/>");
    world.release(1, None, Output::Peer { peer: room(1), class: PeerClass::Ordered, bytes });
    world.write();
    world.wait(10_000);
    assert!(!world.write().contains(&"ping x.lit".to_owned()));
}

#[test]
fn broadcast_after_close_is_dropped() {
    let mut world = World::open(settings(), &["x.lit"]);
    world.broadcast(1, Some(10));
    world.release(1, None, Output::Close);
    world.broadcast(1, Some(11));
    assert_eq!(world.write(), ["u1@x.lit/r 1/10"]);
}

#[test]
fn unused_path_expires() {
    let mut world = World::open(settings(), &["x.lit"]);
    world.remove(1, 1, "x.lit");
    world.wait(599_000);
    assert!(world.egress.next_deadline().is_some());
    world.wait(2_000);
    assert_eq!(world.egress.next_deadline(), None);
    world.put(1, member(1, "x.lit", 5));
    world.broadcast(1, Some(6));
    assert_eq!(world.write(), ["ping x.lit"]);
}

#[test]
fn stalled_path_is_detected() {
    let mut world = World::open(settings(), &["x.lit"]);
    let stalled = |world: &World| world.egress.has_stalled_path(Duration::from_secs(5), world.now);
    world.broadcast(1, Some(10));
    world.write();
    world.wait(4_000);
    assert!(!stalled(&world));
    world.wait(4_000);
    assert!(stalled(&world));
    world.write();
    world.answer_ping("x.lit");
    assert!(!stalled(&world));
}

/// A world in which the path to `x.lit` is Down.
fn with_path_down() -> World {
    let mut world = World::open(settings(), &["x.lit"]);
    for _ in 0..2 {
        world.egress.unreachable("x.lit", world.now);
    }
    assert_eq!(world.events(), ["x.lit Suspect", "x.lit Down"]);
    world
}

#[test]
fn expired_down_path_is_reported_as_up() {
    let mut world = with_path_down();
    world.release(1, None, Output::Close);
    world.wait(601_000);
    assert_eq!(world.events(), ["x.lit Up"]);
}

#[test]
fn down_path_without_members_releases_its_watermark_and_expires() {
    let mut world = with_path_down();
    world.undelivered(1, "x.lit", 5);
    world.broadcast(1, Some(10));
    assert_eq!(world.watermarks(10), ["x.lit 9"]);
    world.send(1, "u1@x.lit/r", "farewell", Some(11));
    world.remove(1, 1, "x.lit");
    assert_eq!(world.watermarks(11), ["x.lit 11"]);
    world.broadcast(1, Some(12));
    assert_eq!(world.watermarks(12), ["x.lit 12"]);
    world.wait(23 * 3_600_000);
    assert!(world.events().is_empty(), "the gap is retained for 24 hours");
    world.wait(3_600_000);
    assert_eq!(world.events(), ["x.lit has all of room1@rooms.lit", "x.lit Up"]);
}

#[test]
fn removal_during_an_outage_is_replayed_afterwards() {
    let mut world = with_path_down();
    world.send(1, "u1@x.lit/r", "farewell", Some(11));
    world.remove(1, 1, "x.lit");
    assert_eq!(world.watermarks(11), ["x.lit 11"]);
    world.wait(3_600_000);
    world.write();
    world.answer_ping("x.lit");
    assert_eq!(world.events(), ["x.lit Up", "x.lit replay 1>10"]);
}

#[test]
fn transient_send_to_an_unknown_domain_creates_no_path() {
    let mut world = World::open(settings(), &["x.lit"]);
    for n in 0..200 {
        world.send(1, &format!("u@stranger{n}.lit/r"), "invitation", None);
    }
    let written = world.write();
    assert_eq!((written.len(), &*written[0]), (200, "u@stranger0.lit/r invitation"), "no ping is written");
    for n in 0..200 {
        world.bounce(&format!("u@stranger{n}.lit/r"), "remote-server-not-found", Some(SERVICE_DOMAIN));
    }
    world.wait(60_000);
    assert!(world.write().is_empty());
    assert!(world.events().is_empty());
}

#[test]
fn oversized_stanzas_are_dropped() {
    let mut world = World::open(settings(), &["x.lit"]);
    let long = "x".repeat(510 * 1024);
    world.send(1, "u1@x.lit/r", &long, None);
    world.send(1, "u@stranger.lit/r", &long, None);
    world.egress.queue_reply(format!("<iq to='u1@x.lit/r' id='{long}'/>").into());
    world.broadcast(1, Some(10));
    assert_eq!(world.write(), ["u1@x.lit/r 1/10"]);
    assert_eq!(world.egress.stats().too_large, 3);
}
