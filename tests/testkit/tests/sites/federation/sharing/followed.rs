//! Rooms that follow the hub.

use warren_model::Affiliation::{Member, Outcast, Owner};
use warren_model::{Affiliation, FederationConfig, PeerRooms, RoomConfig, Uplink, UrgentPolicy, UrgentSenders};
use warren_xmpp::ns;

use super::fleet::{Fleet, HUB, assert_has};

pub const JOINED: &str = "code='110'";

pub fn open() -> RoomConfig {
    RoomConfig { title: "Operations".into(), ..RoomConfig::default() }
}

pub fn members_only(entries: &[(&str, Affiliation)]) -> RoomConfig {
    let affiliations = entries.iter().map(|(user, value)| (user.parse().unwrap(), *value)).collect();
    RoomConfig { members_only: true, affiliations, ..open() }
}

#[test]
fn unused_room_appears_on_every_site_and_stays_joined_without_polling() {
    for nodes in [1, 3] {
        let mut fleet = Fleet::new(nodes);
        fleet.declare(HUB, "ops", open());
        assert_has(&fleet.room_list((1, "ann")), "jid='ops@rooms.s1.lit' name='Operations'");
        fleet.wait(10);
        fleet.clear_traffic();
        fleet.wait(400);
        let idle = fleet.arrived_anywhere();
        assert!(!idle.contains(ns::WARREN_FMUC), "{idle}");

        fleet.restart(HUB);
        fleet.declare(HUB, "later", open());
        assert!(fleet.stored(3, "later").is_some());
        fleet.join((1, "ann"), "ops");
        fleet.say((1, "ann"), "ops", "all well");
        fleet.offline.insert(2);
        assert_eq!(fleet.join((2, "bob"), "ops").matches("all well").count(), 1);
    }
}

#[test]
fn site_that_subscribes_late_or_loses_its_store_gets_the_rooms_within_seconds() {
    let mut fleet = Fleet::new(3);
    fleet.set_peer(1, HUB, |hub| hub.subscribe = false);
    fleet.declare(HUB, "ops", open());
    fleet.wait(90);
    assert!(fleet.stored(1, "ops").is_none());
    assert_has(&fleet.problems(HUB), "spec.subscribe");
    fleet.set_peer(1, HUB, |_| {});
    fleet.reinstall(2);
    fleet.wait(4);
    assert!(fleet.stored(1, "ops").is_some() && fleet.stored(2, "ops").is_some());
    assert_eq!(fleet.problems(HUB), "");
}

#[test]
fn copy_enforces_members_and_bans_during_an_outage_and_learns_changes_afterwards() {
    let mut fleet = Fleet::new(1);
    fleet.declare(HUB, "ops", members_only(&[("ann@s1.lit", Owner), ("bob@s1.lit", Outcast), ("ann@s2.lit", Member)]));
    assert!(!fleet.arrived(1).contains("ann@s2.lit"));
    fleet.offline.extend([1, 2]);
    fleet.restart(1);
    assert_has(&fleet.join((1, "ann"), "ops"), "affiliation='member'");
    assert_has(&fleet.join((1, "bob"), "ops"), "forbidden");
    assert_has(&fleet.join((2, "bob"), "ops"), "registration-required");
    let unban = "<item jid='bob@s1.lit' affiliation='none'/>";
    assert_has(&fleet.query((1, "root"), "ops", ns::MUC_ADMIN, unban), "follows another site");
    let form =
        "<x xmlns='jabber:x:data' type='submit'><field var='muc#roomconfig_membersonly'><value>0</value></field></x>";
    assert_has(&fleet.query((1, "root"), "ops", ns::MUC_OWNER, form), "change the settings there");

    fleet.declare(HUB, "ops", members_only(&[("bob@s1.lit", Member)]));
    fleet.restart(HUB);
    fleet.offline.clear();
    fleet.wait(20);
    assert_has(&fleet.read((1, "ann")), "code='321'");
    assert_has(&fleet.join((1, "bob"), "ops"), JOINED);
    assert_has(&fleet.query((2, "ann"), "ops", ns::MAM, ""), "forbidden");
}

#[test]
fn copy_admits_nobody_until_a_long_offer_is_complete() {
    let mut fleet = Fleet::new(1);
    let bans = (0..600).map(|n| format!("a{n}@spam.lit")).chain(["bob@s1.lit".to_owned()]);
    fleet.offline.extend([2, 3]);
    fleet.wait(2);
    fleet.lose = Some("part='1'");
    let affiliations = bans.map(|user| (user.parse().unwrap(), Outcast)).collect();
    fleet.declare(HUB, "ops", RoomConfig { affiliations, ..open() });
    assert_has(&fleet.join((1, "ann"), "ops"), "registration-required");
    fleet.wait(5);
    assert_has(&fleet.join((1, "ann"), "ops"), JOINED);
    assert_has(&fleet.join((1, "bob"), "ops"), "forbidden");
    assert_eq!(fleet.stored(1, "ops").unwrap().affiliations.len(), 601);
}

#[test]
fn site_cannot_read_a_room_that_was_not_shared_with_it() {
    let mut fleet = Fleet::new(1);
    fleet.set_peer(HUB, 2, |ship| ship.rooms = PeerRooms::Only(["staff".into(), "vault".into()].into()));
    fleet.declare(HUB, "ops", open());
    fleet.declare(HUB, "staff", members_only(&[("ann@s1.lit", Member)]));
    fleet.declare(HUB, "vault", RoomConfig { password: Some("sesame".into()), ..open() });
    for room in ["ops", "staff"] {
        fleet.join((1, "ann"), room);
        fleet.say((1, "ann"), room, "classified");
        assert_has(&fleet.join_as_site(2, room), "<reject");
    }
    for secret in ["classified", "Operations", "ann@s1.lit", "vault"] {
        assert!(!fleet.arrived(2).contains(secret), "{secret}");
    }
    assert!(!fleet.room_list((2, "ann")).contains("<item"));
}

#[test]
fn name_in_use_is_reported_on_both_sites_and_never_merged() {
    let mut fleet = Fleet::new(1);
    fleet.join((1, "ann"), "ops");
    fleet.configure((1, "ann"), "ops", "persistentroom", "0");
    fleet.say((1, "ann"), "ops", "local talk");
    fleet.declare(HUB, "ops", open());
    assert_has(&fleet.problems(1), "another room already has this name");
    assert_has(&fleet.problems(HUB), "another room already has this name");
    assert_has(&fleet.join((1, "bob"), "ops@rooms.s0.lit"), "not-allowed");
    fleet.leave((1, "ann"), "ops");
    fleet.wait(20);
    assert_has(&fleet.room_list((1, "ann")), "Operations");
    assert_eq!(fleet.problems(HUB) + &fleet.problems(1), "");
    assert!(!fleet.arrived(HUB).contains("local talk"));
}

#[test]
fn withdrawn_room_keeps_its_archive_and_can_return() {
    let mut fleet = Fleet::new(1);
    fleet.declare(HUB, "ops", open());
    fleet.join((HUB, "ann"), "ops");
    fleet.say((HUB, "ann"), "ops", "first words");
    fleet.lose = Some("<withdraw");
    fleet.set_peer(HUB, 1, |ship| ship.rooms = PeerRooms::Listed);
    fleet.say((HUB, "ann"), "ops", "second words");
    fleet.wait(10);
    let archive = fleet.query((1, "ann"), "ops", ns::MAM, "");
    assert_has(&archive, "first words");
    assert_has(&archive, "no longer shares this room");
    assert!(!fleet.arrived(1).contains("second words"));
    assert_eq!(fleet.problems(1), "");

    fleet.join((1, "ann"), "ops");
    fleet.say((1, "ann"), "ops", "among ourselves");
    fleet.leave((1, "ann"), "ops");
    fleet.set_peer(HUB, 1, |_| {});
    fleet.wait(3);
    let history = fleet.join((1, "ann"), "ops");
    assert_eq!(["first words", "second words"].map(|text| history.matches(text).count()), [1, 0]);
    assert!(!fleet.arrived(HUB).contains("among ourselves"));
}

#[test]
fn offer_that_arrives_after_its_withdrawal_does_not_restore_a_membership() {
    let mut fleet = Fleet::new(1);
    fleet.declare(HUB, "ops", members_only(&[("ann@s1.lit", Member)]));
    fleet.declare(HUB, "ops", members_only(&[]));
    fleet.wait(3);
    fleet.replay_offer(1);
    assert_has(&fleet.join((1, "ann"), "ops"), "registration-required");
}

#[test]
fn copy_is_deleted_after_an_outage_whatever_room_has_the_address_by_then() {
    let private = members_only(&[("ann@s1.lit", Member)]);
    let successors =
        [(None, false), (Some(members_only(&[])), false), (Some(open()), true), (Some(private.clone()), true)];
    for (successor, is_shared) in successors {
        for restarts in [false, true] {
            let mut fleet = Fleet::new(1);
            fleet.declare(HUB, "ops", private.clone());
            fleet.join((1, "ann"), "ops");
            fleet.say((1, "ann"), "ops", "classified");
            fleet.cut_off(1);
            fleet.declare(HUB, "ops", None);
            if successor.is_some() {
                fleet.declare(HUB, "ops", successor.clone());
            }
            fleet.offline.clear();
            if restarts {
                fleet.restart(1);
            }
            fleet.wait(200);
            assert_eq!(fleet.stored(1, "ops").is_some(), is_shared, "{successor:?}, {restarts}");
            assert!(!is_shared || !fleet.log(1, "ops").contains("classified"), "{successor:?}, {restarts}");
            assert_eq!(fleet.problems(1), "");
        }
    }
}

#[test]
fn any_sites_address_leads_to_the_local_room() {
    let mut fleet = Fleet::new(3);
    let uplink = Some(Uplink::to("ops@rooms.s0.lit".parse().unwrap()));
    let federation = Some(FederationConfig { uplink, ..FederationConfig::default() });
    fleet.declare(3, "bridge", RoomConfig { federation, ..open() });
    fleet.declare(HUB, "ops", open());
    assert!(fleet.stored(3, "ops").is_none(), "the site already has the room");
    for (site, address, local) in [
        (1, "ops@rooms.s0.lit", "ops@rooms.s1.lit"),
        (1, "ops@rooms.s2.lit", "ops@rooms.s1.lit"),
        (HUB, "ops@rooms.s1.lit", "ops@rooms.s0.lit"),
        (3, "ops@rooms.s0.lit", "bridge@rooms.s3.lit"),
    ] {
        let response = fleet.join((site, "ann"), address);
        assert_has(&response, &format!("xmpp:{local}?join</gone>"));
        assert_has(&response, "<invite");
    }
    assert_has(&fleet.join((1, "ann"), "other@rooms.s0.lit"), "not-allowed");
}

#[test]
fn ban_does_not_drop_the_messages_that_the_hub_accepted_before_it() {
    let mut fleet = Fleet::new(1);
    fleet.declare(HUB, "ops", open());
    fleet.offline.insert(1);
    fleet.join((2, "bob"), "ops");
    fleet.say((2, "bob"), "ops", "last words");
    let affiliations = [("bob@s2.lit".parse().unwrap(), Outcast)].into();
    fleet.declare(HUB, "ops", RoomConfig { affiliations, ..open() });
    fleet.offline.clear();
    fleet.wait(30);
    assert_has(&fleet.join((1, "ann"), "ops"), "last words");
    let arrived = &fleet.arrived(1);
    assert!(arrived.find("<outcast").unwrap() < arrived.find("last words").unwrap(), "the ban must arrive first");
}

#[test]
fn copy_enforces_the_hubs_policy_for_urgent_messages() {
    let mut fleet = Fleet::new(1);
    let urgent = Some(UrgentPolicy { senders: UrgentSenders::Members, prefix: true });
    let config = RoomConfig { urgent, members_only: false, ..members_only(&[("ann@s1.lit", Member)]) };
    fleet.declare(HUB, "ops", config);
    for (user, urgent_so_far) in [("bob", 0), ("ann", 1)] {
        fleet.join((1, user), "ops");
        fleet.say((1, user), "ops", "!urgent Fire");
        assert_eq!(fleet.join((2, user), "ops").matches("Urgency").count(), urgent_so_far);
    }
}

#[test]
fn rebuilt_ship_gets_a_quiet_room_although_the_first_check_is_lost() {
    let mut fleet = Fleet::new(1);
    fleet.declare(HUB, "ops", open());
    fleet.wait(60);
    fleet.lose = Some("<check");
    fleet.reinstall(1);
    fleet.wait(60);
    assert!(fleet.lose.is_none() && fleet.stored(1, "ops").is_some());
}

#[test]
fn busy_room_notices_that_the_end_of_the_occupant_list_was_lost() {
    let mut fleet = Fleet::new(1);
    fleet.declare(HUB, "ops", open());
    for user in [(HUB, "root"), (1, "ann"), (1, "bob")] {
        fleet.join(user, "ops");
    }
    fleet.offline.insert(1);
    fleet.say((1, "ann"), "ops", "anyone?");
    fleet.wait(15);
    fleet.leave((1, "bob"), "ops");
    fleet.read((HUB, "root"));
    fleet.lose = Some("<synced");
    fleet.offline.clear();
    for _ in 0..30 {
        fleet.say((1, "ann"), "ops", "still here");
        fleet.wait(3);
    }
    assert!(fleet.lose.is_none());
    assert_eq!(fleet.stored(HUB, "ops").unwrap().occupants.len(), 2);
}

#[test]
fn delayed_gone_does_not_end_a_later_sync() {
    let mut fleet = Fleet::new(1);
    fleet.declare(HUB, "ops", open());
    let federation =
        FederationConfig { uplink: Some(Uplink::to("ops@rooms.s0.lit".parse().unwrap())), ..Default::default() };
    fleet.declare(1, "ops", RoomConfig { federation: Some(federation), ..RoomConfig::default() });
    fleet.join((HUB, "root"), "ops");
    fleet.join((1, "ann"), "ops");
    fleet.offline.insert(1);
    fleet.leave((1, "ann"), "ops");
    fleet.say((HUB, "root"), "ops", "anyone?");
    fleet.wait(40);
    fleet.delay = Some("<gone");
    fleet.offline.clear();
    fleet.wait(40);
    fleet.join((1, "ann"), "ops");
    fleet.wait(10);
    fleet.delay = None;
    fleet.release();
    fleet.wait(10);
    assert_has(&fleet.arrived(HUB), "<gone");
    fleet.say((HUB, "root"), "ops", "welcome back");
    fleet.wait(10);
    assert_has(&fleet.read((1, "ann")), "welcome back");
}
