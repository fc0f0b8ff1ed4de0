//! The calls `status` and `peers`, which merge the reports of all nodes.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tokio::time::timeout;
use warren_admin::{
    Encoding, Error, NodeStatus, PeerLink, PeerSummary, Peering, Problem, Reply, Severity, SiteState, Status,
};

use super::task::partition;
use super::{Context, Sink, Task};
use crate::admin::status;

/// The time that a node has to report its status, for which it needs neither the event loop nor the store.
const STATUS_TIMEOUT: Duration = Duration::from_secs(4);
/// A status without the names of the sites is better than none, if the event loop is stuck.
const NAMES_TIMEOUT: Duration = Duration::from_millis(500);
/// The time that a node has to list its peerings.
const PEERINGS_TIMEOUT: Duration = Duration::from_secs(15);

/// Reports the status of the node that runs this task.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct LocalStatus {}

impl Task for LocalStatus {
    const NAME: &'static str = "status";
    type Output = Status;

    async fn run(self, context: &Arc<Context>) -> Result<Status, Error> {
        Ok(status::local(context.health(), context.name(), context.store_location()))
    }
}

/// Lists the peerings of one node's rooms. A peering connects a local room to a room at another site.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct LocalPeerings {}

impl Task for LocalPeerings {
    const NAME: &'static str = "peerings";
    type Output = Vec<Peering>;

    async fn run(self, context: &Arc<Context>) -> Result<Vec<Peering>, Error> {
        context.on_loop(|driver| status::peerings(driver.node())).await
    }
}

impl Context {
    /// The merged status of all nodes.
    pub async fn site_status(self: &Arc<Self>) -> Status {
        merge(self.on_all(LocalStatus {}, STATUS_TIMEOUT).await)
    }
}

pub(super) async fn status(context: &Arc<Context>, out: &Sink) -> Result<(), Error> {
    let people = timeout(NAMES_TIMEOUT, context.on_loop(|driver| driver.node().site().people.clone()));
    let (mut status, people) = tokio::join!(context.site_status(), people);
    if let Ok(Ok(people)) = people {
        let names = people.sites.iter().filter_map(|(domain, list)| Some((domain, list.header.name.as_ref()?)));
        status.site_names = names.map(|(domain, name)| (domain.to_string(), name.to_string())).collect();
    }
    out.send(Reply::Status(Box::new(status))).await;
    Ok(())
}

pub(super) async fn peers(context: &Arc<Context>, out: &Sink) -> Result<(), Error> {
    let (results, statuses) = tokio::join!(
        context.on_all(LocalPeerings {}, PEERINGS_TIMEOUT),
        context.on_all(LocalStatus {}, STATUS_TIMEOUT)
    );
    // If every node failed, return an error. An empty list would wrongly suggest that there are no peerings.
    if let Some((_, Err(error))) = results.first().filter(|_| results.iter().all(|(_, result)| result.is_err())) {
        return Err(error.clone());
    }
    let (reports, notes) = partition(results, "peerings");
    let mut peerings: Vec<_> = reports.into_iter().flat_map(|(_, peerings)| peerings).collect();
    // The node that holds a site's link need not be the one that hosts the room.
    let links: BTreeMap<_, _> = merge(statuses).peers.into_iter().map(|peer| (peer.domain, peer.link)).collect();
    for peering in &mut peerings {
        peering.link = links.get(peering.peer.domain().as_str()).copied().flatten();
    }
    peerings.sort_by(|a, b| (&a.room, &a.peer).cmp(&(&b.room, &b.peer)));
    for reply in peerings.into_iter().map(Reply::Peering).chain(notes.into_iter().map(Reply::Note)) {
        out.send(reply).await;
    }
    Ok(())
}

/// Merges the nodes' reports into one status. `reports` must be sorted by node name.
fn merge(reports: Vec<(String, Result<Status, Error>)>) -> Status {
    let mut merged = Status::default();
    let (mut peers, mut problems) = (BTreeMap::new(), BTreeMap::new());
    for (node, report) in reports {
        let report = report.unwrap_or_else(|error| missing_report(node, error));
        if merged.domain.is_empty() {
            merged.domain = report.domain;
        }
        merged.files = merged.files.or(report.files);
        merged.recovery = merged.recovery.or(report.recovery);
        merged.removed_peers.extend(report.removed_peers);
        merged.nodes.extend(report.nodes);
        for peer in report.peers {
            merge_entry(peers.entry(peer.domain.clone()), peer, merge_peer);
        }
        for problem in report.problems {
            merge_entry(problems.entry((problem.reason.clone(), problem.subject.clone())), problem, merge_problem);
        }
    }
    merged.removed_peers.sort();
    merged.removed_peers.dedup();
    // Only the leader knows the last contact, and any node may report the outage.
    for problem in problems.values_mut().filter(|problem| problem.reason == status::Reason::PeerUnreachable.name()) {
        let offline = peers.get(&problem.subject).filter(|peer| peer.site.state == SiteState::Offline);
        if let Some(time) = offline.and_then(|peer| peer.site.last_contact) {
            problem.message = format!("last connected at {time:.0}; {}", problem.message);
        }
    }
    merged.peers = peers.into_values().collect();
    merged.problems = problems.into_values().collect();
    merged.problems.sort_by_key(|problem| problem.severity);
    merged
}

fn merge_entry<K: Ord, V>(entry: Entry<'_, K, V>, value: V, merge: fn(&mut V, V)) {
    match entry {
        Entry::Occupied(mut existing) => merge(existing.get_mut(), value),
        Entry::Vacant(vacant) => drop(vacant.insert(value)),
    }
}

fn merge_peer(total: &mut PeerSummary, other: PeerSummary) {
    if other.state > total.state || other.state == total.state && total.reason.is_empty() {
        (total.state, total.reason) = (other.state, other.reason);
    }
    total.peerings += other.peerings;
    total.joined += other.joined;
    total.backlog += other.backlog;
    total.lag_millis = total.lag_millis.max(other.lag_millis);
    total.archives.merge(other.archives);
    total.bytes_sent += other.bytes_sent;
    total.bytes_received += other.bytes_received;
    total.link = total.link.into_iter().chain(other.link).reduce(PeerLink::merge);
    total.site.state = total.site.state.min(other.site.state);
    // All nodes share one compact link, and one of them may not have learned of it yet.
    let has_link = total.link.is_some_and(|link| link.encoding == Some(Encoding::Compact));
    if has_link && total.site.state != SiteState::Suspended {
        total.site.state = SiteState::Connected;
    }
    total.site.expires = total.site.expires.or(other.site.expires);
    total.site.last_contact = total.site.last_contact.max(other.site.last_contact);
    if other.site.reported_at > total.site.reported_at {
        total.site.report = other.site.report;
        total.site.reported_at = other.site.reported_at;
    }
}

fn merge_problem(total: &mut Problem, other: Problem) {
    if other.severity < total.severity {
        (total.severity, total.message, total.remedy) = (other.severity, other.message, other.remedy);
    }
    total.since = total.since.into_iter().chain(other.since).min();
    total.nodes.extend(other.nodes);
}

/// Builds a placeholder status for a node that did not report. It lists the failure as a problem.
fn missing_report(node: String, error: Error) -> Status {
    let remedy = "Check the node's process and machine, and the network between the nodes. If the node has died, the \
                  other nodes take over its rooms when its lease (--ttl) expires.";
    let problem = Problem {
        reason: "NodeUnresponsive".to_owned(),
        severity: Severity::Error,
        subject: node.clone(),
        message: error.message,
        remedy: remedy.to_owned(),
        since: None,
        nodes: Vec::new(),
    };
    Status {
        nodes: vec![NodeStatus { name: node, ..NodeStatus::default() }],
        problems: vec![problem],
        ..Status::default()
    }
}

#[cfg(test)]
mod tests {
    use jiff::Timestamp;
    use warren_admin::{ErrorKind, PeeringState};

    use super::*;

    fn report(node: &str, severity: Severity, since: i64, state: PeeringState) -> (String, Result<Status, Error>) {
        let peer = PeerSummary {
            domain: "talk.denmark.lit".to_owned(),
            state,
            reason: node.to_owned(),
            peerings: 2,
            lag_millis: since.unsigned_abs(),
            ..PeerSummary::default()
        };
        let problem = Problem {
            reason: "PeerUnreachable".to_owned(),
            severity,
            subject: peer.domain.clone(),
            message: node.to_owned(),
            remedy: String::new(),
            since: Timestamp::from_second(since).ok(),
            nodes: vec![node.to_owned()],
        };
        let nodes = vec![NodeStatus { name: node.to_owned(), responded: true, ..NodeStatus::default() }];
        let domain = "rooms.wonderland.lit".to_owned();
        (node.to_owned(), Ok(Status { domain, nodes, peers: vec![peer], problems: vec![problem], ..Status::default() }))
    }

    #[test]
    fn merged_status_keeps_the_worst_state_and_the_earliest_time() {
        let merged = merge(vec![
            report("a", Severity::Warning, 5, PeeringState::Joined),
            report("b", Severity::Error, 9, PeeringState::Unreachable),
            report("c", Severity::Warning, 7, PeeringState::Idle),
        ]);
        let ([peer], [problem]) = (&merged.peers[..], &merged.problems[..]) else { panic!("{merged:?}") };
        assert_eq!((peer.state, &*peer.reason, peer.peerings, peer.lag_millis), (PeeringState::Unreachable, "b", 6, 9));
        assert_eq!((problem.severity, &*problem.message), (Severity::Error, "b"));
        assert_eq!(problem.since, Timestamp::from_second(5).ok());
        assert_eq!(problem.nodes, ["a", "b", "c"]);
    }

    #[test]
    fn site_is_not_shown_as_offline_during_a_reconnection() {
        let peer = |json: &str| serde_json::from_str::<PeerSummary>(json).unwrap();
        let mut total = peer(r#"{"state": "Joined", "site": {"state": "Offline"}}"#);
        assert_eq!(total.state_name(), "Connected");
        merge_peer(&mut total, peer(r#"{"link": {"encoding": "Compact"}, "site": {"state": "Connected"}}"#));
        assert_eq!(total.site.state, SiteState::Connected);
    }

    #[test]
    fn nodes_that_do_not_report_are_problems() {
        let failure = |node: &str, kind| (node.to_owned(), Err(Error::new(kind, "cause")));
        let merged = merge(vec![
            failure("a", ErrorKind::Internal),
            report("b", Severity::Warning, 0, PeeringState::Joined),
            failure("c", ErrorKind::Unavailable),
        ]);
        assert_eq!(merged.domain, "rooms.wonderland.lit");
        let responded: Vec<_> = merged.nodes.iter().map(|node| (&*node.name, node.responded)).collect();
        assert_eq!(responded, [("a", false), ("b", true), ("c", false)]);
        let problems: Vec<_> = merged.problems.iter().map(|problem| (&*problem.reason, problem.severity)).collect();
        let expected = [
            ("NodeUnresponsive", Severity::Error),
            ("NodeUnresponsive", Severity::Error),
            ("PeerUnreachable", Severity::Warning),
        ];
        assert_eq!(problems, expected);
    }
}
