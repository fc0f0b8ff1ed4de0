//! Repeats the notifications of urgent messages. Each message has a record, which is committed with its log entry.

use std::cell::LazyCell;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use jid::BareJid;
use serde::{Deserialize, Serialize};
use warren_model::conversation::is_conversation;
use warren_model::gcra::Gcra;
use warren_model::notification::{Notification, Reason};
use warren_model::{RecordRow, Row, Seq, UnixMs};

use super::audience::{Audience, Readers};
use super::request;
use super::tracked::{Lookup, Revision, Rows, Tracked};
use crate::feature::notify::{EVERYONE_RATE, admit};
use crate::io::{Effect, Site};
use crate::payload::Payload;
use crate::state::{DecodedRow, Outbox, RoomInfo};

/// The start of the records' keys. It must never change.
const KEY_PREFIX: &str = "push ";
/// The wait before each attempt. The repeats follow the first attempt after 1, 5, 15, 60 and 180 minutes.
const WAIT_MINUTES: [u64; 6] = [0, 1, 4, 10, 45, 120];
/// The shortest interval between two combined notifications.
const COMBINED_INTERVAL: Duration = Duration::from_mins(1);
/// A record is discarded after this long without an attempt, for example after a rollback or a restore.
const MAX_INTERRUPTION: Duration = Duration::from_hours(24);
const MAX_MESSAGES: usize = 32;
/// Each acknowledgement rewrites the record. Those beyond this number are stored with the next attempt instead.
const MAX_ACKNOWLEDGEMENT_WRITES: usize = 1000;
/// With this many acknowledgements, the repeats end for all users.
const MAX_ACKNOWLEDGEMENTS: usize = 20_000;

#[derive(Debug, Serialize, Deserialize)]
struct Record {
    /// The position of the first version, which identifies the record.
    position: Seq,
    message: Tracked,
    /// The [`digest`] of the author.
    author: u64,
    /// The message arrived late or above the rate limit. All such messages share their notifications.
    is_combined: bool,
    attempts: u8,
    /// The time of the last attempt, or else of the arrival.
    waiting_since: UnixMs,
    /// The [`digest`] of each account that has acknowledged the message.
    acknowledged: BTreeSet<u64>,
    #[serde(skip)]
    due: Duration,
}

impl Record {
    /// The wait before the next attempt, if there is one.
    fn wait(&self) -> Option<Duration> {
        WAIT_MINUTES.get(usize::from(self.attempts)).copied().map(Duration::from_mins)
    }

    fn key(&self) -> Box<str> {
        format!("{KEY_PREFIX}{}", self.position.0).into()
    }

    fn save(&self, outbox: &mut Outbox) {
        let mut body = Vec::new();
        // Serialising plain data into a `Vec` cannot fail.
        let _ = ciborium::into_writer(self, &mut body);
        outbox.persist(Row::Record(RecordRow { key: self.key(), body }));
    }

    fn delete(&self, outbox: &mut Outbox) {
        outbox.persist(Row::RecordGone(self.key()));
    }
}

pub(super) fn digest(info: &RoomInfo, user: &BareJid) -> u64 {
    info.keys().message_digest(user, KEY_PREFIX.as_bytes()).0
}

/// The urgent messages with remaining attempts, oldest first.
#[derive(Debug, Default)]
pub(super) struct UrgentMessages {
    records: Vec<Record>,
    limiter: Gcra,
    combined_not_before: Duration,
    pub lookup: Lookup,
}

impl UrgentMessages {
    pub(super) fn restore(rows: &[RecordRow], site: &Site, outbox: &mut Outbox) -> Self {
        let now = outbox.now();
        let mut records = Vec::new();
        for row in rows.iter().filter(|row| row.key.starts_with(KEY_PREFIX)) {
            // A later release may have written another format.
            let Ok(mut record) = ciborium::from_reader::<Record, _>(&row.body[..]) else { continue };
            let waited = site.expiry_time(now.wall).since(record.waiting_since);
            if waited > MAX_INTERRUPTION {
                record.delete(outbox);
                continue;
            }
            // An attempt is counted before it is made, so the first one may not have left the previous node.
            let wait = if record.attempts > 1 { record.wait().unwrap_or_default() } else { Duration::ZERO };
            record.due = now.mono + wait.saturating_sub(waited);
            records.push(record);
        }
        records.sort_by_key(|record| record.position);
        Self { records, ..Self::default() }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.records.is_empty()
    }

    pub(super) fn deadline(&self) -> Option<Duration> {
        if self.lookup.is_reading() { None } else { self.records.iter().map(|record| record.due).min() }
    }

    pub(super) fn add(&mut self, message: Tracked, author: u64, is_late: bool, outbox: &mut Outbox) {
        // One flapping alert must not end the repeats of other authors.
        let rank =
            |record: &Record| (self.records.iter().filter(|it| it.author == record.author).count(), record.attempts);
        if self.records.len() >= MAX_MESSAGES
            && let Some(at) = (0..self.records.len()).rev().max_by_key(|at| rank(&self.records[*at]))
        {
            self.records.remove(at).delete(outbox);
            outbox.push(Effect::LimitExceeded("notificationsPerMinute"));
        }
        let now = outbox.now();
        let is_combined = is_late || !admit(&mut self.limiter, EVERYONE_RATE, now.mono);
        let record = Record {
            position: message.seq,
            message,
            author,
            is_combined,
            attempts: 0,
            waiting_since: now.wall,
            acknowledged: BTreeSet::new(),
            due: if is_combined { now.mono.max(self.combined_not_before) } else { now.mono },
        };
        record.save(outbox);
        self.records.push(record);
    }

    pub(super) fn revise(&mut self, revision: &Revision, outbox: &mut Outbox) {
        let Some(at) = self.records.iter().rposition(|record| record.message.is_target_of(revision)) else { return };
        if self.records[at].message.apply(revision) {
            self.records[at].save(outbox);
        } else {
            self.records.remove(at).delete(outbox);
        }
    }

    pub(super) fn acknowledge(&mut self, id: &str, user: &BareJid, info: &RoomInfo, outbox: &mut Outbox) {
        let Some(at) = self.records.iter().position(|record| *record.message.id == *id) else { return };
        let record = &mut self.records[at];
        if !info.site().is_account(user) || !record.acknowledged.insert(digest(info, user)) {
            return;
        }
        if record.acknowledged.len() <= MAX_ACKNOWLEDGEMENT_WRITES {
            record.save(outbox);
        } else if record.acknowledged.len() >= MAX_ACKNOWLEDGEMENTS {
            self.records.remove(at).delete(outbox);
        }
    }

    pub(super) fn send_due(&mut self, readers: Readers<'_>, outbox: &mut Outbox) {
        let now = readers.view.now;
        if self.deadline().is_none_or(|due| due > now.mono) {
            return;
        }
        let is_combined_due = self.records.iter().any(|record| record.is_combined && record.due <= now.mono);
        let is_due = |record: &Record| if record.is_combined { is_combined_due } else { record.due <= now.mono };
        let due = self.records.iter().filter(|record| is_due(record));
        let wanted = due.clone().map(|record| record.message.seq).collect();
        let Some(rows) = self.lookup.poll(&wanted, readers.view, outbox) else { return };
        if is_combined_due {
            self.combined_not_before = now.mono + COMBINED_INTERVAL;
        }
        let users = readers.among(&Audience::Everyone);
        let (combined, single): (Vec<_>, Vec<_>) = due.partition(|record| record.is_combined);
        let mut notified = BTreeSet::new();
        for records in single.chunks(1).chain([&combined[..]]) {
            notified.extend(attempt(records, &rows, &users, readers, outbox));
        }
        self.records.retain_mut(|record| {
            if !is_due(record) {
                return true;
            }
            // A combined notification counts only for the messages that are nearly due, so that each keeps its schedule.
            if record.due > now.mono + record.wait().unwrap_or_default() / 4 {
                record.due = record.due.max(now.mono + COMBINED_INTERVAL);
                return true;
            }
            record.attempts = record.attempts.saturating_add(1);
            if notified.contains(&record.position)
                && let Some(wait) = record.wait()
            {
                record.waiting_since = now.wall;
                record.due = now.mono + wait;
                record.save(outbox);
                return true;
            }
            record.delete(outbox);
            false
        });
    }
}

/// Requests one notification for each user who has not acknowledged all of the messages. Returns the positions of the
/// messages that had a recipient.
fn attempt(
    records: &[&Record],
    rows: &Rows,
    users: &BTreeSet<BareJid>,
    readers: Readers<'_>,
    outbox: &mut Outbox,
) -> BTreeSet<Seq> {
    let view = readers.view;
    let messages: Vec<_> =
        records.iter().filter_map(|record| Some((*record, record.message.render(view, rows)?))).collect();
    let mut recipients_by_messages = BTreeMap::<Vec<usize>, Vec<_>>::new();
    for user in users {
        let digest = LazyCell::new(|| digest(view.info, user));
        let mut pending = Vec::new();
        let mut strongest = Reason::Everyone;
        for (index, (record, (logged, _))) in messages.iter().enumerate() {
            let has_acknowledged = !record.acknowledged.is_empty() && record.acknowledged.contains(&*digest);
            if !has_acknowledged && readers.accepts(user, logged) {
                pending.push(index);
                strongest = strongest.max(reason(view.info, logged, user));
            }
        }
        if !pending.is_empty() {
            recipients_by_messages.entry(pending).or_default().push((user.clone(), strongest));
        }
    }
    let mut notified = BTreeSet::new();
    for (pending, recipients) in recipients_by_messages {
        let mut notifications = Vec::new();
        for (count, index) in (1..).zip(pending) {
            let (record, (_, notification)) = &messages[index];
            let attempt = record.attempts.saturating_add(1);
            notifications.push(Notification { is_urgent: true, attempt, count, ..notification.clone() });
            notified.insert(record.position);
        }
        request(view, notifications.into_iter().rev(), recipients, outbox);
    }
    notified
}

fn reason(info: &RoomInfo, logged: &DecodedRow, user: &BareJid) -> Reason {
    let is_named = matches!(&logged.payload, Payload::Message(message)
        if message.mentions.iter().flatten().any(|mention| mention.names(user)));
    if is_named || is_conversation(info.jid()) { Reason::Personal } else { Reason::Everyone }
}
