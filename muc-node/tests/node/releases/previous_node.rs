//! Tests the change of the nodes' protocol number, with a node of release 0.5.0.

use anyhow::Result;
use minidom::Element;
use warren_test_postgres::Server;
use warren_testkit::acceptor::{Acceptor, Link};
use warren_testkit::node::Serve;
use warren_testkit::poll::LONG_TIMEOUT;

use crate::common::{ALICE, BOB, ComponentSite, DEFAULT_TTL, NodeProcess, ROOM, SECRET, TIMEOUT, groupchat};

fn previous(serve: Serve) -> Serve {
    let binary: &str = std::env::var("WARREN_PREVIOUS_BINARY").expect("WARREN_PREVIOUS_BINARY is set").leak();
    serve.binary(binary)
}

async fn accept_occupants(acceptor: &Acceptor) -> Result<Link> {
    let mut link = acceptor.accept(TIMEOUT).await?;
    link.join(ALICE, &format!("{ROOM}/Alice"), TIMEOUT).await?;
    link.join(BOB, &format!("{ROOM}/Bob"), TIMEOUT).await?;
    Ok(link)
}

/// Sends a message as Alice, without joining, and waits until Bob receives it.
async fn talk(link: &mut Link, id: &str) -> Result<()> {
    link.send(groupchat(ALICE, ROOM, id, id)).await?;
    let is_delivery = |stanza: &Element| stanza.attr("to") == Some(BOB) && stanza.attr("id") == Some(id);
    link.expect(id, TIMEOUT, is_delivery).await.map(drop)
}

async fn assert_store_is_refused(serve: Serve) {
    let mut node = previous(serve).spawn();
    assert!(!node.wait_for_exit().await.success());
    assert!(node.log().contains("run the version that wrote it"), "{}", node.log());
}

/// Starts a node of this build beside one of 0.5.0, and ends the latter with `end`.
async fn upgrade_postgres(end: impl AsyncFnOnce(&mut NodeProcess) -> Result<()>) -> Result<()> {
    let acceptor = Acceptor::bind(SECRET).await?;
    let site = ComponentSite::for_acceptor(&acceptor);
    let url = Server::shared().database_url()?;
    let member = |name| site.member(&url, name, DEFAULT_TTL);
    let mut old = previous(member("old")).spawn();
    let mut link = accept_occupants(&acceptor).await?;

    let new = member("new").spawn_with_admin()?;
    new.wait_for_log("waiting for nodes of another protocol to stop").await;
    let (status, reasons) = new.get("/ready").await?;
    assert!(status == 503 && reasons.contains("nodes of protocol 0") && reasons.contains("(old)"), "{reasons}");
    assert_eq!(new.get("/live").await?.0, 200);
    assert!(!new.log().contains("migrating the store"), "{}", new.log());
    talk(&mut link, "before").await?;

    end(&mut old).await?;
    let mut link = acceptor.accept(LONG_TIMEOUT).await?;
    talk(&mut link, "after").await?;
    assert_store_is_refused(member("old")).await;
    talk(&mut link, "still").await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the previous release's binary in WARREN_PREVIOUS_BINARY; run `make test-upgrade`"]
async fn new_node_waits_until_the_previous_one_has_stopped_and_keeps_its_occupants() -> Result<()> {
    upgrade_postgres(async |old| old.stop().await).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the previous release's binary in WARREN_PREVIOUS_BINARY; run `make test-upgrade`"]
async fn new_node_takes_over_from_a_previous_one_that_has_crashed() -> Result<()> {
    upgrade_postgres(async |old| old.kill9().await).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the previous release's binary in WARREN_PREVIOUS_BINARY; run `make test-upgrade`"]
async fn occupants_keep_their_rooms_on_sqlite_and_the_previous_node_cannot_return() -> Result<()> {
    let acceptor = Acceptor::bind(SECRET).await?;
    let site = ComponentSite::for_acceptor(&acceptor);
    let mut old = previous(site.command()).spawn();
    let mut link = accept_occupants(&acceptor).await?;
    talk(&mut link, "before").await?;
    old.stop().await?;

    let mut new = site.command().spawn();
    talk(&mut acceptor.accept(TIMEOUT).await?, "after").await?;
    new.stop().await?;
    assert_store_is_refused(site.command()).await;
    Ok(())
}
