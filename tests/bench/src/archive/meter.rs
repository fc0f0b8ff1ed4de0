//! Adds up the CPU time of the processes that take part in an operation, including those that have ended.

use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use warren_test_postgres::Server;

/// The unit of the times in `/proc/PID/stat`, which is the same on all architectures.
const TICK: Duration = Duration::from_millis(10);
/// An operation is repeated until it has used this much, so that the rounding to ticks matters little.
const MIN_CPU: Duration = Duration::from_millis(400);
/// The repetitions also end after this time.
const MAX_TIME: Duration = Duration::from_secs(5);
const RUNS_PER_READING: u32 = 20;

/// The processes: the commands that this one has run, a node and a database server.
pub struct Meter<'a> {
    pub node: Option<u32>,
    pub database: Option<&'a Server>,
}

impl Meter<'_> {
    /// Returns the CPU time of one run of `operation`. `runs` is the most that it can be repeated.
    pub async fn per_run(
        &self,
        runs: Option<u32>,
        mut operation: impl AsyncFnMut(u32) -> Result<()>,
    ) -> Result<Duration> {
        let start = self.read()?;
        let mut done = 0;
        let max = runs.unwrap_or(u32::MAX);
        let deadline = Instant::now() + MAX_TIME;
        loop {
            for _ in 0..done.clamp(1, RUNS_PER_READING).min(max - done) {
                operation(done).await?;
                done += 1;
            }
            let used = self.read()?.saturating_sub(start);
            if used >= MIN_CPU || done == max || Instant::now() >= deadline {
                return Ok(used / done);
            }
        }
    }

    fn read(&self) -> Result<Duration> {
        let [_, commands] = times(std::process::id())?;
        let servers = self.database.map_or_else(|| Ok(Vec::new()), Server::pids)?;
        // The time of a server process that has just ended is in that of the postmaster's children.
        let others = self.node.into_iter().chain(servers).filter_map(|pid| times(pid).ok());
        Ok(commands + others.flatten().sum::<Duration>())
    }
}

/// The CPU time of a process, and that of its children that have ended.
fn times(pid: u32) -> Result<[Duration; 2]> {
    let stat = std::fs::read_to_string(format!("/proc/{pid}/stat"))?;
    let (_, fields) = stat.rsplit_once(") ").context("invalid process status")?;
    let ticks = fields.split(' ').skip(11).take(4).map(str::parse).collect::<Result<Vec<u32>, _>>()?;
    let [user, system, children_user, children_system] = ticks[..].try_into()?;
    Ok([TICK * (user + system), TICK * (children_user + children_system)])
}

/// The bytes that a process has read, whether or not they were cached.
pub fn bytes_read(pid: u32) -> Result<u64> {
    let io = std::fs::read_to_string(format!("/proc/{pid}/io"))?;
    Ok(io.lines().find_map(|line| line.strip_prefix("rchar: ")).context("the process has no rchar")?.parse()?)
}
