//! Carries the calls of `muc-node reload` to the task that also handles SIGHUP, so that two reloads never overlap.

use tokio::sync::{Mutex, mpsc, oneshot};

use super::NodeStopped;

/// What a reload has done.
#[derive(Debug)]
pub(crate) struct Reloaded {
    /// A description of each change.
    pub changes: Vec<String>,
    pub warnings: Vec<String>,
    pub weak_passwords: Vec<String>,
}

/// Receives the result of a reload.
type Caller = oneshot::Sender<anyhow::Result<Reloaded>>;

/// The calls that wait for a reload. The administration API's limit on concurrent calls bounds their number.
#[derive(Debug)]
pub(crate) struct ReloadQueue {
    sender: mpsc::UnboundedSender<Caller>,
    receiver: Mutex<mpsc::UnboundedReceiver<Caller>>,
}

impl Default for ReloadQueue {
    fn default() -> Self {
        let (sender, receiver) = mpsc::unbounded_channel();
        Self { sender, receiver: Mutex::new(receiver) }
    }
}

impl ReloadQueue {
    /// Requests a reload, and waits for its result.
    pub async fn request(&self) -> Result<anyhow::Result<Reloaded>, NodeStopped> {
        let (caller, result) = oneshot::channel();
        self.sender.send(caller).map_err(|_| NodeStopped)?;
        result.await.map_err(|_| NodeStopped)
    }

    /// Waits for the next request. Cancel-safe.
    pub async fn next(&self) -> Option<Caller> {
        self.receiver.lock().await.recv().await
    }
}
