//! Requests and logins as a browser makes them.

use std::fmt::Write;
use std::net::SocketAddr;

use serde_json::Value;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::timeout;
use tokio_tungstenite::tungstenite::client::ClientRequestBuilder;
use tokio_tungstenite::{WebSocketStream, client_async, tungstenite};
use warren_testkit::direct::DirectClient;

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

    /// Like [`Self::cookie`], for all cookies.
    pub fn cookies(&self) -> String {
        let cookies = self.head.lines().filter_map(|line| line.strip_prefix("set-cookie: ")?.split(';').next());
        cookies.collect::<Vec<_>>().join("; ")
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

/// Opens a WebSocket for XMPP. Returns the HTTP status if the handshake is refused.
pub async fn websocket(addr: SocketAddr, origin: Option<&str>) -> Result<WebSocketStream<TcpStream>, u16> {
    let url = format!("ws://localhost:{}/xmpp-websocket", addr.port());
    let mut request = ClientRequestBuilder::new(url.parse().unwrap()).with_sub_protocol("xmpp");
    if let Some(origin) = origin {
        request = request.with_header("Origin", origin);
    }
    match client_async(request, TcpStream::connect(addr).await.unwrap()).await {
        Ok((socket, _)) => Ok(socket),
        Err(tungstenite::Error::Http(response)) => Err(response.status().as_u16()),
        Err(error) => panic!("{error}"),
    }
}

/// Logs in over a WebSocket. Returns `None` if the password is refused.
pub async fn connect_as(addr: SocketAddr, jid: &str, password: &str) -> Option<DirectClient> {
    let (user, domain) = jid.split_once('@').unwrap();
    let mut client = DirectClient::open_websocket(websocket(addr, None).await.unwrap(), domain).await.unwrap();
    if let Err(error) = client.authenticate(user, password).await {
        assert!(error.to_string().contains("<failure"), "{error:#}");
        return None;
    }
    client.bind("").await.unwrap();
    Some(client)
}

/// Logs in with the credentials that `/session` gives the web client.
pub async fn connect_session(addr: SocketAddr, cookie: &str) -> DirectClient {
    let session = http(addr, "GET /session", &[("Cookie", cookie)], "").await.json();
    connect_as(addr, session["jid"].as_str().unwrap(), session["password"].as_str().unwrap()).await.unwrap()
}
