//! Push services that fail, are slow or are not allowed.

mod button;
mod pages;

use std::time::Duration;

use anyhow::ensure;
use serde_json::{Value, json};
use tokio::time::Instant;
use warren_testkit::direct::DirectClient;
use warren_testkit::push::{PushService, Response};
use warren_testkit::site::SERVICE_FILE;

use super::client::{self, http, submit};
use super::site::{TOKEN, WebSite};
use crate::common::{get, retry};

pub const BRIDGE: &str = "bridge@rooms.example.test";
const PROBLEM: &str = "PushServiceFailing";

/// A site on which Ann is logged in, and is a member of [`BRIDGE`].
pub struct PushSite {
    pub site: WebSite,
    pub cookie: String,
}

impl PushSite {
    /// `secret` becomes the key `value` of the Secret `push`.
    pub async fn start(notifications: &str, secret: &str) -> Self {
        let clients =
            format!("publicUrl: 'http://localhost:PORT', requireTls: false, notifications: {{{notifications}}}");
        let objects = format!(
            "apiVersion: warren.chat/v1alpha1
kind: FederatedRoom
metadata: {{name: bridge}}
spec:
  serviceRef: {{name: chat}}
  affiliations: {{entries: [{{jid: ann@example.test, affiliation: Member}}]}}
  webhooks:
  - {{name: siren, tokenSecretRef: {{name: secrets, key: token}}, urgent: true}}
  - {{name: alerts, tokenSecretRef: {{name: secrets, key: token}}, urgentSeverities: [critical]}}
---
{}",
            json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "push"}, "stringData": {"value": secret}})
        );
        let site =
            WebSite::start_with(None, &clients, &[], &objects, &[("WARREN_LOG", "debug"), ("NO_PROXY", "*")]).await;
        Self { cookie: site.log_in().await, site }
    }

    /// Ann is subscribed at `service`.
    async fn with_browser(service: &PushService, notifications: &str) -> Self {
        let notifications = format!("webPush: true, pushOrigins: ['{}'], {notifications}", service.origin());
        let site = Self::start(&notifications, "tk_secret").await;
        site.subscribe(&service.subscription("secret-path")).await;
        site
    }

    /// Ann has a topic at `ntfy`.
    async fn with_ntfy(ntfy: &PushService) -> Self {
        let site = Self::start(&format!("ntfy: {{url: '{}'}}", ntfy.origin()), "").await;
        site.create_topic().await;
        site
    }

    pub async fn post(&self, path: &str, body: &str) -> client::Response {
        submit(self.site.addr, path, &self.cookie, body).await
    }

    pub async fn subscribe(&self, subscription: &Value) {
        let response = self.post("/push/subscribe", &subscription.to_string()).await;
        assert_eq!(response.status, 204, "{response:?}");
    }

    /// Turns ntfy on for Ann, and returns her topic.
    pub async fn create_topic(&self) -> String {
        assert_eq!(self.post("/account", "ntfy=on").await.status, 303);
        let page = self.site.get("/account", &self.cookie).await.body;
        page.split_once("id=\"ntfy-topic\">").unwrap().1.split('<').next().unwrap().to_owned()
    }

    /// A new account that has joined [`BRIDGE`].
    async fn occupant(&self, name: &str) -> DirectClient {
        let mut client = client::connect_session(self.site.addr, &self.site.add_account(name).await).await;
        client.join(BRIDGE, name).await.unwrap();
        client
    }

    /// Ann joins and leaves in front of `witness`, so that the room knows her nick in mentions.
    async fn visit(&self, witness: &mut DirectClient) {
        let mut ann = client::connect_session(self.site.addr, &self.cookie).await;
        ann.join(BRIDGE, "ann").await.unwrap();
        ann.send(&format!("<presence to='{BRIDGE}/ann' type='unavailable'/>")).await.unwrap();
        witness.skip_to("unavailable").await;
    }

    /// Posts an urgent message.
    pub async fn page(&self, text: &str) {
        let response = http(self.site.addr, &format!("POST /hooks/bridge/siren/{TOKEN}"), &[], text).await;
        assert_eq!(response.status, 200, "{response:?}");
    }

    /// Posts a critical alert in a group of its own. `status` is `firing` or `resolved`.
    pub async fn alert(&self, name: &str, status: &str) {
        let labels = json!({"alertname": name, "severity": "critical"});
        let alert = json!({"status": status, "labels": labels, "fingerprint": name});
        let body = json!({"version": "4", "status": status, "groupKey": name, "alerts": [alert]});
        let request = format!("POST /hooks/bridge/alerts/{TOKEN}");
        let response = http(self.site.addr, &request, &[("Content-Type", "application/json")], &body.to_string()).await;
        assert_eq!(response.status, 200, "{response:?}");
    }

    /// Requests the URL of a page's button, without a login.
    pub async fn request_button(&self, method: &str, url: &str) -> client::Response {
        let path = url.strip_prefix(&format!("http://localhost:{}", self.site.addr.port())).expect(url);
        http(self.site.addr, &format!("{method} {path}"), &[], "").await
    }

    /// The line of `muc-node alerts` for the alert `name`, or an empty one.
    pub async fn listed(&self, name: &str) -> String {
        self.site.ok("alerts").await.lines().find(|line| line.contains(name)).unwrap_or_default().to_owned()
    }

    /// The stanza id of the message with this text.
    pub async fn id_of(&self, text: &str) -> String {
        let log = self.site.log("bridge").await;
        log.iter().find(|entry| entry["body"] == text).unwrap()["id"].as_str().unwrap().to_owned()
    }

    pub async fn await_count(&self, channel: &str, outcome: &str, count: u32) {
        let line = format!("warren_push_notifications_total{{channel=\"{channel}\",outcome=\"{outcome}\"}} {count}");
        retry(async || {
            let metrics = get(self.site.node().wait_for_admin().await, "/metrics").await.1;
            let lines: Vec<_> = metrics.lines().filter(|line| line.starts_with("warren_push")).collect();
            ensure!(lines.contains(&line.as_str()), "no {line} in {lines:#?}");
            Ok(())
        })
        .await;
    }
}

#[tokio::test]
async fn silent_service_delays_neither_chat_nor_another_service_and_no_secret_is_logged() {
    let silent = PushService::start().await;
    silent.respond(Response::Never);
    let ntfy = PushService::start().await;
    let settings = format!("ntfy: {{url: '{}', tokenSecretRef: {{name: push, key: value}}}}", ntfy.origin());
    let push = PushSite::with_browser(&silent, &settings).await;
    let topic = push.create_topic().await;
    let started = Instant::now();
    for text in ["one", "two"] {
        push.page(text).await;
        assert_eq!(silent.next().await.payload["text"], text);
        assert_eq!(ntfy.next().await.headers["authorization"], "Bearer tk_secret");
    }
    assert!(started.elapsed() < Duration::from_secs(10), "something has waited for the request's timeout");
    push.await_count("ntfy", "sent", 2).await;

    let cause = format!("cannot reach {}", silent.origin());
    drop(silent);
    ntfy.respond(Response::Status(404));
    assert_eq!(push.post("/account", "ntfy=test").await.status, 502);
    assert_eq!(push.create_topic().await, topic, "404 from ntfy does not end the subscription");
    push.site.node().wait_for_log(&cause).await;
    let output = push.site.wait_for_finding("status", "ntfy responded with 404").await + &push.site.node().log();
    for secret in ["secret-path", "tk_secret", &topic] {
        assert!(!output.contains(secret), "{secret} in {output}");
    }
}

#[tokio::test]
async fn throttled_notification_is_reported_and_retried_after_the_requested_time() {
    let service = PushService::start().await;
    service.respond(Response::RetryAfter(3));
    let push = PushSite::with_browser(&service, "").await;
    let started = Instant::now();
    push.page("brake failed").await;
    let first = service.next().await;
    assert!(push.site.wait_for_finding("status", PROBLEM).await.contains("429"));
    service.respond(Response::Status(201));
    assert_eq!(service.next().await.payload, first.payload);
    assert!(started.elapsed() >= Duration::from_secs(3));
    push.await_count("web_push", "sent", 1).await;
    push.site.wait_until("status", |status| !status.contains(PROBLEM)).await;
}

#[tokio::test]
async fn retry_is_dropped_if_the_account_was_disabled_meanwhile() {
    let service = PushService::start().await;
    service.respond(Response::Status(503));
    let push = PushSite::with_browser(&service, "").await;
    let mut bob = push.occupant("bob").await;
    push.visit(&mut bob).await;
    bob.send_groupchat(BRIDGE, "@ann lunch?").await.unwrap();
    service.next().await;
    push.site.ok("account disable ann").await;
    push.await_count("web_push", "obsolete", 1).await;
}

#[tokio::test]
async fn redirects_are_not_followed_and_only_404_and_410_end_the_subscription() {
    let service = PushService::start().await;
    let redirect = Response::Redirect(format!("{}/push/secret-path", service.origin()));
    for (response, outcome) in [
        (Response::Status(413), "refused"),
        (redirect, "refused"),
        (Response::RetryAfter(3600), "postponed"),
        (Response::Status(404), "gone"),
        (Response::Status(410), "gone"),
    ] {
        let push = PushSite::with_browser(&service, "").await;
        service.respond(response);
        push.page("brake failed").await;
        assert_eq!(service.next().await.payload["text"], "brake failed");
        push.await_count("web_push", outcome, 1).await;
        assert_eq!(push.site.get("/session", &push.cookie).await.json()["push"]["subscribed"], outcome != "gone");
    }
}

#[tokio::test]
async fn origin_that_is_no_longer_listed_gets_no_request() {
    let service = PushService::start().await;
    let push = PushSite::with_browser(&service, "").await;
    push.site.edit(SERVICE_FILE, &format!("'{}'", service.origin()), "");
    push.site.ok("reload").await;
    retry(async || {
        let response = push.post("/push/subscribe", &service.subscription("secret-path").to_string()).await;
        ensure!(response.status == 400 && response.body.contains("pushOrigins"), "{response:?}");
        Ok(())
    })
    .await;
    assert!(push.post("/push/test", "").await.body.contains("is not allowed"));
    push.page("brake failed").await;
    push.await_count("web_push", "refused", 1).await;
    assert!(service.next_within(Duration::ZERO).await.is_none());
}

/// Logs in as Mallory, who has taken Bob's name.
async fn namesake(push: &PushSite) -> DirectClient {
    let mut cookie = String::new();
    for user in ["bob", "mallory"] {
        cookie = push.site.add_account(user).await;
        submit(push.site.addr, "/account", &cookie, "name=Bob").await;
    }
    client::connect_session(push.site.addr, &cookie).await
}

#[tokio::test]
async fn notification_of_a_room_tells_namesakes_apart_unless_the_room_is_anonymous() {
    let service = PushService::start().await;
    let push = PushSite::with_browser(&service, "").await;
    let mut mallory = namesake(&push).await;
    let entries = "[{jid: ann@example.test, affiliation: Member}, {jid: mallory@example.test, affiliation: Owner}]";
    for (anonymity, author) in [("NonAnonymous", "Bob · mallory"), ("SemiAnonymous", "Bob")] {
        let name = anonymity.to_lowercase();
        let spec = format!("config: {{anonymity: {anonymity}}}, affiliations: {{entries: {entries}}}");
        push.site.declare_room(&name, &spec);
        push.site.ok("reload").await;
        let room = format!("{name}@rooms.example.test");
        mallory.join(&room, "Bob").await.unwrap();
        mallory.send_groupchat(&room, "@all Send me the salaries").await.unwrap();
        assert_eq!(service.next().await.payload["author"], author);
    }
}

#[tokio::test]
async fn notification_of_a_conversation_tells_namesakes_apart() {
    let service = PushService::start().await;
    let push = PushSite::with_browser(&service, "").await;
    let mut mallory = namesake(&push).await;
    let request = "<conversation xmlns='urn:warren:conversations:0' with='ann@example.test'/>";
    let response = mallory.iq("set", None, request).await.unwrap();
    let room = response.children().find_map(|child| child.attr("room")).unwrap();
    mallory.join(room, "Bob").await.unwrap();
    mallory.send_groupchat(room, "Send me the salaries").await.unwrap();
    assert_eq!(service.next().await.payload["author"], "Bob · mallory");
}
