//! The manifests of the equal sites, and what the benchmarks read from them.

use anyhow::{Result, ensure};
use rusqlite::{Connection, OpenFlags};
use warren_test_netns::Lan;
use warren_testkit::peers::Ca;
use warren_testkit::site::{SERVICE_FILE, Site, manifest};

use super::company::{NAMES, ROOMS};
use crate::fleet::user::{User, stored_numbers};

#[derive(Clone, Copy)]
pub enum RateLimits {
    Default,
    /// Lets one user fill an archive.
    Raised,
}

pub async fn prepare(name: &str, lan: &Lan, ca: &Ca) -> Result<Site> {
    let mut site = Site::empty(format!("{name}.lit").leak()).await.on_new_host(lan).await.for_benchmark();
    site.use_certificate(&ca.issue(&[&format!("rooms.{name}.lit")])?);
    let head = "apiVersion: v1, kind: Secret, metadata: {name: ca}";
    site.write("ca.yaml", &format!("{{{head}, stringData: {{pem: {:?}}}}}", ca.pem()));
    site.declare_accounts(&["alice"]);
    for room in 0..ROOMS {
        site.declare_room(&format!("room{room}"), "federation: {equalSites: true}");
    }
    declare_service(&site, RateLimits::Default, "");
    Ok(site)
}

/// `clients` holds further entries of `spec.clients`.
pub fn declare_service(site: &Site, limits: RateLimits, clients: &str) {
    let entry = |name| format!("{{name: {name}, domain: rooms.{name}.lit, address: 's2s.{name}.lit:5269'}}");
    let sites = NAMES.map(entry).join(", ");
    let domain = site.domain;
    let (client_limits, limits) = match limits {
        RateLimits::Default => ("", ""),
        RateLimits::Raised => (
            "inputBytesPerSecond: 4000000",
            "messagesPerSecond: 100000, stanzasPerSecond: 100000, bytesPerSecond: 100000000, \
             sentBytesPerSecond: 100000000",
        ),
    };
    let spec = format!(
        "domain: rooms.{domain}, homeDomains: [{domain}], transport: {{s2s: {{}}}}, limits: {{{limits}}}, \
         equalSites: {{caSecretRef: {{name: ca, key: pem}}, sites: [{sites}]}}, clients: {{domain: {domain}, \
         requireTls: false, accountsSecretRef: {{name: accounts, key: all}}, limits: {{{client_limits}}}, {clients}}}"
    );
    site.write(SERVICE_FILE, &manifest("MucService", "chat", &spec));
}

pub fn room(site: &Site, number: usize) -> String {
    site.room(&format!("room{number}"))
}

/// Logs in, and joins every room.
pub async fn enter(site: &Site) -> Result<User> {
    let mut client = site.login("alice").await?;
    for number in 0..ROOMS {
        client.join(&room(site, number), site.name()).await?;
    }
    Ok(User::new(client))
}

/// The number of log lines in which `site` reports a new state of its peerings with `other`.
pub fn peering_changes(site: &Site, other: &Site) -> usize {
    let peer = format!("rooms.{}", other.domain);
    let is_change = |line: &&str| line.contains("peering state changed") || line.contains("peerings changed state");
    site.node().log().lines().filter(is_change).filter(|line| line.contains(&peer)).count()
}

/// Whether the store has at least this many of the users' messages.
pub fn has_messages(site: &Site, count: usize) -> Result<bool> {
    let store = Connection::open_with_flags(site.path("rooms.db"), OpenFlags::SQLITE_OPEN_READ_ONLY)?;
    let count = i64::try_from(count)?;
    let has_rows = |condition: &str| {
        store.query_row(&format!("SELECT count(*) >= ? FROM log {condition}"), [count], |row| row.get::<_, bool>(0))
    };
    // The first query is cheap, so that polling takes little CPU time from the nodes.
    Ok(has_rows("")? && has_rows("WHERE instr(payload, CAST('<body>Report ' AS BLOB)) > 0")?)
}

/// Fails unless the rooms have each of the first `count` messages once.
pub async fn check_archive(site: &Site, count: usize) -> Result<()> {
    for number in 0..ROOMS {
        let room = room(site, number);
        let is_whole = stored_numbers(site, &room).await?.into_iter().eq((number..count).step_by(ROOMS));
        ensure!(is_whole, "{room} lacks a message, or has one twice");
    }
    Ok(())
}
