//! Collects the problems of a service, and derives the `Degraded` condition from them.

use warren_crds::status::{MucServiceStatus, ProblemSeverity, ServiceProblem};

use super::{Observed, store};
use crate::apply::Programmed;
use crate::attention::abbreviate;
use crate::build::Verdict;
use crate::reason::Reason;
use crate::validate::sanitise_message;

/// The subject of a problem that prevents pods from running.
const PODS: &str = "pods";
/// The subject of a problem with the spec of the MucService.
const SPEC: &str = "spec";
/// The subject of a problem that stands for several with the same reason.
pub(super) const SEVERAL: &str = "several";

/// Whether the operator has found `problem` itself. All other problems are reported by the nodes.
pub fn is_found_by_operator(problem: &ServiceProblem) -> bool {
    [PODS, SPEC, store::DATABASE].contains(&problem.subject.as_str())
}

/// Computes `status.problems` of a MucService.
pub(super) fn service_problems(observed: &Observed<'_>, old: &MucServiceStatus) -> Vec<ServiceProblem> {
    let problem = |reason: Reason, severity, subject: &str, message: &str| ServiceProblem {
        reason: reason.to_string(),
        severity,
        subject: subject.to_owned(),
        message: sanitise_message(message),
    };
    let mut problems = Vec::new();
    if let Some(failure) = &observed.pod_failure {
        let is_serving = observed.view.reachable && observed.connectivity.connected
            || observed.connectivity.other_protocol.is_some();
        let severity = if is_serving { ProblemSeverity::Warning } else { ProblemSeverity::Error };
        problems.push(problem(failure.reason, severity, PODS, &failure.message));
    }
    problems.extend(store::replacement(observed, old));
    let refusal = match (&observed.item.verdict, &observed.programmed) {
        (Verdict::Refused(refusal), _) => Some(&refusal.message),
        (_, Programmed::Rejected(refusal)) => Some(&refusal.message),
        _ => None,
    };
    if let Some(refusal) = refusal {
        let message = format!("the spec is not applied: {refusal}");
        problems.push(problem(Reason::SpecRefused, ProblemSeverity::Warning, SPEC, &message));
    }
    // `observed.problems` is `None` until the nodes have responded to a newly elected operator. Keep the problems of
    // the old status until then, so that an operator failover changes no status.
    let reported = observed.problems.as_ref().unwrap_or(&old.problems);
    problems.extend(most_severe(reported.iter().filter(|problem| !is_found_by_operator(problem)).cloned().collect()));
    if problems.len() > MucServiceStatus::MAX_PROBLEMS {
        problems = merge_alike(&problems);
        problems.truncate(MucServiceStatus::MAX_PROBLEMS);
    }
    problems
}

/// Merges the problems of each reason, so that many offline sites hide no other problem.
fn merge_alike(problems: &[ServiceProblem]) -> Vec<ServiceProblem> {
    let merge = |(first, subjects): (&ServiceProblem, Vec<&str>)| {
        if subjects.len() == 1 {
            return first.clone();
        }
        let message = format!("{}. {}: {}", abbreviate(&subjects), first.subject, first.message);
        ServiceProblem { subject: SEVERAL.to_owned(), message: sanitise_message(&message), ..first.clone() }
    };
    group_by_reason(problems).into_iter().map(merge).collect()
}

/// Returns the first problem of each reason, with the subjects of all problems of that reason.
fn group_by_reason<'a>(
    problems: impl IntoIterator<Item = &'a ServiceProblem>,
) -> Vec<(&'a ServiceProblem, Vec<&'a str>)> {
    let mut groups: Vec<(&ServiceProblem, Vec<&str>)> = Vec::new();
    for problem in problems {
        match groups.iter_mut().find(|(first, _)| first.reason == problem.reason) {
            Some((_, subjects)) => subjects.push(&problem.subject),
            None => groups.push((problem, vec![&problem.subject])),
        }
    }
    groups
}

/// Sorts problems with the most severe first. Within one severity, database problems come first, because a database
/// outage also causes other problems.
pub(super) fn most_severe(mut problems: Vec<ServiceProblem>) -> Vec<ServiceProblem> {
    problems.sort_by_key(|problem| (problem.severity, problem.subject != "store"));
    problems
}

/// Returns the reason and the message for `Degraded=True`, or `None` if `problems` do not warrant it.
pub(super) fn cause(problems: &[ServiceProblem]) -> Option<(&str, String)> {
    let mut degrading = problems.iter().filter(|problem| !is_intended(problem));
    let first = degrading.next()?;
    let subject = if is_found_by_operator(first) || first.subject == SEVERAL {
        String::new()
    } else {
        format!("{}: ", first.subject)
    };
    let others: Vec<_> = group_by_reason(degrading)
        .iter()
        .map(|(other, subjects)| format!("{} ({})", other.reason, abbreviate(subjects)))
        .collect();
    let others = if others.is_empty() { String::new() } else { format!("\nAlso: {}", others.join(", ")) };
    Some((&first.reason, format!("{subject}{}{others}", first.message)))
}

/// Whether `problem` only reports a refused join from an unknown, suspended or revoked site. The configuration demands
/// that refusal, and any remote server can trigger it, so it does not count as degradation. Neither does a detached
/// copy, which a site may keep for good, an invitation that was not used, a recovery that is running, a limit that
/// any user can reach, a push service's failure, which one user's subscription can cause, or a refused post, which any
/// holder of a webhook's token can cause. A room that cannot page is the concern of its team, and has its own condition.
fn is_intended(problem: &ServiceProblem) -> bool {
    matches!(
        &*problem.reason,
        "JoinRefused"
            | "CopyDetached"
            | "PeerRevoked"
            | "InvitationExpired"
            | "RecoveryRunning"
            | "TooManyBookmarks"
            | "NtfyTopicEnded"
            | "PushServiceFailing"
            | "WebhookRefused"
            | "NobodyToPage"
            | "NoHeartbeat"
            | "PhoneUnconfirmed"
            | "UnknownGroup"
    ) && problem.severity == ProblemSeverity::Warning
}
