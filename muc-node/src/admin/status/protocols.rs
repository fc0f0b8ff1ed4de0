//! The problem of a peer with another protocol number.

use warren_admin::{PeerSummary, PeeringState};
use warren_model::PeerConfig;
use warren_room::{Site, protocol};

use super::problems::{Finding, Reason};

const REMEDY: &str = "Upgrade that site to the release that the other one runs. Until then, the rooms work on each \
                      site. Both keep their messages, and exchange them after the upgrade.";

/// Replaces the symptoms of the outage with its cause.
pub(super) fn explain(site: &Site, config: &PeerConfig, summary: &mut PeerSummary, findings: &mut Vec<Finding>) {
    let domain = &*config.domain;
    let Some(number) = site.other_protocol(domain) else { return };
    if config.suspended || summary.site.state.is_unpaired() {
        return;
    }
    let own = protocol::NUMBER;
    let older = if number < own { domain } else { "this site" };
    let message = format!("upgrade {older}: {domain} uses federation protocol {number}, and this site protocol {own}");
    summary.state = PeeringState::Unreachable;
    summary.reason.clone_from(&message);
    findings.retain(|finding| !matches!(finding.reason, Reason::PeerUnreachable | Reason::PeerLagging));
    findings.push(Finding::error(Reason::UpgradeNeeded, domain, message, REMEDY));
}
