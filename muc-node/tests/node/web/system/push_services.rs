//! A real ntfy server, and an independent implementation of Web Push.

use std::net::Ipv4Addr;
use std::time::Duration;

use serde_json::{Value, json};
use tokio::time::timeout;
use warren_testkit::peers::Ca;
use warren_testkit::real::ntfy::Ntfy;
use warren_testkit::site::SERVICE_FILE;

use super::harness::Script;
use crate::common::TIMEOUT;
use crate::web::push_services::{BRIDGE, PushSite};

const REFUSED_PAGE_DELAY: Duration = Duration::from_secs(30);
const FIRST_REMINDER_DELAY: Duration = Duration::from_mins(1);
const TEXT: &str = "Bremse ausgefallen: Öl \"leer\" 🚢";

#[tokio::test]
async fn ntfy_with_the_settings_of_the_manual_serves_an_office_and_gets_a_page_once_the_token_is_set() {
    let manual = include_str!("../../../../../docs/notifications.md");
    let settings =
        manual.lines().map(str::trim).filter(|line| line.starts_with("auth-") || line.starts_with("visitor-"));
    let settings = settings.collect::<Vec<_>>().join("\n").replace("/var/lib/ntfy", "DIR");
    let ntfy = Ntfy::start_with(Ipv4Addr::LOCALHOST, &settings).await.unwrap();
    let mut output = String::new();
    for command in manual.lines().filter_map(|line| line.trim().strip_prefix("sudo ntfy ")) {
        output = ntfy.run(&command.replace('\'', "")).await.unwrap();
    }
    let token = output.split_whitespace().find(|word| word.starts_with("tk_")).expect(&output);
    let push = PushSite::start(&format!("ntfy: {{url: '{}'}}", ntfy.url()), token).await;
    let mut office = Vec::new();
    for colleague in 0..100 {
        office.push(ntfy.subscribe(&format!("warren-{colleague}")).await.unwrap());
    }
    let mut phone = ntfy.subscribe(&push.create_topic().await).await.unwrap();
    assert!(push.post("/account", "ntfy=test").await.body.contains("needs a token"));
    push.site.wait_for_finding("status", "ntfy responded with 403").await;
    push.page(TEXT).await;
    push.await_count("ntfy", "refused", 1).await;

    push.site.edit(SERVICE_FILE, "ntfy: {", "ntfy: {tokenSecretRef: {name: push, key: value}, ");
    push.site.ok("reload").await;
    push.site.wait_until("status", |status| !status.contains("PushServiceFailing")).await;
    let id = push.id_of(TEXT).await;
    let message = timeout(REFUSED_PAGE_DELAY + TIMEOUT, phone.next()).await.unwrap().unwrap();
    assert_eq!(message["priority"], 5);
    assert_eq!(message["title"], "Urgent: bridge");
    let room = BRIDGE.replace('@', "%40");
    assert_eq!(message["click"], format!("http://localhost:{}/chat#room={room}&message={id}", push.site.addr.port()));
    assert!(!message.to_string().contains("Bremse"), "{message}");

    push.alert("DiskFull", "firing").await;
    let page = timeout(TIMEOUT, phone.next_page()).await.unwrap().unwrap();
    assert!(!format!("{page:?}").contains("DiskFull"), "{page:?}");
    push.alert("DiskFull", "resolved").await;
    assert_eq!(timeout(TIMEOUT, phone.next_clear()).await.unwrap().unwrap(), page.sequence);
}

#[tokio::test]
async fn page_names_its_alert_has_a_button_and_is_cleared_with_its_reminder_at_the_end() {
    let ntfy = Ntfy::start().await.unwrap();
    let push = PushSite::start(&format!("ntfy: {{url: '{}', includeText: true}}", ntfy.url()), "").await;
    let mut phone = ntfy.subscribe(&push.create_topic().await).await.unwrap();
    push.post("/account", "ntfy=test").await;
    assert_eq!(timeout(TIMEOUT, phone.next_page()).await.unwrap().unwrap().title, "Test page");

    push.alert("DiskFull", "firing").await;
    let first = timeout(TIMEOUT, phone.next_page()).await.unwrap().unwrap();
    assert_eq!(first.title, "DiskFull · Urgent: bridge");
    let reminder = timeout(FIRST_REMINDER_DELAY + TIMEOUT, phone.next_page()).await.unwrap().unwrap();
    assert!(reminder.is_reminder() && reminder.sequence != first.sequence, "{reminder:?}");
    assert_eq!(push.request_button("POST", &reminder.button.unwrap()).await.status, 204);
    assert!(push.listed("DiskFull").await.contains("acknowledged"));

    push.alert("DiskFull", "resolved").await;
    for sequence in [reminder.sequence, first.sequence] {
        assert_eq!(timeout(TIMEOUT, phone.next_clear()).await.unwrap().unwrap(), sequence);
    }
}

#[tokio::test]
async fn urgent_messages_with_their_text_outlast_the_rate_limit_of_ntfy() {
    let limits = "visitor-request-limit-burst: 1\nvisitor-request-limit-replenish: 2s";
    let ntfy = Ntfy::start_with(Ipv4Addr::LOCALHOST, limits).await.unwrap();
    let push = PushSite::start(&format!("ntfy: {{url: '{}', includeText: true}}", ntfy.url()), "").await;
    let mut phone = ntfy.subscribe(&push.create_topic().await).await.unwrap();
    push.post("/account", "ntfy=test").await;
    assert!(push.post("/account", "ntfy=test").await.body.contains("visitor-request-limit-exempt-hosts"));
    push.page(TEXT).await;
    let expected = format!("siren: {TEXT}");
    while timeout(TIMEOUT, phone.next()).await.expect("the message").unwrap()["message"] != expected {}
}

#[tokio::test]
async fn independent_implementation_verifies_and_decrypts_web_push_over_https() {
    let dir = tempfile::tempdir().unwrap();
    let ca = Ca::new(dir.path()).unwrap();
    let cert = ca.issue(&["localhost"]).unwrap();
    let mut script = Script::start("web-push-verifier.mjs", &json!({"cert": cert, "key": cert.with_extension("key")}));
    let origin = script.read().await.unwrap();
    let settings = format!("webPush: true, pushOrigins: ['{origin}'], caSecretRef: {{name: push, key: value}}");
    let push = PushSite::start(&settings, ca.pem()).await;
    script.write(push.site.get("/session", &push.cookie).await.json()["push"]["key"].as_str().unwrap()).await;
    let mut read = async || {
        let line = timeout(TIMEOUT, script.read()).await.unwrap().expect("the script accepts the request");
        serde_json::from_str::<Value>(&line).unwrap()
    };
    push.subscribe(&read().await).await;

    let response = push.post("/push/test", "").await;
    assert_eq!(response.status, 204, "{response:?}");
    assert_eq!(read().await, json!({"test": true}));
    push.page(TEXT).await;
    let id = push.id_of(TEXT).await;
    let expected = json!({
        "room": BRIDGE, "id": id, "name": "bridge", "author": "siren", "text": TEXT,
        "private": false, "urgent": true, "alert": false, "named": false, "attempt": 1, "count": 1,
    });
    assert_eq!(read().await, expected);
}
