//! Random changes of who may enter a private room, on running sites. `SEED` and `SEEDS` select the sequences.

mod model;
mod routes;
mod run;

use warren_testkit::site::{Fleet, HUB, Site};

use self::model::Topology;
use self::run::{Sequence, declare_accounts};
use crate::equal_sites::company::{Company, ROOM_FILE};

const DEFAULT_SEEDS: u64 = 3;

fn number_from_env(name: &str, default: u64) -> u64 {
    std::env::var(name).map_or(default, |value| value.parse().unwrap())
}

async fn start(sites: &mut [Site]) {
    for site in sites {
        declare_accounts(site, false);
        site.start().await;
        site.ok("account add ann").await;
    }
}

async fn run_sequences(sites: &[Site], topology: Topology) {
    let first = number_from_env("SEED", 0);
    for seed in first..first + number_from_env("SEEDS", DEFAULT_SEEDS) {
        Sequence::run(sites, topology, seed).await;
    }
}

#[tokio::test]
async fn only_members_get_anything_of_a_private_room_on_paired_sites() {
    let mut fleet = Fleet::new(["hq.lit", "ship.lit"]).await;
    start(&mut fleet.sites).await;
    fleet.pair(HUB, 1, "--rooms ops").await;
    fleet.sites[1].wait_until_shared().await;
    run_sequences(&fleet.sites, Topology::Paired).await;
}

#[tokio::test]
async fn only_members_get_anything_of_a_private_room_on_equal_sites() {
    let mut company = Company::new().await;
    for site in &company.fleet.sites {
        std::fs::remove_file(site.path("manifests").join(ROOM_FILE)).unwrap();
    }
    start(&mut company.fleet.sites).await;
    run_sequences(&company.fleet.sites, Topology::Equal).await;
}
