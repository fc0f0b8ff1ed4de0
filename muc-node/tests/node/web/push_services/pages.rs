//! A page stays due until the service of each device has taken it.

use warren_testkit::direct::relayed::send_urgent;
use warren_xmpp::ns;

use super::*;

const SECOND: Duration = Duration::from_secs(1);
/// It exceeds the time until a retry.
const QUIET_PERIOD: Duration = Duration::from_secs(3);

async fn expect_no_further_request(service: &PushService) {
    let further = service.next_within(QUIET_PERIOD).await;
    assert!(further.is_none(), "{further:?}");
}

#[tokio::test]
async fn page_follows_the_end_of_an_outage_and_reaches_the_working_device_once() {
    let browser = PushService::start().await;
    let ntfy = PushService::start().await;
    ntfy.respond(Response::Status(503));
    let push = PushSite::with_browser(&browser, &format!("ntfy: {{url: '{}'}}", ntfy.origin())).await;
    push.create_topic().await;
    push.page("brake failed").await;
    for _ in 0..5 {
        ntfy.next().await;
    }
    ntfy.respond(Response::Status(200));
    let page = ntfy.next_within(5 * SECOND).await.expect("a page within 5 s of the return");
    assert_eq!(page.payload["title"], "Urgent: bridge");
    expect_no_further_request(&ntfy).await;
    assert_eq!(browser.next().await.payload["text"], "brake failed");
    assert!(browser.next_within(Duration::ZERO).await.is_none());
}

#[tokio::test]
async fn slow_service_gets_a_page_once() {
    let service = PushService::start().await;
    service.respond(Response::Late(13 * SECOND, 201));
    let push = PushSite::with_browser(&service, "").await;
    push.page("brake failed").await;
    service.next().await;
    assert!(service.next_within(13 * SECOND).await.is_none());
    push.await_count("web_push", "sent", 1).await;
}

#[tokio::test]
async fn request_that_a_silent_service_has_lost_is_repeated_within_fifteen_seconds() {
    let service = PushService::start().await;
    service.respond(Response::Late(10 * SECOND, 504));
    let push = PushSite::with_browser(&service, "").await;
    push.page("brake failed").await;
    service.next().await;
    service.respond(Response::Never);
    service.next().await;
    service.respond(Response::Status(201));
    assert!(service.next_within(15 * SECOND).await.is_some());
    push.await_count("web_push", "sent", 1).await;
}

#[tokio::test]
async fn first_request_that_ntfy_loses_is_repeated_within_fifteen_seconds() {
    let ntfy = PushService::start().await;
    ntfy.respond(Response::Never);
    let push = PushSite::with_ntfy(&ntfy).await;
    push.page("brake failed").await;
    ntfy.next().await;
    ntfy.respond(Response::Status(200));
    assert!(ntfy.next_within(15 * SECOND).await.is_some());
    push.await_count("ntfy", "sent", 1).await;
}

#[tokio::test]
async fn slow_ntfy_gets_one_repeat_with_the_same_sequence_id() {
    let ntfy = PushService::start().await;
    ntfy.respond(Response::Late(15 * SECOND, 200));
    let push = PushSite::with_ntfy(&ntfy).await;
    push.page("brake failed").await;
    let first = ntfy.next().await.payload;
    assert_eq!(ntfy.next().await.payload["sequence_id"], first["sequence_id"].as_str().unwrap());
    assert!(ntfy.next_within(15 * SECOND).await.is_none());
    push.await_count("ntfy", "sent", 1).await;
}

#[tokio::test]
async fn page_that_is_acknowledged_during_an_outage_is_not_sent_after_it() {
    let service = PushService::start().await;
    service.respond(Response::RetryAfter(4));
    let push = PushSite::with_browser(&service, "").await;
    let mut bob = push.occupant("bob").await;
    push.page("brake failed").await;
    let id = service.next().await.payload["id"].as_str().unwrap().to_owned();
    service.respond(Response::Status(201));
    let reactions = format!("<reactions xmlns='{}' id='{id}'><reaction>✅</reaction></reactions>", ns::REACTIONS);
    bob.send(&format!("<message to='{BRIDGE}' type='groupchat'>{reactions}</message>")).await.unwrap();
    bob.skip_to("✅").await;
    assert!(service.next_within(6 * SECOND).await.is_none());
}

#[tokio::test]
async fn occupant_is_paged_at_once_and_reading_does_not_end_the_page() {
    let service = PushService::start().await;
    service.respond(Response::RetryAfter(3));
    let push = PushSite::with_browser(&service, "").await;
    let mut ann = client::connect_session(push.site.addr, &push.cookie).await;
    ann.join(BRIDGE, "Ann").await.unwrap();
    push.page("brake failed").await;
    let first = service.next_within(4 * SECOND).await.expect("a page without the reading delay").payload;
    service.respond(Response::Status(201));
    let id = first["id"].as_str().unwrap();
    let position = format!(
        "<pubsub xmlns='http://jabber.org/protocol/pubsub'><publish node='urn:xmpp:mds:displayed:0'>\
         <item id='{BRIDGE}'><displayed xmlns='urn:xmpp:mds:displayed:0'>\
         <stanza-id xmlns='urn:xmpp:sid:0' by='{BRIDGE}' id='{id}'/></displayed></item></publish></pubsub>"
    );
    assert!(ann.ask("set", None, &position).await.contains("type='result'"));
    assert_eq!(service.next().await.payload, first);
}

#[tokio::test]
async fn blocked_colleague_pages_in_a_shared_room_and_causes_no_other_notification() {
    let service = PushService::start().await;
    let push = PushSite::with_browser(&service, "").await;
    let mut bob = push.occupant("bob").await;
    push.visit(&mut bob).await;
    bob.send_groupchat(BRIDGE, "@ann breakfast?").await.unwrap();
    assert_eq!(service.next().await.payload["text"], "@ann breakfast?");
    let mut ann = client::connect_session(push.site.addr, &push.cookie).await;
    let block = "<block xmlns='urn:xmpp:blocking'><item jid='bob@example.test'/></block>";
    assert!(ann.ask("set", None, block).await.contains("type='result'"));
    bob.send_groupchat(BRIDGE, "@ann lunch?").await.unwrap();
    send_urgent(&mut bob, BRIDGE, "fire").await.unwrap();
    assert_eq!(service.next().await.payload["text"], "fire");
    assert!(service.next_within(SECOND).await.is_none());
}

#[tokio::test]
async fn burst_is_combined_and_each_alert_is_covered_within_ten_seconds() {
    let service = PushService::start().await;
    let push = PushSite::with_browser(&service, "").await;
    let deadline = Instant::now() + 10 * SECOND;
    for n in 0..10 {
        push.alert(&format!("Leak{n}"), "firing").await;
    }
    let mut counts = Vec::new();
    while counts.iter().sum::<u64>() < 10 {
        let page = service.next_within(deadline - Instant::now()).await;
        let payload = page.unwrap_or_else(|| panic!("only {counts:?}")).payload;
        assert!(payload["alert"] == true && payload["text"].as_str().unwrap().starts_with("Leak"), "{payload}");
        counts.push(payload["count"].as_u64().unwrap());
    }
    assert!(counts.len() < 10, "{counts:?}");
}

#[tokio::test]
async fn retry_after_for_one_device_delays_no_new_page_for_another() {
    let browser = PushService::start().await;
    browser.respond(Response::RetryAfter(600));
    let ntfy = PushService::start().await;
    let settings = format!("ntfy: {{url: '{}', includeText: true}}", ntfy.origin());
    let push = PushSite::with_browser(&browser, &settings).await;
    push.create_topic().await;
    for (text, postponed) in [("one", 1), ("two", 2)] {
        push.page(text).await;
        let page = ntfy.next().await.payload;
        assert!(page["title"] == "Urgent: bridge" && page["message"] == format!("siren: {text}"), "{page}");
        push.await_count("web_push", "postponed", postponed).await;
    }
    assert_eq!(browser.next().await.payload["text"], "one");
    assert!(browser.next_within(Duration::ZERO).await.is_none());
}
