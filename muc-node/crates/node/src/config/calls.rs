//! Handles *calls*, which are requests to apply or remove a configuration object. Forwards each call to the leader
//! node, decides the calls there in order, and returns the results.

use std::collections::BTreeMap;
use std::time::Duration;

use warren_control::{Applied, Change, Refusal};
use warren_model::{Incarnation, Now, Object, QueryResult};
use warren_room::ReadId;
use warren_store::Work;

use super::ConfigState;
use super::review::{QueuedCall, ReviewQueue};
use crate::cluster::ClusterState;
use crate::host::RoomHost;
use crate::{Frame, Request};

/// How long a request to change the configuration waits for the leader node to become reachable. This is longer than a
/// failover takes.
const LEADER_TIMEOUT: Duration = Duration::from_secs(10);

/// The result of a call to apply or remove an object.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// The change is durable.
    Done(Applied),
    /// The change is invalid. Nothing was modified.
    Refused(Refusal),
    /// The change could not be checked or stored. Nothing was modified, and the call may be retried.
    Failed(String),
}

impl Outcome {
    pub(super) fn failed(reason: &str) -> Self {
        Self::Failed(reason.to_owned())
    }
}

/// The origin of a request to change the configuration, with the id that the caller gave the request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Caller {
    /// This node's own process, through [`crate::Input::Change`].
    Local(u64),
    /// Another node.
    Remote(Incarnation, u64),
}

/// The requests to apply or remove a configuration object that have not been decided yet.
#[derive(Debug, Default)]
pub(super) struct Calls {
    last_id: u64,
    /// The calls that this node has forwarded to the leader node. The key is the id that was sent to the leader. The
    /// value holds the leader and the id that the local caller chose.
    forwarded: BTreeMap<u64, (Incarnation, u64)>,
    /// Local calls that wait for a reachable leader, each with its deadline.
    awaiting_leader: Vec<(u64, Change, Duration)>,
    /// Calls that the leader holds back until it has reread the configuration objects from the store.
    awaiting_refresh: Vec<(Caller, Change)>,
    /// Calls that wait until the rooms that they configure have been read from the store.
    reviews: ReviewQueue,
}

impl Calls {
    /// Allocates an id for a call to another node.
    pub(super) fn next_id(&mut self) -> u64 {
        self.last_id += 1;
        self.last_id
    }
}

/// Borrows the parts of a node that are needed to apply or remove a configuration object. The methods for removals are
/// in [`super::remove`].
pub(crate) struct CallHandler<'a> {
    pub(super) config: &'a mut ConfigState,
    pub(super) cluster: &'a ClusterState,
    pub(super) host: &'a mut RoomHost,
    pub(super) requests: &'a mut Vec<Request>,
    pub(super) now: Now,
}

impl<'a> CallHandler<'a> {
    pub(crate) fn new(
        config: &'a mut ConfigState,
        cluster: &'a ClusterState,
        host: &'a mut RoomHost,
        requests: &'a mut Vec<Request>,
        now: Now,
    ) -> Self {
        Self { config, cluster, host, requests, now }
    }

    /// Handles a request to change the configuration that was made on this node. `call` is the caller's id for it.
    pub(crate) fn submit(&mut self, call: u64, change: Change) {
        self.submit_until(call, change, self.now.mono + LEADER_TIMEOUT);
    }

    /// Handles a configuration change that was requested on this node. The leader node validates and stores all
    /// changes, so any other node forwards the change. If no leader is reachable, the change waits, at most until the
    /// deadline `until`.
    fn submit_until(&mut self, call: u64, change: Change, until: Duration) {
        match self.cluster.leader() {
            Some(leader) if leader == self.cluster.me() => self.decide(Caller::Local(call), change),
            Some(leader) if self.cluster.is_connected(leader) => {
                let id = self.config.calls.next_id();
                self.config.calls.forwarded.insert(id, (leader, call));
                self.cluster.send(leader, Frame::Call { call: id, change }, self.requests);
            }
            _ => self.config.calls.awaiting_leader.push((call, change, until)),
        }
    }

    /// Retries the calls that wait for a leader, and fails those that have timed out.
    pub(crate) fn retry(&mut self) {
        for (call, change, until) in std::mem::take(&mut self.config.calls.awaiting_leader) {
            if until > self.now.mono {
                self.submit_until(call, change, until);
            } else {
                self.complete(Caller::Local(call), Outcome::failed("the leader node is unreachable: try again"));
            }
        }
    }

    /// Handles a request from another node. If this node is the leader, the request is a forwarded configuration
    /// change. Otherwise the leader has sent it because it is removing a FederatedRoom object. This node must then
    /// destroy the room or detach it from the object.
    pub(crate) fn handle_remote_call(&mut self, from: Incarnation, call: u64, change: Change) {
        if self.cluster.is_leader() {
            self.decide(Caller::Remote(from, call), change);
        } else if let Change::Remove { uid, deletion, .. } = &change
            && self.cluster.leader() == Some(from)
        {
            self.withdraw(from, call, uid, *deletion);
        } else {
            self.complete(Caller::Remote(from, call), Outcome::failed("the leader node has changed: try again"));
        }
    }

    /// Handles the result of a request to another node. Either the leader has decided a forwarded configuration change,
    /// or a room's owner has destroyed or detached a room whose FederatedRoom object is being removed.
    pub(crate) fn handle_result(&mut self, call: u64, outcome: Outcome) {
        match self.config.calls.forwarded.remove(&call) {
            Some((_, call)) => self.complete(Caller::Local(call), outcome),
            None => self.finish_removal(call, outcome),
        }
    }

    /// Handles the loss of the connection to `node`. Fails the requests that this node sent to it, drops the requests
    /// that came from it, and stops waiting for its status reports.
    pub(crate) fn handle_disconnected(&mut self, node: Incarnation) {
        for (_, (_, call)) in self.config.calls.forwarded.extract_if(.., |_, (leader, _)| *leader == node) {
            let outcome = Outcome::failed("lost the connection to the leader node before it responded: try again");
            self.requests.push(Request::CallResult { call, outcome });
        }
        self.abort_removals(node);
        let from_node = |caller: &Caller| matches!(caller, Caller::Remote(from, _) if *from == node);
        self.config.calls.awaiting_refresh.retain(|(caller, _)| !from_node(caller));
        self.config.reports.abort(node);
    }

    /// Handles the result of reading a room from the store. A queued configuration change waits for this result,
    /// because the change must be checked against the room's current settings.
    pub(crate) fn handle_review_read(&mut self, read: ReadId, result: Result<QueryResult, String>) {
        self.config.calls.reviews.answer(read, result);
        self.decide_reviewed();
    }

    /// Resubmits the calls that were held back while the configuration objects were reread from the store.
    pub(super) fn resume_after_refresh(&mut self) {
        for (caller, change) in std::mem::take(&mut self.config.calls.awaiting_refresh) {
            self.resubmit(caller, change);
        }
    }

    /// Returns the result of a call to its caller.
    pub(super) fn complete(&mut self, caller: Caller, outcome: Outcome) {
        match caller {
            Caller::Local(call) => self.requests.push(Request::CallResult { call, outcome }),
            Caller::Remote(node, call) => self.cluster.send(node, Frame::CallResult { call, outcome }, self.requests),
        }
    }

    /// Submits the store write for a configuration change. If `staged` holds an outcome instead, there is nothing to
    /// write, and the caller gets that outcome.
    pub(super) fn write_or_complete(&mut self, caller: Caller, staged: Result<Work, Outcome>) {
        match staged {
            Ok(work) => self.requests.push(Request::Write(work)),
            Err(outcome) => self.complete(caller, outcome),
        }
    }

    fn decide(&mut self, caller: Caller, change: Change) {
        if self.config.refresh.is_active() {
            // The configuration objects are being reread from the store. Until that read finishes, this node may lack
            // changes that the previous leader committed.
            return self.config.calls.awaiting_refresh.push((caller, change));
        }
        self.config.calls.reviews.push(caller, change);
        self.decide_reviewed();
    }

    fn decide_reviewed(&mut self) {
        while let Some(QueuedCall { caller, change, stored, .. }) = self.config.calls.reviews.poll(self.requests) {
            match (change, stored.transpose()) {
                // While the room was being read, this node lost the leadership or started rereading the configuration
                // objects.
                (change, _) if !self.cluster.is_leader() || self.config.refresh.is_active() => {
                    self.resubmit(caller, change);
                }
                (_, Err(error)) => self.complete(caller, Outcome::Failed(format!("the room cannot be read: {error}"))),
                (Change::Apply(object), Ok(stored)) => self.apply(caller, object, None, stored.as_ref()),
                (Change::Replace { predecessor, object }, Ok(stored)) => {
                    self.apply(caller, object, Some(predecessor), stored.as_ref());
                }
                (Change::Remove { name, uid, deletion }, _) => self.remove(caller, name, &uid, deletion),
            }
        }
    }

    fn apply(
        &mut self,
        caller: Caller,
        object: Box<Object>,
        predecessor: Option<String>,
        stored: Option<&QueryResult>,
    ) {
        let ConfigState { registry, site, writes, .. } = &mut *self.config;
        let staged = writes.stage_apply(caller, object, predecessor, stored, &site.domain, registry);
        self.write_or_complete(caller, staged);
    }

    fn resubmit(&mut self, caller: Caller, change: Change) {
        match caller {
            Caller::Local(call) => self.submit(call, change),
            Caller::Remote(from, call) => self.handle_remote_call(from, call, change),
        }
    }
}
