//! Tests of startup. A failed start prints one clear error, exits with 1 and loses no data. SIGTERM during startup
//! exits with 0.

use std::os::unix::fs::PermissionsExt;
use std::time::Duration;

use rusqlite::Connection;
use tokio::net::TcpListener;
use tokio::time::sleep;
use warren_testkit::acceptor::Acceptor;

use crate::common::{ALICE, ComponentSite, NodeProcess, ROOM, SECRET, Serve, TIMEOUT, eventually, get, groupchat, run};

/// Creates a site whose store holds one message, so that tests can detect data loss.
async fn site_with_message() -> (Acceptor, ComponentSite) {
    let acceptor = Acceptor::bind(SECRET).await.unwrap();
    let site = ComponentSite::for_acceptor(&acceptor);
    let mut node = site.serve();
    let mut link = acceptor.accept(TIMEOUT).await.unwrap();
    link.join(ALICE, &format!("{ROOM}/Alice"), TIMEOUT).await.unwrap();
    link.send(groupchat(ALICE, ROOM, "m1", "precious")).await.unwrap();
    link.expect("reflection", TIMEOUT, |s| s.name() == "message" && s.attr("id") == Some("m1")).await.unwrap();
    node.signal("TERM");
    drop(link);
    assert!(node.wait_for_exit().await.success(), "{}", node.log());
    (acceptor, site)
}

async fn assert_message_is_stored(site: &ComponentSite) {
    let log = run(&["log", ROOM, "--store", &site.store_url()], site.dir.path()).await;
    assert!(log.code == 0 && log.out.contains("precious"), "{}{}", log.out, log.err);
}

/// Asserts that the node exits with 1, without a panic, and that its final error contains every `expected` text.
async fn assert_start_fails(mut node: NodeProcess, expected: &[&str]) {
    assert_eq!(node.wait_for_exit().await.code(), Some(1), "{}", node.log());
    let log = node.log();
    let last = &log[log.rfind("muc-node: ").unwrap_or_else(|| panic!("no error message:\n{log}"))..];
    for text in expected {
        assert!(last.contains(text), "no {text:?} in:\n{log}");
    }
    assert!(!log.contains("panicked") && !log.contains("stack backtrace"), "{log}");
}

#[tokio::test]
async fn locked_store_error_names_the_holding_process() {
    let (_acceptor, site) = site_with_message().await;
    let first = site.serve();
    first.wait_for_log("the store is open").await;
    let pid = format!("(pid {})", first.pid());
    assert_start_fails(site.serve(), &["is in use by another process", &pid, "stop that process first"]).await;
    first.kill().await;
    assert_message_is_stored(&site).await;
}

#[tokio::test]
async fn world_readable_store_is_closed_to_other_users() {
    let (_acceptor, site) = site_with_message().await;
    let file = site.store_path().display().to_string();
    std::fs::set_permissions(&file, PermissionsExt::from_mode(0o644)).unwrap();
    let node = site.serve();
    node.wait_for_log("the store is open").await;
    let mode = |suffix| std::fs::metadata(format!("{file}{suffix}")).unwrap().permissions().mode() & 0o777;
    assert_eq!(mode(""), 0o640);
    assert_eq!(["-wal", "-shm"].map(|suffix| mode(suffix) & 0o007), [0, 0]);
    node.kill().await;
}

#[tokio::test]
async fn store_with_a_newer_schema_is_rejected_unchanged() {
    let (_acceptor, site) = site_with_message().await;
    let conn = Connection::open(site.store_path()).unwrap();
    let known: u32 = conn.query_row("SELECT schema FROM meta", [], |r| r.get(0)).unwrap();
    conn.execute("UPDATE meta SET schema = 99", []).unwrap();
    assert_start_fails(site.serve(), &["has schema 99", "run the version that wrote it"]).await;
    conn.execute("UPDATE meta SET schema = ?1", [known]).unwrap();
    assert_message_is_stored(&site).await;
}

#[tokio::test]
async fn full_store_fails_the_start_and_keeps_its_data() {
    let (acceptor, site) = site_with_message().await;
    let conn = Connection::open(site.store_path()).unwrap();
    // Use up the database's free pages.
    conn.execute_batch("CREATE TABLE ballast (x BLOB); INSERT INTO ballast VALUES (zeroblob(100000));").unwrap();
    let pages: u32 = conn.query_row("PRAGMA page_count", [], |r| r.get(0)).unwrap();
    drop(conn);
    // Cap the database at its current size.
    let capped = site.command().store(&format!("{}?max_page_count={pages}", site.store_url()));
    // Startup itself writes little, so declare enough rooms to need new pages.
    site.declare_rooms(200, &format!("  description: {}\n", "x".repeat(900)));
    assert_start_fails(capped.spawn(), &["full"]).await;
    assert_message_is_stored(&site).await;
    // Without the cap, the node starts.
    let node = site.serve();
    let _link = acceptor.accept(TIMEOUT).await.unwrap();
    node.kill().await;
}

#[tokio::test]
async fn file_that_is_not_a_store_is_rejected_unchanged() {
    let acceptor = Acceptor::bind(SECRET).await.unwrap();
    let site = ComponentSite::for_acceptor(&acceptor);
    std::fs::write(site.store_path(), "this is a diary, and long enough to be looked at as a database by anybody")
        .unwrap();
    assert_start_fails(site.serve(), &["is not a Warren store"]).await;
    assert!(std::fs::read_to_string(site.store_path()).unwrap().starts_with("this is a diary"));
}

#[tokio::test]
async fn missing_store_directory_is_reported() {
    let acceptor = Acceptor::bind(SECRET).await.unwrap();
    let site = ComponentSite::for_acceptor(&acceptor);
    let serve = site.command().store(&format!("sqlite:{}/none/rooms.db", site.dir.path().display()));
    assert_start_fails(serve.spawn(), &["cannot be opened", "check that its directory exists"]).await;
}

#[tokio::test]
async fn admin_port_in_use_is_reported() {
    let (_acceptor, site) = site_with_message().await;
    let taken = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let addr = taken.local_addr().unwrap().to_string();
    assert_start_fails(site.command().flag("admin", &addr).spawn(), &[&addr, "--admin"]).await;
    assert_message_is_stored(&site).await;
}

#[tokio::test]
async fn invalid_manifests_fail_the_start_and_change_nothing() {
    let (_acceptor, site) = site_with_message().await;
    let valid = std::fs::read_to_string(site.manifests().join("site.yaml")).unwrap();
    let cases: &[(&str, String, &[&str])] = &[
        ("secret", valid.replace("kind: Secret", "kind: ConfigMap"), &["there is no Secret \"component\"", "help:"]),
        ("typo", valid.replace("homeDomains", "homeDomain"), &["homeDomain", "site.yaml:", "did you mean"]),
        ("no service", "apiVersion: v1\nkind: Secret\nmetadata: {name: x}\n".to_owned(), &["there is no MucService"]),
        ("domain", valid.replace("domain: rooms.", "domain: halls."), &["the address is immutable"]),
        (
            "two services",
            valid.clone()
                + "---\n"
                + &valid
                    .replace("rooms.w", "halls.w")
                    .replace("chat}", "other}")
                    .replace("lobby", "hall")
                    .replace("component}", "component2}")
                    .replace("name: component,", "name: component2,"),
            &["there are 2 MucServices", "default/chat, default/other"],
        ),
    ];
    for (case, yaml, expected) in cases {
        site.write_manifest("site.yaml", yaml);
        let node = site.serve();
        println!("{case}");
        assert_start_fails(node, expected).await;
    }
    std::fs::remove_file(site.manifests().join("site.yaml")).unwrap();
    assert_start_fails(site.serve(), &["contains no manifests"]).await;
    std::fs::remove_dir(site.manifests()).unwrap();
    assert_start_fails(site.serve(), &["cannot be read", "check the path"]).await;
    assert_message_is_stored(&site).await;
}

#[tokio::test]
async fn node_without_manifests_serves_the_stored_configuration() {
    let (acceptor, site) = site_with_message().await;
    let node = Serve::new(&site.store_url()).spawn();
    assert_eq!(acceptor.accept(TIMEOUT).await.unwrap().domain(), "rooms.wonderland.lit");
    node.kill().await;
    let empty = tempfile::tempdir().unwrap();
    let output = run(&["serve", "--store", "sqlite:new.db", "--admin", "off"], empty.path()).await;
    assert_eq!(output.code, 1);
    assert!(output.err.contains("there is no MucService in the store"), "{}", output.err);
}

#[tokio::test]
async fn sigterm_during_startup_exits_cleanly() {
    let (_acceptor, site) = site_with_message().await;
    for after in [0, 1, 2, 4, 8, 16, 32, 64] {
        let mut node = site.serve();
        node.wait_for_signal_handler().await;
        sleep(Duration::from_millis(after)).await;
        node.signal("TERM");
        assert_eq!(node.wait_for_exit().await.code(), Some(0), "after {after} ms:\n{}", node.log());
    }
    assert_message_is_stored(&site).await;
}

#[tokio::test]
async fn readiness_follows_the_link() {
    let acceptor = Acceptor::bind(SECRET).await.unwrap();
    let site = ComponentSite::for_acceptor(&acceptor);
    let node = site.serve();
    let admin = node.wait_for_admin().await;
    assert_eq!(get(admin, "/live").await.0, 200);
    let (status, missing) = get(admin, "/ready").await;
    assert!(status == 503 && missing.contains("link:"), "{status} {missing}");
    let link = acceptor.accept(TIMEOUT).await.unwrap();
    node.wait_for_log("the link is up").await;
    assert_eq!(get(admin, "/ready").await, (200, "ready\n".to_owned()));
    drop(link);
    node.wait_for_log("the link is down").await;
    assert_eq!(get(admin, "/ready").await.0, 503);
    let _again = acceptor.accept(TIMEOUT).await.unwrap();
    for line in
        ["warren_link_connects_total 2", "warren_link_online 1", "warren_rooms_loaded ", "warren_deliveries_total "]
    {
        eventually(line, async || get(admin, "/metrics").await.1.contains(line)).await;
    }
    let (status, metrics) = get(admin, "/metrics").await;
    assert_eq!(status, 200);
    assert!(!metrics.contains("lobby"), "the metrics contain a room name");
    assert_eq!(get(admin, "/").await.0, 404);
}

#[tokio::test]
async fn wrong_secret_is_logged_and_retried() {
    let acceptor = Acceptor::bind("another").await.unwrap();
    let site = ComponentSite::for_acceptor(&acceptor);
    let node = site.serve();
    assert!(acceptor.accept(TIMEOUT).await.is_err());
    node.wait_for_log("the secret of component rooms.wonderland.lit was refused by the server").await;
    assert!(acceptor.accept(TIMEOUT).await.is_err(), "the retry must also be rejected");
    assert!(!node.log().contains(SECRET), "the secret is in the log");
}
