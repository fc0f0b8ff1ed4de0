//! Tests the charts as GitOps tools use them: rendered from a plain copy, without access to the cluster, and applied
//! repeatedly.

use std::path::Path;

use anyhow::ensure;
use serde_json::json;

use super::{
    CHART, CLOUD_NATIVE_PG, OPERATOR, PROSODY, SERVER, SITE, STANDALONE, objects,
    release::{Releases, scenario},
    try_render,
};

const NAMESPACED_KINDS: &str =
    "secrets,configmaps,services,statefulsets,jobs,networkpolicies,serviceaccounts,roles,rolebindings,mucs,froom";

/// Copies a chart as Flux does: without symbolic links, and with build metadata in its version.
fn copy_like_flux(from: &Path, to: &Path) {
    std::fs::create_dir_all(to).expect("a directory");
    for entry in from.read_dir().expect("a directory").map(|entry| entry.expect("an entry")) {
        let (kind, to) = (entry.file_type().expect("a type"), to.join(entry.file_name()));
        assert!(!kind.is_symlink(), "{} is a symbolic link", entry.path().display());
        if kind.is_dir() {
            copy_like_flux(&entry.path(), &to);
            continue;
        }
        let mut text = std::fs::read_to_string(entry.path()).expect("text");
        if entry.file_name() == "Chart.yaml" {
            // This version is so long that the chart must truncate its `helm.sh/chart` label. The cut falls just after
            // a dot, which is invalid at the end of a label.
            let version = format!("\nversion: {}", env!("CARGO_PKG_VERSION"));
            text = text.replace(&version, &format!("{version}+build.{}", "a.".repeat(40) + "a"));
        }
        std::fs::write(to, text).expect("a file");
    }
}

#[test]
fn copies_with_build_metadata_render_identically_and_with_valid_labels() {
    let monitoring = "podMonitor.enabled=true,prometheusRule.enabled=true,dashboard.enabled=true";
    for (chart, args) in [
        (CHART, &["--set", monitoring][..]),
        (CHART, &["--set", monitoring, "--set", STANDALONE, "--set", SERVER]),
        (SITE, &[OPERATOR]),
        (SITE, &[OPERATOR, "--set", PROSODY]),
        (SITE, &[OPERATOR, CLOUD_NATIVE_PG]),
    ] {
        let dir = tempfile::tempdir().expect("a directory");
        copy_like_flux(Path::new(chart), dir.path());
        let render = |chart: &str| try_render(chart, args).unwrap_or_else(|error| panic!("{args:?}: {error}"));
        let copy = dir.path().display().to_string();
        let first = render(&copy);
        assert_eq!(first, render(&copy), "{args:?}");
        let names = |text: &str| objects(text).into_iter().map(|(name, _)| name).collect::<Vec<_>>();
        assert_eq!(names(&first), names(&render(chart)));

        let all = objects(&first);
        let labels = all.iter().filter_map(|(_, object)| object["metadata"]["labels"]["helm.sh/chart"].as_str());
        let labels = labels.collect::<Vec<_>>();
        assert!(!labels.is_empty());
        for label in labels {
            let is_valid = label.len() <= 63 && !label.contains('+') && label.ends_with('a');
            assert!(is_valid && label.contains("_build"), "{label}");
        }
    }
}

#[test]
fn argo_cd_keeps_every_object_that_helm_keeps() {
    for (chart, args, count) in [(CHART, &[][..], 6), (SITE, &[OPERATOR, CLOUD_NATIVE_PG], 1)] {
        let mut kept = objects(&try_render(chart, args).expect(chart));
        kept.retain(|(_, object)| object["metadata"]["annotations"]["helm.sh/resource-policy"] == "keep");
        assert_eq!(kept.len(), count, "{chart}");
        for (name, object) in kept {
            let options = &object["metadata"]["annotations"]["argocd.argoproj.io/sync-options"];
            assert_eq!(options, "Prune=false,Delete=false", "{name}");
        }
    }
}

#[test]
fn the_job_refuses_a_new_password_for_a_running_database() {
    scenario(async |cluster| {
        let releases = Releases::new(cluster).await?;
        releases.apply(&releases.template(SITE, &["--skip-tests"]).await?).await?;
        releases.run_jobs().await?;
        releases.set_status("statefulset/chat-database", &json!({"replicas": 1, "readyReplicas": 1})).await?;
        releases.kubectl(&["delete", "secret", "chat-database"]).await?;
        releases.kubectl(&["delete", "jobs", "--all"]).await?;
        releases.apply(&releases.template(SITE, &["-s", "templates/secrets.yaml"]).await?).await?;
        let error = releases.run_jobs().await.expect_err("the password is lost");
        ensure!(error.to_string().contains("ALTER USER"), "{error}");
        Ok(())
    });
}

#[test]
fn applying_a_second_render_changes_no_object() {
    scenario(async |cluster| {
        let standalone = format!("{STANDALONE},{SERVER}");
        for (chart, set) in [(SITE, PROSODY), (CHART, standalone.as_str())] {
            let (releases, dir) = (Releases::new(cluster).await?, tempfile::tempdir()?);
            copy_like_flux(Path::new(chart), dir.path());
            let copy = dir.path().display().to_string();
            let apply = async || {
                releases.apply(&releases.template(&copy, &["--skip-tests", "--set", set]).await?).await?;
                releases.run_jobs().await?;
                releases.list(NAMESPACED_KINDS).await
            };
            let first = apply().await?;
            ensure!(first.keys().filter(|name| name.starts_with("Secret ")).count() == 3, "{:?}", first.keys());
            assert_eq!(apply().await?, first);

            // Simulate the expiry of the finished Job, so that the next apply runs the Job again.
            let before = releases.list("secrets").await?;
            releases.kubectl(&["delete", "jobs", "--all"]).await?;
            apply().await?;
            assert_eq!(releases.list("secrets").await?, before);
        }
        Ok(())
    });
}

#[test]
fn the_job_follows_the_users_and_refuses_to_abandon_data() {
    scenario(async |cluster| {
        let releases = Releases::new(cluster).await?;
        let apply = async |args: &[&str]| {
            let args = [&["-s", "templates/secrets.yaml", "--set", PROSODY], args].concat();
            releases.apply(&releases.template(SITE, &args).await?).await?;
            releases.run_jobs().await
        };
        apply(&[]).await?;
        let before = releases.secrets().await?;
        apply(&["--set", "server.users={alice,carol}"]).await?;
        let after = releases.secrets().await?;
        let users = &after["chat-server-users"];
        assert_eq!(users["alice"], before["chat-server-users"]["alice"]);
        ensure!(users["bob"].is_null() && users["carol"].is_string(), "{users}");

        for (args, remedy) in
            [(&["--set", "domain=example.net"][..], "belong to example.org"), (&[CLOUD_NATIVE_PG], "database.kind=pod")]
        {
            let error = apply(args).await.expect_err(remedy);
            ensure!(error.to_string().contains(remedy), "{error}");
            releases.kubectl(&["delete", "jobs", "--all"]).await?;
        }
        assert_eq!(releases.secrets().await?, after);

        let job = cluster.kubectl_as(&releases.kubeconfig("chat-secrets").await?);
        for args in [&["create", "secret", "generic", "other"][..], &["get", "secrets"]] {
            let error = job.expect_failure(args, "").await?;
            ensure!(error.contains("forbidden"), "{error}");
        }
        Ok(())
    });
}
