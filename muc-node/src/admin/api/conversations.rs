//! Finds out whether every node of the cluster keeps private conversations private.

use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use warren_admin::Error;

use super::{Context, Task};

/// Short, because other users' requests wait in the same account queue.
const NODE_TIMEOUT: Duration = Duration::from_secs(3);

/// A task without any work. A node of an earlier release refuses it as unknown.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct SupportsConversations {}

impl Task for SupportsConversations {
    const NAME: &'static str = "supportsConversations";
    type Output = ();

    fn run(self, _: &Arc<Context>) -> impl Future<Output = Result<(), Error>> {
        std::future::ready(Ok(()))
    }
}

impl Context {
    /// False also if a node does not respond. Works on any runtime.
    pub async fn all_nodes_support_conversations(self: &Arc<Self>) -> bool {
        let context = self.clone();
        let results = self.runtime().spawn(async move { context.on_all(SupportsConversations {}, NODE_TIMEOUT).await });
        let Ok(results) = results.await else { return false };
        let Some(error) = results.into_iter().find_map(|(_, result)| result.err()) else { return true };
        tracing::info!(%error, "cannot start a private conversation");
        false
    }
}
