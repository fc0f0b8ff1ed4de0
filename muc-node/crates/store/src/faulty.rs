//! The simulator's store: a [`Model`] whose transactions advance one step at a time.
//!
//! A transaction is *in flight*, then *durable*, then *acknowledged*. A fault omits one of these steps, and a stall is
//! a transaction that is never advanced. The simulator makes every choice, so this module uses no randomness.
//!
//! Each [`Lane`] (one node's sequence of commits) can have one transaction in flight. If a shard changes owner during
//! that transaction, a real store has two possible behaviours:
//!
//! - The transaction has already passed its ownership checks, so the change of owner waits for it. To model this, the
//!   simulator first finishes or aborts the transaction (see [`FaultyStore::in_flight_of`]).
//! - The transaction has not reached those checks yet, so it will fail them. To model this, the simulator leaves the
//!   transaction in flight and finishes it later.

use std::collections::BTreeMap;

use jid::BareJid;
use warren_model::files::{FileId, Manifest, Variant};
use warren_model::{Batch, Lane, Path, UnixMs};

use crate::{Cluster, CommitError, Incarnation, Model, Ownership, Resolved, Work};

/// Identifies a transaction. Ids are never reused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct TxId(pub u64);

#[derive(Clone, Debug)]
struct Tx {
    lane: Lane,
    /// The node that opened `lane`, or `None` if the lane did not exist.
    owner: Option<Incarnation>,
    /// `None` once the transaction has ended and its response was lost.
    work: Option<Vec<Work>>,
    /// The number of the last commit on `lane` that the submitting node knows to have succeeded.
    known: Batch,
}

/// A store whose transactions succeed or fail under the caller's control.
#[derive(Clone, Debug, Default)]
pub struct FaultyStore {
    durable: Model,
    open: BTreeMap<TxId, Tx>,
    last_id: u64,
}

impl FaultyStore {
    /// Wraps a model that holds the initial durable state.
    pub fn new(durable: Model) -> Self {
        Self { durable, open: BTreeMap::new(), last_id: 0 }
    }

    /// Returns the durable state, which serves all reads.
    pub fn durable(&self) -> &Model {
        &self.durable
    }

    /// See [`Model::upload`].
    pub fn upload(&mut self, id: FileId, uploader: &BareJid, manifest: Manifest, variants: &[(Variant, &[u8])]) {
        self.durable.upload(id, uploader, manifest, variants);
    }

    /// Reverts the store to an earlier state, like a restored backup or a failover to a lagging standby. Transactions
    /// stay in flight.
    pub fn restore(&mut self, earlier: Model) {
        self.durable = earlier;
    }

    /// Replaces the server with a standby that has only the state `earlier`. All transactions in flight are aborted
    /// without a response, so the submitting nodes must call [`Self::resolve`] to learn their outcome.
    pub fn fail_over(&mut self, earlier: Model) {
        self.durable = earlier;
        for tx in self.open.values_mut() {
            tx.work = None;
        }
    }

    /// Gives a node ownership of the whole store, without waiting for transactions in flight. Those transactions fail
    /// with [`CommitError::Fenced`] when they finish.
    pub fn take_over(&mut self, incarnation: Incarnation, now: UnixMs) -> Ownership {
        self.durable.take_over(incarnation, now)
    }

    /// Returns the cluster operations. They take effect immediately, without waiting for transactions in flight.
    pub fn cluster(&mut self) -> &mut impl Cluster {
        &mut self.durable
    }

    /// Runs [`crate::Backend::trim_batches`] immediately.
    ///
    /// # Errors
    ///
    /// [`CommitError::Fenced`] if the node that writes on `lane` has been fenced.
    pub fn trim_batches(&mut self, lane: Lane, released: Batch, awaited: &[Path]) -> Result<u64, CommitError> {
        self.durable.trim_batches(lane, released, awaited)
    }

    /// Starts a transaction on a node's [`Lane`]. `known` is the number of the last commit that the node knows to have
    /// succeeded. The transaction fails with [`CommitError::Fenced`] if the store has a different last commit number at
    /// [`Self::finish`].
    ///
    /// # Errors
    ///
    /// Returns the work if the lane already has a transaction that is in flight or unresolved.
    pub fn submit(&mut self, lane: Lane, known: Batch, work: Vec<Work>) -> Result<TxId, Vec<Work>> {
        if self.open.values().any(|tx| tx.lane == lane) {
            return Err(work);
        }
        self.last_id += 1;
        let owner = self.durable.lanes().into_iter().find(|row| row.lane == lane).map(|row| row.incarnation);
        self.open.insert(TxId(self.last_id), Tx { lane, owner, work: Some(work), known });
        Ok(TxId(self.last_id))
    }

    /// Returns the transactions that are in flight, which the caller can finish or abort.
    pub fn in_flight(&self) -> impl Iterator<Item = TxId> {
        self.open.iter().filter(|(_, tx)| tx.work.is_some()).map(|(id, _)| *id)
    }

    /// Like [`Self::in_flight`], for the transactions of one node.
    pub fn in_flight_of(&self, incarnation: Incarnation) -> impl Iterator<Item = TxId> {
        let is_match = move |tx: &Tx| tx.work.is_some() && tx.owner == Some(incarnation);
        self.open.iter().filter(move |(_, tx)| is_match(tx)).map(|(id, _)| *id)
    }

    /// Returns the transaction on `lane` whose response was lost, unless [`Self::resolve`] has already determined its
    /// outcome.
    pub fn unresolved_on(&self, lane: Lane) -> Option<TxId> {
        self.open.iter().find(|(_, tx)| tx.work.is_none() && tx.lane == lane).map(|(id, _)| *id)
    }

    /// Returns all unresolved transactions whose response was lost.
    pub fn unresolved(&self) -> impl Iterator<Item = TxId> {
        self.open.iter().filter(|(_, tx)| tx.work.is_none()).map(|(id, _)| *id)
    }

    /// Commits a transaction, unless it is fenced or rejected, and returns the result. Returns `None` if it is not in
    /// flight.
    pub fn finish(&mut self, tx: TxId) -> Option<Result<Batch, CommitError>> {
        let (lane, known, work) = self.take_work(tx)?;
        self.open.remove(&tx);
        Some(self.durable.commit_after(lane, Some(known), &work))
    }

    /// Aborts a transaction and returns its error. Returns `None` if it is not in flight.
    pub fn abort(&mut self, tx: TxId, why: &str) -> Option<CommitError> {
        self.take_work(tx)?;
        self.open.remove(&tx);
        Some(CommitError::Failed(why.to_owned()))
    }

    /// Like [`Self::finish`], but loses the response, so the submitting node must call [`Self::resolve`].
    pub fn finish_without_response(&mut self, tx: TxId) -> Option<CommitError> {
        let (lane, known, work) = self.take_work(tx)?;
        // The result is discarded to simulate the lost response.
        let _ = self.durable.commit_after(lane, Some(known), &work);
        Some(CommitError::Unknown("the response was lost".to_owned()))
    }

    /// Like [`Self::abort`], but loses the response, so the submitting node must call [`Self::resolve`].
    pub fn abort_without_response(&mut self, tx: TxId) -> Option<CommitError> {
        self.take_work(tx)?;
        Some(CommitError::Unknown("the connection was lost".to_owned()))
    }

    /// Determines whether a transaction whose response was lost has been committed, and forgets the transaction.
    /// Returns `None` if `tx` is unknown or still in flight.
    pub fn resolve(&mut self, tx: TxId) -> Option<Resolved> {
        let Tx { lane, known, .. } = *self.open.get(&tx).filter(|t| t.work.is_none())?;
        self.open.remove(&tx);
        Some(self.durable.resolve(lane, known))
    }

    /// Simulates a crash of the process or the store, which have the same effect here. The `n`th transaction in flight
    /// becomes durable if bit `n` of `commit_mask` is set, and is discarded otherwise. None gets a response.
    pub fn crash(&mut self, commit_mask: u64) {
        let crashed = std::mem::take(&mut self.open);
        self.settle_crashed(crashed, commit_mask);
    }

    /// Like [`Self::crash`], for one node of a cluster. Call it just before another node takes over from the crashed
    /// one. That timing models a real database server, which may notice the crash late: the node's transaction stays
    /// open until then, and the takeover waits for it.
    pub fn crash_of(&mut self, incarnation: Incarnation, commit_mask: u64) {
        let (crashed, others) =
            std::mem::take(&mut self.open).into_iter().partition(|(_, tx)| tx.owner == Some(incarnation));
        self.open = others;
        self.settle_crashed(crashed, commit_mask);
    }

    fn settle_crashed(&mut self, crashed: BTreeMap<TxId, Tx>, commit_mask: u64) {
        let in_flight = crashed.into_values().filter_map(|tx| Some((tx.lane, tx.known, tx.work?)));
        for (n, (lane, known, work)) in in_flight.enumerate() {
            if n < 64 && commit_mask >> n & 1 == 1 {
                let _ = self.durable.commit_after(lane, Some(known), &work);
            }
        }
    }

    fn take_work(&mut self, tx: TxId) -> Option<(Lane, Batch, Vec<Work>)> {
        let tx = self.open.get_mut(&tx)?;
        Some((tx.lane, tx.known, tx.work.take()?))
    }
}
