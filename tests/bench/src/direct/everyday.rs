//! Everyday load, in which messages arrive one at a time, so that a server can batch nothing.

use std::io::Write;
use std::time::Duration;

use anyhow::{Context, Result};
use tokio::time::interval;

use super::load::{Layout, STEADY_INTERVAL, Users};
use super::server::{Product, Server};
use crate::time::thread_cpu;
use crate::{Bound, Limit};

const IN_FLIGHT_TIME: Duration = Duration::from_secs(10);
/// The usual ratio is 2.0, and single runs differ by about a fifth.
const MAX_CPU_RATIO: f64 = 2.4;
const SYNCS: u32 = 1000;
/// About the size of one stored message.
const SYNC_BYTES: usize = 200;

/// Compares the deliveries per second in a room of 300, while only one message is in flight.
pub async fn one_in_flight() -> Result<Bound> {
    const PRODUCTS: [Product; 3] = [Product::Warren, Product::Ejabberd, Product::Ngircd];
    let (mut rates, mut figures) = ([0.0; PRODUCTS.len()], Vec::new());
    for (product, rate) in PRODUCTS.into_iter().zip(&mut rates) {
        let server = Server::start(product).await?;
        let layout = Layout { rooms: 1, size: 300 };
        let mut users = Users::join(&server, layout).await.with_context(|| format!("joining {product}"))?;
        *rate = users.send_one_at_a_time(IN_FLIGHT_TIME).await.with_context(|| product.to_string())?;
        figures.push(format!("{product} {rate:.0}"));
    }
    let [warren, ejabberd, _] = rates;
    Ok(Bound {
        label: "deliveries per second, 1 x 300, one in flight, node : ejabberd",
        ratio: warren / ejabberd,
        limit: Limit::AtLeast(1.0),
        figures: figures.join(", "),
    })
}

/// Compares the node's CPU time per message with the sum of delivering it without storing it, and of storing it.
pub async fn cpu_per_message() -> Result<Bound> {
    let mut times = [Duration::ZERO; 2];
    for (product, time) in [Product::Warren, Product::Ngircd].into_iter().zip(&mut times) {
        let server = Server::start(product).await?;
        let layout = Layout { rooms: 1, size: 20 };
        let mut users = Users::join(&server, layout).await.with_context(|| format!("joining {product}"))?;
        *time = STEADY_INTERVAL.mul_f64(users.send_steadily().await.with_context(|| product.to_string())?.load);
    }
    let [warren, ngircd] = times;
    let sync = write_and_sync().await.context("cannot measure a write and sync")?;
    Ok(Bound {
        label: "CPU per message at 100/s, 1 x 20, node : ngIRCd + sync",
        ratio: warren.div_duration_f64(ngircd + sync),
        limit: Limit::AtMost(MAX_CPU_RATIO),
        figures: format!("Warren {warren:.2?}, ngIRCd {ngircd:.0?}, write and sync {sync:.0?}"),
    })
}

/// The CPU time of appending one message to a file and syncing it, at the pace of the steady load.
async fn write_and_sync() -> Result<Duration> {
    let mut file = tempfile::tempfile()?;
    let mut timer = interval(STEADY_INTERVAL);
    let start = thread_cpu();
    for _ in 0..SYNCS {
        timer.tick().await;
        file.write_all(&[b'x'; SYNC_BYTES])?;
        file.sync_data()?;
    }
    Ok(thread_cpu().saturating_sub(start) / SYNCS)
}
