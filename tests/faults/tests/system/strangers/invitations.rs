//! Invitations to domains that do not exist.

use std::time::Duration;

use anyhow::ensure;
use tokio::time::interval;
use warren_faults::{
    Calm, SOON,
    calm::{declared, run},
};

const LAIR: &str = "lair@rooms.wonderland.lit";

#[test]
fn invented_domains_are_not_pinged() {
    run(async {
        let calm = Calm::start(|config| config.with("lair.yaml", declared("lair", ""))).await?;
        let mut mallory = calm.stranger("mallory").await?;
        mallory
            .send(&format!("<presence to='{LAIR}/m'><x xmlns='http://jabber.org/protocol/muc'/></presence>"))
            .await?;
        mallory.until("110", SOON).await?;
        let pings = async || calm.metric("warren_path_pings_total").await;
        let before = pings().await?;
        calm.bears(async {
            // Slowly: the server looks for each domain once, as it would if he wrote there himself.
            let mut due = interval(Duration::from_millis(60));
            for n in 0..60 {
                due.tick().await;
                let invite = format!("<invite to='alice@invented{n}.lit'/>");
                let x = format!("<x xmlns='http://jabber.org/protocol/muc#user'>{invite}</x>");
                mallory.send(&format!("<message to='{LAIR}'>{x}</message>")).await?;
            }
            Ok(())
        })
        .await?;
        // The path to `wonderland.lit` is pinged twice a second.
        let pings = pings().await? - before;
        ensure!(pings < 60, "{pings} pings");
        Ok(())
    });
}
