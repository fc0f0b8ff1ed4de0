//! The state, cause, backlog and traffic that two federated rooms report for their peering.

use std::sync::Arc;
use std::time::Duration;

use warren_model::PeeringStatus::{Connecting, Idle, Joined, Rejected, Unreachable};
use warren_model::{PeerConfig, PeerRooms, PeeringStatus, RoomConfig, Uplink};
use warren_room::command::{EraseStep, Response};
use warren_room::{Input, JoinRefusal, Loss, PeeringEvent, PeeringHealth, PeeringReason, Site};
use warren_xmpp::broadcast::{LinkActivity, PathState};

use crate::harness::{NOW, Sites, federated, peer, site};

const UP: usize = 0;
const DOWN: usize = 1;
const ROOMS: [&str; 2] = ["rabbithole@rooms.wonderland.lit", "elsinore@talk.denmark.lit"];
const DOMAINS: [&str; 2] = ["rooms.wonderland.lit", "talk.denmark.lit"];
const USER_DOMAINS: [&str; 2] = ["wonderland.lit", "denmark.lit"];
const USERS: [&str; 2] = ["alice@wonderland.lit/a", "hamlet@denmark.lit/a"];

/// The configuration with which `side` federates with the other side.
fn peer_config(side: usize) -> PeerConfig {
    peer(DOMAINS[1 - side], &[USER_DOMAINS[1 - side]])
}

fn site_with(side: usize, peer: PeerConfig) -> Site {
    Site { home_domains: [USER_DOMAINS[side].into()].into(), ..site(DOMAINS[side], [peer]) }
}

impl Sites {
    /// An upstream and a downstream room.
    fn pair([upstream, downstream]: [PeerConfig; 2]) -> Self {
        let mut pair = Self::default();
        pair.add(ROOMS[UP], RoomConfig::default(), site_with(UP, upstream));
        pair.add(ROOMS[DOWN], federated(Some(Uplink::to(ROOMS[UP].parse().unwrap()))), site_with(DOWN, downstream));
        pair
    }

    /// Two rooms with one user each, after their first exchange has been acknowledged.
    fn occupied_pair(peers: [PeerConfig; 2]) -> Self {
        let mut pair = Self::pair(peers);
        pair.act(UP, |room| room.join(USERS[UP], "Alice"));
        pair.act(DOWN, |room| room.join(USERS[DOWN], "Hamlet"));
        pair.wait(3);
        pair
    }

    fn set_peer(&mut self, side: usize, peer: PeerConfig) {
        self.set_site(side, site_with(side, peer));
    }

    fn set_path(&mut self, side: usize, state: PathState) {
        self.act(side, |room| room.handle(Input::Path { remote: DOMAINS[1 - side].into(), state }));
    }

    fn health(&self, side: usize) -> PeeringHealth<'_> {
        self.rooms[side].room.peering_health().next().unwrap()
    }

    fn state(&self, side: usize) -> (PeeringStatus, PeeringReason) {
        (self.health(side).state, self.health(side).reason.clone())
    }

    fn assert_healthy(&self) {
        for side in [UP, DOWN] {
            assert_eq!(self.state(side), (Joined, PeeringReason::Healthy), "side {side}");
            assert_eq!(self.rooms[side].room.session_count(), 2, "side {side}");
        }
    }
}

fn correct() -> [PeerConfig; 2] {
    [UP, DOWN].map(peer_config)
}

#[test]
fn each_change_of_a_working_peering_is_reported_once() {
    let mut pair = Sites::occupied_pair(correct());
    pair.assert_healthy();
    pair.act(DOWN, |room| room.leave(USERS[DOWN], "Hamlet"));
    let expected = [
        (Connecting, PeeringReason::AwaitingResponse),
        (Joined, PeeringReason::Healthy),
        (Idle, PeeringReason::NoOccupants),
    ]
    .map(|(state, reason)| PeeringEvent::Changed(state, reason));
    assert_eq!(pair.events[DOWN], expected);
    assert_eq!(pair.events[UP], expected[1..]);
}

#[test]
fn typo_in_the_room_list_is_reported_by_both_rooms_until_it_is_corrected() {
    let typo = PeerConfig { rooms: PeerRooms::Only(["rabithole".into()].into()), ..peer_config(UP) };
    let mut pair = Sites::occupied_pair([typo, peer_config(DOWN)]);
    assert_eq!(pair.events[UP], [PeeringEvent::JoinRefused(JoinRefusal::RoomNotShared)]);
    let (state, reason) = pair.state(DOWN);
    assert_eq!(state, Rejected);
    assert!(reason.to_string().contains("this room does not allow federation with yours"), "{reason}");

    let (since, reported) = (pair.health(DOWN).since, pair.events[DOWN].len());
    pair.wait(200);
    assert_eq!(pair.events[UP].len(), 3, "the downstream room has tried twice more");
    assert_eq!((pair.health(DOWN).since, pair.events[DOWN].len()), (since, reported));

    pair.set_peer(UP, peer_config(UP));
    pair.wait(80);
    pair.assert_healthy();
}

#[test]
fn wrong_vouch_is_reported_by_both_rooms_until_it_is_corrected() {
    for (wrong, from_the_start) in [(UP, true), (DOWN, true), (UP, false), (DOWN, false)] {
        let (typo, mut peers) = (peer(DOMAINS[1 - wrong], &["typo.lit"]), correct());
        if from_the_start {
            peers[wrong] = typo.clone();
        }
        let mut pair = Sites::occupied_pair(peers);
        pair.set_peer(wrong, typo);
        let domain: Arc<str> = USER_DOMAINS[1 - wrong].into();
        let reported = [UP, DOWN].map(|side| pair.events[side].len());
        for second in 0..60 {
            let case = format!("side {wrong}, from the start: {from_the_start}, after {second} s");
            assert_eq!(pair.state(wrong), (Rejected, PeeringReason::NotVouchedHere(domain.clone())), "{case}");
            assert_eq!(pair.state(1 - wrong), (Rejected, PeeringReason::NotVouchedByPeer(domain.clone())), "{case}");
            pair.wait(1);
        }
        assert_eq!([UP, DOWN].map(|side| pair.events[side].len()), reported, "the repeated joins are not changes");

        pair.set_peer(wrong, peer_config(wrong));
        pair.wait(25);
        pair.assert_healthy();
    }
}

#[test]
fn one_unvouched_guest_leaves_the_peering_joined_and_is_forgotten_after_leaving() {
    let mut pair = Sites::occupied_pair(correct());
    pair.act(DOWN, |room| room.join("iago@venice.lit/x", "Iago"));
    assert_eq!(pair.state(UP), (Joined, PeeringReason::NotVouchedHere("venice.lit".into())));
    assert_eq!(pair.state(DOWN), (Joined, PeeringReason::NotVouchedByPeer("venice.lit".into())));
    pair.act(DOWN, |room| room.leave("iago@venice.lit/x", "Iago"));
    pair.assert_healthy();
}

#[test]
fn outage_reports_its_cause_the_backlog_and_the_lag() {
    let mut pair = Sites::occupied_pair(correct());
    assert_eq!((pair.health(UP).backlog, pair.health(UP).waiting_since), (0, None));
    pair.offline.insert(DOWN);
    let start = pair.rooms[UP].now.mono;
    for _ in 0..3 {
        pair.act(UP, |room| room.send_message(USERS[UP], "<body>anybody?</body>"));
        pair.wait(6);
    }
    assert_eq!(pair.state(UP), (Unreachable, PeeringReason::Lost(Loss::Timeout)));
    assert_eq!((pair.health(UP).backlog, pair.health(UP).waiting_since), (3, Some(start)));
    for side in [UP, DOWN] {
        pair.set_path(side, PathState::Down);
        assert_eq!(pair.state(side), (Unreachable, PeeringReason::Lost(Loss::DomainUnreachable)));
    }

    pair.offline.clear();
    pair.set_path(DOWN, PathState::Up);
    pair.set_path(UP, PathState::Up);
    pair.wait(3);
    pair.assert_healthy();
    assert_eq!((pair.health(UP).backlog, pair.health(UP).waiting_since), (0, None));
    assert_eq!(pair.lags[DOWN], [18, 12, 6].map(Duration::from_secs));
}

#[test]
fn history_at_the_first_join_does_not_count_as_lag() {
    let mut pair = Sites::pair(correct());
    pair.act(UP, |room| room.join(USERS[UP], "Alice"));
    pair.act(UP, |room| room.send_message(USERS[UP], "<body>earlier</body>"));
    pair.wait(30);
    pair.act(DOWN, |room| room.join(USERS[DOWN], "Hamlet"));
    assert!(pair.rooms[DOWN].log_contains("earlier"));
    assert_eq!(pair.lags[DOWN], []);
}

#[test]
fn peer_that_ignores_joins_is_unreachable() {
    let mut pair = Sites::pair(correct());
    pair.offline.insert(DOWN);
    pair.act(DOWN, |room| room.join(USERS[DOWN], "Hamlet"));
    assert_eq!(pair.state(DOWN), (Connecting, PeeringReason::AwaitingResponse));
    pair.wait(30);
    assert_eq!(pair.state(DOWN), (Unreachable, PeeringReason::Lost(Loss::NoResponse)));
}

#[test]
fn explanation_of_a_rejection_is_truncated() {
    let mut pair = Sites::pair(correct());
    pair.offline.insert(DOWN);
    pair.act(DOWN, |room| room.join(USERS[DOWN], "Hamlet"));
    let fmuc = format!("<fmuc xmlns='http://isode.com/protocol/fmuc'><reject>{}</reject></fmuc>", "é".repeat(5000));
    pair.act(DOWN, |room| {
        room.stanza(&format!("<presence from='{}' to='{}'>{fmuc}</presence>", ROOMS[UP], ROOMS[DOWN]))
    });
    assert_eq!(pair.state(DOWN), (Rejected, PeeringReason::RejectedByPeer("é".repeat(160).into())));
}

#[test]
fn both_rooms_count_about_the_same_bytes() {
    let mut pair = Sites::occupied_pair(correct());
    pair.act(UP, |room| room.send_message(USERS[UP], &format!("<body>{}</body>", "x".repeat(5000))));
    for side in [UP, DOWN] {
        let (sent, received) = (pair.health(side).bytes_sent, pair.health(1 - side).bytes_received);
        assert!(sent > 0 && sent.abs_diff(received) < sent / 10, "{sent} sent, {received} received");
    }
    assert!(pair.health(UP).bytes_sent > 5000 && pair.health(DOWN).bytes_sent < 5000);
}

#[test]
fn held_message_outlives_a_jump_of_the_clock_only_while_expiry_is_paused() {
    for is_paused in [false, true] {
        let mut pair = Sites::occupied_pair(correct());
        pair.act(DOWN, |room| room.join("iago@venice.lit/x", "Iago"));
        pair.act(DOWN, |room| room.send_message("iago@venice.lit/x", "<body>Iago speaks</body>"));
        let room = &mut pair.rooms[UP];
        let expiry_paused_at = is_paused.then_some(room.now.wall);
        room.now.wall = room.now.wall.plus(Duration::from_hours(730 * 24));
        let site = site_with(UP, peer(DOMAINS[DOWN], &["denmark.lit"]));
        room.handle(Input::Site(Arc::new(Site { expiry_paused_at, ..site })));
        assert_eq!(room.log_contains("Iago speaks"), is_paused);
    }
}

#[test]
fn held_message_is_not_published_if_its_author_is_erased_during_the_read() {
    for steps_before_answer in 1..=3 {
        let mut pair = Sites::occupied_pair(correct());
        for (user, nick) in [("iago@venice.lit/x", "Iago"), ("emilia@venice.lit/x", "Emilia")] {
            pair.act(DOWN, |room| room.join(user, nick));
            pair.act(DOWN, |room| room.send_message(user, &format!("<body>{nick} speaks</body>")));
        }
        let room = &mut pair.rooms[UP];
        assert!(room.log_contains("Iago speaks"));
        room.deliver(Input::Site(Arc::new(site_with(UP, peer(DOMAINS[DOWN], &["denmark.lit", "venice.lit"])))));
        let mut answer = room.take_next_answer();
        assert!(answer.is_some());

        let mut next = Some(EraseStep::first("iago@venice.lit".parse().unwrap()));
        for count in 1..=3 {
            if let Response::Erasing(step) = room.erase(next.take().unwrap()) {
                next = Some(*step);
            }
            if let Some(answer) = answer.take_if(|_| count == steps_before_answer) {
                room.handle(answer);
            }
        }
        assert!(next.is_none() && !room.log_contains("Iago speaks"), "{steps_before_answer}");
        let log = room.log();
        assert!(log.iter().all(|row| &*row.nick != "Iago"), "{steps_before_answer}");
        assert!(log.iter().any(|row| row.kind == warren_model::LogKind::Message && &*row.nick == "Emilia"));
    }
}

#[test]
fn held_message_is_not_published_if_the_room_is_reloaded_during_the_erasure_of_its_author() {
    for steps_before_reload in 1..=2 {
        let mut pair = Sites::occupied_pair(correct());
        for (user, nick) in [("iago@venice.lit/x", "Iago"), ("emilia@venice.lit/x", "Emilia")] {
            pair.act(DOWN, |room| room.join(user, nick));
            pair.act(DOWN, |room| room.send_message(user, &format!("<body>{nick} speaks</body>")));
        }
        let room = &mut pair.rooms[UP];
        room.deliver(Input::Site(Arc::new(site_with(UP, peer(DOMAINS[DOWN], &["denmark.lit", "venice.lit"])))));

        let mut next = Some(EraseStep::first("iago@venice.lit".parse().unwrap()));
        let mut count = 0;
        while let Some(step) = next.take() {
            if let Response::Erasing(step) = room.erase(step) {
                next = Some(*step);
            }
            count += 1;
            if count == steps_before_reload {
                room.restart();
                room.complete_reads();
            }
        }
        assert!(!room.log_contains("Iago speaks"), "{steps_before_reload}");
        assert!(room.log().iter().any(|row| row.kind == warren_model::LogKind::Message && &*row.nick == "Emilia"));
        assert!(room.record_keys().iter().all(|key| !key.contains("iago")), "{steps_before_reload}");
    }
}

#[test]
fn record_of_an_abandoned_erasure_is_deleted_while_later_messages_are_held() {
    let mut pair = Sites::occupied_pair(correct());
    let speak = |pair: &mut Sites, user: &str, nick: &str| {
        pair.act(DOWN, |room| room.join(user, nick));
        pair.act(DOWN, |room| room.send_message(user, &format!("<body>{nick} speaks</body>")));
    };
    let is_recorded = |pair: &Sites| pair.rooms[UP].record_keys().iter().any(|key| key.contains("iago"));
    speak(&mut pair, "iago@venice.lit/x", "Iago");
    pair.rooms[UP].erase(EraseStep::first("iago@venice.lit".parse().unwrap()));
    speak(&mut pair, "brutus@rome.lit/x", "Brutus");
    assert!(is_recorded(&pair));

    let room = &mut pair.rooms[UP];
    room.deliver(Input::Site(Arc::new(site_with(UP, peer(DOMAINS[DOWN], &["denmark.lit", "venice.lit"])))));
    room.complete_reads();
    assert!(room.log_contains("Brutus speaks") && !room.log_contains("Iago speaks"));
    assert!(!is_recorded(&pair));
}

#[test]
fn traffic_of_other_rooms_does_not_postpone_the_retry_of_a_join_that_has_failed() {
    let mut pair = Sites::pair(correct());
    pair.act(UP, |room| room.join(USERS[UP], "Alice"));
    pair.offline.insert(DOWN);
    pair.act(DOWN, |room| room.join(USERS[DOWN], "Hamlet"));
    let [upstream, downstream] = ROOMS;
    let condition = "<remote-server-timeout xmlns='urn:ietf:params:xml:ns:xmpp-stanzas'/>";
    let error = format!("<error type='wait' by='{upstream}'>{condition}</error>");
    let response =
        format!("<presence type='error' from='{upstream}/Hamlet' to='{downstream}/Hamlet'>{error}</presence>");
    pair.act(DOWN, |room| room.stanza(&response));
    pair.offline.clear();
    let busy = LinkActivity { busy_until: NOW.mono + Duration::from_hours(1), ..LinkActivity::default() };
    pair.act(DOWN, |room| room.handle(Input::LinkActivity(vec![(upstream.parse().unwrap(), busy)])));
    pair.wait(15);
    pair.assert_healthy();
}
