//! The join history: the newest messages, which a room keeps in memory for joining clients.

use std::collections::{VecDeque, vec_deque};
use std::sync::Arc;

use warren_model::query::MAX_FOREIGN_IDS;
use warren_model::{LoadLimits, Seq, UnixMs};

use super::DecodedRow;
use crate::payload::Payload;

/// Limits how many of the newest messages are read from the store when a room is loaded. `messages` also caps the
/// history that joining clients receive. `bytes` applies only to loading, so the history can grow beyond it afterwards.
pub const HISTORY_WINDOW: LoadLimits = LoadLimits { messages: 500, bytes: 1 << 20, keys: MAX_FOREIGN_IDS };

/// The messages of the join history, oldest first, and their total size.
#[derive(Debug, Default)]
pub(crate) struct History {
    messages: VecDeque<Arc<DecodedRow>>,
    bytes: usize,
}

impl History {
    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }

    pub(crate) fn iter(&self) -> vec_deque::Iter<'_, Arc<DecodedRow>> {
        self.messages.iter()
    }

    /// Finds the first message whose timestamp is at or after `time`, and returns it and all messages that follow.
    /// Those may have earlier timestamps if the clock was reset.
    pub(crate) fn since(&self, time: UnixMs) -> vec_deque::Iter<'_, Arc<DecodedRow>> {
        let first = self.messages.iter().position(|logged| logged.row.at >= time);
        self.messages.range(first.unwrap_or(self.messages.len())..)
    }

    /// Adds a message at its place in the order of `key`, unless the history already has it.
    pub(super) fn insert<K: Ord>(&mut self, logged: Arc<DecodedRow>, key: impl Fn(&DecodedRow) -> K) {
        if let Err(at) = self.messages.binary_search_by_key(&key(&logged), |other| key(other))
            && !is_retracted(&logged)
        {
            self.bytes += content_len(&logged);
            self.messages.insert(at, logged);
        }
    }

    /// Removes the message at this log position, if it is in the history.
    pub(crate) fn remove(&mut self, seq: Seq) {
        let Some(at) = self.messages.iter().position(|logged| logged.row.seq == seq) else { return };
        self.bytes -= self.messages.remove(at).map_or(0, |logged| content_len(&logged));
    }

    /// Replaces the message at the same log position, if it is in the history. A retracted message is only removed.
    pub(super) fn replace(&mut self, logged: Arc<DecodedRow>) {
        if is_retracted(&logged) {
            return self.remove(logged.row.seq);
        }
        let Some(old) = self.messages.iter_mut().find(|old| old.row.seq == logged.row.seq) else { return };
        self.bytes = self.bytes - content_len(old) + content_len(&logged);
        *old = logged;
    }

    /// Drops the oldest messages until the history is within both limits.
    pub(super) fn trim(&mut self, max_messages: usize, max_bytes: usize) {
        while self.messages.len() > max_messages || self.bytes > max_bytes {
            let Some(oldest) = self.messages.pop_front() else { break };
            self.bytes -= content_len(&oldest);
        }
    }
}

impl Extend<Arc<DecodedRow>> for History {
    fn extend<T: IntoIterator<Item = Arc<DecodedRow>>>(&mut self, messages: T) {
        for message in messages {
            if is_retracted(&message) {
                continue;
            }
            self.bytes += content_len(&message);
            self.messages.push_back(message);
        }
    }
}

fn is_retracted(logged: &DecodedRow) -> bool {
    !matches!(&logged.payload, Payload::Message(message) if message.retracted.is_none())
}

/// The size of a message's content in bytes, or zero for other rows.
pub(crate) fn content_len(logged: &DecodedRow) -> usize {
    match &logged.payload {
        Payload::Message(message) => message.content.len(),
        _ => 0,
    }
}
