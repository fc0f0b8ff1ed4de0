//! The schedule of the attempts to reach a peer. It must not congest a bearer of 300 bit/s, which carries one SYN in 1.6 s.
//!
//! The kernel repeats a SYN six times within 7 s, and then with exponential backoff, so overlapping attempts are expensive.
//! One *patient* attempt therefore finds a slow bearer. Beside it, *quick* attempts end before their first repetition, and
//! find a fast bearer sooner.

use std::time::Duration;

use super::tuning::Tuning;

/// Ends a quick attempt before the kernel's first retransmission, which follows after 1 s.
pub(super) const QUICK_TIMEOUT: Duration = Duration::from_millis(950);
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
}

impl Redial {
    pub fn new(tuning: &'static Tuning, failing_for: Option<Duration>) -> Self {
        Self { tuning, failing_for }
    }

    /// The time allowed for the patient attempt.
    pub fn patience(self) -> Duration {
        let grown = self.failing_for.map(|time| time.clamp(MIN_PATIENCE, MAX_PATIENCE));
        grown.unwrap_or_default().max(self.tuning.connect_timeout)
    }

    /// `None` if there are no quick attempts.
    pub fn quick_interval(self) -> Option<Duration> {
        let failing_for = self.failing_for.filter(|_| self.tuning.has_quick_attempts)?;
        Some((failing_for / 100).clamp(MIN_QUICK_INTERVAL, MAX_QUICK_INTERVAL))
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
            let redial = Redial::new(Tuning::of(peer), Some(start));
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
    fn a_fast_bearer_is_found_within_eight_seconds_of_an_outage_of_ten_minutes() {
        for peer in &peers()[..3] {
            let syns = syns(peer, Duration::from_mins(10));
            let longest_gap = syns.windows(2).map(|pair| pair[1].saturating_sub(pair[0])).max().unwrap();
            assert!(longest_gap <= Duration::from_secs(8), "{peer:?}: {longest_gap:?}");
        }
    }
}
