//! Checks of the fields that need the compact link: the profile `Auto`, and the daily budget.

use super::{ValidationContext, namespace};
use crate::peer::{FederationPeer, FlavourSpec, LinkProfile};
use crate::problem::{Findings, Reason};

const BUDGET: &str = "spec.dailyBudgetBytes";

/// Returns the daily budget.
pub(super) fn check(object: &FederationPeer, context: &ValidationContext<'_>, finding: &mut Findings) -> Option<u64> {
    let spec = &object.spec;
    let obstacle = obstacle(object, context);
    if let Some(obstacle) = obstacle.filter(|_| spec.profile == LinkProfile::Auto) {
        let message = format!("Auto measures the compact link, but {obstacle}");
        finding.refuse("spec.profile", Reason::InvalidObject, message, "write Normal, Slow or HF");
    }
    let bytes = u64::try_from(spec.daily_budget_bytes?.0).unwrap_or(0);
    let is_paired = spec.auth.as_ref().is_some_and(|auth| auth.pairing.is_some());
    let (min_bytes, min_text) = match spec.profile {
        LinkProfile::Normal => (4_000_000, "4M"),
        LinkProfile::Auto => (1_000_000, "1M"),
        LinkProfile::Slow | LinkProfile::HF => (300_000, "300k"),
    };
    if let Some(obstacle) = obstacle {
        let message = format!("only the compact link enforces a budget, but {obstacle}");
        finding.refuse(BUDGET, Reason::InvalidObject, message, "delete the field");
    } else if spec.profile == LinkProfile::Normal && !is_paired && spec.compact_link != Some(true) {
        let message = "only the compact link enforces a budget, and this peer uses XML streams";
        finding.refuse(BUDGET, Reason::InvalidObject, message, "set profile: Auto on both sites");
    } else if bytes < min_bytes {
        let message = format!("{bytes} bytes a day do not cover the keepalives of the profile {:?}", spec.profile);
        finding.refuse(
            BUDGET,
            Reason::InvalidObject,
            message,
            format!("write at least {min_text}, with a unit such as M or G"),
        );
    }
    Some(bytes)
}

/// Why the peer cannot use the compact link.
fn obstacle(object: &FederationPeer, context: &ValidationContext<'_>) -> Option<&'static str> {
    let mut services = context.services.in_namespace(namespace(&object.metadata)).peekable();
    if matches!(object.spec.flavour, FlavourSpec::Openfire | FlavourSpec::Xep) {
        Some("only a Warren site supports that link")
    } else if services.peek().is_some() && services.all(|service| service.spec.transport.s2s.is_none()) {
        Some("that link needs transport.s2s in the MucService")
    } else {
        None
    }
}
