//! The last time that the site has trusted. Like accounts, it belongs to no shard, and any node may write it.

use std::time::Duration;

use warren_model::UnixMs;
use warren_model::clock_guard::SiteTime;

use super::{Snapshot, Transaction};
use crate::StoreError;
use crate::sql::{Columns, Field, Statement};

/// The migration step, for both databases.
pub(crate) const TABLE: &str = "CREATE TABLE IF NOT EXISTS site_time \
     (one int8 PRIMARY KEY CHECK (one = 1), trusted int8 NOT NULL, paused_ms int8 NOT NULL)";

impl Snapshot<'_> {
    /// `None` until a node has stored a time.
    pub fn site_time(&mut self) -> Result<Option<SiteTime>, StoreError> {
        let read = |c: &mut Columns| Ok(SiteTime { trusted: c.get()?, paused_for: Duration::from_millis(c.get()?) });
        Ok(self.query(Statement::new("SELECT trusted, paused_ms FROM site_time", []), read)?.pop())
    }
}

impl Transaction<'_> {
    /// Replaces the stored time.
    pub fn set_site_time(&mut self, time: SiteTime) -> Result<(), StoreError> {
        let paused_ms = UnixMs(0).plus(time.paused_for);
        self.execute(
            "INSERT INTO site_time (one, trusted, paused_ms) VALUES (1, ?1, ?2) \
             ON CONFLICT (one) DO UPDATE SET trusted = excluded.trusted, paused_ms = excluded.paused_ms",
            [time.trusted.value(), paused_ms.value()],
        )
    }
}
