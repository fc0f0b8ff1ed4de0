//! Diagnoses why the pods of a service do not run, from the status of the Deployment and its pods.
//!
//! Each message includes a remedy. The message stays the same while Kubernetes retries, so that retries cause no status
//! writes.

use std::borrow::Borrow;

use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::api::core::v1::{ContainerStatus, Pod};
use kube::ResourceExt;

use crate::reason::{Reason, Validation};
use crate::validate::sanitise_message;

/// A problem that prevents pods from running.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PodFailure {
    /// The reason for a status condition.
    pub reason: Reason,
    /// The message for a status condition.
    pub message: String,
}

/// Returns the first problem that prevents a service's pods from running. The newest pods are checked first.
pub fn diagnose<P: Borrow<Pod>>(deployment: Option<&Deployment>, pods: &[P]) -> Option<PodFailure> {
    let conditions = deployment.and_then(|d| d.status.as_ref()?.conditions.as_deref()).unwrap_or_default();
    // If a quota, an admission controller or Pod Security rejects a pod, that pod never exists. The error then appears
    // only in the Deployment's conditions.
    let refused = conditions.iter().find(|c| c.type_ == "ReplicaFailure" && c.status == "True");
    if let Some(refused) = refused {
        let message = refused.message.as_deref().unwrap_or_default();
        let remedy = "raise the quota, reduce spec.resources, or relax the admission policy";
        let message = format!("cannot create pods; {remedy}: {}", sanitise_message(message));
        return Some(PodFailure { reason: Reason::PodsRefused, message });
    }
    let mut pods: Vec<&Pod> = pods.iter().map(Borrow::<Pod>::borrow).collect();
    pods.retain(|pod| pod.metadata.deletion_timestamp.is_none());
    pods.sort_by_key(|pod| std::cmp::Reverse((pod.metadata.creation_timestamp.clone(), pod.name_any())));
    let deadline_exceeded = conditions.iter().any(|c| c.reason.as_deref() == Some("ProgressDeadlineExceeded"));
    let message = "the new pods are running but not ready; check their logs";
    pods.into_iter()
        .find_map(diagnose_pod)
        .or(deadline_exceeded.then(|| PodFailure { reason: Reason::PodsNotReady, message: message.to_owned() }))
}

fn diagnose_pod(pod: &Pod) -> Option<PodFailure> {
    let status = pod.status.as_ref()?;
    let unscheduled = status.conditions.iter().flatten().find(|c| c.type_ == "PodScheduled" && c.status == "False");
    if let Some(unscheduled) = unscheduled {
        let cause = unscheduled.message.as_deref().unwrap_or_default();
        let remedy = "add the missing resources, or relax spec.resources or spec.podTemplate";
        let message = format!("cannot schedule a pod; {remedy}: {}", sanitise_message(cause));
        return Some(PodFailure { reason: Reason::Unschedulable, message });
    }
    status.container_statuses.iter().flatten().find_map(diagnose_container)
}

fn diagnose_container(container: &ContainerStatus) -> Option<PodFailure> {
    let waiting = container.state.as_ref().and_then(|state| state.waiting.as_ref());
    let (reason, message) = match waiting.and_then(|w| w.reason.as_deref()) {
        Some("ErrImagePull" | "ImagePullBackOff" | "InvalidImageName" | "ErrImageNeverPull") => (
            Reason::ImagePullFailed,
            format!(
                "the image {:?} cannot be pulled; correct spec.image (default: the operator's --image), or name a Secret \
                 in spec.podTemplate.imagePullSecrets",
                container.image
            ),
        ),
        Some("CreateContainerConfigError") => {
            let cause = waiting.and_then(|w| w.message.as_deref()).unwrap_or_default();
            let remedy = "create the missing object, or correct the field that refers to it";
            (Reason::PodConfigInvalid, format!("cannot create the container; {remedy}: {}", sanitise_message(cause)))
        }
        _ if container.ready || container.restart_count == 0 => return None,
        _ => {
            let last = container.last_state.as_ref().and_then(|state| state.terminated.as_ref())?;
            if last.exit_code == 0 {
                return None;
            }
            // The termination message holds the last lines of the container's log. Normally, the final line gives the
            // cause of the exit. An invalid command line is the exception: the cause then starts with `error: `, and
            // usage advice follows it.
            let log = last.message.as_deref().unwrap_or_default().trim_end();
            let usage_error = log.lines().rfind(|line| line.starts_with("error: "));
            let cause_line = usage_error.or_else(|| log.lines().last()).unwrap_or_default();
            let message = format!("pods exit with code {}: {}", last.exit_code, sanitise_message(cause_line));
            if cause_line.contains("DatabaseInUse") {
                (Reason::Invalid(Validation::DatabaseInUse), message)
            } else {
                (Reason::PodsEnd, format!("{message}; see `kubectl logs --previous`"))
            }
        }
    };
    Some(PodFailure { reason, message })
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{Value, json};

    #[allow(clippy::needless_pass_by_value, reason = "callers pass a json! literal")]
    fn pod(status: Value) -> Pod {
        serde_json::from_value(json!({"metadata": {"name": "chat-1"}, "status": status})).unwrap()
    }

    fn container(more: &Value) -> Pod {
        let mut container = json!({"name": "muc-node", "image": "warren/none:1", "imageID": "", "ready": false,
            "restartCount": 0});
        container.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
        pod(json!({"containerStatuses": [container]}))
    }

    fn diagnosis_of(pod: Pod) -> Option<(&'static str, String)> {
        diagnose(None, &[pod]).map(|t| (t.reason.as_str(), t.message))
    }

    #[test]
    fn image_pull_failure_has_a_stable_message() {
        let waiting = |reason: &str, message: &str| {
            diagnosis_of(container(&json!({"state": {"waiting": {"reason": reason, "message": message}}})))
        };
        let first = waiting("ErrImagePull", "rpc error: not found").unwrap();
        assert_eq!(first.0, "ImagePullFailed");
        assert!(first.1.contains("warren/none:1") && first.1.contains("spec.image"), "{}", first.1);
        assert_eq!(waiting("ImagePullBackOff", "Back-off pulling").unwrap(), first);
        assert_eq!(waiting("ContainerCreating", ""), None, "a starting container is not a failure");
    }

    #[test]
    fn container_exit_reports_the_cause_from_the_log() {
        let log = "starting\nmuc-node: DatabaseInUse: db belongs to the service a\n";
        let ended = json!({"restartCount": 3, "lastState": {"terminated": {"exitCode": 1, "message": log}}});
        let (reason, message) = diagnosis_of(container(&ended)).unwrap();
        assert_eq!(reason, "DatabaseInUse");
        assert!(message.ends_with("belongs to the service a"), "{message}");
        let log = "error: --store: it must begin with sqlite:\n\nFor more information, try '--help'.\n";
        let ended = json!({"restartCount": 3, "lastState": {"terminated": {"exitCode": 2, "message": log}}});
        let message = diagnosis_of(container(&ended)).unwrap().1;
        assert!(message.contains("it must begin with") && message.contains("kubectl logs"), "{message}");
        let mut recovered = ended;
        recovered["ready"] = json!(true);
        assert_eq!(diagnosis_of(container(&recovered)), None, "the container has recovered");
    }

    #[test]
    fn pods_that_never_become_ready_are_reported() {
        let late = json!([{"type": "Progressing", "status": "False", "reason": "ProgressDeadlineExceeded"}]);
        let deployment: Deployment = serde_json::from_value(json!({"status": {"conditions": late}})).unwrap();
        let reason = |pod: Pod| diagnose(Some(&deployment), &[pod]).unwrap().reason.as_str();
        assert_eq!(reason(container(&json!({"state": {"running": {}}}))), "PodsNotReady");
        let missing = json!({"state": {"waiting": {"reason": "ErrImagePull"}}});
        assert_eq!(reason(container(&missing)), "ImagePullFailed", "the more specific cause takes precedence");
    }

    #[test]
    fn quota_and_scheduling_failures_are_reported() {
        let conditions = json!([{"type": "ReplicaFailure", "status": "True", "message": "exceeded quota: few"}]);
        let deployment = json!({"status": {"conditions": conditions}});
        let deployment: Deployment = serde_json::from_value(deployment).unwrap();
        let found = diagnose::<Pod>(Some(&deployment), &[]).unwrap();
        let has_details = ["raise the quota", "exceeded quota"].iter().all(|part| found.message.contains(part));
        assert!(found.reason == Reason::PodsRefused && has_details, "{found:?}");
        let full = json!({"conditions": [{"type": "PodScheduled", "status": "False", "message": "0/3 nodes"}]});
        let (reason, message) = diagnosis_of(pod(full)).unwrap();
        assert!(
            reason == "Unschedulable" && message.contains("relax spec.resources") && message.ends_with(": 0/3 nodes"),
            "{message}"
        );
    }
}
