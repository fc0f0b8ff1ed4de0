//! Checks of `allowedRooms`, and of a room against the permissions of its namespace.

use jid::NodePart;
use warren_model::tenancy::{AddressClaim, NamePattern, Tenant, Tenants, Usage, Violation};

use super::common::localpart;
use super::{ValidationContext, namespace};
use crate::bounded::{ArchiveSize, Bounded, Size};
use crate::problem::{Findings, Reason};
use crate::room::{AffiliationSpec, FederatedRoom, FederatedRoomSpec};
use crate::service::{MucService, NamespacesFrom};
use crate::tenants::TenantSpec;

const FIELD: &str = "spec.allowedRooms.tenants";

fn allows_all(service: &MucService) -> bool {
    let namespaces = service.spec.allowed_rooms.as_ref().and_then(|allowed| allowed.namespaces.as_ref());
    namespaces.is_some_and(|namespaces| namespaces.from == NamespacesFrom::All)
}

/// Whether `service` allows rooms from the namespace `other`.
pub(super) fn allows_namespace(service: &MucService, other: &str) -> bool {
    namespace(&service.metadata) == other || allows_all(service) || entry(service, other).is_some()
}

/// The entry of the tenant with the namespace `other`.
pub(super) fn entry<'a>(service: &'a MucService, other: &str) -> Option<&'a TenantSpec> {
    service.spec.allowed_rooms.as_ref()?.tenants.iter().find(|tenant| tenant.namespace == other)
}

/// Whether the namespace `other` may declare a room with the prepared localpart `name`.
pub(super) fn allows_name(service: &MucService, other: &str, name: &str) -> bool {
    entry(service, other).map_or(allows_namespace(service, other), |spec| resolve(spec, service).has_name(name))
}

fn prepared(name: &str) -> String {
    NodePart::new(name).map_or_else(|_| name.to_owned(), |name| name.as_str().to_owned())
}

fn bytes(limit: ArchiveSize) -> u64 {
    u64::try_from(limit.0).ok().filter(|bytes| *bytes > 0).unwrap_or(u64::MAX)
}

fn resolve(spec: &TenantSpec, service: &MucService) -> Tenant {
    let names = spec.rooms.clone().unwrap_or_else(|| vec![spec.namespace.clone(), format!("{}-*", spec.namespace)]);
    let archive_limit = spec.max_archive_bytes.or_else(|| service.spec.archive.as_ref()?.max_bytes).map(bytes);
    Tenant {
        rooms: names.iter().map(|name| NamePattern(prepared(name).into())).collect(),
        peers: spec.peers.iter().cloned().collect(),
        all_sites: spec.all_sites == Some(true),
        equal_sites: spec.equal_sites == Some(true),
        bookmark_for_everybody: spec.bookmark_for_everybody == Some(true),
        max_archive_bytes: archive_limit.unwrap_or(u64::MAX),
    }
}

/// Checks a service's `allowedRooms`, and returns the tenants unless the nodes need to restrict no namespace.
pub(super) fn check_service(
    service: &MucService,
    context: &ValidationContext<'_>,
    finding: &mut Findings,
) -> Option<Tenants> {
    let mut tenants = Tenants::new();
    for (i, spec) in service.spec.allowed_rooms.iter().flat_map(|allowed| &allowed.tenants).enumerate() {
        check_entry(&format!("{FIELD}[{i}]"), spec, service, context, finding);
        tenants.insert(spec.namespace.as_str().into(), resolve(spec, service));
    }
    check_overlaps(&tenants, finding);
    check_handovers(service, finding);
    if allows_all(service) {
        let field = "spec.allowedRooms.namespaces.from";
        if !tenants.is_empty() {
            let message = "All would let every other namespace use the tenants' names";
            finding.refuse(field, Reason::InvalidObject, message, "write Same, or delete the tenants");
        } else if !context.has_one_author {
            let message = "with All, any namespace can share rooms with any peer";
            finding.warn(field, Reason::InvalidObject, message, format!("list the namespaces in {FIELD} instead"));
        }
        return None;
    }
    // Manifests are applied together or not at all, so no stored room can outlast its permission.
    (!context.has_one_author || !tenants.is_empty()).then_some(tenants)
}

fn check_entry(
    field: &str,
    spec: &TenantSpec,
    service: &MucService,
    context: &ValidationContext<'_>,
    finding: &mut Findings,
) {
    let own = namespace(&service.metadata);
    if spec.namespace == own {
        let message = "the service's own namespace cannot be restricted";
        finding.refuse(format!("{field}.namespace"), Reason::InvalidObject, message, "delete the entry");
    }
    for (i, name) in spec.rooms.iter().flatten().enumerate() {
        localpart(&format!("{field}.rooms[{i}]"), name, finding);
    }
    for (i, peer) in spec.peers.iter().enumerate().filter(|(_, peer)| context.peers.get(own, peer).is_none()) {
        let message = format!("there is no FederationPeer {peer:?} in namespace {own:?}");
        finding.warn(format!("{field}.peers[{i}]"), Reason::NeverMatches, message, "add it, or correct the name");
    }
    spec.max_archive_bytes.check(&format!("{field}.maxArchiveBytes"), finding);
}

fn check_overlaps(tenants: &Tenants, finding: &mut Findings) {
    let patterns = tenants.iter().flat_map(|(tenant, it)| it.rooms.iter().map(move |pattern| (pattern, tenant)));
    let mut patterns: Vec<_> = patterns.collect();
    // In this order, everything that a pattern matches follows it directly.
    patterns.sort_by_key(|(pattern, _)| (pattern.0.trim_end_matches('*'), !pattern.0.ends_with('*')));
    for (i, (pattern, tenant)) in patterns.iter().enumerate() {
        let mut overlapping = patterns[i + 1..].iter().take_while(|(other, _)| pattern.overlaps(other));
        if let Some((other, other_tenant)) = overlapping.find(|(_, other_tenant)| other_tenant != tenant) {
            let message = format!("the name {pattern} of {tenant} overlaps {other} of {other_tenant}");
            finding.refuse(FIELD, Reason::InvalidObject, message, "list other names in rooms of one of the two");
        }
    }
}

fn check_handovers(service: &MucService, finding: &mut Findings) {
    for (i, handover) in service.spec.allowed_rooms.iter().flat_map(|allowed| &allowed.handovers).enumerate() {
        let field = format!("spec.allowedRooms.handovers[{i}].room");
        if localpart(&field, &handover.room, finding).is_some_and(|it| !allows_name(service, &handover.namespace, &it))
        {
            let message = format!("the namespace {} may not use the name {}", handover.namespace, handover.room);
            finding.warn(field, Reason::NeverMatches, message, format!("add the name to its entry in {FIELD}"));
        }
    }
}

fn is_handed_over(service: &MucService, name: &str, namespace: &str) -> bool {
    let mut handovers = service.spec.allowed_rooms.iter().flat_map(|allowed| &allowed.handovers);
    handovers.any(|handover| handover.namespace == namespace && prepared(&handover.room) == name)
}

/// Which room the resource `room`, whose localpart is `name`, may take at its address.
pub(super) fn claim(
    room: &FederatedRoom,
    name: &str,
    service: &MucService,
    context: &ValidationContext<'_>,
) -> AddressClaim {
    let own = namespace(&room.metadata);
    let may_take_any = own == namespace(&service.metadata)
        || context.has_one_author && allows_all(service)
        || is_handed_over(service, name, own);
    if may_take_any { AddressClaim::Any } else { AddressClaim::NewOrOwn }
}

/// Checks a tenant's room, whose localpart `name` is in `name_field`. Returns `None` if it exceeds a permission.
///
/// The errors depend only on the room and the tenant's own entry, so they reveal no other room and no other peer.
pub(super) fn check_room(
    room: &FederatedRoomSpec,
    (name_field, name): (&str, &str),
    entry: &TenantSpec,
    service: &MucService,
    finding: &mut Findings,
) -> Option<Usage> {
    let tenant = resolve(entry, service);
    let usage = usage(room, entry);
    if tenant.has_name(name) && tenant.violations(&usage).next().is_none() {
        if let Some(Size(limit @ 1..)) = entry.max_archive_bytes
            && room.archive.as_ref().is_none_or(|archive| archive.max_bytes.is_none())
            && is_handed_over(service, name, &entry.namespace)
        {
            let message = "the tenant's default limit could delete messages of the room that is handed over";
            finding.refuse(
                "spec.archive.maxBytes",
                Reason::InvalidObject,
                message,
                format!("write {limit} to confirm it"),
            );
        }
        return Some(usage);
    }
    let mut refuse = |field: &str, action: &str, remedy: &str, permission: &str| {
        let message = format!("the namespace {} may not {action}", entry.namespace);
        let remedy = format!("{remedy}, or ask for a change of {FIELD}[].{permission} in the MucService");
        finding.refuse(field, Reason::NotPermitted, message, remedy);
    };
    let names: Vec<_> = tenant.rooms.iter().map(ToString::to_string).collect();
    let use_own_name = format!("use {}", names.join(" or "));
    if !tenant.has_name(name) {
        refuse(name_field, &format!("use the name {name}"), &use_own_name, "rooms");
    }
    for violation in tenant.violations(&usage) {
        match violation {
            Violation::UpstreamRoom(room) => {
                refuse("spec.federation.uplink", &format!("join a room named {room}"), &use_own_name, "rooms");
            }
            Violation::Peer(peer) => {
                let remedy = match &entry.peers[..] {
                    [] => "delete the peer".to_owned(),
                    peers => format!("use {}", peers.join(" or ")),
                };
                refuse("spec.federation", &format!("share rooms with {peer}"), &remedy, "peers");
            }
            Violation::AllSites => {
                refuse("spec.federation.allSites", "share rooms with all sites", "delete the field", "allSites");
            }
            Violation::EqualSites => {
                refuse("spec.federation.equalSites", "put rooms on the equal sites", "delete the field", "equalSites");
            }
            Violation::BookmarkForEverybody => {
                let is_explicit = room.bookmark_for_everybody == Some(true);
                let field = if is_explicit { "spec.bookmarkForEverybody" } else { "spec.bookmark" };
                refuse(field, "bookmark a room for everybody", "delete the field", "bookmarkForEverybody");
            }
            Violation::ArchiveSize => {
                let remedy = format!("write 100000 to {}", tenant.max_archive_bytes);
                refuse("spec.archive.maxBytes", "keep so large an archive", &remedy, "maxArchiveBytes");
            }
        }
    }
    None
}

fn usage(room: &FederatedRoomSpec, entry: &TenantSpec) -> Usage {
    let federation = room.federation.as_ref();
    let candidates = || federation.into_iter().flat_map(|it| &it.uplink).flat_map(|uplink| &uplink.candidates);
    let downlinks = federation.into_iter().flat_map(|it| &it.downlinks).map(|downlink| &downlink.peer);
    let all_sites = federation.is_some_and(|it| it.all_sites == Some(true));
    let is_open =
        room.config.as_ref().is_none_or(|it| it.members_only != Some(true) && it.password_secret_ref.is_none());
    let mut entries = room.affiliations.iter().flat_map(|affiliations| &affiliations.entries);
    let admits_domain = entries.any(|entry| entry.affiliation != AffiliationSpec::Outcast && !entry.jid.contains('@'));
    let archive_limit = room.archive.as_ref().and_then(|archive| archive.max_bytes).or(entry.max_archive_bytes);
    Usage {
        upstream_rooms: candidates().filter_map(|candidate| candidate.room.as_deref()).map(prepared).collect(),
        peers: candidates().map(|candidate| &candidate.peer).chain(downlinks).cloned().collect(),
        all_sites,
        equal_sites: federation.is_some_and(|it| it.equal_sites == Some(true)),
        bookmark_for_everybody: room.bookmark_for_everybody == Some(true)
            || room.bookmark == Some(true) && (admits_domain || all_sites && is_open),
        archive_bytes: archive_limit.map_or(0, bytes),
    }
}
