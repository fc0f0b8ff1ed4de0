//! Refers to a message that awaits a notification, and reads its current version when that is due.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use warren_model::notification::Notification;
use warren_model::{Query, QueryResult, Seq};
use warren_xmpp::Content;

use super::render;
use crate::feature::retract;
use crate::io::ReadId;
use crate::mention;
use crate::payload::Payload;
use crate::reader::Reader;
use crate::state::{DecodedRow, Outbox, RoomInfo, RoomView};

/// A reference to a message. It has no text and no address, so retraction and erasure need not change it.
#[derive(Clone, Debug)]
pub(super) struct Tracked {
    /// The stanza id of the first version.
    id: Box<str>,
    /// The position of the newest version.
    pub seq: Seq,
    /// The [`names_of`] the first and of the newest version.
    names: [Vec<u64>; 2],
}

impl Tracked {
    pub(super) fn new(info: &RoomInfo, logged: &DecodedRow, content: &Content) -> Self {
        let row = &logged.row;
        let names = [names_of(info, logged, content), Vec::new()];
        Self { id: info.id_of(row), seq: row.seq, names }
    }

    pub(super) fn is_target_of(&self, revision: &Revision) -> bool {
        match revision {
            Revision::Correction { target, .. } | Revision::Retraction { target } => {
                self.names.iter().any(|names| names.contains(target))
            }
            Revision::Moderation { id } => *id == self.id,
        }
    }

    /// Applies a revision of this message. Returns whether the message still awaits its notification.
    pub(super) fn apply(&mut self, revision: &Revision) -> bool {
        let Revision::Correction { seq, names, .. } = revision else { return false };
        self.seq = *seq;
        self.names[1].clone_from(names);
        true
    }

    /// The newest version and its notification, unless the message has been removed.
    pub(super) fn render<'a>(&self, view: RoomView<'_>, rows: &'a Rows) -> Option<(&'a DecodedRow, Notification)> {
        let logged = rows.get(&self.seq)?.as_deref()?;
        let notification = render::logged_message(view, logged)?;
        Some((logged, Notification { id: Some(self.id.clone()), ..notification }))
    }
}

/// Keyed digests of the author and of each id by which that author can refer to the message.
fn names_of(info: &RoomInfo, logged: &DecodedRow, content: &Content) -> Vec<u64> {
    let Payload::Message(message) = &logged.payload else { return Vec::new() };
    let chosen = mention::version_ids(message, content).filter_map(|id| name(info, logged, &id));
    chosen.chain(name(info, logged, &info.id_of(&logged.row))).collect()
}

fn name(info: &RoomInfo, logged: &DecodedRow, id: &str) -> Option<u64> {
    Some(info.keys().message_digest(&logged.row.jid.as_ref()?.to_bare(), id.as_bytes()).0)
}

/// A message that changes an earlier one. A removal applies at once, because its tombstone may need several reads.
pub(super) enum Revision {
    Correction { target: u64, seq: Seq, names: Vec<u64> },
    Retraction { target: u64 },
    Moderation { id: Box<str> },
}

impl Revision {
    pub(super) fn of(info: &RoomInfo, logged: &DecodedRow, content: &Content) -> Option<Self> {
        Some(match retract::target(content) {
            Some(id) if logged.row.nick.is_empty() => Self::Moderation { id },
            Some(id) => Self::Retraction { target: name(info, logged, &id)? },
            None => Self::Correction {
                target: name(info, logged, &mention::corrected_id(content)?)?,
                seq: logged.row.seq,
                names: names_of(info, logged, content),
            },
        })
    }
}

/// Log entries by position. `None` stands for a deleted one.
pub(super) type Rows = BTreeMap<Seq, Option<Arc<DecodedRow>>>;

/// Collects log entries from the join history and the store.
#[derive(Debug, Default)]
pub(super) struct Lookup {
    reads: BTreeMap<ReadId, Seq>,
    rows: Rows,
    /// The log's number of rewrites when the reads started.
    rewrites: u64,
}

impl Lookup {
    pub(super) fn is_reading(&self) -> bool {
        !self.reads.is_empty()
    }

    /// Returns the current entries at the `wanted` positions, or starts to read the missing ones. It must not be called
    /// while [`Self::is_reading`].
    pub(super) fn poll(&mut self, wanted: &BTreeSet<Seq>, view: RoomView<'_>, outbox: &mut Outbox) -> Option<Rows> {
        let is_current = std::mem::replace(&mut self.rewrites, view.log.rewrites()) == view.log.rewrites();
        self.rows.retain(|seq, _| is_current && wanted.contains(seq));
        let recent = view.log.history().iter().filter(|logged| wanted.contains(&logged.row.seq));
        self.rows.extend(recent.map(|logged| (logged.row.seq, Some(logged.clone()))));
        for seq in wanted.iter().filter(|seq| !self.rows.contains_key(seq)) {
            let query = Query::Page { room: view.info.id(), after: Seq(seq.0.saturating_sub(1)), max: 1 };
            self.reads.insert(outbox.query_store(Reader::Push, query), *seq);
        }
        self.reads.is_empty().then(|| std::mem::take(&mut self.rows))
    }

    pub(super) fn on_read(&mut self, read: ReadId, result: &QueryResult) {
        let Some(seq) = self.reads.remove(&read) else { return };
        let row = if let QueryResult::Log(rows) = result { rows.iter().find(|row| row.seq == seq) } else { None };
        self.rows.insert(seq, row.cloned().and_then(DecodedRow::decode));
    }
}
