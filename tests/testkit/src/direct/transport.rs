//! The framing of a client's stream: plain XML on a socket, or one element in each WebSocket message (RFC 7395).

use anyhow::{Context, Result};
use futures::{SinkExt, StreamExt};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::Message;
use xmpp_parsers::ns;

use crate::peers::xml::{Incoming, StreamReader, element};

/// A plain or encrypted connection.
pub trait Socket: AsyncRead + AsyncWrite + Send + Sync + Unpin {}
impl<T: AsyncRead + AsyncWrite + Send + Sync + Unpin> Socket for T {}

pub(super) enum Transport {
    Stream(Box<dyn Socket>, Box<StreamReader>),
    WebSocket(Box<WebSocketStream<TcpStream>>),
}

impl Transport {
    /// Starts a new stream to `domain`.
    pub(super) async fn open(&mut self, domain: &str) -> Result<()> {
        let start = match self {
            Self::Stream(_, reader) => {
                **reader = StreamReader::default();
                format!(
                    "<stream:stream xmlns='{}' xmlns:stream='{}' to='{domain}' version='1.0'>",
                    ns::JABBER_CLIENT,
                    ns::STREAM
                )
            }
            Self::WebSocket(_) => format!("<open xmlns='{}' to='{domain}' version='1.0'/>", ns::WEBSOCKET),
        };
        self.send(&start).await
    }

    pub(super) async fn close(&mut self) -> Result<()> {
        match self {
            Self::Stream(..) => self.send("</stream:stream>").await,
            Self::WebSocket(_) => self.send(&format!("<close xmlns='{}'/>", ns::WEBSOCKET)).await,
        }
    }

    /// On a WebSocket, `xml` must be one well-formed element. Its default namespace is `jabber:client` in both cases.
    pub(super) async fn send(&mut self, xml: &str) -> Result<()> {
        match self {
            Self::Stream(socket, _) => {
                socket.write_all(xml.as_bytes()).await?;
                Ok(socket.flush().await?)
            }
            Self::WebSocket(socket) => Ok(socket.send(Message::text(String::from(&element(xml)?))).await?),
        }
    }

    /// Reads once. A closed connection yields [`Incoming::End`]. Cancel-safe.
    pub(super) async fn read(&mut self) -> Result<Vec<Incoming>> {
        match self {
            Self::Stream(socket, reader) => {
                let mut buffer = vec![0; 16 << 10];
                match socket.read(&mut buffer).await {
                    Ok(length @ 1..) => reader.feed(&buffer[..length]),
                    _ => Ok(vec![Incoming::End]),
                }
            }
            Self::WebSocket(socket) => match socket.next().await {
                Some(Ok(Message::Text(text))) => {
                    // Without a stream header, each element must declare its own namespace.
                    let element: minidom::Element = text.parse().with_context(|| format!("not well-formed: {text}"))?;
                    Ok(vec![match (element.has_ns(ns::WEBSOCKET), element.name()) {
                        (true, "open") => Incoming::Header(element),
                        (true, _) => Incoming::End,
                        (false, _) => Incoming::Stanza(element),
                    }])
                }
                Some(Ok(_)) => Ok(Vec::new()),
                _ => Ok(vec![Incoming::End]),
            },
        }
    }
}
