//! The flags and value parsers that several modules share. Every other flag is defined in the module that uses it.

use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use jid::BareJid;
use warren_tls::Files;

/// Certificate, key and CA for mutual TLS with the operator and other nodes.
#[derive(Clone, Debug, Args)]
#[allow(clippy::struct_field_names, reason = "clap derives the flag names from the field names")]
pub struct TlsArgs {
    /// Certificate chain for mutual TLS with the operator and other nodes (PEM). Reloaded when it changes
    #[arg(long, env = "WARREN_TLS_CERT", value_name = "FILE", requires_all = ["tls_key", "tls_ca"])]
    pub tls_cert: Option<PathBuf>,
    /// Private key for --tls-cert (PEM)
    #[arg(long, env = "WARREN_TLS_KEY", value_name = "FILE", requires = "tls_cert")]
    pub tls_key: Option<PathBuf>,
    /// CA certificates that authenticate control clients and other nodes (PEM). The holder of any certificate that they
    /// issued can change the configuration and impersonate any room
    #[arg(long, env = "WARREN_TLS_CA", value_name = "FILE", requires = "tls_cert")]
    pub tls_ca: Option<PathBuf>,
}

impl TlsArgs {
    /// The three files, if they are configured.
    pub fn files(&self) -> Option<Files> {
        match (&self.tls_cert, &self.tls_key, &self.tls_ca) {
            (Some(cert), Some(key), Some(ca)) => Some(Files { cert: cert.clone(), key: key.clone(), ca: ca.clone() }),
            _ => None,
        }
    }
}

/// Parses a duration as manifests write it, such as `500ms` or `1m30s`.
pub fn parse_duration(text: &str) -> Result<Duration, &'static str> {
    warren_crds::parse_duration(text).ok_or("write numbers with the units ms, s, m or h, such as 500ms or 1m30s")
}

/// Parses a domain and normalises it like the domain part of a JID.
pub fn parse_domain(text: &str) -> Result<String, jid::Error> {
    Ok(jid::DomainPart::new(text)?.to_string())
}

/// Fails if `jid` is a domain or a wildcard (`*@domain`) instead of one user. Commands call this after they have found
/// no data for `jid`, so that the error explains why.
pub fn ensure_single_user(jid: &BareJid) -> anyhow::Result<()> {
    anyhow::ensure!(
        jid.node().is_some_and(|node| node.as_str() != "*"),
        "nothing is stored for {jid}, which is not the address of a user. The command does not cover all users of a \
         domain: name one user, such as alice@example.org"
    );
    Ok(())
}
