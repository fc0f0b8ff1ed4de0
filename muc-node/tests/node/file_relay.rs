//! Files on a compact link that another node of the site holds.

use std::fmt::Write;

use anyhow::{Context, Result};
use tokio::task::spawn_blocking;
use warren_faults::compact::TIMEOUT;
use warren_test_postgres::{Durability, Server};
use warren_testkit::direct::{DirectConfig, files};
use warren_testkit::node::s2s_args;
use warren_testkit::peers::xml::body_of;
use warren_testkit::peers::{Ca, Dns, Port};
use warren_xmpp::ns;

const HUB: &str = "hub.lit";
const SHIPS: [&str; 2] = ["north.lit", "south.lit"];

/// The manifests of a ship that dials `hub`, or else of the hub, which knows no ship's address.
fn manifests(domain: &str, hub: Option<&Port>) -> Result<String> {
    let uplink = if hub.is_some() { ", uplink: {candidates: [{peer: hub.lit}]}" } else { "" };
    let endpoints =
        hub.map(|port| format!("endpoints: [{{host: 127.0.0.1, port: {}, directTls: true}}]", port.number()));
    let mut text = format!(
        "apiVersion: warren.chat/v1alpha1
kind: FederatedRoom
metadata: {{name: ops}}
spec: {{serviceRef: {{name: rooms}}, federation: {{jidExposure: Real{uplink}}}}}
"
    );
    for peer in if hub.is_some() { &[HUB][..] } else { &SHIPS } {
        let behind = SHIPS.iter().filter(|ship| hub.is_some() && **ship != domain);
        let vouched: Vec<_> = behind.chain([peer]).map(|site| format!("{site}, rooms.{site}")).collect();
        writeln!(
            text,
            "---
apiVersion: warren.chat/v1alpha1
kind: FederationPeer
metadata: {{name: {peer}}}
spec:
  domain: rooms.{peer}
  profile: Slow
  auth: {{mechanism: External}}
  vouch: {{domains: [{}]}}
  rooms: {{localparts: [ops]}}
  {}",
            vouched.join(", "),
            endpoints.as_deref().unwrap_or_default()
        )?;
    }
    Ok(text)
}

mod system {
    use super::*;

    /// Each ship dials another node of the hub, so one of the links is not on the room's node.
    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn files_cross_a_clustered_hub_between_ships_that_only_dial_out() -> Result<()> {
        let postgres = spawn_blocking(|| Server::start(Durability::Memory)).await??;
        let store = postgres.database_url()?;
        let dir = tempfile::tempdir()?;
        let ca = Ca::new(&dir.path().join("ca"))?;
        let dns = Dns::start().await?;
        let s2s = [Port::reserve()?, Port::reserve()?, Port::reserve()?, Port::reserve()?];
        let http = [Port::reserve()?, Port::reserve()?];
        let config = |node: usize, domain: &'static str, hub: Option<&Port>| {
            let args = s2s_args(s2s[node].addr(), dns.addr(), Some(&ca), &format!("rooms.{domain}"))?;
            let manifests = manifests(domain, hub)?;
            let config = DirectConfig { domain, accounts: vec!["alice".into()], manifests, args, ..Default::default() };
            anyhow::Ok(config.service("transport: {s2s: {}}"))
        };
        let mut nodes = Vec::new();
        for (config, name) in [(config(0, HUB, None)?, "a"), (config(1, HUB, None)?, "b")] {
            let config = config.clients("publicUrl: https://hub.lit").service("files: {enabled: true}");
            nodes.push(config.shared_store(&store, name, "30s").start().await?);
        }
        let mut users = Vec::new();
        for (ship, domain) in SHIPS.into_iter().enumerate() {
            let node = config(2 + ship, domain, Some(&s2s[ship]))?.uploads(&http[ship], "").start().await?;
            users.push(node.login("alice").await?);
            users[ship].join(&format!("ops@rooms.{domain}"), domain).await?;
            nodes.push(node);
        }
        let report = || nodes.iter().map(|node| node.report()).collect::<String>();
        let south = Some("ops@rooms.north.lit/south.lit");
        users[0].expect("the other ship", |stanza| stanza.attr("from") == south).await.with_context(report)?;

        for (from, domain) in SHIPS.into_iter().enumerate() {
            let content = files::noise(100_000, from as u64);
            let url = users[from].upload(domain, &content).await?;
            users[from].post_file(&format!("ops@rooms.{domain}"), &url).await?;
            let message = users[1 - from].expect("the file", |stanza| {
                stanza.has_child("x", ns::OOB) && body_of(stanza).is_some_and(|body| body.ends_with(domain))
            });
            let copy = body_of(&message.await.with_context(report)?).context("the message has no body")?;
            assert!(copy.contains(&http[1 - from].addr().to_string()), "{copy}");
            assert!(files::download(&copy, TIMEOUT).await.with_context(report)? == content);
        }
        Ok(())
    }
}
