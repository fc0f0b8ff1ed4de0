//! A *block* is a fixed range of log positions. Its [`Summary`] is stored, and its [`Entries`] are read on demand.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use warren_model::{Seq, UnixMs};

use super::entry::{Item, Key, Point, Range, Sum};
use super::group::{Group, Span};

/// What a readable row of the log is to a comparison.
#[derive(Clone, Copy, Debug)]
pub enum Slot {
    /// A message or a subject, with the time at which the archive shows it.
    Entry(Point, Item, UnixMs),
    /// A notice, which stays on its site, with its time.
    Notice(UnixMs),
    /// A message of this time that has expired in place.
    Expired(UnixMs),
    Other,
}

/// The digest of the entries in a [`Span`], with their sites.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Cell(pub Span, Vec<u64>, pub Sum);

impl Cell {
    pub(super) fn group(&self) -> Group<'_> {
        Group { span: self.0, sites: &self.1 }
    }
}

/// The times of the newest entry that was not recovered, and of the newest notice. The time 0 stands for none.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub(super) struct Newest(pub UnixMs, pub UnixMs);

/// The stored form has no field names. If it changes, earlier summaries fail to decode and are derived again.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Summary(pub Vec<Cell>, pub Newest);

#[derive(Debug, Default)]
pub(super) struct Entries {
    /// A log can have an entry twice.
    items: BTreeMap<(Point, Seq), Item>,
    places: BTreeMap<Key, (Point, Seq)>,
    /// When the archive shows each entry that was not recovered.
    pub shown: BTreeMap<Seq, UnixMs>,
    pub notices: BTreeMap<Seq, UnixMs>,
}

impl Entries {
    /// Adds a row, or replaces its earlier state.
    pub(super) fn apply(&mut self, seq: Seq, slot: Slot) {
        match slot {
            Slot::Entry(point, item, shown_at) => {
                self.items.insert((point, seq), item);
                self.places.entry(point.1).or_insert((point, seq));
                if !item.is_recovered() {
                    self.shown.insert(seq, shown_at);
                }
            }
            Slot::Notice(time) => {
                self.remove(seq, time);
                self.notices.insert(seq, time);
            }
            Slot::Expired(time) => self.remove(seq, time),
            Slot::Other => {}
        }
    }

    fn remove(&mut self, seq: Seq, time: UnixMs) {
        let found = self.range(Range::of_times(time, time)).find(|(_, item)| item.seq == seq);
        if let Some((point, _)) = found {
            self.items.remove(&(point, seq));
        }
    }

    pub(super) fn count(&self) -> usize {
        self.items.len() + self.notices.len()
    }

    pub(super) fn get(&self, key: Key) -> Option<Item> {
        self.items.get(self.places.get(&key)?).copied()
    }

    pub(super) fn range(&self, range: Range) -> impl DoubleEndedIterator<Item = (Point, &Item)> {
        let items = self.items.range((range.0, Seq(0))..(range.1.max(range.0), Seq(0)));
        items.map(|((point, _), item)| (*point, item))
    }

    pub(super) fn newest(&self) -> Newest {
        let [shown, notice] =
            [&self.shown, &self.notices].map(|times| times.values().max().copied().unwrap_or_default());
        Newest(shown, notice)
    }

    /// A class of entries is cut at its wide gaps. One misdated entry would otherwise make the block overlap every range.
    pub(super) fn summarise(&self) -> Summary {
        let mut items: Vec<_> = self.range(Range::ALL).map(|(point, item)| (Span::of(point, item), item)).collect();
        items.sort_by_key(|(span, _)| span.class());
        let time = |(span, _): &(Span, &Item)| span.points.0.0.0;
        let mut cells = Vec::new();
        for class in items.chunk_by(|(one, _), (other, _)| one.class() == other.class()) {
            let max_gap = (time(&class[class.len() - 1]) - time(&class[0])) / 4;
            for run in class.chunk_by(|one, next| time(next) - time(one) <= max_gap) {
                let mut cell = Cell(run[0].0, Vec::new(), Sum::default());
                for (span, item) in run {
                    cell.0.join(span);
                    if !cell.1.contains(&item.site) {
                        cell.1.push(item.site);
                    }
                    cell.2 = cell.2.plus(Sum::of(span.points.0.1, item.state));
                }
                cells.push(cell);
            }
        }
        Summary(cells, self.newest())
    }
}
