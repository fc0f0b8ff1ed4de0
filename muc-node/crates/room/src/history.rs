//! The newest messages, which a room keeps for newcomers.

use std::collections::{VecDeque, vec_deque};
use std::sync::Arc;

use warren_model::query::FOREIGN_IDS;
use warren_model::{Seq, UnixMs, Window};

use crate::log::Logged;
use crate::payload::Payload;
use crate::room::Room;

/// What a room keeps at most, whatever is configured, and what is read of it when it is loaded. More bytes only gather while it
/// stays in memory.
pub const WINDOW: Window = Window { messages: 500, bytes: 1 << 20, keys: FOREIGN_IDS };

/// Messages, oldest first.
#[derive(Debug, Default)]
pub(crate) struct History {
    messages: VecDeque<Arc<Logged>>,
    bytes: usize,
}

impl History {
    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }

    pub(crate) fn iter(&self) -> vec_deque::Iter<'_, Arc<Logged>> {
        self.messages.iter()
    }

    /// Everything from the first message of that moment on: what a wrong clock has dated does not hide the rest.
    pub(crate) fn since(&self, moment: UnixMs) -> vec_deque::Iter<'_, Arc<Logged>> {
        let first = self.messages.iter().position(|logged| logged.row.at >= moment);
        self.messages.range(first.unwrap_or(self.messages.len())..)
    }

    /// Newcomers are not shown that message any more.
    pub(crate) fn forget(&mut self, seq: Seq) {
        let Some(at) = self.messages.iter().position(|logged| logged.row.seq == seq) else { return };
        self.bytes -= self.messages.remove(at).map_or(0, |logged| size(&logged));
    }

    fn trim(&mut self, messages: usize, bytes: usize) {
        while self.messages.len() > messages || self.bytes > bytes {
            let Some(oldest) = self.messages.pop_front() else { break };
            self.bytes -= size(&oldest);
        }
    }
}

impl Extend<Arc<Logged>> for History {
    fn extend<T: IntoIterator<Item = Arc<Logged>>>(&mut self, messages: T) {
        for message in messages {
            if matches!(&message.payload, Payload::Message(message) if message.retracted.is_some()) {
                continue;
            }
            self.bytes += size(&message);
            self.messages.push_back(message);
        }
    }
}

/// Bytes of a message.
pub(crate) fn size(logged: &Logged) -> usize {
    match &logged.payload {
        Payload::Message(message) => message.content.len(),
        _ => 0,
    }
}

impl Room {
    /// Forgets the oldest messages until the others are within the bounds that are in force now.
    pub(crate) fn trim_history(&mut self) {
        let messages = usize::try_from(self.config.history.max_messages).unwrap_or(usize::MAX).min(WINDOW.messages);
        self.history.trim(messages, self.history_bytes());
    }

    /// Older messages are not shown to newcomers.
    pub(crate) fn history_begins(&self) -> UnixMs {
        let age = self.config.history.max_age.map(|age| u64::try_from(age.as_millis()).unwrap_or(u64::MAX));
        age.map(|age| UnixMs(self.now.wall.0.saturating_sub(age))).unwrap_or_default()
    }

    /// Bytes of messages that are kept at most, and that one newcomer is sent.
    pub(crate) fn history_bytes(&self) -> usize {
        usize::try_from(self.site.limits.max_history_bytes).unwrap_or(usize::MAX)
    }
}
