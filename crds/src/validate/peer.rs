//! Checks of `FederationPeer`.

use std::collections::BTreeSet;

use warren_model::backlog::BacklogLimits;
use warren_model::{
    AuthMethod, Endpoint, FastSettings, FlavourHint, PeerConfig, PeerRooms, PeerStreams, PeerTimers, RemotePolicy,
    Vouch,
};

use super::common::{domain, invalid_host_remedy, limits, localpart};
use super::{ValidationContext, files, link, name, namespace, pairing, removed, standby};
use crate::bounded::Bounded;
use crate::peer::{
    BacklogSpec, CatchUp, FederationPeer, FlavourSpec, LinkProfile, PeerPresence, PeerRoomsSpec, PeerTimersSpec,
    RemoteKick, RemoteModeration, VouchSpec,
};
use crate::problem::{Findings, Reason, Resource};
use crate::service::Mechanism;

pub(super) fn check(
    object: &FederationPeer,
    context: &ValidationContext<'_>,
    finding: &mut Findings,
) -> Option<PeerConfig> {
    let spec = &object.spec;
    let peer_domain = domain("spec.domain", &spec.domain, finding);
    let vouch = vouch(&spec.vouch, finding);
    if !standby::is_this_site(object, context) {
        check_local_domains(object, context, finding);
    }
    super::equal_sites::check_peer(object, context, finding);
    let standby = standby::role(object, context, finding);
    pairing::check_overlap(object, context, finding);
    removed::peer(spec, finding);
    warn_vouched_room_domains(object, context, finding);
    let fallback = "the peer may then join only rooms that list it in downlinks";
    let local_rooms = rooms("spec.rooms", spec.rooms.as_ref(), fallback, finding);
    let fallback = "this site then joins only rooms that an uplink lists";
    let remote_rooms = rooms("spec.theirRooms", spec.their_rooms.as_ref(), fallback, finding);
    let flavour = match spec.flavour {
        FlavourSpec::Auto => FlavourHint::Auto,
        FlavourSpec::Warren => FlavourHint::Warren,
        FlavourSpec::Openfire => FlavourHint::Openfire,
        FlavourSpec::Xep => FlavourHint::Xep,
    };
    let streams = PeerStreams { compact: spec.compact_link == Some(true), ..streams(object, context, finding) };
    let is_invited = streams.pairing.as_ref().is_some_and(|pairing| !pairing.is_hub());
    check_extensions(object, finding);
    let remote = remote_policy(spec.remote_kick, spec.remote_moderation, None);
    let default_timers = match spec.profile {
        LinkProfile::Normal => PeerTimers::default(),
        LinkProfile::Slow | LinkProfile::Auto => PeerTimers::SLOW,
        LinkProfile::HF => PeerTimers::HF,
    };
    let is_auto = spec.profile == LinkProfile::Auto;
    let auto = is_auto.then(|| FastSettings {
        // The same fields are checked below.
        timers: timers(spec.timers.as_ref(), PeerTimers::default(), &mut Findings::new(finding.resource.clone())),
        presence_summary: spec.presence == Some(PeerPresence::Summary),
        live_first: spec.catch_up == Some(CatchUp::LiveFirst),
    });
    let timers = timers(spec.timers.as_ref(), default_timers, finding);
    let daily_budget_bytes = link::check(object, context, finding);
    let limits = limits("spec.limits", spec.limits.as_ref(), finding);
    let backlog = backlog(spec.backlog.as_ref(), finding);
    let files = files::peer(object, context, finding);
    let (domain, vouch, rooms, their_rooms) = (peer_domain?, vouch?, local_rooms?, remote_rooms?);
    let (suspended, shares_archive) = (spec.suspended, spec.shares_archive);
    Some(PeerConfig {
        domain,
        vouch,
        rooms,
        their_rooms,
        offers_rooms: spec.offers_rooms.unwrap_or(is_invited),
        subscribe: spec.subscribe.unwrap_or_default(),
        shares_user_rooms: spec.shares_user_rooms.unwrap_or_default(),
        shares_public_rooms: spec.shares_public_rooms.unwrap_or_default(),
        remote_owners: spec.remote_owners.unwrap_or_default(),
        shares_people: spec.shares_people.unwrap_or_default(),
        flavour,
        timers,
        slow: spec.profile != LinkProfile::Normal,
        hf: spec.profile == LinkProfile::HF,
        auto,
        daily_budget_bytes,
        presence_summary: spec.presence.map_or(is_auto, |presence| presence == PeerPresence::Summary),
        live_first: spec.catch_up.map_or(is_auto, |order| order == CatchUp::LiveFirst),
        limits,
        backlog,
        files,
        suspended,
        shares_archive,
        remote,
        streams,
        standby,
        accepts_standby: spec.accepts_standby == Some(true),
        is_equal: false,
    })
}

/// Checks the fields that need Warren's extensions on the peer.
fn check_extensions(object: &FederationPeer, finding: &mut Findings) {
    let spec = &object.spec;
    for (field, value) in [
        ("spec.offersRooms", spec.offers_rooms),
        ("spec.subscribe", spec.subscribe),
        ("spec.compactLink", spec.compact_link),
        ("spec.sharesUserRooms", spec.shares_user_rooms),
        ("spec.sharesPublicRooms", spec.shares_public_rooms),
        ("spec.remoteOwners", spec.remote_owners),
        ("spec.sharesPeople", spec.shares_people),
        ("spec.catchUp", spec.catch_up.map(|order| order == CatchUp::LiveFirst)),
        ("spec.files", Some(spec.files.is_some())),
    ] {
        if value == Some(true) && matches!(spec.flavour, FlavourSpec::Openfire | FlavourSpec::Xep) {
            let remedy = "delete the field, or correct spec.flavour";
            finding.refuse(field, Reason::InvalidObject, "only a Warren site supports this", remedy);
        }
    }
    if spec.subscribe == Some(true) && spec.their_rooms.is_some() {
        let problem = "with subscribe, each of the peer's rooms would have two copies on this site";
        finding.refuse("spec.theirRooms", Reason::InvalidObject, problem, "delete theirRooms");
    }
}

/// Validates `spec.endpoints` and `spec.auth`, the settings for server-to-server streams to the peer. They are refused
/// if all services in the peer's namespace connect as components (XEP-0114), because the XMPP server then opens the
/// streams.
fn streams(object: &FederationPeer, context: &ValidationContext<'_>, finding: &mut Findings) -> PeerStreams {
    let spec = &object.spec;
    let ns = namespace(&object.metadata);
    let mut services = context.services.in_namespace(ns).peekable();
    if services.peek().is_some() && services.all(|service| service.spec.transport.s2s.is_none()) {
        if spec.auth.is_some() {
            finding.refuse(
                "spec.auth",
                Reason::AuthNotEnforceable,
                "in component mode, only the XMPP server can authenticate the peer",
                "delete auth, and require certificates in the XMPP server's configuration",
            );
        }
        if !spec.endpoints.is_empty() {
            finding.refuse(
                "spec.endpoints",
                Reason::InvalidObject,
                "in component mode, the XMPP server locates the peer through DNS",
                "delete endpoints, or use transport.s2s in the MucService",
            );
        }
        if spec.compact_link == Some(true) {
            finding.refuse(
                "spec.compactLink",
                Reason::InvalidObject,
                "in component mode, the XMPP server connects to the peer",
                "delete compactLink, or use transport.s2s in the MucService",
            );
        }
        return PeerStreams::default();
    }
    for (i, endpoint) in spec.endpoints.iter().enumerate() {
        if let Some(remedy) = invalid_host_remedy(&endpoint.host) {
            let message = format!("{:?} is not a host name or IP address", endpoint.host);
            finding.warn(format!("spec.endpoints[{i}].host"), Reason::NeverMatches, message, remedy);
        }
    }
    let endpoints = spec.endpoints.iter().filter_map(|endpoint| {
        let port = u16::try_from(endpoint.port).ok()?;
        Some(Endpoint { host: endpoint.host.as_str().into(), port, direct_tls: endpoint.direct_tls })
    });
    let endpoints = endpoints.collect();
    let auth = &spec.auth.clone().unwrap_or_default();
    if auth.pairing.is_some() {
        return pairing::streams(object, auth, endpoints, context, finding);
    }
    let authorities = auth.ca_bundle_ref.as_ref();
    let authorities =
        authorities.and_then(|at| context.secrets.resolve_ca_bundle(ns, "spec.auth.caBundleRef", at, finding));
    let requires_certificate = auth.ca_bundle_ref.is_some() || !auth.pinned_sha256.is_empty();
    let proof = match auth.mechanism {
        Some(Mechanism::Dialback) if requires_certificate => {
            let message = "Dialback does not verify certificates, so caBundleRef and pinnedSha256 would have no effect";
            finding.refuse(
                "spec.auth.mechanism",
                Reason::InvalidObject,
                message,
                "write External, or delete caBundleRef and pinnedSha256",
            );
            AuthMethod::Dialback
        }
        Some(Mechanism::Dialback) => AuthMethod::Dialback,
        Some(Mechanism::External) => AuthMethod::Certificate,
        None if requires_certificate => AuthMethod::Certificate,
        None => {
            check_single_mechanism(object, context, finding);
            AuthMethod::Any
        }
    };
    let keys = auth.pinned_sha256.iter().map(|key| key.as_str().into()).collect();
    let authorities = authorities.unwrap_or_default();
    PeerStreams { endpoints, proof, require_tls: auth.require_tls, authorities, keys, ..PeerStreams::default() }
}

/// Refuses a peer that leaves its authentication to a service with both mechanisms. Dialback would give the rooms to
/// whoever answers at the peer's address, and requiring a certificate would silently cut off a peer that has none.
fn check_single_mechanism(object: &FederationPeer, context: &ValidationContext<'_>, finding: &mut Findings) {
    let services = context.services.in_namespace(namespace(&object.metadata));
    let mut transports = services.filter_map(|service| service.spec.transport.s2s.as_ref());
    if transports.any(|s2s| s2s.allows(Mechanism::External) && s2s.allows(Mechanism::Dialback)) {
        finding.refuse(
            "spec.auth.mechanism",
            Reason::AuthUndecided,
            "the manifest does not say how the peer authenticates",
            "write auth: {mechanism: External} if it has a valid certificate, or pin its key; with Dialback, whoever \
             answers at its address counts as the peer",
        );
    }
}

/// Resolves how kicks and message removals by a peer's moderators affect the local room. If `kick` or `moderation` is
/// `None`, its value comes from `inherited`, or else from the defaults.
pub(super) fn remote_policy(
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

/// Checks that the peer's namespace has a MucService, and that the peer claims none of that service's domains (`domain`
/// and `homeDomains`). The claims to check are the peer's `spec.domain`, and `spec.vouch.domains`, which lists the
/// domains whose users the peer may relay.
fn check_local_domains(object: &FederationPeer, context: &ValidationContext<'_>, finding: &mut Findings) {
    let spec = &object.spec;
    let ns = namespace(&object.metadata);
    let mut services = context.services.in_namespace(ns).peekable();
    if services.peek().is_none() {
        finding
            .refuse(
                "metadata.namespace",
                Reason::ServiceNotFound,
                format!("namespace {ns:?} has no MucService for this peer"),
                "put the FederationPeer into the namespace of the MucService",
            )
            .because = Some(Resource::new("MucService", ns, ""));
    }
    for service in services {
        let owner_name = format!("MucService {ns}/{}", name(&service.metadata));
        if service.spec.domain == spec.domain {
            finding.refuse(
                "spec.domain",
                Reason::InvalidObject,
                format!("{} is the domain of {owner_name} itself", spec.domain),
                "write the domain of the remote room service",
            );
        }
        if service.spec.home_domains.contains(&spec.domain) {
            finding.refuse(
                "spec.domain",
                Reason::InvalidObject,
                format!("{} is a home domain of {owner_name}, which has local users", spec.domain),
                "write the domain of the remote room service",
            );
        }
    }
    for (i, vouched) in spec.vouch.domains.iter().flatten().enumerate() {
        let owner = context
            .services
            .in_namespace(ns)
            .find(|service| service.spec.home_domains.contains(vouched) || service.spec.domain == *vouched);
        if let Some(owner) = owner {
            let owner_name = name(&owner.metadata);
            finding.refuse(
                format!("spec.vouch.domains[{i}]"),
                Reason::InvalidObject,
                format!(
                    "{vouched} is a local domain (MucService {ns}/{owner_name}): no peer may vouch for local users"
                ),
                "delete it; for a list that all sites share, write a suffix such as \"*.fleet.example\"",
            );
        }
    }
}

/// Warns if `spec.vouch.domains` contains `spec.domain` of any FederationPeer. That is the domain of the peer's rooms,
/// which has no users, and `spec.vouch.domains` must list the domains of user accounts.
fn warn_vouched_room_domains(object: &FederationPeer, context: &ValidationContext<'_>, finding: &mut Findings) {
    for (i, vouched) in object.spec.vouch.domains.iter().flatten().enumerate() {
        let mut peers = context.peers.in_namespace(namespace(&object.metadata));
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

/// Validates the list at `at`, whose entries are domains or suffixes such as `*.fleet.example`.
pub(super) fn domains_or_suffixes(at: &str, values: &[String], finding: &mut Findings) -> BTreeSet<Box<str>> {
    let mut entries = BTreeSet::new();
    for (i, value) in values.iter().enumerate() {
        let field = format!("{at}[{i}]");
        let (wildcard, name) = value.strip_prefix("*.").map_or(("", value.as_str()), |name| ("*.", name));
        if name.contains('*') {
            finding.refuse(
                field,
                Reason::InvalidObject,
                format!("{value:?} is neither a domain nor a suffix"),
                "write * only as the whole first label, such as \"*.fleet.example\"",
            );
        } else if let Some(name) = domain(&field, name, finding) {
            entries.insert(format!("{wildcard}{name}").into_boxed_str());
        }
    }
    entries
}

fn vouch(spec: &VouchSpec, finding: &mut Findings) -> Option<Vouch> {
    match (&spec.domains, spec.any.unwrap_or_default()) {
        (Some(list), false) if !list.is_empty() => {
            Some(Vouch::Domains(domains_or_suffixes("spec.vouch.domains", list, finding)))
        }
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

/// Validates a selection of rooms. `at` is the path of the field: `spec.rooms` or `spec.theirRooms`. `fallback`
/// describes what happens without the field, for an error message that suggests deleting it.
fn rooms(at: &str, spec: Option<&PeerRoomsSpec>, fallback: &str, finding: &mut Findings) -> Option<PeerRooms> {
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
        // No error is needed here, because `removed::peer` already refuses `selector`.
        (None, false) if spec.selector.is_some() => None,
        (given, _) => {
            let message =
                if given.as_ref().is_some_and(|l| !l.is_empty()) { "both are given" } else { "neither is given" };
            finding.refuse(
                at,
                Reason::InvalidObject,
                format!("exactly one of localparts and all: true is needed, and {message}"),
                format!("list localparts, or delete this field: {fallback}"),
            );
            None
        }
    }
}

/// Whether the peer's `spec.rooms` allows the peer to join the local room with the localpart `room`. A room can also
/// admit a peer by listing it in `spec.federation.downlinks`, which this function ignores. `peer` need not have passed
/// validation.
pub(super) fn admits(peer: &FederationPeer, room: &str) -> bool {
    let Some(rooms) = &peer.spec.rooms else { return false };
    rooms.all.unwrap_or_default()
        || rooms.localparts.iter().flatten().any(|l| jid::NodePart::new(l).is_ok_and(|l| l.as_str() == room))
}

fn backlog(spec: Option<&BacklogSpec>, finding: &mut Findings) -> BacklogLimits {
    let default = BacklogLimits::default();
    let Some(spec) = spec else { return default };
    BacklogLimits {
        max_age: spec.max_age.check("spec.backlog.maxAge", finding).unwrap_or(default.max_age),
        max_messages: spec
            .max_messages
            .check("spec.backlog.maxMessages", finding)
            .map_or(default.max_messages, u64::from),
        max_bytes: spec.max_bytes.check("spec.backlog.maxBytes", finding).unwrap_or(default.max_bytes),
    }
}

fn timers(spec: Option<&PeerTimersSpec>, default: PeerTimers, finding: &mut Findings) -> PeerTimers {
    let Some(spec) = spec else { return default };
    PeerTimers {
        ack_timeout: spec.ack_timeout.check("spec.timers.ackTimeout", finding).unwrap_or(default.ack_timeout),
        peering_grace: spec.peering_grace.check("spec.timers.peeringGrace", finding).unwrap_or(default.peering_grace),
        retry: spec.retry.check("spec.timers.retry", finding).unwrap_or(default.retry),
    }
}
