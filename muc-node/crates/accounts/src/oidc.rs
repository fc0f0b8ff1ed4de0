//! The accounts of users who log in through the OpenID Connect provider. The web routes talk to the provider.
//!
//! An account is identified by its issuer and subject. Its name is chosen at the first login and never changes, because
//! affiliations and messages refer to it.

mod name;
mod refresh;

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::time::Duration;

use warren_model::ClientsConfig;
use warren_os::clock;
use warren_store::accounts::{AccountKind, AccountRow, Transaction};

use self::name::account_name;
pub use self::refresh::{DueRefresh, Refresh, RetryBounds, TokenFate};
use super::deletion::check_unreserved;
use super::manage::{check_group_count, display_name};
use super::phones::publish;
use super::{Account, Accounts, Error, Result, check_active, credentials, existing, parse_name};

/// The limit of OpenID Connect Core 1.0, section 2.
const MAX_SUBJECT_BYTES: usize = 255;

/// The verified claims of a login.
pub struct OidcLogin {
    /// The `iss` claim.
    pub issuer: String,
    /// The `sub` claim.
    pub subject: String,
    /// The name for the account, if this is the user's first login.
    pub username: String,
    /// The user's full name.
    pub display_name: Option<String>,
    /// The user's groups.
    pub groups: Vec<String>,
    /// The encrypted refresh token. `None` keeps that of an earlier login.
    pub refresh_token: Option<Vec<u8>>,
    /// How long the account stays usable unless a refresh or another login confirms it.
    pub valid_for: Duration,
    /// The time until the first refresh.
    pub refresh_in: Duration,
}

impl Accounts {
    /// Checks that a client may have an authorization code sent to the provider. That counts as a failed login until
    /// [`Self::confirm_authorization_code`] is called.
    pub fn admit_authorization_code(&self, from: IpAddr, config: &ClientsConfig) -> Result<()> {
        self.throttle().admit_code(from, config.limits.login_failures_per_minute, clock::boot())
    }

    /// Records that the provider has accepted a client's authorization code.
    pub fn confirm_authorization_code(&self, from: IpAddr, config: &ClientsConfig) {
        self.throttle().refund_code(from, config.limits.login_failures_per_minute, clock::boot());
    }

    /// Creates or updates the account of a user whom the provider has authenticated. Returns after the rooms know the
    /// user's groups.
    pub async fn oidc_login(&self, login: OidcLogin) -> Result<Account> {
        let settings = self.settings().await?;
        checked_subject(&login.subject)?;
        let groups = usable_groups(login.groups)?;
        // The name matters only at the first login.
        let name = account_name(&login.username, &settings.clients);
        let salt = self.derived_salt(name.as_deref().unwrap_or_default()).await?;
        let login = self.write(move |tx| {
            let now = clock::wall();
            let mut row = if let Some(row) = tx.account_of_subject(&login.issuer, &login.subject)? {
                row
            } else {
                let row = unclaimed_account(tx, name?, salt)?;
                AccountRow { issuer: Some(login.issuer), subject: Some(login.subject), ..row }
            };
            let was_active = check_active(&row, &settings.clients, now).is_ok();
            let before = row.clone();
            let gains_groups = if was_active { !groups.is_subset(&row.groups) } else { !groups.is_empty() };
            row.groups = groups;
            row.display_name = display_name(login.display_name.as_deref());
            row.valid_until = Some(now.plus(login.valid_for));
            row.refresh_token = login.refresh_token.or(row.refresh_token);
            row.refresh_at = row.refresh_token.is_some().then(|| now.plus(login.refresh_in));
            check_active(&row, &settings.clients, now)?;
            tx.put_account(&mut row)?;
            tx.set_rejected_since(&row.name, None)?;
            publish::login(tx, &before, &row, &settings)?;
            Ok((Account::new(&row, &settings.clients)?, gains_groups.then_some(row.version)))
        });
        let (account, version) = login.await?;
        if let Some(version) = version {
            self.await_rooms(version).await?;
        }
        Ok(account)
    }

    /// Whether a user's account is active, and has a refresh token that keeps it so.
    pub async fn is_refreshed(&self, issuer: &str, subject: &str) -> Result<bool> {
        let settings = self.settings().await?;
        let issuer = issuer.to_owned();
        let subject = checked_subject(subject)?.to_owned();
        let row = self.read(move |db| Ok(db.account_of_subject(&issuer, &subject)?)).await?;
        Ok(row.is_some_and(|row| {
            row.refresh_token.is_some() && check_active(&row, &settings.clients, clock::wall()).is_ok()
        }))
    }

    /// Removes and returns the encrypted refresh token that a user's login is about to replace. A disabled account
    /// keeps its token, because that login will fail.
    pub async fn take_refresh_token(&self, issuer: &str, subject: &str) -> Result<Option<Vec<u8>>> {
        let issuer = issuer.to_owned();
        let subject = checked_subject(subject)?.to_owned();
        self.write(move |tx| {
            let row = tx.account_of_subject(&issuer, &subject)?;
            let Some(mut row) = row.filter(|row| !row.disabled) else { return Ok(None) };
            let token = row.refresh_token.take();
            row.refresh_at = None;
            tx.put_account(&mut row)?;
            Ok(token)
        })
        .await
    }

    /// Detaches an OIDC account from its subject, so that the next login with the account's name takes it over. The
    /// account keeps its data, and loses its credentials. Returns whether it had a subject.
    pub async fn unlink(&self, username: &str) -> Result<bool> {
        let name = parse_name(username, &self.settings().await?.clients)?;
        self.write(move |tx| {
            let mut row = existing(tx, &name)?;
            if row.kind != AccountKind::Oidc {
                return Err(Error::Invalid(format!("{name} does not log in through the identity provider")));
            }
            if row.subject.take().is_none() {
                return Ok(false);
            }
            credentials::revoke(tx, &name, |_| true)?;
            super::push::revoke_topic(tx, &name)?;
            refresh::discard_token(tx, &mut row)?;
            tx.put_account(&mut row)?;
            Ok(true)
        })
        .await
    }
}

fn checked_subject(subject: &str) -> Result<&str> {
    if !(1..=MAX_SUBJECT_BYTES).contains(&subject.len()) || subject.contains('\0') {
        return Err(Error::Invalid("the identity provider sent an invalid subject".to_owned()));
    }
    Ok(subject)
}

/// The account for the first login of a subject: a new one, or one that an administrator has unlinked.
fn unclaimed_account(tx: &mut Transaction<'_>, name: String, salt: (Vec<u8>, u64)) -> Result<AccountRow> {
    match tx.account(&name)? {
        None => {
            check_unreserved(tx, &name)?;
            Ok(AccountRow::new(name, AccountKind::Oidc, salt, clock::wall()))
        }
        Some(row) if row.kind == AccountKind::Oidc && row.subject.is_none() => Ok(row),
        Some(row) if row.kind == AccountKind::Oidc => Err(Error::Conflict(format!(
            "the name {name} belongs to another account of the login provider: if that was you, ask the service's \
             administrator to run `account unlink` for it"
        ))),
        Some(_) => Err(Error::Conflict(format!(
            "the name {name} belongs to another account: ask the service's administrator to delete that account and \
             release its name, or to change your user name"
        ))),
    }
}

/// Omits the groups whose names no FederatedRoom can list.
fn usable_groups(groups: Vec<String>) -> Result<BTreeSet<String>> {
    let groups = groups.into_iter().filter(|name| warren_crds::validate::is_group_name(name)).collect();
    check_group_count(&groups)?;
    Ok(groups)
}
