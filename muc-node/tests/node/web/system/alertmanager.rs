//! A real Alertmanager posts to a webhook, with its own format and with Slack's.

mod equal_sites;
mod on_call;

use serde_json::{Value, json};
use warren_testkit::real::alertmanager::{Alertmanager, firing, resolved};

use crate::common::retry;
use crate::web::alerts::URGENT;
use crate::web::site::{ROOM, TOKEN, WebSite};

/// Groups alerts by their name. `SlowQueries` goes to the Slack receiver, and all others to the webhook receiver.
async fn start_alertmanager(site: &WebSite, group_interval: &str) -> Alertmanager {
    let hook = format!("http://{}/hooks/ops/alerts", site.addr);
    let webhook = json!({"url": hook, "http_config": {"authorization": {"credentials": TOKEN}}});
    let slack = json!({
        "api_url": format!("{hook}/{TOKEN}"),
        "channel": "#ops",
        "text": "{{ range .Alerts }}{{ .Labels.instance }}\n{{ .Annotations.summary }}\n{{ end }}",
    });
    let config = json!({
        "route": {
            "receiver": "webhook", "group_by": ["alertname"], "group_wait": "0s", "group_interval": group_interval,
            "routes": [{"receiver": "slack", "matchers": ["alertname=SlowQueries"]}],
        },
        "receivers": [
            {"name": "webhook", "webhook_configs": [webhook]},
            {"name": "slack", "slack_configs": [slack]},
        ],
    });
    Alertmanager::start(&config).await.unwrap()
}

/// An alert without a severity, and with a link as long as Prometheus makes them.
fn alert(name: &str, instance: usize) -> Value {
    let mut alert = firing(name, "");
    alert["labels"] = json!({"alertname": name, "instance": format!("db{instance}")});
    alert["annotations"] = json!({"summary": "Only 2 % are free"});
    alert["generatorURL"] = format!("https://prometheus.example.test/graph?g0.expr={}", "x".repeat(1000)).into();
    alert
}

fn group_of_a_thousand(name: &str) -> Vec<Value> {
    (0..1000).map(|instance| alert(name, instance)).collect()
}

#[tokio::test]
async fn alerts_fire_and_resolve_in_the_room() {
    let site = WebSite::on_loopback("").await;
    let mut ann = site.occupant().await;
    let alertmanager = start_alertmanager(&site, "1s").await;
    let disk = [alert("DiskFull", 1)];
    alertmanager.report(&disk).await.unwrap();
    ann.skip_to("[FIRING:1] DiskFull (instance=db1)\n- Only 2 % are free").await;
    alertmanager.report(&[resolved(&disk[0])]).await.unwrap();
    ann.skip_to("[RESOLVED] DiskFull").await;
    alertmanager.report(&[alert("SlowQueries", 1)]).await.unwrap();
    ann.skip_to("[FIRING:1] SlowQueries").await;
    site.node().wait_for_log("use webhook_configs").await;
}

#[tokio::test]
async fn critical_alert_pages_once_and_resolves_while_its_group_keeps_firing() {
    let site = WebSite::on_loopback("").await;
    let mut ann = site.occupant().await;
    let alertmanager = start_alertmanager(&site, "1s").await;
    // Alertmanager chooses the start, and must keep it until the alert has resolved.
    let critical = json!({
        "labels": {"alertname": "DiskFull", "severity": "Critical"},
        "annotations": {"warren_text": "Free some space"},
    });
    alertmanager.report(std::slice::from_ref(&critical)).await.unwrap();
    let page = ann.skip_to("- Free some space").await;
    assert!(page.contains(URGENT), "{page}");

    alertmanager.report(&[critical.clone(), alert("DiskFull", 1)]).await.unwrap();
    let repeat = ann.skip_to("[FIRING:2]").await;
    assert!(!repeat.contains(URGENT) && !repeat.contains("<resolved"), "{repeat}");
    ann.check_alerts(ROOM, &[("DiskFull", "paging"), ("DiskFull", "quiet")]).await.unwrap();

    alertmanager.report(&[resolved(&critical)]).await.unwrap();
    let resolution = ann.skip_to("- resolved: Free some space").await;
    assert!(!resolution.contains(URGENT), "{resolution}");
    ann.check_alerts(ROOM, &[("DiskFull", "quiet")]).await.unwrap();
}

#[tokio::test]
async fn group_of_a_thousand_alerts_arrives_through_both_receivers() {
    let site = WebSite::on_loopback("").await;
    let mut ann = site.occupant().await;
    let alertmanager = start_alertmanager(&site, "1s").await;
    alertmanager.report(&group_of_a_thousand("DiskFull")).await.unwrap();
    let message = ann.skip_to("[FIRING:1000] DiskFull").await;
    assert!(message.contains("Only 2 % are free") && message.contains("- and 990 more"), "{message}");
    ann.check_alerts(ROOM, &vec![("DiskFull", "quiet"); 1000]).await.unwrap();

    // The Slack receiver sends a text with all alerts, which becomes several messages.
    alertmanager.report(&group_of_a_thousand("SlowQueries")).await.unwrap();
    let mut text = ann.skip_to("[FIRING:1000] SlowQueries").await;
    while text.matches("Only 2 % are free").count() < 1000 {
        text.push_str(&ann.skip_to("Only 2 % are free").await);
    }
}

#[tokio::test]
async fn more_groups_than_the_limit_on_posts_are_all_listed() {
    let site = WebSite::on_loopback("").await;
    let mut ann = site.occupant().await;
    // Alertmanager sends no group a second time within this interval, unless its post has failed.
    let alertmanager = start_alertmanager(&site, "5m").await;
    let expected: Vec<_> = (0..200).map(|group| (format!("Group{group}"), "quiet")).collect();
    let alerts: Vec<_> = expected.iter().map(|(name, _)| alert(name, 1)).collect();
    alertmanager.report(&alerts).await.unwrap();
    retry(async || ann.check_alerts(ROOM, &expected).await).await;
}
