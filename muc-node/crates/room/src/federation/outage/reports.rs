//! Relays outages through a tree of rooms. Only the neighbours of an unreachable room notice its outage, so each of
//! them reports it to its other Warren peers in `<unreachable/>`. Every room then writes its own notices.
//!
//! A report lists all unreachable rooms, and replaces the previous one. It is not sequenced and can be lost, so the
//! sender repeats it, and the receiver lets it expire.

use std::time::Duration;

use jid::BareJid;

/// The maximum number of unreachable rooms that are tracked for one peer.
pub(in crate::federation) const MAX_REPORTED_ROOMS: usize = 8;
const REPEAT_INTERVAL: Duration = Duration::from_mins(10);
/// A report outlives the loss of two repetitions.
const REPORT_TTL: Duration = Duration::from_mins(35);

/// The reports exchanged with one peer since the peering last synchronised.
#[derive(Debug, Default)]
pub(super) struct Reports {
    sent: Vec<BareJid>,
    sent_at: Duration,
    received: Vec<BareJid>,
    received_at: Duration,
}

impl Reports {
    /// Whether the peer reports `room` as unreachable.
    pub(super) fn lists(&self, room: &BareJid, now: Duration) -> bool {
        now < self.received_at + REPORT_TTL && self.received.contains(room)
    }

    pub(super) fn receive(&mut self, rooms: Vec<BareJid>, now: Duration) {
        (self.received, self.received_at) = (rooms, now);
    }

    /// Records the current list of unreachable rooms. Returns the list if it must be sent to the peer.
    pub(super) fn update(&mut self, rooms: Vec<BareJid>, now: Duration) -> Option<&[BareJid]> {
        if rooms == self.sent && (rooms.is_empty() || now < self.sent_at + REPEAT_INTERVAL) {
            return None;
        }
        (self.sent, self.sent_at) = (rooms, now);
        Some(&self.sent)
    }

    /// When the sent report must be repeated, or the received one expires.
    pub(super) fn deadline(&self, now: Duration) -> Option<Duration> {
        let repeat = (!self.sent.is_empty()).then(|| self.sent_at + REPEAT_INTERVAL);
        let expiry = (!self.received.is_empty()).then(|| self.received_at + REPORT_TTL);
        repeat.into_iter().chain(expiry).filter(|at| *at > now).min()
    }
}
