//! The phones that equal sites share. Each row has the value of the change counter at its last change.

use warren_model::phone::{Phone, Phones};

use super::{Snapshot, Transaction};
use crate::StoreError;
use crate::sql::{Columns, Corrupt, Field, Statement};

type Result<T> = std::result::Result<T, StoreError>;

/// The migration step, for both databases.
pub(crate) const TABLE: &str = "
CREATE TABLE IF NOT EXISTS shared_phone (hash text PRIMARY KEY, version int8 NOT NULL, body text NOT NULL);
CREATE INDEX IF NOT EXISTS shared_phone_by_version ON shared_phone (version);";

fn read(c: &mut Columns) -> std::result::Result<(String, String), Corrupt> {
    Ok((c.get()?, c.get()?))
}

fn parse(rows: Vec<(String, String)>) -> Result<Phones> {
    let phone = |(hash, body): (String, String)| match serde_json::from_str(&body) {
        Ok(phone) => Ok((hash, phone)),
        Err(error) => Err(StoreError::Corrupt(format!("the shared phone {hash}: {error}"))),
    };
    rows.into_iter().map(phone).collect()
}

impl Snapshot<'_> {
    /// The phones that have changed after the counter had the value `version`.
    pub fn phones_since(&mut self, version: u64) -> Result<Phones> {
        let statement = Statement::new("SELECT hash, body FROM shared_phone WHERE version > ?1", [version.into()]);
        parse(self.query(statement, read)?)
    }

    /// The phones with one of these keys.
    pub fn phones(&mut self, hashes: &[String]) -> Result<Phones> {
        parse(self.query_in("SELECT hash, body FROM shared_phone WHERE hash", &[], hashes, read)?)
    }
}

impl Transaction<'_> {
    /// Creates or replaces a phone.
    pub fn put_phone(&mut self, hash: &str, phone: &Phone) -> Result<()> {
        let version = self.next_id();
        let body = serde_json::json!(phone).to_string();
        self.execute(
            "INSERT INTO shared_phone (hash, version, body) VALUES (?1, ?2, ?3) \
             ON CONFLICT (hash) DO UPDATE SET version = excluded.version, body = excluded.body",
            [hash.into(), version.into(), body.value()],
        )
    }
}
