//! Counts the people whom the room can page, and reacts when they change.
//!
//! Equal sites announce their people to each other, because a browser subscribes on one site only.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use jid::BareJid;
use warren_alerts::{Id, Person};
use warren_model::gcra::{Gcra, Rate};
use warren_model::people::Lookup;
use warren_model::{Affiliation, Group, Groups};
use warren_xmpp::{El, MessageType, StanzaWriter, ns};

use super::audience::{Audience, Readers};
use super::paging::{ESCALATING_ATTEMPT, is_for_on_call};
use super::{PushState, awaits_accounts};
use crate::feature::notify::admit;
use crate::notice::{self, NoticeKind};
use crate::room::{Parts, Room};
use crate::state::{Occupant, RoomView};

/// Counting visits all of the room's people, so most inputs only schedule it.
const COUNTING_INTERVAL: Duration = Duration::from_secs(1);
/// An equal site needs this long to find the others after a start or a failover.
const CONNECTING_TIME: Duration = Duration::from_secs(10);
const NOTICE_RATE: Rate = Rate::new(1, Duration::from_hours(1));
const NOTICE: &str = "A critical alert has paged nobody, because none of this room's people has turned on \
                      notifications. Whoever turns them on is paged at once.";

#[derive(Debug, Default)]
pub(super) struct Reach {
    /// `None` for a room without alerts, webhooks that page and a person on call.
    census: Option<Census>,
    /// An input has followed the census.
    is_outdated: bool,
    /// When the count fell to zero.
    empty_since: Option<Duration>,
    /// See [`warren_model::PagingStatus::pageable`].
    pageable: Option<u32>,
    /// The users whom a page has reached although the census lacks them, because the groups follow a subscription late.
    reached_early: BTreeSet<BareJid>,
    notices: Gcra,
}

#[derive(Debug)]
struct Census {
    at: Duration,
    groups: Arc<Groups>,
    /// This site's accounts.
    users: BTreeSet<BareJid>,
    /// Their [`key`]s.
    keys: BTreeSet<u64>,
    /// The person on call.
    on_call: Option<Id>,
    can_page_on_call: bool,
}

impl Reach {
    pub(super) fn deadline(&self) -> Option<Duration> {
        let recount = self.census.as_ref().filter(|_| self.is_outdated).map(|census| census.at + COUNTING_INTERVAL);
        let verdict = self.empty_since.filter(|_| self.pageable != Some(0)).map(|since| since + CONNECTING_TIME);
        recount.into_iter().chain(verdict).min()
    }

    pub(super) fn on_reached(&mut self, users: &[BareJid]) {
        if let Some(census) = &self.census {
            self.reached_early.extend(users.iter().filter(|user| !census.users.contains(*user)).cloned());
        }
    }

    /// Whether this site is known to have nobody to page.
    pub(super) fn is_deserted(&self) -> bool {
        self.census.as_ref().is_some_and(|census| census.users.is_empty())
    }
}

impl PushState {
    /// What the room announces to its equal sites about the people whom it can page.
    pub(crate) fn pageable_keys(&self) -> Option<&BTreeSet<u64>> {
        self.reach.census.as_ref().map(|census| &census.keys)
    }
}

/// Identifies a person among equal sites.
fn key(user: &BareJid) -> u64 {
    Id::of(&[user.node().map_or("", |name| name.as_str())]).0
}

/// The account on this site, if `user` has one here or on an equal site.
fn local_account(view: RoomView<'_>, user: &BareJid) -> Option<BareJid> {
    let site = view.info.site();
    if site.is_account(user) {
        return Some(user.clone());
    }
    let is_of_other_site =
        view.info.policy().is_user_of_equal_site(user) && !site.home_domains.contains(user.domain().as_str());
    BareJid::new(&format!("{}@{}", user.node().filter(|_| is_of_other_site)?, site.direct_domain.as_ref()?)).ok()
}

/// False if this site knows that a page for `user` would reach no device.
pub(super) fn can_be_paged(user: &BareJid, readers: Readers<'_>) -> bool {
    let view = readers.view;
    let (Some(account), Some(groups)) = (local_account(view, user), &view.info.site().groups) else {
        return may_be_paged(user, readers);
    };
    groups.members(&Group::Pageable).contains(&account) && may_be_paged(&account, readers)
        || readers.pageable_elsewhere().flatten().any(|keys| keys.contains(&key(user)))
}

/// False if this site knows that the account is disabled or gone, or may not read the room.
pub(super) fn may_be_paged(user: &BareJid, readers: Readers<'_>) -> bool {
    let site = readers.view.info.site();
    site.people.person(user) != Lookup::Missing && (!site.is_account(user) || readers.is_reached_by_mention(user))
}

/// The person on call, with their account on this site if they have one.
pub(super) fn on_call(room: &Room) -> Option<Person> {
    let Person { id, jid } = room.features.on_call.current(&room.info)?.person;
    Some(Person { id, jid: local_account(room.view(), &jid).unwrap_or(jid) })
}

/// The number of people whom the room can page, unless it has no webhook that pages.
pub(crate) fn pageable(room: &Room) -> Option<u32> {
    room.features.push.reach.pageable.filter(|_| has_paging_webhook(room))
}

/// Whether the person on call has a device, as far as this site knows.
pub(in crate::feature) fn can_page_on_call(room: &Room) -> bool {
    on_call(room).is_some_and(|person| can_be_paged(&person.jid, Readers::new(room.view(), &room.federation)))
}

fn has_paging_webhook(room: &Room) -> bool {
    room.info.config().can_page() || room.info.webhooks().any(|webhook| webhook.urgent.is_some())
}

/// Whether the room has people whose devices it cannot know, on an XMPP server or on a site that is not an equal one.
fn has_unknown_people(readers: Readers<'_>) -> bool {
    let view = readers.view;
    let members = view.affiliations.iter().filter(|row| row.value >= Affiliation::Member).map(|row| row.jid.clone());
    let mut users = members.chain(view.occupants.local().map(Occupant::bare));
    let Some(domain) = view.info.site().direct_domain.as_deref() else { return true };
    readers.has_unequal_peer()
        || readers.pageable_elsewhere().any(|keys| keys.is_none())
        || users.any(|user| user.domain().as_str() != domain && local_account(view, &user).is_none())
}

/// Called after each input, before the announcements and the pages.
pub(super) fn review(room: &mut Room) {
    let on_call = on_call(room);
    let is_needed = on_call.is_some() || has_paging_webhook(room) || room.features.alerts.set().has_webhook_alerts();
    let site = room.info.site();
    let Some(groups) = site.groups.clone().filter(|_| is_needed && !awaits_accounts(site)) else {
        room.features.push.reach = Reach::default();
        return;
    };
    let now = room.outbox.now().mono;
    let reach = &mut room.features.push.reach;
    reach.is_outdated = reach.deadline().is_none_or(|due| now < due)
        && reach.census.as_ref().is_some_and(|census| {
            now < census.at + COUNTING_INTERVAL
                && Arc::ptr_eq(&census.groups, &groups)
                && census.on_call == on_call.as_ref().map(|person| person.id)
        });
    if !reach.is_outdated {
        count(room, groups, on_call.as_ref());
    }
}

/// Called before a request for pages. A later census would take their recipients for new subscribers.
pub(super) fn catch_up(room: &mut Room) {
    let reach = &mut room.features.push.reach;
    if std::mem::take(&mut reach.is_outdated)
        && let Some(groups) = reach.census.as_ref().map(|census| census.groups.clone())
    {
        let on_call = on_call(room);
        count(room, groups, on_call.as_ref());
    }
}

fn count(room: &mut Room, groups: Arc<Groups>, on_call: Option<&Person>) {
    let Parts { view, federation, features, .. } = room.split();
    let readers = Readers::new(view, federation);
    let now = view.now.mono;
    let mut users = readers.among(&Audience::Everyone);
    users.extend(on_call.map(|person| person.jid.clone()).filter(|user| readers.is_reached_by_mention(user)));
    users.retain(|user| groups.members(&Group::Pageable).contains(user));
    let is_shared = view.info.config().has_equal_sites();
    let census = Census {
        at: now,
        groups,
        keys: if is_shared { users.iter().map(key).collect() } else { BTreeSet::new() },
        users,
        on_call: on_call.map(|person| person.id),
        can_page_on_call: on_call.is_some_and(|person| can_be_paged(&person.jid, readers)),
    };
    let elsewhere: BTreeSet<_> = readers.pageable_elsewhere().flatten().flatten().collect();
    let total = census.users.len() + elsewhere.into_iter().filter(|key| !census.keys.contains(*key)).count();

    let PushState { reach, pages, .. } = &mut features.push;
    let is_empty = total == 0 && !has_unknown_people(readers);
    reach.empty_since = is_empty.then(|| reach.empty_since.unwrap_or(now));
    let is_certain = reach.empty_since.is_some_and(|since| !is_shared || since + CONNECTING_TIME <= now);
    let pageable = (total > 0 || is_certain).then(|| total.try_into().unwrap_or(u32::MAX));
    let was_nobody = std::mem::replace(&mut reach.pageable, pageable) == Some(0);
    let Some(old) = reach.census.replace(census) else { return };
    let Some(new) = &reach.census else { return };

    let alerts = &features.alerts;
    let had_device = old.groups.members(&Group::Pageable);
    // Somebody who merely enters the room waits for the next reminder.
    let subscribers = new.users.difference(&old.users).filter(|it| old.users.is_empty() || !had_device.contains(*it));
    let subscribers: Vec<_> = subscribers.filter(|it| !reach.reached_early.contains(*it) && !pages.owes(it)).collect();
    pages.summon(subscribers, alerts, |_| true, now);
    reach.reached_early.retain(|user| !new.users.contains(user) && alerts.schedule().has_alerts());
    let is_for_duty = |id| alerts.set().get(id).is_some_and(is_for_on_call);
    if let Some(person) = on_call.filter(|_| new.can_page_on_call && new.on_call != old.on_call) {
        pages.summon(new.users.get(&person.jid), alerts, |attempt| is_for_duty(attempt.id), now);
    } else if old.can_page_on_call && !new.can_page_on_call {
        pages.summon(&new.users, alerts, |it| it.number < ESCALATING_ATTEMPT && is_for_duty(it.id), now);
    }
    // A hand-over has its own message.
    let has_changed_device = old.on_call == new.on_call && old.can_page_on_call != new.can_page_on_call;
    if has_changed_device || was_nobody != (pageable == Some(0)) {
        let change = StanzaWriter::new(MessageType::Groupchat).from(room.info.jid().as_str());
        let change = change.el(El::ns("pageable", ns::WARREN_ALERTS)).finish();
        room.broadcast(None, change);
    }
}

/// Tells the room if an alert is paging nobody.
pub(super) fn announce_silence(room: &mut Room) {
    let alerts = &room.features.alerts;
    let reach = &mut room.features.push.reach;
    if reach.pageable != Some(0) {
        reach.notices = Gcra::default();
    } else if alerts.schedule().has_alerts()
        && alerts.set().has_webhook_alerts()
        && admit(&mut reach.notices, NOTICE_RATE, room.outbox.now().mono)
    {
        notice::post(room, NoticeKind::NobodyToPage, None, NOTICE);
    }
}
