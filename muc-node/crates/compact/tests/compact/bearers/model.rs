//! Two flows on a link with one queue in each direction, in virtual time.
//!
//! As with TCP, a connection loses nothing: what a change of the bearer interrupts crosses the new bearer first, and a
//! burst of loss delays everything until the retransmission.

use std::collections::VecDeque;
use std::time::Duration;

use warren_compact::flow::{Flow, History, Measurement};
use warren_model::Bearer;

const SEGMENT_BYTES: u16 = 536;
/// The headers of IP, TCP and TLS.
const PACKET_OVERHEAD_BYTES: usize = 75;
const MESSAGE_BYTES: usize = 120;
const MESSAGE_INTERVAL: Duration = Duration::from_secs(45);
const HANDSHAKE_BYTES: usize = 1200;
const HANDSHAKE_ROUND_TRIPS: u32 = 4;
/// The retransmissions that are in the queue when a connection is reset.
const DUPLICATE_BYTES: usize = 3000;
const BURST_INTERVAL_SECONDS: u64 = 15;
/// When TCP has recovered from the bursts, which last up to 2 s. They occur in turn.
const BURST_RECOVERY_MILLIS: [u64; 5] = [750, 3750, 250, 1750, 3750];
/// A download fills the queue in this time, and then halves it.
const SAWTOOTH_MILLIS: u64 = 20_000;
const FULL_QUEUE_MILLIS: u64 = 1000;
/// As in the rooms: a file that nobody has requested stops if the rest is this many times too large.
const STOP_FACTOR: u64 = 4;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Shape {
    pub bytes_per_second: u32,
    /// The rate from site 1 to site 0.
    pub return_bytes_per_second: u32,
    pub round_trip: Duration,
    pub has_bursts: bool,
    /// A download from site 0 keeps the queue half full to full.
    pub is_shared: bool,
}

impl Shape {
    pub const FAST: Self = Self::new(10_000_000, 50);
    pub const VSAT: Self = Self::new(256_000, 700);
    pub const SATELLITE: Self = Self::new(9600, 600);
    pub const RADIO: Self = Self::new(2400, 2000);
    pub const HF: Self = Self::new(300, 4000);
    pub const GEOSTATIONARY: Self = Self::new(50_000_000, 600);
    pub const LOW_ORBIT: Self = Self { has_bursts: true, ..Self::FAST };
    pub const SHARED_VSAT: Self = Self { is_shared: true, ..Self::new(512_000, 700) };
    pub const ASYMMETRIC: Self = Self { return_bytes_per_second: 22_000 / 8, ..Self::new(88_000, 700) };

    pub const fn new(bits_per_second: u32, round_trip_millis: u64) -> Self {
        Self {
            bytes_per_second: bits_per_second / 8,
            return_bytes_per_second: bits_per_second / 8,
            round_trip: Duration::from_millis(round_trip_millis),
            has_bursts: false,
            is_shared: false,
        }
    }

    /// The direction from this site.
    fn seen_from(self, index: usize) -> Self {
        if index == 0 {
            self
        } else {
            Self { bytes_per_second: self.return_bytes_per_second, is_shared: false, ..self }
        }
    }

    /// When a chunk that is ready at `time` gets its turn.
    fn turn(self, time: Duration) -> Duration {
        if self.is_shared {
            let phase = u64::try_from(time.as_millis()).unwrap() % SAWTOOTH_MILLIS;
            return time + Duration::from_millis(FULL_QUEUE_MILLIS * (SAWTOOTH_MILLIS + phase) / SAWTOOTH_MILLIS / 2);
        }
        let burst = time.as_secs() / BURST_INTERVAL_SECONDS;
        let recovery = BURST_RECOVERY_MILLIS[usize::try_from(burst).unwrap() % BURST_RECOVERY_MILLIS.len()];
        let recovered_at = Duration::from_secs(burst * BURST_INTERVAL_SECONDS) + Duration::from_millis(recovery);
        if self.has_bursts { time.max(recovered_at) } else { time }
    }

    pub fn time_for(self, bytes: usize) -> Duration {
        Duration::from_secs(bytes as u64) / self.bytes_per_second
    }
}

#[derive(Clone, Copy, Debug, Default)]
struct Chunk {
    data_bytes: usize,
    padding: usize,
    is_request: bool,
    is_ack: bool,
    state: Option<Measurement>,
    /// The number of the chat message in the chunk.
    message: Option<usize>,
}

impl Chunk {
    fn ip_bytes(self) -> usize {
        let payload = self.data_bytes + self.padding;
        payload + payload.div_ceil(500).max(1) * PACKET_OVERHEAD_BYTES
    }
}

pub struct Site {
    index: usize,
    flow: Flow,
    announced: Option<Measurement>,
    last_arrival: Duration,
    /// The chunks on their way to the other site, with their arrival times.
    in_transit: VecDeque<(Duration, Chunk)>,
    busy_until: Duration,
    /// When each chat message was written.
    written: Vec<Duration>,
    sent_messages: usize,
    /// The delay of each message that has reached the other site.
    pub delays: Vec<Duration>,
    pub file_bytes: usize,
    /// Whether a user has requested the file. Otherwise it moves only while the other site admits its size.
    pub is_requested: bool,
    is_stopped: bool,
    pub stops: usize,
    /// Whether the bearer counted as slow, with one entry for each change.
    pub classes: Vec<bool>,
}

impl Site {
    fn new(index: usize) -> Self {
        Self {
            index,
            flow: Flow::new(SEGMENT_BYTES, true, History::default(), Duration::ZERO),
            announced: None,
            last_arrival: Duration::ZERO,
            in_transit: VecDeque::new(),
            busy_until: Duration::ZERO,
            written: Vec::new(),
            sent_messages: 0,
            delays: Vec::new(),
            file_bytes: 0,
            is_requested: true,
            is_stopped: false,
            stops: 0,
            classes: Vec::new(),
        }
    }

    pub fn bearer(&self) -> Option<Bearer> {
        self.flow.history().bearer()
    }

    pub fn undelivered_messages(&self) -> usize {
        self.written.len() - self.delays.len()
    }

    fn keepalive_at(&self) -> Option<Duration> {
        let seconds = if self.bearer().is_some_and(|bearer| !bearer.is_slow) { [30, 51] } else { [100, 170] };
        let interval = Duration::from_secs(seconds[self.index]);
        self.flow.window().waiting_since().is_none().then(|| self.last_arrival + interval)
    }

    fn apply_size_limit(&mut self, quick_file_bytes: u64) {
        let limit = if self.is_stopped { quick_file_bytes } else { quick_file_bytes.saturating_mul(STOP_FACTOR) };
        let is_stopped = !self.is_requested && self.file_bytes as u64 > limit;
        self.stops += usize::from(is_stopped && !self.is_stopped);
        self.is_stopped = is_stopped;
    }

    fn next_chunk(&mut self, now: Duration) -> Option<Chunk> {
        let window = self.flow.window();
        let measurement = self.flow.measurement();
        let state = measurement.filter(|new| self.announced.is_none_or(|known| new.differs_from(known)));
        let mut chunk = if state.is_some() {
            self.announced = state;
            Chunk { data_bytes: 10, state, ..Chunk::default() }
        } else if self.sent_messages < self.written.len() && (window.is_open() || window.has_reserve_for(MESSAGE_BYTES))
        {
            self.sent_messages += 1;
            Chunk { data_bytes: MESSAGE_BYTES, message: Some(self.sent_messages - 1), ..Chunk::default() }
        } else if self.flow.probe_at().is_some_and(|at| at <= now) {
            return Some(Chunk { padding: self.flow.send_probe(now), is_request: true, ..Chunk::default() });
        } else if self.file_bytes > 0 && !self.is_stopped && window.is_open() && !self.flow.is_measuring() {
            let data_bytes = window.file_chunk_bytes().min(self.file_bytes);
            self.file_bytes -= data_bytes;
            Chunk { data_bytes, ..Chunk::default() }
        } else if self.keepalive_at().is_some_and(|at| at <= now) {
            self.flow.send_keepalive(now);
            return Some(Chunk { is_request: true, ..Chunk::default() });
        } else {
            return None;
        };
        chunk.is_request = self.flow.send(chunk.data_bytes, now);
        Some(chunk)
    }

    fn transmit(&mut self, chunk: Chunk, shape: Option<Shape>, now: Duration) {
        let Some(shape) = shape else { return self.in_transit.push_back((Duration::MAX, chunk)) };
        let shape = shape.seen_from(self.index);
        self.busy_until = self.busy_until.max(shape.turn(now)) + shape.time_for(chunk.ip_bytes());
        self.in_transit.push_back((self.busy_until + shape.round_trip / 2, chunk));
    }
}

pub struct Model {
    pub sites: [Site; 2],
    /// `None` during an outage.
    shape: Option<Shape>,
    pub now: Duration,
    /// When the handshake ends, while there is no connection.
    connects_at: Option<Duration>,
    /// When both sites send their next chat message. `None` disables chat.
    pub next_message: Option<Duration>,
    pub resets: usize,
    pub ip_bytes: usize,
}

impl Model {
    pub fn new(shape: Shape) -> Self {
        Self {
            sites: [0, 1].map(Site::new),
            shape: Some(shape),
            now: Duration::ZERO,
            connects_at: Some(Duration::ZERO),
            next_message: Some(MESSAGE_INTERVAL),
            resets: 0,
            ip_bytes: 0,
        }
    }

    pub fn set_shape(&mut self, shape: Option<Shape>) {
        self.shape = shape;
        for site in &mut self.sites {
            site.busy_until = self.now;
            for (_, chunk) in std::mem::take(&mut site.in_transit) {
                site.transmit(chunk, shape, self.now);
            }
        }
        self.connects_at = self.connects_at.map(|_| self.handshake_end(0));
    }

    fn handshake_end(&self, queued_bytes: usize) -> Duration {
        let end = |shape: Shape| {
            self.now + shape.round_trip * HANDSHAKE_ROUND_TRIPS + shape.time_for(queued_bytes + HANDSHAKE_BYTES)
        };
        self.shape.map_or(Duration::MAX, end)
    }

    /// Runs until both files are sent, and returns the time. Panics after `limit`.
    pub fn finish_files(&mut self, limit: Duration) -> Duration {
        let start = self.now;
        while self.sites.iter().any(|site| site.file_bytes > 0) {
            let rest = self.sites.each_ref().map(|site| (site.file_bytes, site.bearer()));
            assert!(self.now < start + limit, "{:?}: {rest:?}", self.shape);
            self.run(Duration::from_millis(500));
        }
        self.now.saturating_sub(start)
    }

    pub fn run(&mut self, duration: Duration) {
        let end = self.now + duration;
        loop {
            self.step();
            match self.next_event().filter(|at| *at < end) {
                Some(at) => self.now = at.max(self.now + Duration::from_micros(1)),
                None => break,
            }
        }
        self.now = end;
    }

    fn next_event(&self) -> Option<Duration> {
        let of_site = |site: &Site| {
            let arrival = site.in_transit.front().map(|(at, _)| *at);
            [arrival, site.flow.probe_at(), site.flow.stuck_at(), site.flow.deadline(), site.keepalive_at()]
        };
        let of_link = self.connects_at.or_else(|| self.sites.iter().flat_map(of_site).flatten().min());
        of_link.into_iter().chain(self.next_message).min()
    }

    fn step(&mut self) {
        let now = self.now;
        if let Some(at) = self.next_message.as_mut().filter(|at| **at <= now) {
            *at = now + MESSAGE_INTERVAL;
            self.sites.iter_mut().for_each(|site| site.written.push(now));
        }
        if self.connects_at.take_if(|at| *at <= now).is_some() {
            self.connect();
        }
        if self.connects_at.is_some() {
            return;
        }
        for from in 0..2 {
            while let Some((_, chunk)) = self.sites[from].in_transit.pop_front_if(|(at, _)| *at <= now) {
                self.receive(from, chunk);
            }
        }
        if self.sites.iter().any(|site| site.flow.stuck_at().is_some_and(|at| at <= now)) {
            self.resets += 1;
            self.connects_at = Some(self.handshake_end(DUPLICATE_BYTES));
            return;
        }
        let bearers = self.sites.each_ref().map(Site::bearer);
        for site in &mut self.sites {
            site.flow.tick(now);
            site.apply_size_limit(bearers[1 - site.index].map_or(u64::MAX, |bearer| bearer.quick_file_bytes));
            while let Some(chunk) = site.next_chunk(now) {
                self.ip_bytes += chunk.ip_bytes();
                site.transmit(chunk, self.shape, now);
            }
            let is_slow = site.bearer().map(|bearer| bearer.is_slow);
            site.classes.extend(is_slow.filter(|is_slow| site.classes.last() != Some(is_slow)));
        }
    }

    fn connect(&mut self) {
        let now = self.now;
        for site in &mut self.sites {
            site.flow = Flow::new(SEGMENT_BYTES, true, site.flow.history(), now);
            site.flow.on_peer_state(None, now);
            site.in_transit.clear();
            site.announced = None;
            site.busy_until = now;
            site.last_arrival = now;
            site.sent_messages = site.delays.len();
            // The first request precedes all stanzas.
            let chunk = Chunk { padding: site.flow.send_probe(now), is_request: true, ..Chunk::default() };
            site.transmit(chunk, self.shape, now);
        }
    }

    fn receive(&mut self, from: usize, chunk: Chunk) {
        let now = self.now;
        if let Some(number) = chunk.message {
            let sender = &mut self.sites[from];
            assert_eq!(number, sender.delays.len(), "a message was lost or doubled");
            sender.delays.push(now.saturating_sub(sender.written[number]));
        }
        let site = &mut self.sites[1 - from];
        site.last_arrival = now;
        if chunk.data_bytes > 0 {
            site.flow.on_data(chunk.data_bytes, now);
        }
        if chunk.padding > 0 {
            site.flow.on_heartbeat(now);
        }
        if chunk.state.is_some() {
            site.flow.on_peer_state(chunk.state, now);
        }
        if chunk.is_ack {
            site.flow.acknowledge(now).expect("an acknowledgement has a request");
        }
        if chunk.is_request {
            self.ip_bytes += PACKET_OVERHEAD_BYTES;
            site.transmit(Chunk { is_ack: true, ..Chunk::default() }, self.shape, now);
        }
    }
}
