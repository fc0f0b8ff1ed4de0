//! The parts of schema migration that SQLite and PostgreSQL share.

mod values;

use std::fmt::Display;
use std::time::Instant;

use crate::amendments::Backfill;
use crate::sql::{Columns, Corrupt, Statement};

/// One migration step. All pending steps run in one transaction, and `meta.schema` holds the original version until the last one
/// has finished.
pub struct Step {
    /// What the step does, for the process log.
    pub description: &'static str,
    pub sql: &'static str,
    /// Starts the conversion that follows the SQL.
    pub conversion: Option<fn() -> Conversion>,
    /// The [protocol number](warren_model::cluster::NODE_PROTOCOL) that this step introduces. Nodes that do not know
    /// the step can no longer use the store.
    pub protocol: Option<u32>,
}

impl Step {
    /// Creates a step that only adds to the schema, so running nodes keep working. If read-only commands query the new
    /// tables or columns, also add a stand-in to `sql/shim.rs`.
    pub const fn new(description: &'static str, sql: &'static str) -> Self {
        Self { description, sql, conversion: None, protocol: None }
    }

    /// Creates the step that introduces a protocol number.
    pub const fn protocol(number: u32, sql: &'static str) -> Self {
        Self { description: "raise the nodes' protocol number", sql, conversion: None, protocol: Some(number) }
    }
}

/// The part of a step that SQL cannot express. The backend runs [`Self::queries`], passes the results to
/// [`Self::convert`], and executes what that returns, until no query is left.
pub enum Conversion {
    Values(Box<values::Conversion>),
    Amendments(Backfill),
}

impl Conversion {
    pub fn queries(&self) -> Option<Vec<Statement<'static>>> {
        match self {
            Self::Values(values) => values.queries(),
            Self::Amendments(backfill) => backfill.queries(),
        }
    }

    pub fn convert(&mut self, results: Vec<Vec<Columns>>) -> Result<Vec<Statement<'static>>, Corrupt> {
        match self {
            Self::Values(values) => values.convert(results),
            Self::Amendments(backfill) => backfill.convert(results),
        }
    }
}

/// The steps that a store at schema `found` lacks.
pub fn pending(steps: &'static [Step], found: u32) -> &'static [Step] {
    steps.get(found as usize..).unwrap_or_default()
}

/// The protocol number of the nodes that serve a store at schema `found`.
pub fn protocol(steps: &[Step], found: u32) -> u32 {
    steps.iter().take(found as usize).filter_map(|step| step.protocol).max().unwrap_or_default()
}

/// Reports a migration in the process log.
pub struct Progress {
    store: String,
    from: u32,
    reached: u32,
    started: Instant,
}

impl Progress {
    #[expect(clippy::disallowed_methods, reason = "the duration is only logged")]
    pub fn new(store: impl Display, from: u32) -> Self {
        Self { store: store.to_string(), from, reached: from, started: Instant::now() }
    }

    /// Logs the start of a step. Call it before the step runs, because building an index can take minutes.
    pub fn step(&mut self, step: &Step) {
        self.reached += 1;
        if self.from > 0 {
            tracing::info!(store = self.store, schema = self.reached, step = step.description, "migrating the store");
        }
    }

    /// Logs that the store was created or migrated. Call it after the migration is committed.
    pub fn finish(self) {
        let Self { store, from, reached: to, started } = self;
        if from == 0 {
            tracing::info!(store, schema = to, "created the store");
        } else if to > from {
            tracing::info!(store, from, to, elapsed = ?started.elapsed(), "migrated the store");
        }
    }
}

/// Holds the place of the step that created the table `defaults`, which [`FORGET_DEFAULTS`] drops.
pub const RECORD_DEFAULTS: Step = Step::new("skip an obsolete step", "");

/// Lifts the retention limits that earlier releases filled into services and rooms whose manifests had set none. An
/// object has `"FIELD":false` among its omitted fields if a manifest has set that limit. Kind 2 is a peer.
///
/// The other defaults stay in the objects, where they keep restricting access until a manifest states them.
pub const FORGET_DEFAULTS: Step = Step::new(
    "lift the retention limits that nobody has set",
    r#"DROP TABLE IF EXISTS defaults;
        UPDATE object SET body = replace(body, '"max_messages":10000,"max_bytes"', '"max_messages":null,"max_bytes"')
        WHERE kind <> 2 AND (body NOT LIKE '%"max_messages":false%' OR body LIKE '%"claim":"Reservation"%');
        UPDATE object SET body = replace(body, '"max_bytes":33554432}', '"max_bytes":null}')
        WHERE kind <> 2 AND (body NOT LIKE '%"max_bytes":false%' OR body LIKE '%"claim":"Reservation"%')"#,
);

pub const COMPLETE_VALUES: Step = Step {
    conversion: Some(|| Conversion::Values(Box::new(values::Conversion::start()))),
    ..Step::new("complete old configurations and records", "")
};

pub const STORE_SHARES: Step = Step::new(
    "add the shares of a store that fills up",
    "CREATE TABLE IF NOT EXISTS store_share (name text PRIMARY KEY, bytes int8 NOT NULL)",
);

/// Expands to the step that makes a node load each room with hidden messages, which then deletes their text.
///
/// `$is_hidden` tests whether `payload`, in CBOR, has the key `retracted` and lacks an empty `content`. `$empty` is an
/// empty byte string.
macro_rules! expire_hidden_texts {
    ($is_hidden:literal, $empty:literal) => {
        Step::new(
            "schedule the deletion of hidden texts",
            concat!(
                "INSERT INTO room_record (room, key, body) SELECT room, key, ",
                $empty,
                " FROM (SELECT DISTINCT room FROM log WHERE ",
                $is_hidden,
                ") AS rooms, (SELECT 'hidden-texts' AS key UNION SELECT 'awake') AS keys ",
                "WHERE room IN (SELECT id FROM room) ON CONFLICT DO NOTHING",
            ),
        )
    };
}
pub(crate) use expire_hidden_texts;

/// Expands to the SQL query that fills the `legacy_room` table. For each room, the query yields the last log position
/// that release 83d0614 wrote. That release issued shorter message ids, and the messages up to that position must keep
/// those ids.
///
/// The query yields nothing if the later release 18bf57b has already migrated the store, because that release gave
/// clients long ids for all messages.
macro_rules! legacy_rooms {
    () => {
        "SELECT id AS room, coalesce((SELECT max(seq) FROM log WHERE log.room = room.id), 0) AS head FROM room \
         WHERE (SELECT schema FROM meta) <= 3"
    };
}
pub(crate) use legacy_rooms;
