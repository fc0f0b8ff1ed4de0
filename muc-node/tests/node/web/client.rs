//! Minimal clients for HTTP and for XMPP over WebSocket.

use std::fmt::Write;
use std::net::SocketAddr;

use data_encoding::BASE64;
use futures::{SinkExt, StreamExt};
use serde_json::Value;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::timeout;
use tokio_tungstenite::tungstenite::client::ClientRequestBuilder;
use tokio_tungstenite::tungstenite::{self, Message};
use tokio_tungstenite::{WebSocketStream, client_async};

use crate::common::TIMEOUT;

#[derive(Debug)]
pub struct Response {
    pub status: u16,
    head: String,
    pub body: String,
}

impl Response {
    pub fn header(&self, name: &str) -> &str {
        let value = self.head.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(": "));
        value.unwrap_or_else(|| panic!("no header {name}: {self:?}"))
    }

    /// The cookie that the response sets, as a request would send it.
    pub fn cookie(&self) -> &str {
        self.header("set-cookie").split(';').next().unwrap()
    }

    pub fn json(&self) -> Value {
        serde_json::from_str(&self.body).unwrap_or_else(|error| panic!("{error}: {self:?}"))
    }
}

/// Sends a request such as `GET /`. `Host` and `Content-Length` are added unless `headers` has them.
pub async fn http(addr: SocketAddr, request: &str, headers: &[(&str, &str)], body: &str) -> Response {
    exchange(TcpStream::connect(addr).await.unwrap(), addr, request, headers, body).await
}

/// Like [`http`], on an existing connection.
pub async fn exchange(
    mut socket: impl AsyncRead + AsyncWrite + Unpin,
    addr: SocketAddr,
    request: &str,
    headers: &[(&str, &str)],
    body: &str,
) -> Response {
    let (host, length) = (format!("localhost:{}", addr.port()), body.len().to_string());
    let defaults = [("Host", host.as_str()), ("Content-Length", &length), ("Connection", "close")];
    let missing = defaults.iter().filter(|(name, _)| headers.iter().all(|(given, _)| given != name));
    let mut text = format!("{request} HTTP/1.1\r\n");
    for (name, value) in headers.iter().chain(missing) {
        let _ = write!(text, "{name}: {value}\r\n");
    }
    // The node may refuse the request, and reset the connection, before it has read everything.
    drop(socket.write_all(format!("{text}\r\n{body}").as_bytes()).await);
    let mut response = Vec::new();
    drop(timeout(TIMEOUT, socket.read_to_end(&mut response)).await.expect("a response"));
    let response = String::from_utf8(response).unwrap();
    let (head, body) = response.split_once("\r\n\r\n").unwrap_or_else(|| panic!("not a response: {response:?}"));
    Response { status: head[9..12].parse().unwrap(), head: head.to_owned(), body: body.to_owned() }
}

/// Submits a form from one of the site's own pages.
pub async fn submit(addr: SocketAddr, path: &str, cookie: &str, form: &str) -> Response {
    let origin = format!("http://localhost:{}", addr.port());
    let headers = [("Origin", &*origin), ("Cookie", cookie), ("Content-Type", "application/x-www-form-urlencoded")];
    http(addr, &format!("POST {path}"), &headers, form).await
}

/// An XMPP stream over WebSocket.
pub struct Xmpp(WebSocketStream<TcpStream>);

impl Xmpp {
    /// Returns the HTTP status if the handshake is refused.
    pub async fn connect(addr: SocketAddr, origin: Option<&str>) -> Result<Self, u16> {
        let url = format!("ws://localhost:{}/xmpp-websocket", addr.port());
        let mut request = ClientRequestBuilder::new(url.parse().unwrap()).with_sub_protocol("xmpp");
        if let Some(origin) = origin {
            request = request.with_header("Origin", origin);
        }
        match client_async(request, TcpStream::connect(addr).await.unwrap()).await {
            Ok((socket, _)) => Ok(Self(socket)),
            Err(tungstenite::Error::Http(response)) => Err(response.status().as_u16()),
            Err(error) => panic!("{error}"),
        }
    }

    /// Returns `None` if the password is refused.
    pub async fn log_in(addr: SocketAddr, jid: &str, password: &str) -> Option<Self> {
        let (user, domain) = jid.split_once('@').unwrap();
        let open = format!("<open xmlns='urn:ietf:params:xml:ns:xmpp-framing' to='{domain}' version='1.0'/>");
        let mut xmpp = Self::connect(addr, None).await.unwrap();
        xmpp.send(&open).await;
        xmpp.expect("mechanisms").await;
        let plain = BASE64.encode(format!("\0{user}\0{password}").as_bytes());
        xmpp.send(&format!("<auth xmlns='urn:ietf:params:xml:ns:xmpp-sasl' mechanism='PLAIN'>{plain}</auth>")).await;
        if !xmpp.expect("xmpp-sasl").await.starts_with("<success") {
            return None;
        }
        xmpp.send(&open).await;
        xmpp.expect("xmpp-bind").await;
        xmpp.send("<iq xmlns='jabber:client' type='set' id='b'><bind xmlns='urn:ietf:params:xml:ns:xmpp-bind'/></iq>")
            .await;
        xmpp.expect("<jid>").await;
        Some(xmpp)
    }

    /// Logs in with the credentials that `/session` gives the web client.
    pub async fn with_session(addr: SocketAddr, cookie: &str) -> Self {
        let session = http(addr, "GET /session", &[("Cookie", cookie)], "").await.json();
        Self::log_in(addr, session["jid"].as_str().unwrap(), session["password"].as_str().unwrap()).await.unwrap()
    }

    pub async fn send(&mut self, xml: &str) {
        self.0.send(Message::text(xml)).await.unwrap();
    }

    /// Sends an IQ with further `attributes`, and returns the response.
    pub async fn iq(&mut self, attributes: &str, payload: &str) -> String {
        self.send(&format!("<iq xmlns='jabber:client' id='request' {attributes}>{payload}</iq>")).await;
        self.expect("id='request'").await
    }

    /// Sends `count` WebSocket pings of the maximum size.
    pub async fn ping(&mut self, count: usize) {
        for _ in 0..count {
            self.0.feed(Message::Ping(vec![0; 125].into())).await.unwrap();
        }
        self.0.flush().await.unwrap();
    }

    pub async fn join(&mut self, room: &str, nick: &str) {
        let muc = "<x xmlns='http://jabber.org/protocol/muc'/>";
        self.send(&format!("<presence xmlns='jabber:client' to='{room}/{nick}'>{muc}</presence>")).await;
        self.expect("<subject").await;
    }

    /// Skips elements until one contains `text`, and returns that one.
    pub async fn expect(&mut self, text: &str) -> String {
        let mut skipped = Vec::new();
        loop {
            match timeout(TIMEOUT, self.0.next()).await {
                Ok(Some(Ok(Message::Text(element)))) if element.contains(text) => return element.to_string(),
                Ok(Some(Ok(message))) => skipped.push(message),
                end => panic!("expected {text:?}, but got {end:?} after {skipped:#?}"),
            }
        }
    }
}
