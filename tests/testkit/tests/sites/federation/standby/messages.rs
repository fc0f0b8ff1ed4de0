//! Messages during a failover, and after the return.

use std::time::Duration;

use warren_model::{PeerRooms, PeerTimers, PeeringStatus, RoomConfig};
use warren_store::Model;
use warren_testkit::memory::Links;

use super::fleet::{A, B, Fleet, HUB, SLOW, STANDBY, assert_has, assert_lacks, ops};

#[test]
fn ships_talk_through_the_standby_after_the_hubs_silent_death() {
    for (links, seconds) in [(Links::Instant, 25), (SLOW, 100)] {
        let mut fleet = Fleet::with(links, 2, RoomConfig::default());
        fleet.say(HUB);
        fleet.wait(20);
        assert_lacks(&fleet.traffic(A), "rooms.s1.lit");
        fleet.offline.insert(HUB);
        let text = fleet.say(A);
        fleet.say(B);
        if matches!(links, Links::Compact { .. }) {
            // The compact link's keepalives take this long to fail.
            fleet.wait(seconds - 20);
            fleet.lose_hub();
        } else {
            fleet.wait(seconds);
        }
        assert_has(&fleet.shown_to(B, "ann"), &text);
        assert_has(&fleet.log(B), "continues through the standby hub rooms.s1.lit");
        fleet.reconnect();
        fleet.assert_settled();
    }
}

#[test]
fn return_resends_nothing_that_has_passed_through_the_standby() {
    for links in [Links::Instant, SLOW] {
        let mut fleet = Fleet::with(links, 3, RoomConfig::default());
        fleet.lose_hub();
        fleet.say(HUB);
        for site in [A, B, B + 1].repeat(3) {
            fleet.say(site);
        }
        fleet.restart(A);
        fleet.wait(30);
        fleet.clear_traffic();
        // The ship reaches the hub before the standby does.
        fleet.heal(HUB, A);
        fleet.wait(30);
        fleet.reconnect();
        fleet.assert_settled();
        let traffic = fleet.traffic(A);
        assert_eq!(traffic.matches("<body>").count(), 1, "{traffic}");
        assert_lacks(&fleet.log(A), "missing");

        fleet.clear_traffic();
        fleet.restart(A);
        fleet.wait(20);
        assert_lacks(&fleet.traffic(A), "<seen");
    }
}

#[test]
fn ships_return_to_a_rebuilt_or_restored_hub_without_a_message_on_their_links() {
    for is_restored in [false, true] {
        let members =
            [HUB, A, B].map(|site| (format!("ann@s{site}.lit").parse().unwrap(), warren_model::Affiliation::Member));
        let config =
            RoomConfig { members_only: true, affiliations: members.into_iter().collect(), ..RoomConfig::default() };
        let mut fleet = Fleet::with(Links::Instant, 2, config);
        fleet.say(A);
        let store = if is_restored { fleet.back_up(HUB) } else { Model::default() };
        for site in [HUB, A, B] {
            fleet.say(site);
        }
        let file = fleet.post(HUB);
        fleet.wait(5);
        fleet.lose_hub();
        fleet.say(A);
        fleet.say(B);
        fleet.replace_store(HUB, store);
        fleet.clear_traffic();
        fleet.reconnect();
        fleet.assert_settled();
        file.assert_stored(&mut fleet.sites[HUB]);
        assert_lacks(&fleet.traffic(A), "<body>");
        assert_lacks(&fleet.log(A), "missing");
    }
}

/// The operator replaces each object of a restored store, because its resource has a new uid.
#[test]
fn recovery_includes_a_room_whose_declaration_is_replaced_meanwhile() {
    let mut fleet = Fleet::new();
    fleet.say(HUB);
    fleet.wait(5);
    let backup = fleet.back_up(HUB);
    let lost = fleet.say(HUB);
    fleet.wait(5);
    fleet.replace_store(HUB, backup);
    fleet.on(HUB, |site, now| site.retain(&ops(HUB), now));
    fleet.wait(30);
    fleet.declare(RoomConfig::default());
    fleet.wait(60);
    assert_has(&fleet.log(HUB), &lost);
    let recovery = fleet.sites[HUB].nodes().next().unwrap().recovery().unwrap();
    assert!(recovery.ended.is_some() && recovery.is_complete(), "{recovery:?}");
}

#[test]
fn slow_ship_returns_within_seconds_of_the_hubs_recovery() {
    let mut fleet = Fleet::with(SLOW, 2, RoomConfig::default());
    fleet.lose_hub();
    fleet.say(A);
    fleet.replace_store(HUB, Model::default());
    fleet.clear_traffic();
    fleet.outages.clear();
    fleet.wait(30);
    assert_eq!(fleet.peerings(A), [(ops(HUB), PeeringStatus::Joined)]);
    fleet.wait(30);
    fleet.assert_settled();
    assert_eq!(fleet.traffic(A).matches("<waiting").count(), 1, "only the sync asks for precedence");
}

#[test]
fn return_neither_lists_the_other_ships_users_again_nor_shows_them_leaving() {
    let mut fleet = Fleet::with(Links::Jittery, 4, RoomConfig::default());
    fleet.join(B, "bob");
    fleet.lose_hub();
    fleet.wait(70);
    fleet.clear_traffic();
    fleet.to_users.clear();
    fleet.reconnect();
    fleet.assert_settled();
    assert_lacks(&fleet.shown_to(A, "ann"), "unavailable");
    assert_lacks(&fleet.traffic(A), "@s3.lit");
    for (site, nodes) in fleet.sites.iter().enumerate() {
        assert_eq!(nodes.nodes().next().unwrap().room(&ops(site)).unwrap().session_count(), 6, "site {site}");
    }
}

#[test]
fn ship_that_was_admitted_after_the_standby_reports_no_gap_in_an_empty_room() {
    for site in [HUB, STANDBY] {
        let mut fleet = Fleet::new();
        for is_suspended in [true, false] {
            fleet.configure(site, |_, peer| peer.suspended = is_suspended && peer.domain.contains("s2"));
            fleet.wait(10);
        }
        fleet.lose_hub();
        assert_has(&fleet.log(A), "continues through the standby");
        assert_lacks(&fleet.log(A), "type='gap' peer='ops@rooms.s1.lit'");
    }
}

#[test]
fn messages_that_the_dying_hub_passed_to_only_one_ship_reach_the_others() {
    for has_written_before in [false, true] {
        let mut fleet = Fleet::new();
        if has_written_before {
            fleet.say(A);
        }
        fleet.cut(HUB, STANDBY, Duration::MAX);
        fleet.cut(HUB, B, Duration::MAX);
        let own = fleet.say(A);
        let hubs = fleet.say(HUB);
        fleet.wait(3);
        fleet.restart(A);
        fleet.wait(1);
        fleet.lose_hub();
        assert_has(&fleet.log(B), &own);
        assert_lacks(&fleet.traffic(STANDBY), &hubs);
        fleet.reconnect();
        fleet.assert_settled();
    }
}

#[test]
fn ship_that_cannot_reach_the_hub_takes_part_through_the_standby_and_is_no_outage() {
    let mut fleet = Fleet::new();
    fleet.sever(HUB, A);
    fleet.wait(10);
    for (from, to) in [(A, B), (B, A), (HUB, A)] {
        let text = fleet.say(from);
        assert_has(&fleet.shown_to(to, "ann"), &text);
    }
    fleet.wait(120);
    fleet.reconnect();
    fleet.assert_settled();
    for site in [HUB, A, B] {
        assert_lacks(&fleet.log(site), "unreachable");
    }
}

#[test]
fn ships_return_to_a_hub_that_cannot_reach_its_standby() {
    let mut fleet = Fleet::new();
    fleet.lose_hub();
    let text = fleet.say(A);
    fleet.heal(HUB, A);
    fleet.heal(HUB, B);
    fleet.wait(90);
    assert_has(&fleet.log(HUB), &text);
    fleet.reconnect();
    fleet.assert_settled();
}

#[test]
fn outage_of_a_ships_own_link_ends_without_a_sync_or_a_trace_of_the_standby() {
    let mut fleet = Fleet::with(SLOW, 2, RoomConfig::default());
    fleet.sever(A, HUB);
    fleet.sever(A, STANDBY);
    fleet.wait(200);
    fleet.clear_traffic();
    fleet.heal(A, STANDBY);
    fleet.wait(3);
    fleet.reconnect();
    fleet.assert_settled();
    assert_lacks(&fleet.traffic(A), "<peering");
    assert_lacks(&fleet.log(A), "s1.lit");
}

#[test]
fn rebuilt_standby_gets_the_whole_archive_and_its_files() {
    let mut fleet = Fleet::new();
    let file = fleet.post(A);
    for site in [HUB, A].repeat(30) {
        fleet.say(site);
    }
    fleet.replace_store(STANDBY, Model::default());
    fleet.wait(30);
    fleet.assert_settled();
    file.assert_stored(&mut fleet.sites[STANDBY]);
    fleet.lose_hub();
    fleet.say(A);
    fleet.reconnect();
    fleet.assert_settled();
}

#[test]
fn hub_reports_the_messages_of_the_standby_s_users_until_the_standby_supplies_them() {
    for is_rebuilt in [false, true] {
        let mut fleet = Fleet::new();
        let has_loss = |fleet: &Fleet| fleet.sites[HUB].nodes().any(warren_node::Node::lacks_messages);
        fleet.configure(HUB, |_, peer| peer.rooms = PeerRooms::All);
        fleet.wait(5);
        fleet.join(STANDBY, "ann");
        fleet.lose_hub();
        let text = fleet.say(STANDBY);
        assert_has(&fleet.log(A), &text);
        fleet.heal(HUB, A);
        fleet.heal(HUB, B);
        fleet.wait(150);
        assert!(has_loss(&fleet));
        if is_rebuilt {
            fleet.replace_store(STANDBY, Model::default());
        }
        fleet.reconnect();
        assert_eq!(has_loss(&fleet), is_rebuilt);
    }
}

#[test]
fn sites_with_several_nodes_use_the_standby_and_return_to_a_rebuilt_hub() {
    let mut fleet = Fleet::with_nodes(3, Links::Instant, 2, RoomConfig::default());
    fleet.say(HUB);
    fleet.lose_hub();
    let text = fleet.say(A);
    assert_has(&fleet.shown_to(B, "ann"), &text);
    fleet.replace_store(HUB, Model::default());
    fleet.reconnect();
    fleet.assert_settled();
}

#[test]
fn ships_with_the_rate_and_timers_of_hf_use_the_standby_and_return() {
    let links = Links::Compact { bits_per_second: 300, round_trip: Duration::from_secs(10) };
    let mut fleet = Fleet::with(SLOW, 2, RoomConfig::default());
    for site in [HUB, STANDBY, A, B] {
        fleet.configure(site, |_, peer| peer.timers = PeerTimers::HF);
    }
    fleet.links = links;
    fleet.lose_hub();
    let text = fleet.say(A);
    fleet.wait(400);
    assert_has(&fleet.shown_to(B, "ann"), &text);
    fleet.reconnect();
    fleet.wait(500);
    fleet.assert_settled();
}
