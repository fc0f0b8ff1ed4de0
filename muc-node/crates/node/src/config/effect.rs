//! Puts committed configuration changes into effect in the rooms, the outbound queues and the XMPP connection. A change
//! comes from this node's own write, from the leader's broadcast or from rereading the store.

use std::sync::Arc;

use jid::BareJid;
use warren_control::{Change, RoomDeletion};
use warren_model::people::People;
use warren_model::{
    Address, Bearer, Blocklists, Body, BodySummary, Groups, NamedStandby, Now, Object, ObjectSummary, RoomConfig,
    ServiceBans, Shard, UnixMs, WriteId,
};
use warren_room::NewRoom;

use super::Outcome;
use super::refresh::StaleEntries;
use super::writes::{PendingCall, PendingChange};
use crate::entropy::Entropy;
use crate::service::{is_offered, wake_stanza};
use crate::{Frame, Node, inbound, link};

/// Handles the commit of a configuration change that this node wrote. Puts the change into effect, broadcasts it to the
/// other nodes, and returns the result to the requester.
pub(crate) fn handle_committed(node: &mut Node, write_id: WriteId, now: Now) {
    let Some(PendingCall { caller, applied, change, .. }) = node.config.writes.commit(write_id) else { return };
    let change = match change {
        PendingChange::Apply { object, predecessor, needs_loading } => {
            node.config.refresh.note_change(&object.name);
            take_effect(node, &object, now);
            if needs_loading && let Body::Room { jid, .. } = &object.body {
                inbound::route(node, wake_stanza(&BareJid::from_parts(None, jid.domain()).into(), jid), now);
            }
            Change::apply(*object, predecessor)
        }
        PendingChange::Remove { gone } => {
            node.config.refresh.note_change(&gone.name);
            undo_effect(node, &gone, now);
            Change::Remove { name: gone.name.clone(), uid: gone.uid.clone(), deletion: RoomDeletion::AsDeclared }
        }
    };
    node.cluster.broadcast(&Frame::Changed(change), &mut node.requests);
    node.calls(now).complete(caller, Outcome::Done(applied));
}

/// Undoes a configuration change that could not be stored, and returns an error to the requester.
pub(crate) fn handle_write_failure(node: &mut Node, write_id: WriteId, reason: &str, now: Now) {
    let Some(caller) = node.config.writes.abort(write_id, &mut node.config.registry) else { return };
    // The commit of an earlier change may have put this one into effect too.
    update_site(node, now);
    node.calls(now).complete(caller, Outcome::Failed(format!("the change could not be stored: {reason}")));
}

/// Applies a configuration change that another node committed. This node learned of it from the leader's broadcast or
/// by rereading the store.
pub(crate) fn apply_committed_change(node: &mut Node, change: Change, now: Now) {
    match change {
        Change::Apply(object) => {
            node.config.refresh.note_change(&object.name);
            if node.config.merge_object(ObjectSummary::from(&*object), now) {
                take_effect(node, &object, now);
            }
        }
        Change::Replace { predecessor, object } => {
            node.config.registry.remove(&object.name, &predecessor);
            apply_committed_change(node, Change::Apply(object), now);
        }
        Change::Remove { name, uid, .. } => {
            node.config.refresh.note_change(&name);
            if let Some(gone) = node.config.registry.remove(&name, &uid) {
                undo_effect(node, &gone, now);
            }
        }
    }
}

/// Updates the in-memory registry to match the configuration objects that were reread from the store.
pub(crate) fn finish_refresh(node: &mut Node, result: Result<Vec<ObjectSummary>, String>, now: Now) {
    // The registry already has the changes that this node is still writing, and the store may lack them.
    for name in node.config.writes.names() {
        node.config.refresh.note_change(name);
    }
    let Some(snapshot) = node.config.refresh.finish(result, now, &mut node.requests) else { return };
    let StaleEntries { gone, replaced } = snapshot.stale_entries(&node.config.registry);
    for (name, uid) in gone {
        apply_committed_change(node, Change::Remove { name, uid, deletion: RoomDeletion::AsDeclared }, now);
    }
    // These objects were recreated or changed their address. The node that committed the change has already undone the
    // effects of the old versions. Remove all old versions before adding any new one, because a new one may need an old
    // one's address.
    for (name, uid) in replaced {
        node.config.registry.remove(&name, &uid);
    }
    let mut site_changed = false;
    for object in snapshot.objects.into_iter().filter(|object| !snapshot.changed.contains(&object.name)) {
        let address = object.address.clone();
        if !node.config.merge_object(object, now) {
            continue;
        }
        match address {
            Address::Room(jid) if node.host.contains(&jid) => drop(node.config.outdated.insert(jid)),
            Address::Room(_) => {}
            _ => site_changed = true,
        }
    }
    node.config.update_domains_of_rooms();
    if site_changed {
        update_site(node, now);
    }
    if snapshot.changed.is_empty() {
        // A conflict between two objects schedules another read. If no object changed during this read, such a conflict
        // is in the store itself, so another read would not resolve it.
        node.config.refresh.cancel_retry();
    }
    node.config.read_declarations(&node.host, &mut node.requests);
    node.cluster.preloader().wake_joining(&node.config.registry, &mut node.host, now);
    node.recovery.reread(&mut node.requests);
    node.calls(now).resume_after_refresh();
}

/// Applies a room's configuration object that was just read from the store. The node requested it because the loaded
/// room had missed a change to the object.
pub(crate) fn handle_declaration_read(node: &mut Node, object: &Object, now: Now) {
    // The object may have changed again during the read, and not every change raises its generation.
    let known = node.config.registry.get(&object.uid);
    if known.is_some_and(|known| known.generation == object.generation && known.digest == object.digest)
        && let Body::Room { jid, .. } = &object.body
        && node.config.outdated.remove(jid)
    {
        take_effect(node, object, now);
    }
}

/// Converts a FederatedRoom object into the identity and configuration with which the room is created or updated.
/// Returns `None` for a reservation, and for other kinds of object.
pub(crate) fn declaration(object: &Object, entropy: &mut Entropy) -> Option<NewRoom> {
    let Body::Room { jid, config, .. } = &object.body else { return None };
    if object.is_reservation() {
        return None;
    }
    let resource = Some(format!("{}/{}", object.name.namespace, object.name.name).into());
    Some(entropy.new_room(jid, &object.uid, object.generation, RoomConfig { resource, ..config.clone() }))
}

/// Puts a new or changed configuration object into effect. An unloaded room normally stays unloaded, because it reads
/// its object on first use. The exceptions are rooms that stay joined while empty, expect a heartbeat, or offer themselves
/// to a site.
fn take_effect(node: &mut Node, object: &Object, now: Now) {
    node.config.update_domains_of_rooms();
    match &object.body {
        Body::Room { jid, .. } if node.host.contains(jid) => {
            if let Some(declared) = declaration(object, &mut node.entropy) {
                node.host.declare(declared, now);
            }
        }
        Body::Room { jid, config, .. } if config.joins_always() || config.can_page() => {
            node.host.wake(jid.clone(), now);
        }
        Body::Room { jid, .. } if is_offered(jid, &node.config.registry, &node.config.site) => {
            node.host.wake(jid.clone(), now);
        }
        Body::Room { .. } => {}
        _ => update_site(node, now),
    }
}

/// Undoes the effects of a removed object.
fn undo_effect(node: &mut Node, gone: &ObjectSummary, now: Now) {
    node.config.update_domains_of_rooms();
    match (&gone.address, &gone.body) {
        (Address::Room(jid), BodySummary::Room { destroy_on_delete, .. }) => {
            node.recovery.note_undeclared(jid, now);
            if node.host.owns(Shard::of(jid)) {
                node.host.withdraw(jid.clone(), *destroy_on_delete, now);
            }
        }
        _ => update_site(node, now),
    }
}

/// Replaces the service-wide bans. The loaded rooms remove their banned occupants.
pub(crate) fn set_bans(node: &mut Node, bans: ServiceBans, now: Now) {
    Arc::make_mut(&mut node.config.site).bans = bans;
    node.host.set_site(&node.config.site, now);
}

/// Replaces the groups of the direct users. The loaded rooms update the affiliations that the groups grant.
pub(crate) fn set_groups(node: &mut Node, groups: Arc<Groups>, now: Now) {
    if node.config.site.direct_domain.is_some() {
        Arc::make_mut(&mut node.config.site).groups = Some(groups);
        node.host.set_site(&node.config.site, now);
    }
}

/// Replaces the standbys that the site's hubs have named.
pub(crate) fn set_standbys(node: &mut Node, standbys: Vec<NamedStandby>, now: Now) {
    if node.config.standbys != standbys {
        tracing::info!(?standbys, "the hub's standby has changed");
        node.config.standbys = standbys;
        update_site(node, now);
    }
}

/// Records the measured bearer of the link to the peer `remote`.
pub(crate) fn set_bearer(node: &mut Node, remote: &str, bearer: Bearer, now: Now) {
    if node.config.bearers.record(&node.config.site, remote, bearer) {
        update_site(node, now);
    }
}

/// Pauses or resumes the rooms' deletion by age.
pub(crate) fn set_expiry_pause(node: &mut Node, paused_at: Option<UnixMs>, now: Now) {
    Arc::make_mut(&mut node.config.site).expiry_paused_at = paused_at;
    node.host.set_site(&node.config.site, now);
}

/// Replaces the names and the people of the fleet.
pub(crate) fn set_people(node: &mut Node, people: People, now: Now) {
    if *node.config.site.people != people {
        Arc::make_mut(&mut node.config.site).people = Arc::new(people);
        node.host.set_site(&node.config.site, now);
    }
}

/// Replaces the blocklists of the direct users.
pub(crate) fn set_blocklists(node: &mut Node, lists: Arc<Blocklists>, now: Now) {
    Arc::make_mut(&mut node.config.site).blocklists = Some(lists);
    node.host.set_site(&node.config.site, now);
}

/// Tells the rooms when a recovery has begun or ended.
pub(crate) fn update_recovery(node: &mut Node, now: Now) {
    if node.config.resolve_recovery(&mut node.recovery, now) {
        node.host.set_site(&node.config.site, now);
    }
}

/// Installs a new site configuration after a change to the service or a peer.
fn update_site(node: &mut Node, now: Now) {
    let previous = node.config.rebuild_site();
    node.config.resolve_recovery(&mut node.recovery, now);
    if node.config.site.timers != previous.timers {
        node.egress.set_timers(node.config.site.timers, now);
    }
    node.egress.set_peers(node.config.site.peers.values(), now);
    crate::direct::configure(node, now);
    node.host.set_site(&node.config.site, now);
    link::reconcile(node, now);
    node.cluster.preloader().wake_joining(&node.config.registry, &mut node.host, now);
}
