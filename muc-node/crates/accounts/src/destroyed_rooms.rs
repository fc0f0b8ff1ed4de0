//! Deletes the bookmarks of destroyed private rooms. They would lead the members to whoever takes the address later.
//!
//! A room's commit never writes the account tables, so it only marks its tombstone.

use std::time::Duration;

use tokio::time::sleep;
use warren_gateway::account::Collection;

use super::{Accounts, Result};

const INTERVAL: Duration = Duration::from_secs(2);
/// Each room costs a scan of the accounts' items while the transaction holds its lock.
const ROOMS_PER_TRANSACTION: usize = 10;

/// Every node does this, because the work is idempotent.
pub(super) async fn delete_bookmarks(accounts: Accounts) {
    loop {
        sleep(INTERVAL).await;
        // A failure has been logged, and the next round retries.
        drop(delete_some(&accounts).await);
    }
}

async fn delete_some(accounts: &Accounts) -> Result<()> {
    let settings = accounts.current_settings()?;
    if accounts.read(|db| Ok(db.destroyed_with_bookmarks(1)?)).await?.is_empty() {
        return Ok(());
    }
    accounts
        .write(move |tx| {
            for room in tx.destroyed_with_bookmarks(ROOMS_PER_TRANSACTION)? {
                tx.delete_bookmarks_of(&room, Collection::Bookmark.name(), &settings.clients.domain)?;
            }
            Ok(())
        })
        .await
}
