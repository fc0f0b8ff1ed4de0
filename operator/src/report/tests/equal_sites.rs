//! Tests the status of a room on equal sites.

use PeeringStatus::{Connecting, Idle, Joined, Rejected, Unreachable};

use super::*;

/// The status on the site `west`, whose node reports these peerings.
fn status(peerings: &[(&str, PeeringStatus)]) -> FederatedRoomStatus {
    let mut item = room(false);
    let Details::Room { peers, .. } = &mut item.details else { panic!("{item:?}") };
    let site = |(name, direction): (&str, _)| PeerOfRoom {
        name: name.to_owned(),
        domain: format!("{name}.lit"),
        direction,
        required: false,
        is_equal: true,
    };
    *peers = [("east", LinkDirection::Uplink), ("north", LinkDirection::Downlink)].map(site).into();
    let report = |&(name, state): &(&str, _)| PeeringReport {
        peer: format!("tea@{name}.lit").parse().unwrap(),
        direction: Direction::Uplink,
        state,
        reason: if state == Rejected { "the room belongs to another namespace".to_owned() } else { String::new() },
    };
    let mut observed = observe(&item, None, 0);
    observed.view.report.as_mut().unwrap().peerings = peerings.iter().map(report).collect();
    FederatedRoom::compute_status(&observed, &FederatedRoomStatus::default())
}

fn states(status: &FederatedRoomStatus) -> Vec<(&str, PeeringStatus)> {
    status.peers.iter().map(|peer| (peer.peer.as_str(), peer.state)).collect()
}

#[test]
fn relayed_site_counts_as_joined_whatever_its_own_peering_does() {
    for direct in [Idle, Connecting, Unreachable, Rejected] {
        let status = status(&[("east", Joined), ("north", direct), ("north", Joined)]);
        assert_eq!(states(&status), [("east", Joined), ("north", Joined)]);
        assert_eq!(status.peer_summary.as_deref(), Some("2/2"));
        assert_eq!(status_and_reason(&status, n::FEDERATED), pair("True", "AllPeersJoined"));
    }
}

#[test]
fn site_without_the_room_is_named_as_absent_without_the_cause_of_its_refusal() {
    let absent = status(&[("east", Joined)]);
    assert_eq!(states(&absent), [("east", Joined), ("north", Idle)]);
    assert_eq!(absent.peer_summary.as_deref(), Some("1/2"));
    assert_eq!(status_and_reason(&absent, n::READY), pair("True", n::READY));
    assert_eq!(status_and_reason(&absent, n::FEDERATED), pair("True", "SitesAbsent"));
    let message = &get(&absent.conditions, n::FEDERATED).unwrap().message;
    assert!(message.starts_with("north: not joined; ") && !message.contains("east"), "{message}");
    assert_eq!(status(&[("east", Joined), ("north", Rejected)]), absent);
}

#[test]
fn room_stays_ready_while_all_other_sites_are_lost() {
    let status = status(&[("east", Unreachable), ("north", Unreachable)]);
    assert_eq!(states(&status), [("east", Unreachable), ("north", Unreachable)]);
    assert_eq!(status_and_reason(&status, n::READY), pair("True", n::READY));
    assert_eq!(status_and_reason(&status, n::FEDERATED), pair("True", "SitesAbsent"));
}

#[test]
fn lost_site_is_named_as_absent_whatever_the_others_do() {
    for other in [Joined, Idle, Connecting] {
        let status = status(&[("east", other), ("north", Unreachable)]);
        assert_eq!(status_and_reason(&status, n::FEDERATED), pair("True", "SitesAbsent"));
        let message = &get(&status.conditions, n::FEDERATED).unwrap().message;
        assert!(message.starts_with("north: unreachable; "), "{message}");
    }
}
