//! Graceful shutdown. The node disconnects its direct clients, commits all input that it has read and delivers the
//! resulting output. It then closes its link (the component connection or the S2S streams), and still handles the
//! stanzas that arrive before the server closes its side.

use std::time::Duration;

use tokio::signal::unix::{Signal, SignalKind, signal};

use crate::clock;
use crate::driver::{Driver, Fatal};

/// The time allowed for committing the stanzas that the node has already read, and for sending the resulting output.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(10);
/// The time allowed for remote domains to confirm that they have received the node's output. They confirm it by
/// responding to a ping.
const CONFIRMATION_TIMEOUT: Duration = Duration::from_secs(2);
const CONFIRMATION_POLL_INTERVAL: Duration = Duration::from_millis(50);
/// The time allowed for the server to close its side of the stream. The stream code gives up by itself after 5 s, so
/// this outer limit is longer.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(7);
/// The time allowed for each final step: committing the last input, and handing this node's rooms over to other nodes.
const SETTLE_TIMEOUT: Duration = Duration::from_secs(5);

/// SIGTERM and SIGINT.
#[derive(Debug)]
pub struct Signals {
    terminate: Signal,
    interrupt: Signal,
}

impl Signals {
    /// Installs the handlers, so that these signals no longer kill the process.
    ///
    /// # Errors
    /// If a handler cannot be installed.
    pub fn install() -> std::io::Result<Self> {
        Ok(Self { terminate: signal(SignalKind::terminate())?, interrupt: signal(SignalKind::interrupt())? })
    }

    /// Waits for the next signal and returns its name.
    pub async fn next(&mut self) -> &'static str {
        // `recv` never returns `None` for a signal stream.
        tokio::select! {
            _ = self.terminate.recv() => "SIGTERM",
            _ = self.interrupt.recv() => "SIGINT",
        }
    }
}

/// Runs the steps that depend on the store. Their timeouts add up to more than a pod's grace period, so the node stops
/// waiting once the store has committed nothing for [`DRAIN_TIMEOUT`].
#[derive(Debug, Default)]
struct StoreProgress {
    uncommitted_bytes: usize,
    stalled_since: Option<Duration>,
}

impl StoreProgress {
    async fn wait_while(
        &mut self,
        driver: &mut Driver,
        timeout: Duration,
        condition: impl Fn(&Driver) -> bool,
    ) -> Result<(), Fatal> {
        driver.run_while(timeout, |driver| self.stalled_for(driver) < DRAIN_TIMEOUT && condition(driver)).await
    }

    fn stalled_for(&mut self, driver: &Driver) -> Duration {
        let bytes = driver.node().uncommitted_bytes();
        let previous = std::mem::replace(&mut self.uncommitted_bytes, bytes);
        if bytes == 0 || bytes < previous {
            self.stalled_since = None;
            return Duration::ZERO;
        }
        let now = clock::boot();
        now.saturating_sub(*self.stalled_since.get_or_insert(now))
    }
}

/// Shuts the node down gracefully.
///
/// # Errors
/// If the store fails or is taken over meanwhile.
pub async fn shut_down(driver: &mut Driver) -> Result<(), Fatal> {
    let mut store = StoreProgress::default();
    driver.disconnect_clients().await?;
    driver.set_reading_paused(true);
    // The next node resends what a stalled connection has not taken, so all steps share one timeout for the output.
    let flush_until = clock::boot() + DRAIN_TIMEOUT;
    let is_idle = |driver: &Driver| driver.is_durable() && (driver.is_flushed() || clock::boot() >= flush_until);
    store.wait_while(driver, DRAIN_TIMEOUT, |driver| !is_idle(driver) || driver.node().deferred_bytes() > 0).await?;
    // Handle or refuse the stanzas that are still delayed, for example by a rate limit, while the link can still carry
    // the responses.
    driver.flush_deferred()?;
    store.wait_while(driver, DRAIN_TIMEOUT, |driver| !is_idle(driver)).await?;
    // The next node that hosts these rooms resends all output whose delivery is unconfirmed. To avoid such duplicates,
    // ping the remote domains: a response confirms everything sent before the ping. Resume reading to receive the
    // responses.
    driver.set_reading_paused(false);
    let until = clock::boot() + CONFIRMATION_TIMEOUT;
    while driver.request_confirmation() && clock::boot() < until {
        driver.run_while(CONFIRMATION_POLL_INTERVAL, |_| true).await?;
    }
    driver.set_reading_paused(true);
    driver.flush_deferred()?;
    store.wait_while(driver, DRAIN_TIMEOUT, |driver| !is_idle(driver)).await?;
    driver.close_link();
    // S2S streams close only after all stanzas read from them are handled, including those that a rate limit delays.
    driver.flush_deferred()?;
    driver.set_reading_paused(false);
    driver.run_while(CLOSE_TIMEOUT, |driver| !driver.is_link_closed()).await?;
    driver.flush_deferred()?;
    if driver.cluster().is_some() {
        // Commit all input before another node connects to the XMPP server. Otherwise that node could commit newer
        // stanzas ahead of the ones that this node has read.
        store.wait_while(driver, SETTLE_TIMEOUT, |driver| !driver.is_durable()).await?;
        // Hand this node's shards (groups of rooms) over to other nodes. The stanzas that are still pending are
        // forwarded to the new owners, which acknowledge them.
        driver.drain()?;
        store.wait_while(driver, SETTLE_TIMEOUT, |driver| !driver.is_handed_over()).await?;
    }
    store.wait_while(driver, SETTLE_TIMEOUT, |driver| !driver.is_durable()).await?;
    let uncommitted = driver.node().uncommitted_bytes();
    if uncommitted > 0 {
        tracing::warn!(bytes = uncommitted, "stopping with uncommitted input; none of it was delivered");
    }
    Ok(())
}
