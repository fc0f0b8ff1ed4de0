//! `FederationPeer`: a remote domain whose rooms may share ours.

use std::collections::BTreeSet;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::PeerLimits;
use crate::defaults::legacy;

/// One allow-listed remote domain (`FederationPeer`).
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PeerConfig {
    /// The remote room service's domain.
    pub domain: Box<str>,
    /// Whose JIDs its rooms may vouch for; our home domains never.
    pub vouch: Vouch,
    /// Our rooms that its rooms may join.
    #[serde(default)]
    pub rooms: PeerRooms,
    /// Its rooms that our users may enter although no object here names them.
    #[serde(default)]
    pub their_rooms: PeerRooms,
    /// What the remote node speaks.
    #[serde(default)]
    pub flavour: FlavourHint,
    /// Waiting times of the peerings.
    #[serde(default)]
    pub timers: PeerTimers,
    /// The link carries a few kilobits a second: only who comes and goes, and what is said.
    #[serde(default)]
    pub slow: bool,
    /// What is taken from it at most.
    #[serde(default)]
    pub limits: PeerLimits,
    /// The kill switch: peerings are closed and joins refused.
    #[serde(default)]
    pub suspended: bool,
    /// It may read whole archives, and is believed about what rooms here have lost.
    #[serde(default)]
    pub shares_archive: bool,
    /// What its moderators may do here.
    #[serde(default = "legacy::remote_policy")]
    pub remote: RemotePolicy,
    /// The way between its server and us.
    #[serde(default)]
    pub streams: PeerStreams,
}

/// What moderators of a peer may do here.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct RemotePolicy {
    /// To our users.
    pub kick: RemoteKick,
    /// To what was said.
    pub moderation: RemoteModeration,
    /// No manifest sets `moderation`, so it follows the store's [`Defaults`](crate::Defaults).
    pub moderation_unset: bool,
}

/// What becomes of our user whom a peer has kicked or banned.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum RemoteKick {
    /// He leaves here too.
    #[default]
    Honour,
    /// He stays.
    Ignore,
}

/// What becomes of a message that a peer's moderator has taken down.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum RemoteModeration {
    /// It is deleted.
    Honour,
    /// Nobody is shown it any more, and the log keeps it: a peer that lies destroys nothing.
    #[default]
    Hide,
    /// It stays.
    Ignore,
}

/// Which rooms are joined by the other side.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum PeerRooms {
    /// None beyond what rooms say under `federation`.
    #[default]
    Listed,
    /// These localparts.
    Only(BTreeSet<Box<str>>),
    /// All.
    All,
}

impl PeerRooms {
    /// Whether a room of that localpart is one of them.
    pub fn has(&self, localpart: &str) -> bool {
        match self {
            Self::Listed => false,
            Self::Only(rooms) => rooms.contains(localpart),
            Self::All => true,
        }
    }
}

/// Whose JIDs a peer may vouch for.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Vouch {
    /// Users of these domains.
    Domains(BTreeSet<Box<str>>),
    /// Anybody but our own users.
    Any,
}

impl Default for Vouch {
    /// For nobody.
    fn default() -> Self {
        Self::Domains(BTreeSet::new())
    }
}

/// What a remote node speaks.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum FlavourHint {
    /// Found out at the first join.
    #[default]
    Auto,
    /// Warren with its extension inside `fmuc`.
    Warren,
    /// Openfire, which deviates from XEP-0289.
    Openfire,
    /// XEP-0289 as it is written.
    Xep,
}

/// Waiting times of a peering.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PeerTimers {
    /// A stanza unacknowledged for so long makes the peering Suspect.
    pub ack_timeout: Duration,
    /// Occupants behind a lost peering stay for so long.
    pub peering_grace: Duration,
    /// An unanswered join or resync is tried again after so long at first; doubles up to 16 times that.
    pub retry: Duration,
}

impl PeerTimers {
    /// For links on which a list of people takes a minute.
    pub const SLOW: Self = Self {
        ack_timeout: Duration::from_mins(1),
        peering_grace: Duration::from_mins(10),
        retry: Duration::from_mins(1),
    };
}

impl Default for PeerTimers {
    fn default() -> Self {
        Self {
            ack_timeout: Duration::from_secs(10),
            peering_grace: Duration::from_mins(1),
            retry: Duration::from_secs(5),
        }
    }
}

/// How a peer is reached and proves itself, where we have streams of our own.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct PeerStreams {
    /// Tried in this order, instead of what the DNS says.
    pub endpoints: Vec<Endpoint>,
    /// How it proves itself.
    pub proof: Proof,
    /// Nothing passes without TLS, even where the service allows it.
    pub require_tls: bool,
    /// Authorities that may have signed its certificate, as PEM; empty: those of everybody.
    pub authorities: String,
    /// SHA-256 of the public keys that it may have, in hexadecimal. Whoever has one needs no authority.
    pub keys: BTreeSet<Box<str>>,
}

/// One address of a server.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Endpoint {
    /// Host name or IP address.
    pub host: Box<str>,
    /// Its port.
    pub port: u16,
    /// TLS from the first byte on (XEP-0368).
    pub direct_tls: bool,
}

/// What proves that a server speaks for a domain.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Proof {
    /// Whatever the service accepts.
    #[default]
    Any,
    /// A certificate only.
    Certificate,
    /// An answer of the domain itself only (XEP-0220).
    Dialback,
}
