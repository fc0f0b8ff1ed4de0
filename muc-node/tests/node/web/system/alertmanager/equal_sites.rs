//! What three equal sites list, and what their shared phone gets. Most tests wait a minute for a reminder.

use std::time::Duration;

use serde_json::Value;
use tokio::time::sleep;
use warren_testkit::real::alertmanager::{Alertmanager, firing, resolved};

use super::on_call::{NO_ALERTS, OnCall};
use crate::common::eventually;
use crate::equal_sites::company::{ALL, EAST, NORTH, WEST};

const MAX_PAGES_IN_A_STORM: usize = 10;

async fn report(servers: &[Alertmanager], alerts: &[Value]) {
    for server in servers {
        server.report(alerts).await.unwrap();
    }
}

/// Returns the alert, for its resolution.
async fn fire(servers: &[Alertmanager], name: &str) -> Value {
    let alert = firing(name, "critical");
    report(servers, std::slice::from_ref(&alert)).await;
    alert
}

/// Fires this many critical groups at once, behind as many groups of warnings. Returns the alerts.
async fn storm(on_call: &mut OnCall, servers: &[Alertmanager], groups: usize) -> Vec<Value> {
    let mut alerts = Vec::new();
    let mut expected = Vec::new();
    for (severity, state) in [("warning", "quiet"), ("critical", "paging")] {
        for group in 0..groups {
            let name = format!("{severity}{group}");
            alerts.push(firing(&name, severity));
            expected.push((name, state));
        }
    }
    report(servers, &alerts).await;
    on_call.expect_lists(&expected).await;
    let mut pages = Vec::new();
    let mut covered = 0;
    while covered < groups {
        let page = on_call.next_page().await;
        assert!(page.title.contains("critical"), "{page:?}");
        covered += page.count();
        pages.push(page);
        assert!(pages.len() <= MAX_PAGES_IN_A_STORM, "{pages:#?}");
    }
    alerts
}

#[tokio::test]
async fn short_storm_is_listed_on_every_site_and_pages() {
    let mut on_call = OnCall::start().await;
    let servers = [on_call.start_alertmanager(WEST, "2s").await];
    let alerts = storm(&mut on_call, &servers, 100).await;
    report(&servers, &alerts.iter().map(resolved).collect::<Vec<_>>()).await;
    on_call.expect_lists(NO_ALERTS).await;
}

#[tokio::test]
async fn storm_from_a_pair_ends_after_the_loss_of_a_replica() {
    let mut on_call = OnCall::start().await;
    let pair = Alertmanager::start_pair(&on_call.config(&[WEST], "5s")).await.unwrap();
    let alerts = storm(&mut on_call, &pair, 1000).await;

    let [lost, survivor] = pair;
    drop(lost);
    survivor.report(&alerts.iter().map(resolved).collect::<Vec<_>>()).await.unwrap();
    on_call.expect_lists(NO_ALERTS).await;
    on_call.clear_phone().await;
    on_call.expect_no_reminders(&survivor).await;
    on_call.expect_clean_status().await;
}

#[tokio::test]
async fn alert_from_two_replicas_on_two_sites_needs_one_acknowledgement() {
    let mut on_call = OnCall::start().await;
    // Replicas that cannot reach each other both send every notification.
    let config = on_call.config(&[EAST, WEST], "1s");
    let replicas = [Alertmanager::start(&config).await.unwrap(), Alertmanager::start(&config).await.unwrap()];
    let alert = fire(&replicas, "DiskFull").await;
    eventually("each row names both sites", async || {
        on_call.expect_lists(&[("DiskFull", "paging")]).await.iter().all(|row| row.sites.len() == 2)
    })
    .await;
    on_call.expect_page("DiskFull").await;

    on_call.mark(NORTH, "acknowledged", "DiskFull").await;
    on_call.expect_lists(&[("DiskFull", "acknowledged")]).await;
    on_call.expect_no_reminders(&replicas[0]).await;
    report(&replicas, &[resolved(&alert)]).await;
    on_call.expect_lists(&[("Canary", "paging")]).await;
}

#[tokio::test]
async fn flapping_alert_pages_each_time_and_ends_whatever_its_start() {
    let mut on_call = OnCall::start().await;
    let servers = [on_call.start_alertmanager(EAST, "2s").await];
    for site in ALL {
        let alert = fire(&servers, "Flapping").await;
        // The acknowledgement of the last occurrence does not cover this one.
        on_call.expect_lists(&[("Flapping", "paging")]).await;
        on_call.expect_page("Flapping").await;
        on_call.mark(site, "acknowledged", "Flapping").await;
        on_call.expect_lists(&[("Flapping", "acknowledged")]).await;
        report(&servers, &[resolved(&alert)]).await;
        on_call.expect_lists(NO_ALERTS).await;
    }

    let first = fire(&servers, "Flapping").await;
    on_call.expect_page("Flapping").await;
    // Alertmanager reports no flap within one interval, so the resolution has a start that the sites have never seen.
    report(&servers, &[resolved(&first)]).await;
    sleep(Duration::from_millis(10)).await;
    let second = fire(&servers, "Flapping").await;
    on_call.expect_lists(&[("Flapping", "paging")]).await;
    report(&servers, &[resolved(&second)]).await;
    on_call.expect_lists(NO_ALERTS).await;
    on_call.clear_phone().await;
    on_call.expect_no_reminders(&servers[0]).await;
}

#[tokio::test]
async fn silenced_alert_ends_with_the_next_notification_of_its_group_or_is_closed() {
    let mut on_call = OnCall::start().await;
    let alertmanager = on_call.start_alertmanager(EAST, "1s").await;
    let [silenced, other] = ["db1", "db2"].map(|instance| {
        let mut alert = firing("DiskFull", "critical");
        alert["labels"]["instance"] = instance.into();
        alert["annotations"]["summary"] = format!("The disk of {instance} is full").into();
        [alert]
    });
    alertmanager.report(&silenced).await.unwrap();
    on_call.expect_page("db1").await;
    alertmanager.silence("instance", "db1").await.unwrap();
    alertmanager.report(&other).await.unwrap();
    on_call.expect_page("db2").await;
    let rows = on_call.expect_lists(&[("DiskFull", "paging")]).await;
    assert!(rows.iter().all(|row| row.summary.contains("db2")), "{rows:?}");

    // Alertmanager now has nothing to say about the group, so only a person can end the pages.
    alertmanager.silence("instance", "db2").await.unwrap();
    alertmanager.report(&[resolved(&other[0])]).await.unwrap();
    let reminder = on_call.expect_page("db2").await;
    assert!(reminder.is_reminder(), "{reminder:?}");
    on_call.mark(NORTH, "closed", "DiskFull").await;
    on_call.expect_lists(NO_ALERTS).await;
}

#[tokio::test]
async fn rebuilt_site_recovers_its_alerts_and_its_resolutions_end_them_everywhere() {
    let mut on_call = OnCall::start().await;
    let servers = [on_call.start_alertmanager(EAST, "1s").await];
    let early = fire(&servers, "EndsInTheOutage").await;
    on_call.expect_page("EndsInTheOutage").await;
    let late = fire(&servers, "EndsAfterwards").await;
    on_call.expect_page("EndsAfterwards").await;
    fire(&servers, "Stays").await;
    on_call.expect_page("Stays").await;

    on_call.company.lose(EAST).await;
    // Alertmanager repeats this post, so it can reach the empty site before the room has its archive back.
    report(&servers, &[resolved(&early)]).await;
    on_call.mark(WEST, "acknowledged", "Stays").await;
    let expected = [("Stays", "acknowledged"), ("EndsAfterwards", "paging"), ("EndsInTheOutage", "paging")];
    on_call.expect_list(NORTH, &expected).await;

    on_call.company.rebuild(EAST).await;
    on_call.expect_lists(&expected[..2]).await;
    report(&servers, &[resolved(&late)]).await;
    on_call.expect_lists(&expected[..1]).await;
    on_call.clear_phone().await;
    on_call.expect_no_reminders(&servers[0]).await;
    on_call.expect_clean_status().await;
}
