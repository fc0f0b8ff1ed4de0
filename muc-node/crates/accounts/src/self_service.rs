//! What users do to their own accounts, on the account page.

use std::net::IpAddr;

use warren_crds::password::{self, MAX_PASSWORD_BYTES, MIN_PASSWORD_CHARS, SALT_BYTES};
use warren_model::UnixMs;
use warren_os::clock;
use warren_store::accounts::{AccountKind, CredentialKind, CredentialRow};

use super::credentials::{is_valid, revoke, token_hash};
use super::data::{load_data, max_data_bytes, store_changes};
use super::manage::{check_local, put_with_password};
use super::names::parse_display_name;
use super::{Account, Accounts, Avatar, Error, Result, existing, random, scram};

/// A browser that is logged in, without its token.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BrowserSession {
    /// The id by which it is ended.
    pub id: u64,
    /// The kind of browser, or empty if that is unknown.
    pub browser: String,
    /// When the browser last used the session, to within an hour.
    pub used_at: UnixMs,
    /// Whether this session has requested the list.
    pub is_current: bool,
}

pub(super) fn check_password_length(new: &str) -> Result<()> {
    if new.chars().count() < MIN_PASSWORD_CHARS || new.len() > MAX_PASSWORD_BYTES {
        return Err(Error::Invalid(format!(
            "a password needs at least {MIN_PASSWORD_CHARS} characters and at most {MAX_PASSWORD_BYTES} bytes"
        )));
    }
    Ok(())
}

impl Accounts {
    /// Sets the name that other people see.
    pub async fn set_display_name(&self, account: &Account, text: &str) -> Result<()> {
        if account.kind == AccountKind::Oidc {
            return Err(Error::Invalid("your name comes from your company account: change it there".to_owned()));
        }
        let nick = parse_display_name(text)?;
        self.0.queues.admit_write(&account.jid, nick.len())?;
        let name = account.name.clone();
        self.write(move |tx| {
            let mut row = existing(tx, &name)?;
            row.display_name = Some(nick);
            Ok(tx.put_account(&mut row)?)
        })
        .await
    }

    /// The account's avatar, whichever client has published it.
    pub async fn avatar(&self, account: &Account) -> Result<Option<Avatar>> {
        let settings = self.current_settings()?;
        let name = account.name.clone();
        self.read(move |db| {
            let row = existing(db, &name)?;
            Ok(load_data(db, &row, &settings, true)?.avatar())
        })
        .await
    }

    /// Publishes an avatar. An empty image removes it.
    pub async fn set_avatar(&self, account: &Account, avatar: Avatar) -> Result<()> {
        self.0.queues.admit_write(&account.jid, avatar.base64.len())?;
        let settings = self.current_settings()?;
        let name = account.name.clone();
        self.write(move |tx| {
            let row = existing(tx, &name)?;
            let data = load_data(tx, &row, &settings, true)?;
            let changes = data.avatar_changes(&avatar, max_data_bytes(&name, &settings)).map_err(Error::Invalid)?;
            store_changes(tx, &name, changes)
        })
        .await
    }

    /// Replaces the password of a local account, and ends all its sessions except the browser session `token`. A wrong
    /// `current` password counts as a failed login.
    pub async fn change_password(
        &self,
        account: &Account,
        token: &str,
        current: &str,
        new: &str,
        from: IpAddr,
    ) -> Result<()> {
        check_password_length(new)?;
        self.0.queues.admit_write(&account.jid, new.len())?;
        let Account { name, password_id, .. } = self.password_login(&account.name, current, from).await?;
        let salt = random::<SALT_BYTES>()?;
        let hash = token_hash(token);
        let token = token.to_owned();
        let new = new.to_owned();
        let keys = self.0.hashers.run(move |()| {
            // All credentials of an account share its salt, so the session needs new keys too.
            password::hash(&new, &salt).map(|new| (scram::derive(&token, &salt, new.iterations.into()), new))
        });
        let (scram_keys, new) = keys.await?.map_err(|error| Error::Invalid(error.to_string()))?;
        self.write(move |tx| {
            let mut row = existing(tx, &name)?;
            check_local(&row)?;
            // An administrator may have replaced the password since it was checked.
            if !tx.credentials(&name)?.iter().any(|credential| Some(credential.id) == password_id) {
                return Err(Error::NotAuthorized);
            }
            let session = tx.session(&hash)?.ok_or(Error::NotAuthorized)?;
            let subscription = tx.subscription(&hash)?;
            put_with_password(tx, &mut row, &new)?;
            tx.put_credential(&CredentialRow { scram_keys, ..session })?;
            if let Some(subscription) = subscription {
                tx.put_subscription(&subscription)?;
            }
            Ok(())
        })
        .await
    }

    /// Lists an account's browser sessions for the session `token`, newest first.
    pub async fn browser_sessions(&self, account: &Account, token: &str) -> Result<Vec<BrowserSession>> {
        let name = account.name.clone();
        let mut rows = self.read(move |db| Ok(db.credentials(&name)?)).await?;
        rows.retain(|row| row.kind == CredentialKind::Session && is_valid(row, clock::wall()));
        let current = Some(token_hash(token));
        let describe = |row: CredentialRow| BrowserSession {
            id: row.id,
            browser: row.label,
            used_at: row.created_at,
            is_current: row.token_hash == current,
        };
        Ok(rows.into_iter().rev().map(describe).collect())
    }

    /// Ends one of an account's browser sessions, if it still exists.
    pub async fn revoke_session(&self, account: &Account, id: u64) -> Result<()> {
        self.0.queues.admit_write(&account.jid, 0)?;
        let name = account.name.clone();
        self.write(move |tx| revoke(tx, &name, |row| row.id == id && row.kind == CredentialKind::Session).map(drop))
            .await
    }
}
