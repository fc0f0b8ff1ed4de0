//! Range-based set reconciliation. One site sends the digest of a range, and its source responds with the keys in that
//! range, or with the digests of its parts.

use warren_model::{LogKind, UnixMs};

use super::index::{Index, Item, Point, Range, digest, site_hash};
use super::signal::{MAX_KEYS, MAX_PARTS, Response};
use crate::access::{Arrival, Entry, Permit, Reader, Role};

/// A range is listed if it has no more entries than this, or if the peer lacks most of them.
const MAX_LISTED_IF_SIMILAR: usize = 24;
/// Several times what the largest archive needs.
const MAX_OPEN_RANGES: usize = 32 * MAX_PARTS;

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
        let is_valid = parts.len() <= MAX_PARTS
            && parts.iter().all(|(part, _)| *part != range && part.union(Some(range)) == range);
        if is_valid {
            self.0.extend(parts.into_iter().rev().map(|(part, digest)| (part, Some(digest))));
        }
        is_valid
    }

    /// Whether the source has opened more ranges than an honest one needs.
    pub fn is_overgrown(&self) -> bool {
        self.0.len() > MAX_OPEN_RANGES
    }

    /// Takes the next range that may differ and does not end before `since`, with its local digest and size.
    pub fn next_range(
        &mut self,
        index: &Index,
        since: UnixMs,
        is_compared: impl Fn(&Item) -> bool,
    ) -> Option<(Range, u64, usize)> {
        std::iter::from_fn(|| self.0.pop()).find_map(|(range, theirs)| {
            let (digest, count) = digest(index.range(range).filter(|(_, item)| is_compared(item)));
            (theirs != Some(digest) && range.1.0 >= since).then_some((range, digest, count))
        })
    }
}

/// Asks for the permits of the entries in an index.
pub struct Readable<'access, 'peer> {
    reader: Reader<'access, 'peer>,
    site: u64,
    is_on_standby: bool,
}

impl<'access, 'peer> Readable<'access, 'peer> {
    pub fn new(reader: Reader<'access, 'peer>, is_on_standby: bool) -> Self {
        Self { site: site_hash(reader.peer()), reader, is_on_standby }
    }

    pub fn role(&self) -> Role {
        self.reader.role()
    }

    /// Whether the peer has written the entry.
    pub fn is_own(&self, item: &Item) -> bool {
        item.site == self.site
    }

    pub fn permit<'a>(&self, (time, _): Point, item: &'a Item) -> Option<Permit<'a, Item>>
    where
        'peer: 'a,
    {
        let arrival = if item.is_recovered {
            Arrival::Recovered(time)
        } else if self.is_on_standby && item.is_from_upstream && item.kind == LogKind::Message {
            Arrival::FromHub(item.written_at)
        } else {
            Arrival::InSequence
        };
        self.reader.permit(Entry { seq: item.seq, arrival, is_own: self.is_own(item) }, item)
    }
}

/// The source's response for one range. `theirs` is the digest and the number of the peer's entries in it. The response
/// covers the entries that the peer may have and has asked for. `is_upstream` is whether the peer is an upstream room.
pub fn describe_range(
    index: &Index,
    range: Range,
    theirs: (u64, usize),
    readable: &Readable<'_, '_>,
    is_wanted: impl Fn(Point, &Item) -> bool,
    is_upstream: bool,
) -> Response {
    let is_listed =
        |(point, item): &(&Point, &Item)| is_wanted(**point, item) && readable.permit(**point, item).is_some();
    let items: Vec<_> = index.range(range).filter(is_listed).collect();
    if digest(items.iter().copied()) == theirs {
        return Response::Equal;
    }
    let max_listed = if theirs.1 <= items.len() / 2 { MAX_KEYS } else { MAX_LISTED_IF_SIMILAR };
    if items.len() <= max_listed {
        let keys = items.iter().map(|((_, key), item)| (*key, item.state, is_upstream && item.is_from_upstream));
        return Response::Keys(keys.collect());
    }
    let size = items.len().div_ceil(MAX_PARTS).max(max_listed);
    // A bound needs a key only between two entries of the same millisecond.
    let bound = |at: usize| -> Point {
        match (at.checked_sub(1).and_then(|before| items.get(before)), items.get(at)) {
            (Some((before, _)), Some((point, _))) if before.0 == point.0 => **point,
            (_, Some((point, _))) => range.0.max((point.0, 0)),
            (Some((last, _)), None) => range.1.min(Range::of_times(last.0, last.0).1),
            (None, None) => range.1,
        }
    };
    let parts = items.chunks(size).enumerate().map(|(number, part)| {
        (Range(bound(number * size), bound(number * size + part.len())), digest(part.iter().copied()).0)
    });
    let lacks_older = index.is_partial && index.iter().next().is_some_and(|(oldest, _)| oldest == items[0].0);
    Response::Parts(parts.collect(), lacks_older)
}
