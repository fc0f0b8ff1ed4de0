//! Status reports for configuration objects. A room's status comes from the node that hosts the room. The service's
//! status comes from the leader, the node that decides configuration changes.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use warren_control::{ObjectReport, PeeringReport, Registry, UndeclaredOwners};
use warren_model::{
    Address, BodySummary, Incarnation, Now, ObjectKind, ObjectName, ObjectSummary, PeeringStatus, Transport,
};
use warren_room::{PeeringHealth, Room};

use super::review::MAX_LISTED_ADDRESSES;
use crate::cluster::ClusterState;
use crate::host::RoomHost;
use crate::link::LinkState;
use crate::monitor::Monitor;
use crate::{Frame, Request};

/// How long to wait for another node's status report. After that, this node's own report on the object is used.
const REPORT_TIMEOUT: Duration = Duration::from_secs(2);

/// A status request that waits for other nodes.
#[derive(Debug)]
struct ReportRequest {
    call: u64,
    until: Duration,
    waits_for: BTreeSet<Incarnation>,
    reports: BTreeMap<ObjectName, ObjectReport>,
}

/// The pending status requests, by the id that was sent to the other nodes.
#[derive(Debug, Default)]
pub(super) struct ReportRequests {
    last_id: u64,
    open: BTreeMap<u64, ReportRequest>,
}

impl ReportRequests {
    /// Starts a request for the status of configuration objects. `local` holds the status as this node sees it. If
    /// another connected node is responsible for an object, this node asks it and uses its report instead.
    pub(super) fn open(
        &mut self,
        call: u64,
        local: Vec<ObjectReport>,
        registry: &Registry,
        cluster: &ClusterState,
        now: Now,
        requests: &mut Vec<Request>,
    ) {
        let reports: BTreeMap<_, _> = local.into_iter().map(|report| (report.name.clone(), report)).collect();
        let mut others: BTreeMap<Incarnation, Vec<ObjectName>> = BTreeMap::new();
        for object in reports.keys().filter_map(|name| registry.get_by_name(name)) {
            if let Some(node) = reporting_node(object, cluster).filter(|node| cluster.is_connected(*node)) {
                others.entry(node).or_default().push(object.name.clone());
            }
        }
        self.last_id += 1;
        let waits_for = others.keys().copied().collect();
        self.open.insert(self.last_id, ReportRequest { call, until: now.mono + REPORT_TIMEOUT, waits_for, reports });
        for (node, objects) in others {
            cluster.send(node, Frame::RequestReports { call: self.last_id, objects }, requests);
        }
    }

    /// Merges another node's reports into the pending request.
    pub(super) fn merge(&mut self, from: Incarnation, id: u64, reports: Vec<ObjectReport>) {
        if let Some(request) = self.open.get_mut(&id)
            && request.waits_for.remove(&from)
        {
            request.reports.extend(reports.into_iter().map(|report| (report.name.clone(), report)));
        }
    }

    /// Stops waiting for reports from a disconnected node.
    pub(super) fn abort(&mut self, node: Incarnation) {
        for request in self.open.values_mut() {
            request.waits_for.remove(&node);
        }
    }

    /// Removes the requests that have all their reports or have timed out, and returns their results.
    pub(super) fn take_completed(&mut self, now: Now) -> impl Iterator<Item = Request> {
        let done =
            self.open.extract_if(.., move |_, request| request.waits_for.is_empty() || request.until <= now.mono);
        done.map(|(_, done)| Request::Reports { call: done.call, reports: done.reports.into_values().collect() })
    }

    pub(super) fn deadline(&self) -> Option<Duration> {
        self.open.values().map(|request| request.until).min()
    }
}

/// Reports the status of `objects` as this node sees it. Skips the objects that do not exist.
pub(crate) fn local_reports(
    objects: &[ObjectName],
    registry: &Registry,
    host: &RoomHost,
    link: &LinkState,
    monitor: &Monitor,
) -> Vec<ObjectReport> {
    objects
        .iter()
        .filter_map(|name| registry.get_by_name(name))
        .map(|object| local_report(object, registry, host, link, monitor))
        .collect()
}

fn local_report(
    object: &ObjectSummary,
    registry: &Registry,
    host: &RoomHost,
    link: &LinkState,
    monitor: &Monitor,
) -> ObjectReport {
    let (room, mut peerings) = match &object.address {
        Address::Room(jid) => (host.room(jid), monitor.peerings_of(jid, host).map(peering_report).collect()),
        _ => (None, Vec::new()),
    };
    peerings.extend(room.into_iter().flat_map(Room::relayed_rooms).map(|(peer, direction)| PeeringReport {
        peer: peer.clone(),
        direction,
        state: PeeringStatus::Joined,
        reason: String::new(),
    }));
    let is_service = object.name.kind == ObjectKind::MucService;
    let needs_no_link = matches!(&object.body, BodySummary::Service(service) if service.transport == Transport::None);
    ObjectReport {
        name: object.name.clone(),
        uid: object.uid.clone(),
        generation: object.generation,
        digest: object.digest.clone(),
        peerings,
        // An unloaded room has no occupants.
        occupied: room.is_some_and(|room| room.session_count() > 0),
        connected: is_service && (link.is_up() || needs_no_link),
        connection_error: if is_service { link.error().to_owned() } else { String::new() },
        shard: object.address.shard(),
        undeclared_owners: room.and_then(|room| undeclared_owners(room, object)),
        exceeds_permission: registry.exceeds_permission(object),
        paging: room.map(Room::paging_status),
    }
}

fn peering_report(PeeringHealth { peer, direction, state, reason, .. }: PeeringHealth<'_>) -> PeeringReport {
    let reason = if reason.is_healthy() { String::new() } else { reason.to_string() };
    PeeringReport { peer: peer.clone(), direction, state, reason }
}

/// The users who have the owner affiliation in `room` although its configuration `object` does not list them. Returns
/// `None` until the room has applied this version of the object.
fn undeclared_owners(room: &Room, object: &ObjectSummary) -> Option<UndeclaredOwners> {
    if room.declared_by() != (&*object.uid, object.generation) {
        return None;
    }
    let mut owners = UndeclaredOwners::default();
    for owner in room.undeclared_owners() {
        owners.count += 1;
        if owners.listed.len() < MAX_LISTED_ADDRESSES {
            owners.listed.push(owner.to_string());
        }
    }
    Some(owners)
}

/// The node that has the authoritative status of an object. Returns `None` if there is no such node, which is always
/// the case for a FederationPeer.
fn reporting_node(object: &ObjectSummary, cluster: &ClusterState) -> Option<Incarnation> {
    match &object.address {
        Address::Room(_) => cluster.owner(object.address.shard()).node,
        Address::Service(_) => cluster.leader(),
        Address::Peer(_) => None,
    }
}
