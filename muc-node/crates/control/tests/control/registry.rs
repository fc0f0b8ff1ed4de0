//! Tests of the registry's acceptance rules, and of the diff between manifests and applied objects.

use std::collections::BTreeSet;

use warren_control::{Applied, Change, Refused, Registry, diff, renumber};
use warren_model::{
    Address, Body, ComponentConfig, Generation, Object, ObjectKind, ObjectName, Pairing, PairingPolicy, PairingRole,
    PeerConfig, RoomConfig, RoomCreation, ServiceConfig, ServiceLimits, ServiceTimers, Transport, UnixMs, Vouch,
};

fn object(kind: ObjectKind, name: &str, body: Body) -> Object {
    Object {
        name: ObjectName { kind, namespace: "default".to_owned(), name: name.to_owned() },
        uid: format!("uid-{name}"),
        generation: Generation(1),
        digest: "d1".to_owned(),
        body,
    }
}

fn service(name: &str, domain: &str) -> Object {
    let server = ComponentConfig { host: "localhost".to_owned(), port: 5347, secret: "sesame".to_owned() };
    let transport = Transport::Component(server);
    let (home_domains, timers) = (BTreeSet::new(), ServiceTimers::default());
    let (limits, room_creation) = (ServiceLimits::default(), RoomCreation::Nobody);
    let (retention, archive_disabled) = (warren_model::Retention::default(), false);
    let domain = domain.into();
    let staff = warren_model::Staff::default();
    let config = ServiceConfig {
        domain,
        home_domains,
        transport,
        timers,
        limits,
        room_creation,
        retention,
        archive_disabled,
        unset: warren_model::Unset::default(),
        staff,
        maintenance_until: None,
        backup_max_age: None,
        tenants: None,
        equal_sites: None,
        display_name: None,
        recovery: None,
        identity: None,
        files: None,
        clients: None,
    };
    object(ObjectKind::MucService, name, Body::Service(config))
}

fn peer(name: &str, domain: &str) -> Object {
    let config = PeerConfig { domain: domain.into(), vouch: Vouch::Any, ..PeerConfig::default() };
    object(ObjectKind::FederationPeer, name, Body::Peer(config))
}

fn room(name: &str, jid: &str) -> Object {
    let body = Body::Room { jid: jid.parse().unwrap(), config: RoomConfig::default(), destroy_on_delete: false };
    object(ObjectKind::FederatedRoom, name, body)
}

fn with_version(generation: i64, digest: &str, mut object: Object) -> Object {
    object.generation = Generation(generation);
    digest.clone_into(&mut object.digest);
    object
}

fn registry(objects: &[Object]) -> Registry {
    let mut registry = Registry::default();
    for object in objects {
        registry.apply(object).unwrap();
    }
    registry
}

#[test]
fn generations_only_rise_and_secrets_may_rotate() {
    let mut r = Registry::default();
    let tea = || room("tea", "tea@rooms.lit");
    assert_eq!(r.apply(with_version(3, "a", tea())), Ok(Applied::New));
    assert_eq!(r.apply(with_version(3, "a", tea())), Ok(Applied::Unchanged));
    assert_eq!(r.apply(with_version(3, "b", tea())), Ok(Applied::Changed), "a rotated secret");
    assert_eq!(r.apply(with_version(4, "b", tea())), Ok(Applied::Changed));
    let refused = r.apply(with_version(3, "c", tea())).unwrap_err();
    assert_eq!(refused.to_string(), "FederatedRoom default/tea: generation 3 is older than the applied generation 4");
    let listed: Vec<_> = r.objects().map(|o| (o.uid.clone(), o.generation.0, o.digest.clone())).collect();
    assert_eq!(listed, [("uid-tea".to_owned(), 4, "b".to_owned())]);
}

#[test]
fn an_address_has_one_owner() {
    let mut r = registry(&[room("tea", "tea@rooms.lit"), peer("denmark", "talk.denmark.lit")]);
    let before = r.clone();
    let taken = r.apply(room("thief", "tea@rooms.lit")).unwrap_err();
    assert_eq!(
        taken.to_string(),
        "FederatedRoom default/thief: tea@rooms.lit belongs to FederatedRoom default/tea (uid uid-tea)"
    );
    assert!(r.apply(peer("other", "talk.denmark.lit")).is_err());
    let mut again = room("tea", "coffee@rooms.lit");
    "uid-2".clone_into(&mut again.uid);
    assert!(matches!(r.apply(again.clone()), Err(Refused::NameTaken { uid, .. }) if uid == "uid-tea"));
    let moved = with_version(2, "d2", room("tea", "coffee@rooms.lit"));
    assert!(matches!(r.apply(moved), Err(Refused::AddressChanged { .. })));
    let mut confused = room("tea", "tea@rooms.lit");
    confused.name.kind = ObjectKind::MucService;
    assert!(matches!(r.apply(confused), Err(Refused::WrongKind(_))));
    assert_eq!(r, before, "refusals leave the registry unchanged");

    assert!(r.remove(&again.name, "uid-2").is_none(), "the uid does not match");
    assert!(r.remove(&again.name, "uid-tea").is_some());
    assert_eq!(r.apply(again), Ok(Applied::New));
}

#[test]
fn objects_are_found_by_address() {
    let mut r =
        registry(&[service("rooms", "rooms.lit"), peer("denmark", "talk.denmark.lit"), room("tea", "tea@rooms.lit")]);
    assert_eq!(&*r.service("rooms.lit").unwrap().domain, "rooms.lit");
    assert_eq!(r.peers().count(), 1);
    assert_eq!(r.room(&"tea@rooms.lit".parse().unwrap()).unwrap().uid, "uid-tea");
    assert_eq!(r.rooms().count() + r.services().count(), 2);

    // A peer may change its domain, which releases the old one.
    assert_eq!(r.apply(with_version(2, "d2", peer("denmark", "talk.norway.lit"))), Ok(Applied::Changed));
    assert!(r.holder(&Address::Peer("talk.denmark.lit".into())).is_none());
    assert!(r.holder(&Address::Peer("talk.norway.lit".into())).is_some());
}

#[test]
fn manifests_count_generations_as_an_api_server_does() {
    let stored = registry(&[
        with_version(4, "a", room("tea", "tea@rooms.lit")),
        with_version(2, "b", peer("denmark", "talk.denmark.lit")),
    ]);
    let objects = vec![
        with_version(1, "A", room("tea", "tea@rooms.lit")),
        with_version(1, "b", peer("denmark", "talk.denmark.lit")),
        with_version(1, "c", room("new", "new@rooms.lit")),
    ];
    let generations: Vec<_> = renumber(&stored, objects).into_iter().map(|o| o.generation.0).collect();
    assert_eq!(generations, [5, 2, 1]);
}

fn calls(stored: &Registry, wanted: &[Object]) -> Vec<String> {
    let call = |c: &Change| match c {
        Change::Apply(o) | Change::Replace { object: o, .. } => format!("+{}", o.name.name),
        Change::Remove { name, .. } => format!("-{}", name.name),
    };
    diff(stored, wanted.to_vec()).iter().map(call).collect()
}

fn execute(mut stored: Registry, wanted: &[Object]) -> Registry {
    for change in diff(&stored, wanted.to_vec()) {
        match change {
            Change::Apply(object) | Change::Replace { object, .. } => drop(stored.apply(*object).unwrap()),
            Change::Remove { name, uid, .. } => drop(stored.remove(&name, &uid).unwrap()),
        }
    }
    stored
}

#[test]
fn diff_applies_dependencies_first_and_removes_last() {
    let old = [service("rooms", "rooms.lit"), peer("denmark", "talk.denmark.lit"), room("tea", "tea@rooms.lit")];
    let stored = registry(&old);
    assert!(diff(&stored, old.to_vec()).is_empty());
    let wanted = [
        room("new", "new@rooms.lit"),
        peer("norway", "talk.norway.lit"),
        with_version(2, "d2", service("rooms", "rooms.lit")),
    ];
    assert_eq!(calls(&stored, &wanted), ["+rooms", "+norway", "+new", "-tea", "-denmark"]);
    assert_eq!(execute(stored, &wanted), registry(&wanted));
    assert_eq!(calls(&registry(&old), &[]), ["-tea", "-denmark", "-rooms"]);
}

#[test]
fn diff_removes_replaced_objects_first() {
    let stored =
        registry(&[room("tea", "tea@rooms.lit"), room("b", "b@rooms.lit"), peer("denmark", "talk.denmark.lit")]);
    let wanted = [
        room("cup", "tea@rooms.lit"),
        peer("a", "talk.denmark.lit"),
        with_version(2, "d2", peer("denmark", "talk.norway.lit")),
    ];
    assert_eq!(calls(&stored, &wanted), ["-tea", "+denmark", "+a", "+cup", "-b"]);
    assert_eq!(execute(stored, &wanted), registry(&wanted));
}

#[test]
fn successor_replaces_only_a_peer_of_its_domain_whose_deletion_revokes_nothing() {
    let peer = |uid: &str, domain: &str, is_retained: bool| {
        let mut peer = PeerConfig { domain: domain.into(), ..PeerConfig::default() };
        let role = PairingRole::Invited { expires: UnixMs(0) };
        let policy = PairingPolicy { is_retained, ..PairingPolicy::default() };
        peer.streams.pairing = Some(Pairing { code: "code".into(), role, policy });
        Object { uid: uid.to_owned(), ..object(ObjectKind::FederationPeer, "ship", Body::Peer(peer)) }
    };
    for (domain, is_retained, remaining) in [("a.lit", true, "new"), ("a.lit", false, "old"), ("b.lit", true, "old")] {
        let mut registry = Registry::default();
        registry.apply(peer("old", "a.lit", is_retained)).unwrap();
        assert_eq!(registry.replace("old", peer("new", domain, true)).is_ok(), remaining == "new");
        assert_eq!(registry.objects().map(|object| &*object.uid).collect::<Vec<_>>(), [remaining]);
    }
}
