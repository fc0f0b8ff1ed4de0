//! The link: all its paths, whose turn it is to write, and what comes back.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use jid::BareJid;
use smallvec::SmallVec;
use warren_model::fault::injected;
use warren_model::{Batch, Now, Path, RoomId, ServiceTimers};
use warren_xmpp::Limits;
use warren_xmpp::broadcast::{PathState, SessionId};

use crate::ghost_check::GhostChecks;
use crate::path::{Phase, Route};
use crate::replies::Replies;
use crate::settings::{Settings, Stats};
use crate::table::Table;
use crate::{Event, invariants};

/// Output of one component link.
#[derive(Debug)]
pub struct Egress {
    pub(crate) rooms: BTreeMap<RoomId, RoomEntry>,
    pub(crate) table: Table,
    pub(crate) ghost_checks: GhostChecks,
    /// What did not fit of the last thing written: comes first, whatever happens meanwhile.
    partial: Bytes,
    /// What belongs to no path. It takes turns with the paths.
    pub(crate) replies: Replies,
    /// Since when there is no link; `None` while there is one, or before the first call with a time.
    away: Option<Duration>,
    /// Where the next call of `watermarks` begins.
    next_watermark: usize,
}

/// A room, as of the last thing it released.
#[derive(Debug)]
pub(crate) struct RoomEntry {
    pub jid: Arc<BareJid>,
    /// The paths with members.
    pub paths: SmallVec<[Members; 2]>,
}

/// The members on one path once everything queued is applied, in order.
#[derive(Debug)]
pub(crate) struct Members {
    pub place: usize,
    pub sessions: Vec<SessionId>,
}

impl Egress {
    /// A link that is not up yet. `domain`: the one that it serves.
    pub fn new(domain: &str, settings: Settings) -> Self {
        Self {
            rooms: BTreeMap::new(),
            table: Table::new(domain, settings),
            ghost_checks: GhostChecks::default(),
            partial: Bytes::new(),
            replies: Replies::default(),
            away: None,
            next_watermark: 0,
        }
    }

    /// Whether [`Egress::write`] would write anything.
    pub fn ready(&self) -> bool {
        self.table.cx.link && (!self.partial.is_empty() || !self.replies.is_empty() || !self.table.ring.is_empty())
    }

    /// Appends to `out` what is to be written next, `max` bytes or one stanza more, and returns how many.
    /// Paths take turns of `quantum` bytes. The stream must not write anything of its own in between
    /// unless [`Egress::at_boundary`].
    ///
    /// What is appended counts as written; if the link fails before it is, [`Egress::link_down`].
    pub fn write(&mut self, out: &mut Vec<u8>, max: usize, now: Now) -> usize {
        self.begin(now);
        let (start, end) = (out.len(), out.len().saturating_add(max));
        let fits = self.partial.len().min(max);
        out.extend_from_slice(&self.partial.split_to(fits));
        let turn = end.min(out.len().saturating_add(self.table.cx.settings.quantum.max(1)));
        while self.partial.is_empty() && out.len() < turn && self.table.cx.link {
            let Some(reply) = self.replies.pop() else { break };
            out.extend_from_slice(&reply);
        }
        while self.partial.is_empty() && out.len() < end && self.table.cx.link {
            let Some(place) = self.table.ring.pop_front() else { break };
            let stop = end.min(out.len() + self.table.cx.settings.quantum.max(1));
            // Goes to the end of the ring if there is more.
            self.table.on(place, now.mono, |route, cx| {
                route.in_ring = false;
                if let Some(rest) = route.write(cx, out, stop, now.mono) {
                    self.partial = rest;
                }
            });
            // A large thing is written without regard to the quantum: nothing may come in between.
            let fits = self.partial.len().min(end.saturating_sub(out.len()));
            out.extend_from_slice(&self.partial.split_to(fits));
        }
        self.after();
        out.len() - start
    }

    /// Takes a whole stanza that no room says: an answer of the service. It waits for no path to be opened.
    /// Two nodes that open the paths to each other by pings would otherwise wait for each other's answers.
    ///
    /// Without a link it is dropped: whoever asked asks again.
    pub fn answer(&mut self, stanza: Bytes) {
        if stanza.len() > Limits::LARGEST {
            self.table.cx.stats.too_large += 1;
        } else if self.table.cx.link {
            self.replies.push(stanza);
        }
    }

    /// Whether everything written so far ends with a whole stanza.
    pub fn at_boundary(&self) -> bool {
        self.partial.is_empty()
    }

    /// The stream is established. All paths are opened by a lone ping when they are needed, and all
    /// members are checked for ghosts once.
    pub fn link_up(&mut self, now: Now) {
        if self.table.cx.link {
            self.link_down(now);
        }
        self.away = None;
        self.partial = Bytes::new();
        self.table.cx.link = true;
        self.table.cx.link_lost = false;
        self.ghost_checks.open_window(now.mono, self.table.cx.settings.ghost_check_window);
        self.table.each(now.mono, |route, cx| {
            // That there was no link was not the path's fault.
            if route.phase != Phase::Cold {
                route.reset(cx);
            }
            route.check_for_ghosts();
        });
        self.after();
    }

    /// There should be a link from now on, as at a start: that there was none before was nobody's fault.
    pub fn link_expected(&mut self, now: Now) {
        if self.table.cx.link {
            return;
        }
        self.away = Some(now.mono);
        if std::mem::take(&mut self.table.cx.link_lost) {
            self.table.each(now.mono, Route::reset);
        }
        self.after();
    }

    /// The stream is gone. What was queued or not proven is missing, what was transient is lost. Rooms
    /// hear of it only if the link stays away for `suspect_after`.
    pub fn link_down(&mut self, now: Now) {
        self.begin(now);
        if self.table.cx.link {
            self.away = Some(now.mono);
        }
        self.table.cx.link = false;
        self.partial = Bytes::new();
        self.replies = Replies::default();
        self.table.each(now.mono, Route::reset);
        self.after();
    }

    /// From now on these waiting times are in force.
    pub fn set_timers(&mut self, timers: ServiceTimers, now: Now) {
        self.table.cx.settings.timers = timers;
        // Every path works out anew what it waits for.
        self.table.each(now.mono, |_, _| {});
        self.after();
    }

    /// Does what is due.
    pub fn tick(&mut self, now: Now) {
        self.begin(now);
        self.table.tick(now.mono);
        if let Some(away) = self.away
            && !self.table.cx.link_lost
            && now.mono >= away + self.table.cx.settings.timers.suspect_after
        {
            self.table.cx.link_lost = true;
            self.table.each(now.mono, Route::link_lost);
        }
        // A path that has just opened may have ghost checks due.
        self.after();
        self.ghost_check(now.mono);
        self.after();
    }

    /// When [`Egress::tick`] is due.
    pub fn next_deadline(&self) -> Option<Duration> {
        let away = self.away.filter(|_| !self.table.cx.link_lost);
        let lost = away.map(|away| away + self.table.cx.settings.timers.suspect_after);
        let ghost_check = self.ghost_checks.deadline().filter(|_| self.table.cx.link);
        let timer = self.table.timers.first().map(|(at, _)| *at);
        [lost, ghost_check, timer].into_iter().flatten().min()
    }

    /// The next event. As many may wait as there are paths that changed.
    pub fn poll(&mut self) -> Option<Event> {
        self.table.cx.events.pop_front()
    }

    /// The watermarks that rose since the last call, to be written with the next checkpoint: on this path everything up to this
    /// batch has arrived, or was for nobody there.
    ///
    /// Everything up to the batch `current` must have been released before. Paths with nothing outstanding follow it.
    pub fn watermarks(&mut self, current: Batch) -> Vec<(Path, Batch)> {
        let settings = &self.table.cx.settings;
        let (max, on_write) = (settings.watermarks_at_once, injected(settings.breakage.watermark_moved_on_write));
        let mut out = Vec::new();
        let places = self.table.routes.len();
        for step in 0..places {
            let place = (self.next_watermark + step) % places;
            if out.len() >= max {
                self.next_watermark = place;
                return out;
            }
            if let Some(route) = self.table.route(place).filter(|route| route.is_tracked()) {
                out.extend(route.watermark(current, on_write));
                // It may be of no use any more now, and then is to be forgotten in time.
                let used = route.last_used;
                self.table.reschedule(place, used);
            }
        }
        self.next_watermark = 0;
        out
    }

    /// What rooms were told of the path to this domain last; Up if it is not known.
    pub fn state(&self, remote: &str) -> PathState {
        let place = self.table.find(remote);
        let route = place.and_then(|place| self.table.routes.get(place)?.as_ref());
        route.map_or(PathState::Up, |route| route.reported)
    }

    /// The paths that may want a replay: nothing that they have not passed may be forgotten. Those that
    /// only ever carried transient things are not among them.
    pub fn paths(&self) -> impl Iterator<Item = &Path> {
        self.table.routes.iter().flatten().filter(|route| route.is_tracked()).map(|route| &route.path)
    }

    /// Bytes that wait to be written: a broadcast counts once per member.
    pub fn queued_bytes(&self) -> usize {
        self.table.size.written
    }

    /// The memory that they take, as [`Settings::link_budget`] counts it.
    pub fn held_bytes(&self) -> usize {
        self.table.size.held
    }

    /// The domains with so much queued output that rooms should produce no more for them, each with whether its queue can be
    /// written. It cannot while the path waits for the answer to its opening ping.
    pub fn congested_domains(&self) -> impl Iterator<Item = (&str, bool)> + Clone {
        let routes = self.table.congested.iter().filter_map(|place| self.table.routes.get(*place)?.as_ref());
        routes.map(|route| (&*route.path.remote, route.in_ring))
    }

    /// What has happened so far.
    pub fn stats(&self) -> Stats {
        self.table.cx.stats
    }

    /// Before anything that has a time: without a link from the start, the waiting begins with the first call.
    pub(crate) fn begin(&mut self, now: Now) {
        if !self.table.cx.link && self.away.is_none() {
            self.away = Some(now.mono);
        }
    }

    /// After anything: paths touched may want a ghost check, and checks are made if they are asked for.
    pub(crate) fn after(&mut self) {
        for place in std::mem::take(&mut self.table.to_check) {
            self.enlist(place);
        }
        if self.table.cx.settings.check
            && let Err(violation) = invariants::check(self)
        {
            panic!("egress: {violation}");
        }
    }
}
