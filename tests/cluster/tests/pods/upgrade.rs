//! From an earlier version to this one.

use std::time::{Duration, Instant};

use anyhow::{Context, ensure};
use warren_cluster::{Capability, eventually, nodes};
use warren_testkit::figure;

use crate::{
    busy::{linked, rolled, rolls},
    talk::{Talk, pause},
    world::{self, CHART, World, within},
};

const CHANGES: &str = include_str!("../../../../CHANGELOG.md");
/// What it says of a version that does not understand the one before.
const STOP: &str = "**Stop all nodes of an earlier build";

#[test]
#[ignore = "needs root, containerd and minutes: make cluster-test BEFORE=DIR"]
fn an_earlier_version_becomes_this_one() {
    world::story(async |cluster| {
        cluster.require(&[Capability::Before])?;
        let before = nodes::before().context("WARREN_BEFORE is not set")?;
        let chart = before.join("charts/warren").display().to_string();
        let (system, mut chat) = (World::new(cluster, "operator").await?, World::new(cluster, "upgrade").await?);
        chat.prosody().await?;
        world::forget(cluster).await?;
        let set = ["--set", "image.registry=localhost/before", "--wait", "--timeout=50s"];
        system.helm(&[&["install", "warren", &chart], &set[..]].concat()).await?;
        let mut talk = Talk::begin(&chat).await?;
        talk.during("the version before", pause(2)).await?;

        let upgraded = async {
            system.helm(&["upgrade", "warren", CHART, "--reset-values", "--wait", "--timeout=50s"]).await?;
            let image = system.kubectl(&["get", "deployment", "warren", "-o", "jsonpath={..image}"]).await?;
            let image = image.replace("warren-operator", "muc-node");
            ensure!(!image.contains("before"), "{image} is not of this version");
            rolls(&chat, "{..image}", &image).await
        };
        let earlier = std::fs::read_to_string(before.join("CHANGELOG.md"))?;
        if CHANGES.matches(STOP).count() > earlier.matches(STOP).count() {
            upgraded.await?;
        } else {
            talk.during("an upgrade", async {
                upgraded.await?;
                rolled(&chat, "{.spec.replicas}", "2").await
            })
            .await?;
        }

        // As docs/install.md says for versions that do not understand each other.
        let stop = Instant::now();
        let (_, commands) =
            world::INSTALL.split_once("nobody is removed from a room by that:\n\n```\n").context("no commands")?;
        for command in commands.lines().take_while(|line| *line != "```") {
            chat.shell(command).await?;
        }
        eventually("a pod has the link", async || linked(&chat).await).await?;
        let without = stop.elapsed();
        figure!("all pods stopped, and others started: {:.0} s without rooms", without.as_secs_f64());
        ensure!(without <= Duration::from_secs(30), "nobody could talk for {without:?}");
        rolled(&chat, "{.spec.replicas}", "2").await?;
        talk.during("this version", pause(2)).await?;
        talk.end().await?;
        system.uninstall().await?;
        within(30, chat.delete()).await?;
        within(30, system.delete()).await?;
        world::forget(cluster).await
    });
}
