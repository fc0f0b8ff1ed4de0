//! Tests that the chart grants the operator exactly the permissions that it uses.

use std::collections::BTreeSet;

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use warren_cluster::{Capability, Cluster, audit::Mark, eventually};

use super::{
    talk::SITE,
    world::{self, World},
};

#[test]
#[ignore = "needs root, containerd and minutes: make cluster-test"]
fn operator_uses_every_granted_permission() {
    world::scenario(async |cluster| {
        cluster.require(&[Capability::Audit])?;
        let system = World::new(cluster, "operator").await?;
        let chat = World::new(cluster, "rights").await?;
        system.install().await?;
        repeat_storage_migration(&system).await?;

        // The service `chat` has running pods. The pods of the service `other` do not need to start.
        chat.apply(SITE).await?;
        let service = json!({
            "domain": "talk.example.org", "homeDomains": ["example.org"],
            "transport": {"s2s": {"requireTls": false, "mechanisms": ["Dialback"]}},
            "store": {"postgres": {"dsnSecretRef": {"name": "site", "key": "component"}}},
        });
        let objects = [
            ("MucService", "other", service),
            ("FederationPeer", "denmark", json!({"domain": "talk.denmark.lit", "vouch": {"any": true}})),
            ("FederationPeer", "spare", json!({"domain": "talk.norway.lit", "vouch": {"any": true}})),
            ("FederatedRoom", "cellar", json!({"serviceRef": {"name": "chat"}})),
        ];
        for (kind, name, spec) in objects {
            let object =
                json!({"apiVersion": "warren.chat/v1", "kind": kind, "metadata": {"name": name}, "spec": spec});
            chat.apply(&object.to_string()).await?;
        }
        // Set the certificate's renewal date to the past, so that the operator renews it.
        let certificate = "secret/other-control-tls";
        let renew = "jsonpath={.metadata.annotations.warren\\.chat/renew}";
        wait_for_output(&chat, &["get", certificate, "-o", renew], |text| !text.is_empty()).await?;
        chat.kubectl(&["annotate", certificate, "--overwrite", "warren.chat/renew=2020-01-01"]).await?;
        wait_for_output(&chat, &["get", certificate, "-o", renew], |text| text != "2020-01-01").await?;
        // Misspell the peer's name, correct it, and misspell it again. The operator reports the second mistake by
        // updating the count of the existing Event, which needs a different permission than creating an Event.
        for (candidates, is_unknown) in [("denmrak", true), ("denmark", false), ("denmrak", true)] {
            let uplink = json!({"candidates": [{"peer": candidates}]});
            let edit = json!({"spec": {"federation": {"jidExposure": "Real", "uplink": uplink}}}).to_string();
            chat.kubectl(&["patch", "froom", "cellar", "--type=merge", "-p", &edit]).await?;
            wait_for_output(&chat, &["get", "froom", "cellar"], |text| text.contains("PeerNotFound") == is_unknown)
                .await?;
        }
        // Without a store, the operator no longer manages the service's pods and deletes the workload objects.
        chat.kubectl(&[
            "patch",
            "mucs",
            "other",
            "--type=merge",
            "-p",
            r#"{"spec": {"store": null, "replicas": null}}"#,
        ])
        .await?;
        let gone = |text: &str| !text.lines().any(|line| line.ends_with("/other"));
        wait_for_output(&chat, &["get", "deployment,pdb,networkpolicy,service", "-o", "name"], gone).await?;
        // Deletion with `--cascade=orphan` needs the garbage collector, which discovers new CRDs only every 30 s.
        // If an earlier test has deleted the CRDs, its watch of each kind also backs off separately. Delete a spare
        // object of each kind first, to wait until it watches all of them.
        chat.shell("kubectl delete froom/cellar fpeer/spare mucs/other --cascade=orphan --timeout=100s").await?;
        // Exercise the `get` permission on each kind. Before the operator removes a deleted object from the pods, it
        // confirms the deletion with a `get`, because its cache may be stale.
        chat.kubectl(&["wait", "froom/lobby", "--for=condition=Programmed", "--timeout=55s"]).await?;
        // Exercise the permissions of the gateway.
        eventually("kubectl warren is served", async || chat.plugin("rooms --service chat -o wide").await).await?;
        for (object, kind) in
            [("froom/lobby", "federatedrooms"), ("fpeer/denmark", "federationpeers"), ("mucs/chat", "mucservices")]
        {
            // The operator sends the `get` only if a pod still has the deleted object. `--cascade=orphan` keeps the
            // pods running after their MucService is deleted.
            chat.kubectl(&["delete", object, "--cascade=orphan", "--timeout=30s"]).await?;
            eventually(&format!("the operator confirms the deletion of {object}"), async || {
                ensure!(used(cluster, &system)?.contains(&(kind.to_owned(), "get".to_owned())));
                Ok(())
            })
            .await?;
        }

        let granted = granted(&system).await?;
        eventually("all permissions are used", async || {
            let used = used(cluster, &system)?;
            let unused: Vec<_> = granted.difference(&used).collect();
            ensure!(unused.is_empty(), "unused permissions: {unused:?}");
            Ok(())
        })
        .await?;
        chat.delete().await?;
        system.uninstall().await?;
        system.delete().await
    });
}

/// Restarts the operator with a CRD whose objects may still be stored in the previous version.
async fn repeat_storage_migration(system: &World) -> Result<()> {
    let crd = "crd/federatedrooms.warren.chat";
    let both = r#"-p={"status": {"storedVersions": ["v1alpha1", "v1"]}}"#;
    system.kubectl(&["patch", crd, "--subresource=status", "--type=merge", both]).await?;
    system.kubectl(&["rollout", "restart", "deployment/warren"]).await?;
    system.kubectl(&["rollout", "status", "deployment/warren", "--timeout=50s"]).await?;
    system.kubectl(&["wait", crd, "--for=jsonpath={.status.storedVersions[0]}=v1", "--timeout=50s"]).await.map(drop)
}

async fn wait_for_output(world: &World, args: &[&str], predicate: impl Fn(&str) -> bool) -> Result<()> {
    eventually(&format!("`kubectl {}` has the expected output", args.join(" ")), async || {
        let text = world.kubectl(args).await?;
        ensure!(predicate(text.trim()), "{text}");
        Ok(())
    })
    .await
}

/// Returns the (resource, verb) pairs that the chart's roles grant to the operator.
async fn granted(system: &World) -> Result<BTreeSet<(String, String)>> {
    let mut all = BTreeSet::new();
    for role in [format!("clusterrole/{}:warren", system.name()), "role/warren-lease".to_owned()] {
        let role: Value = serde_json::from_str(&system.kubectl(&["get", &role, "-o", "json"]).await?)?;
        for rule in role["rules"].as_array().context("a role without rules")? {
            let texts =
                |key: &str| rule[key].as_array().into_iter().flatten().filter_map(Value::as_str).map(str::to_owned);
            all.extend(
                texts("resources").flat_map(|resource| texts("verbs").map(move |verb| (resource.clone(), verb))),
            );
        }
    }
    Ok(all)
}

/// Returns the (resource, verb) pairs of the operator's requests so far.
fn used(cluster: &Cluster, system: &World) -> Result<BTreeSet<(String, String)>> {
    let user = operator_user(system);
    let requests = cluster.audit()?.requests(Mark::default())?.into_iter().filter(|request| request.user == user);
    // A server-side apply that creates the object (status 201) also needs the `create` permission.
    let verbs =
        |verb: String, code: u16| [Some(verb), (code == 201).then(|| "create".to_owned())].into_iter().flatten();
    Ok(requests.flat_map(|r| verbs(r.verb, r.code).map(move |verb| (r.resource.clone(), verb))).collect())
}

fn operator_user(system: &World) -> String {
    format!("system:serviceaccount:{}:warren", system.name())
}

/// Checks that RBAC has denied none of the operator's requests so far.
pub fn check_no_request_denied(cluster: &Cluster, system: &World) -> Result<()> {
    let user = operator_user(system);
    let mut denied = cluster.audit()?.requests(Mark::default())?;
    denied.retain(|request| request.user == user && !request.allowed);
    ensure!(denied.is_empty(), "the operator's requests were denied: {denied:?}");
    Ok(())
}
