//! Records why S2S streams have recently failed, for the node's status. Covers only federation peers and the domains of
//! this site's own users (home domains).

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use warren_room::Site;

/// How long the failure of an outgoing stream is reported. If the domain is still in use, the node retries within this
/// time, and the result replaces or clears the failure.
const RETENTION: Duration = Duration::from_secs(150);
/// How long a compact link's fault is reported. The link is replaced at once, so an administrator would otherwise miss
/// it.
const FAULT_RETENTION: Duration = Duration::from_mins(10);
/// How long the failure of an incoming stream is reported. It is shorter than [`RETENTION`], because a later successful
/// XML stream does not clear the failure.
const INCOMING_RETENTION: Duration = Duration::from_secs(30);
/// Two copies of one store look alike, but keep displacing each other's link. This many displacements, each within
/// [`INCOMING_RETENTION`] of the last, count as a twin.
const MIN_TWIN_DISPLACEMENTS: u32 = 6;

/// The evidence that two running sites have one identity.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Twin {
    /// A second site with the peer's identity was refused.
    Refused,
    /// Two sites take turns as the peer.
    OfPeer,
    /// The peer has met another site with this site's identity.
    OfThisSite,
}

/// The error of a stream that failed because one of the two servers did not accept the other's identity.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub(super) struct NotAuthenticated(pub String);

/// The error of an attempt that found no address.
#[derive(Debug, thiserror::Error)]
#[error("{0:#}")]
pub(super) struct NoAddress(pub anyhow::Error);

/// The error of an attempt that reached no server.
#[derive(Debug, thiserror::Error)]
#[error("{0:#}")]
pub(super) struct NoConnection(pub anyhow::Error);

/// The error of a DNS query that got no usable response. A name that has no records is not such an error.
#[derive(Debug, thiserror::Error)]
#[error("the DNS lookup of {name} failed ({cause})")]
pub(super) struct DnsFailure {
    pub name: String,
    pub cause: String,
}

/// Why a stream could not be established.
#[derive(Debug)]
pub struct Failure {
    /// The cause, which may quote the remote server.
    pub error: String,
    /// The step that failed.
    pub stage: Stage,
    /// The time of the failure.
    pub at: Duration,
}

/// The steps of opening a stream, in their order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Stage {
    Address,
    Connection,
    Negotiation,
    Authentication,
}

impl Failure {
    pub(super) fn new(error: &anyhow::Error, at: Duration) -> Self {
        let stage = if error.is::<NoAddress>() {
            Stage::Address
        } else if error.is::<NoConnection>() {
            Stage::Connection
        } else if error.is::<NotAuthenticated>() {
            Stage::Authentication
        } else {
            Stage::Negotiation
        };
        Self { error: format!("{error:#}"), stage, at }
    }

    /// Whether a TCP connection was established.
    pub(super) fn reached_server(&self) -> bool {
        self.stage > Stage::Connection
    }
}

/// The latest failure in each direction, by domain. Only configured domains are recorded, which bounds the maps.
#[derive(Debug, Default)]
pub struct Failures {
    outgoing: BTreeMap<Box<str>, Failure>,
    incoming: BTreeMap<Box<str>, Failure>,
    /// Why a compact link was last closed because of invalid data, and when.
    faults: BTreeMap<Box<str>, (String, Duration)>,
    /// When a second site last presented a peer's pairing code.
    reused_codes: BTreeMap<Box<str>, Duration>,
    /// The latest evidence from each peer's handshakes, and until when it is reported.
    twins: BTreeMap<Box<str>, (Twin, Duration)>,
    /// How often in a row a peer's new link has displaced an open one, and when it last did.
    displacements: BTreeMap<Box<str>, (u32, Duration)>,
}

impl Failures {
    pub(super) fn record_outgoing(&mut self, domain: &str, failure: Failure, site: &Site) {
        if site.peers.contains_key(domain) || site.home_domains.contains(domain) {
            self.outgoing.insert(domain.into(), failure);
        }
    }

    /// Records that a server which claimed to be `domain` could not authenticate.
    pub(super) fn record_incoming(&mut self, domain: &str, error: &str, site: &Site, now: Duration) {
        if site.peers.contains_key(domain) {
            let error = format!("an incoming stream failed, because {error}");
            self.incoming.insert(domain.into(), Failure { error, stage: Stage::Authentication, at: now });
        }
    }

    /// Records that the compact link to the peer `domain` was closed because of invalid data.
    pub(super) fn record_fault(&mut self, domain: &str, error: String, now: Duration) {
        self.faults.insert(domain.into(), (error, now));
    }

    /// Why the compact link to `domain` was recently closed because of invalid data. It may quote the peer.
    pub fn fault(&self, domain: &str, now: Duration) -> Option<&str> {
        self.faults.get(domain).filter(|(_, at)| now < *at + FAULT_RETENTION).map(|(error, _)| &**error)
    }

    pub(super) fn record_reused_code(&mut self, domain: Box<str>, now: Duration) {
        self.reused_codes.insert(domain, now);
    }

    pub(super) fn is_code_reused(&self, domain: &str, now: Duration) -> bool {
        self.reused_codes.get(domain).is_some_and(|at| now < *at + FAULT_RETENTION)
    }

    pub(super) fn record_twin(&mut self, domain: &str, twin: Twin, now: Duration) {
        // A refused site keeps dialling, and so renews the report.
        let retention = if twin == Twin::Refused { RETENTION } else { FAULT_RETENTION };
        self.twins.insert(domain.into(), (twin, now + retention));
    }

    pub(super) fn record_displacement(&mut self, domain: &str, now: Duration) {
        let (count, at) = self.displacements.entry(domain.into()).or_default();
        *count = if now < *at + INCOMING_RETENTION { count.saturating_add(1) } else { 1 };
        *at = now;
        if *count >= MIN_TWIN_DISPLACEMENTS {
            self.record_twin(domain, Twin::OfPeer, now);
        }
    }

    /// The recent evidence of twins, by peer.
    pub fn twins(&self, now: Duration) -> impl Iterator<Item = (&str, Twin)> {
        self.twins.iter().filter(move |(_, (_, until))| now < *until).map(|(domain, (twin, _))| (&**domain, *twin))
    }

    /// Drops the failures of a peer that was removed or has a new pairing code.
    pub(super) fn forget(&mut self, domain: &str) {
        self.outgoing.remove(domain);
        self.incoming.remove(domain);
        self.faults.remove(domain);
        self.reused_codes.remove(domain);
        self.twins.remove(domain);
        self.displacements.remove(domain);
    }

    /// Records that an outgoing stream to `domain` is authenticated.
    pub(super) fn record_online(&mut self, domain: &str) {
        self.outgoing.remove(domain);
    }

    /// Records that a compact link to `domain` is authenticated. A second site with its code would renew its failure.
    pub(super) fn record_established(&mut self, domain: &str) {
        self.record_online(domain);
        self.incoming.remove(domain);
        self.reused_codes.remove(domain);
    }

    /// Why the last stream to `domain` could not be opened.
    pub fn outgoing(&self, domain: &str, now: Duration) -> Option<&Failure> {
        self.outgoing.get(domain).filter(|failure| now < failure.at + RETENTION)
    }

    /// The error of a recent stream to or from `domain` that failed to authenticate.
    pub fn authentication_error(&self, domain: &str, now: Duration) -> Option<&str> {
        let incoming = || self.incoming.get(domain).filter(|failure| now < failure.at + INCOMING_RETENTION);
        let outgoing = self.outgoing(domain, now).filter(|failure| failure.stage == Stage::Authentication);
        outgoing.or_else(incoming).map(|failure| &*failure.error)
    }
}
