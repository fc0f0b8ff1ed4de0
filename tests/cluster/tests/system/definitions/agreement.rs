//! Tests the CEL rules that repeat the validator's checks, with the values in `agreement.yaml`.

use std::collections::BTreeMap;
use std::fs;

use anyhow::{Context, Result, bail, ensure};
use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;
use kube::api::{DeleteParams, Patch, PatchParams, PostParams};
use kube::{Api, Client, ResourceExt};
use serde::Deserialize;
use serde_json::{Value, from_value, json};
use warren_cluster::{Cluster, eventually, run, shared};
use warren_crds::{Declared, Reason};

use super::rules::{base, merged};
use super::{DRY_RUN, api, schema_rules};

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Row {
    #[serde(default)]
    with: BTreeMap<String, Value>,
    fields: Vec<String>,
    #[serde(default)]
    valid: Vec<Value>,
    #[serde(default)]
    invalid: Vec<Value>,
    #[serde(default)]
    stored: Vec<Value>,
}

struct Case {
    kind: String,
    name: String,
    object: Value,
    is_valid: bool,
}

fn cases(values: fn(&Row) -> &[Value], is_valid: bool) -> Result<Vec<Case>> {
    let table: BTreeMap<String, Vec<Row>> = serde_saphyr::from_str(include_str!("agreement.yaml"))?;
    let mut cases = Vec::new();
    for (kind, row) in table.iter().flat_map(|(kind, rows)| rows.iter().map(move |row| (kind, row))) {
        for field in &row.fields {
            for value in values(row) {
                let name = format!("{is_valid}-{}", cases.len());
                let mut object = merged(&base(kind), &json!({"metadata": {"name": name}, "spec": row.with}));
                *field.split('.').fold(&mut object["spec"], descend) = value.clone();
                cases.push(Case { kind: kind.clone(), name, object, is_valid });
            }
        }
    }
    Ok(cases)
}

fn descend<'a>(parent: &'a mut Value, step: &str) -> &'a mut Value {
    let Some(list) = step.strip_suffix("[]") else { return &mut parent[step] };
    if parent[list].is_null() {
        parent[list] = json!([null]);
    }
    &mut parent[list][0]
}

/// Whether the validator finds no fault in the object, apart from missing Secrets.
pub fn validator_accepts(object: Value) -> Result<bool> {
    let s2s = json!({"metadata": {"name": "rooms"}, "spec": {"transport": {"component": null, "s2s": {"mechanisms": ["External"]}}}});
    let mut declared =
        Declared { services: vec![from_value(merged(&base("MucService"), &s2s))?], ..Declared::default() };
    match object["kind"].as_str().context("a kind")? {
        "MucService" => declared.services = vec![from_value(object)?],
        "FederationPeer" => declared.peers = vec![from_value(object)?],
        _ => {
            let peer = merged(&base("FederationPeer"), &json!({"metadata": {"name": "denmark"}}));
            declared.peers = vec![from_value(peer)?];
            declared.rooms = vec![from_value(object)?];
        }
    }
    let validated = warren_crds::validate(&declared);
    Ok(validated.problems.iter().all(|problem| problem.reason == Reason::SecretNotFound)
        && !validated.warnings.iter().any(|warning| warning.field.starts_with("spec.endpoints")))
}

/// Returns the API server's error, if it refuses to create the object.
async fn rejection(client: &Client, namespace: &str, case: &Case) -> Result<Option<String>> {
    match api(client.clone(), &case.kind, namespace).create(&DRY_RUN, &from_value(case.object.clone())?).await {
        Ok(_) => Ok(None),
        Err(kube::Error::Api(status)) if status.code == 422 => Ok(Some(status.message.clone())),
        Err(error) => bail!("{}: {error}", case.object),
    }
}

#[test]
fn api_server_and_validator_accept_the_same_values() {
    shared(async |cluster| {
        let namespace = cluster.namespace("agreement").await?;
        let client = cluster.client().await?;
        let repeated = warren_crds::admission_rules();
        let mut untested = schema_rules(&|rule| repeated.contains(rule));
        let mut failures = Vec::new();
        for case in cases(|row| &row.valid, true)?.into_iter().chain(cases(|row| &row.invalid, false)?) {
            let error = rejection(&client, namespace.name(), &case).await?;
            let accepted = validator_accepts(case.object.clone())?;
            if error.is_none() != case.is_valid || accepted != case.is_valid {
                failures.push(format!("{}: validator accepts: {accepted}, API server: {error:?}", case.object["spec"]));
            }
            let error = error.unwrap_or_default().replace("[0]", "[]");
            untested.retain(|(kind, field, message)| {
                !(*kind == case.kind && error.contains(&format!("{field}: ")) && error.contains(message))
            });
        }
        failures.extend(untested.iter().map(|rule| format!("no case violates {rule:?}")));
        ensure!(failures.is_empty(), "{}", failures.join("\n"));
        Ok(())
    });
}

/// Replaces the schemas, and waits until the API server `accepts` or rejects one of `cases` for each.
async fn install(client: &Client, crds: Vec<CustomResourceDefinition>, cases: &[Case], accepts: bool) -> Result<()> {
    let definitions: Api<CustomResourceDefinition> = Api::all(client.clone());
    for crd in crds {
        let patch = Patch::Merge(json!({"spec": {"versions": crd.spec.versions}}));
        definitions.patch(&crd.name_any(), &PatchParams::default(), &patch).await?;
        let probe = cases.iter().find(|case| case.kind == crd.spec.names.kind).context("a case of each kind")?;
        eventually("the schema applies", async || {
            let error = rejection(client, "default", probe).await?;
            ensure!(error.is_none() == accepts, "{error:?}");
            Ok(())
        })
        .await?;
    }
    Ok(())
}

/// The CRDs of the last release without their CEL rules, so that they accept what any release has stored.
fn lenient_crds() -> Result<Vec<CustomResourceDefinition>> {
    fn remove_rules(schema: &mut Value) {
        match schema {
            Value::Array(items) => items.iter_mut().for_each(remove_rules),
            Value::Object(keywords) => {
                keywords.remove("x-kubernetes-validations");
                keywords.values_mut().for_each(remove_rules);
            }
            _ => {}
        }
    }
    let releases = fs::read_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/../releases"))?;
    let mut snapshots =
        releases.filter_map(|release| fs::read_dir(release.ok()?.path().join("interface/crds/yaml")).ok());
    let mut crds = Vec::new();
    for file in snapshots.next().context("a release with an interface")? {
        let mut crd = serde_saphyr::from_str(&fs::read_to_string(file?.path())?)?;
        remove_rules(&mut crd);
        crds.push(from_value(crd)?);
    }
    Ok(crds)
}

/// A patch of valid fields beside the refused value.
fn unrelated_edit(case: &Case) -> Value {
    let spec = &case.object["spec"];
    match case.kind.as_str() {
        "MucService" if spec["clients"].is_object() => json!({"clients": {"listAccounts": true}}),
        "MucService" => json!({"archive": {"maxMessages": 5}}),
        "FederationPeer" => json!({"suspended": true, "auth": {"requireTls": true}}),
        _ => {
            let mut entries = vec![json!({"jid": "mallory@a.lit", "affiliation": "Outcast"})];
            entries.extend(spec["affiliations"]["entries"].as_array().into_iter().flatten().cloned());
            json!({"archive": {"maxMessages": 5}, "config": {"moderated": true}, "affiliations": {"entries": entries}})
        }
    }
}

/// Nothing but the CRDs is replaced, as with `kubectl apply`, so no chart or operator can guard a stored object.
#[test]
fn stored_objects_keep_their_validity_and_stay_editable_under_new_crds() {
    run(async {
        let cluster = Cluster::local().await?;
        let client = cluster.client().await?;
        let mut all = cases(|row| &row.invalid, false)?;
        all.extend(cases(|row| &row.stored, true)?);
        install(&client, lenient_crds()?, &all, true).await?;
        for case in &all {
            let object = from_value(case.object.clone())?;
            api(client.clone(), &case.kind, "default").create(&PostParams::default(), &object).await?;
        }
        install(&client, warren_crds::crds().into(), &all, false).await?;
        let params = PatchParams::default();
        for case in &all {
            let api = api(client.clone(), &case.kind, "default");
            api.patch_status(&case.name, &params, &Patch::Merge(json!({"status": {"observedGeneration": 1}}))).await?;
            let stored = json!(api.get(&case.name).await?);
            ensure!(validator_accepts(stored.clone())? == case.is_valid, "{} became {stored}", case.object);
            api.patch(&case.name, &params, &Patch::Merge(json!({"spec": unrelated_edit(case)}))).await?;
            // One refused value does not excuse another.
            if case.kind == "FederatedRoom" && case.object["spec"]["config"].is_null() {
                let patch = Patch::Merge(json!({"spec": {"config": {"passwordProtected": true}}}));
                let refused = api.patch(&case.name, &params, &patch).await;
                ensure!(refused.is_err_and(|error| error.to_string().contains("contradicts")), "{}", case.object);
            }
            if !case.object["spec"]["archive"]["maxAge"].is_null() {
                let set = |age: Value| Patch::Merge(json!({"spec": {"archive": {"maxAge": age}}}));
                ensure!(api.patch(&case.name, &params, &set(json!("6m"))).await.is_err(), "{}", case.object);
                api.patch(&case.name, &params, &set(json!(0))).await?;
            }
            api.delete(&case.name, &DeleteParams::default()).await?;
        }
        Ok(())
    });
}
