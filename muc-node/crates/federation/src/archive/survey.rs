//! Questions about the entries of an [`Index`] that meet a condition.
//!
//! A question visits one block after the other, and needs the entries only of those whose summary does not answer it. It
//! then returns [`Unread`], and the caller asks again after the read. A [`Memo`] keeps the progress, so the caller can
//! simply repeat all its earlier questions too. No answer depends on where the blocks begin.

use std::collections::BTreeMap;

use warren_model::{Seq, UnixMs};

use super::block::Cell;
use super::entry::{Item, Point, Range, Sum};
use super::group::{Group, Share, Span};
use super::index::{Block, Index, Unread};

pub type Filter<'a> = &'a dyn Fn(&Group<'_>) -> Share;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Order {
    Oldest,
    Newest,
    FirstLogged,
}

impl Order {
    /// No entry of the span sorts before this.
    fn rank(self, span: &Span) -> (u64, u64) {
        match self {
            Self::Oldest => (span.points.0.0.0, span.points.0.1),
            Self::Newest => (!span.points.1.0.0, !span.points.1.1),
            Self::FirstLogged => (span.positions.0.0, 0),
        }
    }
}

/// The survey's name, the range and, for a search, its order and the numbers of entries to skip and to return.
type Question = (Name, (Point, Point), Option<(Order, usize, usize)>);
/// Stands for a filter within one [`Memo`].
type Name = (&'static str, u64);

#[derive(Debug, Default)]
struct Walk {
    /// The block at which the walk continues.
    at: Option<Seq>,
    is_done: bool,
    sum: Sum,
    found: Vec<(Point, Item)>,
}

/// The answers, and the progress of the open question, of one task. It must not outlast that task.
#[derive(Debug, Default)]
pub struct Memo {
    walks: BTreeMap<Question, Walk>,
    /// The entries and summaries that the questions have visited.
    work: usize,
}

impl Memo {
    pub fn take_work(&mut self) -> usize {
        std::mem::take(&mut self.work)
    }
}

pub struct Survey<'a> {
    index: &'a Index,
    memo: &'a mut Memo,
    name: Name,
    filter: Filter<'a>,
}

impl Index {
    /// `name` must be the same for each use of `filter` with `memo`, and differ from those of other filters.
    pub fn survey<'a>(&'a self, memo: &'a mut Memo, name: (&'static str, u64), filter: Filter<'a>) -> Survey<'a> {
        Survey { index: self, memo, name, filter }
    }
}

fn share(filter: Filter<'_>, range: Range, group: &Group<'_>) -> Share {
    match group.is_in(range) {
        Share::None => Share::None,
        inside => inside & filter(group),
    }
}

impl Survey<'_> {
    /// Passes each remaining block to `visit`, which returns false if it lacks the entries.
    fn walk(
        &mut self,
        range: Range,
        search: Option<(Order, usize, usize)>,
        mut visit: impl FnMut(&mut Walk, &Block, &mut usize) -> bool,
    ) -> Result<Option<&mut Walk>, Unread> {
        let walk = self.memo.walks.entry((self.name, (range.0, range.1), search)).or_default();
        if walk.is_done {
            return Ok(None);
        }
        let blocks = &self.index.blocks;
        let remaining: &mut dyn Iterator<Item = _> = match search {
            Some((Order::Newest, ..)) => &mut blocks.range(..=walk.at.unwrap_or(Seq(u64::MAX))).rev(),
            _ => &mut blocks.range(walk.at.unwrap_or_default()..),
        };
        for (first, block) in remaining {
            if !visit(walk, block, &mut self.memo.work) {
                walk.at = Some(*first);
                return Err(Unread(*first));
            }
        }
        walk.is_done = true;
        Ok(Some(walk))
    }

    fn spared(&self, range: Range) -> Option<(Point, Item)> {
        self.index.spared.filter(|(point, item)| share(self.filter, range, &Group::of(*point, item)) == Share::All)
    }

    pub fn sum(&mut self, range: Range) -> Result<Sum, Unread> {
        let filter = self.filter;
        let spared = self.spared(range).map_or_default(|(point, item)| Sum::of(point.1, item.state));
        let add_cell = |sum: Sum, cell: &Cell| match share(filter, range, &cell.group()) {
            Share::None => Some(sum),
            Share::Unknown => None,
            Share::All => Some(sum.plus(cell.2)),
        };
        let finished = self.walk(range, None, |walk, block, work| {
            if let Some(sum) = block.summary.as_ref().and_then(|it| it.0.iter().try_fold(walk.sum, add_cell)) {
                walk.sum = sum;
                return true;
            }
            let Some(entries) = &block.entries else { return false };
            for (point, item) in entries.range(range) {
                *work += 1;
                if filter(&Group::of(point, item)) == Share::All {
                    walk.sum = walk.sum.plus(Sum::of(point.1, item.state));
                }
            }
            true
        })?;
        if let Some(walk) = finished {
            walk.sum = walk.sum.plus(spared);
        }
        Ok(self.memo.walks[&(self.name, (range.0, range.1), None)].sum)
    }

    /// Up to `max` entries of the range, after the first `skip`. It holds that many in memory meanwhile.
    pub fn find(&mut self, range: Range, order: Order, skip: usize, max: usize) -> Result<Vec<(Point, Item)>, Unread> {
        let filter = self.filter;
        let spared = self.spared(range);
        let limit = skip + max;
        let rank = |(point, item): &(Point, Item)| order.rank(&Span::of(*point, item));
        let search = Some((order, skip, max));
        let finished = self.walk(range, search, |walk, block, work| {
            let worst = walk.found.get(limit - 1).map(rank);
            let is_useless = |cell: &Cell| {
                worst.is_some_and(|worst| order.rank(&cell.0) > worst)
                    || share(filter, range, &cell.group()) == Share::None
            };
            if block.summary.as_ref().is_some_and(|summary| summary.0.iter().all(is_useless)) {
                return true;
            }
            let Some(entries) = &block.entries else { return false };
            let matching = entries.range(range).filter_map(|(point, item)| {
                *work += 1;
                (filter(&Group::of(point, item)) == Share::All).then_some((point, *item))
            });
            match order {
                Order::Oldest => walk.found.extend(matching.take(limit)),
                Order::Newest => walk.found.extend(matching.rev().take(limit)),
                Order::FirstLogged => walk.found.extend(matching),
            }
            walk.found.sort_by_key(rank);
            walk.found.truncate(limit);
            true
        })?;
        if let Some(walk) = finished {
            walk.found.extend(spared);
            walk.found.sort_by_key(rank);
            walk.found = walk.found.iter().skip(skip).take(max).copied().collect();
        }
        Ok(self.memo.walks[&(self.name, (range.0, range.1), search)].found.clone())
    }

    pub fn first(&mut self, range: Range, order: Order) -> Result<Option<(Point, Item)>, Unread> {
        Ok(self.find(range, order, 0, 1)?.pop())
    }

    /// Like [`Self::find`] for the oldest entries, but `skip` may be of any size.
    pub fn slice(&mut self, range: Range, mut skip: usize, max: usize) -> Result<Vec<(Point, Item)>, Unread> {
        let mut count = self.sum(range)?.count();
        // It contains the first wanted entry.
        let mut narrowed = range;
        while skip as u64 > self.index.block_positions
            && let Some(pivot) = self.pivot(narrowed, skip, count)
        {
            let before = self.sum(Range(narrowed.0, pivot))?.count();
            if before <= skip {
                narrowed.0 = pivot;
                skip -= before;
                count = count.saturating_sub(before);
            } else {
                narrowed.1 = pivot;
                count = before;
            }
        }
        self.find(Range(narrowed.0, range.1), Order::Oldest, skip, max)
    }

    /// A point strictly inside the range, near the entry after `skip` of `count`. The start of a cell needs no read.
    fn pivot(&self, range: Range, skip: usize, count: usize) -> Option<Point> {
        let cells = self.index.blocks.values().filter_map(|block| block.summary.as_ref()).flat_map(|it| &it.0);
        let mut starts: Vec<_> =
            cells.map(|cell| cell.0.points.0).filter(|start| range.0 < *start && *start < range.1).collect();
        starts.sort_unstable();
        // The margin bounds the number of steps if the filter skews the estimate.
        let margin = starts.len() / 16;
        let estimate = starts.len().saturating_mul(skip) / count.max(1);
        let start = starts.get(estimate.max(margin).min(starts.len().saturating_sub(margin + 1))).copied();
        let Range((first_time, first_key), (end_time, end_key)) = range;
        let middle = match end_time.0.saturating_sub(first_time.0) {
            0 => (first_time, first_key.midpoint(end_key)),
            1 if end_key == 0 => (first_time, first_key.midpoint(u64::MAX)),
            1 => (end_time, 0),
            _ => (UnixMs(first_time.0.midpoint(end_time.0)), 0),
        };
        start.or(Some(middle).filter(|middle| range.0 < *middle && *middle < range.1))
    }
}
