//! Tests the computation of statuses and Events.

mod equal_sites;
mod paging;
mod problems;
mod progress;

use kube::runtime::events::EventType;
use warren_control::{ObjectReport, PeeringReport, Refusal as NodeRefusal, UndeclaredOwners};
use warren_crds::FederatedRoom;
use warren_crds::status::{FederatedRoomStatus, LinkDirection, MucServiceStatus};
use warren_model::{Body, Direction, Generation, Object, ObjectKind, PeeringStatus, RoomConfig, Shard};

use super::common::explain_unreachable;
use super::events::database_changed_event;
use super::*;
use crate::build::{Details, Verdict};
use crate::conditions::{get, names as n};
use crate::pods::UNHOSTED_AFTER;
use crate::reason::{Reason, Validation};
use crate::validate::Refusal;

fn time(seconds: i64) -> Time {
    Time(Timestamp::from_second(seconds).unwrap())
}

fn name() -> ObjectName {
    ObjectName { kind: ObjectKind::FederatedRoom, namespace: "chat".to_owned(), name: "tea".to_owned() }
}

fn room(required: bool) -> Item {
    let jid = jid();
    Item {
        name: name(),
        uid: "u".to_owned(),
        generation: Generation(2),
        paused: false,
        services: vec![("chat".to_owned(), "rooms".to_owned())],
        verdict: Verdict::Accepted(Box::new(Object {
            name: name(),
            uid: "u".to_owned(),
            generation: Generation(2),
            digest: "d".to_owned(),
            body: Body::Room { jid: jid.parse().unwrap(), config: RoomConfig::default(), destroy_on_delete: false },
        })),
        warnings: String::new(),
        grants: None,
        details: Details::Room {
            url: None,
            reservation: None,
            token_secrets: Vec::new(),
            used_secrets: None,
            jid: Some(jid),
            peers: vec![PeerOfRoom {
                name: "denmark".to_owned(),
                domain: "talk.denmark.lit".to_owned(),
                direction: LinkDirection::Uplink,
                required,
                is_equal: false,
            }],
        },
    }
}

fn jid() -> String {
    "tea@rooms.lit".to_owned()
}

fn observe(item: &Item, state: Option<PeeringStatus>, now: i64) -> Observed<'_> {
    let peerings = state.map(|state| PeeringReport {
        peer: "tea@talk.denmark.lit".parse().unwrap(),
        direction: Direction::Uplink,
        state,
        reason: String::new(),
    });
    let report = ObjectReport {
        name: name(),
        uid: "u".to_owned(),
        generation: Generation(2),
        digest: "d".to_owned(),
        peerings: peerings.into_iter().collect(),
        occupied: state.is_some(),
        connected: false,
        connection_error: String::new(),
        undeclared_owners: None,
        paging: None,
        exceeds_permission: false,
        shard: Shard(0),
    };
    Observed {
        item,
        unlisted_peers: Vec::new(),
        programmed: Programmed::Yes,
        connectivity: Connectivity { connected: true, ..Connectivity::default() },
        pod_failure: None,
        view: View { reachable: true, current: true, report: Some(report), ..View::default() },
        room_counts: RoomCounts::default(),
        replicas: None,
        rollout: Rollout::Complete,
        problems: None,
        store_id: None,
        copies: None,
        recovery: None,
        site: None,
        gateway: None,
        now: time(now),
    }
}

fn status_and_reason(status: &FederatedRoomStatus, type_: &str) -> (String, String) {
    let c = get(&status.conditions, type_).unwrap();
    (c.status.clone(), c.reason.clone())
}

fn pair(status: &str, reason: &str) -> (String, String) {
    (status.to_owned(), reason.to_owned())
}

#[test]
fn status_does_not_change_with_time_alone() {
    let item = room(true);
    for state in [None, Some(PeeringStatus::Joined), Some(PeeringStatus::Unreachable)] {
        let first = FederatedRoom::compute_status(&observe(&item, state, 0), &FederatedRoomStatus::default());
        let again = FederatedRoom::compute_status(&observe(&item, state, 3600), &first);
        assert_eq!(serde_json::to_string(&again).unwrap(), serde_json::to_string(&first).unwrap());
    }
}

#[test]
fn warnings_are_published_once_and_leave_the_room_ready() {
    let item = Item { warnings: "warning: spec.admins[0]: matches nobody".to_owned(), ..room(true) };
    let before = FederatedRoom::compute_status(&observe(&room(true), None, 0), &FederatedRoomStatus::default());
    assert!(validation_warning(&[], &before.conditions).is_none());
    let after = FederatedRoom::compute_status(&observe(&item, None, 1), &before);
    assert_eq!(status_and_reason(&after, n::READY), pair("True", n::READY));
    assert_eq!(validation_warning(&before.conditions, &after.conditions).unwrap().note, Some(item.warnings));
    assert!(validation_warning(&after.conditions, &after.conditions).is_none());
}

#[test]
fn undeclared_owners_are_shown_until_a_node_reports_that_there_are_none() {
    let item = room(true);
    let after = |owners: Option<UndeclaredOwners>, old: &FederatedRoomStatus| {
        let mut observed = observe(&item, None, 0);
        observed.view.report.as_mut().unwrap().undeclared_owners = owners;
        FederatedRoom::compute_status(&observed, old)
    };
    let owners = UndeclaredOwners { count: 3, listed: vec!["alice@wonderland.lit".to_owned()] };
    let status = after(Some(owners), &FederatedRoomStatus::default());
    let message = &get(&status.conditions, "UndeclaredOwners").unwrap().message;
    assert!(message.contains("alice@wonderland.lit and 2 more"), "{message}");
    assert_eq!(status_and_reason(&status, n::READY), pair("True", n::READY));
    assert_eq!(after(None, &status), status, "an unloaded room changes nothing");
    assert!(get(&after(Some(UndeclaredOwners::default()), &status).conditions, "UndeclaredOwners").is_none());
}

#[test]
fn a_room_without_occupants_is_ready() {
    let item = room(true);
    let status = FederatedRoom::compute_status(&observe(&item, None, 0), &FederatedRoomStatus::default());
    assert_eq!(status_and_reason(&status, n::FEDERATED), pair("True", "PeeringsIdle"));
    assert_eq!(status_and_reason(&status, n::READY), pair("True", n::READY));
    assert_eq!((status.jid, status.peer_summary), (Some(jid()), Some("0/1".to_owned())));
    assert_eq!((status.observed_generation, status.config_version.as_deref()), (Some(2), Some("2")));
}

#[test]
fn only_required_peers_count_towards_ready() {
    use PeeringStatus as V;
    for (state, required, federated, ready) in [
        (V::Joined, true, pair("True", "AllPeersJoined"), "True"),
        (V::Unreachable, true, pair("False", "RequiredPeerUnreachable"), "False"),
        (V::Unreachable, false, pair("True", "OptionalPeerUnreachable"), "True"),
        (V::Connecting, true, pair("False", "PeersPending"), "False"),
        (V::Degraded, false, pair("False", "PeersPending"), "True"),
        (V::Rejected, false, pair("False", "PeerRejected"), "True"),
    ] {
        let item = room(required);
        let status = FederatedRoom::compute_status(&observe(&item, Some(state), 0), &FederatedRoomStatus::default());
        assert_eq!(status_and_reason(&status, n::FEDERATED), federated, "{state:?} {required}");
        assert_eq!(status_and_reason(&status, n::READY).0, ready, "{state:?} {required}");
        let message = &get(&status.conditions, n::FEDERATED).unwrap().message;
        let remedy = match state {
            V::Unreachable => "check the network",
            V::Rejected => "configuration must allow it",
            _ => "",
        };
        assert!(message.contains(remedy), "{message}");
    }
}

#[test]
fn peer_state_change_updates_since_and_emits_an_event() {
    let item = room(false);
    let joined =
        FederatedRoom::compute_status(&observe(&item, Some(PeeringStatus::Joined), 1), &FederatedRoomStatus::default());
    assert_eq!(joined.peers[0].since, Some(time(1)));
    let lost = FederatedRoom::compute_status(&observe(&item, Some(PeeringStatus::Unreachable), 9), &joined);
    assert_eq!(lost.peers[0].since, Some(time(9)));
    // Each transition produces an Event that identifies the peer.
    let events = |old: &FederatedRoomStatus, new: &FederatedRoomStatus| {
        let transitions = FederatedRoom::transition_events(&observe(&item, None, 9), old, new).into_iter();
        transitions.map(|e| (e.reason, e.secondary.unwrap().name.unwrap())).collect::<Vec<_>>()
    };
    assert_eq!(events(&joined, &lost), [("PeerLost".to_owned(), "denmark".to_owned())]);
    assert_eq!(events(&lost, &joined), [("PeerJoined".to_owned(), "denmark".to_owned())]);
    assert_eq!(events(&lost, &lost), []);
}

#[test]
fn brief_pod_outage_leaves_room_status_unchanged() {
    let item = room(false);
    let ready = FederatedRoom::compute_status(&observe(&item, None, 0), &FederatedRoomStatus::default());
    let mut outage = observe(&item, None, 30);
    outage.programmed = Programmed::NoNodes;
    outage.view = View { unreachable_for: Duration::from_secs(30), ..View::default() };
    assert_eq!(FederatedRoom::compute_status(&outage, &ready), ready);
    outage.view.unreachable_for = UNHOSTED_AFTER;
    let lost = FederatedRoom::compute_status(&outage, &ready);
    assert_eq!(status_and_reason(&lost, n::HOSTED), pair("Unknown", "NoOwner"));
    assert_eq!(status_and_reason(&lost, n::READY), pair("Unknown", "NoOwner"));
    assert_eq!(status_and_reason(&lost, n::PROGRAMMED), pair("True", n::PROGRAMMED), "the room is still in the store");
}

#[test]
fn unreachable_pods_message_includes_a_remedy() {
    let mut item = room(false);
    assert!(explain_unreachable(&observe(&item, None, 0)).1.ends_with("see the status of the MucService"));
    for (selector, remedy) in [(None, "EndpointSlice"), (Some("a=b".to_owned()), "check their logs")] {
        let (children, database, accepted_store, tls, requires_tls) = Default::default();
        item.details = Details::Service { children, database, accepted_store, selector, tls, requires_tls };
        let (_, message) = explain_unreachable(&observe(&item, None, 0));
        assert!(message.contains(remedy), "{message}");
    }
}

#[test]
fn room_is_not_ready_without_an_xmpp_connection() {
    let item = room(false);
    let mut outage = observe(&item, None, 0);
    let error = "xmpp:5347: not-authorized: the secret of component rooms.lit was refused by the server";
    outage.connectivity = Connectivity {
        connected: false,
        disconnected_for: Duration::from_secs(1),
        last_error: error.to_owned(),
        other_protocol: None,
    };
    let new = FederatedRoom::compute_status(&outage, &FederatedRoomStatus::default());
    assert_eq!(status_and_reason(&new, n::READY), pair("False", "NotConnected"));
    let message = &get(&new.conditions, n::READY).unwrap().message;
    assert!(message.contains(error) && message.contains("spec.transport"), "{message}");
    // A room that was ready stays ready during a brief outage, such as a restart of the XMPP server.
    let ready = FederatedRoom::compute_status(&observe(&item, None, 0), &FederatedRoomStatus::default());
    assert_eq!(FederatedRoom::compute_status(&outage, &ready), ready);
    outage.connectivity.disconnected_for = UNHOSTED_AFTER;
    assert_eq!(
        status_and_reason(&FederatedRoom::compute_status(&outage, &ready), n::READY),
        pair("False", "NotConnected")
    );
}

#[test]
fn changing_the_database_emits_an_event() {
    let at = |database: &str| MucServiceStatus { database: Some(database.to_owned()), ..MucServiceStatus::default() };
    assert!(
        database_changed_event(&MucServiceStatus::default(), &at("a/rooms")).is_none(),
        "the first database is not a change"
    );
    assert!(database_changed_event(&at("a/rooms"), &at("a/rooms")).is_none());
    assert_eq!(database_changed_event(&at("a/rooms"), &at("b/rooms")).unwrap().reason, "DatabaseChanged");
}

#[test]
fn apply_failure_quotes_the_api_server_error() {
    let item = room(false);
    let mut observed = observe(&item, None, 0);
    observed.programmed = Programmed::Failed("Deployment chat: exceeded quota: few".to_owned());
    let status = FederatedRoom::compute_status(&observed, &FederatedRoomStatus::default());
    assert_eq!(status_and_reason(&status, n::READY), pair("False", "ApplyFailed"));
    assert!(get(&status.conditions, n::READY).unwrap().message.contains("Deployment chat: exceeded quota"));
}

#[test]
fn validation_failure_and_node_rejection_have_different_reasons() {
    let mut item = room(false);
    let mut node = observe(&item, None, 0);
    let refusal = NodeRefusal {
        reason: "AddressTaken".to_owned(),
        message: "it belongs to another".to_owned(),
        field: "spec.localpart".to_owned(),
        holder: None,
    };
    node.programmed = Programmed::Rejected(refusal);
    let status = FederatedRoom::compute_status(&node, &FederatedRoomStatus::default());
    assert_eq!(status_and_reason(&status, n::ACCEPTED), pair("True", n::ACCEPTED));
    assert_eq!(status_and_reason(&status, n::READY), pair("False", "NodeRejected"));
    let message = &get(&status.conditions, n::READY).unwrap().message;
    assert_eq!(message, "spec.localpart: it belongs to another (AddressTaken)");

    item.verdict = Verdict::Refused(Refusal {
        reason: Reason::Invalid(Validation::PeerNotFound),
        message: "field; remedy".to_owned(),
    });
    let mut refused = observe(&item, None, 5);
    refused.programmed = Programmed::Skipped;
    let status = FederatedRoom::compute_status(&refused, &FederatedRoomStatus::default());
    assert_eq!(status_and_reason(&status, n::READY), pair("False", "PeerNotFound"));
    // `Programmed` stays true, because the pods keep the last valid version.
    let ready = FederatedRoom::compute_status(&observe(&room(false), None, 0), &FederatedRoomStatus::default());
    let status = FederatedRoom::compute_status(&refused, &ready);
    assert_eq!(status_and_reason(&status, n::PROGRAMMED), pair("True", n::PROGRAMMED));
}

#[test]
fn ready_event_is_emitted_only_on_transitions() {
    let item = room(true);
    let observed = observe(&item, None, 0);
    let ready = FederatedRoom::compute_status(&observed, &FederatedRoomStatus::default());
    let (first, about) = ready_event::<FederatedRoom>(&observed, &FederatedRoomStatus::default(), &ready).unwrap();
    assert_eq!((first.reason.as_str(), about.name.as_deref()), (n::READY, Some("tea")));
    assert!(ready_event::<FederatedRoom>(&observed, &ready, &ready).is_none());
    let lost = FederatedRoom::compute_status(&observe(&item, Some(PeeringStatus::Unreachable), 9), &ready);
    let (second, _) = ready_event::<FederatedRoom>(&observed, &ready, &lost).unwrap();
    assert!(matches!(second.type_, EventType::Warning));
    assert_eq!(second.reason, "RequiredPeerUnreachable");
}

/// Uses 32 peers with the longest names and messages. The size matters because a cluster may have 100,000 rooms.
#[test]
fn worst_case_status_is_under_16_kib() {
    let mut item = room(false);
    let peer = |i| PeerOfRoom {
        name: format!("{i:063}"),
        domain: "d".to_owned(),
        direction: LinkDirection::Downlink,
        required: true,
        is_equal: false,
    };
    item.details = Details::Room {
        url: None,
        reservation: None,
        token_secrets: Vec::new(),
        used_secrets: None,
        jid: Some("x".repeat(2000)),
        peers: (0..32).map(peer).collect(),
    };
    item.verdict =
        Verdict::Refused(Refusal { reason: Reason::Invalid(Validation::InvalidObject), message: "m".repeat(9000) });
    let status = FederatedRoom::compute_status(&observe(&item, None, 0), &FederatedRoomStatus::default());
    let size = serde_json::to_vec(&status).unwrap().len();
    assert!(size < 16 << 10, "{size} bytes");
}
