//! Three equal sites with default settings, each in its own network namespace. Each figure is a median of five runs.

mod company;
mod lossy;
mod pager;
mod site;

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use tokio::time::{Instant, sleep};

use crate::{Bound, Limit};
use company::{Company, EAST, NORTH, ROOMS, WEST};

/// Selects all measurements.
const ALL: &str = "equal-sites";
const FAILOVER: &str = "equal-failover";
const RETURN: &str = "equal-return";
const LOSSY: &str = "equal-lossy";
const SILENCE: &str = "equal-silence";
const BUTTON: &str = "equal-button";
pub const NAMES: [&str; 6] = [ALL, FAILOVER, RETURN, LOSSY, SILENCE, BUTTON];

const RUNS: usize = 5;
const DEFAULT_MESSAGES: usize = 100_000;
const DEFAULT_MINUTES: usize = 10;
/// The rooms return to the first site and finish their audits within this time.
const SETTLE_TIME: Duration = Duration::from_secs(10);
/// The keepalive interval. An earlier message would reveal the loss sooner than an idle link does.
const SILENCE_AFTER_LOSS: Duration = Duration::from_secs(1);
const RETURN_TIMEOUT: Duration = Duration::from_mins(10);
const STORE_POLL_INTERVAL: Duration = Duration::from_millis(250);

/// Runs the named measurements. The environment variables `MESSAGES` and `MINUTES` change their size.
pub fn bounds(names: &[String]) -> Result<Vec<Bound>> {
    let wanted = |name: &str| names.iter().any(|wanted| wanted == name || wanted == ALL);
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let mut bounds = Vec::new();
    if wanted(FAILOVER) {
        bounds.push(runtime.block_on(measure_failover())?);
    }
    if wanted(RETURN) {
        bounds.push(runtime.block_on(measure_return(size("MESSAGES", DEFAULT_MESSAGES)?))?);
    }
    if wanted(SILENCE) {
        bounds.push(runtime.block_on(pager::measure_silence())?);
    }
    if wanted(BUTTON) {
        bounds.push(runtime.block_on(pager::measure_button())?);
    }
    if wanted(LOSSY) {
        bounds.extend(runtime.block_on(lossy::bounds(size("MINUTES", DEFAULT_MINUTES)?))?);
    }
    Ok(bounds)
}

fn size(variable: &str, default: usize) -> Result<usize> {
    let parse = |text: String| text.parse().ok().filter(|size| *size > 0);
    std::env::var(variable)
        .map_or(Some(default), parse)
        .with_context(|| format!("{variable} must be a positive number"))
}

fn median(values: &[f64]) -> f64 {
    let mut sorted = values.to_vec();
    sorted.sort_by(f64::total_cmp);
    sorted[sorted.len() / 2]
}

/// Loses the first site, because the others are connected through it.
async fn measure_failover() -> Result<Bound> {
    let mut company = Company::on_lan().await?;
    let mut seconds = Vec::new();
    for _ in 0..RUNS {
        company.connect().await?;
        sleep(SETTLE_TIME).await;
        let lost_at = Instant::now();
        company.lose(EAST).await?;
        sleep(SILENCE_AFTER_LOSS).await;
        company.talk_in_every_room(&[WEST, NORTH]).await?;
        seconds.push(lost_at.elapsed().as_secs_f64());
        company.rebuild(EAST).await?;
    }
    Ok(Bound {
        label: "seconds from a site's loss until the others talk",
        ratio: median(&seconds),
        limit: Limit::AtMost(15.0),
        figures: format!("in all {ROOMS} rooms; the runs took {seconds:.1?}"),
    })
}

async fn measure_return(messages: usize) -> Result<Bound> {
    let mut company = Company::on_lan().await?;
    company.fill_archives(messages).await?;
    let mut seconds = Vec::new();
    let mut runs = Vec::new();
    for lost in [EAST, WEST, NORTH].into_iter().cycle().take(RUNS) {
        sleep(SETTLE_TIME).await;
        company.lose(lost).await?;
        sleep(SETTLE_TIME).await;
        let started = Instant::now();
        company.rebuild(lost).await?;
        let site = &company.sites[lost];
        while !site::has_messages(site, messages)? {
            ensure!(
                started.elapsed() < RETURN_TIMEOUT,
                "{} still lacks messages\n{}",
                site.name(),
                site.node().report()
            );
            sleep(STORE_POLL_INTERVAL).await;
        }
        seconds.push(started.elapsed().as_secs_f64());
        runs.push(format!("{} {:.1?}", site.name(), started.elapsed()));
        site::check_archive(site, messages).await?;
    }
    Ok(Bound {
        label: "seconds until an empty site has all messages",
        ratio: median(&seconds),
        limit: Limit::AtMost(120.0),
        figures: format!("{messages} in {ROOMS} rooms; {}", runs.join(", ")),
    })
}
