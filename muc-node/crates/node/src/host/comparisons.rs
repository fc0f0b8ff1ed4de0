//! Limits what the comparisons of archives cost a node, however many rooms and peers take part.
//!
//! A comparison reads blocks of its room's log, and the room keeps some in memory. A room holds its turn only while it reads
//! from the store, and never while it waits for a peer, so two nodes cannot block each other.

use std::collections::VecDeque;

use warren_room::ReadId;

use super::hosted::{HostedRoom, RoomKey, State};
use super::{Out, RoomHost};

/// The rooms that read blocks at once. Users' queries share the store's connections with them.
pub(super) const MAX_READING_ROOMS: usize = 4;
/// The entries that the other rooms keep in memory, about 40 MB. The room that has read least recently drops its own.
const MAX_KEPT_ENTRIES: usize = 200_000;

#[derive(Debug, Default)]
pub(super) struct Comparisons {
    reading: Vec<RoomKey>,
    waiting: VecDeque<(RoomKey, ReadId)>,
    /// The rooms that have had a turn, the latest last, each with its entries at that time.
    keeping: VecDeque<(RoomKey, usize)>,
}

impl Comparisons {
    /// Returns true if the room may start the read now. Otherwise the host starts it later.
    pub(super) fn admit(&mut self, room: RoomKey, read: ReadId) -> bool {
        let has_turn = self.reading.contains(&room);
        if !has_turn {
            self.waiting.push_back((room, read));
        }
        has_turn
    }
}

impl RoomHost {
    /// Passes on the turns of the rooms that have stopped reading.
    pub(super) fn advance_comparisons(&mut self) {
        let Comparisons { reading, waiting, keeping } = &mut self.shared.comparisons;
        let room_of = |key: &RoomKey| self.rooms.get(key).map(Box::as_ref).and_then(HostedRoom::room);
        let mut has_grown = false;
        for key in reading.extract_if(.., |key| room_of(key).is_none_or(|room| !room.is_reading_archive())) {
            keeping.extend(room_of(&key).map(|room| (key, room.loaded_archive_entries().max(1))));
            has_grown = true;
        }
        while reading.len() < MAX_READING_ROOMS
            && let Some((key, read)) = waiting.pop_front()
        {
            if let Some(pending) = self.rooms.get(&key).and_then(|hosted| hosted.reads.get(&read)) {
                self.out.push_back(Out::Read { read, query: pending.query.clone() });
                keeping.retain(|(other, _)| *other != key);
                reading.push(key);
            }
        }
        let mut kept: usize = if has_grown { keeping.iter().map(|(_, entries)| entries).sum() } else { 0 };
        while kept > MAX_KEPT_ENTRIES
            && let Some((key, entries)) = keeping.pop_front()
        {
            kept -= entries;
            if let Some(State::Live(room)) = self.rooms.get_mut(&key).map(|hosted| &mut hosted.state) {
                room.unload_archive_entries();
            }
        }
    }
}
