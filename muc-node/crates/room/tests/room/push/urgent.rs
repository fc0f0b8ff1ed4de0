//! The repeats of urgent notifications, and what ends them.

use warren_model::{History, RecordRow, Uplink};

use super::*;
use crate::harness::{Sites, federated};

pub(super) fn has_record(room: &RoomHarness) -> bool {
    room.record_keys().iter().any(|key| key.starts_with("push "))
}

/// A room in which Alice has sent an urgent message, and the message's id. With a `history` of 0, each attempt reads
/// the store.
fn paged_room(history: u32) -> (RoomHarness, String) {
    let mut room = room_with(RoomConfig { history: History { max_messages: history, max_age: None }, ..config() });
    assert_eq!(pushed(&write(&mut room, ALICE, "fire", URGENT)), "bob lisa mia: fire");
    let id = room.logged_ids().pop().unwrap();
    (room, id)
}

/// The second site has push, and joins the first.
pub(super) fn two_sites() -> Sites {
    let mut sites = Sites::default();
    sites.add(PEER, federated(None), site("rooms.ship.lit", [peer("rooms.lit", &["hq.lit"])]));
    sites.add(ROOM, federated(Some(Uplink::to(PEER.parse().unwrap()))), push_site());
    sites
}

pub(super) fn acknowledge(room: &mut RoomHarness, from: &str, id: &str) -> Effects {
    room.send_message(
        from,
        &format!("<reactions xmlns='{}' id='{id}'><reaction>✅</reaction></reactions>", ns::REACTIONS),
    )
}

#[test]
fn five_repeats_keep_their_schedule_across_restarts() {
    let (mut room, _) = paged_room(0);
    assert!(room.record_keys().contains(&RecordRow::AWAKE.into()));
    let mut repeats = Vec::new();
    for minute in 1..400 {
        repeats.extend(requests(&room.advance(MINUTE)).iter().map(|request| (minute, request.notification.attempt)));
        room.restart();
    }
    assert_eq!(repeats, [(1, 2), (5, 3), (15, 4), (60, 5), (180, 6)]);
    assert!(!has_record(&room) && !room.record_keys().contains(&RecordRow::AWAKE.into()));
}

#[test]
fn restart_repeats_the_first_attempt_as_soon_as_the_accounts_are_known() {
    let (mut room, _) = paged_room(20);
    change_site(&mut room, |site| site.blocklists = None);
    room.restart();
    assert_eq!(pushed(&room.advance(Duration::from_secs(1))), "");
    change_site(&mut room, |site| site.blocklists = Some(Arc::default()));
    assert_eq!(pushed(&room.advance(Duration::ZERO)), "bob lisa mia: fire");
}

#[test]
fn repeat_has_the_current_text_and_recipients() {
    let (mut room, id) = paged_room(0);
    write(&mut room, BOB, "forged", &replace("fire"));
    write(&mut room, BOB, "removed", &retract(&id));
    room.restart();
    assert_eq!(pushed(&room.advance(MINUTE)), "bob lisa mia: fire");
    assert_eq!(pushed(&write(&mut room, ALICE, "smoke", &(replace("fire") + URGENT))), "");
    room.declare(RoomConfig { members_only: true, ..config() });
    room.restart();
    let effects = room.advance(4 * MINUTE);
    assert_eq!(pushed(&effects), "mia: smoke");
    assert_eq!(requests(&effects)[0].notification.id.as_deref(), Some(&*id));
    block(&mut room, "mia", "alice@hq.lit");
    assert_eq!(pushed(&room.advance(10 * MINUTE)), "");
    assert!(!has_record(&room));
}

#[test]
fn removal_expiry_and_disabling_push_end_the_repeats() {
    let endings: [fn(&mut RoomHarness, &str); 7] = [
        |room, id| drop(room.send_message(ALICE, &retract(id))),
        |room, _| drop(room.send_message(ALICE, &retract("fire"))),
        |room, id| {
            let retract = format!("<retract xmlns='{}'/>", ns::RETRACT);
            room.send_iq(ALICE, "set", &format!("<moderate xmlns='{}' id='{id}'>{retract}</moderate>", ns::MODERATE));
        },
        |room, _| drop(room.erase_user("alice@hq.lit")),
        |room, _| {
            let mut config = config();
            config.retention.max_age = Some(MINUTE / 2);
            room.declare(config);
        },
        |room, _| change_site(room, |site| site.has_push = false),
        |room, _| {
            room.skip_to(room.now.mono + 2 * DAY);
            room.restart();
        },
    ];
    for (index, end) in endings.into_iter().enumerate() {
        for history in [0, 20] {
            let (mut room, id) = paged_room(history);
            end(&mut room, &id);
            assert_eq!(pushed(&room.advance(MINUTE)), "", "ending {index}, history {history}");
            assert!(!has_record(&room), "ending {index}, history {history}");
        }
    }
}

#[test]
fn trimmed_message_is_not_confused_with_the_next_one() {
    let (mut room, _) = paged_room(0);
    let position = room.room.head();
    write(&mut room, ALICE, "news", "");
    room.trim_log(position);
    assert_eq!(pushed(&room.advance(MINUTE)), "");
}

#[test]
fn erasure_during_the_read_discards_its_result() {
    let (mut room, _) = paged_room(0);
    room.skip_to(room.now.mono + MINUTE);
    room.deliver(Input::Tick);
    let outdated = room.take_next_answer().unwrap();
    room.erase_user("alice@hq.lit");
    assert_eq!(pushed(&room.handle(outdated)), "");
}

#[test]
fn record_of_a_later_release_is_ignored() {
    let (mut room, _) = paged_room(20);
    room.commit(vec![Row::Record(RecordRow { key: "push 1".into(), body: vec![1] })]);
    room.restart();
    assert_eq!(pushed(&room.advance(MINUTE)), "bob lisa mia: fire");
}

#[test]
fn first_late_message_notifies_at_once_and_the_others_share_its_repeats() {
    let mut room = room_with(config());
    join_remotely(&mut room, SAM);
    let effects: Effects = (0..100).map(|n| arrive_late(&mut room, SAM, &format!("fire {n}"), URGENT)).collect();
    assert_eq!(pushed(&effects), "alice bob lisa mia: fire 0");
    acknowledge(&mut room, BOB, "fire 99");
    let effects = room.advance(MINUTE);
    assert_eq!(pushed(&effects), "alice lisa mia: fire 99; alice bob lisa mia: fire 98 (31)");
    assert!(!requests(&effects)[0].notification.is_urgent);
    let earlier = &requests(&effects)[1].earlier;
    assert_eq!((earlier.len(), &*earlier[0].text, earlier[0].count), (30, "fire 97", 30));
    assert_eq!(pushed(&post(&mut room, "siren", "flood", true)), "alice bob lisa mia: flood");
}

#[test]
fn other_messages_neither_use_up_nor_evict_the_repeats() {
    let mut room = room_with(config());
    join_remotely(&mut room, SAM);
    arrive_late(&mut room, SAM, "fire", URGENT);
    let key = format!("push {}", room.room.head().0);
    for minute in 0..10 {
        arrive_late(&mut room, SAM, &format!("smoke {minute}"), URGENT);
        for n in 0..5 {
            post(&mut room, "siren", &format!("flap {minute} {n}"), true);
        }
        room.advance(MINUTE);
    }
    assert!(room.record_keys().contains(&key.into()));
}

#[test]
fn shared_room_keeps_separate_records_for_overtaking_and_for_the_notification() {
    let mut sites = two_sites();
    sites.act(1, |room| room.join(BOB, "Bob").followed_by(room.join(ALICE, "Alice")));
    sites.offline.insert(0);
    sites.act(1, |room| write(room, ALICE, "fire", URGENT));
    let room = &mut sites.rooms[1];
    assert!(has_record(room) && room.record_keys().iter().any(|key| key.starts_with("urgent ")));
    room.restart();
    assert_eq!(pushed(&room.advance(Duration::ZERO)), "bob: fire");
}

#[test]
fn history_of_a_first_join_notifies_only_if_it_is_recent() {
    for (age, expected) in [(DAY / 2, "bob: fire"), (2 * DAY, "")] {
        let mut sites = two_sites();
        sites.act(0, |room| room.join(SAM, "Sam").followed_by(write(room, SAM, "fire", URGENT)));
        for room in &mut sites.rooms {
            room.skip_to(NOW.mono + age);
        }
        assert_eq!(pushed(&sites.act(1, |room| room.join(BOB, "Bob"))), expected);
        assert!(sites.rooms[1].log_contains("fire"));
    }
}
