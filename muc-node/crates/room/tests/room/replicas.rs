//! The time and the delivery status of a message that replicas forward to their primary.

use std::time::Duration;

use warren_model::{LogKind, OutagePolicy, UnixMs};
use warren_room::command::{Response, RoomCommand};

use crate::harness::{NOW, Sites};
use crate::three_sites::{ALL, HUB, SHIP, SHORE, site_config, three_sites, user};

const BODY: &str = "<body>position report</body>";

fn replicas(policy: OutagePolicy, ship_clock: UnixMs) -> Sites {
    let mut sites = three_sites(Some(policy), site_config, ship_clock);
    sites.to_users.fill(Vec::new());
    sites
}

#[track_caller]
fn assert_logged_with(sites: &Sites, time: UnixMs) {
    for room in &sites.rooms {
        let messages = room.log().into_iter().filter(|row| row.kind == LogKind::Message && !row.nick.is_empty());
        assert_eq!(messages.map(|row| row.sent_at).collect::<Vec<_>>(), [time], "{}", room.room.jid());
    }
}

#[test]
fn first_copy_and_resent_copy_have_the_same_time() {
    for (author, is_lost) in [(HUB, true), (HUB, false), (SHIP, true), (SHIP, false)] {
        let mut sites = replicas(OutagePolicy::Refuse, NOW.wall);
        let written_at = sites.rooms[author].now.wall;
        let first_copy = sites.rooms[author].send_message(&user(author), BODY);
        sites.wait(2);
        if !is_lost {
            sites.act(author, |_| first_copy);
        }
        sites.wait(60);
        assert_logged_with(&sites, written_at);
    }
}

#[test]
fn pending_message_keeps_its_time_through_restarts() {
    let mut sites = replicas(OutagePolicy::Refuse, NOW.wall);
    let ship = &mut sites.rooms[SHIP];
    let written_at = ship.now.wall;
    ship.send_message(&user(SHIP), BODY);
    for _ in 0..2 {
        ship.advance(Duration::from_secs(1));
        ship.restart();
        ship.complete_reads();
    }
    sites.wait(60);
    assert_logged_with(&sites, written_at);
}

#[test]
fn message_keeps_its_time_if_its_own_replica_stops_waiting() {
    for (author, upstream) in [(HUB, SHORE), (SHIP, HUB)] {
        assert_time_survives_lost_reflection(author, (upstream, author));
    }
}

#[test]
fn message_keeps_its_time_if_a_relaying_replica_stops_waiting() {
    assert_time_survives_lost_reflection(SHIP, (SHORE, HUB));
}

fn assert_time_survives_lost_reflection(author: usize, cut_link: (usize, usize)) {
    let mut sites = replicas(OutagePolicy::Continue, NOW.wall);
    let written_at = sites.rooms[author].now.wall;
    sites.filters.insert(cut_link, |_| None);
    sites.act(author, |room| room.send_message(&user(author), BODY));
    assert!(sites.shown(SHORE).contains(BODY) && !sites.shown(author).contains(BODY));
    sites.wait(60);
    assert_logged_with(&sites, written_at);
    sites.filters.clear();
    sites.wait(300);
    assert_logged_with(&sites, written_at);
}

#[test]
fn wrong_clock_of_a_replica_makes_no_message_look_delayed() {
    for offset_ms in [-600_000, 60_000, 600_000] {
        let mut sites = replicas(OutagePolicy::Refuse, UnixMs(NOW.wall.0.saturating_add_signed(offset_ms)));
        sites.act(SHIP, |room| room.send_message(&user(SHIP), BODY));
        let shown = ALL.map(|at| sites.shown(at));
        assert_eq!(shown.each_ref().map(|shown| shown.matches(BODY).count()), [1; 3]);
        assert!(!shown.concat().contains("<delay"), "{offset_ms}: {shown:?}");
    }
}

#[test]
fn status_that_was_requested_too_early_finds_a_message_that_the_replica_shows_by_itself() {
    let mut sites = replicas(OutagePolicy::Continue, NOW.wall);
    let ship = &mut sites.rooms[SHIP];
    let id = ship.send_message(&user(SHIP), BODY).log_rows().remove(0).id;
    let status = RoomCommand::Delivery(id.map(String::from));
    ship.command(&status).unwrap();
    ship.complete_reads();
    assert!(ship.command(&status).is_err());
    ship.advance(Duration::from_secs(40));
    let (response, _) = ship.command(&status).unwrap();
    assert!(matches!(response, Response::Delivery { report: Some(report), .. } if report.local.is_stored()));
}
