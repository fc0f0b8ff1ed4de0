//! The checks of the stores of a hub and a ship that have audited their archives. `tests/releases/README.md` describes
//! `audited.json`.

use anyhow::{Context, Result, ensure};
use serde_json::Value;
use warren_test_postgres::Server;
use warren_testkit::site::{Fleet, HUB};

use super::paired::{check_logs, restore_pair, texts, user};
use super::upgraded::text;
use crate::web::client::http;

const SHIP: usize = 1;
/// The account on each site.
const USERS: [&str; 2] = ["bea", "cal"];

/// The recorded hub, its ship, and the link between them.
pub struct AuditedFixture {
    expected: Value,
    fleet: Fleet<2>,
}

impl AuditedFixture {
    pub async fn check(name: &str) -> Result<()> {
        println!("{name}");
        let (expected, fleet) =
            restore_pair(name, "audited.json", ["base.fleet.example", "camp.fleet.example"]).await?;
        Self { expected, fleet }.run_checks().await
    }

    async fn run_checks(&mut self) -> Result<()> {
        self.fleet.start().await;
        self.fleet.heal(HUB, SHIP);
        self.check_owed_messages().await;
        self.check_webhooks().await;
        self.check_link().await;
        self.audit().await;
        check_logs(&self.fleet.sites, &self.expected["log"]).await.context("after the audit")?;

        self.check_repair().await?;
        self.check_owed_messages().await;
        self.check_retraction().await?;
        self.check_deleted_rooms().await
    }

    async fn check_owed_messages(&self) {
        for site in &self.fleet.sites {
            site.expect_once("ops", &[text(&self.expected["owed"][site.name()])]).await;
        }
    }

    async fn check_webhooks(&self) {
        let [hub, ship] = &self.fleet.sites;
        for (webhook, status) in [("revoked", 401), ("shared", 200), ("own", 200)] {
            let request = format!("POST {}", text(&self.expected["webhooks"][webhook]));
            let response = http(hub.ports.http.addr(), &request, &[], "a new alert").await;
            assert_eq!(response.status, status, "{webhook}: {response:?}");
        }
        hub.expect_once("own", &["a new alert"]).await;
        ship.expect_once("ops", &["a new alert"]).await;
    }

    /// Both sites measure the link, and apply the budget that only the hub declares.
    async fn check_link(&self) {
        for site in &self.fleet.sites {
            site.wait_for_finding("status", "fast, at least").await;
            site.wait_for_finding("status", "of 20 MB today").await;
        }
    }

    async fn audit(&self) {
        let [hub, ship] = &self.fleet.sites;
        for (site, peer) in [(ship, "hub"), (hub, ship.domain)] {
            site.wait_for(&format!("peer check {peer}"), "✓ archives: this site has the same messages").await;
        }
    }

    /// The audit still covers the time before the upgrade, so it fetches a recorded message that the ship loses.
    async fn check_repair(&mut self) -> Result<()> {
        const LOST: &str = "before the audit, from base";
        let ship = &mut self.fleet.sites[SHIP];
        ship.stop().await;
        let log = ship.log("ops").await;
        let seq = &log.iter().find(|entry| entry["body"] == LOST).context("the fixture lacks the message")?["seq"];
        let delete =
            format!("DELETE FROM log WHERE seq = {seq} AND room = (SELECT id FROM room WHERE localpart = 'ops')");
        if let Some(path) = ship.store.strip_prefix("sqlite:") {
            rusqlite::Connection::open(path)?.execute(&delete, [])?;
        } else {
            Server::shared().sql(&url::Url::parse(&ship.store)?.path()[1..], &delete)?;
        }
        ensure!(ship.log("ops").await.iter().all(|entry| entry["body"] != LOST), "the message was not deleted");
        ship.start().await;
        self.audit().await;
        self.fleet.sites[SHIP].expect_once("ops", &[LOST]).await;
        Ok(())
    }

    /// The rooms whose FederatedRooms were deleted keep their messages, and send no new one to the ship.
    async fn check_deleted_rooms(&self) -> Result<()> {
        const NEW: &str = "after the upgrade";
        let [hub, ship] = &self.fleet.sites;
        let rooms = texts(&self.expected["deleted"]);
        let mut client = hub.login(USERS[HUB]).await?;
        // `ops` is still shared, and comes last. Its message and an audit give the others time to arrive.
        for room in rooms.iter().chain(&["ops"]) {
            client.join(&hub.room(room), USERS[HUB]).await?;
            client.send_groupchat(&hub.room(room), NEW).await?;
            hub.expect_once(room, &["before the audit, from base", "before the audit, from camp", NEW]).await;
        }
        ship.expect_once("ops", &[NEW]).await;
        self.audit().await;
        let mut shared = Vec::new();
        for room in rooms {
            if ship.log(room).await.iter().any(|entry| entry["body"] == NEW) {
                shared.push(room);
            }
        }
        ensure!(shared.is_empty(), "the hub still shares {shared:?}");
        Ok(())
    }

    async fn check_retraction(&self) -> Result<()> {
        for (site, name) in self.fleet.sites.iter().zip(USERS) {
            let archive = user::archive(&mut site.login(name).await?, &site.room("ops")).await?;
            let has = |body: &Value| archive.iter().any(|message| message[1] == *body);
            ensure!(has(&self.expected["owed"][site.name()]) && !has(&self.expected["retracted"]), "{archive:?}");
        }
        Ok(())
    }
}
