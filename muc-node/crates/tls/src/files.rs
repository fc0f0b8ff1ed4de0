//! Loads a certificate, its key and the trusted CAs from three files, and reloads them when they change.

use std::io;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use rustls_pki_types::pem::PemObject;
use rustls_pki_types::{CertificateDer, PrivateKeyDer};
use tokio::time::Instant;
use tokio_rustls::rustls::RootCertStore;

/// The minimum interval between checks for changed files.
const POLL_INTERVAL: Duration = Duration::from_secs(5);

/// The paths of the certificate, key and CA files.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Files {
    /// This process's certificate chain, in PEM format.
    pub cert: PathBuf,
    /// The certificate's private key, in PEM format.
    pub key: PathBuf,
    /// The trusted CA certificates, in PEM format. Any client with a certificate from one of these CAs can change the
    /// node's configuration.
    pub ca: PathBuf,
}

/// The contents of the certificate, key and CA files, in that order.
pub(crate) type Contents = [Vec<u8>; 3];

impl Files {
    fn read(&self) -> io::Result<Contents> {
        let read = |path: &PathBuf| {
            std::fs::read(path).map_err(|e| io::Error::new(e.kind(), format!("{}: {e}", path.display())))
        };
        Ok([read(&self.cert)?, read(&self.key)?, read(&self.ca)?])
    }
}

pub(crate) fn invalid(error: impl std::fmt::Display) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, error.to_string())
}

/// A certificate chain, its private key, and the CAs that are trusted to verify the other side.
pub type Identity = (Vec<CertificateDer<'static>>, PrivateKeyDer<'static>, RootCertStore);

fn parse([cert, key, ca]: &Contents) -> io::Result<Identity> {
    let chain: Vec<_> = CertificateDer::pem_slice_iter(cert).collect::<Result<_, _>>().map_err(invalid)?;
    if chain.is_empty() {
        return Err(invalid("the certificate file contains no certificate"));
    }
    let key = PrivateKeyDer::from_pem_slice(key).map_err(|e| invalid(format!("invalid key file: {e}")))?;
    Ok((chain, key, roots(ca)?))
}

/// Parses CA certificates from PEM. Unusable ones are skipped, because system bundles contain some that predate current
/// standards.
///
/// # Errors
/// Fails if the PEM is malformed or contains no usable certificate.
pub fn roots(pem: &[u8]) -> io::Result<RootCertStore> {
    let all: Vec<_> = CertificateDer::pem_slice_iter(pem).collect::<Result<_, _>>().map_err(invalid)?;
    let mut roots = RootCertStore::empty();
    let (_, unusable) = roots.add_parsable_certificates(all);
    if roots.is_empty() {
        let text = if unusable > 0 { "that can be used" } else { "" };
        return Err(invalid(format!("the CA file contains no certificate {text}").trim_end()));
    }
    Ok(roots)
}

/// A value, such as a TLS configuration, that is rebuilt when the files change. If the new files are invalid, the
/// previous value stays in use.
pub struct Reloading<T> {
    files: Files,
    build: Box<dyn Fn(Identity) -> io::Result<T> + Send + Sync>,
    /// The value is also rebuilt when the result changes.
    period: fn() -> i64,
    state: Mutex<State<T>>,
}

struct State<T> {
    contents: Contents,
    period: i64,
    value: Arc<T>,
    last_checked: Instant,
}

impl<T> std::fmt::Debug for Reloading<T> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("Reloading").field(&self.files).finish()
    }
}

impl<T: 'static> Reloading<T> {
    /// Reads the files and builds the initial value.
    ///
    /// # Errors
    /// Fails if a file is unreadable or invalid.
    pub fn new(files: Files, build: fn(Identity) -> io::Result<T>) -> io::Result<Self> {
        Self::periodic(files, || 0, build)
    }

    /// Like [`Self::new`], for a value that also depends on the time. `period` returns the number of the current period.
    ///
    /// # Errors
    /// Fails if a file is unreadable or invalid.
    pub fn periodic(
        files: Files,
        period: fn() -> i64,
        build: impl Fn(Identity) -> io::Result<T> + Send + Sync + 'static,
    ) -> io::Result<Self> {
        let contents = files.read()?;
        let current = period();
        let value = Arc::new(build(parse(&contents)?)?);
        let state = Mutex::new(State { contents, period: current, value, last_checked: Instant::now() });
        Ok(Self { files, build: Box::new(build), period, state })
    }

    /// Builds a value from in-memory contents. It is never reloaded.
    pub(crate) fn fixed(contents: Contents, build: fn(Identity) -> io::Result<T>) -> io::Result<Self> {
        let value = Arc::new(build(parse(&contents)?)?);
        let files = Files { cert: PathBuf::new(), key: PathBuf::new(), ca: PathBuf::new() };
        let last_checked = Instant::now() + Duration::from_hours(24 * 365 * 10);
        let state = Mutex::new(State { contents, period: 0, value, last_checked });
        Ok(Self { files, build: Box::new(build), period: || 0, state })
    }

    /// Returns the latest valid value. Checks the files for changes at most once per [`POLL_INTERVAL`].
    pub fn get(&self) -> Arc<T> {
        let mut state = self.state.lock().unwrap_or_else(PoisonError::into_inner);
        if state.last_checked.elapsed() >= POLL_INTERVAL {
            state.last_checked = Instant::now();
            let period = (self.period)();
            let fresh = self.files.read().and_then(|contents| {
                if contents == state.contents && period == state.period {
                    return Ok(None);
                }
                let value = (self.build)(parse(&contents)?)?;
                Ok(Some((contents, value)))
            });
            match fresh {
                Ok(None) => {}
                Ok(Some((contents, value))) => {
                    if contents != state.contents {
                        tracing::info!(cert = %self.files.cert.display(), "reloaded the certificates");
                    }
                    state.period = period;
                    (state.contents, state.value) = (contents, Arc::new(value));
                }
                // This usually means that a certificate rotation has replaced only some of the files so far. The next
                // check tries again.
                Err(error) => tracing::warn!(%error, "cannot reload the certificates; keeping the previous ones"),
            }
        }
        state.value.clone()
    }
}
