//! Reads room lists, room logs and exports from a store. A running node uses this module to answer the administration
//! API, and the commands use it directly when they open a store themselves.

pub(crate) mod entry;
mod export;
mod log;
mod rooms;

use jid::BareJid;
use serde::Serialize;
use warren_admin::{Error, ErrorKind, Reply};
use warren_store::{Reader, StoreError};

pub use self::export::Export;
pub(crate) use self::export::files::FileRecord;
pub use self::log::RoomLog;
pub(crate) use self::log::first_position;
pub use self::rooms::Catalog;
pub(crate) use self::rooms::is_copy;
use crate::store::{StoreUrl, queries};

/// A result of any length that is read in pages of bounded size. Each page may be read on a different store connection.
pub trait Listing {
    /// Reads the next page, which may be empty. Returns `None` at the end.
    ///
    /// # Errors
    /// If the store cannot be read.
    fn next_page(&mut self, store: &mut dyn Reader) -> Result<Option<Vec<Reply>>, Error>;
}

/// Reads a listing to its end, and passes each reply to `emit`.
///
/// # Errors
/// If the store cannot be read, or `emit` fails.
pub fn for_each(
    mut listing: impl Listing,
    store: &mut dyn Reader,
    mut emit: impl FnMut(Reply) -> anyhow::Result<()>,
) -> anyhow::Result<()> {
    while let Some(page) = listing.next_page(store)? {
        page.into_iter().try_for_each(&mut emit)?;
    }
    Ok(())
}

/// Classifies a failed read for the administration API.
#[expect(clippy::needless_pass_by_value, reason = "an argument of `map_err`")]
pub(crate) fn store_error(error: StoreError) -> Error {
    let is_transient = matches!(error, StoreError::Failed(_) | StoreError::Unreachable { .. });
    Error::new(if is_transient { ErrorKind::Unavailable } else { ErrorKind::Internal }, error.to_string())
}

fn domain(store: &mut dyn Reader) -> Result<Box<str>, Error> {
    queries::domain(store).map_err(|error| match error.downcast() {
        Ok(error) => store_error(error),
        Err(no_service) => Error::new(ErrorKind::NotFound, no_service.to_string()),
    })
}

fn no_such_room(room: &BareJid, store: &StoreUrl) -> Error {
    Error::new(ErrorKind::NotFound, format!("there is no room {room} in the store {store}"))
}

fn record(value: &impl Serialize) -> Reply {
    Reply::Record(serde_json::value::to_raw_value(value).expect("a record consists of strings and numbers"))
}
