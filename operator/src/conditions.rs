//! Status conditions that follow the Kubernetes conventions: `lastTransitionTime` changes only with the status.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};

use crate::reason::Reason;
use crate::validate::sanitise_message;

/// The status of a condition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ConditionStatus {
    /// The condition holds.
    True,
    /// The condition does not hold.
    False,
    /// The operator cannot determine whether the condition holds.
    Unknown,
}

impl ConditionStatus {
    fn as_str(self) -> &'static str {
        match self {
            Self::True => "True",
            Self::False => "False",
            Self::Unknown => "Unknown",
        }
    }
}

/// The condition types that the operator writes. They are part of the public API.
pub mod names {
    /// The spec is valid.
    pub const ACCEPTED: &str = "Accepted";
    /// The pods have durably stored the object's configuration.
    pub const PROGRAMMED: &str = "Programmed";
    /// For rooms: a pod hosts the room.
    pub const HOSTED: &str = "Hosted";
    /// For rooms: the room's connections to rooms on other sites are healthy.
    pub const FEDERATED: &str = "Federated";
    /// For rooms that can page or expect a heartbeat: an alert would reach somebody. It does not affect `Ready`.
    pub const PAGING: &str = "Paging";
    /// For services: the pods respond and are connected to the XMPP network.
    pub const AVAILABLE: &str = "Available";
    /// For services and peers: the operator or the nodes report a problem. Unlike the other types, `True` indicates a problem.
    pub const DEGRADED: &str = "Degraded";
    /// Summarises the other conditions.
    pub const READY: &str = "Ready";
    /// The latest spec is not in effect yet. Absent otherwise.
    pub const RECONCILING: &str = "Reconciling";
    /// The latest spec will not take effect until an administrator acts. Absent otherwise.
    pub const STALLED: &str = "Stalled";
    /// The object has the annotation `warren.chat/paused`.
    pub const PAUSED: &str = "Paused";
    /// For rooms: the room has owners that its spec does not list. It does not affect `Ready`.
    pub const UNDECLARED_OWNERS: &str = "UndeclaredOwners";
}

/// Adds or updates a condition. The transition time is preserved unless the status changes.
pub fn set(
    conditions: &mut Vec<Condition>,
    type_: &str,
    (status, reason, message): (ConditionStatus, Reason, &str),
    generation: i64,
    now: &Time,
) {
    set_text(conditions, type_, (status, reason.as_str(), message), generation, now);
}

/// Like [`set`], for a reason that is copied from a node or from another condition.
pub fn set_text(
    conditions: &mut Vec<Condition>,
    type_: &str,
    (status, reason, message): (ConditionStatus, &str, &str),
    generation: i64,
    now: &Time,
) {
    let mut new = Condition {
        type_: type_.to_owned(),
        status: status.as_str().to_owned(),
        reason: reason.to_owned(),
        message: sanitise_message(message),
        observed_generation: Some(generation),
        last_transition_time: now.clone(),
    };
    match conditions.iter_mut().find(|c| c.type_ == type_) {
        Some(old) => {
            if old.status == new.status {
                new.last_transition_time = old.last_transition_time.clone();
            }
            *old = new;
        }
        None => conditions.push(new),
    }
}

/// Finds a condition by its type.
pub fn get<'a>(conditions: &'a [Condition], type_: &str) -> Option<&'a Condition> {
    conditions.iter().find(|c| c.type_ == type_)
}

/// Whether the condition `type_` is `True` and was observed at `generation`.
pub fn is_true(conditions: &[Condition], type_: &str, generation: i64) -> bool {
    get(conditions, type_).is_some_and(|c| c.status == "True" && c.observed_generation == Some(generation))
}

/// Sets `Ready` from the first condition in `order` that is not `True`, or to `True` if there is none. In that
/// case it repeats the cause of `Degraded` or `Paging`, because `kubectl get -o wide` shows only the message of `Ready`.
pub fn summarise(conditions: &mut Vec<Condition>, order: &[&str], generation: i64, now: &Time) {
    let failing = order.iter().find_map(|type_| get(conditions, type_).filter(|c| c.status != "True")).cloned();
    match failing {
        None => {
            let degraded = get(conditions, names::DEGRADED).filter(|degraded| degraded.status == "True");
            let fault = degraded.or(get(conditions, names::PAGING).filter(|paging| paging.status == "False"));
            let message = fault.map(|fault| format!("{}: {}", fault.reason, fault.message));
            let ready = (ConditionStatus::True, Reason::Ready.as_str(), message.as_deref().unwrap_or_default());
            set_text(conditions, names::READY, ready, generation, now);
        }
        Some(first) => {
            let status = if first.status == "Unknown" { ConditionStatus::Unknown } else { ConditionStatus::False };
            set_text(conditions, names::READY, (status, &first.reason, &first.message), generation, now);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use k8s_openapi::jiff::Timestamp;
    use std::collections::BTreeSet;

    fn time(seconds: i64) -> Time {
        Time(Timestamp::from_second(seconds).unwrap())
    }

    #[test]
    fn transition_time_changes_only_with_the_status() {
        let mut all = Vec::new();
        set_text(&mut all, "A", (ConditionStatus::False, "X", "one"), 1, &time(1));
        set_text(&mut all, "A", (ConditionStatus::False, "Y", "two"), 2, &time(2));
        assert_eq!((all[0].last_transition_time.clone(), all[0].reason.as_str()), (time(1), "Y"));
        let before = all.clone();
        set_text(&mut all, "A", (ConditionStatus::False, "Y", "two"), 2, &time(3600));
        assert_eq!(all, before, "setting an identical condition changes nothing");
        set_text(&mut all, "A", (ConditionStatus::True, "Z", ""), 2, &time(9));
        assert_eq!(all[0].last_transition_time, time(9));
        assert!(is_true(&all, "A", 2) && !is_true(&all, "A", 3));
    }

    #[test]
    fn ready_copies_the_first_failing_condition() {
        let mut all = Vec::new();
        set_text(&mut all, "A", (ConditionStatus::True, "Fine", ""), 1, &time(1));
        set_text(&mut all, "B", (ConditionStatus::Unknown, "Who", "knows"), 1, &time(1));
        set_text(&mut all, "C", (ConditionStatus::False, "Bad", "no"), 1, &time(1));
        summarise(&mut all, &["A", "B", "C"], 1, &time(1));
        let ready = get(&all, "Ready").unwrap();
        assert_eq!((ready.status.as_str(), ready.reason.as_str(), ready.message.as_str()), ("Unknown", "Who", "knows"));
        summarise(&mut all, &["A"], 1, &time(1));
        assert_eq!(get(&all, "Ready").unwrap().status, "True");
    }

    #[test]
    fn manual_lists_exactly_the_types_and_reasons_of_the_code() {
        use names::*;
        const ONLY_IN_FILES: [&str; 4] = ["UnknownField", "UnknownKind", "DuplicateObject", "UnreadableManifest"];
        const WARNINGS: [&str; 3] = ["NotRead", "NeverMatches", "WeakPassword"];
        let types = [HOSTED, FEDERATED, PAGING, AVAILABLE, DEGRADED, RECONCILING, STALLED, PAUSED, UNDECLARED_OWNERS];
        let reasons =
            Reason::all().map(Reason::as_str).filter(|it| !ONLY_IN_FILES.contains(it) && !WARNINGS.contains(it));
        let known: BTreeSet<_> = reasons.chain(types).collect();
        let defined = names_in_table(include_str!("../../docs/reference/operator.md"), "| Condition | Reason |");
        let differing: Vec<_> = known.symmetric_difference(&defined).collect();
        assert!(differing.is_empty(), "docs/reference/operator.md and the code differ in {differing:?}");
        let remedied = names_in_table(include_str!("../../docs/troubleshooting.md"), "| Reason | Remedy |");
        let unknown: Vec<_> = remedied.difference(&known).collect();
        assert!(unknown.is_empty(), "docs/troubleshooting.md has the unknown reasons {unknown:?}");
    }

    /// The words in backticks in all columns but the last of the table that starts with `header`.
    fn names_in_table<'a>(page: &'a str, header: &str) -> BTreeSet<&'a str> {
        let rows = page[page.find(header).unwrap()..].lines().take_while(|row| row.starts_with('|'));
        let quoted = rows.flat_map(|row| row.rsplit_once(" | ").unwrap().0.split('`').skip(1).step_by(2));
        quoted.filter(|word| word.chars().all(char::is_alphanumeric)).collect()
    }
}
