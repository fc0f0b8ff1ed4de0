//! Step 5 of reconciliation: computes an object's status, writes it if it has changed, and publishes Events for
//! transitions.

mod common;
mod degraded;
mod events;
mod federation;
mod paging;
mod peer;
mod progress;
mod room;
mod service;
mod store;

use std::fmt::Debug;
use std::time::Duration;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, ObjectMeta, Time};
use k8s_openapi::jiff::Timestamp;
use kube::core::object::HasStatus;
use kube::runtime::events::Event;
use serde::Serialize;
use serde::de::DeserializeOwned;
use warren_crds::status::{GatewayRef, RoomCounts, ServiceProblem, SiteStatus};
use warren_model::ObjectName;

pub use self::degraded::is_found_by_operator;
use self::events::{ready_event, reference, validation_warning};
use crate::api::{Namespaced, WriteError};
use crate::apply::Programmed;
use crate::build::{Item, PeerOfRoom};
use crate::diagnosis::PodFailure;
use crate::engine::Context;
use crate::pods::{Connectivity, View};
use crate::rollout::Rollout;
use crate::stores::{Cache, Parsed, Stores};

/// The status logic of one of the three custom resource kinds.
pub trait Kind:
    Namespaced
    + HasStatus<Status: Clone + Debug + Default + PartialEq + Serialize + DeserializeOwned + Send + Sync + 'static>
{
    /// Returns the cache for this kind.
    fn store(stores: &Stores) -> &Cache<Parsed<Self>>;
    /// Returns the conditions in `status`.
    fn conditions(status: &Self::Status) -> &[Condition];
    /// Computes the new status from the observations and the previous status.
    fn compute_status(observed: &Observed<'_>, old: &Self::Status) -> Self::Status;
    /// Returns the kind-specific Events for a change from the old status to the new one.
    fn transition_events(_: &Observed<'_>, _: &Self::Status, _: &Self::Status) -> Vec<Event> {
        Vec::new()
    }
}

/// The latest known status of an object.
#[derive(Clone, Debug, Default)]
pub struct CurrentStatus<S> {
    /// The resource version of the cached object.
    pub version: Option<String>,
    /// The cached status, or a newer one that the operator has written.
    pub status: S,
}

/// The inputs from which a status is computed.
#[derive(Clone, Debug)]
pub struct Observed<'a> {
    /// The object's desired state and validation result.
    pub item: &'a Item,
    /// For rooms: the peers that share the room but are not in its spec.
    pub unlisted_peers: Vec<PeerOfRoom>,
    /// The result of sending the object's configuration to the pods.
    pub programmed: Programmed,
    /// The object's state in the pods of its service.
    pub view: View,
    /// The state of the service's connection to the XMPP server.
    pub connectivity: Connectivity,
    /// For services: the problem that prevents pods from running.
    pub pod_failure: Option<PodFailure>,
    /// For services: the numbers of rooms.
    pub room_counts: RoomCounts,
    /// For services: the Deployment's total, ready and updated replica counts.
    pub replicas: Option<[i32; 3]>,
    /// For services: how far the pods are from the spec.
    pub rollout: Rollout,
    /// For services and peers: the problems that the nodes report, or `None` while they are unknown.
    pub problems: Option<Vec<ServiceProblem>>,
    /// For services: the identity of the store that the nodes report, or `None` while it is unknown.
    pub store_id: Option<String>,
    /// For services: the number of copies of other sites' rooms, or `None` while it is unknown.
    pub copies: Option<u64>,
    /// For services: the latest recovery. It is unknown while `copies` is.
    pub recovery: Option<warren_crds::status::RecoveryStatus>,
    /// For peers: the state of the site, or `None` while it is unknown.
    pub site: Option<SiteStatus>,
    /// For services: the Service through which `kubectl warren` reaches this operator.
    pub gateway: Option<&'a GatewayRef>,
    /// The current time, for transition timestamps.
    pub now: Time,
}

impl Observed<'_> {
    fn generation(&self) -> i64 {
        self.item.generation.0
    }
}

/// Writes the status if it has changed, and publishes Events for its transitions.
///
/// # Errors
/// [`WriteError`]. It is not an error if the object has been deleted.
pub async fn report<K: Kind>(
    ctx: &Context,
    observed: &Observed<'_>,
    current: &CurrentStatus<K::Status>,
) -> Result<(), WriteError> {
    let new = K::compute_status(observed, &current.status);
    if progress::is_stalling(K::conditions(&new)) {
        ctx.requeue(observed.item, progress::POLL_INTERVAL);
    }
    if new == current.status {
        return Ok(());
    }
    let ObjectName { namespace, name, .. } = &observed.item.name;
    match ctx.writer.apply_status::<K, K::Status>(namespace, name, &new).await {
        Ok(version) => ctx.record_status(&observed.item.name, &observed.item.uid, version, &new),
        Err(error) if error.is_not_found() => return Ok(()),
        Err(error) => return Err(error),
    }
    if let Some((event, about)) = ready_event::<K>(observed, &current.status, &new) {
        ctx.writer.publish_event(event, &about).await;
    }
    let warning = validation_warning(K::conditions(&current.status), K::conditions(&new));
    for event in K::transition_events(observed, &current.status, &new).into_iter().chain(warning) {
        ctx.writer.publish_event(event, &reference::<K>(observed.item)).await;
    }
    Ok(())
}

/// Returns the current time, truncated to seconds like the timestamps of conditions.
pub fn now() -> Time {
    let seconds = Timestamp::now().as_second();
    Time(Timestamp::from_second(seconds).unwrap_or_default())
}

/// Pairs a cached object's status with its resource version.
pub fn cached_status<S: Default>(meta: &ObjectMeta, status: Option<S>) -> CurrentStatus<S> {
    CurrentStatus { version: meta.resource_version.clone(), status: status.unwrap_or_default() }
}

/// The delay before a change that the pods report is written to the status. A brief change, such as a short
/// interruption between two federated rooms, then causes no write.
pub const STATUS_DEBOUNCE: Duration = Duration::from_secs(10);

#[cfg(test)]
mod tests;
