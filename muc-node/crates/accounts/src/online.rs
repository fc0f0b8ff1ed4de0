//! The accounts that have sessions on this node: which credentials they used, and what they know of their data.
//! The sessions themselves belong to the gateway.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::time::Duration;

use jid::{BareJid, FullJid, Jid};
use warren_gateway::Reachability;
use warren_gateway::account::{AccountData, Event, LEGACY_BOOKMARKS, Positions, Summary};
use warren_model::{RoomId, UnixMs};
use warren_xmpp::Stanza;

use super::single_bookmark::ItemChange;
use super::{Error, Host};

/// The credential of a login through SASL ANONYMOUS. The ids of stored credentials start at 1.
pub(super) const ANONYMOUS: u64 = 0;

/// The stored state of an account at one moment.
pub(super) struct Loaded {
    /// The value of the store's change counter at that moment.
    pub version: u64,
    /// The expiry of each credential, or the reason that the account may not be connected.
    pub credentials: Result<BTreeMap<u64, Option<UnixMs>>, Error>,
    pub data: AccountData,
    pub member_rooms: BTreeSet<RoomId>,
    pub has_messages: bool,
}

#[derive(Default)]
pub(super) struct Online {
    entries: HashMap<BareJid, Entry>,
    /// The accounts whose stored read positions may differ from those that their sessions know.
    outdated_positions: BTreeSet<BareJid>,
}

#[derive(Default)]
#[expect(clippy::struct_excessive_bools, reason = "the flags are independent")]
struct Entry {
    reachability: Reachability,
    /// The credentials that clients have used on this node, and that are not known to be revoked.
    credentials: Vec<u64>,
    /// The time until which a client that has authenticated may still bind its session.
    keep_until: Duration,
    /// The [`Loaded::version`] on which the following fields are based.
    version: u64,
    /// When the first of `credentials` expires.
    expires_at: Option<UnixMs>,
    /// `None` until the account has been loaded.
    summary: Option<Summary>,
    /// The rooms of which the account was a member when `summary` was loaded.
    member_rooms: BTreeSet<RoomId>,
    /// `None` until the account has been loaded. After that, only `positions::serve` changes the positions of a stored
    /// account. No version orders them, so a slow reload could otherwise undo a newer change.
    positions: Option<Positions>,
    /// The version of the last [`ItemChange`] in `summary`.
    item_version: u64,
    /// Whether an [`ItemChange`] is being committed. A poll can see it before it reaches `summary`.
    is_writing_item: bool,
    /// Whether the declared bookmarks may have changed, which no version reflects.
    needs_reload: bool,
    /// Whether a session has subscribed to the notifications that hold the whole list of bookmarks.
    wants_bookmark_list: bool,
    /// The number of declared bookmarks that do not fit into the list.
    omitted_bookmarks: usize,
    has_messages: bool,
    /// The data of an anonymous guest, which is not stored.
    transient: Option<AccountData>,
}

impl Entry {
    /// Whether the entry reflects the account's changes up to `version`.
    fn is_current(&self, version: u64) -> bool {
        !self.needs_reload && self.version.max(self.item_version) >= version
    }

    fn set_data(&mut self, account: &BareJid, data: &AccountData, host: &dyn Host) {
        let summary = data.summary();
        if let Some(known) = self.summary.as_ref().filter(|known| **known != summary) {
            let events = data.events_since(known, account).into_iter().map(|event| event.message);
            for stanza in events.chain(summary.blocklist_pushes(known)) {
                host.send_to_session(stanza.to(&Jid::from(account.clone())));
            }
        }
        self.summary = Some(summary);
        let omitted = data.omitted_bookmarks();
        if omitted > std::mem::replace(&mut self.omitted_bookmarks, omitted) {
            tracing::warn!(
                %account,
                omitted,
                "the account's bookmark list is shortened, because too many rooms bookmark themselves for it; remove \
                 spec.bookmark from some FederatedRooms"
            );
        }
    }
}

fn notify(account: &BareJid, events: Vec<Event>, host: &dyn Host) {
    for event in events {
        host.send_to_session(event.message.to(&Jid::from(account.clone())));
    }
}

impl Online {
    /// Watches a credential for revocation. Returns false if it is already watched.
    pub fn add_login(&mut self, account: &BareJid, credential: u64, keep_until: Duration) -> bool {
        let entry = self.entries.entry(account.clone()).or_default();
        entry.keep_until = entry.keep_until.max(keep_until);
        if credential == ANONYMOUS && entry.transient.is_none() {
            (entry.transient, entry.summary) = (Some(AccountData::default()), Some(Summary::default()));
        }
        let is_new = !entry.credentials.contains(&credential);
        entry.credentials.extend(is_new.then_some(credential));
        is_new
    }

    /// Records that the account has a session, before the gateway reports its reachability.
    pub fn set_connected(&mut self, account: &BareJid) {
        let entry = self.entries.entry(account.clone()).or_default();
        entry.reachability = entry.reachability.max(Reachability::Connected);
    }

    pub fn set_reachability(&mut self, account: &BareJid, reachability: Reachability) {
        if let Some(entry) = self.entries.get_mut(account) {
            entry.reachability = reachability;
        }
    }

    pub fn send_last_published(&mut self, session: &FullJid, nodes: &[&str], host: &dyn Host) {
        let account = session.to_bare();
        if let Some(entry) = self.entries.get_mut(&account) {
            entry.wants_bookmark_list |= nodes.contains(&LEGACY_BOOKMARKS);
        }
        let events = self.summary(&account).map_or_default(|summary| summary.last_published(&account));
        for event in events.iter().filter(|event| nodes.contains(&event.node)) {
            host.send_to_session(event.message.to(&Jid::from(session.clone())));
        }
    }

    fn summary(&self, account: &BareJid) -> Option<&Summary> {
        self.entries.get(account)?.summary.as_ref()
    }

    pub fn stamp_presence(&self, presence: &mut Stanza) {
        if let Some(summary) = presence.head.from.as_ref().and_then(|from| self.summary(&from.to_bare())) {
            summary.stamp_presence(presence);
        }
    }

    /// Disconnects the logins that are no longer valid, and notifies the sessions of changes to the data. A state that
    /// is older than the last one is ignored.
    pub fn update(&mut self, account: &BareJid, loaded: &Loaded, host: &dyn Host) {
        let Some(entry) = self.entries.get_mut(account).filter(|entry| entry.version <= loaded.version) else { return };
        entry.credentials.retain(|id| {
            let reason = match &loaded.credentials {
                // An id is a value of the change counter, so this credential was created after the state was read.
                _ if *id > loaded.version => return true,
                Ok(valid) if valid.contains_key(id) => return true,
                Ok(_) => "the password or the browser session is no longer valid: log in again".to_owned(),
                Err(error) => error.to_string(),
            };
            tracing::info!(%account, reason, "disconnecting an account");
            host.disconnect(account, *id, &reason);
            false
        });
        let expiry = |id| *loaded.credentials.as_ref().ok()?.get(id)?;
        entry.expires_at = entry.credentials.iter().filter_map(expiry).min();
        (entry.version, entry.has_messages) = (loaded.version, loaded.has_messages);
        if loaded.credentials.is_ok() && loaded.version >= entry.item_version {
            entry.needs_reload = false;
            entry.member_rooms.clone_from(&loaded.member_rooms);
            entry.set_data(account, &loaded.data, host);
        }
        let stored = Positions::of(&loaded.data);
        if loaded.credentials.is_ok() && *entry.positions.get_or_insert_with(|| stored.clone()) != stored {
            self.outdated_positions.insert(account.clone());
        }
    }

    /// Notes that the read positions of an account have changed, if it is connected.
    pub fn outdate_positions(&mut self, account: BareJid) {
        if self.entries.get(&account).is_some_and(|entry| entry.transient.is_none()) {
            self.outdated_positions.insert(account);
        }
    }

    pub fn outdate_all_positions(&mut self) {
        let stored = self.entries.iter().filter(|(_, entry)| entry.transient.is_none());
        self.outdated_positions.extend(stored.map(|(account, _)| account.clone()));
    }

    pub fn has_outdated_positions(&self) -> bool {
        !self.outdated_positions.is_empty()
    }

    /// Removes up to `max` outdated accounts. One that is still being loaded stays, because that load may be older.
    pub fn take_outdated_positions(&mut self, max: usize) -> Vec<BareJid> {
        self.outdated_positions.retain(|account| self.entries.contains_key(account));
        let is_loaded = |account: &BareJid| self.entries.get(account).is_some_and(|entry| entry.positions.is_some());
        self.outdated_positions.extract_if(.., is_loaded).take(max).collect()
    }

    /// Changes the read positions that the account's sessions know, and sends them the resulting notifications.
    pub fn update_positions(
        &mut self,
        account: &BareJid,
        host: &dyn Host,
        change: impl FnOnce(&mut Positions) -> Vec<Event>,
    ) {
        match self.entries.get_mut(account).and_then(|entry| entry.positions.as_mut()) {
            Some(positions) => notify(account, change(positions), host),
            None => self.outdate_positions(account.clone()),
        }
    }

    /// Notifies the sessions of a change. Returns false if that takes the account's whole state.
    pub fn update_item(&mut self, account: &BareJid, change: &ItemChange, host: &dyn Host) -> bool {
        let Some(entry) = self.entries.get_mut(account) else { return true };
        if entry.is_current(change.version) {
            return true;
        }
        if entry.wants_bookmark_list || !entry.is_current(change.previous_version) {
            return false;
        }
        let Some(summary) = &mut entry.summary else { return false };
        notify(account, summary.replace_bookmark(&change.before, &change.after, account), host);
        entry.item_version = change.version;
        true
    }

    pub fn set_writing_item(&mut self, account: &BareJid, is_writing: bool) {
        if let Some(entry) = self.entries.get_mut(account) {
            entry.is_writing_item = is_writing;
        }
    }

    pub fn is_writing_item(&self, account: &BareJid) -> bool {
        self.entries.get(account).is_some_and(|entry| entry.is_writing_item)
    }

    /// Keeps changes of single items from overtaking the next load of each account. Returns the accounts.
    pub fn outdate_all(&mut self) -> Vec<BareJid> {
        self.entries.values_mut().for_each(|entry| entry.needs_reload = true);
        self.accounts().cloned().collect()
    }

    /// Whether the account is connected, and its change with this `version` has not been applied.
    pub fn is_behind(&self, account: &BareJid, version: u64) -> bool {
        self.entries.get(account).is_some_and(|entry| !entry.is_current(version))
    }

    /// Whether the account is connected, and its sessions know of other memberships than `rooms`.
    pub fn has_other_memberships(&self, account: &BareJid, rooms: &BTreeSet<RoomId>) -> bool {
        self.entries.get(account).is_some_and(|entry| entry.transient.is_none() && entry.member_rooms != *rooms)
    }

    /// The data of an anonymous guest. `None` for any other account.
    pub fn transient_data(&self, account: &BareJid) -> Option<&AccountData> {
        self.entries.get(account)?.transient.as_ref()
    }

    pub fn set_transient_data(&mut self, account: &BareJid, data: AccountData, host: &dyn Host) {
        if let Some(entry) = self.entries.get_mut(account) {
            entry.set_data(account, &data, host);
            notify(account, entry.positions.get_or_insert_default().replace_all(&data, account), host);
            entry.transient = Some(data);
        }
    }

    pub fn is_available(&self, account: &BareJid) -> bool {
        self.entries.get(account).is_some_and(|entry| entry.reachability == Reachability::Available)
    }

    /// Whether stored messages wait for the account, and a session here can receive them.
    pub fn awaits_messages(&self, account: &BareJid) -> bool {
        self.entries.get(account).is_some_and(|entry| entry.has_messages) && self.is_available(account)
    }

    pub fn contains(&self, account: &BareJid) -> bool {
        self.entries.contains_key(account)
    }

    pub fn accounts(&self) -> impl Iterator<Item = &BareJid> {
        self.entries.keys()
    }

    /// The accounts that have a login whose validity has ended.
    pub fn expired(&self, now: UnixMs) -> impl Iterator<Item = &BareJid> {
        self.entries
            .iter()
            .filter(move |(_, entry)| entry.expires_at.is_some_and(|at| at <= now))
            .map(|(account, _)| account)
    }

    pub fn forget_idle(&mut self, now: Duration) {
        self.entries.retain(|_, entry| entry.reachability != Reachability::Offline || now < entry.keep_until);
    }

    pub fn has_login(&self, account: &BareJid, credential: u64) -> bool {
        self.entries.get(account).is_some_and(|entry| entry.credentials.contains(&credential))
    }

    pub fn disconnect(&mut self, account: &BareJid, reason: &str, host: &dyn Host) {
        let credentials = self.entries.get_mut(account).map(|entry| std::mem::take(&mut entry.credentials));
        credentials.into_iter().flatten().for_each(|id| host.disconnect(account, id, reason));
    }

    pub fn disconnect_all(&mut self, reason: &str, host: &dyn Host) {
        for (account, entry) in self.entries.drain() {
            entry.credentials.iter().for_each(|id| host.disconnect(&account, *id, reason));
        }
    }
}
