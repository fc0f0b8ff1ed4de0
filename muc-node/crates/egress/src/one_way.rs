//! Detects a *one-way* domain in S2S mode: our stream to the domain works, but nothing arrives from it.
//!
//! A remote server sends stanzas over a connection that it has opened itself. If the machine at our end of that
//! connection vanishes, the server keeps writing into it until TCP gives up, which takes about 15 minutes. The only
//! symptom is that our pings go unanswered. These harmless cases have the same symptom, and are excluded:
//!
//! - **The domain ignores pings.** A domain is monitored only after it has responded to this node or to another one.
//! - **One ping was lost,** for example during a restart. The ping is repeated, and at least [`MIN_PINGS`] must fail.
//! - **The link is slow.** The timeout allows for the latency of the link, and for the output ahead of the ping.
//! - **Both directions have failed.** Our stream then ends before the timeout, and its unanswered pings are forgotten.

use std::collections::VecDeque;
use std::time::Duration;

use crate::confirmation::Chain;
use crate::context::Context;

/// The number of unanswered pings that detection requires.
const MIN_PINGS: usize = 3;
/// A response that takes longer than this suggests [`Latency::High`].
const HIGH_LATENCY_THRESHOLD: Duration = Duration::from_millis(1500);
/// The rate at which the slowest supported link (9.6 kbit/s) carries stanzas.
const MIN_BYTES_PER_SECOND: u64 = 1000;
/// The link's capacity is estimated from output that a ping response confirms within this time after the first byte was
/// written.
const CAPACITY_WINDOW: Duration = Duration::from_secs(5);
/// The link is assumed to carry this multiple of its measured capacity within the shortest timeout (35 s). Only output
/// beyond that amount extends the timeout.
const CAPACITY_FACTOR: u64 = 3;

/// How quickly a domain responds to pings.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Latency {
    /// Responses take at most 1.5 s.
    Low,
    /// Responses take longer, as on a satellite link.
    High,
}

impl Latency {
    /// How long a ping may stay unanswered. The lower value exceeds 30 s, so that a failure of our own stream shows
    /// first: the node closes a connection whose data stays unacknowledged for that long. Both values give the remote
    /// server time to open a new stream, which takes about 12 round trips.
    fn timeout(self) -> Duration {
        match self {
            Self::Low => Duration::from_secs(35),
            Self::High => Duration::from_mins(2),
        }
    }

    fn retry_interval(self) -> Duration {
        match self {
            Self::Low => Duration::from_secs(5),
            Self::High => Duration::from_secs(15),
        }
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum State {
    #[default]
    Watching,
    /// Nothing arrives from the domain. Such a period is called an incident.
    OneWay { since: Duration },
    /// A stanza has ended the incident, but no ping has been answered yet. No new incident starts until one is. A
    /// server with one dead and one working connection therefore causes only one incident.
    Recovering,
}

/// The output between two pings.
#[derive(Clone, Copy, Debug)]
struct Segment {
    started: Duration,
    bytes: u64,
}

#[derive(Clone, Copy, Debug)]
struct Ping {
    id: u64,
    sent: Duration,
    /// The number of bytes written to the domain before this ping.
    offset: u64,
    preceded_by: Option<Segment>,
}

/// Watches the pings to one domain. It is inactive in component mode, where [`OneWayMonitor::begin_write`] is never
/// called.
#[derive(Debug, Default)]
pub(crate) struct OneWayMonitor {
    state: State,
    /// The message that tells occupants that the incident is over may still be in the domain's output queue.
    notice_queued: bool,
    /// `None` until the domain is known to respond to pings.
    latency: Option<Latency>,
    /// `latency` has changed since the other nodes were last informed.
    unshared: bool,
    /// Whether this node's last response arrived within [`HIGH_LATENCY_THRESHOLD`]. `None` before the first response.
    last_response_was_fast: Option<bool>,
    /// The unanswered pings on the current stream, in the order of sending. [`Chain`] also tracks pings, but this list
    /// is kept when the domain's reachability state changes.
    pings: VecDeque<Ping>,
    last_stanza: Duration,
    /// During a write, the length up to which the output buffer has been counted.
    counted_len: Option<usize>,
    segment: Option<Segment>,
    written_bytes: u64,
    /// The `offset` of the last answered ping. Output up to this offset is no longer in transit.
    confirmed_bytes: u64,
    /// The size of the largest [`Segment`] that a ping response confirmed within [`CAPACITY_WINDOW`].
    capacity_bytes: u64,
}

impl OneWayMonitor {
    pub(crate) fn new(latency: Option<Latency>) -> Self {
        Self { latency, ..Self::default() }
    }

    /// When the current incident was detected.
    pub(crate) fn incident(&self) -> Option<Duration> {
        if let State::OneWay { since } = self.state { Some(since) } else { None }
    }

    /// Whether a ping has been written to the current stream and is unanswered.
    pub(crate) fn awaits_response(&self) -> bool {
        !self.pings.is_empty()
    }

    pub(crate) fn last_stanza(&self) -> Duration {
        self.last_stanza
    }

    pub(crate) fn latency(&self) -> Option<Latency> {
        self.latency
    }

    /// Returns the latency if it has changed since the last call.
    pub(crate) fn take_unshared_latency(&mut self) -> Option<Latency> {
        self.latency.filter(|_| std::mem::take(&mut self.unshared))
    }

    /// Adopts the latency that another node has measured, unless this node has a measurement of its own.
    pub(crate) fn adopt_latency(&mut self, latency: Latency) {
        if self.last_response_was_fast.is_none() {
            self.latency = Some(latency);
        }
    }

    /// Starts a write to the domain's stream. In this method and the following ones, `len` is the current length of the
    /// output buffer.
    pub(crate) fn begin_write(&mut self, len: usize) {
        self.counted_len = Some(len);
    }

    pub(crate) fn end_write(&mut self, len: usize, queue_is_empty: bool, now: Duration) {
        self.notice_queued &= !queue_is_empty;
        self.count_output(len, now);
        self.counted_len = None;
    }

    /// Records that the ping `id` was appended to the output buffer, whose length is now `len`.
    pub(crate) fn record_ping(&mut self, id: u64, len: usize, now: Duration) {
        self.count_output(len, now);
        if self.counted_len.is_some() && self.pings.len() < Chain::MAX_PINGS {
            self.pings.push_back(Ping { id, sent: now, offset: self.written_bytes, preceded_by: self.segment.take() });
        }
    }

    fn count_output(&mut self, len: usize, now: Duration) {
        if let Some(counted) = self.counted_len.as_mut().filter(|counted| **counted < len) {
            let bytes = (len - std::mem::replace(counted, len)) as u64;
            self.written_bytes += bytes;
            self.segment.get_or_insert(Segment { started: now, bytes: 0 }).bytes += bytes;
        }
    }

    /// Records a stanza from the domain, which ends any incident.
    pub(crate) fn record_stanza(&mut self, now: Duration) {
        self.last_stanza = now;
        if self.incident().is_some() {
            self.state = State::Recovering;
        }
    }

    /// Records the response to the ping `id`. `bounced` means that the response is a routing error, which does not show
    /// that the domain responds to pings. Returns true for the first real response after an incident.
    pub(crate) fn record_response(&mut self, id: u64, bounced: bool, now: Duration) -> bool {
        while let Some(ping) = self.pings.pop_front_if(|ping| ping.id <= id) {
            self.confirmed_bytes = ping.offset;
            if ping.id == id && !bounced {
                self.measure(&ping, now);
            }
        }
        let recovered = !bounced && std::mem::take(&mut self.state) != State::Watching;
        self.notice_queued |= recovered;
        recovered
    }

    /// Records that the domain's output queue was discarded. The queue may have held the message that tells occupants
    /// that the incident is over. In that case, the next ping response triggers the message again.
    pub(crate) fn queue_dropped(&mut self) {
        if std::mem::take(&mut self.notice_queued) && self.state == State::Watching {
            self.state = State::Recovering;
        }
    }

    /// Whether a ping response is still needed before occupants are told that the incident is over.
    pub(crate) fn is_recovering(&self) -> bool {
        self.state == State::Recovering
    }

    fn measure(&mut self, ping: &Ping, now: Duration) {
        if let Some(segment) = ping.preceded_by.filter(|segment| now <= segment.started + CAPACITY_WINDOW) {
            self.capacity_bytes = self.capacity_bytes.max(segment.bytes);
        }
        // One slow response after a fast one is more likely a pause of the server than a slow link.
        let fast = now <= ping.sent + HIGH_LATENCY_THRESHOLD;
        let previous_fast = self.last_response_was_fast.replace(fast).unwrap_or(self.latency == Some(Latency::Low));
        let latency = if fast || previous_fast { Latency::Low } else { Latency::High };
        self.unshared |= self.latency.replace(latency) != Some(latency);
    }

    /// Forgets the unanswered pings, because a stream to or from the domain has ended.
    pub(crate) fn stream_ended(&mut self) {
        self.pings.clear();
    }

    /// Forgets all unconfirmed output, because no stream to the domain can be opened.
    pub(crate) fn connect_failed(&mut self) {
        self.pings.clear();
        self.confirmed_bytes = self.written_bytes;
    }

    /// When to repeat an unanswered ping. The response to the new ping also resumes delivery promptly once the server
    /// has replaced its connection.
    pub(crate) fn retry_at(&self, last_ping: Option<Duration>) -> Option<Duration> {
        let latency = self.latency.filter(|_| self.state == State::Watching && self.awaits_response())?;
        Some(last_ping? + latency.retry_interval())
    }

    /// When the domain counts as one-way, unless a stanza arrives first.
    pub(crate) fn deadline(&self, cx: &Context) -> Option<Duration> {
        let latency = self.latency.filter(|_| self.state == State::Watching)?;
        let (first, last) = (self.pings.front()?, self.pings.get(MIN_PINGS - 1)?);
        let backlog = first.offset.saturating_sub(self.confirmed_bytes);
        let excess = backlog.saturating_sub(self.capacity_bytes * CAPACITY_FACTOR);
        let timeout = latency.timeout().max(cx.settings.timers.suspect_after);
        let silent_since = first.sent.max(self.last_stanza).max(cx.reading_paused_at);
        let deadline = silent_since + timeout + Duration::from_secs(excess / MIN_BYTES_PER_SECOND);
        Some(deadline.max(last.sent + latency.retry_interval()))
    }

    /// Returns true if an incident starts now.
    pub(crate) fn tick(&mut self, cx: &Context, now: Duration) -> bool {
        let detected = self.deadline(cx).is_some_and(|at| now >= at);
        if detected {
            self.state = State::OneWay { since: now };
        }
        detected
    }
}
