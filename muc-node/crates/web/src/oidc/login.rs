//! Turns the identity that the provider has confirmed into an account with a refresh token.

use hyper::StatusCode;
use warren_accounts::{self as accounts, Account, OidcLogin};

use super::discovery::OfflineAccess;
use super::error::Error;
use super::provider::{Identity, Provider};
use super::vault::Vault;
use super::{Attempt, admission, refresh};
use crate::response::Refusal;
use crate::site::Website;

const NOT_ADMITTED: &str = "your account at the login provider may not use this service: log in with another account, \
                            or ask an administrator for access";

/// What follows the provider's response.
pub(super) enum Outcome {
    LoggedIn(Box<Account>),
    /// The browser must visit the provider again, to get a refresh token.
    Repeat {
        asks_consent: bool,
    },
}

pub(super) async fn complete(
    site: &Website,
    provider: &Provider,
    attempt: &Attempt,
    identity: Identity,
) -> Result<Outcome, Refusal> {
    let Identity { claims, username_claim, mut refresh_token, offline_access } = identity;
    let accounts = &site.services().accounts;
    let config = provider.config();
    let subject = claims.subject();
    let unusable_claims = |cause: String| {
        tracing::warn!(subject, cause, "a company login failed");
        provider.record_refused_login(cause.clone());
        Refusal::new(StatusCode::FORBIDDEN, cause)
    };
    let username = claims.username(&username_claim).map_err(unusable_claims)?;
    let groups = provider.groups(&claims).map_err(unusable_claims)?;
    if let Err(cause) = admission::check(config, &claims, &groups) {
        tracing::info!(username, cause, "a company login was refused");
        if let Some(token) = refresh_token {
            provider.revoke(token).await;
        }
        return Err(Refusal::new(StatusCode::FORBIDDEN, NOT_ADMITTED));
    }

    let vault = Vault::open(site.services()).await?;
    if let Some(token) = refresh_token {
        refresh_token = revoke_replaced_token(site, provider, &vault, subject, token).await?;
        if refresh_token.is_none() {
            // The account has no token now, so the next attempt revokes nothing and is the last.
            return Ok(Outcome::Repeat { asks_consent: attempt.asks_consent });
        }
    } else if offline_access == OfflineAccess::Parameter && accounts.is_refreshed(&config.issuer, subject).await? {
        // Google issues a refresh token only together with the user's consent. The earlier token stays in use.
    } else if offline_access != OfflineAccess::NotRequested && !attempt.asks_consent {
        // OpenID Connect Core section 11 lets a provider ignore `offline_access` without `prompt=consent`. That
        // parameter is not sent at first, because other providers would then ask for consent at every login.
        return Ok(Outcome::Repeat { asks_consent: true });
    } else {
        tracing::warn!(
            "the login provider issued no refresh token, so the login ends after refreshInterval plus outageGrace: \
             allow the client the refresh_token grant and the scope offline_access"
        );
    }

    let login = OidcLogin {
        issuer: config.issuer.clone(),
        subject: subject.to_owned(),
        username: username.to_owned(),
        display_name: claims.display_name().map(str::to_owned),
        groups,
        refresh_token: refresh_token.as_ref().map(|token| vault.seal(token, subject)).transpose()?,
        valid_for: refresh::validity(config),
        refresh_in: refresh::delay(config),
    };
    match accounts.oidc_login(login).await {
        Ok(account) => Ok(Outcome::LoggedIn(Box::new(account))),
        Err(error) => {
            tracing::warn!(username, subject, %error, "a company login failed");
            // After a conflict, it is certain that the user has no account whose token the revocation could affect.
            if let (accounts::Error::Conflict(_), Some(token)) = (&error, refresh_token) {
                provider.revoke(token).await;
            }
            Err(error.into())
        }
    }
}

/// Revokes the token of the user's previous login, and returns the token to store in its place.
///
/// RFC 7009 section 2.1 lets a provider revoke related tokens too. Keycloak does so within one session, and Google
/// always. The new token is therefore tried once, and the result is `None` if it was revoked as well.
async fn revoke_replaced_token(
    site: &Website,
    provider: &Provider,
    vault: &Vault,
    subject: &str,
    token: String,
) -> Result<Option<String>, accounts::Error> {
    if !provider.can_revoke() {
        return Ok(Some(token));
    }
    let replaced = site.services().accounts.take_refresh_token(&provider.config().issuer, subject).await?;
    let replaced = replaced.and_then(|sealed| vault.unseal(&sealed, subject).ok());
    let Some(replaced) = replaced.filter(|replaced| *replaced != token) else { return Ok(Some(token)) };
    provider.revoke(replaced).await;
    let refreshed = provider.refresh(subject, token.clone()).await;
    match refreshed.claims {
        Err(Error::Rejected(_)) => Ok(None),
        _ => Ok(refreshed.refresh_token.or(Some(token))),
    }
}
