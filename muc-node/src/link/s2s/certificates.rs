//! TLS for S2S streams.
//!
//! The TLS handshake accepts any certificate. The certificate is validated later, once the remote server has claimed a
//! domain, and dialback is the fallback if validation fails. Validation always requires the `serverAuth` key usage,
//! even if the remote server is the TLS client, because public CAs issue only server certificates.

use std::io;
use std::path::Path;
use std::sync::Arc;

use data_encoding::HEXLOWER;
use sha2::{Digest, Sha256};
use tokio_rustls::rustls::client::WantsClientCert;
use tokio_rustls::rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use tokio_rustls::rustls::crypto::aws_lc_rs::kx_group;
use tokio_rustls::rustls::crypto::{
    CryptoProvider, WebPkiSupportedAlgorithms, aws_lc_rs, verify_tls12_signature, verify_tls13_signature,
};
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};
use tokio_rustls::rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use tokio_rustls::rustls::server::{Acceptor, ParsedCertificate, ServerSessionMemoryCache};
use tokio_rustls::rustls::{
    ClientConfig, ConfigBuilder, ConnectionCommon, DigitallySignedStruct, DistinguishedName, Error, ProtocolVersion,
    RootCertStore, ServerConfig, SignatureScheme,
};
use tokio_rustls::{LazyConfigAcceptor, TlsConnector};
use warren_admin::Authentication;
use warren_model::{AuthMethod, PeerStreams};
use warren_stream::dialback::to_ascii;
use warren_stream::incoming::CertificateCheck;
use warren_tls::{BoxedIo, Files, Identity, Reloading};

use super::identity::is_valid_for;
use super::peers::Peers;

/// The ALPN protocol for direct TLS (XEP-0368).
const ALPN: &[u8] = b"xmpp-server";
const MAX_COMPACT_SESSIONS: usize = 256;
/// The label of the TLS exporter (RFC 8446 section 7.5) from which a [`ChannelBinding`] is derived.
const EXPORTER_LABEL: &[u8] = b"EXPERIMENTAL warren-compact/1";
const PAIRING_EXPORTER_LABEL: &[u8] = b"EXPERIMENTAL warren-pairing/1";

/// Random values that only the two ends of one TLS connection know.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct ChannelBinding {
    pub id: [u8; 16],
    /// The value that paired sites sign. `None` before TLS 1.3, where two connections can share it (RFC 7627).
    pub signed: Option<[u8; 32]>,
}

/// The options of an outgoing TLS handshake.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Offer {
    /// The connection starts with TLS instead of STARTTLS.
    pub is_direct: bool,
    /// Omits the post-quantum key share, which adds more than 2 KB to a handshake.
    pub is_small: bool,
    pub compact: bool,
}

/// A connection after its TLS handshake.
pub(super) struct Secured<T> {
    pub io: BoxedIo,
    /// The result of validating the other end's certificate.
    pub certificate: T,
    /// Set if both ends have selected the compact link.
    pub compact: Option<ChannelBinding>,
}

/// The rustls configuration built from the certificate files.
pub(super) struct Tls {
    client: Arc<ClientConfig>,
    /// The configuration for [`Offer::is_small`].
    small_client: Arc<ClientConfig>,
    server: Arc<ServerConfig>,
    /// The sessions of compact links. They have their own cache, so that other servers cannot displace them.
    compact_sessions: Arc<ServerSessionMemoryCache>,
    roots: RootCertStore,
}

/// The node's certificate, if it has one, and the CAs that verify other servers.
pub(super) enum Certificates {
    Own(Reloading<Tls>),
    None(Arc<Tls>),
}

impl Certificates {
    /// Loads the files, and reloads them whenever they change.
    pub fn read(cert: &Path, key: &Path, ca: &Path) -> io::Result<Self> {
        let files = Files { cert: cert.to_owned(), key: key.to_owned(), ca: ca.to_owned() };
        Ok(Self::Own(Reloading::new(files, |(chain, key, roots): Identity| {
            let with_identity = |provider| {
                client(provider)?.with_client_auth_cert(chain.clone(), key.clone_key()).map_err(io::Error::other)
            };
            let (client, small_client) = (with_identity(provider())?.into(), with_identity(small_provider())?.into());
            Ok(Tls { client, small_client, server: server(chain, key)?, compact_sessions: session_cache(), roots })
        })?))
    }

    /// Generates a self-signed certificate for the listener of a node that has none. It only enables encryption.
    pub fn generate(roots: RootCertStore) -> anyhow::Result<Self> {
        let key = rcgen::KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256)?;
        let certificate = rcgen::CertificateParams::default().self_signed(&key)?;
        let key = PrivateKeyDer::Pkcs8(key.serialize_der().into());
        Ok(Self::None(Arc::new(Tls {
            client: client(provider())?.with_no_client_auth().into(),
            small_client: client(small_provider())?.with_no_client_auth().into(),
            server: server(vec![certificate.into()], key)?,
            compact_sessions: session_cache(),
            roots,
        })))
    }

    /// Whether the node has a certificate for its domain.
    pub fn has_own(&self) -> bool {
        matches!(self, Self::Own(_))
    }

    fn get(&self) -> Arc<Tls> {
        match self {
            Self::Own(files) => files.get(),
            Self::None(tls) => tls.clone(),
        }
    }

    /// Runs the client side of the TLS handshake, and determines whether the server's certificate is valid for `domain`.
    pub async fn connect(
        &self,
        (domain, peer): (&str, &PeerStreams),
        io: BoxedIo,
        offer: Offer,
    ) -> io::Result<Secured<bool>> {
        let tls = self.get();
        let mut client = if offer.is_small { &tls.small_client } else { &tls.client }.clone();
        if offer.compact {
            Arc::make_mut(&mut client).alpn_protocols = vec![warren_compact::ALPN.to_vec(), ALPN.to_vec()];
        } else if offer.is_direct {
            Arc::make_mut(&mut client).alpn_protocols = vec![ALPN.to_vec()];
        }
        let name = ServerName::try_from(to_ascii(domain)).map_err(io::Error::other)?;
        let io = TlsConnector::from(client).connect(name, io).await?;
        let session = io.get_ref().1;
        let certificate = authenticates(&tls.roots, session.peer_certificates().unwrap_or_default(), domain, peer);
        let compact = compact_binding(session)?;
        Ok(Secured { io: Box::pin(io), certificate, compact })
    }

    /// Runs the server side of the TLS handshake, and returns a function that validates the client's certificate for a
    /// domain. If the client offers the compact link, `select_compact` decides whether to take it.
    pub async fn accept(
        &self,
        io: BoxedIo,
        peers: Peers,
        select_compact: impl FnOnce() -> bool,
    ) -> io::Result<Secured<CertificateCheck>> {
        let tls = self.get();
        let mut server = tls.server.clone();
        let start = LazyConfigAcceptor::new(Acceptor::default(), io).await?;
        let is_offered =
            start.client_hello().alpn().is_some_and(|mut all| all.any(|name| name == warren_compact::ALPN));
        if is_offered && select_compact() {
            let server = Arc::make_mut(&mut server);
            server.alpn_protocols = vec![warren_compact::ALPN.to_vec()];
            // The peer keeps one connection, so it needs one ticket to resume the session.
            server.send_tls13_tickets = 1;
            server.session_storage = tls.compact_sessions.clone();
        }
        let io = start.into_stream(server).await?;
        let session = io.get_ref().1;
        let (chain, compact) = (session.peer_certificates().unwrap_or_default().to_vec(), compact_binding(session)?);
        let certificate = Box::new(move |domain: &str| authenticates(&tls.roots, &chain, domain, &peers.get(domain)));
        Ok(Secured { io: Box::pin(io), certificate, compact })
    }
}

/// The connection's binding, if both ends have selected the compact link.
fn compact_binding<Side>(session: &ConnectionCommon<Side>) -> io::Result<Option<ChannelBinding>> {
    if session.alpn_protocol() != Some(warren_compact::ALPN) {
        return Ok(None);
    }
    let id = session.export_keying_material([0; 16], EXPORTER_LABEL, None).map_err(io::Error::other)?;
    let signed = session.export_keying_material([0; 32], PAIRING_EXPORTER_LABEL, None).map_err(io::Error::other)?;
    let is_unique = session.protocol_version() == Some(ProtocolVersion::TLSv1_3);
    Ok(Some(ChannelBinding { id, signed: is_unique.then_some(signed) }))
}

/// The method by which an accepted peer that is not paired has authenticated.
pub(super) fn method(peer: &PeerStreams, has_valid_certificate: bool) -> Authentication {
    match (has_valid_certificate, peer.keys.is_empty()) {
        (false, _) => Authentication::Dialback,
        (true, true) => Authentication::Certificate,
        (true, false) => Authentication::PinnedKey,
    }
}

/// Whether a certificate chain authenticates `domain`. The settings in `peer` can replace the default CAs with pinned
/// keys or a CA bundle.
fn authenticates(roots: &RootCertStore, chain: &[CertificateDer<'_>], domain: &str, peer: &PeerStreams) -> bool {
    if peer.proof == AuthMethod::Dialback || peer.pairing.is_some() {
        return false;
    }
    if !peer.keys.is_empty() {
        return chain.first().and_then(key_digest).is_some_and(|key| peer.keys.contains(&*key));
    }
    if peer.authorities.is_empty() {
        return is_valid_for(roots, chain, domain);
    }
    let peer_roots = warren_tls::roots(peer.authorities.as_bytes());
    peer_roots
        .inspect_err(
            |error| tracing::warn!(domain, %error, "spec.auth.caBundleRef of its FederationPeer cannot be used"),
        )
        .is_ok_and(|roots| is_valid_for(&roots, chain, domain))
}

/// The SHA-256 digest of the certificate's public key (SPKI) in hex. HPKP and DANE pin keys by the same
/// digest.
fn key_digest(certificate: &CertificateDer<'_>) -> Option<String> {
    let key = ParsedCertificate::try_from(certificate).ok()?.subject_public_key_info();
    Some(HEXLOWER.encode(&Sha256::digest(key)))
}

fn provider() -> Arc<CryptoProvider> {
    Arc::new(aws_lc_rs::default_provider())
}

fn session_cache() -> Arc<ServerSessionMemoryCache> {
    ServerSessionMemoryCache::new(MAX_COMPACT_SESSIONS)
}

/// A client sends a key share only for its first group. P-256 serves a server that lacks X25519. Offering P-384 would
/// cost a round trip, because rustls's server prefers it.
fn small_provider() -> Arc<CryptoProvider> {
    let kx_groups = vec![kx_group::X25519, kx_group::SECP256R1];
    Arc::new(CryptoProvider { kx_groups, ..aws_lc_rs::default_provider() })
}

pub(super) fn algorithms() -> WebPkiSupportedAlgorithms {
    provider().signature_verification_algorithms
}

fn server(chain: Vec<CertificateDer<'static>>, key: PrivateKeyDer<'static>) -> io::Result<Arc<ServerConfig>> {
    ServerConfig::builder_with_provider(provider())
        .with_safe_default_protocol_versions()
        .map_err(io::Error::other)?
        .with_client_cert_verifier(Arc::new(DeferredVerifier(algorithms())))
        .with_single_cert(chain, key)
        .map(Arc::new)
        .map_err(io::Error::other)
}

fn client(provider: Arc<CryptoProvider>) -> io::Result<ConfigBuilder<ClientConfig, WantsClientCert>> {
    let builder = ClientConfig::builder_with_provider(provider).with_safe_default_protocol_versions();
    let builder = builder.map_err(io::Error::other)?;
    Ok(builder.dangerous().with_custom_certificate_verifier(Arc::new(DeferredVerifier(algorithms()))))
}

/// A verifier that checks only the handshake signature. [`authenticates`] validates the certificate afterwards.
#[derive(Debug)]
struct DeferredVerifier(WebPkiSupportedAlgorithms);

impl ServerCertVerifier for DeferredVerifier {
    fn verify_server_cert(
        &self,
        _end_entity: &CertificateDer<'_>,
        _intermediates: &[CertificateDer<'_>],
        _server_name: &ServerName<'_>,
        _ocsp_response: &[u8],
        _now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls12_signature(message, cert, signed, &self.0)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls13_signature(message, cert, signed, &self.0)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.0.supported_schemes()
    }
}

impl ClientCertVerifier for DeferredVerifier {
    fn client_auth_mandatory(&self) -> bool {
        false
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &[]
    }

    fn verify_client_cert(
        &self,
        _end_entity: &CertificateDer<'_>,
        _intermediates: &[CertificateDer<'_>],
        _now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        Ok(ClientCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls12_signature(message, cert, signed, &self.0)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls13_signature(message, cert, signed, &self.0)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.0.supported_schemes()
    }
}

#[cfg(test)]
mod tests {
    use warren_model::PeerConfig;
    use warren_testkit::peers::Ca;

    use super::*;

    fn certificates(ca: &Ca, name: &str) -> Certificates {
        let pem = ca.issue(&[name]).unwrap();
        Certificates::read(&pem.with_extension("crt"), &pem.with_extension("key"), &ca.path()).unwrap()
    }

    #[tokio::test]
    async fn internationalised_domain_matches_its_punycode_certificate() {
        let dir = tempfile::tempdir().unwrap();
        let ca = Ca::new(dir.path()).unwrap();
        let (local, remote) = (certificates(&ca, "rooms.lit"), certificates(&ca, "xn--mnchen-3ya.lit"));
        let (peer, (_site, peers)) = (PeerStreams::default(), Peers::new(Arc::default()));

        let (a, b) = tokio::io::duplex(64 << 10);
        let (connected, accepted) = tokio::join!(
            local.connect(("münchen.lit", &peer), Box::pin(a), Offer::default()),
            remote.accept(Box::pin(b), peers.clone(), || false)
        );
        assert!(connected.unwrap().certificate && (accepted.unwrap().certificate)("rooms.lit"));

        let (a, b) = tokio::io::duplex(64 << 10);
        let (connected, accepted) = tokio::join!(
            remote.connect(("rooms.lit", &peer), Box::pin(a), Offer::default()),
            local.accept(Box::pin(b), peers, || false)
        );
        let is_valid_for = accepted.unwrap().certificate;
        assert!(connected.unwrap().certificate && is_valid_for("münchen.lit") && !is_valid_for("munchen.lit"));
    }

    #[tokio::test]
    async fn send_flushes_tls_data_to_a_slow_reader() {
        use tokio::io::AsyncReadExt;
        let dir = tempfile::tempdir().unwrap();
        let both = certificates(&Ca::new(dir.path()).unwrap(), "rooms.lit");
        let (peer, (_site, peers)) = (PeerStreams::default(), Peers::new(Arc::default()));
        let (a, b) = tokio::io::duplex(8 << 10);
        let (local, remote) = tokio::join!(
            both.connect(("rooms.lit", &peer), Box::pin(a), Offer::default()),
            both.accept(Box::pin(b), peers, || false)
        );
        let (mut local, mut remote) = (local.unwrap().io, remote.unwrap().io);
        let (burst, mut read) = (vec![b'x'; 32 << 10], vec![0; 32 << 10]);
        let reading = tokio::time::timeout(std::time::Duration::from_secs(5), remote.read_exact(&mut read));
        let (sent, all) = tokio::join!(crate::link::s2s::dial::send(&mut local, &burst), reading);
        assert!(sent.is_ok() && all.is_ok() && read == burst);
    }

    #[tokio::test]
    async fn peer_settings_determine_which_certificates_are_valid() {
        let dir = tempfile::tempdir().unwrap();
        let [public, private] = ["public", "private"].map(|name| Ca::new(&dir.path().join(name)).unwrap());
        let local = certificates(&public, "rooms.lit");
        let bundle = PeerStreams { authorities: private.pem().to_owned(), ..PeerStreams::default() };
        let dialback = PeerStreams { proof: AuthMethod::Dialback, ..PeerStreams::default() };
        for (peer, ca, name, is_valid) in [
            (&PeerStreams::default(), &private, "ship.lit", false),
            (&bundle, &private, "ship.lit", true),
            (&bundle, &private, "other.lit", false),
            (&bundle, &public, "ship.lit", false),
            (&dialback, &public, "ship.lit", false),
        ] {
            let (remote, (a, b)) = (certificates(ca, name), tokio::io::duplex(64 << 10));
            let accept = remote.accept(Box::pin(b), Peers::new(Arc::default()).1, || false);
            let (connected, _) = tokio::join!(local.connect(("ship.lit", peer), Box::pin(a), Offer::default()), accept);
            assert_eq!(connected.unwrap().certificate, is_valid, "{name} of {}: {peer:?}", ca.path().display());
        }
    }

    #[tokio::test]
    async fn compact_handshakes_are_small_and_resumed_with_the_same_certificates() {
        use tokio::io::AsyncReadExt;

        use crate::link::s2s::meter::Meter;
        use crate::link::s2s::traffic::Traffic;

        let dir = tempfile::tempdir().unwrap();
        let ca = Ca::new(dir.path()).unwrap();
        let (local, remote) = (certificates(&ca, "rooms.lit"), certificates(&ca, "ship.lit"));
        let (peer, (_site, peers)) = (PeerStreams::default(), Peers::new(Arc::default()));
        let offer = Offer { is_direct: true, is_small: true, compact: true };
        for max_bytes in [2_000, 900, 900] {
            let (a, b) = tokio::io::duplex(64 << 10);
            let ((a, meter), traffic) = (Meter::wrap(Box::pin(a)), Traffic::default());
            meter.attribute_to(traffic.clone());
            let (connected, accepted) = tokio::join!(
                local.connect(("ship.lit", &peer), a, offer),
                remote.accept(Box::pin(b), peers.clone(), || true)
            );
            let (mut connected, mut accepted) = (connected.unwrap(), accepted.unwrap());
            assert!(connected.certificate && (accepted.certificate)("rooms.lit") && !(accepted.certificate)("x.lit"));
            assert!(connected.compact.is_some() && connected.compact == accepted.compact);
            // The client reads its ticket together with the first data.
            crate::link::s2s::dial::send(&mut accepted.io, b"x").await.unwrap();
            connected.io.read_u8().await.unwrap();
            let totals = traffic.totals();
            assert!(totals.sent + totals.received <= max_bytes, "{totals:?}");
        }

        // A resumed session must meet the current pins.
        let streams = PeerStreams { keys: ["00".repeat(32).into()].into(), ..PeerStreams::default() };
        let mut site = warren_room::Site::default();
        site.peers.insert("rooms.lit".into(), PeerConfig { streams: streams.clone(), ..PeerConfig::default() });
        let (a, b) = tokio::io::duplex(64 << 10);
        let (connected, accepted) = tokio::join!(
            local.connect(("ship.lit", &streams), Box::pin(a), offer),
            remote.accept(Box::pin(b), Peers::new(Arc::new(site)).1, || true)
        );
        assert!(!connected.unwrap().certificate && !(accepted.unwrap().certificate)("rooms.lit"));
    }

    /// TLS 1.3 early data (0-RTT) must stay off, because an attacker can replay it (RFC 8446 section 8).
    #[test]
    fn early_data_is_disabled() {
        let dir = tempfile::tempdir().unwrap();
        let ca = Ca::new(dir.path()).unwrap();
        let certificates = certificates(&ca, "rooms.lit");
        assert_eq!(certificates.get().server.max_early_data_size, 0);
    }
}
