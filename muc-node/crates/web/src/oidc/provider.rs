//! The node's requests to an OpenID provider: logins, refreshes and revocations.

use std::borrow::Cow;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use anyhow::{Context, anyhow};
use oauth2::{
    AuthorizationCode, CsrfToken, PkceCodeChallenge, PkceCodeVerifier, RedirectUrl, RefreshToken, Scope, TokenResponse,
};
use tokio::sync::Semaphore;
use warren_model::OidcConfig;

use super::Attempt;
use super::claims::Claims;
use super::discovery::{Discovered, OfflineAccess};
use super::error::{Error, is_about_client};
use super::faults::{Fault, Faults, LoginProblems};
use super::http::Http;
use super::id_token::{Expected, Invalid};
use super::tokens::Tokens;

/// Anybody can request the callback, so this limits the load that a flood can put on the provider.
const MAX_CONCURRENT_LOGINS: usize = 32;
/// How long a failed request is reported, unless a later one succeeds. It exceeds the time between two probes.
const FAILURE_MEMORY: Duration = Duration::from_mins(2);
/// How long a fault is reported that only some users' logins reveal.
const LOGIN_FAULT_MEMORY: Duration = Duration::from_mins(15);
/// An authorization code, and PKCE verifier, that no provider has issued.
const PROBE_CODE: &str = "warren-checks-its-client-id-and-secret-with-this-code";

/// A user who has just logged in.
pub(super) struct Identity {
    pub claims: Claims,
    /// The claim that names the user.
    pub username_claim: String,
    pub refresh_token: Option<String>,
    /// How the login has asked for a refresh token.
    pub offline_access: OfflineAccess,
}

/// The result of a refresh.
pub(super) struct Refreshed {
    /// The replacement of the refresh token. It must be stored even if the claims are unknown, because the old token
    /// is spent.
    pub refresh_token: Option<String>,
    pub claims: Result<Claims, Error>,
}

/// One OpenID provider.
pub(crate) struct Provider {
    config: OidcConfig,
    /// The error explains why no CA certificates could be loaded.
    http: Result<Http, String>,
    discovered: Mutex<Option<Arc<Discovered>>>,
    /// Whether the provider's last verdict on an authorization code had no objection to the client.
    accepts_client: AtomicBool,
    faults: Faults,
    logins: Semaphore,
}

impl Provider {
    pub fn new(config: OidcConfig) -> Self {
        let https_only = !config.issuer.to_ascii_lowercase().starts_with("http:");
        Self {
            http: Http::new(config.ca.as_deref(), https_only).map_err(|error| format!("{error:#}")),
            config,
            discovered: Mutex::default(),
            accepts_client: AtomicBool::new(false),
            faults: Faults::default(),
            logins: Semaphore::new(MAX_CONCURRENT_LOGINS),
        }
    }

    pub fn config(&self) -> &OidcConfig {
        &self.config
    }

    pub(super) fn problems(&self, has_rejection_wave: bool) -> LoginProblems {
        let failures = [Fault::Discovery, Fault::Client, Fault::Grant];
        LoginProblems {
            provider_failure: failures.into_iter().find_map(|fault| self.faults.get(fault)),
            refused_login: self.faults.get(Fault::RefusedLogin),
            missing_groups: self.faults.get(Fault::MissingGroups),
            has_rejection_wave,
            lacks_restriction: self.config.lacks_restriction(),
        }
    }

    /// How much longer background requests must wait, because of the provider's `Retry-After`.
    pub(super) fn retry_after(&self) -> Duration {
        self.http.as_ref().map_or(Duration::ZERO, Http::retry_after)
    }

    /// Fetches the endpoints and the keys again, so that a withdrawn key stops being trusted. Also finds a wrong client
    /// secret before any user does: a provider checks the client before it rejects an authorization code.
    pub(super) async fn probe(&self, callback: String) {
        let Ok(provider) = self.discover().await else { return };
        if !self.accepts_client.load(Ordering::Relaxed) {
            // `exchange_code` records the verdict on the client.
            drop(self.exchange_code(&provider, PROBE_CODE, PROBE_CODE, callback).await);
        }
    }

    /// The URL at which the user logs in.
    pub(super) async fn authorization_url(&self, attempt: &Attempt, callback: String) -> Result<String, Error> {
        let _permit = self.logins.try_acquire().map_err(|_| Error::Busy)?;
        let provider = self.discovered().await?;
        let verifier = PkceCodeVerifier::new(attempt.verifier.clone());
        let mut request = provider
            .client
            .authorize_url(|| CsrfToken::new(attempt.state()))
            .set_redirect_uri(redirect_url(callback)?)
            .add_scopes(provider.dialect.scopes.iter().cloned().map(Scope::new))
            .add_extra_param("nonce", attempt.nonce())
            .set_pkce_challenge(PkceCodeChallenge::from_code_verifier_sha256(&verifier));
        if provider.dialect.offline_access == OfflineAccess::Parameter {
            request = request.add_extra_param("access_type", "offline");
        }
        if attempt.is_for_admin {
            request = request.add_extra_param("max_age", "60");
        }
        if attempt.asks_consent {
            request = request.add_extra_param("prompt", "consent");
        }
        Ok(request.url().0.into())
    }

    /// Records the error with which the provider has sent a browser back. Any visitor can choose `code`, so the status
    /// repeats only known ones.
    pub(super) fn record_authorization_error(&self, code: &str) {
        if is_about_client(code) || code == "invalid_request" {
            let scopes = self.config.scopes.join(", ");
            self.record_refused_login(format!("the provider responded with {code} (the scopes are {scopes})"));
        }
    }

    /// Records that a login has failed for a cause that an administrator must remove.
    pub(super) fn record_refused_login(&self, cause: String) {
        self.faults.set(Fault::RefusedLogin, cause, LOGIN_FAULT_MEMORY);
    }

    /// Exchanges an authorization code for the user's identity.
    pub(super) async fn redeem(&self, attempt: &Attempt, code: &str, callback: String) -> Result<Identity, Error> {
        let _permit = self.logins.try_acquire().map_err(|_| Error::Busy)?;
        let provider = self.discovered().await?;
        // Anybody can send a code that provokes an error, so these errors do not count as failures of the provider.
        let tokens = self.exchange_code(&provider, code, &attempt.verifier, callback).await.inspect_err(|error| {
            if matches!(error, Error::Rejected(response) if response.code != "invalid_grant") {
                self.record_refused_login(error.to_string());
            }
        })?;
        self.faults.clear(Fault::RefusedLogin);
        let identity = async {
            let id_token = tokens.id_token().context("the provider sent no ID token")?;
            let mut claims = self.verify(&provider, id_token, Some(&attempt.nonce())).await?;
            let configured = self.config.username_claim.as_str();
            let lacks_flag = configured == "email" && claims.get("email_verified").is_none();
            if lacks_flag || claims.get(configured).is_none() || self.lacks_access_claims(&claims) {
                self.add_user_info(&provider, &tokens, &mut claims).await?;
            }
            let uses_email = provider.dialect.falls_back_to_email && claims.get(configured).is_none();
            Ok(Identity {
                claims,
                username_claim: if uses_email { "email" } else { configured }.to_owned(),
                refresh_token: refresh_token(&tokens),
                offline_access: provider.dialect.offline_access,
            })
        };
        self.record(identity.await)
    }

    /// Uses a refresh token to learn whether the user `subject` may still log in, and the user's current claims.
    pub(super) async fn refresh(&self, subject: &str, token: String) -> Refreshed {
        let mut rotated = None;
        let claims = async {
            let provider = self.discovered().await?;
            let token = RefreshToken::new(token);
            let tokens = provider.client.exchange_refresh_token(&token).request_async(self.http()?).await?;
            rotated = refresh_token(&tokens);
            let mut claims = Claims::of_subject(subject);
            match tokens.id_token() {
                Some(id_token) => claims.merge(self.verify(&provider, id_token, None).await?).map_err(Error::Failed)?,
                None if provider.userinfo.is_some() => {}
                None => return Err(anyhow!("the provider has no UserInfo endpoint, and refreshes no ID token").into()),
            }
            if self.lacks_access_claims(&claims) {
                self.add_user_info(&provider, &tokens, &mut claims).await?;
            }
            Ok(claims)
        };
        let claims = self.record(claims.await);
        Refreshed { refresh_token: rotated, claims }
    }

    /// The groups in a user's claims. Warns if the provider has left them out.
    pub(super) fn groups(&self, claims: &Claims) -> Result<Vec<String>, String> {
        let claim = &self.config.groups_claim;
        if claims.has_overage(claim) {
            let cause = format!("the provider omits the claim {claim} for users who are in too many groups");
            tracing::warn!(subject = claims.subject(), "a user gets no groups, because {cause}");
            self.faults.set(Fault::MissingGroups, cause, LOGIN_FAULT_MEMORY.max(self.config.refresh_interval));
        }
        claims.groups(claim)
    }

    pub(super) fn can_revoke(&self) -> bool {
        self.cache().as_ref().is_some_and(|provider| provider.client.revocation_url().is_some())
    }

    /// Revokes a refresh token that the node no longer needs (RFC 7009), if the provider supports that. Some providers
    /// revoke the user's other tokens with it.
    pub(super) async fn revoke(&self, token: String) {
        let Some(provider) = self.cache().clone() else { return };
        let Ok(request) = provider.client.revoke_token(RefreshToken::new(token).into()) else { return };
        let Ok(http) = self.http() else { return };
        match request.request_async(http).await.map_err(Error::from) {
            // Google rejects a token that is already invalid.
            Ok(()) | Err(Error::Rejected(_)) => {}
            Err(error) => tracing::warn!(%error, "cannot revoke a refresh token: it stays valid until it expires"),
        }
    }

    /// Remembers the outcome of a login or a refresh for [`Self::problems`].
    pub(super) fn record<T>(&self, result: Result<T, Error>) -> Result<T, Error> {
        match &result {
            Ok(_) => self.faults.clear(Fault::Grant),
            Err(error @ (Error::Client(_) | Error::Failed(_))) => self.record_failure(Fault::Grant, error.to_string()),
            Err(Error::Rejected(_) | Error::Busy) => {}
        }
        result
    }

    fn record_failure(&self, fault: Fault, cause: String) {
        self.faults.set(fault, cause, FAILURE_MEMORY + self.retry_after());
    }

    async fn exchange_code(
        &self,
        provider: &Discovered,
        code: &str,
        verifier: &str,
        callback: String,
    ) -> Result<Tokens, Error> {
        let request = provider
            .client
            .exchange_code(AuthorizationCode::new(code.to_owned()))
            .set_redirect_uri(redirect_url(callback)?)
            .set_pkce_verifier(PkceCodeVerifier::new(verifier.to_owned()));
        let result = request.request_async(self.http()?).await.map_err(Error::from);
        match &result {
            Ok(_) => {
                self.accepts_client.store(true, Ordering::Relaxed);
                self.faults.clear(Fault::Client);
            }
            Err(error @ Error::Client(_)) => {
                self.accepts_client.store(false, Ordering::Relaxed);
                self.record_failure(Fault::Client, error.to_string());
            }
            // Some providers check the code first. This result ends the probes, but clears no fault.
            Err(Error::Rejected(_)) => self.accepts_client.store(true, Ordering::Relaxed),
            Err(Error::Busy | Error::Failed(_)) => {}
        }
        result
    }

    /// Whether a claim is missing that decides the user's access.
    fn lacks_access_claims(&self, claims: &Claims) -> bool {
        self.config.required_claims.keys().chain([&self.config.groups_claim]).any(|name| claims.get(name).is_none())
    }

    async fn add_user_info(&self, provider: &Discovered, tokens: &Tokens, claims: &mut Claims) -> anyhow::Result<()> {
        let Some(url) = &provider.userinfo else { return Ok(()) };
        match self.http()?.get_protected_json(url, tokens.access_token().secret()).await? {
            Some(user_info) => claims.merge(user_info).map_err(anyhow::Error::msg),
            // The provider has just issued the token, so this is no outage. AD FS is reported to respond like that.
            None if tokens.id_token().is_some() => Ok(()),
            None => Err(anyhow!("the provider refreshes no ID token, and {url} refuses its access token")),
        }
    }

    /// Tokens come only from the token endpoint, so no third party can force the keys to be fetched again.
    async fn verify(&self, provider: &Discovered, token: &str, nonce: Option<&str>) -> anyhow::Result<Claims> {
        let expected = Expected { issuer: &self.config.issuer, client_id: &self.config.client_id, nonce };
        let verified = match provider.keys.verify(token, expected) {
            Err(Invalid::UnknownKey) => self.discover().await?.keys.verify(token, expected),
            verified => verified,
        };
        verified.context("the provider's ID token is refused")
    }

    async fn discovered(&self) -> anyhow::Result<Arc<Discovered>> {
        let cached = self.cache().clone();
        match cached {
            Some(discovered) => Ok(discovered),
            None => self.discover().await,
        }
    }

    async fn discover(&self) -> anyhow::Result<Arc<Discovered>> {
        let fetch = async { Discovered::fetch(&self.config, self.http()?).await };
        let result = fetch.await.map(Arc::new);
        match &result {
            Ok(discovered) => {
                *self.cache() = Some(discovered.clone());
                self.faults.clear(Fault::Discovery);
            }
            Err(error) => self.record_failure(Fault::Discovery, format!("{error:#}")),
        }
        result
    }

    fn http(&self) -> anyhow::Result<&Http> {
        self.http.as_ref().map_err(|cause| anyhow!("{cause}"))
    }

    fn cache(&self) -> MutexGuard<'_, Option<Arc<Discovered>>> {
        self.discovered.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn refresh_token(tokens: &Tokens) -> Option<String> {
    tokens.refresh_token().map(|token| token.secret().clone())
}

fn redirect_url(callback: String) -> anyhow::Result<Cow<'static, RedirectUrl>> {
    RedirectUrl::new(callback).map(Cow::Owned).context("spec.clients.publicUrl is not a URL")
}
