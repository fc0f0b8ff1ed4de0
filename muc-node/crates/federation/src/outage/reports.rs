//! Relays outages through a tree of rooms. Only the neighbours of an unreachable room notice its outage, so each of
//! them reports it to its other Warren peers in `<unreachable/>`. Every room then writes its own notices.
//!
//! A report lists all unreachable rooms, and replaces the previous one.

use std::collections::BTreeSet;
use std::time::Duration;

use jid::BareJid;

/// How long such a room waits for further changes, because sites often fail or return together.
pub const GATHER_PERIOD: Duration = Duration::from_secs(15);

/// The maximum number of unreachable rooms that are tracked for one peer.
pub const MAX_REPORTED_ROOMS: usize = 256;
/// Keeps a report below the smallest stanza limit that RFC 6120 allows.
const MAX_REPORT_BYTES: usize = 8 << 10;
const BATCH_INTERVAL: Duration = Duration::from_mins(1);
const SLOW_BATCH_INTERVAL: Duration = Duration::from_mins(10);

/// How soon a peer is told about a change.
#[derive(Clone, Copy, Debug)]
pub enum Pace {
    Immediate,
    /// The list of a room with many sites changes all the time.
    Batched,
    /// Like [`Self::Batched`], on a slow link.
    Slow,
}

/// Takes as many rooms as one report can hold.
pub fn truncate<'a>(rooms: impl Iterator<Item = &'a BareJid>) -> Vec<&'a BareJid> {
    let mut bytes = 0;
    let fits = |room: &&BareJid| {
        bytes += room.as_str().len() + 1;
        bytes <= MAX_REPORT_BYTES
    };
    rooms.take(MAX_REPORTED_ROOMS).take_while(fits).collect()
}

/// The reports exchanged with one peer since the peering last synchronised.
#[derive(Debug, Default)]
pub struct Reports {
    sent: Vec<BareJid>,
    sent_at: Option<Duration>,
    /// False until the first update. A sync clears the peer's list, so the first report must not wait.
    is_started: bool,
    /// When a change that the peer lacks must be sent.
    change_due: Option<Duration>,
    received: BTreeSet<BareJid>,
}

impl Reports {
    /// Whether the peer reports `room` as unreachable.
    pub fn lists(&self, room: &BareJid) -> bool {
        self.received.contains(room)
    }

    pub fn receive(&mut self, rooms: BTreeSet<BareJid>) {
        self.received = rooms;
    }

    /// Records the current list of unreachable rooms. Returns the list if it must be sent to the peer.
    pub fn update(&mut self, rooms: &[&BareJid], pace: Pace, now: Duration) -> Option<&[BareJid]> {
        let is_started = std::mem::replace(&mut self.is_started, true);
        if self.sent.iter().eq(rooms.iter().copied()) {
            self.change_due = None;
        } else if self.change_due.is_none() {
            let after = |interval| self.sent_at.map_or(now, |at| at + interval).max(now + GATHER_PERIOD);
            self.change_due = Some(match pace {
                Pace::Batched if is_started => after(BATCH_INTERVAL),
                Pace::Slow if is_started => after(SLOW_BATCH_INTERVAL),
                _ => now,
            });
        }
        if self.change_due? > now {
            return None;
        }
        self.sent = rooms.iter().copied().cloned().collect();
        self.sent_at = Some(now);
        self.change_due = None;
        Some(&self.sent)
    }

    /// When a report must be sent.
    pub fn deadline(&self, now: Duration) -> Option<Duration> {
        self.change_due.filter(|at| *at > now)
    }
}
