//! Compares this build with the release in `WARREN_PREVIOUS_BINARY`. Both run all the time, and get the load in turns.

use std::time::Duration;

use anyhow::{Context, Result};
use warren_testkit::direct::DirectConfig;

use super::load::{LATENCY_LAYOUT, Layout, Steady, Users};
use super::server::{Server, node_config};
use crate::{Bound, Limit};

/// The machine's speed drifts within seconds, so the turns are many and short.
const TURNS: usize = 21;
const DELIVERIES_TIME: Duration = Duration::from_secs(1);
const LATENCY_MESSAGES: u32 = 200;
/// The number of nodes on PostgreSQL, and the label of the median.
const LATENCY_CASES: [(Option<usize>, &str); 3] = [
    (None, "median latency on SQLite, this build : release"),
    (Some(1), "median latency on PostgreSQL, this build : release"),
    (Some(3), "median latency on three nodes, this build : release"),
];

/// This build's configuration, and the release's.
fn configs() -> Result<[DirectConfig; 2]> {
    let previous = std::env::var("WARREN_PREVIOUS_BINARY").context("set WARREN_PREVIOUS_BINARY, or run make bench")?;
    Ok([node_config(), DirectConfig { binary: Some(previous.leak()), ..node_config() }])
}

fn block_on(work: impl Future<Output = Result<Vec<Bound>>>) -> Result<Vec<Bound>> {
    tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(work)
}

fn median(values: impl Iterator<Item = f64>) -> f64 {
    let mut values: Vec<_> = values.collect();
    values.sort_by(f64::total_cmp);
    values[values.len() / 2]
}

/// The median ratio of this build's result to the release's in the same turn.
fn compare(label: &'static str, limit: Limit, unit: &str, results: [Vec<f64>; 2]) -> Bound {
    let ratio = median(results[0].iter().zip(&results[1]).map(|(current, previous)| current / previous));
    let [current, previous] = results.map(|results| median(results.into_iter()));
    Bound { label, ratio, limit, figures: format!("{current:.1} : {previous:.1} {unit}") }
}

pub fn deliveries() -> Result<Vec<Bound>> {
    block_on(async {
        let mut sites = Vec::new();
        for config in configs()? {
            let server = Server::of_node(config.start().await?);
            sites.push((Users::join(&server, Layout { rooms: 100, size: 5 }).await?, server));
        }
        let mut rates = [Vec::new(), Vec::new()];
        for _ in 0..TURNS {
            for ((users, _), rates) in sites.iter_mut().zip(&mut rates) {
                rates.push(users.send_one_per_room(DELIVERIES_TIME).await?.per_cpu_second);
            }
        }
        let label = "deliveries per CPU-second, 100 x 5, this build : release";
        // The other build is whichever release is the last, so this can only guard against a regression.
        Ok(vec![compare(label, Limit::Target(1.0), "deliveries", rates)])
    })
}

pub fn latency() -> Result<Vec<Bound>> {
    block_on(async {
        let mut bounds = Vec::new();
        for (nodes, label) in LATENCY_CASES {
            let mut sites = Vec::new();
            for config in configs()? {
                let server = match nodes {
                    Some(nodes) => Server::start_cluster(config, nodes).await?,
                    None => Server::of_node(config.start().await?),
                };
                sites.push((Users::join(&server, LATENCY_LAYOUT).await?, server));
            }
            let mut results = [Vec::new(), Vec::new()];
            for _ in 0..TURNS {
                for ((users, _), results) in sites.iter_mut().zip(&mut results) {
                    results.push(users.send_steadily_until(|sent| sent == LATENCY_MESSAGES).await?);
                }
            }
            let bound = |label, unit, figure: fn(&Steady) -> f64| {
                compare(label, Limit::AtMost(1.1), unit, results.each_ref().map(|it| it.iter().map(figure).collect()))
            };
            bounds.push(bound(label, "µs", |it| it.median.as_secs_f64() * 1e6));
            bounds.push(bound("its 99th percentile", "µs", |it| it.p99.as_secs_f64() * 1e6));
            // The load is that of the first node, whose share of the rooms differs between two clusters.
            if nodes.is_none_or(|nodes| nodes == 1) {
                bounds.push(bound("its CPU use", "%", |it| it.load * 100.0));
            }
        }
        Ok(bounds)
    })
}
