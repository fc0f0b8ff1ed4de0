//! How the nodes of a site share a store: what `mesh::Member` wants is asked of the store, which takes time, may not get
//! there, and whose answer may be lost; and what it says goes to the node.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use warren_mesh::{Did, Input as News, Member as Membership, Step as Change, Todo, Unproven};
use warren_model::{Lane, Shard, Undelivered, UnixMs};
use warren_node::{Input, change_owners};
use warren_store::{Assignment, Claim, Cluster, Incarnation, Join, Moved, View};

use super::World;
use super::queue::{Event, Pid};
use super::site::Process;
use crate::breakage::Breakage;
use crate::fault::Step;
use crate::names::{MS, Micros, Place, SEC};

/// Who has not been heard of for so long is taken over.
const TTL: Duration = Duration::from_secs(6);

/// One of several nodes.
pub(crate) struct Member {
    pub state: Membership,
    /// When it is asked again what to do.
    wake_at: Option<Micros>,
    /// Open nodes, as of the last view.
    pub peers: BTreeSet<Incarnation>,
    /// Nodes that can be spoken to.
    pub sessions: BTreeSet<Incarnation>,
}

impl Member {
    pub(crate) fn new(me: Incarnation, home: Option<Shard>) -> Self {
        Self { state: Membership::new(me, TTL, home), wake_at: None, peers: BTreeSet::new(), sessions: BTreeSet::new() }
    }
}

/// What a process wants of the store, on its way there.
#[derive(Debug)]
pub(crate) enum Ask {
    /// A heartbeat that was sent then.
    Heartbeat(Micros),
    View,
    Change(Change),
    Move(Vec<Claim>, Unproven),
    /// Whoever asked has given it up.
    LateMove(Vec<Claim>, Unproven),
    HandOver(Vec<Assignment>, Vec<Undelivered>),
}

/// What comes of it, on its way back.
#[derive(Debug)]
pub(crate) enum Told {
    News(News),
    Moved(Vec<Shard>, Vec<Moved>),
    HandedOver(Vec<Moved>),
}

pub(super) fn mono(at: Micros) -> Duration {
    Duration::from_micros(at)
}

fn micros(time: Duration) -> Micros {
    u64::try_from(time.as_nanos().div_ceil(1000)).unwrap_or(u64::MAX)
}

impl World {
    /// Enters a node, which ends the one before it under its name. Returns its lane.
    pub(super) fn join(&mut self, at: Place, incarnation: Incarnation) -> Option<Lane> {
        // Names decide where things are placed: another seed, another placement.
        let name = format!("muc-{}-{}", self.plan.seed, at.node).into();
        let join = Join { name, incarnation, address: "here".into() };
        let here = &mut self.sites[at.site];
        here.view = None;
        match here.store.cluster().join(&join) {
            Ok(joined) => Some(joined.lane),
            Err(error) => {
                self.history.broken.push(format!("{at} cannot join: {error}"));
                None
            }
        }
    }

    pub(super) fn member(&mut self, pid: Pid) -> Option<&mut Member> {
        self.running(pid).and_then(|process| process.member.as_mut())
    }

    /// Tells the member something.
    pub(super) fn news(&mut self, pid: Pid, news: News) {
        let now = mono(self.now);
        if let Some(member) = self.member(pid) {
            member.state.handle(news, now);
        }
    }

    /// Does what the member wants, until it wants nothing.
    pub(super) fn drive_member(&mut self, pid: Pid) {
        loop {
            let now = mono(self.now);
            let Some(member) = self.member(pid) else { return };
            let Some(todo) = member.state.poll(now) else { break };
            match todo {
                Todo::Heartbeat => self.want(pid, Ask::Heartbeat(self.now)),
                Todo::ReadView => self.want(pid, Ask::View),
                Todo::Do(Change::Move(moves)) => {
                    let shards: Vec<Shard> = moves.iter().map(|claim| claim.assignment.shard).collect();
                    self.trace.line(self.now, || format!("{}: freezes {} shards", pid.at, shards.len()));
                    self.input(pid.at, Input::Freeze(shards));
                }
                Todo::Do(change) => self.want(pid, Ask::Change(change)),
                Todo::Move(claims, unproven) => self.move_them(pid, claims, unproven),
                Todo::HandOver(assign, undelivered) => {
                    if self.step(pid.at, Step::Move) {
                        self.want(pid, Ask::HandOver(assign, undelivered));
                    }
                }
                Todo::Tell { view, thaw } => self.tell(pid, &view, thaw),
                // Who has handed over everything is closed, and knows it.
                Todo::Closed if member.state.is_leaving() || self.breakage == Some(Breakage::NoLease) => {}
                Todo::Closed => return self.end(pid.at),
            }
        }
        let now = self.now;
        let Some(member) = self.member(pid) else { return };
        let due = member.state.next_deadline(mono(now)).map(micros).map(|due| due.max(now));
        if let Some(due) = due.filter(|due| member.wake_at.is_none_or(|at| *due < at)) {
            member.wake_at = Some(due);
            self.queue.push(due, Event::Member(pid));
        }
    }

    /// The member has a deadline.
    pub(super) fn wake_member(&mut self, pid: Pid) {
        let (now, paused) = (self.now, self.paused(pid.at));
        let Some(member) = self.member(pid).filter(|member| member.wake_at.is_some_and(|at| at <= now)) else { return };
        member.wake_at = paused;
        match paused {
            Some(until) => self.queue.push(until, Event::Member(pid)),
            None => self.drive_member(pid),
        }
    }

    /// A view for the node.
    fn tell(&mut self, pid: Pid, view: &Arc<View>, thaw: Vec<Shard>) {
        let Some(process) = self.running(pid) else { return };
        let me = process.incarnation;
        let Some(member) = &mut process.member else { return };
        member.peers = view.open().map(|node| node.incarnation).filter(|node| *node != me).collect();
        self.input(pid.at, Input::View(view.clone()));
        if !thaw.is_empty() && self.running(pid).is_some() {
            self.input(pid.at, Input::Thaw(thaw));
        }
    }

    pub(super) fn want(&mut self, pid: Pid, ask: Ask) {
        let wait = self.store_time();
        if let Some(me) = self.running(pid).map(|process| process.incarnation) {
            self.after(wait, Event::Ask(pid, me, ask));
        }
    }

    /// One way to the store, or back.
    pub(super) fn store_time(&mut self) -> Micros {
        if self.faults_on && self.rng.percent(1) { self.rng.range(1000, 3000) * MS } else { self.rng.range(200, 3000) }
    }

    /// It arrives at the store. What was sent gets there although its sender stands still or dies.
    pub(super) fn asked(&mut self, pid: Pid, me: Incarnation, ask: Ask) {
        let unreachable = self.cut_off(pid.at).is_some();
        let unheard = self.faults_on && self.rng.percent(1);
        let wall = self.clock(pid.at).wall;
        let site = pid.at.site;
        let told = match ask {
            Ask::Heartbeat(sent) => {
                let answer = (!unreachable).then(|| self.store_beat(site, me, sent)).flatten().filter(|_| !unheard);
                Told::News(answer.unwrap_or(News::HeartbeatFailed))
            }
            Ask::View if unreachable || unheard => Told::News(News::ViewFailed),
            Ask::View => Told::News(News::View(self.view(site))),
            Ask::Change(_) if unreachable => Told::News(News::Did(Did::Failed)),
            Ask::Change(change) => {
                let did = self.store_change(pid, me, &change, wall);
                Told::News(News::Did(if unheard { Did::Failed } else { did }))
            }
            Ask::Move(claims, unproven) => {
                let moved = if unreachable { Vec::new() } else { self.store_move(pid, me, (&claims, &unproven), wall) };
                let shards = claims.into_iter().map(|claim| claim.assignment.shard).collect();
                Told::Moved(shards, if unheard { Vec::new() } else { moved })
            }
            Ask::LateMove(claims, unproven) => {
                self.store_move(pid, me, (&claims, &unproven), wall);
                return;
            }
            Ask::HandOver(..) if unreachable => Told::HandedOver(Vec::new()),
            Ask::HandOver(assign, undelivered) => {
                let moved = self.store_hand_over(pid, me, (&assign, &undelivered), wall);
                Told::HandedOver(if unheard { Vec::new() } else { moved })
            }
        };
        // An answer that does not come is given up after a while.
        let back = if unheard || (unreachable && self.rng.percent(50)) { 2 * SEC } else { self.store_time() };
        self.after(back, Event::Told(pid, told));
    }

    fn store_beat(&mut self, site: usize, me: Incarnation, sent: Micros) -> Option<News> {
        let store = self.sites[site].store.cluster();
        let alive = store.heartbeat(me).ok()?;
        let nodes = store.nodes().ok()?;
        Some(News::HeartbeatAnswered { sent: mono(sent), alive, nodes })
    }

    /// Who owns what.
    pub(super) fn view(&mut self, site: usize) -> View {
        let here = &mut self.sites[site];
        let store = &mut here.store;
        here.view.get_or_insert_with(|| store.cluster().view().unwrap_or_default()).clone()
    }

    fn store_change(&mut self, pid: Pid, me: Incarnation, change: &Change, now: UnixMs) -> Did {
        let site = pid.at.site;
        let here = &mut self.sites[site];
        here.view = None;
        let (what, closes) = match change {
            Change::TakeOver { from, heartbeat, .. } => {
                (format!("takes over {from}, heartbeat {heartbeat:?}"), Some(*from).filter(|from| here.is_open(*from)))
            }
            Change::Claim(claims) | Change::Move(claims) => (format!("claims {} shards", claims.len()), None),
            Change::Forget(node) => (format!("forgets {node}"), None),
        };
        let did = change_owners(here.store.cluster(), me, change, now).unwrap_or(Did::Failed);
        self.trace.line(self.now, || format!("{}: {what}: {did:?}", pid.at));
        if let Some(node) = closes.filter(|_| did == Did::Changed) {
            self.closed(site, node);
        }
        did
    }

    fn store_hand_over(
        &mut self,
        pid: Pid,
        me: Incarnation,
        (assign, undelivered): (&[Assignment], &[Undelivered]),
        now: UnixMs,
    ) -> Vec<Moved> {
        let here = &mut self.sites[pid.at.site];
        here.view = None;
        let moved = here.store.cluster().hand_over(me, assign, undelivered, now);
        self.trace.line(self.now, || {
            let what = moved.as_ref().map(|moved| moved.as_ref().map(Vec::len));
            format!("{}: hands over: {what:?} of {}", pid.at, assign.len())
        });
        self.step(pid.at, Step::Move);
        // Closed already: there is nothing left to give.
        moved.ok().and_then(Result::ok).unwrap_or_default()
    }

    /// The store has closed a node: it must have stopped to act before, unless others were sure that it is dead.
    fn closed(&mut self, site: usize, incarnation: Incarnation) {
        let now = mono(self.now);
        let here = &self.sites[site];
        let acts = |process: &Process| process.member.as_ref().is_some_and(|member| member.state.acts(now));
        let early = here.suspected.contains(&incarnation);
        if let Some(process) = here.by_incarnation(incarnation).filter(|process| acts(process) && !early) {
            self.history.broken.push(format!("{} is taken over while it acts", process.pid.at));
        }
    }

    /// An answer arrives at the process.
    pub(super) fn told(&mut self, pid: Pid, told: Told) {
        if let Some(until) = self.paused(pid.at) {
            return self.queue.push(until, Event::Told(pid, told));
        }
        match told {
            Told::News(news) => self.news(pid, news),
            Told::Moved(shards, moved) => {
                if !self.step(pid.at, Step::Move) {
                    return;
                }
                if self.member(pid).is_none() {
                    return;
                }
                self.input(pid.at, Input::Moved(moved));
                self.news(pid, News::Moved(shards));
            }
            Told::HandedOver(moved) => {
                if self.member(pid).is_none() {
                    return;
                }
                self.input(pid.at, Input::Moved(moved));
                return self.leave(pid, 100);
            }
        }
        self.drive_member(pid);
    }

    /// Whether a process may write to other servers now: who may have been taken over would say again what the next owner says.
    pub(super) fn may_write(&mut self, pid: Pid) -> bool {
        let now = mono(self.now);
        let lawless = self.breakage == Some(Breakage::NoLease);
        lawless || self.member(pid).is_none_or(|member| member.state.is_leaving() || member.state.acts(now))
    }

    /// Whether a process may take the link now.
    pub(super) fn acts(&mut self, pid: Pid) -> bool {
        let (now, lawless) = (mono(self.now), self.breakage == Some(Breakage::NoLease));
        let Some(process) = self.running(pid) else { return false };
        // Who is handing it over has lost it, though the answer may be slow.
        let acts = |member: &Member| !member.state.is_leaving() && member.state.acts(now);
        lawless || process.member.as_ref().is_none_or(acts)
    }
}
