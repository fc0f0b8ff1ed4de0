//! Conditions on entries, which a digest can often decide for thousands at once.

use std::ops::{BitAnd, BitOr, Not};

use serde::{Deserialize, Serialize};
use warren_model::{LogKind, Seq};

use super::entry::{Item, Point, Range, State};
use crate::access::Arrival;

/// How many entries of a [`Group`] meet a condition. For a single entry, it is never `Unknown`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Share {
    None,
    Unknown,
    All,
}

impl From<bool> for Share {
    fn from(is_met: bool) -> Self {
        if is_met { Self::All } else { Self::None }
    }
}

impl BitAnd for Share {
    type Output = Self;

    fn bitand(self, other: Self) -> Self {
        self.min(other)
    }
}

impl BitOr for Share {
    type Output = Self;

    fn bitor(self, other: Self) -> Self {
        self.max(other)
    }
}

impl Not for Share {
    type Output = Self;

    fn not(self) -> Self {
        match self {
            Self::None => Self::All,
            Self::Unknown => Self::Unknown,
            Self::All => Self::None,
        }
    }
}

/// The lowest and the highest values among some entries. They are of one kind, and have arrived in the same way.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(super) struct Span {
    pub is_message: bool,
    pub has_removed: bool,
    pub points: (Point, Point),
    pub positions: (Seq, Seq),
    pub arrivals: (Arrival, Arrival),
}

impl Span {
    pub(super) fn of(point: Point, item: &Item) -> Self {
        Self {
            is_message: item.kind == LogKind::Message,
            has_removed: item.state != State::Intact,
            points: (point, point),
            positions: (item.seq, item.seq),
            arrivals: (item.arrival, item.arrival),
        }
    }

    /// Only spans of the same class can be joined.
    pub(super) fn class(&self) -> (bool, bool, bool) {
        let arrival = self.arrivals.0;
        (self.is_message, matches!(arrival, Arrival::Recovered(_)), matches!(arrival, Arrival::FromHub(_)))
    }

    pub(super) fn join(&mut self, other: &Self) {
        fn widen<T: Ord + Copy>(bounds: &mut (T, T), other: (T, T)) {
            *bounds = (bounds.0.min(other.0), bounds.1.max(other.1));
        }
        self.has_removed |= other.has_removed;
        widen(&mut self.points, other.points);
        widen(&mut self.positions, other.positions);
        widen(&mut self.arrivals, other.arrivals);
    }
}

/// One entry, or those of a stored digest.
#[derive(Clone, Copy, Debug)]
pub struct Group<'a> {
    pub(super) span: Span,
    /// The distinct values of [`Item::site`].
    pub(super) sites: &'a [u64],
}

impl<'a> Group<'a> {
    pub fn of(point: Point, item: &'a Item) -> Self {
        Self { span: Span::of(point, item), sites: std::slice::from_ref(&item.site) }
    }

    pub fn is_message(&self) -> Share {
        self.span.is_message.into()
    }

    pub fn is_recovered(&self) -> Share {
        matches!(self.span.arrivals.0, Arrival::Recovered(_)).into()
    }

    /// Whether the entries were retracted, moderated or erased.
    pub fn is_removed(&self) -> Share {
        verdict(self.span.has_removed && self.span.positions.0 == self.span.positions.1, self.span.has_removed)
    }

    pub fn is_from(&self, site: u64) -> Share {
        verdict(self.sites == [site], self.sites.contains(&site))
    }

    /// Whether the position is higher than `seq`.
    pub fn is_after(&self, seq: Seq) -> Share {
        verdict(self.span.positions.0 > seq, self.span.positions.1 > seq)
    }

    /// Whether the position lies in `first..=last`.
    pub fn is_between(&self, first: Seq, last: Seq) -> Share {
        let (lowest, highest) = self.span.positions;
        verdict(first <= lowest && highest <= last, first <= highest && lowest <= last)
    }

    pub fn is_in(&self, range: Range) -> Share {
        let (first, last) = self.span.points;
        verdict(range.0 <= first && last < range.1, range.0 <= last && first < range.1)
    }

    /// `ranges` must ascend, and those that overlap must be equal.
    pub fn is_in_any(&self, ranges: &[Range]) -> Share {
        let candidate = ranges.get(ranges.partition_point(|range| range.1 <= self.span.points.0));
        candidate.map_or(Share::None, |range| self.is_in(*range))
    }
}

fn verdict(all_do: bool, some_may: bool) -> Share {
    if all_do {
        Share::All
    } else if some_may {
        Share::Unknown
    } else {
        Share::None
    }
}
