//! The costs of the search index on SQLite, in bytes. Unlike times, these are the same in every run.

use tempfile::TempDir;
use warren_model::search::{Lookup, Match};
use warren_model::{Lane, LogRow, Row, Seq};
use warren_store::conformance::rows::{NOW, room, trim, work};
use warren_store::{Backend, Incarnation, Options, SearchIndex, Sqlite, SqliteReader};

use crate::search::{ROOM, candidates, lookup, terms_of, text, update};

/// Four segments.
const MESSAGES: u64 = 16_384;
const MESSAGES_PER_COMMIT: u64 = 256;

/// Has two of three frequent words, and 18 others whose frequencies approximate Zipf's law.
fn message(seq: u64) -> LogRow {
    let mut words = vec![["red green", "green blue", "blue red"][(seq % 3) as usize].to_owned()];
    let mut state = seq.wrapping_mul(0x9e37_79b9_7f4a_7c15);
    for _ in 0..18 {
        state = (state ^ (state >> 29)).wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        let octave = 1 << ((state >> 56) % 16);
        words.push(format!("w{}", octave + (state >> 32) % octave));
    }
    text(seq, &words.join(" "))
}

struct Archive {
    store: Sqlite,
    index: SearchIndex,
    lane: Lane,
    _dir: TempDir,
}

impl Archive {
    fn unindexed() -> Self {
        let dir = TempDir::new().unwrap();
        let mut store = Sqlite::open(dir.path().join("rooms.db"), Options::default()).unwrap();
        let index = SearchIndex::sqlite(store.path(), Options::default(), terms_of);
        let lane = store.take_over(Incarnation(1), NOW).unwrap().lane;
        store.commit(lane, &[work(1, vec![Row::Room(room(1, "room@rooms.example"))])]).unwrap();
        for after in (0..MESSAGES).step_by(MESSAGES_PER_COMMIT.try_into().unwrap()) {
            let rows = (1..=MESSAGES_PER_COMMIT).map(|n| Row::Log(message(after + n)));
            store.commit(lane, &[work(1, rows.collect())]).unwrap();
        }
        Self { store, index, lane, _dir: dir }
    }

    fn used_bytes(&mut self) -> u64 {
        self.store.probe().unwrap().unwrap().used_bytes
    }
}

/// The amount by which `work` raises one of the thread's I/O counters.
fn count(counter: &str, work: impl FnOnce()) -> u64 {
    let read = || -> u64 {
        let counters = std::fs::read_to_string("/proc/thread-self/io").unwrap();
        counters.lines().find_map(|line| line.strip_prefix(counter)).unwrap().trim().parse().unwrap()
    };
    let before = read();
    work();
    read() - before
}

#[test]
fn index_takes_at_most_six_bytes_for_each_term_of_a_message() {
    let mut archive = Archive::unindexed();
    let before = archive.used_bytes();
    update(&mut archive.index);
    let bytes = (archive.used_bytes() - before) / MESSAGES;
    assert!((20..=6 * 20).contains(&bytes), "{bytes} bytes for a message");
}

#[test]
fn lookup_of_frequent_words_that_never_meet_reads_only_their_pages() {
    let mut archive = Archive::unindexed();
    update(&mut archive.index);
    let mut reader = SqliteReader::open_read_only(archive.store.path()).unwrap();
    let lookup = Lookup { before: Seq(MESSAGES + 1), ..lookup("red green blue", Match::All) };
    let bytes = count("rchar:", || assert_eq!(candidates(&mut reader, lookup), []));
    assert!((1..=10 * MESSAGES).contains(&bytes), "{bytes} bytes were read");
}

#[test]
fn retention_writes_less_to_the_index_than_indexing_did() {
    let mut archive = Archive::unindexed();
    let indexing = count("wchar:", || update(&mut archive.index));
    let mut removal = 0;
    for last in (250..MESSAGES).step_by(250) {
        archive.store.commit(archive.lane, &[trim(ROOM.0, last, 0)]).unwrap();
        removal += count("wchar:", || update(&mut archive.index));
    }
    assert!(removal < indexing, "retention wrote {removal} bytes, and indexing {indexing}");
}
