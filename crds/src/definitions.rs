//! The CustomResourceDefinitions, and the files that are generated from them.

use std::collections::BTreeSet;

use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::{
    CustomResourceDefinition, JSON, JSONSchemaProps, JSONSchemaPropsOrArray, SelectableField,
};
use kube::CustomResourceExt;
use serde_json::Value;

use crate::manifests::field_schema::FieldSchema;
use crate::validate::admission;
use crate::{FederatedRoom, FederationPeer, MucService, STABLE_VERSION};

/// Returns the CustomResourceDefinitions of the three kinds. Both versions have one schema, so they need no conversion
/// webhook. `v1` comes first, and only it has descriptions, because a client-side apply limits a definition's size.
pub fn crds() -> [CustomResourceDefinition; 3] {
    derived_crds().map(|mut crd| {
        add_admission_rules(&mut crd);
        let schemas =
            crd.spec.versions.iter_mut().filter_map(|version| version.schema.as_mut()?.open_api_v3_schema.as_mut());
        for status in schemas.filter_map(|schema| schema.properties.as_mut()?.get_mut("status")) {
            status.default = Some(JSON(pending_status()));
        }
        let mut stable = crd.spec.versions[0].clone();
        STABLE_VERSION.clone_into(&mut stable.name);
        stable.storage = false;
        // The API server refuses equal lists of selectable fields in versions whose schemas differ.
        if let Some(fields) = stable.selectable_fields.as_mut().filter(|fields| !fields.is_empty()) {
            fields.push(SelectableField { json_path: ".spec.serviceRef.namespace".to_owned() });
        }
        if let Some(schema) = crd.spec.versions[0].schema.as_mut().and_then(|it| it.open_api_v3_schema.as_mut()) {
            remove_descriptions(schema);
        }
        crd.spec.versions.insert(0, stable);
        crd
    })
}

fn remove_descriptions(schema: &mut JSONSchemaProps) {
    schema.description = None;
    schema.properties.iter_mut().flat_map(|properties| properties.values_mut()).for_each(remove_descriptions);
    if let Some(JSONSchemaPropsOrArray::Schema(item)) = &mut schema.items {
        remove_descriptions(item);
    }
}

/// Returns the expressions of the CEL rules that repeat checks of the validator.
pub fn admission_rules() -> BTreeSet<String> {
    derived_crds().iter_mut().flat_map(add_admission_rules).collect()
}

fn derived_crds() -> [CustomResourceDefinition; 3] {
    [MucService::crd(), FederationPeer::crd(), FederatedRoom::crd()]
}

fn add_admission_rules(crd: &mut CustomResourceDefinition) -> Vec<String> {
    let roots = crd.spec.versions.iter_mut().filter_map(|version| version.schema.as_mut()?.open_api_v3_schema.as_mut());
    let specs = roots.filter_map(|root| root.properties.as_mut()?.get_mut("spec"));
    specs.flat_map(|spec| admission::add_rules(&crd.spec.names.kind, "spec", spec)).collect()
}

/// The default status of an object that no operator has reconciled yet.
fn pending_status() -> Value {
    serde_json::json!({"conditions": [{
        "type": "Ready", "status": "Unknown", "reason": "Pending", "lastTransitionTime": "1970-01-01T00:00:00Z",
        "message": "no operator has looked at it yet: is warren-operator running, and does it watch this namespace?",
    }]})
}

/// Returns the name and contents of each generated file in `crds/yaml`.
///
/// # Errors
/// Fails if a definition cannot be serialised as YAML. A test serialises all three, so this should not happen.
pub fn crd_files() -> Result<Vec<(String, String)>, serde_saphyr::ser::Error> {
    let file = |crd: &CustomResourceDefinition| {
        let yaml = serde_saphyr::to_string(crd)?;
        let note = "# Generated from crds/src by `cargo run -p warren-crds --example generate`. Do not edit.\n";
        Ok((format!("{}.yaml", crd.spec.names.plural), format!("{note}{yaml}")))
    };
    crds().iter().map(file).collect()
}

/// Returns the contents of `src/manifests/field_schemas.json`.
#[doc(hidden)]
pub fn field_schemas_file() -> serde_json::Result<String> {
    let mut schemas = Vec::new();
    for crd in crds() {
        let mut crd = serde_json::to_value(crd)?;
        let spec = crd["spec"]["versions"][0]["schema"]["openAPIV3Schema"]["properties"]["spec"].take();
        schemas.push(serde_json::from_value::<FieldSchema>(spec)?);
    }
    Ok(serde_json::to_string_pretty(&schemas)? + "\n")
}
