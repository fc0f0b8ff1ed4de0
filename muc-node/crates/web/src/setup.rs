//! The page that prepares a device: trusting the site's CA, installing the app, and testing notifications.

use std::sync::Arc;

use askama::Template;
use axum::Extension;
use axum::http::HeaderMap;
use axum::http::header::{CONTENT_TYPE, USER_AGENT};
use axum::response::{IntoResponse, Response};

use crate::headers;
use crate::listener::Scheme;
use crate::response::{Frame, Refusal, render};
use crate::site::{CurrentSite, Website};

/// The CA that `init` has created for the site.
#[derive(Debug)]
pub struct SiteCa {
    /// Its certificate.
    pub pem: String,
    /// The certificate's SHA-256 hash, for people to compare.
    pub fingerprint: String,
    /// Its SHA-1 hash, which Windows shows instead.
    pub thumbprint: String,
    /// The CA can vouch for these names and their subdomains.
    pub host_names: Vec<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Device {
    Android,
    Apple,
    /// Safari on an iPad identifies itself like that on a Mac.
    MacOrIpad,
    Windows,
    Other,
}

impl Device {
    fn of(user_agent: &str) -> Self {
        let names = [
            ("Android", Self::Android),
            ("iPhone", Self::Apple),
            ("iPad", Self::Apple),
            ("Macintosh", Self::MacOrIpad),
            ("Windows", Self::Windows),
        ];
        names.into_iter().find(|(name, _)| user_agent.contains(name)).map_or(Self::Other, |(_, device)| device)
    }
}

#[derive(Template)]
#[template(path = "setup.html")]
struct SetupPage<'a> {
    frame: Frame<'a>,
    url: String,
    device: Device,
    ca: Option<Arc<SiteCa>>,
    offers_ntfy: bool,
}

/// A browser behind a proxy sees that proxy's certificate.
fn presented_ca(site: &Website, scheme: Scheme) -> Option<Arc<SiteCa>> {
    site.services().host.site_ca().filter(|_| scheme == Scheme::Https)
}

/// Needs no login, so that a user can trust the site before sending a password to it.
pub(super) async fn page(
    Extension(site): CurrentSite,
    Extension(scheme): Extension<Scheme>,
    request: HeaderMap,
) -> Result<Response, Refusal> {
    Ok(render(&SetupPage {
        frame: Frame::new("Set up this device", &site),
        url: site.public_url()?.join("/setup"),
        device: Device::of(headers::text(&request, USER_AGENT)),
        ca: presented_ca(&site, scheme),
        offers_ntfy: site.clients().notifications.ntfy.is_some(),
    }))
}

pub(super) async fn ca_certificate(
    Extension(site): CurrentSite,
    Extension(scheme): Extension<Scheme>,
) -> Result<Response, Refusal> {
    let ca = presented_ca(&site, scheme).ok_or_else(Refusal::not_found)?;
    // With this type, iOS offers to install the certificate.
    Ok(([(CONTENT_TYPE, "application/x-x509-ca-cert")], ca.pem.clone()).into_response())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn device_is_recognised_by_its_user_agent() {
        for (platform, device) in [
            ("Linux; Android 10; K", Device::Android),
            ("iPhone; CPU iPhone OS 18_5 like Mac OS X", Device::Apple),
            ("Macintosh; Intel Mac OS X 10_15_7", Device::MacOrIpad),
            ("Windows NT 10.0; Win64; x64", Device::Windows),
            ("X11; Linux x86_64", Device::Other),
        ] {
            assert_eq!(Device::of(&format!("Mozilla/5.0 ({platform}) AppleWebKit/605.1.15")), device);
        }
    }
}
