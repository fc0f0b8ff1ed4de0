//! Upgrade tests of the features that release e68484c4 lacks: search, conversations, files and urgent messages.

mod overtaking;

use anyhow::{Result, ensure};
use tokio::process::Command;
use warren_test_postgres::Server;
use warren_testkit::direct::{DirectConfig, ROOM};

use super::previous_binary;
use super::since_e68484c4::{TTL, wait_until_owner};
use crate::{conversations, file_fleet, search};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the binary of e68484c4 in WARREN_PREVIOUS_BINARY; run `make test-upgrade RELEASE=e68484c4`"]
async fn search_index_follows_the_writes_of_the_previous_release() -> Result<()> {
    let url = Server::shared().database_url()?;
    let database = url::Url::parse(&url)?.path()[1..].to_owned();
    let has_terms = || Server::shared().sql(&database, "SELECT count(terms) FROM search_block").unwrap().trim() != "0";
    let dir = tempfile::tempdir()?;
    let socket = dir.path().join("old.sock");
    let args = vec!["--socket".into(), socket.clone().into()];
    let old = DirectConfig { binary: Some(previous_binary()), args, ..search::config() };
    let mut old = old.shared_store(&url, "old", TTL).start().await?;
    search::talk(&old).await?;

    let mut new = search::config().shared_store(&url, "new", TTL).start().await?;
    search::wait_for_index(has_terms).await;
    new.stop().await?;
    wait_until_owner(&old, ROOM).await?;
    let mut erase = Command::new(previous_binary());
    let erased = erase.args(["erase", "hatter@wonderland.lit", "--yes", "--socket"]).arg(&socket).output().await?;
    ensure!(erased.status.success() && !has_terms(), "{erased:?}");

    old.stop().await?;
    new.start_again().await?;
    search::wait_for_index(has_terms).await;
    assert_eq!(search::search(&mut new.login("alice").await?, "tea", "").await?, ["green tea"]);
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the binary of e68484c4 in WARREN_PREVIOUS_BINARY; run `make test-upgrade RELEASE=e68484c4`"]
async fn conversation_starts_after_the_upgrade_adopts_no_room_and_survives_a_rollback() -> Result<()> {
    let url = Server::shared().database_url()?;
    let old = DirectConfig { binary: Some(previous_binary()), ..DirectConfig::default() };
    let mut old = old.shared_store(&url, "old", TTL).start().await?;
    let mut hare = old.login("hare").await?;
    hare.join(conversations::FIRST_ADDRESS, "Hare").await?;
    let persist = "<query xmlns='http://jabber.org/protocol/muc#owner'><x xmlns='jabber:x:data' type='submit'>\
                   <field var='muc#roomconfig_persistentroom'><value>1</value></field></x></query>";
    hare.iq("set", Some(conversations::FIRST_ADDRESS), persist).await?;
    hare.close().await?;

    let mut new = DirectConfig::default().shared_store(&url, "new", TTL).start().await?;
    assert_eq!(conversations::start(&mut new.login("alice").await?, "hatter").await?, "resource-constraint");
    new.stop().await?;
    old.stop().await?;
    new.start_again().await?;
    let mut alice = new.login("alice").await?;
    let room = conversations::start(&mut alice, "hatter").await?;
    assert_ne!(room, conversations::FIRST_ADDRESS);
    alice.join(&room, "Alice").await?;
    alice.close().await?;

    new.stop().await?;
    old.start_again().await?;
    old.login("hatter").await?.join(&room, "Hatter").await?;
    ensure!(old.login("hare").await?.join(&room, "Hare").await.is_err(), "the previous release admits a third user");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the binary of e68484c4 in WARREN_PREVIOUS_BINARY; run `make test-upgrade RELEASE=e68484c4`"]
async fn previous_release_gets_a_working_link_to_its_direct_peers_copy_of_a_file() -> Result<()> {
    file_fleet::check_link_for(previous_binary()).await
}
