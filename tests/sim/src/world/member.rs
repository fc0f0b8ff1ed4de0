//! Runs each node's cluster membership state machine (`warren_mesh::Member`) against the shared store. The state
//! machine gives the node a *cluster view*, which lists all nodes and the owner of each shard (group of rooms). A
//! request to the store takes time, and either the request or its response can be lost.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use warren_mesh::{Action, Input as MemberInput, Member as Membership, Step as Change, StepOutcome, UnconfirmedOutput};
use warren_model::{Lane, Shard, Undelivered, UnixMs};
use warren_node::{Input, change_owners};
use warren_store::{Assignment, Claim, Cluster, ClusterView, Incarnation, Join, Moved};

use super::World;
use super::queue::{Event, Pid};
use super::site::Process;
use crate::fault::Step;
use crate::fault_injection::FaultInjection;
use crate::names::{Location, MS, Micros, SEC};

/// The duration of a lease. If a node sends no heartbeat for this long, another node takes over its rooms.
const LEASE_TTL: Duration = Duration::from_secs(6);

/// The membership state of a process on a site with several nodes.
pub(crate) struct Member {
    pub state: Membership,
    /// When the state machine is polled next.
    wake_at: Option<Micros>,
    /// The other node processes that the latest cluster view lists as active.
    pub peers: BTreeSet<Incarnation>,
    /// The node processes to which this one has a direct connection (a mesh session).
    pub sessions: BTreeSet<Incarnation>,
}

impl Member {
    pub(crate) fn new(me: Incarnation, home: Option<Shard>) -> Self {
        Self {
            state: Membership::new(me, LEASE_TTL, home),
            wake_at: None,
            peers: BTreeSet::new(),
            sessions: BTreeSet::new(),
        }
    }
}

/// A membership request in flight to the store.
#[derive(Debug)]
pub(crate) enum ClusterRequest {
    /// A heartbeat, with the time at which it was sent.
    Heartbeat(Micros),
    View,
    Change(Change),
    Move(Vec<Claim>, UnconfirmedOutput),
    /// A request to move shards to another node. It reaches the store only after the requesting node has timed out.
    LateMove(Vec<Claim>, UnconfirmedOutput),
    HandOver(Vec<Assignment>, Vec<Undelivered>),
}

/// The response to a membership request, in flight to the process.
#[derive(Debug)]
pub(crate) enum ClusterResponse {
    Member(MemberInput),
    Moved(Vec<Shard>, Vec<Moved>),
    HandedOver(Vec<Moved>),
}

pub(super) fn mono(at: Micros) -> Duration {
    Duration::from_micros(at)
}

pub(super) fn micros(time: Duration) -> Micros {
    u64::try_from(time.as_nanos().div_ceil(1000)).unwrap_or(u64::MAX)
}

impl World {
    /// Registers a new process in the store, which fences any earlier process with the same node name. Returns the new
    /// process's lane, which identifies its sequence of commits in the store.
    pub(super) fn join_cluster(&mut self, at: Location, incarnation: Incarnation) -> Option<Lane> {
        // Shard placement depends on the node names, so including the seed varies it between runs.
        let name = format!("muc-{}-{}", self.plan.seed, at.node).into();
        let join = Join { name, incarnation, address: "here".into() };
        let state = &mut self.sites[at.site];
        state.view = None;
        match state.store.cluster().join(&join) {
            Ok(joined) => Some(joined.lane),
            Err(error) => {
                self.history.errors.push(format!("{at} cannot join: {error}"));
                None
            }
        }
    }

    pub(super) fn member(&mut self, pid: Pid) -> Option<&mut Member> {
        self.running(pid).and_then(|process| process.member.as_mut())
    }

    /// Passes an input to the process's membership state machine.
    pub(super) fn feed_member(&mut self, pid: Pid, input: MemberInput) {
        let now = mono(self.now);
        if let Some(member) = self.member(pid) {
            member.state.handle(input, now);
        }
    }

    /// Executes the pending actions of the membership state machine, and schedules its next timer.
    pub(super) fn drive_member(&mut self, pid: Pid) {
        loop {
            let now = mono(self.now);
            let Some(member) = self.member(pid) else { return };
            let Some(action) = member.state.poll(now) else { break };
            match action {
                Action::Heartbeat => self.send_cluster_request(pid, ClusterRequest::Heartbeat(self.now)),
                Action::ReadView => self.send_cluster_request(pid, ClusterRequest::View),
                Action::Execute(Change::Move(moves)) => {
                    let shards: Vec<Shard> = moves.iter().map(|claim| claim.assignment.shard).collect();
                    self.trace.line(self.now, || format!("{}: freezes {} shards", pid.at, shards.len()));
                    self.feed_node(pid.at, Input::Freeze(shards));
                }
                Action::Execute(change) => self.send_cluster_request(pid, ClusterRequest::Change(change)),
                Action::Move(claims, unconfirmed) => self.submit_move(pid, claims, unconfirmed),
                Action::HandOver(assign, undelivered) => {
                    if self.reach_step(pid.at, Step::Move) {
                        self.send_cluster_request(pid, ClusterRequest::HandOver(assign, undelivered));
                    }
                }
                Action::PublishView { view, thaw } => self.deliver_view(pid, &view, thaw),
                // `Closed` means that the store has ended this node's membership, so the process normally exits (next
                // arm). A node that is shutting down expects this, and continues its shutdown instead.
                Action::Closed if member.state.is_leaving() || self.injection == Some(FaultInjection::NoLease) => {}
                Action::Closed => return self.exit_fenced(pid.at),
            }
        }
        let now = self.now;
        let Some(member) = self.member(pid) else { return };
        let due = member.state.next_deadline(mono(now)).map(micros).map(|due| due.max(now));
        if let Some(due) = due.filter(|due| member.wake_at.is_none_or(|at| *due < at)) {
            member.wake_at = Some(due);
            self.queue.push(due, Event::MemberTick(pid));
        }
    }

    /// Handles the expiry of the membership timer.
    pub(super) fn wake_member(&mut self, pid: Pid) {
        let (now, paused) = (self.now, self.paused_until(pid.at));
        let Some(member) = self.member(pid).filter(|member| member.wake_at.is_some_and(|at| at <= now)) else { return };
        member.wake_at = paused;
        if let Some(until) = paused {
            return self.queue.push(until, Event::MemberTick(pid));
        }
        self.check_isolation(pid);
        self.drive_member(pid);
    }

    /// Passes the latest list of nodes and shard owners to the node. Then tells the node to resume the shards in
    /// `thaw`. It had paused them for a move to another node, and that move has finished or failed.
    fn deliver_view(&mut self, pid: Pid, view: &Arc<ClusterView>, thaw: Vec<Shard>) {
        let Some(process) = self.running(pid) else { return };
        let me = process.incarnation;
        let Some(member) = &mut process.member else { return };
        member.peers = view.open().map(|node| node.incarnation).filter(|node| *node != me).collect();
        // This matters only to direct users, and would change the run of every other seed.
        if !self.plan.direct_users.is_empty() {
            self.end_sessions_with_former_members(pid);
        }
        self.feed_node(pid.at, Input::View(view.clone()));
        if !thaw.is_empty() && self.running(pid).is_some() {
            self.feed_node(pid.at, Input::Thaw(thaw));
        }
    }

    pub(super) fn send_cluster_request(&mut self, pid: Pid, request: ClusterRequest) {
        let wait = self.store_latency();
        if let Some(me) = self.running(pid).map(|process| process.incarnation) {
            self.schedule_in(wait, Event::ClusterRequest(pid, me, request));
        }
    }

    /// Returns a one-way latency to the store. While faults are enabled, 1 % of latencies are seconds long.
    pub(super) fn store_latency(&mut self) -> Micros {
        if self.faults_enabled && self.rng.percent(1) {
            self.rng.range(1000, 3000) * MS
        } else {
            self.rng.range(200, 3000)
        }
    }

    /// Executes a request that has reached the store, even if its sender has since been paused or has died.
    pub(super) fn handle_cluster_request(&mut self, pid: Pid, me: Incarnation, request: ClusterRequest) {
        let unreachable = self.store_unreachable_until(pid.at).is_some();
        let response_lost = self.faults_enabled && self.rng.percent(1);
        let wall = self.clock(pid.at).wall;
        let site = pid.at.site;
        let response = match request {
            ClusterRequest::Heartbeat(sent) => {
                let answer =
                    (!unreachable).then(|| self.store_heartbeat(site, me, sent)).flatten().filter(|_| !response_lost);
                ClusterResponse::Member(answer.unwrap_or(MemberInput::HeartbeatFailed))
            }
            ClusterRequest::View if unreachable || response_lost => ClusterResponse::Member(MemberInput::ViewFailed),
            ClusterRequest::View => ClusterResponse::Member(MemberInput::View(self.view(site).clone())),
            ClusterRequest::Change(_) if unreachable => {
                ClusterResponse::Member(MemberInput::StepFinished(StepOutcome::Failed))
            }
            ClusterRequest::Change(change) => {
                let outcome = self.store_change(pid, me, &change, wall);
                ClusterResponse::Member(MemberInput::StepFinished(if response_lost {
                    StepOutcome::Failed
                } else {
                    outcome
                }))
            }
            ClusterRequest::Move(claims, unconfirmed) => {
                let moved =
                    if unreachable { Vec::new() } else { self.store_move(pid, me, (&claims, &unconfirmed), wall) };
                let shards = claims.into_iter().map(|claim| claim.assignment.shard).collect();
                ClusterResponse::Moved(shards, if response_lost { Vec::new() } else { moved })
            }
            ClusterRequest::LateMove(claims, unconfirmed) => {
                self.store_move(pid, me, (&claims, &unconfirmed), wall);
                return;
            }
            ClusterRequest::HandOver(..) if unreachable => ClusterResponse::HandedOver(Vec::new()),
            ClusterRequest::HandOver(assign, undelivered) => {
                let moved = self.store_hand_over(pid, me, (&assign, &undelivered), wall);
                ClusterResponse::HandedOver(if response_lost { Vec::new() } else { moved })
            }
        };
        // If no response arrives, the request fails after a timeout.
        let delay = if response_lost || (unreachable && self.rng.percent(50)) { 2 * SEC } else { self.store_latency() };
        self.schedule_in(delay, Event::ClusterResponse(pid, response));
    }

    fn store_heartbeat(&mut self, site: usize, me: Incarnation, sent: Micros) -> Option<MemberInput> {
        let store = self.sites[site].store.cluster();
        let alive = store.heartbeat(me).ok()?;
        let nodes = store.nodes().ok()?;
        Some(MemberInput::HeartbeatAnswered { sent: mono(sent), alive, nodes })
    }

    /// Returns the site's current cluster view.
    pub(super) fn view(&mut self, site: usize) -> &ClusterView {
        let state = &mut self.sites[site];
        let store = &mut state.store;
        state.view.get_or_insert_with(|| store.cluster().view().unwrap_or_default())
    }

    fn store_change(&mut self, pid: Pid, me: Incarnation, change: &Change, now: UnixMs) -> StepOutcome {
        let site = pid.at.site;
        let state = &mut self.sites[site];
        state.view = None;
        let (description, closes) = match change {
            Change::TakeOver { from, heartbeat, .. } => {
                (format!("takes over {from}, heartbeat {heartbeat:?}"), Some(*from).filter(|from| state.is_open(*from)))
            }
            Change::Claim(claims) | Change::Move(claims) => (format!("claims {} shards", claims.len()), None),
            Change::Forget(node) => (format!("forgets {node}"), None),
        };
        let outcome = change_owners(state.store.cluster(), me, change, now).unwrap_or(StepOutcome::Failed);
        self.trace.line(self.now, || format!("{}: {description}: {outcome:?}", pid.at));
        if let Some(node) = closes.filter(|_| outcome == StepOutcome::Changed) {
            self.check_lease_expired(site, node);
        }
        outcome
    }

    fn store_hand_over(
        &mut self,
        pid: Pid,
        me: Incarnation,
        (assign, undelivered): (&[Assignment], &[Undelivered]),
        now: UnixMs,
    ) -> Vec<Moved> {
        let state = &mut self.sites[pid.at.site];
        state.view = None;
        let moved = state.store.cluster().hand_over(me, assign, undelivered, now);
        self.trace.line(self.now, || {
            let result = moved.as_ref().map(|moved| moved.as_ref().map(Vec::len));
            format!("{}: hands over: {result:?} of {}", pid.at, assign.len())
        });
        self.reach_step(pid.at, Step::Move);
        // If the store has already ended the node's membership, the node has no shards left to hand over.
        moved.ok().and_then(Result::ok).unwrap_or_default()
    }

    /// Reports an error if another node took over the rooms of a process whose lease was still valid. Such a takeover
    /// is allowed only after the process has refused a connection, because the other nodes may then presume it dead.
    fn check_lease_expired(&mut self, site: usize, incarnation: Incarnation) {
        let now = mono(self.now);
        let state = &self.sites[site];
        let holds_lease = |process: &Process| process.member.as_ref().is_some_and(|member| member.state.has_lease(now));
        let suspected = state.suspected.contains(&incarnation);
        if let Some(process) = state.by_incarnation(incarnation).filter(|process| holds_lease(process) && !suspected) {
            self.history.errors.push(format!("{} was taken over while its lease was valid", process.pid.at));
        }
    }

    /// Delivers the store's response to the process.
    pub(super) fn handle_cluster_response(&mut self, pid: Pid, response: ClusterResponse) {
        if let Some(until) = self.paused_until(pid.at) {
            return self.queue.push(until, Event::ClusterResponse(pid, response));
        }
        match response {
            ClusterResponse::Member(input) => self.feed_member(pid, input),
            ClusterResponse::Moved(shards, moved) => {
                if !self.reach_step(pid.at, Step::Move) {
                    return;
                }
                if self.member(pid).is_none() {
                    return;
                }
                self.feed_node(pid.at, Input::Moved(moved));
                self.feed_member(pid, MemberInput::Moved(shards));
            }
            ClusterResponse::HandedOver(moved) => {
                if self.member(pid).is_none() {
                    return;
                }
                self.feed_node(pid.at, Input::Moved(moved));
                return self.try_exit(pid, 100);
            }
        }
        self.drive_member(pid);
    }

    /// Whether a process may write to S2S streams. Without a valid lease, another node may have taken over its rooms
    /// and be resending their unconfirmed output, so users would receive duplicates.
    pub(super) fn may_write(&mut self, pid: Pid) -> bool {
        let now = mono(self.now);
        let ignores_lease = self.injection == Some(FaultInjection::NoLease);
        ignores_lease || self.member(pid).is_none_or(|member| member.state.is_leaving() || member.state.has_lease(now))
    }

    /// Whether a process may connect to the XMPP network. On a site with several nodes, that requires a valid lease.
    pub(super) fn may_connect(&mut self, pid: Pid) -> bool {
        let (now, ignores_lease) = (mono(self.now), self.injection == Some(FaultInjection::NoLease));
        let Some(process) = self.running(pid) else { return false };
        // A node that is handing over its shards must not connect again, even if the store has not confirmed the
        // handover yet.
        let holds_lease = |member: &Member| !member.state.is_leaving() && member.state.has_lease(now);
        ignores_lease || process.member.as_ref().is_none_or(holds_lease)
    }
}
