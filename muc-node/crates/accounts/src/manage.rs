//! What administrators do to accounts, with commands or through the Secret that declares accounts.

use std::collections::{BTreeMap, BTreeSet};

use jid::BareJid;
use warren_crds::validate::is_group_name;
use warren_model::phone::TopicState;
use warren_model::{ClientSettings, DeclaredAccount, ScramCredentials};
use warren_os::clock;
use warren_store::StoreError;
use warren_store::accounts::{AccountKind, AccountRow, CredentialKind, Snapshot, Transaction};

use super::creators::end_links_of;
use super::credentials::{self, new_credential};
use super::deletion::{check_unreserved, is_reserved};
use super::names::parse_chosen_name;
use super::phones::{apply_stored, publish};
use super::push::revoke_topic;
use super::{Account, Accounts, Error, Result, check_active, existing, parse_name, scram};

const MAX_GROUPS: usize = 1000;
const MAX_DISPLAY_NAME_CHARS: usize = 64;

pub(super) fn check_group_count(groups: &BTreeSet<String>) -> Result<()> {
    match groups.len() {
        0..=MAX_GROUPS => Ok(()),
        count => Err(Error::Invalid(format!("the account has {count} groups, and the limit is {MAX_GROUPS}"))),
    }
}

pub(super) fn check_groups(groups: &BTreeSet<String>) -> Result<()> {
    match groups.iter().find(|name| !is_group_name(name)) {
        Some(name) => Err(Error::Invalid(format!(
            "{name:?} is not a group name: write 1 to 256 bytes, without control characters or surrounding spaces"
        ))),
        None => check_group_count(groups),
    }
}

/// Shortens a name that a provider or a guest chose to one line.
pub(super) fn display_name(name: Option<&str>) -> Option<String> {
    let name: String = name?.trim().chars().filter(|c| !c.is_control()).take(MAX_DISPLAY_NAME_CHARS).collect();
    Some(name).filter(|name| !name.is_empty())
}

pub(super) fn check_unused(db: &mut Snapshot<'_>, name: &str) -> Result<()> {
    match db.account(name)? {
        Some(_) => Err(Error::Conflict(format!("the account {name} already exists: choose another name"))),
        None => check_unreserved(db, name),
    }
}

pub(super) fn new_row(name: String, kind: AccountKind) -> AccountRow {
    AccountRow::new(name, kind, (Vec::new(), 0), clock::wall())
}

/// Stores an account with a new password. This ends all its other credentials, its ntfy topic, its sign-up or reset link,
/// and the links that it has created.
pub(super) fn put_with_password(
    tx: &mut Transaction<'_>,
    row: &mut AccountRow,
    password: &ScramCredentials,
) -> Result<()> {
    (row.salt, row.iterations) = (password.salt.clone(), password.iterations.into());
    tx.put_account(row)?;
    tx.delete_links_for(&row.name)?;
    end_links_of(tx, &row.name)?;
    credentials::revoke(tx, &row.name, |_| true)?;
    revoke_topic(tx, &row.name)?;
    credentials::insert(tx, new_credential(&row.name, CredentialKind::Password, scram::encode(password)))
}

/// Refuses to change the password or the groups of an account whose source would undo the change.
pub(super) fn check_local(row: &AccountRow) -> Result<()> {
    let source = match row.kind {
        AccountKind::Local => return Ok(()),
        AccountKind::Declared => "is declared by the Secret in spec.clients.accountsSecretRef: change it there",
        AccountKind::Oidc => "logs in through the identity provider: change it there",
        AccountKind::Guest => "is a guest, and has no password or groups",
    };
    Err(Error::Invalid(format!("{} {source}", row.name)))
}

impl Accounts {
    /// Lists up to `max` accounts whose names sort after `after`. Each comes with the reason that it cannot log in.
    pub async fn list(&self, after: String, max: usize) -> Result<Vec<(Account, Option<Error>)>> {
        let (settings, now) = (self.settings().await?, clock::wall());
        let rows = self.read(move |db| Ok(db.accounts(&after, max)?)).await?;
        let describe =
            |row| Ok((Account::new(row, &settings.clients)?, check_active(row, &settings.clients, now).err()));
        rows.iter().map(describe).collect()
    }

    /// Like [`Self::list`], for one account.
    pub async fn get(&self, username: &str) -> Result<(Account, Option<Error>)> {
        let settings = self.settings().await?;
        let name = parse_name(username, &settings.clients)?;
        let row = self.read(move |db| existing(db, &name)).await?;
        Ok((Account::new(&row, &settings.clients)?, check_active(&row, &settings.clients, clock::wall()).err()))
    }

    /// Creates a local account.
    pub async fn add(&self, username: &str, password: ScramCredentials, groups: BTreeSet<String>) -> Result<Account> {
        let settings = self.settings().await?;
        check_groups(&groups)?;
        let mut row =
            AccountRow { groups, ..new_row(parse_chosen_name(username, &settings.clients)?, AccountKind::Local) };
        self.check_distinct(&row.name)?;
        let account = Account::new(&row, &settings.clients)?;
        let version = self.write(move |tx| {
            check_unused(tx, &row.name)?;
            put_with_password(tx, &mut row, &password).map(|()| row.version)
        });
        let version = version.await?;
        if !account.groups.is_empty() {
            self.await_rooms(version).await?;
        }
        Ok(account)
    }

    /// Replaces the password of a local account, and ends its sessions.
    pub async fn set_password(&self, username: &str, password: ScramCredentials) -> Result<()> {
        let name = parse_name(username, &self.settings().await?.clients)?;
        self.write(move |tx| {
            let mut row = existing(tx, &name)?;
            check_local(&row)?;
            put_with_password(tx, &mut row, &password)
        })
        .await
    }

    /// Replaces the groups of a local account. Returns whether they were different.
    pub async fn set_groups(&self, username: &str, groups: BTreeSet<String>) -> Result<bool> {
        check_groups(&groups)?;
        self.change(username, |tx, row, _| {
            check_local(&row)?;
            let is_changed = row.groups != groups;
            if is_changed {
                tx.put_account(&mut AccountRow { groups, ..row })?;
            }
            Ok(is_changed)
        })
        .await
    }

    /// Disables or enables an account of any kind. Disabling also ends its browser sessions and its ntfy topic, and its
    /// pages on the equal sites. Returns whether that was a change.
    pub async fn set_disabled(&self, username: &str, disabled: bool) -> Result<bool> {
        self.change(username, move |tx, mut row, settings| {
            let mut is_changed = std::mem::replace(&mut row.disabled, disabled) != disabled;
            tx.put_account(&mut row)?;
            if disabled {
                tx.delete_links_for(&row.name)?;
                end_links_of(tx, &row.name)?;
                revoke_topic(tx, &row.name)?;
                credentials::revoke(tx, &row.name, |credential| credential.kind == CredentialKind::Session)?;
                publish::bar(tx, &row, settings)?;
            } else {
                is_changed |= publish::lift_bar(tx, &row.name)?;
                apply_stored(tx, &row.name, settings)?;
            }
            Ok(is_changed)
        })
        .await
    }

    /// Runs `change` on an existing account. If that returns true, waits until the rooms know of it.
    async fn change(
        &self,
        username: &str,
        change: impl FnOnce(&mut Transaction<'_>, AccountRow, &ClientSettings) -> Result<bool> + Send + 'static,
    ) -> Result<bool> {
        let settings = self.settings().await?;
        let name = parse_name(username, &settings.clients)?;
        let version = self.write(move |tx| {
            let row = existing(tx, &name)?;
            Ok(change(tx, row, &settings)?.then(|| tx.next_id()))
        });
        let Some(version) = version.await? else { return Ok(false) };
        self.await_rooms(version).await.map(|()| true)
    }

    /// Erases the data of the account with the address `user`, as [`erase_data`] does. `None` if there is no such
    /// account. Call it after the user has been erased from the rooms, because it also deletes the copies of the user's
    /// messages that wait for others.
    pub async fn erase(&self, user: &BareJid, dry_run: bool) -> Result<Option<usize>> {
        if !dry_run {
            self.erase_waiting_copies(user).await?;
        }
        let is_direct =
            self.current_settings().is_ok_and(|settings| *settings.clients.domain == *user.domain().as_str());
        if !is_direct {
            return Ok(None);
        }
        let name = super::name_of(user);
        if dry_run {
            self.read(move |db| Ok(count_data(db, &name)?)).await
        } else {
            self.write(move |tx| Ok(erase_data(tx, &name)?)).await
        }
    }
}

/// Counts what [`erase_data`] would delete. Returns `None` if there is no such account.
pub fn count_data(db: &mut Snapshot<'_>, name: &str) -> Result<Option<usize>, StoreError> {
    let Some(row) = db.account(name)? else { return Ok(None) };
    let messages = usize::try_from(db.count_inbox(name)?).unwrap_or(usize::MAX);
    Ok(Some(db.items(name, None)?.len() + messages + usize::from(row.display_name.is_some())))
}

/// Deletes an account's bookmarks, profile, private storage, waiting messages and display name, and returns their
/// number. The account itself stays. Deleting it would lift a block on it.
pub fn erase_data(tx: &mut Transaction<'_>, name: &str) -> Result<Option<usize>, StoreError> {
    tx.delete_links_for(name)?;
    end_links_of(tx, name)?;
    let (Some(row), count) = (tx.account(name)?, count_data(tx, name)?) else { return Ok(None) };
    publish::end_topic(tx, name, TopicState::Ended)?;
    tx.items(name, None)?.iter().try_for_each(|item| tx.delete_item(name, &item.collection, &item.id))?;
    tx.take_inbox(name, clock::wall())?;
    tx.delete_networks(name)?;
    tx.delete_subscriptions(name)?;
    tx.unlist(name)?;
    tx.put_account(&mut AccountRow { display_name: None, ..row })?;
    Ok(count)
}

/// Makes the stored accounts match those that the Secret declares. An account that the Secret no longer lists becomes
/// a local account without a password or groups, so that a mistake in the Secret deletes no data.
pub(super) fn store_declared(tx: &mut Transaction<'_>, declared: &BTreeMap<Box<str>, DeclaredAccount>) -> Result<()> {
    for row in tx.accounts_of_kind(AccountKind::Declared)?.into_iter().filter(|row| !declared.contains_key(&*row.name))
    {
        credentials::revoke(tx, &row.name, |_| true)?;
        revoke_topic(tx, &row.name)?;
        tx.put_account(&mut AccountRow { kind: AccountKind::Local, groups: BTreeSet::new(), ..row })?;
    }
    for (name, DeclaredAccount { groups, scram: password }) in declared {
        let stored = tx.account(name)?;
        if stored.as_ref().is_some_and(|row| matches!(row.kind, AccountKind::Oidc | AccountKind::Guest)) {
            tracing::warn!(
                account = &**name,
                "ignoring a line of the accounts Secret, because a user of the identity provider has that name: \
                 choose another name, or run `account delete` and `account release` for it"
            );
            continue;
        }
        if is_reserved(tx, name)? {
            tracing::warn!(
                account = &**name,
                "ignoring a line of the accounts Secret, because a deleted account had that name: choose another name, \
                 or run `account release` for it"
            );
            continue;
        }
        let base = stored.clone().unwrap_or_else(|| new_row(name.to_string(), AccountKind::Declared));
        let groups = groups.iter().map(ToString::to_string).collect();
        let mut row = AccountRow { kind: AccountKind::Declared, groups, ..base };
        let keys = scram::encode(password);
        if !tx.credentials(name)?.iter().any(|credential| credential.scram_keys == keys) {
            put_with_password(tx, &mut row, password)?;
        } else if stored.as_ref() != Some(&row) {
            tx.put_account(&mut row)?;
        }
    }
    Ok(())
}
