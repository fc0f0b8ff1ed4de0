//! Drops a message that a local user sends again, as a client does with everything that was unacknowledged when its
//! connection ended (XEP-0198).
//!
//! A *repeat* has the bare JID, the `origin-id` (XEP-0359) or a long `id`, and the content of a logged message. The room
//! recognises it from memory, so no other message waits for the store. Only the repeating session receives the logged
//! message again.

mod digests;

use std::collections::VecDeque;
use std::sync::Arc;

use bytes::Bytes;
use jid::Jid;
use warren_model::fault::injected;
use warren_model::{LogKind, LogRow, Query, QueryResult, RecordRow, Seq};
use warren_xmpp::{Content, Head, MessageType, StanzaWriter, ns};

use self::digests::Digests;
use super::{alert, sanitize_message, urgent};
use crate::ids::MessageDigest;
use crate::io::ReadId;
use crate::payload::{Message, Payload};
use crate::reader::Reader;
use crate::render::contains;
use crate::room::{Parts, Room};
use crate::state::{DecodedRow, Outbox, RoomInfo, RoomView};

/// The maximum total size of the repeats that wait for a store read. A further one is answered with its own content.
const MAX_WAITING_BYTES: usize = 4 << 20;
/// The number of messages per store read. A client repeats consecutive messages, so one read answers many.
const READ_ROWS: usize = 64;
/// A shorter `id` may be a counter that starts again in each session. 120 random bits take this length in Base64.
const MIN_UNIQUE_ID_BYTES: usize = 20;
/// The prefix of the `id` that a room gives to a message without one.
const GENERATED_ID_PREFIX: &str = "w-";

/// The digests of recent messages, and the repeats that have not been answered yet.
#[derive(Debug, Default)]
pub(crate) struct Repeats {
    digests: Digests,
    /// In order of arrival. While this is not empty, `read` fetches the original of the first one.
    waiting: VecDeque<Repeat>,
    waiting_bytes: usize,
    read: Option<ReadId>,
}

#[derive(Debug)]
struct Repeat {
    sender: Jid,
    original: Seq,
    /// The answer if retention has deleted the original. A client shows a message as unsent until it is reflected.
    reflection: Bytes,
}

impl Repeats {
    /// Restores the stored digests, and adds those of `messages` that are newer than all of them.
    pub(super) fn restore(records: &[RecordRow], messages: &[Arc<DecodedRow>], info: &RoomInfo) -> Self {
        let mut digests = Digests::restore(records);
        let newest = digests.newest_position();
        for logged in messages.iter().filter(|logged| logged.row.seq > newest) {
            if let Some(digest) = digest_of_row(logged, info) {
                digests.insert(digest, logged.row.seq, logged.row.at);
            }
        }
        Self { digests, ..Self::default() }
    }

    /// Remembers a new log row, in the same commit as the row itself.
    pub(super) fn on_append(
        &mut self,
        logged: &DecodedRow,
        digest: Option<MessageDigest>,
        info: &RoomInfo,
        outbox: &mut Outbox,
    ) {
        if let Some(digest) = digest.or_else(|| digest_of_row(logged, info)) {
            self.digests.insert(digest, logged.row.seq, logged.row.at);
            self.digests.expire(info.site().expiry_time(outbox.now().wall), outbox);
            self.digests.save(outbox);
        }
    }

    /// Answers the waiting repeats in order, up to the first whose original must be read. `page` is the result of the
    /// read for the first one.
    fn answer_waiting(&mut self, page: Option<&[LogRow]>, view: RoomView<'_>, outbox: &mut Outbox) {
        let mut was_read = page.is_some();
        while let Some(repeat) = self.waiting.front() {
            let seq = repeat.original;
            let in_memory = view.log.history().iter().chain(view.log.subject()).find(|logged| logged.row.seq == seq);
            let stored = || page?.iter().find(|row| row.seq == seq).cloned().and_then(DecodedRow::decode);
            let original = in_memory.cloned().or_else(stored);
            if original.is_none() && !was_read {
                let (after, before) = (Seq(seq.0.saturating_sub(1)), view.log.head().next());
                let query = Query::Messages { room: view.info.id(), after, before, backwards: false, max: READ_ROWS };
                self.read = Some(outbox.query_store(Reader::Repeats, query));
                return;
            }
            if view.occupants.nick_of(&repeat.sender).is_some() {
                let rendered = original.and_then(|original| render_original(view, &original, &repeat.sender));
                outbox.send(&repeat.sender, rendered.unwrap_or_else(|| repeat.reflection.clone()));
            }
            self.waiting_bytes -= repeat.reflection.len();
            self.waiting.pop_front();
            was_read = false;
        }
    }
}

/// The digest of a local user's sanitised message. A message without an `origin-id` or a unique `id` has none, because a
/// user may well say the same thing twice.
pub(crate) fn digest(room: &Room, sender: &Jid, head: &Head, content: &Content) -> Option<MessageDigest> {
    if injected(room.hooks.faults().repeat_filter_off) {
        return None;
    }
    let id = if content.has("origin-id", ns::SID) { "" } else { unique_id(head.id.as_deref())? };
    Some(keyed_digest(&room.info, sender, id, own_part(content).bytes()))
}

/// What [`digest`] returned when the author sent this row's message, if the author is local.
fn digest_of_row(logged: &DecodedRow, info: &RoomInfo) -> Option<MessageDigest> {
    let Payload::Message(message) = &logged.payload else { return None };
    if logged.author_peer(info.jid()).is_some() {
        return None;
    }
    let id = if contains(&message.content, b"<origin-id") { "" } else { unique_id(message.id.as_deref())? };
    let author = logged.row.jid.as_ref()?;
    if logged.row.ingress.is_none()
        && ![ns::SHIM, ns::WARREN_ALERTS].iter().any(|ns| contains(&message.content, ns.as_bytes()))
    {
        return Some(keyed_digest(info, author, id, &message.content));
    }
    // A message that has come back from the primary room may have gained delay elements on the way.
    let content = sanitize_message(&Content::parse(&message.content).ok()?);
    Some(keyed_digest(info, author, id, own_part(&content).bytes()))
}

/// The part of a message that the room never changes.
fn own_part(content: &Content) -> Content {
    alert::without_stamps(&urgent::without_headers(content))
}

/// Clients omit the `origin-id` in a room that advertises `stable_id`, and rely on the `id` instead.
fn unique_id(id: Option<&str>) -> Option<&str> {
    id.filter(|id| id.len() >= MIN_UNIQUE_ID_BYTES && !id.starts_with(GENERATED_ID_PREFIX))
}

/// `id` is empty if `content` has an `origin-id`. Stored digests depend on that.
fn keyed_digest(info: &RoomInfo, author: &Jid, id: &str, content: &[u8]) -> MessageDigest {
    // `to_bare` formats a new address, which is several times slower.
    info.keys().message_digest(&author.clone().into_bare(), &[content, id.as_bytes()].concat())
}

/// If the log has a message with this digest, answers its repeat and returns true.
pub(crate) fn answer_if_logged(
    room: &mut Room,
    digest: MessageDigest,
    (head, content): (&Head, &Content),
    sender: &Jid,
    kind: LogKind,
) -> bool {
    let Parts { view, features, outbox, .. } = room.split();
    let repeats = &mut features.repeats;
    repeats.digests.expire(view.info.site().expiry_time(outbox.now().wall), outbox);
    let Some(mut original) = repeats.digests.position(digest) else { return false };
    let Some(occupant) = view.occupants.by_jid(sender) else { return true };
    if kind == LogKind::Subject {
        // A client would display an outdated subject as the current one.
        original = view.log.subject().map_or(original, |subject| subject.row.seq);
    }
    let reflection = StanzaWriter::new(MessageType::Groupchat)
        .from(view.info.occupant_jid(&occupant.nick))
        .id(head.id.as_deref())
        .lang(head.lang.as_deref())
        .raw(content.bytes())
        .leaf("occupant-id", ns::OCCUPANT_ID, &[("id", &occupant.occupant_id)])
        .finish()
        .to(sender);
    if repeats.waiting_bytes >= MAX_WAITING_BYTES {
        outbox.send(sender, reflection);
        return true;
    }
    repeats.waiting_bytes += reflection.len();
    repeats.waiting.push_back(Repeat { sender: sender.clone(), original, reflection });
    if repeats.read.is_none() {
        repeats.answer_waiting(None, view, outbox);
    }
    true
}

/// Handles the result of a store read.
pub(crate) fn on_read(room: &mut Room, read: ReadId, answer: &QueryResult) {
    let Parts { view, features, outbox, .. } = room.split();
    if features.repeats.read.take_if(|pending| *pending == read).is_none() {
        return;
    }
    let page = if let QueryResult::Log(rows) = answer { rows.as_slice() } else { &[] };
    features.repeats.answer_waiting(Some(page), view, outbox);
}

/// Renders a logged message, or its tombstone if it was retracted or erased.
fn render_original(view: RoomView<'_>, logged: &DecodedRow, to: &Jid) -> Option<Bytes> {
    let Payload::Message(message) = &logged.payload else { return None };
    let tombstone = message.retracted.clone().map(|content| Message { content, ..message.clone() });
    Some(view.render_message(logged, tombstone.as_ref().unwrap_or(message), false).to(to))
}
