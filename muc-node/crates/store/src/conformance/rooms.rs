//! Conformance cases for a room's rows.

use warren_model::{Affiliation, Batch, LogKind, LogRow, RecordRow, Role, RoomId, RoomWrite, Row, Seq, Shard, UnixMs};

use super::rows::{ALL, EPOCH, NOW, affiliation, bare, jid, key, message, occupant, peering, room, trim, work};
use super::{commit, positions, read_all, rejected_at, take_over, with_room};
use crate::{Backend, Incarnation, LoadLimits, MAX_LOG_PAGE_BYTES, Routed, VisitRun, Work};

pub(super) fn all_row_types_round_trip(store: &mut dyn Backend) {
    let lane = take_over(store);
    let address = "dòm-ünï-日本@rooms.example";
    let mut first = room(1 << 62, address);
    first.subject_seq = Seq(2);
    let mut foreign = occupant("Ünï@köln.example/日本 Ⅳ", "Ни\u{301}к 🐇", 7);
    foreign.peering = Some(bare("room@far.example"));
    foreign.peer_nick = Some("nick there".into());
    foreign.peer_affiliation = Affiliation::Outcast;
    let subject = {
        let mut row = message(2);
        row.kind = LogKind::Subject;
        row.jid = None;
        row.ingress = Some(bare("room@far.example"));
        row.id = Some("foreign 'id' \"\u{85}\"".into());
        row.nick = "".into();
        row.payload = vec![];
        row
    };
    let mut bare_peering = peering("a@far.example");
    (bare_peering.peer_session, bare_peering.rx_last) = (None, None);
    let mut no_reason = affiliation("capulet.example", Affiliation::Outcast);
    (no_reason.reason, no_reason.managed) = (None, false);
    let written = warren_model::RoomRows {
        legacy_head: Seq(0),
        room: warren_model::RoomRow { head: Seq(3), ..first.clone() },
        vcard: vec![0, 0xff, b'\''],
        occupants: vec![foreign.clone(), occupant("a@b.example/c", "A", 8), occupant("b@b.example/c", "A", 8)],
        affiliations: vec![no_reason, affiliation("é@montague.example", Affiliation::Owner)],
        peerings: vec![bare_peering, peering("room@far.example")],
        records: vec![record("ban é@montague.example", &[0, 0xff]), record("outage a@far.example", &[])],
        history: vec![message(1), message(3)],
        subject: Some(subject.clone()),
        fmuc_keys: vec![key("😀", u64::MAX, 1), key("😀", 0, 3)],
        routed: vec![Routed { source: Incarnation(u128::MAX), n: 1 << 62 }],
        undelivered: vec![],
    };
    let mut changes = vec![Row::Room(first.clone()), Row::Vcard(written.vcard.clone()), Row::Room(first)];
    changes.extend(written.occupants.iter().rev().cloned().map(Row::Occupant));
    changes.extend(written.affiliations.iter().rev().cloned().map(Row::Affiliation));
    changes.extend(written.peerings.iter().rev().cloned().map(Row::Peering));
    changes.extend(written.records.iter().rev().cloned().map(Row::Record));
    changes.extend([message(3), subject, message(1)].map(Row::Log));
    changes.extend(written.fmuc_keys.iter().rev().cloned().map(Row::FmucKey));
    let mut item = work(1 << 62, changes);
    if let Work::Room(RoomWrite { routed, .. }) = &mut item {
        *routed = written.routed.first().copied();
    }
    commit(store, lane, &[item]);
    assert_eq!(store.load_room(&bare(address), ALL).expect("load"), Some(written.clone()));
    let mut reader = store.reader().expect("reader");
    assert_eq!(reader.load_room(&bare(address), ALL).expect("load"), Some(written));
}

fn record(key: &str, body: &[u8]) -> RecordRow {
    RecordRow { key: key.into(), body: body.to_vec() }
}

pub(super) fn rows_are_replaced_and_removed_by_key(store: &mut dyn Backend) {
    let lane = with_room(store);
    let one = bare("one@rooms.example");
    let mut changed = room(1, "one@rooms.example");
    (changed.low, changed.head, changed.config) = (Seq(9), Seq(20), vec![7]);
    let mut promoted = occupant("a@b.example/1", "A", 3);
    promoted.role = Role::None;
    let rows = vec![
        Row::Occupant(occupant("a@b.example/1", "A", 1)),
        Row::Occupant(occupant("a@b.example/1", "Other", 2)),
        Row::Occupant(promoted.clone()),
        Row::Affiliation(affiliation("a@b.example", Affiliation::Member)),
        Row::Affiliation(affiliation("a@b.example", Affiliation::Admin)),
        Row::Affiliation(affiliation("b@b.example", Affiliation::Admin)),
        Row::Peering(peering("x@far.example")),
        Row::Peering(peering("y@far.example")),
        Row::Record(record("x", b"old")),
        Row::Record(record("y", b"old")),
        Row::Room(changed.clone()),
    ];
    commit(store, lane, &[work(1, rows)]);
    changed.low = Seq(4);
    let rows = vec![
        Row::OccupantGone { jid: jid("a@b.example/1"), nick: "Other".into() },
        Row::OccupantGone { jid: jid("nobody@b.example/1"), nick: "Other".into() },
        Row::AffiliationGone(bare("b@b.example")),
        Row::AffiliationGone(bare("nobody@b.example")),
        Row::PeeringGone(bare("y@far.example")),
        Row::PeeringGone(bare("nobody@far.example")),
        Row::Record(record("x", b"new")),
        Row::RecordGone("y".into()),
        Row::RecordGone("unknown".into()),
        Row::Presence { jid: jid("a@b.example/1"), nick: "A".into(), presence: b"new".to_vec() },
        Row::Presence { jid: jid("a@b.example/1"), nick: "Other".into(), presence: b"new".to_vec() },
        Row::Vcard(b"old".to_vec()),
        Row::Vcard(b"new".to_vec()),
        Row::Room(changed.clone()),
    ];
    commit(
        store,
        lane,
        &[
            work(1, rows),
            work(77, vec![Row::Vcard(b"nobody's".to_vec()), Row::AffiliationGone(bare("b@b.example")), Row::RoomGone]),
        ],
    );
    let rows = store.load_room(&one, ALL).expect("load").expect("room");
    promoted.presence = b"new".to_vec();
    assert_eq!(rows.occupants, [promoted], "a deferred presence update does not recreate a session");
    assert_eq!(rows.affiliations, [affiliation("a@b.example", Affiliation::Admin)]);
    assert_eq!(rows.peerings, [peering("x@far.example")]);
    assert_eq!(rows.records, [record("x", b"new")]);
    assert_eq!(rows.vcard, b"new");
    changed.low = Seq(9);
    assert_eq!(rows.room, changed, "`low` never decreases");
    // Changing a room's address frees the old one.
    commit(store, lane, &[work(1, vec![Row::Room(room(1, "new@rooms.example"))])]);
    commit(store, lane, &[work(2, vec![Row::Room(room(2, "one@rooms.example"))])]);
    let id =
        |store: &mut dyn Backend, at: &str| store.load_room(&bare(at), ALL).expect("load").map(|rows| rows.room.id.0);
    assert_eq!((id(store, "new@rooms.example"), id(store, "one@rooms.example")), (Some(1), Some(2)));
}

pub(super) fn history_is_in_order(store: &mut dyn Backend) {
    let lane = with_room(store);
    let one = bare("one@rooms.example");
    let rows = (1..=50).map(|seq| {
        let mut row = message(seq);
        if seq % 5 == 0 {
            row.kind = LogKind::Join;
        }
        Row::Log(row)
    });
    commit(store, lane, &[work(1, rows.collect())]);
    let window = LoadLimits { messages: 6, ..ALL };
    let rows = store.load_room(&one, window).expect("load").expect("room");
    assert_eq!(positions(&rows.history), [43, 44, 46, 47, 48, 49]);
    assert_eq!(rows.room.head, Seq(50), "the head follows the log");
    assert_eq!(rows.subject, None);
    let none = store.load_room(&one, LoadLimits { messages: 0, ..ALL }).expect("load").expect("room");
    assert_eq!(none.history, []);
    let mut page = |after, max| positions(&store.page(RoomId(1), Seq(after), max).expect("page"));
    assert_eq!(page(0, 3), [1, 2, 3]);
    assert_eq!(page(48, 10), [49, 50]);
    assert!(page(50, 10).is_empty() && page(u64::MAX, 10).is_empty() && page(0, 0).is_empty());
    // `head` is the last assigned log position. If the stored `head` is beyond the last log entry, loading returns the
    // stored value, because retention may have deleted the entries in between.
    let mut beyond = room(1, "one@rooms.example");
    beyond.head = Seq(99);
    commit(store, lane, &[work(1, vec![Row::Room(beyond)])]);
    assert_eq!(store.load_room(&one, window).expect("load").expect("room").room.head, Seq(99));
}

pub(super) fn history_and_pages_are_limited_in_bytes(store: &mut dyn Backend) {
    const LARGE: usize = MAX_LOG_PAGE_BYTES / 4;
    let lane = with_room(store);
    let rows = (1..=9).map(|seq| {
        let payload = vec![7; if seq == 9 { 1 } else { LARGE }];
        Row::Log(LogRow { payload, ..message(seq) })
    });
    commit(store, lane, &[work(1, rows.collect())]);
    let mut history = |bytes| {
        let rows =
            store.load_room(&bare("one@rooms.example"), LoadLimits { bytes, ..ALL }).expect("load").expect("room");
        positions(&rows.history)
    };
    assert_eq!(history(2 * LARGE + 1), [7, 8, 9]);
    assert_eq!(history(2 * LARGE), [8, 9]);
    assert!(history(0).is_empty());
    let mut page = |after, max| positions(&store.page(RoomId(1), Seq(after), max).expect("page"));
    assert_eq!(page(0, 99), [1, 2, 3, 4]);
    assert_eq!(page(0, 2), [1, 2]);
    assert_eq!(page(5, 99), [6, 7, 8, 9]);
}

pub(super) fn visits_displace_no_history(store: &mut dyn Backend) {
    let lane = with_room(store);
    let join = LogRow { kind: LogKind::Join, ..message(1_000_000) };
    commit(store, lane, &[work(1, [message(1), message(2), join].map(Row::Log).into())]);
    let rows = store.load_room(&bare("one@rooms.example"), ALL).expect("load").expect("room");
    assert_eq!(positions(&rows.history), [1, 2]);
}

pub(super) fn expired_visits_leave_one_entry_per_run(store: &mut dyn Backend) {
    let lane = with_room(store);
    let row = |seq| match seq {
        1 | 5 => message(seq),
        _ => LogRow { kind: if seq % 2 == 0 { LogKind::Join } else { LogKind::Leave }, ..message(seq) },
    };
    commit(store, lane, &[work(1, (1..=9).map(row).map(Row::Log).collect())]);
    let expire = |runs: &[[u64; 3]]| {
        let runs = runs.iter().map(|run| VisitRun { first: Seq(run[0]), stored_from: Seq(run[1]), last: Seq(run[2]) });
        Work::ExpireVisits { room: RoomId(1), shard: Shard(1), epoch: EPOCH, runs: runs.collect() }
    };
    commit(store, lane, &[expire(&[[2, 2, 4], [6, 6, 7]]), expire(&[[6, 7, 9]])]);
    // A run that names messages leaves them alone.
    commit(store, lane, &[expire(&[[1, 1, 2], [5, 5, 5]])]);
    let stand_in = |first: u64, seq| LogRow {
        kind: LogKind::ExpiredVisits,
        jid: None,
        nick: "".into(),
        ingress: None,
        id: None,
        payload: first.to_be_bytes().into(),
        ..message(seq)
    };
    let log = store.page(RoomId(1), Seq(0), 99).expect("page");
    assert_eq!(log, [message(1), stand_in(2, 4), message(5), stand_in(6, 9)]);
    let sizes = store.row_sizes(RoomId(1), Seq(0), 99).expect("row_sizes");
    let sizes: Vec<_> = sizes.iter().map(|row| (row.first.0, row.bytes > 0)).collect();
    assert_eq!(sizes, [(1, true), (2, false), (5, true), (6, false)]);
    let rows = store.load_room(&bare("one@rooms.example"), ALL).expect("load").expect("room");
    assert_eq!(rows.room.head, Seq(9));
}

pub(super) fn destroying_a_room_deletes_all_its_rows(store: &mut dyn Backend) {
    let lane = with_room(store);
    let full = |n: u64, at: &str| {
        let rows = vec![
            Row::Room(room(n, at)),
            Row::Occupant(occupant("a@b.example/1", "A", 1)),
            Row::Affiliation(affiliation("a@b.example", Affiliation::Member)),
            Row::Peering(peering("x@far.example")),
            Row::Log(message(1)),
            Row::FmucKey(key("a", 1, 1)),
        ];
        work(n, rows)
    };
    commit(store, lane, &[full(1, "one@rooms.example"), full(2, "two@rooms.example")]);
    commit(store, lane, &[work(1, vec![Row::RoomGone]), work(1, vec![Row::RoomGone])]);
    assert_eq!(store.load_room(&bare("one@rooms.example"), ALL).expect("load"), None);
    assert_eq!(store.page(RoomId(1), Seq(0), 9).expect("page"), []);
    let remaining = read_all(store);
    assert_eq!(remaining.occupied, [bare("two@rooms.example")]);
    assert_eq!(remaining.written.len(), 1, "a destroyed room leaves no delivery backlog");
    assert_eq!(remaining.contents[0].1.len(), 1, "the other room is unaffected");
    // A room that is recreated at the same address inherits nothing, even with the same id and within one commit.
    commit(store, lane, &[work(2, vec![Row::RoomGone]), full(3, "two@rooms.example"), full(1, "one@rooms.example")]);
    let recreate = [
        work(3, vec![Row::RoomGone, Row::Room(room(3, "two@rooms.example")), Row::Log(message(1))]),
        work(1, vec![Row::Log(message(2))]),
    ];
    commit(store, lane, &recreate);
    let rows = store.load_room(&bare("two@rooms.example"), ALL).expect("load").expect("room");
    assert_eq!((rows.room.id, rows.occupants, rows.history.len()), (RoomId(3), vec![], 1));
}

pub(super) fn duplicate_foreign_ids_are_ignored(store: &mut dyn Backend) {
    let lane = with_room(store);
    let keys = [key("a", 5, 1), key("b", 1, 2), key("a", u64::MAX, 3), key("c", 1, 4)];
    commit(store, lane, &[work(1, keys.iter().cloned().map(Row::FmucKey).collect())]);
    commit(store, lane, &[work(1, vec![Row::FmucKey(key("b", 1, 9))])]);
    let window = LoadLimits { messages: 0, bytes: usize::MAX, keys: 3 };
    let rows = store.load_room(&bare("one@rooms.example"), window).expect("load").expect("room");
    assert_eq!(rows.fmuc_keys, keys[1..], "an existing id is not overwritten");
}

pub(super) fn log_is_trimmed_in_steps(store: &mut dyn Backend) {
    let lane = take_over(store);
    let mut row = room(1, "one@rooms.example");
    row.subject_seq = Seq(2);
    let rows = std::iter::once(Row::Room(row)).chain((1..=10).map(|s| Row::Log(message(s)))).collect();
    commit(store, lane, &[work(1, rows)]);
    let remaining = |store: &mut dyn Backend| {
        let low = store.load_room(&bare("one@rooms.example"), ALL).expect("load").expect("room").room.low;
        (low.0, positions(&store.page(RoomId(1), Seq(0), 99).expect("page")))
    };
    commit(store, lane, &[trim(1, 4, 0)]);
    assert_eq!(remaining(store), (5, vec![2, 5, 6, 7, 8, 9, 10]), "the subject stays");
    // The trims of one commit apply in order. It is not an error to trim an unknown room, or entries that are already
    // deleted.
    commit(store, lane, &[work(1, vec![Row::Log(message(11))]), trim(1, 7, 0), trim(1, 6, 0), trim(9, 9, 9)]);
    assert_eq!(remaining(store), (8, vec![2, 8, 9, 10, 11]));
    commit(store, lane, &[trim(1, 11, 0)]);
    assert_eq!(remaining(store), (12, vec![2]));
    let rows = store.load_room(&bare("one@rooms.example"), ALL).expect("load").expect("room");
    assert_eq!(rows.room.head, Seq(11), "positions are never reused");
    let rows = store.load_room(&bare("one@rooms.example"), ALL).expect("load").expect("room");
    assert_eq!(rows.subject.map(|row| row.seq), Some(Seq(2)));
}

pub(super) fn oldest_foreign_ids_are_trimmed(store: &mut dyn Backend) {
    let lane = with_room(store);
    let ids = ["a", "b", "c", "d", "e"];
    let keys = (1..).zip(ids).map(|(seq, id)| Row::FmucKey(key(id, 1, seq))).collect();
    commit(store, lane, &[work(1, keys)]);
    let old = |store: &mut dyn Backend, keep, max| store.old_keys(RoomId(1), keep, max).expect("old_keys").0;
    assert_eq!([old(store, 9, 9), old(store, 5, 9), old(store, 2, 9), old(store, 2, 1)], [0, 0, 3, 1]);
    commit(store, lane, &[trim(1, 0, 3)]);
    let rows = store.load_room(&bare("one@rooms.example"), ALL).expect("load").expect("room");
    assert_eq!(rows.fmuc_keys.iter().map(|key| &*key.id).collect::<Vec<_>>(), ["d", "e"]);
    assert_eq!((rows.room.low, rows.room.head), (Seq(1), Seq(0)), "the log is unchanged");
}

pub(super) fn rows_report_their_size_and_delivery_state(store: &mut dyn Backend) {
    let lane = take_over(store);
    let mut row = room(1, "one@rooms.example");
    row.subject_seq = Seq(2);
    let rows = |range: std::ops::RangeInclusive<u64>| work(1, range.map(|s| Row::Log(message(s))).collect());
    commit(store, lane, &[work(1, vec![Row::Room(row)]), rows(1..=4)]);
    let sizes = |store: &mut dyn Backend, after, max| store.row_sizes(RoomId(1), Seq(after), max).expect("row_sizes");
    let all = sizes(store, 0, 9);
    assert_eq!(all.iter().map(|w| w.seq.0).collect::<Vec<_>>(), [1, 3, 4], "the subject does not count");
    assert!(all.iter().all(|w| w.message && w.at == UnixMs(NOW.0 + w.seq.0) && w.bytes > 100));
    assert_eq!(sizes(store, 1, 1), all[1..2]);
    let undelivered = |store: &mut dyn Backend| {
        let rows = sizes(store, 0, 9).into_iter().filter(|w| w.undelivered);
        rows.map(|w| w.seq.0).collect::<Vec<_>>()
    };
    // Log entries count as undelivered until `trim_batches` deletes the record of the commit that wrote them.
    assert_eq!(undelivered(store), [1, 3, 4]);
    store.trim_batches(lane, Batch(u64::MAX), &[]).expect("trim_batches");
    assert!(undelivered(store).is_empty());
    assert!(store.row_sizes(RoomId(9), Seq(0), 9).expect("row_sizes").is_empty());
}

pub(super) fn past_rows_are_upserted_and_need_no_delivery(store: &mut dyn Backend) {
    let lane = with_room(store);
    commit(store, lane, &[work(1, vec![Row::UpsertLog(message(1)), Row::UpsertLog(message(2))])]);
    assert!(store.backlog().expect("backlog").written.is_empty());
    assert!(store.row_sizes(RoomId(1), Seq(0), 9).expect("row_sizes").iter().all(|row| !row.undelivered));
    assert_eq!(rejected_at(store, lane, &[work(1, vec![Row::Log(message(2))])]), Some(0), "the position is taken");
    let erased = |seq| LogRow { jid: None, nick: "".into(), payload: b"gone".to_vec(), ..message(seq) };
    let rows =
        vec![Row::Log(message(3)), Row::UpsertLog(erased(3)), Row::UpsertLog(message(1)), Row::UpsertLog(erased(1))];
    commit(store, lane, &[work(1, rows)]);
    assert_eq!(store.page(RoomId(1), Seq(0), 9).expect("page"), [erased(1), message(2), erased(3)]);
    assert_eq!(
        rejected_at(store, lane, &[work(9, vec![Row::UpsertLog(message(1))])]),
        Some(0),
        "there is no such room"
    );
}

pub(super) fn rooms_are_listed(store: &mut dyn Backend) {
    let lane = take_over(store);
    let addresses = ["b@rooms.example", "ä@rooms.example", "a@rooms.example", "a@other.example", "rooms.example"];
    let items: Vec<_> = (1..).zip(addresses).map(|(n, at)| work(n, vec![Row::Room(room(n, at))])).collect();
    commit(store, lane, &items);
    let list = |store: &mut dyn Backend, after: Option<&str>, max| {
        let rooms = store.rooms("rooms.example", after.map(bare).as_ref(), max).expect("rooms");
        rooms.iter().map(|r| r.jid.to_string()).collect::<Vec<_>>()
    };
    let sorted = ["rooms.example", "a@rooms.example", "b@rooms.example", "ä@rooms.example"];
    assert_eq!(list(store, None, 99), sorted);
    assert_eq!(list(store, None, 2), sorted[..2]);
    assert_eq!(list(store, Some(sorted[0]), 2), sorted[1..3]);
    assert_eq!(list(store, Some("aa@rooms.example"), 99), sorted[2..]);
    assert_eq!(store.rooms("other.example", None, 9).expect("rooms")[0].config, [0, 255, 10]);
    assert!(store.rooms("nowhere.example", None, 9).expect("rooms").is_empty());

    let mut vouched = occupant("a@b.example/1", "A", 1);
    vouched.peering = Some(bare("room@far.example"));
    let items = [
        work(1, vec![Row::Occupant(vouched)]),
        work(3, vec![Row::Occupant(occupant("a@b.example/1", "A", 1)), Row::Occupant(occupant("b.example", "B", 2))]),
        work(4, vec![Row::Occupant(occupant("a@b.example/1", "A", 1))]),
    ];
    commit(store, lane, &items);
    let occupied = store.occupied().expect("occupied");
    assert_eq!(occupied, ["a@other.example", "a@rooms.example", "b@rooms.example"].map(bare));
}

pub(super) fn tombstones_are_replaced_by_address_and_never_displaced(store: &mut dyn Backend) {
    use warren_model::rows::Tombstone;
    use warren_model::{Query, QueryResult};

    let lane = with_room(store);
    let tombstone = |n: u64| Tombstone {
        jid: bare(&format!("r{n}@rooms.example")),
        destroyed_at: UnixMs(NOW.0 + n),
        alternate: Some(bare("elsewhere@rooms.example")),
        owner_hash: Some(u64::MAX),
        other_owners: vec![u64::MAX - 1, n],
        is_private: true,
        withdrawal: Some(n),
        remains: Some(vec![0, 255]),
    };
    let read = |store: &mut dyn Backend| match store.read(&Query::Room { jid: tombstone(0).jid, limits: ALL }) {
        Ok(QueryResult::Room { tombstone, .. }) => tombstone.map(|found| *found),
        other => panic!("{other:?}"),
    };
    let rows = (0..100).map(tombstone).map(Row::Tombstone);
    commit(store, lane, &[work(1, rows.chain([Row::RoomGone]).collect())]);
    assert_eq!(read(store), Some(tombstone(0)));
    let later = Tombstone {
        jid: tombstone(0).jid,
        owner_hash: None,
        other_owners: Vec::new(),
        is_private: false,
        remains: None,
        ..tombstone(7)
    };
    commit(store, lane, &[work(1, vec![Row::Tombstone(later.clone())])]);
    assert_eq!(read(store), Some(later));
}
