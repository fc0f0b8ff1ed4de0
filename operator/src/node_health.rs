//! Polls the nodes of each MucService for their problems and the identity of their store. Only the leader does this.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use k8s_openapi::jiff::Timestamp;
use tokio::sync::{mpsc, watch};
use tokio::time::sleep;
use warren_admin::{PeerSummary, Problem, Recovery, Severity, SiteState, SourceState, Status};
use warren_crds::status::{MucServiceStatus, ProblemSeverity, RecoveryStatus, ServiceProblem, SiteStatus};

use crate::build::ServiceKey;
use crate::engine::random;
use crate::nodes::Nodes;
use crate::pods::{Endpoint, PodEvent, Security};
use crate::validate::sanitise_message;

/// The mean interval between two polls of one service.
const POLL_INTERVAL: Duration = Duration::from_secs(3);
/// The reason of the problem that a node reports until it has received its MucService. The operator ignores this
/// problem, because the condition `Programmed` has its cause.
const NO_SERVICE: &str = "NoService";

/// The control endpoints of a service, and the credentials for them.
type Target = (BTreeSet<Endpoint>, Security);

type Sites = BTreeMap<String, SiteStatus>;

/// The problems that the nodes of all services report.
pub struct NodeHealth {
    monitors: Mutex<HashMap<ServiceKey, Monitor>>,
    events: mpsc::UnboundedSender<PodEvent>,
}

/// The handle of the task that polls one service. The task ends after the handle is dropped.
struct Monitor {
    target: Target,
    nodes: watch::Sender<Arc<Nodes>>,
    health: watch::Receiver<Health>,
}

/// The latest results of the polls. `None` means unknown.
#[derive(Clone, Default, PartialEq)]
pub struct Health {
    problems: Option<Vec<ServiceProblem>>,
    /// The identity of the store.
    pub store_id: Option<String>,
    /// By the domain of the peer.
    sites: Sites,
    /// The number of copies of other sites' rooms.
    pub copies: Option<u64>,
    /// The latest recovery. It is unknown while `copies` is.
    pub recovery: Option<RecoveryStatus>,
}

impl NodeHealth {
    /// Creates an instance that polls no service yet. It announces changes on `events`.
    pub fn new(events: mpsc::UnboundedSender<PodEvent>) -> Self {
        Self { monitors: Mutex::default(), events }
    }

    /// Starts and stops tasks so that exactly the services in `wanted` are polled.
    pub fn sync(&self, wanted: &HashMap<ServiceKey, Target>) {
        let mut monitors = self.monitors.lock().unwrap_or_else(PoisonError::into_inner);
        monitors.retain(|service, _| wanted.contains_key(service));
        for (service, target) in wanted {
            let nodes = || Arc::new(Nodes::new(service.clone(), &target.0, target.1.clone()));
            if let Some(monitor) = monitors.get_mut(service) {
                if monitor.target != *target {
                    monitor.target = target.clone();
                    monitor.nodes.send_replace(nodes());
                }
                continue;
            }
            let (nodes, to_poll) = watch::channel(nodes());
            let (publish, health) = watch::channel(Health::default());
            tokio::spawn(poll(service.clone(), to_poll, publish, self.events.clone()));
            monitors.insert(service.clone(), Monitor { target: target.clone(), nodes, health });
        }
    }

    /// Returns the problems of `services`. `None` means unknown: the nodes of one of them have not responded since this
    /// process became the leader.
    pub fn problems(&self, services: &[ServiceKey]) -> Option<Vec<ServiceProblem>> {
        let monitors = self.monitors.lock().unwrap_or_else(PoisonError::into_inner);
        let mut all = Vec::new();
        for monitor in services.iter().filter_map(|service| monitors.get(service)) {
            all.extend_from_slice(monitor.health.borrow().problems.as_ref()?);
        }
        Some(all)
    }

    /// Returns the state of the peer `domain`, from the first of `services` that knows it.
    pub fn site(&self, services: &[ServiceKey], domain: &str) -> Option<SiteStatus> {
        let monitors = self.monitors.lock().unwrap_or_else(PoisonError::into_inner);
        services.iter().find_map(|service| monitors.get(service)?.health.borrow().sites.get(domain).cloned())
    }

    /// Returns what the nodes of `service` last reported.
    pub fn of(&self, service: &ServiceKey) -> Option<Health> {
        let monitors = self.monitors.lock().unwrap_or_else(PoisonError::into_inner);
        Some(monitors.get(service)?.health.borrow().clone())
    }
}

async fn poll(
    service: ServiceKey,
    nodes: watch::Receiver<Arc<Nodes>>,
    publish: watch::Sender<Health>,
    events: mpsc::UnboundedSender<PodEvent>,
) {
    let mut debouncer = Debouncer::default();
    let mut previous_sites = Sites::new();
    let mut previous_copies = None;
    while !publish.is_closed() {
        let current = nodes.borrow().clone();
        let mut health = publish.borrow().clone();
        let reported = match current.status().await {
            Ok(status) => {
                health.store_id = store_id(&status).or(health.store_id);
                confirm_sites(&status, &mut previous_sites, &mut health.sites);
                let copies = status.nodes.iter().map(|node| node.ready.then_some(node.copies)).sum::<Option<u64>>();
                if std::mem::replace(&mut previous_copies, copies) == copies {
                    health.copies = copies.or(health.copies);
                }
                if copies.is_some() {
                    health.recovery = status.recovery.as_ref().map(convert_recovery);
                }
                Some(status.problems)
            }
            Err(_) if current.is_empty() => Some(Vec::new()),
            // Keep the previous problems, because they may still exist. The `Available` condition already reports that
            // the pods are unreachable.
            Err(error) => {
                tracing::debug!(?service, %error, "cannot read the status of the nodes");
                None
            }
        };
        if let Some(confirmed) = reported.and_then(|problems| debouncer.update(&problems)) {
            health.problems = Some(confirmed);
        }
        let before = publish.send_replace(health.clone());
        // The receiver is dropped only during shutdown.
        if before != health {
            let _ = events.send(PodEvent::ProblemsChanged(service.clone()));
        }
        sleep(POLL_INTERVAL.mul_f64(0.75 + 0.5 * random())).await;
    }
}

/// Accepts a change of a site after two consecutive polls agree on it, so that a reconnection causes no status write.
fn confirm_sites(status: &Status, previous: &mut Sites, confirmed: &mut Sites) {
    let known = status.peers.iter().filter(|peer| peer.site.state != SiteState::Unknown);
    let current: Sites = known.map(|peer| (peer.domain.clone(), convert_site(peer))).collect();
    confirmed.retain(|domain, _| current.contains_key(domain));
    for (domain, site) in &current {
        if previous.get(domain) == Some(site) {
            confirmed.insert(domain.clone(), site.clone());
        }
    }
    *previous = current;
}

fn convert_recovery(recovery: &Recovery) -> RecoveryStatus {
    RecoveryStatus {
        id: recovery.id.chars().take(64).collect(),
        state: format!("{:?}", recovery.state),
        sources: recovery.sources.len().try_into().unwrap_or_default(),
        sources_done: recovery.count(SourceState::Done).try_into().unwrap_or_default(),
    }
}

fn convert_site(peer: &PeerSummary) -> SiteStatus {
    let site = &peer.site;
    // The API server keeps whole seconds, and a fraction would make each status differ from the stored one.
    let time = |time: jiff::Timestamp| Timestamp::from_second(time.as_second()).ok().map(Time);
    SiteStatus {
        state: format!("{:?}", site.state),
        expires: site.expires.and_then(time),
        last_contact: if site.state == SiteState::Connected { None } else { site.last_contact.and_then(time) },
        archives_equal_at: peer.archives.all_equal_at().and_then(time),
        version: site.version().map(sanitise_message),
        problem_summary: (!site.problems().is_empty()).then(|| sanitise_message(&site.problem_summary())),
    }
}

/// The identity of the nodes' store, if a node reports one that fits into the status.
fn store_id(status: &Status) -> Option<String> {
    let is_valid = |id: &&String| {
        (1..=MucServiceStatus::MAX_STORE_ID_CHARS).contains(&id.len()) && id.chars().all(|c| c.is_ascii_alphanumeric())
    };
    status.nodes.iter().map(|node| &node.store.id).find(is_valid).cloned()
}

/// Problems by reason and subject.
type Problems = BTreeMap<(String, String), ServiceProblem>;

/// Accepts the start, the end or a new wording of a problem only after two consecutive polls agree on it. A restart of
/// a pod, or a message that contains a counter, therefore causes no status writes.
#[derive(Debug, Default)]
struct Debouncer {
    previous: Option<Problems>,
    confirmed: Problems,
}

impl Debouncer {
    /// Takes the result of a poll and returns the confirmed problems. The first call returns `None`, because it has no
    /// earlier poll to compare with.
    fn update(&mut self, reported: &[Problem]) -> Option<Vec<ServiceProblem>> {
        // `reported` lists the most severe problems first. Reverse it, so that the most severe one is inserted last and
        // wins if several have the same reason and subject.
        let reported = reported.iter().rev().filter(|problem| problem.reason != NO_SERVICE).map(convert);
        let current: Problems = reported.map(|found| ((found.reason.clone(), found.subject.clone()), found)).collect();
        let previous = self.previous.replace(current.clone())?;
        self.confirmed.retain(|key, _| current.contains_key(key) || previous.contains_key(key));
        for (key, problem) in current {
            if previous.get(&key).is_some_and(|before| *before == problem || !self.confirmed.contains_key(&key)) {
                self.confirmed.insert(key, problem);
            }
        }
        Some(self.confirmed.values().cloned().collect())
    }
}

/// Converts a problem so that the API server accepts it, whatever the node has sent.
fn convert(problem: &Problem) -> ServiceProblem {
    let letters = problem.reason.chars().filter(char::is_ascii_alphabetic);
    let reason: String = letters.take(ServiceProblem::MAX_REASON_CHARS).collect();
    let message = format!("{}. {}", problem.message.trim_end_matches('.'), problem.remedy);
    ServiceProblem {
        reason: if reason.is_empty() { "Unknown".to_owned() } else { reason },
        severity: if problem.severity == Severity::Error { ProblemSeverity::Error } else { ProblemSeverity::Warning },
        subject: sanitise_message(&problem.subject).chars().take(ServiceProblem::MAX_SUBJECT_CHARS).collect(),
        message: sanitise_message(message.trim_end()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn problem(reason: &str, message: &str) -> Problem {
        Problem {
            reason: reason.to_owned(),
            severity: Severity::Error,
            subject: "store".to_owned(),
            message: message.to_owned(),
            remedy: "Start it.".to_owned(),
            since: None,
            nodes: Vec::new(),
        }
    }

    #[test]
    fn changes_count_after_two_polls() {
        let mut debouncer = Debouncer::default();
        let mut poll = |message: Option<&str>| {
            let reported: Vec<_> = message.map(|message| problem("StoreUnavailable", message)).into_iter().collect();
            debouncer.update(&reported).map(|all| all.into_iter().map(|found| found.message).collect::<String>())
        };
        assert_eq!(poll(None), None);
        for (reported, confirmed) in [
            (Some("blip"), ""),
            (None, ""),
            (Some("down for 1 s"), ""),
            (Some("down for 5 s"), "down for 5 s. Start it."),
            (Some("down for 9 s"), "down for 5 s. Start it."),
            (None, "down for 5 s. Start it."),
            (Some("refused"), "down for 5 s. Start it."),
            (Some("refused"), "refused. Start it."),
            (None, "refused. Start it."),
            (None, ""),
        ] {
            assert_eq!(poll(reported).as_deref(), Some(confirmed), "after {reported:?}");
        }
    }

    #[test]
    fn site_changes_after_two_polls_and_not_with_each_contact() {
        let mut previous = Sites::new();
        let mut confirmed = Sites::new();
        let mut poll = |state: &str, second: u32| {
            let site = serde_json::json!({"state": state, "lastContact": format!("1970-01-01T00:00:0{second}Z")});
            let status = serde_json::from_value(serde_json::json!({"peers": [{"domain": "ship", "site": site}]}));
            confirm_sites(&status.unwrap(), &mut previous, &mut confirmed);
            confirmed
                .get("ship")
                .map(|site| (site.state.clone(), site.last_contact.as_ref().map(|it| it.0.as_second())))
        };
        assert_eq!(poll("Connected", 1), None);
        for (state, second) in [("Connected", 2), ("Offline", 2), ("Connected", 4), ("Offline", 5)] {
            assert_eq!(poll(state, second), Some(("Connected".to_owned(), None)));
        }
        assert_eq!(poll("Offline", 5), Some(("Offline".to_owned(), Some(5))));
    }

    #[test]
    fn site_has_the_time_of_its_last_audit_only_while_no_archive_differs() {
        let equal_at = |missing: u64| {
            let archives = serde_json::json!({"equalAt": "1970-01-01T00:00:07.5Z", "missing": missing});
            let peer = serde_json::from_value(serde_json::json!({"domain": "ship", "archives": archives}));
            convert_site(&peer.unwrap()).archives_equal_at.map(|time| time.0.as_second())
        };
        assert_eq!([equal_at(0), equal_at(1)], [Some(7), None]);
    }

    #[test]
    fn unconfigured_node_is_no_problem() {
        let mut debouncer = Debouncer::default();
        let reported = [problem("NoService", "no MucService is applied")];
        debouncer.update(&reported);
        assert_eq!(debouncer.update(&reported), Some(Vec::new()));
    }

    #[test]
    fn converted_problem_fits_the_schema() {
        let long = Problem { subject: "é".repeat(999), ..problem("not a reason!", &"\u{1b}".repeat(9999)) };
        let converted = convert(&long);
        assert_eq!(converted.reason, "notareason");
        assert_eq!(converted.subject.chars().count(), ServiceProblem::MAX_SUBJECT_CHARS);
        assert!(converted.message.chars().count() <= 1024 && !converted.message.contains('\u{1b}'));
    }
}
