//! The Events that announce changes of a status.

use k8s_openapi::api::core::v1::ObjectReference;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use kube::Resource;
use kube::runtime::events::{Event, EventType};
use warren_crds::FederationPeer;
use warren_crds::status::{FederatedRoomStatus, MucServiceStatus, RoomPeer, ServiceProblem};
use warren_model::PeeringStatus;

use super::degraded::SEVERAL;
use super::{Kind, Observed};
use crate::build::Item;
use crate::conditions::{get, names as n};
use crate::reason::Reason;

/// The API server's limits on the fields of an Event.
const MAX_NOTE_BYTES: usize = 1024;
const MAX_ACTION_BYTES: usize = 128;

/// Returns an Event for each peer that has joined, become unreachable or been rejected.
///
/// Each Event names the FederationPeer as its secondary object. Otherwise, Events that have the same reason but concern
/// different peers would be merged into one series, and only the first Event's text would be kept.
pub(super) fn peer_events(observed: &Observed<'_>, old: &FederatedRoomStatus, new: &FederatedRoomStatus) -> Vec<Event> {
    let namespace = observed.item.services.first().map(|service| service.0.clone());
    let event_for = |peer: &RoomPeer| {
        // A full list omits healthy peers, whose return to the list is no event.
        let is_full = old.peers.len() == FederatedRoomStatus::MAX_PEERS;
        let unlisted = if is_full { PeeringStatus::Joined } else { PeeringStatus::Idle };
        let before = old.peers.iter().find(|p| p.peer == peer.peer).map_or(unlisted, |p| p.state);
        let (type_, reason) = match peer.state {
            PeeringStatus::Joined if before != PeeringStatus::Joined => (EventType::Normal, Reason::PeerJoined),
            PeeringStatus::Unreachable if before != PeeringStatus::Unreachable => {
                (EventType::Warning, Reason::PeerLost)
            }
            PeeringStatus::Rejected if before != PeeringStatus::Rejected => (EventType::Warning, Reason::PeerRejected),
            _ => return None,
        };
        let cause = get(&new.conditions, n::FEDERATED).filter(|federated| federated.reason == reason.as_str());
        let secondary = ObjectReference {
            api_version: Some(FederationPeer::api_version(&()).into_owned()),
            kind: Some(FederationPeer::kind(&()).into_owned()),
            namespace: namespace.clone(),
            name: Some(peer.peer.clone()),
            ..ObjectReference::default()
        };
        Some(Event {
            type_,
            reason: reason.to_string(),
            note: Some(note(cause.map_or(&peer.peer, |federated| &federated.message))),
            action: "Federate".to_owned(),
            secondary: Some(secondary),
        })
    };
    new.peers.iter().filter_map(event_for).collect()
}

/// Returns an Event for each problem of a service that has started or ended.
pub(super) fn problem_events(old: &[ServiceProblem], new: &[ServiceProblem]) -> Vec<Event> {
    let lacks = |all: &[ServiceProblem], problem: &ServiceProblem| {
        let mut alike = all.iter().filter(|other| other.reason == problem.reason);
        !alike.any(|other| other.subject == problem.subject || other.subject == SEVERAL || problem.subject == SEVERAL)
    };
    let started = new.iter().filter(|problem| lacks(old, problem));
    let started = started.map(|p| problem_started(&p.reason, &p.subject, &format!("{}: {}", p.subject, p.message)));
    // `new` is truncated to `MAX_PROBLEMS`. If it is full, a missing problem may still exist, so do not announce its
    // end.
    let ended = old.iter().filter(|problem| lacks(new, problem) && new.len() < MucServiceStatus::MAX_PROBLEMS);
    started.chain(ended.map(|problem| problem_resolved(&problem.reason, &problem.subject))).collect()
}

/// Returns an Event if the reason of a peer's `Degraded` condition has changed.
pub(super) fn degraded_event(old: &[Condition], new: &[Condition]) -> Option<Event> {
    let degraded = |conditions| get(conditions, n::DEGRADED).filter(|degraded| degraded.status == "True");
    fault_event("peer", degraded(old), degraded(new))
}

/// Returns an Event if the fault in a room's `Paging` condition has changed.
pub(super) fn paging_event(old: &[Condition], new: &[Condition]) -> Option<Event> {
    let fault = |conditions| get(conditions, n::PAGING).filter(|paging| paging.status == "False");
    fault_event("room", fault(old), fault(new))
}

fn fault_event(subject: &str, old: Option<&Condition>, new: Option<&Condition>) -> Option<Event> {
    match (old, new) {
        (Some(before), Some(now)) if before.reason == now.reason => None,
        (_, Some(now)) => Some(problem_started(&now.reason, subject, &now.message)),
        (before, None) => Some(problem_resolved(&before?.reason, subject)),
    }
}

fn problem_started(reason: &str, subject: &str, message: &str) -> Event {
    // Events with the same reason and action are merged into one series, which keeps only the first note. Put the
    // subject into the action to keep different subjects apart.
    let mut action = format!("Monitor {subject}");
    action.truncate(action.floor_char_boundary(MAX_ACTION_BYTES));
    Event { type_: EventType::Warning, reason: reason.to_owned(), note: Some(note(message)), action, secondary: None }
}

fn problem_resolved(reason: &str, subject: &str) -> Event {
    let message = format!("{subject}: {reason} is no longer reported");
    Event { type_: EventType::Normal, ..problem_started(&format!("{reason}Resolved"), subject, &message) }
}

fn note(message: &str) -> String {
    message[..message.floor_char_boundary(MAX_NOTE_BYTES)].to_owned()
}

/// Returns a warning if the service has switched to another database, which does not contain its previous rooms.
pub(super) fn database_changed_event(old: &MucServiceStatus, new: &MucServiceStatus) -> Option<Event> {
    (old.database.as_ref()? != new.database.as_ref()?).then(|| Event {
        type_: EventType::Warning,
        reason: Reason::DatabaseChanged.to_string(),
        note: Some(
            "spec.store refers to a different database or volume, or the database Secret was recreated; earlier \
             messages are not copied to a new database"
                .to_owned(),
        ),
        action: "Reconcile".to_owned(),
        secondary: None,
    })
}

/// Returns an Event if an accepted object has new validation warnings. The message of its `Accepted` condition holds
/// those warnings.
pub(super) fn validation_warning(old: &[Condition], new: &[Condition]) -> Option<Event> {
    let accepted =
        get(new, n::ACCEPTED).filter(|accepted| accepted.status == "True" && !accepted.message.is_empty())?;
    get(old, n::ACCEPTED).is_none_or(|before| before.message != accepted.message).then(|| Event {
        type_: EventType::Warning,
        reason: Reason::ValidationWarning.to_string(),
        note: Some(note(&accepted.message)),
        action: "Validate".to_owned(),
        secondary: None,
    })
}

/// Returns an Event if the status or the reason of `Ready` has changed.
pub(super) fn ready_event<K: Kind>(
    observed: &Observed<'_>,
    old: &K::Status,
    new: &K::Status,
) -> Option<(Event, ObjectReference)> {
    let ready = get(K::conditions(new), n::READY)?;
    let before = get(K::conditions(old), n::READY);
    if before.is_some_and(|b| (&b.status, &b.reason) == (&ready.status, &ready.reason)) {
        return None;
    }
    // Reasons such as `AwaitingNodes` are expected while a new object starts up. They make the Event a warning only if
    // the object was ready before.
    let is_normal = ready.status == "True"
        || before.is_none_or(|b| b.status != "True") && Reason::parse(&ready.reason).is_some_and(Reason::is_startup);
    let event = Event {
        type_: if is_normal { EventType::Normal } else { EventType::Warning },
        reason: ready.reason.clone(),
        note: (!ready.message.is_empty()).then(|| note(&ready.message)),
        action: "Reconcile".to_owned(),
        secondary: None,
    };
    Some((event, reference::<K>(observed.item)))
}

pub(super) fn reference<K: Kind>(item: &Item) -> ObjectReference {
    ObjectReference {
        api_version: Some(K::api_version(&()).into_owned()),
        kind: Some(K::kind(&()).into_owned()),
        namespace: Some(item.name.namespace.clone()),
        name: Some(item.name.name.clone()),
        uid: Some(item.uid.clone()),
        ..ObjectReference::default()
    }
}
