//! Stores the leader's copy of the peers' lists of people, and passes the stored lists to the other nodes.

use std::sync::Arc;
use std::time::Duration;

use tokio::task::spawn_blocking;
use warren_model::people::PeerLists;
use warren_node::Input;
use warren_store::StoreError;
use warren_store::accounts::AccountStore;

use crate::admin::api::Context;

const POLL_INTERVAL: Duration = Duration::from_secs(1);

struct Mirror {
    store: AccountStore,
    stored: PeerLists,
}

pub(crate) async fn poll(context: Arc<Context>) {
    let mut mirror = None;
    let mut is_failing = false;
    loop {
        let result = update(&context, mirror).await;
        if !is_failing && let Err(error) = &result {
            tracing::info!(%error, "cannot access the stored lists of people; retrying");
        }
        is_failing = result.is_err();
        mirror = result.ok();
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

async fn update(context: &Context, mirror: Option<Mirror>) -> anyhow::Result<Mirror> {
    let state = context.on_loop(|driver| (driver.node().lists_to_store().cloned(), driver.node().site().clone()));
    let (current, site) = state.await?;
    let mirror = match mirror {
        Some(mirror) if site.peers.is_empty() && mirror.stored.is_empty() => return Ok(mirror),
        Some(mirror) => mirror,
        None => Mirror { store: context.store().accounts()?, stored: PeerLists::new() },
    };
    let needs_lists = current.is_none();
    let mirror = spawn_blocking(move || mirror.synchronise(current)).await??;
    if needs_lists {
        let lists = mirror.stored.clone();
        context.on_loop(move |driver| driver.submit(Input::StoredLists(lists))).await?;
    }
    Ok(mirror)
}

impl Mirror {
    /// Blocks. The leader reads too, because a former leader may have written since.
    fn synchronise(mut self, current: Option<PeerLists>) -> Result<Self, StoreError> {
        self.stored = self.store.read(|db| db.peer_lists(&self.stored))?;
        if let Some(current) = current {
            if current != self.stored {
                self.store.write(|tx| tx.update_peer_lists(&self.stored, &current))?;
            }
            self.stored = current;
        }
        Ok(self)
    }
}
