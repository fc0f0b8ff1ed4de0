//! Tests of the writer thread, on working and failing stores, and of the reader threads.

mod purge;

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc::{Receiver, channel};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tempfile::TempDir;
use warren_model::{Batch, Completion, Lane, LogRow, Path, RoomId, Row, Seq, UnixMs, WriteId};
use warren_store::conformance::rows::{NOW, bare, message, room, work, work_with_id};
use warren_store::{
    Backend, CommitError, Incarnation, Limits, LoadLimits, Memory, Options, Ownership, Query, QueryResult, Reader,
    Readers, Resolved, Sqlite, StoreError, SubmitError, Work, Writer,
};

const TIMEOUT: Duration = Duration::from_secs(10);

fn start(store: impl Backend + 'static, ownership: Ownership) -> (Writer, Receiver<Completion>) {
    let (send, completions) = channel();
    let on_completion = Box::new(move |completions: Vec<_>| {
        // Sending fails only after the test has ended.
        let _ = completions.into_iter().try_for_each(|completion| send.send(completion));
    });
    (Writer::start(Box::new(store), ownership, Limits::default(), on_completion).unwrap(), completions)
}

fn log(write_id: u64) -> Work {
    work_with_id(write_id, 1, vec![Row::Log(message(write_id))])
}

fn take_over_with_room(store: &mut dyn Backend) -> Ownership {
    let mut ownership = store.take_over(Incarnation(1), NOW).unwrap();
    ownership.batch = store.commit(ownership.lane, &[work(1, vec![Row::Room(room(1, "r@rooms.example"))])]).unwrap();
    ownership
}

#[test]
fn items_queued_during_a_commit_form_the_next_group() {
    let dir = TempDir::new().unwrap();
    let mut store = Sqlite::open(dir.path().join("s.db"), Options::default()).unwrap();
    let ownership = take_over_with_room(&mut store);
    let (writer, completions) = start(store, ownership);
    let submitter = writer.submitter();
    for write_id in 1..=2000 {
        submitter.submit(log(write_id)).unwrap();
    }
    let mut store = writer.stop().unwrap();
    let done: Vec<_> = completions.iter().collect();
    for (n, completion) in (1..).zip(&done) {
        assert!(matches!(completion, Completion::Done { write_id, .. } if *write_id == WriteId(n)), "{completion:?}");
    }
    assert_eq!(done.len(), 2000);
    let batches = store.backlog().unwrap().lanes[0].batch.0;
    assert!(batches < 500, "2000 items took {batches} commits");
    assert_eq!(submitter.backlog(), 0);
    assert_eq!(submitter.submit(log(1)), Err(SubmitError::Stopped));
}

#[test]
fn fenced_writer_stops() {
    let mut store = Memory::new();
    let ownership = take_over_with_room(&mut store);
    let (writer, completions) = start(store.clone(), ownership);
    let submitter = writer.submitter();
    store.take_over(Incarnation(2), NOW).unwrap();
    submitter.submit(log(1)).unwrap();
    assert_eq!(completions.recv_timeout(TIMEOUT), Ok(Completion::Fenced));
    assert!(completions.recv_timeout(TIMEOUT).is_err(), "the thread exits after reporting the fence");
    assert!(submitter.submit(log(2)).is_err());
    writer.stop().unwrap();
}

#[test]
fn writer_stops_when_the_store_has_lost_commits() {
    let mut store = Memory::new();
    let ownership = take_over_with_room(&mut store);
    let earlier = store.snapshot();
    let (writer, completions) = start(store.clone(), ownership);
    let submitter = writer.submitter();
    submitter.submit(log(1)).unwrap();
    assert!(matches!(completions.recv_timeout(TIMEOUT), Ok(Completion::Done { .. })));
    store.restore(earlier.clone());
    // The restored store lacks the first write, so repeating it conflicts with no row. The writer must still stop,
    // because the store's commit counter no longer matches the writer's last commit.
    submitter.submit(log(1)).unwrap();
    assert_eq!(completions.recv_timeout(TIMEOUT), Ok(Completion::Fenced));
    assert!(completions.recv_timeout(TIMEOUT).is_err(), "no completion follows the fence");
    writer.stop().unwrap();
    assert_eq!(store.snapshot(), earlier, "nothing was stored");
}

#[test]
fn housekeeping_runs_between_commits() {
    let mut store = Memory::new();
    let ownership = take_over_with_room(&mut store);
    let (writer, completions) = start(store.clone(), ownership);
    let submitter = writer.submitter();
    (1..=9).for_each(|write_id| submitter.submit(log(write_id)).unwrap());
    (1..=9).for_each(|_| drop(completions.recv_timeout(TIMEOUT).unwrap()));
    let (send, trimmed) = channel();
    let task = Box::new(move |backend: &mut dyn Backend| {
        send.send(backend.trim_batches(ownership.lane, Batch(u64::MAX), &[])).unwrap();
    });
    submitter.run(task).unwrap();
    assert!(matches!(trimmed.recv_timeout(TIMEOUT), Ok(Ok(1..))));
    writer.stop().unwrap();
    assert_eq!(store.snapshot().backlog().written, []);
}

#[test]
fn readers_finish_all_queued_requests_before_stopping() {
    let dir = TempDir::new().unwrap();
    let mut store = Sqlite::open(dir.path().join("s.db"), Options::default()).unwrap();
    take_over_with_room(&mut store);
    let readers = Readers::start(vec![store.reader().unwrap(), store.reader().unwrap()]).unwrap();
    let (send, results) = channel();
    let handle = readers.handle();
    for n in 0..20 {
        let send = send.clone();
        let request = Box::new(move |reader: &mut dyn Reader| {
            let found =
                reader.load_room(&bare("r@rooms.example"), LoadLimits { messages: 1, bytes: usize::MAX, keys: 1 });
            send.send((n, found.unwrap().is_some())).unwrap();
        });
        if n % 2 == 0 { readers.read(request).unwrap() } else { handle(request).unwrap() }
    }
    drop((send, handle));
    readers.stop();
    let mut seen: Vec<_> = results.iter().collect();
    seen.sort_unstable();
    assert_eq!(seen, (0..20).map(|n| (n, true)).collect::<Vec<_>>());
}

/// A backend that loses the response to every third commit. Half of those commits are applied, and the others are not.
/// Every second `resolve` call fails.
struct Lossy {
    inner: Memory,
    commits: usize,
    resolve_calls: Arc<AtomicUsize>,
    gate: Arc<Mutex<()>>,
}

impl Backend for Lossy {
    fn reader(&self) -> Result<Box<dyn Reader>, StoreError> {
        self.inner.reader()
    }
    fn take_over(&mut self, incarnation: Incarnation, now: UnixMs) -> Result<Ownership, StoreError> {
        self.inner.take_over(incarnation, now)
    }
    fn commit_after(&mut self, lane: Lane, known: Option<Batch>, work: &[Work]) -> Result<Batch, CommitError> {
        let _open = self.gate.lock().unwrap();
        self.commits += 1;
        match self.commits % 6 {
            2 => {
                self.inner.commit_after(lane, known, work)?;
                Err(CommitError::Unknown("the response was lost".to_owned()))
            }
            5 => Err(CommitError::Unknown("the connection was lost".to_owned())),
            _ => self.inner.commit_after(lane, known, work),
        }
    }
    fn resolve(&mut self, lane: Lane, known: Batch) -> Result<Resolved, StoreError> {
        match self.resolve_calls.fetch_add(1, Ordering::Relaxed) % 2 {
            0 => Err(StoreError::Failed("no connection".to_owned())),
            _ => self.inner.resolve(lane, known),
        }
    }
    fn trim_batches(&mut self, lane: Lane, released: Batch, awaited: &[Path]) -> Result<u64, CommitError> {
        self.inner.trim_batches(lane, released, awaited)
    }
}

impl Reader for Lossy {
    fn read(&mut self, query: &Query) -> Result<QueryResult, StoreError> {
        self.inner.read(query)
    }
}

#[test]
fn writer_resolves_lost_responses_and_bounds_its_backlog() {
    let mut inner = Memory::new();
    let ownership = take_over_with_room(&mut inner);
    let resolve_calls = Arc::new(AtomicUsize::new(0));
    let gate = Arc::new(Mutex::new(()));
    let lossy =
        Lossy { inner: inner.clone(), commits: 0, resolve_calls: Arc::clone(&resolve_calls), gate: Arc::clone(&gate) };
    let (writer, completions) = start(lossy, ownership);
    let submitter = writer.submitter();
    for write_id in 1..=12 {
        // Submit one item at a time, so that there are many responses to lose.
        submitter.submit(log(write_id)).unwrap();
        let done = completions.recv_timeout(TIMEOUT).unwrap();
        assert!(matches!(done, Completion::Done { write_id: t, .. } if t == WriteId(write_id)), "{done:?}");
    }
    assert!(resolve_calls.load(Ordering::Relaxed) >= 8);
    let held = gate.lock().unwrap();
    let mut large = message(13);
    large.payload = vec![0; 33 << 20];
    let large = |write_id| work_with_id(write_id, 1, vec![Row::Log(LogRow { seq: Seq(write_id), ..large.clone() })]);
    submitter.submit(large(13)).unwrap();
    submitter.submit(large(14)).unwrap();
    assert_eq!(submitter.submit(large(15)), Err(SubmitError::Full), "the backlog is bounded");
    drop(held);
    writer.stop().unwrap();
    // A page ends after the large row that exceeds its byte limit.
    let rows = |after| inner.snapshot().page(RoomId(1), Seq(after), 99).len();
    assert_eq!((rows(0), rows(13)), (13, 1));
}
