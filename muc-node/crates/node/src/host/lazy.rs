//! Buffers *lazy rows*: low-priority store rows, such as an occupant's status. Output does not wait for them to be
//! committed. They are merged by key and written after a short delay. If the room is reloaded first, they are applied
//! on top of the stored rows.

use std::collections::BTreeMap;
use std::time::Duration;

use jid::{BareJid, Jid};
use warren_model::files::FileId;
use warren_model::{RoomRows, Row, Seq};

/// Identifies the stored row that a [`Row`] overwrites.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Key {
    Room,
    Vcard,
    Session(Jid, Box<str>),
    Affiliation(BareJid),
    Peering(BareJid),
    Record(Box<str>),
    Log(Seq),
    Foreign(BareJid, Box<str>, u64),
    Delivered(Box<str>),
    File(FileId),
    Digest(Seq),
}

fn key(row: &Row) -> Key {
    match row {
        Row::Room(_) | Row::RoomGone | Row::Tombstone(_) => Key::Room,
        Row::Vcard(_) => Key::Vcard,
        Row::Occupant(row) => Key::Session(row.jid.clone(), row.nick.clone()),
        Row::OccupantGone { jid, nick } | Row::Presence { jid, nick, .. } => Key::Session(jid.clone(), nick.clone()),
        Row::Affiliation(row) => Key::Affiliation(row.jid.clone()),
        Row::AffiliationGone(jid) => Key::Affiliation(jid.clone()),
        Row::Peering(row) => Key::Peering(row.peer.clone()),
        Row::PeeringGone(peer) => Key::Peering(peer.clone()),
        Row::Record(row) => Key::Record(row.key.clone()),
        Row::RecordGone(key) => Key::Record(key.clone()),
        Row::Log(row) | Row::UpsertLog(row) => Key::Log(row.seq),
        Row::FmucKey(row) => Key::Foreign(row.origin.clone(), row.id.clone(), row.digest),
        Row::Delivered(remote) => Key::Delivered(remote.clone()),
        Row::File(id, _) => Key::File(*id),
        Row::Digest(row) => Key::Digest(row.first),
    }
}

/// A low-priority store row that is not durable yet. Output does not wait for its commit.
#[derive(Clone, Debug)]
pub(super) struct LazyRow {
    pub row: Row,
    /// Whether a write with this row has already failed once. When a write fails, the room's later writes fail
    /// automatically, and those failures do not set this flag.
    pub failed_before: bool,
}

/// The buffered lazy rows of one room. Only the latest row of each key is kept.
#[derive(Debug, Default)]
pub(super) struct Lazy {
    rows: BTreeMap<Key, LazyRow>,
    since: Option<Duration>,
}

impl Lazy {
    pub(super) fn is_empty(&self) -> bool {
        self.rows.is_empty()
    }

    /// When the buffer must be written, given a maximum delay of `limit`.
    pub(super) fn deadline(&self, limit: Duration) -> Option<Duration> {
        self.since.map(|since| since.saturating_add(limit))
    }

    pub(super) fn put(&mut self, row: Row, now: Duration) {
        self.since.get_or_insert(now);
        self.rows.insert(key(&row), LazyRow { row, failed_before: false });
    }

    /// Returns the rows of failed writes to the buffer. `rows` must be in the order of those writes. If several rows
    /// have the same key, the one that the room produced last is kept.
    pub(super) fn put_back(&mut self, rows: impl IntoIterator<Item = LazyRow>, now: Duration) {
        let mut old: BTreeMap<Key, LazyRow> = rows.into_iter().map(|lazy| (key(&lazy.row), lazy)).collect();
        old.append(&mut self.rows);
        self.rows = old;
        self.since = (!self.rows.is_empty()).then(|| self.since.unwrap_or(now));
    }

    pub(super) fn take(&mut self) -> Vec<LazyRow> {
        self.since = None;
        std::mem::take(&mut self.rows).into_values().collect()
    }

    /// Applies the buffered rows to the stored state of a room that is being reloaded.
    pub(super) fn overlay(&self, rows: &mut RoomRows) {
        for lazy in self.rows.values() {
            match &lazy.row {
                Row::Presence { jid, nick, presence } => {
                    let mut occupants = rows.occupants.iter_mut();
                    if let Some(occupant) = occupants.find(|row| row.jid == *jid && row.nick == *nick) {
                        occupant.presence.clone_from(presence);
                    }
                }
                Row::Delivered(remote) => rows.undelivered.retain(|row| row.remote != *remote),
                _ => {}
            }
        }
    }
}
