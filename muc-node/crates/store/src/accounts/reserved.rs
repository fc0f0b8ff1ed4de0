//! The names of deleted accounts, which no new account may have. The caller hashes them, so an erasure need not visit them.

use warren_model::UnixMs;

use super::{Snapshot, Transaction};
use crate::StoreError;
use crate::sql::{Columns, Field, Statement};

/// The migration step, for both databases.
pub(crate) const TABLE: &str =
    "CREATE TABLE IF NOT EXISTS reserved_name (hash text PRIMARY KEY, checked_at int8 NOT NULL)";

impl Snapshot<'_> {
    /// The time that [`Transaction::reserve_name`] has stored, or `None` if the name is not reserved.
    pub fn reserved_name(&mut self, hash: &str) -> Result<Option<UnixMs>, StoreError> {
        let statement = Statement::new("SELECT checked_at FROM reserved_name WHERE hash = ?1", [hash.into()]);
        Ok(self.query(statement, Columns::get)?.pop())
    }
}

impl Transaction<'_> {
    /// Reserves a name. `checked_at` is when an attempt to release it last visited the rooms, or 0.
    pub fn reserve_name(&mut self, hash: &str, checked_at: UnixMs) -> Result<(), StoreError> {
        let sql = "INSERT INTO reserved_name (hash, checked_at) VALUES (?1, ?2) \
                   ON CONFLICT (hash) DO UPDATE SET checked_at = excluded.checked_at";
        self.execute(sql, [hash.into(), checked_at.value()])
    }

    /// Reverses [`Self::reserve_name`].
    pub fn release_name(&mut self, hash: &str) -> Result<(), StoreError> {
        self.execute("DELETE FROM reserved_name WHERE hash = ?1", [hash.into()])
    }
}
