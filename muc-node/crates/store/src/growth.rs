//! Counts the room log entries that the writer thread commits. The trimmer thread needs these counts to enforce
//! retention, and would otherwise have to read the entries back from the store.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use warren_model::{Epoch, LogKind, LogRow, RoomId, RoomWrite, Row, Seq, UnixMs};

use crate::Work;
use crate::types::counted_bytes;

/// A summary of the entries that were added to one room's log.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Growth {
    /// The first and last added position. `None` if the entries are not contiguous or include a subject change, in
    /// which case the retention trimmer must read them from the store.
    pub rows: Option<(Seq, Seq)>,
    /// The shard's ownership epoch when the first entry was written.
    pub epoch: Epoch,
    pub messages: u64,
    /// The rows' total size, as in [`crate::RowSize`].
    pub bytes: u64,
    /// The position and the time of the first join or leave among the rows.
    pub first_visit: Option<(Seq, UnixMs)>,
    /// Whether the room also recorded ids of messages from other sites. The trimmer must then check whether the room
    /// holds too many such ids.
    pub keys: bool,
    /// Whether the room was created or has changed its configuration, and with it perhaps its retention.
    pub is_reconfigured: bool,
    /// Whether entries were replaced, for example by a retraction. Their former size is unknown.
    pub has_rewrites: bool,
}

/// Accumulates the [`Growth`] of each room's log until the retention trimmer collects it.
#[derive(Clone, Debug, Default)]
pub(crate) struct GrowthTracker(Arc<Mutex<HashMap<RoomId, Growth>>>);

impl GrowthTracker {
    fn lock(&self) -> MutexGuard<'_, HashMap<RoomId, Growth>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Counts the log entries in the work items of a successful commit.
    pub fn record(&self, works: &[Work]) {
        let mut rooms = self.lock();
        for work in works {
            let Work::Room(RoomWrite { room, rows, epoch, .. }) = work else { continue };
            for row in rows {
                match row {
                    Row::Log(row) => rooms
                        .entry(*room)
                        .and_modify(|growth| growth.add(row))
                        .or_insert_with(|| Growth { epoch: *epoch, ..Growth::starting_with(row) }),
                    Row::FmucKey(_) => {
                        let growth = rooms.entry(*room).or_default();
                        growth.keys = true;
                        growth
                    }
                    Row::Room(_) => {
                        rooms.entry(*room).or_default().is_reconfigured = true;
                        continue;
                    }
                    Row::UpsertLog(_) => {
                        rooms.entry(*room).or_default().has_rewrites = true;
                        continue;
                    }
                    Row::RoomGone => {
                        rooms.remove(room);
                        continue;
                    }
                    _ => continue,
                };
            }
        }
    }

    /// Returns and resets the growth of the rooms that have changed.
    pub fn take(&self) -> HashMap<RoomId, Growth> {
        std::mem::take(&mut *self.lock())
    }
}

impl Growth {
    fn starting_with(row: &LogRow) -> Self {
        let mut growth = Self { rows: Some((row.seq, Seq(row.seq.0.saturating_sub(1)))), ..Self::default() };
        growth.add(row);
        growth
    }

    fn add(&mut self, row: &LogRow) {
        // Retention does not count the entry that holds the current subject. When a new subject replaces it, that old
        // entry starts to count, but this summary covers only new entries. So a subject change sets `rows` to `None`,
        // which makes the trimmer read the entries from the store.
        let follows = |last: Seq| last.next() == row.seq && row.kind != LogKind::Subject;
        self.rows = self.rows.filter(|(_, last)| follows(*last)).map(|(first, _)| (first, row.seq));
        self.messages += u64::from(row.kind == LogKind::Message);
        self.bytes += counted_bytes(row);
        if row.kind.is_visit() {
            self.first_visit.get_or_insert((row.seq, row.at));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::conformance::rows::{message, work};

    #[test]
    fn range_is_known_only_for_contiguous_rows_without_a_subject() {
        let tracker = GrowthTracker::default();
        let add = |seqs: &[u64]| tracker.record(&[work(1, seqs.iter().map(|seq| Row::Log(message(*seq))).collect())]);
        add(&[5, 6]);
        add(&[7]);
        let growth = tracker.take()[&RoomId(1)];
        assert_eq!((growth.rows, growth.messages), (Some((Seq(5), Seq(7))), 3));
        assert!(tracker.take().is_empty());
        add(&[8]);
        add(&[10]);
        assert_eq!(tracker.take()[&RoomId(1)].rows, None, "9 is missing");
        let mut subject = message(11);
        subject.kind = LogKind::Subject;
        tracker.record(&[work(1, vec![Row::Log(subject)])]);
        assert_eq!(tracker.take()[&RoomId(1)].rows, None);
    }
}
