//! The file tables on SQLite.

use super::SqliteAccounts;
use crate::StoreError;
use crate::accounts::Connection as _;
use crate::files::Connection;
use crate::sql::read::plain;

/// The migration step.
pub const TABLES: &str = "
CREATE TABLE IF NOT EXISTS file_key (one INTEGER PRIMARY KEY CHECK (one), secret BLOB NOT NULL);
INSERT INTO file_key VALUES (true, randomblob(32)) ON CONFLICT DO NOTHING;
CREATE TABLE IF NOT EXISTS file (
    id TEXT PRIMARY KEY,
    owner TEXT NOT NULL,
    source TEXT,
    room INTEGER,
    seq INTEGER,
    state INTEGER NOT NULL,
    ended INTEGER NOT NULL DEFAULT 0,
    expires_at INTEGER,
    manifest TEXT
);
CREATE INDEX IF NOT EXISTS file_message ON file (room, seq);
CREATE INDEX IF NOT EXISTS file_uploader ON file (owner, id) WHERE source IS NULL;
CREATE INDEX IF NOT EXISTS file_incomplete ON file (room, seq, id) WHERE state IN (3, 4, 6) AND NOT ended;
CREATE INDEX IF NOT EXISTS file_expiry ON file (expires_at) WHERE seq IS NULL OR state < 2;
CREATE INDEX IF NOT EXISTS file_ended ON file (id) WHERE ended;
CREATE TABLE IF NOT EXISTS file_variant (
    file TEXT NOT NULL,
    variant INTEGER NOT NULL,
    owner TEXT NOT NULL,
    size INTEGER NOT NULL,
    charged INTEGER NOT NULL,
    received INTEGER NOT NULL DEFAULT 0,
    checkpoint BLOB,
    PRIMARY KEY (file, variant)
) WITHOUT ROWID;
CREATE TABLE IF NOT EXISTS file_chunk (
    file TEXT NOT NULL,
    variant INTEGER NOT NULL,
    start INTEGER NOT NULL,
    data BLOB NOT NULL,
    PRIMARY KEY (file, variant, start)
);
CREATE TABLE IF NOT EXISTS file_usage (
    owner TEXT PRIMARY KEY,
    bytes INTEGER NOT NULL,
    files INTEGER NOT NULL
) WITHOUT ROWID;
INSERT INTO file_usage VALUES ('', 0, 0) ON CONFLICT DO NOTHING;
CREATE TRIGGER IF NOT EXISTS file_charged AFTER INSERT ON file_variant BEGIN
    INSERT INTO file_usage VALUES (new.owner, 0, 0) ON CONFLICT DO NOTHING;
    UPDATE file_usage SET bytes = bytes + new.charged, files = files + (new.variant = 2) WHERE owner IN ('', new.owner);
END;
CREATE TRIGGER IF NOT EXISTS file_released AFTER DELETE ON file_variant BEGIN
    UPDATE file_usage SET bytes = bytes - old.charged, files = files - (old.variant = 2) WHERE owner IN ('', old.owner);
    DELETE FROM file_usage WHERE owner = old.owner AND bytes = 0;
END;
CREATE TRIGGER IF NOT EXISTS file_message_updated AFTER UPDATE ON log BEGIN
    UPDATE file SET ended = true WHERE room = old.room AND seq = old.seq;
END;
CREATE TRIGGER IF NOT EXISTS file_message_deleted AFTER DELETE ON log BEGIN
    UPDATE file SET ended = true WHERE room = old.room AND seq = old.seq;
END;
";

impl Connection for SqliteAccounts {
    fn begin_file_write(&mut self) -> Result<(), StoreError> {
        // The threshold is far below that of the rooms' writer, which therefore never has to copy much file data. A
        // checkpoint runs after the commit, without the write lock.
        self.run(plain("PRAGMA wal_autocheckpoint = 250"))?;
        self.begin_write()
    }
}
