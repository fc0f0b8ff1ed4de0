//! The access that a directory grants, even if it has errors.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};
use warren_model::ObjectName;
use warren_model::grants::Grants;

use super::{Manifests, Severity};
use crate::problem::{Reason, Resource};
use crate::validate::{Declared, name, namespace, room_grants, service_grants};

/// Adds the fields that grant access to `salvaged`, from an object that has failed the schema check. Adds nothing if
/// one of those fields is malformed.
pub(super) fn salvage(object: &Value, resource: &Resource, salvaged: &mut Declared) {
    let copy = |into: &mut Value, from: &Value, fields: &[&str]| {
        for field in fields.iter().filter(|field| !from[**field].is_null()) {
            into[*field] = from[*field].clone();
        }
    };
    let spec = &object["spec"];
    let metadata = json!({"name": resource.name, "namespace": resource.namespace});
    let mut kept = json!({"apiVersion": object["apiVersion"], "kind": object["kind"], "metadata": metadata});
    if !spec.is_object() {
        return;
    }
    if object["kind"] == "FederatedRoom" {
        kept["spec"] = json!({"serviceRef": {"name": ""}, "config": {}});
        copy(&mut kept["spec"], spec, &["affiliations", "api", "groups", "openTo", "webhooks"]);
        copy(&mut kept["spec"]["config"], &spec["config"], &["passwordSecretRef"]);
        salvaged.rooms.extend(serde_json::from_value(kept).ok());
    } else if object["kind"] == "MucService" {
        kept["spec"] = json!({"domain": "", "homeDomains": []});
        copy(&mut kept["spec"], spec, &["admins"]);
        copy(&mut kept["spec"]["clients"], &spec["clients"], &["domain", "accountsSecretRef", "adminGroup", "openTo"]);
        salvaged.services.extend(serde_json::from_value(kept).ok());
    }
}

impl Manifests {
    /// The access that each service and room grants, as far as it can be read. `stored_rooms` are the rooms that were
    /// declared before.
    pub fn grants(&self, stored_rooms: impl IntoIterator<Item = ObjectName>) -> BTreeMap<ObjectName, Grants> {
        let errors = || self.diagnostics.iter().filter(|diagnostic| diagnostic.severity == Severity::Error);
        let has_unknown_objects = errors().any(|error| {
            matches!(error.reason, Reason::UnreadableManifest | Reason::UnknownKind)
                || error.resource.as_ref().is_none_or(|resource| resource.name.is_empty())
        });
        let faulty: BTreeSet<_> = errors().filter_map(|error| error.resource.as_ref()).collect();
        let mut grants = BTreeMap::new();
        if !has_unknown_objects {
            let faulty: BTreeSet<_> = faulty.iter().filter_map(|resource| resource.object_name()).collect();
            let is_unread =
                |room: &ObjectName| faulty.contains(room) || self.skipped.iter().any(|file| file.may_declare(room));
            let rooms = stored_rooms.into_iter().filter(|room| !is_unread(room));
            grants.extend(rooms.map(|room| (room, Grants::of_undeclared_room())));
        }
        let secrets = &self.declared.secrets;
        for declared in [&self.salvaged, &self.declared] {
            for room in &declared.rooms {
                let resource = Resource::new("FederatedRoom", namespace(&room.metadata), name(&room.metadata));
                grants.extend(resource.object_name().map(|name| (name, room_grants(room, secrets, |_| false))));
            }
            for service in &declared.services {
                let ns = namespace(&service.metadata);
                // Unlike a token, an ended account does not return whole when the error is corrected.
                let is_unread = |secret: &str| {
                    !secrets.contains(ns, secret)
                        && (has_unknown_objects || faulty.contains(&Resource::new("Secret", ns, secret)))
                };
                let resource = Resource::new("MucService", ns, name(&service.metadata));
                grants.extend(resource.object_name().map(|name| (name, service_grants(service, secrets, is_unread))));
            }
        }
        grants
    }
}
