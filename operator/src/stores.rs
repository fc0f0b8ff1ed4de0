//! Local caches of Kubernetes objects, which watches keep up to date.

use std::future::ready;
use std::sync::Arc;

use futures::StreamExt;
use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::api::core::v1::{Pod, Service};
use k8s_openapi::api::discovery::v1::EndpointSlice;
use k8s_openapi::api::networking::v1::NetworkPolicy;
use k8s_openapi::api::policy::v1::PodDisruptionBudget;
use kube::core::DeserializeGuard;
use kube::runtime::WatchStreamExt;
use kube::runtime::reflector::{self, ObjectRef, Store};
use kube::runtime::watcher::{self, Event, watcher};
use kube::{Api, Client, Resource, ResourceExt};
use warren_crds::{FederatedRoom, FederationPeer, MucService};
use warren_model::{ObjectKind, ObjectName};

use crate::api::Namespaced;
use crate::build::{ServiceKey, object_name};
use crate::changes::Changes;
use crate::{CONTROL_LABEL, NAME};

/// An object, or its deserialisation error. A malformed object is reported separately and does not break the watch.
pub type Parsed<K> = DeserializeGuard<K>;

/// The cache for one kind. It has one reflector `Store` for each watched namespace, or a single one for the whole
/// cluster.
#[derive(Clone, Debug)]
pub struct Cache<K: Resource<DynamicType = ()> + 'static>(Vec<Store<K>>);

impl<K: Resource<DynamicType = ()> + Clone + 'static> Cache<K> {
    /// Returns all cached objects.
    pub fn state(&self) -> Vec<Arc<K>> {
        self.0.iter().flat_map(Store::state).collect()
    }

    /// Looks up one object.
    pub fn get(&self, key: &ObjectRef<K>) -> Option<Arc<K>> {
        self.0.iter().find_map(|store| store.get(key))
    }

    async fn ready(&self) {
        for store in &self.0 {
            // This fails only if the store's writer is dropped, and the writers live as long as the process.
            let _ = store.wait_until_ready().await;
        }
    }
}

/// The caches of all watched kinds.
#[derive(Clone)]
pub struct Stores {
    /// `MucService`s.
    pub services: Cache<Parsed<MucService>>,
    /// `FederationPeer`s.
    pub peers: Cache<Parsed<FederationPeer>>,
    /// `FederatedRoom`s.
    pub rooms: Cache<Parsed<FederatedRoom>>,
    /// The EndpointSlices with the label [`CONTROL_LABEL`], which list the addresses of the pods.
    pub slices: Cache<EndpointSlice>,
    /// The Deployments that the operator manages.
    pub deployments: Cache<Deployment>,
    /// The Services that the operator manages.
    pub child_services: Cache<Service>,
    /// The `PodDisruptionBudget`s that the operator manages.
    pub budgets: Cache<PodDisruptionBudget>,
    /// The `NetworkPolicy`s that the operator manages.
    pub policies: Cache<NetworkPolicy>,
    /// The `muc-node` pods.
    pub pods: Cache<Pod>,
}

/// The running watches, with their caches and change notifications.
pub struct Watches {
    /// The caches that the watches update.
    pub stores: Stores,
    /// The changes that the watches have seen.
    pub changes: Arc<Changes>,
}

/// Returns the MucService that `object` belongs to, according to its `instance` label. `object` is a pod, or an object
/// that the operator created for the service.
pub fn owning_service<K: Resource>(object: &K) -> Option<ServiceKey> {
    let name = object.labels().get("app.kubernetes.io/instance")?;
    Some((object.namespace()?, name.clone()))
}

/// Prepares an object for the cache, which keeps no managed fields.
fn prepare<K: Resource + 'static>(object: &mut K) {
    let any: &mut dyn std::any::Any = object;
    if let Some(DeserializeGuard(Ok(room))) = any.downcast_mut::<Parsed<FederatedRoom>>() {
        crate::stored_defaults::remove_from_room(room);
    }
    object.managed_fields_mut().clear();
}

/// Watches a kind for the lifetime of the process. Each namespace's watch passes its events to a clone of `on_event`.
fn start_cache<K, S>(client: &Client, namespaces: &[String], config: &watcher::Config, on_event: S) -> Cache<K>
where
    K: Namespaced + Send + Sync,
    S: FnMut(Event<K>) + Clone + Send + 'static,
{
    let watch = |api: Api<K>| {
        let (store, writer) = reflector::store();
        let stream = watcher(api, config.clone().timeout(60)).modify(prepare);
        let stream = reflector::reflector(writer, stream.default_backoff());
        let mut on_event = on_event.clone();
        tokio::spawn(stream.for_each(move |event| {
            match event {
                Ok(event) => on_event(event),
                Err(error) => tracing::warn!(kind = %K::kind(&()), %error, "watch failed; retrying"),
            }
            ready(())
        }));
        store
    };
    if namespaces.is_empty() {
        return Cache(vec![watch(Api::all(client.clone()))]);
    }
    Cache(namespaces.iter().map(|namespace| watch(Api::namespaced(client.clone(), namespace))).collect())
}

impl Watches {
    /// Starts watching `namespaces`, or all namespaces if the list is empty.
    pub fn start(client: &Client, namespaces: &[String]) -> Self {
        let changes = Arc::<Changes>::default();
        let all = watcher::Config::default();
        let managed = all.clone().labels(&format!("app.kubernetes.io/managed-by={NAME}"));
        let stores = Stores {
            services: start_cache(client, namespaces, &all, changes.object_handler(ObjectKind::MucService)),
            peers: start_cache(client, namespaces, &all, changes.object_handler(ObjectKind::FederationPeer)),
            rooms: start_cache(client, namespaces, &all, changes.object_handler(ObjectKind::FederatedRoom)),
            slices: start_cache(client, namespaces, &all.clone().labels(CONTROL_LABEL), changes.endpoint_handler()),
            deployments: start_cache(client, namespaces, &managed, changes.workload_handler()),
            child_services: start_cache(client, namespaces, &managed, changes.workload_handler()),
            budgets: start_cache(client, namespaces, &managed, changes.workload_handler()),
            policies: start_cache(client, namespaces, &managed, changes.workload_handler()),
            pods: start_cache(
                client,
                namespaces,
                &all.labels("app.kubernetes.io/name=muc-node"),
                changes.workload_handler(),
            ),
        };
        Self { stores, changes }
    }
}

impl Stores {
    /// Returns the Deployment that has the name of the MucService `service`.
    pub fn deployment_of(&self, service: &ObjectName) -> Option<Arc<Deployment>> {
        self.deployments.get(&ObjectRef::new(&service.name).within(&service.namespace))
    }

    /// Returns the pods of the MucService `service`.
    pub fn pods_of(&self, service: &ObjectName) -> Vec<Arc<Pod>> {
        let key = Some((service.namespace.clone(), service.name.clone()));
        let mut pods = self.pods.state();
        pods.retain(|pod| owning_service(&**pod) == key);
        pods
    }

    /// Returns the names of all cached MucServices, FederationPeers and FederatedRooms.
    pub fn object_names(&self) -> impl Iterator<Item = ObjectName> {
        let services = self.services.state().into_iter().map(|o| object_name(ObjectKind::MucService, o.meta()));
        let peers = self.peers.state().into_iter().map(|o| object_name(ObjectKind::FederationPeer, o.meta()));
        let rooms = self.rooms.state().into_iter().map(|o| object_name(ObjectKind::FederatedRoom, o.meta()));
        services.chain(peers).chain(rooms)
    }

    /// Waits until every watch has completed its initial list.
    pub async fn ready(&self) {
        self.services.ready().await;
        self.peers.ready().await;
        self.rooms.ready().await;
        self.slices.ready().await;
        self.deployments.ready().await;
        self.child_services.ready().await;
        self.budgets.ready().await;
        self.policies.ready().await;
        self.pods.ready().await;
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn cached_room_lacks_a_default_that_nobody_has_written() {
        let uplink = json!({"join": "WhenOccupied", "candidates": [{"peer": "hq"}]});
        let mut room: Parsed<FederatedRoom> = serde_json::from_value(json!({
            "metadata": {"name": "ops", "managedFields": [{"manager": "helm", "fieldsV1": {}}]},
            "spec": {"serviceRef": {"name": "chat"}, "federation": {"uplink": uplink}},
        }))
        .unwrap();
        prepare(&mut room);
        assert_eq!(room.0.unwrap().spec.federation.unwrap().uplink.unwrap().join, None);
    }
}
