//! How many alerts one node takes, and how much memory large posts cost it.

use std::cell::Cell;
use std::time::{Duration, Instant};

use anyhow::Result;
use futures::future::try_join_all;
use serde_json::json;

use super::figure;
use super::sender::{Sender, notification};
use super::sites::{WEBHOOKS, check_list, start_single_site};
use crate::time::{peak_memory_kib, reset_peak_memory};
use crate::{Bound, Limit};

const RATE_TIME: Duration = Duration::from_mins(1);
const RATE_SENDERS: usize = 32;
/// The product's limits on open critical alerts. The posts fill one webhook after another.
const ALERTS_PER_WEBHOOK: usize = 20_000;
const ALERTS_PER_ROOM: usize = 50_000;
const BODIES: usize = 8;
const BODY_BYTES: usize = 4_000_000;
/// All bodies together almost fill a webhook.
const ALERTS_PER_BODY: usize = 2400;
const MAX_EXTRA_MEGABYTES: f64 = 100.0;

pub async fn rate() -> Result<Bound> {
    let site = start_single_site().await;
    let name = |number: usize| format!("Critical{number}");
    let posted = Cell::new(0);
    let in_time = Cell::new(0);
    let start = Instant::now();
    let senders = (0..RATE_SENDERS).map(async |_| {
        let mut sender = Sender::new(&site);
        while start.elapsed() < RATE_TIME && posted.get() < ALERTS_PER_ROOM {
            let number = posted.replace(posted.get() + 1);
            let webhook = WEBHOOKS[number / ALERTS_PER_WEBHOOK];
            sender.post(webhook, &notification(&name(number), "critical", 1).to_string()).await?;
            in_time.set(in_time.get() + usize::from(start.elapsed() <= RATE_TIME));
        }
        anyhow::Ok(sender.retries)
    });
    let retries: usize = try_join_all(senders).await?.into_iter().sum();
    let elapsed = start.elapsed();
    let cpu_time = site.node().cpu_time()?;
    let megabytes = site.node().resident_bytes() / 1_000_000;
    let expected: Vec<_> = (0..posted.get()).map(|number| (name(number), "paging")).collect();
    check_list(&site, &expected).await?;
    Ok(Bound {
        label: "alerts that one node takes in a minute, one in each post",
        ratio: figure(in_time.get()),
        limit: Limit::AtLeast(10_000.0),
        figures: format!(
            "{} of at most {ALERTS_PER_ROOM} in {elapsed:.1?}; {retries} retries, {cpu_time:.1?} of CPU time, {megabytes} MB",
            posted.get()
        ),
    })
}

pub async fn memory() -> Result<[Bound; 2]> {
    let names: Vec<_> = (0..BODIES).map(|group| format!("Critical{group}")).collect();
    let groups: Vec<_> = names.iter().map(|name| large_group(name)).collect();
    let expected: Vec<_> = names.into_iter().flat_map(|name| vec![(name, "paging"); ALERTS_PER_BODY]).collect();
    Ok([
        extra_memory("extra MB for eight bodies of 4 MB: small JSON objects", &vec![small_objects(); BODIES], &[])
            .await?,
        extra_memory("extra MB for eight bodies of 4 MB: 19,200 alerts", &groups, &expected).await?,
    ])
}

/// The body that is largest as a tree of JSON values.
fn small_objects() -> String {
    const OBJECT: &str = r#"{"a":0}"#;
    format!(r#"{{"text":"A report","rows":[{}]}}"#, vec![OBJECT; BODY_BYTES / (OBJECT.len() + 1)].join(","))
}

/// Long queries in the alerts' links fill the body, as they do in practice.
fn large_group(name: &str) -> String {
    let mut group = notification(name, "critical", ALERTS_PER_BODY);
    let query = "x".repeat((BODY_BYTES - group.to_string().len()) / ALERTS_PER_BODY);
    for alert in group["alerts"].as_array_mut().into_iter().flatten() {
        alert["generatorURL"] = json!(format!("{}{query}", alert["generatorURL"].as_str().unwrap_or_default()));
    }
    group.to_string()
}

/// Posts all bodies at once to a new node, which must then list `expected`.
async fn extra_memory(label: &'static str, bodies: &[String], expected: &[(String, &str)]) -> Result<Bound> {
    let site = start_single_site().await;
    let megabytes = |kib: u32| f64::from(kib) * 1024.0 / 1e6;
    let idle_kib = reset_peak_memory(site.node().pid())?;
    let start = Instant::now();
    try_join_all(bodies.iter().map(async |body| Sender::new(&site).post(WEBHOOKS[0], body).await)).await?;
    let elapsed = start.elapsed();
    // The entries of a combined message are written after the responses, so the peak is read after the list.
    check_list(&site, expected).await?;
    Ok(Bound {
        label,
        ratio: megabytes(peak_memory_kib(site.node().pid())?.saturating_sub(idle_kib)),
        limit: Limit::AtMost(MAX_EXTRA_MEGABYTES),
        figures: format!("above {:.0} MB when idle; taken in {elapsed:.1?}", megabytes(idle_kib)),
    })
}
