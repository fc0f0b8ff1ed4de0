//! A real Alertmanager posts to a webhook, with its own format and with Slack's.

use std::process::Stdio;
use std::time::{Duration, Instant};

use serde_json::json;
use tokio::net::TcpStream;
use tokio::process::Command;
use tokio::time::sleep;
use warren_testkit::peers::Port;

use crate::common::TIMEOUT;
use crate::web::client::http;
use crate::web::site::{TOKEN, WebSite};

#[tokio::test]
async fn alerts_fire_and_resolve_in_the_room() {
    let (site, port) = (WebSite::on_loopback("").await, Port::reserve().unwrap());
    let mut ann = site.occupant().await;
    let hook = format!("http://{}/hooks/ops/alerts", site.addr);
    let config = json!({
        "route": {
            "receiver": "webhook", "group_by": ["alertname"], "group_wait": "0s", "group_interval": "1s",
            "routes": [{"receiver": "slack", "matchers": ["alertname=SlowQueries"]}],
        },
        "receivers": [
            {"name": "webhook", "webhook_configs": [{"url": hook, "http_config": {"authorization": {"credentials": TOKEN}}}]},
            {"name": "slack", "slack_configs": [{"api_url": format!("{hook}/{TOKEN}"), "channel": "#ops"}]},
        ],
    });
    std::fs::write(site.dir.path().join("alertmanager.yml"), config.to_string()).unwrap();
    let _alertmanager = Command::new("prometheus-alertmanager")
        .args([
            "--config.file=alertmanager.yml",
            "--storage.path=data",
            "--cluster.listen-address=",
            "--log.level=warn",
        ])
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
    let report = async |name: &str, ends_at: &str| {
        let alerts = json!([{
            "labels": {"alertname": name, "instance": "db1"},
            "annotations": {"summary": "Only 2 % are free"},
            "startsAt": "2020-01-01T00:00:00Z",
            "endsAt": ends_at,
        }]);
        let headers = [("Content-Type", "application/json")];
        assert_eq!(http(port.addr(), "POST /api/v2/alerts", &headers, &alerts.to_string()).await.status, 200);
    };

    report("DiskFull", "2999-01-01T00:00:00Z").await;
    ann.expect("[FIRING:1] DiskFull (instance=db1)\n- Only 2 % are free").await;
    report("DiskFull", "2020-01-02T00:00:00Z").await;
    ann.expect("[RESOLVED] DiskFull").await;
    report("SlowQueries", "2999-01-01T00:00:00Z").await;
    ann.expect("[FIRING:1] SlowQueries").await;
}
