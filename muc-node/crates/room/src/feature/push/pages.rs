//! Requests the pages that the alerts' schedule makes due, until the push services have taken them.
//!
//! A person gets one page for all that is due. The room remembers only from when on it owes that person pages, so each
//! request describes the alerts as they are now.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use jid::BareJid;
use warren_alerts::Attempt;
use warren_model::UnixMs;
use warren_model::conversation::is_conversation;
use warren_model::gcra::Gcra;
use warren_model::notification::{Notification, PageReport, PagedAlert, Reason, Turn};

use super::audience::{Audience, Readers};
use super::ledger::Ledger;
use super::paging::{Call, Duty, Paging};
use super::tracked::{Lookup, Rows};
use super::turns::{Phones, Turns, in_room};
use super::{cover, render, request};
use crate::feature::alert::{Alerts, person};
use crate::feature::notify::{EVERYONE_RATE, admit};
use crate::state::{Outbox, RoomView};

/// A page without a report counts as failed after this time.
const REPORT_TIMEOUT: Duration = Duration::from_secs(90);

/// How long a page waits for the rest of a message that arrives in parts.
const GATHER_PERIOD: Duration = Duration::from_secs(2);

/// The pages that one user has not got yet.
#[derive(Debug)]
struct Owed {
    /// Those that fell due after this time.
    after: UnixMs,
    /// Those up to this time have reached some device. A page for later ones omits them, so that a failing device causes
    /// no repeats on a working one.
    reached: UnixMs,
    /// The `due` of the last request.
    due: UnixMs,
    retry_at: Duration,
    /// When the user was last summoned to pages that had fallen due before.
    summoned_at: Duration,
}

impl Owed {
    fn since(after: UnixMs) -> Self {
        Self { after, reached: after, due: after, retry_at: Duration::ZERO, summoned_at: Duration::ZERO }
    }
}

#[derive(Debug, Default)]
pub(super) struct Pages {
    /// The pages that fell due up to this time have been requested.
    requested: UnixMs,
    owed: BTreeMap<BareJid, Owed>,
    /// The earliest [`Owed::retry_at`].
    next_retry: Option<Duration>,
    has_progress: bool,
    /// See [`Self::gather`].
    not_before: Duration,
    /// Limits the notifications for the people whom an alert does not name.
    bystanders: Gcra,
    pub lookup: Lookup,
    pub turns: Turns,
}

/// What some users get. `shown` and `covered` are indexes of the attempts.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Summons {
    call: Call,
    shown: usize,
    due: UnixMs,
    shared_phone: Turn,
    covered: Vec<usize>,
}

impl Summons {
    /// Combines the attempts whose call for `user` is `wanted`. A first page goes before a reminder, and a person's message
    /// before an alert.
    fn of(calls: &[(usize, Call)], attempts: &[Paging<'_>], wanted: impl Fn(usize, Call) -> bool) -> Option<Self> {
        let calls = calls.iter().copied().filter(|(at, call)| wanted(*at, *call));
        let rank =
            |&(at, call): &(usize, Call)| (attempts[at].attempt.number == 1, attempts[at].is_message(), call, at);
        let (shown, call) = calls.clone().max_by_key(rank)?;
        let covered: Vec<_> = calls.map(|(at, _)| at).collect();
        Some(Self { call, shown, due: attempts[*covered.last()?].attempt.due, shared_phone: Turn::Now, covered })
    }
}

impl Pages {
    pub(super) fn resume(alerts: &Alerts) -> Self {
        Self { requested: alerts.delivered(), ..Self::default() }
    }

    pub(super) fn deadline(&self, alerts: &Alerts) -> Option<Duration> {
        if self.lookup.is_reading() {
            return None;
        }
        let unrequested = (alerts.schedule().until() > self.requested).then_some(Duration::ZERO);
        [unrequested, scheduled(alerts), self.next_retry]
            .into_iter()
            .flatten()
            .min()
            .map(|due| due.max(self.not_before))
    }

    /// Notes a part of a webhook's message, whose text comes last. The scopes of a page for its first parts would also
    /// cover the later ones, for which a shared phone would then not ring.
    pub(super) fn gather(&mut self, is_last: bool, now: Duration) {
        if is_last {
            self.not_before = Duration::ZERO;
        } else if self.not_before == Duration::ZERO || self.not_before + GATHER_PERIOD <= now {
            self.not_before = now + GATHER_PERIOD;
        }
    }

    pub(super) fn on_report(&mut self, report: &PageReport, now: Duration) {
        for user in &report.users {
            let Some(owed) = self.owed.get_mut(user) else { continue };
            match report.retry_after {
                None if report.due >= owed.due => drop(self.owed.remove(user)),
                None => owed.after = owed.after.max(report.due),
                Some(wait) if report.due == owed.due => owed.retry_at = now + wait,
                Some(_) => {}
            }
        }
        self.note_change();
    }

    pub(super) fn on_reached(&mut self, due: UnixMs, users: &[BareJid]) {
        for user in users {
            if let Some(owed) = self.owed.get_mut(user) {
                owed.reached = owed.reached.max(due);
            }
        }
    }

    pub(super) fn owes(&self, user: &BareJid) -> bool {
        self.owed.contains_key(user)
    }

    /// Owes `users` the current pages, from the oldest that `is_wanted`, although they have fallen due earlier.
    pub(super) fn summon<'a>(
        &mut self,
        users: impl IntoIterator<Item = &'a BareJid>,
        alerts: &Alerts,
        is_wanted: impl Fn(&Attempt) -> bool,
        now: Duration,
    ) {
        let mut users = users.into_iter().peekable();
        let oldest = users.peek().and_then(|_| alerts.schedule().due_after(UnixMs(0)).find(is_wanted));
        let Some(oldest) = oldest else { return };
        let after = oldest.due.minus(Duration::from_millis(1)).min(self.requested);
        for user in users {
            let after = self.owed.get(user).map_or(after, |owed| owed.after.min(after));
            self.owed.insert(user.clone(), Owed { summoned_at: now, ..Owed::since(after) });
        }
        self.note_change();
    }

    fn note_change(&mut self) {
        self.next_retry = self.owed.values().map(|owed| owed.retry_at).min();
        self.has_progress = true;
    }

    /// The time up to which all pages have been delivered, if it may have changed since the last call.
    pub(super) fn take_progress(&mut self) -> Option<UnixMs> {
        std::mem::take(&mut self.has_progress)
            .then(|| self.owed.values().map(|owed| owed.after).fold(self.requested, UnixMs::min))
    }

    pub(super) fn send_due(
        &mut self,
        alerts: &mut Alerts,
        duty: &Duty,
        ledger: &Ledger,
        readers: Readers<'_>,
        outbox: &mut Outbox,
    ) {
        let view = readers.view;
        let now = view.now.mono;
        if self.deadline(alerts).is_none_or(|due| due > now) {
            return;
        }
        self.not_before = Duration::ZERO;
        if scheduled(alerts).is_some_and(|due| due <= now) {
            alerts.advance_schedule(now);
        }
        let oldest = self.owed.values().map(|owed| owed.after).fold(self.requested, UnixMs::min);
        let attempts: Vec<_> =
            alerts.schedule().due_after(oldest).filter_map(|it| Paging::new(it, alerts.set(), duty, readers)).collect();
        let (plan, settled) = self.plan(&attempts, ledger, readers);
        let wanted = plan.keys().map(|summons| &attempts[summons.shown]).filter(|shown| shown.is_message());
        let wanted = wanted.filter_map(|shown| alerts.newest_version(shown.attempt.id)).collect();
        let Some(rows) = self.lookup.poll(&wanted, view, outbox) else { return };

        self.owed.retain(|user, _| !settled.contains(user));
        let informs_bystanders =
            plan.keys().any(|it| it.call == Call::Ordinary) && admit(&mut self.bystanders, EVERYONE_RATE, now);
        for (summons, recipients) in plan {
            let notification = render_summons(&summons, &attempts, alerts, &rows, view);
            if summons.call != Call::Ordinary {
                for (user, _) in &recipients {
                    let owed = self.owed.entry(user.clone()).or_insert(Owed::since(self.requested));
                    owed.due = summons.due;
                    owed.retry_at = now + REPORT_TIMEOUT;
                }
                request(readers, notification, Some(summons.due), recipients, outbox);
            } else if informs_bystanders {
                request(readers, notification, None, recipients, outbox);
            }
        }
        self.requested = alerts.schedule().until();
        self.turns.note_request(self.requested, now);
        self.note_change();
    }

    /// Returns what to request for whom, and the users who are no longer owed a page.
    fn plan(&self, attempts: &[Paging<'_>], ledger: &Ledger, readers: Readers<'_>) -> (Plan, BTreeSet<BareJid>) {
        let view = readers.view;
        let is_new = |at: usize| attempts[at].attempt.due > self.requested;
        let has_news = attempts.last().is_some_and(|newest| newest.attempt.due > self.requested);
        let mut users = if attempts.is_empty() { BTreeSet::new() } else { readers.among(&Audience::Everyone) };
        let named: BTreeSet<_> = attempts.iter().flat_map(|it| it.named).map(|named| &named.jid).collect();
        let outsiders: BTreeSet<_> =
            named.into_iter().filter(|user| !users.contains(*user) && readers.is_reached_by_mention(user)).collect();
        users.extend(outsiders.iter().copied().cloned());

        let phones = Phones::of(view.info);
        let mut plan = Plan::new();
        let mut settled: BTreeSet<_> = self.owed.keys().filter(|user| !users.contains(*user)).cloned().collect();
        for user in users {
            let owed = self.owed.get(&user);
            let is_retry_due = owed.is_some_and(|owed| owed.retry_at <= view.now.mono);
            if !has_news && !is_retry_due {
                continue;
            }
            let after = owed.map_or(self.requested, |owed| owed.after);
            let person = person(view.info, &user);
            let is_outsider = outsiders.contains(&user);
            let first = attempts.partition_point(|it| it.attempt.due <= after);
            let calls =
                attempts.iter().enumerate().skip(first).filter_map(|(at, it)| Some((at, it.call_for(&person)?)));
            let calls: Vec<_> = calls.filter(|(_, call)| !is_outsider || *call == Call::NamedPage).collect();
            let page_after = |time| {
                Summons::of(&calls, attempts, |at, call| call != Call::Ordinary && attempts[at].attempt.due > time)
            };
            let page = owed.and_then(|owed| page_after(owed.reached)).or_else(|| page_after(after));
            let ordinary = Summons::of(&calls, attempts, |at, call| call == Call::Ordinary && is_new(at));
            if page.is_none() && owed.is_some() {
                settled.insert(user.clone());
            }
            let mut page = page.filter(|page| page.due > self.requested || is_retry_due);
            let since = owed.map_or(Duration::ZERO, |owed| owed.summoned_at);
            let wait = |page: &Summons| self.turns.wait(attempts[page.covered[0]].attempt.due, since, readers);
            if let (Some(page), Some(phone)) = (&mut page, phones.get(&user)) {
                let is_unheard = |at: usize, call| call != Call::Ordinary && !ledger.has_rung(phone, &attempts[at]);
                match Summons::of(&calls, attempts, is_unheard).map(|unheard| (wait(&unheard), unheard)) {
                    Some((Duration::ZERO, unheard)) => *page = Summons { due: page.due, ..unheard },
                    Some((wait, _)) => page.shared_phone = Turn::After(wait),
                    None => page.shared_phone = Turn::Taken,
                }
            } else if let Some(page) = &mut page
                && phones.may_be_unlisted(&user)
                && !wait(page).is_zero()
            {
                page.shared_phone = Turn::After(wait(page));
            }
            for summons in page.into_iter().chain(ordinary) {
                let is_personal = summons.call == Call::NamedPage || is_conversation(view.info.jid());
                let reason = if is_personal { Reason::Personal } else { readers.reason(&Audience::Everyone, &user) };
                plan.entry(summons).or_default().push((user.clone(), reason));
            }
        }
        (plan, settled)
    }
}

type Plan = BTreeMap<Summons, Vec<(BareJid, Reason)>>;

/// When the schedule has more pages.
fn scheduled(alerts: &Alerts) -> Option<Duration> {
    alerts.schedule().deadline().filter(|_| alerts.schedule().has_first_page() || !alerts.holds_reminders())
}

fn render_summons(
    summons: &Summons,
    attempts: &[Paging<'_>],
    alerts: &Alerts,
    rows: &Rows,
    view: RoomView<'_>,
) -> Notification {
    let shown = &attempts[summons.shown];
    let id = shown.attempt.id;
    let alert = (summons.call != Call::Ordinary).then(|| {
        let covered: Vec<_> = summons.covered.iter().map(|at| &attempts[*at]).collect();
        PagedAlert {
            scope: cover::button(&covered, alerts.set()),
            sequence: in_room(view.info, &format!("{id} {}", shown.round)).to_string(),
            name: shown.alert.details.name.clone(),
            has_ended: false,
            attempts: cover::attempts(&covered, alerts.set()),
            shared_phone: summons.shared_phone,
        }
    });
    let logged = alerts.newest_version(id).and_then(|position| rows.get(&position)?.as_deref());
    let content = logged.and_then(|logged| render::logged_message(view, logged));
    Notification {
        id: alerts.message_id(id).map(Box::from),
        is_urgent: summons.call != Call::Ordinary,
        names_recipient: summons.call == Call::NamedPage,
        attempt: shown.attempt.number.try_into().unwrap_or(u8::MAX),
        count: summons.covered.len() as u64,
        alert,
        ..content.unwrap_or_else(|| render::alert(view, &shown.alert.details))
    }
}
