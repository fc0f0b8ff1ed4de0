//! Each cause of a withdrawal has the same effect on each route to a site.

use warren_federation::files::{Demand, Get, Request, Signal};
use warren_federation::wire;
use warren_model::files::Variant;
use warren_model::{Affiliation, FederationConfig, FilesConfig, History, PeerConfig, PeerRooms, RoomConfig};
use warren_node::Node;
use warren_node::admin::{Command, RoomCommand};
use warren_xmpp::ns;

use super::fleet::{Fleet, HUB};
use super::followed::members_only;
use super::state_recovery::recover;
use crate::federation::files::fleet::{BASE_URL, File};
use crate::federation::world::domain;

const SHIP: usize = 1;
const OWNER: (usize, &str) = (HUB, "ann");

#[derive(Clone, Copy, Debug, PartialEq)]
enum Cause {
    PeerList,
    LastMember,
    Password,
    /// The room names the ship in `downlinks`, so the ship could still join it.
    PasswordWithDownlink,
    DeletedResource,
    Suspension,
    Revocation,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Route {
    Sync,
    Overtaking,
    Audit,
    Recovery,
    Files,
}

fn room(cause: Cause, is_withdrawn: bool) -> RoomConfig {
    let ship = if is_withdrawn && cause == Cause::LastMember { "bob@s2.lit" } else { "ann@s1.lit" };
    // Only a room with a peer keeps candidates for overtaking.
    let other_ship = ("ann@s2.lit", Affiliation::Member);
    let has_password = is_withdrawn && matches!(cause, Cause::Password | Cause::PasswordWithDownlink);
    let downlinks = (cause == Cause::PasswordWithDownlink).then(|| domain(SHIP).into()).into_iter().collect();
    RoomConfig {
        history: History { max_messages: 2, max_age: None },
        password: has_password.then(|| "secret".into()),
        federation: Some(FederationConfig { downlinks, ..FederationConfig::default() }),
        ..members_only(&[("ann@s0.lit", Affiliation::Owner), (ship, Affiliation::Member), other_ship])
    }
}

fn set_withdrawn(fleet: &mut Fleet, cause: Cause, is_withdrawn: bool) {
    let change = |peer: &mut PeerConfig| {
        peer.suspended = is_withdrawn && cause == Cause::Suspension;
        if is_withdrawn && cause == Cause::PeerList {
            peer.rooms = PeerRooms::Listed;
        }
    };
    fleet.set_peer(HUB, SHIP, change);
    match cause {
        Cause::DeletedResource if is_withdrawn => fleet.retain(HUB, "ops"),
        Cause::Revocation if is_withdrawn => fleet.on(HUB, |site, now| site.remove_peer(&domain(SHIP), now)),
        _ => fleet.declare(HUB, "ops", room(cause, is_withdrawn)),
    }
    fleet.wait(30);
}

/// Posts an urgent message with a file.
fn post(fleet: &mut Fleet, text: &str, seed: u64) -> File {
    let file = File::upload(&mut fleet.sites[HUB], "ann@s0.lit", seed, &[300]);
    let header = format!("<headers xmlns='{}'><header name='Urgency'>high</header></headers>", ns::SHIM);
    let children = format!("<body>{text} {}</body>{header}", file.url());
    fleet.send(OWNER, &format!("<message type='groupchat' to='ops@{}'>{children}</message>", domain(HUB)));
    file
}

/// Whether the hub sends data when the ship asks for a file whose id it has somehow learned.
fn serves(fleet: &mut Fleet, file: &File) -> bool {
    let get = Get {
        number: 1,
        id: file.id,
        variant: Variant::Original,
        offset: 0,
        length: 300,
        piece_bytes: 300,
        with_manifest: false,
        demand: Demand::Automatic,
    };
    let fmuc = wire::control_element().child(Signal::Request(Request::Get(get)).to_element()).to_bytes();
    let addresses = format!("from='ops@{}' to='ops@{}'", domain(SHIP), domain(HUB));
    let before = fleet.arrived(SHIP).len();
    fleet.inject(HUB, &format!("<presence {addresses}>{}</presence>", String::from_utf8_lossy(&fmuc)));
    fleet.arrived(SHIP)[before..].contains("<data")
}

fn check(cause: Cause, route: Route, is_online: bool) {
    let case = format!("{cause:?}, {route:?}, online: {is_online}");
    let mut fleet = Fleet::new(1);
    fleet.files = Some(FilesConfig::new(BASE_URL));
    fleet.set_peer(SHIP, HUB, |_| {});
    set_withdrawn(&mut fleet, cause, false);
    fleet.join(OWNER, "ops");
    post(&mut fleet, "earlier", 1);
    fleet.wait(400);
    let backup = fleet.back_up(SHIP);
    if !is_online {
        fleet.cut_off(SHIP);
    }
    let permitted = post(&mut fleet, "permitted", 2);
    fleet.wait(30);

    set_withdrawn(&mut fleet, cause, true);
    let withheld = post(&mut fleet, "withheld", 3);
    fleet.say(OWNER, "ops", "history");
    fleet.say(OWNER, "ops", "history");
    if route == Route::Overtaking {
        fleet.cut_off(SHIP);
    }
    set_withdrawn(&mut fleet, cause, false);
    if route == Route::Overtaking {
        fleet.set_peer(HUB, SHIP, |peer| peer.slow = true);
        (0..10).for_each(|_| fleet.say(OWNER, "ops", "backlog"));
        post(&mut fleet, "overtakes", 4);
    }
    fleet.offline.clear();
    fleet.wait(200);

    match route {
        Route::Sync => {}
        Route::Overtaking => assert!(fleet.arrived(SHIP).contains("<early"), "{case}"),
        Route::Audit => {
            fleet.restore(SHIP, backup);
            fleet.wait(30);
            let room = format!("ops@{}", domain(HUB)).parse().unwrap();
            fleet.admin(HUB, Command::Room(room, RoomCommand::Audit(domain(SHIP)))).unwrap();
            fleet.wait(900);
        }
        Route::Recovery => {
            fleet.reinstall(SHIP);
            recover(&mut fleet, SHIP, &[], None);
            fleet.wait(300);
        }
        Route::Files => {
            assert_eq!([&permitted, &withheld].map(|file| serves(&mut fleet, file)), [true, false], "{case}");
        }
    }
    fleet.wait(900);
    let log = fleet.log(SHIP, "ops");
    let counts =
        ["earlier", "permitted", "withheld", "history"].map(|text| log.matches(&format!("<body>{text}")).count());
    assert_eq!(counts, [1, 1, 0, 0], "{case}");
    assert!(!fleet.arrived(SHIP).contains("<body>withheld"), "{case}");
    let mut peerings = [HUB, SHIP].into_iter().flat_map(|site| fleet.sites[site].nodes()).flat_map(Node::peerings);
    assert!(peerings.all(|peering| peering.reason.is_healthy()), "{case}");
    let ship = fleet.sites[SHIP].nodes().next().unwrap();
    let has_lost_data = matches!(route, Route::Audit | Route::Recovery);
    assert!(has_lost_data || ship.peerings().all(|peering| peering.gap.is_none()), "{case}");
}

fn check_each_cause(route: Route) {
    use Cause::{DeletedResource, LastMember, Password, PasswordWithDownlink, PeerList, Revocation, Suspension};
    for cause in [PeerList, LastMember, Password, PasswordWithDownlink, DeletedResource, Suspension, Revocation] {
        check(cause, route, true);
        check(cause, route, false);
    }
}

#[test]
fn sync_omits_a_withdrawal() {
    check_each_cause(Route::Sync);
}

#[test]
fn urgent_message_of_a_withdrawal_does_not_overtake() {
    check_each_cause(Route::Overtaking);
}

#[test]
fn audit_omits_a_withdrawal() {
    check_each_cause(Route::Audit);
}

#[test]
fn recovery_omits_a_withdrawal() {
    check_each_cause(Route::Recovery);
}

#[test]
fn file_of_a_withdrawal_is_not_served() {
    check_each_cause(Route::Files);
}

#[test]
fn site_s_first_member_gets_it_only_the_join_history() {
    let mut fleet = Fleet::new(1);
    set_withdrawn(&mut fleet, Cause::LastMember, true);
    fleet.join(OWNER, "ops");
    for text in ["withheld", "history", "history"] {
        fleet.say(OWNER, "ops", text);
    }
    set_withdrawn(&mut fleet, Cause::LastMember, false);
    recover(&mut fleet, SHIP, &[], None);
    fleet.wait(900);
    let log = fleet.log(SHIP, "ops");
    assert_eq!(["withheld", "history"].map(|text| log.matches(&format!("<body>{text}")).count()), [0, 2]);
}

#[test]
fn returning_ship_whose_last_member_was_removed_causes_no_problem() {
    let mut fleet = Fleet::new(1);
    set_withdrawn(&mut fleet, Cause::LastMember, false);
    fleet.cut_off(SHIP);
    set_withdrawn(&mut fleet, Cause::LastMember, true);
    fleet.restart(SHIP);
    fleet.offline.clear();
    for _ in 0..60 {
        fleet.wait(1);
        assert!(!fleet.problems(HUB).contains("member"), "{}", fleet.problems(HUB));
    }
    assert!(fleet.log(SHIP, "ops").contains("no longer shares"));
}
