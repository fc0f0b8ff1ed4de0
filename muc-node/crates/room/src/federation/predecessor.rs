//! What a room knows about the destroyed rooms at its address, whose messages other sites may still have.
//!
//! No two clocks are compared. A copy belongs to a destroyed room if it follows that room's session. A declared room
//! follows none, so its messages are recognised by their keys. The tombstone carries both to the next room.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use warren_federation::archive::{Key, key_of};
use warren_federation::sharing::MAX_REPLACED_SESSIONS;
use warren_federation::{Record, Version};
use warren_model::query::MAX_FOREIGN_IDS;
use warren_model::rows::Tombstone;
use warren_model::{Seq, UnixMs};

use crate::room::Room;

/// Beyond this, the keys of the earlier destructions give way to the horizon.
const MAX_KEYS: usize = 4 * MAX_FOREIGN_IDS;

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Predecessor {
    /// The sessions by which copies know the destroyed rooms, newest first.
    pub sessions: Vec<String>,
    /// The sorted keys of their latest messages.
    keys: Vec<Key>,
    /// `keys` may lack a message from before this time, so a comparison takes none of those.
    #[serde(rename = "destroyed_at")]
    pub horizon: UnixMs,
    /// The horizon that would apply without any keys.
    end: UnixMs,
    /// For a withdrawn copy: the version that its relay had from the source.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub relayed: Option<Version>,
}

impl Record for Predecessor {
    const KIND: &str = "predecessor";
}

impl Predecessor {
    /// Returns `None` if no room has existed at the tombstone's address.
    pub(super) fn of(tombstone: &Tombstone) -> Option<Self> {
        let stored = tombstone.remains.as_ref().and_then(|remains| ciborium::from_reader(&remains[..]).ok());
        let time = tombstone.destroyed_at;
        stored.or_else(|| tombstone.follows_room().then(|| Self { horizon: time, end: time, ..Self::default() }))
    }

    pub(super) fn had(&self, key: Key) -> bool {
        self.keys.binary_search(&key).is_ok()
    }
}

/// The value of [`Tombstone::remains`] for a room that is being destroyed.
pub(crate) fn remains_of(room: &Room) -> Vec<u8> {
    let Room { info, log, federation: state, .. } = room;
    let earlier = state.predecessor.clone().unwrap_or_default();
    let end = log.last_at().plus(Duration::from_millis(1));

    // The room knows the keys of all entries after this position without reading its log.
    let start = state
        .lineage
        .start()
        .map_or(log.head(), |start| start.max(Seq(log.head().0.saturating_sub(MAX_FOREIGN_IDS as u64))));
    let history = log.history().iter().map(|logged| (logged.row.seq, logged.row.at));
    let times = state.seen.arrivals().map(|(_, seq, at)| (seq, at)).chain(history);
    let first_covered = times.filter(|(seq, _)| *seq > start).map(|(_, at)| at).min();
    let horizon = if start == Seq(0) { earlier.horizon } else { first_covered.unwrap_or(end).max(earlier.horizon) };

    let positions = (start.0 + 1..=log.head().0).map(Seq);
    let own = positions.filter_map(|seq| Some(info.keys().encode(state.lineage.epoch_at(seq)?, seq)));
    let foreign = state.seen.iter().map(|(id, entry)| (id, &entry.origin)).chain(state.early.arrived_ids());
    let mut keys: Vec<_> = own
        .map(|id| key_of(&id, info.jid()))
        .chain(foreign.map(|(id, origin)| key_of(id, origin)))
        .chain(state.recovered.keys())
        .take(MAX_KEYS)
        .collect();
    let keeps_earlier = keys.len() + earlier.keys.len() <= MAX_KEYS;
    if keeps_earlier {
        keys.extend(earlier.keys);
    }
    keys.sort_unstable();
    keys.dedup();

    let sessions = room.ended_sessions().chain(earlier.sessions).take(MAX_REPLACED_SESSIONS).collect();
    let horizon = if keeps_earlier { horizon } else { horizon.max(earlier.end) };
    let relayed = info.shares().source.as_ref().and_then(|source| source.relayed);
    let predecessor = Predecessor { sessions, keys, horizon, end: end.max(earlier.end), relayed };
    let mut remains = Vec::new();
    // Serialising plain data into a `Vec` cannot fail.
    let _ = ciborium::into_writer(&predecessor, &mut remains);
    remains
}

/// Called when the room is created at the address of `tombstone`.
pub(crate) fn inherit(room: &mut Room, tombstone: &Tombstone) {
    room.federation.predecessor = Predecessor::of(tombstone);
    if let Some(predecessor) = &room.federation.predecessor {
        predecessor.save(room.info.jid(), &mut room.outbox);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn destruction_that_an_earlier_release_has_stored_becomes_the_horizon() {
        let lineage = b"\xa2\x66epochs\x80\x6cdestroyed_at\x07";
        let from_record: Predecessor = ciborium::from_reader(&lineage[..]).unwrap();
        let unused = Tombstone::without_room("ops@rooms.lit".parse().unwrap());
        let from_tombstone = Predecessor::of(&Tombstone { destroyed_at: UnixMs(7), ..unused.clone() }).unwrap();
        assert_eq!([from_record.horizon, from_tombstone.horizon], [UnixMs(7); 2]);
        assert!(Predecessor::of(&unused).is_none());
    }
}
