//! The fixture of the tests of alerts: a webhook's notifications, people's marks, and the list.

use std::sync::atomic::{AtomicU64, Ordering};

use warren_model::{RecordRow, UnixMs, Uplink};
use warren_room::command::{Id, Notification, PostOutcome, Report, Response, Status};
use warren_xmpp::{ChildRef, Stanza};

use super::*;
use crate::harness::{Sites, federated};

pub const NS: &str = "urn:warren:alerts:0";
/// What [`pages`] returns if a webhook pages everybody.
pub const ROOM_PAGE: &str = "!alice bob lisa mia";
pub const SECOND: Duration = Duration::from_secs(1);
pub const HOUR: Duration = Duration::from_hours(1);

/// A critical alert that has been firing since a minute before the test. The name is also its fingerprint.
pub fn critical(name: &str) -> Report {
    critical_since(name, NOW.wall.minus(MINUTE))
}

pub fn critical_since(name: &str, start: UnixMs) -> Report {
    Report {
        key: Id::of(&[name]),
        occurrence: Some(Id::of(&[name, &start.to_string()])),
        start: Some(start),
        end: None,
        status: Status::Paging,
        name: name.into(),
        summary: "is down".into(),
        addressing: String::new(),
    }
}

pub fn warning(name: &str) -> Report {
    Report { status: Status::Quiet, ..critical(name) }
}

pub fn resolved(alert: Report, end: UnixMs) -> Report {
    Report { status: Status::Resolved, end: Some(end), ..alert }
}

pub fn addressed(alert: Report, names: &str) -> Report {
    Report { addressing: names.into(), ..alert }
}

/// A notification with all alerts of a group.
pub fn group(name: &str, alerts: impl IntoIterator<Item = Report>) -> Notification {
    Notification { group: Id::of(&[name]), is_complete: true, alerts: alerts.into_iter().collect() }
}

pub fn try_notify(room: &mut RoomHarness, webhook: &str, notification: Notification) -> (PostOutcome, Effects) {
    static POSTS: AtomicU64 = AtomicU64::new(0);
    let shown = notification.alerts.iter().take(10);
    let text = shown.fold("[ALERTS]".to_owned(), |text, it| format!("{text}\n- {} {}", it.name, it.addressing));
    let post = Post {
        webhook: webhook.into(),
        domain: room.room.site().domain.replace("rooms.lit", "hq.lit").replace("rooms.", ""),
        id: format!("post-{}", POSTS.fetch_add(1, Ordering::Relaxed)),
        text,
        urgent: false,
        notification: Some(notification),
    };
    let (Response::Posted(outcome), effects) = room.command(&RoomCommand::Post(post)).unwrap() else { panic!() };
    (outcome, effects.followed_by(room.complete_reads()))
}

/// Posts a notification as the webhook `siren`.
#[track_caller]
pub fn notify(room: &mut RoomHarness, notification: Notification) -> Effects {
    let (outcome, effects) = try_notify(room, "siren", notification);
    assert_eq!(outcome, PostOutcome::Stored);
    effects
}

/// Reports an alert in a group of its own.
#[track_caller]
pub fn report(room: &mut RoomHarness, alert: Report) -> Effects {
    notify(room, group(&alert.name.clone(), [alert]))
}

#[track_caller]
pub fn fire(room: &mut RoomHarness, name: &str) -> Effects {
    report(room, critical(name))
}

#[track_caller]
pub fn resolve(room: &mut RoomHarness, name: &str) -> Effects {
    report(room, resolved(critical(name), room.now.wall))
}

pub fn newest_id(room: &RoomHarness) -> String {
    room.logged_ids().pop().unwrap()
}

/// Replaces a user's reactions to a message.
pub fn react(room: &mut RoomHarness, from: &str, id: &str, emojis: &[&str]) -> Effects {
    let reactions: Vec<_> = emojis.iter().map(|emoji| format!("<reaction>{emoji}</reaction>")).collect();
    send(room, from, &format!("<reactions xmlns='{}' id='{id}'>{}</reactions>", ns::REACTIONS, reactions.concat()))
}

pub fn acknowledge(room: &mut RoomHarness, from: &str, id: &str) -> Effects {
    react(room, from, id, &["✅"])
}

/// Sends the mark `acknowledged`, `withdrawn` or `closed`.
pub fn mark(room: &mut RoomHarness, from: &str, kind: &str, scope: &str) -> Effects {
    send(room, from, &format!("<{kind} xmlns='{NS}' scope='{scope}'/>"))
}

/// Sends a message with a unique id, so that the room never takes it for a repeat.
pub fn send(room: &mut RoomHarness, from: &str, children: &str) -> Effects {
    let (to, id) = (room.room.jid().clone(), room.room.head().0);
    room.stanza(&format!("<message type='groupchat' id='m{id}' from='{from}' to='{to}'>{children}</message>"))
}

/// The recipients of each request. `!` marks a page, and `@` one that names them.
pub fn pages(effects: &Effects) -> String {
    let describe = |PushRequest { notification, recipients, .. }: &PushRequest| {
        let names: Vec<_> = recipients.iter().map(|(user, _)| user.node().unwrap().as_str()).collect();
        let mark = if notification.names_recipient { "@" } else { ["", "!"][usize::from(notification.is_urgent)] };
        format!("{mark}{}", names.join(" "))
    };
    let mut described: Vec<_> = requests(effects).into_iter().map(describe).collect();
    described.sort_by_key(|it| (it.starts_with('@'), it.starts_with('!')));
    described.join("; ")
}

/// The number of alerts that each page for a user covers.
pub fn counts_for(effects: &Effects, name: &str) -> Vec<u64> {
    let is_paged = |it: &&PushRequest| it.due.is_some() && it.recipients.iter().any(|(user, _)| *user == account(name));
    requests(effects).into_iter().filter(is_paged).map(|it| it.notification.count).collect()
}

/// The messages with a body that the occupants get.
pub fn shown(effects: &Effects) -> Vec<String> {
    let to = BOB.parse().unwrap();
    let all = effects.broadcasts().map(|it| String::from_utf8(it.variants.plain.to(&to).to_vec()).unwrap());
    all.filter(|xml| xml.contains("<body>")).collect()
}

/// The `scope` of the `<firing/>` in the last of the [`shown`] messages.
pub fn scope_of(effects: &Effects) -> String {
    let message = Stanza::parse(shown(effects).pop().unwrap().as_bytes()).unwrap();
    message.content.find("firing", NS).unwrap().attr("scope").unwrap().into_owned()
}

/// Whether a node loads the room after a restart. A declared webhook that pages is a reason of its own, which this
/// sets aside.
pub fn is_awake(room: &mut RoomHarness) -> bool {
    let declared = room.room.config().clone();
    let mut quiet = declared.clone();
    quiet.clients.webhooks.values_mut().for_each(|webhook| webhook.urgent = None);
    room.declare(quiet);
    let is_awake = room.record_keys().contains(&RecordRow::AWAKE.into());
    room.declare(declared);
    is_awake
}

/// Whether any stored record contains `text`.
pub fn records_contain(room: &RoomHarness, text: &str) -> bool {
    let records = room.store.load_room(room.room.jid(), warren_room::HISTORY_WINDOW).unwrap().records;
    records.iter().any(|record| record.body.windows(text.len()).any(|part| part == text.as_bytes()))
}

#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Listed {
    pub id: String,
    /// Empty for a person's message.
    pub name: String,
    pub state: String,
    pub summary: String,
    pub heard: String,
    pub message: Option<String>,
    pub sites: Vec<String>,
    /// The nicks of those who have acknowledged. `*` follows the requester's.
    pub by: Vec<String>,
}

pub struct Listing {
    pub xml: String,
    /// The scopes for "Acknowledge all".
    pub all: Vec<String>,
    pub rows: Vec<Listed>,
}

impl Listing {
    /// The name and the state of each row.
    pub fn states(&self) -> String {
        self.rows
            .iter()
            .map(|row| format!("{} {}", row.name, row.state).trim().to_owned())
            .collect::<Vec<_>>()
            .join(", ")
    }
}

pub fn request_list(room: &mut RoomHarness, from: &str, attributes: &str) -> String {
    room.send_iq(from, "get", &format!("<alerts xmlns='{NS}' {attributes}/>")).sent_to(from).concat()
}

#[track_caller]
pub fn list_for(room: &mut RoomHarness, from: &str, attributes: &str) -> Listing {
    let xml = request_list(room, from, attributes);
    assert!(xml.contains("type='result'"), "{xml}");
    let result = Stanza::parse(xml.as_bytes()).unwrap();
    let alerts = result.content.find("alerts", NS).unwrap();
    let all = alerts.attr("all").unwrap_or_default().split_whitespace().map(String::from).collect();
    let rows = alerts.children().iter().filter(|child| child.is("alert", NS)).map(|row| parse_row(&row)).collect();
    Listing { xml, all, rows }
}

fn parse_row(row: &ChildRef<'_>) -> Listed {
    let attr = |name| row.attr(name).unwrap_or_default().into_owned();
    let children = row.children();
    let named = |name| children.iter().filter(move |child| child.is(name, NS));
    let nick = |by: ChildRef<'_>| by.attr("nick").unwrap_or_default().into_owned() + by.attr("own").map_or("", |_| "*");
    Listed {
        id: attr("id"),
        name: attr("name"),
        state: attr("state"),
        summary: named("summary").map(|it| it.text()).collect(),
        heard: attr("heard"),
        message: row.attr("message").map(String::from),
        sites: named("site").map(|it| it.text()).collect(),
        by: named("by").map(nick).collect(),
    }
}

/// Bob's list.
#[track_caller]
pub fn list(room: &mut RoomHarness) -> Listing {
    list_for(room, BOB, "")
}

/// Bob's view of the alerts of one message.
#[track_caller]
pub fn card(room: &mut RoomHarness, scope: &str) -> Listing {
    list_for(room, BOB, &format!("scope='{scope}'"))
}

/// The scope of one open alert.
#[track_caller]
pub fn id_of(room: &mut RoomHarness, name: &str) -> String {
    list(room).rows.into_iter().find(|row| row.name == name).unwrap().id
}

pub const SHIP: usize = 0;
pub const HQ: usize = 1;

/// Two empty rooms with the same webhooks. Only [`HQ`] has push, and it joins [`SHIP`].
pub fn two_empty_sites() -> Sites {
    let with_webhooks = |uplink| RoomConfig { clients: config().clients, ..federated(uplink) };
    let mut sites = Sites::default();
    sites.add(PEER, with_webhooks(None), site("rooms.ship.lit", [peer("rooms.lit", &["hq.lit"])]));
    sites.add(ROOM, with_webhooks(Some(Uplink::to(PEER.parse().unwrap()))), push_site());
    sites
}

/// Sam is on [`SHIP`], and Bob on [`HQ`].
pub fn two_sites() -> Sites {
    let mut sites = two_empty_sites();
    sites.act(SHIP, |room| room.join(SAM, "Sam"));
    sites.act(HQ, |room| room.join(BOB, "Bob"));
    sites
}
