//! One node's membership, as a state machine: when to send a heartbeat, when to read the table, what to do about it.
//!
//! Whoever drives it asks [`Member::poll`] for something to do until there is nothing, does it, says what came of it
//! with [`Member::handle`], and waits for [`Member::next_deadline`] or for news. Nothing is asked for a second time
//! before the first was answered; but a heartbeat may be asked for while something else is under way, and had best not wait
//! for it.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use warren_model::{Assignment, Claim, Incarnation, NodeRow, NodeState, Shard, View};

use crate::forget::Ended;
use crate::plan::{Known, handover, plan};
use crate::suspicion::Suspicions;
use crate::tail::went_back;
use crate::{Dead, Did, Input, Lease, Observed, Round, Step, Todo};

/// What is under way besides a heartbeat.
#[derive(Clone, Debug)]
enum Work {
    /// `void`: what it says may be older than what has happened since.
    Read {
        void: bool,
    },
    /// The node that is taken over, and whether that depends on its heartbeat.
    TakeOver {
        from: Incarnation,
        lives: bool,
    },
    Claim,
    Forget(Incarnation),
}

/// See [`Member::concerns`].
#[derive(Clone, Debug, PartialEq, Eq)]
struct Concerns {
    dead: Vec<Dead>,
    ready: BTreeSet<Incarnation>,
    home: Option<Shard>,
    frozen: usize,
    over: Vec<Incarnation>,
}

/// The membership of one node. All times are the node's own boot-time clock.
#[derive(Clone, Debug)]
#[expect(clippy::struct_excessive_bools, reason = "they have nothing to do with each other")]
pub struct Member {
    me: Incarnation,
    ttl: Duration,
    home: Option<Shard>,
    lease: Lease,
    suspicions: Suspicions,
    ended: Ended,
    ready: BTreeSet<Incarnation>,
    /// Our counter, as it was read last.
    counted: Option<u64>,
    /// The store has gone back.
    lost: bool,
    leaving: bool,
    told_closed: bool,
    /// When the heartbeat was asked for that is under way.
    sent: Option<Duration>,
    heartbeat_at: Duration,
    work: Option<Work>,
    /// The view must be read anew.
    stale: bool,
    /// It is anyway, then.
    view_at: Duration,
    /// Open nodes, as of the last heartbeat.
    open: BTreeSet<Incarnation>,
    view: Option<Arc<View>>,
    /// The loop must hear of the next view in any case.
    news: bool,
    tell: Option<Arc<View>>,
    /// Shards whose move was tried since the last [`Todo::Tell`].
    tried: Vec<Shard>,
    /// Moves and the handover, once their shards are at rest.
    at_rest: VecDeque<Todo>,
    steps: VecDeque<Step>,
    /// What the last plan depended on, if it came to nothing.
    idle: Option<Concerns>,
    /// Our own shards that are being moved.
    moving: BTreeMap<Shard, Claim>,
}

impl Member {
    /// A node that has just joined, before its first heartbeat. `home`: see [`Input::Home`].
    pub fn new(me: Incarnation, ttl: Duration, home: Option<Shard>) -> Self {
        Self {
            me,
            ttl,
            home,
            lease: Lease::new(me, ttl),
            suspicions: Suspicions::new(me, ttl),
            ended: Ended::default(),
            ready: BTreeSet::new(),
            counted: None,
            lost: false,
            leaving: false,
            told_closed: false,
            sent: None,
            heartbeat_at: Duration::ZERO,
            work: None,
            stale: true,
            view_at: Duration::ZERO,
            open: BTreeSet::new(),
            view: None,
            news: true,
            tell: None,
            tried: Vec::new(),
            at_rest: VecDeque::new(),
            steps: VecDeque::new(),
            idle: None,
            moving: BTreeMap::new(),
        }
    }

    /// Takes news that came at `now`.
    pub fn handle(&mut self, input: Input, now: Duration) {
        match input {
            Input::HeartbeatAnswered { sent, alive, nodes } => self.answered(sent, alive, &nodes, now),
            Input::HeartbeatFailed => {
                if let Some(sent) = self.sent.take() {
                    self.lease.round(sent, now, Round::Failed);
                }
            }
            Input::View(view) => self.viewed(view, now),
            Input::ViewFailed => {
                if self.work.take_if(|work| matches!(work, Work::Read { .. })).is_some() {
                    self.again(now);
                }
            }
            Input::Did(did) => self.did(did, now),
            Input::Frozen(mut shards, unproven) => {
                let claims: Vec<Claim> = shards.iter().filter_map(|shard| self.moving.get(shard)).copied().collect();
                if !claims.is_empty() {
                    self.at_rest.push_back(Todo::Move(claims, unproven));
                }
                // Of the others a view has said meanwhile that they are not as they were planned.
                shards.retain(|shard| !self.moving.contains_key(shard));
                if !shards.is_empty() {
                    self.handle(Input::Moved(shards), now);
                }
            }
            Input::Moved(shards) => {
                for shard in &shards {
                    self.moving.remove(shard);
                }
                if let Some(Work::Read { void }) = &mut self.work {
                    *void = true;
                }
                // Nor is anything told any more that was read before.
                self.tell = None;
                self.tried.extend(shards);
                self.news = true;
                self.stale = true;
            }
            Input::Poke => self.stale = true,
            Input::Ready(nodes) => {
                self.suspicions.ready(&nodes);
                self.stale |= nodes.iter().any(|node| !self.ready.contains(node));
                self.ready = nodes;
            }
            Input::Refused { node, by } => {
                if self.suspicions.refused(node, by, &self.open, now) {
                    self.heartbeat_at = now;
                }
            }
            Input::Home(home) => {
                self.stale |= home != self.home;
                self.home = home;
            }
            Input::Drained(_) if self.leaving => {}
            Input::Drained(undelivered) => {
                self.at_rest.push_back(Todo::HandOver(self.handover(now), undelivered));
                self.handle(Input::Leaving, now);
            }
            Input::Leaving => {
                self.leaving = true;
                self.steps.clear();
            }
        }
    }

    /// The next thing to do; `None`: nothing before [`Self::next_deadline`].
    pub fn poll(&mut self, now: Duration) -> Option<Todo> {
        if self.lease.is_closed() {
            return (!std::mem::replace(&mut self.told_closed, true)).then_some(Todo::Closed);
        }
        if self.sent.is_none() && now >= self.heartbeat_at {
            self.sent = Some(now);
            self.heartbeat_at = now + self.lease.period();
            return Some(Todo::Heartbeat);
        }
        if let Some(view) = self.tell.take() {
            return Some(Todo::Tell { view, thaw: std::mem::take(&mut self.tried) });
        }
        if let Some(todo) = self.at_rest.pop_front() {
            return Some(todo);
        }
        // What was planned before we stood still is planned anew when we go on.
        if !self.lease.acts(now) {
            self.stale |= !self.steps.is_empty();
            self.steps.clear();
            return None;
        }
        if self.work.is_some() {
            return None;
        }
        if let Some(step) = self.steps.pop_front() {
            match &step {
                Step::TakeOver { from, heartbeat, .. } => {
                    self.work = Some(Work::TakeOver { from: *from, lives: heartbeat.is_some() });
                }
                Step::Claim(_) => self.work = Some(Work::Claim),
                Step::Forget(node) => self.work = Some(Work::Forget(*node)),
                Step::Move(moves) => self.moving.extend(moves.iter().map(|claim| (claim.assignment.shard, *claim))),
            }
            return Some(Todo::Do(step));
        }
        if self.suspicions.due(now) || self.stale || now >= self.view_at {
            self.stale = false;
            self.view_at = now + self.ttl;
            self.work = Some(Work::Read { void: false });
            return Some(Todo::ReadView);
        }
        None
    }

    /// When [`Self::poll`] should be asked again, after it had nothing to do; `None`: after the next news.
    pub fn next_deadline(&self, now: Duration) -> Option<Duration> {
        if self.lease.is_closed() {
            return None;
        }
        let heartbeat = self.sent.is_none().then_some(self.heartbeat_at);
        let read = (self.lease.acts(now) && self.work.is_none()).then_some(self.view_at);
        let verdict = read.and(self.suspicions.deadline());
        [heartbeat, read, verdict].into_iter().flatten().min()
    }

    /// How long a heartbeat may take before it counts as failed.
    pub fn heartbeat_timeout(&self) -> Duration {
        self.lease.timeout()
    }

    /// Until when this node may act; `None`: not at all.
    pub fn acts_until(&self) -> Option<Duration> {
        self.lease.acts_until()
    }

    /// Whether this node may act now.
    pub fn acts(&self, now: Duration) -> bool {
        self.lease.acts(now)
    }

    /// Whether this node has been closed by another one, or by its own next incarnation, or must end as if it were.
    pub fn is_closed(&self) -> bool {
        self.lease.is_closed()
    }

    /// Whether this node is about to end, as it wants to.
    pub fn is_leaving(&self) -> bool {
        self.leaving
    }

    /// Whether this node must end because the store has lost its tail: it does not know any more what we have read in it.
    /// Somebody should be told.
    pub fn has_lost(&self) -> bool {
        self.lost
    }

    /// Where everything of ours should go, when we end now: by the last view. Empty when there is nobody else.
    pub fn handover(&self, now: Duration) -> Vec<Assignment> {
        self.knowing(now, handover)
    }

    fn answered(&mut self, sent: Duration, alive: bool, nodes: &[NodeRow], now: Duration) {
        if !alive {
            return self.close(now);
        }
        // An answer to a heartbeat that was given up is none.
        let Some(_) = self.sent.take_if(|asked| sent >= *asked) else { return };
        if now.saturating_sub(sent) > self.lease.timeout() {
            return self.lease.round(sent, now, Round::Failed);
        }
        let open = nodes.iter().filter(|node| node.state == NodeState::Open);
        let rows: Vec<_> =
            open.map(|node| Observed { incarnation: node.incarnation, heartbeat: node.heartbeat }).collect();
        self.open = rows.iter().map(|row| row.incarnation).collect();
        if !self.open.contains(&self.me) {
            return self.close(now);
        }
        // It was counted up before it was read, and nobody but us does that.
        let counted = rows.iter().find(|row| row.incarnation == self.me).map(|row| row.heartbeat);
        if self.counted.is_some() && counted <= self.counted {
            return self.lose(now);
        }
        self.counted = counted;
        self.suspicions.read(&rows, sent, now);
        self.lease.round(sent, now, Round::Alive(rows));
        let seen: Option<BTreeSet<_>> =
            self.view.as_ref().map(|view| view.open().map(|node| node.incarnation).collect());
        self.stale |= seen.as_ref() != Some(&self.open) || !self.lease.dead().is_empty();
    }

    fn viewed(&mut self, view: View, now: Duration) {
        let Some(Work::Read { void }) = self.work.take_if(|work| matches!(work, Work::Read { .. })) else { return };
        if !view.open().any(|node| node.incarnation == self.me) {
            return self.close(now);
        }
        if self.view.as_ref().is_some_and(|before| went_back(before, &view)) {
            return self.lose(now);
        }
        if void {
            self.stale = true;
            return;
        }
        let owner = |shard: &Shard| usize::try_from(shard.0).ok().and_then(|n| view.shards.get(n)).copied();
        self.moving.retain(|shard, claim| owner(shard) == Some((Some(self.me), claim.seen)));
        self.ended
            .read(view.nodes.iter().filter(|node| node.state != NodeState::Open).map(|node| node.incarnation), now);
        let view = Arc::new(view);
        let same = self.view.as_ref().is_some_and(|old| tell_the_same(old, &view));
        if self.news || !same {
            self.tell = Some(view.clone());
            self.news = false;
        }
        self.view = Some(view);
        self.steps.clear();
        // The same again leads to nothing, if it did so the last time and nothing else was news.
        let known = self.concerns(now);
        let nothing = same && self.idle.as_ref() == Some(&known);
        if !self.leaving && !nothing {
            self.steps.extend(self.knowing(now, plan));
            self.idle = self.steps.is_empty().then_some(known);
        }
    }

    fn did(&mut self, did: Did, now: Duration) {
        let Some(work) = self.work.take_if(|work| !matches!(work, Work::Read { .. })) else { return };
        match (did, work) {
            (Did::Closed, _) => return self.close(now),
            // Nobody waits for it.
            (_, Work::Forget(node)) => return self.ended.tried(node, now),
            (Did::Failed, _) => return self.again(now),
            // It lives, most likely: its next heartbeat is read before anything else is done about it.
            (Did::Nothing, Work::TakeOver { from, lives: true }) => {
                self.suspicions.done(from);
                self.heartbeat_at = now;
                return self.again(now);
            }
            (_, Work::TakeOver { from, .. }) => self.suspicions.done(from),
            _ => {}
        }
        self.stale = true;
    }

    /// The store may be in trouble: not at once.
    fn again(&mut self, now: Duration) {
        self.view_at = self.view_at.min(now + self.lease.period());
    }

    fn lose(&mut self, now: Duration) {
        self.lost = true;
        self.close(now);
    }

    fn close(&mut self, now: Duration) {
        self.lease.round(now, now, Round::Closed);
    }

    /// What a plan depends on, besides the view.
    fn concerns(&self, now: Duration) -> Concerns {
        let dead = self.lease.dead().into_iter().chain(self.suspicions.dead(now)).collect();
        let (ready, over) = (self.ready.clone(), self.ended.over(now));
        Concerns { dead, ready, home: self.home, frozen: self.moving.len(), over }
    }

    /// By the last view.
    fn knowing<T: Default>(&self, now: Duration, decide: impl FnOnce(&Known<'_>) -> T) -> T {
        let Some(view) = &self.view else { return T::default() };
        let mut dead: Vec<Dead> = self.lease.dead();
        let early =
            self.suspicions.dead(now).filter(|early| dead.iter().all(|dead| dead.incarnation != early.incarnation));
        let early: Vec<Dead> = early.collect();
        dead.extend(early);
        let open: Vec<_> = view.open().map(|node| (node.incarnation, node.name.clone())).collect();
        let over = self.ended.over(now);
        decide(&Known {
            me: self.me,
            open: &open,
            shards: &view.shards,
            home: self.home,
            dead: &dead,
            ready: &self.ready,
            frozen: self.moving.len(),
            over: &over,
        })
    }
}

/// Heartbeats are nobody's business.
fn tell_the_same(one: &View, other: &View) -> bool {
    let nodes = |view: &View| -> BTreeMap<Incarnation, (Box<str>, Box<str>)> {
        view.open().map(|node| (node.incarnation, (node.name.clone(), node.address.clone()))).collect()
    };
    one.shards == other.shards && nodes(one) == nodes(other)
}

#[cfg(test)]
mod tests;
