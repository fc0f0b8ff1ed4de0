//! Which of Alertmanager's notifications page, and what they show.

mod load;

use serde_json::{Value, json};
use warren_testkit::direct::{DirectClient, ListedAlert};
use warren_testkit::peers::xml::body_of;

use super::client::{Response, http};
use super::site::{ROOM, TOKEN, WebSite};
use crate::common::retry;

pub const URGENT: &str = "<header name='Urgency'>high</header>";

fn alert(status: &str, severity: &str, summary: &str) -> Value {
    json!({
        "status": status,
        "labels": {"severity": severity},
        "annotations": {"summary": summary},
        "fingerprint": summary,
        "startsAt": "2026-01-01T00:00:00Z",
    })
}

/// An alert whose name is its fingerprint.
fn named(status: &str, severity: &str, name: &str) -> Value {
    let mut alert = alert(status, severity, name);
    alert["labels"]["alertname"] = name.into();
    alert
}

fn group(key: &str, alerts: &[Value]) -> Value {
    json!({"groupKey": key, "externalURL": "http://alertmanager.example", "alerts": alerts})
}

async fn try_post(site: &WebSite, body: &str) -> Response {
    http(site.addr, &format!("POST /hooks/ops/alerts/{TOKEN}"), &[], body).await
}

async fn post(site: &WebSite, body: &Value) {
    let response = try_post(site, &body.to_string()).await;
    assert_eq!(response.status, 200, "{response:?}");
}

/// Waits until the room lists exactly these names and states.
async fn expect_open(client: &mut DirectClient, expected: &[(&str, &str)]) -> Vec<ListedAlert> {
    retry(async || client.check_alerts(ROOM, expected).await).await
}

async fn expect_none_open(client: &mut DirectClient) {
    expect_open(client, &[]).await;
}

/// The next message with a text. Nobody on these sites has a device, and this skips the room's notice about that.
async fn next_post(client: &mut DirectClient) -> String {
    loop {
        let message = client.skip_to("<body>").await;
        if !message.contains("type='nobody-to-page'") {
            return message;
        }
    }
}

/// Posts each body to a new site, and returns the messages that an occupant gets.
async fn messages<const N: usize>(webhook: &str, bodies: [Value; N]) -> [String; N] {
    let site = WebSite::on_loopback("").await;
    let mut ann = site.occupant().await;
    let mut messages = Vec::new();
    for body in bodies {
        let response = http(site.addr, &format!("POST /hooks/ops/{webhook}/{TOKEN}"), &[], &body.to_string()).await;
        assert_eq!(response.status, 200, "{response:?}");
        messages.push(next_post(&mut ann).await);
    }
    messages.try_into().unwrap()
}

#[tokio::test]
async fn annotation_replaces_the_line_of_an_alert_that_pages() {
    let mut down = alert("firing", "critical", "unused");
    down["annotations"]["warren_text"] = "Restart db1".into();
    let [page] =
        messages("alerts", [json!({"alerts": [down], "commonAnnotations": {"warren_text": "Restart db1"}})]).await;
    assert!(page.contains("<body>[FIRING:1]\n- Restart db1</body>") && page.contains(URGENT), "{page}");
}

#[tokio::test]
async fn severity_matches_in_any_letter_case() {
    let [page] = messages("alerts", [json!({"alerts": [alert("firing", "Critical", "down")]})]).await;
    assert!(page.contains(URGENT), "{page}");
}

#[tokio::test]
async fn newest_urgent_alert_comes_first() {
    let mut alerts: Vec<_> = (0..10).map(|n| alert("firing", "warning", &format!("slow {n}"))).collect();
    alerts.push(alert("firing", "critical", "old"));
    let first = json!({"alerts": alerts});
    alerts.push(alert("firing", "critical", "db1 is down"));
    alerts[11]["startsAt"] = "2026-01-01T00:05:00Z".into();
    let [_, page] = messages("alerts", [first, json!({"alerts": alerts})]).await;
    let start = "[FIRING:12]\n- db1 is down (severity=critical)\n- old (severity=critical)\n- slow 0";
    assert!(page.contains(start) && page.contains(URGENT), "{page}");
}

#[tokio::test]
async fn only_the_names_of_an_urgent_alert_itself_narrow_its_page() {
    let site = WebSite::on_loopback("").await;
    let mut ann = site.occupant().await;
    let warning = alert("firing", "warning", "@Ann slow");
    for (summary, is_narrowed) in [("db1 is down", false), ("@Ann db2 is down", true)] {
        post(&site, &json!({"alerts": [warning, alert("firing", "critical", summary)]})).await;
        let page = next_post(&mut ann).await;
        assert!(page.contains(URGENT) && page.contains("<to name='") == is_narrowed, "{page}");
    }
}

#[tokio::test]
async fn resolved_notification_does_not_page_even_if_all_posts_are_urgent() {
    let bodies = ["firing", "resolved"].map(|status| json!({"alerts": [alert(status, "info", "down")]}));
    let [page, resolution] = messages("siren", bodies).await;
    assert!(page.contains(URGENT), "{page}");
    assert!(!resolution.contains(URGENT) && resolution.contains("<resolved"), "{resolution}");
}

#[tokio::test]
async fn repeat_shows_nothing_and_another_start_pages_again() {
    let site = WebSite::on_loopback("").await;
    let mut ann = site.occupant().await;
    let mut alerts = [named("firing", "critical", "Down"), named("firing", "warning", "Slow")];
    post(&site, &group("a", &alerts)).await;
    assert!(next_post(&mut ann).await.contains(URGENT));
    post(&site, &group("a", &alerts)).await;
    assert_eq!(try_post(&site, "the end").await.status, 200);
    assert!(next_post(&mut ann).await.contains("the end"));

    alerts[0]["startsAt"] = "2026-01-02T00:00:00Z".into();
    post(&site, &group("a", &alerts)).await;
    assert!(next_post(&mut ann).await.contains(URGENT));
    expect_open(&mut ann, &[("Down", "paging"), ("Slow", "quiet")]).await;
}

#[tokio::test]
async fn resolution_ends_an_alert_whose_start_has_changed() {
    let site = WebSite::on_loopback("").await;
    let mut ann = site.occupant().await;
    post(&site, &json!({"alerts": [named("firing", "critical", "Down")]})).await;
    let mut resolved = named("resolved", "critical", "Down");
    resolved["startsAt"] = "2026-01-01T02:03:00.123456789+02:00".into();
    resolved["endsAt"] = "2026-01-01T00:04:00Z".into();
    post(&site, &json!({"alerts": [resolved]})).await;
    let resolution = ann.skip_to("[RESOLVED]").await;
    assert!(resolution.contains("<resolved"), "{resolution}");
    expect_none_open(&mut ann).await;
}

#[tokio::test]
async fn silenced_alert_ends_with_its_groups_next_notification_or_when_it_is_closed() {
    let site = WebSite::on_loopback("").await;
    let mut ann = site.occupant().await;
    let [db1, db2, web] = ["Db1", "Db2", "Web"].map(|name| named("firing", "critical", name));
    post(&site, &group("db", &[db1.clone(), db2])).await;
    post(&site, &group("web", &[web])).await;
    post(&site, &group("db", &[db1])).await;
    let open = ann.check_alerts(ROOM, &[("Db1", "paging"), ("Web", "paging")]).await.unwrap();
    for alert in open {
        ann.mark_alert(ROOM, "closed", &alert.scope).await.unwrap();
    }
    expect_none_open(&mut ann).await;
}

#[tokio::test]
async fn posts_without_a_group_key_or_fingerprints_do_not_end_each_other() {
    let site = WebSite::on_loopback("").await;
    let mut ann = site.occupant().await;
    let body =
        |status, name| json!({"alerts": [{"status": status, "labels": {"alertname": name, "severity": "critical"}}]});
    for name in ["Db1", "Db2"] {
        post(&site, &body("firing", name)).await;
    }
    ann.check_alerts(ROOM, &[("Db1", "paging"), ("Db2", "paging")]).await.unwrap();
    post(&site, &body("resolved", "Db1")).await;
    ann.check_alerts(ROOM, &[("Db2", "paging")]).await.unwrap();
}

#[tokio::test]
async fn two_replicas_give_one_message_whose_acknowledgement_counts_for_both() {
    let site = WebSite::on_loopback("").await;
    let mut ann = site.occupant().await;
    let mut body = group("a", &[named("firing", "critical", "Down")]);
    post(&site, &body).await;
    body["externalURL"] = "http://replica.example".into();
    post(&site, &body).await;
    assert_eq!(try_post(&site, "the end").await.status, 200);
    let page = ann.expect("a page", |stanza| body_of(stanza).is_some()).await.unwrap();
    assert!(next_post(&mut ann).await.contains("the end"));

    let id = page.get_child("stanza-id", "urn:xmpp:sid:0").unwrap().attr("id").unwrap();
    let reaction = format!("<reactions xmlns='urn:xmpp:reactions:0' id='{id}'><reaction>✅</reaction></reactions>");
    ann.send(&format!("<message to='{ROOM}' type='groupchat'>{reaction}</message>")).await.unwrap();
    expect_open(&mut ann, &[("Down", "acknowledged")]).await;
    post(&site, &body).await;
    ann.check_alerts(ROOM, &[("Down", "acknowledged")]).await.unwrap();
}

#[tokio::test]
async fn truncated_group_pages_and_ends_nothing_until_it_is_whole() {
    let site = WebSite::on_loopback("").await;
    let mut ann = site.occupant().await;
    let [slow, late] = ["Slow", "Late"].map(|name| named("firing", "warning", name));
    post(&site, &group("a", &[slow.clone(), late])).await;
    next_post(&mut ann).await;
    let mut body = group("a", &[slow]);
    body["commonLabels"] = json!({"severity": "warning"});
    body["truncatedAlerts"] = 2.into();
    post(&site, &body).await;
    let page = next_post(&mut ann).await;
    assert!(page.contains(URGENT) && page.contains("left out 2 alerts"), "{page}");
    post(&site, &body).await;
    ann.check_alerts(ROOM, &[("Alert", "paging"), ("Slow", "quiet"), ("Late", "quiet")]).await.unwrap();

    body["truncatedAlerts"] = 0.into();
    post(&site, &body).await;
    ann.check_alerts(ROOM, &[("Slow", "quiet")]).await.unwrap();
}

#[tokio::test]
async fn default_message_of_grafana_neither_hides_a_critical_alert_nor_narrows_its_page() {
    let mut alerts: Vec<_> = (0..12).map(|n| named("firing", "warning", &format!("Slow{n}"))).collect();
    alerts.extend([named("firing", "critical", "Down"), alert("resolved", "warning", "@Ann late")]);
    let list = |alerts: &[Value]| {
        let item = |alert: &Value| {
            let summary = alert["annotations"]["summary"].as_str().unwrap();
            let url = format!("https://grafana.example/{}", "x".repeat(300));
            format!("\nValue: B=9\nLabels:\nAnnotations:\n - summary = {summary}\nSilence: {url}\n")
        };
        alerts.iter().map(item).collect::<Vec<_>>().concat()
    };
    let mut body = group("a", &alerts);
    body["title"] = "[FIRING:13, RESOLVED:1] ".into();
    body["message"] = format!("**Firing**\n{}\n\n**Resolved**\n{}", list(&alerts[..13]), list(&alerts[13..])).into();
    let [page] = messages("alerts", [body]).await;
    assert!(page.contains("<body>[FIRING:13]\n- Down") && page.contains(URGENT) && !page.contains("<to "), "{page}");
}

#[tokio::test]
async fn severities_that_are_written_as_a_list_or_a_matcher_page() {
    let entries = ["critical, page", "critical|page", "severity=critical", "critical "];
    let token = json!({"name": "secrets", "key": "token"});
    let webhook =
        |(index, entry)| json!({"name": format!("w{index}"), "tokenSecretRef": token, "urgentSeverities": [entry]});
    let webhooks: Vec<_> = entries.into_iter().enumerate().map(webhook).collect();
    let room = json!({
        "apiVersion": "warren.chat/v1", "kind": "FederatedRoom", "metadata": {"name": "db"},
        "spec": {"serviceRef": {"name": "chat"}, "webhooks": webhooks},
    });
    let clients = "publicUrl: 'http://localhost:PORT', requireTls: false";
    let site = WebSite::start_with(None, clients, &[], &room.to_string(), &[]).await;
    let mut ann = site.occupant().await;
    ann.join(&site.room("db"), "Ann").await.unwrap();
    let mut paths: Vec<_> = (0..entries.len()).map(|index| format!("/hooks/db/w{index}/{TOKEN}")).collect();
    let created = site.ok(&format!("webhook create {ROOM} created --urgent-severities severity=critical|page")).await;
    paths.push(created[created.find("/hooks/").unwrap()..].lines().next().unwrap().to_owned());
    for path in paths {
        for (severity, pages) in [("warning", false), ("critical", true)] {
            let body = json!({"alerts": [alert("firing", severity, severity)]}).to_string();
            assert_eq!(http(site.addr, &format!("POST {path}"), &[], &body).await.status, 200);
            assert_eq!(next_post(&mut ann).await.contains(URGENT), pages, "{path}");
        }
    }
    site.assert_fails(&format!("webhook create {ROOM} bad --urgent-severities priority=P1"), "is not a severity").await;
}

#[tokio::test]
async fn native_event_of_a_forge_is_refused_with_the_formats_that_work() {
    let site = WebSite::on_loopback("").await;
    let event = json!({"object_kind": "push", "ref": "refs/heads/main", "commits": [{"message": "Fix"}]});
    let response = http(site.addr, &format!("POST /hooks/ops/alerts/{TOKEN}"), &[], &event.to_string()).await;
    let names_formats = ["Slack", "GitLab", "Gitea", "GitHub"].iter().all(|name| response.body.contains(name));
    assert!(response.status == 400 && names_formats, "{response:?}");
}
