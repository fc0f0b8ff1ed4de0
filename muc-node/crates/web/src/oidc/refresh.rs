//! Asks the provider periodically whether each user may still log in, and for the user's groups.
//!
//! A node claims an account in the store before it uses the account's refresh token. Providers replace the token at
//! each use, and treat a second use of the old one as theft.

use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use tokio::sync::watch;
use tokio::time::{Instant, sleep};
use warren_accounts::{self as accounts, DueRefresh, Refresh, RetryBounds, TokenFate};
use warren_model::OidcConfig;

use super::error::Error;
use super::provider::{Provider, Refreshed};
use super::vault::Vault;
use super::{CALLBACK_PATH, admission};
use crate::http_client::REQUEST_TIMEOUT;
use crate::site::Website;

/// The number of accounts that a node refreshes at once.
const BATCH_SIZE: usize = 16;
/// A claim outlasts the six requests that a refresh makes at most, and the attempts to store the result.
const CLAIM_LEASE: Duration = REQUEST_TIMEOUT.saturating_mul(9);
const MAX_POLL_INTERVAL: Duration = Duration::from_secs(5);
const FIRST_RETRY_DELAY: Duration = Duration::from_secs(30);
/// Without this limit, former users would add up to a wave of rejections during a long `outageGrace`.
const MAX_REJECTION_RETRY_TIME: Duration = Duration::from_hours(24);
const MAX_PROBE_INTERVAL: Duration = Duration::from_mins(1);
/// How long a node keeps trying to store a result. If it fails, a replaced refresh token is lost and the user must log
/// in again.
const STORE_RETRY_WINDOW: Duration = Duration::from_secs(20);
const STORE_RETRY_INTERVAL: Duration = Duration::from_millis(500);

/// How long a confirmation by the provider keeps an account usable.
pub(super) fn validity(config: &OidcConfig) -> Duration {
    config.refresh_interval + config.outage_grace
}

/// The time until the next refresh is due. The rest of the interval is left for polling and for the requests.
pub(super) fn delay(config: &OidcConfig) -> Duration {
    config.refresh_interval * 3 / 4
}

/// Runs until the sender of `sites` is dropped. Refreshes that are in progress then still finish.
pub(crate) async fn run(mut sites: watch::Receiver<Arc<Website>>) {
    while sites.has_changed().is_ok() {
        let site = sites.borrow_and_update().clone();
        let mut pause = MAX_POLL_INTERVAL;
        if let Some(provider) = site.provider() {
            pause = pause.min(provider.config().refresh_interval / 10);
            match refresh_batch(&site, provider).await {
                Ok(BATCH_SIZE) => continue,
                Ok(_) => {}
                // The node's status reports a store that is unavailable.
                Err(error) => tracing::debug!(%error, "cannot claim accounts for a refresh"),
            }
        }
        tokio::select! {
            () = sleep(pause) => {}
            _ = sites.changed() => {}
        }
    }
}

/// Keeps the provider's keys current, and reports its failures in the node's status. Never returns.
pub(crate) async fn monitor(sites: watch::Receiver<Arc<Website>>) {
    let mut last_probe: Option<(Arc<Provider>, Instant)> = None;
    let mut has_rejection_wave = false;
    loop {
        let site = sites.borrow().clone();
        if let (Some(provider), Ok(url)) = (site.provider(), site.public_url()) {
            let interval = MAX_PROBE_INTERVAL.min(provider.config().refresh_interval);
            let is_due = last_probe
                .as_ref()
                .is_none_or(|(probed, at)| !Arc::ptr_eq(probed, provider) || at.elapsed() >= interval);
            if is_due && provider.retry_after().is_zero() {
                provider.probe(url.join(CALLBACK_PATH)).await;
                has_rejection_wave = site.services().accounts.has_rejection_wave().await.unwrap_or(has_rejection_wave);
                last_probe = Some((provider.clone(), Instant::now()));
            }
        }
        let problems = site.provider().map(|provider| provider.problems(has_rejection_wave));
        site.services().host.set_login_problems(problems.unwrap_or_default());
        sleep(Duration::from_secs(1)).await;
    }
}

/// Returns the number of accounts that were due.
async fn refresh_batch(site: &Website, provider: &Provider) -> Result<usize, accounts::Error> {
    if !provider.retry_after().is_zero() {
        return Ok(0);
    }
    let due = site.services().accounts.claim_due_refreshes(CLAIM_LEASE, BATCH_SIZE).await?;
    if due.is_empty() {
        return Ok(0);
    }
    let vault = &Vault::open(site.services()).await?;
    join_all(due.iter().map(|account| refresh(site, provider, vault, account))).await;
    Ok(due.len())
}

async fn refresh(site: &Website, provider: &Provider, vault: &Vault, account: &DueRefresh) {
    // The token must not go to a provider that did not issue it.
    let is_issuer = account.issuer == provider.config().issuer;
    let outcome = if is_issuer && account.is_needed {
        ask_provider(provider, vault, account).await
    } else {
        Refresh::Skipped { refresh_in: delay(provider.config()) }
    };
    let deadline = Instant::now() + STORE_RETRY_WINDOW;
    let fate = loop {
        match site.services().accounts.finish_refresh(account, outcome.clone()).await {
            Ok(fate) => break fate,
            Err(accounts::Error::Unavailable(_)) if Instant::now() < deadline => sleep(STORE_RETRY_INTERVAL).await,
            Err(error) => {
                return tracing::warn!(account = account.username, %error, "cannot store the result of a refresh");
            }
        }
    };
    if is_issuer
        && let TokenFate::Discarded(sealed) = fate
        && let Ok(token) = vault.unseal(&sealed, &account.subject)
    {
        provider.revoke(token).await;
    }
}

async fn ask_provider(provider: &Provider, vault: &Vault, account: &DueRefresh) -> Refresh {
    let config = provider.config();
    let Refreshed { refresh_token, claims } = match vault.unseal(&account.refresh_token, &account.subject) {
        Ok(token) => provider.refresh(&account.subject, token).await,
        Err(error) => Refreshed { refresh_token: None, claims: provider.record(Err(error.into())) },
    };
    let refresh_token = refresh_token
        .and_then(|token| vault.seal(&token, &account.subject).inspect_err(|error| tracing::error!("{error:#}")).ok());
    let backoff =
        RetryBounds { first: FIRST_RETRY_DELAY.min(delay(config)).max(provider.retry_after()), max: delay(config) };
    let cause = match claims {
        Ok(claims) => {
            let Ok(groups) = provider.groups(&claims).or_else(|cause| provider.record(Err(Error::Failed(cause))))
            else {
                return Refresh::Unreachable { refresh_token, backoff };
            };
            let Err(cause) = admission::check(config, &claims, &groups) else {
                let valid_for = validity(config);
                return Refresh::Verified { groups, refresh_token, valid_for, refresh_in: delay(config) };
            };
            cause
        }
        Err(error @ Error::Rejected(_)) => error.to_string(),
        Err(Error::Client(_) | Error::Busy | Error::Failed(_)) => {
            return Refresh::Unreachable { refresh_token, backoff };
        }
    };
    tracing::info!(account = account.username, cause, "the login provider no longer accepts an account");
    Refresh::Rejected { refresh_token, backoff, retry_for: config.outage_grace.min(MAX_REJECTION_RETRY_TIME) }
}
