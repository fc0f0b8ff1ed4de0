//! The conditions and messages that MucServices, FederationPeers and FederatedRooms share.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use warren_model::cluster::NODE_PROTOCOL;
use warren_model::{Body, ServiceConfig};

use super::Observed;
use crate::apply::Programmed;
use crate::build::{Details, Item, Verdict};
use crate::conditions::{ConditionStatus, get, is_true, names as n, set};
use crate::pods::Connectivity;
use crate::reason::Reason;

/// Sets `Accepted`, `Programmed` and `Paused`, which all kinds have.
pub(super) fn set_common_conditions(observed: &Observed<'_>, conditions: &mut Vec<Condition>) {
    let (generation, now) = (observed.generation(), &observed.now);
    let accepted = match &observed.item.verdict {
        Verdict::Accepted(_) => (ConditionStatus::True, Reason::Accepted, observed.item.warnings.clone()),
        Verdict::Refused(refusal) => (ConditionStatus::False, refusal.reason, refusal.message.clone()),
        Verdict::Waiting => {
            (ConditionStatus::Unknown, Reason::AwaitingSecret, "a Secret has not been read yet".to_owned())
        }
    };
    set(conditions, n::ACCEPTED, (accepted.0, accepted.1, &accepted.2), generation, now);
    let was_programmed = is_true(conditions, n::PROGRAMMED, generation);
    let programmed = match &observed.programmed {
        Programmed::Yes => Some((ConditionStatus::True, Reason::Programmed, String::new())),
        // Leave the condition `True`: the pods' database still has the object while the pods are unreachable. Pods
        // with another protocol number are different, because they go on serving without any change of a Secret.
        Programmed::NoNodes if was_programmed && observed.connectivity.other_protocol.is_none() => None,
        Programmed::NoNodes => {
            let (reason, message) = explain_unreachable(observed);
            Some((ConditionStatus::False, reason, message))
        }
        Programmed::Failed(error) => {
            let message = format!("cannot apply {error}; retrying");
            Some((ConditionStatus::False, Reason::ApplyFailed, message))
        }
        Programmed::Pending(cause) => Some((ConditionStatus::False, Reason::AwaitingAck, cause.to_string())),
        Programmed::Rejected(refusal) => {
            let field = if refusal.field.is_empty() { String::new() } else { format!("{}: ", refusal.field) };
            Some((
                ConditionStatus::False,
                Reason::NodeRejected,
                format!("{field}{} ({})", refusal.message, refusal.reason),
            ))
        }
        Programmed::Foreign(child) => {
            let message =
                format!("{child} exists and does not belong to this service; delete it, or rename the MucService");
            Some((ConditionStatus::False, Reason::ForeignObject, message))
        }
        Programmed::Skipped if observed.view.is_absent() => {
            let message = "no version of the object is in effect: none has been applied, or its permission has ended";
            Some((ConditionStatus::False, Reason::AwaitingAck, message.to_owned()))
        }
        // The pods keep the version that was last applied, so the condition is unchanged.
        Programmed::Skipped if get(conditions, n::PROGRAMMED).is_some() => None,
        Programmed::Skipped => {
            Some((ConditionStatus::False, Reason::AwaitingAck, "the object has not been sent to the pods".to_owned()))
        }
    };
    if let Some((status, reason, message)) = programmed {
        set(conditions, n::PROGRAMMED, (status, reason, &message), generation, now);
    }
    if observed.item.paused {
        let message = "the spec is not applied while the annotation warren.chat/paused is set";
        set(conditions, n::PAUSED, (ConditionStatus::True, Reason::PausedByAnnotation, message), generation, now);
    } else {
        conditions.retain(|c| c.type_ != n::PAUSED);
    }
}

/// Returns the reason and the message for a condition when no pod is reachable.
pub(super) fn explain_unreachable(observed: &Observed<'_>) -> (Reason, String) {
    if let Some(number) = observed.connectivity.other_protocol {
        let message = format!(
            "the nodes have protocol {number} and the operator has {NODE_PROTOCOL}, so they get no changes; finish the \
             upgrade, and check that the MucService's spec.image pins no other release"
        );
        return (Reason::ProtocolMismatch, message);
    }
    match &observed.pod_failure {
        Some(failure) => (failure.reason, failure.message.clone()),
        None if is_scaled_to_zero(observed.item) => (
            Reason::AwaitingNodes,
            format!("spec.replicas is 0, so the service has no pods{}", maintenance_note(observed)),
        ),
        None => {
            let remedy = match observed.item.details {
                Details::Service { selector: Some(_), .. } => "wait for the pods to start, or check their logs",
                Details::Service { .. } => "list the nodes in an EndpointSlice (docs/reference/operator.md)",
                _ => "see the status of the MucService",
            };
            (Reason::AwaitingNodes, format!("no pod can be reached: {remedy}{}", maintenance_note(observed)))
        }
    }
}

fn is_scaled_to_zero(item: &Item) -> bool {
    item.workload().and_then(|workload| workload.deployment.spec.as_ref()?.replicas) == Some(0)
}

/// Returns a message suffix with the end of the service's announced maintenance window, or an empty string.
fn maintenance_note(observed: &Observed<'_>) -> String {
    let Verdict::Accepted(object) = &observed.item.verdict else { return String::new() };
    match &object.body {
        // Ignore a maintenance window that has already ended but is still in the spec.
        Body::Service(ServiceConfig { maintenance_until: Some(until), .. })
            if i64::try_from(until.0).is_ok_and(|until| until > observed.now.0.as_millisecond()) =>
        {
            format!("; other sites expect it back from maintenance by {until}")
        }
        _ => String::new(),
    }
}

/// Returns the condition message for pods that respond but are not connected to the XMPP server.
pub(super) fn not_connected_message(connectivity: &Connectivity) -> String {
    if connectivity.last_error.is_empty() {
        return "the pods respond, but none is reachable over XMPP".to_owned();
    }
    format!(
        "users cannot reach the rooms: {}; correct spec.transport of the MucService, the Secret that it names, or the XMPP \
         server",
        connectivity.last_error
    )
}
