//! Updates the node's rooms, routing and configuration when a shard changes its owner, or when another node connects or
//! disconnects.

use std::collections::BTreeSet;

use warren_model::ids::SHARDS;
use warren_model::{ClusterView, Epoch, Incarnation, NodeRow, NodeState, Now, Query, Shard};
use warren_store::Moved;

use super::{ClusterState, Entry, Frame, Owner};
use crate::host::RoomHost;
use crate::io::READ_OCCUPIED;
use crate::{Node, Request, inbound, link};

/// Why the ownership table has changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Cause {
    /// This node has handed some of its shards over to other nodes.
    OwnMove,
    /// The store or another node has reported the change.
    Report,
}

/// Applies the list of nodes and shard owners that was read from the store.
pub(crate) fn handle_view(node: &mut Node, view: &ClusterView, now: Now) {
    let mut closed = view.nodes.iter().filter(|other| matches!(other.state, NodeState::Closed { .. }));
    let member_died = closed.any(|other| node.cluster.is_member(other.incarnation));
    let before = node.cluster.table.shards().to_vec();
    if view.nodes.iter().any(|other| has_vanished_with_input(node, other, view)) {
        node.lost_input.handle_vanished_node(now);
    }
    node.cluster.merge_view(view);
    node.router.forget_former_members(&node.cluster);
    node.direct.handle_view(view, &node.cluster, &node.host, now.mono);
    reconcile(node, &before, Cause::Report, now);
    if member_died {
        // A former leader may have committed changes until its lane was closed, and their broadcast may be lost.
        node.config.refresh(&mut node.requests);
        if node.config.uses_s2s() {
            node.egress.node_lost(now);
        }
    }
}

/// Whether `other` was a member that servers wrote to, and has been taken over without a sign that its process ended.
fn has_vanished_with_input(node: &Node, other: &NodeRow, view: &ClusterView) -> bool {
    let NodeState::Closed { by } = other.state else { return false };
    let cluster = &node.cluster;
    if !cluster.is_member(other.incarnation) || cluster.not_listening.contains(&other.incarnation) {
        return false;
    }
    let has_restarted = view.nodes.iter().any(|closer| closer.incarnation == by && closer.name == other.name);
    // In component mode, the node that hosts the rooms has the only connection.
    let had_connections = node.config.uses_s2s() || cluster.leader() == Some(other.incarnation);
    had_connections && !has_restarted
}

/// Merges the shard assignments that another node has sent into the ownership table.
pub(crate) fn handle_entries(node: &mut Node, entries: &[Entry], now: Now) {
    merge(node, entries, Cause::Report, now);
}

/// Records that this node has handed shards over to other nodes, and broadcasts the new owners.
pub(crate) fn handle_moved(node: &mut Node, moved: &[Moved], now: Now) {
    let entry =
        |moved: &Moved| Entry { shard: moved.assignment.shard, owner: Some(moved.assignment.to), epoch: moved.epoch };
    let entries: Vec<Entry> = moved.iter().map(entry).collect();
    node.cluster.broadcast(&Frame::Shards(entries.clone()), &mut node.requests);
    merge(node, &entries, Cause::OwnMove, now);
}

/// Handles a write that the store rejected because the shard has a newer owner. This happens if this node gave up on
/// moving the shard away, but the store committed the move anyway. Stanzas that other nodes forwarded for the shard are
/// not lost: those nodes keep them until they are acknowledged, and resend them to the new owner.
pub(crate) fn handle_stale_epoch(node: &mut Node, shard: Shard, now: Now) {
    tracing::warn!(%shard, "lost a shard unexpectedly: the store has a newer epoch");
    // Treat the shard as unowned until its owner has been read from the store.
    let epoch = node.cluster.owner(shard).epoch;
    node.cluster.table.merge(&Entry { shard, owner: None, epoch });
    forget_shards(node, &BTreeSet::from([shard]), now);
    node.cluster.request_view(&mut node.requests);
}

/// Handles a new connection to the node `other`. Resends the unacknowledged stanzas for the shards that `other` owns,
/// and retries the configuration changes that are waiting to be forwarded.
pub(crate) fn handle_connected(node: &mut Node, other: Incarnation, now: Now) {
    node.cluster.add_session(other, &mut node.requests);
    // A restarted node takes over its predecessor's rooms, and pings their domains, before it has any connection.
    node.egress.repeat_opening_pings(now);
    node.direct.handle_connected(other, &node.cluster, now.mono, &mut node.requests);
    node.requests.extend(Frame::latencies(&node.egress.latencies()).map(|frame| Request::Frame(other, frame)));
    let owned: BTreeSet<Shard> =
        (0..SHARDS).map(Shard).filter(|shard| node.cluster.owner(*shard).node == Some(other)).collect();
    inbound::resend(node, |shard| owned.contains(&shard), now);
    if node.cluster.leader() == Some(other) {
        node.config.refresh(&mut node.requests);
    }
    node.calls(now).retry();
}

/// Handles the sizes of another node's rooms. The leader sends the first ones when it opens its end of the session. It
/// has not broadcast the configuration changes before that, which may be later than this node's own refresh.
pub(crate) fn handle_room_sizes(node: &mut Node, from: Incarnation, sizes: super::RoomSizes) {
    if node.cluster.set_room_sizes(from, sizes) && node.cluster.leader() == Some(from) {
        node.config.refresh(&mut node.requests);
    }
}

/// Cleans up after the connection to another node was lost, along with any frames in flight.
pub(crate) fn handle_disconnected(node: &mut Node, other: Incarnation, now: Now) {
    node.cluster.remove_session(other);
    node.router.handle_disconnected(other);
    node.direct.handle_disconnected(other, now.mono);
    node.calls(now).handle_disconnected(other);
}

fn merge(node: &mut Node, entries: &[Entry], cause: Cause, now: Now) {
    let before = node.cluster.table.shards().to_vec();
    let mut changed = false;
    for entry in entries {
        changed |= node.cluster.table.merge(entry);
    }
    if changed {
        reconcile(node, &before, cause, now);
    }
}

/// Acquires and drops shards to match the ownership table. `before` is the table before the update. Then sends
/// unacknowledged stanzas to their shards' new owners, and retries the configuration changes that wait for a leader
/// node.
fn reconcile(node: &mut Node, before: &[Owner], cause: Cause, now: Now) {
    let Changes { changed, lost, gained } = Changes::since(before, &node.cluster, &node.host);
    // If a shard was taken away without a planned move, the cluster considers this node dead, so it must stop. It must
    // not even forward the stanzas that it still holds. Other nodes may have received newer stanzas in the meantime,
    // and the old ones would arrive out of order.
    if cause == Cause::Report && lost.iter().any(|shard| was_taken(*shard, &node.cluster, &node.host)) {
        return node.requests.push(Request::Fenced);
    }
    if !lost.is_empty() {
        forget_shards(node, &lost, now);
        node.host.lose_shards(&lost);
    }
    link::reconcile(node, now);
    if !gained.is_empty() {
        let shards: Vec<Shard> = gained.iter().map(|(shard, _)| *shard).collect();
        tracing::info!(shards = shards.len(), "acquired shards");
        node.host.acquire_shards(gained);
        if node.cluster.handover.is_running() {
            node.requests.push(Request::Read(READ_OCCUPIED, Query::Occupied));
        } else {
            node.cluster.handover.freeze_during_shutdown(shards, &mut node.host, &node.egress, now);
        }
    }
    if !changed.is_empty() {
        inbound::resend(node, |shard| changed.contains(&shard), now);
        inbound::retry_awaiting_view(node, now);
    }
    node.config.follow_leader(node.cluster.leader(), &mut node.requests);
    node.calls(now).retry();
}

/// Discards the state of shards that this node no longer owns, including their queued output.
fn forget_shards(node: &mut Node, lost: &BTreeSet<Shard>, now: Now) {
    node.cluster.handover.forget(|shard| lost.contains(shard));
    node.egress.forget_rooms(|room| lost.contains(&Shard::of(room)), now);
    node.router.forget_refusals();
    node.calls(now).abort_withdrawals(lost);
}

/// Whether this node has lost `shard` without a planned move. The shard may now have another owner or none.
fn was_taken(shard: Shard, cluster: &ClusterState, host: &RoomHost) -> bool {
    let planned = cluster.handover.is_running() && host.is_frozen(shard);
    cluster.owner(shard).node != Some(cluster.me) && !planned
}

/// How an update of the ownership table affects this node. A shard that this node still owns, but at a new ownership
/// epoch, counts as both lost and gained.
#[derive(Debug, Default)]
struct Changes {
    /// The shards whose owner or epoch has changed.
    changed: BTreeSet<Shard>,
    lost: BTreeSet<Shard>,
    gained: Vec<(Shard, Epoch)>,
}

impl Changes {
    fn since(before: &[Owner], cluster: &ClusterState, host: &RoomHost) -> Self {
        let mut changes = Self::default();
        for (shard, (old, new)) in (0..).map(Shard).zip(before.iter().zip(cluster.table.shards())) {
            if old == new {
                continue;
            }
            changes.changed.insert(shard);
            let old_epoch = host.epochs().of(shard);
            let new_epoch = (new.node == Some(cluster.me)).then_some(new.epoch);
            if old_epoch != new_epoch {
                changes.lost.extend(old_epoch.map(|_| shard));
                changes.gained.extend(new_epoch.map(|epoch| (shard, epoch)));
            }
        }
        changes
    }
}
