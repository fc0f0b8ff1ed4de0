//! SQLite-specific behaviour: opening a store, its error messages, and a full disk.

use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use rusqlite::Connection;
use tempfile::TempDir;
use warren_model::rows::Tombstone;
use warren_model::{Batch, RecordRow, RoomId, RoomWrite, Row, Seq};
use warren_store::conformance::rows::{NOW, bare, message, room, trim, work};
use warren_store::{Backend, CommitError, Incarnation, LoadLimits, Options, Reader, Routed, Sqlite, StoreError, Work};

fn temp_store_path() -> (TempDir, PathBuf) {
    let dir = TempDir::new().unwrap();
    let path = dir.path().join("warren.db");
    (dir, path)
}

/// Opens a store, retrying while it is locked. A child process that another test has forked inherits this test's file
/// lock until it calls `exec`.
#[expect(clippy::disallowed_methods, reason = "waits for a real process")]
pub fn open(path: &Path) -> Result<Sqlite, StoreError> {
    for _ in 0..100 {
        match Sqlite::open(path, Options::default()) {
            Err(StoreError::Locked { .. }) => std::thread::sleep(Duration::from_millis(10)),
            opened => return opened,
        }
    }
    Sqlite::open(path, Options::default())
}

fn open_error(path: &Path) -> (StoreError, String) {
    let error = open(path).expect_err("the store must not open");
    let text = error.to_string();
    assert!(text.contains(path.to_str().unwrap()), "names the file: {text}");
    assert!(text.contains(": ") && !text.contains('\n'), "one sentence with a remedy: {text}");
    (error, text)
}

#[test]
fn migration_indexes_the_stored_amendments() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("rooms.db");
    let lane = warren_store::conformance::write_amendments(&mut open(&path).unwrap());
    let earlier = "ALTER TABLE tombstone DROP COLUMN withdrawal; ALTER TABLE tombstone DROP COLUMN remains; \
                   DELETE FROM log_amendment; UPDATE meta SET schema = 43";
    Connection::open(&path).unwrap().execute_batch(earlier).unwrap();
    let mut store = open(&path).unwrap();
    warren_store::conformance::check_amendments(&mut store);
    warren_store::conformance::check_file_ends_with_its_correction(&mut store, lane);
}

#[test]
fn writer_uses_wal_with_synchronous_full() {
    let (_dir, path) = temp_store_path();
    let mut store = open(&path).unwrap();
    assert_eq!(store.synchronous().unwrap(), 2);
    // `resolve` replaces the connection, and the new one must have the same setting.
    let lane = store.take_over(Incarnation(1), NOW).unwrap().lane;
    store.resolve(lane, Batch(0)).unwrap();
    assert_eq!(store.synchronous().unwrap(), 2);
    let other = Connection::open(&path).unwrap();
    let mode: String = other.query_row("PRAGMA journal_mode", [], |r| r.get(0)).unwrap();
    assert_eq!(mode, "wal");
}

#[test]
fn commit_number_survives_the_deletion_of_its_record() {
    let (_dir, path) = temp_store_path();
    let mut store = open(&path).unwrap();
    let lane = store.take_over(Incarnation(1), NOW).unwrap().lane;
    store.commit(lane, &[work(1, vec![Row::Room(room(1, "r@rooms.example")), Row::Log(message(1))])]).unwrap();
    assert_eq!(store.commit_after(lane, Some(Batch(0)), &[]), Err(CommitError::Fenced));
    assert_eq!(store.trim_batches(lane, Batch(1), &[]), Ok(1));
    assert_eq!(store.commit_after(lane, Some(Batch(1)), &[work(1, vec![Row::Log(message(2))])]), Ok(Batch(2)));
    store.take_over(Incarnation(2), NOW).unwrap();
    assert_eq!(store.backlog().unwrap().lanes[0].batch, Batch(2));
}

#[test]
fn files_are_private_to_their_owner() {
    let (dir, path) = temp_store_path();
    let mut store = open(&path).unwrap();
    store.take_over(Incarnation(1), NOW).unwrap();
    let files: Vec<_> = std::fs::read_dir(dir.path()).unwrap().map(Result::unwrap).collect();
    let modes: Vec<_> = files.iter().map(|f| format!("{:o}", f.metadata().unwrap().mode() & 0o777)).collect();
    assert_eq!(modes, ["600"; 4], "the database, WAL, shared-memory and lock files");
}

#[test]
fn locked_store_cannot_be_opened_twice() {
    let (_dir, path) = temp_store_path();
    let store = open(&path).unwrap();
    let reader = store.reader().unwrap();
    let (error, text) = open_error(&path);
    assert!(matches!(error, StoreError::Locked { .. }));
    assert!(text.contains(&format!("(pid {})", std::process::id())), "{text}");
    drop(store);
    assert!(matches!(open_error(&path).0, StoreError::Locked { .. }), "a reader also holds the lock");
    drop(reader);
    open(&path).unwrap();
}

#[test]
fn unsupported_schema_is_refused_without_changes() {
    let (_dir, path) = temp_store_path();
    drop(open(&path).unwrap());
    let raw = Connection::open(&path).unwrap();
    let known: u32 = raw.query_row("SELECT schema FROM meta", [], |row| row.get(0)).unwrap();
    raw.execute("UPDATE meta SET schema = 99", []).unwrap();
    let (error, _) = open_error(&path);
    assert!(matches!(error, StoreError::Newer { found: 99, .. }));
    raw.execute("UPDATE meta SET schema = ?1, shard_scheme = 2", [known]).unwrap();
    let (error, _) = open_error(&path);
    assert!(matches!(error, StoreError::ShardScheme { found: 2, known: 1, .. }));
    raw.execute("UPDATE meta SET shard_scheme = 1", []).unwrap();
    open(&path).unwrap();
}

#[test]
fn migration_keys_forwarded_stanza_numbers_by_room() {
    let (_dir, path) = temp_store_path();
    let mut store = open(&path).unwrap();
    let lane = store.take_over(Incarnation(1), NOW).unwrap().lane;
    store.commit(lane, &[work(1, vec![Row::Room(room(1, "r@rooms.example"))])]).unwrap();
    drop(store);
    let raw = Connection::open(&path).unwrap();
    let before = "DROP TABLE routed; DROP TABLE undelivered; DROP TABLE guest_link; DROP TABLE account_inbox; \
                  DROP TABLE account_credential; ALTER TABLE affiliation DROP COLUMN nick; \
                  ALTER TABLE affiliation DROP COLUMN notify; ALTER TABLE room DROP COLUMN vcard; ALTER TABLE peering DROP COLUMN away_until; \
                  ALTER TABLE affiliation DROP COLUMN last_nick; ALTER TABLE affiliation DROP COLUMN legacy_jid; \
                  ALTER TABLE object DROP COLUMN peer_key; ALTER TABLE object DROP COLUMN peer_key_uid; \
                  DROP INDEX object_room; DROP TABLE tombstone; UPDATE meta SET schema = 2; \
                  CREATE TABLE routed (shard INTEGER NOT NULL, source TEXT NOT NULL, n INTEGER NOT NULL, \
                  PRIMARY KEY (shard, source)) WITHOUT ROWID;";
    raw.execute_batch(before).unwrap();
    for column in ["messages", "first_seq", "last_seq", "first_at", "last_at"] {
        raw.execute_batch(&format!("ALTER TABLE peering DROP COLUMN gap_{column}")).unwrap();
    }
    drop(raw);
    let mut store = open(&path).unwrap();
    let rows = store
        .load_room(&bare("r@rooms.example"), LoadLimits { messages: 1, bytes: usize::MAX, keys: 1 })
        .unwrap()
        .unwrap();
    assert_eq!(rows.routed, []);
    let mut routed = work(1, vec![]);
    let n = Routed { source: Incarnation(7), n: 3 };
    if let Work::Room(RoomWrite { routed, .. }) = &mut routed {
        *routed = Some(n);
    }
    store.commit(lane, &[routed]).unwrap();
    let rows = store
        .load_room(&bare("r@rooms.example"), LoadLimits { messages: 1, bytes: usize::MAX, keys: 1 })
        .unwrap()
        .unwrap();
    assert_eq!(rows.routed, [n]);
}

#[test]
fn unrelated_file_is_refused_without_changes() {
    let (dir, path) = temp_store_path();
    let text =
        "This is a letter, and quite a long one, since SQLite looks at the first hundred bytes of a file.".repeat(9);
    std::fs::write(&path, &text).unwrap();
    assert!(matches!(open_error(&path).0, StoreError::NotAStore { .. }));
    assert_eq!(std::fs::read_to_string(&path).unwrap(), text);

    let foreign = dir.path().join("foreign.db");
    Connection::open(&foreign).unwrap().execute_batch("CREATE TABLE mail (id)").unwrap();
    let before = std::fs::read(&foreign).unwrap();
    assert!(matches!(open_error(&foreign).0, StoreError::NotAStore { .. }));
    assert_eq!(std::fs::read(&foreign).unwrap(), before);

    let (_, text) = open_error(&dir.path().join("no such directory/warren.db"));
    assert!(text.contains("No such file or directory"), "{text}");
    let directory = dir.path().join("directory");
    std::fs::create_dir(&directory).unwrap();
    assert!(matches!(open_error(&directory).0, StoreError::Unreadable { .. }));
}

#[test]
fn corrupt_row_error_names_the_value() {
    let (_dir, path) = temp_store_path();
    let mut store = open(&path).unwrap();
    let lane = store.take_over(Incarnation(1), NOW).unwrap().lane;
    let rows = vec![Row::Room(room(1, "r@rooms.example")), Row::Log(message(1))];
    store.commit(lane, &[work(1, rows)]).unwrap();
    Connection::open(&path).unwrap().execute("UPDATE log SET kind = 200", []).unwrap();
    let error = store.page(RoomId(1), Seq(0), 1).unwrap_err();
    assert!(matches!(error, StoreError::Corrupt(_)), "{error}");
    assert!(error.to_string().contains("unknown value 200"), "{error}");
}

#[test]
fn full_store_fails_commits_without_losing_data() {
    let (_dir, path) = temp_store_path();
    let options = Options { max_pages: Some(180), ..Options::default() };
    let mut store = Sqlite::open(&path, options).unwrap();
    let lane = store.take_over(Incarnation(1), NOW).unwrap().lane;
    store.commit(lane, &[work(1, vec![Row::Room(room(1, "r@rooms.example"))])]).unwrap();
    let mut seq = 0;
    let why = loop {
        let mut row = message(seq + 1);
        row.payload = vec![b'x'; 2000];
        match store.commit(lane, &[work(1, vec![Row::Log(row)])]) {
            Ok(_) => seq += 1,
            Err(CommitError::Failed(why)) => break why,
            Err(other) => panic!("{other}"),
        }
    };
    assert!(seq > 50, "{seq}");
    assert_eq!(why, "the store is full: free up space on its disk, or raise its size limit");
    assert_eq!(store.page(RoomId(1), Seq(0), usize::MAX).unwrap().len() as u64, seq);
    assert_eq!(store.backlog().unwrap().lanes[0].batch, Batch(seq + 1), "the failed commit did not advance the batch");
    // Commits succeed again after a trim has freed space.
    store.commit(lane, &[trim(1, 40, 0)]).unwrap();
    let mut row = message(seq + 1);
    row.payload = vec![b'x'; 2000];
    store.commit(lane, &[work(1, vec![Row::Log(row)])]).unwrap();
}

#[test]
fn external_lock_fails_commits_only_while_it_is_held() {
    let (_dir, path) = temp_store_path();
    let options = Options { busy_timeout: Duration::from_millis(50), ..Options::default() };
    let mut store = Sqlite::open(&path, options).unwrap();
    let lane = store.take_over(Incarnation(1), NOW).unwrap().lane;
    let shell = Connection::open(&path).unwrap();
    shell.execute_batch("BEGIN IMMEDIATE").unwrap();
    let result = store.commit(lane, &[]);
    assert!(matches!(&result, Err(CommitError::Failed(why)) if why.contains("locked")), "{result:?}");
    shell.execute_batch("ROLLBACK").unwrap();
    store.commit(lane, &[]).unwrap();
}

#[test]
fn readers_do_not_wait_for_the_writer() {
    let (_dir, path) = temp_store_path();
    let mut store = open(&path).unwrap();
    let lane = store.take_over(Incarnation(1), NOW).unwrap().lane;
    let mut reader = store.reader().unwrap();
    let shell = Connection::open(&path).unwrap();
    store.commit(lane, &[work(1, vec![Row::Room(room(1, "r@rooms.example"))])]).unwrap();
    shell.execute_batch("BEGIN IMMEDIATE; UPDATE room SET low = 5").unwrap();
    let window = LoadLimits { messages: 1, bytes: usize::MAX, keys: 1 };
    let rows = reader.load_room(&bare("r@rooms.example"), window).unwrap().unwrap();
    assert_eq!(rows.room.low, Seq(1), "uncommitted changes are invisible");
    shell.execute_batch("COMMIT").unwrap();
    let rows = reader.load_room(&bare("r@rooms.example"), window).unwrap().unwrap();
    assert_eq!(rows.room.low, Seq(5), "committed changes are visible");
}

#[test]
fn migration_separates_a_room_s_access_and_predecessor_and_a_copy_s_withdrawal() {
    let (_dir, path) = temp_store_path();
    let mut store = open(&path).unwrap();
    let lane = store.take_over(Incarnation(1), NOW).unwrap().lane;
    for (id, name, body) in [(1, "new", &b"\xa0"[..]), (2, "again", b"\xa1\x6cdestroyed_at\x07")] {
        let lineage = RecordRow { key: format!("lineage {name}@b").into(), body: body.into() };
        let tombstone =
            Tombstone { owner_hash: Some(9), ..Tombstone::without_room(bare(["x%a.lit@b", "100%@b.lit"][id - 1])) };
        let rows =
            vec![Row::Room(room(id as u64, &format!("{name}@b"))), Row::Record(lineage), Row::Tombstone(tombstone)];
        store.commit(lane, &[work(id as u64, rows)]).unwrap();
    }
    drop(store);
    let raw = Connection::open(&path).unwrap();
    let earlier = "ALTER TABLE tombstone DROP COLUMN withdrawal; ALTER TABLE tombstone DROP COLUMN remains; \
                   UPDATE meta SET schema = 47";
    raw.execute_batch(earlier).unwrap();
    drop(open(&path).unwrap());
    let text = |sql: &str| raw.query_row(sql, [], |row| row.get::<_, String>(0)).unwrap();
    assert_eq!(
        text("SELECT group_concat(key || length(body), ', ' ORDER BY key) FROM room_record"),
        "access again@b15, access new@b1, lineage again@b15, lineage new@b1, predecessor again@b15"
    );
    assert_eq!(text("SELECT group_concat(jid || withdrawal) FROM tombstone"), "x%a.lit@b9");
}
