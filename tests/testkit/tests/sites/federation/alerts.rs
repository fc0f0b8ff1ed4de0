//! Pages on several sites, with outages, crashes, restores and rebuilds.

mod slow_link;
mod team;

use warren_model::{PeerConfig, PeerLimits};
use warren_node::admin::Status;
use warren_store::{Model, Work};
use warren_testkit::memory::Links;
use warren_xmpp::ns;

use self::team::{MINUTE, SECOND, Shape, Team};

/// The last site is a cluster.
fn chain(seed: u64) -> Team {
    Team::start(Shape::Chain, &[1, 1, 3], Links::Jittery, PeerConfig::default(), seed)
}

#[test]
fn uncommitted_message_causes_no_notification() {
    let mut team = chain(0);
    team.sites[0].loses_write = |work| matches!(work, Work::Room(_));
    team.send_urgent(0, "fire");
    team.sites[0].loses_write = |_| false;
    team.restart(0);
    team.advance(2 * MINUTE);
    assert!(team.sites.iter().all(|site| site.pushes.is_empty()));
}

#[test]
fn each_site_makes_each_attempt_once_until_the_retraction_despite_crashes() {
    for seed in 0..6 {
        let mut team = chain(seed);
        team.cut(0, 1, 2 * MINUTE);
        team.chat(0, 30);
        team.send_urgent(0, "fire");
        for _ in 0..8 {
            let pause = std::time::Duration::from_secs(team.rng.below(60));
            team.advance(pause);
            let site = team.rng.index(3);
            team.restart(site);
        }
        team.advance(25 * MINUTE);
        team.send(0, "retraction", &format!("<retract xmlns='{}' id='fire'/>", ns::RETRACT));
        team.advance(45 * MINUTE);
        team.assert_pages(&[1, 2, 3, 4]);
    }
}

#[test]
fn only_the_resolution_on_its_own_site_stops_an_alert_on_all_sites() {
    let mut team = chain(0);
    team.report(2, "DiskFull", Status::Paging);
    team.advance(MINUTE / 2);
    team.report(0, "DiskFull", Status::Resolved);
    team.advance(MINUTE);
    team.assert_pages(&[1, 2]);
    team.restart(2);
    team.advance(MINUTE);
    team.report(2, "DiskFull", Status::Resolved);
    team.advance(20 * MINUTE);
    team.assert_pages(&[1, 2]);
}

#[test]
fn acknowledgement_on_one_site_silences_an_alert_on_all_sites_until_it_is_withdrawn() {
    let mut team = chain(0);
    team.report(2, "DiskFull", Status::Paging);
    team.advance(MINUTE / 2);
    let id = team.shown(0, "DiskFull is Paging").remove(0);
    team.react(0, &id, &["✅"]);
    team.advance(MINUTE / 4);
    team.restart(2);
    team.advance(200 * MINUTE);
    team.report(2, "DiskFull", Status::Paging);
    team.advance(2 * MINUTE);
    team.assert_pages(&[1]);

    team.react(0, &id, &[]);
    team.advance(MINUTE / 2);
    team.assert_pages(&[1, 1]);
}

#[test]
fn hidden_parts_and_marks_reach_every_site() {
    let summarised = PeerConfig { presence_summary: true, ..PeerConfig::default() };
    let limits = PeerLimits { bytes_per_second: Some(2000), stanzas_per_second: Some(4), ..PeerLimits::default() };
    for (shape, peer) in [
        (Shape::Chain, summarised),
        (Shape::Chain, PeerConfig { limits, ..PeerConfig::default() }),
        (Shape::Replicas, PeerConfig::default()),
        (Shape::Equal, PeerConfig::default()),
    ] {
        let mut team = Team::start(shape, &[1; 3], Links::Jittery, peer, 0);
        team.report_group(2, "DiskFull", 200, Status::Paging);
        team.report_group(0, "DiskSlow", 100, Status::Quiet);
        team.advance(MINUTE * 5 / 6);
        team.assert_open([200, 0, 100]);
        for (site, mark, expected) in [(0, "acknowledged", [199, 1, 100]), (2, "closed", [198, 1, 100])] {
            team.mark(site, mark);
            team.advance(5 * SECOND);
            team.assert_open(expected);
        }
        team.report_group(2, "DiskFull", 200, Status::Resolved);
        team.advance(MINUTE);
        team.assert_open([0, 0, 100]);
        assert!((0..3).all(|site| team.shown(site, "DiskFull is Paging").len() == 1), "{shape:?}");
    }
}

#[test]
fn resolution_on_a_rebuilt_site_stops_the_pages_on_all_sites() {
    for (shape, pause) in [(Shape::Chain, MINUTE), (Shape::Equal, MINUTE), (Shape::Equal, SECOND / 100)] {
        let mut team = Team::new(shape, 0);
        team.report(2, "DiskFull", Status::Paging);
        team.advance(6 * MINUTE);
        team.chat(0, 5);
        team.advance(SECOND);
        team.replace_store(2, Model::default());
        team.advance(pause);
        team.report(2, "DiskFull", Status::Resolved);
        let before = team.pages(2);
        team.advance(90 * MINUTE);
        team.assert_open([0; 3]);
        assert_eq!([0, 1, 2].map(|site| team.pages(site)), [vec![1, 2, 3], vec![1, 2, 3], before], "{shape:?}");
    }
}

#[test]
fn rebuilt_site_pages_only_for_the_recovered_alerts_that_are_open() {
    let mut team = Team::new(Shape::Equal, 0);
    team.report_group(0, "DiskFull", 40, Status::Paging);
    team.report(2, "FanStopped", Status::Paging);
    team.report(1, "LinkDown", Status::Paging);
    for _ in 0..30 {
        team.chat(0, 10);
        team.advance(10 * SECOND);
    }
    team.report_group(0, "DiskFull", 40, Status::Resolved);
    team.report(2, "FanStopped", Status::Resolved);
    team.advance(SECOND);
    team.chat(0, 5);
    team.advance(SECOND);
    team.replace_store(2, Model::default());
    team.sites[2].pushes.clear();
    team.run_until(MINUTE, |team| !team.pages(2).is_empty());
    team.assert_open([1, 0, 0]);
    let page = team.sites[2].pushes.iter().find(|request| request.due.is_some()).unwrap();
    assert!(page.notification.text.starts_with("LinkDown") && page.notification.count == 1, "{page:?}");
}

#[test]
fn site_that_is_restored_from_a_backup_made_during_a_page_does_not_page_again() {
    // Only equal sites fetch their own lost entries without an administrator.
    for (shape, restored, acknowledging) in
        [(Shape::Chain, 2, 0), (Shape::Chain, 0, 2), (Shape::Equal, 2, 0), (Shape::Equal, 2, 2), (Shape::Equal, 0, 0)]
    {
        let mut team = Team::new(shape, 0);
        team.report(1, "DiskFull", Status::Paging);
        team.advance(10 * SECOND);
        let backup = team.back_up(restored);
        team.chat(acknowledging, 20);
        team.mark(acknowledging, "acknowledged");
        team.advance(20 * MINUTE);
        team.replace_store(restored, backup);
        team.advance(90 * MINUTE);
        team.assert_open([0, 1, 0]);
        team.assert_pages(&[1]);
    }
}

#[test]
fn restart_delays_a_due_page_only_briefly_if_the_peers_are_unreachable() {
    let mut team = Team::new(Shape::Equal, 0);
    team.report(2, "DiskFull", Status::Paging);
    team.advance(10 * SECOND);
    team.offline.insert(2);
    team.sites[2].crash();
    team.advance(2 * MINUTE);
    team.restart(2);
    team.run_until(31 * SECOND, |team| team.pages(2) == [1, 2]);
}

#[test]
fn nobody_is_paged_for_what_has_ended_during_an_outage() {
    // The last case has a relay between the returning site and the far one.
    for (shape, absent, origin) in [
        (Shape::Chain, 2, 0),
        (Shape::Replicas, 2, 0),
        (Shape::Equal, 2, 0),
        (Shape::Equal, 2, 2),
        (Shape::Chain, 0, 0),
    ] {
        let mut team = Team::new(shape, 0);
        team.isolate(absent);
        team.report(origin, "FanStopped", Status::Paging);
        team.mark(origin, "acknowledged");
        team.report_group(origin, "DiskFull", 40, Status::Paging);
        for _ in 0..60 {
            team.chat(origin, 10);
            team.advance(10 * SECOND);
        }
        team.report_group(origin, "DiskFull", 40, Status::Resolved);
        team.advance(MINUTE);
        team.sites.iter_mut().for_each(|site| site.pushes.clear());
        team.offline.clear();
        team.advance(30 * MINUTE);
        team.assert_open([0, 1, 0]);
        team.assert_pages(&[]);
    }
}

#[test]
fn one_acknowledgement_covers_an_alert_that_was_posted_to_two_equal_sites() {
    // Each site has a message of its own, and a replica of the sender repeats the notification.
    for message in 0..2 {
        let mut team = Team::new(Shape::Equal, 0);
        for site in [0, 1, 1] {
            team.report(site, "DiskFull", Status::Paging);
        }
        team.advance(10 * SECOND);
        team.assert_open([1, 0, 0]);
        let ids = team.shown(2, "DiskFull is Paging");
        assert_eq!(ids.len(), 2);
        team.react(2, &ids[message], &["✅"]);
        team.advance(30 * MINUTE);
        team.assert_open([0, 1, 0]);
        team.assert_pages(&[1]);

        team.report(0, "DiskFull", Status::Resolved);
        team.advance(MINUTE);
        team.assert_open([0, 1, 0]);
        team.report(1, "DiskFull", Status::Resolved);
        team.advance(MINUTE);
        team.assert_open([0; 3]);
    }
}

#[test]
fn acknowledgement_counts_on_a_site_that_has_the_message_under_another_id() {
    for is_alert in [true, false] {
        let mut team = Team::new(Shape::Chain, 0);
        // The relay cannot keep an id that the origin has not issued, and assigns its own.
        team.strip = Some(" by='tea@rooms.s0.lit'");
        let body = if is_alert { "DiskFull is Paging" } else { "fire" };
        if is_alert {
            team.report(0, "DiskFull", Status::Paging);
        } else {
            team.send_urgent(0, body);
        }
        team.advance(10 * SECOND);
        let [own, other] = [0, 2].map(|site| team.shown(site, body).remove(0));
        assert_ne!(own, other);
        team.react(2, &other, &["👍"]);
        team.advance(30 * MINUTE);
        team.assert_pages(&[1]);
    }
}
