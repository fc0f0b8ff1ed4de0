//! Our streams to other servers.

use std::io;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use anyhow::{Context, anyhow, bail};
use rustix::net::sockopt::set_tcp_user_timeout;
use tokio::io::{AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep, timeout};
use warren_model::{PeerStreams, Proof};
use warren_stream::CloseReason;
use warren_stream::incoming::Verdict;
use warren_stream::outgoing::{Event, Outgoing, Purpose};
use warren_tls::Boxed;
use warren_xmpp::{Limits, elements};

use super::accept::ended;
use super::outgoing::{Buffer, SMALLEST_LIMIT};
use super::resolve::Target;
use super::{Shared, StreamEvent};

/// How long a connect may take.
const CONNECT: Duration = Duration::from_secs(10);
/// How long it may take after that until the server takes stanzas; it may have to ask us back.
const HANDSHAKE: Duration = Duration::from_secs(30);
/// A server that has said nothing for so long is asked again to let us in.
const AGAIN: Duration = Duration::from_secs(2);
/// How long all servers of a domain may take together.
const ALL: Duration = Duration::from_mins(1);
/// What the other side does not acknowledge for so long ends the connection.
const SILENT: Duration = Duration::from_secs(30);
/// How long the other side may take to read one buffer.
const SLOW: Duration = Duration::from_mins(1);
/// A stream on which we write nothing for so long is ended.
const UNUSED: Duration = Duration::from_mins(15);
/// How long the other side has to read our last words.
const PARTING: Duration = Duration::from_secs(2);

/// Opens a stream to a domain and writes what the loop gives, until one of the two ends it. `largest`: longer stanzas are left
/// out.
pub(super) async fn run(shared: Arc<Shared>, domain: Box<str>, buffers: mpsc::Receiver<Buffer>, largest: usize) {
    let news = match open(&shared, &domain, Purpose::Stanzas).await {
        Ok((io, stream, _)) => {
            drop(shared.news.send(StreamEvent::Online(domain.clone())));
            let largest = stream.max_bytes().map_or(largest, |bytes| largest.min(bytes.max(SMALLEST_LIMIT)));
            if largest < Limits::LARGEST {
                tracing::info!(domain, bytes = largest, "longer stanzas are left out for this server");
            }
            let reason = write(&shared, &domain, io, stream, buffers, largest).await;
            tracing::debug!(domain, %reason, "a stream to another server has ended");
            StreamEvent::Ended(domain, reason)
        }
        Err(error) => StreamEvent::Failed(domain, format!("{error:#}")),
    };
    drop(shared.news.send(news));
}

/// Returns why the stream has ended.
async fn write(
    shared: &Shared,
    domain: &str,
    io: Boxed,
    mut stream: Outgoing,
    mut buffers: mpsc::Receiver<Buffer>,
    largest: usize,
) -> CloseReason {
    let (mut reader, mut writer) = tokio::io::split(io);
    let mut read = vec![0; 4 << 10];
    let mut unused = pin!(sleep(UNUSED));
    loop {
        tokio::select! {
            buffer = buffers.recv() => match buffer {
                Some((mut buffer, write)) => {
                    if buffer.len() > largest {
                        buffer = elements(&buffer).filter(|stanza| stanza.len() <= largest).collect::<Vec<_>>().concat();
                    }
                    stream.send(&mut buffer, write);
                    let Ok(Ok(())) = timeout(SLOW, send(&mut writer, &buffer)).await else { return CloseReason::Lost };
                    if shared.awaited.swap(false, Ordering::SeqCst) {
                        drop(shared.news.send(StreamEvent::Written));
                    }
                    unused.as_mut().reset(Instant::now() + UNUSED);
                }
                None => stream.close(),
            },
            got = reader.read(&mut read) => match got {
                Ok(0) | Err(_) => stream.eof(),
                Ok(n) => stream.feed(&read[..n]),
            },
            () = &mut unused => stream.close(),
        }
        while let Some(event) = stream.poll() {
            match event {
                Event::Send(bytes) => {
                    let limit = if stream.is_closed() { PARTING } else { SLOW };
                    if !matches!(timeout(limit, send(&mut writer, &bytes)).await, Ok(Ok(()))) && !stream.is_closed() {
                        return CloseReason::Lost;
                    }
                }
                Event::Acknowledged(write) => drop(shared.news.send(StreamEvent::Acknowledged(domain.into(), write))),
                Event::Closed(reason) => {
                    drop(timeout(PARTING, writer.shutdown()).await);
                    return reason;
                }
                Event::StartTls | Event::Online | Event::Verified(_) => {}
            }
        }
    }
}

/// TLS keeps what a full socket does not take until the next write, unless it is flushed.
pub(super) async fn send(io: &mut (impl AsyncWrite + Unpin), bytes: &[u8]) -> io::Result<()> {
    io.write_all(bytes).await?;
    io.flush().await
}

/// Asks a domain whether it has made a dialback key for a stream to us.
pub(super) async fn verify(shared: &Shared, domain: &str, stream: String, key: String) -> Verdict {
    match open(shared, domain, Purpose::Verify { stream, key }).await {
        Ok((_, _, true)) => Verdict::Valid,
        Ok((_, _, false)) => Verdict::Invalid,
        Err(error) => {
            tracing::info!(domain, "a server that opened a stream to us cannot be asked back: {error:#}");
            Verdict::Unreachable
        }
    }
}

/// A stream that is ready for its purpose; for a question, with its answer.
async fn open(shared: &Shared, domain: &str, purpose: Purpose) -> anyhow::Result<(Boxed, Outgoing, bool)> {
    if shared.policy.blocked.contains(domain) {
        bail!("spec.transport.s2s.blocked lists it");
    }
    tokio::select! {
        opened = timeout(ALL, try_all(shared, domain, purpose)) => {
            opened.context("none of its servers takes a stream in time")?
        }
        () = ended(&shared.ending, Duration::ZERO) => bail!("all streams are to end"),
    }
}

async fn try_all(shared: &Shared, domain: &str, purpose: Purpose) -> anyhow::Result<(Boxed, Outgoing, bool)> {
    let mut last = anyhow!("it has no server");
    let peer = shared.peers.get(domain);
    let targets = match &peer.endpoints[..] {
        [] => shared.resolver.targets(domain).await?,
        named => shared.resolver.endpoints(named).await?,
    };
    let mut policy = shared.policy.clone();
    policy.require_tls |= peer.require_tls;
    for target in targets {
        let stream = Outgoing::new(
            (&shared.domain, domain),
            purpose.clone(),
            policy.clone(),
            shared.secrets.borrow().clone(),
            shared.certificates.has_own(),
        );
        match connect(shared, (domain, &peer), target, stream).await {
            Ok(opened) => return Ok(opened),
            Err(error) => last = error.context(target.addr),
        }
    }
    Err(last)
}

async fn connect(
    shared: &Shared,
    to: (&str, &PeerStreams),
    target: Target,
    mut stream: Outgoing,
) -> anyhow::Result<(Boxed, Outgoing, bool)> {
    let socket = timeout(CONNECT, TcpStream::connect(target.addr)).await.context("the connect takes too long")??;
    prepare(&socket)?;
    let opening = async {
        let mut io: Boxed = Box::pin(socket);
        if target.direct_tls {
            io = secure(shared, to, io, true).await?;
            io.write_all(&stream.secured()).await?;
        } else {
            io.write_all(&stream.start()).await?;
        }
        let mut read = vec![0; 4 << 10];
        loop {
            while let Some(event) = stream.poll() {
                match event {
                    Event::Send(bytes) => io.write_all(&bytes).await?,
                    Event::StartTls => {
                        io = secure(shared, to, io, false).await?;
                        io.write_all(&stream.secured()).await?;
                    }
                    Event::Online => return Ok((io, stream, true)),
                    Event::Verified(valid) => return Ok((io, stream, valid)),
                    Event::Acknowledged(_) => {}
                    Event::Closed(reason) => bail!("{reason}"),
                }
            }
            match timeout(AGAIN, io.read(&mut read)).await {
                Ok(Ok(0)) => stream.eof(),
                Ok(n) => stream.feed(&read[..n?]),
                Err(_) => stream.prove(),
            }
        }
    };
    timeout(HANDSHAKE, opening).await.context("the server does not take the stream in time")?
}

/// TLS. Without dialback only a certificate tells who is there, so then it must be good.
async fn secure(shared: &Shared, to: (&str, &PeerStreams), io: Boxed, direct: bool) -> anyhow::Result<Boxed> {
    let (io, is_good) = shared.certificates.connect(to, io, direct).await.context("TLS")?;
    let (domain, peer) = to;
    if !is_good && peer.proof == Proof::Certificate {
        bail!("its certificate is not one that spec.auth of its FederationPeer takes");
    }
    if !is_good && !shared.policy.dialback {
        bail!("its certificate is not good for {domain}, and mechanisms does not list Dialback");
    }
    Ok(io)
}

/// What every connection to another server gets: small things are sent at once, and a host that vanishes is noticed.
pub(super) fn prepare(socket: &TcpStream) -> io::Result<()> {
    crate::link::send_at_once(socket)?;
    set_tcp_user_timeout(socket, u32::try_from(SILENT.as_millis()).unwrap_or(u32::MAX))?;
    rustix::net::sockopt::set_socket_keepalive(socket, true)?;
    rustix::net::sockopt::set_tcp_keepidle(socket, SILENT)?;
    Ok(rustix::net::sockopt::set_tcp_keepintvl(socket, SILENT / 3)?)
}
