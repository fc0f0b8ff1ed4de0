//! Stores the messages that a replica has sent to its primary room and not yet received back. They are kept as hidden
//! entries in the room log, so that they survive a restart.
//!
//! A local user's repeat of such a message is recognised here.
//! [`crate::feature::repeats`] handles the repeats of logged messages.

use jid::Jid;
use serde::{Deserialize, Serialize};
use serde_bytes::ByteBuf;
use warren_federation::{ReadId, Record};
use warren_model::{ArchiveRef, LogKind, LogRow, Now, Query, QueryResult, RecordRow, Row, Seq, UnixMs};
use warren_xmpp::{Content, Head, MessageType, Stanza};

use super::{MAX_TIMED_OUT_MESSAGES, PendingMessage, ReplicaQueue, replica_timeouts};
use crate::feature::{repeats, subject_only};
use crate::federation::FederationState;
use crate::federation::sequence::{Sequence, SequenceSender};
use crate::ids::MessageDigest;
use crate::payload::{Message, Payload};
use crate::reader::Reader;
use crate::room::Room;
use crate::state::{Entry, Outbox};

const PAGE_ROWS: usize = 256;

/// The log position of the oldest pending message. The record exists only while a message is pending.
#[derive(Serialize, Deserialize)]
struct OldestPending(u64);

impl Record for OldestPending {
    const KIND: &str = "pending";
}

impl Sequence<'_> {
    /// Writes a pending message to the room log, in an entry that clients never see. A message is pending until the
    /// primary room, which orders the messages of all sites, has sent it back. Call this before sending the message to
    /// the primary, so that the entry is committed first.
    pub(super) fn persist_pending_message(&mut self, pending: &PendingMessage) -> LogRow {
        let entry = Entry {
            jid: Some(&pending.user),
            nick: &pending.nick,
            id: Some(pending.id.clone()),
            sent_at: Some(pending.queued_at.wall),
            ..Entry::new(LogKind::Waiting, Payload::Waiting(Some(to_payload(pending))))
        };
        self.room.append(entry).row.clone()
    }

    /// Handles a result of the reads that [`Self::recover_pending_messages`] started, and requests the next page of the
    /// log.
    pub(crate) fn on_replica_read(&mut self, read: ReadId, answer: &mut QueryResult) {
        if self.room.federation.replica.recovery_read != Some(read) {
            return;
        }
        let after = match answer {
            QueryResult::Positions(found) => {
                let starts = found.iter().copied().chain([self.room.federation.replica.recorded_oldest]);
                starts.flatten().min().map(|seq| Seq(seq.0.saturating_sub(1)))
            }
            QueryResult::Log(rows) => {
                let last = rows.last().map(|row| row.seq);
                for row in std::mem::take(rows) {
                    self.restore_pending_row(row);
                }
                last
            }
            _ => None,
        };
        let (room, end) = (self.room.info.id(), self.room.log.loaded_head());
        let next = after
            .filter(|after| *after < end)
            .map(|after| self.room.outbox.query_store(Reader::Replica, Query::Page { room, after, max: PAGE_ROWS }));
        self.room.federation.replica.recovery_read = next;
        if next.is_none() {
            drop_queued(self.room);
            if !self.room.info.is_replica() {
                self.publish_pending_locally();
            }
            self.sender().flush_to_primary(true);
        }
    }

    /// If `row` holds a message that the primary had not confirmed when the room was loaded, queues that message again,
    /// ahead of all newer ones.
    fn restore_pending_row(&mut self, row: LogRow) {
        let (message, timed_out) = match Payload::decode(&row.payload) {
            Some(Payload::Waiting(Some(message))) => (message, false),
            Some(Payload::GivenUp(message)) => (message, true),
            _ => return,
        };
        let (Some(user), Some(id)) = (row.jid.clone(), row.id.clone()) else { return };
        let row = LogRow { payload: Vec::new(), ..row };
        if row.seq > self.room.log.loaded_head() {
            return;
        }
        if self.room.federation.seen.contains_id(&id) {
            // The primary has sent the message back in the meantime, so it is already in the log.
            return clear_pending_row(&mut self.room.outbox, Some(row));
        }
        let (from, to) = (Some(user.clone()), Some(Jid::from(self.room.info.jid().clone())));
        let head = Head { from, to, id: message.id, lang: message.lang, ..Head::new(MessageType::Groupchat) };
        let stanza = Stanza::new(head, Content::parse(&message.content).unwrap_or_default());
        let pending = PendingMessage {
            kind: if subject_only(&stanza.content) { LogKind::Subject } else { LogKind::Message },
            digest: repeats::digest(self.room, &user, &stanza.head, &stanza.content),
            stanza,
            user,
            nick: (*row.nick).into(),
            downstream: None,
            origin: self.room.info.jid().clone(),
            id,
            queued_at: Now { wall: row.sent_at, ..self.now },
            sent_at: Some(self.now.mono),
            row: Some(row),
        };
        if timed_out {
            return self.room.federation.replica.timed_out.push_back(pending);
        }
        self.room.federation.replica.insert_recovered(pending);
    }
}

impl SequenceSender<'_> {
    /// Stores the position from which the next load of the room must search. Called after each input.
    pub(crate) fn record_oldest_pending(&mut self) {
        let queue = &mut self.room.federation.replica;
        let unrecovered = queue.recovery_read.and(queue.recorded_oldest);
        let positions = queue.pending.iter().filter_map(|message| Some(message.row.as_ref()?.seq));
        let oldest = positions.chain(unrecovered).min();
        if oldest == queue.recorded_oldest {
            return;
        }
        queue.recorded_oldest = oldest;
        match oldest {
            Some(seq) => OldestPending(seq.0).save(self.room.info.jid(), self.room.outbox),
            None => OldestPending::delete(self.room.info.jid(), self.room.outbox),
        }
    }

    /// Called after the room was loaded. Starts to reload the stored messages that the primary room has not confirmed.
    ///
    /// The search starts at [`OldestPending`], and always covers the most recent entries. Those hold the messages that
    /// have just timed out.
    pub(in crate::federation) fn recover_pending_messages(&mut self) {
        if self.room.info.is_replica() {
            let timeout = u64::try_from(replica_timeouts(self.room.info).1.as_millis()).unwrap_or(u64::MAX);
            let marks =
                vec![ArchiveRef::Since(UnixMs(self.room.log.last_at().0.saturating_sub(timeout.saturating_mul(2))))];
            self.room.federation.replica.recovery_read = Some(
                self.room.outbox.query_store(Reader::Replica, Query::Find { room: self.room.info.id(), refs: marks }),
            );
        }
    }
}

impl ReplicaQueue {
    pub(in crate::federation) fn restore(records: &[RecordRow]) -> Self {
        let recorded_oldest = OldestPending::restore(records).map(|(_, oldest)| Seq(oldest.0)).next();
        Self { recorded_oldest, ..Self::default() }
    }

    /// Records that the primary room did not confirm a message in time. The message stays in the store, because the
    /// primary may have received it. Another site may then relay it back to this room, even after a restart, and this
    /// room publishes the stored copy.
    pub(super) fn mark_timed_out(&mut self, pending: PendingMessage, outbox: &mut Outbox) {
        if let Some(row) = pending.row.clone() {
            outbox.persist(Row::UpsertLog(LogRow { payload: Payload::GivenUp(to_payload(&pending)).encode(), ..row }));
        }
        self.timed_out.push_back(pending);
        if self.timed_out.len() > MAX_TIMED_OUT_MESSAGES {
            let oldest = self.timed_out.pop_front();
            clear_pending_row(outbox, oldest.and_then(|pending| pending.row));
        }
    }
}

/// Erases the content of the hidden log entry that held a message while it awaited the primary's confirmation.
pub(super) fn clear_pending_row(outbox: &mut Outbox, row: Option<LogRow>) {
    if let Some(row) = row {
        outbox.persist(Row::UpsertLog(LogRow { payload: Payload::Waiting(None).encode(), ..row }));
    }
}

/// Rewrites the hidden log entry of a pending message whose sender or ids have changed.
pub(super) fn update_pending_row(outbox: &mut Outbox, pending: &mut PendingMessage) {
    let payload = Payload::Waiting(Some(to_payload(pending)));
    if let Some(row) = &mut pending.row {
        row.jid = Some(pending.user.clone());
        row.id = Some(pending.id.clone());
        outbox.persist(Row::UpsertLog(LogRow { payload: payload.encode(), ..row.clone() }));
    }
}

fn to_payload(pending: &PendingMessage) -> Message {
    let (head, content) = (&pending.stanza.head, ByteBuf::from(pending.stanza.content.bytes().to_vec()));
    Message { id: head.id.clone(), lang: head.lang.clone(), content, ..Message::default() }
}

impl FederationState {
    /// Whether a message with this digest is pending.
    pub(crate) fn awaits_primary(&self, digest: MessageDigest) -> bool {
        self.replica.pending.iter().any(|message| message.digest == Some(digest))
    }
}

impl ReplicaQueue {
    /// If `repeat` equals a pending message, makes its session the sender of that message and returns true. That
    /// session then receives the error if the primary refuses the message.
    pub(super) fn merge_repeat(&mut self, repeat: &PendingMessage, outbox: &mut Outbox) -> bool {
        let Some(original) = self.pending.iter_mut().find(|original| repeat.repeats(original)) else { return false };
        if original.user != repeat.user {
            original.user = repeat.user.clone();
            original.stanza.head.from = Some(repeat.user.clone());
            update_pending_row(outbox, original);
        }
        true
    }

    /// If `repeat` equals a message that timed out, replaces that message and takes over its ids. The primary may have
    /// received the original, and then drops the repeat as a duplicate.
    pub(super) fn retry_timed_out(&mut self, repeat: &mut PendingMessage, outbox: &mut Outbox) {
        let Some(original) = self.take_timed_out(|original| repeat.repeats(original)) else { return };
        clear_pending_row(outbox, original.row);
        repeat.id = original.id;
        repeat.stanza.head.id = original.stanza.head.id;
        update_pending_row(outbox, repeat);
    }
}

impl PendingMessage {
    fn repeats(&self, other: &Self) -> bool {
        self.digest.is_some() && self.digest == other.digest
    }
}

/// Removes the repeats that were queued while a newly loaded room was still reading their originals from the store.
/// None of them has been sent to the primary.
pub(super) fn drop_queued(room: &mut Room) {
    for mut message in std::mem::take(&mut room.federation.replica.pending) {
        let stanza = (&message.stanza.head, &message.stanza.content);
        let is_logged = message
            .digest
            .is_some_and(|digest| repeats::answer_if_logged(room, digest, stanza, &message.user, message.kind));
        if is_logged || room.federation.replica.merge_repeat(&message, &mut room.outbox) {
            clear_pending_row(&mut room.outbox, message.row);
        } else {
            room.federation.replica.retry_timed_out(&mut message, &mut room.outbox);
            room.federation.replica.pending.push_back(message);
        }
    }
}
