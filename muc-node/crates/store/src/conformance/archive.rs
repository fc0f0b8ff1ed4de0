//! Conformance cases for archive queries.

use warren_model::{LogKind, LogRow, RoomId, Row, Seq, UnixMs};

use super::rows::{EPOCH, NOW, message, trim, work};
use super::{commit, positions, with_room};
use crate::{ArchiveRef, Backend, MAX_LOG_PAGE_BYTES, MAX_SCAN_POSITIONS, Query, QueryResult};

fn find(store: &mut dyn Backend, marks: &[ArchiveRef]) -> Vec<Option<u64>> {
    match store.read(&Query::Find { room: RoomId(1), refs: marks.to_vec() }).expect("find") {
        QueryResult::Positions(found) => found.into_iter().map(|seq| seq.map(|seq| seq.0)).collect(),
        other => panic!("{other:?}"),
    }
}

/// Reads the oldest `max` messages between two positions.
fn forward(store: &mut dyn Backend, after: u64, before: u64, max: usize) -> Vec<u64> {
    read(store, after, before, false, max)
}

/// Reads the newest `max` messages between two positions.
fn backward(store: &mut dyn Backend, after: u64, before: u64, max: usize) -> Vec<u64> {
    read(store, after, before, true, max)
}

fn read(store: &mut dyn Backend, after: u64, before: u64, back: bool, max: usize) -> Vec<u64> {
    let query = Query::Messages { room: RoomId(1), after: Seq(after), before: Seq(before), backwards: back, max };
    match store.read(&query).expect("messages") {
        QueryResult::Log(rows) => positions(&rows),
        other => panic!("{other:?}"),
    }
}

/// Writes 30 log entries, of which every third is a join and the others are messages. Entries 10 and 12 have ids from
/// another site.
fn populate_log(store: &mut dyn Backend) -> warren_model::Lane {
    let lane = with_room(store);
    let rows = (1..=30).map(|seq| {
        let kind = if seq % 3 == 0 { LogKind::Join } else { LogKind::Message };
        let id = (seq == 10 || seq == 12).then(|| format!("far-{seq}").into());
        Row::Log(LogRow { kind, id, ..message(seq) })
    });
    commit(store, lane, &[work(1, rows.collect())]);
    lane
}

pub(super) fn positions_are_found_by_id_and_time(store: &mut dyn Backend) {
    assert_eq!(find(store, &[ArchiveRef::Since(UnixMs(0))]), [None], "no such room");
    let lane = populate_log(store);
    let since = |ms: u64| ArchiveRef::Since(UnixMs(NOW.0 + ms));
    let row = |seq| ArchiveRef::Row(EPOCH, Seq(seq));
    let id = |text: &str| ArchiveRef::Id(text.into());
    let end = ArchiveRef::Since(UnixMs(u64::MAX));
    assert_eq!(
        find(store, &[since(0), since(1), since(17), since(30), since(31), end.clone()]),
        [Some(1), Some(1), Some(17), Some(30), Some(31), Some(31)]
    );
    assert_eq!(
        find(store, &[row(7), row(9), row(31), ArchiveRef::Row(warren_model::Epoch(1), Seq(7))]),
        [Some(7), None, None, None]
    );
    assert_eq!(find(store, &[id("far-10"), id("far-12"), id("far-1")]), [Some(10), None, None]);
    commit(store, lane, &[trim(1, 12, 0)]);
    assert_eq!(find(store, &[ArchiveRef::Since(UnixMs(0)), end.clone()]), [Some(13), Some(31)]);
    assert_eq!(find(store, &[since(0), row(11), id("far-10"), row(13)]), [Some(13), None, None, Some(13)]);
    commit(store, lane, &[trim(1, 30, 0)]);
    assert_eq!(find(store, &[since(0), end]), [Some(31), Some(31)], "the whole log is trimmed");
}

pub(super) fn messages_are_read_from_both_ends(store: &mut dyn Backend) {
    let lane = populate_log(store);
    assert_eq!(forward(store, 0, 31, 3), [1, 2, 4]);
    assert_eq!(forward(store, 4, 9, 9), [5, 7, 8]);
    assert_eq!(backward(store, 0, 31, 3), [26, 28, 29]);
    assert_eq!(backward(store, 4, 9, 2), [7, 8]);
    assert!(forward(store, 8, 10, 9).is_empty());
    assert_eq!((forward(store, 9, 9, 9), backward(store, 30, 2, 9)), (vec![], vec![]));
    // A query scans a limited range of positions and returns a limited number of bytes.
    let far = 30 + MAX_SCAN_POSITIONS;
    let large = |seq| Row::Log(LogRow { payload: vec![7; MAX_LOG_PAGE_BYTES / 2], ..message(seq) });
    commit(store, lane, &[work(1, (far..far + 4).map(large).collect())]);
    assert_eq!((forward(store, 29, far + 4, 9), forward(store, 30, far + 4, 9)), (vec![], vec![far]));
    assert_eq!(forward(store, far - 1, far + 4, 9), [far, far + 1]);
    assert_eq!(backward(store, 0, far + 4, 9), [far + 2, far + 3]);
    assert_eq!((backward(store, 0, far, 9), backward(store, 0, far - 1, 9)), (vec![], vec![29]));
}
