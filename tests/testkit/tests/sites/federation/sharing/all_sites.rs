//! Rooms for all sites.

use warren_model::Affiliation::Owner;
use warren_model::{FederationConfig, PeerRooms, RecordRow, RoomConfig, Vouch};
use warren_xmpp::ns;

use super::fleet::{Fleet, HUB, User, assert_has};
use super::followed::JOINED;
use super::state_recovery::{SPARE, assert_complete, recover, replace_hub};

const ANN: User = (1, "ann");
const ALL_SITES: &str = "{urn:warren:fmuc:0}all-sites";
const BOOKMARK: &str = "{urn:warren:fmuc:0}bookmark";

/// Site 3 allows neither remote owners nor rooms for all sites.
fn fleet(nodes: usize) -> Fleet {
    let mut fleet = Fleet::new(nodes);
    (1..3).for_each(|ship| fleet.allow_owners(ship));
    fleet
}

fn create(fleet: &mut Fleet, user: User) -> String {
    fleet.join(user, "mess");
    let response =
        fleet.submit(user, "mess", &[("muc#roomconfig_roomname", "Mess"), (ALL_SITES, "1"), (BOOKMARK, "1")]);
    fleet.wait(10);
    response + &fleet.read(user)
}

fn bookmarks(fleet: &mut Fleet) -> [String; 4] {
    std::array::from_fn(|site| {
        let records = fleet.stored(site, "mess").into_iter().flat_map(|rows| rows.records);
        records.filter(|it| *it.key == *RecordRow::BOOKMARK).map(|it| String::from_utf8(it.body).unwrap()).collect()
    })
}

#[test]
fn users_room_reaches_each_allowed_site_also_later_or_after_its_loss() {
    for (creator, nodes) in [((HUB, "ann"), 1), (ANN, 1), (ANN, 3)] {
        let mut fleet = fleet(nodes);
        assert_has(&create(&mut fleet, creator), "type='result'");
        fleet.say(creator, "mess", "soup");
        assert_has(&fleet.room_list((2, "bob")), "name='Mess'");
        assert!(fleet.stored(3, "mess").is_none());
        fleet.configure(creator, "mess", "roomname", "Galley");
        fleet.leave(creator, "mess");
        fleet.restart(HUB);
        fleet.wait(60);
        fleet.allow_owners(3);
        fleet.reinstall(2);
        fleet.wait(60);
        assert_eq!(bookmarks(&mut fleet), ["user:all Galley"; 4]);
        assert_has(&fleet.join((3, "bob"), "mess"), "soup");
    }
}

#[test]
fn room_created_during_an_outage_delivers_its_messages_after_a_restart() {
    let mut fleet = fleet(1);
    fleet.cut_off(1);
    create(&mut fleet, ANN);
    fleet.send(ANN, "<message type='groupchat' to='mess@rooms.s1.lit'><subject>Menu</subject></message>");
    (0..60).for_each(|n| fleet.say(ANN, "mess", &format!("dish {n}")));
    assert_has(&fleet.submit(ANN, "mess", &[("muc#roomconfig_membersonly", "1")]), "not reached the other sites");
    assert_has(&fleet.invite(ANN, "mess", "bob@s2.lit"), "not reached the other sites");
    fleet.leave(ANN, "mess");
    fleet.restart(1);
    fleet.offline.clear();
    fleet.wait(120);
    // Site 2 joins after the backlog has reached the hub, and starts with the join history like any new copy.
    for (site, count) in [(HUB, 60), (1, 60), (2, 50)] {
        let log = fleet.log(site, "mess");
        assert_eq!((log.matches("dish ").count(), log.contains("Menu")), (count, true), "site {site}");
        assert_eq!(fleet.problems(site), "");
    }
    assert_eq!(fleet.affiliation(1, "mess", "ann@s1.lit"), Owner);
}

#[test]
fn refused_room_stays_on_its_site_and_shows_the_reason() {
    let mut fleet = fleet(1);
    assert_has(&create(&mut fleet, (3, "ann")), "has not allowed rooms for all sites");
    assert_has(&fleet.submit((3, "ann"), "mess", &[(BOOKMARK, "1")]), "only a room for all sites");
    fleet.set_peer(HUB, 2, |_| {});
    assert_has(&create(&mut fleet, (2, "ann")), "has refused it: its administrator");
    fleet.join((HUB, "bob"), "mess");
    fleet.say((HUB, "bob"), "mess", "local");
    assert_has(&create(&mut fleet, ANN), "another room with this address");
    fleet.query((HUB, "bob"), "mess", ns::MUC_OWNER, "<destroy/>");
    assert_has(&create(&mut fleet, ANN), "recently destroyed");
    assert_eq!(bookmarks(&mut fleet), [""; 4]);
}

#[test]
fn only_the_hub_ends_the_room_and_a_namesake_inherits_nothing() {
    let mut fleet = fleet(1);
    create(&mut fleet, ANN);
    for field in [(ALL_SITES, "0"), ("muc#roomconfig_roomsecret", "x"), ("muc#roomconfig_persistentroom", "0")] {
        assert_has(&fleet.submit(ANN, "mess", &[field]), "only an owner or an administrator at");
    }
    fleet.say(ANN, "mess", "soup");
    fleet.query((HUB, "root"), "mess", ns::MUC_OWNER, "<destroy/>");
    fleet.wait(60);
    assert!((0..4).all(|site| fleet.stored(site, "mess").is_none()));
    assert_eq!(bookmarks(&mut fleet), [""; 4]);
    assert!(!fleet.room_list(ANN).contains("mess"));
    create(&mut fleet, (HUB, "root"));
    assert_eq!(bookmarks(&mut fleet), ["user:all Mess", "user:all Mess", "user:all Mess", ""]);
    assert!((0..3).all(|site| !fleet.log(site, "mess").contains("soup")));
}

#[test]
fn rebuilt_hub_recovers_the_room_with_its_owner() {
    let mut fleet = fleet(1);
    create(&mut fleet, ANN);
    fleet.say(ANN, "mess", "soup");
    fleet.reinstall(HUB);
    (1..4).for_each(|ship| fleet.allow_owners(ship));
    recover(&mut fleet, HUB, &[1, 2], None);
    fleet.wait(180);
    assert_complete(&fleet, HUB);
    assert_has(&fleet.log(HUB, "mess"), "soup");
    fleet.configure(ANN, "mess", "roomname", "Galley");
    fleet.wait(5);
    assert_eq!(bookmarks(&mut fleet), ["user:all Galley"; 4]);
}

#[test]
fn room_continues_with_its_owner_on_the_site_that_replaces_the_hub() {
    // Site 2 has a copy, and the spare site has none.
    for new_hub in [2, SPARE] {
        let mut fleet = fleet(1);
        create(&mut fleet, ANN);
        fleet.say(ANN, "mess", "soup");
        fleet.wait(5);
        replace_hub(&mut fleet, new_hub);
        for ship in (1..=SPARE).filter(|site| *site != new_hub) {
            for (site, other) in [(new_hub, ship), (ship, new_hub)] {
                fleet.set_peer(site, other, |peer| {
                    peer.remote_owners = true;
                    peer.shares_public_rooms = true;
                    if site == new_hub {
                        peer.vouch = Vouch::Domains([format!("s{ship}.lit").into()].into());
                        peer.offers_rooms = true;
                        peer.subscribe = false;
                    }
                });
            }
        }
        fleet.say(ANN, "mess", "meanwhile");
        recover(&mut fleet, new_hub, &[1], Some(HUB));
        fleet.wait(5);
        for ship in (1..SPARE).filter(|site| *site != new_hub) {
            recover(&mut fleet, ship, &[], Some(HUB));
        }
        fleet.wait(180);
        assert_complete(&fleet, new_hub);
        fleet.configure(ANN, "mess", "roomname", "Galley");
        fleet.say(ANN, "mess", "afterwards");
        fleet.wait(5);
        assert_eq!(bookmarks(&mut fleet)[1..], ["user:all Galley"; 3], "hub {new_hub}");
        for text in ["soup", "meanwhile", "afterwards"] {
            assert_has(&fleet.log(2, "mess"), text);
        }
    }
}

#[test]
fn declared_room_needs_no_change_of_the_peers() {
    let mut fleet = Fleet::new(1);
    (2..4).for_each(|ship| fleet.set_peer(HUB, ship, |peer| peer.rooms = PeerRooms::Listed));
    let mut config = RoomConfig { title: "Mess".into(), ..RoomConfig::default() };
    config.clients.bookmark = true;
    config.federation = Some(FederationConfig::default());
    fleet.declare(HUB, "mess", config.clone());
    assert_eq!(bookmarks(&mut fleet), ["", "members Mess", "", ""]);
    config.federation = Some(FederationConfig { all_sites: true, ..FederationConfig::default() });
    fleet.declare(HUB, "mess", config);
    assert_eq!(bookmarks(&mut fleet)[1..], ["all Mess"; 3]);
    assert_has(&fleet.join((3, "bob"), "mess"), JOINED);
}

#[test]
fn message_from_before_the_move_stays_on_its_site() {
    let mut fleet = fleet(1);
    fleet.join(ANN, "mess");
    fleet.say(ANN, "mess", "gossip");
    fleet.submit(ANN, "mess", &[(ALL_SITES, "1")]);
    fleet.wait(10);
    fleet.say(ANN, "mess", "soup");
    let log = fleet.log(HUB, "mess");
    assert!(log.contains("soup") && !log.contains("gossip"), "{log}");
}

#[test]
fn hub_hosts_100_rooms_for_the_users_of_each_ship() {
    let mut fleet = Fleet::new(1);
    fleet.allow_owners(1);
    for n in 0..100 {
        let user = (1, ["bob", "root"][n % 2]);
        let room = format!("deck{n}");
        fleet.join(user, &room);
        assert_has(&fleet.submit(user, &room, &[(ALL_SITES, "1")]), "type='result'");
    }
    assert_has(&create(&mut fleet, ANN), "it hosts 100 rooms for this site");
    assert!(fleet.stored(HUB, "deck99").is_some() && fleet.stored(HUB, "mess").is_none());
    fleet.allow_owners(2);
    create(&mut fleet, (2, "ann"));
    assert_eq!(fleet.affiliation(HUB, "mess", "ann@s2.lit"), Owner);
}
