//! Tests of graceful shutdown.

use std::time::{Duration, Instant};

use tokio::time::sleep;
use warren_testkit::acceptor::Acceptor;

use crate::common::{ALICE, BOB, ComponentSite, ROOM, SECRET, TIMEOUT, groupchat, read_to_stream_close, run};

#[tokio::test]
async fn sigterm_under_load_loses_no_message() {
    let acceptor = Acceptor::bind(SECRET).await.unwrap();
    let site = ComponentSite::for_acceptor(&acceptor);
    let mut node = site.serve();
    let mut link = acceptor.accept(TIMEOUT).await.unwrap();
    link.join(ALICE, &format!("{ROOM}/Alice"), TIMEOUT).await.unwrap();
    link.join(BOB, &format!("{ROOM}/Bob"), TIMEOUT).await.unwrap();
    for n in 0..500 {
        if n == 250 {
            node.signal("TERM");
        }
        link.send(groupchat(ALICE, ROOM, &format!("m{n}"), &format!("number {n}"))).await.unwrap();
    }
    let arrivals = link.wait_for_close(TIMEOUT).await.unwrap();
    assert_eq!(node.wait_for_exit().await.code(), Some(0), "{}", node.log());
    let delivered: Vec<_> = arrivals
        .iter()
        .map(|arrival| &arrival.stanza)
        .filter(|stanza| stanza.attr("to") == Some(BOB) && stanza.has_child("body", "jabber:component:accept"))
        .map(|stanza| stanza.attr("id").unwrap().to_owned())
        .collect();
    let log = run(&["log", ROOM, "--store", &site.store_url(), "--format", "json"], site.dir.path()).await;
    let logged: Vec<_> =
        log.out.lines().filter_map(|line| line.split("\"client_id\":\"").nth(1)?.split('"').next()).collect();
    assert!(delivered.len() <= logged.len(), "{} delivered, {} logged", delivered.len(), logged.len());
    assert!(
        logged.iter().zip(&delivered).all(|(logged, delivered)| logged == delivered),
        "the delivery order differs from the log"
    );
    assert_eq!(logged, (0..logged.len()).map(|n| format!("m{n}")).collect::<Vec<_>>(), "the log has gaps");
    // The node keeps reading until the server closes its stream, so it logs every message sent before that.
    assert_eq!(logged.len(), 500, "{} delivered", delivered.len());
}

#[tokio::test]
async fn node_keeps_reading_after_closing_its_stream() {
    let acceptor = Acceptor::bind(SECRET).await.unwrap();
    let site = ComponentSite::for_acceptor(&acceptor);
    let mut node = site.serve();
    let (mut socket, _) = acceptor.accept_socket(TIMEOUT).await.unwrap();
    node.wait_for_log("the link is up").await;
    node.signal("TERM");
    read_to_stream_close(&mut socket).await;
    // Simulate a slow server that still has stanzas to deliver.
    sleep(Duration::from_secs(3)).await;
    let join =
        format!("<presence from='{ALICE}' to='{ROOM}/Alice'><x xmlns='http://jabber.org/protocol/muc'/></presence>");
    let late = join + &groupchat(ALICE, ROOM, "late", "too late?") + "</stream:stream>";
    tokio::io::AsyncWriteExt::write_all(&mut socket, late.as_bytes()).await.unwrap();
    assert_eq!(node.wait_for_exit().await.code(), Some(0), "{}", node.log());
    let log = run(&["log", ROOM, "--store", &site.store_url()], site.dir.path()).await;
    assert!(log.out.contains("too late?"), "{}", log.out);
}

mod system {
    use super::*;

    #[tokio::test]
    async fn server_that_stops_reading_does_not_outlast_the_grace_period_of_a_pod() {
        let acceptor = Acceptor::bind(SECRET).await.unwrap();
        let site = ComponentSite::for_acceptor(&acceptor);
        let mut node = site.serve();
        let (mut socket, _) = acceptor.accept_socket(TIMEOUT).await.unwrap();
        node.wait_for_log("the link is up").await;
        let status = "x".repeat(400);
        for n in 0..200 {
            let content = format!("<x xmlns='http://jabber.org/protocol/muc'/><status>{status}</status>");
            let join = format!("<presence from='{n}{ALICE}' to='{ROOM}/{n}'>{content}</presence>");
            tokio::io::AsyncWriteExt::write_all(&mut socket, join.as_bytes()).await.unwrap();
        }
        sleep(Duration::from_secs(1)).await;
        let start = Instant::now();
        node.signal("TERM");
        assert_eq!(node.wait_for_exit().await.code(), Some(0), "{}", node.log());
        assert!((10..25).contains(&start.elapsed().as_secs()), "{:?}", start.elapsed());
    }

    #[tokio::test]
    async fn sigterm_without_a_server_exits_promptly() {
        let acceptor = Acceptor::bind(SECRET).await.unwrap();
        let site = ComponentSite::for_acceptor(&acceptor);
        drop(acceptor);
        let mut node = site.serve();
        node.wait_for_log("cannot connect to the server").await;
        let start = Instant::now();
        node.signal("TERM");
        assert_eq!(node.wait_for_exit().await.code(), Some(0), "{}", node.log());
        assert!(start.elapsed() < Duration::from_secs(3));
    }
}
