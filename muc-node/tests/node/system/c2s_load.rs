//! Tests that stalled, half-open and idle client connections cost other clients nothing.

use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use futures::{StreamExt, TryStreamExt, stream};
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use tokio::io::AsyncWriteExt;
use tokio::net::TcpStream;
use warren_testkit::direct::{DirectClient, DirectConfig, ROOM};
use warren_testkit::figure;

use crate::c2s::join;
use crate::common::eventually;

const NO_RATE_LIMITS: &str = "limits: {messagesPerSecond: 100000, stanzasPerSecond: 100000, bytesPerSecond: 100000000, \
                              sentBytesPerSecond: 100000000}";

/// Returns `wanted`, or less if the open file limit requires it. Other tests in this process need descriptors too.
fn affordable_connections(wanted: usize) -> Result<usize> {
    let limit = getrlimit(Resource::Nofile);
    setrlimit(Resource::Nofile, Rlimit { current: limit.maximum, ..limit })?;
    Ok(wanted.min(limit.maximum.map_or(Ok(usize::MAX), usize::try_from)? / 5 * 3))
}

/// Sends a message, and returns the time until it has arrived.
async fn exchange(sender: &mut DirectClient, receiver: &mut DirectClient, body: &str) -> Result<Duration> {
    let start = Instant::now();
    sender.send_groupchat(ROOM, body).await?;
    receiver.expect_body(body).await?;
    let elapsed = start.elapsed();
    sender.expect_body(body).await?;
    Ok(elapsed)
}

/// The median time that a message takes now.
async fn median_latency(sender: &mut DirectClient, receiver: &mut DirectClient, padding: &str) -> Result<Duration> {
    let mut times = Vec::new();
    for n in 0..21 {
        times.push(exchange(sender, receiver, &format!("sample {n} {padding}")).await?);
    }
    Ok(median(times))
}

fn median(mut times: Vec<Duration>) -> Duration {
    times.sort_unstable();
    times[times.len() / 2]
}

#[tokio::test]
async fn client_that_stops_reading_is_disconnected_while_others_receive_everything() -> Result<()> {
    let limits = "limits: {outputQueueBytes: 1048576, inputBytesPerSecond: 10000000}";
    let node = DirectConfig::default().service(NO_RATE_LIMITS).clients(limits).start().await?;
    let (mut alice, mut hatter) = (join(&node, "alice").await?, join(&node, "hatter").await?);
    let (padding, mut times) = ("x".repeat(30_000), Vec::new());
    let before = median_latency(&mut alice, &mut hatter, &padding).await?;
    let _stalled = join(&node, "hare").await?;
    // The stalled client's socket buffers take an unknown amount first.
    while node.metric("warren_client_sessions_ended_total{reason=\"slow-client\"}").await? == 0 {
        ensure!(times.len() < 2000, "the stalled client is still connected after 60 MB");
        times.push(exchange(&mut alice, &mut hatter, &format!("{} {padding}", times.len())).await?);
    }
    exchange(&mut hatter, &mut alice, "still here").await?;
    eventually("its queue is freed", async || node.metric("warren_client_queue_bytes").await.is_ok_and(|it| it == 0))
        .await;
    figure!("median latency of 30 kB: {:?} beside a stalled client, {before:?} without it", median(times));
    Ok(())
}

#[tokio::test]
async fn half_open_connections_stop_neither_messages_nor_logins_from_the_same_address() -> Result<()> {
    let count = affordable_connections(10_000)?;
    let limits = "limits: {maxUnauthenticated: 2048, maxUnauthenticatedPerAddress: 4096}";
    let node = DirectConfig::default().service(NO_RATE_LIMITS).clients(limits).start().await?;
    let (mut alice, mut hatter) = (join(&node, "alice").await?, join(&node, "hatter").await?);
    let before = median_latency(&mut alice, &mut hatter, "").await?;
    let (mut sockets, mut times) = (Vec::new(), Vec::new());
    for n in 0..count {
        // Each connection stalls in a different place: before the header, inside it, or in a TLS record.
        let stalls: [(_, &[u8]); 3] = [
            (node.addr(), b""),
            (node.addr(), b"<stream:stream xmlns="),
            (node.tls_addr(), b"\x16\x03\x01\x02\x00\x01"),
        ];
        let (addr, bytes) = stalls[n % stalls.len()];
        let mut socket = TcpStream::connect(addr).await?;
        socket.write_all(bytes).await?;
        sockets.push(socket);
        if n % 100 == 0 {
            times.push(exchange(&mut alice, &mut hatter, &n.to_string()).await?);
        }
    }
    let mut hare = join(&node, "hare").await?;
    let held = median_latency(&mut alice, &mut hatter, "held").await?;
    exchange(&mut hare, &mut alice, "late").await?;
    let pending = node.metric("warren_client_unauthenticated").await?;
    ensure!((1..=2048).contains(&pending), "{pending} unauthenticated connections");
    figure!(
        "median latency: {before:?} before, {:?} while {count} half-open connections arrive, {held:?} after",
        median(times)
    );
    Ok(())
}

#[tokio::test]
async fn idle_tls_connection_takes_less_than_64_kib() -> Result<()> {
    let count = affordable_connections(2000)? / 4;
    let accounts = (0..50).map(|n| format!("user{n}")).collect();
    let config = DirectConfig { accounts, ..DirectConfig::default() }.clients("limits: {maxSessionsPerAccount: 100}");
    let mut node = config.start().await?;
    let (mut clients, mut resident) = (Vec::<DirectClient>::new(), Vec::new());
    // The first round pays for the thread stacks and the allocator's caches.
    for round in [50, count] {
        let connect = async |n| {
            let mut client = node.login(&format!("user{}", n % 50)).await?;
            client.enable_resumption().await?;
            client.send_initial_presence().await?;
            anyhow::Ok(client)
        };
        clients.extend(stream::iter(0..round).map(connect).buffered(4).try_collect::<Vec<_>>().await?);
        resident.push(node.child().resident()?);
    }
    let each = resident[1].saturating_sub(resident[0]) / count as u64;
    figure!("{count} idle TLS connections: {each} bytes each");
    ensure!(each < 64 << 10, "{each} bytes for each connection");
    Ok(())
}
