//! `@all`: who may use it, and whom it mentions.

use warren_model::{OutagePolicy, UrgentPolicy, UrgentSenders};

use super::*;
use crate::three_sites::{ALL, SHIP, site_config, three_sites, user};

#[test]
fn only_the_plain_word_notifies_everyone() {
    let mut room = room_with(config());
    for text in ["all", "@allen", "x@all", "https://example.org/@all", "&gt; @all\nok", "type `@all`", "```\n@all\n```"]
    {
        assert_eq!(pushed(&write(&mut room, ALICE, text, "")), "");
    }
    assert_eq!(pushed(&write(&mut room, ALICE, "tea, @ALL", "")), "bob lisa mia: tea, @ALL");
    assert_eq!(pushed(&write(&mut room, ALICE, "coffee, @all", &replace("tea, @ALL"))), "");
    assert_eq!(pushed(&room.advance(DAY)), "");
    room.join("olga@hq.lit/r", "All Hands");
    assert_eq!(pushed(&write(&mut room, ALICE, "@all hands", "")), "olga: @all hands");
}

#[test]
fn sender_needs_the_right_and_an_allowance_that_is_separate_from_urgency() {
    let policy = UrgentPolicy { senders: UrgentSenders::Moderators, prefix: false };
    let mut room = room_with(RoomConfig { urgent: Some(policy), ..config() });
    let refused = write(&mut room, BOB, "@all", &format!("<mention xmlns='{}' all='true'/>", ns::WARREN_FMUC));
    assert_eq!(pushed(&refused), "");
    let hint = refused.sent_to(BOB).concat();
    assert!(hint.contains("type='not-all'") && hint.contains("only moderators"), "{hint}");
    let effects: Effects = (0..6).map(|_| write(&mut room, ALICE, "@all", "")).collect();
    assert_eq!(requests(&effects).len(), 5);
    assert!(effects.sent_to(ALICE).concat().contains("5 times a minute"));
    assert!(requests(&write(&mut room, ALICE, "fire", URGENT))[0].notification.is_urgent);
    assert_eq!(pushed(&post(&mut room, "ci", "@all", false)), "");
    assert_eq!(pushed(&post(&mut room, "siren", "@all", false)), "alice bob lisa mia: @all");
}

#[test]
fn every_site_shows_and_counts_the_decision_of_the_first() {
    let mut sites = three_sites(None, site_config, NOW.wall);
    for _ in 0..6 {
        sites.act(SHIP, |room| write(room, &user(SHIP), "hi @all", ""));
    }
    for at in ALL {
        assert_eq!(sites.shown(at).matches("all='true' begin='3' end='7'").count(), 5, "site {at}");
        let request = format!("<unread xmlns='{}'/>", ns::WARREN_UNREAD);
        let counts = sites.rooms[at].send_iq(&format!("reader@s{at}.lit/r"), "get", &request).sent().concat();
        assert!(counts.contains("mentions='5'"), "{counts}");
    }
}

#[test]
fn replica_reports_that_it_is_unavailable() {
    let mut sites = three_sites(Some(OutagePolicy::Refuse), site_config, NOW.wall);
    sites.act(SHIP, |room| write(room, &user(SHIP), "@all", ""));
    assert!(sites.shown(SHIP).contains("is a replica") && !sites.shown(SHIP).contains("all='true'"));
}
