//! A simulation of nodes with independent clocks, their requests to the store, and injected faults.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use proptest::prelude::*;
use warren_mesh::{Action, Input, Member, Step, StepOutcome, place_shards};
use warren_model::ids::SHARDS;
use warren_model::{Claim, ClusterView, Epoch, Incarnation, NodeState, Owner, Shard};

use super::table::Table;

pub const TTL: Duration = Duration::from_secs(6);
/// The lease duration in milliseconds. All times in this file are in milliseconds, except readings of the nodes'
/// clocks.
pub const TTL_MS: u64 = 6000;
pub const TICK_MS: u64 = 10;

/// A set of shards, with one bit for each.
pub type Bits = [u64; 64];

pub fn bits(shards: impl Iterator<Item = usize>) -> Bits {
    shards.fold([0; 64], |mut bits, n| {
        bits[n / 64] |= 1 << (n % 64);
        bits
    })
}

#[derive(Clone, Debug)]
pub enum Fault {
    /// The store processes no requests.
    Outage { at: u64, for_ms: u64 },
    /// A node is paused.
    Freeze { node: usize, at: u64, for_ms: u64 },
    /// The store's responses to a node are lost.
    DropResponses { node: usize, at: u64, for_ms: u64 },
    /// A process dies and later restarts. If `reported`, its host refuses connections, and the other nodes report that.
    /// Otherwise the host is down too.
    Crash { node: usize, at: u64, for_ms: u64, reported: bool },
}

impl Fault {
    pub fn is_active(&self, now: u64) -> bool {
        let (Self::Outage { at, for_ms }
        | Self::Freeze { at, for_ms, .. }
        | Self::DropResponses { at, for_ms, .. }
        | Self::Crash { at, for_ms, .. }) = self;
        (*at..at + for_ms).contains(&now)
    }
}

pub fn fault(nodes: usize) -> impl Strategy<Value = Fault> {
    let (node, at, for_ms) = (0..nodes, 2000..40_000u64, 100..15_000u64);
    prop_oneof![
        (at.clone(), for_ms.clone()).prop_map(|(at, for_ms)| Fault::Outage { at, for_ms }),
        (node.clone(), at.clone(), for_ms.clone()).prop_map(|(node, at, for_ms)| Fault::Freeze { node, at, for_ms }),
        (node.clone(), at.clone(), for_ms.clone()).prop_map(|(node, at, for_ms)| Fault::DropResponses {
            node,
            at,
            for_ms
        }),
        (node, at, for_ms, any::<bool>()).prop_map(|(node, at, for_ms, reported)| Fault::Crash {
            node,
            at,
            for_ms,
            reported
        }),
    ]
}

#[derive(Debug)]
pub enum RequestKind {
    Heartbeat,
    Read,
    Step(Step),
}

/// A request to the store.
#[derive(Debug)]
pub struct Request {
    kind: RequestKind,
    /// The send time on the node's clock.
    sent: Duration,
    arrives_at: u64,
    returns_at: u64,
    response: Option<Input>,
}

impl Request {
    pub fn failed(&self) -> Input {
        match &self.kind {
            RequestKind::Heartbeat => Input::HeartbeatFailed,
            RequestKind::Read => Input::ViewFailed,
            RequestKind::Step(Step::Move(moves)) => moved(moves),
            RequestKind::Step(_) => Input::StepFinished(StepOutcome::Failed),
        }
    }
}

pub fn moved(moves: &[Claim]) -> Input {
    Input::Moved(moves.iter().map(|claim| claim.assignment.shard).collect())
}

/// A running node process.
pub struct Node {
    pub me: Incarnation,
    pub member: Member,
    pub since: u64,
    pub requests: Vec<Request>,
    /// The shards that the node owns, according to its last `Action::PublishView`.
    pub owned: Bits,
    /// The shards that the node has paused to move them to another node.
    pub frozen: Bits,
    pub ready: BTreeSet<Incarnation>,
    pub steps: Vec<(u64, &'static str)>,
}

pub struct World {
    pub now: u64,
    /// In component mode, the shard whose owner must own all other shards too. `None` in S2S mode.
    pub home: Option<Shard>,
    pub table: Table,
    pub nodes: Vec<Option<Node>>,
    /// The speed of each node's clock, in thousandths of real time.
    pub rates: Vec<u64>,
    pub starts: Vec<u64>,
    pub faults: Vec<Fault>,
    /// Pending reports that a node refuses connections, as (delivery time, recipient index, refusing node, reporter).
    pub reports: Vec<(u64, usize, Incarnation, Incarnation)>,
    /// The maximum latency to the store, in each direction.
    pub max_latency: u64,
    pub rng_state: u64,
    pub incarnations: u128,
}

impl World {
    pub fn new(rates: &[u64], faults: Vec<Fault>, max_latency: u64, seed: u64) -> Self {
        let mut world = Self {
            now: 0,
            home: seed.is_multiple_of(2).then_some(Shard(7)),
            table: Table { shards: vec![(None, Epoch(0)); SHARDS as usize], ..Table::default() },
            nodes: rates.iter().map(|_| None).collect(),
            rates: rates.to_vec(),
            starts: Vec::new(),
            faults,
            reports: Vec::new(),
            max_latency,
            rng_state: seed | 1,
            incarnations: 0,
        };
        world.starts = rates.iter().map(|_| world.random(8000)).collect();
        world
    }

    pub fn random(&mut self, below: u64) -> u64 {
        self.rng_state ^= self.rng_state << 13;
        self.rng_state ^= self.rng_state >> 7;
        self.rng_state ^= self.rng_state << 17;
        self.rng_state % below
    }

    pub fn has_fault(&self, test: impl Fn(&Fault) -> bool) -> bool {
        self.faults.iter().any(|fault| fault.is_active(self.now) && test(fault))
    }

    pub fn outage(&self) -> bool {
        self.has_fault(|fault| matches!(fault, Fault::Outage { .. }))
    }

    pub fn frozen(&self, n: usize) -> bool {
        self.has_fault(|fault| matches!(fault, Fault::Freeze { node, .. } if *node == n))
    }

    pub fn clock(&self, n: usize) -> Duration {
        Duration::from_secs(1000 * n as u64) + Duration::from_micros(self.now * self.rates[n])
    }

    pub fn tick(&mut self) {
        for n in 0..self.nodes.len() {
            let crash = |reported: bool| move |fault: &Fault| matches!(fault, Fault::Crash { node, reported: r, .. } if *node == n && *r == reported);
            if self.has_fault(crash(false)) {
                self.nodes[n] = None;
            } else if self.has_fault(crash(true)) {
                self.crash(n);
            } else if self.nodes[n].is_none() && self.now >= self.starts[n] && !self.outage() {
                self.start(n);
            }
            if let Some(mut node) = self.nodes[n].take() {
                self.nodes[n] = self.step_node(n, &mut node).then_some(node);
                if self.nodes[n].is_none() {
                    self.starts[n] = self.now + 1000;
                }
            }
        }
        self.now += TICK_MS;
    }

    pub fn start(&mut self, n: usize) {
        self.incarnations += 1;
        // The ids of node processes are random, as in production, so a later one may be lower.
        let me = Incarnation(u128::from(self.random(1 << 40)) << 20 | self.incarnations);
        self.table.join(&format!("muc-{n}"), me);
        let member = Member::new(me, TTL, self.home);
        self.nodes[n] = Some(Node {
            me,
            member,
            since: self.now,
            requests: Vec::new(),
            owned: [0; 64],
            frozen: [0; 64],
            ready: BTreeSet::new(),
            steps: Vec::new(),
        });
    }

    /// Kills node `n`. Each running node that was connected to it then reports to all nodes that `n` refuses
    /// connections.
    pub fn crash(&mut self, n: usize) {
        let Some(gone) = self.nodes[n].take() else { return };
        let seen: Vec<_> = (0..self.nodes.len())
            .filter(|by| !self.frozen(*by))
            .filter_map(|by| Some((by, self.nodes[by].as_ref().filter(|node| node.ready.contains(&gone.me))?.me)))
            .collect();
        for (_, by) in &seen {
            let at = self.now + self.random(50);
            for to in 0..self.nodes.len() {
                let later = self.random(50);
                self.reports.push((at + later, to, gone.me, *by));
            }
        }
    }

    /// Runs one node for one tick. Returns `false` if the node has exited.
    pub fn step_node(&mut self, n: usize, node: &mut Node) -> bool {
        let clock = self.clock(n);
        if !self.outage() {
            for request in
                node.requests.iter_mut().filter(|request| request.response.is_none() && self.now >= request.arrives_at)
            {
                request.response = Some(match &request.kind {
                    RequestKind::Heartbeat => {
                        let alive = self.table.is_open(node.me);
                        self.table
                            .rows
                            .entry(node.me)
                            .and_modify(|row| row.heartbeat += u64::from(row.state == NodeState::Open));
                        Input::HeartbeatAnswered { sent: request.sent, alive, nodes: self.table.nodes() }
                    }
                    RequestKind::Read => {
                        Input::View(ClusterView { nodes: self.table.nodes(), shards: self.table.shards.clone() })
                    }
                    RequestKind::Step(step) => {
                        let outcome = self.table.execute(node.me, step);
                        if let Step::Move(moves) = step { moved(moves) } else { Input::StepFinished(outcome) }
                    }
                });
            }
        }
        if self.frozen(n) {
            return true;
        }
        self.deliver_peer_events(n, node, clock);
        let drops_responses = self.has_fault(|fault| matches!(fault, Fault::DropResponses { node, .. } if *node == n));
        for request in std::mem::take(&mut node.requests) {
            let timeout =
                if matches!(request.kind, RequestKind::Heartbeat) { node.member.heartbeat_timeout() } else { TTL };
            if clock >= request.sent + timeout {
                node.member.handle(request.failed(), clock);
                continue;
            }
            match request.response {
                Some(answer) if self.now >= request.returns_at && !drops_responses => node.member.handle(answer, clock),
                answer => node.requests.push(Request { response: answer, ..request }),
            }
        }
        let mut polls = 0;
        while let Some(action) = node.member.poll(clock) {
            polls += 1;
            assert!(polls < 20, "poll keeps returning actions");
            let what = match action {
                Action::Heartbeat => RequestKind::Heartbeat,
                Action::ReadView => RequestKind::Read,
                Action::Execute(step) => RequestKind::Step(step),
                Action::Closed => return false,
                Action::Move(..) | Action::HandOver(..) => {
                    unreachable!("the simulation never reports shards as frozen or drained")
                }
                Action::PublishView { view, .. } => {
                    let mine = |(owner, _): &Owner| *owner == Some(node.me);
                    let shards = view.shards.iter().enumerate().filter(|(_, row)| mine(row)).map(|(n, _)| n);
                    node.owned = bits(shards);
                    // Shards stay paused while the store request that moves them is in flight.
                    let moving = node.requests.iter().filter_map(|request| match &request.kind {
                        RequestKind::Step(Step::Move(moves)) => Some(moves),
                        _ => None,
                    });
                    node.frozen = bits(moving.flatten().map(|claim| claim.assignment.shard.0 as usize));
                    continue;
                }
            };
            if let RequestKind::Step(step) = &what {
                let kind = match step {
                    Step::TakeOver { .. } => "take over",
                    Step::Claim(_) => "claim",
                    Step::Forget(_) => "forget",
                    Step::Move(moves) => {
                        assert!(
                            moves.len() <= 256 && node.count_frozen(moves) == 0,
                            "moves must be bounded and must not overlap"
                        );
                        let more = bits(moves.iter().map(|claim| claim.assignment.shard.0 as usize));
                        node.frozen.iter_mut().zip(more).for_each(|(word, more)| *word |= more);
                        "move"
                    }
                };
                node.steps.push((self.now, kind));
            }
            let reaches = self.now + self.random(self.max_latency);
            let returns = reaches + self.random(self.max_latency);
            node.requests.push(Request {
                kind: what,
                sent: clock,
                arrives_at: reaches,
                returns_at: returns,
                response: None,
            });
        }
        let next = node.member.next_deadline(clock);
        assert!(next.is_none_or(|next| next > clock), "poll returned no action, but the deadline has already passed");
        true
    }

    /// Tells node `n` of any change in the set of nodes that it is connected to. Also delivers the reports of refused
    /// connections that are due to reach it.
    pub fn deliver_peer_events(&mut self, n: usize, node: &mut Node, clock: Duration) {
        let others = self.nodes.iter().enumerate().filter(|(other, _)| *other != n && !self.frozen(*other));
        let has_stable_session = |other: &&Node| self.now >= other.since.max(node.since) + 1000;
        let ready =
            others.filter_map(|(_, other)| other.as_ref()).filter(has_stable_session).map(|other| other.me).collect();
        if ready != node.ready {
            node.ready = ready;
            node.member.handle(Input::Ready(node.ready.clone()), clock);
        }
        let now = self.now;
        self.reports.retain(|(at, to, refuses, by)| {
            let here = *to == n && *at <= now;
            if here {
                node.member.handle(Input::Refused { node: *refuses, by: *by }, clock);
            }
            !here
        });
    }

    /// Returns an error message if two nodes with valid leases serve the same shard.
    pub fn conflict(&self) -> Option<String> {
        let nodes = self.nodes.iter().enumerate().filter_map(|(n, node)| Some((n, node.as_ref()?)));
        let acting: Vec<_> = nodes.filter(|(n, node)| node.member.has_lease(self.clock(*n))).collect();
        for (i, (n, a)) in acting.iter().enumerate() {
            for (m, b) in &acting[i + 1..] {
                let both = a.active_shards().zip(b.active_shards()).filter(|(a, b)| a & b != 0).count();
                if both > 0 {
                    return Some(format!("nodes {n} and {m} serve the same shard at {} ms", self.now));
                }
            }
        }
        None
    }

    /// Returns an error message unless the cluster has settled: all nodes run with a valid lease, and every shard is at
    /// its intended owner.
    pub fn unsettled(&self) -> Option<String> {
        let running = self.nodes.iter().enumerate().filter_map(|(n, node)| Some((n, node.as_ref()?)));
        let named: BTreeMap<_, _> = running.map(|(n, node)| (format!("muc-{n}").into(), node.me)).collect();
        let Some(placement) = place_shards(&named).filter(|_| named.len() == self.nodes.len()) else {
            return Some(format!("only {} nodes run", named.len()));
        };
        let home = self.home.map(|home| self.table.shards[home.0 as usize].0);
        if home.is_some_and(|home| !home.is_some_and(|owner| named.values().any(|node| *node == owner))) {
            return Some(format!("the home shard is owned by {home:?}"));
        }
        for (n, (owner, _)) in (0..).zip(&self.table.shards) {
            if *owner != home.unwrap_or(Some(placement.owner(Shard(n)))) {
                return Some(format!("shard {n} is owned by {owner:?}"));
            }
        }
        for (n, node) in self.nodes.iter().enumerate().filter_map(|(n, node)| Some((n, node.as_ref()?))) {
            let shards = (0..SHARDS as usize).filter(|shard| self.table.shards[*shard].0 == Some(node.me));
            if !node.active_shards().eq(bits(shards)) {
                return Some(format!("node {n} disagrees with the store about its shards"));
            }
            if !node.member.has_lease(self.clock(n)) {
                return Some(format!("node {n} has no valid lease"));
            }
            if let Some((at, kind)) = node.steps.last().filter(|(at, _)| at + TTL_MS > self.now) {
                return Some(format!("node {n} still had a step at {at} ms: {kind}"));
            }
        }
        None
    }
}

impl Node {
    pub fn active_shards(&self) -> impl Iterator<Item = u64> {
        self.owned.iter().zip(&self.frozen).map(|(owned, frozen)| owned & !frozen)
    }

    /// The number of shards in `moves` that are already frozen.
    pub fn count_frozen(&self, moves: &[Claim]) -> usize {
        let moved = moves.iter().map(|claim| claim.assignment.shard.0 as usize);
        moved.filter(|n| self.frozen[n / 64] >> (n % 64) & 1 == 1).count()
    }
}
