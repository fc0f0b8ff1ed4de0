//! A summary of each message and subject in the stored log, ordered by time. It exists only while it is in use.
//!
//! The log reports its changes to the index, so a check for a duplicate cannot race with a message that arrives live.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use jid::{BareJid, Jid};
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use warren_model::query::MAX_SCAN_POSITIONS;
use warren_model::{ArchiveRef, LogKind, Query, QueryResult, Retention, Seq, UnixMs};
use warren_xmpp::{Content, ns};

use super::Purpose;
use crate::feature::retract;
use crate::federation::Federation;
use crate::federation::policy::Policy;
use crate::ids::long_form;
use crate::payload::{Message, Payload};
use crate::state::{DecodedRow, RoomInfo};

/// Only this many of the newest entries take part in a recovery. Each needs about 150 bytes.
pub(super) const MAX_ENTRIES: usize = 500_000;
const PAGE_ROWS: usize = 512;
/// How long the index outlasts its last use.
const IDLE_TIME: Duration = Duration::from_mins(2);

/// Stands for a stanza id.
pub(super) type Key = u64;
/// The place of an entry in an order that all sites share: the time at its origin, and then its key.
pub(super) type Point = (UnixMs, Key);

/// The points from the first, inclusively, to the second, exclusively.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Range(pub Point, pub Point);

impl Range {
    /// Has no end, because an entry has the time of its origin, whose clock may have been ahead of all others.
    pub(super) const ALL: Self = Self((UnixMs(0), 0), (UnixMs(u64::MAX), 0));

    /// Includes both times.
    pub(super) fn of_times(first: UnixMs, last: UnixMs) -> Self {
        Self((first, 0), (UnixMs(last.0.saturating_add(1)), 0))
    }

    pub(super) fn union(self, other: Option<Self>) -> Self {
        other.map_or(self, |other| Self(self.0.min(other.0), self.1.max(other.1)))
    }
}

/// How much of an entry is left. It only ever increases.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) enum State {
    Intact,
    /// Retracted or moderated.
    Removed,
    /// The author is gone too.
    Erased,
}

impl State {
    pub(super) fn of(logged: &DecodedRow, message: &Message) -> Self {
        let is_anonymous = logged.row.jid.is_none() && logged.row.nick.is_empty();
        let is_blank = |content: Content| content.find("subject", ns::CLIENT).is_none_or(|it| it.text().is_empty());
        let is_blank_subject =
            logged.row.kind == LogKind::Subject && Content::parse(&message.content).is_ok_and(is_blank);
        if is_anonymous && (message.retracted.is_some() || is_blank_subject) {
            Self::Erased
        } else if message.retracted.is_some() {
            Self::Removed
        } else {
            Self::Intact
        }
    }
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Item {
    pub seq: Seq,
    pub state: State,
    pub kind: LogKind,
    /// The [`site_hash`] of the room that has issued the id.
    pub site: u64,
    /// The [`authored`] hash of the id that the client chose. It identifies a message whose stanza id a site replaced.
    alias: u64,
    pub is_from_upstream: bool,
    pub is_recovered: bool,
}

/// The first 64 bits of the SHA-256 of the parts, each followed by a zero byte.
pub(super) fn hash(parts: &[&[u8]]) -> u64 {
    let digest = parts.iter().fold(Sha256::new(), |sum, part| sum.chain_update(part).chain_update([0])).finalize();
    digest.iter().take(8).fold(0, |sum, byte| sum << 8 | u64::from(*byte))
}

pub(super) fn key_of(id: &str, by: &BareJid) -> Key {
    hash(&[long_form(id, by).as_deref().unwrap_or(id).as_bytes()])
}

pub(super) fn site_hash(room: &BareJid) -> u64 {
    hash(&[room.domain().as_str().as_bytes()])
}

fn authored(id: &str, author: Option<&Jid>) -> u64 {
    let author = author.map(Jid::to_bare);
    hash(&[id.as_bytes(), author.as_ref().map_or("", |author| author.as_str()).as_bytes()])
}

/// The digest and the number of some entries.
pub(super) fn digest<'a>(items: impl Iterator<Item = (&'a Point, &'a Item)>) -> (u64, usize) {
    items.fold((0, 0), |(sum, count), ((_, key), item)| {
        (sum.wrapping_add(key.rotate_left(21 * item.state as u32)), count + 1)
    })
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Phase {
    #[default]
    Absent,
    Scanning {
        after: Seq,
        through: Seq,
    },
    Ready,
}

#[derive(Debug, Default)]
pub(super) struct Index {
    phase: Phase,
    used_at: Duration,
    items: BTreeMap<Point, Item>,
    times: BTreeMap<Key, UnixMs>,
    /// The targets of the logged retractions and moderations, with their authors.
    retractions: BTreeSet<u64>,
    /// The entries that are newer than all before them in the log, apart from recovered ones.
    running_maxima: BTreeMap<UnixMs, Seq>,
    notices: BTreeMap<Seq, UnixMs>,
    /// The lowest position that retention has left.
    pub low: Seq,
    /// The time of the first entry from there on.
    low_at: Option<UnixMs>,
    scanned_rows: u64,
    scanned_bytes: u64,
    /// The oldest entries are left out.
    pub is_partial: bool,
}

impl Index {
    pub(super) fn is_absent(&self) -> bool {
        self.phase == Phase::Absent
    }

    pub(super) fn get(&self, key: Key) -> Option<(Point, Item)> {
        let point = (*self.times.get(&key)?, key);
        Some((point, *self.items.get(&point)?))
    }

    pub(super) fn range(&self, range: Range) -> impl Iterator<Item = (&Point, &Item)> + Clone {
        self.items.range(range.0..range.1.max(range.0))
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = (&Point, &Item)> {
        self.items.iter()
    }

    /// Whether the log has this message under an id that another room has issued.
    pub(super) fn has_alias(&self, time: UnixMs, by: &BareJid, client_id: &str, author: &Jid) -> bool {
        let is_alias = |item: &Item| item.alias == authored(client_id, Some(author)) && item.site != site_hash(by);
        self.range(Range::of_times(time, time)).any(|(_, item)| is_alias(item))
    }

    /// Whether the log has a moderation of the message `id`, or a retraction by its author.
    pub(super) fn has_retraction_of(&self, id: &str, author: Option<&Jid>) -> bool {
        !self.retractions.is_empty() && [None, author].iter().any(|by| self.retractions.contains(&authored(id, *by)))
    }

    /// The position of the first entry that is newer than `time`. A notice does not count if older messages follow it,
    /// as they do after an outage.
    pub(super) fn first_newer(&self, time: UnixMs) -> Option<Seq> {
        let older = self.running_maxima.range(..=time).next_back().map_or(Seq(0), |(_, seq)| *seq);
        let newer = self.running_maxima.range(UnixMs(time.0.saturating_add(1))..).next().map(|(_, seq)| *seq);
        let mut between = self.notices.range(older..newer.unwrap_or(Seq(u64::MAX)));
        between.find(|(_, at)| **at > time).map(|(seq, _)| *seq).or(newer)
    }

    /// The time before which an absent entry may be one that a limit on the size has removed.
    pub(super) fn complete_since(&self, retention: &Retention) -> UnixMs {
        let is_full = retention.max_age.is_none()
            || retention.max_messages.is_some_and(|max| self.scanned_rows >= u64::from(max))
            || retention.max_bytes.is_some_and(|max| self.scanned_bytes >= max / 4);
        match self.items.keys().next() {
            Some((oldest, _)) if self.is_partial => UnixMs(oldest.0.saturating_add(1)),
            _ if self.low > Seq(1) && is_full => self.low_at.unwrap_or_default(),
            _ => UnixMs(0),
        }
    }

    fn add(&mut self, logged: &DecodedRow, info: &RoomInfo) {
        let row = &logged.row;
        let Payload::Message(message) = &logged.payload else { return };
        let state = State::of(logged, message);
        let target = retract::target_of_row(logged);
        // A notice stays on its site.
        if row.kind == LogKind::Message && row.nick.is_empty() && state == State::Intact && target.is_none() {
            self.notices.insert(row.seq, row.at);
            if self.notices.len() > MAX_ENTRIES {
                self.notices.pop_first();
            }
            return;
        }
        let shown_at = row.sent_at.min(row.at);
        if !message.recovered
            && self.running_maxima.last_key_value().is_none_or(|(at, seq)| *at < shown_at && *seq < row.seq)
        {
            self.running_maxima.insert(shown_at, row.seq);
            if self.running_maxima.len() > MAX_ENTRIES {
                self.running_maxima.pop_first();
            }
        }
        if self.retractions.len() < MAX_ENTRIES && (row.jid.is_some() || row.nick.is_empty()) {
            self.retractions.extend(target.map(|id| authored(&id, row.jid.as_ref())));
        }
        let by = message.origin.as_ref().unwrap_or(info.jid());
        let key = key_of(&info.id_of(row), by);
        let time = *self.times.entry(key).or_insert(row.sent_at);
        let item = self.items.entry((time, key)).or_insert_with(|| Item {
            seq: row.seq,
            state,
            kind: row.kind,
            site: site_hash(by),
            alias: authored(message.id.as_deref().unwrap_or_default(), row.jid.as_ref()),
            is_from_upstream: logged.author_peer(info.jid()).is_some_and(|it| Policy::of(info).is_uplink_candidate(it)),
            is_recovered: message.recovered,
        });
        item.state = item.state.max(state);
        if self.items.len() > MAX_ENTRIES
            && let Some(((_, oldest), _)) = self.items.pop_first()
        {
            self.times.remove(&oldest);
            self.is_partial = true;
        }
    }
}

impl Federation<'_> {
    pub(super) fn archive_index(&self) -> &Index {
        &self.room.peer_features.recoveries.index
    }

    /// Returns true if the index is complete and current. Otherwise starts to build it.
    pub(super) fn prepare_index(&mut self) -> bool {
        let index = &mut self.room.peer_features.recoveries.index;
        index.used_at = self.now.mono;
        if index.phase == Phase::Absent {
            index.phase = Phase::Scanning { after: Seq(0), through: self.room.log.head() };
            self.room.log.start_journal();
            let query = Query::Find { room: self.room.info.id(), refs: vec![ArchiveRef::Since(UnixMs(0))] };
            self.read_for_recovery(Purpose::Index, query);
        }
        self.maintain_index();
        self.archive_index().phase == Phase::Ready
    }

    /// Applies the changes of the log, or frees an index that is no longer used.
    pub(super) fn maintain_index(&mut self) {
        let recoveries = &mut self.room.peer_features.recoveries;
        if recoveries.index.phase != Phase::Ready {
            return;
        }
        let expiry = recoveries.index.used_at + IDLE_TIME;
        if expiry <= self.now.mono {
            recoveries.index = Index::default();
            return self.room.log.stop_journal();
        }
        recoveries.wake_at(expiry);
        for logged in self.room.log.take_journal() {
            recoveries.index.add(&logged, &self.room.info);
            if let (Some(id), Payload::Message(Message { origin: Some(by), recovered: false, .. })) =
                (&logged.row.id, &logged.payload)
            {
                let key = key_of(id, by);
                recoveries.has_outdated_refusals |= recoveries.pulls.values().any(|pull| pull.has_refused(key));
            }
        }
    }

    pub(super) fn on_index_read(&mut self, answer: QueryResult) {
        let index = &mut self.room.peer_features.recoveries.index;
        let Phase::Scanning { mut after, through } = index.phase else { return };
        match answer {
            QueryResult::Positions(found) => {
                index.low = found.first().copied().flatten().unwrap_or_default();
                after = Seq(index.low.0.saturating_sub(1));
            }
            QueryResult::Log(rows) => {
                after = rows.last().map_or(Seq(after.0 + MAX_SCAN_POSITIONS), |row| row.seq);
                for logged in rows.into_iter().filter_map(DecodedRow::decode) {
                    index.low_at.get_or_insert(logged.row.sent_at);
                    index.scanned_rows += 1;
                    index.scanned_bytes += logged.row.payload.len() as u64;
                    index.add(&logged, &self.room.info);
                }
            }
            _ => {}
        }
        if after < through {
            index.phase = Phase::Scanning { after, through };
            return self.read_archive(Purpose::Index, after.next(), through, PAGE_ROWS);
        }
        index.phase = Phase::Ready;
        // Retention spares the subject.
        if let Some(subject) = self.room.log.subject().filter(|subject| subject.row.seq < index.low) {
            index.add(subject, &self.room.info);
        }
    }
}
