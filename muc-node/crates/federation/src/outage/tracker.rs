//! Decides when to announce the outages and the late messages of one remote room.
//!
//! An *episode* starts with an outage or a late message, and ends with one closing notice that summarises its late
//! messages. An episode that starts soon after the previous one is announced as an unstable connection, and ends only
//! after a long calm. A flapping connection therefore causes few notices, none of which stays wrong for long.

use std::time::Duration;

use jid::BareJid;
use serde::{Deserialize, Serialize};
use warren_model::{Now, PeerTimers, Seq, UnixMs};

use crate::{DELAY_THRESHOLD, Record};

/// The lower bound of [`Timing::announce_after`]. It exceeds the time in which a node fails over.
const MIN_ANNOUNCE_AFTER: Duration = Duration::from_secs(5);
const MIN_STABLE_AFTER: Duration = Duration::from_mins(10);
const MAX_STABLE_AFTER: Duration = Duration::from_hours(1);

/// The thresholds for one peer. They follow from its timers, so that they suit the speed of its connection.
#[derive(Clone, Copy, Debug)]
pub struct Timing {
    /// How long an outage lasts before it is announced. The notice precedes the removal of the peer's occupants.
    pub announce_after: Duration,
    /// A message is late if it arrives more than this long after it was written.
    pub late_after: Duration,
    /// How long the peering must work, without a late message, before an episode ends.
    pub settle: Duration,
    /// The period of calm after which the connection counts as stable.
    pub stable_after: Duration,
}

impl Timing {
    pub fn of(timers: PeerTimers) -> Self {
        let announce_after = (timers.ack_timeout * 2).min(timers.peering_grace).max(MIN_ANNOUNCE_AFTER);
        Self {
            announce_after,
            late_after: timers.ack_timeout.max(DELAY_THRESHOLD),
            settle: timers.ack_timeout / 4,
            stable_after: (announce_after * 30).clamp(MIN_STABLE_AFTER, MAX_STABLE_AFTER),
        }
    }
}

/// The current state of the connection to a remote room.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Connection {
    /// No messages cross, and none have since this time.
    Down(Fault, UnixMs),
    /// The rooms are connecting, or exchanging missed messages.
    Recovering,
    Up,
    /// This room does not need the remote room, and so does not know whether it is reachable.
    Unused,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fault {
    Unreachable,
    Refused,
}

/// The late messages of an episode, and the period in which they were written.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LateMessages {
    pub count: u64,
    pub first: UnixMs,
    pub last: UnixMs,
}

impl LateMessages {
    fn add(known: &mut Option<Self>, at: UnixMs) {
        let one = Self { count: 1, first: at, last: at };
        *known = Some(known.map_or(one, |known| known.merge(one)));
    }

    #[must_use]
    pub fn merge(self, other: Self) -> Self {
        Self { count: self.count + other.count, first: self.first.min(other.first), last: self.last.max(other.last) }
    }
}

/// A notice to post.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Announcement {
    Down(Fault, UnixMs),
    /// Late messages have been arriving for a while, although no outage was announced.
    Delayed,
    Unstable,
    /// The episode has ended. The first field is the notice that opened it, if there was one.
    Ended(Option<Opening>, Option<LateMessages>),
}

/// The notice that opened an episode, or that last replaced that notice.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Opening {
    Unreachable,
    Refused,
    Delayed,
    Unstable,
}

/// The part of a [`Tracker`] that survives a restart. It is committed together with the notices and the messages that
/// change it, so no notice is lost or repeated.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Episode {
    /// The peer that reported the outage, if the remote room is not a peer itself.
    pub via: Option<BareJid>,
    /// The room has been unreachable for long enough to announce it, and has not recovered yet.
    pub unreachable: bool,
    pub opening: Option<Opening>,
    pub late: Option<LateMessages>,
    /// The local messages that the remote room had not acknowledged during the outage.
    pub outgoing: Option<LateMessages>,
    /// The log position of the newest message that `outgoing` has counted.
    pub counted_through: Seq,
    /// When the previous episode ended.
    pub ended_at: UnixMs,
    /// For an upstream room, the time from which this room has needed its messages. Earlier ones are history.
    pub needed_since: Option<UnixMs>,
}

impl Record for Episode {
    const KIND: &str = "outage";
}

/// The outages and late messages of one remote room. Times of type `Duration` are monotonic.
#[derive(Debug, Default)]
pub struct Tracker {
    episode: Episode,
    is_saved: bool,
    /// When the current outage was detected, and when it began.
    down_since: Option<(Duration, UnixMs)>,
    /// Since when the connection has been up without a late message.
    up_since: Option<Duration>,
    /// When the episode's first late message arrived.
    late_since: Option<Duration>,
    /// The end of the last outage, or the arrival of the last late message.
    disturbed_at: Duration,
    /// The longest delay of the episode's late messages, if only their timestamps show that they are late.
    apparent_delay: Option<Duration>,
    /// The history from before `needed_since` has arrived, so whatever is resent from now on was missed.
    has_history: bool,
    /// The value of `needed_since` when this copy was detached, for as long as the copy has local occupants.
    needed_before_detachment: Option<UnixMs>,
    deadline: Option<Duration>,
}

impl Tracker {
    pub fn new(episode: Episode, now: Now) -> Self {
        Self { episode, is_saved: true, disturbed_at: now.mono, ..Self::default() }
    }

    pub fn episode(&self) -> &Episode {
        &self.episode
    }

    /// Returns the episode if it has changed since the last call.
    pub fn take_unsaved(&mut self) -> Option<&Episode> {
        (!std::mem::replace(&mut self.is_saved, true)).then_some(&self.episode)
    }

    /// When [`Self::advance`] must be called again, even if the connection does not change.
    pub fn deadline(&self) -> Option<Duration> {
        self.deadline
    }

    /// Whether no episode is in progress, and the previous one no longer damps the next.
    pub fn is_dormant(&self, timing: Timing, now: Now) -> bool {
        let Episode { unreachable, opening, late, .. } = &self.episode;
        !unreachable && opening.is_none() && late.is_none() && !self.ended_recently(timing, now)
    }

    /// Whether a message is late although this connection has been working, so that it was delayed further away.
    pub fn is_delayed_elsewhere(&self, sent_at: UnixMs, timing: Timing, now: Now) -> bool {
        let Episode { unreachable, needed_since, .. } = self.episode;
        let is_late = now.wall.since(sent_at) > timing.late_after && needed_since.is_none_or(|since| sent_at >= since);
        is_late && !unreachable && self.down_since.is_none()
    }

    /// Records that this room needs the messages of an upstream room from `since` onwards, unless it already does.
    pub fn need_messages_since(&mut self, since: UnixMs) {
        if self.episode.needed_since.is_none() {
            self.edit().needed_since = Some(since);
        }
    }

    /// The occupants who stay in a detached copy receive its missed messages as late ones, not as history.
    pub fn track_detachment(&mut self, is_detached: bool, is_occupied: bool) {
        let since = self.episode.needed_since.filter(|_| is_detached);
        self.needed_before_detachment = self.needed_before_detachment.or(since).filter(|_| is_occupied);
    }

    /// Counts a message if it is late. `is_resent` is true if the sender marked the message as delayed.
    pub fn record_message(&mut self, sent_at: UnixMs, is_resent: bool, timing: Timing, now: Now) {
        let Episode { unreachable, opening, late, needed_since, .. } = self.episode;
        // Count every message of a catch-up, so that the period extends to the end of the outage.
        let is_catching_up = unreachable || late.is_some() && opening != Some(Opening::Unstable);
        let is_missed = is_resent && is_catching_up;
        let needed_since = needed_since.into_iter().chain(self.needed_before_detachment).min();
        let is_history = needed_since.is_some_and(|since| sent_at < since) && !(is_missed && self.has_history);
        let delay = now.wall.since(sent_at);
        if is_history || !is_missed && delay <= timing.late_after {
            return;
        }
        self.apparent_delay = match late {
            _ if is_resent => None,
            None => Some(delay),
            Some(_) => self.apparent_delay.map(|longest| longest.max(delay)),
        };
        LateMessages::add(&mut self.edit().late, sent_at);
        self.late_since.get_or_insert(now.mono);
        (self.up_since, self.disturbed_at) = (None, now.mono);
    }

    /// Forgets the unannounced late messages if they only seemed late, because the remote clock was behind `by` more.
    pub fn on_clock_setback(&mut self, by: Duration, timing: Timing) {
        if self.episode.opening.is_none()
            && self.apparent_delay.take_if(|delay| *delay <= by + timing.late_after).is_some()
        {
            self.edit().late = None;
            self.late_since = None;
        }
    }

    /// Whether an outage or an episode is in progress.
    fn is_disturbed(&self) -> bool {
        let Episode { unreachable, opening, late, .. } = self.episode;
        unreachable || opening.is_some() || late.is_some() || self.down_since.is_some()
    }

    pub fn record_outgoing(&mut self, messages: impl Iterator<Item = (Seq, UnixMs)>) {
        for (seq, at) in messages {
            let episode = self.edit();
            LateMessages::add(&mut episode.outgoing, at);
            episode.counted_through = seq;
        }
    }

    /// Passes over messages that take another route.
    pub fn skip_outgoing(&mut self, messages: impl Iterator<Item = (Seq, UnixMs)>) {
        if let Some((seq, _)) = messages.last() {
            self.edit().counted_through = seq;
        }
    }

    pub fn report_through(&mut self, peer: &BareJid) {
        self.edit().via = Some(peer.clone());
    }

    /// Forgets the outgoing messages after their notice, or after an outage that was too short for one.
    pub fn forget_outgoing_if_calm(&mut self) {
        if self.episode.outgoing.is_some() && !self.is_disturbed() {
            self.edit().outgoing = None;
        }
    }

    /// Applies the current state of the connection, and returns the notice that is due, if any. An outage is announced
    /// only while the room `has_audience`, so that an empty room does not fill its archive.
    pub fn advance(
        &mut self,
        connection: Connection,
        has_audience: bool,
        timing: Timing,
        now: Now,
    ) -> Option<Announcement> {
        self.deadline = None;
        // After the clock was set back, new messages would otherwise count as history.
        if self.episode.needed_since.is_some_and(|since| since > now.wall) {
            self.edit().needed_since = Some(now.wall);
        }
        match connection {
            Connection::Down(fault, since) => self.on_down(fault, since, has_audience, timing, now),
            Connection::Recovering => {
                self.up_since = None;
                self.open_if_still_late(timing, now)
            }
            Connection::Up => {
                self.has_history = true;
                self.on_up(timing, now)
            }
            Connection::Unused => self.on_unused(timing, now),
        }
    }

    fn on_down(
        &mut self,
        fault: Fault,
        since: UnixMs,
        has_audience: bool,
        timing: Timing,
        now: Now,
    ) -> Option<Announcement> {
        self.up_since = None;
        let (detected_at, since) = *self.down_since.get_or_insert((now.mono, since));
        if !self.episode.unreachable && !self.has_reached(detected_at + timing.announce_after, now) {
            return None;
        }
        self.disturbed_at = now.mono;
        if self.episode.unreachable != (fault == Fault::Unreachable) {
            self.edit().unreachable = fault == Fault::Unreachable;
        }
        if !has_audience {
            return None;
        }
        let is_news = match self.episode.opening {
            None if self.ended_recently(timing, now) => {
                self.has_reached(detected_at + timing.stable_after, now);
                return Some(self.open(Opening::Unstable, Announcement::Unstable));
            }
            None | Some(Opening::Delayed) => true,
            Some(Opening::Unstable) => self.has_reached(detected_at + timing.stable_after, now),
            Some(Opening::Unreachable) => fault == Fault::Refused,
            Some(Opening::Refused) => false,
        };
        let opening = if fault == Fault::Refused { Opening::Refused } else { Opening::Unreachable };
        is_news.then(|| self.open(opening, Announcement::Down(fault, since)))
    }

    fn on_up(&mut self, timing: Timing, now: Now) -> Option<Announcement> {
        let Episode { unreachable, opening, late, .. } = self.episode;
        if !self.is_disturbed() {
            return None;
        }
        let up_since = *self.up_since.get_or_insert(now.mono);
        if !self.has_reached(up_since + timing.settle, now) {
            return self.open_if_still_late(timing, now);
        }
        self.down_since = None;
        if unreachable {
            self.edit().unreachable = false;
            self.disturbed_at = now.mono;
        }
        let has_ended = match opening {
            Some(Opening::Unstable) => self.has_reached(self.disturbed_at + timing.stable_after, now),
            None if late.is_some() && self.ended_recently(timing, now) => {
                self.has_reached(self.disturbed_at + timing.stable_after, now);
                return Some(self.open(Opening::Unstable, Announcement::Unstable));
            }
            None => late.is_some(),
            Some(_) => true,
        };
        has_ended.then(|| self.end(now))
    }

    /// An announced outage stays open, because only the next join shows whether it has ended.
    fn on_unused(&mut self, timing: Timing, now: Now) -> Option<Announcement> {
        (self.down_since, self.up_since) = (None, None);
        self.has_history = false;
        if self.episode.unreachable {
            self.edit().unreachable = false;
        }
        if self.episode.opening.is_some() {
            return None;
        }
        if self.episode.needed_since.is_some() {
            self.edit().needed_since = None;
        }
        let wait = timing.stable_after.saturating_sub(now.wall.since(self.episode.ended_at));
        (self.episode.late.is_some() && self.has_reached(now.mono + wait, now)).then(|| self.end(now))
    }

    /// Opens the episode if late messages have been arriving for so long that users should not wait for the summary.
    fn open_if_still_late(&mut self, timing: Timing, now: Now) -> Option<Announcement> {
        let since = self.late_since.filter(|_| self.episode.opening.is_none())?;
        if !self.has_reached(since + timing.announce_after, now) {
            None
        } else if self.ended_recently(timing, now) {
            Some(self.open(Opening::Unstable, Announcement::Unstable))
        } else {
            Some(self.open(Opening::Delayed, Announcement::Delayed))
        }
    }

    fn open(&mut self, opening: Opening, announcement: Announcement) -> Announcement {
        self.edit().opening = Some(opening);
        announcement
    }

    fn end(&mut self, now: Now) -> Announcement {
        (self.late_since, self.up_since) = (None, None);
        let episode = self.edit();
        episode.ended_at = now.wall;
        Announcement::Ended(episode.opening.take(), episode.late.take())
    }

    fn ended_recently(&self, timing: Timing, now: Now) -> bool {
        now.wall < self.episode.ended_at.plus(timing.stable_after)
    }

    /// Whether `at` has been reached. If not, makes it the deadline, unless an earlier one is set.
    fn has_reached(&mut self, at: Duration, now: Now) -> bool {
        if at > now.mono {
            self.deadline = Some(self.deadline.map_or(at, |deadline| deadline.min(at)));
        }
        at <= now.mono
    }

    fn edit(&mut self) -> &mut Episode {
        self.is_saved = false;
        &mut self.episode
    }
}

#[cfg(test)]
mod tests;
