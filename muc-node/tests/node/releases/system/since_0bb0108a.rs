//! Upgrade tests of the features that the releases before 0bb0108a do not have: the audit, the profile `Auto`, daily
//! budgets, and pages that end at the first acknowledgement.

use anyhow::Result;
use warren_test_postgres::Server;
use warren_testkit::direct::{DirectConfig, DirectNode};
use warren_testkit::node::binary;
use warren_testkit::site::{Fleet, HUB};

use super::super::audited::AuditedFixture;
use super::super::fixture::Fixture;
use super::super::paired::PairedFixture;
use super::super::people::PeopleFixture;
use super::since_e68484c4::TTL;
use super::since_f0494a09::SHIP;
use super::{both_orders, check_mixed_federation, previous_binary};
use crate::account_items::{DISPLAYED, publish, subscriber};
use crate::accounts::expect_text;
use crate::common::retry;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the previous release's binary in WARREN_PREVIOUS_BINARY; run `make test-upgrade`"]
async fn recorded_outages_end_while_the_peer_runs_the_previous_release() -> Result<()> {
    check_mixed_federation(&Fixture::named("0bb0108a/sqlite")).await;
    for binaries in both_orders()? {
        PairedFixture::check("0bb0108a/paired-sqlite", binaries).await?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the previous release's binary in WARREN_PREVIOUS_BINARY; run `make test-upgrade`"]
async fn people_mentions_acknowledgements_and_remote_owners_cross_between_the_releases() -> Result<()> {
    for binaries in both_orders()? {
        PeopleFixture::restore("0bb0108a/people-sqlite", binaries).await?.check().await?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the previous release's binary in WARREN_PREVIOUS_BINARY; run `make test-upgrade`"]
async fn audit_repairs_a_ship_of_either_release_from_a_hub_of_the_other() -> Result<()> {
    for binaries in both_orders()? {
        AuditedFixture::check("0bb0108a/audited-sqlite", binaries).await?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the previous release's binary in WARREN_PREVIOUS_BINARY; run `make test-upgrade`"]
async fn pairing_between_the_releases_gives_a_measured_and_audited_link() -> Result<()> {
    for binaries in both_orders()? {
        let mut fleet = Fleet::new(["hq.lit", "ship.lit"]).await;
        for (site, binary) in fleet.sites.iter_mut().zip(binaries) {
            site.use_release(binary).await;
        }
        fleet.start().await;
        fleet.pair(HUB, SHIP, "--rooms ops").await;
        for (site, peer) in fleet.sites.iter().zip(["ship.lit", "hub"]) {
            let manifest = site.read(&format!("peer-{peer}.yaml"));
            assert!(manifest.contains("profile: Auto"), "{manifest}");
            let is_complete = |report: &str| report.contains("fast, at least") && report.contains("✓ archives");
            site.wait_until(&format!("peer check {peer}"), is_complete).await;
        }
    }
    Ok(())
}

/// Publishes a position on each node, and expects it on the other. Both must first list the previous one.
async fn exchange_positions(nodes: &[DirectNode; 2], last: &mut usize) -> Result<()> {
    let mut clients = [subscriber(&nodes[0], &[DISPLAYED]).await?, subscriber(&nodes[1], &[DISPLAYED]).await?];
    let list = format!("<pubsub xmlns='http://jabber.org/protocol/pubsub'><items node='{DISPLAYED}'/></pubsub>");
    for order in [[0, 1], [1, 0]] {
        let [writer, reader] = clients.get_disjoint_mut(order)?;
        let stored = String::from(&writer.iq("get", None, &list).await?);
        assert!(*last == 0 || stored.contains(&format!("v{last:04}")), "{stored}");
        *last += 1;
        publish(writer, DISPLAYED, 1, *last).await?;
        expect_text(reader, &format!("v{last:04}")).await?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the previous release's binary in WARREN_PREVIOUS_BINARY; run `make test-upgrade`"]
async fn read_positions_reach_all_nodes_during_an_upgrade_and_a_rollback() -> Result<()> {
    let url = Server::shared().database_url()?;
    let database = url.rsplit(['/', '?']).nth(1).unwrap();
    let config = DirectConfig { binary: Some(previous_binary()), ..DirectConfig::default() };
    let mut nodes = [
        config.clone().shared_store(&url, "a", TTL).start().await?,
        config.shared_store(&url, "b", TTL).start().await?,
    ];
    let mut last = 0;
    for (slot, binary) in [(0, binary()?), (1, binary()?), (0, previous_binary()), (1, previous_binary())] {
        nodes[slot].stop().await?;
        nodes[slot].start_again_with(binary).await?;
        // The other node learns of this one's release with its next heartbeat.
        retry(async || {
            let beats = Server::shared().sql(database, "SELECT min(beat) FROM pod WHERE NOT gone")?;
            anyhow::ensure!(beats.parse::<u64>()? >= 3);
            Ok(())
        })
        .await;
        exchange_positions(&nodes, &mut last).await?;
    }
    Ok(())
}
