//! Counts the bytes on the connections to each peer, and holds the measurements of the link to that peer.

use std::collections::BTreeMap;
use std::io;
use std::pin::Pin;
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::{Instant, sleep_until};
use warren_admin::Authentication;
use warren_node::LinkReport;
use warren_room::Site;
use warren_tls::BoxedIo;

use super::lock;

/// The [`Traffic`] of each peer.
#[derive(Clone, Debug, Default)]
pub(super) struct TrafficTable(Arc<Mutex<BTreeMap<Box<str>, Traffic>>>);

impl TrafficTable {
    /// Adds the peers of `site`, and forgets all other domains.
    pub fn set_peers(&self, site: &Site) {
        let mut table = lock(&self.0);
        table.retain(|domain, _| site.peers.contains_key(domain));
        for domain in site.peers.keys() {
            table.entry(domain.clone()).or_default();
        }
    }

    /// Records how a domain has authenticated, if it is a peer.
    pub fn set_authentication(&self, domain: &str, method: Option<Authentication>) {
        if let Some(traffic) = self.get(domain) {
            lock(&traffic.0).authentication = method;
        }
    }

    /// `None` if the domain is not a peer.
    pub fn get(&self, domain: &str) -> Option<Traffic> {
        lock(&self.0).get(domain).cloned()
    }
}

/// The traffic with one peer. The connections update it, and the event loop polls it.
#[derive(Clone, Debug, Default)]
pub(super) struct Traffic(Arc<Mutex<TrafficState>>);

#[derive(Debug, Default)]
struct TrafficState {
    totals: Totals,
    authentication: Option<Authentication>,
    estimate: Estimate,
    /// Bytes have crossed one of the peer's connections since the last report.
    has_moved: bool,
    compact: CompactProgress,
}

/// TCP payload, including TLS handshakes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Totals {
    pub sent: u64,
    pub received: u64,
}

/// The measured properties of a link.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Estimate {
    pub round_trip: Option<Duration>,
    /// A lower bound, until the link has been saturated.
    pub bytes_per_second: Option<u64>,
}

/// The state of the stanzas on a compact link. The fields correspond to those of [`LinkReport`].
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct CompactProgress {
    pub pending_bytes: usize,
    pub receiving: bool,
    pub moved: bool,
}

impl Traffic {
    pub fn totals(&self) -> Totals {
        lock(&self.0).totals
    }

    pub fn authentication(&self) -> Option<Authentication> {
        lock(&self.0).authentication
    }

    pub fn estimate(&self) -> Estimate {
        lock(&self.0).estimate
    }

    pub fn set_estimate(&self, estimate: Estimate) {
        lock(&self.0).estimate = estimate;
    }

    pub fn record_compact(&self, progress: CompactProgress) {
        let compact = &mut lock(&self.0).compact;
        *compact = CompactProgress { moved: compact.moved || progress.moved, ..progress };
    }

    /// Returns the progress since the last call, of the compact link or else of the XML streams.
    pub fn take_report(&self, compact: bool) -> LinkReport {
        let mut state = lock(&self.0);
        let round_trip = state.estimate.round_trip.unwrap_or_default();
        let (progress, has_moved) = (state.compact, state.has_moved);
        (state.compact.moved, state.has_moved) = (false, false);
        if compact {
            let CompactProgress { pending_bytes, receiving, moved } = progress;
            LinkReport { compact, round_trip, pending_bytes, receiving, moved }
        } else {
            LinkReport { round_trip, moved: has_moved, ..LinkReport::default() }
        }
    }

    fn add(&self, bytes: Totals, has_moved: bool) {
        let mut state = lock(&self.0);
        state.totals.sent += bytes.sent;
        state.totals.received += bytes.received;
        state.has_moved |= has_moved;
    }
}

/// Observes one connection below its TLS layer, where bytes arrive long before their record is complete.
#[derive(Clone, Debug)]
pub(super) struct Meter(Arc<Mutex<MeterState>>);

#[derive(Debug)]
struct MeterState {
    last_arrival: Instant,
    /// The connection's own counters, until its peer is known.
    traffic: Traffic,
    is_attributed: bool,
}

impl Meter {
    /// Returns the observed connection and its meter.
    pub fn wrap(io: BoxedIo) -> (BoxedIo, Self) {
        let state = MeterState { last_arrival: Instant::now(), traffic: Traffic::default(), is_attributed: false };
        let meter = Self(Arc::new(Mutex::new(state)));
        (Box::pin(Metered { io, meter: meter.clone(), is_blocked: false }), meter)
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
            lock(&self.meter.0).traffic.add(Totals { sent: bytes as u64, received: 0 }, was_blocked);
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
            state.traffic.add(Totals { sent: 0, received }, true);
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
        assert_eq!(traffic.totals(), Totals { sent: 3, received: 20 });
        assert!(!traffic.take_report(false).moved, "a write that did not wait proves nothing");
    }
}
