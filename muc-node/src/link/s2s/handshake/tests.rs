//! These tests run in virtual time on a mock network. They resolve no name and open no socket.

use std::sync::{Arc, Mutex};

use tokio::io::{AsyncWriteExt, DuplexStream};
use tokio::sync::watch;
use tokio::time::sleep;
use warren_model::{DomainSet, PeerConfig, Vouch};
use warren_room::Site;

use super::*;
use crate::link::s2s::fixture;
use crate::link::s2s::peers::Peers;

const HEADER: &str = "<stream:stream xmlns='jabber:server' xmlns:db='jabber:server:dialback' \
    xmlns:stream='http://etherx.jabber.org/streams' id='1' version='1.0'><stream:features/>";

/// Resolves every domain to the same addresses, and connects to an in-memory server.
#[derive(Default)]
struct MockNetwork {
    addresses: Vec<&'static str>,
    refuses: bool,
    /// The DNS server is dead, and only the records of `a.lit` are still cached.
    has_dead_dns: bool,
    /// Connection attempts that start before this time get no response.
    down_until: Option<Instant>,
    round_trip: Duration,
    /// How long the server takes to respond to a dialback key.
    verification: Duration,
    /// The number of streams, counted from the first, on which the server ignores the dialback key.
    stalled_streams: usize,
    dialled: Mutex<Vec<String>>,
    /// Everything that each stream received after the header.
    received: Arc<Mutex<Vec<String>>>,
}

impl Network for MockNetwork {
    async fn resolve(&self, domain: &str, _: &[Endpoint]) -> anyhow::Result<Vec<Target>> {
        if self.has_dead_dns && domain != "a.lit" {
            bail!(DnsFailure { name: domain.to_owned(), cause: "request timed out".to_owned() });
        }
        let target = |ip: &&str| Target { addr: SocketAddr::new(ip.parse().unwrap(), 5269), direct_tls: false };
        Ok(self.addresses.iter().map(target).collect())
    }

    async fn connect(&self, address: SocketAddr, _: &Tuning) -> io::Result<(BoxedIo, Meter)> {
        self.dialled.lock().unwrap().push(address.ip().to_string());
        if self.refuses {
            return Err(io::ErrorKind::ConnectionRefused.into());
        }
        if self.down_until.is_some_and(|until| Instant::now() < until) {
            std::future::pending::<()>().await;
        }
        let index = self.received.lock().unwrap().len();
        self.received.lock().unwrap().push(String::new());
        let verification = if index < self.stalled_streams { Duration::from_hours(1) } else { self.verification };
        let (client, server) = tokio::io::duplex(4 << 10);
        tokio::spawn(serve(server, self.round_trip, verification, self.received.clone(), index));
        sleep(self.round_trip).await;
        Ok(Meter::wrap(Box::pin(client)))
    }
}

async fn serve(
    mut io: DuplexStream,
    round_trip: Duration,
    verification: Duration,
    received: Arc<Mutex<Vec<String>>>,
    index: usize,
) -> io::Result<()> {
    let mut buffer = vec![0; 4 << 10];
    assert!(io.read(&mut buffer).await? > 0, "the stream header");
    sleep(round_trip).await;
    io.write_all(HEADER.as_bytes()).await?;
    let verified_at = Instant::now() + round_trip + verification;
    while let Ok(read) = timeout_at(verified_at, io.read(&mut buffer)).await {
        let read @ 1.. = read? else { return Ok(()) };
        received.lock().unwrap()[index].push_str(str::from_utf8(&buffer[..read]).unwrap());
    }
    io.write_all(b"<db:result from='a.lit' to='rooms.lit' type='valid'/>").await
}

impl MockNetwork {
    fn server(round_trip: Duration, verification: Duration) -> Self {
        Self { addresses: vec!["192.0.2.1"], round_trip, verification, ..Self::default() }
    }

    fn keys_per_stream(&self) -> Vec<usize> {
        self.received.lock().unwrap().iter().map(|text| text.matches("<db:result").count()).collect()
    }
}

struct Service {
    shared: Shared,
    _shutdown: watch::Sender<bool>,
}

impl Service {
    fn new(denied: Option<&[&str]>, site: Site) -> Self {
        // The DNS server is never queried, because `open` uses the mock network.
        let (mut shared, shutdown) = fixture::shared(([127, 0, 0, 1], 0).into());
        shared.policy.denied_networks =
            denied.map(|ranges| ranges.iter().map(|range| range.parse().unwrap()).collect());
        shared.traffic.set_peers(&site);
        shared.peers = Peers::new(Arc::new(site)).1;
        Self { shared, _shutdown: shutdown }
    }

    fn plain() -> Self {
        Self::new(None, Site::default())
    }

    fn with_peer(domain: &str, endpoints: Vec<Endpoint>) -> Self {
        let mut peer = PeerConfig::default();
        peer.streams.endpoints = endpoints;
        let mut site = Site::default();
        site.peers.insert(domain.into(), peer);
        Self::new(None, site)
    }

    /// The time that opening a stream to `a.lit` takes.
    async fn open(&self, network: &MockNetwork) -> anyhow::Result<Duration> {
        let start = Instant::now();
        Box::pin(open(&self.shared, network, "a.lit", Purpose::Stanzas, &AtomicBool::default()))
            .await
            .map(|_| start.elapsed())
    }

    /// Tries to open a stream on a network that refuses all connections. Returns the addresses that were tried, and the
    /// resulting error.
    async fn dials(&self, domain: &str, purpose: Purpose, addresses: &[&'static str]) -> (Vec<String>, String) {
        let network = MockNetwork { addresses: addresses.to_vec(), refuses: true, ..MockNetwork::default() };
        let error =
            Box::pin(open(&self.shared, &network, domain, purpose, &AtomicBool::default())).await.err().unwrap();
        (network.dialled.into_inner().unwrap(), error.to_string())
    }
}

fn verify() -> Purpose {
    Purpose::Verify { stream: "1".to_owned(), key: "00".to_owned() }
}

#[tokio::test(start_paused = true)]
async fn dialback_needs_one_key_at_round_trips_up_to_five_seconds() {
    let service = Service::plain();
    for round_trip in (0..=5000).step_by(100).map(Duration::from_millis) {
        let network = MockNetwork::server(round_trip, round_trip * 16 + Duration::from_millis(100));
        service.open(&network).await.unwrap();
        assert_eq!(network.keys_per_stream(), [1], "{round_trip:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_lost_verification_request_is_retried_on_a_new_stream() {
    let service = Service::plain();
    for (round_trip, expected) in [(0, 2_000), (50, 2_000), (500, 10_000), (1400, 28_000)] {
        let round_trip = Duration::from_millis(round_trip);
        let network = MockNetwork { stalled_streams: 1, ..MockNetwork::server(round_trip, Duration::from_millis(10)) };
        let took = service.open(&network).await.unwrap();
        assert_eq!(network.keys_per_stream(), [1, 1]);
        assert_eq!(took, Duration::from_millis(expected + 10) + round_trip * 5);
    }
}

#[tokio::test(start_paused = true)]
async fn a_nearby_server_that_verifies_slowly_gets_more_time() {
    let network = MockNetwork::server(Duration::ZERO, Duration::from_secs(29));
    Service::plain().open(&network).await.unwrap();
    assert_eq!(network.keys_per_stream(), [1, 1, 1]);
}

#[tokio::test(start_paused = true)]
async fn the_next_address_is_tried_when_dialback_keeps_stalling() {
    let server = MockNetwork::server(Duration::ZERO, Duration::from_millis(10));
    let network = MockNetwork { addresses: vec!["192.0.2.1", "192.0.2.2"], stalled_streams: 3, ..server };
    Service::plain().open(&network).await.unwrap();
    assert_eq!(*network.dialled.lock().unwrap(), ["192.0.2.1", "192.0.2.1", "192.0.2.1", "192.0.2.2"]);
}

#[tokio::test(start_paused = true)]
async fn stalled_dialback_is_blamed_on_the_dns_only_if_that_is_needed_and_dead() {
    let endpoint = Endpoint { host: "192.0.2.1".into(), port: 5269, direct_tls: false };
    for (has_dead_dns, endpoints, expected) in [
        (true, Vec::new(), "the DNS lookup of rooms.lit failed"),
        (true, vec![endpoint], "no response to the dialback key"),
        (false, Vec::new(), "no response to the dialback key"),
    ] {
        let server = MockNetwork::server(Duration::ZERO, Duration::from_hours(1));
        let network = MockNetwork { has_dead_dns, ..server };
        let error = Service::with_peer("a.lit", endpoints).open(&network).await.unwrap_err();
        assert!(format!("{error:#}").contains(expected), "{error:#}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_peer_that_needs_a_certificate_gets_no_stream_without_tls() {
    let mut site = Site::default();
    site.peers.entry("a.lit".into()).or_default().streams.proof = AuthMethod::Certificate;
    let network = MockNetwork::server(Duration::ZERO, Duration::from_millis(10));
    Service::new(None, site).open(&network).await.unwrap_err();
    assert_eq!(network.keys_per_stream(), [0]);
}

#[tokio::test(start_paused = true)]
async fn link_local_addresses_are_denied_by_default() {
    let service = Service::plain();
    let link_local = ["169.254.7.7", "fe80::7", "::ffff:169.254.7.7"];
    for purpose in [Purpose::Stanzas, verify()] {
        let (dialled, error) = service.dials("a.lit", purpose.clone(), &link_local).await;
        assert!(dialled.is_empty() && error.contains("deniedNetworks"), "{dialled:?}: {error}");
        // Denied addresses do not count towards `MAX_SERVERS`, the number of addresses that are tried.
        let mixed = [&link_local.repeat(MAX_SERVERS)[..], &["192.0.2.1", "192.0.2.2"]].concat();
        assert_eq!(service.dials("a.lit", purpose, &mixed).await.0, ["192.0.2.1", "192.0.2.2"]);
    }
}

#[tokio::test(start_paused = true)]
async fn private_addresses_are_dialled_only_for_named_domains() {
    let set = |entries: [&str; 2]| DomainSet(entries.map(Box::<str>::from).into());
    let peer = |vouch| PeerConfig { vouch, ..PeerConfig::default() };
    let mut site = Site {
        home_domains: ["home.lit".into()].into(),
        open_to: Some(set(["*", "open.lit"])),
        domains_of_rooms: set(["*", "member.lit"]),
        ..Site::default()
    };
    site.staff.admins.insert("root@staff.lit".parse().unwrap());
    site.peers.insert("hub.lit".into(), peer(Vouch::Any));
    site.peers.insert("ship.lit".into(), peer(Vouch::Domains(["*.fleet.lit".into()].into())));
    let service = Service::new(None, site);
    let addresses = ["10.0.0.7", "127.0.0.1", "192.0.2.1"];
    for purpose in [Purpose::Stanzas, verify()] {
        for domain in ["home.lit", "open.lit", "member.lit", "staff.lit", "hub.lit", "a.fleet.lit"] {
            assert_eq!(service.dials(domain, purpose.clone(), &addresses).await.0, addresses, "{domain}");
        }
        for domain in ["other.lit", "a.home.lit", "localhost"] {
            assert_eq!(service.dials(domain, purpose.clone(), &addresses).await.0, ["192.0.2.1"], "{domain}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_configured_deny_list_replaces_the_default() {
    let addresses = ["10.0.0.7", "127.0.0.1", "0.0.0.0", "::", "::ffff:0.0.0.0", "169.254.7.7"];
    let strict = Service::new(Some(&["10.0.0.0/8", "127.0.0.0/8", "::1/128"]), Site::default());
    assert_eq!(strict.dials("a.lit", verify(), &addresses).await.0, ["169.254.7.7"]);
    let open = Service::new(Some(&[]), Site::default());
    assert_eq!(open.dials("a.lit", verify(), &addresses).await.0, addresses);
}

#[tokio::test(start_paused = true)]
async fn the_endpoints_of_a_peer_are_exempt_but_its_dns_records_are_not() {
    let endpoint = Endpoint { host: "169.254.7.7".into(), port: 5269, direct_tls: false };
    let with_endpoint = Service::with_peer("a.lit", vec![endpoint]);
    assert_eq!(with_endpoint.dials("a.lit", verify(), &["169.254.7.7"]).await.0, ["169.254.7.7"]);
    assert!(Service::with_peer("a.lit", Vec::new()).dials("a.lit", verify(), &["169.254.7.7"]).await.0.is_empty());
}

#[tokio::test(start_paused = true)]
async fn an_unauthenticated_ip_literal_is_not_dialled() {
    let service = Service::plain();
    for domain in ["192.0.2.1", "192.0.2.1.", "[2001:db8::1]", "[::ffff:192.0.2.1]"] {
        let (dialled, error) = service.dials(domain, verify(), &["192.0.2.1"]).await;
        assert!(dialled.is_empty() && error.contains("IP address"), "{domain}: {error}");
    }
    let declared = Service::with_peer("192.0.2.1", Vec::new());
    assert_eq!(declared.dials("192.0.2.1", verify(), &["192.0.2.1"]).await.0, ["192.0.2.1"]);
}

#[tokio::test(start_paused = true)]
async fn a_silent_peer_is_dialled_again_before_the_first_attempt_times_out() {
    let network = || MockNetwork {
        down_until: Some(Instant::now() + Duration::from_secs(5)),
        ..MockNetwork::server(Duration::ZERO, Duration::from_millis(10))
    };
    assert_eq!(Service::with_peer("a.lit", Vec::new()).open(&network()).await.unwrap().as_secs(), 9);
    let error = Service::plain().open(&network()).await.unwrap_err();
    assert!(error.is::<NoConnection>() && format!("{error:#}").contains("timed out"), "{error:#}");
}

#[tokio::test(start_paused = true)]
async fn only_an_hf_peer_gets_an_xml_stream_at_a_round_trip_of_a_minute() {
    let round_trip = Duration::from_mins(1);
    let network = MockNetwork::server(round_trip, round_trip * 16);
    let mut site = Site::default();
    site.peers.insert("a.lit".into(), PeerConfig { slow: true, hf: true, ..PeerConfig::default() });
    Service::new(None, site).open(&network).await.unwrap();
    assert_eq!(network.keys_per_stream(), [1]);
    assert!(Service::with_peer("a.lit", Vec::new()).open(&network).await.is_err());
}
