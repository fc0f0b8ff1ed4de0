//! The recovery from one peer: the pages of its list of rooms, and the progress of each room.

use std::collections::BTreeMap;
use std::time::Duration;

use jid::BareJid;
use warren_model::PeerTimers;
use warren_model::recovery::{RoomProgress, SourceProgress, SourceState};
use warren_room::Retry;
use warren_room::recovery_call::Call;
use warren_xmpp::Content;

use super::wire::Page;

/// The next page is requested only while fewer rooms are unfinished, which bounds the memory that a peer can fill.
const MAX_UNFINISHED_ROOMS: usize = 256;
/// Bounds the rooms that one peer can make the site load.
const MAX_ROOMS: u64 = 10_000;
/// The number of rooms that use the peer's link at the same time, apart from stalled ones.
const MAX_ACTIVE_ROOMS: usize = 16;
const CALL_INTERVAL: Duration = Duration::from_secs(5);
/// After this many times `timers.ackTimeout` without progress, nothing waits for a room or a peer any more.
const STALL_ACK_TIMEOUTS: u32 = 6;
/// A room may be absent for this many times `timers.ackTimeout`, because an offer or a manifest may still create it.
const ABSENCE_ACK_TIMEOUTS: u32 = 12;
const MAX_LISTED_FAILURES: usize = 5;
const MAX_FAILURE_CHARS: usize = 300;

#[derive(Debug)]
pub(super) struct Source {
    /// The counts cover only the finished rooms.
    totals: SourceProgress,
    /// The last name in the peer's list.
    cursor: String,
    /// Stopped after the last page.
    listing: Retry,
    /// By the address of the peer's room.
    unfinished: BTreeMap<BareJid, Task>,
    /// The finished rooms' shares of [`SourceProgress::untrusted`], which fall when other peers supply those entries.
    left_out: BTreeMap<BareJid, u64>,
    /// Empty until the peer is asked for its list a second time. Then holds since when each room had been absent.
    absences: BTreeMap<BareJid, Duration>,
    progressed_at: Duration,
}

#[derive(Debug)]
struct Task {
    room: BareJid,
    details: Content,
    progress: RoomProgress,
    /// `None` until the first call.
    progressed_at: Option<Duration>,
    call_at: Duration,
    absent_since: Option<Duration>,
}

impl Source {
    /// A peer that had not finished is asked again from the start. Its rooms remember their own progress.
    pub(super) fn new(stored: Option<&SourceProgress>, now: Duration) -> Self {
        let totals = stored.filter(|stored| stored.state.is_final()).cloned().unwrap_or_default();
        let mut listing = Retry::default();
        if !totals.state.is_final() {
            listing.start(now);
        }
        Self {
            totals,
            cursor: String::new(),
            listing,
            unfinished: BTreeMap::new(),
            left_out: BTreeMap::new(),
            absences: BTreeMap::new(),
            progressed_at: now,
        }
    }

    pub(super) fn progress(&self) -> SourceProgress {
        let mut progress = self.totals.clone();
        for task in self.unfinished.values() {
            add(&mut progress, &task.progress);
        }
        if progress.state == SourceState::Running && !self.is_listing() && self.unfinished.is_empty() {
            progress.state = SourceState::Done;
        }
        progress
    }

    pub(super) fn is_listing(&self) -> bool {
        self.listing.deadline().is_some()
    }

    /// Whether the recovery waits for the peer to connect.
    pub(super) fn is_away(&self, is_reachable: bool) -> bool {
        let state = self.progress().state;
        state == SourceState::Waiting || state == SourceState::Running && !is_reachable
    }

    pub(super) fn is_stalled(&self, timers: PeerTimers, now: Duration) -> bool {
        has_stalled(self.progressed_at, timers, now)
    }

    pub(super) fn unfinished_rooms(&self) -> impl Iterator<Item = &BareJid> {
        self.unfinished.values().map(|task| &task.room)
    }

    pub(super) fn hurry(&mut self, now: Duration) {
        self.listing.hurry(now);
    }

    /// Returns the name after which to request the next page, if that is due.
    pub(super) fn poll_listing(&mut self, timers: PeerTimers, now: Duration) -> Option<&str> {
        (self.unfinished.len() < MAX_UNFINISHED_ROOMS && self.listing.poll(timers, now)).then_some(self.cursor.as_str())
    }

    pub(super) fn on_page(&mut self, page: Page, now: Duration) {
        if !self.is_listing() || page.after != self.cursor || self.unfinished.len() >= MAX_UNFINISHED_ROOMS {
            return;
        }
        self.totals.state = SourceState::Running;
        self.progressed_at = now;
        for entry in page.entries {
            self.cursor = entry.source.node().map_or_default(ToString::to_string);
            self.totals.rooms += 1;
            let task = Task {
                room: entry.room,
                details: entry.details,
                progress: RoomProgress::default(),
                progressed_at: None,
                call_at: now,
                absent_since: self.absences.get(&entry.source).copied(),
            };
            self.unfinished.insert(entry.source, task);
        }
        if page.has_more && self.totals.rooms >= MAX_ROOMS {
            self.totals.failed_rooms += 1;
            self.totals.failures.insert(0, format!("the peer lists more than {MAX_ROOMS} rooms"));
            self.listing.stop();
        } else if page.has_more {
            self.listing.start(now);
        } else {
            self.listing.stop();
        }
    }

    /// The peer does not know the request, or its response is malformed.
    pub(super) fn on_refusal(&mut self) {
        if self.is_listing() {
            self.totals = SourceProgress { state: SourceState::Unable, ..self.progress() };
            self.unfinished.clear();
            self.listing.stop();
        }
    }

    /// Returns the calls that are due, each with its room. A room begins only if `may_begin` accepts it.
    pub(super) fn poll_calls(
        &mut self,
        id: &str,
        may_begin: impl Fn(&BareJid) -> bool,
        timers: PeerTimers,
        now: Duration,
    ) -> Vec<(BareJid, Call)> {
        let begun = self.unfinished.values().filter_map(|task| task.progressed_at);
        let mut active = begun.filter(|at| !has_stalled(*at, timers, now)).count();
        let mut calls = Vec::new();
        for (source, task) in &mut self.unfinished {
            if task.progressed_at.is_none() && active < MAX_ACTIVE_ROOMS && may_begin(&task.room) {
                task.progressed_at = Some(now);
                self.progressed_at = now;
                active += 1;
            }
            if task.progressed_at.is_some() && task.call_at <= now {
                task.call_at = now + CALL_INTERVAL;
                calls.push((
                    task.room.clone(),
                    Call { id: id.into(), source: source.clone(), details: task.details.clone() },
                ));
            }
        }
        calls
    }

    pub(super) fn on_progress(&mut self, room: &BareJid, source: &BareJid, progress: RoomProgress, now: Duration) {
        if let Some(left_out) = self.left_out.get_mut(source)
            && progress.untrusted < *left_out
        {
            self.totals.untrusted = self.totals.untrusted.saturating_sub(*left_out - progress.untrusted);
            *left_out = progress.untrusted;
        }
        let Some(task) = self.unfinished.get_mut(source).filter(|task| task.room == *room) else { return };
        task.absent_since = None;
        if task.progress != progress {
            task.progress = progress;
            task.progressed_at = Some(now);
            self.progressed_at = now;
        }
        self.collect_finished();
    }

    /// The absence of a room counts only while the peer can be reached, because its offer could not arrive otherwise.
    pub(super) fn on_absent(&mut self, room: &BareJid, is_reachable: bool, timers: PeerTimers, now: Duration) {
        for task in self.unfinished.values_mut().filter(|task| task.room == *room && task.progressed_at.is_some()) {
            task.absent_since = is_reachable.then_some(task.absent_since.unwrap_or(now));
            if task.absent_since.is_some_and(|since| since + timers.ack_timeout * ABSENCE_ACK_TIMEOUTS <= now) {
                task.progress.failure =
                    Some("no manifest declares it, it has ended, or the peer is not trusted to create it".to_owned());
            }
        }
        if self.absences.is_empty() && self.unfinished.values().any(|task| task.progress.failure.is_some()) {
            // The room may have been withdrawn or destroyed since the peer listed it, which is no failure.
            let absences =
                self.unfinished.iter().filter_map(|(source, task)| Some((source.clone(), task.absent_since?)));
            *self = Self { absences: absences.collect(), ..Self::new(None, now) };
        }
        self.collect_finished();
    }

    fn collect_finished(&mut self) {
        let totals = &mut self.totals;
        for (source, task) in
            self.unfinished.extract_if(.., |_, task| task.progress.is_done || task.progress.failure.is_some())
        {
            add(totals, &task.progress);
            totals.rooms_done += 1;
            if task.progress.untrusted > 0 && self.left_out.len() < MAX_UNFINISHED_ROOMS {
                self.left_out.insert(source, task.progress.untrusted);
            }
            if let Some(failure) = task.progress.failure {
                tracing::warn!(room = %task.room, failure, "cannot recover a room from a peer");
                totals.failed_rooms += 1;
                totals.failures.push(format!("{}: {failure}", task.room).chars().take(MAX_FAILURE_CHARS).collect());
                totals.failures.truncate(MAX_LISTED_FAILURES);
            }
        }
    }
}

fn has_stalled(progressed_at: Duration, timers: PeerTimers, now: Duration) -> bool {
    progressed_at + timers.ack_timeout * STALL_ACK_TIMEOUTS <= now
}

fn add(totals: &mut SourceProgress, room: &RoomProgress) {
    totals.messages = totals.messages.saturating_add(room.messages);
    totals.files = totals.files.saturating_add(room.files);
    totals.untrusted = totals.untrusted.saturating_add(room.untrusted);
    totals.lost_files = totals.lost_files.saturating_add(room.lost_files);
}
