//! Tests of validation on typed resources, as the operator receives them from an API server.

mod clients;
mod equal_sites;
mod streams;
mod tenants;
mod workload;

use std::time::Duration;

use k8s_openapi::api::core::v1::Secret;
use serde_json::{Value, json};
use warren_model::{
    AuthMethod, Endpoint, FlavourHint, History, OutagePolicy, PeerLimits, PeerRooms, PeerStreams, PeerTimers,
    RemoteKick, RemoteModeration, RemotePolicy, Retention, ServiceLimits, ServiceTimers, Unset, Vouch,
};

use super::*;

fn object<T: serde::de::DeserializeOwned>(kind: &str, name: &str, spec: Value) -> T {
    let api = "warren.chat/v1";
    serde_json::from_value(json!({"apiVersion": api, "kind": kind, "metadata": {"name": name}, "spec": spec})).unwrap()
}

/// A site with one service, one peer and the given room.
fn site(room: Value) -> Declared {
    let mut secrets = Secrets::default();
    secrets
        .add(&serde_json::from_value::<Secret>(json!({"metadata": {"name": "s"}, "stringData": {"k": "v"}})).unwrap());
    Declared {
        services: vec![object(
            "MucService",
            "rooms",
            json!({"domain": "rooms.wonderland.lit", "homeDomains": ["wonderland.lit"],
                "transport": {"component": {"host": "::1", "port": 5347, "secretRef": {"name": "s", "key": "k"}}}}),
        )],
        peers: vec![object("FederationPeer", "denmark", json!({"domain": "talk.denmark.lit", "vouch": {"any": true}}))],
        rooms: vec![object("FederatedRoom", "tea", room)],
        secrets,
    }
}

fn minimal_room() -> Value {
    json!({"serviceRef": {"name": "rooms"}})
}

fn reasons(declared: &Declared) -> Vec<(Reason, String)> {
    validate(declared).problems.into_iter().map(|p| (p.reason, p.field)).collect()
}

#[test]
fn defaults_are_those_of_the_model() {
    let declared = site(minimal_room());
    let validated = validate(&declared);
    assert_eq!(validated.problems, []);
    assert_eq!(validated.services[0].body.timers, ServiceTimers::default());
    assert_eq!(validated.services[0].body.limits, ServiceLimits::default());
    let peer = &validated.peers[0].body;
    assert_eq!((peer.flavour, &peer.rooms, &peer.vouch), (FlavourHint::Auto, &PeerRooms::Listed, &Vouch::Any));
    assert_eq!(peer.timers, PeerTimers::default());
    let unset = validated.rooms[0].body.config.unset;
    assert!(matches!(
        unset,
        Unset { archive_enabled: true, max_messages: true, max_bytes: true, room_creation: false, .. }
    ));
    assert_eq!(validated.rooms[0].body.config, RoomConfig { unset, ..RoomConfig::default() });
}

#[test]
fn admins_must_be_user_jids_and_contacts_must_be_uris() {
    let mut declared = site(minimal_room());
    let spec = &mut declared.services[0].spec;
    spec.admins = vec!["Queen@wonderland.lit".into()];
    spec.contacts = serde_json::from_value(json!({"abuse": ["mailto:abuse@wonderland.lit"]})).unwrap();
    let staff = &validate(&declared).services[0].body.staff;
    assert!(staff.admins.contains(&BareJid::new("queen@wonderland.lit").unwrap()));
    assert_eq!(staff.contacts.abuse, ["mailto:abuse@wonderland.lit"]);

    let spec = &mut declared.services[0].spec;
    spec.admins = vec!["wonderland.lit".into(), "queen@wonderland.lit/court".into()];
    spec.contacts = serde_json::from_value(json!({"abuse": ["abuse@wonderland.lit"]})).unwrap();
    let fields = ["spec.admins[0]", "spec.admins[1]", "spec.contacts.abuse[0]"];
    assert_eq!(reasons(&declared)[..3], fields.map(|field| (Reason::InvalidObject, field.to_owned())));
}

#[test]
fn room_spec_fields_reach_the_configuration() {
    let declared = site(json!({
        "serviceRef": {"name": "rooms"}, "localpart": "Tea", "title": "T", "description": "D",
        "config": {"membersOnly": true, "moderated": true, "changeSubject": true, "anonymity": "NonAnonymous",
            "maxOccupants": 7, "passwordSecretRef": {"name": "s", "key": "k"},
            "history": {"maxMessages": 0, "maxAge": "30d"}},
        "affiliations": {"policy": "Authoritative", "entries": [{"jid": "Alice@wonderland.lit", "affiliation": "Outcast"},
            {"jid": "denmark.lit", "affiliation": "Member"}]},
        "federation": {"jidExposure": "Real",
            "downlinks": [{"peer": "denmark", "remoteKick": "Ignore"}],
            "remoteMembers": "TrustPeer",
            "uplink": {"candidates": [{"peer": "denmark"}]}},
        "deletionPolicy": "Destroy",
    }));
    let validated = validate(&declared);
    assert_eq!(validated.problems, []);
    let AcceptedRoom { jid, config, destroy_on_delete } = &validated.rooms[0].body;
    assert_eq!((jid.as_str(), *destroy_on_delete), ("tea@rooms.wonderland.lit", true));
    assert!(config.members_only && config.moderated && config.participants_may_set_subject);
    assert!(config.affiliations_authoritative);
    assert_eq!((config.title.as_str(), config.description.as_str()), ("T", "D"));
    assert_eq!((config.max_occupants, config.password.as_deref()), (Some(7), Some("v")));
    assert_eq!(config.history, History { max_messages: 0, max_age: Some(Duration::from_hours(720)) });
    assert_eq!(config.affiliations[&BareJid::new("alice@wonderland.lit").unwrap()], warren_model::Affiliation::Outcast);
    let federation = config.federation.as_ref().unwrap();
    assert_eq!(federation.uplink.as_ref().unwrap().room.as_str(), "tea@talk.denmark.lit", "defaults to the local name");
    assert!(federation.downlinks.contains("talk.denmark.lit"));
    let remote = RemotePolicy { kick: RemoteKick::Ignore, moderation: RemoteModeration::Hide, moderation_unset: true };
    assert_eq!(federation.remote["talk.denmark.lit"], remote);
    assert_eq!(federation.remote_members, Some(warren_model::RemoteMembers::TrustPeer));
    assert_eq!(config.affiliations[&BareJid::new("denmark.lit").unwrap()], warren_model::Affiliation::Member);
}

#[test]
fn candidates_keep_their_order() {
    let uplink = |candidates: Value, after: &str| {
        let mut declared = site(json!({"serviceRef": {"name": "rooms"}, "federation": {"jidExposure": "Real",
            "uplink": {"failoverAfter": after, "candidates": candidates}}}));
        let mut verona = declared.peers[0].clone();
        verona.metadata.name = Some("verona".to_owned());
        verona.spec.domain = "rooms.verona.lit".to_owned();
        declared.peers.push(verona);
        let validated = validate(&declared);
        let federation = validated.rooms.first().and_then(|room| room.body.config.federation.clone());
        (federation.and_then(|federation| federation.uplink), reasons(&declared))
    };
    let candidates = json!([{"peer": "verona", "room": "tower"}, {"peer": "denmark", "room": "elsinore"}]);
    let (Some(both), problems) = uplink(candidates, "2m") else { panic!("no uplink") };
    assert_eq!(problems, []);
    let rooms: Vec<_> = both.candidates().map(|room| room.as_str()).collect();
    assert_eq!(rooms, ["tower@rooms.verona.lit", "elsinore@talk.denmark.lit"]);
    assert_eq!(both.failover_after, Duration::from_mins(2));

    let (_, hasty) = uplink(json!([{"peer": "verona"}]), "1ms");
    assert_eq!(hasty, [(Reason::InvalidObject, "spec.federation.uplink.failoverAfter".to_owned())]);
}

#[test]
fn replica_defaults_to_refuse_and_cannot_follow_openfire() {
    let replica = |flavour: &str, when_cut: Value| {
        let mut declared = site(json!({"serviceRef": {"name": "rooms"}, "federation": {"jidExposure": "Real",
            "uplink": {"mode": "PrimaryReplica", "candidates": [{"peer": "denmark"}],
                "whenCut": when_cut}}}));
        declared.peers[0].spec.flavour = serde_json::from_value(json!(flavour)).unwrap();
        let validated = validate(&declared);
        let federation = validated.rooms.first().and_then(|room| room.body.config.federation.clone());
        (federation.and_then(|federation| federation.uplink?.replica), reasons(&declared))
    };
    assert_eq!(replica("Auto", Value::Null), (Some(OutagePolicy::Refuse), vec![]));
    assert_eq!(replica("Xep", json!("Continue")), (Some(OutagePolicy::Continue), vec![]));
    let field = "spec.federation.uplink.candidates[0].peer".to_owned();
    assert_eq!(replica("Openfire", Value::Null).1, [(Reason::InvalidObject, field)], "Openfire does not reflect");
}

#[test]
fn uplink_stays_joined_unless_it_says_otherwise() {
    let joins_always = |join: Value| {
        let declared = site(json!({"serviceRef": {"name": "rooms"}, "federation": {"jidExposure": "Real",
            "uplink": {"join": join, "candidates": [{"peer": "denmark"}]}}}));
        validate(&declared).rooms[0].body.config.joins_always()
    };
    assert!(joins_always(Value::Null));
    assert!(joins_always(json!("Always")));
    assert!(!joins_always(json!("WhenOccupied")));
}

/// `spec.rooms` of a FederationPeer can let that peer join a room that has no `federation` field. The peer then sees
/// the occupants' real JIDs, so such a room must set `jidExposure` too.
#[test]
fn semi_anonymous_room_that_a_peer_may_join_requires_jid_exposure() {
    let mut declared = site(minimal_room());
    let undecided = [(Reason::JidExposureUndecided, "spec.federation.jidExposure".to_owned())];
    for (rooms, refused) in [
        (json!({"all": true}), true),
        (json!({"localparts": ["TEA"]}), true),
        (json!({"localparts": ["coffee"]}), false),
    ] {
        declared.peers[0].spec.rooms = serde_json::from_value(rooms).unwrap();
        assert_eq!(reasons(&declared), if refused { &undecided[..] } else { &[] });
    }
    declared.peers[0].spec.rooms = serde_json::from_value(json!({"all": true})).unwrap();
    for spec in [
        json!({"serviceRef": {"name": "rooms"}, "config": {"anonymity": "NonAnonymous"}}),
        json!({"serviceRef": {"name": "rooms"}, "federation": {"jidExposure": "Real"}}),
    ] {
        declared.rooms = vec![object("FederatedRoom", "tea", spec)];
        assert_eq!(reasons(&declared), []);
    }
}

#[test]
fn the_oldest_room_keeps_its_address() {
    let mut declared = site(minimal_room());
    let mut thief: FederatedRoom =
        object("FederatedRoom", "thief", json!({"serviceRef": {"name": "rooms"}, "localpart": "tea"}));
    // Without creation times, both rooms are rejected.
    declared.rooms.push(thief.clone());
    let validated = validate(&declared);
    assert_eq!((validated.problems.len(), validated.rooms.len()), (2, 0));
    assert!(validated.problems[0].message.contains("FederatedRoom default/thief"));
    assert!(validated.problems[1].message.contains("FederatedRoom default/tea"));

    let time = |s: &str| serde_json::from_value(json!(s)).unwrap();
    thief.metadata.creation_timestamp = Some(time("2026-01-02T00:00:00Z"));
    declared.rooms[0].metadata.creation_timestamp = Some(time("2026-01-01T00:00:00Z"));
    declared.rooms[1] = thief;
    declared.rooms.reverse();
    let validated = validate(&declared);
    assert_eq!(validated.rooms[0].resource.name, "tea");
    let [problem] = validated.problems.as_slice() else { panic!("{:?}", validated.problems) };
    assert_eq!((problem.resource.name.as_str(), problem.reason), ("thief", Reason::JidConflict));

    // Equal creation times are ordered by name, not by uid.
    for (room, uid) in declared.rooms.iter_mut().zip(["1", "2"]) {
        room.metadata.uid = Some(uid.to_owned());
        room.metadata.creation_timestamp = Some(time("2026-01-01T00:00:00Z"));
    }
    assert_eq!(validate(&declared).rooms[0].resource.name, "tea");
}

#[test]
fn a_database_belongs_to_the_oldest_service_that_names_it() {
    let mut declared = site(minimal_room());
    let dsn = |name: &str, dsn: &str| {
        serde_json::from_value::<Secret>(json!({"metadata": {"name": name}, "stringData": {"dsn": dsn}})).unwrap()
    };
    declared.secrets.add(&dsn("first", "postgres://one:secret@db.chat/rooms"));
    declared.secrets.add(&dsn("second", "postgres://two:secret@db.chat:5432/rooms?sslmode=require"));
    let of = |name: &str, spec: &crate::MucServiceSpec, domain: &str, at: &str| {
        let mut service = MucService::new(name, spec.clone());
        service.spec.domain = domain.to_owned();
        let store = json!({"postgres": {"dsnSecretRef": {"name": name, "key": "dsn"}}});
        service.spec.store = serde_json::from_value(store).unwrap();
        service.spec.tls = serde_json::from_value(json!({"secretName": "tls"})).unwrap();
        service.metadata.creation_timestamp = Some(serde_json::from_value(json!(at)).unwrap());
        service
    };
    let spec = declared.services[0].spec.clone();
    declared.rooms.clear();
    declared.services = vec![
        of("second", &spec, "second.wonderland.lit", "2026-01-02T00:00:00Z"),
        of("first", &spec, "first.wonderland.lit", "2026-01-01T00:00:00Z"),
    ];
    let validated = validate(&declared);
    assert_eq!(validated.services[0].resource.name, "first");
    let problems: Vec<_> = validated.problems.iter().filter(|p| p.resource.kind == "MucService").collect();
    let [problem] = problems.as_slice() else { panic!("{problems:?}") };
    assert_eq!((problem.resource.name.as_str(), problem.reason), ("second", Reason::DatabaseInUse));
    let text = problem.to_string();
    assert!(text.contains("db.chat:5432/rooms") && text.contains("MucService default/first"), "{text}");
    assert!(!text.contains("secret@"), "{text}");

    // In another namespace, the same host name may resolve to a different server, so there is no conflict.
    declared.services[0].metadata.namespace = Some("other".to_owned());
    let mut secret = dsn("second", "postgres://two:secret@db.chat/rooms");
    secret.metadata.namespace = Some("other".to_owned());
    declared.secrets.add(&secret);
    let problems = validate(&declared).problems;
    assert!(problems.iter().all(|p| p.reason != Reason::DatabaseInUse), "{problems:?}");
}

#[test]
fn variables_that_the_operator_sets_are_refused() {
    let mut declared = site(minimal_room());
    for (name, refused) in [("WARREN_LOG", false), ("WARREN_TTL", false), ("WARREN_STORE", true), ("POD_IP", true)] {
        let template = json!({"env": [{"name": name, "value": "x"}]});
        declared.services[0].spec.pod_template = serde_json::from_value(template).unwrap();
        let expected = (Reason::InvalidObject, "spec.podTemplate.env[0].name".to_owned());
        assert_eq!(reasons(&declared).contains(&expected), refused, "{name}");
    }
}

#[test]
fn room_is_rejected_if_its_peer_or_service_is_invalid() {
    let federated = json!({"serviceRef": {"name": "rooms"}, "federation": {"jidExposure": "Real",
        "uplink": {"candidates": [{"peer": "denmark"}]}}});
    let mut declared = site(federated);
    declared.peers[0].spec.vouch.domains = Some(vec!["denmark.lit".to_owned()]);
    let validated = validate(&declared);
    assert_eq!((validated.peers.len(), validated.rooms.len()), (0, 0));
    let room = validated.problems.last().unwrap();
    assert_eq!(room.reason, Reason::PeerNotFound);
    assert_eq!(room.because, Some(Resource::new("FederationPeer", "default", "denmark")));

    declared.services[0].spec.home_domains.push("Wonderland.lit".to_owned());
    let validated = validate(&declared);
    assert_eq!((validated.services.len(), validated.rooms.len()), (0, 0));
    assert!(
        validated.problems.iter().any(|p| p.resource.kind == "FederatedRoom" && p.reason == Reason::ServiceNotFound)
    );
}

#[test]
fn peers_are_resolved_in_the_namespace_of_the_service() {
    let mut declared = site(json!({"serviceRef": {"name": "rooms", "namespace": "default"},
        "federation": {"jidExposure": "Real", "downlinks": [{"peer": "denmark"}]}}));
    declared.rooms[0].metadata.namespace = Some("team-a".to_owned());
    assert_eq!(reasons(&declared), [(Reason::NamespaceNotAllowed, "spec.serviceRef".to_owned())]);
    declared.services[0].spec.allowed_rooms = serde_json::from_value(json!({"namespaces": {"from": "All"}})).unwrap();
    assert_eq!(reasons(&declared), []);
    declared.peers[0].metadata.namespace = Some("team-a".to_owned());
    assert_eq!(
        reasons(&declared),
        [
            (Reason::ServiceNotFound, "metadata.namespace".to_owned()),
            (Reason::PeerNotFound, "spec.federation.downlinks[0].peer".to_owned()),
        ]
    );
}

#[test]
fn build_keeps_uid_and_generation_of_an_api_server() {
    let mut declared = site(minimal_room());
    declared.rooms[0].metadata.uid = Some("7f9c".to_owned());
    declared.rooms[0].metadata.generation = Some(12);
    let objects = crate::build(&validate(&declared));
    assert_eq!(objects.len(), 3);
    assert_eq!((objects[2].uid.as_str(), objects[2].generation.0), ("7f9c", 12));
    assert!(objects[0].uid.starts_with("manifest-") && objects[0].uid.len() == 41);
    assert_eq!(objects[0].digest.len(), 64);
    assert_ne!(objects[0].digest, objects[1].digest);
}

#[test]
fn service_limits_override_only_the_given_defaults() {
    let mut declared = site(minimal_room());
    let mut limits = |given: Value| {
        declared.services[0].spec.limits = Some(serde_json::from_value(given).unwrap());
        let validated = validate(&declared);
        let field = validated.problems.first().map(|problem| problem.field.clone());
        (validated.services.first().map(|service| service.body.limits), field)
    };
    let wanted = ServiceLimits { max_stanza_depth: 17, max_occupants: 3, ..ServiceLimits::default() };
    assert_eq!(limits(json!({"maxStanzaDepth": 17, "maxOccupants": 3})), (Some(wanted), None));
    assert_eq!(limits(json!({"maxOccupants": -1})), (None, Some("spec.limits.maxOccupants".to_owned())));
}

#[test]
fn peer_limits_reach_the_configuration() {
    let mut declared = site(minimal_room());
    let mut limits = |given: Value| {
        declared.peers[0].spec.limits = Some(serde_json::from_value(given).unwrap());
        let validated = validate(&declared);
        let field = validated.problems.first().map(|problem| problem.field.clone());
        (validated.peers.first().map(|peer| peer.body.limits), field)
    };
    let wanted = PeerLimits { stanzas_per_second: Some(50), max_rooms: Some(3), ..PeerLimits::default() };
    assert_eq!(limits(json!({"stanzasPerSecond": 50, "maxRooms": 3})), (Some(wanted), None));
    assert_eq!(limits(json!({"bytesPerSecond": -1})), (None, Some("spec.limits.bytesPerSecond".to_owned())));
}

#[test]
fn a_label_domains_are_converted_to_unicode() {
    let mut declared = site(minimal_room());
    let (peer, user) = ("xn--mnchen-3ya.lit".to_owned(), BareJid::new("anna@xn--mnchen-3ya.lit").unwrap());
    declared.peers[0].spec.domain = peer;
    assert_eq!(&*validate(&declared).peers[0].body.domain, "münchen.lit");
    assert_eq!(user, BareJid::new("anna@münchen.lit").unwrap());
}

/// A room compares these domains with those of JIDs, which are in Unicode form.
#[test]
fn downlinks_name_an_internationalised_peer_in_unicode() {
    let downlinks = json!([{"peer": "denmark", "remoteKick": "Ignore"}]);
    let mut declared =
        site(json!({"serviceRef": {"name": "rooms"}, "federation": {"jidExposure": "Real", "downlinks": downlinks}}));
    declared.peers[0].spec.domain = "xn--mnchen-3ya.lit".to_owned();
    let validated = validate(&declared);
    let federation = validated.rooms[0].body.config.federation.as_ref().unwrap();
    assert_eq!(federation.downlinks, ["münchen.lit".into()].into());
    assert!(federation.remote.contains_key("münchen.lit"));
}

/// Errors must not reveal objects in another namespace. They must not show whether a service exists there, or name a
/// room there that has the same address.
#[test]
fn other_namespaces_stay_private() {
    let mut declared = site(json!({"serviceRef": {"name": "rooms", "namespace": "default"}}));
    declared.rooms[0].metadata.namespace = Some("team-a".to_owned());
    let existing = validate(&declared).problems.remove(0);
    declared.services.clear();
    let missing = validate(&declared).problems.pop().unwrap();
    assert_eq!(existing, missing);
    assert_eq!(existing.reason, Reason::NamespaceNotAllowed);

    let mut declared = site(minimal_room());
    declared.services[0].spec.allowed_rooms = serde_json::from_value(json!({"namespaces": {"from": "All"}})).unwrap();
    let mut foreign = declared.rooms[0].clone();
    foreign.spec.service_ref.namespace = Some("default".to_owned());
    foreign.metadata.namespace = Some("team-a".to_owned());
    declared.rooms.push(foreign);
    let time = |s: &str| serde_json::from_value(json!(s)).unwrap();
    declared.rooms[0].metadata.creation_timestamp = Some(time("2026-01-01T00:00:00Z"));
    declared.rooms[1].metadata.creation_timestamp = Some(time("2026-01-02T00:00:00Z"));
    // The nodes refuse the younger one, unless its namespace owns the room.
    let validated = validate(&declared);
    let claims: Vec<_> = validated.rooms.iter().map(|room| room.body.config.claim).collect();
    assert_eq!((claims, validated.problems), (vec![AddressClaim::Any, AddressClaim::Own], Vec::new()));
}

#[test]
fn retention_comes_from_the_room_then_the_service_then_the_defaults() {
    let mut declared = site(minimal_room());
    let mut resolve = |service: Value, room: Value| {
        declared.services[0].spec.archive = serde_json::from_value(service).unwrap();
        declared.rooms[0].spec.archive = serde_json::from_value(room).unwrap();
        let validated = validate(&declared);
        assert!(validated.problems.is_empty(), "{:?}", validated.problems);
        let config = &validated.rooms[0].body.config;
        (config.retention, config.history)
    };
    let of = |max_age, max_messages, max_bytes| Retention { max_age, max_messages, max_bytes };
    let day = Duration::from_hours(24);
    assert_eq!(resolve(json!(null), json!(null)).0, of(None, None, None));
    let service = json!({"maxAge": "2d", "maxMessages": 500, "maxBytes": 0});
    assert_eq!(resolve(service.clone(), json!(null)).0, of(Some(2 * day), Some(500), None));
    let (retention, history) = resolve(service.clone(), json!({"maxAge": "1d", "maxMessages": 20}));
    assert_eq!(retention, of(Some(day), Some(20), None));
    assert_eq!((history.max_messages, history.max_age), (20, Some(day)), "retention caps the join history");
    assert_eq!(
        resolve(service, json!({"maxAge": "0s", "maxMessages": 0})).0,
        of(None, None, None),
        "zero means no limit"
    );
}

#[test]
fn archive_is_enabled_unless_the_room_or_its_service_disables_it() {
    let mut declared = site(minimal_room());
    for (service, room, disabled) in [
        (json!(null), json!(null), false),
        (json!({"enabled": false}), json!(null), true),
        (json!({"enabled": false}), json!({"maxAge": "2d"}), true),
        (json!({"enabled": false}), json!({"enabled": true}), false),
        (json!({}), json!({"enabled": false}), true),
    ] {
        declared.services[0].spec.archive = serde_json::from_value(service).unwrap();
        declared.rooms[0].spec.archive = serde_json::from_value(room).unwrap();
        assert_eq!(validate(&declared).rooms[0].body.config.archive_disabled, disabled);
    }
    // User-created rooms use the service's settings.
    declared.services[0].spec.archive = serde_json::from_value(json!({"enabled": false, "maxMessages": 500})).unwrap();
    let service = &validate(&declared).services[0].body;
    assert_eq!((service.archive_disabled, service.retention.max_messages), (true, Some(500)));
}

#[test]
fn retention_limits_below_the_minimum_are_rejected() {
    let mut declared = site(minimal_room());
    for (field, archive) in [
        ("spec.archive.maxAge", json!({"maxAge": "59m"})),
        ("spec.archive.maxMessages", json!({"maxMessages": -1})),
        ("spec.archive.maxBytes", json!({"maxBytes": 500})),
    ] {
        declared.rooms[0].spec.archive = serde_json::from_value(archive).unwrap();
        let validated = validate(&declared);
        let fields: Vec<_> = validated.problems.iter().map(|problem| &*problem.field).collect();
        assert_eq!(fields, [field]);
    }
}
