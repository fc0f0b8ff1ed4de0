//! Estimates the wait behind a backlog from the pace of the peer's acknowledgements. That pace already reflects the
//! encoding and the other rooms on the link.

use std::time::Duration;

use warren_model::Seq;

/// Fewer unacknowledged stanzas are ordinary live traffic.
pub const MIN_BACKLOG_STANZAS: usize = 8;
/// The pace is averaged over one to two such periods.
const PERIOD: Duration = Duration::from_mins(2);
const MIN_WAIT_SECONDS: u32 = 5;
/// An estimate is rounded up to one of these, or to whole hours, so that it rarely changes.
const STEPS_SECONDS: [u32; 12] = [15, 30, 60, 120, 180, 300, 420, 600, 900, 1200, 1800, 2700];

#[derive(Clone, Copy, Debug)]
struct Sample {
    at: Duration,
    acked: Seq,
}

/// The start of the previous period, the start of the current one, and the newest acknowledgement.
#[derive(Debug, Default)]
pub struct Progress(Option<[Sample; 3]>);

impl Progress {
    pub fn record(&mut self, acked: Seq, has_backlog: bool, now: Duration) {
        let sample = Sample { at: now, acked };
        self.0 = has_backlog.then(|| match self.0 {
            None => [sample; 3],
            Some(samples @ [.., newest]) if acked <= newest.acked => samples,
            Some([_, current, _]) if now >= current.at + PERIOD => [current, sample, sample],
            Some([previous, current, _]) => [previous, current, sample],
        });
    }

    /// The seconds until the peer has the position `seq`. `None` if the wait is short or the pace is unknown.
    pub fn wait_for(&self, seq: Seq) -> Option<u32> {
        let [first, _, last] = self.0?;
        let remaining = u128::from(seq.0.checked_sub(last.acked.0)?);
        let elapsed = last.at.saturating_sub(first.at).as_millis();
        let millis = (remaining * elapsed).checked_div(u128::from(last.acked.0 - first.acked.0))?;
        let seconds = u32::try_from(millis / 1000).ok().filter(|seconds| *seconds >= MIN_WAIT_SECONDS)?;
        STEPS_SECONDS.into_iter().find(|step| *step >= seconds).or(seconds.checked_next_multiple_of(3600))
    }
}
