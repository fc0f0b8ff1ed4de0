//! Property tests of leases under store outages, slow and lost responses, paused nodes and clock drift. A node that has
//! been fenced (*closed*) must never act, and dead nodes must be detected.

use std::collections::BTreeMap;
use std::time::Duration;

use proptest::prelude::*;
use warren_mesh::{HeartbeatOutcome, Lease, NodeHeartbeat};
use warren_model::Incarnation;

/// [`TTL`] in milliseconds.
const TTL_MS: u64 = 6000;
const TTL: Duration = Duration::from_secs(6);

#[derive(Clone, Debug)]
enum Fault {
    /// The store neither stores heartbeats nor responds.
    Outage { at: u64, for_ms: u64 },
    /// A node is paused at an arbitrary point.
    Freeze { node: usize, at: u64, for_ms: u64 },
    /// A node's heartbeats are stored, but the responses are lost.
    DropResponses { node: usize, at: u64, for_ms: u64 },
    /// A node stops permanently.
    Kill { node: usize, at: u64 },
}

fn fault(nodes: usize) -> impl Strategy<Value = Fault> {
    let (at, duration) = (0..60_000u64, 100..20_000u64);
    prop_oneof![
        (at.clone(), duration.clone()).prop_map(|(at, for_ms)| Fault::Outage { at, for_ms }),
        (0..nodes, at.clone(), duration.clone()).prop_map(|(node, at, for_ms)| Fault::Freeze { node, at, for_ms }),
        (0..nodes, at.clone(), duration).prop_map(|(node, at, for_ms)| Fault::DropResponses { node, at, for_ms }),
        (0..nodes, at).prop_map(|(node, at)| Fault::Kill { node, at }),
    ]
}

/// A heartbeat request in flight.
#[derive(Debug)]
struct Request {
    /// The send time on the node's clock.
    sent: Duration,
    arrives_at: u64,
    returns_at: u64,
    /// The store's response, once the request has arrived.
    response: Option<HeartbeatOutcome>,
}

struct Node {
    lease: Lease,
    /// The speed of the node's clock, in thousandths of real time.
    rate: u64,
    request: Option<Request>,
    next_heartbeat_at: u64,
}

struct World {
    nodes: Vec<Node>,
    /// The heartbeat counter of each node, and whether the node is still active (not fenced).
    rows: BTreeMap<usize, (u64, bool)>,
    faults: Vec<Fault>,
    rng_state: u64,
}

fn incarnation(node: usize) -> Incarnation {
    Incarnation(node as u128 + 1)
}

impl World {
    fn new(rates: &[u64], faults: Vec<Fault>, seed: u64) -> Self {
        let node = |(n, rate): (usize, &u64)| Node {
            lease: Lease::new(incarnation(n), TTL),
            rate: *rate,
            request: None,
            next_heartbeat_at: n as u64 * 37,
        };
        let rows = (0..rates.len()).map(|n| (n, (0, true))).collect();
        Self { nodes: rates.iter().enumerate().map(node).collect(), rows, faults, rng_state: seed | 1 }
    }

    fn random(&mut self, below: u64) -> u64 {
        self.rng_state ^= self.rng_state << 13;
        self.rng_state ^= self.rng_state >> 7;
        self.rng_state ^= self.rng_state << 17;
        self.rng_state % below
    }

    fn has_fault(&self, now: u64, test: impl Fn(&Fault) -> Option<(u64, u64)>) -> bool {
        self.faults.iter().filter_map(test).any(|(at, for_ms)| (at..at.saturating_add(for_ms)).contains(&now))
    }

    fn frozen(&self, node: usize, now: u64) -> bool {
        self.has_fault(now, |fault| match fault {
            Fault::Freeze { node: p, at, for_ms } if *p == node => Some((*at, *for_ms)),
            Fault::Kill { node: p, at } if *p == node => Some((*at, u64::MAX)),
            _ => None,
        })
    }

    fn outage(&self, now: u64) -> bool {
        self.has_fault(now, |fault| match fault {
            Fault::Outage { at, for_ms } => Some((*at, *for_ms)),
            _ => None,
        })
    }

    fn drops_responses(&self, node: usize, now: u64) -> bool {
        self.has_fault(now, |fault| match fault {
            Fault::DropResponses { node: p, at, for_ms } if *p == node => Some((*at, *for_ms)),
            _ => None,
        })
    }

    fn clock(&self, node: usize, now: u64) -> Duration {
        Duration::from_millis(1_000_000 * node as u64) + Duration::from_micros(now * self.nodes[node].rate)
    }

    /// Simulates one millisecond. Returns the nodes that were fenced in it.
    fn step(&mut self, now: u64) -> Vec<usize> {
        let mut closed = Vec::new();
        for n in 0..self.nodes.len() {
            let clock = self.clock(n, now);
            // Requests in flight still reach the store while their node is paused.
            let outage = self.outage(now);
            if let Some(request) = self.nodes[n].request.as_mut().filter(|request| request.response.is_none())
                && now >= request.arrives_at
                && !outage
            {
                let open = self.rows[&n].1;
                if open {
                    self.rows.entry(n).and_modify(|row| row.0 += 1);
                }
                let rows = self.rows.iter().filter(|(_, row)| row.1);
                let seen = rows
                    .map(|(node, row)| NodeHeartbeat { incarnation: incarnation(*node), heartbeat: row.0 })
                    .collect();
                request.response = Some(if open { HeartbeatOutcome::Alive(seen) } else { HeartbeatOutcome::Closed });
            }
            if self.frozen(n, now) {
                continue;
            }
            let drops_responses = self.drops_responses(n, now);
            let node = &mut self.nodes[n];
            if let Some(request) = node.request.take() {
                let in_time = clock < request.sent + node.lease.timeout();
                match request.response {
                    Some(response) if now >= request.returns_at && !drops_responses && in_time => {
                        node.lease.record_heartbeat(request.sent, clock, response);
                        closed.extend(self.close_dead_nodes(n));
                    }
                    _ if in_time => node.request = Some(request),
                    _ => node.lease.record_heartbeat(request.sent, clock, HeartbeatOutcome::Failed),
                }
            } else if now >= node.next_heartbeat_at && !node.lease.is_closed() {
                let period = TTL_MS / 6;
                node.next_heartbeat_at = now + period;
                let reaches = now + self.random(300);
                let returns = reaches + self.random(300);
                self.nodes[n].request =
                    Some(Request { sent: clock, arrives_at: reaches, returns_at: returns, response: None });
            }
        }
        closed
    }

    /// Fences the nodes that the node `by` considers dead, as the store would: only if their heartbeat counter is
    /// unchanged, and only if `by` is not itself fenced.
    fn close_dead_nodes(&mut self, by: usize) -> Vec<usize> {
        let mut closed = Vec::new();
        for dead in self.nodes[by].lease.dead_nodes() {
            let Some(n) = (0..self.nodes.len()).find(|n| incarnation(*n) == dead.incarnation) else { continue };
            if self.rows[&by].1 && self.rows[&n] == (dead.heartbeat, true) {
                self.rows.insert(n, (dead.heartbeat, false));
                closed.push(n);
            }
        }
        closed
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(60))]

    #[test]
    fn closed_node_never_acts(
        rates in prop::collection::vec(900..1100u64, 2..5),
        faults in prop::collection::vec(fault(4), 0..6),
        seed: u64,
    ) {
        let mut world = World::new(&rates, faults, seed);
        let mut gone: Vec<usize> = Vec::new();
        for now in 0..90_000 {
            gone.extend(world.step(now));
            for n in &gone {
                let clock = world.clock(*n, now);
                prop_assert!(!world.nodes[*n].lease.is_valid(clock), "node {n} acts at {now} ms although it was closed");
            }
        }
    }

    #[test]
    fn only_the_dead_node_is_closed_and_in_time(seed: u64, at in 10_000..30_000u64) {
        let mut world = World::new(&[1000, 1010, 990], vec![Fault::Kill { node: 1, at }], seed);
        let mut closed = BTreeMap::new();
        for now in 0..60_000 {
            closed.extend(world.step(now).into_iter().map(|n| (n, now)));
        }
        prop_assert_eq!(closed.keys().copied().collect::<Vec<_>>(), [1]);
        // The killed node must be fenced in time. The bound allows 600 ms for its last heartbeat, which may still be in
        // flight, one TTL, and two delays until another node reads the heartbeat counters.
        prop_assert!(closed[&1] < at + TTL_MS + 600 + 2 * 1600, "killed at {at}, closed at {}", closed[&1]);
    }

    #[test]
    fn store_outage_closes_no_node(seed: u64, at in 10_000..20_000u64, for_ms in 100..30_000u64) {
        let mut world = World::new(&[1000, 1010, 990], vec![Fault::Outage { at, for_ms }], seed);
        for now in 0..70_000 {
            prop_assert!(world.step(now).is_empty(), "a node was closed at {now}");
        }
        for n in 0..3 {
            prop_assert!(world.nodes[n].lease.is_valid(world.clock(n, 69_999)), "node {n} must regain its lease after the outage");
        }
    }
}
