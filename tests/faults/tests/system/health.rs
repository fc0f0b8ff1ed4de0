//! Injects one fault into each of several deployments at once. Within a minute, `muc-node status` must name the cause
//! and a metric must show it. Both must clear after the repair.

mod observer;
mod pair;

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use futures::future::join_all;
use tokio::time::Instant;
use warren_admin::Severity::{self, Error, Warning};
use warren_faults::lost_host::{LostHost, ServerSettings};
use warren_faults::run_within;
use warren_testkit::figure;
use warren_testkit::peers::World;

use self::observer::Observer;
use self::pair::{DOWN, Pair, Setup, UP};

/// The time within which the status and the metrics must report a fault.
const DETECTION_TIMEOUT: Duration = Duration::from_mins(1);
const RECOVERY_TIMEOUT: Duration = Duration::from_secs(90);

/// What one node must report. `{peer}` in `metric` stands for the other site's domain.
struct Symptom {
    side: usize,
    reason: &'static str,
    severity: Severity,
    /// A part of the problem's message.
    cause: &'static str,
    /// A series, besides `warren_problems`, that is nonzero only during the fault.
    metric: Option<&'static str>,
}

enum Fault {
    /// The PostgreSQL server of the upstream site is killed while no user is active.
    DatabaseOutage,
    /// The downstream node is killed, and a user of the upstream site sends a message.
    PeerOutage,
    /// The manifests of one site are edited and reloaded. The fields are the site's index, the correct text and its
    /// faulty replacement.
    Edit(usize, &'static str, &'static str),
    /// The downstream node restarts with a public key pin that does not match the upstream node's certificate.
    WrongPin,
    /// The upstream node's certificate is replaced by one for another name.
    WrongCertificate,
    /// The host to which the XMPP servers have opened their S2S streams is disconnected.
    LostMachine,
}

struct Case {
    /// The name of the case, which is also the first DNS label of both sites' room domains.
    name: &'static str,
    setup: Setup,
    fault: Fault,
    symptoms: &'static [Symptom],
}

const fn error(side: usize, reason: &'static str, cause: &'static str, metric: Option<&'static str>) -> Symptom {
    Symptom { side, reason, severity: Error, cause, metric }
}

const REJECTED: Option<&str> = Some(r#"warren_peerings{peer="{peer}",state="rejected"}"#);

const CASES: &[Case] = &[
    Case {
        name: "database",
        setup: Setup::Postgres,
        fault: Fault::DatabaseOutage,
        symptoms: &[error(UP, "StoreUnavailable", "cannot be stored", None)],
    },
    Case {
        name: "outage",
        setup: Setup::Component,
        fault: Fault::PeerOutage,
        symptoms: &[error(
            UP,
            "PeerUnreachable",
            "outage.denmark.lit",
            Some(r#"warren_peer_backlog_entries{peer="{peer}"}"#),
        )],
    },
    Case {
        name: "vouch",
        setup: Setup::Component,
        fault: Fault::Edit(UP, "vouch: {domains: [denmark.lit]}", "vouch: {domains: [danmark.lit]}"),
        symptoms: &[
            error(UP, "UsersNotVouched", "this site refuses the users of denmark.lit", REJECTED),
            error(DOWN, "UsersNotVouched", "the peer refuses the users of denmark.lit", REJECTED),
        ],
    },
    Case {
        name: "roomlist",
        setup: Setup::QuickRetry,
        fault: Fault::Edit(UP, "localparts: [lobby]", "localparts: [loby]"),
        symptoms: &[
            error(UP, "JoinRefused", "spec.rooms of the FederationPeer", REJECTED),
            error(DOWN, "PeerRejected", "this room does not allow federation with yours", REJECTED),
        ],
    },
    Case {
        name: "noroom",
        setup: Setup::QuickRetry,
        fault: Fault::Edit(DOWN, "room: lobby", "room: loby"),
        symptoms: &[
            error(UP, "JoinRefused", "the room does not exist", REJECTED),
            error(DOWN, "PeerRejected", "there is no such room", REJECTED),
        ],
    },
    Case {
        name: "pin",
        setup: Setup::S2s,
        fault: Fault::WrongPin,
        symptoms: &[
            error(DOWN, "PeerAuthenticationFailed", "spec.auth of its FederationPeer", None),
            error(UP, "PeerAuthenticationFailed", "pin.denmark.lit", None),
        ],
    },
    Case {
        name: "certificate",
        setup: Setup::S2s,
        fault: Fault::WrongCertificate,
        symptoms: &[error(UP, "CertificateNameMismatch", "it is for other.wonderland.lit", None)],
    },
    Case {
        name: "reload",
        setup: Setup::Component,
        fault: Fault::Edit(UP, "title: Lobby", "titel: Lobby"),
        symptoms: &[Symptom {
            side: UP,
            reason: "ReloadFailed",
            severity: Warning,
            cause: "titel",
            metric: Some(r#"warren_reload_failed{what="manifests"}"#),
        }],
    },
    Case {
        name: "machine",
        setup: Setup::S2s,
        fault: Fault::LostMachine,
        symptoms: &[error(
            UP,
            "OneWayStream",
            "nothing arrives from wonderland.lit",
            Some(r#"warren_unreachable_domains{kind="one-way",scope="home"}"#),
        )],
    },
];

#[test]
fn status_and_metrics_name_each_fault_until_it_is_repaired() {
    run_within(Duration::from_mins(6), async {
        let (lost, paired): (Vec<_>, Vec<_>) = CASES.iter().partition(|case| matches!(case.fault, Fault::LostMachine));
        let on_pairs = async {
            let with_components = paired.iter().filter(|case| case.setup != Setup::S2s);
            let world =
                with_components.fold(World::builder().without_components(), |it, case| Pair::add_to(it, case.name));
            let world = world.start().await?;
            anyhow::Ok(join_all(paired.iter().map(|case| run_on_pair(&world, case))).await)
        };
        let (paired, lost) = tokio::join!(on_pairs, join_all(lost.into_iter().map(run_on_lost_host)));
        let failures: Vec<_> =
            paired?.into_iter().chain(lost).filter_map(Result::err).map(|e| format!("{e:#}")).collect();
        ensure!(failures.is_empty(), "{}", failures.join("\n\n"));
        Ok(())
    });
}

async fn run_on_pair(world: &World, case: &Case) -> Result<()> {
    let mut pair = Pair::start(world, case.name, case.setup).await.context(case.name)?;
    let observers = pair.observers();
    let steps = async {
        await_health(case, &observers).await?;
        pair.check_latency_metrics().await?;
        set_fault(&mut pair, &case.fault, true).await?;
        await_symptoms(case, &observers).await?;
        set_fault(&mut pair, &case.fault, false).await?;
        await_health(case, &observers).await?;
        pair.exchange("after the repair").await
    };
    let result = steps.await;
    result.with_context(|| format!("{}:\n{}", case.name, pair.report()))
}

/// Injects the fault if `broken`, and otherwise repairs it.
async fn set_fault(pair: &mut Pair, fault: &Fault, broken: bool) -> Result<()> {
    match *fault {
        Fault::DatabaseOutage => pair.set_database_running(!broken).await,
        Fault::PeerOutage if broken => {
            pair.kill(DOWN).await?;
            pair.send(UP, "during the outage")
        }
        Fault::PeerOutage => pair.restart(DOWN).await,
        Fault::Edit(side, right, wrong) => {
            if broken { pair.edit(side, right, wrong) } else { pair.edit(side, wrong, right) }?;
            pair.reload(side);
            Ok(())
        }
        Fault::WrongPin if broken => {
            pair.kill(DOWN).await?;
            pair.edit(DOWN, "auth: {}", &wrong_pin())?;
            pair.restart(DOWN).await
        }
        Fault::WrongPin => {
            pair.edit(DOWN, &wrong_pin(), "auth: {}")?;
            pair.reload(DOWN);
            Ok(())
        }
        Fault::WrongCertificate => pair.install_certificate(UP, broken.then_some("other.wonderland.lit")),
        Fault::LostMachine => anyhow::bail!("a pair has no machine to lose"),
    }
}

fn wrong_pin() -> String {
    format!("auth: {{pinnedSha256: [\"{}\"]}}", "00".repeat(32))
}

async fn run_on_lost_host(case: &Case) -> Result<()> {
    let mut site = LostHost::start(ServerSettings::Default).await.context(case.name)?;
    let observers = [Observer::of_node(&mut site.survivors[0])?];
    let steps = async {
        await_health(case, &observers).await?;
        site.unplug()?;
        await_symptoms(case, &observers).await?;
        site.repair().await?;
        site.clients.iter().for_each(|client| client.send_groupchat("after the repair"));
        await_health(case, &observers).await
    };
    steps.await.with_context(|| format!("{}:\n{}", case.name, site.report()))
}

/// Waits until every symptom shows in the status, the exit code and the metrics.
async fn await_symptoms(case: &Case, observers: &[Observer]) -> Result<()> {
    let start = Instant::now();
    for Symptom { side, reason, severity, cause, metric } in case.symptoms {
        let label = format!("{severity:?}").to_lowercase();
        let problems = format!(r#"warren_problems{{reason="{reason}",severity="{label}"}}"#);
        let shows = |seen: &observer::Observation| {
            let problem = seen.status.problems.iter().find(|it| it.reason == *reason && it.message.contains(cause));
            let problem = problem.with_context(|| format!("no {reason} with the cause {cause:?}"))?;
            ensure!(problem.severity == *severity && !problem.remedy.is_empty(), "unexpected {problem:?}");
            ensure!(seen.succeeded == (*severity == Warning), "the exit code does not match the severity");
            for series in metric.iter().copied().chain([&*problems]) {
                ensure!(seen.metric(series)? > 0.0, "{series} is 0");
            }
            let is_stored = *reason != "StoreUnavailable";
            ensure!((seen.metric("warren_store_available")? > 0.0) == is_stored, "warren_store_available is wrong");
            ensure!(!seen.metrics.contains('@'), "a metric names a room or a user");
            Ok(())
        };
        observers[*side].wait_until(start + DETECTION_TIMEOUT, shows).await?;
    }
    figure!("{}: reported after {:.1?}", case.name, start.elapsed());
    Ok(())
}

/// Waits until no node has a problem, and the metrics of the case's symptoms are 0.
async fn await_health(case: &Case, observers: &[Observer]) -> Result<()> {
    let deadline = Instant::now() + RECOVERY_TIMEOUT;
    for (side, observer) in observers.iter().enumerate() {
        let is_healthy = |seen: &observer::Observation| {
            ensure!(seen.succeeded && seen.status.problems.is_empty(), "the status has problems");
            let is_paired = !matches!(case.fault, Fault::LostMachine);
            ensure!(!is_paired || seen.status.peers.iter().any(|peer| peer.joined == 1), "the rooms are not joined");
            let mut problems = seen.metrics.lines().filter(|line| line.starts_with("warren_problems{"));
            ensure!(problems.all(|line| line.ends_with(" 0")), "the metrics have problems");
            for series in case.symptoms.iter().filter(|it| it.side == side).filter_map(|it| it.metric) {
                ensure!(seen.metric(series)? == 0.0, "{series} is not 0");
            }
            Ok(())
        };
        observer.wait_until(deadline, is_healthy).await?;
    }
    Ok(())
}
