//! Property tests in which the model store loses commits while nodes keep running. The nodes are adversarial: they
//! never stop when fenced, and they keep writing to every shard that they ever owned, under each old ownership epoch.

use std::collections::{BTreeMap, BTreeSet};

use proptest::prelude::*;
use warren_model::{Batch, Epoch, Lane, RoomId, RoomWrite, Row, Seq, Shard, UnixMs, WriteId};
use warren_store::conformance::rows::{NOW, message, room};
use warren_store::{Assignment, Claim, FaultyStore, Incarnation, Join, Model, Moved, NodeState, TakeOver, Work};

const SHARDS: u32 = 2;
const NAMES: u8 = 3;

#[derive(Clone, Copy, Debug)]
enum Op {
    /// The node with this name starts or restarts.
    Join(u8),
    /// A node assigns an unowned shard: `(by, shard, to)`.
    Claim(usize, u32, usize),
    /// A node moves one of its shards: `(from, shard, to)`.
    Move(usize, u32, usize),
    /// A node fences another and reassigns its shards: `(dead, by, to)`.
    TakeOver(usize, usize, usize),
    /// A node hands over all its shards and leaves: `(from, to)`.
    HandOver(usize, usize),
    Leave(usize),
    Forget(usize),
    /// A node writes to a shard once for each ownership epoch in which it owned that shard.
    Write(usize, u32),
    /// The standby catches up with the primary.
    Replicate,
    /// The standby is promoted.
    FailOver,
}

fn op() -> impl Strategy<Value = Op> {
    let (node, shard) = (|| 0..8usize, || 0..SHARDS);
    prop_oneof![
        3 => (0..NAMES).prop_map(Op::Join),
        6 => (node(), shard(), node()).prop_map(|(by, shard, to)| Op::Claim(by, shard, to)),
        6 => (node(), shard(), node()).prop_map(|(from, shard, to)| Op::Move(from, shard, to)),
        2 => (node(), node(), node()).prop_map(|(dead, by, to)| Op::TakeOver(dead, by, to)),
        1 => (node(), node()).prop_map(|(me, to)| Op::HandOver(me, to)),
        1 => node().prop_map(Op::Leave),
        1 => node().prop_map(Op::Forget),
        20 => (node(), shard()).prop_map(|(node, shard)| Op::Write(node, shard)),
        3 => Just(Op::Replicate),
        2 => Just(Op::FailOver),
    ]
}

struct Node {
    me: Incarnation,
    lane: Lane,
    known: Batch,
    /// For each shard and epoch that the node ever owned, the last log position that the node knows of. Each shard has
    /// one room in this test.
    ownerships: BTreeMap<(Shard, Epoch), Seq>,
}

/// A commit that the store accepted.
#[derive(Clone, Copy, Debug)]
struct Commit {
    shard: Shard,
    epoch: Epoch,
    node: Incarnation,
}

#[derive(Default)]
struct World {
    store: FaultyStore,
    standby: Option<(Model, usize)>,
    nodes: Vec<Node>,
    seconds: u64,
    /// The commits that are still durable, in order.
    commits: Vec<Commit>,
    /// Every ownership that was ever granted, including those lost in a failover.
    granted: BTreeMap<(Shard, Epoch), Incarnation>,
    lanes: BTreeSet<Lane>,
    lost: usize,
    fenced: usize,
}

fn room_of(shard: Shard) -> RoomId {
    RoomId(u64::from(shard.0) + 1)
}

impl World {
    fn now(&self) -> UnixMs {
        UnixMs(NOW.0 + self.seconds * 1000)
    }

    fn node(&self, n: usize) -> Option<Incarnation> {
        Some(self.nodes[n.checked_rem(self.nodes.len())?].me)
    }

    fn durable(&mut self) -> Model {
        self.store.durable().clone()
    }

    /// Applies a cluster operation to the durable state.
    fn change<T>(&mut self, change: impl FnOnce(&mut Model, UnixMs) -> T) -> T {
        let (mut durable, now) = (self.durable(), self.now());
        let result = change(&mut durable, now);
        self.store.restore(durable);
        result
    }

    fn join(&mut self, name: u8) {
        let me = Incarnation(0xbeef_0000_0000_0000_0000 + self.nodes.len() as u128);
        let join = Join { name: format!("node-{name}").into(), incarnation: me, address: "here".into() };
        let joined = self.change(|model, _| model.join(&join)).unwrap();
        let lane = joined.lane;
        assert!(self.lanes.insert(lane), "lane {lane} is reused");
        self.nodes.push(Node { me, lane, known: Batch(0), ownerships: BTreeMap::new() });
    }

    /// Tells each new owner about its shard. As if it had loaded the shard's room, the owner notes where the room's log
    /// ends.
    fn notify_owners(&mut self, moved: &[Moved]) {
        for Moved { assignment, epoch } in moved {
            let shard = assignment.shard;
            let before = self.granted.insert((shard, *epoch), assignment.to);
            assert_eq!(before, None, "epoch {epoch} of shard {shard} is reused");
            let head =
                self.store.durable().page(room_of(shard), Seq(0), usize::MAX).last().map_or(Seq(0), |row| row.seq);
            let node = self.nodes.iter_mut().find(|node| node.me == assignment.to).unwrap();
            node.ownerships.insert((shard, *epoch), head);
        }
    }

    fn current_epoch(&self, shard: u32) -> Epoch {
        self.store.durable().view().shards[shard as usize].1
    }

    fn execute(&mut self, op: Op) -> Option<()> {
        self.seconds += 1;
        let claim =
            |shard: u32, to, seen| [Claim { assignment: Assignment { shard: Shard(shard), to }, expected_epoch: seen }];
        match op {
            Op::Join(name) => self.join(name),
            Op::Claim(by, shard, to) => {
                let (by, claims) = (self.node(by)?, claim(shard, self.node(to)?, self.current_epoch(shard)));
                let moved = self.change(|model, now| model.claim(by, &claims, now)).unwrap_or_default();
                self.notify_owners(&moved);
            }
            Op::Move(from, shard, to) => {
                let (from, moves) = (self.node(from)?, claim(shard, self.node(to)?, self.current_epoch(shard)));
                let moved = self.change(|model, now| model.move_shards(from, &moves, Batch(u64::MAX), &[], now));
                self.notify_owners(&moved);
            }
            Op::TakeOver(dead, by, to) => {
                let (dead, by, to) = (self.node(dead)?, self.node(by)?, self.node(to)?);
                let assign = [0, 1].map(|shard| Assignment { shard: Shard(shard), to });
                let done = self.change(|model, now| model.take_over_node(dead, None, by, &assign, now));
                if let Ok(TakeOver::Done(moved)) = done {
                    self.notify_owners(&moved);
                }
            }
            Op::HandOver(me, to) => {
                let (me, to) = (self.node(me)?, self.node(to)?);
                let assign = [0, 1].map(|shard| Assignment { shard: Shard(shard), to });
                let moved = self.change(|model, now| model.hand_over(me, &assign, &[], now)).unwrap_or_default();
                self.notify_owners(&moved);
            }
            Op::Leave(node) => {
                let node = self.node(node)?;
                self.change(|model, _| model.leave(node));
            }
            Op::Forget(node) => {
                let (node, lanes) = (self.node(node)?, self.store.durable().lanes());
                let open = lanes.iter().find(|row| row.open)?.lane;
                self.change(|model, _| model.trim_batches(open, Batch(u64::MAX), &[])).unwrap();
                self.change(|model, _| model.forget(node));
            }
            Op::Write(node, shard) => {
                let at = node.checked_rem(self.nodes.len())?;
                let epochs: Vec<_> = self.nodes[at].ownerships.keys().filter(|(s, _)| s.0 == shard).copied().collect();
                for (shard, epoch) in epochs {
                    self.write(at, shard, epoch);
                }
            }
            Op::Replicate => self.standby = Some((self.durable(), self.commits.len())),
            Op::FailOver => {
                let (earlier, taken) = self.standby.clone()?;
                self.store.fail_over(earlier);
                self.lost += self.commits.len() - taken;
                self.commits.truncate(taken);
            }
        }
        Some(())
    }

    fn write(&mut self, at: usize, shard: Shard, epoch: Epoch) {
        let node = &mut self.nodes[at];
        let next = node.ownerships[&(shard, epoch)].next();
        let mut rows = vec![Row::Log(message(next.0))];
        if next == Seq(1) {
            rows.insert(0, Row::Room(room(room_of(shard).0, &format!("r{shard}@rooms.example"))));
        }
        let (write_id, room) = (WriteId(0), room_of(shard));
        let work = Work::Room(RoomWrite { write_id, room, shard, epoch, fresh: false, routed: None, rows });
        let before = self.store.durable().view().shards[shard.0 as usize];
        let tx = self.store.submit(node.lane, node.known, vec![work]).unwrap();
        let Ok(batch) = self.store.finish(tx).unwrap() else {
            self.fenced += 1;
            return;
        };
        assert_eq!(batch.0, node.known.0 + 1);
        node.known = batch;
        node.ownerships.insert((shard, epoch), next);
        assert_eq!(before, (Some(node.me), epoch), "only its owner writes in a shard");
        let states = self.store.durable().nodes();
        let state = states.iter().find(|row| row.incarnation == node.me).map(|row| row.state);
        assert_eq!(state, Some(NodeState::Open));
        let node = node.me;
        let after = |old: &&Commit| old.shard == shard && (old.epoch > epoch || old.epoch == epoch && old.node != node);
        assert_eq!(
            self.commits.iter().find(after).map(|old| (old.node, old.epoch)),
            None,
            "{node} under {epoch} wrote after another owner"
        );
        self.commits.push(Commit { shard, epoch, node });
    }

    fn check(&self) {
        for shard in (0..SHARDS).map(Shard) {
            let log = self.store.durable().page(room_of(shard), Seq(0), usize::MAX);
            let durable = self.commits.iter().filter(|taken| taken.shard == shard).count();
            assert_eq!(log.len(), durable);
            assert!(log.iter().map(|row| row.seq.0).eq(1..=log.len() as u64), "a row follows a lost commit");
        }
    }
}

fn world(ops: &[Op]) -> World {
    let mut world = World::default();
    (0..NAMES).for_each(|name| world.join(name));
    for op in ops {
        world.execute(*op);
        world.check();
    }
    world
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 600, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn no_write_depends_on_a_lost_commit(ops in prop::collection::vec(op(), 1..120)) {
        world(&ops);
    }
}

#[test]
fn lost_join_and_lost_move_fence_their_nodes() {
    // After the last replication, node 3 joins, receives the shard of node 0 and writes to it. The failover loses these
    // commits. `Lane` ids contain a counter, so node 4 then gets the same counter value as node 3. Their ids must still
    // differ.
    let before = [Op::Claim(0, 0, 0), Op::Write(0, 0), Op::Replicate];
    let lost = [Op::Join(2), Op::Move(0, 0, 3), Op::Write(3, 0), Op::FailOver, Op::Join(2)];
    let world =
        world(&[&before[..], &lost, &[Op::Write(3, 0), Op::Move(0, 0, 4), Op::Write(3, 0), Op::Write(0, 0)]].concat());
    assert_eq!((world.commits.len(), world.lost, world.fenced), (1, 1, 3));
    assert!(world.lanes.len() == 5, "all nodes have distinct lanes");
}
