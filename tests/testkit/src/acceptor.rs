//! A server that is none: the accepting side of component links (XEP-0114), for tests of `muc-node` that want to say
//! every byte themselves.
//!
//! [`Acceptor::accept`] takes one connection through the handshake; call it again for the reconnect. What the node
//! sends is read at once into an inbox, and, unless told otherwise, the plumbing is answered as a server and its
//! neighbours would: pings to a bare domain get a result, the node's pings to itself come back.

use std::net::SocketAddr;
use std::time::Duration;

use anyhow::{Context, Result, anyhow, bail};
use tokio::io::AsyncWriteExt;
use tokio::net::{TcpListener, TcpStream};
use tokio::time::timeout;

pub use crate::peers::Link;
use crate::peers::link::{Reader, digest, header};

const STREAM_ID: &str = "c0ffee";

/// Listens for components on a port of its own.
#[derive(Debug)]
pub struct Acceptor {
    listener: TcpListener,
    secret: String,
    answers: bool,
}

impl Acceptor {
    /// Listens on 127.0.0.1. Components must know `secret`.
    ///
    /// # Errors
    /// When there is no port.
    pub async fn bind(secret: &str) -> Result<Self> {
        Self::bind_to("127.0.0.1:0".parse()?, secret).await
    }

    /// The same on an address that was used before.
    ///
    /// # Errors
    /// When it is taken.
    pub async fn bind_to(addr: SocketAddr, secret: &str) -> Result<Self> {
        let listener = TcpListener::bind(addr).await.with_context(|| format!("{addr}"))?;
        Ok(Self { listener, secret: secret.to_owned(), answers: true })
    }

    /// Leaves pings unanswered.
    #[must_use]
    pub fn mute(mut self) -> Self {
        self.answers = false;
        self
    }

    /// Where it listens.
    ///
    /// # Errors
    /// When the system does not say.
    pub fn addr(&self) -> Result<SocketAddr> {
        Ok(self.listener.local_addr()?)
    }

    /// The next connection as it is, before anything is said.
    ///
    /// # Errors
    /// When none comes within `deadline`.
    pub async fn accept_raw(&self, deadline: Duration) -> Result<TcpStream> {
        let accepted = timeout(deadline, self.listener.accept()).await;
        let (socket, _) = accepted.map_err(|_| anyhow!("no component came within {deadline:?}"))??;
        socket.set_nodelay(true)?;
        Ok(socket)
    }

    /// The next connection, as far as the end of the handshake; what comes after it is unread.
    ///
    /// # Errors
    /// When none comes within `deadline`, or it does not know the secret.
    pub async fn accept_socket(&self, deadline: Duration) -> Result<(TcpStream, String)> {
        self.handshake(&mut Reader::default(), deadline).await
    }

    /// The next link, ready for stanzas.
    ///
    /// # Errors
    /// As [`Acceptor::accept_socket`].
    pub async fn accept(&self, deadline: Duration) -> Result<Link> {
        let mut reader = Reader::default();
        let (socket, domain) = self.handshake(&mut reader, deadline).await?;
        Ok(Link::start(socket, reader, domain, self.answers))
    }

    /// The next connection, and the domain that the component has proven.
    async fn handshake(&self, reader: &mut Reader, deadline: Duration) -> Result<(TcpStream, String)> {
        let mut socket = self.accept_raw(deadline).await?;
        let handshake = async {
            let domain = reader.header(&mut socket, "to").await?;
            socket.write_all(header(&format!("from='{domain}' id='{STREAM_ID}'")).as_bytes()).await?;
            if reader.handshake(&mut socket).await? != digest(STREAM_ID, &self.secret) {
                let error = "<not-authorized xmlns='urn:ietf:params:xml:ns:xmpp-streams'/>";
                socket.write_all(format!("<stream:error>{error}</stream:error></stream:stream>").as_bytes()).await?;
                bail!("{domain} does not know the secret");
            }
            socket.write_all(b"<handshake/>").await?;
            Ok((socket, domain))
        };
        timeout(deadline, handshake).await.map_err(|_| anyhow!("no handshake within {deadline:?}"))?
    }
}
