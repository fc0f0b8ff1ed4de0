//! Spreads the delays between reconnection attempts.

use std::time::Duration;

/// Returns between half of `delay` and all of it, so that nodes that lost the same server do not reconnect
/// simultaneously. `seed` should differ between nodes and calls.
pub fn jitter(delay: Duration, seed: u64) -> Duration {
    let half = delay / 2;
    half + half.mul_f64(fraction(seed))
}

/// Maps a seed to a pseudorandom number in `0..1`, using the SplitMix64 finalizer.
fn fraction(seed: u64) -> f64 {
    let mut x = seed.wrapping_add(0x9e37_79b9_7f4a_7c15);
    x = (x ^ (x >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    x = (x ^ (x >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    x ^= x >> 31;
    let upper = u32::try_from(x >> 32).unwrap_or_default();
    f64::from(upper) / (f64::from(u32::MAX) + 1.0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn jitter_covers_the_upper_half_of_the_delay() {
        let first = |seed| jitter(Duration::from_secs(8), seed).as_secs();
        let waits: std::collections::BTreeSet<_> = (0..100).map(first).collect();
        assert_eq!(waits.into_iter().collect::<Vec<_>>(), [4, 5, 6, 7]);
    }
}
