//! `muc-node copy-store`: moves a site from SQLite to PostgreSQL.

use std::io::Write;
use std::path::PathBuf;

use anyhow::{bail, ensure};
use clap::Args;
use warren_store::{CopyError, StoreError, copy_store};

use crate::store::StoreUrl;

const DIRECTION: &str = "the command copies only from SQLite to PostgreSQL: write `muc-node copy-store rooms.db --store \
                         postgres://USER@HOST/DATABASE`";

/// The arguments of `copy-store`.
#[derive(Debug, Args)]
pub struct CopyStoreArgs {
    /// The SQLite store, or a backup of it. Its data is not changed
    #[arg(value_name = "FILE")]
    source: PathBuf,
    /// The database to fill, which must have no tables: postgres://USER:PASSWORD@HOST/DATABASE. Prefer the environment
    /// variable if the URL contains a password
    #[arg(long, env = "WARREN_STORE", hide_env_values = true, value_name = "URL")]
    store: StoreUrl,
}

/// Copies the store, and prints the next step.
///
/// # Errors
/// If either store is in use, or the copy fails.
pub fn run(args: &CopyStoreArgs, out: &mut impl Write) -> anyhow::Result<()> {
    let StoreUrl::Postgres(dsn) = &args.store else { bail!(DIRECTION) };
    let path = match args.source.to_str().map(str::parse) {
        Some(Ok(StoreUrl::Sqlite { path, .. })) => path,
        Some(Ok(StoreUrl::Postgres(_))) => bail!(DIRECTION),
        _ => args.source.clone(),
    };
    let file = path.display();
    ensure!(
        path.is_file(),
        "cannot find the file {file}: name the node's SQLite store, and run this as the node's user"
    );
    let rows = match copy_store(&path, dsn) {
        Err(CopyError::Store(StoreError::Locked { holder, .. })) => {
            bail!(
                "{file} is in use by another process{holder}: stop the node, or the copy would miss its next messages"
            )
        }
        Err(CopyError::Store(StoreError::NotAStore { why, .. })) => {
            bail!("{file} is not a Warren store ({why}): name the node's SQLite store, or a backup of it")
        }
        result => result?,
    };
    writeln!(out, "Copied {rows} rows from {file} to {}.", args.store.location())?;
    writeln!(out, "Start the node with the new --store, and with --name and --mesh (see docs/clustering.md).")?;
    writeln!(out, "Do not run a node on {file} as well: both stores have the same identity.")?;
    Ok(())
}
