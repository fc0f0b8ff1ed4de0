//! Ends the links that an administrator has created in a browser, together with that person's rights or password.

use std::collections::BTreeSet;

use warren_model::ClientSettings;
use warren_os::clock;
use warren_store::StoreError;
use warren_store::accounts::{ItemRow, Snapshot, Transaction};

use super::{address, admins, links};

type Result<T = ()> = std::result::Result<T, StoreError>;

/// The collection of items whose ids are those of an account's guest links. No client can read or change it.
const GUEST_LINKS: &str = "guest-links";

/// Records the creator of a new guest link, and forgets that account's links that have ended.
pub(super) fn record_guest_link(tx: &mut Transaction<'_>, account: &str, link: u64) -> Result {
    let current: BTreeSet<_> = tx.guest_links(clock::wall())?.iter().map(|link| link.id.to_string()).collect();
    for ended in tx.items_in(account, GUEST_LINKS)?.iter().filter(|item| !current.contains(&item.id)) {
        tx.delete_item(account, GUEST_LINKS, &ended.id)?;
    }
    let collection = GUEST_LINKS.to_owned();
    tx.put_item(&ItemRow { account: account.to_owned(), collection, id: link.to_string(), payload: Vec::new() })
}

/// Ends an account's sign-up, reset and guest links, and the access of those guests.
pub(super) fn end_links_of(tx: &mut Transaction<'_>, account: &str) -> Result {
    tx.delete_links_by(account)?;
    for item in tx.items_in(account, GUEST_LINKS)? {
        if let Ok(link) = item.id.parse() {
            links::end(tx, link)?;
        }
        tx.delete_item(account, GUEST_LINKS, &item.id)?;
    }
    Ok(())
}

/// The accounts that have links, and are no longer administrators.
pub(super) fn dismissed(db: &mut Snapshot<'_>, settings: &ClientSettings) -> Result<Vec<String>> {
    let mut creators: BTreeSet<_> = db.all_items_in(GUEST_LINKS)?.into_iter().map(|item| item.account).collect();
    creators.extend(db.account_links(clock::wall())?.into_iter().filter_map(|link| link.created_by));
    let mut dismissed = Vec::new();
    for name in creators {
        let Ok(user) = address(&name, &settings.clients) else { continue };
        if !admins::is_active_admin(db, &user, settings)? {
            dismissed.push(name);
        }
    }
    Ok(dismissed)
}
