//! The summaries of the room logs on PostgreSQL (see [`crate::summary`]).
//!
//! An advisory lock keeps the summariser from reading an entry that a concurrent commit changes. Such a commit takes it
//! in shared mode before it looks at the summary. The summariser never waits for it, so there is no deadlock. The rooms
//! share 64 locks, which bounds the use of the server's lock table.

use crate::migration::Step;

/// It reads no log entry. The tables fill in the background.
pub const STEP: Step = Step::new("add the summaries of the room logs", TABLES);

const TABLES: &str = "
CREATE TABLE IF NOT EXISTS log_total (
    room int8 PRIMARY KEY,
    through int8 NOT NULL,
    messages int8 NOT NULL,
    bytes int8 NOT NULL
);
CREATE TABLE IF NOT EXISTS log_tag (
    room int8 NOT NULL,
    block int8 NOT NULL,
    tag int8 NOT NULL,
    first_seq int8 NOT NULL,
    last_seq int8 NOT NULL,
    PRIMARY KEY (block, room, tag)
);
CREATE INDEX IF NOT EXISTS log_tag_lookup ON log_tag (room, tag, last_seq);
CREATE INDEX IF NOT EXISTS log_tag_stale ON log_tag (room) WHERE tag = 0;
DROP FUNCTION IF EXISTS summary_lock, summary_adjust CASCADE;
CREATE FUNCTION summary_lock(locked int8) RETURNS int8 LANGUAGE plpgsql AS $$
BEGIN
    PERFORM pg_advisory_xact_lock_shared(1467118191, (locked % 64)::int4);
    RETURN coalesce((SELECT through FROM log_total WHERE room = locked), 0);
END $$;
CREATE FUNCTION summary_adjust() RETURNS trigger LANGUAGE plpgsql AS $$
DECLARE
    touched record;
    summarised int8;
    changed int8;
BEGIN
    FOR touched IN SELECT room, min(seq) AS oldest FROM old_rows GROUP BY room ORDER BY room LOOP
        summarised := summary_lock(touched.room);
        CONTINUE WHEN summarised < touched.oldest;
        UPDATE log_total SET (messages, bytes) = (
            SELECT messages - count(*) FILTER (WHERE kind = 1),
                bytes - coalesce(sum(length(payload) + 200) FILTER (WHERE kind NOT IN (3, 4, 9)), 0)
            FROM old_rows WHERE old_rows.room = touched.room AND seq <= summarised
        ) WHERE room = touched.room;
        IF TG_OP = 'UPDATE' THEN
            UPDATE log_total SET (messages, bytes) = (
                SELECT messages + count(*) FILTER (WHERE kind = 1),
                    bytes + coalesce(sum(length(payload) + 200) FILTER (WHERE kind NOT IN (3, 4, 9)), 0)
                FROM new_rows WHERE new_rows.room = touched.room AND seq <= summarised
            ) WHERE room = touched.room;
        END IF;
        FOR changed IN SELECT DISTINCT (seq - 1) / 512 FROM old_rows WHERE room = touched.room AND seq <= summarised LOOP
            DELETE FROM log_tag WHERE block = changed AND room = touched.room AND tag + 0 > 0;
            INSERT INTO log_tag VALUES (touched.room, changed, 0, changed * 512 + 1, changed * 512 + 512)
            ON CONFLICT DO NOTHING;
        END LOOP;
    END LOOP;
    RETURN NULL;
END $$;
CREATE TRIGGER summary_entry_updated AFTER UPDATE ON log REFERENCING OLD TABLE AS old_rows NEW TABLE AS new_rows
    EXECUTE FUNCTION summary_adjust();
CREATE TRIGGER summary_entry_deleted AFTER DELETE ON log REFERENCING OLD TABLE AS old_rows
    EXECUTE FUNCTION summary_adjust();
";

/// Precedes the upserts of the positions `$2` in the rooms `$1`, for the lane `$3`. Where one fills a gap in the
/// summarised part, this inserts an empty entry, so that the upsert fires the trigger. A trigger on inserts would slow
/// down every append.
pub const FILL_GAPS: &str = "INSERT INTO log (room, seq, epoch, lane, batch, kind, at, eff, nick, payload) \
    SELECT w.room, w.seq, 0, lane.id, lane.batch, 9, 0, 0, '', '' FROM unnest($1::int8[], $2::int8[]) AS w(room, seq), lane \
    WHERE lane.id = $3 AND w.seq <= summary_lock(w.room) ON CONFLICT DO NOTHING";

/// The summariser's transaction need not be durable.
pub const TRY_LOCK: &str = "SELECT pg_try_advisory_xact_lock(1467118191, (?1::int8 % 64)::int4), \
    set_config('synchronous_commit', 'off', true)";
