//! Tests of timeouts, back-pressure and acknowledgements on incoming S2S streams.

use tokio::io::DuplexStream;
use warren_model::{PeerConfig, PeerStreams};
use warren_room::Site;
use warren_testkit::peers::{BlackHole, Ca, Dns};

use super::*;
use crate::link::s2s::certificates::{Certificates, Offer};
use crate::link::s2s::fixture;
use crate::link::s2s::peers::Peers;
use crate::link::s2s::tuning::NORMAL;

const HEADER: &str = "<stream:stream xmlns='jabber:server' xmlns:db='jabber:server:dialback' \
    xmlns:stream='http://etherx.jabber.org/streams' from='a.lit' to='rooms.lit' version='1.0'>";

/// The shared connection state without TLS, and the event loop's ends of its channels.
struct Fixture {
    shared: Arc<Shared>,
    stanzas: mpsc::Receiver<Vec<Inbound>>,
    dns: Dns,
    _events: mpsc::UnboundedReceiver<StreamEvent>,
    shutdown: watch::Sender<bool>,
}

impl Fixture {
    async fn new() -> Self {
        let dns = Dns::start().await.unwrap();
        let (events_tx, events) = mpsc::unbounded_channel();
        let (stanzas_tx, stanzas) = mpsc::channel(1);
        let (shared, shutdown) = fixture::shared(dns.addr());
        let shared = Arc::new(Shared { events: events_tx, stanzas: stanzas_tx, ..shared });
        Self { shared, stanzas, dns, _events: events, shutdown }
    }

    /// Starts a connection that is authenticated for `a.lit`, and returns its remote end.
    fn authenticated_stream(&self) -> DuplexStream {
        let shared = self.shared.clone();
        let (policy, secrets) = (shared.policy.clone(), shared.secrets.borrow().clone());
        let mut stream = Incoming::new(&shared.domain, policy, shared.limits, secrets, false, [1; 16]);
        stream.feed(HEADER.as_bytes());
        while stream.poll().is_some() {}
        stream.complete_verification("a.lit", Verdict::Valid);
        let (io, remote) = tokio::io::duplex(1 << 10);
        let (io, meter) = Meter::wrap(Box::pin(io));
        let shutdown = shared.shutdown.clone();
        let connection = Connection {
            shared,
            io,
            meter,
            tuning: &NORMAL,
            stream,
            shutdown,
            verifications: JoinSet::new(),
            batch: Vec::new(),
            closed_cleanly: false,
            awaits_tls_data: false,
        };
        tokio::spawn(connection.run());
        remote
    }
}

/// Whitespace keepalives (RFC 6120 section 4.6.1) must not extend the time that a remote server gets to close its
/// stream at shutdown.
#[tokio::test(start_paused = true)]
async fn stream_left_open_at_shutdown_is_dropped_after_the_grace_period() {
    let fixture = Fixture::new().await;
    let mut remote = fixture.authenticated_stream();
    fixture.shutdown.send_replace(true);
    let mut keepalives = 0;
    while keepalives < 10 && remote.write_all(b" ").await.is_ok() {
        keepalives += 1;
        sleep(CLOSE_TIMEOUT * 2 / 3).await;
    }
    assert_eq!(keepalives, 2);
}

/// Stanzas with an invalid sender address must not bypass back-pressure.
#[tokio::test]
async fn refused_stanzas_are_subject_to_back_pressure() {
    let mut fixture = Fixture::new().await;
    let invalid = "<message from='@@a.lit' to='r@rooms.lit'/>".repeat(10_000);
    let mut remote = fixture.authenticated_stream();
    let written = timeout(Duration::from_millis(500), remote.write_all(invalid.as_bytes())).await;
    assert!(written.is_err(), "all stanzas were read although the event loop consumed none");
    assert!(matches!(fixture.stanzas.recv().await.as_deref(), Some([Inbound::Refused(..), ..])));
}

/// On a stream that is authenticated for `a.lit`, `b.lit` starts dialback, but its server never responds. Stanzas from
/// `a.lit` must still arrive.
#[tokio::test]
async fn pending_dialback_does_not_block_other_domains() {
    let mut fixture = Fixture::new().await;
    let hole = BlackHole::bind().await.unwrap();
    fixture.dns.srv("xmpp-server", "b.lit", hole.number()).await.unwrap();
    let input = "<db:result from='b.lit' to='rooms.lit'>00</db:result><message from='x@a.lit' to='r@rooms.lit'/>";
    let mut remote = fixture.authenticated_stream();
    remote.write_all(input.as_bytes()).await.unwrap();
    let received =
        timeout(Duration::from_secs(5), fixture.stanzas.recv()).await.expect("the stanza must not wait for dialback");
    assert!(matches!(received.as_deref(), Some([Inbound::Stanza(_)])));
}

#[tokio::test(start_paused = true)]
async fn slow_unauthenticated_stream_times_out() {
    let fixture = Fixture::new().await;
    let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    listener.set_nonblocking(true).unwrap();
    let addr = listener.local_addr().unwrap();
    tokio::spawn(listen(listener, fixture.shared.clone()));
    let mut slow = TcpStream::connect(addr).await.unwrap();
    let started = tokio::time::Instant::now();
    let mut response = Vec::new();
    for byte in HEADER.as_bytes() {
        let sent = slow.write_all(&[*byte]).await;
        if timeout(Duration::from_secs(1), slow.read_to_end(&mut response)).await.is_ok() || sent.is_err() {
            break;
        }
    }
    let response = String::from_utf8(response).unwrap();
    assert!(response.contains("<stream:stream ") && response.contains("<connection-timeout "), "{response}");
    let took = started.elapsed();
    assert!(took >= AUTH_TIMEOUT && took < AUTH_TIMEOUT + Duration::from_secs(5), "{took:?}");
}

/// When the event loop exits, it drops stanzas that it never handled. They must not be acknowledged (XEP-0198).
#[tokio::test]
async fn stanzas_are_not_acknowledged_after_the_event_loop_exits() {
    let mut fixture = Fixture::new().await;
    let mut remote = fixture.authenticated_stream();
    let input = "<enable xmlns='urn:xmpp:sm:3'/><message from='x@a.lit' to='r@rooms.lit'/>";
    remote.write_all(input.as_bytes()).await.unwrap();
    let stanza = fixture.stanzas.recv().await;
    fixture.stanzas.close();
    drop(stanza);
    let mut response = String::new();
    remote.read_to_string(&mut response).await.unwrap();
    assert!(response.contains("<enabled xmlns='urn:xmpp:sm:3'/><stream:error><reset "), "{response}");
}

/// How the peer `a.lit` behaves after STARTTLS, before its connection ends.
#[derive(Clone, Copy, Debug)]
enum Tls {
    CutOff,
    SendsAlert,
    Completes,
}

#[tokio::test]
async fn connection_that_is_cut_during_tls_is_not_a_refused_certificate() {
    let dir = tempfile::tempdir().unwrap();
    let ca = Ca::new(dir.path()).unwrap();
    let pem = ca.issue(&["rooms.lit"]).unwrap();
    let mut site = Site::default();
    site.peers.insert("a.lit".into(), PeerConfig::default());
    let (_updates, peers) = Peers::new(Arc::new(site));
    let (events_tx, mut events) = mpsc::unbounded_channel();
    let (stanzas, _stanzas) = mpsc::channel(1);
    let (shared, _shutdown) = fixture::shared(([127, 0, 0, 1], 0).into());
    let certificates = Certificates::read(&pem, &pem, &ca.path()).unwrap();
    let shared = Arc::new(Shared { events: events_tx, stanzas, peers, certificates, ..shared });
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();

    for (tls, is_refusal) in [(Tls::CutOff, false), (Tls::SendsAlert, true), (Tls::Completes, true)] {
        let peer = async {
            let mut socket = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
            for (request, response) in
                [(HEADER, "features>"), ("<starttls xmlns='urn:ietf:params:xml:ns:xmpp-tls'/>", "<proceed")]
            {
                socket.write_all(request.as_bytes()).await.unwrap();
                let mut received = Vec::new();
                while !String::from_utf8_lossy(&received).contains(response) {
                    assert!(socket.read_buf(&mut received).await.unwrap() > 0);
                }
            }
            match tls {
                Tls::CutOff => socket.write_all(&[TLS_HANDSHAKE_BYTE, 3, 1]).await.unwrap(),
                Tls::SendsAlert => {
                    let trusts_nobody = rustls::ClientConfig::builder_with_provider(
                        rustls::crypto::aws_lc_rs::default_provider().into(),
                    )
                    .with_safe_default_protocol_versions()
                    .unwrap()
                    .with_root_certificates(rustls::RootCertStore::empty())
                    .with_no_client_auth();
                    let connector = tokio_rustls::TlsConnector::from(Arc::new(trusts_nobody));
                    assert!(connector.connect("rooms.lit".try_into().unwrap(), socket).await.is_err());
                }
                Tls::Completes => {
                    let server = ("rooms.lit", &PeerStreams::default());
                    shared.certificates.connect(server, Box::pin(socket), Offer::default()).await.unwrap();
                }
            }
        };
        let node = async {
            let (socket, _) = listener.accept().await.unwrap();
            let mut connection = Connection::open(shared.clone(), socket, &NORMAL).await.unwrap();
            assert!(!connection.serve(true).await);
        };
        tokio::join!(peer, Box::pin(node));
        assert_eq!(matches!(events.try_recv(), Ok(StreamEvent::IncomingRefused(..))), is_refusal, "{tls:?}");
    }
}
