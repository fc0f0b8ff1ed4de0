//! The identity, the members and the settings of a room whose site was lost or replaced.

use warren_model::Affiliation::{self, Member, Outcast, Owner};
use warren_model::recovery::RecoveryRequest;
use warren_model::{Ban, PeerRooms, RoomConfig, StandbyRole, Vouch};
use warren_node::Node;
use warren_node::admin::Command;
use warren_store::{Reader, Work};
use warren_xmpp::ns;

use super::fleet::{Fleet, HUB, User, assert_has};
use super::followed::{JOINED, members_only, open};
use super::invited::{ANN, BOB, COPY, fleet_with_shared_room};
use crate::federation::world::domain;

const OWNER: User = (HUB, "ann");
/// The standby, or the new hub.
pub const SPARE: usize = 3;

fn private() -> RoomConfig {
    members_only(&[("ann@s0.lit", Owner), ("ann@s1.lit", Member)])
}

pub fn recover(fleet: &mut Fleet, site: usize, trust: &[usize], former_hub: Option<usize>) {
    let request = RecoveryRequest {
        id: fleet.now(site).wall.0.to_string().into(),
        trust: trust.iter().map(|site| domain(*site).into()).collect(),
        former_hub: former_hub.map(|site| domain(site).into()),
        ..RecoveryRequest::default()
    };
    fleet.admin(site, Command::Recover(request)).unwrap();
}

/// Runs `recover --release` for the one site that `hub` reports as `HistoryWithheld`.
#[track_caller]
fn release(fleet: &mut Fleet, hub: usize, site: usize) {
    let peerings = fleet.sites[hub].nodes().flat_map(Node::peerings);
    let withheld = peerings.filter(|it| it.archive.withheld_at.is_some()).map(|it| it.peer.domain().as_str().into());
    let request = RecoveryRequest { id: "release".into(), release: withheld.collect(), ..RecoveryRequest::default() };
    assert_eq!(request.release, [domain(site).into()].into());
    fleet.admin(hub, Command::Recover(request)).unwrap();
    fleet.wait(120);
}

fn report(fleet: &Fleet, site: usize) -> String {
    format!("{:?}", fleet.sites[site].nodes().next().unwrap().recovery())
}

#[track_caller]
pub fn assert_complete(fleet: &Fleet, site: usize) {
    let record = fleet.sites[site].nodes().next().unwrap().recovery().unwrap();
    assert!(record.ended.is_some() && record.is_complete(), "{record:?}");
}

#[track_caller]
fn assert_counts(fleet: &mut Fleet, site: usize, room: &str, expected: &[(&str, usize)]) {
    let log = fleet.log(site, room);
    let found: Vec<_> = expected.iter().map(|(text, _)| (*text, log.matches(text).count())).collect();
    assert_eq!(found, expected, "site {site}: {} {}", fleet.problems(site), report(fleet, site));
}

fn add_standby(fleet: &mut Fleet) {
    fleet.set_peer(SPARE, HUB, |hub| hub.standby = Some(StandbyRole::Primary));
    fleet.set_peer(HUB, SPARE, |peer| peer.standby = Some(StandbyRole::Standby { addresses: Vec::new() }));
}

/// Makes the changes that no manifest has.
fn use_room(fleet: &mut Fleet) {
    fleet.join(OWNER, "ops");
    for (user, value) in
        [("bob@s2.lit", "member"), ("bob@s0.lit", "owner"), ("bob@s1.lit", "outcast"), ("spam.lit", "outcast")]
    {
        fleet.set_affiliation(OWNER, "ops", user, value);
    }
    fleet.configure(OWNER, "ops", "allowpm", "none");
    fleet.wait(5);
    for user in [ANN, BOB] {
        fleet.join(user, "ops");
        fleet.say(user, "ops", "earlier");
    }
}

#[test]
fn hub_gets_members_bans_and_settings_from_its_standby_whenever_the_recovery_starts() {
    for (has_backup, is_late) in [(false, false), (false, true), (true, false), (true, true)] {
        println!("backup: {has_backup}, late: {is_late}");
        let mut fleet = Fleet::new(1);
        add_standby(&mut fleet);
        fleet.declare(HUB, "ops", private());
        fleet.set_affiliation(OWNER, "ops", "eve@s0.lit", "member");
        fleet.wait(3);
        let backup = fleet.back_up(HUB);
        fleet.set_affiliation(OWNER, "ops", "eve@s0.lit", "none");
        use_room(&mut fleet);
        fleet.offline.extend(1..=SPARE);
        if has_backup {
            fleet.restore(HUB, backup);
        } else {
            fleet.reinstall(HUB);
            add_standby(&mut fleet);
        }
        if !is_late {
            recover(&mut fleet, HUB, &[], None);
        }
        fleet.declare(HUB, "ops", private());
        fleet.say(BOB, "ops", "meanwhile");
        if is_late {
            fleet.offline.clear();
            fleet.wait(100);
            recover(&mut fleet, HUB, &[], None);
        }
        fleet.offline.clear();
        fleet.wait(150);
        let users = ["bob@s2.lit", "bob@s0.lit", "bob@s1.lit", "spam.lit", "eve@s0.lit"];
        let found = users.map(|user| fleet.affiliation(HUB, "ops", user));
        assert_eq!(found, [Member, Owner, Outcast, Outcast, Affiliation::None], "{}", report(&fleet, HUB));
        let config = warren_room::stored_config(&fleet.stored(HUB, "ops").unwrap().room.config).unwrap();
        assert_eq!(config.owners.private_messages, warren_model::PrivateMessages::Nobody);
        fleet.say(ANN, "ops", "afterwards");
        for site in 0..=SPARE {
            assert_counts(&mut fleet, site, "ops", &[(">earlier", 2), (">meanwhile", 1), (">afterwards", 1)]);
            let log = fleet.log(site, "ops");
            assert!(is_late || !log.contains("no longer"), "site {site} was detached: {}", fleet.arrived(site));
        }
        assert_complete(&fleet, HUB);
    }
}

#[test]
fn untrusted_ship_restores_only_the_bans_of_its_own_users() {
    let mut fleet = Fleet::new(1);
    fleet.declare(HUB, "ops", private());
    use_room(&mut fleet);
    fleet.reinstall(HUB);
    fleet.declare(HUB, "ops", private());
    recover(&mut fleet, HUB, &[], None);
    fleet.wait(100);
    let found = ["bob@s1.lit", "bob@s2.lit", "spam.lit"].map(|user| fleet.affiliation(HUB, "ops", user));
    assert_eq!(found, [Outcast, Affiliation::None, Affiliation::None]);
    assert_eq!(fleet.affiliation(1, "ops", "spam.lit"), Outcast);
    assert_has(&report(&fleet, HUB), "only that site knows the room's members");
    fleet.say(ANN, "ops", "afterwards");
    assert_counts(&mut fleet, HUB, "ops", &[(">afterwards", 1)]);
    assert_counts(&mut fleet, 2, "ops", &[(">earlier", 2), (">afterwards", 0)]);

    recover(&mut fleet, HUB, &[2], None);
    fleet.wait(100);
    assert_counts(&mut fleet, 2, "ops", &[(">earlier", 2), (">afterwards", 1)]);
    assert_complete(&fleet, HUB);
}

#[test]
fn late_recovery_finds_the_bans_of_an_open_room_and_undoes_no_later_decision() {
    let config = RoomConfig { members_only: false, ..private() };
    let mut fleet = Fleet::new(1);
    fleet.declare(HUB, "ops", config.clone());
    use_room(&mut fleet);
    fleet.reinstall(HUB);
    fleet.declare(HUB, "ops", config);
    fleet.wait(30);
    assert_has(&fleet.join((1, "bob"), "ops"), "forbidden");
    for value in ["member", "none"] {
        fleet.set_affiliation(OWNER, "ops", "bob@s2.lit", value);
    }
    fleet.restart(2);
    fleet.restart(HUB);
    recover(&mut fleet, HUB, &[2], None);
    fleet.wait(60);
    let found = ["bob@s1.lit", "bob@s2.lit", "spam.lit"].map(|user| fleet.affiliation(HUB, "ops", user));
    assert_eq!(found, [Outcast, Affiliation::None, Outcast]);
    fleet.set_affiliation(OWNER, "ops", "bob@s1.lit", "none");
    fleet.wait(3);
    assert_has(&fleet.join((1, "bob"), "ops"), JOINED);
}

#[test]
fn standby_keeps_its_snapshot_if_the_rebuilt_hub_restarts_before_the_confirmation() {
    let config = RoomConfig { members_only: false, ..private() };
    let mut fleet = Fleet::new(1);
    add_standby(&mut fleet);
    fleet.declare(HUB, "ops", config.clone());
    use_room(&mut fleet);
    fleet.offline.extend(1..=SPARE);
    fleet.reinstall(HUB);
    add_standby(&mut fleet);
    fleet.declare(HUB, "ops", config);
    let unconfirmed = fleet.back_up(HUB);
    fleet.offline.clear();
    fleet.wait(30);
    fleet.restore(HUB, unconfirmed);
    fleet.wait(30);
    recover(&mut fleet, HUB, &[], None);
    fleet.wait(90);
    assert_eq!(fleet.affiliation(HUB, "ops", "spam.lit"), Outcast, "{}", report(&fleet, HUB));
}

#[test]
fn open_room_does_not_inherit_a_private_archive() {
    let mut fleet = Fleet::new(1);
    fleet.declare(HUB, "ops", private());
    use_room(&mut fleet);
    fleet.reinstall(HUB);
    fleet.declare(HUB, "ops", open());
    recover(&mut fleet, HUB, &[1], None);
    fleet.wait(100);
    assert_counts(&mut fleet, HUB, "ops", &[(">earlier", 0)]);
    assert_has(&report(&fleet, HUB), "the room was members-only");
    assert_has(&fleet.archive((2, "ann"), "ops"), "forbidden");
}

#[test]
fn rebuilt_ship_gets_back_a_users_room_but_a_new_room_of_its_name_does_not() {
    for is_name_taken in [false, true] {
        let mut fleet = fleet_with_shared_room();
        fleet.configure(ANN, "plans", "roomname", "Secret plans");
        fleet.configure(ANN, "plans", "membersonly", "1");
        fleet.wait(3);
        fleet.reinstall(1);
        fleet.say(BOB, COPY, "anyone?");
        fleet.wait(60);
        if is_name_taken {
            fleet.join((1, "bob"), "plans");
            fleet.say((1, "bob"), "plans", "mine");
            recover(&mut fleet, 1, &[], None);
            fleet.wait(60);
            assert_counts(&mut fleet, 1, "plans", &[("at dawn", 0), ("anyone?", 0)]);
            assert_has(&report(&fleet, 1), "another room now has this name");
            fleet.query((1, "bob"), "plans", ns::MUC_OWNER, "<destroy/>");
        }
        recover(&mut fleet, 1, &[], None);
        fleet.wait(60);
        assert_complete(&fleet, 1);
        assert_has(&fleet.join((1, "bob"), "plans"), "registration-required");
        assert_has(&fleet.join(ANN, "plans"), "affiliation='owner'");
        assert_has(&fleet.room_list(ANN), "Secret plans");
        fleet.say(ANN, "plans", "afterwards");
        for (site, room) in [(1, "plans"), (2, COPY)] {
            assert_counts(&mut fleet, site, room, &[("at dawn", 1), ("anyone?", 1), (">afterwards", 1)]);
        }
    }
}

#[test]
fn room_of_a_hub_user_returns_only_from_a_trusted_ship() {
    let mut fleet = Fleet::new(1);
    fleet.join(OWNER, "plans");
    fleet.say(OWNER, "plans", "at dawn");
    fleet.invite(OWNER, "plans", "bob@s2.lit");
    fleet.wait(5);
    fleet.reinstall(HUB);
    recover(&mut fleet, HUB, &[], None);
    fleet.wait(200);
    assert!(fleet.stored(HUB, "plans").is_none());
    assert_has(&report(&fleet, HUB), "plans@rooms.s0.lit");
    recover(&mut fleet, HUB, &[2], None);
    fleet.wait(60);
    assert_complete(&fleet, HUB);
    assert_has(&fleet.join(OWNER, "plans"), "at dawn");
    fleet.say(OWNER, "plans", "afterwards");
    assert_counts(&mut fleet, 2, "plans%rooms.s0.lit", &[("at dawn", 1), (">afterwards", 1)]);
}

/// Pairs the other ships with `new_hub` instead of the hub.
pub fn replace_hub(fleet: &mut Fleet, new_hub: usize) {
    fleet.offline.insert(HUB);
    for site in 1..=SPARE {
        fleet.on(site, |site, now| site.remove_peer(&domain(HUB), now));
    }
    fleet.wait(1);
    fleet.hub = new_hub;
    for ship in (1..=SPARE).filter(|site| *site != new_hub) {
        fleet.set_peer(ship, new_hub, |_| {});
        fleet.set_peer(new_hub, ship, |peer| {
            peer.vouch = Vouch::Domains([format!("s{ship}.lit").into()].into());
            peer.rooms = PeerRooms::All;
            peer.offers_rooms = true;
            peer.subscribe = false;
        });
    }
}

#[test]
fn users_room_delivers_what_the_lost_hub_had_acknowledged() {
    for new_hub in [HUB, 1, 2, SPARE] {
        for ((writer, room), (reader, other)) in [((ANN, "plans"), (BOB, COPY)), ((BOB, COPY), (ANN, "plans"))] {
            println!("new_hub: {new_hub}, writer: {writer:?}");
            let mut fleet = fleet_with_shared_room();
            fleet.offline.insert(reader.0);
            (0..60).for_each(|n| fleet.say(writer, room, &format!("stranded {n}")));
            fleet.say(reader, other, "meanwhile");
            if new_hub == HUB {
                fleet.reinstall(HUB);
            } else {
                replace_hub(&mut fleet, new_hub);
            }
            fleet.offline.remove(&reader.0);
            recover(&mut fleet, new_hub, &[], (new_hub != HUB).then_some(HUB));
            fleet.wait(120);
            assert_complete(&fleet, new_hub);
            // The room's own site is upstream of the hub, and needs no release.
            if reader == BOB && [HUB, SPARE].contains(&new_hub) {
                release(&mut fleet, new_hub, BOB.0);
            }
            for (site, room) in [(1, "plans"), (2, COPY)] {
                assert_counts(&mut fleet, site, room, &[("at dawn", 1), ("stranded", 60), (">meanwhile", 1)]);
            }
        }
    }
}

#[test]
fn copy_that_was_just_deleted_and_shared_again_gets_what_the_lost_hub_had_acknowledged() {
    let mut fleet = fleet_with_shared_room();
    fleet.invite(ANN, "plans", "ann@s0.lit");
    fleet.set_affiliation(ANN, "plans", "bob@s2.lit", "none");
    fleet.wait(10);
    assert!(fleet.stored(BOB.0, COPY).is_none());
    fleet.invite(ANN, "plans", "bob@s2.lit");
    fleet.wait(10);
    fleet.offline.insert(BOB.0);
    (0..60).for_each(|n| fleet.say(ANN, "plans", &format!("stranded {n}")));
    replace_hub(&mut fleet, SPARE);
    fleet.offline.remove(&BOB.0);
    recover(&mut fleet, SPARE, &[], Some(HUB));
    fleet.wait(120);
    release(&mut fleet, SPARE, BOB.0);
    assert_counts(&mut fleet, BOB.0, COPY, &[("stranded", 60)]);
}

#[test]
fn recovery_is_complete_without_a_copy_whose_last_member_was_removed_meanwhile() {
    let mut fleet = fleet_with_shared_room();
    fleet.invite(ANN, "plans", "bob@s3.lit");
    fleet.wait(3);
    fleet.offline.insert(HUB);
    fleet.set_affiliation(ANN, "plans", "bob@s2.lit", "none");
    fleet.reinstall(HUB);
    recover(&mut fleet, HUB, &[], None);
    fleet.offline.clear();
    fleet.wait(90);
    assert_complete(&fleet, HUB);
}

#[test]
fn copy_stays_attached_while_its_recovering_relay_waits_for_the_original_room() {
    let mut fleet = fleet_with_shared_room();
    fleet.offline.insert(1);
    (0..60).for_each(|n| fleet.say(BOB, COPY, &format!("stranded {n}")));
    fleet.reinstall(HUB);
    recover(&mut fleet, HUB, &[], None);
    fleet.say(BOB, COPY, "anyone?");
    fleet.wait(150);
    fleet.offline.clear();
    fleet.wait(90);
    assert_complete(&fleet, HUB);
    assert_counts(&mut fleet, 1, "plans", &[("stranded", 60), ("anyone?", 1)]);
    assert_counts(&mut fleet, 2, COPY, &[("type='detached'", 0)]);
}

#[test]
fn copies_move_to_an_empty_hub_with_another_name_only_on_command() {
    let mut fleet = Fleet::new(1);
    fleet.declare(HUB, "ops", private());
    use_room(&mut fleet);
    replace_hub(&mut fleet, SPARE);
    fleet.declare(SPARE, "ops", private());
    fleet.say(ANN, "ops", "meanwhile");
    recover(&mut fleet, SPARE, &[2], Some(HUB));
    fleet.wait(20);
    assert_counts(&mut fleet, SPARE, "ops", &[(">earlier", 0), (">meanwhile", 0)]);
    assert_has(&fleet.problems(1), "--former-hub");
    assert!(!fleet.problems(1).contains("destroy"));
    for ship in [1, 2] {
        recover(&mut fleet, ship, &[], Some(HUB));
    }
    fleet.wait(120);
    for site in 1..=SPARE {
        assert_counts(&mut fleet, site, "ops", &[(">earlier", 2), (">meanwhile", 1)]);
        assert_complete(&fleet, site);
    }
}

#[test]
fn standby_or_ship_becomes_the_hub_without_a_command_on_the_other_ships() {
    for new_hub in [2, SPARE] {
        println!("new_hub: {new_hub}");
        let mut fleet = Fleet::new(1);
        if new_hub == SPARE {
            add_standby(&mut fleet);
        }
        fleet.declare(HUB, "ops", private());
        use_room(&mut fleet);
        fleet.offline.insert(1);
        (0..60).for_each(|n| fleet.say(BOB, "ops", &format!("missed {n}")));
        fleet.say(ANN, "ops", "meanwhile");
        replace_hub(&mut fleet, new_hub);
        fleet.declare(new_hub, "ops", private());
        recover(&mut fleet, new_hub, &[], Some(HUB));
        fleet.offline.remove(&1);
        fleet.wait(120);
        let found = ["bob@s2.lit", "spam.lit"].map(|user| fleet.affiliation(new_hub, "ops", user));
        assert_eq!(found, [Member, Outcast]);
        for site in 1..=new_hub {
            assert_counts(&mut fleet, site, "ops", &[(">earlier", 2), (">missed", 60), (">meanwhile", 1)]);
        }
        assert_complete(&fleet, new_hub);
    }
}

#[test]
fn promoted_standby_stores_the_service_wide_bans_once_despite_a_crash() {
    let mut fleet = Fleet::new(1);
    add_standby(&mut fleet);
    let ban = Ban { jid: "spam.lit".parse().unwrap(), reason: None };
    fleet.admin(HUB, Command::BanFromService(ban.clone())).unwrap();
    fleet.declare(HUB, "ops", open());
    fleet.offline.extend([1, 2]);
    replace_hub(&mut fleet, SPARE);
    fleet.declare(SPARE, "ops", open());
    fleet.sites[SPARE].loses_write = |work| matches!(work, Work::ServiceBan { .. });
    recover(&mut fleet, SPARE, &[], Some(HUB));
    fleet.wait(3);
    fleet.sites[SPARE].loses_write = |_| false;
    let is_banned_after_restart = |fleet: &mut Fleet| {
        fleet.restart(SPARE);
        fleet.wait(5);
        fleet.sites[SPARE].store().service_bans().unwrap().get(&ban.jid).is_some()
    };
    assert!(is_banned_after_restart(&mut fleet));
    fleet.admin(SPARE, Command::UnbanFromService(ban.jid.clone())).unwrap();
    assert!(!is_banned_after_restart(&mut fleet));
}

#[test]
fn restored_hub_reports_its_loss_across_restarts_until_it_has_recovered() {
    for nodes in [1, 3] {
        let mut fleet = Fleet::new(nodes);
        fleet.declare(HUB, "ops", open());
        fleet.join(OWNER, "ops");
        fleet.say(OWNER, "ops", "saved");
        let backup = fleet.back_up(HUB);
        fleet.say(OWNER, "ops", "unsaved");
        fleet.restore(HUB, backup);
        let has_loss_after_restart = |fleet: &mut Fleet| {
            fleet.wait(30);
            fleet.restart(HUB);
            fleet.wait(5);
            fleet.sites[HUB].nodes().any(Node::has_detected_loss)
        };
        assert!(has_loss_after_restart(&mut fleet));
        for (id, trust) in [("first", None), ("second", Some(domain(2).into()))] {
            let request =
                RecoveryRequest { id: id.into(), trust: trust.into_iter().collect(), ..RecoveryRequest::default() };
            fleet.on(HUB, |site, now| site.admin(nodes - 1, Command::Recover(request), now)).unwrap();
            fleet.wait(15);
        }
        assert_complete(&fleet, HUB);
        assert!(fleet.sites[HUB].nodes().flat_map(Node::peerings).all(|peering| peering.gap.is_none()));
        assert!(!has_loss_after_restart(&mut fleet));
    }
}

#[test]
fn neither_a_sync_nor_a_recovery_reveals_what_a_withdrawn_copy_has_logged() {
    let mut fleet = Fleet::new(1);
    fleet.declare(HUB, "ops", open());
    for (rooms, text) in [(PeerRooms::All, "earlier"), (PeerRooms::Listed, "aside"), (PeerRooms::All, "later")] {
        fleet.set_peer(HUB, 1, |ship| ship.rooms = rooms);
        fleet.wait(5);
        fleet.join(ANN, "ops");
        fleet.say(ANN, "ops", text);
    }
    let expected = [(">earlier", 1), (">aside", 0), (">later", 1)];
    assert_counts(&mut fleet, HUB, "ops", &expected);
    fleet.reinstall(HUB);
    fleet.declare(HUB, "ops", open());
    recover(&mut fleet, HUB, &[1], None);
    fleet.wait(60);
    assert_counts(&mut fleet, HUB, "ops", &expected);
    assert_complete(&fleet, HUB);
}

#[test]
fn recovery_stops_asking_for_the_state_of_a_copy_that_has_vanished() {
    let mut fleet = Fleet::new(1);
    fleet.declare(HUB, "ops", private());
    use_room(&mut fleet);
    fleet.offline.insert(1);
    fleet.reinstall(HUB);
    fleet.set_peer(HUB, 1, |ship| ship.rooms = PeerRooms::Listed);
    fleet.declare(HUB, "ops", private());
    fleet.delay = Some("<describe");
    recover(&mut fleet, HUB, &[2], None);
    fleet.offline.clear();
    fleet.wait(30);
    fleet.reinstall(1);
    fleet.delay = None;
    fleet.wait(300);
    assert_has(&fleet.arrived(1), "<describe");
    assert!(fleet.sites[HUB].nodes().next().unwrap().recovery().unwrap().ended.is_some(), "{}", report(&fleet, HUB));
}
