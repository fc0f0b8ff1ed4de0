//! The load on a site of three nodes with streams of their own: a room on each, ten people at each of two servers, and 100
//! messages a second.

use std::future::pending;
use std::ops::Range;
use std::time::Duration;

use anyhow::Result;
use futures::future::join_all;

use crate::account::{Quit, account, settle};
use crate::{Crowd, Sites};

/// By these names each node gets one of [`ROOMS`], in order.
pub const NODES: [&str; 3] = ["hatter", "hare", "dormouse"];
/// The rooms with the numbers of their people. `None` is the federated one.
pub const ROOMS: [(Option<&str>, Range<usize>); 3] =
    [(Some("kitchen@rooms.wonderland.lit"), 0..3), (Some("garden@rooms.wonderland.lit"), 3..6), (None, 6..10)];
/// Manifests of those that are not federated.
pub const MORE_ROOMS: &str = "
apiVersion: warren.chat/v1alpha1
kind: FederatedRoom
metadata: {name: kitchen}
spec: {serviceRef: {name: rooms}}
---
apiVersion: warren.chat/v1alpha1
kind: FederatedRoom
metadata: {name: garden}
spec: {serviceRef: {name: rooms}}
";

/// People join [`ROOMS`].
///
/// # Errors
/// When one does not get in.
pub async fn crowds(sites: &Sites) -> Result<Vec<Crowd>> {
    let mut crowds = Vec::new();
    for (room, people) in ROOMS {
        crowds.push(Crowd::joins_room(sites, room, people, Duration::from_millis(30)).await?);
    }
    Ok(crowds)
}

/// All talk for as long as `other` takes.
pub async fn talk<T>(crowds: &mut [Crowd], other: impl Future<Output = T>) -> T {
    let talks = join_all(crowds.iter_mut().map(|crowd| crowd.talks(pending::<()>())));
    tokio::select! {
        done = other => done,
        _ = talks => unreachable!("they talk for ever"),
    }
}

/// In each room nobody and nothing is lost, there is one order, and those who quit are gone.
///
/// # Errors
/// Says what is wrong.
pub async fn check(sites: &Sites, crowds: &[Crowd], quits: &[Vec<Quit>]) -> Result<()> {
    for (crowd, quits) in crowds.iter().zip(quits) {
        settle(sites, crowd, quits).await?;
        account(sites, crowd, quits).await?;
    }
    Ok(())
}
