//! Checks of the files that rooms fetch from their peers.

use warren_model::files::{
    Blob, FileChange, FileId, FileQuery, FileRow, FileState, Manifest, PeerUsage, Quota, Usage, Variant,
};
use warren_model::{Lane, Query, QueryResult, RoomId, Row, Seq};

use super::rows::{bare, message, room, trim, work};
use super::{commit, with_room};
use crate::{Backend, PURGE_ROWS};

const PEER: &str = "p@far.example";

fn id(n: u8) -> FileId {
    FileId([n; 20])
}

fn announce(n: u8, seq: u64, source: &str) -> Row {
    Row::File(id(n), FileChange::Announce { source: bare(source), seq: Seq(seq) })
}

fn reserve(n: u8, size: u64) -> Row {
    let quota = Quota { owner_bytes: 5000, site_bytes: 8000 };
    Row::File(id(n), FileChange::Reserve { variant: Variant::Original, size, quota })
}

fn chunk(offset: u64, data: &str) -> Row {
    Row::File(
        id(1),
        FileChange::Chunk { variant: Variant::Original, offset, data: data.into(), checkpoint: data.into() },
    )
}

fn get(store: &mut dyn Backend, n: u8) -> Option<FileRow> {
    store.files(FileQuery::Get(id(n))).expect("files").pop()
}

fn listed(store: &mut dyn Backend, query: FileQuery) -> Vec<u8> {
    store.files(query).expect("files").iter().map(|file| file.id.0[0]).collect()
}

fn read(store: &mut dyn Backend, offset: u64, max: usize) -> String {
    String::from_utf8(store.file_data(id(1), Variant::Original, offset, max).expect("file_data")).expect("text")
}

/// Stores room 1, in which the message at position `n` has the file `n`.
fn with_files(store: &mut dyn Backend, count: u8) -> Lane {
    let lane = with_room(store);
    let rows = (1..=count).flat_map(|n| [Row::Log(message(n.into())), announce(n, n.into(), PEER)]);
    commit(store, lane, &[work(1, rows.collect())]);
    lane
}

pub(super) fn chunks_are_appended_in_order_by_their_own_room(store: &mut dyn Backend) {
    let lane = with_files(store, 1);
    let manifest = Manifest { name: "é\0?".to_owned(), original: Blob::of(b"0123456789"), ..Manifest::default() };
    let manifests = [manifest.clone(), Manifest::default()].map(|m| Row::File(id(1), FileChange::Manifest(m.into())));
    let rows = vec![chunk(0, "early"), reserve(1, 10), chunk(0, "abc"), chunk(3, ""), chunk(3, "defg")];
    let ignored = vec![reserve(1, 99), chunk(0, "again"), chunk(8, "x"), chunk(7, "long"), chunk(u64::MAX, "x")];
    commit(store, lane, &[work(1, manifests.into()), work(1, rows), work(1, ignored)]);
    let file = get(store, 1).expect("the file");
    assert_eq!(file.manifest, Some(manifest));
    assert_eq!(file.room_jid, Some(bare("one@rooms.example")));
    assert_eq!(file.variants[0].checkpoint, b"defg");
    assert!(!file.is_complete(Variant::Original));
    for (offset, max, expected) in [(0, 99, "abcdefg"), (2, 3, "cde"), (4, 0, ""), (7, 9, ""), (u64::MAX, 9, "")] {
        assert_eq!(read(store, offset, max), expected);
    }

    let restart = Row::File(id(1), FileChange::Restart(Variant::Original));
    let other_room = vec![Row::Room(room(2, "two@rooms.example")), Row::Log(message(1)), announce(1, 1, PEER)];
    commit(store, lane, &[work(2, other_room), work(2, vec![chunk(7, "h"), restart.clone()])]);
    let query = FileQuery::Read { room: Some(RoomId(2)), id: id(1), variant: Variant::Original, offset: 0, max: 9 };
    assert_eq!(store.read(&Query::File(query)).expect("read"), QueryResult::FileData { file: None, data: Vec::new() });
    commit(store, lane, &[work(2, vec![Row::RoomGone])]);
    assert_eq!(get(store, 1), Some(file));

    commit(store, lane, &[work(1, vec![restart, chunk(0, "01")])]);
    assert_eq!(read(store, 0, 99), "01");
    commit(store, lane, &[work(1, vec![chunk(2, "23456789")])]);
    assert_eq!(read(store, 4, 99), "456789");
    assert!(get(store, 1).expect("the file").is_complete(Variant::Original));
}

pub(super) fn full_quota_refuses_the_space_but_not_the_write(store: &mut dyn Backend) {
    let lane = with_files(store, 3);
    let rows = vec![
        reserve(1, 10),
        chunk(0, "abc"),
        reserve(2, 3977),
        reserve(2, u64::MAX),
        Row::File(id(2), FileChange::State(FileState::OverQuota)),
        reserve(3, 3976),
        Row::Log(message(4)),
        announce(4, 4, "p@near.example"),
        reserve(4, 3001),
        reserve(4, 3000),
        Row::File(id(4), FileChange::State(FileState::OnRequest)),
    ];
    commit(store, lane, &[work(1, rows)]);
    let peer = |domain: &str, bytes| PeerUsage { domain: domain.to_owned(), bytes, ..PeerUsage::default() };
    let far = PeerUsage { waiting_files: 2, waiting_bytes: 3983, over_quota_files: 1, ..peer("far.example", 5000) };
    let expected = Usage { files: 3, bytes: 8000, peers: vec![far, peer("near.example", 3000)] };
    assert_eq!(store.file_usage().expect("usage"), expected);
    let pending = |after, max| FileQuery::Pending { room: RoomId(1), after: Seq(after), max };
    assert_eq!(listed(store, pending(0, 9)), [1, 2, 3]);
    assert_eq!(listed(store, pending(1, 1)), [2]);
}

pub(super) fn files_end_with_their_log_entries(store: &mut dyn Backend) {
    let lane = with_files(store, 3);
    let posted = FileQuery::Posted { room: RoomId(1), after: Seq(0), through: Seq(u64::MAX) };
    let cleared = |seq| Row::UpsertLog(message(seq));
    let without_entry = announce(5, 5, PEER);
    let rows = vec![cleared(2), Row::Log(message(4)), announce(4, 4, PEER), cleared(4), without_entry];
    commit(store, lane, &[work(1, rows), work(1, vec![reserve(1, 3), chunk(0, "abc")])]);
    assert_eq!(listed(store, posted.clone()), [1, 3]);
    commit(store, lane, &[trim(1, 2, 0)]);
    assert_eq!(read(store, 0, 9), "");

    // The destroying transaction does not reach this entry.
    let last = PURGE_ROWS as u64 + 10;
    let rows = (5..=last).map(|seq| Row::Log(message(seq))).chain([announce(6, last, PEER)]);
    commit(store, lane, &[work(1, rows.collect())]);
    assert_eq!(listed(store, posted), [3, 6]);
    commit(store, lane, &[work(1, vec![Row::RoomGone])]);
    assert_eq!([get(store, 3), get(store, 6)], [None, None]);
}
