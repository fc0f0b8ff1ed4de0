//! A hub and a ship whose slow link passes through a TCP relay that buffers, as a radio modem's proxy does.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use futures::future::try_join;
use tokio::time::{Instant, sleep};

use super::{DirectClient, DirectConfig, DirectNode};
use crate::peers::xml::body_of;
use crate::peers::{Ca, Mode, Port, Proxy, RunDir, Throttle};

const HUB_ROOM: &str = "ops@rooms.hub.lit";
const SHIP_ROOM: &str = "ops@rooms.ship.lit";
const BACKLOG_MESSAGES: usize = 150;
const LINK_BYTES_PER_SECOND: u32 = 1200 / 8;
const CUT_TIME: Duration = Duration::from_secs(3);
/// How long the backlog flows before the urgent message is sent.
const HEAD_START: Duration = Duration::from_secs(5);
const TIMEOUT: Duration = Duration::from_mins(3);
/// A waiting client answers no pings, so it sends whitespace to stay connected.
const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(10);

/// Two sites that share a room by a declared uplink, with `profile: Slow` and `catchUp: LiveFirst`.
#[derive(Debug)]
pub struct RelayedSites {
    hub: DirectNode,
    ship: DirectNode,
    /// Carries the ship's connections.
    relay: Proxy,
    /// Leaves the hub's dials unanswered, so the hub does not find the ship unreachable during a short cut.
    _hub_relay: Proxy,
    _ports: [Port; 2],
    _dir: RunDir,
}

/// The delays of an urgent message from the ship.
#[derive(Clone, Copy, Debug)]
pub struct UrgentDelays {
    /// On the idle link.
    pub idle: Duration,
    /// After the cut, while the hub's backlog flows in the other direction.
    pub against_backlog: Duration,
}

impl RelayedSites {
    /// Starts both nodes.
    pub async fn start() -> Result<Self> {
        let dir = RunDir::new()?;
        let ca = Ca::new(&dir.path().join("ca"))?;
        let ports = [Port::reserve()?, Port::reserve()?];
        let relay = Proxy::start(ports[0].addr())?;
        let hub_relay = Proxy::start(ports[1].addr())?;
        hub_relay.set(Mode::Stall);
        let hub = config("hub.lit", &ports[0], &ca, manifests("ship.lit", &hub_relay, ""))?;
        let uplink = ", uplink: {join: WhenOccupied, candidates: [{peer: other, room: ops}]}";
        let ship = config("ship.lit", &ports[1], &ca, manifests("hub.lit", &relay, uplink))?;
        let (hub, ship) = try_join(hub.start(), ship.start()).await?;
        Ok(Self { hub, ship, relay, _hub_relay: hub_relay, _ports: ports, _dir: dir })
    }

    /// Resets the connection at 1,200 bit/s, posts a backlog on the hub, and reconnects after three seconds. Then sends
    /// an urgent message from the ship.
    pub async fn measure_short_cut(&self) -> Result<UrgentDelays> {
        self.try_short_cut().await.with_context(|| self.hub.report() + &self.ship.report())
    }

    async fn try_short_cut(&self) -> Result<UrgentDelays> {
        let mut alice = self.hub.login("alice").await?;
        let mut hatter = self.ship.login("hatter").await?;
        alice.join(HUB_ROOM, "Alice").await?;
        hatter.join(SHIP_ROOM, "Hatter").await?;
        alice.send_groupchat(HUB_ROOM, "Radio check").await?;
        wait_for_body(&mut hatter, "Radio check", TIMEOUT).await?;
        // Each message acknowledges the earlier ones, so nothing of the hub's is in transit at the cut.
        urgent_delay(&mut hatter, &mut alice, "Loud and clear").await?;
        self.relay.throttle(Throttle::new(LINK_BYTES_PER_SECOND), Throttle::new(LINK_BYTES_PER_SECOND));
        let idle = urgent_delay(&mut hatter, &mut alice, "This is a drill").await?;

        self.relay.set(Mode::Refuse);
        sleep(CUT_TIME / 3).await;
        for number in 0..BACKLOG_MESSAGES {
            let body = format!("Report {number}: on course, wind rising from the west, swell of two metres");
            alice.send_groupchat(HUB_ROOM, &body).await?;
        }
        sleep(CUT_TIME * 2 / 3).await;
        self.relay.heal();
        wait_for_body(&mut hatter, "Report", TIMEOUT).await?;
        sleep(HEAD_START).await;
        let against_backlog = urgent_delay(&mut hatter, &mut alice, "Man overboard").await?;
        Ok(UrgentDelays { idle, against_backlog })
    }
}

async fn urgent_delay(sender: &mut DirectClient, receiver: &mut DirectClient, body: &str) -> Result<Duration> {
    let start = Instant::now();
    send_urgent(sender, SHIP_ROOM, body).await?;
    wait_for_body(receiver, body, TIMEOUT).await?;
    Ok(start.elapsed())
}

/// Sends an urgent message. `body` is not escaped.
pub async fn send_urgent(client: &mut DirectClient, room: &str, body: &str) -> Result<()> {
    let header = "<headers xmlns='http://jabber.org/protocol/shim'><header name='Urgency'>high</header></headers>";
    client.send(&format!("<message to='{room}' type='groupchat'><body>{body}</body>{header}</message>")).await
}

/// Discards the client's input up to the first message whose body starts with `prefix`.
pub async fn wait_for_body(client: &mut DirectClient, prefix: &str, timeout: Duration) -> Result<()> {
    let deadline = Instant::now() + timeout;
    loop {
        ensure!(Instant::now() < deadline && !client.is_ended(), "{prefix:?} has not arrived within {timeout:?}");
        match tokio::time::timeout(KEEPALIVE_INTERVAL, client.recv(timeout)).await {
            Ok(stanza) => {
                if stanza?.as_ref().and_then(body_of).is_some_and(|body| body.starts_with(prefix)) {
                    return Ok(());
                }
            }
            Err(_) => client.send(" ").await?,
        }
    }
}

fn config(domain: &'static str, port: &Port, ca: &Ca, manifests: String) -> Result<DirectConfig> {
    ca.issue(&[&format!("rooms.{domain}")])?;
    let file = |extension| ca.dir().join(format!("rooms.{domain}.{extension}"));
    let mut args = vec!["--s2s".into(), port.addr().to_string().into()];
    for (flag, path) in [("--s2s-cert", file("crt")), ("--s2s-key", file("key")), ("--s2s-ca", ca.path())] {
        args.extend([flag.into(), path.into_os_string()]);
    }
    let config = DirectConfig { domain, manifests, args, ..DirectConfig::default() };
    Ok(config.service("transport: {s2s: {}}").service("limits: {messagesPerSecond: 1000, stanzasPerSecond: 1000}"))
}

fn manifests(other: &str, relay: &Proxy, uplink: &str) -> String {
    format!(
        "apiVersion: warren.chat/v1alpha1
kind: FederationPeer
metadata: {{name: other}}
spec:
  domain: rooms.{other}
  vouch: {{domains: [{other}]}}
  rooms: {{localparts: [ops]}}
  endpoints: [{{host: 127.0.0.1, port: {}, directTls: true}}]
  auth: {{mechanism: External}}
  profile: Slow
  catchUp: LiveFirst
---
apiVersion: warren.chat/v1alpha1
kind: FederatedRoom
metadata: {{name: ops}}
spec: {{serviceRef: {{name: rooms}}, federation: {{jidExposure: Real{uplink}}}}}
",
        relay.port()
    )
}
