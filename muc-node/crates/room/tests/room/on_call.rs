//! Who may hand over to whom, the button of a page, and the pages of a timeline.

use std::time::Duration;

use warren_model::{Affiliation, Anonymity, RoomConfig, UnixMs, Webhook};
use warren_room::command::{Error, Id, Notification, Post, Report, Response, RoomCommand, Status};
use warren_room::erasure::erased_on_call_row;
use warren_room::timeline::{Cursor, Event, Timeline};
use warren_room::{HISTORY_WINDOW, Site};

use crate::harness::{Effects, RoomHarness, site};

const ANN: &str = "ann@hq.lit/r";
const TINA: &str = "tina@hq.lit/r";
const SECOND: Duration = Duration::from_secs(1);

/// Ann and Tina are in the room as "Ann" and "Owl". Bob is an absent member.
fn room_with(config: RoomConfig) -> RoomHarness {
    let member = |name| (format!("{name}@hq.lit").parse().unwrap(), Affiliation::Member);
    let mut config = RoomConfig { affiliations: ["ann", "bob", "tina"].map(member).into(), ..config };
    let webhook = Webhook { nick: "Alerts".into(), token_sha256: [0; 32], urgent: None, heartbeat: None };
    config.clients.webhooks.insert("alerts".into(), webhook);
    let site = Site { home_domains: ["hq.lit".into()].into(), ..site("rooms.lit", []) };
    let mut room = RoomHarness::new("ops@rooms.lit", config, site);
    room.join(ANN, "Ann");
    room.join(TINA, "Owl");
    room
}

fn private_room() -> RoomHarness {
    room_with(RoomConfig { members_only: true, ..RoomConfig::default() })
}

fn say(room: &mut RoomHarness, from: &str, body: &str) -> Effects {
    room.advance(SECOND);
    room.send_message(from, &format!("<body>{body}</body>"))
}

fn on_call(room: &mut RoomHarness) -> Option<String> {
    let Response::OnCall(person) = room.command(&RoomCommand::OnCall).unwrap().0 else { panic!() };
    person.map(|person| person.user.to_string())
}

fn read(room: &RoomHarness, from: UnixMs, to: UnixMs, cursor: Option<Cursor>) -> (Vec<Event>, Option<Cursor>) {
    let mut timeline = Timeline::new(from, to, cursor);
    for row in room.log().into_iter().rev() {
        timeline.add(row);
    }
    timeline.finish()
}

fn texts_since(room: &RoomHarness, from: UnixMs) -> Vec<String> {
    read(room, from, UnixMs(u64::MAX), None).0.into_iter().map(|event| event.text).collect()
}

fn texts(room: &RoomHarness) -> Vec<String> {
    texts_since(room, UnixMs(0))
}

fn report(room: &mut RoomHarness, name: &str, status: Status) {
    room.advance(SECOND);
    let alert = Report {
        key: Id::of(&[name]),
        occurrence: Some(Id::of(&[name])),
        start: None,
        end: None,
        status,
        name: name.into(),
        summary: String::new(),
        addressing: String::new(),
    };
    let post = Post {
        webhook: "alerts".into(),
        domain: "hq.lit".into(),
        id: format!("p{}", room.now.wall.0),
        text: "from Alertmanager".into(),
        urgent: false,
        notification: Some(Notification { group: Id::of(&[name]), is_complete: true, alerts: vec![alert] }),
    };
    room.command(&RoomCommand::Post(post)).unwrap();
    room.advance(30 * SECOND);
}

fn open_scopes(room: &mut RoomHarness) -> String {
    let Response::Alerts(listing) = room.command(&RoomCommand::Alerts { offset: 0 }).unwrap().0 else { panic!() };
    listing.rows.iter().map(|row| row.id.to_string()).collect::<Vec<_>>().join(" ")
}

fn press(room: &mut RoomHarness, user: &str, scope: &str) -> bool {
    room.advance(SECOND);
    let command = RoomCommand::Acknowledge { user: user.parse().unwrap(), scope: scope.into() };
    let Response::Done(impact) = room.command(&command).unwrap().0 else { panic!() };
    impact.changed
}

#[test]
fn member_hands_over_by_command_or_element_and_a_restart_keeps_it() {
    let mut room = private_room();
    for (children, expected) in [
        ("<body>/oncall @owl</body>", Some("tina@hq.lit")),
        ("<body> /oncall Me\n</body>", Some("ann@hq.lit")),
        ("<body>/oncall nobody</body>", None),
        ("<body>/oncall Owl</body>", Some("tina@hq.lit")),
        ("<on-call xmlns='urn:warren:alerts:0'/>", None),
        ("<on-call xmlns='urn:warren:alerts:0' name='@Ann'/>", Some("ann@hq.lit")),
    ] {
        assert_eq!(room.send_message(ANN, children).broadcasts().count(), 1, "{children}");
        room.restart();
        assert_eq!(on_call(&mut room).as_deref(), expected, "{children}");
    }
    assert!(room.log_contains("<body>Owl is on call.</body>") && !room.log_contains("/oncall"));
}

#[test]
fn ordinary_text_and_a_forged_stamp_change_nothing() {
    let mut room = private_room();
    say(&mut room, ANN, "/oncalls me");
    say(&mut room, ANN, "type /oncall me");
    room.send_message(ANN, "<body>hi</body><on-call xmlns='urn:warren:alerts:0' v='9' nick='Owl'/>");
    assert_eq!(on_call(&mut room), None);
    assert_eq!(texts(&room), ["/oncalls me", "type /oncall me", "hi"]);
}

#[test]
fn unknown_name_or_stranger_is_refused() {
    let mut room = room_with(RoomConfig::default());
    room.join("eve@elsewhere.lit/r", "Eve");
    say(&mut room, ANN, "/oncall me");
    for (from, body, condition) in [
        (ANN, "/oncall", "bad-request"),
        (ANN, "/oncall @tnia", "item-not-found"),
        (ANN, "/oncall @Owl or somebody", "item-not-found"),
        ("eve@elsewhere.lit/r", "/oncall me", "forbidden"),
        ("bob@hq.lit/r", "/oncall me", "not-acceptable"),
    ] {
        assert!(say(&mut room, from, body).sent_to(from).concat().contains(condition), "{body}");
    }
    for name in ["tnia", "", "hq.lit", "a b", "bob@elsewhere.lit"] {
        let result = room.command(&RoomCommand::HandOver(Some(name.into())));
        assert!(matches!(result, Err(Error::Invalid(_))), "{name}");
    }
    assert_eq!(on_call(&mut room).as_deref(), Some("ann@hq.lit"));
    assert_eq!(texts(&room), ["Ann put Ann on call"]);
}

#[test]
fn guest_neither_hands_over_nor_is_on_call() {
    let mut room = room_with(RoomConfig::default());
    let guest = format!("{}1@hq.lit/r", warren_model::groups::GUEST_PREFIX);
    room.join(&guest, "Guest");
    assert!(say(&mut room, &guest, "/oncall @Ann").sent_to(&guest).concat().contains("forbidden"));
    assert!(say(&mut room, ANN, "/oncall @Guest").sent_to(ANN).concat().contains("item-not-found"));
}

#[test]
fn anonymous_room_neither_confirms_a_user_name_nor_shows_an_address() {
    let mut room = private_room();
    assert!(say(&mut room, ANN, "/oncall @tina").sent_to(ANN).concat().contains("item-not-found"));
    let effects = say(&mut room, ANN, "/oncall @Owl");
    let shown = effects.broadcasts().next().unwrap().variants.plain.to(room.room.jid());
    let shown = String::from_utf8_lossy(&shown);
    assert!(shown.contains("Owl is on call") && !shown.contains("tina"), "{shown}");

    let mut room = room_with(RoomConfig { anonymity: Anonymity::NonAnonymous, ..RoomConfig::default() });
    say(&mut room, ANN, "/oncall @bob");
    assert_eq!(on_call(&mut room).as_deref(), Some("bob@hq.lit"));
}

#[test]
fn repeated_message_does_not_undo_a_later_hand_over() {
    let mut room = private_room();
    let take_over = "<body>/oncall me</body><origin-id xmlns='urn:xmpp:sid:0' id='o1'/>";
    room.send_message(ANN, take_over);
    say(&mut room, TINA, "/oncall me");
    room.restart();
    assert!(room.send_message(ANN, take_over).sent_to(ANN).concat().contains("Ann is on call"));
    assert_eq!(on_call(&mut room).as_deref(), Some("tina@hq.lit"));
}

#[test]
fn erasure_ends_the_duty_of_that_person_only() {
    let mut room = private_room();
    say(&mut room, ANN, "/oncall @Owl");
    room.erase_user("ann@hq.lit");
    assert_eq!(on_call(&mut room).as_deref(), Some("tina@hq.lit"));
    room.erase_user("tina@hq.lit");
    assert_eq!(on_call(&mut room), None);

    room.command(&RoomCommand::HandOver(Some("bob".into()))).unwrap();
    let rows = room.store.load_room(room.room.jid(), HISTORY_WINDOW).unwrap();
    let erase = |user: &str| erased_on_call_row(&rows, &user.parse().unwrap(), false, UnixMs(0));
    assert!(erase("bob@elsewhere.lit").is_none());
    room.commit(vec![erase("bob@hq.lit").unwrap()]);
    room.restart();
    assert_eq!(on_call(&mut room), None);
}

#[test]
fn button_acknowledges_once_for_a_reader_while_the_alert_is_open() {
    let mut room = private_room();
    report(&mut room, "Db", Status::Paging);
    report(&mut room, "Web", Status::Paging);
    let scopes = open_scopes(&mut room);
    assert!(!press(&mut room, "eve@hq.lit", &scopes));
    assert!(press(&mut room, "bob@hq.lit", &scopes));
    assert!(!press(&mut room, "bob@hq.lit", &scopes));
    assert_eq!(room.room.alert_counts().acknowledged, 2);
    report(&mut room, "Db", Status::Resolved);
    assert!(press(&mut room, "tina@hq.lit", &scopes));
    report(&mut room, "Web", Status::Resolved);
    assert!(!press(&mut room, "ann@hq.lit", &scopes));
    assert_eq!(
        texts(&room)[2..],
        ["bob acknowledged 2 alerts (Db, Web)", "Resolved: Db", "Owl acknowledged Web", "Resolved: Web"]
    );
}

#[test]
fn timeline_names_an_alert_from_before_its_period_and_omits_restatements() {
    let mut room = private_room();
    report(&mut room, "Db", Status::Paging);
    let from = room.now.wall;
    room.advance(Duration::from_hours(2));
    let logged = room.log().len();
    report(&mut room, "Db", Status::Paging);
    assert!(room.log().len() > logged);
    let scope = open_scopes(&mut room);
    for kind in ["acknowledged", "withdrawn", "closed"] {
        room.send_message(ANN, &format!("<{kind} xmlns='urn:warren:alerts:0' scope='{scope}'/>"));
    }
    assert_eq!(
        texts_since(&room, from),
        ["Ann acknowledged Db", "Ann withdrew the acknowledgement of Db", "Ann closed Db"]
    );
}

#[test]
fn timeline_omits_a_retracted_message_and_what_is_outside_its_period() {
    let mut room = private_room();
    say(&mut room, ANN, "secret");
    let id = room.logged_ids().pop().unwrap();
    room.send_message(ANN, &format!("<retract xmlns='urn:xmpp:message-retract:1' id='{id}'/><body>fallback</body>"));
    let times = ["one", "two", "three"].map(|body| {
        say(&mut room, ANN, body);
        room.now.wall
    });
    assert_eq!(texts(&room), ["one", "two", "three"]);
    let (events, _) = read(&room, times[1], times[2], None);
    assert_eq!(events.iter().map(|event| &event.text).collect::<Vec<_>>(), ["two"]);
}

#[test]
fn pages_of_a_timeline_are_bounded_and_have_each_event_once() {
    let mut room = private_room();
    let long = "x".repeat(100_000);
    let bodies: Vec<_> = (0..1100).map(|n| if n < 30 { format!("{n} {long}") } else { n.to_string() }).collect();
    // All have the same time.
    for body in &bodies {
        room.send_message(ANN, &format!("<body>{body}</body>"));
    }
    let mut pages = vec![read(&room, UnixMs(0), UnixMs(u64::MAX), None)];
    while let Some(cursor) = pages.last().unwrap().1 {
        pages.push(read(&room, UnixMs(0), UnixMs(u64::MAX), Some(cursor.to_string().parse().unwrap())));
    }
    assert_eq!(pages.iter().map(|(events, _)| events.len()).collect::<Vec<_>>(), [20, 1000, 80]);
    assert!(pages.iter().flat_map(|(events, _)| events).map(|event| &event.text).eq(&bodies));
}
