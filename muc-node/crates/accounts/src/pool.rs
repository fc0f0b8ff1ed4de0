//! Worker threads with a bounded queue, for blocking work.

use std::io;
use std::sync::{Arc, Mutex, PoisonError};
use std::thread::{self, JoinHandle};

use tokio::sync::{mpsc, oneshot};

use super::{Error, Result};

/// The number of waiting jobs at which callers are refused. All users of a large site log in at once after a restart.
const MAX_QUEUED_JOBS: usize = 16_384;

type Job<S> = Box<dyn FnOnce(&mut S) + Send>;

/// Threads that each own a value of type `S`, such as a connection.
pub(super) struct Pool<S> {
    /// `None` after [`Self::stop`].
    running: Mutex<Option<Running<S>>>,
}

struct Running<S> {
    jobs: mpsc::Sender<Job<S>>,
    threads: Vec<JoinHandle<()>>,
}

impl<S: Send + 'static> Pool<S> {
    /// Starts one thread for each of `states`.
    pub fn start(name: &str, states: Vec<S>) -> io::Result<Self> {
        let (jobs, queue) = mpsc::channel::<Job<S>>(MAX_QUEUED_JOBS);
        let queue = Arc::new(Mutex::new(queue));
        let spawn = |mut state: S| {
            let queue = queue.clone();
            let next = move || queue.lock().unwrap_or_else(PoisonError::into_inner).blocking_recv();
            let work = move || std::iter::from_fn(next).for_each(|job| job(&mut state));
            thread::Builder::new().name(name.to_owned()).spawn(work)
        };
        let threads = states.into_iter().map(spawn).collect::<io::Result<_>>()?;
        Ok(Self { running: Mutex::new(Some(Running { jobs, threads })) })
    }

    /// Runs `job` on one of the threads. If this future is dropped while the job is still queued, the job is skipped.
    pub async fn run<T: Send + 'static>(&self, job: impl FnOnce(&mut S) -> T + Send + 'static) -> Result<T> {
        let (done, result) = oneshot::channel();
        self.submit(Box::new(move |state| {
            if !done.is_closed() {
                drop(done.send(job(state)));
            }
        }));
        result.await.map_err(|_| Error::Unavailable("the service is overloaded or stopping: try again".to_owned()))
    }

    /// Drops the job if the queue is full or the pool has stopped.
    fn submit(&self, job: Job<S>) {
        if let Some(running) = &*self.running.lock().unwrap_or_else(PoisonError::into_inner) {
            drop(running.jobs.try_send(job));
        }
    }

    /// Runs the queued jobs and ends the threads. Blocks.
    pub fn stop(&self) {
        let running = self.running.lock().unwrap_or_else(PoisonError::into_inner).take();
        let Some(Running { jobs, threads }) = running else { return };
        drop(jobs);
        for thread in threads {
            // The panic hook has already reported a panic.
            drop(thread.join());
        }
    }
}
