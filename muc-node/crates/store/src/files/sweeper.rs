//! The thread that deletes ended files and expired uploads.

use std::io;
use std::time::Duration;

use warren_model::UnixMs;

use super::FileStore;
use crate::background::{Background, Pacer};

const POLL_INTERVAL: Duration = Duration::from_secs(2);

/// A handle to the sweeping thread.
pub struct Sweeper(Background);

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
        let is_remote = files.is_remote;
        let run = move |pacer: Pacer| {
            let mut pause = POLL_INTERVAL;
            let mut is_failing = false;
            while pacer.sleep(pause) {
                let result = if is_responsible() { files.sweep(clock()) } else { Ok(false) };
                if !is_failing && let Err(error) = &result {
                    tracing::warn!(%error, "cannot delete ended files: they keep their space until a retry succeeds");
                }
                is_failing = result.is_err();
                pause = if matches!(result, Ok(true)) { Duration::ZERO } else { POLL_INTERVAL };
            }
        };
        Background::spawn("store-sweeper", is_remote, run).map(Self)
    }

    /// Stops the thread after its current transaction.
    pub fn stop(self) {
        self.0.stop();
    }
}
