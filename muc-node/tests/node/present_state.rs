//! Messages in their present state through a running node, with both of its indexes.

use std::time::Duration;

use anyhow::{Result, ensure};
use rusqlite::Connection;
use warren_test_postgres::Server;
use warren_testkit::direct::{DirectClient, DirectNode, ROOM};

use crate::search::{config, talk, wait_for_index};

/// The bodies of all results, including amendments.
async fn bodies(client: &mut DirectClient, var: &str, value: &str) -> Result<Vec<String>> {
    let field = |var, value| format!("<field var='{var}'><value>{value}</value></field>");
    let fields = field("{urn:warren:state:0}present", "true") + &field(var, value);
    let set = "<set xmlns='http://jabber.org/protocol/rsm'><max>2</max><before/></set>";
    let query =
        format!("<query xmlns='urn:xmpp:mam:2'><x xmlns='jabber:x:data' type='submit'>{fields}</x>{set}</query>");
    let response = client.iq("set", Some(ROOM), &query).await?;
    ensure!(response.attr("type") == Some("result"), "{}", String::from(&response));
    let body = |stanza| {
        let child = |parent: minidom::Element, name| parent.children().find(|child| child.name() == name).cloned();
        Some(["result", "forwarded", "message", "body"].into_iter().try_fold(stanza, child)?.text())
    };
    Ok(client.collect(Duration::ZERO).await?.into_iter().filter_map(body).collect())
}

async fn check(node: &DirectNode) -> Result<()> {
    let mut alice = node.login("alice").await?;
    assert_eq!(bodies(&mut alice, "with", "").await?, ["cup 68", "cup 69"]);
    assert_eq!(bodies(&mut alice, "withtext", "coffee").await?, ["black tea", "coffee"]);
    assert_eq!(bodies(&mut alice, "withtext", "green").await?, [""; 0]);
    assert_eq!(bodies(&mut alice, "with", &format!("{ROOM}/HATTER")).await?, ["treacle tea"]);
    Ok(())
}

/// `count` runs a query for one number, and `downgrade` removes what the last release's store lacked.
async fn check_around_a_migration(
    mut node: DirectNode,
    count: impl Fn(&str) -> u32,
    downgrade: impl Fn(),
) -> Result<()> {
    let is_indexed = || count("SELECT count(postings) FROM search_block") > 0;
    let mut alice = talk(&node).await?;
    let correction = "<body>coffee</body><replace xmlns='urn:xmpp:message-correct:0' id='m1'/>";
    alice.send(&format!("<message type='groupchat' id='m3' to='{ROOM}'>{correction}</message>")).await?;
    alice.expect_body("coffee").await?;
    wait_for_index(is_indexed).await;
    check(&node).await?;

    node.stop().await?;
    downgrade();
    node.start_again().await?;
    check(&node).await?;
    wait_for_index(is_indexed).await;
    check(&node).await
}

#[tokio::test]
async fn stored_messages_have_their_state_before_and_after_the_migration() -> Result<()> {
    let node = config().start().await?;
    let db = Connection::open(node.store())?;
    let earlier = "ALTER TABLE tombstone DROP COLUMN withdrawal; ALTER TABLE tombstone DROP COLUMN remains; \
                   DELETE FROM log_amendment; UPDATE search_block SET postings = x''; UPDATE meta SET schema = 43";
    let count = |sql: &str| db.query_row(sql, [], |row| row.get(0)).unwrap();
    check_around_a_migration(node, count, || db.execute_batch(earlier).unwrap()).await
}

mod system {
    use super::*;

    #[tokio::test]
    async fn stored_messages_have_their_state_before_and_after_the_migration_on_postgres() -> Result<()> {
        let url = Server::shared().database_url()?;
        let node = config().shared_store(&url, "node", "20s").start().await?;
        let name = url.split('?').next().unwrap().rsplit('/').next().unwrap();
        let sql = |sql: &str| Server::shared().sql(name, sql).unwrap();
        let earlier = "DELETE FROM log_amendment; \
                       UPDATE search_block SET postings = ''; UPDATE meta SET schema = 48";
        check_around_a_migration(node, |query| sql(query).trim().parse().unwrap(), || drop(sql(earlier))).await
    }
}
