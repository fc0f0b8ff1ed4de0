//! The checks of released stores on PostgreSQL.

use warren_store::{Postgres, PostgresOptions, Reader, copy_store};
use warren_test_postgres::Server;

use super::audited::AuditedFixture;
use super::defaults::{check_hidden_texts_are_found, check_limits_are_lifted};
use super::equal::EqualFixture;
use super::fixture::{Fixture, directories, is_since_0ec4aad4};
use super::paired::PairedFixture;
use super::people::PeopleFixture;
use super::upgraded::check_all;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn postgres_stores_before_0ec4aad4_keep_their_data_ids_and_access_rules() {
    check_all(Fixture::all("postgres", |release| !is_since_0ec4aad4(release))).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn postgres_stores_since_0ec4aad4_keep_their_data_ids_and_access_rules() {
    check_all(Fixture::all("postgres", is_since_0ec4aad4)).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn paired_postgres_stores_of_f0494a09_keep_their_data_and_finish_their_transfers() -> anyhow::Result<()> {
    PairedFixture::check("f0494a09/paired-postgres").await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn paired_postgres_stores_of_later_releases_keep_their_data_and_finish_their_transfers() -> anyhow::Result<()> {
    for name in directories("paired-postgres", is_since_0ec4aad4) {
        PairedFixture::check(&name).await?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn released_postgres_stores_keep_their_people_notifications_and_revocations() -> anyhow::Result<()> {
    for name in directories("people-postgres", is_since_0ec4aad4) {
        PeopleFixture::restore(&name).await?.check().await?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn released_identity_rebuilds_a_hub_on_postgres() -> anyhow::Result<()> {
    for name in directories("people-postgres", is_since_0ec4aad4) {
        PeopleFixture::restore(&name).await?.check_rebuilt_hub().await?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn released_postgres_stores_keep_their_webhooks_and_continue_their_audit() -> anyhow::Result<()> {
    for name in directories("audited-postgres", |_| true) {
        AuditedFixture::check(&name).await?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn released_postgres_stores_of_equal_sites_keep_their_backlog_files_and_alerts() -> anyhow::Result<()> {
    for name in directories("equal-postgres", |_| true) {
        EqualFixture::check(&name).await?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn copy_store_keeps_the_data_and_the_transfers_of_released_stores() -> anyhow::Result<()> {
    PairedFixture::check_copy("f0494a09/paired-sqlite").await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn copy_store_keeps_the_people_notifications_and_revocations_of_released_stores() -> anyhow::Result<()> {
    Box::pin(PeopleFixture::restore("0ec4aad4/people-sqlite").await?.check_copy()).await
}

#[tokio::test]
async fn copy_store_migrates_the_objects_of_every_release() {
    for fixture in Fixture::all("sqlite", |_| true) {
        let restored = fixture.restore("wonderland").await;
        let target = Server::shared().database_url().unwrap();
        copy_store(&restored.site.store_path(), &target).unwrap();
        let copied = Postgres::open(&target, PostgresOptions::default()).unwrap().objects().unwrap();
        assert_eq!(copied, restored.migrate().objects().unwrap(), "{}", fixture.name);
    }
}

#[tokio::test]
async fn migration_lifts_the_default_limits_on_postgres() {
    check_limits_are_lifted("postgres").await;
}

#[tokio::test]
async fn migration_finds_exactly_the_rooms_with_hidden_texts_on_postgres() {
    check_hidden_texts_are_found("0bb0108a/postgres").await;
}

#[test]
fn erasure_and_export_of_released_stores_equal_a_full_scan() {
    super::scans::check_dumps(|name| !super::scans::is_last_sqlite(name));
}
