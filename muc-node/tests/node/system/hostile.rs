//! Tests of hostile input on the component connection. A stanza that a user could have sent is rejected with an error,
//! and the stream continues. Malformed XML ends the stream with the matching stream error, and the node reconnects.
//! Memory use stays bounded in both cases.
//!
//! Each case is repeated 1,000 times or for three seconds, whichever ends first. `FULL_SIZE=1` (`make soak`) lifts the time limit.

use std::collections::VecDeque;
use std::fmt::Write as _;
use std::time::{Duration, Instant};

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::timeout;
use warren_testkit::acceptor::Acceptor;

use crate::common::{ALICE, ComponentSite, NodeProcess, ROOM, SECRET, TIMEOUT, get, manifest};

const MAX_TRIES: u32 = 1000;
const MAX_GROWTH_BYTES: u64 = 8 << 20;
const HEADER: &str = "<?xml version='1.0'?><stream:stream xmlns='jabber:component:accept' \
                      xmlns:stream='http://etherx.jabber.org/streams' from='rooms.wonderland.lit' id='x'>";

fn should_stop(tries: u32, since: Instant) -> bool {
    tries >= MAX_TRIES
        || (tries >= 3 && since.elapsed() > Duration::from_secs(3) && std::env::var_os("FULL_SIZE").is_none())
}

fn stanza(inner: &str) -> Vec<u8> {
    format!("<message type='groupchat' from='{ALICE}' to='{ROOM}' id='evil'>{inner}</message>").into_bytes()
}

fn nested() -> String {
    "<abcdef>".repeat(2200) + &"</abcdef>".repeat(2200)
}

fn attributes() -> String {
    let mut element = "<x xmlns='evil'".to_owned();
    for n in 0..100_000 {
        let _ = write!(element, " a{n}='x'");
    }
    element + "/>"
}

async fn start() -> (Acceptor, ComponentSite, NodeProcess) {
    let acceptor = Acceptor::bind(SECRET).await.unwrap();
    let site = ComponentSite::for_acceptor(&acceptor);
    // The raw socket in these tests does not respond to liveness pings.
    let yaml = manifest(acceptor.addr().unwrap()).replacen("spec:\n", "spec:\n  timers: {liveness: 10m}\n", 1);
    site.write_manifest("site.yaml", &yaml);
    let node = site.command().flag("reconnect-max", "2ms").spawn();
    (acceptor, site, node)
}

async fn read_until(socket: &mut TcpStream, wanted: &str) {
    let mut read = String::new();
    let mut buffer = vec![0; 16 << 10];
    while !read.contains(wanted) {
        let n = timeout(TIMEOUT, socket.read(&mut buffer)).await.unwrap_or_else(|_| panic!("no {wanted} in {read}"));
        let n = n.unwrap_or_default();
        assert!(n > 0, "the stream ended without {wanted}: {read}");
        read.push_str(&String::from_utf8_lossy(&buffer[..n]));
    }
}

/// Writes `bytes`, tolerating that the node closes the connection meanwhile.
async fn send(socket: &mut TcpStream, bytes: &[u8]) {
    // The node stops reading at the first fatal error, so the write may fail.
    drop(timeout(TIMEOUT, socket.write_all(bytes)).await.expect("the node reads the input or closes the connection"));
}

fn check_growth(case: &str, node: &NodeProcess, before: u64, tries: u32, since: Instant) {
    let after = node.resident_bytes();
    let grown = after.saturating_sub(before) >> 10;
    println!("{case}: {tries} tries in {:?}, {grown} KiB more resident", since.elapsed());
    assert!(after <= before + MAX_GROWTH_BYTES, "{case}: {} KiB -> {} KiB", before >> 10, after >> 10);
}

/// Asserts that `stanza` is repeatedly rejected with `policy-violation` and that the stream survives.
async fn assert_stanza_rejected(case: &str, stanza: &[u8]) {
    let (acceptor, _site, node) = start().await;
    let (mut socket, _) = acceptor.accept_socket(TIMEOUT).await.unwrap();
    node.wait_for_log("the link is up").await;
    let (before, since, mut tries) = (node.resident_bytes(), Instant::now(), 0);
    while !should_stop(tries, since) {
        socket.write_all(stanza).await.unwrap();
        read_until(&mut socket, "policy-violation").await;
        tries += 1;
    }
    check_growth(case, &node, before, tries, since);
    // The original stream still works.
    let ping = format!(
        "<iq type='get' from='{ALICE}' to='rooms.wonderland.lit' id='alive'><ping xmlns='urn:xmpp:ping'/></iq>"
    );
    socket.write_all(ping.as_bytes()).await.unwrap();
    read_until(&mut socket, "id='alive'").await;
}

/// Asserts that `bytes` end the stream with `condition` when sent after the handshake.
async fn assert_stream_error(case: &str, bytes: &[u8], condition: &str) {
    let (acceptor, _site, node) = start().await;
    drop(acceptor.accept_socket(TIMEOUT).await.unwrap());
    let (before, since, mut tries) = (node.resident_bytes(), Instant::now(), 0);
    while !should_stop(tries, since) {
        let (mut socket, _) = acceptor.accept_socket(TIMEOUT).await.unwrap();
        send(&mut socket, bytes).await;
        read_until(&mut socket, condition).await;
        tries += 1;
    }
    check_growth(&format!("{case}, after the handshake"), &node, before, tries, since);
}

/// Asserts that `bytes` end the stream when sent before the handshake, where only a handshake is valid.
async fn assert_stream_error_before_handshake(case: &str, bytes: &[u8]) {
    let (acceptor, _site, node) = start().await;
    drop(acceptor.accept_socket(TIMEOUT).await.unwrap());
    let (before, since, mut tries) = (node.resident_bytes(), Instant::now(), 0);
    while !should_stop(tries, since) {
        for header in ["", HEADER] {
            let mut socket = acceptor.accept_raw(TIMEOUT).await.unwrap();
            send(&mut socket, header.as_bytes()).await;
            send(&mut socket, bytes).await;
            read_until(&mut socket, "</stream:error></stream:stream>").await;
        }
        tries += 1;
    }
    check_growth(&format!("{case}, before the handshake"), &node, before, tries, since);
    // The node still completes a handshake with a well-behaved server.
    acceptor.accept_socket(TIMEOUT).await.unwrap();
}

#[tokio::test]
async fn deeply_nested_stanza_is_rejected() {
    assert_stanza_rejected("35 KB nested tags", &stanza(&nested())).await;
    assert_stream_error_before_handshake("35 KB nested tags", &stanza(&nested())).await;
}

#[tokio::test]
async fn stanza_of_10_mb_is_rejected() {
    let body = format!("<body>{}</body>", "x".repeat(10_000_000));
    assert_stanza_rejected("10 MB stanza", &stanza(&body)).await;
    assert_stream_error_before_handshake("10 MB stanza", &stanza(&body)).await;
}

#[tokio::test]
async fn stanza_with_100_000_attributes_is_rejected() {
    assert_stanza_rejected("100,000 attributes", &stanza(&attributes())).await;
    assert_stream_error_before_handshake("100,000 attributes", &stanza(&attributes())).await;
}

#[tokio::test]
async fn dtd_ends_the_stream() {
    let bomb = b"<!DOCTYPE x [<!ENTITY a 'aaaaaaaaaa'><!ENTITY b '&a;&a;&a;&a;'>]><x>&b;</x>";
    assert_stream_error("DTD", bomb, "restricted-xml").await;
    assert_stream_error_before_handshake("DTD", bomb).await;
}

#[tokio::test]
async fn invalid_utf8_ends_the_stream() {
    let bytes = [b"<message><body>".as_slice(), &[0xc3, 0x28, 0xff], b"</body></message>"].concat();
    assert_stream_error("invalid UTF-8", &bytes, "<stream:error>").await;
    assert_stream_error_before_handshake("invalid UTF-8", &bytes).await;
}

/// Any client that reaches the admin port can hold connections open. Probes must still get a response within the
/// kubelet's one-second timeout.
#[tokio::test]
async fn probes_are_answered_among_half_open_requests() {
    let (acceptor, _site, node) = start().await;
    let _link = acceptor.accept_socket(TIMEOUT).await.unwrap();
    node.wait_for_log("the link is up").await;
    let admin = node.wait_for_admin().await;
    let before = node.resident_bytes();
    let mut idle_clients = VecDeque::new();
    let (mut slowest, mut probes) = (Duration::ZERO, 0);
    for n in 0..3000 {
        let mut idle_client = TcpStream::connect(admin).await.unwrap();
        // The write fails if the node has already evicted this connection.
        drop(idle_client.write_all(b"GET /live HTTP/1.1\r\nHost: node\r\nX: ").await);
        idle_clients.push_back(idle_client);
        if idle_clients.len() > 600 {
            idle_clients.pop_front();
        }
        if n >= 600 && n % 100 == 0 {
            let since = Instant::now();
            let response = timeout(Duration::from_secs(1), get(admin, "/live")).await;
            assert_eq!(response.expect("a response within a second"), (200, "live\n".to_owned()));
            (slowest, probes) = (slowest.max(since.elapsed()), probes + 1);
        }
    }
    let grown = node.resident_bytes().saturating_sub(before) >> 10;
    println!("{probes} probes among 600 half-open requests: the slowest took {slowest:?}, {grown} KiB more resident");
    assert!(grown << 10 <= MAX_GROWTH_BYTES, "{grown} KiB");
}
