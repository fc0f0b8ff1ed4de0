//! Tests that frames arrive in order, and only in the session in which they were sent.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::time::sleep;
use warren_mesh::grpc::Event;

use crate::common::*;

#[tokio::test]
async fn frames_arrive_in_order_both_ways() {
    let (mut a, mut b) = (start(LOW), start(HIGH));
    introduce(&a, &b);
    a.expect_connected(HIGH).await;
    b.expect_connected(LOW).await;
    for n in 0..100 {
        a.peers.send(HIGH, (0..20).map(|i| frame(n * 20 + i, 300)).collect());
        b.peers.send(LOW, (0..20).map(|i| frame(n * 20 + i, 3000)).collect());
    }
    for n in 0..2000 {
        for (node, peer) in [(&mut a, HIGH), (&mut b, LOW)] {
            let Event::Frame(from, received) = node.next().await else { panic!("no frame") };
            assert_eq!((from, number(&received)), (peer, n));
        }
    }
    assert_eq!((a.peers.queued_bytes(HIGH), b.peers.queued_bytes(LOW)), (0, 0));
}

#[tokio::test]
async fn the_longest_frame_passes_and_a_longer_one_ends_the_session() {
    let (mut a, mut b) = (start(LOW), start(HIGH));
    introduce(&a, &b);
    a.expect_connected(HIGH).await;
    b.expect_connected(LOW).await;
    let max_content = warren_mesh::grpc::MAX_FRAME_BYTES - 64;
    a.peers.send(HIGH, Outbox::from_iter([frame(1, max_content), frame(2, 1)]));
    for n in [1, 2] {
        let Event::Frame(_, received) = b.next().await else { panic!("no frame") };
        assert_eq!(number(&received), n);
    }
    a.peers.send(HIGH, Outbox::from_iter([frame(3, max_content + 64), frame(4, 1)]));
    assert_eq!(a.next().await, Event::Disconnected(HIGH));
    assert_eq!(b.next().await, Event::Disconnected(LOW));
    a.expect_connected(HIGH).await;
    b.expect_connected(LOW).await;
}

/// Until the caller learns that a session has ended, the frames that it sends are meant for that session. They must not
/// be sent on the next one.
#[tokio::test]
async fn frames_are_dropped_until_the_connected_event_is_received() {
    let (mut a, mut b) = (start(LOW), start(HIGH));
    a.peers.send(HIGH, Outbox::from_iter([frame(0, 1)]));
    let proxy = Proxy::start(b.addr).unwrap();
    a.peers.set(BTreeMap::from([(HIGH, proxy.addr().to_string())]));
    b.peers.set(BTreeMap::from([(LOW, a.addr.to_string())]));
    b.expect_connected(LOW).await;
    // `a` has not received the `Connected` event yet.
    a.peers.send(HIGH, Outbox::from_iter([frame(1, 1)]));
    a.expect_connected(HIGH).await;
    a.peers.send(HIGH, Outbox::from_iter([frame(2, 1)]));
    let Event::Frame(_, received) = b.next().await else { panic!("no frame") };
    assert_eq!(number(&received), 2);
    proxy.reset_all();
    assert_eq!(b.next().await, Event::Disconnected(LOW));
    b.expect_connected(LOW).await;
    sleep(Duration::from_millis(200)).await;
    // A new session exists, but `a` has not received the old one's `Disconnected` event yet.
    a.peers.send(HIGH, Outbox::from_iter([frame(3, 1)]));
    assert_eq!(a.next().await, Event::Disconnected(HIGH));
    a.peers.send(HIGH, Outbox::from_iter([frame(4, 1)]));
    a.expect_connected(HIGH).await;
    a.peers.send(HIGH, Outbox::from_iter([frame(5, 1)]));
    let Event::Frame(_, received) = b.next().await else { panic!("no frame") };
    assert_eq!(number(&received), 5);
}

#[tokio::test]
async fn shutdown_flushes_queued_frames() {
    let (mut a, mut b) = (start(LOW), start(HIGH));
    introduce(&a, &b);
    a.expect_connected(HIGH).await;
    b.expect_connected(LOW).await;
    a.peers.send(HIGH, (0..3000).map(|n| frame(n, 1000)).collect());
    let Node { peers, mut events, .. } = a;
    tokio::join!(peers.shutdown(), async {
        assert_eq!(b.receive_until_disconnect(LOW).await, (0..3000).collect::<Vec<_>>());
    });
    assert_eq!(events.recv().await, Some(Event::Disconnected(HIGH)));
    assert_eq!(events.recv().await, None, "the event stream ends after shutdown");
    assert_eq!(b.next().await, Event::Refused(LOW));
}
