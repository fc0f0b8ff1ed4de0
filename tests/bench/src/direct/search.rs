//! Measures the latency of search in a large archive, and the CPU time of indexing.

use std::fmt::Write;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use memchr::memmem;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::time::{sleep, timeout};
use warren_model::{Incarnation, LoadLimits, LogKind, LogRow, RoomWrite, Row, Seq, Shard, UnixMs, WriteId};
use warren_room::payload::{Message, Payload};
use warren_room::search::terms_of;
use warren_store::{Backend, Options, Postgres, PostgresOptions, SearchIndex, Sqlite, Work};
use warren_test_postgres::Server as Database;
use warren_testkit::direct::{DOMAIN, DirectConfig, DirectNode, SERVICE, Socket};

use super::load::{Layout, Users, wait_until_idle};
use super::server::{Product, Server, room_jid};
use crate::time::CpuSnapshot;
use crate::{Bound, Limit};

const ROOMS: u32 = 100;
const MESSAGES_PER_ROOM: u64 = 10_000;
const MESSAGES_PER_COMMIT: usize = 20_000;
const WORDS_PER_MESSAGE: usize = 10;
/// The vocabulary has 2^16 words.
const RANK_BITS: u64 = 16;
const SEARCHES: u32 = 60;
const MAX_P95_MS: f64 = 200.0;
/// Longer than the indexer's poll interval.
pub const INDEXER_WAKEUP: Duration = Duration::from_secs(3);

/// The word with this rank. No word is the beginning of another, so a search finds only that one.
fn word(rank: impl std::fmt::Display) -> String {
    format!("w{rank:0>5}").chars().rev().collect()
}

/// A text whose word frequencies approximate Zipf's law.
pub fn text(seed: u64) -> String {
    let mut state = seed.wrapping_mul(0x9e37_79b9_7f4a_7c15);
    let mut text = String::new();
    for _ in 0..WORDS_PER_MESSAGE {
        state = (state ^ (state >> 29)).wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        let octave = 1 << ((state >> 56) % RANK_BITS);
        let _ = write!(text, "{} ", word(octave + (state >> 32) % octave));
    }
    text
}

/// Compares the node's CPU time without and with that of its indexing thread, until the index has caught up.
pub async fn indexing(label: &'static str, layout: Layout, limit: Limit) -> Result<Bound> {
    let server = Server::start(Product::Warren).await?;
    let mut users = Users::join(&server, layout).await?;
    users.text = text;
    let before = CpuSnapshot::of(&[server.pid])?;
    users.send_in_rounds(super::THROUGHPUT_TIME).await?;
    sleep(INDEXER_WAKEUP).await;
    wait_until_idle(server.pid).await?;
    let after = CpuSnapshot::of(&[server.pid])?;
    let with = before.until(&after);
    let without = before.until(&after.without_thread("store-indexer"));
    ensure!(without < with, "the node has no indexing thread");
    let rate = |time: Duration| f64::from(users.deliveries()) / time.as_secs_f64();
    let figures = format!("{:.0} : {:.0}", rate(with), rate(without));
    Ok(Bound { label, ratio: without.div_duration_f64(with), limit, figures })
}

pub async fn latency_on_sqlite() -> Result<Bound> {
    latency("p95 of search in ms, 1,000,000 messages, SQLite", None).await
}

pub async fn latency_on_postgres() -> Result<Bound> {
    latency("p95 of search in ms, 1,000,000 messages, PostgreSQL", Some(Database::shared().database_url()?)).await
}

/// Starts a node whose rooms have the logs that `fill` has written. Also returns the time that indexing them took.
pub async fn start_with_archive(
    database: Option<String>,
    rooms: u32,
    fill: impl FnOnce(&mut dyn Backend) -> Result<()>,
) -> Result<(DirectNode, Duration)> {
    let mut config = DirectConfig::default()
        .service("archive: {maxMessages: 0, maxBytes: 0}")
        .service(
            "limits: {archiveQueriesPerMinute: 1000000, stanzasPerSecond: 100000, bytesPerSecond: 100000000, \
                  sentBytesPerSecond: 100000000, presencesPerMinute: 10000}",
        )
        .clients("limits: {inputBytesPerSecond: 10000000}");
    for room in 0..rooms {
        writeln!(config.manifests, "apiVersion: warren.chat/v1alpha1\nkind: FederatedRoom")?;
        writeln!(config.manifests, "metadata: {{name: room{room}}}\nspec: {{serviceRef: {{name: rooms}}}}\n---")?;
    }
    if let Some(url) = &database {
        config = config.shared_store(url, "node", "20s");
    }
    let mut node = config.start().await?;
    let mut client = node.login("alice").await?;
    for room in 0..rooms {
        client.join(&room_jid(room), "Alice").await?;
    }
    client.close().await?;
    node.stop().await?;

    let mut index = if let Some(url) = &database {
        let options = PostgresOptions { statement_timeout: Duration::from_mins(1), ..PostgresOptions::default() };
        fill(&mut Postgres::open(url, options)?)?;
        SearchIndex::postgres(url, options, terms_of)?
    } else {
        fill(&mut Sqlite::open(node.store(), Options::default())?)?;
        SearchIndex::sqlite(node.store(), Options::default(), terms_of)
    };
    let started = Instant::now();
    let build = move || {
        for room in index.rooms_behind(SERVICE)? {
            while index.advance(room)? {}
        }
        anyhow::Ok(())
    };
    tokio::task::spawn_blocking(build).await??;
    let indexing_time = started.elapsed();
    node.start_again().await?;
    Ok((node, indexing_time))
}

async fn latency(label: &'static str, database: Option<String>) -> Result<Bound> {
    let (node, indexing_time) = start_with_archive(database, ROOMS, fill).await?;
    let mut figures = format!("indexed in {indexing_time:.0?}");
    let mut socket = node.login("alice").await?.into_socket();
    // This loads the rooms, as a client's unread counts do.
    search(&mut socket, 0..ROOMS, "w1", 1).await?;
    let pid = node.pid();
    wait_until_idle(pid).await?;
    let mut worst = Duration::ZERO;
    for (kind, first_rank, ranks) in [("common", 1, 7), ("medium", 512, SEARCHES), ("rare", 40_000, SEARCHES)] {
        let before = CpuSnapshot::of(&[pid])?;
        let mut times = [Vec::new(), Vec::new()];
        for n in 0..SEARCHES {
            let word = word(first_rank + n % ranks);
            let (time, results) = search(&mut socket, 0..ROOMS, &word, 1).await?;
            ensure!(results > 0, "no message has {word}");
            times[0].push(time);
            times[1].push(search(&mut socket, n..n + 1, &word, 20).await?.0);
        }
        let [all, one] = times.map(|mut times| {
            times.sort_unstable();
            times[(times.len() * 95).div_ceil(100) - 1]
        });
        let cpu = before.until(&CpuSnapshot::of(&[pid])?) / SEARCHES;
        write!(figures, "; {kind}: all rooms {all:.0?}, one room {one:.1?}, node CPU for both {cpu:.0?}")?;
        worst = worst.max(all).max(one);
    }
    Ok(Bound { label, ratio: worst.as_secs_f64() * 1000.0, limit: Limit::AtMost(MAX_P95_MS), figures })
}

/// The rooms differ slightly in length, so that their last blocks do too.
fn fill(store: &mut dyn Backend) -> Result<()> {
    append(store, (0..ROOMS).map(|n| MESSAGES_PER_ROOM + u64::from(n)), text)
}

/// Appends a number of messages to each room, directly in the store. `text` gets another seed for each.
pub fn append(store: &mut dyn Backend, counts: impl IntoIterator<Item = u64>, text: fn(u64) -> String) -> Result<()> {
    let owner = store.take_over(Incarnation(1), UnixMs(0))?;
    for (n, count) in (0..).zip(counts) {
        let rows = store.load_room(&room_jid(n).parse()?, LoadLimits { messages: 0, bytes: 0, keys: 0 })?;
        let room = rows.context("the room is not stored")?.room;
        let join = store.page(room.id, Seq(0), 100)?.pop().context("the log is empty")?;
        let author = Some(format!("alice@{DOMAIN}/desk").parse()?);
        let message = |position: u64| {
            let content = format!("<body>{}</body>", text((u64::from(n) << 32) + position)).into_bytes().into();
            let message = Message { id: Some(format!("m{position}").into()), content, ..Message::default() };
            let payload = Payload::Message(message).encode();
            let seq = Seq(room.head.0 + position);
            Row::UpsertLog(LogRow { seq, kind: LogKind::Message, jid: author.clone(), payload, ..join.clone() })
        };
        for after in (0..count).step_by(MESSAGES_PER_COMMIT) {
            let write = RoomWrite {
                write_id: WriteId(0),
                room: room.id,
                shard: Shard::of(&room.jid),
                epoch: owner.epoch,
                fresh: true,
                routed: None,
                rows: (after + 1..=count).take(MESSAGES_PER_COMMIT).map(message).collect(),
            };
            store.commit(owner.lane, &[Work::Room(write)])?;
        }
    }
    Ok(())
}

/// Asks each room for its newest matches. Returns the time until the last response, and the number of results.
pub async fn search(
    socket: &mut Box<dyn Socket>,
    rooms: std::ops::Range<u32>,
    text: &str,
    max: usize,
) -> Result<(Duration, usize)> {
    let form =
        format!("<x xmlns='jabber:x:data' type='submit'><field var='withtext'><value>{text}</value></field></x>");
    let set = format!("<set xmlns='http://jabber.org/protocol/rsm'><max>{max}</max><before/></set>");
    let mut requests = String::new();
    for room in rooms.clone().map(room_jid) {
        write!(requests, "<iq type='set' id='s' to='{room}'><query xmlns='urn:xmpp:mam:2'>{form}{set}</query></iq>")?;
    }
    let started = Instant::now();
    socket.write_all(requests.as_bytes()).await?;
    socket.flush().await?;
    let mut received = Vec::with_capacity(1 << 20);
    while memmem::find_iter(&received, "</fin>").count() < rooms.len() {
        let read = timeout(Duration::from_secs(30), socket.read_buf(&mut received)).await;
        ensure!(matches!(read, Ok(Ok(1..))), "the search did not finish: {}", String::from_utf8_lossy(&received));
    }
    Ok((started.elapsed(), memmem::find_iter(&received, "<forwarded").count()))
}
