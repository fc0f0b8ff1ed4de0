//! Tests the conditions `Reconciling` and `Stalled`.

use warren_crds::status::ProblemSeverity;
use warren_crds::{FederationPeer, MucService};

use super::problems::{problem, service};
use super::*;

/// Updates `status`, and returns the type and the reason of each of the two conditions that it has.
fn step<K: Kind>(status: &mut K::Status, observed: &Observed<'_>) -> String {
    *status = K::compute_status(observed, status);
    let present = [n::RECONCILING, n::STALLED].into_iter().filter_map(|type_| get(K::conditions(status), type_));
    present.flat_map(|c| [&*c.type_, &*c.reason]).collect::<Vec<_>>().join(" ")
}

/// The result of [`step`] after the same observation has lasted for an hour.
fn settled<K: Kind>(observed: &Observed<'_>) -> String {
    let mut status = K::Status::default();
    step::<K>(&mut status, observed);
    step::<K>(&mut status, &Observed { now: time(3600), ..observed.clone() })
}

fn rolling(item: &Item, rollout: Rollout, failure: Option<Reason>, now: i64) -> Observed<'_> {
    let pod_failure = failure.map(|reason| PodFailure { reason, message: String::new() });
    Observed { pod_failure, rollout, ..observe(item, None, now) }
}

#[test]
fn lasting_pod_failure_stalls_only_its_generation_of_a_ready_service() {
    let broken = service();
    let corrected = Item { generation: Generation(3), ..service() };
    let failure = Some(Reason::ImagePullFailed);
    let mut status = MucServiceStatus::default();
    for (item, rollout, failure, now, expected) in [
        (&broken, Rollout::InProgress, None, 0, "Reconciling RollingOut"),
        (&broken, Rollout::InProgress, failure, 100, "Reconciling ImagePullFailed"),
        (&broken, Rollout::InProgress, failure, 129, "Reconciling ImagePullFailed"),
        (&broken, Rollout::InProgress, failure, 130, "Stalled ImagePullFailed"),
        (&broken, Rollout::InProgress, failure, 131, "Stalled ImagePullFailed"),
        (&corrected, Rollout::InProgress, failure, 200, "Reconciling ImagePullFailed"),
        (&corrected, Rollout::Complete, None, 201, ""),
    ] {
        assert_eq!(step::<MucService>(&mut status, &rolling(item, rollout, failure, now)), expected, "at {now}");
        assert_eq!(get(&status.conditions, n::READY).unwrap().status, "True");
    }
}

#[test]
fn unschedulable_pod_stalls_only_after_the_progress_deadline() {
    let with = |rollout| settled::<MucService>(&rolling(&service(), rollout, Some(Reason::Unschedulable), 0));
    assert_eq!(with(Rollout::AwaitingTurn), "Reconciling AwaitingTurn");
    assert_eq!(with(Rollout::InProgress), "Reconciling Unschedulable");
    assert_eq!(with(Rollout::Overdue), "Stalled PodsNotReady");
}

#[test]
fn refusal_stalls_every_kind_unless_another_object_is_missing() {
    for (reason, type_) in [(Validation::InvalidObject, n::STALLED), (Validation::SecretNotFound, n::RECONCILING)] {
        let verdict = Verdict::Refused(Refusal { reason: Reason::Invalid(reason), message: String::new() });
        // Without the details of a service, the item also stands for a MucService that has failed to deserialise.
        let item = Item { verdict, ..room(false) };
        let observed = Observed { programmed: Programmed::Skipped, ..observe(&item, None, 0) };
        for settled in [settled::<MucService>, settled::<FederationPeer>, settled::<FederatedRoom>] {
            assert_eq!(settled(&observed), format!("{type_} {reason}"));
        }
    }
}

#[test]
fn offline_peer_sets_neither_condition() {
    assert_eq!(settled::<FederatedRoom>(&observe(&room(true), Some(PeeringStatus::Unreachable), 0)), "");
    let item = service();
    let problems = Some(vec![problem("PeerUnreachable", ProblemSeverity::Error, "talk.denmark.lit")]);
    assert_eq!(settled::<MucService>(&Observed { problems, ..observe(&item, None, 0) }), "");
}

#[test]
fn paused_object_is_reconciling_only_after_an_edit() {
    let mut status = FederatedRoomStatus::default();
    step::<FederatedRoom>(&mut status, &observe(&room(false), None, 0));
    for (generation, expected) in [(2, ""), (3, "Reconciling PausedByAnnotation")] {
        let item = Item { paused: true, generation: Generation(generation), ..room(false) };
        let observed = Observed { programmed: Programmed::Skipped, ..observe(&item, None, 0) };
        assert_eq!(step::<FederatedRoom>(&mut status, &observed), expected);
    }
}
