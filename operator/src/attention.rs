//! Keeps statuses and tables readable with many sites.

use warren_model::PeeringStatus;

const MAX_LISTED_NAMES: usize = 3;

/// A sort key that grows with the attention that a peering needs. It is `None` for a healthy one.
pub fn urgency(state: PeeringStatus) -> Option<PeeringStatus> {
    (!matches!(state, PeeringStatus::Idle | PeeringStatus::Joined)).then_some(state)
}

/// Lists the first few names, and counts the others.
pub fn abbreviate(names: &[&str]) -> String {
    let (listed, others) = names.split_at(names.len().min(MAX_LISTED_NAMES));
    let listed = listed.join(", ");
    if others.is_empty() { listed } else { format!("{listed} and {} more", others.len()) }
}
