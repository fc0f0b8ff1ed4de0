//! Tests of the paths to federated sites.

use bytes::Bytes;
use warren_egress::LinkReport;
use warren_model::{PeerConfig, PeerTimers};
use warren_xmpp::broadcast::Output;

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

    fn send_to_peer(&mut self, room: u64, id: &str) {
        let bytes = Bytes::from(format!("<message to='r@{PEER}' id='{id}'/>"));
        self.release(room, None, Output::Peer { peer: format!("r@{PEER}").parse().unwrap(), bytes });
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
    let mut world = World::with_slow_peer();
    world.egress.report_link(PEER, LinkReport { compact: true, ..LinkReport::default() }, world.now);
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
    let mut world = World::with_slow_peer();
    world.egress.report_link(PEER, LinkReport { compact: true, ..LinkReport::default() }, world.now);
    world.wait(3_600_000);
    assert_eq!(world.egress.domains_with_output().count(), 0);
    world.egress.stream_lost(PEER, false, world.now);
    assert_eq!(world.events(), ["x.lit interrupted"]);
    assert_eq!(world.egress.domains_with_output().count(), 1);
}

#[test]
fn idle_compact_link_to_a_suspended_peer_is_not_redialled() {
    let mut world = World::with_slow_peer();
    world.egress.report_link(PEER, LinkReport { compact: true, ..LinkReport::default() }, world.now);
    let peer = PeerConfig { domain: PEER.into(), slow: true, suspended: true, ..PeerConfig::default() };
    world.egress.set_peers([&peer], world.now);
    world.wait(3_600_000);
    world.egress.stream_lost(PEER, false, world.now);
    world.wait(1000);
    assert_eq!(world.egress.domains_with_output().count(), 0);
}

#[test]
fn failed_connection_reports_the_dropped_stanzas_once() {
    let mut world = World::with_slow_peer();
    world.egress.report_link(PEER, LinkReport { compact: true, ..LinkReport::default() }, world.now);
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
