//! What the handlers work with: the node's services, and one version of the service's configuration.

use std::sync::Arc;

use axum::Extension;
use axum::http::{HeaderMap, StatusCode};
use url::Origin;
use warren_model::ClientSettings;
use warren_model::ClientsConfig;

use super::Services;
use super::oidc::Provider;
use super::origin::PublicUrl;
use super::response::Refusal;

/// Extracts the site that was current when the request arrived.
pub(super) type CurrentSite = Extension<Arc<Website>>;

/// The state of the listeners under one configuration. A change of the configuration replaces it.
pub(super) struct Website {
    services: Arc<Services>,
    settings: Arc<ClientSettings>,
    public_url: Option<PublicUrl>,
    provider: Option<Arc<Provider>>,
}

impl Website {
    /// Keeps the login provider of `previous`, with its cached keys, if the provider's settings are unchanged.
    pub fn new(services: Arc<Services>, settings: Arc<ClientSettings>, previous: Option<&Self>) -> Self {
        let provider = settings.clients.oidc.as_ref().map(|config| {
            let unchanged = previous.and_then(Self::provider).filter(|provider| provider.config() == config);
            unchanged.cloned().unwrap_or_else(|| Arc::new(Provider::new(config.clone())))
        });
        let public_url = settings.clients.public_url.as_deref().and_then(PublicUrl::parse);
        Self { services, settings, public_url, provider }
    }

    pub fn services(&self) -> &Services {
        &self.services
    }

    pub fn settings(&self) -> &ClientSettings {
        &self.settings
    }

    pub fn clients(&self) -> &ClientsConfig {
        &self.settings.clients
    }

    /// The site's name for users.
    pub fn name(&self) -> &str {
        self.settings.service.display_name.as_deref().unwrap_or(&self.clients().domain)
    }

    /// The OpenID provider, if company login is configured.
    pub fn provider(&self) -> Option<&Arc<Provider>> {
        self.provider.as_ref()
    }

    pub fn public_url(&self) -> Result<&PublicUrl, Refusal> {
        self.public_url.as_ref().ok_or_else(|| {
            Refusal::new(StatusCode::NOT_FOUND, "the web client is off: set spec.clients.publicUrl in the MucService")
        })
    }

    /// The origin that a request addresses. Fails if the request's `Host` is not this service's.
    pub fn addressed_origin(&self, headers: &HeaderMap) -> Result<Origin, Refusal> {
        let url = self.public_url()?;
        url.addressed_origin(headers).ok_or_else(|| {
            let remedy = match url.port_missing_from(headers) {
                Some(port) => {
                    format!("the Host header lacks the port {port}, so a proxy must pass it on with the port")
                }
                None => "a proxy must pass the Host header on".to_owned(),
            };
            let message = format!("this service is at {}: {remedy}", url.join("/"));
            Refusal::new(StatusCode::MISDIRECTED_REQUEST, message)
        })
    }
}
