//! Keeps the room's set of alerts (`docs/internals/design/0035-alerts.md`). Pages follow from that set alone.
//!
//! The author's room writes what a message means for the set into that message, and every room folds it as it appends
//! the message to its log, whichever way it has come.

mod holds;
mod list;
mod losses;
mod messages;
mod names;
pub(crate) mod overtaking;
mod records;
mod scrub;
mod stamps;
pub mod timeline;
mod wire;

use std::collections::BTreeSet;
use std::time::Duration;

use jid::{BareJid, Jid};
use warren_alerts::{
    Arrival, Batch, Counts, Entry, Id, Intake, Kind, Notification, Person, Posted, Schedule, Set, Source, State,
};
use warren_model::fault::injected;
use warren_model::{LogKind, Seq, UnixMs};
use warren_xmpp::{Content, ns};

use self::holds::Holds;
pub(super) use self::list::{FEATURE, list_for_administrator};
use self::losses::Losses;
use self::messages::Messages;
pub use self::records::erased_alert_rows;
use self::scrub::Scrub;
pub(crate) use self::scrub::on_page;
pub(crate) use self::stamps::needs_no_voice;
pub(super) use self::stamps::{stamp, urgent_stamp};
pub(super) use self::wire::{continuation, is_firing, only_ends, to_contents, without_stamps};
pub(crate) use self::wire::{ends_pages, has_marks, is_from_webhook, paging_ids};
use super::urgent::is_guest_of_any_site;
use super::webhook;
use crate::command::Post;
use crate::ids::Keys;
use crate::io::Effect;
use crate::payload::{Message, Payload};
use crate::render::contains;
use crate::room::{Parts, Room};
use crate::state::{DecodedRow, RoomInfo, RoomView};

/// How often the room forgets what is too old.
const PRUNING_INTERVAL: Duration = Duration::from_hours(1);

#[derive(Debug, Default)]
pub(crate) struct Alerts {
    set: Set,
    intake: Intake,
    schedule: Schedule,
    messages: Messages,
    holds: Holds,
    losses: Losses,
    scrub: Option<Scrub>,
    /// The alerts whose pages have started or stopped since their records were written.
    rescheduled: BTreeSet<Id>,
    /// Every page that was due up to this time has been delivered.
    delivered: UnixMs,
    /// The value of the record that holds retention back.
    oldest_needed: Option<Seq>,
    next_pruning: Duration,
}

impl Alerts {
    pub(crate) fn counts(&self) -> Counts {
        self.set.counts()
    }

    pub(crate) fn set(&self) -> &Set {
        &self.set
    }

    pub(super) fn schedule(&self) -> &Schedule {
        &self.schedule
    }

    pub(super) fn advance_schedule(&mut self, now: Duration) {
        self.schedule.advance(now);
    }

    pub(super) fn delivered(&self) -> UnixMs {
        self.delivered
    }

    /// Whether the room may have been restored, and has yet to learn from its peers which alerts have ended since.
    pub(super) fn holds_reminders(&self) -> bool {
        self.holds.is_after_load()
    }

    /// The stanza id of the first message that reports an alert.
    pub(super) fn message_id(&self, id: Id) -> Option<&str> {
        self.messages.first_id(self.set.get(id)?)
    }

    /// The position of the newest version of an urgent message.
    pub(super) fn newest_version(&self, id: Id) -> Option<Seq> {
        self.messages.newest(id.into())
    }

    /// Starts the pages of those alerts that need them.
    fn start_pages(&mut self, ids: impl IntoIterator<Item = Id>, view: RoomView<'_>) {
        for id in ids.into_iter().filter(|id| self.set.state(*id) == Some(State::Paging)) {
            self.holds.remove(id);
            if self.schedule.start(id, view.now) {
                self.rescheduled.insert(id);
            }
        }
    }

    /// Returns the alerts that may need a page now.
    fn fold(&mut self, entries: &[Entry], arrival: Arrival) -> Vec<Id> {
        entries.iter().flat_map(|entry| self.set.apply(entry, arrival)).collect()
    }
}

/// Identifies a person, who has an account of the same name on each of the room's equal sites.
pub(super) fn person(info: &RoomInfo, user: &BareJid) -> Person {
    identify(info.keys(), info.jid(), user, info.policy().is_user_of_equal_site(user))
}

fn identify(keys: &Keys, room: &BareJid, user: &BareJid, is_of_equal_site: bool) -> Person {
    let address = user.node().filter(|_| is_of_equal_site).map(|name| room.domain().with_node(name));
    Person { id: Id(keys.message_digest(address.as_ref().unwrap_or(user), b"push ").0), jid: user.clone() }
}

fn arrival(view: RoomView<'_>) -> Arrival {
    Arrival { at: view.now.wall, position: view.log.head() }
}

/// Folds a new log entry.
pub(crate) fn on_append(room: &mut Room, logged: &DecodedRow) {
    if logged.is_recovered() {
        room.features.alerts.holds.note_progress(room.outbox.now().mono);
    }
    if let (Payload::Message(message), LogKind::Message) = (&logged.payload, logged.row.kind)
        && message.retracted.is_none()
        && !(message.recovered && injected(room.hooks.faults().recovered_alerts_ignored))
        && contains(&message.content, ns::WARREN_ALERTS.as_bytes())
        && let Ok(content) = Content::parse(&message.content)
    {
        fold_logged(room, logged, message, &content);
        super::push::on_append(room, logged, &content);
    }
}

/// Folds a live urgent message or reaction that other software has logged first, and which therefore has no stamp.
pub(super) fn on_publish(room: &mut Room, logged: &DecodedRow, content: &Content) {
    if let (Payload::Message(message), Some(author), Some(_)) = (&logged.payload, &logged.row.jid, &logged.row.ingress)
        && !wire::has_stamps(content)
        && let stamps = stamps::implied(room, author, content, Some(logged))
        && !stamps.is_empty()
    {
        fold_logged(room, logged, message, &content.concat(&Content::from_iter(stamps)));
    }
}

fn fold_logged(room: &mut Room, logged: &DecodedRow, message: &Message, content: &Content) {
    let Some(author) = logged.row.jid.as_ref().filter(|author| !is_guest_of_any_site(author)) else { return };
    let wait = overtaking::wait_for(room, logged);
    let Parts { view, features, .. } = room.split();
    let alerts = &mut features.alerts;
    let mut entries = wire::parse_logged(view, logged, message, author, content);
    // The other sites have forgotten an alert of this age, so its end may never have been logged.
    if wait.is_some() && view.info.site().expiry_time(view.now.wall).since(logged.written_at()) > Set::MAX_AGE {
        entries.retain(|entry| !matches!(entry, Entry::Fired(_)));
    }
    let touched = alerts.fold(&entries, arrival(view));
    if let Some(scope) = wire::scope(content).filter(|scope| alerts.set.clamp(*scope).is_some()) {
        alerts.messages.add(scope, view.info, logged, message, content);
    }
    match wait {
        Some(wait) => alerts.hold(wait, touched, content, view),
        None => alerts.start_pages(touched, view),
    }
}

/// Pages for a webhook's message that awaits the primary room, which may be unreachable.
pub(super) fn on_forward(room: &mut Room, content: &Content, author: &Jid, nick: &str) {
    let Parts { view, features, .. } = room.split();
    let touched = features.alerts.fold(&wire::parse_alerts(view, author, nick, None, content), arrival(view));
    features.alerts.start_pages(touched, view);
}

/// Applies a notification of one of the room's webhooks. Returns false if a bound has kept any of it out.
pub(super) fn accept(room: &mut Room, post: &Post, notification: &Notification, author: &Jid, nick: &str) -> bool {
    let Parts { view, features, .. } = room.split();
    let alerts = &mut features.alerts;
    let source =
        Source { name: post.webhook.clone(), author: person(view.info, &author.to_bare()), nick: nick.to_owned() };
    let posted = Posted { source: &source, id: &post.id, text: Some(&post.text), notification };
    let names = |author: &BareJid, text: &str| names::in_text(view, author, text);
    alerts.intake.accept(&mut alerts.set, posted, view.now, arrival(view), &names)
}

/// What the room's webhooks should log now.
pub(super) fn take_due_batches(room: &mut Room) -> Vec<Batch> {
    if room.features.alerts.intake.is_empty() || webhook::refuses_messages(room) {
        return Vec::new();
    }
    let Parts { view, features, outbox, .. } = room.split();
    let alerts = &mut features.alerts;
    let names = |author: &BareJid, text: &str| names::in_text(view, author, text);
    if !alerts.intake.accept_doubts(&mut alerts.set, view.now, arrival(view), &names) {
        outbox.push(Effect::LimitExceeded("openAlerts"));
    }
    alerts.intake.take_due(view.now.mono)
}

/// Erases a user's address and nick.
pub(super) fn erase(room: &mut Room, user: &BareJid) {
    room.features.alerts.set.erase(&person(&room.info, user));
}

/// Deletes the alerts that a removed message has opened, together with their texts.
fn forget_alerts_of(room: &mut Room, position: Seq) {
    let Alerts { set, intake, messages, .. } = &mut room.features.alerts;
    let Some(scope) = messages.remove(position) else { return };
    let ids: BTreeSet<_> = set.members(scope).filter(|(_, joined)| *joined == scope.until).map(|(id, _)| id).collect();
    let of_webhooks = ids.iter().filter_map(|id| set.get(*id)).filter(|alert| alert.details.kind == Kind::Alert);
    let first = of_webhooks.map(|alert| alert.arrival.position).min();
    for id in &ids {
        set.forget(*id);
    }
    if let Some(first) = first {
        intake.forget(&ids);
        scrub::start(room, ids, first);
    }
}

/// Completes the changes of an input, and stores them.
pub(crate) fn settle(room: &mut Room) {
    for position in room.log.take_removed() {
        forget_alerts_of(room, position);
    }
    scrub::read_next_page(room);
    let never_stops = injected(room.hooks.faults().pages_never_stop);
    let has_peers = room.federation.peers().next().is_some();
    let mut holds = std::mem::take(&mut room.features.alerts.holds);
    let expects_entries = || overtaking::expects_entries(room);
    let released = holds.release(room.outbox.now().mono, &room.features.alerts.set, has_peers, expects_entries);
    let Parts { view, features, outbox, .. } = room.split();
    let alerts = &mut features.alerts;
    alerts.holds = holds;
    let is_pruning =
        alerts.next_pruning <= view.now.mono || alerts.set.is_oversized() || alerts.messages.is_oversized();
    if is_pruning {
        alerts.next_pruning = view.now.mono + PRUNING_INTERVAL;
        alerts.set.prune(view.info.site().expiry_time(view.now.wall), view.info.config().retention.max_age);
        alerts.messages.prune(&alerts.set);
    }
    for id in alerts.set.take_silenced().into_iter().filter(|_| !never_stops) {
        // A withdrawal in the same input may have followed.
        if alerts.set.state(id) != Some(State::Paging) && alerts.schedule.stop(id) {
            alerts.rescheduled.insert(id);
        }
    }
    alerts.start_pages(released, view);
    alerts.save(is_pruning, outbox);
    losses::announce(room);
}

/// Whether the room must run while nobody is in it, because it pages, reports alerts or deletes some.
pub(crate) fn keeps_loaded(room: &Room) -> bool {
    let Alerts { set, intake, scrub, .. } = &room.features.alerts;
    scrub.is_some()
        || !intake.is_empty()
        || set.has_webhook_alerts()
        || room.info.site().has_push && set.counts().paging > 0
}

pub(crate) fn deadline(room: &Room) -> Option<Duration> {
    if !keeps_loaded(room) {
        return None;
    }
    let alerts = &room.features.alerts;
    let intake = alerts.intake.deadline().filter(|_| !webhook::refuses_messages(room));
    intake.into_iter().chain(alerts.holds.deadline()).chain([alerts.next_pruning]).min()
}
