//! Runs one outgoing S2S stream, and verifies dialback keys with other servers.

use std::io;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use tokio::io::{AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep, timeout};
use warren_stream::CloseReason;
use warren_stream::incoming::Verdict;
use warren_stream::outgoing::{Event, Outgoing, Purpose};
use warren_tls::BoxedIo;
use warren_xmpp::Limits;
use warren_xmpp::error::drop_oversized;

use super::accept::await_shutdown_with_grace;
use super::failures::Failure;
use super::handshake::{Internet, Opened, open};
use super::outgoing::{Buffer, MIN_STANZA_LIMIT_BYTES};
use super::{Shared, StreamEvent, preferred};

/// The time allowed for writing one buffer on an ordinary link. A constrained link relies on the TCP user timeout, which
/// does not expire while bytes move.
const WRITE_TIMEOUT: Duration = Duration::from_mins(1);
/// A stream is closed after this long without a write.
const IDLE_TIMEOUT: Duration = Duration::from_mins(15);
/// The time allowed for writing the final bytes of a stream.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(2);

/// Opens a stream to `domain` and writes the event loop's buffers to it until either side closes it. Stanzas larger
/// than `max_stanza_bytes` are dropped. If the handshake yields a compact link, that link gets its output separately.
pub(super) async fn run(
    shared: Arc<Shared>,
    domain: Box<str>,
    mut buffers: mpsc::Receiver<Buffer>,
    max_stanza_bytes: usize,
) {
    let (network, is_committed) = (Internet(&shared.resolver), AtomicBool::new(false));
    // No buffer arrives before the stream is online, so the channel yields only when the event loop drops it.
    let abandoned = async {
        buffers.recv().await;
        if is_committed.load(Ordering::Relaxed) {
            std::future::pending::<()>().await;
        }
    };
    let opened = tokio::select! {
        opened = Box::pin(open(&shared, &network, &domain, Purpose::Stanzas, &is_committed)) => opened,
        () = abandoned => return,
    };
    let event = match opened {
        Ok(Opened::Compact(established)) => return preferred::serve(shared.clone(), &domain, established).await,
        Ok(Opened::Verified(_)) => unreachable!("only Purpose::Verify yields a verdict"),
        Ok(Opened::Xml(io, stream)) => {
            drop(shared.events.send(StreamEvent::Online(domain.clone())));
            let max_stanza_bytes = stream
                .max_bytes()
                .map_or(max_stanza_bytes, |bytes| max_stanza_bytes.min(bytes.max(MIN_STANZA_LIMIT_BYTES)));
            if max_stanza_bytes < Limits::MAX_OUTGOING_BYTES {
                tracing::info!(domain, bytes = max_stanza_bytes, "dropping stanzas above this size for this server");
            }
            let reason = tokio::select! {
                reason = write_buffers(&shared, &domain, io, *stream, buffers, max_stanza_bytes) => reason,
                () = await_shutdown_with_grace(&shared.shutdown, WRITE_TIMEOUT) => CloseReason::Lost,
            };
            tracing::debug!(domain, %reason, "outgoing S2S stream closed");
            StreamEvent::Closed(domain, reason)
        }
        Err(error) => StreamEvent::ConnectFailed(domain, Failure::new(&error, crate::clock::boot())),
    };
    drop(shared.events.send(event));
}

/// Writes buffers until the stream closes, and returns the reason.
async fn write_buffers(
    shared: &Shared,
    domain: &str,
    io: BoxedIo,
    mut stream: Outgoing,
    mut buffers: mpsc::Receiver<Buffer>,
    max_stanza_bytes: usize,
) -> CloseReason {
    let (mut reader, mut writer) = tokio::io::split(io);
    let mut read = vec![0; 4 << 10];
    let write_timeout = if shared.peers.tuning(domain).constrained.is_some() { Duration::MAX } else { WRITE_TIMEOUT };
    let mut idle = pin!(sleep(IDLE_TIMEOUT));
    loop {
        tokio::select! {
            buffer = buffers.recv() => match buffer {
                Some((mut buffer, write)) => {
                    if buffer.len() > max_stanza_bytes {
                        buffer = drop_oversized(&buffer, max_stanza_bytes);
                    }
                    stream.send(&mut buffer, write);
                    let Ok(Ok(())) = timeout(write_timeout, send(&mut writer, &buffer)).await else { return CloseReason::Lost };
                    if shared.notify_on_write.swap(false, Ordering::SeqCst) {
                        drop(shared.events.send(StreamEvent::Written));
                    }
                    idle.as_mut().reset(Instant::now() + IDLE_TIMEOUT);
                }
                None => stream.close(),
            },
            received = reader.read(&mut read) => match received {
                Ok(0) | Err(_) => stream.eof(),
                Ok(n) => stream.feed(&read[..n]),
            },
            () = &mut idle => stream.close(),
        }
        while let Some(event) = stream.poll() {
            match event {
                Event::Send(bytes) => {
                    let limit = if stream.is_closed() { CLOSE_TIMEOUT } else { write_timeout };
                    if !matches!(timeout(limit, send(&mut writer, &bytes)).await, Ok(Ok(()))) && !stream.is_closed() {
                        return CloseReason::Lost;
                    }
                }
                Event::Acknowledged(write) => drop(shared.events.send(StreamEvent::Acknowledged(domain.into(), write))),
                Event::Closed(reason) => {
                    drop(timeout(CLOSE_TIMEOUT, writer.shutdown()).await);
                    return reason;
                }
                Event::StartTls | Event::Online | Event::Verified(_) => {}
            }
        }
    }
}

/// Writes and flushes. Without the flush, the TLS layer would keep any bytes that did not fit into the socket until the
/// next write.
pub(super) async fn send(io: &mut (impl AsyncWrite + Unpin), bytes: &[u8]) -> io::Result<()> {
    io.write_all(bytes).await?;
    io.flush().await
}

/// Asks the authoritative server of `domain` whether it issued a dialback key for an incoming stream (XEP-0220).
pub(super) async fn verify(shared: &Shared, domain: &str, stream: String, key: String) -> Verdict {
    let purpose = Purpose::Verify { stream, key };
    match Box::pin(open(shared, &Internet(&shared.resolver), domain, purpose, &AtomicBool::default())).await {
        Ok(Opened::Verified(true)) => Verdict::Valid,
        Ok(_) => Verdict::Invalid,
        Err(error) => {
            tracing::info!(domain, "cannot verify the dialback key of an incoming stream: {error:#}");
            Verdict::Unreachable
        }
    }
}
