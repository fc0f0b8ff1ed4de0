//! Checks that the generated CRDs are current, documented and bounded, and that the crate has no Kubernetes client.

use std::path::Path;
use std::process::Command;

use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::{
    JSONSchemaProps, JSONSchemaPropsOrArray, JSONSchemaPropsOrBool,
};
use serde_json::{Value, json};

#[test]
fn the_checked_in_yaml_is_current() {
    for (name, text) in warren_crds::crd_files().unwrap() {
        let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("yaml").join(&name);
        let checked_in = std::fs::read_to_string(&path).unwrap_or_default();
        assert!(checked_in == text, "{name} is stale: run `cargo run -p warren-crds --example generate`");
    }
    assert!(
        include_str!("../../src/manifests/field_schemas.json") == warren_crds::field_schemas_file().unwrap(),
        "field_schemas.json is stale: run `cargo run -p warren-crds --example generate`"
    );
    let page = include_str!("../../../docs/reference/api.md");
    assert!(
        page == warren_crds::reference(),
        "docs/reference/api.md is stale: run `cargo run -p warren-crds --example generate`"
    );
}

#[test]
fn v1alpha1_is_served_with_the_schema_of_the_storage_version() {
    for crd in warren_crds::crds() {
        let [stored, alpha] = &crd.spec.versions[..] else { panic!("{} needs two versions", crd.spec.names.kind) };
        assert_eq!((&*stored.name, stored.served, stored.storage), ("v1", true, true));
        assert_eq!((&*alpha.name, alpha.served, alpha.storage), ("v1alpha1", true, false));
        assert!(json!(alpha.schema) == without_descriptions(json!(stored.schema)) && crd.spec.conversion.is_none());
    }
}

/// A field that is called `description` has an object as its schema, and stays.
fn without_descriptions(value: Value) -> Value {
    let Value::Object(entries) = value else { return value };
    let kept = entries.into_iter().filter(|(key, value)| key != "description" || !value.is_string());
    kept.map(|(key, value)| (key, without_descriptions(value))).collect()
}

/// A client-side apply stores the object in an annotation, as JSON in which Go escapes `<`, `>` and `&`.
#[test]
fn definitions_fit_in_the_annotation_of_a_client_side_apply() {
    const MAX_ANNOTATION_BYTES: usize = 256 << 10;
    for crd in warren_crds::crds() {
        let bytes = serde_json::to_string(&crd).unwrap().replace(['<', '>', '&'], r"\u0000").len();
        assert!(bytes < MAX_ANNOTATION_BYTES * 9 / 10, "{}: {bytes} bytes", crd.spec.names.kind);
    }
}

fn walk(path: &str, schema: &JSONSchemaProps, visit: &mut impl FnMut(&str, &JSONSchemaProps)) {
    visit(path, schema);
    for (name, property) in schema.properties.iter().flatten() {
        walk(&format!("{path}.{name}"), property, visit);
    }
    if let Some(JSONSchemaPropsOrArray::Schema(item)) = &schema.items {
        walk(&format!("{path}[]"), item, visit);
    }
}

/// The nodes refuse to change these settings merely because a field is omitted. A default in the schema would hide that.
#[test]
fn api_server_fills_in_no_field_that_has_a_safeguard() {
    let mut guarded = vec![
        "FederatedRoom.spec.affiliations",
        "FederatedRoom.spec.archive.enabled",
        "FederatedRoom.spec.config.history.maxAge",
        "FederatedRoom.spec.config.history.maxMessages",
        "FederatedRoom.spec.config.maxOccupants",
        "FederatedRoom.spec.config.membersOnly",
        "FederatedRoom.spec.config.moderated",
        "FederatedRoom.spec.config.passwordProtected",
        "FederatedRoom.spec.config.presenceBroadcast",
        "FederatedRoom.spec.federation",
        "FederatedRoom.spec.federation.remoteMembers",
        "FederationPeer.spec.remoteModeration",
        "MucService.spec.archive.enabled",
        "MucService.spec.roomCreation",
    ];
    for crd in warren_crds::crds() {
        let root = crd.spec.versions[0].schema.as_ref().unwrap().open_api_v3_schema.as_ref().unwrap();
        walk(&crd.spec.names.kind, root, &mut |path, schema| {
            guarded.retain(|field| *field != path || schema.default.is_some());
        });
    }
    assert!(guarded.is_empty(), "these fields have a default, or do not exist: {guarded:?}");
}

/// `kubectl explain` needs descriptions, and the API server's CEL cost estimate needs bounds. Integers must be signed,
/// because the API server warns about the `uint32` format.
#[test]
fn every_field_is_documented_and_bounded() {
    for crd in warren_crds::crds() {
        let kind = &crd.spec.names.kind;
        let root = crd.spec.versions[0].schema.as_ref().unwrap().open_api_v3_schema.as_ref().unwrap();
        walk(kind, root, &mut |path, schema| {
            let documented = schema.description.as_ref().is_some_and(|d| !d.contains("Auto-generated"));
            assert!(documented || path.ends_with("[]"), "{path} has no description");
            if path.contains(".status.conditions[]") {
                return; // Kubernetes' own type.
            }
            match schema.type_.as_deref() {
                Some("string") => {
                    let bounded = schema.max_length.is_some() || schema.enum_.is_some();
                    assert!(bounded || schema.format.as_deref() == Some("date-time"), "{path}");
                }
                Some("array") => assert!(schema.max_items.is_some(), "{path}"),
                Some("integer") if path.ends_with(".status.observedGeneration") => {
                    assert_eq!(schema.format.as_deref(), Some("int64"), "{path}");
                }
                Some("integer") => {
                    assert!(schema.minimum.is_some() && schema.maximum.is_some(), "{path}");
                    assert_eq!(schema.format.as_deref(), Some("int32"), "{path}");
                }
                Some("object") if schema.properties.is_some() => {}
                // Kubernetes validates these when the Deployment is created.
                Some("object")
                    if matches!(
                        path.strip_prefix("MucService.spec.podTemplate."),
                        Some("affinity" | "topologySpreadConstraints[]")
                    ) =>
                {
                    assert_eq!(schema.x_kubernetes_preserve_unknown_fields, Some(true));
                }
                Some("object") => {
                    let Some(JSONSchemaPropsOrBool::Schema(each)) = &schema.additional_properties else {
                        panic!("{path} accepts arbitrary properties")
                    };
                    assert!(each.max_length.is_some() && schema.max_properties.is_some(), "{path}");
                }
                Some("boolean") => {}
                None if schema.x_kubernetes_int_or_string == Some(true) => {
                    assert!(schema.max_length.is_some() && schema.pattern.is_some(), "{path}");
                    assert!(schema.minimum.is_some(), "{path}");
                }
                other => panic!("{path}: {other:?}"),
            }
        });
    }
}

/// Each service limit must have the same name and default in `warren_model::ServiceLimits`, in the MucService CRD and
/// in docs/reference/limits.md.
#[test]
fn limits_are_the_same_in_model_api_and_docs() {
    let defaults = warren_model::ServiceLimits::default();
    let Ok(Value::Object(mut model)) = serde_json::to_value(defaults) else {
        panic!("the limits must serialise as an object")
    };
    // This one is serialised only if it is stated.
    model.insert("storeBytes".to_owned(), defaults.store_bytes.into());
    model.sort_keys();
    let crds = warren_crds::crds_without_tombstones();
    let service = crds.iter().find(|crd| crd.spec.names.kind == "MucService").unwrap();
    let root = service.spec.versions[0].schema.as_ref().unwrap().open_api_v3_schema.as_ref().unwrap();
    let limits = &root.properties.as_ref().unwrap()["spec"].properties.as_ref().unwrap()["limits"];
    let api = limits.properties.as_ref().unwrap();
    assert!(api.keys().eq(model.keys()), "MucService.spec.limits has {:?}, the model {:?}", api.keys(), model.keys());

    let page = include_str!("../../../docs/reference/limits.md");
    let (_, table) = page.split_once("## Service limits").unwrap();
    let table = table.split("\n## ").next().unwrap();
    for (name, default) in &model {
        let text = api[name].description.as_ref().unwrap().replace('\n', " ");
        assert!(text.ends_with(&format!("Default {default}.")), "MucService.spec.limits.{name}: {text}");
        let row = format!("| `{name}` | {default} |");
        assert!(table.lines().any(|line| line.starts_with(&row)), "docs/reference/limits.md has no row {row}");
    }
}

/// `muc-node` depends on this crate, and must not contain a Kubernetes API client.
#[test]
fn crate_does_not_depend_on_a_kubernetes_client() {
    // Unlike `cargo metadata`, `cargo tree` resolves this package alone, without the features that tests and other
    // workspace members enable.
    let tree = Command::new(env!("CARGO"))
        .args(["tree", "--package", "warren-crds", "--edges", "normal", "--prefix", "none", "--format", "{p}"])
        .args(["--offline", "--manifest-path"])
        .arg(Path::new(env!("CARGO_MANIFEST_DIR")).join("Cargo.toml"))
        .output()
        .unwrap();
    assert!(tree.status.success(), "{}", String::from_utf8_lossy(&tree.stderr));
    let text = String::from_utf8(tree.stdout).unwrap();
    let names: Vec<_> = text.lines().filter_map(|l| l.split(' ').next()).collect();
    assert!(names.contains(&"kube-core"), "unexpected output from cargo tree");
    for forbidden in ["kube-client", "kube-runtime", "hyper", "tokio"] {
        assert!(!names.contains(&forbidden), "{forbidden} is in the tree");
    }
}
