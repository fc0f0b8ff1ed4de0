//! The notices that a service administrator leaves in a private room.

use std::time::Duration;

use warren_model::{Affiliation, RoomConfig};
use warren_xmpp::ns;

use crate::harness::{RoomHarness, site};

const ROOT: &str = "root@home.lit/a";
const ANN: &str = "ann@home.lit/a";
const QUERY: &str = "<query xmlns='urn:xmpp:mam:2'/>";

fn room(config: RoomConfig, members: &[&str]) -> RoomHarness {
    let mut site = site("rooms.lit", []);
    site.staff.admins.extend(["root@home.lit".parse().unwrap()]);
    let affiliations = members.iter().map(|member| (member.parse().unwrap(), Affiliation::Member)).collect();
    RoomHarness::new("ops@rooms.lit", RoomConfig { affiliations, ..config }, site)
}

fn private() -> RoomConfig {
    RoomConfig { members_only: true, ..RoomConfig::default() }
}

fn count_notices(room: &RoomHarness) -> usize {
    let is_notice = |payload: &[u8]| String::from_utf8_lossy(payload).contains("Service administrator root@home.lit");
    room.log().iter().filter(|row| is_notice(&row.payload)).count()
}

#[test]
fn entry_and_reading_leave_a_notice_that_members_find_in_the_archive() {
    let grant = format!("<query xmlns='{}'><item jid='root@home.lit' affiliation='member'/></query>", ns::MUC_ADMIN);
    for action in [None, Some(QUERY), Some(&*grant)] {
        let mut room = room(private(), &["ann@home.lit"]);
        match action {
            Some(request) => room.send_iq(ROOT, "set", request),
            None => room.join(ROOT, "Root"),
        };
        room.send_iq(ROOT, "set", QUERY);
        room.leave(ROOT, "Root");
        let archive = room.send_iq(ANN, "set", QUERY).sent_to(ANN).concat();
        assert_eq!(archive.matches("Service administrator root@home.lit").count(), 1, "{action:?}: {archive}");
    }
}

#[test]
fn reading_a_room_with_a_password_leaves_a_notice_each_hour() {
    let mut room = room(RoomConfig { password: Some("sesame".into()), ..RoomConfig::default() }, &[]);
    for expected in [1, 1, 2] {
        room.send_iq(ROOT, "set", QUERY);
        assert_eq!(count_notices(&room), expected);
        room.advance(Duration::from_mins(40));
    }
}

#[test]
fn administrator_who_stays_in_a_room_that_becomes_private_leaves_a_notice() {
    let mut room = room(RoomConfig::default(), &[]);
    room.join(ROOT, "Root");
    assert_eq!(count_notices(&room), 0);
    room.declare(private());
    assert_eq!(count_notices(&room), 1);
}

#[test]
fn only_an_administrator_who_is_a_member_reads_without_a_trace() {
    let root = "root@home.lit".parse().unwrap();
    assert!(!room(private(), &[]).room.may_read_while_absent(&root), "a notification would leave no notice");
    let mut room = room(private(), &["root@home.lit"]);
    assert!(room.room.may_read_while_absent(&root));
    room.send_iq(ROOT, "set", QUERY);
    room.join(ROOT, "Root");
    assert_eq!(count_notices(&room), 0);
}
