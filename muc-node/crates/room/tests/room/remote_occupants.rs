//! The effect of configuration changes on remote occupants.

use std::sync::Arc;

use warren_model::{Affiliation, FederationConfig, RemoteMembers, RoomConfig};
use warren_room::{Input, Site};

use crate::harness::{RoomHarness, peer, site};

const ROOM: &str = "rabbithole@rooms.wonderland.lit";

fn site_with_vouch(user_domains: &[&str]) -> Site {
    site("rooms.wonderland.lit", [peer("rooms.verona.lit", user_domains)])
}

/// A room with two remote occupants: the member `juliet@verona.lit` and the non-member `iago@venice.lit`.
fn federated_room() -> RoomHarness {
    let mut harness = RoomHarness::new(ROOM, config(), site_with_vouch(&["verona.lit", "venice.lit"]));
    for (nick, user) in [("Juliet", "juliet@verona.lit/balcony"), ("Iago", "iago@venice.lit/x")] {
        let xml = format!(
            "<presence from='tower@rooms.verona.lit/{nick}' to='{ROOM}/{nick}'><x xmlns='http://jabber.org/protocol/muc'/>\
             <fmuc xmlns='http://isode.com/protocol/fmuc' from='{user}'/></presence>"
        );
        harness.stanza(&xml);
    }
    assert_eq!(nicks(&harness), ["Juliet", "Iago"]);
    harness
}

fn config() -> RoomConfig {
    RoomConfig {
        affiliations: [("juliet@verona.lit".parse().unwrap(), Affiliation::Member)].into(),
        ..RoomConfig::default()
    }
}

fn nicks(harness: &RoomHarness) -> Vec<String> {
    harness.room.roster().into_iter().map(|(nick, ..)| nick).collect()
}

#[test]
fn switch_to_members_only_removes_remote_non_members() {
    let mut harness = federated_room();
    let sent = harness.declare(RoomConfig { members_only: true, ..config() }).sent_to_peers().concat();
    assert_eq!(nicks(&harness), ["Juliet"]);
    assert!(sent.contains("registration-required") && sent.contains("iago@venice.lit"), "{sent}");
}

#[test]
fn trust_peer_removes_only_banned_remote_occupants() {
    let mut harness = federated_room();
    let remote_members = Some(RemoteMembers::TrustPeer);
    let trusting = RoomConfig {
        members_only: true,
        federation: Some(FederationConfig { remote_members, ..FederationConfig::default() }),
        ..config()
    };
    harness.declare(trusting.clone());
    assert_eq!(nicks(&harness), ["Juliet", "Iago"]);
    let affiliations = [("venice.lit".parse().unwrap(), Affiliation::Outcast)].into();
    let sent = harness.declare(RoomConfig { affiliations, title: "again".into(), ..trusting }).sent_to_peers().concat();
    assert_eq!(nicks(&harness), ["Juliet"]);
    assert!(sent.contains("301") && sent.contains("iago@venice.lit"), "{sent}");
}

#[test]
fn narrowing_vouch_removes_remote_occupants() {
    let mut harness = federated_room();
    harness.handle(Input::Site(Arc::new(site_with_vouch(&["verona.lit"]))));
    assert_eq!(nicks(&harness), ["Juliet"]);
}

#[test]
fn occupant_with_the_address_of_a_webhook_is_federated_like_any_user() {
    const USER: &str = "webhook#ci@wonderland.lit/webhook";
    let mut harness = federated_room();
    harness.join(USER, "Hook");
    let sent = harness.send_message(USER, "<body>tea</body>").sent_to_peers().concat();
    assert!(sent.contains("<body>tea</body>") && !sent.contains("<delay"), "{sent}");
}
