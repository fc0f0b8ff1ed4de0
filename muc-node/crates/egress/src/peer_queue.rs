//! Schedules the stanzas for a federated site by their [`PeerClass`]. Within a class, rooms take turns.
//!
//! The classes have strict priority, except that a deficit counter reserves a share of the link for the ordered streams.
//! These streams have one lane for each [`Precedence`]. A room's whole stream is in one lane, which preserves its order.

use warren_model::RoomId;
use warren_xmpp::broadcast::{PeerClass, Precedence};

use crate::fair_queue::FairQueue;

/// Under a flood, this many overtaking bytes are written for each byte of the ordered streams.
const OVERTAKING_WEIGHT: usize = 3;
/// The overtaking bytes that may pass before the ordered streams get their share. This is about ten messages.
const OVERTAKING_BURST_BYTES: usize = 8 << 10;
/// An ordered lane gets a turn after this many stanzas of a higher precedence have passed it.
const MAX_PASSING_STANZAS: u8 = 7;

const CONTROL: usize = 0;
const URGENT: usize = 1;
const ALERT: usize = 2;
const LIVE: usize = 3;
/// The lanes of the ordered streams, with the highest precedence first.
const ORDERED: [usize; 3] = [4, 5, 6];
const LANES: usize = 7;

fn ordered_lane(precedence: Precedence) -> usize {
    match precedence {
        Precedence::Urgent => ORDERED[0],
        Precedence::Normal => ORDERED[1],
        Precedence::Quiet => ORDERED[2],
    }
}

#[derive(Debug)]
struct Queued<T> {
    room: RoomId,
    bytes: usize,
    item: T,
}

#[derive(Debug)]
pub(crate) struct PeerQueue<T> {
    lanes: [FairQueue<Queued<T>>; LANES],
    /// The bytes that have passed the ordered lanes, less the weighted bytes that those have written.
    deficit: usize,
    /// The same for urgent bytes alone, so that an urgent message never waits because another class has passed.
    urgent_deficit: usize,
    /// For each ordered lane, the stanzas of a higher precedence that have passed it since its last turn.
    passed: [u8; LANES],
    len: usize,
}

impl<T> Default for PeerQueue<T> {
    fn default() -> Self {
        Self { lanes: Default::default(), deficit: 0, urgent_deficit: 0, passed: [0; LANES], len: 0 }
    }
}

impl<T> PeerQueue<T> {
    pub(crate) fn len(&self) -> usize {
        self.len
    }

    pub(crate) fn contains(&self, room: RoomId) -> bool {
        self.lanes.iter().any(|lane| lane.contains(room))
    }

    fn ordered_lane_of(&self, room: RoomId) -> Option<usize> {
        ORDERED.into_iter().find(|lane| self.lanes[*lane].contains(room))
    }

    pub(crate) fn push(&mut self, room: RoomId, class: PeerClass, bytes: usize, item: T) {
        let lane = match class {
            PeerClass::Control => CONTROL,
            PeerClass::Urgent => URGENT,
            PeerClass::Alert => ALERT,
            PeerClass::Live => LIVE,
            // Files have their own queue.
            PeerClass::Ordered | PeerClass::Preview | PeerClass::File => {
                self.ordered_lane_of(room).unwrap_or(ordered_lane(Precedence::Normal))
            }
        };
        self.len += 1;
        self.lanes[lane].push(room, Queued { room, bytes, item });
    }

    /// Moves the queued part of the room's ordered stream to the lane for `precedence`.
    pub(crate) fn set_precedence(&mut self, room: RoomId, precedence: Precedence) {
        let to = ordered_lane(precedence);
        if let Some(from) = self.ordered_lane_of(room).filter(|from| *from != to) {
            for queued in self.lanes[from].take_room(room) {
                self.lanes[to].push(room, queued);
            }
        }
    }

    fn next_ordered_lane(&self) -> Option<usize> {
        let mut waiting = ORDERED.into_iter().filter(|lane| !self.lanes[*lane].is_empty());
        waiting.clone().find(|lane| self.passed[*lane] >= MAX_PASSING_STANZAS).or_else(|| waiting.next())
    }

    /// The lane of the next item apart from control traffic.
    fn next_message_lane(&self) -> Option<usize> {
        let overtaking = [URGENT, ALERT, LIVE].into_iter().find(|lane| !self.lanes[*lane].is_empty());
        let ordered = self.next_ordered_lane();
        let deficit = if overtaking == Some(URGENT) { self.urgent_deficit } else { self.deficit };
        if deficit >= OVERTAKING_BURST_BYTES { ordered.or(overtaking) } else { overtaking.or(ordered) }
    }

    fn next_lane(&self) -> Option<usize> {
        if self.lanes[CONTROL].is_empty() { self.next_message_lane() } else { Some(CONTROL) }
    }

    /// The class of the next item apart from control traffic, if that item may exceed the window of a compact link.
    pub(crate) fn overtaking_class(&self) -> Option<PeerClass> {
        match self.next_message_lane()? {
            URGENT => Some(PeerClass::Urgent),
            // Several waiting alerts or reactions stay within the window, so that they do not delay an urgent message.
            ALERT if self.lanes[ALERT].iter().nth(1).is_none() => Some(PeerClass::Alert),
            LIVE => Some(PeerClass::Live),
            _ => None,
        }
    }

    pub(crate) fn front(&self) -> Option<&T> {
        self.lanes[self.next_lane()?].front().map(|queued| &queued.item)
    }

    pub(crate) fn pop(&mut self) -> Option<T> {
        let lane = self.next_lane()?;
        let queued = self.lanes[lane].pop()?;
        self.len -= 1;
        let has_ordered = self.next_ordered_lane().is_some();
        for (deficit, counted) in [(&mut self.deficit, URGENT..=LIVE), (&mut self.urgent_deficit, URGENT..=URGENT)] {
            if !has_ordered {
                *deficit = 0;
            } else if counted.contains(&lane) {
                *deficit += queued.bytes;
            } else if ORDERED.contains(&lane) {
                *deficit = deficit.saturating_sub(queued.bytes * OVERTAKING_WEIGHT);
            }
        }
        if ORDERED.contains(&lane) {
            self.passed[lane] = 0;
            for lower in lane + 1..LANES {
                self.passed[lower] =
                    if self.lanes[lower].is_empty() { 0 } else { self.passed[lower].saturating_add(1) };
            }
        }
        Some(queued.item)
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
            let before = std::mem::take(self);
            for (lane, mut queue) in before.lanes.into_iter().enumerate() {
                self.refill(lane, std::iter::from_fn(|| queue.pop()), &mut take, &mut taken);
            }
        }
        taken
    }

    /// Like [`Self::extract`], for the items of one room. The other rooms keep their turns.
    pub(crate) fn extract_of_room(&mut self, room: RoomId, mut take: impl FnMut(&T) -> bool) -> Vec<T> {
        let mut taken = Vec::new();
        for lane in 0..LANES {
            if self.lanes[lane].of_room_mut(room).any(|queued| take(&queued.item)) {
                let queue = self.lanes[lane].take_room(room);
                self.len -= queue.len();
                self.refill(lane, queue, &mut take, &mut taken);
            }
        }
        taken
    }

    /// Adds the items that match `take` to `taken`, and the others to the lane.
    fn refill(
        &mut self,
        lane: usize,
        items: impl IntoIterator<Item = Queued<T>>,
        mut take: impl FnMut(&T) -> bool,
        taken: &mut Vec<T>,
    ) {
        for queued in items {
            if take(&queued.item) {
                taken.push(queued.item);
            } else {
                self.len += 1;
                self.lanes[lane].push(queued.room, queued);
            }
        }
    }
}
