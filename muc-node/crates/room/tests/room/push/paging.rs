//! Whom an urgent message or an alert pages, and until when.

use warren_room::command::Report;

use super::fixture::*;
use super::*;

/// The pages after 0, 1, 5, 15 and 60 minutes. Each acknowledgement follows the attempt with its index.
fn course(text: &str, acknowledgements: &[(usize, &str)]) -> Vec<String> {
    let mut room = room_with(config());
    let mut course = vec![pages(&write(&mut room, ALICE, text, URGENT))];
    let id = newest_id(&room);
    for (index, wait) in [1, 4, 10, 45].into_iter().enumerate() {
        for (_, name) in acknowledgements.iter().filter(|(after, _)| *after == index) {
            let user = format!("{name}@hq.lit/r");
            room.join(&user, name);
            acknowledge(&mut room, &user, &id);
        }
        course.push(pages(&room.advance(wait * MINUTE)));
    }
    course
}

#[test]
fn named_people_are_paged_until_each_acknowledges_and_the_others_are_notified_once() {
    let expected = ["bob mia; @lisa olga", "@lisa olga", "@olga", "@olga", ""];
    assert_eq!(course("@lisa @olga", &[(1, "lisa"), (3, "olga")]), expected);
}

#[test]
fn room_is_paged_if_no_named_person_acknowledges_within_five_minutes() {
    let expected = ["bob mia; @lisa", "@lisa", "!bob mia; @lisa", "!bob mia; @lisa", "@lisa"];
    assert_eq!(course("@lisa", &[(3, "bob")]), expected);
    assert_eq!(course("@lisa", &[(0, "bob")]), ["bob mia; @lisa", "@lisa", "!mia; @lisa", "@lisa", "@lisa"]);
}

#[test]
fn any_other_urgent_message_pages_the_room_until_somebody_acknowledges() {
    for text in ["fire", "Lisa is overboard", "@nobody", "@alice", "`@lisa`"] {
        assert_eq!(course(text, &[(1, "bob")]), ["!bob lisa mia", "!bob lisa mia", "", "", ""], "{text}");
    }
    assert_eq!(course("@all @lisa", &[(0, "bob"), (1, "lisa")]), ["!bob mia; @lisa", "@lisa", "", "", ""]);
    assert_eq!(course("fire", &[(0, "alice"), (0, "guest-1")])[4], "!bob lisa mia");
}

#[test]
fn site_pages_its_room_only_if_it_misses_the_acknowledgement() {
    for (is_cut, expected) in [(false, ""), (true, "!bob")] {
        let mut sites = two_sites();
        sites.act(HQ, |room| room.join(ALICE, "Alice"));
        assert_eq!(pages(&sites.act(HQ, |room| write(room, ALICE, "@Sam", URGENT))), "bob");
        let id = newest_id(&sites.rooms[HQ]);
        if is_cut {
            sites.offline.insert(HQ);
        }
        sites.act(SHIP, |room| acknowledge(room, SAM, &id));
        let room = &mut sites.rooms[HQ];
        assert_eq!(pages(&room.advance(MINUTE)), "");
        assert_eq!(pages(&room.advance(4 * MINUTE)), expected);
    }
}

#[test]
fn any_acknowledgement_of_an_alert_ends_the_pages_of_a_named_person() {
    let mut room = room_with(config());
    assert_eq!(pages(&report(&mut room, addressed(critical("db1"), "@lisa"))), "alice bob mia; @lisa");
    let id = newest_id(&room);
    assert_eq!(pages(&room.advance(MINUTE)), "@lisa");
    assert_eq!(pages(&room.advance(4 * MINUTE)), "!alice bob mia; @lisa");
    acknowledge(&mut room, BOB, &id);
    assert_eq!(pages(&room.advance(DAY)), "");
}

/// The users whom the first notification about these alerts pages.
fn paged_by(alerts: impl IntoIterator<Item = Report>) -> Vec<&'static str> {
    let effects = notify(&mut room_with(config()), group("g", alerts));
    ["alice", "bob", "lisa", "mia"].into_iter().filter(|name| !counts_for(&effects, name).is_empty()).collect()
}

#[test]
fn name_narrows_only_the_page_of_its_own_alert() {
    let everybody = ["alice", "bob", "lisa", "mia"];
    let for_lisa = |alert| addressed(alert, "@lisa");
    assert_eq!(paged_by([critical("db1"), for_lisa(warning("slow"))]), everybody);
    assert_eq!(paged_by([critical("db1"), for_lisa(resolved(warning("slow"), NOW.wall))]), everybody);
    assert_eq!(paged_by([critical("db1"), for_lisa(critical("db2"))]), everybody);
    assert_eq!(paged_by([for_lisa(critical("db1")), addressed(warning("slow"), "@mia")]), ["lisa"]);
    assert_eq!(paged_by([for_lisa(critical("db1")), addressed(critical("db2"), "@mia")]), ["lisa", "mia"]);
}

#[test]
fn alert_pages_the_room_if_it_names_nobody_who_can_be_paged() {
    for names in ["@nobody", "ask ops@hq.lit", "Lisa", "@all @lisa"] {
        assert_eq!(paged_by([addressed(critical("db1"), names)]), ["alice", "bob", "lisa", "mia"], "{names}");
    }
}

#[test]
fn name_of_a_disabled_account_does_not_narrow_a_page() {
    for is_alert in [true, false] {
        let mut room = room_with(config());
        // The site's list of people omits a disabled account, but the room still has her nick.
        change_site(&mut room, |site| {
            let list = Arc::make_mut(&mut site.people).sites.get_mut("rooms.lit").unwrap();
            list.names = ["alice", "bob", "mia", "olga"].into_iter().map(|name| (name, "")).collect();
        });
        let effects = if is_alert {
            report(&mut room, addressed(critical("db1"), "@lisa"))
        } else {
            write(&mut room, ALICE, "@lisa", URGENT)
        };
        assert_eq!(counts_for(&effects, "bob"), [1], "{}", pages(&effects));
        let id = newest_id(&room);
        acknowledge(&mut room, BOB, &id);
        assert_eq!(room.room.alert_counts().paging, 0);
    }
}

#[test]
fn alert_pages_a_named_person_whom_only_her_own_site_knows() {
    let mut sites = two_sites();
    change_site(&mut sites.rooms[HQ], |site| {
        let header = Header { users: "ship.lit".into(), coverage: Coverage::All, ..Header::default() };
        let list = List { header, names: [("sam", "")].into_iter().collect() };
        Arc::make_mut(&mut site.people).sites.insert("rooms.ship.lit".into(), list);
    });
    sites.act(HQ, |room| room.declare(RoomConfig { anonymity: Anonymity::NonAnonymous, ..room.room.config().clone() }));
    sites.act(SHIP, |room| report(room, addressed(critical("db1"), "@olga")));
    assert_eq!(pages(&sites.rooms[HQ].advance(MINUTE)), "@olga");
}

#[test]
fn page_shows_the_critical_alert_among_many_warnings() {
    let warnings = (0..30).map(|n| warning(&format!("slow{n}")));
    let effects = notify(&mut room_with(config()), group("g", warnings.chain([critical("db1")])));
    assert_eq!(pushed(&effects), "alice bob lisa mia: db1: is down");
    assert!(requests(&effects)[0].notification.is_alert);
}

#[test]
fn block_of_a_colleague_does_not_prevent_a_page_in_a_shared_room() {
    let mut room = room_with(config());
    block(&mut room, "bob", "alice@hq.lit");
    block(&mut room, "mia", "ops@rooms.lit/Alice");
    assert_eq!(pages(&write(&mut room, ALICE, "fire", URGENT)), "!bob lisa mia");
    assert_eq!(pages(&room.advance(MINUTE)), "!bob lisa mia");
}

#[test]
fn webhook_mentions_only_with_an_at_sign() {
    let mut room = room_with(config());
    assert_eq!(pushed(&post(&mut room, "ci", "Bob pushed to main", false)), "");
    assert_eq!(pushed(&post(&mut room, "ci", "@Bob Alice pushed", false)), "bob: @Bob Alice pushed");
    assert_eq!(pushed(&write(&mut room, ALICE, "Bob pushed", "")), "bob: Bob pushed");
}
