//! Logs the state changes of peerings (federations between a local and a remote room). An outage changes all peerings
//! with a site at once, so the log lines are rate-limited per site. Changes that exceed the limit are logged at
//! `debug`, and counted in a later summary.

use std::collections::BTreeMap;
use std::time::Duration;

use jid::BareJid;
use warren_model::PeeringStatus;
use warren_model::gcra::{Gcra, Rate};
use warren_room::{Loss, PeeringReason};

const LINE_RATE: Rate = Rate::per_minute(60);
/// How long the changes beyond the rate limit are collected for one summary.
const SUMMARY_INTERVAL: Duration = Duration::from_secs(10);

/// The log of the peerings with one site.
#[derive(Debug, Default)]
pub(super) struct ChangeLog {
    limiter: Gcra,
    /// For each new state, the number of changes that await the summary, and the reason of the last one.
    omitted: BTreeMap<PeeringStatus, (u64, PeeringReason)>,
    summary_at: Option<Duration>,
}

impl ChangeLog {
    pub(super) fn record(
        &mut self,
        (room, peer): (&BareJid, &BareJid),
        state: PeeringStatus,
        reason: &PeeringReason,
        now: Duration,
    ) {
        if self.limiter.fits_at(1, LINE_RATE) > now {
            tracing::debug!(%room, %peer, ?state, %reason, "peering state changed");
            let omitted = self.omitted.entry(state).or_default();
            *omitted = (omitted.0 + 1, reason.clone());
            self.summary_at.get_or_insert(now + SUMMARY_INTERVAL);
            return;
        }
        self.limiter.charge(1, LINE_RATE, now);
        if needs_attention(state, reason) {
            tracing::warn!(%room, %peer, ?state, %reason, "peering state changed");
        } else {
            tracing::info!(%room, %peer, ?state, %reason, "peering state changed");
        }
    }

    /// Logs the summary for the site `domain` when it is due.
    pub(super) fn tick(&mut self, domain: &str, now: Duration) {
        if self.summary_at.take_if(|at| *at <= now).is_none() {
            return;
        }
        for (state, (changes, reason)) in std::mem::take(&mut self.omitted) {
            if needs_attention(state, &reason) {
                tracing::warn!(peer = domain, changes, ?state, %reason, "more peerings changed state");
            } else {
                tracing::info!(peer = domain, changes, ?state, %reason, "more peerings changed state");
            }
        }
    }
}

fn needs_attention(state: PeeringStatus, reason: &PeeringReason) -> bool {
    match reason {
        PeeringReason::Maintenance | PeeringReason::Lost(Loss::Reloaded | Loss::VouchChanged) => false,
        PeeringReason::NotVouchedHere(_) | PeeringReason::NotVouchedByPeer(_) | PeeringReason::Detached => true,
        _ => matches!(state, PeeringStatus::Unreachable | PeeringStatus::Rejected),
    }
}
