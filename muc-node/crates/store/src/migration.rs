//! The parts of schema migration that SQLite and PostgreSQL share.

use std::fmt::Display;
use std::time::Instant;

use warren_model::Defaults;

use crate::sql::Shim;
use crate::{Reader, StoreError};

/// The schema of release 83d0614 in both databases, and the oldest one that can be read without a migration.
pub const OLDEST_RELEASED_SCHEMA: u32 = 3;

/// One migration step. All pending steps run in one transaction, and `meta.schema` holds the original version until the last one
/// has finished.
pub struct Step {
    /// What the step does, for the process log.
    pub description: &'static str,
    pub sql: &'static str,
    /// Stand-ins for the tables and columns that the step adds and that queries read.
    pub shims: &'static [Shim],
    /// The oldest schema whose nodes keep working after this step. Only a contracting step raises it.
    pub oldest: u32,
}

impl Step {
    /// An expanding step that no query depends on.
    pub const fn new(description: &'static str, sql: &'static str) -> Self {
        Self { description, sql, shims: &[], oldest: 1 }
    }

    /// Lets read-only commands open a store that lacks this step.
    pub const fn with_shims(mut self, shims: &'static [Shim]) -> Self {
        self.shims = shims;
        self
    }
}

/// The steps that a store at schema `found` lacks.
pub fn pending(steps: &'static [Step], found: u32) -> &'static [Step] {
    steps.get(found as usize..).unwrap_or_default()
}

/// The shims that make a store at schema `found` look current.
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

    /// Call before the step runs, because building an index can take minutes.
    pub fn step(&mut self, step: &Step) {
        self.reached += 1;
        if self.from > 0 {
            tracing::info!(store = self.store, schema = self.reached, step = step.description, "migrating the store");
        }
    }

    /// Call after the commit.
    pub fn finish(self) {
        let Self { store, from, reached: to, started } = self;
        if from == 0 {
            tracing::info!(store, schema = to, "created the store");
        } else if to > from {
            tracing::info!(store, from, to, elapsed = ?started.elapsed(), "migrated the store");
        }
    }
}

/// Logs the store's recorded defaults if they differ from the documented ones.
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

/// Expands to the query for the row of `defaults` in a store that has none yet, given an SQL condition that holds if the stored
/// service lacks `room_creation`. That also detects a store that 18bf57b migrated without ever applying a manifest.
///
/// The JSON texts are part of the stored format. To change a default, add a step that applies only where `meta.schema` is 0.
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

/// Expands to the query for the rows of `legacy_room` in a store that has none yet. A store that 18bf57b has migrated gets no
/// rows, because that release has since shown every message under its long id.
macro_rules! legacy_rooms {
    () => {
        "SELECT id AS room, coalesce((SELECT max(seq) FROM log WHERE log.room = room.id), 0) AS head FROM room \
         WHERE (SELECT schema FROM meta) <= 3"
    };
}
pub(crate) use legacy_rooms;
