//! The configuration of a `FederationPeer`: a remote site that may share rooms with this one.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::net::SocketAddr;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::backlog::BacklogLimits;
use crate::{FastSettings, PeerFiles, PeerLimits, Secret, UnixMs};

/// One allow-listed remote domain (`FederationPeer`).
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[expect(clippy::struct_excessive_bools, reason = "the flags are independent")]
pub struct PeerConfig {
    /// The remote room service's domain.
    pub domain: Box<str>,
    /// The users whose stanzas the peer may relay. Users of this site's own domains are always excluded.
    pub vouch: Vouch,
    /// The local rooms that the peer may join.
    #[serde(default)]
    pub rooms: PeerRooms,
    /// The peer's rooms that local users may enter even though no local `FederatedRoom` exists for them. When a user
    /// enters one, the node creates a local room that federates with it.
    #[serde(default)]
    pub their_rooms: PeerRooms,
    /// Whether each room that the peer may join offers itself to the peer.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub offers_rooms: bool,
    /// Whether the peer is this site's hub, so that this site keeps a copy of each room that the peer offers.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub subscribe: bool,
    /// Whether invitations and private conversations may cross the link to the peer.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub shares_user_rooms: bool,
    /// Whether the rooms that users create for all sites may cross the link to the peer.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub shares_public_rooms: bool,
    /// Whether a room's owners and admins keep their affiliation in a copy across the link to the peer.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub remote_owners: bool,
    /// Whether lists of people may cross the link to the peer.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub shares_people: bool,
    /// The peer's implementation of XEP-0289.
    #[serde(default)]
    pub flavour: FlavourHint,
    /// Timeouts for every room that federates with this peer.
    #[serde(default)]
    pub timers: PeerTimers,
    /// Whether the connection to the peer carries only a few kilobits per second. If so, rooms send the peer only
    /// messages and the presences of occupants who join or leave.
    #[serde(default)]
    pub slow: bool,
    /// Whether the slow connection is an HF radio link. Set only together with `slow`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub hf: bool,
    /// Set for the profile `Auto`. The other fields then have their values for a slow bearer.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub auto: Option<FastSettings>,
    /// Files stop when the link has carried this many IP bytes in a day.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub daily_budget_bytes: Option<u64>,
    /// Whether the upstream room of each peering sends the number of its occupants instead of listing them. The setting
    /// of either site is enough.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub presence_summary: bool,
    /// Whether every new message passes the backlog (`catchUp: LiveFirst`). The setting of either site is enough.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub live_first: bool,
    /// Limits on the peer's traffic.
    #[serde(default)]
    pub limits: PeerLimits,
    /// Limits on the messages that each room retains for the peer.
    #[serde(default)]
    pub backlog: BacklogLimits,
    /// Limits on the files that come from the peer.
    #[serde(default, skip_serializing_if = "PeerFiles::is_unset")]
    pub files: PeerFiles,
    /// Stops all federation with this peer: rooms disconnect from it, and its joins are refused.
    #[serde(default)]
    pub suspended: bool,
    /// Whether the peer may read the whole archives of local rooms. If a local room loses its archive, it also trusts
    /// such a peer to restore it from the peer's copy.
    #[serde(default)]
    pub shares_archive: bool,
    /// The local effect of actions by the peer's moderators.
    #[serde(default)]
    pub remote: RemotePolicy,
    /// How to connect to the peer and authenticate it in S2S mode.
    #[serde(default)]
    pub streams: PeerStreams,
    /// The peer's part in a fleet that has a standby hub.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub standby: Option<StandbyRole>,
    /// Whether the peer, which is this site's hub, may name a standby.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub accepts_standby: bool,
    /// Whether the peer is one of the service's [`EqualSites`](crate::EqualSites). No configuration object has such a peer.
    #[serde(skip)]
    pub is_equal: bool,
}

/// A peer's part in a fleet that has a standby hub.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum StandbyRole {
    /// The peer is this site's standby.
    Standby {
        /// Where the other sites reach it, each as `HOST:PORT`.
        addresses: Vec<Box<str>>,
    },
    /// The peer is the hub for which this site stands by.
    Primary,
    /// The peer is the standby of this site's hub. No manifest declares it: the node derives it from the hub's.
    StandbyOf {
        /// The hub's room domain.
        hub: Box<str>,
    },
    /// This site is a standby, and the peer is a site of its hub. The node derives this too.
    Ship,
}

/// The standby that a hub has named to this site.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NamedStandby {
    /// The hub's room domain.
    pub hub: Box<str>,
    /// The [`Pairing::code`] of the pairing with that hub.
    pub code: Box<str>,
    /// The standby's room domain.
    pub domain: Box<str>,
    /// The standby's addresses.
    pub endpoints: Vec<Endpoint>,
}

impl PeerConfig {
    /// Whether the peer is this site's standby.
    pub fn is_standby(&self) -> bool {
        matches!(self.standby, Some(StandbyRole::Standby { .. }))
    }

    /// Whether this site, as the peer's hub, offers it the rooms that users create for all sites.
    pub fn gets_public_rooms(&self) -> bool {
        self.shares_public_rooms && self.offers_rooms
    }

    /// Whether the peer is a hub that hosts the rooms that this site's users create for all sites.
    pub fn hosts_public_rooms(&self) -> bool {
        self.shares_public_rooms && self.subscribe && self.remote_owners
    }

    /// Whether this site stands by for the peer.
    pub fn is_primary(&self) -> bool {
        self.standby == Some(StandbyRole::Primary)
    }

    /// Whether the link to the peer is needed only while the hub is away.
    pub fn is_reserve(&self) -> bool {
        matches!(self.standby, Some(StandbyRole::StandbyOf { .. } | StandbyRole::Ship))
    }

    /// The room domain of this site's hub, if the peer is that hub's standby.
    pub fn standby_of(&self) -> Option<&str> {
        match &self.standby {
            Some(StandbyRole::StandbyOf { hub }) => Some(hub),
            _ => None,
        }
    }

    /// Switches a peer with the profile `Auto` to its settings for a fast bearer.
    pub fn adapt_to_fast_bearer(&mut self) {
        if let Some(fast) = self.auto {
            self.slow = false;
            self.timers = fast.timers;
            self.presence_summary = fast.presence_summary;
            self.live_first = fast.live_first;
        }
    }

    /// Whether the profile is `Slow` or `HF`.
    pub fn is_always_slow(&self) -> bool {
        self.slow && self.auto.is_none()
    }

    /// The type of network link to the peer. With `Auto`, that is `Normal` or `Slow`.
    pub fn profile(&self) -> LinkProfile {
        match (self.slow, self.hf) {
            (false, _) => LinkProfile::Normal,
            (true, false) => LinkProfile::Slow,
            (true, true) => LinkProfile::Hf,
        }
    }
}

/// The next site on the way to the users of `domain`: the peer that vouches for it most specifically, and among equals
/// the hub. The caller must exclude the site's own domains. A suspended peer keeps its routes, and none passes through a
/// standby or an equal site.
pub fn route_to<'a>(peers: &'a BTreeMap<Box<str>, PeerConfig>, domain: &str) -> Option<&'a PeerConfig> {
    let regular = peers.values().filter(|peer| !peer.is_reserve() && !peer.is_equal);
    let ranked = regular.filter_map(|peer| Some((peer, peer.vouch.specificity(domain)?)));
    ranked.max_by_key(|(peer, rank)| (*rank, !peer.is_standby(), peer.subscribe)).map(|(peer, _)| peer)
}

/// The type of network link to a peer, ordered from the fastest to the slowest.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum LinkProfile {
    /// An ordinary internet connection.
    #[default]
    Normal,
    /// A few kilobits per second or more.
    Slow,
    /// HF radio: 75 to 2,400 bit/s, with round trips of up to 30 s.
    Hf,
}

/// The local effect of actions by a peer's moderators.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct RemotePolicy {
    /// The policy for kicks and bans of local users.
    pub kick: RemoteKick,
    /// The policy for moderated messages.
    pub moderation: RemoteModeration,
    /// Whether the manifest omitted `moderation`.
    pub moderation_unset: bool,
}

impl RemotePolicy {
    /// A room's own policy, with the peer's `moderation` unless a manifest states one.
    #[must_use]
    pub fn completed_by(self, of_peer: Self) -> Self {
        if self.moderation_unset { Self { kick: self.kick, ..of_peer } } else { self }
    }
}

/// What happens to a local user whom a peer has kicked or banned.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum RemoteKick {
    /// The user is also removed from the local room.
    #[default]
    Honour,
    /// The user stays in the local room.
    Ignore,
}

/// What happens to a message that a peer's moderator has removed (XEP-0425).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum RemoteModeration {
    /// The message is deleted.
    Honour,
    /// The message is hidden from users but stays in the room log for up to a week, so that an administrator can
    /// export what a malicious peer has removed.
    #[default]
    Hide,
    /// The message stays visible.
    Ignore,
}

/// The set of rooms that a `FederationPeer` allows to be joined.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum PeerRooms {
    /// Only the rooms whose `FederatedRoom` names the peer under `spec.federation`.
    #[default]
    Listed,
    /// The rooms with these localparts.
    Only(BTreeSet<Box<str>>),
    /// All rooms.
    All,
}

impl PeerRooms {
    /// Whether this set contains the room with this localpart. Always false for `Listed`, where the room's own
    /// `FederatedRoom` decides.
    pub fn contains(&self, localpart: &str) -> bool {
        match self {
            Self::Listed => false,
            Self::Only(rooms) => rooms.contains(localpart),
            Self::All => true,
        }
    }
}

/// The users whose stanzas a peer may relay.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Vouch {
    /// Users of these domains. An entry such as `*.example.org` stands for all domains below `example.org`.
    Domains(BTreeSet<Box<str>>),
    /// Users of any domain except this site's own user domains (`homeDomains`).
    Any,
}

impl Vouch {
    /// Whether the setting covers `domain`. The caller must exclude the site's own domains.
    pub fn covers(&self, domain: &str) -> bool {
        self.specificity(domain).is_some()
    }

    /// How closely the setting matches `domain`, or `None` if it does not cover it. An exact entry ranks above a
    /// suffix, a longer suffix above a shorter one, and [`Self::Any`] last.
    pub fn specificity(&self, domain: &str) -> Option<usize> {
        let Self::Domains(entries) = self else { return Some(0) };
        if entries.contains(domain) {
            return Some(usize::MAX);
        }
        // `*` sorts before every character of a domain. A suffix keeps its dot, and so matches whole labels.
        let suffixes = entries.iter().map_while(|entry| entry.strip_prefix('*'));
        suffixes.filter(|suffix| domain.len() > suffix.len() && domain.ends_with(suffix)).map(str::len).max()
    }
}

impl Default for Vouch {
    /// Allows no domain.
    fn default() -> Self {
        Self::Domains(BTreeSet::new())
    }
}

/// The configured XEP-0289 implementation of a peer.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum FlavourHint {
    /// Detected at the first join.
    #[default]
    Auto,
    /// Warren, which extends XEP-0289 with its own data inside the `fmuc` element.
    Warren,
    /// Openfire, which deviates from XEP-0289.
    Openfire,
    /// Standard XEP-0289.
    Xep,
}

/// The timeouts of a peering: the federation between a local room and a room on the peer site.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PeerTimers {
    /// The peering is suspected to be lost if the peer does not acknowledge a stanza within this time.
    pub ack_timeout: Duration,
    /// How long remote occupants stay in the room after the peering is lost.
    pub peering_grace: Duration,
    /// How long a room waits for a response before it asks the peer again to let it join, or to resend missed messages.
    /// The delay doubles with each attempt, up to 16 times this value.
    pub retry: Duration,
}

impl PeerTimers {
    /// The timeouts for slow connections, on which transferring an occupant list can take a minute.
    pub const SLOW: Self = Self {
        ack_timeout: Duration::from_mins(1),
        peering_grace: Duration::from_mins(10),
        retry: Duration::from_mins(1),
    };

    /// The timeouts for HF radio, on which a single message can take a minute.
    pub const HF: Self = Self {
        ack_timeout: Duration::from_mins(5),
        peering_grace: Duration::from_mins(30),
        retry: Duration::from_mins(3),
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

/// How a peer is reached and authenticated in S2S mode.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct PeerStreams {
    /// Addresses to try in order, instead of resolving the domain in the DNS.
    pub endpoints: Vec<Endpoint>,
    /// The accepted authentication methods.
    pub proof: AuthMethod,
    /// Requires TLS for this peer, even if the service does not.
    pub require_tls: bool,
    /// The CA certificates that are trusted for this peer, in PEM format. If empty, the default trust roots apply.
    pub authorities: String,
    /// Pinned public keys, as hexadecimal SHA-256 digests. A certificate with a pinned key needs no trusted CA.
    pub keys: BTreeSet<Box<str>>,
    /// If set, the peer authenticates only with its site key, on the compact link.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub pairing: Option<Pairing>,
    /// Uses the compact link even if the peer is neither slow nor paired.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub compact: bool,
}

/// The origin of the trust between two paired sites. A *pin* is the hexadecimal SHA-256 hash of an Ed25519 public key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Pairing {
    /// The pin of the key that the pairing code contains.
    pub code: Box<str>,
    /// The peer's part in the pairing.
    pub role: PairingRole,
    /// When the pairing may begin, and when it ends.
    #[serde(default, skip_serializing_if = "PairingPolicy::is_unset")]
    pub policy: PairingPolicy,
}

/// The optional fields of `spec.auth.pairing`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct PairingPolicy {
    /// Whether the pairing outlives the hub's FederationPeer.
    pub is_retained: bool,
    /// Ends the pairing for good.
    pub is_revoked: bool,
    /// Names the rebuilt hub that may redeem the code.
    pub rebuild_id: Option<String>,
}

impl PairingPolicy {
    /// Whether every field has its default.
    pub fn is_unset(&self) -> bool {
        *self == Self::default()
    }
}

/// The text that `peer save-identity` has written. It contains the site's keys, so `Debug` redacts it.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SavedIdentity(pub String);

impl fmt::Debug for SavedIdentity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("SavedIdentity(…)")
    }
}

impl Pairing {
    /// Whether the peer has issued the code or stands by for the site that has, so that this site opens the connections.
    pub fn is_hub(&self) -> bool {
        !matches!(self.role, PairingRole::Invited { .. })
    }
}

/// A peer's part in a pairing.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum PairingRole {
    /// This site has issued the code for the peer.
    Invited {
        /// The deadline for the peer's first connection.
        expires: UnixMs,
    },
    /// The peer has issued the code.
    Hub {
        /// The pin of the peer's site key at that time.
        key: Box<str>,
        /// The seed of the key that the code contains.
        code_seed: Secret,
    },
    /// The site that has issued the code has named the peer as its standby. No configuration object has this role.
    StandbyOf {
        /// That site's room domain.
        hub: Box<str>,
    },
}

/// One address of a server.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Endpoint {
    /// Host name or IP address.
    pub host: Box<str>,
    /// The TCP port.
    pub port: u16,
    /// Uses direct TLS (XEP-0368) instead of STARTTLS.
    pub direct_tls: bool,
}

impl Endpoint {
    /// Parses `HOST:PORT`, where an IPv6 address has brackets.
    pub fn parse(text: &str) -> Option<Self> {
        let is_label = |label: &str| !label.is_empty() && label.bytes().all(|b| b.is_ascii_alphanumeric() || b == b'-');
        let (name, port) = text.rsplit_once(':')?;
        let host = match text.parse::<SocketAddr>() {
            Ok(socket) if !socket.ip().is_unspecified() => socket.ip().to_string().into(),
            Err(_) if name.split('.').all(is_label) => name.into(),
            _ => return None,
        };
        Some(Self { host, port: port.parse().ok().filter(|port| *port != 0)?, direct_tls: false })
    }
}

/// The methods by which a server may authenticate its domain.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum AuthMethod {
    /// Any method that the service allows. If it allows both, a peer must present a certificate.
    #[default]
    Any,
    /// A certificate only.
    Certificate,
    /// Server dialback only (XEP-0220).
    Dialback,
}
