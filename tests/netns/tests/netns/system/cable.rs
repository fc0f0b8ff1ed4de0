//! Tests of connecting, unplugging, reconnecting and cleaning up hosts.

#![allow(clippy::unwrap_used)]

use std::io::{ErrorKind, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::thread;
use std::time::{Duration, Instant};

use warren_test_netns::Lan;

const SHORT_TIMEOUT: Duration = Duration::from_millis(300);
const LONG_TIMEOUT: Duration = Duration::from_secs(10);

/// Reads one byte, waiting at most `limit`.
fn read(socket: &mut TcpStream, limit: Duration) -> Result<u8, ErrorKind> {
    socket.set_read_timeout(Some(limit)).unwrap();
    let mut byte = [0];
    socket.read_exact(&mut byte).map(|()| byte[0]).map_err(|error| error.kind())
}

#[test]
fn unplugged_host_drops_packets_without_errors() {
    let lan = Lan::new().unwrap();
    let host = lan.add_host().unwrap();
    let server = TcpListener::bind((lan.addr(), 0)).unwrap();
    let server_addr = server.local_addr().unwrap();
    let mut inside = host.run(|| TcpStream::connect(server_addr).unwrap()).unwrap();
    assert_eq!(inside.local_addr().unwrap().ip(), host.addr());
    let (mut outside, _) = server.accept().unwrap();
    inside.write_all(b"1").unwrap();
    assert_eq!(read(&mut outside, LONG_TIMEOUT), Ok(b'1'));
    // Connections also work towards a host, and between hosts.
    let other = lan.add_host().unwrap();
    let listening = host.run(|| TcpListener::bind((host.addr(), 0)).unwrap()).unwrap();
    let host_addr = listening.local_addr().unwrap();
    TcpStream::connect(host_addr).unwrap();
    other.run(|| TcpStream::connect(host_addr).unwrap()).unwrap();

    host.unplug().unwrap();
    inside.write_all(b"2").unwrap();
    outside.write_all(b"3").unwrap();
    assert_eq!(read(&mut outside, SHORT_TIMEOUT), Err(ErrorKind::WouldBlock), "neither data nor EOF may arrive");
    assert_eq!(read(&mut inside, SHORT_TIMEOUT), Err(ErrorKind::WouldBlock));
    let result = TcpStream::connect_timeout(&host_addr, SHORT_TIMEOUT).map(drop).map_err(|error| error.kind());
    assert_eq!(result, Err(ErrorKind::TimedOut), "the connect must time out instead of failing");
    let result = host
        .run(|| TcpStream::connect_timeout(&server_addr, SHORT_TIMEOUT).map(drop).map_err(|error| error.kind()))
        .unwrap();
    assert_eq!(result, Err(ErrorKind::TimedOut));
    other.run(|| TcpStream::connect(server_addr).unwrap()).unwrap();

    host.plug().unwrap();
    assert_eq!(read(&mut outside, LONG_TIMEOUT), Ok(b'2'), "the TCP connection must resume");
    assert_eq!(read(&mut inside, LONG_TIMEOUT), Ok(b'3'));
}

#[test]
fn new_holder_of_an_address_resets_old_connections() {
    let lan = Lan::new().unwrap();
    let (host, other, address) = (lan.add_host().unwrap(), lan.add_host().unwrap(), lan.spare_addr());
    host.add_addr(address).unwrap();
    let listening = host.run(|| TcpListener::bind((address, 0)).unwrap()).unwrap();
    let at = listening.local_addr().unwrap();
    let mut connected = TcpStream::connect(at).unwrap();
    let (mut accepted, _) = listening.accept().unwrap();
    connected.write_all(b"1").unwrap();
    assert_eq!(read(&mut accepted, LONG_TIMEOUT), Ok(b'1'));

    host.unplug().unwrap();
    connected.write_all(b"2").unwrap();
    assert_eq!(read(&mut connected, SHORT_TIMEOUT), Err(ErrorKind::WouldBlock));
    other.add_addr(address).unwrap();
    assert_eq!(
        read(&mut connected, LONG_TIMEOUT),
        Err(ErrorKind::ConnectionReset),
        "the retransmission must cause a reset"
    );
    let listening = other.run(|| TcpListener::bind(at).unwrap()).unwrap();
    TcpStream::connect(at).unwrap();
    listening.accept().unwrap();

    host.remove_addr(address).unwrap();
    host.plug().unwrap();
    TcpStream::connect(at).unwrap();
    listening.accept().unwrap();
}

#[test]
fn drop_removes_namespaces_and_devices() {
    let lan = Lan::new().unwrap();
    let number = lan.addr().octets();
    let number = u16::from(number[1] - 18) << 8 | u16::from(number[2]);
    let host = lan.add_host().unwrap();
    let (_, [namespace, _]) = host.command_prefix();
    let namespace = PathBuf::from(namespace.to_str().unwrap().trim_start_matches("--net="));
    let device = |name: String| Path::new("/sys/class/net").join(name);
    let all = [namespace, device(format!("warren{number}")), device(format!("warren{number}-0"))];
    assert!(all.iter().all(|path| path.exists()), "{all:?}");
    assert!(host.command("true").status().unwrap().success());
    drop(lan);
    assert!(all.iter().all(|path| path.exists()), "the host must keep the LAN alive");
    drop(host);
    assert!(!all.iter().any(|path| path.exists()), "{all:?}");
}

/// The next test runs this as a child process and kills it.
#[test]
#[ignore = "the child of killed_process_leaves_no_namespaces_or_devices"]
fn child_to_be_killed() {
    let lan = Lan::new().unwrap();
    let _host = lan.add_host().unwrap();
    println!("ready {}", lan.addr());
    thread::sleep(Duration::from_mins(1));
}

#[test]
fn killed_process_leaves_no_namespaces_or_devices() {
    let mut child = Command::new(std::env::current_exe().unwrap())
        .args(["--ignored", "--exact", "system::cable::child_to_be_killed", "--nocapture"])
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    let mut stdout = child.stdout.take().unwrap();
    let mut text = String::new();
    while !text.contains("ready ") || !text.ends_with('\n') {
        let mut byte = [0];
        stdout.read_exact(&mut byte).unwrap();
        text.push(char::from(byte[0]));
    }
    let prefix = format!("warren-{}-", child.id());
    let leftovers = || {
        let names = std::fs::read_dir("/run/netns").unwrap().flatten();
        let links = String::from_utf8(Command::new("ip").args(["addr", "show"]).output().unwrap().stdout).unwrap();
        let addr = text.split("ready ").nth(1).unwrap().trim();
        (
            names.filter(|name| name.file_name().to_string_lossy().starts_with(&prefix)).count(),
            links.contains(&format!("{addr}/24")),
        )
    };
    assert_eq!(leftovers(), (1, true));
    child.kill().unwrap();
    child.wait().unwrap();
    let deadline = Instant::now() + LONG_TIMEOUT;
    while leftovers() != (0, false) {
        assert!(Instant::now() < deadline, "not cleaned up: {:?}", leftovers());
        thread::sleep(Duration::from_millis(20));
    }
}
