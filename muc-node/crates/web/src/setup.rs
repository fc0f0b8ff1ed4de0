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
    pub der: Vec<u8>,
    /// The SHA-256 hash of `der`, for people to compare.
    pub fingerprint: String,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Device {
    Android,
    Apple,
    Computer,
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
    let agent = headers::text(&request, USER_AGENT);
    let device = if agent.contains("Android") {
        Device::Android
    } else if agent.contains("iPhone") || agent.contains("iPad") {
        Device::Apple
    } else {
        Device::Computer
    };
    Ok(render(&SetupPage {
        frame: Frame::new("Set up this device", &site),
        url: site.public_url()?.join("/setup"),
        device,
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
    Ok(([(CONTENT_TYPE, "application/x-x509-ca-cert")], ca.der.clone()).into_response())
}
