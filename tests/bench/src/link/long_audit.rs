//! Two equal sites with one long room. `MESSAGES` sets its size, and a tenth of that is the baseline.

use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use rusqlite::Connection;
use tokio::time::sleep;
use warren_testkit::direct::relayed::wait_for_body;
use warren_testkit::peers::Ca;
use warren_testkit::site::{SERVICE_FILE, Site, manifest};

use super::at_most;
use super::reconnect::block_on;
use crate::Bound;
use crate::time::{peak_memory_kib, reset_peak_memory};

const DEFAULT_MESSAGES: u32 = 2_000_000;
/// The figure is their median, because it includes what the nodes read for other reasons meanwhile.
const AUDIT_ROUNDS: usize = 5;
const TIMEOUT: Duration = Duration::from_hours(1);
const POLL_INTERVAL: Duration = Duration::from_secs(2);
/// A node that reads less in one interval has finished its comparisons and its search index.
const QUIET_BYTES: f64 = 50_000.0;
const IS_REPORT: &str = "kind = 1 AND instr(payload, CAST('<body>Report' AS BLOB)) > 0";

struct Figures {
    return_seconds: f64,
    /// The higher of the two nodes' peaks during the return.
    memory_mib: f64,
    audit_bytes: f64,
    repair_bytes: f64,
}

pub fn bounds() -> Result<Vec<Bound>> {
    let messages = std::env::var("MESSAGES").map_or(Ok(DEFAULT_MESSAGES), |text| text.parse());
    let messages = messages.ok().filter(|count| *count >= 100).context("MESSAGES must be a number from 100 on")?;
    block_on(async {
        let short = measure(messages / 10).await?;
        let long = measure(messages).await?;
        let bound = |label, limit, unit: &str, figure: fn(&Figures) -> f64| {
            let figures = format!("{:.1} and {:.1} {unit}; {messages} messages", figure(&short), figure(&long));
            at_most(label, figure(&long) / figure(&short), limit, figures)
        };
        Ok(vec![
            bound("Bytes read by an audit, at ten times the messages", 1.5, "kB", |it| it.audit_bytes / 1e3),
            // It grows with the logarithm only if the baseline has many more blocks than one response has parts.
            bound("Bytes read to repair the oldest message, the same", 3.0, "MB", |it| it.repair_bytes / 1e6),
            bound("Peak memory while an empty site returns, the same", 1.5, "MiB", |it| it.memory_mib),
            bound("Time of that return, the same", 15.0, "s", |it| it.return_seconds),
        ])
    })
}

async fn measure(messages: u32) -> Result<Figures> {
    let certificates = tempfile::tempdir()?;
    let [mut east, mut west] = prepare(&Ca::new(certificates.path())?).await?;
    east.start().await;
    let mut user = east.login("alice").await?;
    user.join(&east.room("ops"), "alice").await?;
    user.send_groupchat(&east.room("ops"), "Report").await?;
    wait_for_body(&mut user, "Report", POLL_INTERVAL * 10).await?;
    east.stop().await;
    fill(&east, messages)?;
    east.start().await;
    settle(&[&east]).await?;

    let started = Instant::now();
    reset_peak_memory(east.node().pid())?;
    west.start().await;
    let store = Connection::open(west.path("rooms.db"))?;
    store.busy_timeout(TIMEOUT)?;
    let number = |sql: &str| store.query_row(sql, [], |row| row.get::<_, u32>(0));
    let count = format!("SELECT count(*) FROM log WHERE {IS_REPORT}");
    // The first query is cheap, so that polling takes little CPU time from the nodes.
    while number("SELECT coalesce(max(rowid), 0) FROM log")? < messages || number(&count)? < messages {
        ensure!(started.elapsed() < TIMEOUT, "the empty site still lacks messages\n{}", west.node().report());
        sleep(POLL_INTERVAL / 4).await;
    }
    let return_seconds = started.elapsed().as_secs_f64();
    let memory_kib = peak_memory_kib(east.node().pid())?.max(peak_memory_kib(west.node().pid())?);

    // A block gets its stored digest when the room next opens its index, which the audits here would keep open.
    west.stop().await;
    west.start().await;
    audit([&east, &west], "in 1 room").await?;
    let mut audits = Vec::new();
    for _ in 0..AUDIT_ROUNDS {
        audits.push(audit([&east, &west], "in 1 room").await?);
    }
    audits.sort_by(f64::total_cmp);
    let audit_bytes = audits[AUDIT_ROUNDS / 2];
    let oldest = format!("SELECT rowid FROM log WHERE {IS_REPORT} ORDER BY eff LIMIT 1");
    ensure!(store.execute(&format!("DELETE FROM log WHERE rowid = ({oldest})"), [])? == 1);
    let repair_bytes = audit([&east, &west], "after fetching 1 message").await?;
    ensure!(number(&count)? == messages, "the site lacks a message, or has one twice");
    Ok(Figures { return_seconds, memory_mib: f64::from(memory_kib) / 1024.0, audit_bytes, repair_bytes })
}

async fn prepare(ca: &Ca) -> Result<[Site; 2]> {
    let mut sites = [Site::empty("east.lit").await.for_benchmark(), Site::empty("west.lit").await.for_benchmark()];
    let entry = |site: &Site| {
        format!("{{name: {}, domain: rooms.{}, address: '{}'}}", site.name(), site.domain, site.ports.s2s.addr())
    };
    let entries = sites.each_ref().map(entry).join(", ");
    for site in &mut sites {
        let domain = site.domain;
        site.use_certificate(&ca.issue(&[&format!("rooms.{domain}")])?);
        let head = "apiVersion: v1, kind: Secret, metadata: {name: ca}";
        site.write("ca.yaml", &format!("{{{head}, stringData: {{pem: {:?}}}}}", ca.pem()));
        site.declare_accounts(&["alice"]);
        site.declare_room("ops", "federation: {equalSites: true}");
        let spec = format!(
            "domain: rooms.{domain}, homeDomains: [{domain}], transport: {{s2s: {{}}}}, \
             equalSites: {{caSecretRef: {{name: ca, key: pem}}, sites: [{entries}]}}, \
             clients: {{domain: {domain}, requireTls: false, accountsSecretRef: {{name: accounts, key: all}}}}"
        );
        site.write(SERVICE_FILE, &manifest("MucService", "chat", &spec));
    }
    Ok(sites)
}

/// Adds copies of the site's only message until it has `messages`, one for each minute before it.
fn fill(site: &Site, messages: u32) -> Result<()> {
    let sql = format!(
        "WITH RECURSIVE copy (n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM copy WHERE n < ?1 - 1) \
         INSERT INTO log (room, seq, epoch, lane, batch, kind, at, eff, jid, nick, payload) \
         SELECT room, (SELECT max(seq) FROM log) + n, epoch, lane, 0, kind, at - (?1 - n) * 60000, \
         at - (?1 - n) * 60000, jid, nick, payload FROM (SELECT * FROM log WHERE {IS_REPORT}) CROSS JOIN copy"
    );
    let added = Connection::open(site.path("rooms.db"))?.execute(&sql, [messages])?;
    ensure!(u32::try_from(added + 1)? == messages, "the site has not stored its first message");
    Ok(())
}

/// Runs `peer check` on the second site, and returns the bytes that both nodes read for it.
async fn audit(sites: [&Site; 2], expected: &str) -> Result<f64> {
    let before = settle(&sites).await?;
    let report = sites[1].wait_for("peer check east", "✓ archives").await;
    ensure!(report.contains(expected), "{report}");
    Ok(bytes_read(&sites)? - before)
}

/// Waits until the nodes are quiet, and returns the bytes that they have read by then.
async fn settle(sites: &[&Site]) -> Result<f64> {
    let started = Instant::now();
    loop {
        let before = bytes_read(sites)?;
        sleep(POLL_INTERVAL * 3).await;
        let after = bytes_read(sites)?;
        if after - before < QUIET_BYTES {
            return Ok(after);
        }
        ensure!(started.elapsed() < TIMEOUT, "the nodes keep reading");
    }
}

fn bytes_read(sites: &[&Site]) -> Result<f64> {
    let read = |site: &&Site| {
        let counters = std::fs::read_to_string(format!("/proc/{}/io", site.node().pid()))?;
        let bytes = counters.lines().find_map(|line| line.strip_prefix("rchar: "));
        Ok(bytes.context("the process has no count of read bytes")?.parse::<f64>()?)
    };
    sites.iter().map(read).sum()
}
