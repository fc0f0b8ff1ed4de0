//! Compares Warren with other federated chat servers on a satellite link.
//!
//! Five users on each of two sites share one room. They send 20 messages, one every 3 s. Each site then writes 30 during a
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
use warren_testkit::peers::Ca;

use self::irc::Irc;
use self::matrix::Matrix;
use super::paired::{ACCOUNTS, HUB, Pair, SHIP, Setup, TIMEOUT, User};
use super::reconnect::block_on;
use super::users::SENTENCES;
use super::{at_most, information};
use crate::Bound;

const MESSAGES: u32 = 20;
const MESSAGE_INTERVAL: Duration = Duration::from_secs(3);
/// The time in which the servers finish the exchanges that follow a first connection.
const START_TIME: Duration = Duration::from_secs(70);
/// The time in which the servers send their delayed acknowledgements.
const SETTLE_TIME: Duration = Duration::from_secs(40);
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
    let text = format!("{number}. {}", SENTENCES[number % SENTENCES.len()]);
    Ok((1 - site, chat.send(site, number / 2 % ACCOUNTS, &text).await?))
}

struct Conversation {
    first_message_bytes: u32,
    bytes_per_message: f64,
    median_delay: Duration,
}

async fn converse(chat: &mut impl Chat) -> Result<Conversation> {
    let (to, key) = send(chat, 0).await?;
    chat.receive(to, &key).await?;
    let first_message_bytes = chat.link().traffic().ip_bytes;
    sleep(START_TIME).await;
    let before = chat.link().traffic();
    let mut delays = Vec::new();
    for number in 1..=MESSAGES {
        let start = Instant::now();
        let (to, key) = send(chat, number).await?;
        chat.receive(to, &key).await?;
        delays.push(start.elapsed());
        sleep_until(start + MESSAGE_INTERVAL).await;
    }
    sleep(SETTLE_TIME).await;
    delays.sort();
    let bytes_per_message = f64::from(chat.link().traffic().since(before).ip_bytes) / f64::from(MESSAGES);
    Ok(Conversation { first_message_bytes, bytes_per_message, median_delay: delays[delays.len() / 2] })
}

/// Returns how many of the messages sent during an outage arrive afterwards, and how soon.
async fn outlast_outage(chat: &mut impl Chat) -> Result<String> {
    chat.link().cut();
    let start = Instant::now();
    let mut late = Vec::new();
    for number in 1..=OUTAGE_MESSAGES {
        late.push(send(chat, MESSAGES + number).await?);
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
        converse(&mut chat).await.context(label)?;
    let outage = outlast_outage(&mut chat).await.context(label)?;
    let figures =
        format!("{first_message_bytes} bytes until the first message, median delay {median_delay:.1?}, {outage}");
    Ok(information(label, bytes_per_message, figures))
}

fn side_by_side<T: Send, const N: usize>(runs: [fn() -> Result<T>; N]) -> Result<Vec<T>> {
    thread::scope(|scope| {
        let threads = runs.map(|run| scope.spawn(run));
        threads.into_iter().map(|thread| thread.join().map_err(|_| anyhow!("a run has panicked"))?).collect()
    })
}

pub fn compare() -> Result<Vec<Bound>> {
    side_by_side([
        || block_on(async { measure("Warren: bytes per message", Warren::start().await).await }),
        || block_on(async { measure("Synapse: the same", Matrix::start(Settings::Default).await).await }),
        || block_on(async { measure("Synapse, tuned: the same", Matrix::start(Settings::Tuned).await).await }),
        || block_on(async { measure("ngIRCd: the same", Irc::start(Settings::Default).await).await }),
        || block_on(async { measure("ngIRCd, tuned: the same", Irc::start(Settings::Tuned).await).await }),
    ])
}

/// Compares the medians of three runs.
pub fn bytes_per_message() -> Result<Vec<Bound>> {
    let warren = || block_on(async { Ok(converse(&mut Warren::start().await?).await?.bytes_per_message) });
    let irc = || block_on(async { Ok(converse(&mut Irc::start(Settings::Tuned).await?).await?.bytes_per_message) });
    let mut results = side_by_side([warren, warren, warren, irc, irc, irc])?;
    let (warren, irc) = results.split_at_mut(3);
    warren.sort_by(f64::total_cmp);
    irc.sort_by(f64::total_cmp);
    let figures = format!("Warren {warren:.0?}, ngIRCd {irc:.0?}");
    Ok(vec![at_most("Satellite: bytes per message, against ngIRCd", warren[1] / irc[1], 1.7, figures)])
}
