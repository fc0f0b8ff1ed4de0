//! Checks of `FederatedRoom`.

use std::collections::{BTreeMap, BTreeSet};

use jid::BareJid;
use warren_model::{
    Anonymity, FederationConfig, History, OutagePolicy, OwnersConfig, RemoteMembers, Retention, Role, RoomConfig,
    Uplink, UrgentPolicy, UrgentSenders,
};

use super::common::{domain, localpart, retention, unset};
use super::users::{Domains, affiliations};
use super::{AcceptedRoom, ValidationContext, clients, equal_sites, name, namespace, peer, removed, resource, tenants};
use crate::bounded::Bounded;
use crate::peer::{FederationPeer, FlavourSpec};
use crate::problem::{Findings, Reason, Resource};
use crate::room::{
    AffiliationPolicy, AnonymitySpec, DeletionPolicy, FederatedRoom, FederationSpec, HistorySpec, JoinSpec,
    RemoteMembersSpec, RoleSpec, UplinkMode, UplinkSpec, UrgentSendersSpec, UrgentSpec, WhenCutSpec,
};
use crate::service::{ArchiveSpec, MucService};

pub(super) fn check(
    object: &FederatedRoom,
    context: &ValidationContext<'_>,
    finding: &mut Findings,
) -> Option<AcceptedRoom> {
    let spec = &object.spec;
    let host = resolve_service(object, context, finding);
    let (field, text) = localpart_field(object);
    let local = unreserved_localpart(field, text, finding);
    let tenant = host.and_then(|host| tenants::entry(host, namespace(&object.metadata)));
    // The other checks could reveal what the tenant may not use, such as the names of peers.
    let usage = match tenant {
        Some(tenant) => Some(tenants::check_room(spec, (field, local.as_ref()?), tenant, host?, finding)?.into()),
        None => None,
    };
    let settings = spec.config.clone().unwrap_or_default();
    let password = settings.password_secret_ref.as_ref().and_then(|reference| {
        context.secrets.resolve(namespace(&object.metadata), "spec.config.passwordSecretRef", reference, finding)
    });
    if settings.password_protected.is_some_and(|protected| protected != settings.password_secret_ref.is_some()) {
        let message = "passwordProtected contradicts passwordSecretRef";
        let remedy = "set true together with passwordSecretRef, or false without it";
        finding.refuse("spec.config.passwordProtected", Reason::InvalidObject, message, remedy);
    }
    let anonymity = match settings.anonymity.unwrap_or_default() {
        AnonymitySpec::SemiAnonymous => Anonymity::SemiAnonymous,
        AnonymitySpec::NonAnonymous => Anonymity::NonAnonymous,
    };
    let max_occupants = settings.max_occupants.check("spec.config.maxOccupants", finding);
    let federation = federation(spec.federation.as_ref(), host, local.as_deref(), context, finding);
    if anonymity == Anonymity::SemiAnonymous {
        check_jid_exposure(object, host, local.as_deref(), context, finding);
    }
    let entries = spec.affiliations.as_ref().map_or_default(|a| a.entries.as_slice());
    let domains = host.map_or_default(|host| Domains::of_site(host, context));
    let policy = spec.affiliations.as_ref().map_or_default(|a| a.policy);
    let of_tenant = tenant.map(|tenant| ArchiveSpec { max_bytes: tenant.max_archive_bytes, ..ArchiveSpec::default() });
    let archives = [spec.archive.as_ref(), of_tenant.as_ref(), host.and_then(|host| host.spec.archive.as_ref())];
    let retention = retention(&archives, finding);
    let config = RoomConfig {
        title: spec.title.clone().unwrap_or_default(),
        description: spec.description.clone().unwrap_or_default(),
        members_only: settings.members_only.unwrap_or_default(),
        moderated: settings.moderated.unwrap_or_default(),
        participants_may_set_subject: settings.change_subject.unwrap_or_default(),
        anonymity,
        max_occupants,
        presence_broadcast: settings.presence_broadcast.map(|roles| roles.into_iter().map(role).collect()),
        allow_invites: settings.allow_invites,
        outage_notices: settings.outage_notices,
        urgent: settings.urgent.map(urgent_policy),
        password,
        history: history(settings.history.as_ref(), &retention, finding),
        retention,
        archive_disabled: archives.iter().flatten().find_map(|archive| archive.enabled) == Some(false),
        unset: unset_fields(spec, &archives),
        resource: None,
        affiliations: affiliations(entries, &domains, finding),
        affiliations_authoritative: policy == AffiliationPolicy::Authoritative,
        federation,
        owners: OwnersConfig::default(),
        clients: clients::room(object, host, context.secrets, finding),
        claim: tenants::claim(object, local.as_ref()?, host?, context),
        usage,
    };
    let jid = BareJid::new(&format!("{}@{}", local?, host?.spec.domain)).ok()?;
    Some(AcceptedRoom { jid, config, destroy_on_delete: spec.deletion_policy == DeletionPolicy::Destroy })
}

/// Records which fields the manifest omits. An omitted field gets its default, which may open an existing room to more
/// users. The node uses this record to refuse such a change. `archives` are those of the room, its tenant and its service.
fn unset_fields(spec: &crate::room::FederatedRoomSpec, archives: &[Option<&ArchiveSpec>; 3]) -> warren_model::Unset {
    let config = spec.config.clone().unwrap_or_default();
    let history = config.history.unwrap_or_default();
    let has_limit = |it: &ArchiveSpec| it.max_age.is_some() || it.max_messages.is_some() || it.max_bytes.is_some();
    warren_model::Unset {
        recorded: true,
        members_only: config.members_only.is_none(),
        password: config.password_secret_ref.is_none() && config.password_protected.is_none(),
        moderated: config.moderated.is_none(),
        max_occupants: config.max_occupants.is_none(),
        history_max_messages: history.max_messages.is_none(),
        history_max_age: history.max_age.is_none(),
        affiliations: spec.affiliations.is_none(),
        federation: spec.federation.is_none(),
        remote_members: spec.federation.as_ref().is_none_or(|federation| federation.remote_members.is_none()),
        own_retention: Some(!archives[..2].iter().flatten().copied().any(has_limit)),
        ..unset(archives)
    }
}

/// Returns the address that the room claims, even if the room is invalid for another reason.
pub(super) fn address(object: &FederatedRoom, context: &ValidationContext<'_>) -> Option<BareJid> {
    let mut ignored = Findings::new(resource("FederatedRoom", &object.metadata));
    let host = resolve_service(object, context, &mut ignored)?;
    let has_domain_first = |other: &&MucService| {
        other.spec.domain == host.spec.domain && other.metadata.creation_timestamp < host.metadata.creation_timestamp
    };
    // Otherwise anybody who may create a MucService could claim the addresses of another by copying its domain.
    if !ignored.problems.is_empty() && context.services.all.values().any(has_domain_first) {
        return None;
    }
    let local = unreserved_localpart("", localpart_field(object).1, &mut ignored)?;
    if !tenants::allows_name(host, namespace(&object.metadata), &local) {
        return None;
    }
    BareJid::new(&format!("{local}@{}", host.spec.domain)).ok()
}

fn role(spec: RoleSpec) -> Role {
    match spec {
        RoleSpec::Moderator => Role::Moderator,
        RoleSpec::Participant => Role::Participant,
        RoleSpec::Visitor => Role::Visitor,
    }
}

fn urgent_policy(spec: UrgentSpec) -> UrgentPolicy {
    let senders = match spec.senders.unwrap_or_default() {
        UrgentSendersSpec::Participants => UrgentSenders::Participants,
        UrgentSendersSpec::Members => UrgentSenders::Members,
        UrgentSendersSpec::Moderators => UrgentSenders::Moderators,
        UrgentSendersSpec::Nobody => UrgentSenders::Nobody,
    };
    UrgentPolicy { senders, prefix: spec.prefix.unwrap_or_default() }
}

fn unreserved_localpart(field: &str, text: &str, finding: &mut Findings) -> Option<String> {
    let local = localpart(field, text, finding)?;
    if warren_model::conversation::is_reserved(&local) {
        let message = format!("{local} is reserved for a private conversation");
        finding.refuse(field, Reason::InvalidObject, message, "choose another name");
        return None;
    }
    Some(local)
}

/// Returns the path of the field that provides the localpart, and its value.
fn localpart_field(object: &FederatedRoom) -> (&'static str, &str) {
    match &object.spec.localpart {
        Some(text) => ("spec.localpart", text),
        None => ("metadata.name", name(&object.metadata)),
    }
}

/// Resolves `serviceRef` to the service that hosts the room.
fn resolve_service<'a>(
    object: &FederatedRoom,
    context: &ValidationContext<'a>,
    finding: &mut Findings,
) -> Option<&'a MucService> {
    let room_namespace = namespace(&object.metadata);
    let reference = &object.spec.service_ref;
    let ns = reference.namespace.as_deref().unwrap_or(room_namespace);
    let target = Resource::new("MucService", ns, &reference.name);
    let foreign = ns != room_namespace && !context.has_one_author;
    let Some(service) = context.services.get(ns, &reference.name) else {
        if foreign {
            not_allowed(&target, room_namespace, finding);
            return None;
        }
        let remedy = match context.services.closest_name(ns, &reference.name) {
            Some(similar) => format!("did you mean {similar:?}?"),
            None if reference.namespace.is_none() => {
                "add it, or write serviceRef.namespace when it is in another namespace".to_owned()
            }
            None => "add it, or correct the reference".to_owned(),
        };
        let message = format!("there is no MucService {:?} in namespace {ns:?}", reference.name);
        finding.refuse("spec.serviceRef.name", Reason::ServiceNotFound, message, remedy).because = Some(target);
        return None;
    };
    if !tenants::allows_namespace(service, room_namespace) {
        not_allowed(&target, room_namespace, finding);
        return None;
    }
    if context.services.refused.contains(&target) {
        let message = format!("{target} is invalid");
        finding
            .refuse("spec.serviceRef.name", Reason::ServiceNotFound, message, "fix the errors in that object")
            .because = Some(target);
    }
    Some(service)
}

/// Reports that the MucService `target` does not allow rooms from `room_namespace`. A reference to a missing service in
/// another namespace gets the same message, so that the message does not reveal whether the service exists.
fn not_allowed(target: &Resource, room_namespace: &str, finding: &mut Findings) {
    finding.refuse(
        "spec.serviceRef",
        Reason::NamespaceNotAllowed,
        format!("{target} does not allow rooms from namespace {room_namespace:?}"),
        "add the namespace to spec.allowedRooms.tenants in the MucService, or move the room to its namespace",
    );
}

/// Resolves the limits on the history that a client receives when it joins. They cannot exceed the retention limits.
fn history(spec: Option<&HistorySpec>, retention: &Retention, finding: &mut Findings) -> History {
    let default = History::default();
    let spec = spec.cloned().unwrap_or_default();
    let max_messages =
        spec.max_messages.check("spec.config.history.maxMessages", finding).unwrap_or(default.max_messages);
    let max_age = spec.max_age.check("spec.config.history.maxAge", finding);
    History {
        max_messages: max_messages.min(retention.max_messages.unwrap_or(u32::MAX)),
        max_age: max_age.into_iter().chain(retention.max_age).min(),
    }
}

fn federation(
    spec: Option<&FederationSpec>,
    host: Option<&MucService>,
    local: Option<&str>,
    context: &ValidationContext<'_>,
    finding: &mut Findings,
) -> Option<FederationConfig> {
    let spec = spec?;
    removed::federation(spec, finding);
    let uplink = spec.uplink.as_ref().and_then(|u| uplink(u, host, local, context, finding));
    let (mut downlinks, mut remote) = (BTreeSet::new(), BTreeMap::new());
    for (i, downlink) in spec.downlinks.iter().enumerate() {
        let field = format!("spec.federation.downlinks[{i}].peer");
        let Some(peer) = find_peer(&field, &downlink.peer, host, context, finding) else { continue };
        // Rooms compare this with the domain of a JID, so it must be in Unicode form. A malformed domain is reported for
        // the FederationPeer itself.
        let Ok(domain) = jid::DomainPart::new(&peer.spec.domain) else { continue };
        let domain: Box<str> = domain.as_str().into();
        if downlink.remote_kick.is_some() || downlink.remote_moderation.is_some() {
            let inherited = peer::remote_policy(peer.spec.remote_kick, peer.spec.remote_moderation, None);
            remote.insert(
                domain.clone(),
                peer::remote_policy(downlink.remote_kick, downlink.remote_moderation, Some(inherited)),
            );
        }
        downlinks.insert(domain);
    }
    check_required_peers(spec, finding);
    let remote_members = spec.remote_members.map(|members| match members {
        RemoteMembersSpec::Listed => RemoteMembers::Listed,
        RemoteMembersSpec::TrustPeer => RemoteMembers::TrustPeer,
    });
    let all_sites = spec.all_sites == Some(true);
    if all_sites && host.is_some_and(|host| only_follows_hub(host, context)) {
        let message = "the field has no effect, because this site follows a hub and offers no rooms";
        finding.warn("spec.federation.allSites", Reason::InvalidObject, message, "declare the room on the hub");
    }
    let mut federation = FederationConfig { uplink, downlinks, all_sites, equal_sites: false, remote, remote_members };
    if spec.equal_sites == Some(true) {
        let room = BareJid::new(&format!("{}@{}", local?, host?.spec.domain)).ok()?;
        equal_sites::federate(spec, &room, host?, &mut federation, finding);
    }
    Some(federation)
}

fn only_follows_hub(host: &MucService, context: &ValidationContext<'_>) -> bool {
    let peers = || context.peers.in_namespace(namespace(&host.metadata));
    peers().any(|peer| peer.spec.subscribe == Some(true))
        && !peers().any(|peer| peer.spec.offers_rooms.unwrap_or_else(|| super::pairing::is_invited(peer)))
}

/// Checks `federation.required`, the peers that the room's readiness depends on. Each must also appear in
/// `uplink.candidates` or `downlinks`.
fn check_required_peers(spec: &FederationSpec, finding: &mut Findings) {
    let candidates = spec.uplink.iter().flat_map(|u| &u.candidates).map(|c| &c.peer);
    let named: BTreeSet<_> = candidates.chain(spec.downlinks.iter().map(|d| &d.peer)).collect();
    for (i, peer) in spec.required.iter().enumerate() {
        let field = format!("spec.federation.required[{i}]");
        if !named.contains(peer) {
            let message = format!("the peer {peer:?} is in neither uplink nor downlinks");
            let remedy = if spec.equal_sites == Some(true) {
                "add it to downlinks, or delete this entry; an equal site cannot be required"
            } else {
                "add it to one of them, or delete this entry"
            };
            finding.refuse(field, Reason::InvalidObject, message, remedy);
        }
    }
}

fn uplink(
    spec: &UplinkSpec,
    host: Option<&MucService>,
    local: Option<&str>,
    context: &ValidationContext<'_>,
    finding: &mut Findings,
) -> Option<Uplink> {
    let is_replica = spec.mode == UplinkMode::PrimaryReplica;
    if spec.when_cut.is_some() && !is_replica {
        let message = "whenCut applies only to a replica";
        let remedy = "write mode: PrimaryReplica, or delete the field";
        finding.refuse("spec.federation.uplink.whenCut", Reason::InvalidObject, message, remedy);
    }
    let mut rooms = Vec::new();
    for (i, candidate) in spec.candidates.iter().enumerate() {
        let field = format!("spec.federation.uplink.candidates[{i}]");
        let peer = find_peer(&format!("{field}.peer"), &candidate.peer, host, context, finding);
        if is_replica && peer.is_some_and(|peer| peer.spec.flavour == FlavourSpec::Openfire) {
            let message = format!("{} runs Openfire, which does not reflect messages to a replica", candidate.peer);
            finding.refuse(format!("{field}.peer"), Reason::InvalidObject, message, "write mode: PrimaryPrimary");
        }
        let room = match &candidate.room {
            Some(room) => localpart(&format!("{field}.room"), room, finding),
            None => local.map(str::to_owned),
        };
        if let (Some(peer), Some(room)) = (peer, room) {
            rooms.extend(BareJid::new(&format!("{room}@{}", peer.spec.domain)).ok());
        }
    }
    let mut rooms = rooms.into_iter();
    let mut uplink = Uplink::to(rooms.next()?);
    uplink.standby = rooms.collect();
    uplink.always = spec.join != Some(JoinSpec::WhenOccupied);
    uplink.replica = is_replica.then(|| match spec.when_cut.unwrap_or_default() {
        WhenCutSpec::Refuse => OutagePolicy::Refuse,
        WhenCutSpec::Continue => OutagePolicy::Continue,
    });
    let field = "spec.federation.uplink.failoverAfter";
    uplink.failover_after = spec.failover_after.check(field, finding).unwrap_or(uplink.failover_after);
    Some(uplink)
}

/// Looks up the FederationPeer named `peer`. The search uses the namespace of the room's MucService (`host`) instead of
/// the room's own, because the service's owners decide which peers are allowed.
fn find_peer<'a>(
    field: &str,
    peer: &str,
    host: Option<&MucService>,
    context: &ValidationContext<'a>,
    finding: &mut Findings,
) -> Option<&'a FederationPeer> {
    // Without a service there is no namespace to search. `resolve_service` has already reported the missing service.
    let host = host?;
    let ns = namespace(&host.metadata);
    let target = Resource::new("FederationPeer", ns, peer);
    let Some(found) = context.peers.get(ns, peer) else {
        let remedy = match context.peers.closest_name(ns, peer) {
            _ if equal_sites::has_site(host, peer) => {
                "that is an equal site, so delete the entry and write federation.equalSites: true".to_owned()
            }
            Some(similar) => format!("did you mean {similar:?}?"),
            None => "add it in the namespace of the MucService, or correct the name".to_owned(),
        };
        let message = format!("there is no FederationPeer {peer:?} in namespace {ns:?}");
        finding.refuse(field, Reason::PeerNotFound, message, remedy).because = Some(target);
        return None;
    };
    if context.peers.refused.contains(&target) {
        let message = format!("{target} is invalid");
        finding.refuse(field, Reason::PeerNotFound, message, "fix the errors in that object").because = Some(target);
        // The invalid peer is still returned, and the caller then uses its domain. Return `None` instead if that domain
        // is malformed.
        domain("", &found.spec.domain, &mut Findings::new(resource("", &found.metadata)))?;
    }
    Some(found)
}

/// Checks that a federated, semi-anonymous room sets `jidExposure`, its consent to other sites seeing real JIDs. A room
/// counts as federated if it has `spec.federation`, or if `spec.rooms` of a FederationPeer lets that peer join it.
fn check_jid_exposure(
    room: &FederatedRoom,
    host: Option<&MucService>,
    local: Option<&str>,
    context: &ValidationContext<'_>,
    finding: &mut Findings,
) {
    let remedy = "write spec.federation.jidExposure: Real, or spec.config.anonymity: NonAnonymous";
    let refuse = |finding: &mut Findings, message: String| {
        finding.refuse("spec.federation.jidExposure", Reason::JidExposureUndecided, message, remedy);
    };
    match &room.spec.federation {
        Some(federation) if federation.jid_exposure.is_some() => {}
        Some(FederationSpec { equal_sites: Some(true), all_sites: None | Some(false), downlinks, .. })
            if downlinks.is_empty() => {}
        Some(_) => refuse(
            finding,
            "a federated semi-anonymous room must set jidExposure, because peers see real JIDs".to_owned(),
        ),
        None => {
            let (Some(host), Some(local)) = (host, local) else { return };
            let is_tenants = tenants::entry(host, namespace(&room.metadata)).is_some();
            let admitting = context.peers.in_namespace(namespace(&host.metadata)).find(|peer| {
                let selects_all = peer.spec.rooms.as_ref().is_some_and(|rooms| rooms.all == Some(true));
                peer::admits(peer, local) && !(is_tenants && selects_all)
            });
            if let Some(peer) = admitting {
                let peer_resource = resource("FederationPeer", &peer.metadata);
                refuse(
                    finding,
                    format!(
                        "{peer_resource} may join this semi-anonymous room and see real JIDs, so jidExposure is required"
                    ),
                );
            }
        }
    }
}
