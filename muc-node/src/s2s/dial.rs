//! Our streams to other servers.

use std::io;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use rustix::net::sockopt::set_tcp_user_timeout;
use tokio::io::{AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep, timeout};
use warren_stream::CloseReason;
use warren_stream::incoming::Verdict;
use warren_stream::outgoing::{Event, Outgoing, Purpose};
use warren_tls::Boxed;
use warren_xmpp::Limits;
use warren_xmpp::error::drop_oversized;

use super::handshake::{Internet, Opened, open};
use super::outgoing::{Buffer, SMALLEST_LIMIT};
use super::{Shared, StreamEvent};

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
    let news = match open(&shared, &Internet(&shared.resolver), &domain, Purpose::Stanzas).await {
        Ok(Opened { io, stream, .. }) => {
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
                        buffer = drop_oversized(&buffer, largest);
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
    match open(shared, &Internet(&shared.resolver), domain, Purpose::Verify { stream, key }).await {
        Ok(Opened { key_is_valid: true, .. }) => Verdict::Valid,
        Ok(_) => Verdict::Invalid,
        Err(error) => {
            tracing::info!(domain, "a server that opened a stream to us cannot be asked back: {error:#}");
            Verdict::Unreachable
        }
    }
}

/// What every connection to another server gets: small things are sent at once, and a host that vanishes is noticed.
pub(super) fn prepare(socket: &TcpStream) -> io::Result<()> {
    crate::link::send_at_once(socket)?;
    set_tcp_user_timeout(socket, u32::try_from(SILENT.as_millis()).unwrap_or(u32::MAX))?;
    rustix::net::sockopt::set_socket_keepalive(socket, true)?;
    rustix::net::sockopt::set_tcp_keepidle(socket, SILENT)?;
    Ok(rustix::net::sockopt::set_tcp_keepintvl(socket, SILENT / 3)?)
}
