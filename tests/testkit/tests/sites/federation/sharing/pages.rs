//! The pages of a copy for a member who has never joined it.

use std::sync::Arc;

use warren_model::Affiliation::{Member, Owner};
use warren_model::{ClientsConfig, PeerRooms, Vouch};
use warren_node::Input;

use super::fleet::{Fleet, HUB, User, assert_has};
use super::followed::members_only;
use super::state_recovery::{assert_complete, recover};

const OWNER: User = (HUB, "ann");
const RELAY: usize = 1;
const SHIP: usize = 2;
const MEMBER: &str = "mia@s2.lit";

fn share_ops(fleet: &mut Fleet, site: usize, other: usize) {
    fleet.set_peer(site, other, |peer| {
        peer.vouch = Vouch::Domains([format!("s{other}.lit").into(), format!("s{SHIP}.lit").into()].into());
        peer.rooms = PeerRooms::Only(["ops".into()].into());
        peer.offers_rooms = true;
        peer.subscribe = false;
        peer.shares_public_rooms = true;
    });
}

fn fleet_with_relay() -> Fleet {
    let mut fleet = Fleet::new(1);
    fleet.hub = RELAY;
    fleet.set_peer(HUB, SHIP, |peer| peer.offers_rooms = false);
    fleet.set_peer(SHIP, HUB, |peer| peer.subscribe = false);
    fleet.set_peer(SHIP, RELAY, |_| {});
    fleet.set_peer(RELAY, HUB, |peer| peer.shares_public_rooms = true);
    share_ops(&mut fleet, HUB, RELAY);
    share_ops(&mut fleet, RELAY, SHIP);
    fleet
}

fn declare(fleet: &mut Fleet) {
    fleet.declare(HUB, "ops", members_only(&[("ann@s0.lit", Owner)]));
}

fn add_member(fleet: &mut Fleet) {
    fleet.join(OWNER, "ops");
    fleet.set_affiliation(OWNER, "ops", MEMBER, "member");
    fleet.wait(10);
}

fn pages_member(fleet: &mut Fleet) -> bool {
    let mut service = fleet.service(SHIP);
    service.clients.insert(ClientsConfig::new("s2.lit")).notifications.web_push = true;
    fleet.apply(SHIP, service, Vec::new(), Vec::new());
    fleet.handle(SHIP, Input::Blocklists(Arc::default()));
    let urgent = "<headers xmlns='http://jabber.org/protocol/shim'><header name='Urgency'>high</header></headers>";
    fleet.join(OWNER, "ops");
    fleet.send(OWNER, &format!("<message type='groupchat' to='ops@rooms.s0.lit'><body>fire</body>{urgent}</message>"));
    fleet.wait(10);
    assert_has(&fleet.log(SHIP, "ops"), "fire");
    assert_eq!(fleet.affiliation(SHIP, "ops", MEMBER), Member);
    let pages = fleet.sites[SHIP].pushes.iter().filter(|request| request.due.is_some());
    pages.flat_map(|page| &page.recipients).any(|(user, _)| user.as_str() == MEMBER)
}

#[test]
fn ship_behind_a_relay_pages_the_member_of_a_declared_room() {
    let mut fleet = fleet_with_relay();
    declare(&mut fleet);
    add_member(&mut fleet);
    assert!(pages_member(&mut fleet));
}

#[test]
fn ship_behind_a_relay_pages_the_member_of_a_users_room_only_once_it_is_declared() {
    let mut fleet = fleet_with_relay();
    fleet.join(OWNER, "ops");
    assert_has(&fleet.submit(OWNER, "ops", &[("{urn:warren:fmuc:0}all-sites", "1")]), "type='result'");
    add_member(&mut fleet);
    assert!(!pages_member(&mut fleet));

    declare(&mut fleet);
    fleet.wait(10);
    assert!(pages_member(&mut fleet));
}

#[test]
fn ship_of_a_rebuilt_hub_pages_the_member_of_a_declared_room() {
    let mut fleet = Fleet::new(1);
    declare(&mut fleet);
    add_member(&mut fleet);
    fleet.reinstall(HUB);
    recover(&mut fleet, HUB, &[SHIP], None);
    declare(&mut fleet);
    fleet.wait(150);
    assert_complete(&fleet, HUB);
    assert!(pages_member(&mut fleet));
}
