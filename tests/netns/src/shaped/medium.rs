//! The queues, the rate and the delay of a link. It has no I/O and no clock, so it also runs in virtual time.

use std::collections::VecDeque;
use std::time::Duration;

use fastrand::Rng;

/// The properties of a bearer.
#[derive(Clone, Copy, Debug)]
pub struct Shape {
    /// The rate of each direction. It applies to whole IP packets, including their headers.
    pub bits_per_second: u32,
    /// Replaces that rate for the packets from end 1.
    pub return_bits_per_second: Option<u32>,
    /// The propagation delay of both directions together. The time to transmit a packet is added to it.
    pub round_trip: Duration,
    /// The drop-tail queue in front of each direction, as in a modem or a router.
    pub queue_bytes: usize,
    /// The share of packets that are transmitted, but do not arrive.
    pub loss_per_mille: u16,
    /// Once in this time, both directions lose all packets for a random time of up to [`Shape::MAX_BURST`].
    pub burst_interval: Option<Duration>,
    /// Makes the link half duplex. A change of direction then takes this long.
    pub turnaround: Option<Duration>,
}

impl Shape {
    /// A broadband connection.
    pub const FAST: Self = Self::new(10_000_000, Duration::from_millis(50));
    /// A narrowband satellite service.
    pub const SATELLITE: Self = Self::new(9600, Duration::from_millis(600));
    /// A data radio.
    pub const RADIO: Self = Self::new(2400, Duration::from_secs(2));
    /// A high-frequency radio.
    pub const HF: Self = Self::new(300, Duration::from_secs(4));

    /// A satellite in low orbit, which hands its terminals over every 15 s.
    pub const LOW_ORBIT: Self = Self { loss_per_mille: 1, burst_interval: Some(Duration::from_secs(15)), ..Self::FAST };
    /// The longest burst of loss.
    pub const MAX_BURST: Duration = Duration::from_secs(2);

    /// A full-duplex link without loss, and with queues of 64 KiB.
    ///
    /// # Panics
    /// If the rate is zero.
    pub const fn new(bits_per_second: u32, round_trip: Duration) -> Self {
        assert!(bits_per_second > 0, "the rate of a link must be positive");
        Self {
            bits_per_second,
            round_trip,
            return_bits_per_second: None,
            queue_bytes: 64 << 10,
            loss_per_mille: 0,
            burst_interval: None,
            turnaround: None,
        }
    }

    fn transmission_time(self, from: usize, bytes: usize) -> Duration {
        let rate = self.return_bits_per_second.filter(|_| from == 1).unwrap_or(self.bits_per_second);
        Duration::from_secs(8) * u32::try_from(bytes).unwrap_or(u32::MAX) / rate
    }

    /// Each burst ends with its interval.
    fn is_in_burst(self, time: Duration, seed: u64) -> bool {
        self.burst_interval.is_some_and(|interval| {
            let number = u32::try_from(time.as_millis() / interval.as_millis()).unwrap_or_default();
            let length = Self::MAX_BURST.mul_f64(Rng::with_seed(seed ^ u64::from(number)).f64());
            time + length >= interval * (number + 1)
        })
    }
}

/// Carries packets between the ends 0 and 1. Times count from any fixed instant, and must not decrease.
#[derive(Debug)]
pub struct Medium {
    shape: Shape,
    seed: u64,
    rng: Rng,
    /// Indexed by the sending end.
    directions: [Direction; 2],
    /// The end that transmitted last, and the start of its turn.
    turn: (usize, Duration),
}

#[derive(Debug, Default)]
struct Direction {
    /// Each packet has the time at which it was sent.
    queue: VecDeque<(Duration, Vec<u8>)>,
    queued_bytes: usize,
    busy_until: Duration,
    /// Each packet has the time of its arrival.
    in_flight: VecDeque<(Duration, Vec<u8>)>,
}

impl Medium {
    /// `seed` decides which packets are lost.
    pub fn new(shape: Shape, seed: u64) -> Self {
        Self { shape, seed, rng: Rng::with_seed(seed), directions: Default::default(), turn: (0, Duration::ZERO) }
    }

    /// Returns false if the queue is full, which drops the packet.
    pub fn send(&mut self, from: usize, packet: Vec<u8>, now: Duration) -> bool {
        self.transmit_until(now);
        let direction = &mut self.directions[from];
        if direction.queued_bytes + packet.len() > self.shape.queue_bytes {
            return false;
        }
        direction.queued_bytes += packet.len();
        direction.queue.push_back((now, packet));
        true
    }

    /// Returns the next packet that has arrived at the end `to`.
    pub fn receive(&mut self, to: usize, now: Duration) -> Option<Vec<u8>> {
        self.transmit_until(now);
        let (_, packet) = self.directions[1 - to].in_flight.pop_front_if(|(arrival, _)| *arrival <= now)?;
        Some(packet)
    }

    /// When to call [`Self::receive`] again for both ends. Sending a packet can make this time earlier.
    pub fn next_deadline(&self) -> Option<Duration> {
        let arrivals = self.directions.iter().filter_map(|direction| Some(direction.in_flight.front()?.0));
        arrivals.chain(self.next_transmission().map(|(start, _)| start)).min()
    }

    /// The bytes that wait for their transmission.
    pub fn queued_bytes(&self, from: usize) -> usize {
        self.directions[from].queued_bytes
    }

    fn transmit_until(&mut self, now: Duration) {
        while let Some((start, from)) = self.next_transmission().filter(|(start, _)| *start <= now) {
            let direction = &mut self.directions[from];
            let Some((_, packet)) = direction.queue.pop_front() else { return };
            direction.queued_bytes -= packet.len();
            direction.busy_until = start + self.shape.transmission_time(from, packet.len());
            if self.rng.u16(..1000) >= self.shape.loss_per_mille && !self.shape.is_in_burst(start, self.seed) {
                direction.in_flight.push_back((direction.busy_until + self.shape.round_trip / 2, packet));
            }
            if from != self.turn.0 {
                self.turn = (from, start);
            }
        }
    }

    /// Returns the start of the next transmission, and its sender.
    ///
    /// In a half-duplex turn, an end sends what it had queued at the start. It continues only with packets that are
    /// older than those of the other end, so neither end starves.
    fn next_transmission(&self) -> Option<(Duration, usize)> {
        let oldest = |end: usize| self.directions[end].queue.front().map(|(sent_at, _)| *sent_at);
        let Some(turnaround) = self.shape.turnaround else {
            return (0..2).filter_map(|end| Some((oldest(end)?.max(self.directions[end].busy_until), end))).min();
        };
        let (holder, turn_start) = self.turn;
        let free_at = self.directions[holder].busy_until;
        match (oldest(holder), oldest(1 - holder)) {
            (Some(own), other) if other.is_none_or(|other| own <= other.max(turn_start)) => {
                Some((own.max(free_at), holder))
            }
            (_, other) => Some((other?.max(free_at) + turnaround, 1 - holder)),
        }
    }
}
