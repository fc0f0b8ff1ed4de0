//! Detours through the standby that take too long for the default suite.

use std::collections::BTreeSet;
use std::time::Duration;

use warren_testkit::memory::Links;
use warren_xmpp::Stanza;

use super::fleet::{A, B, Fleet, HUB, STANDBY, assert_has, ops};

/// Sends more messages through the standby than the cache of ids holds. `reconnect` lets the ships return first.
fn check_long_detour(reconnect: impl FnOnce(&mut Fleet)) {
    const MESSAGES: usize = 20_000;
    let mut fleet = Fleet::new();
    fleet.lose_hub();
    for number in 0..MESSAGES {
        fleet.write([A, B][number % 2], "ann", &format!("detour {number}."));
        if number % 10 == 9 {
            fleet.wait(1);
            fleet.clear_traffic();
        }
    }
    fleet.heal(HUB, A);
    fleet.heal(HUB, B);
    reconnect(&mut fleet);
    fleet.reconnect();
    fleet.wait(600);
    fleet.assert_settled();
    for site in [HUB, STANDBY, A, B] {
        let log = fleet.log(site);
        let texts: Vec<_> = log.split("detour ").skip(1).map(|rest| rest.split_once('.').unwrap().0).collect();
        let distinct: BTreeSet<_> = texts.iter().collect();
        assert_eq!([texts.len(), distinct.len()], [MESSAGES; 2], "site {site}");
    }
}

#[test]
fn long_detour_doubles_nothing_although_the_standby_s_backlog_arrives_last() {
    check_long_detour(|fleet| {
        fleet.wait(300);
        assert_has(&fleet.log(HUB), "detour 19999.");
    });
}

#[test]
fn long_detour_doubles_nothing_although_the_standby_s_backlog_passes_that_of_a_slow_ship() {
    check_long_detour(|fleet| {
        fleet.links = Links::Jittery;
        fleet.clear_traffic();
        for step in 0..40_000 {
            fleet.advance(Duration::from_millis(10));
            for (arrival, _) in fleet.wires.entry((A, HUB)).or_default() {
                *arrival = Duration::from_secs(u64::try_from(arrival.as_millis().div_ceil(4000) * 4).unwrap());
            }
            if step % 100 == 0 && fleet.outages.contains_key(&(HUB, STANDBY)) {
                let is_from_ship = |stanza: &&Stanza| stanza.head.from.as_ref().unwrap().to_bare() == ops(A);
                if fleet.carried_to[HUB].iter().filter(is_from_ship).count() > 200 {
                    fleet.heal(HUB, STANDBY);
                }
            }
        }
        assert!(!fleet.outages.contains_key(&(HUB, STANDBY)));
    });
}
