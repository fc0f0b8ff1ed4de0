//! What is old goes: how much stays, and that nobody waits for it.
#![expect(clippy::disallowed_methods, reason = "a real writer takes real time")]

use std::sync::mpsc::{Receiver, channel};
use std::time::{Duration, Instant};

use tempfile::TempDir;
use warren_model::{Completion, Epoch, LogKind, Retention, RoomId, Row, Seq, Shard, UnixMs};
use warren_store::conformance::rows::{NOW, message, peering, room, work};
use warren_store::{
    Backend, Deleted, Incarnation, Limits, Memory, Options, Ownership, Reader, Rule, Sqlite, Submitter, TrimObserver,
    Trimmer, Writer,
};

const EVERYTHING: Retention = Retention { max_age: None, max_messages: None, max_bytes: None };

fn messages(most: u32) -> Retention {
    Retention { max_messages: Some(most), ..EVERYTHING }
}

fn rule(epoch: Epoch, keep: Retention) -> Rule {
    Box::new(move |_| Some((Shard(1), epoch, keep)))
}

struct Unobserved;

impl TrimObserver for Unobserved {
    fn deleted(&mut self, _: &jid::BareJid, _: &Retention, _: Deleted) {}

    fn pass_finished(&mut self, _: UnixMs) {}
}

/// Rooms with a writer, and a clock that stands at a second after [`NOW`].
struct Store {
    own: Ownership,
    writer: Writer,
    submitter: Submitter,
    done: Receiver<(Instant, usize)>,
    reader: Box<dyn Reader>,
    /// For those who trim.
    readers: Vec<Box<dyn Reader>>,
}

impl Store {
    fn new(mut store: impl Backend + 'static, rooms: u64) -> Self {
        let mut own = store.take_over(Incarnation(1), NOW).unwrap();
        let rooms = (1..=rooms).map(|n| work(n, vec![Row::Room(room(n, &format!("r{n}@rooms.example")))]));
        own.batch = store.commit(own.lane, &rooms.collect::<Vec<_>>()).unwrap();
        let (send, done) = channel();
        let mut readers: Vec<_> = (0..5).map(|_| store.reader().unwrap()).collect();
        let reader = readers.remove(0);
        let on = move |completions: Vec<Completion>| {
            assert!(completions.iter().all(|c| matches!(c, Completion::Done { .. })), "{completions:?}");
            let _ = send.send((Instant::now(), completions.len()));
        };
        let writer = Writer::start(Box::new(store), own, Limits::default(), Box::new(on)).unwrap();
        Self { own, submitter: writer.submitter(), writer, done, reader, readers }
    }

    fn trim(&mut self, keep: Retention) -> Trimmer {
        let reader = self.readers.pop().unwrap();
        let clock = || UnixMs(NOW.0 + 1000);
        let every = Duration::from_millis(20);
        let domain = "rooms.example".to_owned();
        Trimmer::start(
            reader,
            self.submitter.clone(),
            domain,
            (every, clock),
            rule(self.own.epoch, keep),
            Box::new(Unobserved),
        )
        .unwrap()
    }

    /// As a node does when every path has everything.
    fn all_is_delivered(&self) {
        let lane = self.own.lane;
        let task = move |backend: &mut dyn Backend| drop(backend.trim_batches(lane, &[]));
        self.submitter.run(Box::new(task)).unwrap();
    }

    fn left(&mut self, room: u64) -> Vec<u64> {
        self.reader.page(RoomId(room), Seq(0), usize::MAX).unwrap().iter().map(|row| row.seq.0).collect()
    }

    fn until_left(&mut self, expected: &[u64]) {
        let end = Instant::now() + Duration::from_secs(10);
        while self.left(1) != expected {
            assert!(Instant::now() < end, "left: {:?}", self.left(1));
            std::thread::sleep(Duration::from_millis(2));
        }
    }
}

fn write(store: &Store, rows: impl IntoIterator<Item = Row>) {
    store.submitter.submit(work(1, rows.into_iter().collect())).unwrap();
    store.done.recv().unwrap();
}

#[test]
fn each_bound_holds_and_what_is_needed_stays() {
    let memory = Memory::new();
    let mut store = Store::new(memory.clone(), 1);
    // A subject, then joins, and messages at even positions.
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
    // Nobody is known to have it.
    let trimmer = store.trim(messages(100));
    std::thread::sleep(Duration::from_millis(100));
    assert_eq!(store.left(1).len(), 300);
    store.all_is_delivered();
    store.until_left(&at(101));
    trimmer.stop();
    // A peer that is there has the half.
    let mut peer = peering("p@far.example");
    peer.tx_acked = Seq(150);
    write(&store, [Row::Peering(peer)]);
    let trimmer = store.trim(messages(10));
    store.until_left(&at(151));
    trimmer.stop();
    // But it holds nothing back that is too old.
    let trimmer = store.trim(Retention { max_age: Some(Duration::from_millis(800)), ..EVERYTHING });
    store.until_left(&at(200));
    trimmer.stop();
    write(&store, [Row::PeeringGone(peering("p@far.example").peer)]);
    let bytes = memory.snapshot().weigh(RoomId(1), Seq(280), 99).iter().map(|row| row.bytes).sum();
    let trimmer = store.trim(Retention { max_bytes: Some(bytes), ..EVERYTHING });
    store.until_left(&at(281));
    trimmer.stop();
    store.writer.stop().unwrap();
}

mod system {
    use super::*;

    /// `MESSAGES=100000` for the full size, in 20 rooms (`make soak`): ten minutes.
    #[test]
    fn a_store_stops_growing_and_nobody_waits() {
        let (rooms, all) = std::env::var("MESSAGES").map_or((5, 1500), |n| (20, n.parse::<usize>().unwrap()));
        let keep = messages(u32::try_from(all / 100).unwrap());
        let dir = TempDir::new().unwrap();
        let path = dir.path().join("s.db");
        let mut store = Store::new(Sqlite::open(&path, Options::default()).unwrap(), rooms);
        let (mut calm, mut trimmed, mut sizes) = (Vec::new(), Vec::new(), Vec::new());
        let mut trimmer = None;
        for n in 1..=all {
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
            if trimmer.is_none() { &mut calm } else { &mut trimmed }.push(start.elapsed());
            std::thread::sleep(Duration::from_millis(2));
            if n % 50 == 0 {
                store.all_is_delivered();
            }
            if n == all / 5 {
                trimmer = Some(store.trim(keep));
            }
            if n % (all / 10) == 0 {
                sizes.push(std::fs::metadata(&path).unwrap().len() >> 10);
            }
        }
        store.all_is_delivered();
        store.until_left(&(all as u64 - all as u64 / 100 + 1..=all as u64).collect::<Vec<_>>());
        trimmer.unwrap().stop();
        let left: Vec<usize> = (1..=rooms).map(|room| store.left(room).len()).collect();
        store.writer.stop().unwrap();
        println!("KiB after each tenth: {sizes:?}; messages left: {left:?}");
        let part = |times: &mut Vec<Duration>, percent: usize| {
            times.sort_unstable();
            times[times.len() * percent / 100]
        };
        for (name, times) in [("calm", &mut calm), ("while trimming", &mut trimmed)] {
            println!(
                "{name}: {} commits, half in {:.1?}, 99 % in {:.1?}",
                times.len(),
                part(times, 50),
                part(times, 99)
            );
        }
        // What was there when the trimming began was a fifth; without it there would be five times as much.
        assert!(sizes[9] < 2 * sizes[4].max(sizes[2]), "it grows: {sizes:?}");
        let (before, since) = (part(&mut calm, 50), part(&mut trimmed, 50));
        assert!(since < 2 * before + Duration::from_millis(2), "{before:?} before, {since:?} since");
    }
}
