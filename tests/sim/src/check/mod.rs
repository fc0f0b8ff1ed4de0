//! The history checker: pure functions that find invariant violations in the record of a run.
//!
//! Some outcomes are indeterminate: if the sender received neither its own message back nor an error, the message may
//! or may not be in the room log. The checker tolerates only the losses that `docs/reference/known-limitations.md`
//! describes, and counts them.

mod convergence;
mod direct;
mod federation;
mod fleet;
mod messages;
mod notices;
mod occupants;
mod receipts;
mod recovery;
mod shared;
mod subjects;
#[cfg(test)]
mod tests;
mod users;
mod visits;

use std::collections::BTreeMap;
use std::fmt;

use crate::ceilings::Excuses;
use crate::coverage::Coverage;
use crate::history::{Entry, EntryKind, History, Token};
use crate::names::Domain;

/// A violation of an invariant.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Violation {
    /// A short name for the kind of violation.
    pub rule: &'static str,
    /// The details, such as the affected message and log position.
    pub details: String,
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.rule, self.details)
    }
}

/// The result of checking a history.
#[derive(Clone, Debug, Default)]
pub struct Findings {
    /// The violations found.
    pub violations: Vec<Violation>,
    /// Number of lost messages that do not count as violations. Warren confirms delivery by pinging the recipient's
    /// domain, so it cannot detect a loss between two pings that both succeeded.
    pub excused: usize,
    /// Number of clients' occupant lists and subjects that are outdated after an undetectable loss or reordering.
    pub outdated_views: usize,
    /// Number of messages that first reached a client after a later one, because a fault affected their delivery.
    pub late_deliveries: usize,
    /// Number of times that a site logged a message before an older one of the same origin, where that is allowed.
    pub overtakings: usize,
    /// The differences between sites that were excused.
    pub excuses: Excuses,
    /// The situations of failover and recovery that were checked.
    pub coverage: Coverage,
}

impl Findings {
    fn add(&mut self, rule: &'static str, details: String) {
        self.violations.push(Violation { rule, details });
    }
}

/// Checks all invariants.
pub fn check(history: &History) -> Findings {
    let mut findings = Findings::default();
    for error in &history.errors {
        findings.add("error during the run", error.clone());
    }
    findings.excuses.add(&history.excuses);
    recovery::check(history, &mut findings);
    fleet::check(history, &mut findings);
    shared::check(history, &mut findings);
    messages::check(history, &mut findings);
    federation::check(history, &mut findings);
    notices::check(history, &mut findings);
    receipts::check(history, &mut findings);
    occupants::check(history, &mut findings);
    users::check(history, &mut findings);
    subjects::check(history, &mut findings);
    direct::check(history, &mut findings);
    findings
}

/// Returns the name of a site, for use in violation texts.
fn site_name(site: usize) -> &'static str {
    Domain::users(site).name()
}

/// Groups a room log's messages and subject changes by [`Token`], the serial number of the message that a client sent.
fn by_token(log: &[Entry]) -> BTreeMap<Token, Vec<&Entry>> {
    let mut rows: BTreeMap<Token, Vec<&Entry>> = BTreeMap::new();
    for entry in log {
        if let EntryKind::Message(token) | EntryKind::Subject(token) = entry.kind {
            rows.entry(token).or_default().push(entry);
        }
    }
    rows
}
