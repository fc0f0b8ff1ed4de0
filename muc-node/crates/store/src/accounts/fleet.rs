//! What the site last knew about each peer. Like accounts, it belongs to no shard, and any node may write it.

use warren_model::UnixMs;

use super::{Snapshot, Transaction};
use crate::StoreError;
use crate::sql::{Columns, Field, Statement};

/// The last contact with a peer, and its last report. A time of 0 means never.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PeerStatusRow {
    /// The peer's room domain.
    pub domain: String,
    /// When the peer was last connected.
    pub last_contact: UnixMs,
    /// When the report arrived.
    pub reported_at: UnixMs,
    /// The report as JSON.
    pub report: String,
}

impl Snapshot<'_> {
    /// The rows of all peers, in no particular order.
    pub fn peer_statuses(&mut self) -> Result<Vec<PeerStatusRow>, StoreError> {
        let read = |c: &mut Columns| {
            Ok(PeerStatusRow { domain: c.get()?, last_contact: c.get()?, reported_at: c.get()?, report: c.get()? })
        };
        self.query(Statement::new("SELECT domain, last_contact, reported_at, report FROM peer_status", []), read)
    }
}

impl Transaction<'_> {
    /// Adds or replaces a peer's row.
    pub fn put_peer_status(&mut self, row: &PeerStatusRow) -> Result<(), StoreError> {
        self.execute(
            "INSERT INTO peer_status (domain, last_contact, reported_at, report) VALUES (?1, ?2, ?3, ?4) \
             ON CONFLICT (domain) DO UPDATE \
             SET last_contact = excluded.last_contact, reported_at = excluded.reported_at, report = excluded.report",
            [row.domain.value(), row.last_contact.value(), row.reported_at.value(), row.report.value()],
        )
    }

    /// Sets or deletes a peer's entry in [`crate::Query::PeerProtocols`].
    pub fn set_peer_protocol(&mut self, domain: &str, number: Option<u32>) -> Result<(), StoreError> {
        match number.map(u64::from) {
            Some(number) => self.execute(
                "INSERT INTO peer_protocol (domain, number) VALUES (?1, ?2) \
                 ON CONFLICT (domain) DO UPDATE SET number = excluded.number",
                [domain.into(), number.value()],
            ),
            None => self.execute("DELETE FROM peer_protocol WHERE domain = ?1", [domain.into()]),
        }
    }

    /// Deletes a peer's row, if it has one.
    pub fn delete_peer_status(&mut self, domain: &str) -> Result<(), StoreError> {
        self.execute("DELETE FROM peer_status WHERE domain = ?1", [domain.into()])
    }
}

/// The schema step for [`Transaction::add_link_usage`].
pub(crate) const LINK_USAGE: &str = "CREATE TABLE IF NOT EXISTS link_usage \
    (domain text NOT NULL, day int8 NOT NULL, bytes int8 NOT NULL, PRIMARY KEY (domain, day))";

impl Transaction<'_> {
    /// Adds to the traffic with a peer on the day with this number, and returns that day's total over all nodes.
    pub fn add_link_usage(&mut self, domain: &str, day: u64, bytes: u64) -> Result<u64, StoreError> {
        self.execute(
            "INSERT INTO link_usage (domain, day, bytes) VALUES (?1, ?2, ?3) \
             ON CONFLICT (domain, day) DO UPDATE SET bytes = link_usage.bytes + excluded.bytes",
            [domain.into(), day.value(), bytes.value()],
        )?;
        let statement =
            Statement::new("SELECT bytes FROM link_usage WHERE domain = ?1 AND day = ?2", [domain.into(), day.value()]);
        Ok(self.query(statement, |c: &mut Columns| c.get())?.pop().unwrap_or(bytes))
    }

    /// Deletes the traffic of the days before this one.
    pub fn delete_link_usage(&mut self, before_day: u64) -> Result<(), StoreError> {
        self.execute("DELETE FROM link_usage WHERE day < ?1", [before_day.value()])
    }
}
