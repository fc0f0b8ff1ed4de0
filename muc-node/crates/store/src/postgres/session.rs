//! One connection, driven by whoever calls: no pool, and no thread of its own.
//!
//! Every connection of a store belongs to one thread for its whole life (the writer's, a reader's, the heartbeat's), so a
//! pool would hand the same connection to the same caller for ever and cost a hop between threads for each answer.
//! What a pool is good for besides, a new connection in the place of a broken one, is three lines in
//! [`Connection::take`]. The client library is asynchronous; a runtime of one thread beside each connection runs
//! it inside the calls below, and only there.

use std::borrow::Cow;
use std::collections::HashMap;
use std::pin::Pin;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use tokio::runtime::{Builder, Handle, Runtime};
use tokio_postgres::error::Severity;
use tokio_postgres::types::ToSql;
use tokio_postgres::{AsyncMessage, Client, Row, Statement};

use super::PostgresOptions;
pub use super::connect::Target;
pub use super::error::PgError;
use super::error::described;
use crate::sql;

/// A parameter of a statement.
pub type Param<'a> = Box<dyn ToSql + Send + Sync + 'a>;

/// A statement with its parameters. Its text is its name in the cache, so it must not be made up of data.
pub struct Call<'a> {
    pub sql: Cow<'static, str>,
    pub params: Vec<Param<'a>>,
}

impl<'a> Call<'a> {
    pub fn new<const N: usize>(sql: &'static str, params: [Param<'a>; N]) -> Self {
        Self { sql: sql.into(), params: params.into() }
    }

    pub fn plain(sql: &'static str) -> Self {
        Self { sql: sql.into(), params: Vec::new() }
    }
}

impl<'a> From<sql::Statement<'a>> for Call<'a> {
    fn from(sql::Statement { sql, params }: sql::Statement<'a>) -> Self {
        Self {
            sql: sql.replace('?', "$").into(),
            params: params.into_iter().map(|value| Box::new(value) as _).collect(),
        }
    }
}

/// Runs a future on the runtime of its connection.
fn block_on<F>(runtime: &Runtime, work: F) -> F::Output
where
    F: Future<Output: Send> + Send,
{
    if Handle::try_current().is_err() {
        return runtime.block_on(work);
    }
    // The caller is inside another runtime, and a thread cannot enter two.
    std::thread::scope(|scope| {
        scope.spawn(|| runtime.block_on(work)).join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
    })
}

/// Like [`block_on`], but returns `None` after `limit`.
fn drive<F>(runtime: &Runtime, limit: Duration, work: F) -> Option<F::Output>
where
    F: Future<Output: Send> + Send,
{
    // The timer must be created inside the runtime.
    block_on(runtime, async { tokio::time::timeout(limit, work).await.ok() })
}

/// A connection that is there.
#[derive(Debug)]
pub struct Session {
    /// `None` only while it is dropped.
    runtime: Option<Runtime>,
    wire: Wire,
}

impl Session {
    fn open(target: &Target, writes: bool) -> Result<Self, PgError> {
        let runtime = Builder::new_current_thread().enable_all().build().map_err(|e| PgError::Lost(e.to_string()))?;
        match block_on(&runtime, target.connect(writes)) {
            Ok(wire) => Ok(Self { runtime: Some(runtime), wire }),
            Err(error) => {
                // Dropping the runtime would wait for a DNS lookup that has timed out.
                runtime.shutdown_background();
                Err(error)
            }
        }
    }

    fn drive<F>(&self, limit: Duration, work: F) -> Option<F::Output>
    where
        F: Future<Output: Send> + Send,
    {
        drive(self.runtime.as_ref()?, limit, work)
    }

    /// Runs what `work` makes of the wire, for `limit` at most.
    pub fn run<'w, T: Send, F>(
        &'w mut self,
        limit: Duration,
        work: impl FnOnce(&'w mut Wire) -> F,
    ) -> Result<T, PgError>
    where
        F: Future<Output = Result<T, PgError>> + Send + 'w,
    {
        let Self { runtime, wire } = self;
        // It may have been sent off to commit.
        let late = || PgError::Unknown(format!("PostgreSQL has not answered for {} s", limit.as_secs_f32()));
        runtime.as_ref().and_then(|runtime| drive(runtime, limit, work(wire))).ok_or_else(late)?
    }
}

impl Drop for Session {
    fn drop(&mut self) {
        // Not by waiting, which is forbidden inside another runtime. The socket is closed with it.
        if let Some(runtime) = self.runtime.take() {
            runtime.shutdown_background();
        }
    }
}

/// The way to the server: statements go over it, many at a time.
#[derive(Debug)]
pub struct Wire {
    client: Client,
    statements: HashMap<Cow<'static, str>, Statement>,
    warning: Arc<Mutex<Option<String>>>,
}

/// Reads and writes the socket, as long as there is a client. Warnings are kept: a commit that was not replicated as
/// it should have been is reported as a success *with a warning*.
async fn attend<S, T>(mut connection: tokio_postgres::Connection<S, T>, warning: Arc<Mutex<Option<String>>>)
where
    S: tokio::io::AsyncRead + tokio::io::AsyncWrite + Unpin,
    T: tokio::io::AsyncRead + tokio::io::AsyncWrite + Unpin,
{
    while let Some(Ok(message)) = std::future::poll_fn(|cx| connection.poll_message(cx)).await {
        if let AsyncMessage::Notice(notice) = message
            && matches!(notice.parsed_severity(), Some(Severity::Warning))
        {
            *warning.lock().unwrap_or_else(PoisonError::into_inner) = Some(described(&notice));
        }
    }
}

impl Wire {
    /// Takes over a new connection. Must be called inside the session's runtime.
    pub fn new<S, T>((client, connection): (Client, tokio_postgres::Connection<S, T>)) -> Self
    where
        S: tokio::io::AsyncRead + tokio::io::AsyncWrite + Unpin + Send + 'static,
        T: tokio::io::AsyncRead + tokio::io::AsyncWrite + Unpin + Send + 'static,
    {
        let warning = Arc::default();
        tokio::spawn(attend(connection, Arc::clone(&warning)));
        Self { client, statements: HashMap::new(), warning }
    }

    /// Applies the session settings that the store relies on.
    pub async fn configure(&mut self, options: PostgresOptions, writes: bool) -> Result<(), PgError> {
        let millis = |time: Duration| time.as_millis().clamp(1, 1 << 30);
        let (answer, idle) = (options.answer, options.idle);
        // The server must let go of what a client that is gone had locked: whoever takes over waits for it.
        let settings = format!(
            "SET default_transaction_isolation = 'read committed'; SET client_min_messages = warning; \
         SET statement_timeout = {answer}; SET idle_in_transaction_session_timeout = {idle}",
            answer = millis(answer),
            idle = millis(idle),
        );
        self.client.batch_execute(&settings).await?;
        // Not every server of this protocol knows these; without them, it notices by its own settings.
        for setting in [
            // Those above do not see a client whose host vanishes after a statement and before the Sync that ends it: no
            // statement runs, and the session is not idle yet. Only TCP tells. With a timeout of the user the number of
            // probes means nothing: the first timer of a keepalive that goes off after it ends the connection.
            format!("SET tcp_keepalives_idle = {}", idle.as_secs().max(1)),
            "SET tcp_keepalives_interval = 1".to_owned(),
            format!("SET tcp_user_timeout = {}", millis(idle * 2)),
            format!("SET client_connection_check_interval = {}", millis(idle)),
            // Everything here is found by a key and wanted in its order. Left to its guesses about a table that has just
            // been made, the server prepares to fetch a whole room's log and to sort it for a page of ten.
            "SET enable_bitmapscan = off".to_owned(),
            "SET enable_seqscan = off".to_owned(),
            // It would judge by the costs that those two pretend.
            "SET jit = off".to_owned(),
        ] {
            match self.client.batch_execute(&setting).await.map_err(PgError::from) {
                Ok(()) | Err(PgError::Rule(_) | PgError::Refused(_)) => {}
                Err(lost) => return Err(lost),
            }
        }
        if writes && self.synchronous_commit().await? == "off" {
            self.client.batch_execute("SET synchronous_commit = on").await?;
            if self.synchronous_commit().await? == "off" {
                let why = "PostgreSQL is at synchronous_commit=off and does not change to on";
                return Err(PgError::Refused(why.to_owned()));
            }
        }
        self.warned();
        Ok(())
    }

    /// Its `synchronous_commit`.
    pub async fn synchronous_commit(&mut self) -> Result<String, PgError> {
        let row = self.call(Call::plain("SHOW synchronous_commit")).await?;
        let row = row.first().ok_or_else(|| PgError::Corrupt("no synchronous_commit".to_owned()))?;
        Ok(row.try_get(0)?)
    }

    /// What the server warned of since the last time.
    pub fn warned(&mut self) -> Option<String> {
        self.warning.lock().unwrap_or_else(PoisonError::into_inner).take()
    }

    /// One statement.
    pub async fn call(&mut self, call: Call<'_>) -> Result<Vec<Row>, PgError> {
        let mut answers = self.calls(&[call]).await?;
        answers.pop().unwrap_or_else(|| Err(PgError::Corrupt("no answer".to_owned())))
    }

    /// Statements of a schema, without parameters, many in one text.
    pub async fn script(&mut self, sql: &str) -> Result<(), PgError> {
        Ok(self.client.batch_execute(sql).await?)
    }

    /// Many statements in one go: all are sent before the first answer is waited for. One answer for each, in order.
    /// An error outside of the answers: nothing was sent.
    pub async fn calls(&mut self, calls: &[Call<'_>]) -> Result<Vec<Result<Vec<Row>, PgError>>, PgError> {
        for call in calls {
            if !self.statements.contains_key(&call.sql) {
                let statement = self.client.prepare(&call.sql).await?;
                self.statements.insert(call.sql.clone(), statement);
            }
        }
        let mut sent = Vec::with_capacity(calls.len());
        for call in calls {
            let statement =
                self.statements.get(&call.sql).ok_or_else(|| PgError::Corrupt("no statement".to_owned()))?;
            let params: Vec<&(dyn ToSql + Sync)> = call.params.iter().map(|p| &**p as _).collect();
            let client = &self.client;
            // The library sends at the first poll.
            let mut query = Box::pin(async move { client.query(statement, &params).await });
            sent.push(match first_poll(query.as_mut()).await {
                Some(answer) => Sent::Answered(answer),
                None => Sent::Waiting(query),
            });
        }
        let mut answers = Vec::with_capacity(sent.len());
        for one in sent {
            let answer = match one {
                Sent::Answered(answer) => answer,
                Sent::Waiting(query) => query.await,
            };
            answers.push(answer.map_err(PgError::from));
        }
        Ok(answers)
    }
}

enum Sent<F> {
    Answered(Result<Vec<Row>, tokio_postgres::Error>),
    Waiting(F),
}

async fn first_poll<F: Future>(mut future: Pin<&mut F>) -> Option<F::Output> {
    std::future::poll_fn(|cx| match future.as_mut().poll(cx) {
        std::task::Poll::Ready(output) => std::task::Poll::Ready(Some(output)),
        std::task::Poll::Pending => std::task::Poll::Ready(None),
    })
    .await
}

/// A place for a session: there is one when it is needed.
#[derive(Debug)]
pub struct Connection {
    target: Target,
    writes: bool,
    session: Option<Session>,
}

impl Connection {
    /// Connects at its first use.
    pub fn new(target: Target, writes: bool) -> Self {
        Self { target, writes, session: None }
    }

    /// The next use makes a new session.
    pub fn forget(&mut self) {
        self.session = None;
    }

    /// Takes the session out, or makes one. It is put back by [`Connection::put_back`].
    pub fn take(&mut self) -> Result<Session, PgError> {
        if let Some(session) = self.session.take() {
            // Nobody has looked at the socket since the last call: has the server hung up?
            let looked = session.drive(self.target.options().answer, tokio::task::yield_now());
            if looked.is_some() && !session.wire.client.is_closed() {
                return Ok(session);
            }
        }
        Session::open(&self.target, self.writes)
    }

    /// Ends a use of the session: keeps it if it is of use.
    pub fn put_back<T>(&mut self, session: Session, result: Result<T, PgError>) -> Result<T, PgError> {
        if !matches!(&result, Err(error) if error.ends()) {
            self.session = Some(session);
        }
        result
    }

    /// The longest that a use may take. Statements end by themselves before that, unless nobody answers.
    pub fn limit(&self) -> Duration {
        self.target.options().answer + Duration::from_secs(1)
    }
}

/// Does something asynchronous on a connection and waits for it. (A function cannot take it: the future borrows the
/// wire and must be known to be `Send`.)
macro_rules! on {
    ($connection:expr, |$wire:ident| $work:expr) => {
        $connection.take().and_then(|mut session| {
            let limit = $connection.limit();
            let result = session.run(limit, |$wire| $work);
            $connection.put_back(session, result)
        })
    };
}
pub(super) use on;
