//! The table of all paths, one for each remote domain, with their round-robin write order and their timers.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use jid::BareJid;
use warren_model::Path;
use warren_xmpp::broadcast::PathState;

use crate::Event;
use crate::context::Context;
use crate::path::Route;
use crate::queue::{Item, Size};
use crate::settings::Settings;

/// A path is congested while its queue takes at least this much memory.
const CONGESTED_BYTES: usize = 2 << 20;

/// The paths to all remote domains. A path is identified by its *slot*, the index into `routes`.
#[derive(Debug)]
pub(crate) struct Table {
    pub cx: Context,
    pub routes: Vec<Option<Route>>,
    free_slots: Vec<usize>,
    /// The service's domain.
    pub domain: Box<str>,
    /// The slot of each path, keyed by remote domain.
    slots_by_domain: BTreeMap<Box<str>, usize>,
    /// The slots of paths that have output, in round-robin order.
    pub ring: VecDeque<usize>,
    /// The deadline and slot of each path that has a timer. An entry is not moved when its path's deadline is
    /// postponed, because one needless tick costs less than an update for every stanza. A timer may thus fire early,
    /// but never late.
    pub timers: BTreeSet<(Duration, usize)>,
    /// The slots of paths that may have occupants to check for disconnected clients. `Egress::finish_update` schedules
    /// those checks.
    pub ghost_check_candidates: Vec<usize>,
    /// The total size of all queues.
    pub size: Size,
    /// The slots of the congested paths.
    pub congested: BTreeSet<usize>,
    /// The slots of the paths whose output waits for a [busy server](crate::pacing).
    pub paused: BTreeSet<usize>,
}

impl Table {
    pub(crate) fn new(domain: &str, settings: Settings) -> Self {
        Self {
            domain: domain.into(),
            cx: Context::new(settings),
            routes: Vec::new(),
            free_slots: Vec::new(),
            slots_by_domain: BTreeMap::new(),
            ring: VecDeque::new(),
            timers: BTreeSet::new(),
            ghost_check_candidates: Vec::new(),
            size: Size::default(),
            congested: BTreeSet::new(),
            paused: BTreeSet::new(),
        }
    }

    pub(crate) fn find(&self, remote: &str) -> Option<usize> {
        self.slots_by_domain.get(remote).copied()
    }

    /// Returns the slot of the path to `remote`, and creates the path if necessary.
    pub(crate) fn find_or_create(&mut self, remote: &str, now: Duration) -> usize {
        if let Some(slot) = self.find(remote) {
            return slot;
        }
        let slot = self.free_slots.pop().unwrap_or(self.routes.len());
        if slot == self.routes.len() {
            self.routes.push(None);
        }
        self.routes[slot] = Some(Route::new(Path::new(&*self.domain, remote), &mut self.cx, now));
        self.slots_by_domain.insert(remote.into(), slot);
        slot
    }

    pub(crate) fn route(&mut self, slot: usize) -> Option<&mut Route> {
        self.routes.get_mut(slot)?.as_mut()
    }

    /// Borrows a path and the shared context at the same time.
    pub(crate) fn route_and_context(&mut self, slot: usize) -> Option<(&mut Route, &mut Context)> {
        let route = self.routes.get_mut(slot)?.as_mut()?;
        Some((route, &mut self.cx))
    }

    /// Runs `f` on a path, and then reschedules the path.
    pub(crate) fn update(&mut self, slot: usize, now: Duration, f: impl FnOnce(&mut Route, &mut Context)) {
        if let Some((route, cx)) = self.route_and_context(slot) {
            f(route, cx);
            self.reschedule(slot, now);
        }
    }

    /// Runs `f` on every path, and reschedules each one.
    pub(crate) fn update_all(&mut self, now: Duration, mut f: impl FnMut(&mut Route, &mut Context)) {
        for slot in 0..self.routes.len() {
            self.update(slot, now, &mut f);
        }
    }

    /// Like [`Table::update_all`], but skips the path to the direct users, which does not use the link.
    pub(crate) fn update_linked(&mut self, now: Duration, mut f: impl FnMut(&mut Route, &mut Context)) {
        self.update_all(now, |route, cx| {
            if !route.is_direct {
                f(route, cx);
            }
        });
    }

    /// Returns the slot of the path to `remote` if that path uses the link.
    pub(crate) fn find_linked(&self, remote: &str) -> Option<usize> {
        self.find(remote).filter(|_| self.cx.direct_domain.as_deref() != Some(remote))
    }

    /// Queues an item on a path, and enforces the memory budget that all paths share.
    pub(crate) fn push(&mut self, slot: usize, item: Item, bytes: usize, now: Duration) {
        self.update(slot, now, |route, cx| route.push(cx, item, bytes, now));
        while self.size.memory > self.cx.settings.link_budget {
            let longest = self
                .routes
                .iter()
                .enumerate()
                .filter_map(|(slot, route)| Some((route.as_ref()?, slot)))
                .filter(|(route, _)| route.queue.len() > 1)
                .max_by_key(|(route, slot)| (route.queue.size().memory, *slot));
            let Some((_, longest)) = longest else { break };
            self.update(longest, now, |route, cx| route.overflow(cx, now));
        }
    }

    /// Updates the size totals, the round-robin write order and the timer after a change to a path. Also schedules the
    /// path's first ping if one is needed. Must be called after every such change.
    pub(crate) fn reschedule(&mut self, slot: usize, now: Duration) {
        let Some(route) = self.routes.get_mut(slot).and_then(Option::as_mut) else { return };
        route.open_if_needed(&mut self.cx, now);
        route.unreachable_since = (route.reported != PathState::Up).then(|| route.unreachable_since.unwrap_or(now));
        self.size.remove(route.accounted_size);
        route.accounted_size = route.queue.size();
        self.size.add(route.accounted_size);
        if route.accounted_size.memory >= CONGESTED_BYTES {
            self.congested.insert(slot);
        } else {
            self.congested.remove(&slot);
        }
        if route.queue.paused_until().is_some() {
            self.paused.insert(slot);
        } else {
            self.paused.remove(&slot);
        }
        if !route.in_ring && route.ready(&self.cx) {
            route.in_ring = true;
            self.ring.push_back(slot);
        }
        if let Some(at) = route.deadline(&self.cx)
            && route.timer.is_none_or(|timer| at < timer)
        {
            if let Some(timer) = route.timer {
                self.timers.remove(&(timer, slot));
            }
            route.timer = Some(at);
            self.timers.insert((at, slot));
        }
        if !route.ghost_checks.is_empty() && !route.in_ghost_check {
            self.ghost_check_candidates.push(slot);
        }
    }

    /// Runs the expired timers, and removes paths that are no longer used.
    pub(crate) fn tick(&mut self, now: Duration) {
        let later = self.timers.split_off(&(now + Duration::from_nanos(1), 0));
        for (_, slot) in std::mem::replace(&mut self.timers, later) {
            if let Some((route, cx)) = self.route_and_context(slot) {
                route.timer = None;
                if route.is_connected(cx) {
                    route.tick(cx, now);
                    if route.expires_at(cx).is_some_and(|end| now >= end) {
                        self.remove_path(slot);
                        continue;
                    }
                }
            }
            self.reschedule(slot, now);
        }
    }

    fn remove_path(&mut self, slot: usize) {
        let Some(mut route) = self.routes.get_mut(slot).and_then(Option::take) else { return };
        for (_, gap) in route.gaps.iter().filter(|(_, gap)| gap.stored) {
            let room = BareJid::clone(&gap.rows.jid);
            self.cx.events.push_back(Event::Delivered { path: route.path.clone(), room });
        }
        // Report the domain as Up before removing its path. A later path to the domain starts as Up and emits no event
        // for that, so the rooms would otherwise still believe that the domain is Suspect or Down.
        route.report(&mut self.cx, PathState::Up);
        if route.in_ring {
            self.ring.retain(|other| *other != slot);
        }
        self.cx.unhealthy_paths -= usize::from(route.phase.is_unhealthy());
        self.slots_by_domain.remove(&route.path.remote);
        self.free_slots.push(slot);
    }
}
