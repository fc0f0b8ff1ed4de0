//! Tests that this build can open the SQLite stores that earlier releases wrote. The module `system` runs the same
//! checks on PostgreSQL. Releases are named by their commit, such as 83d0614.

mod audited;
mod clients;
mod fixture;
mod listeners;
mod network;
mod paired;
mod people;
mod previous_node;
mod system;
mod upgraded;

use std::time::{Duration, Instant};

use rusqlite::Connection;
use tokio::time::sleep;
use warren_model::{Defaults, Retention};
use warren_store::{Options, Reader, Sqlite, SqliteReader};
use warren_testkit::node::binary;

use self::audited::AuditedFixture;
use self::fixture::{Fixture, directories, is_since_0ec4aad4};
use self::network::Network;
use self::paired::PairedFixture;
use self::people::PeopleFixture;
use self::upgraded::{TEA, restore};
use crate::common::TIMEOUT;

/// Checks the SQLite fixtures of the selected releases. Several tests share this work, so that it runs in parallel.
async fn check_releases(is_selected: impl Fn(&str) -> bool) {
    upgraded::check_all(Fixture::all("sqlite", is_selected)).await;
}

#[tokio::test]
async fn stores_of_83d0614_keep_their_data_ids_and_access_rules() {
    check_releases(|release| release == "83d0614").await;
}

#[tokio::test]
async fn stores_of_18bf57b_keep_their_data_ids_and_access_rules() {
    check_releases(|release| release == "18bf57b").await;
}

#[tokio::test]
async fn stores_of_e68484c4_keep_their_data_ids_and_access_rules() {
    check_releases(|release| release == "e68484c4").await;
}

#[tokio::test]
async fn stores_of_f0494a09_keep_their_data_ids_and_access_rules() {
    check_releases(|release| release == "f0494a09").await;
}

#[tokio::test]
async fn stores_of_later_releases_keep_their_data_ids_and_access_rules() {
    check_releases(is_since_0ec4aad4).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn paired_stores_of_f0494a09_keep_their_data_and_finish_their_transfers() -> anyhow::Result<()> {
    PairedFixture::check("f0494a09/paired-sqlite", [binary()?; 2]).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn paired_stores_of_later_releases_keep_their_data_and_finish_their_transfers() -> anyhow::Result<()> {
    for name in directories("paired-sqlite", is_since_0ec4aad4) {
        PairedFixture::check(&name, [binary()?; 2]).await?;
    }
    Ok(())
}

#[tokio::test]
async fn released_stores_keep_their_people_notifications_and_revocations() -> anyhow::Result<()> {
    for name in directories("people-sqlite", is_since_0ec4aad4) {
        PeopleFixture::restore(&name, [binary()?; 2]).await?.check().await?;
    }
    Ok(())
}

#[tokio::test]
async fn released_stores_keep_their_webhooks_and_continue_their_audit() -> anyhow::Result<()> {
    for name in directories("audited-sqlite", |_| true) {
        AuditedFixture::check(&name, [binary()?; 2]).await?;
    }
    Ok(())
}

#[tokio::test]
async fn first_audit_after_an_upgrade_fetches_no_earlier_message_and_notifies_nobody() -> anyhow::Result<()> {
    PeopleFixture::restore("0ec4aad4/people-sqlite", [binary()?; 2]).await?.check_first_audit().await
}

#[tokio::test]
async fn released_identity_rebuilds_a_hub_that_recovers_and_refuses_a_revoked_ship() -> anyhow::Result<()> {
    for name in directories("people-sqlite", is_since_0ec4aad4) {
        PeopleFixture::restore(&name, [binary()?; 2]).await?.check_rebuilt_hub().await?;
    }
    Ok(())
}

#[tokio::test]
async fn retention_spares_a_legacy_store_until_a_manifest_sets_a_limit() {
    const ADDED: u32 = 12_000;
    let restored = Fixture::named("83d0614/sqlite-basic").restore("wonderland").await;
    let db = Connection::open(restored.site.store_path()).unwrap();
    db.execute(
        "WITH RECURSIVE copies (n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM copies WHERE n < ?1) \
         INSERT INTO log SELECT room, 10 + n, epoch, lane, 1, kind, at, eff, jid, nick, ingress, id, payload \
         FROM copies, log WHERE seq = 4 AND room = (SELECT id FROM room WHERE localpart = 'club')",
        [ADDED],
    )
    .unwrap();
    let rows = |localpart: &str| -> u32 {
        let sql = "SELECT count(*) FROM log WHERE room = (SELECT id FROM room WHERE localpart = ?1)";
        db.query_row(sql, [localpart], |row| row.get(0)).unwrap()
    };
    let (club, tea) = (rows("club"), rows("tea"));
    assert!(club > ADDED);
    let limited = restored.manifests.replace("  title: tea\n", "  title: tea\n  archive: {maxMessages: 1}\n");
    restored.site.write_manifest("site.yaml", &limited);
    let node = restored.serve();
    let _link = restored.acceptor.accept(TIMEOUT).await.unwrap();

    // Retention visits rooms in alphabetical order, so it has finished with the room `club` by the time it trims `tea`.
    let deadline = Instant::now() + 2 * TIMEOUT;
    while rows("tea") >= tea {
        assert!(Instant::now() < deadline, "the limit in the manifest has no effect:\n{}", node.log());
        sleep(Duration::from_millis(50)).await;
    }
    assert!(rows("club") >= club, "retention deleted {} rows", club - rows("club"));
}

#[tokio::test]
async fn legacy_store_keeps_its_defaults_without_manifests() {
    let fixture = Fixture::named("83d0614/sqlite-basic");
    let sites = restore(&fixture).await;
    let _nodes = sites.each_ref().map(|site| site.stored().spawn());
    let mut network = Network::partitioned(&fixture.name, &sites).await;
    assert!(network.archive("stranger@faraway.lit/s", TEA, &[]).await.is_err());
    let response = network.join("dodo@wonderland.lit/d", "new@rooms.wonderland.lit").await;
    assert_eq!(response[0].attr("type"), Some("error"));

    let mut store = SqliteReader::open_read_only(&sites[0].site.store_path()).unwrap();
    let rooms = store.rooms("rooms.wonderland.lit", None, 10).unwrap();
    let retention = |room: &warren_model::RoomSummary| {
        room.declared.unwrap_or(warren_room::stored_config(&room.config).unwrap().retention)
    };
    let unlimited = Retention { max_age: None, max_messages: None, max_bytes: None };
    assert_eq!(rooms.iter().map(retention).collect::<Vec<_>>(), [unlimited; 3]);
}

#[tokio::test]
async fn stores_record_the_defaults_that_they_ran_under() {
    let recorded = |path: &std::path::Path| Sqlite::open(path, Options::default()).unwrap().defaults().unwrap();
    let dir = tempfile::tempdir().unwrap();
    assert_eq!(recorded(&dir.path().join("new.db")), Defaults::default(), "a changed default needs a migration step");

    // Simulate a store whose schema release 18bf57b has migrated, but to which that release never applied a manifest.
    // This happens if it only ran a command such as `import`. The stored MucService is then still in the format of the
    // older release 83d0614.
    let restored = Fixture::named("18bf57b/sqlite-from-83d0614").restore("wonderland").await;
    let as_83d0614_wrote_it = "UPDATE object SET body = json_remove(body, '$.Service.room_creation')";
    Connection::open(restored.site.store_path()).unwrap().execute(as_83d0614_wrote_it, []).unwrap();
    assert_eq!(recorded(&restored.site.store_path()), Defaults::LEGACY);
}

#[tokio::test]
async fn failed_migration_leaves_the_store_at_its_old_schema() {
    let restored = Fixture::named("83d0614/sqlite-basic").restore("wonderland").await;
    let db = Connection::open(restored.site.store_path()).unwrap();
    // Make the migration fail halfway: one of its later steps creates this table, and fails if it already exists.
    db.execute_batch("CREATE TABLE undelivered (x)").unwrap();
    assert!(Sqlite::open(restored.site.store_path(), Options::default()).is_err());
    assert_eq!(db.query_row("SELECT schema FROM meta", [], |row| row.get(0)), Ok(3));

    db.execute_batch("DROP TABLE undelivered").unwrap();
    drop(Sqlite::open(restored.site.store_path(), Options::default()).unwrap());
    assert_eq!(restored.log(TEA).await[0]["id"], "m3gbjp5iu5ges45f64n3zdowu4");
}
