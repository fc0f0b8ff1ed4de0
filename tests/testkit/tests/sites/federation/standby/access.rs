//! The standby admits nobody whom the hub would refuse.

use std::time::Duration;

use warren_model::{Affiliation, Ban, PeerRooms, RoomConfig};
use warren_node::admin::Command;
use warren_testkit::memory::Links;
use warren_xmpp::ns;

use super::fleet::{A, B, Fleet, HUB, STANDBY, assert_has, assert_lacks, ops};

fn members(users: &[&str]) -> RoomConfig {
    let affiliations = users.iter().map(|user| (user.parse().unwrap(), Affiliation::Member)).collect();
    RoomConfig { members_only: true, affiliations, ..RoomConfig::default() }
}

#[test]
fn ship_that_has_missed_a_removal_applies_it_before_any_later_message() {
    for lost in [None, Some("<restrict")] {
        let mut fleet = Fleet::with(Links::Instant, 2, members(&["ann@s2.lit", "bob@s2.lit", "ann@s3.lit"]));
        fleet.join(A, "bob");
        fleet.cut(HUB, A, Duration::MAX);
        fleet.declare(members(&["ann@s2.lit", "eve@s2.lit", "ann@s3.lit"]));
        let secret = fleet.say(B);
        fleet.lose = lost;
        fleet.lose_hub();
        fleet.wait(20);
        assert_eq!(fleet.lose, None);
        assert_has(&fleet.shown_to(A, "ann"), &secret);
        assert_lacks(&fleet.shown_to(A, "bob"), &secret);

        // Only the hub adds members.
        fleet.join(A, "eve");
        assert_has(&fleet.shown_to(A, "eve"), "registration-required");
        fleet.reconnect();
        fleet.join(A, "eve");
        assert_has(&fleet.shown_to(A, "eve"), &secret);
        fleet.assert_settled();
    }
}

#[test]
fn standby_refuses_a_ship_that_has_missed_its_withdrawal() {
    let mut fleet = Fleet::new();
    fleet.cut(HUB, A, Duration::MAX);
    fleet.declare(members(&["ann@s3.lit"]));
    let secret = fleet.say(B);
    fleet.lose_hub();
    let peering = format!("<peering xmlns='{}' protocol='1' mode='primary' always='true'/>", ns::WARREN_FMUC);
    let children = format!("<fmuc xmlns='{}'>{peering}</fmuc><x xmlns='{}'/>", ns::FMUC, ns::MUC);
    fleet.inject(STANDBY, &format!("<presence from='{}' to='{}'>{children}</presence>", ops(A), ops(STANDBY)));
    fleet.wait(1);
    assert_has(&fleet.log(STANDBY), &secret);
    assert_has(&fleet.traffic(A), "<reject");
    assert_lacks(&fleet.traffic(A), &secret);
}

#[test]
fn ship_gets_no_message_from_before_its_admission_through_a_standby_that_was_behind() {
    let mut config = members(&["ann@s2.lit", "ann@s3.lit"]);
    config.history.max_messages = 1;
    let mut fleet = Fleet::with(Links::Instant, 2, config);
    fleet.configure(HUB, |_, peer| {
        if peer.domain.contains("s2") {
            peer.rooms = PeerRooms::Listed;
        }
    });
    fleet.wait(3);
    fleet.replace_store(A, warren_store::Model::default());
    fleet.sever(HUB, STANDBY);
    let secret = fleet.say(B);
    let mut config = RoomConfig::default();
    config.history.max_messages = 1;
    fleet.declare(config);
    fleet.join(HUB, "ann");
    fleet.say(HUB);
    fleet.configure(HUB, |_, _| {});
    fleet.wait(5);
    fleet.reconnect();
    fleet.lose_hub();
    let later = fleet.say(B);
    assert_has(&fleet.log(STANDBY), &secret);
    assert_has(&fleet.log(A), &later);
    assert_lacks(&fleet.log(A), &secret);
}

#[test]
fn standbys_own_users_enter_only_while_the_hub_shares_the_room_with_their_site() {
    let mut fleet = Fleet::new();
    fleet.join(STANDBY, "ann");
    assert_has(&fleet.shown_to(STANDBY, "ann"), "only as a standby");
    fleet.configure(HUB, |_, peer| peer.rooms = PeerRooms::All);
    fleet.wait(3);
    fleet.join(STANDBY, "ann");
    let shared = fleet.say(A);
    fleet.configure(HUB, |_, _| {});
    let secret = fleet.say(A);
    assert_has(&fleet.shown_to(STANDBY, "ann"), &shared);
    assert_lacks(&fleet.shown_to(STANDBY, "ann"), &secret);
    fleet.assert_settled();
}

#[test]
fn restart_of_the_hub_leaves_the_standbys_offer_of_an_unused_room_unchanged() {
    let mut fleet = Fleet::with(Links::Instant, 2, members(&["bob@s2.lit"]));
    assert_has(&fleet.traffic(STANDBY), "<offer");
    fleet.clear_traffic();
    fleet.restart(HUB);
    fleet.wait(10);
    assert_lacks(&fleet.traffic(STANDBY), "<offer");
}

#[test]
fn standby_gets_no_room_that_no_ship_has() {
    let mut fleet = Fleet::with(Links::Instant, 2, members(&["ann@s0.lit"]));
    assert!(fleet.room_rows(STANDBY, &ops(STANDBY)).is_none());
}

#[test]
fn standby_enforces_the_hubs_service_wide_bans_after_a_restart() {
    let mut fleet = Fleet::new();
    fleet.admin(HUB, Command::BanFromService(Ban { jid: "bob@s2.lit".parse().unwrap(), reason: None })).unwrap();
    fleet.wait(3);
    fleet.lose_hub();
    fleet.restart(STANDBY);
    fleet.wait(10);
    fleet.join(A, "bob");
    fleet.write(A, "bob", "spam");
    let text = fleet.say(A);
    assert_has(&fleet.log(B), &text);
    assert_lacks(&fleet.log(B), "spam");
}

#[test]
fn hub_that_crashes_before_storing_a_recovered_service_wide_ban_recovers_it_again() {
    let user: jid::BareJid = "bob@s2.lit".parse().unwrap();
    let is_banned = |fleet: &Fleet| fleet.sites[HUB].nodes().any(|node| node.site().bans.get(&user).is_some());
    let mut fleet = Fleet::new();
    fleet.admin(HUB, Command::BanFromService(Ban { jid: user.clone(), reason: None })).unwrap();
    fleet.wait(3);
    // The absent ship keeps the recovery open.
    fleet.offline.insert(B);
    fleet.sites[HUB].loses_write = |work| matches!(work, warren_store::Work::ServiceBan { .. });
    fleet.replace_store(HUB, warren_store::Model::default());
    fleet.wait(20);
    let records = fleet.room_rows(HUB, &ops(HUB)).unwrap().records;
    assert!(records.iter().any(|record| record.key.starts_with("copy-report") && record.key.contains("s1.lit")));
    assert!(!is_banned(&fleet));
    fleet.sites[HUB].loses_write = |_| false;
    fleet.restart(HUB);
    fleet.wait(30);
    assert!(is_banned(&fleet));
}
