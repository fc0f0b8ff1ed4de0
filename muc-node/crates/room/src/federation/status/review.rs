//! Sends the questions, answers and notifications that are due.
//!
//! An input only schedules a review. One review covers all changes since the previous one, and a long review delays
//! the next, so the status takes a bounded share of the room's time.
//!
//! A question without messages requests only the sites behind a peer, for the room's list of sites.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use jid::{BareJid, Jid};
use warren_federation::status::{Answer, MAX_ITEMS, MAX_ITEMS_BYTES, Question, Report, States, list_version};
use warren_federation::wire;
use warren_model::files::FileId;
use warren_xmpp::El;
use warren_xmpp::broadcast::PeerClass;

use super::routes::Route;
use super::{Asked, DeliveryStatus, Routes, Watch};
use crate::feature::delivery;
use crate::federation::{FederationView, PeerFeature};

const REVIEW_DELAY: Duration = Duration::from_millis(100);
/// The further delay for each pair of a watched message and a site.
const DELAY_PER_STATE: Duration = Duration::from_micros(10);

/// When the next review is due.
#[derive(Debug, Default)]
pub(super) struct Schedule {
    /// Whether any status request is active.
    is_active: bool,
    due: Option<Duration>,
    not_before: Duration,
}

impl Schedule {
    pub(super) fn due(&self) -> Option<Duration> {
        self.due
    }

    pub(super) fn activate(&mut self, now: Duration) {
        self.is_active = true;
        self.on_change(now);
    }

    pub(super) fn on_change(&mut self, now: Duration) {
        if self.is_active {
            self.wake_at(now + REVIEW_DELAY);
        }
    }

    fn wake_at(&mut self, at: Duration) {
        self.due = Some(at.max(self.not_before).min(self.due.unwrap_or(Duration::MAX)));
    }
}

/// The timers for one peer.
pub(super) struct Pace {
    is_slow: bool,
    /// The minimum time between two questions, and between two answers.
    pub interval: Duration,
    /// How long a first answer waits for confirmations, so that one answer usually suffices.
    patience: Duration,
    /// The age at which an unanswered question is repeated. A timer does this, because slow peers rarely ask again.
    pub retry: Duration,
    /// The age at which a new request repeats an answered question.
    pub refresh: Duration,
}

impl Pace {
    pub(super) fn of(room: FederationView<'_>, peer: &BareJid) -> Self {
        let timeout = room.info.policy().peer_timers(peer).ack_timeout;
        let retry = timeout * 2;
        if room.info.has_slow_link(peer) {
            Self { is_slow: true, interval: timeout / 6, patience: timeout / 3, retry, refresh: timeout * 20 }
        } else {
            Self { is_slow: false, interval: REVIEW_DELAY, patience: timeout / 10, retry, refresh: timeout * 6 }
        }
    }
}

/// The new status of each of some messages.
type Updates = Vec<(Box<str>, Report)>;

/// Decides what to send, without changing the room.
struct Review<'a> {
    room: FederationView<'a>,
    status: &'a DeliveryStatus,
    routes: &'a Routes<'a>,
    now: Duration,
    schedule: Schedule,
}

impl Review<'_> {
    /// Returns false, and schedules another review, if `at` is in the future.
    fn has_reached(&mut self, at: Duration) -> bool {
        if at > self.now {
            self.schedule.wake_at(at);
        }
        at <= self.now
    }

    fn question(&mut self, route: &Route<'_>, interest: &Interest<'_>) -> Option<Question> {
        let known = route.status?;
        let pace = Pace::of(self.room, route.peer);
        let messages = &self.status.messages;
        let wanted = interest.iter().filter(|(_, sole)| **sole != Some(route.peer)).filter_map(|(id, _)| {
            let message = messages.logged(id).filter(|message| route.is_worth_asking(message))?;
            Some((message.seq, *id))
        });
        let (complete, mut due): (BTreeSet<_>, BTreeSet<_>) =
            wanted.partition(|(seq, _)| pace.is_slow && known.answers.get(*seq).is_some_and(States::is_complete));
        // Complete answers are final while the site list is current, which any one answer confirms.
        if due.is_empty() && !known.asked.values().any(|asked| asked.is_answered) {
            due.extend(complete.last().copied());
        }
        due.retain(|(_, id)| match known.asked.get(*id) {
            Some(asked) if asked.is_answered => {
                messages.get(id).is_some_and(|message| message.requested_at >= asked.at + pace.refresh)
            }
            Some(asked) => self.has_reached(asked.at + pace.retry),
            None => true,
        });
        if due.is_empty() || !self.has_reached(known.next_question_at) {
            return None;
        }
        if due.len() > MAX_ITEMS {
            self.schedule.wake_at(self.now + pace.interval);
        }
        let ids = due.into_iter().rev().take(MAX_ITEMS).map(|(_, id)| id.into()).collect();
        Some(Question { version: known.answers.version(), ids })
    }

    fn answer(&mut self, route: &Route<'_>) -> Option<(Answer, Updates)> {
        let known = route.status.filter(|known| !known.watches.is_empty())?;
        if !self.has_reached(known.next_answer_at) {
            return None;
        }
        let pace = Pace::of(self.room, route.peer);
        let sites = self.routes.site_list(route.peer);
        let mut items = Vec::new();
        let mut updates = Updates::new();
        let mut bytes = 0;
        for watch in known.watches.iter().rev() {
            let Some(report) = self.change(watch, Some(route.peer)) else { continue };
            if report.is_provisional() && !self.has_reached(watch.since + pace.patience) {
                continue;
            }
            if items.len() == MAX_ITEMS || bytes > MAX_ITEMS_BYTES {
                self.schedule.wake_at(self.now + pace.interval);
                break;
            }
            let states = report.to_states(&sites);
            bytes += watch.id.len() + states.bytes();
            items.push((watch.id.clone(), states));
            updates.push((watch.id.clone(), report));
        }
        if items.is_empty() {
            return None;
        }
        let version = list_version(&sites);
        let sites = (known.known_version.as_ref() != Some(&version)).then_some(sites);
        Some((Answer { version, sites, items }, updates))
    }

    fn change(&self, watch: &Watch, asker: Option<&BareJid>) -> Option<Report> {
        self.routes.report(&watch.id, asker).filter(|report| watch.sent != Some(report.fingerprint()))
    }

    fn notifications(&self) -> Vec<(Jid, Updates)> {
        let update = |watch: &Watch| Some((watch.id.clone(), self.change(watch, None)?));
        let clients = self.status.clients.iter();
        clients.map(|(client, watches)| (client.clone(), watches.iter().filter_map(update).collect())).collect()
    }

    /// The index and the result of each command that has waited long enough.
    fn finished_commands(&mut self) -> Vec<(usize, Option<Report>)> {
        let finished = self.status.commands.iter().enumerate().filter_map(|(index, command)| {
            let report = self.routes.report(&command.id, None);
            let is_ready = report.as_ref().is_some_and(|report| !report.is_provisional());
            (is_ready || self.has_reached(command.deadline)).then_some((index, report))
        });
        finished.collect()
    }
}

/// The wanted ids. If only one peer wants an id, the value names that peer, which is then not asked.
type Interest<'a> = BTreeMap<&'a str, Option<&'a BareJid>>;

impl DeliveryStatus {
    fn interest(&self, now: Duration) -> Interest<'_> {
        let local = self.clients.values().flatten().map(|watch| &*watch.id).chain(self.messages.polled(now));
        let mut interest: Interest<'_> = local.map(|id| (id, None)).collect();
        for (peer, known) in &self.peers {
            for watch in &known.watches {
                interest.entry(&watch.id).and_modify(|sole| *sole = None).or_insert(Some(peer));
            }
        }
        interest
    }

    fn watch_lists(&self) -> impl Iterator<Item = &VecDeque<Watch>> {
        self.clients.values().chain(self.peers.values().map(|known| &known.watches))
    }

    fn expire(&mut self, is_present: impl Fn(&Jid) -> bool, now: Duration) {
        self.clients.retain(|client, watches| is_present(client) && !watches.is_empty());
        let mut messages = std::mem::take(&mut self.messages);
        let watched: BTreeSet<_> = self.watch_lists().flatten().map(|watch| &*watch.id).collect();
        messages.expire(|id| watched.contains(id), now);
        for known in self.peers.values_mut() {
            known.asked.retain(|id, _| messages.get(id).is_some());
        }
        for watches in self.clients.values_mut().chain(self.peers.values_mut().map(|known| &mut known.watches)) {
            watches.retain(|watch| messages.get(&watch.id).is_some());
        }
        self.messages = messages;
    }
}

fn record_sent(watches: &mut VecDeque<Watch>, updates: &Updates, is_last: fn(&Report) -> bool) {
    watches.retain_mut(|watch| {
        let Some((_, report)) = updates.iter().find(|(id, _)| *id == watch.id) else { return true };
        watch.sent = Some(report.fingerprint());
        !is_last(report)
    });
}

impl PeerFeature<'_, DeliveryStatus> {
    /// Runs the review if it is due, and otherwise schedules one. Called after each input, with the files whose
    /// state has changed.
    pub(in crate::federation) fn maintain_status(&mut self, progressed: &[FileId]) {
        for id in progressed {
            self.state.files.on_change(*id);
        }
        let now = self.now.mono;
        let status = &mut *self.state;
        if status.schedule.due.is_none_or(|due| due > now) {
            return status.schedule.on_change(now);
        }
        status.expire(|client| self.room.occupants.nick_of(client).is_some(), now);
        status.files.refresh(&status.messages.files(), self.outbox);
        self.review_status();
    }

    fn review_status(&mut self) {
        let now = self.now.mono;
        let room = self.room;
        let status = &*self.state;
        let routes = Routes::of(room, status);
        let interest = status.interest(now);
        let states = interest.len().max(status.watch_lists().map(VecDeque::len).sum()) * routes.site_count();
        let not_before = now + DELAY_PER_STATE * u32::try_from(states).unwrap_or(u32::MAX);
        let schedule = Schedule { is_active: !interest.is_empty(), due: None, not_before };
        let mut review = Review { room, status, routes: &routes, now, schedule };
        let mut questions = Vec::new();
        let mut answers = Vec::new();
        for route in routes.all.iter().filter(|route| route.is_up()) {
            questions.extend(review.question(route, &interest).map(|question| (route.peer.clone(), question)));
            answers.extend(review.answer(route).map(|answer| (route.peer.clone(), answer)));
        }
        let notifications = review.notifications();
        let commands = review.finished_commands();
        let schedule = review.schedule;
        let is_shown = status.messages.polled(now).next().is_some()
            || notifications.iter().any(|(_, updates)| !updates.is_empty());

        let status = &mut *self.state;
        status.schedule = schedule;
        if is_shown {
            // What a user has seen must survive a failover. A peer stores the answers itself.
            for (peer, known) in &mut status.peers {
                known.ledger.save_if_changed(peer, self.outbox);
            }
        }
        for (index, report) in commands.into_iter().rev() {
            delivery::complete_command(self.outbox, &status.commands.remove(index).request, report.as_ref());
        }
        for (client, updates) in notifications {
            delivery::notify(self.room.info, self.outbox, &client, &updates);
            let is_last = |report: &Report| report.is_complete() || !report.local.is_stored();
            record_sent(status.clients.entry(client).or_default(), &updates, is_last);
        }
        for (peer, question) in questions {
            self.send_status_question(&peer, question);
        }
        for (peer, (answer, updates)) in answers {
            self.send_status_answer(&peer, answer, &updates);
        }
    }

    fn send_status_question(&mut self, peer: &BareJid, question: Question) {
        self.send_status_signal(peer, question.to_element());
        let at = self.now.mono;
        let interval = Pace::of(self.room, peer).interval;
        let Some(known) = self.state.peers.get_mut(peer) else { return };
        known.next_question_at = at + interval;
        known.asked.extend(question.ids.into_iter().map(|id| (id, Asked { at, is_answered: false })));
    }

    fn send_status_answer(&mut self, peer: &BareJid, answer: Answer, updates: &Updates) {
        self.send_status_signal(peer, answer.to_element());
        let interval = Pace::of(self.room, peer).interval;
        let Some(known) = self.state.peers.get_mut(peer) else { return };
        known.next_answer_at = self.now.mono + interval;
        known.known_version = Some(answer.version);
        known.relies_on_site_list = true;
        record_sent(&mut known.watches, updates, Report::is_complete);
    }

    /// The status passes a backlog, but not an urgent message.
    pub(super) fn send_status_signal(&mut self, peer: &BareJid, signal: El) {
        self.send_control_as(peer, PeerClass::Live, wire::control_element().child(signal));
    }
}

/// The sites that take part in the room through a peer.
#[derive(Default)]
pub(crate) struct IndirectSites {
    /// The peers behind which each site lies.
    pub domains: BTreeMap<Arc<str>, Vec<BareJid>>,
    /// A peer that may relay to further sites has not listed them yet.
    pub is_partial: bool,
}

impl PeerFeature<'_, DeliveryStatus> {
    /// Returns the stored lists, and requests those that may be outdated.
    pub(crate) fn poll_indirect_sites(&mut self) -> IndirectSites {
        self.request_site_lists(None);
        let mut sites = IndirectSites::default();
        for route in Routes::of(self.room, self.state).all.iter().filter(|route| route.relays()) {
            let Some(known) = route.status else { continue };
            for site in route.sites_behind() {
                sites.domains.entry(site.clone()).or_default().push(route.peer.clone());
            }
            sites.is_partial |= known.answers.sites().is_none() && (route.is_up() || !route.is_replaced());
        }
        sites
    }

    fn request_site_lists(&mut self, asker: Option<&BareJid>) {
        let now = self.now.mono;
        let routes = Routes::of(self.room, self.state);
        let relays = routes.all.iter().filter(|route| route.relays() && route.is_up() && Some(route.peer) != asker);
        let relays: Vec<_> = relays.map(|route| route.peer.clone()).collect();
        for peer in relays {
            let Some(known) = self.state.peers.get_mut(&peer) else { continue };
            let pace = Pace::of(self.room, &peer);
            let due_at = |asked: Asked| asked.at + if asked.is_answered { pace.refresh } else { pace.retry };
            if known.list_question.is_none_or(|asked| due_at(asked) <= now) {
                known.list_question = Some(Asked { at: now, is_answered: false });
                let question = Question { version: known.answers.version(), ids: Vec::new() };
                self.send_status_signal(&peer, question.to_element());
            }
        }
    }

    /// Answers a question without messages, unless `peer` asks too often.
    pub(super) fn send_site_list(&mut self, peer: &BareJid) {
        let now = self.now.mono;
        let Some(known) = self.state.peers.get_mut(peer).filter(|known| known.next_list_answer_at <= now) else {
            return;
        };
        known.next_list_answer_at = now + Pace::of(self.room, peer).interval;
        known.relies_on_site_list = true;
        let known_version = known.known_version.clone();
        let sites = Routes::of(self.room, self.state).site_list(peer);
        let version = list_version(&sites);
        let sites = (known_version.as_ref() != Some(&version)).then_some(sites);
        self.send_status_signal(peer, Answer { version, sites, items: Vec::new() }.to_element());
        self.request_site_lists(Some(peer));
    }
}
