//! Cluster operations on the in-memory model. Each takes effect immediately, because no commit is ever in flight here.

use std::sync::Arc;

use warren_model::ids::SHARDS;
use warren_model::{Batch, Epoch, Lane, Shard, Undelivered, UnixMs};

use super::Model;
use crate::types::{lane_after, next_epoch};
use crate::{
    Assignment, Claim, Closed, Cluster, ClusterView, Incarnation, Join, Joined, LaneRow, Moved, NodeRow, NodeState,
    StoreError, TakeOver,
};

/// Cluster operations.
impl Model {
    /// See [`Cluster::join`].
    pub fn join(&mut self, join: &Join) -> Result<Joined, StoreError> {
        if self.nodes.contains_key(&join.incarnation) {
            let lane = self.lanes.values().find(|lane| lane.open && lane.incarnation == join.incarnation);
            let closed = || StoreError::Failed(format!("incarnation {} has been closed", join.incarnation));
            return Ok(Joined { lane: lane.ok_or_else(closed)?.lane, closed: Vec::new() });
        }
        let before = self.nodes.values().filter(|node| node.name == join.name && node.state == NodeState::Open);
        let closed: Vec<Incarnation> = before.map(|node| node.incarnation).collect();
        for node in &closed {
            self.close(*node, NodeState::Closed { by: join.incarnation });
        }
        // A standalone node may own the whole store. It has no entry in `nodes`, so fence every writer that is not
        // listed there.
        let nodes = &self.nodes;
        for lane in self.lanes.values_mut().filter(|lane| !nodes.contains_key(&lane.incarnation)) {
            lane.open = false;
        }
        self.record_undelivered_from_batches();
        let lane = lane_after(self.last_lane.0, join.incarnation);
        self.last_lane = lane;
        let row = LaneRow { lane, incarnation: join.incarnation, epoch: Epoch(0), batch: Batch(0), open: true };
        self.lanes.insert(lane, row);
        let row = NodeRow {
            incarnation: join.incarnation,
            name: join.name.clone(),
            address: join.address.clone(),
            heartbeat: 0,
            state: NodeState::Open,
        };
        self.nodes.insert(join.incarnation, row);
        Ok(Joined { lane, closed })
    }

    /// See [`Cluster::heartbeat`].
    pub fn heartbeat(&mut self, incarnation: Incarnation) -> bool {
        let node = self.nodes.get_mut(&incarnation).filter(|node| node.state == NodeState::Open);
        node.map(|node| node.heartbeat += 1).is_some()
    }

    /// See [`Cluster::nodes`].
    pub fn nodes(&self) -> Vec<NodeRow> {
        self.nodes.values().cloned().collect()
    }

    /// See [`Cluster::view`].
    pub fn view(&self) -> ClusterView {
        let shards = (0..SHARDS).map(|shard| self.shards.get(&Shard(shard)).copied().unwrap_or_default());
        ClusterView { nodes: self.nodes(), shards: shards.collect() }
    }

    /// See [`Cluster::take_over_node`].
    pub fn take_over_node(
        &mut self,
        dead: Incarnation,
        seen: Option<u64>,
        by: Incarnation,
        assign: &[Assignment],
        now: UnixMs,
    ) -> Result<TakeOver, Closed> {
        self.is_open(by).then_some(()).ok_or(Closed)?;
        let (state, heartbeat) =
            self.nodes.get(&dead).map_or((NodeState::Gone, 0), |node| (node.state, node.heartbeat));
        if state == NodeState::Open && seen.is_some_and(|seen| seen != heartbeat) {
            return Ok(TakeOver::Alive);
        }
        let owns = self.shards.values().any(|(owner, _)| *owner == Some(dead));
        if state != NodeState::Open && !owns {
            let by = if let NodeState::Closed { by } = state { Some(by) } else { None };
            return Ok(TakeOver::Already { by });
        }
        if state == NodeState::Open {
            self.close(dead, NodeState::Closed { by });
        }
        Ok(TakeOver::Done(self.reassign_shards(dead, assign, now)))
    }

    /// See [`Cluster::claim`].
    pub fn claim(&mut self, by: Incarnation, claims: &[Claim], now: UnixMs) -> Result<Vec<Moved>, Closed> {
        self.is_open(by).then_some(()).ok_or(Closed)?;
        let mut moved = Vec::new();
        for Claim { assignment, expected_epoch: seen } in claims {
            let (owner, epoch) = self.shards.get(&assignment.shard).copied().unwrap_or_default();
            if epoch == *seen && !owner.is_some_and(|owner| self.is_open(owner)) && self.is_open(assignment.to) {
                moved.push(self.assign_shard(assignment, now));
            }
        }
        Ok(moved)
    }

    /// See [`Cluster::move_shards`].
    pub fn move_shards(
        &mut self,
        from: Incarnation,
        moves: &[Claim],
        known: Batch,
        undelivered: &[Undelivered],
        now: UnixMs,
    ) -> Vec<Moved> {
        let mut moved = Vec::new();
        for Claim { assignment, expected_epoch: seen } in moves {
            let owned = self.shards.get(&assignment.shard) == Some(&(Some(from), *seen));
            let late = self.has_logged_since(from, known, assignment.shard);
            if owned && !late && self.is_open(from) && self.is_open(assignment.to) {
                moved.push(self.assign_shard(assignment, now));
            }
        }
        self.record_undelivered(undelivered, |shard| moved.iter().any(|moved| moved.assignment.shard == shard));
        moved
    }

    fn has_logged_since(&self, writer: Incarnation, known: Batch, shard: Shard) -> bool {
        let is_own_lane = |lane: &Lane| self.lanes.get(lane).is_some_and(|row| row.open && row.incarnation == writer);
        let since = self.batches.iter().filter(|((lane, batch), _)| *batch > known && is_own_lane(lane));
        since
            .flat_map(|(_, spans)| spans)
            .any(|span| self.rooms.get(&span.room).is_some_and(|room| room.shard == shard))
    }

    /// See [`Cluster::hand_over`].
    pub fn hand_over(
        &mut self,
        me: Incarnation,
        assign: &[Assignment],
        undelivered: &[Undelivered],
        now: UnixMs,
    ) -> Result<Vec<Moved>, Closed> {
        self.is_open(me).then_some(()).ok_or(Closed)?;
        // `batches` lists the log ranges of each commit, and `close` would use it to estimate which entries are
        // undelivered. The departing node has reported the exact positions in `undelivered`, so drop its ranges first.
        let lanes = &self.lanes;
        self.batches.retain(|(lane, _), _| lanes.get(lane).is_none_or(|lane| lane.incarnation != me));
        self.record_undelivered(undelivered, |_| true);
        self.close(me, NodeState::Gone);
        Ok(self.reassign_shards(me, assign, now))
    }

    /// See [`Cluster::leave`].
    pub fn leave(&mut self, incarnation: Incarnation) -> bool {
        let open = self.is_open(incarnation);
        if open {
            self.close(incarnation, NodeState::Gone);
            self.release(incarnation);
        }
        open
    }

    /// See [`Cluster::forget`].
    pub fn forget(&mut self, incarnation: Incarnation) -> bool {
        let owns = self.shards.values().any(|(owner, _)| *owner == Some(incarnation));
        let has_lane = self.lanes.values().any(|lane| lane.incarnation == incarnation);
        if owns || has_lane || self.is_open(incarnation) || self.nodes.remove(&incarnation).is_none() {
            return false;
        }
        for room in self.rooms.values_mut().filter(|room| room.routed.contains_key(&incarnation)) {
            Arc::make_mut(room).routed.remove(&incarnation);
        }
        true
    }

    fn is_open(&self, incarnation: Incarnation) -> bool {
        self.nodes.get(&incarnation).is_some_and(|node| node.state == NodeState::Open)
    }

    fn close(&mut self, incarnation: Incarnation, state: NodeState) {
        for lane in self.lanes.values_mut().filter(|lane| lane.incarnation == incarnation) {
            lane.open = false;
        }
        self.record_undelivered_from_batches();
        if let Some(node) = self.nodes.get_mut(&incarnation) {
            node.state = state;
        }
    }

    /// Reassigns the shards of a node that was fenced or has left. A shard becomes unowned unless `assign` gives it to
    /// a live node.
    fn reassign_shards(&mut self, from: Incarnation, assign: &[Assignment], now: UnixMs) -> Vec<Moved> {
        let mut moved = Vec::new();
        for assignment in assign {
            let owned = self.shards.get(&assignment.shard).is_some_and(|(owner, _)| *owner == Some(from));
            if owned && self.is_open(assignment.to) {
                moved.push(self.assign_shard(assignment, now));
            }
        }
        self.release(from);
        moved
    }

    /// Leaves the node's remaining shards unowned.
    fn release(&mut self, incarnation: Incarnation) {
        for (owner, _) in self.shards.values_mut().filter(|(owner, _)| *owner == Some(incarnation)) {
            *owner = None;
        }
    }

    fn assign_shard(&mut self, assignment: &Assignment, now: UnixMs) -> Moved {
        let floor = self.epoch;
        let (owner, epoch) = self.shards.entry(assignment.shard).or_default();
        // The new ownership epoch must also exceed `floor`, the epoch of the last standalone node that owned the whole
        // store.
        *epoch = next_epoch((*epoch).max(floor), now, assignment.to);
        *owner = Some(assignment.to);
        Moved { assignment: *assignment, epoch: *epoch }
    }
}

/// Implements [`Cluster`] by delegating to the inherent methods of the [`Model`] that `$model` evaluates to.
macro_rules! cluster {
    ($type:ty, |$self:ident| $model:expr) => {
        impl Cluster for $type {
            fn join(&mut $self, join: &Join) -> Result<Joined, StoreError> {
                Model::join(&mut $model, join)
            }
            fn heartbeat(&mut $self, incarnation: Incarnation) -> Result<bool, StoreError> {
                Ok(Model::heartbeat(&mut $model, incarnation))
            }
            fn nodes(&mut $self) -> Result<Vec<NodeRow>, StoreError> {
                Ok(Model::nodes(&$model))
            }
            fn view(&mut $self) -> Result<ClusterView, StoreError> {
                Ok(Model::view(&$model))
            }
            fn take_over_node(
                &mut $self,
                dead: Incarnation,
                seen: Option<u64>,
                by: Incarnation,
                assign: &[Assignment],
                now: UnixMs,
            ) -> Result<Result<TakeOver, Closed>, StoreError> {
                Ok(Model::take_over_node(&mut $model, dead, seen, by, assign, now))
            }
            fn claim(
                &mut $self,
                by: Incarnation,
                claims: &[Claim],
                now: UnixMs,
            ) -> Result<Result<Vec<Moved>, Closed>, StoreError> {
                Ok(Model::claim(&mut $model, by, claims, now))
            }
            fn move_shards(
                &mut $self,
                from: Incarnation,
                moves: &[Claim],
                known: Batch,
                undelivered: &[Undelivered],
                now: UnixMs,
            ) -> Result<Vec<Moved>, StoreError> {
                Ok(Model::move_shards(&mut $model, from, moves, known, undelivered, now))
            }
            fn hand_over(
                &mut $self,
                me: Incarnation,
                assign: &[Assignment],
                undelivered: &[Undelivered],
                now: UnixMs,
            ) -> Result<Result<Vec<Moved>, Closed>, StoreError> {
                Ok(Model::hand_over(&mut $model, me, assign, undelivered, now))
            }
            fn leave(&mut $self, incarnation: Incarnation) -> Result<bool, StoreError> {
                Ok(Model::leave(&mut $model, incarnation))
            }
            fn forget(&mut $self, incarnation: Incarnation) -> Result<bool, StoreError> {
                Ok(Model::forget(&mut $model, incarnation))
            }
        }
    };
}

cluster!(Model, |self| *self);
cluster!(crate::Memory, |self| *self.model());
