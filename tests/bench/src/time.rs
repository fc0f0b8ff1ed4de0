//! Measures CPU time, which other load on the machine distorts less than wall-clock time.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, Result};
use rustix::time::{ClockId, clock_gettime};

/// The number of rounds per measurement. The median round is reported.
const ROUNDS: usize = 9;

/// Returns the CPU time that the current thread has used.
pub fn thread_cpu() -> Duration {
    let now = clock_gettime(ClockId::ThreadCPUTime);
    Duration::new(now.tv_sec.unsigned_abs(), u32::try_from(now.tv_nsec).unwrap_or_default())
}

/// Returns the CPU nanoseconds per call of `work`, as the median of several rounds of `iterations` calls.
pub fn nanos_per_call(iterations: u32, mut work: impl FnMut()) -> f64 {
    work();
    let mut rounds: Vec<f64> = (0..ROUNDS)
        .map(|_| {
            let start = thread_cpu();
            for _ in 0..iterations {
                work();
            }
            thread_cpu().saturating_sub(start).as_secs_f64() * 1e9 / f64::from(iterations)
        })
        .collect();
    rounds.sort_by(f64::total_cmp);
    rounds[ROUNDS / 2]
}

/// Measures `a` and `b` alternately, so that a drift in the machine's speed affects both. Returns the median round: the
/// ratio `a / b`, and the CPU nanoseconds per call of `a` and of `b`.
pub fn ratio(iterations: u32, mut a: impl FnMut(), mut b: impl FnMut()) -> (f64, f64, f64) {
    a();
    b();
    let measure = |work: &mut dyn FnMut()| {
        let start = thread_cpu();
        for _ in 0..iterations {
            work();
        }
        thread_cpu().saturating_sub(start).as_secs_f64() * 1e9 / f64::from(iterations)
    };
    let mut rounds: Vec<(f64, f64, f64)> = (0..ROUNDS)
        .map(|_| {
            let (x, y) = (measure(&mut a), measure(&mut b));
            (x / y, x, y)
        })
        .collect();
    rounds.sort_by(|x, y| x.0.total_cmp(&y.0));
    rounds[ROUNDS / 2]
}

/// The CPU time of each thread of some processes, keyed by the thread's directory in `/proc`.
pub struct CpuSnapshot(BTreeMap<PathBuf, Duration>);

impl CpuSnapshot {
    /// Reads the CPU time that the processes with these ids have used.
    pub fn of(pids: &[u32]) -> Result<Self> {
        let mut threads = BTreeMap::new();
        for pid in pids {
            for task in std::fs::read_dir(format!("/proc/{pid}/task"))? {
                let path = task?.path();
                // The thread may have exited since the directory was listed.
                let Ok(stat) = std::fs::read_to_string(path.join("schedstat")) else { continue };
                let time =
                    stat.split_whitespace().next().and_then(|ns| ns.parse().ok()).context("invalid schedstat")?;
                threads.insert(path, Duration::from_nanos(time));
            }
        }
        Ok(Self(threads))
    }

    /// Omits the running threads that have this name.
    pub fn without_thread(mut self, name: &str) -> Self {
        self.0
            .retain(|thread, _| !std::fs::read_to_string(thread.join("comm")).is_ok_and(|found| found.trim() == name));
        self
    }

    /// Returns the CPU time used between this snapshot and `later`. Threads are compared one by one, because the sum
    /// over all threads would decrease whenever a thread exits.
    pub fn until(&self, later: &Self) -> Duration {
        later.0.iter().map(|(thread, time)| time.saturating_sub(self.0.get(thread).copied().unwrap_or_default())).sum()
    }
}

/// The highest resident memory of a process so far.
pub fn peak_memory_kib(pid: u32) -> Result<u32> {
    let status = std::fs::read_to_string(format!("/proc/{pid}/status"))?;
    let kib = status.lines().find_map(|line| line.strip_prefix("VmHWM:")?.strip_suffix("kB"));
    Ok(kib.context("the process status has no VmHWM")?.trim().parse()?)
}

/// Resets the peak to the current resident size, and returns that size in KiB.
pub fn reset_peak_memory(pid: u32) -> Result<u32> {
    std::fs::write(format!("/proc/{pid}/clear_refs"), "5").context("cannot reset the peak memory")?;
    peak_memory_kib(pid)
}
