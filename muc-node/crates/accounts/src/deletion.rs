//! Deleting an account, and the reservation of its name.
//!
//! Rooms, manifests and other sites refer to a person by address. The name therefore stays reserved until an
//! administrator releases it. The caller ends the memberships, because only a room may change its rows.

use std::time::Duration;

use data_encoding::HEXLOWER;
use jid::BareJid;
use sha2::{Digest, Sha256};
use warren_model::UnixMs;
use warren_model::phone::TopicState;
use warren_os::clock;
use warren_store::accounts::{AccountKind, Snapshot};

use super::creators::end_links_of;
use super::manage::{check_local, store_declared};
use super::phones::{apply_stored, publish};
use super::{Accounts, Error, Result, address, existing, name_of, parse_name};

/// How long an attempt to release a name spares the next one its own visit to the rooms. A slow link may confirm only
/// after the command has ended.
const CHECK_LIFETIME: Duration = Duration::from_hours(24);

/// The name of a deleted account.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReservedName {
    /// The account's former address.
    pub jid: BareJid,
    /// Whether [`Accounts::record_release_check`] was called recently.
    pub is_checked: bool,
}

pub(super) fn hash(name: &str) -> String {
    HEXLOWER.encode(&Sha256::digest(name))
}

pub(super) fn is_reserved(db: &mut Snapshot<'_>, name: &str) -> Result<bool> {
    Ok(db.reserved_name(&hash(name))?.is_some())
}

pub(super) fn check_unreserved(db: &mut Snapshot<'_>, name: &str) -> Result<()> {
    if is_reserved(db, name)? {
        return Err(Error::Conflict(format!(
            "the name {name} is reserved, because it belonged to a deleted account: choose another name, or ask the \
             service's administrator to run `account release {name}`"
        )));
    }
    Ok(())
}

fn last_check(db: &mut Snapshot<'_>, name: &str) -> Result<UnixMs> {
    db.reserved_name(&hash(name))?
        .ok_or_else(|| Error::NotFound(format!("the name {name} is not reserved: only `account delete` reserves one")))
}

impl Accounts {
    /// Deletes an account with its credentials and data, reserves its name, and returns its address. It also accepts a
    /// name without an account that is reserved or that rooms list, so that the caller can end those memberships.
    pub async fn delete(&self, username: &str) -> Result<BareJid> {
        let settings = self.settings().await?;
        let name = parse_name(username, &settings.clients)?;
        self.write(move |tx| {
            let jid = address(&name, &settings.clients)?;
            let kind = match existing(tx, &name) {
                Ok(row) if row.kind == AccountKind::Declared => return check_local(&row).map(|()| jid),
                Ok(row) => {
                    publish::end_topic(tx, &name, TopicState::Revoked)?;
                    publish::bar(tx, &row, &settings)?;
                    Some(row.kind)
                }
                Err(Error::NotFound(_)) if is_reserved(tx, &name)? || !tx.undeclared_affiliations(&jid)?.is_empty() => {
                    None
                }
                Err(error) => return Err(error),
            };
            end_links_of(tx, &name)?;
            tx.delete_account(&name)?;
            // Nobody can choose a guest's name.
            if kind != Some(AccountKind::Guest) {
                tx.reserve_name(&hash(&name), UnixMs(0))?;
            }
            Ok(jid)
        })
        .await
    }

    /// Looks up the name of a deleted account.
    pub async fn reserved_name(&self, username: &str) -> Result<ReservedName> {
        let settings = self.settings().await?;
        let name = parse_name(username, &settings.clients)?;
        let jid = address(&name, &settings.clients)?;
        let checked_at = self.read(move |db| last_check(db, &name)).await?;
        let is_checked = (checked_at..checked_at.plus(CHECK_LIFETIME)).contains(&clock::wall());
        Ok(ReservedName { jid, is_checked })
    }

    /// Records that the rooms have ended the memberships of a reserved name, and have asked the other sites to.
    pub async fn record_release_check(&self, user: &BareJid) -> Result<()> {
        let name = name_of(user);
        self.write(move |tx| {
            last_check(tx, &name)?;
            Ok(tx.reserve_name(&hash(&name), clock::wall())?)
        })
        .await
    }

    /// Lets a new account have a reserved name. If the accounts Secret has a line for it, that account is created.
    pub async fn release(&self, user: &BareJid) -> Result<()> {
        let settings = self.settings().await?;
        let name = name_of(user);
        self.write(move |tx| {
            tx.release_name(&hash(&name))?;
            publish::lift_bar(tx, &name)?;
            if settings.clients.accounts.contains_key(&*name) {
                store_declared(tx, &settings.clients.accounts)?;
            }
            apply_stored(tx, &name, &settings)
        })
        .await
    }
}
