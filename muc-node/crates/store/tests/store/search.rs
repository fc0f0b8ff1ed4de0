//! The search index. `system/search.rs` runs the shared cases on PostgreSQL.

use warren_model::search::{Lookup, Match, Term};
use warren_model::{Lane, LogKind, LogRow, RoomId, Row, Seq};
use warren_store::conformance::rows::{EPOCH, NOW, message, room, trim, work};
use warren_store::conformance::search::has_term;
use warren_store::{
    Backend, BulkSpace, Incarnation, Options, Query, QueryResult, Reader, SearchIndex, Sqlite, StoreError, VisitRun,
    Work,
};

pub const ROOM: RoomId = RoomId(1);
const SEGMENT: u64 = 4096;
/// The messages after the last complete block.
const TAIL: usize = 40;
/// A segment, 15 blocks and the tail.
const MESSAGES: u64 = SEGMENT + 1000;
/// Selects the postings of all blocks and pages.
pub const ALL_POSTINGS: &str = "SELECT postings FROM search_block UNION ALL SELECT postings FROM search_page";

/// Runs a query for one column of binary data, in which null becomes empty.
pub type Select<'a> = &'a dyn Fn(&str) -> Vec<Vec<u8>>;

pub fn terms_of(row: &LogRow) -> Vec<Term> {
    String::from_utf8_lossy(&row.payload).split_whitespace().map(|word| Term::of(&[word])).collect()
}

pub fn text(seq: u64, text: &str) -> LogRow {
    LogRow { payload: text.into(), ..message(seq) }
}

fn numbered(n: u64) -> Row {
    Row::UpsertLog(text(n, &format!("all n{n} a{} b{}", n % 10, n % 7)))
}

fn create_rooms(store: &mut dyn Backend) -> Lane {
    let lane = store.take_over(Incarnation(1), NOW).unwrap().lane;
    let rooms = [1, 2].map(|id| work(id, vec![Row::Room(room(id, &format!("room{id}@rooms.example")))]));
    store.commit(lane, &rooms).unwrap();
    lane
}

/// Room 2 has some words of room 1, at other positions.
pub fn fill(store: &mut dyn Backend) -> Lane {
    let lane = create_rooms(store);
    let other = (1..=600).map(|n| Row::UpsertLog(text(n, "all a3 b5")));
    store.commit(lane, &[work(1, (1..=MESSAGES).map(numbered).collect()), work(2, other.collect())]).unwrap();
    lane
}

pub fn update(index: &mut SearchIndex) {
    for room in [index.rooms_behind("rooms.example").unwrap(), index.stale_rooms().unwrap()].concat() {
        while index.advance(room).unwrap() {}
    }
}

/// Pages through all candidates, and returns them in log order.
pub fn candidates(store: &mut dyn Reader, mut lookup: Lookup) -> Vec<LogRow> {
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

pub fn lookup(words: &str, mode: Match) -> Lookup {
    let terms = terms_of(&text(1, words));
    Lookup { room: ROOM, terms, mode, after: Seq(0), before: Seq(u64::MAX), backwards: false, wanted: 4 }
}

pub fn count_candidates(store: &mut dyn Reader, word: &str) -> usize {
    candidates(store, lookup(word, Match::All)).len()
}

/// Compares lookups with a scan of the log.
pub fn assert_complete(store: &mut dyn Reader) {
    let mut log = Vec::new();
    loop {
        let page = store.page(ROOM, log.last().map_or(Seq(0), |row: &LogRow| row.seq), 10_000).unwrap();
        if page.is_empty() {
            break;
        }
        log.extend(page);
    }
    let many: Vec<_> = (1..400).map(|n| format!("n{}", n * 13)).collect();
    for base in [
        Lookup { wanted: 300, ..lookup("all", Match::All) },
        Lookup { after: Seq(64), before: Seq(129), wanted: 30, ..lookup("all", Match::All) },
        Lookup { after: Seq(SEGMENT - 1), before: Seq(SEGMENT + 2), wanted: 1, ..lookup("all", Match::All) },
        Lookup { after: Seq(u64::MAX), ..lookup("all", Match::All) },
        lookup("a3 b5 a3", Match::All),
        lookup("n1 n64 n65 n500 n4096 n4097 n5056 n5057 replaced", Match::Any),
        Lookup { wanted: 300, ..lookup(&many.join(" "), Match::Any) },
    ] {
        let is_match = |row: &&LogRow| {
            let terms = terms_of(row);
            let mut found = base.terms.iter().map(|term| terms.contains(term));
            row.kind == LogKind::Message
                && if base.mode == Match::All { found.all(|it| it) } else { found.any(|it| it) }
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

/// The number of blocks and pages that have a word.
pub fn copies(select: Select<'_>, word: &str) -> usize {
    select(ALL_POSTINGS).iter().filter(|postings| has_term(postings, Term::of(&[word]))).count()
}

fn destroy_rooms(store: &mut dyn Backend, lane: Lane, index: &mut SearchIndex) {
    store.commit(lane, &[1, 2].map(|id| work(id, vec![Row::RoomGone]))).unwrap();
    while [1, 2].iter().any(|id| !store.page(RoomId(*id), Seq(0), 1).unwrap().is_empty()) {
        store.commit(lane, &[1, 2].map(|id| Work::Purge { room: RoomId(id) })).unwrap();
        update(index);
    }
    update(index);
}

pub fn index_follows_the_log(store: &mut dyn Backend, index: &mut SearchIndex, select: Select<'_>) {
    let lane = fill(store);
    assert_complete(store);
    assert!(index.advance(ROOM).unwrap());
    assert_complete(store);
    update(index);
    assert_complete(store);
    assert_eq!(index.rooms_behind("rooms.example").unwrap(), []);
    assert_eq!(["n500", "n5000"].map(|word| copies(select, word)), [2, 2]);
    assert_eq!(count_candidates(store, "n500"), 1 + TAIL);

    store.commit(lane, &[work(1, vec![Row::UpsertLog(text(500, "replaced"))])]).unwrap();
    assert_eq!(copies(select, "n500"), 0, "the commit itself removes the old terms");
    assert_complete(store);
    assert!(index.advance(ROOM).unwrap());
    assert_eq!(index.rooms_behind("rooms.example").unwrap(), [ROOM], "a restart would find the unmerged segment");
    update(index);
    assert_complete(store);
    assert_eq!(["n500", "n501", "replaced"].map(|word| copies(select, word)), [0, 2, 2]);
    assert_eq!(count_candidates(store, "n500"), TAIL);

    let oversized = format!("all {}", "abcdefghijklmno ".repeat(17_000));
    store.commit(lane, &[trim(1, 100, 0), work(1, vec![Row::UpsertLog(text(4700, &oversized))])]).unwrap();
    assert_eq!(["n1", "n100", "n4700"].map(|word| copies(select, word)), [0; 3]);
    update(index);
    assert_complete(store);
    assert_eq!(["n100", "n500", "n501", "n4700", "n5000"].map(|word| copies(select, word)), [0, 0, 1, 0, 2]);
    assert_eq!(index.rooms_behind("rooms.example").unwrap(), []);

    destroy_rooms(store, lane, index);
    assert_eq!(select(ALL_POSTINGS).len(), 0);
}

pub fn last_segment_is_merged_every_eight_blocks(store: &mut dyn Backend, index: &mut SearchIndex, select: Select<'_>) {
    let lane = create_rooms(store);
    for block in 1..=17 {
        store.commit(lane, &[work(1, (block * 64 - 63..=block * 64).map(numbered).collect())]).unwrap();
        update(index);
        assert_eq!(select("SELECT postings FROM search_block WHERE NOT merged").len() as u64, block % 8);
        assert_eq!(["n1", &format!("n{}", block * 64)].map(|word| count_candidates(store, word)), [1, 1]);
    }
}

/// A lookup ends after a few segments, and after a few blocks that are not merged.
pub fn lookups_resume_across_a_long_log(store: &mut dyn Backend, index: &mut SearchIndex, _: Select<'_>) {
    let lane = create_rooms(store);
    let rows = (0..20).flat_map(|segment| [1, 65, SEGMENT].map(|offset| numbered(segment * SEGMENT + offset)));
    store.commit(lane, &[work(1, rows.collect())]).unwrap();
    update(index);
    assert_complete(store);
    store.commit(lane, &[work(1, (10..20).map(|segment| numbered(segment * SEGMENT + 1)).collect())]).unwrap();
    assert_complete(store);
    store.commit(lane, &[trim(1, 6 * SEGMENT + 1, 0)]).unwrap();
    update(index);
    assert_complete(store);
}

pub fn expiring_visits_keep_the_index(store: &mut dyn Backend, index: &mut SearchIndex, select: Select<'_>) {
    let lane = create_rooms(store);
    let visits = 1000..=1200;
    let join = |n| Row::UpsertLog(LogRow { kind: LogKind::Join, ..message(n) });
    let rows = (1..=SEGMENT).map(|n| if visits.contains(&n) { join(n) } else { numbered(n) });
    store.commit(lane, &[work(1, rows.collect())]).unwrap();
    update(index);
    let [first, last] = [*visits.start(), *visits.end()].map(Seq);
    let runs = vec![VisitRun { first, stored_from: first, last }];
    store
        .commit(lane, &[Work::ExpireVisits { room: ROOM, shard: warren_model::Shard(1), epoch: EPOCH, runs }])
        .unwrap();
    assert_eq!(["n999", "n1201"].map(|word| copies(select, word)), [2, 2]);
    update(index);
    assert_complete(store);
    destroy_rooms(store, lane, index);
    assert_eq!(select(ALL_POSTINGS).len(), 0);
}

/// Runs a shared case on SQLite.
fn on_sqlite(case: impl FnOnce(&mut dyn Backend, &mut SearchIndex, Select<'_>)) {
    let dir = tempfile::tempdir().unwrap();
    let mut store = Sqlite::open(dir.path().join("rooms.db"), Options::default()).unwrap();
    let mut index = SearchIndex::sqlite(store.path(), Options::default(), terms_of);
    let raw = rusqlite::Connection::open(store.path()).unwrap();
    let select = |sql: &str| {
        let mut statement = raw.prepare(sql).unwrap();
        let rows = statement.query_map([], |row| row.get::<_, Option<Vec<u8>>>(0)).unwrap();
        rows.map(|row| row.unwrap().unwrap_or_default()).collect()
    };
    case(&mut store, &mut index, &select);
}

#[test]
fn search_index_follows_the_log_on_sqlite() {
    on_sqlite(index_follows_the_log);
}

#[test]
fn last_segment_is_merged_every_eight_blocks_on_sqlite() {
    on_sqlite(last_segment_is_merged_every_eight_blocks);
}

#[test]
fn lookups_resume_across_a_long_log_on_sqlite() {
    on_sqlite(lookups_resume_across_a_long_log);
}

#[test]
fn expiring_visits_keep_the_index_on_sqlite() {
    on_sqlite(expiring_visits_keep_the_index);
}

#[test]
fn oversized_page_makes_its_whole_segment_a_candidate() {
    let dir = tempfile::tempdir().unwrap();
    let mut store = Sqlite::open(dir.path().join("rooms.db"), Options::default()).unwrap();
    let in_one_bucket = |row: &LogRow| (0..10).map(|n| Term(u32::try_from(row.seq.0 * 10 + n).unwrap() << 8)).collect();
    let mut index = SearchIndex::sqlite(store.path(), Options::default(), in_one_bucket);
    fill(&mut store);
    update(&mut index);
    let mut count = |term| candidates(&mut store, Lookup { terms: vec![Term(term)], ..lookup("", Match::All) }).len();
    assert_eq!([count(10 << 8), count(2)], [4096 + TAIL, TAIL]);
}

#[test]
fn segment_is_merged_once_the_store_has_space() {
    let dir = tempfile::tempdir().unwrap();
    let mut store = Sqlite::open(dir.path().join("rooms.db"), Options::default()).unwrap();
    let space = BulkSpace::default();
    let mut index = SearchIndex::sqlite(store.path(), Options::default(), terms_of).within(space.clone());
    let lane = fill(&mut store);
    update(&mut index);
    store.commit(lane, &[work(1, vec![numbered(1)])]).unwrap();
    for (bytes, behind) in [(1000, vec![ROOM]), (1 << 20, vec![])] {
        space.set(bytes);
        update(&mut index);
        assert_eq!(index.rooms_behind("rooms.example").unwrap(), behind);
        assert_eq!(count_candidates(&mut store, "n1"), 1 + TAIL);
    }
}

#[test]
fn damaged_postings_fail_the_lookup() {
    on_sqlite(|store, index, select| {
        fill(store);
        update(index);
        // A truncated number, a key without an offset, an offset beyond the segment, and an overlong number.
        for damaged in ["80", "01", "018040", "ffffffff7f00"] {
            select(&format!("UPDATE search_page SET postings = x'{damaged}' RETURNING postings"));
            let result = store.read(&Query::Search(lookup("all", Match::All)));
            assert!(matches!(&result, Err(StoreError::Corrupt(why)) if why.contains("search_page")), "{result:?}");
        }
    });
}

#[test]
fn format_is_that_of_stored_indexes() {
    assert_eq!(Term::of(&["foo", "bar"]), Term(0xbf9c_46f4));
    on_sqlite(|store, index, select| {
        let lane = create_rooms(store);
        store.commit(lane, &[work(1, [2, 64].map(|n| Row::UpsertLog(text(n, "foobar"))).into())]).unwrap();
        update(index);
        // The key 0x3d39c46, and the offsets 1 and 63.
        assert_eq!(select(ALL_POSTINGS), [[0xc6, 0xb8, 0xce, 0x1e, 3, 124]]);
    });
}
