//! Step 2 of reconciliation, without I/O: validates resources against the [`Snapshot`], and formats the errors and
//! warnings as condition messages.

use std::collections::{BTreeMap, BTreeSet};

use warren_crds::validate::{RoomValidator, validate_services_and_peers};
use warren_crds::{FederatedRoom, Problem, Resource, Validated};
use warren_model::{ObjectKind, ObjectName};

use crate::dereference::Snapshot;
use crate::reason::{Reason, Validation};

/// The maximum length of a condition's message, in characters.
pub const MAX_MESSAGE_CHARS: usize = 900;

/// The reason why an object is not accepted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Refusal {
    /// The condition's reason.
    pub reason: Reason,
    /// One line for each problem, with the field, the error and the remedy.
    pub message: String,
}

/// The errors and warnings of validation, by object.
#[derive(Debug, Default)]
pub struct Findings {
    /// The invalid objects.
    pub refusals: BTreeMap<ObjectName, Refusal>,
    /// The objects that cannot be validated yet, because they depend directly or indirectly on a Secret that has not
    /// been read.
    pub waiting: BTreeSet<ObjectName>,
    /// The warnings of each object that has any, one on each line.
    pub warnings: BTreeMap<ObjectName, String>,
}

/// Validates all services and peers.
pub fn validate_sites(snapshot: &Snapshot) -> (Validated<'_>, Findings) {
    let validated = validate_services_and_peers(snapshot.declared());
    let findings = findings(&validated, snapshot, &BTreeSet::new());
    (validated, findings)
}

/// Validates `rooms`. `waiting` holds the services and peers that depend on an unread Secret.
pub fn validate_rooms<'a>(
    snapshot: &Snapshot,
    validator: &RoomValidator<'_>,
    rooms: &[&'a FederatedRoom],
    waiting: &BTreeSet<ObjectName>,
) -> (Validated<'a>, Findings) {
    let validated = validator.validate(rooms.iter().copied());
    let findings = findings(&validated, snapshot, waiting);
    (validated, findings)
}

fn findings(validated: &Validated<'_>, snapshot: &Snapshot, waiting_before: &BTreeSet<ObjectName>) -> Findings {
    let mut waiting = BTreeSet::new();
    // An object that depends on an unread Secret cannot be validated yet, and neither can the objects that depend on
    // it. Problems are in dependency order (services, peers, rooms), so one pass finds all of them.
    for problem in &validated.problems {
        let is_unknown = |cause: &Resource| match cause.object_name() {
            Some(name) => waiting.contains(&name) || waiting_before.contains(&name),
            None => snapshot.is_pending(&(cause.namespace.clone(), cause.name.clone())),
        };
        if problem.because.as_ref().is_some_and(is_unknown) {
            waiting.extend(problem.resource.object_name());
        }
    }
    let problems = by_object(&validated.problems).filter(|(name, _)| !waiting.contains(name));
    let refusals = problems.map(|(name, all)| (name, refusal(&all, snapshot))).collect();
    let mut warnings = BTreeMap::new();
    for (name, all) in by_object(&validated.warnings) {
        add_warnings(warnings.entry(name).or_default(), all);
    }
    Findings { refusals, waiting, warnings }
}

fn by_object(problems: &[Problem]) -> impl Iterator<Item = (ObjectName, Vec<&Problem>)> {
    let mut grouped: BTreeMap<ObjectName, Vec<&Problem>> = BTreeMap::new();
    for problem in problems {
        if let Some(name) = problem.resource.object_name() {
            grouped.entry(name).or_default().push(problem);
        }
    }
    grouped.into_iter()
}

/// Appends one line for each warning to `text`, as far as they fit into a condition's message.
pub fn add_warnings<'a>(text: &mut String, warnings: impl IntoIterator<Item = &'a Problem>) {
    let added = warnings.into_iter().map(|p| format!("warning: {}: {}; {}", p.field, p.message, p.remedy));
    let lines: Vec<_> = text.lines().map(str::to_owned).chain(added).collect();
    *text = sanitise_message(&lines.join("\n"));
}

/// Combines an object's problems. The first one provides the reason, and the message lists as many as fit.
fn refusal(problems: &[&Problem], snapshot: &Snapshot) -> Refusal {
    let describe = |problem: &&Problem| match invalid_dependency(problem, snapshot) {
        Some(ObjectName { kind, namespace, name }) => {
            let reason = if kind == ObjectKind::MucService { Reason::ServiceInvalid } else { Reason::PeerInvalid };
            let remedy = "correct the error that its condition Accepted shows";
            (reason, format!("{}: {} {namespace}/{name} is invalid; {remedy}", problem.field, kind.as_str()))
        }
        None => {
            (Reason::Invalid(problem.reason), format!("{}: {}; {}", problem.field, problem.message, problem.remedy))
        }
    };
    let (reasons, lines): (Vec<_>, Vec<_>) = problems.iter().map(describe).unzip();
    let reason = reasons.first().copied().unwrap_or(Reason::Invalid(Validation::InvalidObject));
    Refusal { reason, message: sanitise_message(&lines.join("\n")) }
}

/// Returns the service or peer that `problem` reports as not found, if it exists. The validator uses those reasons for
/// a refused object too, and never sees one that has failed to deserialise.
fn invalid_dependency(problem: &Problem, snapshot: &Snapshot) -> Option<ObjectName> {
    let target = problem.because.as_ref()?.object_name()?;
    let ObjectName { kind, namespace, name } = &target;
    let is_declared = match problem.reason {
        Validation::ServiceNotFound => {
            snapshot.services_in(namespace).iter().any(|it| it.metadata.name.as_ref() == Some(name))
        }
        Validation::PeerNotFound => snapshot.peer(namespace, name).is_some(),
        _ => return None,
    };
    if is_declared {
        return Some(target);
    }
    // A peer needs any service in its namespace, and names none.
    let mut unreadable = snapshot.unreadable().iter().map(|item| &item.name);
    unreadable
        .find(|it| it.kind == *kind && it.namespace == *namespace && (name.is_empty() || it.name == *name))
        .cloned()
}

/// Truncates `text` to [`MAX_MESSAGE_CHARS`] and replaces control characters other than newlines with spaces.
pub fn sanitise_message(text: &str) -> String {
    let clean = text.chars().map(|c| if c.is_control() && c != '\n' { ' ' } else { c });
    if text.chars().count() <= MAX_MESSAGE_CHARS {
        return clean.collect();
    }
    clean.take(MAX_MESSAGE_CHARS - 1).chain(['…']).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn messages_are_truncated_and_stripped_of_control_characters() {
        assert_eq!(sanitise_message("a\u{1b}[31mb\nc"), "a [31mb\nc");
        assert_eq!(sanitise_message(&"ä".repeat(2000)).chars().count(), MAX_MESSAGE_CHARS);
    }
}
