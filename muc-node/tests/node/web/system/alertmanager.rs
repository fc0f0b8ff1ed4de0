//! A real Alertmanager posts to a webhook, with its own format and with Slack's.

use std::collections::BTreeSet;
use std::process::Stdio;
use std::time::{Duration, Instant};

use serde_json::{Value, json};
use tokio::net::TcpStream;
use tokio::process::{Child, Command};
use tokio::time::sleep;
use warren_testkit::peers::Port;

use crate::common::TIMEOUT;
use crate::web::alerts::URGENT;
use crate::web::client::http;
use crate::web::site::{TOKEN, WebSite};

const FIRING: &str = "2999-01-01T00:00:00Z";
const RESOLVED: &str = "2020-01-02T00:00:00Z";

/// Groups alerts by their name. `SlowQueries` goes to the Slack receiver, and all others to the webhook receiver.
struct Alertmanager {
    port: Port,
    _process: Child,
}

impl Alertmanager {
    async fn start(site: &WebSite, group_interval: &str) -> Self {
        let port = Port::reserve().unwrap();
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
        std::fs::write(site.dir.path().join("alertmanager.yml"), config.to_string()).unwrap();
        let process = Command::new("prometheus-alertmanager")
            .args(["--config.file=alertmanager.yml", "--storage.path=data", "--cluster.listen-address="])
            .arg("--log.level=error")
            .arg(format!("--web.listen-address={}", port.addr()))
            .current_dir(site.dir.path())
            .stdin(Stdio::null())
            .kill_on_drop(true)
            .spawn()
            .expect("Alertmanager is missing: install the package prometheus-alertmanager");
        let deadline = Instant::now() + TIMEOUT;
        while TcpStream::connect(port.addr()).await.is_err() {
            assert!(Instant::now() < deadline, "Alertmanager did not start");
            sleep(Duration::from_millis(50)).await;
        }
        Self { port, _process: process }
    }

    async fn report(&self, alerts: impl IntoIterator<Item = Value>) {
        let headers = [("Content-Type", "application/json")];
        let body = Value::from_iter(alerts).to_string();
        assert_eq!(http(self.port.addr(), "POST /api/v2/alerts", &headers, &body).await.status, 200);
    }
}

fn alert(name: &str, instance: usize, ends_at: &str) -> Value {
    json!({
        "labels": {"alertname": name, "instance": format!("db{instance}")},
        "annotations": {"summary": "Only 2 % are free"},
        "generatorURL": format!("https://prometheus.example.test/graph?g0.expr={}", "x".repeat(1000)),
        "startsAt": "2020-01-01T00:00:00Z",
        "endsAt": ends_at,
    })
}

#[tokio::test]
async fn alerts_fire_and_resolve_in_the_room() {
    let site = WebSite::on_loopback("").await;
    let mut ann = site.occupant().await;
    let alertmanager = Alertmanager::start(&site, "1s").await;
    alertmanager.report([alert("DiskFull", 1, FIRING)]).await;
    ann.skip_to("[FIRING:1] DiskFull (instance=db1)\n- Only 2 % are free").await;
    alertmanager.report([alert("DiskFull", 1, RESOLVED)]).await;
    ann.skip_to("[RESOLVED] DiskFull").await;
    alertmanager.report([alert("SlowQueries", 1, FIRING)]).await;
    ann.skip_to("[FIRING:1] SlowQueries").await;
    site.node().wait_for_log("use webhook_configs").await;
}

#[tokio::test]
async fn critical_alert_pages_once_and_its_resolution_names_the_page() {
    let site = WebSite::on_loopback("").await;
    let mut ann = site.occupant().await;
    let alertmanager = Alertmanager::start(&site, "1s").await;
    // Alertmanager chooses the start, and must keep it until the alert has resolved.
    let critical = json!({
        "labels": {"alertname": "DiskFull", "severity": "Critical"},
        "annotations": {"warren_text": "Free some space"},
    });
    alertmanager.report([critical.clone()]).await;
    let page = ann.skip_to("- Free some space").await;
    assert!(page.contains(URGENT), "{page}");

    alertmanager.report([critical.clone(), alert("DiskFull", 1, FIRING)]).await;
    let repeat = ann.skip_to("[FIRING:2]").await;
    assert!(!repeat.contains(URGENT) && !repeat.contains("<resolved"), "{repeat}");

    let mut resolved = critical;
    resolved["endsAt"] = warren_os::clock::wall().to_string().into();
    alertmanager.report([resolved]).await;
    let resolution = ann.skip_to("- resolved: Free some space").await;
    let id = resolution.split_once("<resolved xmlns='urn:warren:alerts:0' id=").unwrap().1.split('/').next().unwrap();
    assert!(page.contains(id) && !resolution.contains(URGENT), "{page} {resolution}");
}

#[tokio::test]
async fn group_of_a_thousand_alerts_arrives_through_both_receivers() {
    let site = WebSite::on_loopback("").await;
    let mut ann = site.occupant().await;
    let alertmanager = Alertmanager::start(&site, "1s").await;
    alertmanager.report((0..1000).map(|instance| alert("DiskFull", instance, FIRING))).await;
    let message = ann.skip_to("[FIRING:1000] DiskFull").await;
    assert!(message.contains("Only 2 % are free") && message.contains("- and 990 more"), "{message}");

    // The Slack receiver sends a text with all alerts, which becomes several messages.
    alertmanager.report((0..1000).map(|instance| alert("SlowQueries", instance, FIRING))).await;
    let mut text = ann.skip_to("[FIRING:1000] SlowQueries").await;
    while text.matches("Only 2 % are free").count() < 1000 {
        text.push_str(&ann.skip_to("Only 2 % are free").await);
    }
}

#[tokio::test]
async fn groups_above_the_rate_limit_are_retried() {
    const GROUP_COUNT: usize = 64;
    let site = WebSite::on_loopback("").await;
    let mut ann = site.occupant().await;
    // Within this interval, only a retry can deliver a group that was refused.
    let alertmanager = Alertmanager::start(&site, "5m").await;
    alertmanager.report((0..GROUP_COUNT).map(|group| alert(&format!("Group{group}"), 1, FIRING))).await;
    let mut groups = BTreeSet::new();
    while groups.len() < GROUP_COUNT {
        let message = ann.skip_to("[FIRING:1] Group").await;
        groups.insert(message.split("] Group").nth(1).unwrap().split(' ').next().unwrap().to_owned());
    }
}
