//! The groups of fields that make up a peering.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use jid::Jid;
use warren_model::gcra::{Expiring, Gcra};
use warren_model::{RoomInstance, Seq, UnixMs};
use warren_xmpp::Stanza;

use super::duplex::Backlog;
use super::event::PeeringContext;
use crate::{Nick, OccupantDiff, OccupantSketch};

/// Tracks how long a peering has been down, and when to try to restore it.
#[derive(Clone, Debug, Default)]
pub(super) struct Reconnect {
    /// When the peering was lost. The peer's occupants stay in the room for a grace period from this time.
    pub lost_since: Option<Duration>,
    /// The end of the maintenance that the peer's site has announced, in monotonic time.
    pub away_until: Duration,
    pub retry_at: Option<Duration>,
    /// When the wait for `retry_at` began.
    pub retry_since: Duration,
    /// The number of attempts since the peering was last up.
    attempts: u32,
    /// How often the delay before the next attempt has been doubled.
    doublings: u32,
    /// Whether the peering had been up for at least the configured `peeringGrace` when it was lost. If so, this room
    /// waits longer before it fails over to another upstream room.
    pub was_stable: bool,
}

impl Reconnect {
    /// Limits the backoff to 16 times the initial delay.
    const MAX_DOUBLINGS: u32 = 4;
    /// The longest backoff of the default timers.
    const LATE_RETRY_DELAY: Duration = Duration::from_secs(80);

    pub(super) fn new(away_until: Duration) -> Self {
        Self { away_until, ..Self::default() }
    }

    fn delay(&self, context: &PeeringContext) -> Duration {
        context.timers.retry * 2_u32.pow(self.doublings)
    }

    /// Schedules the next attempt with exponential backoff.
    pub(super) fn schedule_retry(&mut self, context: &PeeringContext) {
        self.retry_at = Some(context.now.mono + self.delay(context));
        self.retry_since = context.now.mono;
        self.attempts = self.attempts.saturating_add(1);
        self.doublings = Self::MAX_DOUBLINGS.min(self.doublings + 1);
    }

    /// Schedules the next attempt without the short delays of the backoff. A slow link does not start with its longest
    /// delay, because the cause may be brief: a hub's copy of the room can appear just after a ship's first join.
    pub(super) fn schedule_late_retry(&mut self, context: &PeeringContext) {
        self.attempts = self.attempts.max(1);
        // A temporary error for a first join already causes one doubling.
        self.doublings = self.doublings.max(2);
        while self.doublings < Self::MAX_DOUBLINGS && self.delay(context) < Self::LATE_RETRY_DELAY {
            self.doublings += 1;
        }
        self.schedule_retry(context);
    }

    /// Whether an attempt has failed since the peering was last up.
    pub(super) fn has_failed(&self) -> bool {
        self.attempts > 1
    }

    /// Returns to the initial delay. Earlier attempts still count as failed.
    pub(super) fn reset_backoff(&mut self) {
        self.doublings = 0;
    }

    pub(super) fn forget_attempts(&mut self) {
        (self.attempts, self.doublings) = (0, 0);
    }
}

/// The outgoing direction of a peering: the stanzas that the peer has not acknowledged, and any postponed response to
/// its join.
#[derive(Clone, Debug, Default)]
pub(super) struct SendState {
    /// The id of the last stanza sent to the peer. The next stanza repeats this id in its `p` (predecessor) attribute,
    /// so that the peer can detect a lost stanza.
    pub last_id: Option<Box<str>>,
    /// The log position and send time of each unacknowledged stanza.
    pub unacked: VecDeque<(Seq, Duration)>,
    /// When the last acknowledgement arrived. Each acknowledgement restarts the timeout for the remaining stanzas, so
    /// that a slow peer is not considered unreachable.
    pub acked_at: Duration,
    /// Estimates when a peer on a low-bandwidth connection will have read the large transfers sent to it, such as
    /// occupant lists and history.
    pub bulk_transfer: Gcra,
    /// The last position in this room's log that the peer is known to have. After an outage, entries are resent from
    /// the next position.
    pub resync_after: Seq,
    /// The peer has the entries that were logged before this time, so the current catch-up omits them.
    pub skip_before: Option<UnixMs>,
    /// When to check whether the catch-up to a peer without Warren's extensions may send its next page.
    pub next_page_at: Option<Duration>,
    /// A response to the peer's join that the rate limit on large transfers has postponed, and the time at which to
    /// send it.
    pub deferred: Option<(Duration, DeferredResponse)>,
}

impl SendState {
    /// The start of the acknowledgement timeout, if any stanza is unacknowledged.
    pub(super) fn awaiting_ack_since(&self) -> Option<Duration> {
        self.unacked.front().map(|(_, sent)| self.acked_at.max(*sent).max(self.bulk_transfer.idle_at()))
    }

    /// Forgets the stanzas up to the log position `seq`, which the peer has acknowledged.
    pub(super) fn acknowledge(&mut self, seq: Seq, now: Duration) {
        while self.unacked.front().is_some_and(|(sent, _)| *sent <= seq) {
            self.unacked.pop_front();
            self.acked_at = now;
        }
    }
}

/// The stanzas received from the peer, and their pending acknowledgement.
#[derive(Clone, Debug, Default)]
pub(super) struct ReceiveState {
    pub last_at: Duration,
    /// When the last message of the peer's catch-up arrived. The peer's acknowledgements queue behind such messages.
    pub catch_up_at: Duration,
    /// The number of stanzas accepted from the peer since this room last sent an acknowledgement.
    pub accepted_since_ack: u32,
    /// When to send a standalone acknowledgement, unless other traffic carries one first.
    pub ack_at: Option<Duration>,
    /// The link is slow, and the peer accepts acknowledgements that have passed other stanzas.
    pub has_priority_acks: bool,
    /// The stanza-id of the last message that the peer has forwarded since it joined. Only a replica forwards messages,
    /// so that this room decides their order. The next message must name this id as its predecessor. If it does not, a
    /// message was lost.
    pub last_forwarded_id: Option<Box<str>>,
    /// The peer's count of refused messages in its last sequenced stanza.
    pub refused: Option<u64>,
}

impl ReceiveState {
    /// Cancels the scheduled acknowledgement, because a stanza that carries an acknowledgement is being sent now.
    pub(super) fn cancel_ack(&mut self) {
        self.accepted_since_ack = 0;
        self.ack_at = None;
    }
}

/// The exchange of occupant lists that follows a join.
#[derive(Clone, Debug, Default)]
pub(super) struct RosterSync {
    /// The occupants who came from this peer and have not yet appeared in its new occupant list. Any who are still in
    /// this set at the end of the list are removed from the room.
    pub stale: BTreeSet<Nick>,
    /// Upstream side: when the first current message arrived after the join. The peer sends those only after its list, so
    /// they do not postpone the timeout for it.
    pub live_since: Option<Duration>,
    /// Whether the peer resumes an earlier peering, and so sends only the entries after the last one that this room
    /// received. False if the peer starts over.
    pub is_resync: bool,
    /// Downstream side: set from `<backlog/>` until the subject.
    pub backlog: Option<Backlog>,
    /// Downstream side: the JID and nickname of the user on whose behalf this room sent its last join.
    pub join_user: Option<(Jid, Nick)>,
    /// Downstream side: the `session` id from the peer's `<resumed/>`, which changes if the peer room is recreated. It
    /// is kept here until the peer's response to the join is complete, and persisted only then.
    pub pending_session: Option<RoomInstance>,
    /// Downstream side: a compact summary of which of this room's occupants the peer already knows. The peer sends it
    /// in its response to the join.
    pub sketch_received: Option<OccupantSketch>,
    /// Downstream side: the entries of `sketch_received` that are out of date. This room reports them to the peer in
    /// `<synced/>`, the stanza that ends its occupant list.
    pub occupant_diff: Option<OccupantDiff>,
    /// Upstream side: describes the summary in which this room told the peer which of the peer's occupants it already
    /// knows. Holds the summary's checksum, and maps each occupant's hash in the summary to the nickname. The peer
    /// reports outdated occupants by hash.
    pub sketch_sent: (u64, BTreeMap<u64, Nick>),
    /// The users who have left this room but whom the peer may still list, so this room must still send their
    /// unavailable presence. Either they left while the peering was not up, or an Openfire peer kicked them. Openfire
    /// keeps listing the users that it kicks.
    pub pending_leaves: BTreeMap<Jid, Nick>,
    /// The position of the newest log entry at the time when this room asked an Openfire peer for its occupant list. An
    /// occupant whose join was logged after this position may be missing from the response for that reason alone.
    /// `None` if no query is pending.
    pub occupant_query_head: Option<Seq>,
}

/// The circumstances of a downstream peer's join.
#[expect(clippy::struct_excessive_bools, reason = "they are independent")]
#[derive(Clone, Debug, Default)]
pub(super) struct PeerOptions {
    /// The peer has joined as a replica.
    pub replica: bool,
    /// Upstream side: the peer stays joined while it has no occupants.
    pub always_joined: bool,
    /// Upstream side: the peer receives the whole archive, including the messages of its own users.
    pub wants_full_archive: bool,
    /// Upstream side: the peer was not joined before its latest join, so no backlog had been kept for it.
    pub joined_from_idle: bool,
}

/// A response to a peer's join that is postponed because too much was sent to that peer's domain recently.
#[derive(Clone, Debug)]
pub enum DeferredResponse {
    /// The newest join of a Warren peer, to be handled later. It replaces any earlier one, because a Warren peer joins
    /// on behalf of all its users at once.
    Join(Box<Stanza>),
    /// One response to all the joins that an Openfire peer has sent in the meantime.
    OpenfireJoins,
}
