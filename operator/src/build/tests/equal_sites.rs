//! Tests the items of a service with equal sites, and of its rooms.

use serde_json::Value;
use warren_model::Body;

use super::*;

const CA: &str = "-----BEGIN CERTIFICATE-----";

/// The spec of the site `west`, which lists the sites `names`.
fn spec(names: &[&str]) -> Value {
    let site = |name: &&str| json!({"name": name, "domain": format!("{name}.lit"), "address": format!("{name}.lit:1")});
    let sites: Vec<_> = names.iter().map(site).collect();
    json!({"domain": "west.lit", "homeDomains": ["lit"], "transport": {"s2s": {}},
        "equalSites": {"caSecretRef": {"name": "ca", "key": "k"}, "sites": sites}})
}

fn west() -> Cluster {
    let mut cluster = Cluster::new();
    cluster.set_secret("chat/ca", Some(CA));
    cluster.apply(Service, "chat/rooms", spec(&["east", "west", "north"]));
    cluster.apply(Room, "chat/tea", json!({"serviceRef": {"name": "rooms"}, "federation": {"equalSites": true}}));
    cluster
}

fn accepted(item: Item) -> Object {
    let Verdict::Accepted(object) = item.verdict else { panic!("{item:?}") };
    *object
}

fn listed_peers(item: Item) -> Vec<PeerOfRoom> {
    let Details::Room { peers, .. } = item.details else { panic!("{item:?}") };
    peers
}

fn names(item: Item) -> Vec<String> {
    listed_peers(item).into_iter().map(|peer| peer.name).collect()
}

#[test]
fn rotating_the_ca_changes_the_service_but_no_room() {
    let mut cluster = west();
    let before = accepted(cluster.item("rooms"));
    let room = cluster.item("tea");
    assert!(cluster.source.watched.borrow().contains(&("chat".to_owned(), "ca".to_owned())));

    let bundle = CA.repeat(2);
    cluster.set_secret("chat/ca", Some(&bundle));
    let after = accepted(cluster.item("rooms"));
    assert_ne!(after.digest, before.digest);
    let Body::Service(service) = after.body else { panic!("{after:?}") };
    assert_eq!(service.equal_sites.unwrap().authorities, bundle);
    assert_eq!(cluster.item("tea"), room);
}

#[test]
fn room_stays_accepted_while_the_ca_is_unread_or_missing() {
    let mut cluster = west();
    let room = accepted(cluster.item("tea"));
    cluster.set_secret("chat/ca", None);
    assert_eq!(cluster.item("rooms").verdict, Verdict::Waiting);
    cluster.delete_secret("chat/ca");
    let refusal = refusal(cluster.item("rooms"));
    assert_eq!(refusal.reason.as_str(), "SecretNotFound");
    assert!(refusal.message.starts_with("spec.equalSites.caSecretRef"), "{}", refusal.message);
    assert_eq!(accepted(cluster.item("tea")), room);
}

#[test]
fn room_lists_the_other_sites_and_requires_none() {
    let peer = |name: &str, domain: &str, direction| PeerOfRoom {
        name: name.to_owned(),
        domain: domain.to_owned(),
        direction,
        required: false,
        is_equal: true,
    };
    let mut cluster = west();
    cluster.apply(Service, "chat/rooms", spec(&["east", "west", "xn--mnchen-3ya"]));
    assert_eq!(
        listed_peers(cluster.item("tea")),
        [
            peer("east", "east.lit", LinkDirection::Uplink),
            peer("xn--mnchen-3ya", "münchen.lit", LinkDirection::Downlink)
        ]
    );
    cluster.apply(Room, "chat/tea", json!({"serviceRef": {"name": "rooms"}, "federation": {"jidExposure": "Real"}}));
    assert_eq!(listed_peers(cluster.item("tea")), []);
}

#[test]
fn one_edit_of_the_list_reaches_the_room() {
    let mut cluster = west();
    let before = accepted(cluster.item("tea"));
    cluster.apply(Service, "chat/rooms", spec(&["west", "north", "south"]));
    assert_ne!(accepted(cluster.item("tea")).digest, before.digest);
    assert_eq!(names(cluster.item("tea")), ["north", "south"]);
}

/// The API server would refuse a status with two entries of one name, which would hide the error.
#[test]
fn room_of_an_invalid_list_is_refused_and_names_each_site_once() {
    let mut cluster = west();
    cluster.apply(Service, "chat/rooms", spec(&["east", "west", "east"]));
    assert_eq!(refusal(cluster.item("tea")).reason.as_str(), "ServiceInvalid");
    assert_eq!(names(cluster.item("tea")), ["east"]);
}

#[test]
fn tenant_without_the_permission_learns_no_site() {
    let mut cluster = west();
    let room = json!({"serviceRef": {"name": "rooms", "namespace": "chat"}, "federation": {"equalSites": true}});
    cluster.apply(Room, "pay/pay", room);
    let mut item_with = |permission: bool| {
        let mut spec = spec(&["east", "west"]);
        spec["allowedRooms"] = json!({"tenants": [{"namespace": "pay", "equalSites": permission}]});
        cluster.apply(Service, "chat/rooms", spec);
        cluster.item("pay")
    };
    assert_eq!(names(item_with(true)), ["east"]);
    let refused = item_with(false);
    assert_eq!(refusal(refused.clone()).reason.as_str(), "NotPermitted");
    assert_eq!(listed_peers(refused), []);
}
