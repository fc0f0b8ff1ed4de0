//! Tests of the proxy against a TCP echo server.

use std::{io::ErrorKind, time::Duration};

use crate::peers::{Dns, Mode, Port, Proxy};
use anyhow::{Context, Result, ensure};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::{TcpListener, TcpStream},
    time::{Instant, sleep, timeout},
};

const TIMEOUT: Duration = Duration::from_secs(5);
const QUIET_PERIOD: Duration = Duration::from_millis(200);

/// Starts an echo server behind a proxy.
async fn echo() -> Result<Proxy> {
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    let proxy = Proxy::start(listener.local_addr()?)?;
    tokio::spawn(async move {
        while let Ok((mut socket, _)) = listener.accept().await {
            tokio::spawn(async move {
                let (mut read, mut write) = socket.split();
                tokio::io::copy(&mut read, &mut write).await.ok();
            });
        }
    });
    Ok(proxy)
}

async fn connect(proxy: &Proxy) -> Result<TcpStream> {
    Ok(TcpStream::connect(proxy.addr()).await?)
}

/// Checks that a short write is echoed.
async fn expect_echo(socket: &mut TcpStream) -> Result<()> {
    socket.write_all(b"hello").await?;
    let mut echoed = [0; 5];
    timeout(TIMEOUT, socket.read_exact(&mut echoed)).await.context("no echo")??;
    ensure!(&echoed == b"hello");
    Ok(())
}

async fn expect_silence(socket: &mut TcpStream) -> Result<()> {
    let read = timeout(QUIET_PERIOD, socket.read(&mut [0; 8])).await;
    ensure!(read.is_err(), "not silent: {read:?}");
    Ok(())
}

async fn expect_reset(socket: &mut TcpStream) -> Result<()> {
    let read = timeout(TIMEOUT, socket.read(&mut [0; 8])).await.context("neither data nor a reset")?;
    ensure!(read.as_ref().is_err_and(|error| error.kind() == ErrorKind::ConnectionReset), "no reset: {read:?}");
    Ok(())
}

#[tokio::test]
async fn proxy_forwards_and_counts_data_and_propagates_close() -> Result<()> {
    let proxy = echo().await?;
    let mut socket = connect(&proxy).await?;
    expect_echo(&mut socket).await?;
    let counters = proxy.counters();
    ensure!((counters.passed_up, counters.passed_down, counters.live) == (5, 5, 1), "{counters:?}");
    socket.shutdown().await?;
    ensure!(timeout(TIMEOUT, socket.read(&mut [0; 8])).await?? == 0, "expected a graceful close");
    sleep(QUIET_PERIOD).await;
    ensure!(proxy.counters().live == 0 && proxy.counters().accepted == 1, "{:?}", proxy.counters());
    Ok(())
}

#[tokio::test]
async fn black_hole_drops_data_and_healing_resets_connections() -> Result<()> {
    let proxy = echo().await?;
    let mut old = connect(&proxy).await?;
    expect_echo(&mut old).await?;
    proxy.set(Mode::BlackHole);
    let mut new = connect(&proxy).await?;
    for socket in [&mut old, &mut new] {
        socket.write_all(b"hello").await?;
        expect_silence(socket).await?;
    }
    ensure!(proxy.counters().dropped_up >= 5, "{:?}", proxy.counters());
    proxy.heal();
    expect_reset(&mut old).await?;
    expect_reset(&mut new).await?;
    expect_echo(&mut connect(&proxy).await?).await
}

#[tokio::test]
async fn black_hole_drops_data_in_flight() -> Result<()> {
    let proxy = echo().await?;
    proxy.latency(QUIET_PERIOD, Duration::ZERO);
    let mut socket = connect(&proxy).await?;
    socket.write_all(b"hello").await?;
    sleep(QUIET_PERIOD / 2).await;
    proxy.set(Mode::BlackHole);
    sleep(QUIET_PERIOD).await;
    let counters = proxy.counters();
    ensure!((counters.passed_up, counters.dropped_up) == (0, 5), "{counters:?}");
    Ok(())
}

#[tokio::test]
async fn stall_fills_the_buffers() -> Result<()> {
    let proxy = echo().await?;
    let mut socket = connect(&proxy).await?;
    expect_echo(&mut socket).await?;
    proxy.set(Mode::Stall);
    let chunk = vec![0; 1 << 20];
    let fill = async {
        loop {
            socket.write_all(&chunk).await?;
        }
    };
    let filled: Result<Result<()>, _> = timeout(QUIET_PERIOD * 5, fill).await;
    ensure!(filled.is_err(), "the sender never had to wait: {filled:?}");
    ensure!(proxy.counters().passed_up == 5, "{:?}", proxy.counters());
    proxy.heal();
    let mut rest = Vec::new();
    ensure!(timeout(TIMEOUT, socket.read_to_end(&mut rest)).await?.is_err(), "no reset");
    Ok(())
}

#[tokio::test]
async fn refuse_mode_resets_and_refuses_connections_until_healed() -> Result<()> {
    let proxy = echo().await?;
    for _ in 0..3 {
        let mut old = connect(&proxy).await?;
        expect_echo(&mut old).await?;
        proxy.set(Mode::Refuse);
        expect_reset(&mut old).await?;
        sleep(QUIET_PERIOD).await;
        let refused = TcpStream::connect(proxy.addr()).await;
        ensure!(refused.as_ref().is_err_and(|error| error.kind() == ErrorKind::ConnectionRefused), "{refused:?}");
        proxy.heal();
        sleep(QUIET_PERIOD).await;
    }
    expect_echo(&mut connect(&proxy).await?).await
}

#[tokio::test]
async fn reset_all_resets_open_connections_and_allows_new_ones() -> Result<()> {
    let proxy = echo().await?;
    let mut sockets = [connect(&proxy).await?, connect(&proxy).await?];
    for socket in &mut sockets {
        expect_echo(socket).await?;
    }
    proxy.reset_all();
    for socket in &mut sockets {
        expect_reset(socket).await?;
    }
    expect_echo(&mut connect(&proxy).await?).await
}

#[tokio::test]
async fn reserved_port_refuses_connections_and_can_be_rebound() -> Result<()> {
    let port = Port::reserve()?;
    for _ in 0..3 {
        let refused = TcpStream::connect(port.addr()).await;
        ensure!(refused.is_err_and(|error| error.kind() == ErrorKind::ConnectionRefused), "not refused");
        let listener = port.listen()?;
        ensure!(port.listen().is_err(), "two listeners");
        let (accepted, connected) = tokio::join!(listener.accept(), TcpStream::connect(port.addr()));
        connected?;
        accepted?;
    }
    Ok(())
}

#[tokio::test]
async fn dns_server_leaves_reserved_ports_alone() -> Result<()> {
    let reserved = (0..400).map(|_| Port::reserve()).collect::<Result<Vec<_>>>()?;
    for _ in 0..1000 {
        let addr = Dns::start().await?.addr();
        ensure!(reserved.iter().all(|port| port.addr() != addr), "the server took {addr}");
        // The server's tasks then close its sockets.
        tokio::task::yield_now().await;
    }
    Ok(())
}

mod system {
    use super::*;

    #[tokio::test]
    async fn latency_applies_in_each_direction() -> Result<()> {
        let proxy = echo().await?;
        let mut socket = connect(&proxy).await?;
        expect_echo(&mut socket).await?;
        proxy.latency(Duration::from_millis(100), Duration::from_millis(50));
        let start = Instant::now();
        expect_echo(&mut socket).await?;
        let took = start.elapsed();
        ensure!((Duration::from_millis(150)..Duration::from_secs(1)).contains(&took), "{took:?}");
        Ok(())
    }
}
