//! The window on a link that is saturated.

use std::collections::VecDeque;
use std::time::Duration;

use warren_compact::flow::{Flow, History, Window};

/// A link with one queue, on which a sender always has data.
struct Saturated {
    flow: Flow,
    now: Duration,
    busy_until: Duration,
    acks: VecDeque<Duration>,
    chunk_bytes: fn(&Window) -> usize,
}

impl Saturated {
    fn new(segment_bytes: u16) -> Self {
        let now = Duration::ZERO;
        let flow = Flow::new(segment_bytes, false, History::default(), now);
        Self { flow, now, busy_until: now, acks: VecDeque::new(), chunk_bytes: Window::chunk_bytes }
    }

    /// Returns the percentage of the link that was used, and the longest time that a chunk spent in its queue.
    fn run(&mut self, bytes_per_second: u32, round_trip: Duration, duration: Duration) -> (u128, Duration) {
        let (start, mut busy, mut max_queue) = (self.now, Duration::ZERO, Duration::ZERO);
        while self.now < start + duration {
            while self.flow.window().is_open() {
                let bytes = (self.chunk_bytes)(self.flow.window());
                let transmission = Duration::from_secs(bytes as u64) / bytes_per_second;
                max_queue = max_queue.max(self.busy_until.saturating_sub(self.now));
                self.busy_until = self.busy_until.max(self.now) + transmission;
                busy += transmission;
                assert!(self.flow.send(bytes, self.now));
                self.acks.push_back(self.busy_until + round_trip);
            }
            self.now = self.acks.pop_front().unwrap().max(self.now);
            self.flow.acknowledge(self.now).unwrap();
        }
        (busy.as_micros() * 100 / self.now.saturating_sub(start).as_micros(), max_queue)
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
        let measured = link.flow.window().bytes_per_second().unwrap();
        assert!(measured.abs_diff(rate.into()) <= u64::from(rate / 10 + 1), "{measured} of {rate} B/s");
    }
}

#[test]
fn file_chunks_span_two_segments_only_where_the_link_stays_busy_and_responsive() {
    for (rate, round_trip_ms, expected) in [(1000, 600, 1024), (1000, 3000, 1024), (260, 4000, 500)] {
        let mut link = Saturated { chunk_bytes: Window::file_chunk_bytes, ..Saturated::new(536) };
        let (used, _) = link.run(rate, Duration::from_millis(round_trip_ms), Duration::from_mins(10));
        assert!(used >= 95, "{rate} B/s: {used} %");
        assert_eq!(link.flow.window().file_chunk_bytes(), expected, "{rate} B/s");
    }
}

#[test]
fn an_inflated_round_trip_leaves_no_slow_segment_in_the_queue() {
    let (mut link, round_trip) = (Saturated::new(256), Duration::from_millis(6500));
    link.flow.send(20, link.now);
    link.now += Duration::from_secs(14);
    link.flow.acknowledge(link.now);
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
        link.flow.acknowledge(at);
    }
    let (rate, mut requests) = (link.flow.window().bytes_per_second(), 0);
    for second in 1..=100 {
        let now = link.now + Duration::from_secs(second);
        if link.flow.send(90, now) {
            requests += 1;
            link.flow.acknowledge(now + Duration::from_millis(60));
        }
    }
    assert!((5..=10).contains(&requests), "{requests}");
    assert_eq!(link.flow.window().bytes_per_second(), rate);
    assert_eq!(link.flow.acknowledge(link.now), None);
}

#[test]
fn the_window_fills_a_link_whose_delay_has_grown() {
    let mut link = Saturated::new(536);
    link.run(1_000_000, Duration::from_millis(50), Duration::from_secs(10));
    let round_trip = Duration::from_millis(900);
    link.run(32_000, round_trip, Duration::from_mins(1));
    let (used, _) = link.run(32_000, round_trip, Duration::from_mins(1));
    assert!(used >= 90, "{used} %");
}

#[test]
fn chat_in_both_directions_requests_an_acknowledgement_only_every_few_kilobytes() {
    let mut flow = Flow::new(536, true, History::default(), Duration::ZERO);
    let mut requests = 0;
    for second in (0..600).step_by(6) {
        let now = Duration::from_secs(second);
        if flow.send(90, now) {
            requests += 1;
            flow.acknowledge(now + Duration::from_millis(800)).unwrap();
        }
        flow.on_data(90, now + Duration::from_secs(3));
    }
    assert_eq!(requests, 3);
}

#[test]
fn a_sender_that_has_paused_sends_no_burst() {
    let mut link = Saturated::new(536);
    link.run(1_250_000, Duration::from_millis(50), Duration::from_secs(10));
    while let Some(at) = link.acks.pop_front() {
        link.now = at;
        link.flow.acknowledge(at);
    }
    let now = link.now + Duration::from_millis(100);
    link.flow.tick(now);
    while link.flow.window().is_open() {
        link.flow.send(link.flow.window().chunk_bytes(), now);
    }
    assert!(link.flow.window().requested_bytes() < 6 << 10, "{:?}", link.flow);
}

/// The kernel would repeat all lost data when the slower bearer delivers its first response, about 5 s after the fall.
#[test]
fn late_acknowledgements_postpone_a_reset_only_while_they_continue() {
    let millis = Duration::from_millis;
    for (late_by, reset_by) in [(2000, 4000), (3800, 4800)] {
        let mut link = Saturated::new(536);
        link.flow.on_peer_state(None, link.now);
        link.run(1_250_000, millis(50), millis(500));
        let fall = link.now;
        for _ in 0..link.acks.len() / 2 {
            link.flow.acknowledge(fall + millis(late_by));
        }
        let stuck_for = link.flow.stuck_at().unwrap().saturating_sub(fall);
        assert!((millis(reset_by - 200)..=millis(reset_by)).contains(&stuck_for), "{stuck_for:?}");
    }
}
