//! Tests the site chart with Helm 4.1.0, which deletes an object whose `apiVersion` changes.

use std::process::Command;

use anyhow::ensure;
use serde_json::json;

use super::{DIRECT, REPOSITORY, SITE, release::scenario};

#[test]
fn faulty_helm_is_refused_only_where_it_would_delete_a_resource() {
    let tools = Command::new(format!("{REPOSITORY}/tests/scripts/tools")).arg("old-helm").output().expect("a script");
    assert!(tools.status.success(), "{}", String::from_utf8_lossy(&tools.stderr));
    let old_helm = format!("{}/helm", String::from_utf8_lossy(&tools.stdout).trim_end());
    scenario(async |cluster| {
        let namespace = cluster.namespace("helm").await?;
        let args = ["upgrade", "--install", "chat", SITE, "-n", namespace.name(), "--set", DIRECT];
        let extra_room = |version| {
            let room = json!({"apiVersion": format!("warren.chat/{version}"), "kind": "FederatedRoom",
                "metadata": {"name": "ops"}, "spec": {"serviceRef": {"name": "chat"}}});
            format!("--set-json=extraObjects=[{room}]")
        };
        let upgrade = |set: &str, is_refused: bool| {
            let output = Command::new(&old_helm).args(args).arg(set).env("KUBECONFIG", cluster.admin()).output()?;
            let error = String::from_utf8(output.stderr)?;
            ensure!(output.status.success() != is_refused, "{set}: {error}");
            ensure!(error.contains("would delete the FederatedRoom ops") == is_refused, "{set}: {error}");
            Ok(())
        };
        let get_uid = ["get", "froom/ops", "-n", namespace.name(), "-o=jsonpath={.metadata.uid}"];

        upgrade(&extra_room("v1alpha1"), false)?;
        let uid = cluster.kubectl().run(&get_uid).await?;
        let at_v1 = extra_room("v1");
        upgrade(&at_v1, true)?;
        cluster.helm_as(cluster.admin()).run(&[&args[..], &[&at_v1]].concat()).await?;
        upgrade(&at_v1, false)?;
        upgrade("--set=rooms.ops.title=Ops", true)?;
        ensure!(cluster.kubectl().run(&get_uid).await? == uid, "the room was re-created");
        Ok(())
    });
}
