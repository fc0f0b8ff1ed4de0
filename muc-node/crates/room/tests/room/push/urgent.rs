//! The repeats of pages, their delivery, and what ends those of a person's message.

use warren_model::notification::PageReport;
use warren_model::{History, OutagePolicy, RecordRow};

use super::fixture::*;
use super::*;
use crate::three_sites::{site_config, three_sites};

/// A room in which Alice has sent an urgent message, and the message's id. With a `history` of 0, each page reads the
/// store.
fn paged_room(history: u32) -> (RoomHarness, String) {
    let mut room = room_with(RoomConfig { history: History { max_messages: history, max_age: None }, ..config() });
    assert_eq!(pushed(&write(&mut room, ALICE, "fire", URGENT)), "bob lisa mia: fire");
    let id = newest_id(&room);
    (room, id)
}

/// The two origins of a page.
const ORIGINS: [fn(&mut RoomHarness) -> Effects; 2] =
    [|room| write(room, ALICE, "fire", URGENT), |room| fire(room, "db1")];

#[test]
fn repeats_keep_their_schedule_across_restarts() {
    for origin in ORIGINS {
        let mut room = room_with(config());
        let mut last_due = requests(&origin(&mut room))[0].due;
        let mut repeats = Vec::new();
        for minute in 1..=600 {
            for request in requests(&room.advance(MINUTE)) {
                assert!(request.due > last_due);
                last_due = request.due;
                repeats.push((minute, request.notification.attempt));
            }
            assert!(is_awake(&mut room));
            room.restart();
        }
        assert_eq!(repeats, [(1, 2), (5, 3), (15, 4), (60, 5), (180, 6), (360, 7), (540, 8)]);
    }
}

#[test]
fn undelivered_page_is_requested_after_a_restart_as_soon_as_the_accounts_are_known() {
    for origin in ORIGINS {
        let mut room = room_with(config());
        room.reports_pages = false;
        let first = origin(&mut room);
        change_site(&mut room, |site| site.blocklists = None);
        room.restart();
        assert_eq!(pushed(&room.advance(SECOND)), "");
        let mut site = room.room.site().clone();
        site.blocklists = Some(Arc::default());
        let again = room.handle(Input::Site(site.into())).followed_by(room.advance(Duration::ZERO));
        assert_eq!(pushed(&again), pushed(&first));
        assert!(requests(&again)[0].due <= requests(&first)[0].due);
    }
}

/// A room whose alert has paged five times. The last page is returned without a report, and the next is two hours away.
fn room_with_unreported_page() -> (RoomHarness, PageReport) {
    let mut room = room_with(config());
    fire(&mut room, "db1");
    room.advance(59 * MINUTE);
    room.reports_pages = false;
    let report = room.advance(MINUTE).page_reports(None).remove(0);
    room.reports_pages = true;
    (room, report)
}

#[test]
fn failed_page_is_repeated_only_for_those_who_lack_it() {
    let (mut room, report) = room_with_unreported_page();
    room.handle(Input::Paged(PageReport { users: vec![account("alice"), account("lisa")], ..report.clone() }));
    room.handle(Input::Paged(PageReport { users: vec![account("bob")], retry_after: Some(5 * SECOND), ..report }));
    assert_eq!(pages(&room.advance(4 * SECOND)), "");
    let retry = room.advance(SECOND);
    assert_eq!(pages(&retry), "!bob");
    assert!(requests(&retry)[0].due <= Some(report.due));
    assert_eq!(pages(&room.advance(80 * SECOND)), "");
    assert_eq!(pages(&room.advance(HOUR)), "!mia");
}

#[test]
fn new_page_omits_what_has_reached_one_device_and_the_retry_for_the_other_has_all() {
    let mut room = room_with(config());
    room.reports_pages = false;
    let mut fail_on_one_device = |cause: fn(&mut RoomHarness) -> Effects| {
        let effects = cause(&mut room);
        for reached in effects.pages_reached(false) {
            room.handle(Input::PageReached(reached));
        }
        for report in effects.page_reports(Some(5 * SECOND)) {
            room.handle(Input::Paged(report));
        }
        let to_bob = |request: &&PushRequest| request.recipients.iter().any(|(user, _)| *user == account("bob"));
        let page = &requests(&effects).into_iter().find(to_bob).unwrap().notification;
        (page.is_alert, page.count)
    };
    assert_eq!(fail_on_one_device(|room| write(room, ALICE, "fire", URGENT)), (false, 1));
    assert_eq!(fail_on_one_device(|room| room.advance(SECOND).followed_by(fire(room, "db1"))), (true, 1));
    assert_eq!(fail_on_one_device(|room| room.advance(5 * SECOND)), (false, 2));
}

#[test]
fn failed_page_is_not_repeated_after_the_end_of_its_alert() {
    for is_resolved in [true, false] {
        let (mut room, report) = room_with_unreported_page();
        room.handle(Input::Paged(PageReport { retry_after: Some(5 * SECOND), ..report }));
        let alert = id_of(&mut room, "db1");
        if is_resolved {
            resolve(&mut room, "db1");
        } else {
            mark(&mut room, BOB, "acknowledged", &alert);
        }
        assert_eq!(pages(&room.advance(DAY)), "");
    }
}

#[test]
fn report_of_an_earlier_page_does_not_settle_a_later_one() {
    let (mut room, earlier) = room_with_unreported_page();
    room.reports_pages = false;
    fire(&mut room, "db2");
    room.advance(20 * SECOND);
    room.handle(Input::Paged(earlier));
    room.restart();
    assert!(pushed(&room.advance(Duration::ZERO)).contains("db2"));
}

#[test]
fn jump_of_the_clock_neither_ends_nor_floods_the_pages() {
    for origin in ORIGINS {
        for (is_forwards, restarts) in [(true, true), (true, false), (false, true), (false, false)] {
            let mut room = room_with(config());
            let first = requests(&origin(&mut room))[0].due;
            room.now.wall = if is_forwards { room.now.wall.plus(2 * DAY) } else { room.now.wall.minus(2 * DAY) };
            if restarts {
                room.restart();
            }
            let effects = room.advance(3 * HOUR + MINUTE);
            let count = counts_for(&effects, "bob").len();
            assert!((1..=6).contains(&count), "{count} pages, forwards: {is_forwards}, restart: {restarts}");
            assert!(requests(&effects)[0].due > first);
            assert_eq!(pages(&fire(&mut room, "db2").followed_by(room.advance(30 * SECOND))), ROOM_PAGE);
        }
    }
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
}

#[test]
fn reaction_to_any_version_acknowledges_and_a_correction_does_not_undo_it() {
    for extra in [URGENT, ""] {
        let (mut room, _) = paged_room(0);
        write(&mut room, ALICE, "smoke", &(replace("fire") + extra));
        let correction = newest_id(&room);
        acknowledge(&mut room, BOB, &correction);
        write(&mut room, ALICE, "steam", &(replace("fire") + extra));
        assert_eq!(pushed(&room.advance(DAY)), "");
    }
}

#[test]
fn removal_and_disabling_push_end_the_repeats() {
    let endings: [fn(&mut RoomHarness, &str); 6] = [
        |room, id| drop(room.send_message(ALICE, &retract(id))),
        |room, _| drop(room.send_message(ALICE, &retract("fire"))),
        |room, _| {
            write(room, ALICE, "smoke", &replace("fire"));
            room.send_message(ALICE, &retract("smoke"));
        },
        moderate,
        |room, _| drop(room.erase_user("alice@hq.lit")),
        |room, _| change_site(room, |site| site.has_push = false),
    ];
    for (index, end) in endings.into_iter().enumerate() {
        for history in [0, 20] {
            let (mut room, id) = paged_room(history);
            end(&mut room, &id);
            assert_eq!(pushed(&room.advance(MINUTE)), "", "ending {index}, history {history}");
            assert!(!is_awake(&mut room), "ending {index}, history {history}");
            assert!(!records_contain(&room, "fire"), "ending {index}, history {history}");
        }
    }
}

#[test]
fn expired_message_pages_without_its_text() {
    for history in [0, 20] {
        let (mut room, _) = paged_room(history);
        let mut config = config();
        config.retention.max_age = Some(MINUTE / 2);
        room.declare(config);
        assert_eq!(pushed(&room.advance(MINUTE)), "bob lisa mia: ");
    }
}

#[test]
fn only_an_alert_holds_retention_back_for_longer_than_a_day() {
    for (origin, is_held) in ORIGINS.into_iter().zip([false, true]) {
        let holds = |room: &RoomHarness| room.record_keys().contains(&RecordRow::ALERTS_HELD.into());
        let mut room = room_with(config());
        origin(&mut room);
        assert!(holds(&room));
        room.advance(DAY + 2 * HOUR);
        assert_eq!(holds(&room), is_held);
    }
}

#[test]
fn trimmed_message_is_not_confused_with_the_next_one() {
    let (mut room, _) = paged_room(0);
    let position = room.room.head();
    write(&mut room, ALICE, "news", "");
    room.trim_log(position);
    assert_eq!(pushed(&room.advance(MINUTE)), "bob lisa mia: ");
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
fn unreadable_record_does_not_end_the_other_pages() {
    let (mut room, _) = paged_room(20);
    room.commit(vec![Row::Record(RecordRow { key: "alert 1".into(), body: vec![1] })]);
    room.restart();
    assert_eq!(pushed(&room.advance(MINUTE)), "bob lisa mia: fire");
}

#[test]
fn late_messages_all_page_and_share_their_reminders() {
    let mut room = room_with(config());
    join_remotely(&mut room, SAM);
    let effects: Effects = (0..100).map(|n| arrive_late(&mut room, SAM, &format!("fire {n}"), URGENT)).collect();
    assert_eq!(counts_for(&effects, "bob").iter().sum::<u64>(), 100);
    acknowledge(&mut room, BOB, "fire 99");
    let counts = counts_for(&room.advance(2 * MINUTE), "bob");
    assert!(counts.len() <= 2 && counts.iter().sum::<u64>() == 99, "{counts:?}");
}

#[test]
fn other_alerts_do_not_evict_an_urgent_message() {
    let (mut room, _) = paged_room(0);
    for n in 0..200 {
        fire(&mut room, &format!("flap{n}"));
        room.advance(SECOND);
    }
    let all = list(&mut room).all.concat();
    mark(&mut room, BOB, "closed", &all);
    assert_eq!(pushed(&room.advance(2 * MINUTE)), "bob lisa mia: fire");
}

#[test]
fn every_plain_post_of_an_urgent_webhook_pages() {
    let mut room = room_with(config());
    let effects: Effects = (0..31).map(|n| post(&mut room, "siren", &format!("down {n}"), true)).collect();
    assert_eq!(counts_for(&effects, "bob").iter().sum::<u64>(), 31);
}

#[test]
fn simultaneous_urgent_posts_to_a_replica_are_separate_alerts() {
    let mut sites = three_sites(Some(OutagePolicy::Refuse), site_config, NOW.wall);
    let webhook = config().clients.webhooks["siren"].clone();
    sites.rooms[0].command(&RoomCommand::AddWebhook("siren".into(), webhook)).unwrap();
    sites.act(0, |room| post(room, "siren", "fire", true).followed_by(post(room, "siren", "flood", true)));
    for room in &sites.rooms {
        assert_eq!(room.room.alert_counts().paging, 2);
    }
}

#[test]
fn site_that_is_cut_off_pages_for_its_own_message_after_a_restart() {
    let mut sites = two_sites();
    sites.act(HQ, |room| room.join(ALICE, "Alice"));
    sites.offline.insert(SHIP);
    sites.rooms[HQ].reports_pages = false;
    sites.act(HQ, |room| write(room, ALICE, "fire", URGENT));
    let room = &mut sites.rooms[HQ];
    room.restart();
    assert_eq!(pushed(&room.complete_reads().followed_by(room.advance(30 * SECOND))), "bob: fire");
}

#[test]
fn history_of_a_first_join_pages_only_if_it_is_recent() {
    for (age, expected) in [(2 * DAY, "bob: fire"), (31 * DAY, "")] {
        let mut sites = two_empty_sites();
        sites.act(SHIP, |room| room.join(SAM, "Sam").followed_by(write(room, SAM, "fire", URGENT)));
        for room in &mut sites.rooms {
            room.skip_to(NOW.mono + age);
            room.handle(Input::Tick);
        }
        let effects = sites.act(HQ, |room| room.join(BOB, "Bob"));
        assert_eq!(pushed(&effects.followed_by(sites.rooms[HQ].advance(SECOND))), expected);
        assert!(sites.rooms[HQ].log_contains("fire"));
    }
}
