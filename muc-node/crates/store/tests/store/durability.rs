//! Checks that acknowledged commits survive a killed process and a disk failure.
//!
//! The child process is this test binary, running one of the ignored tests.

use std::io::{BufRead, BufReader, Write};
use std::os::unix::process::ExitStatusExt;
use std::path::Path;
use std::process::{Child, Command, Stdio};

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use tempfile::TempDir;
use warren_model::{Batch, Lane, RoomId, Row, Seq};
use warren_store::conformance::rows::{EPOCH, NOW, message, room, work, work_with_id};
use warren_store::{Backend, CommitError, Incarnation, Options, Reader, Resolved, Sqlite};

const STORE_PATH_VAR: &str = "WARREN_TEST_STORE";

fn spawn(name: &str, path: &Path) -> Child {
    let test = format!("durability::{name}");
    // Ignore SIGXFSZ, so that exceeding the file size limit fails the write instead of killing the child.
    Command::new("sh")
        .args(["-c", "trap '' XFSZ; exec \"$0\" \"$@\""])
        .arg(std::env::current_exe().unwrap())
        .args(["--exact", &test, "--ignored", "--nocapture"])
        .env(STORE_PATH_VAR, path)
        .stdout(Stdio::piped())
        .spawn()
        .unwrap()
}

/// Returns the log positions that a child has acknowledged.
fn acknowledged(child: &mut Child) -> impl Iterator<Item = u64> + use<> {
    let lines = BufReader::new(child.stdout.take().unwrap()).lines();
    lines.map_while(Result::ok).filter_map(|line| line.strip_prefix("ack ")?.parse().ok())
}

fn open() -> (Sqlite, Lane) {
    let path = std::env::var_os(STORE_PATH_VAR).expect("the parent test sets the store path");
    let mut store = Sqlite::open(path, Options::default()).unwrap();
    let lane = store.take_over(Incarnation(1), NOW).unwrap().lane;
    store.commit(lane, &[work(1, vec![Row::Room(room(1, "r@rooms.example"))])]).unwrap();
    (store, lane)
}

fn print_line(line: &str) {
    // The test harness may capture `println!`, so write to stdout directly.
    let mut out = std::io::stdout().lock();
    writeln!(out, "{line}").and_then(|()| out.flush()).unwrap();
}

#[test]
#[ignore = "child process of acknowledged_commits_survive_a_kill"]
fn child_that_commits() {
    let (mut store, lane) = open();
    for seq in 1..u64::MAX {
        store.commit(lane, &[work(1, vec![Row::Log(message(seq))])]).unwrap();
        print_line(&format!("ack {seq}"));
    }
}

#[test]
fn acknowledged_commits_survive_a_kill() {
    let dir = TempDir::new().unwrap();
    for round in 1..=3_u32 {
        let path = dir.path().join(format!("{round}.db"));
        let mut child = spawn("child_that_commits", &path);
        let mut acks = acknowledged(&mut child);
        let mut last = acks.by_ref().take(150 * round as usize).last().unwrap();
        child.kill().unwrap();
        last = acks.last().unwrap_or(last);
        child.wait().unwrap();
        let mut store = Sqlite::open(&path, Options::default()).expect("the lock is released when the process dies");
        let log = store.page(RoomId(1), Seq(0), usize::MAX).unwrap();
        let found = log.len() as u64;
        assert!(log.iter().map(|row| row.seq.0).eq(1..=found), "no gaps");
        assert!(found == last || found == last + 1, "{last} acknowledged, {found} found");
        let lane = store.backlog().unwrap().lanes[0];
        assert_eq!(lane.batch.0, found + 1, "the lane's batch matches the last commit");
        let next = store.take_over(Incarnation(2), NOW).unwrap();
        assert!(next.epoch > EPOCH && next.lane > lane.lane);
    }
}

#[test]
#[ignore = "child process of acknowledged_commits_survive_a_disk_failure"]
fn child_whose_disk_fails() {
    let (mut store, lane) = open();
    let unlimited = getrlimit(Resource::Fsize);
    setrlimit(Resource::Fsize, Rlimit { current: Some(1 << 20), maximum: unlimited.maximum }).unwrap();
    let mut seq = 1;
    let mut known = Batch(1);
    loop {
        match store.commit(lane, &[work_with_id(seq, 1, vec![Row::Log(message(seq))])]) {
            Ok(batch) => known = batch,
            Err(CommitError::Unknown(_)) => break,
            Err(other) => panic!("{other}"),
        }
        print_line(&format!("ack {seq}"));
        seq += 1;
    }
    setrlimit(Resource::Fsize, Rlimit { current: Some(4096), maximum: unlimited.maximum }).unwrap();
    assert!(store.resolve(lane, known).is_err(), "the outcome stays unknown while the disk fails");
    setrlimit(Resource::Fsize, unlimited).unwrap();
    match store.resolve(lane, known).unwrap() {
        Resolved::Done(_) => {}
        Resolved::NotDone => {
            let batch = store.commit(lane, &[work(1, vec![Row::Log(message(seq))])]).unwrap();
            assert_eq!(batch.0, known.0 + 1);
        }
        Resolved::Fenced => panic!("unexpected loss of ownership"),
    }
    print_line(&format!("ack {seq}"));
    // Simulate a crash, so that the store is not closed cleanly.
    std::process::abort();
}

#[test]
fn acknowledged_commits_survive_a_disk_failure() {
    let dir = TempDir::new().unwrap();
    let path = dir.path().join("s.db");
    let mut child = spawn("child_whose_disk_fails", &path);
    let last = acknowledged(&mut child).last().unwrap();
    assert_eq!(child.wait().unwrap().signal(), Some(6), "the child reached its final abort");
    assert!(last > 20, "{last}");
    let mut store = Sqlite::open(&path, Options::default()).unwrap();
    let log = store.page(RoomId(1), Seq(0), usize::MAX).unwrap();
    assert!(log.iter().map(|row| row.seq.0).eq(1..=last), "{last} acknowledged, {} found", log.len());
    assert_eq!(store.backlog().unwrap().lanes[0].batch, Batch(last + 1));
}
