//! Tests the migration of the objects that release 0.5.0 has stored as `v1alpha1`.

use std::time::Duration;

use anyhow::{Result, ensure};
use serde_json::{Value, json};
use warren_cluster::definitions::CRDS;
use warren_cluster::{eventually, eventually_slow};

use super::world::{Process, World, dedicated_scenario, object, room};

const RELEASED_CRDS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../releases/1f3afb71/interface/crds/yaml");
const KINDS: [&str; 3] = ["federatedrooms.warren.chat", "federationpeers.warren.chat", "mucservices.warren.chat"];

async fn apply(world: &World, flags: &[&str], object: &Value) -> Result<()> {
    world
        .kubectl
        .run_with(&[&["apply", "-n", world.name(), "-f", "-"], flags].concat(), &object.to_string())
        .await
        .map(drop)
}

fn alpha(mut object: Value) -> Value {
    object["apiVersion"] = json!("warren.chat/v1alpha1");
    object
}

/// Creates a room whose deletion has begun. The operator writes no status to it, so only the migration rewrites it.
async fn create_held_room(world: &World) -> Result<()> {
    let mut held = alpha(room("held", &json!({})));
    held["metadata"]["finalizers"] = json!(["example.org/backup"]);
    world.apply(&held).await?;
    held["status"] = json!({"observedGeneration": 1});
    apply(world, &["--server-side", "--subresource=status", "--field-manager=warren-operator"], &held).await?;
    world.kubectl.run(&["delete", "froom", "held", "-n", world.name(), "--wait=false"]).await.map(drop)
}

async fn held_version(world: &World) -> Result<Value> {
    Ok(world.get("froom", "held").await?["metadata"]["resourceVersion"].take())
}

async fn stores_alpha(world: &World, kind: &str) -> Result<bool> {
    Ok(world.get("crd", kind).await?["status"]["storedVersions"] != json!(["v1"]))
}

/// The specs and metadata of all objects, without what a write of the operator's status changes.
async fn declarations(world: &World) -> Result<Vec<Value>> {
    let list = world.kubectl.run(&["get", &KINDS.join(","), "-A", "-o=json", "--show-managed-fields"]).await?;
    let mut objects: Vec<Value> = serde_json::from_value(serde_json::from_str::<Value>(&list)?["items"].take())?;
    for object in &mut objects {
        object["status"].take();
        object["metadata"]["resourceVersion"].take();
        object["metadata"]["managedFields"].as_array_mut().unwrap().retain(|it| it["manager"] != "warren-operator");
    }
    Ok(objects)
}

async fn stop_after(mut operator: Process, text: &str) -> Result<()> {
    eventually_slow(text, async || {
        ensure!(operator.log().contains(text), "{}", operator.log());
        Ok(())
    })
    .await?;
    operator.signal("TERM")?;
    operator.wait_for_exit().await.map(drop)
}

/// Makes the API server refuse all writes to the status of rooms in the namespace of `world`.
async fn refuse_writes(world: &World) -> Result<()> {
    let admission = |kind: &str, spec: Value| json!({"apiVersion": "admissionregistration.k8s.io/v1", "kind": kind, "metadata": {"name": "refuse"}, "spec": spec});
    let rule = json!({"apiGroups": ["warren.chat"], "apiVersions": ["*"], "resources": ["federatedrooms/status"],
        "operations": ["UPDATE"]});
    let check = json!({"expression": format!("object.metadata.namespace != '{}'", world.name())});
    let policy = json!({"matchConstraints": {"resourceRules": [rule]}, "validations": [check]});
    world.apply(&admission("ValidatingAdmissionPolicy", policy)).await?;
    let binding = json!({"policyName": "refuse", "validationActions": ["Deny"]});
    world.apply(&admission("ValidatingAdmissionPolicyBinding", binding)).await?;
    let patch = ["patch", "froom/held", "-n", world.name(), "--subresource=status", "--type=merge", "-p={}"];
    let patch = [&patch[..], &["--dry-run=server"]].concat();
    eventually("the policy is in force", async || world.kubectl.expect_failure(&patch, "").await).await.map(drop)
}

#[test]
fn earlier_version_is_dropped_only_after_every_object_is_rewritten_unchanged() {
    dedicated_scenario(Duration::from_mins(3), async |cluster, _guard| {
        let kubectl = cluster.kubectl();
        kubectl.run(&["apply", "--server-side", "-f", RELEASED_CRDS]).await?;
        let world = World::new(&cluster, "migrate").await?;
        let other = World::new(&cluster, "other").await?;
        let helm = ["--server-side", "--field-manager=helm"];
        apply(&world, &helm, &alpha(room("helm", &json!({"config": {"membersOnly": true}})))).await?;
        // The current schemas refuse these two objects.
        world.apply(&alpha(room("long", &json!({"config": {"history": {"maxMessages": 1000}}})))).await?;
        let inbound = json!({"domain": "talk.lit", "vouch": {"any": true}, "direction": "Inbound"});
        let inbound = alpha(object("FederationPeer", "inbound", inbound));
        // Only the first release admitted that value.
        let direction = "/spec/versions/0/schema/openAPIV3Schema/properties/spec/properties/direction";
        let patch = json!([{"op": "remove", "path": format!("{direction}/x-kubernetes-validations")}]);
        kubectl.run(&["patch", "crd", KINDS[1], "--type=json", "-p", &patch.to_string()]).await?;
        eventually("the peer is admitted", async || world.apply(&inbound).await).await?;
        create_held_room(&world).await?;
        create_held_room(&other).await?;

        stop_after(world.operator("old-crds", true)?, "does not store warren.chat/v1").await?;
        kubectl.run(&["apply", "--server-side", "--force-conflicts", "-f", CRDS]).await?;
        let unmigrated = [held_version(&world).await?, held_version(&other).await?];
        let before = declarations(&world).await?;
        ensure!(before.iter().any(|object| object["spec"]["direction"] == "Inbound"), "{before:#?}");

        let limited = world.operator("limited", false)?;
        eventually("a limited operator rewrites its namespace", async || {
            ensure!(held_version(&world).await? != unmigrated[0]);
            Ok(())
        })
        .await?;
        stop_after(limited, "caches are synced").await?;
        for kind in KINDS {
            ensure!(stores_alpha(&world, kind).await?, "{kind}");
        }

        refuse_writes(&other).await?;
        stop_after(world.operator("interrupted", true)?, &format!("cannot rewrite {}/held", other.name())).await?;
        ensure!(stores_alpha(&world, KINDS[0]).await? && held_version(&other).await? == unmigrated[1]);
        kubectl.run(&["delete", "validatingadmissionpolicybinding", "refuse"]).await?;

        let _operator = world.operator("operator", true)?;
        for kind in KINDS {
            eventually_slow("only v1 is stored", async || {
                ensure!(!stores_alpha(&world, kind).await?, "{kind}");
                Ok(())
            })
            .await?;
        }
        let after = declarations(&world).await?;
        ensure!(after == before, "{before:#?}\n{after:#?}");
        // Helm changes its field without a conflict, in the other version.
        apply(&world, &helm, &room("helm", &json!({"config": {"membersOnly": false}}))).await?;

        // The API server could not read an object that is still stored in a version that its CRD lacks.
        for kind in KINDS {
            let patch = r#"-p=[{"op": "remove", "path": "/spec/versions/1"}]"#;
            kubectl.run(&["patch", "crd", kind, "--type=json", patch]).await?;
        }
        let alpha_rooms = ["get", "--raw=/apis/warren.chat/v1alpha1/federatedrooms"];
        eventually("v1alpha1 is gone", async || kubectl.expect_failure(&alpha_rooms, "").await).await?;
        ensure!(declarations(&world).await?.len() == before.len());
        Ok(())
    });
}
