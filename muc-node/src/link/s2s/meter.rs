//! Observes the bytes of one connection.

use std::io;
use std::os::fd::{AsFd, OwnedFd};
use std::pin::Pin;
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use socket2::SockRef;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;
use tokio::time::{Instant, sleep_until};
use warren_tls::BoxedIo;

use super::lock;
use super::traffic::{Totals, Traffic};
use super::unsent::ShortQueue;

/// The IPv4 and TCP headers, with timestamps.
const HEADER_BYTES: u64 = 52;
const IPV6_EXTRA_BYTES: u64 = 20;
const DEFAULT_SEGMENT_BYTES: u64 = 1448;

/// Observes one connection below its TLS layer, where bytes arrive long before their record is complete.
#[derive(Clone, Debug)]
pub(super) struct Meter(Arc<Mutex<MeterState>>);

#[derive(Debug)]
struct MeterState {
    last_arrival: Instant,
    has_received: bool,
    /// The connection's own counters, until its peer is known.
    traffic: Traffic,
    is_attributed: bool,
    /// A handle for changing the TCP options. It keeps the connection open.
    socket: Option<OwnedFd>,
    segment_bytes: u64,
    header_bytes: u64,
}

impl MeterState {
    /// Estimates the IP bytes of one read or write. TCP acknowledges every second segment.
    fn ip_bytes(&self, payload: u64) -> u64 {
        let segments = payload.div_ceil(self.segment_bytes);
        payload + (segments + segments.div_ceil(2)) * self.header_bytes
    }
}

impl Meter {
    /// Returns the observed connection and its meter.
    pub fn wrap(io: BoxedIo) -> (BoxedIo, Self) {
        let state = MeterState {
            last_arrival: Instant::now(),
            has_received: false,
            traffic: Traffic::default(),
            is_attributed: false,
            socket: None,
            segment_bytes: DEFAULT_SEGMENT_BYTES,
            header_bytes: HEADER_BYTES,
        };
        let meter = Self(Arc::new(Mutex::new(state)));
        (Box::pin(Metered { io, meter: meter.clone(), is_blocked: false }), meter)
    }

    /// Like [`Self::wrap`]. On a constrained link, [`Self::take_socket`] returns a second descriptor of the socket.
    pub fn wrap_socket(socket: TcpStream, is_constrained: bool) -> io::Result<(BoxedIo, Self)> {
        let handle = is_constrained.then(|| socket.as_fd().try_clone_to_owned()).transpose()?;
        let segment_bytes = SockRef::from(&socket).tcp_mss()?;
        let is_ipv6 = socket.local_addr()?.ip().to_canonical().is_ipv6();
        let (io, meter) = Self::wrap(if is_constrained { Box::pin(ShortQueue(socket)) } else { Box::pin(socket) });
        let mut state = lock(&meter.0);
        state.socket = handle;
        state.segment_bytes = segment_bytes.max(1).into();
        state.header_bytes += if is_ipv6 { IPV6_EXTRA_BYTES } else { 0 };
        drop(state);
        Ok((io, meter))
    }

    pub fn take_socket(&self) -> Option<OwnedFd> {
        lock(&self.0).socket.take()
    }

    /// Adds the connection's past and future bytes to `traffic`. Only the first call has an effect.
    pub fn attribute_to(&self, traffic: Traffic) {
        let mut state = lock(&self.0);
        if !std::mem::replace(&mut state.is_attributed, true) {
            traffic.add(state.traffic.totals(), false);
            state.traffic = traffic;
        }
    }

    pub fn last_arrival(&self) -> Instant {
        lock(&self.0).last_arrival
    }

    pub fn has_received(&self) -> bool {
        lock(&self.0).has_received
    }

    /// Completes when no byte has arrived for `limit`, counted from this call at the earliest.
    pub async fn silence(&self, limit: Duration) {
        let mut since = Instant::now();
        loop {
            sleep_until(since + limit).await;
            match self.last_arrival() {
                arrival if arrival > since => since = arrival,
                _ => return,
            }
        }
    }

    /// Runs `step`, unless no byte arrives for `limit`.
    pub async fn unless_silent<T>(&self, limit: Duration, step: impl Future<Output = T>) -> anyhow::Result<T> {
        tokio::select! {
            result = step => Ok(result),
            () = self.silence(limit) => anyhow::bail!("nothing arrived for {} s during the handshake", limit.as_secs()),
        }
    }
}

struct Metered {
    io: BoxedIo,
    meter: Meter,
    /// The socket refused the last write.
    is_blocked: bool,
}

impl Metered {
    fn count_write(&mut self, result: Poll<io::Result<usize>>) -> Poll<io::Result<usize>> {
        // A write proves progress only if it had to wait, because a socket accepts some bytes even during an outage.
        let was_blocked = std::mem::replace(&mut self.is_blocked, result.is_pending());
        if let Poll::Ready(Ok(bytes)) = result {
            let state = lock(&self.meter.0);
            let sent = bytes as u64;
            state.traffic.add(Totals { sent, received: 0, ip_bytes: state.ip_bytes(sent) }, was_blocked);
        }
        result
    }
}

impl AsyncRead for Metered {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let before = buf.filled().len();
        ready!(self.io.as_mut().poll_read(cx, buf))?;
        if let received @ 1.. = (buf.filled().len() - before) as u64 {
            let mut state = lock(&self.meter.0);
            state.last_arrival = Instant::now();
            state.has_received = true;
            state.traffic.add(Totals { sent: 0, received, ip_bytes: state.ip_bytes(received) }, true);
        }
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for Metered {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        let result = self.io.as_mut().poll_write(cx, buf);
        self.count_write(result)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bufs: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let result = self.io.as_mut().poll_write_vectored(cx, bufs);
        self.count_write(result)
    }

    fn is_write_vectored(&self) -> bool {
        self.io.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.io.as_mut().poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.io.as_mut().poll_shutdown(cx)
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::time::sleep;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_step_times_out_only_after_its_bytes_stop_arriving() {
        let (local, mut remote) = tokio::io::duplex(64);
        let (mut io, meter) = Meter::wrap(Box::pin(local));
        let (limit, start) = (Duration::from_secs(10), Instant::now());
        let trickle = async {
            for _ in 0..20 {
                sleep(Duration::from_secs(9)).await;
                remote.write_all(b"x").await.unwrap();
            }
        };
        let mut record = [0; 21];
        let (result, ()) = tokio::join!(meter.unless_silent(limit, io.read_exact(&mut record)), trickle);
        assert!(result.is_err());
        assert_eq!(start.elapsed().as_secs(), 20 * 9 + 10);

        let traffic = Traffic::default();
        meter.attribute_to(traffic.clone());
        io.write_all(b"abc").await.unwrap();
        assert_eq!(traffic.totals(), Totals { sent: 3, received: 20, ip_bytes: 23 + 21 * 2 * HEADER_BYTES });
        assert!(!traffic.take_report(false).moved, "a write that did not wait proves nothing");
    }
}
