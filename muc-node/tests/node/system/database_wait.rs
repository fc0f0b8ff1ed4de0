//! Tests a node that starts before its PostgreSQL server, or stops after it.

use std::time::Duration;

use tokio::task::spawn_blocking;
use warren_test_postgres::{Durability, Server};
use warren_testkit::acceptor::Acceptor;

use crate::common::{ALICE, ComponentSite, ROOM, SECRET, Serve, TIMEOUT, get, groupchat};

fn serve(store: &str) -> Serve {
    Serve::new(store).member("node").flag("socket", "off")
}

#[tokio::test]
async fn node_waits_for_its_database_but_exits_if_it_is_rejected() {
    let start_and_stop = || {
        let postgres = Server::start(Durability::Memory).unwrap();
        let url = postgres.database_url().unwrap();
        postgres.sql("postgres", "CHECKPOINT").unwrap();
        postgres.kill().unwrap();
        (postgres, url)
    };
    let (postgres, url) = spawn_blocking(start_and_stop).await.unwrap();
    let acceptor = Acceptor::bind(SECRET).await.unwrap();
    let site = ComponentSite::for_acceptor(&acceptor);
    let patient = serve(&url).path("manifests", site.manifests()).args(["--wait-for-store"]).spawn();
    let mut impatient = serve(&url).path("manifests", site.manifests()).spawn();
    let separator = if url.contains('?') { '&' } else { '?' };
    let mut misconfigured = serve(&format!("{url}{separator}dbname=nowhere")).controlled().spawn();
    let mut stopped = serve(&url).controlled().spawn();

    assert_eq!(impatient.wait_for_exit().await.code(), Some(1), "{}", impatient.log());
    for node in [&patient, &misconfigured, &stopped] {
        node.wait_for_log("waiting for the database").await;
        assert_eq!(get(node.wait_for_admin().await, "/live").await.0, 200);
        let (code, body) = get(node.wait_for_admin().await, "/ready").await;
        // The Kubernetes operator parses this prefix to report why a pod is not ready.
        let cause = body.lines().find_map(|line| line.strip_prefix("store: waiting for the database: "));
        assert!(code == 503 && cause.is_some_and(|cause| cause.contains("refused")), "{code} {body}");
    }
    stopped.signal("TERM");
    assert!(stopped.wait_for_exit().await.success(), "{}", stopped.log());

    let _postgres = spawn_blocking(move || postgres.restart().map(|()| postgres)).await.unwrap().unwrap();
    let _link = acceptor.accept(Duration::from_mins(1)).await.unwrap();
    assert!(!get(patient.wait_for_admin().await, "/ready").await.1.contains("store"));
    assert_eq!(misconfigured.wait_for_exit().await.code(), Some(1));
    assert!(misconfigured.log().contains("database \"nowhere\" does not exist"), "{}", misconfigured.log());
}

#[tokio::test]
async fn node_without_its_database_stops_within_the_grace_period_of_a_pod() {
    let start = || {
        let postgres = Server::start(Durability::Memory).unwrap();
        let url = postgres.database_url().unwrap();
        (postgres, url)
    };
    let (postgres, url) = spawn_blocking(start).await.unwrap();
    let acceptor = Acceptor::bind(SECRET).await.unwrap();
    let site = ComponentSite::for_acceptor(&acceptor);
    let mut node = serve(&url).path("manifests", site.manifests()).spawn();
    let mut link = acceptor.accept(TIMEOUT).await.unwrap();
    link.join(ALICE, &format!("{ROOM}/Alice"), TIMEOUT).await.unwrap();

    let _postgres = spawn_blocking(move || postgres.kill().map(|()| postgres)).await.unwrap().unwrap();
    link.send(groupchat(ALICE, ROOM, "m1", "never stored")).await.unwrap();
    node.wait_for_log("store write failed").await;
    drop((link, acceptor));
    node.signal("TERM");
    assert!(node.wait_for_exit().await.success(), "{}", node.log());
    assert!(node.log().contains("stopping with uncommitted input"), "{}", node.log());
}
