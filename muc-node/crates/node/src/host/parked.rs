//! The queue of inputs for a room that is not loaded, or whose shard is frozen for a handover to another node.

use std::collections::VecDeque;
use std::time::Duration;

use warren_room::NewRoom;

use crate::host::queued_input::{InputKind, QueuedInput};

/// A FIFO queue of inputs. None of them has taken effect, so they can safely be rejected or rerouted.
#[derive(Debug, Default)]
pub(super) struct Parked {
    items: VecDeque<QueuedInput>,
    bytes: usize,
    stanzas: usize,
    /// The arrival time of the oldest input whose sender expects a response.
    oldest: Option<Duration>,
}

impl Parked {
    pub(super) fn is_empty(&self) -> bool {
        self.items.is_empty()
    }

    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    pub(super) fn stanzas(&self) -> usize {
        self.stanzas
    }

    /// When the oldest request times out, given a timeout of `limit`.
    pub(super) fn deadline(&self, limit: Duration) -> Option<Duration> {
        self.oldest.map(|oldest| oldest.saturating_add(limit))
    }

    pub(super) fn push(&mut self, item: QueuedInput) {
        self.count(&item);
        self.items.push_back(item);
    }

    /// Returns inputs to the front of the queue, keeping their order.
    pub(super) fn put_back(&mut self, items: impl DoubleEndedIterator<Item = QueuedInput>) {
        for item in items.rev() {
            self.count(&item);
            self.items.push_front(item);
        }
    }

    /// Puts the configuration that was loaded with the room at the front of the queue. One that is already at the front
    /// is replaced only if it is certainly older, because it may have been committed after the load read the store.
    pub(super) fn push_declaration(&mut self, declared: NewRoom, now: Duration) {
        match self.items.front_mut() {
            Some(QueuedInput { kind: InputKind::Declare(old), .. }) => {
                if old.uid == declared.uid && old.generation < declared.generation {
                    *old = declared;
                }
            }
            _ => self.put_back(std::iter::once(QueuedInput::new(InputKind::Declare(declared), now))),
        }
    }

    pub(super) fn pop(&mut self) -> Option<QueuedInput> {
        let item = self.items.pop_front()?;
        if self.items.is_empty() {
            self.items.shrink_to_fit();
        }
        self.bytes -= item.weight();
        self.stanzas -= usize::from(item.is_stanza());
        if self.oldest == Some(item.arrived) {
            self.update_oldest();
        }
        Some(item)
    }

    /// Removes and returns the requests that have waited for at least `limit`.
    pub(super) fn expire(&mut self, now: Duration, limit: Duration) -> Vec<QueuedInput> {
        if self.deadline(limit).is_none_or(|at| at > now) {
            return Vec::new();
        }
        let mut expired = Vec::new();
        for item in std::mem::take(&mut self.items) {
            if item.is_request() && item.arrived.saturating_add(limit) <= now {
                self.bytes -= item.weight();
                self.stanzas -= usize::from(item.is_stanza());
                expired.push(item);
            } else {
                self.items.push_back(item);
            }
        }
        self.update_oldest();
        expired
    }

    fn count(&mut self, item: &QueuedInput) {
        self.bytes += item.weight();
        self.stanzas += usize::from(item.is_stanza());
        if item.is_request() {
            self.oldest = Some(self.oldest.map_or(item.arrived, |oldest| oldest.min(item.arrived)));
        }
    }

    fn update_oldest(&mut self) {
        // The items are in order of arrival, so the first request is the oldest.
        self.oldest = self.items.iter().find(|item| item.is_request()).map(|item| item.arrived);
    }
}
