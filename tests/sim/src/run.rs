//! Runs one seed and checks its history.

use std::cell::Cell;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Once;

use warren_model::LinkProfile;

use crate::ceilings::Excuses;
use crate::check::{Findings, Violation, check};
use crate::coverage::Coverage;
use crate::fault::{CutCounts, FaultCounts};
use crate::fault_injection::FaultInjection;
use crate::history::direct::DirectCounts;
use crate::plan::Plan;
use crate::trace::Trace;
use crate::user_action::ActionCounts;
use crate::world::World;

/// The result of running one seed.
#[derive(Clone, Debug)]
pub struct Outcome {
    /// The seed.
    pub seed: u64,
    /// The violated invariants.
    pub violations: Vec<Violation>,
    /// Number of events processed, excluding periodic ones.
    pub events: u64,
    /// Number of messages that clients sent.
    pub sent: usize,
    /// Number of messages that clients received.
    pub received: usize,
    /// Number of messages that were lost between XMPP servers without Warren noticing. Warren confirms delivery by
    /// pinging the recipient's domain, so it cannot detect a loss between two successful pings
    /// (docs/reference/known-limitations.md).
    pub excused: usize,
    /// Number of clients' occupant lists and subjects that ended up outdated for a reason that Warren cannot detect.
    pub outdated_views: usize,
    /// Number of messages that first reached a client after a later one, because a fault affected their delivery.
    pub late_deliveries: usize,
    /// Number of times that a site logged a message before an older one of the same origin, where that is allowed.
    pub overtakings: usize,
    /// The differences between sites that were excused.
    pub excuses: Excuses,
    /// Number of files that have reached another site, counted once for each site.
    pub file_copies: usize,
    /// Number of messages that the audit has repaired in a swarm run without a loss.
    pub repaired: u64,
    /// Occurrences of each fault at each step.
    pub fault_counts: FaultCounts,
    /// Occurrences of each user action.
    pub action_counts: ActionCounts,
    /// The cuts of the compact link.
    pub cuts: CutCounts,
    /// The situations that the direct users met.
    pub direct: DirectCounts,
    /// The situations of failover and recovery.
    pub coverage: Coverage,
    /// A hash of the run. Equal hashes indicate identical runs.
    pub hash: u64,
    /// The trace, which is empty unless the run was verbose.
    pub lines: Vec<String>,
}

/// Runs a seed. If `verbose` is set, the outcome includes the trace.
pub fn run(seed: u64, injection: Option<FaultInjection>, verbose: bool) -> Outcome {
    run_with_link(seed, LinkProfile::Normal, injection, verbose)
}

/// Like [`run`], with this profile for the link between the sites. A slow profile uses the compact link.
pub fn run_with_link(seed: u64, link: LinkProfile, injection: Option<FaultInjection>, verbose: bool) -> Outcome {
    run_plan(Plan::new(seed).with_link(link), injection, verbose)
}

/// Like [`run`], for a plan that the caller has extended.
pub fn run_plan(plan: Plan, injection: Option<FaultInjection>, verbose: bool) -> Outcome {
    let seed = plan.seed;
    let trace = if verbose { Trace::verbose() } else { Trace::silent() };
    let mut world = World::new(plan, injection, trace);
    // The product panics when one of its internal invariants fails. Report that as a violation of this seed.
    let violations = match catch_silently(|| world.run()) {
        Ok(()) => None,
        Err(panic) => Some(vec![Violation { rule: "panic", details: panic_message(&*panic) }]),
    };
    let findings = if violations.is_some() { Findings::default() } else { check(&world.history) };
    world.coverage.add(&findings.coverage);
    Outcome {
        seed,
        violations: violations.unwrap_or(findings.violations),
        events: world.events,
        sent: world.history.sent.len(),
        received: world.history.receipts.len(),
        excused: findings.excused,
        outdated_views: findings.outdated_views,
        late_deliveries: findings.late_deliveries,
        overtakings: findings.overtakings,
        excuses: findings.excuses,
        file_copies: world.file_copies,
        repaired: world.repaired,
        cuts: world.cuts(),
        direct: world.history.direct.counts,
        hash: world.trace.hash(),
        lines: world.trace.lines().to_vec(),
        fault_counts: world.fault_counts,
        action_counts: world.action_counts,
        coverage: world.coverage,
    }
}

fn panic_message(panic: &(dyn std::any::Any + Send)) -> String {
    let text = panic.downcast_ref::<String>().map(String::as_str);
    text.or_else(|| panic.downcast_ref::<&str>().copied()).unwrap_or("panic without a message").to_owned()
}

/// Catches a panic without printing it, because it is reported as a violation together with its seed. Any other panic,
/// such as a test's failed assertion, is still printed.
fn catch_silently(run: impl FnOnce()) -> std::thread::Result<()> {
    thread_local!(static IS_SILENT: Cell<bool> = const { Cell::new(false) });
    static ONCE: Once = Once::new();
    ONCE.call_once(|| {
        let print = std::panic::take_hook();
        std::panic::set_hook(Box::new(move |panic| {
            if !IS_SILENT.get() {
                print(panic);
            }
        }));
    });
    IS_SILENT.set(true);
    let result = catch_unwind(AssertUnwindSafe(run));
    IS_SILENT.set(false);
    result
}
