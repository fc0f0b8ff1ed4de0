//! A mock XMPP server to which the benchmarked nodes connect, as a component or over S2S. It performs the handshake,
//! responds to pings and counts stanzas.

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::{self, Receiver, Sender};
use std::thread;

use anyhow::{Result, ensure};
use data_encoding::HEXLOWER;
use rustls::crypto::aws_lc_rs::default_provider;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, pem::PemObject};
use rustls::{ClientConfig, ClientConnection, RootCertStore, ServerConfig, ServerConnection, StreamOwned};
use sha1::{Digest, Sha1};
use warren_testkit::peers::Ca;

use crate::time;

/// The domain of the mock server.
pub const HOME_DOMAIN: &str = "wonderland.lit";

/// The mock server's end of its connection to the nodes: one component connection, or a set of S2S streams.
pub struct Link {
    /// The queue of the writer thread. Having a single writer keeps the benchmark's stanzas from interleaving with ping
    /// responses. It also keeps a blocked write from stalling the reader thread.
    pub write: Sender<Vec<u8>>,
    /// Counts of the stanzas that the nodes have sent to the mock server.
    pub received: Counters,
}

/// Counts of received stanzas, shared with the reader threads.
#[derive(Clone, Default)]
pub struct Counters {
    /// Messages with a body.
    pub messages: Arc<AtomicU64>,
    /// Messages with an empty subject. A room sends one as the last stanza of each join, so this counts completed
    /// joins.
    pub subjects: Arc<AtomicU64>,
}

impl Link {
    /// Performs the component handshake on an accepted connection. `on_text` is called with each chunk of received
    /// text, which always ends at the end of a tag.
    pub fn component(
        mut socket: TcpStream,
        domain: &str,
        secret: &str,
        on_text: impl FnMut(&str) + Send + 'static,
    ) -> Result<Self> {
        socket.set_nodelay(true)?;
        read_until(&mut socket, "jabber:component:accept")?;
        let header = format!(
            "<stream:stream xmlns='jabber:component:accept' xmlns:stream='http://etherx.jabber.org/streams' \
             from='{domain}' id='1'>"
        );
        socket.write_all(header.as_bytes())?;
        let handshake = read_until(&mut socket, "</handshake>")?;
        ensure!(
            handshake.contains(&HEXLOWER.encode(&Sha1::digest(format!("1{secret}")))),
            "the node's handshake is wrong"
        );
        socket.write_all(b"<handshake/>")?;
        let (write, queue) = mpsc::channel();
        let (read, replies, received) = (socket.try_clone()?, write.clone(), Counters::default());
        let counters = received.clone();
        thread::spawn(move || write_loop(socket, &queue));
        thread::spawn(move || read_loop(read, &counters, &replies, on_text));
        Ok(Self { write, received })
    }

    /// Sets up S2S streams in both directions. The mock server opens one stream to the node at `to`, and sends the
    /// stanzas for all rooms over it. `listener` accepts the streams that the nodes open.
    pub fn s2s(
        listener: TcpListener,
        to: SocketAddr,
        domain: &str,
        tls: &Tls,
        on_text: impl FnMut(&str) + Clone + Send + 'static,
    ) -> Result<Self> {
        let (write, queue) = mpsc::channel();
        let (replies, received) = (write.clone(), Counters::default());
        let (server, counters) = (tls.clone(), received.clone());
        thread::spawn(move || {
            while let Ok((socket, _)) = listener.accept() {
                let (server, counters, replies, on_text) =
                    (server.clone(), counters.clone(), replies.clone(), on_text.clone());
                thread::spawn(move || {
                    // After a failed handshake no stanzas arrive, so the benchmark times out.
                    if let Ok(stream) = accept_stream(socket, &server) {
                        read_loop(stream, &counters, &replies, on_text);
                    }
                });
            }
        });
        let mut stream = tls.connect(TcpStream::connect(to)?, domain)?;
        let header = stream_header(&tls.domain, domain);
        stream.write_all(header.as_bytes())?;
        ensure!(
            read_until(&mut stream, "</stream:features>")?.contains("EXTERNAL"),
            "the node does not trust the server's certificate"
        );
        stream.write_all(b"<auth xmlns='urn:ietf:params:xml:ns:xmpp-sasl' mechanism='EXTERNAL'>=</auth>")?;
        read_until(&mut stream, "<success")?;
        stream.write_all(header.as_bytes())?;
        read_until(&mut stream, "</stream:features>")?;
        thread::spawn(move || write_loop(stream, &queue));
        Ok(Self { write, received })
    }
}

/// Writes the queued bytes until the connection fails. The benchmark detects that failure by a timeout.
fn write_loop(mut socket: impl Write, queue: &Receiver<Vec<u8>>) {
    while queue.recv().is_ok_and(|bytes| socket.write_all(&bytes).and_then(|()| socket.flush()).is_ok()) {}
}

fn stream_header(from: &str, to: &str) -> String {
    format!(
        "<stream:stream xmlns='jabber:server' xmlns:stream='http://etherx.jabber.org/streams' from='{from}' to='{to}' \
         id='1' version='1.0'>"
    )
}

/// Accepts a node's S2S stream without verifying its identity.
fn accept_stream(socket: TcpStream, tls: &Tls) -> Result<StreamOwned<ServerConnection, TcpStream>> {
    socket.set_nodelay(true)?;
    let mut stream = StreamOwned::new(ServerConnection::new(tls.server.clone())?, socket);
    let external = "<mechanisms xmlns='urn:ietf:params:xml:ns:xmpp-sasl'><mechanism>EXTERNAL</mechanism></mechanisms>";
    let header = stream_header(&tls.domain, "");
    read_until(&mut stream, "<stream:stream")?;
    stream.write_all(format!("{header}<stream:features>{external}</stream:features>").as_bytes())?;
    read_until(&mut stream, "<auth")?;
    stream.write_all(b"<success xmlns='urn:ietf:params:xml:ns:xmpp-sasl'/>")?;
    read_until(&mut stream, "<stream:stream")?;
    stream.write_all(format!("{header}<stream:features/>").as_bytes())?;
    Ok(stream)
}

/// The mock server's domain, and its TLS configurations for inbound and outbound connections.
#[derive(Clone)]
pub struct Tls {
    domain: String,
    server: Arc<ServerConfig>,
    client: Arc<ClientConfig>,
}

impl Tls {
    /// Creates both configurations with a certificate that `ca` issues for `name`.
    pub fn new(ca: &Ca, name: &str) -> Result<Self> {
        let pem = ca.issue(&[name])?;
        let chain = vec![CertificateDer::from_pem_file(pem.with_extension("crt"))?];
        let key = PrivateKeyDer::from_pem_file(pem.with_extension("key"))?;
        let mut roots = RootCertStore::empty();
        roots.add(CertificateDer::from_pem_slice(ca.pem().as_bytes())?)?;
        let provider = Arc::new(default_provider());
        let mut server = ServerConfig::builder_with_provider(provider.clone())
            .with_safe_default_protocol_versions()?
            .with_no_client_auth()
            .with_single_cert(chain.clone(), key.clone_key())?;
        let mut client = ClientConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()?
            .with_root_certificates(roots)
            .with_client_auth_cert(chain, key)?;
        // The ALPN protocol for direct TLS (XEP-0368).
        server.alpn_protocols = vec![b"xmpp-server".to_vec()];
        client.alpn_protocols.clone_from(&server.alpn_protocols);
        Ok(Self { domain: name.to_owned(), server: Arc::new(server), client: Arc::new(client) })
    }

    fn connect(&self, socket: TcpStream, to: &str) -> Result<StreamOwned<ClientConnection, TcpStream>> {
        socket.set_nodelay(true)?;
        Ok(StreamOwned::new(ClientConnection::new(self.client.clone(), to.to_owned().try_into()?)?, socket))
    }
}

/// Counts incoming stanzas and responds to pings until the connection closes.
fn read_loop(mut socket: impl Read, counters: &Counters, replies: &Sender<Vec<u8>>, mut on_text: impl FnMut(&str)) {
    let mut buffer = vec![0; 256 << 10];
    let mut text = String::new();
    while let Ok(n @ 1..) = socket.read(&mut buffer) {
        text.push_str(&String::from_utf8_lossy(&buffer[..n]));
        let Some(end) = text.rfind('>') else { continue };
        let rest = text.split_off(end + 1);
        on_text(&text);
        let count = |pattern: &str| text.matches(pattern).count() as u64;
        counters.messages.fetch_add(count("</body>"), Ordering::Relaxed);
        counters.subjects.fetch_add(count("<subject/>"), Ordering::Relaxed);
        for ping in text.split("<iq ").skip(1) {
            let attr = |name: &str| {
                ping.split(&format!("{name}='")).nth(1).and_then(|rest| rest.split('\'').next()).unwrap_or_default()
            };
            let (from, to, id) = (attr("from"), attr("to"), attr("id"));
            let reply = if from == to {
                format!("<iq type='get' from='{to}' to='{from}' id='{id}'><ping xmlns='urn:xmpp:ping'/></iq>")
            } else {
                format!("<iq type='result' from='{to}' to='{from}' id='{id}'/>")
            };
            replies.send(reply.into_bytes()).ok();
        }
        text = rest;
    }
}

/// Reads until the text contains `pattern` and ends with a complete tag. This never reads too far, because during a
/// handshake the node waits for a response before it sends more.
fn read_until(socket: &mut impl Read, pattern: &str) -> Result<String> {
    let (mut received, mut buffer) = (String::new(), [0; 4096]);
    while !(received.contains(pattern) && received.ends_with('>')) {
        let n = socket.read(&mut buffer)?;
        ensure!(n > 0, "the node closed the connection before sending {pattern}: {received}");
        received.push_str(&String::from_utf8_lossy(&buffer[..n]));
    }
    Ok(received)
}

/// Returns the CPU nanoseconds for copying one stanza of typical size into a buffer and writing it to a loopback
/// socket. The buffer is written in chunks of 64 KiB, with TLS if `tls` is given.
///
/// The reader is the same as in the node benchmarks, because the CPU time that the kernel charges to the writer depends
/// on the reader's speed.
pub fn loopback_nanos(tls: Option<&Tls>) -> Result<f64> {
    const STANZA_BYTES: usize = 560;
    const STANZAS: u32 = 400_000;
    let listener = TcpListener::bind("127.0.0.1:0")?;
    let socket = TcpStream::connect(listener.local_addr()?)?;
    let (peer, _) = listener.accept()?;
    let (mut socket, peer): (Box<dyn Write>, Box<dyn Read + Send>) = match tls {
        Some(tls) => {
            let peer = StreamOwned::new(ServerConnection::new(tls.server.clone())?, peer);
            (Box::new(tls.connect(socket, HOME_DOMAIN)?), Box::new(peer))
        }
        None => (Box::new(socket), Box::new(peer)),
    };
    let reader = thread::spawn(move || read_loop(peer, &Counters::default(), &mpsc::channel().0, |_| {}));
    let mut stanza = b"<message><body>".to_vec();
    stanza.resize(STANZA_BYTES - b"</body></message>".len(), b'x');
    stanza.extend_from_slice(b"</body></message>");
    socket.write_all(&stanza)?;
    let mut buffer = Vec::with_capacity(65 << 10);
    let start = time::thread_cpu();
    for _ in 0..STANZAS {
        buffer.extend_from_slice(&stanza);
        if buffer.len() >= 64 << 10 {
            socket.write_all(&buffer)?;
            buffer.clear();
        }
    }
    let spent = time::thread_cpu().saturating_sub(start);
    drop(socket);
    reader.join().ok();
    Ok(spent.as_secs_f64() * 1e9 / f64::from(STANZAS))
}
