//! The summaries of the room logs on SQLite (see [`crate::summary`]).

use crate::migration::Step;

/// It reads no log entry. The tables fill in the background.
pub const STEP: Step = Step::new("add the summaries of the room logs", TABLES);

const TABLES: &str = "
CREATE TABLE IF NOT EXISTS log_total (
    room INTEGER PRIMARY KEY,
    through INTEGER NOT NULL,
    messages INTEGER NOT NULL,
    bytes INTEGER NOT NULL
);
CREATE TABLE IF NOT EXISTS log_tag (
    room INTEGER NOT NULL,
    block INTEGER NOT NULL,
    tag INTEGER NOT NULL,
    first_seq INTEGER NOT NULL,
    last_seq INTEGER NOT NULL,
    PRIMARY KEY (room, block, tag)
) WITHOUT ROWID;
CREATE INDEX IF NOT EXISTS log_tag_lookup ON log_tag (room, tag, last_seq, first_seq);
CREATE INDEX IF NOT EXISTS log_tag_stale ON log_tag (room) WHERE tag = 0;
CREATE TRIGGER IF NOT EXISTS summary_entry_updated AFTER UPDATE ON log
WHEN old.seq <= (SELECT through FROM log_total WHERE room = old.room) BEGIN
    UPDATE log_total SET messages = messages - (old.kind = 1) + (new.kind = 1),
        bytes = bytes - iif(old.kind IN (3, 4, 9), 0, length(old.payload) + 200)
                      + iif(new.kind IN (3, 4, 9), 0, length(new.payload) + 200)
    WHERE room = old.room;
    DELETE FROM log_tag WHERE room = old.room AND block = (old.seq - 1) / 512 AND tag > 0;
    INSERT INTO log_tag SELECT old.room, block, 0, block * 512 + 1, block * 512 + 512
    FROM (SELECT (old.seq - 1) / 512 AS block) WHERE true ON CONFLICT DO NOTHING;
END;
CREATE TRIGGER IF NOT EXISTS summary_entry_deleted AFTER DELETE ON log
WHEN old.seq <= (SELECT through FROM log_total WHERE room = old.room) BEGIN
    UPDATE log_total SET messages = messages - (old.kind = 1),
        bytes = bytes - iif(old.kind IN (3, 4, 9), 0, length(old.payload) + 200)
    WHERE room = old.room;
    DELETE FROM log_tag WHERE room = old.room AND block = (old.seq - 1) / 512 AND tag > 0;
    INSERT INTO log_tag SELECT old.room, block, 0, block * 512 + 1, block * 512 + 512
    FROM (SELECT (old.seq - 1) / 512 AS block) WHERE true ON CONFLICT DO NOTHING;
END;
";

/// Precedes an upsert of the position `?2` in the room `?1`. If that fills a gap in the summarised part, this inserts an
/// empty entry, so that the upsert fires the trigger. A trigger on inserts would slow down every append.
pub const FILL_GAP: &str = "INSERT INTO log (room, seq, epoch, lane, batch, kind, at, eff, nick, payload) \
    SELECT room, ?2, 0, ?3, ?4, 9, 0, 0, '', x'' FROM log_total WHERE room = ?1 AND through >= ?2 \
    ON CONFLICT DO NOTHING";
