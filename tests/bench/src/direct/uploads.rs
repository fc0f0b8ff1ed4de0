//! What simultaneous uploads cost a node in memory, and its chat in latency.

use std::time::Instant;

use anyhow::{Context, Result, ensure};
use futures::future::try_join_all;
use warren_test_postgres::{Durability, Server as Database};
use warren_testkit::direct::DirectConfig;
use warren_testkit::direct::files::{self, Slot};
use warren_testkit::peers::Port;

use super::load::{LATENCY_LAYOUT, Users};
use super::server::{Server, account, node_config};
use crate::time::{peak_memory_kib, reset_peak_memory};
use crate::{Bound, Limit};

const UPLOADS: u32 = 10;
/// The environment variable `UPLOAD_MB` overrides it.
const DEFAULT_MEGABYTES: u32 = 100;
const MAX_EXTRA_MIB: f64 = 100.0;
const MAX_LATENCY_RATIO: f64 = 5.0;

pub async fn on_sqlite() -> Result<[Bound; 2]> {
    measure(node_config(), ["extra MiB during 10 uploads, SQLite", "p99 of chat, 10 uploads : none, SQLite"]).await
}

pub async fn on_postgres() -> Result<[Bound; 2]> {
    let database = Database::start(Durability::Disk)?;
    let config = node_config().shared_store(&database.database_url()?, "node", "20s");
    measure(config, ["extra MiB during 10 uploads, PostgreSQL", "p99 of chat, 10 uploads : none, PostgreSQL"]).await
}

async fn measure(config: DirectConfig, [memory_label, latency_label]: [&'static str; 2]) -> Result<[Bound; 2]> {
    let megabytes = std::env::var("UPLOAD_MB").map_or(Ok(DEFAULT_MEGABYTES), |text| text.parse());
    let megabytes = megabytes.context("UPLOAD_MB is not a number")?;
    let content = files::noise(usize::try_from(megabytes)? * 1_000_000, 0);
    let port = Port::reserve()?;
    let server = Server::of_node(config.uploads(&port, "").start().await?);
    let node = server.node().context("the server is not a node")?;
    let mut users = Users::join(&server, LATENCY_LAYOUT).await?;
    let quiet = users.send_steadily().await?;

    let before_kib = reset_peak_memory(server.pid)?;
    let mut slots = Vec::new();
    for user in 0..UPLOADS {
        slots.push(node.login(&account(user)).await?.request_slot("noise.bin", content.len()).await?);
    }
    let url = slots[0].get.clone();
    let start = Instant::now();
    let uploads = tokio::task::spawn_blocking(move || upload_all(&slots, &content).map(|()| content));
    let busy = users.send_steadily_until(|_| uploads.is_finished()).await?;
    let content = uploads.await?.with_context(|| node.report())?;
    let upload_rate = f64::from(UPLOADS * megabytes) / start.elapsed().as_secs_f64();
    let extra_kib = peak_memory_kib(server.pid)?.saturating_sub(before_kib);

    let start = Instant::now();
    ensure!(files::get(&url).await?.body == content, "the download differs from the upload");
    let download_rate = f64::from(megabytes) / start.elapsed().as_secs_f64();
    Ok([
        Bound {
            label: memory_label,
            ratio: f64::from(extra_kib) / 1024.0,
            limit: Limit::AtMost(MAX_EXTRA_MIB),
            figures: format!(
                "{megabytes} MB each, {upload_rate:.0} MB/s in total; one download {download_rate:.0} MB/s"
            ),
        },
        Bound {
            label: latency_label,
            ratio: busy.p99.div_duration_f64(quiet.p99),
            limit: Limit::AtMost(MAX_LATENCY_RATIO),
            figures: format!("with uploads {busy}; without {quiet}"),
        },
    ])
}

/// Uses a separate runtime, so that the uploads do not delay the receivers that measure the latency.
fn upload_all(slots: &[Slot], content: &[u8]) -> Result<()> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let requests = slots.iter().map(|slot| files::request("PUT", &slot.put, &[], content));
    for response in runtime.block_on(try_join_all(requests))? {
        ensure!(response.status == 201, "an upload failed: {}", response.text());
    }
    Ok(())
}
