//! Implements [`crate::Query::Search`] for both databases.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use warren_model::search::{Candidates, Lookup, Match};
use warren_model::{LogRow, Seq};

use super::Dialect;
use super::layout::{self, BLOCK, BLOCKS_PER_MERGE, BLOCKS_PER_SEGMENT, SEGMENT, Unit};
use super::postings::{self, Key};
use crate::sql::read::{decode_all, decode_first, plain, select_all};
use crate::sql::tables::{Table, names};
use crate::sql::{Columns, Corrupt, Database, Statement, Value};

/// The limits of one lookup. The room checks the candidates on the event loop.
pub const MAX_ROWS: usize = 256;
const MAX_BYTES: usize = 256 << 10;
const MAX_BLOCKS: usize = 64;
const MAX_PAGES: usize = 256;
const MIN_SEGMENTS: usize = 4;
/// Positions are stored as signed integers.
const MAX_POSITION: u64 = i64::MAX.unsigned_abs();

/// The postings of blocks or of pages, by their numbers.
type Rows = BTreeMap<u64, Option<Vec<u8>>>;

pub fn run<D: Database>(db: &mut D, lookup: &Lookup) -> Result<Candidates, D::Error> {
    let mut keys: Vec<Key> = lookup.terms.iter().copied().map(Key::of).collect();
    keys.sort_unstable();
    keys.dedup();
    let buckets: BTreeSet<u8> = keys.iter().map(|key| key.bucket()).collect();
    let requested = lookup.after.0.min(MAX_POSITION) + 1..=lookup.before.0.min(MAX_POSITION).saturating_sub(1);
    // A requester that has found too little asks for more, and so reads further each time.
    let max_segments = lookup.wanted.max(MIN_SEGMENTS).min(MAX_PAGES / buckets.len().max(1));
    let max_blocks = lookup.wanted.clamp(BLOCKS_PER_MERGE, MAX_BLOCKS);
    let segments = in_direction(lookup, numbers(SEGMENT, &requested)).take(max_segments);
    let mut window = shorten(lookup, &requested, SEGMENT, segments.last());

    let mut statements = vec![plain(D::SNAPSHOT)];
    statements.extend(D::SEARCH.setup.iter().copied().map(plain));
    statements.extend([
        extent(lookup),
        unmerged_blocks(lookup, &window, max_blocks),
        pages(D::SEARCH, lookup, &window, &buckets),
        plain("COMMIT"),
    ]);
    let mut results = db.select(statements)?.into_iter().skip(1 + D::SEARCH.setup.len());
    let mut next = || results.next().unwrap_or_default();
    let extent = decode_first(next(), |c| Ok((c.get::<u64>()?, c.get::<u64>()?, c.get::<u64>()?)))?;
    let Some((low, head, first_unindexed)) = extent else { return Ok(Candidates::default()) };
    let index =
        Index { keys, mode: lookup.mode, blocks: read_rows(next())?, pages: read_rows(next())?, first_unindexed };
    window = shorten(lookup, &window, BLOCK, in_direction(lookup, index.blocks.keys().copied()).nth(max_blocks - 1));

    let first = low.max(*requested.start());
    let last = head.min(*requested.end());
    let (positions, is_full) = index.select(lookup, &(first.max(*window.start())..=last.min(*window.end())))?;
    let mut resume = if is_full {
        positions.last().copied().map(Seq)
    } else if lookup.backwards {
        (*window.start() > first).then(|| Seq((last + 1).min(*window.start())))
    } else {
        (*window.end() < last).then(|| Seq((first - 1).max(*window.end())))
    };
    let unindexed_from = Seq(BLOCK.first(first_unindexed));
    if positions.is_empty() {
        return Ok(Candidates { rows: Vec::new(), resume, unindexed_from });
    }
    let mut rows = select_all(db, short_messages(D::SEARCH, lookup, &positions), LogRow::read)?;
    if rows.iter().any(|row| row.payload.is_empty()) {
        rows = select_all(db, messages(D::SEARCH, lookup, &positions), LogRow::read)?;
        if rows.iter().map(|row| row.payload.len()).sum::<usize>() >= MAX_BYTES {
            resume = rows.last().map(|row| row.seq);
        }
    }
    Ok(Candidates { rows, resume, unindexed_from })
}

/// The part of the index that one lookup has read.
struct Index {
    /// Distinct, and in ascending order.
    keys: Vec<Key>,
    mode: Match,
    /// The blocks that are not merged.
    blocks: Rows,
    /// A page that is not stored has `None`.
    pages: Rows,
    /// The number that follows the room's last block.
    first_unindexed: u64,
}

impl Index {
    /// Lists the candidates among `positions`, in the lookup's direction. Also returns whether a limit has ended the list.
    fn select(&self, lookup: &Lookup, positions: &RangeInclusive<u64>) -> Result<(Vec<u64>, bool), Corrupt> {
        let mut selected = Vec::new();
        let mut likely = 0;
        for segment in in_direction(lookup, numbers(SEGMENT, positions)) {
            let pages = self.pages.range(layout::page(segment, 0)..=layout::page(segment, u8::MAX));
            let lists = pages.filter_map(|(_, postings)| postings.as_deref());
            let is_oversized = lists.clone().any(<[u8]>::is_empty);
            let in_pages = if is_oversized { None } else { Some(self.matches(SEGMENT, lists)?) };
            for block in in_direction(lookup, layout::blocks_of(segment)) {
                let matches = match self.blocks.get(&block) {
                    _ if block >= self.first_unindexed => None,
                    Some(None) => None,
                    Some(Some(postings)) => Some(self.matches(BLOCK, [&postings[..]])?[0]),
                    None => in_pages.as_ref().map(|words| words[(block % BLOCKS_PER_SEGMENT) as usize]),
                };
                let mut bits = matches.unwrap_or(u64::MAX);
                while bits != 0 {
                    let offset = if lookup.backwards { bits.ilog2() } else { bits.trailing_zeros() };
                    bits ^= 1 << offset;
                    let position = BLOCK.first(block) + u64::from(offset);
                    if !positions.contains(&position) {
                        continue;
                    }
                    selected.push(position);
                    likely += usize::from(matches.is_some());
                    if likely >= lookup.wanted || selected.len() == MAX_ROWS {
                        return Ok((selected, true));
                    }
                }
            }
        }
        Ok((selected, false))
    }

    /// Returns one word for each block of a unit, whose bits mark the messages that have the terms. `lists` are the
    /// unit's postings.
    fn matches<'a>(&self, unit: Unit, lists: impl IntoIterator<Item = &'a [u8]>) -> Result<Vec<u64>, Corrupt> {
        let required = if self.mode == Match::All { self.keys.len() } else { 1 };
        let mut words: Vec<u64> = (0..unit.positions / BLOCK.positions).map(|_| 0).collect();
        let mut counts = vec![0_u16; words.len() * 64];
        for list in lists {
            postings::decode(list, unit.positions, Some(&self.keys), |_, offset| {
                let offset = usize::from(offset);
                counts[offset] = counts[offset].saturating_add(1);
                if usize::from(counts[offset]) == required {
                    words[offset / 64] |= 1 << (offset % 64);
                }
            })?;
        }
        Ok(words)
    }
}

/// The numbers of the blocks or segments that contain these positions.
fn numbers(unit: Unit, positions: &RangeInclusive<u64>) -> std::ops::Range<u64> {
    if positions.is_empty() { 0..0 } else { unit.of(*positions.start())..unit.of(*positions.end()) + 1 }
}

/// Ends a range of positions, in the lookup's direction, with the block or segment `last`.
fn shorten(lookup: &Lookup, positions: &RangeInclusive<u64>, unit: Unit, last: Option<u64>) -> RangeInclusive<u64> {
    let (start, end) = positions.clone().into_inner();
    match last {
        Some(last) if lookup.backwards => start.max(unit.first(last))..=end,
        Some(last) => start..=end.min(unit.last(last)),
        None => start..=end,
    }
}

fn in_direction<T>(
    lookup: &Lookup,
    items: impl IntoIterator<IntoIter: DoubleEndedIterator<Item = T>>,
) -> impl Iterator<Item = T> {
    let mut items = items.into_iter();
    std::iter::from_fn(move || if lookup.backwards { items.next_back() } else { items.next() })
}

fn order(lookup: &Lookup) -> &'static str {
    if lookup.backwards { "DESC" } else { "ASC" }
}

fn read_rows(rows: Vec<Columns>) -> Result<Rows, Corrupt> {
    Ok(decode_all(rows, |c| Ok((c.get()?, c.get()?)))?.into_iter().collect())
}

/// Selects the first and the last position of the log, and the number that follows the last block.
fn extent(lookup: &Lookup) -> Statement<'static> {
    Statement::new(
        "SELECT low, (SELECT coalesce(max(seq), 0) FROM log WHERE room = ?1), \
         (SELECT coalesce(max(block) + 1, 0) FROM search_block WHERE room = ?1) FROM room WHERE id = ?1",
        [lookup.room.0.into()],
    )
}

fn unmerged_blocks(lookup: &Lookup, window: &RangeInclusive<u64>, max: usize) -> Statement<'static> {
    let sql = format!(
        "SELECT block, postings FROM search_block WHERE room = ?1 AND NOT merged AND block >= ?2 AND block < ?3 \
         ORDER BY block {} LIMIT CAST(?4 AS int8)",
        order(lookup),
    );
    let blocks = numbers(BLOCK, window);
    Statement::new(sql, [lookup.room.0.into(), blocks.start.into(), blocks.end.into(), max.into()])
}

fn pages(
    dialect: &Dialect,
    lookup: &Lookup,
    window: &RangeInclusive<u64>,
    buckets: &BTreeSet<u8>,
) -> Statement<'static> {
    // With outdated statistics, PostgreSQL would answer `IN` or a join by filtering all of the room's pages.
    let sql = format!(
        "WITH wanted (number) AS ({}) \
         SELECT number, (SELECT postings FROM search_page WHERE room = ?1 AND page = number) FROM wanted",
        dialect.positions,
    );
    let of_segment = |segment| buckets.iter().map(move |bucket| layout::page(segment, *bucket));
    let pages: Vec<u64> = numbers(SEGMENT, window).flat_map(of_segment).collect();
    Statement::new(sql, [lookup.room.0.into(), Value::Text(format!("{pages:?}").into())])
}

/// Selects the messages at `positions`, with an empty payload for each that exceeds its share of [`MAX_BYTES`]. This is
/// cheaper than the running sum in [`messages`].
fn short_messages(dialect: &Dialect, lookup: &Lookup, positions: &[u64]) -> Statement<'static> {
    let payload = "CASE WHEN length(payload) <= CAST(?3 AS int8) THEN payload ELSE ?4 END";
    let (open, close) = dialect.is_in;
    let sql = format!(
        "SELECT {} FROM log WHERE room = ?1 AND kind = 1 AND seq {open}{}{close} ORDER BY seq {}",
        names(LogRow::COLUMNS).replace("payload", payload),
        dialect.positions,
        order(lookup),
    );
    let list = Value::Text(format!("{positions:?}").into());
    let share = MAX_BYTES / positions.len();
    Statement::new(sql, [lookup.room.0.into(), list, share.into(), Value::Bytes(Vec::new().into())])
}

/// Selects the messages at `positions`, up to the one that reaches [`MAX_BYTES`].
fn messages(dialect: &Dialect, lookup: &Lookup, positions: &[u64]) -> Statement<'static> {
    let order = order(lookup);
    let (open, close) = dialect.is_in;
    let sql = LogRow::select(&format!(
        "AND seq {open} SELECT seq FROM (SELECT seq, sum(bytes) OVER (ORDER BY seq {order}) - bytes AS before FROM \
         (SELECT seq, length(payload) AS bytes FROM log WHERE room = ?1 AND kind = 1 AND seq {open}{list}{close} \
         ORDER BY seq {order} LIMIT {MAX_ROWS}) AS sized) AS summed WHERE before < {MAX_BYTES}{close} ORDER BY seq {order}",
        list = dialect.positions,
    ));
    Statement::new(sql, [lookup.room.0.into(), Value::Text(format!("{positions:?}").into())])
}
