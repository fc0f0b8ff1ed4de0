//! The presence broadcast setting of a FederatedRoom, and its precedence over the owners' choice.

use warren_model::{Affiliation, Generation, Role, RoomConfig};
use warren_room::{Input, Site};
use warren_xmpp::broadcast::Audience;

use crate::harness::RoomHarness;

const ROOM: &str = "hall@rooms.lit";

fn config(roles: Option<&[Role]>) -> RoomConfig {
    RoomConfig {
        presence_broadcast: roles.map(|roles| roles.iter().copied().collect()),
        affiliations: [("alice@users.lit".parse().unwrap(), Affiliation::Owner)].into(),
        ..RoomConfig::default()
    }
}

fn join_is_broadcast(harness: &mut RoomHarness, name: &str) -> bool {
    let effects = harness.join(&format!("{name}@users.lit/pc"), name);
    effects.broadcasts().any(|broadcast| broadcast.variants.audience == Audience::Presence)
}

/// Submits the setting as the owner, and returns whether the room accepted it.
fn submit(harness: &mut RoomHarness, roles: &[&str]) -> bool {
    let request = format!(
        "<iq type='set' id='c' from='alice@users.lit/pc' to='{ROOM}'><query xmlns='http://jabber.org/protocol/muc#owner'>\
         <x xmlns='jabber:x:data' type='submit'><field var='muc#roomconfig_presencebroadcast'><value>{}</value></field>\
         </x></query></iq>",
        roles.join("</value><value>")
    );
    harness.stanza(&request).sent().concat().contains("result")
}

#[test]
fn declared_roles_apply_and_owners_cannot_change_them() {
    let mut harness = RoomHarness::new(ROOM, config(Some(&[Role::Moderator])), Site::default());
    assert!(join_is_broadcast(&mut harness, "alice"));
    assert!(submit(&mut harness, &["moderator"]), "a client may submit the unchanged value");
    assert!(!submit(&mut harness, &["moderator", "participant"]));
    assert!(!join_is_broadcast(&mut harness, "bob"));
}

#[test]
fn owner_setting_applies_while_the_declaration_sets_no_roles() {
    let mut harness = RoomHarness::new(ROOM, config(None), Site::default());
    assert!(join_is_broadcast(&mut harness, "alice"));
    assert!(submit(&mut harness, &["moderator"]));
    harness.declare(config(Some(&[Role::Moderator, Role::Participant])));
    assert!(join_is_broadcast(&mut harness, "bob"));
    harness.declare(config(None));
    assert!(!join_is_broadcast(&mut harness, "carol"));
}

#[test]
fn owners_can_change_the_roles_after_the_declaration_is_deleted() {
    let declared = config(Some(&[Role::Moderator]));
    let mut harness = RoomHarness::new(ROOM, declared.clone(), Site::default());
    assert!(join_is_broadcast(&mut harness, "alice"));
    harness.handle(Input::Config { uid: String::new(), generation: Generation(2), config: declared.into() });
    assert!(!join_is_broadcast(&mut harness, "bob"));
    assert!(submit(&mut harness, &["moderator", "participant"]));
    assert!(join_is_broadcast(&mut harness, "carol"));
}
