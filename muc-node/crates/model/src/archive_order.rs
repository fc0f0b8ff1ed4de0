//! The order in which users see a room log that contains recovered messages (docs/internals/protocol-recovery.md).
//!
//! A recovered message is appended like any other entry, but belongs among older ones. A room therefore records *runs*
//! of such entries, each with the position after which it is shown.

use crate::ids::Seq;
use crate::rows::RecordRow;
use crate::time::UnixMs;

/// The key of the record. It must never change.
const RECORD_KEY: &str = "archive-order";
/// Bounds the record to 224 KiB. Further entries are shown where they were logged.
const MAX_RUNS: usize = 4096;

/// Recovered entries with consecutive positions and ascending times.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Run {
    /// The position after which the run is shown. It belongs to no run.
    pub anchor: Seq,
    /// The position of the first entry.
    pub first: Seq,
    /// The position of the last entry.
    pub last: Seq,
    /// The entries before this position have expired.
    pub kept_from: Seq,
    /// No entry from `kept_from` on was sent before this time.
    pub first_at: UnixMs,
    /// No entry was sent after this time.
    pub last_at: UnixMs,
    /// The approximate size of the payloads.
    pub bytes: u64,
}

impl Run {
    /// Whether the entry at `seq` belongs to the run.
    pub fn contains(&self, seq: Seq) -> bool {
        (self.first..=self.last).contains(&seq)
    }

    /// The number of entries.
    pub fn entries(&self) -> u64 {
        self.last.0 + 1 - self.first.0
    }
}

/// Positions that are shown consecutively.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Segment {
    /// The exclusive lower bound.
    pub after: Seq,
    /// The exclusive upper bound.
    pub before: Seq,
    /// For recovered entries, the earliest and the latest time at which they were sent.
    pub period: Option<(UnixMs, UnixMs)>,
}

/// Sorts log positions into the order in which they are shown.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Rank(Seq, usize, Seq);

/// The runs of one room, in the order in which they are shown.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ArchiveOrder(Vec<Run>);

impl ArchiveOrder {
    /// Reads the order from a room's records. `low` is the lowest position that retention has left.
    pub fn from_records(records: &[RecordRow], low: Seq) -> Self {
        let body = records.iter().find(|record| &*record.key == RECORD_KEY).map_or(&[][..], |record| &record.body);
        let runs = body.as_chunks::<8>().0.as_chunks::<7>().0.iter().map(|words| {
            let [anchor, first, last, kept_from, first_at, last_at, bytes] = words.map(u64::from_be_bytes);
            let [anchor, first, last, kept_from] = [anchor, first, last, kept_from].map(Seq);
            Run { anchor, first, last, kept_from, first_at: UnixMs(first_at), last_at: UnixMs(last_at), bytes }
        });
        Self(runs.filter(|run| run.last >= low).collect())
    }

    /// The record that stores the order.
    pub fn to_record(&self) -> RecordRow {
        let words =
            |it: &Run| [it.anchor.0, it.first.0, it.last.0, it.kept_from.0, it.first_at.0, it.last_at.0, it.bytes];
        RecordRow { key: RECORD_KEY.into(), body: self.0.iter().flat_map(words).flat_map(u64::to_be_bytes).collect() }
    }

    /// The runs, in the order in which they are shown.
    pub fn runs(&self) -> &[Run] {
        &self.0
    }

    /// The sort key of the entry at `seq`.
    pub fn rank(&self, seq: Seq) -> Rank {
        let index = self.0.iter().position(|run| run.contains(seq));
        index.map_or(Rank(seq, 0, seq), |index| Rank(self.0[index].anchor, index + 1, seq))
    }

    /// The anchor of the run that contains `seq`, or else `seq` itself.
    pub fn anchor_of(&self, seq: Seq) -> Seq {
        self.rank(seq).0
    }

    /// The highest position up to `seq` that belongs to no run.
    pub fn last_in_place(&self, mut seq: Seq) -> Seq {
        if self.0.iter().any(|run| run.contains(seq)) {
            for run in self.by_position().into_iter().rev() {
                if run.contains(seq) {
                    seq = previous(run.first);
                }
            }
        }
        seq
    }

    fn by_position(&self) -> Vec<&Run> {
        let mut runs: Vec<_> = self.0.iter().collect();
        runs.sort_unstable_by_key(|run| run.first);
        runs
    }

    /// Shows the newest entry `seq`, which was sent at the time `at`, after the position `after`. `first_later` finds
    /// the first entry of a run that was sent after that time.
    pub fn place(&mut self, seq: Seq, at: UnixMs, bytes: u64, after: Seq, first_later: impl Fn(&Run) -> Option<Seq>) {
        let anchor = self.last_in_place(after);
        let mut index = self.0.iter().take_while(|run| (run.anchor, run.last_at) <= (anchor, at)).count();
        // With few runs left, the entries of one page stay together.
        let is_scarce = self.0.len() >= MAX_RUNS / 2;
        let overlapping = self.0.get(index).copied().filter(|run| run.anchor == anchor && run.first_at <= at);
        if let Some(run) = overlapping
            && !is_scarce
        {
            match first_later(&run) {
                Some(split) if split > run.kept_from => {
                    let bytes = run.bytes / run.entries() * (split.0 - run.first.0);
                    self.0[index] =
                        Run { first: split, kept_from: split, first_at: at, bytes: run.bytes - bytes, ..run };
                    self.0.insert(index, Run { last: previous(split), last_at: at, bytes, ..run });
                    index += 1;
                }
                Some(_) => {}
                None => index += 1,
            }
        }
        let adjacent = self.0.iter().position(|run| run.last.next() == seq && run.last_at <= at);
        if let Some(adjacent) = adjacent.filter(|it| is_scarce || it + 1 == index && self.0[*it].anchor == anchor) {
            let run = &mut self.0[adjacent];
            *run = Run { last: seq, last_at: at, bytes: run.bytes + bytes, ..*run };
        } else if self.0.len() < MAX_RUNS {
            self.0
                .insert(index, Run { anchor, first: seq, last: seq, kept_from: seq, first_at: at, last_at: at, bytes });
        }
    }

    /// Records that a run has expired from `from` up to `kept_from`, and that its rest was not sent before `first_at`.
    pub fn expire(&mut self, from: Seq, kept_from: Seq, first_at: UnixMs) {
        if let Some(run) = self.0.iter_mut().find(|run| run.contains(from)) {
            run.kept_from = kept_from.min(run.last.next());
            run.first_at = first_at.min(run.last_at);
        }
    }

    /// The positions below `end`, in the order in which they are shown, without the expired ones.
    pub fn segments(&self, end: Seq) -> Vec<Segment> {
        let mut segments = Vec::new();
        let mut holes = self.by_position().into_iter().peekable();
        let mut after = Seq(0);
        for run in self.0.iter().map(Some).chain([None]) {
            let before = run.map_or(end, |run| run.anchor.next());
            while let Some(hole) = holes.next_if(|hole| hole.first < before) {
                segments.push(Segment { after, before: hole.first, period: None });
                after = hole.last;
            }
            segments.push(Segment { after, before, period: None });
            after = after.max(previous(before));
            segments.extend(run.map(|run| Segment {
                after: previous(run.kept_from),
                before: run.last.next(),
                period: Some((run.first_at, run.last_at)),
            }));
        }
        segments.retain(|segment| segment.after.next() < segment.before);
        segments
    }

    /// The runs that were logged after the entry at `seq`, but are shown before it.
    pub fn overtaking(&self, seq: Seq) -> impl Iterator<Item = &Run> {
        let rank = self.rank(seq);
        let earlier = (1..).zip(&self.0).take_while(move |(index, run)| Rank(run.anchor, *index, run.first) < rank);
        earlier.map(|(_, run)| run).filter(move |run| run.first > seq)
    }
}

fn previous(seq: Seq) -> Seq {
    Seq(seq.0.saturating_sub(1))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn entries_of_two_sources_are_shown_by_time_before_newer_entries() {
        // The position, the time and the anchor of each recovered entry.
        let entries = [(4, 10, 1), (5, 30, 1), (7, 40, 1), (8, 60, 2), (9, 20, 1), (10, 5, 0)];
        let mut order = ArchiveOrder::default();
        for (seq, at, after) in entries {
            let later = |run: &Run| entries.iter().find(|it| run.contains(Seq(it.0)) && it.1 > at).map(|it| Seq(it.0));
            order.place(Seq(seq), UnixMs(at), 100, Seq(after), later);
        }
        let order = ArchiveOrder::from_records(&[order.to_record()], Seq(0));
        let shown: Vec<_> = order.segments(Seq(12)).iter().flat_map(|it| it.after.0 + 1..it.before.0).collect();
        assert_eq!(shown, [10, 1, 4, 9, 5, 7, 2, 8, 3, 6, 11]);
        assert!(shown.is_sorted_by_key(|seq| order.rank(Seq(*seq))));
        assert_eq!(order.overtaking(Seq(2)).map(Run::entries).sum::<u64>(), 5);
        assert_eq!(order.last_in_place(Seq(10)), Seq(6));
    }
}
