//! The schedule of the attempts to reach a peer. It must not congest a bearer of 300 bit/s, which carries one SYN in 1.6 s.
//!
//! The kernel repeats a SYN six times within 7 s, and then with exponential backoff, so overlapping attempts are expensive.
//! One *patient* attempt therefore finds a slow bearer. Beside it, *quick* attempts end before their first repetition, and
//! find a fast bearer sooner. If the last known round trip is longer than that, they wait for it.

use std::time::Duration;

use super::tuning::Tuning;

/// Ends a quick attempt before the kernel's first retransmission, which follows after 1 s.
pub(super) const QUICK_TIMEOUT: Duration = Duration::from_millis(950);
/// A longer round trip belongs to a bearer that cannot carry the repetitions.
const MAX_AWAITED_ROUND_TRIP: Duration = Duration::from_secs(4);
const ROUND_TRIP_MARGIN: Duration = Duration::from_millis(250);
/// The time for a proxy's own connection and for the first TLS message.
const FIRST_RESPONSE_ROUND_TRIPS: u32 = 4;
/// By then, the kernel's repetitions have thinned out, and a bearer of 300 bit/s has answered.
pub(super) const FIRST_QUICK_DELAY: Duration = Duration::from_secs(9);
const MIN_QUICK_INTERVAL: Duration = Duration::from_secs(6);
const MAX_QUICK_INTERVAL: Duration = Duration::from_mins(1);
/// Each limit is just below one of the kernel's repetitions.
const MIN_PATIENCE: Duration = Duration::from_secs(18);
const MAX_PATIENCE: Duration = Duration::from_secs(64);
const MIN_PAUSE: Duration = Duration::from_secs(1);
/// An adaptive link first allows a handshake this much silence, so that it soon gives up on a frozen server.
const MIN_HANDSHAKE_SILENCE: Duration = Duration::from_secs(30);
const HANDSHAKE_SILENCE_ROUND_TRIPS: u32 = 60;

/// The limits for the next attempt.
#[derive(Clone, Copy, Debug)]
pub(super) struct Redial {
    tuning: &'static Tuning,
    /// The time since the first of the failed attempts. `None` for a domain that is not a peer.
    failing_for: Option<Duration>,
    /// The last known round trip, if it is short enough for quick attempts.
    round_trip: Option<Duration>,
}

impl Redial {
    pub fn new(tuning: &'static Tuning, failing_for: Option<Duration>, round_trip: Option<Duration>) -> Self {
        Self { tuning, failing_for, round_trip: round_trip.filter(|time| *time <= MAX_AWAITED_ROUND_TRIP) }
    }

    /// The time allowed for the patient attempt.
    pub fn patience(self) -> Duration {
        let grown = self.failing_for.map(|time| time.clamp(MIN_PATIENCE, MAX_PATIENCE));
        // The last quick attempt ends with the patient one.
        grown.unwrap_or_default().max(self.tuning.connect_timeout) + self.quick_timeout().saturating_sub(QUICK_TIMEOUT)
    }

    /// `None` if there are no quick attempts.
    pub fn quick_interval(self) -> Option<Duration> {
        let failing_for = self.failing_for.filter(|_| self.tuning.has_quick_attempts)?;
        Some((failing_for / 100).clamp(MIN_QUICK_INTERVAL, MAX_QUICK_INTERVAL).max(self.quick_timeout() * 2))
    }

    /// The time allowed for a quick attempt. It ends just before one of the kernel's repetitions.
    pub fn quick_timeout(self) -> Duration {
        let awaited = self.round_trip.unwrap_or_default() + ROUND_TRIP_MARGIN;
        Duration::from_secs(awaited.saturating_sub(QUICK_TIMEOUT).as_millis().div_ceil(1000).try_into().unwrap_or(0))
            + QUICK_TIMEOUT
    }

    /// How long a further handshake waits for the server's first bytes, beside one that has got none after connecting in
    /// `connect_time`. A proxy may have accepted that connection during an outage, and may never forward it.
    ///
    /// `None` unless the bearer is known to carry further handshakes, and the connection was quick enough for a proxy.
    pub fn first_response_timeout(self, connect_time: Duration) -> Option<Duration> {
        let round_trip = self.round_trip.filter(|_| connect_time < QUICK_TIMEOUT)?;
        Some(self.quick_interval()?.max(round_trip * FIRST_RESPONSE_ROUND_TRIPS))
    }

    /// Caps the backoff after an attempt that has reached no server.
    pub fn max_pause(self) -> Duration {
        match self.failing_for {
            Some(time) if self.tuning.has_quick_attempts => (time / 16).clamp(MIN_PAUSE, MIN_QUICK_INTERVAL),
            _ => Duration::MAX,
        }
    }

    /// The longest silence during the handshake that follows a TCP handshake of `connect_time`.
    pub fn handshake_silence(self, connect_time: Duration) -> Duration {
        if !self.tuning.is_adaptive() {
            return self.tuning.stall_timeout;
        }
        let expected = connect_time * HANDSHAKE_SILENCE_ROUND_TRIPS;
        expected.max(self.failing_for.unwrap_or_default() * 2).clamp(MIN_HANDSHAKE_SILENCE, self.tuning.stall_timeout)
    }
}

#[cfg(test)]
mod tests {
    use warren_model::{FastSettings, PeerConfig};

    use super::*;

    /// The seconds at which Linux 6.5 and later send the SYNs of one attempt. Earlier kernels send fewer.
    const KERNEL_SYNS: [u64; 11] = [0, 1, 2, 3, 4, 5, 7, 11, 19, 35, 67];
    const SYN_TIME_AT_300_BITS: Duration = Duration::from_millis(1600);

    /// The times of the SYNs to an address that never responds.
    fn syns(peer: &PeerConfig, outage: Duration) -> Vec<Duration> {
        let mut syns = Vec::new();
        let mut start = Duration::ZERO;
        while start < outage {
            let redial = Redial::new(Tuning::of(peer), Some(start), None);
            let quick =
                redial.quick_interval().into_iter().flat_map(|step| (0..20).map(move |n| FIRST_QUICK_DELAY + step * n));
            let offsets = KERNEL_SYNS.map(Duration::from_secs).into_iter().chain(quick);
            syns.extend(offsets.filter(|offset| *offset < redial.patience()).map(|offset| start + offset));
            start += redial.patience() + redial.max_pause().min(Duration::from_secs(30));
        }
        syns.sort();
        syns
    }

    fn peers() -> [PeerConfig; 4] {
        let slow = PeerConfig { slow: true, ..PeerConfig::default() };
        let auto = PeerConfig { auto: Some(FastSettings::default()), ..slow.clone() };
        [PeerConfig::default(), auto, slow.clone(), PeerConfig { hf: true, ..slow }]
    }

    #[test]
    fn no_profile_builds_a_queue_on_a_bearer_of_300_bits_per_second() {
        let day = Duration::from_hours(24);
        for peer in peers() {
            let syns = syns(&peer, day);
            let mut busy_until = Duration::ZERO;
            for syn in &syns {
                busy_until = busy_until.max(*syn) + SYN_TIME_AT_300_BITS;
                assert!(busy_until < *syn + Duration::from_secs(12), "{peer:?} at {syn:?}");
            }
            let busy = SYN_TIME_AT_300_BITS * u32::try_from(syns.len()).unwrap();
            assert!(busy < day * 3 / 10, "{peer:?}: {busy:?}");
        }
    }

    #[test]
    fn a_quick_attempt_waits_for_the_last_known_round_trip() {
        let redial =
            |millis| Redial::new(Tuning::of(&peers()[1]), Some(Duration::ZERO), Some(Duration::from_millis(millis)));
        let timeouts = [50, 690, 730, 2500, 4000, 8000].map(|millis| redial(millis).quick_timeout().as_millis());
        assert_eq!(timeouts, [950, 950, 1950, 2950, 4950, 950]);
        assert_eq!(redial(2500).quick_interval(), Some(MIN_QUICK_INTERVAL));
    }

    #[test]
    fn a_fast_bearer_is_found_within_eight_seconds_of_an_outage_of_ten_minutes() {
        for peer in &peers()[..3] {
            let syns = syns(peer, Duration::from_mins(10));
            let longest_gap = syns.windows(2).map(|pair| pair[1].saturating_sub(pair[0])).max().unwrap();
            assert!(longest_gap <= Duration::from_secs(8), "{peer:?}: {longest_gap:?}");
        }
    }
}
