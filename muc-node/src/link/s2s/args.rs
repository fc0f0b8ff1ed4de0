//! The flags for S2S mode, and the listener and certificates that they name.

use std::net::{SocketAddr, TcpListener};
use std::path::PathBuf;

use anyhow::Context;
use clap::Args;
use tokio_rustls::rustls::RootCertStore;
use warren_model::S2sConfig;

use super::DEFAULT_PORT;
use super::certificates::Certificates;
use super::resolve::Resolver;

const SYSTEM_CAS: &str = "/etc/ssl/certs/ca-certificates.crt";

/// The flags for S2S mode.
#[derive(Clone, Debug, Args)]
pub struct S2sArgs {
    /// Address and port on which to accept streams from other servers, for a MucService with transport.s2s. Default:
    /// port 5269 on all addresses
    #[arg(long, env = "WARREN_S2S", value_name = "ADDR")]
    s2s: Option<SocketAddr>,
    /// Certificate chain for the rooms' domain (PEM). Reloaded when it changes
    #[arg(long, env = "WARREN_S2S_CERT", value_name = "FILE", requires = "s2s_key")]
    s2s_cert: Option<PathBuf>,
    /// Private key for --s2s-cert (PEM)
    #[arg(long, env = "WARREN_S2S_KEY", value_name = "FILE", requires = "s2s_cert")]
    s2s_key: Option<PathBuf>,
    /// CA certificates for verifying other servers (PEM)
    #[arg(long, env = "WARREN_S2S_CA", value_name = "FILE", default_value = SYSTEM_CAS)]
    s2s_ca: PathBuf,
    /// DNS server for looking up other servers. Default: the system's DNS servers
    #[arg(long, env = "WARREN_DNS", value_name = "ADDR")]
    dns: Option<SocketAddr>,
}

impl S2sArgs {
    /// The files of the node's own certificate, if it has one.
    pub fn certificate_files(&self) -> Option<warren_tls::Files> {
        Some(warren_tls::Files { cert: self.s2s_cert.clone()?, key: self.s2s_key.clone()?, ca: self.s2s_ca.clone() })
    }

    pub(super) fn load_certificates(&self, policy: &S2sConfig) -> anyhow::Result<Certificates> {
        if let (Some(cert), Some(key)) = (&self.s2s_cert, &self.s2s_key) {
            return Certificates::read(cert, key, &self.s2s_ca).context("--s2s-cert cannot be used");
        }
        if policy.require_tls {
            tracing::info!("without --s2s-cert, only paired sites and servers that allow dialback accept this site");
        }
        // Paired sites need no CA, so their machines may have none.
        let roots = if self.s2s_ca.as_os_str() == SYSTEM_CAS && !self.s2s_ca.exists() {
            RootCertStore::empty()
        } else {
            std::fs::read(&self.s2s_ca).and_then(|pem| warren_tls::roots(&pem)).context("--s2s-ca cannot be used")?
        };
        Certificates::generate(roots).context("cannot generate a certificate")
    }

    pub(super) fn bind(&self) -> anyhow::Result<TcpListener> {
        let listener = match self.s2s {
            Some(addr) => TcpListener::bind(addr).with_context(|| format!("cannot bind to --s2s {addr}"))?,
            None => TcpListener::bind(("::", DEFAULT_PORT))
                .or_else(|_| TcpListener::bind(("0.0.0.0", DEFAULT_PORT)))
                .with_context(|| format!("cannot bind to port {DEFAULT_PORT}: set --s2s to another address"))?,
        };
        listener.set_nonblocking(true)?;
        let addr = listener.local_addr()?;
        tracing::info!(%addr, "the S2S listener is up");
        Ok(listener)
    }

    /// Must be called within a Tokio runtime.
    pub(super) fn resolver(&self) -> anyhow::Result<Resolver> {
        Resolver::new(self.dns).context("cannot create the DNS resolver")
    }
}
