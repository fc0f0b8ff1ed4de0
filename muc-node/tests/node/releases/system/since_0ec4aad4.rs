//! Upgrade tests of the features that the releases before 0ec4aad4 do not have: push notifications, identities,
//! recovery and the standby.

use anyhow::Result;
use warren_test_postgres::Server;
use warren_testkit::site::{Fleet, HUB, Site};

use super::super::fixture::Fixture;
use super::super::paired::PairedFixture;
use super::super::people::PeopleFixture;
use super::since_f0494a09::SHIP;
use super::{both_orders, check_mixed_federation, previous_binary};
use crate::web::urgent_push;

const STANDBY: usize = 2;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the previous release's binary in WARREN_PREVIOUS_BINARY; run `make test-upgrade`"]
async fn recorded_outages_end_while_the_peer_runs_the_previous_release() -> Result<()> {
    check_mixed_federation(&Fixture::named("0ec4aad4/sqlite")).await;
    for binaries in both_orders()? {
        PairedFixture::check("0ec4aad4/paired-sqlite", binaries).await?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the previous release's binary in WARREN_PREVIOUS_BINARY; run `make test-upgrade`"]
async fn rebuilt_hub_of_either_release_recovers_from_a_ship_of_the_other() -> Result<()> {
    for binaries in both_orders()? {
        PeopleFixture::restore("0ec4aad4/people-sqlite", binaries).await?.check_rebuilt_hub().await?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the previous release's binary in WARREN_PREVIOUS_BINARY; run `make test-upgrade`"]
async fn standby_of_either_release_stands_in_for_a_hub_of_the_other() -> Result<()> {
    for old_sites in [&[STANDBY][..], &[HUB, SHIP]] {
        let mut fleet = Fleet::new(["hq.fleet.example", "ship.fleet.example", "standby.fleet.example"]).await;
        for &site in old_sites {
            fleet.sites[site].use_release(previous_binary()).await;
        }
        fleet.start().await;
        fleet.pair(HUB, SHIP, "--rooms ops").await;
        fleet.add_standby(STANDBY).await;
        let [hub, ship, standby] = &mut fleet.sites;
        ship.wait_for("peers", "the hub's standby").await;
        drop(hub.say("before").await);
        for site in [&*ship, &*standby] {
            site.expect_once("ops", &["before"]).await;
        }

        hub.kill().await;
        ship.edit("peer-hub.yaml", "spec:\n", "spec:\n  timers: {ackTimeout: 1s, retry: 500ms}\n");
        ship.start().await;
        drop(ship.say("during").await);
        standby.expect_once("ops", &["before", "during"]).await;
        hub.start().await;
        hub.expect_once("ops", &["before", "during"]).await;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the previous release's binary in WARREN_PREVIOUS_BINARY; run `make test-upgrade`"]
async fn urgent_notification_survives_an_upgrade_and_a_rollback_on_postgres() -> Result<()> {
    for [first, second] in both_orders()? {
        let mut site = Site::new("hq.example").await;
        site.use_release(previous_binary()).await;
        site.binary = first;
        site.store = Server::shared().database_url()?;
        let mut fixture = urgent_push::Fixture::start(site).await;
        fixture.post("r0").await;
        fixture.kill().await;
        fixture.site.binary = second;
        fixture.site.start().await;
        fixture.expect_notification("r0").await;
    }
    Ok(())
}
