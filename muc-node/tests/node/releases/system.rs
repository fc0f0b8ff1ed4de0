//! The checks of released stores on PostgreSQL.

use super::audited::AuditedFixture;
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
