//! Measures what idle, half-open and stalled connections cost a node and its other users.

use std::io::Write;
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use futures::{StreamExt, TryStreamExt, stream};
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use tokio::task::{JoinSet, spawn_blocking};
use warren_testkit::direct::{DirectClient, PASSWORD, ROOM};
use warren_xmpp::ns::STREAM_MANAGEMENT;

use super::load::{LATENCY_LAYOUT, Steady, Users, wait_until_idle};
use super::server::{Product, Server, account, room_jid, start_node};
use crate::{Bound, Limit};

const CONNECTIONS: u32 = 10_000;

/// Raises the soft limit on open files to the hard limit. The servers inherit it.
pub fn raise_open_file_limit() -> Result<()> {
    let limit = getrlimit(Resource::Nofile);
    Ok(setrlimit(Resource::Nofile, Rlimit { current: limit.maximum, ..limit })?)
}

/// The growth of a node's resident memory for each TLS connection that has logged in, enabled resumption and sent its
/// initial presence.
pub async fn idle_memory() -> Result<Bound> {
    let mut node = start_node().await?;
    let (pid, connector) = (node.pid(), node.connector()?);
    wait_until_idle(pid).await?;
    let before = node.child().resident()?;
    let connect = async |user| {
        let mut client = connector.login(&account(user), PASSWORD).await?;
        client.enable_resumption().await?;
        client.send_initial_presence().await?;
        anyhow::Ok(client)
    };
    let mut logins = stream::iter(0..CONNECTIONS).map(connect).buffer_unordered(50);
    let mut clients = JoinSet::new();
    while let Some(client) = logins.try_next().await? {
        clients.spawn(answer_probes(client));
    }
    wait_until_idle(pid).await?;
    let after = node.child().resident()?;
    let held = node.metric("warren_client_connections").await?;
    ensure!(held == u64::from(CONNECTIONS), "the node holds {held} of {CONNECTIONS} connections");
    Ok(Bound {
        label: "KiB per idle TLS connection, at 10,000",
        ratio: f64::from(u32::try_from(after.saturating_sub(before) >> 10)?) / f64::from(CONNECTIONS),
        limit: Limit::AtMost(64.0),
        figures: format!("{} MiB before, {} MiB after", before >> 20, after >> 20),
    })
}

/// The node closes a connection that leaves an `<r/>` (XEP-0198) unanswered for a minute. The logins can take longer.
async fn answer_probes(mut client: DirectClient) -> Result<()> {
    while let Some(element) = client.recv(Duration::from_hours(1)).await? {
        if element.is("r", STREAM_MANAGEMENT) {
            client.send(&format!("<a xmlns='{STREAM_MANAGEMENT}' h='{}'/>", client.received_stanzas())).await?;
        }
    }
    Ok(())
}

/// Compares the latency of a steady load with its latency beside a stalled client, and beside half-open connections.
pub async fn isolation() -> Result<Vec<Bound>> {
    let server = Server::start(Product::Warren).await?;
    let node = server.node().context("the server is not a node")?;
    let mut users = Users::join(&server, LATENCY_LAYOUT).await?;
    let alone = users.send_steadily().await?;
    let bound = |label, beside: Steady| Bound {
        label,
        ratio: beside.median.div_duration_f64(alone.median),
        limit: Limit::AtMost(1.5),
        figures: format!("{beside} : {alone}"),
    };

    // The stalled client is in every measured room. Large messages in another room first fill its socket buffers.
    let mut stalled = node.login(&account(LATENCY_LAYOUT.users())).await?;
    stalled.join(ROOM, "stalled").await?;
    for room in 0..LATENCY_LAYOUT.rooms {
        stalled.join(&room_jid(room), "stalled").await?;
    }
    let (mut filler, padding) = (node.login(&account(LATENCY_LAYOUT.users() + 1)).await?, "x".repeat(30_000));
    filler.join(ROOM, "filler").await?;
    while node.metric("warren_client_queue_bytes").await? < 1 << 20 {
        filler.send_groupchat(ROOM, &padding).await?;
        filler.expect_body(&padding).await?;
    }
    wait_until_idle(server.pid).await?;
    let beside_stalled = users.send_steadily().await?;
    ensure!(node.metric("warren_client_queue_bytes").await? >= 1 << 20, "the client did not stay stalled");
    drop(stalled);

    let listeners = (node.addr(), node.tls_addr());
    let opening = spawn_blocking(move || open_half(listeners));
    let while_opening = users.send_steadily().await?;
    let _sockets = opening.await??;
    let beside_half_open = users.send_steadily().await?;
    let held = node.metric("warren_client_unauthenticated").await?;
    ensure!(held == u64::from(CONNECTIONS), "the node holds {held} of {CONNECTIONS} half-open connections");
    Ok(vec![
        bound("median latency, beside a stalled client : alone", beside_stalled),
        bound("median latency, while 10,000 connections open : alone", while_opening),
        bound("median latency, beside 10,000 half-open connections : alone", beside_half_open),
    ])
}

/// Opens about 500 connections a second. They stall before the stream header, inside it, or inside a TLS record.
fn open_half((starttls, direct_tls): (SocketAddr, SocketAddr)) -> Result<Vec<TcpStream>> {
    let stalls: [(_, &[u8]); 3] =
        [(starttls, b""), (starttls, b"<stream:stream xmlns="), (direct_tls, b"\x16\x03\x01\x02\x00\x01")];
    let open = |(_, (addr, bytes))| {
        std::thread::sleep(Duration::from_micros(1800));
        let mut socket = TcpStream::connect(addr).context("cannot open a connection: is `ulimit -Hn` above 11000?")?;
        socket.write_all(bytes)?;
        Ok(socket)
    };
    (0..CONNECTIONS).zip(stalls.into_iter().cycle()).map(open).collect()
}
