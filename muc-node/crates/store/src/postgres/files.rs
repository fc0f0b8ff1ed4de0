//! The file tables on PostgreSQL.

use super::PostgresAccounts;
use super::session::Call;
use crate::StoreError;
use crate::files::Connection;

/// The migration step. Most files are compressed already, so `EXTERNAL` spares the server the attempt. The key
/// avoids `gen_random_uuid`, which needs version 13.
///
/// Only deletions trigger a vacuum of the data. A vacuum after inserts would write each page again for its hint bits,
/// and commits would stall while the next checkpoint syncs those pages.
pub const TABLES: &str = r#"
CREATE TABLE IF NOT EXISTS file_key (one bool PRIMARY KEY CHECK (one), secret bytea NOT NULL);
INSERT INTO file_key VALUES (true, sha256(convert_to(concat(random(), random(), random(), clock_timestamp()), 'UTF8')))
    ON CONFLICT DO NOTHING;
CREATE TABLE IF NOT EXISTS file (
    id text COLLATE "C" PRIMARY KEY,
    owner text COLLATE "C" NOT NULL,
    source text COLLATE "C",
    room int8,
    seq int8,
    state int2 NOT NULL,
    ended bool NOT NULL DEFAULT false,
    expires_at int8,
    manifest text
);
CREATE INDEX IF NOT EXISTS file_message ON file (room, seq);
CREATE INDEX IF NOT EXISTS file_uploader ON file (owner, id) WHERE source IS NULL;
CREATE INDEX IF NOT EXISTS file_incomplete ON file (room, seq, id) WHERE state IN (3, 4, 6) AND NOT ended;
CREATE INDEX IF NOT EXISTS file_expiry ON file (expires_at) WHERE seq IS NULL OR state < 2;
CREATE INDEX IF NOT EXISTS file_ended ON file (id) WHERE ended;
CREATE TABLE IF NOT EXISTS file_variant (
    file text COLLATE "C" NOT NULL,
    variant int2 NOT NULL,
    owner text COLLATE "C" NOT NULL,
    size int8 NOT NULL,
    charged int8 NOT NULL,
    received int8 NOT NULL DEFAULT 0,
    checkpoint bytea,
    PRIMARY KEY (file, variant)
);
CREATE TABLE IF NOT EXISTS file_chunk (
    file text COLLATE "C" NOT NULL,
    variant int2 NOT NULL,
    start int8 NOT NULL,
    data bytea NOT NULL,
    PRIMARY KEY (file, variant, start)
);
ALTER TABLE file_chunk ALTER data SET STORAGE EXTERNAL, ALTER data SET STATISTICS 0;
DO $$ BEGIN
    IF current_setting('server_version_num')::int4 >= 130000 THEN
        ALTER TABLE file_chunk SET (toast.autovacuum_vacuum_insert_threshold = -1);
    END IF;
END $$;
CREATE TABLE IF NOT EXISTS file_usage (owner text COLLATE "C" PRIMARY KEY, bytes int8 NOT NULL, files int8 NOT NULL);
INSERT INTO file_usage VALUES ('', 0, 0) ON CONFLICT DO NOTHING;
DROP FUNCTION IF EXISTS file_charge, file_release, file_end CASCADE;
CREATE FUNCTION file_charge() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
    INSERT INTO file_usage VALUES (new.owner, 0, 0) ON CONFLICT DO NOTHING;
    UPDATE file_usage SET bytes = bytes + new.charged, files = files + (new.variant = 2)::int4
    WHERE owner IN ('', new.owner);
    RETURN NULL;
END $$;
CREATE FUNCTION file_release() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
    UPDATE file_usage SET bytes = bytes - old.charged, files = files - (old.variant = 2)::int4
    WHERE owner IN ('', old.owner);
    DELETE FROM file_usage WHERE owner = old.owner AND bytes = 0;
    RETURN NULL;
END $$;
CREATE FUNCTION file_end() RETURNS trigger LANGUAGE plpgsql AS $$
DECLARE
    touched record;
BEGIN
    FOR touched IN SELECT room, array_agg(seq) AS positions FROM old_rows GROUP BY room LOOP
        UPDATE file SET ended = true WHERE room = touched.room AND seq = ANY (touched.positions) AND NOT ended;
    END LOOP;
    RETURN NULL;
END $$;
CREATE TRIGGER file_charged AFTER INSERT ON file_variant FOR EACH ROW EXECUTE FUNCTION file_charge();
CREATE TRIGGER file_released AFTER DELETE ON file_variant FOR EACH ROW EXECUTE FUNCTION file_release();
CREATE TRIGGER file_message_updated AFTER UPDATE ON log REFERENCING OLD TABLE AS old_rows EXECUTE FUNCTION file_end();
CREATE TRIGGER file_message_deleted AFTER DELETE ON log REFERENCING OLD TABLE AS old_rows EXECUTE FUNCTION file_end();
"#;

impl Connection for PostgresAccounts {
    fn begin_file_write(&mut self) -> Result<(), StoreError> {
        self.begin(&[Call::plain("BEGIN")])
    }
}
