//! Tests the items that are built for a service, a peer and a room.

mod equal_sites;

use serde_json::json;
use warren_model::ObjectKind::{FederatedRoom as Room, FederationPeer as Peer, MucService as Service};

use super::*;
use crate::planner::fixture::{Cluster, service_spec};

/// A service, a peer and a room that names both.
fn site() -> Cluster {
    let mut cluster = Cluster::new();
    cluster.add_service("chat");
    cluster.apply(Peer, "chat/talk", json!({"domain": "talk.lit", "vouch": {"any": true}}));
    let room = json!({"serviceRef": {"name": "rooms"}, "federation": {"jidExposure": "Real", "required": ["talk"],
        "downlinks": [{"peer": "talk"}], "uplink": {"candidates": [{"peer": "talk"}]}}});
    cluster.apply(Room, "chat/tea", room);
    cluster
}

fn refusal(item: Item) -> Refusal {
    let Verdict::Refused(refusal) = item.verdict else { panic!("{item:?}") };
    refusal
}

#[test]
fn plan_assigns_each_object_to_its_service() {
    let mut cluster = site();
    let tea = cluster.item("tea");
    let key = ("chat".to_owned(), "rooms".to_owned());
    assert_eq!((cluster.plan.members(&key).count(), cluster.plan.room_counts(&key)), (3, (1, 1)));
    let Verdict::Accepted(object) = &tea.verdict else { panic!("{tea:?}") };
    assert_eq!((object.uid.as_str(), object.generation), ("3", Generation(1)));
    let Details::Room { jid, peers, .. } = &tea.details else { panic!("{tea:?}") };
    assert_eq!(jid.as_deref(), Some("tea@chat.lit"));
    let [peer] = peers.as_slice() else { panic!("a peer is listed once: {peers:?}") };
    assert_eq!((peer.domain.as_str(), peer.direction, peer.required), ("talk.lit", LinkDirection::Uplink, true));
    assert!(cluster.plan.has_uid("3") && !cluster.plan.has_uid("4"));
}

#[test]
fn rotating_a_secret_changes_only_the_object_that_uses_it() {
    let mut cluster = site();
    let names = ["rooms", "talk", "tea"];
    let before = names.map(|name| cluster.item(name));
    cluster.set_secret("chat/s", Some("new"));
    assert_eq!(names.map(|name| before.contains(&cluster.item(name))), [false, true, true]);
}

/// Pods read the connection string from their environment at startup, so a change must restart them.
#[test]
fn changed_dsn_changes_the_pod_template() {
    let (mut cluster, mut spec) = (site(), service_spec("chat.lit"));
    spec["store"] = json!({"postgres": {"dsnSecretRef": {"name": "db", "key": "k"}}});
    cluster.apply(Service, "chat/rooms", spec);
    let mut template = |dsn: &str| {
        cluster.set_secret("chat/db", Some(dsn));
        let deployment = cluster.item("rooms").workload().unwrap().body();
        assert!(!deployment.to_string().contains(dsn), "the Deployment contains only a hash of the DSN");
        deployment["spec"]["template"].clone()
    };
    let before = template("postgres://a:old@db/rooms");
    assert_eq!(template("postgres://a:old@db/rooms"), before);
    assert_ne!(template("postgres://a:new@db/rooms"), before);
}

#[test]
fn secret_named_in_spec_tls_must_exist() {
    let (mut cluster, mut spec) = (site(), service_spec("chat.lit"));
    spec["tls"] = json!({"secretName": "certs"});
    cluster.apply(Service, "chat/rooms", spec);
    let refusal = refusal(cluster.item("rooms"));
    assert_eq!(refusal.reason.as_str(), "SecretNotFound");
    assert!(refusal.message.contains("spec.tls.secretName"), "{}", refusal.message);
    cluster.set_secret("chat/certs", None);
    assert_eq!(cluster.item("rooms").verdict, Verdict::Waiting);
}

#[test]
fn unreadable_object_does_not_affect_others() {
    let mut cluster = site();
    cluster.apply(Room, "chat/odd-room", json!({"serviceRef": 1}));
    cluster.apply(Peer, "chat/odd-peer", json!({"domain": 1}));
    assert_eq!(["odd-room", "odd-peer"].map(|name| refusal(cluster.item(name)).reason.as_str()), ["InvalidObject"; 2]);
    assert!(matches!(cluster.item("tea").verdict, Verdict::Accepted(_)));
}

#[test]
fn refusal_includes_field_and_remedy() {
    let mut cluster = Cluster::new();
    cluster.apply(Room, "chat/tea", json!({"serviceRef": {"name": "rooms"}, "localpart": "in valid"}));
    let refusal = refusal(cluster.item("tea"));
    assert_eq!(refusal.reason.as_str(), "ServiceNotFound");
    for part in ["spec.serviceRef.name", "there is no MucService", "add it", "spec.localpart", "remove spaces"] {
        assert!(refusal.message.contains(part), "{}", refusal.message);
    }
}

/// Just after the operator starts, a Secret that it has not read yet must not be reported as missing.
#[test]
fn service_that_depends_on_an_unread_secret_waits() {
    let mut cluster = site();
    cluster.set_secret("chat/s", None);
    assert_eq!(cluster.item("rooms").verdict, Verdict::Waiting);
    cluster.delete_secret("chat/s");
    assert_eq!(refusal(cluster.item("rooms")).reason.as_str(), "SecretNotFound");
}

#[test]
fn room_stays_accepted_while_its_service_and_its_peer_lack_a_secret() {
    let mut cluster = site();
    // Only a service in S2S mode can verify a peer's certificate.
    let mut spec = service_spec("chat.lit");
    spec["transport"] = json!({"s2s": {"requireTls": false}});
    spec["store"] = json!({"postgres": {"dsnSecretRef": {"name": "s", "key": "k"}}});
    cluster.apply(Service, "chat/rooms", spec);
    let auth = json!({"mechanism": "Dialback"});
    cluster.apply(Peer, "chat/talk", json!({"domain": "talk.lit", "vouch": {"any": true}, "auth": auth}));
    let before = cluster.item("tea");
    assert!(matches!(before.verdict, Verdict::Accepted(_)), "{before:?}");
    cluster.delete_secret("chat/s");
    let auth = json!({"caBundleRef": {"name": "missing", "key": "k"}});
    cluster.apply(Peer, "chat/talk", json!({"domain": "talk.lit", "vouch": {"any": true}, "auth": auth}));
    for name in ["rooms", "talk"] {
        assert!(refusal(cluster.item(name)).message.contains("there is no Secret"), "{name}");
    }
    assert_eq!(cluster.item("tea"), before);
    cluster.restart();
    assert_eq!(cluster.item("tea"), before);
}

#[test]
fn invalid_or_unreadable_dependency_is_named_as_the_cause() {
    let mut invalid = service_spec("chat.lit");
    invalid["homeDomains"] = json!(["chat.lit"]);
    let unreadable = || json!({"domain": 1});
    for (kind, cause, spec, dependant, reason) in [
        (Service, "chat/rooms", invalid, "tea", "ServiceInvalid"),
        (Service, "chat/rooms", unreadable(), "tea", "ServiceInvalid"),
        (Service, "chat/rooms", unreadable(), "talk", "ServiceInvalid"),
        (Peer, "chat/talk", json!({"domain": "chat.lit", "vouch": {"any": true}}), "tea", "PeerInvalid"),
        (Peer, "chat/talk", unreadable(), "tea", "PeerInvalid"),
    ] {
        let mut cluster = site();
        cluster.update();
        cluster.apply(kind, cause, spec);
        let found = refusal(cluster.item(dependant));
        assert!(found.reason.as_str() == reason && found.message.contains(&format!("{cause} is invalid")), "{found:?}");
        cluster.delete(kind, cause);
        assert_eq!(refusal(cluster.item(dependant)).reason.as_str(), reason.replace("Invalid", "NotFound"));
    }
}
