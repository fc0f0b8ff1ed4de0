//! Checks of `FederationPeer`.

use std::collections::BTreeSet;

use warren_model::{Endpoint, FlavourHint, PeerConfig, PeerRooms, PeerStreams, PeerTimers, Proof, RemotePolicy, Vouch};

use super::common::{GRACE, WAIT, domain, domains, duration, host_mistake, limits, localpart};
use super::{World, deprecated, name, namespace, room};
use crate::peer::{
    FederationPeer, FlavourSpec, LinkProfile, PeerRoomsSpec, PeerTimersSpec, RemoteKick, RemoteModeration, VouchSpec,
};
use crate::problem::{Finding, Reason, Resource};
use crate::service::{Mechanism, RoomCreation};
use crate::suggest::closest;

pub(super) fn check(object: &FederationPeer, world: &World<'_>, finding: &mut Finding) -> Option<PeerConfig> {
    let spec = &object.spec;
    let peer_domain = domain("spec.domain", &spec.domain, finding);
    let vouch = vouch(&spec.vouch, finding);
    ours(object, world, finding);
    deprecated::peer(spec, finding);
    vouched_room_domains(object, world, finding);
    unknown_rooms(object, world, finding);
    let without = "then only rooms that list the peer under downlinks are joined";
    let ours = rooms("spec.rooms", spec.rooms.as_ref(), without, finding);
    let without = "then only rooms that an uplink names are joined";
    let theirs = rooms("spec.theirRooms", spec.their_rooms.as_ref(), without, finding);
    let flavour = match spec.flavour {
        FlavourSpec::Auto => FlavourHint::Auto,
        FlavourSpec::Warren => FlavourHint::Warren,
        FlavourSpec::Openfire => FlavourHint::Openfire,
        FlavourSpec::Xep => FlavourHint::Xep,
    };
    let streams = streams(object, world, finding);
    let remote = remote(spec.remote_kick, spec.remote_moderation, None);
    let slow = spec.profile == LinkProfile::Slow;
    let timers = timers(spec.timers.as_ref(), if slow { PeerTimers::SLOW } else { PeerTimers::default() }, finding);
    let limits = limits(spec.limits.as_ref(), finding);
    let (domain, vouch, rooms, their_rooms) = (peer_domain?, vouch?, ours?, theirs?);
    let (suspended, shares_archive) = (spec.suspended, spec.shares_archive);
    Some(PeerConfig {
        domain,
        vouch,
        rooms,
        their_rooms,
        flavour,
        timers,
        slow,
        limits,
        suspended,
        shares_archive,
        remote,
        streams,
    })
}

/// The way between the peer's server and us.
fn streams(object: &FederationPeer, world: &World<'_>, finding: &mut Finding) -> PeerStreams {
    let spec = &object.spec;
    let ns = namespace(&object.metadata);
    let mut services = world.services.in_namespace(ns).peekable();
    if services.peek().is_some() && services.all(|service| service.spec.transport.s2s.is_none()) {
        if spec.auth.is_some() {
            finding.refuse(
                "spec.auth",
                Reason::AuthNotEnforceable,
                "behind a component the XMPP server finds out who the peer is, and nobody else can",
                "delete auth, and ask for certificates in the XMPP server's configuration",
            );
        }
        if !spec.endpoints.is_empty() {
            finding.refuse(
                "spec.endpoints",
                Reason::InvalidObject,
                "behind a component the XMPP server looks for the peer, and asks the DNS",
                "delete endpoints, or let the MucService have transport.s2s",
            );
        }
        return PeerStreams::default();
    }
    for (i, endpoint) in spec.endpoints.iter().enumerate() {
        if let Some(remedy) = host_mistake(&endpoint.host) {
            let message = format!("{:?} is not a host name or IP address", endpoint.host);
            finding.warn(format!("spec.endpoints[{i}].host"), Reason::NeverMatches, message, remedy);
        }
    }
    let endpoints = spec.endpoints.iter().filter_map(|endpoint| {
        let port = u16::try_from(endpoint.port).ok()?;
        Some(Endpoint { host: endpoint.host.as_str().into(), port, direct_tls: endpoint.direct_tls })
    });
    let endpoints = endpoints.collect();
    let Some(auth) = &spec.auth else { return PeerStreams { endpoints, ..PeerStreams::default() } };
    let authorities = auth.ca_bundle_ref.as_ref();
    let authorities = authorities.and_then(|at| world.secrets.authorities(ns, "spec.auth.caBundleRef", at, finding));
    let asks_for_certificate = auth.ca_bundle_ref.is_some() || !auth.pinned_sha256.is_empty();
    let proof = match auth.mechanism {
        Some(Mechanism::Dialback) if asks_for_certificate => {
            let message =
                "with Dialback no certificate counts, and caBundleRef and pinnedSha256 are about certificates";
            finding.refuse(
                "spec.auth.mechanism",
                Reason::InvalidObject,
                message,
                "write External, or delete the others",
            );
            Proof::Dialback
        }
        Some(Mechanism::Dialback) => Proof::Dialback,
        Some(Mechanism::External) => Proof::Certificate,
        None if asks_for_certificate => Proof::Certificate,
        None => Proof::Any,
    };
    let keys = auth.pinned_sha256.iter().map(|key| key.as_str().into()).collect();
    PeerStreams { endpoints, proof, require_tls: auth.require_tls, authorities: authorities.unwrap_or_default(), keys }
}

/// The rights of a peer's moderators. An unset field comes from `inherited`, or else from the defaults.
pub(super) fn remote(
    kick: Option<RemoteKick>,
    moderation: Option<RemoteModeration>,
    inherited: Option<RemotePolicy>,
) -> RemotePolicy {
    let moderation_unset = moderation.is_none() && inherited.is_none_or(|policy| policy.moderation_unset);
    let otherwise = inherited.unwrap_or_default();
    let kick = kick.map_or(otherwise.kick, |kick| match kick {
        RemoteKick::Honour => warren_model::RemoteKick::Honour,
        RemoteKick::Ignore => warren_model::RemoteKick::Ignore,
    });
    let moderation = moderation.map_or(otherwise.moderation, |moderation| match moderation {
        RemoteModeration::Honour => warren_model::RemoteModeration::Honour,
        RemoteModeration::Hide => warren_model::RemoteModeration::Hide,
        RemoteModeration::Ignore => warren_model::RemoteModeration::Ignore,
    });
    RemotePolicy { kick, moderation, moderation_unset }
}

/// What may never be given away: our domains.
fn ours(object: &FederationPeer, world: &World<'_>, finding: &mut Finding) {
    let spec = &object.spec;
    let ns = namespace(&object.metadata);
    let mut services = world.services.in_namespace(ns).peekable();
    if services.peek().is_none() {
        finding
            .refuse(
                "metadata.namespace",
                Reason::ServiceNotFound,
                format!("namespace {ns:?} has no MucService, whose peer this could be"),
                "put the FederationPeer into the namespace of the MucService",
            )
            .because = Some(Resource::new("MucService", ns, ""));
    }
    for service in services {
        let by = format!("MucService {ns}/{}", name(&service.metadata));
        if service.spec.domain == spec.domain {
            finding.refuse(
                "spec.domain",
                Reason::InvalidObject,
                format!("{} is the domain of {by} itself", spec.domain),
                "write the domain of the remote room service",
            );
        }
        if service.spec.home_domains.contains(&spec.domain) {
            finding.refuse(
                "spec.domain",
                Reason::InvalidObject,
                format!("{} is a home domain of {by}, so of our own users", spec.domain),
                "write the domain of the remote room service",
            );
        }
    }
    for (i, vouched) in spec.vouch.domains.iter().flatten().enumerate() {
        let owner = world
            .services
            .in_namespace(ns)
            .find(|service| service.spec.home_domains.contains(vouched) || service.spec.domain == *vouched);
        if let Some(owner) = owner {
            let by = name(&owner.metadata);
            finding.refuse(
                format!("spec.vouch.domains[{i}]"),
                Reason::InvalidObject,
                format!("{vouched} is our own (MucService {ns}/{by}): no peer may vouch for our users"),
                "delete it",
            );
        }
    }
}

/// Warns if `vouch` names the domain of a room service, which has no users.
fn vouched_room_domains(object: &FederationPeer, world: &World<'_>, finding: &mut Finding) {
    for (i, vouched) in object.spec.vouch.domains.iter().flatten().enumerate() {
        let mut peers = world.peers.in_namespace(namespace(&object.metadata));
        let Some(peer) = peers.find(|peer| peer.spec.domain == *vouched) else { continue };
        finding.warn(
            format!("spec.vouch.domains[{i}]"),
            Reason::NeverMatches,
            format!(
                "{vouched} is the room domain of FederationPeer {}, not the domain of its users, so it admits none of them",
                name(&peer.metadata)
            ),
            "list the domains of the users' accounts: the homeDomains of the other site",
        );
    }
}

/// Warns about entries of `rooms.localparts` that name no declared room. A room that a user creates also matches, so
/// while users may create rooms only wildcards and likely typing mistakes are reported.
fn unknown_rooms(object: &FederationPeer, world: &World<'_>, finding: &mut Finding) {
    let Some(localparts) = object.spec.rooms.as_ref().and_then(|rooms| rooms.localparts.as_ref()) else { return };
    let ns = namespace(&object.metadata);
    let hosted = world
        .rooms
        .iter()
        .filter(|room| room.spec.service_ref.namespace.as_deref().unwrap_or_else(|| namespace(&room.metadata)) == ns);
    let declared: BTreeSet<_> = hosted.filter_map(|object| room::address(object, world)).collect();
    let declared: BTreeSet<&str> = declared.iter().filter_map(|jid| Some(jid.node()?.as_str())).collect();
    let only_declared =
        world.services.in_namespace(ns).all(|service| service.spec.room_creation == Some(RoomCreation::Nobody));
    let listed: Vec<_> = localparts.iter().map(|text| jid::NodePart::new(text).ok()).collect();
    let admitted: BTreeSet<&str> = listed.iter().flatten().map(|localpart| localpart.as_str()).collect();
    for (i, localpart) in listed.iter().enumerate() {
        let Some(localpart) = localpart.as_deref().map(jid::NodeRef::as_str) else { continue };
        if declared.contains(localpart) {
            continue;
        }
        let remedy = if localpart.contains('*') {
            "list each room, or write all: true; wildcards are not supported".to_owned()
        } else if let Some(similar) = closest(localpart, declared.difference(&admitted).copied()) {
            format!("did you mean {similar:?}?")
        } else if only_declared {
            "declare the room, or delete the entry".to_owned()
        } else {
            continue;
        };
        let message = format!("no FederatedRoom has the localpart {localpart:?}");
        finding.warn(format!("spec.rooms.localparts[{i}]"), Reason::NeverMatches, message, remedy);
    }
}

fn vouch(spec: &VouchSpec, finding: &mut Finding) -> Option<Vouch> {
    match (&spec.domains, spec.any.unwrap_or_default()) {
        (Some(list), false) if !list.is_empty() => Some(Vouch::Domains(domains("spec.vouch.domains", list, finding))),
        (None, true) => Some(Vouch::Any),
        (given, _) => {
            let message =
                if given.as_ref().is_some_and(|l| !l.is_empty()) { "both are given" } else { "neither is given" };
            finding.refuse(
                "spec.vouch",
                Reason::InvalidObject,
                format!("exactly one of domains and any: true is needed, and {message}"),
                "list the domains of the peer's users",
            );
            None
        }
    }
}

/// `without`: what holds if the field is deleted.
fn rooms(at: &str, spec: Option<&PeerRoomsSpec>, without: &str, finding: &mut Finding) -> Option<PeerRooms> {
    let Some(spec) = spec else { return Some(PeerRooms::Listed) };
    match (&spec.localparts, spec.all.unwrap_or_default()) {
        (Some(list), false) if !list.is_empty() => {
            let mut all = BTreeSet::new();
            for (i, value) in list.iter().enumerate() {
                let field = format!("{at}.localparts[{i}]");
                let Some(part) = localpart(&field, value, finding) else { continue };
                if !all.insert(part.into_boxed_str()) {
                    finding.refuse(
                        field,
                        Reason::InvalidObject,
                        format!("{value} is listed twice"),
                        "delete one of them",
                    );
                }
            }
            Some(PeerRooms::Only(all))
        }
        (None, true) => Some(PeerRooms::All),
        // `deprecated::peer` refuses the selector.
        (None, false) if spec.selector.is_some() => None,
        (given, _) => {
            let message =
                if given.as_ref().is_some_and(|l| !l.is_empty()) { "both are given" } else { "neither is given" };
            finding.refuse(
                at,
                Reason::InvalidObject,
                format!("exactly one of localparts and all: true is needed, and {message}"),
                format!("list localparts, or delete this field: {without}"),
            );
            None
        }
    }
}

/// Whether the peer's own `rooms` admit a room, whatever the room says. Tolerates what `check` refuses.
pub(super) fn admits(peer: &FederationPeer, room: &str) -> bool {
    let Some(rooms) = &peer.spec.rooms else { return false };
    rooms.all.unwrap_or_default()
        || rooms.localparts.iter().flatten().any(|l| jid::NodePart::new(l).is_ok_and(|l| l.as_str() == room))
}

fn timers(spec: Option<&PeerTimersSpec>, default: PeerTimers, finding: &mut Finding) -> PeerTimers {
    let Some(spec) = spec else { return default };
    let mut timer =
        |name: &str, value, default, bounds| duration(&format!("spec.timers.{name}"), value, default, bounds, finding);
    PeerTimers {
        ack_timeout: timer("ackTimeout", spec.ack_timeout.as_ref(), default.ack_timeout, &WAIT),
        peering_grace: timer("peeringGrace", spec.peering_grace.as_ref(), default.peering_grace, &GRACE),
        retry: timer("retry", spec.retry.as_ref(), default.retry, &WAIT),
    }
}
