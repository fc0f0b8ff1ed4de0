//! Describes the links to peers for the administration API.

use std::sync::Arc;
use std::time::Duration;

use warren_admin::{Encoding, LinkBearer, LinkUsage, PeerLink};
use warren_pairing::{Refusal, Standing};

use super::pairing::stored::Stored;
use super::traffic::Estimate;
use super::{Open, State, Streams};

impl Streams {
    /// Whether the data of an interrupted transfer may still block the link to a peer.
    pub fn may_be_blocked(&self, domain: &str) -> bool {
        let State::Open(open) = &self.state else { return false };
        open.traffic.get(domain).is_some_and(|traffic| traffic.may_be_blocked())
    }

    /// The encoding, traffic and measurements of the link to a peer.
    pub fn peer_link(&self, domain: &str) -> Option<PeerLink> {
        let State::Open(open) = &self.state else { return None };
        let (traffic, is_xml) = (open.traffic.get(domain)?, open.outgoing.is_online(domain));
        let estimate = if is_xml || open.links.relay.holds(domain) { traffic.estimate() } else { Estimate::default() };
        let report = open.links.relay.last_report(domain);
        Some(PeerLink {
            bearer: report.and_then(|report| report.bearer).map(|bearer| LinkBearer {
                slow: bearer.is_slow,
                bits_per_second: bearer.bits_per_second,
                at_least: bearer.is_lower_bound,
            }),
            today: report.map(|report| report.usage).map(|usage| LinkUsage {
                bytes: usage.bytes,
                budget_bytes: usage.budget_bytes,
                spent: usage.is_spent,
            }),
            encoding: if open.links.relay.carries(domain) {
                Some(Encoding::Compact)
            } else {
                is_xml.then_some(Encoding::Xml)
            },
            authentication: traffic.authentication(),
            is_constrained: open.site.borrow().peers.get(domain)?.slow,
            bytes_sent: traffic.totals().sent,
            bytes_received: traffic.totals().received,
            round_trip_millis: estimate.round_trip.and_then(|time| time.as_millis().try_into().ok()),
            bits_per_second: estimate.bytes_per_second.map(|rate| rate.saturating_mul(8)),
        })
    }

    /// The problem with the pairing code that this site has issued for a peer.
    pub fn pairing_error(&self, domain: &str, now: Duration) -> Option<String> {
        let is_reused = self.failures.is_code_reused(domain, now);
        is_reused.then(|| format!("a site was refused as {domain}, because {}", Refusal::Used.text()))
    }

    /// The state of the pairing with a peer. `None` if it has none, or the store has not been read yet.
    pub fn pairing_state(&self, domain: &str) -> Option<Standing> {
        let State::Open(open) = &self.state else { return None };
        let site = open.site.borrow();
        let pairing = site.peers.get(domain)?.streams.pairing.as_ref()?;
        Some(open.stored()?.trust.standing(domain, pairing, crate::clock::wall()))
    }

    /// The room domains of the paired sites that reconnect if their FederationPeers return.
    pub fn removed_peers(&self) -> Vec<String> {
        let State::Open(open) = &self.state else { return Vec::new() };
        let stored = open.stored().filter(|stored| !stored.trust.stands_by()).unwrap_or_default();
        let site = open.site.borrow();
        let is_removed = |domain: &&str| site.peers.get(*domain).is_none_or(|peer| peer.streams.pairing.is_none());
        stored.trust.paired_sites().into_iter().filter(is_removed).map(str::to_owned).collect()
    }

    /// The latest copy of the site's keys and pairings.
    pub(crate) fn stored_keys(&self) -> Option<Arc<Stored>> {
        let State::Open(open) = &self.state else { return None };
        open.stored()
    }
}

impl Open {
    pub(super) fn stored(&self) -> Option<Arc<Stored>> {
        self.shared.as_ref()?.0.keyring.latest.borrow().clone()
    }
}
