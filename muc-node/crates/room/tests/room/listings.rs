//! The absent people of other sites in a room's list.

use std::sync::Arc;

use warren_model::people::{Coverage, Header, List, People};
use warren_model::{Affiliation, Anonymity, FlavourHint, PeerConfig, RemoteMembers, RoomConfig};
use warren_room::{Input, Site};
use warren_xmpp::broadcast::PathState;
use warren_xmpp::ns::{self, WARREN_MEMBERS as NS};

use crate::harness::{NOW, Sites};
use crate::members::names;
use crate::three_sites::{ALL, HUB, SHIP, SHORE, address, site_config, three_sites, user};

/// Zoe is a user of the shore.
const ZOE: &str = "secret@s2.lit";

fn site_with(at: usize, change: fn(&mut PeerConfig)) -> Site {
    let mut site = Site { direct_domain: Some(format!("s{at}.lit").into()), ..site_config(at) };
    site.peers.values_mut().for_each(change);
    site
}

fn chain() -> Sites {
    three_sites(None, |at| site_with(at, |peer| peer.flavour = FlavourHint::Warren), NOW.wall)
}

fn slow_chain() -> Sites {
    let summarise = |at| {
        site_with(at, |peer| {
            peer.slow = true;
            peer.presence_summary = *peer.domain == *"rooms.s0.lit";
        })
    };
    three_sites(None, summarise, NOW.wall)
}

fn configure(sites: &mut Sites, at: usize, change: fn(&mut RoomConfig)) {
    let mut config = sites.rooms[at].room.config().clone();
    change(&mut config);
    sites.act(at, |room| room.declare(config));
}

fn send_presence(sites: &mut Sites, attributes: &str, content: &str) {
    let presence = format!("<presence from='{ZOE}/web' to='{}/Zoe' {attributes}>{content}</presence>", address(SHORE));
    sites.act(SHORE, |room| room.stanza(&presence));
}

fn open_tab(sites: &mut Sites) {
    send_presence(sites, "", &format!("<x xmlns='{}'><stay-listed xmlns='{NS}'/></x>", ns::MUC));
}

fn close_tab(sites: &mut Sites) {
    send_presence(sites, "type='unavailable'", "");
}

fn leave_room(sites: &mut Sites) {
    send_presence(sites, "type='unavailable'", &format!("<unlist xmlns='{NS}'/>"));
}

fn list(sites: &mut Sites, at: usize, search: &str) -> String {
    let request = format!("<members xmlns='{NS}' search='{search}'/>");
    sites.act(at, |room| room.send_iq(&user(at), "get", &request)).sent().concat()
}

/// How each site lists Zoe, starting with the ship.
fn shown(sites: &mut Sites) -> [String; 3] {
    ALL.map(|at| names(&list(sites, at, "Zoe")))
}

fn set_ship_link(sites: &mut Sites, state: PathState) {
    sites.offline = (state == PathState::Down).then_some(SHIP).into_iter().collect();
    for (at, to) in [(HUB, SHIP), (SHIP, HUB)] {
        sites.act(at, |room| room.handle(Input::Path { remote: address(to).domain().as_str().into(), state }));
    }
    sites.wait(10);
}

#[test]
fn absent_person_stays_listed_until_leaving_and_an_anonymous_room_hides_the_account() {
    let sites = &mut chain();
    open_tab(sites);
    assert_eq!(shown(sites), ["Zoe"; 3]);
    close_tab(sites);
    assert_eq!(shown(sites), ["(Zoe)"; 3]);
    assert!(!list(sites, SHIP, "").contains("secret"));
    assert_eq!(names(&list(sites, SHIP, "secret")), "");
    leave_room(sites);
    assert_eq!(shown(sites), [""; 3]);
}

#[test]
fn listing_outlasts_an_outage_and_a_restart_and_its_end_arrives_afterwards() {
    for (returns, expected) in [(false, ""), (true, "(Zoe)")] {
        let sites = &mut chain();
        open_tab(sites);
        set_ship_link(sites, PathState::Down);
        leave_room(sites);
        sites.wait(1000);
        sites.rooms[SHIP].restart();
        assert_eq!(shown(sites), ["(Zoe)", "", ""]);
        if returns {
            open_tab(sites);
        }
        set_ship_link(sites, PathState::Up);
        sites.wait(100);
        close_tab(sites);
        assert_eq!(shown(sites), [expected; 3]);
    }
}

/// Gives the ship the shore's list of people, in its version of `seconds` after the start.
fn set_shore_accounts(sites: &mut Sites, seconds: u32, accounts: &[&str]) {
    let version = u32::try_from(NOW.wall.0 / 1000).unwrap() + seconds;
    let header = Header { users: "s2.lit".into(), coverage: Coverage::All, version, ..Header::default() };
    let list = List { header, names: accounts.iter().map(|name| (*name, "")).collect() };
    let people = Arc::new(People { sites: [("rooms.s2.lit".into(), list)].into() });
    sites.set_site(SHIP, Site { people, ..site_with(SHIP, |peer| peer.flavour = FlavourHint::Warren) });
}

#[test]
fn list_of_people_hides_an_absent_person_only_if_it_is_newer_than_the_account() {
    let sites = &mut chain();
    open_tab(sites);
    close_tab(sites);
    set_shore_accounts(sites, 1, &[]);
    assert_eq!(shown(sites)[SHIP], "(Zoe)", "the presence has overtaken an older list");
    set_shore_accounts(sites, 2, &["secret"]);
    sites.rooms[SHIP].restart();
    set_shore_accounts(sites, 1, &[]);
    assert_eq!(shown(sites)[SHIP], "(Zoe)", "the restart has lost the latest list");
    set_shore_accounts(sites, 3, &[]);
    assert_eq!(shown(sites)[SHIP], "", "the account is disabled");
    set_shore_accounts(sites, 4, &["secret"]);
    assert_eq!(shown(sites)[SHIP], "(Zoe)", "the account is enabled again");
}

#[test]
fn visit_overrides_a_list_of_people_until_a_much_later_list_lacks_the_account() {
    let sites = &mut chain();
    set_shore_accounts(sites, 1, &["secret"]);
    open_tab(sites);
    close_tab(sites);
    set_shore_accounts(sites, 2, &[]);
    assert_eq!(shown(sites)[SHIP], "");
    open_tab(sites);
    close_tab(sites);
    assert_eq!(shown(sites)[SHIP], "(Zoe)");
    set_shore_accounts(sites, 7200, &[]);
    assert_eq!(shown(sites)[SHIP], "");
}

#[test]
fn loss_of_access_ends_the_listing_on_the_sites_behind() {
    let changes: [fn(&mut RoomConfig); 3] = [
        |config| config.affiliations.extend([(ZOE.parse().unwrap(), Affiliation::Outcast)]),
        |config| config.affiliations.extend([("s2.lit".parse().unwrap(), Affiliation::Outcast)]),
        |config| {
            config.members_only = true;
            config.affiliations.extend(ALL.map(|at| (format!("user@s{at}.lit").parse().unwrap(), Affiliation::Member)));
        },
    ];
    for (index, change) in changes.into_iter().enumerate() {
        for at in [HUB, SHORE] {
            let sites = &mut chain();
            open_tab(sites);
            close_tab(sites);
            assert_eq!(shown(sites), ["(Zoe)"; 3]);
            configure(sites, at, change);
            // Private rooms federate only with each other.
            if sites.rooms[at].room.config().members_only {
                for other in ALL.into_iter().filter(|other| *other != at) {
                    configure(sites, other, |config| {
                        config.members_only = true;
                        config.federation.get_or_insert_default().remote_members = Some(RemoteMembers::TrustPeer);
                    });
                }
                sites.wait(120);
            }
            assert_eq!(shown(sites)[..=at].concat(), "", "change {index} on site {at}");
        }
    }
}

#[test]
fn erasure_leaves_the_address_on_no_site() {
    for is_present in [false, true] {
        let sites = &mut chain();
        open_tab(sites);
        if !is_present {
            close_tab(sites);
        }
        sites.act(SHORE, |room| room.erase_user(ZOE));
        sites.wait(20);
        assert_eq!(shown(sites), [""; 3]);
        for room in &sites.rooms {
            assert!(!room.record_keys().concat().contains(ZOE));
            assert!(!room.log().into_iter().filter_map(|row| row.jid).any(|jid| jid.as_str().starts_with(ZOE)));
        }
    }
}

#[test]
fn summary_carries_nothing_for_a_silent_visit_and_lists_an_author() {
    let sites = &mut slow_chain();
    sites.received[SHIP].clear();
    open_tab(sites);
    leave_room(sites);
    assert_eq!(sites.received[SHIP].concat(), "");

    open_tab(sites);
    sites.act(SHORE, |room| room.send_message(&format!("{ZOE}/web"), "<body>Hello</body>"));
    close_tab(sites);
    sites.wait(120);
    assert_eq!(shown(sites), ["(Zoe)"; 3]);
    assert!(list(sites, SHIP, "").contains("overlap='1'"));
    set_ship_link(sites, PathState::Down);
    leave_room(sites);
    set_ship_link(sites, PathState::Up);
    sites.wait(120);
    assert_eq!(shown(sites), [""; 3]);
}

#[test]
fn ship_that_returns_with_a_summary_learns_the_end_of_a_listing_from_full_presence() {
    for (leaves_during_outage, hub_restarts) in [(true, false), (true, true), (false, false), (false, true)] {
        let sites = &mut chain();
        open_tab(sites);
        close_tab(sites);
        set_ship_link(sites, PathState::Down);
        if leaves_during_outage {
            leave_room(sites);
        }
        if hub_restarts {
            sites.rooms[HUB].restart();
        }
        let summarising = Arc::new(site_with(SHIP, |peer| {
            peer.flavour = FlavourHint::Warren;
            peer.presence_summary = true;
        }));
        sites.act(SHIP, |room| room.handle(Input::Site(summarising)));
        set_ship_link(sites, PathState::Up);
        sites.wait(120);
        leave_room(sites);
        assert_eq!(shown(sites), [""; 3], "{leaves_during_outage} {hub_restarts}");
    }
}

#[test]
fn ordinary_client_is_not_listed_and_its_presence_is_no_shorter() {
    let sites = &mut chain();
    configure(sites, SHORE, |config| config.anonymity = Anonymity::NonAnonymous);
    let bytes = |sites: &Sites| sites.received[HUB].iter().rfind(|xml| xml.contains(ZOE)).unwrap().len();
    send_presence(sites, "", &format!("<x xmlns='{}'/>", ns::MUC));
    let ordinary = bytes(sites);
    close_tab(sites);
    assert_eq!(shown(sites), [""; 3]);
    open_tab(sites);
    assert!(bytes(sites) <= ordinary);
}

#[test]
fn end_of_a_listing_reaches_a_ship_that_has_a_standby_and_has_missed_no_message() {
    let sites = &mut chain();
    configure(sites, SHIP, |config| {
        config.federation.as_mut().unwrap().uplink.as_mut().unwrap().standby.push(address(3));
    });
    open_tab(sites);
    for at in ALL {
        sites.act(at, |room| room.send_message(&user(at), "<body>Hello</body>"));
    }
    sites.wait(10);
    set_ship_link(sites, PathState::Down);
    leave_room(sites);
    sites.wait(1000);
    set_ship_link(sites, PathState::Up);
    sites.wait(100);
    assert_eq!(shown(sites), [""; 3]);
}

#[test]
fn suspension_of_a_ship_keeps_its_absent_people() {
    let sites = &mut chain();
    let session = "zoe@s0.lit/web";
    let join = format!("<x xmlns='{}'><stay-listed xmlns='{NS}'/></x>", ns::MUC);
    sites.act(SHIP, |room| {
        room.stanza(&format!("<presence from='{session}' to='{}/Zoe'>{join}</presence>", address(SHIP)))
    });
    sites.act(SHIP, |room| room.leave(session, "Zoe"));
    sites.set_site(HUB, site_with(HUB, |peer| peer.suspended = *peer.domain == *"rooms.s0.lit"));
    sites.wait(10);
    assert_eq!(shown(sites), ["(Zoe)"; 3]);
}

#[test]
fn full_archive_has_no_address_of_an_earlier_reader() {
    let without_ship = |at| {
        let mut site = site_with(at, |peer| peer.flavour = FlavourHint::Warren);
        site.peers.remove("rooms.s0.lit");
        site
    };
    let sites = &mut three_sites(None, without_ship, NOW.wall);
    set_ship_link(sites, PathState::Down);
    sites.act(HUB, |room| room.send_message(&user(HUB), "<body>Hello</body>"));
    open_tab(sites);
    leave_room(sites);
    sites.set_site(HUB, site_with(HUB, |peer| peer.shares_archive = true));
    sites.filters.insert((SHIP, HUB), |xml| Some(xml.replace("<peering ", "<peering all='true' ")));
    set_ship_link(sites, PathState::Up);
    sites.wait(1000);
    let received = sites.received[SHIP].concat();
    assert!(received.contains("Hello") && !received.contains(ZOE), "{received}");
}

#[test]
fn repeated_join_does_not_restore_an_ended_listing_even_after_a_restart() {
    let sites = &mut chain();
    // The hub joins the shore on behalf of its only user.
    let hub_user = format!("<presence from='secret@s1.lit/web' to='{}/Yann'", address(HUB));
    for at in [SHIP, HUB] {
        sites.act(at, |room| room.leave(&user(at), &format!("user{at}")));
    }
    sites.wait(5);
    let join = format!("{hub_user}><x xmlns='{}'><stay-listed xmlns='{NS}'/></x></presence>", ns::MUC);
    sites.act(HUB, |room| room.stanza(&join));
    let peer_join = sites.received[SHORE].iter().rfind(|xml| xml.contains("<peering")).unwrap().clone();
    assert!(peer_join.contains("Yann") && peer_join.contains("listed"), "{peer_join}");
    sites.act(HUB, |room| room.join(&user(HUB), "user1"));
    sites.act(HUB, |room| room.stanza(&format!("{hub_user} type='unavailable'><unlist xmlns='{NS}'/></presence>")));
    sites.wait(5);

    sites.rooms[SHORE].restart();
    sites.act(SHORE, |room| room.stanza(&peer_join));
    sites.wait(100);
    assert_eq!(names(&list(sites, SHORE, "Yann")), "");
}
