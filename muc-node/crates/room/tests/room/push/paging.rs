//! Whom an urgent message pages, and until when.

use super::urgent::{acknowledge, has_record, two_sites};
use super::*;

/// The recipients of each request. `!` marks a page, and `@` one that names them.
pub(super) fn alerts(effects: &Effects) -> String {
    let describe = |PushRequest { notification, recipients, .. }: &PushRequest| {
        let names: Vec<_> = recipients.iter().map(|(user, _)| user.node().unwrap().as_str()).collect();
        let mark = if notification.names_recipient { "@" } else { ["", "!"][usize::from(notification.is_urgent)] };
        format!("{mark}{}", names.join(" "))
    };
    requests(effects).into_iter().map(describe).collect::<Vec<_>>().join("; ")
}

/// The alerts after 0, 1, 5, 15 and 60 minutes. Each acknowledgement follows the attempt with its index.
fn course(text: &str, acknowledgements: &[(usize, &str)]) -> Vec<String> {
    let mut room = room_with(config());
    let mut course = vec![alerts(&write(&mut room, ALICE, text, URGENT))];
    let id = room.logged_ids().pop().unwrap();
    for (index, wait) in [1, 4, 10, 45].into_iter().enumerate() {
        for (_, name) in acknowledgements.iter().filter(|(after, _)| *after == index) {
            let user = format!("{name}@hq.lit/r");
            room.join(&user, name);
            acknowledge(&mut room, &user, &id);
        }
        course.push(alerts(&room.advance(wait * MINUTE)));
    }
    room.advance(DAY);
    assert!(!has_record(&room));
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
        sites.act(1, |room| room.join(BOB, "Bob").followed_by(room.join(ALICE, "Alice")));
        sites.act(0, |room| room.join(SAM, "Sam"));
        assert_eq!(alerts(&sites.act(1, |room| write(room, ALICE, "@Sam", URGENT))), "bob");
        let id = sites.rooms[1].logged_ids().pop().unwrap();
        if is_cut {
            sites.offline.insert(1);
        }
        sites.act(0, |room| acknowledge(room, SAM, &id));
        let room = &mut sites.rooms[1];
        assert_eq!(alerts(&room.advance(MINUTE)), "");
        assert_eq!(alerts(&room.advance(4 * MINUTE)), expected);
    }
}
