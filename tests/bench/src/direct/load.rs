//! The load generator. Every message carries its send time after a marker byte. Receivers scan for that byte and do not
//! parse the protocol, so the same code measures XMPP and IRC, and uses little CPU time.

use std::fmt;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use futures::{StreamExt, stream};
use tokio::io::{AsyncReadExt, AsyncWriteExt, ReadHalf, WriteHalf};
use tokio::sync::Notify;
use tokio::task::JoinSet;
use tokio::time::{Instant, interval, sleep, timeout};
use warren_testkit::direct::Socket;

use super::server::{Product, Server};
use crate::time::CpuSnapshot;

/// The rooms in which latency is measured.
pub const LATENCY_LAYOUT: Layout = Layout { rooms: 10, size: 20 };
pub const STEADY_INTERVAL: Duration = Duration::from_millis(10);
const STEADY_MESSAGES: u32 = 2_000;
/// Precedes the send time. No server uses this byte in addresses or ids.
const MARKER: u8 = b'^';
/// The digits of the send time, which is in microseconds since the users connected.
const STAMP_DIGITS: usize = 10;
const SERVER_TIMEOUT: Duration = Duration::from_mins(2);

/// A number of rooms with `size` users each.
#[derive(Clone, Copy)]
pub struct Layout {
    pub rooms: u32,
    pub size: u32,
}

impl Layout {
    pub fn users(self) -> u32 {
        self.rooms * self.size
    }
}

/// The result of a steady load.
pub struct Steady {
    pub median: Duration,
    pub p99: Duration,
    /// The server's CPU time, as a fraction of one core.
    pub load: f64,
}

impl fmt::Display for Steady {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "median {:.2?}, p99 {:.2?}, {:.1} % CPU", self.median, self.p99, self.load * 100.0)
    }
}

/// The rates of deliveries.
pub struct Throughput {
    pub per_second: f64,
    pub per_cpu_second: f64,
}

/// The deliveries that the receivers have seen.
struct Arrivals {
    epoch: Instant,
    delays: Mutex<Vec<Duration>>,
    changed: Notify,
}

impl Arrivals {
    fn delays(&self) -> MutexGuard<'_, Vec<Duration>> {
        self.delays.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Connected users. User `n` is in room `n % layout.rooms`.
pub struct Users {
    product: Product,
    pid: u32,
    layout: Layout,
    writers: Vec<WriteHalf<Box<dyn Socket>>>,
    arrivals: Arc<Arrivals>,
    receivers: JoinSet<()>,
    sent: u32,
    /// Returns the text of the message with this number.
    pub text: fn(u64) -> String,
}

impl Users {
    /// Joins all users, and waits until the server is idle again.
    pub async fn join(server: &Server, layout: Layout) -> Result<Self> {
        let mut users = Self {
            product: server.product,
            pid: server.pid,
            layout,
            writers: Vec::new(),
            arrivals: Arc::new(Arrivals { epoch: Instant::now(), delays: Mutex::default(), changed: Notify::new() }),
            receivers: JoinSet::new(),
            sent: 0,
            text: |_| "The tide turns at half past six tonight. ".to_owned(),
        };
        // A new room is locked until its first user has configured it, so each room's first user joins in advance.
        for group in [0..layout.rooms, layout.rooms..layout.users()] {
            let join = async |user| server.join(user, user % layout.rooms).await;
            let mut sockets = stream::iter(group).map(join).buffered(50);
            while let Some(socket) = sockets.next().await {
                let (reader, writer) = tokio::io::split(socket?);
                users.receivers.spawn(receive(reader, users.arrivals.clone()));
                users.writers.push(writer);
            }
        }
        wait_until_idle(server.pid).await?;
        Ok(users)
    }

    /// Saturates the server for at least `time`, and returns its deliveries per CPU-second. In each round, every user
    /// sends one message. The next round starts when all have arrived.
    pub async fn send_in_rounds(&mut self, time: Duration) -> Result<f64> {
        let (start, before, mut deliveries) = (Instant::now(), CpuSnapshot::of(&[self.pid])?, 0.0);
        while start.elapsed() < time {
            deliveries += f64::from(self.send_round().await?);
        }
        Ok(deliveries / before.until(&CpuSnapshot::of(&[self.pid])?).as_secs_f64())
    }

    /// Sends one message from every user, and returns the number of deliveries when all have arrived.
    pub async fn send_round(&mut self) -> Result<u32> {
        for _ in 0..self.layout.users() {
            self.send().await?;
        }
        Ok(u32::try_from(self.wait_for(self.layout.users()).await?.len())?)
    }

    /// Keeps as many messages in flight as there are rooms, for `time`.
    pub async fn send_one_per_room(&mut self, time: Duration) -> Result<Throughput> {
        let (start, before, first) = (Instant::now(), CpuSnapshot::of(&[self.pid])?, self.sent);
        while start.elapsed() < time {
            let delivered = u32::try_from(self.arrivals.delays().len())? / self.product.recipients(self.layout.size);
            if self.sent - first < delivered + self.layout.rooms {
                self.send().await?;
            } else {
                timeout(SERVER_TIMEOUT, self.arrivals.changed.notified()).await.context("no delivery in time")?;
            }
        }
        let deliveries = f64::from(u32::try_from(self.wait_for(self.sent - first).await?.len())?);
        let cpu = before.until(&CpuSnapshot::of(&[self.pid])?);
        Ok(Throughput {
            per_second: deliveries / start.elapsed().as_secs_f64(),
            per_cpu_second: deliveries / cpu.as_secs_f64(),
        })
    }

    /// Sends each message when the previous one has reached everybody, and returns the deliveries per second.
    pub async fn send_one_at_a_time(&mut self, time: Duration) -> Result<f64> {
        let (start, mut deliveries) = (Instant::now(), 0.0);
        while start.elapsed() < time {
            self.send().await?;
            deliveries += f64::from(u32::try_from(self.wait_for(1).await?.len())?);
        }
        Ok(deliveries / start.elapsed().as_secs_f64())
    }

    /// Sends 100 messages a second, and measures the time from each sender to each recipient.
    pub async fn send_steadily(&mut self) -> Result<Steady> {
        self.send_steadily_until(|sent| sent == STEADY_MESSAGES).await
    }

    /// Like [`Self::send_steadily`], until `is_done` accepts the number of sent messages.
    pub async fn send_steadily_until(&mut self, is_done: impl Fn(u32) -> bool) -> Result<Steady> {
        let (start, before, mut timer) = (Instant::now(), CpuSnapshot::of(&[self.pid])?, interval(STEADY_INTERVAL));
        let mut sent = 0;
        while sent == 0 || !is_done(sent) {
            timer.tick().await;
            self.send().await?;
            sent += 1;
        }
        let mut delays = self.wait_for(sent).await?;
        let load = before.until(&CpuSnapshot::of(&[self.pid])?).div_duration_f64(start.elapsed());
        delays.sort_unstable();
        Ok(Steady { median: delays[delays.len() / 2], p99: delays[delays.len() * 99 / 100], load })
    }

    /// The number of deliveries so far.
    pub fn deliveries(&self) -> u32 {
        self.sent * self.product.recipients(self.layout.size)
    }

    /// Sends a message of about 50 bytes from the next user.
    async fn send(&mut self) -> Result<()> {
        let (user, stamp) = (self.sent % self.layout.users(), self.arrivals.epoch.elapsed().as_micros());
        let text = format!("{}{}{stamp:0STAMP_DIGITS$}", (self.text)(self.sent.into()), char::from(MARKER));
        let writer = &mut self.writers[usize::try_from(user)?];
        writer.write_all(self.product.message(user % self.layout.rooms, self.sent, &text).as_bytes()).await?;
        self.sent += 1;
        Ok(writer.flush().await?)
    }

    /// Waits for every delivery of the last `messages` messages, and returns their delays.
    async fn wait_for(&self, messages: u32) -> Result<Vec<Duration>> {
        let expected = usize::try_from(messages * self.product.recipients(self.layout.size))?;
        let arrived = || self.arrivals.delays().len();
        let complete = async {
            while arrived() < expected {
                self.arrivals.changed.notified().await;
            }
        };
        timeout(SERVER_TIMEOUT, complete)
            .await
            .with_context(|| format!("{} of {expected} deliveries arrived", arrived()))?;
        ensure!(arrived() == expected, "{} deliveries arrived instead of {expected}", arrived());
        Ok(std::mem::take(&mut *self.arrivals.delays()))
    }
}

/// Records the delay of each message on a connection, until the connection ends.
async fn receive(mut reader: ReadHalf<Box<dyn Socket>>, arrivals: Arc<Arrivals>) {
    // The buffer starts with `carried` bytes of a stamp that the previous read has cut short.
    let (mut buffer, mut carried) = (vec![0; 16 << 10], 0);
    while let Ok(read @ 1..) = reader.read(&mut buffer[carried..]).await {
        let (now, end) = (arrivals.epoch.elapsed(), carried + read);
        let (mut delays, mut rest) = (arrivals.delays(), &buffer[..end]);
        carried = 0;
        while let Some(at) = memchr::memchr(MARKER, rest) {
            let Some((stamp, after)) = rest[at + 1..].split_at_checked(STAMP_DIGITS) else {
                carried = rest.len() - at;
                break;
            };
            let micros = std::str::from_utf8(stamp).ok().and_then(|digits| digits.parse().ok());
            delays.extend(micros.map(|micros| now.saturating_sub(Duration::from_micros(micros))));
            rest = after;
        }
        buffer.copy_within(end - carried..end, 0);
        arrivals.changed.notify_one();
    }
}

/// Waits until a process uses less than 5 % of a core.
pub async fn wait_until_idle(pid: u32) -> Result<()> {
    let (period, until) = (Duration::from_millis(500), Instant::now() + SERVER_TIMEOUT);
    loop {
        let before = CpuSnapshot::of(&[pid])?;
        sleep(period).await;
        if before.until(&CpuSnapshot::of(&[pid])?) < period / 20 {
            return Ok(());
        }
        ensure!(Instant::now() < until, "the server is still busy after {SERVER_TIMEOUT:?}");
    }
}
