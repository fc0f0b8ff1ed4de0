//! Urgent messages in a tree that includes a site on the previous release.

use std::fmt::Write;

use anyhow::{Context, Result};
use warren_testkit::direct::{DirectClient, DirectConfig, DirectNode};
use warren_testkit::node::s2s_args;
use warren_testkit::peers::proxy::Throttle;
use warren_testkit::peers::{Ca, Dns, Mode, Port, Proxy};

use super::super::super::network::body;
use super::previous_binary;

const DOMAINS: [&str; 3] = ["hub.lit", "new.lit", "old.lit"];
const HUB: usize = 0;
const NEW: usize = 1;
const OLD: usize = 2;
const BACKLOG_MESSAGES: usize = 200;
const URGENT: &str = "<headers xmlns='http://jabber.org/protocol/shim'><header name='Urgency'>high</header></headers>";

fn room(site: usize) -> String {
    format!("ops@rooms.{}", DOMAINS[site])
}

fn manifests(site: usize, proxies: &[Proxy]) -> Result<String> {
    let uplink = if site == HUB { "" } else { ", uplink: {candidates: [{peer: site0}]}" };
    let mut text = format!(
        "apiVersion: warren.chat/v1alpha1
kind: FederatedRoom
metadata: {{name: ops}}
spec: {{serviceRef: {{name: rooms}}, federation: {{jidExposure: Real{uplink}}}}}
"
    );
    for peer in (0..DOMAINS.len()).filter(|peer| (*peer == HUB) != (site == HUB)) {
        let vouched = (0..DOMAINS.len()).filter(|other| *other == peer || peer == HUB && *other != site);
        let vouched: Vec<_> = vouched.map(|other| format!("{0}, rooms.{0}", DOMAINS[other])).collect();
        writeln!(
            text,
            "---
apiVersion: warren.chat/v1alpha1
kind: FederationPeer
metadata: {{name: site{peer}}}
spec:
  domain: rooms.{}
  vouch: {{domains: [{}]}}
  rooms: {{localparts: [ops]}}
  endpoints: [{{host: 127.0.0.1, port: {}, directTls: true}}]
  profile: Slow
  timers: {{retry: 2s}}",
            DOMAINS[peer],
            vouched.join(", "),
            proxies[peer].port()
        )?;
    }
    Ok(text)
}

async fn next_bodies(user: &mut DirectClient, count: usize) -> Result<Vec<String>> {
    let mut bodies = Vec::new();
    while bodies.len() < count {
        let message = user.expect("a message", |stanza| body(stanza).is_some()).await;
        bodies.extend(body(&message.with_context(|| format!("after {bodies:?}"))?));
    }
    Ok(bodies)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the binary of e68484c4 in WARREN_PREVIOUS_BINARY; run `make test-upgrade RELEASE=e68484c4`"]
async fn previous_release_behind_a_hub_gets_an_urgent_message_once_and_in_order() -> Result<()> {
    let dir = tempfile::tempdir()?;
    let ca = Ca::new(&dir.path().join("ca"))?;
    let dns = Dns::start().await?;
    let ports = [Port::reserve()?, Port::reserve()?, Port::reserve()?];
    let proxies = ports.iter().map(|port| Proxy::start(port.addr())).collect::<Result<Vec<_>>>()?;
    let mut nodes = Vec::new();
    for (site, domain) in DOMAINS.into_iter().enumerate() {
        proxies[site].throttle(Throttle::new(4000), Throttle::new(4000));
        let config = DirectConfig {
            binary: (site == OLD).then(previous_binary),
            domain,
            manifests: manifests(site, &proxies)?,
            args: s2s_args(ports[site].addr(), dns.addr(), Some(&ca), &format!("rooms.{domain}"))?,
            ..DirectConfig::default()
        };
        nodes.push(config.service("transport: {s2s: {}}").start().await?);
    }
    let result = check_order(&nodes, &proxies).await;
    result.with_context(|| nodes.iter().map(|node| node.report()).collect::<String>())
}

async fn check_order(nodes: &[DirectNode], proxies: &[Proxy]) -> Result<()> {
    let mut users = Vec::new();
    for (site, node) in nodes.iter().enumerate() {
        users.push(node.login("alice").await?);
        users[site].join(&room(site), DOMAINS[site]).await?;
    }
    users[NEW].send_groupchat(&room(NEW), "hello").await?;
    for user in &mut users {
        user.expect_body("hello").await?;
    }

    for proxy in proxies {
        proxy.set(Mode::Refuse);
    }
    let mut sent: Vec<_> = (0..BACKLOG_MESSAGES).map(|number| format!("routine {number}")).collect();
    sent.extend(["mayday", "last"].map(str::to_owned));
    for text in &sent {
        let header = if text == "mayday" { URGENT } else { "" };
        users[NEW]
            .send(&format!("<message type='groupchat' to='{}'><body>{text}</body>{header}</message>", room(NEW)))
            .await?;
    }
    users[NEW].expect_body("last").await?;
    // The old site is connected again before the hub receives the early copy.
    proxies[OLD].heal();
    users[HUB].send_groupchat(&room(HUB), "back").await?;
    for site in [HUB, OLD] {
        users[site].expect_body("back").await?;
    }
    proxies.iter().for_each(Proxy::heal);

    let at_hub = next_bodies(&mut users[HUB], sent.len()).await?;
    assert!(at_hub[..BACKLOG_MESSAGES].iter().any(|text| text == "mayday"), "it has not overtaken: {at_hub:?}");
    assert_eq!(next_bodies(&mut users[OLD], sent.len()).await?, sent);
    check_recall(&mut users, proxies).await
}

/// The previous release accepts the stanza that replaces a retracted message in the link's queue, and shows nothing.
async fn check_recall(users: &mut [DirectClient], proxies: &[Proxy]) -> Result<()> {
    for proxy in proxies {
        proxy.throttle(Throttle::new(1000), Throttle::new(1000));
    }
    let mut sent: Vec<_> = (0..BACKLOG_MESSAGES).map(|number| format!("queued {number}")).collect();
    sent.extend(["secret", "retraction"].map(str::to_owned));
    let mut burst = String::new();
    for text in &sent {
        let extra = if text == "retraction" { "<retract xmlns='urn:xmpp:message-retract:1' id='secret'/>" } else { "" };
        write!(burst, "<message type='groupchat' id='{text}' to='{}'><body>{text}</body>{extra}</message>", room(HUB))?;
    }
    users[HUB].send(&burst).await?;
    sent.retain(|text| text != "secret");
    assert_eq!(next_bodies(&mut users[OLD], sent.len()).await?, sent);
    Ok(())
}
