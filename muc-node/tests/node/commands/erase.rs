//! Tests `erase` on a store without a node.

use std::path::Path;

use jid::{BareJid, Jid};
use warren_model::{
    Body, Epoch, Generation, Incarnation, LogKind, LogRow, Object, ObjectKind, ObjectName, RoomId, RoomInstance,
    RoomRow, RoomWrite, Row, Secret, Seq, Shard, UnixMs, WriteId,
};
use warren_room::payload::{Join, Leave, Payload};
use warren_store::{Backend, DESTROYED_DOMAIN, Options, Ownership, PURGE_ROWS, Reader, Sqlite, Work};

use crate::common::{BOB, CommandOutput, run};

/// Each room's id, address and number of messages. `populate` destroys the first two. The third has the temporary
/// address of an unfinished import.
pub const LEFTOVER_ROOMS: [(RoomId, &str, usize); 3] = [
    (RoomId(1), "attic@rooms.wonderland.lit", 23 * PURGE_ROWS),
    (RoomId(2), "cellar@rooms.wonderland.lit", PURGE_ROWS + 1),
    (RoomId(3), "staged@import.invalid", PURGE_ROWS + 1),
];

pub fn service() -> Work {
    let object = Object {
        name: ObjectName { kind: ObjectKind::MucService, namespace: "default".into(), name: "chat".into() },
        uid: "chat".into(),
        generation: Generation(1),
        digest: String::new(),
        body: Body::Service(warren_model::ServiceConfig {
            // A manifest that omits the field may not replace `Nobody`.
            room_creation: warren_model::RoomCreation::HomeUsers,
            ..warren_testkit::memory::service("rooms.wonderland.lit", "wonderland.lit")
        }),
    };
    Work::Object { write_id: WriteId(0), object: Box::new(object) }
}

/// The rows of a room in which Bob has written all messages.
fn room_rows(id: RoomId, jid: &BareJid, epoch: Epoch, messages: usize) -> Vec<Row> {
    let room = RoomRow {
        id,
        jid: jid.clone(),
        instance: RoomInstance(id.0.into()),
        secret: Secret::default(),
        object_uid: String::new(),
        generation: 0,
        config: Vec::new(),
        subject_seq: Seq(0),
        low: Seq(0),
        head: Seq(0),
    };
    let message = |seq| LogRow {
        seq: Seq(seq),
        epoch,
        kind: LogKind::Message,
        at: UnixMs(seq),
        sent_at: UnixMs(seq),
        jid: Some(Jid::new(BOB).unwrap()),
        nick: "Bob".into(),
        ingress: None,
        id: None,
        payload: b"private".to_vec(),
    };
    std::iter::once(Row::Room(room)).chain((1..).take(messages).map(message).map(Row::Log)).collect()
}

/// Fills the store with two destroyed rooms whose rows are not purged yet, and one room from an interrupted import.
pub fn populate(mut store: impl Backend) {
    let Ownership { epoch, lane, .. } = store.take_over(Incarnation(1), UnixMs(1)).unwrap();
    store.commit(lane, &[service()]).unwrap();
    for (room, address, messages) in LEFTOVER_ROOMS {
        let jid = BareJid::new(address).unwrap();
        let (write_id, shard) = (WriteId(0), Shard::of(&jid));
        let write = |rows| Work::Room(RoomWrite { write_id, room, shard, epoch, fresh: true, routed: None, rows });
        store.commit(lane, &[write(room_rows(room, &jid, epoch, messages))]).unwrap();
        if !address.ends_with(".invalid") {
            store.commit(lane, &[write(vec![Row::RoomGone])]).unwrap();
        }
    }
}

/// Runs `erase` for Bob in a runtime of its own. The tests themselves are synchronous, because the PostgreSQL backend
/// cannot be used inside a Tokio runtime.
fn erase_bob(url: &str, flags: &[&str]) -> CommandOutput {
    let args = [&["erase", "bob@wonderland.lit", "--store", url], flags].concat();
    tokio::runtime::Runtime::new().unwrap().block_on(run(&args, Path::new("/")))
}

fn check_leftover_rooms_are_deleted(url: &str, mut reader: impl Reader) {
    let mut has_rows = || LEFTOVER_ROOMS.map(|(room, ..)| !reader.page(room, Seq(0), 1).unwrap().is_empty());
    let preview = erase_bob(url, &[]);
    assert_eq!((preview.code, has_rows()), (0, [true; 3]), "{}", preview.err);

    let erased = erase_bob(url, &["--yes"]);
    assert_eq!((erased.code, has_rows()), (0, [false; 3]), "{}", erased.err);
    assert_eq!(reader.rooms(DESTROYED_DOMAIN, None, 1).unwrap(), []);
    assert!(preview.out.contains("partly imported rooms: 3, which would be deleted"), "{}", preview.out);
    assert!(erased.out.contains("partly imported rooms: 3, which are deleted"), "{}", erased.out);
}

#[test]
fn erase_deletes_destroyed_and_staged_rooms_on_sqlite() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("rooms.db");
    populate(Sqlite::open(&path, Options::default()).unwrap());
    let reader = warren_store::SqliteReader::open_read_only(&path).unwrap();
    check_leftover_rooms_are_deleted(&format!("sqlite:{}", path.display()), reader);
}

#[test]
fn erase_finds_a_kick_under_a_nickname_that_has_returned_to_the_user_unrecorded() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("rooms.db");
    let mut store = Sqlite::open(&path, Options::default()).unwrap();
    let Ownership { epoch, lane, .. } = store.take_over(Incarnation(1), UnixMs(1)).unwrap();
    let room = RoomId(1);
    let jid = BareJid::new("attic@rooms.wonderland.lit").unwrap();
    let mut rows = room_rows(room, &jid, epoch, 4);
    let [_, _, Row::Log(join), Row::Log(expired), Row::Log(kick)] = &mut rows[..] else { panic!() };
    // Another user takes Bob's nickname. That user's leave and Bob's return have expired.
    let other = Some(Jid::new("carol@wonderland.lit/desk").unwrap());
    let payload = Payload::Join(Join::default()).encode();
    *join = LogRow { kind: LogKind::Join, jid: other.clone(), payload, ..join.clone() };
    let payload = 3_u64.to_be_bytes().into();
    *expired = LogRow { kind: LogKind::ExpiredVisits, jid: None, nick: "".into(), payload, ..expired.clone() };
    let payload = Payload::Leave(Leave { actor: Some("Bob".into()), ..Leave::default() }).encode();
    *kick = LogRow { kind: LogKind::Leave, jid: other, nick: "Carol".into(), payload, ..kick.clone() };
    let Row::Log(own) = &mut rows[1] else { panic!() };
    own.payload = Payload::Message(warren_room::payload::Message::default()).encode();
    let write =
        RoomWrite { write_id: WriteId(0), room, shard: Shard::of(&jid), epoch, fresh: true, routed: None, rows };
    store.commit(lane, &[service(), Work::Room(write)]).unwrap();
    drop(store);

    let erased = erase_bob(&format!("sqlite:{}", path.display()), &["--yes"]);
    assert_eq!(erased.code, 0, "{}", erased.err);
    let kick = warren_store::SqliteReader::open_read_only(&path).unwrap().page(room, Seq(3), 1).unwrap();
    assert_eq!(Payload::decode(&kick[0].payload), Some(Payload::Leave(Leave::default())));
}

mod system {
    use warren_store::{Postgres, PostgresOptions};
    use warren_test_postgres::{Durability, Server};

    #[test]
    fn erase_deletes_destroyed_and_staged_rooms_on_postgresql() {
        let server = Server::start(Durability::Memory).unwrap();
        let url = server.database_url().unwrap();
        let open = || Postgres::open(&url, PostgresOptions::default()).unwrap();
        super::populate(open());
        super::check_leftover_rooms_are_deleted(&url, open());
    }
}
