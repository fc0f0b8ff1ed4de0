//! The recoveries that need PostgreSQL, or that measure time.

use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use warren_test_postgres::Server;
use warren_testkit::direct::DirectClient;
use warren_testkit::node::binary;
use warren_testkit::peers::Throttle;
use warren_testkit::site::{Fleet, HUB, SHAREABLE};
use warren_xmpp::ns;

use super::super::{DOMAINS, RECOVER, SAVE, SHIP, declare_identity, follow};
use super::{archive, check_file, declare_recovery, result, share_file};
use crate::common::LONG_TIMEOUT;

const LINK_BYTES_PER_SECOND: u32 = 9600 / 8;
const MAX_CHAT_DELAY: Duration = Duration::from_secs(8);

/// Returns the id of the message.
async fn write(client: &mut DirectClient, room: &str, body: &str) -> Result<String> {
    client.send_groupchat(room, body).await?;
    let echo = client.expect_body(body).await?;
    Ok(echo.get_child("stanza-id", ns::SID).and_then(|id| id.attr("id")).context("no id")?.to_owned())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn hub_with_two_nodes_recovers_several_pages_of_rooms() -> Result<()> {
    let rooms: Vec<_> = (0..34).map(|n| format!("deck{n}")).collect();
    let mut fleet = Fleet::new(DOMAINS).await;
    for room in &rooms {
        fleet.sites[HUB].declare_room(room, SHAREABLE);
    }
    fleet.sites[SHIP].store = Server::shared().database_url()?;
    fleet.start().await;
    fleet.pair(HUB, SHIP, &format!("--rooms {}", rooms.join(","))).await;
    let [hub, ship] = &mut fleet.sites;
    ship.wait_for("peer check hub", "34 joined").await;
    let mut alice = hub.login("alice").await?;
    let written = || rooms.iter().step_by(3);
    for room in written() {
        alice.join(&hub.room(room), "Alice").await?;
        write(&mut alice, &hub.room(room), "before from hq").await?;
        ship.expect_once(room, &["before from hq"]).await;
    }
    follow(hub, SAVE).await;
    declare_identity(hub);
    declare_recovery(hub);
    hub.kill().await;
    ship.stop().await;
    hub.store = Server::shared().database_url()?;
    hub.start().await;
    hub.add_node(binary()?).await;
    hub.wait_for_finding("status", "RecoveryRunning").await;
    ship.start().await;

    let recovery = result(hub, "Complete").await?;
    assert_eq!(recovery["sources"][0]["roomsDone"], rooms.len(), "{recovery}");
    for room in written() {
        assert_eq!(archive(hub, room).await?, archive(ship, room).await?, "{room}");
    }

    // A request by command reaches the other node through the store, and outlives the first node.
    follow(hub, RECOVER).await;
    hub.start().await;
    let again = result(hub, "Complete").await?;
    assert_ne!(again["id"], recovery["id"]);
    assert_eq!(again["sources"][0]["messages"], 0, "{again}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn ship_recovers_behind_live_chat_on_a_slow_link_without_removed_messages() -> Result<()> {
    let mut fleet = Fleet::new(DOMAINS).await;
    let owner = "affiliations: {entries: [{jid: alice@hq.example, affiliation: Owner}]}";
    fleet.sites[HUB].declare_room("ops", &format!("{owner}, {SHAREABLE}"));
    fleet.sites[SHIP].declare_accounts(&["alice", "bob"]);
    fleet.start().await;
    fleet.pair(HUB, SHIP, "--rooms ops --profile Slow").await;
    let [hub, ship] = &mut fleet.sites;
    ship.wait_until_shared().await;
    let [own_file, _] = share_file(ship, hub).await?;
    let [_, other_file] = share_file(hub, ship).await?;
    let mut ashore = hub.enter(&hub.room("ops")).await?;
    let mut aboard = ship.enter(&ship.room("ops")).await?;
    for n in 0..20 {
        write(&mut ashore, &hub.room("ops"), &format!("{n} from hq")).await?;
        aboard.expect_body(&format!("{n} from hq")).await?;
        write(&mut aboard, &ship.room("ops"), &format!("{n} from ship")).await?;
        ashore.expect_body(&format!("{n} from ship")).await?;
    }

    let plans = ship.room("plans");
    aboard.join(&plans, "Alice").await?;
    aboard
        .send(&format!("<message to='alice@hq.example'><x xmlns='jabber:x:conference' jid='{plans}'/></message>"))
        .await?;
    write(&mut aboard, &plans, "plan from ship").await?;
    hub.expect_once("plans%rooms.ship.example", &["plan from ship"]).await;

    let id = write(&mut aboard, &ship.room("ops"), "unwanted insult").await?;
    let mut bob = ship.login("bob").await?;
    bob.join(&ship.room("ops"), "Bob").await?;
    write(&mut bob, &ship.room("ops"), "unwanted secret").await?;
    ashore.expect_body("unwanted secret").await?;
    let request = format!("<moderate xmlns='{}' id='{id}'><retract xmlns='{}'/></moderate>", ns::MODERATE, ns::RETRACT);
    ashore.iq("set", Some(&hub.room("ops")), &request).await?;
    ship.ok("erase bob@ship.example --yes").await;
    ship.wait_for("erase bob@ship.example", "Confirmed by: rooms.hq.example").await;
    let before = [archive(ship, "ops").await?, archive(ship, "plans").await?];
    assert_eq!(before.each_ref().map(Vec::len), [40, 1]);

    follow(ship, SAVE).await;
    declare_identity(ship);
    let link = &fleet.links[&(SHIP, HUB)];
    link.throttle(Throttle::new(LINK_BYTES_PER_SECOND), Throttle::new(LINK_BYTES_PER_SECOND));
    link.latency(Duration::from_millis(300), Duration::from_millis(300));
    ship.lose_store().await;
    ship.wait_for_finding("peers", "Joined").await;
    let mut aboard = ship.enter(&ship.room("ops")).await?;
    follow(ship, RECOVER).await;
    let started = Instant::now();
    let mut delays = Vec::new();
    while !ship.run("status -o json").await.out.contains("\"ended\"") {
        assert!(started.elapsed() < LONG_TIMEOUT, "{}", ship.run("status").await.out);
        let sent = Instant::now();
        let [question, answer] = ["question", "answer"].map(|word| format!("{word} {}", delays.len()));
        write(&mut ashore, &hub.room("ops"), &question).await?;
        write(&mut aboard, &ship.room("ops"), &answer).await?;
        aboard.expect_body(&question).await?;
        ashore.expect_body(&answer).await?;
        delays.push(sent.elapsed());
        tokio::time::sleep(Duration::from_secs(1)).await;
    }
    eprintln!("recovered in {:.1?}; delays of live chat: {delays:.1?}", started.elapsed());
    assert!(delays.len() > 1 && delays.iter().all(|delay| *delay < MAX_CHAT_DELAY));

    result(ship, "Complete").await?;
    assert_eq!([archive(ship, "ops").await?, archive(ship, "plans").await?], before);
    check_file(ship, &own_file).await?;
    check_file(ship, &other_file).await?;
    let export = ship.ok(&format!("export {}", ship.room("ops"))).await;
    assert!(!export.contains("unwanted") && !export.contains("bob@"), "{export}");
    aboard.join(&plans, "Alice").await?;
    write(&mut aboard, &plans, "next plan").await?;
    hub.expect_once("plans%rooms.ship.example", &["plan from ship", "next plan"]).await;
    Ok(())
}
