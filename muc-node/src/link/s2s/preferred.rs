//! Moves a compact link back to a preferred address of its peer.
//!
//! The link stays in use until the handshake with that address has succeeded. The new connection then replaces it by its rank.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::{sleep, timeout};

use super::compact::handshake::Established;
use super::handshake::{Internet, Network, Opened, open_at};
use super::resolve::Target;
use super::{Shared, compact};

const MIN_PROBE_INTERVAL: Duration = Duration::from_mins(1);
/// The kernel sends three SYNs in this time.
const MIN_PROBE_TIMEOUT: Duration = Duration::from_millis(2900);
/// The interval between two probes, as a multiple of their timeout. It bounds their share of a slow bearer.
const PROBE_INTERVAL_FACTOR: u32 = 20;
/// An address must respond to a second probe after this time. The time grows with each recent return, so that the link
/// does not follow an address that keeps failing.
const MIN_WAITING_TIME: Duration = Duration::from_secs(20);
const WAITING_TIME_GROWTH: u32 = 4;
const MAX_WAITING_TIME: Duration = Duration::from_mins(30);
const RECENT_RETURN_AGE: Duration = Duration::from_hours(1);

/// Serves a link that this node has dialled, and each that replaces it.
pub(super) async fn serve(shared: Arc<Shared>, domain: &str, mut established: Box<Established>) {
    let network = Internet(&shared.resolver);
    loop {
        let address = established.address;
        let mut serving = tokio::spawn(compact::serve(shared.clone(), established));
        let Some(address) = address else { return };
        established = loop {
            let target = tokio::select! {
                _ = &mut serving => return,
                target = await_preferred(&shared, &network, domain, address) => target,
            };
            // The peer closes the old connection before this handshake ends, so it must not be cancelled.
            match Box::pin(open_at(&shared, &network, domain, target)).await {
                Ok(Opened::Compact(established)) => break established,
                Ok(_) => {
                    tracing::debug!(domain, address = %target.addr, "the preferred address offers no compact link");
                }
                Err(error) => tracing::debug!(domain, "cannot return to the preferred address: {error:#}"),
            }
        };
        tracing::info!(domain, address = ?established.address, "returning to a preferred address");
    }
}

/// Completes when an endpoint that precedes `current` has responded twice.
async fn await_preferred(shared: &Shared, network: &impl Network, domain: &str, current: SocketAddr) -> Target {
    let Some(traffic) = shared.traffic.get(domain) else { return std::future::pending().await };
    let tuning = shared.peers.tuning(domain);
    let probe_timeout = || (traffic.estimate().round_trip.unwrap_or_default() * 2).max(MIN_PROBE_TIMEOUT);
    let responds = async |target: Target| {
        matches!(timeout(probe_timeout(), network.connect(target.addr, tuning)).await, Ok(Ok(_)))
    };
    loop {
        sleep((probe_timeout() * PROBE_INTERVAL_FACTOR).max(MIN_PROBE_INTERVAL)).await;
        let Some(targets) = preferred_targets(shared, network, domain, current).await else {
            return std::future::pending().await;
        };
        for target in targets {
            if !responds(target).await {
                continue;
            }
            let returns = traffic.recent_returns(RECENT_RETURN_AGE);
            sleep(MIN_WAITING_TIME.saturating_mul(WAITING_TIME_GROWTH.saturating_pow(returns)).min(MAX_WAITING_TIME))
                .await;
            if responds(target).await {
                traffic.record_return(returns.saturating_add(1));
                return target;
            }
        }
    }
}

/// The addresses of the endpoints before the one in use. `None` if that is the first, or the DNS has chosen it.
async fn preferred_targets(
    shared: &Shared,
    network: &impl Network,
    domain: &str,
    current: SocketAddr,
) -> Option<Vec<Target>> {
    let peer = shared.peers.get(domain);
    // The hub has chosen its standby's addresses, and that link is temporary.
    if peer.endpoints.len() < 2 || peer.pairing.as_ref().is_some_and(compact::handshake::is_standby) {
        return None;
    }
    let mut preferred = Vec::new();
    for (index, endpoint) in peer.endpoints.iter().enumerate() {
        let targets = network.resolve(domain, std::slice::from_ref(endpoint)).await.unwrap_or_default();
        if targets.iter().any(|target| target.addr == current) {
            return (index > 0).then_some(preferred);
        }
        preferred.extend(targets);
    }
    // The name in use has a new address, or the DNS has failed.
    Some(Vec::new())
}
