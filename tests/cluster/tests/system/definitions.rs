//! Tests the CRDs on a real API server, which must accept the examples and reject invalid objects.

mod agreement;
mod rules;

use std::{collections::BTreeSet, path::Path};

use anyhow::{Context, Result, bail, ensure};
use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;
use kube::{
    Api, Client,
    api::{DynamicObject, PostParams},
    core::{ApiResource, GroupVersionKind},
};
use rules::{CASES, RuleCase, base, merged};
use serde_json::{Value, json};
use warren_cluster::{Cluster, Kubectl, eventually, shared};

const DRY_RUN: PostParams = PostParams { dry_run: true, field_manager: None };
const APPLY: [&str; 5] = ["apply", "--dry-run=server", "--validate=strict", "-f", "-"];

fn api(client: Client, kind: &str, namespace: &str) -> Api<DynamicObject> {
    let kind = ApiResource::from_gvk(&GroupVersionKind::gvk(warren_crds::GROUP, warren_crds::VERSION, kind));
    Api::namespaced_with(client, namespace, &kind)
}

/// Returns the kind, field path and message of each CEL rule whose expression `select` accepts.
fn schema_rules(select: &dyn Fn(&str) -> bool) -> BTreeSet<(String, String, String)> {
    fn walk(
        kind: &str,
        path: &str,
        schema: &Value,
        select: &dyn Fn(&str) -> bool,
        found: &mut BTreeSet<(String, String, String)>,
    ) {
        for rule in schema["x-kubernetes-validations"].as_array().into_iter().flatten() {
            let message = rule["message"].as_str().expect("every rule has a message");
            if rule["rule"].as_str().is_some_and(select) {
                found.insert((kind.to_owned(), path.to_owned(), message.to_owned()));
            }
        }
        for (name, property) in schema["properties"].as_object().into_iter().flatten() {
            let dot = if path.is_empty() { "" } else { "." };
            walk(kind, &format!("{path}{dot}{name}"), property, select, found);
        }
        for below in ["items", "additionalProperties"] {
            if let Some(schema) = schema.get(below) {
                walk(kind, &format!("{path}[]"), schema, select, found);
            }
        }
    }
    let mut found = BTreeSet::new();
    for definition in warren_crds::crds() {
        let definition = serde_json::to_value(&definition).expect("a definition");
        let kind = definition["spec"]["names"]["kind"].as_str().expect("a kind").to_owned();
        for version in definition["spec"]["versions"].as_array().expect("versions") {
            walk(&kind, "", &version["schema"]["openAPIV3Schema"], select, &mut found);
        }
    }
    found
}

#[test]
fn every_rule_has_a_test_case() {
    let rows: BTreeSet<_> =
        CASES.iter().map(|row| (row.kind.to_owned(), row.field.to_owned(), row.message.to_owned())).collect();
    // The module `agreement` covers these, and the types that generate the rules for ranges.
    let repeated = warren_crds::admission_rules();
    let mut rules = schema_rules(&|rule| !repeated.contains(rule));
    rules.retain(|(_, _, message)| !message.starts_with("out of bounds"));
    let untested: Vec<_> = rules.difference(&rows).collect();
    let stale: Vec<_> = rows.difference(&rules).collect();
    assert!(
        untested.is_empty() && stale.is_empty(),
        "rules without a case: {untested:#?}\ncases without a rule: {stale:#?}"
    );
}

/// Manifest files pass no API server. The reader checks their metadata, and they have no earlier version.
#[test]
fn validator_repeats_every_rule_on_a_new_spec() -> Result<()> {
    for row in CASES.iter().filter(|row| !row.update && !row.field.is_empty()) {
        let (good, bad) = valid_and_invalid(row, "default", 0);
        ensure!(agreement::validator_accepts(good)? && !agreement::validator_accepts(bad)?, "{}", row.message);
    }
    Ok(())
}

/// Checks that the API server's error contains the rule's message and the path of its field. For a rule on the whole
/// object, that path is empty and so matches any error.
fn check_error(row: &RuleCase, error: &str) -> Result<()> {
    ensure!(error.contains(row.message), "not rejected by the expected rule: {error}");
    ensure!(error.contains(row.field), "the field {} is not named: {error}", row.field);
    Ok(())
}

fn valid_and_invalid(row: &RuleCase, namespace: &str, number: usize) -> (Value, Value) {
    let metadata = json!({"metadata": {"namespace": namespace, "name": format!("row-{number}")}});
    let good = merged(&merged(&base(row.kind), &metadata), &(row.valid_patch)());
    let bad = merged(&good, &(row.invalid_patch)());
    (good, bad)
}

fn check_outcomes(outcomes: Vec<(&RuleCase, Result<()>)>) -> Result<()> {
    let failed: Vec<_> = outcomes
        .into_iter()
        .filter_map(|(row, outcome)| Some(format!("{} {:?}: {:#}", row.kind, row.message, outcome.err()?)))
        .collect();
    ensure!(failed.is_empty(), "{}", failed.join("\n"));
    Ok(())
}

#[test]
fn every_rule_rejects_violations() {
    shared(async |cluster| {
        let namespace = cluster.namespace("rules").await?;
        let client = cluster.client().await?;
        let mut outcomes = Vec::new();
        for (number, row) in CASES.iter().enumerate() {
            let (good, bad) = valid_and_invalid(row, namespace.name(), number);
            let api = api(client.clone(), row.kind, namespace.name());
            let outcome = async {
                let good = serde_json::from_value(good)?;
                let mut bad: DynamicObject = serde_json::from_value(bad)?;
                let refused = if row.update {
                    let stored =
                        api.create(&PostParams::default(), &good).await.context("the valid object was rejected")?;
                    bad.metadata = stored.metadata;
                    api.replace(&format!("row-{number}"), &DRY_RUN, &bad).await
                } else {
                    api.create(&DRY_RUN, &good).await.context("the valid object was rejected")?;
                    api.create(&DRY_RUN, &bad).await
                };
                let Err(kube::Error::Api(status)) = refused else { bail!("not refused: {refused:?}") };
                ensure!(status.code == 422 && status.reason == "Invalid", "{status:?}");
                check_error(row, &status.message)
            };
            outcomes.push((row, outcome.await));
        }
        check_outcomes(outcomes)
    });
}

/// The checks share one API server, whose start takes longer than all of them.
#[test]
fn schemas_accept_valid_objects_and_reject_invalid_ones() {
    shared(async |cluster| {
        check_that_null_counts_as_absent(cluster).await?;
        check_examples(cluster).await?;
        check_invalid_fields(cluster).await?;
        check_units(cluster).await
    });
}

async fn check_that_null_counts_as_absent(cluster: &Cluster) -> Result<()> {
    let namespace = cluster.namespace("null").await?;
    let kubectl = cluster.kubectl();
    for (kind, field, value, refused) in [
        ("FederatedRoom", "federation", json!(null), None),
        ("FederatedRoom", "federation", json!({"jidExposure": null}), Some("who may see real JIDs")),
        ("FederatedRoom", "localpart", json!(null), None),
        ("FederationPeer", "rooms", json!(null), None),
        ("FederationPeer", "rooms", json!({"all": null}), Some("set exactly one of localparts")),
        ("FederationPeer", "rooms", json!({"all": true, "localparts": null}), None),
        ("FederationPeer", "vouch", json!({"any": true, "domains": null}), None),
        ("FederationPeer", "vouch", json!({"any": null, "domains": ["denmark.lit"]}), None),
    ] {
        let mut object = merged(&base(kind), &json!({"metadata": {"namespace": namespace.name(), "name": "one"}}));
        object["spec"][field] = value; // set directly, because a merge patch would remove a null
        let output = kubectl.output(&APPLY, &object.to_string()).await?;
        match refused {
            None => ensure!(output.ok, "{object}: {}", output.stderr),
            Some(text) => ensure!(!output.ok && output.stderr.contains(text), "{object}: {output:?}"),
        }
    }
    Ok(())
}

/// Applies a directory as a server-side dry run, and returns the number of Warren objects in it.
async fn dry_run_directory(cluster: &Cluster, dir: &Path) -> Result<usize> {
    let kubectl = cluster.kubectl();
    let path = dir.to_str().context("a path in UTF-8")?;
    let namespace = cluster.namespace("examples").await?;
    let flags = ["--dry-run=server", "--validate=strict", "-o", "name", "-n", namespace.name()];
    let names = kubectl.run(&[&["apply", "-f", path], flags.as_slice()].concat()).await?;
    Ok(names.lines().filter(|name| name.contains(warren_crds::GROUP)).count())
}

async fn check_examples(cluster: &Cluster) -> Result<()> {
    let examples = Path::new(concat!(env!("CARGO_MANIFEST_DIR"), "/../../examples"));
    for dir in ["minimal", "demo/wonderland", "demo/denmark"] {
        let objects = dry_run_directory(cluster, &examples.join(dir)).await.context(dir)?;
        ensure!(objects >= 2, "{dir}: only {objects} Warren objects");
    }
    Ok(())
}

async fn check_invalid_fields(cluster: &Cluster) -> Result<()> {
    let namespace = cluster.namespace("schema").await?;
    let kubectl = cluster.kubectl();
    for (kind, change, text) in [
        ("FederatedRoom", json!({"spec": {"titel": "Tea"}}), r#"unknown field "spec.titel""#),
        ("FederatedRoom", json!({"spec": {"deletionPolicy": "Keep"}}), r#"supported values: "Retain", "Destroy""#),
        ("FederatedRoom", json!({"spec": {"serviceRef": null}}), "spec.serviceRef: Required value"),
        ("FederatedRoom", json!({"spec": {"localpart": "tea time"}}), "spec.localpart: Invalid value"),
        ("FederationPeer", json!({"spec": {"vouch": {"any": null, "domains": ["a.lit", "a.lit"]}}}), "Duplicate"),
        ("MucService", json!({"spec": {"homeDomains": []}}), "spec.homeDomains"),
    ] {
        let good = merged(&base(kind), &json!({"metadata": {"namespace": namespace.name(), "name": "one"}}));
        kubectl.run_with(&APPLY, &good.to_string()).await?;
        let error = kubectl.expect_failure(&APPLY, &merged(&good, &change).to_string()).await?;
        ensure!(error.contains(text), "{change}: expected {text:?}, got {error}");
    }
    Ok(())
}

async fn check_units(cluster: &Cluster) -> Result<()> {
    let namespace = cluster.namespace("units").await?;
    let kubectl = cluster.kubectl();
    for (spec, accepted) in [
        (json!({"archive": {"maxAge": 0, "maxBytes": "10Mi"}}), true),
        (json!({"archive": {"maxAge": "1h30m", "maxBytes": 100_000}}), true),
        (json!({"timers": {"pingIdle": "1.5s"}, "limits": {"maxStanzaBytes": "256Ki"}}), true),
        (json!({"resources": {"limits": {"cpu": 2, "memory": "1e9"}}}), true),
        (json!({"archive": {"maxAge": 30}}), false),
        (json!({"archive": {"maxAge": "30 days"}}), false),
        (json!({"archive": {"maxBytes": "10MB"}}), false),
        (json!({"archive": {"maxBytes": true}}), false),
        (json!({"limits": {"maxStanzaBytes": 1}}), false),
    ] {
        let change = json!({"metadata": {"namespace": namespace.name(), "name": "one"}, "spec": spec});
        let output = kubectl.output(&APPLY, &merged(&base("MucService"), &change).to_string()).await?;
        ensure!(output.ok == accepted, "{spec}: {output:?}");
    }
    Ok(())
}

/// Splits the output of `kubectl get` into cells. Each column extends from the start of its header to the start of the
/// next.
fn parse_table(text: &str) -> Vec<Vec<String>> {
    let header = text.lines().next().unwrap_or_default();
    let words = header.char_indices().filter(|(at, c)| *c != ' ' && (*at == 0 || header[..*at].ends_with("  ")));
    let starts: Vec<usize> = words.map(|(at, _)| at).collect();
    let cell = |line: &str, column: usize| {
        let line = line.get(starts[column]..).unwrap_or_default();
        let width = starts.get(column + 1).map_or(line.len(), |next| next - starts[column]);
        line.get(..width).unwrap_or(line).trim_end().to_owned()
    };
    text.lines().map(|line| (0..starts.len()).map(|column| cell(line, column)).collect()).collect()
}

/// Returns the expected cell of a printer column, or `None` if its JSONPath is not under `.spec`.
fn expected_cell(object: &Value, path: &str) -> Option<String> {
    let path = path.strip_prefix(".spec.")?;
    let value = path.split('.').fold(&object["spec"], |value, field| &value[field]);
    Some(value.as_str().map_or_else(|| if value.is_null() { String::new() } else { value.to_string() }, str::to_owned))
}

/// Checks that `kubectl get SHORT_NAME` prints the CRD's columns, with the values in the object's spec. Returns the
/// number of cells compared.
async fn check_columns(
    kubectl: &Kubectl,
    namespace: &str,
    definition: &CustomResourceDefinition,
    wide: bool,
) -> Result<usize> {
    let short = definition.spec.names.short_names.as_ref().and_then(|short| short.first()).context("a short name")?;
    let get = ["get", short, "-n", namespace];
    // The stored object, which includes defaults.
    let stored: Value = serde_json::from_str(&kubectl.run(&[&get[..], &["-o", "json"]].concat()).await?)?;
    let output: &[&str] = if wide { &["-o", "wide"] } else { &[] };
    let shown = parse_table(&kubectl.run(&[&get, output].concat()).await?);
    let columns = definition.spec.versions[0].additional_printer_columns.iter().flatten();
    let columns: Vec<_> = columns.filter(|column| wide || column.priority.unwrap_or(0) == 0).collect();
    let headers: Vec<_> = columns.iter().map(|column| column.name.to_uppercase()).collect();
    ensure!(shown.len() == 2 && shown[0][0] == "NAME" && shown[0][1..] == headers, "{short}: {shown:?}");
    let mut compared = 0;
    for (column, cell) in columns.iter().zip(&shown[1][1..]) {
        if let Some(expected) = expected_cell(&stored["items"][0], &column.json_path) {
            ensure!(*cell == expected, "{short}: {} is {cell:?}, not {expected:?}", column.name);
            compared += 1;
        }
    }
    Ok(compared)
}

#[test]
fn kubectl_shows_the_columns() {
    shared(async |cluster| {
        let namespace = cluster.namespace("columns").await?;
        let kubectl = cluster.kubectl();
        for kind in ["MucService", "FederationPeer", "FederatedRoom"] {
            let place = json!({"metadata": {"namespace": namespace.name(), "name": "one"}});
            let named = if kind == "FederatedRoom" { json!({"spec": {"title": "Tea party"}}) } else { json!({}) };
            let object = merged(&merged(&base(kind), &place), &named);
            kubectl.run_with(&["apply", "-f", "-"], &object.to_string()).await?;
        }
        for definition in warren_crds::crds() {
            let short = check_columns(&kubectl, namespace.name(), &definition, false).await?;
            let wide = check_columns(&kubectl, namespace.name(), &definition, true).await?;
            ensure!(0 < wide && short <= wide, "{short} and {wide} cells compared");
        }
        // The category `muc` lists all three kinds, and rooms can be selected by `spec.serviceRef.name`.
        let muc = kubectl.run(&["get", "muc", "-n", namespace.name(), "-o", "name"]).await?;
        ensure!(muc.lines().count() == 3, "{muc}");
        for (service, count) in [("rooms", 1), ("other", 0)] {
            let selector = format!("--field-selector=spec.serviceRef.name={service}");
            let found = kubectl.run(&["get", "froom", "-n", namespace.name(), &selector, "-o", "name"]).await?;
            ensure!(found.lines().count() == count, "{service}: {found:?}");
        }
        Ok(())
    });
}

#[test]
fn kubectl_explains_the_fields() {
    shared(async |cluster| {
        // The server publishes the OpenAPI schema shortly after it accepts the CRD.
        let text = eventually("the schema is published", async || {
            cluster.kubectl().run(&["explain", "federatedroom.spec.deletionPolicy"]).await
        })
        .await?;
        ensure!(text.contains("What happens to the room when this object is deleted"), "{text}");
        Ok(())
    });
}
