//! Measures the bytes and the CPU time of the audit. `peer check` starts it, so the bytes include that command's ping.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use tokio::time::sleep;
use warren_testkit::direct::DirectClient;
use warren_testkit::direct::relayed::wait_for_body;
use warren_testkit::site::Site;

use super::at_most;
use super::reconnect::block_on;
use crate::Bound;
use crate::fleet::site::{self, USERS, wait_for_people};
use crate::time::CpuSnapshot;

const ACTIVE_ROOMS: usize = 20;
const QUIET_ROOMS: usize = 300;
/// Outlasts the acknowledgements that a slow link delays.
const SETTLE_TIME: Duration = Duration::from_secs(35);
/// The status shows a link's bytes after this time at the latest.
const STATUS_DELAY: Duration = Duration::from_secs(3);
const TIMEOUT: Duration = Duration::from_mins(5);
/// The messages in a room between two audits.
const DAILY_MESSAGES: usize = 1000;
const CPU_ROUNDS: usize = 5;
const SETTINGS: &str = "  archive: {maxMessages: 0}\n  limits: {messagesPerSecond: 100000, stanzasPerSecond: 100000, \
                        bytesPerSecond: 100000000, sentBytesPerSecond: 100000000}";

struct Pair {
    hub: Site,
    ship: Site,
}

impl Pair {
    async fn start(rooms: &[&str], profile: &str) -> Result<Self> {
        let mut hub = site::prepare("hq", rooms).await;
        let mut ship = site::prepare("ship", &[]).await;
        for site in [&mut hub, &mut ship] {
            site.add_to_service(SETTINGS);
            site.start().await;
        }
        hub.pair(&ship, hub.ports.s2s.addr(), &format!("--all-rooms {profile}")).await;
        wait_for_people(&ship, rooms, 0).await?;
        Ok(Self { hub, ship })
    }

    /// The ship's report must contain `expected`.
    async fn audit(&self, expected: &str) -> Result<()> {
        let report = self.ship.ok("peer check hub").await;
        ensure!(report.contains("✓ archives") && report.contains(expected), "{report}");
        Ok(())
    }

    /// The estimated IP bytes of an audit, in both directions.
    async fn audit_bytes(&self, expected: &str) -> Result<f64> {
        sleep(SETTLE_TIME).await;
        let before = self.bytes_today().await?;
        self.audit(expected).await?;
        sleep(STATUS_DELAY).await;
        Ok(self.bytes_today().await? - before)
    }

    async fn bytes_today(&self) -> Result<f64> {
        let status = self.ship.status().await;
        status["peers"][0]["link"]["today"]["bytes"].as_f64().context("the status has no bytes of the link")
    }

    /// The first user of the hub and of the ship, in these rooms.
    async fn join(&self, rooms: &[&str]) -> Result<[DirectClient; 2]> {
        let mut users = [self.hub.login(USERS[0]).await?, self.ship.login(USERS[0]).await?];
        for (user, site) in users.iter_mut().zip([&self.hub, &self.ship]) {
            for room in rooms {
                user.join(&site.room(room), site.name()).await?;
            }
        }
        Ok(users)
    }

    /// Has the hub's user write a day's messages, and waits until the ship has them.
    async fn write_day(&self, users: &mut [DirectClient; 2], day: usize) -> Result<()> {
        for number in 1..=DAILY_MESSAGES {
            users[0].send_groupchat(&self.hub.room("ops"), &format!("Report {number} of day {day}")).await?;
        }
        for user in users {
            wait_for_body(user, &format!("Report {DAILY_MESSAGES} of day {day}"), TIMEOUT).await?;
            user.send(" ").await?;
        }
        Ok(())
    }
}

pub fn daily_bytes() -> Result<Vec<Bound>> {
    block_on(async {
        let names: Vec<_> = (0..ACTIVE_ROOMS + QUIET_ROOMS).map(|number| format!("room{number}")).collect();
        let names: Vec<_> = names.iter().map(String::as_str).collect();
        let pair = Pair::start(&names, "--profile=slow").await?;
        let all = format!("in {} rooms", names.len());
        pair.audit_bytes(&all).await?;
        let mut users = pair.join(&names[..ACTIVE_ROOMS]).await?;
        for (user, site) in users.iter_mut().zip([&pair.hub, &pair.ship]) {
            for room in &names[..ACTIVE_ROOMS] {
                user.send_groupchat(&site.room(room), "All quiet").await?;
            }
        }
        let bytes = pair.audit_bytes(&all).await?;
        Ok(vec![at_most("IP bytes to audit 20 active and 300 quiet rooms", bytes, 20_000.0, String::new())])
    })
}

pub fn large_room() -> Result<Vec<Bound>> {
    block_on(async {
        let pair = Pair::start(&["ops"], "--profile=auto").await?;
        let mut users = pair.join(&["ops"]).await?;
        let mut days = 0..;
        let mut medians = Vec::new();
        for messages in [10_000, 100_000] {
            for day in days.by_ref() {
                pair.write_day(&mut users, day).await?;
                if (day + 1) * DAILY_MESSAGES >= messages {
                    break;
                }
            }
            pair.audit("in 1 room").await?;
            // The hub runs both checks. It searches for lost rows at most in the first round, which the median omits.
            let mut times = Vec::new();
            for day in days.by_ref().take(CPU_ROUNDS) {
                pair.write_day(&mut users, day).await?;
                sleep(STATUS_DELAY).await;
                let before = CpuSnapshot::of(&[pair.hub.node().pid()])?;
                pair.audit("in 1 room").await?;
                times.push(before.until(&CpuSnapshot::of(&[pair.hub.node().pid()])?));
            }
            times.sort();
            medians.push(times[CPU_ROUNDS / 2]);
        }
        let store = rusqlite::Connection::open(pair.ship.path("rooms.db"))?;
        store.busy_timeout(TIMEOUT)?;
        ensure!(store.execute("DELETE FROM log WHERE seq = 54321", [])? == 1);
        let bytes = pair.audit_bytes("after fetching 1 message").await?;
        let ratio = medians[1].div_duration_f64(medians[0]);
        Ok(vec![
            at_most("CPU time of an audit, 100,000 : 10,000 messages", ratio, 2.0, format!("{medians:.1?}")),
            at_most("IP bytes to repair one of 100,000 messages", bytes, 6000.0, String::new()),
        ])
    })
}
