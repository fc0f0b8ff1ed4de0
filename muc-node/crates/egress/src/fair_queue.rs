//! A queue in which rooms take turns, so that the backlog of one room does not delay the others.
//!
//! As in FQ-CoDel (RFC 8290), a room that had nothing queued is served before the rooms that have a standing queue.

use std::collections::{BTreeMap, VecDeque};

use warren_model::RoomId;

/// One FIFO queue for each room. A turn is one item.
#[derive(Clone, Debug)]
pub(crate) struct FairQueue<T> {
    /// Contains no empty queue. Each room is listed in either `sparse` or `backlogged`.
    rooms: BTreeMap<RoomId, VecDeque<T>>,
    /// The rooms that have not had a turn since their queue was empty.
    sparse: VecDeque<RoomId>,
    backlogged: VecDeque<RoomId>,
}

impl<T> Default for FairQueue<T> {
    fn default() -> Self {
        Self { rooms: BTreeMap::new(), sparse: VecDeque::new(), backlogged: VecDeque::new() }
    }
}

impl<T> FairQueue<T> {
    pub(crate) fn is_empty(&self) -> bool {
        self.rooms.is_empty()
    }

    pub(crate) fn contains(&self, room: RoomId) -> bool {
        self.rooms.contains_key(&room)
    }

    pub(crate) fn push(&mut self, room: RoomId, item: T) {
        let queue = self.rooms.entry(room).or_default();
        if queue.is_empty() {
            self.sparse.push_back(room);
        }
        queue.push_back(item);
    }

    pub(crate) fn front(&self) -> Option<&T> {
        self.rooms.get(self.sparse.front().or(self.backlogged.front())?)?.front()
    }

    pub(crate) fn pop(&mut self) -> Option<T> {
        let room = self.sparse.pop_front().or_else(|| self.backlogged.pop_front())?;
        let queue = self.rooms.get_mut(&room)?;
        let item = queue.pop_front()?;
        if queue.is_empty() {
            self.rooms.remove(&room);
        } else {
            self.backlogged.push_back(room);
        }
        Some(item)
    }

    /// Removes and returns the items of one room.
    pub(crate) fn take_room(&mut self, room: RoomId) -> VecDeque<T> {
        let Some(queue) = self.rooms.remove(&room) else { return VecDeque::new() };
        // A room is usually taken just after it was added, so the search starts at the back.
        for turns in [&mut self.sparse, &mut self.backlogged] {
            if let Some(index) = turns.iter().rposition(|other| *other == room) {
                turns.remove(index);
                break;
            }
        }
        queue
    }

    pub(crate) fn of_room_mut(&mut self, room: RoomId) -> impl Iterator<Item = &mut T> {
        self.rooms.get_mut(&room).into_iter().flatten()
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &T> {
        self.rooms.values().flatten()
    }
}
