//! Reserved TCP ports, and a port that drops connection attempts.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::time::Duration;

use anyhow::{Context, Result};
use tokio::net::{TcpListener, TcpSocket, TcpStream};
use tokio::time::timeout;

/// A TCP port that is reserved until this value is dropped.
///
/// The reservation is a socket that is bound with `SO_REUSEADDR` and never listens, so connections to it are refused. A
/// listener that also sets `SO_REUSEADDR` can bind and release the port any number of times, as Prosody, ejabberd and
/// [`Port::listen`] do. The kernel does not assign the port to any other socket. Concurrent test runs therefore never
/// collide, and a restarted server gets its port back.
#[derive(Debug)]
pub struct Port {
    addr: SocketAddr,
    _holder: TcpSocket,
}

impl Port {
    /// Reserves a free port of 127.0.0.1.
    ///
    /// # Errors
    /// Fails if no socket or port is available.
    pub fn reserve() -> Result<Self> {
        Self::reserve_at(Ipv4Addr::LOCALHOST.into())
    }

    /// Like [`Self::reserve`], at another of this machine's addresses.
    pub fn reserve_at(ip: IpAddr) -> Result<Self> {
        Self::reserve_addr(SocketAddr::new(ip, 0))
    }

    /// Reserves the port of `addr`, or any free one if that is 0.
    pub fn reserve_addr(addr: SocketAddr) -> Result<Self> {
        let holder = reusable_socket(addr.ip())?;
        holder.bind(addr).with_context(|| format!("no free port at {addr}"))?;
        let addr = holder.local_addr()?;
        Ok(Self { addr, _holder: holder })
    }

    /// The socket address.
    pub fn addr(&self) -> SocketAddr {
        self.addr
    }

    /// The port number.
    pub fn number(&self) -> u16 {
        self.addr.port()
    }

    /// Listens on the port in this process. After the listener is dropped, connections are refused again.
    ///
    /// # Errors
    /// Fails if the port already has a listener.
    pub fn listen(&self) -> Result<TcpListener> {
        let socket = reusable_socket(self.addr.ip())?;
        socket.bind(self.addr).with_context(|| format!("cannot bind {}", self.addr))?;
        socket.listen(512).with_context(|| format!("cannot listen on {}", self.addr))
    }
}

/// A port of 127.0.0.1 that neither accepts nor refuses connections, like one behind a firewall that drops packets.
#[derive(Debug)]
pub struct BlackHole {
    port: u16,
    _listener: TcpListener,
    /// These connections fill the accept backlog, so that the kernel drops further SYNs.
    _backlog: Vec<TcpStream>,
}

impl BlackHole {
    /// Binds a free port and fills its accept backlog.
    ///
    /// # Errors
    /// Fails if no socket or port is available.
    pub async fn bind() -> Result<Self> {
        let socket = TcpSocket::new_v4()?;
        socket.bind(SocketAddr::from((Ipv4Addr::LOCALHOST, 0))).context("no free port on 127.0.0.1")?;
        let listener = socket.listen(0)?;
        let (addr, mut backlog) = (listener.local_addr()?, Vec::new());
        while let Ok(connected) = timeout(Duration::from_millis(200), TcpStream::connect(addr)).await {
            backlog.push(connected?);
        }
        Ok(Self { port: addr.port(), _listener: listener, _backlog: backlog })
    }

    /// The port number.
    pub fn number(&self) -> u16 {
        self.port
    }
}

fn reusable_socket(ip: IpAddr) -> Result<TcpSocket> {
    let socket = if ip.is_ipv4() { TcpSocket::new_v4()? } else { TcpSocket::new_v6()? };
    socket.set_reuseaddr(true)?;
    Ok(socket)
}
