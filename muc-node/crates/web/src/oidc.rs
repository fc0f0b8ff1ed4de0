//! Company login with OpenID Connect: the authorization code flow with PKCE.
//!
//! The nodes keep no state for a login in progress. A cookie holds one random secret, which is the PKCE code verifier,
//! and `state` and `nonce` are hashes of it. The callback can therefore reach any node.

mod admission;
mod claims;
mod discovery;
mod error;
mod faults;
mod http;
mod id_token;
mod login;
mod provider;
pub(super) mod refresh;
mod tokens;
mod vault;

use std::time::Duration;

use axum::Extension;
use axum::extract::Query;
use axum::http::header::LOCATION;
use axum::http::{HeaderMap, StatusCode};
use axum::response::{IntoResponse, Response};
use data_encoding::BASE64URL_NOPAD;
use serde::Deserialize;
use sha2::{Digest, Sha256};
use warren_os::entropy;

use self::error::Error;
pub use self::faults::LoginProblems;
use self::login::Outcome;
pub(super) use self::provider::Provider;
pub use self::vault::TokenKey;
use super::listener::Peer;
use super::response::{Refusal, redirect, with_cookie};
use super::session;
use super::site::{CurrentSite, Website};

pub(super) const CALLBACK_PATH: &str = "/oidc/callback";
const COOKIE: &str = "login";
/// The time that a user has to log in at the provider.
const LOGIN_TIMEOUT: Duration = Duration::from_mins(15);
/// Starts the cookie of an attempt that asks for consent.
const CONSENT_MARK: char = '.';
/// Ends the cookie of an attempt that leads to the administration pages.
const ADMIN_MARK: char = '~';

/// One attempt to log in.
struct Attempt {
    verifier: String,
    /// Whether the provider is told to ask the user for consent.
    asks_consent: bool,
    /// Whether the user must authenticate again, to open the administration pages.
    is_for_admin: bool,
}

impl Attempt {
    fn new() -> anyhow::Result<Self> {
        Ok(Self {
            verifier: BASE64URL_NOPAD.encode(&entropy::bytes::<32>()?),
            asks_consent: false,
            is_for_admin: false,
        })
    }

    fn from_cookie(value: &str) -> Self {
        Self {
            verifier: value.trim_matches([CONSENT_MARK, ADMIN_MARK]).to_owned(),
            asks_consent: value.starts_with(CONSENT_MARK),
            is_for_admin: value.ends_with(ADMIN_MARK),
        }
    }

    fn to_cookie(&self) -> String {
        self.asks_consent
            .then_some(CONSENT_MARK)
            .into_iter()
            .chain(self.verifier.chars())
            .chain(self.is_for_admin.then_some(ADMIN_MARK))
            .collect()
    }

    fn state(&self) -> String {
        self.derive("state")
    }

    fn nonce(&self) -> String {
        self.derive("nonce")
    }

    fn derive(&self, purpose: &str) -> String {
        BASE64URL_NOPAD.encode(&Sha256::digest(format!("{purpose} {}", self.verifier)))
    }
}

/// Serves `/oidc/login`, which sends the browser to the provider.
pub(super) async fn start_login(Extension(site): CurrentSite) -> Result<Response, Refusal> {
    send_to_provider(&site, Attempt::new()?).await
}

/// Like [`start_login`], for an administrator whose login is no longer recent.
pub(super) async fn confirm_login(Extension(site): CurrentSite) -> Result<Response, Refusal> {
    send_to_provider(&site, Attempt { is_for_admin: true, ..Attempt::new()? }).await
}

async fn send_to_provider(site: &Website, attempt: Attempt) -> Result<Response, Refusal> {
    let (url, provider) = (site.public_url()?, site.provider().ok_or_else(Refusal::not_found)?);
    let location = provider.authorization_url(&attempt, url.join(CALLBACK_PATH)).await.map_err(login_failed)?;
    Ok(with_cookie(redirect(&location), &url.new_cookie(COOKIE, &attempt.to_cookie(), LOGIN_TIMEOUT)))
}

/// The provider's authorization response (RFC 6749 section 4.1.2).
#[derive(Deserialize)]
pub(super) struct Callback {
    state: Option<String>,
    iss: Option<String>,
    code: Option<String>,
    error: Option<String>,
    error_description: Option<String>,
}

/// Serves the redirect URI, to which the provider sends the browser back.
pub(super) async fn finish_login(
    Extension(site): CurrentSite,
    Extension(peer): Extension<Peer>,
    Query(query): Query<Callback>,
    headers: HeaderMap,
) -> Result<Response, Refusal> {
    let (url, provider) = (site.public_url()?, site.provider().ok_or_else(Refusal::not_found)?);
    let config = provider.config();
    let attempt = url.cookie(&headers, COOKIE).as_deref().map(Attempt::from_cookie);
    let Some(attempt) = attempt.filter(|attempt| query.state == Some(attempt.state())) else {
        let message = "this login has expired, or was started in another browser or tab: log in again";
        return Err(Refusal::new(StatusCode::BAD_REQUEST, message));
    };
    // RFC 9207
    if query.iss.is_some_and(|issuer| issuer != config.issuer) {
        return Err(Refusal::new(StatusCode::BAD_REQUEST, "the response comes from another login provider"));
    }
    let Some(code) = query.code.as_deref() else {
        let reason = query.error_description.as_deref().or(query.error.as_deref()).unwrap_or("no reason given");
        provider.record_authorization_error(query.error.as_deref().unwrap_or_default());
        return Err(Refusal::new(StatusCode::FORBIDDEN, format!("the login provider refused the login: {reason}")));
    };

    let accounts = &site.services().accounts;
    accounts.admit_authorization_code(peer.addr, site.clients())?;
    let identity = provider.redeem(&attempt, code, url.join(CALLBACK_PATH)).await.map_err(login_failed)?;
    accounts.confirm_authorization_code(peer.addr, site.clients());
    let authenticated_at = identity.claims.authentication_time();
    let account = match login::complete(&site, provider, &attempt, identity).await? {
        Outcome::LoggedIn(account) => account,
        Outcome::Repeat { asks_consent } => {
            let next = Attempt { asks_consent, is_for_admin: attempt.is_for_admin, ..Attempt::new()? };
            return send_to_provider(&site, next).await;
        }
    };
    let response = session::start(&site, &account, authenticated_at, &headers).await?;
    let response = (attempt.is_for_admin.then_some([(LOCATION, "/admin")]), response).into_response();
    Ok(with_cookie(response, &url.new_cookie(COOKIE, "", Duration::ZERO)))
}

#[expect(clippy::needless_pass_by_value, reason = "it is an argument of `map_err`")]
fn login_failed(error: Error) -> Refusal {
    match &error {
        Error::Rejected(response) => {
            tracing::info!(%error, "a company login failed");
            let message = format!("the login provider does not accept this login ({}): log in again", response.code);
            Refusal::new(StatusCode::FORBIDDEN, message)
        }
        Error::Busy => Refusal::new(StatusCode::SERVICE_UNAVAILABLE, error.to_string()),
        // The cause can name internal hosts, so only the log and the status have it.
        Error::Client(_) | Error::Failed(_) => {
            tracing::warn!(cause = %error, "a company login failed");
            let message = "the login provider is unreachable or misconfigured: try again, or ask an administrator to \
                           check the status of the service";
            Refusal::new(StatusCode::BAD_GATEWAY, message)
        }
    }
}
