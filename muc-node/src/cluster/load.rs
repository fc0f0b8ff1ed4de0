//! The client connections of each node. Heartbeats carry the counts through the store.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use warren_model::Incarnation;
use warren_store::Census;

#[derive(Debug, Default)]
pub(crate) struct ClientLoad {
    own: AtomicU64,
    /// The result of the last heartbeat, and when it expires.
    others: Mutex<(Census, Duration)>,
}

impl ClientLoad {
    pub fn own(&self) -> u64 {
        self.own.load(Ordering::Relaxed)
    }

    pub fn set_own(&self, connections: u64) {
        self.own.store(connections, Ordering::Relaxed);
    }

    pub fn set_others(&self, others: Census, expires_at: Duration) {
        *self.lock() = (others, expires_at);
    }

    /// The connections of the other nodes, if all of them have reported theirs and the store is reachable.
    pub fn others(&self, now: Duration) -> Option<BTreeMap<Incarnation, u64>> {
        let (others, expires_at) = &*self.lock();
        if now >= *expires_at {
            return None;
        }
        others.iter().map(|(node, connections)| Some((*node, (*connections)?))).collect()
    }

    fn lock(&self) -> MutexGuard<'_, (Census, Duration)> {
        self.others.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
