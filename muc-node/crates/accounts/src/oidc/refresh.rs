//! When an account's refresh token is used, retried and given up.

use std::collections::BTreeSet;
use std::time::Duration;

use warren_model::UnixMs;
use warren_os::clock;
use warren_store::accounts::{AccountRow, CredentialKind, Transaction};

use super::usable_groups;
use crate::phones::{apply_stored, publish};
use crate::{Accounts, Result, check_active, credentials};

/// Rejections are a wave if they concern at least this many accounts, and one in [`WAVE_ONE_IN`] of all.
const MIN_WAVE_ACCOUNTS: u64 = 3;
const WAVE_ONE_IN: u64 = 4;
/// How long an extended browser session outlasts the outage. A brief contact during a voyage thus ends no session.
const EXTENSION_AFTER_OUTAGE: Duration = Duration::from_hours(24);

/// An account that this node must check with the provider.
pub struct DueRefresh {
    /// The account's name.
    pub username: String,
    /// The account's issuer.
    pub issuer: String,
    /// The account's subject.
    pub subject: String,
    /// The encrypted refresh token.
    pub refresh_token: Vec<u8>,
    /// Whether the account has a browser session, an app password or an ntfy topic, or awaits the end of a rejection.
    pub is_needed: bool,
}

/// Each attempt waits for as long as the account has been unusable, within these bounds.
#[derive(Clone, Copy)]
pub struct RetryBounds {
    /// The shortest wait. It takes precedence over `max`.
    pub first: Duration,
    /// The longest wait.
    pub max: Duration,
}

impl RetryBounds {
    fn next_attempt(self, unusable_since: UnixMs, now: UnixMs) -> UnixMs {
        now.plus(now.since(unusable_since).min(self.max).max(self.first))
    }
}

/// The result of checking an account with the provider. A `refresh_token` is the encrypted replacement of the token.
#[derive(Clone)]
pub enum Refresh {
    /// The provider has confirmed the account.
    Verified {
        /// The user's groups.
        groups: Vec<String>,
        /// The new token, if there is one.
        refresh_token: Option<Vec<u8>>,
        /// See [`super::OidcLogin::valid_for`].
        valid_for: Duration,
        /// The time until the next refresh.
        refresh_in: Duration,
    },
    /// The user may no longer log in. The account's browser sessions end, and its app passwords are suspended. The token
    /// is retried, because Keycloak also rejects it while its LDAP server is down.
    Rejected {
        /// The new token, if there is one.
        refresh_token: Option<Vec<u8>>,
        /// When to retry.
        backoff: RetryBounds,
        /// The time after the first rejection from which a further one discards the token.
        retry_for: Duration,
    },
    /// The provider gave no usable response. The account and its browser sessions stay valid for the time that the
    /// account has left.
    Unreachable {
        /// The new token, if there is one.
        refresh_token: Option<Vec<u8>>,
        /// When to retry.
        backoff: RetryBounds,
    },
    /// The provider was not asked. The token is kept until the account lapses, in case it gets a credential by then.
    Skipped {
        /// The time until the account is due again.
        refresh_in: Duration,
    },
}

/// What has become of an account's refresh token.
#[derive(Debug, PartialEq, Eq)]
pub enum TokenFate {
    /// The account has a token, or another change has superseded the refresh.
    Kept,
    /// The account no longer has this encrypted token, and the caller should revoke it.
    Discarded(Vec<u8>),
}

impl Accounts {
    /// Claims up to `max` accounts whose refresh is due. No other node claims them for the time `lease`, because a
    /// provider may revoke a refresh token that is used twice.
    pub async fn claim_due_refreshes(&self, lease: Duration, max: usize) -> Result<Vec<DueRefresh>> {
        // Only the equal sites can show that a restored token is outdated.
        if !self.0.progress.borrow().admits_pages() {
            return Ok(Vec::new());
        }
        let now = clock::wall();
        if self.read(move |db| Ok(db.due_refreshes(now, 1)?.is_empty())).await? {
            return Ok(Vec::new());
        }
        self.write(move |tx| {
            let mut due = Vec::new();
            for row in tx.due_refreshes(now, max)? {
                tx.postpone_refresh(&row.name, clock::wall().plus(lease))?;
                let is_needed = tx.rejected_since(&row.name)?.is_some()
                    || crate::push::stored_topic(tx, &row.name)?.is_some()
                    || tx.credentials(&row.name)?.iter().any(|credential| credentials::is_valid(credential, now));
                if let (Some(issuer), Some(subject), Some(refresh_token)) = (row.issuer, row.subject, row.refresh_token)
                {
                    due.push(DueRefresh { username: row.name, issuer, subject, refresh_token, is_needed });
                }
            }
            Ok(due)
        })
        .await
    }

    /// Records the result of a refresh. It is ignored if the user has logged in again meanwhile.
    pub async fn finish_refresh(&self, due: &DueRefresh, result: Refresh) -> Result<TokenFate> {
        let settings = self.current_settings()?;
        let name = due.username.clone();
        let used_token = due.refresh_token.clone();
        let alone_since = self.0.progress.borrow().alone_since;
        self.write(move |tx| {
            let row = tx.account(&name)?.filter(|row| row.refresh_token.as_ref() == Some(&used_token));
            let Some(mut row) = row else { return Ok(TokenFate::Kept) };
            let now = clock::wall();
            let rejected_since = tx.rejected_since(&row.name)?;
            let before = row.clone();
            row.refresh_at = match result {
                Refresh::Verified { groups, refresh_token, valid_for, refresh_in } => {
                    row.groups = usable_groups(groups).unwrap_or_else(|error| {
                        tracing::warn!(account = name, %error, "the account loses its groups");
                        BTreeSet::new()
                    });
                    row.refresh_token = refresh_token.or(row.refresh_token);
                    row.valid_until = Some(now.plus(valid_for));
                    tx.set_rejected_since(&name, None)?;
                    publish::refresh(tx, &before, &row, &settings)?;
                    move_session_expiries(tx, &name, now, |created_at, expires_at| {
                        let regular = created_at.plus(settings.clients.session_lifetime);
                        expires_at.min(regular.max(now.plus(EXTENSION_AFTER_OUTAGE)))
                    })?;
                    Some(now.plus(refresh_in))
                }
                Refresh::Rejected { refresh_token, backoff, retry_for } => {
                    let since = rejected_since.unwrap_or(now);
                    row.refresh_token = refresh_token.or(row.refresh_token);
                    if rejected_since.is_none() {
                        publish::reject(tx, &before, &settings, alone_since)?;
                    }
                    suspend(tx, &mut row)?;
                    tx.set_rejected_since(&name, Some(since))?;
                    (now.since(since) < retry_for).then(|| backoff.next_attempt(since, now))
                }
                Refresh::Unreachable { refresh_token, backoff } => {
                    row.refresh_token = refresh_token.or(row.refresh_token);
                    move_session_expiries(tx, &name, now, |created_at, expires_at| {
                        let latest = created_at.plus(settings.clients.max_session_lifetime());
                        expires_at.max(latest.min(row.valid_until.unwrap_or(now)))
                    })?;
                    Some(backoff.next_attempt(rejected_since.or(row.valid_until).unwrap_or(now), now))
                }
                Refresh::Skipped { refresh_in } => {
                    check_active(&row, &settings.clients, now).is_ok().then(|| now.plus(refresh_in))
                }
            };
            let discarded = if row.refresh_at.is_none() { discard_token(tx, &mut row)? } else { None };
            tx.put_account(&mut row)?;
            if check_active(&row, &settings.clients, now).is_err() {
                apply_stored(tx, &name, &settings)?;
            }
            Ok(discarded.map_or(TokenFate::Kept, TokenFate::Discarded))
        })
        .await
    }

    /// Whether the provider rejects so many accounts that it is probably faulty.
    pub async fn has_rejection_wave(&self) -> Result<bool> {
        self.read(|db| {
            let rejected = db.count_rejected()?;
            Ok(rejected >= MIN_WAVE_ACCOUNTS && rejected * WAVE_ONE_IN >= db.count_refreshed()?)
        })
        .await
    }
}

/// Gives each valid browser session of an account the expiry that `expiry` computes from its creation and its expiry.
fn move_session_expiries(
    tx: &mut Transaction<'_>,
    account: &str,
    now: UnixMs,
    expiry: impl Fn(UnixMs, UnixMs) -> UnixMs,
) -> Result<()> {
    for mut credential in tx.credentials(account)? {
        if credential.kind != CredentialKind::Session || !credentials::is_valid(&credential, now) {
            continue;
        }
        let expires_at = credential.expires_at.map(|current| expiry(credential.created_at, current));
        if expires_at != credential.expires_at {
            credential.expires_at = expires_at;
            tx.put_credential(&credential)?;
        }
    }
    Ok(())
}

/// Suspends an account until its user's next login, and returns its refresh token.
pub(super) fn discard_token(tx: &mut Transaction<'_>, row: &mut AccountRow) -> Result<Option<Vec<u8>>> {
    suspend(tx, row)?;
    tx.set_rejected_since(&row.name, None)?;
    row.refresh_at = None;
    Ok(row.refresh_token.take())
}

fn suspend(tx: &mut Transaction<'_>, row: &mut AccountRow) -> Result<()> {
    credentials::revoke(tx, &row.name, |credential| credential.kind == CredentialKind::Session)?;
    row.groups.clear();
    // The account's creation is in the past for every node, even if the clocks differ.
    row.valid_until = Some(row.created_at);
    Ok(())
}
