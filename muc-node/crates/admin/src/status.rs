//! The health of a service: its nodes, its peerings and its current problems.

use std::collections::BTreeMap;

use jid::BareJid;
use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use crate::{Authentication, Recovery};

use crate::{LinkBearer, LinkUsage};

/// The health of a whole service. One node reports its own share in the same form.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Status {
    /// The room domain. It is empty while no MucService has been applied.
    pub domain: String,
    /// The names that users see, by the room domain of each site that has one.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub site_names: BTreeMap<String, String>,
    /// The nodes, in the order of their names.
    pub nodes: Vec<NodeStatus>,
    /// The peerings with each peer site, in the order of their domains.
    pub peers: Vec<PeerSummary>,
    /// The room domains of the paired sites whose FederationPeer was removed, and that can return with it.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub removed_peers: Vec<String>,
    /// The site's files. Absent if files are off, and for a moment after the nodes have started.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub files: Option<FileStatus>,
    /// The site's latest recovery from its peers.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub recovery: Option<Recovery>,
    /// Everything that is degraded, the most severe first.
    pub problems: Vec<Problem>,
}

impl Status {
    /// Whether any problem affects users now.
    pub fn users_affected(&self) -> bool {
        self.problems.iter().any(|problem| problem.severity == Severity::Error)
    }

    /// Whether this site has an error of its own. An unreachable peer is none, because a ship at sea works as intended.
    pub fn is_degraded(&self) -> bool {
        self.problems.iter().any(|problem| problem.severity == Severity::Error && !problem.is_outage())
    }

    /// The name of the site with this room domain, or else the domain.
    pub fn site_name<'a>(&'a self, domain: &'a str) -> &'a str {
        self.site_names.get(domain).map_or(domain, String::as_str)
    }

    /// The problem that reports a peer as unreachable. It is shown as a part of that peer's entry.
    pub fn outage_of(&self, domain: &str) -> Option<&Problem> {
        self.problems.iter().find(|problem| problem.is_outage() && problem.subject == domain)
    }
}

/// The state of one node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct NodeStatus {
    /// The node's name.
    pub name: String,
    /// Whether the node answered the call. If not, the remaining fields are empty.
    pub responded: bool,
    /// The version of the program.
    pub version: String,
    /// The commit from which the program was built. Empty if it is unknown.
    pub commit: String,
    /// Whether the node understands the settings for fleets, urgent messages and files.
    pub supports_fleets: bool,
    /// The start time of the process.
    pub started: Option<Timestamp>,
    /// The result of the readiness probe.
    pub ready: bool,
    /// The number of shards (groups of rooms) that the node owns.
    pub shards: u64,
    /// The number of rooms in memory.
    pub rooms: u64,
    /// The number of client sessions in those rooms.
    pub sessions: u64,
    /// The number of those rooms that are copies of other sites' rooms. A copy is always in memory.
    pub copies: u64,
    /// The node's view of the database.
    pub store: StoreStatus,
    /// The node's connections. A long list is truncated, and the connections that are down come first.
    pub connections: Vec<Connection>,
    /// The certificates that the node presents.
    pub certificates: Vec<Certificate>,
}

/// A node's view of the database.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct StoreStatus {
    /// The database's file or URL, without credentials.
    pub location: String,
    /// Identifies the store's data: a backup keeps it, and a new store has another. Empty if it is unknown.
    pub id: String,
    /// Whether the database currently accepts commits.
    pub available: bool,
    /// The size of the writes that are not committed yet.
    pub backlog_bytes: u64,
}

/// The files in a site's store. All of its nodes report the same totals.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct FileStatus {
    /// The number of files.
    pub count: u64,
    /// Their size, including the space that is reserved for unfinished uploads and transfers.
    pub used_bytes: u64,
    /// The limit for `used_bytes`.
    pub quota_bytes: u64,
    /// The peers from which the site has files or expects some, in the order of their domains.
    pub peers: Vec<PeerFileStatus>,
}

/// The files that come from one peer.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct PeerFileStatus {
    /// The peer's room domain.
    pub domain: String,
    /// The peer's share of [`FileStatus::used_bytes`].
    pub used_bytes: u64,
    /// The limit for `used_bytes`.
    pub quota_bytes: u64,
    /// The number of files that this site is fetching or waiting to fetch.
    pub waiting: u64,
    /// The bytes that remain of the transfers that have begun.
    pub waiting_bytes: u64,
    /// The number of files that were not fetched because a quota was full.
    pub over_quota: u64,
}

/// A connection from a node to an XMPP server or to another node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Connection {
    /// `component`, `s2s` or `mesh`.
    pub kind: String,
    /// The server's address, the remote domain or the other node's name.
    pub remote: String,
    /// Whether the connection works.
    pub up: bool,
    /// The last error, or other details.
    pub detail: String,
}

/// A certificate that a node presents.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Certificate {
    /// `s2s` or `control`.
    pub purpose: String,
    /// The names for which the certificate is valid.
    pub names: Vec<String>,
    /// The end of the validity period.
    pub expires: Option<Timestamp>,
}

/// Something that is degraded.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Problem {
    /// A stable, machine-readable reason in CamelCase, such as `StoreUnavailable`.
    pub reason: String,
    /// Whether users are affected.
    pub severity: Severity,
    /// The affected part, such as a peer's domain or a certificate's purpose. It never names a user.
    pub subject: String,
    /// The cause. It may quote text from a remote server, so escape it for display.
    pub message: String,
    /// The action that an administrator should take.
    pub remedy: String,
    /// The time at which the problem was first observed.
    pub since: Option<Timestamp>,
    /// The names of the nodes that report the problem.
    pub nodes: Vec<String>,
}

impl Problem {
    /// Whether the problem is that a peer cannot be reached.
    pub fn is_outage(&self) -> bool {
        self.reason == "PeerUnreachable"
    }

    /// The message without the time of the last contact, which the peer's entry shows.
    pub fn cause(&self) -> &str {
        let rest = self.message.strip_prefix("last connected at ").and_then(|rest| rest.split_once("; "));
        rest.map_or(&self.message, |(_, cause)| cause)
    }
}

/// The severity of a [`Problem`], in descending order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Severity {
    /// Users are affected now.
    Error,
    /// Users are not affected yet.
    #[serde(other)]
    Warning,
}

/// The totals over all peerings with one peer site.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct PeerSummary {
    /// The peer's room domain.
    pub domain: String,
    /// The worst state among the peerings, or `Idle` if there are none.
    pub state: PeeringState,
    /// The cause of that state.
    pub reason: String,
    /// The number of peerings.
    pub peerings: u64,
    /// The number of peerings in the state `Joined`.
    pub joined: u64,
    /// The number of room log entries that the peer has not acknowledged.
    pub backlog: u64,
    /// The age of the oldest such entry.
    pub lag_millis: u64,
    /// The size of the stanzas sent to the peer since the nodes started.
    pub bytes_sent: u64,
    /// The size of the stanzas received from the peer since the nodes started.
    pub bytes_received: u64,
    /// The connections to the peer. Absent in component mode, where the XMPP server makes them.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub link: Option<PeerLink>,
    /// The peer as a whole, whichever rooms it shares.
    pub site: PeerSite,
    /// The peer's part in a fleet with a standby hub.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub standby: Option<crate::StandbyPart>,
    /// The results of the audits of the shared rooms.
    pub archives: Archives,
}

/// What the audits with a peer have found, in one room or in all.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Archives {
    /// The number of audited rooms.
    pub audited: u64,
    /// The number of rooms in which an audit or a comparison is running.
    pub running: u64,
    /// The time of the latest audit that found equal archives.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub equal_at: Option<Timestamp>,
    /// The audits cover the messages from this time on in every room. Absent if they cover all.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub since: Option<Timestamp>,
    /// The number of quiet rooms about which the latest `peer check` has not asked the peer, because the link is slow.
    pub skipped: u64,
    /// The number of the peer's messages that this site lacks, and that only a recovery can fetch.
    pub missing: u64,
    /// The number of rooms in which the peer lacked messages at the last audit.
    pub incomplete_on_peer: u64,
    /// The number of messages that audits have fetched since the rooms were loaded.
    pub repaired: u64,
}

impl Archives {
    /// Adds the results of other rooms.
    pub fn merge(&mut self, other: Self) {
        self.audited += other.audited;
        self.running += other.running;
        self.equal_at = self.equal_at.max(other.equal_at);
        self.since = self.since.max(other.since);
        self.skipped += other.skipped;
        self.missing += other.missing;
        self.incomplete_on_peer += other.incomplete_on_peer;
        self.repaired += other.repaired;
    }

    /// Whether either site is known to lack messages.
    pub fn differ(&self) -> bool {
        self.missing > 0 || self.incomplete_on_peer > 0
    }

    /// Like [`Self::equal_at`], but `None` while any room is known to differ.
    pub fn all_equal_at(&self) -> Option<Timestamp> {
        if self.differ() { None } else { self.equal_at }
    }
}

impl PeerSummary {
    /// The state for people: that of the site if it is absent, and otherwise that of its worst peering. A link is
    /// `Connected` or `Unreachable`, as in the web client.
    pub fn state_name(&self) -> String {
        // The rooms stay joined during a brief reconnection, such as that after a rotation of the key.
        let is_reconnecting = self.site.state == SiteState::Offline && self.state == PeeringState::Joined;
        match (self.site.state, self.state) {
            (SiteState::Offline, _) if !is_reconnecting => "Unreachable".to_owned(),
            (site, _) if site.is_absent() && !is_reconnecting => format!("{site:?}"),
            (_, PeeringState::Joined) | (SiteState::Connected, PeeringState::Idle) => "Connected".to_owned(),
            _ if self.is_untested() => "Untested".to_owned(),
            (_, state) => format!("{state:?}"),
        }
    }

    /// Whether nothing has shown, since the nodes started, if the peer can be reached.
    pub fn is_untested(&self) -> bool {
        let has_authenticated = self.link.is_some_and(|link| link.authentication.is_some());
        let is_known = self.site.state.is_absent() || self.site.state == SiteState::Connected;
        self.standby.is_none()
            && self.state == PeeringState::Idle
            && self.bytes_received == 0
            && !has_authenticated
            && !is_known
    }
}

/// What a site knows about one of its peers.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct PeerSite {
    /// Whether the peer is connected, and if not, why.
    pub state: SiteState,
    /// The expiry of the pairing code, in the states `Invited` and `Expired`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub expires: Option<Timestamp>,
    /// When the peer was last connected.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_contact: Option<Timestamp>,
    /// The peer's last report, if this site is its hub.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub report: Option<SiteReport>,
    /// When that report arrived.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reported_at: Option<Timestamp>,
}

impl PeerSite {
    /// The release that the peer has reported.
    pub fn version(&self) -> Option<&str> {
        self.report.as_ref().map(|report| report.version.as_str())
    }

    /// The problems that the peer has reported, the most severe first.
    pub fn problems(&self) -> &[ReportedProblem] {
        self.report.as_ref().map_or(&[], |report| &report.problems)
    }

    /// The reasons of those problems, separated by commas.
    pub fn problem_summary(&self) -> String {
        self.problems().iter().map(|problem| problem.reason.as_str()).collect::<Vec<_>>().join(",")
    }
}

/// The state of a [`PeerSite`]. If the nodes of a site disagree, the first one in this order applies.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum SiteState {
    /// The pairing has ended, and the site needs a new code.
    Revoked,
    /// The FederationPeer is suspended.
    Suspended,
    /// The pairing code has expired unused.
    Expired,
    /// The peer has not used its pairing code yet.
    Invited,
    /// This site reaches the address of its hub, but the authentication fails.
    Refused,
    /// The peer cannot be reached.
    Offline,
    /// The peer has a compact link, or its rooms respond.
    Connected,
    /// No room needs a connection to the peer.
    Idle,
    /// The peer has not been contacted since the nodes started.
    Untested,
    /// The node is starting, or has sent a value that this build does not know.
    #[default]
    #[serde(other)]
    Unknown,
}

impl SiteState {
    /// Whether the peer must use a pairing code before it can connect. Its absence is then no outage.
    pub fn is_unpaired(self) -> bool {
        matches!(self, Self::Invited | Self::Expired | Self::Revoked)
    }

    /// Whether no message can reach the peer.
    pub fn is_absent(self) -> bool {
        self.is_unpaired() || matches!(self, Self::Suspended | Self::Refused | Self::Offline)
    }
}

/// The version and problems that a site has reported to its hub.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct SiteReport {
    /// The site's release.
    pub version: String,
    /// The site's problems, the most severe first.
    pub problems: Vec<ReportedProblem>,
}

/// The kind of a [`Problem`] on another site.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ReportedProblem {
    /// See [`Problem::reason`].
    pub reason: String,
    /// Whether that site's users are affected.
    pub severity: Severity,
}

/// The connections to one peer site in S2S mode.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct PeerLink {
    /// The encoding of the stanzas for the peer. `None` while there is no connection to it.
    pub encoding: Option<Encoding>,
    /// How the peer last authenticated. `None` if it has not since the nodes started.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub authentication: Option<Authentication>,
    /// Whether the peer's profile is `Slow` or `HF`, or `Auto` on a slow bearer.
    #[serde(rename = "constrained")]
    pub is_constrained: bool,
    /// The TCP payload sent to the peer, including TLS.
    pub bytes_sent: u64,
    /// The TCP payload received from the peer, including TLS.
    pub bytes_received: u64,
    /// The measured round trip without queueing.
    pub round_trip_millis: Option<u64>,
    /// The measured rate towards the peer, on a compact link. It is a lower bound until the link has been saturated.
    pub bits_per_second: Option<u64>,
    /// The network that carries the compact link, once it has been measured.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub bearer: Option<LinkBearer>,
    /// The traffic of the current day in UTC, while the compact link is connected.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub today: Option<LinkUsage>,
}

impl PeerLink {
    /// The bearer and today's traffic in plain words, such as "slow, about 2 kbit/s; 1.2 MB of 2 MB today".
    pub fn describe(&self) -> Option<String> {
        let today = self.today?;
        Some(self.bearer.map_or_else(|| today.to_string(), |bearer| format!("{bearer}; {today}")))
    }

    /// Adds another node's share.
    #[must_use]
    pub fn merge(self, other: Self) -> Self {
        Self {
            encoding: self.encoding.max(other.encoding),
            authentication: self.authentication.into_iter().chain(other.authentication).min(),
            is_constrained: self.is_constrained || other.is_constrained,
            bytes_sent: self.bytes_sent + other.bytes_sent,
            bytes_received: self.bytes_received + other.bytes_received,
            round_trip_millis: self.round_trip_millis.max(other.round_trip_millis),
            bits_per_second: self.bits_per_second.max(other.bits_per_second),
            bearer: self.bearer.or(other.bearer),
            today: self.today.into_iter().chain(other.today).max_by_key(|today| today.bytes),
        }
    }
}

/// The encoding of stanzas on a [`PeerLink`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Encoding {
    /// Ordinary S2S streams.
    Xml,
    /// The compact link between two Warren sites.
    Compact,
    /// A value that this build does not know.
    #[serde(other)]
    Unknown,
}

impl Encoding {
    /// The name in tables and metric labels.
    pub fn name(self) -> &'static str {
        match self {
            Self::Xml => "xml",
            Self::Compact => "compact",
            Self::Unknown => "unknown",
        }
    }
}

/// The federation of one local room with one remote room.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Peering {
    /// The local room.
    pub room: BareJid,
    /// The remote room.
    pub peer: BareJid,
    /// Whether the rooms hold a private conversation.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub conversation: bool,
    /// Which of the two rooms joins the other.
    pub direction: Direction,
    /// The current state.
    pub state: PeeringState,
    /// The cause of that state. It may quote text from the peer, so escape it for display.
    pub reason: String,
    /// The time of the last change of state.
    pub since: Option<Timestamp>,
    /// The number of room log entries that the peer has not acknowledged.
    pub backlog: u64,
    /// The age of the oldest such entry.
    pub lag_millis: u64,
    /// The size of the stanzas sent to the remote room since the local room was loaded.
    pub bytes_sent: u64,
    /// The size of the stanzas received from the remote room since the local room was loaded.
    pub bytes_received: u64,
    /// The connections to the remote room's site, which all peerings with that site share.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub link: Option<PeerLink>,
    /// The result of the audits.
    #[serde(default)]
    pub archives: Archives,
}

/// Which room of a [`Peering`] joins the other.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Direction {
    /// The local room joins the remote room.
    Uplink,
    /// The remote room joins the local room.
    Downlink,
}

/// The state of a [`Peering`], ordered from harmless to severe.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum PeeringState {
    /// The peering is not needed, because the joining room is empty.
    #[default]
    Idle,
    /// The peering works.
    Joined,
    /// The join has no response yet.
    Connecting,
    /// The peering is resynchronising, or may be lost.
    Degraded,
    /// The peering is lost.
    Unreachable,
    /// One of the two sites refused the join.
    Rejected,
    /// A value that this build does not know.
    #[serde(other)]
    Unknown,
}
