//! The space that is left for the writers that bypass the group commit: uploads, the search index and the data of guests.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

/// A number of bytes that its clones share. It is unlimited until it is set.
#[derive(Clone, Debug)]
pub struct BulkSpace(Arc<AtomicU64>);

impl Default for BulkSpace {
    fn default() -> Self {
        Self(Arc::new(AtomicU64::new(u64::MAX)))
    }
}

impl BulkSpace {
    /// Replaces the number, after the store has been measured.
    pub fn set(&self, bytes: u64) {
        self.0.store(bytes, Ordering::Relaxed);
    }

    pub(crate) fn has(&self, bytes: u64) -> bool {
        self.0.load(Ordering::Relaxed) >= bytes
    }

    /// Subtracts `bytes` and returns true, unless less is left.
    pub fn take(&self, bytes: u64) -> bool {
        self.0.try_update(Ordering::Relaxed, Ordering::Relaxed, |left| left.checked_sub(bytes)).is_ok()
    }
}
