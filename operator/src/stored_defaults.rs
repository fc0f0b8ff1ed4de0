//! Removes a default that the API server has written into stored objects, and that no longer applies.
//!
//! Earlier CRDs gave `uplink.join` the default `WhenOccupied`. Replacing the CRD leaves that value in each stored room.
//! The managed fields show whether somebody has written it, except after `kubectl create` and Helm 3.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{ManagedFieldsEntry, ObjectMeta};
use serde_json::Value;
use warren_crds::room::{FederatedRoom, JoinSpec};

const LAST_APPLIED: &str = "kubectl.kubernetes.io/last-applied-configuration";

/// Call it before the managed fields are dropped.
pub fn remove_from_room(room: &mut FederatedRoom) {
    if let Some(uplink) = room.spec.federation.as_mut().and_then(|federation| federation.uplink.as_mut())
        && uplink.join == Some(JoinSpec::WhenOccupied)
        && !has_written_join(&room.metadata)
    {
        uplink.join = None;
    }
}

fn has_written_join(metadata: &ObjectMeta) -> bool {
    let Some(managers) = metadata.managed_fields.as_ref().filter(|managers| !managers.is_empty()) else { return true };
    let applied = metadata.annotations.as_ref().and_then(|annotations| annotations.get(LAST_APPLIED));
    let applied = applied.and_then(|text| serde_json::from_str::<Value>(text).ok());
    if applied.is_some_and(|manifest| manifest.pointer("/spec/federation/uplink/join").is_some()) {
        return true;
    }
    // A client-side apply also owns the defaults of its request, whereas nobody owns those of a server-side apply.
    let annotation = format!("/f:metadata/f:annotations/f:{}", LAST_APPLIED.replace('/', "~1"));
    managers.iter().any(|it| owns(it, "/f:spec/f:federation/f:uplink/f:join") && !owns(it, &annotation))
}

fn owns(manager: &ManagedFieldsEntry, pointer: &str) -> bool {
    manager.fields_v1.as_ref().is_some_and(|fields| fields.0.pointer(pointer).is_some())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// Whether `WhenOccupied` survives in a room with these managed fields, and this uplink in its last applied
    /// manifest.
    fn is_kept(fields: &[Value], applied: Option<Value>) -> bool {
        let managers: Vec<_> = fields.iter().map(|fields| json!({"fieldsV1": fields})).collect();
        let manifest = |uplink| json!({LAST_APPLIED: json!({"spec": {"federation": {"uplink": uplink}}}).to_string()});
        let mut room: FederatedRoom = serde_json::from_value(json!({
            "apiVersion": "warren.chat/v1", "kind": "FederatedRoom",
            "metadata": {"name": "ops", "managedFields": managers, "annotations": applied.map(manifest)},
            "spec": {"serviceRef": {"name": "chat"},
                "federation": {"uplink": {"join": "WhenOccupied", "candidates": [{"peer": "hq"}]}}},
        }))
        .unwrap();
        remove_from_room(&mut room);
        room.spec.federation.unwrap().uplink.unwrap().join.is_some()
    }

    #[test]
    fn only_a_written_join_is_kept() {
        let uplink = |field: &str| json!({"f:spec": {"f:federation": {"f:uplink": {field: {}}}}});
        assert!(!is_kept(&[uplink("f:candidates")], None), "a server-side apply without the field");
        assert!(is_kept(&[uplink("f:candidates"), uplink("f:join")], None));

        let mut client_side = [uplink("f:join")];
        client_side[0]["f:metadata"] = json!({"f:annotations": {format!("f:{LAST_APPLIED}"): {}}});
        assert!(!is_kept(&client_side, Some(json!({}))));
        assert!(is_kept(&client_side, Some(json!({"join": "WhenOccupied"}))));
        assert!(is_kept(&[client_side[0].clone(), uplink("f:join")], Some(json!({}))), "a later patch");
    }
}
