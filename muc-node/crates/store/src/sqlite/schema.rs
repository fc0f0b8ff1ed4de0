//! The SQLite schema and its migrations.

use std::path::Path;

use rusqlite::types::Type;
use rusqlite::{Connection, ErrorCode, OptionalExtension};

use super::read::run_all;
use crate::StoreError;
use crate::migration::{self, Progress, Step, expire_hidden_texts, legacy_rooms};
use crate::sql::{Corrupt, Schema};

/// The `application_id` that identifies a Warren store: "Wrrn" in ASCII.
const APPLICATION_ID: i32 = 0x5772_726e;

/// The version of the mapping from rooms to shards (`Shard::of`).
pub const SHARD_SCHEME: u32 = 1;

/// The schema of release 0.5.0, which read-only commands can open without migrating it.
const LAST_RELEASE_SCHEMA: u32 = 33;

/// Step `n` migrates schema `n` to schema `n + 1`. This list is append-only.
const STEPS: &[Step] = &[
    Step::new("create the tables", INITIAL_TABLES),
    Step::new("add forwarded stanza numbers", ROUTED),
    Step::new("key forwarded stanza numbers by room", ROUTED_BY_ROOM),
    Step::new("index the message ids of peers", FOREIGN_IDS),
    Step::new("add reserved nicknames", RESERVED_NICK),
    Step::new("add notification preferences", NOTIFY),
    Step::new("add room vCards", VCARD),
    Step::new("index declarations by room address", DECLARED_ROOM),
    Step::new("add undelivered positions", UNDELIVERED),
    Step::new("add peer maintenance windows", AWAY),
    migration::RECORD_DEFAULTS,
    Step::new("record which messages have short ids", LEGACY_ROOMS),
    Step::new("add tombstones of destroyed rooms", TOMBSTONES),
    Step::new("add the last nicknames of members", LAST_NICK),
    Step::new("mark affiliations whose addresses may have been folded", LEGACY_JID),
    Step::new("add service-wide bans", SERVICE_BANS),
    Step::new("add room records", ROOM_RECORDS),
    Step::new("add accounts", super::accounts::TABLES),
    Step::new("record the messages that peers have missed", PEER_GAPS),
    Step::new("record the rejections by the login provider", ACCOUNT_REJECTIONS),
    Step::new("tie guest links and waiting messages to rooms", super::accounts::REFERENCES),
    // `REBUILD` drops what this step and the marking below have created.
    Step::new("add the search index", ""),
    Step::new("add the keys of paired sites", super::accounts::PAIRING),
    Step::new("add files", super::files::TABLES),
    Step::new("record the last trusted time", crate::accounts::clock::TABLE),
    Step::new("mark the search index as outdated", ""),
    Step::new("record the time of the last backup", crate::accounts::backup::TABLE),
    Step::new("add the status of peers", PEER_STATUS),
    Step::new(
        "keep pairings apart from their objects",
        "CREATE TABLE IF NOT EXISTS pairing_state (id INTEGER PRIMARY KEY, body BLOB NOT NULL)",
    ),
    Step::new("add recoveries", crate::sql::site_recovery::TABLE),
    Step::new("add the people of a fleet", PEOPLE),
    Step::new("add push subscriptions", super::accounts::SUBSCRIPTIONS),
    Step::new("count the daily traffic of links", crate::accounts::fleet::LINK_USAGE),
    // A node refuses any newer schema, and the lock keeps two nodes apart.
    Step::protocol(1, ""),
    migration::FORGET_DEFAULTS,
    Step::new("add the protocol numbers of peers", crate::sql::peer_protocol::TABLE),
    expire_hidden_texts!(
        "instr(payload, x'69726574726163746564') > 0 AND instr(payload, x'67636f6e74656e7440') = 0",
        "x''"
    ),
    Step::new("reserve the names of deleted accounts", crate::accounts::reserved::TABLE),
    Step::new("index all affiliations by user", crate::accounts::memberships::INDEX),
    Step::new("reserve the addresses of private rooms", crate::sql::tombstone::reservation!("ADD COLUMN", "INTEGER")),
    migration::STORE_SHARES,
    Step::new("add the phones that equal sites share", crate::accounts::phones::TABLE),
    migration::COMPLETE_VALUES,
    super::search::REBUILD,
    super::amendments::STEP,
    super::archive::STEP,
    crate::digests::SQLITE_STEP,
    crate::sql::tombstone::remains!("ADD COLUMN", "INTEGER", "BLOB", "instr(body, x'6c64657374726f7965645f6174') > 0"),
];

/// Returns the schema version after all `STEPS`.
pub fn latest_schema() -> u32 {
    u32::try_from(STEPS.len()).unwrap_or(u32::MAX)
}

// The key of each per-room table starts with the room, so that destroying a room finds its rows by index. `log` is an
// ordinary rowid table, because storing its 400-byte rows in the primary key index (`WITHOUT ROWID`) costs three times
// the CPU.
const INITIAL_TABLES: &str = "
CREATE TABLE meta (
    one INTEGER PRIMARY KEY CHECK (one = 1),
    schema INTEGER NOT NULL,
    shard_scheme INTEGER NOT NULL,
    epoch INTEGER NOT NULL,
    last_lane INTEGER NOT NULL,
    questions INTEGER NOT NULL
);
CREATE TABLE lane (
    id INTEGER PRIMARY KEY,
    incarnation TEXT NOT NULL,
    epoch INTEGER NOT NULL,
    batch INTEGER NOT NULL,
    open INTEGER NOT NULL
);
CREATE TABLE batch (
    lane INTEGER NOT NULL REFERENCES lane (id),
    batch INTEGER NOT NULL,
    touched TEXT NOT NULL,
    PRIMARY KEY (lane, batch)
) WITHOUT ROWID;
CREATE TABLE watermark (
    lane INTEGER NOT NULL REFERENCES lane (id),
    local TEXT NOT NULL,
    remote TEXT NOT NULL,
    batch INTEGER NOT NULL,
    PRIMARY KEY (lane, local, remote)
) WITHOUT ROWID;
CREATE TABLE object (
    kind INTEGER NOT NULL,
    namespace TEXT NOT NULL,
    name TEXT NOT NULL,
    uid TEXT NOT NULL,
    generation INTEGER NOT NULL,
    digest TEXT NOT NULL,
    body TEXT NOT NULL,
    PRIMARY KEY (kind, namespace, name)
);
CREATE TABLE room (
    id INTEGER PRIMARY KEY,
    shard INTEGER NOT NULL,
    domain TEXT NOT NULL,
    localpart TEXT NOT NULL,
    birth TEXT NOT NULL,
    secret BLOB NOT NULL,
    object_uid TEXT NOT NULL,
    generation INTEGER NOT NULL,
    config BLOB NOT NULL,
    subject_seq INTEGER NOT NULL,
    low INTEGER NOT NULL,
    head INTEGER NOT NULL,
    UNIQUE (domain, localpart)
);
CREATE TABLE occupant (
    room INTEGER NOT NULL REFERENCES room (id) ON DELETE CASCADE,
    jid TEXT NOT NULL,
    nick TEXT NOT NULL,
    domain TEXT NOT NULL,
    role INTEGER NOT NULL,
    peering TEXT,
    peer_nick TEXT,
    peer_affiliation INTEGER NOT NULL,
    join_seq INTEGER NOT NULL,
    seq INTEGER NOT NULL,
    presence BLOB NOT NULL,
    PRIMARY KEY (room, jid, nick)
);
CREATE INDEX occupant_domain ON occupant (domain, room);
CREATE TABLE affiliation (
    room INTEGER NOT NULL REFERENCES room (id) ON DELETE CASCADE,
    jid TEXT NOT NULL,
    value INTEGER NOT NULL,
    reason TEXT,
    managed INTEGER NOT NULL,
    PRIMARY KEY (room, jid)
);
CREATE TABLE peering (
    room INTEGER NOT NULL REFERENCES room (id) ON DELETE CASCADE,
    peer TEXT NOT NULL,
    direction INTEGER NOT NULL,
    flavour INTEGER NOT NULL,
    state INTEGER NOT NULL,
    peer_session TEXT,
    rx_last TEXT,
    tx_acked INTEGER NOT NULL,
    since INTEGER NOT NULL,
    PRIMARY KEY (room, peer)
);
CREATE TABLE log (
    room INTEGER NOT NULL REFERENCES room (id) ON DELETE CASCADE,
    seq INTEGER NOT NULL,
    epoch INTEGER NOT NULL,
    lane INTEGER NOT NULL,
    batch INTEGER NOT NULL,
    kind INTEGER NOT NULL,
    at INTEGER NOT NULL,
    eff INTEGER NOT NULL,
    jid TEXT,
    nick TEXT NOT NULL,
    ingress TEXT,
    id TEXT,
    payload BLOB NOT NULL,
    PRIMARY KEY (room, seq)
);
CREATE TABLE fmuc_key (
    room INTEGER NOT NULL REFERENCES room (id) ON DELETE CASCADE,
    origin TEXT NOT NULL,
    id TEXT NOT NULL,
    digest INTEGER NOT NULL,
    seq INTEGER NOT NULL,
    at INTEGER NOT NULL,
    PRIMARY KEY (room, origin, id, digest)
);
CREATE INDEX fmuc_key_seq ON fmuc_key (room, seq);
";

const TOMBSTONES: &str = "
CREATE TABLE IF NOT EXISTS tombstone (
    jid TEXT PRIMARY KEY,
    shard INTEGER NOT NULL,
    destroyed_at INTEGER NOT NULL,
    alternate TEXT,
    owner_hash INTEGER
);
CREATE INDEX IF NOT EXISTS tombstone_shard ON tombstone (shard);
";

const SERVICE_BANS: &str = "CREATE TABLE IF NOT EXISTS service_ban (jid TEXT PRIMARY KEY, reason TEXT);";

const ROOM_RECORDS: &str = "
CREATE TABLE IF NOT EXISTS room_record (
    room INTEGER NOT NULL REFERENCES room (id) ON DELETE CASCADE,
    key TEXT NOT NULL,
    body BLOB NOT NULL,
    PRIMARY KEY (room, key)
) WITHOUT ROWID;
";

const ROUTED: &str = "
CREATE TABLE routed (
    shard INTEGER NOT NULL,
    source TEXT NOT NULL,
    n INTEGER NOT NULL,
    PRIMARY KEY (shard, source)
) WITHOUT ROWID;
";

// The `routed` table holds the sequence numbers of stanzas that nodes forward to each other, to detect duplicates. This
// step recreates it with the room as its key instead of the shard. Dropping the old table is safe, because no release
// wrote to it.
const ROUTED_BY_ROOM: &str = "
DROP TABLE routed;
CREATE TABLE routed (
    room INTEGER NOT NULL REFERENCES room (id) ON DELETE CASCADE,
    source TEXT NOT NULL,
    n INTEGER NOT NULL,
    PRIMARY KEY (room, source)
) WITHOUT ROWID;
";

// Finds an archived message by the id that another site gave it.
const FOREIGN_IDS: &str = "
CREATE INDEX IF NOT EXISTS log_id ON log (room, id) WHERE id IS NOT NULL;
";
const RESERVED_NICK: &str = "ALTER TABLE affiliation ADD COLUMN nick TEXT;";
const LAST_NICK: &str = "ALTER TABLE affiliation ADD COLUMN last_nick TEXT;";
const LEGACY_JID: &str = "ALTER TABLE affiliation ADD COLUMN legacy_jid INTEGER NOT NULL DEFAULT 1;";
const NOTIFY: &str = "ALTER TABLE affiliation ADD COLUMN notify INTEGER NOT NULL DEFAULT 0;";
const AWAY: &str = "ALTER TABLE peering ADD COLUMN away_until INTEGER NOT NULL DEFAULT 0;";
// The owed messages that retention has deleted (`DeletedBacklog`). Only a trim writes these columns.
const PEER_GAPS: &str = "
ALTER TABLE peering ADD COLUMN gap_messages INTEGER NOT NULL DEFAULT 0;
ALTER TABLE peering ADD COLUMN gap_first_seq INTEGER NOT NULL DEFAULT 0;
ALTER TABLE peering ADD COLUMN gap_last_seq INTEGER NOT NULL DEFAULT 0;
ALTER TABLE peering ADD COLUMN gap_first_at INTEGER NOT NULL DEFAULT 0;
ALTER TABLE peering ADD COLUMN gap_last_at INTEGER NOT NULL DEFAULT 0;
";
const PEER_STATUS: &str = "CREATE TABLE IF NOT EXISTS peer_status \
    (domain text PRIMARY KEY, last_contact int8 NOT NULL, reported_at int8 NOT NULL, report text NOT NULL)";

// With `log_message`, archive queries and unread counts skip the joins and leaves between messages.
const PEOPLE: &str = "
CREATE INDEX IF NOT EXISTS log_message ON log (room, seq) WHERE kind <= 2;
CREATE TABLE IF NOT EXISTS account_link (
    id INTEGER PRIMARY KEY,
    token_hash BLOB NOT NULL UNIQUE,
    purpose INTEGER NOT NULL,
    account TEXT,
    group_names TEXT NOT NULL,
    created_by TEXT,
    expires_at INTEGER NOT NULL,
    ended INTEGER NOT NULL
);
CREATE INDEX IF NOT EXISTS account_link_account ON account_link (account);
CREATE INDEX IF NOT EXISTS room_record_bookmark ON room_record (room) WHERE key = 'bookmark';
CREATE TABLE IF NOT EXISTS site_list (
    peer TEXT NOT NULL, site TEXT NOT NULL, checksum INTEGER NOT NULL, body TEXT NOT NULL, PRIMARY KEY (peer, site)
);
CREATE TABLE IF NOT EXISTS account_unlisted (account TEXT PRIMARY KEY);
";
const ACCOUNT_REJECTIONS: &str =
    "CREATE TABLE IF NOT EXISTS account_rejection (account TEXT PRIMARY KEY, since INTEGER NOT NULL);";
const VCARD: &str = "ALTER TABLE room ADD COLUMN vcard BLOB NOT NULL DEFAULT x'';";
// Indexes the stored `FederatedRoom` objects by room address, so that a room's object can be loaded together with the
// room.
const DECLARED_ROOM: &str = "CREATE INDEX object_room ON object (json_extract(body, '$.Room.jid'));";

// For each room and remote domain, the first log position whose delivery is unconfirmed.
const UNDELIVERED: &str = "
CREATE TABLE undelivered (
    room INTEGER NOT NULL REFERENCES room (id) ON DELETE CASCADE,
    remote TEXT NOT NULL,
    seq INTEGER NOT NULL,
    PRIMARY KEY (room, remote)
) WITHOUT ROWID;
";

const LEGACY_ROOMS: &str = concat!(
    "CREATE TABLE IF NOT EXISTS legacy_room (
         room INTEGER PRIMARY KEY REFERENCES room (id) ON DELETE CASCADE,
         head INTEGER NOT NULL
     );
     INSERT OR IGNORE INTO legacy_room ",
    legacy_rooms!()
);

/// Creates the tables of a new store or migrates an older one. Refuses a newer store or another program's database.
pub fn prepare(conn: &mut Connection, path: &Path) -> Result<(), StoreError> {
    let not_a_store = |why: &str| StoreError::NotAStore { path: path.to_owned(), why: why.to_owned() };
    let failed = |e: rusqlite::Error| match e.sqlite_error_code() {
        Some(ErrorCode::NotADatabase) => not_a_store("it is not an SQLite database"),
        Some(ErrorCode::DatabaseCorrupt) => not_a_store("it is damaged: restore it from a backup"),
        Some(
            ErrorCode::CannotOpen | ErrorCode::PermissionDenied | ErrorCode::ReadOnly | ErrorCode::SystemIoFailure,
        ) => StoreError::Unreadable { path: path.to_owned(), why: e.to_string() },
        Some(ErrorCode::DatabaseBusy | ErrorCode::DatabaseLocked) => {
            StoreError::Locked { path: path.to_owned(), holder: String::new() }
        }
        _ => StoreError::from(e),
    };
    // The first read fails if the file is not a database.
    let tables: u32 = conn.query_row("SELECT count(*) FROM sqlite_schema", [], |r| r.get(0)).map_err(failed)?;
    let application_id: i32 = conn.query_row("PRAGMA application_id", [], |r| r.get(0)).map_err(failed)?;
    if application_id != APPLICATION_ID && (application_id != 0 || tables != 0) {
        return Err(not_a_store("it is a database of another program"));
    }
    let found = if application_id == APPLICATION_ID {
        conn.query_row("SELECT schema, shard_scheme FROM meta", [], |r| Ok((r.get(0)?, r.get(1)?)))
            .optional()
            .map_err(failed)?
            .ok_or_else(|| not_a_store("its table meta is empty"))?
    } else {
        (0, SHARD_SCHEME)
    };
    let (schema, scheme): (u32, u32) = found;
    if schema > latest_schema() {
        return Err(StoreError::Newer { path: path.to_owned(), found: schema, known: latest_schema() });
    }
    if scheme != SHARD_SCHEME {
        return Err(StoreError::ShardScheme { path: path.to_owned(), found: scheme, known: SHARD_SCHEME });
    }
    if schema < latest_schema() {
        migrate(conn, path, schema).map_err(failed)?;
    }
    Ok(())
}

/// Applies all pending steps in one transaction. An interrupted migration therefore leaves the store at its original
/// schema, and the release that wrote it can still open it.
fn migrate(conn: &mut Connection, path: &Path, found: u32) -> rusqlite::Result<()> {
    let mut progress = Progress::new(path.display(), found);
    let tx = conn.transaction()?;
    for (n, step) in (found..).zip(migration::pending(STEPS, found)) {
        progress.step(step);
        apply(&tx, step)?;
        if n == 0 {
            tx.execute(
                "INSERT INTO meta (one, schema, shard_scheme, epoch, last_lane, questions) VALUES (1, 0, ?1, 0, 0, 0)",
                [SHARD_SCHEME],
            )?;
            tx.pragma_update(None, "application_id", APPLICATION_ID)?;
        }
    }
    tx.execute("UPDATE meta SET schema = ?1", [latest_schema()])?;
    tx.commit()?;
    progress.finish();
    Ok(())
}

fn apply(conn: &Connection, step: &Step) -> rusqlite::Result<()> {
    conn.execute_batch(step.sql)?;
    if let Some(start) = step.conversion {
        let mut conversion = start();
        while let Some(queries) = conversion.queries() {
            let corrupt = |Corrupt(why)| rusqlite::Error::FromSqlConversionFailure(0, Type::Blob, why.into());
            run_all(conn, conversion.convert(run_all(conn, queries)?).map_err(corrupt)?)?;
        }
    }
    Ok(())
}

/// Applies the pending steps as part of the caller's transaction, which must be rolled back.
pub fn migrate_temporarily(conn: &Connection, path: &Path) -> Result<(), StoreError> {
    let application_id: i32 = conn.query_row("PRAGMA application_id", [], |r| r.get(0))?;
    if application_id != APPLICATION_ID {
        let why = "it is empty, or a database of another program".to_owned();
        return Err(StoreError::NotAStore { path: path.to_owned(), why });
    }
    let found = known_schema(conn, path)?;
    Ok(migration::pending(STEPS, found).iter().try_for_each(|step| apply(conn, step))?)
}

/// Refuses a store of a later version.
fn known_schema(conn: &Connection, path: &Path) -> Result<u32, StoreError> {
    let path = path.to_owned();
    match conn.query_row("SELECT schema FROM meta", [], |r| r.get(0)) {
        Ok(found) if found > latest_schema() => Err(StoreError::Newer { path, found, known: latest_schema() }),
        Ok(found) => Ok(found),
        Err(error) => Err(StoreError::Unreadable { path, why: error.to_string() }),
    }
}

/// Checks that the store can be read without a migration.
pub fn check(conn: &Connection, path: &Path) -> Result<Schema, StoreError> {
    match known_schema(conn, path)? {
        LAST_RELEASE_SCHEMA => Ok(Schema::LastRelease),
        found if found == latest_schema() => Ok(Schema::Current),
        found => Err(StoreError::Older { path: path.to_owned(), found, known: latest_schema() }),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn latest_schema_has_the_protocol_number_of_this_build() {
        assert_eq!(migration::protocol(STEPS, latest_schema()), warren_model::cluster::NODE_PROTOCOL);
    }
}
