//! The queries that use the summary, for both databases.

use warren_model::log_summary::{Filter, Tag, Totals};
use warren_model::{LogRow, RoomId, Seq, UnixMs};

use super::{STALE, authorless_tag, block_of};
use crate::ROW_OVERHEAD_BYTES;
use crate::sql::read::{decode_first, page, plain, select, select_all};
use crate::sql::tables::Table;
use crate::sql::{Columns, Database, Field, Statement, Value};

/// Implements [`crate::Query::FilteredPage`].
pub fn filtered_page<D: Database>(
    db: &mut D,
    room: RoomId,
    after: Seq,
    max: usize,
    filter: &Filter,
) -> Result<Vec<LogRow>, D::Error> {
    let ranges = select_all(db, next_ranges::<D>(room, after, filter), |c| {
        Ok(c.get::<Option<Seq>>()?.zip(c.get::<Option<Seq>>()?))
    })?;
    let ranges = || ranges.iter().flatten();
    let start = ranges().map(|(first, _)| *first).min().unwrap_or_default().max(after.next());
    let in_block = ranges().filter(|(first, _)| block_of(*first) <= block_of(start));
    let end = in_block.map(|(_, last)| *last).max().unwrap_or(start);
    // The page is limited by its length and not by `end`. It is then empty only at the end of the log, even if the
    // range has lost all its entries.
    let length = usize::try_from(end.0.saturating_sub(start.0) + 1).unwrap_or(usize::MAX);
    select_all(db, page(room, Seq(start.0 - 1), max.min(length)), LogRow::read)
}

/// Selects the first range that ends after `after` for each part of the filter, and the range that is not summarised.
/// One statement does that, so that all ranges come from one snapshot.
fn next_ranges<D: Database>(room: RoomId, after: Seq, filter: &Filter) -> Statement<'static> {
    let next = "FROM log_tag WHERE room = ?1 AND tag = wanted.id AND last_seq > ?3 ORDER BY last_seq LIMIT 1";
    let sql = format!(
        "WITH wanted (id) AS ({list}) \
         SELECT (SELECT first_seq {next}), (SELECT last_seq {next}) FROM wanted \
         UNION ALL SELECT min(first_seq + 0), min(last_seq + 0) \
         FROM log_tag WHERE room = ?1 AND tag > ?4 AND tag < ?5 AND last_seq + 0 > ?3 \
         UNION ALL SELECT coalesce((SELECT through FROM log_total WHERE room = ?1), 0) + 1, 9223372036854775807",
        list = D::SEARCH.positions,
    );
    let tags: Vec<u64> = filter.tags.iter().chain([&STALE]).map(|tag| tag.0).collect();
    let authorless = filter.authorless_after.map_or(Tag::FIRST_HASH, authorless_tag);
    let tags = Value::Text(format!("{tags:?}").into());
    Statement::new(sql, [room.0.into(), tags, after.0.into(), authorless.0.into(), Tag::FIRST_HASH.0.into()])
}

/// Implements [`crate::Query::Totals`].
pub fn totals<D: Database>(db: &mut D, room: RoomId) -> Result<Totals, D::Error> {
    let sums = Statement::new(
        "SELECT through, messages, bytes - coalesce((SELECT length(payload) + CAST(?2 AS int8) FROM log \
         WHERE log.room = ?1 AND seq <= through AND seq = (SELECT subject_seq FROM room WHERE id = ?1)), 0) \
         FROM log_total WHERE room = ?1",
        [room.value(), ROW_OVERHEAD_BYTES.into()],
    );
    let [_, sums, tagged, stale, _] = select(
        db,
        [plain(D::SNAPSHOT), sums, first_visit(room, Tag::VISIT), first_visit(room, STALE), plain("COMMIT")],
    )?;
    let sums: Option<(Seq, i64, i64)> = decode_first(sums, |c| Ok((c.get()?, c.get()?, c.get()?)))?;
    let (through, messages, bytes) = sums.unwrap_or_default();
    let visit = |c: &mut Columns| Ok((c.get::<Seq>()?, c.get::<UnixMs>()?));
    let visits = decode_first(tagged, visit)?.into_iter().chain(decode_first(stale, visit)?);
    Ok(Totals {
        through,
        // A sum can be negative after another program has inserted entries.
        messages: messages.try_into().unwrap_or(0),
        bytes: bytes.try_into().unwrap_or(0),
        first_visit: visits.min().filter(|(seq, _)| *seq <= through),
    })
}

/// Selects the oldest join or leave in the ranges of `tag`.
fn first_visit(room: RoomId, tag: Tag) -> Statement<'static> {
    let in_range = "(SELECT seq FROM log WHERE log.room = ?1 AND seq BETWEEN first_seq AND last_seq AND kind IN (3, 4) \
                    ORDER BY seq LIMIT 1)";
    let sql = format!(
        "SELECT seq, at FROM log WHERE room = ?1 AND seq = (SELECT {in_range} FROM log_tag \
         WHERE room = ?1 AND tag = ?2 AND {in_range} IS NOT NULL ORDER BY last_seq LIMIT 1)"
    );
    Statement::new(sql, [room.0.into(), tag.0.into()])
}
