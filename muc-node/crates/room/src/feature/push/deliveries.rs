//! Logs the pages that have reached a device, and clears them from ntfy when their alerts have ended.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use jid::BareJid;
use serde_bytes::ByteBuf;
use warren_alerts::{Alert, Counts, Id};
use warren_model::gcra::{Gcra, Rate};
use warren_model::notification::{Notification, PageReached, PagedAlert, Reason};
use warren_model::{LogKind, RecordRow, RoomRows, Row, Seq};
use warren_xmpp::{Content, Head, MessageType};

use super::audience::Readers;
use super::ledger::{Ledger, Shown};
use super::paged::{MAX_RECIPIENTS, Paged, Recipient};
use super::turns::Phones;
use super::{awaits_accounts, request};
use crate::feature::alert::person;
use crate::feature::message::Precomputed;
use crate::feature::on_call;
use crate::feature::webhook::has_webhook_address;
use crate::payload::{Message, Payload};
use crate::room::{Parts, Room};
use crate::state::{DecodedRow, Entry, Nick, Outbox, RoomInfo, RoomView};

/// The author of the entries on equal sites. No webhook's name has an underscore.
const SERVICE_NAME: &str = "_pages";
const SERVICE_NICK: &str = "Pages";
/// The reports on one page to a large room arrive one by one. Above this rate, they are combined.
const LOGGING_RATE: Rate = Rate::new(5, Duration::from_secs(5));
/// The default of ntfy's `cache-duration`. An older page that a recovery returns is not cleared again.
const MAX_CLEARED_AGE: Duration = Duration::from_hours(12);
/// How long an entry waits for the groups to list a phone that has already rung. The other sites would ring it again.
const MAX_WAIT_FOR_GROUPS: Duration = Duration::from_secs(10);
const PRUNING_INTERVAL: Duration = Duration::from_mins(10);

#[derive(Debug, Default)]
pub(super) struct Deliveries {
    pub ledger: Ledger,
    /// The pages that await their entry.
    unlogged: Vec<Unlogged>,
    limiter: Gcra,
    /// The state of the room at the last search for ended pages.
    searched: Option<(Seq, Counts)>,
    next_pruning: Duration,
}

#[derive(Debug)]
struct Unlogged {
    page: Arc<Notification>,
    to: BTreeMap<BareJid, Recipient>,
    /// The recipients whom ntfy has reached before the groups list their subscription.
    unidentified: BTreeSet<BareJid>,
    reached_at: Duration,
}

impl Unlogged {
    fn due(&self) -> Duration {
        if self.unidentified.is_empty() { Duration::ZERO } else { self.reached_at + MAX_WAIT_FOR_GROUPS }
    }

    /// Adds the phones that the groups have listed since.
    fn identify_phones(&mut self, info: &RoomInfo) {
        if self.unidentified.is_empty() {
            return;
        }
        let phones = Phones::of(info);
        for user in self.unidentified.extract_if(.., |user| !phones.may_be_unlisted(user)) {
            self.to.entry(user.clone()).or_default().phone = phones.get(&user);
        }
    }
}

impl Deliveries {
    pub(super) fn restore(records: &[RecordRow]) -> Self {
        Self { ledger: Ledger::restore(records), ..Self::default() }
    }

    pub(super) fn deadline(&self) -> Option<Duration> {
        self.unlogged.iter().map(Unlogged::due).min().map(|due| due.max(self.limiter.fits_at(1, LOGGING_RATE)))
    }
}

fn describe(page: &Notification, people: usize, to: Vec<Recipient>) -> Option<Paged> {
    let alert = page.alert.as_ref()?;
    let sequence = alert.sequence.parse().ok()?;
    Some(Paged { count: page.count, attempt: page.attempt, people, sequence, attempts: alert.attempts.clone(), to })
}

/// In an anonymous room, only a nick names a person.
fn nick_of(view: RoomView<'_>, user: &BareJid) -> Option<String> {
    let has_nick = || {
        view.occupants.of_account(user).next().is_some()
            || view.affiliations.get(user).is_some_and(|row| row.nick.is_some() || row.last_nick.is_some())
    };
    (view.info.is_non_anonymous() || has_nick()).then(|| on_call::name_of(view, user))
}

pub(super) fn on_reached(room: &mut Room, reached: &PageReached) {
    let Parts { view, features, .. } = room.split();
    let state = &mut features.push.deliveries;
    let phones = Phones::of(view.info);
    let recipient = |user: &BareJid| Recipient {
        nick: nick_of(view, user),
        phone: if reached.is_ntfy { phones.get(user) } else { None },
    };
    let to: Vec<_> = reached.users.iter().map(recipient).collect();
    let Some(paged) = describe(&reached.page, to.len(), to) else { return };
    state.ledger.add(&paged, view.now.wall);
    if reached.is_ntfy {
        let people: Vec<_> = reached.users.iter().map(|user| person(view.info, user).id).collect();
        state.ledger.show(&paged, &people, view.now.wall);
        state.searched = None;
    }
    // Only equal sites need an entry for an urgent message.
    if !reached.page.is_alert && !view.info.config().has_equal_sites() {
        return;
    }
    let at = state.unlogged.iter().position(|it| it.page == reached.page).unwrap_or_else(|| {
        let page = reached.page.clone();
        state.unlogged.push(Unlogged {
            page,
            to: BTreeMap::new(),
            unidentified: BTreeSet::new(),
            reached_at: view.now.mono,
        });
        state.unlogged.len() - 1
    });
    for (user, recipient) in reached.users.iter().zip(paged.to) {
        if reached.is_ntfy && phones.may_be_unlisted(user) {
            state.unlogged[at].unidentified.insert(user.clone());
        }
        let known = state.unlogged[at].to.entry(user.clone()).or_default();
        *known = Recipient { phone: recipient.phone.or(known.phone), ..recipient };
    }
}

/// Folds a new log entry of any site.
pub(super) fn on_append(room: &mut Room, logged: &DecodedRow, content: &Content) {
    let row = &logged.row;
    let is_from_room = row.jid.as_ref().map_or(row.ingress.is_none(), has_webhook_address);
    let Some(paged) = Paged::parse(content).filter(|_| is_from_room) else { return };
    let now = room.outbox.now();
    let state = &mut room.features.push;
    state.deliveries.ledger.add(&paged, now.wall);
    if logged.is_recovered() || row.ingress.is_some() {
        if now.wall.since(logged.written_at()) < MAX_CLEARED_AGE {
            state.deliveries.ledger.show(&paged, &[], now.wall);
        }
        if !logged.is_recovered() {
            state.pages.turns.note_other_page(paged.count, now.mono);
        }
    }
}

/// Logs the entries that are due. Every shared phone is listed, and other people only while the first entry has space.
pub(super) fn log_due(room: &mut Room) {
    let now = room.outbox.now().mono;
    let state = &mut room.features.push.deliveries;
    state.unlogged.iter_mut().for_each(|it| it.identify_phones(&room.info));
    if state.deadline().is_none_or(|due| due > now) {
        return;
    }
    state.limiter.charge(1, LOGGING_RATE, now);
    for Unlogged { page, to, .. } in state.unlogged.extract_if(.., |it| it.due() <= now).collect::<Vec<_>>() {
        let mut unlisted = to.len();
        let (mut listed, others): (Vec<_>, Vec<_>) = to.into_values().partition(|it| it.phone.is_some());
        let space = MAX_RECIPIENTS.saturating_sub(listed.len());
        listed.extend(others.into_iter().filter(|it| it.nick.is_some()).take(space));
        let mut parts: Vec<_> = listed.chunks(MAX_RECIPIENTS).collect();
        let last = parts.pop().unwrap_or_default();
        for part in parts {
            unlisted -= part.len();
            log(room, describe(&page, part.len(), part.to_vec()).as_ref());
        }
        log(room, describe(&page, unlisted, last.to_vec()).as_ref());
    }
}

/// Only equal sites need the entry. Without an author, it stays in this room, and costs a slow link nothing.
fn log(room: &mut Room, paged: Option<&Paged>) {
    let Some(content) = paged.map(Paged::to_content) else { return };
    if room.info.config().has_equal_sites()
        && let Some(author) = on_call::service_author(&room.info, SERVICE_NAME)
    {
        let head = Head::new(MessageType::Groupchat);
        return on_call::send(room, &head, content, &author, &Nick::from(SERVICE_NICK), Precomputed::default());
    }
    let message = Message {
        id: Some(room.log.generate_message_id(&room.info)),
        content: ByteBuf::from(content.bytes().to_vec()),
        ..Message::default()
    };
    let logged = room.append(Entry::new(LogKind::Message, Payload::Message(message.clone())));
    let stanza = room.view().render_message(&logged, &message, false);
    room.broadcast(Some(logged.row.seq), stanza);
}

/// Clears the pages that have ended, and stores the changes of an input.
pub(super) fn settle(room: &mut Room) {
    let Parts { view, federation, features, outbox } = room.split();
    let state = &mut features.push.deliveries;
    let set = features.alerts.set();
    if !state.ledger.is_empty() && !awaits_accounts(view.info.site()) {
        let present = (view.log.head(), set.counts());
        if state.searched.replace(present) != Some(present) {
            clear(state.ledger.take_ended(set), Readers::new(view, federation), outbox);
        }
        if state.next_pruning <= view.now.mono || state.ledger.is_oversized() {
            state.next_pruning = view.now.mono + PRUNING_INTERVAL;
            state.ledger.prune(set, view.now.wall);
        }
    }
    for row in state.ledger.take_changes() {
        outbox.persist(row);
    }
}

/// Each site clears its own pages. The first also clears those of the others, which may be gone.
fn clear(ended: Vec<(Id, Shown)>, readers: Readers<'_>, outbox: &mut Outbox) {
    if ended.is_empty() {
        return;
    }
    let info = readers.view.info;
    let phones = Phones::of(info);
    let is_first = readers.rank() == 0;
    let users = readers.with_device().filter(|user| readers.is_reached_by_mention(user));
    let users: Vec<_> =
        users.map(|user| (user, person(info, user).id, phones.get(user).filter(|_| is_first))).collect();
    for (sequence, shown) in ended {
        let has_page = |(_, person, phone): &&(&BareJid, Id, Option<Id>)| {
            shown.people.contains(person) || phone.is_some_and(|phone| shown.phones.contains(&phone))
        };
        let recipients = users.iter().filter(has_page).map(|(user, ..)| ((*user).clone(), Reason::Personal));
        let alert = PagedAlert { sequence: sequence.to_string(), has_ended: true, ..PagedAlert::default() };
        let notification = Notification::clearing(info.jid().clone(), alert, shown.attempt);
        request(readers, notification, None, recipients.collect(), outbox);
    }
}

/// Some of the people whom an alert has paged, and their number.
pub(in crate::feature) fn paged_by<'a>(room: &'a Room, alert: &'a Alert) -> (BTreeSet<&'a str>, usize) {
    room.features.push.deliveries.ledger.recipients(alert)
}

/// Removes a user's name from the lists of those who were paged. The user must still be in the room's lists.
pub(in crate::feature) fn erase(room: &mut Room, user: &BareJid) {
    let nick = on_call::name_of(room.view(), user);
    room.features.push.deliveries.ledger.erase(&nick);
}

/// The same for a stored room.
pub(in crate::feature) fn erased_rows(rows: &RoomRows, user: &BareJid) -> Vec<Row> {
    let mut ledger = Ledger::restore(&rows.records);
    let listed = rows.affiliations.iter().filter(|row| row.jid == *user);
    let nicks = listed.flat_map(|row| [row.nick.as_deref(), row.last_nick.as_deref()]);
    for nick in nicks.chain([user.node().map(jid::NodeRef::as_str)]).flatten() {
        ledger.erase(nick);
    }
    ledger.take_changes()
}
