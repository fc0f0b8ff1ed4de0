//! The behaviour that uploads must have on both databases.

use std::thread;

use tempfile::TempDir;
use warren_model::files::{Blob, FileChange, FileId, FileQuery, MAX_CHUNK_BYTES, Manifest, Quota, Usage, Variant};
use warren_model::{Lane, Row, Seq, UnixMs};
use warren_store::accounts::AccountStore;
use warren_store::conformance::rows::{NOW, bare, message, room, trim, work};
use warren_store::files::{FileStore, UploadError};
use warren_store::{Backend, Incarnation, Options, Sqlite};

const ALICE: &str = "alice@example.org";
const SOON: UnixMs = UnixMs(NOW.0 + 1000);
const LATER: UnixMs = UnixMs(NOW.0 + 2000);
const COUNT_ROWS: &str = "SELECT (SELECT count(*) FROM file) + (SELECT count(*) FROM file_variant) \
    + (SELECT count(*) FROM file_chunk) + (SELECT count(*) FROM file_usage WHERE owner <> '')";

type Connect<'a> = &'a (dyn Fn() -> FileStore + Sync);

fn reserve(files: &mut FileStore, n: u8, user: &str, size: usize) -> FileId {
    files.reserve([n; 16], &bare(user), size as u64, Quota::UNLIMITED, SOON).unwrap()
}

fn upload(files: &mut FileStore, n: u8, user: &str, data: &[u8]) -> FileId {
    let id = reserve(files, n, user, data.len());
    assert_eq!(files.claim(id, NOW, SOON).unwrap(), data.len() as u64);
    files.append(id, 0, data, SOON).unwrap();
    assert!(!files.get(id).unwrap().unwrap().is_complete(Variant::Original));
    let manifest = Manifest { original: Blob::of(data), preview: Some(Blob::of(b"small")), ..Manifest::default() };
    files.finish(id, &manifest, &[(Variant::Preview, b"small")], LATER).unwrap();
    id
}

fn post(store: &mut dyn Backend, lane: Lane, seq: u64, user: &str, id: FileId) {
    let attach = Row::File(id, FileChange::Attach { uploader: bare(user), seq: Seq(seq) });
    store.commit(lane, &[work(1, vec![Row::Log(message(seq)), attach])]).unwrap();
}

fn exist<const N: usize>(files: &mut FileStore, ids: [FileId; N]) -> [bool; N] {
    ids.map(|id| files.get(id).unwrap().is_some())
}

fn ranges_are_read_across_chunks(files: &mut FileStore) {
    let data: Vec<u8> = (0..=250).cycle().take(3 * MAX_CHUNK_BYTES + 7).collect();
    let id = upload(files, 1, ALICE, &data);
    assert!(id.is_from(&files.key().unwrap(), &bare(ALICE)));
    for offset in [0, 1, MAX_CHUNK_BYTES - 1, MAX_CHUNK_BYTES, data.len() - 9, data.len()] {
        let expected = &data[offset..data.len().min(offset + MAX_CHUNK_BYTES)];
        assert!(files.read(id, Variant::Original, offset as u64, usize::MAX).unwrap() == expected, "{offset}");
    }
    assert_eq!(files.read(id, Variant::Preview, 1, 3).unwrap(), b"mal");
    files.remove(id).unwrap();
}

fn slot_takes_one_upload_of_its_size(files: &mut FileStore) {
    let id = reserve(files, 1, ALICE, 4);
    assert!(matches!(files.append(id, 0, b"ab", SOON), Err(UploadError::NoSlot)));
    assert!(matches!(files.claim(id, SOON, LATER), Err(UploadError::NoSlot)));
    files.claim(id, NOW, SOON).unwrap();
    assert!(matches!(files.claim(id, NOW, SOON), Err(UploadError::NoSlot)));
    files.append(id, 0, b"ab", SOON).unwrap();
    for (offset, data) in [(0, "ab"), (3, "d"), (2, "cde")] {
        assert!(matches!(files.append(id, offset, data.as_bytes(), SOON), Err(UploadError::WrongLength)));
    }
    let manifest = Manifest { original: Blob::of(b"ab"), ..Manifest::default() };
    assert!(matches!(files.finish(id, &manifest, &[], SOON), Err(UploadError::WrongLength)));
    files.remove(id).unwrap();
    assert!(matches!(files.append(id, 2, b"cd", SOON), Err(UploadError::NoSlot)));
}

fn concurrent_reservations_respect_the_quotas(connect: Connect<'_>) {
    let quota = Quota { owner_bytes: 6000, site_bytes: 9000 };
    let refusals = |user: &'static str| -> Vec<UploadError> {
        thread::scope(|scope| {
            let start = |n| scope.spawn(move || connect().reserve([n; 16], &bare(user), 2000, quota, SOON));
            [1, 2, 3, 4, 5].map(start).into_iter().filter_map(|thread| thread.join().unwrap().err()).collect()
        })
    };
    assert!(matches!(refusals(ALICE)[..], [UploadError::UserQuota { used: 6000, limit: 6000 }, _]));
    assert!(matches!(refusals("bob@example.org")[..], [UploadError::SiteQuota { used: 8000, limit: 9000 }, _, _, _]));
    connect().purge(SOON).unwrap();
}

fn only_a_complete_and_posted_upload_outlives_its_deadline(store: &mut dyn Backend, lane: Lane, files: &mut FileStore) {
    let [posted, pasted] = [1, 2].map(|n| upload(files, n, ALICE, b"tea"));
    let interrupted = reserve(files, 3, ALICE, 9);
    files.claim(interrupted, NOW, SOON).unwrap();
    files.append(interrupted, 0, b"tea", SOON).unwrap();
    post(store, lane, 1, ALICE, posted);
    post(store, lane, 2, "bob@example.org", pasted);
    post(store, lane, 3, ALICE, interrupted);
    post(store, lane, 4, ALICE, posted);
    for (now, expected) in [(NOW, [true; 3]), (SOON, [true, true, false]), (LATER, [true, false, false])] {
        files.purge(now).unwrap();
        assert_eq!(exist(files, [posted, pasted, interrupted]), expected);
    }
    store.commit(lane, &[trim(1, 1, 0)]).unwrap();
    assert_eq!(exist(files, [posted]), [false], "the file belongs to its first message");
    files.purge(NOW).unwrap();
}

fn deleting_an_account_ends_its_unposted_uploads(
    store: &mut dyn Backend,
    lane: Lane,
    files: &mut FileStore,
    accounts: &mut AccountStore,
) {
    let [posted, unposted] = [1, 2].map(|n| upload(files, n, ALICE, b"tea"));
    let other = upload(files, 3, "alice2@example.org", b"tea");
    post(store, lane, 5, ALICE, posted);
    let page = store.files(FileQuery::Uploads { uploader: bare(ALICE), after: Some(posted), max: 9 }).unwrap();
    assert_eq!(page, [files.get(unposted).unwrap().unwrap()]);
    accounts.write(|tx| tx.delete_account("alice")).unwrap();
    assert_eq!(exist(files, [posted, unposted, other]), [true, false, true]);
    files.remove_uploads(&bare(ALICE)).unwrap();
    assert_eq!(exist(files, [posted, other]), [false, true]);
    files.remove(other).unwrap();
}

/// Runs the cases, each of which must leave nothing behind.
fn suite(store: &mut dyn Backend, connect: Connect<'_>, mut accounts: AccountStore, count_rows: &dyn Fn() -> i64) {
    let lane = store.take_over(Incarnation(1), NOW).unwrap().lane;
    store.commit(lane, &[work(1, vec![Row::Room(room(1, "one@rooms.example"))])]).unwrap();
    let files = &mut connect();
    ranges_are_read_across_chunks(files);
    assert_eq!(count_rows(), 0);
    slot_takes_one_upload_of_its_size(files);
    assert_eq!(count_rows(), 0);
    concurrent_reservations_respect_the_quotas(connect);
    only_a_complete_and_posted_upload_outlives_its_deadline(store, lane, files);
    assert_eq!(count_rows(), 0);
    deleting_an_account_ends_its_unposted_uploads(store, lane, files, &mut accounts);
    assert_eq!(count_rows(), 0);
    assert_eq!(files.usage().unwrap(), Usage::default());
}

#[test]
fn sqlite_stores_uploads() {
    let dir = TempDir::new().unwrap();
    let path = dir.path().join("rooms.db");
    let mut store = Sqlite::open(&path, Options::default()).unwrap();
    let raw = rusqlite::Connection::open(&path).unwrap();
    let count_rows = || raw.query_row(COUNT_ROWS, [], |row| row.get(0)).unwrap();
    let accounts = AccountStore::sqlite(&path, Options::default());
    suite(&mut store, &|| FileStore::sqlite(&path, Options::default()), accounts, &count_rows);
}

mod system {
    use warren_store::{Postgres, PostgresOptions};
    use warren_test_postgres::Server;

    use super::*;

    #[test]
    fn postgres_stores_uploads() {
        let server = Server::shared();
        let dsn = server.database().unwrap();
        let name = dsn.split(' ').find_map(|part| part.strip_prefix("dbname=")).unwrap().to_owned();
        let options = PostgresOptions::default();
        let mut store = Postgres::open(&dsn, options).unwrap();
        let count_rows = || server.sql(&name, COUNT_ROWS).unwrap().trim().parse().unwrap();
        let accounts = AccountStore::postgres(&dsn, options).unwrap();
        suite(&mut store, &|| FileStore::postgres(&dsn, options).unwrap(), accounts, &count_rows);
    }
}
