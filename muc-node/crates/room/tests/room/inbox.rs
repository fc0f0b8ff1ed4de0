//! An unread count lists the messages that concern its reader.

use std::time::Duration;

use warren_model::{Anonymity, RoomConfig};
use warren_xmpp::{Stanza, ns};

use crate::harness::{RoomHarness, peer, site};

const ALICE: &str = "alice@hq.lit/r";
const BOB: &str = "bob@hq.lit/r";
const URGENT: &str = "<headers xmlns='http://jabber.org/protocol/shim'><header name='Urgency'>high</header></headers>";

fn room() -> RoomHarness {
    let config = RoomConfig { anonymity: Anonymity::SemiAnonymous, ..RoomConfig::default() };
    let mut room = RoomHarness::new("ops@rooms.lit", config, site("rooms.lit", []));
    room.join(ALICE, "Alice");
    room.join(BOB, "Bob");
    room
}

/// Returns the stanza id. The text is also the sender's id.
fn write(room: &mut RoomHarness, from: &str, text: &str, extra: &str) -> String {
    room.advance(Duration::from_secs(1));
    room.stanza(&format!(
        "<message type='groupchat' from='{from}' to='ops@rooms.lit' id='{text}'><body>{text}</body>{extra}</message>"
    ));
    room.logged_ids().pop().unwrap()
}

fn request(attributes: &str, known: &[&str]) -> String {
    let items: Vec<_> = known.iter().map(|id| format!("<item id='{id}'/>")).collect();
    format!("<unread xmlns='{}' {attributes}><inbox>{}</inbox></unread>", ns::WARREN_UNREAD, items.concat())
}

/// Bob's inbox: the name, the id, the version and the flags of each element.
fn inbox(room: &mut RoomHarness, attributes: &str, known: &[&str]) -> Vec<String> {
    let sent = room.send_iq(BOB, "get", &request(attributes, known)).sent();
    let result = Stanza::parse(sent[0].as_bytes()).unwrap();
    let children = result.content.find("unread", ns::WARREN_UNREAD).unwrap().children();
    let mut lines = Vec::new();
    for child in children.iter().filter(|child| child.name != "alerts") {
        let mut words = vec![child.name.to_owned()];
        words.extend(["id", "version"].into_iter().filter_map(|name| child.attr(name).map(String::from)));
        words.extend(["urgent", "read"].into_iter().filter(|flag| child.attr(flag).is_some()).map(String::from));
        lines.push(words.join(" "));
    }
    lines
}

fn reply(id: &str, nick: &str) -> String {
    format!("<reply xmlns='{}' id='{id}' to='ops@rooms.lit/{nick}'/>", ns::REPLY)
}

#[test]
fn count_tells_whether_other_sites_may_have_the_room() {
    for peers in [vec![], vec![peer("rooms.ship.lit", &["ship.lit"])]] {
        let is_shared = !peers.is_empty();
        let mut room = RoomHarness::new("ops@rooms.lit", RoomConfig::default(), site("rooms.lit", peers));
        let mut ask = |request: &str| room.send_iq(BOB, "get", request).sent().concat();
        assert_eq!(ask(&format!("<sites xmlns='{}'/>", ns::WARREN_SITES)).contains("<site "), is_shared);
        assert_eq!(ask(&request("", &[])).contains("shared="), is_shared);
    }
}

#[test]
fn inbox_lists_mentions_replies_and_urgent_messages() {
    let mut room = room();
    let question = write(&mut room, BOB, "Ready?", URGENT);
    let other = write(&mut room, ALICE, "Lunch", "");
    write(&mut room, ALICE, "At noon", &reply(&other, "Bob"));
    let expected = [
        format!("item {}", write(&mut room, ALICE, "@Bob", "")),
        format!("item {}", write(&mut room, ALICE, "@all", "")),
        format!("item {}", write(&mut room, ALICE, "Yes", &reply(&question, "Former nick"))),
        format!("item {}", write(&mut room, ALICE, "No", &reply("expired", "Bob"))),
        format!("item {} urgent", write(&mut room, ALICE, "Fire", URGENT)),
    ];
    assert_eq!(inbox(&mut room, "", &[]), expected);
}

#[test]
fn old_messages_to_everyone_are_listed_only_for_a_user_with_a_read_position() {
    let mut room = room();
    let after = format!("after='{}'", write(&mut room, ALICE, "Hello", ""));
    write(&mut room, ALICE, "Fire", URGENT);
    write(&mut room, ALICE, "@all", "");
    let personal = write(&mut room, ALICE, "@Bob", "");
    room.advance(Duration::from_hours(73));
    assert_eq!(inbox(&mut room, "", &[]), [format!("item {personal}")]);
    assert_eq!(inbox(&mut room, &after, &[]).len(), 3);
}

#[test]
fn reply_in_an_anonymous_room_does_not_confirm_a_guessed_address() {
    for guess in ["bob", "carol"] {
        let mut room = room();
        let question = write(&mut room, BOB, "Ready?", "");
        let reference = format!("<reference xmlns='{}' type='mention' uri='xmpp:{guess}@hq.lit'/>", ns::REFERENCE);
        write(&mut room, ALICE, "Yes", &(reply(&question, "Bob") + &reference));
        let archive = room.send_iq(ALICE, "set", &format!("<query xmlns='{}'/>", ns::MAM)).sent().concat();
        assert_eq!(archive.matches("<mention ").count(), 2, "{archive}");
    }
}

#[test]
fn known_message_stays_behind_the_read_position_until_it_is_removed_or_expires() {
    let mut room = room();
    let first = write(&mut room, ALICE, "@Bob 1", "");
    let first_position = room.log().last().unwrap().seq;
    let second = write(&mut room, ALICE, "@Bob 2", "");
    let after = format!("after='{}'", write(&mut room, ALICE, "@Bob 3", ""));
    // The scan then ends with a page that has no messages.
    room.join("carol@hq.lit/r", "Carol");
    let known = [first.as_str(), second.as_str()];
    for attributes in [after.clone(), format!("{after} cached='{second}'")] {
        assert_eq!(inbox(&mut room, &attributes, &known), known.map(|id| format!("item {id} read")));
    }
    write(&mut room, ALICE, "Deleted", &format!("<retract xmlns='{}' id='{second}'/>", ns::RETRACT));
    assert_eq!(inbox(&mut room, &after, &known), [format!("item {first} read"), format!("gone {second}")]);
    room.trim_log(first_position.next());
    assert_eq!(inbox(&mut room, &after, &known[..1]), [format!("gone {first}")]);
}

#[test]
fn urgent_message_keeps_its_id_after_a_correction_and_leaves_when_its_reader_reacts() {
    let mut room = room();
    let id = write(&mut room, ALICE, "Fire", URGENT);
    let version = write(&mut room, ALICE, "Smoke, @Bob", &format!("<replace xmlns='{}' id='Fire'/>", ns::CORRECT));
    let reaction = format!("<reactions xmlns='{}' id='{id}'><reaction>😱</reaction></reactions>", ns::REACTIONS);
    room.send_message(ALICE, &reaction);
    assert_eq!(inbox(&mut room, "", &[]), [format!("item {id} {version} urgent")]);
    room.send_message(BOB, &reaction);
    assert_eq!(inbox(&mut room, "", &[&id]), [format!("gone {id}")]);
}

#[test]
fn mention_is_listed_once_after_a_distant_correction() {
    let mut room = room();
    let id = write(&mut room, ALICE, "@Bob", "");
    for number in 0..300 {
        write(&mut room, ALICE, &number.to_string(), "");
    }
    let after = format!("after='{}'", room.logged_ids().pop().unwrap());
    let version = write(&mut room, ALICE, "@Bob!", &format!("<replace xmlns='{}' id='@Bob'/>", ns::CORRECT));
    assert_eq!(inbox(&mut room, "", &[]), [format!("item {id} {version}")]);
    assert_eq!(inbox(&mut room, &after, &[&id]), [format!("item {id} {version} read")]);
    let result = room.send_iq(BOB, "get", &request(&after, &[&id])).sent().concat();
    assert!(result.contains("count='0' mentions='0'"), "{result}");
}

#[test]
fn open_alert_is_counted_whatever_has_been_read_until_it_is_acknowledged_or_resolved() {
    let mut room = room();
    let count = |room: &mut RoomHarness, after: &str| {
        room.send_iq(BOB, "get", &request(&format!("after='{after}'"), &[])).sent().concat()
    };
    let firing = format!("{URGENT}<firing xmlns='urn:warren:alerts:0'/>");
    let first = write(&mut room, ALICE, "Disk", &firing);
    let second = write(&mut room, ALICE, "Pump", &firing);
    assert_eq!(inbox(&mut room, "", &[]), [""; 0]);
    let result = count(&mut room, &second);
    assert!(result.contains("<alerts paging='2' acknowledged='0' quiet='0'/>"), "{result}");

    let reaction = format!("<reactions xmlns='{}' id='{first}'><reaction>✅</reaction></reactions>", ns::REACTIONS);
    room.send_message(BOB, &reaction);
    let result = count(&mut room, &second);
    assert!(result.contains("<alerts paging='1'"), "{result}");

    for id in ["Disk", "Pump"] {
        write(
            &mut room,
            ALICE,
            &format!("{id} is fine"),
            &format!("<resolved xmlns='urn:warren:alerts:0' id='{id}'/>"),
        );
    }
    let result = count(&mut room, &second);
    assert!(!result.contains("<alerts"), "{result}");
}

#[test]
fn inbox_is_bounded_and_mentions_do_not_displace_an_urgent_message() {
    let mut room = room();
    let urgent = write(&mut room, ALICE, "Fire", URGENT);
    let mentions: Vec<_> = (0..52).map(|number| write(&mut room, ALICE, &format!("@Bob {number}"), "")).collect();
    let listed = inbox(&mut room, "", &[]);
    assert_eq!(listed.len(), 51);
    assert_eq!(listed[..2], [format!("item {urgent} urgent"), format!("item {}", mentions[2])]);
    let refusal = room.send_iq(BOB, "get", &request("", &["id"; 129])).sent().concat();
    assert!(refusal.contains("at most 128"), "{refusal}");
}
