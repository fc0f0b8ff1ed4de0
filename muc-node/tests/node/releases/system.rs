//! Upgrade tests that need PostgreSQL, or the previous release's `muc-node` in `WARREN_PREVIOUS_BINARY`.

mod on_0ec4aad4;
mod on_e68484c4;
mod on_f0494a09;
mod since_0bb0108a;
mod since_0ec4aad4;
mod since_e68484c4;
mod since_f0494a09;

use std::time::Duration;

use tokio::time::sleep;
use warren_faults::compact::{TIMEOUT, exchange, wait_for_encoding, with_peer_fields};
use warren_faults::{Client, Sites};
use warren_testkit::node::binary;
use warren_testkit::peers::{Site, World};

use super::audited::AuditedFixture;
use super::fixture::{Fixture, directories, is_since_0ec4aad4};
use super::network::Network;
use super::paired::PairedFixture;
use super::people::PeopleFixture;
use super::upgraded::{check_all, check_backlog_arrives, restore};
use crate::crowd::{Crowd, Pace};

const ROOMS: usize = 20;
const MESSAGE_INTERVAL: Duration = Duration::from_millis(10);
/// The time that a node needs to confirm the delivery of its output with a ping, and to store that confirmation. The
/// test waits this long after the joins. Otherwise the next node to host the rooms would resend the join presences.
const CONFIRMATION_DELAY: Duration = Duration::from_secs(4);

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
    PairedFixture::check("f0494a09/paired-postgres", [binary()?; 2]).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn paired_postgres_stores_of_later_releases_keep_their_data_and_finish_their_transfers() -> anyhow::Result<()> {
    for name in directories("paired-postgres", is_since_0ec4aad4) {
        PairedFixture::check(&name, [binary()?; 2]).await?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn released_postgres_stores_keep_their_people_notifications_and_revocations() -> anyhow::Result<()> {
    for name in directories("people-postgres", is_since_0ec4aad4) {
        PeopleFixture::restore(&name, [binary()?; 2]).await?.check().await?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn released_identity_rebuilds_a_hub_on_postgres() -> anyhow::Result<()> {
    for name in directories("people-postgres", is_since_0ec4aad4) {
        PeopleFixture::restore(&name, [binary()?; 2]).await?.check_rebuilt_hub().await?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn released_postgres_stores_keep_their_webhooks_and_continue_their_audit() -> anyhow::Result<()> {
    for name in directories("audited-postgres", |_| true) {
        AuditedFixture::check(&name, [binary()?; 2]).await?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn copy_store_keeps_the_data_and_the_transfers_of_released_stores() -> anyhow::Result<()> {
    PairedFixture::check_copy("f0494a09/paired-sqlite").await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn copy_store_keeps_the_people_notifications_and_revocations_of_released_stores() -> anyhow::Result<()> {
    Box::pin(PeopleFixture::restore("0ec4aad4/people-sqlite", [binary()?; 2]).await?.check_copy()).await
}

fn previous_binary() -> &'static str {
    let path = std::env::var("WARREN_PREVIOUS_BINARY");
    path.expect("set WARREN_PREVIOUS_BINARY to the previous release's muc-node, or run `make test-upgrade`").leak()
}

/// Both orders of the previous release and this build.
fn both_orders() -> anyhow::Result<[[&'static str; 2]; 2]> {
    Ok([[previous_binary(), binary()?], [binary()?, previous_binary()]])
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the previous release's binary in WARREN_PREVIOUS_BINARY; run `make test-upgrade`"]
async fn rolling_upgrade_loses_no_message() {
    let (old, new) = (previous_binary(), binary().unwrap());
    let (crowd, first) = Crowd::start_with(old, ROOMS, "node-0").await;
    crowd.set_pace(Pace::Every(MESSAGE_INTERVAL));
    let mut nodes = [first, crowd.serve_with(old, "node-1")];
    sleep(CONFIRMATION_DELAY).await;
    // Each step restarts the node in `slot` with `binary`, and then expects the node in slot `owner` to host the rooms.
    // In the first step, the upgraded standby migrates the store while the old release still hosts the rooms. In the
    // other three, the rooms move to this build, then back to the old release (restarted on the migrated store), and
    // then to this build again.
    for (slot, binary, owner) in [(1, new, 0), (0, old, 1), (1, new, 0), (0, new, 1)] {
        nodes[slot].signal("TERM");
        assert!(nodes[slot].wait_for_exit().await.success(), "{}", nodes[slot].log());
        crowd.wait_for_owner(&nodes[1 - slot..=1 - slot]).await;
        nodes[slot] = crowd.serve_with(binary, &format!("node-{slot}"));
        assert_eq!(crowd.wait_for_owner(&nodes).await, owner);
        sleep(50 * MESSAGE_INTERVAL).await;
        crowd.wait_for_delivery().await;
    }
    crowd.stop_and_drain().await;
    assert_eq!(crowd.observations().reconnects.len(), 3, "each handover moves the component connection once");
    crowd.check().await;
}

/// Only one of two federated sites is upgraded. Each site starts with messages that it has not yet sent to the other.
/// The ids of those messages are in the format of release 83d0614.
#[tokio::test]
#[ignore = "needs the previous release's binary in WARREN_PREVIOUS_BINARY; run `make test-upgrade`"]
async fn backlog_arrives_once_while_the_peer_runs_the_previous_release() {
    check_mixed_federation(&Fixture::named("83d0614/sqlite-backlog")).await;
}

/// Reconnects the sites of a fixture twice, each time with the previous release at another site.
async fn check_mixed_federation(fixture: &Fixture) {
    let (old, new) = (previous_binary(), binary().unwrap());
    for binaries in [[old, new], [new, old]] {
        let sites = restore(fixture).await;
        let _nodes = [0, 1].map(|n| sites[n].stored().binary(binaries[n]).spawn());
        let mut network = Network::partitioned(&format!("{binaries:?}"), &sites).await;
        check_backlog_arrives(fixture, &sites, &mut network).await;
    }
}

/// Starts two sites that declare their link as slow, of which `old` runs the previous release. A user at each site has
/// received a message from the other.
async fn start_slow_sites(old: Site) -> (Sites, [Client; 2]) {
    let world = World::builder().s2s_mode().start().await.unwrap();
    let sites = Sites::start(world, |config| {
        let config = with_peer_fields(config, &["profile: Slow"]);
        if config.site() == old { config.binary(previous_binary()) } else { config }
    });
    let sites = sites.await.unwrap();
    let alice = sites.join(Site::Wonderland, "alice").await.unwrap();
    let hamlet = sites.join(Site::Denmark, "hamlet").await.unwrap();
    let joined = alice.wait_until("hamlet's join", TIMEOUT, |it| it.joins.iter().any(|join| join.0 == "hamlet"));
    joined.await.unwrap_or_else(|error| panic!("{error:#}\n{}", sites.report()));
    let clients = [alice, hamlet];
    exchange(&clients, "hello").await.unwrap_or_else(|error| panic!("{error:#}\n{}", sites.report()));
    (sites, clients)
}

/// Release 18bf57b does not know the compact link. This build must continue with XML on the connection on which it
/// offered that link.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the binary of 18bf57b in WARREN_PREVIOUS_BINARY; run `make test-upgrade RELEASE=18bf57b`"]
async fn a_slow_peer_on_18bf57b_gets_xml_without_a_wasted_connection() {
    for old in Site::BOTH {
        let (sites, _clients) = start_slow_sites(old).await;
        wait_for_encoding(sites.node(old.other()), "xml").await.unwrap();
        assert_eq!(sites.world.link(old.other(), old.rooms()).unwrap().counters().accepted, 1, "{}", sites.report());
    }
}
