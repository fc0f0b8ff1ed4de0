//! Carries the erasure of a user to a room's other sites, and collects their confirmations
//! (docs/internals/protocol-fleets.md).
//!
//! Each room erases its own log before it asks its other peers, so it cannot send the user's messages after the
//! request. A request is a stored task and not a log entry, because it must outlast retention and reach idle peers.

mod scan;
mod task;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use jid::{BareJid, Jid};
use warren_federation::{EraseSignal, Policy, Record, Retry, SiteState, SiteStates, wire};
use warren_model::{PeeringState, RecordRow, UnixMs};
use warren_xmpp::{El, ns};

use scan::Scan;
use task::{Task, merge, needs_request, only};

use crate::erasure::Erasure;
use crate::federation::{PeerEvent, PeerFeature};

pub use task::{request_rows, stored_site_states};

/// The limit on one peer's unfinished requests. The peer repeats further ones later.
const MAX_OPEN_TASKS_PER_PEER: usize = 256;
/// The number of finished tasks whose results a room keeps.
const MAX_FINISHED_TASKS: usize = 256;
/// A site that has not responded within this time counts as failed.
const MAX_TASK_AGE: Duration = Duration::from_hours(180 * 24);
/// The age is checked only this often, so that a brief jump of the clock is unlikely to end a task.
const EXPIRY_INTERVAL: Duration = Duration::from_hours(1);
const MAX_RETRY_DELAY: Duration = Duration::from_hours(6);

#[derive(Debug, Default)]
pub(crate) struct Erasures {
    tasks: BTreeMap<BareJid, Task>,
    /// The tasks for which this room has not erased its own log yet.
    unscanned: BTreeSet<BareJid>,
    scan: Option<Scan>,
    /// The peers that a task awaits. A timer is stopped while its peering cannot carry a request.
    retries: BTreeMap<BareJid, Retry>,
    next_expiry: Option<Duration>,
    /// When to report the progress of each task. The delay combines the confirmations of many sites.
    reports: BTreeMap<BareJid, Duration>,
}

impl Erasures {
    pub(in crate::federation) fn restore(rows: &[RecordRow]) -> Self {
        let mut erasures = Self::default();
        for (key, task) in Task::restore(rows) {
            erasures.insert(key, task);
        }
        erasures
    }

    fn insert(&mut self, key: BareJid, task: Task) {
        if task.own == SiteState::Pending {
            self.unscanned.insert(key.clone());
        }
        for peer in task.peers.keys().filter(|peer| task.awaits(peer)) {
            self.retries.entry(peer.clone()).or_default();
        }
        self.tasks.insert(key, task);
    }

    /// Whether a known erasure of `user` covers a message that was sent at this time.
    pub(in crate::federation) fn covers(&self, user: &BareJid, sent_at: UnixMs) -> bool {
        let mut later = self.tasks.values().filter(|task| sent_at <= task.until && task.own != SiteState::Failed);
        later.any(|task| task.id == Task::new(user, task.until, None, sent_at).id)
    }

    /// Whether a message from `peer` is one that the user's site has had erased here. A ship's request can overtake the
    /// backlog between the hub and the standby, and no second request follows that backlog.
    pub(in crate::federation) fn has_overtaken(
        &self,
        policy: Policy<'_>,
        peer: &BareJid,
        user: &Jid,
        sent_at: UnixMs,
    ) -> bool {
        self.tasks.values().any(|task| {
            let (Some(erased), Some(source)) = (&task.user, &task.source) else { return false };
            sent_at <= task.until
                && *erased == user.to_bare()
                && source != peer
                && (task.own == SiteState::Pending || task.awaits(peer))
                && policy.is_standby_pair(peer)
                && policy.is_site_of(source, erased)
        })
    }

    pub(in crate::federation) fn is_scanning(&self) -> bool {
        self.scan.is_some()
    }

    pub(in crate::federation) fn is_busy(&self) -> bool {
        self.is_scanning() || !self.unscanned.is_empty() || !self.retries.is_empty()
    }

    pub(in crate::federation) fn deadline(&self) -> Option<Duration> {
        self.retries
            .values()
            .filter_map(Retry::deadline)
            .chain(self.reports.values().copied())
            .chain(self.next_expiry)
            .min()
    }
}

impl PeerFeature<'_, Erasures> {
    pub(in crate::federation) fn on_peer_event(&mut self, event: PeerEvent<'_>) {
        match event {
            PeerEvent::Reachable(site) => {
                for (_, retry) in self.state.retries.iter_mut().filter(|(peer, _)| peer.domain().as_str() == site) {
                    retry.hurry(self.now.mono);
                }
            }
            PeerEvent::SyncStarted(peer, _) if self.policy().is_reserve(peer) => self.ask_during_failover(peer),
            // The hub asks the same sites.
            PeerEvent::Removed(peer) if self.policy().is_reserve(peer) => {
                self.update_erasures(peer, |_| true, |task| drop(task.peers.remove(peer)));
            }
            PeerEvent::SyncStarted(..)
            | PeerEvent::Disconnected(_)
            | PeerEvent::Resumed
            | PeerEvent::Removed(_)
            | PeerEvent::Interrupted(_) => {}
        }
    }

    /// Asks the other sites to erase the user whom this room has just erased, if that is one of the site's own users.
    /// `is_known` is whether the room had data about the user.
    pub(crate) fn request_erasure(&mut self, erasure: &Erasure, is_known: bool) {
        let user = erasure.user();
        let info = self.room.info;
        let is_shared = self.room.federation.peerings_with_suspended().next().is_some()
            || self.room.federation.conversation_copies().next().is_some();
        if !is_shared || !info.site().home_domains.contains(user.domain().as_str()) {
            return;
        }
        let Some(key) = Task::key(info.jid(), user, None) else { return };
        let earlier = self.state.tasks.get(&key);
        if needs_request(info.jid(), earlier, is_known) {
            let until = erasure.until(self.now.wall.max(self.room.log.last_at()));
            let task = Task::for_own_user(user, until, earlier, self.now.wall);
            self.pass_erasure_on(key, task);
        }
    }

    /// Adds a new peering between a ship and the standby to the open tasks.
    fn ask_during_failover(&mut self, peer: &BareJid) {
        let lacks_peer = |task: &Task| {
            task.is_open()
                && task.own == SiteState::Confirmed
                && !task.peers.contains_key(peer)
                && !self.leads_to_requester(task, peer)
        };
        let tasks = self.state.tasks.iter().filter(|(_, task)| lacks_peer(task));
        for (key, mut task) in tasks.map(|(key, task)| (key.clone(), task.clone())).collect::<Vec<_>>() {
            task.peers.insert(peer.clone(), only(peer, SiteState::Pending));
            self.store_erasure(key, task);
        }
    }

    /// A hub, its standby and a ship form a triangle, in which a request must not return to where it came from.
    fn leads_to_requester(&self, task: &Task, peer: &BareJid) -> bool {
        let policy = self.policy();
        self.room.federation.came_from(task.source.as_ref(), peer)
            || task.source.as_ref().is_some_and(|source| policy.is_standby_pair(source))
                && task.user.as_ref().is_some_and(|user| policy.is_site_of(peer, user))
    }

    fn pass_erasure_on(&mut self, key: BareJid, mut task: Task) {
        // A copy on a suspended site has no peering, but must appear in the report.
        for copy in self.room.federation.conversation_copies().filter(|copy| Some(*copy) != task.source.as_ref()) {
            task.peers.insert(copy.clone(), only(copy, SiteState::Failed));
        }
        let others =
            self.room.federation.peerings_with_suspended().filter(|(peer, _)| !self.leads_to_requester(&task, peer));
        let others: Vec<_> = others.map(|(_, peering)| peering.row()).collect();
        task.add_peers(others);
        task.add_history_copies(self.room.federation.history_copies());
        for peer in task.peers.keys().filter(|peer| task.awaits(peer)) {
            self.state.retries.remove(peer);
        }
        self.store_erasure(key, task);
    }

    /// Stores a new or changed task, and schedules the report to its source.
    fn store_erasure(&mut self, key: BareJid, mut task: Task) {
        task.forget_user_if_finished();
        task.save(&key, self.outbox);
        let is_open = task.is_open();
        if let Some(source) = &task.source {
            let at = self.now.mono + self.policy().peer_timers(source).retry / 5;
            if is_open {
                self.state.reports.entry(key.clone()).or_insert(at);
            } else {
                self.state.reports.remove(&key);
                self.report_erasure(&task);
            }
        }
        let erasures = &mut *self.state;
        let finished = erasures.tasks.iter().filter(|(_, task)| task.user.is_none());
        if !is_open
            && finished.clone().count() >= MAX_FINISHED_TASKS
            && let Some(oldest) = finished.min_by_key(|(_, task)| task.started_at).map(|(key, _)| key.clone())
            && oldest != key
        {
            erasures.tasks.remove(&oldest);
            Task::delete(&oldest, self.outbox);
        }
        erasures.insert(key, task);
    }

    fn report_erasure(&mut self, task: &Task) {
        let Some(source) = task.source.as_ref().filter(|source| self.policy().is_allowed_peer(source)) else { return };
        let own = only(self.room.info.jid(), task.own);
        let report = EraseSignal::Report { id: task.id.clone(), sites: merge(task.peers.values().chain([&own])) };
        self.send_control(source, wire::control_element().child(report.to_element()));
    }

    fn exchanges_erasures_with(&self, peer: &BareJid) -> bool {
        let state = self.room.federation;
        (state.is_peer(peer) || state.is_suspended_peer(peer) || state.shares_history_with(peer))
            && self.policy().is_allowed_peer(peer)
    }

    /// `p` is the id of the last sequenced stanza that the peer has sent before.
    pub(in crate::federation) fn handle_erase_signal(&mut self, peer: &BareJid, signal: &EraseSignal, p: Option<&str>) {
        if !self.exchanges_erasures_with(peer) {
            return;
        }
        let last_received = self.room.federation.peering(peer).and_then(|peering| peering.row().rx_last.as_deref());
        match signal {
            // A message of the user may still be on its way.
            EraseSignal::Request { .. } if p.is_some() && p != last_received => {}
            EraseSignal::Request { user, until, occupant_ids } => {
                let task = Task::new(user, *until, Some(peer), self.now.wall);
                self.handle_erase_request(peer, user, Task { occupant_ids: occupant_ids.clone(), ..task });
            }
            EraseSignal::Report { id, sites } => self.handle_erase_report(peer, id, sites),
        }
    }

    fn handle_erase_request(&mut self, peer: &BareJid, user: &BareJid, mut task: Task) {
        if !self.policy().may_vouch(peer, user) {
            return self.report_erasure(&Task { own: SiteState::Failed, ..task });
        }
        let Some(key) = Task::key(self.room.info.jid(), user, Some(peer)) else { return };
        let erasures = &mut *self.state;
        let earlier = erasures.tasks.get(&key);
        if let Some(known) = earlier.filter(|earlier| earlier.id == task.id).cloned() {
            return self.report_erasure(&known);
        }
        let open = erasures.tasks.values().filter(|other| other.user.is_some() && other.source == task.source);
        if open.count() < MAX_OPEN_TASKS_PER_PEER {
            task.inherit(earlier);
            erasures.scan.take_if(|scan| scan.key == key);
            self.store_erasure(key, task);
        }
    }

    fn handle_erase_report(&mut self, peer: &BareJid, id: &str, sites: &SiteStates) {
        let own_site = peer.domain().as_str();
        let mut sites = sites.clone();
        // After a failover, a request can return to this site, which knows its own state.
        sites.remove(self.room.info.jid().domain().as_str());
        // A peer can confirm only for the sites whose messages it may relay.
        for (site, state) in sites.iter_mut().filter(|(site, _)| &***site != own_site) {
            if !BareJid::new(site).is_ok_and(|site| self.policy().may_relay_ids_of(peer, &site))
                && *state == SiteState::Confirmed
            {
                *state = SiteState::Failed;
            }
        }
        if sites.is_empty() {
            return;
        }
        let is_news = |task: &Task| task.id == id && task.peers.get(peer) != Some(&sites);
        self.update_erasures(peer, is_news, |task| drop(task.peers.insert(peer.clone(), sites.clone())));
    }

    /// Changes the tasks that await `peer` and match `filter`.
    fn update_erasures(&mut self, peer: &BareJid, filter: impl Fn(&Task) -> bool, change: impl Fn(&mut Task)) {
        let tasks = &mut self.state.tasks;
        let matching: Vec<_> = tasks.extract_if(.., |_, task| task.awaits(peer) && filter(task)).collect();
        for (key, mut task) in matching {
            change(&mut task);
            self.store_erasure(key, task);
        }
        let erasures = &mut *self.state;
        if !erasures.tasks.values().any(|task| task.awaits(peer)) {
            erasures.retries.remove(peer);
        }
    }

    /// Records the result of erasing this room's own log, and asks the other peers.
    fn finish_scan(&mut self, key: BareJid, own: SiteState) {
        let Some(task) = self.state.tasks.remove(&key) else { return };
        // After a failover, idle peerings can form a cycle. A request is therefore passed on only once.
        // The exception is one that a hub's standby has overtaken, because the ship needs the state of every site.
        let is_passed_on = |other: &Task| {
            other.id == task.id
                && other.own == SiteState::Confirmed
                && !other.source.as_ref().is_some_and(|source| self.policy().is_own_standby(source))
        };
        if self.state.tasks.values().any(is_passed_on) {
            self.store_erasure(key, Task { own, ..task });
        } else {
            self.pass_erasure_on(key, Task { own, ..task });
        }
    }

    /// Sends the requests and reports that are due.
    fn send_due_signals(&mut self) {
        for peer in self.state.retries.keys().cloned().collect::<Vec<_>>() {
            self.repeat_erase_requests(&peer);
        }
        self.expire_tasks();
        let Erasures { reports, tasks, .. } = &mut *self.state;
        let due = reports.extract_if(.., |_, at| *at <= self.now.mono);
        for task in due.filter_map(|(key, _)| tasks.get(&key).cloned()).collect::<Vec<_>>() {
            self.report_erasure(&task);
        }
    }

    /// Gives up on the sites that have not responded in time, whether or not they are reachable.
    fn expire_tasks(&mut self) {
        let now = self.now;
        if self.state.next_expiry.take_if(|at| *at <= now.mono).is_some() {
            let expiry_time = self.room.info.site().expiry_time(now.wall);
            let is_expired = |task: &Task| expiry_time.since(task.started_at) > MAX_TASK_AGE;
            for peer in self.state.retries.keys().cloned().collect::<Vec<_>>() {
                self.update_erasures(&peer, is_expired, |task| task.give_up_on(&peer));
            }
        }
        let next_expiry = self.state.next_expiry.unwrap_or(now.mono + EXPIRY_INTERVAL);
        self.state.next_expiry = (!self.state.retries.is_empty()).then_some(next_expiry);
    }

    fn repeat_erase_requests(&mut self, peer: &BareJid) {
        if !self.exchanges_erasures_with(peer) {
            return self.update_erasures(peer, |_| true, |task| task.give_up_on(peer));
        }
        let timers = self.policy().peer_timers(peer);
        let Some(retry) = self.state.retries.get_mut(peer) else { return };
        let p = match self.room.federation.peering(peer).map(|peering| (peering.state(), peering)) {
            None | Some((PeeringState::Idle | PeeringState::Rejected, _)) => None,
            // A catch-up may hold copies of the entries from before the erasure.
            Some((PeeringState::Up, peering)) if !self.room.delivery.is_syncing(peer) => peering.sequence_ids().0,
            _ => return retry.stop(),
        };
        if retry.deadline().is_none() {
            retry.start(self.now.mono);
        }
        if !retry.poll_with_max_delay(timers, MAX_RETRY_DELAY, self.now.mono) {
            return;
        }
        let open = self.state.tasks.values().filter(|task| task.awaits(peer));
        let keys = self.room.info.keys();
        let requests = open.filter_map(|task| {
            let user = task.user.clone()?;
            let mut occupant_ids = task.occupant_ids.clone();
            occupant_ids.push(keys.occupant_id_via(&user, task.source.as_ref()));
            Some(EraseSignal::Request { user, until: task.until, occupant_ids })
        });
        for request in requests.collect::<Vec<_>>() {
            let position = p.as_deref().map(|p| El::ns("s", ns::WARREN_FMUC).attr("p", p));
            self.send_control(peer, wire::control_element().child(request.to_element()).children(position));
        }
    }
}
