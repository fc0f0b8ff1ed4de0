//! Opens the store for a node that writes to it, and reads the node's initial state.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use anyhow::anyhow;
use warren_model::Lane;
use warren_node::StoredState;
use warren_node::host::Epochs;
use warren_store::{Backend, Incarnation, Options, Ownership, Postgres, Sqlite, StoreError};

use crate::clock;

/// A store that this node has opened for writing.
pub struct Opened {
    /// The backend to pass to [`Store::start`](super::Store::start).
    pub backend: Box<dyn Backend>,
    /// Identifies this node's sequence of commits in the store. Another process fences this node by marking the lane as
    /// closed, after which the store rejects commits on it.
    pub lane: Lane,
    /// The shards (groups of rooms) that this node owns, each with its ownership epoch.
    pub epochs: Epochs,
    /// The stored state that the node starts with.
    pub stored: StoredState,
}

/// Opens a SQLite file, takes it over from its previous owner and reads the node's initial state. Blocks.
///
/// # Errors
/// If the file cannot be opened, taken over or read.
pub fn open_sqlite(path: &Path, max_pages: Option<u32>, me: Incarnation) -> anyhow::Result<Opened> {
    let options = Options { max_pages, ..Options::default() };
    let startup_error = |action: &str, e: StoreError| match e {
        // Replace this error's message, because it announces a retry and startup does not retry.
        StoreError::Failed(why) => {
            anyhow!("the store {} cannot be {action} ({why}): free up disk space or repair it", path.display())
        }
        e => e.into(),
    };
    let mut store = Sqlite::open(path, options).map_err(|e| startup_error("opened", e))?;
    close_to_other_users(path);
    let Ownership { epoch, lane, .. } =
        store.take_over(me, clock::wall()).map_err(|e| startup_error("taken over", e))?;
    let stored = StoredState::read(&mut store).map_err(|e| startup_error("read", e))?;
    Ok(Opened { backend: Box::new(store), lane, epochs: Epochs::all(epoch), stored })
}

/// Takes the permissions of other users from the store's files, which a copied backup may have. Group access stays,
/// because it is usually deliberate, as on Kubernetes volumes.
fn close_to_other_users(store: &Path) {
    for file in ["", "-wal", "-shm", ".lock"].map(|end| format!("{}{end}", store.display())) {
        let Ok(mode) = fs::metadata(&file).map(|found| found.permissions().mode()) else { continue };
        if mode & 0o007 != 0
            && let Err(error) = fs::set_permissions(&file, PermissionsExt::from_mode(mode & !0o007))
        {
            tracing::warn!(%error, "every user of this machine can read the store's secrets and messages: chmod 600 {file}");
        }
    }
}

/// Reads the initial state of a node that shares a PostgreSQL store. The node owns no shards yet. Blocks.
///
/// # Errors
/// If the store cannot be read.
pub fn open_shared(mut store: Postgres, lane: Lane) -> anyhow::Result<Opened> {
    let stored = StoredState::objects_only(&mut store)?;
    Ok(Opened { backend: Box::new(store), lane, epochs: Epochs::none(), stored })
}
