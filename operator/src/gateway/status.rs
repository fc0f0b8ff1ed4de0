//! Adds the problems that only Kubernetes shows, such as a pod that cannot start, to the status that the nodes report.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use kube::ResourceExt;
use warren_admin::{Error, ErrorKind, Problem, Severity, Status};
use warren_crds::MucService;
use warren_crds::status::ProblemSeverity;

use crate::build::{ServiceKey, service_of};
use crate::conditions::{get, names as n};
use crate::reason::Reason;
use crate::report::is_found_by_operator;
use crate::stores::Stores;

/// The maximum number of refused rooms and peers in a status.
const MAX_REFUSED_RESOURCES: usize = 20;

/// Combines the status that the nodes have `reported` with the problems that the operator has found, including the
/// `refused` rooms and peers. If no node has responded, the result lists no nodes and reports that as a problem.
pub(super) fn complete(
    reported: Result<Status, Error>,
    service: &MucService,
    refused: Vec<Problem>,
) -> Result<Status, Error> {
    let describe = format!(
        "Run `kubectl describe mucservice {} -n {}`.",
        service.name_any(),
        service.namespace().unwrap_or_default()
    );
    let mut status = match reported {
        Ok(status) => status,
        Err(error) if error.kind == ErrorKind::Unavailable => Status {
            domain: service.spec.domain.clone(),
            problems: vec![problem(Reason::AwaitingNodes.as_str(), Severity::Error, "pods", &error.message, &describe)],
            ..Status::default()
        },
        Err(error) => return Err(error),
    };
    let recorded = service.status.iter().flat_map(|status| &status.problems);
    status.problems.extend(recorded.filter(|found| is_found_by_operator(found)).map(|found| {
        let severity = if found.severity == ProblemSeverity::Error { Severity::Error } else { Severity::Warning };
        problem(&found.reason, severity, &found.subject, &found.message, &describe)
    }));
    status.problems.extend(refused);
    status.problems.sort_by_key(|problem| problem.severity);
    Ok(status)
}

/// Returns a warning for each FederationPeer and FederatedRoom of `service` whose latest edit was refused.
pub(super) fn refused_resources(stores: &Stores, service: &ServiceKey) -> Vec<Problem> {
    let (peers, rooms) = (stores.peers.state(), stores.rooms.state());
    let peers = peers.iter().filter_map(|parsed| parsed.0.as_ref().ok());
    let peers = peers.filter(|peer| peer.metadata.namespace.as_ref() == Some(&service.0));
    let peers = peers.filter_map(|peer| refusal("FederationPeer", peer, &peer.status.as_ref()?.conditions));
    // Omit rooms from namespaces that the service does not allow. Otherwise, any user of the cluster could add warnings
    // to this status by creating such a room.
    let rooms = rooms.iter().filter_map(|parsed| parsed.0.as_ref().ok()).filter(|room| service_of(room) == *service);
    let rooms = rooms.filter_map(|room| refusal("FederatedRoom", room, &room.status.as_ref()?.conditions));
    let mut all: Vec<_> = peers.chain(rooms.filter(|problem| problem.reason != "NamespaceNotAllowed")).collect();
    all.sort_by(|a, b| a.subject.cmp(&b.subject));
    all.truncate(MAX_REFUSED_RESOURCES);
    all
}

fn refusal(kind: &str, resource: &impl ResourceExt, conditions: &[Condition]) -> Option<Problem> {
    let invalid = get(conditions, n::ACCEPTED).filter(|accepted| accepted.status == "False");
    let refused = invalid.or(get(conditions, n::PROGRAMMED).filter(|c| c.reason == Reason::NodeRejected.as_str()))?;
    let (namespace, name) = (resource.namespace().unwrap_or_default(), resource.name_any());
    let remedy = format!("Run `kubectl edit {} {name} -n {namespace}`.", kind.to_lowercase());
    Some(problem(&refused.reason, Severity::Warning, &format!("{kind} {namespace}/{name}"), &refused.message, &remedy))
}

fn problem(reason: &str, severity: Severity, subject: &str, message: &str, remedy: &str) -> Problem {
    Problem {
        reason: reason.to_owned(),
        severity,
        subject: subject.to_owned(),
        message: message.to_owned(),
        remedy: remedy.to_owned(),
        since: None,
        nodes: Vec::new(),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn status_without_a_responding_node_names_the_pod_failure() {
        let problems = json!([
            {"reason": "ImagePullFailed", "severity": "Warning", "subject": "pods", "message": "no such image"},
            {"reason": "StoreUnavailable", "severity": "Error", "subject": "store", "message": "out of date"},
        ]);
        let service = json!({"metadata": {"name": "chat", "namespace": "a"}, "status": {"problems": problems},
            "spec": {"domain": "rooms.lit", "homeDomains": ["lit"], "transport": {"s2s": {}}}});
        let service: MucService = serde_json::from_value(service).unwrap();
        let status = complete(Err(Error::new(ErrorKind::Unavailable, "refused")), &service, Vec::new()).unwrap();
        let reasons: Vec<_> = status.problems.iter().map(|problem| problem.reason.as_str()).collect();
        assert_eq!(reasons, ["AwaitingNodes", "ImagePullFailed"]);
        assert!(status.users_affected());
        assert!(complete(Err(Error::new(ErrorKind::Unsupported, "old")), &service, Vec::new()).is_err());
    }
}
