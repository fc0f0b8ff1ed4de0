//! How a webhook's notifications open and end alerts.

use warren_room::command::{Notification, PostOutcome, Report};

use super::fixture::*;
use super::*;
use crate::harness::{Link, incoming};

#[test]
fn pages_stop_when_the_last_critical_alert_of_a_group_resolves() {
    let mut room = room_with(config());
    let first = notify(&mut room, group("g", [critical("db1"), critical("db2"), warning("slow")]));
    assert_eq!((pages(&first).as_str(), counts_for(&first, "bob")), (ROOM_PAGE, vec![2]));
    let second = group("g", [critical("db2"), warning("slow"), resolved(critical("db1"), NOW.wall)]);
    assert_eq!(pages(&notify(&mut room, second)), "");
    assert_eq!(pushed(&room.advance(MINUTE)), "alice bob lisa mia: db2: is down");
    assert_eq!(pages(&notify(&mut room, group("g", [warning("slow"), resolved(critical("db2"), NOW.wall)]))), "");
    assert_eq!(pages(&room.advance(DAY)), "");
    assert_eq!(list(&mut room).states(), "slow quiet");
}

#[test]
fn acknowledged_alert_never_pages_again_but_a_new_one_in_its_group_does() {
    let mut room = room_with(config());
    notify(&mut room, group("g", [critical("db1"), warning("slow")]));
    let id = newest_id(&room);
    acknowledge(&mut room, BOB, &id);
    assert_eq!(pages(&notify(&mut room, group("g", [critical("db1"), resolved(warning("slow"), NOW.wall)]))), "");
    assert_eq!(pages(&room.advance(DAY)), "");
    assert_eq!(pages(&notify(&mut room, group("g", [critical("db1")]))), "");
    let effects = notify(&mut room, group("g", [critical("db1"), critical("db3")]));
    assert_eq!(pushed(&effects), "alice bob lisa mia: db3: is down");
    notify(&mut room, group("g", [critical("db1"), resolved(critical("db3"), NOW.wall)]));
    assert_eq!(pages(&room.advance(DAY)), "");
}

#[test]
fn warning_pages_if_it_becomes_critical() {
    let mut room = room_with(config());
    assert_eq!(pages(&report(&mut room, warning("db1"))), "");
    assert_eq!(pages(&fire(&mut room, "db1")), ROOM_PAGE);
    assert_eq!(list(&mut room).states(), "db1 paging");
}

#[test]
fn resolution_applies_whatever_start_it_states() {
    for start in [NOW.wall.minus(HOUR), NOW.wall.plus(MINUTE)] {
        let mut room = room_with(config());
        fire(&mut room, "db1");
        room.advance(2 * MINUTE);
        let resolution = resolved(critical_since("db1", start), room.now.wall);
        notify(&mut room, Notification { is_complete: false, ..group("db1", [resolution]) });
        assert_eq!(pages(&room.advance(DAY)), "");
        assert!(!is_awake(&mut room));
    }
}

#[test]
fn alert_that_fires_again_unnoticed_is_one_alert_and_ends_with_one_resolution() {
    let mut room = room_with(config());
    fire(&mut room, "db1");
    room.advance(2 * MINUTE);
    let again = critical_since("db1", NOW.wall.plus(MINUTE));
    report(&mut room, again.clone());
    assert_eq!(list(&mut room).states(), "db1 paging");
    report(&mut room, resolved(again, NOW.wall.plus(2 * MINUTE)));
    assert_eq!(pages(&room.advance(DAY)), "");
}

#[test]
fn late_resolution_does_not_end_a_later_occurrence() {
    let mut room = room_with(config());
    fire(&mut room, "db1");
    resolve(&mut room, "db1");
    room.advance(2 * MINUTE);
    assert_eq!(pages(&report(&mut room, critical_since("db1", NOW.wall.plus(MINUTE)))), ROOM_PAGE);
    report(&mut room, resolved(critical("db1"), NOW.wall));
    assert_eq!(pages(&room.advance(MINUTE)), ROOM_PAGE);
}

#[test]
fn stale_firing_after_a_resolution_pages_only_if_it_stands_for_a_minute() {
    for (is_resolved_again, expected) in [(true, ""), (false, ROOM_PAGE)] {
        let mut room = room_with(config());
        fire(&mut room, "db1");
        resolve(&mut room, "db1");
        room.advance(5 * SECOND);
        assert_eq!(pages(&fire(&mut room, "db1").followed_by(room.advance(50 * SECOND))), "");
        if is_resolved_again {
            report(&mut room, resolved(critical("db1"), NOW.wall));
        }
        room.restart();
        assert_eq!(pages(&room.advance(MINUTE)), expected);
    }
}

#[test]
fn only_a_complete_notification_of_its_group_ends_an_unlisted_alert() {
    let mut room = room_with(config());
    notify(&mut room, group("g", [critical("db1"), critical("db2"), critical("moved")]));
    notify(&mut room, group("other", [critical("moved")]));
    notify(&mut room, Notification { is_complete: false, ..group("g", [critical("db1")]) });
    assert_eq!(room.room.alert_counts().paging, 3);
    room.restart();
    room.advance(10 * MINUTE);
    notify(&mut room, group("g", [critical("db1")]));
    let mut names: Vec<_> = list(&mut room).rows.into_iter().map(|row| row.name).collect();
    names.sort();
    assert_eq!(names, ["db1", "moved"]);
}

#[test]
fn repeated_notification_shows_nothing_and_is_logged_at_most_hourly() {
    let mut sites = two_sites();
    sites.act(SHIP, |room| fire(room, "db1"));
    let first_heard = list(&mut sites.rooms[HQ]).rows.remove(0).heard;
    let logged = sites.rooms[SHIP].logged_ids().len();
    for _ in 0..25 {
        for room in &mut sites.rooms {
            room.skip_to(room.now.mono + 5 * MINUTE);
        }
        assert_eq!(shown(&sites.act(SHIP, |room| fire(room, "db1"))), [""; 0]);
        sites.wait(1);
    }
    assert_eq!(sites.rooms[SHIP].logged_ids().len(), logged + 2);
    assert_eq!(sites.shown(HQ).matches("[ALERTS]").count(), 1);
    assert!(list(&mut sites.rooms[HQ]).rows[0].heard > first_heard);
}

#[test]
fn second_replica_of_the_sender_causes_no_second_message_or_page() {
    let mut room = room_with(config());
    let mut effects = fire(&mut room, "db1");
    room.restart();
    effects = effects.followed_by(fire(&mut room, "db1")).followed_by(room.advance(30 * SECOND));
    assert_eq!((shown(&effects).len(), pages(&effects).as_str()), (1, ROOM_PAGE));
    let effects = resolve(&mut room, "db1").followed_by(resolve(&mut room, "db1")).followed_by(room.advance(MINUTE));
    assert_eq!((shown(&effects).len(), pages(&effects).as_str()), (1, ""));
}

#[test]
fn report_without_a_start_pages_again_only_if_its_summary_changes() {
    let cut = |summary: &str| Report { start: None, occurrence: None, summary: summary.into(), ..critical("cut") };
    let mut room = room_with(config());
    assert_eq!(pages(&report(&mut room, cut("3 more"))), ROOM_PAGE);
    let id = newest_id(&room);
    acknowledge(&mut room, BOB, &id);
    room.advance(MINUTE);
    assert_eq!(pages(&report(&mut room, cut("3 more"))), "");
    assert_eq!(pages(&report(&mut room, cut("4 more"))), ROOM_PAGE);
    assert_eq!(list(&mut room).states(), "cut paging");
}

#[test]
fn only_its_webhook_on_its_site_resolves_or_suppresses_an_alert() {
    let mut sites = two_sites();
    let room = &mut sites.rooms[HQ];
    try_notify(room, "ci", group("db1", [critical("db1")]));
    acknowledge(room, BOB, &newest_id(room));
    assert_eq!(pages(&fire(room, "db1")), "!bob");
    try_notify(room, "ci", group("db1", [resolved(critical("db1"), NOW.wall)]));
    sites.act(SHIP, |room| resolve(room, "db1"));
    let room = &mut sites.rooms[HQ];
    assert_eq!(pages(&room.advance(2 * MINUTE)), "!bob");
    resolve(room, "db1");
    assert_eq!(pages(&room.advance(4 * MINUTE)), "");
}

#[test]
fn acknowledgement_and_resolution_apply_across_restarts() {
    let mut room = room_with(config());
    notify(&mut room, group("g", [critical("db1")]));
    room.restart();
    let id = newest_id(&room);
    acknowledge(&mut room, BOB, &id);
    room.advance(DAY);
    notify(&mut room, group("g", [critical("db1"), critical("db2")]));
    room.restart();
    notify(&mut room, group("g", [critical("db1"), resolved(critical("db2"), NOW.wall.plus(DAY))]));
    room.restart();
    assert_eq!(pages(&room.advance(MINUTE)), "");
    assert_eq!(list(&mut room).states(), "db1 acknowledged");
}

#[test]
fn alert_pages_after_retention_has_deleted_its_message() {
    let mut config = config();
    config.retention.max_age = Some(MINUTE / 2);
    let mut room = room_with(config);
    fire(&mut room, "db1");
    room.advance(2 * MINUTE);
    room.trim_log(room.room.head());
    room.restart();
    assert_eq!(pushed(&room.advance(3 * MINUTE)), "alice bob lisa mia: db1: is down");
    resolve(&mut room, "db1");
    assert_eq!(pages(&room.advance(DAY)), "");
}

#[test]
fn alert_is_forgotten_thirty_days_after_its_last_report() {
    let mut room = room_with(config());
    let records = room.record_keys();
    fire(&mut room, "silenced");
    fire(&mut room, "ended");
    resolve(&mut room, "ended");
    report(&mut room, warning("lasting"));
    let id = newest_id(&room);
    acknowledge(&mut room, BOB, &id);
    room.advance(29 * DAY);
    report(&mut room, warning("lasting"));
    assert_eq!(list(&mut room).states(), "silenced paging, lasting acknowledged");
    assert!(!room.log_contains("alerts-lost"));
    room.advance(2 * DAY);
    assert_eq!(list(&mut room).states(), "lasting acknowledged");
    assert!(room.log_contains("alerts-lost") && room.log_contains("nobody has reported them for 30 days"));
    assert_eq!(pages(&room.advance(30 * DAY)), "");
    let alert_records = |keys: Vec<Box<str>>| keys.into_iter().filter(|key| key.starts_with("alert")).count();
    assert!(alert_records(room.record_keys()) <= alert_records(records) + 1, "{:?}", room.record_keys());
    assert!(!is_awake(&mut room));
}

#[test]
fn unreadable_record_is_reported_and_costs_no_other_alert() {
    let mut room = room_with(config());
    fire(&mut room, "damaged");
    let key = room.record_keys().into_iter().find(|key| key.starts_with("alert ")).unwrap();
    fire(&mut room, "whole");
    room.commit(vec![Row::Record(warren_model::RecordRow { key, body: vec![0xff] })]);
    room.restart();
    assert_eq!(list(&mut room).states(), "whole paging");
    assert!(room.log_contains("stored alerts are damaged"));
}

#[test]
fn site_without_push_keeps_the_list_and_pages_when_it_gets_push() {
    let mut room = room_with(config());
    change_site(&mut room, |site| site.has_push = false);
    assert_eq!(pages(&fire(&mut room, "db1").followed_by(room.advance(HOUR))), "");
    assert_eq!(list(&mut room).states(), "db1 paging");
    change_site(&mut room, |site| site.has_push = true);
    assert!(!counts_for(&room.advance(3 * HOUR), "bob").is_empty());
}

#[test]
fn moderation_of_its_message_ends_an_alert_and_deletes_its_text() {
    let mut room = room_with(config());
    report(&mut room, Report { summary: "the password is hunter2".into(), ..critical("db1") });
    let id = newest_id(&room);
    moderate(&mut room, &id);
    assert_eq!(pages(&room.advance(DAY)), "");
    assert!(!list(&mut room).xml.contains("hunter2") && !records_contain(&room, "hunter2"));
}

fn secrets() -> impl Iterator<Item = Report> {
    (0..40).map(|n| Report { summary: "the password is hunter2".into(), ..critical(&format!("db{n}")) })
}

#[test]
fn moderation_deletes_a_group_from_every_entry_and_keeps_the_other_alerts_and_ends() {
    for restarts in [false, true] {
        let mut room = room_with(config());
        notify(&mut room, group("g", [critical("ended")]));
        notify(&mut room, group("g", secrets().chain([critical("ended")])));
        let id = newest_id(&room);
        for n in 0..300 {
            write(&mut room, ALICE, &format!("chat {n}"), "");
        }
        room.advance(2 * HOUR);
        // This restates the group, in the entries that also report a new alert and an end.
        notify(&mut room, group("g", secrets().chain([critical("neighbour")])));
        room.advance(2 * HOUR);
        for n in 0..11 {
            report(&mut room, warning(&format!("slow{n}")));
        }
        // This restatement waits behind the warnings.
        notify(&mut room, group("g", secrets().chain([critical("neighbour")])));

        let request =
            format!("<moderate xmlns='{}' id='{id}'><retract xmlns='{}'/></moderate>", ns::MODERATE, ns::RETRACT);
        room.deliver(incoming(&format!("<iq type='set' id='1' from='{ALICE}' to='{ROOM}'>{request}</iq>")));
        while !room.record_keys().contains(&"alert-scrub".into()) {
            room.complete_next_read().unwrap();
        }
        room.complete_next_read().unwrap();
        assert!(room.log_contains("hunter2"), "the scan must have several pages");
        if restarts {
            room.restart();
        }
        room.complete_reads();
        room.advance(MINUTE);
        assert!(!room.log_contains("hunter2") && !records_contain(&room, "hunter2"));
        assert!(!room.record_keys().contains(&"alert-scrub".into()));
        assert!(room.log_contains("name='neighbour'") && room.log_contains("<resolved"));
        assert!(list(&mut room).states().starts_with("neighbour paging, slow"));
    }
}

#[test]
fn moderation_deletes_a_group_on_the_other_site_too() {
    let mut sites = two_sites();
    sites.act(HQ, |room| {
        let affiliations = config().affiliations;
        room.declare(RoomConfig { affiliations, ..room.room.config().clone() }).followed_by(room.join(ALICE, "Alice"))
    });
    sites.act(SHIP, |room| notify(room, group("g", secrets())));
    let id = newest_id(&sites.rooms[HQ]);
    sites.act(SHIP, |room| fire(room, "neighbour"));
    sites.act(HQ, |room| {
        let request =
            format!("<moderate xmlns='{}' id='{id}'><retract xmlns='{}'/></moderate>", ns::MODERATE, ns::RETRACT);
        room.send_iq(ALICE, "set", &request)
    });
    // A site hides what another site's moderator has removed, and deletes it within a week.
    for room in &mut sites.rooms {
        room.skip_to(room.now.mono + 8 * DAY);
        room.handle(Input::Tick);
        assert!(!room.log_contains("hunter2") && !records_contain(room, "hunter2"));
        assert_eq!(room.room.alert_counts().paging, 1);
    }
}

#[test]
fn moderation_of_a_resolution_deletes_its_text_and_keeps_its_end_for_absent_sites() {
    let mut room = room_with(config());
    fire(&mut room, "db1");
    resolve(&mut room, "db1");
    let id = newest_id(&room);
    let ends = |room: &RoomHarness| {
        let payloads = room.log().into_iter().map(|row| String::from_utf8_lossy(&row.payload).into_owned());
        payloads.filter(|text| text.contains("<resolved")).map(|text| text.contains("<body")).collect::<Vec<_>>()
    };
    assert_eq!(ends(&room), [true]);
    moderate(&mut room, &id);
    assert_eq!(ends(&room), [false]);
}

#[test]
fn bot_ends_the_pages_of_its_own_message_and_of_no_other() {
    let mut room = room_with(config());
    let firing = format!("{URGENT}<firing xmlns='{NS}'/>");
    let resolution = format!("<resolved xmlns='{NS}' id='down'/>");
    assert_eq!(pages(&write(&mut room, ALICE, "down", &firing)), "!bob lisa mia");
    write(&mut room, BOB, "fixed", &resolution);
    room.restart();
    assert_eq!(pages(&room.advance(MINUTE)), "!bob lisa mia");
    write(&mut room, ALICE, "fixed", &resolution);
    assert_eq!(pages(&room.advance(DAY)), "");

    assert_eq!(pages(&write(&mut room, ALICE, "@lisa", &firing)), "bob mia; @lisa");
    let id = newest_id(&room);
    acknowledge(&mut room, BOB, &id);
    assert_eq!(pages(&room.advance(DAY)), "");
}

#[test]
fn resolution_overtakes_a_backlog() {
    let mut sites = two_sites();
    sites.links[SHIP] = Link::Congested;
    for n in 0..20 {
        sites.act(SHIP, |room| write(room, SAM, &format!("backlog {n}"), ""));
    }
    sites.act(SHIP, |room| fire(room, "db1"));
    sites.wait(2);
    assert_eq!(list(&mut sites.rooms[HQ]).states(), "db1 paging");
    sites.act(SHIP, |room| resolve(room, "db1"));
    sites.wait(2);
    assert_eq!(list(&mut sites.rooms[HQ]).states(), "");
    assert!(!sites.rooms[HQ].log_contains("backlog"));
}

#[test]
fn every_critical_alert_of_a_storm_is_paged_in_few_messages_and_pages() {
    let mut room = room_with(config());
    let mut effects = Effects::default();
    for n in 0..1000 {
        effects = effects.followed_by(fire(&mut room, &format!("db{n}"))).followed_by(room.advance(MINUTE / 1000));
    }
    effects = effects.followed_by(room.advance(30 * SECOND));
    assert_eq!(room.room.alert_counts().paging, 1000);
    let counts = counts_for(&effects, "bob");
    assert!(counts.len() <= 20 && counts.iter().sum::<u64>() >= 1000, "{counts:?}");
    assert!(shown(&effects).len() <= 20, "{}", shown(&effects).len());
}

#[test]
fn storm_of_warnings_delays_neither_a_critical_alert_nor_its_resolution() {
    let mut sites = two_sites();
    for n in 0..300 {
        sites.act(SHIP, |room| report(room, warning(&format!("slow{n}"))));
    }
    sites.act(SHIP, |room| fire(room, "db1"));
    assert_eq!(sites.rooms[HQ].room.alert_counts().paging, 1);
    sites.act(SHIP, |room| resolve(room, "db1"));
    assert_eq!(sites.rooms[HQ].room.alert_counts().paging, 0);
    sites.wait(20);
    assert_eq!(sites.rooms[HQ].room.alert_counts().quiet, 300);
}

#[test]
fn storm_reaches_the_other_site_across_a_restart() {
    let mut sites = two_sites();
    for n in 0..40 {
        sites.act(SHIP, |room| fire(room, &format!("db{n}")));
        sites.act(SHIP, |room| report(room, warning(&format!("slow{n}"))));
    }
    for ended in ["db0", "db39"] {
        sites.act(SHIP, |room| resolve(room, ended));
    }
    sites.rooms[SHIP].restart();
    sites.act(SHIP, RoomHarness::complete_reads);
    sites.wait(60);
    for room in &sites.rooms {
        let counts = room.room.alert_counts();
        assert_eq!([counts.paging, counts.quiet], [38, 40]);
    }
}

#[test]
fn reaction_to_a_combined_message_covers_all_of_its_groups() {
    let mut room = room_with(config());
    for n in 0..30 {
        fire(&mut room, &format!("db{n}"));
    }
    assert_eq!(shown(&room.advance(10 * SECOND)).len(), 1);
    let id = newest_id(&room);
    acknowledge(&mut room, BOB, &id);
    let counts = room.room.alert_counts();
    assert_eq!([counts.paging, counts.acknowledged], [5, 25]);
}

#[test]
fn large_group_is_one_message_in_small_entries() {
    let mut room = room_with(config());
    let effects = notify(&mut room, group("g", (0..500).map(|n| critical(&format!("db{n}")))));
    assert_eq!((shown(&effects).len(), counts_for(&effects, "bob")), (1, vec![500]));
    assert!(effects.log_rows().iter().all(|row| row.payload.len() < 10_000));
    let id = newest_id(&room);
    acknowledge(&mut room, BOB, &id);
    assert_eq!(room.room.alert_counts().acknowledged, 500);
}

#[test]
fn full_webhook_refuses_visibly_and_displaces_no_other_alert() {
    let warnings = |part: usize| group(&part.to_string(), (0..10_000).map(|n| warning(&format!("{part}-{n}"))));
    let mut room = room_with(config());
    notify(&mut room, warnings(0));
    notify(&mut room, warnings(1));
    let (outcome, effects) = try_notify(&mut room, "siren", group("g", [warning("excess"), critical("db1")]));
    assert_eq!((outcome, pages(&effects).as_str()), (PostOutcome::AlertsFull, ROOM_PAGE));
    assert_eq!(try_notify(&mut room, "ci", group("g", [warning("other")])).0, PostOutcome::Stored);
    assert_eq!(room.room.alert_counts().quiet, 20_001);
    notify(&mut room, Notification { is_complete: false, ..group("0", [resolved(warning("0-0"), NOW.wall)]) });
    notify(&mut room, group("g", [warning("excess"), critical("db1")]));
    assert_eq!(room.room.alert_counts().quiet, 20_001);
}
