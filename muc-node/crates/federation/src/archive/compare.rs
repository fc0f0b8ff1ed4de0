//! Range-based set reconciliation. One site sends the digest of a range, and its source responds with the keys in that
//! range, or with the digests of its parts.

use serde::{Deserialize, Serialize};
use warren_model::UnixMs;

use super::entry::{Item, Point, Range, Sum, site_hash};
use super::group::{Group, Share, Span};
use super::index::{Index, Unread};
use super::signal::{MAX_KEYS, MAX_PARTS, Response};
use super::survey::{Filter, Memo, Order, Survey};
use crate::access::{Entry, Reader};

/// A range is listed if it has no more entries than this, or if the peer lacks most of them.
const MAX_LISTED_IF_SIMILAR: usize = 24;
/// Several times what the largest archive needs.
const MAX_OPEN_RANGES: usize = 32 * MAX_PARTS;
/// Each takes about 40 bytes of a record. Beyond this, the two nearest are joined.
const MAX_SETTLED_RANGES: usize = 128;

/// The asking side: the ranges that remain, the oldest last, each with the source's digest if that is known.
#[derive(Debug, Default)]
pub struct Comparison(Vec<(Range, Option<u64>)>);

impl Comparison {
    /// Adds a range, which is compared next.
    pub fn push(&mut self, range: Range) {
        self.0.push((range, None));
    }

    /// Adds the parts into which the source has divided `range`. Returns false if they are not valid parts of it.
    pub fn divide(&mut self, range: Range, parts: Vec<(Range, u64)>) -> bool {
        let is_valid =
            parts.len() <= MAX_PARTS && parts.iter().all(|(part, _)| *part != range && range.includes(*part));
        if is_valid {
            self.0.extend(parts.into_iter().rev().map(|(part, digest)| (part, Some(digest))));
        }
        is_valid
    }

    /// Whether the source has opened more ranges than an honest one needs.
    pub fn is_overgrown(&self) -> bool {
        self.0.len() > MAX_OPEN_RANGES
    }

    /// Takes the next range that may differ and does not end before `since`. Its sum covers the entries that are compared
    /// and that the source may have, so it tells the source nothing about the others.
    pub fn next_range(
        &mut self,
        index: &Index,
        memo: &mut Memo,
        since: UnixMs,
        [is_compared, is_readable]: [Filter<'_>; 2],
        settled: &mut Settled,
    ) -> Result<Option<(Range, Sum)>, Unread> {
        let is_shared = |group: &Group<'_>| is_compared(group) & is_readable(group);
        while let Some(&(range, theirs)) = self.0.last() {
            if range.1.0 >= since {
                let shared = index.survey(memo, ("shared", 0), &is_shared).sum(range)?;
                if theirs != Some(settled.expected(range, shared)) {
                    let all = index.survey(memo, ("compared", 0), is_compared).sum(range)?;
                    if theirs != Some(all.digest()) {
                        self.0.pop();
                        return Ok(Some((range, shared)));
                    }
                    settled.insert(range, all, shared);
                }
            }
            self.0.pop();
        }
        Ok(None)
    }
}

/// The differences that earlier comparisons have found harmless, such as refused messages. For each range, it has the
/// source's digest minus this room's. Any further change on either side makes the digests disagree again.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Settled(Vec<(Range, u64)>);

impl Settled {
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The source's digest of `range`, if it has nothing new for this room.
    pub fn expected(&self, range: Range, ours: Sum) -> u64 {
        let included = self.0.iter().filter(|(part, _)| range.includes(*part));
        included.fold(ours.digest(), |digest, (_, difference)| digest.wrapping_add(*difference))
    }

    /// Records that the room wants none of the source's entries in `range`.
    pub fn insert(&mut self, range: Range, theirs: Sum, ours: Sum) {
        self.0.retain(|(other, _)| !other.overlaps(range));
        let difference = theirs.digest().wrapping_sub(ours.digest());
        if difference != 0 && range.0 < range.1 {
            self.0.insert(self.0.partition_point(|(other, _)| other.0 < range.0), (range, difference));
        }
        let width = |at: &usize| self.0[*at].0.1.0.0.saturating_sub(self.0[at - 1].0.0.0.0);
        if self.0.len() > MAX_SETTLED_RANGES
            && let Some(at) = (1..self.0.len()).min_by_key(width)
        {
            let (range, difference) = self.0.remove(at);
            let earlier = &mut self.0[at - 1];
            *earlier = (range.union(Some(earlier.0)), earlier.1.wrapping_add(difference));
        }
    }
}

/// Asks for the permits of the entries in an index.
pub struct Readable<'access, 'peer> {
    reader: Reader<'access, 'peer>,
    site: u64,
}

impl<'access, 'peer> Readable<'access, 'peer> {
    pub fn new(reader: Reader<'access, 'peer>) -> Self {
        Self { site: site_hash(reader.peer()), reader }
    }

    /// Whether the peer has written the entries.
    pub fn is_own(&self, group: &Group<'_>) -> Share {
        group.is_from(self.site)
    }

    /// Whether the peer may have the entries.
    pub fn share(&self, group: &Group<'_>) -> Share {
        let Span { positions, arrivals, .. } = group.span;
        let first = Entry { seq: positions.0, arrival: arrivals.0, is_own: false };
        let last = Entry { seq: positions.1, arrival: arrivals.1, is_own: false };
        if positions.0 != positions.1 && !self.reader.is_uniform(first, last) {
            Share::Unknown
        } else if self.reader.permit(first, &()).is_some() {
            Share::All
        } else {
            self.is_own(group) & self.reader.permit(Entry { is_own: true, ..first }, &()).is_some().into()
        }
    }

    pub fn may_have(&self, point: Point, item: &Item) -> bool {
        self.share(&Group::of(point, item)) == Share::All
    }
}

/// The point of the oldest among the newest `keep` entries, if the survey has more than those.
pub fn oldest_kept(survey: &mut Survey<'_>, keep: usize) -> Result<Option<Point>, Unread> {
    match survey.sum(Range::ALL)?.count().saturating_sub(keep) {
        0 => Ok(None),
        surplus => Ok(Some(survey.slice(Range::ALL, surplus, 1)?.pop().map_or(Range::ALL.1, |(point, _)| point))),
    }
}

/// The source's response for one range. The survey has the entries that the peer may have and has asked for, and `theirs`
/// sums up the peer's. `is_upstream` is whether the peer is an upstream room, and `kept_from` goes into the response.
pub fn describe_range(
    survey: &mut Survey<'_>,
    range: Range,
    theirs: Sum,
    is_upstream: bool,
    kept_from: Option<Point>,
) -> Result<Response, Unread> {
    let ours = survey.sum(range)?;
    if ours.digest() == theirs.digest() {
        return Ok(Response::Equal);
    }
    let max_listed = if theirs.count() <= ours.count() / 2 { MAX_KEYS } else { MAX_LISTED_IF_SIMILAR };
    if ours.count() > max_listed {
        let bounds = bounds_of_parts(survey, range, ours.count(), ours.count().div_ceil(MAX_PARTS).max(max_listed))?;
        // Only the copies of one entry cannot be divided.
        if bounds.len() > 2 {
            let parts = bounds.windows(2).map(|bounds| Range(bounds[0], bounds[1]));
            let parts = parts.map(|part| Ok((part, survey.sum(part)?.digest())));
            return Ok(Response::Parts(parts.collect::<Result<_, _>>()?, kept_from));
        }
    }
    let items = survey.find(range, Order::Oldest, 0, MAX_KEYS)?.into_iter();
    Ok(Response::Keys(items.map(|(point, item)| (point, (item.state, is_upstream && item.is_from_upstream))).collect()))
}

/// The bounds of parts with `size` of the `count` entries each. A bound needs a key only within a millisecond.
fn bounds_of_parts(survey: &mut Survey<'_>, range: Range, count: usize, size: usize) -> Result<Vec<Point>, Unread> {
    let mut bounds = Vec::from_iter(survey.first(range, Order::Oldest)?.map(|((time, _), _)| range.0.max((time, 0))));
    for at in (size..count).step_by(size) {
        if let [(before, _), (point, _)] = survey.slice(range, at - 1, 2)?[..] {
            bounds.push(if before.0 == point.0 { point } else { (point.0, 0) });
        }
    }
    let newest = survey.first(range, Order::Newest)?;
    bounds.extend(newest.map(|((time, _), _)| range.1.min(Range::of_times(time, time).1)));
    // The log may have changed between two of the questions.
    bounds.sort_unstable();
    bounds.dedup();
    Ok(bounds)
}
