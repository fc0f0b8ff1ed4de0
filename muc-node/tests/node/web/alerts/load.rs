//! Storms of notifications, and large ones.

use futures::future::join_all;
use futures::{StreamExt, stream};

use super::*;
use crate::web::client::connect_session;

const MAX_BODY_BYTES: usize = 4 << 20;
const MAX_OPEN_WARNINGS: usize = 20_000;

#[tokio::test]
async fn every_critical_group_of_a_storm_pages_in_few_messages() {
    let site = WebSite::on_loopback("").await;
    let mut ann = site.occupant().await;
    let names: Vec<_> = (0..31).map(|n| format!("Down{n}")).collect();
    let bodies: Vec<_> = names.iter().map(|name| group(name, &[named("firing", "critical", name)])).collect();
    join_all(bodies.iter().map(|body| post(&site, body))).await;

    let mut reported = 0;
    let mut messages = 0;
    while reported < names.len() {
        let page = ann.skip_to("<body>[FIRING:").await;
        assert!(page.contains(URGENT), "{page}");
        reported += page.split_once("[FIRING:").unwrap().1.split(']').next().unwrap().parse::<usize>().unwrap();
        messages += 1;
    }
    assert!(messages < 10, "{messages}");
    let expected: Vec<_> = names.iter().map(|name| (name, "paging")).collect();
    ann.check_alerts(ROOM, &expected).await.unwrap();
}

#[tokio::test]
async fn floods_of_warnings_and_plain_posts_refuse_no_notification() {
    let site = WebSite::on_loopback("").await;
    let mut ann = site.occupant().await;
    let names: Vec<_> = (0..300).map(|n| format!("Slow{n}")).collect();
    let warnings: Vec<_> = names.iter().map(|name| group(name, &[named("firing", "warning", name)])).collect();
    let plain = stream::iter(0..100).map(|_| try_post(&site, "hi")).buffer_unordered(100).collect::<Vec<_>>();
    let warnings = stream::iter(&warnings).for_each_concurrent(150, |body| post(&site, body));
    let (plain, ()) = tokio::join!(plain, warnings);
    assert!(plain.iter().any(|response| response.status == 429));

    post(&site, &group("Down", &[named("firing", "critical", "Down")])).await;
    assert!(ann.skip_to("- Down").await.contains(URGENT));
    let expected: Vec<_> = names.iter().map(|name| (name.as_str(), "quiet")).chain([("Down", "paging")]).collect();
    ann.check_alerts(ROOM, &expected).await.unwrap();
    site.wait_for_finding("status", "webhookPostsPerMinute").await;
}

#[tokio::test]
async fn warnings_beyond_the_bound_get_503_and_a_critical_alert_still_pages() {
    let site = WebSite::on_loopback("").await;
    let warning = |n: usize| json!({"labels": {"n": n}});
    let warnings: Vec<_> = (0..MAX_OPEN_WARNINGS).map(warning).collect();
    for (key, alerts) in warnings.chunks(2000).enumerate() {
        post(&site, &group(&key.to_string(), alerts)).await;
    }
    let body = group("last", &[warning(MAX_OPEN_WARNINGS), named("firing", "critical", "Down")]);
    let refused = try_post(&site, &body.to_string()).await;
    assert!(refused.status == 503 && refused.body.contains("too many open alerts"), "{refused:?}");
    let status = site.wait_for_finding("status", "WebhookRefused").await;
    assert!(status.contains("resolve or close some"), "{status}");
    let mut ann = connect_session(site.addr, &site.log_in().await).await;
    let list = ann.ask("get", Some(ROOM), "<alerts xmlns='urn:warren:alerts:0' max='1'/>").await;
    assert!(list.contains("paging='1'") && list.contains(&format!("quiet='{MAX_OPEN_WARNINGS}'")), "{list}");

    post(&site, &group("0", &warnings[..1])).await;
    post(&site, &body).await;
}

/// A body just below the limit, with `item` repeated between `start` and `end`. Each `#` becomes the item's number.
fn large_body(start: &str, item: &str, end: &str) -> String {
    let mut body = start.to_owned();
    for number in 0_u32.. {
        body += &item.replace('#', &number.to_string());
        if body.len() > MAX_BODY_BYTES - 2000 {
            break;
        }
        body.push(',');
    }
    body + end
}

/// Posts eight bodies at once, and asserts their statuses and the growth of the node's peak memory.
async fn assert_memory_is_bounded(bodies: [(&str, u16); 8]) {
    let site = WebSite::on_loopback("").await;
    let idle = site.node().resident_bytes();
    let responses = join_all(bodies.map(|(body, _)| try_post(&site, body))).await;
    let status = std::fs::read_to_string(format!("/proc/{}/status", site.node().pid())).unwrap();
    let peak_kib: u64 = status.split("VmHWM:").nth(1).unwrap().split_whitespace().next().unwrap().parse().unwrap();
    let growth = peak_kib * 1024 - idle;
    println!("the peak is {growth} bytes above idle");
    assert!(growth < 100_000_000, "{growth} bytes");
    for (response, (body, expected)) in responses.iter().zip(bodies) {
        assert_eq!(response.status, expected, "{}: {response:?}", &body[..40]);
    }
}

/// A large body needs seconds of CPU time within a timeout, which the crowded default suite does not ensure.
mod system {
    use anyhow::Context;
    use tokio::task::spawn_blocking;
    use warren_test_postgres::{Durability, Server};

    use super::*;

    #[tokio::test]
    async fn eight_large_bodies_of_small_values_take_less_than_100_megabytes() {
        let bodies = [
            (large_body(r#"{"text":"hi","unknown":["#, r#"{"a":1}"#, "]}"), 200),
            (large_body(r#"{"text":"hi","#, r##""#":0"##, "}"), 200),
            (large_body(r#"{"attachments":["#, r#"{"text":"a"}"#, "]}"), 413),
            (large_body(r#"{"blocks":["#, "[[[0]]]", "]}"), 413),
            (large_body(r#"{"alerts":[{"labels":{"#, r##""#":"""##, "}}]}"), 413),
            (large_body(r#"{"text":""#, r"`\n<t:1>", r#""}"#), 413),
            (large_body(r#"{"alerts":[{"labels":{},"annotations":{"summary":""#, "@a b ", r#""}}]}"#), 200),
            (large_body("[", r#"{"a":1}"#, "]"), 413),
        ];
        assert_memory_is_bounded(bodies.each_ref().map(|(body, status)| (body.as_str(), *status))).await;
    }

    #[tokio::test]
    async fn eight_large_notifications_take_less_than_100_megabytes() {
        let mut alert = named("firing", "critical", "Down#");
        alert["annotations"]["description"] = "The disk is full. ".repeat(10).into();
        let body = large_body(r#"{"groupKey":"a","alerts":["#, &alert.to_string(), "]}");
        assert_memory_is_bounded([(body.as_str(), 200); 8]).await;
    }

    #[tokio::test]
    async fn large_notification_reaches_a_room_on_another_node() {
        let postgres = spawn_blocking(|| Server::start(Durability::Memory)).await.unwrap().unwrap();
        let clients = "publicUrl: 'http://localhost:PORT', requireTls: false";
        let mut site = WebSite::start_with(Some(postgres.database_url().unwrap()), clients, &[], "", &[]).await;
        let binary = site.binary;
        site.add_node(binary).await;
        let alerts: Vec<_> =
            (0..400).map(|n| alert("firing", "warning", &format!("@{n} {}", "x".repeat(4000)))).collect();
        let body = group("a", &alerts).to_string();
        let token = "tokenSecretRef: {name: secrets, key: token}";
        for number in 0..16 {
            site.declare_room(&format!("db{number}"), &format!("webhooks: [{{name: alerts, {token}}}]"));
        }
        site.ok("reload").await;
        let room = retry(async || {
            // The list names the node only of a loaded room.
            let slow = group("slow", &[alert("firing", "warning", "slow")]).to_string();
            for number in 0..16 {
                http(site.addr, &format!("POST /hooks/db{number}/alerts/{TOKEN}"), &[], &slow).await;
            }
            let rooms = site.ok("rooms").await;
            let remote = rooms.lines().find(|line| line.starts_with("db") && line.contains("node-2"));
            Ok(remote.and_then(|line| line.split('@').next()).context(rooms.clone())?.to_owned())
        })
        .await;
        let response = http(site.addr, &format!("POST /hooks/{room}/alerts/{TOKEN}"), &[], &body).await;
        assert_eq!(response.status, 200, "{response:?}");
    }
}
