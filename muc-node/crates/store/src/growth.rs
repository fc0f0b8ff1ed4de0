//! What was added to logs, counted by the writer, which has it in its hands: whoever trims them need not read it again.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use warren_model::{Epoch, LogKind, LogRow, RoomId, RoomWrite, Row, Seq};

use crate::{ROW_BYTES, Work};

/// Rows that were added to one log.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Growth {
    /// The positions from `first` to `last`, every one of them; `None`: it is not known which, so they have to be read.
    pub rows: Option<(Seq, Seq)>,
    /// The ownership under which the first of them was written.
    pub epoch: Epoch,
    pub messages: u64,
    /// As in [`crate::Weight`].
    pub bytes: u64,
    /// Foreign ids were added too.
    pub keys: bool,
}

/// The growth of all rooms that nobody has taken yet.
#[derive(Clone, Debug, Default)]
pub(crate) struct Growths(Arc<Mutex<HashMap<RoomId, Growth>>>);

impl Growths {
    fn lock(&self) -> MutexGuard<'_, HashMap<RoomId, Growth>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// These are durable.
    pub fn note(&self, works: &[Work]) {
        let mut rooms = self.lock();
        for work in works {
            let Work::Room(RoomWrite { room, rows, epoch, .. }) = work else { continue };
            for row in rows {
                match row {
                    Row::Log(row) => rooms
                        .entry(*room)
                        .and_modify(|growth| growth.add(row))
                        .or_insert_with(|| Growth { epoch: *epoch, ..Growth::begin(row) }),
                    Row::FmucKey(_) => {
                        let growth = rooms.entry(*room).or_default();
                        growth.keys = true;
                        growth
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

    /// What has come since the last time; `None`: nothing.
    pub fn take(&self, room: RoomId) -> Option<Growth> {
        self.lock().remove(&room)
    }
}

impl Growth {
    fn begin(row: &LogRow) -> Self {
        let mut growth = Self { rows: Some((row.seq, Seq(row.seq.0.saturating_sub(1)))), ..Self::default() };
        growth.add(row);
        growth
    }

    fn add(&mut self, row: &LogRow) {
        // The subject counts only when another one has taken its place.
        let follows = |last: Seq| last.next() == row.seq && row.kind != LogKind::Subject;
        self.rows = self.rows.filter(|(_, last)| follows(*last)).map(|(first, _)| (first, row.seq));
        self.messages += u64::from(row.kind == LogKind::Message);
        self.bytes += (row.payload.len() + ROW_BYTES) as u64;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::conformance::rows::{message, work};

    #[test]
    fn only_what_is_known_row_by_row_need_not_be_read() {
        let growths = Growths::default();
        let add = |seqs: &[u64]| growths.note(&[work(1, seqs.iter().map(|seq| Row::Log(message(*seq))).collect())]);
        add(&[5, 6]);
        add(&[7]);
        let growth = growths.take(RoomId(1)).unwrap();
        assert_eq!((growth.rows, growth.messages), (Some((Seq(5), Seq(7))), 3));
        assert_eq!(growths.take(RoomId(1)), None);
        add(&[8]);
        add(&[10]);
        assert_eq!(growths.take(RoomId(1)).unwrap().rows, None, "9 is missing");
        let mut subject = message(11);
        subject.kind = LogKind::Subject;
        growths.note(&[work(1, vec![Row::Log(subject)])]);
        assert_eq!(growths.take(RoomId(1)).unwrap().rows, None);
    }
}
