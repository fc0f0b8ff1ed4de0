//! The status of a standby hub, on the hub, on the standby and on a ship.

use warren_admin::{PeerSummary, PeeringState, SiteState, StandbyPart};
use warren_model::{PeerConfig, StandbyRole};
use warren_room::Site;

use super::problems::{Finding, Reason};
use crate::link::Link;

const MAX_NAMED_SHIPS: usize = 5;
const IN_USE_REMEDY: &str = "Restore the hub or the link to it. The rooms then return to it by themselves.";
const UNREACHABLE_REMEDY: &str =
    "Check that the standby runs, and that its S2S port is open at the addresses in spec.standby on the hub.";
const REFUSED_REMEDY: &str = "Run `status` on the standby. It needs the hub's current FederationPeer for this site.";
const COPY_REMEDY: &str = "Copy the hub's FederationPeers for these sites to this one, and reload. If a site is gone for \
                           good, run `peer revoke` on the hub.";
const UNCONFIRMED_REMEDY: &str = "Check that the standby is connected, and that its FederationPeer for the hub has \
                                  standsBy: true. Meanwhile, run each `peer revoke` on the standby too.";
const UNNAMED_REMEDY: &str = "Run `peer check hub`, and check spec.standby in the hub's FederationPeer for this site.";
const CONFLICT_REMEDY: &str =
    "Delete this site's own FederationPeer for the standby, or set acceptsStandby: false in that for the hub.";

pub(crate) fn part(peer: &PeerConfig) -> Option<StandbyPart> {
    Some(match peer.standby.as_ref()? {
        StandbyRole::Standby { .. } => StandbyPart::Standby,
        StandbyRole::StandbyOf { .. } => StandbyPart::StandbyOfHub,
        StandbyRole::Primary => StandbyPart::Primary,
        StandbyRole::Ship => StandbyPart::Ship,
    })
}

/// Adapts the summary and the findings of a link between a ship and a standby, which is closed while the hub works.
pub(super) fn explain(config: &PeerConfig, summary: &mut PeerSummary, findings: &mut Vec<Finding>, is_needed: bool) {
    summary.standby = part(config);
    if !config.is_reserve() {
        return;
    }
    // A standby cannot tell whether an absent ship is offline or with the hub.
    if !is_needed || config.standby_of().is_none() {
        findings.retain(|finding| finding.reason != Reason::PeerUnreachable);
        for finding in findings.iter_mut().filter(|finding| finding.reason == Reason::PeerAuthenticationFailed) {
            finding.severity = warren_admin::Severity::Warning;
        }
        if summary.site.state == SiteState::Offline {
            summary.site.state = SiteState::Idle;
            summary.state = PeeringState::Idle;
            summary.reason.clear();
        }
    }
    for finding in findings.iter_mut() {
        match finding.reason {
            Reason::PeerUnreachable => finding.remedy = UNREACHABLE_REMEDY,
            Reason::PeerAuthenticationFailed if config.standby_of().is_some() => finding.remedy = REFUSED_REMEDY,
            _ => {}
        }
    }
    if let Some(hub) = config.standby_of()
        && summary.joined > 0
    {
        let message = format!("rooms of {hub} run through its standby, {}", config.domain);
        findings.push(Finding::warning(Reason::StandbyInUse, &config.domain, message, IN_USE_REMEDY));
    }
}

/// Finds what would keep the standby from taking over.
pub(super) fn diagnose(site: &Site, link: Option<&Link>) -> Vec<Finding> {
    let Some(Link::S2s(streams)) = link else { return Vec::new() };
    let Some(stored) = streams.stored_keys() else { return Vec::new() };
    let mut findings = Vec::new();
    let mut report = |subject: &str, message: String, remedy| {
        findings.push(Finding::warning(Reason::StandbyNotReady, subject, message, remedy));
    };
    if let Some((domain, false)) = stored.trust.standby_confirmation() {
        let message = format!(
            "{domain} has not confirmed the latest pairings, so it may accept a revoked site or a replaced key"
        );
        report(domain, message, UNCONFIRMED_REMEDY);
    }
    if !stored.undeclared_ships.is_empty() {
        let named: Vec<_> = stored.undeclared_ships.iter().take(MAX_NAMED_SHIPS).map(String::as_str).collect();
        let others = if named.len() < stored.undeclared_ships.len() { ", and others" } else { "" };
        let message = format!("this standby has no current FederationPeer for {}{others}", named.join(", "));
        report("ships", message, COPY_REMEDY);
    }
    for hub in site.peers.values() {
        let named = stored.standbys.iter().find(|standby| standby.hub == hub.domain).map(|standby| &standby.domain);
        if hub.is_primary() && named != Some(&site.domain) {
            report(&hub.domain, format!("{} has not named this site as its standby", hub.domain), UNNAMED_REMEDY);
        } else if let Some(peer) = named.and_then(|domain| site.peers.get(domain))
            && hub.accepts_standby
            && peer.standby_of() != Some(&hub.domain)
        {
            let message =
                format!("the standby of {} is ignored, because {} is already a peer", hub.domain, peer.domain);
            report(&peer.domain, message, CONFLICT_REMEDY);
        }
    }
    findings
}
