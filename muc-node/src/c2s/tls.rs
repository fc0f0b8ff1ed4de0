//! The certificate that the node presents to clients.

use std::io;
use std::sync::Arc;

use anyhow::Context;
use tokio_rustls::rustls::ServerConfig;
use tokio_rustls::rustls::crypto::aws_lc_rs;
use warren_tls::{Files, Identity, Reloading};

/// The ALPN protocol for direct TLS (XEP-0368).
const ALPN: &[u8] = b"xmpp-client";

/// A certificate that is reloaded when its files change.
pub(super) struct Certificate(Reloading<ServerConfig>);

impl Certificate {
    pub fn load(files: Files) -> anyhow::Result<Self> {
        let config = Reloading::new(files, server_config);
        Ok(Self(config.context("cannot load the certificate for clients: check --c2s-cert and --c2s-key")?))
    }

    pub fn config(&self) -> Arc<ServerConfig> {
        self.0.get()
    }
}

fn server_config((chain, key, _): Identity) -> io::Result<ServerConfig> {
    let mut config = ServerConfig::builder_with_provider(Arc::new(aws_lc_rs::default_provider()))
        .with_safe_default_protocol_versions()
        .and_then(|builder| builder.with_no_client_auth().with_single_cert(chain, key))
        .map_err(io::Error::other)?;
    config.alpn_protocols = vec![ALPN.to_vec()];
    Ok(config)
}
