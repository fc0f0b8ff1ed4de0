//! Sequencing and acknowledgement of stanzas between Warren peers.
//!
//! A stanza that carries a room log entry is *sequenced*: it has its own id, the id of the previous such stanza (`p`),
//! and the last id that its sender has accepted (`h`). The receiver uses these ids to detect lost stanzas and to drop
//! duplicates.

use std::time::Duration;

use warren_model::{PeerTimers, PeeringState, Seq};

use super::Peering;

/// The maximum number of unacknowledged stanzas to track, which bounds memory. If a peer exceeds it, the rooms
/// reconnect, and this room resends the missing entries from its log.
const MAX_UNACKED: usize = 4096;
/// The number of accepted stanzas that triggers an immediate acknowledgement.
const ACK_EVERY_STANZAS: u32 = 64;
/// The longest wait for other traffic that could carry an acknowledgement. It is shorter than the `ackTimeout` of the
/// `Slow` profile, so that the two sites need not use the same profile for a slow link.
const MAX_ACK_DELAY: Duration = Duration::from_secs(30);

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
        if self.row.rx_last.as_deref() == Some(id) && self.row.state == PeeringState::Up && !self.awaits_backlog() {
            return SequenceCheck::Duplicate;
        }
        if p != self.row.rx_last.as_deref() {
            return SequenceCheck::Gap;
        }
        self.row.rx_last = Some(id.into());
        self.confirm_resumption();
        SequenceCheck::Next
    }

    /// Checks that none of the messages that a replica forwards to this room was lost. `id` identifies the new message,
    /// and `p` is the id that the replica gives as its predecessor. Returns false if `p` is not the last id that this
    /// room received.
    pub fn accept_forwarded(&mut self, id: Option<Box<str>>, p: Option<&str>) -> bool {
        let next = self.receive.last_forwarded_id.as_deref() == p;
        if next {
            self.receive.last_forwarded_id = id;
        }
        next
    }

    /// Returns whether the peer has refused a message since its previous sequenced stanza.
    pub fn record_refusals(&mut self, count: u64) -> bool {
        self.receive.refused.replace(count).is_some_and(|before| before != count)
    }

    /// Schedules the acknowledgement of an accepted stanza.
    pub fn schedule_ack(&mut self, timers: PeerTimers, now: Duration) {
        self.receive.accepted_since_ack += 1;
        self.receive.ack_at.get_or_insert(now + MAX_ACK_DELAY.min(timers.ack_timeout / 4));
    }

    /// Whether so many stanzas await an acknowledgement that it must be sent immediately.
    pub fn owes_ack_now(&self) -> bool {
        self.receive.accepted_since_ack >= ACK_EVERY_STANZAS
    }

    /// Records `id` as the last one sent. Returns the previous id sent (`p`) and the last id received (`h`), which the
    /// stanza must carry. Returns `None` for a peer without Warren's extensions.
    pub fn advance_sequence(&mut self, id: &str) -> Option<SequenceIds> {
        self.is_warren().then(|| (self.send.last_id.replace(id.into()), self.row.rx_last.clone()))
    }

    /// Records a sent stanza.
    pub fn record_sent(&mut self, seq: Seq, now: Duration) {
        self.send.unacked.push_back((seq, now));
        self.confirm_resumption();
        if !self.acks_overtake() {
            self.receive.cancel_ack();
        }
    }

    /// Whether so many stanzas are unacknowledged that the peering counts as lost.
    pub fn is_overflowing(&self) -> bool {
        self.send.unacked.len() > MAX_UNACKED
    }

    /// The number of sent stanzas that the peer has not acknowledged.
    pub fn unacknowledged(&self) -> usize {
        self.send.unacked.len()
    }

    /// The log position and the send time of each unacknowledged stanza, oldest first.
    pub fn unacknowledged_entries(&self) -> impl Iterator<Item = (Seq, Duration)> {
        self.send.unacked.iter().copied()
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
