//! Tests that both directions of a link catch up at once.

use std::time::Duration;

use warren_testkit::memory::Links;

use crate::federation::link::{DOWNSTREAM, HOUR, Sites, UPSTREAM, slow_peer};

/// Two sites on a link of 1,200 bit/s that has just returned. Each has a backlog of this many messages.
fn after_outage(backlogs: [usize; 2]) -> Sites {
    let links = Links::Compact { bits_per_second: 1200, round_trip: Duration::from_secs(2) };
    let mut sites = Sites::new(&slow_peer(), links, &["tea".to_owned()]);
    sites.join(UPSTREAM, "tea", 0);
    sites.join(DOWNSTREAM, "tea", 0);
    sites.run(Duration::from_mins(2));
    sites.disconnect(&[UPSTREAM, DOWNSTREAM]);
    for (site, backlog) in backlogs.into_iter().enumerate() {
        for n in 0..backlog {
            sites.send(site, "tea", &n.to_string());
        }
    }
    sites.received = Default::default();
    sites.run_until(HOUR, |sites| sites.received.iter().any(|bodies| !bodies.is_empty()));
    sites
}

/// Returns the time until each site has received the other's backlog, once and in order.
fn finish(sites: &mut Sites, backlogs: [usize; 2]) -> Duration {
    let expected = [DOWNSTREAM, UPSTREAM].map(|from| (0..backlogs[from]).map(|n| n.to_string()).collect::<Vec<_>>());
    sites.run_until(HOUR, |sites| sites.received == expected)
}

#[test]
fn backlog_does_not_delay_the_opposite_direction() {
    for (backlogs, idle) in [([300, 0], DOWNSTREAM), ([0, 300], UPSTREAM)] {
        let mut sites = after_outage(backlogs);
        sites.send(idle, "tea", "live");
        sites.run_until(Duration::from_secs(4), |sites| sites.received[1 - idle] == ["live"]);
    }
}

#[test]
fn two_backlogs_take_hardly_longer_than_one() {
    let [one, two] = [[400, 0], [400, 400]].map(|backlogs| {
        let mut sites = after_outage(backlogs);
        let time = finish(&mut sites, backlogs);
        assert_eq!([UPSTREAM, DOWNSTREAM].map(|site| sites.count_sent(site, "<body")), backlogs);
        time
    });
    assert!(two < one + one / 10, "{two:?} for both directions, and {one:?} for one");
}

#[test]
fn interrupted_backlogs_arrive_once_and_in_order() {
    let mut sites = after_outage([200, 200]);
    for _ in 0..3 {
        sites.run(Duration::from_secs(25));
        sites.close_connection(UPSTREAM, DOWNSTREAM);
    }
    finish(&mut sites, [200, 200]);
}
