//! The call `backup`: copies a snapshot of the SQLite store into a temporary file, and streams that file.
//!
//! Streaming from the snapshot directly would let a slow client keep a read transaction open, and the write-ahead log
//! grows for as long as one is open.

use std::fs::{self, File, OpenOptions};
use std::io::{self, Read};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{Mutex, OwnedMutexGuard};
use tokio::task::spawn_blocking;
use tokio::time::timeout;
use warren_admin::{Error, ErrorKind, Outcome, Progress, Reply};
use warren_store::SqliteReader;

use super::{Context, Sink};
use crate::clock;
use crate::inspect::store_error;
use crate::store::StoreUrl;

const CHUNK_BYTES: u64 = 256 << 10;
const PROGRESS_INTERVAL: Duration = Duration::from_millis(500);
/// The disk space that must remain free after the temporary file is written, so that the store can still commit.
const RESERVED_BYTES: u64 = 64 << 20;
const COPY_SUFFIX: &str = ".backup-tmp";

/// Runs one backup at a time, because each needs as much disk space as the store.
#[derive(Default)]
pub(super) struct Backups(Arc<Mutex<()>>);

/// A finished copy of the database. Its file is already unlinked, so the disk space is freed when this value is
/// dropped.
struct Snapshot {
    file: File,
    bytes: u64,
    _exclusive: OwnedMutexGuard<()>,
}

impl Backups {
    pub async fn run(&self, context: &Context, out: &Sink) -> Result<(), Error> {
        let StoreUrl::Sqlite { path, .. } = context.store() else {
            return Err(Error::new(
                ErrorKind::Unsupported,
                "this service stores its rooms in PostgreSQL: back it up with `pg_dump --format=custom --file=FILE \
                 DATABASE_URL` while the nodes keep running (see docs/backup.md)",
            ));
        };
        context.domain()?;
        let exclusive = self.0.clone().try_lock_owned().map_err(|_| {
            Error::new(ErrorKind::Unavailable, "another backup is in progress: try again when it has finished")
        })?;
        let database = path.clone();
        let mut copying = spawn_blocking(move || Snapshot::create(&database, exclusive));
        let mut snapshot = loop {
            if let Ok(result) = timeout(PROGRESS_INTERVAL, &mut copying).await {
                break result.map_err(|error| failure(path, &error.into()))??;
            }
            out.send(progress(file_size(&with_suffix(path, COPY_SUFFIX)), None)).await;
        };
        let (mut sent, total) = (0, snapshot.bytes);
        while sent < total {
            let reading = spawn_blocking(move || snapshot.read_chunk().map(|chunk| (snapshot, chunk)));
            let chunk;
            (snapshot, chunk) =
                reading.await.map_err(io::Error::from).flatten().map_err(|error| failure(path, &error))?;
            sent += chunk.len() as u64;
            out.send(Reply::Data(chunk)).await;
            out.send(progress(sent, Some(total))).await;
        }
        drop(snapshot);
        let message = format!("Backed up {total} bytes of {}.", path.display());
        out.send(Reply::Outcome(Outcome { message, ..Outcome::default() })).await;
        Ok(())
    }
}

/// Stores the time of a backup. This is a separate call, because only the client knows that the file is on its disk.
pub(super) async fn record(context: &Context) -> Result<(), Error> {
    context.domain()?;
    let url = context.store().clone();
    let stored = spawn_blocking(move || url.accounts()?.write(|tx| tx.record_backup(clock::wall()))).await;
    stored.map_err(|error| Error::new(ErrorKind::Internal, error.to_string()))?.map_err(store_error)
}

impl Snapshot {
    fn create(database: &Path, exclusive: OwnedMutexGuard<()>) -> Result<Self, Error> {
        let failed = |error| failure(database, &error);
        let disk = rustix::fs::statvfs(database).map_err(io::Error::from).map_err(failed)?;
        check_space(database, disk.f_bavail.saturating_mul(disk.f_frsize))?;
        let copy = with_suffix(database, COPY_SUFFIX);
        let file =
            OpenOptions::new().read(true).write(true).create_new(true).mode(0o600).open(&copy).map_err(failed)?;
        let copied = SqliteReader::open_read_only(database).and_then(|reader| reader.copy_to(&copy));
        let removed = fs::remove_file(&copy);
        copied.map_err(store_error)?;
        let bytes = removed.and_then(|()| file.metadata()).map_err(failed)?.len();
        Ok(Self { file, bytes, _exclusive: exclusive })
    }

    fn read_chunk(&mut self) -> io::Result<Vec<u8>> {
        let mut chunk = Vec::new();
        match (&self.file).take(CHUNK_BYTES).read_to_end(&mut chunk)? {
            0 => Err(io::ErrorKind::UnexpectedEof.into()),
            _ => Ok(chunk),
        }
    }
}

/// Refuses a backup whose temporary file could fill the disk, which would make commits fail.
fn check_space(database: &Path, free_bytes: u64) -> Result<(), Error> {
    let needed = file_size(database) + file_size(&with_suffix(database, "-wal")) + RESERVED_BYTES;
    if free_bytes >= needed {
        return Ok(());
    }
    let message = format!(
        "the backup needs {} MiB beside {} for a temporary copy, but only {} MiB are free: free up space, or enlarge the \
         volume",
        needed.div_ceil(1 << 20),
        database.display(),
        free_bytes >> 20
    );
    Err(Error::new(ErrorKind::Invalid, message))
}

/// Deletes the temporary file of a backup that a crash interrupted. This node must hold the store's lock.
pub(super) fn remove_leftover(store: &StoreUrl) {
    let StoreUrl::Sqlite { path, .. } = store else { return };
    let copy = with_suffix(path, COPY_SUFFIX);
    for file in [with_suffix(&copy, "-journal"), copy] {
        if let Err(error) = fs::remove_file(&file)
            && error.kind() != io::ErrorKind::NotFound
        {
            tracing::warn!(file = %file.display(), %error, "cannot delete the temporary file of an interrupted backup");
        }
    }
}

fn with_suffix(path: &Path, suffix: &str) -> PathBuf {
    let mut name = path.as_os_str().to_owned();
    name.push(suffix);
    name.into()
}

/// Returns the size, or 0 on an error. It must not open the file: closing any descriptor of a database file releases
/// the POSIX locks that SQLite holds on that file in this process.
fn file_size(path: &Path) -> u64 {
    fs::metadata(path).map_or(0, |metadata| metadata.len())
}

fn progress(done: u64, total: Option<u64>) -> Reply {
    Reply::Progress(Progress { done, total, unit: "bytes".to_owned() })
}

fn failure(database: &Path, error: &io::Error) -> Error {
    let copy = with_suffix(database, COPY_SUFFIX);
    let message = format!("cannot use the temporary file {} ({error}): check its directory and disk", copy.display());
    Error::new(ErrorKind::Internal, message)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn backup_needs_space_for_the_database_its_log_and_a_reserve() {
        let dir = tempfile::tempdir().unwrap();
        let database = dir.path().join("rooms.db");
        fs::write(&database, [0; 100]).unwrap();
        fs::write(dir.path().join("rooms.db-wal"), [0; 10]).unwrap();
        assert_eq!(check_space(&database, RESERVED_BYTES + 110), Ok(()));
        let error = check_space(&database, RESERVED_BYTES + 109).unwrap_err();
        assert!(error.message.starts_with("the backup needs 65 MiB"), "{error}");
    }
}
