//! A phone that all sites have rings once while they are connected, and twice rather than never while they are not.

use std::time::Duration;

use super::clusters::{Clusters, MINUTE, SECOND};
use super::{DETECTION, for_each_seed};

type Step = fn(&mut Clusters, usize);

const ALERT: &str = "DiskFull";
/// The last of three sites has had its turn by then.
const ALL_TURNS: Duration = Duration::from_secs(15);

#[test]
fn each_attempt_rings_once_whichever_sites_report_the_alert() {
    for_each_seed(|clusters, sites| {
        clusters.share_phone();
        let reporters = &sites[..=clusters.network.rng.index(sites.len())];
        for site in reporters {
            clusters.fire(*site, ALERT);
            clusters.pause();
        }
        clusters.run(6 * MINUTE);
        assert_eq!(clusters.rings(ALERT), [1, 1, 1]);
    });
}

#[test]
fn site_whose_push_service_is_down_leaves_the_ring_to_one_other() {
    for_each_seed(|clusters, [failing, ..]| {
        clusters.share_phone();
        clusters.network.sites[failing].push_retry_after = Some(2 * SECOND);
        let reporter = clusters.network.rng.index(3);
        clusters.fire(reporter, ALERT);
        clusters.run(ALL_TURNS);
        assert_eq!(clusters.rings(ALERT), [1]);
        clusters.network.sites[failing].push_retry_after = None;
        clusters.run(2 * MINUTE);
        assert_eq!(clusters.rings(ALERT), [1, 1]);
    });
}

#[test]
fn alert_rings_during_a_failure_and_only_once_after_the_return() {
    let failures: [(Step, Step); 3] = [
        (Clusters::lose, Clusters::restart),
        (Clusters::lose, Clusters::rebuild),
        (Clusters::stall_store, Clusters::restart),
    ];
    for (fail, repair) in failures {
        for_each_seed(|clusters, [failing, reporter, _]| {
            clusters.share_phone();
            fail(clusters, failing);
            let delay = Duration::from_secs(clusters.network.rng.below(DETECTION.as_secs()));
            clusters.run(delay);
            clusters.fire(reporter, ALERT);
            clusters.run_until(ALL_TURNS, |clusters| !clusters.rings(ALERT).is_empty());
            clusters.run(2 * MINUTE);
            let before = clusters.rings(ALERT);
            assert!(matches!(before[..], [1 | 2, 1]), "{before:?}");

            repair(clusters, failing);
            clusters.run(4 * MINUTE);
            assert_eq!(clusters.rings(ALERT), [before[0], 1, 1]);
        });
    }
}
