//! What a room must keep anonymous after it has become non-anonymous.

use std::collections::BTreeSet;

use jid::BareJid;
use serde::{Deserialize, Serialize};
use warren_model::{RecordRow, Row, Seq};

use super::Outbox;
use crate::ids::Keys;

/// The keys of the records. They must never change.
const PERIODS_KEY: &str = "anonymous-periods";
const USER_KEY_PREFIX: &str = "anonymous-user ";
/// Beyond this, the two oldest periods merge, which hides the authors between them too.
const MAX_PERIODS: usize = 64;

#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct AnonymousPast {
    /// The semi-anonymous periods that have ended, each as its exclusive first and its inclusive last log position.
    periods: Vec<(Seq, Seq)>,
    /// The position after which the latest semi-anonymous period began.
    since: Seq,
    /// The occupant ids of the users who were absent when the anonymity ended, and have not entered since.
    #[serde(skip)]
    users: BTreeSet<Box<str>>,
}

impl AnonymousPast {
    /// Returns `None` if the room has never stored its periods.
    pub(crate) fn restore(records: &[RecordRow]) -> Option<Self> {
        let record = records.iter().find(|record| &*record.key == PERIODS_KEY)?;
        let users =
            records.iter().filter_map(|record| record.key.strip_prefix(USER_KEY_PREFIX)).map(Box::from).collect();
        Some(Self { users, ..ciborium::from_reader(&record.body[..]).ok()? })
    }

    pub(crate) fn covers(&self, seq: Seq) -> bool {
        self.periods.iter().any(|(after, through)| *after < seq && seq <= *through)
    }

    /// Whether the room knows only the nick that `user` had while it was semi-anonymous.
    pub(crate) fn conceals(&self, user: &BareJid, keys: &Keys) -> bool {
        !self.users.is_empty() && self.users.contains(&keys.occupant_id(user, false))
    }

    pub(crate) fn begin_period(&mut self, after: Seq) {
        self.since = after;
    }

    /// Ends the current period, and conceals the `absent` users.
    pub(crate) fn end_period(&mut self, through: Seq, absent: &[BareJid], keys: &Keys) {
        if self.since < through {
            self.periods.push((self.since, through));
            self.users.extend(absent.iter().map(|user| keys.occupant_id(user, false)));
        }
        if self.periods.len() > MAX_PERIODS {
            self.periods[0].1 = self.periods.remove(1).1;
        }
    }

    /// Stops concealing a user who has entered the non-anonymous room. Returns the deletion of that user's record.
    pub(crate) fn reveal(&mut self, user: &BareJid, keys: &Keys) -> Option<Row> {
        if self.users.is_empty() {
            return None;
        }
        let id = self.users.take(&keys.occupant_id(user, false))?;
        Some(Row::RecordGone(format!("{USER_KEY_PREFIX}{id}").into()))
    }

    pub(crate) fn save(&self, outbox: &mut Outbox) {
        let mut body = Vec::new();
        // Serialising plain data into a `Vec` cannot fail.
        let _ = ciborium::into_writer(self, &mut body);
        outbox.persist(Row::Record(RecordRow { key: PERIODS_KEY.into(), body }));
        for id in &self.users {
            outbox.persist(Row::Record(RecordRow { key: format!("{USER_KEY_PREFIX}{id}").into(), body: vec![1] }));
        }
    }
}
