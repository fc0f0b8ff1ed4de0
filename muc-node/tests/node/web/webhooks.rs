//! Posts to a webhook over HTTP.

use serde_json::json;
use warren_testkit::peers::xml::body_of;

use super::alerts::URGENT;
use super::client::http;
use super::site::{ROOM, TOKEN, WebSite};
use crate::common::get;

#[tokio::test]
async fn post_with_the_token_is_stored_and_delivered() {
    let site = WebSite::on_loopback("").await;
    let mut ann = site.occupant().await;
    let bearer = format!("Bearer {TOKEN}");
    let headers = [("Authorization", bearer.as_str()), ("Host", "chat.internal")];
    let response = http(site.addr, "POST /hooks/ops/alerts", &headers, "build <1> passed").await;
    assert_eq!((response.status, &response.json()["state"]), (200, &"stored".into()));
    let message = ann.skip_to("build &lt;1&gt; passed").await;
    assert!(message.contains(&format!("{ROOM}/Alertmanager")), "{message}");
    assert!(message.contains(response.json()["id"].as_str().unwrap()), "{message}");

    let slack = r#"{"text": "from Slack's format", "username": "Ann"}"#;
    assert_eq!(http(site.addr, &format!("POST /hooks/ops/alerts/{TOKEN}"), &[], slack).await.status, 200);
    assert!(ann.skip_to("from Slack").await.contains("/Alertmanager"));
    assert!(!site.node().log().contains(TOKEN));
}

#[tokio::test]
async fn long_post_is_delivered_whole_or_refused() {
    let site = WebSite::on_loopback("").await;
    let mut ann = site.occupant().await;
    let request = format!("POST /hooks/ops/alerts/{TOKEN}");
    let lines: Vec<_> = (0..150).map(|n| format!("line {n} of the build's log: {}", "é".repeat(40))).collect();
    for (text, separator) in [(lines.join("\n"), "\n"), ("0123456789".repeat(1000), "")] {
        assert_eq!(http(site.addr, &request, &[], &text).await.status, 200);
        assert_eq!(http(site.addr, &request, &[], "the end").await.status, 200);
        let mut bodies = Vec::new();
        loop {
            let message = ann.expect("a post", |stanza| body_of(stanza).is_some()).await.unwrap();
            match body_of(&message).unwrap() {
                body if body == "the end" => break,
                body => bodies.push(body),
            }
        }
        assert_eq!(bodies.join(separator), text);
    }
    let refused = http(site.addr, &request, &[], &"x".repeat(200_000)).await;
    assert!(refused.status == 413 && refused.json()["error"].as_str().unwrap().contains("nothing was stored"));
}

#[tokio::test]
async fn bad_posts_are_refused_with_a_reason() {
    let site = WebSite::on_loopback("limits: {webhookPostsPerMinute: 3, webhookBodyBytes: 10000}").await;
    let valid = format!("POST /hooks/ops/alerts/{TOKEN}");
    let oversized = "x".repeat(10_001);
    for (request, body, status, reason) in [
        ("POST /hooks/ops/alerts", "hi", 401, "Bearer"),
        ("POST /hooks/ops/alerts/wrong", "hi", 401, "token is wrong"),
        (&format!("POST /hooks/other/alerts/{TOKEN}"), "hi", 401, "token is wrong"),
        (&format!("GET /hooks/ops/alerts/{TOKEN}"), "", 405, "POST"),
        (&valid, "{", 400, "JSON is invalid"),
        (&valid, &oversized, 413, "10000 bytes"),
        (&valid, " ", 400, "empty"),
    ] {
        let response = http(site.addr, request, &[], body).await;
        assert_eq!(response.status, status, "{request}: {response:?}");
        assert!(response.json()["error"].as_str().unwrap().contains(reason), "{request}: {response:?}");
    }
    // On a slow machine, the allowance has partly recovered by now.
    for _ in 0..10 {
        let response = http(site.addr, &valid, &[], "hi").await;
        if response.status == 429 {
            return assert!(response.header("retry-after").parse::<u32>().is_ok());
        }
    }
    panic!("the rate limit was never reached");
}

#[tokio::test]
async fn refusal_is_logged_and_counted_and_alertmanager_is_told_to_retry() {
    let site = WebSite::on_loopback("limits: {webhookPostsPerMinute: 1}").await;
    let valid = format!("POST /hooks/ops/alerts/{TOKEN}");
    assert_eq!(http(site.addr, "POST /hooks/ops/alerts/wrong", &[], "hi").await.status, 401);
    assert_eq!(http(site.addr, &valid, &[], "{").await.status, 400);
    let limited = http(site.addr, &valid, &[("User-Agent", "Alertmanager/0.28.1")], "hi").await;
    assert!(limited.status == 503 && limited.header("retry-after").parse::<u32>().is_ok(), "{limited:?}");

    let line = site.node().wait_for_log("messages a minute").await;
    assert!(line.contains(ROOM) && line.contains("\"webhook\":\"alerts\""), "{line}");
    let metrics = get(site.node().wait_for_admin().await, "/metrics").await.1;
    for (code, count) in [(400, 1), (413, 0), (429, 1)] {
        assert!(
            metrics.contains(&format!("\nwarren_webhook_refusals_total{{code=\"{code}\"}} {count}\n")),
            "{metrics}"
        );
    }
    assert!(!metrics.contains("warren_webhook_refusals_total{code=\"401\"}"));
}

#[tokio::test]
async fn slack_format_responds_with_plain_ok() {
    let site = WebSite::on_loopback("").await;
    let response = http(site.addr, &format!("POST /hooks/ops/alerts/{TOKEN}?format=slack"), &[], "hi").await;
    assert_eq!((response.status, response.body.as_str()), (200, "ok"));
    assert!(response.header("content-type").starts_with("text/plain"));
}

#[tokio::test]
async fn content_type_selects_the_format_and_the_charset() {
    const FORM: &str = "application/x-www-form-urlencoded";
    let site = WebSite::on_loopback("").await;
    let mut ann = site.occupant().await;
    let multipart = "--b\r\nContent-Disposition: form-data; name=\"payload\"\r\n\r\n{\"text\":\"hi\"}\r\n--b--\r\n";
    for (content_type, body, expected) in [
        ("multipart/form-data; boundary=b", multipart, "<body>hi</body>"),
        (FORM, "Release 2.4 is deployed", "<body>Release 2.4 is deployed</body>"),
        (&format!("{FORM}; charset=ISO-8859-1"), "payload=%7B%22text%22%3A%22caf%E9%22%7D", "<body>café</body>"),
    ] {
        let headers = [("Content-Type", content_type)];
        let response = http(site.addr, &format!("POST /hooks/ops/alerts/{TOKEN}"), &headers, body).await;
        assert_eq!(response.status, 200, "{response:?}");
        let message = ann.skip_to("<body>").await;
        assert!(message.contains(expected), "{message}");
    }
}

#[tokio::test]
async fn only_a_firing_alert_with_a_listed_severity_is_urgent() {
    let site = WebSite::on_loopback("").await;
    let mut ann = site.occupant().await;
    for (status, severity, is_urgent) in
        [("firing", "warning", false), ("firing", "critical", true), ("resolved", "critical", false)]
    {
        let body = json!({"alerts": [
            {"status": "firing", "labels": {"severity": "info"}},
            {"status": status, "labels": {"severity": severity}},
        ]});
        http(site.addr, &format!("POST /hooks/ops/alerts/{TOKEN}"), &[], &body.to_string()).await;
        let message = ann.skip_to("[FIRING").await;
        assert_eq!(message.contains(URGENT), is_urgent, "{message}");
    }
}

#[tokio::test]
async fn every_post_of_an_urgent_webhook_is_urgent() {
    let site = WebSite::on_loopback("").await;
    let mut ann = site.occupant().await;
    for _ in 0..20 {
        assert_eq!(http(site.addr, &format!("POST /hooks/ops/siren/{TOKEN}"), &[], "Fire on deck").await.status, 200);
        assert!(ann.skip_to("Fire on deck").await.contains(URGENT));
    }
}

#[tokio::test]
async fn main_text_arrives_beside_other_fields_and_keeps_its_markup() {
    let site = WebSite::on_loopback("").await;
    let mut ann = site.occupant().await;
    let sentry = json!({
        "project_name": "Shop", "level": "error", "message": "", "culprit": "cart.add", "url": "https://sentry.example/1",
        "event": {"title": "KeyError: 'sku'"},
    });
    let mattermost = json!({"message": "Deploy failed", "props": {"attachments": [{"text": "exit 1"}]}});
    let code = json!({"attachments": [{"color": "danger", "text": "```\nexit 1\n```", "footer": "prod"}]});
    for (body, expected) in [
        (sentry, "[ERROR] Shop: KeyError: 'sku'\ncart.add\nhttps://sentry.example/1"),
        (mattermost, "Deploy failed\nexit 1"),
        (code, "🔴\n```\nexit 1\n```\nprod"),
    ] {
        assert_eq!(
            http(site.addr, &format!("POST /hooks/ops/alerts/{TOKEN}"), &[], &body.to_string()).await.status,
            200
        );
        let message = ann.expect("a post", |stanza| body_of(stanza).is_some()).await.unwrap();
        assert_eq!(body_of(&message).unwrap(), expected);
    }
}
