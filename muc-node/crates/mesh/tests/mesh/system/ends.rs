//! Tests of session termination and reconnection.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::time::{Instant, sleep};
use warren_mesh::grpc::Event;

use crate::common::*;

async fn through_a_proxy(keepalive: Duration) -> (Node, Node, Proxy) {
    let change = |options: &mut warren_mesh::grpc::PeerOptions| options.keepalive = keepalive;
    let (mut a, mut b) = (start_with(LOW, plain(), change), start_with(HIGH, plain(), change));
    let proxy = Proxy::start(b.addr).unwrap();
    a.peers.set(BTreeMap::from([(HIGH, proxy.addr().to_string())]));
    b.peers.set(BTreeMap::from([(LOW, a.addr.to_string())]));
    a.expect_connected(HIGH).await;
    b.expect_connected(LOW).await;
    (a, b, proxy)
}

#[tokio::test]
async fn reset_session_reconnects_immediately() {
    let (mut a, mut b, proxy) = through_a_proxy(Duration::from_secs(1)).await;
    for n in 0..5 {
        sleep(Duration::from_millis(1100)).await;
        let since = Instant::now();
        proxy.reset_all();
        for (node, peer) in [(&mut a, HIGH), (&mut b, LOW)] {
            assert_eq!(node.next().await, Event::Disconnected(peer));
            node.expect_connected(peer).await;
        }
        assert!(since.elapsed() < Duration::from_millis(900), "{:?}", since.elapsed());
        a.peers.send(HIGH, Outbox::from_iter([frame(n, 10)]));
        assert!(matches!(b.next().await, Event::Frame(..)));
    }
}

#[tokio::test]
async fn dead_peer_is_reported_as_refused_on_either_side() {
    for dies in [HIGH, LOW] {
        let (mut a, mut b) = (start(LOW), start(HIGH));
        introduce(&a, &b);
        a.expect_connected(HIGH).await;
        b.expect_connected(LOW).await;
        let (gone, mut survivor) = if dies == HIGH { (b, a) } else { (a, b) };
        // The node dies while it is still sending.
        gone.peers.send(survivor.me, (0..20_000).map(|n| frame(n, 500)).collect());
        assert!(matches!(survivor.next().await, Event::Frame(..)));
        let since = Instant::now();
        drop((gone.peers, gone.events));
        let numbers = survivor.receive_until_disconnect(dies).await;
        assert!(numbers.iter().copied().eq(1..=numbers.len() as u64), "frames arrive in order and without a gap");
        assert_eq!(survivor.next().await, Event::Refused(dies));
        assert!(since.elapsed() < Duration::from_secs(2), "{:?}", since.elapsed());
        survivor.expect_no_event(Duration::from_millis(1500)).await;
    }
}

/// A refused connection is reported even if there has never been a session. A node that is starting can then detect a
/// peer that is already dead.
#[tokio::test]
async fn never_connected_peer_is_reported_as_refused_once() {
    for (me, peer) in [(LOW, HIGH), (HIGH, LOW)] {
        let mut a = start(me);
        let closed_port = Port::reserve().unwrap();
        a.peers.set(BTreeMap::from([(peer, closed_port.addr().to_string())]));
        assert_eq!(a.next().await, Event::Refused(peer));
        a.expect_no_event(Duration::from_millis(1500)).await;
    }
}

#[tokio::test]
async fn a_silent_peer_is_noticed_on_both_sides() {
    let keepalive = Duration::from_millis(1200);
    let (mut a, mut b, proxy) = through_a_proxy(keepalive).await;
    // Keepalives keep an idle session open.
    a.expect_no_event(keepalive * 2).await;
    let since = Instant::now();
    proxy.set(Mode::Stall);
    a.peers.send(HIGH, Outbox::from_iter([frame(1, 10)]));
    assert_eq!(a.next().await, Event::Disconnected(HIGH));
    assert_eq!(b.next().await, Event::Disconnected(LOW));
    let took = since.elapsed();
    assert!(took > keepalive / 4 && took < keepalive * 3, "{took:?}");
    proxy.heal();
    a.expect_connected(HIGH).await;
    b.expect_connected(LOW).await;
}

#[tokio::test]
async fn removing_a_peer_ends_its_session() {
    let (mut a, mut b) = (start(LOW), start(HIGH));
    introduce(&a, &b);
    a.expect_connected(HIGH).await;
    b.expect_connected(LOW).await;
    b.peers.set(BTreeMap::new());
    assert_eq!(b.next().await, Event::Disconnected(LOW));
    assert_eq!(a.next().await, Event::Disconnected(HIGH));
    // `a` keeps dialling, but `b` does not accept it.
    sleep(Duration::from_millis(500)).await;
    b.expect_no_event(Duration::from_millis(100)).await;
    a.expect_no_event(Duration::from_millis(100)).await;
    b.peers.set(BTreeMap::from([(LOW, a.addr.to_string())]));
    a.expect_connected(HIGH).await;
    b.expect_connected(LOW).await;
    a.peers.set(BTreeMap::new());
    assert_eq!(a.next().await, Event::Disconnected(HIGH));
    assert_eq!(b.next().await, Event::Disconnected(LOW));
    a.expect_no_event(Duration::from_millis(500)).await;
}

#[tokio::test]
async fn send_queue_overflow_ends_the_session() {
    let max = 8 << 20;
    let (mut a, mut b) = (start_with(LOW, plain(), |o| o.max_queued = max), start(HIGH));
    introduce(&a, &b);
    a.expect_connected(HIGH).await;
    b.expect_connected(LOW).await;
    let chunk = 256 << 10;
    let mut sent = 0;
    // `b` consumes no events, so it reads only until its receive buffer and the socket buffers are full.
    while a.peers.queued_bytes(HIGH) < max / 2 {
        a.peers.send(HIGH, Outbox::from_iter([frame(sent, chunk)]));
        sent += 1;
        assert!(sent < 1000, "the send queue never fills");
        sleep(Duration::from_millis(2)).await;
    }
    // Below the queue limit, a slow receiver loses nothing.
    for n in 0..sent {
        let Event::Frame(_, frame) = b.next().await else { panic!("no frame") };
        assert_eq!(number(&frame), n);
    }
    let mut sent = 0;
    let ended = loop {
        a.peers.send(HIGH, Outbox::from_iter([frame(sent, chunk)]));
        sent += 1;
        assert!(sent < 1000, "the send queue never fills");
        if let Some(event) = a.events.try_recv() {
            break event;
        }
    };
    assert_eq!(ended, Event::Disconnected(HIGH));
    let numbers = b.receive_until_disconnect(LOW).await;
    assert!(numbers.iter().copied().eq(0..numbers.len() as u64), "frames arrive in order and without a gap");
    a.expect_connected(HIGH).await;
    b.expect_connected(LOW).await;
    assert_eq!(a.peers.queued_bytes(HIGH), 0);
}

/// A session may lose only its last frames and never one in the middle, because a frame can depend on earlier ones.
#[tokio::test]
async fn frames_after_a_rejected_frame_are_dropped() {
    let (mut a, mut b) = (start(LOW), start(HIGH));
    introduce(&a, &b);
    a.expect_connected(HIGH).await;
    b.expect_connected(LOW).await;
    // The first two frames are packed into one gRPC message. The third is too large for that, and is sent separately.
    a.peers.send(HIGH, Outbox::from_iter([frame(1, 10), frame(2, 10), frame(3, 100_000)]));
    assert_eq!(b.next().await, Event::Frame(LOW, frame(1, 10)));
    sleep(Duration::from_millis(200)).await;
    b.events.reject_frame(LOW, "invalid frame");
    assert_eq!(b.receive_until_disconnect(LOW).await, [0; 0]);
    b.expect_connected(LOW).await;
    assert_eq!(a.next().await, Event::Disconnected(HIGH));
    a.expect_connected(HIGH).await;
    a.peers.send(HIGH, Outbox::from_iter([frame(4, 10)]));
    assert_eq!(b.next().await, Event::Frame(LOW, frame(4, 10)));
}
