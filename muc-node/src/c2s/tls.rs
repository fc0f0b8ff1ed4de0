//! The certificate that the node presents to clients.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;
use tokio_rustls::rustls::ServerConfig;
use tokio_rustls::rustls::crypto::aws_lc_rs;
use tokio_rustls::rustls::pki_types::CertificateDer;
use warren_tls::{Files, Identity, Reloading};
use warren_web::SiteCa;
use x509_cert::der::Decode;

use super::authority::{self, Authority};
use crate::clock;
use crate::link::s2s::names_domain;

/// The ALPN protocol for direct TLS (XEP-0368).
const ALPN: &[u8] = b"xmpp-client";

/// A certificate that is reloaded when its files change, and renewed if the site's CA has issued it.
pub(super) struct Certificate(Reloading<Loaded>);

struct Loaded {
    config: Arc<ServerConfig>,
    leaf: Option<CertificateDer<'static>>,
    /// Since the Unix epoch. Zero if it is unknown.
    expiry: Duration,
    site_ca: Option<Arc<SiteCa>>,
}

impl Certificate {
    pub fn load(files: Files) -> anyhow::Result<Self> {
        let config = Reloading::periodic(files.clone(), authority::today, move |mut identity| {
            let authority = authority::renew(&files, &mut identity, authority::today())?;
            load(identity, authority.as_ref())
        });
        Ok(Self(config.context("cannot load the certificate for clients: check --c2s-cert and --c2s-key")?))
    }

    pub fn config(&self) -> Arc<ServerConfig> {
        self.0.get().config.clone()
    }

    pub fn site_ca(&self) -> Option<Arc<SiteCa>> {
        self.0.get().site_ca.clone()
    }

    pub fn lifetime(&self) -> Duration {
        self.0.get().expiry.saturating_sub(Duration::from_millis(clock::wall().0))
    }

    /// Whether clients of accounts at `domain` accept the certificate's names.
    pub fn names(&self, domain: &str) -> bool {
        self.0.get().leaf.as_ref().is_some_and(|leaf| names_domain(leaf, domain))
    }
}

fn load((chain, key, _): Identity, authority: Option<&Authority>) -> io::Result<Loaded> {
    let leaf = chain.first().cloned();
    let parsed = leaf.as_ref().and_then(|leaf| x509_cert::Certificate::from_der(leaf).ok());
    let expiry = parsed.map_or_default(|leaf| leaf.tbs_certificate().validity().not_after.to_unix_duration());
    let mut config = ServerConfig::builder_with_provider(Arc::new(aws_lc_rs::default_provider()))
        .with_safe_default_protocol_versions()
        .and_then(|builder| builder.with_no_client_auth().with_single_cert(chain, key))
        .map_err(io::Error::other)?;
    config.alpn_protocols = vec![ALPN.to_vec()];
    let site_ca = authority.map(Authority::certificate).map(|der| {
        Arc::new(SiteCa {
            pem: authority::pem(der),
            fingerprint: authority::fingerprint(der),
            thumbprint: authority::thumbprint(der),
            host_names: leaf.as_deref().map_or_default(authority::host_names),
        })
    });
    Ok(Loaded { config: Arc::new(config), leaf, expiry, site_ca })
}
