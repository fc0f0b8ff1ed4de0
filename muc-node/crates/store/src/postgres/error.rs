//! Classification of PostgreSQL errors.

use tokio_postgres::error::{DbError, Severity};

use super::MAX_NODE_CONNECTIONS;
use crate::error::CONNECTION_DEMAND;
use crate::{CommitError, StoreError};

/// Why a statement or transaction failed.
#[derive(Debug)]
pub enum PgError {
    /// The server rejected a statement because of its data, so a retry would fail too.
    Constraint(String),
    /// The server rejected a statement or connection for another reason.
    Refused(String),
    /// No server is accepting connections. Connecting has been retried already, so callers do not retry immediately.
    Unavailable(String),
    /// The connection is closed or unusable, and no `COMMIT` was outstanding.
    Lost(String),
    /// The transaction may or may not have been committed.
    Unknown(String),
    /// The result cannot be decoded.
    Corrupt(String),
    /// The node has lost the right to write, for example because another node has taken over from it.
    Fenced,
    /// A precondition no longer holds, so the transaction must be rolled back.
    Conflict,
    /// The work item at this index violates a constraint.
    Rejected(usize, String),
    /// The shard of the work item at this index has changed owner.
    StaleEpoch(usize),
}

impl PgError {
    /// Returns whether to discard the connection, because it is broken or may still be in a transaction. Reconnecting
    /// is cheap.
    pub fn requires_reconnect(&self) -> bool {
        !matches!(self, Self::Fenced | Self::Conflict | Self::Rejected(..) | Self::StaleEpoch(_) | Self::Constraint(_))
    }

    /// Converts the error to a human-readable message.
    pub fn into_message(self) -> String {
        match self {
            Self::Fenced => "the lane is closed".to_owned(),
            Self::Conflict => "a concurrent transaction changed the state".to_owned(),
            Self::StaleEpoch(_) => "the shard has moved to another node".to_owned(),
            Self::Constraint(why)
            | Self::Refused(why)
            | Self::Unavailable(why)
            | Self::Lost(why)
            | Self::Unknown(why)
            | Self::Corrupt(why)
            | Self::Rejected(_, why) => why,
        }
    }
}

impl From<PgError> for CommitError {
    fn from(error: PgError) -> Self {
        match error {
            PgError::Fenced => Self::Fenced,
            PgError::Rejected(index, why) => Self::Rejected { index: Some(index), why },
            PgError::StaleEpoch(index) => Self::StaleEpoch { index },
            PgError::Unknown(why) => Self::Unknown(why),
            other => Self::Failed(other.into_message()),
        }
    }
}

impl From<PgError> for StoreError {
    fn from(error: PgError) -> Self {
        match error {
            PgError::Corrupt(why) => Self::Corrupt(why),
            other => Self::Failed(other.into_message()),
        }
    }
}

impl From<tokio_postgres::Error> for PgError {
    fn from(error: tokio_postgres::Error) -> Self {
        let Some(db) = error.as_db_error() else { return Self::Lost(format_chain(&error)) };
        let why = describe(db);
        let code = db.code().code();
        let class = code.get(..2);
        match class {
            // Invalid credentials or an unknown database. A retry would fail in the same way.
            Some("28" | "3D") => return Self::Refused(why),
            _ if !matches!(db.parsed_severity(), Some(Severity::Error)) => return Self::Lost(why),
            _ => {}
        }
        match class {
            // Data exceptions, integrity constraint violations and exceeded program limits.
            Some("22" | "23" | "54") => Self::Constraint(why),
            // A read-only transaction means that this server is now a standby. Reconnecting may find the primary.
            _ if code == "25006" => Self::Lost(why),
            _ => Self::Refused(why),
        }
    }
}

/// Describes a server error in one line, with a remedy for common causes.
pub fn describe(db: &DbError) -> String {
    let remedy = match db.code().code() {
        "25006" => ": this server is a standby; list the primary, or all servers, in the connection string",
        "53100" => ": free up space on the server's disk",
        "53300" if db.message().contains("connections for") => {
            &format!(": {}", connection_limit_remedy("its CONNECTION LIMIT"))
        }
        "53300" => &format!(": {}", connection_limit_remedy("max_connections")),
        "08P01" if db.message().contains("max_client_conn") => {
            &format!(": {}", connection_limit_remedy("PgBouncer's max_client_conn"))
        }
        // A prepared statement is missing or exists already, so the session has changed under the client.
        "26000" | "42P05" => ": a pooler must not pool by transaction; set PgBouncer's pool_mode to session",
        "28P01" | "28000" | "3D000" => ": check the connection string",
        "42501" => ": grant the user the required privileges, or make it the owner of the tables",
        _ => "",
    };
    let detail = db.constraint().map_or_default(|name| format!(", {name}"));
    format!("PostgreSQL: {} ({}{detail}){remedy}", db.message(), db.code().code())
}

pub fn connection_limit_remedy(setting: &str) -> String {
    format!("raise {setting}, because {CONNECTION_DEMAND} {MAX_NODE_CONNECTIONS} connections")
}

/// Formats an error and its sources, omitting repeated text.
pub fn format_chain(error: &(dyn std::error::Error + 'static)) -> String {
    let mut text = error.to_string();
    let mut next = error.source();
    while let Some(cause) = next {
        let more = cause.to_string();
        if !text.contains(&more) {
            text = format!("{text}: {more}");
        }
        next = cause.source();
    }
    text
}
