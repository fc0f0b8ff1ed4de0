//! The button of a page acknowledges that page's alerts, and does nothing else.

use super::*;

async fn next_button(ntfy: &PushService) -> String {
    loop {
        if let Some(url) = ntfy.next().await.payload["actions"][0]["url"].as_str() {
            return url.to_owned();
        }
    }
}

#[tokio::test]
async fn button_needs_a_post_and_covers_no_later_alert() {
    let ntfy = PushService::start().await;
    let push = PushSite::with_ntfy(&ntfy).await;
    push.alert("DiskFull", "firing").await;
    let button = next_button(&ntfy).await;
    push.alert("ApiDown", "firing").await;
    let later = next_button(&ntfy).await;

    assert_eq!(push.request_button("GET", &button).await.status, 405);
    assert_eq!(push.request_button("POST", &button[..button.len() - 4]).await.status, 410);
    assert!(push.listed("DiskFull").await.contains("paging"));
    let response = push.request_button("POST", &button).await;
    assert_eq!(response.status, 204, "{response:?}");
    assert_eq!(response.header("access-control-allow-origin"), "*");
    assert!(push.listed("DiskFull").await.contains("acknowledged"));
    assert!(push.listed("ApiDown").await.contains("paging"));

    push.alert("ApiDown", "resolved").await;
    push.site.wait_until("alerts", |alerts| !alerts.contains("ApiDown")).await;
    assert_eq!(push.request_button("POST", &later).await.status, 410);
    let log = push.site.node().log();
    assert!(!log.contains(button.rsplit('/').next().unwrap()), "{log}");
}

#[tokio::test]
async fn button_of_a_combined_page_acknowledges_all_of_its_alerts() {
    let ntfy = PushService::start().await;
    ntfy.respond(Response::RetryAfter(4));
    let push = PushSite::with_ntfy(&ntfy).await;
    push.alert("DiskFull", "firing").await;
    ntfy.next().await;
    ntfy.respond(Response::Status(200));
    push.alert("ApiDown", "firing").await;
    let page = ntfy.next().await.payload;
    assert_eq!(page["title"], "Urgent: bridge, and 1 more");
    assert_eq!(push.request_button("POST", page["actions"][0]["url"].as_str().unwrap()).await.status, 204);
    for name in ["DiskFull", "ApiDown"] {
        assert!(push.listed(name).await.contains("acknowledged"), "{name}");
    }
}

#[tokio::test]
async fn button_ends_with_the_topic_or_the_access_of_its_person() {
    for command in [None, Some("account disable ann"), Some("ban ann@example.test --all-rooms")] {
        let ntfy = PushService::start().await;
        let push = PushSite::with_ntfy(&ntfy).await;
        push.alert("DiskFull", "firing").await;
        let button = next_button(&ntfy).await;
        match command {
            Some(command) => drop(push.site.ok(command).await),
            None => assert_eq!(push.post("/account", "ntfy=replace").await.status, 303),
        }
        assert_eq!(push.request_button("POST", &button).await.status, 410, "{command:?}");
        assert!(push.listed("DiskFull").await.contains("paging"), "{command:?}");
    }
}

#[tokio::test]
async fn ntfy_that_cannot_clear_a_page_is_not_reported_as_failing() {
    let ntfy = PushService::start().await;
    let push = PushSite::with_ntfy(&ntfy).await;
    push.alert("DiskFull", "firing").await;
    let page = ntfy.next().await.payload;
    push.await_count("ntfy", "sent", 1).await;
    ntfy.respond(Response::Status(404));
    push.alert("DiskFull", "resolved").await;
    assert_eq!(ntfy.next().await.payload["clear"], page["sequence_id"].as_str().unwrap());
    push.await_count("ntfy", "obsolete", 1).await;
    assert!(!push.site.ok("status").await.contains(PROBLEM));
}
