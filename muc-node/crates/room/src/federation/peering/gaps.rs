//! Collects the gaps of one peering for their notices. A repeated report counts once, and gaps that follow each other
//! closely share a notice.

use std::time::Duration;

use super::Peering;
use crate::federation::gap::{Gap, GapDirection};

/// The shortest interval between the notices for one peering and direction.
const NOTICE_INTERVAL: Duration = Duration::from_mins(1);

/// The gaps in one direction.
#[derive(Clone, Debug, Default)]
pub(super) struct Gaps {
    last: Option<Gap>,
    /// The sum of the gaps that have no notice yet.
    pending: Option<Gap>,
    next_notice: Duration,
}

impl Gaps {
    fn record(&mut self, gap: Gap) {
        // A catch-up that starts over reports its gap again, and retention may have extended that gap meanwhile.
        let new = match (self.last.replace(gap).and_then(|last| Some((last.messages, last.period?))), gap.period) {
            (Some((known, (first, last))), Some(period)) if first == period.0 && known <= gap.messages => {
                if known == gap.messages {
                    return;
                }
                Gap { messages: gap.messages - known, period: Some((last, period.1)) }
            }
            _ => gap,
        };
        self.pending = Some(self.pending.map_or(new, |pending| Gap {
            messages: pending.messages.saturating_add(new.messages),
            period: pending.period.zip(new.period).map(|(a, b)| (a.0.min(b.0), a.1.max(b.1))),
        }));
    }
}

impl Peering {
    pub(in crate::federation) fn record_gap(&mut self, direction: GapDirection, gap: Gap) {
        self.gaps[direction as usize].record(gap);
    }

    /// When the next notice is due.
    pub(super) fn gap_deadline(&self) -> Option<Duration> {
        self.gaps.iter().filter(|gaps| gaps.pending.is_some()).map(|gaps| gaps.next_notice).min()
    }

    /// Takes the gap whose notice is due.
    pub(in crate::federation) fn take_due_gap(&mut self, direction: GapDirection, now: Duration) -> Option<Gap> {
        let gaps = &mut self.gaps[direction as usize];
        let gap = gaps.pending.take_if(|_| gaps.next_notice <= now)?;
        gaps.next_notice = now + NOTICE_INTERVAL;
        Some(gap)
    }
}
