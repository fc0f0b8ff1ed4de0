//! Which user-created rooms outlive their last occupant, and who stays when one is declared.

use warren_model::{Affiliation, RoomConfig, UserCreated};
use warren_room::{Effect, NewRoom, user_created_config};
use warren_xmpp::ns;

use crate::harness::{NOW, RoomHarness, declared, site};

const ROOM: &str = "den@rooms.lit";
const ALICE: &str = "alice@home.lit/a";

fn room_with(config: RoomConfig) -> RoomHarness {
    let new_room = NewRoom { uid: String::new(), ..declared(ROOM, config) };
    let mut harness = RoomHarness::create(new_room, site("rooms.lit", []), NOW);
    harness.join(ALICE, "Alice");
    harness
}

/// A room that Alice has created, and for which she has submitted these settings.
fn created_room(settings: &[(&str, u8)]) -> RoomHarness {
    let creator = "alice@home.lit".parse().unwrap();
    let mut harness = room_with(user_created_config(&ROOM.parse().unwrap(), creator, &site("rooms.lit", []), NOW));
    let field =
        |(name, value): &(&str, u8)| format!("<field var='muc#roomconfig_{name}'><value>{value}</value></field>");
    let fields: String = settings.iter().map(field).collect();
    let form = format!("<query xmlns='{}'><x xmlns='jabber:x:data' type='submit'>{fields}</x></query>", ns::MUC_OWNER);
    assert!(harness.send_iq(ALICE, "set", &form).sent().concat().contains("type='result'"));
    harness
}

fn outlives_alice(mut harness: RoomHarness) -> bool {
    harness.restart();
    !harness.leave(ALICE, "Alice").iter().any(|effect| matches!(effect, Effect::Deleted(_)))
}

#[test]
fn room_with_a_setting_or_a_message_outlives_its_last_occupant() {
    assert!(outlives_alice(created_room(&[("membersonly", 1)])));
    for content in ["<body>minutes</body>", "<subject>agenda</subject>"] {
        let mut harness = created_room(&[]);
        harness.send_message(ALICE, content);
        assert!(outlives_alice(harness), "{content}");
    }
}

#[test]
fn unused_room_ends_with_its_last_occupant() {
    assert!(!outlives_alice(created_room(&[])));
}

#[test]
fn owner_can_make_a_room_with_messages_temporary() {
    let mut harness = created_room(&[("persistentroom", 0)]);
    harness.send_message(ALICE, "<body>minutes</body>");
    assert!(!outlives_alice(harness));
}

#[test]
fn room_that_release_0_5_0_has_stored_as_temporary_keeps_its_messages() {
    let stored = std::collections::BTreeMap::from([("temporary", true)]);
    let mut bytes = Vec::new();
    ciborium::into_writer(&stored, &mut bytes).unwrap();
    let creation: UserCreated = ciborium::from_reader(&bytes[..]).unwrap();
    let mut config = RoomConfig::default();
    config.owners.user_created = Some(creation);
    let mut harness = room_with(config);
    harness.send_message(ALICE, "<body>minutes</body>");
    assert!(outlives_alice(harness));
}

#[test]
fn private_room_that_is_declared_for_other_people_ends_what_its_creator_has_granted() {
    for (members_only, named, are_kept) in [
        (true, &["queen@home.lit"][..], false),
        (true, &["queen@home.lit", "alice@home.lit"], true),
        (true, &[], true),
        (false, &["queen@home.lit"], true),
    ] {
        let mut harness = created_room(&[("persistentroom", 1)]);
        let items =
            "<item jid='friend@home.lit' affiliation='member'/><item jid='foe@home.lit' affiliation='outcast'/>";
        harness.send_iq(ALICE, "set", &format!("<query xmlns='{}'>{items}</query>", ns::MUC_ADMIN));
        let affiliations = named.iter().map(|user| (user.parse().unwrap(), Affiliation::Owner)).collect();
        harness.declare(RoomConfig { members_only, affiliations, ..RoomConfig::default() });
        harness.restart();
        let mut join = |user: &str, nick| harness.join(user, nick).sent().concat();
        assert!(join("foe@home.lit/a", "Foe").contains("forbidden"));
        for (user, nick) in [(ALICE, "Alice"), ("friend@home.lit/a", "Friend")] {
            assert_eq!(!join(user, nick).contains("registration-required"), are_kept, "{user}: {named:?}");
        }
    }
}
