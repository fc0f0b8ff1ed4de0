//! Parses the value of `--store`, and opens the connections that need no ownership of the store.

use std::ffi::OsStr;
use std::fmt;
use std::path::{Path, PathBuf};
use std::str::FromStr;
use std::time::Duration;

use anyhow::{Context, bail};
use clap::builder::{TypedValueParser, ValueParserFactory};
use clap::error::ErrorKind;
use clap::{Arg, Command};
use warren_room::erasure::tags_of;
use warren_room::search::terms_of;
use warren_store::accounts::AccountStore;
use warren_store::files::FileStore;
use warren_store::{
    LogSummary, Options, Postgres, PostgresOptions, PostgresReader, Reader, SearchIndex, SqliteReader, StoreError,
};

/// How long a node that vanishes during a transaction on accounts or files blocks those of the other nodes. It is
/// below their statement timeout.
const ACCOUNT_IDLE_TIMEOUT: Duration = Duration::from_secs(3);

/// The location of a store.
#[derive(Clone, PartialEq, Eq)]
pub enum StoreUrl {
    /// `sqlite:FILE`, or `sqlite:FILE?max_page_count=N` to bound the file to N pages of 4 KiB.
    Sqlite {
        /// The database file.
        path: PathBuf,
        /// The maximum size of the file, in pages of 4 KiB.
        max_pages: Option<u32>,
    },
    /// A PostgreSQL connection string in libpq's syntax.
    Postgres(String),
}

impl fmt::Debug for StoreUrl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

/// Omits the PostgreSQL connection string, which may contain a password.
impl fmt::Display for StoreUrl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Sqlite { path, .. } => path.display().fmt(f),
            Self::Postgres(_) => f.write_str("in PostgreSQL"),
        }
    }
}

/// Clap's default errors quote the value, which may contain a password.
impl ValueParserFactory for StoreUrl {
    type Parser = RedactingParser;

    fn value_parser() -> Self::Parser {
        RedactingParser
    }
}

#[derive(Clone)]
pub struct RedactingParser;

impl TypedValueParser for RedactingParser {
    type Value = StoreUrl;

    fn parse_ref(&self, command: &Command, _: Option<&Arg>, value: &OsStr) -> Result<StoreUrl, clap::Error> {
        let url = value.to_str().ok_or_else(|| "it is not UTF-8".to_owned()).and_then(str::parse);
        url.map_err(|why| {
            command.clone().error(ErrorKind::ValueValidation, format!("--store (or WARREN_STORE): {why}"))
        })
    }
}

impl FromStr for StoreUrl {
    type Err = String;

    fn from_str(url: &str) -> Result<Self, String> {
        let Some(rest) = url.strip_prefix("sqlite:") else {
            // Detect libpq's keyword/value form, such as `host=db`, by its leading `name=`. The PostgreSQL backend
            // later checks that the keyword is valid.
            let is_name = |name: &str| name.trim().bytes().all(|b| b.is_ascii_lowercase() || b == b'_');
            let keywords = url.split_once('=').is_some_and(|(name, _)| is_name(name));
            if keywords || url.starts_with("postgres://") || url.starts_with("postgresql://") {
                return Ok(Self::Postgres(url.to_owned()));
            }
            return Err("it must begin with sqlite: as in sqlite:rooms.db, or with postgres:// as in \
                        postgres://warren@db.example.org/warren"
                .to_owned());
        };
        let (path, query) = rest.split_once('?').unwrap_or((rest, ""));
        if path.is_empty() {
            return Err("the file name is missing: write sqlite:rooms.db".to_owned());
        }
        let max_pages = match query.split_once('=') {
            None if query.is_empty() => None,
            Some(("max_page_count", pages)) => {
                Some(pages.parse().map_err(|_| format!("max_page_count must be a number of pages, not {pages:?}"))?)
            }
            _ => return Err(format!("unknown option {query:?}: the only option is max_page_count=N")),
        };
        Ok(Self::Sqlite { path: path.into(), max_pages })
    }
}

impl StoreUrl {
    /// The file, or the servers and the database. It never contains credentials.
    pub fn location(&self) -> String {
        match self {
            Self::Sqlite { path, .. } => canonical_path(path).as_ref().unwrap_or(path).display().to_string(),
            Self::Postgres(dsn) => Postgres::name_of(dsn).unwrap_or_else(|| "PostgreSQL".to_owned()),
        }
    }

    /// Checks that a SQLite store exists. Does nothing for PostgreSQL.
    ///
    /// # Errors
    /// If the file does not exist.
    pub fn ensure_exists(&self) -> anyhow::Result<()> {
        match self {
            Self::Sqlite { path, .. } if !path.is_file() => {
                bail!("there is no store {}: use the same --store as the node", path.display())
            }
            _ => Ok(()),
        }
    }

    /// A connection to the store's account tables. It is opened on first use.
    ///
    /// # Errors
    /// If the PostgreSQL connection string is invalid.
    pub fn accounts(&self) -> Result<AccountStore, StoreError> {
        match self {
            Self::Sqlite { path, max_pages } => {
                Ok(AccountStore::sqlite(path, Options { max_pages: *max_pages, ..Options::default() }))
            }
            Self::Postgres(dsn) => AccountStore::postgres(
                dsn,
                PostgresOptions { idle_timeout: ACCOUNT_IDLE_TIMEOUT, ..PostgresOptions::default() },
            ),
        }
    }

    /// A connection to the store's file tables. It is opened on first use.
    ///
    /// # Errors
    /// If the PostgreSQL connection string is invalid.
    pub fn files(&self) -> anyhow::Result<FileStore> {
        Ok(match self {
            Self::Sqlite { path, max_pages } => {
                FileStore::sqlite(path, Options { max_pages: *max_pages, ..Options::default() })
            }
            Self::Postgres(dsn) => FileStore::postgres(
                dsn,
                PostgresOptions { idle_timeout: ACCOUNT_IDLE_TIMEOUT, ..PostgresOptions::default() },
            )?,
        })
    }

    /// Returns a connection to the store's search index, which connects on first use.
    ///
    /// # Errors
    /// If the connection string is invalid.
    pub fn search_index(&self) -> Result<SearchIndex, StoreError> {
        match self {
            Self::Sqlite { path, max_pages } => {
                Ok(SearchIndex::sqlite(path, Options { max_pages: *max_pages, ..Options::default() }, terms_of))
            }
            Self::Postgres(dsn) => SearchIndex::postgres(dsn, PostgresOptions::default(), terms_of),
        }
    }

    /// Returns a connection that maintains the summaries of the room logs.
    ///
    /// # Errors
    /// If the connection string is invalid.
    pub fn log_summary(&self) -> Result<LogSummary, StoreError> {
        match self {
            Self::Sqlite { path, max_pages } => {
                Ok(LogSummary::sqlite(path, Options { max_pages: *max_pages, ..Options::default() }, tags_of))
            }
            Self::Postgres(dsn) => LogSummary::postgres(dsn, PostgresOptions::default(), tags_of),
        }
    }

    /// Opens the store read-only, which is safe while a node is running on it.
    ///
    /// # Errors
    /// If the store does not exist or cannot be opened.
    pub fn reader(&self) -> anyhow::Result<Box<dyn Reader>> {
        self.ensure_exists()?;
        self.reader_if_exists()?.context("there is no store in this database yet: use the same --store as the node")
    }

    /// Like [`Self::reader`], but returns `None` if the store does not exist yet.
    ///
    /// # Errors
    /// If the store cannot be opened.
    pub fn reader_if_exists(&self) -> anyhow::Result<Option<Box<dyn Reader>>> {
        Ok(match self {
            Self::Sqlite { path, .. } if !path.exists() => None,
            Self::Sqlite { path, .. } => Some(Box::new(SqliteReader::open_read_only(path)?)),
            Self::Postgres(dsn) => {
                let reader = PostgresReader::open_read_only(dsn, PostgresOptions::default())?;
                reader.map(|reader| Box::new(reader) as Box<dyn Reader>)
            }
        })
    }
}

/// Returns the absolute path without symbolic links, also of a file that the node has yet to create.
pub(crate) fn canonical_path(path: &Path) -> Option<PathBuf> {
    let path = std::path::absolute(path).ok()?;
    path.canonicalize().ok().or_else(|| Some(path.parent()?.canonicalize().ok()?.join(path.file_name()?)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn store_urls_are_parsed_or_rejected_with_a_reason() {
        let url = |text: &str| text.parse::<StoreUrl>();
        assert_eq!(url("sqlite:a/b.db"), Ok(StoreUrl::Sqlite { path: "a/b.db".into(), max_pages: None }));
        assert_eq!(url("sqlite:b?max_page_count=9"), Ok(StoreUrl::Sqlite { path: "b".into(), max_pages: Some(9) }));
        let dsn = "postgres://warren:carrot@db/warren";
        assert_eq!(url(dsn), Ok(StoreUrl::Postgres(dsn.to_owned())));
        for keywords in ["service=chat", "host = db", "hostaddr=::1", "password=a://b host=db"] {
            assert_eq!(url(keywords), Ok(StoreUrl::Postgres(keywords.to_owned())));
        }
        assert!(!format!("{:?}", url(dsn)).contains("carrot"), "the password must not be logged");
        for (invalid, expected) in [
            ("rooms.db", "begin with sqlite:"),
            ("mysql://x", "postgres://"),
            ("sqlite:", "missing"),
            ("sqlite:b?max_page_count=x", "a number of pages"),
            ("sqlite:b?mode=ro", "unknown option"),
        ] {
            let error = url(invalid).unwrap_err();
            assert!(error.contains(expected), "{invalid}: {error}");
        }
    }
}
