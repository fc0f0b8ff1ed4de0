//! Tests of the rate, delay, counters and outages of a shaped link.

#![allow(clippy::unwrap_used)]

use std::io::{ErrorKind, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::time::{Duration, Instant};

use warren_test_netns::{Lan, Shape, ShapedLink};

#[test]
fn shaped_link_delays_counts_and_drops_packets() {
    let lan = Lan::new().unwrap();
    let (near, far) = (lan.add_host().unwrap(), lan.add_host().unwrap());
    let shape = Shape { bits_per_second: 80_000, round_trip: Duration::from_millis(200) };
    let link = ShapedLink::new([&near, &far], shape).unwrap();
    let listener = far.run(|| TcpListener::bind((link.addr(1), 0)).unwrap()).unwrap();
    let addr = listener.local_addr().unwrap();

    let start = Instant::now();
    let mut sender = near.run(|| TcpStream::connect(addr).unwrap()).unwrap();
    assert!(start.elapsed() >= shape.round_trip);
    let (mut receiver, _) = listener.accept().unwrap();
    assert_eq!(link.traffic().payload_bytes, 0);

    let start = Instant::now();
    sender.write_all(&[7; 5000]).unwrap();
    receiver.read_exact(&mut [0; 5000]).unwrap();
    // 5,000 bytes take 0.5 s to transmit, and then half a round trip to arrive.
    assert!(start.elapsed() >= Duration::from_millis(600));
    let traffic = link.traffic();
    assert!(traffic.payload_bytes >= 5000, "{traffic:?}");
    assert!(traffic.ip_bytes >= traffic.payload_bytes + 40 * traffic.packets, "{traffic:?}");

    link.cut();
    sender.write_all(b"1").unwrap();
    receiver.set_read_timeout(Some(Duration::from_millis(500))).unwrap();
    assert_eq!(receiver.read(&mut [0]).unwrap_err().kind(), ErrorKind::WouldBlock);
    link.restore();
    receiver.set_read_timeout(Some(Duration::from_secs(30))).unwrap();
    assert_eq!(receiver.read(&mut [0]).unwrap(), 1);
}
