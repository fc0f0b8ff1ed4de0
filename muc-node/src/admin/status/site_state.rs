//! Decides whether a peer is invited, connected, offline or revoked, and gives each absence its own problem and remedy.

use warren_admin::{Encoding, PeerSummary, PeeringState, SiteState};
use warren_model::{PairingRole, PeerConfig};
use warren_pairing::{Refusal, Standing};

use super::problems::{Finding, Reason};
use super::timestamp;
use crate::clock;
use crate::link::Link;
use crate::link::s2s::failures::Failure;

const SITE_OFFLINE_REMEDY: &str = "If the site should be online, run `status` and `peer check hub` there. Both sites \
                                   keep their messages, and exchange them after the outage.";
const HUB_OFFLINE_REMEDY: &str = "Check this site's network, and that the hub runs. `peer check hub` names the step that \
                                  fails. Both sites keep their messages, and exchange them after the outage.";
const EXPIRED_REMEDY: &str = "Run `peer invite --replace` for a new code, or `peer revoke` to withdraw the invitation.";
const SITE_REVOKED_REMEDY: &str = "To readmit the site, run `peer invite --replace`. Otherwise ignore its attempts.";
const REVOKED_BY_HUB_REMEDY: &str = "Ask the hub's administrator for a new code, and run `peer join --replace` with it. \
                                     This site keeps its rooms and messages.";
const REFUSED_REMEDY: &str = "If the hub has revoked this site or its code, ask for a new code, and run `peer join \
                              --replace`. If the hub lacks this site's FederationPeer, restore it. If either site has \
                              lost its store, run `peer restore-identity` there.";

/// The state of a peer that needs a pairing code before it can connect.
pub(super) fn unpaired(link: Option<&Link>, domain: &str) -> Option<SiteState> {
    let Link::S2s(streams) = link? else { return None };
    match streams.pairing_state(domain)? {
        Standing::Invited { .. } => Some(SiteState::Invited),
        Standing::Expired => Some(SiteState::Expired),
        Standing::Revoked => Some(SiteState::Revoked),
        // A site that was offline at its revocation learns of it only from the hub's refusal.
        Standing::Awaited | Standing::Paired => {
            // The failure outlives a connection that another node has opened since.
            if streams.peer_link(domain)?.encoding.is_some() {
                return None;
            }
            let failure = streams.failures().outgoing(domain, clock::boot())?;
            failure.error.contains(Refusal::Revoked.text()).then_some(SiteState::Revoked)
        }
    }
}

/// The state of a peer that needs no pairing code.
pub(super) fn of_link(config: &PeerConfig, summary: &PeerSummary) -> SiteState {
    if config.suspended {
        SiteState::Suspended
    } else if summary.link.is_some_and(|link| link.encoding == Some(Encoding::Compact)) {
        SiteState::Connected
    } else if config.streams.pairing.is_some() || summary.state == PeeringState::Unreachable {
        SiteState::Offline
    } else if summary.joined > 0 || matches!(summary.state, PeeringState::Degraded | PeeringState::Rejected) {
        SiteState::Connected
    } else if summary.bytes_received > 0 || summary.link.is_some_and(|link| link.authentication.is_some()) {
        SiteState::Idle
    } else {
        SiteState::Untested
    }
}

/// Makes it an error that this site cannot reach its hub, even if it has no room that could show it yet.
pub(super) fn report_unreachable_hub(
    config: &PeerConfig,
    summary: &PeerSummary,
    failure: Option<&Failure>,
    findings: &mut Vec<Finding>,
) {
    let is_hub = matches!(config.streams.pairing.as_ref().map(|pairing| &pairing.role), Some(PairingRole::Hub { .. }));
    let Some(failure) = failure.filter(|_| is_hub && summary.site.state == SiteState::Offline && summary.peerings == 0)
    else {
        return;
    };
    findings.retain(|finding| finding.reason != Reason::PeerUnreachable);
    let message = format!("this site cannot connect to its hub {}: {}", config.domain, failure.error);
    findings.push(Finding::error(Reason::PeerUnreachable, &config.domain, message, HUB_OFFLINE_REMEDY));
}

/// Adapts the summary and the findings of a paired or invited peer to its state.
pub(super) fn explain(config: &PeerConfig, summary: &mut PeerSummary, findings: &mut Vec<Finding>) {
    let Some(pairing) = &config.streams.pairing else { return };
    let domain = &*config.domain;
    let state = summary.site.state;
    if state.is_unpaired() {
        findings.retain(|finding| !matches!(finding.reason, Reason::PeerUnreachable | Reason::PeerLagging));
    }
    match (state, &pairing.role) {
        (SiteState::Invited | SiteState::Expired, PairingRole::Invited { expires, .. }) => {
            summary.site.expires = timestamp(*expires);
            // A room can join before this node has read the pairing that another node has just completed.
            if summary.joined == 0 {
                summary.state = PeeringState::Idle;
                summary.reason.clear();
            }
            if state == SiteState::Expired {
                let message = format!("{domain} has not joined, and its pairing code has expired");
                findings.push(Finding::warning(Reason::InvitationExpired, domain, message, EXPIRED_REMEDY));
            }
        }
        (SiteState::Revoked, _) => {
            let refusals = findings.extract_if(.., |it| it.reason == Reason::PeerAuthenticationFailed).count();
            if pairing.is_hub() {
                let message = format!("this site cannot connect to {domain}, because its pairing was revoked");
                findings.push(Finding::error(Reason::PeerRevoked, domain, message, REVOKED_BY_HUB_REMEDY));
            } else if refusals > 0 {
                let message = format!("{domain} tries to connect, but its pairing was revoked");
                findings.push(Finding::warning(Reason::PeerRevoked, domain, message, SITE_REVOKED_REMEDY));
            }
        }
        // A hub without a FederationPeer for this site does not say whether it has revoked it.
        (SiteState::Offline, PairingRole::Hub { .. })
            if let Some(refusal) = findings.iter_mut().find(|it| it.reason == Reason::PeerAuthenticationFailed) =>
        {
            summary.site.state = SiteState::Refused;
            refusal.remedy = REFUSED_REMEDY;
            findings.retain(|finding| finding.reason != Reason::PeerUnreachable);
        }
        _ => {
            for finding in findings.iter_mut().filter(|finding| finding.reason == Reason::PeerUnreachable) {
                finding.remedy = if pairing.is_hub() { HUB_OFFLINE_REMEDY } else { SITE_OFFLINE_REMEDY };
            }
        }
    }
}
