//! Tests the Helm charts. This file has the helpers that render them.

mod alerts;
mod argo_cd;
mod backup;
mod clients;
mod database;
mod equal_sites;
mod gitops;
mod helm_test;
mod kustomize;
mod lifecycle;
mod operator;
mod packages;
mod pairing;
mod platform;
mod pods;
mod release;
mod server;
mod site;
mod traefik;
mod upgrade;
mod values;

use std::process::{Command, Output};

use serde_json::Value;
use warren_cluster::Programs;

const REPOSITORY: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../..");
const CHART: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../charts/warren");
const SITE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../charts/warren-site");
/// This flag and the next three make `helm template` render as if the operator, cert-manager, CloudNativePG or the
/// Gateway API were installed.
const OPERATOR: &str = "--api-versions=warren.chat/v1";
const CERT_MANAGER: &str = "--api-versions=cert-manager.io/v1";
const CLOUD_NATIVE_PG: &str = "--api-versions=postgresql.cnpg.io/v1";
const GATEWAY_API: &str = "--api-versions=gateway.networking.k8s.io/v1";
/// The values that select a site without Prosody.
const DIRECT: &str = "clients.enabled=true,server.enabled=false";
/// The value that selects a site with Prosody.
const PROSODY: &str = "server.enabled=true";
const STANDALONE: &str = "standalone.enabled=true";
const SERVER: &str = "standalone.server.enabled=true";

fn helm(args: &[&str]) -> Output {
    let helm = Programs::find().expect("make cluster-tools").helm;
    Command::new(helm).args(args).output().expect("helm runs")
}

fn template(chart: &str, args: &[&str]) -> Output {
    helm(&[&["template", "warren", chart, "-n", "warren-system"], args].concat())
}

/// Returns the output of `helm template`, or its error message.
fn try_render(chart: &str, args: &[&str]) -> Result<String, String> {
    let output = template(chart, args);
    let text = |bytes| String::from_utf8(bytes).expect("UTF-8 output");
    if output.status.success() { Ok(text(output.stdout)) } else { Err(text(output.stderr)) }
}

fn render(set: &[&str]) -> String {
    let args: Vec<&str> = set.iter().flat_map(|value| ["--set", value]).collect();
    try_render(CHART, &args).unwrap_or_else(|error| panic!("{set:?}: {error}"))
}

/// Parses rendered manifests into objects, each labelled "KIND NAME".
fn objects(text: &str) -> Vec<(String, Value)> {
    let documents: Vec<Value> = serde_saphyr::from_multiple(text).expect("YAML");
    let name = |object: &Value| Some(format!("{} {}", object["kind"].as_str()?, object["metadata"]["name"].as_str()?));
    documents.into_iter().map(|object| (name(&object).unwrap_or_else(|| panic!("no name: {object}")), object)).collect()
}

/// Renders the `warren-site` chart in a cluster with the operator.
fn site(args: &[&str]) -> Vec<(String, Value)> {
    objects(&try_render(SITE, &[&[OPERATOR], args].concat()).unwrap_or_else(|error| panic!("{args:?}: {error}")))
}

/// Returns the object labelled "KIND NAME".
fn find<'a>(all: &'a [(String, Value)], name: &str) -> &'a Value {
    let found = all.iter().find(|(known, _)| known == name);
    &found.unwrap_or_else(|| panic!("no {name} in {:?}", all.iter().map(|(name, _)| name).collect::<Vec<_>>())).1
}
