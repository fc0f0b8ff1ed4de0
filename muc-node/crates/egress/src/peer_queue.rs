//! Schedules the stanzas for a federated site by their [`PeerClass`]. Within a class, rooms take turns.
//!
//! The classes have strict priority, except that a deficit counter reserves a share of the link for the ordered streams.

use warren_model::RoomId;
use warren_xmpp::broadcast::PeerClass;

use crate::fair_queue::FairQueue;

/// Under a flood, this many urgent or live bytes are written for each byte of the ordered streams.
const OVERTAKING_WEIGHT: usize = 3;
/// The urgent and live bytes that may pass before the ordered streams get their share. This is about ten messages.
const OVERTAKING_BURST_BYTES: usize = 8 << 10;

const CONTROL: usize = 0;
const URGENT: usize = 1;
const LIVE: usize = 2;
const ORDERED: usize = 3;

#[derive(Debug)]
struct Queued<T> {
    room: RoomId,
    class: PeerClass,
    bytes: usize,
    item: T,
}

impl<T> Queued<T> {
    fn lane(&self) -> usize {
        match self.class {
            PeerClass::Control => CONTROL,
            PeerClass::Urgent => URGENT,
            PeerClass::Live => LIVE,
            // Files have their own queue.
            PeerClass::Ordered | PeerClass::Preview | PeerClass::File => ORDERED,
        }
    }
}

#[derive(Debug)]
pub(crate) struct PeerQueue<T> {
    lanes: [FairQueue<Queued<T>>; 4],
    /// The bytes that have passed the ordered lane, less the weighted bytes that it has written.
    deficit: usize,
    len: usize,
}

impl<T> Default for PeerQueue<T> {
    fn default() -> Self {
        Self { lanes: Default::default(), deficit: 0, len: 0 }
    }
}

impl<T> PeerQueue<T> {
    pub(crate) fn len(&self) -> usize {
        self.len
    }

    pub(crate) fn contains(&self, room: RoomId) -> bool {
        self.lanes.iter().any(|lane| lane.contains(room))
    }

    pub(crate) fn push(&mut self, room: RoomId, class: PeerClass, bytes: usize, item: T) {
        let queued = Queued { room, class, bytes, item };
        self.len += 1;
        self.lanes[queued.lane()].push(room, queued);
    }

    /// The next item apart from control traffic.
    fn next_message(&self) -> Option<&Queued<T>> {
        let is_ordered_due = self.deficit >= OVERTAKING_BURST_BYTES;
        let order = if is_ordered_due { [ORDERED, URGENT, LIVE] } else { [URGENT, LIVE, ORDERED] };
        order.into_iter().find_map(|lane| self.lanes[lane].front())
    }

    fn next_item(&self) -> Option<&Queued<T>> {
        self.lanes[CONTROL].front().or_else(|| self.next_message())
    }

    /// The class of the next item apart from control traffic, if it is urgent or live.
    pub(crate) fn overtaking_class(&self) -> Option<PeerClass> {
        self.next_message().filter(|queued| queued.lane() != ORDERED).map(|queued| queued.class)
    }

    pub(crate) fn front(&self) -> Option<&T> {
        self.next_item().map(|queued| &queued.item)
    }

    pub(crate) fn pop(&mut self) -> Option<T> {
        self.pop_queued().map(|queued| queued.item)
    }

    fn pop_queued(&mut self) -> Option<Queued<T>> {
        let lane = self.next_item()?.lane();
        let queued = self.lanes[lane].pop()?;
        self.len -= 1;
        self.deficit = match lane {
            _ if self.lanes[ORDERED].is_empty() => 0,
            CONTROL => self.deficit,
            ORDERED => self.deficit.saturating_sub(queued.bytes * OVERTAKING_WEIGHT),
            _ => self.deficit + queued.bytes,
        };
        Some(queued)
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &T> {
        self.lanes.iter().flat_map(FairQueue::iter).map(|queued| &queued.item)
    }

    pub(crate) fn of_room_mut(&mut self, room: RoomId) -> impl Iterator<Item = &mut T> {
        self.lanes.iter_mut().flat_map(move |lane| lane.of_room_mut(room)).map(|queued| &mut queued.item)
    }

    /// Removes and returns the items that match `take`.
    pub(crate) fn extract(&mut self, mut take: impl FnMut(&T) -> bool) -> Vec<T> {
        let mut taken = Vec::new();
        if self.iter().any(&mut take) {
            let mut before = std::mem::take(self);
            while let Some(Queued { room, class, bytes, item }) = before.pop_queued() {
                if take(&item) {
                    taken.push(item);
                } else {
                    self.push(room, class, bytes, item);
                }
            }
        }
        taken
    }
}
