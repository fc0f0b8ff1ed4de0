//! Conformance cases for the index of amendments.

use ciborium::Value;
use warren_model::amendment::{Key, MAX_AMENDMENT_ROWS, Related};
use warren_model::files::{FileChange, FileId, FileQuery};
use warren_model::{LogRow, RoomId, Row, Seq};

use super::rows::{EPOCH, bare, message, room, trim, work};
use super::{commit, positions, with_room};
use crate::{ArchiveRef, Backend, MAX_LOG_PAGE_BYTES, Query, QueryResult};

const FILE: FileId = FileId([1; 20]);
const TOMBSTONE: &str = "<retracted xmlns='urn:xmpp:message-retract:1' id='x'/>";

/// A message whose payload has these fields, in the room's encoding.
fn entry(seq: u64, fields: &[(&str, &str)]) -> LogRow {
    let fields = fields.iter().map(|(name, xml)| ((*name).into(), Value::Bytes(xml.as_bytes().to_vec())));
    let mut payload = Vec::new();
    let value = Value::Map(vec![("Message".into(), Value::Map(fields.collect()))]);
    ciborium::into_writer(&value, &mut payload).expect("encode");
    LogRow { payload, ..message(seq) }
}

fn reaction(seq: u64, id: &str, text: &str) -> LogRow {
    entry(seq, &[("content", &format!("<reactions xmlns='urn:xmpp:reactions:0' id='{id}'>{text}</reactions>"))])
}

fn related(store: &mut dyn Backend, keys: &[Key], refs: &[ArchiveRef]) -> Related {
    match store.read(&Query::Related { room: RoomId(1), keys: keys.to_vec(), refs: refs.to_vec() }).expect("related") {
        QueryResult::Related(related) => related,
        other => panic!("{other:?}"),
    }
}

fn amending(store: &mut dyn Backend, key: Key) -> Vec<u64> {
    positions(&related(store, &[key], &[]).rows)
}

/// Writes entries of each kind into two rooms, more than one page of a migration holds.
pub fn write_amendments(store: &mut dyn Backend) -> warren_model::Lane {
    let lane = with_room(store);
    let correction = "<body>b</body><replace xmlns='urn:xmpp:message-correct:0' id='m&amp;1'/>";
    let mut rows = vec![
        entry(1, &[("content", "<body>retract &lt;replace</body>")]),
        entry(2, &[("content", correction)]),
        LogRow { jid: None, id: Some("far".into()), ..entry(3, &[("content", correction)]) },
        reaction(4, "s1", ""),
        entry(5, &[("content", "<retract xmlns='urn:xmpp:message-retract:1' id='s1'/>")]),
        entry(6, &[("content", correction), ("retracted", TOMBSTONE)]),
        LogRow { payload: b"damaged <reactions".to_vec(), ..message(7) },
    ];
    rows.extend((8..=300).map(|seq| reaction(seq, "s2", "")));
    let other = vec![Row::Room(room(2, "other@rooms.example")), Row::Log(reaction(1, "s1", ""))];
    let file = Row::File(FILE, FileChange::Announce { source: bare("p@far.example"), seq: Seq(2) });
    commit(store, lane, &[work(1, rows.into_iter().map(Row::Log).chain([file]).collect()), work(2, other)]);
    lane
}

/// Checks the index of the entries of [`write_amendments`].
pub fn check_amendments(store: &mut dyn Backend) {
    assert_eq!(amending(store, Key::of_client_id(&message(1), "m&1")), [2]);
    assert_eq!(amending(store, Key::of_stanza_id("s1")), [5, 4]);
    assert_eq!(amending(store, Key::of_tombstone(&message(1), TOMBSTONE.as_bytes())), [6]);
    assert_eq!(amending(store, Key::of_stanza_id("s2")), (8..=300).rev().collect::<Vec<_>>());
    let other = store.read(&Query::Related { room: RoomId(2), keys: vec![Key::of_stanza_id("s1")], refs: Vec::new() });
    assert!(matches!(other, Ok(QueryResult::Related(found)) if positions(&found.rows) == [1]));
    assert!(has_file(store), "the correction keeps its file");
}

/// Checks that the file of [`write_amendments`] ends with the content of its correction.
pub fn check_file_ends_with_its_correction(store: &mut dyn Backend, lane: warren_model::Lane) {
    commit(store, lane, &[work(1, vec![Row::UpsertLog(entry(2, &[("content", ""), ("retracted", TOMBSTONE)]))])]);
    assert!(!has_file(store));
}

fn has_file(store: &mut dyn Backend) -> bool {
    !store.files(FileQuery::Posted { room: RoomId(1), after: Seq(1), through: Seq(2) }).expect("files").is_empty()
}

pub(super) fn index_of_amendments_follows_the_log(store: &mut dyn Backend) {
    let lane = write_amendments(store);
    check_amendments(store);
    let key = Key::of_stanza_id("s1");
    let refs = [ArchiveRef::Row(EPOCH, Seq(1)), ArchiveRef::Id("none".into()), ArchiveRef::Id("far".into())];
    assert_eq!(positions(&related(store, &[key], &refs).rows), [5, 4, 1, 3]);

    let erased = LogRow { jid: None, nick: "".into(), ..entry(5, &[("content", ""), ("retracted", TOMBSTONE)]) };
    let tombstone_key = Key::of_tombstone(&erased, TOMBSTONE.as_bytes());
    commit(store, lane, &[work(1, vec![Row::UpsertLog(erased), Row::UpsertLog(reaction(7, "s1", ""))])]);
    assert_eq!(positions(&related(store, &[key, tombstone_key], &[]).rows), [7, 4]);
    commit(store, lane, &[trim(1, 4, 0)]);
    assert_eq!(positions(&related(store, &[key], &refs).rows), [7]);
}

pub(super) fn amendments_are_limited_in_rows_and_bytes(store: &mut dyn Backend) {
    let lane = with_room(store);
    let last = MAX_AMENDMENT_ROWS as u64 + 4;
    let large = "x".repeat(MAX_LOG_PAGE_BYTES / 2);
    let rows = (1..=last).map(|seq| if seq <= 3 { reaction(seq, "large", &large) } else { reaction(seq, "many", "") });
    commit(store, lane, &[work(1, rows.map(Row::Log).collect())]);
    for (id, newest, count) in [("large", 3, 2), ("many", last, MAX_AMENDMENT_ROWS)] {
        let key = Key::of_stanza_id(id);
        let Related { rows, cut_at } = related(store, &[key], &[]);
        assert_eq!((rows[0].seq, rows.len(), cut_at), (Seq(newest), count, Some(key)));
    }
    assert_eq!(related(store, &[], &[]), Related::default());
}
