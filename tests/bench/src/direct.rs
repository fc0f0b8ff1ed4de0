//! Compares a node that serves its users directly with the rooms of Prosody and ejabberd, and with ngIRCd.
//!
//! Each case starts a fresh server. Each user has one TLS connection and is in one room. The load generator uses a
//! single thread, so that it leaves a core to the server.

mod capacity;
mod everyday;
mod irc;
mod load;
mod present;
pub mod previous;
pub mod search;
mod search_costs;
mod server;
mod small_rooms;
mod uploads;

use std::time::Duration;

use anyhow::{Context, Result};

use crate::{Bound, Limit};
use load::{Layout, Users};
use server::{Product, Server};

/// The names that select these benchmarks on the command line. The first selects all of them.
pub const NAMES: [&str; 7] = [
    "direct",
    "direct-everyday",
    "direct-small-rooms",
    "direct-cpu",
    "direct-latency",
    "direct-memory",
    "direct-isolation",
];
/// The names of the benchmarks of the query for present states. The first selects all of them.
pub const PRESENT_NAMES: [&str; 3] = ["present", "present-sqlite", "present-postgres"];
/// The names of the search benchmarks. The first selects all of them.
pub const SEARCH_NAMES: [&str; 6] =
    ["search", "search-sqlite", "search-postgres", "search-indexing", "search-costs-sqlite", "search-costs-postgres"];
/// The names of the upload benchmarks. The first selects all of them.
pub const UPLOAD_NAMES: [&str; 3] = ["uploads", "uploads-sqlite", "uploads-postgres"];

const INDEXING_CASES: [(&str, Layout, Limit); 2] = [
    (
        "deliveries per CPU-second, 1 x 300, with : without indexing",
        Layout { rooms: 1, size: 300 },
        Limit::AtLeast(0.8),
    ),
    ("deliveries per CPU-second, 30 x 20, with : without indexing", Layout { rooms: 30, size: 20 }, Limit::Target(0.8)),
];

/// The throughput cases: a label, the rooms, and the required multiple of the better XMPP server's throughput.
const THROUGHPUT_CASES: [(&str, Layout, f64); 2] = [
    ("deliveries per CPU-second, 1 x 300, node : better XMPP server", Layout { rooms: 1, size: 300 }, 10.0),
    ("deliveries per CPU-second, 30 x 20, node : better XMPP server", Layout { rooms: 30, size: 20 }, 3.0),
];
/// The minimum duration of a throughput measurement.
const THROUGHPUT_TIME: Duration = Duration::from_secs(5);

pub fn bounds(wanted: &dyn Fn(&str) -> bool) -> Result<Vec<Bound>> {
    let [_, everyday, small_rooms, cpu, latency, memory, isolation] =
        NAMES.map(|name| wanted(name) || wanted(NAMES[0]));
    let [_, sqlite, postgres, indexing, sqlite_costs, postgres_costs] =
        SEARCH_NAMES.map(|name| wanted(name) || wanted(SEARCH_NAMES[0]));
    let [_, sqlite_present, postgres_present] = PRESENT_NAMES.map(|name| wanted(name) || wanted(PRESENT_NAMES[0]));
    let [_, sqlite_uploads, postgres_uploads] = UPLOAD_NAMES.map(|name| wanted(name) || wanted(UPLOAD_NAMES[0]));
    capacity::raise_open_file_limit()?;
    tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(async {
        let mut bounds = Vec::new();
        if everyday {
            bounds.push(everyday::one_in_flight().await?);
            bounds.push(everyday::cpu_per_message().await?);
        }
        if small_rooms {
            bounds.push(small_rooms::against_ejabberd().await?);
        }
        if cpu {
            for (label, layout, required) in THROUGHPUT_CASES {
                bounds.push(compare_throughput(label, layout, required).await.context(label)?);
            }
        }
        if latency {
            bounds.push(compare_latency().await?);
        }
        if memory {
            bounds.push(capacity::idle_memory().await?);
        }
        if isolation {
            bounds.extend(capacity::isolation().await?);
        }
        if sqlite {
            bounds.push(search::latency_on_sqlite().await?);
        }
        if postgres {
            bounds.push(search::latency_on_postgres().await?);
        }
        if indexing {
            for (label, layout, limit) in INDEXING_CASES {
                bounds.push(search::indexing(label, layout, limit).await?);
            }
        }
        if sqlite_costs {
            bounds.extend(search_costs::on_sqlite().await?);
        }
        if postgres_costs {
            bounds.extend(search_costs::on_postgres().await?);
        }
        if sqlite_present {
            bounds.push(present::on_sqlite().await?);
        }
        if postgres_present {
            bounds.push(present::on_postgres().await?);
        }
        if sqlite_uploads {
            bounds.extend(uploads::on_sqlite().await?);
        }
        if postgres_uploads {
            bounds.extend(uploads::on_postgres().await?);
        }
        Ok(bounds)
    })
}

async fn compare_throughput(label: &'static str, layout: Layout, required: f64) -> Result<Bound> {
    let (mut rates, mut figures) = ([0.0; Product::ALL.len()], Vec::new());
    for (product, rate) in Product::ALL.into_iter().zip(&mut rates) {
        let server = Server::start(product).await?;
        let mut users = Users::join(&server, layout).await.with_context(|| format!("joining {product}"))?;
        *rate = users.send_in_rounds(THROUGHPUT_TIME).await.with_context(|| product.to_string())?;
        figures.push(format!("{product} {rate:.0}"));
    }
    let [warren, prosody, ejabberd, _] = rates;
    let ratio = warren / prosody.max(ejabberd);
    Ok(Bound { label, ratio, limit: Limit::AtLeast(required), figures: figures.join(", ") })
}

async fn compare_latency() -> Result<Bound> {
    let (mut p99s, mut figures) = ([Duration::ZERO; Product::ALL.len()], Vec::new());
    for (product, p99) in Product::ALL.into_iter().zip(&mut p99s) {
        let server = Server::start(product).await?;
        let mut users =
            Users::join(&server, load::LATENCY_LAYOUT).await.with_context(|| format!("joining {product}"))?;
        let steady = users.send_steadily().await.with_context(|| product.to_string())?;
        *p99 = steady.p99;
        figures.push(format!("{product} {steady}"));
    }
    let [warren, prosody, ejabberd, _] = p99s;
    Ok(Bound {
        label: "p99 at 100 messages/s, 10 x 20, node : better XMPP server",
        ratio: warren.div_duration_f64(prosody.min(ejabberd)),
        limit: Limit::AtMost(1.0),
        figures: figures.join("; "),
    })
}
