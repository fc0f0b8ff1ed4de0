//! The connection of an [`crate::accounts::AccountStore`] to SQLite.
//!
//! SQLite has one write lock, which the rooms' group commit also needs. An account transaction therefore does not sync
//! the disk while it holds the lock. It commits with `synchronous=NORMAL`, and syncs the write-ahead log afterwards.

use std::fs::File;
use std::path::PathBuf;
use std::time::Duration;

use rusqlite::config::DbConfig;
use rusqlite::{Connection, OpenFlags};

use super::{Options, avoid_temporary_files, limit_log_size, statement};
use crate::sql::{Columns, Database, Statement};
use crate::{StoreError, accounts};

/// The wait between two attempts to get the write lock. SQLite's own backoff grows to 100 ms, and would miss the short
/// gaps between the group commits of a busy node.
const LOCK_RETRY_INTERVAL: Duration = Duration::from_millis(1);
const MAX_LOCK_ATTEMPTS: i32 = 5000;

/// The migration step that adds the account tables.
pub const TABLES: &str = "
CREATE TABLE IF NOT EXISTS account_meta (
    one INTEGER PRIMARY KEY CHECK (one),
    version INTEGER NOT NULL,
    last_deletion INTEGER NOT NULL,
    site_key BLOB
);
INSERT INTO account_meta VALUES (true, 0, 0, NULL) ON CONFLICT DO NOTHING;
CREATE TABLE IF NOT EXISTS account (
    name TEXT PRIMARY KEY,
    kind INTEGER NOT NULL,
    disabled INTEGER NOT NULL,
    group_names TEXT NOT NULL,
    salt BLOB NOT NULL,
    iterations INTEGER NOT NULL,
    display_name TEXT,
    issuer TEXT,
    subject TEXT,
    room TEXT,
    link INTEGER,
    created_at INTEGER NOT NULL,
    valid_until INTEGER,
    refresh_at INTEGER,
    refresh_token BLOB,
    version INTEGER NOT NULL,
    UNIQUE (issuer, subject)
);
CREATE INDEX IF NOT EXISTS account_version ON account (version);
CREATE INDEX IF NOT EXISTS account_kind ON account (kind, link);
CREATE INDEX IF NOT EXISTS account_refresh ON account (refresh_at);
CREATE TABLE IF NOT EXISTS account_credential (
    id INTEGER PRIMARY KEY,
    account TEXT NOT NULL,
    kind INTEGER NOT NULL,
    label TEXT NOT NULL,
    token_hash BLOB UNIQUE,
    scram_keys BLOB NOT NULL,
    created_at INTEGER NOT NULL,
    expires_at INTEGER,
    last_used_at INTEGER
);
CREATE INDEX IF NOT EXISTS account_credential_account ON account_credential (account, id);
CREATE INDEX IF NOT EXISTS account_credential_expiry ON account_credential (expires_at);
CREATE TABLE IF NOT EXISTS account_item (
    account TEXT NOT NULL,
    collection TEXT NOT NULL,
    id TEXT NOT NULL,
    payload BLOB NOT NULL,
    PRIMARY KEY (account, collection, id)
);
CREATE TABLE IF NOT EXISTS account_inbox (
    account TEXT NOT NULL,
    topic BLOB NOT NULL,
    id INTEGER NOT NULL,
    invitation INTEGER NOT NULL,
    expires_at INTEGER NOT NULL,
    stanza BLOB NOT NULL,
    PRIMARY KEY (account, topic)
);
CREATE INDEX IF NOT EXISTS account_inbox_expiry ON account_inbox (expires_at);
CREATE TABLE IF NOT EXISTS guest_link (
    id INTEGER PRIMARY KEY,
    token_hash BLOB NOT NULL UNIQUE,
    room TEXT NOT NULL,
    created_at INTEGER NOT NULL,
    expires_at INTEGER NOT NULL,
    max_uses INTEGER NOT NULL,
    uses INTEGER NOT NULL
);
CREATE INDEX IF NOT EXISTS affiliation_jid ON affiliation (jid) WHERE NOT managed;
";

/// The migration step that ties links and messages to rooms, and records deletions and the networks of logins.
pub const REFERENCES: &str = "
ALTER TABLE guest_link ADD COLUMN room_id INTEGER;
ALTER TABLE guest_link ADD COLUMN declared INTEGER NOT NULL DEFAULT 0;
ALTER TABLE account_inbox ADD COLUMN room_id INTEGER;
CREATE TABLE IF NOT EXISTS account_deletion (
    id INTEGER PRIMARY KEY,
    previous INTEGER NOT NULL,
    name TEXT NOT NULL
);
CREATE TABLE IF NOT EXISTS account_network (
    account TEXT NOT NULL,
    network BLOB NOT NULL,
    expires_at INTEGER NOT NULL,
    PRIMARY KEY (account, network)
);
CREATE INDEX IF NOT EXISTS account_network_network ON account_network (network, expires_at);
CREATE INDEX IF NOT EXISTS account_network_expiry ON account_network (expires_at);
";

/// The migration step that adds the keys of pairing.
pub const PAIRING: &str = "
ALTER TABLE object ADD COLUMN peer_key TEXT;
ALTER TABLE object ADD COLUMN peer_key_uid TEXT;
CREATE TABLE IF NOT EXISTS pairing_key (id INTEGER PRIMARY KEY, seed BLOB NOT NULL);
CREATE TABLE IF NOT EXISTS used_code (code TEXT PRIMARY KEY) WITHOUT ROWID;
";

/// The migration step that adds the Web Push subscription of a browser session.
pub const SUBSCRIPTIONS: &str = "
ALTER TABLE account_credential ADD COLUMN push_endpoint TEXT;
ALTER TABLE account_credential ADD COLUMN push_keys BLOB;
CREATE UNIQUE INDEX IF NOT EXISTS account_credential_push ON account_credential (push_endpoint);
";

pub struct SqliteAccounts {
    path: PathBuf,
    options: Options,
    conn: Option<Connection>,
}

impl SqliteAccounts {
    pub fn new(path: PathBuf, options: Options) -> Self {
        Self { path, options, conn: None }
    }

    fn conn(&mut self) -> Result<&mut Connection, StoreError> {
        let conn = match self.conn.take() {
            Some(conn) => conn,
            None => self.connect()?,
        };
        Ok(self.conn.insert(conn))
    }

    fn connect(&self) -> Result<Connection, StoreError> {
        let flags = OpenFlags::SQLITE_OPEN_READ_WRITE | OpenFlags::SQLITE_OPEN_NO_MUTEX;
        let mut conn = Connection::open_with_flags(&self.path, flags)
            .map_err(|e| StoreError::Unreadable { path: self.path.clone(), why: e.to_string() })?;
        conn.busy_handler(Some(|attempts| {
            #[expect(clippy::disallowed_methods, reason = "SQLite expects its busy handler to block")]
            std::thread::sleep(LOCK_RETRY_INTERVAL);
            attempts < MAX_LOCK_ATTEMPTS
        }))?;
        conn.set_prepared_statement_cache_capacity(64);
        // SQLite would otherwise prepare a cached statement again whenever a parameter might change its plan.
        conn.set_db_config(DbConfig::SQLITE_DBCONFIG_ENABLE_QPSG, true)?;
        conn.pragma_update(None, "synchronous", "NORMAL")?;
        // The threshold is above that of the rooms' writer, which therefore does the checkpoints unless it is idle.
        conn.pragma_update(None, "wal_autocheckpoint", 5000)?;
        limit_log_size(&conn)?;
        if let Some(pages) = self.options.max_pages {
            conn.query_row(&format!("PRAGMA max_page_count = {pages}"), [], |_| Ok(()))?;
        }
        avoid_temporary_files(&conn)?;
        Ok(conn)
    }

    /// Closing a descriptor releases the process's POSIX locks on that file. SQLite holds none on the write-ahead log.
    fn sync_log(&self) -> std::io::Result<()> {
        let mut log = self.path.canonicalize()?.into_os_string();
        log.push("-wal");
        File::open(log)?.sync_data()
    }
}

impl accounts::Connection for SqliteAccounts {
    fn begin_read(&mut self) -> Result<(), StoreError> {
        Ok(statement(self.conn()?, "BEGIN")?)
    }

    fn begin_write(&mut self) -> Result<(), StoreError> {
        Ok(statement(self.conn()?, "BEGIN IMMEDIATE")?)
    }

    fn begin_concurrent_write(&mut self) -> Result<(), StoreError> {
        self.begin_write()
    }

    fn is_shared(&self) -> bool {
        false
    }

    fn run(&mut self, statement: Statement<'_>) -> Result<Vec<Columns>, StoreError> {
        Ok(self.conn()?.select(vec![statement])?.pop().unwrap_or_default())
    }

    fn commit(&mut self, changed: bool) -> Result<(), StoreError> {
        statement(self.conn()?, "COMMIT")?;
        if changed {
            self.sync_log().map_err(|error| StoreError::Failed(format!("cannot sync the write-ahead log: {error}")))?;
        }
        Ok(())
    }

    fn declared_room(&self) -> &'static str {
        <Connection as Database>::DECLARED_ROOM
    }

    fn roll_back(&mut self) {
        self.conn.take_if(|conn| !conn.is_autocommit() && statement(conn, "ROLLBACK").is_err());
    }
}
