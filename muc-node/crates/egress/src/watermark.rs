//! Watermarks: up to which batch everything for a path has arrived.

use warren_model::{Batch, Path};

use crate::path::{Phase, Route};

/// How far the watermark of a path is.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Mark {
    /// Everything up to this batch was released. Rows of later ones may be here: others of the same batch, of another
    /// room, may be lost on their way.
    pub high: Batch,
    /// Last watermark handed out.
    pub told: Batch,
}

impl Route {
    /// Whether anybody needs this path's watermark.
    pub(crate) fn is_tracked(&self) -> bool {
        !(self.groups.is_empty() && self.gaps.is_empty() && self.mark.is_none())
    }

    /// The lowest batch that is not proven.
    pub(crate) fn lowest_batch(&self, on_write: bool) -> Option<Batch> {
        let queued = self.queue.iter().filter_map(|item| item.row()?.at);
        let missing = self.gaps.iter().filter_map(|(_, gap)| gap.rows.lowest_batch);
        let written = self.awaited_intervals().filter(|_| !on_write).flat_map(|interval| interval.rows.values());
        queued.chain(missing).chain(written.filter_map(|rows| rows.lowest_batch)).min()
    }

    /// The watermark, if it rose. Everything up to the batch `current` was released before.
    pub(crate) fn watermark(&mut self, current: Batch, on_write: bool) -> Option<(Path, Batch)> {
        if self.phase == Phase::Down && self.queue.is_empty() {
            let is_deserted = |room| !self.groups.contains_key(&room);
            self.gaps.let_go(is_deserted);
            self.silence.let_go(is_deserted);
        }
        let lowest_batch = self.lowest_batch(on_write);
        let mark = self.mark.get_or_insert_default();
        mark.high = mark.high.max(current);
        let proven =
            lowest_batch.map_or(mark.high, |lowest_batch| mark.high.min(Batch(lowest_batch.0.saturating_sub(1))));
        let risen = (proven > mark.told).then(|| (self.path.clone(), proven));
        mark.told = mark.told.max(proven);
        if self.groups.is_empty() && self.gaps.is_empty() && lowest_batch.is_none() {
            self.mark = None;
        }
        risen
    }
}
