//! Flow control for a compact link, and the measurement of its round trip and rate.
//!
//! TCP alone would fill the queue of a slow link with minutes of data. Live chat would wait behind it, and so would the
//! TCP acknowledgements for the other direction, whose sender would then retransmit. The window therefore limits the
//! unacknowledged bytes to a little more than the bandwidth-delay product. The rate is sampled as in BBR.

use std::collections::VecDeque;
use std::time::Duration;

use tokio::time::Instant;

use super::chunk::MAX_DATA_BYTES;
use crate::link::s2s::traffic::Estimate;

const MAX_WINDOW_BYTES: usize = 1 << 20;
/// The queueing delay that the window allows is half a round trip, and at least this.
const MIN_QUEUE_DELAY: Duration = Duration::from_millis(500);
/// The chunks by which urgent and live messages may exceed the window.
const RESERVE_CHUNKS: usize = 3;
/// If one segment occupies the link for this long, a spare segment in its queue delays urgent messages too much.
const SLOW_SEGMENT_TIME: Duration = Duration::from_secs(4);
/// Traffic in the other direction inflates the round trip. The first this many slow segments of a burst therefore measure
/// it again, with a window that is one segment smaller.
const PROBE_SEGMENTS: u8 = 8;
/// Data asks for an acknowledgement at least this often, so that an outage is noticed when it delays a message.
const REQUEST_INTERVAL: Duration = Duration::from_secs(20);
/// A chunk of file data spans two segments only if they occupy the link for at most this long.
const MAX_FILE_CHUNK_TIME: Duration = Duration::from_millis(1250);
/// The TLS record's framing and the chunk header.
const CHUNK_OVERHEAD_BYTES: usize = 22 + 2;
/// The bytes of a TCP segment that are not chunk data: TCP timestamps, the TLS record's framing and the chunk header.
const SEGMENT_OVERHEAD_BYTES: usize = 12 + CHUNK_OVERHEAD_BYTES;
/// The same with the IP and TCP headers.
const PACKET_OVERHEAD_BYTES: usize = SEGMENT_OVERHEAD_BYTES + 40;

/// The sending side's view of one connection. All sizes count chunk data.
#[derive(Debug)]
pub(super) struct Window {
    size: usize,
    /// The data that fits in one TCP segment.
    min_chunk_bytes: usize,
    requests: VecDeque<Request>,
    last_request: Option<Instant>,
    /// The data that was sent after the last request.
    unrequested: usize,
    /// The data that `requests` cover.
    requested: usize,
    delivered: Delivered,
    /// The round trip without queueing.
    base_round_trip: Option<Duration>,
    /// The data of the request that measured `base_round_trip`.
    base_bytes: usize,
    /// The time between the last two acknowledgements of a full window, per segment.
    last_ack_interval: Duration,
    /// The time for which a segment occupies the link, if that is at least [`SLOW_SEGMENT_TIME`].
    slow_segment_time: Option<Duration>,
    burst: Burst,
    smoothed_round_trip: Option<Duration>,
    bytes_per_second: Option<u64>,
}

/// The full segments that were acknowledged since the link was last idle.
#[derive(Clone, Copy, Debug)]
struct Burst {
    segments: u8,
    min_round_trip: Duration,
}

impl Burst {
    const NONE: Self = Self { segments: 0, min_round_trip: Duration::MAX };
}

/// The total of acknowledged data, and the time from which the link has been carrying the data after it.
#[derive(Clone, Copy, Debug)]
struct Delivered {
    bytes: u64,
    at: Instant,
}

/// A request that awaits its acknowledgement.
#[derive(Debug)]
struct Request {
    sent_at: Instant,
    /// The data since the previous request.
    bytes: usize,
    delivered_before: Delivered,
    /// No other request was outstanding, so the round trip includes no queue of this connection.
    is_alone: bool,
    /// The window was full, so the sample shows the link's rate and not the rate at which stanzas were produced.
    fills_window: bool,
}

impl Window {
    pub fn new(segment_bytes: u16, now: Instant) -> Self {
        let min_chunk_bytes = usize::from(segment_bytes) - SEGMENT_OVERHEAD_BYTES;
        Self {
            size: 2 * min_chunk_bytes,
            min_chunk_bytes,
            requests: VecDeque::new(),
            last_request: None,
            unrequested: 0,
            requested: 0,
            delivered: Delivered { bytes: 0, at: now },
            base_round_trip: None,
            base_bytes: 0,
            last_ack_interval: Duration::MAX,
            slow_segment_time: None,
            burst: Burst::NONE,
            smoothed_round_trip: None,
            bytes_per_second: None,
        }
    }

    /// The size of a full chunk: a quarter of the window, in whole segments.
    pub fn chunk_bytes(&self) -> usize {
        ((self.size / 4).min(MAX_DATA_BYTES) / self.min_chunk_bytes).max(1) * self.min_chunk_bytes
    }

    /// The size of a full chunk of file data. Two segments in place of one halve the cost of records and
    /// acknowledgements, which is 9 % with `Slow`.
    pub fn file_chunk_bytes(&self) -> usize {
        let double = 2 * self.min_chunk_bytes + CHUNK_OVERHEAD_BYTES;
        let bytes_in = |time: Duration| {
            let bytes = u128::from(self.bytes_per_second.unwrap_or_default()) * time.as_millis() / 1000;
            usize::try_from(bytes).unwrap_or(usize::MAX)
        };
        // The other chunks of the window must keep the link busy while one is being acknowledged.
        let round_trip_bytes = bytes_in(self.base_round_trip.unwrap_or_default()).saturating_sub(self.base_bytes);
        let fills_link = self.size.next_multiple_of(double) - double > round_trip_bytes;
        let is_short = double <= bytes_in(MAX_FILE_CHUNK_TIME);
        if fills_link && is_short && double <= MAX_DATA_BYTES {
            self.chunk_bytes().max(double)
        } else {
            self.chunk_bytes()
        }
    }

    /// Whether a further chunk may be sent. Always true while no acknowledgement is expected.
    pub fn is_open(&self) -> bool {
        self.requests.is_empty() || self.requested + self.unrequested < self.size
    }

    /// Whether `bytes` that end with an urgent or live message may be sent although the window is closed.
    pub fn has_reserve_for(&self, bytes: usize) -> bool {
        self.requested + self.unrequested + bytes <= self.size + RESERVE_CHUNKS * self.chunk_bytes()
    }

    /// Whether a segment that occupies the link for seconds is in transit.
    pub fn has_slow_segment_in_transit(&self) -> bool {
        self.slow_segment_time.is_some() && self.requested >= self.min_chunk_bytes / 2
    }

    /// The data that outstanding requests cover.
    pub fn requested_bytes(&self) -> usize {
        self.requested
    }

    /// When the oldest outstanding request was sent.
    pub fn waiting_since(&self) -> Option<Instant> {
        self.requests.front().map(|request| request.sent_at)
    }

    /// The round trip of recent chunks, including the time that they spent in queues.
    pub fn smoothed_round_trip(&self) -> Option<Duration> {
        self.smoothed_round_trip
    }

    pub fn estimate(&self) -> Estimate {
        Estimate { round_trip: self.base_round_trip, bytes_per_second: self.bytes_per_second }
    }

    /// Records a chunk with data. Returns whether it must request an acknowledgement.
    pub fn send(&mut self, bytes: usize, now: Instant) -> bool {
        if self.requested + self.unrequested == 0 {
            self.delivered.at = now;
        }
        self.unrequested += bytes;
        let is_due = self.last_request.is_none_or(|last| now >= last + REQUEST_INTERVAL);
        let takes_last_place = self.slow_segment_time.is_some() && !self.is_open();
        let requests = is_due || takes_last_place || self.unrequested >= self.chunk_bytes();
        if requests {
            self.request(now);
        }
        requests
    }

    /// Records a request that covers all data so far.
    pub fn request(&mut self, now: Instant) {
        let bytes = std::mem::take(&mut self.unrequested);
        self.requested += bytes;
        self.last_request = Some(now);
        self.requests.push_back(Request {
            sent_at: now,
            bytes,
            delivered_before: self.delivered,
            is_alone: self.requests.is_empty(),
            fills_window: !self.requests.is_empty() && self.requested >= self.size,
        });
    }

    /// Records an acknowledgement. Returns the data that it covers, or `None` if no request is outstanding.
    pub fn acknowledge(&mut self, now: Instant) -> Option<usize> {
        let request = self.requests.pop_front()?;
        self.requested -= request.bytes;
        let sample = now - request.sent_at;
        if request.is_alone {
            self.burst = Burst::NONE;
        } else if request.fills_window && request.bytes >= self.min_chunk_bytes {
            self.burst.segments = self.burst.segments.saturating_add(1);
            self.burst.min_round_trip = self.burst.min_round_trip.min(sample);
            self.record_ack_interval(now - self.delivered.at.max(request.sent_at), request.bytes);
        }
        self.delivered = Delivered { bytes: self.delivered.bytes + request.bytes as u64, at: now };

        self.smoothed_round_trip = Some(self.smoothed_round_trip.map_or(sample, |before| (before * 3 + sample) / 4));
        let base = match self.base_round_trip {
            // Follow a link whose delay has grown, but slowly, because the other direction may have been busy.
            Some(base) if sample > base && request.is_alone => (base * 7 + sample) / 8,
            base => base.unwrap_or(sample).min(sample),
        };
        self.base_round_trip = Some(base);
        if sample == base {
            self.base_bytes = request.bytes;
        }

        if request.bytes > 0 {
            let micros = (now - request.delivered_before.at).as_micros().max(1);
            let bytes = u128::from(self.delivered.bytes - request.delivered_before.bytes);
            let sample = u64::try_from(bytes * 1_000_000 / micros).unwrap_or(u64::MAX);
            let rate = match self.bytes_per_second {
                Some(rate) if sample < rate && request.fills_window => rate.midpoint(sample),
                rate => rate.unwrap_or_default().max(sample),
            };
            self.bytes_per_second = Some(rate);
            let target = u128::from(rate) * (base + (base / 2).max(MIN_QUEUE_DELAY)).as_millis() / 1000;
            let max = (2 * self.size).min(MAX_WINDOW_BYTES);
            self.size = usize::try_from(target).unwrap_or(max).clamp(2 * self.min_chunk_bytes, max);
            self.size = self.size.min(self.slow_link_size(base).unwrap_or(max));
        }
        tracing::trace!(request.bytes, ?sample, ?base, segment_time = ?self.slow_segment_time, self.size, "acknowledged");
        Some(request.bytes)
    }

    /// Measures a segment's transmission time from the spacing of acknowledgements (packet pair). The shorter of two
    /// intervals counts, because the link may have been idle during the other.
    fn record_ack_interval(&mut self, interval: Duration, bytes: usize) {
        let interval = scale(interval, self.min_chunk_bytes, bytes);
        let sample = interval.min(std::mem::replace(&mut self.last_ack_interval, interval));
        let smoothed = self.slow_segment_time.map_or(sample, |before| (before * 3 + sample) / 4);
        self.slow_segment_time = (smoothed >= SLOW_SEGMENT_TIME).then_some(smoothed);
    }

    /// If segments are slow, the size that keeps the link busy without a spare segment in its queue.
    fn slow_link_size(&self, base: Duration) -> Option<usize> {
        let segment_time = self.slow_segment_time?;
        let unfilled = self.min_chunk_bytes.saturating_sub(self.base_bytes);
        let full_round_trip = base + scale(segment_time, unfilled, self.min_chunk_bytes + PACKET_OVERHEAD_BYTES);
        let full_round_trip = full_round_trip.min(self.burst.min_round_trip);
        // Rounds up from a third of a segment, because jitter makes the measured segment time too short.
        let segments = (full_round_trip + segment_time * 2 / 3).as_millis() / segment_time.as_millis();
        let segments = segments.saturating_sub(u128::from(self.burst.segments < PROBE_SEGMENTS));
        // Even a short chunk takes the last place, because its headers and acknowledgements also occupy the link.
        Some((usize::try_from(segments).ok()?.max(2) - 1) * self.min_chunk_bytes + 1)
    }
}

fn scale(time: Duration, numerator: usize, denominator: usize) -> Duration {
    let factor = |bytes: usize| u32::try_from(bytes).unwrap_or(u32::MAX);
    time * factor(numerator) / factor(denominator)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A link with one queue, on which a sender always has data.
    struct Saturated {
        window: Window,
        now: Instant,
        busy_until: Instant,
        acks: VecDeque<Instant>,
        chunk_bytes: fn(&Window) -> usize,
    }

    impl Saturated {
        fn new(segment_bytes: u16) -> Self {
            let now = Instant::now();
            let window = Window::new(segment_bytes, now);
            Self { window, now, busy_until: now, acks: VecDeque::new(), chunk_bytes: Window::chunk_bytes }
        }

        /// Returns the percentage of the link that was used, and the longest time that a chunk spent in its queue.
        fn run(&mut self, bytes_per_second: u32, round_trip: Duration, duration: Duration) -> (u128, Duration) {
            let (start, mut busy, mut max_queue) = (self.now, Duration::ZERO, Duration::ZERO);
            while self.now < start + duration {
                while self.window.is_open() {
                    let bytes = (self.chunk_bytes)(&self.window);
                    let transmission = Duration::from_secs(bytes as u64) / bytes_per_second;
                    max_queue = max_queue.max(self.busy_until.saturating_duration_since(self.now));
                    self.busy_until = self.busy_until.max(self.now) + transmission;
                    busy += transmission;
                    assert!(self.window.send(bytes, self.now));
                    self.acks.push_back(self.busy_until + round_trip);
                }
                self.now = self.acks.pop_front().unwrap().max(self.now);
                self.window.acknowledge(self.now).unwrap();
            }
            (busy.as_micros() * 100 / (self.now - start).as_micros(), max_queue)
        }
    }

    #[test]
    fn the_window_fills_any_link_and_keeps_its_queue_short() {
        for (segment, rate, round_trip_ms, max_queue_ms) in [
            (256, 7, 30_000, 70_000),
            (256, 28, 4_000, 4_000),
            (256, 28, 6_000, 2_000),
            (256, 28, 12_000, 4_000),
            (256, 110, 4_500, 6_000),
            (256, 280, 30_000, 27_000),
            (536, 1_000, 600, 1_500),
            (536, 1_000_000, 1, 600),
            (536, 1_000_000, 600, 600),
        ] {
            let (mut link, round_trip) = (Saturated::new(segment), Duration::from_millis(round_trip_ms));
            let period = (round_trip * 50).max(Duration::from_secs(10));
            link.run(rate, round_trip, period);
            let (used, queue) = link.run(rate, round_trip, period);
            assert!(used >= 90 && queue.as_millis() <= max_queue_ms, "{rate} B/s: {used} %, {queue:?}");
            let measured = link.window.estimate().bytes_per_second.unwrap();
            assert!(measured.abs_diff(rate.into()) <= u64::from(rate / 10 + 1), "{measured} of {rate} B/s");
        }
    }

    #[test]
    fn file_chunks_span_two_segments_only_where_the_link_stays_busy_and_responsive() {
        for (rate, round_trip_ms, expected) in [(1000, 600, 1024), (1000, 3000, 1024), (260, 4000, 500)] {
            let mut link = Saturated { chunk_bytes: Window::file_chunk_bytes, ..Saturated::new(536) };
            let (used, _) = link.run(rate, Duration::from_millis(round_trip_ms), Duration::from_mins(10));
            assert!(used >= 95, "{rate} B/s: {used} %");
            assert_eq!(link.window.file_chunk_bytes(), expected, "{rate} B/s");
        }
    }

    #[test]
    fn an_inflated_round_trip_leaves_no_slow_segment_in_the_queue() {
        let (mut link, round_trip) = (Saturated::new(256), Duration::from_millis(6500));
        link.window.send(20, link.now);
        link.now += Duration::from_secs(14);
        link.window.acknowledge(link.now);
        link.run(28, round_trip, Duration::from_mins(1));
        let (used, queue) = link.run(28, round_trip, Duration::from_mins(5));
        assert!(used >= 90 && queue < Duration::from_secs(2), "{used} %, {queue:?}");
    }

    #[test]
    fn the_window_shrinks_when_the_link_slows_down() {
        let (mut link, round_trip) = (Saturated::new(536), Duration::from_millis(100));
        link.run(100_000, round_trip, Duration::from_secs(10));
        link.run(1_000, round_trip, Duration::from_mins(5));
        let (used, queue) = link.run(1_000, round_trip, Duration::from_mins(1));
        assert!(used >= 90 && queue < Duration::from_secs(1), "{used} %, {queue:?}");
    }

    #[test]
    fn the_window_grows_when_a_very_slow_link_speeds_up() {
        let mut link = Saturated::new(256);
        let round_trip = Duration::from_secs(10);
        link.run(14, round_trip, Duration::from_mins(5));
        link.run(280, round_trip, Duration::from_mins(3));
        let (used, _) = link.run(280, round_trip, Duration::from_mins(2));
        assert!(used >= 90, "{used} %");
    }

    #[test]
    fn light_traffic_requests_few_acknowledgements_and_keeps_the_rate() {
        let mut link = Saturated::new(536);
        link.run(10_000, Duration::from_millis(50), Duration::from_secs(10));
        while let Some(at) = link.acks.pop_front() {
            link.now = at;
            link.window.acknowledge(at);
        }
        let (rate, mut requests) = (link.window.estimate().bytes_per_second, 0);
        for second in 1..=100 {
            let now = link.now + Duration::from_secs(second);
            if link.window.send(90, now) {
                requests += 1;
                link.window.acknowledge(now + Duration::from_millis(60));
            }
        }
        assert!((5..=10).contains(&requests), "{requests}");
        assert_eq!(link.window.estimate().bytes_per_second, rate);
        assert_eq!(link.window.acknowledge(link.now), None);
    }
}
