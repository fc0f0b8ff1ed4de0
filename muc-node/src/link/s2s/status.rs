//! Describes the links to peers for the administration API.

use std::time::Duration;

use warren_admin::{Encoding, PeerLink};
use warren_model::PairingRole;

use super::{State, Streams, pairing};

impl Streams {
    /// The encoding, traffic and measurements of the link to a peer.
    pub fn peer_link(&self, domain: &str) -> Option<PeerLink> {
        let State::Open(open) = &self.state else { return None };
        let (traffic, is_xml) = (open.traffic.get(domain)?, open.outgoing.is_online(domain));
        let estimate =
            Some(traffic.estimate()).filter(|_| is_xml || open.links.relay.holds(domain)).unwrap_or_default();
        Some(PeerLink {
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
        if self.failures.is_code_reused(domain, now) {
            return Some(format!("a site was refused as {domain}, because {}", pairing::Refusal::Used.text()));
        }
        let State::Open(open) = &self.state else { return None };
        let site = open.site.borrow();
        let pairing = site.peers.get(domain)?.streams.pairing.as_ref()?;
        let is_expired = matches!(pairing.role, PairingRole::Invited { expires } if crate::clock::wall() >= expires);
        let is_void = is_expired && open.keys.as_ref()?.of_peer(domain, pairing).is_none();
        is_void.then(|| format!("{domain} is not paired, and its pairing code has expired"))
    }
}
