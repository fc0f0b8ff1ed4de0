//! The PostgreSQL schema and its migrations.
//!
//! During a rolling update, nodes of two builds with one protocol number share the store, so a step may only add to
//! the schema. The exception is a migration that raises that number, which waits until no node runs. `meta.schema` is
//! the number of applied steps. `meta.oldest` is the oldest schema version whose nodes can still use the store: that of
//! the last step which has raised the number.

use std::time::Duration;

use tokio_postgres::Row;
use warren_model::cluster::NODE_PROTOCOL;

use super::columns::{columns, scalar};
use super::predecessors::{self, Heartbeat};
use super::read::run_all;
use super::session::{Call, PgError, Wire};
use super::write::{begin, end};
use crate::StoreError;
use crate::migration::{self, Progress, Step, expire_hidden_texts, legacy_rooms};
use crate::sql::Columns;

/// The version of the mapping from rooms to shards (`Shard::of`).
pub const SHARD_SCHEME: u32 = 1;

/// The schema of release 0.5.0, which read-only commands can open without migrating it.
const LAST_RELEASE_SCHEMA: u32 = 38;

/// Step `n` migrates schema `n` to schema `n + 1`. This list is append-only.
const STEPS: &[Step] = &[
    Step::new("create the tables", INITIAL_TABLES),
    Step::new("key forwarded stanza numbers by room", ROUTED_BY_ROOM),
    Step::new("index forwarded stanza numbers by source", ROUTED_SOURCE_INDEX),
    Step::new("index the message ids of peers", FOREIGN_IDS),
    Step::new("add reserved nicknames", RESERVED_NICK),
    Step::new("add the service's domain", SERVICE),
    Step::new("add notification preferences", NOTIFY),
    Step::new("add room vCards", VCARD),
    Step::new("index declarations by room address", DECLARED_ROOM),
    Step::new("add undelivered positions", UNDELIVERED),
    Step::new("add the dialback secret", SERVICE_SECRET),
    Step::new("add peer maintenance windows", AWAY),
    Step::new("add rotating dialback secrets", DIALBACK),
    migration::RECORD_DEFAULTS,
    Step::new("record which messages have short ids", LEGACY_ROOMS),
    Step::new("keep unconfirmed deliveries", LEGACY_UNDELIVERED),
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
        "CREATE TABLE IF NOT EXISTS pairing_state (id int8 PRIMARY KEY, body bytea NOT NULL)",
    ),
    Step::new("add recoveries", crate::sql::site_recovery::TABLE),
    Step::new("add the people of a fleet", PEOPLE),
    Step::new("add push subscriptions", super::accounts::SUBSCRIPTIONS),
    Step::new("count the daily traffic of links", crate::accounts::fleet::LINK_USAGE),
    Step::new("add batches of read positions, and the nodes' connections", BATCHES_AND_CONNECTIONS),
    Step::protocol(1, PROTOCOL_1),
    migration::FORGET_DEFAULTS,
    Step::new("add the protocol numbers of peers", crate::sql::peer_protocol::TABLE),
    expire_hidden_texts!(
        r"position('\x69726574726163746564'::bytea IN payload) > 0 AND position('\x67636f6e74656e7440'::bytea IN payload) = 0",
        "''::bytea"
    ),
    Step::new("reserve the names of deleted accounts", crate::accounts::reserved::TABLE),
    Step::new("index all affiliations by user", crate::accounts::memberships::INDEX),
    Step::new(
        "reserve the addresses of private rooms",
        crate::sql::tombstone::reservation!("ADD COLUMN IF NOT EXISTS", "bool"),
    ),
    migration::STORE_SHARES,
    Step::new("add the phones that equal sites share", crate::accounts::phones::TABLE),
    migration::COMPLETE_VALUES,
    super::search::REBUILD,
    super::amendments::STEP,
    super::archive::STEP,
    crate::digests::POSTGRES_STEP,
    crate::sql::tombstone::remains!(
        "ADD COLUMN IF NOT EXISTS",
        "int8",
        "bytea",
        r"position('\x6c64657374726f7965645f6174'::bytea IN body) > 0"
    ),
];

fn latest_schema() -> u32 {
    u32::try_from(STEPS.len()).unwrap_or(u32::MAX)
}

/// The store's single metadata row. It is created first, and its columns never change because every version reads it.
const META: &str = "
CREATE TABLE meta (
    one bool PRIMARY KEY CHECK (one),
    schema int8 NOT NULL,
    oldest int8 NOT NULL,
    shard_scheme int8 NOT NULL,
    epoch int8 NOT NULL,
    last_lane int8 NOT NULL
);
INSERT INTO meta (one, schema, oldest, shard_scheme, epoch, last_lane) VALUES (true, 0, 0, 1, 0, 0);
";

// Text is compared bytewise, regardless of the database's collation. Where a text can be arbitrarily long, the key uses
// its digest instead.
//
// Per-room tables have no foreign key to `room`, because a lookup per row would cost more than the insert. That is safe
// because a room has one writer, and each commit checks once that its rooms exist. The primary keys of these tables
// start with the room, so that destroying a room finds its rows by index.
const INITIAL_TABLES: &str = r#"
CREATE TABLE pod (
    incarnation text COLLATE "C" PRIMARY KEY,
    name text COLLATE "C" NOT NULL,
    address text NOT NULL,
    beat int8 NOT NULL,
    gone bool NOT NULL,
    closed_by text
);
CREATE INDEX pod_name ON pod (name);
CREATE TABLE shard (
    id int8 PRIMARY KEY,
    incarnation text COLLATE "C",
    epoch int8 NOT NULL
);
CREATE INDEX shard_incarnation ON shard (incarnation);
INSERT INTO shard (id, incarnation, epoch) SELECT id, NULL, 0 FROM generate_series(0, 4095) AS all_of_them(id);
CREATE TABLE link (
    local text COLLATE "C" NOT NULL,
    remote text COLLATE "C" NOT NULL,
    incarnation text COLLATE "C",
    epoch int8 NOT NULL,
    PRIMARY KEY (local, remote)
);
CREATE TABLE routed (
    shard int8 NOT NULL,
    source text COLLATE "C" NOT NULL,
    n int8 NOT NULL,
    PRIMARY KEY (shard, source)
);
CREATE TABLE lane (
    id int8 PRIMARY KEY,
    incarnation text COLLATE "C" NOT NULL,
    n int4 NOT NULL,
    epoch int8 NOT NULL,
    batch int8 NOT NULL,
    open bool NOT NULL
);
CREATE INDEX lane_incarnation ON lane (incarnation);
CREATE TABLE batch (
    lane int8 NOT NULL,
    batch int8 NOT NULL,
    touched text NOT NULL,
    PRIMARY KEY (lane, batch)
);
CREATE TABLE watermark (
    lane int8 NOT NULL REFERENCES lane (id),
    local text COLLATE "C" NOT NULL,
    remote text COLLATE "C" NOT NULL,
    batch int8 NOT NULL,
    PRIMARY KEY (lane, local, remote)
);
CREATE TABLE object (
    kind int2 NOT NULL,
    namespace text COLLATE "C" NOT NULL,
    name text COLLATE "C" NOT NULL,
    uid text NOT NULL,
    generation int8 NOT NULL,
    digest text NOT NULL,
    body text NOT NULL,
    PRIMARY KEY (kind, namespace, name)
);
CREATE TABLE room (
    id int8 PRIMARY KEY,
    shard int8 NOT NULL,
    domain text COLLATE "C" NOT NULL,
    localpart text COLLATE "C" NOT NULL,
    birth text NOT NULL,
    secret bytea NOT NULL,
    object_uid text NOT NULL,
    generation int8 NOT NULL,
    config bytea NOT NULL,
    subject_seq int8 NOT NULL,
    low int8 NOT NULL,
    head int8 NOT NULL,
    UNIQUE (domain, localpart)
);
CREATE TABLE occupant (
    room int8 NOT NULL,
    key bytea NOT NULL,
    jid text COLLATE "C" NOT NULL,
    nick text COLLATE "C" NOT NULL,
    domain text COLLATE "C" NOT NULL,
    role int2 NOT NULL,
    peering text,
    peer_nick text,
    peer_affiliation int2 NOT NULL,
    join_seq int8 NOT NULL,
    seq int8 NOT NULL,
    presence bytea NOT NULL,
    PRIMARY KEY (room, key)
);
CREATE INDEX occupant_domain ON occupant (domain, room);
CREATE TABLE affiliation (
    room int8 NOT NULL,
    jid text COLLATE "C" NOT NULL,
    value int2 NOT NULL,
    reason text,
    managed bool NOT NULL,
    PRIMARY KEY (room, jid)
);
CREATE TABLE peering (
    room int8 NOT NULL,
    peer text COLLATE "C" NOT NULL,
    direction int2 NOT NULL,
    flavour int2 NOT NULL,
    state int2 NOT NULL,
    peer_session text,
    rx_last text,
    tx_acked int8 NOT NULL,
    since int8 NOT NULL,
    PRIMARY KEY (room, peer)
);
CREATE TABLE log (
    room int8 NOT NULL,
    seq int8 NOT NULL,
    epoch int8 NOT NULL,
    lane int8 NOT NULL,
    batch int8 NOT NULL,
    kind int2 NOT NULL,
    at int8 NOT NULL,
    eff int8 NOT NULL,
    jid text,
    nick text NOT NULL,
    ingress text,
    id text,
    payload bytea NOT NULL,
    PRIMARY KEY (room, seq)
);
CREATE TABLE fmuc_key (
    room int8 NOT NULL,
    key bytea NOT NULL,
    digest int8 NOT NULL,
    origin text COLLATE "C" NOT NULL,
    id text COLLATE "C" NOT NULL,
    seq int8 NOT NULL,
    at int8 NOT NULL,
    PRIMARY KEY (room, key, digest)
);
CREATE INDEX fmuc_key_seq ON fmuc_key (room, seq);
"#;

const TOMBSTONES: &str = r#"
CREATE TABLE IF NOT EXISTS tombstone (
    jid text COLLATE "C" PRIMARY KEY,
    shard int8 NOT NULL,
    destroyed_at int8 NOT NULL,
    alternate text,
    owner_hash int8
);
CREATE INDEX IF NOT EXISTS tombstone_shard ON tombstone (shard);
"#;

// Nodes of earlier releases ignore this table, so their rooms do not enforce the bans.
const SERVICE_BANS: &str = r#"CREATE TABLE IF NOT EXISTS service_ban (jid text COLLATE "C" PRIMARY KEY, reason text)"#;

// The `routed` table holds the sequence numbers of stanzas that nodes forward to each other, to detect duplicates. This
// step recreates it with the room as its key instead of the shard. No release wrote to the old table. Nodes of the
// previous release only delete rows by `source`, which still works with the new table.
const ROUTED_BY_ROOM: &str = r#"
DROP TABLE routed;
CREATE TABLE routed (
    room int8 NOT NULL,
    source text COLLATE "C" NOT NULL,
    n int8 NOT NULL,
    PRIMARY KEY (room, source)
);
"#;

// Lets `Cluster::forget` find the `routed` rows of one forwarding node (`source`). The index omits the sequence number
// `n`, because that column is updated constantly.
const ROUTED_SOURCE_INDEX: &str = "CREATE INDEX routed_source ON routed (source, room)";

// Finds an archived message by the id that another site gave it. Ids are at most 256 bytes long.
const FOREIGN_IDS: &str = "CREATE INDEX IF NOT EXISTS log_id ON log (room, id) WHERE id IS NOT NULL";
const RESERVED_NICK: &str = "ALTER TABLE affiliation ADD COLUMN IF NOT EXISTS nick text";
const LAST_NICK: &str = "ALTER TABLE affiliation ADD COLUMN IF NOT EXISTS last_nick text";
// Marks affiliations written by an earlier release (see `AffiliationRow::legacy_jid`). The default of `true` also marks
// the rows that such a release inserts during a rolling upgrade.
const LEGACY_JID: &str = "ALTER TABLE affiliation ADD COLUMN IF NOT EXISTS legacy_jid bool NOT NULL DEFAULT true";
const NOTIFY: &str = "ALTER TABLE affiliation ADD COLUMN IF NOT EXISTS notify int2 NOT NULL DEFAULT 0";
const AWAY: &str = "ALTER TABLE peering ADD COLUMN IF NOT EXISTS away_until int8 NOT NULL DEFAULT 0";
// The owed messages that retention has deleted (`DeletedBacklog`). Only a trim writes these columns.
const PEER_GAPS: &str = "ALTER TABLE peering
    ADD COLUMN IF NOT EXISTS gap_messages int8 NOT NULL DEFAULT 0,
    ADD COLUMN IF NOT EXISTS gap_first_seq int8 NOT NULL DEFAULT 0,
    ADD COLUMN IF NOT EXISTS gap_last_seq int8 NOT NULL DEFAULT 0,
    ADD COLUMN IF NOT EXISTS gap_first_at int8 NOT NULL DEFAULT 0,
    ADD COLUMN IF NOT EXISTS gap_last_at int8 NOT NULL DEFAULT 0";
const PEER_STATUS: &str = "CREATE TABLE IF NOT EXISTS peer_status \
    (domain text PRIMARY KEY, last_contact int8 NOT NULL, reported_at int8 NOT NULL, report text NOT NULL)";

// With `log_message`, archive queries and unread counts skip the joins and leaves between messages. Building it
// takes long, so the step locks `room_record` first: a later deadlock would discard that work.
const PEOPLE: &str = "
CREATE INDEX IF NOT EXISTS room_record_bookmark ON room_record (room) WHERE key = 'bookmark';
CREATE INDEX IF NOT EXISTS log_message ON log (room, seq) WHERE kind <= 2;
CREATE TABLE IF NOT EXISTS account_link (
    id int8 PRIMARY KEY,
    token_hash bytea NOT NULL UNIQUE,
    purpose int2 NOT NULL,
    account text,
    group_names text NOT NULL,
    created_by text,
    expires_at int8 NOT NULL,
    ended boolean NOT NULL
);
CREATE INDEX IF NOT EXISTS account_link_account ON account_link (account);
CREATE TABLE IF NOT EXISTS site_list (
    peer text NOT NULL, site text NOT NULL, checksum int8 NOT NULL, body text NOT NULL, PRIMARY KEY (peer, site)
);
CREATE TABLE IF NOT EXISTS account_unlisted (account text COLLATE \"C\" PRIMARY KEY);
";
// See `accounts::positions` and `Census`. Nodes of earlier releases leave `pod.connections` NULL.
const BATCHES_AND_CONNECTIONS: &str = "
CREATE TABLE IF NOT EXISTS position_batch (slot int8 PRIMARY KEY, id int8 NOT NULL, accounts text NOT NULL);
CREATE INDEX IF NOT EXISTS position_batch_id ON position_batch (id);
ALTER TABLE pod ADD COLUMN IF NOT EXISTS connections int8;
";
// A node of another number may have opened the store before the migration. The constraint refuses its join and its
// heartbeats. `NOT VALID` spares the rows of crashed nodes, which are taken over as usual.
const PROTOCOL_1: &str = "
ALTER TABLE pod ADD COLUMN IF NOT EXISTS protocol int8 NOT NULL DEFAULT 0;
ALTER TABLE pod DROP CONSTRAINT IF EXISTS pod_protocol;
ALTER TABLE pod ADD CONSTRAINT pod_protocol CHECK (gone OR protocol = 1) NOT VALID;
";
const ACCOUNT_REJECTIONS: &str =
    r#"CREATE TABLE IF NOT EXISTS account_rejection (account text COLLATE "C" PRIMARY KEY, since int8 NOT NULL)"#;
const VCARD: &str = "ALTER TABLE room ADD COLUMN IF NOT EXISTS vcard bytea NOT NULL DEFAULT ''";
// Indexes the stored `FederatedRoom` objects by room address, so that a room's object can be loaded together with the
// room.
const DECLARED_ROOM: &str = "CREATE INDEX IF NOT EXISTS object_room ON object ((body::json #>> '{Room,jid}'))";
// For each room and remote domain, the first log position whose delivery is unconfirmed.
const UNDELIVERED: &str = r#"
CREATE TABLE IF NOT EXISTS undelivered (
    room int8 NOT NULL,
    remote text COLLATE "C" NOT NULL,
    seq int8 NOT NULL,
    PRIMARY KEY (room, remote)
)"#;
const ROOM_RECORDS: &str = r#"
CREATE TABLE IF NOT EXISTS room_record (
    room int8 NOT NULL,
    key text COLLATE "C" NOT NULL,
    body bytea NOT NULL,
    PRIMARY KEY (room, key)
)"#;
/// A shared dialback secret, so that any node can verify a key that another node sent. Superseded by [`DIALBACK`].
const SERVICE_SECRET: &str = "ALTER TABLE service ADD COLUMN IF NOT EXISTS secret bytea";
/// The table of rotating dialback secrets, numbered in order of creation. The first secret is copied from
/// `service.secret`, because nodes of earlier releases can verify only that one.
const DIALBACK: &str = "
CREATE TABLE IF NOT EXISTS dialback (n int8 PRIMARY KEY, secret bytea NOT NULL, since int8 NOT NULL);
INSERT INTO dialback SELECT 1, secret, 0 FROM service WHERE secret IS NOT NULL ON CONFLICT DO NOTHING;
";
/// The domain of the service that owns the database.
const SERVICE: &str =
    r#"CREATE TABLE IF NOT EXISTS service (one bool PRIMARY KEY CHECK (one), domain text COLLATE "C" NOT NULL)"#;

// For each room, the last log position that release 83d0614 wrote. Messages up to there keep that release's shorter
// ids.
//
// This is a separate table, because adding a column to `room` needs an exclusive lock, and running nodes would be
// blocked while the migration waits for it. A row that outlives its room is harmless: room ids are random, so it never
// matches a later room.
const LEGACY_ROOMS: &str = concat!(
    "CREATE TABLE IF NOT EXISTS legacy_room (room int8 PRIMARY KEY, head int8 NOT NULL);
     INSERT INTO legacy_room ",
    legacy_rooms!(),
    " ON CONFLICT DO NOTHING"
);

// The `batch` table lists the log entries that a node wrote and whose delivery is unconfirmed. In release 83d0614, a
// node's `batch` rows remained after the node had given up its shards. The current release reads `batch` rows only for
// shards that their writer still owns, so it would never resend those entries. This step copies their positions to the
// `undelivered` table.
const LEGACY_UNDELIVERED: &str = "
INSERT INTO undelivered (room, remote, seq)
SELECT room.id, here.domain, min((span->>1)::int8)
FROM batch CROSS JOIN LATERAL json_array_elements(batch.touched::json) AS span
JOIN room ON room.id = (span->>0)::int8
JOIN (SELECT DISTINCT room, domain FROM occupant WHERE peering IS NULL) AS here ON here.room = room.id
LEFT JOIN watermark AS mark ON mark.lane = batch.lane AND mark.local = room.domain AND mark.remote = here.domain
WHERE (SELECT schema FROM meta) <= 3 AND batch.batch > coalesce(mark.batch, 0)
GROUP BY room.id, here.domain
ON CONFLICT DO NOTHING";

/// The state of a database when it is opened.
pub enum SchemaState {
    /// The schema is up to date.
    Ready,
    /// The schema has this older version.
    Outdated(u32),
    /// The database has no tables.
    Empty,
    /// The database cannot be used, for this reason.
    Refused(StoreError),
}

/// Creates the `meta` table if the database is empty. Then checks whether a node can use the database or has to
/// [`migrate`] it first. Any number of nodes may do this at once.
pub async fn prepare(wire: &mut Wire, name: &str) -> Result<SchemaState, PgError> {
    let not_a_store =
        |why: &str| Ok(SchemaState::Refused(StoreError::NotAStore { path: name.into(), why: why.to_owned() }));
    if let Some(why) = encoding_problem(wire).await? {
        return not_a_store(&why);
    }
    let tables = list_tables(wire).await?;
    if !tables.iter().any(|table| table == "meta") {
        if let Some(table) = tables.first() {
            return not_a_store(&format!("it holds a table {table} of another program"));
        }
        begin(wire).await?;
        let created = wire.script(META).await;
        match end(wire, created).await {
            // A conflict means that another node created the table concurrently.
            Ok(()) | Err(PgError::Constraint(_)) => {}
            Err(PgError::Refused(why)) if why.contains("42P07") || why.contains("42710") => {}
            Err(error) => return Err(error),
        }
    }
    // Read without a lock, because most starts need no migration.
    let row = match read_meta(wire, "SELECT schema, oldest, shard_scheme FROM meta WHERE one").await {
        Err(PgError::Refused(why)) if why.contains("42703") => {
            return not_a_store("its table meta belongs to another program");
        }
        row => row?,
    };
    let Some(meta) = row else { return not_a_store("its table meta is empty") };
    if meta.oldest > latest_schema() {
        let (found, known) = (meta.schema, latest_schema());
        return Ok(SchemaState::Refused(StoreError::Newer { path: name.into(), found, known }));
    }
    if meta.scheme != SHARD_SCHEME {
        let (found, known) = (meta.scheme, SHARD_SCHEME);
        return Ok(SchemaState::Refused(StoreError::ShardScheme { path: name.into(), found, known }));
    }
    Ok(if meta.schema < latest_schema() { SchemaState::Outdated(meta.schema) } else { SchemaState::Ready })
}

pub async fn encoding_problem(wire: &mut Wire) -> Result<Option<String>, PgError> {
    let encoding = text(&wire.call(Call::plain("SHOW server_encoding")).await?)?;
    Ok((encoding != "UTF8").then(|| format!("its encoding is {encoding} and must be UTF8")))
}

/// Creates the current schema in an empty database, as part of the caller's transaction.
pub async fn create(wire: &mut Wire, name: &str) -> Result<(), PgError> {
    wire.script(META).await?;
    apply_steps(wire, name, &[]).await.map(drop)
}

/// The values of `meta.schema` and `meta.oldest` in a new store.
pub fn new_versions() -> (u32, u32) {
    let oldest = (1..).zip(STEPS).filter(|(_, step)| step.protocol.is_some()).map(|(schema, _)| schema).max();
    (latest_schema(), oldest.unwrap_or(1))
}

pub async fn list_tables(wire: &mut Wire) -> Result<Vec<String>, PgError> {
    let sql = "SELECT table_name::text FROM information_schema.tables \
               WHERE table_schema = current_schema() AND table_type = 'BASE TABLE' ORDER BY 1";
    super::columns::decode_all(&wire.call(Call::plain(sql)).await?, Columns::get)
}

/// Checks whether the store can be read without a migration. Changes nothing.
pub async fn check(wire: &mut Wire, name: &str) -> Result<SchemaState, PgError> {
    let not_a_store =
        |why: &str| SchemaState::Refused(StoreError::NotAStore { path: name.into(), why: why.to_owned() });
    let tables = list_tables(wire).await?;
    if tables.is_empty() {
        return Ok(SchemaState::Empty);
    }
    if !tables.iter().any(|table| table == "meta") {
        return Ok(not_a_store("it holds tables of another program"));
    }
    let Some(meta) = read_meta(wire, "SELECT schema, oldest, shard_scheme FROM meta WHERE one").await? else {
        return Ok(not_a_store("its table meta is empty"));
    };
    let (path, found, known) = (name.into(), meta.schema, latest_schema());
    Ok(if found < known && found != LAST_RELEASE_SCHEMA {
        SchemaState::Refused(StoreError::Older { path, found, known })
    } else if found < known {
        SchemaState::Outdated(found)
    } else if meta.oldest > known {
        SchemaState::Refused(StoreError::Newer { path, found, known })
    } else {
        SchemaState::Ready
    })
}

struct Meta {
    schema: u32,
    oldest: u32,
    scheme: u32,
}

async fn read_meta(wire: &mut Wire, sql: &'static str) -> Result<Option<Meta>, PgError> {
    let rows = wire.call(Call::plain(sql)).await?;
    let Some(row) = rows.first() else { return Ok(None) };
    let mut columns = columns(row)?;
    let mut next = || Ok::<u32, PgError>(u32::try_from(columns.get::<u64>()?).unwrap_or(u32::MAX));
    Ok(Some(Meta { schema: next()?, oldest: next()?, scheme: next()? }))
}

/// Applies the pending steps to a store at schema `found`, unless another node has just done so, and then checks the
/// store again. Refuses while nodes of another protocol number run. A node that is silent for `lease` has stopped.
pub async fn migrate(wire: &mut Wire, name: &str, found: u32, lease: Duration) -> Result<SchemaState, PgError> {
    const DEADLOCK_DETECTED: &str = "40P01";
    const MAX_ATTEMPTS: u32 = 5;
    let mut stopped = Vec::new();
    if has_predecessors(found) {
        stopped = predecessors::watch(wire, found, lease).await?;
    }
    for attempt in 1..=MAX_ATTEMPTS {
        begin(wire).await?;
        let result = apply_steps(wire, name, &stopped).await;
        match end(wire, result).await {
            // The steps lock whole tables, and the running nodes use those in various orders.
            Err(PgError::Refused(why)) if why.contains(DEADLOCK_DETECTED) && attempt < MAX_ATTEMPTS => {
                tracing::info!(store = name, "repeating the migration after a deadlock with a running node");
            }
            result => {
                match result? {
                    Ok(progress) => progress.finish(),
                    Err(refusal) => return Ok(SchemaState::Refused(refusal)),
                }
                break;
            }
        }
    }
    prepare(wire, name).await
}

/// Whether nodes of another protocol number can be running on a store at schema `found`.
fn has_predecessors(found: u32) -> bool {
    found > 0 && migration::protocol(STEPS, found) != NODE_PROTOCOL
}

/// Changes nothing if a node of another protocol number is registered whose heartbeat is not among the `stopped` ones.
async fn apply_steps(
    wire: &mut Wire,
    name: &str,
    stopped: &[Heartbeat],
) -> Result<Result<Progress, StoreError>, PgError> {
    // The lock serializes nodes that start at the same time, and keeps others from joining.
    let locked = read_meta(wire, "SELECT schema, oldest, shard_scheme FROM meta WHERE one FOR UPDATE").await?;
    let mut meta = locked.ok_or_else(|| PgError::Corrupt("meta is empty".to_owned()))?;
    if has_predecessors(meta.schema) {
        let nodes = predecessors::lock_running(wire, stopped).await?;
        if !nodes.is_empty() {
            let found = migration::protocol(STEPS, meta.schema);
            return Ok(Err(StoreError::OtherProtocol { name: name.to_owned(), found, nodes }));
        }
    }
    let mut progress = Progress::new(name, meta.schema);
    // Unlike a node's queries, the steps read whole tables.
    wire.script("SET LOCAL enable_seqscan = on").await?;
    for step in migration::pending(STEPS, meta.schema) {
        progress.step(step);
        wire.script(step.sql).await?;
        if let Some(start) = step.conversion {
            let mut conversion = start();
            while let Some(queries) = conversion.queries() {
                let writes = conversion.convert(run_all(wire, queries).await?)?;
                run_all(wire, writes).await?;
            }
        }
        meta.schema += 1;
        if step.protocol.is_some() {
            meta.oldest = meta.schema;
        }
    }
    let done = Call::new(
        "UPDATE meta SET schema = $1, oldest = $2",
        [Box::new(i64::from(meta.schema)) as _, Box::new(i64::from(meta.oldest))],
    );
    wire.call(done).await?;
    Ok(Ok(progress))
}

fn text(rows: &[Row]) -> Result<String, PgError> {
    rows.first().map_or_else(|| Ok(String::new()), scalar)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn latest_schema_has_the_protocol_number_of_this_build() {
        assert_eq!(migration::protocol(STEPS, latest_schema()), NODE_PROTOCOL);
    }
}
