//! Compares this build with the release in `WARREN_PREVIOUS_BINARY`. Both run all the time, and get the load in turns.

use std::time::Duration;

use anyhow::{Context, Result};
use warren_testkit::direct::DirectConfig;

use super::load::{LATENCY_LAYOUT, Layout, Users};
use super::server::{Server, node_config};
use crate::{Bound, Limit};

const RUNS: usize = 5;
const DELIVERIES_TIME: Duration = Duration::from_secs(3);
const LATENCY_MESSAGES: u32 = 800;
/// The number of nodes, and the labels of the median and of the 99th percentile.
const LATENCY_CASES: [(usize, [&str; 2]); 2] = [
    (1, ["median latency on one node, this build : release", "its 99th percentile"]),
    (3, ["median latency on three nodes, this build : release", "its 99th percentile"]),
];

/// This build's configuration, and the release's.
fn configs() -> Result<[DirectConfig; 2]> {
    let previous = std::env::var("WARREN_PREVIOUS_BINARY").context("set WARREN_PREVIOUS_BINARY, or run make bench")?;
    Ok([node_config(), DirectConfig { binary: Some(previous.leak()), ..node_config() }])
}

fn block_on(work: impl Future<Output = Result<Vec<Bound>>>) -> Result<Vec<Bound>> {
    tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(work)
}

/// The ratio of the medians of this build's and the release's results.
fn compare(label: &'static str, limit: Limit, unit: &str, mut results: [Vec<f64>; 2]) -> Bound {
    let [current, previous] = results.each_mut().map(|results| {
        results.sort_by(f64::total_cmp);
        results[RUNS / 2]
    });
    Bound { label, ratio: current / previous, limit, figures: format!("{results:.0?} {unit}") }
}

pub fn deliveries() -> Result<Vec<Bound>> {
    block_on(async {
        let mut sites = Vec::new();
        for config in configs()? {
            let server = Server::of_node(config.start().await?);
            sites.push((Users::join(&server, Layout { rooms: 100, size: 5 }).await?, server));
        }
        let mut rates = [Vec::new(), Vec::new()];
        for _ in 0..RUNS {
            for ((users, _), rates) in sites.iter_mut().zip(&mut rates) {
                rates.push(users.send_one_per_room(DELIVERIES_TIME).await?.per_cpu_second);
            }
        }
        let label = "deliveries per CPU-second, 100 x 5, this build : release";
        Ok(vec![compare(label, Limit::Target(1.25), "deliveries", rates)])
    })
}

pub fn latency() -> Result<Vec<Bound>> {
    block_on(async {
        let mut bounds = Vec::new();
        for (nodes, labels) in LATENCY_CASES {
            let mut sites = Vec::new();
            for config in configs()? {
                let server = Server::start_cluster(config, nodes).await?;
                sites.push((Users::join(&server, LATENCY_LAYOUT).await?, server));
            }
            let mut medians = [Vec::new(), Vec::new()];
            let mut p99s = medians.clone();
            for _ in 0..RUNS {
                for (index, (users, _)) in sites.iter_mut().enumerate() {
                    let steady = users.send_steadily_until(|sent| sent == LATENCY_MESSAGES).await?;
                    medians[index].push(steady.median.as_secs_f64() * 1e6);
                    p99s[index].push(steady.p99.as_secs_f64() * 1e6);
                }
            }
            let figures = labels.into_iter().zip([medians, p99s]);
            bounds.extend(figures.map(|(label, results)| compare(label, Limit::AtMost(1.1), "µs", results)));
        }
        Ok(bounds)
    })
}
