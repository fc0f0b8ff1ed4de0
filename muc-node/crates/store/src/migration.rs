//! The parts of schema migration that SQLite and PostgreSQL share.

use std::fmt::Display;
use std::time::Instant;

use warren_model::Defaults;

use crate::sql::Shim;
use crate::{Reader, StoreError};

/// The schema version of the earlier release 83d0614, in both SQLite and PostgreSQL. It is the oldest schema that
/// read-only commands can open without migrating it.
pub const OLDEST_RELEASED_SCHEMA: u32 = 3;

/// One migration step. All pending steps run in one transaction, and `meta.schema` holds the original version until the last one
/// has finished.
pub struct Step {
    /// What the step does, for the process log.
    pub description: &'static str,
    pub sql: &'static str,
    /// Substitutes for the tables and columns that this step adds. They let read-only commands query a store that has
    /// not had this step yet.
    pub shims: &'static [Shim],
    /// The [protocol number](warren_model::cluster::NODE_PROTOCOL) that this step introduces. Nodes that do not know
    /// the step can no longer use the store.
    pub protocol: Option<u32>,
}

impl Step {
    /// Creates a step that only adds to the schema, so older nodes keep working. If queries read the new tables or
    /// columns, also call [`Self::with_shims`].
    pub const fn new(description: &'static str, sql: &'static str) -> Self {
        Self { description, sql, shims: &[], protocol: None }
    }

    /// Creates the step that introduces a protocol number.
    pub const fn protocol(number: u32, sql: &'static str) -> Self {
        Self { description: "raise the nodes' protocol number", sql, shims: &[], protocol: Some(number) }
    }

    /// Sets the stand-ins for the tables and columns that this step adds, so that read-only commands can query an
    /// unmigrated store.
    pub const fn with_shims(mut self, shims: &'static [Shim]) -> Self {
        self.shims = shims;
        self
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

/// Returns the substitutes for missing tables and columns that let current queries run on a store at schema version
/// `found`.
pub fn shims(steps: &'static [Step], found: u32) -> Vec<Shim> {
    pending(steps, found).iter().flat_map(|step| step.shims).copied().collect()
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

/// Logs a notice if the store's defaults for omitted manifest fields differ from those of the current release.
pub fn log_defaults(store: &mut impl Reader) -> Result<(), StoreError> {
    let defaults = store.defaults()?;
    if defaults != Defaults::default() {
        tracing::info!(
            %defaults,
            "the store keeps the defaults of the release that created it; set a field in the manifests to override its default"
        );
    }
    Ok(())
}

/// Expands to the SQL query that chooses the manifest defaults for a store that has not recorded any yet. A store
/// created by release 83d0614 gets that release's defaults, and any other store gets the current ones.
///
/// The query recognises a store of release 83d0614 by its schema version (1 to 3). That is not enough, because the
/// later release 18bf57b may have migrated the store. So the query also tests `$legacy_service`, an SQL condition that
/// holds if the stored `MucService` is still in the old format, without `room_creation`.
///
/// The JSON texts are part of the stored format. To change a default, add a migration step that applies only to new
/// stores, where `meta.schema` is 0.
macro_rules! initial_defaults {
    ($legacy_service:literal) => {
        concat!(
            "SELECT CASE WHEN schema BETWEEN 1 AND 3 OR EXISTS (SELECT 1 FROM object WHERE kind = 1 AND ",
            $legacy_service,
            r#") THEN '{"archive_enabled":false,"max_messages":null,"max_bytes":null,"#,
            r#""room_creation":"Nobody","remote_moderation":"Ignore"}'"#,
            r#" ELSE '{"archive_enabled":true,"max_messages":10000,"max_bytes":33554432,"#,
            r#""room_creation":"HomeUsers","remote_moderation":"Hide"}' END AS body FROM meta"#,
        )
    };
}
pub(crate) use initial_defaults;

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
