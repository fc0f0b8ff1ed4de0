//! Tests Helm's operations on an API server: install, upgrade, rollback, test and uninstall.

use std::time::Duration;

use anyhow::ensure;
use serde_json::{Value, json};
use warren_cluster::{Cluster, run_longer};

use super::{
    CHART, DIRECT, PROSODY, REPOSITORY, SERVER, SITE, STANDALONE, find, objects,
    release::{Releases, scenario},
};

/// With a registry set, the site chart generates its Secrets in a hook Job. Without one, Helm's templates generate
/// them.
pub(super) const REGISTRY: &str = "--set=image.registry=registry.test";

/// A chart of the last release.
pub(super) fn released(chart: &str) -> String {
    format!("{REPOSITORY}/tests/releases/1f3afb71/charts/{chart}-0.5.0.tgz")
}

/// A chart of the first release that had charts. They rendered their Secrets.
pub(super) fn oldest(chart: &str) -> String {
    format!("{REPOSITORY}/tests/releases/18bf57b/charts/{chart}-0.1.0.tgz")
}

#[test]
fn upgrades_from_the_oldest_chart_keep_the_secrets() {
    scenario(async |cluster| {
        let releases = Releases::new(cluster).await?;
        releases.helm(&["install", "chat", &oldest("warren-site")]).await?;
        let before = releases.secrets().await?;
        ensure!(before.as_object().is_some_and(|all| all.len() == 3), "{before}");
        // The upgrade adds one key, which records the kind of database: "pod", in Base64.
        let mut expected = before.clone();
        expected["chat-server"]["database"] = "cG9k".into();
        for step in [
            &["upgrade", "chat", SITE, "--reuse-values", REGISTRY, "--no-hooks"][..],
            &["upgrade", "chat", SITE, "--reset-values", "--set", PROSODY],
        ] {
            releases.helm(step).await?;
            assert_eq!(releases.secrets().await?, expected, "{step:?}");
            let all = releases.list("statefulsets,mucs").await?;
            let keeps_prosody = all.contains_key("StatefulSet chat-server");
            ensure!(keeps_prosody && all["MucService chat"]["spec"]["clients"].is_null(), "{step:?}");
        }
        let database = &releases.list("statefulsets").await?["StatefulSet chat-database"];
        assert_eq!(database["metadata"]["generation"], 1, "the upgrade restarted the database");
        releases.helm(&["uninstall", "chat"]).await?;
        assert_eq!(releases.secrets().await?, expected);
        Ok(())
    });
}

#[test]
fn upgrades_from_the_last_release_keep_the_accounts_and_the_database() {
    scenario(async |cluster| {
        let releases = Releases::new(cluster).await?;
        releases.helm(&["install", "chat", &released("warren-site"), REGISTRY, "--set", DIRECT]).await?;
        let before = releases.secrets().await?;
        ensure!(before["chat-clients"].is_object() && before["chat-database"]["uri"].is_string(), "{before}");
        for step in [&["upgrade", "chat", SITE, "--reset-then-reuse-values"][..], &["rollback", "chat"]] {
            releases.helm(step).await?;
            assert_eq!(releases.secrets().await?, before, "{step:?}");
            let all = releases.list("statefulsets,mucs").await?;
            ensure!(all["MucService chat"]["spec"]["clients"].is_object(), "{step:?}");
            assert_eq!(
                all["StatefulSet chat-database"]["metadata"]["generation"], 1,
                "{step:?} restarted the database"
            );
        }
        Ok(())
    });
}

#[test]
fn a_release_keeps_the_generator_of_its_secrets_when_the_registry_changes() {
    scenario(async |cluster| {
        for (first, second) in [("--set=image.registry=localhost", REGISTRY), (REGISTRY, "--reset-values")] {
            let releases = Releases::new(cluster).await?;
            releases.helm(&["install", "chat", SITE, first, "--set", PROSODY]).await?;
            let before = releases.secrets().await?;
            ensure!(before["chat-server-users"]["alice"].is_string() && before["chat-database"]["uri"].is_string());
            for step in [&["upgrade", "chat", SITE, second, "--set", PROSODY][..], &["rollback", "chat"]] {
                releases.helm(step).await?;
                let has_job = releases.helm(&["get", "hooks", "chat"]).await?.contains("kind: Job");
                assert_eq!(has_job, first == REGISTRY, "{step:?}");
                assert_eq!(releases.secrets().await?, before, "{step:?}");
            }
        }
        Ok(())
    });
}

#[test]
fn a_standalone_release_of_the_oldest_chart_keeps_its_secrets() {
    scenario(async |cluster| {
        let releases = Releases::new(cluster).await?;
        let set = format!("{STANDALONE},{SERVER}");
        releases.helm(&["install", "chat", &oldest("warren"), "--set", &set]).await?;
        let before = releases.secrets().await?;
        releases.helm(&["upgrade", "chat", CHART, "--set", &set]).await?;
        let after = releases.secrets().await?;
        for name in ["chat-server", "chat-server-users"] {
            ensure!(before[name].is_object() && after[name] == before[name], "{name} has changed");
        }
        let manifest = releases.helm(&["get", "manifest", "chat"]).await?;
        ensure!(!manifest.contains("component.yaml: "), "the release still contains the generated Secret");
        Ok(())
    });
}

#[test]
fn an_upgrade_after_the_loss_of_a_secret_locks_nobody_out() {
    scenario(async |cluster| {
        let releases = Releases::new(cluster).await?;
        releases.helm(&["install", "chat", SITE, "--set", PROSODY]).await?;
        let before = releases.secrets().await?;
        releases.kubectl(&["delete", "secret", "chat-database"]).await?;
        let error = releases.helm(&["upgrade", "chat", SITE]).await.expect_err("the password is lost");
        ensure!(error.to_string().contains("helm rollback chat 1 "), "{error}");
        releases.helm(&["rollback", "chat", "1"]).await?;
        assert_eq!(releases.secrets().await?, before);

        // The server restarts once, to read its new component secret.
        releases.kubectl(&["delete", "secret", "chat-server"]).await?;
        for _ in 0..2 {
            releases.helm(&["upgrade", "chat", SITE]).await?;
            assert_eq!(releases.list("statefulsets").await?["StatefulSet chat-server"]["metadata"]["generation"], 2);
        }
        Ok(())
    });
}

/// CloudNativePG 1.27 has the kind FailoverQuorum, but its Cluster has no field of that name.
#[test]
fn an_upgrade_on_cloudnativepg_1_27_needs_no_value_for_the_quorum() {
    // Other tests on the shared server expect no CloudNativePG.
    run_longer(Duration::from_mins(4), async {
        let cluster = Cluster::local().await?;
        let releases = Releases::new(&cluster).await?;
        let open = |properties: Value| json!({"type": "object", "x-kubernetes-preserve-unknown-fields": true, "properties": properties});
        let synchronous =
            json!({"type": "object", "properties": {"method": {"type": "string"}, "number": {"type": "integer"}}});
        let schema = open(json!({"spec": open(json!({"postgresql": open(json!({"synchronous": synchronous}))}))}));
        for (kind, plural) in [("Cluster", "clusters"), ("FailoverQuorum", "failoverquorums")] {
            let version = json!({"name": "v1", "served": true, "storage": true, "schema": {"openAPIV3Schema": schema}});
            let spec = json!({"group": "postgresql.cnpg.io", "scope": "Namespaced", "versions": [version],
                "names": {"kind": kind, "plural": plural}});
            let definition = json!({"apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition",
                "metadata": {"name": format!("{plural}.postgresql.cnpg.io")}, "spec": spec});
            releases.apply(&definition.to_string()).await?;
        }
        releases.kubectl(&["wait", "crd", "--all", "--for=condition=Established"]).await?;
        releases.helm(&["install", "chat", &oldest("warren-site")]).await?;
        releases.helm(&["upgrade", "chat", SITE, "--set", PROSODY]).await?;
        let database = &releases.list("clusters.postgresql.cnpg.io").await?["Cluster chat-database"];
        assert_eq!(database["metadata"]["annotations"]["alpha.cnpg.io/failoverQuorum"], "true");
        Ok(())
    });
}

#[test]
fn two_releases_share_a_namespace() {
    scenario(async |cluster| {
        let releases = Releases::new(cluster).await?;
        let values = "server.enabled=false,certificate.secret=tls,database.secret=db,serviceType=NodePort";
        for (name, domain) in [("north", "domain=north.lit"), ("south", "domain=south.lit")] {
            releases.helm(&["install", name, SITE, "--set", values, "--set", domain]).await?;
        }
        let rooms = releases.list("froom").await?;
        assert_eq!(rooms.keys().collect::<Vec<_>>(), ["FederatedRoom lobby", "FederatedRoom south-lobby"]);
        assert_eq!(rooms["FederatedRoom south-lobby"]["spec"]["localpart"], "lobby");

        // Renaming a FederatedRoom would delete it. The names must therefore stay when `prefixRoomNames` is set, and
        // when the name `lobby` becomes free.
        releases.helm(&["upgrade", "north", SITE, "--reuse-values", "--set", "prefixRoomNames=true"]).await?;
        assert_eq!(releases.list("froom").await?.keys().collect::<Vec<_>>(), rooms.keys().collect::<Vec<_>>());
        releases.helm(&["uninstall", "north"]).await?;
        releases.helm(&["upgrade", "south", SITE, "--reuse-values"]).await?;
        assert_eq!(releases.list("froom").await?.keys().collect::<Vec<_>>(), ["FederatedRoom south-lobby"]);

        // The first entry in `rooms` replaces the lobby, which is easy to overlook.
        let add_room = ["upgrade", "south", SITE, "--reuse-values", "--set", "rooms.engine.title=Engine"];
        for is_removed in [true, false] {
            let notes = releases.helm(&add_room).await?;
            assert_eq!(notes.contains("the room lobby is no longer declared"), is_removed, "{notes}");
        }
        Ok(())
    });
}

#[test]
fn an_upgrade_tolerates_scaling_and_a_larger_volume() {
    scenario(async |cluster| {
        let releases = Releases::new(cluster).await?;
        releases.helm(&["install", "chat", SITE, REGISTRY, "--set", "replicas=null"]).await?;
        let hooks = releases.list("jobs,roles,rolebindings").await?;
        ensure!(hooks.is_empty(), "the hook's permissions were not removed: {:?}", hooks.keys());
        releases.kubectl(&["scale", "mucs", "chat", "--replicas=5"]).await?;
        let claim = json!({"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": "data-chat-database-0"},
            "spec": {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "10Gi"}}}});
        releases.apply(&claim.to_string()).await?;

        let upgrade = ["upgrade", "chat", SITE, "--reset-then-reuse-values", "--set", "storage.size=20Gi"];
        let notes = releases.helm(&upgrade).await?;
        ensure!(notes.contains("kubectl patch pvc data-chat-database-0") && notes.contains("20Gi"), "{notes}");
        assert_eq!(releases.list("mucs").await?["MucService chat"]["spec"]["replicas"], 5);
        Ok(())
    });
}

#[test]
fn helm_test_without_an_account_fails_until_the_site_is_ready() {
    scenario(async |cluster| {
        let releases = Releases::new(cluster).await?;
        let values = "server.enabled=false,certificate.secret=tls,database.secret=db";
        let rendered = releases.template(SITE, &["--set", values]).await?;
        releases.apply(&rendered).await?;
        let all = objects(&rendered);
        let test = async || releases.run_pod(&find(&all, "Pod chat-test")["spec"], &["--timeout=0"]).await;
        let ready = json!({"conditions": [{"type": "Ready", "status": "True", "reason": "Ready", "message": "",
            "observedGeneration": 1, "lastTransitionTime": "2026-01-01T00:00:00Z"}]});
        for (object, failure) in
            [("mucs/chat", "MucService chat is not"), ("froom/lobby", "FederatedRoom lobby is not")]
        {
            let output = test().await?;
            ensure!(!output.ok && output.stdout.contains(failure), "{output:?}");
            releases.set_status(object, &ready).await?;
        }
        let output = test().await?;
        ensure!(output.ok && output.stdout.contains("rooms.example.org is ready"), "{output:?}");

        for (reason, passes) in [("PeerUnreachable", true), ("UpgradeNeeded", true), ("LoginProviderFailing", false)] {
            let problem = json!({"reason": reason, "severity": "Error", "subject": "a", "message": "cause"});
            releases.set_status("mucs/chat", &json!({"problems": [problem]})).await?;
            let output = test().await?;
            ensure!(output.ok == passes && output.stdout.contains(reason) != passes, "{output:?}");
        }
        Ok(())
    });
}
