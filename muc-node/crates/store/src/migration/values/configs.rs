//! Completes the configurations of services, peers and rooms.

use std::collections::BTreeMap;

use ciborium::Value;

use super::{Room, get, is_true, number, set, set_if_missing};

/// Release 83d0614 lacked the fields that are set here, and behaved as these values say.
pub fn complete_object(body: &mut Value, legacy_rooms: &BTreeMap<String, bool>) {
    if get(body, "Service").is_some() {
        set_if_missing(body, "Service.room_creation", "Nobody");
        set_if_missing(body, "Service.archive_disabled", true);
    } else if get(body, "Peer").is_some() && get(body, "Peer.remote").is_none() {
        set(body, "Peer.remote.moderation", "Ignore");
    } else if let Some(mut config) = get(body, "Room.config").cloned() {
        set_if_missing(&mut config, "archive_disabled", true);
        infer_omitted_fields(&mut config);
        record_own_retention(&mut config);
        if let Some(has_peers) = get(body, "Room.jid").and_then(|jid| legacy_rooms.get(jid.as_text()?)) {
            state_trust(&mut config, *has_peers);
        }
        set(body, "Room.config", config);
    }
}

pub fn complete_room(config: &mut Value, room: &Room, is_copy: bool) {
    set_if_missing(config, "archive_disabled", true);
    record_own_retention(config);
    // Before 0.5.0, a room stayed federated after the deletion of its FederatedRoom.
    let has_no_creator = get(config, "owners.made").is_some() && get(config, "owners.made.by").is_none();
    if room.was_declared && has_no_creator && !is_copy && !is_true(config, "owners.made.retained") {
        set(config, "owners.made.retained", true);
        set(config, "resource", Value::Null);
        set(config, "clients", Value::Map(Vec::new()));
        // If the resource had no federation, an administrator has set this one since the deletion.
        if !is_true(config, "unset.federation") {
            set(config, "federation", Value::Null);
        }
    }
}

/// The declared rooms of release 83d0614 trusted their peers until a manifest stated `remoteMembers`.
pub fn state_trust(config: &mut Value, has_peers: bool) {
    let is_federated = has_peers || get(config, "federation").is_some();
    let is_decided = is_true(config, "unset.remote_members") || get(config, "federation.remote_members").is_some();
    if is_federated && !is_decided && get(config, "owners.made").is_none() {
        set(config, "federation.remote_members", "TrustPeer");
        set(config, "unset.federation", false);
    }
}

/// The first releases did not record which fields a manifest omitted. Each field with its default counts as omitted.
fn infer_omitted_fields(config: &mut Value) {
    let is_reservation = is_true(config, "unset.members_only");
    if is_true(config, "unset.recorded") || is_reservation {
        return;
    }
    for (name, is_omitted) in [
        ("recorded", true),
        ("members_only", !is_true(config, "members_only")),
        ("password", get(config, "password").is_none()),
        ("moderated", !is_true(config, "moderated")),
        ("max_occupants", get(config, "max_occupants").is_none()),
        ("history_max_messages", number(config, "history.max_messages").is_none_or(|limit| limit == 50)),
        ("history_max_age", get(config, "history.max_age") == get(config, "retention.max_age")),
        ("affiliations", get(config, "affiliations").and_then(Value::as_map).is_none_or(Vec::is_empty)),
        ("federation", get(config, "federation").is_none()),
        ("archive_enabled", !is_true(config, "archive_disabled")),
    ] {
        set(config, &format!("unset.{name}"), is_omitted);
    }
}

/// Before 0.6.0, a declared room did not record whether its limits were its own. Those that `init` wrote into the
/// MucService were not, and neither were the defaults of omitted fields.
fn record_own_retention(config: &mut Value) {
    if !is_true(config, "unset.recorded") || get(config, "unset.own_retention").is_some() {
        return;
    }
    let is_from_init = number(config, "retention.max_age.secs") == Some(365 * 24 * 60 * 60)
        && number(config, "retention.max_messages").is_none()
        && number(config, "retention.max_bytes") == Some(1 << 30);
    set(config, "unset.own_retention", is_from_init);
    for limit in ["max_messages", "max_bytes"] {
        if !is_from_init && is_true(config, &format!("unset.{limit}")) {
            set(config, &format!("retention.{limit}"), Value::Null);
        }
    }
}

#[cfg(test)]
mod tests {
    use warren_model::{Body, Object, ObjectKind, ObjectName, RemoteMembers, RoomConfig};

    use super::super::from_json;
    use super::*;

    /// Completes the object of a room, which release 83d0614 has used with a peer if `is_legacy`.
    fn declared(config: &str, is_legacy: bool) -> RoomConfig {
        let mut body = from_json(&format!(r#"{{"Room":{{"jid":"a@b","config":{config},"destroy_on_delete":false}}}}"#));
        let legacy_rooms = is_legacy.then(|| ("a@b".to_owned(), true)).into_iter().collect();
        complete_object(&mut body, &legacy_rooms);
        let completed = body.clone();
        complete_object(&mut body, &legacy_rooms);
        assert_eq!(body, completed, "a repetition changes nothing");
        get(&body, "Room.config").unwrap().deserialized().unwrap()
    }

    #[test]
    fn declaration_without_recorded_omissions_does_not_open_an_adopted_room() {
        let mut room = RoomConfig { members_only: true, password: Some("sesame".into()), ..RoomConfig::default() };
        room.owners.user_created.get_or_insert_default();
        let adopted = room.with_declaration(&declared("{}", false));
        assert!(adopted.members_only && adopted.password.is_some() && adopted.archive_disabled);
    }

    #[test]
    fn reservation_is_unchanged() {
        let name = ObjectName { kind: ObjectKind::FederatedRoom, namespace: "n".into(), name: "a".into() };
        let Body::Room { config, .. } = Object::reservation(name, String::new(), "a@b".parse().unwrap()).body else {
            panic!("a reservation is a room");
        };
        assert_eq!(declared(&serde_json::to_string(&config).unwrap(), false), config);
    }

    #[test]
    fn only_an_undecided_room_of_83d0614_trusts_its_peers() {
        for (config, is_legacy, expected) in [
            ("{}", true, Some(RemoteMembers::TrustPeer)),
            (r#"{"federation":{}}"#, false, None),
            (r#"{"federation":{"remote_members":"Listed"}}"#, true, Some(RemoteMembers::Listed)),
            (r#"{"unset":{"recorded":true,"remote_members":true}}"#, true, None),
        ] {
            assert_eq!(declared(config, is_legacy).federation.and_then(|it| it.remote_members), expected, "{config}");
        }
    }

    #[test]
    fn room_keeps_only_the_limits_that_its_own_manifest_had_set() {
        let former_default = r#""max_messages":10000,"max_bytes":33554432"#;
        let former_init = r#""max_age":{"secs":31536000,"nanos":0},"max_bytes":1073741824"#;
        for (unset, retention, expected) in [
            (r#","max_messages":true,"max_bytes":true"#, former_default, (Some(false), None, None)),
            ("", former_default, (Some(false), Some(10_000), Some(32 << 20))),
            (r#","max_messages":true"#, former_init, (Some(true), None, Some(1 << 30))),
            (r#","own_retention":false"#, former_init, (Some(false), None, Some(1 << 30))),
        ] {
            let mut config =
                from_json(&format!(r#"{{"unset":{{"recorded":true{unset}}},"retention":{{{retention}}}}}"#));
            complete_room(&mut config, &Room::default(), false);
            let RoomConfig { unset, retention, .. } = config.deserialized().unwrap();
            assert_eq!((unset.own_retention, retention.max_messages, retention.max_bytes), expected, "{config:?}");
        }
    }

    #[test]
    fn room_that_has_outlived_its_resource_stops_federating() {
        for (creation, was_declared, is_copy, is_retained) in [
            ("{}", true, false, true),
            ("{}", true, true, false),
            ("{}", false, false, false),
            (r#"{"by":"a@b"}"#, true, false, false),
        ] {
            let mut config = from_json(&format!(r#"{{"owners":{{"made":{creation}}},"federation":{{}}}}"#));
            complete_room(&mut config, &Room { was_declared, ..Room::default() }, is_copy);
            let config: RoomConfig = config.deserialized().unwrap();
            assert_eq!((config.is_retained(), config.federation.is_none()), (is_retained, is_retained), "{config:?}");
        }
    }
}
