//! The users of other sites whom a room has recently erased.
//!
//! Their invitations and private messages may still wait for this site's accounts. A room never writes the account
//! tables, so it leaves a record against which the accounts check such a message.

use std::collections::VecDeque;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use warren_model::{RecordRow, Row, UnixMs};

use crate::state::Outbox;

/// Bounds the record to about 50 KiB. The accounts check all waiting messages long before a site erases this many.
const MAX_USERS: usize = 1024;

/// The occupant id of each user and the time of the erasure, oldest first.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct ErasedUsers(VecDeque<(Box<str>, UnixMs)>);

impl ErasedUsers {
    /// The key of the room's record. It must never change.
    pub const RECORD_KEY: &str = "erased-users";
    /// How long a message waits for an account at most.
    pub const MESSAGE_LIFETIME: Duration = Duration::from_hours(14 * 24);

    /// Decodes the body of the record.
    pub fn decode(body: &[u8]) -> Self {
        ciborium::from_reader(body).unwrap_or_default()
    }

    pub(super) fn restore(records: &[RecordRow]) -> Self {
        let record = records.iter().find(|record| &*record.key == Self::RECORD_KEY);
        record.map_or_default(|record| Self::decode(&record.body))
    }

    /// Whether the user with this occupant id was erased at or after the time `since`.
    pub fn contains(&self, occupant_id: &str, since: UnixMs) -> bool {
        self.0.iter().any(|(id, at)| **id == *occupant_id && *at >= since)
    }

    pub(super) fn add(&mut self, occupant_id: Box<str>, outbox: &mut Outbox) {
        let now = outbox.now().wall;
        self.0.retain(|(id, at)| *id != occupant_id && now.since(*at) < Self::MESSAGE_LIFETIME);
        if self.0.len() >= MAX_USERS {
            self.0.pop_front();
        }
        self.0.push_back((occupant_id, now));
        let mut body = Vec::new();
        // Serialising plain data into a `Vec` cannot fail.
        let _ = ciborium::into_writer(&*self, &mut body);
        outbox.persist(Row::Record(RecordRow { key: Self::RECORD_KEY.into(), body }));
    }
}
