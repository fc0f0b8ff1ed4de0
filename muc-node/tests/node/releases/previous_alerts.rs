//! Upgrades two equal sites of release 0.5.0 one after the other, while they are paging.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use warren_test_postgres::Server;
use warren_testkit::direct::DirectClient;
use warren_testkit::direct::relayed::send_urgent;
use warren_testkit::node::binary;
use warren_testkit::poll::retry;
use warren_testkit::push::PushService;
use warren_testkit::site::Site;
use warren_xmpp::ns;

use crate::commands::alerts::{WEBHOOKS, alert, declare_token, list, notify};
use crate::equal_sites::company::{Company, EAST, ROOM, ROOM_FILE, WEST};
use crate::web::urgent_push::{allow_push_origin, subscribe_alice};

const URGENT_MESSAGE: &str = "@alice the fan has stopped";
/// The name under which [`expect_states`] has an urgent message.
const MESSAGE: &str = "message";

async fn previous_company(service: &PushService, is_postgres: bool) -> Result<Company> {
    let previous: &str = std::env::var("WARREN_PREVIOUS_BINARY").context("set WARREN_PREVIOUS_BINARY")?.leak();
    let mut company = Company::new().await;
    for index in [EAST, WEST] {
        company.declare_service(index, &[EAST, WEST]);
        let site = &mut company.fleet.sites[index];
        site.binary = previous;
        if is_postgres {
            site.store = Server::shared().database_url()?;
        }
        declare_token(site, "sre");
        site.write(ROOM_FILE, &format!("{ROOM}  {WEBHOOKS}\n"));
        allow_push_origin(site, &service.origin());
        site.start().await;
    }
    subscribe_alice(company.site(WEST), &service.subscription("alice").to_string()).await;
    Ok(company)
}

async fn upgrade(site: &mut Site) -> Result<()> {
    site.stop().await;
    site.binary = binary()?;
    site.start().await;
    Ok(())
}

async fn enter(site: &Site, name: &str) -> Result<DirectClient> {
    let mut client = site.login(name).await?;
    client.join(&site.room("ops"), name).await?;
    Ok(client)
}

async fn report(site: &Site, name: &str, status: &str) -> Result<()> {
    notify(site, "ops", &[alert(name, "critical", status)]).await
}

/// Reacts to the first message that contains `text`, and waits until the room has logged that.
async fn acknowledge(site: &Site, name: &str, text: &str) -> Result<()> {
    let log = site.log("ops").await;
    let message = log.iter().find(|entry| entry["body"].as_str().is_some_and(|body| body.contains(text)));
    let id = message.and_then(|message| message["id"].as_str()).with_context(|| format!("no message has {text}"))?;
    let reactions = format!("<reactions xmlns='{}' id='{id}'><reaction>✅</reaction></reactions>", ns::REACTIONS);
    let mut client = enter(site, name).await?;
    client
        .send(&format!("<message to='{}' type='groupchat' id='{id}-seen'>{reactions}</message>", site.room("ops")))
        .await?;
    site.wait_for("log ops --format json", &format!("{id}-seen")).await;
    client.close().await
}

/// Waits until the site lists exactly these names and states.
async fn expect_states(site: &Site, expected: &[(&str, &str)]) {
    retry(async || {
        let alerts = list(site, "ops").await?;
        let mut states: Vec<_> =
            alerts.iter().map(|it| (it["name"].as_str().unwrap_or(MESSAGE), it["state"].as_str().unwrap())).collect();
        states.sort_unstable();
        ensure!(states == expected, "{} lists {states:?} instead of {expected:?}", site.domain);
        Ok(())
    })
    .await;
}

async fn drain(service: &PushService) {
    while service.next_within(Duration::from_secs(1)).await.is_some() {}
}

async fn count_texts(site: &Site) -> usize {
    let log = site.log("ops").await;
    log.iter().filter(|entry| entry["nick"] == "Alertmanager" && entry["body"].is_string()).count()
}

async fn upgrade_while_paging(is_postgres: bool) -> Result<()> {
    let service = PushService::start().await;
    let mut company = previous_company(&service, is_postgres).await?;
    let [east, west, _] = &mut company.fleet.sites;
    let mut bob = enter(east, "bob").await?;
    bob.send_groupchat(&east.room("ops"), "connected").await?;
    west.wait_for("log ops", "connected").await;
    for name in ["Handled", "Brief", "Open", "Seen"] {
        report(east, name, "firing").await?;
    }
    notify(east, "ops", &[alert("Warning", "warning", "firing")]).await?;
    acknowledge(east, "alice", "Handled").await?;
    send_urgent(&mut bob, &east.room("ops"), URGENT_MESSAGE).await?;
    west.wait_for("log ops", URGENT_MESSAGE).await;
    bob.close().await?;
    drain(&service).await;

    // This site knows only the messages, and keeps paging for them.
    upgrade(west).await?;
    let page = service.next().await.payload;
    ensure!(page["urgent"] == true && page["count"] == 4, "{page}");
    expect_states(west, &[(MESSAGE, "paging"); 4]).await;

    report(east, "Brief", "resolved").await?;
    upgrade(east).await?;
    for site in [&*east, &*west] {
        expect_states(site, &[("Open", "paging"), ("Seen", "paging"), (MESSAGE, "paging")]).await;
    }
    let summaries = list(west, "ops").await?;
    let summaries: BTreeMap<_, _> = summaries.iter().map(|it| (it["name"].as_str(), &it["summary"])).collect();
    assert_eq!(summaries[&Some("Open")], "about Open");

    acknowledge(west, "bob", "Seen").await?;
    // The message needs the acknowledgement of the person whom it names.
    acknowledge(west, "alice", URGENT_MESSAGE).await?;
    for site in [&*east, &*west] {
        expect_states(site, &[("Open", "paging"), ("Seen", "acknowledged")]).await;
    }

    let texts = count_texts(east).await;
    report(east, "Open", "firing").await?;
    report(east, "Seen", "firing").await?;
    assert_eq!(count_texts(east).await, texts);
    report(east, "Open", "resolved").await?;
    expect_states(west, &[("Seen", "acknowledged")]).await;
    drain(&service).await;

    report(east, "Handled", "firing").await?;
    for site in [&*east, &*west] {
        expect_states(site, &[("Handled", "acknowledged"), ("Seen", "acknowledged")]).await;
    }
    while let Some(notification) = service.next_within(Duration::from_secs(1)).await {
        ensure!(notification.payload["urgent"] != true, "{}", notification.payload);
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the previous release's binary in WARREN_PREVIOUS_BINARY; run `make test-upgrade`"]
async fn open_alerts_keep_paging_and_acknowledged_ones_stay_quiet_on_sqlite() -> Result<()> {
    Box::pin(upgrade_while_paging(false)).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the previous release's binary in WARREN_PREVIOUS_BINARY; run `make test-upgrade`"]
async fn open_alerts_keep_paging_and_acknowledged_ones_stay_quiet_on_postgres() -> Result<()> {
    Box::pin(upgrade_while_paging(true)).await
}
