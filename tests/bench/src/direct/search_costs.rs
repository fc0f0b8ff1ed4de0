//! Measures what the search index costs: in its worst search, in a room at its retention limit, and on disk.

use std::fmt::Write;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use tokio::time::{Instant, sleep};
use warren_store::Backend;
use warren_test_postgres::Server as Database;
use warren_testkit::direct::{DirectNode, ROOM};

use super::load::{Layout, Users, wait_until_idle};
use super::search::{INDEXER_WAKEUP, append, search, start_with_archive, text};
use super::server::{Server, account, node_config};
use crate::time::CpuSnapshot;
use crate::{Bound, Limit};

/// The messages of the two rooms that are searched.
const ARCHIVES: [u64; 2] = [90_000, 900_000];
const SEARCH_ROUNDS: usize = 9;
const SEARCHES_PER_ROUND: u32 = 5;

const LIMITED_ROOMS: Layout = Layout { rooms: 2, size: 20 };
const MAX_MESSAGES: u32 = 10_000;
/// The messages for each room after it has reached its limit.
const MEASURED_MESSAGES: u32 = 20_000;
const RETENTION_TIMEOUT: Duration = Duration::from_mins(2);

const STORED_MESSAGES: u32 = 20_480;
const TEXT_BYTES: usize = 55;
const MESSAGES_IN_FLIGHT: u32 = 64;

pub async fn on_sqlite() -> Result<Vec<Bound>> {
    Ok(vec![
        frequent_words("CPU of a search for 3 frequent words, 10 x : 1 x, SQLite", None).await?,
        at_the_limit("CPU of a message, at the limit : without one, SQLite", || Ok(None)).await?,
        stored_bytes().await?,
    ])
}

pub async fn on_postgres() -> Result<Vec<Bound>> {
    let database = || Database::shared().database_url().map(Some);
    Ok(vec![
        frequent_words("CPU of a search for 3 frequent words, 10 x : 1 x, PostgreSQL", database()?).await?,
        at_the_limit("CPU of a message, at the limit : without one, PostgreSQL", database).await?,
    ])
}

/// The CPU time of a node, and of the PostgreSQL server if the node has a `database`.
fn cpu(pid: u32, database: Option<&str>) -> Result<CpuSnapshot> {
    let snapshot = || {
        let mut pids = if database.is_some() { Database::shared().pids()? } else { Vec::new() };
        pids.push(pid);
        CpuSnapshot::of(&pids)
    };
    // A server process can exit after it has been listed.
    snapshot().or_else(|_| snapshot())
}

/// Each message has two of the three words, so the search finds nothing and covers the whole archive.
async fn frequent_words(label: &'static str, database: Option<String>) -> Result<Bound> {
    let body = |seed: u64| format!("{} {}", ["red green", "green blue", "blue red"][(seed % 3) as usize], text(seed));
    let fill = |store: &mut dyn Backend| append(store, ARCHIVES, body);
    let (node, _) = start_with_archive(database.clone(), 2, fill).await?;
    if let Some(url) = &database {
        // The server would otherwise do this during the measurement.
        sql(url, "VACUUM ANALYZE")?;
        sql(url, "CHECKPOINT")?;
    }
    let mut socket = node.login("alice").await?.into_socket();
    ensure!(search(&mut socket, 0..2, "red green", 20).await?.1 == 40, "the search misses messages");
    wait_until_idle(node.pid()).await?;
    let mut rounds = Vec::new();
    for _ in 0..SEARCH_ROUNDS {
        let mut times = [Duration::ZERO; 2];
        for (room, time) in (0..).zip(&mut times) {
            let before = cpu(node.pid(), database.as_deref())?;
            for _ in 0..SEARCHES_PER_ROUND {
                ensure!(search(&mut socket, room..room + 1, "red green blue", 20).await?.1 == 0, "the words meet");
            }
            *time = before.until(&cpu(node.pid(), database.as_deref())?) / SEARCHES_PER_ROUND;
        }
        rounds.push((times[1].div_duration_f64(times[0]), times));
    }
    rounds.sort_by(|a, b| a.0.total_cmp(&b.0));
    let (ratio, [small, large]) = rounds[SEARCH_ROUNDS / 2];
    Ok(Bound { label, ratio, limit: Limit::AtMost(12.0), figures: format!("{large:.1?} : {small:.1?}") })
}

async fn at_the_limit(label: &'static str, database: impl Fn() -> Result<Option<String>>) -> Result<Bound> {
    let limited = cpu_per_message(database()?, Some(MAX_MESSAGES)).await?;
    let unlimited = cpu_per_message(database()?, None).await?;
    let figures = format!("{limited:.0?} : {unlimited:.0?}");
    Ok(Bound { label, ratio: limited.div_duration_f64(unlimited), limit: Limit::AtMost(1.5), figures })
}

/// Includes the time until retention and the index have caught up.
async fn cpu_per_message(database: Option<String>, limit: Option<u32>) -> Result<Duration> {
    let mut config = node_config().service(&format!("archive: {{maxMessages: {}}}", limit.unwrap_or(0)));
    if let Some(url) = &database {
        config = config.shared_store(url, "node", "20s");
    }
    let server = Server::of_node(config.start().await?);
    let node = server.node().context("the server is no node")?;
    let mut users = Users::join(&server, LIMITED_ROOMS).await?;
    users.text = text;
    let mut time = Duration::ZERO;
    // The first turn fills the rooms.
    for messages in [MAX_MESSAGES, MEASURED_MESSAGES] {
        let before = cpu(server.pid, database.as_deref())?;
        let messages = messages * LIMITED_ROOMS.rooms;
        for _ in 0..messages / LIMITED_ROOMS.users() {
            users.send_round().await?;
        }
        let deadline = Instant::now() + RETENTION_TIMEOUT;
        while let Some(limit) = limit
            && stored_messages(node, database.as_deref())? > limit * LIMITED_ROOMS.rooms
        {
            ensure!(Instant::now() < deadline, "retention has not caught up within {RETENTION_TIMEOUT:?}");
            sleep(Duration::from_secs(1)).await;
        }
        sleep(INDEXER_WAKEUP).await;
        wait_until_idle(server.pid).await?;
        time = before.until(&cpu(server.pid, database.as_deref())?) / messages;
    }
    Ok(time)
}

fn stored_messages(node: &DirectNode, database: Option<&str>) -> Result<u32> {
    const COUNT: &str = "SELECT count(*) FROM log WHERE kind = 1";
    let Some(url) = database else { return number(node, COUNT) };
    Ok(sql(url, COUNT)?.parse()?)
}

fn sql(url: &str, statement: &str) -> Result<String> {
    let name = url.split('?').next().and_then(|path| path.rsplit('/').next()).context("the URL has no database")?;
    Database::shared().sql(name, statement)
}

/// Runs a query for one number on the node's SQLite store.
fn number(node: &DirectNode, sql: &str) -> Result<u32> {
    Ok(rusqlite::Connection::open(node.store())?.query_row(sql, [], |row| row.get(0))?)
}

/// The messages have the ids of the web client.
async fn stored_bytes() -> Result<Bound> {
    const USED: &str = "SELECT (page_count - freelist_count) * page_size \
                        FROM pragma_page_count, pragma_freelist_count, pragma_page_size";
    const INDEX: &str = "SELECT sum(pgsize) FROM dbstat JOIN sqlite_schema USING (name) WHERE tbl_name GLOB 'search_*'";
    let node = node_config().start().await?;
    let mut client = node.login(&account(0)).await?;
    client.join(ROOM, "Alice").await?;
    let before = [number(&node, USED)?, number(&node, INDEX)?];
    for batch in 0..STORED_MESSAGES / MESSAGES_IN_FLIGHT {
        let mut stanzas = String::new();
        let mut body = String::new();
        for n in batch * MESSAGES_IN_FLIGHT..(batch + 1) * MESSAGES_IN_FLIGHT {
            body = text(n.into());
            body.truncate(TEXT_BYTES);
            let children = format!("<body>{body}</body><origin-id xmlns='urn:xmpp:sid:0' id='{n:024x}'/>");
            write!(stanzas, "<message to='{ROOM}' type='groupchat' id='{n:024x}'>{children}</message>")?;
        }
        client.send(&stanzas).await?;
        client.expect_body(&body).await?;
        client.collect(Duration::ZERO).await?;
    }
    sleep(INDEXER_WAKEUP).await;
    wait_until_idle(node.pid()).await?;
    ensure!(stored_messages(&node, None)? == STORED_MESSAGES, "the room has refused messages");
    let indexed = number(&node, "SELECT count(postings) * 64 FROM search_block")?;
    ensure!(indexed + 64 >= STORED_MESSAGES, "only {indexed} log positions are indexed");
    let per_message = |sql, before| anyhow::Ok(f64::from(number(&node, sql)? - before) / f64::from(STORED_MESSAGES));
    Ok(Bound {
        label: "stored bytes for a message of 55 bytes, SQLite",
        ratio: per_message(USED, before[0])?,
        limit: Limit::AtMost(600.0),
        figures: format!("the search index has {:.0}", per_message(INDEX, before[1])?),
    })
}
