//! The people of [`crate::office`] on 1 to 12 nodes, whose PostgreSQL has a synchronous replica.
//!
//! Two cores cannot show a speed-up, but they show whether the cost of a message and of a person stays flat.

mod churn;
mod cluster;
mod database;

use std::time::Duration;

use anyhow::{Context, Result};
use tokio::time::{Instant, sleep, sleep_until};

use self::cluster::{Cluster, Cost, Rebalancing};
use crate::direct::previous;
use crate::office::{Browsers, Visit};
use crate::{Bound, Limit};

/// The first name selects all others.
pub const NAMES: [&str; 10] = [
    "scale",
    "scale-reconnect",
    "scale-messages",
    "scale-statements",
    "scale-idle",
    "scale-spread",
    "scale-churn",
    "scale-start",
    "scale-deliveries",
    "scale-latency",
];
const RECONNECTING_PEOPLE: u32 = 100;
const MAX_NODES: usize = 12;
/// A team's ten members are then on seven nodes, each of which must wake up for the message. Twelve linked ngIRCd servers
/// cost 3.7 times one.
const MAX_MESSAGE_COST_GROWTH: f64 = 2.4;
/// Each of the seven rooms needs two archive reads and its share of the commits, about five statements in all. The account
/// is loaded twice, with about ten each, and the login takes a few more.
const RECONNECTION_STATEMENTS: f64 = 65.0;
/// Outlasts the first passes of retention, which read every room that a node has acquired.
const SETTLE_TIME: Duration = Duration::from_secs(40);
/// Outlasts the time for which a node stores each read position at once.
const SCROLL_WARM_UP: Duration = Duration::from_secs(6);
const SPREAD_TIME: Duration = Duration::from_mins(5);

pub fn bounds(names: &[String]) -> Result<Vec<Bound>> {
    let mut bounds = Vec::new();
    for name in NAMES[1..].iter().filter(|name| names.iter().any(|wanted| wanted == *name || wanted == NAMES[0])) {
        let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build()?;
        let measured = match *name {
            "scale-reconnect" => runtime.block_on(reconnect()),
            "scale-messages" => runtime.block_on(messages()),
            "scale-statements" => runtime.block_on(statements()),
            "scale-idle" => runtime.block_on(idle()),
            "scale-spread" => runtime.block_on(spread()),
            "scale-churn" => runtime.block_on(churn::bounds()),
            "scale-deliveries" => previous::deliveries(),
            "scale-latency" => previous::latency(),
            _ => runtime.block_on(first_start()),
        };
        bounds.extend(measured.context(*name)?);
    }
    Ok(bounds)
}

/// Runs `work` while people change their read positions.
async fn while_scrolling<T>(browsers: &Browsers, per_second: u32, work: impl Future<Output = Result<T>>) -> Result<T> {
    tokio::select! {
        Err(error) = browsers.scroll(per_second) => Err(error),
        result = work => result,
    }
}

async fn reconnect() -> Result<Vec<Bound>> {
    const PEOPLE: u32 = 3000;
    /// More than the 500 commits a second that a site-wide lock would allow with the replica's round trip.
    const POSITIONS_PER_SECOND: u32 = 600;
    const ROUNDS: u32 = 3;
    let cluster = Cluster::start(PEOPLE, 3, Rebalancing::Off).await?;
    let browsers = Browsers::connect(PEOPLE, cluster.connector(), Visit::First).await?;
    let median = async |first_round: u32| {
        let mut times = Vec::new();
        for round in first_round..first_round + ROUNDS {
            sleep(SCROLL_WARM_UP).await;
            times.push(browsers.reconnect(round * RECONNECTING_PEOPLE..(round + 1) * RECONNECTING_PEOPLE).await?);
        }
        times.sort_unstable();
        Ok(times[times.len() / 2])
    };
    let quiet = median(0).await?;
    let reading = while_scrolling(&browsers, POSITIONS_PER_SECOND, median(ROUNDS)).await?;
    Ok(vec![Bound {
        label: "100 reconnections, with : without read positions",
        ratio: reading.div_duration_f64(quiet),
        limit: Limit::AtMost(2.0),
        figures: format!("{reading:.2?} : {quiet:.2?}, {} positions stored", browsers.tally().stored_positions),
    }])
}

async fn messages() -> Result<Vec<Bound>> {
    const PEOPLE: u32 = 2000;
    const PER_SECOND: u32 = 100;
    const SECONDS: u32 = 20;
    let mut cluster = Cluster::start(PEOPLE, 1, Rebalancing::Off).await?;
    let browsers = Browsers::connect(PEOPLE, cluster.connector(), Visit::First).await?;
    let mut cpu_times = Vec::new();
    for nodes in [1, 3, 6, MAX_NODES] {
        if nodes > 1 {
            cluster.grow_to(nodes).await?;
            for first in (0..PEOPLE).step_by(RECONNECTING_PEOPLE as usize) {
                browsers.reconnect(first..first + RECONNECTING_PEOPLE).await?;
            }
        }
        browsers.chat(PER_SECOND, 10).await?;
        sleep(SETTLE_TIME.saturating_sub(Duration::from_secs(10))).await;
        let (cost, sent) = cluster.measure(browsers.chat(PER_SECOND, SECONDS)).await?;
        let mut delays = browsers.tally().team_delays.clone();
        delays.sort_unstable();
        let [median, p99] = [50, 99].map(|percent| delays[delays.len() * percent / 100]);
        println!("a message on {nodes} nodes: {}; median {median:.1?}, p99 {p99:.1?}", cost.describe(sent));
        cpu_times.push(cost.cpu_time() / sent);
    }
    Ok(vec![Bound {
        label: "CPU time per message with the database's, 12 nodes : 1",
        ratio: cpu_times[3].div_duration_f64(cpu_times[0]),
        limit: Limit::AtMost(MAX_MESSAGE_COST_GROWTH),
        figures: format!("{cpu_times:.2?} on 1, 3, 6 and 12 nodes"),
    }])
}

async fn statements() -> Result<Vec<Bound>> {
    const PEOPLE: u32 = 2000;
    let cluster = Cluster::start(PEOPLE, MAX_NODES, Rebalancing::Off).await?;
    let browsers = Browsers::connect(PEOPLE, cluster.connector(), Visit::First).await?;
    browsers.chat(100, 10).await?;
    Ok(vec![position_cost(&cluster, &browsers).await?, reconnection_cost(&cluster, &browsers).await?])
}

/// Includes the statements that the nodes would run anyway.
async fn position_cost(cluster: &Cluster, browsers: &Browsers) -> Result<Bound> {
    let count = async {
        sleep(2 * SCROLL_WARM_UP).await;
        let window = async {
            let before = browsers.tally().stored_positions;
            sleep(Duration::from_secs(10)).await;
            Ok(browsers.tally().stored_positions - before)
        };
        cluster.measure(window).await
    };
    let (cost, positions) = while_scrolling(browsers, 1000, count).await?;
    println!("a read position on 12 nodes: {}", cost.describe(positions));
    Ok(Bound {
        label: "statements per read position on 12 nodes",
        ratio: cost.statements / f64::from(positions),
        limit: Limit::AtMost(1.0),
        figures: format!("{} positions a second", positions / 10),
    })
}

async fn reconnection_cost(cluster: &Cluster, browsers: &Browsers) -> Result<Bound> {
    let pause = async || {
        sleep(Duration::from_secs(5)).await;
        Ok(())
    };
    pause().await?;
    let (idle, ()) = cluster.measure(pause()).await?;
    let reconnect = async {
        browsers.reconnect(0..RECONNECTING_PEOPLE).await?;
        pause().await
    };
    let (cost, ()) = cluster.measure(reconnect).await?;
    println!("a reconnection on 12 nodes, with the idle work: {}", cost.describe(RECONNECTING_PEOPLE));
    let idle_statements = idle.statements * cost.time.div_duration_f64(idle.time);
    Ok(Bound {
        label: "statements per reconnection with seven rooms on 12 nodes",
        ratio: (cost.statements - idle_statements) / f64::from(RECONNECTING_PEOPLE),
        limit: Limit::UpperTarget(RECONNECTION_STATEMENTS),
        figures: format!("without {:.0} a second of idle work", idle.statements / idle.time.as_secs_f64()),
    })
}

async fn idle() -> Result<Vec<Bound>> {
    const SECONDS: u32 = 45;
    let measure = async |people: u32| -> Result<Cost> {
        let mut cluster = Cluster::start(people, 1, Rebalancing::Off).await?;
        Browsers::use_all_rooms(people, cluster.connector()).await?;
        cluster.grow_to(MAX_NODES).await?;
        let settled_at = Instant::now() + SETTLE_TIME;
        cluster.summarise_logs().await?;
        sleep_until(settled_at).await;
        let pause = async {
            sleep(Duration::from_secs(SECONDS.into())).await;
            Ok(())
        };
        let (cost, ()) = cluster.measure(pause).await?;
        println!("a second of 12 idle nodes with {} rooms: {}", cluster.count_rooms()?, cost.describe(SECONDS));
        Ok(cost)
    };
    let small = measure(2000).await?.database_cpu / SECONDS;
    let large = measure(20_000).await?.database_cpu / SECONDS;
    Ok(vec![Bound {
        label: "PostgreSQL's CPU time, 12 idle nodes, 10,000 : 1,000 rooms",
        ratio: large.div_duration_f64(small),
        limit: Limit::AtMost(1.5),
        figures: format!("{large:.1?} : {small:.1?} a second"),
    }])
}

async fn spread() -> Result<Vec<Bound>> {
    const PEOPLE: u32 = 3000;
    let mut cluster = Cluster::start(PEOPLE, 3, Rebalancing::On).await?;
    let browsers = Browsers::connect(PEOPLE, cluster.connector(), Visit::First).await?;
    for _ in 0..3 {
        cluster.replace_oldest().await?;
        browsers.await_return().await?;
    }
    let updated = await_spread(&cluster, "fullest node : mean, 5 min after a rolling update").await?;
    cluster.grow_to(6).await?;
    let grown = await_spread(&cluster, "fullest node : mean, 5 min after going from 3 nodes to 6").await?;
    let tally = browsers.tally();
    let logins = Bound {
        label: "logins that fail meanwhile",
        ratio: tally.retries.values().sum::<u32>().into(),
        limit: Limit::AtMost(0.0),
        figures: format!("{:?}", tally.retries),
    };
    Ok(vec![updated, grown, logins])
}

/// Ends early once the connections have changed, and then stayed the same for 20 s.
async fn await_spread(cluster: &Cluster, label: &'static str) -> Result<Bound> {
    let start = Instant::now();
    let before = cluster.connections().await?;
    let mut current = before.clone();
    let mut changed_after = Duration::ZERO;
    while start.elapsed() < SPREAD_TIME
        && (current == before || start.elapsed() < changed_after + Duration::from_secs(20))
    {
        sleep(Duration::from_secs(2)).await;
        let next = cluster.connections().await?;
        if next != current {
            changed_after = start.elapsed();
            current = next;
        }
    }
    let mean = f64::from(current.iter().sum::<u32>()) / f64::from(u32::try_from(current.len())?);
    Ok(Bound {
        label,
        ratio: f64::from(current.iter().copied().max().unwrap_or_default()) / mean,
        limit: Limit::AtMost(1.25),
        figures: format!("from {before:?} to {current:?} in {changed_after:.0?}"),
    })
}

async fn first_start() -> Result<Vec<Bound>> {
    let small = Cluster::start(20_000, 1, Rebalancing::Off).await?.total_node_cpu()?;
    let large = Cluster::start(100_000, 1, Rebalancing::Off).await?.total_node_cpu()?;
    Ok(vec![Bound {
        label: "CPU time of a first start, 100,000 : 20,000 accounts",
        ratio: large.div_duration_f64(small),
        limit: Limit::UpperTarget(6.0),
        figures: format!("{large:.1?} : {small:.1?}"),
    }])
}
