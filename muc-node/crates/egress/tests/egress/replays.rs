//! Tests of replays, which resend the room log entries that a domain may have missed, and of the delivery watermarks
//! while a replay is pending.

use warren_egress::{Egress, FaultInjection};
use warren_model::{Batch, Path, RoomId, Seq};
use warren_xmpp::broadcast::{Output, ReplayMark};

use crate::world::{SERVICE_DOMAIN, World, member, room, settings, settings_with_faults};

/// A world in which rooms 1 and 2 each have one occupant at the reachable domain `x.lit`.
fn two_rooms(settings: warren_egress::Settings) -> World {
    let mut world = World::open(settings, &["x.lit"]);
    world.put(2, member(2, "x.lit", 1));
    world
}

/// Writes the log entry `seq` of room `n`, and the ping that follows it. Returns the id of that ping, which has no
/// response yet.
fn write_unconfirmed(world: &mut World, n: u64, seq: u64) -> String {
    world.broadcast(n, Some(seq));
    world.write();
    world.wait(2_000);
    assert_eq!(world.write(), ["ping x.lit"]);
    world.take_last_ping("x.lit")
}

#[test]
fn watermarks_advance_with_ping_responses() {
    let mut world = two_rooms(settings());
    assert_eq!(world.watermarks(9), ["x.lit 9"], "nothing is outstanding");
    assert!(world.watermarks(9).is_empty(), "a watermark is returned once");
    world.broadcast(1, Some(10));
    assert!(world.watermarks(10).is_empty(), "the row is still queued");
    world.write();
    assert!(world.watermarks(10).is_empty(), "the row is written but unconfirmed");
    world.wait(2_000);
    world.write();
    world.broadcast(2, Some(11));
    world.write();
    assert!(world.watermarks(11).is_empty());
    world.answer_ping("x.lit");
    assert_eq!(world.watermarks(11), ["x.lit 10"]);
}

#[test]
fn an_unanswered_ping_breaks_the_chain() {
    let mut world = two_rooms(settings());
    write_unconfirmed(&mut world, 1, 10);
    write_unconfirmed(&mut world, 2, 11);
    world.broadcast(2, Some(12));
    world.write();
    world.wait(2_000);
    world.write();
    world.answer_ping("x.lit");
    assert_eq!(world.events(), ["x.lit replay 1>9 2>10"], "the path was never Suspect");
    assert_eq!(world.watermarks(12), ["x.lit 9"]);
}

#[test]
fn room_awaiting_replay_is_held_back_without_blocking_others() {
    let mut world = two_rooms(settings());
    write_unconfirmed(&mut world, 1, 10);
    world.broadcast(1, Some(11));
    world.wait(2_000);
    // Entry 13 is still queued when the response reveals that an earlier ping was lost. The room must then resend from
    // entry 10, so 13 must not be written ahead of those entries.
    let ping = write_unconfirmed(&mut world, 1, 12);
    world.broadcast(1, Some(13));
    world.broadcast(2, Some(14));
    world.answer_ping_id("x.lit", &ping);
    assert_eq!(world.events(), ["x.lit replay 1>9"]);
    world.broadcast(1, Some(15));
    world.broadcast(1, None);
    assert_eq!(world.write(), ["u2@x.lit/r 2/14", "u1@x.lit/r 1/-"]);
    world.mark(1, "x.lit", ReplayMark::End);
    world.broadcast(1, Some(16));
    assert!(world.write().is_empty(), "an End without a Start is ignored");
    world.replay(1, "x.lit", [10, 11, 12, 13, 15, 16]);
    world.broadcast(1, Some(17));
    let rows: Vec<_> = [10, 11, 12, 13, 15, 16, 17].map(|seq| format!("u1@x.lit/r 1/{seq}")).into();
    assert_eq!(world.write(), rows);
}

#[test]
fn gap_is_confirmed_by_the_ping_after_the_replay_end() {
    let mut world = two_rooms(settings());
    write_unconfirmed(&mut world, 1, 10);
    write_unconfirmed(&mut world, 1, 11);
    let ping = write_unconfirmed(&mut world, 1, 12);
    world.answer_ping_id("x.lit", &ping);
    world.events();
    world.mark(1, "x.lit", ReplayMark::Start);
    let only = warren_xmpp::broadcast::Broadcast { only: Some("x.lit".into()), ..crate::world::broadcast(1, Some(10)) };
    world.release(1, None, Output::Broadcast(only.into()));
    world.write();
    world.wait(2_000);
    world.write();
    world.answer_ping("x.lit");
    assert_eq!(world.watermarks(12), ["x.lit 9"], "the replay has not ended");
    world.mark(1, "x.lit", ReplayMark::End);
    world.write();
    assert!(world.watermarks(12).is_empty());
    world.wait(2_000);
    assert_eq!(world.write(), ["ping x.lit"]);
    world.answer_ping("x.lit");
    assert_eq!(world.watermarks(12), ["x.lit 12"]);
}

#[test]
fn chain_break_restarts_an_unconfirmed_replay() {
    let mut world = two_rooms(settings());
    write_unconfirmed(&mut world, 1, 10);
    let ping = write_unconfirmed(&mut world, 1, 11);
    world.answer_ping_id("x.lit", &ping);
    world.replay(1, "x.lit", [10, 11]);
    world.write();
    world.wait(2_000);
    world.write();
    world.answer_ping_with_error("x.lit", "recipient-unavailable", None);
    world.broadcast(1, Some(12));
    world.wait(1_000);
    world.write();
    world.answer_ping("x.lit");
    assert_eq!(world.events(), ["x.lit replay 1>9", "x.lit Suspect", "x.lit Up", "x.lit replay 1>9"]);
    world.replay(1, "x.lit", [10, 11, 12]);
    world.write();
    world.wait(2_000);
    world.write();
    world.answer_ping("x.lit");
    assert_eq!(world.watermarks(12), ["x.lit 12"]);
}

#[test]
fn the_end_of_an_old_replay_does_not_end_the_new_one() {
    let mut world = two_rooms(settings());
    write_unconfirmed(&mut world, 1, 10);
    let ping = write_unconfirmed(&mut world, 1, 11);
    world.answer_ping_id("x.lit", &ping);
    world.mark(1, "x.lit", ReplayMark::Start);
    world.wait(100);
    world.bounce("u1@x.lit/r", "recipient-unavailable", None);
    world.write();
    world.answer_ping_with_error("x.lit", "recipient-unavailable", None);
    world.mark(1, "x.lit", ReplayMark::End);
    world.wait(1_000);
    world.write();
    world.answer_ping("x.lit");
    world.mark(1, "x.lit", ReplayMark::End);
    world.replay(1, "x.lit", [10, 11]);
    assert_eq!(world.write(), ["u1@x.lit/r 1/10", "u1@x.lit/r 1/11"]);
}

#[test]
fn inherited_gap_is_replayed_first_and_reported_as_delivered() {
    let mut world = World::new(settings());
    world.undelivered(1, "x.lit", 5);
    world.undelivered(2, "x.lit", 8);
    assert_eq!(world.watermarks(3), ["x.lit 3"], "inherited gaps do not hold back the watermark");
    world.egress.link_up(world.now);
    assert_eq!(world.write(), ["ping x.lit"]);
    world.put(1, member(1, "x.lit", 1));
    world.broadcast(1, Some(9));
    world.answer_ping("x.lit");
    assert_eq!(world.events(), ["x.lit replay 1>4 2>7"]);
    assert_eq!(world.watermarks(9), ["x.lit 8"]);
    world.replay(1, "x.lit", [5, 6, 7, 8, 9]);
    world.replay(2, "x.lit", []);
    world.write();
    world.wait(2_000);
    world.write();
    assert!(world.watermarks(9).is_empty() && world.events().is_empty());
    world.answer_ping("x.lit");
    assert_eq!(world.events(), ["x.lit has all of room1@rooms.lit", "x.lit has all of room2@rooms.lit"]);
    assert_eq!(world.watermarks(9), ["x.lit 9"]);
}

#[test]
fn handover_waits_until_a_response_is_written() {
    let mut world = two_rooms(settings());
    let first = |jid: &jid::BareJid| *jid == room(1);
    world.send(2, "u2@x.lit/r", "other", None);
    assert!(!world.egress.request_confirmation(first, world.now));
    world.send(1, "u1@x.lit/r", "response", None);
    assert!(world.egress.request_confirmation(first, world.now));
    assert_eq!(world.write().len(), 2);
    assert!(!world.egress.request_confirmation(first, world.now));
}

#[test]
fn handover_confirms_rows_and_reports_undelivered_ones() {
    let mut world = two_rooms(settings());
    world.put(1, member(3, "y.lit", 1));
    let first = |jid: &jid::BareJid| *jid == room(1);
    assert!(!world.egress.request_confirmation(first, world.now), "the room has no output");
    world.broadcast(1, Some(10));
    world.broadcast(2, Some(11));
    assert!(world.egress.request_confirmation(first, world.now));
    // `y.lit` has not responded to a ping yet, so it gets only a ping. The second `request_confirmation` pings `x.lit`
    // without waiting for `ping_idle`.
    assert_eq!(world.write(), ["u1@x.lit/r 1/10", "u2@x.lit/r 2/11", "ping y.lit"]);
    assert!(world.egress.request_confirmation(first, world.now));
    assert_eq!(world.write(), ["ping x.lit"]);
    world.answer_ping("x.lit");
    assert!(world.egress.request_confirmation(first, world.now), "y.lit has not answered");
    world.answer_ping_with_error("y.lit", "remote-server-timeout", None);
    assert!(!world.egress.request_confirmation(first, world.now), "a handover does not wait for a Suspect path");
    let left = world.egress.undelivered(first);
    let left: Vec<_> = left.iter().map(|row| format!("{} {}>={}", row.remote, row.room, row.from)).collect();
    assert_eq!(left, ["y.lit 1>=10"]);

    world.broadcast(1, Some(12));
    world.egress.forget_rooms(first, world.now);
    assert!(world.write().is_empty(), "the next owner sends the row");
    assert!(world.egress.undelivered(|_| true).is_empty());
    world.broadcast(2, Some(13));
    assert_eq!(world.write(), ["u2@x.lit/r 2/13"], "the other room stays");
}

#[test]
fn loss_of_another_node_triggers_a_replay_and_ghost_checks() {
    let mut world = two_rooms(settings());
    world.broadcast(1, Some(10));
    world.write();
    world.wait(2_000);
    assert_eq!(world.write(), ["ping x.lit"]);
    world.egress.node_lost(world.now);
    world.wait(1);
    assert_eq!(world.write(), ["ping x.lit"], "the response to the earlier ping may be lost");
    world.answer_ping("x.lit");
    assert_eq!(world.events(), ["x.lit replay 1>9"]);
    world.replay(1, "x.lit", [10]);
    world.wait(1_000);
    let written = world.write();
    assert!(written.contains(&"u1@x.lit/r check".to_owned()) && written.contains(&"u2@x.lit/r check".to_owned()));
}

#[test]
fn closed_room_does_not_hold_back_the_watermark() {
    let mut world = two_rooms(settings());
    write_unconfirmed(&mut world, 1, 10);
    let ping = write_unconfirmed(&mut world, 1, 11);
    world.answer_ping_id("x.lit", &ping);
    assert_eq!(world.watermarks(11), ["x.lit 9"]);
    world.release(1, None, Output::Close);
    assert_eq!(world.watermarks(11), ["x.lit 11"]);
}

#[test]
fn injected_faults_advance_the_watermark_too_early() {
    let mut world =
        two_rooms(settings_with_faults(FaultInjection { watermark_moved_on_write: true, ..FaultInjection::default() }));
    world.broadcast(1, Some(10));
    world.write();
    assert_eq!(world.watermarks(10), ["x.lit 10"]);

    let mut world =
        two_rooms(settings_with_faults(FaultInjection { chain_ignored: true, ..FaultInjection::default() }));
    write_unconfirmed(&mut world, 1, 10);
    let ping = write_unconfirmed(&mut world, 1, 11);
    world.answer_ping_id("x.lit", &ping);
    assert!(world.events().is_empty());
    assert_eq!(world.watermarks(11), ["x.lit 11"]);
}

#[test]
fn limited_watermark_calls_cover_all_paths() {
    let mut egress = Egress::new(SERVICE_DOMAIN, warren_egress::Settings { max_watermarks_per_call: 3, ..settings() });
    let now = warren_model::Now::default();
    for n in 0..5 {
        let left = Output::Undelivered { remote: format!("x{n}.lit").into(), from: Seq(1) };
        egress.release(RoomId(1), &room(1), None, left, now);
    }
    let mut reported: Vec<_> = Vec::new();
    for _ in 0..3 {
        let watermarks = egress.watermarks(Batch(1));
        assert!(watermarks.len() <= 3);
        reported.extend(watermarks.into_iter().map(|(path, _)| path));
    }
    reported.sort();
    reported.dedup();
    assert_eq!(reported.len(), 5);
}

#[test]
fn deferred_row_holds_back_the_watermark() {
    let mut world = two_rooms(settings());
    write_unconfirmed(&mut world, 1, 10);
    let ping = write_unconfirmed(&mut world, 1, 11);
    world.answer_ping_id("x.lit", &ping);
    world.mark(1, "x.lit", ReplayMark::Start);
    let except = smallvec::SmallVec::from(["x.lit".into()]);
    world.release(
        1,
        Some(12),
        Output::Broadcast(warren_xmpp::broadcast::Broadcast { except, ..crate::world::broadcast(1, Some(12)) }.into()),
    );
    assert_eq!(world.events(), ["x.lit replay 1>9"]);
    assert_eq!(world.watermarks(12), ["x.lit 9"]);
    for seq in [10, 11, 12] {
        let only =
            warren_xmpp::broadcast::Broadcast { only: Some("x.lit".into()), ..crate::world::broadcast(1, Some(seq)) };
        world.release(1, None, Output::Broadcast(only.into()));
    }
    world.mark(1, "x.lit", ReplayMark::End);
    assert_eq!(world.write().len(), 3);
    assert!(world.watermarks(12).is_empty());
    world.wait(2_000);
    world.write();
    world.answer_ping("x.lit");
    assert_eq!(world.watermarks(12), ["x.lit 12"]);
}

#[test]
fn deferred_row_without_a_replay_requests_one() {
    let mut world = two_rooms(settings());
    let except = smallvec::SmallVec::from(["x.lit".into()]);
    world.release(
        1,
        Some(12),
        Output::Broadcast(warren_xmpp::broadcast::Broadcast { except, ..crate::world::broadcast(1, Some(12)) }.into()),
    );
    assert_eq!(world.events(), ["x.lit replay 1>11"]);
}

#[test]
fn replay_that_misses_the_start_of_the_gap_is_requested_again() {
    let mut world = two_rooms(settings());
    // Pings `a` and `c` get responses. Ping `b` is lost together with log entry 10.
    let a = write_unconfirmed(&mut world, 1, 9);
    let _b = write_unconfirmed(&mut world, 1, 10);
    world.wait(33_000);
    world.broadcast(1, Some(11));
    world.write();
    let c = world.take_last_ping("x.lit");
    world.answer_ping_id("x.lit", &a);
    world.answer_ping_id("x.lit", &c);
    assert_eq!(world.events(), ["x.lit Suspect", "x.lit Up", "x.lit replay 1>10"]);
    world.replay(1, "x.lit", [11]);
    assert!(world.write().is_empty(), "row 10 must come first");
    assert_eq!(world.events(), ["x.lit replay 1>9"]);
    world.replay(1, "x.lit", [10, 11]);
    assert_eq!(world.write(), ["u1@x.lit/r 1/10", "u1@x.lit/r 1/11"]);
}

#[test]
fn replay_is_requested_again_after_a_room_reload() {
    let mut world = two_rooms(settings());
    write_unconfirmed(&mut world, 1, 10);
    let ping = write_unconfirmed(&mut world, 1, 11);
    world.answer_ping_id("x.lit", &ping);
    world.mark(1, "x.lit", ReplayMark::Start);
    let change = warren_xmpp::broadcast::GroupChange::Reset(vec![member(9, "x.lit", 1)]);
    world.release(1, None, Output::Group { remote: "x.lit".into(), version: Seq(1), change });
    assert_eq!(world.events(), ["x.lit replay 1>9", "x.lit replay 1>9"]);
    world.replay(1, "x.lit", [10, 11]);
    assert_eq!(world.write(), ["u9@x.lit/r 1/10", "u9@x.lit/r 1/11"]);
}

#[test]
fn gap_inherited_on_an_open_path_is_replayed() {
    let mut world = two_rooms(settings());
    world.broadcast(1, Some(12));
    world.undelivered(1, "x.lit", 7);
    assert_eq!(world.events(), ["x.lit replay 1>6"]);
    assert!(world.write().is_empty(), "12 is part of the replay");
    world.replay(1, "x.lit", 7..=12);
    assert_eq!(world.write().len(), 6);
    world.wait(2_000);
    world.write();
    world.answer_ping("x.lit");
    assert_eq!(world.watermarks(12), ["x.lit 12"]);
}

#[test]
fn a_replay_is_not_stopped_by_the_budget() {
    let mut world = two_rooms(warren_egress::Settings { path_budget: 60_000, ..settings() });
    write_unconfirmed(&mut world, 1, 10);
    let ping = write_unconfirmed(&mut world, 1, 400);
    world.answer_ping_id("x.lit", &ping);
    assert_eq!(world.events(), ["x.lit replay 1>9"]);
    world.replay(1, "x.lit", 10..=400);
    assert!(world.events().is_empty());
    assert_eq!(world.write().iter().filter(|line| line.starts_with("u1")).count(), 391);
}

#[test]
fn only_paths_with_rows_or_members_are_tracked() {
    let mut world = two_rooms(settings());
    world.send(1, "u@stranger.lit/r", "error", None);
    assert_eq!(world.egress.paths().collect::<Vec<_>>(), [&Path::new(SERVICE_DOMAIN, "x.lit")]);
}
