//! A model of the store's membership operations.

use std::collections::BTreeMap;

use warren_mesh::{Step, StepOutcome};
use warren_model::{Assignment, Claim, Epoch, Incarnation, NodeRow, NodeState, Owner, Shard};

/// The node rows and shard owners, updated according to the store's contract.
#[derive(Clone, Default)]
pub struct Table {
    /// The store has been rolled back at some point.
    pub rolled_back: bool,
    pub rows: BTreeMap<Incarnation, NodeRow>,
    pub shards: Vec<Owner>,
}

impl Table {
    pub fn join(&mut self, name: &str, incarnation: Incarnation) {
        self.rows.values_mut().filter(|row| &*row.name == name).for_each(|row| row.state = NodeState::Gone);
        let row =
            NodeRow { incarnation, name: name.into(), address: name.into(), heartbeat: 0, state: NodeState::Open };
        self.rows.insert(incarnation, row);
    }

    pub fn is_open(&self, node: Incarnation) -> bool {
        self.rows.get(&node).is_some_and(|row| row.state == NodeState::Open)
    }

    pub fn nodes(&self) -> Vec<NodeRow> {
        self.rows.values().cloned().collect()
    }

    pub fn row(&mut self, shard: Shard) -> &mut Owner {
        &mut self.shards[shard.0 as usize]
    }

    pub fn assign(&mut self, shard: Shard, to: Incarnation) {
        let row = self.row(shard);
        *row = (Some(to), Epoch(row.1.0 + 1));
    }

    pub fn execute(&mut self, by: Incarnation, step: &Step) -> StepOutcome {
        if !self.is_open(by) {
            return StepOutcome::Closed;
        }
        let mut changed = false;
        match step {
            Step::TakeOver { from, heartbeat, assign } => {
                let open = self.is_open(*from);
                assert!(
                    heartbeat.is_some() || !open || self.rolled_back,
                    "an unconditional takeover must target a closed node"
                );
                if open && heartbeat.is_some_and(|heartbeat| heartbeat != self.rows[from].heartbeat) {
                    return StepOutcome::Unchanged;
                }
                self.rows.entry(*from).and_modify(|row| row.state = NodeState::Gone);
                changed |= open;
                for Assignment { shard, to } in assign {
                    if self.row(*shard).0 == Some(*from) {
                        changed = true;
                        if self.is_open(*to) {
                            self.assign(*shard, *to);
                        } else {
                            self.row(*shard).0 = None;
                        }
                    }
                }
                let left = self.shards.iter_mut();
                left.filter(|row| row.0 == Some(*from)).for_each(|row| row.0 = None);
            }
            Step::Claim(claims) => {
                for Claim { assignment: Assignment { shard, to }, expected_epoch: seen } in claims {
                    let (owner, epoch) = *self.row(*shard);
                    if epoch == *seen && !owner.is_some_and(|owner| self.is_open(owner)) && self.is_open(*to) {
                        self.assign(*shard, *to);
                        changed = true;
                    }
                }
            }
            Step::Move(moves) => {
                for Claim { assignment: Assignment { shard, to }, expected_epoch: seen } in moves {
                    if *self.row(*shard) == (Some(by), *seen) && self.is_open(*to) {
                        self.assign(*shard, *to);
                    }
                }
            }
            Step::Forget(node) => {
                assert!(!self.is_open(*node));
                let owns = |row: &Owner| row.0 == Some(*node);
                assert!(!self.shards.iter().any(owns));
                changed = self.rows.remove(node).is_some();
            }
        }
        if changed { StepOutcome::Changed } else { StepOutcome::Unchanged }
    }
}
