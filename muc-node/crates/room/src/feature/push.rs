//! Requests push notifications for the site's direct users (`docs/internals/design/0026-push.md`).
//!
//! The room decides whom a message concerns and who may read it. The accounts then apply each user's choices.

mod audience;
mod backlog;
mod cover;
mod deliveries;
mod ledger;
mod paged;
mod pages;
mod paging;
mod reach;
mod render;
mod tracked;
mod turns;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use jid::BareJid;
use warren_model::fault::injected;
use warren_model::gcra::{Gcra, Keyed, Rate};
use warren_model::notification::{Notification, PageReached, PageReport, PushRequest, Reason};
use warren_model::{QueryResult, RecordRow, UnixMs};
use warren_xmpp::{Content, ns};

use self::audience::{Audience, Readers};
use self::backlog::Backlog;
use self::deliveries::Deliveries;
pub(super) use self::deliveries::{erase, erased_rows, paged_by};
pub use self::paged::Paged;
use self::pages::Pages;
use self::paging::Duty;
use self::reach::Reach;
pub(super) use self::reach::can_page_on_call;
pub(crate) use self::reach::pageable;
use self::tracked::{Revision, Tracked};
use self::turns::Phones;
use super::alert::paging_ids;
use super::notify::{USER_RATE, may_be_duplicate};
use super::private::PrivateMessage;
use super::urgent::{is_guest_of_any_site, is_page};
use crate::io::{Effect, ReadId, Site};
use crate::mention;
use crate::room::{Parts, Room};
use crate::state::{DecodedRow, Outbox, RoomView};

/// A message that is older on arrival belongs to a backlog.
const MAX_LIVE_AGE: Duration = Duration::from_mins(1);
/// A private message in a room has no read position, so its notification also reaches a user who is reading the chat.
const PRIVATE_RATE: Rate = Rate::new(1, Duration::from_mins(5));

#[derive(Debug, Default)]
pub(crate) struct PushState {
    /// Counts messages.
    audience_limiters: Keyed<Audience>,
    /// Counts recipients.
    room_limiter: Gcra,
    /// By author and recipient.
    private_limiters: Keyed<[BareJid; 2]>,
    backlog: Backlog,
    pages: Pages,
    deliveries: Deliveries,
    reach: Reach,
}

impl PushState {
    pub(super) fn restore(records: &[RecordRow]) -> Self {
        Self { deliveries: Deliveries::restore(records), ..Self::default() }
    }

    pub(crate) fn is_idle(&self) -> bool {
        self.backlog.is_empty()
    }

    /// Counts a message for `audience`, unless it would exceed a limit. Large audiences cannot use up the allowance of
    /// a single user.
    fn admit(&mut self, audience: &Audience, view: RoomView<'_>) -> bool {
        let now = view.now.mono;
        let fits = self.audience_limiters.get(audience).fits_at(1, USER_RATE) <= now
            && (matches!(audience, Audience::User(_)) || self.room_limiter.ready_at(room_rate(view)) <= now);
        if fits {
            self.audience_limiters.update(audience, now, |limiter| limiter.charge(1, USER_RATE, now));
        }
        fits
    }
}

fn room_rate(view: RoomView<'_>) -> Rate {
    Rate::per_minute(view.info.site().limits.notifications_per_minute.into())
}

/// Whether the node has yet to read the accounts. The blocklists arrive after the groups and the list of people.
fn awaits_accounts(site: &Site) -> bool {
    site.has_push && site.blocklists.is_none()
}

pub(crate) fn deadline(room: &Room) -> Option<Duration> {
    let state = &room.features.push;
    [next_request(room), state.deliveries.deadline(), state.reach.deadline()].into_iter().flatten().min()
}

fn next_request(room: &Room) -> Option<Duration> {
    let site = room.info.site();
    if !site.has_push || awaits_accounts(site) {
        return None;
    }
    let state = &room.features.push;
    state.pages.deadline(&room.features.alerts).into_iter().chain(state.backlog.deadline()).min()
}

/// Continues the pages of a room that was just loaded.
pub(crate) fn resume(room: &mut Room) {
    room.features.push.pages = Pages::resume(&room.features.alerts);
}

pub(crate) fn on_report(room: &mut Room, report: &PageReport) {
    if injected(room.hooks.faults().failed_pages_dropped) {
        return room.features.push.pages.on_report(&PageReport { retry_after: None, ..report.clone() }, Duration::ZERO);
    }
    room.features.push.pages.on_report(report, room.outbox.now().mono);
}

pub(crate) fn on_reached(room: &mut Room, reached: &PageReached) {
    room.features.push.pages.on_reached(reached.due, &reached.users);
    room.features.push.reach.on_reached(&reached.users);
    deliveries::on_reached(room, reached);
}

/// Handles a new log entry that concerns alerts.
pub(super) fn on_append(room: &mut Room, logged: &DecodedRow, content: &Content) {
    let info = &room.info;
    let has_shared_phones = info.config().has_equal_sites()
        && info.site().groups.as_ref().is_some_and(|groups| groups.shared_topics().next().is_some());
    let has_text = content.has("body", ns::CLIENT);
    if let Some(peer) = &logged.row.ingress
        && has_shared_phones
        && (has_text || !paging_ids(content).is_empty())
    {
        let now = room.outbox.now().mono;
        room.features.push.pages.gather(has_text, now);
        if room.topology().awaits_backlog(peer, now) {
            room.features.push.pages.turns.note_backlog(now);
        }
    }
    deliveries::on_append(room, logged, content);
}

/// Does what the peers must learn of in the same input.
pub(crate) fn before_announcements(room: &mut Room) {
    deliveries::log_due(room);
    reach::review(room);
}

/// Handles a message that has been logged and broadcast. Pages follow from the alerts instead.
pub(super) fn on_message(room: &mut Room, logged: &DecodedRow, content: &Content) {
    if !room.info.site().has_push {
        return;
    }
    let Parts { view, federation, features, outbox } = room.split();
    let state = &mut features.push;
    if !state.is_idle()
        && let Some(revision) = Revision::of(view.info, logged, content)
    {
        state.backlog.revise(&revision);
    }
    let readers = Readers::new(view, federation);
    let audiences = readers.audiences_of(logged, content);
    if audiences.is_empty() || is_page(logged, content) || may_be_duplicate(logged, view.now) {
        return;
    }
    let Some(notification) = render::logged_message(view, logged) else { return };
    let is_late = view.now.wall.since(logged.written_at()) > MAX_LIVE_AGE;
    let must_wait = is_late || awaits_accounts(view.info.site());
    let (live, deferred): (Vec<_>, Vec<_>) =
        audiences.into_iter().partition(|audience| !must_wait && state.admit(audience, view));
    if !deferred.is_empty() {
        state.backlog.add(deferred, &Tracked::new(view.info, logged, content), view.now.mono);
    }
    let mut recipients = BTreeMap::new();
    for audience in &live {
        let users = readers.among(audience).into_iter().filter(|user| readers.accepts(user, logged));
        for user in users {
            let reason = readers.reason(audience, &user);
            recipients.insert(user, reason);
        }
    }
    state.room_limiter.charge(recipients.len(), room_rate(view), view.now.mono);
    request(readers, notification, None, recipients.into_iter().collect(), outbox);
}

/// Handles a private message that was delivered to a local occupant.
pub(super) fn on_private_message(room: &mut Room, message: PrivateMessage<'_>) {
    let Parts { view, federation, features, outbox } = room.split();
    let site = view.info.site();
    if !site.has_push || awaits_accounts(site) || is_guest_of_any_site(message.author) {
        return;
    }
    let Some(recipient) = view.occupants.get(message.to) else { return };
    let user = recipient.bare();
    if site.is_account(&user)
        && audience::accepts_author(view.info, &user, message.author, message.author_nick)
        && mention::corrected_id(message.content).is_none()
        && let Some(notification) = render::private_message(view, message)
    {
        let state = &mut features.push;
        let now = view.now.mono;
        let chat = [message.author.to_bare(), user.clone()];
        if state.private_limiters.get(&chat).fits_at(1, PRIVATE_RATE) <= now
            && state.admit(&Audience::User(user.clone()), view)
        {
            state.private_limiters.update(&chat, now, |limiter| limiter.charge(1, PRIVATE_RATE, now));
            request(Readers::new(view, federation), notification, None, vec![(user, Reason::Personal)], outbox);
        }
    }
}

/// Requests the pages and the combined notifications that are due.
pub(crate) fn send_due(room: &mut Room) {
    if next_request(room).is_some_and(|due| due <= room.outbox.now().mono) {
        reach::catch_up(room);
        let duty = Duty {
            person: reach::on_call(room).filter(|_| can_page_on_call(room)),
            version: room.features.on_call.latest().map_or(0, |hand_over| hand_over.since.0),
        };
        let Parts { view, federation, features, outbox } = room.split();
        let readers = Readers::new(view, federation);
        let state = &mut features.push;
        state.pages.send_due(&mut features.alerts, &duty, &state.deliveries.ledger, readers, outbox);
        state.backlog.send_due(readers, outbox);
    }
    // A page that nobody can get is not delivered.
    if !room.features.push.reach.is_deserted()
        && let Some(delivered) = room.features.push.pages.take_progress()
    {
        room.features.alerts.record_delivery(delivered, &mut room.outbox);
    }
    reach::announce_silence(room);
    deliveries::settle(room);
}

pub(crate) fn on_read(room: &mut Room, read: ReadId, result: &QueryResult) {
    room.features.push.pages.lookup.on_read(read, result);
    room.features.push.backlog.lookup.on_read(read, result);
}

/// `due` is set for a page.
fn request(
    readers: Readers<'_>,
    notification: Notification,
    due: Option<UnixMs>,
    mut recipients: Vec<(BareJid, Reason)>,
    outbox: &mut Outbox,
) {
    let view = readers.view;
    // Each equal site has all of the room's people, so only the first tells a shared phone what is for all of them.
    let is_for_all = |reason: &Reason| matches!(reason, Reason::Everyone | Reason::Bookmarked);
    if due.is_none() && recipients.iter().any(|(_, reason)| is_for_all(reason)) && readers.rank() > 0 {
        let phones = Phones::of(view.info);
        recipients.retain(|(user, reason)| !is_for_all(reason) || phones.get(user).is_none());
    }
    if recipients.is_empty() {
        return;
    }
    let users = recipients.iter().map(|(user, _)| user);
    let present = users.filter(|user| view.occupants.local_clients_of(user).next().is_some()).cloned().collect();
    outbox.push(Effect::Push(PushRequest { notification: Arc::new(notification), recipients, present, due }));
}
