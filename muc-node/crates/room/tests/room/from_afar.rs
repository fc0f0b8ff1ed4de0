//! What changed settings make of the users whom peers have brought.

use std::sync::Arc;

use warren_model::{Affiliation, FederationConfig, Generation, RemoteMembers, RoomConfig};
use warren_room::{Input, Room, Site};

use crate::world::{self, NOW};

const ROOM: &str = "rabbithole@rooms.wonderland.lit";

fn site(vouch: &[&str]) -> Arc<Site> {
    let peers = [("rooms.verona.lit".into(), world::peer("rooms.verona.lit", vouch))].into();
    Arc::new(Site { domain: "rooms.wonderland.lit".into(), peers, ..Site::default() })
}

/// A room with `juliet@verona.lit`, who is a member, and `iago@venice.lit`.
fn room() -> Room {
    let mut room = world::room(ROOM, config(), site(&["verona.lit", "venice.lit"]));
    for (nick, user) in [("Juliet", "juliet@verona.lit/balcony"), ("Iago", "iago@venice.lit/x")] {
        let xml = format!(
            "<presence from='tower@rooms.verona.lit/{nick}' to='{ROOM}/{nick}'><x xmlns='http://jabber.org/protocol/muc'/>\
             <fmuc xmlns='http://isode.com/protocol/fmuc' from='{user}'/></presence>"
        );
        room.handle(world::incoming(&xml), NOW, &mut Vec::new());
    }
    assert_eq!(here(&room), ["Juliet", "Iago"]);
    room
}

fn config() -> RoomConfig {
    RoomConfig {
        affiliations: [("juliet@verona.lit".parse().unwrap(), Affiliation::Member)].into(),
        ..RoomConfig::default()
    }
}

fn here(room: &Room) -> Vec<String> {
    room.roster().into_iter().map(|(nick, ..)| nick).collect()
}

/// What goes to the peer.
fn change(room: &mut Room, input: Input) -> String {
    let mut fx = Vec::new();
    room.handle(input, NOW, &mut fx);
    world::to_peers(&fx).concat()
}

fn declare(room: &mut Room, config: RoomConfig) -> String {
    change(room, Input::Config { uid: "u".into(), generation: Generation(2), config: Arc::new(config) })
}

#[test]
fn a_room_that_becomes_members_only_keeps_members() {
    let mut room = room();
    let told = declare(&mut room, RoomConfig { members_only: true, ..config() });
    assert_eq!(here(&room), ["Juliet"]);
    assert!(told.contains("registration-required") && told.contains("iago@venice.lit"), "{told}");
}

#[test]
fn a_room_that_trusts_its_peers_keeps_all_but_the_banned() {
    let mut room = room();
    let remote_members = Some(RemoteMembers::TrustPeer);
    let trusting = RoomConfig {
        members_only: true,
        federation: Some(FederationConfig { remote_members, ..FederationConfig::default() }),
        ..config()
    };
    declare(&mut room, trusting.clone());
    assert_eq!(here(&room), ["Juliet", "Iago"]);
    let affiliations = [("venice.lit".parse().unwrap(), Affiliation::Outcast)].into();
    let told = declare(&mut room, RoomConfig { affiliations, title: "again".into(), ..trusting });
    assert_eq!(here(&room), ["Juliet"]);
    assert!(told.contains("301") && told.contains("iago@venice.lit"), "{told}");
}

#[test]
fn whom_a_peer_may_bring_no_longer_goes() {
    let mut room = room();
    change(&mut room, Input::Site(site(&["verona.lit"])));
    assert_eq!(here(&room), ["Juliet"]);
}
