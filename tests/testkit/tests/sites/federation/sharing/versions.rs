//! Offers and withdrawals that arrive late, or come from a restored site.

use warren_model::Affiliation::{Member, Owner};

use super::fleet::{Fleet, HUB, User, assert_has};
use super::followed::{JOINED, members_only, open};
use super::invited::{ANN, BOB, COPY, fleet_with_room, fleet_with_shared_room};

const OWNER: User = (HUB, "ann");

/// The hub's room `ops`, whose owner has added Ann and Bob of the first ship.
fn fleet_with_members(nodes: usize) -> Fleet {
    let mut fleet = Fleet::new(nodes);
    fleet.declare(HUB, "ops", members_only(&[("ann@s0.lit", Owner)]));
    for user in ["ann@s1.lit", "bob@s1.lit"] {
        fleet.set_affiliation(OWNER, "ops", user, "member");
    }
    fleet.wait(5);
    fleet
}

#[test]
fn outdated_withdrawal_deletes_nothing() {
    let mut fleet = fleet_with_shared_room();
    fleet.delay = Some("<withdraw");
    fleet.set_affiliation(ANN, "plans", "bob@s2.lit", "none");
    fleet.wait(3);
    fleet.delay = None;
    fleet.invite(ANN, "plans", "bob@s2.lit");
    fleet.wait(20);
    fleet.offline.insert(1);
    fleet.say(BOB, COPY, "still here");
    fleet.release();
    fleet.wait(5);
    fleet.offline.clear();
    fleet.wait(90);
    assert_has(&fleet.archive(ANN, "plans"), "still here");
}

#[test]
fn outdated_offer_readmits_nobody() {
    let mut fleet = fleet_with_members(3);
    fleet.delay = Some("<offer");
    fleet.set_affiliation(OWNER, "ops", "root@s1.lit", "member");
    fleet.wait(3);
    fleet.delay = None;
    fleet.set_affiliation(OWNER, "ops", "bob@s1.lit", "none");
    fleet.wait(5);
    fleet.restart(1);
    fleet.wait(5);
    fleet.offline.insert(1);
    fleet.release();
    assert_has(&fleet.join((1, "bob"), "ops"), "registration-required");
}

#[test]
fn removal_and_ban_survive_a_restore_of_the_hub_until_a_person_decides_otherwise() {
    for (affiliation, error) in [("none", "registration-required"), ("outcast", "forbidden")] {
        for changes_during_outage in [false, true] {
            let mut fleet = fleet_with_members(1);
            let backup = fleet.back_up(HUB);
            fleet.set_affiliation(OWNER, "ops", "bob@s1.lit", affiliation);
            fleet.wait(5);
            fleet.offline.insert(1);
            fleet.restore(HUB, backup);
            fleet.join(OWNER, "ops");
            if changes_during_outage {
                fleet.set_affiliation(OWNER, "ops", "carol@s1.lit", "member");
                fleet.restart(HUB);
            }
            fleet.offline.clear();
            fleet.wait(40);
            assert_has(&fleet.join((1, "bob"), "ops"), error);
            let members = fleet.stored(1, "ops").unwrap().affiliations;
            assert_eq!(members.iter().any(|row| row.jid.as_str() == "carol@s1.lit"), changes_during_outage);
            assert_has(&fleet.join(OWNER, "ops"), "restored from a backup");
            fleet.say(OWNER, "ops", "carry on");
            assert_has(&fleet.archive((1, "ann"), "ops"), "carry on");

            fleet.set_affiliation(OWNER, "ops", "bob@s1.lit", "member");
            fleet.wait(5);
            assert_has(&fleet.join((1, "bob"), "ops"), JOINED);
        }
    }
}

#[test]
fn copy_stays_members_only_after_a_restore_of_the_hub() {
    let mut fleet = Fleet::new(1);
    let closed = members_only(&[("ann@s1.lit", Member)]);
    fleet.declare(HUB, "ops", warren_model::RoomConfig { members_only: false, ..closed.clone() });
    let backup = fleet.back_up(HUB);
    fleet.declare(HUB, "ops", closed.clone());
    fleet.wait(5);
    fleet.restore(HUB, backup);
    fleet.wait(30);
    for site in [1, 2] {
        assert_has(&fleet.join((site, "bob"), "ops"), "registration-required");
    }
    fleet.declare(HUB, "ops", closed);
    fleet.declare(HUB, "ops", open());
    fleet.wait(10);
    for site in [1, 2] {
        assert_has(&fleet.join((site, "bob"), "ops"), JOINED);
    }
}

#[test]
fn restored_site_does_not_revive_a_deleted_copy() {
    for restored in [1, HUB] {
        let mut fleet = fleet_with_shared_room();
        let backup = fleet.back_up(restored);
        fleet.set_affiliation(ANN, "plans", "bob@s2.lit", "none");
        fleet.wait(10);
        fleet.restore(restored, backup);
        fleet.wait(60);
        assert!(fleet.stored(HUB, COPY).is_none() && fleet.stored(2, COPY).is_none(), "site {restored}");
        assert!(!fleet.read(BOB).contains("invites you"));
        fleet.join(ANN, "plans");
        fleet.invite(ANN, "plans", "bob@s2.lit");
        fleet.wait(10);
        assert_has(&fleet.join(BOB, COPY), JOINED);
    }
}

#[test]
fn withdrawal_from_before_a_restore_deletes_nothing() {
    for restored in [1, HUB] {
        let mut fleet = fleet_with_shared_room();
        fleet.delay = Some(if restored == HUB { "to='plans%rooms.s1.lit@rooms.s2.lit'" } else { "<withdraw" });
        fleet.set_affiliation(ANN, "plans", "bob@s2.lit", "none");
        fleet.wait(3);
        let backup = fleet.back_up(restored);
        fleet.delay = None;
        fleet.invite(ANN, "plans", "bob@s2.lit");
        fleet.wait(20);
        fleet.offline.insert(2);
        fleet.say(BOB, COPY, "only here");
        fleet.restore(restored, backup);
        fleet.offline.clear();
        fleet.wait(100);
        assert_has(&fleet.archive(BOB, COPY), "only here");
    }
}

#[test]
fn relay_with_an_old_member_list_readmits_nobody() {
    let mut fleet = fleet_with_shared_room();
    fleet.invite(ANN, "plans", "ann@s2.lit");
    fleet.wait(10);
    let backup = fleet.back_up(HUB);
    fleet.set_affiliation(ANN, "plans", "bob@s2.lit", "none");
    fleet.wait(10);
    fleet.offline.insert(1);
    fleet.restore(HUB, backup);
    fleet.wait(30);
    assert_has(&fleet.join(BOB, COPY), "registration-required");
    fleet.offline.clear();
    fleet.wait(100);
    assert_has(&fleet.join(BOB, COPY), "registration-required");
    fleet.say(ANN, "plans", "carry on");
    assert_has(&fleet.archive((2, "ann"), COPY), "carry on");
}

#[test]
fn copy_that_missed_the_end_of_its_peering_joins_again() {
    for is_suspension in [false, true] {
        let mut fleet = fleet_with_shared_room();
        fleet.wait(20);
        fleet.lose = Some("<left");
        fleet.delay = Some("<withdraw");
        if is_suspension {
            fleet.set_peer(1, HUB, |hub| hub.suspended = true);
            fleet.wait(1);
            fleet.set_peer(1, HUB, |_| {});
        } else {
            fleet.set_affiliation(ANN, "plans", "bob@s2.lit", "none");
            fleet.invite(ANN, "plans", "bob@s2.lit");
        }
        assert_eq!(fleet.lose, None);
        fleet.say(ANN, "plans", "still with us?");
        fleet.wait(30);
        assert_has(&fleet.read(BOB), "still with us?");
    }
}

#[test]
fn restored_hub_shows_nothing_to_a_user_whom_only_the_ship_still_lists() {
    let mut fleet = fleet_with_members(1);
    fleet.set_affiliation(OWNER, "ops", "bob@s1.lit", "none");
    fleet.wait(5);
    let backup = fleet.back_up(HUB);
    fleet.set_affiliation(OWNER, "ops", "bob@s1.lit", "member");
    fleet.wait(5);
    fleet.join((1, "bob"), "ops");
    fleet.offline.insert(1);
    fleet.restore(HUB, backup);
    fleet.join(OWNER, "ops");
    fleet.say(OWNER, "ops", "not for bob");
    fleet.delay = Some("<newer");
    fleet.offline.clear();
    fleet.wait(90);
    fleet.delay = None;
    fleet.release();
    fleet.wait(90);
    let received = fleet.read((1, "bob"));
    assert!(!received.contains("not for bob"), "{received}");
    assert_has(&fleet.log(1, "ops"), "not for bob");
}

#[test]
fn invitation_that_its_withdrawal_has_overtaken_creates_no_copy() {
    let mut fleet = fleet_with_room(1);
    fleet.delay = Some("<offer");
    fleet.invite(ANN, "plans", "bob@s0.lit");
    fleet.set_affiliation(ANN, "plans", "bob@s0.lit", "none");
    fleet.wait(10);
    fleet.delay = None;
    fleet.restart(HUB);
    fleet.offline.insert(1);
    fleet.release();
    assert!(fleet.stored(HUB, COPY).is_none() && !fleet.read((HUB, "bob")).contains("Tea?"));

    fleet.offline.clear();
    fleet.invite(ANN, "plans", "bob@s0.lit");
    fleet.wait(30);
    assert_has(&fleet.join((HUB, "bob"), COPY), JOINED);
}

#[test]
fn offer_that_its_withdrawal_has_overtaken_neither_creates_a_copy_nor_reserves_the_name() {
    let mut fleet = Fleet::new(1);
    fleet.delay = Some("<offer");
    fleet.declare(HUB, "ops", open());
    fleet.retain(HUB, "ops");
    fleet.delay = None;
    fleet.release();
    assert!(fleet.stored(1, "ops").is_none());
    assert_has(&fleet.join((1, "ann"), "ops"), "code='201'");
}

#[test]
fn removal_and_ban_survive_a_restore_of_the_source_and_the_loss_of_its_relay() {
    for (rank, affiliation, is_last) in
        [("member", "none", false), ("admin", "outcast", false), ("member", "none", true)]
    {
        let mut fleet = fleet_with_shared_room();
        fleet.set_affiliation(ANN, "plans", "bob@s2.lit", rank);
        if !is_last {
            fleet.invite(ANN, "plans", "ann@s2.lit");
        }
        fleet.wait(10);
        let backup = fleet.back_up(1);
        fleet.set_affiliation(ANN, "plans", "bob@s2.lit", affiliation);
        fleet.wait(10);
        fleet.offline.extend([1, 2]);
        fleet.restore(1, backup);
        fleet.reinstall(HUB);
        fleet.reconnect(1);
        fleet.join(ANN, "plans");
        fleet.say(ANN, "plans", "secret");
        fleet.wait(60);
        fleet.restart(HUB);
        fleet.reconnect(2);
        for _ in 0..100 {
            assert!(!fleet.join(BOB, COPY).contains("secret"), "{rank} {affiliation} {is_last}");
            fleet.wait(1);
        }
        assert_eq!(fleet.affiliation(1, "plans", "bob@s2.lit").as_str(), affiliation);
        assert_has(&fleet.log(1, "plans"), "restored from a backup");
        if !is_last {
            assert_has(&fleet.archive((2, "ann"), COPY), "secret");
        }

        fleet.set_affiliation(ANN, "plans", "bob@s2.lit", "none");
        fleet.invite(ANN, "plans", "bob@s2.lit");
        fleet.wait(10);
        assert_has(&fleet.join(BOB, COPY), JOINED);
    }
}

#[test]
fn member_whom_a_copy_has_missed_survives_a_restart_of_the_source_and_the_loss_of_its_relay() {
    for is_confirmed in [false, true] {
        let mut fleet = fleet_with_shared_room();
        fleet.wait(10);
        fleet.offline.insert(2);
        fleet.offline.extend((!is_confirmed).then_some(1));
        fleet.restart(1);
        fleet.join(ANN, "plans");
        fleet.set_affiliation(ANN, "plans", "ann@s2.lit", "member");
        fleet.wait(10);
        fleet.reinstall(HUB);
        fleet.reconnect(1);
        fleet.wait(60);
        fleet.reconnect(2);
        fleet.wait(100);
        assert_has(&fleet.join((2, "ann"), COPY), JOINED);
    }
}
