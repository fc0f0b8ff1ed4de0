//! Announces recovered messages: in one notice to the occupants, and to each peer, which then pulls what it lacks.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use jid::BareJid;
use serde::{Deserialize, Serialize};
use warren_federation::archive::{Range, Signal};
use warren_federation::{Record, Version};
use warren_model::UnixMs;
use warren_model::backoff::Backoff;

use super::Repair;
use crate::notice::{self, Fact, NoticeKind, Wording};

/// Sources that finish within this time of each other share an announcement.
const QUIET_TIME: Duration = Duration::from_secs(5);
/// A source that has stalled delays the announcement for this long.
const STALLED_TIME: Duration = Duration::from_mins(10);
/// Peers that connect within this time are told.
const LIFETIME: Duration = Duration::from_hours(180 * 24);
/// The attempts in one connection.
const MAX_ATTEMPTS: u32 = 8;

#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Announcer {
    unannounced: Option<Batch>,
    /// Covers all announced changes.
    range: Option<Range>,
    version: Version,
    /// The peers that know of this version.
    informed: BTreeSet<BareJid>,
    #[serde(skip)]
    attempts: BTreeMap<BareJid, (Duration, Backoff)>,
    #[serde(skip)]
    changed_at: Option<Duration>,
    #[serde(skip)]
    is_unsaved: bool,
}

#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Batch {
    /// This site has lost data, and so cannot tell what it had passed on.
    follows_loss: bool,
    sources: BTreeSet<BareJid>,
    messages: u64,
    first: UnixMs,
    last: UnixMs,
}

impl Record for Announcer {
    const KIND: &str = "recovered";
}

impl Announcer {
    pub(super) fn is_empty(&self) -> bool {
        self.unannounced.is_none() && self.range.is_none()
    }

    pub(super) fn is_busy(&self) -> bool {
        self.unannounced.is_some() || self.attempts.values().any(|(_, backoff)| backoff.attempts() < MAX_ATTEMPTS)
    }

    pub(super) fn retry(&mut self, peer: &BareJid) {
        self.attempts.remove(peer);
    }
}

impl Repair<'_> {
    /// Records that an entry with this time was added or removed. `messages` is what the notice counts.
    pub(super) fn note_recovered(&mut self, source: &BareJid, time: UnixMs, messages: u64) {
        let batch = self.schedule_recovery_announcement(source);
        batch.messages += messages;
        batch.first = batch.first.min(time);
        batch.last = batch.last.max(time);
    }

    /// Schedules an announcement.
    pub(super) fn schedule_recovery_announcement(&mut self, source: &BareJid) -> &mut Batch {
        let announcer = &mut self.room.peer_features.repairs.announcer;
        announcer.changed_at = Some(self.now.mono);
        announcer.is_unsaved = true;
        let batch = announcer.unannounced.get_or_insert_with(|| Batch { first: UnixMs(u64::MAX), ..Batch::default() });
        batch.sources.insert(source.clone());
        batch.follows_loss |= self.room.info.site().recovery.is_some();
        batch
    }

    /// Makes every peer compare its whole archive with this room's.
    pub(in crate::federation) fn announce_archive(&mut self) {
        self.announce_recovered(Batch { last: self.now.wall, ..Batch::default() });
    }

    pub(super) fn handle_noted_change(&mut self, peer: &BareJid, version: Version) {
        let announcer = &mut self.room.peer_features.repairs.announcer;
        if version == announcer.version && announcer.attempts.remove(peer).is_some() {
            announcer.informed.retain(|other| self.room.federation.is_peer(other));
            announcer.informed.insert(peer.clone());
            announcer.is_unsaved = true;
        }
    }

    pub(super) fn announce_due_changes(&mut self) {
        let repairs = &mut self.room.peer_features.repairs;
        if let Some(batch) = &repairs.announcer.unannounced {
            let is_running =
                batch.sources.iter().filter_map(|source| repairs.pulls.get(source)).any(super::Pull::is_busy);
            let due = *repairs.announcer.changed_at.get_or_insert(self.now.mono)
                + if is_running { STALLED_TIME } else { QUIET_TIME };
            if due > self.now.mono {
                repairs.wake_at(due);
            } else if let Some(batch) = repairs.announcer.unannounced.take() {
                self.announce_recovered(batch);
            }
        }
        self.inform_peers_of_recovery();
        let announcer = &mut self.room.peer_features.repairs.announcer;
        if std::mem::take(&mut announcer.is_unsaved) {
            announcer.save(self.room.info.jid(), &mut self.room.outbox);
        }
    }

    fn announce_recovered(&mut self, batch: Batch) {
        let Batch { mut sources, messages, first, last, follows_loss } = batch;
        if messages > 0 {
            let sites: Vec<_> = sources.iter().map(|source| source.domain().as_str()).collect();
            let text = format!(
                "Recovered {} from {}, written {}. See the room's history.",
                notice::count_messages(messages),
                notice::site_list(sites.iter().copied()).unwrap_or_default(),
                notice::period(first, last, self.now.wall),
            );
            let wording = Wording::new(&text, Fact::new("recovered").sites(&sites).messages(messages));
            notice::post(
                self.room,
                NoticeKind::Recovered,
                None,
                wording.with(Fact::new("written").start(first).end(last)),
            );
        }
        // A pull would bypass the consent of a conversation's recipient.
        if self.room.federation.conversation.is_some() {
            self.repairs().announcer.is_unsaved = true;
            return;
        }
        let range = if follows_loss {
            Range::of_times(UnixMs(0), last.max(self.now.wall.minus(QUIET_TIME)))
        } else {
            Range::of_times(first, last)
        };
        let announcer = &mut self.room.peer_features.repairs.announcer;
        // A sole source has nothing to learn, unless the lost room was its upstream room.
        let may_be_behind = follows_loss && !sources.iter().all(|source| self.room.federation.has_uplink_to(source));
        if may_be_behind || sources.len() > 1 || announcer.range.is_some() && !sources.is_subset(&announcer.informed) {
            sources.clear();
        }
        *announcer = Announcer {
            range: Some(range.union(announcer.range)),
            version: announcer.version.next(self.now.wall),
            informed: sources,
            is_unsaved: true,
            ..Announcer::default()
        };
    }

    fn inform_peers_of_recovery(&mut self) {
        let announcer = &mut self.room.peer_features.repairs.announcer;
        let Some(range) = announcer.range else { return };
        let version = announcer.version;
        if self.now.wall.since(UnixMs(version.0)) > LIFETIME {
            return announcer.attempts.clear();
        }
        let state = &self.room.federation;
        let uninformed = state.peers().filter(|peer| !announcer.informed.contains(*peer));
        let peers: Vec<_> = uninformed.filter(|peer| state.is_up(peer) && state.is_warren(peer)).cloned().collect();
        for peer in peers {
            let retry = self.policy().peer_timers(&peer).retry;
            let repairs = &mut self.room.peer_features.repairs;
            let (due, backoff) = repairs.announcer.attempts.entry(peer.clone()).or_default();
            // The signal would wait behind the backlog.
            if backoff.attempts() >= MAX_ATTEMPTS || self.room.delivery.is_syncing(&peer) {
                continue;
            }
            let is_due = *due <= self.now.mono;
            if is_due {
                *due = self.now.mono + backoff.advance(retry, LIFETIME);
            }
            let next = *due;
            repairs.wake_at(next);
            if is_due {
                self.send_archive_signal(&peer, &Signal::Changed(version, range));
            }
        }
    }
}
