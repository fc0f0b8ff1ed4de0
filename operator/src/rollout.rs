//! Follows and orders the rollouts of services.
//!
//! A release is the operator's version together with its default image. When the release changes, services roll out one
//! at a time. A bad release therefore does not break all services at once. A service starts only after the
//! previous one has finished or exceeded its Deployment's progress deadline. A change to a service's own spec rolls out
//! immediately.

use std::borrow::Borrow;
use std::collections::BTreeSet;
use std::sync::Arc;

use k8s_openapi::api::apps::v1::Deployment;
use kube::ResourceExt;
use warren_model::{ObjectKind, ObjectName};

use crate::apply::service_name;
use crate::build::{Plan, Verdict};
use crate::children::is_owned_by;
use crate::reason::Validation;
use crate::workload::{RELEASE_ANNOTATION, SPEC_DIGEST_ANNOTATION};

/// The message for [`Rollout::HeldBack`].
pub const HELD_BACK: &str = "the pods keep their image, because a new one could cut off a peer that relies on dialback; \
    set spec.auth.mechanism in each FederationPeer that has the reason AuthUndecided";

/// How far the pods of a service are from its spec.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Rollout {
    /// Exactly the wanted pods exist and are ready, or the operator has no pods to update.
    Complete,
    /// Other services get the new release first.
    AwaitingTurn,
    /// See [`is_held_back`].
    HeldBack,
    /// A pod is missing, outdated or not ready.
    InProgress,
    /// The Deployment has exceeded its progress deadline.
    Overdue,
}

impl Rollout {
    /// Reads the state from a cached Deployment. Both the cache and the Deployment's status may still describe the time
    /// before the operator's last write, which has resulted in `applied_generation`.
    pub fn of(deployment: &Deployment, applied_generation: i64) -> Self {
        let latest = deployment.metadata.generation.max(Some(applied_generation));
        let Some(status) = deployment.status.as_ref().filter(|status| status.observed_generation >= latest) else {
            return Self::InProgress;
        };
        let wanted = deployment.spec.as_ref().and_then(|spec| spec.replicas).unwrap_or(1);
        let counts = [status.replicas, status.updated_replicas, status.ready_replicas];
        if counts.iter().all(|count| count.unwrap_or_default() == wanted) {
            Self::Complete
        } else if status.conditions.iter().flatten().any(|c| c.reason.as_deref() == Some("ProgressDeadlineExceeded")) {
            Self::Overdue
        } else {
            Self::InProgress
        }
    }
}

fn annotation<'a>(deployment: &'a Deployment, name: &str) -> &'a str {
    deployment.annotations().get(name).map_or("", String::as_str)
}

/// Whether a Deployment's rollout is over: all pods have the newest template and became available, or the progress
/// deadline has passed.
///
/// A rollout that has completed stays settled, even if its pods fail later. A rollout that misses its deadline no
/// longer blocks other services, and the failure is reported in the status of its `MucService`.
fn is_settled(deployment: &Deployment) -> bool {
    let wanted = deployment.spec.as_ref().and_then(|spec| spec.replicas).unwrap_or(1);
    let Some(status) = &deployment.status else { return false };
    let has_reason = |reason: &str| status.conditions.iter().flatten().any(|c| c.reason.as_deref() == Some(reason));
    let done = has_reason("NewReplicaSetAvailable") && status.replicas == status.updated_replicas;
    let all = [status.replicas, status.updated_replicas, status.available_replicas];
    let current = status.observed_generation >= deployment.metadata.generation;
    current
        && (done
            || has_reason("ProgressDeadlineExceeded")
            || all.iter().all(|count| count.unwrap_or_default() == wanted))
}

/// Whether `deployment` keeps its image, because a FederationPeer beside it has not chosen how it authenticates. The
/// running nodes may accept dialback for the last valid version of that peer, and new ones would cut it off.
pub fn is_held_back(plan: &Plan, deployment: &Deployment) -> bool {
    let namespace = deployment.namespace().unwrap_or_default();
    let first = ObjectName { kind: ObjectKind::FederationPeer, namespace, name: String::new() };
    let items = plan.items().range(first.clone()..).map(|(_, item)| item);
    let mut peers = items.take_while(|item| item.name.kind == first.kind && item.name.namespace == first.namespace);
    peers.any(|peer| peer.verdict.is_refused_as(Validation::AuthUndecided))
}

/// Whether the operator will roll out new releases to this Deployment. Its MucService must be accepted, not paused, and
/// not in `stuck`, the set of services whose Kubernetes objects cannot be applied.
///
/// Any other Deployment may stay on an old release indefinitely, so other services must not wait for it.
fn receives_releases(deployment: &Deployment, plan: &Plan, stuck: &BTreeSet<ObjectName>) -> bool {
    let service = (deployment.namespace().unwrap_or_default(), deployment.name_any());
    let item = plan.items().get(&service_name(&service)).filter(|item| !stuck.contains(&item.name));
    item.is_some_and(|item| {
        matches!(item.verdict, Verdict::Accepted(_)) && !item.paused && is_owned_by(deployment, item)
    }) && !is_held_back(plan, deployment)
}

/// Whether the update of the Deployment `wanted` to a new release must wait for other services. Services roll out one at
/// a time, ordered by namespace and name. `all` holds every Deployment that the operator manages.
pub fn awaits_turn(
    plan: &Plan,
    stuck: &BTreeSet<ObjectName>,
    mut all: Vec<Arc<Deployment>>,
    wanted: &Deployment,
) -> bool {
    all.retain(|deployment| receives_releases(deployment, plan, stuck));
    must_wait(&all, wanted)
}

fn must_wait<D: Borrow<Deployment>>(all: &[D], wanted: &Deployment) -> bool {
    let release = annotation(wanted, RELEASE_ANNOTATION);
    let order_key = |d: &Deployment| (d.namespace(), d.name_any());
    let is_this = |d: &Deployment| order_key(d) == order_key(wanted);
    let Some(this) = all.iter().map(Borrow::<Deployment>::borrow).find(|d| is_this(d)) else { return false };
    let is_edited = annotation(this, SPEC_DIGEST_ANNOTATION) != annotation(wanted, SPEC_DIGEST_ANNOTATION);
    if is_edited || annotation(this, RELEASE_ANNOTATION) == release {
        return false;
    }
    all.iter().map(Borrow::<Deployment>::borrow).filter(|d| !is_this(d)).any(|other| {
        if annotation(other, RELEASE_ANNOTATION) == release {
            !is_settled(other)
        } else {
            order_key(other) < order_key(this)
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::build::{Details, Item};
    use crate::validate::Refusal;
    use serde_json::json;
    use warren_model::{Body, Generation, Object, RoomConfig};

    fn deployment(name: &str, release: &str, available: i32) -> Deployment {
        let annotations = json!({RELEASE_ANNOTATION: release, SPEC_DIGEST_ANNOTATION: "w"});
        serde_json::from_value(json!({
            "metadata": {"name": name, "namespace": "chat", "generation": 2, "annotations": annotations},
            "spec": {"replicas": 2, "selector": {}, "template": {}},
            "status": {"observedGeneration": 2, "replicas": 2, "updatedReplicas": 2, "availableReplicas": available},
        }))
        .unwrap()
    }

    fn child(name: &str, release: &str, digest: &str) -> Deployment {
        let mut child = deployment(name, release, 0);
        child.annotations_mut().insert(SPEC_DIGEST_ANNOTATION.to_owned(), digest.to_owned());
        child
    }

    #[test]
    fn rollout_is_complete_only_by_a_status_of_the_applied_generation() {
        let mut deployment = deployment("a", "1", 2);
        assert_eq!(Rollout::of(&deployment, 2), Rollout::InProgress, "no pod is ready");
        deployment.status.as_mut().unwrap().ready_replicas = Some(2);
        assert_eq!(Rollout::of(&deployment, 2), Rollout::Complete);
        assert_eq!(Rollout::of(&deployment, 3), Rollout::InProgress, "the cache is stale");
        deployment.status.as_mut().unwrap().replicas = Some(3);
        assert_eq!(Rollout::of(&deployment, 2), Rollout::InProgress, "an old pod remains");
        let late = json!([{"type": "Progressing", "status": "False", "reason": "ProgressDeadlineExceeded"}]);
        deployment.status.as_mut().unwrap().conditions = serde_json::from_value(late).unwrap();
        assert_eq!(Rollout::of(&deployment, 2), Rollout::Overdue);
        deployment.metadata.generation = Some(3);
        assert_eq!(Rollout::of(&deployment, 2), Rollout::InProgress, "the status is stale");
    }

    #[test]
    fn services_roll_out_a_release_one_at_a_time() {
        let mut all = ["a", "b", "c"].map(|name| deployment(name, "1", 2));
        let waits = |all: &[Deployment]| ["a", "b", "c"].map(|name| must_wait(all, &child(name, "2", "w")));
        assert_eq!(waits(&all), [false, true, true]);
        all[0] = deployment("a", "2", 1);
        assert_eq!(waits(&all), [false, true, true], "the first rollout is in progress");
        all[0] = deployment("a", "2", 2);
        assert_eq!(waits(&all), [false, false, true]);
        all[1] = deployment("b", "2", 2);
        assert_eq!(waits(&all), [false, false, false]);
    }

    #[test]
    fn spec_change_and_new_service_roll_out_immediately() {
        let all = ["a", "b"].map(|name| deployment(name, "1", 2));
        assert!(!must_wait(&all, &child("b", "2", "something else")));
        assert!(!must_wait(&all, &child("new", "2", "w")));
    }

    #[test]
    fn excluded_deployments_do_not_block_the_rollout() {
        let owned_deployment = |name: &str, uid: &str| {
            let mut deployment = deployment(name, "1", 2);
            let owner = json!([{"apiVersion": "warren.chat/v1", "kind": "MucService", "name": name, "uid": uid,
                "controller": true}]);
            deployment.metadata.owner_references = serde_json::from_value(owner).unwrap();
            Arc::new(deployment)
        };
        let item = |name: &str, paused: bool, accepted: bool| {
            let name = service_name(&("chat".to_owned(), name.to_owned()));
            let object = Object {
                name: name.clone(),
                uid: "u".to_owned(),
                generation: Generation(1),
                digest: String::new(),
                body: Body::Room {
                    jid: "tea@rooms.lit".parse().unwrap(),
                    config: RoomConfig::default(),
                    destroy_on_delete: false,
                },
            };
            let refusal = Refusal { reason: crate::reason::Reason::ApplyFailed, message: String::new() };
            let verdict = if accepted { Verdict::Accepted(Box::new(object)) } else { Verdict::Refused(refusal) };
            let (uid, generation) = ("u".to_owned(), Generation(1));
            Item {
                name,
                uid,
                generation,
                paused,
                services: vec![],
                verdict,
                warnings: String::new(),
                grants: None,
                details: Details::Peer,
            }
        };
        let waits_for = |stuck: &[&str], paused: bool, accepted: bool, uid: &str| {
            let plan = Plan::from_iter([item("a", paused, accepted), item("b", false, true)]);
            let stuck = stuck.iter().map(|name| service_name(&("chat".to_owned(), (*name).to_owned()))).collect();
            awaits_turn(
                &plan,
                &stuck,
                vec![owned_deployment("a", uid), owned_deployment("b", "u")],
                &child("b", "2", "w"),
            )
        };
        let waits = |paused: bool, accepted: bool, uid: &str| waits_for(&[], paused, accepted, uid);
        assert!(waits(false, true, "u"));
        assert!(!waits(true, true, "u"), "it is paused");
        assert!(!waits(false, false, "u"), "it is refused");
        assert!(!waits(false, true, "somebody else"), "it has another owner");
        assert!(!waits_for(&["a"], false, true, "u"), "the API server refuses its Deployment");
    }

    #[test]
    fn pod_failure_after_a_rollout_does_not_block_others() {
        let mut all = [deployment("a", "2", 1), deployment("b", "1", 2)];
        assert!(must_wait(&all, &child("b", "2", "w")));
        let done = json!([{"type": "Progressing", "status": "True", "reason": "NewReplicaSetAvailable"}]);
        all[0].status.as_mut().unwrap().conditions = serde_json::from_value(done).unwrap();
        assert!(!must_wait(&all, &child("b", "2", "w")));
    }

    #[test]
    fn failing_rollout_blocks_others_until_its_deadline() {
        let mut all = [deployment("a", "2", 0), deployment("b", "1", 2)];
        assert!(must_wait(&all, &child("b", "2", "w")));
        let late = json!([{"type": "Progressing", "status": "False", "reason": "ProgressDeadlineExceeded"}]);
        all[0].status.as_mut().unwrap().conditions = serde_json::from_value(late).unwrap();
        assert!(!must_wait(&all, &child("b", "2", "w")));
    }
}
