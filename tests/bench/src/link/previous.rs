//! Compares the cost of a message between two sites with that in an earlier release.

use std::time::Duration;

use anyhow::{Context, Result};
use tokio::time::sleep;
use warren_testkit::direct::DirectClient;
use warren_testkit::direct::relayed::wait_for_body;
use warren_testkit::node::binary;
use warren_testkit::peers::Proxy;
use warren_testkit::site::Site;

use super::at_most;
use super::reconnect::block_on;
use crate::Bound;
use crate::fleet::site::{self, USERS, wait_for_people};
use crate::time::CpuSnapshot;

const MAX_RATIO: f64 = 1.1;
const ROUNDS: usize = 5;
const MESSAGES_PER_ROUND: u32 = 60;
/// Each user stays within the default rate limits.
const PAUSE: Duration = Duration::from_millis(150);
/// Outlasts the acknowledgements that a slow link delays.
const SETTLE_TIME: Duration = Duration::from_secs(35);
const TIMEOUT: Duration = Duration::from_mins(1);

/// A hub and a ship of one build, whose users write in turn.
struct Pair {
    sites: [Site; 2],
    users: [DirectClient; 2],
    link: Proxy,
    cpu_times: Vec<Duration>,
}

impl Pair {
    async fn start(binary: &'static str, flags: &[&str]) -> Result<Self> {
        let mut sites = [site::prepare("hq", &["ops"]).await, site::prepare("ship", &[]).await];
        for site in &mut sites {
            site.binary = binary;
            site.start().await;
        }
        let [hub, ship] = &sites;
        let link = Proxy::start(hub.ports.s2s.addr())?;
        hub.pair(ship, link.addr(), &format!("--all-rooms {}", flags.join(" "))).await;
        wait_for_people(ship, &["ops"], 0).await?;
        let mut users = [hub.login(USERS[0]).await?, ship.login(USERS[0]).await?];
        for (user, site) in users.iter_mut().zip(&sites) {
            user.join(&site.room("ops"), site.name()).await?;
        }
        Ok(Self { sites, users, link, cpu_times: Vec::new() })
    }

    fn bytes(&self) -> f64 {
        let counters = self.link.counters();
        f64::from(u32::try_from(counters.passed_up + counters.passed_down).unwrap_or(u32::MAX))
    }

    async fn talk(&mut self, round: usize) -> Result<()> {
        let pids = self.sites.each_ref().map(|site| site.node().pid());
        let before = CpuSnapshot::of(&pids)?;
        for number in 0..MESSAGES_PER_ROUND {
            let author = usize::from(number % 2 == 1);
            let body = format!("Pump {number} runs normally after inspection {round}.");
            self.users[author].send_groupchat(&self.sites[author].room("ops"), &body).await?;
            for user in &mut self.users {
                wait_for_body(user, &body, TIMEOUT).await?;
            }
            sleep(PAUSE).await;
        }
        self.cpu_times.push(before.until(&CpuSnapshot::of(&pids)?) / MESSAGES_PER_ROUND);
        Ok(())
    }

    fn median_cpu_time(&mut self) -> Duration {
        self.cpu_times.sort();
        self.cpu_times[ROUNDS / 2]
    }
}

/// `labels` are those of the CPU time and of the bytes.
pub fn compare(labels: [&'static str; 2], flags: &[&str]) -> Result<Vec<Bound>> {
    let previous =
        std::env::var("WARREN_PREVIOUS_BINARY").context("set WARREN_PREVIOUS_BINARY, or run make bench-previous")?;
    block_on(async {
        let mut pairs = [Pair::start(binary()?, flags).await?, Pair::start(previous.leak(), flags).await?];
        sleep(SETTLE_TIME).await;
        let before = pairs.each_ref().map(Pair::bytes);
        for round in 0..ROUNDS {
            for pair in &mut pairs {
                pair.talk(round).await?;
            }
        }
        sleep(SETTLE_TIME).await;
        let times = pairs.each_mut().map(Pair::median_cpu_time);
        let bytes = [0, 1].map(|index| pairs[index].bytes() - before[index]);
        Ok(vec![
            at_most(labels[0], times[0].div_duration_f64(times[1]), MAX_RATIO, format!("{times:.2?}")),
            at_most(labels[1], bytes[0] / bytes[1], MAX_RATIO, format!("{bytes:.0?} bytes in all")),
        ])
    })
}
