//! Notifications for absent users: access control, rate limits and size limits.

use std::sync::Arc;
use std::time::Duration;

use warren_model::{RoomConfig, UnixMs};
use warren_room::{Input, Site};

use crate::harness::{Effects, NOW, RoomHarness, peer, site};

const ROOM: &str = "balcony@rooms.lit";
const ALICE: &str = "alice@users.lit/a";
const URGENT: &str = "<headers xmlns='http://jabber.org/protocol/shim'><header name='Urgency'>high</header></headers>";
const PEER: &str = "tower@rooms.verona.lit";

/// A room in which Alice is the only occupant. `others` is the number of absent users, named `u0`, `u1` and so on. Each
/// of them has registered with the notification preference `notify`.
fn room_with_absent_users(others: usize, notify: &str) -> RoomHarness {
    let home_domains = ["users.lit".into()].into();
    let site = Site { home_domains, ..site("rooms.lit", [peer("rooms.verona.lit", &["verona.lit"])]) };
    let mut harness = RoomHarness::new(ROOM, RoomConfig::default(), site);
    for n in 0..others {
        let (user, nick) = (format!("u{n}@users.lit/a"), format!("u{n}"));
        let registration = format!(
            "<query xmlns='jabber:iq:register'>\
             <x xmlns='jabber:x:data' type='submit'><field var='muc#register_roomnick'><value>{nick}</value></field>\
             <field var='{{urn:warren:muc:0}}notify'><value>{notify}</value></field></x></query>"
        );
        harness.join(&user, &nick);
        assert!(!harness.send_iq(&user, "set", &registration).sent()[0].contains("<error"));
        harness.leave(&user, &nick);
    }
    harness.join(ALICE, "Alice");
    harness
}

/// The stanzas sent to bare JIDs.
fn notifications(effects: &Effects) -> Vec<&str> {
    effects.unicasts().filter(|(to, _)| to.is_bare()).map(|(_, text)| text).collect()
}

/// Sends a message as Alice, and returns the number of notifications that it causes.
fn count_notified(harness: &mut RoomHarness, children: &str) -> usize {
    notifications(&harness.send_message(ALICE, children)).len()
}

#[test]
fn notifications_per_user_are_limited_to_sixty_a_minute() {
    let mut harness = room_with_absent_users(1, "mentions");
    let effects: Effects = (0..100).map(|_| harness.send_message(ALICE, "<body>u0!</body>")).collect();
    assert_eq!(notifications(&effects).len(), 60);
    assert_eq!(effects.exceeded_limits(), ["notificationsPerMinute"; 40]);
    harness.now.mono += Duration::from_secs(10);
    let sent = (0..100).map(|_| count_notified(&mut harness, "<body>u0!</body>")).sum::<usize>();
    assert_eq!(sent, 10);
}

#[test]
fn urgent_message_needs_no_mention_and_passes_the_ordinary_limit() {
    let mut harness = room_with_absent_users(2, "mentions");
    while count_notified(&mut harness, "<body>u0!</body>") > 0 {}
    assert_eq!(count_notified(&mut harness, "<body>@all</body>"), 1);
    let fire = format!("<body>fire</body>{URGENT}");
    let effects = harness.send_message(ALICE, &fire);
    assert_eq!(notifications(&effects).concat().matches("Alice (urgent): fire").count(), 2);
    assert_eq!(count_notified(&mut room_with_absent_users(1, "nothing"), &fire), 0);
}

#[test]
fn first_late_urgent_message_notifies_at_once_and_the_others_together() {
    let mut harness = room_with_absent_users(1, "mentions");
    let fmuc = "<fmuc xmlns='http://isode.com/protocol/fmuc' from='juliet@verona.lit/b'/>";
    let x = "<x xmlns='http://jabber.org/protocol/muc'/>";
    harness.stanza(&format!("<presence from='{PEER}/Juliet' to='{ROOM}/Juliet'>{x}{fmuc}</presence>"));
    let stamp = NOW.wall.minus(Duration::from_hours(1));
    let sent = ["fire", "smoke", "u0"].map(|text| {
        let effects = harness.stanza(&format!(
            "<message type='groupchat' from='{PEER}/Juliet' to='{ROOM}'>{fmuc}<body>{text}</body>{URGENT}\
             <delay xmlns='urn:xmpp:delay' stamp='{stamp}'/>\
             <stanza-id xmlns='urn:xmpp:sid:0' by='{PEER}' id='{text}'/></message>"
        ));
        notifications(&effects).len()
    });
    assert_eq!(sent, [1, 0, 0]);
    let combined = harness.advance(Duration::from_secs(10)).sent_to("u0@users.lit");
    assert!(combined.len() == 1 && combined[0].contains("2 messages"), "{combined:?}");
}

#[test]
fn notifications_per_room_follow_the_service_limit() {
    let mut harness = room_with_absent_users(10, "everything");
    let mut site = site("rooms.lit", []);
    site.limits.notifications_per_minute = 25;
    harness.handle(Input::Site(Arc::new(site)));
    let sent: Vec<_> = (0..5).map(|_| count_notified(&mut harness, "<body>news</body>")).collect();
    assert_eq!(sent, [10, 10, 5, 0, 0]);
}

#[test]
fn a_mention_is_found_at_the_end_of_a_long_text_in_any_script() {
    let mut harness = room_with_absent_users(1, "mentions");
    assert_eq!(count_notified(&mut harness, &format!("<body>{} u0</body>", "語".repeat(4000))), 1);
}

#[test]
fn one_message_notifies_at_most_a_hundred_mentioned_users() {
    let mut harness = room_with_absent_users(110, "mentions");
    let all = (0..110).map(|n| format!("u{n}")).collect::<Vec<_>>().join(" ");
    assert_eq!(count_notified(&mut harness, &format!("<body>{all}</body>")), 100);
}

#[test]
fn user_without_read_access_is_not_notified() {
    for config in [
        RoomConfig { members_only: true, ..RoomConfig::default() },
        RoomConfig { password: Some("sesame".into()), ..RoomConfig::default() },
    ] {
        let mut harness = room_with_absent_users(1, "everything");
        let member = |user: &str| (user.parse().unwrap(), warren_model::Affiliation::Member);
        assert_eq!(count_notified(&mut harness, "<body>news</body>"), 1);
        harness.declare(RoomConfig { affiliations: [member("alice@users.lit")].into(), ..config });
        assert_eq!(count_notified(&mut harness, "<body>u0</body>"), 0);
    }
}

#[test]
fn corrections_reactions_subjects_and_no_store_messages_do_not_notify() {
    let mut harness = room_with_absent_users(1, "everything");
    for content in [
        "<body>news</body><replace xmlns='urn:xmpp:message-correct:0' id='1'/>",
        "<body>u0</body><no-store xmlns='urn:xmpp:hints'/>",
        "<reactions xmlns='urn:xmpp:reactions:0' id='1'><reaction>x</reaction></reactions>",
        "<subject>u0</subject>",
    ] {
        assert_eq!(count_notified(&mut harness, content), 0, "{content}");
    }
}

#[test]
fn long_message_is_truncated_in_the_notification() {
    let mut harness = room_with_absent_users(1, "mentions");
    let effects = harness.send_message(ALICE, &format!("<body>u0 {}</body>", "é".repeat(10_000)));
    let notification = notifications(&effects)[0];
    assert!(notification.chars().count() < 5000 && !notification.contains("forwarded"), "{}", notification.len());
    assert_eq!(count_notified(&mut harness, &format!("<body>{} u0</body>", "é".repeat(10_000))), 0);
}

#[test]
fn delayed_peer_message_notifies_at_once_only_if_recent_and_new() {
    let mut harness = room_with_absent_users(1, "mentions");
    let fmuc = "<fmuc xmlns='http://isode.com/protocol/fmuc' from='juliet@verona.lit/b'/>";
    let x = "<x xmlns='http://jabber.org/protocol/muc'/>";
    harness.stanza(&format!("<presence from='{PEER}/Juliet' to='{ROOM}/Juliet'>{x}{fmuc}</presence>"));
    let mut deliver = |age: u64, id: &str| {
        let stamp = UnixMs(NOW.wall.0 - age * 1000);
        let id = if id.is_empty() {
            String::new()
        } else {
            format!("<stanza-id xmlns='urn:xmpp:sid:0' by='{PEER}' id='{id}'/>")
        };
        let effects = harness.stanza(&format!(
            "<message type='groupchat' from='{PEER}/Juliet' to='{ROOM}' id='j{age}{}'>{fmuc}<body>u0?</body>\
             <delay xmlns='urn:xmpp:delay' stamp='{stamp}'/>{id}</message>",
            id.len()
        ));
        notifications(&effects).len()
    };
    assert_eq!(
        [deliver(1, ""), deliver(60, ""), deliver(60, "one"), deliver(60, "one"), deliver(3600, "two")],
        [1, 0, 1, 0, 0]
    );
}

#[test]
fn room_with_a_password_notifies_its_absent_members() {
    let mut harness = room_with_absent_users(2, "everything");
    let affiliations = [("u0@users.lit".parse().unwrap(), warren_model::Affiliation::Member)].into();
    harness.declare(RoomConfig { affiliations, password: Some("sesame".into()), ..RoomConfig::default() });
    let effects = harness.send_message(ALICE, "<body>news</body>");
    assert!(matches!(notifications(&effects)[..], [only] if only.contains("u0@users.lit")));
}
