//! What a moderator deletes is gone from the stores of paired sites.

use anyhow::Result;
use warren_testkit::site::{Fleet, HUB, SHAREABLE};

use crate::common::eventually;

#[tokio::test]
async fn moderated_text_is_deleted_on_the_hub_and_on_the_ship() -> Result<()> {
    let mut fleet = Fleet::new(["hq.lit", "ship.lit"]).await;
    let owners = "affiliations: {entries: [{jid: alice@hq.lit, affiliation: Owner}]}";
    fleet.sites[HUB].declare_room("ops", &format!("{owners}, {SHAREABLE}"));
    fleet.start().await;
    fleet.pair(HUB, 1, "--rooms ops").await;
    let [hub, ship] = &fleet.sites;
    ship.wait_until_shared().await;
    let mut moderator = hub.say("password hunter2").await;
    ship.expect_once("ops", &["password hunter2"]).await;

    let log = hub.log("ops").await;
    let id = log.iter().find(|entry| entry["body"] == "password hunter2").unwrap()["id"].as_str().unwrap();
    let retract = "<retract xmlns='urn:xmpp:message-retract:1'/>";
    let moderate = format!("<moderate xmlns='urn:xmpp:message-moderate:1' id='{id}'>{retract}</moderate>");
    moderator.iq("set", Some(&hub.room("ops")), &moderate).await?;
    for site in [hub, ship] {
        eventually("the tombstone", async || site.log("ops").await.iter().any(|entry| entry["retracted"] == true))
            .await;
        for command in ["log", "export"] {
            let output = site.ok(&format!("{command} {}", site.room("ops"))).await;
            assert!(!output.contains("hunter2"), "{command} on {}: {output}", site.name());
        }
    }
    Ok(())
}
