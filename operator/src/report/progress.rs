//! The conditions `Reconciling` and `Stalled`, which Helm 4 and Flux read through the library kstatus.
//!
//! At most one of them is present, because kstatus acts on the first that it finds. Before the operator has written
//! either, kstatus waits because of `status.observedGeneration`, or because of the default `Ready=Unknown`.

use std::time::Duration;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;

use super::Observed;
use crate::conditions::{ConditionStatus, get, is_true, names as n, set_text};
use crate::reason::{Reason, Validation};
use crate::rollout::{HELD_BACK, Rollout};

/// How long a fault must last before it sets `Stalled`, which makes Helm fail at once. The time covers the kubelet's
/// first retry, and the conflicts between objects while a release is being applied.
const STALLED_AFTER: Duration = Duration::from_secs(30);
/// How often an object is reconciled during that time.
pub(super) const POLL_INTERVAL: Duration = Duration::from_secs(10);

/// Sets or removes both conditions. The conditions that `Ready` summarises must be up to date.
pub(super) fn set_progress(observed: &Observed<'_>, conditions: &mut Vec<Condition>) {
    let generation = observed.generation();
    let obstacles = obstacles(observed, conditions);
    let obstacle = obstacles.iter().find(|(reason, _)| is_fault(reason)).or(obstacles.first());
    let Some((reason, message)) = obstacle else {
        return conditions.retain(|c| c.type_ != n::RECONCILING && c.type_ != n::STALLED);
    };
    let is_same = |c: &Condition| c.observed_generation == Some(generation) && is_fault(&c.reason) == is_fault(reason);
    let has_lasted = |c: &Condition| c.last_transition_time.0 + STALLED_AFTER <= observed.now.0;
    let is_lasting = get(conditions, n::STALLED).is_some_and(is_same)
        || get(conditions, n::RECONCILING).is_some_and(|c| is_same(c) && has_lasted(c));
    let is_stalled = is_fault(reason) && is_lasting;
    let (type_, other) = if is_stalled { (n::STALLED, n::RECONCILING) } else { (n::RECONCILING, n::STALLED) };
    // Replacing the condition makes its transition time that of the fault.
    conditions.retain(|c| c.type_ != other && (c.type_ != type_ || is_same(c)));
    set_text(conditions, type_, (ConditionStatus::True, reason, message), generation, &observed.now);
}

/// Whether the object becomes `Stalled` unless something changes.
pub(super) fn is_stalling(conditions: &[Condition]) -> bool {
    get(conditions, n::RECONCILING).is_some_and(|reconciling| is_fault(&reconciling.reason))
}

/// Returns the reason and the message of everything that keeps the latest spec from being in effect on this site.
/// `Federated` and `Degraded` do not count, because other sites affect them.
fn obstacles(observed: &Observed<'_>, conditions: &[Condition]) -> Vec<(String, String)> {
    let unmet = |type_| get(conditions, type_).filter(|c| c.status != "True");
    let describe = |c: &Condition| (c.reason.clone(), c.message.clone());
    // The other conditions describe an earlier spec in these two cases.
    let unapplied = get(conditions, n::PAUSED).filter(|_| !is_true(conditions, n::PROGRAMMED, observed.generation()));
    if let Some(cause) = unmet(n::ACCEPTED).or(unapplied) {
        return vec![describe(cause)];
    }
    let rollout = match (observed.rollout, &observed.pod_failure) {
        (Rollout::Complete, _) => None,
        (Rollout::AwaitingTurn, _) => {
            Some((Reason::AwaitingTurn, "waiting for other services to roll out the new release"))
        }
        (Rollout::HeldBack, _) => Some((Reason::Invalid(Validation::AuthUndecided), HELD_BACK)),
        (Rollout::Overdue, Some(failure)) if !is_fault(failure.reason.as_str()) => {
            Some((Reason::PodsNotReady, failure.message.as_str()))
        }
        (_, Some(failure)) => Some((failure.reason, failure.message.as_str())),
        (_, None) => Some((Reason::RollingOut, "waiting until all pods have the latest settings and are ready")),
    };
    let rollout = rollout.map(|(reason, message)| (reason.to_string(), message.to_owned()));
    [n::PROGRAMMED, n::HOSTED, n::AVAILABLE].into_iter().filter_map(unmet).map(describe).chain(rollout).collect()
}

/// Whether an obstacle needs an administrator. The others can end by themselves after any time, for example when
/// cert-manager has issued a certificate, or an autoscaler has added a machine.
fn is_fault(reason: &str) -> bool {
    match Reason::parse(reason) {
        Some(
            Reason::Invalid(Validation::SecretNotFound | Validation::ServiceNotFound | Validation::PeerNotFound)
            | Reason::ServiceInvalid
            | Reason::PeerInvalid
            | Reason::Unschedulable
            | Reason::PodConfigInvalid
            | Reason::RollingOut
            | Reason::AwaitingTurn
            | Reason::ProtocolMismatch
            | Reason::PausedByAnnotation,
        ) => false,
        reason => !reason.is_some_and(Reason::is_startup),
    }
}
