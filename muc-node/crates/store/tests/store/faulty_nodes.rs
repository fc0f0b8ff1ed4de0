//! Tests of the simulator's store with several nodes: conformance, transactions in flight during ownership changes,
//! lost commits, and fault injection.

use std::sync::{Arc, Mutex, MutexGuard};

use warren_model::{Batch, Epoch, Lane, Path, RoomId, RoomWrite, Row, Seq, Shard, Undelivered, UnixMs, WriteId};
use warren_store::conformance::cluster::{Fixture, suite};
use warren_store::conformance::rows::{EPOCH, NOW, message, room};
use warren_store::{
    Assignment, Backend, Claim, Closed, Cluster, ClusterView, CommitError, FaultInjection, FaultyStore, Incarnation,
    Join, Joined, Model, Moved, NodeRow, Ownership, Query, QueryResult, Reader, Resolved, StoreError, TakeOver, TxId,
    Work,
};

/// Adapts a `FaultyStore` to the store traits, without causing any faults.
#[derive(Clone)]
struct Shared(Arc<Mutex<FaultyStore>>);

impl Shared {
    fn faulty(&self) -> MutexGuard<'_, FaultyStore> {
        self.0.lock().unwrap()
    }
    /// Applies `change` to a copy of the durable state, and then installs the copy.
    fn change<T>(&self, change: impl FnOnce(&mut Model) -> T) -> T {
        let mut faulty = self.faulty();
        let mut durable = faulty.durable().clone();
        let result = change(&mut durable);
        faulty.restore(durable);
        result
    }
}

impl Reader for Shared {
    fn read(&mut self, query: &Query) -> Result<QueryResult, StoreError> {
        Ok(self.faulty().durable().run_query(query))
    }
}

impl Backend for Shared {
    fn reader(&self) -> Result<Box<dyn Reader>, StoreError> {
        Ok(Box::new(self.clone()))
    }
    fn take_over(&mut self, incarnation: Incarnation, now: UnixMs) -> Result<Ownership, StoreError> {
        Ok(self.faulty().take_over(incarnation, now))
    }
    fn commit_after(&mut self, lane: Lane, known: Option<Batch>, work: &[Work]) -> Result<Batch, CommitError> {
        let mut faulty = self.faulty();
        let last = faulty.durable().lanes().into_iter().find(|row| row.lane == lane).map(|row| row.batch);
        let tx = faulty.submit(lane, known.or(last).unwrap_or_default(), work.to_vec()).unwrap();
        faulty.finish(tx).unwrap()
    }
    fn resolve(&mut self, lane: Lane, known: Batch) -> Result<Resolved, StoreError> {
        Ok(self.faulty().durable().resolve(lane, known))
    }
    fn trim_batches(&mut self, lane: Lane, released: Batch, awaited: &[Path]) -> Result<u64, CommitError> {
        self.change(|model| model.trim_batches(lane, released, awaited))
    }
}

impl Cluster for Shared {
    fn join(&mut self, join: &Join) -> Result<Joined, StoreError> {
        self.faulty().cluster().join(join)
    }
    fn heartbeat(&mut self, incarnation: Incarnation) -> Result<bool, StoreError> {
        self.faulty().cluster().heartbeat(incarnation)
    }
    fn nodes(&mut self) -> Result<Vec<NodeRow>, StoreError> {
        self.faulty().cluster().nodes()
    }
    fn view(&mut self) -> Result<ClusterView, StoreError> {
        self.faulty().cluster().view()
    }
    fn take_over_node(
        &mut self,
        dead: Incarnation,
        seen: Option<u64>,
        by: Incarnation,
        assign: &[Assignment],
        now: UnixMs,
    ) -> Result<Result<TakeOver, Closed>, StoreError> {
        self.faulty().cluster().take_over_node(dead, seen, by, assign, now)
    }
    fn claim(
        &mut self,
        by: Incarnation,
        claims: &[Claim],
        now: UnixMs,
    ) -> Result<Result<Vec<Moved>, Closed>, StoreError> {
        self.faulty().cluster().claim(by, claims, now)
    }
    fn move_shards(
        &mut self,
        from: Incarnation,
        moves: &[Claim],
        known: Batch,
        undelivered: &[Undelivered],
        now: UnixMs,
    ) -> Result<Vec<Moved>, StoreError> {
        self.faulty().cluster().move_shards(from, moves, known, undelivered, now)
    }
    fn hand_over(
        &mut self,
        me: Incarnation,
        assign: &[Assignment],
        undelivered: &[Undelivered],
        now: UnixMs,
    ) -> Result<Result<Vec<Moved>, Closed>, StoreError> {
        self.faulty().cluster().hand_over(me, assign, undelivered, now)
    }
    fn leave(&mut self, incarnation: Incarnation) -> Result<bool, StoreError> {
        self.faulty().cluster().leave(incarnation)
    }
    fn forget(&mut self, incarnation: Incarnation) -> Result<bool, StoreError> {
        self.faulty().cluster().forget(incarnation)
    }
}

struct FaultyFixture;

impl Fixture for FaultyFixture {
    type B = Shared;
    type C = Shared;
    fn open(&mut self) -> (Shared, Shared) {
        let store = Shared(Arc::new(Mutex::new(FaultyStore::default())));
        (store.clone(), store)
    }
}

#[test]
fn a_faulty_store_without_faults_conforms() {
    suite(&mut FaultyFixture);
}

const A: Incarnation = Incarnation(0xa);
const B: Incarnation = Incarnation(0xb);

/// Returns a store with two nodes, and one room that `A` owns.
fn two_nodes() -> (FaultyStore, [Lane; 2]) {
    let mut store = FaultyStore::default();
    let lanes = [A, B].map(|node| join(&mut store, node));
    let claim = [Claim { assignment: shard_to(A), expected_epoch: Epoch(0) }];
    assert_eq!(store.cluster().claim(A, &claim, NOW).unwrap().unwrap().len(), 1);
    let tx = store.submit(lanes[0], Batch(0), vec![work(EPOCH, Row::Room(room(1, "r@rooms.example")))]).unwrap();
    store.finish(tx).unwrap().unwrap();
    (store, lanes)
}

fn join(store: &mut FaultyStore, node: Incarnation) -> Lane {
    let join = Join { name: node.to_string().into(), incarnation: node, address: "here".into() };
    store.cluster().join(&join).unwrap().lane
}

fn shard_to(to: Incarnation) -> Assignment {
    Assignment { shard: Shard(1), to }
}

fn work(epoch: Epoch, row: Row) -> Work {
    let (write_id, room, shard) = (WriteId(0), RoomId(1), Shard(1));
    Work::Room(RoomWrite { write_id, room, shard, epoch, fresh: false, routed: None, rows: vec![row] })
}

fn log(epoch: Epoch, seq: u64) -> Vec<Work> {
    vec![work(epoch, Row::Log(message(seq)))]
}

fn stored(store: &FaultyStore) -> Vec<u64> {
    store.durable().page(RoomId(1), Seq(0), 99).iter().map(|row| row.seq.0).collect()
}

fn take_over(store: &mut FaultyStore) -> Epoch {
    match store.cluster().take_over_node(A, None, B, &[shard_to(B)], NOW).unwrap() {
        Ok(TakeOver::Done(moved)) => moved[0].epoch,
        other => panic!("{other:?}"),
    }
}

#[test]
fn crash_and_takeover_affect_only_the_dead_nodes_transactions() {
    for (commit_mask, expected) in [(0, vec![]), (1, vec![1])] {
        let (mut store, [old, new]) = two_nodes();
        let late = store.submit(old, Batch(1), log(EPOCH, 1)).unwrap();
        let other = store.submit(new, Batch(0), vec![]).unwrap();
        assert_eq!(store.in_flight_of(A).collect::<Vec<_>>(), [late]);
        assert_eq!(store.in_flight_of(B).collect::<Vec<_>>(), [other]);
        store.crash_of(A, commit_mask);
        let epoch = take_over(&mut store);
        assert_eq!(stored(&store), expected);
        assert_eq!(store.finish(late), None, "the crashed node gets no response");
        assert_eq!(store.finish(other), Some(Ok(Batch(1))), "the other node is unaffected");
        let tx = store.submit(new, Batch(1), log(epoch, expected.len() as u64 + 1)).unwrap();
        assert_eq!(store.finish(tx), Some(Ok(Batch(2))));
    }
}

#[test]
fn stale_owners_transaction_in_flight_is_fenced() {
    let (mut store, [old, _]) = two_nodes();
    let late = store.submit(old, Batch(1), log(EPOCH, 1)).unwrap();
    take_over(&mut store);
    assert_eq!(store.finish(late), Some(Err(CommitError::Fenced)));
    // Here the commit precedes the takeover, but its response is lost. The row is stored, and the old owner only learns
    // that it is fenced.
    let (mut store, [old, _]) = two_nodes();
    let late = store.submit(old, Batch(1), log(EPOCH, 1)).unwrap();
    store.finish_without_response(late).unwrap();
    take_over(&mut store);
    assert_eq!(store.unresolved_on(old), Some(late));
    assert_eq!(store.resolve(late), Some(Resolved::Fenced));
    assert_eq!((stored(&store), store.unresolved_on(old)), (vec![1], None));
}

#[test]
fn commit_in_flight_precedes_a_move_or_is_rejected() {
    for commit_first in [true, false] {
        let (mut store, [old, new]) = two_nodes();
        let tx = store.submit(old, Batch(1), log(EPOCH, 1)).unwrap();
        let early = commit_first.then(|| store.finish(tx).unwrap());
        let moved = store
            .cluster()
            .move_shards(A, &[Claim { assignment: shard_to(B), expected_epoch: EPOCH }], Batch(u64::MAX), &[], NOW)
            .unwrap();
        match early {
            Some(result) => assert_eq!(result, Ok(Batch(2))),
            None => assert!(matches!(store.finish(tx), Some(Err(CommitError::StaleEpoch { index: 0 })))),
        }
        let next = stored(&store).len() as u64 + 1;
        let tx = store.submit(new, Batch(0), log(moved[0].epoch, next)).unwrap();
        assert_eq!(store.finish(tx), Some(Ok(Batch(1))));
        assert_eq!(stored(&store).len() as u64, next);
    }
}

#[test]
fn lossy_failover_fences_only_nodes_that_lost_commits() {
    let (mut store, [one, two]) = two_nodes();
    let earlier = store.durable().clone();
    let commit = |store: &mut FaultyStore, seq| {
        let tx = store.submit(one, Batch(seq), log(EPOCH, seq)).unwrap();
        store.finish(tx).unwrap().unwrap()
    };
    assert_eq!((commit(&mut store, 1), commit(&mut store, 2)), (Batch(2), Batch(3)));
    let late: Vec<TxId> = [(one, Batch(3), log(EPOCH, 3)), (two, Batch(0), vec![])]
        .into_iter()
        .map(|(lane, known, work)| store.submit(lane, known, work).unwrap())
        .collect();
    store.fail_over(earlier);
    assert!(stored(&store).is_empty());
    assert_eq!((store.in_flight().next(), store.unresolved().collect::<Vec<_>>()), (None, late.clone()));
    assert_eq!(store.resolve(late[0]), Some(Resolved::Fenced), "a node that lost commits is fenced");
    assert_eq!(store.resolve(late[1]), Some(Resolved::NotDone), "a node that lost no commits continues");
    let tx = store.submit(two, Batch(0), vec![]).unwrap();
    assert_eq!(store.finish(tx), Some(Ok(Batch(1))));
    take_over(&mut store);
}

#[test]
fn each_injected_fault_disables_one_check() {
    let broken = |lane_fence_off, epoch_check_off| {
        let (mut store, lanes) = two_nodes();
        let mut model = store.durable().clone();
        model.inject_faults(FaultInjection { lane_fence_off, epoch_check_off });
        store.restore(model);
        (store, lanes)
    };
    let moved = |(mut store, [old, _]): (FaultyStore, [Lane; 2])| {
        store
            .cluster()
            .move_shards(A, &[Claim { assignment: shard_to(B), expected_epoch: EPOCH }], Batch(u64::MAX), &[], NOW)
            .unwrap();
        let tx = store.submit(old, Batch(1), log(EPOCH, 1)).unwrap();
        store.finish(tx).unwrap().is_ok()
    };
    let closed = |(mut store, [old, _]): (FaultyStore, [Lane; 2]), epoch: Epoch| {
        take_over(&mut store);
        let tx = store.submit(old, Batch(1), log(epoch, 1)).unwrap();
        let taken = store.finish_without_response(tx).is_some() && stored(&store) == [1];
        assert_eq!(store.resolve(tx), Some(if taken { Resolved::Done(Batch(2)) } else { Resolved::Fenced }));
        taken
    };
    let next = Epoch(EPOCH.0 + 1);
    assert_eq!(
        [moved(broken(false, false)), moved(broken(true, false)), moved(broken(false, true))],
        [false, false, true]
    );
    assert_eq!([closed(broken(false, false), next), closed(broken(false, true), next)], [false, false]);
    assert!(closed(broken(true, false), next));
    assert!(closed(broken(true, true), EPOCH), "both checks are disabled");
}
