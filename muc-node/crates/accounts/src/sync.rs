//! The background work of a node: following the changes to accounts, and deleting what has expired.

use std::collections::{BTreeSet, HashMap, HashSet};
use std::sync::Arc;
use std::time::Duration;

use jid::BareJid;
use tokio::time::sleep;
use warren_model::people::Names;
use warren_model::phone::Phones;
use warren_model::{Blocklists, ClientSettings, Group, Secret, UnixMs};
use warren_os::clock;
use warren_store::StoreError;
use warren_store::accounts::{AccountRow, BookmarkedRoom, Meta, Snapshot};

use super::data::omitted_bookmarks;
use super::directory::Directory;
use super::phones::{self, Standings};
use super::{
    Accounts, CheckedPhones, Error, Result, UnknownGroups, account_links, address, blocklists, creators, links, manage,
    memberships, people, push, unknown_groups,
};

/// The longest time for which a node acts on an outdated account while the store is reachable.
pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// The shortest time between two polls. It batches the changes of a busy node.
const MIN_POLL_GAP: Duration = Duration::from_millis(20);
/// The number of connected accounts whose bookmarks are updated between two polls, after a change to the rooms.
const RELOADS_PER_POLL: usize = 100;
/// The shortest time between two checks for expiry, which visit all accounts.
const MIN_EXPIRY_GAP: Duration = Duration::from_millis(250);
const BOOKMARKS_INTERVAL: Duration = Duration::from_secs(2);
const PAGE_ROWS: usize = 1000;
const CLEANUP_INTERVAL: Duration = Duration::from_mins(1);
/// The number of rows of each kind that one cleanup transaction deletes. It bounds the time that it holds the lock.
const CLEANUP_ROWS: usize = 100;

/// How far this node has applied the configuration and the changes to accounts.
#[derive(Clone, Debug, Default)]
pub(super) struct Progress {
    settings: Option<Arc<ClientSettings>>,
    version: u64,
    last_deletion: u64,
    pub people: Option<Names>,
    /// The enabled accounts whose ntfy topic has been revoked.
    pub lost_topics: BTreeSet<String>,
    /// See [`phones::Follower::is_waiting`].
    awaits_phones: bool,
    /// See [`phones::Follower::alone_since`].
    pub alone_since: Option<UnixMs>,
}

impl Progress {
    pub fn has_applied(&self, settings: &Arc<ClientSettings>) -> bool {
        self.settings.as_ref().is_some_and(|applied| Arc::ptr_eq(applied, settings))
    }

    pub fn admits_pages(&self) -> bool {
        self.settings.is_some() && !self.awaits_phones
    }

    pub fn version(&self) -> u64 {
        self.version
    }
}

#[derive(Default)]
struct Follower {
    progress: Progress,
    directory: Directory,
    phones: phones::Follower,
    /// Whether there were administrators when the links for the first one were last settled.
    had_admins: Option<bool>,
    /// The administrators for whom the links of former ones were last ended.
    admins: Option<BTreeSet<BareJid>>,
    blocklists: Blocklists,
    /// Whether the last poll has passed blocklists or followers to the rooms.
    has_new_choices: bool,
    /// The connected accounts that must be reloaded now.
    changed: HashSet<BareJid>,
    /// The connected accounts whose declared bookmarks may be outdated.
    outdated: Vec<BareJid>,
    memberships: memberships::Watcher,
    bookmarked_rooms: Vec<BookmarkedRoom>,
    /// When to read `bookmarked_rooms` again, in monotonic time.
    bookmarks_due: Duration,
    expiry_due: Duration,
    /// The changes that this node was probably still applying by itself at the last poll, each with its version.
    postponed: Vec<(BareJid, u64)>,
}

/// The accounts that have changed since a poll.
struct Changes {
    meta: Meta,
    /// Whether `rows` holds all accounts, because it is unknown which ones have been deleted.
    is_complete: bool,
    rows: Vec<AccountRow>,
    /// The names of the deleted accounts. One that was created again is also in `rows`.
    deleted: Vec<String>,
    /// The names of the erased accounts among `rows`.
    unlisted: BTreeSet<String>,
    /// The groups of the invited guests among `rows`, by the id of their link.
    guest_groups: HashMap<u64, Group>,
    /// See [`push::device_groups`].
    device_groups: HashMap<String, Vec<Group>>,
    losses: push::Losses,
    /// The shared phones of the accounts among `rows`.
    standings: Standings,
    /// The shared phones that have changed.
    phones: Phones,
    has_unsettled_links: bool,
    blocklists: blocklists::Update,
}

pub(super) async fn follow_changes(accounts: Accounts) {
    let (mut settings, mut follower, mut is_failing) = (accounts.0.settings.clone(), Follower::default(), false);
    loop {
        let current = settings.borrow_and_update().clone();
        let result = if let Some(current) = current {
            follower.poll(&accounts, current).await
        } else {
            if follower.progress.people.is_some() {
                accounts.0.host.set_people(None).await;
            }
            accounts.0.host.report_lost_topics(BTreeSet::new());
            accounts.0.host.report_unknown_groups(UnknownGroups::new());
            accounts.0.host.report_phones(CheckedPhones::default());
            follower = Follower::default();
            accounts.0.progress.send_replace(Progress::default());
            Ok(())
        };
        match &result {
            Err(error) if !is_failing => tracing::warn!(%error, "cannot read the changes to accounts; retrying"),
            Ok(()) if is_failing => tracing::info!("reading the changes to accounts again"),
            _ => {}
        }
        is_failing = result.is_err();
        // Any user can change a blocklist or follow a room, and each change visits all loaded rooms.
        let gap = if std::mem::take(&mut follower.has_new_choices) { POLL_INTERVAL } else { MIN_POLL_GAP };
        sleep(gap).await;
        if is_failing || follower.outdated.is_empty() {
            tokio::select! {
                () = sleep(POLL_INTERVAL.saturating_sub(gap)) => {}
                () = accounts.0.wake.notified() => {}
                Ok(()) = settings.changed() => {}
            }
        }
    }
}

impl Follower {
    async fn poll(&mut self, accounts: &Accounts, settings: Arc<ClientSettings>) -> Result<()> {
        let is_same = |old: &Arc<ClientSettings>| {
            old.clients == settings.clients && old.service.equal_sites == settings.service.equal_sites
        };
        let old = self.progress.settings.clone().filter(is_same);
        match &old {
            None => {
                accounts.store_configured(settings.clone()).await?;
                self.changed.extend(accounts.online().outdate_all());
            }
            Some(old) if !Arc::ptr_eq(old, &settings) && old.rooms != settings.rooms => {
                self.outdated = accounts.online().outdate_all();
            }
            Some(_) => {}
        }
        let (known, is_new) = (self.progress.version, old.is_none());
        let mut changes = accounts.read_changes(known, is_new, settings.clone()).await?;
        // A failed write has been logged, and must not hold back the other changes.
        if changes.has_unsettled_links && accounts.write(|tx| Ok(links::settle(tx)?)).await.is_ok() {
            changes = accounts.read_changes(known, is_new, settings.clone()).await?;
        }
        self.apply(accounts, &changes, &settings);
        self.settle_first_admin(accounts, &settings, is_new).await;
        self.end_links_of_dismissed_admins(accounts, &settings).await;
        let groups = self.directory.take_change();
        let are_groups_new = groups.is_some();
        if let Some(groups) = groups {
            accounts.0.host.set_groups(groups).await;
        }
        let previous = if changes.is_complete { None } else { self.progress.people.clone() };
        let people =
            Some(people::apply(previous.unwrap_or_default(), &changes.deleted, &changes.rows, &changes.unlisted));
        if are_groups_new || people != self.progress.people || !self.progress.has_applied(&settings) {
            // Before the first login, no group can be known.
            let has_people = people.as_ref().is_some_and(|names| names.people().next().is_some());
            let unknown = has_people.then(|| unknown_groups::find(self.directory.groups(), &settings));
            accounts.0.host.report_unknown_groups(unknown.unwrap_or_default());
        }
        if people != self.progress.people {
            accounts.0.host.set_people(people.clone()).await;
        }
        let lost_topics = self.follow_lost_topics(accounts, &changes, &settings).await;
        if let Some(lists) = changes.blocklists.apply(&mut self.blocklists, &settings.clients) {
            self.has_new_choices = !is_new;
            accounts.0.host.set_blocklists(lists).await;
        }
        let Meta { version, last_deletion, .. } = changes.meta;
        let received = self.phones.exchange(accounts, changes.phones, changes.is_complete, &settings).await;
        self.progress = Progress {
            settings: Some(settings.clone()),
            version,
            last_deletion,
            people,
            lost_topics,
            awaits_phones: self.phones.is_waiting(),
            alone_since: self.phones.alone_since(),
        };
        accounts.0.progress.send_replace(self.progress.clone());

        if !received.is_empty() {
            // A failure has been logged, and the node keeps the phones for the next poll.
            drop(accounts.store_phones(received, settings.clone()).await);
        }
        self.phones.confirm_rejections(accounts, &settings).await;
        self.phones.review(accounts, &settings).await;

        self.follow_bookmarked_rooms(accounts).await?;
        self.changed.extend(self.memberships.poll(accounts).await?);
        self.changed.extend(self.outdated.drain(self.outdated.len().saturating_sub(RELOADS_PER_POLL)..));
        // An account stays in the set until it has been reloaded, so a failure loses no change.
        for account in self.changed.clone() {
            accounts.reload(&account, &accounts.0.poller).await?;
            self.changed.remove(&account);
        }
        Ok(())
    }

    async fn follow_lost_topics(
        &self,
        accounts: &Accounts,
        changes: &Changes,
        settings: &ClientSettings,
    ) -> BTreeSet<String> {
        // A failure has been logged, and the account's next change retries.
        drop(accounts.announce_losses(&changes.losses).await);
        let known = if changes.is_complete { BTreeSet::new() } else { self.progress.lost_topics.clone() };
        let mut names = changes.losses.apply(known, &changes.rows, &changes.deleted);
        for row in changes.rows.iter().filter(|row| changes.standings.of(row, settings).is_barred()) {
            names.remove(&row.name);
        }
        if settings.clients.notifications.ntfy.is_none() {
            names.clear();
        }
        if names != self.progress.lost_topics {
            accounts.0.host.report_lost_topics(names.clone());
        }
        names
    }

    async fn settle_first_admin(&mut self, accounts: &Accounts, settings: &Arc<ClientSettings>, is_new: bool) {
        let has_admins = !self.directory.admins().is_empty();
        if settings.clients.admin_group.is_some() && (is_new || self.had_admins != Some(has_admins)) {
            let settings = settings.clone();
            let result = accounts.write(move |tx| account_links::settle_first_admin(tx, &settings)).await;
            // A failure has been logged, and the next poll retries.
            self.had_admins = result.is_ok().then_some(has_admins);
        }
    }

    /// Rights can end through a command, the identity provider or the configuration. All of those pass through here.
    async fn end_links_of_dismissed_admins(&mut self, accounts: &Accounts, settings: &Arc<ClientSettings>) {
        let admins = self.directory.admins().iter().chain(&settings.service.staff.admins).cloned().collect();
        if self.admins.as_ref() == Some(&admins) {
            return;
        }
        let settings = settings.clone();
        let result = accounts.write(move |tx| {
            Ok(creators::dismissed(tx, &settings)?.iter().try_for_each(|name| creators::end_links_of(tx, name))?)
        });
        // A failure has been logged, and the next poll retries.
        self.admins = result.await.is_ok().then_some(admins);
    }

    /// Rooms on any node change these bookmarks, so no version of an account reflects them.
    async fn follow_bookmarked_rooms(&mut self, accounts: &Accounts) -> Result<()> {
        let now = clock::now().mono;
        let has_peers = self.progress.settings.as_ref().is_some_and(|it| !it.peers.is_empty());
        if now < self.bookmarks_due || !has_peers && self.bookmarked_rooms.is_empty() {
            return Ok(());
        }
        self.bookmarks_due = now + BOOKMARKS_INTERVAL;
        #[expect(clippy::redundant_closure_for_method_calls, reason = "the path is not generic over the lifetime")]
        let rooms = accounts.0.poller.run(|store| store.read(|db| db.bookmarked_rooms())).await?;
        let rooms = rooms.map_err(|error| Error::Unavailable(error.to_string()))?;
        accounts.0.host.report_omitted_bookmarks(omitted_bookmarks(&rooms).cloned().collect());
        if rooms != self.bookmarked_rooms {
            self.bookmarked_rooms = rooms;
            self.outdated = accounts.online().outdate_all();
        }
        Ok(())
    }

    /// Updates the groups, and notes the connected accounts that have changed, expired or disappeared.
    fn apply(&mut self, accounts: &Accounts, changes: &Changes, settings: &ClientSettings) {
        let (now, config) = (clock::now(), &settings.clients);
        if changes.is_complete {
            self.directory.clear();
        }
        let deleted: Vec<BareJid> = changes.deleted.iter().filter_map(|name| address(name, config).ok()).collect();
        for account in &deleted {
            self.directory.remove(account);
        }
        for row in &changes.rows {
            let guests = row.link.and_then(|link| changes.guest_groups.get(&link));
            let others = changes.device_groups.get(&row.name).into_iter().flatten().chain(guests);
            self.has_new_choices |= self.directory.update(changes.standings.of(row, settings), others, now.wall);
        }

        let addresses = changes.rows.iter().filter_map(|row| Some((address(&row.name, config).ok()?, row.version)));
        let (changed, unchanged): (Vec<_>, Vec<_>) =
            addresses.partition(|(_, version)| *version > self.progress.version);
        let unchanged: HashSet<BareJid> = unchanged.into_iter().map(|(account, _)| account).collect();
        let mut online = accounts.online();
        if changes.meta.version < self.progress.version {
            online.disconnect_all("the service has restored its database: log in again", &*accounts.0.host);
        }
        if now.mono >= self.expiry_due {
            self.expiry_due = now.mono + MIN_EXPIRY_GAP;
            self.directory.expire(now.wall);
            online.forget_idle(now.mono);
            self.changed.extend(online.expired(now.wall).cloned());
        }
        let (postponed, changed): (Vec<_>, Vec<_>) =
            changed.into_iter().partition(|(account, _)| online.is_writing_item(account));
        let due = std::mem::replace(&mut self.postponed, postponed).into_iter().chain(changed);
        let behind = due.filter(|(account, version)| online.is_behind(account, *version));
        self.changed.extend(behind.map(|(account, _)| account));
        self.changed.extend(deleted.into_iter().filter(|account| online.contains(account)));
        if changes.is_complete {
            self.changed.extend(online.accounts().filter(|account| !unchanged.contains(*account)).cloned());
        }
    }
}

impl Accounts {
    /// Stores the accounts and topics that follow from the configuration.
    async fn store_configured(&self, settings: Arc<ClientSettings>) -> Result<()> {
        let key = if settings.service.equal_sites.is_some() { Some(Secret(self.site_key().await?)) } else { None };
        self.write(move |tx| {
            manage::store_declared(tx, &settings.clients.accounts)?;
            key.map_or(Ok(()), |key| phones::reconcile(tx, &settings, &key))
        })
        .await
    }

    async fn read_changes(&self, known: u64, is_new: bool, settings: Arc<ClientSettings>) -> Result<Changes> {
        let read = self.0.poller.run(move |store| store.read(|db| read_changes(db, known, is_new, &settings)));
        read.await?.map_err(|error| Error::Unavailable(error.to_string()))
    }
}

fn read_changes(
    db: &mut Snapshot<'_>,
    known: u64,
    is_new: bool,
    settings: &ClientSettings,
) -> Result<Changes, StoreError> {
    let meta = db.meta()?;
    let deleted = if is_new || meta.version < known {
        None
    } else if meta.last_deletion > known {
        db.deleted_since(known)?
    } else {
        Some(Vec::new())
    };
    let is_complete = deleted.is_none();
    let (mut rows, mut after) = (Vec::new(), if is_complete { 0 } else { known });
    let unlisted = if after < meta.version { db.unlisted_since(after)? } else { BTreeSet::new() };
    let has_phones = settings.service.equal_sites.is_some() && after < meta.version;
    let phones = if has_phones { db.phones_since(after)? } else { Phones::new() };
    while after < meta.version {
        let page = db.changed_since(after, PAGE_ROWS)?;
        after = page.get(PAGE_ROWS - 1).map_or(meta.version, |last| last.version);
        rows.extend(page.into_iter().map(|row| AccountRow { refresh_token: None, ..row }));
    }
    let guest_groups = if rows.iter().any(|row| row.link.is_some()) { links::groups(db)? } else { HashMap::new() };
    let standings = Standings::read(db, &rows, settings)?;
    let device_groups = push::device_groups(db, &rows, &standings, settings)?;
    let losses = push::Losses::read(db, &rows)?;
    let has_unsettled_links = !links::unsettled(db)?.is_empty();
    let blocklists = match &deleted {
        Some(deleted) => blocklists::Update::read_changed(db, &rows, deleted)?,
        None => blocklists::Update::read_all(db)?,
    };
    let deleted = deleted.unwrap_or_default();
    Ok(Changes {
        meta,
        is_complete,
        rows,
        deleted,
        unlisted,
        guest_groups,
        device_groups,
        losses,
        standings,
        phones,
        has_unsettled_links,
        blocklists,
    })
}

/// Deletes expired guests, sessions, messages and links. Every node does this, because the work is idempotent.
pub(super) async fn delete_expired(accounts: Accounts) {
    let mut pruned = 0;
    loop {
        // Every node that can reach the store polls many times before the record of these deletions is pruned.
        let last_deletion = accounts.0.progress.borrow().last_deletion;
        sleep(CLEANUP_INTERVAL).await;
        if last_deletion != pruned && accounts.write(move |tx| Ok(tx.forget_deletions(last_deletion)?)).await.is_ok() {
            pruned = last_deletion;
        }
        while accounts.current_settings().is_ok() {
            let now = accounts.0.host.read_clock().expiry_time;
            // Deleting a session also deletes its subscription.
            match accounts.notify_expired_logins(now, CLEANUP_ROWS).await {
                Ok(CLEANUP_ROWS) => continue,
                Ok(_) => {}
                Err(_) => break,
            }
            let deleted = accounts.write(move |tx| {
                let guests = tx.expired_guests(now, CLEANUP_ROWS)?;
                guests.iter().try_for_each(|guest| tx.delete_account(&guest.name))?;
                Ok(guests.len() + tx.delete_expired(now, CLEANUP_ROWS)?)
            });
            // A failure has been logged, and the next pass retries.
            if !deleted.await.is_ok_and(|count| count >= CLEANUP_ROWS) {
                break;
            }
            sleep(POLL_INTERVAL).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use warren_model::UnixMs;
    use warren_store::accounts::{AccountKind, AccountStore};
    use warren_store::{Options, Sqlite};

    use super::*;

    #[test]
    fn deletion_makes_a_node_read_all_accounts_only_if_it_is_not_recorded() {
        let settings = crate::tests::settings();
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("warren.db");
        let _rooms = Sqlite::open(&path, Options::default()).unwrap();
        let mut store = AccountStore::sqlite(&path, Options::default());
        for name in ["ann", "bob", "cy"] {
            let mut row = AccountRow::new(name.to_owned(), AccountKind::Local, (Vec::new(), 1), UnixMs(1));
            store.write(|tx| tx.put_account(&mut row)).unwrap();
        }
        let known = store.read(|db| read_changes(db, 0, true, &settings)).unwrap().meta.version;
        store.write(|tx| tx.delete_account("bob")).unwrap();
        let changes = store.read(|db| read_changes(db, known, false, &settings)).unwrap();
        assert_eq!((changes.is_complete, changes.rows.len()), (false, 0));
        assert_eq!(changes.deleted, ["bob"]);

        store.write(|tx| tx.forget_deletions(changes.meta.version)).unwrap();
        let changes = store.read(|db| read_changes(db, known, false, &settings)).unwrap();
        assert_eq!((changes.is_complete, changes.rows.len()), (true, 2));
    }
}
