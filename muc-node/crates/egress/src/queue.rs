//! The output queue for one remote domain. It preserves the order of each room's output. A room with large output moves
//! to a separate bulk queue, so that it does not delay the other rooms. The two queues take turns, even in the middle
//! of a broadcast. Stanzas for federated rooms have a third queue, which serves them by class.

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use jid::BareJid;
use warren_model::{RoomId, Seq};
use warren_xmpp::broadcast::{Broadcast, GroupChange, PeerClass, Precedence};

use crate::confirmation::Row;
use crate::pacing::Pacer;
use crate::peer_queue::PeerQueue;
use crate::splice;

/// An item in a path's queue.
#[derive(Clone, Debug)]
pub(crate) enum Item {
    /// A stanza for all sessions that the room has at this domain when the item is dequeued.
    Broadcast {
        room: RoomId,
        broadcast: Arc<Broadcast>,
        /// The room log entry that the stanza represents, or `None` if it is transient.
        row: Option<Row>,
    },
    /// One or more complete stanzas for a single recipient.
    Send { room: RoomId, bytes: Bytes, row: Option<Row> },
    /// One stanza to a federated room.
    Peer { room: RoomId, class: PeerClass, bytes: Bytes },
    /// A change to the room's recipients at this domain, such as a join or a leave. It applies to the broadcasts queued
    /// after it, and not to earlier ones.
    Group {
        room: RoomId,
        version: Seq,
        change: GroupChange,
        /// Whether to test, after applying the change, if the recipients' clients are still connected.
        ghost_check: bool,
    },
    /// Marks the end of a replay: the room has queued all the log entries that it was asked to resend.
    ReplayEnd(RoomId),
    /// Tests whether the room's clients at this domain are still connected. Only recipients that are marked for the
    /// test get a stanza.
    GhostCheck { room: RoomId, jid: Arc<BareJid> },
    /// The room no longer exists.
    Close(RoomId),
}

impl Item {
    /// The room log entry that this item delivers, if any.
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

    /// Whether the item is a stanza that is sent at most once. If it is dropped, egress does not ask for it again.
    pub(crate) fn is_transient(&self) -> bool {
        match self {
            Self::Broadcast { row, .. } | Self::Send { row, .. } => row.is_none(),
            Self::Peer { .. } => true,
            _ => false,
        }
    }
}

/// The bytes charged for each item in addition to its payload, so that the byte budget also bounds the number of items.
pub(crate) const ITEM_OVERHEAD_BYTES: usize = 128;

/// Output of at least this size for a single recipient, such as the presences and history sent on a join, goes to the
/// bulk queue. The bulk queue also gets a turn after this many bytes of other output.
const BULK_SEND_BYTES: usize = 16 << 10;

/// A broadcast goes to the bulk queue if all its copies together reach this size.
const BULK_BROADCAST_BYTES: usize = 256 << 10;

/// The size of queued items in bytes, including [`ITEM_OVERHEAD_BYTES`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Size {
    /// The size on the wire, where a broadcast counts once per member.
    pub wire: usize,
    /// The size in memory, where a broadcast counts once.
    pub memory: usize,
}

impl Size {
    pub(crate) fn add(&mut self, other: Self) {
        self.wire = self.wire.saturating_add(other.wire);
        self.memory = self.memory.saturating_add(other.memory);
    }

    pub(crate) fn remove(&mut self, other: Self) {
        self.wire = self.wire.saturating_sub(other.wire);
        self.memory = self.memory.saturating_sub(other.memory);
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
            Item::Send { bytes, .. } => bytes.len() >= BULK_SEND_BYTES,
            Item::Broadcast { .. } => self.size.wire >= BULK_BROADCAST_BYTES,
            _ => false,
        }
    }
}

/// The queue of one path.
#[derive(Debug, Default)]
pub(crate) struct Queue {
    items: VecDeque<Entry>,
    /// The queue for large output. Once a room has a large item here, the room's later items also go here, which
    /// preserves their order. When this queue becomes empty, all rooms use `items` again.
    bulk: VecDeque<Entry>,
    bulk_rooms: BTreeSet<RoomId>,
    pacer: Pacer,
    /// The stanzas for federated rooms, and the unlogged stanzas that a room has queued behind them. This queue is
    /// written while the other two are empty.
    peers: PeerQueue<Entry>,
    /// Whether the next item comes from the bulk queue.
    bulk_turn: bool,
    /// The bytes written from `items` since the bulk queue's last turn.
    bytes_since_bulk: usize,
    size: Size,
    /// For a partly written broadcast, the index of the next recipient. Element 0 is for the front item of `items`, and
    /// element 1 for that of `bulk`.
    cursors: [usize; 2],
}

impl Queue {
    pub(crate) fn is_empty(&self) -> bool {
        self.len() == 0
    }

    pub(crate) fn len(&self) -> usize {
        self.items.len() + self.bulk.len() + self.peers.len()
    }

    /// Whether a stanza of this room for a federated room is queued.
    pub(crate) fn has_peer_stanza(&self, room: RoomId) -> bool {
        self.peers.contains(room)
    }

    pub(crate) fn has_any_peer_stanza(&self) -> bool {
        self.peers.len() > 0
    }

    pub(crate) fn overtaking_class(&self) -> Option<PeerClass> {
        self.peers.overtaking_class()
    }

    pub(crate) fn size(&self) -> Size {
        self.size
    }

    /// Appends an item whose output is `bytes` long.
    pub(crate) fn push(&mut self, item: Item, bytes: usize) {
        let wire = bytes.saturating_add(ITEM_OVERHEAD_BYTES);
        let memory = match &item {
            Item::Broadcast { broadcast, .. } => {
                splice::spliced_len(broadcast, 1).saturating_add(ITEM_OVERHEAD_BYTES).min(wire)
            }
            _ => wire,
        };
        let size = Size { wire, memory };
        self.size.add(size);
        match item {
            Item::Peer { room, class, .. } => self.peers.push(room, class, bytes, Entry { item, size }),
            Item::Send { room, row: None, .. } if self.peers.contains(room) => {
                self.peers.push(room, PeerClass::Ordered, bytes, Entry { item, size });
            }
            _ => self.items.push_back(Entry { item, size }),
        }
        self.select_next();
    }

    pub(crate) fn pop(&mut self) -> Option<Item> {
        let side = if self.bulk_turn { &mut self.bulk } else { &mut self.items };
        let entry = side.pop_front().or_else(|| self.peers.pop())?;
        self.size.remove(entry.size);
        self.bytes_since_bulk = if self.bulk_turn { 0 } else { self.bytes_since_bulk.saturating_add(entry.size.wire) };
        self.cursors[usize::from(self.bulk_turn)] = 0;
        self.select_next();
        Some(entry.item)
    }

    pub(crate) fn front(&self) -> Option<&Item> {
        let side = if self.bulk_turn { &self.bulk } else { &self.items };
        side.front().or_else(|| self.peers.front()).map(|entry| &entry.item)
    }

    /// Chooses the queue that is written next. Only a bulk item may be interrupted after it has been partly written.
    fn select_next(&mut self) {
        if self.cursors[0] > 0 {
            return;
        }
        if self.bulk.is_empty() {
            self.bulk_rooms.clear();
        }
        while let Some(entry) =
            self.items.pop_front_if(|next| next.is_large() || self.bulk_rooms.contains(&next.item.room()))
        {
            self.bulk_rooms.insert(entry.item.room());
            self.bulk.push_back(entry);
        }
        let is_bulk_due = self.bytes_since_bulk >= BULK_SEND_BYTES && self.pacer.paused_until().is_none();
        self.bulk_turn = !self.bulk.is_empty() && (self.items.is_empty() || is_bulk_due);
    }

    /// Whether the front item is in the bulk queue.
    pub(crate) fn is_bulk_turn(&self) -> bool {
        self.bulk_turn
    }

    /// Updates the pacing of the bulk queue, which may change the front item.
    pub(crate) fn pace(&mut self, update: impl FnOnce(&mut Pacer)) {
        update(&mut self.pacer);
        self.select_next();
    }

    /// If the front item has to wait for the server, the time at which it is written at the latest.
    pub(crate) fn paused_until(&self) -> Option<Duration> {
        if self.bulk_turn { self.pacer.paused_until() } else { None }
    }

    /// The index of the next recipient of the front item. It is nonzero only if that item is partly written.
    pub(crate) fn cursor(&self) -> usize {
        self.cursors[usize::from(self.bulk_turn)]
    }

    /// Records the progress of a partly written front item. If the item is in the bulk queue, other rooms get the next
    /// turn.
    pub(crate) fn set_cursor(&mut self, cursor: usize) {
        self.cursors[usize::from(self.bulk_turn)] = cursor;
        if self.bulk_turn {
            self.bytes_since_bulk = 0;
        }
        self.select_next();
    }

    /// Whether an item has been written to only some of its recipients.
    pub(crate) fn has_partial_item(&self) -> bool {
        self.cursors != [0, 0]
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &Item> {
        self.entries().map(|entry| &entry.item)
    }

    fn entries(&self) -> impl Iterator<Item = &Entry> {
        self.bulk.iter().chain(&self.items).chain(self.peers.iter())
    }

    /// Removes and returns the items that match `take`. Both the removed and the remaining items keep their order.
    pub(crate) fn extract(&mut self, mut take: impl FnMut(&Item) -> bool) -> Vec<Item> {
        let mut taken = Vec::new();
        let [items, bulk] = &mut self.cursors;
        for (side, cursor) in [(&mut self.bulk, bulk), (&mut self.items, items)] {
            // Most calls match nothing, so avoid moving entries in that case.
            let Some(first) = side.iter().position(|entry| take(&entry.item)) else { continue };
            if first == 0 {
                *cursor = 0;
            }
            for (index, entry) in side.split_off(first).into_iter().enumerate() {
                if index == 0 || take(&entry.item) {
                    self.size.remove(entry.size);
                    taken.push(entry.item);
                } else {
                    side.push_back(entry);
                }
            }
        }
        for entry in self.peers.extract(|entry| take(&entry.item)) {
            self.size.remove(entry.size);
            taken.push(entry.item);
        }
        self.select_next();
        taken
    }

    /// Replaces stanzas of `room` for a federated room in place, and removes those whose replacement is empty. A
    /// replacement keeps the accounted size of the original.
    pub(crate) fn replace_peer_stanzas(&mut self, room: RoomId, replace: impl Fn(&[u8]) -> Option<Bytes>) {
        for entry in self.peers.of_room_mut(room) {
            if let Item::Peer { bytes, .. } = &mut entry.item
                && let Some(replacement) = replace(bytes)
            {
                *bytes = replacement;
            }
        }
        let is_removed = |entry: &Entry| matches!(&entry.item, Item::Peer { bytes, .. } if bytes.is_empty());
        for entry in self.peers.extract_of_room(room, is_removed) {
            self.size.remove(entry.size);
        }
    }

    pub(crate) fn set_precedence(&mut self, room: RoomId, precedence: Precedence) {
        self.peers.set_precedence(room, precedence);
    }

    /// Requests a ghost check (a test whether clients are still connected) after every queued change of recipients, so
    /// that occupants whose join is still queued are checked too.
    pub(crate) fn flag_changes_for_ghost_check(&mut self) {
        for entry in self.bulk.iter_mut().chain(&mut self.items) {
            if let Item::Group { ghost_check, .. } = &mut entry.item {
                *ghost_check = true;
            }
        }
    }

    /// Recomputes the size from the entries, to verify [`Queue::size`].
    pub(crate) fn recompute_size(&self) -> Size {
        let mut sum = Size::default();
        self.entries().for_each(|entry| sum.add(entry.size));
        sum
    }
}

#[cfg(test)]
mod tests {
    use smallvec::SmallVec;
    use warren_xmpp::{MessageType, StanzaWriter};

    use super::*;

    /// Drains the queue, and returns the room and length of each item in write order.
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
    fn large_items_yield_to_other_rooms_and_keep_room_order() {
        let mut queue = Queue::default();
        send(&mut queue, 1, 5);
        for _ in 0..3 {
            send(&mut queue, 1, BULK_SEND_BYTES);
        }
        queue.push(Item::ReplayEnd(RoomId(1)), 0);
        for room in [2, 3, 2] {
            send(&mut queue, room, BULK_SEND_BYTES - 1);
        }
        assert_eq!(queue.size(), queue.recompute_size());
        let (large, other) = (BULK_SEND_BYTES, BULK_SEND_BYTES - 1);
        let all = [(1, 5), (2, other), (1, large), (3, other), (1, large), (2, other), (1, large), (1, 0)];
        assert_eq!(order(&mut queue), all);
        send(&mut queue, 1, 5);
        send(&mut queue, 2, 5);
        assert_eq!(order(&mut queue), [(1, 5), (2, 5)], "the room leaves the bulk queue once it is empty");
        assert!(queue.is_empty() && queue.size() == Size::default());
    }

    #[test]
    fn partly_written_item_is_finished_first() {
        let mut queue = Queue::default();
        send(&mut queue, 1, BULK_SEND_BYTES);
        send(&mut queue, 2, 5);
        queue.set_cursor(1);
        assert_eq!(queue.front().map(Item::room), Some(RoomId(2)));
        queue.extract(|item| item.room() == RoomId(2));
        assert_eq!((queue.cursor(), queue.front().map(Item::room)), (0, Some(RoomId(1))));
    }

    #[test]
    fn other_rooms_interrupt_a_large_broadcast() {
        let mut queue = Queue::default();
        let variants = StanzaWriter::new(MessageType::Unspecified).finish().into();
        let broadcast = Broadcast { seq: None, only: None, except: SmallVec::new(), variants, annotated: None };
        queue.push(Item::Broadcast { room: RoomId(1), broadcast: broadcast.into(), row: None }, BULK_BROADCAST_BYTES);
        queue.set_cursor(3);
        assert_eq!((queue.front().map(Item::room), queue.cursor()), (Some(RoomId(1)), 3), "no other room has output");
        send(&mut queue, 2, 5);
        assert_eq!(
            (queue.front().map(Item::room), queue.cursor(), queue.has_partial_item()),
            (Some(RoomId(2)), 0, true)
        );
        queue.pop();
        assert_eq!((queue.front().map(Item::room), queue.cursor()), (Some(RoomId(1)), 3));
        queue.pop();
        assert!(!queue.has_partial_item());
    }

    #[test]
    fn extract_preserves_order_and_size() {
        let mut queue = Queue::default();
        for n in 0..4 {
            queue.push(Item::ReplayEnd(RoomId(n)), 10);
        }
        queue.set_cursor(1);
        assert_eq!(queue.size().wire, 4 * (10 + ITEM_OVERHEAD_BYTES));
        assert!(queue.extract(|_| false).is_empty());
        let odd = queue.extract(|item| matches!(item, Item::ReplayEnd(room) if room.0 % 2 == 1));
        assert!(matches!(odd[..], [Item::ReplayEnd(RoomId(1)), Item::ReplayEnd(RoomId(3))]));
        assert_eq!((queue.cursor(), queue.size()), (1, queue.recompute_size()));
        queue.extract(|item| matches!(item, Item::ReplayEnd(RoomId(0))));
        assert_eq!(queue.cursor(), 0, "the partly written item was removed");
        assert!(matches!(queue.pop(), Some(Item::ReplayEnd(RoomId(2)))));
        assert!(queue.pop().is_none() && queue.size() == Size::default());
    }
}
