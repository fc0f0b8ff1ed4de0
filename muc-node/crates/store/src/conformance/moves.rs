//! Conformance cases for planned changes of ownership: moving shards between live nodes, and handing over all shards at
//! shutdown.

use warren_model::{Batch, Epoch, Row, Shard, UnixMs};

use super::cluster::{A, B, C, assignment_to, claim, join_node, move_one, owner, state, write};
use super::rows::{ALL_KNOWN, EPOCH, NOW, message, room};
use crate::{Backend, Claim, Closed, Cluster, CommitError, Incarnation, Moved, NodeState, TakeOver};

pub(super) fn planned_move_invalidates_the_old_epoch(store: &mut dyn Backend, cluster: &mut dyn Cluster) {
    let from = join_node(cluster, "node-0", A).lane;
    let into = join_node(cluster, "node-1", B).lane;
    claim(cluster, A, &[(Shard(1), 0), (Shard(20), 0)]);
    write(store, from, EPOCH, vec![Row::Room(room(1, "r@rooms.example"))]).expect("commit");
    let epoch = move_one(cluster, Shard(1), A, B, EPOCH).expect("the shard moves");
    assert_eq!(epoch, Epoch(EPOCH.0 + 1));
    assert_eq!(owner(cluster, Shard(1)), (Some(B), epoch));
    let late = write(store, from, EPOCH, vec![Row::Log(message(1))]);
    assert!(matches!(late, Err(CommitError::StaleEpoch { index: 0 })), "{late:?}");
    write(store, into, epoch, vec![Row::Log(message(1))]).expect("commit");
    assert_eq!(store.commit(from, &[]), Ok(Batch(2)), "the lane stays open for the node's other shards");
    assert_eq!(move_one(cluster, Shard(1), A, B, EPOCH), None, "a repeated move does nothing");
    assert_eq!(move_one(cluster, Shard(1), B, A, EPOCH), None, "a move with a stale epoch does nothing");
    let back = move_one(cluster, Shard(1), B, A, epoch);
    assert_eq!(back, Some(Epoch(EPOCH.0 + 2)));
    let near = Shard(20);
    let claim = Claim { assignment: assignment_to(near, B), expected_epoch: EPOCH };
    let moved =
        cluster.move_shards(A, std::slice::from_ref(&claim), ALL_KNOWN, &[], UnixMs(NOW.0 + 9_999)).expect("move");
    assert_eq!(moved, [Moved { assignment: claim.assignment, epoch: Epoch(EPOCH.0 + 9) }]);
    assert_eq!(owner(cluster, near), (Some(B), Epoch(EPOCH.0 + 9)));
    assert_eq!(move_one(cluster, Shard(21), A, B, Epoch(0)), None);
}

pub(super) fn bulk_move_skips_invalid_requests(store: &mut dyn Backend, cluster: &mut dyn Cluster) {
    let from = join_node(cluster, "node-0", A).lane;
    let other = join_node(cluster, "node-1", B).lane;
    join_node(cluster, "node-2", C);
    let (near, far) = (Shard(20), Shard(21));
    let shards = [Shard(1), Shard(2), Shard(3), Shard(4), near, far];
    claim(cluster, A, &shards.map(|shard| (shard, 0)));
    claim(cluster, B, &[(Shard(9), 0)]);
    write(store, from, EPOCH, vec![Row::Room(room(1, "r@rooms.example"))]).expect("commit");
    let request = |shard: Shard, into: Incarnation, seen: Epoch| Claim {
        assignment: assignment_to(shard, into),
        expected_epoch: seen,
    };
    let requests = [
        request(far, B, EPOCH),
        request(Shard(3), C, EPOCH),
        // Invalid requests: another node's shard, unowned shards, a stale epoch and an unknown assignee.
        request(Shard(9), C, EPOCH),
        request(Shard(10), C, Epoch(0)),
        request(Shard(2), B, Epoch(EPOCH.0 - 1)),
        request(Shard(22), B, Epoch(0)),
        request(Shard(4), Incarnation(77), EPOCH),
        request(Shard(1), B, EPOCH),
    ];
    let before = cluster.view().expect("view");
    assert_eq!(cluster.move_shards(A, &[], ALL_KNOWN, &[], NOW).expect("move"), []);
    assert_eq!(
        cluster.move_shards(C, &requests, ALL_KNOWN, &[], NOW).expect("move"),
        [],
        "the node owns none of the shards"
    );
    assert_eq!(
        cluster.move_shards(Incarnation(77), &requests, ALL_KNOWN, &[], NOW).expect("move"),
        [],
        "an unknown node moves nothing"
    );
    assert_eq!(cluster.view().expect("view"), before);
    let moved = cluster.move_shards(A, &requests, ALL_KNOWN, &[], UnixMs(NOW.0 + 7_000)).expect("move");
    let epoch = Epoch(EPOCH.0 + 7);
    let expected = [0, 1, 7].map(|n: usize| Moved { assignment: requests[n].assignment, epoch });
    assert_eq!(moved, expected);
    assert_eq!([Shard(1), far].map(|shard| owner(cluster, shard)), [(Some(B), epoch); 2]);
    assert_eq!(owner(cluster, Shard(3)), (Some(C), epoch));
    assert_eq!([Shard(2), Shard(4), near].map(|shard| owner(cluster, shard)), [(Some(A), EPOCH); 3]);
    assert_eq!([Shard(9), Shard(10)].map(|shard| owner(cluster, shard)), [(Some(B), EPOCH), (None, Epoch(0))]);
    let late = write(store, from, EPOCH, vec![Row::Log(message(1))]);
    assert!(matches!(late, Err(CommitError::StaleEpoch { index: 0 })), "{late:?}");
    write(store, other, epoch, vec![Row::Log(message(1))]).expect("the new owner writes");
    assert_eq!(store.commit(from, &[]), Ok(Batch(2)), "the lane stays open for the node's other shards");
    assert_eq!(
        cluster.move_shards(A, &requests, ALL_KNOWN, &[], NOW).expect("move"),
        [],
        "a repeated move does nothing"
    );
    cluster.take_over_node(A, None, B, &[], NOW).expect("take over").expect("open");
    assert_eq!(
        cluster.move_shards(A, &[request(Shard(2), B, EPOCH)], ALL_KNOWN, &[], NOW).expect("move"),
        [],
        "a closed node moves nothing"
    );
}

pub(super) fn handover_reassigns_shards_and_closes_the_node(store: &mut dyn Backend, cluster: &mut dyn Cluster) {
    let old = join_node(cluster, "node-0", A).lane;
    let other = join_node(cluster, "node-1", B).lane;
    join_node(cluster, "node-2", C);
    cluster.leave(C).expect("leave");
    let near = Shard(20);
    claim(cluster, A, &[(Shard(1), 0), (Shard(2), 0), (Shard(3), 0), (Shard(4), 0), (near, 0)]);
    claim(cluster, B, &[(Shard(9), 0)]);
    write(store, old, EPOCH, vec![Row::Room(room(1, "r@rooms.example"))]).expect("commit");
    // The last three assignments are invalid: one is to the departing node itself, one is to a node that has left, and
    // one names another node's shard.
    let assign = [
        assignment_to(near, B),
        assignment_to(Shard(1), B),
        assignment_to(Shard(2), A),
        assignment_to(Shard(3), C),
        assignment_to(Shard(9), C),
    ];
    let moved = cluster.hand_over(A, &assign, &[], UnixMs(NOW.0 + 3_000)).expect("hand over").expect("open");
    let epoch = Epoch(EPOCH.0 + 3);
    assert_eq!(moved, [0, 1].map(|n: usize| Moved { assignment: assign[n], epoch }));
    assert_eq!(state(cluster, A), Some(NodeState::Gone), "the node left without a takeover");
    assert!(!cluster.heartbeat(A).expect("heartbeat"));
    assert_eq!([Shard(1), near].map(|shard| owner(cluster, shard)), [(Some(B), epoch); 2]);
    assert_eq!([Shard(2), Shard(3), Shard(4)].map(|shard| owner(cluster, shard)), [(None, EPOCH); 3]);
    assert_eq!(owner(cluster, Shard(9)), (Some(B), EPOCH));
    assert_eq!(store.commit(old, &[]), Err(CommitError::Fenced));
    write(store, other, epoch, vec![Row::Log(message(1))]).expect("the new owner writes");
    assert_eq!(cluster.hand_over(A, &assign, &[], NOW).expect("hand over"), Err(Closed), "a second handover fails");
    assert!(!cluster.leave(A).expect("leave"));
    let again = cluster.take_over_node(A, None, B, &[], NOW).expect("take over");
    assert_eq!(again, Ok(TakeOver::Already { by: None }), "there is nothing left to take");
    assert_eq!(claim(cluster, B, &[(Shard(2), EPOCH.0)]).len(), 1, "an unassigned shard can be claimed");
    store.trim_batches(other, Batch(u64::MAX), &[]).expect("trim");
    assert!(cluster.forget(A).expect("forget"));
}

pub(super) fn closed_node_cannot_hand_over(store: &mut dyn Backend, cluster: &mut dyn Cluster) {
    join_node(cluster, "node-0", A);
    let other = join_node(cluster, "node-1", B).lane;
    claim(cluster, A, &[(Shard(1), 0)]);
    // Restarting `node-0` as `C` fences its previous run `A`, but the shard stays assigned to `A`.
    let next = join_node(cluster, "node-0", C).lane;
    let before = cluster.view().expect("view");
    for node in [A, Incarnation(77)] {
        assert_eq!(cluster.hand_over(node, &[assignment_to(Shard(1), B)], &[], NOW).expect("hand over"), Err(Closed));
    }
    assert_eq!(cluster.view().expect("view"), before);
    assert_eq!([other, next].map(|lane| store.commit(lane, &[])), [Ok(Batch(1)), Ok(Batch(1))]);
    assert_eq!(
        cluster.hand_over(C, &[], &[], NOW).expect("hand over"),
        Ok(vec![]),
        "a node without shards can hand over"
    );
    assert_eq!(store.commit(next, &[]), Err(CommitError::Fenced));
    assert_eq!(owner(cluster, Shard(1)), (Some(A), EPOCH), "the shard was never taken over");
}

pub(super) fn node_that_takes_over_itself_loses_all_shards(store: &mut dyn Backend, cluster: &mut dyn Cluster) {
    let lane = join_node(cluster, "node-0", A).lane;
    join_node(cluster, "node-1", B);
    claim(cluster, A, &[(Shard(1), 0), (Shard(2), 0)]);
    let assign = [assignment_to(Shard(1), B), assignment_to(Shard(2), A)];
    let taken = cluster.take_over_node(A, None, A, &assign, NOW).expect("take over");
    let moved = Moved { assignment: assign[0], epoch: Epoch(EPOCH.0 + 1) };
    assert_eq!(taken, Ok(TakeOver::Done(vec![moved])));
    assert_eq!(state(cluster, A), Some(NodeState::Closed { by: A }));
    assert_eq!(owner(cluster, Shard(2)), (None, EPOCH));
    assert_eq!(store.commit(lane, &[]), Err(CommitError::Fenced));
    assert_eq!(cluster.take_over_node(A, None, A, &[], NOW).expect("take over"), Err(Closed));
}
