//! Tests of the paths to federated sites.

use bytes::Bytes;
use warren_egress::LinkReport;
use warren_model::{PeerConfig, PeerTimers, RoomId};
use warren_xmpp::broadcast::PeerClass::{self, Alert, Control, File, Live, Ordered, Preview, Urgent};
use warren_xmpp::broadcast::{Output, Precedence};

use crate::world::{World, settings};

const PEER: &str = "x.lit";

impl World {
    fn with_slow_peer() -> Self {
        let mut world = Self::new(settings());
        let peer = PeerConfig { domain: PEER.into(), slow: true, timers: PeerTimers::SLOW, ..PeerConfig::default() };
        world.egress.set_peers([&peer], world.now);
        world.egress.link_up(world.now);
        world
    }

    fn with_compact_link() -> Self {
        let mut world = Self::with_slow_peer();
        world.egress.report_link(PEER, LinkReport { compact: true, ..LinkReport::default() }, world.now);
        world
    }

    fn send_to_peer(&mut self, room: u64, id: &str) {
        self.send_to_peer_as(room, Ordered, id);
    }

    fn send_to_peer_as(&mut self, room: u64, class: PeerClass, id: &str) {
        let bytes = Bytes::from(format!("<message to='r@{PEER}' id='{id}'/>"));
        self.release(room, None, Output::Peer { peer: format!("r@{PEER}").parse().unwrap(), class, bytes });
    }

    /// Writes at most `count` stanzas to the peer, and returns their ids, or the domain for a ping.
    fn write_to_peer(&mut self, count: usize) -> Vec<String> {
        let mut out = Vec::new();
        for _ in 0..count {
            self.egress.write_to(PEER, &mut out, 1, self.now);
        }
        self.read(&out).iter().map(|line| line.rsplit(' ').next().unwrap().to_owned()).collect()
    }
}

#[test]
fn rooms_take_turns_and_a_room_without_a_backlog_goes_first() {
    let mut world = World::with_compact_link();
    for (room, id) in [(1, "a1"), (1, "a2"), (1, "a3"), (2, "b1"), (2, "b2")] {
        world.send_to_peer(room, id);
    }
    world.send(1, "r@x.lit/nick", "a4", None);
    assert_eq!(world.write_to_peer(2), ["a1", "b1"]);
    world.send_to_peer(3, "c1");
    assert_eq!(world.write_to_peer(9), ["c1", "a2", "b2", "a3", "a4"]);
}

#[test]
fn slow_xml_stream_gets_no_second_ping_and_keeps_its_queue_while_bytes_move() {
    let mut world = World::with_slow_peer();
    world.send_to_peer(1, "join");
    // The handshake.
    world.wait(600_000);
    assert_eq!(world.write_to_peer(9), [PEER]);
    for _ in 0..60 {
        world.wait(10_000);
        world.egress.report_link(PEER, LinkReport { moved: true, ..LinkReport::default() }, world.now);
        assert!(world.write_to_peer(9).is_empty() && world.events().is_empty());
    }
    world.wait(60_000);
    assert_eq!(world.events(), ["x.lit Suspect"], "the bytes have stopped");
    assert_eq!(world.write_to_peer(9), [PEER, "join"]);
}

#[test]
fn idle_compact_link_is_redialled_after_it_closes() {
    let mut world = World::with_compact_link();
    world.wait(3_600_000);
    assert_eq!(world.egress.domains_with_output().count(), 0);
    world.egress.stream_lost(PEER, false, world.now);
    assert_eq!(world.events(), ["x.lit interrupted"]);
    assert_eq!(world.egress.domains_with_output().count(), 1);
}

#[test]
fn idle_compact_link_to_a_suspended_peer_is_not_redialled() {
    let mut world = World::with_compact_link();
    let peer = PeerConfig { domain: PEER.into(), slow: true, suspended: true, ..PeerConfig::default() };
    world.egress.set_peers([&peer], world.now);
    world.wait(3_600_000);
    world.egress.stream_lost(PEER, false, world.now);
    world.wait(1000);
    assert_eq!(world.egress.domains_with_output().count(), 0);
}

#[test]
fn failed_connection_reports_the_dropped_stanzas_once() {
    let mut world = World::with_compact_link();
    world.send_to_peer(1, "written");
    assert_eq!(world.write_to_peer(1), ["written"]);
    let report = format!("{PEER} dropped after {:?}", world.now.mono);
    world.wait(1000);
    world.send_to_peer(1, "queued");
    for expected in [1, 0] {
        world.egress.unreachable(PEER, world.now);
        assert_eq!(world.events().iter().filter(|event| **event == report).count(), expected);
    }
}

#[test]
fn classes_are_served_by_priority_across_rooms() {
    let mut world = World::with_compact_link();
    for (room, class, id) in
        [(1, Ordered, "o"), (2, Live, "l"), (1, Urgent, "u1"), (1, Urgent, "u2"), (3, Control, "c")]
    {
        world.send_to_peer_as(room, class, id);
    }
    assert_eq!(world.egress.overtaking_class(PEER), Some(Urgent));
    assert_eq!(world.write_to_peer(4), ["c", "u1", "u2", "l"]);
    assert_eq!(world.egress.overtaking_class(PEER), None);
    assert_eq!(world.write_to_peer(9), ["o"]);
}

#[test]
fn failed_connection_drops_urgent_stanzas_too() {
    let mut world = World::with_compact_link();
    world.send_to_peer_as(1, Ordered, "join");
    world.send_to_peer_as(1, Urgent, "dropped");
    world.egress.unreachable(PEER, world.now);
    world.egress.report_link(PEER, LinkReport { compact: true, ..LinkReport::default() }, world.now);
    world.send_to_peer_as(1, Urgent, "new");
    assert_eq!(world.write_to_peer(9), ["new"]);
}

#[test]
fn backlog_keeps_a_quarter_of_the_link_under_a_flood() {
    for class in [Urgent, Alert, Live] {
        let mut world = World::with_compact_link();
        for _ in 0..600 {
            world.send_to_peer(1, "old");
            world.send_to_peer_as(1, class, "new");
        }
        let written = world.write_to_peer(700);
        assert_eq!(written[300..].iter().filter(|id| *id == "old").count(), 100, "{class:?}");
    }
}

#[test]
fn only_a_single_waiting_reaction_may_exceed_the_window() {
    let mut world = World::with_compact_link();
    world.send_to_peer(1, "old");
    world.send_to_peer_as(1, Alert, "first");
    assert_eq!(world.egress.overtaking_class(PEER), Some(Alert));
    world.send_to_peer_as(2, Alert, "second");
    assert_eq!(world.egress.overtaking_class(PEER), None);
    assert_eq!(world.write_to_peer(1), ["first"]);
    assert_eq!(world.egress.overtaking_class(PEER), Some(Alert));
}

#[test]
fn flood_of_reactions_never_delays_an_urgent_message() {
    let mut world = World::with_compact_link();
    for _ in 0..600 {
        world.send_to_peer(1, "old");
        world.send_to_peer_as(1, Alert, "ack");
    }
    world.write_to_peer(300);
    for _ in 0..8 {
        world.write_to_peer(2);
        assert_eq!(world.egress.overtaking_class(PEER), None, "reactions stay within the link's window");
        world.send_to_peer_as(2, Urgent, "sos");
        assert_eq!(world.write_to_peer(1), ["sos"]);
    }
}

#[test]
fn files_wait_for_previews_and_all_chat_and_rooms_take_turns() {
    let mut world = World::with_compact_link();
    for (room, class, id) in [(1, File, "a1"), (1, File, "a2"), (2, File, "b"), (3, Preview, "p"), (1, Ordered, "o")] {
        world.send_to_peer_as(room, class, id);
    }
    assert!(world.egress.has_chat(PEER));
    let mut out = Vec::new();
    world.egress.write_to(PEER, &mut out, usize::MAX, world.now);
    assert_eq!(world.read(&out).len(), 1, "files do not share a buffer with chat");
    assert!(!world.egress.has_chat(PEER));
    assert_eq!(world.write_to_peer(2), ["p", "a1"]);
    world.send_to_peer(2, "new");
    assert_eq!(world.write_to_peer(9), ["new", "b", "a2"]);
}

#[test]
fn files_on_a_shared_link_wait_for_other_domains() {
    let mut world = World::with_compact_link();
    world.send_to_peer_as(1, File, "data");
    let bytes = Bytes::from("<message to='r@y.lit'/>");
    world.release(2, None, Output::Peer { peer: "r@y.lit".parse().unwrap(), class: Ordered, bytes });
    let mut out = Vec::new();
    world.egress.write(&mut out, usize::MAX, world.now);
    let lines = world.read(&out);
    assert!(matches!(&lines[..], [ping, file] if ping.ends_with("y.lit") && file.ends_with("data")), "{lines:?}");
}

#[test]
fn flood_of_file_data_is_bounded_and_does_not_affect_chat() {
    let mut world = World::with_compact_link();
    world.wait(1000);
    let bytes = Bytes::from(vec![b' '; 256 << 10]);
    for _ in 0..1000 {
        let peer = format!("r@{PEER}").parse().unwrap();
        world.release(1, None, Output::Peer { peer, class: File, bytes: bytes.clone() });
    }
    assert_eq!(world.egress.stats().transient_dropped, 1000 - 16);
    assert_eq!(world.egress.memory_bytes(), 0, "files cause no back-pressure");
    assert!(world.events().is_empty());
    assert!(world.egress.link_activity(PEER, RoomId(1), world.now).blocked_until.is_zero());
    world.send_to_peer_as(1, Preview, "preview");
    world.send_to_peer(1, "chat");
    assert_eq!(world.write_to_peer(2), ["chat", "preview"]);
}

#[test]
fn files_open_a_path_and_end_with_its_connection() {
    let mut world = World::with_slow_peer();
    world.send_to_peer_as(1, File, "stale");
    assert_eq!(world.write_to_peer(9), [PEER]);
    world.egress.stream_lost(PEER, false, world.now);
    assert_eq!(world.events(), ["x.lit interrupted"]);
    world.egress.report_link(PEER, LinkReport { compact: true, ..LinkReport::default() }, world.now);
    assert!(world.write_to_peer(9).is_empty());
}

#[test]
fn precedence_orders_the_rooms_but_not_their_stanzas_and_starves_none() {
    let mut world = World::with_compact_link();
    let set = |world: &mut World, room, precedence| {
        world.release(room, None, Output::Precedence { peer: format!("r@{PEER}").parse().unwrap(), precedence });
    };
    world.send_to_peer(1, "quiet1");
    set(&mut world, 1, Precedence::Quiet);
    world.send_to_peer(1, "quiet2");
    for _ in 0..8 {
        world.send_to_peer(2, "normal");
    }
    world.send_to_peer(3, "urgent");
    set(&mut world, 3, Precedence::Urgent);
    let expected = [&["urgent"][..], &["normal"; 6], &["quiet1"], &["normal"; 2], &["quiet2"]].concat();
    assert_eq!(world.write_to_peer(20), expected);
}

#[test]
fn paused_files_wait_while_chat_and_the_services_own_stanzas_pass() {
    let mut world = World::with_compact_link();
    let report = LinkReport { compact: true, pauses_files: true, ..LinkReport::default() };
    world.egress.report_link(PEER, report, world.now);
    world.send_to_peer_as(1, File, "piece");
    world.send_to_peer_as(1, Preview, "preview");
    world.egress.queue_behind_chat(PEER, format!("<message to='{PEER}' id='report'/>").into(), world.now);
    world.send_to_peer(1, "chat");
    assert_eq!(world.write_to_peer(9), ["chat", "report"]);
    world.egress.report_link(PEER, LinkReport { pauses_files: false, ..report }, world.now);
    assert_eq!(world.write_to_peer(9), ["preview", "piece"]);
}

#[test]
fn queued_file_pieces_are_dropped_when_the_link_becomes_slow() {
    let mut world = World::with_compact_link();
    let peer = |slow| PeerConfig { domain: PEER.into(), slow, ..PeerConfig::default() };
    world.egress.set_peers([&peer(false)], world.now);
    world.send_to_peer_as(1, File, "piece");
    world.send_to_peer(1, "chat");
    world.egress.set_peers([&peer(true)], world.now);
    assert_eq!(world.write_to_peer(9), ["chat"]);
}

#[test]
fn compact_link_with_the_profile_normal_does_not_time_out_while_bytes_move() {
    let mut world = World::with_compact_link();
    world.egress.set_peers([&PeerConfig { domain: PEER.into(), ..PeerConfig::default() }], world.now);
    world.send_to_peer(1, "chat");
    assert_eq!(world.write_to_peer(9), ["chat"]);
    for _ in 0..60 {
        world.wait(10_000);
        world.egress.report_link(PEER, LinkReport { compact: true, moved: true, ..LinkReport::default() }, world.now);
        assert!(world.write_to_peer(9).is_empty() && world.events().is_empty());
    }
}
