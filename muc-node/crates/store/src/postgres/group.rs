//! Merges the work items of a group commit so that they need few statements. Performs no I/O.
//!
//! One statement per row would cost the server more than the rows themselves, so rows of the same kind are sent as
//! arrays (`unnest`). The result must be the same as applying the items in order:
//!
//! - The changes are split into segments. A [`Segment`] first writes and destroys rooms in order, then trims their
//!   logs, and then writes the rows that belong to them, such as occupants and log entries.
//! - Within a segment, each key (a session, an affiliation, …) is changed once, and the last change wins.
//! - A new segment starts wherever merging would change the result. For example, a room's own row may be written after
//!   rows that belong to the room. Or a session may be written and then deleted: the write cannot be dropped, because
//!   it must fail if the room does not exist.

use std::collections::{BTreeMap, BTreeSet};

use jid::BareJid;
use sha2::{Digest, Sha256};
use warren_model::files::{FileChange, FileId};
use warren_model::query::DeletedTimes;
use warren_model::recovery::RecoveryRecord;
use warren_model::{
    AffiliationRow, Ban, Batch, Epoch, FmucKeyRow, Lane, LogRow, Object, ObjectName, OccupantRow, Path, PeeringRow,
    RecordRow, RoomId, RoomRow, RoomWrite, Routed, Row, Seq, Shard,
};

use crate::types::Spans;
use crate::{Incarnation, VisitRun, Work};

/// Consecutive changes that can be merged into one set of statements.
#[derive(Default)]
pub struct Segment<'a> {
    /// Changes to the rooms themselves, in order.
    pub rooms: Vec<RoomChange<'a>>,
    /// Retention trims, as the fields `room`, `log`, `keys` and `newest` of [`Work::Trim`].
    pub trims: Vec<(RoomId, Seq, Seq, DeletedTimes)>,
    /// The joins and leaves that expire, after the trims.
    pub expired_visits: Vec<(RoomId, &'a [VisitRun])>,
    /// Rooms that must exist after `rooms` is applied.
    pub required_rooms: BTreeSet<RoomId>,
    /// Keyed by room, JID and nickname.
    pub occupants: BTreeMap<(RoomId, &'a str, &'a str), Change<&'a OccupantRow>>,
    /// Updates of only the presence, for sessions that are not in `occupants`.
    pub presences: BTreeMap<(RoomId, &'a str, &'a str), &'a [u8]>,
    /// Keyed by room and JID.
    pub affiliations: BTreeMap<(RoomId, &'a str), Change<&'a AffiliationRow>>,
    /// Keyed by room and peer.
    pub peerings: BTreeMap<(RoomId, &'a str), Change<&'a PeeringRow>>,
    /// Keyed by room and the record's key.
    pub records: BTreeMap<(RoomId, &'a str), Change<&'a RecordRow>>,
    /// Appended log rows, in order.
    pub log: Vec<(RoomId, &'a LogRow)>,
    /// Log rows that replace any existing row at their position.
    pub past: BTreeMap<(RoomId, Seq), &'a LogRow>,
    /// Changes to files, in order. They follow the log rows.
    pub files: Vec<(RoomId, &'a FileId, &'a FileChange)>,
    /// Message ids from other sites, keyed by room, [`fmuc_key`] and message digest. The first write wins.
    pub keys: BTreeMap<(RoomId, Key, u64), &'a FmucKeyRow>,
    /// The rows to delete from the `undelivered` table, each given as a room and a remote domain.
    pub delivered: Vec<(RoomId, &'a str)>,
    /// The highest sequence number of a forwarded stanza, keyed by destination room and forwarding node. It is stored
    /// to detect duplicates.
    pub routed: BTreeMap<(RoomId, Incarnation), u64>,
    /// For each node's sequence of commits (lane) and each remote domain, the last commit whose log entries that domain
    /// has received.
    pub watermarks: BTreeMap<(Lane, &'a Path), Batch>,
    /// Configuration objects, keyed by name.
    pub objects: BTreeMap<&'a ObjectName, Change<&'a Object>>,
    /// The recoveries, in the order of their writes.
    pub recoveries: Vec<&'a RecoveryRecord>,
    /// The bans that apply to all rooms, keyed by address.
    pub service_bans: BTreeMap<&'a BareJid, Change<&'a Ban>>,
    touched: BTreeSet<RoomId>,
}

/// A change to a room itself.
pub enum RoomChange<'a> {
    /// The room is inserted or replaced.
    Write(Shard, &'a RoomRow),
    /// The room is destroyed.
    Destroy(RoomId),
    /// Another bounded portion of the destroyed room's rows is deleted.
    Purge(RoomId),
    /// The destroyed room's address is reserved, so that users cannot immediately recreate it.
    Tombstone(Shard, &'a warren_model::rows::Tombstone),
    /// The room's vCard is replaced.
    Vcard(RoomId, &'a [u8]),
    /// A digest of the room's log is inserted or replaced.
    Digest(RoomId, &'a warren_model::digest::DigestRow),
}

/// The final change to one key.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Change<T> {
    /// The row is inserted or replaced.
    Write(T),
    /// The row is deleted.
    Delete,
}

/// A 128-bit digest that replaces long texts in a key, because PostgreSQL limits index entries to 2.7 kB.
pub type Key = [u8; 16];

fn digest(parts: [&str; 2]) -> Key {
    let mut hash = Sha256::new();
    // The separator is not valid UTF-8, so no part can contain it.
    for part in parts {
        hash.update(part);
        hash.update([0xff]);
    }
    let mut key = Key::default();
    key.copy_from_slice(&hash.finalize()[..16]);
    key
}

/// Returns the index key of a session.
pub fn session_key(jid: &str, nick: &str) -> Key {
    digest([jid, nick])
}

/// Returns the index key for a message id that the room `origin` on another site issued. [`FmucKeyRow::digest`] is not
/// included, because it is a separate column of the primary key.
pub fn fmuc_key(origin: &str, id: &str) -> Key {
    digest([origin, id])
}

/// A group commit, split into segments.
#[derive(Default)]
pub struct Group<'a> {
    /// The segments, in execution order.
    pub segments: Vec<Segment<'a>>,
    /// For each room, the range of log positions that this commit writes.
    pub spans: Spans,
    /// The shards that the writing node must own, each with the ownership epoch that the node believes to be current.
    pub shards: BTreeSet<(Shard, Epoch)>,
    /// The lowest epoch in `shards`.
    pub epoch: Option<Epoch>,
}

impl<'a> Group<'a> {
    /// Merges items that have passed [`Work::check`].
    pub fn from_items(items: &'a [Work]) -> Self {
        let mut group = Self::default();
        for work in items {
            group.add(work);
        }
        group
    }

    fn segment(&mut self) -> &mut Segment<'a> {
        if self.segments.is_empty() {
            self.segments.push(Segment::default());
        }
        let last = self.segments.len() - 1;
        &mut self.segments[last]
    }

    fn add(&mut self, work: &'a Work) {
        if let Some((_, shard, epoch)) = work.required_ownership() {
            self.shards.insert((shard, epoch));
            self.epoch = Some(self.epoch.map_or(epoch, |least| least.min(epoch)));
        }
        match work {
            Work::Room(RoomWrite { room, shard, rows, .. }) => {
                for row in rows {
                    if self.segment().must_end_before(*room, row) {
                        self.segments.push(Segment::default());
                    }
                    if let Row::Log(l) = row {
                        self.spans.extend(*room, l.seq);
                    }
                    self.segment().add(*room, *shard, row);
                }
                if let Some(routed) = work.routed_to_store() {
                    self.segment().add_routed(*room, routed);
                }
            }
            Work::Trim { room, log, keys, newest, .. } => {
                if self.segment().touched.contains(room) {
                    self.segments.push(Segment::default());
                }
                self.segment().trims.push((*room, *log, *keys, *newest));
                self.segment().touched.insert(*room);
            }
            Work::ExpireVisits { room, runs, .. } => {
                if self.segment().touched.contains(room) {
                    self.segments.push(Segment::default());
                }
                self.segment().expired_visits.push((*room, runs));
                self.segment().touched.insert(*room);
            }
            Work::Purge { room } => self.segment().rooms.push(RoomChange::Purge(*room)),
            Work::Watermark { lane, path, batch } => {
                let mark = self.segment().watermarks.entry((*lane, path)).or_default();
                *mark = (*mark).max(*batch);
            }
            Work::Object { object, .. } => {
                self.segment().objects.insert(&object.name, Change::Write(object));
            }
            Work::ObjectGone { name, .. } => {
                self.segment().objects.insert(name, Change::Delete);
            }
            Work::Recovery { record, .. } => self.segment().recoveries.push(record),
            Work::ServiceBan { ban, .. } => {
                self.segment().service_bans.insert(&ban.jid, Change::Write(ban));
            }
            Work::ServiceBanGone { jid, .. } => {
                self.segment().service_bans.insert(jid, Change::Delete);
            }
        }
    }
}

impl<'a> Segment<'a> {
    fn must_end_before(&self, room: RoomId, row: &Row) -> bool {
        let written = |change: Option<bool>| change == Some(true);
        match row {
            Row::Room(_) | Row::RoomGone | Row::Digest(_) => self.touched.contains(&room),
            Row::OccupantGone { jid, nick } => {
                let key = (room, jid.as_str(), &**nick);
                written(self.occupants.get(&key).map(Change::is_write))
            }
            // A session's row and an update of its presence go into separate segments, which preserves their order.
            Row::Presence { jid, nick, .. } => self.occupants.contains_key(&(room, jid.as_str(), &**nick)),
            Row::Occupant(o) => self.presences.contains_key(&(room, o.jid.as_str(), &*o.nick)),
            Row::AffiliationGone(jid) => written(self.affiliations.get(&(room, jid.as_str())).map(Change::is_write)),
            Row::PeeringGone(peer) => written(self.peerings.get(&(room, peer.as_str())).map(Change::is_write)),
            Row::RecordGone(key) => written(self.records.get(&(room, &**key)).map(Change::is_write)),
            Row::Log(l) => self.past.contains_key(&(room, l.seq)),
            // Replacing an entry ends the files that it has by then.
            Row::UpsertLog(_) => self.files.iter().any(|(changed, ..)| *changed == room),
            Row::Vcard(_)
            | Row::Tombstone(_)
            | Row::Affiliation(_)
            | Row::Peering(_)
            | Row::Record(_)
            | Row::File(..)
            | Row::FmucKey(_)
            | Row::Delivered(_) => false,
        }
    }

    fn add(&mut self, room: RoomId, shard: Shard, row: &'a Row) {
        match row {
            Row::Room(r) => return self.rooms.push(RoomChange::Write(shard, r)),
            Row::RoomGone => return self.rooms.push(RoomChange::Destroy(room)),
            Row::Tombstone(tombstone) => return self.rooms.push(RoomChange::Tombstone(shard, tombstone)),
            Row::Vcard(vcard) => return self.rooms.push(RoomChange::Vcard(room, vcard)),
            Row::Digest(digest) => return self.rooms.push(RoomChange::Digest(room, digest)),
            Row::Occupant(o) => {
                self.occupants.insert((room, o.jid.as_str(), &o.nick), Change::Write(o));
            }
            Row::OccupantGone { jid, nick } => {
                let key = (room, jid.as_str(), &**nick);
                self.presences.remove(&key);
                self.occupants.insert(key, Change::Delete);
            }
            Row::Presence { jid, nick, presence } => {
                self.presences.insert((room, jid.as_str(), nick), presence);
            }
            Row::Affiliation(a) => {
                self.affiliations.insert((room, a.jid.as_str()), Change::Write(a));
            }
            Row::AffiliationGone(jid) => {
                self.affiliations.insert((room, jid.as_str()), Change::Delete);
            }
            Row::Peering(p) => {
                self.peerings.insert((room, p.peer.as_str()), Change::Write(p));
            }
            Row::PeeringGone(peer) => {
                self.peerings.insert((room, peer.as_str()), Change::Delete);
            }
            Row::Record(r) => {
                self.records.insert((room, &r.key), Change::Write(r));
            }
            Row::RecordGone(key) => {
                self.records.insert((room, key), Change::Delete);
            }
            Row::Log(l) => self.log.push((room, l)),
            Row::UpsertLog(l) => {
                self.past.insert((room, l.seq), l);
            }
            Row::FmucKey(k) => {
                self.keys.entry((room, fmuc_key(k.origin.as_str(), &k.id), k.digest)).or_insert(k);
            }
            Row::File(id, change) => self.files.push((room, id, change)),
            Row::Delivered(remote) => self.delivered.push((room, remote)),
        }
        self.touched.insert(room);
        let requires_room = matches!(
            row,
            Row::Occupant(_)
                | Row::Affiliation(_)
                | Row::Peering(_)
                | Row::Record(_)
                | Row::Log(_)
                | Row::UpsertLog(_)
                | Row::FmucKey(_)
        );
        if requires_room {
            self.required_rooms.insert(room);
        }
    }
}

impl Segment<'_> {
    /// Records the sequence number of a stanza that another node forwarded to `room`, so that a resent copy can be
    /// detected. Call it after adding the rows that the stanza caused.
    fn add_routed(&mut self, room: RoomId, routed: Routed) {
        let highest = self.routed.entry((room, routed.source)).or_default();
        *highest = (*highest).max(routed.n);
        self.touched.insert(room);
        self.required_rooms.insert(room);
    }
}

impl<T> Change<T> {
    fn is_write(&self) -> bool {
        matches!(self, Self::Write(_))
    }
}
