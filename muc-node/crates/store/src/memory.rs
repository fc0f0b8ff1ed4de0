//! A thread-safe handle to a [`Model`].

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use jid::BareJid;
use warren_model::files::{FileId, Manifest, Variant};
use warren_model::{Batch, Lane, Path, UnixMs};

use crate::{
    Backend, CommitError, Incarnation, Model, Ownership, Query, QueryResult, Reader, Resolved, StoreError, Work,
};

/// A handle to an in-memory store. Clones and readers share the same data, which is never persisted.
#[derive(Clone, Debug, Default)]
pub struct Memory(Arc<Mutex<Model>>);

impl Memory {
    /// An empty store.
    pub fn new() -> Self {
        Self::default()
    }

    /// Returns a copy of the current state.
    pub fn snapshot(&self) -> Model {
        self.model().clone()
    }

    /// See [`Model::upload`].
    pub fn upload(&self, id: FileId, uploader: &BareJid, manifest: Manifest, variants: &[(Variant, &[u8])]) {
        self.model().upload(id, uploader, manifest, variants);
    }

    /// Reverts the store to an earlier state, like a failover to a lagging standby.
    pub fn restore(&self, earlier: Model) {
        *self.model() = earlier;
    }

    pub(crate) fn model(&self) -> MutexGuard<'_, Model> {
        // The model's operations are atomic, so a poisoned lock still guards a consistent state.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Reader for Memory {
    fn read(&mut self, query: &Query) -> Result<QueryResult, StoreError> {
        self.model().read(query)
    }
}

impl Backend for Memory {
    fn reader(&self) -> Result<Box<dyn Reader>, StoreError> {
        Ok(Box::new(self.clone()))
    }
    fn take_over(&mut self, incarnation: Incarnation, now: UnixMs) -> Result<Ownership, StoreError> {
        Ok(self.model().take_over(incarnation, now))
    }
    fn commit_after(&mut self, lane: Lane, known: Option<Batch>, work: &[Work]) -> Result<Batch, CommitError> {
        self.model().commit_after(lane, known, work)
    }
    fn resolve(&mut self, lane: Lane, known: Batch) -> Result<Resolved, StoreError> {
        Ok(self.model().resolve(lane, known))
    }
    fn trim_batches(&mut self, lane: Lane, released: Batch, awaited: &[Path]) -> Result<u64, CommitError> {
        self.model().trim_batches(lane, released, awaited)
    }
}
