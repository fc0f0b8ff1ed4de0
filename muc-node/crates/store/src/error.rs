//! Error types. Each [`StoreError`] message gives the cause and a remedy.

use std::path::PathBuf;

use warren_model::cluster::NODE_PROTOCOL;

/// Part of every error that a limit on the number of connections has caused.
pub(crate) const CONNECTION_DEMAND: &str = "each node needs up to";

/// Returns `remedy`, unless it would distract from the setting that `why` names.
fn general_remedy(why: &str, remedy: &'static str) -> &'static str {
    if why.contains(CONNECTION_DEMAND) || why.contains("pool_mode") { "" } else { remedy }
}

/// Why a store cannot be opened or read, or why a node cannot take ownership of it.
#[derive(Debug, thiserror::Error)]
pub enum StoreError {
    /// Another process holds the store's lock.
    #[error(
        "the store {path} is in use by another process{holder}: stop that process first, or give this one a separate store",
        path = path.display()
    )]
    Locked {
        /// The database.
        path: PathBuf,
        /// A suffix such as " (pid 17)", or empty if the holder is unknown.
        holder: String,
    },
    /// The store was written by a later version.
    #[error(
        "the store {path} has schema {found}, and this version of Warren supports schemas up to {known}: run the version that wrote it, or a later one",
        path = path.display()
    )]
    Newer {
        /// The database.
        path: PathBuf,
        /// The store's schema version.
        found: u32,
        /// The latest schema version that this build supports.
        known: u32,
    },
    /// The schema is too old for read-only access, which cannot migrate it.
    #[error(
        "the store {path} has schema {found}, and this version of Warren reads schema {known}: use the version that wrote it, or take a backup and migrate the store by starting a node of this version",
        path = path.display()
    )]
    Older {
        /// The database.
        path: PathBuf,
        /// The store's schema version.
        found: u32,
        /// The schema version of this build.
        known: u32,
    },
    /// The store needs a migration that its running nodes would not survive.
    #[error(
        "nodes of protocol {found} serve the store {name} ({nodes}), and this version of Warren has protocol {NODE_PROTOCOL}: stop all of them, so that the store can be migrated",
        nodes = .nodes.join(", ")
    )]
    OtherProtocol {
        /// Server and database.
        name: String,
        /// The protocol number of the running nodes.
        found: u32,
        /// Their names.
        nodes: Vec<String>,
    },
    /// The store maps rooms to shards with an unsupported scheme.
    #[error(
        "the store {path} uses shard scheme {found}, and this version of Warren supports scheme {known}: run the version that wrote it",
        path = path.display()
    )]
    ShardScheme {
        /// The database.
        path: PathBuf,
        /// The store's shard scheme.
        found: u32,
        /// The shard scheme of this build.
        known: u32,
    },
    /// The file or database is not a Warren store.
    #[error(
        "{path} is not a Warren store ({why}): specify another file or database, or move this one away to start with an empty store",
        path = path.display()
    )]
    NotAStore {
        /// The file.
        path: PathBuf,
        /// What was found instead.
        why: String,
    },
    /// The file or its directory cannot be opened.
    #[error(
        "the store {path} cannot be opened ({why}): check that its directory exists and that this user may read and write there",
        path = path.display()
    )]
    Unreadable {
        /// The file.
        path: PathBuf,
        /// The underlying error.
        why: String,
    },
    /// The connection to the database server failed.
    #[error(
        "the store {name} cannot be reached ({why}){remedy}",
        remedy = general_remedy(.why, ": check its connection string, its server and its user")
    )]
    Unreachable {
        /// Server and database.
        name: String,
        /// The underlying error.
        why: String,
        /// Whether the server is down, starting or not yet known to DNS, so that a later attempt may succeed. This is
        /// false if the server rejected the connection, or if the connection string is invalid.
        transient: bool,
    },
    /// The database belongs to another service.
    #[error(
        "DatabaseInUse: {name} belongs to the service {found}, and this node serves {wanted}: give each service a database of its own"
    )]
    InUse {
        /// Server and database.
        name: String,
        /// The domain recorded in the database.
        found: String,
        /// The domain that this node serves.
        wanted: String,
    },
    /// A stored row cannot be decoded.
    #[error(
        "the store holds a row that cannot be read ({0}): restore it from a backup, or run the version that wrote it"
    )]
    Corrupt(String),
    /// The operation failed and may succeed when retried.
    #[error(
        "a store operation failed ({0}){remedy}",
        remedy = general_remedy(.0, ": if the error persists, check its disk and its server")
    )]
    Failed(String),
}

impl StoreError {
    /// Whether PostgreSQL responds, but lacks the database (3D000) or a table (42P01).
    pub fn is_missing(&self) -> bool {
        matches!(self, Self::Failed(why) if why.contains("(3D000)") || why.contains("(42P01)"))
    }

    /// Whether the store has no space left.
    pub fn is_full(&self) -> bool {
        matches!(self, Self::Failed(why) if Self::describes_full_store(why))
    }

    /// Like [`Self::is_full`], for the text of any error of this crate, such as the reason for a failed write.
    pub fn describes_full_store(error: &str) -> bool {
        // 53100 is PostgreSQL's code for a full disk.
        error.contains("the store is full") || error.contains("(53100)")
    }
}

/// Why a commit did not report success.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CommitError {
    /// The writer is fenced: it has lost the right to write. Either another node process has taken over its rooms, or
    /// the store has lost commits that the writer depends on. The store detects lost commits when its last commit
    /// number or a shard's owner differs from what the writer expects. Nothing was stored. The caller must discard its
    /// work and stop.
    #[error("the lane is closed: another incarnation has taken over, or the store has lost its last commits")]
    Fenced,
    /// A work item violates a constraint, so a retry would fail too. Nothing was stored.
    #[error("rejected by the store: {why}")]
    Rejected {
        /// The item's index among the items of this commit, if the backend can identify it.
        index: Option<usize>,
        /// The violated constraint.
        why: String,
    },
    /// A work item's shard now belongs to another node. Nothing was stored, but this node may still write to its other
    /// shards.
    ///
    /// This happens after the node has abandoned a shard move and resumed writing, if the store committed the move
    /// anyway.
    #[error("the shard has moved to another node")]
    StaleEpoch {
        /// The item's index among the items of this commit.
        index: usize,
    },
    /// The commit failed for a possibly transient reason, such as a full disk, a lock or an I/O error. Nothing was
    /// stored.
    #[error("not stored: {0}")]
    Failed(String),
    /// The commit may have succeeded. Call [`crate::Backend::resolve`] to find out.
    #[error("the outcome of the commit is unknown: {0}")]
    Unknown(String),
}
