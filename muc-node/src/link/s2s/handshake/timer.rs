//! The deadlines for negotiating an outgoing stream.

use std::time::Duration;

use anyhow::Context;
use tokio::time::{Instant, timeout_at};
use warren_tls::BoxedIo;

use crate::link::s2s::dial::send;
use crate::link::s2s::meter::Meter;
use crate::link::s2s::redial::Redial;
use crate::link::s2s::tuning::Tuning;

/// The fixed part of the time allowed for stream negotiation. The time for [`NEGOTIATION_ROUND_TRIPS`] is added to it.
const NEGOTIATION_TIMEOUT: Duration = Duration::from_secs(30);
/// The round trips that stream negotiation needs: three for stream headers, one for STARTTLS, up to two for the TLS
/// handshake and one for SASL.
const NEGOTIATION_ROUND_TRIPS: u32 = 7;
/// The round trips allowed for the response to a dialback key. Prosody needs about 16 with TLS. Before it responds, it
/// opens a second stream back to this node, and this node has to verify that stream by opening a third.
const DIALBACK_ROUND_TRIPS: u32 = 20;
const MIN_DIALBACK_TIMEOUT: Duration = Duration::from_secs(2);
/// Once the dialback timeout has grown to this length, the node gives up on the server's current address and tries the
/// next one.
pub(super) const LAST_DIALBACK_TIMEOUT: Duration = Duration::from_secs(30);

/// The deadlines for negotiating one stream. They scale with the round-trip time, which is measured during the
/// negotiation.
///
/// The TCP handshake is no sample of it, because a proxy or load balancer may complete it on the server's behalf.
pub(super) struct Timer {
    tuning: &'static Tuning,
    /// The longest silence on a constrained link.
    max_silence: Duration,
    connect_time: Duration,
    meter: Meter,
    /// Multiplies the dialback timeout.
    factor: u32,
    connected_at: Instant,
    last_response: Instant,
    /// The shortest round-trip time measured so far. Longer samples include time that either side spent on other work.
    round_trip: Option<Duration>,
    awaits_response: bool,
    dialback_deadline: Option<Instant>,
}

impl Timer {
    /// Starts the timer for a connection that has just been established after `connect_time`.
    pub fn new(tuning: &'static Tuning, redial: Redial, connect_time: Duration, meter: Meter, factor: u32) -> Self {
        Self {
            tuning,
            max_silence: redial.handshake_silence(connect_time),
            connect_time,
            meter,
            factor,
            connected_at: Instant::now(),
            last_response: Instant::now(),
            round_trip: None,
            awaits_response: false,
            dialback_deadline: None,
        }
    }

    pub fn meter(&self) -> &Meter {
        &self.meter
    }

    pub fn connect_time(&self) -> Duration {
        self.connect_time
    }

    pub fn round_trip(&self) -> Option<Duration> {
        self.round_trip
    }

    pub async fn send(&mut self, io: &mut BoxedIo, bytes: &[u8]) -> anyhow::Result<()> {
        self.awaits_response = true;
        Ok(self.limit(send(io, bytes)).await??)
    }

    /// Records that bytes have arrived. Only the first bytes after a request count as a round-trip sample.
    pub fn received(&mut self) {
        if std::mem::take(&mut self.awaits_response) && self.dialback_deadline.is_none() {
            self.responded();
        }
    }

    pub fn responded(&mut self) {
        let sample = std::mem::replace(&mut self.last_response, Instant::now()).elapsed();
        self.round_trip = Some(self.round_trip.unwrap_or(self.tuning.max_round_trip).min(sample));
    }

    pub fn key_sent(&mut self) {
        let deadline = Instant::now() + self.dialback_timeout();
        self.dialback_deadline.get_or_insert(deadline);
    }

    pub fn dialback_timeout(&self) -> Duration {
        let first = (self.round_trip.unwrap_or_default() * DIALBACK_ROUND_TRIPS).max(MIN_DIALBACK_TIMEOUT);
        (first * self.factor).min(first.max(LAST_DIALBACK_TIMEOUT))
    }

    pub async fn limit<T>(&self, step: impl Future<Output = T>) -> anyhow::Result<T> {
        // On a constrained link, the time depends on the size of the certificates more than on the round trip.
        if let (Some(link), None) = (&self.tuning.constrained, self.dialback_deadline) {
            let step = self.meter.unless_silent(self.max_silence, step);
            return within(self.connected_at + link.handshake_limit, step).await?;
        }
        let negotiation =
            self.connected_at + NEGOTIATION_TIMEOUT + self.round_trip.unwrap_or_default() * NEGOTIATION_ROUND_TRIPS;
        within(self.dialback_deadline.unwrap_or(negotiation), step).await
    }
}

async fn within<T>(deadline: Instant, step: impl Future<Output = T>) -> anyhow::Result<T> {
    // `timeout_at` polls the step first, so a server that never stops sending would not time out.
    anyhow::ensure!(Instant::now() <= deadline, "stream negotiation timed out");
    timeout_at(deadline, step).await.ok().context("stream negotiation timed out")
}
