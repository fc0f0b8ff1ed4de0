//! Measures how the cost of everything that reads the room logs grows with the archive.
//!
//! Two sites have the same rooms and people, and one has ten times the messages. `MESSAGES` sets the larger size.

mod fill;
mod meter;
mod site;

use std::time::Duration;

use anyhow::{Context, Result, ensure};

use self::site::{Database, Site};
use crate::{Bound, Limit};

/// The names that select these benchmarks on the command line. The first selects all of them.
pub const NAMES: [&str; 3] = ["archive", "archive-sqlite", "archive-postgres"];

const DEFAULT_MESSAGES: u64 = 10_000_000;
/// With fewer, the smaller site's largest room has too few pages.
const MIN_MESSAGES: u64 = 50_000;
const MAX_RESTART_GROWTH: f64 = 1.5;
/// The limit for work that should not depend on the size of the archive.
const MAX_GROWTH: f64 = 3.0;
const MAX_FREQUENT_SEARCH_GROWTH: f64 = 12.0;
/// The limit for work that is proportional to the archive. Each step can cost twice as much once the caches overflow.
const MAX_LINEAR_GROWTH: f64 = 20.0;
const MAX_UPGRADE_SECONDS: f64 = 60.0;

/// The cost of one operation on one site.
struct Cost {
    name: &'static str,
    amount: Amount,
    max_growth: f64,
}

#[derive(Clone, Copy)]
enum Amount {
    Cpu(Duration),
    KibRead(u32),
}

impl Amount {
    fn value(self) -> f64 {
        match self {
            Self::Cpu(time) => time.as_secs_f64(),
            Self::KibRead(kib) => kib.into(),
        }
    }
}

impl std::fmt::Display for Amount {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Cpu(time) => write!(f, "{time:.1?} of CPU"),
            Self::KibRead(kib) => write!(f, "{kib} KiB read"),
        }
    }
}

pub fn bounds(names: &[String]) -> Result<Vec<Bound>> {
    let mut bounds = Vec::new();
    for (name, database) in [(NAMES[1], Database::Sqlite), (NAMES[2], Database::Postgres)] {
        if names.iter().any(|wanted| wanted == name || wanted == NAMES[0]) {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
            bounds.extend(runtime.block_on(compare(database, messages()?))?);
        }
    }
    Ok(bounds)
}

fn messages() -> Result<u64> {
    let Ok(text) = std::env::var("MESSAGES") else { return Ok(DEFAULT_MESSAGES) };
    let messages = text.parse().ok().filter(|messages| *messages >= MIN_MESSAGES);
    messages.with_context(|| format!("MESSAGES is {text:?}: set it to a number of at least {MIN_MESSAGES}"))
}

async fn compare(database: Database, messages: u64) -> Result<Vec<Bound>> {
    let small = measure(&mut Site::start(database, messages / 10).await?).await?;
    let mut site = Site::start(database, messages).await?;
    let large = measure(&mut site).await?;
    let upgrade = Bound {
        label: format!("seconds of an upgrade from 0.5.0, {database}").leak(),
        ratio: site.upgrade().await?.as_secs_f64(),
        limit: Limit::AtMost(MAX_UPGRADE_SECONDS),
        figures: format!("{messages} messages, after an interrupted attempt"),
    };
    let bound = |(small, large): (Cost, Cost)| Bound {
        label: format!("{}, {database}, 10 : 1", large.name).leak(),
        ratio: large.amount.value() / small.amount.value(),
        limit: Limit::AtMost(large.max_growth),
        figures: format!("{} : {}", large.amount, small.amount),
    };
    Ok(small.into_iter().zip(large).map(bound).chain([upgrade]).collect())
}

async fn measure(site: &mut Site) -> Result<Vec<Cost>> {
    let mut costs = Vec::new();
    let mut add = |name, max_growth, amount| costs.push(Cost { name, amount, max_growth });
    add("restart", MAX_RESTART_GROWTH, site.restart().await?);

    let room = fill::largest_room();
    let newest = format!("--after={}", site.archive.head.0 - 50);
    let since = format!("--since={}", site.archive.near_head_at);
    let rare_user = fill::rare_user(0);
    for (name, args, expected) in [
        ("status", &["status"][..], ""),
        ("rooms", &["rooms"], "room0"),
        ("log --after", &["log", &room, &newest], "user"),
        ("log --since", &["log", &room, &since], "user"),
        ("log --search, one match", &["log", &room, "--search", fill::RARE_WORD], fill::RARE_WORD),
        ("export of one message", &["export", &rare_user], fill::RARE_WORD),
        ("erase of one message, dry run", &["erase", &rare_user], "1 entries"),
    ] {
        add(name, MAX_GROWTH, site.command(args, expected).await.context(name)?);
    }
    for (name, max_growth, request) in site.archive.requests() {
        add(name, max_growth, site.request(&room, &request).await.context(name)?);
    }
    if site.database() == Database::Sqlite {
        add("backup", MAX_LINEAR_GROWTH, site.backup().await?);
    }

    site.set_retention("{maxAge: 3650d, maxMessages: 100000000}").await?;
    add("restart with retention limits", MAX_RESTART_GROWTH, site.restart().await?);
    // The erasures come last, because they leave work for the next start.
    add("erase of one message", MAX_GROWTH, site.erase(1..=fill::RARE_USERS / 2).await?);
    site.stop().await?;
    add(
        "erase of one message without a node",
        MAX_GROWTH,
        site.erase(fill::RARE_USERS / 2 + 1..=fill::RARE_USERS - 1).await?,
    );
    ensure!(costs.iter().all(|cost| cost.amount.value() > 0.0), "an operation had no measurable cost");
    Ok(costs)
}
