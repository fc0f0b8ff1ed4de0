//! The time of the site's last backup.

use warren_model::UnixMs;

use super::{Snapshot, Transaction};
use crate::StoreError;
use crate::sql::{Columns, Field, Statement};

/// The migration step, for both databases. Backup scripts update `finished_at` with SQL, so its name and unit are part of
/// Warren's interface.
pub(crate) const TABLE: &str = "
CREATE TABLE IF NOT EXISTS backup (one int8 PRIMARY KEY CHECK (one = 1), expected_since int8, finished_at int8);
INSERT INTO backup (one) VALUES (1) ON CONFLICT DO NOTHING;
";

/// The times that determine whether a backup is overdue.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct BackupTimes {
    /// When the site was first configured to expect backups.
    pub expected_since: Option<UnixMs>,
    /// When the last successful backup ended.
    pub finished_at: Option<UnixMs>,
}

impl Snapshot<'_> {
    /// Both times are `None` in a new store.
    pub fn backup_times(&mut self) -> Result<BackupTimes, StoreError> {
        let read = |c: &mut Columns| Ok(BackupTimes { expected_since: c.get()?, finished_at: c.get()? });
        let select = Statement::new("SELECT expected_since, finished_at FROM backup", []);
        Ok(self.query(select, read)?.pop().unwrap_or_default())
    }
}

impl Transaction<'_> {
    /// Sets [`BackupTimes::expected_since`], unless it is set.
    pub fn expect_backups(&mut self, now: UnixMs) -> Result<(), StoreError> {
        self.execute("UPDATE backup SET expected_since = ?1 WHERE expected_since IS NULL", [now.value()])
    }

    /// Sets [`BackupTimes::finished_at`].
    pub fn record_backup(&mut self, now: UnixMs) -> Result<(), StoreError> {
        self.execute("UPDATE backup SET finished_at = ?1", [now.value()])
    }
}
