//! Helpers that start mesh nodes on loopback and await their events.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use bytes::Bytes;
use tokio::time::timeout;
pub use warren_mesh::grpc::Outbox;
use warren_mesh::grpc::proto::{self, frame::What};
use warren_mesh::grpc::{Event, Events, PeerOptions, Peers};
use warren_model::Incarnation;
pub use warren_testkit::peers::{Mode, Port, Proxy};
use warren_tls::{ClientSide, ServerSide};

pub const SITE: &str = "chat.denmark.lit";
pub const TIMEOUT: Duration = Duration::from_secs(10);

/// The ids of two test nodes. The node with the lower id dials the other one.
pub const LOW: Incarnation = Incarnation(7);
pub const HIGH: Incarnation = Incarnation(1 << 100);

pub struct Node {
    pub me: Incarnation,
    pub peers: Peers,
    pub events: Events,
    pub addr: SocketAddr,
    /// Keeps other tests from taking the address after `peers` is dropped.
    _port: Port,
}

pub fn plain() -> (ServerSide, ClientSide) {
    let any = "127.0.0.1:1".parse().unwrap();
    (ServerSide::plaintext(any).unwrap(), ClientSide::plaintext(any).unwrap())
}

pub fn start_with(me: Incarnation, sides: (ServerSide, ClientSide), change: impl FnOnce(&mut PeerOptions)) -> Node {
    let port = Port::reserve().unwrap();
    let addr = port.addr();
    let listener = std::net::TcpListener::bind(addr).unwrap();
    let mut options = PeerOptions::new(me, ("node", SITE), listener, sides);
    change(&mut options);
    let (peers, events) = Peers::start(options).unwrap();
    Node { me, peers, events, addr, _port: port }
}

pub fn start(me: Incarnation) -> Node {
    start_with(me, plain(), |_| {})
}

/// Makes each node a peer of the other.
pub fn introduce(a: &Node, b: &Node) {
    a.peers.set(BTreeMap::from([(b.me, b.addr.to_string())]));
    b.peers.set(BTreeMap::from([(a.me, a.addr.to_string())]));
}

impl Node {
    pub async fn next(&mut self) -> Event {
        timeout(TIMEOUT, self.events.recv())
            .await
            .expect("timed out waiting for an event")
            .expect("the mesh has shut down")
    }

    /// Asserts that no event arrives within `time`.
    pub async fn expect_no_event(&mut self, time: Duration) {
        if let Ok(event) = timeout(time, self.events.recv()).await {
            panic!("{event:?}");
        }
    }

    pub async fn expect_connected(&mut self, peer: Incarnation) {
        assert_eq!(self.next().await, Event::Connected(peer));
    }

    /// Receives frames until the session ends, and returns their sequence numbers.
    pub async fn receive_until_disconnect(&mut self, peer: Incarnation) -> Vec<u64> {
        let mut numbers = Vec::new();
        loop {
            match self.next().await {
                Event::Frame(from, frame) => {
                    assert_eq!(from, peer);
                    numbers.push(number(&frame));
                }
                Event::Disconnected(from) => {
                    assert_eq!(from, peer);
                    return numbers;
                }
                other => panic!("{other:?} within a session"),
            }
        }
    }
}

/// A stanza frame with the sequence number `n` and `size` bytes of content.
pub fn frame(n: u64, size: usize) -> proto::Frame {
    let stanza =
        proto::Stanza { n, shard: 1, epoch: 2, content: Bytes::from(vec![b'x'; size]), ..proto::Stanza::default() };
    proto::Frame { what: Some(What::Stanza(stanza)) }
}

pub fn number(frame: &proto::Frame) -> u64 {
    match &frame.what {
        Some(What::Stanza(stanza)) => stanza.n,
        other => panic!("{other:?}"),
    }
}
