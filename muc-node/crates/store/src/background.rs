//! What the threads that maintain the store beside the group commit have in common.

use std::borrow::Cow;
use std::io;
use std::sync::mpsc::{self, Receiver, RecvTimeoutError, Sender};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use warren_model::RoomId;

use crate::StoreError;
use crate::accounts::Connection;
use crate::sql::read::{decode_all, decode_first};
use crate::sql::{Columns, Statement, Value};

const MIN_PAUSE: Duration = Duration::from_millis(2);
const ROOMS_PER_PAGE: usize = 1000;

/// A handle to such a thread.
pub(crate) struct Background {
    stop: Sender<()>,
    thread: JoinHandle<()>,
    is_remote: bool,
}

impl Background {
    /// `is_remote` is whether the thread uses a database server.
    pub fn spawn(name: &str, is_remote: bool, run: impl FnOnce(Pacer) + Send + 'static) -> io::Result<Self> {
        let (stop, stopped) = mpsc::channel();
        let thread = thread::Builder::new().name(name.to_owned()).spawn(move || run(Pacer(stopped)))?;
        Ok(Self { stop, thread, is_remote })
    }

    /// Stops the thread after its current transaction. Waits for that only on SQLite, which merges its write-ahead log
    /// when the last connection closes. An unreachable server would delay the shutdown for nothing.
    pub fn stop(self) {
        drop(self.stop);
        if !self.is_remote {
            // The panic hook has already reported a panic.
            let _ = self.thread.join();
        }
    }
}

/// Pauses the thread. Each method returns `false` if the thread has to stop.
pub(crate) struct Pacer(Receiver<()>);

impl Pacer {
    pub fn sleep(&self, time: Duration) -> bool {
        self.0.recv_timeout(time) == Err(RecvTimeoutError::Timeout)
    }

    /// Follows a transaction that has taken `work`, and leaves the database to the group commit for as long.
    pub fn rest(&self, work: Duration) -> bool {
        self.sleep(work.max(MIN_PAUSE))
    }
}

/// The queries and transactions by which a thread derives a table from the room logs.
pub(crate) trait Deriving: Connection {
    /// Runs a query in a separate read transaction.
    fn read_alone(&mut self, statement: Statement<'_>) -> Result<Vec<Columns>, StoreError> {
        self.begin_read()?;
        let result = self.run(statement);
        self.roll_back();
        result
    }

    /// Lists the rooms of `domain` whose row of `room` satisfies an SQL condition, without a long transaction.
    fn rooms_where(&mut self, domain: &str, condition: &str) -> Result<Vec<RoomId>, StoreError> {
        let sql = format!("SELECT id, domain = ?2 AND ({condition}) FROM room WHERE id > ?1 ORDER BY id LIMIT ?3");
        let mut rooms = Vec::new();
        let mut after = RoomId(0);
        loop {
            let page =
                self.read_alone(Statement::new(sql.clone(), [after.0.into(), domain.into(), ROOMS_PER_PAGE.into()]))?;
            let page: Vec<(RoomId, bool)> = decode_all(page, |c| Ok((c.get()?, c.get()?)))?;
            rooms.extend(page.iter().filter(|(_, matches)| *matches).map(|(room, _)| *room));
            let Some((last, _)) = page.get(ROOMS_PER_PAGE - 1) else { return Ok(rooms) };
            after = *last;
        }
    }

    /// Runs a query that yields at most one number, which may be null.
    fn number<const N: usize>(
        &mut self,
        sql: impl Into<Cow<'static, str>>,
        params: [Value<'_>; N],
    ) -> Result<Option<u64>, StoreError> {
        Ok(decode_first(self.run(Statement::new(sql, params))?, Columns::get::<Option<u64>>)?.flatten())
    }

    /// Commits the transaction that has had this result, or rolls it back. The work is repeated if a crash loses the
    /// commit, so it need not be durable.
    fn finish<T>(&mut self, result: Result<T, StoreError>) -> Result<T, StoreError> {
        result.and_then(|value| self.commit(false).map(|()| value)).inspect_err(|_| self.roll_back())
    }
}

impl<C: Connection + ?Sized> Deriving for C {}
