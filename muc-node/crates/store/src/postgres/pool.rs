//! Shares a few sessions among the threads of a process that use the database only now and then.
//!
//! A thread borrows a session for one transaction, and runs it itself. Threads are served in the order of their arrival,
//! so a busy one cannot starve the others.

use std::collections::VecDeque;
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError, Weak};
use std::time::Duration;

use super::session::{PgError, Session, Target};

/// The sessions that a node never shares: one each for commits, heartbeats and shard ownership, and two for the rooms'
/// queries.
const DEDICATED_SESSIONS: usize = 5;

/// The maximum number of connections that one node has to PostgreSQL.
pub const MAX_NODE_CONNECTIONS: usize =
    DEDICATED_SESSIONS + Workload::Users.max_sessions() + Workload::Background.max_sessions();

static POOLS: Mutex<Vec<Weak<Pool>>> = Mutex::new(Vec::new());

/// Each workload has its own pool, so that an export or the indexer cannot delay a login.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Workload {
    /// Accounts, files and the keys of paired sites.
    Users,
    /// Retention, the search index and administration.
    Background,
}

impl Workload {
    const fn max_sessions(self) -> usize {
        match self {
            Self::Users => 3,
            Self::Background => 2,
        }
    }
}

#[derive(Debug)]
pub struct Pool {
    target: Target,
    workload: Workload,
    state: Mutex<State>,
    changed: Condvar,
}

#[derive(Debug, Default)]
struct State {
    idle: Vec<Session>,
    permits_in_use: usize,
    /// The tickets of the waiting threads, oldest first.
    waiting: VecDeque<u64>,
    last_ticket: u64,
    /// Why `waiting` was last cleared.
    connect_error: String,
}

impl Pool {
    /// Returns the process's pool for this database and workload. Its sessions close when its last user is dropped.
    pub fn shared(target: &Target, workload: Workload) -> Arc<Self> {
        let mut pools = POOLS.lock().unwrap_or_else(PoisonError::into_inner);
        pools.retain(|pool| pool.strong_count() > 0);
        let matches = |pool: &Arc<Self>| pool.workload == workload && pool.target.is_interchangeable_with(target);
        if let Some(pool) = pools.iter().filter_map(Weak::upgrade).find(matches) {
            return pool;
        }
        let pool =
            Arc::new(Self { target: target.clone(), workload, state: Mutex::default(), changed: Condvar::new() });
        pools.push(Arc::downgrade(&pool));
        pool
    }

    /// Waits for the right to use a session. If no idle session comes with it, the caller opens one.
    pub fn acquire(self: &Arc<Self>, timeout: Duration) -> Result<(Permit, Option<Session>), PgError> {
        let mut state = self.state();
        state.last_ticket += 1;
        let ticket = state.last_ticket;
        state.waiting.push_back(ticket);
        let must_wait = |state: &mut State| match state.waiting.iter().position(|waiting| *waiting == ticket) {
            Some(0) => state.permits_in_use >= self.workload.max_sessions(),
            position => position.is_some(),
        };
        let (mut state, wait) =
            self.changed.wait_timeout_while(state, timeout, must_wait).unwrap_or_else(PoisonError::into_inner);
        if !state.waiting.contains(&ticket) {
            return Err(PgError::Unavailable(state.connect_error.clone()));
        }
        state.waiting.retain(|waiting| *waiting != ticket);
        self.changed.notify_all();
        if wait.timed_out() {
            let why = format!("PostgreSQL has kept the node's connections busy for {} s", timeout.as_secs_f32());
            return Err(PgError::Unavailable(why));
        }
        state.permits_in_use += 1;
        Ok((Permit { pool: self.clone(), is_returned: false }, state.idle.pop()))
    }

    /// Passes a failure to connect to the waiting threads, which would otherwise time out one after the other.
    pub fn fail_waiting(&self, why: &str) {
        let mut state = self.state();
        state.waiting.clear();
        why.clone_into(&mut state.connect_error);
        self.changed.notify_all();
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The right to use one of a pool's sessions.
#[derive(Debug)]
pub struct Permit {
    pool: Arc<Pool>,
    is_returned: bool,
}

impl Permit {
    /// `session` must not be in a transaction.
    pub fn return_session(mut self, session: Session) {
        self.pool.state().idle.push(session);
        self.is_returned = true;
    }
}

impl Drop for Permit {
    fn drop(&mut self) {
        let mut state = self.pool.state();
        if !self.is_returned {
            // The session has failed. After a failover the idle ones are dead too, and a retry must not get one.
            state.idle.clear();
        }
        state.permits_in_use -= 1;
        self.pool.changed.notify_all();
    }
}

#[cfg(test)]
mod tests {
    use std::thread;

    use super::*;
    use crate::PostgresOptions;

    const PATIENCE: Duration = Duration::from_mins(1);

    fn pool(database: &str, workload: Workload) -> Arc<Pool> {
        let dsn = format!("host=127.0.0.1 user=warren sslmode=disable dbname={database}");
        Pool::shared(&Target::parse(&dsn, PostgresOptions::default()).unwrap(), workload)
    }

    fn exhaust(pool: &Arc<Pool>) -> Vec<Permit> {
        (0..pool.workload.max_sessions()).map(|_| pool.acquire(Duration::ZERO).unwrap().0).collect()
    }

    fn start_waiting(pool: &Arc<Pool>) -> thread::JoinHandle<Result<Permit, PgError>> {
        let shared = pool.clone();
        let waiter = thread::spawn(move || Ok(shared.acquire(PATIENCE)?.0));
        while pool.state().waiting.is_empty() {
            thread::yield_now();
        }
        waiter
    }

    #[test]
    fn limit_applies_to_each_database_and_workload() {
        let _permits = exhaust(&pool("limited", Workload::Background));
        assert!(pool("limited", Workload::Background).acquire(Duration::ZERO).is_err());
        assert!(pool("limited", Workload::Users).acquire(Duration::ZERO).is_ok());
        assert!(pool("other", Workload::Background).acquire(Duration::ZERO).is_ok());
    }

    #[test]
    fn busy_thread_cannot_overtake_a_waiting_one() {
        let pool = pool("fair", Workload::Users);
        let mut permits = exhaust(&pool);
        let waiter = start_waiting(&pool);
        permits.pop();
        assert!(pool.acquire(Duration::ZERO).is_err());
        assert!(waiter.join().unwrap().is_ok());
    }

    #[test]
    fn waiting_thread_gets_the_error_of_a_failed_connection() {
        let pool = pool("down", Workload::Users);
        let _permits = exhaust(&pool);
        let waiter = start_waiting(&pool);
        pool.fail_waiting("connection refused");
        assert_eq!(waiter.join().unwrap().unwrap_err().into_message(), "connection refused");
    }
}
