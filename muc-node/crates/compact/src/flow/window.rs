//! The sender's window.
//!
//! TCP alone would fill the queue of a slow link with minutes of data. Live chat would wait behind it, and so would the
//! TCP acknowledgements for the other direction, whose sender would then retransmit. The window therefore limits the
//! unacknowledged bytes to a little more than the bandwidth-delay product. The rate is sampled as in BBR.

use std::collections::VecDeque;
use std::time::Duration;

use super::MAX_CHUNK_BYTES;

const MAX_WINDOW_BYTES: usize = 2 << 20;
/// The queueing delay that the window allows is half a round trip, and at least this.
const MIN_QUEUE_DELAY: Duration = Duration::from_millis(500);
/// Another flow can fill the queue of a shared link, and a window that yields to all delay would starve. If the link has
/// capacity, the window therefore keeps this size, up to a round trip of [`MAX_COMPETING_ROUND_TRIP`].
const COMPETING_WINDOW_BYTES: usize = 32 << 10;
const MAX_COMPETING_ROUND_TRIP: Duration = Duration::from_secs(4);
/// The chunks by which urgent and live messages may exceed the window.
const RESERVE_CHUNKS: usize = 3;
/// If one segment occupies the link for this long, a spare segment in its queue delays urgent messages too much.
const SLOW_SEGMENT_TIME: Duration = Duration::from_secs(4);
/// Traffic in the other direction inflates the round trip. The first this many slow segments of a burst therefore measure
/// it again, with a window that is one segment smaller.
const PROBE_SEGMENTS: u8 = 8;
/// Data asks for an acknowledgement if nothing has tested the link for this long, so that an outage is noticed when it
/// delays a message.
const REQUEST_INTERVAL: Duration = Duration::from_secs(20);
/// Data that has had two round trips to cross the link counts as delivered, until this many chunks of it need a request.
/// Light chat then causes hardly any acknowledgements.
const MAX_TRICKLED_CHUNKS: usize = 6;
const MIN_TRICKLE_PAUSE: Duration = Duration::from_secs(1);
/// A chunk of file data spans two segments only if they occupy the link for at most this long.
const MAX_FILE_CHUNK_TIME: Duration = Duration::from_millis(1250);
/// A larger window is tested again after this long without data, because the bearer may have changed.
const RESTART_SEGMENTS: usize = 4;
const RESTART_IDLE_TIME: Duration = Duration::from_secs(2);
/// Space that stays unused for this long after an acknowledgement shrinks to this many segments. Data thus follows the
/// acknowledgements, and stops with them when the bearer changes. A burst would fill the queue of the slower one.
const UNUSED_TIME: Duration = Duration::from_millis(50);
const UNUSED_SEGMENTS: usize = 8;
/// Beyond this bandwidth-delay product, acknowledgements follow each other too quickly for a busy sender. Each would
/// otherwise take away the space that the previous one has freed.
const LONG_FAT_LINK_BYTES: usize = 160 << 10;
/// What the last acknowledgements of a fast bearer release goes to its successor. Beyond this size, the window therefore
/// grows by only a quarter in each round trip, and its chunks grow more slowly.
const LARGE_WINDOW_BYTES: usize = 16 << 10;
/// A window that has shrunk by this factor drains once, to measure the round trip of what may be a new bearer.
const DRAIN_FACTOR: usize = 4;
/// So does a small window whose segments arrive this close together, this many times in a row. The link has capacity,
/// so only the queue of another flow can keep the window small.
const STARVED_SEGMENT_TIME: Duration = Duration::from_millis(30);
const STARVED_ACKS: u8 = 16;
/// This much data in transit counts as a backlog, even if the window has space for more.
const BACKLOG_BYTES: usize = 32 << 10;
/// The TLS record's framing and the chunk header.
const CHUNK_OVERHEAD_BYTES: usize = 22 + 2;
/// The bytes of a TCP segment that are not chunk data: TCP timestamps, the TLS record's framing and the chunk header.
const SEGMENT_OVERHEAD_BYTES: usize = 12 + CHUNK_OVERHEAD_BYTES;
/// The same with the IP and TCP headers.
const PACKET_OVERHEAD_BYTES: usize = SEGMENT_OVERHEAD_BYTES + 40;

/// The sending side's view of one connection. All sizes count chunk data.
#[derive(Debug)]
pub struct Window {
    size: usize,
    /// The largest size since a request was last alone on the link.
    peak_size: usize,
    /// The data that fits in one TCP segment.
    min_chunk_bytes: usize,
    requests: VecDeque<Request>,
    /// When a request was last sent, or data from the peer last arrived.
    last_test: Option<Duration>,
    last_ack: Duration,
    /// When a chunk of data was last acknowledged.
    last_data: Duration,
    /// The data that was sent after the last request.
    unrequested: usize,
    /// The part of that data which counts as delivered. It is not included in `unrequested`.
    trickled: usize,
    last_send: Duration,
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
    starved_acks: u8,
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
    at: Duration,
    /// When the last of that data was sent.
    sent_at: Duration,
}

/// A request that awaits its acknowledgement.
#[derive(Debug)]
struct Request {
    sent_at: Duration,
    /// The smoothed round trip at that time.
    expected_round_trip: Option<Duration>,
    /// The data since the previous request.
    bytes: usize,
    /// The data of the earlier requests that were outstanding.
    bytes_ahead: usize,
    delivered_before: Delivered,
    /// No other request was outstanding, so the round trip includes no queue of this connection.
    is_alone: bool,
    /// The window was full, so the sample shows the link's rate and not the rate at which stanzas were produced.
    fills_window: bool,
    is_backlogged: bool,
    probe_bytes: Option<usize>,
}

/// What an acknowledgement reveals about the link.
#[derive(Clone, Copy, Debug)]
pub(super) struct Sample {
    pub round_trip: Duration,
    /// The data that is acknowledged.
    pub bytes: usize,
    /// The unacknowledged data that preceded it.
    pub bytes_ahead: usize,
    /// The padding, if the request was a probe.
    pub probe_bytes: Option<usize>,
    /// A lower bound of the link's rate.
    pub bytes_per_second: u64,
    /// No other request was outstanding when this one was sent.
    pub is_alone: bool,
    /// The sender had more data than the link took.
    pub is_backlogged: bool,
}

impl Window {
    pub(super) fn new(segment_bytes: u16, now: Duration) -> Self {
        let min_chunk_bytes = usize::from(segment_bytes) - SEGMENT_OVERHEAD_BYTES;
        Self {
            size: 2 * min_chunk_bytes,
            peak_size: 0,
            min_chunk_bytes,
            requests: VecDeque::new(),
            last_test: None,
            last_ack: now,
            last_data: now,
            unrequested: 0,
            trickled: 0,
            last_send: now,
            requested: 0,
            delivered: Delivered { bytes: 0, at: now, sent_at: now },
            base_round_trip: None,
            base_bytes: 0,
            last_ack_interval: Duration::MAX,
            slow_segment_time: None,
            starved_acks: 0,
            burst: Burst::NONE,
            smoothed_round_trip: None,
            bytes_per_second: None,
        }
    }

    /// The size of a full chunk: a quarter of a small window, in whole segments.
    pub fn chunk_bytes(&self) -> usize {
        let bytes = (self.size.min(LARGE_WINDOW_BYTES) / 4).max(self.size / 32);
        (bytes.min(MAX_CHUNK_BYTES) / self.min_chunk_bytes).max(1) * self.min_chunk_bytes
    }

    /// The size of a full chunk of file data. Two segments in place of one halve the cost of records and
    /// acknowledgements, which is 9 % with `Slow`.
    pub fn file_chunk_bytes(&self) -> usize {
        let double = 2 * self.min_chunk_bytes + CHUNK_OVERHEAD_BYTES;
        // The other chunks of the window must keep the link busy while one is being acknowledged.
        let round_trip_bytes = self.bytes_in(self.base_round_trip.unwrap_or_default()).saturating_sub(self.base_bytes);
        let fills_link = self.size.next_multiple_of(double) - double > round_trip_bytes;
        let is_short = double <= self.bytes_in(MAX_FILE_CHUNK_TIME);
        if fills_link && is_short && double <= MAX_CHUNK_BYTES {
            self.chunk_bytes().max(double)
        } else {
            self.chunk_bytes()
        }
    }

    fn bytes_in(&self, time: Duration) -> usize {
        let bytes = u128::from(self.bytes_per_second.unwrap_or_default()) * time.as_millis() / 1000;
        usize::try_from(bytes).unwrap_or(usize::MAX)
    }

    /// Whether a further chunk may be sent. Always true while no acknowledgement is expected.
    pub fn is_open(&self) -> bool {
        self.requests.is_empty() || self.requested + self.unrequested < self.size && !self.is_draining()
    }

    fn is_draining(&self) -> bool {
        self.peak_size > self.size * DRAIN_FACTOR || self.starved_acks >= STARVED_ACKS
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
    pub fn waiting_since(&self) -> Option<Duration> {
        self.requests.front().map(|request| request.sent_at)
    }

    /// The smoothed round trip when the oldest outstanding request was sent. Late acknowledgements do not lengthen it.
    pub(super) fn expected_round_trip(&self) -> Option<Duration> {
        self.requests.front()?.expected_round_trip.or(self.smoothed_round_trip)
    }

    pub(super) fn last_ack(&self) -> Duration {
        self.last_ack
    }

    /// The round trip of recent chunks, including the time that they spent in queues.
    pub fn smoothed_round_trip(&self) -> Option<Duration> {
        self.smoothed_round_trip
    }

    /// The round trip without queueing.
    pub fn base_round_trip(&self) -> Option<Duration> {
        self.base_round_trip
    }

    /// The rate of chunk data. It is a lower bound until the link has been saturated.
    pub fn bytes_per_second(&self) -> Option<u64> {
        self.bytes_per_second
    }

    /// Shrinks the window if it has not been used (congestion window validation, RFC 7661).
    pub(super) fn expire(&mut self, now: Duration) {
        if now >= self.last_ack + UNUSED_TIME {
            self.drop_unused_space();
        }
        let is_idle = self.requests.is_empty() && now >= self.last_data + RESTART_IDLE_TIME;
        if is_idle {
            self.size = self.size.min(RESTART_SEGMENTS * self.min_chunk_bytes);
            self.peak_size = 0;
        }
    }

    fn drop_unused_space(&mut self) {
        let max = self.requested + self.unrequested + UNUSED_SEGMENTS * self.min_chunk_bytes;
        if self.size > max {
            // Unused space does not indicate a slower bearer, so it must not start a drain.
            self.peak_size = self.peak_size.saturating_mul(max) / self.size;
            self.size = max;
        }
    }

    /// Records a chunk with data. Returns whether it must request an acknowledgement.
    pub(super) fn send(&mut self, bytes: usize, now: Duration) -> bool {
        let pause = now.saturating_sub(std::mem::replace(&mut self.last_send, now));
        if self.requests.is_empty()
            && self.smoothed_round_trip.is_some_and(|time| pause >= MIN_TRICKLE_PAUSE.max(time * 2))
        {
            self.trickled += std::mem::take(&mut self.unrequested);
        }
        if self.requested + self.unrequested == 0 {
            self.delivered.at = now;
            self.delivered.sent_at = now;
        }
        self.unrequested += bytes;
        let is_due = self.last_test.is_none_or(|last| now >= last + REQUEST_INTERVAL);
        let takes_last_place = self.slow_segment_time.is_some() && !self.is_open();
        let has_much =
            self.unrequested >= self.chunk_bytes() || self.trickled >= MAX_TRICKLED_CHUNKS * self.min_chunk_bytes;
        let requests = is_due || takes_last_place || has_much;
        if requests {
            self.request(None, now);
        }
        requests
    }

    /// Records that data from the peer has shown the link to work. The first data still measures the round trip.
    pub(super) fn record_arrival(&mut self, now: Duration) {
        self.last_test = self.last_test.and(Some(now));
    }

    /// Records a request that covers all data so far. A probe's padding does not count as data.
    pub(super) fn request(&mut self, probe_bytes: Option<usize>, now: Duration) {
        let bytes = std::mem::take(&mut self.unrequested);
        self.trickled = 0;
        self.requested += bytes;
        self.last_test = Some(now);
        let fills_window = !self.requests.is_empty() && self.requested >= self.size;
        self.requests.push_back(Request {
            sent_at: now,
            expected_round_trip: self.smoothed_round_trip,
            bytes,
            bytes_ahead: self.requested - bytes,
            delivered_before: self.delivered,
            is_alone: self.requests.is_empty(),
            fills_window,
            is_backlogged: fills_window || self.requested >= BACKLOG_BYTES,
            probe_bytes,
        });
    }

    /// Records an acknowledgement. Returns `None` if no request is outstanding. If the window `competes`, it attributes
    /// some delay to other flows. `inbound_bytes` is the data that has arrived since no request was last outstanding.
    pub(super) fn acknowledge(&mut self, competes: bool, inbound_bytes: usize, now: Duration) -> Option<Sample> {
        // Acknowledgements that arrive together leave no time to use the space between them.
        let is_long_fat = self.bytes_in(self.base_round_trip.unwrap_or_default()) >= LONG_FAT_LINK_BYTES;
        if std::mem::replace(&mut self.last_ack, now) < now && !is_long_fat {
            self.drop_unused_space();
        }
        let request = self.requests.pop_front()?;
        self.requested -= request.bytes;
        let round_trip = now.saturating_sub(request.sent_at);
        if request.is_alone {
            self.burst = Burst::NONE;
        } else if request.fills_window && request.bytes >= self.min_chunk_bytes {
            self.burst.segments = self.burst.segments.saturating_add(1);
            self.burst.min_round_trip = self.burst.min_round_trip.min(round_trip);
            self.record_ack_interval(now.saturating_sub(self.delivered.at.max(request.sent_at)), request.bytes);
        }
        self.delivered =
            Delivered { bytes: self.delivered.bytes + request.bytes as u64, at: now, sent_at: request.sent_at };
        let micros = now.saturating_sub(request.delivered_before.at).as_micros().max(1);
        let bytes = u128::from(self.delivered.bytes - request.delivered_before.bytes);
        let rate = |micros: u128| u64::try_from(bytes * 1_000_000 / micros).unwrap_or(u64::MAX);
        // Acknowledgements that were held up arrive faster than their data was sent.
        let send_micros = request.sent_at.saturating_sub(request.delivered_before.sent_at).as_micros();
        let sample = Sample {
            round_trip,
            bytes: request.bytes,
            bytes_ahead: request.bytes_ahead,
            probe_bytes: request.probe_bytes,
            bytes_per_second: rate(micros.max(send_micros)),
            is_alone: request.is_alone,
            is_backlogged: request.is_backlogged,
        };
        let base = self.update_round_trips(&sample, inbound_bytes);
        if request.bytes > 0 {
            self.resize(&Sample { bytes_per_second: rate(micros), ..sample }, request.fills_window, competes, base);
        }
        if request.bytes >= self.min_chunk_bytes {
            self.last_data = now;
        }
        Some(sample)
    }

    /// Returns the new base round trip.
    fn update_round_trips(&mut self, sample: &Sample, inbound_bytes: usize) -> Duration {
        let time = sample.round_trip;
        self.smoothed_round_trip = Some(self.smoothed_round_trip.map_or(time, |before| (before * 3 + time) / 4));
        let shows_delay = sample.is_alone && sample.probe_bytes.unwrap_or(0) == 0;
        // If each side took the other's queue for the delay of the link, both windows would grow without a bound.
        let is_peer_busy = inbound_bytes > RESTART_SEGMENTS * self.min_chunk_bytes;
        let base = match self.base_round_trip {
            _ if shows_delay && self.is_draining() && !is_peer_busy => time,
            // Follow a link whose delay has grown, but slowly, because the other direction may have been busy.
            Some(base) if shows_delay && time > base => (base * 7 + time) / 8,
            base => base.unwrap_or(time).min(time),
        };
        if shows_delay {
            self.starved_acks = 0;
            self.peak_size = 0;
        }
        if time == base {
            self.base_bytes = sample.bytes;
        }
        *self.base_round_trip.insert(base)
    }

    fn resize(&mut self, sample: &Sample, fills_window: bool, competes: bool, base: Duration) {
        let intended_round_trip = base + (base / 2).max(MIN_QUEUE_DELAY);
        let measured = sample.bytes_per_second;
        // The window would double with each acknowledgement while an average follows a much slower bearer.
        let is_outdated =
            sample.round_trip > intended_round_trip * 2 && self.size >= RESTART_SEGMENTS * self.min_chunk_bytes;
        let rate = match self.bytes_per_second {
            Some(rate) if is_outdated && measured < rate / 4 => measured,
            Some(rate) if measured < rate && fills_window => rate.midpoint(measured),
            rate => rate.unwrap_or_default().max(measured),
        };
        self.bytes_per_second = Some(rate);
        let share = if competes { self.bytes_in(MAX_COMPETING_ROUND_TRIP).min(COMPETING_WINDOW_BYTES) } else { 0 };
        let target = self.bytes_in(intended_round_trip).max(share);
        // A window grows only by what the link has just delivered.
        let growth = if self.size < LARGE_WINDOW_BYTES { sample.bytes } else { sample.bytes / 4 };
        let max = (self.size + growth).min(MAX_WINDOW_BYTES);
        self.peak_size = self.peak_size.max(self.size);
        self.size = target.min(max).max(2 * self.min_chunk_bytes);
        self.size = self.size.min(self.slow_link_size(base).unwrap_or(MAX_WINDOW_BYTES));
        // The data has crossed the old bearer, and its acknowledgement the new one.
        if sample.round_trip > intended_round_trip * 3 / 2 {
            self.drop_unused_space();
        }
    }

    /// Measures a segment's transmission time from the spacing of acknowledgements (packet pair). The shorter of two
    /// intervals counts, because the link may have been idle during the other.
    fn record_ack_interval(&mut self, interval: Duration, bytes: usize) {
        let interval = scale(interval, self.min_chunk_bytes, bytes);
        let sample = interval.min(std::mem::replace(&mut self.last_ack_interval, interval));
        let is_starved = sample <= STARVED_SEGMENT_TIME && self.size <= RESTART_SEGMENTS * self.min_chunk_bytes;
        self.starved_acks = if is_starved { self.starved_acks.saturating_add(1) } else { 0 };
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
