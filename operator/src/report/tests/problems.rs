//! Tests how problems and refusals appear in conditions and Events.

use warren_crds::status::{FederationPeerStatus, ProblemSeverity, RecoveryStatus};
use warren_crds::{FederationPeer, MucService};
use warren_model::PeerConfig;

use super::*;

const DENMARK: &str = "talk.denmark.lit";

pub(super) fn problem(reason: &str, severity: ProblemSeverity, subject: &str) -> ServiceProblem {
    ServiceProblem { reason: reason.to_owned(), severity, subject: subject.to_owned(), message: "cause".to_owned() }
}

pub(super) fn service() -> Item {
    let (children, database, accepted_store, selector, tls, requires_tls) = Default::default();
    Item {
        details: Details::Service { children, database, accepted_store, selector, tls, requires_tls },
        ..room(false)
    }
}

fn with_problems<'a>(item: &'a Item, problems: Option<&[ServiceProblem]>, now: i64) -> Observed<'a> {
    Observed { problems: problems.map(<[_]>::to_vec), ..observe(item, None, now) }
}

fn degraded(conditions: &[Condition]) -> (&str, &str, &str) {
    let degraded = get(conditions, n::DEGRADED).unwrap();
    (&degraded.status, &degraded.reason, &degraded.message)
}

fn reasons(events: Vec<Event>) -> Vec<String> {
    events.into_iter().map(|event| event.reason).collect()
}

#[test]
fn node_problems_degrade_a_service_that_stays_ready() {
    let item = service();
    let problems = [
        problem("CertificateExpiring", ProblemSeverity::Warning, "s2s"),
        problem("PeerUnreachable", ProblemSeverity::Error, DENMARK),
    ];
    let healthy = MucService::compute_status(&with_problems(&item, Some(&[]), 0), &MucServiceStatus::default());
    let observed = with_problems(&item, Some(&problems), 1);
    let broken = MucService::compute_status(&observed, &healthy);
    let message = "talk.denmark.lit: cause\nAlso: CertificateExpiring (s2s)";
    assert_eq!(degraded(&broken.conditions), ("True", "PeerUnreachable", message));
    let ready = get(&broken.conditions, n::READY).unwrap();
    assert_eq!(ready.status, "True");
    assert_eq!(ready.message, format!("PeerUnreachable: {message}"));
    let started = MucService::transition_events(&observed, &healthy, &broken);
    assert_eq!(reasons(started), ["PeerUnreachable", "CertificateExpiring"]);

    assert_eq!(MucService::compute_status(&with_problems(&item, Some(&problems), 999), &broken), broken);
    assert_eq!(MucService::compute_status(&with_problems(&item, None, 999), &broken), broken, "after a failover");

    let repaired = MucService::compute_status(&with_problems(&item, Some(&[]), 1000), &broken);
    assert_eq!(degraded(&repaired.conditions), ("False", "AsExpected", ""));
    let ended = MucService::transition_events(&observed, &broken, &repaired);
    assert_eq!(reasons(ended), ["PeerUnreachableResolved", "CertificateExpiringResolved"]);
}

#[test]
fn running_recovery_is_shown_without_degrading_the_service() {
    let item = service();
    let recovery = Some(RecoveryStatus { id: "first".into(), state: "Running".into(), sources: 2, sources_done: 1 });
    let problems = [problem("RecoveryRunning", ProblemSeverity::Warning, "recovery")];
    let observed = Observed { copies: Some(0), recovery: recovery.clone(), ..with_problems(&item, Some(&problems), 0) };
    let status = MucService::compute_status(&observed, &MucServiceStatus::default());
    assert_eq!(status.recovery, recovery);
    assert_eq!(degraded(&status.conditions).0, "False");
    assert_eq!(MucService::compute_status(&with_problems(&item, None, 9), &status), status, "after a failover");
}

#[test]
fn replaced_store_is_a_problem_until_it_is_restored_or_accepted() {
    let status = |item: &Item, id: Option<&str>, old: &MucServiceStatus| {
        let observed = Observed { store_id: id.map(str::to_owned), ..with_problems(item, Some(&[]), 0) };
        MucService::compute_status(&observed, old)
    };
    let mut item = service();
    let original = status(&item, Some("first"), &MucServiceStatus::default());
    assert_eq!(degraded(&original.conditions).0, "False");

    let replaced = status(&item, Some("second"), &original);
    assert_eq!(degraded(&replaced.conditions).1, "StoreReplaced");
    let events = MucService::transition_events(&with_problems(&item, None, 0), &original, &replaced);
    assert_eq!(reasons(events), ["StoreReplaced"]);
    assert_eq!(status(&item, None, &replaced), replaced, "after a failover of the operator");
    assert_eq!(status(&item, Some("first"), &replaced), original, "after a restore");

    if let Details::Service { accepted_store, .. } = &mut item.details {
        *accepted_store = Some("second".to_owned());
    }
    let accepted = status(&item, Some("second"), &replaced);
    assert_eq!(degraded(&accepted.conditions).0, "False");
    assert_eq!(degraded(&status(&item, Some("third"), &accepted).conditions).1, "StoreReplaced");
}

#[test]
fn pod_failure_keeps_its_reason_and_clears_without_the_nodes() {
    let (item, problems) = (service(), [problem("StoreUnavailable", ProblemSeverity::Error, "store")]);
    let pod_failure = Some(PodFailure { reason: Reason::ImagePullFailed, message: "no such image".to_owned() });
    let observed = Observed { pod_failure, ..with_problems(&item, None, 0) };
    let failed = MucService::compute_status(&observed, &MucServiceStatus::default());
    assert_eq!(degraded(&failed.conditions), ("True", "ImagePullFailed", "no such image"));
    let both = MucService::compute_status(&Observed { problems: Some(problems.to_vec()), ..observed }, &failed);
    assert_eq!(degraded(&both.conditions).1, "ImagePullFailed");
    assert_eq!(degraded(&MucService::compute_status(&with_problems(&item, None, 1), &failed).conditions).0, "False");
}

#[test]
fn refusing_an_unknown_site_does_not_degrade_the_service() {
    let (item, problems) = (service(), [problem("JoinRefused", ProblemSeverity::Warning, "unknown sites")]);
    let status = MucService::compute_status(&with_problems(&item, Some(&problems), 0), &MucServiceStatus::default());
    assert_eq!((degraded(&status.conditions).0, status.problems.len()), ("False", 1));
}

#[test]
fn number_of_problems_in_the_status_is_limited() {
    let mut problems: Vec<_> =
        (0..99).map(|n| problem(&format!("Reason{n}"), ProblemSeverity::Warning, "node")).collect();
    problems.push(problem("StoreFull", ProblemSeverity::Error, "store"));
    let item = service();
    let status = MucService::compute_status(&with_problems(&item, Some(&problems), 0), &MucServiceStatus::default());
    assert_eq!((degraded(&status.conditions).1, status.problems.len()), ("StoreFull", MucServiceStatus::MAX_PROBLEMS));
}

#[test]
fn peer_is_degraded_only_by_problems_of_its_domain() {
    let mut item = Item { details: Details::Peer, ..room(false) };
    if let Verdict::Accepted(object) = &mut item.verdict {
        object.body = Body::Peer(PeerConfig { domain: DENMARK.into(), ..PeerConfig::default() });
    }
    let other = problem("PeerUnreachable", ProblemSeverity::Error, "rooms.verona.lit");
    let problems = [other, problem("JoinRefused", ProblemSeverity::Error, DENMARK)];
    let healthy = FederationPeer::compute_status(
        &with_problems(&item, Some(&problems[..1]), 0),
        &FederationPeerStatus::default(),
    );
    assert_eq!(degraded(&healthy.conditions), ("False", "AsExpected", ""));
    let observed = with_problems(&item, Some(&problems), 1);
    let refused = FederationPeer::compute_status(&observed, &healthy);
    assert_eq!(degraded(&refused.conditions), ("True", "JoinRefused", "talk.denmark.lit: cause"));
    assert_eq!(FederationPeer::compute_status(&with_problems(&item, None, 2), &refused), refused);
    assert_eq!(reasons(FederationPeer::transition_events(&observed, &healthy, &refused)), ["JoinRefused"]);
    assert_eq!(reasons(FederationPeer::transition_events(&observed, &refused, &healthy)), ["JoinRefusedResolved"]);
}

#[test]
fn room_shows_the_cause_of_a_refusal_in_either_direction() {
    for (direction, summary) in
        [(LinkDirection::Uplink, "rejected this room"), (LinkDirection::Downlink, "its join is refused")]
    {
        let mut item = room(false);
        if let Details::Room { peers, .. } = &mut item.details {
            peers[0].direction = direction;
        }
        let mut observed = observe(&item, Some(PeeringStatus::Rejected), 0);
        observed.view.report.as_mut().unwrap().peerings[0].reason = "tea is not in the room list".to_owned();
        let status = FederatedRoom::compute_status(&observed, &FederatedRoomStatus::default());
        let federated = get(&status.conditions, n::FEDERATED).unwrap();
        let expected = format!("denmark: {summary} (tea is not in the room list)");
        assert!(federated.message.starts_with(&expected), "{federated:?}");
        let events = FederatedRoom::transition_events(&observed, &FederatedRoomStatus::default(), &status);
        assert_eq!((events[0].reason.as_str(), &events[0].note), ("PeerRejected", &Some(federated.message.clone())));
    }
}

#[test]
fn many_offline_sites_hide_no_other_problem() {
    let item = service();
    let mut problems: Vec<_> =
        (0..20).map(|n| problem("PeerUnreachable", ProblemSeverity::Error, &format!("ship{n}"))).collect();
    problems.push(problem("CertificateExpiring", ProblemSeverity::Warning, "s2s"));
    let observed = with_problems(&item, Some(&problems), 0);
    let many = MucService::compute_status(&observed, &MucServiceStatus::default());
    let message = "ship0, ship1, ship2 and 17 more. ship0: cause\nAlso: CertificateExpiring (s2s)";
    assert_eq!(degraded(&many.conditions), ("True", "PeerUnreachable", message));
    assert_eq!(MucService::compute_status(&with_problems(&item, None, 9), &many), many, "after a failover");

    let fewer = MucService::compute_status(&with_problems(&item, Some(&problems[15..]), 0), &many);
    let message = "ship15: cause\nAlso: PeerUnreachable (ship16, ship17, ship18 and 1 more), CertificateExpiring (s2s)";
    assert_eq!(degraded(&fewer.conditions).2, message);
    assert!(MucService::transition_events(&observed, &fewer, &many).is_empty(), "merging resolves nothing");
}

#[test]
fn room_of_200_sites_counts_all_and_lists_the_unreachable_ones_first() {
    let item = room(false);
    let mut observed = observe(&item, Some(PeeringStatus::Joined), 0);
    for n in 1..200 {
        let name = format!("ship{n}");
        observed.view.report.as_mut().unwrap().peerings.push(PeeringReport {
            peer: format!("tea@{name}").parse().unwrap(),
            direction: Direction::Downlink,
            state: if n < 160 { PeeringStatus::Joined } else { PeeringStatus::Unreachable },
            reason: String::new(),
        });
        let peer = PeerOfRoom {
            domain: name.clone(),
            name,
            direction: LinkDirection::Downlink,
            required: false,
            is_equal: false,
        };
        observed.unlisted_peers.push(peer);
    }
    let status = FederatedRoom::compute_status(&observed, &FederatedRoomStatus::default());
    assert_eq!(status.peer_summary.as_deref(), Some("160/200"));
    assert_eq!(status.peers.len(), FederatedRoomStatus::MAX_PEERS);
    assert!(status.peers[..40].iter().all(|peer| peer.state == PeeringStatus::Unreachable));
    let message = &get(&status.conditions, n::FEDERATED).unwrap().message;
    assert!(message.ends_with("\nAlso: ship163, ship164, ship165 and 34 more"), "{message}");
}
