//! This node's copy of the blocklists (XEP-0191) of all accounts, which the rooms and the gateways enforce.

use std::collections::BTreeMap;
use std::sync::Arc;

use jid::{BareJid, Jid};
use warren_gateway::account::Collection;
use warren_model::{Blocklist, Blocklists, ClientsConfig, GUEST_PREFIX};
use warren_store::StoreError;
use warren_store::accounts::{AccountRow, Snapshot};

use super::{Error, address, name_of};

/// A guest's blocklist is small, because a site may let anyone become a guest, and every node keeps all
/// blocklists in memory.
const MAX_GUEST_LIST_BYTES: usize = 1 << 10;

/// Fails if the account `name` is a guest whose stored list is too long.
pub(super) fn check_guest_limit(db: &mut Snapshot<'_>, name: &str) -> Result<(), Error> {
    if !name.starts_with(GUEST_PREFIX) {
        return Ok(());
    }
    let bytes: usize = db.items_in(name, Collection::Blocked.name())?.iter().map(|item| item.id.len()).sum();
    if bytes > MAX_GUEST_LIST_BYTES {
        return Err(Error::Invalid("a guest's blocklist is full: unblock another address first".to_owned()));
    }
    Ok(())
}

/// Whether the stored list of `account` blocks `other`. Unlike the copy, this is current on every node.
pub(super) fn blocks(db: &mut Snapshot<'_>, account: &BareJid, other: &Jid) -> Result<bool, StoreError> {
    if other.to_bare() == *account {
        return Ok(false);
    }
    let name = name_of(account);
    for entry in Blocklist::entries_for(other) {
        if db.item(&name, Collection::Blocked.name(), entry)?.is_some() {
            return Ok(true);
        }
    }
    Ok(false)
}

/// The blocklists that one poll has read.
pub(super) struct Update {
    /// Whether `lists` replaces all blocklists, so that an account without an entry has an empty one.
    is_complete: bool,
    /// The entries of each account, by name.
    lists: BTreeMap<String, Vec<String>>,
}

impl Update {
    pub fn read_all(db: &mut Snapshot<'_>) -> Result<Self, StoreError> {
        let mut lists = BTreeMap::<_, Vec<_>>::new();
        for item in db.all_items_in(Collection::Blocked.name())? {
            lists.entry(item.account).or_default().push(item.id);
        }
        Ok(Self { is_complete: true, lists })
    }

    pub fn read_changed(db: &mut Snapshot<'_>, rows: &[AccountRow], deleted: &[String]) -> Result<Self, StoreError> {
        let mut lists: BTreeMap<_, _> = deleted.iter().map(|name| (name.clone(), Vec::new())).collect();
        for row in rows {
            let items = db.items_in(&row.name, Collection::Blocked.name())?;
            lists.insert(row.name.clone(), items.into_iter().map(|item| item.id).collect());
        }
        Ok(Self { is_complete: false, lists })
    }

    /// Updates `copy`. Returns its new value if it may have changed.
    pub fn apply(self, copy: &mut Blocklists, config: &ClientsConfig) -> Option<Arc<Blocklists>> {
        let mut is_changed = self.is_complete;
        if self.is_complete {
            *copy = Blocklists::default();
        }
        for (name, entries) in self.lists {
            if let Ok(account) = address(&name, config) {
                is_changed |= copy.set(account, entries.into_iter().collect());
            }
        }
        is_changed.then(|| Arc::new(copy.clone()))
    }
}
