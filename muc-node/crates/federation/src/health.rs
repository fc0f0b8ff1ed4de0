//! What a room reports to its node about its peerings, for the status, the metrics and the log.

use std::time::Duration;

use jid::BareJid;
use warren_model::{Direction, PeeringStatus, UnixMs};
use warren_xmpp::Stanza;

use crate::files::TransferFailure;
use crate::{Gap, GapDirection, GapStatus, JoinRefusal, PeeringReason, Refusal};

/// A snapshot of one peering.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PeeringHealth<'a> {
    /// The local room.
    pub room: &'a BareJid,
    /// The remote room.
    pub peer: &'a BareJid,
    /// Which room joins the other.
    pub direction: Direction,
    /// The state. After a refused join it stays `Rejected` until the refusal ends, even while the joining room retries.
    pub state: PeeringStatus,
    /// The cause of the state.
    pub reason: &'a PeeringReason,
    /// When the state last changed.
    pub since: UnixMs,
    /// The number of room log entries that the peer has not acknowledged.
    pub backlog: u64,
    /// The monotonic time since which the oldest of those entries has been waiting.
    pub waiting_since: Option<Duration>,
    /// The size of the stanzas sent to the remote room since the local room was loaded.
    pub bytes_sent: u64,
    /// The approximate size of the stanzas received from the remote room since the local room was loaded.
    pub bytes_received: u64,
    /// How far the clock of the remote room is ahead. It is 0 unless the rooms are connected and have measured it.
    pub clock_offset_ms: i64,
    /// Set if one of the rooms lacks messages of the other.
    pub gap: Option<GapStatus>,
    /// What the room knows about differences between the two archives.
    pub archive: ArchiveStatus,
}

/// The results of the comparisons of one room's archive with a peer's.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[expect(clippy::struct_excessive_bools, reason = "the flags are independent")]
pub struct ArchiveStatus {
    /// Whether the last sync has negotiated the audit.
    pub is_audited: bool,
    /// Whether an audit or a comparison is running.
    pub is_running: bool,
    /// When an audit last found that neither room lacks a message.
    pub equal_at: Option<UnixMs>,
    /// The audit covers the messages from this time on. It is 0 if it covers all.
    pub since: UnixMs,
    /// Whether the latest check on request has not asked the peer, because the link is slow and the room was quiet.
    pub is_skipped: bool,
    /// The number of the peer's entries that this room lacks, and can take only in a recovery.
    pub missing: u64,
    /// Whether the peer lacked entries at the last audit, or has not yet learned of its loss.
    pub is_peer_incomplete: bool,
    /// When the peer first asked for messages that this room withholds, because both have lost the peer's admission.
    pub withheld_at: Option<UnixMs>,
    /// The number of messages that audits have fetched since the room was loaded.
    pub repaired: u64,
}

/// An event that concerns the federation with one remote room.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PeeringEvent {
    /// The state of the peering, or its cause, has changed.
    Changed(PeeringStatus, PeeringReason),
    /// This site has refused a join of the remote room.
    JoinRefused(JoinRefusal),
    /// One of the two rooms lacks messages, or may lack some.
    Gap(GapDirection, Gap),
    /// This room has stopped fetching a file from the remote room.
    TransferFailed(TransferFailure),
    /// This room has refused a message from the remote room.
    Refused(Refusal),
    /// An audit has fetched this many messages that the room lacked.
    Repaired(u64),
}

/// Estimates the serialised size of a received stanza, which the parser does not keep.
pub fn received_bytes(stanza: &Stanza) -> u64 {
    /// The tags and the attribute names of a typical stanza.
    const MARKUP_BYTES: usize = 50;
    let head = &stanza.head;
    let addresses: usize = [&head.from, &head.to].into_iter().flatten().map(|jid| jid.as_str().len()).sum();
    (MARKUP_BYTES + addresses + head.id.as_deref().map_or(0, str::len) + stanza.content.bytes().len()) as u64
}
