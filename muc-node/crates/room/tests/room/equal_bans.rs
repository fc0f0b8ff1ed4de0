//! A ban on one equal site covers the person's accounts on all of them.

use warren_model::{Affiliation, Ban, Endpoint, EqualSite, EqualSites, FederationConfig, RoomConfig};
use warren_room::Site;
use warren_room::command::RoomCommand;
use warren_xmpp::ns;

use crate::harness::{Sites, site};
use crate::three_sites::{ALL, address, user};

fn equal_sites(config: &RoomConfig) -> Sites {
    let entry = |at: usize| EqualSite {
        name: format!("s{at}").into(),
        domain: address(at).domain().as_str().into(),
        endpoint: Endpoint::parse(&format!("s{at}.lit:5269")).unwrap(),
        url: None,
    };
    let list = EqualSites { sites: ALL.map(entry).into(), ..EqualSites::default() };
    let mut sites = Sites::default();
    for at in ALL {
        let room = address(at);
        let mut federation = FederationConfig::default();
        list.federate(&room, &mut federation);
        let peers = list.others(room.domain().as_str()).map(|other| list.peer(other));
        let site = Site { home_domains: [format!("s{at}.lit").into()].into(), ..site(room.domain().as_str(), peers) };
        let mut config = RoomConfig { federation: Some(federation), ..config.clone() };
        config.affiliations.insert(format!("user@s{at}.lit").parse().unwrap(), Affiliation::Owner);
        sites.add(room.as_str(), config, site);
    }
    for at in ALL {
        sites.act(at, |room| room.join(&user(at), &format!("user{at}")));
    }
    sites.wait(15);
    sites
}

fn eve(at: usize) -> String {
    format!("eve@s{at}.lit/r")
}

fn set_affiliation(sites: &mut Sites, at: usize, account: &str, value: &str) -> String {
    let query = format!("<query xmlns='{}'><item jid='{account}' affiliation='{value}'/></query>", ns::MUC_ADMIN);
    sites.act(at, |room| room.send_iq(&user(at), "set", &query)).sent_to(&user(at)).concat()
}

/// Whether each site refuses Eve's archive query.
fn refusals(sites: &mut Sites) -> [bool; 3] {
    ALL.map(|at| {
        let effects = sites.act(at, |room| room.send_iq(&eve(at), "set", "<query xmlns='urn:xmpp:mam:2'/>"));
        effects.sent_to(&eve(at)).concat().contains("forbidden")
    })
}

#[test]
fn ban_covers_every_account_of_the_person_until_it_is_lifted() {
    for (at, account) in [(0, "eve@s0.lit"), (1, "eve@s1.lit"), (1, "eve@s2.lit")] {
        let mut sites = equal_sites(&RoomConfig::default());
        for at in ALL {
            sites.act(at, |room| room.join(&eve(at), &format!("eve{at}")));
        }
        set_affiliation(&mut sites, at, account, "outcast");
        for room in &sites.rooms {
            assert_eq!(room.room.roster().len(), 3, "{account}: {:?}", room.room.roster());
        }
        assert_eq!(refusals(&mut sites), [true; 3], "{account}");
        for at in ALL {
            assert!(sites.act(at, |room| room.join(&eve(at), "eve")).sent().concat().contains("forbidden"));
        }
        set_affiliation(&mut sites, at, account, "none");
        assert_eq!(refusals(&mut sites), [false; 3], "{account}");
    }
}

#[test]
fn site_learns_a_ban_that_it_has_missed() {
    for away in [0, 2] {
        let mut sites = equal_sites(&RoomConfig::default());
        sites.offline.insert(away);
        let ban = RoomCommand::Ban(Ban { jid: "eve@s1.lit".parse().unwrap(), reason: None });
        sites.act(1, |room| room.command(&ban).unwrap().1);
        sites.act(1, |room| room.send_message(&user(1), "<body>x</body>"));
        sites.act(away, |room| room.send_message(&user(away), "<body>x</body>"));
        sites.wait(90);
        sites.offline.clear();
        sites.wait(120);
        assert_eq!(refusals(&mut sites), [true; 3], "{away}");
    }
}

#[test]
fn removal_of_a_member_whom_other_sites_admit_says_so() {
    let affiliations = ALL.map(|at| (format!("eve@s{at}.lit").parse().unwrap(), Affiliation::Member)).into();
    let mut sites = equal_sites(&RoomConfig { members_only: true, affiliations, ..RoomConfig::default() });
    let refusal = set_affiliation(&mut sites, 0, "eve@s0.lit", "none");
    assert!(refusal.contains("not-allowed") && refusal.contains("ban"), "{refusal}");
}

#[test]
fn more_than_a_thousand_bans_all_apply() {
    let mut sites = equal_sites(&RoomConfig::default());
    set_affiliation(&mut sites, 0, "eve@s0.lit", "outcast");
    sites.wait(1);
    for n in 0..1001 {
        set_affiliation(&mut sites, 0, &format!("u{n}@s0.lit"), "outcast");
    }
    assert_eq!(refusals(&mut sites), [true; 3]);
}
