//! Tests of several nodes on one store: conformance, equivalence of the model and PostgreSQL, and concurrent takeovers.
#![expect(clippy::disallowed_methods, reason = "real servers take real time")]

use std::collections::BTreeSet;
use std::sync::Barrier;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use proptest::prelude::*;
use warren_model::{Batch, Epoch, Lane, RoomId, RoomWrite, Row, Seq, Shard, UnixMs, WriteId};
use warren_store::conformance::cluster::{Fixture, suite};
use warren_store::conformance::rows::{EPOCH, NOW, message, room};
use warren_store::{
    Assignment, Backend, Claim, Cluster, CommitError, Incarnation, Join, Memory, NodeState, Postgres, PostgresCluster,
    PostgresOptions, Reader, TakeOver, Work,
};
use warren_test_postgres::{Fault, FaultProxy, Server};

struct MemoryFixture;

impl Fixture for MemoryFixture {
    type B = Memory;
    type C = Memory;
    fn open(&mut self) -> (Memory, Memory) {
        let store = Memory::new();
        (store.clone(), store)
    }
}

struct PostgresFixture;

impl Fixture for PostgresFixture {
    type B = Postgres;
    type C = PostgresCluster;
    fn open(&mut self) -> (Postgres, PostgresCluster) {
        let store = open(&Server::shared().database().unwrap());
        let cluster = store.cluster(options());
        (store, cluster)
    }
}

pub fn options() -> PostgresOptions {
    PostgresOptions { idle_timeout: Duration::from_millis(500), ..PostgresOptions::default() }
}

pub fn open(dsn: &str) -> Postgres {
    Postgres::open(dsn, options()).unwrap()
}

#[test]
fn memory_conforms() {
    suite(&mut MemoryFixture);
}

#[test]
fn postgres_conforms() {
    suite(&mut PostgresFixture);
}

#[derive(Clone, Debug)]
enum Op {
    Join(u128),
    Heartbeat(u128),
    TakeOver(u128, u128, Vec<(u8, u128)>, u64),
    Claim(u128, Vec<(u8, u128, bool)>, u64),
    Move(u128, Vec<(u8, u128, bool)>, u64),
    HandOver(u128, Vec<(u8, u128)>, u64),
    Leave(u128),
    Forget(u128),
    Trim(usize),
    TakeOverStore(u64),
    Write(usize, u32, bool),
}

fn op() -> impl Strategy<Value = Op> {
    let node = || 0..6u128;
    let shard = || 0..5u8;
    let ahead = || 0..9u64;
    prop_oneof![
        6 => node().prop_map(Op::Join),
        2 => node().prop_map(Op::Heartbeat),
        4 => (node(), node(), prop::collection::vec((shard(), node()), 0..5), ahead())
            .prop_map(|(dead, by, assign, ahead)| Op::TakeOver(dead, by, dedup_by_key(assign, |a| a.0), ahead)),
        6 => (node(), prop::collection::vec((shard(), node(), prop::bool::weighted(0.9)), 0..5), ahead())
            .prop_map(|(by, claims, ahead)| Op::Claim(by, dedup_by_key(claims, |c| c.0), ahead)),
        6 => (node(), prop::collection::vec((shard(), node(), prop::bool::weighted(0.9)), 0..5), ahead())
            .prop_map(|(from, moves, ahead)| Op::Move(from, dedup_by_key(moves, |m| m.0), ahead)),
        1 => (node(), prop::collection::vec((shard(), node()), 0..5), ahead())
            .prop_map(|(node, assign, ahead)| Op::HandOver(node, dedup_by_key(assign, |a| a.0), ahead)),
        1 => node().prop_map(Op::Leave),
        2 => node().prop_map(Op::Forget),
        2 => (0..4usize).prop_map(Op::Trim),
        1 => ahead().prop_map(Op::TakeOverStore),
        4 => (0..4usize, 0..3u32, any::<bool>()).prop_map(|(lane, shard, right)| Op::Write(lane, shard, right)),
    ]
}

/// Keeps only the first item for each key.
fn dedup_by_key<T>(list: Vec<T>, key: impl Fn(&T) -> u8) -> Vec<T> {
    let mut seen = BTreeSet::new();
    list.into_iter().filter(|one| seen.insert(key(one))).collect()
}

fn now(ahead: u64) -> UnixMs {
    UnixMs(NOW.0 + ahead * 1000)
}

fn current_epoch(cluster: &mut dyn Cluster, shard: u8) -> Epoch {
    cluster.view().unwrap().shards[usize::from(shard)].1
}

fn observed_epoch(cluster: &mut dyn Cluster, shard: u8, correct: bool) -> Epoch {
    let epoch = current_epoch(cluster, shard);
    if correct { epoch } else { Epoch(epoch.0 + 1) }
}

fn assignments(list: &[(u8, u128)]) -> Vec<Assignment> {
    list.iter().map(|(t, to)| Assignment { shard: Shard((*t).into()), to: Incarnation(*to) }).collect()
}

fn to_claims(cluster: &mut dyn Cluster, list: &[(u8, u128, bool)]) -> Vec<Claim> {
    let claim = |(t, to, correct): &(u8, u128, bool)| {
        let assignment = Assignment { shard: Shard((*t).into()), to: Incarnation(*to) };
        Claim { assignment, expected_epoch: observed_epoch(cluster, *t, *correct) }
    };
    list.iter().map(claim).collect()
}

/// Returns the result of each operation, followed by the final state.
fn apply(store: &mut dyn Backend, cluster: &mut dyn Cluster, ops: &[Op]) -> Vec<String> {
    let mut results = Vec::new();
    for op in ops {
        results.push(match op {
            Op::Join(node) => {
                // Each pair of node ids shares a name, so that one of them acts as a restart of the other.
                let name = format!("node-{}", node / 2).into();
                let incarnation = Incarnation(*node);
                let join = Join { name, incarnation, address: format!("{node}").into() };
                format!("{:?}", cluster.join(&join).map_err(drop))
            }
            Op::Heartbeat(node) => format!("{:?}", cluster.heartbeat(Incarnation(*node)).unwrap()),
            Op::TakeOver(dead, by, assign, ahead) => {
                let assign = assignments(assign);
                let taken = cluster.take_over_node(Incarnation(*dead), None, Incarnation(*by), &assign, now(*ahead));
                format!("{:?}", taken.unwrap())
            }
            Op::Claim(by, claims, ahead) => {
                let claims = to_claims(cluster, claims);
                format!("{:?}", cluster.claim(Incarnation(*by), &claims, now(*ahead)).unwrap())
            }
            Op::Move(from, moves, ahead) => {
                let moves = to_claims(cluster, moves);
                format!(
                    "{:?}",
                    cluster.move_shards(Incarnation(*from), &moves, Batch(u64::MAX), &[], now(*ahead)).unwrap()
                )
            }
            Op::HandOver(node, assign, ahead) => {
                format!("{:?}", cluster.hand_over(Incarnation(*node), &assignments(assign), &[], now(*ahead)).unwrap())
            }
            Op::Leave(node) => format!("{:?}", cluster.leave(Incarnation(*node)).unwrap()),
            Op::Forget(node) => format!("{:?}", cluster.forget(Incarnation(*node)).unwrap()),
            Op::Trim(lane) => {
                let lanes = store.backlog().unwrap().lanes;
                let Some(row) = lanes.get(lanes.len().wrapping_sub(1 + lane)) else { continue };
                format!("{:?}", store.trim_batches(row.lane, Batch(u64::MAX), &[]).map_err(drop))
            }
            Op::TakeOverStore(ahead) => format!("{:?}", store.take_over(Incarnation(99), now(*ahead)).unwrap()),
            Op::Write(lane, shard, correct) => {
                let lanes = store.backlog().unwrap().lanes;
                let Some(row) = lanes.get(lanes.len().wrapping_sub(1 + lane)) else { continue };
                let epoch = observed_epoch(cluster, u8::try_from(*shard).unwrap(), true).max(row.epoch);
                let epoch = if *correct { epoch } else { Epoch(epoch.0.saturating_sub(1)) };
                let rows = vec![Row::Room(room(u64::from(*shard) + 1, &format!("{shard}@rooms.example")))];
                let result = write(store, row.lane, *shard, epoch, rows);
                format!("{:?}", result.map_err(|e| matches!(e, CommitError::Fenced)))
            }
        });
    }
    results.push(format!("{:?}", cluster.view().unwrap().nodes));
    let view = cluster.view().unwrap();
    results.push(format!("{:?} {:?}", &view.shards[..5], store.backlog().unwrap().lanes));
    results
}

pub fn write(
    store: &mut dyn Backend,
    lane: Lane,
    shard: u32,
    epoch: Epoch,
    rows: Vec<Row>,
) -> Result<Batch, CommitError> {
    let (write_id, room, shard) = (WriteId(0), RoomId(u64::from(shard) + 1), Shard(shard));
    store.commit(lane, &[Work::Room(RoomWrite { write_id, room, shard, epoch, fresh: false, routed: None, rows })])
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 40, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn postgres_matches_the_model(ops in prop::collection::vec(op(), 1..40)) {
        let (mut memory, mut nodes) = MemoryFixture.open();
        let (mut postgres, mut cluster) = PostgresFixture.open();
        prop_assert_eq!(apply(&mut memory, &mut nodes, &ops), apply(&mut postgres, &mut cluster, &ops));
    }
}

pub fn join(cluster: &mut dyn Cluster, node: u128) -> Lane {
    let (name, address) = (format!("node-{node}").into(), "here".into());
    let join = Join { name, incarnation: Incarnation(node), address };
    cluster.join(&join).unwrap().lane
}

pub fn claim(cluster: &mut dyn Cluster, node: u128, shards: std::ops::Range<u32>) {
    let claims: Vec<_> = shards
        .map(|shard| {
            let assignment = Assignment { shard: Shard(shard), to: Incarnation(node) };
            Claim { assignment, expected_epoch: Epoch(0) }
        })
        .collect();
    assert_eq!(cluster.claim(Incarnation(node), &claims, NOW).unwrap().unwrap().len(), claims.len());
}

/// Sets the stop flag of other threads when dropped, even if the test panics.
pub struct StopOnDrop<'a>(pub &'a AtomicBool);

impl Drop for StopOnDrop<'_> {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Relaxed);
    }
}

#[test]
fn exactly_one_concurrent_takeover_succeeds() {
    let dsn = Server::shared().database().unwrap();
    let store = open(&dsn);
    let mut cluster = store.cluster(options());
    for node in 0..8 {
        join(&mut cluster, node);
    }
    claim(&mut cluster, 0, 0..4096);
    let start = Barrier::new(7);
    let done: Vec<_> = thread::scope(|scope| {
        let nodes: Vec<_> = (1..8)
            .map(|by| {
                let (start, mut cluster) = (&start, store.cluster(options()));
                scope.spawn(move || {
                    let assign: Vec<_> = (0..4096)
                        .map(|n| Assignment { shard: Shard(n), to: Incarnation(1 + u128::from(n) % 7) })
                        .collect();
                    cluster.nodes().unwrap();
                    start.wait();
                    let started = Instant::now();
                    let taken =
                        cluster.take_over_node(Incarnation(0), None, Incarnation(by), &assign, NOW).unwrap().unwrap();
                    (by, taken, started.elapsed())
                })
            })
            .collect();
        nodes.into_iter().map(|node| node.join().unwrap()).collect()
    });
    let winners: Vec<_> = done.iter().filter(|(_, taken, _)| matches!(taken, TakeOver::Done(_))).collect();
    assert_eq!(winners.len(), 1);
    let (winner, taken, took) = winners[0];
    println!("all 4096 shards taken over in {took:?}");
    assert!(matches!(taken, TakeOver::Done(moved) if moved.len() == 4096));
    for (by, taken, _) in &done {
        let already = TakeOver::Already { by: Some(Incarnation(*winner)) };
        assert!(by == winner || *taken == already, "{by}: {taken:?}");
    }
    let view = cluster.view().unwrap();
    let expected = |n: u128| (Some(Incarnation(1 + n % 7)), Epoch(EPOCH.0 + 1));
    assert!((0..).zip(&view.shards).all(|(n, owner)| *owner == expected(n)), "each shard's epoch is raised once");
}

#[test]
fn exactly_one_of_two_mutual_takeovers_succeeds() {
    let dsn = Server::shared().database().unwrap();
    let store = open(&dsn);
    for round in 0..20_u128 {
        let mut cluster = store.cluster(options());
        let nodes = [round * 2, round * 2 + 1];
        for node in nodes {
            join(&mut cluster, node);
        }
        let start = Barrier::new(2);
        let started = Instant::now();
        let results: Vec<_> = thread::scope(|scope| {
            let nodes = [(nodes[0], nodes[1]), (nodes[1], nodes[0])].map(|(by, dead)| {
                let (start, mut cluster) = (&start, store.cluster(options()));
                scope.spawn(move || {
                    cluster.nodes().unwrap();
                    start.wait();
                    cluster.take_over_node(Incarnation(dead), None, Incarnation(by), &[], NOW).unwrap()
                })
            });
            nodes.into_iter().map(|node| node.join().unwrap()).collect()
        });
        assert!(started.elapsed() < Duration::from_millis(900), "no deadlock: {:?}", started.elapsed());
        assert_eq!(results.iter().filter(|result| result.is_ok()).count(), 1, "{results:?}");
        let open = cluster.nodes().unwrap().iter().filter(|p| p.state == NodeState::Open).count();
        assert_eq!(open, 1);
        let survivor = cluster.nodes().unwrap().into_iter().find(|p| p.state == NodeState::Open).unwrap();
        cluster.leave(survivor.incarnation).unwrap();
    }
}

#[test]
fn takeover_waits_for_a_commit_in_flight_without_delaying_heartbeats() {
    let server = Server::shared();
    let cutter = FaultProxy::start(server.addr()).unwrap();
    let dsn = server.database().unwrap();
    let mut old = open(&dsn.replace(&format!("port={}", server.addr().port()), &format!("port={}", cutter.port())));
    let store = open(&dsn);
    let mut cluster = store.cluster(options());
    let lane = join(&mut cluster, 0);
    join(&mut cluster, 1);
    claim(&mut cluster, 0, 0..1);
    write(&mut old, lane, 0, EPOCH, vec![Row::Room(room(1, "r@rooms.example"))]).unwrap();
    cutter.inject("COMMIT", Fault::Silently);
    thread::scope(|scope| {
        let vanished = scope.spawn(|| write(&mut old, lane, 0, EPOCH, vec![Row::Log(message(1))]));
        while cutter.fault_count() == 0 {
            thread::sleep(Duration::from_millis(5));
        }
        let stop = AtomicBool::new(false);
        let started = Instant::now();
        let slowest = thread::scope(|scope| {
            let _guard = StopOnDrop(&stop);
            let heartbeats = scope.spawn(|| {
                let mut cluster = store.cluster(options());
                let mut slowest = Duration::ZERO;
                cluster.nodes().unwrap();
                while !stop.load(Ordering::Relaxed) {
                    let started = Instant::now();
                    assert!(cluster.heartbeat(Incarnation(1)).unwrap());
                    slowest = slowest.max(started.elapsed());
                }
                slowest
            });
            let assign = [Assignment { shard: Shard(0), to: Incarnation(1) }];
            let taken = cluster.take_over_node(Incarnation(0), None, Incarnation(1), &assign, NOW).unwrap().unwrap();
            assert!(matches!(taken, TakeOver::Done(moved) if moved.len() == 1));
            stop.store(true, Ordering::Relaxed);
            heartbeats.join().unwrap()
        });
        let waited = started.elapsed();
        assert!(waited > Duration::from_millis(200) && waited < Duration::from_millis(1500), "{waited:?}");
        assert!(slowest < Duration::from_millis(200), "a heartbeat took {slowest:?} of {waited:?}");
        assert!(matches!(vanished.join().unwrap(), Err(CommitError::Unknown(_))));
    });
    assert_eq!(old.commit(lane, &[]), Err(CommitError::Fenced));
    assert_eq!(old.page(RoomId(1), Seq(0), 9).unwrap(), []);
}

#[test]
fn heartbeat_fails_after_a_takeover() {
    let dsn = Server::shared().database().unwrap();
    let store = open(&dsn);
    let (mut cluster, mut other) = (store.cluster(options()), store.cluster(options()));
    join(&mut cluster, 0);
    join(&mut cluster, 1);
    assert!(cluster.heartbeat(Incarnation(0)).unwrap());
    other.take_over_node(Incarnation(0), None, Incarnation(1), &[], NOW).unwrap().unwrap();
    assert!(!cluster.heartbeat(Incarnation(0)).unwrap());
}
