//! The paths of a link: where they are found, whose turn it is, what is due when.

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

/// All paths, by place.
#[derive(Debug)]
pub(crate) struct Table {
    pub cx: Context,
    pub routes: Vec<Option<Route>>,
    free: Vec<usize>,
    /// The domain that we serve.
    pub domain: Box<str>,
    /// By remote domain.
    names: BTreeMap<Box<str>, usize>,
    /// Paths with something to write, in turn.
    pub ring: VecDeque<usize>,
    /// At most one entry per path. It may be early, never late: looking at a path again costs less than
    /// moving its entry with every stanza.
    pub timers: BTreeSet<(Duration, usize)>,
    /// Paths that may want their turn in the ghost check.
    pub to_check: Vec<usize>,
    /// Sum of all queues.
    pub size: Size,
    /// The places of the congested paths.
    pub congested: BTreeSet<usize>,
}

impl Table {
    pub(crate) fn new(domain: &str, settings: Settings) -> Self {
        Self {
            domain: domain.into(),
            cx: Context::new(settings),
            routes: Vec::new(),
            free: Vec::new(),
            names: BTreeMap::new(),
            ring: VecDeque::new(),
            timers: BTreeSet::new(),
            to_check: Vec::new(),
            size: Size::default(),
            congested: BTreeSet::new(),
        }
    }

    pub(crate) fn find(&self, remote: &str) -> Option<usize> {
        self.names.get(remote).copied()
    }

    /// Finds or makes a path.
    pub(crate) fn place(&mut self, remote: &str, now: Duration) -> usize {
        if let Some(place) = self.find(remote) {
            return place;
        }
        let place = self.free.pop().unwrap_or(self.routes.len());
        if place == self.routes.len() {
            self.routes.push(None);
        }
        self.routes[place] = Some(Route::new(Path::new(&*self.domain, remote), &mut self.cx, now));
        self.names.insert(remote.into(), place);
        place
    }

    pub(crate) fn route(&mut self, place: usize) -> Option<&mut Route> {
        self.routes.get_mut(place)?.as_mut()
    }

    /// A path together with what all share.
    pub(crate) fn both(&mut self, place: usize) -> Option<(&mut Route, &mut Context)> {
        let route = self.routes.get_mut(place)?.as_mut()?;
        Some((route, &mut self.cx))
    }

    /// Does something with a path, and gives it its turn and its timer.
    pub(crate) fn on(&mut self, place: usize, now: Duration, act: impl FnOnce(&mut Route, &mut Context)) {
        if let Some((route, cx)) = self.both(place) {
            act(route, cx);
            self.reschedule(place, now);
        }
    }

    /// Does something with every path.
    pub(crate) fn each(&mut self, now: Duration, mut act: impl FnMut(&mut Route, &mut Context)) {
        for place in 0..self.routes.len() {
            self.on(place, now, &mut act);
        }
    }

    /// Queues something, and keeps to the budget of the link.
    pub(crate) fn push(&mut self, place: usize, item: Item, bytes: usize, now: Duration) {
        self.on(place, now, |route, cx| route.push(cx, item, bytes, now));
        while self.size.held > self.cx.settings.link_budget {
            let longest = self
                .routes
                .iter()
                .enumerate()
                .filter_map(|(place, route)| Some((route.as_ref()?, place)))
                .filter(|(route, _)| route.queue.len() > 1)
                .max_by_key(|(route, place)| (route.queue.size().held, *place));
            let Some((_, longest)) = longest else { break };
            self.on(longest, now, |route, cx| route.overflow(cx, now));
        }
    }

    /// After anything that touched a path: opens it if that is wanted, counts its bytes, gives it its
    /// turn and its timer.
    pub(crate) fn reschedule(&mut self, place: usize, now: Duration) {
        let Some(route) = self.routes.get_mut(place).and_then(Option::as_mut) else { return };
        route.open_if_wanted(&mut self.cx, now);
        self.size.remove(route.counted);
        route.counted = route.queue.size();
        self.size.add(route.counted);
        if route.counted.held >= CONGESTED_BYTES {
            self.congested.insert(place);
        } else {
            self.congested.remove(&place);
        }
        if !route.in_ring && route.ready(&self.cx) {
            route.in_ring = true;
            self.ring.push_back(place);
        }
        if let Some(at) = route.deadline(&self.cx)
            && route.timer.is_none_or(|timer| at < timer)
        {
            if let Some(timer) = route.timer {
                self.timers.remove(&(timer, place));
            }
            route.timer = Some(at);
            self.timers.insert((at, place));
        }
        if !route.ghost_checks.is_empty() && !route.in_ghost_check {
            self.to_check.push(place);
        }
    }

    /// Does what is due on the paths.
    pub(crate) fn tick(&mut self, now: Duration) {
        let later = self.timers.split_off(&(now + Duration::from_nanos(1), 0));
        for (_, place) in std::mem::replace(&mut self.timers, later) {
            if let Some((route, cx)) = self.both(place) {
                route.timer = None;
                if cx.link {
                    route.tick(cx, now);
                    if route.end(cx).is_some_and(|end| now >= end) {
                        self.forget(place);
                        continue;
                    }
                }
            }
            self.reschedule(place, now);
        }
    }

    fn forget(&mut self, place: usize) {
        let Some(mut route) = self.routes.get_mut(place).and_then(Option::take) else { return };
        for (_, gap) in route.gaps.iter().filter(|(_, gap)| gap.stored) {
            let room = BareJid::clone(&gap.rows.jid);
            self.cx.events.push_back(Event::Delivered { path: route.path.clone(), room });
        }
        // A new one begins as Up.
        route.report(&mut self.cx, PathState::Up);
        if route.in_ring {
            self.ring.retain(|other| *other != place);
        }
        self.cx.troubled -= usize::from(route.phase.in_trouble());
        self.names.remove(&route.path.remote);
        self.free.push(place);
    }
}
