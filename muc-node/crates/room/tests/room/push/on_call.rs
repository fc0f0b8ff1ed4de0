//! The person on call, the people who can be paged, and what the room says about a page.

use warren_model::notification::PagedAlert;

use super::fixture::*;
use super::*;

fn hand_over(room: &mut RoomHarness, name: Option<&str>) -> Effects {
    room.command(&RoomCommand::HandOver(name.map(Into::into))).unwrap().1
}

/// Gives exactly these people a device.
fn subscribe(room: &mut RoomHarness, names: &[&str]) -> Effects {
    let mut groups = Groups::default();
    for name in names {
        groups.insert(Group::Pageable, account(name));
    }
    room.handle(Input::Site(Site { groups: Some(groups.into()), ..room.room.site().clone() }.into()))
}

/// Reports that ntfy has taken the pages.
fn ring(room: &mut RoomHarness, effects: &Effects) -> Effects {
    effects.pages_reached(true).into_iter().map(|reached| room.handle(Input::PageReached(reached))).collect()
}

fn page_of(effects: &Effects) -> PagedAlert {
    requests(effects).into_iter().rfind(|it| it.due.is_some()).unwrap().notification.alert.clone().unwrap()
}

/// The sequence id, the highest attempt and the number of recipients of each request that clears pages.
fn cleared(effects: &Effects) -> Vec<(String, u8, usize)> {
    let describe = |PushRequest { notification, recipients, .. }: &PushRequest| {
        (notification.alert.clone().unwrap().sequence, notification.attempt, recipients.len())
    };
    requests(effects).into_iter().filter(|it| it.notification.is_clearing()).map(describe).collect()
}

fn room_with_on_call(name: &str) -> RoomHarness {
    let mut room = room_with(config());
    hand_over(&mut room, Some(name));
    room
}

#[test]
fn alert_pages_the_person_on_call_and_the_room_after_five_minutes() {
    let mut room = room_with_on_call("lisa");
    assert_eq!(pages(&fire(&mut room, "db1")), "@lisa");
    assert_eq!(pages(&room.advance(299 * SECOND)), "@lisa");
    assert_eq!(pages(&room.advance(2 * SECOND)), "!alice bob mia; @lisa");

    let mut room = room_with_on_call("olga");
    assert_eq!(pages(&post(&mut room, "siren", "down", true)), "@olga", "she may read the room");
    assert_eq!(room.room.pageable(), Some(5));
}

#[test]
fn names_and_urgent_messages_of_people_bypass_the_person_on_call() {
    let fire_for = |names| pages(&report(&mut room_with_on_call("lisa"), addressed(critical("db1"), names)));
    assert_eq!(fire_for("@Bob"), "alice lisa mia; @bob");
    assert_eq!(fire_for("@all"), ROOM_PAGE);
    assert_eq!(pages(&write(&mut room_with_on_call("lisa"), ALICE, "fire", URGENT)), "!bob lisa mia");
}

#[test]
fn room_is_paged_at_once_if_the_first_person_has_no_device_or_loses_it() {
    let mut room = room_with_on_call("lisa");
    assert!(list(&mut room).xml.contains("<on-call nick='Lisa'/>"));
    assert_eq!(pages(&fire(&mut room, "db1")), "@lisa");
    room.advance(10 * SECOND);
    assert_eq!(pages(&subscribe(&mut room, &["bob"])), "!bob");
    assert!(list(&mut room).xml.contains("<on-call nick='Lisa' pageable='false'/>"));
    assert_eq!(pages(&fire(&mut room, "db2")), ROOM_PAGE);
    assert_eq!(pages(&report(&mut room, addressed(critical("db3"), "@Alice"))), "!bob lisa mia; @alice");
}

#[test]
fn hand_over_pages_the_new_person_for_what_is_still_paging() {
    let mut room = room_with_on_call("lisa");
    fire(&mut room, "db1");
    let id = newest_id(&room);
    acknowledge(&mut room, BOB, &id);
    fire(&mut room, "db2");
    let first = page_of(&fire(&mut room, "db3"));
    room.advance(10 * SECOND);
    let effects = hand_over(&mut room, Some("bob"));
    assert_eq!((pages(&effects).as_str(), counts_for(&effects, "bob")), ("@bob", vec![2]));
    assert!(list(&mut room).xml.contains("<on-call nick='Bob' own='true'/>"));
    assert_eq!(pages(&hand_over(&mut room, Some("bob"))), "");
    room.advance(SECOND);
    assert_ne!(page_of(&hand_over(&mut room, Some("lisa"))).sequence, first.sequence, "her phone rings again");
    assert_eq!(pages(&hand_over(&mut room, None)), ROOM_PAGE);
}

#[test]
fn page_of_a_hand_over_survives_a_crash() {
    let mut room = room_with_on_call("lisa");
    fire(&mut room, "db1");
    room.advance(2 * MINUTE);
    room.reports_pages = false;
    assert_eq!(pages(&hand_over(&mut room, Some("bob"))), "@bob");
    room.restart();
    room.reports_pages = true;
    assert_eq!(pages(&room.advance(MINUTE)), "@bob");
}

#[test]
fn alert_that_reaches_nobody_shows_and_pages_the_first_subscriber() {
    for subscribes_during_restart in [false, true] {
        let mut room = room_with(config());
        subscribe(&mut room, &["olga"]);
        assert_eq!(room.room.paging_status().pageable, Some(0));
        assert!(list(&mut room).xml.contains("pageable='0'"));
        report(&mut room, warning("slow"));
        assert!(!room.log_contains("nobody-to-page"));
        let effects = fire(&mut room, "db1").followed_by(fire(&mut room, "db2")).followed_by(room.advance(10 * SECOND));
        assert_eq!(shown(&effects).iter().filter(|xml| xml.contains("nobody-to-page")).count(), 1);
        let effects = if subscribes_during_restart {
            room.reports_pages = false;
            subscribe(&mut room, &["mia"]);
            room.restart();
            room.advance(SECOND)
        } else {
            subscribe(&mut room, &["mia"])
        };
        assert_eq!(counts_for(&effects, "mia"), [2]);
        assert_eq!(room.room.pageable(), Some(1));
    }
}

#[test]
fn subscriber_whose_page_overtakes_the_news_of_the_device_is_not_paged_again() {
    for is_reported in [true, false] {
        let mut room = room_with(config());
        subscribe(&mut room, &[]);
        room.reports_pages = is_reported;
        let effects = fire(&mut room, "db1");
        if is_reported {
            ring(&mut room, &effects);
        }
        assert_eq!(pages(&subscribe(&mut room, &["mia"]).followed_by(room.advance(10 * SECOND))), "");
    }
}

#[test]
fn nobody_to_page_is_no_verdict_on_people_whose_devices_the_site_cannot_know() {
    let mut config = config();
    config.affiliations.insert("eve@elsewhere.lit".parse().unwrap(), Affiliation::Member);
    let mut room = room_with(config);
    subscribe(&mut room, &[]);
    fire(&mut room, "db1");
    assert_eq!((room.room.pageable(), room.log_contains("nobody-to-page")), (None, false));

    let mut sites = two_sites();
    sites.act(HQ, |room| subscribe(room, &[]));
    assert_eq!(sites.rooms[HQ].room.pageable(), None);
}

#[test]
fn alert_lists_whom_its_pages_have_reached_until_an_erasure() {
    let mut room = room_with_on_call("lisa");
    let effects = fire(&mut room, "db1");
    assert!(!list(&mut room).xml.contains("paged"), "no push service has the page yet");
    assert_eq!(shown(&ring(&mut room, &effects)), [""; 0]);
    assert!(room.log_contains("<to nick='Lisa'/>"));
    room.restart();
    let xml = list(&mut room).xml;
    assert!(xml.contains("paged='1'") && xml.contains("<paged nick='Lisa'/>"), "{xml}");
    let stored = room.store.load_room(room.room.jid(), warren_room::HISTORY_WINDOW).unwrap();
    let offline = warren_room::erasure::erased_alert_rows(&stored, &account("lisa"), false);
    let [Row::Record(record)] = &offline[..] else { panic!("{offline:?}") };
    assert!(record.key.starts_with("paged") && !String::from_utf8_lossy(&record.body).contains("Lisa"));
    room.erase_user("lisa@hq.lit");
    assert!(!records_contain(&room, "Lisa") && !room.log_contains("<to nick='Lisa'/>"));
}

#[test]
fn entry_of_an_anonymous_room_has_only_nicks_and_a_user_cannot_forge_one() {
    let mut room = room_with(RoomConfig { anonymity: Anonymity::SemiAnonymous, ..config() });
    let effects = fire(&mut room, "db1");
    let id = id_of(&mut room, "db1");
    let forged = format!("<for scope='{id}' attempt='1'/><to nick='Eve'/>");
    send(
        &mut room,
        BOB,
        &format!("<paged xmlns='{NS}' alerts='1' attempt='1' people='9' sequence='1'>{forged}</paged>"),
    );
    let entry = ring(&mut room, &effects).log_rows().pop().unwrap();
    let xml = list(&mut room).xml;
    let text = format!("{}{}", String::from_utf8_lossy(&entry.payload), xml.split_once("<alerts").unwrap().1);
    assert!(text.contains("people='4'") && text.contains("paged='4'") && text.contains("'Bob'"), "{text}");
    assert!(["mia", "bob", "hq.lit'", "Eve"].iter().all(|secret| !text.contains(secret)), "{text}");
}

#[test]
fn entry_does_not_cross_a_link_to_a_site_that_is_not_an_equal_one() {
    let mut sites = two_sites();
    let effects = sites.act(HQ, |room| fire(room, "db1"));
    sites.act(HQ, |room| ring(room, &effects));
    sites.wait(60);
    assert!(sites.rooms[HQ].log_contains("<paged") && !sites.received[SHIP].concat().contains("<paged"));
}

#[test]
fn pages_are_cleared_at_the_end_of_their_last_alert_also_after_a_restart() {
    let mut room = room_with_on_call("lisa");
    let effects = fire(&mut room, "db1").followed_by(room.advance(MINUTE + SECOND));
    ring(&mut room, &effects);
    let id = id_of(&mut room, "db1");
    assert_eq!(cleared(&mark(&mut room, BOB, "acknowledged", &id)), []);
    room.restart();
    assert_eq!(cleared(&resolve(&mut room, "db1")), [(page_of(&effects).sequence, 2, 1)]);

    let effects = notify(&mut room, group("both", [critical("a"), critical("b")]));
    ring(&mut room, &effects);
    assert_eq!(cleared(&notify(&mut room, group("both", [critical("b")]))), []);
    let id = id_of(&mut room, "b");
    assert_eq!(cleared(&mark(&mut room, BOB, "closed", &id)), [(page_of(&effects).sequence, 1, 1)]);
    assert_eq!(cleared(&room.advance(HOUR)), []);
}

#[test]
fn page_that_arrives_after_its_end_is_cleared_too() {
    let mut room = room_with(config());
    let effects = fire(&mut room, "db1");
    resolve(&mut room, "db1");
    assert_eq!(cleared(&ring(&mut room, &effects)), [(page_of(&effects).sequence, 1, 4)]);
}

#[test]
fn button_of_a_combined_page_acknowledges_its_alerts_and_no_others() {
    for count in [3, 500] {
        let mut room = room_with_on_call("lisa");
        report(&mut room, addressed(critical("for-bob"), "@Bob"));
        report(&mut room, warning("slow"));
        let storm: Vec<_> = (0..count).map(|n| critical(&format!("db{n}"))).collect();
        let effects = notify(&mut room, group("storm", storm.clone()));
        assert_eq!(counts_for(&effects, "lisa"), [count]);
        notify(&mut room, group("storm", storm.into_iter().chain([critical("later")])));
        let scope = page_of(&effects).scope;
        room.command(&RoomCommand::Acknowledge { user: account("lisa"), scope }).unwrap();
        let counts = room.room.alert_counts();
        assert_eq!((counts.paging, counts.acknowledged as u64, counts.quiet), (2, count, 1));
    }
}
