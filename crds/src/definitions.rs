//! The CustomResourceDefinitions, and the files that are generated from them.

use std::collections::BTreeSet;

use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::{
    CustomResourceDefinition, CustomResourceDefinitionVersion, JSON, JSONSchemaProps, JSONSchemaPropsOrArray,
    SelectableField,
};
use kube::CustomResourceExt;
use serde_json::Value;

use crate::manifests::field_schema::FieldSchema;
use crate::validate::admission;
use crate::{ALPHA_VERSION, FederatedRoom, FederationPeer, MucService};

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
        let mut alpha = crd.spec.versions[0].clone();
        ALPHA_VERSION.clone_into(&mut alpha.name);
        alpha.storage = false;
        visit_version(&mut alpha, |schema| schema.description = None);
        // The API server refuses equal lists of selectable fields in versions whose schemas differ.
        if let Some(fields) = crd.spec.versions[0].selectable_fields.as_mut().filter(|fields| !fields.is_empty()) {
            fields.push(SelectableField { json_path: ".spec.serviceRef.namespace".to_owned() });
        }
        crd.spec.versions.push(alpha);
        crd
    })
}

/// Like [`crds`], but `v1` has only the fields that users may write. It lacks the removed fields that an API server
/// must not prune.
pub fn crds_without_tombstones() -> [CustomResourceDefinition; 3] {
    crds().map(|mut crd| {
        visit_version(&mut crd.spec.versions[0], |schema| {
            if let Some(fields) = &mut schema.properties {
                fields.retain(|_, field| !field.description.as_ref().is_some_and(|text| text.starts_with("Removed")));
            }
        });
        crd
    })
}

/// Applies `change` to the schema of `version`, and to each schema below it.
fn visit_version(version: &mut CustomResourceDefinitionVersion, change: fn(&mut JSONSchemaProps)) {
    let mut pending: Vec<_> = version.schema.iter_mut().filter_map(|it| it.open_api_v3_schema.as_mut()).collect();
    while let Some(schema) = pending.pop() {
        change(schema);
        pending.extend(schema.properties.iter_mut().flat_map(|fields| fields.values_mut()));
        if let Some(JSONSchemaPropsOrArray::Schema(item)) = &mut schema.items {
            pending.push(item);
        }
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
    for crd in crds_without_tombstones() {
        let mut crd = serde_json::to_value(crd)?;
        let spec = crd["spec"]["versions"][0]["schema"]["openAPIV3Schema"]["properties"]["spec"].take();
        schemas.push(serde_json::from_value::<FieldSchema>(spec)?);
    }
    Ok(serde_json::to_string_pretty(&schemas)? + "\n")
}
