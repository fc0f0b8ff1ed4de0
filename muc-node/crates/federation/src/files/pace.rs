//! Sizes the requests to a peer from the measured delivery rate and round trip.

use std::time::Duration;

use warren_model::{LinkProfile, PeerConfig};

use super::signal::{MAX_BLOCK_BYTES, MAX_BLOCK_PIECES, MAX_PIECE_BYTES, MIN_PIECE_BYTES};

/// The time for which a piece occupies the link. Chat cannot interrupt a piece.
const PIECE_TIME: Duration = Duration::from_millis(700);
/// The data beyond one round trip on a compact link, where it waits in the sender's queue and chat passes it.
const COMPACT_QUEUE_TIME: Duration = Duration::from_secs(16);
/// The same on an XML stream, where it waits in socket buffers ahead of chat.
const XML_QUEUE_TIME: Duration = Duration::from_millis(500);
/// A longer wait is the result of a backlog.
const MAX_ROUND_TRIP: Duration = Duration::from_secs(30);
/// Each block costs a request and a row in the store.
const MIN_BLOCK_BYTES: usize = 1024;
/// One measurement changes the rate by at most this factor.
const MAX_RATE_STEP: usize = 4;
/// One block arrives while the next one waits in the sender's queue.
const MIN_BLOCKS: usize = 2;
/// A peer queues 16 requests, and one of them may be a ping.
const MAX_BLOCKS: usize = 15;

#[derive(Debug)]
pub struct Pace {
    bytes_per_second: usize,
    initial_rate: usize,
    /// Suits the profile's lowest rates, to which the link may drop while large blocks are outstanding.
    max_piece_bytes: usize,
    /// The shortest time from a request to a response.
    round_trip: Option<Duration>,
    queue_time: Duration,
}

impl Pace {
    pub fn new(peer: &PeerConfig) -> Self {
        let (initial_rate, max_piece_bytes) = match peer.profile() {
            LinkProfile::Hf => (256, MIN_PIECE_BYTES),
            LinkProfile::Slow => (1024, 768),
            LinkProfile::Normal => (64 << 10, MAX_PIECE_BYTES),
        };
        Self {
            bytes_per_second: initial_rate,
            initial_rate,
            max_piece_bytes,
            round_trip: None,
            queue_time: XML_QUEUE_TIME,
        }
    }

    /// Returns to slow start, because the link may have changed since the last measurement.
    pub(super) fn restart(&mut self) {
        self.bytes_per_second = self.bytes_per_second.min(self.initial_rate);
    }

    pub fn set_compact(&mut self, is_compact: bool) {
        self.queue_time = if is_compact { COMPACT_QUEUE_TIME } else { XML_QUEUE_TIME };
    }

    fn bytes_in(&self, time: Duration) -> usize {
        usize::try_from(self.bytes_per_second as u128 * time.as_millis() / 1000).unwrap_or(usize::MAX)
    }

    pub(super) fn piece_bytes(&self) -> usize {
        self.bytes_in(PIECE_TIME).clamp(MIN_PIECE_BYTES, self.max_piece_bytes)
    }

    /// Whether chat can wait behind a piece of this size.
    pub(super) fn admits_piece(&self, bytes: usize) -> bool {
        bytes <= self.max_piece_bytes
    }

    /// The data that should be outstanding.
    fn window_bytes(&self) -> usize {
        self.bytes_in(self.round_trip.unwrap_or_default() + self.queue_time)
    }

    /// Half of the window, in whole pieces.
    pub(super) fn block_bytes(&self) -> usize {
        let piece = self.piece_bytes();
        let pieces = (self.window_bytes() / 2).max(MIN_BLOCK_BYTES).div_ceil(piece);
        pieces.min(MAX_BLOCK_PIECES.into()).min(MAX_BLOCK_BYTES / piece) * piece
    }

    /// The blocks that should be outstanding. More than the minimum cover a long round trip on a fast link.
    pub(super) fn max_blocks(&self) -> usize {
        // The surplus of half a round trip lets the measured rate grow.
        let in_transit = self.bytes_in(self.round_trip.unwrap_or_default() * 3 / 2);
        (MIN_BLOCKS + in_transit / MAX_BLOCK_BYTES).min(MAX_BLOCKS)
    }

    pub(super) fn record_response(&mut self, after: Duration) {
        self.round_trip = Some(self.round_trip.unwrap_or(MAX_ROUND_TRIP).min(after));
    }

    /// Records that `bytes` arrived within `time`. Only a full window can show that the link has become slower.
    pub(super) fn record_delivery(&mut self, bytes: usize, time: Duration, was_window_full: bool) {
        let sample = usize::try_from(bytes as u128 * 1000 / time.as_millis().max(1)).unwrap_or(usize::MAX);
        let rate = self.bytes_per_second;
        let min = if was_window_full { rate.div_ceil(MAX_RATE_STEP) } else { rate };
        self.bytes_per_second = sample.clamp(min, rate.saturating_mul(MAX_RATE_STEP));
        // A longer route looks like a queue, and shrinks the window. The smallest window causes hardly any queue.
        if self.window_bytes() < 2 * MIN_BLOCK_BYTES {
            self.round_trip = None;
        }
    }
}
