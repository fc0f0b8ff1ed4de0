//! The addresses that direct users block (XEP-0191).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use jid::{BareJid, Jid};

/// One account's blocked addresses.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Blocklist(BTreeSet<String>);

impl Blocklist {
    /// The entries that would block `address`: the address itself, its bare JID and its domain.
    pub fn entries_for(address: &Jid) -> [&str; 3] {
        let full = address.as_str();
        [full, full.split_once('/').map_or(full, |(bare, _)| bare), address.domain().as_str()]
    }

    /// Whether the list blocks `address`.
    pub fn covers(&self, address: &Jid) -> bool {
        Self::entries_for(address).into_iter().any(|entry| self.0.contains(entry))
    }

    /// Whether the list blocks `user`, or one of that user's resources.
    pub fn covers_any_resource(&self, user: &BareJid) -> bool {
        self.covers(user) || self.0.range(format!("{user}/")..format!("{user}0")).next().is_some()
    }
}

impl FromIterator<String> for Blocklist {
    fn from_iter<T: IntoIterator<Item = String>>(entries: T) -> Self {
        Self(entries.into_iter().collect())
    }
}

/// The blocklists of all accounts of a site that have one. Clones share the lists.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Blocklists(BTreeMap<BareJid, Arc<Blocklist>>);

impl Blocklists {
    /// The list of `account`, unless it is empty.
    pub fn of(&self, account: &BareJid) -> Option<&Arc<Blocklist>> {
        self.0.get(account)
    }

    /// Whether `account` blocks `other`. No entry separates an account from its own sessions.
    pub fn blocks(&self, account: &BareJid, other: &Jid) -> bool {
        self.of(account).is_some_and(|list| list.covers(other) && other.to_bare() != *account)
    }

    /// Replaces the list of `account`. Returns whether it has changed.
    pub fn set(&mut self, account: BareJid, list: Blocklist) -> bool {
        if list.0.is_empty() {
            return self.0.remove(&account).is_some();
        }
        let is_changed = self.of(&account).is_none_or(|old| **old != list);
        if is_changed {
            self.0.insert(account, Arc::new(list));
        }
        is_changed
    }
}
