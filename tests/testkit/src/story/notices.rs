//! Checks the `is told` steps of a scenario against the notices that the users have received.

use std::collections::{BTreeMap, VecDeque};
use std::fmt::Write;

use super::harness::{Observation, ObservationPoint};
use super::script::{Scenario, StepKind};
use crate::peers::{body_of, notice_type};

/// The unmatched notices of each user who has an `is told` step. The notices of other users are not checked.
pub(super) struct Notices(BTreeMap<String, VecDeque<String>>);

impl Notices {
    pub(super) fn of(scenario: &Scenario) -> Self {
        let users = scenario.steps.iter().filter_map(|step| match &step.kind {
            StepKind::ExpectNotice { user, .. } => Some((user.clone(), VecDeque::new())),
            _ => None,
        });
        Self(users.collect())
    }

    pub(super) fn record(&mut self, Observation { point, stanza }: &Observation) {
        if let ObservationPoint::User(user) = point
            && let Some(queue) = self.0.get_mut(user)
            && notice_type(stanza).is_some()
        {
            queue.push_back(body_of(stanza).unwrap_or_default());
        }
    }

    /// Matches the user's next notice. `pattern` is `None` if the user must have none.
    pub(super) fn expect(&mut self, user: &str, pattern: Option<&str>) -> Result<(), String> {
        match (pattern, self.0.get_mut(user).and_then(VecDeque::pop_front)) {
            (None, None) => Ok(()),
            (Some(pattern), Some(text)) if matches(pattern, &text) => Ok(()),
            (pattern, text) => {
                let (pattern, text) = (pattern.unwrap_or("nothing"), text.as_deref().unwrap_or("nothing"));
                Err(format!("{user} is told\n  {pattern}\nbut was told\n  {text}"))
            }
        }
    }

    /// Lists the notices that no step has matched, one per line.
    pub(super) fn unmatched(&self) -> String {
        let mut listing = String::new();
        for (user, queue) in &self.0 {
            for text in queue {
                _ = write!(listing, "\n{user} is told '{text}'");
            }
        }
        listing
    }
}

/// Whether `text` matches `pattern`, in which `{*}` stands for any text.
fn matches(pattern: &str, text: &str) -> bool {
    let Some((literal, rest)) = pattern.split_once("{*}") else { return pattern == text };
    let Some(text) = text.strip_prefix(literal) else { return false };
    (0..=text.len()).filter_map(|start| text.get(start..)).any(|tail| matches(rest, tail))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pattern_must_cover_the_whole_text() {
        assert!(matches("a{*}c{*}", "abc") && matches("{*}c", "acbc") && matches("abc", "abc"));
        assert!(!matches("a{*}b", "abc") && !matches("b{*}", "abc") && !matches("ab", "abc"));
    }
}
