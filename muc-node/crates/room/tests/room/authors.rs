//! The account that a message names as its author, and the sites that a room lists.

use warren_model::{Affiliation, Anonymity, RoomConfig, Uplink};
use warren_room::Site;

use crate::harness::{NOW, Sites, declared, federated};
use crate::three_sites::{ALL, HUB, SHIP, SHORE, address, site_config, three_sites, user};

const FORGED: &str = "<author xmlns='urn:warren:fmuc:0' jid='captain@s2.lit'/>";

/// A message from the ship, live, in the join history and in the archive of each site. The author and the hub have
/// each added a false `<author/>`.
fn renderings(anonymity: Anonymity) -> Vec<String> {
    let mut sites = three_sites(None, site_config, NOW.wall);
    for at in ALL {
        let uplink = (at != SHORE).then(|| Uplink::to(address(at + 1)));
        sites.act(at, |room| room.declare(RoomConfig { anonymity, ..federated(uplink) }));
    }
    sites.filters.insert((HUB, SHORE), |xml| Some(xml.replace("</body>", &format!("</body>{FORGED}"))));
    sites.act(SHIP, |room| room.send_message(&user(SHIP), &format!("<body>Ahoy</body>{FORGED}")));
    sites.wait(5);
    let mut renderings = Vec::new();
    for at in ALL {
        let live = sites.shown(at);
        let room = &mut sites.rooms[at];
        let history = room.join(&format!("late@s{at}.lit/r"), "late").sent().concat();
        let mut archive = room.send_iq(&user(at), "set", "<query xmlns='urn:xmpp:mam:2'/>").sent().concat();
        archive += &room.complete_reads().sent().concat();
        for output in [live, history, archive] {
            let (_, rest) = output.split_once("Ahoy").expect(&output);
            renderings.push(rest.split_once("</message>").unwrap().0.to_owned());
        }
    }
    renderings
}

#[test]
fn non_anonymous_room_names_the_real_author_on_every_site() {
    for message in renderings(Anonymity::NonAnonymous) {
        assert_eq!(message.matches("<author ").count(), 1, "{message}");
        assert!(message.contains("<author xmlns='urn:warren:fmuc:0' jid='user@s0.lit'/>"), "{message}");
    }
}

#[test]
fn semi_anonymous_room_names_no_author() {
    for message in renderings(Anonymity::SemiAnonymous) {
        assert!(!message.contains("<author") && !message.contains("user@s0.lit"), "{message}");
    }
}

#[test]
fn members_only_room_omits_muc_nonanonymous_only_for_direct_users() {
    for (members_only, requester, is_listed) in [(true, SHIP, false), (true, HUB, true), (false, SHIP, true)] {
        let member = user(requester).parse::<jid::Jid>().unwrap().into_bare();
        let affiliations = [(member, Affiliation::Member)].into();
        let config =
            RoomConfig { anonymity: Anonymity::NonAnonymous, members_only, affiliations, ..RoomConfig::default() };
        let site = Site { direct_domain: Some("s0.lit".into()), ..site_config(SHIP) };
        let mut sites = Sites::default();
        sites.create(declared(address(SHIP).as_str(), config), site, NOW);
        let query = "<query xmlns='http://jabber.org/protocol/disco#info'/>";
        let info = sites.rooms[SHIP].send_iq(&user(requester), "get", query).sent().concat();
        assert!(info.contains("muc_persistent") && !info.contains("muc_semianonymous"), "{info}");
        assert_eq!(info.contains("muc_nonanonymous"), is_listed, "{info}");
    }
}

#[test]
fn lost_list_of_indirect_sites_is_requested_again_and_stored() {
    let query = "<sites xmlns='urn:warren:sites:0'/>";
    let mut sites = three_sites(None, site_config, NOW.wall);
    sites.filters.insert((HUB, SHIP), |xml| (!xml.contains("<located")).then_some(xml));
    sites.act(SHIP, |room| room.send_iq(&user(SHIP), "get", query));
    sites.wait(5);
    let output = sites.rooms[SHIP].send_iq(&user(SHIP), "get", query).sent().concat();
    assert!(output.contains("partial='true'") && !output.contains("<locate"), "{output}");

    sites.filters.clear();
    sites.wait(20);
    sites.act(SHIP, |room| room.send_iq(&user(SHIP), "get", query));
    sites.wait(5);
    sites.rooms[SHIP].restart();
    let output = sites.rooms[SHIP].send_iq(&user(SHIP), "get", query).sent().concat();
    // The hub has not reconnected yet, and the site behind it has its state.
    assert!(output.contains("domain='rooms.s2.lit' state='unreachable'") && !output.contains("partial"), "{output}");
}
