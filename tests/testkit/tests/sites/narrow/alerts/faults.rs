//! Deliberate faults of the rooms, each of which the oracle must find among the first seeds.

use warren_room::FaultInjection;

use crate::narrow::plan::Plan;
use crate::narrow::run_with_faults;

const MAX_SEEDS: u64 = 30;

#[track_caller]
fn check(faults: FaultInjection, expected: &str) {
    let run = |seed| run_with_faults(&Plan::draw_alerts(seed), faults, false);
    assert!((0..MAX_SEEDS).any(|seed| run(seed).is_err_and(|failure| failure.kind == expected)));
}

#[test]
fn oracle_finds_a_recovery_that_opens_no_alert() {
    check(FaultInjection { recovered_alerts_ignored: true, ..FaultInjection::default() }, "list differs from the log");
}

#[test]
fn oracle_finds_a_page_after_the_end() {
    check(FaultInjection { pages_never_stop: true, ..FaultInjection::default() }, "page without an open alert");
}

#[test]
fn oracle_finds_a_page_that_an_outage_of_the_push_service_has_lost() {
    check(FaultInjection { failed_pages_dropped: true, ..FaultInjection::default() }, "page missing");
}
