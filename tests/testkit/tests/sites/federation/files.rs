//! The replication of files between in-memory sites.

mod faults;
pub mod fleet;
mod slow_link;

use std::time::Duration;

use warren_model::files::FileState::{Complete, OnRequest, Waiting};
use warren_model::files::Variant;
use warren_model::{ClientsConfig, OutagePolicy, Vouch};
use warren_node::Input;
use warren_room::conversation::{Arrival, Verdict, addresses, creation_request};
use warren_xmpp::direct::{Delivery, Event};
use warren_xmpp::{Stanza, result_reply};

use self::fleet::{File, HUB, MINUTE, PAIR, STAR, fleet};
use crate::federation::world::{TREES, World, domain, user};

#[test]
fn picture_crosses_each_link_once_in_the_order_of_its_variants() {
    let mut world = fleet(STAR, None);
    let file = world.post(1, &[5000, 20_000, 150_000]);
    world.advance(MINUTE);
    for site in [HUB, 2] {
        file.assert_stored(&mut world.sites[site]);
        assert_eq!(world.data_sent_to(site), file.variants.concat());
    }
    assert_eq!(world.data_sent_to(1), [0; 0]);
}

#[test]
fn empty_file_is_replicated() {
    let mut world = fleet(STAR, None);
    let file = world.post(1, &[0]);
    world.advance(MINUTE);
    file.assert_stored(&mut world.sites[2]);
}

#[test]
fn files_travel_both_ways_along_a_chain_of_replicas() {
    let mut world = fleet(&[&[], &[0], &[1]], Some(OutagePolicy::Refuse));
    let files = [0, 1, 2].map(|site| world.post(site, &[500, 1000, 9000]));
    world.advance(MINUTE);
    for site in &mut world.sites {
        for file in &files {
            file.assert_stored(site);
        }
    }
}

#[test]
fn large_original_is_fetched_through_the_hub_only_when_a_user_asks() {
    let mut world = fleet(STAR, None);
    world.configure(HUB, |_, peer| peer.files.auto_fetch_bytes = Some(10_000));
    let file = world.post(1, &[500, 1000, 20_000]);
    world.advance(MINUTE);
    assert_eq!(world.states(&file), [OnRequest, Complete, OnRequest].map(Some));
    assert!(file.row(&mut world.sites[2]).unwrap().is_complete(Variant::Reduced));

    for site in 0..3 {
        world.leave(site, 0);
    }
    world.advance(10 * MINUTE);
    assert!(!world.has_loaded_room());
    world.fetch(2, &file);
    world.advance(MINUTE);
    file.assert_stored(&mut world.sites[2]);
    assert_eq!(world.data_sent_to(HUB), file.variants.concat());
}

#[test]
fn transfer_survives_restarts_after_everybody_has_left() {
    let mut world = fleet(PAIR, None);
    let file = world.post(1, &[600_000]);
    world.leave(1, 0);
    world.leave(HUB, 0);
    for site in [HUB, 1] {
        world.await_progress(HUB, &file);
        assert_eq!(world.states(&file)[HUB], Some(Waiting));
        world.crash_for(site, MINUTE);
    }
    world.advance(15 * MINUTE);
    file.assert_stored(&mut world.sites[HUB]);
    let starts = world.sent_to_room(1).iter().filter(|xml| xml.contains("variant='original' offset='0'")).count();
    assert_eq!(starts, 1);
    assert!(!world.has_loaded_room());
}

#[test]
fn standby_hub_completes_a_transfer() {
    let mut world = fleet(TREES[1], None);
    let file = world.post(1, &[200_000]);
    world.await_progress(2, &file);
    world.crash_for(HUB, 60 * MINUTE);
    world.send_message(2, 0);
    world.advance(5 * MINUTE);
    file.assert_stored(&mut world.sites[2]);
}

#[test]
fn files_of_an_unreachable_site_do_not_block_later_ones() {
    let mut world = fleet(STAR, None);
    let stuck: Vec<_> = (0..20).flat_map(|_| world.post_many(1, 15, &[10])).collect();
    world.route_output();
    let now = world.now;
    for (arrival, _) in world.wires.values_mut().flatten() {
        *arrival = now;
    }
    world.crash_for(1, 2 * MINUTE);
    world.advance(Duration::from_secs(5));
    let later = world.post(HUB, &[1000]);
    world.advance(MINUTE + MINUTE / 2);
    later.assert_stored(&mut world.sites[2]);
    assert_eq!(world.states(&stuck[299])[2], Some(Waiting));
    world.advance(10 * MINUTE);
    for file in stuck {
        file.assert_stored(&mut world.sites[2]);
    }
}

#[test]
fn file_in_a_private_conversation_crosses_the_hub() {
    let mut world = World::new(1, STAR, None);
    for site in 0..3 {
        world.configure(site, |service, peer| {
            service.clients = Some(ClientsConfig::new(&*format!("s{site}.lit")));
            peer.shares_user_rooms = site == HUB || *peer.domain == domain(HUB);
            if site == HUB {
                peer.vouch = Vouch::Domains([peer.domain["rooms.".len()..].into()].into());
            } else if !peer.shares_user_rooms {
                peer.vouch = Vouch::Domains([].into());
            }
        });
    }
    let [author, reader] = [1, 2].map(|site| user(site, 0).parse::<jid::Jid>().unwrap());
    let room = addresses([&author.to_bare(), &reader.to_bare()], &domain(1)).next().unwrap();
    let file = File::upload(&mut world.sites[1], author.as_str(), 1, &[500, 1000, 30_000]);
    let message =
        format!("<message type='groupchat' from='{author}' to='{room}'><body>{}</body></message>", file.url());
    let send_as_account = |world: &mut World, site: usize, xml: &[u8]| {
        world.handle(site, Input::Gateway(Event::Reply(Stanza::parse(xml).unwrap())));
    };
    send_as_account(&mut world, 1, &creation_request(&author, &room, &reader.to_bare()).to_bytes());
    send_as_account(&mut world, 1, message.as_bytes());
    for _ in 0..60 {
        world.advance(Duration::from_secs(1));
        for delivery in std::mem::take(&mut world.deliveries) {
            if let (2, Delivery::Offline { stanza, .. }) = delivery
                && let Ok(request) = Stanza::parse(&stanza)
                && Arrival::parse(&request).is_some()
            {
                let verdict = result_reply(&request.head, Some(Verdict::Accepted.to_element())).unwrap();
                send_as_account(&mut world, 2, &verdict);
            }
        }
    }
    file.assert_stored(&mut world.sites[2]);
}
