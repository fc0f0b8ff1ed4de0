//! Compares Warren with other federated chat servers on a satellite link.
//!
//! Five users on each of two sites share one room. They send 100 messages, one every 3 s. Each site then writes 30 during a
//! silent outage of three minutes. All servers use TLS with small keys, and all bytes are IP bytes in both directions.

mod irc;
mod matrix;

use std::thread;
use std::time::Duration;

use anyhow::{Context, Result, anyhow};
use tempfile::TempDir;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, sleep_until, timeout, timeout_at};
use warren_test_netns::{Host, Lan, Shape, ShapedLink};
use warren_testkit::direct::files::noise;
use warren_testkit::peers::Ca;

use self::irc::Irc;
use self::matrix::Matrix;
use super::paired::{ACCOUNTS, HUB, Pair, SHIP, Setup, TIMEOUT, User};
use super::reconnect::block_on;
use super::users::SENTENCES;
use super::{at_most, information};
use crate::Bound;

/// The number of messages, and the time between them.
type Pace = (u32, Duration);

const FREQUENT: Pace = (100, Duration::from_secs(3));
const RARE: Pace = (6, Duration::from_mins(1));
/// The time in which the servers finish the exchanges that follow a first connection. Warren's last is its first audit.
const START_TIME: Duration = Duration::from_secs(330);
/// The time in which the servers send their delayed acknowledgements.
const SETTLE_TIME: Duration = Duration::from_secs(40);
/// About 50 bytes.
const WORDS_PER_MESSAGE: usize = 9;
const OUTAGE: Duration = Duration::from_mins(3);
const OUTAGE_MESSAGES: u32 = 60;
/// A message that has not arrived by then counts as lost.
const RECOVERY_TIMEOUT: Duration = Duration::from_mins(6);

/// Whether a server has its default settings, or the documented ones that suit the link best.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Settings {
    Default,
    Tuned,
}

/// Two sites whose users have joined one room.
trait Chat {
    fn link(&self) -> &ShapedLink;

    /// Returns the key under which the other site receives the message.
    async fn send(&mut self, site: usize, user: usize, text: &str) -> Result<String>;

    /// Completes when the site's first user has the message.
    async fn receive(&mut self, site: usize, key: &str) -> Result<()>;
}

/// The hosts of another product's two sites.
struct Network {
    hosts: [Host; 2],
    link: ShapedLink,
    ca: Ca,
    dir: TempDir,
}

impl Network {
    fn new() -> Result<Self> {
        let lan = Lan::new()?;
        let hosts = [lan.add_host()?, lan.add_host()?];
        let link = ShapedLink::new(hosts.each_ref(), Shape::SATELLITE)?;
        let dir = tempfile::tempdir()?;
        Ok(Self { hosts, link, ca: Ca::new(dir.path())?, dir })
    }
}

/// Everything that one user has received, as text.
struct Inbox(watch::Receiver<String>);

impl Inbox {
    async fn wait_for(&mut self, text: &str) -> Result<()> {
        let arrival = timeout(TIMEOUT, self.0.wait_for(|all| all.contains(text))).await;
        arrival.ok().and_then(Result::ok).map(drop).with_context(|| format!("{text:?} has not arrived"))
    }
}

struct Warren {
    pair: Pair,
    users: [Vec<User>; 2],
}

impl Warren {
    async fn start() -> Result<Self> {
        let pair = Pair::start(Setup::Default, Shape::SATELLITE).await?;
        let mut users = [Vec::new(), Vec::new()];
        for site in [HUB, SHIP] {
            for user in 0..ACCOUNTS {
                users[site].push(pair.join(site, user).await?);
            }
        }
        Ok(Self { pair, users })
    }
}

impl Chat for Warren {
    fn link(&self) -> &ShapedLink {
        &self.pair.link
    }

    async fn send(&mut self, site: usize, user: usize, text: &str) -> Result<String> {
        self.users[site][user].post(&format!("<body>{text}</body>")).await
    }

    async fn receive(&mut self, site: usize, key: &str) -> Result<()> {
        self.users[site][0].wait_for_id(key).await
    }
}

/// Sends the message with this number from the next user in turn. Returns the other site, and the message's key.
async fn send(chat: &mut impl Chat, number: u32) -> Result<(usize, String)> {
    let number = usize::try_from(number)?;
    let site = 1 - number % 2;
    // A sentence that repeats would cost a server with stream compression nearly nothing.
    let words: Vec<_> = SENTENCES.iter().flat_map(|sentence| sentence.split(' ')).collect();
    let picks = noise(WORDS_PER_MESSAGE, u64::try_from(number)?);
    let picked: Vec<_> = picks.into_iter().map(|pick| words[usize::from(pick) % words.len()]).collect();
    let text = format!("{number}. {}", picked.join(" "));
    Ok((1 - site, chat.send(site, number / 2 % ACCOUNTS, &text).await?))
}

struct Conversation {
    first_message_bytes: u32,
    bytes_per_message: f64,
    median_delay: Duration,
}

async fn converse(chat: &mut impl Chat, (messages, interval): Pace) -> Result<Conversation> {
    let (to, key) = send(chat, 0).await?;
    chat.receive(to, &key).await?;
    let first_message_bytes = chat.link().traffic().ip_bytes;
    // The first message of each user is larger, because the compression does not know the name yet.
    let start = Instant::now();
    let warm_up = 2 * u32::try_from(ACCOUNTS)?;
    for number in 1..=warm_up {
        let (to, key) = send(chat, number).await?;
        chat.receive(to, &key).await?;
    }
    sleep_until(start + START_TIME).await;
    let before = chat.link().traffic();
    let mut delays = Vec::new();
    for number in warm_up + 1..=warm_up + messages {
        let start = Instant::now();
        let (to, key) = send(chat, number).await?;
        chat.receive(to, &key).await?;
        delays.push(start.elapsed());
        sleep_until(start + interval).await;
    }
    sleep(SETTLE_TIME.saturating_sub(interval)).await;
    delays.sort();
    let bytes_per_message = f64::from(chat.link().traffic().since(before).ip_bytes) / f64::from(messages);
    Ok(Conversation { first_message_bytes, bytes_per_message, median_delay: delays[delays.len() / 2] })
}

/// Returns how many of the messages sent during an outage arrive afterwards, and how soon.
async fn outlast_outage(chat: &mut impl Chat) -> Result<String> {
    chat.link().cut();
    let start = Instant::now();
    let mut late = Vec::new();
    for number in 1..=OUTAGE_MESSAGES {
        late.push(send(chat, 2 * FREQUENT.0 + number).await?);
        sleep_until(start + OUTAGE * number / OUTAGE_MESSAGES).await;
    }
    chat.link().restore();
    let restored_at = Instant::now();
    let mut arrived = 0;
    for (to, key) in late {
        arrived +=
            u32::from(matches!(timeout_at(restored_at + RECOVERY_TIMEOUT, chat.receive(to, &key)).await, Ok(Ok(()))));
    }
    let time = if arrived == OUTAGE_MESSAGES { restored_at.elapsed() } else { RECOVERY_TIMEOUT };
    Ok(format!("{arrived} of {OUTAGE_MESSAGES} late messages within {time:.0?}"))
}

async fn measure(label: &'static str, chat: Result<impl Chat>) -> Result<Bound> {
    let mut chat = chat.context(label)?;
    let Conversation { first_message_bytes, bytes_per_message, median_delay } =
        converse(&mut chat, FREQUENT).await.context(label)?;
    let outage = outlast_outage(&mut chat).await.context(label)?;
    let figures =
        format!("{first_message_bytes} bytes until the first message, median delay {median_delay:.1?}, {outage}");
    Ok(information(label, bytes_per_message, figures))
}

fn side_by_side<T: Send, const N: usize>(runs: [&(dyn Fn() -> Result<T> + Sync); N]) -> Result<Vec<T>> {
    thread::scope(|scope| {
        let threads = runs.map(|run| scope.spawn(run));
        threads.into_iter().map(|thread| thread.join().map_err(|_| anyhow!("a run has panicked"))?).collect()
    })
}

pub fn compare() -> Result<Vec<Bound>> {
    side_by_side([
        &|| block_on(async { measure("Warren: bytes per message", Warren::start().await).await }),
        &|| block_on(async { measure("Synapse: the same", Matrix::start(Settings::Default).await).await }),
        &|| block_on(async { measure("Synapse, tuned: the same", Matrix::start(Settings::Tuned).await).await }),
        &|| block_on(async { measure("ngIRCd: the same", Irc::start(Settings::Default).await).await }),
        &|| block_on(async { measure("ngIRCd, tuned: the same", Irc::start(Settings::Tuned).await).await }),
    ])
}

pub fn bytes_per_frequent_message() -> Result<Vec<Bound>> {
    bytes_per_message("Satellite: bytes per message, one every 3 s, against ngIRCd", FREQUENT, 1.3)
}

pub fn bytes_per_rare_message() -> Result<Vec<Bound>> {
    bytes_per_message("The same, one a minute", RARE, 2.0)
}

/// Compares the medians of three runs.
fn bytes_per_message(label: &'static str, pace: Pace, limit: f64) -> Result<Vec<Bound>> {
    let warren = || block_on(async { Ok(converse(&mut Warren::start().await?, pace).await?.bytes_per_message) });
    let irc =
        || block_on(async { Ok(converse(&mut Irc::start(Settings::Tuned).await?, pace).await?.bytes_per_message) });
    let mut results = side_by_side([&warren, &warren, &warren, &irc, &irc, &irc])?;
    let (warren, irc) = results.split_at_mut(3);
    warren.sort_by(f64::total_cmp);
    irc.sort_by(f64::total_cmp);
    let figures = format!("Warren {warren:.0?}, ngIRCd {irc:.0?}");
    Ok(vec![at_most(label, warren[1] / irc[1], limit, figures)])
}
