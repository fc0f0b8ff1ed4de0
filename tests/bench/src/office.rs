//! A company on one node: the cost of everybody's return after a restart, and the delays of the chat that follows.

mod browser;
mod ledger;
pub mod site;
pub mod socket;

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::ops::Range;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use tokio::sync::{Semaphore, mpsc};
use tokio::task::JoinSet;
use tokio::time::{Instant, interval, sleep};
use warren_testkit::direct::DirectNode;

use crate::time::{CpuSnapshot, peak_memory_kib};
use crate::{Bound, Limit};
use browser::Action;
pub use ledger::Faults;
use site::{COMMON_ROOM, FIRST_TEAM, TEAM_SIZE, TEAMS_PER_PERSON};

const DEFAULT_PEOPLE: u32 = 10_000;
/// The first logins are spread out, as in a morning.
const CONCURRENT_ARRIVALS: usize = 100;
/// Longer than `reconnectGrace`, so that the rooms remove the sessions from before the restart during the chat.
const CHAT_SECONDS: u32 = 80;
const COMMON_INTERVAL_SECONDS: u32 = 10;
/// A prime, so that consecutive people are in different teams.
const PERSON_STRIDE: u32 = 7919;
/// A wait fails after this long without progress.
const TIMEOUT: Duration = Duration::from_secs(90);

/// How the browsers start.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Visit {
    First,
    /// All at once, with the data of an earlier visit.
    Return,
    /// A first visit that outlasts lost connections. Each browser records its messages, and fetches those that it missed.
    Resilient,
}

/// What the browsers have observed since the node started.
#[derive(Default)]
pub struct Tally {
    /// For each connection whose rooms are ready, the bytes received until then.
    ready_bytes: Vec<u32>,
    /// The people who are connected, and whose rooms are ready.
    chatting: usize,
    /// The failed connections and the refused requests, by cause.
    pub retries: BTreeMap<String, u32>,
    /// Why a connection has ended after its rooms were ready.
    lost: Option<String>,
    pub faults: Faults,
    pub stored_positions: u32,
    pub team_delays: Vec<Duration>,
    common_delays: Vec<Duration>,
}

/// The state that the browsers share.
struct Office {
    people: u32,
    connector: socket::Connector,
    /// Each message carries the time since this instant.
    epoch: Instant,
    /// A browser holds a permit until its rooms are ready.
    arrivals: Semaphore,
    visit: Visit,
    tally: Mutex<Tally>,
}

impl Office {
    fn tally(&self) -> MutexGuard<'_, Tally> {
        self.tally.lock().unwrap_or_else(PoisonError::into_inner)
    }

    async fn wait_for(&self, what: &str, expected: u32, count: impl Fn(&Tally) -> usize) -> Result<()> {
        let (mut progress, mut deadline) = (0, Instant::now() + TIMEOUT);
        loop {
            sleep(Duration::from_millis(20)).await;
            let tally = self.tally();
            let count = u32::try_from(count(&tally))?;
            ensure!(tally.lost.is_none(), "a connection has ended: {:?}", tally.lost);
            if count == expected {
                return Ok(());
            }
            if count > progress {
                (progress, deadline) = (count, Instant::now() + TIMEOUT);
            }
            let is_hopeless = count == 0 && tally.retries.values().sum::<u32>() > self.people;
            ensure!(
                count < expected && !is_hopeless && Instant::now() < deadline,
                "{count} of {expected} {what}; {:?}",
                tally.retries
            );
        }
    }
}

/// The running browsers. They disconnect when this value is dropped.
pub struct Browsers {
    office: Arc<Office>,
    keyboards: Vec<mpsc::UnboundedSender<Action>>,
    _tasks: JoinSet<()>,
}

impl Browsers {
    /// Returns when all rooms of all people are ready.
    pub async fn connect(people: u32, connector: socket::Connector, visit: Visit) -> Result<Self> {
        Self::connect_every(1, people, connector, visit).await
    }

    /// Enters and leaves every room, so that the store has them all.
    pub async fn use_all_rooms(people: u32, connector: socket::Connector) -> Result<()> {
        Self::connect_every(TEAM_SIZE, people, connector, Visit::First).await.map(drop)
    }

    async fn connect_every(step: u32, people: u32, connector: socket::Connector, visit: Visit) -> Result<Self> {
        let is_return = visit == Visit::Return;
        let arrivals = Semaphore::new(if is_return { people as usize } else { CONCURRENT_ARRIVALS });
        let office =
            Arc::new(Office { people, connector, epoch: Instant::now(), arrivals, visit, tally: Mutex::default() });
        let mut tasks = JoinSet::new();
        let mut keyboards = Vec::new();
        for person in (0..people).step_by(step as usize) {
            let (keyboard, input) = mpsc::unbounded_channel();
            tasks.spawn(browser::run(office.clone(), person, input));
            keyboards.push(keyboard);
        }
        let people = people.div_ceil(step);
        office.wait_for("people are ready", people, |tally| tally.chatting).await?;
        let event = if is_return { "returned" } else { "arrived" };
        println!(
            "{people} people have {event} after {:.1?}; retries: {:?}",
            office.epoch.elapsed(),
            office.tally().retries
        );
        Ok(Self { office, keyboards, _tasks: tasks })
    }

    fn max_bytes(&self) -> u32 {
        self.office.tally().ready_bytes.iter().copied().max().unwrap_or_default()
    }

    pub fn tally(&self) -> MutexGuard<'_, Tally> {
        self.office.tally()
    }

    fn act(&self, person: u32, action: Action) -> Result<()> {
        let is_sent = self.keyboards[(person % self.office.people) as usize].send(action).is_ok();
        ensure!(is_sent, "a connection has ended: {:?}", self.tally().lost);
        Ok(())
    }

    pub async fn chat(&self, per_second: u32, seconds: u32) -> Result<u32> {
        self.chat_until(per_second, |sent| sent == per_second * seconds).await
    }

    /// Returns the number of messages in teams, which `is_done` also gets. Fails unless the deliveries match it exactly.
    pub async fn chat_until(&self, per_second: u32, is_done: impl Fn(u32) -> bool) -> Result<u32> {
        self.tally().team_delays.clear();
        self.tally().common_delays.clear();
        let mut ticks = interval(Duration::from_secs(1) / per_second);
        let mut number = 0;
        while !is_done(number) {
            ticks.tick().await;
            let author = number * PERSON_STRIDE;
            self.act(author, Action::Write(FIRST_TEAM + number % TEAMS_PER_PERSON))?;
            if number % (per_second * COMMON_INTERVAL_SECONDS) == 0 {
                self.act(author, Action::Write(COMMON_ROOM))?;
            }
            number += 1;
        }
        self.office.wait_for("deliveries in teams", number * TEAM_SIZE, |tally| tally.team_delays.len()).await?;
        let in_common = number.div_ceil(per_second * COMMON_INTERVAL_SECONDS) * self.office.people;
        self.office.wait_for("deliveries in the common room", in_common, |tally| tally.common_delays.len()).await?;
        Ok(number)
    }

    /// Changes read positions until the future is dropped. A browser publishes at most one in two seconds.
    pub async fn scroll(&self, per_second: u32) -> Result<Infallible> {
        let mut ticks = interval(Duration::from_secs(1) / per_second);
        let mut person = 0;
        loop {
            ticks.tick().await;
            person = (person + PERSON_STRIDE) % self.office.people;
            self.act(person, Action::Scroll)?;
        }
    }

    /// Waits until all browsers have reconnected and rejoined their rooms after a node has stopped.
    pub async fn await_return(&self) -> Result<()> {
        // The browsers need a moment to notice.
        sleep(Duration::from_secs(1)).await;
        self.office.wait_for("people are back", self.office.people, |tally| tally.chatting).await
    }

    /// Reconnects some people at once, and returns the time until their rooms are ready.
    pub async fn reconnect(&self, people: Range<u32>) -> Result<Duration> {
        let start = Instant::now();
        let expected = u32::try_from(self.tally().ready_bytes.len() + people.len())?;
        for person in people {
            self.act(person * PERSON_STRIDE, Action::Reconnect)?;
        }
        self.office.wait_for("connections are ready", expected, |tally| tally.ready_bytes.len()).await?;
        Ok(start.elapsed())
    }
}

struct Figures {
    cpu_per_person: Duration,
    return_time: Duration,
    failed_logins: u32,
    first_visit_bytes: u32,
    return_bytes: u32,
    peak_kib: u32,
    delays: [Bound; 2],
}

/// The number in the environment variable `PEOPLE`.
pub fn people_or(default: u32) -> Result<u32> {
    let people = std::env::var("PEOPLE").map_or(Some(default), |text| text.parse().ok());
    let people = people.filter(|people| (1000..=DEFAULT_PEOPLE).contains(people) && people % 1000 == 0);
    people.context("PEOPLE must be a multiple of 1000, at most 10000")
}

/// Runs the benchmark with all people, and first with a tenth of them.
pub fn bounds() -> Result<Vec<Bound>> {
    let people = people_or(DEFAULT_PEOPLE)?;
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build()?;
    let run = async |people| {
        let (mut node, connector) = site::start(people).await?;
        measure(&mut node, connector, people).await.with_context(|| node.report())
    };
    let small = runtime.block_on(run(people / 10))?;
    let large = runtime.block_on(run(people))?;
    let required = [
        Bound {
            label: "logins that fail after the restart",
            ratio: (small.failed_logins + large.failed_logins).into(),
            limit: Limit::AtMost(0.0),
            figures: format!("all {people} people are back after {:.1?}", large.return_time),
        },
        Bound {
            label: "CPU time per person for the return, large : small office",
            ratio: large.cpu_per_person.div_duration_f64(small.cpu_per_person),
            limit: Limit::AtMost(1.5),
            figures: format!(
                "{:.2?} at {people} : {:.2?} at {}",
                large.cpu_per_person,
                small.cpu_per_person,
                people / 10
            ),
        },
        Bound {
            label: "most KB that a person receives until all rooms are ready",
            ratio: f64::from(large.return_bytes.max(large.first_visit_bytes)) / 1000.0,
            limit: Limit::AtMost(40.0),
            figures: format!(
                "{} bytes at the return, {} at the first visit",
                large.return_bytes, large.first_visit_bytes
            ),
        },
        Bound {
            label: "the node's peak memory, MiB",
            ratio: (large.peak_kib >> 10).into(),
            limit: Limit::AtMost(768.0),
            figures: format!("{} MiB at {} people", small.peak_kib >> 10, people / 10),
        },
    ];
    Ok(required.into_iter().chain(small.delays).chain(large.delays).collect())
}

async fn measure(node: &mut DirectNode, connector: socket::Connector, people: u32) -> Result<Figures> {
    let browsers = Browsers::connect(people, connector.clone(), Visit::First).await?;
    let first_visit_bytes = browsers.max_bytes();
    let first_peak_kib = peak_memory_kib(node.pid())?;
    node.stop().await?;
    drop(browsers);

    node.start_again().await?;
    let pid = node.pid();
    let started = CpuSnapshot::of(&[pid])?;
    let browsers = Browsers::connect(people, connector, Visit::Return).await?;
    let return_time = browsers.office.epoch.elapsed();
    let returned = CpuSnapshot::of(&[pid])?;
    let start_cpu = CpuSnapshot::of(&[])?.until(&started);
    let return_cpu = started.until(&returned);
    println!("CPU time: {start_cpu:.2?} for the node's start, {return_cpu:.2?} for the return");
    browsers.chat(people / 100, CHAT_SECONDS).await?;
    println!("CPU time: {:.2?} for {CHAT_SECONDS} s of chat", returned.until(&CpuSnapshot::of(&[pid])?));

    let return_bytes = browsers.max_bytes();
    let mut tally = browsers.office.tally();
    Ok(Figures {
        cpu_per_person: (start_cpu + return_cpu) / people,
        return_time,
        failed_logins: tally.retries.values().sum(),
        first_visit_bytes,
        return_bytes,
        peak_kib: first_peak_kib.max(peak_memory_kib(pid)?),
        delays: [
            report_delays("median delay in a team, ms", people, &mut tally.team_delays),
            report_delays("median delay in the common room, ms", people, &mut tally.common_delays),
        ],
    })
}

fn report_delays(label: &'static str, people: u32, delays: &mut [Duration]) -> Bound {
    delays.sort_unstable();
    let percentile = |percent: usize| delays[(delays.len() - 1) * percent / 100];
    Bound {
        label,
        ratio: percentile(50).as_secs_f64() * 1000.0,
        limit: Limit::Informational,
        figures: format!("{people} people: p99 {:.1?}, maximum {:.1?}", percentile(99), percentile(100)),
    }
}
