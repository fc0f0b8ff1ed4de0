//! Measures what a short cut of a slow link costs. The sites run on loopback, and a TCP relay resets and throttles
//! their connection.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use tokio::time::{Instant, sleep};
use warren_testkit::direct::DirectClient;
use warren_testkit::direct::relayed::{RelayedSites, send_urgent, wait_for_body};
use warren_testkit::peers::{Mode, Proxy, Throttle};
use warren_testkit::site::Site;

use super::at_most;
use crate::Bound;
use crate::fleet::site::{self, USERS, wait_for_people};

const ROOMS: usize = 300;
const LINK_BYTES_PER_SECOND: u32 = 2400 / 8;
const ONE_WAY_DELAY: Duration = Duration::from_millis(300);
/// Long enough for both sites to find each other unreachable.
const CUT_TIME: Duration = Duration::from_secs(5);
/// The link counts as settled after this long without more than a keepalive. Every delayed acknowledgement, check and
/// first retry of `Slow` is due sooner.
const SETTLE_TIME: Duration = Duration::from_secs(70);
const KEEPALIVE_BYTES: u64 = 50;
const POLL_INTERVAL: Duration = Duration::from_secs(5);
const TIMEOUT: Duration = Duration::from_mins(10);
const MAX_BYTES: f64 = 10_000.0;
const MAX_URGENT_SECONDS: f64 = 20.0;

pub fn against_backlog() -> Result<Vec<Bound>> {
    let delays = block_on(async { RelayedSites::start().await?.measure_short_cut().await })?;
    let (seconds, figures) = (delays.against_backlog.as_secs_f64(), format!("idle link {:.1?}", delays.idle));
    Ok(vec![at_most("1,200 bit/s: seconds for an urgent message after a cut", seconds, 5.0, figures)])
}

pub fn quiet_rooms() -> Result<Vec<Bound>> {
    block_on(async {
        let names: Vec<_> = (0..ROOMS).map(|number| format!("room{number}")).collect();
        let names: Vec<_> = names.iter().map(String::as_str).collect();
        let mut pair = Pair::start(&names).await?;
        wait_for_people(&pair.ship, &names, 0).await?;
        let rooms = [pair.hub.room(names[ROOMS / 2]), pair.ship.room(names[ROOMS / 2])];
        let (bytes, urgent) = pair.measure(&rooms).await?;
        Ok(vec![
            at_most("Slow: bytes to reconnect 300 quiet rooms", bytes, MAX_BYTES, String::new()),
            urgent.bound("2,400 bit/s: seconds for an urgent message in one of them"),
        ])
    })
}

/// Each user of the ship has written to each user of the hub. The authors stay in their conversations, so that all
/// copies stay loaded.
pub fn quiet_conversations() -> Result<Vec<Bound>> {
    block_on(async {
        let mut pair = Pair::start(&[]).await?;
        let mut last = String::new();
        for (index, author) in USERS.into_iter().enumerate().rev() {
            let mut client = pair.ship.login(author).await?;
            for recipient in USERS.into_iter().rev() {
                last = start_conversation(&mut client, &format!("{recipient}@{}", pair.hub.domain)).await?;
                client.join(&last, author).await?;
                client.send_groupchat(&last, "Hello").await?;
            }
            if index == 0 {
                pair.users[1] = client;
            } else {
                pair.bystanders.push(client);
            }
        }
        pair.settle().await?;
        let name = last.split('@').next().context("a conversation has no address")?;
        let (bytes, urgent) = pair.measure(&[pair.hub.room(name), last.clone()]).await?;
        Ok(vec![
            at_most("Slow: bytes to reconnect 100 quiet conversations", bytes, MAX_BYTES, String::new()),
            urgent.bound("2,400 bit/s: seconds for an urgent message in one of those"),
        ])
    })
}

pub fn block_on<T>(measurement: impl Future<Output = Result<T>>) -> Result<T> {
    tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(measurement)
}

async fn start_conversation(client: &mut DirectClient, with: &str) -> Result<String> {
    let request = format!("<conversation xmlns='urn:warren:conversations:0' with='{with}'/>");
    let reply = client.iq("set", None, &request).await?;
    let room = reply.children().find_map(|child| child.attr("room"));
    Ok(room.with_context(|| format!("the conversation was refused: {}", String::from(&reply)))?.to_owned())
}

/// The time from the end of a cut until an urgent message that was sent during the cut has arrived.
struct UrgentDelays {
    from_hub: Duration,
    from_ship: Duration,
}

impl UrgentDelays {
    fn bound(&self, label: &'static str) -> Bound {
        let Self { from_hub, from_ship } = self;
        let figures = format!("from the hub {from_hub:.1?}, from the ship {from_ship:.1?}");
        at_most(label, from_hub.max(from_ship).as_secs_f64(), MAX_URGENT_SECONDS, figures)
    }
}

/// A hub and a ship that is paired with `--profile slow`.
struct Pair {
    hub: Site,
    ship: Site,
    link: Proxy,
    /// The first user of the hub and of the ship.
    users: [DirectClient; 2],
    bystanders: Vec<DirectClient>,
}

impl Pair {
    async fn start(rooms: &[&str]) -> Result<Self> {
        let hub = site::start("hq", rooms).await;
        let ship = site::start("ship", &[]).await;
        let link = Proxy::start(hub.ports.s2s.addr())?;
        hub.pair(&ship, link.addr(), "--all-rooms --profile=slow").await;
        let users = [hub.login(USERS[0]).await?, ship.login(USERS[0]).await?];
        let mut pair = Self { hub, ship, link, users, bystanders: Vec::new() };
        pair.settle().await?;
        Ok(pair)
    }

    /// Returns the bytes of a reconnection in silence, and the delays of urgent messages. `rooms` has the addresses of
    /// one room on the hub and on the ship.
    async fn measure(&mut self, rooms: &[String; 2]) -> Result<(f64, UrgentDelays)> {
        for (user, (room, nick)) in self.users.iter_mut().zip(rooms.iter().zip(["Watch", USERS[0]])) {
            user.join(room, nick).await?;
        }
        self.settle().await?;
        self.link.throttle(Throttle::new(LINK_BYTES_PER_SECOND), Throttle::new(LINK_BYTES_PER_SECOND));
        self.link.latency(ONE_WAY_DELAY, ONE_WAY_DELAY);

        let before = self.bytes();
        self.link.set(Mode::Refuse);
        sleep(CUT_TIME).await;
        self.link.heal();
        self.settle().await?;
        let bytes = u32::try_from(self.bytes() - before)?;

        let from_hub = self.urgent_delay(0, &rooms[0], "Gale warning").await?;
        self.settle().await?;
        let from_ship = self.urgent_delay(1, &rooms[1], "Man overboard").await?;
        Ok((bytes.into(), UrgentDelays { from_hub, from_ship }))
    }

    async fn urgent_delay(&mut self, from: usize, room: &str, body: &str) -> Result<Duration> {
        self.link.set(Mode::Refuse);
        sleep(CUT_TIME).await;
        send_urgent(&mut self.users[from], room, body).await?;
        wait_for_body(&mut self.users[from], body, TIMEOUT).await?;
        self.link.heal();
        let start = Instant::now();
        let arrival = wait_for_body(&mut self.users[1 - from], body, TIMEOUT).await;
        arrival.with_context(|| self.report())?;
        Ok(start.elapsed())
    }

    fn bytes(&self) -> u64 {
        let counters = self.link.counters();
        counters.passed_up + counters.passed_down
    }

    /// Waits until the sites are connected and the link is idle.
    async fn settle(&mut self) -> Result<()> {
        let start = Instant::now();
        let mut idle_since = start;
        let mut idle_bytes = self.bytes();
        while idle_since.elapsed() < SETTLE_TIME {
            ensure!(start.elapsed() < TIMEOUT, "the link is still busy after {TIMEOUT:?}\n{}", self.report());
            sleep(POLL_INTERVAL).await;
            for client in self.users.iter_mut().chain(&mut self.bystanders) {
                client.send(" ").await?;
            }
            if self.bytes() > idle_bytes + KEEPALIVE_BYTES || self.link.counters().live == 0 {
                idle_since = Instant::now();
                idle_bytes = self.bytes();
            }
        }
        // A link on which the rooms have not reconnected would be idle too.
        for site in [&self.hub, &self.ship] {
            let (_, metrics) = site.node().get("/metrics").await?;
            let peerings = metrics.lines().filter(|line| line.starts_with("warren_peerings{"));
            let unjoined: Vec<_> = peerings.filter(|line| !line.contains("joined") && !line.ends_with(" 0")).collect();
            ensure!(unjoined.is_empty(), "{} has rooms that are not connected: {unjoined:?}", site.name());
        }
        Ok(())
    }

    fn report(&self) -> String {
        self.hub.node().report() + &self.ship.node().report()
    }
}
