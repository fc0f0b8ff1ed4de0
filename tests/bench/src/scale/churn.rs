//! People chat while their nodes are added, removed, replaced and killed.

use std::cell::Cell;
use std::time::Duration;

use anyhow::{Result, ensure};
use tokio::time::{Instant, sleep};

use super::cluster::{Cluster, Rebalancing};
use super::{RECONNECTING_PEOPLE, SPREAD_TIME};
use crate::office::{Browsers, Faults, Visit, people_or};
use crate::{Bound, Limit};

/// The nodes, the database and the clients share the machine. With more people, two slow cores cannot reconnect the
/// clients of a stopped node within `reconnectGrace`.
const DEFAULT_PEOPLE: u32 = 1000;
/// Longer than `reconnectGrace`, after which a room removes an occupant that has not reconnected.
const SETTLE_TIME: Duration = Duration::from_secs(70);

pub async fn bounds() -> Result<Vec<Bound>> {
    let people = people_or(DEFAULT_PEOPLE)?;
    let per_second = people / 100;
    // The nine nodes count as balanced when the fullest has at most 1.25 times the mean.
    let max_connections = people * 5 / 4 / 9;
    let mut cluster = Cluster::start(people, 3, Rebalancing::On).await?;
    let browsers = Browsers::connect(people, cluster.connector(), Visit::Resilient).await?;

    let resize_and_replace = async {
        // These people enter their rooms while the rooms move.
        for nodes in 4..=9 {
            cluster.grow_to(nodes).await?;
            browsers.reconnect(0..RECONNECTING_PEOPLE).await?;
        }
        let start = Instant::now();
        while let connections = cluster.connections().await?
            && connections.iter().any(|count| *count > max_connections)
        {
            ensure!(start.elapsed() < SPREAD_TIME, "the connections have not spread: {connections:?}");
            sleep(Duration::from_secs(5)).await;
        }
        browsers.await_return().await?;
        println!("connections on nine nodes after {:.0?}: {:?}", start.elapsed(), cluster.connections().await?);
        for _ in 3..9 {
            cluster.stop_oldest().await?;
            browsers.await_return().await?;
        }
        for _ in 0..3 {
            cluster.replace_oldest().await?;
            browsers.await_return().await?;
        }
        Ok(())
    };
    let (messages, faults) = chat_during(&browsers, per_second, resize_and_replace).await?;
    cluster.print_warnings();
    let retries = browsers.tally().retries.clone();
    let count = faults.repeated + faults.stored_twice + faults.departures + faults.unanswered.values().sum::<u32>();
    let planned = Bound {
        label: "faults and failed logins in 3, 9, 3 nodes and an update",
        ratio: (count + retries.values().sum::<u32>()).into(),
        limit: Limit::AtMost(0.0),
        figures: format!("{messages} messages, none lost; {faults:?}; retries: {retries:?}"),
    };

    let kill = async {
        sleep(Duration::from_secs(5)).await;
        cluster.remove_oldest()?.kill9().await?;
        cluster.grow_to(3).await?;
        browsers.await_return().await
    };
    let (messages, faults) = chat_during(&browsers, per_second, kill).await?;
    let killed = Bound {
        label: "duplicates with another id after a kill",
        ratio: faults.stored_twice.into(),
        limit: Limit::AtMost(0.0),
        figures: format!("{messages} messages, none lost; {faults:?}"),
    };
    Ok(vec![planned, killed])
}

/// Returns the number of sent messages and the observed faults. Fails if a recipient has not received a message.
async fn chat_during(
    browsers: &Browsers,
    per_second: u32,
    work: impl Future<Output = Result<()>>,
) -> Result<(u32, Faults)> {
    let is_done = Cell::new(false);
    let work = async {
        work.await?;
        sleep(SETTLE_TIME).await;
        is_done.set(true);
        Ok(())
    };
    let (messages, ()) =
        tokio::try_join!(browsers.chat_until(per_second, |_| is_done.get()), work).inspect_err(|_| {
            let tally = browsers.tally();
            println!("{:?}; retries: {:?}", tally.faults, tally.retries);
        })?;
    Ok((messages, std::mem::take(&mut browsers.tally().faults)))
}
