//! Checks that the trimmer enforces retention without delaying commits.
#![expect(clippy::disallowed_methods, reason = "a real writer takes real time")]

use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::mpsc::{Receiver, channel};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use tempfile::TempDir;
use warren_model::backlog::BacklogLimits;
use warren_model::{
    Batch, Completion, Direction, Epoch, LogKind, LogRow, PeeringRow, PeeringState, RecordRow, Retention, RoomId,
    RoomRow, Row, Seq, Shard, UnixMs,
};
use warren_store::conformance::rows::{NOW, message, peering, room, work};
use warren_store::{
    Backend, Deleted, Incarnation, Limits, LogSummary, Memory, Options, Ownership, Query, QueryResult,
    ROW_OVERHEAD_BYTES, Reader, RetentionLookup, Sqlite, StoreError, Submitter, TrimObserver, Trimmer, Writer,
};

const UNLIMITED: Retention = Retention { max_age: None, max_messages: None, max_bytes: None };

fn messages(max: u32) -> Retention {
    Retention { max_messages: Some(max), ..UNLIMITED }
}

fn lookup(epoch: Epoch, retention: Retention) -> RetentionLookup {
    Box::new(move |_| Some((Shard(1), epoch, retention)))
}

struct Unobserved;

impl TrimObserver for Unobserved {
    fn deleted(&mut self, _: &jid::BareJid, _: &Retention, _: Deleted) {}

    fn pass_finished(&mut self, _: UnixMs) {}
}

/// A store with rooms and a writer. The trimmer's clock is fixed at one second after [`NOW`].
struct Store {
    ownership: Ownership,
    writer: Writer,
    submitter: Submitter,
    done: Receiver<(Instant, usize)>,
    reader: Box<dyn Reader>,
    /// Spare readers, one for each trimmer that a test starts.
    readers: Vec<Box<dyn Reader>>,
}

impl Store {
    fn new(mut store: impl Backend + 'static, rooms: u64) -> Self {
        let mut ownership = store.take_over(Incarnation(1), NOW).unwrap();
        let rooms = (1..=rooms).map(|n| work(n, vec![Row::Room(room(n, &format!("r{n}@rooms.example")))]));
        ownership.batch = store.commit(ownership.lane, &rooms.collect::<Vec<_>>()).unwrap();
        let (send, done) = channel();
        let mut readers: Vec<_> = (0..10).map(|_| store.reader().unwrap()).collect();
        let reader = readers.remove(0);
        let on_completion = move |completions: Vec<Completion>| {
            assert!(completions.iter().all(|c| matches!(c, Completion::Done { .. })), "{completions:?}");
            let _ = send.send((Instant::now(), completions.len()));
        };
        let writer = Writer::start(Box::new(store), ownership, Limits::default(), Box::new(on_completion)).unwrap();
        Self { ownership, submitter: writer.submitter(), writer, done, reader, readers }
    }

    fn trim(&mut self, retention: Retention) -> Trimmer {
        self.trim_with_backlog(retention, Some(BacklogLimits::default()))
    }

    /// `backlog` is `None` if the peers have been removed.
    fn trim_with_backlog(&mut self, retention: Retention, backlog: Option<BacklogLimits>) -> Trimmer {
        let reader = self.readers.pop().unwrap();
        let clock = || UnixMs(NOW.0 + 1000);
        let interval = Duration::from_millis(20);
        let domain = "rooms.example".to_owned();
        Trimmer::start(
            reader,
            self.submitter.clone(),
            domain,
            (interval, clock),
            (lookup(self.ownership.epoch, retention), Box::new(move |_| backlog)),
            Box::new(Unobserved),
        )
        .unwrap()
    }

    /// Marks all committed log entries as delivered, as a node does once every remote domain has confirmed them.
    fn confirm_delivery(&self) {
        let lane = self.ownership.lane;
        let (send, done) = channel();
        let task = move |backend: &mut dyn Backend| drop(send.send(backend.trim_batches(lane, Batch(u64::MAX), &[])));
        self.submitter.run(Box::new(task)).unwrap();
        // A trimmer that finds an undelivered entry pauses, and its clock stands still.
        done.recv().unwrap().unwrap();
    }

    fn remaining(&mut self, room: u64) -> Vec<u64> {
        self.reader.page(RoomId(room), Seq(0), usize::MAX).unwrap().iter().map(|row| row.seq.0).collect()
    }

    fn wait_for_remaining(&mut self, expected: &[u64]) {
        let deadline = Instant::now() + Duration::from_mins(2);
        while self.remaining(1) != expected {
            assert!(Instant::now() < deadline, "left: {:?}", self.remaining(1));
            std::thread::sleep(Duration::from_millis(20));
        }
    }
}

fn write(store: &Store, rows: impl IntoIterator<Item = Row>) {
    store.submitter.submit(work(1, rows.into_iter().collect())).unwrap();
    store.done.recv().unwrap();
}

#[test]
fn each_limit_is_enforced_but_spares_the_subject_and_undelivered_rows() {
    let memory = Memory::new();
    let mut store = Store::new(memory.clone(), 1);
    // Row 1 is the subject. The other odd positions are joins, and the even ones are messages.
    let mut subject = room(1, "r1@rooms.example");
    subject.subject_seq = Seq(1);
    write(&store, [Row::Room(subject)]);
    write(
        &store,
        (1..=300).map(|seq| {
            let mut row = message(seq);
            row.kind = if seq % 2 == 0 { LogKind::Message } else { LogKind::Join };
            Row::Log(row)
        }),
    );
    let at = |from: u64| std::iter::once(1).chain(from..=300).collect::<Vec<u64>>();
    // No delivery is confirmed yet, so nothing is trimmed.
    let trimmer = store.trim(messages(100));
    std::thread::sleep(Duration::from_millis(100));
    assert_eq!(store.remaining(1).len(), 300);
    store.confirm_delivery();
    store.wait_for_remaining(&at(101));
    trimmer.stop();
    // A federated room has acknowledged only the first half of the log, so the second half is retained despite the
    // limit.
    let mut peer = peering("p@far.example");
    peer.tx_acked = Seq(150);
    write(&store, [Row::Peering(peer)]);
    let trimmer = store.trim(messages(10));
    store.wait_for_remaining(&at(151));
    trimmer.stop();
    // The age limit also applies to unacknowledged rows.
    let trimmer = store.trim(Retention { max_age: Some(Duration::from_millis(800)), ..UNLIMITED });
    store.wait_for_remaining(&at(200));
    trimmer.stop();
    write(&store, [Row::PeeringGone(peering("p@far.example").peer)]);
    let bytes = memory.snapshot().row_sizes(RoomId(1), Seq(280), 99).iter().map(|row| row.bytes).sum();
    let trimmer = store.trim(Retention { max_bytes: Some(bytes), ..UNLIMITED });
    store.wait_for_remaining(&at(281));
    trimmer.stop();
    store.writer.stop().unwrap();
}

fn visit(seq: u64) -> LogRow {
    LogRow { kind: if seq.is_multiple_of(2) { LogKind::Join } else { LogKind::Leave }, ..message(seq) }
}

#[test]
fn visits_displace_no_message_and_expire_beyond_the_reach_of_a_replay() {
    let dir = TempDir::new().unwrap();
    let mut store = Store::new(Sqlite::open(dir.path().join("s.db"), Options::default()).unwrap(), 1);
    write(&store, (1..=20).map(message).chain((21..=11_000).map(visit)).map(Row::Log));
    store.confirm_delivery();
    let left = |stand_in, head| (1..=20).chain(stand_in..=head).collect::<Vec<u64>>();
    let trimmer = store.trim(Retention { max_bytes: Some(20_000), ..messages(20) });
    store.wait_for_remaining(&left(1000, 11_000));
    write(&store, (11_001..=11_300).map(visit).map(Row::Log));
    store.wait_for_remaining(&left(1300, 11_300));
    trimmer.stop();
    // After a restart, and without any limit.
    write(&store, (11_301..=11_400).map(visit).map(Row::Log));
    let trimmer = store.trim(UNLIMITED);
    store.wait_for_remaining(&left(1400, 11_400));
    trimmer.stop();
    assert_eq!(store.reader.page(RoomId(1), Seq(20), 1).unwrap()[0].first_position(), Seq(21));
}

#[test]
fn old_visits_expire_once_no_replay_and_no_peer_needs_them() {
    let mut store = Store::new(Memory::new(), 1);
    let at = NOW.minus(Duration::from_hours(8 * 24));
    let old = |seq| Row::Log(LogRow { at, ..if seq == 3 { message(seq) } else { visit(seq) } });
    let peer = PeeringRow { tx_acked: Seq(6), ..peering("p@far.example") };
    // The entry at position 10 is lost.
    write(&store, (1..=9).chain(11..=12).map(old).chain([Row::Log(visit(13)), Row::Peering(peer.clone())]));
    let expect = |store: &mut Store, remaining: &[u64]| {
        let trimmer = store.trim(UNLIMITED);
        store.wait_for_remaining(remaining);
        std::thread::sleep(Duration::from_millis(200));
        trimmer.stop();
        assert_eq!(store.remaining(1), remaining);
    };
    expect(&mut store, &[1, 2, 3, 4, 5, 6, 7, 8, 9, 11, 12, 13]);
    store.confirm_delivery();
    expect(&mut store, &[2, 3, 6, 7, 8, 9, 11, 12, 13]);
    write(&store, [Row::Peering(PeeringRow { tx_acked: Seq(13), ..peer })]);
    expect(&mut store, &[2, 3, 9, 12, 13]);
    let log = store.reader.page(RoomId(1), Seq(0), 9).unwrap();
    assert_eq!(log.iter().map(|row| row.first_position().0).collect::<Vec<_>>(), [1, 3, 4, 11, 13]);
}

#[test]
fn entries_from_the_future_expire_with_the_entry_that_follows_them() {
    let mut store = Store::new(Memory::new(), 1);
    let future = NOW.plus(Duration::from_hours(730 * 24));
    let at = |seq| match seq {
        1 | 1500 => NOW,
        1502 => NOW.plus(Duration::from_millis(900)),
        _ => future,
    };
    write(&store, (1..=1503).map(|seq| Row::Log(LogRow { at: at(seq), ..message(seq) })));
    let trimmer = store.trim(Retention { max_age: Some(Duration::from_millis(500)), ..UNLIMITED });
    store.wait_for_remaining(&[1501, 1502, 1503]);
    std::thread::sleep(Duration::from_millis(200));
    assert_eq!(store.remaining(1), [1501, 1502, 1503]);
    trimmer.stop();
    store.writer.stop().unwrap();
}

/// A log of 12,000 entries, of which a peer has acknowledged 1,000. The peer itself has sent the even ones.
fn store_with_backlog(direction: Direction, state: PeeringState) -> (Store, TempDir) {
    let dir = TempDir::new().unwrap();
    let store = Store::new(Sqlite::open(dir.path().join("s.db"), Options::default()).unwrap(), 1);
    let peer = PeeringRow { direction, state, tx_acked: Seq(1000), ..peering("p@far.example") };
    let row = |seq| Row::Log(LogRow { ingress: (seq % 2 == 0).then(|| peer.peer.clone()), ..message(seq) });
    write(&store, (1..=12_000).map(row).chain([Row::Peering(peer.clone())]));
    store.confirm_delivery();
    (store, dir)
}

impl Store {
    /// Runs a new trimmer, as after a restart, and checks that it retains exactly the entries from `first` on.
    fn expect_retained(&mut self, retention: Retention, backlog: Option<BacklogLimits>, first: u64) {
        let trimmer = self.trim_with_backlog(retention, backlog);
        let mut oldest = || self.reader.row_sizes(RoomId(1), Seq(0), 1).unwrap()[0].seq.0;
        let deadline = Instant::now() + Duration::from_mins(2);
        while oldest() < first {
            assert!(Instant::now() < deadline, "the log starts at {}, not at {first}", oldest());
            std::thread::sleep(Duration::from_millis(20));
        }
        // Give the trimmer a chance to delete too much.
        std::thread::sleep(Duration::from_millis(300));
        trimmer.stop();
        assert_eq!(oldest(), first);
    }
}

#[test]
fn early_copy_is_retained_until_the_room_has_relayed_it() {
    let mut store = Store::new(Memory::new(), 1);
    let peers = ["a@far.example", "b@far.example"].map(|jid| PeeringRow { tx_acked: Seq(100), ..peering(jid) });
    let record = Row::Record(RecordRow { key: "early 40".into(), body: Vec::new() });
    write(&store, (1..=100).map(|seq| Row::Log(message(seq))).chain(peers.map(Row::Peering)).chain([record]));
    store.confirm_delivery();
    store.expect_retained(messages(10), Some(BacklogLimits::default()), 40);
    write(&store, [Row::RecordGone("early 40".into())]);
    store.expect_retained(messages(10), Some(BacklogLimits::default()), 91);
    store.writer.stop().unwrap();
}

fn hold_for_alerts(position: u64) -> Row {
    Row::Record(RecordRow { key: RecordRow::ALERTS_HELD.into(), body: position.to_be_bytes().into() })
}

fn check_entries_of_open_alerts(backend: impl Backend + 'static) {
    let mut store = Store::new(backend, 1);
    write(&store, (1..=300).map(|seq| Row::Log(message(seq))).chain([hold_for_alerts(40)]));
    store.confirm_delivery();
    store.expect_retained(messages(10), None, 40);
    write(&store, [hold_for_alerts(60)]);
    store.expect_retained(Retention { max_bytes: Some(1), ..UNLIMITED }, None, 60);
    store.expect_retained(Retention { max_age: Some(Duration::from_millis(800)), ..messages(10) }, None, 200);
    let trimmer = store.trim(messages(10));
    write(&store, [Row::RecordGone(RecordRow::ALERTS_HELD.into())]);
    store.wait_for_remaining(&(291..=300).collect::<Vec<_>>());
    trimmer.stop();
    store.writer.stop().unwrap();
}

#[test]
fn entries_of_open_alerts_are_spared_by_all_limits_but_the_age() {
    let dir = TempDir::new().unwrap();
    check_entries_of_open_alerts(Memory::new());
    check_entries_of_open_alerts(Sqlite::open(dir.path().join("s.db"), Options::default()).unwrap());
}

#[test]
fn open_alert_holds_at_most_64_mib_of_the_log() {
    let mut store = Store::new(Memory::new(), 1);
    let large = |seq| Row::Log(LogRow { payload: vec![0; (1 << 20) - ROW_OVERHEAD_BYTES], ..message(seq) });
    write(&store, (1..=70).map(large).chain([hold_for_alerts(1)]));
    store.confirm_delivery();
    store.expect_retained(messages(10), None, 7);
    store.writer.stop().unwrap();
}

#[test]
fn backlog_of_a_peer_is_retained_up_to_its_own_limits() {
    let (mut store, _dir) = store_with_backlog(Direction::Downlink, PeeringState::Down);
    let limits = BacklogLimits::default();
    store.expect_retained(messages(10), Some(BacklogLimits { max_messages: 5500, ..limits }), 1001);
    store.expect_retained(messages(10), Some(BacklogLimits { max_messages: 5499, ..limits }), 1002);
    let max_bytes = store.reader.owed(RoomId(1), &peering("p@far.example").peer, Seq(1100), Seq(12_000)).unwrap().bytes;
    store.expect_retained(messages(10), Some(BacklogLimits { max_bytes, ..limits }), 1100);
    store.expect_retained(messages(10), None, 11_991);
    store.writer.stop().unwrap();
}

#[test]
fn backlog_expires_with_the_shorter_age_limit_of_the_peer_and_the_room() {
    let mut store = Store::new(Memory::new(), 1);
    write(&store, (1..=300).map(|seq| Row::Log(message(seq))).chain([Row::Peering(peering("p@far.example"))]));
    store.confirm_delivery();
    let limits = BacklogLimits { max_age: Duration::from_millis(900), ..BacklogLimits::default() };
    store.expect_retained(messages(10), Some(limits), 100);
    store.expect_retained(Retention { max_age: Some(Duration::from_millis(800)), ..messages(10) }, Some(limits), 200);
    store.writer.stop().unwrap();
}

#[test]
fn idle_peering_retains_a_backlog_only_for_an_upstream_room() {
    for (direction, first) in [(Direction::Uplink, 1001), (Direction::Downlink, 11_991)] {
        let (mut store, _dir) = store_with_backlog(direction, PeeringState::Idle);
        store.expect_retained(messages(10), Some(BacklogLimits::default()), first);
        store.writer.stop().unwrap();
    }
}

#[test]
fn messages_from_a_peer_are_not_retained_for_it() {
    let mut store = Store::new(Memory::new(), 1);
    let peer = peering("p@far.example");
    let row = |seq| Row::Log(LogRow { ingress: Some(peer.peer.clone()), ..message(seq) });
    write(&store, (1..=300).map(row).chain([Row::Peering(peer.clone())]));
    store.confirm_delivery();
    store.expect_retained(messages(10), Some(BacklogLimits::default()), 291);
    store.writer.stop().unwrap();
}

mod system {
    use warren_store::{Postgres, PostgresOptions};

    use super::*;

    #[test]
    fn entries_of_open_alerts_are_spared_on_postgres() {
        let dsn = warren_test_postgres::Server::shared().database().unwrap();
        let options = PostgresOptions { connect_timeout: Duration::from_secs(20), ..PostgresOptions::default() };
        check_entries_of_open_alerts(Postgres::open(&dsn, options).unwrap());
    }

    /// The environment variable `MESSAGES` selects a larger run. With `MESSAGES=100000`, as in `make soak`, the test
    /// uses 20 rooms and takes ten minutes.
    #[test]
    fn a_store_stops_growing_and_trimming_does_not_delay_commits() {
        let (rooms, total) = std::env::var("MESSAGES").map_or((5, 1500), |n| (20, n.parse::<usize>().unwrap()));
        let retention = messages(u32::try_from(total / 100).unwrap());
        let dir = TempDir::new().unwrap();
        let path = dir.path().join("s.db");
        let mut store = Store::new(Sqlite::open(&path, Options::default()).unwrap(), rooms);
        let (mut baseline, mut trimmed, mut sizes) = (Vec::new(), Vec::new(), Vec::new());
        let mut trimmer = None;
        for n in 1..=total {
            let start = Instant::now();
            for room in 1..=rooms {
                let mut row = message(n as u64);
                row.payload = vec![b'x'; 300];
                store.submitter.submit(work(room, vec![Row::Log(row)])).unwrap();
            }
            let mut waiting = usize::try_from(rooms).unwrap();
            while waiting > 0 {
                waiting -= store.done.recv().unwrap().1;
            }
            if trimmer.is_none() { &mut baseline } else { &mut trimmed }.push(start.elapsed());
            std::thread::sleep(Duration::from_millis(2));
            if n % 50 == 0 {
                store.confirm_delivery();
            }
            if n == total / 5 {
                trimmer = Some(store.trim(retention));
            }
            if n % (total / 10) == 0 {
                sizes.push(std::fs::metadata(&path).unwrap().len() >> 10);
            }
        }
        store.confirm_delivery();
        store.wait_for_remaining(&(total as u64 - total as u64 / 100 + 1..=total as u64).collect::<Vec<_>>());
        trimmer.unwrap().stop();
        let left: Vec<usize> = (1..=rooms).map(|room| store.remaining(room).len()).collect();
        store.writer.stop().unwrap();
        println!("KiB after each tenth: {sizes:?}; messages left: {left:?}");
        let percentile = |times: &mut Vec<Duration>, percent: usize| {
            times.sort_unstable();
            times[times.len() * percent / 100]
        };
        for (name, times) in [("before trimming", &mut baseline), ("while trimming", &mut trimmed)] {
            println!(
                "{name}: {} commits, half in {:.1?}, 99 % in {:.1?}",
                times.len(),
                percentile(times, 50),
                percentile(times, 99)
            );
        }
        // Trimming starts after a fifth of the messages. Without trimming, the file would grow to five times the size
        // that it had then.
        assert!(sizes[9] < 2 * sizes[4].max(sizes[2]), "the store keeps growing: {sizes:?}");
        let (before, after) = (percentile(&mut baseline, 50), percentile(&mut trimmed, 50));
        assert!(after < 2 * before + Duration::from_millis(2), "{before:?} before, {after:?} since");
    }
}

#[test]
fn recovered_messages_do_not_displace_newer_ones() {
    let mut store = Store::new(Memory::new(), 1);
    let mut order = warren_model::archive_order::ArchiveOrder::default();
    for seq in 6..=15 {
        order.place(Seq(seq), UnixMs(seq), 10, Seq(2), |_| None);
    }
    write(&store, [Row::Peering(peering("r1@rooms.ship.example")), Row::Record(order.to_record())]);
    write(&store, (1..=15).map(|seq| Row::Log(message(seq))));
    store.confirm_delivery();
    let trimmer = store.trim_with_backlog(messages(4), None);
    store.wait_for_remaining(&(3..=15).collect::<Vec<_>>());
    write(&store, (16..=19).map(|seq| Row::Log(message(seq))));
    store.confirm_delivery();
    store.wait_for_remaining(&[16, 17, 18, 19]);
    trimmer.stop();
}

#[test]
fn suspended_peering_holds_only_its_backlog() {
    for (acked, oldest) in [(10, 11), (20, 39)] {
        let mut store = Store::new(Memory::new(), 1);
        let retained = RoomRow { object_uid: String::new(), ..room(1, "r1@rooms.example") };
        let suspension = RecordRow { key: RecordRow::SUSPENDED.into(), body: 20_u64.to_be_bytes().into() };
        let peer = PeeringRow { tx_acked: Seq(acked), ..peering("p@far.example") };
        write(&store, [Row::Room(retained), Row::Record(suspension), Row::Peering(peer)]);
        write(&store, (1..=40).map(|seq| Row::Log(message(seq))));
        store.confirm_delivery();
        let trimmer = store.trim(messages(2));
        store.wait_for_remaining(&(oldest..=40).collect::<Vec<_>>());
        trimmer.stop();
    }
}

/// Counts the queries, and declares a retention for every room.
struct Declaring {
    inner: Box<dyn Reader>,
    queries: Arc<AtomicU32>,
    retention: Arc<Mutex<Retention>>,
}

impl Reader for Declaring {
    fn read(&mut self, query: &Query) -> Result<QueryResult, StoreError> {
        self.queries.fetch_add(1, Ordering::Relaxed);
        let mut result = self.inner.read(query)?;
        if let QueryResult::Rooms(rooms) = &mut result {
            for room in rooms {
                room.declared = Some(*self.retention.lock().unwrap());
            }
        }
        Ok(result)
    }
}

struct Passes(std::sync::mpsc::SyncSender<()>);

impl TrimObserver for Passes {
    fn deleted(&mut self, _: &jid::BareJid, _: &Retention, _: Deleted) {}

    fn pass_finished(&mut self, _: UnixMs) {
        let _ = self.0.send(());
    }
}

#[test]
fn pass_reads_only_rooms_over_their_limits_and_deletes_by_the_current_limit() {
    let mut store = Store::new(Memory::new(), 20);
    write(&store, (1..=5).map(|seq| Row::Log(message(seq))));
    let queries = Arc::new(AtomicU32::new(0));
    let retention = Arc::new(Mutex::new(Retention { max_age: Some(Duration::from_hours(1_000_000)), ..messages(10) }));
    let reader =
        Declaring { inner: store.readers.pop().unwrap(), queries: queries.clone(), retention: retention.clone() };
    let epoch = store.ownership.epoch;
    let lookup: RetentionLookup = Box::new(move |room| Some((Shard(1), epoch, room.declared?)));
    let (finished, passes) = std::sync::mpsc::sync_channel(0);
    let trimmer = Trimmer::start(
        Box::new(reader),
        store.submitter.clone(),
        "rooms.example".to_owned(),
        (Duration::from_millis(1), || NOW),
        (lookup, Box::new(|_| None)),
        Box::new(Passes(finished)),
    )
    .unwrap();
    let run = |count| passes.iter().take(count).count();
    run(2);
    let before = queries.load(Ordering::Relaxed);
    write(&store, (6..=10).map(|seq| Row::Log(message(seq))));
    run(5);
    assert_eq!(queries.load(Ordering::Relaxed), before);

    *retention.lock().unwrap() = messages(20);
    write(&store, (11..=20).map(|seq| Row::Log(message(seq))));
    store.confirm_delivery();
    run(5);
    assert_eq!(store.remaining(1).len(), 20);

    *retention.lock().unwrap() = messages(2);
    trimmer.list_rooms_again();
    drop(passes);
    store.wait_for_remaining(&[19, 20]);
    trimmer.stop();
}

/// Counts the log rows that its queries return.
struct CountingRows(Box<dyn Reader>, usize);

impl Reader for CountingRows {
    fn read(&mut self, query: &Query) -> Result<QueryResult, StoreError> {
        let result = self.0.read(query)?;
        if let QueryResult::RowSizes(rows) = &result {
            self.1 += rows.len();
        }
        Ok(result)
    }
}

#[test]
fn new_owner_reads_only_what_the_summary_lacks_and_deletes_the_same_entries() {
    let dir = TempDir::new().unwrap();
    let path = dir.path().join("s.db");
    let mut store = Store::new(Sqlite::open(&path, Options::default()).unwrap(), 1);
    // The first visit has expired, and the second continues its run.
    let old = NOW.minus(Duration::from_hours(8 * 24));
    let entry = |seq| match seq {
        3000 => LogRow { kind: LogKind::ExpiredVisits, payload: 2990_u64.to_be_bytes().into(), ..message(seq) },
        3001 => LogRow { at: old, ..visit(seq) },
        _ => message(seq),
    };
    write(&store, (1..2990).chain(3000..=3010).map(entry).map(Row::Log));
    store.confirm_delivery();
    // This waits for the confirmation too.
    write(&store, []);
    let summary = store.reader.room_summary("rooms.example", RoomId(1)).unwrap().unwrap();
    let owner = (Shard(1), store.ownership.epoch);
    let mut reader = CountingRows(store.readers.pop().unwrap(), 0);
    let unreached = Retention { max_age: Some(Duration::from_hours(9000)), max_bytes: Some(1 << 30), ..messages(5000) };
    let mut plan = || {
        [UNLIMITED, unreached, messages(2900)].map(|retention| {
            let backlogs: warren_store::BacklogLookup = Box::new(|_| None);
            let work = warren_store::plan_trim(&mut reader, &summary, owner, (&retention, &backlogs), NOW).unwrap();
            (work, std::mem::take(&mut reader.1))
        })
    };
    let scanned = plan();
    LogSummary::sqlite(path, Options::default(), |_| Vec::new()).catch_up("rooms.example").unwrap();
    for (((work, rows), (expected, _)), max_rows) in plan().into_iter().zip(scanned).zip([20, 20, 600]) {
        assert!(rows <= max_rows, "{rows} rows were read");
        assert!(!work.is_empty());
        assert_eq!(work, expected);
    }
    store.writer.stop().unwrap();
}

#[test]
fn retracted_message_no_longer_counts_with_its_former_size() {
    const LARGE: usize = 10_000;
    let mut store = Store::new(Memory::new(), 1);
    let large = |seq| Row::Log(LogRow { payload: vec![0; LARGE], ..message(seq) });
    write(&store, (1..=4).map(large));
    store.confirm_delivery();
    let trimmer = store.trim(Retention { max_bytes: Some(3 * LARGE as u64 + 2000), ..UNLIMITED });
    store.wait_for_remaining(&[2, 3, 4]);
    write(&store, [Row::UpsertLog(message(3)), large(5)]);
    store.confirm_delivery();
    std::thread::sleep(Duration::from_millis(500));
    assert_eq!(store.remaining(1), [2, 3, 4, 5]);
    write(&store, [large(6)]);
    store.confirm_delivery();
    store.wait_for_remaining(&[3, 4, 5, 6]);
    trimmer.stop();
}
