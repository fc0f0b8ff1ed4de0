//! What administrators see of a room's alerts: in `alerts`, the metrics, `status`, `log`, `export` and `erase`.

use anyhow::{Result, ensure};
use serde_json::{Value, json};
use warren_testkit::direct::relayed::send_urgent;
use warren_testkit::poll::retry;
use warren_testkit::site::Site;

const TOKEN: &str = "webhook-token-0123456789";
const DOMAIN: &str = "east.fleet.example";

/// The entry of a room's spec for the webhook that [`notify`] calls. It needs [`declare_token`].
pub const WEBHOOKS: &str = "webhooks: [{name: alerts, nick: Alertmanager, tokenSecretRef: {name: hooks, key: token}, urgentSeverities: [critical]}]";

pub fn declare_token(site: &Site, namespace: &str) {
    let metadata = json!({"name": "hooks", "namespace": namespace});
    let secret = json!({"apiVersion": "v1", "kind": "Secret", "metadata": metadata, "stringData": {"token": TOKEN}});
    site.write("hooks.yaml", &secret.to_string());
}

fn declare_room(site: &Site, room: &str, spec: &str) {
    declare_token(site, "default");
    site.declare_room(room, &format!("{WEBHOOKS}, {spec}"));
}

/// An alert in Alertmanager's format.
pub fn alert(name: &str, severity: &str, status: &str) -> Value {
    json!({
        "status": status,
        "labels": {"alertname": name, "severity": severity},
        "annotations": {"summary": format!("about {name}")},
        "fingerprint": name,
        "startsAt": "2026-01-01T00:00:00Z",
        "endsAt": if status == "resolved" { "2026-01-01T01:00:00Z" } else { "0001-01-01T00:00:00Z" },
    })
}

async fn post(site: &Site, room: &str, body: &Value) -> Result<u16> {
    let path = format!("/hooks/{room}/alerts/{TOKEN}");
    let headers = [("Content-Type", "application/json")];
    Ok(site.request("POST", &path, &headers, body.to_string().as_bytes()).await?.status)
}

/// Posts a notification of the group that is named after its first alert.
pub async fn notify(site: &Site, room: &str, alerts: &[Value]) -> Result<()> {
    let mut notification =
        json!({"version": "4", "status": alerts[0]["status"], "groupKey": alerts[0]["fingerprint"], "alerts": alerts});
    if let [only] = alerts {
        notification["commonLabels"] = only["labels"].clone();
    }
    let status = post(site, room, &notification).await?;
    ensure!(status == 200, "the webhook responds with {status}");
    Ok(())
}

pub async fn list(site: &Site, room: &str) -> Result<Vec<Value>> {
    Ok(serde_json::from_str(&site.ok(&format!("alerts {room} -o json")).await)?)
}

/// Waits until the node's gauges have these numbers of paging, acknowledged and quiet alerts.
async fn expect_gauges(site: &Site, expected: [u64; 3]) {
    retry(async || {
        for (state, expected) in ["paging", "acknowledged", "quiet"].into_iter().zip(expected) {
            let count = site.node().metric(&format!("warren_open_alerts{{state=\"{state}\"}}")).await?;
            ensure!(count == expected, "{count} alerts are {state}");
        }
        Ok(())
    })
    .await;
}

async fn start_with_rooms(rooms: &[&str], spec: &str) -> Site {
    let mut site = Site::new(DOMAIN).await;
    for room in rooms {
        declare_room(&site, room, spec);
    }
    site.start().await;
    site
}

#[tokio::test]
async fn command_and_gauges_follow_the_alerts_of_all_rooms() -> Result<()> {
    let mut site = start_with_rooms(&["ops", "web"], "").await;
    assert!(site.run("alerts").await.err.contains("there are no open alerts"));
    site.assert_fails("alerts nowhere", "nowhere").await;
    expect_gauges(&site, [0, 0, 0]).await;

    notify(&site, "ops", &[alert("DiskFull", "critical", "firing")]).await?;
    notify(&site, "ops", &[alert("Down", "critical", "firing")]).await?;
    notify(&site, "web", &[alert("Slow", "warning", "firing")]).await?;
    let listed = list(&site, "ops").await?;
    let disk = listed.iter().find(|alert| alert["name"] == "DiskFull").unwrap();
    assert_eq!((listed.len(), &disk["start"], &disk["critical"]), (2, &json!("2026-01-01T00:00:00Z"), &json!(true)));
    let mut alice = site.login("alice").await?;
    alice.join(&site.room("ops"), "Alice").await?;
    alice.mark_alert(&site.room("ops"), "acknowledged", disk["id"].as_str().unwrap()).await?;
    expect_gauges(&site, [1, 1, 1]).await;
    drop(alice);

    site.start().await;
    let table = site.wait_until("alerts", |table| table.lines().count() == 4).await;
    let cells = table.lines().skip(1).map(|line| line.split_whitespace().collect::<Vec<_>>());
    let rows: Vec<_> = cells.map(|cells| [cells[0], cells[1], cells[5], cells[6]].join(" ")).collect();
    let [ops, web] = ["ops", "web"].map(|room| site.room(room));
    let expected = [
        format!("{ops} paging - Down:"),
        format!("{ops} acknowledged Alice DiskFull:"),
        format!("{web} quiet - Slow:"),
    ];
    assert_eq!(rows, expected, "{table}");

    notify(&site, "ops", &[alert("Down", "critical", "resolved")]).await?;
    expect_gauges(&site, [0, 1, 1]).await;
    Ok(())
}

#[tokio::test]
async fn list_has_every_alert_of_a_storm_once() -> Result<()> {
    let site = start_with_rooms(&["ops"], "").await;
    let storm: Vec<_> = (0..450).map(|n| alert(&format!("Host{n:03}"), "critical", "firing")).collect();
    notify(&site, "ops", &storm).await?;
    let mut names: Vec<_> = list(&site, "").await?.iter().map(|alert| alert["name"].to_string()).collect();
    names.sort();
    assert_eq!(names, storm.iter().map(|alert| alert["fingerprint"].to_string()).collect::<Vec<_>>());
    Ok(())
}

#[tokio::test]
async fn log_shows_hidden_entries_and_marks_which_no_search_finds() -> Result<()> {
    let site = start_with_rooms(&["ops"], "").await;
    let storm: Vec<_> = (0..50).map(|n| alert(&format!("Host{n:02}"), "critical", "firing")).collect();
    notify(&site, "ops", &storm).await?;
    let id = list(&site, "ops").await?[0]["id"].as_str().unwrap().to_owned();
    let mut alice = site.enter(&site.room("ops")).await?;
    alice.mark_alert(&site.room("ops"), "closed", &id).await?;
    site.wait_for("log ops", &format!(" closed={id} ")).await;

    let log = site.log("ops").await;
    let reports: Vec<_> = log.iter().filter(|entry| entry["firing"].is_u64()).collect();
    assert_eq!(reports.iter().filter_map(|entry| entry["firing"].as_u64()).sum::<u64>(), 50);
    assert!(reports.len() > 1 && reports.iter().filter(|entry| entry["body"].is_string()).count() == 1, "{reports:?}");
    assert_eq!(site.ok("log ops --search FIRING").await.lines().count(), 1);
    let export = site.ok(&format!("export {}", site.room("ops"))).await;
    assert!(storm.iter().all(|alert| export.contains(alert["fingerprint"].as_str().unwrap())), "{export}");
    Ok(())
}

/// The number of the store's alert records that contain `text`.
fn count_records(site: &Site, text: &str) -> Result<u32> {
    let query = "SELECT count(*) FROM room_record WHERE key LIKE 'alert%' AND instr(body, CAST(?1 AS BLOB)) > 0";
    Ok(rusqlite::Connection::open(site.path("rooms.db"))?.query_row(query, [text], |row| row.get(0))?)
}

#[tokio::test]
async fn erasure_removes_a_user_from_the_alerts_and_keeps_their_acknowledgement() -> Result<()> {
    for is_offline in [false, true] {
        let mut site = start_with_rooms(&["ops"], "").await;
        let room = site.room("ops");
        notify(&site, "ops", &[alert("DiskFull", "critical", "firing")]).await?;
        let mut alice = site.login("alice").await?;
        alice.join(&room, "Liddell").await?;
        alice.mark_alert(&room, "acknowledged", list(&site, "ops").await?[0]["id"].as_str().unwrap()).await?;
        send_urgent(&mut alice, &room, "the fan has stopped").await?;
        site.wait_for("alerts ops", "Urgent message from Liddell").await;
        alice.close().await?;
        assert_eq!((count_records(&site, "alice@")?, count_records(&site, "Liddell")?), (1, 2));

        if is_offline {
            site.stop().await;
        }
        site.ok(&format!("erase alice@{DOMAIN} --yes")).await;
        assert_eq!((count_records(&site, "alice@")?, count_records(&site, "Liddell")?), (0, 0));
        site.start().await;
        let [alert] = &list(&site, "ops").await?[..] else { panic!("only the webhook's alert remains") };
        assert_eq!((&alert["state"], &alert["acknowledgedBy"]), (&json!("acknowledged"), &json!([""])));
    }
    Ok(())
}

#[tokio::test]
async fn restored_backup_has_the_open_alerts() -> Result<()> {
    let mut site = start_with_rooms(&["ops"], "").await;
    notify(&site, "ops", &[alert("DiskFull", "critical", "firing")]).await?;
    let before = list(&site, "ops").await?;
    site.back_up().await;
    site.lose_store().await;
    site.wait_for("alerts", "DiskFull").await;
    assert_eq!(list(&site, "").await?, before);
    Ok(())
}

#[tokio::test]
async fn status_names_a_webhook_whose_post_was_refused() -> Result<()> {
    let site = start_with_rooms(&["ops"], "").await;
    assert_eq!(post(&site, "ops", &json!({})).await?, 400);
    let status = site.wait_for("status", "WebhookRefused").await;
    assert!(status.contains(&format!("{}/alerts", site.room("ops"))), "{status}");
    Ok(())
}

#[tokio::test]
async fn retention_keeps_the_message_of_an_alert_until_its_end() -> Result<()> {
    let mut site = start_with_rooms(&["ops"], "archive: {maxMessages: 2}").await;
    drop(site.say("before").await);
    // An alert also holds the entry that precedes its own.
    let author = site.say("last").await;
    notify(&site, "ops", &[alert("DiskFull", "critical", "firing")]).await?;
    drop(author);
    for text in ["one", "two", "three"] {
        drop(site.say(text).await);
    }
    // The first pass after a start comes sooner than the others.
    site.start().await;
    // Retention spares the output that the last run had not confirmed, until a client connects.
    drop(site.say("four").await);
    let log = site.wait_until("log ops", |log| !log.contains("before")).await;
    assert!(log.contains("[FIRING:1]"), "{log}");

    notify(&site, "ops", &[alert("DiskFull", "critical", "resolved")]).await?;
    site.start().await;
    site.wait_until("log ops", |log| !log.contains("[FIRING:1]")).await;
    Ok(())
}

mod system {
    use warren_test_postgres::Server;

    use super::*;

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn one_node_lists_the_alerts_of_all_nodes() -> Result<()> {
        let mut site = Site::new(DOMAIN).await;
        site.store = Server::shared().database_url()?;
        let rooms: Vec<_> = (0..16).map(|n| format!("team-{n}")).collect();
        for room in &rooms {
            declare_room(&site, room, "");
        }
        site.start().await;
        site.add_node(site.binary).await;
        for room in &rooms {
            notify(&site, room, &[alert("DiskFull", "critical", "firing")]).await?;
        }
        site.wait_for("rooms", "node-2").await;
        site.wait_until("alerts", |table| table.matches("DiskFull:").count() == rooms.len()).await;
        Ok(())
    }
}
