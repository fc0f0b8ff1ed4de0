//! Remembers when the local users wrote their unacknowledged messages. An outage is detected only some time after it
//! began, and its notice must also count the messages of that time.

use std::collections::VecDeque;

use warren_model::{LogKind, Seq, UnixMs};

use crate::payload::Payload;
use crate::render::contains;
use crate::state::DecodedRow;

const MAX_MESSAGES: usize = 4096;

/// The position and the time of each message, oldest first.
#[derive(Debug, Default)]
pub(super) struct Outgoing(VecDeque<(Seq, UnixMs)>);

impl Outgoing {
    /// Adds a log entry, if it is a local user's message with a body.
    pub(in crate::federation) fn record(&mut self, logged: &DecodedRow) {
        let row = &logged.row;
        let (Payload::Message(message), LogKind::Message) = (&logged.payload, row.kind) else { return };
        if row.ingress.is_none() && !row.nick.is_empty() && contains(&message.content, b"<body") {
            if self.0.len() == MAX_MESSAGES {
                self.0.pop_front();
            }
            self.0.push_back((row.seq, row.sent_at));
        }
    }

    pub(super) fn after(&self, position: Seq) -> impl Iterator<Item = (Seq, UnixMs)> {
        self.0.range(self.0.partition_point(|(seq, _)| *seq <= position)..).copied()
    }

    pub(super) fn forget_through(&mut self, position: Seq) {
        let count = self.0.partition_point(|(seq, _)| *seq <= position);
        self.0.drain(..count);
    }
}
