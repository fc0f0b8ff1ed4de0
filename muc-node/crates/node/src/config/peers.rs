//! Restricts the FederationPeers that contradict the MucService or each other.
//!
//! Validation refuses such peers. But on Kubernetes, a change to one resource can make another one invalid, and the
//! nodes keep the last valid version of that one. A conflict then grants nothing until an administrator resolves it.

use std::collections::BTreeMap;

use warren_model::{
    AuthMethod, NamedStandby, PeerConfig, PeerStreams, RemoteModeration, ServiceConfig, Transport, Vouch,
};

/// The peers as the rooms must see them, by domain.
pub(super) fn effective<'a>(
    service: Option<&ServiceConfig>,
    declared: impl Iterator<Item = &'a PeerConfig>,
    standbys: &[NamedStandby],
) -> BTreeMap<Box<str>, PeerConfig> {
    // A standby may have a copy of the hub's FederationPeer for itself.
    let declared: Vec<_> =
        declared.filter(|peer| !(peer.is_standby() && is_own_domain(service, &peer.domain))).collect();
    let claims = Claims::of(&declared);
    let uses_component = service.is_some_and(|service| matches!(service.transport, Transport::Component(_)));
    let allows_both = service
        .is_some_and(|service| matches!(&service.transport, Transport::S2s(s2s) if s2s.external && s2s.dialback));
    let mut peers = BTreeMap::new();
    for original in declared {
        let domain = &original.domain;
        if is_own_domain(service, domain) {
            tracing::warn!(
                peer = %domain,
                "ignoring a FederationPeer for one of this site's own domains; delete it, or correct spec.homeDomains"
            );
            continue;
        }
        let mut peer = original.clone();
        // Paired sites have one administration, so a moderator's deletion is final on both.
        if peer.streams.pairing.is_some()
            && peer.remote.moderation_unset
            && peer.remote.moderation == RemoteModeration::Hide
        {
            peer.remote.moderation = RemoteModeration::Honour;
        }
        if uses_component && !peer.suspended && restricts_authentication(&peer.streams) {
            tracing::warn!(
                peer = %domain,
                "suspending a peer, because component mode cannot enforce its spec.auth; delete that field, or use \
                 transport.s2s"
            );
            peer.suspended = true;
        }
        if allows_both && peer.streams.proof == AuthMethod::Any {
            peer.streams.proof = AuthMethod::Certificate;
        }
        if let Vouch::Domains(entries) = &mut peer.vouch {
            entries.retain(|entry| {
                let Some(rival) = claims.rival(original, entry) else { return true };
                tracing::warn!(
                    peer = %domain,
                    %entry,
                    other = %rival.domain,
                    "ignoring an entry of spec.vouch.domains that covers another peer's users; give each paired site \
                     its own user domains"
                );
                false
            });
        }
        peers.insert(domain.clone(), peer);
    }
    if let Some(ServiceConfig { domain, equal_sites: Some(equal), .. }) = service {
        peers.extend(equal.others(domain).map(|site| (site.domain.clone(), equal.peer(site))));
    }
    super::standby::apply(&mut peers, service, standbys);
    peers
}

pub(super) fn is_own_domain(service: Option<&ServiceConfig>, domain: &str) -> bool {
    service.is_some_and(|service| *service.domain == *domain || service.home_domains.contains(domain))
}

fn restricts_authentication(streams: &PeerStreams) -> bool {
    streams.proof != AuthMethod::Any || streams.require_tls || streams.pairing.is_some()
}

pub(super) fn is_invited(peer: &PeerConfig) -> bool {
    peer.streams.pairing.as_ref().is_some_and(|pairing| !pairing.is_hub())
}

/// This site's hub relays the whole fleet, so its entries conflict with none.
fn is_hub(peer: &PeerConfig) -> bool {
    peer.streams.pairing.is_some() && !is_invited(peer)
}

/// The peers that list each entry of `spec.vouch.domains`.
struct Claims<'a>(BTreeMap<&'a str, Vec<&'a PeerConfig>>);

impl<'a> Claims<'a> {
    fn of(peers: &[&'a PeerConfig]) -> Self {
        let mut claims: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for peer in peers.iter().filter(|peer| !is_hub(peer)) {
            if let Vouch::Domains(entries) = &peer.vouch {
                for entry in entries {
                    claims.entry(&**entry).or_default().push(*peer);
                }
            }
        }
        Self(claims)
    }

    /// Finds another peer that lists `entry` or a domain that it covers. Two peers may overlap unless this site has
    /// invited one of them.
    fn rival(&self, peer: &PeerConfig, entry: &str) -> Option<&'a PeerConfig> {
        if is_hub(peer) {
            return None;
        }
        let is_rival = |other: &&PeerConfig| other.domain != peer.domain && (is_invited(peer) || is_invited(other));
        match entry.strip_prefix('*') {
            None => self.0.get(entry)?.iter().copied().find(is_rival),
            Some(suffix) => {
                let covered = self.0.iter().filter(|(claimed, _)| claimed.ends_with(suffix));
                covered.flat_map(|(_, peers)| peers).copied().find(is_rival)
            }
        }
    }
}
