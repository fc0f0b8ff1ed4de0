//! Removes configuration objects. To remove a room's object, the node that owns the room first *withdraws the
//! declaration*: it destroys the room, or lets the room continue without the object. The object is deleted once that is
//! durable. If a node crashes in between, the object still exists and the caller retries.

use std::collections::{BTreeMap, BTreeSet};

use jid::BareJid;
use warren_control::{Applied, Change, RoomDeletion};
use warren_model::{Address, BodySummary, Incarnation, ObjectName, Shard};

use super::calls::{CallHandler, Caller, Outcome};
use crate::Frame;

/// Tracks withdrawals. Before a room's configuration object is deleted, the room is *withdrawn*: it is destroyed, or
/// detached from the object so that it continues without one.
#[derive(Debug, Default)]
pub(super) struct Withdrawals {
    /// On the leader: the removals that wait for the room's owner to destroy or detach the room, by call id.
    waiting: BTreeMap<u64, Removal>,
    /// On a room's owner: each room that is being destroyed or detached, with the nodes and call ids that await the
    /// result.
    in_progress: BTreeMap<BareJid, Vec<(Incarnation, u64)>>,
}

/// A pending request to remove a room's configuration object.
#[derive(Debug)]
struct Removal {
    caller: Caller,
    name: ObjectName,
    uid: String,
    /// The node that owns the room, and so must destroy it or detach it from the object.
    owner: Incarnation,
}

impl CallHandler<'_> {
    /// Starts removing a configuration object. Only the leader, the node that decides configuration changes, may call
    /// this.
    pub(super) fn remove(&mut self, caller: Caller, name: ObjectName, uid: &str, deletion: RoomDeletion) {
        let Some(object) = self.config.registry.get(uid).filter(|object| object.name == name) else {
            return self.complete(caller, self.config.writes.outcome_if_absent(&name));
        };
        let Address::Room(jid) = &object.address else { return self.delete_object(caller, name, uid) };
        let Some(owner) = self.cluster.owner(Shard::of(jid)).node.filter(|node| self.cluster.is_reachable(*node))
        else {
            return self.complete(caller, Outcome::failed("the node that owns the room is unreachable: try again"));
        };
        let call = self.config.calls.next_id();
        self.config
            .withdrawals
            .waiting
            .insert(call, Removal { caller, name: name.clone(), uid: uid.to_owned(), owner });
        if owner == self.cluster.me() {
            self.withdraw(owner, call, uid, deletion);
        } else {
            let change = Change::Remove { name, uid: uid.to_owned(), deletion };
            self.cluster.send(owner, Frame::Call { call, change }, self.requests);
        }
    }

    /// Destroys a room that this node owns, or detaches it from the object `uid`. The node `from` gets the result when
    /// the change is durable.
    pub(super) fn withdraw(&mut self, from: Incarnation, call: u64, uid: &str, deletion: RoomDeletion) {
        match self.config.registry.get(uid).map(|object| (&object.address, &object.body)) {
            Some((Address::Room(jid), BodySummary::Room { destroy_on_delete, .. }))
                if self.host.owns(Shard::of(jid)) =>
            {
                self.config.withdrawals.in_progress.entry(jid.clone()).or_default().push((from, call));
                let destroy = *destroy_on_delete && deletion == RoomDeletion::AsDeclared;
                self.host.withdraw(jid.clone(), destroy, self.now);
            }
            _ => self.report_withdrawal(from, call, Outcome::failed("the room is moving to another node: try again")),
        }
    }

    /// Reports to the waiting nodes whether `room` was destroyed or detached from its configuration object (`done`), or
    /// whether the write failed.
    pub(crate) fn handle_withdrawn(&mut self, room: &BareJid, done: bool) {
        for (from, call) in self.config.withdrawals.in_progress.remove(room).unwrap_or_default() {
            let outcome = if done {
                Outcome::Done(Applied::Changed)
            } else {
                Outcome::failed("the room's removal could not be stored: try again")
            };
            self.report_withdrawal(from, call, outcome);
        }
    }

    /// Fails the pending removals of rooms in shards that this node has lost.
    pub(crate) fn abort_withdrawals(&mut self, lost: &BTreeSet<Shard>) {
        let aborted = self.config.withdrawals.in_progress.extract_if(.., |room, _| lost.contains(&Shard::of(room)));
        for (from, call) in aborted.flat_map(|(_, calls)| calls).collect::<Vec<_>>() {
            self.report_withdrawal(from, call, Outcome::failed("the room has moved to another node: try again"));
        }
    }

    /// Handles the loss of the connection to `node`. Fails the pending removals of rooms that `node` hosts. If `node`
    /// requested a removal from this node, it no longer gets the result.
    pub(super) fn abort_removals(&mut self, node: Incarnation) {
        let Withdrawals { waiting, in_progress } = &mut self.config.withdrawals;
        for calls in in_progress.values_mut() {
            calls.retain(|(from, _)| *from != node);
        }
        for (_, removal) in waiting.extract_if(.., |_, removal| removal.owner == node).collect::<Vec<_>>() {
            let outcome = Outcome::failed("lost the connection to the node that owns the room: try again");
            self.complete(removal.caller, outcome);
        }
    }

    /// Continues removing a room's configuration object after the node that hosts the room has responded. If that node
    /// destroyed the room or detached it from the object, deletes the object. Otherwise returns the failure to the
    /// requester.
    pub(super) fn finish_removal(&mut self, call: u64, outcome: Outcome) {
        let Some(Removal { caller, name, uid, .. }) = self.config.withdrawals.waiting.remove(&call) else { return };
        match outcome {
            Outcome::Done(_) => self.delete_object(caller, name, &uid),
            not_done => self.complete(caller, not_done),
        }
    }

    fn report_withdrawal(&mut self, leader: Incarnation, call: u64, outcome: Outcome) {
        if leader == self.cluster.me() {
            self.finish_removal(call, outcome);
        } else {
            self.complete(Caller::Remote(leader, call), outcome);
        }
    }

    fn delete_object(&mut self, caller: Caller, name: ObjectName, uid: &str) {
        let staged = self.config.writes.stage_remove(caller, name, uid, &mut self.config.registry);
        self.write_or_complete(caller, staged);
    }
}
