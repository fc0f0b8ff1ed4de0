//! The narrow simulator: one room on three or four sites, through outages, losses of data and recoveries, or through
//! deliberate deletions and withdrawals. Some plans add alerts or hand-overs. One oracle judges the result. A failing plan is shrunk and
//! printed, and belongs in `regressions` once it passes.
//!
//! `SEED=7` runs that seed, and traces the shrunk plan if it fails. `SEEDS=800` runs 800 seeds, starting at `SEED` or 0.
//! `SHRINK=0` shrinks no plan, and traces the whole plan of a single seed. With an odd seed, the short logs behave
//! like long ones in a comparison.

mod alerts;
mod deliberate;
mod equal;
mod failover;
mod fleet;
mod on_call;
mod oracle;
mod plan;
mod regressions;

use std::collections::BTreeMap;
use std::panic::catch_unwind;

use fleet::Fleet;
use oracle::{Excuse, Failure};
use plan::Plan;
use warren_room::FaultInjection;

/// Shrinking takes a hundred runs, and the first few failures of a kind usually show every cause.
const MAX_SHRUNK_FAILURES: u64 = 4;

fn run(plan: &Plan, is_traced: bool) -> Result<Vec<Excuse>, Failure> {
    run_with_faults(plan, FaultInjection::default(), is_traced)
}

fn run_with_faults(plan: &Plan, faults: FaultInjection, is_traced: bool) -> Result<Vec<Excuse>, Failure> {
    let judge = || {
        let mut fleet = Fleet::with_faults(plan.shape, faults);
        fleet.network.verbose = is_traced;
        plan.steps.iter().for_each(|step| fleet.perform(*step));
        let result = oracle::judge(&mut fleet);
        fleet.alerts.failure.map_or(result, Err)
    };
    catch_unwind(judge).unwrap_or_else(|_| Err(Failure { kind: "panic", details: String::new() }))
}

#[test]
fn every_site_ends_with_what_any_site_has_kept() {
    run_seeds(Plan::draw);
}

#[test]
fn every_equal_site_does_so_without_an_administrator() {
    run_seeds(Plan::draw_equal);
}

#[test]
fn every_site_pages_for_the_open_critical_alerts_that_it_has() {
    run_seeds(Plan::draw_alerts);
}

#[test]
fn every_site_ends_with_the_same_person_on_call() {
    run_seeds(Plan::draw_hand_overs);
}

fn run_seeds(draw: fn(u64) -> Plan) {
    let env_number = |name: &str| std::env::var(name).ok().and_then(|number| number.parse::<u64>().ok());
    let first = env_number("SEED");
    let count = env_number("SEEDS").unwrap_or(if first.is_some() { 1 } else { 30 });
    let max_shrunk = env_number("SHRINK").unwrap_or(MAX_SHRUNK_FAILURES);
    let mut excuses = BTreeMap::<Excuse, u64>::new();
    let mut failures = BTreeMap::<&str, Vec<u64>>::new();
    for seed in (0..count).map(|number| first.unwrap_or_default() + number) {
        let plan = draw(seed);
        let faults = FaultInjection { small_archive_blocks: seed % 2 == 1, ..FaultInjection::default() };
        let run = |plan: &Plan, is_traced| run_with_faults(plan, faults, is_traced);
        match run(&plan, count == 1 && max_shrunk == 0) {
            Ok(used) => used.into_iter().for_each(|excuse| *excuses.entry(excuse).or_default() += 1),
            Err(failure @ Failure { kind, .. }) => {
                println!("seed {seed}, {:?}: {failure:?}", plan.shape);
                failures.entry(kind).or_default().push(seed);
                if failures[kind].len() as u64 <= max_shrunk {
                    let short = plan.shrink(|plan| run(plan, false).is_err_and(|it| it.kind == kind));
                    println!("seed {seed}: {:?}\n{short:?}", run(&short, count == 1));
                }
            }
        }
    }
    warren_testkit::figure!("{count} seeds, excuses: {excuses:?}");
    assert!(failures.is_empty(), "{failures:?}");
    for (excuse, seeds) in excuses {
        // The margin lets a short run use an excuse more often than its average.
        assert!(seeds <= 5 + count * excuse.ceiling_percent() / 100, "{excuse:?} in {seeds} of {count} seeds");
    }
}
