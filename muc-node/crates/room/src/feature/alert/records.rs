//! Stores the alerts as records, in the transaction of the entries that have changed them.

use std::time::Duration;

use jid::BareJid;
use serde::{Deserialize, Serialize};
use warren_alerts::{Alert, Fact, Intake, IntakeFact, Key, Kind, Schedule, Set, State};
use warren_model::{Now, RecordRow, RoomRows, Row, Seq, UnixMs};

use super::messages::{Messages, Reporting};
use super::{Alerts, Holds, Scrub, identify};
use crate::ids::Keys;
use crate::state::Outbox;

/// The start of the key of every [`Record`].
const KEY_PREFIX: &str = "alert";
const DELIVERED_KEY: &str = "alert-delivered";
const SCRUB_KEY: &str = "alert-scrub";
/// How long an urgent message holds retention back. Any participant can send one that nobody acknowledges.
const MAX_MESSAGE_HOLD: Duration = Duration::from_hours(24);

#[derive(Debug, Serialize, Deserialize)]
enum Record {
    /// For an alert that is paging, with the time of its first page.
    Set(Fact, Option<UnixMs>),
    Intake(IntakeFact),
    Message(Reporting),
    Delivered(UnixMs),
    Scrub(Scrub),
}

fn to_row(key: String, record: Option<Record>) -> Row {
    let Some(record) = record else { return Row::RecordGone(key.into()) };
    let mut body = Vec::new();
    // Serialising plain data into a `Vec` cannot fail.
    let _ = ciborium::into_writer(&record, &mut body);
    // One input can write tens of thousands of records.
    body.shrink_to_fit();
    Row::Record(RecordRow { key: key.into(), body })
}

fn write(key: String, record: Option<Record>, outbox: &mut Outbox) {
    outbox.persist(to_row(key, record));
}

pub(super) fn save_scrub(scrub: Option<&Scrub>, outbox: &mut Outbox) {
    write(SCRUB_KEY.to_owned(), scrub.cloned().map(Record::Scrub), outbox);
}

/// The changes that erase a user from the alerts of a stored room. `is_of_equal_site` is whether the room is shared with
/// equal sites, and the user belongs to one of them.
pub fn erased_alert_rows(rows: &RoomRows, user: &BareJid, is_of_equal_site: bool) -> Vec<Row> {
    let Alerts { mut set, schedule, .. } = Alerts::restore(&rows.records, Now::default());
    set.erase(&identify(&Keys::of(rows), &rows.room.jid, user, is_of_equal_site));
    let keys = set.take_changes();
    let row = |key: Key| {
        let since = if let Key::Alert(id) = key { schedule.since(id) } else { None };
        to_row(key.to_string(), set.fact(key).map(|fact| Record::Set(fact, since)))
    };
    keys.into_iter().map(row).chain(crate::feature::push::erased_rows(rows, user)).collect()
}

impl Alerts {
    pub(in crate::feature) fn restore(rows: &[RecordRow], now: Now) -> Self {
        let mut alerts = Self::default();
        let mut facts = Vec::new();
        let mut started = Vec::new();
        let mut intake = Vec::new();
        let mut messages = Vec::new();
        for row in rows.iter().filter(|row| row.key.starts_with(KEY_PREFIX)) {
            if *row.key == *RecordRow::ALERTS_HELD {
                alerts.oldest_needed = row.body.first_chunk().copied().map(u64::from_be_bytes).map(Seq);
                continue;
            }
            match ciborium::from_reader(&row.body[..]) {
                Ok(Record::Set(fact, since)) => {
                    if let (Fact::Alert(id, _), Some(since)) = (&fact, since) {
                        started.push((*id, since));
                    }
                    facts.push(fact);
                }
                Ok(Record::Intake(fact)) => intake.push(fact),
                Ok(Record::Message(message)) => messages.push(message),
                Ok(Record::Delivered(time)) => alerts.delivered = time,
                Ok(Record::Scrub(scrub)) => alerts.scrub = Some(scrub),
                Err(_) => alerts.losses.has_damaged_record = true,
            }
        }
        let set = Set::restore(facts);
        started.retain(|(id, _)| set.state(*id) == Some(State::Paging));
        let schedule = Schedule::restore(started, alerts.delivered, now);
        if set.counts().paging > 0 {
            let unstarted = set.open().filter(|(id, state)| *state == State::Paging && schedule.since(*id).is_none());
            alerts.holds = Holds::after_load(unstarted.map(|(id, _)| id).collect(), now.mono);
        }
        Self { set, schedule, intake: Intake::restore(intake, now), messages: Messages::restore(messages), ..alerts }
    }

    /// `is_pruning` also moves the hold on retention forward, which takes a scan of the open alerts.
    pub(super) fn save(&mut self, is_pruning: bool, outbox: &mut Outbox) {
        let mut keys = self.set.take_changes();
        keys.extend(std::mem::take(&mut self.rescheduled).into_iter().map(Key::Alert));
        let mut has_critical = false;
        for key in &keys {
            let fact = self.set.fact(*key);
            let since = if let Key::Alert(id) = key { self.schedule.since(*id) } else { None };
            has_critical |= matches!(&fact, Some(Fact::Alert(_, alert)) if alert.pages);
            write(key.to_string(), fact.map(|fact| Record::Set(fact, since)), outbox);
        }
        for key in self.intake.take_changes() {
            write(key.to_string(), self.intake.fact(key).map(Record::Intake), outbox);
        }
        for (position, message) in self.messages.take_changes() {
            write(format!("alert-message {}", position.0), message.cloned().map(Record::Message), outbox);
        }
        let counts = self.set.counts();
        let is_outdated = match self.oldest_needed {
            Some(_) => counts.paging + counts.acknowledged == 0,
            None => has_critical,
        };
        if is_pruning || is_outdated {
            self.hold_retention(outbox);
        }
    }

    fn hold_retention(&mut self, outbox: &mut Outbox) {
        let open =
            self.set.open().take_while(|(_, state)| *state < State::Quiet).filter_map(|(id, _)| self.set.get(id));
        let since = outbox.now().wall.minus(MAX_MESSAGE_HOLD);
        let is_held = |alert: &&Alert| alert.pages && (alert.details.kind == Kind::Alert || alert.arrival.at > since);
        let needed = open.filter(is_held).map(|alert| alert.arrival.position).min();
        if std::mem::replace(&mut self.oldest_needed, needed) != needed {
            let key = RecordRow::ALERTS_HELD.into();
            outbox.persist(match needed {
                Some(position) => Row::Record(RecordRow { key, body: position.0.to_be_bytes().to_vec() }),
                None => Row::RecordGone(key),
            });
        }
    }

    /// Notes that every page up to `time` has been delivered, so that the room's next owner repeats only later ones.
    pub(in crate::feature) fn record_delivery(&mut self, time: UnixMs, outbox: &mut Outbox) {
        if time != self.delivered {
            self.delivered = time;
            write(DELIVERED_KEY.to_owned(), Some(Record::Delivered(time)), outbox);
        }
    }
}
