//! Storms and backlogs on a link of 1,200 bit/s between a hub and a ship.

use std::time::Duration;

use warren_model::PeerConfig;
use warren_node::admin::Status;
use warren_testkit::memory::Links;

use super::team::{MINUTE, SECOND, Shape, Team};
use crate::federation::link::slow_peer;

const HUB: usize = 0;
const SHIP: usize = 1;
const STORM: usize = 1000;
/// The simulated link assumes that XML shrinks to an eighth. The compact encoding shrinks alerts to about half.
const COMPACT: usize = 1200 * 2 / 8;
const PLAIN: usize = 1200 / 8;

fn connect(bits_per_second: usize, peer: PeerConfig) -> Team {
    Team::start(Shape::Chain, &[1, 1], Links::Compact { bits_per_second, round_trip: 2 * SECOND }, peer, 0)
}

fn bytes_sent(team: &Team) -> usize {
    team.sent[HUB].iter().map(|stanza| stanza.content.bytes().len()).sum()
}

/// Posts each alert in a notification of its own, within a minute.
fn storm(team: &mut Team, status: Status) {
    for group in 0..STORM {
        team.report(HUB, &format!("DiskFull{group}"), status);
        if group % 20 == 0 {
            team.advance(SECOND);
        }
    }
}

/// The slowest of several urgent messages, which meet the link in different phases.
fn urgent_delay(team: &mut Team) -> Duration {
    let delays = (0..7).map(|number| {
        let text = format!("Man overboard {number}");
        team.send_urgent(HUB, &text);
        let delay = team.run_until(5 * MINUTE, |team| !team.shown(SHIP, &text).is_empty());
        team.advance(SECOND * (13 + number));
        delay
    });
    delays.max().unwrap()
}

#[test]
fn storm_delays_an_urgent_message_by_at_most_30_seconds_and_travels_about_once() {
    for (rate, status) in [(COMPACT, Status::Paging), (COMPACT, Status::Quiet), (PLAIN, Status::Paging)] {
        let mut team = connect(rate, slow_peer());
        team.clear_traffic();
        storm(&mut team, status);
        let delay = urgent_delay(&mut team);
        let case = format!("{rate} bit/s, {status:?}");
        assert!(team.count_sent(HUB, "<alert ") < STORM, "{case}: the storm has ended during the measurement");
        assert!(delay <= 30 * SECOND, "{case}: {delay:?}");

        let expected = team.open(HUB);
        assert!(expected.iter().sum::<usize>() >= STORM);
        team.run_until(90 * MINUTE, |team| team.open(SHIP) == expected);
        team.advance(30 * MINUTE);
        let copies = team.count_sent(HUB, "<alert ");
        let bytes = bytes_sent(&team);
        assert!(copies <= STORM * 11 / 10 && bytes <= STORM * 400, "{case}: {copies} alerts in {bytes} bytes");
    }
}

#[test]
fn critical_alert_its_marks_and_its_resolution_pass_a_storm_of_warnings() {
    for live_first in [false, true] {
        let mut team = connect(COMPACT, PeerConfig { live_first, ..slow_peer() });
        storm(&mut team, Status::Quiet);
        let expect = |team: &mut Team, paging: usize, acknowledged: usize| {
            team.run_until(MINUTE, |team| team.open(SHIP)[..2] == [paging, acknowledged]);
        };
        team.report_group(HUB, "FanStopped", 12, Status::Paging);
        expect(&mut team, 12, 0);
        assert!(!team.pages(SHIP).is_empty());
        team.mark(HUB, "acknowledged");
        expect(&mut team, 11, 1);
        team.mark(HUB, "closed");
        expect(&mut team, 10, 1);
        team.report_group(HUB, "FanStopped", 12, Status::Resolved);
        expect(&mut team, 0, 0);
        assert!(team.open(SHIP)[2] < STORM);
    }
}

#[test]
fn new_critical_alert_passes_a_storm_of_critical_ones() {
    let mut team = connect(COMPACT, slow_peer());
    storm(&mut team, Status::Paging);
    team.advance(10 * SECOND);
    team.report(HUB, "FanStopped", Status::Paging);
    team.run_until(MINUTE, |team| !team.shown(SHIP, "FanStopped is Paging").is_empty());
    assert!(team.open(SHIP)[0] < STORM / 2);
}

#[test]
fn returning_ship_pages_at_once_for_the_open_alert_and_never_for_the_ended_ones() {
    let mut team = connect(COMPACT, slow_peer());
    team.offline.insert(SHIP);
    team.close_connection(HUB, SHIP);
    team.advance(MINUTE);
    // The open alert is the first entry of the backlog, where it has nothing to overtake.
    team.report(HUB, "LinkDown", Status::Paging);
    team.report(HUB, "DiskFull", Status::Paging);
    team.send_urgent(HUB, "Man overboard");
    for _ in 0..15 {
        team.chat(HUB, 10);
        team.advance(10 * SECOND);
    }
    team.report(HUB, "DiskFull", Status::Resolved);
    team.send(HUB, "retraction", "<retract xmlns='urn:xmpp:message-retract:1' id='Man overboard'/>");
    team.restart(HUB);
    team.offline.clear();
    team.run_until(3 * MINUTE, |team| !team.pages(SHIP).is_empty());
    assert!(team.shown(SHIP, "Generator two is running hot").len() < 20);
    team.advance(30 * MINUTE);
    assert_eq!(team.open(SHIP), [1, 0, 0]);
    for page in team.sites[SHIP].pushes.iter().filter(|request| request.due.is_some()) {
        assert!(page.notification.text.starts_with("LinkDown") && page.notification.count == 1, "{page:?}");
    }
}
