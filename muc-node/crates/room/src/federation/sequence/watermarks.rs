//! Remembers how far each site's messages have arrived, and by which route.
//!
//! A room keeps only the recent ids, and retention may have deleted the older messages too. After a long failover, the
//! second route would then repeat them unnoticed. One origin's messages arrive in order, so a time stands for them all.

use std::collections::BTreeMap;
use std::sync::Arc;

use jid::BareJid;
use serde::{Deserialize, Serialize};
use warren_federation::Record;
use warren_federation::archive::site_hash;
use warren_federation::seen::MAX_HASHED_ORIGINS;
use warren_model::{LogKind, RecordRow, Seq, UnixMs};

use crate::payload::Payload;
use crate::state::{DecodedRow, Outbox};

/// A room loads more than this many messages, which bring the record up to date.
const MAX_UNSAVED_ENTRIES: u64 = 128;

#[derive(Debug, Default, Serialize, Deserialize)]
pub(in crate::federation) struct Watermarks {
    /// The origin's time and the ingress of the last message that has arrived in sequence from each site. Sites are
    /// given by their [`site_hash`].
    by_origin: BTreeMap<u64, (UnixMs, u64)>,
    #[serde(skip)]
    unsaved_since: Option<Seq>,
}

impl Record for Watermarks {
    const KIND: &str = "watermarks";
}

impl Watermarks {
    pub(in crate::federation) fn from_records(rows: &[RecordRow], messages: &[Arc<DecodedRow>]) -> Self {
        let mut watermarks = Self::restore_one(rows).unwrap_or_default();
        for logged in messages {
            watermarks.advance(logged);
        }
        watermarks
    }

    /// Whether another peer than `peer` has supplied the messages that `origin` had at the time `sent_at`.
    pub(super) fn covers(&self, origin: &BareJid, peer: &BareJid, sent_at: UnixMs) -> bool {
        self.by_origin
            .get(&site_hash(origin))
            .is_some_and(|(at, ingress)| sent_at <= *at && *ingress != site_hash(peer))
    }

    pub(in crate::federation) fn on_append(&mut self, logged: &DecodedRow, room: &BareJid, outbox: &mut Outbox) {
        self.advance(logged);
        if self.unsaved_since.is_some_and(|since| logged.row.seq.0 >= since.0 + MAX_UNSAVED_ENTRIES) {
            self.unsaved_since = None;
            self.save(room, outbox);
        }
    }

    fn advance(&mut self, logged: &DecodedRow) {
        let (Payload::Message(message), Some(ingress)) = (&logged.payload, &logged.row.ingress) else { return };
        let is_in_sequence = logged.row.kind == LogKind::Message && !message.early && !message.recovered;
        let Some(origin) = message.origin.as_ref().filter(|_| is_in_sequence) else { return };
        self.by_origin.insert(site_hash(origin), (logged.row.sent_at, site_hash(ingress)));
        self.unsaved_since.get_or_insert(logged.row.seq);
        if self.by_origin.len() > MAX_HASHED_ORIGINS
            && let Some((&oldest, _)) = self.by_origin.iter().min_by_key(|(_, (at, _))| *at)
        {
            self.by_origin.remove(&oldest);
        }
    }
}
