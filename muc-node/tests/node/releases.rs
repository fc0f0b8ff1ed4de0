//! Tests that this build can open the SQLite stores that earlier releases wrote. The module `system` runs the same
//! checks on PostgreSQL. Releases are named by their commit, such as 83d0614.

mod audited;
mod clients;
mod defaults;
mod equal;
mod fixture;
mod listeners;
mod network;
mod paired;
mod people;
mod previous_alerts;
mod previous_init;
mod previous_node;
mod previous_site;
mod scans;
mod system;
mod upgraded;

use rusqlite::Connection;
use warren_store::{Options, Sqlite};

use self::audited::AuditedFixture;
use self::equal::EqualFixture;
use self::fixture::{Fixture, directories, is_since_0ec4aad4};
use self::paired::PairedFixture;
use self::people::PeopleFixture;
use self::upgraded::TEA;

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
    PairedFixture::check("f0494a09/paired-sqlite").await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn paired_stores_of_later_releases_keep_their_data_and_finish_their_transfers() -> anyhow::Result<()> {
    for name in directories("paired-sqlite", is_since_0ec4aad4) {
        PairedFixture::check(&name).await?;
    }
    Ok(())
}

#[tokio::test]
async fn urgent_messages_that_were_paging_stay_open() -> anyhow::Result<()> {
    for name in directories("paired-sqlite", is_since_0ec4aad4) {
        PairedFixture::check_urgent_messages(&name).await?;
    }
    Ok(())
}

#[tokio::test]
async fn released_stores_keep_their_people_notifications_and_revocations() -> anyhow::Result<()> {
    for name in directories("people-sqlite", is_since_0ec4aad4) {
        PeopleFixture::restore(&name).await?.check().await?;
    }
    Ok(())
}

#[tokio::test]
async fn released_stores_keep_their_webhooks_and_continue_their_audit() -> anyhow::Result<()> {
    for name in directories("audited-sqlite", |_| true) {
        AuditedFixture::check(&name).await?;
    }
    Ok(())
}

#[tokio::test]
async fn released_stores_of_equal_sites_keep_their_backlog_files_and_alerts() -> anyhow::Result<()> {
    for name in directories("equal-sqlite", |_| true) {
        EqualFixture::check(&name).await?;
    }
    Ok(())
}

#[tokio::test]
async fn first_audit_after_an_upgrade_fetches_no_earlier_message_and_notifies_nobody() -> anyhow::Result<()> {
    PeopleFixture::restore("0ec4aad4/people-sqlite").await?.check_first_audit().await
}

#[tokio::test]
async fn released_identity_rebuilds_a_hub_that_recovers_and_refuses_a_revoked_ship() -> anyhow::Result<()> {
    for name in directories("people-sqlite", is_since_0ec4aad4) {
        PeopleFixture::restore(&name).await?.check_rebuilt_hub().await?;
    }
    Ok(())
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
