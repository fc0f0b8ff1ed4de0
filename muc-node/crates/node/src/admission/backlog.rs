//! Holds the stanzas of a peer's catch-ups while they wait for that peer's rate limit.
//!
//! A catch-up sends pages of missed messages as fast as they are acknowledged. Dropping the excess would break it again
//! and again. Delaying the excess also delays its acknowledgement, which slows the sender down to the limit.

use std::collections::{BTreeMap, VecDeque};

use warren_xmpp::{Kind, MessageType, Stanza, ns};

use super::bare;

/// Maximum memory for the waiting stanzas of one peer. A catch-up has at most 512 stanzas in flight.
const MAX_BYTES: usize = 16 << 20;

/// The waiting stanzas of one peer, by sending room. The rooms take turns.
#[derive(Debug, Default)]
pub(super) struct Backlog {
    /// Contains no empty queue.
    rooms: BTreeMap<Box<str>, VecDeque<Stanza>>,
    turns: VecDeque<Box<str>>,
    bytes: usize,
}

impl Backlog {
    pub(super) fn is_empty(&self) -> bool {
        self.turns.is_empty()
    }

    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    pub(super) fn is_full(&self) -> bool {
        self.bytes >= MAX_BYTES
    }

    /// Whether earlier stanzas of the same room are waiting, which `stanza` must not overtake.
    pub(super) fn precedes(&self, stanza: &Stanza) -> bool {
        self.rooms.contains_key(bare(stanza.head.from.as_ref()))
    }

    /// Appends a stanza to the queue of its room. If the stanza starts a new resync, the waiting stanzas are dropped,
    /// because the resync repeats them. Private messages and offers are kept, because it does not.
    pub(super) fn push(&mut self, stanza: Stanza) {
        let room = bare(stanza.head.from.as_ref());
        let queue = self.rooms.entry(room.into()).or_default();
        if queue.is_empty() {
            self.turns.push_back(room.into());
        } else if starts_resync(&stanza) {
            for repeated in queue.iter().filter(|old| !outlives_resync(old)) {
                self.bytes -= repeated.memory_size();
                repeated.ack.acknowledge();
            }
            queue.retain(outlives_resync);
        }
        self.bytes += stanza.memory_size();
        queue.push_back(stanza);
    }

    pub(super) fn pop(&mut self) -> Option<Stanza> {
        let room = self.turns.pop_front()?;
        let queue = self.rooms.get_mut(&room)?;
        let stanza = queue.pop_front()?;
        if queue.is_empty() {
            self.rooms.remove(&room);
        } else {
            self.turns.push_back(room);
        }
        self.bytes -= stanza.memory_size();
        Some(stanza)
    }
}

/// Whether a stanza is a missed message that a federated room resends.
pub(super) fn is_catch_up(stanza: &Stanza) -> bool {
    stanza.head.type_ == MessageType::Groupchat
        && stanza.content.has("delay", ns::DELAY)
        && stanza.content.has("fmuc", ns::FMUC)
}

/// An offer that narrows access comes just before the response to a join, whose messages the copy refuses without it.
fn outlives_resync(stanza: &Stanza) -> bool {
    let is_private = stanza.head.kind() == Kind::Message && stanza.head.type_ != MessageType::Groupchat;
    is_private || stanza.content.find("fmuc", ns::FMUC).is_some_and(|it| it.children().has("offer", ns::WARREN_FMUC))
}

/// Whether a stanza is a Warren room's join, or the start of the response to one.
fn starts_resync(stanza: &Stanza) -> bool {
    stanza.content.find("fmuc", ns::FMUC).is_some_and(|fmuc| {
        fmuc.children().iter().any(|child| child.ns == ns::WARREN_FMUC && matches!(child.name, "peering" | "resumed"))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn control(name: &str) -> Stanza {
        let fmuc = format!("<fmuc xmlns='{}'><{name} xmlns='{}'/></fmuc>", ns::FMUC, ns::WARREN_FMUC);
        let xml = format!("<presence from='ops@rooms.hq.lit' to='ops@rooms.ship.lit' id='{name}'>{fmuc}</presence>");
        Stanza::parse(xml.as_bytes()).unwrap()
    }

    #[test]
    fn resync_keeps_the_offer_that_precedes_it() {
        let mut backlog = Backlog::default();
        for name in ["backlog", "offer", "resumed"] {
            backlog.push(control(name));
        }
        let released: Vec<_> = std::iter::from_fn(|| backlog.pop()?.head.id).collect();
        assert_eq!(released, ["offer", "resumed"].map(Box::from));
        assert_eq!(backlog.bytes(), 0);
    }
}
