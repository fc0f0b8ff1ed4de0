//! Tests of mutual TLS and certificate rotation.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use tokio::time::sleep;
use warren_mesh::grpc::Event;
use warren_tls::{ClientSide, ServerSide};

use crate::authority::Authority;
use crate::common::*;

const HOST: &str = "rooms-mesh.chat.svc";

pub fn sides(authority: &Authority, dir: &Path) -> (ServerSide, ClientSide) {
    let files = authority.write(dir, HOST);
    (ServerSide::mutual(files.clone()).unwrap(), ClientSide::mutual(files, HOST).unwrap())
}

#[tokio::test]
async fn both_sides_authenticate_with_the_latest_certificates() {
    let (old, new) = (Authority::new(), Authority::new());
    let dirs = [(); 3].map(|()| tempfile::tempdir().unwrap());
    let mut a = start_with(LOW, sides(&old, dirs[0].path()), |_| {});
    let mut b = start_with(HIGH, sides(&old, dirs[1].path()), |_| {});
    let proxy = Proxy::start(b.addr).unwrap();
    a.peers.set(BTreeMap::from([(HIGH, proxy.addr().to_string())]));
    b.peers.set(BTreeMap::from([(LOW, a.addr.to_string())]));
    a.expect_connected(HIGH).await;
    b.expect_connected(LOW).await;
    a.peers.send(HIGH, (0..100).map(|n| frame(n, 1000)).collect());
    for n in 0..100 {
        assert_eq!(b.next().await, Event::Frame(LOW, frame(n, 1000)));
    }

    // Only one side has switched to the new CA, so no new session succeeds until the other side switches too.
    new.write(dirs[0].path(), HOST);
    sleep(Duration::from_millis(5500)).await;
    a.expect_no_event(Duration::from_millis(1)).await;
    proxy.reset_all();
    assert_eq!(a.next().await, Event::Disconnected(HIGH));
    assert_eq!(b.next().await, Event::Disconnected(LOW));
    a.expect_no_event(Duration::from_millis(500)).await;
    new.write(dirs[1].path(), HOST);
    a.expect_connected(HIGH).await;
    b.expect_connected(LOW).await;

    // Clients with a certificate from the old CA, or without TLS, are rejected.
    for sides in [sides(&old, dirs[2].path()), plain()] {
        let mut untrusted = start_with(LOW, sides, |_| {});
        untrusted.peers.set(BTreeMap::from([(HIGH, b.addr.to_string())]));
        untrusted.expect_no_event(Duration::from_millis(400)).await;
    }
    b.expect_no_event(Duration::from_millis(1)).await;
}
