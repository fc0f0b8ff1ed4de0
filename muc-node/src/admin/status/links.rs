//! The problems of a compact link: a profile that does not fit its bearer, and a spent budget.

use warren_admin::PeerLink;
use warren_model::PeerConfig;

use super::problems::{Finding, Reason};

pub(crate) const PROFILE_REMEDY: &str = "Set spec.profile: Auto in the FederationPeer on both sites.";
const BUDGET_REMEDY: &str = "Chat continues, and the files follow after midnight UTC. To send them now, raise \
                             spec.dailyBudgetBytes in the FederationPeer of the site that sets it.";
const BLOCKED_REMEDY: &str = "The link failed or slowed down during a transfer. On a slow bearer, that transfer's data blocks \
                              it for a few minutes, and it then returns by itself. Otherwise check the network.";

/// How the peer's profile differs from the measured bearer, if it does.
pub(crate) fn profile_mismatch(config: &PeerConfig, link: PeerLink) -> Option<&'static str> {
    // An equal site has no profile to choose.
    if config.auto.is_some() || config.is_equal {
        return None;
    }
    match (config.slow, link.bearer?.slow) {
        (false, true) => Some("its profile is Normal, so files and presence delay chat"),
        (true, false) => Some("its profile is for a slow link, so users miss presence and large files"),
        _ => None,
    }
}

/// Names this site's own data as a possible cause of an outage.
pub(super) fn explain_blocked(findings: &mut [Finding]) {
    for finding in findings.iter_mut().filter(|finding| finding.reason == Reason::PeerUnreachable) {
        finding.remedy = BLOCKED_REMEDY;
    }
}

pub(super) fn diagnose(config: &PeerConfig, link: PeerLink, findings: &mut Vec<Finding>) {
    let domain = &*config.domain;
    if let Some(mismatch) = profile_mismatch(config, link) {
        let message = format!("the link to {domain} is {}, but {mismatch}", if config.slow { "fast" } else { "slow" });
        findings.push(Finding::warning(Reason::LinkProfileMismatch, domain, message, PROFILE_REMEDY));
    }
    if link.today.is_some_and(|today| today.spent) {
        let message = format!("the link to {domain} has used its daily budget, so files wait");
        findings.push(Finding::warning(Reason::LinkBudgetSpent, domain, message, BUDGET_REMEDY));
    }
}
