//! Upgrade tests for release 0ec4aad4, which repeats an urgent notification until its own recipient acknowledges it.

use anyhow::Result;
use warren_testkit::node::binary;
use warren_testkit::site::{Fleet, HUB};

use super::super::people::PeopleFixture;
use super::previous_binary;
use crate::pairing::access::marked;
use crate::pairing::all_sites::add_to_all_lists;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the binary of 0ec4aad4 in WARREN_PREVIOUS_BINARY; run `make test-upgrade RELEASE=0ec4aad4`"]
async fn people_mentions_acknowledgements_and_remote_owners_cross_between_the_releases() -> Result<()> {
    let name = "0ec4aad4/people-sqlite";
    PeopleFixture::restore(name, [previous_binary(), binary()?]).await?.with_reminder().check().await?;
    PeopleFixture::restore(name, [binary()?, previous_binary()]).await?.check().await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the binary of 0ec4aad4 in WARREN_PREVIOUS_BINARY; run `make test-upgrade RELEASE=0ec4aad4`"]
async fn hub_recovers_what_may_predate_a_room_s_sharing_only_on_request() -> Result<()> {
    let mut fleet = Fleet::new(["hq.lit", "ship.lit"]).await;
    fleet.sites[1].use_release(previous_binary()).await;
    fleet.start().await;
    fleet.pair(HUB, 1, "--rooms ops").await;
    let [hub, ship] = &fleet.sites;
    ship.wait_until_shared().await;
    let room = ship.room("mess");
    let mut owner = ship.enter(&room).await?;
    owner.send_groupchat(&room, "#private").await?;
    add_to_all_lists(&mut owner, &room).await?;
    owner.send_groupchat(&room, "#shared").await?;
    hub.wait_for("rooms", "mess@").await;
    hub.expect_once("mess", &["#shared"]).await;

    for flags in ["", "--trust ship.lit"] {
        let output = hub.run(&format!("recover --wait {flags}")).await;
        assert_eq!(marked(hub, "mess").await, ["shared"]);
        assert!(output.code != 0 && output.out.contains("1 room failed"), "{}", output.out);
        hub.wait_for_finding("status", "before the room was shared").await;
    }
    hub.ok("recover --wait --release ship.lit").await;
    assert_eq!(marked(hub, "mess").await, ["private", "shared"]);

    fleet.sites[1].binary = binary()?;
    fleet.sites[1].assert_fails("recover --release hub", "ignores --release").await;
    Ok(())
}
