//! Relays outages through a tree of rooms. Only the neighbours of an unreachable room notice its outage, so each of
//! them reports it to its other Warren peers in `<unreachable/>`. Every room then writes its own notices.
//!
//! A report lists all unreachable rooms, and replaces the previous one. Releases up to 0.2.0 do not acknowledge it.
//! With such a peer, the sender repeats the report, and the receiver lets it expire.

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
const REPEAT_INTERVAL: Duration = Duration::from_mins(10);
/// A report that ends an outage is repeated this often, even if it is empty.
const RECOVERY_REPEATS: u8 = 2;
const RECOVERY_REPEAT_INTERVAL: Duration = Duration::from_mins(2);
/// A report outlives the loss of two repetitions.
const REPORT_TTL: Duration = Duration::from_mins(35);

/// How soon a peer is told about a change.
#[derive(Clone, Copy, Debug)]
pub enum Pace {
    Immediate,
    /// The list of a room with many sites changes all the time.
    Batched,
    /// On a slow link, changes cost no more than the repetitions.
    WithRepetition,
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
    /// Both rooms acknowledge reports, which therefore need no periodic repetition and do not expire.
    pub is_reliable: bool,
    sent: Vec<BareJid>,
    sent_at: Option<Duration>,
    /// False until the first update. A sync clears the peer's list, so the first report must not wait.
    is_started: bool,
    /// When a change that the peer lacks must be sent.
    change_due: Option<Duration>,
    repeat_due: Option<Duration>,
    recovery_repeats_left: u8,
    received: BTreeSet<BareJid>,
    received_at: Duration,
}

impl Reports {
    /// Whether the peer reports `room` as unreachable.
    pub fn lists(&self, room: &BareJid, now: Duration) -> bool {
        self.expiry().is_none_or(|at| now < at) && self.received.contains(room)
    }

    fn expiry(&self) -> Option<Duration> {
        (!self.is_reliable && !self.received.is_empty()).then(|| self.received_at + REPORT_TTL)
    }

    pub fn receive(&mut self, rooms: BTreeSet<BareJid>, now: Duration) {
        (self.received, self.received_at) = (rooms, now);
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
                Pace::WithRepetition if is_started => after(REPEAT_INTERVAL),
                _ => now,
            });
        }
        if self.send_deadline()? > now {
            return None;
        }
        let ends_outage = self.sent.iter().any(|room| !rooms.contains(&room));
        self.recovery_repeats_left =
            if ends_outage { RECOVERY_REPEATS } else { self.recovery_repeats_left.saturating_sub(1) };
        self.repeat_due = match (self.recovery_repeats_left, pace) {
            _ if self.is_reliable => None,
            (0, _) if rooms.is_empty() => None,
            (0, _) | (_, Pace::WithRepetition) => Some(now + REPEAT_INTERVAL),
            _ => Some(now + RECOVERY_REPEAT_INTERVAL),
        };
        self.sent = rooms.iter().copied().cloned().collect();
        self.sent_at = Some(now);
        self.change_due = None;
        Some(&self.sent)
    }

    fn send_deadline(&self) -> Option<Duration> {
        self.repeat_due.into_iter().chain(self.change_due).min()
    }

    /// When a report must be sent, or the received one expires.
    pub fn deadline(&self, now: Duration) -> Option<Duration> {
        self.send_deadline().into_iter().chain(self.expiry()).filter(|at| *at > now).min()
    }
}
