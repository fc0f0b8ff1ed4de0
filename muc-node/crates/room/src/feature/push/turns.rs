//! Rings a phone once, although each of the room's equal sites has it.
//!
//! The connected sites have an order. Each waits for those before it, and rings only for what their entries do not cover.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use jid::BareJid;
use warren_alerts::Id;
use warren_model::notification::pause_after;
use warren_model::{Group, UnixMs};

use super::audience::Readers;
use crate::state::RoomInfo;

/// The time in which one site pages, and its entry reaches the next.
const TURN: Duration = Duration::from_secs(5);
/// Another site's page can make that site pause for up to this long afterwards.
const PACING_MEMORY: Duration = Duration::from_secs(90);
const MAX_REMEMBERED: usize = 256;

/// A digest that is equal on all sites, and differs between rooms.
pub(super) fn in_room(info: &RoomInfo, name: &str) -> Id {
    Id::of(&[info.jid().node().map_or("", |localpart| localpart.as_str()), name])
}

/// The accounts whose ntfy topic the room's equal sites have too. A phone's id derives from that secret.
pub(super) struct Phones<'a> {
    info: &'a RoomInfo,
    topics: BTreeMap<&'a BareJid, u64>,
}

impl<'a> Phones<'a> {
    pub(super) fn of(info: &'a RoomInfo) -> Self {
        let groups = info.site().groups.iter().filter(|_| info.config().has_equal_sites());
        Self { info, topics: groups.flat_map(|groups| groups.shared_topics()).collect() }
    }

    pub(super) fn get(&self, user: &BareJid) -> Option<Id> {
        self.topics.get(user).map(|topic| in_room(self.info, &topic.to_string()))
    }

    /// Whether a topic of this user would be one that the groups do not list yet, and that the equal sites may have too.
    pub(super) fn may_be_unlisted(&self, user: &BareJid) -> bool {
        let is_local = self.info.site().groups.iter().any(|groups| groups.members(&Group::LocalTopic).contains(user));
        self.info.config().has_equal_sites() && !is_local && !self.topics.contains_key(user)
    }
}

#[derive(Debug, Default)]
pub(super) struct Turns {
    /// When this site first requested the pages that were due up to each time. A reminder can be later than its `due`.
    requested_at: BTreeMap<UnixMs, Duration>,
    /// The arrival of the other sites' recent pages, and the number of their alerts.
    recent: VecDeque<(Duration, u64)>,
    /// When a backlog has last brought an alert.
    backlog_at: Option<Duration>,
}

impl Turns {
    pub(super) fn note_request(&mut self, until: UnixMs, now: Duration) {
        self.requested_at.entry(until).or_insert(now);
        if self.requested_at.len() > MAX_REMEMBERED {
            self.requested_at.pop_first();
        }
    }

    pub(super) fn note_other_page(&mut self, alerts: u64, now: Duration) {
        if self.recent.len() == MAX_REMEMBERED {
            self.recent.pop_front();
        }
        self.recent.push_back((now, alerts));
    }

    pub(super) fn note_backlog(&mut self, now: Duration) {
        self.backlog_at = Some(now);
    }

    /// How much longer this site waits with a page that fell due at `due`, and that it has not owed before `since`.
    pub(super) fn wait(&self, due: UnixMs, since: Duration, readers: Readers<'_>) -> Duration {
        let now = readers.view.now.mono;
        let start = self.requested_at.range(due..).next().map_or(now, |(_, at)| *at).max(since);
        let rank = readers.rank();
        if rank == 0 {
            // In a backlog, the entries of the others' pages follow their alert. This wait ends before the next turn.
            let follows_backlog = self.backlog_at.is_some_and(|at| now < at + TURN);
            return if follows_backlog { (start + TURN / 2).saturating_sub(now) } else { Duration::ZERO };
        }
        // In a storm, the site whose turn it is paces its pages.
        let recent = self.recent.iter().filter(|(at, _)| now < *at + PACING_MEMORY);
        let pause = pause_after(recent.map(|(_, alerts)| *alerts).fold(0, u64::saturating_add));
        (start + pause + TURN * rank).saturating_sub(now)
    }
}
