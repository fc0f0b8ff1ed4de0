//! The conformance suite for backends that support several nodes.

use warren_model::ids::SHARDS;
use warren_model::{Batch, Epoch, Lane, RoomId, RoomWrite, Row, Seq, Shard, UnixMs, WriteId};

use super::rows::{ALL, ALL_KNOWN, EPOCH, NOW, bare, message, room};
use super::{lost_commits, moves, undelivered};
use crate::types::next_epoch;
use crate::{
    Assignment, Backend, Claim, Closed, Cluster, CommitError, Incarnation, Join, Joined, Moved, NodeState, StoreError,
    TakeOver, Work,
};

/// Provides stores for the suite.
pub trait Fixture {
    /// The backend under test.
    type B: Backend;
    /// The backend's cluster operations.
    type C: Cluster;
    /// Opens a new, empty store.
    fn open(&mut self) -> (Self::B, Self::C);
}

/// Runs each case on its own store.
///
/// # Panics
///
/// If the backend violates the contract.
pub fn suite<F: Fixture>(fixture: &mut F) {
    let cases: [fn(&mut dyn Backend, &mut dyn Cluster); 18] = [
        nodes_join_and_leave,
        a_new_incarnation_closes_the_one_before,
        late_heartbeat_prevents_a_takeover,
        unowned_shard_is_claimed_once,
        new_owner_chooses_the_step_of_the_epoch,
        a_dead_node_is_taken_over_once,
        closed_node_cannot_take_over_or_claim,
        shards_are_never_assigned_to_a_closed_node,
        lost_commits::only_the_owner_can_write_to_a_shard,
        moves::planned_move_invalidates_the_old_epoch,
        moves::bulk_move_skips_invalid_requests,
        moves::handover_reassigns_shards_and_closes_the_node,
        moves::closed_node_cannot_hand_over,
        moves::node_that_takes_over_itself_loses_all_shards,
        undelivered::node_takeover_records_undelivered_positions,
        undelivered::planned_moves_record_the_reported_positions,
        store_switches_between_one_node_and_a_cluster,
        only_a_closed_node_without_shards_or_lanes_is_forgotten,
    ];
    for case in cases {
        let (mut store, mut cluster) = fixture.open();
        case(&mut store, &mut cluster);
    }
}

pub(super) const A: Incarnation = Incarnation(0xa);
pub(super) const B: Incarnation = Incarnation(0xb);
/// The highest incarnation whose epochs have no random step.
pub(super) const C: Incarnation = Incarnation(u128::MAX >> 28);

pub(super) fn join_node(cluster: &mut dyn Cluster, name: &str, incarnation: Incarnation) -> Joined {
    let join = Join { name: name.into(), incarnation, address: format!("{name}:7000").into() };
    cluster.join(&join).expect("join")
}

pub(super) fn assignment_to(shard: Shard, to: Incarnation) -> Assignment {
    Assignment { shard, to }
}

pub(super) fn claim(cluster: &mut dyn Cluster, by: Incarnation, shards: &[(Shard, u32)]) -> Vec<Moved> {
    let claims: Vec<_> = shards
        .iter()
        .map(|(shard, seen)| Claim { assignment: assignment_to(*shard, by), expected_epoch: Epoch(*seen) })
        .collect();
    cluster.claim(by, &claims, NOW).expect("claim").expect("open")
}

pub(super) fn move_one(
    cluster: &mut dyn Cluster,
    shard: Shard,
    from: Incarnation,
    into: Incarnation,
    seen: Epoch,
) -> Option<Epoch> {
    let claim = Claim { assignment: assignment_to(shard, into), expected_epoch: seen };
    let moved = cluster.move_shards(from, std::slice::from_ref(&claim), ALL_KNOWN, &[], NOW).expect("move");
    assert!(moved.iter().all(|moved| moved.assignment == claim.assignment) && moved.len() < 2, "{moved:?}");
    moved.first().map(|moved| moved.epoch)
}

pub(super) fn owner(cluster: &mut dyn Cluster, shard: Shard) -> (Option<Incarnation>, Epoch) {
    cluster.view().expect("view").shards[shard.0 as usize]
}

pub(super) fn state(cluster: &mut dyn Cluster, node: Incarnation) -> Option<NodeState> {
    cluster.nodes().expect("nodes").iter().find(|row| row.incarnation == node).map(|row| row.state)
}

pub(super) fn write(store: &mut dyn Backend, lane: Lane, epoch: Epoch, rows: Vec<Row>) -> Result<Batch, CommitError> {
    let (write_id, room, shard) = (WriteId(0), RoomId(1), Shard(1));
    store.commit(lane, &[Work::Room(RoomWrite { write_id, room, shard, epoch, fresh: false, routed: None, rows })])
}

fn nodes_join_and_leave(store: &mut dyn Backend, cluster: &mut dyn Cluster) {
    let empty = cluster.view().expect("view");
    assert!(empty.nodes.is_empty());
    assert_eq!(empty.shards.len(), SHARDS as usize);
    assert!(empty.shards.iter().all(|(owner, _)| owner.is_none()));
    let first = join_node(cluster, "node-0", C);
    let second = join_node(cluster, "node-1", A);
    assert_eq!(first.closed, []);
    let lanes = store.backlog().expect("backlog").lanes;
    let found: Vec<_> = lanes.iter().map(|row| (row.lane, row.incarnation, row.batch, row.open)).collect();
    assert_eq!(found, [(first.lane, C, Batch(0), true), (second.lane, A, Batch(0), true)]);
    assert!(
        cluster.heartbeat(C).expect("heartbeat")
            && cluster.heartbeat(C).expect("heartbeat")
            && cluster.heartbeat(A).expect("heartbeat")
    );
    assert!(!cluster.heartbeat(B).expect("heartbeat"), "an unknown node cannot send heartbeats");
    let nodes = cluster.nodes().expect("nodes");
    let actual: Vec<_> = nodes.iter().map(|p| (p.incarnation, &*p.name, &*p.address, p.heartbeat, p.state)).collect();
    let expected = [(A, "node-1", "node-1:7000", 1, NodeState::Open), (C, "node-0", "node-0:7000", 2, NodeState::Open)];
    assert_eq!(actual, expected);
    // Joining again, as a node does after a lost response, must return the same lane instead of opening a second one.
    let again = join_node(cluster, "node-0", C);
    assert_eq!(again.lane, first.lane);
    claim(cluster, C, &[(Shard(7), 0), (Shard(20), 0)]);
    assert!(cluster.leave(C).expect("leave") && !cluster.leave(C).expect("leave"));
    assert_eq!(state(cluster, C), Some(NodeState::Gone));
    assert!(!cluster.heartbeat(C).expect("heartbeat"));
    assert_eq!(owner(cluster, Shard(7)), (None, EPOCH), "the shard is unowned and keeps its epoch");
    assert_eq!(owner(cluster, Shard(20)), (None, EPOCH));
    assert_eq!(store.commit(first.lane, &[]), Err(CommitError::Fenced));
    assert_eq!(store.commit(second.lane, &[]), Ok(Batch(1)));
    let join = Join { name: "node-0".into(), incarnation: C, address: "x:1".into() };
    assert!(matches!(cluster.join(&join), Err(StoreError::Failed(_))), "a closed incarnation cannot rejoin");
}

fn a_new_incarnation_closes_the_one_before(store: &mut dyn Backend, cluster: &mut dyn Cluster) {
    let old = join_node(cluster, "node-0", A).lane;
    claim(cluster, A, &[(Shard(1), 0)]);
    let new = join_node(cluster, "node-0", B);
    assert_eq!(new.closed, [A]);
    assert_eq!(state(cluster, A), Some(NodeState::Closed { by: B }));
    assert_eq!(store.commit(old, &[]), Err(CommitError::Fenced));
    assert_eq!(owner(cluster, Shard(1)), (Some(A), EPOCH), "the shard stays assigned until a takeover");
    let taken = cluster.take_over_node(A, None, B, &[assignment_to(Shard(1), B)], NOW).expect("take over");
    let moved = Moved { assignment: assignment_to(Shard(1), B), epoch: Epoch(EPOCH.0 + 1) };
    assert_eq!(taken, Ok(TakeOver::Done(vec![moved])));
    let again = cluster.take_over_node(A, None, B, &[assignment_to(Shard(1), B)], NOW).expect("take over");
    assert_eq!(again, Ok(TakeOver::Already { by: Some(B) }));
    assert_eq!(owner(cluster, Shard(1)), (Some(B), Epoch(EPOCH.0 + 1)));
}

fn late_heartbeat_prevents_a_takeover(store: &mut dyn Backend, cluster: &mut dyn Cluster) {
    let lane = join_node(cluster, "node-0", A).lane;
    join_node(cluster, "node-1", B);
    claim(cluster, A, &[(Shard(1), 0)]);
    let seen = cluster.nodes().expect("nodes").iter().find(|node| node.incarnation == A).map(|node| node.heartbeat);
    assert!(cluster.heartbeat(A).expect("heartbeat"));
    let taken = cluster.take_over_node(A, seen, B, &[assignment_to(Shard(1), B)], NOW).expect("take over");
    assert_eq!(taken, Ok(TakeOver::Alive));
    assert_eq!((state(cluster, A), owner(cluster, Shard(1))), (Some(NodeState::Open), (Some(A), EPOCH)));
    assert!(cluster.heartbeat(A).expect("heartbeat"));
    write(store, lane, EPOCH, vec![Row::Room(room(1, "r@rooms.example"))]).expect("its lane is open");
    let taken = cluster
        .take_over_node(A, seen.map(|heartbeat| heartbeat + 2), B, &[assignment_to(Shard(1), B)], NOW)
        .expect("take over");
    assert!(matches!(taken, Ok(TakeOver::Done(moved)) if moved.len() == 1));
}

fn new_owner_chooses_the_step_of_the_epoch(_: &mut dyn Backend, cluster: &mut dyn Cluster) {
    let node = Incarnation(u128::MAX);
    join_node(cluster, "a", node);
    claim(cluster, node, &[(Shard(1), 0)]);
    let epoch = next_epoch(Epoch(0), NOW, node);
    assert!(epoch > EPOCH);
    assert_eq!(owner(cluster, Shard(1)), (Some(node), epoch));
}

fn unowned_shard_is_claimed_once(_: &mut dyn Backend, cluster: &mut dyn Cluster) {
    join_node(cluster, "node-0", A);
    join_node(cluster, "node-1", B);
    let shards = [(Shard(3), 0), (Shard(20), 0), (Shard(4095), 0), (Shard(23), 0)];
    let got = claim(cluster, A, &shards);
    let expected: Vec<_> =
        shards.iter().map(|(shard, _)| Moved { assignment: assignment_to(*shard, A), epoch: EPOCH }).collect();
    assert_eq!(got, expected);
    assert_eq!(claim(cluster, B, &shards), [], "the second claim fails");
    let seen: Vec<_> = shards.iter().map(|(shard, _)| (*shard, EPOCH.0)).collect();
    assert_eq!(claim(cluster, B, &seen), [], "an owned shard cannot be claimed with its current epoch");
    assert_eq!(owner(cluster, Shard(23)), (Some(A), EPOCH));
    assert_eq!(owner(cluster, Shard(4)), (None, Epoch(0)));
    cluster.leave(A).expect("leave");
    assert_eq!(claim(cluster, B, &shards), [], "a claim with a stale epoch fails");
    let late = [assignment_to(Shard(3), B), assignment_to(Shard(23), B)]
        .map(|assignment| Claim { assignment, expected_epoch: EPOCH });
    let got = cluster.claim(B, &late, UnixMs(0)).expect("claim").expect("open");
    assert_eq!(
        got.iter().map(|moved| moved.epoch.0).collect::<Vec<_>>(),
        [EPOCH.0 + 1; 2],
        "the epoch rises even if the clock goes back"
    );
}

fn a_dead_node_is_taken_over_once(store: &mut dyn Backend, cluster: &mut dyn Cluster) {
    let dead = join_node(cluster, "node-0", A).lane;
    let alive = join_node(cluster, "node-1", B).lane;
    join_node(cluster, "node-2", C);
    claim(cluster, A, &[(Shard(1), 0), (Shard(2), 0), (Shard(3), 0), (Shard(20), 0)]);
    claim(cluster, B, &[(Shard(9), 0)]);
    write(store, dead, EPOCH, vec![Row::Room(room(1, "r@rooms.example"))]).expect("commit");
    // The assignments include shard 9, which the dead node does not own.
    let assign = [
        assignment_to(Shard(2), C),
        assignment_to(Shard(9), C),
        assignment_to(Shard(20), B),
        assignment_to(Shard(1), B),
    ];
    let later = UnixMs(NOW.0 + 5_000);
    let taken = cluster.take_over_node(A, None, B, &assign, later).expect("take over").expect("open");
    let epoch = Epoch(EPOCH.0 + 5);
    let moved = |n: usize| Moved { assignment: assign[n], epoch };
    assert_eq!(taken, TakeOver::Done(vec![moved(0), moved(2), moved(3)]));
    assert_eq!(state(cluster, A), Some(NodeState::Closed { by: B }));
    assert!(!cluster.heartbeat(A).expect("heartbeat"));
    assert_eq!(owner(cluster, Shard(3)), (None, EPOCH), "an unassigned shard becomes unowned");
    assert_eq!(owner(cluster, Shard(9)), (Some(B), EPOCH));
    let late = write(store, dead, EPOCH, vec![Row::Log(message(1))]);
    assert_eq!(late, Err(CommitError::Fenced), "the dead node is fenced");
    write(store, alive, epoch, vec![Row::Log(message(1))]).expect("the new owner writes");
    for by in [B, C] {
        let again = cluster.take_over_node(A, None, by, &assign, later).expect("take over");
        assert_eq!(again, Ok(TakeOver::Already { by: Some(B) }));
    }
    let unknown = cluster.take_over_node(Incarnation(77), None, B, &[], later).expect("take over");
    assert_eq!(unknown, Ok(TakeOver::Already { by: None }));
    assert_eq!(store.page(RoomId(1), Seq(0), 9).expect("page").len(), 1);
}

fn closed_node_cannot_take_over_or_claim(store: &mut dyn Backend, cluster: &mut dyn Cluster) {
    join_node(cluster, "node-0", A);
    let other = join_node(cluster, "node-1", B).lane;
    claim(cluster, B, &[(Shard(1), 0)]);
    cluster.take_over_node(A, None, B, &[], NOW).expect("take over").expect("open");
    let before = cluster.view().expect("view");
    let claims = [Claim { assignment: assignment_to(Shard(2), A), expected_epoch: Epoch(0) }];
    for by in [A, C] {
        assert_eq!(
            cluster.take_over_node(B, None, by, &[assignment_to(Shard(1), by)], NOW).expect("take over"),
            Err(Closed)
        );
        assert_eq!(cluster.claim(by, &claims, NOW).expect("claim"), Err(Closed));
    }
    assert_eq!(cluster.view().expect("view"), before);
    assert_eq!(store.commit(other, &[]), Ok(Batch(1)), "the other node's lane is still open");
}

fn shards_are_never_assigned_to_a_closed_node(_: &mut dyn Backend, cluster: &mut dyn Cluster) {
    for (name, node) in [("node-0", A), ("node-1", B), ("node-2", C)] {
        join_node(cluster, name, node);
    }
    claim(cluster, A, &[(Shard(1), 0), (Shard(2), 0)]);
    cluster.leave(C).expect("leave");
    let taken = cluster
        .take_over_node(A, None, B, &[assignment_to(Shard(1), C), assignment_to(Shard(2), B)], NOW)
        .expect("take over");
    let moved = Moved { assignment: assignment_to(Shard(2), B), epoch: Epoch(EPOCH.0 + 1) };
    assert_eq!(taken, Ok(TakeOver::Done(vec![moved])));
    assert_eq!(owner(cluster, Shard(1)), (None, EPOCH));
    let claims = [Claim { assignment: assignment_to(Shard(1), C), expected_epoch: EPOCH }];
    assert_eq!(cluster.claim(B, &claims, NOW).expect("claim"), Ok(vec![]));
    let epoch = Epoch(EPOCH.0 + 1);
    assert_eq!(move_one(cluster, Shard(2), B, C, epoch), None);
    assert_eq!(move_one(cluster, Shard(2), B, Incarnation(77), epoch), None);
    assert_eq!(owner(cluster, Shard(2)), (Some(B), epoch));
}

fn store_switches_between_one_node_and_a_cluster(store: &mut dyn Backend, cluster: &mut dyn Cluster) {
    let alone = store.take_over(Incarnation(1), UnixMs(NOW.0 + 60_000)).expect("take_over");
    write(store, alone.lane, alone.epoch, vec![Row::Room(room(1, "r@rooms.example"))]).expect("commit");
    let lane = join_node(cluster, "node-0", A).lane;
    let late = write(store, alone.lane, alone.epoch, vec![Row::Log(message(1))]);
    assert_eq!(late, Err(CommitError::Fenced), "a join fences the sole owner");
    let got = claim(cluster, A, &[(Shard(1), 0), (Shard(20), 0)]);
    let epoch = got[0].epoch;
    assert!(
        got.iter().all(|moved| moved.epoch == Epoch(alone.epoch.0 + 1)),
        "shard epochs exceed the sole owner's: {got:?}"
    );
    write(store, lane, epoch, vec![Row::Log(message(1))]).expect("commit");
    join_node(cluster, "node-1", B);
    let epoch = move_one(cluster, Shard(1), A, B, epoch).expect("the shard moves");
    let alone = store.take_over(Incarnation(2), NOW).expect("take_over");
    assert_eq!(alone.epoch, Epoch(epoch.0 + 1), "the sole owner's epoch exceeds all shard epochs");
    assert_eq!(store.commit(lane, &[]), Err(CommitError::Fenced));
    assert_eq!([A, B].map(|node| state(cluster, node)), [Some(NodeState::Gone); 2]);
    assert_eq!(owner(cluster, Shard(1)), (None, epoch));
    write(store, alone.lane, alone.epoch, vec![Row::Log(message(2))]).expect("commit");
}

fn only_a_closed_node_without_shards_or_lanes_is_forgotten(store: &mut dyn Backend, cluster: &mut dyn Cluster) {
    let lane = join_node(cluster, "node-0", A).lane;
    let other = join_node(cluster, "node-1", B).lane;
    claim(cluster, A, &[(Shard(1), 0), (Shard(2), 0)]);
    write(store, lane, EPOCH, vec![Row::Room(room(1, "r@rooms.example")), Row::Log(message(1))]).expect("commit");
    let epoch = move_one(cluster, Shard(1), A, B, EPOCH).expect("the shard moves");
    let routed = |source| {
        let routed = Some(crate::Routed { source, n: 4 });
        let (write_id, room, shard) = (WriteId(0), RoomId(1), Shard(1));
        Work::Room(RoomWrite { write_id, room, shard, epoch, fresh: true, routed, rows: vec![] })
    };
    store.commit(other, &[routed(A), routed(B)]).expect("commit");
    assert!(!cluster.forget(A).expect("forget"), "the node is open");
    join_node(cluster, "node-0", C);
    assert!(!cluster.forget(A).expect("forget"), "the node owns a shard");
    cluster.take_over_node(A, None, B, &[], NOW).expect("take over").expect("open");
    let sources = |store: &mut dyn Backend| {
        let rows = store.load_room(&bare("r@rooms.example"), ALL).expect("load").expect("room");
        rows.routed.iter().map(|routed| routed.source).collect::<Vec<_>>()
    };
    assert!(!cluster.forget(A).expect("forget"), "the node still has a lane");
    assert_eq!(sources(store), [A, B]);
    store.trim_batches(other, Batch(u64::MAX), &[]).expect("trim");
    assert!(cluster.forget(A).expect("forget") && !cluster.forget(A).expect("forget"));
    assert_eq!(state(cluster, A), None);
    assert_eq!(sources(store), [B]);
}
