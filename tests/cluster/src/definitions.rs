//! Installs Warren's CRDs on an API server.

use anyhow::{Context, Result, ensure};
use serde_json::json;

use crate::{kubectl::Kubectl, run::eventually};

/// The directory of generated CRDs that users apply.
pub const CRDS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../crds/yaml");

/// Applies the CRDs with kubectl and waits until all three kinds can be listed.
///
/// # Errors
/// Fails if the server rejects a CRD or does not serve it in time.
pub async fn install(kubectl: &Kubectl) -> Result<()> {
    kubectl.run(&["apply", "--server-side", "-f", CRDS]).await?;
    let names = kubectl.run(&["get", "-f", CRDS, "-o", "name"]).await?;
    let names: Vec<&str> = names.lines().collect();
    ensure!(!names.is_empty(), "{CRDS} contains no CRDs");
    let wait = ["wait", "--for=condition=Established", "--timeout=30s"];
    kubectl.run(&[wait.as_slice(), &names].concat()).await?;
    // A CRD becomes Established shortly before its kind is served and appears in discovery.
    for name in names {
        let kind = name.split_once('/').context("expected KIND/NAME from kubectl")?.1;
        eventually(&format!("{kind} is served"), async || kubectl.run(&["get", kind, "-A"]).await).await?;
    }
    Ok(())
}

/// Defines kinds of another project without schemas. `scope` is `Namespaced` or `Cluster`, and `kinds` holds each
/// kind's name, its plural, and whether its status is a subresource.
///
/// # Errors
/// Fails if the API server rejects a definition.
pub async fn install_schemaless(
    kubectl: &Kubectl,
    group: &str,
    version: &str,
    scope: &str,
    kinds: &[(&str, &str, bool)],
) -> Result<()> {
    let define = |&(kind, plural, has_status): &(&str, &str, bool)| {
        json!({
            "apiVersion": "apiextensions.k8s.io/v1",
            "kind": "CustomResourceDefinition",
            // Groups below k8s.io require this annotation.
            "metadata": {"name": format!("{plural}.{group}"), "annotations": {"api-approved.kubernetes.io": "unapproved"}},
            "spec": {"group": group, "scope": scope, "names": {"kind": kind, "plural": plural}, "versions": [{
                "name": version,
                "served": true,
                "storage": true,
                "subresources": if has_status { json!({"status": {}}) } else { json!({}) },
                "schema": {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": true}},
            }]},
        })
        .to_string()
    };
    let manifests: String = kinds.iter().map(define).collect();
    kubectl.run_with(&["create", "-f", "-"], &manifests).await?;
    kubectl.run_with(&["wait", "--for=condition=Established", "-f", "-"], &manifests).await.map(drop)
}
