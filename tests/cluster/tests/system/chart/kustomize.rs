//! Tests the Kustomize component in `integrations/kustomize` against the CRDs.

use std::{fs, process::Command};

use anyhow::{Result, ensure};
use serde_json::{Map, Value, json};
use warren_cluster::Programs;

use super::{REPOSITORY, find, objects};

/// The kinds that a field can name, with their API versions.
const KINDS: [(&str, &str); 8] = [
    ("Secret", "v1"),
    ("ConfigMap", "v1"),
    ("PersistentVolumeClaim", "v1"),
    ("ServiceAccount", "v1"),
    ("PriorityClass", "scheduling.k8s.io/v1"),
    ("FederationPeer", "warren.chat/v1"),
    ("FederatedRoom", "warren.chat/v1"),
    ("MucService", "warren.chat/v1"),
];

/// The kind that a string names, according to the first sentence of its description.
fn referenced_kind(path: &str, description: &str) -> Option<&'static str> {
    let sentence = description.split(". ").next()?;
    let kinds = KINDS.into_iter().filter_map(|(kind, _)| Some((sentence.find(kind)?, kind)));
    let kind = kinds.min().map(|(_, kind)| kind);
    if ["Ref/name", "/secretName", "/claimName", "/peer", "/peers"].iter().any(|end| path.ends_with(end)) {
        assert!(kind.is_some(), "the description of {path} must start with the kind that it names");
        return kind;
    }
    if sentence.contains("name of") || sentence.contains("names of") { kind } else { None }
}

/// A value that has only the schema's references. Each one is `prefix` followed by its kind.
fn references(schema: &Value, path: &str, description: &str, prefix: &str) -> Option<Value> {
    match schema["type"].as_str()? {
        "string" => Some(json!(format!("{prefix}{}", referenced_kind(path, description)?))),
        "array" => Some(json!([references(&schema["items"], path, description, prefix)?])),
        _ => {
            let fields = schema["properties"].as_object()?.iter().filter_map(|(name, field)| {
                let description = field["description"].as_str().unwrap_or_default();
                Some((name.clone(), references(field, &format!("{path}/{name}"), description, prefix)?))
            });
            let fields: Map<_, _> = fields.collect();
            if fields.is_empty() { None } else { Some(fields.into()) }
        }
    }
}

#[test]
fn name_prefix_reaches_every_reference_in_the_crds() -> Result<()> {
    let target = |(kind, version)| json!({"apiVersion": version, "kind": kind, "metadata": {"name": kind}});
    let mut items = KINDS.map(target).to_vec();
    let mut expected = Vec::new();
    for crd in warren_crds::crds() {
        let kind = &crd.spec.names.kind;
        let schema = &json!(crd.spec.versions[0])["schema"]["openAPIV3Schema"]["properties"]["spec"];
        let spec = |prefix| references(schema, "spec", "", prefix).expect("each kind has references");
        items.push(json!({"apiVersion": "warren.chat/v1", "kind": kind, "metadata": {"name": "a"}, "spec": spec("")}));
        expected.push((format!("{kind} staging-a"), spec("staging-")));
    }

    let dir = tempfile::tempdir()?;
    std::os::unix::fs::symlink(format!("{REPOSITORY}/integrations/kustomize"), dir.path().join("warren"))?;
    fs::write(dir.path().join("all.yaml"), json!({"apiVersion": "v1", "kind": "List", "items": items}).to_string())?;
    let kustomization = "{namePrefix: staging-, resources: [all.yaml], components: [warren]}";
    fs::write(dir.path().join("kustomization.yaml"), kustomization)?;
    let output = Command::new(Programs::find()?.kubectl).arg("kustomize").arg(dir.path()).output()?;
    ensure!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let built = objects(&String::from_utf8(output.stdout)?);
    for (name, spec) in expected {
        let found = &find(&built, &name)["spec"];
        ensure!(*found == spec, "add each field without a prefix to integrations/kustomize/references.yaml: {found:#}");
    }
    Ok(())
}
