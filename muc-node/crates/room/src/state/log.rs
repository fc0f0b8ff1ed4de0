//! The room log, which is the ordered record of a room's messages, joins, leaves and other changes. This module appends
//! rows to it, and keeps the newest messages and the subject in memory.

use std::sync::Arc;
use std::time::Duration;

use jid::{BareJid, Jid};
use warren_model::archive_order::ArchiveOrder;
use warren_model::{LogKind, LogRow, Now, Row, Seq, UnixMs};

use super::activity::Activity;
use super::history::History;
use super::{HISTORY_WINDOW, Outbox, RoomInfo};
use crate::ids::MessageDigest;
use crate::io::Effect;
use crate::payload::{Message, Payload};

/// If the wall clock is more than this far behind the newest log row, the room assumes that the clock was reset. A
/// smaller difference is treated as clock skew.
pub(crate) const MAX_CLOCK_SKEW: Duration = Duration::from_secs(10);

/// How far ahead of the clock a burst of messages may push the timestamps, in order to keep them distinct.
const MAX_TIMESTAMP_LEAD: Duration = Duration::from_secs(5);

/// The fields of a new room log row. [`RoomLog::append`] adds the position, the ownership epoch and the timestamp.
pub(crate) struct Entry<'a> {
    pub kind: LogKind,
    pub jid: Option<&'a Jid>,
    pub nick: &'a str,
    pub ingress: Option<&'a BareJid>,
    pub id: Option<Box<str>>,
    /// The original send time. `None` means the time of the append.
    pub sent_at: Option<UnixMs>,
    /// The digest for duplicate detection, if the caller has already computed it.
    pub digest: Option<MessageDigest>,
    pub payload: Payload,
}

impl Entry<'_> {
    /// An entry with no author, which the room itself generates now.
    pub(crate) fn new(kind: LogKind, payload: Payload) -> Self {
        Self { kind, jid: None, nick: "", ingress: None, id: None, sent_at: None, digest: None, payload }
    }
}

/// A log row with its decoded payload. The encoded `row.payload` may be empty.
#[derive(Clone, Debug)]
pub(crate) struct DecodedRow {
    pub row: LogRow,
    pub payload: Payload,
}

impl DecodedRow {
    /// Decodes a stored row. Returns `None` if the payload is unreadable.
    pub fn decode(row: LogRow) -> Option<Arc<Self>> {
        let payload = Payload::decode(&row.payload)?;
        Some(Arc::new(Self { row, payload }))
    }

    pub fn is_recovered(&self) -> bool {
        matches!(&self.payload, Payload::Message(message) if message.recovered)
    }

    /// See [`Message::is_silent`].
    pub fn is_silent(&self) -> bool {
        matches!(&self.payload, Payload::Message(message) if message.is_silent())
    }

    /// The time under which the archive and the join history list the row.
    pub fn archived_at(&self) -> UnixMs {
        if self.is_silent() { self.row.sent_at } else { self.row.at }
    }

    /// When the row's author wrote it, according to this site's clock.
    pub fn written_at(&self) -> UnixMs {
        match &self.payload {
            Payload::Message(Message { written_at: Some(at), .. }) => *at,
            _ => self.row.sent_at,
        }
    }

    /// The federated room through which the row's author joined, or `None` for a local author. `room` is this room's
    /// address.
    ///
    /// A replica room sends its users' messages to a primary room for ordering, and receives them back. Those rows
    /// arrive from a peer, but their authors are local.
    pub fn author_peer(&self, room: &BareJid) -> Option<&BareJid> {
        let originated_here =
            matches!(&self.payload, Payload::Message(message) if message.origin.as_ref() == Some(room));
        self.row.ingress.as_ref().filter(|_| !originated_here)
    }
}

/// The in-memory state of the room log: the newest position (the *head*), the newest messages and the subject. All
/// other rows are only in the store.
#[derive(Debug, Default)]
pub(crate) struct RoomLog {
    head: Seq,
    loaded_head: Seq,
    last_at: UnixMs,
    /// The timestamp of the newest message or subject.
    last_message_at: UnixMs,
    history: History,
    /// The newest recovered messages, by time. Only clients get them as history.
    recovered: History,
    order: ArchiveOrder,
    /// The messages and subjects that were appended or rewritten, while a reader follows those changes.
    journal: Option<Vec<Arc<DecodedRow>>>,
    rewrites: u64,
    /// The messages that have lost their content since [`Self::take_removed`].
    removed: Vec<Seq>,
    subject: Option<Arc<DecodedRow>>,
    activity: Activity,
}

fn max_history_messages(info: &RoomInfo) -> usize {
    usize::try_from(info.config().history.max_messages).unwrap_or(usize::MAX).min(HISTORY_WINDOW.messages)
}

impl RoomLog {
    /// Restores the state of a stored log. `head` is the position of its newest row, and `messages` are its newest
    /// messages. `last_at` is the timestamp of the newest stored message, even if that message could not be decoded.
    pub(crate) fn restore(
        head: Seq,
        last_at: UnixMs,
        subject: Option<Arc<DecodedRow>>,
        messages: &[Arc<DecodedRow>],
        order: ArchiveOrder,
        info: &RoomInfo,
    ) -> Self {
        let mut log =
            Self { head, loaded_head: head, last_at, last_message_at: last_at, subject, order, ..Self::default() };
        for message in messages {
            log.activity.record(message);
            log.add_to_history(message.clone());
        }
        log.trim_history(info);
        log
    }

    /// The position of the newest row.
    pub(crate) fn head(&self) -> Seq {
        self.head
    }

    /// The position of the newest row when the room was loaded. This node has written all later rows, in the current
    /// ownership epoch.
    pub(crate) fn loaded_head(&self) -> Seq {
        self.loaded_head
    }

    /// The timestamp of the newest row.
    pub(crate) fn last_at(&self) -> UnixMs {
        self.last_at
    }

    /// False only if the log certainly has neither a message nor a subject.
    pub(crate) fn may_have_messages(&self) -> bool {
        self.last_message_at > UnixMs(0) || self.subject.is_some()
    }

    pub(crate) fn history(&self) -> &History {
        &self.history
    }

    pub(crate) fn recovered_history(&self) -> &History {
        &self.recovered
    }

    pub(crate) fn order(&self) -> &ArchiveOrder {
        &self.order
    }

    /// The caller must store the changed order.
    pub(crate) fn order_mut(&mut self) -> &mut ArchiveOrder {
        &mut self.order
    }

    /// How often a row was overwritten since the room was loaded. A change outdates the running store reads.
    pub(crate) fn rewrites(&self) -> u64 {
        self.rewrites
    }

    /// The positions of the messages that were retracted, moderated or erased since the last call.
    pub(crate) fn take_removed(&mut self) -> Vec<Seq> {
        std::mem::take(&mut self.removed)
    }

    pub(crate) fn start_journal(&mut self) {
        self.journal = Some(Vec::new());
    }

    pub(crate) fn stop_journal(&mut self) {
        self.journal = None;
    }

    pub(crate) fn take_journal(&mut self) -> Vec<Arc<DecodedRow>> {
        self.journal.as_mut().map_or_default(std::mem::take)
    }

    /// Adds a stored message. The caller must then trim the history.
    pub(crate) fn add_to_history(&mut self, logged: Arc<DecodedRow>) {
        if logged.is_recovered() {
            self.recovered.insert(logged, |it| (it.row.sent_at, it.row.seq));
        } else {
            self.history.insert(logged, |it| it.row.seq);
        }
    }

    /// The join history from the time `since` on, including recovered messages, in the order of the archive.
    pub(crate) fn shown_history(&self, since: UnixMs, info: &RoomInfo) -> Vec<&Arc<DecodedRow>> {
        let mut shown: Vec<_> = self.history.since(since).collect();
        if self.recovered.iter().len() > 0 {
            shown.extend(self.recovered.iter().filter(|logged| logged.row.sent_at >= since));
            shown.sort_by_cached_key(|logged| self.order.rank(logged.row.seq));
            shown.drain(..shown.len().saturating_sub(max_history_messages(info)));
        }
        shown
    }

    /// When the oldest message that a joining client would receive was sent, or the current time if there is none.
    pub(crate) fn history_start(&self, info: &RoomInfo, now: Now) -> UnixMs {
        let since = info.history_cutoff(now);
        // Each message for each peer asks this, so the usual case does not allocate.
        let oldest = if self.recovered.iter().len() == 0 {
            self.history.since(since).next()
        } else {
            self.shown_history(since, info).first().copied()
        };
        oldest.map_or(now.wall, |oldest| oldest.archived_at())
    }

    /// The row of the current subject, if one was ever set.
    pub(crate) fn subject(&self) -> Option<&Arc<DecodedRow>> {
        self.subject.as_ref()
    }

    /// The estimated number of messages per hour.
    pub(crate) fn messages_per_hour(&self, now: UnixMs) -> f64 {
        self.activity.messages_per_hour(now)
    }

    /// Appends a row at the next position, persists it, and adds it to the join history.
    ///
    /// `as_of` replaces the current time as the timestamp, for example with the row's time in another site's log. The
    /// timestamp is raised to that of the previous row if necessary.
    pub(crate) fn append(
        &mut self,
        entry: Entry<'_>,
        as_of: Option<UnixMs>,
        info: &RoomInfo,
        outbox: &mut Outbox,
    ) -> Arc<DecodedRow> {
        let now = outbox.now().wall;
        // Handle a wall clock that is behind the previous row's timestamp. A small difference comes from a clock
        // correction, or from another node whose clock was ahead. The new row then reuses the previous timestamp. A
        // large difference means that the earlier timestamps were wrong. The new row then gets the current time,
        // although that is earlier than the previous row's.
        //
        // Such a decrease never hides a row from a query by time (`start` in XEP-0313, `since` in a join), because the
        // query returns everything from the first matching row onwards. It can only add rows to the result.
        if as_of.is_none() && self.last_at.since(now) > MAX_CLOCK_SKEW {
            self.last_at = now;
        }
        let at = as_of.unwrap_or(now);
        self.head = self.head.next();
        self.last_at = self.last_at.max(at);
        let is_recovered = matches!(&entry.payload, Payload::Message(message) if message.recovered);
        let is_message = matches!(entry.kind, LogKind::Message | LogKind::Subject);
        if is_message && !is_recovered {
            // Some clients sort by timestamp, and show messages with equal timestamps in any order.
            if self.last_at == self.last_message_at && self.last_at.since(now) < MAX_TIMESTAMP_LEAD {
                self.last_at = self.last_at.plus(Duration::from_millis(1));
            }
            self.last_message_at = self.last_at;
        }
        let row = LogRow {
            seq: self.head,
            epoch: info.epoch(),
            kind: entry.kind,
            at: self.last_at,
            sent_at: entry.sent_at.unwrap_or(self.last_at),
            jid: entry.jid.cloned(),
            nick: entry.nick.into(),
            ingress: entry.ingress.cloned(),
            id: entry.id,
            // The in-memory copy holds the decoded payload. Only the store needs the bytes.
            payload: Vec::new(),
        };
        outbox.persist(Row::Log(LogRow { payload: entry.payload.encode(), ..row.clone() }));
        let logged = Arc::new(DecodedRow { row, payload: entry.payload });
        if is_message && let Some(journal) = &mut self.journal {
            journal.push(logged.clone());
        }
        match entry.kind {
            LogKind::Message if is_recovered => self.add_to_history(logged.clone()),
            LogKind::Subject if is_recovered && !self.is_newest_subject(&logged) => {}
            LogKind::Message => {
                if self.activity.record(&logged) && at == now {
                    outbox.push(Effect::MessageLogged);
                }
                self.history.extend([logged.clone()]);
                self.trim_history(info);
            }
            LogKind::Subject => self.subject = Some(logged.clone()),
            _ => {}
        }
        logged
    }

    /// Overwrites a stored message with `tombstone`, its retracted form (XEP-0424), and removes it from the history
    /// that joining clients receive.
    pub(crate) fn retract(&mut self, row: LogRow, tombstone: Message, outbox: &mut Outbox) {
        self.rewrite(LogRow { payload: Payload::Message(tombstone).encode(), ..row }, outbox);
    }

    /// Overwrites a stored row, and its copy in the join history or as the subject.
    pub(crate) fn rewrite(&mut self, row: LogRow, outbox: &mut Outbox) {
        self.rewrites += 1;
        if let Some(logged) = DecodedRow::decode(row.clone()) {
            if matches!(&logged.payload, Payload::Message(message) if message.retracted.is_some() || row.jid.is_none())
            {
                self.removed.push(row.seq);
            }
            if let Some(journal) = &mut self.journal {
                journal.push(logged.clone());
            }
            if self.is_current_subject(&logged) {
                self.subject = Some(logged);
            } else if row.kind == LogKind::Message {
                self.recovered.replace(logged.clone());
                self.history.replace(logged);
            }
        }
        outbox.persist(Row::UpsertLog(row));
    }

    /// Drops the oldest messages until the history is within the current limits.
    pub(crate) fn trim_history(&mut self, info: &RoomInfo) {
        let messages = max_history_messages(info);
        self.history.trim(messages, info.max_history_bytes());
        let ends = self.recovered.iter().next_back().zip(self.history.iter().next());
        let is_displaced = self.history.iter().len() == messages
            && ends.is_some_and(|(newest, oldest)| self.order.anchor_of(newest.row.seq) < oldest.row.seq);
        self.recovered.trim(if is_displaced { 0 } else { messages }, info.max_history_bytes());
    }

    fn is_newest_subject(&self, logged: &DecodedRow) -> bool {
        matches!(&logged.payload, Payload::Message(message) if message.retracted.is_none())
            && self.subject().is_none_or(|current| current.row.sent_at < logged.row.sent_at)
    }

    /// Generates the `id` attribute for a message that has none.
    pub(crate) fn generate_message_id(&self, info: &RoomInfo) -> Box<str> {
        format!("w-{}", info.keys().encode(info.epoch(), self.head.next())).into()
    }

    pub(crate) fn is_current_subject(&self, logged: &DecodedRow) -> bool {
        self.subject().is_some_and(|subject| subject.row.seq == logged.row.seq)
    }

    /// The log position just before the oldest message that a joining client would receive as history.
    pub(crate) fn position_before_history(&self, info: &RoomInfo, now: Now) -> Seq {
        let oldest = self.history.since(info.history_cutoff(now)).next();
        oldest.map_or(self.head, |logged| Seq(logged.row.seq.0.saturating_sub(1)))
    }
}
