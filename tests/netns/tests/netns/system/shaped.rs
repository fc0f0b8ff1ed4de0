//! Tests of a shaped link between the TCP stacks of two hosts.

#![allow(clippy::unwrap_used)]

use std::io::{ErrorKind, Read, Write};
use std::net::{Ipv4Addr, SocketAddr, TcpListener, TcpStream};
use std::time::{Duration, Instant};

use warren_test_netns::{Host, Lan, Shape, ShapedLink};

const TIMEOUT: Duration = Duration::from_secs(30);
/// Several round trips of the fast bearer.
const SILENCE: Duration = Duration::from_millis(500);

/// A hub that listens on all its addresses, and a ship.
struct Ends {
    hub: Host,
    ship: Host,
    link: ShapedLink,
    listener: TcpListener,
}

impl Ends {
    fn new() -> Self {
        let lan = Lan::new().unwrap();
        let hub = lan.add_host().unwrap();
        let ship = lan.add_host().unwrap();
        let link = ShapedLink::new([&hub, &ship], Shape::FAST).unwrap();
        let listener = hub.run(|| TcpListener::bind((Ipv4Addr::UNSPECIFIED, 0)).unwrap()).unwrap();
        Self { hub, ship, link, listener }
    }

    /// Returns the hub's and the ship's socket.
    fn connect(&self, addr: Ipv4Addr) -> (TcpStream, TcpStream) {
        let addr = SocketAddr::from((addr, self.listener.local_addr().unwrap().port()));
        let ship = self.ship.run(|| TcpStream::connect_timeout(&addr, TIMEOUT).unwrap()).unwrap();
        (self.listener.accept().unwrap().0, ship)
    }
}

fn read_byte(mut stream: &TcpStream, timeout: Duration) -> Result<(), ErrorKind> {
    stream.set_read_timeout(Some(timeout)).unwrap();
    stream.read_exact(&mut [0]).map_err(|error| error.kind())
}

#[test]
fn shaped_link_delays_counts_and_drops_packets() {
    let lan = Lan::new().unwrap();
    let (near, far) = (lan.add_host().unwrap(), lan.add_host().unwrap());
    let shape = Shape::new(80_000, Duration::from_millis(200));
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

#[test]
fn connection_follows_changes_of_the_bearer() {
    let ends = Ends::new();
    let (mut hub, ship) = ends.connect(ends.link.addr(0));
    ends.link.set_shape(Shape::new(1, Duration::ZERO));
    hub.write_all(b"1").unwrap();
    assert_eq!(read_byte(&ship, SILENCE), Err(ErrorKind::WouldBlock));
    // At the former rate, the packet would take seven minutes.
    ends.link.set_shape(Shape::FAST);
    assert_eq!(read_byte(&ship, TIMEOUT), Ok(()));
}

#[test]
fn new_public_address_silences_a_connection_until_the_ship_sends() {
    let ends = Ends::new();
    let first = ends.link.change_public_addr();
    let (mut hub, mut ship) = ends.connect(ends.link.addr(0));
    assert_eq!(hub.peer_addr().unwrap().ip(), first);
    hub.write_all(b"1").unwrap();
    assert_eq!(read_byte(&ship, TIMEOUT), Ok(()));
    ship.write_all(b"2").unwrap();
    assert_eq!(read_byte(&hub, TIMEOUT), Ok(()));
    // A delayed acknowledgement would reveal the change.
    hub.write_all(b"3").unwrap();
    assert_eq!(read_byte(&ship, TIMEOUT), Ok(()));
    std::thread::sleep(2 * SILENCE);

    let second = ends.link.change_public_addr();
    hub.write_all(b"4").unwrap();
    assert_eq!(read_byte(&ship, SILENCE), Err(ErrorKind::WouldBlock));
    ship.write_all(b"5").unwrap();
    assert_eq!(read_byte(&ship, TIMEOUT), Err(ErrorKind::ConnectionReset));
    assert_eq!(ends.connect(ends.link.addr(0)).0.peer_addr().unwrap().ip(), second);
}

#[test]
fn nat_forgets_an_idle_connection() {
    let ends = Ends::new();
    ends.link.change_public_addr();
    let (hub, mut ship) = ends.connect(ends.link.addr(0));
    ends.link.set_nat_timeout(SILENCE);
    std::thread::sleep(2 * SILENCE);
    ship.write_all(b"1").unwrap();
    assert_eq!(read_byte(&hub, SILENCE), Err(ErrorKind::WouldBlock));
}

#[test]
fn nat_accepts_no_incoming_connection() {
    let ends = Ends::new();
    let listener = ends.ship.run(|| TcpListener::bind((Ipv4Addr::UNSPECIFIED, 0)).unwrap()).unwrap();
    let port = listener.local_addr().unwrap().port();
    let connect = |addr: Ipv4Addr, timeout| {
        let result = ends.hub.run(|| TcpStream::connect_timeout(&(addr, port).into(), timeout)).unwrap();
        result.map(drop).map_err(|error| error.kind())
    };
    assert_eq!(connect(ends.link.addr(1), TIMEOUT), Ok(()));
    for addr in [ends.link.change_public_addr(), ends.link.addr(1)] {
        assert_eq!(connect(addr, SILENCE), Err(ErrorKind::TimedOut));
    }
}

#[test]
fn addresses_of_the_hub_fail_independently() {
    let ends = Ends::new();
    let (mut first_hub, first_ship) = ends.connect(ends.link.addr(0));
    ends.link.block(ends.link.addr(0));
    let (mut second_hub, second_ship) = ends.connect(ends.link.second_addr());
    first_hub.write_all(b"1").unwrap();
    second_hub.write_all(b"2").unwrap();
    assert_eq!(read_byte(&second_ship, TIMEOUT), Ok(()));
    assert_eq!(read_byte(&first_ship, SILENCE), Err(ErrorKind::WouldBlock));
    ends.link.unblock(ends.link.addr(0));
    assert_eq!(read_byte(&first_ship, TIMEOUT), Ok(()));
}
