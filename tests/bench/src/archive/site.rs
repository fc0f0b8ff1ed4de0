//! A node with a long archive, and the operations that are measured on it.

use std::fmt;
use std::ops::RangeInclusive;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use memchr::memmem;
use rusqlite::{Connection, OptionalExtension};
use tempfile::TempDir;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::task::spawn_blocking;
use tokio::time::{sleep, timeout};
use warren_store::{PostgresOptions, PostgresReader, Reader, SqliteReader};
use warren_test_postgres::{Durability, Server};
use warren_testkit::direct::DirectNode;
use warren_testkit::node::{binary, sqlite};

use super::Amount;
use super::fill::{self, Archive, Request};
use super::meter::{Meter, bytes_read};
use crate::direct::search::start_with_archive;

/// Covers the first pass of each background thread.
const STARTUP_WORK: Duration = Duration::from_secs(8);
/// A node whose CPU time grows by less than this in a second has finished its work.
const IDLE_CPU: Duration = Duration::from_millis(50);
const MAX_BACKGROUND_WORK: Duration = Duration::from_mins(30);
const RESPONSE_TIMEOUT: Duration = Duration::from_mins(1);

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Database {
    Sqlite,
    Postgres,
}

impl fmt::Display for Database {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(if *self == Self::Sqlite { "SQLite" } else { "PostgreSQL" })
    }
}

pub struct Site {
    pub archive: Archive,
    node: DirectNode,
    is_running: bool,
    url: String,
    /// The site's own server, so that all of its CPU time belongs to the site.
    server: Option<Server>,
}

impl Site {
    /// Fills a store, and starts a node on it. The node then summarises the logs, as it does after an upgrade.
    pub async fn start(database: Database, messages: u64) -> Result<Self> {
        let mut server = None;
        if database == Database::Postgres {
            server = Some(spawn_blocking(|| Server::start(Durability::Disk)).await??);
        }
        let url = server.as_ref().map(Server::database_url).transpose()?;
        let mut archive = None;
        let started = Instant::now();
        let fill = |store: &mut dyn warren_store::Backend| fill::fill(store, messages).map(|it| archive = Some(it));
        let (node, _) = start_with_archive(url.clone(), fill::ROOMS, fill).await?;
        let filled = started.elapsed();
        let url = url.unwrap_or_else(|| sqlite(&node.store()));
        let site = Self { archive: archive.context("the store is not filled")?, node, is_running: true, url, server };
        site.wait_for_summary().await?;
        let summarised = started.elapsed().saturating_sub(filled);
        eprintln!(
            "{database}, {messages} messages: filled and indexed in {filled:.0?}, summarised in {summarised:.0?}"
        );
        if let Some(server) = &site.server {
            // Autovacuum would otherwise do this during a measurement.
            server.sql("d0", "VACUUM ANALYZE")?;
        }
        site.wait_until_idle().await?;
        Ok(site)
    }

    /// The largest room is the last to be finished.
    async fn wait_for_summary(&self) -> Result<()> {
        let mut reader: Box<dyn Reader> = match &self.server {
            Some(_) => Box::new(
                PostgresReader::open_read_only(&self.url, PostgresOptions::default())?.context("the store is empty")?,
            ),
            None => Box::new(SqliteReader::open_read_only(&self.node.store())?),
        };
        let Archive { room, head, .. } = self.archive;
        let deadline = Instant::now() + MAX_BACKGROUND_WORK;
        let wait = move || {
            while reader.totals(room)?.through < head {
                ensure!(Instant::now() < deadline, "the node has not summarised its logs");
                std::thread::sleep(Duration::from_millis(200));
            }
            Ok(())
        };
        spawn_blocking(wait).await?
    }

    async fn wait_until_idle(&self) -> Result<()> {
        let deadline = Instant::now() + MAX_BACKGROUND_WORK;
        loop {
            let before = self.node.cpu_time()?;
            sleep(Duration::from_secs(1)).await;
            if self.node.cpu_time()?.saturating_sub(before) < IDLE_CPU {
                return Ok(());
            }
            ensure!(Instant::now() < deadline, "the node is still busy after {MAX_BACKGROUND_WORK:?}");
        }
    }

    pub fn database(&self) -> Database {
        if self.server.is_some() { Database::Postgres } else { Database::Sqlite }
    }

    fn meter(&self) -> Meter<'_> {
        Meter { node: self.is_running.then(|| self.node.pid()), database: self.server.as_ref() }
    }

    pub async fn stop(&mut self) -> Result<()> {
        self.is_running = false;
        self.node.stop().await
    }

    async fn start_again(&mut self) -> Result<()> {
        self.is_running = true;
        self.node.start_again().await
    }

    /// Applies from the next restart on.
    pub async fn set_retention(&mut self, limits: &str) -> Result<()> {
        self.node.reconfigure(|config| {
            config.service.retain(|line| !line.starts_with("archive:"));
            config.service.push(format!("archive: {limits}"));
        })?;
        self.wait_until_idle().await
    }

    /// Counts what a node reads until it is idle. On PostgreSQL, the node takes its shards like one that replaces another.
    pub async fn restart(&mut self) -> Result<Amount> {
        self.stop().await?;
        let before = self.server_bytes_read().await?;
        self.start_again().await?;
        sleep(STARTUP_WORK).await;
        self.wait_until_idle().await?;
        let mut bytes = bytes_read(self.node.pid())?;
        if self.server.is_some() {
            self.stop().await?;
            bytes = self.server_bytes_read().await? - before;
            self.start_again().await?;
            sleep(STARTUP_WORK).await;
        }
        Ok(Amount::KibRead(u32::try_from(bytes >> 10)?))
    }

    /// Sets the stopped site's store back to the schema of 0.5.0, kills a node while it migrates that, and returns the time
    /// that the next node needs until it is ready. The present search index stands in for the one that it deletes.
    pub async fn upgrade(&mut self) -> Result<Duration> {
        let schema = if self.server.is_some() { 38 } else { 33 };
        self.sql("DROP INDEX tombstone_bookmarks")?;
        for column in ["is_private", "other_owners", "has_bookmarks", "withdrawal", "remains"] {
            self.sql(&format!("ALTER TABLE tombstone DROP COLUMN {column}"))?;
        }
        self.sql("DROP TABLE log_amendment")?;
        self.sql(&format!("UPDATE meta SET schema = {schema}"))?;

        let deadline = Instant::now() + MAX_BACKGROUND_WORK;
        self.node.spawn_again()?;
        while !self.node.log().contains("index corrections") {
            ensure!(self.node.child().is_alive() && Instant::now() < deadline, "{}", self.node.report());
            sleep(Duration::from_millis(5)).await;
        }
        self.node.kill9().await?;
        ensure!(self.sql("SELECT schema FROM meta")? == Some(schema), "the migration was not interrupted");

        let started = Instant::now();
        self.node.spawn_again()?;
        while !self.node.is_ready().await {
            ensure!(self.node.child().is_alive() && Instant::now() < deadline, "{}", self.node.report());
            sleep(Duration::from_millis(100)).await;
        }
        let time = started.elapsed();
        self.is_running = true;
        self.node.log().lines().filter(|line| line.contains(" the store")).for_each(|line| eprintln!("{line}"));
        ensure!(self.sql("SELECT count(*) FROM log_amendment")? > Some(0), "the amendments are not indexed");
        Ok(time)
    }

    /// Returns the number that the statement yields, if any.
    fn sql(&self, sql: &str) -> Result<Option<u32>> {
        match &self.server {
            Some(server) => Ok(server.sql("d0", sql)?.trim().parse().ok()),
            None => Ok(Connection::open(self.node.store())?.query_row(sql, [], |row| row.get(0)).optional()?),
        }
    }

    /// The size of the pages that the server has visited in the logs, their summaries and their indexes. A server process
    /// reports them when it ends. Leases and heartbeats visit far more pages, which would hide any growth.
    async fn server_bytes_read(&self) -> Result<u64> {
        let Some(server) = &self.server else { return Ok(0) };
        sleep(Duration::from_secs(1)).await;
        let pages = "heap_blks_read + heap_blks_hit + idx_blks_read + idx_blks_hit";
        let tables = "pg_statio_user_tables WHERE relname ~ '^(log|search|file|fmuc)'";
        Ok(server.sql("d0", &format!("SELECT sum({pages}) * 8192 FROM {tables}"))?.trim().parse()?)
    }

    async fn run(&self, args: &[&str], expected: &str) -> Result<()> {
        let mut command = tokio::process::Command::new(binary()?);
        let output = command.args(args).args(["--store", &self.url]).kill_on_drop(true).output().await?;
        let [out, err] = [&output.stdout, &output.stderr].map(|bytes| String::from_utf8_lossy(bytes));
        ensure!(output.status.success() && out.contains(expected), "{args:?} has printed:\n{out:.2000}{err}");
        Ok(())
    }

    /// Measures a command whose output must contain `expected`.
    pub async fn command(&self, args: &[&str], expected: &str) -> Result<Amount> {
        self.meter().per_run(None, async |_| self.run(args, expected).await).await.map(Amount::Cpu)
    }

    /// Erases some of these users, each of whom has one message.
    pub async fn erase(&self, users: RangeInclusive<u32>) -> Result<Amount> {
        let erase = async |n| self.run(&["erase", &fill::rare_user(users.start() + n), "--yes"], "1 entries").await;
        self.meter().per_run(Some(users.end() - users.start() + 1), erase).await.map(Amount::Cpu)
    }

    pub async fn backup(&self) -> Result<Amount> {
        let dir = TempDir::new()?;
        let file = dir.path().join("rooms.backup");
        self.command(&["backup", "--force", &file.to_string_lossy()], "Backed up").await
    }

    /// Measures a client's request to a loaded room.
    pub async fn request(&self, room: &str, request: &Request) -> Result<Amount> {
        let mut socket = self.node.login("alice").await?.into_socket();
        let stanza = format!("<iq type='{}' id='r' to='{room}'>{}</iq>", request.type_, request.payload);
        let mut exchange = async |_| {
            socket.write_all(stanza.as_bytes()).await?;
            socket.flush().await?;
            let mut received = Vec::with_capacity(1 << 16);
            while memmem::find(&received, b"</iq>").is_none() {
                ensure!(
                    timeout(RESPONSE_TIMEOUT, socket.read_buf(&mut received)).await?? > 0,
                    "the node has disconnected"
                );
            }
            let is_expected = memmem::find(&received, request.expected.as_bytes()).is_some();
            ensure!(is_expected, "unexpected response: {:.2000}", String::from_utf8_lossy(&received));
            Ok(())
        };
        exchange(0).await?;
        self.meter().per_run(None, exchange).await.map(Amount::Cpu)
    }
}
