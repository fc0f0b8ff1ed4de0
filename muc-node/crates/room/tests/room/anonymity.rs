//! A message keeps the anonymity under which it was written.

use std::time::Duration;

use warren_model::{Affiliation, Anonymity, RoomConfig, Row};
use warren_room::Site;
use warren_xmpp::ns;

use crate::harness::{Effects, NOW, RoomHarness, site};
use crate::three_sites::{HUB, SHIP, site_config, three_sites, user};

const ROOM: &str = "ops@rooms.lit";
const OWNER: &str = "owner@home.lit/a";
const EARLY: &str = "early@home.lit/a";
const LATE: &str = "late@home.lit/a";
const READER: &str = "reader@home.lit/a";

fn set_anonymity(room: &mut RoomHarness, anonymity: Anonymity) -> Effects {
    room.declare(RoomConfig { anonymity, ..room.room.config().clone() })
}

fn visit(room: &mut RoomHarness, author: &str, nick: &str, text: &str) {
    room.join(author, nick);
    room.send_message(author, &format!("<body>{text}</body>"));
    room.leave(author, nick);
}

/// `EARLY` has written and was mentioned while the room was anonymous. `LATE` has written before and after that.
fn room_that_was_anonymous() -> RoomHarness {
    let entries = [("owner", Affiliation::Owner), ("early", Affiliation::Member), ("late", Affiliation::Member)];
    let affiliations = entries.map(|(name, value)| (format!("{name}@home.lit").parse().unwrap(), value)).into();
    let config = RoomConfig { affiliations, anonymity: Anonymity::NonAnonymous, ..RoomConfig::default() };
    let home_domains = ["home.lit".into()].into();
    let site = Site { home_domains, direct_domain: Some("home.lit".into()), ..site("rooms.lit", []) };
    let mut room = RoomHarness::new(ROOM, config, site);
    visit(&mut room, LATE, "Lark", "first word");
    set_anonymity(&mut room, Anonymity::SemiAnonymous);
    room.join(EARLY, "Mask");
    visit(&mut room, OWNER, "Boss", "@Mask, a word");
    visit(&mut room, EARLY, "Mask", "hidden word");
    set_anonymity(&mut room, Anonymity::NonAnonymous);
    visit(&mut room, LATE, "Lark", "last word");
    room
}

fn archive(room: &mut RoomHarness, reader: &str, filter: Option<(&str, &str)>) -> String {
    let form = filter.map(|(var, value)| {
        format!(
            "<x xmlns='jabber:x:data' type='submit'><field var='FORM_TYPE'><value>{}</value></field>\
             <field var='{var}'><value>{value}</value></field></x>",
            ns::MAM
        )
    });
    let query = format!("<query xmlns='{}'>{}</query>", ns::MAM, form.unwrap_or_default());
    room.send_iq(reader, "set", &query).followed_by(room.advance(Duration::from_secs(5))).sent_to(reader).concat()
}

#[track_caller]
fn assert_only_later_author_is_named(room: &mut RoomHarness) {
    let history = room.join(READER, "Reader").sent_to(READER).concat();
    for output in [history, archive(room, READER, None), archive(room, READER, Some(("withtext", "word")))] {
        assert!(output.contains("hidden word") && !output.contains("early@"), "{output}");
        assert_eq!(output.matches("<author xmlns='urn:warren:fmuc:0' jid='late@home.lit'").count(), 2, "{output}");
    }
    assert!(!archive(room, READER, Some(("with", "early@home.lit"))).contains("hidden word"));
    assert!(archive(room, READER, Some(("with", "late@home.lit"))).contains("last word"));
    for entitled in [OWNER, EARLY] {
        assert!(archive(room, entitled, Some(("with", "early@home.lit"))).contains("hidden word"), "{entitled}");
    }
    assert!(archive(room, OWNER, None).contains(EARLY));
}

#[test]
fn ending_the_anonymity_reveals_no_earlier_author() {
    let mut room = room_that_was_anonymous();
    assert_only_later_author_is_named(&mut room);
    room.restart();
    assert_only_later_author_is_named(&mut room);
}

#[test]
fn room_without_records_finds_its_anonymous_periods_in_the_log() {
    let mut room = room_that_was_anonymous();
    room.commit(room.record_keys().into_iter().map(Row::RecordGone).collect());
    room.restart();
    let during_the_scan = archive(&mut room, READER, None);
    assert!(during_the_scan.contains("late@") && !during_the_scan.contains("early@"), "{during_the_scan}");
    assert_only_later_author_is_named(&mut room);
    room.restart();
    assert_eq!(room.pending_read_count(), 0, "the log is scanned only once");
}

#[test]
fn list_of_absent_people_links_no_anonymous_nick_to_an_account() {
    let mut room = room_that_was_anonymous();
    let members = |room: &mut RoomHarness| {
        room.send_iq(READER, "get", "<members xmlns='urn:warren:members:0'/>").sent_to(READER).concat()
    };
    room.restart();
    room.join(READER, "Reader");
    let list = members(&mut room);
    assert!(list.contains("Mask") && list.contains("late@") && !list.contains("early@"), "{list}");
    visit(&mut room, EARLY, "Mask", "openly");
    assert!(members(&mut room).contains("early@"));
}

#[test]
fn anonymous_message_stays_so_on_a_site_that_gets_it_later() {
    for is_sender_changed in [false, true] {
        let mut sites = three_sites(None, site_config, NOW.wall);
        sites.offline.insert(SHIP);
        sites.act(HUB, |room| set_anonymity(room, Anonymity::NonAnonymous));
        sites.act(SHIP, |room| room.send_message(&user(SHIP), "<body>hidden word</body>"));
        if is_sender_changed {
            sites.act(SHIP, |room| set_anonymity(room, Anonymity::NonAnonymous));
        }
        sites.wait(20);
        sites.offline.clear();
        sites.wait(120);
        let output = archive(&mut sites.rooms[HUB], &user(HUB), None);
        assert!(output.contains("hidden word") && !output.contains("user@s0.lit"), "{output}");
    }
}
