//! A `helm test` that checks the status of the MucService, its rooms and their peers.

use std::io::{self, Write};
use std::time::Duration;

use anyhow::{Context, bail};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, ObjectMeta};
use k8s_openapi::jiff::Timestamp;
use kube::api::ListParams;
use kube::{Api, Client, ResourceExt};
use tokio::time::{Instant, sleep};
use warren_crds::status::{ProblemSeverity, ServiceProblem};
use warren_crds::{FederatedRoom, FederationPeer, MucService};
use warren_terminal::Escaped;

use super::peers;
use crate::conditions;

const POLL_INTERVAL: Duration = Duration::from_secs(2);
/// How long a service must have been ready for the test to pass. The operator reports a problem of the nodes only after
/// two polls, so a service that has just started shows none yet.
const MIN_READY_SECONDS: i64 = 10;
/// The problems that another site, a push service, a webhook's sender or a team can cause. They do not fail the test of
/// this site.
const REMOTE_PROBLEMS: [&str; 21] = [
    "CopyDetached",
    "DomainUnreachable",
    "JoinRefused",
    "MessagesMissing",
    "NoHeartbeat",
    "NobodyToPage",
    "NtfyTopicEnded",
    "OneWayStream",
    "PeerAuthenticationFailed",
    "PeerClockSkew",
    "PeerLagging",
    "PeerProtocolError",
    "PeerRejected",
    "PeerUnreachable",
    "PhoneUnconfirmed",
    "PushServiceFailing",
    "TooManyBookmarks",
    "UnknownGroup",
    "UpgradeNeeded",
    "UsersNotVouched",
    "WebhookRefused",
];

/// The arguments of `warren-operator chart test`.
#[derive(Clone, Debug, clap::Args)]
pub struct Args {
    /// Name of the Helm release, whose label selects the FederatedRooms that must be ready
    #[arg(long, value_name = "NAME")]
    release: String,
    /// Name of the MucService
    #[arg(long, value_name = "NAME")]
    service: String,
    /// How long to wait
    #[arg(long, value_name = "SECONDS", default_value = "30")]
    timeout: u32,
}

pub(super) async fn run(args: &Args, client: Client) -> anyhow::Result<()> {
    let services: Api<MucService> = Api::default_namespaced(client.clone());
    let rooms: Api<FederatedRoom> = Api::default_namespaced(client.clone());
    let sites: Api<FederationPeer> = Api::default_namespaced(client);
    let all = ListParams::default();
    let deadline = Instant::now() + Duration::from_secs(args.timeout.into());
    loop {
        let service = services.get(&args.service).await.context("cannot read the MucService")?;
        let mut rooms = rooms.list(&all).await.context("cannot list the FederatedRooms")?.items;
        rooms.retain(|room| is_in_release(room, &args.release) || is_hosted_by(room, &service));
        let sites = sites.list(&all).await.context("cannot list the FederationPeers")?.items;
        let status = service.status.unwrap_or_default();
        let mut failures = Vec::from_iter(failure("MucService", &service.metadata, &status.conditions));
        failures.extend(status.problems.iter().filter(|problem| affects_local_users(problem)).map(|problem| {
            format!("MucService {} is degraded: {}: {}", args.service, problem.reason, problem.message)
        }));
        let declared: Vec<_> = rooms.iter().filter(|room| is_in_release(room, &args.release)).collect();
        failures.extend(declared.iter().filter_map(|room| {
            let conditions = room.status.as_ref().map(|status| status.conditions.as_slice());
            failure("FederatedRoom", &room.metadata, conditions.unwrap_or_default())
        }));
        failures.extend(rooms.iter().flat_map(|room| peers::failures(room, &sites)));
        if Instant::now() >= deadline || (failures.is_empty() && has_settled(&status.conditions)) {
            for line in peers::report(&rooms, &sites).iter().chain(&failures) {
                writeln!(io::stdout(), "{}", Escaped(line))?;
            }
            if !failures.is_empty() {
                bail!("the site is not ready after {} s; run `kubectl warren status` for remedies", args.timeout);
            }
            let domain = Escaped(&service.spec.domain);
            match declared.len() {
                0 => writeln!(io::stdout(), "{domain} is ready")?,
                count => writeln!(io::stdout(), "{domain} is ready, and so are its declared rooms ({count})")?,
            }
            return Ok(());
        }
        sleep(POLL_INTERVAL).await;
    }
}

fn is_in_release(room: &FederatedRoom, release: &str) -> bool {
    room.labels().get("app.kubernetes.io/instance").is_some_and(|instance| instance == release)
}

/// `room` must be in the namespace of `service`.
fn is_hosted_by(room: &FederatedRoom, service: &MucService) -> bool {
    let reference = &room.spec.service_ref;
    reference.name == service.name_any()
        && (reference.namespace.is_none() || reference.namespace == service.namespace())
}

fn affects_local_users(problem: &ServiceProblem) -> bool {
    problem.severity == ProblemSeverity::Error && !REMOTE_PROBLEMS.contains(&problem.reason.as_str())
}

fn has_settled(conditions: &[Condition]) -> bool {
    conditions::get(conditions, "Ready").is_some_and(|ready| {
        Timestamp::now().as_second() - ready.last_transition_time.0.as_second() >= MIN_READY_SECONDS
    })
}

/// Explains why a resource is not ready, or returns `None` if its current generation is ready.
fn failure(kind: &str, meta: &ObjectMeta, conditions: &[Condition]) -> Option<String> {
    if conditions::is_true(conditions, "Ready", meta.generation.unwrap_or_default()) {
        return None;
    }
    let cause = match conditions::get(conditions, "Ready") {
        Some(ready) if ready.status != "True" => format!("{}: {}", ready.reason, ready.message),
        _ => "the operator has not reconciled its latest change".to_owned(),
    };
    Some(format!("{kind} {} is not ready: {cause}", meta.name.as_deref().unwrap_or_default()))
}
