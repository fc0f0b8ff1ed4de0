//! Blocking PostgreSQL connections that run on the calling thread.
//!
//! The threads on which messages and leases depend each keep their session: the writer, the rooms' readers and the
//! membership threads. All others borrow one from a [`Pool`] for each transaction. [`Connection::take`]
//! replaces a broken connection. The client library is asynchronous, so each connection has a current-thread Tokio
//! runtime, which only runs during the calls in this module.

use std::borrow::Cow;
use std::collections::HashMap;
use std::pin::Pin;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use tokio::runtime::{Builder, Handle, Runtime};
use tokio_postgres::error::Severity;
use tokio_postgres::types::ToSql;
use tokio_postgres::{AsyncMessage, Client, Row, SimpleQueryMessage, Statement};

use super::PostgresOptions;
pub use super::connect::Target;
pub use super::error::PgError;
use super::error::describe;
use super::pool::{Permit, Pool, Workload};
use crate::sql;

/// Keeps the data of files from stalling all commits, unless the administrator has chosen other values.
///
/// Without `backend_flush_after`, that data accumulates in the page cache until a checkpoint syncs it at once. With
/// `wal_init_zero`, the commit that starts a new WAL segment writes 16 MiB while it holds the WAL lock. Neither setting
/// affects durability.
const BULK_WRITE_SETTINGS: &str = "SELECT set_config(name, wanted, false) FROM pg_settings \
    JOIN (VALUES ('backend_flush_after', '256kB'), ('wal_init_zero', 'off')) AS settings (name, wanted) USING (name) \
    WHERE source = 'default' AND (context = 'user' OR current_setting('is_superuser') = 'on')";

/// A parameter of a statement.
pub type Param<'a> = Box<dyn ToSql + Send + Sync + 'a>;

/// A statement with its parameters. Prepared statements are cached by their text, so the text must not contain data.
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
fn block_on_timeout<F>(runtime: &Runtime, limit: Duration, work: F) -> Option<F::Output>
where
    F: Future<Output: Send> + Send,
{
    // The timer must be created inside the runtime.
    block_on(runtime, async { tokio::time::timeout(limit, work).await.ok() })
}

/// An established connection and the runtime that drives it.
#[derive(Debug)]
pub struct Session {
    /// `None` only during `drop`.
    runtime: Option<Runtime>,
    wire: Wire,
    /// Set while the session is borrowed from a pool.
    permit: Option<Permit>,
}

impl Session {
    fn open(target: &Target, writable: bool) -> Result<Self, PgError> {
        let runtime = Builder::new_current_thread().enable_all().build().map_err(|e| PgError::Lost(e.to_string()))?;
        match block_on(&runtime, target.connect(writable)) {
            Ok(wire) => Ok(Self { runtime: Some(runtime), wire, permit: None }),
            Err(error) => {
                // Dropping the runtime would wait for a DNS lookup that has timed out.
                runtime.shutdown_background();
                Err(error)
            }
        }
    }

    fn block_on_timeout<F>(&self, limit: Duration, work: F) -> Option<F::Output>
    where
        F: Future<Output: Send> + Send,
    {
        block_on_timeout(self.runtime.as_ref()?, limit, work)
    }

    /// Runs the future that `work` returns, and fails after `limit`.
    pub fn run<'w, T: Send, F>(
        &'w mut self,
        limit: Duration,
        work: impl FnOnce(&'w mut Wire) -> F,
    ) -> Result<T, PgError>
    where
        F: Future<Output = Result<T, PgError>> + Send + 'w,
    {
        let Self { runtime, wire, .. } = self;
        // A `COMMIT` may already have been sent, so a timeout leaves the outcome unknown.
        let timed_out = || PgError::Unknown(format!("PostgreSQL did not respond within {} s", limit.as_secs_f32()));
        runtime.as_ref().and_then(|runtime| block_on_timeout(runtime, limit, work(wire))).ok_or_else(timed_out)?
    }
}

impl Drop for Session {
    fn drop(&mut self) {
        // A blocking shutdown would panic inside another runtime. Shutting down also closes the socket.
        if let Some(runtime) = self.runtime.take() {
            runtime.shutdown_background();
        }
    }
}

/// An asynchronous client that caches prepared statements and pipelines their execution.
#[derive(Debug)]
pub struct Wire {
    client: Client,
    statements: HashMap<Cow<'static, str>, Statement>,
    warning: Arc<Mutex<Option<String>>>,
}

/// Drives the socket until the client is dropped. Records warnings, because PostgreSQL reports a commit that was not
/// synchronously replicated as a success *with a warning*.
async fn drive_connection<S, T>(mut connection: tokio_postgres::Connection<S, T>, warning: Arc<Mutex<Option<String>>>)
where
    S: tokio::io::AsyncRead + tokio::io::AsyncWrite + Unpin,
    T: tokio::io::AsyncRead + tokio::io::AsyncWrite + Unpin,
{
    while let Some(Ok(message)) = std::future::poll_fn(|cx| connection.poll_message(cx)).await {
        if let AsyncMessage::Notice(notice) = message
            && matches!(notice.parsed_severity(), Some(Severity::Warning))
        {
            *warning.lock().unwrap_or_else(PoisonError::into_inner) = Some(describe(&notice));
        }
    }
}

impl Wire {
    /// Wraps a newly established connection and spawns the task that drives its socket. Must be called inside the
    /// session's runtime.
    pub fn new<S, T>((client, connection): (Client, tokio_postgres::Connection<S, T>)) -> Self
    where
        S: tokio::io::AsyncRead + tokio::io::AsyncWrite + Unpin + Send + 'static,
        T: tokio::io::AsyncRead + tokio::io::AsyncWrite + Unpin + Send + 'static,
    {
        let warning = Arc::default();
        tokio::spawn(drive_connection(connection, Arc::clone(&warning)));
        Self { client, statements: HashMap::new(), warning }
    }

    /// The library's `target_session_attrs` would make this check part of the login. A pooler that queues it would then
    /// look like an unreachable host.
    async fn ensure_primary(&self) -> Result<(), PgError> {
        for message in self.client.simple_query("SHOW transaction_read_only").await? {
            if let SimpleQueryMessage::Row(row) = message
                && row.try_get(0)? == Some("on")
            {
                return Err(PgError::Lost("the database does not allow writes: connect to the primary".to_owned()));
            }
        }
        Ok(())
    }

    /// Refuses a standby, and applies the session settings that the store relies on.
    pub async fn configure(&mut self, options: PostgresOptions, writable: bool) -> Result<(), PgError> {
        self.ensure_primary().await?;
        let millis = |time: Duration| time.as_millis().clamp(1, 1 << 30);
        let (answer, idle) = (options.statement_timeout, options.idle_timeout);
        // These timeouts make the server release the locks of a node that has vanished. The node that takes over its
        // rooms has to wait for those locks.
        let settings = format!(
            "SET default_transaction_isolation = 'read committed'; SET client_min_messages = warning; \
         SET statement_timeout = {answer}; SET idle_in_transaction_session_timeout = {idle}",
            answer = millis(answer),
            idle = millis(idle),
        );
        self.client.batch_execute(&settings).await?;
        // Not every PostgreSQL-compatible server supports these settings. If one is refused, the server's own
        // configuration applies.
        for setting in [
            // A client's host can vanish after sending a statement but before sending the protocol's Sync message. No
            // statement is running then, and the session is not idle yet, so neither timeout above applies. Only TCP
            // keepalives detect this case. `tcp_keepalives_count` need not be set, because the connection is closed at
            // the first keepalive after `tcp_user_timeout` has passed.
            format!("SET tcp_keepalives_idle = {}", idle.as_secs().max(1)),
            "SET tcp_keepalives_interval = 1".to_owned(),
            format!("SET tcp_user_timeout = {}", millis(idle * 2)),
            format!("SET client_connection_check_interval = {}", millis(idle)),
            // Every query looks up rows by key and returns them in key order. Without statistics for a new table, the
            // planner would fetch and sort a room's whole log for a page of ten rows.
            "SET enable_bitmapscan = off".to_owned(),
            "SET enable_seqscan = off".to_owned(),
            // Disabling bitmap and sequential scans inflates the planner's cost estimates, which would trigger JIT
            // compilation.
            "SET jit = off".to_owned(),
            BULK_WRITE_SETTINGS.to_owned(),
        ] {
            match self.client.batch_execute(&setting).await.map_err(PgError::from) {
                Ok(()) | Err(PgError::Constraint(_) | PgError::Refused(_)) => {}
                Err(lost) => return Err(lost),
            }
        }
        if writable && self.synchronous_commit().await? == "off" {
            self.client.batch_execute("SET synchronous_commit = on").await?;
            if self.synchronous_commit().await? == "off" {
                let why = "cannot change PostgreSQL's synchronous_commit from off to on";
                return Err(PgError::Refused(why.to_owned()));
            }
        }
        self.take_warning();
        Ok(())
    }

    /// Returns the session's `synchronous_commit` setting.
    pub async fn synchronous_commit(&mut self) -> Result<String, PgError> {
        let row = self.call(Call::plain("SHOW synchronous_commit")).await?;
        let row = row.first().ok_or_else(|| PgError::Corrupt("no synchronous_commit".to_owned()))?;
        Ok(row.try_get(0)?)
    }

    /// The underlying client, for `COPY`.
    pub fn client(&self) -> &Client {
        &self.client
    }

    /// Returns and clears the server's last warning.
    pub fn take_warning(&mut self) -> Option<String> {
        self.warning.lock().unwrap_or_else(PoisonError::into_inner).take()
    }

    /// Executes one statement.
    pub async fn call(&mut self, call: Call<'_>) -> Result<Vec<Row>, PgError> {
        let mut results = self.pipeline(&[call]).await?;
        results.pop().unwrap_or_else(|| Err(PgError::Corrupt("a statement returned no result".to_owned())))
    }

    /// Executes a script of several statements without parameters, such as a migration.
    pub async fn script(&mut self, sql: &str) -> Result<(), PgError> {
        Ok(self.client.batch_execute(sql).await?)
    }

    /// Pipelines the statements: sends all of them before awaiting the first response. Returns one result per
    /// statement, in order. If the call as a whole returns `Err`, no statement was executed.
    pub async fn pipeline(&mut self, calls: &[Call<'_>]) -> Result<Vec<Result<Vec<Row>, PgError>>, PgError> {
        for call in calls {
            if !self.statements.contains_key(&call.sql) {
                let statement = self.client.prepare(&call.sql).await?;
                self.statements.insert(call.sql.clone(), statement);
            }
        }
        let mut sent = Vec::with_capacity(calls.len());
        for call in calls {
            let statement = self
                .statements
                .get(&call.sql)
                .ok_or_else(|| PgError::Corrupt("the statement is not prepared".to_owned()))?;
            let params: Vec<&(dyn ToSql + Sync)> = call.params.iter().map(|p| &**p as _).collect();
            let client = &self.client;
            // The library sends the query when its future is first polled.
            let mut query = Box::pin(async move { client.query(statement, &params).await });
            sent.push(match first_poll(query.as_mut()).await {
                Some(result) => Sent::Ready(result),
                None => Sent::Waiting(query),
            });
        }
        let mut results = Vec::with_capacity(sent.len());
        for pending in sent {
            let result = match pending {
                Sent::Ready(result) => result,
                Sent::Waiting(query) => query.await,
            };
            results.push(result.map_err(PgError::from));
        }
        Ok(results)
    }
}

enum Sent<F> {
    Ready(Result<Vec<Row>, tokio_postgres::Error>),
    Waiting(F),
}

async fn first_poll<F: Future>(mut future: Pin<&mut F>) -> Option<F::Output> {
    std::future::poll_fn(|cx| match future.as_mut().poll(cx) {
        std::task::Poll::Ready(output) => std::task::Poll::Ready(Some(output)),
        std::task::Poll::Pending => std::task::Poll::Ready(None),
    })
    .await
}

/// A connection that is opened on demand and replaced after a failure.
#[derive(Debug)]
pub struct Connection {
    target: Target,
    writable: bool,
    session: Option<Session>,
    pool: Option<Arc<Pool>>,
}

impl Connection {
    /// Creates a connection that is opened on first use.
    pub fn new(target: Target, writable: bool) -> Self {
        Self { target, writable, session: None, pool: None }
    }

    /// Creates a connection that holds a session only between [`Self::take`] and [`Self::put_back`].
    pub fn pooled(target: Target, workload: Workload) -> Self {
        Self { pool: Some(Pool::shared(&target, workload)), target, writable: true, session: None }
    }

    pub fn target(&self) -> &Target {
        &self.target
    }

    /// Drops the session, so that the next use reconnects.
    pub fn disconnect(&mut self) {
        self.session = None;
    }

    /// Takes the current session or opens a new one. Return it with [`Connection::put_back`].
    pub fn take(&mut self) -> Result<Session, PgError> {
        let Some(pool) = &self.pool else {
            let idle = self.session.take();
            return self.reuse_or_open(idle);
        };
        let (permit, idle) = pool.acquire(self.timeout())?;
        let mut session = self.reuse_or_open(idle).inspect_err(|error| {
            if let PgError::Unavailable(why) = error {
                pool.fail_waiting(why);
            }
        })?;
        session.permit = Some(permit);
        Ok(session)
    }

    fn reuse_or_open(&self, idle: Option<Session>) -> Result<Session, PgError> {
        if let Some(session) = idle {
            // The socket has not been polled since the last call. Yield once to notice if the server has closed it.
            let polled = session.block_on_timeout(self.target.options().statement_timeout, tokio::task::yield_now());
            if polled.is_some() && !session.wire.client.is_closed() {
                return Ok(session);
            }
        }
        Session::open(&self.target, self.writable)
    }

    /// Stores `session` for reuse, unless `result` is an error that requires reconnecting. Returns `result` unchanged.
    pub fn put_back<T>(&mut self, mut session: Session, result: Result<T, PgError>) -> Result<T, PgError> {
        if !matches!(&result, Err(error) if error.requires_reconnect()) {
            match session.permit.take() {
                Some(permit) => permit.return_session(session),
                None => self.session = Some(session),
            }
        }
        result
    }

    /// Returns the client-side timeout. It exceeds the statement timeout, so it normally expires only if the server is
    /// unresponsive.
    pub fn timeout(&self) -> Duration {
        self.target.options().statement_timeout + Duration::from_secs(1)
    }
}

/// Runs an asynchronous operation on a connection and blocks until it ends. This cannot be a function, because the
/// future borrows the [`Wire`] and must be provably `Send`.
macro_rules! with_wire {
    ($connection:expr, |$wire:ident| $work:expr) => {
        $connection.take().and_then(|mut session| {
            let limit = $connection.timeout();
            let result = session.run(limit, |$wire| $work);
            $connection.put_back(session, result)
        })
    };
}
pub(super) use with_wire;
