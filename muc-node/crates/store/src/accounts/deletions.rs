//! The record of recent deletions, which lets a node forget a deleted account without reading all others.
//!
//! Each row names the deletion before it. A gap in that chain shows that a row was pruned.

use super::{Snapshot, Transaction};
use crate::StoreError;
use crate::sql::{Columns, Statement};

type Result<T> = std::result::Result<T, StoreError>;

impl Snapshot<'_> {
    /// Lists the accounts that were deleted after the change counter had the value `version`. Returns `None` if the
    /// record is incomplete, so that the caller must read all accounts.
    pub fn deleted_since(&mut self, version: u64) -> Result<Option<Vec<String>>> {
        let mut expected = self.meta()?.last_deletion;
        let sql = "SELECT id, previous, name FROM account_deletion WHERE id > ?1 ORDER BY id DESC";
        let read = |c: &mut Columns| Ok((c.get::<u64>()?, c.get::<u64>()?, c.get::<String>()?));
        let mut names = Vec::new();
        for (id, previous, name) in self.query(Statement::new(sql, [version.into()]), read)? {
            if id != expected {
                return Ok(None);
            }
            expected = previous;
            names.push(name);
        }
        Ok((expected <= version).then_some(names))
    }
}

impl Transaction<'_> {
    pub(super) fn record_deletion(&mut self, name: &str, id: u64, previous: u64) -> Result<()> {
        let sql = "INSERT INTO account_deletion (id, previous, name) VALUES (?1, ?2, ?3)";
        self.execute(sql, [id.into(), previous.into(), name.into()])
    }

    /// Prunes the record of the deletions up to this value of the change counter.
    pub fn forget_deletions(&mut self, version: u64) -> Result<()> {
        self.execute("DELETE FROM account_deletion WHERE id <= ?1", [version.into()])
    }
}
