//! The conformance suite. Every backend must pass [`suite`] unchanged.

mod amendments;
mod archive;
mod backlog;
pub mod cluster;
mod digests;
mod files;
mod lost_commits;
mod moves;
mod rooms;
pub mod rows;
pub mod search;
mod undelivered;

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::thread;

use warren_model::{
    Affiliation, Batch, Body, Completion, Epoch, Lane, ObjectSummary, Path, Retention, RoomId, RoomWrite, Row, Seq,
    Shard, UnixMs, WriteId,
};

pub use self::amendments::{check_amendments, check_file_ends_with_its_correction, write_amendments};
use self::rows::{
    ALL, EPOCH, NOW, StoreContents, affiliation, bare, key, message, object, occupant, peering, read_contents, room,
    trim, work, work_with_id,
};

use crate::types::next_epoch;
use crate::{Backend, Backlog, CommitError, Incarnation, Limits, Resolved, Routed, Work, Writer};

/// Provides stores for the suite.
pub trait Fixture {
    /// The backend under test.
    type B: Backend + 'static;
    /// Opens a new, empty store.
    fn open(&mut self) -> Self::B;
    /// Closes a store and opens it again.
    fn reopen(&mut self, store: Self::B) -> Self::B;
}

/// Runs each case on its own store.
///
/// # Panics
///
/// If the backend violates the contract.
pub fn suite<F: Fixture>(fixture: &mut F) {
    new_store_is_empty(&mut fixture.open());
    take_over_raises_the_epoch_and_closes_lanes(&mut fixture.open());
    stale_owner_is_fenced(&mut fixture.open());
    unknown_commit_outcomes_are_resolved(&mut fixture.open());
    rooms::all_row_types_round_trip(&mut fixture.open());
    rooms::rows_are_replaced_and_removed_by_key(&mut fixture.open());
    rooms::history_is_in_order(&mut fixture.open());
    rooms::visits_displace_no_history(&mut fixture.open());
    rooms::expired_visits_leave_one_entry_per_run(&mut fixture.open());
    rooms::history_and_pages_are_limited_in_bytes(&mut fixture.open());
    archive::positions_are_found_by_id_and_time(&mut fixture.open());
    archive::messages_are_read_from_both_ends(&mut fixture.open());
    amendments::index_of_amendments_follows_the_log(&mut fixture.open());
    amendments::amendments_are_limited_in_rows_and_bytes(&mut fixture.open());
    digests::digest_ends_with_a_change_of_its_messages(&mut fixture.open());
    lost_commits::commit_after_an_unexpected_batch_is_fenced(&mut fixture.open());
    lost_commits::recreated_store_does_not_reuse_lane_ids(fixture);
    duplicate_log_position_rejects_the_whole_group(&mut fixture.open());
    constraint_violations_are_rejected(&mut fixture.open());
    rooms::destroying_a_room_deletes_all_its_rows(&mut fixture.open());
    rooms::tombstones_are_replaced_by_address_and_never_displaced(&mut fixture.open());
    rooms::duplicate_foreign_ids_are_ignored(&mut fixture.open());
    batches_are_trimmed_up_to_the_awaited_watermarks(&mut fixture.open());
    undelivered::store_takeover_records_undelivered_positions(&mut fixture.open());
    rooms::log_is_trimmed_in_steps(&mut fixture.open());
    rooms::oldest_foreign_ids_are_trimmed(&mut fixture.open());
    rooms::rows_report_their_size_and_delivery_state(&mut fixture.open());
    backlog::deleted_messages_that_a_peer_lacks_are_recorded(&mut fixture.open());
    rooms::past_rows_are_upserted_and_need_no_delivery(&mut fixture.open());
    highest_forwarded_stanza_number_is_stored_per_room(&mut fixture.open());
    files::chunks_are_appended_in_order_by_their_own_room(&mut fixture.open());
    files::full_quota_refuses_the_space_but_not_the_write(&mut fixture.open());
    files::files_end_with_their_log_entries(&mut fixture.open());
    rooms::rooms_are_listed(&mut fixture.open());
    objects_are_stored_replaced_and_deleted(&mut fixture.open());
    declarations_are_loaded_with_their_rooms(&mut fixture.open());
    service_bans_are_stored_replaced_and_deleted(&mut fixture.open());
    ended_recovery_is_not_reopened(&mut fixture.open());
    large_payloads_and_groups_are_stored(&mut fixture.open());
    backlog_is_a_consistent_snapshot(fixture.open());
    everything_survives_reopening(fixture);
    writer_isolates_a_failing_room(fixture.open());
}

fn take_over(store: &mut dyn Backend) -> Lane {
    store.take_over(Incarnation(1), NOW).expect("take_over").lane
}

fn commit(store: &mut dyn Backend, lane: Lane, work: &[Work]) -> Batch {
    store.commit(lane, work).expect("commit")
}

fn rejected_at(store: &mut dyn Backend, lane: Lane, work: &[Work]) -> Option<usize> {
    match store.commit(lane, work) {
        Err(CommitError::Rejected { index, .. }) => index,
        other => panic!("expected a rejection of {work:?}, got {other:?}"),
    }
}

fn read_all(store: &mut dyn Backend) -> StoreContents {
    read_contents(store, &["rooms.example", "other.example"], ALL)
}

fn positions(rows: &[warren_model::LogRow]) -> Vec<u64> {
    rows.iter().map(|row| row.seq.0).collect()
}

fn with_room(store: &mut dyn Backend) -> Lane {
    let lane = take_over(store);
    commit(store, lane, &[work(1, vec![Row::Room(room(1, "one@rooms.example"))])]);
    lane
}

fn new_store_is_empty(store: &mut dyn Backend) {
    let contents = read_all(store);
    assert!(contents.lanes.is_empty() && contents.rooms.is_empty() && contents.objects.is_empty());
    assert_eq!(store.load_room(&bare("one@rooms.example"), ALL).expect("load"), None);
    assert_eq!(store.page(RoomId(1), Seq(0), 10).expect("page"), vec![]);
    assert_eq!(store.commit(Lane(1), &[]), Err(CommitError::Fenced), "an unknown lane is fenced");
}

fn take_over_raises_the_epoch_and_closes_lanes(store: &mut dyn Backend) {
    let first = store.take_over(Incarnation(u128::MAX >> 28), NOW).expect("take_over");
    assert_eq!((first.epoch, first.batch), (EPOCH, Batch(0)), "the epoch starts at Unix seconds");
    let second = store.take_over(Incarnation(2), UnixMs(NOW.0 - 5_000)).expect("take_over");
    assert_eq!(second.epoch, Epoch(EPOCH.0 + 1), "the epoch rises even if the clock goes back");
    let third = store.take_over(Incarnation(3), UnixMs(NOW.0 + 10_999)).expect("take_over");
    assert_eq!(third.epoch, Epoch(EPOCH.0 + 10));
    assert!(first.lane < second.lane && second.lane < third.lane);
    let lanes = store.backlog().expect("backlog").lanes;
    assert_eq!(lanes.iter().map(|l| l.open).collect::<Vec<_>>(), [false, false, true]);
    assert_eq!(lanes[0].incarnation, Incarnation(u128::MAX >> 28));
    assert_eq!(lanes[1].epoch, second.epoch);
    store.trim_batches(third.lane, Batch(u64::MAX), &[]).expect("trim_batches");
    assert_eq!(store.backlog().expect("backlog").lanes.len(), 1);
    let random = store.take_over(Incarnation(u128::MAX), NOW).expect("take_over");
    assert_eq!(random.epoch, next_epoch(third.epoch, NOW, Incarnation(u128::MAX)));
    assert!(random.epoch.0 > third.epoch.0 + 1, "the first bits of the incarnation choose a step");
    let fourth = store.take_over(Incarnation(4), NOW).expect("take_over");
    assert!(fourth.lane > third.lane, "lane ids are never reused");
}

fn stale_owner_is_fenced(store: &mut dyn Backend) {
    let old = with_room(store);
    let new = store.take_over(Incarnation(2), NOW).expect("take_over");
    let before = read_all(store);
    assert_eq!(store.commit(old, &[work(1, vec![Row::Log(message(1))])]), Err(CommitError::Fenced));
    assert_eq!(store.commit(old, &[]), Err(CommitError::Fenced));
    assert_eq!(store.trim_batches(old, Batch(u64::MAX), &[]), Err(CommitError::Fenced));
    assert_eq!(store.commit(old, &[trim(1, 1, 1)]), Err(CommitError::Fenced));
    assert_eq!(store.resolve(old, Batch(0)).expect("resolve"), Resolved::Fenced);
    assert_eq!(read_all(store), before, "a fenced commit changes nothing");
    // The takeover raised the ownership epoch, so even the new owner's writes are rejected if they carry the old epoch.
    assert_eq!(rejected_at(store, new.lane, &[work(1, vec![Row::Log(message(1))])]), Some(0));
    assert_eq!(rejected_at(store, new.lane, &[trim(1, 1, 1)]), Some(0));
}

fn unknown_commit_outcomes_are_resolved(store: &mut dyn Backend) {
    let lane = with_room(store);
    assert_eq!(store.resolve(lane, Batch(0)).expect("resolve"), Resolved::Done(Batch(1)));
    assert_eq!(store.resolve(lane, Batch(1)).expect("resolve"), Resolved::NotDone);
    assert_eq!(commit(store, lane, &[]), Batch(2), "the lane is still usable");
}

fn duplicate_log_position_rejects_the_whole_group(store: &mut dyn Backend) {
    let lane = with_room(store);
    let two = work(2, vec![Row::Room(room(2, "two@rooms.example"))]);
    commit(store, lane, &[two, work(1, vec![Row::Log(message(1))])]);
    let before = read_all(store);
    let group = [
        work(2, vec![Row::Log(message(1)), Row::Occupant(occupant("a@b.example/1", "A", 1))]),
        Work::Watermark { lane, path: Path::new("rooms.example", "b.example"), batch: Batch(1) },
        work(1, vec![Row::Log(message(2)), Row::Log(message(1))]),
        Work::Object { write_id: WriteId(0), object: Box::new(object("room", 1)) },
    ];
    assert_eq!(rejected_at(store, lane, &group), Some(2));
    assert_eq!(read_all(store), before, "a rejected group changes nothing, not even the lane's batch");
    assert_eq!(rejected_at(store, lane, &[work(1, vec![Row::Log(message(2)), Row::Log(message(2))])]), Some(0));
    assert_eq!(commit(store, lane, &group[..2]), Batch(3));
}

fn constraint_violations_are_rejected(store: &mut dyn Backend) {
    let lane = with_room(store);
    let before = read_all(store);
    let mut invalid_writes: Vec<Vec<Row>> = vec![
        vec![Row::Room(room(3, "three@rooms.example"))],
        vec![Row::Room(room(2, "one@rooms.example"))],
        vec![Row::Occupant(occupant("a@b.example/1", "A", 1))],
        vec![Row::Affiliation(affiliation("a@b.example", Affiliation::Member))],
        vec![Row::Peering(peering("x@far.example"))],
        vec![Row::Log(message(1))],
        vec![Row::FmucKey(key("a", 1, 1))],
        vec![Row::Room(room(2, "two@rooms.example")), Row::RoomGone, Row::Log(message(1))],
        vec![Row::Room(room(2, "two@rooms.example")), Row::Log(message(0))],
        vec![Row::Room(room(2, "two@rooms.example")), Row::Log(message(1 << 63))],
    ];
    let mut late = message(1);
    late.at = UnixMs(u64::MAX);
    invalid_writes.push(vec![Row::Room(room(2, "two@rooms.example")), Row::Log(late)]);
    for invalid in invalid_writes {
        let group = [work(1, vec![Row::Log(message(1))]), work(2, invalid)];
        assert_eq!(rejected_at(store, lane, &group), Some(1), "{group:?}");
    }
    let id = RoomId(1 << 63);
    let huge = Work::Room(RoomWrite {
        write_id: WriteId(0),
        room: id,
        shard: Shard(0),
        epoch: EPOCH,
        fresh: true,
        routed: None,
        rows: vec![],
    });
    assert_eq!(rejected_at(store, lane, &[huge]), Some(0));
    let id = RoomId(1);
    let rows = vec![Row::Log(message(1))];
    let stale = Work::Room(RoomWrite {
        write_id: WriteId(0),
        room: id,
        shard: Shard(0),
        epoch: Epoch(1),
        fresh: true,
        routed: None,
        rows,
    });
    assert_eq!(rejected_at(store, lane, &[stale]), Some(0));
    assert_eq!(read_all(store), before);
}

fn batches_are_trimmed_up_to_the_awaited_watermarks(store: &mut dyn Backend) {
    let first = with_room(store);
    let two = work(2, vec![Row::Room(room(2, "two@rooms.example"))]);
    assert_eq!(commit(store, first, &[two]), Batch(2));
    let log = |n: u64, range: std::ops::RangeInclusive<u64>| work(n, range.map(|s| Row::Log(message(s))).collect());
    assert_eq!(commit(store, first, &[log(2, 1..=2), log(1, 1..=3), log(2, 3..=3)]), Batch(3));
    assert_eq!(commit(store, first, &[log(1, 4..=4)]), Batch(4));
    let spans = |store: &mut dyn Backend, lane: Lane, after: u64| {
        let written = store.backlog().expect("backlog").written.into_iter();
        let written = written.filter(|(of, written)| *of == lane && written.batch.0 > after);
        written.map(|(_, t)| (t.id.0, t.batch.0, t.first.0, t.last.0)).collect::<Vec<_>>()
    };
    assert_eq!(spans(store, first, 0), [(2, 3, 1, 3), (1, 3, 1, 3), (1, 4, 4, 4)]);
    assert_eq!(spans(store, first, 3), [(1, 4, 4, 4)]);
    assert_eq!(store.backlog().expect("backlog").written[1].1.room, bare("one@rooms.example"));

    let (near, far) = (Path::new("rooms.example", "near.example"), Path::new("rooms.example", "far.example"));
    let mark = |lane: Lane, path: &Path, batch: u64| Work::Watermark { lane, path: path.clone(), batch: Batch(batch) };
    commit(store, first, &[mark(first, &near, 4), mark(first, &near, 3), mark(Lane(999), &near, 1)]);
    assert_eq!(
        store.backlog().expect("backlog").watermarks,
        [(first, near.clone(), Batch(4))],
        "watermarks never decrease"
    );
    let awaited = [near.clone(), far.clone()];
    for outdated in [&[], &awaited[..1]] {
        assert_eq!(store.trim_batches(first, Batch(2), outdated).expect("trim"), 0, "the list predates the commits");
    }
    assert_eq!(
        store.trim_batches(first, Batch(u64::MAX), &awaited).expect("trim"),
        0,
        "the far path has no watermark yet"
    );
    commit(store, first, &[mark(first, &far, 3)]);
    assert_eq!(store.trim_batches(first, Batch(u64::MAX), &awaited).expect("trim"), 1);
    assert_eq!(spans(store, first, 0), [(1, 4, 4, 4)]);
    assert_eq!(
        store.trim_batches(first, Batch(u64::MAX), &awaited[..1]).expect("trim"),
        1,
        "the far path is no longer awaited"
    );

    let second = store.take_over(Incarnation(2), NOW).expect("take_over").lane;
    store.trim_batches(second, Batch(u64::MAX), &awaited).expect("trim");
    assert_eq!(store.backlog().expect("backlog").lanes.iter().map(|l| l.lane).collect::<Vec<_>>(), [second]);
    assert!(store.backlog().expect("backlog").watermarks.is_empty(), "watermarks are deleted with their lane");
    commit(store, second, &[mark(first, &near, 5)]);
    assert!(store.backlog().expect("backlog").watermarks.is_empty(), "a deleted lane gets no watermark");
}

fn highest_forwarded_stanza_number_is_stored_per_room(store: &mut dyn Backend) {
    let lane = with_room(store);
    commit(store, lane, &[work(2, vec![Row::Room(room(2, "two@rooms.example"))])]);
    let from = |room: u64, source: u128, n: u64, rows: Vec<Row>| {
        let routed = Some(Routed { source: Incarnation(source), n });
        let (write_id, room, shard) = (WriteId(0), RoomId(room), Shard(1));
        Work::Room(RoomWrite { write_id, room, shard, epoch: EPOCH, fresh: false, routed, rows })
    };
    let numbers = |store: &mut dyn Backend, room: &str| {
        let rows = store.load_room(&bare(&format!("{room}@rooms.example")), ALL).expect("load").expect("room");
        rows.routed.iter().map(|r| (r.source.0, r.n)).collect::<Vec<_>>()
    };
    assert_eq!(numbers(store, "one"), []);
    commit(store, lane, &[from(1, 7, 3, vec![]), from(1, 5, 1, vec![]), from(2, 7, 9, vec![]), from(1, 7, 4, vec![])]);
    assert_eq!(numbers(store, "one"), [(5, 1), (7, 4)]);
    assert_eq!(numbers(store, "two"), [(7, 9)], "each room of a shard has its own numbers");
    commit(store, lane, &[from(1, 7, 2, vec![Row::Log(message(1))]), from(1, 5, 2, vec![])]);
    assert_eq!(numbers(store, "one"), [(5, 2), (7, 4)], "numbers never decrease");
    let duplicate = from(1, 7, 8, vec![Row::Log(message(1))]);
    assert_eq!(rejected_at(store, lane, &[duplicate, from(1, 5, 9, vec![])]), Some(0));
    assert_eq!(rejected_at(store, lane, &[from(1, 7, 1 << 63, vec![])]), Some(0));
    assert_eq!(rejected_at(store, lane, &[from(1, 7, 8, vec![]), from(3, 7, 8, vec![])]), Some(1), "no such room");
    assert_eq!(numbers(store, "one"), [(5, 2), (7, 4)], "rejected writes do not raise the numbers");
    // A forwarded stanza can create, update or destroy a room.
    commit(store, lane, &[from(3, 5, 6, vec![Row::Room(room(3, "three@rooms.example"))])]);
    assert_eq!(numbers(store, "three"), [(5, 6)]);
    commit(store, lane, &[from(3, 5, 7, vec![Row::Room(room(3, "three@rooms.example")), Row::Log(message(1))])]);
    assert_eq!(numbers(store, "three"), [(5, 7)]);
    commit(store, lane, &[from(3, 7, 10, vec![Row::RoomGone]), from(3, 7, 11, vec![Row::RoomGone])]);
    assert_eq!(rejected_at(store, lane, &[from(3, 7, 12, vec![])]), Some(0));
    let recreate = || vec![Row::RoomGone, Row::Room(room(3, "three@rooms.example"))];
    commit(store, lane, &[work(3, recreate())]);
    assert_eq!(numbers(store, "three"), [], "numbers are deleted with the room");
    commit(store, lane, &[from(3, 5, 1, vec![]), from(3, 7, 2, recreate()), from(3, 7, 1, vec![])]);
    assert_eq!(numbers(store, "three"), [(7, 2)], "items are applied in order");
    assert_eq!(numbers(store, "two"), [(7, 9)]);
}

fn backlog_is_a_consistent_snapshot<B: Backend + 'static>(mut store: B) {
    let lane = with_room(&mut store);
    let mut reader = store.reader().expect("reader");
    assert_eq!(reader.backlog().expect("backlog").written, []);
    // Every commit appends a log entry. Every second commit also stores a watermark, which marks the previous commit as
    // delivered. If `backlog` did not read one consistent snapshot, it could return log ranges or watermarks that are
    // newer than the last commit number in `lanes`.
    let stop = Arc::new(AtomicBool::new(false));
    let stop_flag = Arc::clone(&stop);
    let path = Path::new("rooms.example", "b.example");
    let writer = thread::spawn(move || {
        for seq in 1.. {
            let mark = Work::Watermark { lane, path: path.clone(), batch: Batch(seq) };
            let group = [work(1, vec![Row::Log(message(seq))]), mark];
            commit(&mut store, lane, &group[..if seq % 2 == 0 { 2 } else { 1 }]);
            // Occasionally delete the records of delivered commits, so that the reader sees old records disappear as
            // well as new ones appear.
            if seq % 64 == 0 {
                let path = [Path::new("rooms.example", "b.example")];
                store.trim_batches(lane, Batch(u64::MAX), &path).expect("trim");
            }
            if stop_flag.load(Ordering::Relaxed) {
                return store;
            }
        }
        store
    });
    for n in 0.. {
        let Backlog { lanes, written, watermarks } = reader.backlog().expect("backlog");
        let last = lanes.first().map_or(0, |lane| lane.batch.0);
        let confirmed = watermarks.first().map_or(0, |(_, _, batch)| batch.0);
        let written: Vec<u64> = written.iter().map(|(_, written)| written.batch.0).collect();
        // The first commit only created the room and wrote no log entries, so `written` may still be empty.
        assert!(written.last().is_none_or(|batch| *batch == last), "{written:?} of {last}");
        assert!(written.windows(2).all(|pair| pair[1] == pair[0] + 1), "{written:?}");
        assert!(confirmed <= last && (last < 3 || confirmed + 2 >= last), "{confirmed} of {last}");
        // A reader of the in-memory `Model` is a fixed snapshot, so `last` never grows there. The limit of 5000
        // iterations ends the loop in that case.
        if n >= 200 && (last > 100 || n >= 5000) {
            break;
        }
    }
    stop.store(true, Ordering::Relaxed);
    drop(writer.join().expect("the writer"));
}

fn objects_are_stored_replaced_and_deleted(store: &mut dyn Backend) {
    let lane = take_over(store);
    let put =
        |name: &str, generation| Work::Object { write_id: WriteId(0), object: Box::new(object(name, generation)) };
    commit(store, lane, &[put("square", 1), put("far-peer", 1), put("square", 2), put("market", 1)]);
    let expected = [object("far-peer", 1), object("market", 1), object("square", 2)].map(ObjectSummary::from);
    assert_eq!(store.objects().expect("objects"), expected);
    let gone = |name: &str| Work::ObjectGone { write_id: WriteId(0), name: object(name, 1).name };
    commit(store, lane, &[gone("market"), gone("market"), gone("nothing")]);
    assert_eq!(
        store.objects().expect("objects"),
        [object("far-peer", 1), object("square", 2)].map(ObjectSummary::from)
    );
}

fn service_bans_are_stored_replaced_and_deleted(store: &mut dyn Backend) {
    let lane = take_over(store);
    let ban = |jid: &str, reason: Option<&str>| warren_model::Ban { jid: bare(jid), reason: reason.map(Into::into) };
    let put = |ban| Work::ServiceBan { write_id: WriteId(0), ban };
    let gone = |jid: &str| Work::ServiceBanGone { write_id: WriteId(0), jid: bare(jid) };
    commit(
        store,
        lane,
        &[put(ban("spam.example", None)), put(ban("eve@example", None)), put(ban("bot@example", None))],
    );
    commit(store, lane, &[put(ban("eve@example", Some("spam"))), gone("bot@example"), gone("alice@example")]);
    let bans = store.service_bans().expect("bans");
    assert_eq!(bans.as_slice(), [ban("eve@example", Some("spam")), ban("spam.example", None)]);
}

fn ended_recovery_is_not_reopened(store: &mut dyn Backend) {
    use warren_model::recovery::RecoveryRecord;
    let lane = take_over(store);
    let open = RecoveryRecord::default();
    let ended = RecoveryRecord { ended: Some(UnixMs(1)), ..open.clone() };
    let put = |record: &RecoveryRecord| Work::Recovery { write_id: WriteId(0), record: Box::new(record.clone()) };
    commit(store, lane, &[put(&open), put(&ended), put(&open)]);
    assert_eq!(store.recoveries().expect("recoveries"), [ended]);
}

fn declarations_are_loaded_with_their_rooms(store: &mut dyn Backend) {
    let lane = take_over(store);
    let mut square = object("square", 1);
    let retention = Retention { max_messages: Some(7), ..Retention::default() };
    if let Body::Room { config, .. } = &mut square.body {
        config.retention = retention;
    }
    let put = |object: &warren_model::Object| Work::Object { write_id: WriteId(0), object: Box::new(object.clone()) };
    commit(store, lane, &[put(&square), put(&object("market", 1)), put(&object("far-peer", 1))]);
    let (jid, other) = (bare("square@rooms.example"), bare("lane@rooms.example"));
    assert_eq!(store.declaration(&jid).expect("declaration"), Some(square.clone()));
    assert_eq!(store.load_room(&jid, ALL).expect("load"), None, "a declaration alone creates no room");
    let create = |id, jid: &str| work(id, vec![Row::Room(room(id, jid))]);
    commit(store, lane, &[create(1, jid.as_str()), create(2, other.as_str())]);
    assert_eq!(store.declaration(&jid).expect("declaration"), Some(square.clone()));
    assert!(store.load_room(&jid, ALL).expect("load").is_some());
    assert_eq!(store.declaration(&other).expect("declaration"), None);
    let declared = store.rooms("rooms.example", None, 9).expect("rooms").into_iter().map(|room| room.declared);
    assert_eq!(declared.collect::<Vec<_>>(), [None, Some(retention)]);
    commit(store, lane, &[Work::ObjectGone { write_id: WriteId(0), name: square.name }]);
    assert_eq!(store.declaration(&jid).expect("declaration"), None);
}

fn large_payloads_and_groups_are_stored(store: &mut dyn Backend) {
    let lane = with_room(store);
    let mut large = message(1);
    large.payload = (0..=255).cycle().take(64 << 10).collect();
    commit(store, lane, &[work(1, vec![Row::Log(large.clone())])]);
    assert_eq!(store.page(RoomId(1), Seq(0), 1).expect("page"), [large]);
    let rooms = (2..=301).map(|n| work(n, vec![Row::Room(room(n, &format!("r{n}@other.example")))]));
    let logs = (0..3000).map(|i| work(2 + i % 300, vec![Row::Log(message(1 + i / 300))]));
    let batch = commit(store, lane, &rooms.chain(logs).collect::<Vec<_>>());
    let mut written = store.backlog().expect("backlog").written;
    written.retain(|(of, written)| *of == lane && written.batch == batch);
    assert_eq!(written.len(), 300);
    assert!(written.iter().all(|(_, t)| t.first == Seq(1) && t.last == Seq(10)));
}

fn everything_survives_reopening<F: Fixture>(fixture: &mut F) {
    let mut store = fixture.open();
    let lane = with_room(&mut store);
    let rows = vec![Row::Log(message(1)), Row::Occupant(occupant("a@b.example/1", "A", 1))];
    let path = Path::new("rooms.example", "b.example");
    let group = [
        work(1, rows),
        Work::Watermark { lane, path, batch: Batch(1) },
        Work::Object { write_id: WriteId(1), object: Box::new(object("square", 4)) },
    ];
    commit(&mut store, lane, &group);
    let before = read_all(&mut store);
    let mut store = fixture.reopen(store);
    assert_eq!(read_all(&mut store), before);
    let next = store.take_over(Incarnation(2), UnixMs(0)).expect("take_over");
    assert!(next.epoch > EPOCH && next.lane > lane);
    assert_eq!(store.commit(lane, &[]), Err(CommitError::Fenced));
}

fn writer_isolates_a_failing_room<B: Backend + 'static>(mut store: B) {
    let ownership = store.take_over(Incarnation(1), NOW).expect("take_over");
    let seen = Arc::new(Mutex::new(Vec::new()));
    let sink = Arc::clone(&seen);
    let on_completion = Box::new(move |completions| sink.lock().expect("sink").extend(completions));
    let writer = Writer::start(Box::new(store), ownership, Limits::default(), on_completion).expect("thread");
    let submitter = writer.submitter();
    for n in 1..=10 {
        submitter.submit(work_with_id(n, n, vec![Row::Room(room(n, &format!("r{n}@rooms.example")))])).expect("submit");
    }
    for i in 0..500 {
        // Room 3 writes one position twice. Its remaining writes fail, and the other rooms are unaffected.
        let (n, seq) = (1 + i % 10, 1 + i / 10);
        let seq = if n == 3 && seq == 21 { 20 } else { seq };
        submitter.submit(work_with_id(11 + i, n, vec![Row::Log(message(seq))])).expect("submit");
    }
    let mut store = writer.stop().expect("no panic");
    assert_eq!(submitter.backlog(), 0);
    let seen = seen.lock().expect("seen");
    assert_eq!(seen.len(), 510, "every write completes once");
    let failed = seen.iter().filter(|c| matches!(c, Completion::Failed { .. })).count();
    assert_eq!(failed, 30);
    for n in 1..=10 {
        let log = positions(&store.page(RoomId(n), Seq(0), 99).expect("page"));
        assert_eq!(log, (1..=if n == 3 { 20 } else { 50 }).collect::<Vec<_>>());
    }
}
