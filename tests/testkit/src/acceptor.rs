//! A mock XMPP server that accepts component connections (XEP-0114), for tests that control every byte sent to
//! `muc-node`.
//!
//! [`Acceptor::accept`] completes the handshake of one connection. Call it again when the node reconnects. The node's
//! stanzas are read into an inbox immediately. The mock handles pings as real servers would: a ping to a
//! bare domain gets a result, and a ping from the node to itself is routed back.

use std::net::SocketAddr;
use std::time::Duration;

use anyhow::{Context, Result, anyhow, bail};
use tokio::io::AsyncWriteExt;
use tokio::net::{TcpListener, TcpStream};
use tokio::time::timeout;

pub use crate::peers::Link;
use crate::peers::link::{Reader, digest, header};

const STREAM_ID: &str = "c0ffee";

/// A listener for component connections.
#[derive(Debug)]
pub struct Acceptor {
    listener: TcpListener,
    secret: String,
}

impl Acceptor {
    /// Listens on a free port of 127.0.0.1. Components must authenticate with `secret`.
    ///
    /// # Errors
    /// Fails if no port is free.
    pub async fn bind(secret: &str) -> Result<Self> {
        Self::bind_to("127.0.0.1:0".parse()?, secret).await
    }

    /// Listens on `addr`, for example to take the place of an earlier acceptor.
    ///
    /// # Errors
    /// Fails if the address is in use.
    pub async fn bind_to(addr: SocketAddr, secret: &str) -> Result<Self> {
        let listener = TcpListener::bind(addr).await.with_context(|| format!("{addr}"))?;
        Ok(Self { listener, secret: secret.to_owned() })
    }

    /// The listening address.
    ///
    /// # Errors
    /// Fails if the operating system cannot report the address.
    pub fn addr(&self) -> Result<SocketAddr> {
        Ok(self.listener.local_addr()?)
    }

    /// Accepts the next TCP connection without performing a handshake.
    ///
    /// # Errors
    /// Fails if no component connects within `deadline`.
    pub async fn accept_raw(&self, deadline: Duration) -> Result<TcpStream> {
        let accepted = timeout(deadline, self.listener.accept()).await;
        let (socket, _) = accepted.map_err(|_| anyhow!("no component connected within {deadline:?}"))??;
        socket.set_nodelay(true)?;
        Ok(socket)
    }

    /// Accepts the next connection and completes the handshake. Returns the socket and the component's domain.
    ///
    /// # Errors
    /// Fails if no component connects within `deadline`, or if it uses the wrong secret.
    pub async fn accept_socket(&self, deadline: Duration) -> Result<(TcpStream, String)> {
        self.handshake(&mut Reader::default(), deadline).await
    }

    /// Accepts the next connection, completes the handshake and starts reading stanzas.
    ///
    /// # Errors
    /// As [`Acceptor::accept_socket`].
    pub async fn accept(&self, deadline: Duration) -> Result<Link> {
        let mut reader = Reader::default();
        let (socket, domain) = self.handshake(&mut reader, deadline).await?;
        Ok(Link::start(socket, reader, domain, true))
    }

    /// Returns the next connection and the domain that the component authenticated as.
    async fn handshake(&self, reader: &mut Reader, deadline: Duration) -> Result<(TcpStream, String)> {
        let mut socket = self.accept_raw(deadline).await?;
        let handshake = async {
            let domain = reader.header(&mut socket, "to").await?;
            socket.write_all(header(&format!("from='{domain}' id='{STREAM_ID}'")).as_bytes()).await?;
            if reader.handshake(&mut socket).await? != digest(STREAM_ID, &self.secret) {
                let error = "<not-authorized xmlns='urn:ietf:params:xml:ns:xmpp-streams'/>";
                socket.write_all(format!("<stream:error>{error}</stream:error></stream:stream>").as_bytes()).await?;
                bail!("{domain} used the wrong secret");
            }
            socket.write_all(b"<handshake/>").await?;
            Ok((socket, domain))
        };
        timeout(deadline, handshake).await.map_err(|_| anyhow!("no handshake within {deadline:?}"))?
    }
}
