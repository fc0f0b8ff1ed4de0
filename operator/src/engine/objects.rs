//! What the operator remembers about each object between reconciliations. It forgets this when the object is deleted.

use std::collections::{BTreeSet, HashMap};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use kube::{Resource, ResourceExt};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use tokio::time::Instant;
use warren_model::{Generation, ObjectName};

use crate::apply::Programmed;
use crate::build::Item;
use crate::diagnosis::PodFailure;

/// The result of applying an object, from which its status is computed later.
#[derive(Clone, Debug)]
pub(super) struct Outcome {
    /// The desired state that was applied.
    pub item: Arc<Item>,
    pub programmed: Programmed,
    /// For services: the problem that prevents pods from running.
    pub pod_failure: Option<PodFailure>,
}

/// The last server-side apply of an object that a MucService owns: the body that was sent, and the object's fingerprint
/// afterwards. The fingerprint is the generation, or the resource version for a kind without one.
type AppliedChild = (Value, Value);

#[derive(Default)]
struct State {
    uid: String,
    outcome: Option<Outcome>,
    /// The resource version and the JSON of the last status that was written, until the watch cache shows that write.
    written_status: Option<(Option<String>, String)>,
    waiting_since: Option<Instant>,
    /// The generation of the latest edit, until the status shows its result. While it is set, the room is queued with
    /// `Priority::Edit`.
    edit: Option<Generation>,
    /// The last apply of each Kubernetes object that this MucService owns, keyed by kind and name.
    children: HashMap<(String, String), AppliedChild>,
}

/// The state of each object in the plan.
#[derive(Default)]
pub(crate) struct Objects {
    states: Mutex<HashMap<ObjectName, State>>,
    stuck: Mutex<BTreeSet<ObjectName>>,
}

impl Objects {
    fn lock(&self) -> MutexGuard<'_, HashMap<ObjectName, State>> {
        self.states.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Accesses the state of `item`. An object that was deleted and created again starts with an empty state.
    fn with<T>(&self, item: &Item, access: impl FnOnce(&mut State) -> T) -> T {
        let mut states = self.lock();
        let state = states.entry(item.name.clone()).or_default();
        if state.uid != item.uid {
            *state = State { uid: item.uid.clone(), ..State::default() };
        }
        access(state)
    }

    /// Discards the state of a deleted object.
    pub(super) fn forget(&self, name: &ObjectName) {
        self.lock().remove(name);
        self.set_stuck(name, false);
    }

    /// Returns the last apply of `child`, a Kubernetes object that the MucService `item` owns.
    pub fn last_applied(&self, item: &Item, child: &impl Resource<DynamicType = ()>) -> Option<AppliedChild> {
        self.with(item, |state| state.children.get(&child_key(child)).cloned())
    }

    /// Records that `child` was applied, so that it is not applied again while it is unchanged.
    pub fn record_applied(&self, item: &Item, child: &impl Resource<DynamicType = ()>, applied: AppliedChild) {
        self.with(item, |state| state.children.insert(child_key(child), applied));
    }

    /// Records whether a MucService is stuck: the operator cannot apply one of its Kubernetes objects, or an object of
    /// that name has another owner. Services upgrade to a new release one at a time, and a stuck service does not hold
    /// up the others.
    pub fn set_stuck(&self, service: &ObjectName, is_stuck: bool) {
        let mut stuck = self.stuck.lock().unwrap_or_else(PoisonError::into_inner);
        if is_stuck {
            stuck.insert(service.clone());
        } else {
            stuck.remove(service);
        }
    }

    pub(super) fn stuck(&self) -> BTreeSet<ObjectName> {
        self.stuck.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Returns how long an object has waited for a dependency. The first call starts the timer, and the outcome
    /// `Programmed::Yes` clears it.
    pub(super) fn time_waiting(&self, item: &Item) -> Duration {
        self.with(item, |state| state.waiting_since.get_or_insert_with(Instant::now).elapsed())
    }

    pub(super) fn record_outcome(&self, outcome: Outcome) {
        self.with(&outcome.item.clone(), |state| {
            if outcome.programmed == Programmed::Yes {
                state.waiting_since = None;
            }
            state.outcome = Some(outcome);
        });
    }

    pub(super) fn outcome(&self, name: &ObjectName) -> Option<Outcome> {
        self.lock().get(name)?.outcome.clone()
    }

    /// Marks a room as edited, so that it is queued with `Priority::Edit`. [`Objects::record_reported`] clears the
    /// mark.
    pub(super) fn mark_edited(&self, item: &Item) {
        self.with(item, |state| state.edit = Some(item.generation));
    }

    pub(super) fn is_edited(&self, name: &ObjectName) -> bool {
        self.lock().get(name).is_some_and(|state| state.edit.is_some())
    }

    /// Records that the object's status shows `outcome`. This clears the edit mark, unless the edit is still on its way
    /// to the pods.
    pub(super) fn record_reported(&self, outcome: &Outcome) {
        if matches!(outcome.programmed, Programmed::Yes | Programmed::Skipped | Programmed::Rejected(_))
            && let Some(state) = self.lock().get_mut(&outcome.item.name)
        {
            state.edit.take_if(|edit| *edit <= outcome.item.generation);
        }
    }

    pub(super) fn record_status(&self, name: &ObjectName, uid: &str, version: Option<String>, status: &impl Serialize) {
        let json = serde_json::to_string(status).unwrap_or_default();
        // The object may have been deleted during the write.
        if let Some(state) = self.lock().get_mut(name).filter(|state| state.uid == uid) {
            state.written_status = Some((version, json));
        }
    }

    /// Returns the last status that was written, unless the cache has caught up with it. `cached_version` is the
    /// resource version of the cached status.
    pub(super) fn newer_status<S: DeserializeOwned>(
        &self,
        name: &ObjectName,
        cached_version: Option<&str>,
    ) -> Option<S> {
        let number = |version: Option<&str>| version.and_then(|version| version.parse::<u64>().ok());
        let mut states = self.lock();
        let written = &mut states.get_mut(name)?.written_status;
        written.take_if(|(version, _)| number(version.as_deref()) <= number(cached_version));
        serde_json::from_str(&written.as_ref()?.1).ok()
    }
}

fn child_key<C: Resource<DynamicType = ()>>(child: &C) -> (String, String) {
    (C::kind(&()).into_owned(), child.name_any())
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use warren_model::ObjectKind;

    use super::*;
    use crate::build::{Details, Verdict};

    fn item(uid: &str, generation: i64) -> Item {
        Item {
            name: ObjectName { kind: ObjectKind::FederatedRoom, namespace: "chat".to_owned(), name: "tea".to_owned() },
            uid: uid.to_owned(),
            generation: Generation(generation),
            paused: false,
            services: Vec::new(),
            verdict: Verdict::Waiting,
            warnings: String::new(),
            grants: None,
            details: Details::Peer,
        }
    }

    #[test]
    fn nothing_is_kept_about_a_deleted_or_replaced_object() {
        let (objects, old, new) = (Objects::default(), item("old", 1), item("new", 1));
        let child = k8s_openapi::api::core::v1::Service::default();
        objects.record_applied(&old, &child, (json!({}), json!(1)));
        assert!(objects.last_applied(&old, &child).is_some());
        assert!(objects.last_applied(&new, &child).is_none());
        objects.set_stuck(&new.name, true);
        objects.forget(&new.name);
        objects.record_status(&new.name, &new.uid, None, &"a write that was in progress");
        assert!(objects.lock().is_empty() && objects.stuck().is_empty());
    }

    #[test]
    fn edit_keeps_its_priority_until_its_result_is_reported() {
        let objects = Objects::default();
        objects.mark_edited(&item("u", 2));
        for (generation, programmed, is_edited) in
            [(1, Programmed::Yes, true), (2, Programmed::NoNodes, true), (2, Programmed::Yes, false)]
        {
            let outcome = Outcome { item: Arc::new(item("u", generation)), programmed, pod_failure: None };
            objects.record_reported(&outcome);
            assert_eq!(objects.is_edited(&outcome.item.name), is_edited, "{outcome:?}");
        }
    }

    #[test]
    fn written_status_is_used_until_the_cache_catches_up() {
        let (objects, item) = (Objects::default(), item("u", 1));
        objects.time_waiting(&item);
        objects.record_status(&item.name, &item.uid, Some("10".to_owned()), &true);
        let newer = [None, Some("9"), Some("10"), Some("9")].map(|cached| objects.newer_status(&item.name, cached));
        assert_eq!(newer, [Some(true), Some(true), None, None]);
    }
}
