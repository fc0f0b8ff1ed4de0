//! Generated credentials: the tokens of browser sessions, and app passwords for native clients.

use std::time::Duration;

use data_encoding::BASE32_NOPAD;
use sha2::{Digest, Sha256};
use warren_model::UnixMs;
use warren_os::clock;
use warren_store::accounts::{AccountKind, AccountRow, CredentialKind, CredentialRow, SubscriptionRow, Transaction};

use super::{Account, Accounts, Error, Result, Token, check_active, existing, parse_name, random, scram};

/// A further login ends another of the account's browser sessions: see [`make_room_for_session`].
const MAX_BROWSER_SESSIONS: usize = 20;
/// The longest time between two renewals by an open web client.
const MAX_RENEWAL_INTERVAL: Duration = Duration::from_hours(1);
const MAX_APP_PASSWORDS: usize = 20;
const MAX_LABEL_CHARS: usize = 64;
/// The length of a token, in every release.
const TOKEN_CHARS: usize = 32;

/// An app password, without its secret.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AppPassword {
    /// The id by which it is revoked.
    pub id: u64,
    /// The name that the user gave it.
    pub label: String,
    /// When it was created.
    pub created_at: UnixMs,
    /// When a client last logged in with it, to within an hour.
    pub last_used_at: Option<UnixMs>,
}

/// Has only letters and digits, because mail and chat programs leave a final `-` or `_` out of a link.
pub(super) fn new_token() -> Result<Token> {
    Ok(Token(BASE32_NOPAD.encode(&random::<20>()?).to_lowercase()))
}

/// The hash of the token in a link. Those programs may also take the punctuation after a link for a part of it.
pub(super) fn link_hash(token: &str) -> Vec<u8> {
    token_hash(without_punctuation(token))
}

fn without_punctuation(token: &str) -> &str {
    token.trim_end_matches(|c: char| c.is_whitespace() || ".,;:!?)]>\"'".contains(c))
}

/// Explains an unknown token that no release can have generated.
pub(super) fn check_undamaged(token: &str) -> Result<()> {
    let token = without_punctuation(token);
    if token.len() == TOKEN_CHARS && token.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte)) {
        return Ok(());
    }
    Err(Error::NotFound("this link is damaged: copy all of it from the message, or ask for a new one".to_owned()))
}

/// 120 random bits, in groups of letters and digits that are easy to type on a phone.
fn new_app_password() -> Result<Token> {
    let groups: Vec<String> = random::<15>()?.chunks(5).map(|bits| BASE32_NOPAD.encode(bits).to_lowercase()).collect();
    Ok(Token(groups.join("-")))
}

pub(super) fn token_hash(token: &str) -> Vec<u8> {
    Sha256::digest(token).to_vec()
}

pub(super) fn is_valid(credential: &CredentialRow, now: UnixMs) -> bool {
    credential.expires_at.is_none_or(|at| now < at)
}

/// A credential without an id, a label or an expiry.
pub(super) fn new_credential(account: &str, kind: CredentialKind, scram_keys: Vec<u8>) -> CredentialRow {
    CredentialRow {
        id: 0,
        account: account.to_owned(),
        kind,
        label: String::new(),
        token_hash: None,
        scram_keys,
        created_at: clock::wall(),
        expires_at: None,
        last_used_at: None,
    }
}

/// Stores a credential under a new id.
pub(super) fn insert(tx: &mut Transaction<'_>, credential: CredentialRow) -> Result<()> {
    let id = tx.next_id();
    Ok(tx.put_credential(&CredentialRow { id, ..credential })?)
}

/// Deletes those of an account's credentials that `select` returns true for. Returns their number.
pub(super) fn revoke(
    tx: &mut Transaction<'_>,
    account: &str,
    select: impl Fn(&CredentialRow) -> bool,
) -> Result<usize> {
    let mut credentials = tx.credentials(account)?;
    credentials.retain(select);
    credentials.iter().try_for_each(|credential| tx.delete_credential(credential))?;
    Ok(credentials.len())
}

impl Accounts {
    /// Hashes a generated token with the salt of `account`.
    pub(super) async fn hash_token(
        &self,
        account: &AccountRow,
        kind: CredentialKind,
        token: &Token,
    ) -> Result<CredentialRow> {
        let (password, salt, iterations) = (token.clone(), account.salt.clone(), account.iterations);
        let keys = self.0.hashers.run(move |()| scram::derive(password.expose(), &salt, iterations)).await?;
        let token_hash = (kind == CredentialKind::Session).then(|| token_hash(token.expose()));
        Ok(CredentialRow { token_hash, ..new_credential(&account.name, kind, keys) })
    }

    async fn active_account(&self, username: &str) -> Result<AccountRow> {
        let settings = self.settings().await?;
        let name = parse_name(username, &settings.clients)?;
        let row = self.read(move |db| existing(db, &name)).await?;
        check_active(&row, &settings.clients, clock::wall())?;
        Ok(row)
    }

    /// Starts a browser session for the result of a login. The token is also a SASL password.
    pub async fn create_session(&self, account: &Account, browser: &str, lifetime: Duration) -> Result<Token> {
        let (row, token, password_id) = (self.active_account(&account.name).await?, new_token()?, account.password_id);
        let session = self.hash_token(&row, CredentialKind::Session, &token).await?;
        let session =
            CredentialRow { label: browser.to_owned(), expires_at: Some(session.created_at.plus(lifetime)), ..session };
        let unsubscribed = self.write(move |tx| {
            // A change of the password ends only the sessions that exist by then.
            if let Some(id) = password_id
                && !tx.credentials(&row.name)?.iter().any(|credential| credential.id == id)
            {
                return Err(Error::NotAuthorized);
            }
            let unsubscribed = make_room_for_session(tx, &row)?;
            insert(tx, session).map(|()| unsubscribed)
        });
        self.send_last_pushes(unsubscribed.await?)?;
        Ok(token)
    }

    /// Restarts the lifetime of a browser session that is in use. Returns when an open client should call again.
    pub async fn renew_session(&self, token: &str) -> Result<Duration> {
        let lifetime = self.current_settings()?.clients.session_lifetime;
        let interval = MAX_RENEWAL_INTERVAL.min(lifetime / 4);
        let now = clock::wall();
        let is_due =
            move |session: &CredentialRow| is_valid(session, now) && now.since(session.created_at) >= interval / 2;
        let hash = token_hash(token);
        let key = hash.clone();
        if self.read(move |db| Ok(db.session(&key)?)).await?.as_ref().is_some_and(is_due) {
            let renewal = self.write(move |tx| {
                let Some(session) = tx.session(&hash)?.filter(is_due) else { return Ok(()) };
                // Use does not count as an authentication.
                let last_used_at = session.last_used_at.or(Some(session.created_at));
                let expires_at = session.expires_at.map(|at| at.max(now.plus(lifetime)));
                Ok(tx.put_credential(&CredentialRow { created_at: now, expires_at, last_used_at, ..session })?)
            });
            // A store that is full must not lock users out. The failure is logged.
            drop(renewal.await);
        }
        Ok(interval)
    }

    /// The account of a browser session. `None` if the session has ended, or the account may not log in.
    pub async fn session(&self, token: &str) -> Result<Option<Account>> {
        let (settings, hash, now) = (self.settings().await?, token_hash(token), clock::wall());
        let row = self.read(move |db| match db.session(&hash)? {
            Some(session) if is_valid(&session, now) => Ok(db.account(&session.account)?),
            _ => Ok(None),
        });
        let row = row.await?.filter(|row| check_active(row, &settings.clients, now).is_ok());
        row.map(|row| Account::new(&row, &settings.clients)).transpose()
    }

    /// When the user of a browser session last authenticated.
    pub async fn authentication_time(&self, token: &str) -> Result<Option<UnixMs>> {
        let hash = token_hash(token);
        let session = self.read(move |db| Ok(db.session(&hash)?)).await?;
        Ok(session.map(|session| session.last_used_at.unwrap_or(session.created_at)))
    }

    /// Sets [`Self::authentication_time`].
    pub async fn set_authentication_time(&self, token: &str, time: UnixMs) -> Result<()> {
        let hash = token_hash(token);
        self.write(move |tx| {
            let session = tx.session(&hash)?.ok_or(Error::NotAuthorized)?;
            Ok(tx.record_use(session.id, time)?)
        })
        .await
    }

    /// Ends a browser session, and disconnects the streams that logged in with its token.
    pub async fn end_session(&self, token: &str) -> Result<()> {
        let hash = token_hash(token);
        // Unknown tokens come from unauthenticated clients, and must not take the write lock.
        let Some(session) = self.read(move |db| Ok(db.session(&hash)?)).await? else { return Ok(()) };
        self.write(move |tx| Ok(tx.delete_credential(&session)?)).await
    }

    /// Creates a password with which a native client can log in to an OIDC account.
    pub async fn create_app_password(&self, username: &str, label: &str) -> Result<Token> {
        let label = label.trim().to_owned();
        if !(1..=MAX_LABEL_CHARS).contains(&label.chars().count()) || label.contains(char::is_control) {
            return Err(Error::Invalid(format!(
                "name the app password with 1 to {MAX_LABEL_CHARS} characters, on one line"
            )));
        }
        let (row, password) = (self.active_account(username).await?, new_app_password()?);
        if row.kind != AccountKind::Oidc {
            let name = row.name;
            return Err(Error::Invalid(format!(
                "{name} does not log in through the identity provider, and needs no app password"
            )));
        }
        let credential =
            CredentialRow { label, ..self.hash_token(&row, CredentialKind::AppPassword, &password).await? };
        self.write(move |tx| {
            if current_credentials(tx, &row, CredentialKind::AppPassword)?.len() >= MAX_APP_PASSWORDS {
                return Err(Error::Invalid(format!(
                    "an account can have {MAX_APP_PASSWORDS} app passwords: revoke one first"
                )));
            }
            insert(tx, credential)
        })
        .await?;
        Ok(password)
    }

    /// Lists an account's app passwords, oldest first.
    pub async fn app_passwords(&self, username: &str) -> Result<Vec<AppPassword>> {
        let name = parse_name(username, &self.settings().await?.clients)?;
        let credentials = self.read(move |db| existing(db, &name).and_then(|_| Ok(db.credentials(&name)?))).await?;
        let describe = |CredentialRow { id, kind, label, created_at, last_used_at, .. }| {
            (kind == CredentialKind::AppPassword).then_some(AppPassword { id, label, created_at, last_used_at })
        };
        Ok(credentials.into_iter().filter_map(describe).collect())
    }

    /// Deletes an app password, and disconnects the clients that use it.
    pub async fn revoke_app_password(&self, username: &str, id: u64) -> Result<()> {
        let name = parse_name(username, &self.settings().await?.clients)?;
        self.write(move |tx| match revoke(tx, &name, |row| row.id == id && row.kind == CredentialKind::AppPassword)? {
            0 => Err(Error::NotFound(format!("{name} has no app password with the id {id}"))),
            _ => Ok(()),
        })
        .await
    }
}

/// Ends the least recently used sessions, and first those without Web Push. Returns the subscriptions that have ended.
fn make_room_for_session(tx: &mut Transaction<'_>, account: &AccountRow) -> Result<Vec<SubscriptionRow>> {
    let mut sessions = current_credentials(tx, account, CredentialKind::Session)?;
    let excess = (sessions.len() + 1).saturating_sub(MAX_BROWSER_SESSIONS);
    if excess == 0 {
        return Ok(Vec::new());
    }
    let now = clock::wall();
    let mut subscriptions = tx.subscriptions(std::slice::from_ref(&account.name), UnixMs(0))?;
    let is_subscribed = |session: &CredentialRow| subscriptions.iter().any(|row| row.session == session.id);
    sessions.sort_by_key(|session| (is_valid(session, now), is_subscribed(session), session.created_at));
    sessions.truncate(excess);
    sessions.iter().try_for_each(|session| tx.delete_credential(session))?;
    subscriptions.retain(|row| sessions.iter().any(|session| session.id == row.session));
    Ok(subscriptions)
}

/// Lists the credentials of one kind. Fails if the account has been replaced, or has got a new password, since `row`
/// was read.
fn current_credentials(tx: &mut Transaction<'_>, row: &AccountRow, kind: CredentialKind) -> Result<Vec<CredentialRow>> {
    let current = existing(tx, &row.name)?;
    if (current.created_at, &current.salt) != (row.created_at, &row.salt) {
        return Err(Error::Unavailable("the account has just been changed: log in again".to_owned()));
    }
    Ok(tx.credentials(&row.name)?.into_iter().filter(|credential| credential.kind == kind).collect())
}
