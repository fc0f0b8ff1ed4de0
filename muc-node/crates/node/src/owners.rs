//! A step that a node's `Member` has planned, carried out in the store: by a thread in production, and by the simulator.

use warren_mesh::{Did, Step};
use warren_model::{Incarnation, UnixMs};
use warren_store::{Cluster, StoreError, TakeOver};

/// Answers [`warren_mesh::Todo::Do`].
pub fn change_owners(store: &mut impl Cluster, me: Incarnation, step: &Step, now: UnixMs) -> Result<Did, StoreError> {
    Ok(match step {
        Step::TakeOver { from, heartbeat, assign } => match store.take_over_node(*from, *heartbeat, me, assign, now)? {
            Ok(TakeOver::Done(moved)) => {
                tracing::warn!(node = %from, heartbeat, shards = moved.len(), "a node that has died was taken over");
                Did::Changed
            }
            Ok(TakeOver::Alive | TakeOver::Already { .. }) => Did::Nothing,
            Err(_) => Did::Closed,
        },
        Step::Claim(claims) => match store.claim(me, claims, now)? {
            Ok(moved) if moved.is_empty() => Did::Nothing,
            Ok(_) => Did::Changed,
            Err(_) => Did::Closed,
        },
        Step::Forget(node) if store.forget(*node)? => {
            tracing::debug!(%node, "a node that ended long ago is forgotten");
            Did::Changed
        }
        // A move reaches the store as `Todo::Move`, when its shards are at rest.
        Step::Forget(_) | Step::Move(_) => Did::Nothing,
    })
}
