//! The replies that the `peer` commands need.

use serde::{Deserialize, Serialize};

/// The settings of a site from which `peer invite` and `peer join` derive a pairing code and manifests.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Site {
    /// The room domain.
    pub domain: String,
    /// The namespace of the MucService.
    pub namespace: String,
    /// The domains of the site's own users.
    pub user_domains: Vec<String>,
    /// The pin of the site key. Empty if the site cannot pair.
    pub key: String,
    /// Why the site cannot pair at present, with the remedy.
    pub obstacle: Option<String>,
    /// The absolute path of the node's `--manifests`.
    pub manifests: Option<String>,
    /// The FederationPeers.
    pub peers: Vec<DeclaredPeer>,
    /// The localparts of the declared rooms that need `federation.jidExposure` before a peer may join them.
    pub rooms_without_jid_exposure: Vec<String>,
    /// The value that an invitation needs in `spec.auth.pairing.rebuildId`.
    pub rebuild_id: Option<String>,
    /// Whether the identity was saved with the current key.
    pub is_identity_saved: bool,
    /// The room domains of the invited sites that are paired, including those whose FederationPeers were removed.
    pub paired_sites: Vec<String>,
}

/// A FederationPeer of a [`Site`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct DeclaredPeer {
    /// The object's name.
    pub name: String,
    /// The peer's room domain.
    pub domain: String,
    /// The value of `spec.vouch.domains`.
    pub user_domains: Vec<String>,
    /// The pin of the pairing code, if the peer is paired.
    pub code: Option<String>,
    /// Whether this site has joined the peer with that code.
    pub is_hub: bool,
    /// The peer's part in a fleet with a standby hub.
    pub standby: Option<StandbyPart>,
}

/// A peer's part in a fleet with a standby hub.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum StandbyPart {
    /// The standby of this site.
    Standby,
    /// The standby of this site's hub.
    StandbyOfHub,
    /// The hub for which this site stands by.
    Primary,
    /// A site of that hub.
    Ship,
    /// A value that this build does not know.
    #[serde(other)]
    Unknown,
}

/// One step of `peer check`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct CheckStep {
    /// `address`, `connection`, `authentication`, `clock`, `rooms` or `archives`.
    pub step: String,
    /// The step's result.
    pub result: CheckResult,
    /// The observation, and the remedy for a failure. It may quote the peer, so escape it for display.
    pub message: String,
    /// What the step has covered, and what it leaves out.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub scope: Option<String>,
}

/// The result of a [`CheckStep`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum CheckResult {
    /// The step works.
    Passed,
    /// The step does not work, and is the last one reported.
    Failed,
    /// The step could not be tested.
    #[serde(other)]
    Untested,
}

/// How a peer has authenticated, ordered from the weakest method to the strongest.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Authentication {
    /// Server dialback, which trusts the DNS or the configured address.
    Dialback,
    /// A certificate from a trusted CA.
    Certificate,
    /// A certificate with a key from `pinnedSha256`.
    PinnedKey,
    /// The site key that pairing has bound.
    Paired,
    /// A value that this build does not know.
    #[serde(other)]
    Unknown,
}

impl Authentication {
    /// The name in tables.
    pub fn name(self) -> &'static str {
        match self {
            Self::Dialback => "dialback",
            Self::Certificate => "certificate",
            Self::PinnedKey => "pinned-key",
            Self::Paired => "paired",
            Self::Unknown => "unknown",
        }
    }
}
