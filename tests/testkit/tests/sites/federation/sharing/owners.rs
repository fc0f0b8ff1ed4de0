//! Owners and admins who use a copy of their room.

use warren_model::Affiliation::{self, Admin, Member, Outcast, Owner};
use warren_xmpp::ns;

use super::fleet::{Fleet, HUB, User, assert_has};
use super::followed::{JOINED, members_only};

const AT_HUB: User = (HUB, "ann");
const OWNER: User = (1, "ann");
const ADMIN: User = (2, "ann");
const MEMBER: User = (1, "bob");

fn fleet_with_owners(nodes: usize) -> Fleet {
    let mut fleet = Fleet::new(nodes);
    (1..4).for_each(|ship| fleet.allow_owners(ship));
    fleet.declare(HUB, "ops", members_only(&[("ann@s0.lit", Owner)]));
    for (user, value) in [("ann@s1.lit", "owner"), ("ann@s2.lit", "admin"), ("bob@s1.lit", "member")] {
        fleet.set_affiliation(AT_HUB, "ops", user, value);
    }
    fleet.wait(5);
    assert_has(&fleet.join(OWNER, "ops"), "affiliation='owner'");
    for user in [AT_HUB, ADMIN, MEMBER] {
        assert_has(&fleet.join(user, "ops"), JOINED);
    }
    fleet
}

fn request(fleet: &mut Fleet, user: User, jid: &str, value: &str) -> String {
    fleet.query(user, "ops", ns::MUC_ADMIN, &format!("<item jid='{jid}' affiliation='{value}'/>"))
}

fn everywhere(fleet: &mut Fleet, user: &str) -> [Affiliation; 3] {
    [HUB, 1, 2].map(|site| fleet.affiliation(site, "ops", user))
}

#[test]
fn changes_of_settings_and_members_go_to_the_source() {
    for nodes in [1, 3] {
        let mut fleet = fleet_with_owners(nodes);
        let get = format!("<iq type='get' id='f' to='ops@rooms.s1.lit'><query xmlns='{}'/></iq>", ns::MUC_OWNER);
        assert_has(&fleet.send(OWNER, &get), "<value>ann@s0.lit</value>");
        fleet.configure(OWNER, "ops", "lang", "nb");
        fleet.set_affiliation(OWNER, "ops", "bob@s2.lit", "admin");
        fleet.set_affiliation(ADMIN, "ops", "bob@s1.lit", "none");
        fleet.wait(5);
        assert_has(&fleet.read(MEMBER), "code='321'");
        assert_has(&fleet.arrived(2), "lang='nb'");
        assert_eq!(fleet.affiliation(2, "ops", "bob@s2.lit"), Admin);
        for invitee in [MEMBER, (HUB, "bob"), (3, "bob")] {
            let response = fleet.invite(OWNER, "ops", &format!("bob@s{}.lit", invitee.0));
            assert!(!response.contains("error"), "{response}");
            fleet.wait(5);
            assert_has(&fleet.read(invitee), "ann@s1.lit invites you");
            assert_has(&fleet.join(invitee, "ops"), JOINED);
        }
        fleet.set_affiliation(OWNER, "ops", "spam.lit", "outcast");
        assert_has(&fleet.invite(OWNER, "ops", "eve@spam.lit"), "lift the ban first");
    }
}

#[test]
fn moderation_works_during_an_outage_and_reaches_all_sites_after_a_restart() {
    let mut fleet = fleet_with_owners(1);
    fleet.read(OWNER);
    fleet.say(MEMBER, "ops", "rubbish");
    let seen = fleet.read(OWNER);
    let id = seen.split("<stanza-id").nth(1).unwrap().split(" id='").nth(1).unwrap().split('\'').next().unwrap();
    fleet.cut_off(1);
    let hide = format!("<moderate xmlns='{}' id='{id}'><retract xmlns='{}'/></moderate>", ns::MODERATE, ns::RETRACT);
    assert_has(&fleet.send(OWNER, &format!("<iq type='set' id='m' to='ops@rooms.s1.lit'>{hide}</iq>")), "'result'");
    fleet.send(OWNER, "<message type='groupchat' to='ops@rooms.s1.lit'><subject>Calm</subject></message>");
    assert_has(&fleet.query(OWNER, "ops", ns::MUC_ADMIN, "<item nick='bob1' role='none'/>"), "code='307'");
    fleet.set_affiliation(OWNER, "ops", "bob@s1.lit", "outcast");
    assert_has(&fleet.join(MEMBER, "ops"), "<forbidden");
    assert_has(&request(&mut fleet, OWNER, "bob@s2.lit", "member"), "cannot be reached");
    assert_has(&fleet.submit(OWNER, "ops", &[("muc#roomconfig_lang", "nb")]), "cannot be reached");

    fleet.restart(1);
    fleet.offline.clear();
    fleet.wait(120);
    assert_eq!(everywhere(&mut fleet, "bob@s1.lit"), [Outcast; 3]);
    assert_has(&fleet.log(2, "ops"), "Calm");
    let archive = fleet.archive(ADMIN, "ops");
    assert!(archive.contains("retracted") && !archive.contains("rubbish"), "{archive}");
    fleet.set_affiliation(AT_HUB, "ops", "bob@s1.lit", "member");
    fleet.wait(5);
    assert_has(&fleet.join(MEMBER, "ops"), JOINED);
}

#[test]
fn ban_of_another_sites_occupant_can_be_lifted_again() {
    let mut fleet = fleet_with_owners(1);
    fleet.set_affiliation(ADMIN, "ops", "bob@s1.lit", "outcast");
    fleet.wait(5);
    assert_eq!(everywhere(&mut fleet, "bob@s1.lit"), [Outcast; 3]);
    fleet.set_affiliation(ADMIN, "ops", "bob@s1.lit", "member");
    fleet.wait(5);
    assert_has(&fleet.join(MEMBER, "ops"), JOINED);
    fleet.say(MEMBER, "ops", "back again");
    assert_has(&fleet.read(ADMIN), "back again");
}

#[test]
fn source_refuses_the_ban_of_an_owner_whom_it_has_demoted_meanwhile() {
    let mut fleet = fleet_with_owners(1);
    fleet.cut_off(1);
    fleet.set_affiliation(AT_HUB, "ops", "ann@s1.lit", "member");
    fleet.set_affiliation(OWNER, "ops", "bob@s1.lit", "outcast");
    fleet.offline.clear();
    fleet.wait(120);
    assert_has(&fleet.read(OWNER), "A ban from this site was lifted");
    assert_eq!(everywhere(&mut fleet, "bob@s1.lit")[..2], [Member; 2]);
    assert_has(&request(&mut fleet, OWNER, "bob@s1.lit", "outcast"), "<forbidden");
}

#[test]
fn destruction_and_ownership_stay_at_the_source() {
    let mut fleet = fleet_with_owners(1);
    assert_has(&fleet.query(OWNER, "ops", ns::MUC_OWNER, "<destroy/>"), "at rooms.s0.lit can destroy");
    for (user, value) in [("bob@s1.lit", "owner"), ("ann@s0.lit", "member"), ("ann@s0.lit", "outcast")] {
        assert_has(&request(&mut fleet, OWNER, user, value), "owners are appointed");
    }
    assert_has(&fleet.submit(OWNER, "ops", &[("muc#roomconfig_roomowners", "bob@s1.lit")]), "owners are appointed");
    assert_has(&fleet.submit(ADMIN, "ops", &[("muc#roomconfig_lang", "nb")]), "only owners");
    assert_has(&fleet.query(ADMIN, "ops", ns::MUC_ADMIN, "<item nick='ann0' role='none'/>"), "<not-allowed");
    fleet.set_affiliation((1, "root"), "ops", "eve@s1.lit", "outcast");
    assert_has(&request(&mut fleet, OWNER, "eve@s1.lit", "none"), "administrator of your site");
    assert_eq!(fleet.affiliation(HUB, "ops", "eve@s1.lit"), Affiliation::None);
}

/// Returns the hub's response to a request that the copy on `site` makes for `user`.
fn claim(fleet: &mut Fleet, site: usize, user: &str, query: &str) -> String {
    let before = fleet.arrived(site).len();
    let wrapper = format!("<on-behalf xmlns='{}' of='{user}'>{query}</on-behalf>", ns::WARREN_FMUC);
    fleet.inject(
        HUB,
        &format!("<iq type='set' id='x' from='ops@rooms.s{site}.lit' to='ops@rooms.s0.lit'>{wrapper}</iq>"),
    );
    fleet.arrived(site)[before..].to_owned()
}

#[test]
fn site_acts_only_for_its_own_owners_and_only_if_the_source_allows_it() {
    let mut fleet = fleet_with_owners(1);
    let add = format!("<query xmlns='{}'><item jid='eve@s2.lit' affiliation='member'/></query>", ns::MUC_ADMIN);
    for user in ["ann@s1.lit", "ann@s0.lit", "root@s0.lit", "root@s2.lit"] {
        assert_has(&claim(&mut fleet, 2, user, &add), "<forbidden");
    }
    let destroy = format!("<query xmlns='{}'><destroy/></query>", ns::MUC_OWNER);
    assert_has(&claim(&mut fleet, 1, "ann@s1.lit", &destroy), "type='error'");
    assert_eq!(fleet.affiliation(HUB, "ops", "eve@s2.lit"), Affiliation::None);
    assert_has(&claim(&mut fleet, 1, "ann@s1.lit", &add), "type='result'");
    fleet.set_peer(HUB, 1, |_| {});
    assert_has(&claim(&mut fleet, 1, "ann@s1.lit", &add), "remoteOwners");
}

#[test]
fn rank_needs_the_field_on_both_sites_and_ends_with_a_withdrawal() {
    let changes: [fn(&mut Fleet); 3] = [
        |fleet| fleet.set_peer(HUB, 1, |_| {}),
        |fleet| fleet.set_peer(1, HUB, |_| {}),
        |fleet| fleet.retain(HUB, "ops"),
    ];
    for change in changes {
        let mut fleet = fleet_with_owners(1);
        change(&mut fleet);
        fleet.wait(5);
        assert_eq!(fleet.affiliation(1, "ops", "ann@s1.lit"), Member);
        assert_has(&fleet.query(OWNER, "ops", ns::MUC_ADMIN, "<item nick='bob1' role='none'/>"), "<forbidden");
    }
}

#[test]
fn hub_relays_the_requests_for_a_ships_room() {
    const COPY: &str = "plans%rooms.s1.lit";
    let mut fleet = Fleet::new(1);
    (1..4).for_each(|ship| fleet.allow_owners(ship));
    let partner = (2, "bob");
    fleet.join(OWNER, "plans");
    fleet.invite(OWNER, "plans", "bob@s2.lit");
    fleet.set_affiliation(OWNER, "plans", "bob@s2.lit", "owner");
    fleet.wait(10);
    fleet.join(partner, COPY);
    fleet.configure(partner, COPY, "roomname", "Plan B");
    fleet.invite(partner, COPY, "bob@s3.lit");
    fleet.wait(10);
    assert_has(&fleet.read((3, "bob")), "bob@s2.lit invites you");
    assert_has(&fleet.arrived(3), "Plan B");
    fleet.cut_off(1);
    fleet.wait(60);
    assert_has(&fleet.submit(partner, COPY, &[("muc#roomconfig_lang", "nb")]), "rooms.s1.lit keeps");
    fleet.set_affiliation(partner, COPY, "eve@s3.lit", "outcast");
    fleet.offline.clear();
    fleet.wait(120);
    assert_eq!(fleet.affiliation(1, "plans", "eve@s3.lit"), Outcast);
}

#[test]
fn copy_queues_256_bans_during_an_outage_and_refuses_the_next() {
    let mut fleet = fleet_with_owners(1);
    fleet.cut_off(1);
    let items: Vec<_> = (0..256).map(|n| format!("<item jid='spam{n}@s1.lit' affiliation='outcast'/>")).collect();
    for batch in items.chunks(32) {
        assert_has(&fleet.query(OWNER, "ops", ns::MUC_ADMIN, &batch.concat()), "type='result'");
    }
    assert_has(&request(&mut fleet, OWNER, "bob@s1.lit", "outcast"), "cannot be reached");
    assert_eq!(fleet.affiliation(1, "ops", "bob@s1.lit"), Member);
    fleet.offline.clear();
    fleet.wait(120);
    let rows = fleet.stored(HUB, "ops").unwrap().affiliations;
    assert_eq!(rows.iter().filter(|row| row.value == Outcast).count(), 256);
    fleet.cut_off(1);
    fleet.set_affiliation(OWNER, "ops", "bob@s1.lit", "outcast");
}
