//! A hub and many paired ships, each a real node: exactly-once delivery, the hub's cost, and the bytes on one link.

pub mod site;
pub mod status;
pub mod user;

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use futures::{StreamExt, TryStreamExt, stream};
use tokio::time::{Instant, interval, sleep};
use warren_testkit::peers::{Mode, Proxy};
use warren_testkit::site::Site;

use crate::time::{CpuSnapshot, peak_memory_kib};
use crate::{Bound, Limit};
use site::{USERS, VISITOR, join_users, wait_for_people};
use user::{User, stored_numbers};

const DEFAULT_SHIPS: u32 = 100;
/// The size of the fleet with which the hub's cost is compared.
const BASELINE_SHIPS: u32 = 10;
const ROOMS: [&str; 5] = ["bridge", "engines", "weather", "supplies", "mess"];
/// In each round, another fifth of the ships is offline.
const ROUNDS: usize = 5;
const ROUND_BEFORE_KILL: usize = 2;
const MESSAGES_PER_ROUND: usize = 40;
const MESSAGES: usize = ROUNDS * MESSAGES_PER_ROUND;
const MESSAGE_INTERVAL: Duration = Duration::from_millis(200);
const CONCURRENT_STARTS: usize = 4;
const MAX_VISITS: u32 = 100;
const TIMEOUT: Duration = Duration::from_mins(3);

struct Ship {
    site: Site,
    users: Vec<User>,
    /// Carries the ship's only connection.
    link: Proxy,
}

impl Ship {
    fn link_bytes(&self) -> Result<u32> {
        let counters = self.link.counters();
        Ok((counters.passed_up + counters.passed_down).try_into()?)
    }
}

struct Fleet {
    hub: Site,
    hub_users: Vec<User>,
    ships: Vec<Ship>,
}

/// What the hub has used during [`Fleet::talk`].
struct Cost {
    ships: u32,
    cpu: Duration,
    peak_kib: u32,
}

impl Cost {
    fn cpu_per_ship(&self) -> Duration {
        self.cpu / self.ships
    }

    fn report(&self) -> Result<Bound> {
        Ok(Bound {
            label: "hub's CPU time per message and ship, µs",
            ratio: (self.cpu_per_ship() / u32::try_from(MESSAGES)?).as_secs_f64() * 1e6,
            limit: Limit::Informational,
            figures: format!("{} ships: {:.2?} in all, peak memory {} MiB", self.ships, self.cpu, self.peak_kib >> 10),
        })
    }
}

/// Runs the benchmark with the number of ships in the environment variable `SHIPS`.
pub fn bounds() -> Result<Vec<Bound>> {
    let ships = std::env::var("SHIPS").map_or(Some(DEFAULT_SHIPS), |text| text.parse().ok().filter(|n| *n >= 5));
    let ships = ships.context("SHIPS must be a number, at least 5")?;
    tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build()?.block_on(measure(ships))
}

async fn measure(ships: u32) -> Result<Vec<Bound>> {
    let mut fleet = Fleet::start(ships).await?;
    // The visits take long and need little CPU time, so the small fleet runs meanwhile.
    let baseline = async { Fleet::start(BASELINE_SHIPS.min(ships)).await?.talk().await };
    let (mut bounds, baseline) = futures::try_join!(fleet.measure_link(MAX_VISITS.min(ships)), baseline)?;
    let cost = fleet.talk().await?;
    bounds.extend([baseline.report()?, cost.report()?]);
    bounds.push(Bound {
        label: "hub's CPU time per message and ship, large : small fleet",
        ratio: cost.cpu_per_ship().div_duration_f64(baseline.cpu_per_ship()),
        limit: Limit::AtMost(1.5),
        figures: format!("{ships} and {} ships", baseline.ships),
    });
    Ok(bounds)
}

impl Fleet {
    /// Returns when the users of all sites are in all rooms.
    async fn start(ships: u32) -> Result<Self> {
        let started = Instant::now();
        let mut fleet = Self { hub: site::start("hq", &ROOMS).await, hub_users: Vec::new(), ships: Vec::new() };
        let pair = async |number| fleet.pair(&format!("ship{number}"), &ROOMS).await;
        fleet.ships = stream::iter(1..=ships).map(pair).buffered(CONCURRENT_STARTS).try_collect().await?;
        let joins = stream::iter(&mut fleet.ships).map(async |ship| {
            ship.users = join_users(&ship.site, &ROOMS).await?;
            anyhow::Ok(())
        });
        joins.buffer_unordered(CONCURRENT_STARTS).try_collect::<()>().await?;
        fleet.hub_users = join_users(&fleet.hub, &ROOMS).await?;
        wait_for_people(&fleet.hub, &ROOMS, fleet.people()).await?;
        println!("{ships} ships are paired and {} people have joined after {:.0?}", fleet.people(), started.elapsed());
        Ok(fleet)
    }

    fn people(&self) -> usize {
        (self.ships.len() + 1) * USERS.len()
    }

    /// Starts a site and pairs it, with one command on each side.
    async fn pair(&self, name: &str, rooms: &[&str]) -> Result<Ship> {
        let site = site::start(name, &[]).await;
        let link = Proxy::start(self.hub.ports.s2s.addr())?;
        self.hub.pair(&site, link.addr(), &format!("--rooms={} --profile=slow", rooms.join(","))).await;
        Ok(Ship { site, users: Vec::new(), link })
    }

    /// Counts the bytes of a further ship, which shares one room. That room must have no messages yet.
    async fn measure_link(&self, visits: u32) -> Result<Vec<Bound>> {
        let rooms = &ROOMS[..1];
        let mut probe = self.pair("probe", rooms).await?;
        probe.users = join_users(&probe.site, rooms).await?;
        for site in [&self.hub, &probe.site] {
            wait_for_people(site, rooms, self.people() + USERS.len()).await?;
        }
        let cold_start = probe.link_bytes()?;

        // Each visitor stays until the next one comes, so the total changes too.
        let mut ticks = interval(Duration::from_secs(1));
        ticks.tick().await;
        for (_, Ship { site, .. }) in (0..visits).zip(&self.ships) {
            let mut visitor = site.login(VISITOR).await?;
            visitor.join(&site.room(rooms[0]), &format!("{VISITOR} {}", site.name())).await?;
            ticks.tick().await;
            visitor.close().await?;
        }
        let visit_bytes = probe.link_bytes()? - cold_start;
        self.hub.ok(&format!("peer revoke {} --yes", probe.site.domain)).await;
        Ok(vec![
            Bound {
                label: "bytes from a cold start until a ship can talk",
                ratio: cold_start.into(),
                limit: Limit::AtMost(5000.0),
                figures: format!("with pairing, beside {} ships", self.ships.len()),
            },
            Bound {
                label: "bytes for a silent visit on another site",
                ratio: f64::from(visit_bytes) / f64::from(visits),
                limit: if visits == MAX_VISITS { Limit::AtMost(15.0) } else { Limit::Informational },
                figures: format!("{visit_bytes} bytes during {visits} visits"),
            },
        ])
    }

    /// Sends messages from all sites, including the offline ones, and kills the hub once. Fails unless every site ends
    /// with every message exactly once.
    async fn talk(&mut self) -> Result<Cost> {
        let started = Instant::now();
        let mut cost = Cost { ships: self.ships.len().try_into()?, cpu: Duration::ZERO, peak_kib: 0 };
        let mut before = CpuSnapshot::of(&[self.hub.node().pid()])?;
        for round in 0..ROUNDS {
            for (index, ship) in self.ships.iter().enumerate() {
                ship.link.set(if index % ROUNDS == round { Mode::Refuse } else { Mode::Pass });
            }
            let mut ticks = interval(MESSAGE_INTERVAL);
            for number in round * MESSAGES_PER_ROUND..(round + 1) * MESSAGES_PER_ROUND {
                ticks.tick().await;
                self.say(number).await?;
            }
            if round == ROUND_BEFORE_KILL {
                self.add_hub_cost(&mut cost, &before)?;
                before = CpuSnapshot::of(&[])?;
                self.hub.kill().await;
                self.hub.start().await;
                self.hub_users = join_users(&self.hub, &ROOMS).await?;
            }
        }
        self.ships.iter().for_each(|ship| ship.link.heal());
        for Ship { site, users, .. } in &self.ships {
            let has_all = async || Ok(users.iter().all(|user| user.received().len() >= MESSAGES));
            wait_until(&format!("the users of {} have all messages", site.name()), has_all)
                .await
                .with_context(|| site.node().report() + &self.hub.node().report())?;
        }
        self.add_hub_cost(&mut cost, &before)?;
        let elapsed = started.elapsed();
        self.check_exactly_once().await?;
        println!("the hub and {} ships have each of {MESSAGES} messages exactly once after {elapsed:.0?}", cost.ships);
        Ok(cost)
    }

    /// Sends a message. Sites, users and rooms take turns.
    async fn say(&self, number: usize) -> Result<()> {
        let sites = self.ships.len() + 1;
        let ship = self.ships.get(number % sites);
        let (site, users) = ship.map_or((&self.hub, &self.hub_users), |ship| (&ship.site, &ship.users));
        let room = site.room(ROOMS[number % ROOMS.len()]);
        let user = &users[number / sites % USERS.len()];
        user.say(&room, number)?;
        if ship.is_none() {
            // The kill may rightly lose a message that the hub has not confirmed to its author.
            wait_until("the hub has confirmed a message", async || Ok(user.received().contains(&number))).await?;
        }
        Ok(())
    }

    fn add_hub_cost(&self, cost: &mut Cost, before: &CpuSnapshot) -> Result<()> {
        let pid = self.hub.node().pid();
        cost.cpu += before.until(&CpuSnapshot::of(&[pid])?);
        cost.peak_kib = cost.peak_kib.max(peak_memory_kib(pid)?);
        Ok(())
    }

    /// Checks the store of every site, and what the ships' users have received. The kill disconnects the hub's users.
    async fn check_exactly_once(&self) -> Result<()> {
        for site in self.ships.iter().map(|ship| &ship.site).chain([&self.hub]) {
            for (index, room) in ROOMS.into_iter().enumerate() {
                let numbers = stored_numbers(site, &site.room(room)).await?;
                let expected = (index..MESSAGES).step_by(ROOMS.len());
                ensure!(numbers.iter().copied().eq(expected), "{} has stored {numbers:?}", site.room(room));
            }
        }
        for Ship { site, users, .. } in &self.ships {
            for user in users {
                let mut numbers = user.received().clone();
                numbers.sort_unstable();
                ensure!(numbers.iter().copied().eq(0..MESSAGES), "a user of {} has received {numbers:?}", site.name());
            }
        }
        Ok(())
    }
}

pub async fn wait_until(description: &str, mut condition: impl AsyncFnMut() -> Result<bool>) -> Result<()> {
    let deadline = Instant::now() + TIMEOUT;
    while !condition().await? {
        ensure!(Instant::now() < deadline, "waited {TIMEOUT:?} until {description}");
        sleep(Duration::from_millis(100)).await;
    }
    Ok(())
}
