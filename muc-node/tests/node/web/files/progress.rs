//! The URL of a file that is still on another site.

use anyhow::{Context, Result};
use warren_testkit::direct::DirectConfig;
use warren_testkit::direct::files::{self, noise};
use warren_testkit::node::s2s_args;
use warren_testkit::peers::xml::body_of;
use warren_testkit::peers::{Ca, Dns, Port};

use super::{assert_contains, assert_refused};
use crate::common::TIMEOUT;

const DOMAINS: [&str; 2] = ["hub.lit", "ship.lit"];

fn manifests(site: usize, ports: &[Port]) -> String {
    let uplink = if site == 0 { "" } else { ", uplink: {candidates: [{peer: other}]}" };
    let other = DOMAINS[1 - site];
    let port = ports[1 - site].number();
    format!(
        "apiVersion: warren.chat/v1alpha1
kind: FederatedRoom
metadata: {{name: ops}}
spec: {{serviceRef: {{name: rooms}}, federation: {{jidExposure: Real{uplink}}}}}
---
apiVersion: warren.chat/v1alpha1
kind: FederationPeer
metadata: {{name: other}}
spec:
  domain: rooms.{other}
  vouch: {{domains: [{other}]}}
  rooms: {{localparts: [ops]}}
  endpoints: [{{host: 127.0.0.1, port: {port}, directTls: true}}]
  files: {{autoFetchBytes: 10Ki}}
"
    )
}

#[tokio::test]
async fn small_file_opens_at_once_and_a_large_one_on_request() -> Result<()> {
    let dir = tempfile::tempdir()?;
    let ca = Ca::new(&dir.path().join("ca"))?;
    let dns = Dns::start().await?;
    let s2s = [Port::reserve()?, Port::reserve()?];
    let http = [Port::reserve()?, Port::reserve()?];
    let mut nodes = Vec::new();
    let mut users = Vec::new();
    for (site, domain) in DOMAINS.into_iter().enumerate() {
        let args = s2s_args(s2s[site].addr(), dns.addr(), Some(&ca), &format!("rooms.{domain}"))?;
        let config = DirectConfig { domain, manifests: manifests(site, &s2s), args, ..DirectConfig::default() };
        nodes.push(config.service("transport: {s2s: {}}").uploads(&http[site], "").start().await?);
        users.push(nodes[site].login("alice").await?);
        users[site].join(&format!("ops@rooms.{domain}"), domain).await?;
    }
    users[0].expect("the ship's user", |stanza| stanza.attr("from") == Some("ops@rooms.hub.lit/ship.lit")).await?;
    let mut share = async |content: &[u8]| {
        let url = users[0].upload("chart.bin", content).await?;
        users[0].post_file("ops@rooms.hub.lit", &url).await?;
        let message = users[1].expect("the file", |stanza| stanza.has_child("x", "jabber:x:oob")).await?;
        body_of(&message).context("the message has no body")
    };

    let url = share(b"tea").await?;
    assert_contains(&url, &[&http[1].addr().to_string()]);
    assert_eq!(files::request("GET", &url, &[], &[]).await?.text(), "tea");

    let content = noise(50 << 10, 1);
    let url = share(&content).await?;
    assert_refused(&files::request("GET", &url, &[], &[]).await?, 503, "only on request");
    assert_contains(&files::get(&url).await?.text(), &["chart.bin", "50.0 KiB", "Fetch the file"]);
    assert_eq!(files::get(&format!("{url}?status")).await?.json()?["state"], "onRequest");
    assert_eq!(files::request("POST", &url, &[], &[]).await?.header("location"), "?progress");
    assert!(files::download(&url, TIMEOUT).await? == content);
    assert_contains(&files::get(&format!("{url}?progress")).await?.text(), &["Open the file"]);
    Ok(())
}
