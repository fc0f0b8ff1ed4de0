//! What each party has written into a store that is filling up. Like accounts, it belongs to no shard.

use std::collections::BTreeMap;

use super::{Snapshot, Transaction};
use crate::StoreError;
use crate::sql::{Columns, Statement};

impl Snapshot<'_> {
    /// The used bytes of each share, by its name.
    pub fn shares(&mut self) -> Result<BTreeMap<Box<str>, u64>, StoreError> {
        let read = |c: &mut Columns| Ok((c.get::<String>()?.into(), c.get()?));
        Ok(self.query(Statement::new("SELECT name, bytes FROM store_share", []), read)?.into_iter().collect())
    }
}

impl Transaction<'_> {
    /// Raises the used bytes of a share. A higher number from another node stays.
    pub fn raise_share(&mut self, name: &str, bytes: u64) -> Result<(), StoreError> {
        let sql = "INSERT INTO store_share (name, bytes) VALUES (?1, ?2) \
                   ON CONFLICT (name) DO UPDATE SET bytes = excluded.bytes WHERE store_share.bytes < excluded.bytes";
        self.execute(sql, [name.into(), bytes.into()])
    }

    /// Renews all shares.
    pub fn clear_shares(&mut self) -> Result<(), StoreError> {
        self.execute("DELETE FROM store_share", [])
    }
}
