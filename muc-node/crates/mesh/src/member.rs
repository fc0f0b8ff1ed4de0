//! The cluster membership state machine of one node. It schedules heartbeats and reads of the *view* (the store's list
//! of nodes and shard owners), and plans changes of shard ownership.
//!
//! The driver calls [`Member::poll`] until it returns `None`, performs each action, and passes the results to
//! [`Member::handle`]. It then waits for [`Member::next_deadline`] or for another input. An action is not repeated
//! while its result is outstanding. A heartbeat may be requested while another action is running, and should not wait
//! for it.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use warren_model::{Assignment, Claim, ClusterView, Incarnation, NodeRow, NodeState, Shard};

use crate::forget::ClosedNodes;
use crate::isolation::Isolation;
use crate::plan::{PlanInput, handover, plan};
use crate::rollback::is_rollback;
use crate::suspicion::Suspicions;
use crate::{Action, DeadNode, HeartbeatOutcome, Input, Lease, NodeHeartbeat, Step, StepOutcome};

/// The outstanding store request, apart from heartbeats.
#[derive(Clone, Debug)]
enum PendingRequest {
    /// A read of the nodes and shard owners. `outdated` is set if this node finishes moving shards to another node
    /// during the read, or gets [`Input::ConfirmView`]. The result may then show an earlier state.
    Read {
        outdated: bool,
    },
    /// A request to fence the node `from` and reassign its shards. If `conditional` is set, the request carries the
    /// last heartbeat counter seen for `from`, and the store refuses it if that counter has changed.
    TakeOver {
        from: Incarnation,
        conditional: bool,
    },
    Claim,
    Forget(Incarnation),
}

/// The planner's inputs, apart from the store's list of nodes and shard owners. `Member` remembers them so that it can
/// skip planning when nothing has changed.
#[derive(Clone, Debug, PartialEq, Eq)]
struct PlanConditions {
    dead: Vec<DeadNode>,
    ready: BTreeSet<Incarnation>,
    home: Option<Shard>,
    frozen: usize,
    forgettable: Vec<Incarnation>,
}

/// The cluster membership state of one node. All times come from the node's boot-time clock, which keeps running while
/// the machine is suspended.
#[derive(Clone, Debug)]
#[expect(clippy::struct_excessive_bools, reason = "the flags are independent")]
pub struct Member {
    me: Incarnation,
    ttl: Duration,
    home: Option<Shard>,
    lease: Lease,
    suspicions: Suspicions,
    isolation: Isolation,
    closed_nodes: ClosedNodes,
    ready: BTreeSet<Incarnation>,
    /// This node's heartbeat counter, as last read from the store.
    own_heartbeat: Option<u64>,
    /// The store has lost commits that this node had seen.
    rolled_back: bool,
    leaving: bool,
    closed_reported: bool,
    /// When the outstanding heartbeat was requested.
    heartbeat_sent: Option<Duration>,
    next_heartbeat_at: Duration,
    pending: Option<PendingRequest>,
    /// The nodes and shard owners must be read from the store again as soon as possible.
    view_stale: bool,
    /// The time of the next periodic read of the nodes and shard owners.
    next_view_at: Duration,
    /// The nodes that had neither shut down nor been fenced at the last heartbeat.
    open: BTreeSet<Incarnation>,
    view: Option<Arc<ClusterView>>,
    /// Forces an [`Action::PublishView`] after the next read of the nodes and shard owners, even if they are unchanged.
    force_publish: bool,
    view_to_publish: Option<Arc<ClusterView>>,
    /// Paused shards whose move to another node has finished or failed. The next [`Action::PublishView`] lists them, so
    /// that the event loop resumes those that this node still owns.
    shards_to_thaw: Vec<Shard>,
    /// Queued [`Action::Move`] and [`Action::HandOver`] actions, which transfer shards to other nodes. The rooms of
    /// those shards are already paused.
    ready_transfers: VecDeque<Action>,
    steps: VecDeque<Step>,
    /// The inputs of the last planning of shard ownership changes, if that planning found nothing to do. Planning is
    /// skipped until these inputs, the nodes or the shard owners change.
    empty_plan_conditions: Option<PlanConditions>,
    /// This node's shards that are being moved.
    moving: BTreeMap<Shard, Claim>,
}

impl Member {
    /// Creates the state for a node that has just joined the cluster, before its first heartbeat. `home` is set in
    /// component mode, where one node owns all shards: see [`Input::Home`].
    pub fn new(me: Incarnation, ttl: Duration, home: Option<Shard>) -> Self {
        Self {
            me,
            ttl,
            home,
            lease: Lease::new(me, ttl),
            suspicions: Suspicions::new(me, ttl),
            isolation: Isolation::default(),
            closed_nodes: ClosedNodes::default(),
            ready: BTreeSet::new(),
            own_heartbeat: None,
            rolled_back: false,
            leaving: false,
            closed_reported: false,
            heartbeat_sent: None,
            next_heartbeat_at: Duration::ZERO,
            pending: None,
            view_stale: true,
            next_view_at: Duration::ZERO,
            open: BTreeSet::new(),
            view: None,
            force_publish: true,
            view_to_publish: None,
            shards_to_thaw: Vec::new(),
            ready_transfers: VecDeque::new(),
            steps: VecDeque::new(),
            empty_plan_conditions: None,
            moving: BTreeMap::new(),
        }
    }

    /// Handles an input that arrived at `now`.
    pub fn handle(&mut self, input: Input, now: Duration) {
        match input {
            Input::HeartbeatAnswered { sent, alive, nodes } => self.handle_heartbeat(sent, alive, &nodes, now),
            Input::HeartbeatFailed => {
                if let Some(sent) = self.heartbeat_sent.take() {
                    self.lease.record_heartbeat(sent, now, HeartbeatOutcome::Failed);
                }
            }
            Input::View(view) => self.handle_view(view, now),
            Input::ViewFailed => {
                if self.pending.take_if(|work| matches!(work, PendingRequest::Read { .. })).is_some() {
                    self.retry_later(now);
                }
            }
            Input::StepFinished(outcome) => self.handle_step_outcome(outcome, now),
            Input::Frozen(mut shards, unconfirmed) => {
                let claims: Vec<Claim> = shards.iter().filter_map(|shard| self.moving.get(shard)).copied().collect();
                if !claims.is_empty() {
                    self.ready_transfers.push_back(Action::Move(claims, unconfirmed));
                }
                // `moving` no longer lists a shard whose owner or ownership epoch changed while its rooms were being
                // paused. The move of such a shard is cancelled, so report it as finished.
                shards.retain(|shard| !self.moving.contains_key(shard));
                if !shards.is_empty() {
                    self.handle(Input::Moved(shards), now);
                }
            }
            Input::Moved(shards) => {
                for shard in &shards {
                    self.moving.remove(shard);
                }
                if let Some(PendingRequest::Read { outdated: void }) = &mut self.pending {
                    *void = true;
                }
                // Discard any list of shard owners that has not been passed to the event loop yet. It was read before
                // the move, so it shows the old owners.
                self.view_to_publish = None;
                self.shards_to_thaw.extend(shards);
                self.force_publish = true;
                self.view_stale = true;
            }
            Input::RefreshView => self.view_stale = true,
            Input::ConfirmView => {
                // An earlier read may lack a node that has just started.
                if let Some(PendingRequest::Read { outdated }) = &mut self.pending {
                    *outdated = true;
                }
                self.force_publish = true;
                self.view_stale = true;
            }
            Input::Ready(nodes) => {
                self.suspicions.withdraw_reports(&nodes);
                self.view_stale |= nodes.iter().any(|node| !self.ready.contains(node));
                self.isolation.record_sessions(&self.ready, &nodes, now);
                self.ready = nodes;
            }
            Input::Refused { node, by } => {
                self.isolation.record_refusal(node);
                if self.suspicions.record_refusal(node, by, &self.open, now) {
                    self.next_heartbeat_at = now;
                }
            }
            Input::Home(home) => {
                self.view_stale |= home != self.home;
                self.home = home;
            }
            Input::Drained(_) if self.leaving => {}
            Input::Drained(undelivered) => {
                self.ready_transfers.push_back(Action::HandOver(self.handover(now), undelivered));
                self.handle(Input::Leaving, now);
            }
            Input::Leaving => {
                self.leaving = true;
                self.steps.clear();
            }
        }
    }

    /// Returns the next action, or `None` if there is none before [`Self::next_deadline`] or the next input.
    pub fn poll(&mut self, now: Duration) -> Option<Action> {
        if self.lease.is_closed() {
            return (!std::mem::replace(&mut self.closed_reported, true)).then_some(Action::Closed);
        }
        if self.heartbeat_sent.is_none() && now >= self.next_heartbeat_at {
            self.heartbeat_sent = Some(now);
            self.next_heartbeat_at = now + self.lease.period();
            return Some(Action::Heartbeat);
        }
        if let Some(view) = self.view_to_publish.take() {
            return Some(Action::PublishView { view, thaw: std::mem::take(&mut self.shards_to_thaw) });
        }
        if let Some(action) = self.ready_transfers.pop_front() {
            return Some(action);
        }
        // Without a valid lease, this node must not change shard owners. Discard the planned changes, and plan again
        // once the lease is renewed.
        if !self.lease.is_valid(now) {
            self.view_stale |= !self.steps.is_empty();
            self.steps.clear();
            return None;
        }
        if self.pending.is_some() {
            return None;
        }
        if let Some(step) = self.steps.pop_front() {
            match &step {
                Step::TakeOver { from, heartbeat, .. } => {
                    self.pending = Some(PendingRequest::TakeOver { from: *from, conditional: heartbeat.is_some() });
                }
                Step::Claim(_) => self.pending = Some(PendingRequest::Claim),
                Step::Forget(node) => self.pending = Some(PendingRequest::Forget(*node)),
                Step::Move(moves) => self.moving.extend(moves.iter().map(|claim| (claim.assignment.shard, *claim))),
            }
            return Some(Action::Execute(step));
        }
        if self.suspicions.poll_verdict(now) || self.view_stale || now >= self.next_view_at {
            self.view_stale = false;
            self.next_view_at = now + self.ttl;
            self.pending = Some(PendingRequest::Read { outdated: false });
            return Some(Action::ReadView);
        }
        None
    }

    /// When to call [`Self::poll`] again after it returned `None`. If this is `None`, only an input can produce an
    /// action.
    pub fn next_deadline(&self, now: Duration) -> Option<Duration> {
        if self.lease.is_closed() {
            return None;
        }
        let heartbeat = self.heartbeat_sent.is_none().then_some(self.next_heartbeat_at);
        let read = (self.lease.is_valid(now) && self.pending.is_none()).then_some(self.next_view_at);
        let verdict = read.and(self.suspicions.deadline());
        [heartbeat, read, verdict].into_iter().flatten().min()
    }

    /// How long a heartbeat may take before it counts as failed.
    pub fn heartbeat_timeout(&self) -> Duration {
        self.lease.timeout()
    }

    /// When this node's lease expires. `None` before the first successful heartbeat, and after the node was fenced.
    pub fn lease_valid_until(&self) -> Option<Duration> {
        self.lease.valid_until()
    }

    /// Whether this node holds a valid lease, and so may act.
    pub fn has_lease(&self, now: Duration) -> bool {
        self.lease.is_valid(now)
    }

    /// Whether this node has lost the store while other nodes have not. Its clients must then move to another node.
    pub fn is_cut_off(&self, now: Duration) -> bool {
        let has_session = !self.ready.is_empty();
        self.lease.valid_until().is_some_and(|expiry| self.isolation.is_cut_off(expiry, self.ttl, has_session, now))
    }

    /// Whether this node must exit. That is the case if it was fenced, by another node or by a newer process with the
    /// same name, or if the store was rolled back.
    pub fn is_closed(&self) -> bool {
        self.lease.is_closed()
    }

    /// Whether this node is shutting down gracefully.
    pub fn is_leaving(&self) -> bool {
        self.leaving
    }

    /// Whether this node must exit because the store has lost commits that the node had seen. This should raise an
    /// alert.
    pub fn store_rolled_back(&self) -> bool {
        self.rolled_back
    }

    /// Chooses the node that should get each of this node's shards if this node exits now. The choice is based on the
    /// last read of the cluster's nodes. Empty if no other node is alive.
    pub fn handover(&self, now: Duration) -> Vec<Assignment> {
        self.with_plan_input(now, handover)
    }

    fn handle_heartbeat(&mut self, sent: Duration, alive: bool, nodes: &[NodeRow], now: Duration) {
        if !alive {
            return self.close(now);
        }
        // Ignore the response to a heartbeat that has already been reported as failed.
        let Some(_) = self.heartbeat_sent.take_if(|requested| sent >= *requested) else { return };
        if now.saturating_sub(sent) > self.lease.timeout() {
            return self.lease.record_heartbeat(sent, now, HeartbeatOutcome::Failed);
        }
        let open = nodes.iter().filter(|node| node.state == NodeState::Open);
        let rows: Vec<_> =
            open.map(|node| NodeHeartbeat { incarnation: node.incarnation, heartbeat: node.heartbeat }).collect();
        self.open = rows.iter().map(|row| row.incarnation).collect();
        if !self.open.contains(&self.me) {
            return self.close(now);
        }
        // Each heartbeat increments this node's counter in the store and then reads it back. If the value is no higher
        // than after the previous heartbeat, the store must have lost commits.
        let own_heartbeat = rows.iter().find(|row| row.incarnation == self.me).map(|row| row.heartbeat);
        if self.own_heartbeat.is_some() && own_heartbeat <= self.own_heartbeat {
            return self.handle_rollback(now);
        }
        self.own_heartbeat = own_heartbeat;
        self.isolation.retain(&self.open);
        self.suspicions.record_heartbeats(&rows, sent, now);
        self.lease.record_heartbeat(sent, now, HeartbeatOutcome::Alive(rows));
        let seen: Option<BTreeSet<_>> =
            self.view.as_ref().map(|view| view.open().map(|node| node.incarnation).collect());
        self.view_stale |= seen.as_ref() != Some(&self.open) || !self.lease.dead_nodes().is_empty();
    }

    fn handle_view(&mut self, view: ClusterView, now: Duration) {
        let Some(PendingRequest::Read { outdated }) =
            self.pending.take_if(|work| matches!(work, PendingRequest::Read { .. }))
        else {
            return;
        };
        if !view.open().any(|node| node.incarnation == self.me) {
            return self.close(now);
        }
        if self.view.as_ref().is_some_and(|before| is_rollback(before, &view)) {
            return self.handle_rollback(now);
        }
        if outdated {
            self.view_stale = true;
            return;
        }
        let owner = |shard: &Shard| usize::try_from(shard.0).ok().and_then(|n| view.shards.get(n)).copied();
        self.moving.retain(|shard, claim| owner(shard) == Some((Some(self.me), claim.expected_epoch)));
        self.closed_nodes
            .update(view.nodes.iter().filter(|node| node.state != NodeState::Open).map(|node| node.incarnation), now);
        let view = Arc::new(view);
        let same = self.view.as_ref().is_some_and(|old| views_equivalent(old, &view));
        if self.force_publish || !same {
            self.view_to_publish = Some(view.clone());
            self.force_publish = false;
        }
        self.view = Some(view);
        self.steps.clear();
        // Skip planning if its last run found nothing to do, and none of its inputs have changed since.
        let conditions = self.plan_conditions(now);
        let unchanged = same && self.empty_plan_conditions.as_ref() == Some(&conditions);
        if !self.leaving && !unchanged {
            self.steps.extend(self.with_plan_input(now, plan));
            self.empty_plan_conditions = self.steps.is_empty().then_some(conditions);
        }
    }

    fn handle_step_outcome(&mut self, outcome: StepOutcome, now: Duration) {
        let Some(request) = self.pending.take_if(|request| !matches!(request, PendingRequest::Read { .. })) else {
            return;
        };
        match (outcome, request) {
            (StepOutcome::Closed, _) => return self.close(now),
            // Deleting the row of a stopped node changes no shard's owner, so the owners need not be read again.
            (_, PendingRequest::Forget(node)) => return self.closed_nodes.record_attempt(node, now),
            (StepOutcome::Failed, _) => return self.retry_later(now),
            // The store refused to fence the node `from`, so that node is probably alive. Read its heartbeat counter
            // again before another attempt.
            (StepOutcome::Unchanged, PendingRequest::TakeOver { from, conditional: true }) => {
                self.suspicions.clear(from);
                self.next_heartbeat_at = now;
                return self.retry_later(now);
            }
            (_, PendingRequest::TakeOver { from, .. }) => self.suspicions.clear(from),
            _ => {}
        }
        self.view_stale = true;
    }

    /// Schedules a read of the nodes and shard owners within one heartbeat interval. It is not immediate, because the
    /// store may be failing.
    fn retry_later(&mut self, now: Duration) {
        self.next_view_at = self.next_view_at.min(now + self.lease.period());
    }

    fn handle_rollback(&mut self, now: Duration) {
        self.rolled_back = true;
        self.close(now);
    }

    fn close(&mut self, now: Duration) {
        self.lease.record_heartbeat(now, now, HeartbeatOutcome::Closed);
    }

    fn plan_conditions(&self, now: Duration) -> PlanConditions {
        let dead = self.lease.dead_nodes().into_iter().chain(self.suspicions.dead_nodes(now)).collect();
        let (ready, forgettable) = (self.ready.clone(), self.closed_nodes.expired(now));
        PlanConditions { dead, ready, home: self.home, frozen: self.moving.len(), forgettable }
    }

    /// Builds the planner's input from the last read of the nodes and shard owners, and passes it to `decide`. Returns
    /// `T::default()` before the first read.
    fn with_plan_input<T: Default>(&self, now: Duration, decide: impl FnOnce(&PlanInput<'_>) -> T) -> T {
        let Some(view) = &self.view else { return T::default() };
        let mut dead: Vec<DeadNode> = self.lease.dead_nodes();
        let early = self
            .suspicions
            .dead_nodes(now)
            .filter(|early| dead.iter().all(|dead| dead.incarnation != early.incarnation));
        let early: Vec<DeadNode> = early.collect();
        dead.extend(early);
        let open: Vec<_> = view.open().map(|node| (node.incarnation, node.name.clone())).collect();
        let forgettable = self.closed_nodes.expired(now);
        decide(&PlanInput {
            me: self.me,
            open: &open,
            shards: &view.shards,
            home: self.home,
            dead: &dead,
            ready: &self.ready,
            frozen: self.moving.len(),
            forgettable: &forgettable,
        })
    }
}

/// Whether two views have the same shard owners and the same active nodes. Heartbeat counters are ignored.
fn views_equivalent(one: &ClusterView, other: &ClusterView) -> bool {
    let nodes = |view: &ClusterView| -> BTreeMap<Incarnation, (Box<str>, Box<str>)> {
        view.open().map(|node| (node.incarnation, (node.name.clone(), node.address.clone()))).collect()
    };
    one.shards == other.shards && nodes(one) == nodes(other)
}

#[cfg(test)]
mod tests;
