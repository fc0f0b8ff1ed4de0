//! What waits to be written to one path: first in, first out for each room. Rooms that say something large take turns with
//! the others, also in the middle of it.

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;

use bytes::Bytes;
use jid::BareJid;
use warren_model::{RoomId, Seq};
use warren_xmpp::broadcast::{Broadcast, GroupChange};

use crate::evidence::Row;
use crate::splice;

/// One thing in a path's queue.
#[derive(Clone, Debug)]
pub(crate) enum Item {
    /// One stanza for the members that the group has when this is dequeued.
    Broadcast {
        room: RoomId,
        broadcast: Arc<Broadcast>,
        /// What it shows; `None`: transient.
        row: Option<Row>,
    },
    /// Whole stanzas.
    Send { room: RoomId, bytes: Bytes, row: Option<Row> },
    /// One stanza to a federated room.
    Peer { room: RoomId, bytes: Bytes },
    /// The group changes here, between the broadcasts before and after.
    Group {
        room: RoomId,
        version: Seq,
        change: GroupChange,
        /// The members that the group has then are to be checked once.
        ghost_check: bool,
    },
    /// The last row of a room's replay was before this.
    ReplayEnd(RoomId),
    /// The members of the group that are marked are checked.
    GhostCheck { room: RoomId, jid: Arc<BareJid> },
    /// The room has ended.
    Close(RoomId),
}

impl Item {
    /// The row it shows.
    pub(crate) fn row(&self) -> Option<&Row> {
        match self {
            Self::Broadcast { row, .. } | Self::Send { row, .. } => row.as_ref(),
            _ => None,
        }
    }

    pub(crate) fn room(&self) -> RoomId {
        match self {
            Self::Broadcast { room, .. }
            | Self::Send { room, .. }
            | Self::Peer { room, .. }
            | Self::Group { room, .. }
            | Self::ReplayEnd(room)
            | Self::GhostCheck { room, .. }
            | Self::Close(room) => *room,
        }
    }

    /// At most once: it may be dropped.
    pub(crate) fn is_transient(&self) -> bool {
        match self {
            Self::Broadcast { row, .. } | Self::Send { row, .. } => row.is_none(),
            Self::Peer { .. } => true,
            _ => false,
        }
    }
}

/// Memory of an item beside its bytes, counted with them: so the byte budget bounds the number of
/// items too.
pub(crate) const OVERHEAD: usize = 128;

/// What is sent to one address and is longer, as a part of a join sequence is, lets others pass.
const LARGE: usize = 16 << 10;

/// The same of what is said to a crowd, with all its copies.
const CROWD: usize = 256 << 10;

/// Bytes of what is queued, with [`OVERHEAD`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Size {
    /// When it is written, for all members.
    pub written: usize,
    /// In memory: a broadcast is there once.
    pub held: usize,
}

impl Size {
    pub(crate) fn add(&mut self, other: Self) {
        self.written = self.written.saturating_add(other.written);
        self.held = self.held.saturating_add(other.held);
    }

    pub(crate) fn remove(&mut self, other: Self) {
        self.written = self.written.saturating_sub(other.written);
        self.held = self.held.saturating_sub(other.held);
    }
}

#[derive(Clone, Debug)]
struct Entry {
    item: Item,
    size: Size,
}

impl Entry {
    fn is_large(&self) -> bool {
        match &self.item {
            Item::Send { bytes, .. } => bytes.len() >= LARGE,
            Item::Broadcast { .. } => self.size.written >= CROWD,
            _ => false,
        }
    }
}

/// The queue of one path.
#[derive(Clone, Debug, Default)]
pub(crate) struct Queue {
    items: VecDeque<Entry>,
    /// From its first large item on, everything of a room goes through here, until nothing is left in it.
    aside: VecDeque<Entry>,
    rooms_aside: BTreeSet<RoomId>,
    /// The next item is the first one aside.
    turn_aside: bool,
    /// Bytes of others since something aside had its turn.
    passed: usize,
    size: Size,
    /// Members that have been served of the group of the first item: of `items`, and of `aside`.
    cursors: [usize; 2],
}

impl Queue {
    pub(crate) fn is_empty(&self) -> bool {
        self.items.is_empty() && self.aside.is_empty()
    }

    pub(crate) fn len(&self) -> usize {
        self.items.len() + self.aside.len()
    }

    pub(crate) fn size(&self) -> Size {
        self.size
    }

    /// Appends an item that becomes `bytes` bytes.
    pub(crate) fn push(&mut self, item: Item, bytes: usize) {
        let written = bytes.saturating_add(OVERHEAD);
        let held = match &item {
            Item::Broadcast { broadcast, .. } => {
                splice::spliced_len(broadcast, 1).saturating_add(OVERHEAD).min(written)
            }
            _ => written,
        };
        let size = Size { written, held };
        self.size.add(size);
        self.items.push_back(Entry { item, size });
        self.take_turns();
    }

    pub(crate) fn pop(&mut self) -> Option<Item> {
        let side = if self.turn_aside { &mut self.aside } else { &mut self.items };
        let entry = side.pop_front()?;
        self.size.remove(entry.size);
        self.passed = if self.turn_aside { 0 } else { self.passed.saturating_add(entry.size.written) };
        self.cursors[usize::from(self.turn_aside)] = 0;
        self.take_turns();
        Some(entry.item)
    }

    pub(crate) fn front(&self) -> Option<&Item> {
        let side = if self.turn_aside { &self.aside } else { &self.items };
        side.front().map(|entry| &entry.item)
    }

    /// Decides what is next. Only what is aside may be left when it has been begun.
    fn take_turns(&mut self) {
        if self.cursors[0] > 0 {
            return;
        }
        if self.aside.is_empty() {
            self.rooms_aside.clear();
        }
        while let Some(entry) =
            self.items.pop_front_if(|next| next.is_large() || self.rooms_aside.contains(&next.item.room()))
        {
            self.rooms_aside.insert(entry.item.room());
            self.aside.push_back(entry);
        }
        self.turn_aside = !self.aside.is_empty() && (self.items.is_empty() || self.passed >= LARGE);
    }

    /// Members of the next item's group that have been served.
    pub(crate) fn cursor(&self) -> usize {
        self.cursors[usize::from(self.turn_aside)]
    }

    /// The next item was written for so many, and others wait for it.
    pub(crate) fn set_cursor(&mut self, cursor: usize) {
        self.cursors[usize::from(self.turn_aside)] = cursor;
        if self.turn_aside {
            self.passed = 0;
        }
        self.take_turns();
    }

    /// Whether something was written for some and not yet for all.
    pub(crate) fn has_begun(&self) -> bool {
        self.cursors != [0, 0]
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &Item> {
        self.aside.iter().chain(&self.items).map(|entry| &entry.item)
    }

    /// Takes out, in order, what `take` wants. What is left keeps its order.
    pub(crate) fn extract(&mut self, mut take: impl FnMut(&Item) -> bool) -> Vec<Item> {
        let mut taken = Vec::new();
        let [items, aside] = &mut self.cursors;
        for (side, cursor) in [(&mut self.aside, aside), (&mut self.items, items)] {
            // Most calls find nothing; then nothing is moved.
            let Some(first) = side.iter().position(|entry| take(&entry.item)) else { continue };
            if first == 0 {
                *cursor = 0;
            }
            for (at, entry) in side.split_off(first).into_iter().enumerate() {
                if at == 0 || take(&entry.item) {
                    self.size.remove(entry.size);
                    taken.push(entry.item);
                } else {
                    side.push_back(entry);
                }
            }
        }
        self.take_turns();
        taken
    }

    /// Members whose coming is queued are to be checked too.
    pub(crate) fn check_changes(&mut self) {
        for entry in self.aside.iter_mut().chain(&mut self.items) {
            if let Item::Group { ghost_check, .. } = &mut entry.item {
                *ghost_check = true;
            }
        }
    }

    /// The sum that [`Queue::size`] must equal.
    pub(crate) fn counted(&self) -> Size {
        let mut sum = Size::default();
        self.aside.iter().chain(&self.items).for_each(|entry| sum.add(entry.size));
        sum
    }
}

#[cfg(test)]
mod tests {
    use smallvec::SmallVec;
    use warren_xmpp::{MessageType, StanzaWriter};

    use super::*;

    /// Rooms in the order in which their items are written.
    fn order(queue: &mut Queue) -> Vec<(u64, usize)> {
        let written = |item| match item {
            Item::Send { room, bytes, .. } => (room.0, bytes.len()),
            other => (other.room().0, 0),
        };
        std::iter::from_fn(|| queue.pop()).map(written).collect()
    }

    fn send(queue: &mut Queue, room: u64, len: usize) {
        queue.push(Item::Send { room: RoomId(room), bytes: vec![0; len].into(), row: None }, len);
    }

    #[test]
    fn what_is_large_lets_other_rooms_pass_and_its_own_wait() {
        let mut queue = Queue::default();
        send(&mut queue, 1, 5);
        for _ in 0..3 {
            send(&mut queue, 1, LARGE);
        }
        queue.push(Item::ReplayEnd(RoomId(1)), 0);
        for room in [2, 3, 2] {
            send(&mut queue, room, LARGE - 1);
        }
        assert_eq!(queue.size(), queue.counted());
        let (large, other) = (LARGE, LARGE - 1);
        let all = [(1, 5), (2, other), (1, large), (3, other), (1, large), (2, other), (1, large), (1, 0)];
        assert_eq!(order(&mut queue), all);
        send(&mut queue, 1, 5);
        send(&mut queue, 2, 5);
        assert_eq!(order(&mut queue), [(1, 5), (2, 5)], "nobody stands aside for ever");
        assert!(queue.is_empty() && queue.size() == Size::default());
    }

    #[test]
    fn what_has_been_begun_is_finished() {
        let mut queue = Queue::default();
        send(&mut queue, 1, LARGE);
        send(&mut queue, 2, 5);
        queue.set_cursor(1);
        assert_eq!(queue.front().map(Item::room), Some(RoomId(2)));
        queue.extract(|item| item.room() == RoomId(2));
        assert_eq!((queue.cursor(), queue.front().map(Item::room)), (0, Some(RoomId(1))));
    }

    #[test]
    fn others_pass_in_the_middle_of_what_a_crowd_is_told() {
        let mut queue = Queue::default();
        let variants = StanzaWriter::new(MessageType::Unspecified).finish().into();
        let broadcast = Broadcast { seq: None, only: None, except: SmallVec::new(), variants, annotated: None };
        queue.push(Item::Broadcast { room: RoomId(1), broadcast: broadcast.into(), row: None }, CROWD);
        queue.set_cursor(3);
        assert_eq!((queue.front().map(Item::room), queue.cursor()), (Some(RoomId(1)), 3), "nobody else waits");
        send(&mut queue, 2, 5);
        assert_eq!((queue.front().map(Item::room), queue.cursor(), queue.has_begun()), (Some(RoomId(2)), 0, true));
        queue.pop();
        assert_eq!((queue.front().map(Item::room), queue.cursor()), (Some(RoomId(1)), 3));
        queue.pop();
        assert!(!queue.has_begun());
    }

    #[test]
    fn order_and_bytes_are_kept() {
        let mut queue = Queue::default();
        for n in 0..4 {
            queue.push(Item::ReplayEnd(RoomId(n)), 10);
        }
        queue.set_cursor(1);
        assert_eq!(queue.size().written, 4 * (10 + OVERHEAD));
        assert!(queue.extract(|_| false).is_empty());
        let even = queue.extract(|item| matches!(item, Item::ReplayEnd(room) if room.0 % 2 == 1));
        assert!(matches!(even[..], [Item::ReplayEnd(RoomId(1)), Item::ReplayEnd(RoomId(3))]));
        assert_eq!((queue.cursor(), queue.size()), (1, queue.counted()));
        queue.extract(|item| matches!(item, Item::ReplayEnd(RoomId(0))));
        assert_eq!(queue.cursor(), 0, "the item that was begun is gone");
        assert!(matches!(queue.pop(), Some(Item::ReplayEnd(RoomId(2)))));
        assert!(queue.pop().is_none() && queue.size() == Size::default());
    }
}
