//! The store's threads, as the loop sees them: it hands works and reads over, and answers come through one channel.

mod logged;

use std::collections::VecDeque;
use std::ffi::OsStr;
use std::fmt;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path as FilePath, PathBuf};
use std::str::FromStr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use anyhow::{Context, anyhow, bail};
use clap::builder::{TypedValueParser, ValueParserFactory};
use clap::error::ErrorKind;
use clap::{Arg, Command};
use tokio::sync::mpsc::{self, UnboundedReceiver, UnboundedSender};
use warren_model::{Batch, Completion, Epoch, Lane, Path, Query, Shard};
use warren_room::{ReadId, stored_config};
use warren_store::{
    Backend, Incarnation, Limits, Options, Ownership, Postgres, PostgresOptions, PostgresReader, Purger, Reader,
    Readers, Refused, RoomSummary, Sqlite, SqliteReader, StoreError, Submitter, Trimmer, Work, Writer,
};

use self::logged::Logged;
use crate::clock;
use crate::retention::{DeletionLog, DeletionTotals};

use warren_node::{Input, Stored};
use warren_shard::Epochs;

/// Connections that read; one slow read delays no other.
const READERS: usize = 2;
/// Between two looks for what is too old or too much in the logs.
const TRIM: Duration = Duration::from_secs(15);
/// Time between two checks for destroyed rooms that still have rows.
const PURGE_INTERVAL: Duration = Duration::from_secs(5);

/// Where a store is.
#[derive(Clone, PartialEq, Eq)]
pub enum StoreUrl {
    /// `sqlite:FILE`, or `sqlite:FILE?max_page_count=N` to bound the file to N pages of 4 KiB.
    Sqlite {
        /// The file.
        path: PathBuf,
        /// Pages of 4 KiB at most.
        max_pages: Option<u32>,
    },
    /// `postgres://…`: a connection string as libpq has it.
    Postgres(String),
}

impl fmt::Debug for StoreUrl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

/// Without what is secret.
impl fmt::Display for StoreUrl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Sqlite { path, .. } => path.display().fmt(f),
            Self::Postgres(_) => f.write_str("in PostgreSQL"),
        }
    }
}

/// The command line's own errors repeat the value, and this one may hold a password.
impl ValueParserFactory for StoreUrl {
    type Parser = WithoutTheValue;

    fn value_parser() -> Self::Parser {
        WithoutTheValue
    }
}

#[derive(Clone)]
pub struct WithoutTheValue;

impl TypedValueParser for WithoutTheValue {
    type Value = StoreUrl;

    fn parse_ref(&self, command: &Command, _: Option<&Arg>, value: &OsStr) -> Result<StoreUrl, clap::Error> {
        let url = value.to_str().ok_or_else(|| "it is not UTF-8".to_owned()).and_then(str::parse);
        url.map_err(|why| {
            command.clone().error(ErrorKind::ValueValidation, format!("--store (or WARREN_STORE): {why}"))
        })
    }
}

impl FromStr for StoreUrl {
    type Err = String;

    fn from_str(url: &str) -> Result<Self, String> {
        let Some(rest) = url.strip_prefix("sqlite:") else {
            // The keyword form begins with `name=`. The store checks the name.
            let is_name = |name: &str| name.trim().bytes().all(|b| b.is_ascii_lowercase() || b == b'_');
            let keywords = url.split_once('=').is_some_and(|(name, _)| is_name(name));
            if keywords || url.starts_with("postgres://") || url.starts_with("postgresql://") {
                return Ok(Self::Postgres(url.to_owned()));
            }
            return Err("it must begin with sqlite: as in sqlite:rooms.db, or with postgres:// as in \
                        postgres://warren@db.example.org/warren"
                .to_owned());
        };
        let (path, query) = rest.split_once('?').unwrap_or((rest, ""));
        if path.is_empty() {
            return Err("the name of the file is missing: write sqlite:rooms.db".to_owned());
        }
        let max_pages = match query.split_once('=') {
            None if query.is_empty() => None,
            Some(("max_page_count", pages)) => {
                Some(pages.parse().map_err(|_| format!("max_page_count is a number of pages, not {pages:?}"))?)
            }
            _ => return Err(format!("{query:?} is no option of a store: there is max_page_count=N")),
        };
        Ok(Self::Sqlite { path: path.into(), max_pages })
    }
}

impl StoreUrl {
    /// An error if there is no such file.
    ///
    /// # Errors
    /// One sentence.
    pub fn must_exist(&self) -> anyhow::Result<()> {
        match self {
            Self::Sqlite { path, .. } if !path.is_file() => {
                bail!("there is no store {}: name the file that the node has in --store", path.display())
            }
            _ => Ok(()),
        }
    }

    /// The store, only to be read: a node may be running on it.
    ///
    /// # Errors
    /// One sentence.
    pub fn reader(&self) -> anyhow::Result<Box<dyn Reader>> {
        self.must_exist()?;
        self.reader_if_any()?
            .context("there is no store in this database yet: name the one that the node has in --store")
    }

    /// The same; `None`: there is none yet.
    ///
    /// # Errors
    /// One sentence.
    pub fn reader_if_any(&self) -> anyhow::Result<Option<Box<dyn Reader>>> {
        Ok(match self {
            Self::Sqlite { path, .. } if !path.exists() => None,
            Self::Sqlite { path, .. } => Some(Box::new(SqliteReader::beside(path)?)),
            Self::Postgres(dsn) => {
                let reader = PostgresReader::beside(dsn, PostgresOptions::default())?;
                reader.map(|reader| Box::new(reader) as Box<dyn Reader>)
            }
        })
    }
}

/// A store that is ours.
pub struct Opened {
    /// For [`Store::start`].
    pub backend: Box<dyn Backend>,
    /// The lane that we write.
    pub lane: Lane,
    /// Ownership of the rooms.
    pub epochs: Epochs,
    /// What it holds.
    pub stored: Stored,
}

/// Opens a file and takes it over from whoever had it before, and reads what a node begins with. Blocks.
///
/// # Errors
/// One sentence; then nothing in the store has changed, except that a new file may have been made.
pub fn open(path: &FilePath, max_pages: Option<u32>, me: Incarnation) -> anyhow::Result<Opened> {
    let options = Options { max_pages, ..Options::default() };
    let at_start = |what: &str, e: StoreError| match e {
        // Its own words speak of trying again, which a start does not.
        StoreError::Failed(why) => {
            anyhow!("the store {} cannot be {what} ({why}): make room on its disk or repair it", path.display())
        }
        e => e.into(),
    };
    let mut store = Sqlite::open(path, options).map_err(|e| at_start("opened", e))?;
    warn_of_readers(path);
    let Ownership { epoch, lane, .. } = store.take_over(me, clock::wall()).map_err(|e| at_start("taken over", e))?;
    let stored = Stored::read(&mut store).map_err(|e| at_start("read", e))?;
    Ok(Opened { backend: Box::new(store), lane, epochs: Epochs::all(epoch), stored })
}

/// Says so if everybody on this machine may read the files. A group may: it was given them on purpose, as volumes of
/// Kubernetes are.
fn warn_of_readers(store: &FilePath) {
    let files = ["", "-wal", "-shm", ".lock"].map(|end| format!("{}{end}", store.display()));
    let open = |file: &&String| std::fs::metadata(file).is_ok_and(|found| found.permissions().mode() & 0o007 != 0);
    let open: Vec<&str> = files.iter().filter(open).map(String::as_str).collect();
    if !open.is_empty() {
        let files = open.join(" ");
        tracing::warn!(
            "every user of this machine can open the store, which holds the component's secret: chmod 600 {files}"
        );
    }
}

/// Reads what one of several nodes begins with. Blocks.
///
/// # Errors
/// One sentence.
pub fn begin(mut store: Postgres, lane: Lane) -> anyhow::Result<Opened> {
    let stored = Stored::objects_only(&mut store)?;
    Ok(Opened { backend: Box::new(store), lane, epochs: Epochs::none(), stored })
}

/// The threads of a store.
pub struct Store {
    lane: Lane,
    trimmer: Trimmer,
    purger: Purger,
    deletions: Arc<DeletionTotals>,
    /// The shards whose logs are trimmed.
    owned: Arc<Mutex<Epochs>>,
    writer: Writer,
    submitter: Submitter,
    readers: Readers,
    /// What the threads have to say to the node.
    answers: UnboundedSender<Input>,
    /// Works that wait for the end of the turn, in order, so that one commit takes them all.
    held: VecDeque<Work>,
    /// The writer had no room for them. While that is so, the link is not read.
    full: bool,
    /// The lane is closed, and the answer that says so was sent: the writer has ended as it should.
    fenced: Arc<AtomicBool>,
}

/// The writer's thread has ended without being asked to.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "the thread that writes to the store has died; what was acknowledged is safe, and a restart goes on from there"
)]
pub struct Died;

impl Store {
    /// Starts the threads, for the rooms of `domain`.
    ///
    /// # Errors
    /// When the system gives no thread, or the store no connection.
    pub fn start(
        store: Box<dyn Backend>,
        lane: Lane,
        domain: &str,
    ) -> anyhow::Result<(Self, UnboundedReceiver<Input>)> {
        let (answers, inbox) = mpsc::unbounded_channel();
        let store = Box::new(Logged::new(store));
        let readers = (0..READERS).map(|_| store.reader()).collect::<Result<Vec<Box<dyn Reader>>, _>>()?;
        let (reader, purge_reader) = (store.reader()?, store.reader()?);
        let readers = Readers::start(readers).context("no threads to read the store with")?;
        let written = answers.clone();
        // Nobody listens any more only when the node has ended.
        let fenced = Arc::new(AtomicBool::new(false));
        let told = fenced.clone();
        let on = Box::new(move |completions: Vec<Completion>| {
            let last = completions.contains(&Completion::Fenced);
            drop(written.send(Input::Store(completions)));
            told.fetch_or(last, Ordering::Release);
        });
        // The writer asks for the lane and its last batch, which is new.
        let ownership = Ownership { epoch: Epoch(0), lane, batch: Batch(0) };
        let writer =
            Writer::start(store, ownership, Limits::default(), on).context("no thread to write to the store with")?;
        let submitter = writer.submitter();
        let owned = Arc::new(Mutex::new(Epochs::none()));
        let ours = owned.clone();
        let rule = move |room: &RoomSummary| {
            let shard = Shard::of(&room.jid);
            let epoch = ours.lock().unwrap_or_else(PoisonError::into_inner).of(shard)?;
            // Nobody may have been in the room since its declaration has changed.
            let keep = room.declared.or_else(|| Some(stored_config(&room.config)?.retention))?;
            Some((shard, epoch, keep))
        };
        let deletions = Arc::new(DeletionTotals::default());
        let observer = Box::new(DeletionLog::new(deletions.clone()));
        let trimmer =
            Trimmer::start(reader, submitter.clone(), domain.to_owned(), (TRIM, clock::wall), Box::new(rule), observer)
                .context("no thread to trim the store with")?;
        let epochs = owned.clone();
        // Any shard would do to elect one node.
        let owns_first_shard = move || epochs.lock().unwrap_or_else(PoisonError::into_inner).of(Shard(0)).is_some();
        let purger = Purger::start(purge_reader, submitter.clone(), PURGE_INTERVAL, owns_first_shard)
            .context("cannot start the thread that purges destroyed rooms")?;
        let held = VecDeque::new();
        Ok((
            Self {
                lane,
                trimmer,
                purger,
                deletions,
                owned,
                writer,
                submitter,
                readers,
                answers,
                held,
                full: false,
                fenced,
            },
            inbox,
        ))
    }

    /// These shards are ours: nobody else trims their logs.
    pub fn owns(&self, epochs: &Epochs) {
        let mut owned = self.owned.lock().unwrap_or_else(PoisonError::into_inner);
        if *owned != *epochs {
            owned.clone_from(epochs);
        }
    }

    /// Writes this with the next [`Self::hand_over`], after all that was given before.
    pub fn write(&mut self, work: Work) {
        self.held.push_back(work);
    }

    /// Hands over what was given. At the end of a turn: a writer that got works one by one would begin to commit with
    /// the first, and a group of three costs as much as one of a hundred.
    ///
    /// # Errors
    /// When the writer has died. Not when it has ended because the lane is closed: that is among the answers, and is the
    /// reason that people are to read.
    pub fn hand_over(&mut self) -> Result<(), Died> {
        let given = self.submitter.submit_all(&mut self.held);
        self.full = given == Err(Refused::Full);
        let died = given == Err(Refused::Stopped) && !self.fenced.load(Ordering::Acquire);
        if died { Err(Died) } else { Ok(()) }
    }

    /// Asks the store.
    pub fn read(&self, read: ReadId, query: Query) {
        let answers = self.answers.clone();
        let ask = move |reader: &mut dyn Reader| {
            let answer = reader.read(&query).map_err(|error| error.to_string());
            // Nobody listens any more only when the node has ended.
            drop(answers.send(Input::Read(read, answer)));
        };
        // The readers stop only after us.
        drop(self.readers.read(Box::new(ask)));
    }

    /// Deletes the batches that no one of these paths waits for any more.
    ///
    /// # Errors
    /// When the writer has died.
    pub fn trim(&mut self, awaited: Vec<Path>) -> Result<(), Died> {
        // Behind the watermarks that were given before.
        self.hand_over()?;
        let lane = self.lane;
        // The backend logs a failure, and the next checkpoint retries.
        let task = move |backend: &mut dyn Backend| drop(backend.trim_batches(lane, &awaited));
        drop(self.submitter.run(Box::new(task)));
        Ok(())
    }

    /// What retention has deleted since the start.
    pub(crate) fn deletions(&self) -> &DeletionTotals {
        &self.deletions
    }

    /// Bytes of works that are not durable yet.
    pub fn backlog(&self) -> usize {
        self.submitter.backlog() + self.held.iter().map(Work::weight).sum::<usize>()
    }

    /// Whether the writer is so far behind that nothing more should be taken in.
    pub fn is_full(&self) -> bool {
        self.full
    }

    /// Writes what was handed over, answers it and ends the threads. Blocks.
    pub fn stop(self) {
        self.trimmer.stop();
        self.purger.stop();
        drop(self.writer.stop());
        self.readers.stop();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use warren_model::UnixMs;
    use warren_store::Memory;

    #[test]
    fn a_writer_that_ends_since_the_lane_is_closed_has_not_died() {
        let mut memory = Memory::new();
        let lane = memory.take_over(Incarnation(1), UnixMs(0)).unwrap().lane;
        let (mut store, mut answers) = Store::start(Box::new(memory.clone()), lane, "rooms.example").unwrap();
        memory.take_over(Incarnation(2), UnixMs(0)).unwrap();
        let path = Path { local: "rooms.example".into(), remote: "example".into() };
        let mark = Work::Watermark { lane, path, batch: Batch(0) };
        store.write(mark.clone());
        store.hand_over().unwrap();
        let answer = answers.blocking_recv();
        assert!(matches!(&answer, Some(Input::Store(all)) if all.contains(&Completion::Fenced)), "{answer:?}");
        // As a turn does that was under way meanwhile. Until the writer is at its end it takes works.
        while store.submitter.run(Box::new(|_| ())).is_ok() {
            std::thread::yield_now();
        }
        store.write(mark);
        assert_eq!(store.hand_over(), Ok(()));
    }

    #[test]
    fn urls_say_what_is_wrong_with_them() {
        let url = |text: &str| text.parse::<StoreUrl>();
        assert_eq!(url("sqlite:a/b.db"), Ok(StoreUrl::Sqlite { path: "a/b.db".into(), max_pages: None }));
        assert_eq!(url("sqlite:b?max_page_count=9"), Ok(StoreUrl::Sqlite { path: "b".into(), max_pages: Some(9) }));
        let dsn = "postgres://warren:carrot@db/warren";
        assert_eq!(url(dsn), Ok(StoreUrl::Postgres(dsn.to_owned())));
        for keywords in ["service=chat", "host = db", "hostaddr=::1", "password=a://b host=db"] {
            assert_eq!(url(keywords), Ok(StoreUrl::Postgres(keywords.to_owned())));
        }
        assert!(!format!("{:?}", url(dsn)).contains("carrot"), "a password must not get into a log");
        for (wrong, says) in [
            ("rooms.db", "begin with sqlite:"),
            ("mysql://x", "postgres://"),
            ("sqlite:", "missing"),
            ("sqlite:b?max_page_count=x", "a number of pages"),
            ("sqlite:b?mode=ro", "no option"),
        ] {
            let error = url(wrong).unwrap_err();
            assert!(error.contains(says), "{wrong}: {error}");
        }
    }
}
