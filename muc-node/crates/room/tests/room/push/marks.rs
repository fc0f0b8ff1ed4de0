//! Acknowledging and closing alerts: who may do it, and what it covers.

use super::fixture::*;
use super::*;

const GUEST: &str = "guest-1@hq.lit/r";

/// A room in which `db1` has paged, and the id of its message.
fn alerted_room() -> (RoomHarness, String) {
    let mut room = room_with(config());
    assert_eq!(pages(&fire(&mut room, "db1")), ROOM_PAGE);
    let id = newest_id(&room);
    (room, id)
}

#[test]
fn only_a_check_mark_or_a_thumb_acknowledges() {
    let cases: [(&[&str], &str); 7] = [
        (&["😱"], "paging"),
        (&["👎", "👀"], "paging"),
        (&[], "paging"),
        (&["✅"], "acknowledged"),
        (&["👍"], "acknowledged"),
        (&["👍🏽"], "acknowledged"),
        (&["😱", "👍\u{fe0f}"], "acknowledged"),
    ];
    for (emojis, state) in cases {
        let (mut room, id) = alerted_room();
        react(&mut room, BOB, &id, emojis);
        assert_eq!(list(&mut room).states(), format!("db1 {state}"), "{emojis:?}");
        assert_eq!(pages(&room.advance(MINUTE)), if state == "paging" { ROOM_PAGE } else { "" }, "{emojis:?}");
    }
}

#[test]
fn pages_resume_when_the_last_acknowledgement_is_withdrawn() {
    let (mut room, id) = alerted_room();
    acknowledge(&mut room, BOB, &id);
    acknowledge(&mut room, ALICE, &id);
    react(&mut room, BOB, &id, &["😱"]);
    assert_eq!(pages(&room.advance(DAY)), "");
    assert_eq!(list(&mut room).rows[0].by, ["Alice"]);
    room.restart();
    assert_eq!(pages(&react(&mut room, ALICE, &id, &[]).followed_by(room.advance(SECOND))), ROOM_PAGE);
    acknowledge(&mut room, ALICE, &id);
    assert_eq!(pages(&room.advance(DAY)), "");
}

#[test]
fn withdrawal_in_the_list_undoes_a_reaction_and_the_reverse() {
    let (mut room, id) = alerted_room();
    let alert = id_of(&mut room, "db1");
    acknowledge(&mut room, BOB, &id);
    mark(&mut room, BOB, "withdrawn", &alert);
    assert_eq!(list(&mut room).states(), "db1 paging");
    react(&mut room, BOB, &id, &["👍"]);
    mark(&mut room, BOB, "acknowledged", &alert);
    assert_eq!(list(&mut room).rows[0].by, ["Bob*"]);
    react(&mut room, BOB, &id, &[]);
    assert_eq!(list(&mut room).states(), "db1 paging");
}

#[test]
fn unrelated_reaction_does_not_withdraw_an_acknowledgement_from_the_list() {
    let (mut room, id) = alerted_room();
    let alert = id_of(&mut room, "db1");
    mark(&mut room, BOB, "acknowledged", &alert);
    react(&mut room, BOB, &id, &["😱"]);
    react(&mut room, BOB, &id, &[]);
    mark(&mut room, ALICE, "withdrawn", &alert);
    assert_eq!(list(&mut room).states(), "db1 acknowledged");
}

#[test]
fn acknowledgement_covers_the_group_as_its_message_showed_it() {
    let mut room = room_with(config());
    notify(&mut room, group("g", [critical("db1")]));
    let first = newest_id(&room);
    notify(&mut room, group("g", [critical("db1"), critical("db2")]));
    let second = newest_id(&room);
    notify(&mut room, group("g", [critical("db1"), critical("db2"), critical("db3")]));
    fire(&mut room, "web");
    acknowledge(&mut room, BOB, &first);
    assert_eq!(room.room.alert_counts().paging, 3);
    acknowledge(&mut room, BOB, &second);
    let rows = list(&mut room).rows;
    let mut paging: Vec<_> = rows.iter().filter(|row| row.state == "paging").map(|row| &row.name).collect();
    paging.sort();
    assert_eq!(paging, ["db3", "web"]);
}

#[test]
fn reaction_acknowledges_after_its_message_has_left_the_history() {
    let (mut room, id) = alerted_room();
    for n in 0..300 {
        write(&mut room, ALICE, &format!("chat {n}"), "");
    }
    room.restart();
    acknowledge(&mut room, BOB, &id);
    assert_eq!(list(&mut room).states(), "db1 acknowledged");
}

#[test]
fn acknowledging_all_covers_every_webhook_but_no_later_alert() {
    let (mut room, _) = alerted_room();
    try_notify(&mut room, "ci", group("g", [critical("build")]));
    let all = list(&mut room).all;
    fire(&mut room, "db2");
    let marks: Vec<_> = all.iter().map(|scope| format!("<acknowledged xmlns='{NS}' scope='{scope}'/>")).collect();
    send(&mut room, BOB, &marks.concat());
    assert!(list(&mut room).states().starts_with("db2 paging, "));
    assert_eq!(room.room.alert_counts().acknowledged, 2);
}

#[test]
fn acknowledgement_does_not_cover_the_next_occurrence() {
    let (mut room, id) = alerted_room();
    let all = list(&mut room).all.concat();
    acknowledge(&mut room, BOB, &id);
    mark(&mut room, ALICE, "acknowledged", &all);
    resolve(&mut room, "db1");
    room.advance(10 * MINUTE);
    let again = critical_since("db1", room.now.wall);
    assert_eq!(pages(&report(&mut room, again)), ROOM_PAGE);
}

#[test]
fn reaction_to_any_part_of_a_long_text_acknowledges() {
    let text = "a line of the report\n".repeat(400) + "last line";
    for notification in [Some(group("g", [critical("db1")])), None] {
        for part in 0..3 {
            let mut room = room_with(config());
            let (webhook, domain) = ("siren".into(), "hq.lit".into());
            let notification = notification.clone();
            let post = Post { webhook, domain, id: "long".into(), text: text.clone(), urgent: true, notification };
            let effects = room.command(&RoomCommand::Post(post)).unwrap().1;
            assert_eq!((shown(&effects).len(), pages(&effects).as_str()), (3, ROOM_PAGE));
            let id = room.logged_ids().into_iter().nth_back(part).unwrap();
            assert!(!pushed(&room.advance(MINUTE)).contains("last line"));
            acknowledge(&mut room, BOB, &id);
            assert_eq!(pages(&room.advance(DAY)), "", "part {part} from the end");
        }
    }
}

#[test]
fn closing_ends_an_alert_whose_end_is_never_reported() {
    let mut room = room_with(config());
    let scope = scope_of(&fire(&mut room, "db1"));
    let alert = id_of(&mut room, "db1");
    mark(&mut room, BOB, "closed", &alert);
    room.restart();
    assert_eq!(pages(&room.advance(DAY)), "");
    assert_eq!(list(&mut room).states(), "");
    let card = card(&mut room, &scope);
    assert!(card.states() == "db1 closed" && card.xml.contains("<closed nick='Bob'"), "{}", card.xml);
    assert!(!is_awake(&mut room));
}

#[test]
fn closed_alert_pages_again_if_it_is_still_reported() {
    let (mut room, _) = alerted_room();
    let alert = id_of(&mut room, "db1");
    mark(&mut room, BOB, "closed", &alert);
    room.advance(4 * HOUR);
    assert_eq!(pages(&fire(&mut room, "db1")), ROOM_PAGE);
    room.restart();
    assert_eq!(list(&mut room).states(), "db1 paging");
    let alert = id_of(&mut room, "db1");
    mark(&mut room, BOB, "closed", &alert);
    assert_eq!(list(&mut room).states(), "");
}

#[test]
fn guest_of_any_site_neither_acknowledges_nor_closes() {
    let (mut room, id) = alerted_room();
    let alert = id_of(&mut room, "db1");
    room.join(GUEST, "Guest");
    join_remotely(&mut room, "guest-2@ship.lit/r");
    acknowledge(&mut room, GUEST, &id);
    for kind in ["acknowledged", "closed"] {
        mark(&mut room, GUEST, kind, &alert);
        arrive_late(&mut room, "guest-2@ship.lit/r", kind, &format!("<{kind} xmlns='{NS}' scope='{alert}'/>"));
    }
    assert_eq!(list(&mut room).states(), "db1 paging");
    assert_eq!(counts_for(&room.advance(MINUTE), "bob"), [1]);
}

#[test]
fn reader_without_voice_acknowledges_but_neither_closes_nor_speaks() {
    let mut room = room_with(RoomConfig { moderated: true, ..config() });
    fire(&mut room, "db1");
    let id = newest_id(&room);
    let alert = id_of(&mut room, "db1");
    let acknowledged = format!("<acknowledged xmlns='{NS}' scope='{alert}'/>");
    for refused in [format!("<closed xmlns='{NS}' scope='{alert}'/>"), format!("<body>spam</body>{acknowledged}")] {
        assert!(send(&mut room, BOB, &refused).sent().concat().contains("forbidden"), "{refused}");
    }
    send(&mut room, BOB, &format!("<acknowledged xmlns='{NS}' scope='{alert}' note='spam'>spam</acknowledged>"));
    assert!(!room.log_contains("spam"));
    send(&mut room, BOB, &acknowledged);
    assert_eq!(list(&mut room).states(), "db1 acknowledged");
    mark(&mut room, BOB, "withdrawn", &alert);
    assert_eq!(list(&mut room).states(), "db1 paging");
    acknowledge(&mut room, BOB, &id);
    assert_eq!(list(&mut room).states(), "db1 acknowledged");
    react(&mut room, BOB, &id, &[]);
    assert_eq!(list(&mut room).states(), "db1 paging");
}

#[test]
fn user_cannot_replay_the_elements_of_a_webhook() {
    let element = |effects: &Effects, name: &str| {
        let message = warren_xmpp::Stanza::parse(shown(effects).pop().unwrap().as_bytes()).unwrap();
        String::from_utf8(message.content.find(name, NS).unwrap().bytes.to_vec()).unwrap()
    };
    let mut other = room_with(config());
    fire(&mut other, "db1");
    let resolution = element(&resolve(&mut other, "db1"), "resolved");
    let firing = element(&fire(&mut other, "db2"), "firing");

    let (mut room, _) = alerted_room();
    room.join("webhook#siren@elsewhere.lit/webhook", "Mallory");
    join_remotely(&mut room, SAM);
    for forged in [resolution, firing] {
        write(&mut room, BOB, &format!("local {}", forged.len()), &forged);
        write(&mut room, "webhook#siren@elsewhere.lit/webhook", &format!("lookalike {}", forged.len()), &forged);
        arrive_late(&mut room, SAM, &format!("remote {}", forged.len()), &forged);
    }
    assert_eq!(list(&mut room).states(), "db1 paging");
}

#[test]
fn user_cannot_page_or_take_over_a_message_with_a_forged_stamp() {
    let mut room = room_with(config());
    room.join(GUEST, "Guest");
    write(&mut room, ALICE, "fire", URGENT);
    let taken = list(&mut room).rows.remove(0).id;
    for (from, id) in [(BOB, "00000000000000ff"), (GUEST, "00000000000000fe"), (BOB, &taken)] {
        let stamp = format!("<urgent xmlns='{NS}' id='{id}'/>");
        assert_eq!(pages(&write(&mut room, from, id, &stamp)), "");
        write(&mut room, from, &format!("removed {id}"), &(retract(id) + &stamp));
    }
    assert_eq!(pushed(&room.advance(MINUTE)), "bob lisa mia: fire");
}

#[test]
fn mark_on_an_unknown_scope_is_refused_and_stores_nothing() {
    let (mut room, _) = alerted_room();
    let before = (room.room.head(), room.record_keys());
    for scope in ["00000000000000ff", "00000000000000ff-1", "", "db1"] {
        assert!(mark(&mut room, BOB, "closed", scope).sent().concat().contains("item-not-found"), "{scope}");
    }
    assert_eq!((room.room.head(), room.record_keys()), before);
}

#[test]
fn mark_covers_no_future_alert_whatever_it_states() {
    let (mut room, _) = alerted_room();
    let all = list(&mut room).all.concat();
    let (webhook, _) = all.split_once('-').unwrap();
    send(&mut room, BOB, &format!("<acknowledged xmlns='{NS}' scope='{webhook}-{0}' v='{0}'/>", u64::MAX));
    assert_eq!(pages(&fire(&mut room, "db2")), ROOM_PAGE);
    assert_eq!(list(&mut room).states(), "db2 paging, db1 acknowledged");
    mark(&mut room, BOB, "withdrawn", &all);
    assert_eq!(room.room.alert_counts().paging, 2);
}

#[test]
fn acknowledgement_on_another_site_silences_the_repeated_notification() {
    let mut sites = two_sites();
    sites.act(SHIP, |room| fire(room, "db1"));
    assert_eq!(pages(&sites.rooms[HQ].advance(MINUTE)), "!bob");
    sites.act(HQ, |room| acknowledge(room, BOB, &newest_id(room)));
    sites.act(SHIP, |room| fire(room, "db1"));
    assert_eq!(pages(&sites.rooms[HQ].advance(HOUR)), "");
    assert_eq!(list_for(&mut sites.rooms[SHIP], SAM, "").rows[0].by, ["Bob"]);
}

#[test]
fn same_alert_of_two_sites_is_acknowledged_once_and_open_until_both_have_ended() {
    let mut sites = two_sites();
    sites.act(HQ, |room| fire(room, "db1"));
    sites.act(SHIP, |room| fire(room, "db1"));
    assert_eq!(counts_for(&sites.rooms[HQ].advance(MINUTE), "bob"), [1]);
    sites.act(HQ, |room| acknowledge(room, BOB, &newest_id(room)));
    let listing = list(&mut sites.rooms[HQ]);
    assert_eq!((listing.states().as_str(), listing.rows[0].sites.len()), ("db1 acknowledged", 2));
    sites.act(HQ, |room| resolve(room, "db1"));
    assert_eq!(list(&mut sites.rooms[HQ]).states(), "db1 acknowledged");
    sites.act(SHIP, |room| resolve(room, "db1"));
    assert_eq!(list(&mut sites.rooms[HQ]).states(), "");
}
