//! The monitor thread. Every second, it reads the certificate files and checks the node for problems. A problem thus
//! gets its start time and is logged even if no client asks for the status.

use std::sync::Arc;
use std::thread;
use std::time::Duration;

use anyhow::Context;
use warren_tls::Files;

use super::certificates::{Purpose, Watcher};
use super::{Snapshot, lock};
use crate::admin::health::Health;
use crate::clock;

const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Starts the thread, which runs until `health` is dropped. The other arguments are the files of the certificates.
///
/// # Errors
/// If the thread cannot start.
pub(crate) fn start(
    health: &Arc<Health>,
    s2s: Option<Files>,
    control: Option<Files>,
    clients: Option<Files>,
) -> anyhow::Result<()> {
    let files = [(Purpose::S2s, s2s), (Purpose::Control, control), (Purpose::Clients, clients)];
    let mut watchers: Vec<_> = files.into_iter().filter_map(|(purpose, it)| Some(Watcher::new(purpose, it?))).collect();
    let health = Arc::downgrade(health);
    let run = move || {
        while let Some(health) = health.upgrade() {
            let certificates = watchers.iter_mut().map(Watcher::poll).collect();
            *lock(&health.observations().certificates) = certificates;
            Snapshot::take(&health, clock::now());
            drop(health);
            thread::sleep(POLL_INTERVAL);
        }
    };
    thread::Builder::new().name("monitor".to_owned()).spawn(run).context("cannot start the monitor thread")?;
    Ok(())
}
