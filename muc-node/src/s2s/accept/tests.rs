use std::sync::atomic::AtomicBool;

use tokio::io::DuplexStream;
use warren_model::S2sConfig;
use warren_stream::DialbackSecrets;
use warren_testkit::peers::{BlackHole, Ca, Dns};
use warren_xmpp::Limits;

use super::*;
use crate::s2s::certificates::Certificates;
use crate::s2s::peers::Peers;
use crate::s2s::resolve::Resolver;

const HEADER: &str = "<stream:stream xmlns='jabber:server' xmlns:db='jabber:server:dialback' \
    xmlns:stream='http://etherx.jabber.org/streams' from='a.lit' to='rooms.lit' version='1.0'>";

/// What connections share without TLS, and the ends of the loop.
struct World {
    shared: Arc<Shared>,
    stanzas: mpsc::Receiver<Vec<Arrival>>,
    dns: Dns,
    _news: mpsc::UnboundedReceiver<StreamEvent>,
    ending: watch::Sender<bool>,
}

impl World {
    async fn new() -> Self {
        let dir = tempfile::tempdir().unwrap();
        let dns = Dns::start().await.unwrap();
        let (news_in, news) = mpsc::unbounded_channel();
        let (stanzas_in, stanzas) = mpsc::channel(1);
        let (ending, end) = watch::channel(false);
        let policy = S2sConfig {
            require_tls: false,
            external: false,
            dialback: true,
            blocked: [].into(),
            denied_networks: None,
        };
        let shared = Arc::new(Shared {
            domain: "rooms.lit".into(),
            policy,
            limits: Limits::default(),
            secrets: watch::channel(DialbackSecrets::new(["secret"])).1,
            certificates: Certificates::none(&Ca::new(dir.path()).unwrap().path()).unwrap(),
            resolver: Resolver::new(Some(dns.addr())).unwrap(),
            peers: Peers::new(Arc::default()).1,
            news: news_in,
            stanzas: stanzas_in,
            awaited: AtomicBool::new(false),
            ending: end,
            _alive: mpsc::channel(1).0,
        });
        Self { shared, stanzas, dns, _news: news, ending }
    }

    /// The other end of a stream on which `a.lit` has proved itself.
    fn proved(&self) -> DuplexStream {
        let shared = self.shared.clone();
        let (policy, secrets) = (shared.policy.clone(), shared.secrets.borrow().clone());
        let mut stream = Incoming::new(&shared.domain, policy, shared.limits, secrets, false, [1; 16]);
        stream.feed(HEADER.as_bytes());
        while stream.poll().is_some() {}
        stream.verified("a.lit", Verdict::Valid);
        let (io, remote) = tokio::io::duplex(1 << 10);
        let ending = shared.ending.clone();
        let connection = Connection {
            shared,
            io: Box::pin(io),
            stream,
            ending,
            questions: JoinSet::new(),
            arrived: Vec::new(),
            clean: false,
        };
        tokio::spawn(connection.run());
        remote
    }
}

/// A blank now and then is a sign of life (RFC 6120 section 4.6.1), and no reason to go on.
#[tokio::test(start_paused = true)]
async fn whoever_does_not_end_his_stream_has_a_few_seconds() {
    let world = World::new().await;
    let mut remote = world.proved();
    world.ending.send_replace(true);
    let mut blanks = 0;
    while blanks < 10 && remote.write_all(b" ").await.is_ok() {
        blanks += 1;
        sleep(ENDING * 2 / 3).await;
    }
    assert_eq!(blanks, 2);
}

/// Whoever writes from an address that is none must wait as everybody.
#[tokio::test]
async fn refused_stanzas_are_read_only_as_fast_as_others() {
    let mut world = World::new().await;
    let wrong = "<message from='@@a.lit' to='r@rooms.lit'/>".repeat(10_000);
    let mut remote = world.proved();
    let written = timeout(Duration::from_millis(500), remote.write_all(wrong.as_bytes())).await;
    assert!(written.is_err(), "nobody has taken one, and all are read");
    assert!(matches!(world.stanzas.recv().await.as_deref(), Some([Arrival::Refused(..), ..])));
}

/// Another domain on the same stream has a server that answers nothing.
#[tokio::test]
async fn stanzas_come_while_another_domain_is_asked_back() {
    let mut world = World::new().await;
    let hole = BlackHole::dig().await.unwrap();
    world.dns.srv("xmpp-server", "b.lit", hole.number()).await.unwrap();
    let said = "<db:result from='b.lit' to='rooms.lit'>00</db:result><message from='x@a.lit' to='r@rooms.lit'/>";
    let mut remote = world.proved();
    remote.write_all(said.as_bytes()).await.unwrap();
    let came = timeout(Duration::from_secs(5), world.stanzas.recv()).await.expect("it does not wait");
    assert!(matches!(came.as_deref(), Some([Arrival::Stanza(_)])));
}

#[tokio::test(start_paused = true)]
async fn whoever_says_a_byte_a_second_has_a_minute() {
    let world = World::new().await;
    let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    listener.set_nonblocking(true).unwrap();
    let addr = listener.local_addr().unwrap();
    tokio::spawn(listen(listener, world.shared.clone()));
    let mut slow = TcpStream::connect(addr).await.unwrap();
    let begun = tokio::time::Instant::now();
    let mut answer = Vec::new();
    for byte in HEADER.as_bytes() {
        let sent = slow.write_all(&[*byte]).await;
        if timeout(Duration::from_secs(1), slow.read_to_end(&mut answer)).await.is_ok() || sent.is_err() {
            break;
        }
    }
    let answer = String::from_utf8(answer).unwrap();
    assert!(answer.contains("<stream:stream ") && answer.contains("<connection-timeout "), "{answer}");
    let took = begun.elapsed();
    assert!(took >= HANDSHAKE && took < HANDSHAKE + Duration::from_secs(5), "{took:?}");
}

/// What a node that gives up has not handled is gone with its loop.
#[tokio::test]
async fn nothing_is_acknowledged_without_the_loop() {
    let mut world = World::new().await;
    let mut remote = world.proved();
    let said = "<enable xmlns='urn:xmpp:sm:3'/><message from='x@a.lit' to='r@rooms.lit'/>";
    remote.write_all(said.as_bytes()).await.unwrap();
    let stanza = world.stanzas.recv().await;
    world.stanzas.close();
    drop(stanza);
    let mut answer = String::new();
    remote.read_to_string(&mut answer).await.unwrap();
    assert!(answer.ends_with("<enabled xmlns='urn:xmpp:sm:3'/>"), "{answer}");
}
