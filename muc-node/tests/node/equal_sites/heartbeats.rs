//! The sites page for one that has fallen silent, with the default timers.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use anyhow::ensure;
use tokio::time::sleep;
use warren_testkit::push::PushService;
use warren_testkit::site::Site;

use super::company::{ALL, Company, EAST, NORTH, ROOM, ROOM_FILE, WEST, others};
use crate::commands::alerts::{alert, declare_token, list, notify};
use crate::common::retry;
use crate::web::urgent_push::{allow_push_origin, subscribe_alice};

/// Two rounds of pulses, after which each site watches the others.
const INTRODUCTION: Duration = Duration::from_secs(6);
/// Longer than the silence that opens an alert.
const OBSERVATION: Duration = Duration::from_secs(25);

/// The heartbeat's `timeout` is in the manifest's notation.
async fn prepare(timeout: &str) -> Company {
    let company = Company::new().await;
    let webhook = format!(
        "{{name: alerts, nick: Alertmanager, tokenSecretRef: {{name: hooks, key: token}}, heartbeat: {{timeout: {timeout}}}}}"
    );
    for site in &company.fleet.sites {
        declare_token(site, "sre");
        site.write(ROOM_FILE, &format!("{ROOM}  webhooks: [{webhook}]\n"));
    }
    company
}

async fn beat(site: &Site) {
    retry(async || notify(site, "ops", &[alert("Watchdog", "none", "firing")]).await).await;
}

async fn start(company: &mut Company) {
    for site in &mut company.fleet.sites {
        site.start().await;
        beat(site).await;
    }
    sleep(INTRODUCTION).await;
}

/// Waits until each of the sites lists only an alert that names `subject` and `cause`, and has the same id.
async fn expect_alert(company: &Company, sites: &[usize], subject: usize, cause: &str) {
    let subject = company.site(subject).name();
    let mut ids = BTreeSet::new();
    for site in sites {
        let rows = retry(async || {
            let rows = list(company.site(*site), "ops").await?;
            ensure!(!rows.is_empty(), "site {site} has no alert");
            Ok(rows)
        })
        .await;
        let [row] = &rows[..] else { panic!("{rows:?}") };
        let name = row["name"].as_str().unwrap();
        assert!(name.starts_with(subject) && row.to_string().contains(cause) && row["state"] == "paging", "{row}");
        ids.insert(row["id"].to_string());
    }
    assert_eq!(ids.len(), 1, "{ids:?}");
}

async fn expect_end(company: &Company) {
    for site in &company.fleet.sites {
        retry(async || {
            let rows = list(site, "ops").await?;
            ensure!(rows.is_empty(), "{} has {rows:?}", site.domain);
            Ok(())
        })
        .await;
    }
}

/// The first lines of the messages that have opened alerts, on any site. Two watchers can each post the same one.
async fn announced(company: &Company) -> BTreeSet<String> {
    let mut lines = BTreeSet::new();
    for site in &company.fleet.sites {
        let log = site.log("ops").await;
        let first_lines = log.iter().filter_map(|entry| entry["body"].as_str()?.lines().next());
        lines.extend(first_lines.filter(|line| line.starts_with("[FIRING")).map(str::to_owned));
    }
    lines
}

#[tokio::test]
async fn stopped_alertmanager_opens_one_alert_until_its_heartbeat_returns() {
    const SUBJECT: &str = "ops@rooms.north.lit/alerts";
    let mut company = prepare("10s").await;
    for site in &mut company.fleet.sites {
        site.start().await;
    }
    let north = company.site(NORTH);
    let status = north.wait_for("status", SUBJECT).await;
    assert!(status.contains("NoHeartbeat"), "{status}");
    beat(north).await;
    assert!(north.log("ops").await.iter().all(|entry| !entry.to_string().contains("Watchdog")));
    expect_alert(&company, &ALL, NORTH, "no longer receives Watchdog").await;
    let keep_beating = async {
        loop {
            beat(north).await;
            sleep(Duration::from_secs(1)).await;
        }
    };
    let recover = async {
        expect_end(&company).await;
        north.wait_until("status", |status| !status.contains(SUBJECT)).await;
    };
    tokio::select! { () = keep_beating => {}, () = recover => {} }
    assert_eq!(announced(&company).await.len(), 1);
}

mod system {
    use tokio::task::spawn_blocking;
    use warren_test_postgres::{Durability, Server};
    use warren_testkit::peers::{Mode, Proxy};

    use super::*;

    const REQUIRED: Duration = Duration::from_mins(1);

    #[tokio::test]
    async fn lost_site_pages_within_a_minute_and_its_alert_ends_with_its_heartbeat() {
        let mut company = prepare("10m").await;
        let service = PushService::start().await;
        allow_push_origin(company.site(WEST), &service.origin());
        start(&mut company).await;
        subscribe_alice(company.site(WEST), &service.subscription("alice").to_string()).await;

        for other in others(EAST) {
            company.silence(EAST, other);
        }
        let lost = Instant::now();
        company.fleet.sites[EAST].kill().await;
        let page = service.next_within(REQUIRED).await.expect("a page");
        println!("paged {:?} after the loss", lost.elapsed());
        assert!(page.payload.to_string().contains("east is silent"), "{}", page.payload);
        expect_alert(&company, &others(EAST), EAST, "does not respond").await;

        company.rebuild(EAST).await;
        beat(company.site(EAST)).await;
        expect_end(&company).await;
        assert_eq!(announced(&company).await.len(), 1);
    }

    /// The other sites are joined through the first one.
    async fn fail_database(mode: Mode) {
        let server = spawn_blocking(|| Server::start(Durability::Memory)).await.unwrap().unwrap();
        let proxy = Proxy::start(server.addr()).unwrap();
        let mut company = prepare("10m").await;
        let url = server.database_url().unwrap();
        company.fleet.sites[EAST].store =
            url.replace(&format!(":{}", server.addr().port()), &format!(":{}", proxy.port()));
        start(&mut company).await;

        proxy.set(mode);
        let failed = Instant::now();
        expect_alert(&company, &others(EAST), EAST, "does not respond").await;
        println!("alerted {:?} after the failure", failed.elapsed());
        assert!(failed.elapsed() < REQUIRED);
        sleep(OBSERVATION).await;
        proxy.set(Mode::Pass);
        beat(company.site(EAST)).await;
        expect_end(&company).await;
        sleep(OBSERVATION).await;
        assert_eq!(announced(&company).await.len(), 1);
    }

    #[tokio::test]
    async fn database_that_refuses_connections_opens_one_alert() {
        fail_database(Mode::Refuse).await;
    }

    #[tokio::test]
    async fn database_that_hangs_opens_one_alert() {
        fail_database(Mode::Stall).await;
    }

    #[tokio::test]
    async fn rolling_update_with_a_slow_restart_opens_nothing() {
        let mut company = prepare("10m").await;
        start(&mut company).await;
        for site in ALL {
            company.fleet.sites[site].stop().await;
            if site == EAST {
                sleep(OBSERVATION).await;
            }
            company.fleet.sites[site].start().await;
        }
        sleep(OBSERVATION).await;
        assert_eq!(announced(&company).await, BTreeSet::new());
    }

    #[tokio::test]
    async fn one_cut_link_opens_nothing_and_a_second_one_opens_one_alert_on_each_side() {
        let mut company = prepare("10m").await;
        start(&mut company).await;
        company.silence(EAST, WEST);
        sleep(OBSERVATION).await;
        assert_eq!(announced(&company).await, BTreeSet::new());

        company.silence(EAST, NORTH);
        expect_alert(&company, &[EAST], EAST, "reaches no other site").await;
        expect_alert(&company, &others(EAST), EAST, "does not respond").await;
        for other in others(EAST) {
            company.fleet.heal(EAST, other);
        }
        expect_end(&company).await;
        assert_eq!(announced(&company).await.len(), 2);
    }
}
