//! Relates a message to its corrections (XEP-0308), including those that arrive after its removal.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use jid::BareJid;
use warren_model::{LogKind, RecordRow, Row};
use warren_xmpp::{Content, Stanza, ns};

use crate::ids::MessageDigest;
use crate::io::Effect;
use crate::payload::{Message, Payload};
use crate::state::{DecodedRow, Outbox, RoomInfo};

/// The key of the record with the newest ids. Those of the buckets append a number. They must never change.
const RECORD_KEY: &str = "removed-ids";
/// For one record. A removal rewrites two records, which this limits to 8 KiB each.
const MAX_REMOVED_IDS: usize = 1024;
/// Beyond about 65,000 ids, a full bucket forgets its oldest one, and the room reports that.
const BUCKETS: u64 = 64;

/// The ids in a message that its author has chosen.
struct ClientIds {
    /// The `id` attribute and the `origin-id`.
    own: Vec<Box<str>>,
    corrected: Option<Box<str>>,
}

impl ClientIds {
    fn of(message: &Message) -> Self {
        Self::new(message.id.clone(), &Content::from_canonical(&message.content).unwrap_or_default())
    }

    fn new(id: Option<Box<str>>, content: &Content) -> Self {
        let origin = super::origin_id(content);
        Self { own: id.into_iter().chain(origin).collect(), corrected: corrected_id(content) }
    }

    fn all(&self) -> impl Iterator<Item = Box<str>> {
        self.own.iter().chain(&self.corrected).cloned()
    }
}

fn corrected_id(content: &Content) -> Option<Box<str>> {
    Some(content.find("replace", ns::CORRECT)?.attr("id")?.into())
}

/// An original message and its corrections.
pub(super) struct Versions {
    /// Indexes into the searched messages.
    pub indexes: Vec<usize>,
    /// The ids by which a further correction would refer to them.
    pub ids: BTreeSet<Box<str>>,
}

impl Versions {
    /// Finds the versions of the message at `index` among one author's `messages`, which are in log order. If a client
    /// reuses an id, a correction refers to the newest message that has it.
    pub(super) fn find(messages: &[&Message], index: usize) -> Self {
        let messages: Vec<_> = messages.iter().copied().map(ClientIds::of).collect();
        let mut oldest = index;
        while let Some(corrected) = &messages[oldest].corrected
            && let Some(earlier) = messages[..oldest].iter().rposition(|other| other.own.contains(corrected))
        {
            oldest = earlier;
        }
        // If the original is not among the messages, other corrections of it may precede the oldest version.
        let start = if messages[oldest].corrected.is_some() { 0 } else { oldest };
        let mut versions = Self { indexes: Vec::new(), ids: messages[oldest].corrected.iter().cloned().collect() };
        for (at, message) in messages.iter().enumerate().skip(start) {
            if at == oldest || at == index || message.corrected.as_ref().is_some_and(|id| versions.ids.contains(id)) {
                versions.indexes.push(at);
                versions.ids.extend(message.all());
            } else {
                for id in &message.own {
                    versions.ids.remove(id);
                }
            }
        }
        versions
    }
}

/// Keyed digests of the authors and client ids of the removed messages. With them, the room rejects a late correction
/// before any occupant sees it, which a lookup in the store could not do.
#[derive(Debug, Default)]
pub(super) struct RemovedIds {
    /// The digests of each record, oldest first. Those that leave the record `None` move to their bucket.
    records: BTreeMap<Option<u64>, VecDeque<MessageDigest>>,
    unsaved: BTreeSet<Option<u64>>,
    /// Whether a full bucket has lost a digest since the last save.
    has_forgotten: bool,
}

/// The records that may hold a digest.
fn places(digest: MessageDigest) -> [Option<u64>; 2] {
    [None, Some(digest.0 % BUCKETS)]
}

impl RemovedIds {
    /// Restores the records, and adds the tombstones among `messages` that they lack.
    pub(super) fn restore(records: &[RecordRow], messages: &[Arc<DecodedRow>], info: &RoomInfo) -> Self {
        let mut removed = Self::default();
        for record in records {
            let Some(bucket) = record.key.strip_prefix(RECORD_KEY) else { continue };
            let digests = record.body.as_chunks::<8>().0.iter().map(|bytes| MessageDigest(u64::from_be_bytes(*bytes)));
            removed.records.insert(bucket.trim().parse().ok(), digests.collect());
        }
        for logged in messages {
            let Some((author, message)) = authored(logged) else { continue };
            if message.retracted.is_some() {
                ClientIds::of(message).all().for_each(|id| removed.insert(digest(info, &author, &id)));
            } else {
                removed.release(&author, message, info);
            }
        }
        removed
    }

    fn contains(&self, digest: MessageDigest) -> bool {
        places(digest).iter().filter_map(|place| self.records.get(place)).any(|digests| digests.contains(&digest))
    }

    /// Whether `content` corrects a removed message of `author`.
    pub(super) fn is_corrected_by(&self, author: &BareJid, content: &Content, info: &RoomInfo) -> bool {
        corrected_id(content).is_some_and(|id| self.contains(digest(info, author, &id)))
    }

    /// Remembers the `ids` of the versions of `removed`, in the same commit as their tombstones.
    pub(super) fn add(&mut self, removed: &DecodedRow, ids: &BTreeSet<Box<str>>, info: &RoomInfo, outbox: &mut Outbox) {
        let Some((author, _)) = authored(removed) else { return };
        for id in ids {
            self.insert(digest(info, &author, id));
        }
        self.save(outbox);
    }

    pub(super) fn add_refused(&mut self, author: &BareJid, stanza: &Stanza, info: &RoomInfo, outbox: &mut Outbox) {
        for id in ClientIds::new(stanza.head.id.clone(), &stanza.content).all() {
            self.insert(digest(info, author, &id));
        }
        self.save(outbox);
    }

    pub(super) fn on_append(&mut self, logged: &DecodedRow, info: &RoomInfo, outbox: &mut Outbox) {
        if !self.records.is_empty()
            && let Some((author, message)) = authored(logged)
            && self.release(&author, message, info)
        {
            self.save(outbox);
        }
    }

    fn insert(&mut self, digest: MessageDigest) {
        if !self.contains(digest)
            && let Some(oldest) = self.push(None, digest)
        {
            self.has_forgotten |= self.push(places(oldest)[1], oldest).is_some();
        }
    }

    /// Returns the digest that no longer fits in the record.
    fn push(&mut self, place: Option<u64>, digest: MessageDigest) -> Option<MessageDigest> {
        self.unsaved.insert(place);
        let digests = self.records.entry(place).or_default();
        digests.push_back(digest);
        if digests.len() > MAX_REMOVED_IDS { digests.pop_front() } else { None }
    }

    /// Forgets the ids that a newer message reuses, so that its author can correct it. Returns whether there were any.
    fn release(&mut self, author: &BareJid, message: &Message, info: &RoomInfo) -> bool {
        if self.records.is_empty() {
            return false;
        }
        let mut has_changed = false;
        for reused in ClientIds::of(message).own.iter().map(|id| digest(info, author, id)) {
            for place in places(reused) {
                if let Some(digests) = self.records.get_mut(&place).filter(|digests| digests.contains(&reused)) {
                    digests.retain(|digest| *digest != reused);
                    self.unsaved.insert(place);
                    has_changed = true;
                }
            }
        }
        has_changed
    }

    fn save(&mut self, outbox: &mut Outbox) {
        if std::mem::take(&mut self.has_forgotten) {
            outbox.push(Effect::LimitExceeded("removedIds"));
        }
        for place in std::mem::take(&mut self.unsaved) {
            let key = place.map_or_else(|| RECORD_KEY.into(), |bucket| format!("{RECORD_KEY} {bucket}").into());
            let body = self.records.get(&place).into_iter().flatten().flat_map(|it| it.0.to_be_bytes()).collect();
            outbox.persist(Row::Record(RecordRow { key, body }));
        }
    }
}

fn authored(logged: &DecodedRow) -> Option<(BareJid, &Message)> {
    match &logged.payload {
        Payload::Message(message) if logged.row.kind == LogKind::Message => {
            Some((logged.row.jid.as_ref()?.to_bare(), message))
        }
        _ => None,
    }
}

fn digest(info: &RoomInfo, author: &BareJid, id: &str) -> MessageDigest {
    info.keys().message_digest(author, id.as_bytes())
}
