//! The link between the two sites of `muc-node dev`: a TCP relay on loopback that can be cut or slowed down.

use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::time::Duration;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::tcp::{ReadHalf, WriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::runtime::{self, Runtime};
use tokio::sync::watch;
use tokio::time::sleep;

pub(super) const SLOW_BITS_PER_SECOND: usize = 2400;
/// A slow link forwards its bytes in this many portions per second.
const PORTIONS_PER_SECOND: u8 = 10;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum State {
    Fast,
    Slow,
    Cut,
}

pub(super) struct Link {
    state: watch::Sender<State>,
    runtime: Runtime,
}

impl Link {
    pub fn new() -> io::Result<Self> {
        let runtime =
            runtime::Builder::new_multi_thread().worker_threads(1).thread_name("link").enable_all().build()?;
        Ok(Self { state: watch::Sender::new(State::Fast), runtime })
    }

    /// Returns an address that leads to `target` over this link.
    pub fn route_to(&self, target: SocketAddr) -> io::Result<SocketAddr> {
        let listener = self.runtime.block_on(TcpListener::bind((Ipv4Addr::LOCALHOST, 0)))?;
        let addr = listener.local_addr()?;
        let state = self.state.subscribe();
        self.runtime.spawn(async move {
            loop {
                match listener.accept().await {
                    Ok((socket, _)) => drop(tokio::spawn(relay(socket, target, state.clone()))),
                    Err(error) => {
                        tracing::warn!(%error, "the link between the sites cannot accept a connection");
                        sleep(Duration::from_secs(1)).await;
                    }
                }
            }
        });
        Ok(addr)
    }

    /// A change ends the open connections, as a switch to another radio would. The sites then measure the link again.
    pub fn set(&self, state: State) {
        self.state.send_if_modified(|current| std::mem::replace(current, state) != state);
    }
}

async fn relay(mut dialler: TcpStream, target: SocketAddr, mut changes: watch::Receiver<State>) -> io::Result<()> {
    let state = *changes.borrow_and_update();
    if state == State::Cut {
        return Ok(());
    }
    let mut acceptor = TcpStream::connect(target).await?;
    dialler.set_nodelay(true)?;
    acceptor.set_nodelay(true)?;
    let (from_dialler, to_dialler) = dialler.split();
    let (from_acceptor, to_acceptor) = acceptor.split();
    let both = async {
        tokio::try_join!(forward(from_dialler, to_acceptor, state), forward(from_acceptor, to_dialler, state))
    };
    tokio::select! {
        biased;
        _ = changes.changed() => Ok(()),
        result = both => result.map(drop),
    }
}

async fn forward(mut from: ReadHalf<'_>, mut to: WriteHalf<'_>, state: State) -> io::Result<()> {
    if state == State::Slow {
        let mut portion = [0; SLOW_BITS_PER_SECOND / 8 / PORTIONS_PER_SECOND as usize];
        while let bytes @ 1.. = from.read(&mut portion).await? {
            sleep(Duration::from_secs(1) / u32::from(PORTIONS_PER_SECOND)).await;
            to.write_all(&portion[..bytes]).await?;
        }
    } else {
        tokio::io::copy(&mut from, &mut to).await?;
    }
    to.shutdown().await
}
