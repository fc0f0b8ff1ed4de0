//! A client or server stream that exchanges XML as plain text, for input that an XMPP library would refuse to send or
//! could not handle.

use std::{net::SocketAddr, sync::Arc, time::Duration};

use anyhow::{Context, Result, anyhow, bail};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpSocket,
    time::{Instant, timeout_at},
};
use tokio_rustls::{TlsConnector, rustls::ClientConfig};
use warren_testkit::direct::{Connector, Socket};

use crate::STEP_TIMEOUT;

/// A client or S2S stream. Incoming data is buffered as text and never parsed.
pub struct RawStream {
    socket: Box<dyn Socket>,
    /// Received text that [`Self::read_until`] has not returned yet.
    unread: String,
}

impl RawStream {
    /// Logs in with SASL PLAIN over unencrypted TCP, and sends initial presence. The server chooses the resource if
    /// `jid` has none.
    ///
    /// # Errors
    /// Fails if the server rejects the login or does not respond.
    pub async fn login(addr: SocketAddr, jid: &str, password: &str) -> Result<Self> {
        let (user, rest) = jid.split_once('@').with_context(|| format!("{jid} has no localpart"))?;
        let (domain, resource) = rest.split_once('/').unwrap_or((rest, ""));
        let mut client = Connector::plain(addr, domain).connect().await?;
        client.authenticate(user, password).await?;
        client.bind(resource).await?;
        client.send_initial_presence().await?;
        Ok(Self { socket: client.into_socket(), unread: String::new() })
    }

    /// Connects from the local address `from`, so that the server sees a separate host.
    ///
    /// # Errors
    /// Fails if the address cannot be bound or the connection is refused.
    pub async fn connect(from: [u8; 4], to: SocketAddr) -> Result<Self> {
        let socket = TcpSocket::new_v4()?;
        socket.bind((from, 0).into())?;
        Ok(Self { socket: Box::new(socket.connect(to).await?), unread: String::new() })
    }

    /// Opens an S2S stream from the domain `from`, and returns the text up to the end of the stream features.
    ///
    /// # Errors
    /// Fails if the features do not arrive.
    pub async fn open_stream(&mut self, from: &str, to: &str) -> Result<String> {
        let header = format!(
            "<?xml version='1.0'?><stream:stream xmlns='jabber:server' xmlns:db='jabber:server:dialback' \
             xmlns:stream='http://etherx.jabber.org/streams' from='{from}' to='{to}' version='1.0'>"
        );
        self.send(&header).await?;
        self.read_until("</stream:features>", STEP_TIMEOUT).await
    }

    /// Negotiates STARTTLS, after [`Self::open_stream`] has returned features that offer it.
    ///
    /// # Errors
    /// Fails if the server refuses or the handshake fails.
    pub async fn start_tls(&mut self, to: &str, config: &Arc<ClientConfig>) -> Result<()> {
        self.send("<starttls xmlns='urn:ietf:params:xml:ns:xmpp-tls'/>").await?;
        self.read_until("<proceed", STEP_TIMEOUT).await?;
        self.read_until(">", STEP_TIMEOUT).await?;
        let plain = std::mem::replace(&mut self.socket, Box::new(tokio::io::empty()));
        self.socket = Box::new(TlsConnector::from(config.clone()).connect(to.to_owned().try_into()?, plain).await?);
        Ok(())
    }

    /// Writes `text` unchanged.
    ///
    /// # Errors
    /// Fails if the connection is closed.
    pub async fn send(&mut self, text: &str) -> Result<()> {
        Ok(self.socket.write_all(text.as_bytes()).await?)
    }

    /// Keeps the connection open, and discards all further input in a background task.
    pub fn discard_input(mut self) {
        tokio::spawn(async move {
            let mut buffer = vec![0; 64 << 10];
            while self.socket.read(&mut buffer).await.is_ok_and(|read| read > 0) {}
        });
    }

    /// Reads until `pattern` appears, and returns the text up to and including it.
    ///
    /// # Errors
    /// Fails if `timeout` elapses or the connection closes first. The error shows the text that arrived instead.
    pub async fn read_until(&mut self, pattern: &str, timeout: Duration) -> Result<String> {
        let deadline = Instant::now() + timeout;
        let mut buffer = vec![0; 64 << 10];
        loop {
            if let Some(at) = self.unread.find(pattern) {
                let rest = self.unread.split_off(at + pattern.len());
                return Ok(std::mem::replace(&mut self.unread, rest));
            }
            let excerpt = || self.unread.chars().take(2_000).collect::<String>();
            let read = timeout_at(deadline, self.socket.read(&mut buffer)).await;
            match read.map_err(|_| anyhow!("no {pattern} within {timeout:?}; received: {}", excerpt()))?? {
                0 => bail!("the server closed the connection before {pattern} arrived: {}", excerpt()),
                read => self.unread.push_str(&String::from_utf8_lossy(&buffer[..read])),
            }
        }
    }
}
