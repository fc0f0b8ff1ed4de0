//! Collects the names of changed objects from the Kubernetes watches, until the main loop takes them.

use std::collections::{BTreeSet, HashMap};
use std::sync::{Arc, Mutex, PoisonError};

use kube::runtime::watcher::Event;
use kube::{Resource, ResourceExt};
use tokio::sync::Notify;
use warren_model::{ObjectKind, ObjectName};

use crate::build::ServiceKey;
use crate::secrets::SecretName;
use crate::stores::owning_service;
use crate::workload::{InheritedMetadata, inherited_metadata};
use crate::{ACCEPT_STORE_ANNOTATION, PAUSED_ANNOTATION};

/// The changes since the main loop last took them.
#[derive(Debug, Default)]
pub struct Batch {
    /// The MucServices, FederationPeers and FederatedRooms that were created, edited or deleted.
    pub objects: BTreeSet<ObjectName>,
    /// The referenced Secrets that were edited, deleted, or read for the first time.
    pub secrets: BTreeSet<SecretName>,
    /// Whether an EndpointSlice has changed.
    pub endpoints: bool,
    /// The MucServices whose pods or owned objects, such as the Deployment, have changed.
    pub workloads: BTreeSet<ServiceKey>,
}

/// The channel from the watches to the main loop.
#[derive(Debug, Default)]
pub struct Changes {
    /// `None` until [`Changes::start`], so that a standby replica accumulates nothing.
    pending: Mutex<Option<Batch>>,
    wake: Notify,
}

impl Changes {
    /// Starts collecting. Earlier changes were not recorded, so the caller must then read all objects from the watch
    /// caches.
    pub fn start(&self) {
        self.take();
    }

    /// Waits until there may be a change to take.
    pub async fn notified(&self) {
        self.wake.notified().await;
    }

    /// Takes the collected changes.
    pub fn take(&self) -> Batch {
        self.pending.lock().unwrap_or_else(PoisonError::into_inner).replace(Batch::default()).unwrap_or_default()
    }

    /// Records a change.
    pub fn record(&self, add: impl FnOnce(&mut Batch)) {
        if let Some(batch) = &mut *self.pending.lock().unwrap_or_else(PoisonError::into_inner) {
            add(batch);
            self.wake.notify_one();
        }
    }

    /// Returns a watch event handler for one of Warren's kinds. It records an object that is added or deleted, or whose
    /// [`Trigger`] changes.
    pub(crate) fn object_handler<K: Resource>(
        self: &Arc<Self>,
        kind: ObjectKind,
    ) -> impl FnMut(Event<K>) + Clone + Send + use<K> {
        let changes = self.clone();
        let name = move |object: &K| ObjectName {
            kind,
            namespace: object.namespace().unwrap_or_default(),
            name: object.name_any(),
        };
        let mut known: HashMap<ObjectName, Trigger> = HashMap::new();
        let mut listed = HashMap::new();
        move |event| match event {
            Event::Apply(object) => {
                let (name, trigger) = (name(&object), Trigger::of(&object));
                if known.get(&name) != Some(&trigger) {
                    known.insert(name.clone(), trigger);
                    changes.record(|batch| batch.objects.extend([name]));
                }
            }
            Event::Delete(object) => {
                known.remove(&name(&object));
                changes.record(|batch| batch.objects.extend([name(&object)]));
            }
            Event::Init => listed.clear(),
            Event::InitApply(object) => drop(listed.insert(name(&object), Trigger::of(&object))),
            // The watch has listed all objects again, and may have missed events before that. Record the differences
            // only now, because the watch cache shows the new list only after `InitDone`.
            Event::InitDone => {
                let before = std::mem::replace(&mut known, std::mem::take(&mut listed));
                let differing = before.keys().chain(known.keys()).filter(|name| before.get(name) != known.get(name));
                changes.record(|batch| batch.objects.extend(differing.cloned()));
            }
        }
    }

    /// Returns a watch event handler for EndpointSlices.
    pub(crate) fn endpoint_handler<K>(self: &Arc<Self>) -> impl FnMut(Event<K>) + Clone + Send + use<K> {
        let changes = self.clone();
        move |_| changes.record(|batch| batch.endpoints = true)
    }

    /// Returns a watch event handler for pods and for the objects that a MucService owns.
    pub(crate) fn workload_handler<K: Resource>(self: &Arc<Self>) -> impl FnMut(Event<K>) + Clone + Send + use<K> {
        let changes = self.clone();
        move |event| {
            if let Event::Apply(object) | Event::InitApply(object) | Event::Delete(object) = event
                && let Some(service) = owning_service(&object)
            {
                changes.record(|batch| batch.workloads.extend([service]));
            }
        }
    }
}

/// The parts of an object's metadata whose change requires work. A write to the object's status changes none of them.
#[derive(Clone, PartialEq)]
struct Trigger {
    uid: Option<String>,
    generation: Option<i64>,
    deleting: bool,
    paused: bool,
    accepted_store: Option<String>,
    inherited: InheritedMetadata,
}

impl Trigger {
    fn of<K: Resource>(object: &K) -> Self {
        let meta = object.meta();
        Self {
            uid: meta.uid.clone(),
            generation: meta.generation,
            deleting: meta.deletion_timestamp.is_some(),
            paused: object.annotations().get(PAUSED_ANNOTATION).is_some_and(|value| value == "true"),
            accepted_store: object.annotations().get(ACCEPT_STORE_ANNOTATION).cloned(),
            inherited: inherited_metadata(meta),
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use warren_crds::FederatedRoom;

    use super::*;

    fn room(name: &str, generation: i64, version: &str) -> FederatedRoom {
        let metadata = json!({"name": name, "namespace": "chat", "generation": generation, "resourceVersion": version});
        serde_json::from_value(json!({"metadata": metadata, "spec": {"serviceRef": {"name": "chat"}}})).unwrap()
    }

    fn list(rooms: &[(&str, i64)]) -> Vec<Event<FederatedRoom>> {
        let rooms = rooms.iter().map(|(name, generation)| Event::InitApply(room(name, *generation, "1")));
        [Event::Init].into_iter().chain(rooms).chain([Event::InitDone]).collect()
    }

    fn taken(changes: &Changes) -> Vec<String> {
        changes.take().objects.into_iter().map(|object| object.name).collect()
    }

    #[test]
    fn status_write_after_a_list_is_not_a_change() {
        let changes = Arc::<Changes>::default();
        let mut handle = changes.object_handler(ObjectKind::FederatedRoom);
        list(&[("a", 1), ("b", 1)]).into_iter().for_each(&mut handle);
        assert_eq!(taken(&changes), [""; 0], "nothing is collected before the start");
        handle(Event::Apply(room("a", 1, "2")));
        handle(Event::Apply(room("b", 2, "3")));
        assert_eq!(taken(&changes), ["b"]);
    }

    #[test]
    fn repeated_list_yields_only_the_missed_changes() {
        let changes = Arc::<Changes>::default();
        let mut handle = changes.object_handler(ObjectKind::FederatedRoom);
        list(&[("deleted", 1), ("edited", 1), ("same", 1)]).into_iter().for_each(&mut handle);
        changes.start();
        list(&[("created", 1), ("edited", 2), ("same", 1)]).into_iter().for_each(&mut handle);
        assert_eq!(taken(&changes), ["created", "deleted", "edited"]);
    }
}
