//! Files that a site may not or cannot obtain, and stanzas that are damaged on the way.

use std::time::Duration;

use data_encoding::BASE64;
use warren_model::files::FileState::{Complete, OnRequest, OverQuota, Unavailable};
use warren_model::files::{FileHash, Variant};
use warren_model::{FederationConfig, FlavourHint, PeerConfig, PeerRooms, RoomConfig, ServiceConfig, Uplink};
use warren_store::Model;
use warren_xmpp::{Stanza, ns};

use super::fleet::{File, HUB, MINUTE, PAIR, STAR, fleet, piece};
use crate::federation::world::{Tree, World, domain, room, user};

const BLOCK: &str = "variant='original' offset='0' length='1000' piece='1000'";

/// Sends a request from site 1 to the hub, between the rooms called `name`. Returns the responses.
fn request(world: &mut World, name: &str, file: &File, range: &str) -> String {
    world.clear_traffic();
    let hash = FileHash::of(&file.variants[0]);
    let get = format!("<get xmlns='{}' n='00000001' id='{}' hash='{hash}' {range}/>", ns::WARREN_FILES, file.id);
    let addresses = format!("from='{name}@{}' to='{name}@{}'", domain(1), domain(HUB));
    world.inject(HUB, &format!("<presence {addresses}><fmuc xmlns='{}'>{get}</fmuc></presence>", ns::FMUC));
    world.advance(Duration::from_secs(5));
    let stanzas = world.carried_to.iter().flatten().map(|stanza| String::from_utf8_lossy(stanza.content.bytes()));
    stanzas.filter(|xml| xml.contains(ns::WARREN_FILES)).collect()
}

#[track_caller]
fn assert_refused(world: &mut World, name: &str, file: &File) {
    for range in [BLOCK, &BLOCK.replace("original", "manifest")] {
        let response = request(world, name, file, range);
        assert!(response.contains("reason='unknown'") && response.matches("<fmuc").count() == 1, "{response}");
    }
}

#[test]
fn peer_that_knows_id_and_hash_obtains_only_the_files_of_messages_that_it_may_receive() {
    let mut world = World::new(1, PAIR, None);
    let other_room = |site| format!("other@{}", domain(site)).parse().unwrap();
    for site in [HUB, 1] {
        world.configure(site, |_, _| {});
        let uplink = (site != HUB).then(|| Uplink::to(other_room(HUB)));
        let federation = Some(FederationConfig { uplink, ..FederationConfig::default() });
        let now = world.now(site);
        let config = RoomConfig { federation, ..RoomConfig::default() };
        world.sites[site].declare(&other_room(site), Some(config), now).unwrap();
    }
    let addresses = format!("from='{}' to='{}/u'", user(1, 0), other_room(1));
    world.inject(1, &format!("<presence {addresses}><x xmlns='{}'/></presence>", ns::MUC));
    world.join(HUB, 0);
    world.configure(HUB, |_, peer| peer.rooms = PeerRooms::Listed);
    let before_history = world.post(HUB, &[1000]);
    for _ in 0..3 {
        world.send_message(HUB, 0);
    }
    world.configure(HUB, |_, _| {});
    let recent = world.post(HUB, &[1000]);
    let unposted = File::upload(&mut world.sites[HUB], &user(HUB, 0), 1, &[1000]);
    world.advance(MINUTE);
    assert_refused(&mut world, "tea", &recent);
    assert_refused(&mut world, "other", &recent);

    world.join(1, 0);
    world.advance(MINUTE);
    recent.assert_stored(&mut world.sites[1]);
    assert!(request(&mut world, "tea", &recent, BLOCK).contains("<data"));
    assert_refused(&mut world, "tea", &before_history);
    assert_refused(&mut world, "tea", &unposted);

    world.leave(1, 0);
    world.advance(MINUTE);
    world.configure(HUB, |_, peer| peer.rooms = PeerRooms::Listed);
    assert_refused(&mut world, "tea", &recent);
}

#[test]
fn request_beyond_the_limits_gets_no_data() {
    let mut world = fleet(PAIR, None);
    let file = world.post(HUB, &[1000]);
    world.advance(MINUTE);
    for (offset, length, piece) in [(0, 9, 0), (0, 9, 9000), (0, 1 << 20, 6000), (1000, 9, 256), (u64::MAX, 9, 256)] {
        let range = format!("variant='original' offset='{offset}' length='{length}' piece='{piece}'");
        assert!(!request(&mut world, "tea", &file, &range).contains("<data"), "{range}");
    }
}

/// Runs for a minute, in which `change` repeatedly sees the stanzas on their way from site 1 to the hub.
fn tamper(world: &mut World, mut change: impl FnMut(&mut Vec<&mut Stanza>)) {
    for _ in 0..6000 {
        world.advance(Duration::from_millis(10));
        let stanzas = world.wires.entry((1, HUB)).or_default().iter_mut().map(|(_, stanza)| stanza);
        change(&mut stanzas.filter(|stanza| piece(stanza).is_some()).collect());
    }
}

#[test]
fn corrupt_data_is_neither_served_nor_relayed_and_a_user_can_retry() {
    for replacement in [vec![0; 1000], vec![0; 999]] {
        let mut world = fleet(STAR, None);
        let file = world.post(1, &[1000]);
        tamper(&mut world, |pieces| {
            for stanza in pieces {
                let xml = String::from_utf8_lossy(&stanza.to_bytes()).into_owned();
                let xml = xml.replace(&BASE64.encode(&file.variants[0]), &BASE64.encode(&replacement));
                **stanza = Stanza::parse(xml.as_bytes()).unwrap();
            }
        });
        assert_eq!(world.states(&file), [Unavailable, Complete, Unavailable].map(Some));
        assert_eq!(file.received(&mut world.sites[HUB]), 0);
        assert_eq!([HUB, 2].map(|site| world.data_sent_to(site).len()), [2000, 0]);

        world.fetch(2, &file);
        world.advance(MINUTE);
        file.assert_stored(&mut world.sites[2]);
    }
}

#[test]
fn reordering_and_duplication_cost_only_the_lost_piece() {
    let mut world = fleet(PAIR, None);
    let file = world.post(1, &[30_000]);
    let mut lost = None;
    tamper(&mut world, |pieces| {
        if let ([first, second, third, ..], None) = (&mut pieces[..], &lost) {
            lost = piece(second);
            **second = first.clone();
            std::mem::swap(*first, *third);
        }
    });
    file.assert_stored(&mut world.sites[HUB]);
    assert_eq!(world.data_sent_to(HUB).len(), 30_000 + lost.unwrap().len());
}

fn retract_last_message(world: &mut World, site: usize) {
    let mut ids = world.to_users.iter().rev().filter_map(|stanza| stanza.content.find("stanza-id", ns::SID));
    let last = ids.find(|id| id.attr("by").as_deref() == Some(room(site).as_str())).unwrap();
    let retraction = format!("<retract xmlns='{}' id='{}'/><body>x</body>", ns::RETRACT, last.attr("id").unwrap());
    world.write(site, &retraction);
}

#[test]
fn file_over_the_quota_waits_for_space_without_blocking_others() {
    let mut world = fleet(PAIR, None);
    world.configure(HUB, |_, peer| peer.files.quota_bytes = Some(10_000));
    let large = world.post(1, &[20_000]);
    let small = world.post(1, &[2000]);
    world.advance(MINUTE);
    assert_eq!(world.states(&large)[HUB], Some(OverQuota));
    assert_eq!(world.data_sent_to(HUB), small.variants[0]);

    world.configure(HUB, |_, peer| peer.files.quota_bytes = Some(21_000));
    world.crash_for(HUB, Duration::from_secs(1));
    world.advance(MINUTE);
    assert_eq!(world.states(&large)[HUB], Some(OverQuota));
    retract_last_message(&mut world, 1);
    world.advance(10 * MINUTE);
    large.assert_stored(&mut world.sites[HUB]);
}

#[test]
fn original_above_the_size_limit_of_the_site_is_unavailable() {
    let mut world = fleet(PAIR, None);
    world.configure(HUB, |service, _| service.files.as_mut().unwrap().max_file_bytes = 5000);
    let file = world.post(1, &[500, 1000, 6000]);
    world.advance(MINUTE);
    world.fetch(HUB, &file);
    world.advance(MINUTE);
    let row = file.row(&mut world.sites[HUB]).unwrap();
    assert_eq!((row.state, Variant::ALL.map(|it| row.received(it))), (Unavailable, [500, 1000, 0]));
}

#[test]
fn retraction_stops_the_transfer() {
    let mut world = fleet(STAR, None);
    let file = world.post(1, &[400_000]);
    world.await_progress(HUB, &file);
    retract_last_message(&mut world, 1);
    world.advance(MINUTE);
    assert_eq!(world.states(&file), [None; 3]);
    assert!(world.data_sent_to(HUB).len() < 200_000);
    for site in 0..3 {
        world.leave(site, 0);
    }
    world.advance(10 * MINUTE);
    assert!(!world.has_loaded_room());
}

#[test]
fn file_that_has_vanished_at_its_origin_becomes_unavailable() {
    let mut world = fleet(STAR, None);
    world.configure(HUB, |_, peer| peer.files.auto_fetch_bytes = Some(1024));
    let file = world.post(1, &[2000]);
    world.advance(MINUTE);
    let now = world.now(1);
    world.sites[1].declare(&room(1), None, now).unwrap();
    world.advance(MINUTE);
    assert_eq!(world.states(&file), [Some(OnRequest), None, Some(OnRequest)]);
    world.fetch(2, &file);
    world.advance(10 * MINUTE);
    assert_eq!(world.states(&file), [Some(Unavailable), None, Some(Unavailable)]);
}

#[test]
fn rebuilt_relay_fetches_from_the_origin_what_its_upstream_site_still_awaits() {
    const CHAIN: Tree = &[&[], &[HUB], &[1]];
    let configure = |_: &mut ServiceConfig, peer: &mut PeerConfig| {
        peer.flavour = FlavourHint::Warren;
        peer.shares_archive = true;
    };
    let mut world = World::with_join_policy(1, CHAIN, None, true);
    for site in 0..CHAIN.len() {
        world.configure(site, configure);
    }
    world.join(2, 0);
    world.advance(MINUTE);
    let file = world.post(2, &[900_000]);
    while file.row(&mut world.sites[HUB]).is_none() {
        world.advance(Duration::from_millis(1));
    }
    world.crash_for(1, Duration::from_secs(2));
    world.sites[1].store().restore(Model::new());
    world.advance(Duration::from_secs(3));
    world.cut(1, 2, MINUTE);
    world.declare(1, CHAIN, None);
    world.configure(1, configure);
    world.advance(2 * MINUTE);
    world.write(2, "<body>back</body>");
    world.advance(10 * MINUTE);
    file.assert_stored(&mut world.sites[1]);
    file.assert_stored(&mut world.sites[HUB]);
}
