//! Tests of `copy-store`. The module `releases` also runs it on recorded stores with conversations.

use std::fs;

use anyhow::Result;
use warren_test_postgres::Server;
use warren_testkit::direct::files;
use warren_testkit::site::{Fleet, Site};

use super::database::sql;
use crate::common::TIMEOUT;
use crate::search::search_in;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn paired_sites_continue_on_postgres_after_a_stop_or_a_crash() -> Result<()> {
    let mut fleet = Fleet::paired(["hq.fleet.example", "ship.fleet.example"]).await;
    let [hub, ship] = &mut fleet.sites;
    hub.ok("account add bob").await;
    let mut alice = hub.say("anchor").await;
    // The file is larger than a batch of rows.
    let content = files::noise(5 << 20, 1);
    let url = alice.upload("chart.bin", &content).await?;
    alice.join(&hub.room("board"), "Alice").await?;
    alice.post_file(&hub.room("board"), &url).await?;
    hub.wait_for("log board --format json", "chart.bin").await;
    let _present = ship.say("bell").await;
    hub.expect_once("ops", &["anchor", "bell"]).await;
    ship.kill().await;
    hub.say("owed").await;
    hub.stop().await;

    for site in [&mut *hub, &mut *ship] {
        let log = site.log("ops").await;
        site.store = Server::shared().database_url()?;
        assert!(site.ok("copy-store rooms.db").await.starts_with("Copied "));
        assert_eq!(site.log("ops").await, log);
        assert_eq!(sql(site, "SELECT domain FROM service"), format!("rooms.{}", site.domain));
        assert_eq!(sql(site, "SELECT count(*) FROM pg_trigger WHERE tgenabled = 'D'"), "0");
        site.start().await;
    }

    ship.expect_once("ops", &["owed"]).await;
    ship.say("moved").await;
    for site in [&*hub, &*ship] {
        site.expect_once("ops", &["anchor", "bell", "owed", "moved"]).await;
        // The rooms still list sessions of the earlier process. Output that waits for it would delay every join.
        assert!(!site.node().log().contains("does not respond to pings"));
    }
    assert_eq!(search_in(&mut hub.login("bob").await?, &hub.room("ops"), "bell", "").await?, ["bell"]);
    assert!(files::download(&url, TIMEOUT).await? == content);
    assert_eq!(sql(hub, "SELECT files FROM file_usage WHERE owner = ''"), "1");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn refused_or_failed_copy_leaves_the_target_unchanged() -> Result<()> {
    let mut site = Site::hub("hq.fleet.example").await;
    site.start().await;
    site.say("kept").await;
    site.store = Server::shared().database_url()?;
    std::os::unix::fs::symlink("rooms.db", site.path("link.db"))?;
    for source in ["rooms.db", "link.db"] {
        site.assert_fails(&format!("copy-store {source} --store {}", site.store), "stop the node").await;
    }
    site.stop().await;

    fs::write(site.path("empty.db"), "")?;
    site.assert_fails("copy-store absent.db", "cannot find the file").await;
    site.assert_fails("copy-store empty.db", "not a Warren store").await;
    site.assert_fails("copy-store manifests/env", "not a Warren store").await;
    site.assert_fails("copy-store rooms.db --store sqlite:other.db", "only from SQLite to PostgreSQL").await;
    for (change, error) in [
        ("CREATE TABLE later (x)", "would lose the table later"),
        ("ALTER TABLE room ADD COLUMN later", "would lose the column room.later"),
        ("DROP TABLE service_ban", "lacks the table service_ban"),
        ("ALTER TABLE room DROP COLUMN vcard", "lacks the column room.vcard"),
        ("UPDATE meta SET schema = schema + 1", "run the version that wrote it"),
        ("UPDATE room SET low = 'text'", "nothing was copied (table room"),
    ] {
        fs::copy(site.path("rooms.db"), site.path("changed.db"))?;
        rusqlite::Connection::open(site.path("changed.db"))?.execute_batch(change)?;
        site.assert_fails("copy-store changed.db", error).await;
        assert_eq!(sql(&site, "SELECT count(*) FROM pg_tables WHERE schemaname = 'public'"), "0", "{change}");
    }

    site.ok("copy-store sqlite:rooms.db").await;
    site.start().await;
    site.say("newer").await;
    site.assert_fails(&format!("copy-store rooms.db --store {}", site.store), "already has tables").await;
    site.expect_once("ops", &["kept", "newer"]).await;
    Ok(())
}
