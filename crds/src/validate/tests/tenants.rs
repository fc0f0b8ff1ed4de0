//! Tests of `allowedRooms.tenants`.

use super::*;

/// A site with the tenant `pay`, which has declared the room `pay-ops`. The arguments add fields to both.
fn tenant_site(mut entry: Value, mut room: Value) -> Declared {
    entry["namespace"] = json!("pay");
    room["serviceRef"] = json!({"name": "rooms", "namespace": "default"});
    let mut declared = site(room);
    declared.rooms[0].metadata.namespace = Some("pay".to_owned());
    declared.rooms[0].metadata.name = Some("pay-ops".to_owned());
    declared.services[0].spec.allowed_rooms = serde_json::from_value(json!({"tenants": [entry]})).unwrap();
    declared
}

fn federated(mut federation: Value) -> Value {
    federation["jidExposure"] = json!("Real");
    json!({"federation": federation})
}

#[test]
fn each_setting_needs_its_permission() {
    let domain = json!({"entries": [{"jid": "wonderland.lit", "affiliation": "Member"}]});
    let uplink = |room: &str| federated(json!({"uplink": {"candidates": [{"peer": "denmark", "room": room}]}}));
    for (room, permission, fields) in [
        (json!({"localpart": "payments"}), json!({"rooms": ["PAY*"]}), &["spec.localpart"][..]),
        (federated(json!({"downlinks": [{"peer": "denmark"}]})), json!({"peers": ["denmark"]}), &["spec.federation"]),
        (uplink("pay"), json!({"peers": ["denmark"]}), &["spec.federation"]),
        (
            uplink("board"),
            json!({"peers": ["denmark"], "rooms": ["pay-*", "board"]}),
            &["spec.federation", "spec.federation.uplink"],
        ),
        (federated(json!({"allSites": true})), json!({"allSites": true}), &["spec.federation.allSites"]),
        (json!({"bookmarkForEverybody": true}), json!({"bookmarkForEverybody": true}), &["spec.bookmarkForEverybody"]),
        (json!({"bookmark": true, "affiliations": domain}), json!({"bookmarkForEverybody": true}), &["spec.bookmark"]),
    ] {
        let expected: Vec<_> = fields.iter().map(|field| (Reason::NotPermitted, (*field).to_owned())).collect();
        assert_eq!(reasons(&tenant_site(json!({}), room.clone())), expected, "{room}");
        assert_eq!(reasons(&tenant_site(permission, room.clone())), [], "{room}");
    }
}

#[test]
fn tenants_archive_is_limited_only_if_the_service_sets_a_limit() {
    let unlimited = tenant_site(json!({}), json!({}));
    assert_eq!(validate(&unlimited).rooms[0].body.config.retention, Retention::default());
    for size in [json!("33Mi"), json!(0)] {
        let room = json!({"archive": {"maxBytes": size}});
        assert_eq!(reasons(&tenant_site(json!({}), room.clone())), []);
        assert_eq!(reasons(&tenant_site(json!({"maxArchiveBytes": size}), room.clone())), []);
        let limited = tenant_site(json!({"maxArchiveBytes": "32Mi"}), room);
        assert_eq!(reasons(&limited), [(Reason::NotPermitted, "spec.archive.maxBytes".to_owned())]);
    }
}

#[test]
fn tenant_learns_no_peer_and_cannot_name_a_copy() {
    let misspelt = tenant_site(json!({}), federated(json!({"downlinks": [{"peer": "denmarc"}]})));
    let problems = validate(&misspelt).problems;
    assert!(problems.len() == 1 && !problems[0].to_string().contains("denmark"), "{problems:?}");
    let copy = tenant_site(json!({}), json!({"localpart": "pay-ops%talk.denmark.lit"}));
    assert_eq!(reasons(&copy), [(Reason::NotPermitted, "spec.localpart".to_owned())]);
}

#[test]
fn tenants_room_has_its_archive_limit_and_is_not_among_all_rooms() {
    let mut declared = tenant_site(json!({"maxArchiveBytes": "1Mi"}), federated(json!({})));
    declared.peers[0].spec.rooms = serde_json::from_value(json!({"all": true})).unwrap();
    let validated = validate(&declared);
    let AcceptedRoom { jid, config, .. } = &validated.rooms[0].body;
    assert_eq!((config.retention.max_bytes, config.unset.max_bytes), (Some(1 << 20), false));
    assert!(warren_model::sharing::Shareability::from(config).check(jid, &validated.peers[0].body).is_err());
    declared.rooms[0].spec.federation = None;
    assert_eq!(reasons(&declared), [], "an unshared room needs no jidExposure");
}

#[test]
fn names_of_two_tenants_cannot_overlap() {
    for (tenants, is_valid) in [
        (json!([{"namespace": "pay"}, {"namespace": "payments"}]), true),
        (json!([{"namespace": "pay", "rooms": ["pay*", "pay-ops", "pay"]}, {"namespace": "ops"}]), true),
        (json!([{"namespace": "pay", "rooms": ["pay", "pay*", "pay!"]}, {"namespace": "payments"}]), false),
        (json!([{"namespace": "team-a"}, {"namespace": "team"}]), false),
        (json!([{"namespace": "a", "rooms": ["OPS"]}, {"namespace": "ops"}]), false),
    ] {
        let mut declared = site(minimal_room());
        declared.services[0].spec.allowed_rooms = serde_json::from_value(json!({"tenants": tenants})).unwrap();
        assert_eq!(reasons(&declared).is_empty(), is_valid, "{tenants}");
    }
}

#[test]
fn handover_applies_no_archive_limit_that_the_resource_omits() {
    for (room, errors) in [(json!({}), 1), (json!({"archive": {"maxBytes": "1Mi"}}), 0)] {
        let mut declared = tenant_site(json!({"maxArchiveBytes": "1Mi"}), room);
        let handovers = serde_json::from_value(json!([{"room": "pay-ops", "namespace": "pay"}])).unwrap();
        declared.services[0].spec.allowed_rooms.as_mut().unwrap().handovers = handovers;
        assert_eq!(reasons(&declared), vec![(Reason::InvalidObject, "spec.archive.maxBytes".to_owned()); errors]);
    }
}
