//! Other programs on the link between a hub and a ship.

use std::io;
use std::net::{SocketAddr, TcpListener as StdListener};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use anyhow::Result;
use tokio::io::{AsyncReadExt, AsyncWriteExt, copy, copy_bidirectional, repeat, sink};
use tokio::net::{TcpListener, TcpSocket, TcpStream};
use tokio::task::JoinSet;
use warren_test_netns::Host;

use crate::link::paired::{HUB, PROXY_PORT, Pair, SHIP};
use crate::link::sites::S2S_PORT;

/// Dropping them ends their connections.
type Tasks = JoinSet<Result<()>>;

fn listen(host: &Host, addr: SocketAddr) -> Result<TcpListener> {
    let listener = host.run(|| StdListener::bind(addr))??;
    listener.set_nonblocking(true)?;
    Ok(TcpListener::from_std(listener)?)
}

/// Returns the hub's and the ship's socket. They have the kernel's default congestion control.
async fn connect(pair: &Pair) -> Result<(TcpStream, TcpStream)> {
    let listener = listen(pair.host(HUB), (pair.link.addr(HUB), 0).into())?;
    let ship = pair.host(SHIP).run(TcpSocket::new_v4)??.connect(listener.local_addr()?).await?;
    Ok((listener.accept().await?.0, ship))
}

/// Returns the time in which plain TCP carries `content` to the ship.
pub async fn transfer(pair: &Pair, content: &[u8]) -> Result<Duration> {
    let start = Instant::now();
    let (mut hub, ship) = connect(pair).await?;
    let mut ship = ship.take(content.len().try_into()?);
    let mut sink = sink();
    tokio::try_join!(hub.write_all(content), copy(&mut ship, &mut sink))?;
    Ok(start.elapsed())
}

/// Starts an endless download to the ship.
pub async fn start_download(pair: &Pair) -> Result<Tasks> {
    let (mut hub, mut ship) = connect(pair).await?;
    let mut tasks = Tasks::new();
    tasks.spawn(async move { Ok(copy(&mut repeat(0), &mut hub).await.map(drop)?) });
    tasks.spawn(async move { Ok(copy(&mut ship, &mut sink()).await.map(drop)?) });
    Ok(tasks)
}

/// Starts a proxy on the ship. It never forwards a connection that it accepts while `is_down` is set.
pub fn start_proxy(pair: &Pair, is_down: Arc<AtomicBool>) -> Result<Tasks> {
    let ship = pair.host(SHIP).clone();
    let listener = listen(&ship, (ship.addr(), PROXY_PORT).into())?;
    let hub = SocketAddr::from((pair.link.addr(HUB), S2S_PORT));
    let mut tasks = Tasks::new();
    tasks.spawn(async move {
        let mut connections = JoinSet::<io::Result<()>>::new();
        loop {
            let (mut client, _) = listener.accept().await?;
            if is_down.load(Ordering::Relaxed) {
                connections.spawn(async move { copy(&mut client, &mut sink()).await.map(drop) });
            } else {
                let socket = ship.run(TcpSocket::new_v4)??;
                connections.spawn(async move {
                    copy_bidirectional(&mut client, &mut socket.connect(hub).await?).await.map(drop)
                });
            }
        }
    });
    Ok(tasks)
}
