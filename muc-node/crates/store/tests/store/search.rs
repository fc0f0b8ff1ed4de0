//! The search index. `system/search.rs` runs the shared cases on PostgreSQL.

use warren_model::search::{Lookup, Match, Term};
use warren_model::{LogRow, RoomId, Row, Seq};
use warren_store::conformance::rows::{NOW, message, room, trim, work};
use warren_store::{Backend, Incarnation, Options, Query, QueryResult, SearchIndex, Sqlite};

pub const ROOM: RoomId = RoomId(1);
/// Fifteen blocks, and 40 messages beyond them.
const MESSAGES: u64 = 1000;

pub fn terms_of(row: &LogRow) -> Vec<Term> {
    String::from_utf8_lossy(&row.payload).split_whitespace().map(|word| Term::of(&[word])).collect()
}

fn text(seq: u64, text: &str) -> LogRow {
    LogRow { payload: text.into(), ..message(seq) }
}

/// Writes the same messages to the rooms 1 and 2.
pub fn fill(store: &mut dyn Backend) -> warren_model::Lane {
    let lane = store.take_over(Incarnation(1), NOW).unwrap().lane;
    for id in [1, 2] {
        let mut rows = vec![Row::Room(room(id, &format!("room{id}@rooms.example")))];
        rows.extend((1..=MESSAGES).map(|n| Row::UpsertLog(text(n, &format!("all n{n} a{} b{}", n % 10, n % 7)))));
        store.commit(lane, &[work(id, rows)]).unwrap();
    }
    lane
}

fn update(index: &mut SearchIndex) {
    for room in [index.rooms_behind("rooms.example").unwrap(), index.stale_rooms().unwrap()].concat() {
        while index.advance(room).unwrap() {}
    }
}

/// Pages through all candidates, and returns them in log order.
fn candidates(store: &mut dyn Backend, mut lookup: Lookup) -> Vec<LogRow> {
    let mut rows = Vec::new();
    loop {
        let QueryResult::Candidates(page) = store.read(&Query::Search(lookup.clone())).unwrap() else { panic!() };
        rows.extend(page.rows);
        match page.resume {
            Some(resume) if lookup.backwards => lookup.before = resume,
            Some(resume) => lookup.after = resume,
            None if lookup.backwards => return rows.into_iter().rev().collect(),
            None => return rows,
        }
    }
}

fn lookup(words: &str, mode: Match) -> Lookup {
    let terms = terms_of(&text(1, words));
    Lookup { room: ROOM, terms, mode, after: Seq(0), before: Seq(2000), backwards: false, wanted: 4 }
}

/// Compares lookups with a scan of the log.
fn assert_complete(store: &mut dyn Backend) {
    let log = store.page(ROOM, Seq(0), 2000).unwrap();
    for base in [
        Lookup { wanted: 300, ..lookup("all", Match::All) },
        Lookup { after: Seq(64), before: Seq(129), wanted: 30, ..lookup("all", Match::All) },
        lookup("a3 b5", Match::All),
        lookup("n1 n64 n65 n500 n960 n961 replaced", Match::Any),
    ] {
        let is_match = |row: &&LogRow| {
            let found = terms_of(row).iter().filter(|term| base.terms.contains(term)).count();
            found >= if base.mode == Match::All { base.terms.len() } else { 1 }
        };
        let in_range = log.iter().filter(|row| base.after < row.seq && row.seq < base.before);
        let expected: Vec<_> = in_range.filter(is_match).map(|row| row.seq).collect();
        for backwards in [false, true] {
            let found = candidates(store, Lookup { backwards, ..base.clone() });
            let found: Vec<_> = found.iter().filter(is_match).map(|row| row.seq).collect();
            assert_eq!(found, expected, "{base:?}, backwards: {backwards}");
        }
    }
}

/// `keys` counts the pairs of key and block in the database's inverted index.
pub fn index_follows_the_log(store: &mut dyn Backend, index: &mut SearchIndex, keys: &dyn Fn() -> u32) {
    // Each block has a word for each message, and 18 that the messages share.
    const KEYS_PER_BLOCK: u32 = 64 + 18;
    let lane = fill(store);
    assert_complete(store);
    assert!(index.advance(ROOM).unwrap());
    assert_complete(store);
    update(index);
    assert_complete(store);
    assert_eq!(index.rooms_behind("rooms.example").unwrap(), []);
    assert_eq!(keys(), 30 * KEYS_PER_BLOCK);
    assert_eq!(candidates(store, lookup("n500", Match::All)).len(), 1 + 40);

    store.commit(lane, &[work(1, vec![Row::UpsertLog(text(500, "replaced"))])]).unwrap();
    assert_eq!(keys(), 29 * KEYS_PER_BLOCK, "the commit itself removes the old terms");
    assert_complete(store);
    update(index);
    assert_complete(store);
    assert_eq!(candidates(store, lookup("n500", Match::All)).len(), 40);

    let oversized = format!("all {}", "abcdefghijklmno ".repeat(17_000));
    store.commit(lane, &[trim(1, 100, 0), work(1, vec![Row::UpsertLog(text(700, &oversized))])]).unwrap();
    update(index);
    assert_complete(store);
    assert_eq!(keys(), 27 * KEYS_PER_BLOCK);

    let destroy = [1, 2].map(|id| [work(id, vec![Row::RoomGone]), warren_store::Work::Purge { room: RoomId(id) }]);
    store.commit(lane, destroy.as_flattened()).unwrap();
    update(index);
    assert_eq!(keys(), 0);
    assert_eq!(index.stale_rooms().unwrap(), []);
}

/// `execute` runs a statement on the store.
pub fn outdated_blocks_are_read_whole_until_replaced(
    store: &mut dyn Backend,
    index: &mut SearchIndex,
    execute: &dyn Fn(&str),
) {
    fill(store);
    update(index);
    // A block from before the migration lacks the terms that are looked up.
    execute("DELETE FROM search_block WHERE room = 1 AND block = 7");
    execute(
        "INSERT INTO search_block (room, block, stale, postings, terms) \
         SELECT 1, 7, false, postings, terms FROM search_block WHERE room = 1 AND block = 0",
    );
    assert_complete(store);
    assert_eq!(candidates(store, lookup("n500", Match::All)).len(), 64 + 40);
    update(index);
    assert_eq!(candidates(store, lookup("n500", Match::All)).len(), 1 + 40);
    assert_eq!(index.stale_rooms().unwrap(), []);
}

#[test]
fn outdated_search_blocks_are_replaced_on_sqlite() {
    let dir = tempfile::tempdir().unwrap();
    let mut store = Sqlite::open(dir.path().join("rooms.db"), Options::default()).unwrap();
    let mut index = SearchIndex::sqlite(store.path(), Options::default(), terms_of);
    let raw = rusqlite::Connection::open(store.path()).unwrap();
    outdated_blocks_are_read_whole_until_replaced(&mut store, &mut index, &|sql| raw.execute_batch(sql).unwrap());
}

#[test]
fn search_index_follows_the_log_on_sqlite() {
    let dir = tempfile::tempdir().unwrap();
    let mut store = Sqlite::open(dir.path().join("rooms.db"), Options::default()).unwrap();
    let mut index = SearchIndex::sqlite(store.path(), Options::default(), terms_of);
    let raw = rusqlite::Connection::open(store.path()).unwrap();
    raw.execute_batch("CREATE VIRTUAL TABLE temp.keys USING fts5vocab (main, search_term, instance)").unwrap();
    let number = |sql| raw.query_row(sql, [], |row| row.get::<_, u32>(0)).unwrap();
    index_follows_the_log(&mut store, &mut index, &|| number("SELECT count(*) FROM keys"));
    // The rows up to 10 are FTS5's metadata, and a leaf page has a header of four bytes.
    assert_eq!(number("SELECT count(*) FROM search_term_data WHERE id > 10 AND length(block) > 4"), 0);
}

#[test]
fn term_hash_is_that_of_stored_indexes() {
    assert_eq!(Term::of(&["foo", "bar"]), Term(0xbf9c_46f4));
}
