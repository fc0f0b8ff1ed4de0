//! The remote domains that are unreachable, or reachable in one direction only.
//!
//! An outage is an error if it affects a home domain (where this site's own users have their accounts) or a federation
//! peer. An outage of any other domain is only a warning, and only a few are listed, because any user can join from a
//! domain and then switch its server off.

use std::collections::BTreeMap;
use std::time::Duration;

use warren_egress::OutageKind;
use warren_node::Node;
use warren_room::Site;

use super::problems::{Finding, Reason};
use super::{Sample, site_state};
use crate::link::Link;

/// Limits the lists of reachable and of unreachable domains in a sample. Home and peer domains are listed regardless.
const MAX_LISTED_DOMAINS: usize = 20;
/// For each kind of outage, the number of domains in [`Scope::Other`] that are reported as separate problems. One more
/// problem summarises the rest.
const MAX_NAMED_DOMAINS: usize = 3;

const UNREACHABLE_REMEDY: &str =
    "Check that the domain's XMPP server runs, and check DNS, port 5269 and the certificates in both directions.";
const ONE_WAY_REMEDY: &str = "Close that server's outgoing streams to the room domain, or restart the server. To bound \
                              such outages, apply the settings in docs/production.md#loss-of-a-machine.";

/// How a remote domain relates to this site.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Scope {
    /// A domain of this site's own users, as listed in the MucService's `homeDomains`.
    Home,
    /// The domain of a FederationPeer.
    Peer,
    Other,
}

impl Scope {
    pub(crate) const ALL: [Self; 3] = [Self::Home, Self::Peer, Self::Other];

    fn of(domain: &str, site: &Site) -> Self {
        if site.peers.contains_key(domain) {
            Self::Peer
        } else if site.home_domains.contains(domain) {
            Self::Home
        } else {
            Self::Other
        }
    }

    /// The value of the metric label.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Home => "home",
            Self::Peer => "peer",
            Self::Other => "other",
        }
    }
}

/// The outage of one domain.
#[derive(Clone, Debug)]
pub(crate) struct Outage {
    pub domain: String,
    pub scope: Scope,
    pub kind: OutageKind,
    /// In S2S mode, why the last stream to a home or peer domain could not be opened.
    pub stream_error: Option<String>,
}

impl Outage {
    pub(super) fn describe(&self) -> String {
        let domain = &self.domain;
        match (self.kind, &self.stream_error) {
            (OutageKind::OneWay, _) => format!(
                "nothing arrives from {domain}, although the stream to it works: its server is writing to a dead \
                 connection, or cannot connect to this service"
            ),
            (OutageKind::Unreachable, Some(error)) => format!("no stream to {domain} can be opened: {error}"),
            (OutageKind::Unreachable, None) => format!("{domain} does not respond to pings"),
        }
    }
}

/// The reachability of the remote domains.
#[derive(Debug, Default)]
pub(crate) struct Domains {
    /// The outages of all home and peer domains. Those of other domains are included if they pass [`is_reported`],
    /// and only up to `MAX_LISTED_DOMAINS` for each kind of outage.
    pub outages: Vec<Outage>,
    /// The number of outages, including those that `MAX_LISTED_DOMAINS` keeps out of `outages`.
    pub counts: BTreeMap<(OutageKind, Scope), usize>,
    /// The domains that the node sends to and that have no outage. Includes all such home and peer domains, and others
    /// while the list is shorter than `MAX_LISTED_DOMAINS`.
    pub reachable: Vec<String>,
    /// The number of domains to which the node delivers, with or without an outage.
    pub total: usize,
    /// Whether `reachable` includes a home or peer domain.
    pub has_working_trusted_domain: bool,
}

impl Domains {
    pub(super) fn sample(node: &Node, link: Option<&Link>, now: Duration) -> Self {
        let site = node.site();
        // A ship and a standby are connected only on demand.
        let is_closed_reserve = |domain: &str| {
            site.peers.get(domain).is_some_and(warren_model::PeerConfig::is_reserve)
                && link.and_then(|link| link.peer_link(domain)?.encoding).is_none()
        };
        let is_expected = |domain: &str| site_state::unpaired(link, domain).is_none() && !is_closed_reserve(domain);
        let outages: BTreeMap<_, _> = node
            .egress()
            .outages()
            .filter(|outage| is_expected(outage.domain))
            .map(|outage| (outage.domain, (Scope::of(outage.domain, site), outage)))
            .collect();
        let mut domains = Self { total: node.egress().paths().count(), ..Self::default() };
        for domain in node
            .egress()
            .paths()
            .map(|path| &*path.remote)
            .filter(|domain| !outages.contains_key(domain) && node.egress().direct_domain() != Some(domain))
            .filter(|domain| is_expected(domain))
        {
            let is_trusted = Scope::of(domain, site) != Scope::Other;
            domains.has_working_trusted_domain |= is_trusted;
            if is_trusted || domains.reachable.len() < MAX_LISTED_DOMAINS {
                domains.reachable.push(domain.to_owned());
            }
        }
        domains.reachable.sort();
        for (scope, outage) in outages.into_values().filter(|(scope, outage)| is_reported(*scope, outage)) {
            let count = domains.counts.entry((outage.kind, scope)).or_default();
            *count += 1;
            if scope != Scope::Other || *count <= MAX_LISTED_DOMAINS {
                let failure = link.and_then(|link| link.stream_failures()?.outgoing(outage.domain, now));
                let stream_error = failure.map(|failure| failure.error.clone());
                domains.outages.push(Outage {
                    domain: outage.domain.to_owned(),
                    scope,
                    kind: outage.kind,
                    stream_error,
                });
            }
        }
        domains
    }
}

/// A foreign domain that is unreachable matters only while its users are in a room. A one-way domain is reported until
/// it responds, because its users' rooms may have moved to a node that has yet to detect the outage.
fn is_reported(scope: Scope, outage: &warren_egress::Outage<'_>) -> bool {
    scope != Scope::Other || outage.rooms > 0 || outage.kind == OutageKind::OneWay
}

pub(super) fn diagnose(sample: &Sample, findings: &mut Vec<Finding>) {
    let domains = &sample.domains;
    for (kind, reason, remedy) in [
        (OutageKind::OneWay, Reason::OneWayStream, ONE_WAY_REMEDY),
        (OutageKind::Unreachable, Reason::DomainUnreachable, UNREACHABLE_REMEDY),
    ] {
        let of_scope = |scope| domains.outages.iter().filter(move |it| it.kind == kind && it.scope == scope);
        // Skip unreachable peers, because `peers::diagnose` reports them.
        let peers = of_scope(Scope::Peer).filter(|_| kind == OutageKind::OneWay);
        for outage in of_scope(Scope::Home).chain(peers).chain(of_scope(Scope::Other).take(MAX_NAMED_DOMAINS)) {
            let finding = Finding::error(reason, &outage.domain, outage.describe(), remedy);
            findings.push(finding.error_if(outage.scope != Scope::Other));
        }
        let others = domains.counts.get(&(kind, Scope::Other)).copied().unwrap_or_default();
        if others > MAX_NAMED_DOMAINS {
            // If most domains fail together, the cause is probably on this site, unless a home or peer domain still
            // works.
            let is_widespread = others * 2 > domains.total && !domains.has_working_trusted_domain;
            let message = if is_widespread {
                format!("most domains that have occupants are {}, so the cause is probably on this site", kind.name())
            } else {
                format!("further domains that have occupants are {}", kind.name())
            };
            findings.push(Finding::error(reason, "other domains", message, remedy).error_if(is_widespread));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn foreign_domain_without_rooms_is_reported_only_while_it_is_one_way() {
        let outage = |kind| warren_egress::Outage { domain: "x.lit", kind, since: Duration::ZERO, rooms: 0 };
        assert!(is_reported(Scope::Other, &outage(OutageKind::OneWay)));
        assert!(!is_reported(Scope::Other, &outage(OutageKind::Unreachable)));
    }
}
