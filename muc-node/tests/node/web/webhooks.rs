//! Posts to a webhook over HTTP.

use super::client::http;
use super::site::{ROOM, TOKEN, WebSite};

#[tokio::test]
async fn post_with_the_token_is_stored_and_delivered() {
    let site = WebSite::on_loopback("").await;
    let mut ann = site.occupant().await;
    let bearer = format!("Bearer {TOKEN}");
    let headers = [("Authorization", bearer.as_str()), ("Host", "chat.internal")];
    let response = http(site.addr, "POST /hooks/ops/alerts", &headers, "build <1> passed").await;
    assert_eq!((response.status, &response.json()["state"]), (200, &"stored".into()));
    let message = ann.expect("build &lt;1&gt; passed").await;
    assert!(message.contains(&format!("{ROOM}/Alertmanager")), "{message}");
    assert!(message.contains(response.json()["id"].as_str().unwrap()), "{message}");

    let slack = r#"{"text": "from Slack's format", "username": "Ann"}"#;
    assert_eq!(http(site.addr, &format!("POST /hooks/ops/alerts/{TOKEN}"), &[], slack).await.status, 200);
    assert!(ann.expect("from Slack").await.contains("/Alertmanager"));
    assert!(!site.node.log().contains(TOKEN));
}

#[tokio::test]
async fn bad_posts_are_refused_with_a_reason() {
    let site = WebSite::on_loopback("limits: {webhookPostsPerMinute: 3, webhookBodyBytes: 10000}").await;
    let valid = format!("POST /hooks/ops/alerts/{TOKEN}");
    let (oversized, wordy) = ("x".repeat(10_001), "x".repeat(5000));
    for (request, body, status, reason) in [
        ("POST /hooks/ops/alerts", "hi", 401, "Bearer"),
        ("POST /hooks/ops/alerts/wrong", "hi", 401, "token is wrong"),
        (&format!("POST /hooks/other/alerts/{TOKEN}"), "hi", 401, "token is wrong"),
        (&format!("GET /hooks/ops/alerts/{TOKEN}"), "", 405, "POST"),
        (&valid, "{", 400, "JSON is invalid"),
        (&valid, &oversized, 413, "10000 bytes"),
        (&valid, &wordy, 413, "4096 characters"),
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
