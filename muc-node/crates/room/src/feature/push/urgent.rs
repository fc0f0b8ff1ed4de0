//! Repeats the notifications of urgent messages. Each message has a record, which is committed with its log entry.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use jid::BareJid;
use serde::{Deserialize, Serialize};
use warren_model::conversation::is_conversation;
use warren_model::gcra::Gcra;
use warren_model::notification::{Notification, Reason};
use warren_model::{RecordRow, Row, Seq, UnixMs};

use super::audience::{Audience, Readers};
use super::paging::{Alert, Paging};
use super::request;
use super::tracked::{Lookup, Revision, Rows, Tracked};
use crate::feature::notify::{EVERYONE_RATE, admit};
use crate::feature::urgent::is_guest_of_any_site;
use crate::io::{Effect, Site};
use crate::state::{Outbox, RoomInfo};

/// The start of the records' keys. It must never change.
const KEY_PREFIX: &str = "push ";
/// The wait before each attempt. The repeats follow the first attempt after 1, 5, 15, 60 and 180 minutes.
const WAIT_MINUTES: [u64; 6] = [0, 1, 4, 10, 45, 120];
/// The time from the first attempt to the last, which is the sum of [`WAIT_MINUTES`].
pub(in crate::feature) const PAGING_PERIOD: Duration = Duration::from_hours(3);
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
    /// The message reports alerts, so the first acknowledgement also ends the pages of the people whom it names.
    #[serde(default)]
    is_alert: bool,
    /// The message arrived late or above the rate limit. All such messages share their notifications.
    is_combined: bool,
    attempts: u8,
    /// The time of the last attempt, or else of the arrival.
    waiting_since: UnixMs,
    /// The [`digest`] of each person on any site who has acknowledged the message.
    acknowledged: BTreeSet<u64>,
    #[serde(skip)]
    due: Duration,
}

impl Record {
    /// The wait before the next attempt, if there is one.
    fn wait(&self) -> Option<Duration> {
        WAIT_MINUTES.get(usize::from(self.attempts)).copied().map(Duration::from_mins)
    }

    /// A combined notification counts only for the messages that are nearly due, so that each keeps its schedule.
    fn counts_attempt_at(&self, now: Duration) -> bool {
        self.due <= now + self.wait().unwrap_or_default() / 4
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

/// Identifies a person, who has an account of the same name on each of the room's equal sites.
pub(super) fn digest(info: &RoomInfo, user: &BareJid) -> u64 {
    let shared = user.node().filter(|_| info.policy().is_user_of_equal_site(user));
    let person = shared.map(|name| info.jid().domain().with_node(name));
    info.keys().message_digest(person.as_ref().unwrap_or(user), KEY_PREFIX.as_bytes()).0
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

    pub(super) fn add(&mut self, message: Tracked, author: u64, is_alert: bool, is_late: bool, outbox: &mut Outbox) {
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
            is_alert,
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
        // An acknowledgement ends the pages of other people, which neither the author nor a guest may do.
        let reader = digest(info, user);
        if reader == record.author || is_guest_of_any_site(user) || !record.acknowledged.insert(reader) {
            return;
        }
        if record.is_alert || record.acknowledged.len() >= MAX_ACKNOWLEDGEMENTS {
            self.records.remove(at).delete(outbox);
        } else if record.acknowledged.len() <= MAX_ACKNOWLEDGEMENT_WRITES {
            record.save(outbox);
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
        let mut unfinished = BTreeSet::new();
        for records in single.chunks(1).chain([&combined[..]]) {
            unfinished.extend(attempt(records, &rows, &users, readers, outbox));
        }
        self.records.retain_mut(|record| {
            if !is_due(record) {
                return true;
            }
            if !record.counts_attempt_at(now.mono) {
                record.due = record.due.max(now.mono + COMBINED_INTERVAL);
                return true;
            }
            record.attempts = record.attempts.saturating_add(1);
            if unfinished.contains(&record.position)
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

/// Requests at most one page and one ordinary notification for each user. `everyone` has the people of the room. Returns
/// the positions of the messages that need another attempt.
fn attempt(
    records: &[&Record],
    rows: &Rows,
    everyone: &BTreeSet<BareJid>,
    readers: Readers<'_>,
    outbox: &mut Outbox,
) -> BTreeSet<Seq> {
    let view = readers.view;
    let mut messages = Vec::new();
    let mut unfinished = BTreeSet::new();
    let mut alerts = BTreeMap::<(&BareJid, bool), (Vec<(Alert, usize)>, Reason)>::new();
    for record in records {
        let Some((logged, notification)) = record.message.render(view, rows) else { continue };
        let attempt = record.attempts.saturating_add(record.counts_attempt_at(view.now.mono).into());
        let paging = Paging::new(view.info, logged, attempt, &record.acknowledged);
        let mentioned: BTreeSet<_> = paging.mentioned().filter(|user| readers.is_reached_by_mention(user)).collect();
        let others = everyone.iter().filter(|user| !mentioned.contains(user));
        for user in others.chain(mentioned.iter().copied()).filter(|user| readers.accepts(user, logged)) {
            let Some(alert) = paging.alert_for(user) else { continue };
            let is_page = alert != Alert::Ordinary;
            let reason = if mentioned.contains(user) || is_conversation(view.info.jid()) {
                Reason::Personal
            } else {
                readers.reason(&Audience::Everyone, user)
            };
            let (pending, strongest) = alerts.entry((user, is_page)).or_insert((Vec::new(), reason));
            pending.push((alert, messages.len()));
            *strongest = reason.max(*strongest);
            unfinished.extend(is_page.then_some(record.position));
        }
        unfinished.extend(paging.may_escalate.then_some(record.position));
        messages.push(Notification { attempt: record.attempts.saturating_add(1), ..notification });
    }
    let mut recipients_by_messages = BTreeMap::<_, Vec<_>>::new();
    for ((user, _), (mut pending, reason)) in alerts {
        // The notification shows the last message, which is then one that names the user.
        pending.sort_unstable();
        recipients_by_messages.entry(pending).or_default().push((user.clone(), reason));
    }
    for (pending, recipients) in recipients_by_messages {
        let notification = |(count, (alert, index)): (u64, (Alert, usize))| Notification {
            is_urgent: alert != Alert::Ordinary,
            names_recipient: alert == Alert::NamedPage,
            count,
            ..messages[index].clone()
        };
        let notifications: Vec<_> = (1..).zip(pending).map(notification).collect();
        request(view, notifications.into_iter().rev(), recipients, outbox);
    }
    unfinished
}
