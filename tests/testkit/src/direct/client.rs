//! A test client that shares no code with the gateway. It reads only while a test waits on it, and sends no automatic
//! responses, so a test can also make it misbehave.

use std::collections::VecDeque;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, anyhow, bail, ensure};
use data_encoding::BASE64;
use minidom::Element;
use tokio::net::TcpStream;
use tokio::time::{Instant, timeout_at};
use tokio_rustls::TlsConnector;
use tokio_rustls::rustls::crypto::aws_lc_rs;
use tokio_rustls::rustls::pki_types::pem::PemObject;
use tokio_rustls::rustls::pki_types::{CertificateDer, ServerName};
use tokio_rustls::rustls::{ClientConfig, RootCertStore};
use tokio_tungstenite::WebSocketStream;
use xmpp_parsers::ns;

use super::transport::{Socket, Transport};
use crate::peers::xml::{Incoming, body_of, error_of};

/// How long the client waits for an expected element. It is generous because of busy machines.
const TIMEOUT: Duration = Duration::from_secs(30);

/// Opens connections to one listener.
#[derive(Clone, Debug)]
pub struct Connector {
    addr: SocketAddr,
    domain: String,
    tls: Option<Arc<ClientConfig>>,
    is_direct_tls: bool,
}

impl Connector {
    /// Connects without TLS, for accounts at `domain`.
    pub fn plain(addr: SocketAddr, domain: &str) -> Self {
        Self { addr, domain: domain.to_owned(), tls: None, is_direct_tls: false }
    }

    /// Connects with STARTTLS, and trusts only the CA in `ca_pem`.
    pub fn starttls(addr: SocketAddr, domain: &str, ca_pem: &str) -> Result<Self> {
        let mut roots = RootCertStore::empty();
        roots
            .add(CertificateDer::from_pem_slice(ca_pem.as_bytes()).map_err(|error| anyhow!("invalid CA: {error}"))?)?;
        let config = ClientConfig::builder_with_provider(Arc::new(aws_lc_rs::default_provider()))
            .with_safe_default_protocol_versions()?
            .with_root_certificates(roots)
            .with_no_client_auth();
        Ok(Self { tls: Some(Arc::new(config)), ..Self::plain(addr, domain) })
    }

    /// Connects with direct TLS (XEP-0368), and trusts only the CA in `ca_pem`.
    pub fn direct_tls(addr: SocketAddr, domain: &str, ca_pem: &str) -> Result<Self> {
        Ok(Self { is_direct_tls: true, ..Self::starttls(addr, domain, ca_pem)? })
    }

    /// Connects and negotiates TLS, but does not authenticate.
    pub async fn connect(&self) -> Result<DirectClient> {
        DirectClient::open(self.socket().await?, &self.domain).await
    }

    /// Connects and negotiates TLS, but opens no stream on the result.
    pub async fn socket(&self) -> Result<Box<dyn Socket>> {
        let tcp = TcpStream::connect(self.addr).await.with_context(|| format!("cannot connect to {}", self.addr))?;
        tcp.set_nodelay(true)?;
        let mut socket: Box<dyn Socket> = Box::new(tcp);
        if let Some(config) = &self.tls {
            if !self.is_direct_tls {
                let mut client = DirectClient::open(socket, &self.domain).await?;
                client.send(&format!("<starttls xmlns='{}'/>", ns::TLS)).await?;
                client.expect("<proceed/>", |element| element.is("proceed", ns::TLS)).await?;
                socket = client.into_socket();
            }
            let handshake =
                TlsConnector::from(config.clone()).connect(ServerName::try_from(self.domain.clone())?, socket);
            socket = Box::new(timeout_at(Instant::now() + TIMEOUT, handshake).await??);
        }
        Ok(socket)
    }

    /// Logs in with SASL PLAIN and binds a resource, without sending presence.
    pub async fn login(&self, name: &str, password: &str) -> Result<DirectClient> {
        let mut client = self.connect().await?;
        client.authenticate(name, password).await?;
        client.bind("test").await?;
        Ok(client)
    }

    /// Logs in with SASL ANONYMOUS and binds a resource, without sending presence.
    pub async fn guest(&self) -> Result<DirectClient> {
        let mut client = self.connect().await?;
        client.sasl("ANONYMOUS", "=").await?;
        client.bind("test").await?;
        Ok(client)
    }
}

/// A client's stream. Dropping it closes the connection without ending the stream.
pub struct DirectClient {
    transport: Transport,
    domain: String,
    /// The received elements that no call has taken.
    inbox: VecDeque<Element>,
    features: Element,
    jid: String,
    ended: bool,
    received_stanzas: u32,
    next_id: u64,
}

impl DirectClient {
    /// Opens a stream on `socket`, and waits for the stream features.
    pub async fn open(socket: Box<dyn Socket>, domain: &str) -> Result<Self> {
        Self::over(Transport::Stream(socket, Box::default()), domain).await
    }

    /// Like [`Self::open`], as a browser connects.
    pub async fn open_websocket(socket: WebSocketStream<TcpStream>, domain: &str) -> Result<Self> {
        Self::over(Transport::WebSocket(Box::new(socket)), domain).await
    }

    async fn over(transport: Transport, domain: &str) -> Result<Self> {
        let mut client = Self {
            transport,
            domain: domain.to_owned(),
            inbox: VecDeque::new(),
            features: Element::bare("features", ns::STREAM),
            jid: String::new(),
            ended: false,
            received_stanzas: 0,
            next_id: 0,
        };
        client.restart().await?;
        Ok(client)
    }

    async fn restart(&mut self) -> Result<()> {
        self.transport.open(&self.domain).await?;
        self.features = self.expect("the stream features", |element| element.is("features", ns::STREAM)).await?;
        Ok(())
    }

    /// The latest stream features.
    pub fn features(&self) -> &Element {
        &self.features
    }

    /// The bound full JID.
    pub fn jid(&self) -> &str {
        &self.jid
    }

    /// The bound JID without its resource.
    pub fn bare(&self) -> &str {
        self.jid.split('/').next().unwrap_or_default()
    }

    /// The connection, for a caller that reads the rest of the stream itself. Unread elements are lost.
    pub fn into_socket(self) -> Box<dyn Socket> {
        match self.transport {
            Transport::Stream(socket, _) => socket,
            Transport::WebSocket(_) => panic!("a WebSocket has no plain stream"),
        }
    }

    /// Authenticates with SASL PLAIN. The error of a failed attempt contains the `<failure/>`.
    pub async fn authenticate(&mut self, name: &str, password: &str) -> Result<()> {
        self.sasl("PLAIN", &BASE64.encode(format!("\0{name}\0{password}").as_bytes())).await
    }

    async fn sasl(&mut self, mechanism: &str, data: &str) -> Result<()> {
        self.send(&format!("<auth xmlns='{}' mechanism='{mechanism}'>{data}</auth>", ns::SASL)).await?;
        let result = self.expect("the result of SASL", |element| element.has_ns(ns::SASL)).await?;
        ensure!(result.name() == "success", "the login failed: {}", String::from(&result));
        self.restart().await
    }

    /// Binds a resource, which a node derives from `resource`. If that is empty, the server chooses one.
    pub async fn bind(&mut self, resource: &str) -> Result<()> {
        let resource = if resource.is_empty() { String::new() } else { format!("<resource>{resource}</resource>") };
        let request = format!("<bind xmlns='{}'>{resource}</bind>", ns::BIND);
        let response = self.iq("set", None, &request).await?;
        let jid = response.get_child("bind", ns::BIND).and_then(|bind| bind.get_child("jid", ns::BIND));
        self.jid = jid.with_context(|| format!("cannot bind: {}", String::from(&response)))?.text();
        Ok(())
    }

    /// Enables stream management (XEP-0198), and returns the id for resumption.
    pub async fn enable_resumption(&mut self) -> Result<String> {
        self.send(&format!("<enable xmlns='{}' resume='true'/>", ns::SM)).await?;
        let enabled = self.expect("<enabled/>", |element| element.has_ns(ns::SM)).await?;
        Ok(enabled.attr("id").with_context(|| format!("not resumable: {}", String::from(&enabled)))?.to_owned())
    }

    /// The number of stanzas received since stream management was enabled.
    pub fn received_stanzas(&self) -> u32 {
        self.received_stanzas
    }

    /// Asks to resume a session in place of binding, and returns the `<resumed/>` or `<failed/>`.
    pub async fn resume(&mut self, id: &str, received_stanzas: u32) -> Result<Element> {
        self.received_stanzas = received_stanzas;
        self.send(&format!("<resume xmlns='{}' previd='{id}' h='{received_stanzas}'/>", ns::SM)).await?;
        self.expect("the result of the resumption", |element| element.has_ns(ns::SM)).await
    }

    /// Writes raw XML.
    pub async fn send(&mut self, xml: &str) -> Result<()> {
        self.transport.send(xml).await
    }

    /// Reads once. Returns false if nothing arrives before `until`, or if the stream has ended. Cancel-safe.
    async fn read(&mut self, until: Instant) -> Result<bool> {
        if self.ended {
            return Ok(false);
        }
        let Ok(items) = timeout_at(until, self.transport.read()).await else { return Ok(false) };
        for item in items? {
            match item {
                Incoming::Header(_) => {}
                Incoming::End => self.ended = true,
                Incoming::Stanza(element) => {
                    if element.is("enabled", ns::SM) {
                        self.received_stanzas = 0;
                    }
                    self.received_stanzas += u32::from(element.has_ns(ns::JABBER_CLIENT));
                    self.inbox.push_back(element);
                }
            }
        }
        Ok(true)
    }

    /// Returns the next element, or `None` if the stream has ended. Fails if nothing arrives in `time`. Cancel-safe.
    pub async fn recv(&mut self, time: Duration) -> Result<Option<Element>> {
        let until = Instant::now() + time;
        while self.inbox.is_empty() && self.read(until).await? {}
        ensure!(self.ended || !self.inbox.is_empty(), "{}: nothing arrived within {time:?}", self.jid);
        Ok(self.inbox.pop_front())
    }

    /// Reads for `time`, or until the stream ends, then removes and returns all elements.
    pub async fn collect(&mut self, time: Duration) -> Result<Vec<Element>> {
        let until = Instant::now() + time;
        while self.read(until).await? {}
        Ok(self.inbox.drain(..).collect())
    }

    /// Returns the first element that satisfies `wanted`, and leaves the others in the inbox.
    pub async fn expect(&mut self, description: &str, wanted: impl Fn(&Element) -> bool) -> Result<Element> {
        self.expect_within(TIMEOUT, description, wanted).await
    }

    /// Like [`Self::expect`], for an element that crosses a slow link.
    pub async fn expect_within(
        &mut self,
        time: Duration,
        description: &str,
        wanted: impl Fn(&Element) -> bool,
    ) -> Result<Element> {
        let until = Instant::now() + time;
        let mut checked = 0;
        loop {
            let position = self.inbox.range(checked..).position(&wanted);
            if let Some(found) = position.and_then(|index| self.inbox.remove(checked + index)) {
                return Ok(found);
            }
            checked = self.inbox.len();
            if !self.read(until).await? {
                let cause = if self.ended { "the stream ended" } else { "timed out" };
                let last: Vec<_> = self.inbox.iter().rev().take(10).map(String::from).collect();
                bail!("{}: {cause} before {description}; newest first: {:.4000}", self.jid, last.join("\n"));
            }
        }
    }

    /// Discards elements until the XML of one contains `text`, and returns that XML. Panics if none arrives.
    pub async fn skip_to(&mut self, text: &str) -> String {
        let mut skipped = Vec::new();
        loop {
            match self.recv(TIMEOUT).await.map(|element| element.as_ref().map(String::from)) {
                Ok(Some(xml)) if xml.contains(text) => return xml,
                Ok(Some(xml)) => skipped.push(xml),
                end => panic!("expected {text:?}, but got {end:?} after {skipped:#?}"),
            }
        }
    }

    /// Like [`Self::iq`], and returns the response as XML. Panics if none arrives.
    pub async fn ask(&mut self, type_: &str, to: Option<&str>, payload: &str) -> String {
        String::from(&self.iq(type_, to, payload).await.unwrap_or_else(|error| panic!("{error:#}")))
    }

    /// Waits for a message with this body.
    pub async fn expect_body(&mut self, body: &str) -> Result<Element> {
        self.expect(&format!("the message {body:?}"), |stanza| body_of(stanza).as_deref() == Some(body)).await
    }

    /// Waits for a stream error, and returns its condition.
    pub async fn expect_stream_error(&mut self) -> Result<String> {
        let error = self.expect("a stream error", |element| element.is("error", ns::STREAM)).await?;
        Ok(error.children().next().context("a stream error without a condition")?.name().to_owned())
    }

    /// Whether the node has ended the stream or closed the connection, as far as the client has read.
    pub fn is_ended(&self) -> bool {
        self.ended
    }

    /// Sends an IQ of type `get` or `set`, and returns the result or error.
    pub async fn iq(&mut self, type_: &str, to: Option<&str>, payload: &str) -> Result<Element> {
        self.next_id += 1;
        let (id, to) = (format!("iq-{}", self.next_id), to.map_or_default(|to| format!(" to='{to}'")));
        self.send(&format!("<iq type='{type_}' id='{id}'{to}>{payload}</iq>")).await?;
        self.expect(&format!("the response to {payload:.200}"), |stanza| {
            stanza.attr("id") == Some(&id) && matches!(stanza.attr("type"), Some("result" | "error"))
        })
        .await
    }

    /// Sends initial presence and waits for its echo. The client then receives messages to its bare JID.
    pub async fn send_initial_presence(&mut self) -> Result<()> {
        self.send("<presence id='initial'/>").await?;
        self.expect("the echo of the presence", |stanza| stanza.attr("id") == Some("initial")).await.map(drop)
    }

    /// Joins a room without history, and returns the self-presence. Fails if the room refuses.
    pub async fn join(&mut self, room: &str, nick: &str) -> Result<Element> {
        let x = format!("<x xmlns='{}'><history maxstanzas='0'/></x>", ns::MUC);
        self.send(&format!("<presence to='{room}/{nick}'>{x}</presence>")).await?;
        let is_response = |stanza: &Element| {
            let mut statuses = stanza.get_child("x", ns::MUC_USER).into_iter().flat_map(Element::children);
            stanza.name() == "presence"
                && stanza.attr("from").is_some_and(|from| from.starts_with(room))
                && (error_of(stanza).is_some() || statuses.any(|status| status.attr("code") == Some("110")))
        };
        let presence = self.expect(&format!("the self-presence in {room}"), is_response).await?;
        error_of(&presence).map_or(Ok(presence), |error| Err(anyhow!("{} may not join {room}: {error:?}", self.jid)))
    }

    /// Sends a groupchat message. `body` is not escaped.
    pub async fn send_groupchat(&mut self, room: &str, body: &str) -> Result<()> {
        self.send(&format!("<message to='{room}' type='groupchat'><body>{body}</body></message>")).await
    }

    /// Ends the stream, and waits for the node to end its own.
    pub async fn close(mut self) -> Result<()> {
        self.transport.close().await?;
        self.collect(TIMEOUT).await?;
        ensure!(self.ended, "{}: the node has not ended its stream", self.jid);
        Ok(())
    }
}
