//! Tests that the resources of a hub and of a ship show the fleet.

use anyhow::{Result, ensure};
use serde_json::json;
use warren_cluster::{Cluster, eventually};

use super::sites::{Pair, Site, Topology};
use super::{PEER, RECOVERY_TIMEOUT, SERVICE};
use crate::system::operator::world::{World, dedicated_scenario, room};

async fn wait_for_row(cluster: &Cluster, site: &Site, cells: &[&str]) -> Result<()> {
    eventually("kubectl get fpeer shows the site", async || {
        let table = cluster.kubectl().run(&["get", "fpeer", "-n", site.namespace()]).await?;
        ensure!(cells.iter().all(|cell| table.contains(cell)), "{table}");
        Ok(())
    })
    .await
}

#[test]
fn hub_shows_the_report_of_a_ship_and_the_ship_counts_its_copies() {
    dedicated_scenario(RECOVERY_TIMEOUT, async |cluster, _guard| {
        let world = World::new(&cluster, "operator").await?;
        let _operator = world.operator("operator", true)?;
        let pair = Pair::start(&cluster, Topology::Component).await?;
        pair.hq.create(room("deck", &json!({"federation": {"jidExposure": "Real"}}))).await?;
        pair.hq.edit(PEER, json!({"offersRooms": true, "rooms": {"localparts": ["bridge", "deck"]}})).await?;
        pair.ship.edit(PEER, json!({"subscribe": true})).await?;
        pair.ship.edit(SERVICE, json!({"backup": {"maxAge": "1s"}})).await?;
        wait_for_row(&cluster, &pair.hq, &["Connected", env!("CARGO_PKG_VERSION"), "BackupTooOld"]).await?;
        eventually("the ship counts its copy", async || {
            let service = pair.ship.get(SERVICE).await?;
            ensure!(service["status"]["copies"] == 1, "{service}");
            Ok(())
        })
        .await?;

        pair.set_partitioned(true)?;
        wait_for_row(&cluster, &pair.hq, &["Offline", "BackupTooOld"]).await?;
        let peer = pair.hq.get(PEER).await?;
        ensure!(peer["status"]["site"]["lastContact"].is_string(), "{peer}");
        Ok(())
    });
}
