//! Periodically stores the delivery progress for each remote domain.
//!
//! A node numbers its commits to the store, and each commit is called a *batch*. A domain's *watermark* is the last
//! batch up to which the domain has confirmed receiving the rooms' output. The record of a batch is deleted once all
//! watermarks have reached it.

use std::time::Duration;

use warren_egress::Egress;
use warren_model::{Batch, Lane, Now};
use warren_store::Work;

use crate::Request;

/// The interval of the node's periodic work: storing delivery progress, deleting the records of confirmed commits, and
/// retrying failed reads.
pub(crate) const CHECKPOINT_INTERVAL: Duration = Duration::from_secs(1);

/// Tracks the newest commit whose outbound stanzas have been queued for sending, and when to store the delivery
/// progress next. A [`Lane`] is one node's numbered sequence of commits.
#[derive(Debug)]
pub(crate) struct Checkpoint {
    lane: Lane,
    batch: Batch,
    due_at: Duration,
    /// The value of `batch` at the last checkpoint.
    previous_batch: Batch,
    /// Whether the last checkpoint found new commits or new delivery progress.
    is_trim_due: bool,
}

impl Checkpoint {
    pub(crate) fn new(lane: Lane, now: Now) -> Self {
        Self {
            lane,
            batch: Batch(0),
            due_at: now.mono + CHECKPOINT_INTERVAL,
            previous_batch: Batch(0),
            is_trim_due: false,
        }
    }

    pub(crate) fn lane(&self) -> Lane {
        self.lane
    }

    /// The number of the newest commit whose output has been passed on for sending.
    pub(crate) fn batch(&self) -> Batch {
        self.batch
    }

    /// Records that the output of all commits up to and including `batch` has been passed on for sending.
    pub(crate) fn mark_released(&mut self, batch: Batch) {
        self.batch = self.batch.max(batch);
    }

    /// When the next checkpoint is due.
    pub(crate) fn deadline(&self) -> Duration {
        self.due_at
    }

    /// Stores the watermark of each remote domain that has confirmed more output since the last checkpoint. A watermark
    /// is the number of the last commit whose output the domain has received. Also schedules the next checkpoint.
    pub(crate) fn write(&mut self, egress: &mut Egress, now: Now, requests: &mut Vec<Request>) {
        self.due_at = now.mono + CHECKPOINT_INTERVAL;
        let advanced = egress.watermarks(self.batch);
        // A node without occupants, such as a hub that only relays, has commits but no watermarks.
        let has_commits = std::mem::replace(&mut self.previous_batch, self.batch) != self.batch;
        // Delete the records of commits that all domains have confirmed. This happens one checkpoint after the
        // watermarks advanced, so that the new watermarks are stored first.
        let trim = std::mem::replace(&mut self.is_trim_due, has_commits || !advanced.is_empty());
        for (path, batch) in advanced {
            requests.push(Request::Write(Work::Watermark { lane: self.lane, path, batch }));
        }
        if trim {
            requests.push(Request::Trim { released: self.batch, awaited: egress.paths().cloned().collect() });
        }
    }
}

#[cfg(test)]
mod tests {
    use warren_egress::Settings;
    use warren_model::UnixMs;

    use super::*;

    #[test]
    fn node_without_occupants_trims_its_released_commits_once() {
        let now = Now { mono: Duration::ZERO, wall: UnixMs(0) };
        let mut egress = Egress::new("rooms.example", Settings::default());
        let mut checkpoint = Checkpoint::new(Lane(1), now);
        let mut requests = Vec::new();
        checkpoint.mark_released(Batch(7));
        for _ in 0..5 {
            checkpoint.write(&mut egress, now, &mut requests);
        }
        assert!(matches!(&requests[..], [Request::Trim { released: Batch(7), awaited }] if awaited.is_empty()));
    }
}
