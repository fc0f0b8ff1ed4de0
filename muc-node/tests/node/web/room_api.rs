//! What the token of a room's `spec.api` can read and change.

use anyhow::ensure;
use serde_json::{Value, json};
use warren_testkit::push::PushService;
use warren_testkit::site::SERVICE_FILE;

use super::client::{Response, http, submit};
use super::site::{ROOM, TOKEN, WebSite};
use crate::common::retry;

const OPS: &str = "the-token-of-the-ops-team";
const DB: &str = "the-token-of-the-db-team";

fn secret(name: &str, token: &str) -> String {
    json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": name}, "stringData": {"token": token}})
        .to_string()
}

/// The rooms `ops` and `db` each have a token, and `lobby` has none.
async fn start() -> WebSite {
    start_with("").await
}

async fn start_with(clients: &str) -> WebSite {
    let clients = format!("publicUrl: 'http://localhost:PORT', requireTls: false, {clients}");
    let site = WebSite::start_with(None, &clients, &[], "", &[("NO_PROXY", "*")]).await;
    let api = |name| format!("api: {{tokenSecretRef: {{name: {name}, key: token}}}}");
    site.write("ops-api.yaml", &secret("ops-api", OPS));
    site.write("db-api.yaml", &secret("db-api", DB));
    site.declare_room("db", &api("db-api"));
    site.declare_room("lobby", "title: Lobby");
    site.edit(SERVICE_FILE, "  webhooks:", &format!("  {}\n  webhooks:", api("ops-api")));
    site.ok("reload").await;
    await_status(&site, "GET /api/rooms/ops/on-call", OPS, 200).await;
    await_status(&site, "GET /api/rooms/db/on-call", DB, 200).await;
    site
}

async fn call(site: &WebSite, request: &str, token: &str, body: &str) -> Response {
    http(site.addr, request, &[("Authorization", &format!("Bearer {token}"))], body).await
}

async fn await_status(site: &WebSite, request: &str, token: &str, status: u16) {
    retry(async || {
        let response = call(site, request, token, "").await;
        ensure!(response.status == status, "{response:?}\n{}", site.node().log());
        Ok(())
    })
    .await;
}

fn requests(room: &str) -> [String; 5] {
    ["GET alerts", "GET timeline", "GET on-call", "PUT on-call", "DELETE on-call"]
        .map(|request| request.replace(' ', &format!(" /api/rooms/{room}/")))
}

async fn report(site: &WebSite, status: &str) {
    let labels = json!({"alertname": "DiskFull", "severity": "critical"});
    let alert = json!({"status": status, "labels": labels, "annotations": {"summary": "<db_1>"}, "fingerprint": "f"});
    let body = json!({"alerts": [alert]}).to_string();
    assert_eq!(http(site.addr, &format!("POST /hooks/ops/alerts/{TOKEN}"), &[], &body).await.status, 200);
}

#[tokio::test]
async fn token_reads_no_other_room_and_nothing_after_its_secret_is_deleted() {
    let site = start().await;
    let mut ann = site.occupant().await;
    ann.send(&format!("<message to='{ROOM}' type='groupchat'><body>only for ops</body></message>")).await.unwrap();
    ann.skip_to("only for ops").await;
    assert!(call(&site, "GET /api/rooms/ops/timeline", OPS, "").await.body.contains("only for ops"));
    assert_eq!(call(&site, "GET /api/rooms/db/timeline", DB, "").await.json()["events"], json!([]));

    let refusal = call(&site, "GET /api/rooms/absent/alerts", DB, "").await.body;
    for (room, token) in [
        ("ops", DB),
        ("ops", TOKEN),
        ("ops", ""),
        ("db", OPS),
        ("lobby", OPS),
        ("db%2F..%2Fops", DB),
        ("ops%40rooms.example.test%2Fdb", DB),
    ] {
        for request in requests(room) {
            let response = call(&site, &request, token, "ann").await;
            assert_eq!((response.status, &response.body), (401, &refusal), "{request} with {token}");
        }
    }
    assert_eq!(call(&site, "POST /hooks/ops/alerts", OPS, "text").await.status, 401);
    assert_eq!(site.get("/api/rooms/ops/timeline", &site.log_in().await).await.status, 401);

    std::fs::remove_file(site.path("manifests/ops-api.yaml")).unwrap();
    site.assert_fails("reload", "ops-api").await;
    await_status(&site, "GET /api/rooms/ops/alerts", OPS, 401).await;
    for request in requests("ops") {
        assert_eq!(call(&site, &request, OPS, "ann").await.status, 401, "{request}");
    }
    assert_eq!(call(&site, "GET /api/rooms/db/alerts", DB, "").await.json(), json!({"alerts": []}));
}

#[tokio::test]
async fn scheduler_and_administrator_hand_over() {
    let site = start().await;
    site.add_account("tina").await;
    let mut ann = site.occupant().await;
    let path = "/api/rooms/ops/on-call";
    let tina = json!({"user": "tina", "name": "tina", "address": "tina@example.test"});
    retry(async || {
        let response = call(&site, &format!("PUT {path}"), OPS, "tina\n").await;
        ensure!(response.json() == tina, "{response:?}");
        Ok(())
    })
    .await;
    ann.skip_to("tina is on call.").await;
    for body in ["tnia", ""] {
        assert_eq!(call(&site, &format!("PUT {path}"), OPS, body).await.status, 400);
    }
    assert_eq!(call(&site, &format!("GET {path}"), OPS, "").await.json(), tina);

    assert!(site.ok("on-call ops ann").await.starts_with("Ann (ann@example.test) is on call in ops"));
    site.assert_fails("on-call ops tnia", "no member").await;
    assert_eq!(call(&site, &format!("DELETE {path}"), OPS, "").await.json()["user"], Value::Null);
    assert!(site.ok("on-call ops").await.starts_with("Nobody is on call"));
    let log = site.node().log();
    assert!(log.lines().any(|line| ["token", "on-call", "tina", ROOM].iter().all(|it| line.contains(it))), "{log}");
}

#[tokio::test]
async fn timeline_has_the_incident_in_order() {
    let ntfy = PushService::start().await;
    let site = start_with(&format!("notifications: {{ntfy: {{url: '{}'}}}}", ntfy.origin())).await;
    assert_eq!(submit(site.addr, "/account", &site.log_in().await, "ntfy=on").await.status, 303);
    let mut ann = site.occupant().await;
    let say = |body: &str| format!("<message to='{ROOM}' type='groupchat'><body>{body}</body></message>");
    ann.send(&say("/oncall me")).await.unwrap();
    ann.skip_to("Ann is on call.").await;
    report(&site, "firing").await;
    site.wait_for("log ops", "Paged Ann").await;
    let alerts = call(&site, "GET /api/rooms/ops/alerts", OPS, "").await.json();
    assert_eq!([&alerts["alerts"][0]["name"], &alerts["alerts"][0]["state"]], ["DiskFull", "paging"]);
    ann.mark_alert(ROOM, "acknowledged", alerts["alerts"][0]["id"].as_str().unwrap()).await.unwrap();
    ann.send(&say("[see](https://a.test) *this*")).await.unwrap();
    ann.skip_to("*this*").await;
    report(&site, "resolved").await;
    ann.skip_to("[RESOLVED]").await;

    let markdown = call(&site, "GET /api/rooms/ops/timeline?format=markdown", OPS, "").await;
    assert_eq!(markdown.header("content-type"), "text/markdown; charset=utf-8");
    let lines = markdown.body.lines().filter_map(|line| line.strip_prefix("- ")?.split_once(' ')).map(|(_, text)| text);
    assert_eq!(
        lines.collect::<Vec<_>>(),
        [
            "**Hand-over** Ann put Ann on call",
            "**Alert** Critical alert from example.test: DiskFull: \\<db\\_1\\>",
            "**Page** Paged Ann: DiskFull",
            "**Response** Ann acknowledged DiskFull",
            "Ann: \\[see\\](https://a.test) \\*this\\*",
            "**End** Resolved: DiskFull: \\<db\\_1\\>",
        ]
    );
    let timeline = call(&site, "GET /api/rooms/ops/timeline", OPS, "").await.json();
    let events = timeline["events"].as_array().unwrap();
    let kinds: Vec<_> = events.iter().map(|event| &event["kind"]).collect();
    assert_eq!(kinds, ["handOver", "alert", "page", "acknowledged", "message", "resolved"]);
    assert_eq!(events[2]["people"], json!(["Ann"]));
    assert_eq!(events[3]["alerts"][0], alerts["alerts"][0]["id"]);
    assert!(site.ok("log ops").await.contains("Ann has acknowledged an alert"));

    for query in ["from=yesterday", "format=pdf", "since=2027-01-01", "cursor=1", "from=2027-01-02&to=2027-01-01"] {
        let response = call(&site, &format!("GET /api/rooms/ops/timeline?{query}"), OPS, "").await;
        assert_eq!((response.status, &response.json()["ok"]), (400, &json!(false)), "{query}");
    }
}

#[tokio::test]
async fn long_timeline_continues_at_its_next_address() {
    let site = start().await;
    // Each post becomes 32 messages.
    let text = "x".repeat(32 * 4096);
    for _ in 0..17 {
        assert_eq!(http(site.addr, &format!("POST /hooks/ops/alerts/{TOKEN}"), &[], &text).await.status, 200);
    }
    let first = call(&site, "GET /api/rooms/ops/timeline", OPS, "").await;
    let next = first.json()["next"].as_str().unwrap().to_owned();
    assert_eq!(first.header("link"), format!("<{next}>; rel=\"next\""));
    let second = call(&site, &format!("GET {}", &next[next.find("/api/").unwrap()..]), OPS, "").await.json();
    let count = |page: &Value| page["events"].as_array().unwrap().len();
    assert_eq!((count(&first.json()), count(&second), &second["next"]), (512, 32, &Value::Null));
}
