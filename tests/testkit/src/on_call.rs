//! What a team's tools send to a site over plain HTTP: heartbeats, alerts and requests for its room.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use crate::direct::files::request;
use crate::real::alertmanager::now;
use crate::real::ntfy::Page;

/// As in docs/incident-room.md.
const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(15);
const RETRY_INTERVAL: Duration = Duration::from_secs(1);
const POST_TIMEOUT: Duration = Duration::from_secs(5);

/// Posts Prometheus's `Watchdog` to a webhook until it is dropped.
pub struct Watchdog {
    _task: JoinSet<()>,
}

impl Watchdog {
    pub fn start(webhook_url: String) -> Self {
        let mut task = JoinSet::new();
        task.spawn(async move {
            loop {
                let post = timeout(POST_TIMEOUT, post_alert(&webhook_url, "Watchdog", "none", "")).await;
                sleep(if matches!(post, Ok(Ok(()))) { HEARTBEAT_INTERVAL } else { RETRY_INTERVAL }).await;
            }
        });
        Self { _task: task }
    }
}

/// Posts Alertmanager's notification for an alert that starts now.
pub async fn post_alert(webhook_url: &str, name: &str, severity: &str, summary: &str) -> Result<()> {
    let labels = json!({"alertname": name, "severity": severity});
    let notification = json!({"commonLabels": labels, "alerts": [{
        "status": "firing", "labels": labels, "annotations": {"summary": summary},
        "fingerprint": name, "startsAt": now().to_string(),
    }]});
    let headers = [("Content-Type", "application/json")];
    let response = request("POST", webhook_url, &headers, notification.to_string().as_bytes()).await?;
    ensure!(response.status == 200, "the webhook has responded with {}: {}", response.status, response.text());
    Ok(())
}

/// Does what the ntfy app does for the button of a page.
pub async fn press_button(page: &Page) -> Result<()> {
    let url = page.button.as_deref().with_context(|| format!("no button in {page:?}"))?;
    let response = request("POST", url, &[], &[]).await?;
    ensure!(response.status == 204, "the button has failed with {}: {}", response.status, response.text());
    Ok(())
}

/// The address and the token of a room's `spec.api`.
pub struct RoomApi {
    pub url: String,
    pub token: String,
}

impl RoomApi {
    /// Returns the body of `resource`, such as `timeline?format=markdown`.
    pub async fn get(&self, resource: &str) -> Result<String> {
        let url = format!("{}/{resource}", self.url);
        let response = request("GET", &url, &[("Authorization", &format!("Bearer {}", self.token))], &[]).await?;
        ensure!(response.status == 200, "{url} has responded with {}: {}", response.status, response.text());
        Ok(response.text())
    }

    /// Fails unless the open alerts have exactly these states, in any order.
    pub async fn check_states(&self, expected: &[&str]) -> Result<()> {
        let alerts = self.list("alerts", "alerts").await?;
        let mut states: Vec<_> = alerts.iter().filter_map(|alert| alert["state"].as_str()).collect();
        let mut expected = expected.to_vec();
        states.sort_unstable();
        expected.sort_unstable();
        ensure!(states == expected, "{} lists {alerts:?}", self.url);
        Ok(())
    }

    /// The texts of the timeline's events of one kind.
    pub async fn events(&self, kind: &str) -> Result<Vec<String>> {
        let events = self.list("timeline", "events").await?;
        let wanted = events.iter().filter(|event| event["kind"] == kind);
        Ok(wanted.filter_map(|event| event["text"].as_str()).map(str::to_owned).collect())
    }

    async fn list(&self, resource: &str, field: &str) -> Result<Vec<Value>> {
        let body: Value = serde_json::from_str(&self.get(resource).await?)?;
        body[field].as_array().cloned().with_context(|| format!("no {field} in {body}"))
    }
}
