//! Subscribing to Web Push and ntfy, and the users who then get a push.

use std::time::Duration;

use serde_json::json;
use warren_testkit::push::{self, PushService};

use super::client::{Response, connect_session, http, submit};
use super::site::{ROOM, TOKEN, WebSite};

pub(super) async fn start() -> (WebSite, PushService) {
    let service = PushService::start().await;
    let origin = service.origin();
    let ntfy = format!("{{url: '{origin}', tokenSecretRef: {{name: secrets, key: token}}}}");
    let clients = format!(
        "guests: Open, adminGroup: admins, notifications: {{webPush: true, pushOrigins: ['{origin}'], ntfy: {ntfy}}}"
    );
    (WebSite::on_loopback(&clients).await, service)
}

pub(super) async fn subscribe(site: &WebSite, cookie: &str, service: &PushService, browser: &str) {
    let response = submit(site.addr, "/push/subscribe", cookie, &service.subscription(browser).to_string()).await;
    assert_eq!(response.status, 204, "{response:?}");
}

pub(super) async fn is_subscribed(site: &WebSite, cookie: &str) -> bool {
    site.get("/session", cookie).await.json()["push"]["subscribed"].as_bool().unwrap()
}

#[track_caller]
fn assert_refused(response: &Response, status: u16, reason: &str) {
    assert!(response.status == status && response.json()["reason"] == reason, "{response:?}");
}

#[tokio::test]
async fn refused_subscription_names_the_reason() {
    let (site, service) = start().await;
    let ann = site.log_in().await;
    let valid = service.subscription("phone").to_string();
    assert_refused(&submit(site.addr, "/push/subscribe", "", &valid).await, 401, "logged-out");
    assert_eq!(http(site.addr, "POST /push/subscribe", &[("Cookie", &ann)], &valid).await.status, 403);
    let guest = submit(site.addr, "/guest", "", "nick=Guest").await;
    assert_refused(&submit(site.addr, "/push/subscribe", guest.cookie(), &valid).await, 403, "guest");
    assert_eq!(submit(site.addr, "/account", guest.cookie(), "ntfy=on").await.status, 403);

    let unlisted = PushService::start().await;
    let mut short_secret = service.subscription("phone");
    short_secret["keys"]["auth"] = json!("AAAA");
    for body in [json!([]), short_secret, unlisted.subscription("phone"), service.subscription(&"x".repeat(3000))] {
        assert_refused(&submit(site.addr, "/push/subscribe", &ann, &body.to_string()).await, 400, "invalid");
    }
    assert!(!is_subscribed(&site, &ann).await);

    let site = WebSite::on_loopback("").await;
    let ann = site.log_in().await;
    assert_eq!(site.get("/session", &ann).await.json()["push"]["reason"], "off");
    assert_refused(&submit(site.addr, "/push/subscribe", &ann, &valid).await, 403, "off");
    assert!(!site.get("/account", &ann).await.body.contains("ntfy"));
}

#[tokio::test]
async fn test_notification_reports_the_response_of_the_push_service() {
    let (site, service) = start().await;
    let ann = site.log_in().await;
    let test = async || submit(site.addr, "/push/test", &ann, "").await;
    subscribe(&site, &ann, &service, "phone").await;
    assert_eq!(test().await.status, 204);
    assert_eq!(service.next().await.payload["test"], true);
    service.respond(push::Response::Status(410));
    assert_refused(&test().await, 410, "gone");
    assert_refused(&test().await, 404, "not-subscribed");

    subscribe(&site, &ann, &service, "phone").await;
    service.respond(push::Response::Status(403));
    let failed = test().await;
    assert_refused(&failed, 502, "failed");
    assert!(failed.body.contains("403"), "{failed:?}");
    let mut statuses = Vec::new();
    for _ in 0..6 {
        statuses.push(test().await.status);
    }
    assert!(statuses.contains(&429), "{statuses:?}");
}

#[tokio::test]
async fn browser_does_not_keep_the_subscription_of_its_previous_user() {
    let (site, service) = start().await;
    let ann = site.log_in().await;
    let bob = site.add_account("bob").await;
    for (path, form) in [("/login", "username=bob&password=correct-horse"), ("/guest", "")] {
        subscribe(&site, &ann, &service, "shared").await;
        assert!(is_subscribed(&site, &ann).await);
        submit(site.addr, path, &ann, form).await;
        assert!(!is_subscribed(&site, &ann).await, "{path}");
    }
    // Bob has deleted the cookie instead.
    subscribe(&site, &ann, &service, "shared").await;
    subscribe(&site, &bob, &service, "shared").await;
    assert!(!is_subscribed(&site, &ann).await && is_subscribed(&site, &bob).await);
}

#[tokio::test]
async fn occupant_gets_a_push_only_for_a_message_that_stays_unseen() {
    let (site, service) = start().await;
    let join = async |name: &str| {
        let cookie = site.add_account(name).await;
        subscribe(&site, &cookie, &service, name).await;
        let mut client = connect_session(site.addr, &cookie).await;
        client.join(ROOM, name).await.unwrap();
        client
    };
    let mut reading = join("reading").await;
    let _idle = join("idle").await;
    let mut ann = site.occupant().await;
    let body = "<body>@reading @idle lunch?</body>";
    ann.send(&format!("<message type='groupchat' to='{ROOM}'>{body}</message>")).await.unwrap();

    let message = reading.skip_to("lunch?").await;
    let attributes = message.split("<stanza-id").nth(1).unwrap().split("/>").next().unwrap();
    let position = format!(
        "<pubsub xmlns='http://jabber.org/protocol/pubsub'><publish node='urn:xmpp:mds:displayed:0'><item id='{ROOM}'>\
         <displayed xmlns='urn:xmpp:mds:displayed:0'><stanza-id{attributes}/></displayed></item></publish></pubsub>"
    );
    assert!(reading.ask("set", None, &position).await.contains("type='result'"));
    assert_eq!(service.next().await.recipient, "idle");
    assert!(service.next_within(Duration::from_millis(500)).await.is_none());
}

#[tokio::test]
async fn ntfy_topic_can_be_tested_replaced_and_turned_off() {
    let (site, service) = start().await;
    let ann = site.log_in().await;
    let press = async |button: &str| {
        let response = submit(site.addr, "/account", &ann, &format!("ntfy={button}")).await;
        assert_eq!(response.status, 303, "{response:?}");
        let page = site.get("/account", &ann).await.body;
        assert!(!page.contains(TOKEN), "{page}");
        Some(page.split("id=\"ntfy-topic\">").nth(1)?.split('<').next()?.to_owned())
    };
    let first = press("on").await.unwrap();
    assert_eq!(press("on").await.unwrap(), first);
    let second = press("replace").await.unwrap();
    assert_ne!(first, second);
    press("test").await;
    assert_eq!(service.next().await.recipient, second);

    let page = site.get(&format!("/ntfy/{second}"), "").await.body;
    let link = format!("{}/{second}?", service.origin().replace("http:", "ntfy:"));
    assert!(page.contains(&link) && page.contains("secure=false"), "{page}");
    assert_eq!(site.get("/ntfy/a%3Fb", "").await.status, 404);

    service.respond(push::Response::Status(403));
    let page = submit(site.addr, "/account", &ann, "ntfy=test").await;
    assert!(page.status == 502 && page.body.contains("role=\"alert\"") && !page.body.contains(TOKEN), "{page:?}");
    assert_eq!(press("off").await, None);
}
