//! Fetches a provider's endpoints and keys, and adapts the login request to what the provider supports.

use anyhow::{Context, ensure};
use oauth2::basic::{BasicErrorResponse, BasicRevocationErrorResponse, BasicTokenIntrospectionResponse};
use oauth2::{
    AuthType, AuthUrl, ClientId, ClientSecret, EndpointMaybeSet, EndpointNotSet, EndpointSet, RevocationUrl,
    StandardRevocableToken, TokenUrl,
};
use serde::Deserialize;
use url::Url;
use warren_model::OidcConfig;

use super::http::Http;
use super::id_token::Keys;
use super::tokens::Tokens;

const OFFLINE_ACCESS: &str = "offline_access";
const PREFERRED_USERNAME: &str = "preferred_username";
/// The name of both a claim and its scope.
const EMAIL: &str = "email";

type Client<Required = EndpointSet, Optional = EndpointMaybeSet> = oauth2::Client<
    BasicErrorResponse,
    Tokens,
    BasicTokenIntrospectionResponse,
    StandardRevocableToken,
    BasicRevocationErrorResponse,
    Required,
    EndpointNotSet,
    EndpointNotSet,
    Optional,
    Required,
>;

/// The discovery document (OpenID Connect Discovery section 3).
#[derive(Deserialize)]
struct Metadata {
    issuer: String,
    authorization_endpoint: AuthUrl,
    token_endpoint: TokenUrl,
    jwks_uri: Url,
    userinfo_endpoint: Option<String>,
    revocation_endpoint: Option<String>,
    token_endpoint_auth_methods_supported: Option<Vec<String>>,
    scopes_supported: Option<Vec<String>>,
    claims_supported: Option<Vec<String>>,
}

/// How a login asks for a refresh token.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum OfflineAccess {
    /// With the scope `offline_access`.
    Scope,
    /// With `access_type=offline`, because the provider lacks the scope. Google needs this parameter. GitLab ignores
    /// it, and issues a refresh token anyway.
    Parameter,
    /// The configuration omits the scope, although the provider has it.
    NotRequested,
}

/// What a login requests, and which claim of the response names the user.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Dialect {
    pub scopes: Vec<String>,
    pub offline_access: OfflineAccess,
    /// Whether `email` stands in for a missing `preferred_username`, which Google never sends.
    pub falls_back_to_email: bool,
}

impl Dialect {
    /// A provider need not list all its scopes, so only the default's `offline_access` is ever omitted.
    fn new(config: &OidcConfig, scopes_supported: Option<&[String]>, claims_supported: Option<&[String]>) -> Self {
        let has = |list: &[String], name| list.iter().any(|listed| listed == name);
        let mut scopes = config.scopes.clone();
        let offline_access = if scopes_supported.is_some_and(|supported| !has(supported, OFFLINE_ACCESS)) {
            scopes.retain(|scope| scope != OFFLINE_ACCESS);
            OfflineAccess::Parameter
        } else if has(&scopes, OFFLINE_ACCESS) {
            OfflineAccess::Scope
        } else {
            OfflineAccess::NotRequested
        };
        let has_only_email = scopes_supported.is_some_and(|supported| has(supported, EMAIL))
            && claims_supported.is_some_and(|supported| has(supported, EMAIL) && !has(supported, PREFERRED_USERNAME));
        let falls_back_to_email = has_only_email && config.username_claim == PREFERRED_USERNAME;
        if (falls_back_to_email || has_only_email && config.username_claim == EMAIL) && !has(&scopes, EMAIL) {
            scopes.push(EMAIL.to_owned());
        }
        Self { scopes, offline_access, falls_back_to_email }
    }
}

/// The provider's endpoints and keys, as they were last fetched.
pub(super) struct Discovered {
    pub client: Client,
    pub userinfo: Option<Url>,
    pub keys: Keys,
    pub dialect: Dialect,
}

impl Discovered {
    pub async fn fetch(config: &OidcConfig, http: &Http) -> anyhow::Result<Self> {
        let issuer = &config.issuer;
        let url = Url::parse(&format!("{}/.well-known/openid-configuration", issuer.trim_end_matches('/')))?;
        let metadata: Metadata = http.get_json(&url).await?;
        ensure!(metadata.issuer == *issuer, "the provider's issuer is {}, and not {issuer}", metadata.issuer);
        let scheme = metadata.authorization_endpoint.url().scheme();
        ensure!(scheme == "https" || scheme == url.scheme(), "the provider's authorization endpoint is not HTTPS");
        let keys = http.get_json(&metadata.jwks_uri).await?;

        let userinfo = metadata.userinfo_endpoint.filter(|url| !url.is_empty()).map(|url| Url::parse(&url));
        let userinfo = userinfo.transpose().context("the provider's userinfo_endpoint is not a URL")?;
        let methods = metadata.token_endpoint_auth_methods_supported.unwrap_or_default();
        let supports = |method| methods.iter().any(|listed| listed == method);
        let only_post = supports("client_secret_post") && !supports("client_secret_basic");
        // RFC 7009 section 2 requires HTTPS.
        let revocation = metadata.revocation_endpoint.and_then(|url| RevocationUrl::new(url).ok());
        let revocation = revocation.filter(|endpoint| endpoint.url().scheme() == "https");
        let mut client = Client::<EndpointNotSet, EndpointNotSet>::new(ClientId::new(config.client_id.clone()))
            .set_auth_type(if only_post { AuthType::RequestBody } else { AuthType::BasicAuth })
            .set_auth_uri(metadata.authorization_endpoint)
            .set_token_uri(metadata.token_endpoint)
            .set_revocation_url_option(revocation);
        if let Some(secret) = &config.client_secret {
            client = client.set_client_secret(ClientSecret::new(secret.clone()));
        }
        let dialect = Dialect::new(config, metadata.scopes_supported.as_deref(), metadata.claims_supported.as_deref());
        Ok(Self { client, userinfo, keys, dialect })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn configured_scopes_are_kept_unless_the_provider_lacks_offline_access() {
        let mut config = OidcConfig::new("https://id.example", "chat");
        config.scopes.push("unlisted".to_owned());
        let silent = Dialect::new(&config, None, None);
        assert_eq!((&silent.scopes, silent.offline_access), (&config.scopes, OfflineAccess::Scope));
        let limited = Dialect::new(&config, Some(&["openid".to_owned()]), None);
        assert_eq!(limited.scopes, ["openid", "profile", "unlisted"]);
        assert_eq!(limited.offline_access, OfflineAccess::Parameter);
    }
}
