//! Sequencing and acknowledgement of stanzas between Warren peers.
//!
//! A stanza that carries a room log entry is *sequenced*: it has its own id, the id of the previous such stanza (`p`),
//! and the last id that its sender has accepted (`h`). The receiver uses these ids to detect lost stanzas and to drop
//! duplicates.

use std::collections::VecDeque;
use std::time::Duration;

use warren_model::gcra::{Expiring, Gcra};
use warren_model::{LogRow, PeerTimers, PeeringState, Seq, UnixMs};
use warren_xmpp::Stanza;

use super::link::PAGE_POLL_INTERVAL;
use super::{Peering, SLOW_LINK_RATE};

/// The maximum number of unacknowledged stanzas to track, which bounds memory. If a peer exceeds it, the rooms
/// reconnect, and this room resends the missing entries from its log.
const MAX_UNACKED: usize = 4096;
/// The number of accepted stanzas that triggers an immediate acknowledgement.
const ACK_EVERY_STANZAS: u32 = 64;
/// The longest wait for other traffic that could carry an acknowledgement. It is shorter than the `ackTimeout` of the
/// `Slow` profile, so that the two sites need not use the same profile for a slow link.
const MAX_ACK_DELAY: Duration = Duration::from_secs(30);
/// After this much silence, a compact link requests its own acknowledgement. That of the room then shares its packet.
const PROMPT_ACK_SILENCE: Duration = Duration::from_secs(20);

/// How a received stanza relates to the last one accepted from the same peer. `Gap` means that a stanza between them
/// was lost.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SequenceCheck {
    Next,
    Duplicate,
    Gap,
}

/// A stanza's `p` attribute (the id of its predecessor) and `h` attribute (the last id accepted from the peer).
type SequenceIds = (Option<Box<str>>, Option<Box<str>>);

impl<S: Default> Peering<S> {
    /// Checks a stanza with the sequence id `id`, whose predecessor is `p`. If it is the next one expected from the
    /// peer, records `id` as the last one received.
    pub fn accept(&mut self, id: &str, p: Option<&str>) -> SequenceCheck {
        // The subject that ends a backlog can have the id of the last message.
        if self.row.rx_last.as_deref() == Some(id)
            && self.row.state == PeeringState::Up
            && !self.roster.awaits_backlog()
        {
            return SequenceCheck::Duplicate;
        }
        if p != self.row.rx_last.as_deref() {
            return SequenceCheck::Gap;
        }
        self.row.rx_last = Some(id.into());
        self.confirm_resumption();
        SequenceCheck::Next
    }

    /// Records `id` as the last one sent. Returns the previous id sent (`p`) and the last id received (`h`), which the
    /// stanza must carry. Returns `None` for a peer without Warren's extensions.
    pub fn advance_sequence(&mut self, id: &str) -> Option<SequenceIds> {
        self.is_warren().then(|| (self.send.last_id.replace(id.into()), self.row.rx_last.clone()))
    }

    /// Records a sent stanza.
    pub fn record_sent(&mut self, seq: Seq, now: Duration) {
        self.send.unacked.push_back((seq, now));
        self.receive.last_exchange = now;
        self.confirm_resumption();
        if !self.acks_overtake() {
            self.receive.cancel_ack();
        }
    }

    /// The last id sent (`p`) and the last id received (`h`). A downstream room reports both in `<synced/>`, after it
    /// has sent its occupants and missed messages.
    pub fn sequence_ids(&self) -> SequenceIds {
        (self.send.last_id.clone(), self.row.rx_last.clone())
    }

    /// Cancels the scheduled acknowledgement so that the caller can send it now. Returns the id to acknowledge, or
    /// `None` if the peer expects no acknowledgement.
    pub fn take_ack(&mut self) -> Option<Box<str>> {
        self.receive.cancel_ack();
        // Acknowledge even while the peer is still responding to a join (`Syncing`). On a low-bandwidth connection,
        // that response takes so long that the peer's acknowledgement timeout would otherwise expire.
        let expects_ack = self.is_warren() && matches!(self.row.state, PeeringState::Syncing | PeeringState::Up);
        self.row.rx_last.clone().filter(|_| expects_ack)
    }

    /// Records that the peer has processed all log entries up to `seq`. Returns true if that is further than before.
    pub fn record_ack(&mut self, seq: Seq, now: Duration) -> bool {
        self.send.acknowledge(seq, now);
        let has_advanced = seq > self.row.tx_acked;
        if has_advanced {
            // Keep the newly acknowledged entries, because a catch-up that follows may find them deleted.
            self.forget_acked_rows();
            self.row.tx_acked = seq;
        }
        has_advanced
    }
}

/// The outgoing direction of a peering: the stanzas that the peer has not acknowledged, and any postponed response to
/// its join.
#[derive(Clone, Debug, Default)]
pub struct SendState {
    /// The id of the last stanza sent to the peer. The next stanza repeats this id in its `p` (predecessor) attribute,
    /// so that the peer can detect a lost stanza.
    pub(super) last_id: Option<Box<str>>,
    /// The log position and send time of each unacknowledged stanza.
    pub(super) unacked: VecDeque<(Seq, Duration)>,
    /// When the last acknowledgement arrived. Each acknowledgement restarts the timeout for the remaining stanzas, so
    /// that a slow peer is not considered unreachable.
    pub(super) acked_at: Duration,
    /// Estimates when a peer on a low-bandwidth connection will have read the large transfers sent to it, such as
    /// occupant lists and history.
    pub(super) bulk_transfer: Gcra,
    /// The last position in this room's log that the peer is known to have. After an outage, entries are resent from
    /// the next position.
    pub(super) resync_after: Seq,
    /// The peer has the entries that were logged before this time, so the current catch-up omits them.
    pub(super) skip_before: Option<UnixMs>,
    /// When to check whether the catch-up to a peer without Warren's extensions may send its next page.
    pub(super) next_page_at: Option<Duration>,
    /// A response to the peer's join that the rate limit on large transfers has postponed, and the time at which to
    /// send it.
    pub(super) deferred: Option<(Duration, DeferredResponse)>,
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

    /// Whether the peer has no position in this room's log, and gets the entries since a certain time.
    pub fn is_placed_by_time(&self) -> bool {
        self.skip_before.is_some()
    }

    /// Whether the catch-up omits this entry, because the peer has received it by another route.
    pub fn skips(&self, row: &LogRow) -> bool {
        self.skip_before.is_some_and(|cutoff| row.at < cutoff)
    }

    /// The last position in this room's log that the peer is known to have. Missed entries are resent from the next
    /// one.
    pub fn resync_after(&self) -> Seq {
        self.resync_after
    }

    /// Whether so many stanzas are unacknowledged that the peering counts as lost.
    pub fn is_overflowing(&self) -> bool {
        self.unacked.len() > MAX_UNACKED
    }

    /// The number of sent stanzas that the peer has not acknowledged.
    pub fn unacknowledged(&self) -> usize {
        self.unacked.len()
    }

    /// The log position and the send time of each unacknowledged stanza, oldest first.
    pub fn unacknowledged_entries(&self) -> impl Iterator<Item = (Seq, Duration)> {
        self.unacked.iter().copied()
    }

    /// Pauses the catch-up until the link has taken the page that was just sent.
    pub fn await_page_written(&mut self, now: Duration) {
        self.next_page_at = Some(now + PAGE_POLL_INTERVAL);
    }

    /// Stores a postponed response to the peer's join, with the time at which to send it. `None` cancels it.
    pub fn set_deferred(&mut self, deferred: Option<(Duration, DeferredResponse)>) {
        self.deferred = deferred;
    }

    pub fn take_deferred(&mut self) -> Option<DeferredResponse> {
        self.deferred.take().map(|(_, response)| response)
    }

    /// Records that `bytes` of join traffic, such as an occupant list or history, were sent over a low-bandwidth
    /// connection. The timeouts for the peer's reply start only once the peer has had time to read those bytes.
    pub fn record_bulk_transfer(&mut self, bytes: usize, now: Duration) {
        self.bulk_transfer.charge(bytes, SLOW_LINK_RATE, now);
    }
}

/// The stanzas received from the peer, and their pending acknowledgement.
#[derive(Clone, Debug, Default)]
pub struct ReceiveState {
    pub(super) last_at: Duration,
    /// When the last message of the peer's catch-up arrived. The peer's acknowledgements queue behind such messages.
    pub(super) catch_up_at: Duration,
    /// The number of stanzas accepted from the peer since this room last sent an acknowledgement.
    pub(super) accepted_since_ack: u32,
    /// When the last sequenced stanza was sent or accepted.
    last_exchange: Duration,
    /// When to send a standalone acknowledgement, unless other traffic carries one first.
    pub(super) ack_at: Option<Duration>,
    /// The link is slow, and the peer accepts acknowledgements that have passed other stanzas.
    pub(super) has_priority_acks: bool,
    /// The stanza-id of the last message that the peer has forwarded since it joined. Only a replica forwards messages,
    /// so that this room decides their order. The next message must name this id as its predecessor. If it does not, a
    /// message was lost.
    pub(super) last_forwarded_id: Option<Box<str>>,
    /// The peer's count of refused messages in its last sequenced stanza.
    pub(super) refused: Option<u64>,
}

impl ReceiveState {
    /// Cancels the scheduled acknowledgement, because a stanza that carries an acknowledgement is being sent now.
    pub(super) fn cancel_ack(&mut self) {
        self.accepted_since_ack = 0;
        self.ack_at = None;
    }

    pub fn set_priority_acks(&mut self, is_enabled: bool) {
        self.has_priority_acks = is_enabled;
    }

    /// Checks that none of the messages that a replica forwards to this room was lost. `id` identifies the new message,
    /// and `p` is the id that the replica gives as its predecessor. Returns false if `p` is not the last id that this
    /// room received.
    pub fn accept_forwarded(&mut self, id: Option<Box<str>>, p: Option<&str>) -> bool {
        let next = self.last_forwarded_id.as_deref() == p;
        if next {
            self.last_forwarded_id = id;
        }
        next
    }

    /// Returns whether the peer has refused a message since its previous sequenced stanza.
    pub fn record_refusals(&mut self, count: u64) -> bool {
        self.refused.replace(count).is_some_and(|before| before != count)
    }

    /// Schedules the acknowledgement of an accepted stanza.
    pub fn schedule_ack(&mut self, timers: PeerTimers, now: Duration) {
        self.accepted_since_ack += 1;
        let was_silent = now >= std::mem::replace(&mut self.last_exchange, now) + PROMPT_ACK_SILENCE;
        let delay = if was_silent && self.has_priority_acks { Duration::ZERO } else { timers.ack_timeout / 4 };
        self.ack_at.get_or_insert(now + delay.min(MAX_ACK_DELAY));
    }

    /// Whether so many stanzas await an acknowledgement that it must be sent immediately.
    pub fn owes_ack_now(&self) -> bool {
        self.accepted_since_ack >= ACK_EVERY_STANZAS
    }

    /// Records that a missed message has arrived from the peer.
    pub fn record_catch_up(&mut self, now: Duration) {
        self.catch_up_at = now;
    }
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
