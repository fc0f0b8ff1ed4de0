//! Silence is an alert. `SEED=7` runs only that seed and prints a trace, and `SEEDS=300` runs that many.

mod clusters;
mod ringing;

use std::time::Duration;

use warren_model::{Heartbeat, UnixMs};
use warren_node::admin::Status;
use warren_room::protocol;
use warren_room::timeline::Timeline;
use warren_xmpp::ns;

use self::clusters::{Clusters, MINUTE, SECOND, isolated, silent};
use super::world::{domain, room};

/// From a silent loss until the page.
const DETECTION: Duration = Duration::from_secs(20);
const NOTHING: [String; 0] = [];

/// Runs `test` with each of the three sites as the affected one, followed by the other two.
fn for_each_seed(test: impl Fn(&mut Clusters, [usize; 3])) {
    let number = |name| std::env::var(name).ok().map(|value| value.parse::<u64>().unwrap());
    let first = number("SEED");
    let count = number("SEEDS").unwrap_or(if first.is_some() { 1 } else { 3 });
    for seed in (first.unwrap_or(0)..).take(count.try_into().unwrap()) {
        println!("SEED={seed}");
        test(&mut Clusters::running(seed), [0, 1, 2].map(|offset| usize::try_from((seed + offset) % 3).unwrap()));
    }
}

/// All alerts end within a minute, and `opened` are the only ones that there have been.
#[track_caller]
fn expect_end(clusters: &mut Clusters, opened: &[String]) {
    clusters.run_until(MINUTE, |clusters| clusters.all_list(&NOTHING));
    clusters.run(3 * MINUTE);
    assert!(clusters.all_list(&NOTHING));
    assert_eq!(clusters.opened(), opened);
}

#[test]
fn lost_site_or_stalled_store_pages_once_within_twenty_seconds() {
    for fail in [Clusters::lose, Clusters::stall_store] {
        for_each_seed(|clusters, [lost, a, b]| {
            fail(clusters, lost);
            clusters.run_until(DETECTION, |clusters| clusters.first_pages(a) > 0 && clusters.first_pages(b) > 0);
            clusters.run(3 * MINUTE);
            assert!(clusters.all_list(&[silent(lost)]));
            assert_eq!([a, b].map(|site| clusters.first_pages(site)), [1, 1]);
            clusters.restart(lost);
            expect_end(clusters, &[silent(lost)]);
            assert_eq!(clusters.count_logged(a, "[RESOLVED]"), 1);
        });
    }
}

#[test]
fn other_sites_are_connected_when_they_page_for_a_stalled_store() {
    for_each_seed(|clusters, [stalled, a, b]| {
        clusters.stall_store(stalled);
        clusters.run_until(DETECTION, |clusters| clusters.first_pages(a) + clusters.first_pages(b) > 0);
        clusters.post(a, &[("DiskFull", Status::Quiet)]);
        clusters.run_until(2 * SECOND, |clusters| clusters.open(b).iter().any(|name| name == "DiskFull"));
    });
}

#[test]
fn stopped_alertmanager_opens_one_alert_after_the_timeout() {
    for_each_seed(|clusters, [site, other, _]| {
        clusters.without_alertmanager.insert(site);
        clusters.run(MINUTE);
        // Alertmanager resolves the heartbeat when it loses Prometheus.
        clusters.post(site, &[("Watchdog", Status::Resolved)]);
        assert_eq!(clusters.opened(), NOTHING);
        clusters.run_until(MINUTE, |clusters| clusters.all_list(&[silent(site)]));
        assert!(clusters.describe(other)[0].1.contains("alerts no longer receives Watchdog"));
        assert_eq!(clusters.missing_heartbeats(site), ["alerts"]);
        assert_eq!(clusters.missing_heartbeats(other), NOTHING);

        clusters.restart(site);
        clusters.run(3 * MINUTE);
        assert!(clusters.all_list(&[silent(site)]));
        assert_eq!(clusters.first_pages(other), 1);
        clusters.without_alertmanager.clear();
        expect_end(clusters, &[silent(site)]);
        assert_eq!(clusters.missing_heartbeats(site), NOTHING);
    });
}

#[test]
fn alert_outlasts_a_rebuild_until_the_heartbeat_returns() {
    for_each_seed(|clusters, [lost, other, _]| {
        clusters.network.clock_offsets[lost] += 60 * MINUTE;
        clusters.restart(lost);
        clusters.run(MINUTE);
        clusters.lose(lost);
        clusters.run(3 * MINUTE);
        clusters.without_alertmanager.insert(lost);
        // The new cluster's clock is behind the old one's.
        clusters.network.clock_offsets[lost] = Duration::ZERO;
        clusters.rebuild(lost);
        clusters.run(4 * MINUTE);
        assert!(clusters.all_list(&[silent(lost)]));
        assert!(clusters.describe(other)[0].1.contains("no longer receives Watchdog"));
        clusters.without_alertmanager.clear();
        expect_end(clusters, &[silent(lost)]);
    });
}

#[test]
fn alert_ends_although_its_watchers_were_rebuilt_or_are_gone() {
    for_each_seed(|clusters, [lost, a, b]| {
        clusters.lose(lost);
        clusters.run(MINUTE);
        clusters.stop(a);
        clusters.run(5 * SECOND);
        clusters.rebuild(a);
        clusters.run(2 * MINUTE);
        assert!(clusters.all_list(&[silent(lost)]));
        clusters.stop(b);
        clusters.restart(lost);
        clusters.run_until(2 * MINUTE, |clusters| clusters.all_list(&[silent(b)]));
        clusters.restart(b);
        let mut opened = [silent(lost), silent(b)];
        opened.sort();
        expect_end(clusters, &opened);
    });
}

#[test]
fn restarts_open_nothing() {
    for_each_seed(|clusters, sites| {
        for site in sites {
            clusters.stop(site);
            clusters.run(40 * SECOND);
            clusters.restart(site);
            clusters.run(5 * SECOND);
        }
        for site in sites {
            clusters.network.sites[site].crash();
            clusters.run(8 * SECOND);
            clusters.restart(site);
            clusters.run(MINUTE);
        }
        for site in sites {
            clusters.lose(site);
        }
        clusters.run(10 * MINUTE);
        for site in sites {
            clusters.restart(site);
            clusters.run(15 * SECOND);
        }
        expect_end(clusters, &NOTHING);
    });
}

#[test]
fn announced_stop_without_a_return_pages_within_a_minute() {
    for_each_seed(|clusters, [stopped, other, _]| {
        clusters.stop(stopped);
        clusters.run_until(MINUTE, |clusters| clusters.first_pages(other) > 0);
        clusters.restart(stopped);
        expect_end(clusters, &[silent(stopped)]);
    });
}

#[test]
fn cut_link_and_lost_pulses_open_nothing() {
    for_each_seed(|clusters, [a, b, _]| {
        clusters.network.cut(a, b, 3 * MINUTE);
        clusters.run(4 * MINUTE);
        // A real link repeats a lost packet. This one loses about 5 % of the pulses for good.
        for _ in 0..600 {
            if clusters.network.rng.below(10) == 0 {
                clusters.network.lose = Some("<pulse");
            }
            clusters.run(SECOND);
        }
        assert_eq!(clusters.opened(), NOTHING);
    });
}

#[test]
fn site_that_reaches_nobody_says_so_and_nobody_is_paged_at_its_return() {
    for_each_seed(|clusters, sites @ [alone, a, b]| {
        clusters.network.offline.insert(alone);
        clusters.run_until(DETECTION, |clusters| sites.iter().all(|site| clusters.first_pages(*site) > 0));
        clusters.run(2 * MINUTE);
        assert_eq!(clusters.open(alone), [isolated(alone)]);
        assert_eq!([clusters.open(a), clusters.open(b)], [[silent(alone)], [silent(alone)]]);
        clusters.network.offline.clear();
        expect_end(clusters, &[silent(alone), isolated(alone)]);
        assert_eq!(sites.map(|site| clusters.first_pages(site)), [1; 3]);
    });
}

#[test]
fn closed_alert_stays_closed_until_the_next_outage() {
    let mut clusters = Clusters::running(0);
    clusters.lose(0);
    clusters.run(MINUTE);
    clusters.close(1);
    expect_end(&mut clusters, &[silent(0)]);
    clusters.restart(0);
    clusters.run(MINUTE);
    clusters.lose(0);
    clusters.run_until(DETECTION, |clusters| clusters.all_list(&[silent(0)]));
}

#[test]
fn heartbeat_posts_no_message_and_hides_no_other_alert() {
    let mut clusters = Clusters::running(0);
    assert_eq!(clusters.count_logged(0, "from Alertmanager") + clusters.count_logged(0, ns::WARREN_ALERTS), 0);
    clusters.post(0, &[("DiskFull", Status::Quiet), ("Watchdog", Status::Quiet)]);
    assert_eq!(clusters.open(0), ["DiskFull"]);
    clusters.post(0, &[("Watchdog", Status::Quiet)]);
    assert_eq!(clusters.open(0), NOTHING);
    assert_eq!(clusters.count_logged(0, "from Alertmanager"), 1);
}

#[test]
fn heartbeat_that_has_never_arrived_shows_only_in_the_status() {
    let mut clusters = Clusters::new(3, 0);
    clusters.without_alertmanager.insert(1);
    clusters.run(5 * MINUTE);
    assert_eq!([0, 1].map(|site| clusters.missing_heartbeats(site).len()), [0, 1]);
    assert_eq!(clusters.opened(), NOTHING);
    clusters.lose(1);
    clusters.run_until(DETECTION, |clusters| clusters.all_list(&[silent(1)]));
    clusters.restart(1);
    expect_end(&mut clusters, &[silent(1)]);
}

#[test]
fn single_site_reports_its_own_heartbeat_until_the_manifest_drops_it() {
    let mut clusters = Clusters::new(1, 0);
    assert_eq!(clusters.missing_heartbeats(0), ["alerts"]);
    clusters.run(MINUTE);
    clusters.without_alertmanager.insert(0);
    clusters.restart(0);
    // Only the site's own timers may load the room.
    clusters.network.advance(3 * MINUTE);
    assert_eq!(clusters.first_pages(0), 1);
    assert_eq!(clusters.open(0), ["rooms.s0.lit is silent"]);
    clusters.configure(0, None);
    assert_eq!(clusters.open(0), NOTHING);
}

#[test]
fn rollout_that_removes_and_adds_the_heartbeat_opens_nothing() {
    let mut clusters = Clusters::running(0);
    clusters.configure(0, None);
    clusters.network.on(1, |site, now| site.declare(&room(1), None, now));
    clusters.network.advance(MINUTE);
    assert_eq!(clusters.open(2), NOTHING);
    for site in [1, 0] {
        clusters.configure(site, Some(Heartbeat::default()));
    }
    expect_end(&mut clusters, &NOTHING);
    clusters.lose(0);
    clusters.run_until(DETECTION, |clusters| clusters.all_list(&[silent(0)]));
}

#[test]
fn site_with_another_protocol_number_opens_nothing() {
    let mut clusters = Clusters::running(0);
    clusters.lose(0);
    for site in [1, 2] {
        let feature = protocol::feature(protocol::NUMBER + 1);
        let query = format!("<query xmlns='{}'><feature var='{feature}'/></query>", ns::DISCO_INFO);
        let addresses = format!("from='{}' to='{}'", domain(0), domain(site));
        clusters.network.inject(site, &format!("<iq type='result' id='protocol' {addresses}>{query}</iq>"));
    }
    expect_end(&mut clusters, &NOTHING);
}

#[test]
fn alerts_match_the_lost_sites_after_random_faults() {
    for_each_seed(|clusters, [lost, ..]| {
        for _ in 0..8 {
            clusters.network.inject_random_fault();
            let pause = Duration::from_secs(clusters.network.rng.below(45));
            clusters.run(pause);
        }
        clusters.run(3 * MINUTE);
        assert!(clusters.all_list(&NOTHING), "{:?}", [0, 1, 2].map(|site| clusters.open(site)));
        clusters.lose(lost);
        clusters.run_until(DETECTION, |clusters| clusters.all_list(&[silent(lost)]));
    });
}

#[test]
fn timeline_dates_the_end_of_a_silence_at_the_return() {
    for_each_seed(|clusters, [lost, watcher, _]| {
        clusters.lose(lost);
        clusters.run(5 * MINUTE);
        clusters.restart(lost);
        expect_end(clusters, &[silent(lost)]);

        let mut timeline = Timeline::new(UnixMs(0), UnixMs(u64::MAX), None);
        for row in clusters.network.room_log(watcher, &room(watcher)) {
            timeline.add(row);
        }
        let (events, _) = timeline.finish();
        let times: Vec<_> = events.iter().filter(|it| it.text.contains(&silent(lost))).map(|it| it.time).collect();
        let [start, end] = times[..] else { panic!("{events:?}") };
        // The clocks differ by up to a minute.
        assert!(end.since(start) > 3 * MINUTE, "{events:?}");
    });
}
