//! The thread that deletes ended files and expired uploads.

use std::io;
use std::sync::mpsc::{self, RecvTimeoutError, Sender};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use warren_model::UnixMs;

use super::FileStore;

const POLL_INTERVAL: Duration = Duration::from_secs(2);

/// A handle to the sweeping thread.
pub struct Sweeper {
    stop: Sender<()>,
    thread: JoinHandle<()>,
    is_remote: bool,
}

impl Sweeper {
    /// Starts the thread, which uses the store only while `is_responsible` returns true.
    ///
    /// # Errors
    ///
    /// If the thread cannot be spawned.
    pub fn start(
        mut files: FileStore,
        clock: impl Fn() -> UnixMs + Send + 'static,
        is_responsible: impl Fn() -> bool + Send + 'static,
    ) -> io::Result<Self> {
        let (stop, stopped) = mpsc::channel();
        let is_remote = files.is_remote;
        let run = move || {
            let mut pause = POLL_INTERVAL;
            let mut is_failing = false;
            while stopped.recv_timeout(pause) == Err(RecvTimeoutError::Timeout) {
                let result = if is_responsible() { files.sweep(clock()) } else { Ok(false) };
                if !is_failing && let Err(error) = &result {
                    tracing::warn!(%error, "cannot delete ended files: they keep their space until a retry succeeds");
                }
                is_failing = result.is_err();
                pause = if matches!(result, Ok(true)) { Duration::ZERO } else { POLL_INTERVAL };
            }
        };
        let thread = thread::Builder::new().name("store-sweeper".to_owned()).spawn(run)?;
        Ok(Self { stop, thread, is_remote })
    }

    /// Stops the thread, and waits for it under the same condition as [`crate::Indexer::stop`].
    pub fn stop(self) {
        drop(self.stop);
        if !self.is_remote {
            // The panic hook has already reported a panic.
            let _ = self.thread.join();
        }
    }
}
