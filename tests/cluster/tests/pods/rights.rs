//! The operator is refused nothing, and may do nothing that it does not need.

use std::collections::BTreeSet;

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use warren_cluster::{Capability, Cluster, audit::Mark, eventually};

use crate::{
    talk::SITE,
    world::{self, World},
};

#[test]
#[ignore = "needs root, containerd and minutes: make cluster-test"]
fn the_operator_uses_each_of_its_rights() {
    world::story(async |cluster| {
        cluster.require(&[Capability::Audit])?;
        let system = World::new(cluster, "operator").await?;
        let chat = World::new(cluster, "rights").await?;
        system.install().await?;

        // Of this service pods run; of the other one, there is no need.
        chat.apply(SITE).await?;
        let service = json!({
            "domain": "talk.example.org", "homeDomains": ["example.org"],
            "transport": {"s2s": {"requireTls": false}},
            "store": {"postgres": {"dsnSecretRef": {"name": "site", "key": "component"}}},
        });
        let objects = [
            ("MucService", "other", service),
            ("FederationPeer", "denmark", json!({"domain": "talk.denmark.lit", "vouch": {"any": true}})),
            ("FederatedRoom", "cellar", json!({"serviceRef": {"name": "chat"}})),
        ];
        for (kind, name, spec) in objects {
            let object =
                json!({"apiVersion": "warren.chat/v1alpha1", "kind": kind, "metadata": {"name": name}, "spec": spec});
            chat.apply(&object.to_string()).await?;
        }
        // A certificate that is old.
        let certificate = "secret/other-control-tls";
        let renew = "jsonpath={.metadata.annotations.warren\\.chat/renew}";
        until(&chat, &["get", certificate, "-o", renew], |text| !text.is_empty()).await?;
        chat.kubectl(&["annotate", certificate, "--overwrite", "warren.chat/renew=2020-01-01"]).await?;
        until(&chat, &["get", certificate, "-o", renew], |text| text != "2020-01-01").await?;
        // The same mistake twice: one Event that counts.
        for (candidates, reason) in [("denmrak", true), ("denmark", false), ("denmrak", true)] {
            let uplink = json!({"candidates": [{"peer": candidates}]});
            let edit = json!({"spec": {"federation": {"jidExposure": "Real", "uplink": uplink}}}).to_string();
            chat.kubectl(&["patch", "froom", "cellar", "--type=merge", "-p", &edit]).await?;
            until(&chat, &["get", "froom", "cellar"], |text| text.contains("PeerNotFound") == reason).await?;
        }
        // Its pods are somebody else's from now on.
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
        until(&chat, &["get", "deployment,pdb,networkpolicy,service", "-o", "name"], gone).await?;
        // Kubernetes' garbage collector learns of new CRDs every 30 s, and the deletions below need it. This one ends when it has.
        chat.kubectl(&["delete", "froom/cellar", "--cascade=orphan", "--timeout=55s"]).await?;
        // What pods have may be gone, or the watch may be wrong.
        chat.kubectl(&["wait", "froom/lobby", "--for=condition=Programmed", "--timeout=55s"]).await?;
        for (object, kind) in
            [("froom/lobby", "federatedrooms"), ("fpeer/denmark", "federationpeers"), ("mucs/chat", "mucservices")]
        {
            // The pods stay: the operator asks for nothing that no pod has.
            chat.kubectl(&["delete", object, "--cascade=orphan", "--timeout=30s"]).await?;
            eventually(&format!("it looks whether {object} is gone"), async || {
                ensure!(used(cluster, &system)?.contains(&(kind.to_owned(), "get".to_owned())));
                Ok(())
            })
            .await?;
        }

        let granted = granted(&system).await?;
        eventually("all rights are used", async || {
            let used = used(cluster, &system)?;
            let unused: Vec<_> = granted.difference(&used).collect();
            ensure!(unused.is_empty(), "nobody needs {unused:?}");
            Ok(())
        })
        .await?;
        chat.delete().await?;
        system.uninstall().await?;
        system.delete().await
    });
}

async fn until(world: &World, args: &[&str], is_so: impl Fn(&str) -> bool) -> Result<()> {
    eventually(&args.join(" "), async || {
        let text = world.kubectl(args).await?;
        ensure!(is_so(text.trim()), "{text}");
        Ok(())
    })
    .await
}

/// Resources and verbs of the roles that the chart has given to its operator.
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

/// What the operator has done.
fn used(cluster: &Cluster, system: &World) -> Result<BTreeSet<(String, String)>> {
    let user = account(system);
    let requests = cluster.audit()?.requests(Mark::default())?.into_iter().filter(|request| request.user == user);
    // Server-side apply of what is not there needs the right to create it.
    let verbs =
        |verb: String, code: u16| [Some(verb), (code == 201).then(|| "create".to_owned())].into_iter().flatten();
    Ok(requests.flat_map(|r| verbs(r.verb, r.code).map(move |verb| (r.resource.clone(), verb))).collect())
}

fn account(system: &World) -> String {
    format!("system:serviceaccount:{}:warren", system.name())
}

/// Whether all that the operator has asked for so far was its right.
pub fn nothing_was_refused(cluster: &Cluster, system: &World) -> Result<()> {
    let user = account(system);
    let mut refused = cluster.audit()?.requests(Mark::default())?;
    refused.retain(|request| request.user == user && !request.allowed);
    ensure!(refused.is_empty(), "the operator has no right to {refused:?}");
    Ok(())
}
