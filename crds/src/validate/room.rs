//! Checks of `FederatedRoom`.

use std::collections::{BTreeMap, BTreeSet};

use jid::BareJid;
use warren_model::{
    Anonymity, FederationConfig, History, OwnersConfig, RemoteMembers, Retention, Role, RoomConfig, Uplink, WhenCut,
};

use super::common::{AGE, FAILOVER, domain, duration, localpart, retention, unset};
use super::users::{Domains, affiliations};
use super::{AcceptedRoom, World, deprecated, name, namespace, peer, resource, service};
use crate::peer::{FederationPeer, FlavourSpec};
use crate::problem::{Finding, Reason, Resource};
use crate::room::{
    AffiliationPolicy, AnonymitySpec, DeletionPolicy, FederatedRoom, FederationSpec, HistorySpec, JoinSpec,
    RemoteMembersSpec, RoleSpec, UplinkMode, UplinkSpec, WhenCutSpec,
};
use crate::service::MucService;

/// The most history that a room sends to a joining client, in messages. It was the same when the schema allowed 1000.
const MAX_HISTORY_MESSAGES: u32 = 500;

pub(super) fn check(object: &FederatedRoom, world: &World<'_>, finding: &mut Finding) -> Option<AcceptedRoom> {
    let spec = &object.spec;
    let host = host(object, world, finding);
    let (field, text) = local(object);
    let local = localpart(field, text, finding);
    let settings = spec.config.clone().unwrap_or_default();
    let password = settings.password_secret_ref.as_ref().and_then(|reference| {
        world.secrets.resolve(namespace(&object.metadata), "spec.config.passwordSecretRef", reference, finding)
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
    let max_occupants = settings.max_occupants.and_then(|n| u32::try_from(n).ok().filter(|n| *n > 0));
    if settings.max_occupants.is_some() && max_occupants.is_none() {
        let remedy = "write a number of 1 to 10000, or delete the field: then the service's limit counts";
        finding.refuse("spec.config.maxOccupants", Reason::InvalidObject, "a room needs room for somebody", remedy);
    }
    let federation = federation(spec.federation.as_ref(), host, local.as_deref(), world, finding);
    if anonymity == Anonymity::SemiAnonymous {
        exposure(spec.federation.as_ref(), host, local.as_deref(), world, finding);
    }
    let entries = spec.affiliations.as_ref().map(|a| a.entries.as_slice()).unwrap_or_default();
    let domains = host.map(|host| Domains::of_site(host, world)).unwrap_or_default();
    let policy = spec.affiliations.as_ref().map(|a| a.policy).unwrap_or_default();
    let archives = [spec.archive.as_ref(), host.and_then(|host| host.spec.archive.as_ref())];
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
        password,
        history: history(settings.history.as_ref(), &retention, finding),
        retention,
        archive_disabled: archives.iter().flatten().find_map(|archive| archive.enabled) == Some(false),
        unset: unset_fields(spec, unset(&archives)),
        resource: None,
        affiliations: affiliations(entries, &domains, finding),
        affiliations_authoritative: policy == AffiliationPolicy::Authoritative,
        federation,
        owners: OwnersConfig::default(),
    };
    let jid = BareJid::new(&format!("{}@{}", local?, host?.spec.domain)).ok()?;
    Some(AcceptedRoom { jid, config, destroy_on_delete: spec.deletion_policy == DeletionPolicy::Destroy })
}

/// Adds the access settings that the manifest omits to its unset `archive` fields.
fn unset_fields(spec: &crate::room::FederatedRoomSpec, archive: warren_model::Unset) -> warren_model::Unset {
    let config = spec.config.clone().unwrap_or_default();
    let history = config.history.unwrap_or_default();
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
        ..archive
    }
}

/// The address that the object claims, refused or not.
pub(super) fn address(object: &FederatedRoom, world: &World<'_>) -> Option<BareJid> {
    let mut ignored = Finding::of(resource("FederatedRoom", &object.metadata));
    let host = host(object, world, &mut ignored)?;
    let local = localpart("", local(object).1, &mut ignored)?;
    BareJid::new(&format!("{local}@{}", host.spec.domain)).ok()
}

fn role(spec: RoleSpec) -> Role {
    match spec {
        RoleSpec::Moderator => Role::Moderator,
        RoleSpec::Participant => Role::Participant,
        RoleSpec::Visitor => Role::Visitor,
    }
}

/// The localpart with the field that it comes from.
fn local(object: &FederatedRoom) -> (&'static str, &str) {
    match &object.spec.localpart {
        Some(text) => ("spec.localpart", text),
        None => ("metadata.name", name(&object.metadata)),
    }
}

/// The service that hosts the room.
fn host<'a>(object: &FederatedRoom, world: &World<'a>, finding: &mut Finding) -> Option<&'a MucService> {
    let own = namespace(&object.metadata);
    let reference = &object.spec.service_ref;
    let ns = reference.namespace.as_deref().unwrap_or(own);
    let target = Resource::new("MucService", ns, &reference.name);
    let foreign = ns != own && !world.open;
    let Some(service) = world.services.get(ns, &reference.name) else {
        if foreign {
            not_allowed(&target, own, finding);
            return None;
        }
        let remedy = match world.services.like(ns, &reference.name) {
            Some(like) => format!("did you mean {like:?}?"),
            None if reference.namespace.is_none() => {
                "add it, or write serviceRef.namespace when it is in another namespace".to_owned()
            }
            None => "add it, or correct the reference".to_owned(),
        };
        let message = format!("there is no MucService {:?} in namespace {ns:?}", reference.name);
        finding.refuse("spec.serviceRef.name", Reason::ServiceNotFound, message, remedy).because = Some(target);
        return None;
    };
    if !service::takes(service, own) {
        not_allowed(&target, own, finding);
        return None;
    }
    if world.services.refused.contains(&target) {
        let message = format!("{target} is refused itself");
        finding
            .refuse("spec.serviceRef.name", Reason::ServiceNotFound, message, "correct what is wrong there")
            .because = Some(target);
    }
    Some(service)
}

/// Says that a service takes no rooms from namespace `own`, or does not exist: whoever may not use it is not told which.
fn not_allowed(target: &Resource, own: &str, finding: &mut Finding) {
    finding.refuse(
        "spec.serviceRef",
        Reason::NamespaceNotAllowed,
        format!("{target} takes no rooms from namespace {own:?}"),
        "write spec.allowedRooms.namespaces.from: All there, or put the room into its namespace",
    );
}

/// What newcomers are shown: nothing that is to be deleted.
fn history(spec: Option<&HistorySpec>, kept: &Retention, finding: &mut Finding) -> History {
    let default = History::default();
    let spec = spec.cloned().unwrap_or_default();
    let max_messages = match spec.max_messages.map(u32::try_from) {
        None => default.max_messages,
        Some(Ok(n)) if n <= MAX_HISTORY_MESSAGES => n,
        Some(Ok(..=1000)) => {
            let message = "values above 500 are deprecated: a joining client receives at most 500 messages";
            let remedy = "write 500; clients read older messages from the archive (spec.archive)";
            finding.warn("spec.config.history.maxMessages", Reason::Deprecated, message, remedy);
            MAX_HISTORY_MESSAGES
        }
        Some(_) => {
            let message = "history cannot have so many messages";
            finding.refuse("spec.config.history.maxMessages", Reason::InvalidObject, message, "write 0 to 500");
            default.max_messages
        }
    };
    let max_age = spec
        .max_age
        .as_ref()
        .map(|age| duration("spec.config.history.maxAge", Some(age), std::time::Duration::ZERO, &AGE, finding));
    History {
        max_messages: max_messages.min(kept.max_messages.unwrap_or(u32::MAX)),
        max_age: max_age.into_iter().chain(kept.max_age).min(),
    }
}

fn federation(
    spec: Option<&FederationSpec>,
    host: Option<&MucService>,
    local: Option<&str>,
    world: &World<'_>,
    finding: &mut Finding,
) -> Option<FederationConfig> {
    let spec = spec?;
    deprecated::federation(spec, finding);
    let uplink = spec.uplink.as_ref().and_then(|u| uplink(u, host, local, world, finding));
    let (mut downlinks, mut remote) = (BTreeSet::new(), BTreeMap::new());
    for (i, downlink) in spec.downlinks.iter().enumerate() {
        let field = format!("spec.federation.downlinks[{i}].peer");
        let Some(peer) = find_peer(&field, &downlink.peer, host, world, finding) else { continue };
        let domain = peer.spec.domain.clone().into_boxed_str();
        if downlink.remote_kick.is_some() || downlink.remote_moderation.is_some() {
            let theirs = peer::remote(peer.spec.remote_kick, peer.spec.remote_moderation, None);
            remote.insert(domain.clone(), peer::remote(downlink.remote_kick, downlink.remote_moderation, Some(theirs)));
        }
        if !downlinks.insert(domain) {
            let message = format!("{} is listed twice", downlink.peer);
            finding.refuse(field, Reason::InvalidObject, message, "delete one of them");
        }
    }
    required(spec, finding);
    let remote_members = spec.remote_members.map(|members| match members {
        RemoteMembersSpec::Listed => RemoteMembers::Listed,
        RemoteMembersSpec::TrustPeer => RemoteMembers::TrustPeer,
    });
    Some(FederationConfig { uplink, downlinks, remote, remote_members })
}

/// What counts towards Ready is something that the room is federated with.
fn required(spec: &FederationSpec, finding: &mut Finding) {
    let candidates = spec.uplink.iter().flat_map(|u| &u.candidates).map(|c| &c.peer);
    let named: BTreeSet<_> = candidates.chain(spec.downlinks.iter().map(|d| &d.peer)).collect();
    let mut seen = BTreeSet::new();
    for (i, peer) in spec.required.iter().enumerate() {
        let field = format!("spec.federation.required[{i}]");
        if !named.contains(peer) {
            let message = format!("neither uplink nor downlinks name the peer {peer:?}");
            finding.refuse(field, Reason::InvalidObject, message, "name it there, or delete it here");
        } else if !seen.insert(peer) {
            finding.refuse(field, Reason::InvalidObject, format!("{peer} is listed twice"), "delete one of them");
        }
    }
}

fn uplink(
    spec: &UplinkSpec,
    host: Option<&MucService>,
    local: Option<&str>,
    world: &World<'_>,
    finding: &mut Finding,
) -> Option<Uplink> {
    let is_replica = spec.mode == UplinkMode::PrimaryReplica;
    let always = spec.join == JoinSpec::Always;
    if spec.when_cut.is_some() && !is_replica {
        let message = "only a replica needs its primary to go on";
        let remedy = "write mode: PrimaryReplica, or delete the field";
        finding.refuse("spec.federation.uplink.whenCut", Reason::InvalidObject, message, remedy);
    }
    let (mut rooms, mut named) = (Vec::new(), BTreeSet::new());
    for (i, candidate) in spec.candidates.iter().enumerate() {
        let field = format!("spec.federation.uplink.candidates[{i}]");
        let peer = find_peer(&format!("{field}.peer"), &candidate.peer, host, world, finding);
        if is_replica && peer.is_some_and(|peer| peer.spec.flavour == FlavourSpec::Openfire) {
            let message = format!("{} is an Openfire, which sends no message back to a replica", candidate.peer);
            finding.refuse(format!("{field}.peer"), Reason::InvalidObject, message, "write mode: PrimaryPrimary");
        }
        if always && let Some(peer) = peer.filter(|peer| peer.spec.flavour != FlavourSpec::Warren) {
            let by = resource("FederationPeer", &peer.metadata);
            let message =
                format!("{by} may be another server than Warren, which is joined only for somebody who is there");
            let remedy = "write spec.flavour: Warren there, or join: WhenOccupied here";
            finding.refuse(format!("{field}.peer"), Reason::InvalidObject, message, remedy);
        }
        let room = match &candidate.room {
            Some(room) => localpart(&format!("{field}.room"), room, finding),
            None => local.map(str::to_owned),
        };
        if !named.insert(&candidate.peer) {
            let message = format!("{} is listed twice", candidate.peer);
            finding.refuse(format!("{field}.peer"), Reason::InvalidObject, message, "delete one of them");
        } else if let (Some(peer), Some(room)) = (peer, room) {
            rooms.extend(BareJid::new(&format!("{room}@{}", peer.spec.domain)).ok());
        }
    }
    if spec.candidates.is_empty() {
        let message = "an uplink needs a candidate";
        finding.refuse(
            "spec.federation.uplink.candidates",
            Reason::InvalidObject,
            message,
            "name the FederationPeer, or delete uplink: then the room is only joined",
        );
    }
    let mut rooms = rooms.into_iter();
    let mut uplink = Uplink::to(rooms.next()?);
    uplink.standby = rooms.collect();
    uplink.always = always;
    uplink.replica = is_replica.then(|| match spec.when_cut.unwrap_or_default() {
        WhenCutSpec::Refuse => WhenCut::Refuse,
        WhenCutSpec::Continue => WhenCut::Continue,
    });
    let field = "spec.federation.uplink.failoverAfter";
    uplink.failover_after = duration(field, spec.failover_after.as_ref(), uplink.failover_after, &FAILOVER, finding);
    Some(uplink)
}

/// A peer by name, in the namespace of the service: the people who own the service decide who its peers are.
fn find_peer<'a>(
    field: &str,
    peer: &str,
    host: Option<&MucService>,
    world: &World<'a>,
    finding: &mut Finding,
) -> Option<&'a FederationPeer> {
    // Without a service nobody can say where to look; that problem is named already.
    let ns = namespace(&host?.metadata);
    let target = Resource::new("FederationPeer", ns, peer);
    let Some(found) = world.peers.get(ns, peer) else {
        let remedy = match world.peers.like(ns, peer) {
            Some(like) => format!("did you mean {like:?}?"),
            None => "add it in the namespace of the MucService, or correct the name".to_owned(),
        };
        let message = format!("there is no FederationPeer {peer:?} in namespace {ns:?}");
        finding.refuse(field, Reason::PeerNotFound, message, remedy).because = Some(target);
        return None;
    };
    if world.peers.refused.contains(&target) {
        let message = format!("{target} is refused itself");
        finding.refuse(field, Reason::PeerNotFound, message, "correct what is wrong there").because = Some(target);
        // Its domain may be what is wrong.
        domain("", &found.spec.domain, &mut Finding::of(resource("", &found.metadata)))?;
    }
    Some(found)
}

/// A room whose real JIDs leave the site says so, whether it is federated by its own words or by a peer's.
fn exposure(
    spec: Option<&FederationSpec>,
    host: Option<&MucService>,
    local: Option<&str>,
    world: &World<'_>,
    finding: &mut Finding,
) {
    let remedy = "write spec.federation.jidExposure: Real, or spec.config.anonymity: NonAnonymous";
    let refuse = |finding: &mut Finding, message: String| {
        finding.refuse("spec.federation.jidExposure", Reason::JidExposureUndecided, message, remedy);
    };
    match spec {
        Some(federation) if federation.jid_exposure.is_some() => {}
        Some(_) => refuse(finding, "a federated semi-anonymous room must say who may see real JIDs".to_owned()),
        None => {
            let (Some(host), Some(local)) = (host, local) else { return };
            let admitting = world.peers.in_namespace(namespace(&host.metadata)).find(|p| peer::admits(p, local));
            if let Some(by) = admitting {
                let by = resource("FederationPeer", &by.metadata);
                refuse(
                    finding,
                    format!("{by} admits its rooms to this semi-anonymous room, which must say who may see real JIDs"),
                );
            }
        }
    }
}
