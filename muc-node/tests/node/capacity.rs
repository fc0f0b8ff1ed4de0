//! What takes up a store's space, and who is refused when it runs out.

mod uploads;

use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use data_encoding::BASE64;
use rusqlite::Connection;
use warren_testkit::acceptor::{Acceptor, Link};
use warren_testkit::direct::files::{Response, noise};
use warren_testkit::direct::{Connector, DirectClient};
use warren_testkit::site::{Fleet, SERVICE_FILE, Site};

use crate::common::{SECRET, TIMEOUT, retry};

const STORE_BYTES: usize = 16 << 20;
const OPS: &str = "ops@rooms.hq.lit";
const STRANGER: &str = "stranger@elsewhere.lit/a";
const TOO_FULL: &str = "store is too full";

#[tokio::test]
async fn visits_displace_no_message_and_expire() -> Result<()> {
    const VISITS: u32 = 70_000;
    let mut site = Site::new("hq.lit").await;
    site.declare_room("ops", "archive: {maxBytes: 100000}");
    site.start().await;
    site.say("before the visits").await.close().await?;
    site.wait_for("log ops --format json", "leave").await;
    site.stop().await;
    let db = Connection::open(site.path("rooms.db"))?;
    db.execute(
        "WITH RECURSIVE copies (n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM copies WHERE n < ?1) \
         INSERT INTO log SELECT room, seq + n, epoch, lane, 0, kind, at, eff, jid, nick, ingress, id, payload \
         FROM copies, log WHERE kind = 4",
        [VISITS],
    )?;
    site.start().await;
    let count = || db.query_row("SELECT count(*) FROM log", [], |row| row.get::<_, u32>(0));
    // Each wait covers a part of the deletions, which are paced.
    for limit in [50_000, 30_000, 10_010] {
        retry(async || {
            ensure!(count()? < limit, "the log has {} entries", count()?);
            Ok(())
        })
        .await;
    }
    site.expect_once("ops", &["before the visits"]).await;
    let mut alice = site.login("alice").await?;
    let join =
        format!("<presence to='{}/alice'><x xmlns='http://jabber.org/protocol/muc'/></presence>", site.room("ops"));
    alice.send(&join).await?;
    alice.expect_body("before the visits").await?;
    Ok(())
}

/// A site with guests, a tenant, files and an XMPP server, whose domain `elsewhere.lit` is foreign.
async fn shared_site(server: &Acceptor, limits: &str) -> Result<Site> {
    let site = Site::empty("hq.lit").await;
    let head = "apiVersion: warren.chat/v1alpha1";
    let webhooks = "webhooks: [{name: alerts, tokenSecretRef: {name: secrets, key: token}, urgent: true}]";
    let room = |name: &str, namespace: &str| {
        format!(
            "---
{head}
kind: FederatedRoom
metadata: {{name: {name}, namespace: {namespace}}}
spec:
  serviceRef: {{name: chat, namespace: chat}}
  archive: {{maxMessages: 0, maxBytes: 32Mi}}
  affiliations: {{entries: [{{jid: stranger@elsewhere.lit, affiliation: Member}}]}}
  {webhooks}
---
apiVersion: v1
kind: Secret
metadata: {{name: secrets, namespace: {namespace}}}
stringData: {{accounts: 'alice:{}', token: the-token-of-the-webhook, component: '{SECRET}'}}
",
            site.password
        )
    };
    let service = format!(
        "{head}
kind: MucService
metadata: {{name: chat, namespace: chat}}
spec:
  domain: rooms.hq.lit
  homeDomains: [hq.lit]
  transport: {{component: {{host: 127.0.0.1, port: {}, secretRef: {{name: secrets, key: component}}}}}}
  roomCreation: Anybody
  allowedRooms: {{tenants: [{{namespace: payments}}, {{namespace: billing}}]}}
  files: {{enabled: true, guestUploads: true}}
  limits: {{bytesPerSecond: 100Mi, sentBytesPerSecond: 100Mi, messagesPerSecond: 1000, {limits}}}
  clients:
    domain: hq.lit
    publicUrl: '{}'
    requireTls: false
    guests: Open
    accountsSecretRef: {{name: secrets, key: accounts}}
    limits: {{inputBytesPerSecond: 100Mi, webhookPostsPerMinute: 100000}}
",
        server.addr()?.port(),
        site.url(""),
    );
    let rooms = [room("ops", "chat"), room("payments", "payments"), room("billing", "billing")];
    site.write(SERVICE_FILE, &(service + &rooms.concat()));
    Ok(site)
}

/// Text that no database can compress.
fn text(bytes: usize, seed: u64) -> String {
    BASE64.encode(&noise(bytes / 4 * 3, seed))
}

/// Sends a groupchat message to `room`, and returns its reflection or its error.
async fn send(client: &mut DirectClient, room: &str, id: &str, content: &str) -> Result<String> {
    client.send(&format!("<message type='groupchat' to='{room}' id='{id}'>{content}</message>")).await?;
    Ok(String::from(&client.expect(id, |stanza| stanza.attr("id") == Some(id)).await?))
}

/// Writes messages of 32 KiB until one is refused, and returns how many were not.
async fn flood(client: &mut DirectClient, room: &str) -> Result<u64> {
    for n in 0..1000 {
        let reply = send(client, room, &format!("flood{n}"), &format!("<body>{}</body>", text(32 << 10, n))).await?;
        if reply.contains("<error") {
            ensure!(reply.contains(TOO_FULL), "{reply}");
            return Ok(n);
        }
    }
    bail!("no message was refused")
}

async fn post(site: &Site, room: &str, text: &str) -> Result<u16> {
    let path = format!("/hooks/{room}/alerts/the-token-of-the-webhook");
    Ok(site.request("POST", &path, &[("Content-Type", "text/plain")], text.as_bytes()).await?.status)
}

/// Posts until the webhook of `room` is refused.
async fn flood_webhook(site: &Site, room: &str) -> Result<()> {
    for n in 0..5000 {
        match post(site, room, &text(4000, n)).await? {
            200 => {}
            507 => return Ok(()),
            status => bail!("a post got the status {status}"),
        }
    }
    bail!("no post was refused")
}

async fn check_that_nobody_else_fills_the_store(mut site: Site, server: &Acceptor) -> Result<()> {
    let ((), link) = tokio::join!(site.start(), server.accept(TIMEOUT));
    let mut link = link?;
    let mut alice = site.enter(OPS).await?;
    send(&mut alice, OPS, "first", "<body>the first message</body>").await?;
    alice.close().await?;

    let mut guest = Connector::plain(site.addr(&site.ports.c2s), site.domain).guest().await?;
    guest.join(OPS, "guest").await?;
    let stored = flood(&mut guest, OPS).await?;
    assert!(stored > 50, "the guest was refused after {stored} messages");
    guest.close().await?;

    link.join(STRANGER, &format!("{OPS}/stranger"), TIMEOUT).await?;
    for n in 0.. {
        let id = format!("foreign{n}");
        let body = format!("<body>{}</body>", text(32 << 10, n));
        link.send(format!("<message from='{STRANGER}' to='{OPS}' type='groupchat' id='{id}'>{body}</message>")).await?;
        let reply = String::from(&link.expect(&id, TIMEOUT, |stanza| stanza.attr("id") == Some(&id)).await?);
        if reply.contains("<error") {
            ensure!(n > 0 && reply.contains(TOO_FULL), "message {n}: {reply}");
            break;
        }
    }
    link.send(format!("<presence from='{STRANGER}' to='{OPS}/stranger' type='unavailable'/>")).await?;
    flood_webhook(&site, "payments").await?;
    site.wait_for_finding("status", "StoreAlmostFull").await;

    let mut alice = site.enter(OPS).await?;
    let error = alice.request_slot("survey.bin", 100 << 10).await.err().context("a file was accepted")?;
    assert!(format!("{error:#}").contains(TOO_FULL), "{error:#}");
    assert!(!send(&mut alice, OPS, "own", "<body>still here</body>").await?.contains("<error"));
    assert_eq!([post(&site, "ops", "db1 is down").await?, post(&site, "billing", "db2 is down").await?], [200; 2]);

    // The site's own users can take the rest, except for the reserve.
    flood(&mut alice, OPS).await?;
    assert_eq!(post(&site, "ops", "db3 is down").await?, 200);
    let alert = alice.expect_body("db3 is down").await?;
    let id =
        alert.children().find(|child| child.name() == "stanza-id").and_then(|id| id.attr("id")).context("no id")?;
    flood_webhook(&site, "ops").await?;
    site.wait_for_finding("status", "StoreFull").await;
    for (name, content) in [
        ("ack", format!("<reactions xmlns='urn:xmpp:reactions:0' id='{id}'><reaction>👍</reaction></reactions>")),
        ("retraction", "<retract xmlns='urn:xmpp:message-retract:1' id='own'/>".to_owned()),
    ] {
        let reply = send(&mut alice, OPS, name, &content).await?;
        assert!(!reply.contains("<error"), "{reply}");
    }
    site.expect_once("ops", &["the first message", "db1 is down", "db3 is down"]).await;
    Ok(())
}

#[tokio::test]
async fn guest_foreign_domain_and_tenant_cannot_fill_a_small_store() -> Result<()> {
    let server = Acceptor::bind(SECRET).await?;
    let mut site = shared_site(&server, "").await?;
    site.store = format!("{}?max_page_count={}", site.store, STORE_BYTES / 4096);
    check_that_nobody_else_fills_the_store(site, &server).await
}

/// A running [`shared_site`] whose store is filled to `percent`.
async fn filled_site(server: &Acceptor, percent: usize) -> Result<(Site, Link)> {
    let mut site = shared_site(server, &format!("storeBytes: {STORE_BYTES}")).await?;
    let ((), link) = tokio::join!(site.start(), server.accept(TIMEOUT));
    let db = Connection::open(site.path("rooms.db"))?;
    let used = db.query_row("SELECT page_count * page_size FROM pragma_page_count, pragma_page_size", [], |row| {
        row.get::<_, u32>(0)
    })?;
    let ballast = STORE_BYTES / 100 * percent - used as usize;
    db.execute_batch(&format!("CREATE TABLE ballast (x BLOB); INSERT INTO ballast VALUES (zeroblob({ballast}))"))?;
    site.wait_for_finding("status", "StoreAlmostFull").await;
    Ok((site, link?))
}

/// Submits the form of a guest without an invitation.
async fn create_guest(site: &Site) -> Result<Response> {
    let headers = [("Content-Type", "application/x-www-form-urlencoded"), ("Origin", &site.url(""))];
    site.request("POST", "/guest", &headers, b"nick=Visitor").await
}

#[tokio::test]
async fn outsider_gets_no_room_and_no_account_from_the_reserve() -> Result<()> {
    let server = Acceptor::bind(SECRET).await?;
    let (site, mut link) = filled_site(&server, 86).await?;
    let muc = "<x xmlns='http://jabber.org/protocol/muc'/>";
    link.send(format!("<presence from='{STRANGER}' to='new@rooms.hq.lit/stranger'>{muc}</presence>")).await?;
    let reply = String::from(&link.expect("a presence", TIMEOUT, |stanza| stanza.name() == "presence").await?);
    assert!(reply.contains(TOO_FULL), "{reply}");
    let page = create_guest(&site).await?.text();
    assert!(page.contains("too full"), "{page}");
    site.enter("new@rooms.hq.lit").await.map(drop)
}

#[tokio::test]
async fn notification_is_refused_only_if_its_alerts_would_take_the_reserve() -> Result<()> {
    let server = Acceptor::bind(SECRET).await?;
    let (site, _link) = filled_site(&server, 86).await?;
    let notification = |count: usize| {
        let alerts: Vec<_> = (0..count).map(|n| serde_json::json!({"labels": {"n": n}})).collect();
        serde_json::json!({"alerts": alerts}).to_string()
    };
    assert_eq!(post(&site, "ops", &notification(15_000)).await?, 507);
    site.wait_for_finding("status", "WebhookRefused").await;
    assert_eq!(post(&site, "ops", &notification(10)).await?, 200);
    Ok(())
}

#[tokio::test]
async fn restart_renews_no_share() -> Result<()> {
    let server = Acceptor::bind(SECRET).await?;
    let (mut site, _link) = filled_site(&server, 76).await?;
    flood_webhook(&site, "payments").await?;
    // The node stores the shares with its next measurement.
    tokio::time::sleep(Duration::from_secs(6)).await;
    flood_webhook(&site, "payments").await?;
    let ((), _link) = tokio::join!(site.start(), server.accept(TIMEOUT));
    site.wait_for_finding("status", "StoreAlmostFull").await;
    let mut accepted = 0;
    while post(&site, "payments", &text(4000, accepted)).await? == 200 {
        accepted += 1;
        assert!(accepted < 30, "the tenant has a new share");
    }
    assert_eq!(post(&site, "billing", "db2 is down").await?, 200);
    Ok(())
}

/// Sets the limit at which a running site's store is filled to `percent`, and returns that setting.
async fn fill(site: &Site, percent: u32) -> Result<String> {
    let db = Connection::open(site.path("rooms.db"))?;
    db.execute_batch("CREATE TABLE ballast (x BLOB); INSERT INTO ballast VALUES (zeroblob(10000000))")?;
    let used = db.query_row(
        "SELECT (page_count - freelist_count) * page_size FROM pragma_page_count, pragma_freelist_count, pragma_page_size",
        [],
        |row| row.get::<_, u32>(0),
    )?;
    let limit = format!("storeBytes: {}", used / percent * 100);
    site.add_to_service(&format!("  limits: {{{limit}}}"));
    site.ok("reload").await;
    site.wait_for_finding("status", "StoreFull").await;
    Ok(limit)
}

#[tokio::test]
async fn presence_of_a_peer_waits_instead_of_taking_the_reserve() -> Result<()> {
    let fleet = Fleet::paired(["hq.lit", "ship.lit"]).await;
    let [hub, ship] = &fleet.sites;
    let limit = fill(ship, 97).await?;
    let mut alice = hub.login("alice").await?;
    alice.join(OPS, "Latecomer").await?;
    tokio::time::sleep(Duration::from_secs(3)).await;
    assert!(!ship.ok("occupants ops").await.contains("Latecomer"));
    ship.edit(SERVICE_FILE, &limit, "storeBytes: 1Gi");
    ship.ok("reload").await;
    ship.wait_for("occupants ops", "Latecomer").await;
    Ok(())
}

#[tokio::test]
async fn messages_of_a_peer_wait_until_the_store_has_space() -> Result<()> {
    let mut fleet = Fleet::paired(["hq.lit", "ship.lit"]).await;
    let [hub, ship] = &mut fleet.sites;
    let mut alice = hub.say("before").await;
    ship.expect_once("ops", &["before"]).await;
    let limit = fill(ship, 91).await?;
    ship.wait_for_finding("status", "those of peers wait").await;
    for body in ["one", "two"] {
        send(&mut alice, OPS, body, &format!("<body>{body}</body>")).await?;
    }
    let urgent = "<headers xmlns='http://jabber.org/protocol/shim'><header name='Urgency'>high</header></headers>";
    send(&mut alice, OPS, "page", &format!("<body>fire</body>{urgent}")).await?;
    ship.expect_once("ops", &["fire"]).await;
    tokio::time::sleep(Duration::from_secs(2)).await;
    assert!(ship.log("ops").await.iter().all(|entry| entry["body"] != "one"));

    ship.edit(SERVICE_FILE, &limit, "storeBytes: 1Gi");
    ship.ok("reload").await;
    ship.expect_once("ops", &["before", "one", "two"]).await;
    ship.expect_once("ops", &["fire"]).await;
    Ok(())
}

mod system {
    use super::*;

    #[tokio::test]
    async fn guest_foreign_domain_and_tenant_cannot_fill_postgresql_of_a_stated_size() -> Result<()> {
        let server = Acceptor::bind(SECRET).await?;
        // An empty database has about 10 MiB.
        let mut site = shared_site(&server, &format!("storeBytes: {}", 2 * STORE_BYTES)).await?;
        site.store = tokio::task::spawn_blocking(|| warren_test_postgres::Server::shared().database_url()).await??;
        check_that_nobody_else_fills_the_store(site, &server).await
    }
}
