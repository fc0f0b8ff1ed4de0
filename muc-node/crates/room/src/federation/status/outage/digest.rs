//! Combines the notices of a room with many sites, in which some site is always going offline or returning.

use std::collections::BTreeMap;
use std::time::Duration;

use jid::BareJid;
use serde::{Deserialize, Serialize};
use warren_federation::Record;
use warren_federation::outage::{Announcement, GATHER_PERIOD, LateMessages, Opening};
use warren_model::{Now, RecordRow};

use super::text;
use crate::notice::{self, NoticeKind};
use crate::room::Room;

const MIN_INTERVAL: Duration = Duration::from_mins(5);
/// A digest of this many sites is posted at once, which bounds its record.
const MAX_SITES: usize = 1000;

/// The latest news about a site.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Change {
    Unreachable,
    Unstable,
    Restored,
    Late,
    Closed,
}

/// The news that awaits the next digest. It is committed together with the episodes from which it comes.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct News {
    pub sites: BTreeMap<Box<str>, Change>,
    pub late: Option<LateMessages>,
}

impl Record for News {
    const KIND: &str = "digest";
}

/// Collects news, and posts it as one notice. The times are monotonic.
#[derive(Debug, Default)]
pub(super) struct Digest {
    news: News,
    has_unsaved_news: bool,
    due: Option<Duration>,
    not_before: Duration,
}

impl Digest {
    pub(super) fn restore(rows: &[RecordRow]) -> Self {
        Self { news: News::restore_one(rows).unwrap_or_default(), ..Self::default() }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.news.sites.is_empty()
    }

    pub(super) fn deadline(&self) -> Option<Duration> {
        self.due
    }

    pub(super) fn add(&mut self, remote: &BareJid, announcement: Announcement) {
        let (change, late) = match announcement {
            Announcement::Down(..) => (Change::Unreachable, None),
            Announcement::Delayed | Announcement::Unstable => (Change::Unstable, None),
            Announcement::Ended(None | Some(Opening::Delayed), late) => (Change::Late, late),
            Announcement::Ended(Some(_), late) => (Change::Restored, late),
        };
        self.record(remote, change, late);
    }

    pub(super) fn record(&mut self, remote: &BareJid, change: Change, late: Option<LateMessages>) {
        self.news.sites.insert(remote.domain().as_str().into(), change);
        self.news.late = self.news.late.into_iter().chain(late).reduce(LateMessages::merge);
        self.has_unsaved_news = true;
    }

    /// Posts the news if it is due, and otherwise stores it.
    pub(super) fn flush(&mut self, room: &mut Room, now: Now) {
        if self.is_empty() {
            return;
        }
        let due = *self.due.get_or_insert(self.not_before.max(now.mono + GATHER_PERIOD));
        if due <= now.mono || self.news.sites.len() >= MAX_SITES {
            if room.info.config().announces_outages() {
                notice::post(room, NoticeKind::Sites, None, text::digest(&self.news, now.wall));
            }
            News::delete(room.info.jid(), &mut room.outbox);
            *self = Self { not_before: now.mono + MIN_INTERVAL, ..Self::default() };
        } else if std::mem::take(&mut self.has_unsaved_news) {
            self.news.save(room.info.jid(), &mut room.outbox);
        }
    }
}
